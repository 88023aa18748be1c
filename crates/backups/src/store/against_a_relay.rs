//! What only some stores do, played by a server on the loopback interface.

mod retrying;

use std::sync::{Arc, Mutex};

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_rules::relations::azure::Container;
use etcd_charm_rules::relations::s3::Bucket;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::coordinator::tests::settings;

/// The heads of the requests so far, in lower case.
type Asked = Arc<Mutex<Vec<String>>>;

/// Answers each request with what `answer` makes of its head: the rest of the status line, and the body.
async fn serve<Body: Into<String> + Send>(
    answer: impl Fn(&str) -> (String, Body) + Send + 'static,
) -> (String, Asked) {
    serve_raw(move |head| {
        let (status, body) = answer(head);
        response(&status, &body.into())
    })
    .await
}

fn response(status: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "HTTP/1.1 {status}\r\netag: 1\r\nlast-modified: Thu, 01 Jan 2026 00:00:00 GMT\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
    )
}

/// Sends exactly what `answer` makes of each request's head, and closes the connection.
async fn serve_raw(mut answer: impl FnMut(&str) -> String + Send + 'static) -> (String, Asked) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let asked = Asked::default();
    let address = listener.local_addr().unwrap().to_string();
    let seen = asked.clone();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut bytes = Vec::new();
            // A greeting of TLS has no end of this kind.
            while !bytes.ends_with(b"\r\n\r\n") && bytes.first() != Some(&22) {
                bytes.push(stream.read_u8().await.unwrap());
            }
            let head = String::from_utf8_lossy(&bytes).to_lowercase();
            let text = answer(&head);
            seen.lock().unwrap().push(head);
            stream.write_all(text.as_bytes()).await.unwrap();
            let _ = stream.shutdown().await;
            let _ = stream.read_to_end(&mut bytes).await;
        }
    });
    (address, asked)
}

fn store(endpoint: &str, bucket: &str, proxies: Proxies) -> Store {
    Store::open(&location(endpoint, bucket), &proxies).unwrap()
}

fn location(endpoint: &str, bucket: &str) -> Location {
    let bag = [("endpoint", endpoint), ("access-key", "a"), ("secret-key", "s")];
    let bag = bag.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    Location::Bucket(Box::new(Bucket::read(&bag, &bag, bucket).unwrap()))
}

async fn why_no_put(endpoint: &str, proxies: Proxies) -> String {
    format!(
        "{:#}",
        store(endpoint, "b", proxies).writer(&settings(ClusterId(1), 0)).put("a", vec![]).await.unwrap_err()
    )
}

#[tokio::test]
async fn a_bucket_with_object_lock_gets_a_checksum_and_one_of_a_tenant_its_name_as_ceph_signs_it() {
    let status =
        |head: &str| if head.contains("\nx-amz-checksum-sha256:") { "200 OK" } else { "400 Bad Request" };
    let (address, asked) = serve(move |head| (status(head).to_owned(), "")).await;
    store(&format!("http://{address}"), "tenant:b", Proxies::default())
        .writer(&settings(ClusterId(1), 0))
        .put("a", vec![])
        .await
        .unwrap();
    assert!(asked.lock().unwrap()[0].starts_with("put /tenant%3ab/a "));
}

#[tokio::test]
async fn no_redirect_is_followed() {
    let (elsewhere, asked) = serve(|_| ("200 OK".to_owned(), "")).await;
    let moved = move |_: &str| (format!("307 Temporary Redirect\r\nlocation: http://{elsewhere}/b/a"), "");
    let told = why_no_put(&format!("http://{}", serve(moved).await.0), Proxies::default()).await;
    assert!(told.contains("correct the integrator's region or endpoint"), "{told}");
    assert!(asked.lock().unwrap().is_empty());
}

#[tokio::test]
async fn names_that_the_library_refuses_do_not_fail_a_list() {
    let list = "<ListBucketResult><Prefix></Prefix>\
        <Contents><Key>Icon&#xD;</Key><Size>0</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>\
        <Contents><Key>it&#39;s</Key><Size>0</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>\
        <CommonPrefixes><Prefix>//</Prefix></CommonPrefixes><CommonPrefixes><Prefix>../</Prefix></CommonPrefixes>\
        <CommonPrefixes><Prefix>etcd-1/</Prefix></CommonPrefixes></ListBucketResult>";
    let (address, _) = serve(move |_| ("200 OK".to_owned(), list)).await;
    let found = store(&format!("http://{address}"), "b", Proxies::default()).children("").await.unwrap();
    assert_eq!(found, (vec!["etcd-1".to_owned()], vec!["it's".to_owned()]));
}

