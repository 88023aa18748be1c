//! A client for a bucket. It always gets its keys, so it never asks a cloud's metadata service for any.

use anyhow::Result;
use etcd_charm_ports::juju::Proxies;
use etcd_charm_rules::relations::s3::Bucket;
use object_store::aws::{AmazonS3Builder, Checksum};

use super::Store;
use super::route::{Advice, Route, few_retries};

const WRONG_REGION: &str = "correct the integrator's region or endpoint";
const WRONG_KEYS: &str = "check the integrator's keys";
const ADVICE: Advice = Advice {
    known: &[
        ("certificate", "check the integrator's tls-ca-chain and endpoint"),
        ("redirect", WRONG_REGION),
        ("AuthorizationHeaderMalformed", WRONG_REGION),
        ("status code: 30", WRONG_REGION),
        ("NoSuchBucket", "create the bucket, or correct the integrator's bucket"),
        ("InvalidAccessKeyId", WRONG_KEYS),
        ("SignatureDoesNotMatch", WRONG_KEYS),
        ("RequestTimeTooSkewed", "check this unit's clock"),
    ],
    refused: "check the bucket and its policy",
    unreachable: "check the integrator's endpoint and s3-uri-style",
};

pub(super) fn open(bucket: &Bucket, proxies: &Proxies) -> Result<Store> {
    let route = Route::new(&bucket.endpoint, proxies, &ADVICE)?;
    let builder = AmazonS3Builder::new()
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
        .with_retry(few_retries())
        .with_http_connector(route.connector(&bucket.authorities)?);
    Store::remote(builder.build()?, &bucket.path, route)
}
