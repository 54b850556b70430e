//! The Kafka sink, modeled on `KafkaSink` of Flink's Kafka connector 3.4.
//!
//! * A transactional sink writes one transaction per checkpoint and task, each with a transactional
//!   id of its own. A refused record fails the job. A refused commit only loses its records.
//! * A plain sink appends its records, so a restore causes duplicates.
//! * An idempotent sink writes to a compacted topic, as with Flink's `upsert-kafka`.
//! * An aggregating sink writes the sums of a [micro-batch](stormglass_cluster::micro_batches) at
//!   its end.
//!
//! With several brokers, its producer follows the leaders. With a single broker, losing it fails
//! the job.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::CheckpointId;
use stormglass_api::topology::Delivery;
use stormglass_api::value::Value;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::sink::{
    Committable, SinkBatch, SinkCommitter, SinkContext, SinkProgress, SinkWriter,
};
use stormglass_cluster::micro_batches::batch_sums::OpenSums;
use stormglass_cluster::micro_batches::spouts::SpoutKind;
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::model::sink_output::SinkOutput;
use stormglass_cluster::model::sums::BatchUpdate;
use stormglass_cluster::observation::Observation;

use super::bugs;
pub use super::messages::{LostTransaction, SinkReply, SinkRequest, TransactionalId};
use super::producer::SinkProducer;
use super::settings::KafkaSettings;

/// Number of buffered records at which a transaction's records are sent before its pre-commit.
const BUFFER_RECORDS: usize = 2_000;
/// The sink asks for an acknowledgement once per this many records. With at-most-once delivery it
/// asks with every request.
const ACK_EVERY: u32 = 1_000;

#[derive(Clone, Debug, Default)]
pub(super) struct TopicWriter {
    settings: KafkaSettings,
    /// `None` with a sole broker, and until the sink is opened.
    producer: Option<SinkProducer>,
    /// Transaction of the records since the last flush, if there are any.
    unflushed: Option<TransactionalId>,
    buffer: Vec<SinkBatch>,
    buffered_records: usize,
    /// Number of records sent since the last request for an acknowledgement.
    unacknowledged: u32,
    /// Sums of an aggregating sink, and its records since the last barrier.
    sums: Option<(OpenSums, Vec<SinkOutput>)>,
}

impl TopicWriter {
    pub(super) fn new(delivery: Delivery, settings: KafkaSettings) -> Self {
        let sums = (delivery == Delivery::Aggregating).then(Default::default);
        TopicWriter { sums, settings, ..TopicWriter::default() }
    }

    /// Sends a request directly to a sole broker, or else through the producer.
    fn send(&mut self, request: SinkRequest, cx: &mut SinkContext) {
        if cx.nodes().len() == 1 {
            return cx.send(request);
        }
        let connect = || SinkProducer::connect(&self.settings, cx);
        self.producer.get_or_insert_with(connect).send(&request, cx);
    }

    /// Ends a micro-batch, possibly again. An empty one is written too, because an earlier attempt
    /// may have written something.
    fn end_batch(&mut self, barrier: Barrier, cx: &mut SinkContext) -> Option<SinkRequest> {
        let (sums, records) = self.sums.as_mut()?;
        let sums = sums.end_batch(barrier.base);
        let settings = cx.cluster().recovery.micro_batches().copied().unwrap_or_default();
        let is_renumbered = settings.spout == SpoutKind::Plain
            || cx.host().bug(stormglass_cluster::micro_batches::bugs::BATCH_RENUMBERED);
        let spout = if is_renumbered { SpoutKind::Plain } else { settings.spout };
        let batch = spout.txid(barrier);
        let update = BatchUpdate { task: cx.id().task, batch, kind: settings.state, sums };
        Some(SinkRequest::Aggregate(Arc::new(update), core::mem::take(records)))
    }
}

