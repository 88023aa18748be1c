//! One server's API. A [`Client`] talks to one endpoint only, so an answer is always that member's own.
//!
//! Everything here has a time limit: neither the TLS handshake nor the HTTP/2 one has a timeout of its own.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use etcd_client::{Certificate, ConnectOptions, GetOptions, Identity, MemberAddOptions, TlsOptions};
use tokio::sync::OnceCell;
use tonic::transport::Endpoint;

use super::Result;
use super::error::{Asked, Error};
use super::member::{ClusterId, Member, MemberId};
use super::url::{host_of, port_of, url};
use crate::network;

/// A healthy server answers in milliseconds; an election takes one or two seconds.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The key need not exist: only the read matters.
const PROBE: &str = "etcd-charm/probe";

/// What a client needs to connect, PEM.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
// The key must never be logged.
#[debug("Credentials({})", String::from_utf8_lossy(cert_pem))]
pub struct Credentials {
    /// Trusted CAs, one or more.
    pub ca_pem: Vec<u8>,
    /// Client certificate, followed by intermediates.
    pub cert_pem: Vec<u8>,
    /// Its key.
    pub key_pem: Vec<u8>,
}

/// What a cluster allows this charm's user to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Permission {
    /// Everything, as far as is known: users and roles are off, or the user has the role `root`.
    Granted,
    /// Users and roles are on, and the user lacks that role.
    Denied,
}

/// The way to a server, with an address in place of a name: the library would ask glibc's resolver.
struct Route {
    url: String,
    /// These still expect the name in the server's certificate.
    tls: TlsOptions,
}

/// A connection to one server, opened by the first call. Clones share it.
#[derive(Clone, derive_more::Debug)]
#[debug("Client({endpoint})")]
pub struct Client {
    endpoint: Arc<str>,
    tls: TlsOptions,
    timeout: Duration,
    cluster: Option<ClusterId>,
    connection: Arc<OnceCell<etcd_client::Client>>,
}

impl Client {
    /// For the server at `endpoint`, a client URL `https://ADDRESS:PORT`. Does not connect yet. Every call
    /// times out after 3 s unless [`with_timeout`](Client::with_timeout) says otherwise.
    pub fn connect(endpoint: &str, credentials: &Credentials) -> Result<Client> {
        if !endpoint.starts_with("https://") {
            return Err(Error::NotAUrl(endpoint.to_owned()));
        }
        let tls = TlsOptions::new()
            .ca_certificate(Certificate::from_pem(&credentials.ca_pem))
            .identity(Identity::from_pem(&credentials.cert_pem, &credentials.key_pem));
        Ok(Client {
            endpoint: endpoint.into(),
            tls,
            timeout: TIMEOUT,
            cluster: None,
            connection: Arc::default(),
        })
    }

