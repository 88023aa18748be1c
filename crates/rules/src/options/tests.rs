//! What is accepted, what is rejected, and the exact messages.

use super::*;
use serde_json::json;

fn parse(values: Value) -> Result<Options, Vec<String>> {
    let Value::Object(map) = values else { panic!("an object is needed") };
    Options::parse(&map).map_err(|errors| errors.iter().map(ToString::to_string).collect())
}

#[test]
fn nothing_set_means_the_defaults() {
    let options = parse(json!({})).unwrap();
    assert_eq!((options.port, options.management_port), (2379, 2380));
    assert_eq!((options.heartbeat_interval_ms, options.election_timeout_ms), (100, 1000));
    assert_eq!(options.channel, WantedChannel::Auto);
    assert!(options.bind_to_all_interfaces);
}

#[test]
fn every_invalid_value_is_reported_with_what_is_accepted() {
    let cases = [
        (json!({"port": 0}), "port: 0 is not a port; accepted: 1 to 65535"),
        (json!({"port": 70000}), "port: 70000 is not a port; accepted: 1 to 65535"),
        (json!({"port": 2380}), "management_port: 2380 is also the client port; the two must differ"),
        (
            json!({"bind_with_insecure_http": true, "port": 4001}),
            "bind_with_insecure_http: it uses 4001, which is also port; set port to another port",
        ),
        (json!({"heartbeat_interval": 0}), "heartbeat_interval: 0 ms is invalid; accepted: 1 or more"),
        (
            json!({"heartbeat_interval": 300}),
            "election_timeout: 1000 ms is less than five heartbeat intervals of 300 ms; accepted: 1500 to \
             50000",
        ),
        (json!({"election_timeout": 60000}), "election_timeout: 60000 ms is invalid; accepted: up to 50000"),
        (
            json!({"snapshot_count": "many"}),
            "snapshot_count: \"many\" is invalid; accepted: auto, or a whole number above 0",
        ),
        (
            json!({"tls_min_version": "SSL3"}),
            "tls_min_version: \"SSL3\" is invalid; accepted: TLS1.2, TLS1.3 or empty",
        ),
        (
            json!({"quota_backend_bytes": -1}),
            "quota_backend_bytes: -1 is invalid; accepted: 0 (etcd's default) or a size in bytes",
        ),
        (
            json!({"auto_compaction_mode": "daily"}),
            "auto_compaction_mode: \"daily\" is invalid; accepted: periodic, revision or empty",
        ),
        (
            json!({"auto_compaction_mode": "revision", "auto_compaction_retention": "1h"}),
            "auto_compaction_retention: \"1h\" is invalid; accepted with mode revision: a whole number",
        ),
        (json!({"enable_v2": "maybe"}), "enable_v2: \"maybe\" is invalid; accepted: auto, true, false"),
        (
            json!({"certificate_authority": "mine"}),
            "certificate_authority: \"mine\" is invalid; accepted: relation, internal",
        ),
        (
            json!({"bin-source": "file:///x"}),
            "source-sum: required with bin-source; accepted: the file's SHA-256 (64 hexadecimal digits) or \
             SHA-1 (40)",
        ),
    ];
    for (values, expected) in cases {
        assert_eq!(parse(values.clone()), Err(vec![expected.to_owned()]), "{values}");
    }
}

#[test]
fn all_problems_are_reported_at_once() {
    let errors = parse(json!({"port": -1, "enable_v2": "x", "channel": "3.5/nonsense"})).unwrap_err();
    assert_eq!(errors.len(), 3, "{errors:?}");
}

#[test]
fn large_integers_may_arrive_as_floats() {
    assert_eq!(parse(json!({"quota_backend_bytes": 8e9})).unwrap().quota_backend_bytes, 8_000_000_000);
}

/// Options as `name=value`, separated by `&`.
fn given(settings: &str) -> Result<Options, Vec<String>> {
    parse(settings.split('&').filter_map(|setting| setting.split_once('=')).collect())
}

