//! Upstream release tarballs: downloaded to a private place, compared with their checksum, and only then
//! unpacked. Only the programs are taken, and a release gets its name once it is complete and has reported
//! its version.

use std::fs::{File, OpenOptions};
use std::io::{BufReader, Read};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Component, Path};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_ports::digest::{self, SHA1, SHA256};
use etcd_charm_ports::etcd::{UNSUPPORTED_ARCH, Version, architecture};
use etcd_charm_ports::host::directory::ScratchDir;
use etcd_charm_ports::host::{Release, Releases, disk, files};
use etcd_charm_ports::juju::Proxies;
use etcd_charm_ports::process::{ProcessError, Run};
use etcd_charm_rules::options::{Checksum, ReleaseSource, WantedRelease};
use etcd_charm_rules::reason::DownloadFault;
use etcd_charm_rules::world::room::SPARE_BYTES;

/// What is taken from a tarball, and whether it is required: `etcdutl` was added in etcd 3.5.
const PROGRAMS: [(&str, bool); 3] = [("etcd", true), ("etcdctl", true), ("etcdutl", false)];
/// Upstream tarballs are about 25 MiB.
const ARCHIVE_BYTES_MAX: u64 = 512 << 20;
/// One program; those of etcd 3.6 are about 25 MiB.
const PROGRAM_BYTES_MAX: u64 = 256 << 20;
/// Everything in a tarball when unpacked, including what is not taken.
const CONTENT_BYTES_MAX: u64 = 2 << 30;
/// The room that an upstream tarball and its programs take together.
const USUAL_BYTES: u64 = 128 << 20;
/// Time limit for a download.
const DOWNLOAD: Duration = Duration::from_secs(15 * 60);
/// Where upstream publishes its releases, each in a directory `vVERSION`.
pub const UPSTREAM: &str = "https://github.com/etcd-io/etcd/releases/download";
/// Upstream's list of checksums has a dozen lines.
const SUMS_BYTES_MAX: u64 = 64 << 10;
/// How curl reports that a server does not have a file.
const NOT_FOUND: &str = "returned error: 404";
/// How curl reports any HTTP status that is an error.
const HTTP_ERROR: &str = "returned error: ";
/// Replaces a message of curl's that may contain a part of a password.
const WITHHELD: &str =
    "in a password, write / as %2F, ? as %3F and # as %23; elsewhere in the URL, write @ as %40";
/// curl's exit code for a server certificate that it cannot verify.
const UNTRUSTED: i32 = 60;
/// Where a release is prepared.
const INCOMING: &str = ".incoming";

/// Downloads and unpacks a release, without changing anything that runs. `upstream`: [`UPSTREAM`].
///
/// # Errors It cannot be downloaded, does not match the checksum, is not a release of etcd, or its programs
/// do not run here. In that case nothing is left behind.
pub async fn prepare(
    wanted: &WantedRelease,
    upstream: &str,
    proxies: &Proxies,
    releases: &Releases,
) -> Result<Release> {
    let home = releases.home();
    let cannot_use = || format!("cannot use {}", home.display());
    files::make_missing_dir(home, 0o755).with_context(cannot_use)?;
    let incoming = ScratchDir::open(home.join(INCOMING)).with_context(cannot_use)?;
    disk::check(home, USUAL_BYTES + SPARE_BYTES, "free some disk space")?;
    let (archive, programs) = (incoming.path().join("archive"), incoming.path().join("programs"));
    files::make_dir(&programs, 0o755).with_context(cannot_use)?;
    let Tarball { source, sum } = locate(wanted, upstream, proxies, incoming.path()).await?;
    match &source {
        ReleaseSource::File(path) => copy(path, &archive).with_context(|| format!("cannot copy {source}")),
        ReleaseSource::Url(url) => fetch(url, wanted, proxies, &archive).await,
    }?;
    check(&archive, &sum, wanted)?;
    if let Checksum::Sha1(_) = sum {
        tracing::warn!(
            "source-sum is a SHA-1 checksum, which can be forged: set it to the file's SHA-256 checksum \
             instead"
        );
    }
    unpack(&archive, &programs).with_context(|| format!("cannot use {source} as an etcd release"))?;
    let version = version(&programs.join("etcd")).await?;
    if let WantedRelease::Upstream { version: named, .. } = wanted {
        ensure!(version == *named, "{source} contains etcd {version}");
    }
    let release = Release::new(&version.to_string(), sum.digits());
    if let Err(error) = files::publish(&programs, releases.path(&release))
        && error.kind() != std::io::ErrorKind::AlreadyExists
    {
        return Err(error).with_context(|| format!("cannot move the release to {}", home.display()));
    }
    if let WantedRelease::Upstream { sum: None, .. } = wanted {
        releases.mark_as_upstreams(&release).with_context(cannot_use)?;
    }
    Ok(release)
}

