# Alert rules for etcd; docs/reference/alerts.md says what to do about each. The charm sends them to COS with the labels and the
# size of its own cluster. As it stands the file is for a plain Prometheus that is related to an application "etcd" with three
# voters. For another cluster, replace the matcher in every selector, and the number in every `vector(3)`. If this Prometheus
# watches an application of the same name in another model, add juju_model_uuid="UUID" to every selector.
groups:
  - name: etcd
    rules:
      # A machine that vanishes takes its collector with it, so these two count who is left.
      - alert: EtcdMembersMissing
        expr: (count(etcd_server_is_learner{juju_application="etcd"} == 0) or vector(0)) < vector(3)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Metrics are missing from one or more voting members of etcd."
      - alert: EtcdNoQuorum
        expr: |-
          (count(etcd_server_has_leader{juju_application="etcd"} == 1 and etcd_server_is_learner{juju_application="etcd"} == 0)
            or vector(0)) <= vector(3) / 2
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "etcd may have lost its quorum: half or more of the voting members are not reporting a raft leader."
      - alert: EtcdMemberDiverged
        expr: etcd_charm_member_diverged{juju_application="etcd"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The data of {{ or $labels.juju_unit $labels.instance }} has diverged from the data of other members."
      - alert: EtcdNoLeader
        expr: etcd_server_has_leader{juju_application="etcd"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} has no raft leader."
      # A member whose disk hangs still reports a raft leader, and before 3.6 no metric of etcd shows an alarm.
      - alert: EtcdMemberUnhealthy
        expr: etcd_charm_member_healthy{juju_application="etcd"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} is failing etcd's health check."
      - alert: EtcdMostMembersUnhealthy
        expr: count(etcd_charm_member_healthy{juju_application="etcd"} == 0) > vector(3) / 2
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "A majority of the members are failing etcd's health check."
      # Only a warning: one stopped member of three is no outage.
      - alert: EtcdNotScraped
        expr: up{juju_application="etcd"} < 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} is not responding to requests for metrics."
      - alert: EtcdPeerUnreachable
        expr: sum by (To) (rate(etcd_network_peer_sent_failures_total{juju_application="etcd"}[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Messages to member {{ $labels.To }} are failing."
      - alert: EtcdFrequentElections
        expr: max(increase(etcd_server_leader_changes_seen_total{juju_application="etcd"}[15m])) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The raft leader keeps changing."
      - alert: EtcdRestarting
        expr: changes(process_start_time_seconds{juju_application="etcd"}[30m]) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} keeps restarting."
      # Streams can end with an error when their client leaves, and etcd refuses changes of members until they are safe.
      # A wrong password or an unknown lease is the client's fault.
      - alert: EtcdRequestsFailing
        expr: |-
          sum by (juju_unit, instance, grpc_method) (rate(grpc_server_handled_total{juju_application="etcd",grpc_type="unary",grpc_method!~"Member.*",
            grpc_service!="etcdserverpb.Auth",grpc_code=~"Unknown|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
          / sum by (juju_unit, instance, grpc_method) (rate(grpc_server_handled_total{juju_application="etcd"}[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} is failing more than 1% of {{ $labels.grpc_method }} requests."
      - alert: EtcdManyRequestsFailing
        expr: |-
          sum by (juju_unit, instance, grpc_method) (rate(grpc_server_handled_total{juju_application="etcd",grpc_type="unary",grpc_method!~"Member.*",
            grpc_service!="etcdserverpb.Auth",grpc_code=~"Unknown|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
          / sum by (juju_unit, instance, grpc_method) (rate(grpc_server_handled_total{juju_application="etcd"}[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} is failing more than 5% of {{ $labels.grpc_method }} requests."
      - alert: EtcdProposalsFailing
        expr: rate(etcd_server_proposals_failed_total{juju_application="etcd"}[15m]) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Writes through {{ or $labels.juju_unit $labels.instance }} are failing to commit."
      - alert: EtcdSlowPeer
        expr: histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{juju_application="etcd"}[5m])) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Round trips from {{ or $labels.juju_unit $labels.instance }} to member {{ $labels.To }} are slow."
      - alert: EtcdSlowLog
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{juju_application="etcd"}[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} takes more than 0.5 s to sync its write-ahead log."
      - alert: EtcdVerySlowLog
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{juju_application="etcd"}[5m])) > 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} takes more than 1 s to sync its write-ahead log."
      - alert: EtcdSlowCommits
        expr: histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{juju_application="etcd"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} takes more than 0.25 s to commit to its database."
      - alert: EtcdDatabaseFilling
        expr: etcd_mvcc_db_total_size_in_bytes{juju_application="etcd"} / etcd_server_quota_backend_bytes{juju_application="etcd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The database of {{ or $labels.juju_unit $labels.instance }} is over 80% of its quota."
      - alert: EtcdDatabaseNearlyFull
        expr: etcd_mvcc_db_total_size_in_bytes{juju_application="etcd"} / etcd_server_quota_backend_bytes{juju_application="etcd"} > 0.95
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The database of {{ or $labels.juju_unit $labels.instance }} is over 95% of its quota."
      - alert: EtcdDatabaseFullSoon
        expr: |-
          predict_linear(etcd_mvcc_db_total_size_in_bytes{juju_application="etcd"}[4h], 14400)
          > etcd_server_quota_backend_bytes{juju_application="etcd"}
          and etcd_mvcc_db_total_size_in_bytes{juju_application="etcd"} / etcd_server_quota_backend_bytes{juju_application="etcd"} > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The database of {{ or $labels.juju_unit $labels.instance }} will reach its quota within four hours."
      - alert: EtcdDatabaseFragmented
        expr: |-
          etcd_mvcc_db_total_size_in_use_in_bytes{juju_application="etcd"}
          / etcd_mvcc_db_total_size_in_bytes{juju_application="etcd"} < 0.5
          and etcd_mvcc_db_total_size_in_bytes{juju_application="etcd"} / etcd_server_quota_backend_bytes{juju_application="etcd"} > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over half of the database file of {{ or $labels.juju_unit $labels.instance }} is unused."
      - alert: EtcdNeverCompacted
        expr: |-
          etcd_debugging_mvcc_current_revision{juju_application="etcd"}
          - etcd_debugging_mvcc_compact_revision{juju_application="etcd"} > 100000
          and delta(etcd_debugging_mvcc_current_revision{juju_application="etcd"}[6h]) > 0
          and changes(etcd_debugging_mvcc_compact_revision{juju_application="etcd"}[6h]) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The key history on {{ or $labels.juju_unit $labels.instance }} is growing and is not being compacted."
      # etcd has this metric from 3.6 on. It counts each time that an alarm is raised, so it can stay above 0 after a disarm;
      # a write that succeeds shows that the alarm is over.
      - alert: EtcdAlarm
        expr: |-
          etcd_debugging_server_alarms{juju_application="etcd"} > 0
          unless on (juju_unit, instance) rate(etcd_mvcc_put_total{juju_application="etcd"}[3m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          # The alarms with which a restore blocks writes have these made-up member IDs.
          summary: >-
            {{ or $labels.juju_unit $labels.instance }} {{ if match "^fe9ce00[01]" $labels.server_id }}rejects writes until a
            restore has finished{{ else }}reports a {{ $labels.alarm_type }} alarm{{ end }}.
      - alert: EtcdDiskFilling
        expr: |-
          etcd_charm_disk_free_bytes{juju_application="etcd"} < etcd_charm_disk_reserve_bytes{juju_application="etcd"}
          or etcd_charm_disk_free_inodes{juju_application="etcd"} < etcd_charm_disk_reserve_inodes{juju_application="etcd"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.disk }} disk of {{ or $labels.juju_unit $labels.instance }} is low on free space or inodes."
      - alert: EtcdDiskNearlyFull
        expr: |-
          etcd_charm_disk_free_bytes{juju_application="etcd"} < 134217728
          or etcd_charm_disk_free_inodes{juju_application="etcd"} < 100
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.disk }} disk of {{ or $labels.juju_unit $labels.instance }} is nearly out of space or inodes; etcd will stop when it runs out."
      - alert: EtcdManyOpenFiles
        expr: process_open_fds{juju_application="etcd"} / process_max_fds{juju_application="etcd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.juju_unit $labels.instance }} is using more than 80% of its open file limit."
      - alert: EtcdBackupsStopped
        expr: etcd_charm_backup_service_up{juju_application="etcd"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup service on {{ or $labels.juju_unit $labels.instance }} has stopped reporting."
      - alert: EtcdBackupsFailing
        expr: etcd_charm_backups_failing{juju_application="etcd"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The backup service on {{ or $labels.juju_unit $labels.instance }} reports a failed or late operation, or that the cluster has lost writes."
      - alert: EtcdBackupsLost
        expr: etcd_charm_backups_lost{juju_application="etcd"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The backup store of {{ or $labels.juju_unit $labels.instance }} has lost all backups."
      - alert: EtcdBackupOverdue
        expr: max(etcd_charm_backup_overdue_seconds{juju_application="etcd"}) > 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A full backup is more than an hour overdue."
      - alert: EtcdBackupLogBehind
        expr: max(etcd_charm_backup_log_lag_seconds{juju_application="etcd"}) > 300
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The change log in the backup store is more than five minutes behind the cluster."
      - alert: EtcdDrillFailed
        expr: min(etcd_charm_drill_passed{juju_application="etcd"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The last restore drill could not rebuild the cluster's data from the backup store."
      - alert: EtcdCertificateExpiring
        expr: |-
          etcd_charm_certificate_days_left{juju_application="etcd"} < 30
          and etcd_charm_certificate_life_left_ratio{juju_application="etcd"} < 1 / 6
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ or $labels.juju_unit $labels.instance }} has not been renewed."
      - alert: EtcdCertificateNearlyExpired
        expr: |-
          etcd_charm_certificate_days_left{juju_application="etcd"} < 7
          and etcd_charm_certificate_life_left_ratio{juju_application="etcd"} < 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ or $labels.juju_unit $labels.instance }} is about to expire."
      - alert: EtcdCaChangeComing
        expr: min(etcd_charm_ca_change_days_left{juju_application="etcd"}) < 90
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The charm will rotate a CA in {{ $value }} days, and clients will then need new certificate files."
      # Without the charm's metrics the rules about backups and certificates are silent.
      - alert: EtcdCharmMetricsMissing
        expr: |-
          (count(etcd_charm_certificate_days_left{juju_application="etcd",certificate="server"}) or vector(0))
          < count(etcd_server_has_leader{juju_application="etcd"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The charm's metrics are missing from some units, so their backups and certificates are not monitored."
