//! Records every revision of a cluster in segments.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::catalog::Segment;
use super::segment::Open;
use crate::clock;
use crate::etcd::Client;

/// A segment is closed this long after its first revision, which leaves as much for the upload within the
/// promised 10 s.
const OPEN_FOR: Duration = Duration::from_secs(4);
/// How often a quiet recorder looks at the time, and at whether it should go on.
const TICK: Duration = Duration::from_millis(500);

/// Passes everything after this revision to `keep`, for as long as `goes_on`. What it has by then, or at an error
/// of etcd, is passed on too.
pub(super) async fn record(
    (client, after): (&Client, i64),
    recipients: &[String],
    goes_on: impl Fn() -> bool,
    mut keep: impl FnMut(Segment, Vec<u8>) -> Result<()>,
) -> Result<()> {
    let mut history = client.history(after).await?;
    let mut close = |open: Option<(Open, Instant)>| match open {
        Some((open, _)) => open.close(recipients).and_then(|(segment, object)| keep(segment, object)),
        None => Ok(()),
    };
    let mut open: Option<(Open, Instant)> = None;
    while goes_on() {
        let revisions = match history.next(TICK, clock::now_ms).await {
            Ok(revisions) => revisions,
            Err(error) => return close(open).and(Err(error.into())),
        };
        for revision in revisions {
            if !open.as_mut().is_some_and(|(open, _)| open.add(&revision)) {
                close(open.replace((Open::new(&revision), Instant::now())))?;
            }
        }
        close(open.take_if(|(_, since)| since.elapsed() >= OPEN_FOR))?;
    }
    close(open)
}
