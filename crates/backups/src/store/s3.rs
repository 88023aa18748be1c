//! A client for a bucket. It always gets its keys, so it never asks a cloud's metadata service for any.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::juju::Proxies;
use etcd_charm_ports::network;
use etcd_charm_rules::relations::s3::Bucket;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientOptions, RetryConfig};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Proxy, Url, redirect};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};
use rustls_platform_verifier::Verifier;

use super::lists::Sifting;

const CONNECTING: Duration = Duration::from_secs(5);

/// How the bucket is reached, for errors.
pub(super) struct Way {
    endpoint: String,
    /// The proxy's host and port, without its password.
    proxy: Option<String>,
}

impl Way {
    /// Puts the library's deepest cause of an error into words that name the address and the option to correct.
    pub fn explain(&self, cause: &str) -> String {
        let field = |name| cause.split_once(&format!("<{name}>"))?.1.split('<').next();
        let says =
            |parts: &[&str]| parts.iter().any(|part| cause.to_lowercase().contains(&part.to_lowercase()));
        let advice = match () {
            () if says(&["InvalidContentType"]) => {
                "it speaks no TLS, so put http:// before the integrator's endpoint"
            }
            () if says(&["certificate"]) => "check the integrator's tls-ca-chain and endpoint",
            () if says(&["redirect", "AuthorizationHeaderMalformed", "status code: 30"]) => {
                "correct the integrator's region or endpoint"
            }
            () if says(&["NoSuchBucket"]) => "create the bucket, or correct the integrator's bucket",
            () if says(&["InvalidAccessKeyId", "SignatureDoesNotMatch"]) => "check the integrator's keys",
            () if says(&["RequestTimeTooSkewed"]) => "check this unit's clock",
            () if field("Code").is_some() => "check the bucket and its policy",
            () if self.proxy.is_some() => "check the integrator's endpoint, or add its host to juju-no-proxy",
            () => "check the integrator's endpoint and s3-uri-style",
        };
        let through =
            self.proxy.as_ref().map_or(String::new(), |proxy| format!(" through the proxy {proxy}"));
        let what = match (field("Code"), field("Message")) {
            (Some(code), Some(message)) => {
                format!("{} ({code})", message.chars().take(100).collect::<String>())
            }
            _ => cause.to_owned(),
        };
        format!("{}{through} ({advice}): {what}", self.endpoint)
    }
}

pub(super) fn client(bucket: &Bucket, proxies: &Proxies) -> Result<(AmazonS3, Way)> {
    // The library panics on what is not a URL.
    let endpoint = &bucket.endpoint;
    let url = Url::parse(endpoint).ok().filter(|_| endpoint.parse::<http::Uri>().is_ok());
    let url = url.with_context(|| format!("{endpoint} is not a URL: correct the integrator's endpoint"))?;
    let proxy = proxy(&url, proxies)?;
    let shown = |it: &Url| {
        format!("{}:{}", it.host_str().unwrap_or_default(), it.port_or_known_default().unwrap_or(0))
    };
    let way = Way { endpoint: endpoint.clone(), proxy: proxy.as_ref().map(shown) };
    // Whoever calls tries again later, and says meanwhile what is wrong.
    let retry = RetryConfig { max_retries: 2, retry_timeout: 2 * CONNECTING, ..RetryConfig::default() };
    let builder = AmazonS3Builder::new()
        // Ceph signs the colon of `tenant:bucket` in this form, and the library signs the path as it is.
        .with_bucket_name(bucket.name.replace(':', "%3A"))
        .with_region(&bucket.region)
        .with_endpoint(endpoint)
        .with_virtual_hosted_style_request(bucket.is_in_host_name)
        .with_access_key_id(&bucket.access_key.0)
        .with_secret_access_key(&bucket.secret_key.0)
        // A bucket with Object Lock takes no upload without a checksum.
        .with_checksum_algorithm(Checksum::SHA256)
        .with_disable_bulk_delete(true)
        .with_retry(retry);
    Ok((builder.with_http_connector(Sifting(http(bucket, proxy)?)).build()?, way))
}

/// The model's proxy for this endpoint, as Go programs choose it.
fn proxy(endpoint: &Url, proxies: &Proxies) -> Result<Option<Url>> {
    let (host, port) =
        (endpoint.host_str().unwrap_or_default(), endpoint.port_or_known_default().unwrap_or(0));
    let is_loopback =
        host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|it: IpAddr| it.is_loopback());
    let given = if endpoint.scheme() == "https" { &proxies.https } else { &proxies.http };
    let parse = |text: &String| {
        Url::parse(&if text.contains("://") { text.clone() } else { format!("http://{text}") })
    };
    let used = given.as_ref().filter(|_| !is_loopback && !proxies.exempts(host, port));
    used.map(parse)
        .transpose()
        .ok()
        .context("cannot use the model's proxy: correct juju-http-proxy or juju-https-proxy")
}

fn http(bucket: &Bucket, proxy: Option<Url>) -> Result<reqwest::Client> {
    let provider = Arc::new(etcd_charm_ports::tls::provider());
    let given = CertificateDer::pem_slice_iter(bucket.authorities.as_bytes()).collect::<Result<Vec<_>, _>>();
    let given = given.context("cannot read tls-ca-chain")?;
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
        builder = builder.proxy(Proxy::all(proxy).ok().context("cannot use the model's proxy")?);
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

impl HttpConnector for Sifting {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Sifting(self.0.clone())))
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
