options:
  program:
    type: string
    default: ""
    description: The path of Prometheus on this machine.
  send-to:
    type: string
    default: ""
    description: The URL that takes the samples, by remote write.