#[tokio::test]
async fn errors_name_the_address_the_proxy_and_what_to_correct() {
    let (address, asked) = serve(|_| ("502 Bad Gateway".to_owned(), "")).await;
    let told = why_no_put(&address, Proxies::default()).await;
    assert!(
        told.contains(&format!("https://{address} (the server does not use TLS, so put http:// before")),
        "{told}"
    );
    // The name goes to the proxy, and is never resolved here.
    let proxies = Proxies { http: Some(format!("http://user:hidden@{address}")), ..Proxies::default() };
    let told = why_no_put("http://s3.invalid", proxies).await;
    assert!(told.contains(&format!("http://s3.invalid through the proxy {address} (")), "{told}");
    assert!(told.contains("juju-no-proxy") && !told.contains("hidden"), "{told}");
    assert!(asked.lock().unwrap().last().unwrap().contains("\nproxy-authorization: basic "));
}

fn container(address: &str) -> Store {
    let endpoint = format!("http://{address}/shop");
    let bag = [("endpoint", endpoint.as_str()), ("storage-account", "shop"), ("secret-key", "a2V5")];
    let bag = bag.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let location = Location::Container(Box::new(Container::read(&bag, &bag, "c").unwrap()));
    Store::open(&location, &Proxies::default()).unwrap()
}

#[tokio::test]
async fn a_missing_container_is_not_taken_for_a_missing_object() {
    let error =
        "<Error><Code>ContainerNotFound</Code><Message>It does not exist.\nRequestId:7</Message></Error>";
    let (address, asked) = serve(move |_| ("404 Not Found".to_owned(), error)).await;
    let told = format!("{:#}", container(&address).beginning("a", 1).await.unwrap_err());
    assert!(told.ends_with("the integrator's container): It does not exist. (ContainerNotFound)"), "{told}");
    assert!(asked.lock().unwrap()[0].contains("\nauthorization: sharedkey shop:"));
}

#[tokio::test]
async fn odd_names_in_a_container_do_not_fail_a_list() {
    let list = "<EnumerationResults><Blobs><BlobPrefix><Name>//</Name></BlobPrefix>\
        <BlobPrefix><Name>etcd-1/</Name></BlobPrefix></Blobs></EnumerationResults>";
    let (address, _) = serve(move |_| ("200 OK".to_owned(), list)).await;
    assert_eq!(container(&address).children("").await.unwrap().0, ["etcd-1"]);
}

/// A bucket that refuses every write, and whose objects all have this content.
async fn write_once(content: String) -> Store {
    let refusal = "<Error><Code>RetentionPolicyNotMet</Code><Message>No.</Message></Error>";
    let served = serve(move |head| match head.starts_with("get ") {
        true => ("200 OK".to_owned(), content.clone()),
        false => ("403 Forbidden".to_owned(), refusal.to_owned()),
    });
    store(&format!("http://{}", served.await.0), "b", Proxies::default())
}

#[tokio::test]
async fn a_refused_write_succeeds_only_if_the_object_has_exactly_its_bytes() {
    let settings = settings(ClusterId(1), 0);
    for length in [0, PART as usize] {
        let front = "x".repeat(length);
        let store = write_once(format!("{front}ab")).await;
        for end in ["ab", "a", "abc", "ac"] {
            let content = format!("{front}{end}");
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, &content).unwrap();
            let sum = store.writer(&settings).upload("a", file.reopen().unwrap(), drop).await;
            assert_eq!(sum.ok(), (end == "ab").then(|| crc32c::crc32c(content.as_bytes())), "{length} {end}");
        }
    }
}

#[tokio::test]
async fn a_locked_blob_is_a_refusal_that_names_the_policy_and_a_broken_connection_is_none() {
    let status = "202 Accepted\r\ncontent-type: multipart/mixed; boundary=b";
    let batch = "--b\r\nContent-ID: 0\r\n\r\nHTTP/1.1 409 The blob is immutable due to a policy.\r\n\r\n\r\n--b--\r\n";
    let (address, _) = serve(move |_| (status.to_owned(), batch)).await;
    let settings = settings(ClusterId(1), 0);
    let error = container(&address).writer(&settings).delete("a").await.unwrap_err();
    assert!(is_refusal(&error) && format!("{error:#}").contains("an immutability policy"), "{error:#}");
    let with_tls = store(&address, "b", Proxies::default());
    assert!(!is_refusal(&with_tls.writer(&settings).delete("a").await.unwrap_err()));
}

#[tokio::test]
async fn empty_pages_are_followed_unless_one_repeats() {
    let last =
        "<ListBucketResult><CommonPrefixes><Prefix>etcd-1/</Prefix></CommonPrefixes></ListBucketResult>";
    let empty = "<ListBucketResult><NextContinuationToken>t</NextContinuationToken></ListBucketResult>";
    let served = serve(move |head| {
        let ends = head.contains("continuation-token=t") && !head.contains("endless");
        ("200 OK".to_owned(), if ends { last } else { empty })
    });
    let store = store(&format!("http://{}", served.await.0), "b", Proxies::default());
    assert_eq!(store.children("").await.unwrap().0, ["etcd-1"]);
    assert_eq!(store.progress().to_string(), "listing the backup store: 0 objects up to page 1");
    let error = store.list("endless", "", |_, _| ControlFlow::Continue(())).await.unwrap_err();
    assert_eq!(format!("{error:#}"), "cannot list endless: the backup store returned the same page twice");
}