/// Where a tarball is, and the checksum that it must have.
struct Tarball {
    source: ReleaseSource,
    sum: Checksum,
}

/// Asks upstream for the checksum if the operator has set none. `scratch`: a private directory.
async fn locate(
    wanted: &WantedRelease,
    upstream: &str,
    proxies: &Proxies,
    scratch: &Path,
) -> Result<Tarball> {
    let (version, sum) = match wanted.clone() {
        WantedRelease::Tarball { source, sum } => return Ok(Tarball { source, sum }),
        WantedRelease::Upstream { version, sum } => (version, sum),
    };
    let folder = format!("{upstream}/v{version}");
    let name = format!("etcd-v{version}-linux-{}.tar.gz", architecture());
    let sum = match sum {
        Some(sum) => sum,
        None => {
            let url = format!("{folder}/SHA256SUMS");
            let list = scratch.join("sums");
            fetch(&url, wanted, proxies, &list).await?;
            published_sum(&url, &name, &list)?
        }
    };
    Ok(Tarball { source: ReleaseSource::Url(format!("{folder}/{name}")), sum })
}

/// Downloads one file of a release. The error has a [`DownloadFault`].
async fn fetch(url: &str, wanted: &WantedRelease, proxies: &Proxies, into: &Path) -> Result<()> {
    let Err(error) = download(url, proxies, into).await else { return Ok(()) };
    // The source hides a password in its URL.
    let attempt = format!("cannot download {}", ReleaseSource::Url(url.to_owned()));
    let Some(CurlError { code, message }) = error.downcast_ref() else { return Err(error.context(attempt)) };
    let fault = match wanted {
        _ if *code == Some(UNTRUSTED) => DownloadFault::Untrusted,
        WantedRelease::Tarball { .. } => DownloadFault::Url,
        WantedRelease::Upstream { version, .. } if message.contains(NOT_FOUND) => {
            DownloadFault::UnknownVersion(version.clone())
        }
        WantedRelease::Upstream { version, .. } => DownloadFault::GitHub(version.clone()),
    };
    let may_name_host = !message.contains(HTTP_ERROR);
    let message = if may_name_host && has_unclear_host(url) { WITHHELD } else { message };
    Err(anyhow::Error::new(fault).context(format!("{attempt}: {message}")))
}

/// Whether curl may take a part of the password for the host or the port, which its messages name. For curl, the host
/// ends at the first `/`, `?` or `#`.
fn has_unclear_host(url: &str) -> bool {
    let address = url.split_once("://").map_or(url, |(_, address)| address);
    address.rsplit_once('@').is_some_and(|(before, _)| before.contains(['/', '?', '#']))
}

/// The checksum of the file `name` in the list that was downloaded from `url`, which is in the format of `sha256sum`.
fn published_sum(url: &str, name: &str, downloaded: &Path) -> Result<Checksum> {
    let mut list = Vec::new();
    let read = File::open(downloaded).and_then(|file| file.take(SUMS_BYTES_MAX).read_to_end(&mut list));
    read.context("cannot read the downloaded checksums")?;
    for line in String::from_utf8_lossy(&list).lines() {
        if let Some((digits, file)) = line.split_once(' ')
            && file.trim().trim_start_matches('*') == name
            && let Some(sum @ Checksum::Sha256(_)) = Checksum::parse(digits)
        {
            return Ok(sum);
        }
    }
    bail!(
        "{url} does not list {name}; set bin-source to another version, or set bin-source to a tarball \
        and source-sum to its checksum"
    )
}

