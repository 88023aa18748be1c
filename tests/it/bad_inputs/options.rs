//! Bad values of options, and the answer to each.

/// The options that were set, and the resulting status (`blocked`).
pub type Row = (&'static [&'static str], &'static str);

pub const OPTIONS: &[Row] = &[
    (&["port=0"], "port: 0 is not a port; accepted: 1 to 65535"),
    (
        &["backup_directory=backups"],
        "backup_directory: \"backups\" is invalid; accepted: empty, local, none, or an absolute path such as /srv/etcd-backups",
    ),
    (
        &["backup_schedule=*:0/90", "backup_keep=0"],
        "backup_schedule: \"*:0/90\" is invalid; accepted: a cron line, or times in systemd's calendar notation such as \
         hourly or 0/6:00, in UTC; backup_keep: 0 is invalid; accepted: 1 to 5000",
    ),
    (&["backup_retention=daily=14,daily=7"], "backup_retention: daily is given twice; keep one"),
    (
        &["backup_log_window=7", "backup_recipients=me"],
        "backup_log_window: \"7\" is invalid; accepted: a duration of up to 60 days, such as 7d or 36h, or 0 to disable the change log; \
         backup_recipients: \"me\" is invalid; accepted: age public keys (age1…), as printed by age-keygen",
    ),
    (
        &["backup_identity=key"],
        "backup_identity: the value is invalid; accepted: the ID of a Juju secret (secret:…), or the absolute path of a file on the unit",
    ),
    (&["port=70000"], "port: 70000 is not a port; accepted: 1 to 65535"),
    (&["port=2380"], "management_port: 2380 is also the client port; the two must differ"),
    (
        &["bind_with_insecure_http=true", "management_port=4001"],
        "bind_with_insecure_http: it uses 4001, which is also management_port; set management_port to another port",
    ),
    (&["management_port=-1"], "management_port: -1 is not a port; accepted: 1 to 65535"),
    (&["heartbeat_interval=0"], "heartbeat_interval: 0 ms is invalid; accepted: 1 or more"),
    (
        &["heartbeat_interval=300"],
        "election_timeout: 1000 ms is less than five heartbeat intervals of 300 ms; accepted: 1500 to 50000",
    ),
    (&["election_timeout=60000"], "election_timeout: 60000 ms is invalid; accepted: up to 50000"),
    (
        &["snapshot_count=many"],
        "snapshot_count: \"many\" is invalid; accepted: auto, or a whole number above 0",
    ),
    (&["snapshot_count=0"], "snapshot_count: \"0\" is invalid; accepted: auto, or a whole number above 0"),
    (
        &["tls_cipher_suites=NULL"],
        "tls_cipher_suites: cannot use NULL: not a TLS 1.2 cipher suite that Go supports; \
         accepted: names such as TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    ),
    (
        &["tls_cipher_suites=TLS_RSA_WITH_AES_256_CBC_SHA"],
        "tls_cipher_suites: cannot serve HTTP/2 without TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 or \
         TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: add one of them",
    ),
    (&["tls_min_version=SSL3"], "tls_min_version: \"SSL3\" is invalid; accepted: TLS1.2, TLS1.3 or empty"),
    (
        &["tls_min_version=TLS1.3", "tls_cipher_suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"],
        "tls_min_version: TLS1.3 cannot be combined with tls_cipher_suites; reset one of them",
    ),
    (
        &["extra_sans=a..b"],
        "extra_sans: \"a..b\" is neither a host name nor an IP address; correct it, or remove it",
    ),
    (
        &["extra_sans=10.1.2.300"],
        "extra_sans: \"10.1.2.300\" is not an IP address: it needs four numbers from 0 to 255",
    ),
    (
        &["certificate_authority=mine"],
        "certificate_authority: \"mine\" is invalid; accepted: relation, internal",
    ),
    (
        &["ca_change_delay=10"],
        "ca_change_delay: \"10\" is invalid; accepted: 0, or a duration with a unit, such as 90s, 10m or 2h, up to 30d",
    ),
    (
        &["quota_backend_bytes=-1"],
        "quota_backend_bytes: -1 is invalid; accepted: 0 (etcd's default) or a size in bytes",
    ),
    (
        &["auto_compaction_mode=daily"],
        "auto_compaction_mode: \"daily\" is invalid; accepted: periodic, revision or empty",
    ),
    (
        &["auto_compaction_mode=revision", "auto_compaction_retention=1h"],
        "auto_compaction_retention: \"1h\" is invalid; accepted with mode revision: a whole number",
    ),
    (
        &["auto_compaction_mode=periodic", "auto_compaction_retention=soon"],
        "auto_compaction_retention: \"soon\" is invalid; accepted with mode periodic: a number of hours, or a duration such as 30m, 1h30m, 7d",
    ),
    (
        &["auto_compaction_retention=10000"],
        "auto_compaction_mode: required, because auto_compaction_retention 10000 could mean hours or revisions; accepted: periodic, revision",
    ),
    (
        &["snapd_refresh=weekly"],
        "snapd_refresh: \"weekly\" is invalid; accepted: max, empty, or a snapd timer such as sun5,23:00-01:00",
    ),
    (
        &["snap_proxy=http://user:password@10.0.0.9:3128"],
        "snap_proxy: it includes a user name or password, which snapd would reveal to every program; accepted: http://HOST:PORT or https://HOST:PORT",
    ),
    (
        &["snap_proxy_url=10.0.0.9"],
        "snap_proxy_url: it does not say whether to use http or https; accepted: http://HOST:PORT or https://HOST:PORT",
    ),
    (
        &["etcd_settings=max-request-byte=10MiB"],
        "etcd_settings: etcd has no setting \"max-request-byte\": did you mean max-request-bytes?",
    ),
    (
        &["etcd_settings=unsafe-no-fsync=true"],
        "etcd_settings: unsafe-no-fsync is not allowed, because a power failure would lose acknowledged writes: remove it",
    ),
    (&["enable_v2=maybe"], "enable_v2: \"maybe\" is invalid; accepted: auto, true, false"),
    (
        &["bin-source=/srv/etcd.tar.gz"],
        "source-sum: required with bin-source; accepted: the file's SHA-256 (64 hexadecimal digits) or SHA-1 (40)",
    ),
    (
        &["source-sum=abc"],
        "bin-source: required with source-sum; accepted: a version, or the URL or path of a tarball",
    ),
    (
        &["bin-source=/srv/etcd.tar.gz", "source-sum=abc"],
        "source-sum: \"abc\" is invalid; accepted: the file's SHA-256 (64 hexadecimal digits) or SHA-1 (40)",
    ),
    (
        &["bin-source=etcd.tar.gz", "source-sum=abc"],
        "bin-source: neither a version nor the URL or path of a tarball; accepted: a version such as 3.6.16, http://…, https://…, file:///… or an absolute path",
    ),
    (
        &["bin-source=3.6"],
        "bin-source: 3.6 has no patch version; accepted: a version such as 3.6.16, http://…, https://…, file:///… or an absolute path",
    ),
    (
        &["channel=nonsense"],
        "channel: cannot use \"nonsense\" as a channel; accepted: 3.4, 3.4/stable, latest/edge, stable, \
         3.5/edge/fix-1 (risks: stable, candidate, beta, edge)",
    ),
    (
        &["upgrade_window=at night"],
        "upgrade_window: \"at night\" is invalid; accepted: empty, a cron line, or times in systemd's calendar notation such as Sat 02:00, in UTC",
    ),
    (
        &["defrag_window=0 24 * * 0"],
        "defrag_window: \"0 24 * * 0\" is invalid; accepted: empty, a cron line, or times in systemd's calendar notation such as Sat 02:00, in UTC",
    ),
    (&["client_authority=mine"], "client_authority: \"mine\" is invalid; accepted: auto, own, relation"),
    (
        &["client_access=by_role", "client_authority=relation"],
        "client_access: with client_authority=relation, anyone who can get a certificate could act as any user; reset client_authority",
    ),
    (
        &["client_access=Full", "client_prefixes=calico=/calico/"],
        "client_prefixes: it has no effect without client_access=by_role; set client_access=by_role too, or reset this option",
    ),
    (
        &["client_prefixes=calico"],
        "client_prefixes: \"calico\" is invalid; accepted: pairs such as calico=/calico/, one for each prefix",
    ),
    (&["channel=3.9/stable"], "channel 3.9/stable skips 3.6: set channel=3.6/stable first"),
    (
        &["channel=3.3/stable"],
        "channel 3.3/stable is older than the installed 3.5, and etcd cannot be downgraded: set channel=3.5/stable",
    ),
    (
        &["port=0", "enable_v2=maybe"],
        "port: 0 is not a port; accepted: 1 to 65535; enable_v2: \"maybe\" is invalid; accepted: auto, true, false",
    ),
];

/// Rejected by Juju itself, so the charm never sees them.
pub const OPTIONS_OF_JUJU: &[Row] = &[
    (&["port=http"], "ERROR option \"port\" expected int, got \"http\""),
    (&["debug=maybe"], "ERROR option \"debug\" expected boolean, got \"maybe\""),
    (&["bind_to_all_interfaces=2"], "ERROR option \"bind_to_all_interfaces\" expected boolean, got \"2\""),
    (
        &["bind_with_insecure_http=local"],
        "ERROR option \"bind_with_insecure_http\" expected boolean, got \"local\"",
    ),
    (&["prot=2379"], "ERROR unknown option \"prot\""),
];

/// Options that accept any text.
pub const FREE: [&str; 2] = ["nagios_context", "nagios_servicegroups"];
