options:
  channel:
    type: string
    default: auto
    description: |
      The snap channel to install etcd from: a track (`3.4`), a track and a risk (`3.5/stable`), or a risk (`stable`).
      With `auto`, a new cluster gets 3.4/stable, and a unit added to a cluster gets the lowest minor version among the
      existing members. `auto` never changes an installed version.

      Upgrade by one minor version at a time, for example from 3.4 to 3.5 and then to 3.6. The units upgrade one after
      another. To return to an earlier minor version, run the `downgrade` action first; a completed upgrade from 3.4
      cannot be undone. Within a minor version you can switch channels freely; the units restart only if the new channel
      has a different snap revision.

      If the snap store has no version that upstream still supports, use `bin-source`, which overrides this option.
  upgrade_window:
    type: string
    default: ""
    description: |
      The schedule for installing patch releases of the etcd snap automatically, as a cron expression or a systemd
      calendar expression in UTC, such as `Sat 02:00`. Within an hour after each scheduled time, the leader upgrades all
      units to the newest patch release in `channel`. As with the `upgrade` action, the units upgrade one at a time, and
      only if all members are healthy. Requires a `channel` other than `auto`, and has no effect with `bin-source` or an
      attached snap. If empty, there are no automatic upgrades.
  port:
    type: int
    default: 2379
    description: |
      The port for clients, from 1 to 65535. It must differ from `management_port`, and can be changed on a running
      cluster.
  management_port:
    type: int
    default: 2380
    description: |
      The port for traffic between members, from 1 to 65535. It must differ from `port`, and can be changed on a running
      cluster.
  heartbeat_interval:
    type: int
    default: 100
    description: |
      The time between the raft leader's heartbeats, in milliseconds (at least 1). Set it to about the round-trip time
      between members.
  election_timeout:
    type: int
    default: 1000
    description: |
      How long a member waits for a heartbeat before it starts an election, in milliseconds. It must be at least five
      times `heartbeat_interval`, and at most 50000.
  snapshot_count:
    type: string
    default: auto
    description: |
      The number of committed raft entries after which etcd writes a raft snapshot to disk (at least 1). `auto` means
      100000 for etcd 3.5 and earlier, and 10000 for 3.6 and later. Lower values use less memory, but write to disk more
      often.
  snapd_refresh:
    type: string
    default: max
    description: |
      When snapd refreshes the snaps on the machine: `max` (once a month), a snapd timer such as `sun5,23:00-01:00`, or
      empty for snapd's default. The units divide the window among themselves, so that no two refresh at the same time.
      With snapd 2.58 or later, snapd never refreshes the etcd snap itself; the charm upgrades that snap (see `channel`
      and `upgrade_window`). This option has no effect if `bin-source` is set.
  bind_to_all_interfaces:
    type: boolean
    default: true
    description: |
      If true, etcd listens on all addresses of the machine. If false, it listens only on the first address of the `db`
      binding (for clients), on the first address of the `cluster` binding (for other members), and on loopback (for the
      unit's own use).
  bind_with_insecure_http:
    type: boolean
    default: false
    description: |
      Also serve clients on http://127.0.0.1:4001, without TLS or credentials. While this is enabled, anyone who can log
      in to the machine can read and write all data, and the unit's status shows a warning.
  tls_cipher_suites:
    type: string
    default: ""
    description: |
      The TLS 1.2 cipher suites for connections with clients and between members, in order of preference. Use Go or
      OpenSSL names, separated by commas, colons or spaces. TLS 1.3 suites (always enabled) and DHE suites (never
      offered) are ignored. The list is rejected unless it includes a modern suite for the type of the server's key, RSA
      or ECDSA. If empty, Mozilla's intermediate list is used.
  tls_min_version:
    type: string
    default: ""
    description: |
      The lowest TLS version to accept: `TLS1.2`, `TLS1.3`, or empty for etcd's default. `TLS1.3` cannot be combined
      with `tls_cipher_suites`.
  extra_sans:
    type: string
    default: ""
    description: |
      Host names and IP addresses to add to the server certificates, such as a load balancer's. Separate them with
      commas, spaces or line breaks. If you give a URL, only its host is used.
  certificate_authority:
    type: string
    default: relation
    description: |
      The certificate authority (CA) that signs the server certificates, called the server CA. With `relation`, it is
      the certificate provider related to the `certificates` endpoint. With `internal`, this application runs its own
      CA, which needs no relation and survives the loss of any unit. Changing or resetting this option replaces the
      server CA, and every client must then load the new one.

      With `client_authority=relation`, the server CA also signs the shared client certificate and the certificates of
      applications related to the `db` endpoint.
  ca_change_delay:
    type: string
    default: 10m
    description: |
      How long related applications have to load new files during a CA rotation. The charm first waits this long for the
      applications to load the new CA, and then the members start using it. If the applications also get new client
      certificates, the charm waits this long again before the members stop trusting the old CA. Allow enough time to
      restart all Kubernetes API servers. After `rotate-ca` or a switch to another CA, named clients get this time too.

      The value is a duration of up to 30 days, such as `90s`, `10m` (minutes) or `2h`; `0` means no wait. The charm
      stops waiting if the old CA is about to expire. It also stops the first wait if an old certificate is about to
      expire. A lower value applies to a running rotation too, and a wait that has ended cannot be resumed.

      `0` also ends the grace period that credentials from `package-client-credentials` get when a certificate provider
      renews its CA.
  client_authority:
    type: string
    default: auto
    description: |
      Which client certificates etcd accepts. With `own`, it accepts only certificates that this application has issued,
      or has accepted from consumers on the `etcd-client` endpoint. With `relation`, it also accepts every certificate
      signed by the server CA (see `certificate_authority`), no matter whom it was issued to. With `auto`, a new cluster
      uses `own`. A cluster that still accepts the server CA's clients moves to `own` in two steps, which the status
      announces: after 14 days related applications get new certificates, and 14 days later the old ones stop working.
      Setting `client_access=by_role` switches it to `own` at once.

      When you change the mode, related applications get new certificates, and must load them within `ca_change_delay`.
      After a change to `own`, credentials from `package-client-credentials` stop working if the server CA signed them.
  client_access:
    type: string
    default: full
    description: |
      What clients are allowed to do. With `full`, every client has full access. With `by_role`, the charm enables etcd
      authentication and creates a user for each relation, and for each person named in the `package-client-credentials`
      action. Use `client_prefixes` to restrict these users to key prefixes. The `etcd-client` endpoint requires
      `by_role`. Resetting this option lets every client read and write all keys, without a grace period.

      With `by_role`, clients that use etcd's JSON gateway or plain HTTP must log in with a password (see
      `password-login` in the `package-client-credentials` action). Without a password login, Patroni stops working and
      demotes its primary.

      Prefix restrictions do not apply to the v2 store. In all versions of etcd 3.4, and in patch releases before
      3.5.33, 3.6.14 and 3.7.1, a restricted client can still watch keys outside its prefixes. On those versions, a new
      restricted client gets no credentials.
  client_prefixes:
    type: string
    default: ""
    description: |
      With `client_access=by_role`, restricts related applications and people to reading and writing keys under the
      given prefixes. List `name=prefix` entries, separated by commas or spaces, such as `calico=/calico/,alice=/shop/`.
      Repeat a name to give it several prefixes.

      Unlisted people, and unlisted applications on `db` or `proxy`, get the `root` role, which Kubernetes needs. As a
      name, `*` means all unlisted clients; as a prefix, it means all keys. For example, `*=/sandbox/,k8s=*` restricts
      every client except k8s to /sandbox/. Resetting this option lifts these restrictions, without a grace period.
  quota_backend_bytes:
    type: int
    default: 0
    description: |
      The database size, in bytes, at which etcd raises the NOSPACE alarm and stops accepting writes. `0` means etcd's
      default of 2 GiB, unless a quota was set manually under the Python charm, in which case that quota applies. etcd
      recommends no more than 8 GiB (8589934592).

      The value must be between 1 MiB and 16 TiB, and cannot be lowered to less than the size of the database plus 10%.
      Any other value is rejected, and the previous quota stays in effect.
  auto_compaction_mode:
    type: string
    default: ""
    description: |
      How etcd automatically discards old revisions of keys: `periodic` (by age) or `revision` (by number of revisions).
      If empty, it is `periodic`. You must set the mode if `auto_compaction_retention` is a plain number of 1000 or
      more, which could mean hours or revisions. If this option and `auto_compaction_retention` are both empty, etcd
      keeps 24 hours of history, or all history in a cluster that began before version 0.12.0 of the charm. Leave both
      empty for Kubernetes, which does its own compaction. `off` or `none` keeps all history.
  auto_compaction_retention:
    type: string
    default: ""
    description: |
      How much history automatic compaction keeps. In `periodic` mode, this is a duration such as `30m`, `1h30m` or
      `7d`, or a plain number of hours. In `revision` mode, it is a number of revisions, such as `10000`. `1m` means one
      minute, and `0` keeps all history. etcd discards older history permanently, and clients that watch from it must reload.
  defrag_window:
    type: string
    default: ""
    description: |
      The schedule for automatic defragmentation, as a cron expression or a systemd calendar expression in UTC, such as
      `Sun 03:00`. Within an hour after each scheduled time, the charm defragments each member whose database file is at
      least 100 MiB and at least 45% unused. Members are defragmented one at a time, with the raft leader last, and only
      if the cluster is healthy and has more than one member. Each member refuses clients meanwhile, so that they use the
      others; this needs the `nftables` package. If empty, members are defragmented automatically only to end a NOSPACE
      alarm.
  enable_v2:
    type: string
    default: auto
    description: |
      Whether to also serve etcd's legacy v2 store (etcd 3.4 and 3.5 only): `true`, `false` or `auto`. With `auto`, the
      v2 store stays enabled only if it is already enabled and contains keys, for example in a cluster deployed by the
      Python charm. etcd 3.6 does not start if the v2 store contains keys.
  debug:
    type: boolean
    default: false
    description: |
      Log at debug level. etcd then writes stored values, including Kubernetes Secrets, to the machine's journal. The
      debug bundle and the charm's log for COS omit debug entries. Debug logging also costs performance and disk space.
  etcd_settings:
    type: string
    default: ""
    description: |
      Additional etcd settings, as YAML or as `name=value` entries, such as
      `max-request-bytes=8MiB max-txn-ops=1024 log-level=warn`. Use etcd's own names, with or without leading dashes.
      Each name is checked against the installed version of etcd, and against the new version before an upgrade.
      Settings that the charm manages itself, or that endanger the data, are rejected. To apply a change, the members
      restart one at a time.
  snap_proxy:
    type: string
    default: ""
    description: |
      The HTTP(S) proxy for snapd, as a URL without a password, such as `http://10.0.0.9:3128`. If empty, snapd keeps
      any proxy that it already has, such as the model's `snap-https-proxy`. If snapd has no proxy, it gets the model's
      general proxy settings: `juju-http-proxy`, `juju-https-proxy` and `juju-no-proxy`, or otherwise `http-proxy`,
      `https-proxy` and `no-proxy`.
  snap_proxy_url:
    type: string
    default: ""
    description: |
      The URL of a snap store proxy for snapd to use instead of the public snap store. If empty, snapd's store setting
      is not changed.
  bin-source:
    type: string
    default: ""
    description: |
      Run an upstream release of etcd (a tarball) as its own systemd service, instead of the snap. The value is either a
      version such as `3.6.16`, which each unit downloads from GitHub for its architecture, or the URL or path of a
      tarball. A URL or path requires `source-sum`. A running cluster switches over one unit at a time, and cannot
      return to the snap.
  source-sum:
    type: string
    default: ""
    description: |
      The checksum of the `bin-source` tarball: SHA-256 (64 hexadecimal digits) or SHA-1 (40 digits). Give the checksum
      alone, or a line of `sha256sum` output. The tarball is installed only if it matches. If this option is empty and
      `bin-source` is a version, the checksum is taken from the SHA256SUMS file of that release.
  nagios_context:
    type: string
    default: juju
    description: |
      The prefix for this application's host names in Nagios, so that several models can share one Nagios server.
  nagios_servicegroups:
    type: string
    default: ""
    description: Comma-separated Nagios service groups for the checks. If empty, the value of `nagios_context` is used.
  backup_directory:
    type: string
    default: ""
    description: |
      A directory to use as the backup store. It must exist on every unit, and can be on a mounted network share or on a
      second disk. With a second disk, each unit keeps its own separate backups.

      `local` selects the built-in store on each unit's root disk, and `none` turns it off; its backups are deleted a
      week later. Neither value affects a related store. If the option is empty, a cluster that began with version
      0.12.0 of the charm or later uses the built-in store until another store has replaced it.

      Configure only one other backup store: a directory, the `s3-credentials` endpoint, or the
      `azure-storage-credentials` endpoint. If you remove that store, its backups stay. Unless the built-in store then
      resumes, the status warns for a day, and the time without a store may never be restorable.
  backup_schedule:
    type: string
    default: "0/6:00"
    description: |
      The schedule for full backups, as a cron expression or a systemd calendar expression in UTC, such as `hourly` or
      `Mon..Fri 02:00`. The default is every six hours. A full backup is also taken immediately if none exists, or if
      there is a gap in the change log (the record of every write since a full backup).

      Every backup counts towards `backup_keep`, so a more frequent schedule deletes older backups sooner, without the
      delay of a lower `backup_keep`. `backup_log_window` and `backup_retention` still keep theirs.
  backup_keep:
    type: int
    default: 28
    description: |
      How many of the newest full backups to keep, from 1 to 5000. The charm also keeps the full backups that
      `backup_log_window` requires. In addition, it keeps the last backup that passed a restore drill (a test restore),
      unless that backup is unencrypted and new backups are encrypted. A lower value takes effect after a day, or when
      you run `create-backup apply-retention=true`.
  backup_retention:
    type: string
    default: ""
    description: |
      Older full backups to keep in addition to `backup_keep`, such as `daily=14,weekly=8,monthly=12`. The tiers are
      `hourly`, `daily`, `weekly`, `monthly` and `yearly`, each with a count of up to 1000. For example, `daily=14`
      keeps the first backup from each of the last 14 days (UTC) that have backups. If an event such as a restore or a
      change of encryption keys occurred on one of those days, the first backup after the event is kept as well. The
      other tiers work in the same way. Lower counts take effect after a day, or when you run
      `create-backup apply-retention=true`.

      These older backups have no change log. Changing `backup_recipients` does not encrypt or re-encrypt them. If
      empty, no additional backups are kept.
  backup_log_window:
    type: string
    default: 7d
    description: |
      How long the change log is kept, up to 60 days, such as `30d` or `36h`; `1m` means one minute. Every write to etcd
      reaches the change log in the backup store within 10 seconds, so that you can restore any revision within this
      window. A shorter window takes effect after a day, or when you run
      `create-backup apply-retention=true`.

      `0` disables the change log, and only full backups are taken. The existing log is kept for a day, but recording
      stops immediately, which may leave a permanent gap.
  backup_recipients:
    type: string
    default: ""
    description: |
      Up to 20 age public keys (`age1…`), separated by commas or spaces. New backups and the change log are encrypted to
      each of these keys. Keep a matching private key outside the model, because nothing can be restored without one.
      Backups are never re-encrypted, so a wrong key makes those taken meanwhile unreadable. SSH keys are not accepted.

      `none` ends encryption immediately. If this option was never set, backups are not encrypted. If you empty it, the
      charm warns and keeps the last keys, until a day after `backup_identity` is empty too. After a restore from an
      encrypted backup, an empty option means the key that you restored with.
  backup_identity:
    type: string
    default: ""
    description: |
      The location of a private key that matches `backup_recipients`, used for restores and for the weekly restore
      drill. Give the ID of a Juju secret granted to this application, or the path of a file that exists on every unit.
      Do not set this option to the key itself. If empty, encrypted backups can be decrypted only by an action whose
      `identity` parameter gives the location of a key.

      While there is a backup store, including the built-in one, the key is copied to each unit's disk for the backup
      service, in a file that only root can read. If you change or delete a key file, the copy follows by the next
      `update-status`.
