//! The settings of a server that admits only clients with a trusted certificate.

use std::sync::Arc;

use anyhow::Result;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};

use super::certificate::provider;

/// From the server's certificate with its chain, its key, and the CAs of its clients.
pub fn server_settings(certificate_pem: &str, key_pem: &str, trusted_pem: &str) -> Result<ServerConfig> {
    let all = |pem: &str| CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    let (provider, mut roots) = (Arc::new(provider()), RootCertStore::empty());
    roots.add_parsable_certificates(all(trusted_pem)?);
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build()?;
    Ok(ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier)
        .with_single_cert(all(certificate_pem)?, PrivateKeyDer::from_pem_slice(key_pem.as_bytes())?)?)
}
