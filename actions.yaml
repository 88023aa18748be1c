health:
  description: |
    Show the health of the cluster. The output begins with each problem and its remedy, followed by a table of the
    members. If the cluster is unhealthy, the action fails, and its message is the diagnosis. `status` has this unit's
    full status, and `diagnosis` has the current problem if the last hook did not report it. The last result,
    `what-was-found`, repeats the problems and warnings.

    The other results describe each member, the alarms, the certificates, the backups, this unit's disk, the clients that
    its member has rejected (`clients`), and known problems in the etcd version (`advice`).
  params: {}
  additionalProperties: false
snapshot:
  description: |
    Take a snapshot of the whole database, verify it, and save it on this unit as etcd-snapshot-<date>-<time>.tar.gz
    (UTC), readable only by its owner. The snapshot contains at least every write up to the revision in the
    `snapshot.revision` result. `snapshot.keys` is the number of keys at that revision.
  params:
    target:
      type: string
      default: /home/ubuntu/etcd-snapshots
      description: |
        The directory on the unit to save the snapshot in. It is created if it does not exist. `juju scp` runs as the
        user `ubuntu`, so it cannot copy a snapshot from below /root.
    keys-version:
      type: string
      enum: [v3, v2]
      default: v3
      description: |
        Which keys to save: `v3` for the database, or `v2` for the legacy v2 store (etcd 3.4 and 3.5). `v2` requires
        that the v2 store is enabled (see the `enable_v2` option) and contains keys.
  additionalProperties: false
restore:
  description: |
    Replace the cluster's data with a snapshot or a backup. Run this action on the leader; the other units rejoin
    automatically. If the cluster has lost all its data, the action starts a new cluster from the restored data.

    By default, the data comes from the attached `snapshot` resource, which can be a snapshot, a member's database or a
    data directory, either as is or in gzip, tar or zip format. If you set `backup-id`, `revision` or `time`, the data
    comes from the backup store instead, and is rebuilt while the cluster is still serving clients.

    The snapshot is verified first. Then, if the old cluster has a quorum, it is fenced so that it accepts no more
    writes. With more than one unit, the restored cluster accepts writes only after the action has ended and the old
    members have lost their quorum. The previous data is kept next to the new data, and the action rolls back to it if the
    restore fails.
  params:
    backup-id:
      type: string
      default: ""
      description: |
        The full backup to restore: an ID from `list-backups`, or `latest`. If `revision` or `time` is set, the change
        log is replayed from this backup.
    revision:
      type: [string, integer]
      default: ""
      description: |
        The key-value revision to restore from the backup store, or `latest` for the newest revision in the backup
        store.
    time:
      type: string
      default: ""
      description: |
        Restore the last revision that the backup store recorded by this time, such as `2026-12-26T05:00:00Z` or
        `30m ago`.
    source:
      type: string
      default: ""
      description: The application whose backups to read, as shown by `list-backups`. Defaults to this application.
    identity:
      type: string
      default: ""
      description: |
        The location of the private key for encrypted backups: the ID of a Juju secret granted to this application, or
        the path of a file on the unit. Do not pass the key itself. Defaults to the `backup_identity` option.
    check:
      type: boolean
      default: false
      description: |
        Do a dry run that changes nothing. The action describes the snapshot and what a restore would do, and fails if
        the restore would be refused. It builds the restored data as a test. For an attached file, it also starts a
        temporary etcd, which needs as much memory as a member.
    target:
      type: string
      default: /home/ubuntu
      description: |
        The directory on the unit for the snapshot that is saved if `skip-backup=false`. It does not select what is
        restored, so a value that looks like a file, a backup or a revision is refused.
    skip-backup:
      type: boolean
      default: true
      description: Set to false to save a snapshot of the current data in `target` before anything is changed.
    skip-hash-check:
      type: boolean
      default: false
      description: |
        Allow restoring a database whose integrity hash is missing or does not match, such as a member's data directory,
        or a snapshot that has been opened by `etcdutl hashkv`. The structure of the database is still checked, but its
        values are not. Writes that exist only in the member's write-ahead log are not restored.
    accept-loss:
      type: boolean
      default: false
      description: |
        Set to true to restore although the cluster has keys in the legacy v2 store. The restore deletes those keys,
        because only `snapshot keys-version=v2` saves them.
  additionalProperties: false