/// A bucket that answers every request with this status and error code.
async fn failing(status: &'static str, code: &'static str) -> Store {
    let body = format!("<Error><Code>{code}</Code><Message>No.</Message></Error>");
    let (address, _) = serve(move |_| (status.to_owned(), body.clone())).await;
    store(&format!("http://{address}"), "b", Proxies::default())
}

#[tokio::test]
async fn a_refused_listing_needs_the_operator_unless_the_store_is_busy_or_the_clock_is_wrong() {
    for (status, code, is_lasting) in [
        ("403 Forbidden", "AccessDenied", true),
        ("403 Forbidden", "UserSuspended", true),
        ("401 Unauthorized", "Unheard", true),
        ("400 Bad Request", "ExpiredToken", true),
        ("404 Not Found", "NoSuchBucket", true),
        ("403 Forbidden", "RequestTimeTooSkewed", false),
        ("400 Bad Request", "RequestTimeout", false),
        ("503 Service Unavailable", "SlowDown", false),
    ] {
        let error = failing(status, code).await.children("").await.unwrap_err();
        assert_eq!(denies_access(&error), is_lasting, "{status} {code}");
    }
}

#[tokio::test]
async fn a_bucket_in_another_region_needs_the_operator() {
    for (status, code) in [
        ("400 Bad Request", "AuthorizationHeaderMalformed"),
        ("400 Bad Request", "IllegalLocationConstraintException"),
        ("301 Moved Permanently", "PermanentRedirect"),
        ("307 Temporary Redirect", "TemporaryRedirect"),
    ] {
        let error = failing(status, code).await.children("").await.unwrap_err();
        assert!(denies_access(&error), "{code}");
        assert!(format!("{error:#}").contains("correct the integrator's region"), "{error:#}");
    }
}

#[tokio::test]
async fn a_container_tells_a_wrong_clock_from_a_wrong_key_only_by_a_detail() {
    for (detail, is_lasting) in [("Request date header too old", false), ("The MAC signature differs", true)]
    {
        let body = format!(
            "<Error><Code>AuthenticationFailed</Code><Message>No.</Message>\
             <AuthenticationErrorDetail>{detail}</AuthenticationErrorDetail></Error>"
        );
        let (address, _) = serve(move |_| ("403 Forbidden".to_owned(), body.clone())).await;
        let error = container(&address).children("").await.unwrap_err();
        assert_eq!(denies_access(&error), is_lasting, "{detail}");
    }
}

#[tokio::test]
async fn an_upload_that_may_succeed_at_the_next_attempt_is_not_refused() {
    for (status, code, is_lasting) in [
        ("403 Forbidden", "AccessDenied", true),
        ("507 Insufficient Storage", "XMinioStorageFull", true),
        ("400 Bad Request", "XMinioAdminBucketQuotaExceeded", true),
        ("400 Bad Request", "RequestTimeout", false),
        ("400 Bad Request", "IncompleteBody", false),
        ("409 Conflict", "OperationAborted", false),
        ("503 Service Unavailable", "SlowDown", false),
        ("524 A Timeout Occurred", "Unheard", false),
    ] {
        let store = failing(status, code).await;
        let error = store.writer(&settings(ClusterId(1), 0)).put("a", vec![]).await.unwrap_err();
        assert_eq!(is_lasting_refusal(&error), is_lasting, "{status} {code}");
    }
}

#[tokio::test]
async fn a_bucket_that_is_still_full_after_a_lower_retention_gets_other_advice() {
    for (code, advice) in
        [("XMinioAdminBucketQuotaExceeded", "(raise the bucket's quota"), ("InvalidAccessKeyId", "keys")]
    {
        let store = failing("400 Bad Request", code).await;
        let error = store.writer(&settings(ClusterId(1), 0)).put("a", vec![]).await.unwrap_err();
        assert_eq!(format!("{error:#}").contains("apply-retention"), code.contains("Quota"), "{error:#}");
        let text = format!("{:#}", super::without_retention_advice(error));
        assert!(text.contains(advice) && text.contains(code) && !text.contains("apply-retention"), "{text}");
    }
}

#[test]
fn a_directory_that_is_still_full_after_a_lower_retention_gets_only_the_other_advice() {
    let full = super::StoreFull { cause: anyhow::anyhow!("no space; free some space"), missing_bytes: 1 };
    let error = anyhow::Error::new(full).context("cannot store the backup");
    assert!(format!("{error:#}").ends_with("create-backup apply-retention=true"), "{error:#}");
    assert_eq!(format!("{:#}", super::without_retention_advice(error)), "no space; free some space");
}
