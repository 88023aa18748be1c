//! Keeps other programs' names from failing a listing: the library refuses a whole answer for one name that it would
//! not have written, such as one with a line break or with two slashes.

use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Limited};
use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService};

/// The most bytes of an answer, which has up to 5,000 names of up to a kilobyte each, with their properties.
const ANSWER_MAX: usize = 16 << 20;
/// The elements for objects and folders in the answers of S3 and of Azure, each with the field that has its name.
const NAMED: [(&str, &str); 4] =
    [("Contents", "Key"), ("CommonPrefixes", "Prefix"), ("Blob", "Name"), ("BlobPrefix", "Name")];

/// An HTTP client that takes the names that the library would refuse out of the answers to listings.
#[derive(Debug)]
pub(super) struct Sifting(pub reqwest::Client);

impl HttpService for Sifting {
    fn call<'a: 'b, 'b>(&'a self, request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            let query = request.uri().query().unwrap_or_default();
            let is_list = query.contains("list-type=2") || query.contains("comp=list");
            let response = self.0.call(request).await?;
            if !is_list || !response.status().is_success() {
                return Ok(response);
            }
            let (head, body) = response.into_parts();
            let body = Limited::new(body, ANSWER_MAX).collect().await;
            let body = body
                .map_err(|error| HttpError::new(HttpErrorKind::Interrupted, std::io::Error::other(error)))?;
            let mut text = String::from_utf8_lossy(&body.to_bytes()).into_owned();
            for (element, field) in NAMED {
                text = without_odd(&text, element, field);
            }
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
        match part.split_once(&close) {
            Some((_, after)) if name.is_some_and(is_odd) => kept += after,
            _ => kept.extend([&open, part]),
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
