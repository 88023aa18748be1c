health:
  description: >-
    Show the health of the cluster: each problem with its remedy, then the members. Fails if the cluster is unhealthy.
  params: {}
  additionalProperties: false
snapshot:
  description: >-
    Save a verified snapshot of the whole database in a file on this unit.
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
  description: >-
    Replace the cluster's data with a snapshot or a backup. Discards all later writes, and restarts every member. Run on
    the leader.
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
  description: >-
    Find a mistake, such as a deletion, in the change log, and show the command that undoes it. Changes nothing.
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
  description: >-
    Restore selected keys to their exact values at an earlier revision, while etcd keeps serving. Can overwrite current
    values. Only previews without `confirm=true`.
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
  description: >-
    Check whether the cluster is ready for production, and list the commands that fix what is not.
  additionalProperties: false
cis-benchmark:
  description: >-
    Run the etcd checks of the CIS Kubernetes Benchmark against this unit's running member.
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
  description: >-
    Write a full backup of this unit's member to the backup store now, and verify it. Can delete expired backups.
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
  description: >-
    List the full backups in the backup store, and the revisions and times that can be restored.
  params:
    source:
      type: string
      default: ""
      description: |
        List only the backups of the named application. This is faster if many applications share the backup store.
  additionalProperties: false
verify-backup:
  description: >-
    Run a restore drill (a test restore) now. The cluster is not changed.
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
  description: >-
    Package a key, a certificate and the CA for an external client, as /home/ubuntu/etcd_credentials.tar.gz.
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
  description: >-
    List the related applications and people that have credentials, with their permissions and expiration dates.
  params: {}
  additionalProperties: false
revoke-client:
  description: >-
    Revoke a client's credentials. The members restart one at a time. Run on the leader.
  params:
    name:
      type: string
      default: ""
      description: The name of the client, as shown by `list-clients`.
  additionalProperties: false
rotate-ca:
  description: >-
    Replace the charm's CAs and every key that they have certified. The members restart one at a time. Only previews
    without `confirm=true`. Run on the leader.
  params:
    confirm:
      type: boolean
      default: false
      description: Start the rotation. Without this, the action only shows who would be affected.
  additionalProperties: false
install:
  description: >-
    Replace the etcd snap on this unit with the attached `etcd` resource. Restarts the member, and keeps its data.
  params: {}
  additionalProperties: false
upgrade:
  description: >-
    Upgrade all units to the current snap in their channel, or to the attached snap. The members restart one at a time.
    Run on the leader.
  params:
    check:
      type: boolean
      default: false
      description: |
        Only show which version is available, which units would upgrade, and what blocks them. You can run this on any
        unit.
  additionalProperties: false
downgrade:
  description: >-
    Prepare etcd 3.6 or later for a downgrade by one minor version. The members restart one at a time once an option
    names that version. Run on the leader.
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
  description: >-
    Migrate this unit from the Debian package of etcd to the snap. Restarts the member, and purges the package.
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
  description: >-
    Discard the old values of all keys up to a revision.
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
  description: >-
    Defragment the members' databases one at a time. Requests to a member wait or fail while it is being defragmented.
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
  description: >-
    Free up space in a full database: discard all old revisions, defragment the members one at a time, and disarm the
    NOSPACE alarm.
  params: {}
  additionalProperties: false
recover-quorum:
  description: >-
    After a permanent loss of quorum, restart this unit's member as the only member. Discards writes that only the lost
    members had. Only previews without `confirm=true`.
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
  description: >-
    Stop this unit's member for maintenance on its machine, until you run the `resume` action.
  params:
    force:
      type: boolean
      default: false
      description: Set to true to stop the member even if the cluster will then be unable to accept writes.
  additionalProperties: false
replace-data:
  description: >-
    Stop this unit's member, and replace its data with that of the other members. The old data is moved aside and kept.
  params:
    force:
      type: boolean
      default: false
      description: |
        Set to true to replace this member's data even if no majority agrees, for example in a two-member cluster. All
        other voting members must respond to the comparison.
  additionalProperties: false
resume:
  description: >-
    Start this unit's member after the `pause` action, and wait until it has caught up.
  params: {}
  additionalProperties: false
restart:
  description: >-
    Restart this unit's member as soon as all other members are healthy. Interrupts writes in a cluster of one or two
    members.
  params: {}
  additionalProperties: false
retry-change:
  description: >-
    Retry a change of the configuration or the etcd version that this unit has rolled back. Restarts the member.
  params: {}
  additionalProperties: false
remove-old-data:
  description: >-
    Permanently delete old copies of etcd's data and unused built-in backups from this unit. Only lists them without
    `confirm=true`.
  params:
    confirm:
      type: boolean
      default: false
      description: Set to true to delete the old data. It cannot be recovered.
  additionalProperties: false
debug:
  description: >-
    Save a support bundle with logs, configuration and health, but no secrets, in /home/ubuntu on this unit.
  params: {}
  additionalProperties: false
