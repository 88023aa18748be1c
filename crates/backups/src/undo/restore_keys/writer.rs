//! Writes the changes of a run in as few transactions as etcd's limits allow. Pure.

use anyhow::Result;
use etcd_charm_ports::etcd::{self, Batcher, Receipt, Swap};

use super::apply::Run;
use super::backend::Backend;
use super::receipts::Receipts;
use crate::undo::keys::selection::shown;

/// Where a run leaves its receipts, and the lease with which they end.
pub(super) struct ReceiptSeries<'a> {
    pub receipts: &'a Receipts,
    pub lease: i64,
}

pub(super) struct Writer<'a, B: Backend> {
    run: &'a Run<'a, B>,
    series: Option<ReceiptSeries<'a>>,
    batcher: Batcher<Swap>,
    batches: u64,
    /// How many changes etcd has confirmed.
    pub made: u64,
}

impl<'a, B: Backend> Writer<'a, B> {
    pub fn new(run: &'a Run<'a, B>, series: Option<ReceiptSeries<'a>>) -> Writer<'a, B> {
        Writer { run, series, batcher: Batcher::new(run.backend.limits()), batches: 0, made: 0 }
    }

    /// The change may wait for further ones, until [`Writer::flush`].
    pub async fn add(&mut self, swap: Swap) -> Result<()> {
        let Some(batch) = self.batcher.add(swap.request_bytes(), swap) else { return Ok(()) };
        self.send(batch).await
    }

    pub async fn flush(&mut self) -> Result<()> {
        let Some(batch) = self.batcher.take() else { return Ok(()) };
        self.send(batch).await
    }

    /// A value that only just fitted into a plain put must not hold up the keys after it, so its key is noted and left
    /// out.
    async fn send(&mut self, swaps: Vec<Swap>) -> Result<()> {
        self.batches += 1;
        let receipt = self.series.as_ref().map(|&ReceiptSeries { receipts, lease }| Receipt {
            key: receipts.key(self.run.request.begun, lease, self.batches),
            lease,
        });
        let only = (swaps.len() == 1).then(|| shown(&swaps[0].key));
        match (self.run.backend.swap(swaps, receipt).await, only) {
            (Err(error), Some(key)) if matches!(error.downcast_ref(), Some(etcd::Error::RequestTooLarge)) => {
                self.run.too_large.get_or_init(|| key);
            }
            (made, _) => self.made += made?,
        }
        Ok(())
    }
}