/// Copies the file first: what is checked must be what is unpacked.
fn copy(path: &Path, into: &Path) -> Result<()> {
    // Opening a pipe without a writer would block.
    ensure!(std::fs::metadata(path)?.is_file(), "it is not a regular file");
    let mut from = File::open(path)?.take(ARCHIVE_BYTES_MAX + 1);
    let mut to = OpenOptions::new().write(true).create_new(true).mode(0o600).open(into)?;
    ensure!(
        std::io::copy(&mut from, &mut to)? <= ARCHIVE_BYTES_MAX,
        "it is larger than {} MiB",
        ARCHIVE_BYTES_MAX >> 20
    );
    Ok(())
}

/// curl's exit code and message after a failed transfer.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
struct CurlError {
    code: Option<i32>,
    message: String,
}

/// Downloads a file of limited size.
///
/// # Errors
/// curl's message.
pub async fn download(url: &str, proxies: &Proxies, into: &Path) -> Result<()> {
    // An AppArmor profile may forbid curl to write there, so the charm writes the file.
    let mut file = File::create(into).with_context(|| format!("cannot create {}", into.display()))?;
    tokio::select! {
        output = curl(url, proxies).stream(&mut file) => {
            // curl's arguments tell an operator nothing, so the errors leave them out.
            let output = match output {
                Err(ProcessError::Start { source, .. }) => bail!(source),
                output => output?,
            };
            // After an untrusted certificate, curl adds a paragraph of general advice.
            let message = output.stderr.split("More details here").next().unwrap_or_default().trim().to_owned();
            ensure!(output.code == Some(0), CurlError { code: output.code, message });
        },
        () = too_large(into) => bail!("it is larger than {} MiB", ARCHIVE_BYTES_MAX >> 20),
    }
    Ok(())
}

/// The host's curl knows the host's trusted CAs. The address may contain a password, so it is passed on
/// standard input.
fn curl(url: &str, proxies: &Proxies) -> Run {
    let quoted = url.replace('\\', "\\\\").replace('"', "\\\"");
    // A download requested over TLS must not be redirected to plain HTTP.
    let redirects = if url.starts_with("https://") { "=https" } else { "=http,https" };
    let mut run = Run::new("curl")
        .args(["--disable", "--fail", "--silent", "--show-error", "--globoff"])
        .args(["--location", "--max-redirs", "5"])
        .args(["--proto", "=http,https", "--proto-redir", redirects, "--connect-timeout", "20"])
        .args(["--speed-limit", "1024", "--speed-time", "60"])
        .args(["--max-filesize", &ARCHIVE_BYTES_MAX.to_string()])
        .args(["--config", "-"])
        .stdin(format!("url = \"{quoted}\"\n"))
        .timeout(DOWNLOAD);
    // curl knows neither wildcards nor ports in that list.
    let parsed = reqwest::Url::parse(url).ok();
    let place = parsed.as_ref().and_then(|url| url.host_str().zip(url.port_or_known_default()));
    let exempt = place
        .filter(|(host, port)| proxies.exempts(host, *port))
        .map(|(host, _)| host.trim_matches(['[', ']']));
    let no = proxies
        .no
        .as_ref()
        .map(|list| exempt.filter(|_| list != "*").map_or(list.clone(), |host| format!("{list},{host}")));
    for (name, value) in [("http_proxy", &proxies.http), ("https_proxy", &proxies.https), ("no_proxy", &no)] {
        if let Some(value) = value {
            run = run.env(name, value);
        }
    }
    run
}

