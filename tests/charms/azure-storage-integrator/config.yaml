options:
  endpoint: {type: string, default: "", description: The server's URL.}
  storage-account: {type: string, default: "", description: The account's name.}
  container: {type: string, default: "", description: The container.}
  path: {type: string, default: "", description: A prefix in the container.}
  connection-protocol: {type: string, default: abfss, description: It is published as it is.}
  secret-key: {type: string, default: "", description: The account key.}
