//! A client for a bucket. It always gets its keys, so it never asks a cloud's metadata service for any.

use std::sync::Arc;

use anyhow::Result;
use etcd_charm_ports::juju::Proxies;
use etcd_charm_rules::relations::s3::Bucket;
use object_store::aws::{AmazonS3Builder, Checksum};

use super::route::{Advice, FULL, LOCKED, Route};
use super::{Retries, Store};
use crate::front::Phrase;

const WRONG_REGION: Phrase =
    Phrase::new("correct the integrator's region or endpoint", "correct AWS_REGION or AWS_ENDPOINT_URL");
const WRONG_KEYS: Phrase = Phrase::new(
    "check the integrator's keys",
    "check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN",
);
const ADVICE: Advice = Advice {
    known: &[
        ("AuthorizationHeaderMalformed", WRONG_REGION),
        ("IllegalLocationConstraintException", WRONG_REGION),
        (
            "NoSuchBucket",
            Phrase::new("create the bucket, or correct the integrator's bucket", "correct the bucket's name"),
        ),
        ("InvalidAccessKeyId", WRONG_KEYS),
        ("SignatureDoesNotMatch", WRONG_KEYS),
        ("InvalidToken", WRONG_KEYS),
        ("ExpiredToken", WRONG_KEYS),
        ("RequestTimeTooSkewed", Phrase::new("check this unit's clock", "check this machine's clock")),
        ("QuotaExceeded", FULL),
        ("StorageFull", FULL),
        ("ObjectLocked", LOCKED),
        ("RetentionPolicyNotMet", LOCKED),
    ],
    handshake: Phrase::new(
        "check the integrator's tls-ca-chain and endpoint",
        "check AWS_CA_BUNDLE and AWS_ENDPOINT_URL",
    ),
    redirect: WRONG_REGION,
    refused: Phrase::same("check the bucket and its policy"),
    unreachable: Phrase::new("check the integrator's endpoint and s3-uri-style", "check AWS_ENDPOINT_URL"),
};

pub(super) fn open(bucket: &Bucket, proxies: &Proxies, retries: Arc<Retries>) -> Result<Store> {
    let route = Route::new(&bucket.endpoint, proxies, &ADVICE)?;
    let mut builder = AmazonS3Builder::new()
        // Ceph signs the colon of `tenant:bucket` in this form, and the library signs the path as it is.
        .with_bucket_name(bucket.name.replace(':', "%3A"))
        .with_region(&bucket.region)
        .with_endpoint(&bucket.endpoint)
        .with_virtual_hosted_style_request(bucket.is_in_host_name)
        .with_access_key_id(&bucket.access_key.0)
        .with_secret_access_key(&bucket.secret_key.0)
        // A bucket with Object Lock takes no upload without a checksum.
        .with_checksum_algorithm(Checksum::SHA256)
        .with_disable_bulk_delete(true)
        .with_retry(retries.config())
        .with_http_connector(route.connector(&bucket.authorities, retries.clone())?);
    if let Some(token) = &bucket.session_token {
        builder = builder.with_token(&token.0);
    }
    Store::remote(builder.build()?, &bucket.path, route, retries)
}