/// Returns when the file exceeds its limit: curl itself only checks the size that a server announces.
async fn too_large(file: &Path) {
    let has_room = || std::fs::metadata(file).map_or(true, |meta| meta.len() <= ARCHIVE_BYTES_MAX);
    while has_room() {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn check(archive: &Path, sum: &Checksum, wanted: &WantedRelease) -> Result<()> {
    let found = checksum(archive, sum)?;
    if found == *sum {
        return Ok(());
    }
    let (origin, remedy) = match wanted {
        WantedRelease::Tarball { .. } => ("source-sum", "use the checksum from its publisher"),
        WantedRelease::Upstream { sum: Some(_), .. } => {
            ("source-sum", "reset source-sum to use the upstream checksum")
        }
        WantedRelease::Upstream { sum: None, .. } => {
            ("SHA256SUMS", "check whether a proxy alters the download")
        }
    };
    let message = format!("{origin}: the file's checksum is {found}, not {}; {remedy}", sum.digits());
    if matches!(wanted, WantedRelease::Upstream { sum: None, .. }) {
        bail!(message);
    }
    bail!(DownloadFault::WrongSum(message))
}

/// The file's checksum, of the same kind as `wanted`.
fn checksum(file: &Path, wanted: &Checksum) -> Result<Checksum> {
    let of = |kind| digest::of_all(kind, File::open(file)?, drop).map(|(_, sum)| sum);
    let sum = match wanted {
        Checksum::Sha256(_) => of(&SHA256).map(Checksum::Sha256),
        Checksum::Sha1(_) => of(&SHA1).map(Checksum::Sha1),
    };
    sum.context("cannot read the tarball to compute its checksum")
}

/// Takes the programs from the top of the tarball or from a directory there.
fn unpack(archive: &Path, into: &Path) -> Result<()> {
    let gzip = flate2::read::GzDecoder::new(BufReader::new(File::open(archive)?));
    let mut tar = tar::Archive::new(gzip.take(CONTENT_BYTES_MAX));
    for entry in tar.entries()? {
        let mut entry = entry.context("it is not a complete .tar.gz")?;
        let Some(name) = program(&entry.path()?) else { continue };
        ensure!(entry.header().entry_type().is_file(), "{name} in the tarball is not a regular file");
        ensure!(
            entry.size() <= PROGRAM_BYTES_MAX,
            "{name} in the tarball is larger than {} MiB",
            PROGRAM_BYTES_MAX >> 20
        );
        ensure!(!into.join(name).exists(), "the tarball contains {name} twice");
        let file = OpenOptions::new().write(true).create_new(true).mode(0o755).open(into.join(name));
        let mut file = file.with_context(|| format!("cannot write {name}"))?;
        std::io::copy(&mut entry, &mut file).with_context(|| format!("{name} cannot be extracted"))?;
        file.sync_all()?;
    }
    // Sync their names too: once the directory gets its final name, the release counts as complete.
    File::open(into)?.sync_all()?;
    let missing = PROGRAMS.iter().find(|(name, needed)| *needed && !into.join(name).exists());
    missing.map_or(Ok(()), |(name, _)| bail!("there is no {name} in the tarball"))
}

/// Which program an entry is, by its path. Nothing else is taken, wherever it claims to belong.
fn program(path: &Path) -> Option<&'static str> {
    let parts: Vec<Component<'_>> = path.components().filter(|part| *part != Component::CurDir).collect();
    let name = match parts[..] {
        [Component::Normal(name)] | [Component::Normal(_), Component::Normal(name)] => name,
        _ => return None,
    };
    PROGRAMS.iter().map(|(program, _)| *program).find(|program| *program == name)
}

/// `etcd Version: 3.5.16` is the first line of `etcd --version`.
async fn version(etcd: &Path) -> Result<Version> {
    let run = Run::new(etcd)
        .arg("--version")
        .env(UNSUPPORTED_ARCH, architecture())
        .timeout(Duration::from_secs(20));
    let output = run.output().await.context("cannot run the release's etcd on this machine")?.text();
    let version = output.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    let version = version.context("cannot tell the version of the release: its etcd does not report it")?;
    version.parse().context("cannot tell the version of the release")
}

#[cfg(test)]
mod tests;
