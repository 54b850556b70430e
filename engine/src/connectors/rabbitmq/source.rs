//! A source that reads from a queue, and reports the outcome of each record to it.

use alloc::sync::Arc;

use crate::message::Message;
use crate::message::fetch::Records;
use crate::message::queue::Settlement;
use crate::model::ids::Root;
use crate::task::links::Env;
use crate::task::source::Source;

impl Source {
    /// Reports the records acked and failed since the last call to the queue.
    pub(crate) fn report_outcomes(&mut self, env: &mut Env) {
        let (acknowledged, returned) = core::mem::take(&mut self.unreported);
        if !acknowledged.is_empty() || !returned.is_empty() {
            let (task, generation) = (self.task, env.generation);
            let settlement = Settlement { task, generation, acknowledged, returned };
            env.links.broker.send(Message::Settle(Arc::new(settlement)), env.cx);
        }
    }

    /// Returns records that the source cannot accept to the queue.
    pub(crate) fn requeue(&mut self, records: &Records, env: &mut Env) {
        for &(partition, from, to) in &records.ranges {
            self.unreported.1.extend((from..to).map(|offset| Root::new(partition, offset)));
        }
        self.report_outcomes(env);
    }

    /// Fails all pending records, because the queue takes them back when the connection closes.
    pub(crate) fn on_queue_lost(&mut self, env: &mut Env) {
        let Some(tracker) = &mut self.tracker else { return };
        let mut lost = tracker.pending.rotate();
        lost.extend(tracker.pending.rotate());
        self.unreported = Default::default();
        self.fail(&lost, false, env);
    }
}
