//! The way to an object store of any kind: its address, the proxy, TLS, and errors that name them.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use etcd_charm_ports::juju::{Proxies, one_line};
use etcd_charm_ports::network;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Proxy, Url, redirect};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};
use rustls_platform_verifier::Verifier;

use super::transport::{Misconfiguration, Transport};
use super::{CallFailed, Retries};
use crate::front::{Front, Phrase};

/// The remedy for an object that a store does not let go yet.
pub(super) const LOCKED: Phrase = Phrase::same(
    "an immutability policy or a hold protects the object: make backup_log_window longer than the policy",
);

/// The remedy for a store that has reached its quota, or whose disks are full.
pub(super) const FULL: Phrase = Phrase::same(super::LOWER_RETENTION);

/// The error codes with which S3 and Azure ask for a retry.
const BUSY: [&str; 5] =
    ["SlowDown", "ServerBusy", "ServiceUnavailable", "InternalError", "OperationTimedOut"];

/// A store's own error message is cut after this many bytes.
const MESSAGE_BYTES_MAX: usize = 120;
const CONNECTING: Duration = Duration::from_secs(5);

/// What an operator should do about the errors of one kind of store.
#[derive(Debug)]
pub(super) struct Advice {
    /// Parts of the store's error responses, each with its remedy. The first that matches counts.
    pub known: &'static [(&'static str, Phrase)],
    /// For a failed TLS handshake.
    pub handshake: Phrase,
    /// For a redirect, which is never followed.
    pub redirect: Phrase,
    /// For any other error with which the store has answered.
    pub refused: Phrase,
    /// For a store that does not answer.
    pub unreachable: Phrase,
}

/// A setting with which no store can be reached.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BadRoute {
    #[error("{_0} is not a URL: correct the integrator's endpoint")]
    Endpoint(String),
    #[error("cannot use the model's proxy: correct juju-http-proxy or juju-https-proxy")]
    Proxy,
    #[error("cannot read tls-ca-chain")]
    CaBundle,
}

/// How a store is reached.
#[derive(Clone, derive_more::Debug)]
pub(crate) struct Route {
    endpoint: String,
    #[debug(skip)]
    proxy: Option<Url>,
    advice: &'static Advice,
}

impl Route {
    pub(super) fn new(endpoint: &str, proxies: &Proxies, advice: &'static Advice) -> Result<Route> {
        // The library panics on what is not a URL.
        let (Ok(url), Ok(_)) = (Url::parse(endpoint), endpoint.parse::<http::Uri>()) else {
            bail!(BadRoute::Endpoint(endpoint.to_owned()));
        };
        Ok(Route { endpoint: endpoint.to_owned(), proxy: proxy(&url, proxies)?, advice })
    }

    /// The HTTP client for the library. It trusts these CAs, in PEM, beside the machine's.
    pub(super) fn connector(&self, authorities: &str, retries: Arc<Retries>) -> Result<Transport> {
        Ok(Transport { client: http(authorities, self.proxy.clone())?, route: self.clone(), retries })
    }

    /// Puts the library's deepest cause of an error into words that name the address and the option to correct.
    pub fn explain(&self, failure: &CallFailed, front: Front) -> String {
        self.explain_with(failure, self.remedy(failure).of(front))
    }

    /// The explanation for a store that is still full after a lower retention; `None` for any other failure.
    pub fn explain_still_full(&self, failure: &CallFailed) -> Option<String> {
        let remedy =
            "raise the bucket's quota, or free space on the server; with versioning, deletions free none";
        (self.remedy(failure) == FULL).then(|| self.explain_with(failure, remedy))
    }

    fn explain_with(&self, failure: &CallFailed, remedy: &str) -> String {
        let cause = failure.cause.trim();
        let mut address = self.endpoint.clone();
        if let Some(proxy) = &self.proxy {
            // The whole URL may have a password.
            let host = proxy.host_str().unwrap_or_default();
            let port = proxy.port_or_known_default().unwrap_or(0);
            address += &format!(" through the proxy {host}:{port}");
        }
        let what = match (first_line(cause, "Code"), first_line(cause, "Message")) {
            (Some(code), Some(message)) => format!("{} ({code})", one_line(message, MESSAGE_BYTES_MAX)),
            _ => cause.to_owned(),
        };
        format!("{address} ({remedy}): {what}")
    }

