//! Tarballs in upstream's format, and malicious ones.

use std::io::{BufRead as _, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::thread::JoinHandle;

use etcd_charm_ports::juju::{FakeTools, LogBuffer};
use rustls::{ServerConfig, ServerConnection};
use tracing_subscriber::layer::SubscriberExt as _;

use super::*;

/// A program that prints what etcd would print, on an architecture that it does not support.
const ETCD: &str =
    "#!/bin/sh -u\n: $ETCD_UNSUPPORTED_ARCH\necho 'etcd Version: 3.5.16'\necho 'Git SHA: f20bbad'\n";

/// An entry: its path in the archive, its kind, its content.
type Entry<'a> = (&'a str, tar::EntryType, &'a str);

const FILE: tar::EntryType = tar::EntryType::Regular;
const TOP: &str = "etcd-v3.5.16-linux-amd64";

fn tarball(path: &Path, entries: &[Entry<'_>]) -> Checksum {
    let gzip = flate2::write::GzEncoder::new(File::create(path).unwrap(), flate2::Compression::fast());
    let mut tar = tar::Builder::new(gzip);
    for (name, kind, text) in entries {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(*kind);
        header.set_mode(0o755);
        // Written by hand: the library refuses the paths that an attacker would use.
        let bytes = name.as_bytes();
        header.as_gnu_mut().unwrap().name[..bytes.len()].copy_from_slice(bytes);
        if kind.is_symlink() {
            header.set_link_name(text).unwrap();
            header.set_size(0);
            header.set_cksum();
            tar.append(&header, std::io::empty()).unwrap();
        } else {
            header.set_size(text.len() as u64);
            header.set_cksum();
            tar.append(&header, text.as_bytes()).unwrap();
        }
    }
    tar.into_inner().unwrap().finish().unwrap();
    checksum(path, &Checksum::Sha256(String::new())).unwrap()
}

/// The result, and everything left in the directory of releases.
async fn prepared(entries: &[Entry<'_>], sum: Option<Checksum>) -> (Result<Release, String>, Vec<String>) {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("etcd.tar.gz");
    let found = tarball(&path, entries);
    let wanted = WantedRelease::Tarball { source: ReleaseSource::File(path), sum: sum.unwrap_or(found) };
    let releases = Releases::at(home.path().join("releases"));
    let outcome = prepare(&wanted, "", &Proxies::default(), &releases).await;
    (outcome.map_err(|error| format!("{error:#}")), files::list(releases.home()).unwrap())
}

fn upstream() -> Vec<(String, &'static str)> {
    ["etcd", "etcdctl", "etcdutl", "README.md"].map(|name| (format!("{TOP}/{name}"), ETCD)).into()
}

#[tokio::test]
async fn a_release_is_complete_and_named_by_version_and_checksum() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("etcd.tar.gz");
    let files: Vec<(String, &str)> = upstream();
    let entries: Vec<Entry<'_>> = files.iter().map(|(name, text)| (name.as_str(), FILE, *text)).collect();
    let sum = tarball(&path, &entries);
    let sha1 = checksum(&path, &Checksum::Sha1(String::new())).unwrap();
    let releases = Releases::at(home.path().join("releases"));
    for sum in [sum.clone(), sum, sha1] {
        let wanted = WantedRelease::Tarball { source: ReleaseSource::File(path.clone()), sum: sum.clone() };
        let release = prepare(&wanted, "", &Proxies::default(), &releases).await.unwrap();
        assert!(release.version == "3.5.16" && release.is_from(sum.digits()), "{release:?}");
        let directory = releases.path(&release);
        assert_eq!(super::files::list(&directory).unwrap(), ["etcd", "etcdctl", "etcdutl"]);
        let mode = std::fs::metadata(directory.join("etcd")).unwrap().permissions().mode();
        assert_eq!(mode & 0o7777, 0o755);
    }
    assert_eq!(releases.all().unwrap().len(), 2, "one for each checksum");
    assert!(!releases.home().join(INCOMING).exists());
}

#[tokio::test]
async fn a_wrong_checksum_unpacks_nothing() {
    let wrong = Checksum::Sha256("0".repeat(64));
    let (outcome, left) = prepared(&[("etcd", FILE, ETCD), ("etcdctl", FILE, ETCD)], Some(wrong)).await;
    let error = outcome.unwrap_err();
    assert!(error.starts_with("source-sum: the file's checksum is SHA-256 "), "{error}");
    assert!(left.is_empty(), "{left:?}");
}

#[tokio::test]
async fn an_invalid_release_is_rejected_and_leaves_nothing() {
    let link = tar::EntryType::Symlink;
    let good = ("etcdctl", FILE, ETCD);
    let cases: [(&[Entry<'_>], &str); 7] = [
        (&[good], "there is no etcd in the tarball"),
        (&[("etcd", FILE, ETCD)], "there is no etcdctl in the tarball"),
        (&[("etcd", link, "/bin/sh"), good], "etcd in the tarball is not a regular file"),
        (&[("../etcd", FILE, ETCD), good], "there is no etcd in the tarball"),
        (&[("/etcd", FILE, ETCD), good], "there is no etcd in the tarball"),
        (&[("etcd", FILE, ETCD), ("a/etcd", FILE, ETCD), good], "the tarball contains etcd twice"),
        (&[("etcd", FILE, "#!/bin/sh\necho 3.5.16\n"), good], "its etcd does not report it"),
    ];
    for (entries, why) in cases {
        let (outcome, left) = prepared(entries, None).await;
        let error = outcome.unwrap_err();
        assert!(error.contains(why), "{error} does not say: {why}");
        assert!(left.is_empty(), "{left:?}");
    }
}

#[tokio::test]
async fn an_unreadable_file_is_reported_by_name() {
    let home = tempfile::tempdir().unwrap();
    let releases = Releases::at(home.path().join("releases"));
    let sum = Checksum::Sha1("0".repeat(40));
    for (source, why) in [
        (ReleaseSource::File("/no/such/file".into()), "cannot copy /no/such/file: "),
        (ReleaseSource::File("/dev/zero".into()), "it is not a regular file"),
        (
            ReleaseSource::Url("http://u:secret@127.0.0.1:1/e.tgz".into()),
            "cannot download http://<redacted>@127.0.0.1:1/e.tgz: ",
        ),
    ] {
        let wanted = WantedRelease::Tarball { source, sum: sum.clone() };
        let error = format!("{:#}", prepare(&wanted, "", &Proxies::default(), &releases).await.unwrap_err());
        assert!(error.contains(why) && !error.contains("secret"), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs curl"]
async fn no_part_of_a_password_is_reported_whatever_characters_it_has() {
    let home = tempfile::tempdir().unwrap();
    let releases = Releases::at(home.path().join("releases"));
    for separator in ['/', '?', '#'] {
        // curl takes the middle of this password for the host, and names it in its message.
        let url = format!("http://u:secret@127.0.0.99:1{separator}secret@127.0.0.1:1/e.tgz");
        let sum = Checksum::Sha1("0".repeat(40));
        let wanted = WantedRelease::Tarball { source: ReleaseSource::Url(url), sum };
        let error = format!("{:#}", prepare(&wanted, "", &Proxies::default(), &releases).await.unwrap_err());
        assert!(error.contains("write / as %2F"), "{error}");
        assert!(!error.contains("secret"), "{error}");
        assert!(!error.contains("127.0.0.99"), "{error}");
    }
}

#[tokio::test]
async fn a_sha1_sum_is_accepted_with_a_warning() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("etcd.tar.gz");
    let sha256 = tarball(&path, &[("etcd", FILE, ETCD), ("etcdctl", FILE, ETCD)]);
    let sha1 = checksum(&path, &Checksum::Sha1(String::new())).unwrap();
    let releases = Releases::at(home.path().join("releases"));
    let (log, juju) = (LogBuffer::default(), FakeTools::new().tool("juju-log", "exit 0"));
    // With a single subscriber, tracing lets the first thread that reaches a log line turn it off for all.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let _guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(log.clone()));
    for (sum, warnings) in [(sha256, 0), (sha1, 1)] {
        let wanted = WantedRelease::Tarball { source: ReleaseSource::File(path.clone()), sum };
        prepare(&wanted, "", &Proxies::default(), &releases).await.unwrap();
        log.flush(&juju.tools()).await;
        let calls = juju.calls();
        assert_eq!(
            calls.iter().filter(|call| call.contains("SHA-1 checksum")).count(),
            warnings,
            "{calls:?}"
        );
    }
}

/// Answers one request, and returns its first line.
fn answer_once(response: &'static str, tls: Option<ServerConfig>) -> (SocketAddr, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let answering = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let Some(tls) = tls else { return answer(&mut stream, response) };
        let mut session = ServerConnection::new(Arc::new(tls)).unwrap();
        answer(&mut rustls::Stream::new(&mut session, &mut stream), response)
    });
    (address, answering)
}

fn answer(stream: &mut (impl Read + Write), response: &str) -> String {
    let (mut stream, mut request) = (BufReader::new(stream), String::new());
    while !request.ends_with("\r\n\r\n") && stream.read_line(&mut request).unwrap() > 0 {}
    stream.get_mut().write_all(response.as_bytes()).unwrap();
    request.lines().next().unwrap_or_default().to_owned()
}

#[tokio::test]
#[ignore = "needs curl"]
async fn the_models_proxies_are_used() {
    let home = tempfile::tempdir().unwrap();
    let into = home.path().join("etcd.tar.gz");
    let through = |proxy: SocketAddr| {
        let url = Some(format!("http://{proxy}"));
        Proxies { http: url.clone(), https: url, no: Some("localhost".to_owned()) }
    };
    let (proxy, asked) = answer_once("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\netcd", None);
    download("http://etcd.invalid/e.tgz", &through(proxy), &into).await.unwrap();
    assert_eq!(asked.join().unwrap(), "GET http://etcd.invalid/e.tgz HTTP/1.1");
    assert_eq!(std::fs::read_to_string(&into).unwrap(), "etcd");

    let (proxy, asked) = answer_once("HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n", None);
    let error = download("https://etcd.invalid/e.tgz", &through(proxy), &into).await.unwrap_err().to_string();
    assert!(error.starts_with("curl: ") && error.contains("403"), "{error}");
    assert_eq!(asked.join().unwrap(), "CONNECT etcd.invalid:443 HTTP/1.1");
}

/// The settings of a server on the loopback address, and its self-signed certificate.
fn self_signed() -> (ServerConfig, String) {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let pem = own.cert.pem();
    let tls = ServerConfig::builder_with_provider(Arc::new(etcd_charm_ports::tls::provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.into()], own.signing_key.into())
        .unwrap();
    (tls, pem)
}

#[tokio::test]
#[ignore = "needs curl"]
async fn an_untrusted_certificate_points_to_the_ca_of_a_proxy() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/e.tgz", listener.local_addr().unwrap());
    let serving = std::thread::spawn(move || {
        let mut session = ServerConnection::new(Arc::new(self_signed().0)).unwrap();
        // The handshake's outcome is seen on curl's side.
        drop(session.complete_io(&mut listener.accept().unwrap().0));
    });
    let home = tempfile::tempdir().unwrap();
    let wanted = WantedRelease::Upstream { version: "3.6.16".parse().unwrap(), sum: None };
    let direct = Proxies { no: Some("*".to_owned()), ..Proxies::default() };
    let error = fetch(&url, &wanted, &direct, &home.path().join("e.tgz")).await.unwrap_err();
    assert_eq!(error.downcast_ref(), Some(&DownloadFault::Untrusted), "{error:#}");
    assert_eq!(format!("{error:#}").lines().count(), 1, "{error:#}");
    serving.join().unwrap();
}

#[tokio::test]
#[ignore = "needs curl"]
async fn a_download_over_tls_is_not_redirected_to_plain_http() {
    let (tls, pem) = self_signed();
    let home = tempfile::tempdir().unwrap();
    let trusted = home.path().join("ca.crt");
    std::fs::write(&trusted, pem).unwrap();
    let elsewhere = "HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:1/e.tgz\r\nContent-Length: 0\r\n\r\n";
    let (address, asked) = answer_once(elsewhere, Some(tls));
    let direct = Proxies { no: Some("*".to_owned()), ..Proxies::default() };
    let run = curl(&format!("https://{address}/e.tgz"), &direct);
    let refused = run.env("CURL_CA_BUNDLE", trusted).output().await.unwrap_err().to_string();
    assert!(refused.contains("Protocol \"http\""), "{refused}");
    assert_eq!(asked.join().unwrap(), "GET /e.tgz HTTP/1.1");
}

/// Answers requests for the files in a directory, until the test ends. Returns its URL.
fn serve_files(folder: &Path) -> String {
    let (listener, folder) = (TcpListener::bind("127.0.0.1:0").unwrap(), folder.to_owned());
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let request: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let file = std::fs::read(folder.join(&request[0].split(' ').nth(1).unwrap()[1..]));
            let status = if file.is_ok() { "200 OK" } else { "404 Not Found" };
            let body = file.unwrap_or_default();
            let head = format!("HTTP/1.0 {status}\r\nContent-Length: {}\r\n\r\n", body.len());
            stream.write_all(&[head.as_bytes(), &body].concat()).unwrap();
        }
    });
    url
}