/// Reports the transactions that the broker has lost, and fails the sink if its request was
/// refused.
fn on_result(lost: &[LostTransaction], is_refused: bool, cx: &mut SinkContext) {
    for &LostTransaction { id, checkpoint, records, age } in lost {
        let TransactionalId { task, generation, .. } = id;
        let lost = Observation::TransactionLost { task, generation, checkpoint, records, age };
        cx.host().observe(lost);
    }
    if is_refused && cx.host().bug(bugs::FENCED_SINK_CONTINUES) {
        cx.report(SinkProgress::Accepted(u32::MAX));
    } else if is_refused {
        cx.fail();
    }
}

impl SinkWriter for TopicWriter {
    fn open(&mut self, cx: &mut SinkContext) {
        self.recover(&[], cx);
    }

    /// Sends the first batch of a transaction at once, which begins it at the broker.
    fn write(&mut self, batch: &SinkBatch, cx: &mut SinkContext) {
        if let Some((sums, records)) = &mut self.sums {
            records.extend(batch.data.batch.heads().map(SinkOutput::new));
            for (key, (_, values)) in batch.keys.iter().zip(batch.data.batch.iter()) {
                sums.add(*key, values.last().and_then(Value::as_int).unwrap_or(0));
            }
            return;
        }
        if batch.is_empty() {
            return;
        }
        let has_begun = self.unflushed.replace(TransactionalId::of(batch)).is_some();
        self.buffer.push(batch.clone());
        self.buffered_records += batch.len();
        if batch.delivery.is_transactional() && has_begun && self.buffered_records < BUFFER_RECORDS
        {
            return;
        }
        let records = core::mem::take(&mut self.buffered_records) as u32;
        cx.await_acceptance(records);
        self.unacknowledged += records;
        let is_due = self.unacknowledged >= ACK_EVERY || cx.cluster().recovery.is_at_most_once();
        let ack = if is_due { core::mem::take(&mut self.unacknowledged) } else { 0 };
        let batches = core::mem::take(&mut self.buffer);
        self.send(SinkRequest::Produce(batches, ack), cx);
    }

    fn flush(&mut self, checkpoint: CheckpointId, cx: &mut SinkContext) -> bool {
        match cx.barrier().and_then(|barrier| self.end_batch(barrier, cx)) {
            Some(sums) => self.send(sums, cx),
            None if self.unflushed.take().is_none() => return false,
            None => {}
        }
        self.send(SinkRequest::Flush(checkpoint), cx);
        true
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SinkContext) {
        if let Some(producer) = &mut self.producer {
            if let Some(result) = producer.on_event(event, cx) {
                on_result(&result.lost, result.is_refused, cx);
            }
            return;
        }
        let ClientEvent::Reply { message, .. } = event else { return cx.fail() };
        let reply: &SinkReply = message.body().expect("the broker sends nothing else");
        on_result(&reply.lost, reply.progress.is_none(), cx);
        if let Some(progress) = reply.progress {
            cx.report(progress);
        }
    }

    fn committer(&mut self) -> Option<&mut dyn SinkCommitter> {
        Some(self)
    }
}

impl SinkCommitter for TopicWriter {
    fn prepare_commit(
        &mut self,
        checkpoint: CheckpointId,
        cx: &mut SinkContext,
    ) -> Vec<Committable> {
        let Some(id) = self.unflushed.take() else { return Vec::new() };
        self.buffered_records = 0;
        let batches = core::mem::take(&mut self.buffer);
        self.send(SinkRequest::PreCommit(id, checkpoint, batches), cx);
        Vec::from([Committable::new(checkpoint, &id)])
    }

    fn commit(&mut self, checkpoint: CheckpointId, due: &[Committable], cx: &mut SinkContext) {
        let ids = due.iter().map(Committable::value).collect();
        self.send(SinkRequest::Commit(checkpoint, ids), cx);
    }

    fn recover(&mut self, restored: &[Committable], cx: &mut SinkContext) {
        self.send(SinkRequest::Recover(restored.iter().map(Committable::value).collect()), cx);
    }
}