list-changes:
  description: |
    Find a mistake in the change log, which is kept in the backup store and records every write to etcd. The action
    never shows values, and changes nothing.

    It groups related changes into bursts, each with a command to undo it. Deletions come first: those still in
    progress, then the rest by size. Edits follow, newest first, with the changed fields. The action also lists created
    keys, and changes that a Kubernetes controller may have made. Routine deletions, such as those of keys with a lease,
    are counted but not listed. Updates to a Kubernetes object's status are not treated as edits.

    With `prefix` or `namespace`, it also lists recent writes. With `key`, it lists every write to that key.
  params:
    since:
      type: string
      default: 1h
      description: How far back to look, such as `30m`, or a start time, such as `2026-12-26T05:00:00Z`.
    until:
      type: string
      default: ""
      description: The end of the period, in the same formats as `since`. Defaults to now.
    prefix:
      type: string
      default: ""
      description: |
        Select the keys with this prefix. With `namespace`, give the API server's `--etcd-prefix` here instead.
    namespace:
      type: string
      default: ""
      description: Select the keys of this Kubernetes namespace.
    key:
      type: string
      default: ""
      description: Select a single key, instead of a prefix or namespace.
    source:
      type: string
      default: ""
      description: The application whose backups to read, as shown by `list-backups`. Defaults to this application.
    identity:
      type: string
      default: ""
      description: |
        The location of the private key for encrypted backups: the ID of a Juju secret granted to this application, or
        the path of a file on the unit. Do not pass the key itself. Defaults to the `backup_identity` option.
  additionalProperties: false
restore-keys:
  description: |
    Restore keys in the running cluster to their exact values at an earlier revision. The keys are written as new
    revisions while etcd keeps serving. Keys with a lease, and keys that clients write during the action, are skipped.

    Without `confirm=true`, the action only previews the keys and fields that will change. It is safe to run again, and
    its result includes the command that reverses it.
  params:
    prefix:
      type: string
      default: ""
      description: |
        Select the keys with this prefix. With `namespace`, give the API server's `--etcd-prefix` here instead.
    namespace:
      type: string
      default: ""
      description: Select the keys of this Kubernetes namespace.
    key:
      type: string
      default: ""
      description: Select a single key, instead of a prefix or namespace.
    revision:
      type: [string, integer]
      default: ""
      description: The key-value revision to restore the keys from, as shown by `list-changes`.
    through:
      type: [string, integer]
      default: ""
      description: |
        The last revision of the mistake, or `latest`. The action selects only the keys that were deleted or marked for
        deletion after `revision`, up to and including `through`, and cancels their pending deletions. For example,
        `revision=100 through=120` selects the keys deleted in revisions 101 to 120.

        Each key gets the last value that it had before its deletion. It gets the value at `revision` instead in two
        cases: it was deleted along with its CRD or owner, or it was written while its namespace was being emptied. If
        `through` is set, `prefix`, `namespace` and `key` are optional.
    edits:
      type: boolean
      default: false
      description: |
        Also revert the keys that were edited between `revision` and `through`. A key that was later edited again or
        deleted is skipped; status updates do not count as edits. Keys that were created in that range are not deleted.
    except:
      type: string
      default: ""
      description: |
        Comma-separated key prefixes to skip. If you skip the key of a Namespace object, the objects in that namespace
        are skipped too.
    time:
      type: string
      default: ""
      description: Instead of `revision`, use the last revision recorded by this time, such as `2026-12-26T05:00:00Z`.
    backup-id:
      type: string
      default: ""
      description: |
        A full backup from `list-backups`. If `revision` or `time` is set, the change log is replayed from this backup.
    source:
      type: string
      default: ""
      description: The application whose backups to read, as shown by `list-backups`. Defaults to this application.
    identity:
      type: string
      default: ""
      description: |
        The location of the private key for encrypted backups: the ID of a Juju secret granted to this application, or
        the path of a file on the unit. Do not pass the key itself. Defaults to the `backup_identity` option.
    overwrite:
      type: boolean
      default: false
      description: |
        Also replace keys that exist with a different value. A PVC, a PV or an encrypted CRD is replaced only if you
        select it with the `key` parameter.
    confirm:
      type: boolean
      default: false
      description: Apply the changes. Without this, the action only shows a preview.
    undo:
      type: boolean
      default: false
      description: |
        Reverse all runs of this action from the last seven days that used the same key selection and revision. Keys
        that have changed since they were restored are skipped. Namespaces, CRDs, PVCs and PVs are never deleted, and no
        object is marked for deletion again. Without `confirm=true`, the action only shows a preview.
  additionalProperties: false