#[tokio::test]
async fn a_version_is_installed_only_with_upstreams_checksum_or_the_operators() {
    let home = tempfile::tempdir().unwrap();
    let (upstream, releases) = (serve_files(home.path()), Releases::at(home.path().join("releases")));
    let name = |version: &str| format!("etcd-v{version}-linux-{}.tar.gz", architecture());
    let publish = |version: &str| {
        let folder = home.path().join(format!("v{version}"));
        std::fs::create_dir(&folder).unwrap();
        tarball(&folder.join(name(version)), &[("etcd", FILE, ETCD), ("etcdctl", FILE, "")])
    };
    let list = |version: &str, text: String| {
        std::fs::write(home.path().join(format!("v{version}/SHA256SUMS")), text).unwrap();
    };
    let fetch = async |version: &str, sum: Option<Checksum>| {
        let wanted = WantedRelease::Upstream { version: version.parse().unwrap(), sum };
        prepare(&wanted, &upstream, &Proxies::default(), &releases)
            .await
            .map_err(|error| format!("{error:#}"))
    };
    let refusal = async |version, sum| fetch(version, sum).await.unwrap_err();

    for sum in [None, Checksum::parse(&"0".repeat(64))] {
        assert!(refusal("3.5.16", sum).await.ends_with("there is no etcd release 3.5.16; check the version"));
    }
    let (sum, wrong) = (publish("3.5.16"), "0".repeat(64));
    let others = format!("{wrong}  etcd-v3.5.16-darwin-amd64.zip\n{wrong}  {}.asc\n", name("3.5.16"));
    list("3.5.16", others.clone());
    assert!(refusal("3.5.16", None).await.contains("/v3.5.16/SHA256SUMS does not list etcd-v3.5.16-linux-"));
    list("3.5.16", format!("{wrong}  {}\n", name("3.5.16")));
    assert!(refusal("3.5.16", None).await.starts_with("SHA256SUMS: the file's checksum is SHA-256 "));
    let stale = Checksum::parse(&wrong);
    assert!(refusal("3.5.16", stale).await.ends_with("; reset source-sum to use the upstream checksum"));
    assert!(refusal("3.5.17", Some(publish("3.5.17"))).await.ends_with("contains etcd 3.5.16"));
    assert_eq!(files::list(releases.home()).unwrap(), [""; 0]);

    let release = fetch("3.5.16", Some(sum.clone())).await.unwrap();
    assert!(!releases.is_upstreams(&release), "upstream was not asked");
    list("3.5.16", format!("{others}{}  {}\n", sum.digits(), name("3.5.16")));
    assert_eq!(fetch("3.5.16", None).await.unwrap(), release);
    assert!(releases.is_upstreams(&release));
}