    /// The same client with a different time limit for each call.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Client {
        self.timeout = timeout;
        self
    }

    /// The same client, accepting answers only from this cluster if it is known: an address may have changed
    /// hands.
    #[must_use]
    pub fn of_cluster(mut self, cluster: Option<ClusterId>) -> Client {
        self.cluster = cluster;
        self
    }

    /// The same client for another server.
    #[must_use]
    pub fn of_endpoint(&self, endpoint: &str) -> Client {
        Client { endpoint: endpoint.into(), connection: Arc::default(), ..self.clone() }
    }

    /// What a connection without the library is made from.
    pub(super) async fn channel(&self) -> std::result::Result<Endpoint, etcd_client::Error> {
        let route = self.route().await.map_err(|error| tonic::Status::unavailable(error.to_string()))?;
        Ok(Endpoint::from_shared(route.url)?.connect_timeout(TIMEOUT).tls_config(route.tls)?)
    }

    async fn route(&self) -> Result<Route> {
        let host = host_of(&self.endpoint);
        if host.parse::<IpAddr>().is_ok() {
            return Ok(Route { url: self.endpoint.to_string(), tls: self.tls.clone() });
        }
        let port = port_of(&self.endpoint).ok_or_else(|| Error::NotAUrl(self.endpoint.to_string()))?;
        let address = network::address(host, port).await;
        let address =
            address.map_err(|error| Error::Unreachable(self.endpoint.to_string(), error.to_string()))?;
        Ok(Route { url: url(&address.to_string(), port), tls: self.tls.clone().domain_name(host) })
    }

    /// The client URL of this client's server.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// One call, with a time limit and a classified error.
    pub(super) async fn call<T, F>(
        &self,
        call: &'static str,
        ask: impl FnOnce(etcd_client::Client) -> F,
    ) -> Result<T>
    where
        F: Future<Output = std::result::Result<T, etcd_client::Error>>,
    {
        let started = Instant::now();
        let asked = async {
            let client = self.connection.get_or_try_init(|| self.open()).await?;
            ask(client.clone()).await.map_err(|error| {
                Error::of(error, Asked { call, endpoint: &self.endpoint, waited: started.elapsed() })
            })
        };
        let answer = tokio::time::timeout(self.timeout, asked).await;
        answer.unwrap_or_else(|_| Err(Error::timed_out(call, self.timeout)))
    }

    /// Prepares the connection. The library opens it with the first request, so only the host's name and the
    /// credentials can be wrong here.
    async fn open(&self) -> Result<etcd_client::Client> {
        let route = self.route().await?;
        let options = ConnectOptions::new().with_tls(route.tls).with_connect_timeout(TIMEOUT);
        etcd_client::Client::connect([route.url], Some(options)).await.map_err(|error| match error {
            etcd_client::Error::TransportError(cause) => {
                let source = std::error::Error::source(&cause);
                Error::BadCredentials(source.map_or_else(|| cause.to_string(), ToString::to_string))
            }
            _ => Error::NotAUrl(self.endpoint.to_string()),
        })
    }

    /// The member list as this server knows it. It answers without a quorum, so the list may be old; a
    /// learner refuses. Call [`confirm_quorum`](Client::confirm_quorum) on the same client before relying on
    /// it.
    pub async fn members(&self) -> Result<Vec<Member>> {
        let answer = self.call("member list", async |mut client| client.member_list().await).await?;
        self.check_cluster(answer.header())?;
        Ok(answer.members().iter().map(member).collect())
    }

    /// Proves with a linearizable read that this member currently reaches a raft leader with a quorum behind
    /// it; without a quorum it fails with [`Error::TimedOut`] or [`Error::NoLeader`]. Returns the key-value
    /// revision.
    pub async fn confirm_quorum(&self) -> Result<i64> {
        let answer =
            self.call("a linearizable read", async |mut client| client.get(PROBE, None).await).await?;
        self.check_cluster(answer.header())?;
        Ok(answer.header().map_or(0, etcd_client::ResponseHeader::revision))
    }

    /// The same, for a client that may lack permissions: etcd confirms its quorum before it checks the user's
    /// rights (in 3.4 to 3.7), so a refusal proves as much as an answer.
    pub async fn prove_quorum(&self) -> Result<Permission> {
        match self.confirm_quorum().await {
            Ok(_) => Ok(Permission::Granted),
            Err(Error::Denied) => {
                // A refusal does not say which cluster it comes from.
                if self.cluster.is_some() {
                    self.members().await?;
                }
                Ok(Permission::Denied)
            }
            Err(error) => Err(error),
        }
    }

    /// An answer without a header identifies no cluster.
    fn check_cluster(&self, header: Option<&etcd_client::ResponseHeader>) -> Result<()> {
        let found = header.map(|header| ClusterId(header.cluster_id()));
        match self.cluster {
            Some(wanted) if found != Some(wanted) => {
                let found = found.map_or_else(|| "none".to_owned(), |found| found.to_string());
                Err(Error::AnotherCluster(self.endpoint.to_string(), found, wanted))
            }
            _ => Ok(()),
        }
    }

    /// Adds a member that does not vote yet. Returns its identifier and all members, including the new one.
    pub async fn add_learner(&self, peer_url: &str) -> Result<(MemberId, Vec<Member>)> {
        check_url(peer_url)?;
        let urls = vec![peer_url.to_owned()];
        let options = MemberAddOptions::new().with_is_learner();
        let answer =
            self.call("member add", async |mut client| client.member_add(urls, Some(options)).await).await?;
        let id = answer.member().map(|added| MemberId(added.id())).ok_or(Error::MemberNotFound)?;
        Ok((id, answer.member_list().iter().map(member).collect()))
    }

    /// Promotes a learner to voter. A follower forwards this to the raft leader; a learner refuses it.
    pub async fn promote(&self, member: MemberId) -> Result<()> {
        self.call("member promote", async |mut client| client.member_promote(member.0).await).await.map(drop)
    }

    /// Removes a member from the cluster; its server then stops on its own. The server that is asked judges
    /// by its own connections whether a quorum remains.
    pub async fn remove(&self, member: MemberId) -> Result<()> {
        self.call("member remove", async |mut client| client.member_remove(member.0).await).await.map(drop)
    }

    /// Tells all members that `member` has new peer URLs. Works for a member that is down. Never for a
    /// learner: versions before 3.5.31 and 3.6.12 turn it into something that can no longer be promoted.
    pub async fn update_peer_urls(&self, member: MemberId, peer_urls: &[String]) -> Result<()> {
        peer_urls.iter().try_for_each(|url| check_url(url))?;
        if peer_urls.is_empty() {
            return Err(Error::NotAUrl(String::new()));
        }
        let urls = peer_urls.to_vec();
        self.call("member update", async |mut client| client.member_update(member.0, urls).await).await?;
        Ok(())
    }

    /// Writes one key. After [`Error::TimedOut`] the write may or may not have happened. Returns the
    /// key-value revision.
    pub async fn put(&self, key: &[u8], value: &[u8]) -> Result<i64> {
        let answer = self.call("put", async |mut client| client.put(key, value, None).await).await?;
        Ok(answer.header().map_or(0, etcd_client::ResponseHeader::revision))
    }

    /// How many keys there were at `revision`, according to this member's own data: answered without quorum.
    pub async fn count_keys(&self, revision: i64) -> Result<i64> {
        let all = GetOptions::new().with_all_keys().with_count_only().with_serializable();
        let options = all.with_revision(revision);
        let answer = self.call("count", async |mut client| client.get("", Some(options)).await).await?;
        Ok(answer.count())
    }

    /// Whether this key exists, according to this member's own data.
    pub async fn has_key(&self, key: &str) -> Result<bool> {
        let options = GetOptions::new().with_count_only().with_serializable();
        let answer = self.call("count", async |mut client| client.get(key, Some(options)).await).await?;
        Ok(answer.count() > 0)
    }

    /// The value of this key, according to this member's own data.
    pub async fn value(&self, key: &str) -> Result<Option<Vec<u8>>> {
        let options = GetOptions::new().with_serializable();
        let answer = self.call("a read", async |mut client| client.get(key, Some(options)).await).await?;
        Ok(answer.kvs().first().map(|pair| pair.value().to_vec()))
    }

    /// Deletes one key. Returns whether it existed.
    pub async fn delete(&self, key: &[u8]) -> Result<bool> {
        let answer = self.call("delete", async |mut client| client.delete(key, None).await).await?;
        Ok(answer.deleted() > 0)
    }
}