checkup:
  description: |
    Check whether the cluster is ready for production. The checks cover options, alarms, voting members and availability
    zones, backups, monitoring, the client port, compaction, the etcd version, and this unit's disk speed and free
    space. Each check reports either `ok` or what to run to fix it. The `steps` result lists these commands in the order
    to run them.

    The action also compares the members' data, which reads each database. If the data differs, the units report this in
    their status. Nothing else is changed. The `usage` result shows the largest key prefixes and the keys with the most
    revisions, without their values.
  additionalProperties: false
cis-benchmark:
  description: |
    Run the etcd checks of the CIS Kubernetes Benchmark (1.1.11, 1.1.12 and 2.1 to 2.7) against this unit's running
    member, and save the report in /home/ubuntu/cis-benchmark.txt. The action downloads nothing, and succeeds even if
    checks fail.
  params:
    apply:
      type: string
      enum: [none, conservative, dangerous, reset]
      default: none
      description: Has no effect. Accepted for compatibility with scripts written for the Python charm.
    config:
      type: string
      default: ""
      description: Has no effect. Accepted for compatibility with scripts written for the Python charm.
    release:
      type: string
      default: ""
      description: Has no effect. Accepted for compatibility with scripts written for the Python charm.
  additionalProperties: false
create-backup:
  description: |
    Take a full backup of this unit's member now, write it to the backup store, and verify it by reading it back.

    A lower `backup_keep`, `backup_retention` or `backup_log_window` keeps its delay of a day. The exception is a
    `backup_directory` that is too full for this backup, if the lower setting may free enough space. The action then
    applies that setting, retries once, and reports what it deleted in `backup.retention-applied`. A directory must keep
    a reserve free, and on etcd's own disk also as much as etcd's quota.
  params:
    accept-loss:
      type: boolean
      default: false
      description: |
        Acknowledge the losses that the charm reports for the backups: the loss of all earlier backups, gaps in the
        change log, or a failed restore drill. The charm stops reporting them, and backups to the same backup store
        continue. Warning: this also declares this member's data to be the current data, even if the backup store has
        backups from a later restore or quorum recovery.
    apply-retention:
      type: boolean
      default: false
      description: |
        Apply a lower `backup_keep`, `backup_retention` or `backup_log_window` now instead of after a day. The expired
        backups are deleted before the new one is taken, so that a full store has space for it. This cannot be undone.
  additionalProperties: false
list-backups:
  description: |
    List the full backups of every application in the backup store, the revisions and times that can be restored, any
    gaps in the change log, and the last restore drill. No private key is needed.
  params:
    source:
      type: string
      default: ""
      description: |
        List only the backups of the named application. This is faster if many applications share the backup store.
  additionalProperties: false
