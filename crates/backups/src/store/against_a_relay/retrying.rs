//! A command's retries against a store that fails.

use super::*;

const BUSY: &str = "<Error><Code>SlowDown</Code><Message>Wait.</Message></Error>";
const LISTING: &str =
    "<ListBucketResult><CommonPrefixes><Prefix>etcd-1/</Prefix></CommonPrefixes></ListBucketResult>";

/// A command's client, and the notices that it has shown.
struct Command {
    store: Store,
    notices: Arc<Mutex<Vec<String>>>,
}

impl Command {
    fn new(endpoint: &str, proxies: &Proxies, period: Duration) -> Command {
        let notices = Arc::<Mutex<Vec<String>>>::default();
        let shown = notices.clone();
        let mut retries = Retries::for_command(Front::Charm, move |line| shown.lock().unwrap().push(line));
        let Retries::Command(command) = &mut retries else { unreachable!() };
        command.period = period;
        Command { store: Store::with_retries(&location(endpoint, "b"), proxies, retries).unwrap(), notices }
    }

    /// A client of a store that sends these responses in turn.
    async fn with_responses(responses: Vec<String>, period: Duration) -> Command {
        let mut responses = responses.into_iter();
        let (address, _) = serve_raw(move |_| responses.next().unwrap()).await;
        Command::new(&format!("http://{address}"), &Proxies::default(), period)
    }

    fn notices(&self) -> String {
        self.notices.lock().unwrap().join("\n")
    }
}

fn without_last_two_bytes(mut response: String) -> String {
    response.truncate(response.len() - 2);
    response
}

#[tokio::test]
async fn a_busy_store_a_closed_connection_and_a_truncated_listing_are_retried() {
    let listing = response("200 OK", LISTING);
    let responses =
        vec![response("503 Busy", BUSY), String::new(), without_last_two_bytes(listing.clone()), listing];
    let command = Command::with_responses(responses, PATIENCE).await;
    assert_eq!(command.store.children("").await.unwrap().0, ["etcd-1"]);
    let notices = command.notices();
    assert!(notices.starts_with("retrying") && notices.contains("busy or unavailable): Wait."), "{notices}");
}

/// Without an ETag the library does not resume, as in a download that has run for minutes.
#[tokio::test]
async fn a_download_is_resumed_at_the_byte_where_it_broke_off() {
    for etag in ["etag: 1\r\n", ""] {
        let responses = vec![
            without_last_two_bytes(response("200 OK", "abcde")).replace("etag: 1\r\n", etag),
            response("503 Busy", BUSY),
            response("206 Partial Content\r\ncontent-range: bytes 3-4/5", "de"),
        ];
        let command = Command::with_responses(responses, PATIENCE).await;
        assert_eq!(command.store.beginning("a", 9).await.unwrap(), b"abcde");
        assert!(command.notices().starts_with("retrying"));
    }
}

#[tokio::test]
async fn retries_end_and_later_requests_get_less_time_until_one_succeeds() {
    let responses = vec![
        response("503 Busy", BUSY),
        response("200 OK", "abcde"),
        without_last_two_bytes(response("200 OK", "abcde")),
    ];
    let store = Command::with_responses(responses, Duration::ZERO).await.store;
    assert!(format!("{:#}", store.beginning("a", 9).await.unwrap_err()).contains("SlowDown"));
    assert!(store.retries.timeout() < PATIENCE);
    store.beginning("a", 9).await.unwrap();
    assert_eq!(store.retries.timeout(), PATIENCE);
    assert!(store.beginning("a", 9).await.is_err());
}

#[tokio::test]
async fn wrong_credentials_and_settings_are_not_retried() {
    for (status, endpoint) in [
        ("403 Forbidden", "http://ADDRESS"),
        ("301 Moved Permanently", "http://ADDRESS"),
        ("200 OK", "https://ADDRESS"),
        // Only this request goes through the proxy, so its name is never resolved.
        ("407 Proxy Authentication Required", "https://s3.invalid"),
    ] {
        let (address, asked) = serve(move |_| (status.to_owned(), "")).await;
        let proxies = Proxies { https: Some(address.clone()), ..Proxies::default() };
        let command = Command::new(&endpoint.replace("ADDRESS", &address), &proxies, PATIENCE);
        assert!(command.store.children("").await.is_err());
        assert_eq!(command.notices(), "");
        assert_eq!(asked.lock().unwrap().len(), 1, "{status}");
    }
}

#[tokio::test]
async fn a_report_gives_up_on_a_busy_store_after_two_retries() {
    let (address, asked) = serve(|_| ("503 Busy".to_owned(), BUSY)).await;
    let location = location(&format!("http://{address}"), "b");
    let store = Store::with_retries(&location, &Proxies::default(), Retries::Report).unwrap();
    assert!(format!("{:#}", store.children("").await.unwrap_err()).contains("SlowDown"));
    assert_eq!(asked.lock().unwrap().len(), 3);
}
