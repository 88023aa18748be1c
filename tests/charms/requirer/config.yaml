options:
  version:
    type: int
    default: 1
    description: Of the interface, 0 or 1.