verify-backup:
  description: |
    Run a restore drill now. The drill rebuilds the cluster's current revision from the backup store, opens it in a
    temporary etcd on this unit, and compares its hash with the cluster's. The cluster is not changed.
  params:
    backup-id:
      type: string
      default: ""
      description: |
        A full backup of this application to verify, from `list-backups`. The action replays the change log from this
        backup up to the next full backup, and opens the result in a temporary etcd. Only the newest backup can be
        compared with the cluster. If empty or `latest`, the action runs the usual drill.
    identity:
      type: string
      default: ""
      description: |
        The location of the private key for encrypted backups: the ID of a Juju secret granted to this application, or
        the path of a file on the unit. Do not pass the key itself. Defaults to the `backup_identity` option.
  additionalProperties: false
package-client-credentials:
  description: |
    Package the credentials that an external client needs (a key, a certificate, the CA, and a README with commands to
    copy) as /home/ubuntu/etcd_credentials.tar.gz, readable only by its owner. The action first removes the previous
    archive, so a failure leaves none. The older name, etcd_client_credentials.tar.gz, is a link to the archive.
  params:
    name:
      type: string
      default: ""
      description: |
        The person that the credentials are for, such as `alice`. This person gets their own certificate and key, which
        you can revoke with `revoke-client`. If you set a name, run the action on the leader. If empty, the action
        packages the shared client certificate.
    days:
      type: integer
      default: 365
      description: How many days the certificate is valid, from 1 to 1095. Applies only if `name` is set.
    password-login:
      type: boolean
      default: false
      description: |
        Issue the certificate without a common name, for a client such as Patroni or APISIX that logs in to etcd's JSON
        gateway with a password. Requires `name`. While etcd authentication is enabled, the certificate alone gives no
        access to keys.
  additionalProperties: false
package-client-certificates:
  description: An alias of `package-client-credentials`, for scripts that use this name.
  params:
    name:
      type: string
      default: ""
      description: See `package-client-credentials`.
    days:
      type: integer
      default: 365
      description: See `package-client-credentials`.
    password-login:
      type: boolean
      default: false
      description: See `package-client-credentials`.
  additionalProperties: false
generate-client-certificates:
  description: An alias of `package-client-credentials`, for scripts that use this name.
  params:
    name:
      type: string
      default: ""
      description: See `package-client-credentials`.
    days:
      type: integer
      default: 365
      description: See `package-client-credentials`.
    password-login:
      type: boolean
      default: false
      description: See `package-client-credentials`.
  additionalProperties: false
list-clients:
  description: |
    List the related applications and people that have credentials, with their permissions and the expiration dates of
    their credentials.
  params: {}
  additionalProperties: false
revoke-client:
  description: |
    Revoke a client's credentials. Run this action on the leader. New connections are rejected immediately, and the
    members restart one at a time to close existing connections. A member that cannot restart yet resets the connections
    of all clients on other machines instead.

    If you revoke the shared client certificate or the certificate of a related application, the charm replaces it with
    a new one. Revoking either requires `client_authority=own`. For a consumer on the `etcd-client` endpoint, remove its
    relation instead.
  params:
    name:
      type: string
      default: ""
      description: The name of the client, as shown by `list-clients`.
  additionalProperties: false
rotate-ca:
  description: |
    Replace the member CA, the client CA and the internal server CA, if there is one, and every key that they have
    certified. On etcd 3.4, also request new server keys from a certificate provider. Run this action on the leader while
    all members are up, for example after a key was stolen. The members restart one at a time, several times. Related
    applications get new certificates, and named clients need new credentials from `package-client-credentials`; both
    have `ca_change_delay` to load them. The units are `waiting` until the old keys no longer work.
  params:
    confirm:
      type: boolean
      default: false
      description: Start the rotation. Without this, the action only shows who would be affected.
  additionalProperties: false
install:
  description: |
    Replace the etcd snap on this unit with the attached `etcd` resource (and the `core` resource, if attached). The
    data is kept. The attached snap can have the installed version or a later one, up to the next minor version (for
    example, from 3.4 to 3.5). An earlier version is accepted only if the `downgrade` action has prepared the cluster
    for it. Only one unit restarts at a time. If the new snap fails to serve clients, the unit rolls back.
  params: {}
  additionalProperties: false
