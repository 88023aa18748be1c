//! Keeps other programs' names from failing a listing: the library refuses a whole answer for one name that it would
//! not have written, such as one with a line break or with two slashes.

use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Limited};
use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService};

/// The most bytes of an answer, which has a thousand names of up to a kilobyte each.
const ANSWER_MAX: usize = 8 << 20;

/// An HTTP client that takes the names that the library would refuse out of the answers to listings.
#[derive(Debug)]
pub(super) struct Sifting(pub reqwest::Client);

impl HttpService for Sifting {
    fn call<'a: 'b, 'b>(&'a self, request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            let is_list = request.uri().query().is_some_and(|query| query.contains("list-type=2"));
            let response = self.0.call(request).await?;
            if !is_list || !response.status().is_success() {
                return Ok(response);
            }
            let (head, body) = response.into_parts();
            let body = Limited::new(body, ANSWER_MAX).collect().await;
            let body = body
                .map_err(|error| HttpError::new(HttpErrorKind::Interrupted, std::io::Error::other(error)))?;
            let text = String::from_utf8_lossy(&body.to_bytes()).into_owned();
            let text = without_odd(&without_odd(&text, "Contents", "Key"), "CommonPrefixes", "Prefix");
            Ok(HttpResponse::from_parts(head, text.into()))
        })
    }
}

/// The XML without those of its `element`s whose `field` is an odd name.
fn without_odd(xml: &str, element: &str, field: &str) -> String {
    let [open, close, start] = [format!("<{element}>"), format!("</{element}>"), format!("<{field}>")];
    let mut parts = xml.split(&open);
    let mut kept = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let name = part.split_once(&start).and_then(|(_, rest)| rest.split('<').next());
        match part.split_once(&close).filter(|_| name.is_some_and(is_odd)) {
            Some((_, after)) => kept += after,
            None => kept.extend([&open, part]),
        }
    }
    kept
}

fn is_odd(name: &str) -> bool {
    let code =
        |text: &str| text.strip_prefix('x').map_or(text.parse(), |hex| u32::from_str_radix(hex, 16)).ok();
    let mut escaped =
        name.split("&#").skip(1).map(|rest| code(rest.split(';').next()?).and_then(char::from_u32));
    name.contains(char::is_control)
        || escaped.any(|character| character.is_none_or(char::is_control))
        || name.strip_suffix('/').unwrap_or(name).split('/').any(|part| matches!(part, "" | "." | ".."))
}
