//! A source that reads from a queue: it tells the queue what became of each record.

use alloc::sync::Arc;

use crate::message::Message;
use crate::message::fetch::Records;
use crate::message::queue::Settlement;
use crate::model::ids::Root;
use crate::task::links::Env;
use crate::task::source::Source;

impl Source {
    /// Tells the queue which records are done and which have failed since the last time.
    pub(crate) fn settle(&mut self, env: &mut Env) {
        let (acknowledged, returned) = core::mem::take(&mut self.settled);
        if !acknowledged.is_empty() || !returned.is_empty() {
            let (task, generation) = (self.task, env.generation);
            let settlement = Settlement { task, generation, acknowledged, returned };
            env.links.broker.send(Message::Settle(Arc::new(settlement)), env.cx);
        }
    }

    /// Gives records back that it has no room for.
    pub(crate) fn give_back(&mut self, records: &Records, env: &mut Env) {
        for &(partition, from, to) in &records.ranges {
            self.settled.1.extend((from..to).map(|offset| Root::new(partition, offset)));
        }
        self.settle(env);
    }

    /// The connection to the queue has ended, which takes back all that this source holds.
    pub(crate) fn lose_queue(&mut self, env: &mut Env) {
        let Some(tracker) = &mut self.tracker else { return };
        let mut lost = tracker.pending.rotate();
        lost.extend(tracker.pending.rotate());
        self.settled = Default::default();
        self.fail(&lost, false, env);
    }
}
