//! Calls that the client library cannot make: a watch whose messages are read piece by piece, the server's time
//! and its metrics.
//!
//! One message of a watch may have a thousand revisions, or all keys of one deletion, and the library would hold it
//! whole. etcd can cut messages into fragments, but takes minutes for a large one.

use std::time::UNIX_EPOCH;

use etcd_client::proto::PbWatchResponse;
use futures_util::FutureExt as _;
use http_body_util::{BodyExt as _, Full, Limited};
use prost::Message as _;
use prost::bytes::Bytes;
use tonic::Status;
use tonic::body::Body;
use tonic::client::GrpcService as _;

use super::client::Client;
use super::error::Error;
use super::tuning::REQUEST_BYTES_MAX;

/// Bytes; more than etcd accepts in one request, and so in one event.
const FIELD_MAX: usize = REQUEST_BYTES_MAX + (1 << 20);
/// Bytes; a server's metrics take a few hundred kilobytes.
const METRICS_MAX: usize = 16 << 20;
/// Bytes; a watch reads no further ahead than this.
const AHEAD_MAX: usize = 1 << 20;
/// Each message of gRPC follows a flag and its length.
const PREFIX: usize = 5;

/// The part of etcd's `WatchRequest` that is used here; the library keeps its own to itself.
#[derive(prost::Message)]
struct WatchRequest {
    #[prost(message, optional, tag = 1)]
    create: Option<Create>,
}

#[derive(prost::Message)]
struct Create {
    #[prost(bytes = "vec", tag = 1)]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    range_end: Vec<u8>,
    #[prost(int64, tag = 3)]
    start_revision: i64,
}

impl Client {
    async fn request(
        &self,
        call: &'static str,
        request: http::request::Builder,
        body: Vec<u8>,
    ) -> Result<http::Response<Body>, Error> {
        let send = async |_| {
            let mut channel = self.channel().await?.connect_lazy();
            let request =
                request.version(http::Version::HTTP_2).body(Body::new(Full::new(Bytes::from(body))));
            let request = request.map_err(|error| Status::from_error(error.into()))?;
            std::future::poll_fn(|context| channel.poll_ready(context)).await?;
            Ok(channel.call(request).await.map_err(|error| Status::from_error(error.into()))?)
        };
        self.call(call, send).await
    }

    /// The server's time in milliseconds since 1970, to half a second: only the date of an HTTP answer tells it.
    pub async fn clock_ms(&self) -> Result<u64, Error> {
        let call = "a clock request";
        let answer = self.request(call, http::Request::get("/version"), Vec::new()).await?;
        let date = answer.headers().get(http::header::DATE).and_then(|date| date.to_str().ok());
        let since =
            date.and_then(|date| httpdate::parse_http_date(date).ok()?.duration_since(UNIX_EPOCH).ok());
        let found = since.map(|since| since.as_secs() * 1000 + 500);
        self.call(call, async |_| Ok(found.ok_or_else(|| Status::unknown("the response has no date"))?)).await
    }

    /// The server's metrics, in Prometheus' text format.
    pub async fn metrics(&self) -> Result<String, Error> {
        let call = "a metrics request";
        let answer = self.request(call, http::Request::get("/metrics"), Vec::new()).await?;
        let body = Limited::new(answer.into_body(), METRICS_MAX);
        let whole = self.call(call, async |_| Ok(body.collect().await.map_err(Status::from_error)?)).await?;
        Ok(String::from_utf8_lossy(&whole.to_bytes()).into_owned())
    }

    /// A watch on all keys, on a connection of its own.
    pub(super) async fn watch_from(&self, start_revision: i64) -> Result<Watch, Error> {
        let create = Some(Create { key: vec![0], range_end: vec![0], start_revision });
        let message = WatchRequest { create }.encode_to_vec();
        let body = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
        let request = http::Request::post("/etcdserverpb.Watch/Watch");
        let request = request.header("content-type", "application/grpc").header("te", "trailers");
        let (head, body) = self.request("watch", request, body).await?.into_parts();
        Ok(Watch { body, status: Status::from_header_map(&head.headers), unread: Vec::new(), at: 0, left: 0 })
    }
}

/// An open watch.
#[derive(Debug)]
pub(super) struct Watch {
    body: Body,
    /// With which the server has ended it.
    status: Option<Status>,
    /// What has arrived, of which all from `at` on is unread.
    unread: Vec<u8>,
    at: usize,
    /// The bytes that the present message has left.
    left: usize,
}

impl Watch {
    /// The next field of a message as a response of its own, and whether the message ends there. `None` until enough
    /// has been [received](Watch::receive).
    pub fn field(&mut self) -> Result<Option<(PbWatchResponse, bool)>, Status> {
        while self.left == 0 {
            let Some([_, length @ ..]) = self.unread[self.at..].first_chunk::<PREFIX>() else {
                return Ok(None);
            };
            (self.left, self.at) = (u32::from_be_bytes(*length) as usize, self.at + PREFIX);
        }
        // Every field of a response has a key of one byte, and then a number, or a length and as many bytes.
        let unread = &self.unread[self.at..];
        let Some(end) = unread.iter().skip(1).take(10).position(|byte| *byte < 0x80).map(|at| at + 2) else {
            return if unread.len() > 10 { Err(garbled()) } else { Ok(None) };
        };
        let length = match unread[0] & 0x87 {
            0 => end,
            2 => prost::decode_length_delimiter(&unread[1..end]).map_err(|_| garbled())?.saturating_add(end),
            _ => return Err(garbled()),
        };
        if length > self.left.min(FIELD_MAX) {
            return Err(garbled());
        }
        let Some(field) = unread.get(..length) else { return Ok(None) };
        let response = PbWatchResponse::decode(field).map_err(|_| garbled())?;
        (self.left, self.at) = (self.left - length, self.at + length);
        Ok(Some((response, self.left == 0)))
    }

    /// Shows `see` the leases of the coming events that have arrived already, until it returns false. The events stay
    /// unread, and so does an error after them.
    pub fn peek_leases(&mut self, mut see: impl FnMut(i64) -> bool) {
        while self.status.is_none() && self.unread.len() - self.at < AHEAD_MAX {
            let Some(received) = self.receive().now_or_never() else { break };
            if let Err(status) = received {
                self.status = Some(status);
            }
        }
        let Watch { at, left, .. } = *self;
        while let Ok(Some((field, _))) = self.field() {
            let mut pairs = field.events.iter().flat_map(|event| &event.kv);
            if !pairs.all(|pair| see(pair.lease)) {
                break;
            }
        }
        self.at = at;
        self.left = left;
    }

    /// Waits for more bytes. Nothing is lost if it is cancelled.
    pub async fn receive(&mut self) -> Result<(), Status> {
        let closed = || Status::unavailable("the server closed the watch");
        let frame = self.body.frame().await.ok_or_else(|| self.status.clone().unwrap_or_else(closed))??;
        self.unread.drain(..std::mem::take(&mut self.at));
        match frame.into_data() {
            Ok(bytes) => self.unread.extend_from_slice(&bytes),
            Err(frame) => self.status = frame.trailers_ref().and_then(Status::from_header_map),
        }
        Ok(())
    }
}

fn garbled() -> Status {
    Status::internal("the server sent an invalid watch response")
}
