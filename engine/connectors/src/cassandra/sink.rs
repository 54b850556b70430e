//! The idempotent Cassandra sink: each output upserts the row of its key, and a deletion writes a
//! tombstone.
//!
//! Writes are sent concurrently and reported in order. A flush waits for all earlier writes, as in
//! Flink's `CassandraSinkBase`.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, ComponentId};
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::output;
use stormglass_cluster::connector::output::OutputId;
use stormglass_cluster::connector::sink::{SinkBatch, SinkContext, SinkProgress, SinkWriter};
use stormglass_cluster::probes::Probe;
use stormglass_sim::time::{Instant, Span};

use super::driver::{self, ClockTimestamps};
use super::message::{TableCall, TableReply, TableRequest, TableRequestId};
use super::model::cell::{StoredCell, WriteTime};
use super::model::rows::{LatestRows, RowKey};
use super::model::settings::{TableSettings, TimestampSource};

const TIMEOUT_CHECK_INTERVAL: Span = Span::millis(100);

/// The writes of one sink task in one generation.
#[derive(Clone, Debug, Default)]
pub(super) struct RowWriter {
    settings: TableSettings,
    table: ComponentId,
    timestamps: ClockTimestamps,
    /// Writes that are unanswered, or wait for the replies to earlier ones.
    pending: VecDeque<PendingWrite>,
    is_timer_set: bool,
}

#[derive(Clone, Debug)]
struct PendingWrite {
    /// Sequence number of the first output.
    number: u32,
    outputs: Vec<OutputId>,
    /// Rows to write; `None` once they are acknowledged.
    rows: Option<LatestRows>,
    attempts: u32,
    retry_at: Instant,
    /// Flush that is complete with this write.
    flush: Option<CheckpointId>,
}

impl RowWriter {
    pub(super) fn new(settings: TableSettings, table: ComponentId) -> Self {
        RowWriter { settings, table, ..RowWriter::default() }
    }

    /// Sends the writes from index `first` on that are new or have timed out.
    fn send_due(&mut self, first: usize, cx: &mut SinkContext) {
        let now = cx.host().now();
        for write in self.pending.range_mut(first..).filter(|write| write.retry_at <= now) {
            let Some(rows) = write.rows.clone() else { continue };
            let request = TableRequestId { epoch: 0, number: write.number };
            let call = TableCall { request, operation: TableRequest::Write(rows) };
            if write.attempts > 0 {
                cx.host().probe(Probe::RequestTimedOut);
            }
            driver::send(call, write.attempts, cx);
            (write.attempts, write.retry_at) = (write.attempts + 1, now + self.settings.timeout);
        }
        if !self.pending.is_empty() && !core::mem::replace(&mut self.is_timer_set, true) {
            cx.set_timer(TIMEOUT_CHECK_INTERVAL, 0);
        }
    }

    fn on_reply(&mut self, reply: &TableReply, cx: &mut SinkContext) {
        let write = self.pending.iter_mut().find(|write| write.number == reply.request.number);
        let Some(rows) = write.and_then(|write| write.rows.take()) else { return };
        driver::observe_acknowledged(&rows, cx);
        while let Some(write) = self.pending.pop_front_if(|write| write.rows.is_none()) {
            // Any commit number will do: only transactional outputs use it.
            output::visible(&write.outputs, 1, cx.host());
            cx.report(SinkProgress::Accepted(write.outputs.len() as u32));
            if let Some(flush) = write.flush {
                cx.report(SinkProgress::Flushed(flush));
            }
        }
    }
}

impl SinkWriter for RowWriter {
    fn write(&mut self, batch: &SinkBatch, cx: &mut SinkContext) {
        let (now, mut rows) = (driver::second(cx), LatestRows::default());
        let table = driver::table_of(self.table, cx);
        let ttl = self.settings.time_to_live.map(|ttl| (ttl.as_nanos() / 1_000_000_000) as i64);
        for (id, (_, values)) in batch.ids().zip(batch.data.batch.iter()) {
            let timestamp = match self.settings.timestamps {
                TimestampSource::Number => {
                    i64::from(id.generation.0) << 32 | i64::from(id.sequence)
                }
                TimestampSource::Clock => self.timestamps.next(cx),
            };
            let written = WriteTime { timestamp, expires: ttl.map(|ttl| now + ttl) };
            let value = (!batch.is_deletion(values)).then(|| driver::encode(values));
            rows.write(RowKey { table, key: id.key }, StoredCell { written, value });
        }
        driver::observe_written(&rows, cx);
        cx.await_acceptance(batch.len() as u32);
        self.pending.push_back(PendingWrite {
            number: batch.first_sequence,
            outputs: batch.ids().collect(),
            rows: Some(rows),
            attempts: 0,
            retry_at: Instant::ZERO,
            flush: None,
        });
        self.send_due(self.pending.len() - 1, cx);
    }

    fn flush(&mut self, checkpoint: CheckpointId, _: &mut SinkContext) -> bool {
        // The flush completes with the newest pending write. Without one, there is nothing to wait
        // for.
        self.pending.back_mut().map(|last| last.flush = Some(checkpoint)).is_some()
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SinkContext) {
        match event {
            ClientEvent::Reply { message, .. } => {
                if let Some(reply) = message.body() {
                    self.on_reply(reply, cx);
                }
            }
            ClientEvent::Timer(_) => {
                self.is_timer_set = false;
                self.send_due(0, cx);
            }
            ClientEvent::Disconnected { .. } => {}
        }
    }
}
