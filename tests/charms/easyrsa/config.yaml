options:
  client_requests:
    type: boolean
    default: true
    description: Whether requests for further client certificates are answered; many authorities do not.
  ca_name:
    type: string
    default: ""
    description: |
      Common name of the authority; empty for the application's name. Changing it creates a new authority,
      and all certificates are issued again.
  signer:
    type: string
    default: easy-rsa
    description: |
      `easy-rsa`: RSA keys from the real EasyRSA, as in the easyrsa charm. `builtin`: elliptic keys from this
      charm's own program, in a fraction of the time. Applies to the next new authority.
  lifetime_s:
    type: int
    default: 71280000
    description: Lifetime in seconds of the next certificates from `builtin`. The default is EasyRSA's 825 days.
  first_age_s:
    type: int
    default: 0
    description: |
      How old in seconds the first certificate for each common name is when `builtin` signs it, so that a test of
      its renewal need not wait.
