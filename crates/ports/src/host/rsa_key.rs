//! New RSA keys. ring can use them but not create them, and every Ubuntu machine has `openssl`.

use anyhow::{Context as _, Result};

use crate::process::Run;

/// A new key of 2048 bits, PKCS#8 PEM. It passes through a pipe only.
pub async fn rsa_key() -> Result<String> {
    let run = Run::new("openssl").args(["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"]);
    Ok(run.output().await.context("cannot create an RSA key")?.text())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[ignore = "needs openssl"]
    async fn the_key_has_the_form_that_requests_need() {
        assert!(rsa_key().await.unwrap().starts_with("-----BEGIN PRIVATE KEY-----\n"));
    }
}
