//! Debian's package of etcd on this machine: whether it is installed, its options, and its removal. Its
//! postrm script deletes `/var/lib/etcd`, so the data must be moved away before purging it.

use std::io::Result;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{Service, files};
use crate::process::{ProcessError, Run};

/// Names that the package has had over the years.
const NAMES: [&str; 3] = ["etcd", "etcd-server", "etcd-client"];
/// Those that contain a server, each with the same unit.
const SERVERS: [&str; 2] = ["etcd", "etcd-server"];
/// dpkg's lists of the packages' files; removed by a purge.
const LISTS: &str = "/var/lib/dpkg/info";
/// The unit file; deleted when the package is removed.
const UNIT: &str = "/lib/systemd/system/etcd.service";
/// Its options, one `ETCD_NAME=…` per line.
pub const OPTIONS: &str = "/etc/default/etcd";
/// Where it keeps everything, and what a purge deletes.
pub const HOME: &str = "/var/lib/etcd";
/// Removal scripts stop services.
const PURGE: Duration = Duration::from_secs(200);
/// The key `etcd-charm/index`, as the gateway takes it.
const INDEX: &str = r#"{"key": "ZXRjZC1jaGFybS9pbmRleA=="}"#;
/// A running server answers at once.
const ANSWER: Duration = Duration::from_secs(10);

/// The package's options, as in its file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PackageOptions(Vec<(String, String)>);

impl PackageOptions {
    /// Reads `/etc/default/etcd`; empty if it does not exist.
    pub fn read() -> Result<PackageOptions> {
        Ok(PackageOptions::parse(&files::text(OPTIONS)?.unwrap_or_default()))
    }

    fn parse(text: &str) -> PackageOptions {
        let lines = text.lines().map(str::trim).filter(|line| line.starts_with("ETCD_"));
        let pairs = lines.filter_map(|line| {
            let (name, value) = line.split_once('=')?;
            Some((name.trim().to_owned(), value.trim().trim_matches(['"', '\'']).to_owned()))
        });
        PackageOptions(pairs.collect())
    }

    /// The last value of an option, as systemd would read the file.
    pub fn get(&self, name: &str) -> Option<&str> {
        let mut values = self.0.iter().rev().filter(|(known, _)| known == name);
        values.next().map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    /// Where the data is.
    pub fn data(&self) -> PathBuf {
        self.get("ETCD_DATA_DIR").map_or_else(|| Path::new(HOME).join("default"), PathBuf::from)
    }

    /// All options as text: `ETCD_NAME=one, …`.
    pub fn all(&self) -> String {
        self.0.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
    }
}

/// Whether the package's server is installed.
pub fn is_installed() -> Result<bool> {
    let lists = SERVERS.iter().map(|name| Path::new(LISTS).join(format!("{name}.list")).try_exists());
    let known = lists.collect::<Result<Vec<bool>>>()?.contains(&true);
    Ok(known && Path::new(UNIT).try_exists()?)
}

/// The package's service.
pub fn service() -> Service {
    Service::new("etcd")
}

/// How many members its cluster has, according to its own server. `None` if there is no answer.
pub async fn members(options: &PackageOptions) -> Option<usize> {
    ask(options, "cluster/member/list", "{}").await?["members"].as_array().map(Vec::len)
}

/// Writes a key and deletes it again: up to 3.4 only that makes the database record how much of the log it
/// contains, and otherwise later versions may treat existing members as removed. `None` if there is no
/// answer.
pub async fn save_index(options: &PackageOptions) -> Option<()> {
    ask(options, "kv/put", INDEX).await?;
    ask(options, "kv/deleterange", INDEX).await.map(drop)
}

/// Asks its server through the gateway that etcd has for curl (`/v3`, from 3.4 on), with the server's own
/// certificate if it requires one.
async fn ask(options: &PackageOptions, call: &str, document: &str) -> Option<serde_json::Value> {
    let urls = options.get("ETCD_LISTEN_CLIENT_URLS").unwrap_or("http://localhost:2379");
    let url = urls.split(',').next()?.trim().trim_end_matches('/');
    // Only this machine is contacted, and nothing secret is sent.
    let mut run =
        Run::new("curl").args(["--silent", "--show-error", "--fail", "--insecure", "--noproxy", "*"]);
    for (option, name) in [("--cert", "ETCD_CERT_FILE"), ("--key", "ETCD_KEY_FILE")] {
        run = run.args(options.get(name).map(|file| [option, file]).into_iter().flatten());
    }
    let run = run.args(["--data", document]).arg(format!("{url}/v3/{call}")).timeout(ANSWER);
    serde_json::from_str(&run.output().await.ok()?.text()).ok()
}

/// Purges the package with its configuration, which deletes everything in [`HOME`]. dpkg refuses if another
/// package needs it.
pub async fn purge() -> std::result::Result<(), ProcessError> {
    on_installed(Run::new("dpkg").arg("--purge")).await
}

/// Removes the package's programs and its service, and leaves its configuration and [`HOME`].
pub async fn remove() -> std::result::Result<(), ProcessError> {
    on_installed(Run::new("dpkg").arg("--remove")).await
}

async fn on_installed(dpkg: Run) -> std::result::Result<(), ProcessError> {
    let is_there = |name: &&str| Path::new(LISTS).join(format!("{name}.list")).exists();
    let run = dpkg.args(NAMES.into_iter().filter(is_there));
    let run = run.env("DEBIAN_FRONTEND", "noninteractive").env("LC_ALL", "C.UTF-8").timeout(PURGE);
    run.output().await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_as_systemd_does() {
        let text = "# ETCD_NAME=not\nETCD_NAME=one\n ETCD_DATA_DIR=\"/srv/etcd\"\nOTHER=1\nETCD_NAME='two'\nETCD_X=\n";
        let options = PackageOptions::parse(text);
        assert_eq!((options.get("ETCD_NAME"), options.get("ETCD_X")), (Some("two"), None));
        assert_eq!(options.data(), Path::new("/srv/etcd"));
        assert_eq!(options.all(), "ETCD_NAME=one, ETCD_DATA_DIR=/srv/etcd, ETCD_NAME=two, ETCD_X=");
        assert_eq!(PackageOptions::default().data(), Path::new("/var/lib/etcd/default"));
    }

    #[cfg(feature = "against-etcd")]
    mod against_etcd {
        use super::*;
        use crate::etcd::test_server::{Pki, Server, binaries};

        #[tokio::test]
        async fn its_server_counts_members_and_accepts_a_key() {
            let pki = Pki::new();
            let server = Server::alone(&binaries()[0], &pki).await;
            let (url, tls) = (&server.client_url, &server.settings.client_tls);
            let options = PackageOptions::parse(&format!(
                "ETCD_LISTEN_CLIENT_URLS={url}\nETCD_CERT_FILE={}\nETCD_KEY_FILE={}\n",
                tls.certificate, tls.key
            ));
            assert_eq!(members(&options).await, Some(1));
            let before = server.client.confirm_quorum().await.unwrap();
            save_index(&options).await.unwrap();
            let after = server.client.confirm_quorum().await.unwrap();
            assert_eq!(after, before + 2, "a key is written and deleted");
        }
    }
}
