//! A client for a bucket. It always gets its keys, so it never asks a cloud's metadata service for any.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientOptions, RetryConfig};
use reqwest::{NoProxy, Proxy};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};
use rustls_platform_verifier::Verifier;

use crate::juju::Proxies;
use crate::relations::s3::Bucket;

const CONNECTING: Duration = Duration::from_secs(5);

pub(super) fn client(bucket: &Bucket, proxies: &Proxies) -> Result<AmazonS3> {
    // Whoever calls tries again later, and says meanwhile what is wrong.
    let retry = RetryConfig { max_retries: 2, retry_timeout: 2 * CONNECTING, ..RetryConfig::default() };
    let builder = AmazonS3Builder::new()
        .with_bucket_name(&bucket.name)
        .with_region(&bucket.region)
        .with_endpoint(&bucket.endpoint)
        .with_virtual_hosted_style_request(bucket.is_in_host_name)
        .with_access_key_id(&bucket.access_key.0)
        .with_secret_access_key(&bucket.secret_key.0)
        .with_disable_bulk_delete(true)
        .with_retry(retry);
    // The library panics on what is not a URL.
    let endpoint = &bucket.endpoint;
    let is_url = reqwest::Url::parse(endpoint).is_ok() && endpoint.parse::<http::Uri>().is_ok();
    ensure!(is_url, "the store's endpoint {endpoint} is not a URL");
    Ok(builder.with_http_connector(Connector(http(bucket, proxies)?)).build()?)
}

fn http(bucket: &Bucket, proxies: &Proxies) -> Result<reqwest::Client> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let given = CertificateDer::pem_slice_iter(bucket.authorities.as_bytes()).collect::<Result<Vec<_>, _>>();
    let given = given.context("cannot read tls-ca-chain")?;
    let usual = Verifier::new_with_extra_roots(given.clone(), provider.clone());
    let tls = rustls::ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Trust { given, usual, provider }))
        .with_no_client_auth();
    let mut builder =
        reqwest::Client::builder().tls_backend_preconfigured(tls).connect_timeout(CONNECTING).no_proxy();
    let all = [proxies.http.as_ref().map(Proxy::http), proxies.https.as_ref().map(Proxy::https)];
    for proxy in all.into_iter().flatten() {
        let direct = proxies.no.as_deref().and_then(NoProxy::from_string);
        builder = builder.proxy(proxy.ok().context("cannot use the model's proxy")?.no_proxy(direct));
    }
    Ok(builder.build()?)
}

#[derive(Debug)]
struct Connector(reqwest::Client);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

/// The machine's authorities and those of the relation. A server may also show one of the latter itself, as with
/// curl: `openssl req -x509` marks its certificate as a CA, which rustls refuses from a server.
#[derive(Debug)]
struct Trust {
    given: Vec<CertificateDer<'static>>,
    /// A machine without authorities can still use plain HTTP.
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
