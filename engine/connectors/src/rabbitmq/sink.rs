//! The RabbitMQ sink: at-least-once publishing with publisher confirms.
//!
//! A message is kept until the broker confirms it, and is published again after a lost connection.
//! A flush, at a checkpoint or for acks, waits for the confirmations of all earlier messages.

use alloc::collections::VecDeque;

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::sink::{SinkBatch, SinkContext, SinkProgress, SinkWriter};
use stormglass_cluster::probes::Probe;
use stormglass_sim::time::Span;

use super::bugs;

const RECONNECT_DELAY: Span = Span::millis(200);

#[derive(Clone, Debug, Default)]
pub(super) struct Publisher {
    /// Batches in order, each with the newest flush that directly follows it.
    unconfirmed: VecDeque<(SinkBatch, Option<CheckpointId>)>,
    is_disconnected: bool,
}

impl Publisher {
    fn on_confirmed(&mut self, cx: &mut SinkContext) {
        let (batch, flush) = self.unconfirmed.pop_front().expect("each batch is confirmed once");
        cx.report(SinkProgress::Accepted(batch.len() as u32));
        if let Some(flush) = flush {
            cx.report(SinkProgress::Flushed(flush));
        }
    }

    fn republish(&mut self, cx: &mut SinkContext) {
        self.is_disconnected = false;
        if self.unconfirmed.is_empty() {
            return;
        }
        if cx.host().bug(bugs::UNCONFIRMED_FORGOTTEN) {
            return (0..self.unconfirmed.len()).for_each(|_| self.on_confirmed(cx));
        }
        cx.host().probe(Probe::PublishedAgain);
        for (batch, _) in &self.unconfirmed {
            cx.send(batch.clone());
        }
    }
}

impl SinkWriter for Publisher {
    fn write(&mut self, batch: &SinkBatch, cx: &mut SinkContext) {
        cx.await_acceptance(batch.len() as u32);
        self.unconfirmed.push_back((batch.clone(), None));
        if !self.is_disconnected {
            cx.send(batch.clone());
        }
    }

    fn flush(&mut self, checkpoint: CheckpointId, _: &mut SinkContext) -> bool {
        let Some((_, flush)) = self.unconfirmed.back_mut() else { return false };
        *flush = Some(checkpoint);
        true
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SinkContext) {
        match event {
            ClientEvent::Reply { .. } => self.on_confirmed(cx),
            ClientEvent::Disconnected { .. } => {
                self.is_disconnected = true;
                cx.set_timer(RECONNECT_DELAY, 0);
            }
            ClientEvent::Timer(_) => self.republish(cx),
        }
    }
}