#[test]
fn a_value_with_one_meaning_works_like_the_clean_one() {
    const SUITES: &str =
        "tls_cipher_suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA";
    for (typed, clean) in [
        ("channel=\u{feff}\"v3.5/Stable\"\r\n", "channel=3.5/stable"),
        ("channel=Auto&snapshot_count=AUTO&snapd_refresh=Max", ""),
        ("auto_compaction_mode=Off", "auto_compaction_retention=0"),
        ("enable_v2=False", "enable_v2=false"),
        ("enable_v2=yes", "enable_v2=true"),
        ("certificate_authority=Internal", "certificate_authority=internal"),
        ("snapshot_count=10,000", "snapshot_count=10000"),
        ("tls_min_version=TLSv1.2", "tls_min_version=TLS1.2"),
        ("tls_min_version=VersionTLS13", "tls_min_version=TLS1.3"),
        ("tls_min_version=1.3", "tls_min_version=TLS1.3"),
        (
            "tls_cipher_suites=TLS_AES_256_GCM_SHA384:ECDHE-ECDSA-AES128-GCM-SHA256:DHE-RSA-AES128-SHA:AES128-SHA",
            SUITES,
        ),
        (&SUITES.replace(',', "\n"), SUITES),
        ("extra_sans=a b\n[fd00::1]", "extra_sans=a,b,fd00::1"),
        ("snapd_refresh=Sunday5, 23:00 – 01:00", "snapd_refresh=sun5,23:00-01:00"),
        ("snapd_refresh=Mon 10:00,, Fri 15:00", "snapd_refresh=mon,10:00,,fri,15:00"),
        ("snap_proxy=10.0.0.9:3128", "snap_proxy=http://10.0.0.9:3128"),
        ("snap_proxy_url=HTTPS://store/", "snap_proxy_url=https://store"),
        (
            "channel=3.5&upgrade_window=OnCalendar=Sat, Sun 2:00 GMT",
            "channel=3.5&upgrade_window=Sat,Sun 02:00",
        ),
    ] {
        assert_eq!(given(typed), Ok(given(clean).unwrap()), "{typed:?}");
    }
}

#[test]
fn a_retention_reaches_etcd_in_its_own_notation() {
    for (mode, retention, expected) in [
        ("Periodic", "1h30m", "periodic 90m"),
        ("periodic", "5m0s", "periodic 5m"),
        ("periodic", "1d", "periodic 24h"),
        ("periodic", "1.5H", "periodic 90m"),
        ("periodic", "90 seconds", "periodic 90s"),
        ("periodic", "120m", "periodic 120m"),
        ("periodic", "0s", "periodic 0"),
        ("periodic", "2000", "periodic 2000"),
        ("", "8", "periodic 8"),
        ("", "1h", "periodic 1h"),
        ("revision", "10,000", "revision 10000"),
    ] {
        let read = compaction::read(mode, retention).unwrap().unwrap();
        assert_eq!(format!("{} {}", read.mode, read.retention), expected, "{mode} {retention}");
    }
}

#[test]
fn a_value_that_is_unclear_or_would_stop_etcd_is_refused_with_its_cause() {
    for (typed, cause) in [
        ("auto_compaction_retention=10000", "10000 could mean hours or revisions"),
        ("auto_compaction_retention=1M", "a number of hours, or a duration such as"),
        ("auto_compaction_retention=9999999h", "1 second to 292 years"),
        ("auto_compaction_retention=5ms", "1 second to 292 years"),
        ("auto_compaction_mode=periodic&auto_compaction_retention=9999999", "1 second to 292 years"),
        ("auto_compaction_mode=revision&auto_compaction_retention=9999999999999999999", "a whole number"),
        ("snapshot_count=10.000", "a whole number above 0"),
        (
            "channel=v3.5.16/stable",
            "3.5.16 is a patch version, but a channel offers only its newest patch: set 3.5/stable",
        ),
        ("tls_min_version=TLSv1.1", "accepted: TLS1.2, TLS1.3 or empty"),
        ("snap_proxy=me:secret@proxy:3128", "it includes a user name or password"),
        ("snap_proxy=socks5://proxy:1080", "its scheme is neither http nor https"),
        ("snap_proxy=http://proxy/proxy.pac", "it has a path"),
        ("snap_proxy=http://proxy:70000", "its host or port is not valid"),
        ("snap_proxy_url=store", "it does not say whether to use http or https"),
        ("upgrade_window=Sat 02:00 Europe/Berlin", "has a time zone"),
        ("upgrade_window=Sat 02:00-04:00", "has an end"),
        ("upgrade_window=*-02-30", "never occurs"),
    ] {
        let told = given(typed).unwrap_err().join("; ");
        assert!(told.contains(cause) && !told.contains("secret"), "{typed}: {told}");
    }
    let told = parse(json!({"quota_backend_bytes": 8_i64 << 50})).unwrap_err().concat();
    assert!(told.contains("more than etcd can map"), "{told}");
}

#[test]
fn the_delay_for_a_change_of_the_ca_needs_a_unit() {
    let read =
        |text: &str| parse(json!({"ca_change_delay": text})).map(|options| options.ca_change_delay_s).ok();
    assert_eq!(["", "0", "90s", "1h 30m", "30d"].map(read), [600, 0, 90, 5400, 2_592_000].map(Some));
    assert_eq!(["10", "-1m", "1M", "31d", "soon"].map(read), [None; 5]);
}
