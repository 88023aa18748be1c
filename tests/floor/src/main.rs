//! The least work that a hook has to do. `make bench` compares the charm's hooks with it. It shares no code
//! with the charm.
//!
//! Called as `floor`, it makes the hook tool calls listed in the file `calls` next to it, and asks etcd once,
//! over TLS. Called by any other name, it stands in for the hook tool of that name: the first time it passes
//! on Juju's answer, and after that it repeats this answer after `HOOK_TOOL_MS` milliseconds. It answers one
//! call at a time, as Juju's agent does.
#![allow(
    clippy::disallowed_methods,
    reason = "the charm's rules on processes and the environment do not apply to this program"
)]

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Arc;
use std::time::Duration;
use std::{env, thread};

use anyhow::{Context as _, Result, ensure};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, Stream};

/// Where the charm keeps this unit's credentials.
const CREDENTIALS: &str = "/var/snap/etcd/common";
const SERVER: (&str, u16) = ("127.0.0.1", 2379);

fn main() -> Result<ExitCode> {
    let words: Vec<String> = env::args().collect();
    let program = env::current_exe()?;
    let home = program.parent().context("cannot tell where this program is")?;
    match Path::new(&words[0]).file_name().and_then(|name| name.to_str()) {
        Some("floor") | None => floor(home),
        Some(tool) => answer(tool, &words[1..], home),
    }
}

fn floor(home: &Path) -> Result<ExitCode> {
    for call in fs::read_to_string(home.join("calls"))?.lines() {
        let mut words = call.split('\t');
        let tool = home.join(words.next().unwrap_or_default());
        let output = Command::new(tool).args(words).output()?;
        ensure!(output.status.success(), "{call}: {}", output.status);
    }
    ask_etcd()?;
    Ok(ExitCode::SUCCESS)
}

/// etcd makes a linearizable read before it gives this answer.
fn ask_etcd() -> Result<()> {
    let credentials = Path::new(CREDENTIALS);
    let mut roots = RootCertStore::empty();
    for authority in CertificateDer::pem_file_iter(credentials.join("ca.crt"))? {
        roots.add(authority?)?;
    }
    let chain: Result<Vec<_>, _> = CertificateDer::pem_file_iter(credentials.join("client.crt"))?.collect();
    let key = PrivateKeyDer::from_pem_file(credentials.join("client.key"))?;
    #[expect(deprecated, reason = "the comparison needs the cryptography that the charm uses")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let config = builder.with_root_certificates(roots).with_client_auth_cert(chain?, key)?;
    let mut connection = ClientConnection::new(Arc::new(config), ServerName::try_from(SERVER.0)?)?;
    let mut socket = TcpStream::connect(SERVER)?;
    let mut server = Stream::new(&mut connection, &mut socket);
    server.write_all(b"GET /health HTTP/1.1\r\nHost: etcd\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    server.read_to_string(&mut answer)?;
    ensure!(answer.contains(r#""health":"true""#), "etcd is not healthy: {answer}");
    Ok(())
}

fn answer(tool: &str, args: &[String], home: &Path) -> Result<ExitCode> {
    let call = [&[tool.to_owned()], args].concat().join("\t");
    writeln!(File::options().append(true).create(true).open(home.join("called"))?, "{call}")?;
    let mut hash = DefaultHasher::new();
    call.hash(&mut hash);
    let known = home.join("answers").join(format!("{:x}", hash.finish()));
    if let Ok(answer) = fs::read(&known) {
        let queue = File::open(home)?;
        queue.lock()?;
        thread::sleep(Duration::from_millis(env::var("HOOK_TOOL_MS")?.parse()?));
        drop(queue);
        io::stdout().write_all(&answer)?;
        return Ok(ExitCode::SUCCESS);
    }
    // Juju's own tool comes next in the path.
    let path = env::var("PATH")?;
    let others = path.split_once(':').map_or("", |(_, others)| others);
    let mut juju = Command::new(tool);
    juju.args(args).env("PATH", others).stdin(Stdio::inherit()).stderr(Stdio::inherit());
    let output = juju.output()?;
    io::stdout().write_all(&output.stdout)?;
    if output.status.success() {
        fs::write(known, output.stdout)?;
    }
    Ok(ExitCode::from(u8::try_from(output.status.code().unwrap_or(1))?))
}