    fn remedy(&self, failure: &CallFailed) -> Phrase {
        match failure.misconfiguration {
            Some(Misconfiguration::NoTls) => Phrase::new(
                "the server does not use TLS, so put http:// before the integrator's endpoint",
                "the server does not use TLS, so put http:// before the endpoint",
            ),
            Some(Misconfiguration::Handshake) => self.advice.handshake,
            Some(Misconfiguration::Redirect) => self.advice.redirect,
            Some(Misconfiguration::Network) | None => self.remedy_by_code(&failure.cause),
        }
    }

    fn remedy_by_code(&self, cause: &str) -> Phrase {
        let lowered = cause.to_lowercase();
        let known = self.advice.known.iter().find(|(part, _)| lowered.contains(&part.to_lowercase()));
        if BUSY.iter().any(|code| cause.contains(code)) {
            Phrase::same("the backup store is busy or unavailable")
        } else if let Some((_, remedy)) = known {
            *remedy
        } else if cause.contains("<Code>") {
            self.advice.refused
        } else if self.proxy.is_some() {
            Phrase::new(
                "check the integrator's endpoint, or add its host to juju-no-proxy",
                "check the endpoint, or add its host to no_proxy",
            )
        } else {
            self.advice.unreachable
        }
    }
}

/// The first line of an element in a store's error. Azure adds lines that differ with every request.
fn first_line<'a>(xml: &'a str, element: &str) -> Option<&'a str> {
    let (_, content) = xml.split_once(&format!("<{element}>"))?;
    content.split(['<', '\n']).next()
}

/// The model's proxy for this endpoint, as Go programs choose it.
fn proxy(endpoint: &Url, proxies: &Proxies) -> Result<Option<Url>, BadRoute> {
    let host = endpoint.host_str().unwrap_or_default();
    let port = endpoint.port_or_known_default().unwrap_or(0);
    let is_loopback =
        host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|it: IpAddr| it.is_loopback());
    let given = if endpoint.scheme() == "https" { &proxies.https } else { &proxies.http };
    let parse = |text: &String| {
        Url::parse(&if text.contains("://") { text.clone() } else { format!("http://{text}") })
    };
    let used = if is_loopback || proxies.exempts(host, port) { None } else { given.as_ref() };
    used.map(parse).transpose().or(Err(BadRoute::Proxy))
}

fn http(authorities: &str, proxy: Option<Url>) -> Result<reqwest::Client> {
    let provider = Arc::new(etcd_charm_ports::tls::provider());
    let given = CertificateDer::pem_slice_iter(authorities.as_bytes()).collect::<Result<Vec<_>, _>>();
    let given = given.or(Err(BadRoute::CaBundle))?;
    let usual = Verifier::new_with_extra_roots(given.clone(), provider.clone());
    let tls = rustls::ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Trust { given, usual, provider }))
        .with_no_client_auth();
    #[expect(clippy::disallowed_methods, reason = "it gets a resolver of its own")]
    let mut builder = reqwest::Client::builder().dns_resolver(MachinesNames);
    builder = builder.tls_backend_preconfigured(tls).connect_timeout(CONNECTING);
    // A signature holds for one address only.
    builder = builder.redirect(redirect::Policy::none()).no_proxy();
    if let Some(proxy) = proxy {
        builder = builder.proxy(Proxy::all(proxy).or(Err(BadRoute::Proxy))?);
    }
    Ok(builder.build()?)
}

/// Finds the store or the proxy without glibc's resolver.
struct MachinesNames;

impl Resolve for MachinesNames {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            let addresses = network::addresses(name.as_str()).await?;
            // The library puts the URL's port in place of 0.
            let places: Addrs = Box::new(addresses.into_iter().map(|address| SocketAddr::new(address, 0)));
            Ok(places)
        })
    }
}

/// Trusts the machine's authorities and those of the relation. A server may also show one of the latter itself, as with
/// curl: `openssl req -x509` marks its certificate as a CA, which rustls refuses from a server.
#[derive(Debug)]
struct Trust {
    given: Vec<CertificateDer<'static>>,
    /// The standard verifier. Its error is kept for later, since a machine without authorities can still use plain
    /// HTTP.
    usual: Result<Verifier, Error>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.given.iter().any(|given| given == leaf) {
            return Ok(ServerCertVerified::assertion());
        }
        self.usual.as_ref().map_err(Clone::clone)?.verify_server_cert(leaf, intermediates, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