upgrade:
  description: |
    Upgrade all units to the current snap revision in their channel or, if etcd was installed from an attached snap, to
    the `etcd` resource that is attached now. Run this action on the leader. The units upgrade one at a time while the
    others keep serving. If the new etcd fails to serve clients on a unit, that unit rolls back.

    With snapd 2.58 or later, automatic refreshes of the etcd snap are held, so patch releases are installed only by
    this action or on the schedule in the `upgrade_window` option. To move to another minor version, set the `channel`
    option. This action does not apply if etcd was installed from an upstream release; change the `bin-source` option
    instead.
  params:
    check:
      type: boolean
      default: false
      description: |
        Only show which version is available, which units would upgrade, and what blocks them. You can run this on any
        unit.
  additionalProperties: false
downgrade:
  description: |
    Prepare a cluster that runs etcd 3.6 or later for a downgrade to the previous minor version. Run this action on the
    leader. It saves a snapshot first.

    Afterwards, set `channel` or `bin-source` to the previous minor version, and the units will downgrade one at a time.
    If the option already names that version, they start at once; otherwise the action restarts nothing. If etcd was
    installed from an attached snap, attach a snap of that version instead, and run the `install` action on one unit at
    a time.
  params:
    check:
      type: boolean
      default: false
      description: Only report whether the cluster can be downgraded. You can run this on any unit.
    cancel:
      type: boolean
      default: false
      description: |
        Cancel the prepared downgrade and keep the current version. This is possible until the first unit has
        downgraded.
  additionalProperties: false
snap-upgrade:
  description: |
    Migrate this unit from the Debian package of etcd to the snap. In a single-member cluster, the data is copied. In a
    larger cluster, this member's data is moved while the other members keep serving. The package is purged only after
    etcd from the snap is healthy; until then, the package's service can be started again. The action shows the
    package's etcd settings, and keeps a copy of them next to the package's data.
  params:
    use-resource:
      type: boolean
      default: false
      description: Install the attached `etcd` resource instead of the snap from the snap store.
    backup:
      type: boolean
      default: true
      description: Save a copy of the Debian package's data in `target`.
    target:
      type: string
      default: /home/ubuntu
      description: The directory on the unit for the copy that is saved if `backup=true`.
  additionalProperties: false
alarm-list:
  description: List the cluster's alarms (NOSPACE, CORRUPT) and the members that raised them.
  params: {}
  additionalProperties: false
alarm-disarm:
  description: Disarm all alarms. etcd will raise an alarm again if its cause has not been fixed.
  params: {}
  additionalProperties: false
compact:
  description: |
    Discard the old values of all keys up to a revision. To return the freed space to the file system, run
    `defrag local=true` on all units afterwards.
  params:
    revision:
      type: [string, integer]
      default: ""
      description: The key-value revision up to which old values are discarded. Defaults to the current revision.
    physical:
      type: boolean
      default: false
      description: |
        Wait until the old revisions have been physically removed from the database of one member (this unit's member,
        if possible). The other members remove them shortly afterwards.
  additionalProperties: false
defrag:
  description: |
    Defragment the databases of all members while they run, one at a time and with the raft leader last. Requests to a
    member wait or fail while it is being defragmented; `local=true` avoids this.
    The action runs only if all members are healthy and no member is joining, or if the database is full. If a unit has
    too little free disk space, the action defragments the other members, and then fails with the name of that unit.
  params:
    local:
      type: boolean
      default: false
      description: |
        Set to true to defragment only this unit's member, as `defrag_window` does. The member keeps running but refuses
        clients, so they use the other members. If you run the action on several units, they take turns. This needs the
        `nftables` package, a healthy cluster, and no alarm. With a single member, the parameter makes no difference.
  additionalProperties: false
maintain:
  description: |
    Free up space in a full database. The action compacts to the current revision, defragments the members one at a time
    with the raft leader last, and disarms the NOSPACE alarm. While that alarm is active, it skips members that are down,
    and waits for a member that the charm is already defragmenting. Like `defrag`, it fails if a unit lacks disk space.
    The `usage` result shows the largest key prefixes and the keys with the most revisions before the compaction. It is
    safe to run again.
  params: {}
  additionalProperties: false