fn member(raw: &etcd_client::Member) -> Member {
    Member {
        id: MemberId(raw.id()),
        name: raw.name().to_owned(),
        peer_urls: raw.peer_urls().to_vec(),
        client_urls: raw.client_urls().to_vec(),
        learner: raw.is_learner(),
    }
}

/// The library would prepend `http://` to anything without a scheme.
fn check_url(url: &str) -> Result<()> {
    match url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")) {
        Some(rest) if !rest.is_empty() => Ok(()),
        _ => Err(Error::NotAUrl(url.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials() -> Credentials {
        Credentials { ca_pem: b"ca".to_vec(), cert_pem: b"cert".to_vec(), key_pem: b"secret words".to_vec() }
    }

    #[test]
    fn a_key_is_never_shown() {
        let shown = format!("{:?}", credentials());
        assert!(shown.contains("cert") && !shown.contains("secret"), "{shown}");
        let client = Client::connect("https://127.0.0.1:1", &credentials()).unwrap();
        assert!(!format!("{client:?}").contains("secret"));
    }

    #[test]
    fn only_https_urls_are_used() {
        for url in ["http://127.0.0.1:2379", "127.0.0.1:2379", ""] {
            assert!(matches!(Client::connect(url, &credentials()), Err(Error::NotAUrl { .. })), "{url:?}");
        }
    }

    #[test]
    fn a_url_without_scheme_is_refused() {
        for url in ["10.0.0.1:2380", "https://", ""] {
            assert!(check_url(url).is_err(), "{url:?}");
        }
        assert!(check_url("https://10.0.0.1:2380").is_ok());
    }

    #[tokio::test]
    async fn invalid_credentials_are_reported_before_connecting() {
        let client = Client::connect("https://127.0.0.1:1", &credentials()).unwrap();
        let error = client.confirm_quorum().await.unwrap_err();
        assert!(matches!(error, Error::BadCredentials { .. }), "{error:?}");
    }
}
