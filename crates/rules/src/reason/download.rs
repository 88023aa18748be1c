//! Why a release cannot be downloaded.

use etcd_charm_ports::etcd::Version;

use super::Short;

/// The cause of a failed download. `Display` is the remedy, which ends the error message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DownloadFault {
    /// GitHub does not have this release.
    #[error("there is no etcd release {0}; check the version")]
    UnknownVersion(Version),
    /// GitHub, or the host to which it redirects, does not deliver this release.
    #[error(
        "check that the model's proxy settings let this unit reach both github.com and \
         release-assets.githubusercontent.com, or set bin-source to the path of a tarball"
    )]
    GitHub(Version),
    /// The operator's own URL does not deliver the tarball.
    #[error("check the URL and the model's proxy settings")]
    Url,
    /// The machine does not trust the certificate that the server, or a proxy in its place, has presented.
    #[error(
        "if a proxy inspects TLS or the server has a private CA, add that CA to the machine's trusted certificates with \
         update-ca-certificates"
    )]
    Untrusted,
    /// The tarball does not match `source-sum`. The message has both checksums and the remedy.
    #[error("{0}")]
    WrongSum(String),
}

impl DownloadFault {
    pub(crate) fn short(&self) -> Short {
        match self {
            Self::UnknownVersion(version) => {
                Short::new(format!("there is no etcd release {version}")).then("correct bin-source")
            }
            Self::GitHub(version) => {
                Short::new(format!("cannot download etcd {version} from GitHub")).then("check the proxy")
            }
            Self::WrongSum(_) => {
                Short::new("the tarball does not match source-sum").then("correct one of them")
            }
            Self::Untrusted => Short::new("the download's certificate is not trusted")
                .then("install the proxy's or server's CA"),
            Self::Url => Short::new("cannot download the tarball").then("check its URL and the proxy"),
        }
    }
}