recover-quorum:
  description: |
    Recover a cluster that has permanently lost its quorum. This unit's member becomes the only member of the cluster,
    with the data that it has. New units then join this cluster. Lost units that return move their old data aside and
    join too. This unit's previous data is kept at the path in the `kept.path` result.

    Run the action on only one surviving member: the one with the most recent data. On any other member, the action
    refuses to perform the recovery. Without `confirm=true`, it changes nothing, shows where each surviving member's
    write-ahead log ends, and names the member with the most recent data.

    The action also refuses if the cluster still responds with a quorum, if another unit reports a quorum, if a majority
    of the units are up, or if the write-ahead log of a reachable unit cannot be compared.
  params:
    confirm:
      type: boolean
      default: false
      description: Set to true to perform the recovery. Writes that only the lost members had will be lost.
    without:
      type: string
      default: ""
      description: |
        Units that are permanently lost, or whose data you want to discard, such as `etcd/1,etcd/2`. They are left out
        when the write-ahead logs are compared. Required if the unreachable units could form a quorum among themselves.
  additionalProperties: false
pause:
  description: |
    Stop this unit's member for maintenance on its machine, after transferring raft leadership if necessary. The member
    stays stopped, even across hooks and reboots, until you run the `resume` action. Meanwhile, the other members
    postpone restarts and upgrades. The action refuses if the other members would be left without a quorum.
  params:
    force:
      type: boolean
      default: false
      description: Set to true to stop the member even if the cluster will then be unable to accept writes.
  additionalProperties: false
replace-data:
  description: |
    Replace the data of this unit's member with the data of the other members. The action first compares all members. A
    majority of the cluster, not counting this member, must have identical data. The member then leaves the cluster and
    rejoins it; its old data is moved aside and kept. If all members have the same data afterwards, any CORRUPT alarm is
    disarmed. On a unit that is being removed, the member only leaves.
  params:
    force:
      type: boolean
      default: false
      description: |
        Set to true to replace this member's data even if no majority agrees, for example in a two-member cluster. All
        other voting members must respond to the comparison.
  additionalProperties: false
resume:
  description: |
    Start this unit's member after the `pause` action, and wait until it has caught up. If the cluster was restored in
    the meantime, the unit moves its data aside and rejoins the cluster.
  params: {}
  additionalProperties: false
restart:
  description: |
    Restart this unit's member as soon as all other members are healthy, and wait until it has caught up. If you run the
    action on several units, they restart one at a time. In a cluster of one or two members, a restart interrupts
    writes. A member that lags needs only a quorum of the others to be healthy. If etcd is not running and the unit is
    not paused, the action starts it.
  params: {}
  additionalProperties: false
retry-change:
  description: |
    Retry a configuration change or an etcd version change that this unit has rolled back. Fix the cause first, then run
    the action on the unit named in the status. That unit's member restarts, and if it serves clients again, the other
    units apply the change too.
  params: {}
  additionalProperties: false
remove-old-data:
  description: |
    Delete old data from this unit: the copies kept when its member was removed, restored, replaced or moved, the
    snapshots saved before upgrades, and files left behind by an interrupted restore or move. It also deletes a built-in
    backup store that was replaced or turned off, and other applications' backups and copies in that store's directory.
    Without `confirm=true`, the action only lists this data. It runs only while the cluster has a quorum.
  params:
    confirm:
      type: boolean
      default: false
      description: Set to true to delete the old data. It cannot be recovered.
  additionalProperties: false
debug:
  description: |
    Save a support bundle on this unit as /home/ubuntu/etcd-debug-<date>-<time>.tar.gz (UTC), readable only by its
    owner. The bundle contains the logs of etcd and the backup service, etcd's configuration and metrics, the options,
    the health of the members and the backups, and details of the machine, but no secrets.
  params: {}
  additionalProperties: false
