//! Unaligned checkpoints: the contents of the channels become in-flight data.

use stormglass_api::ids::TaskId;
use stormglass_cluster::observation::Observation as O;
use stormglass_sim::hash::Mixer;

use super::{Item, MiniEngine, SentTuple, node};

impl MiniEngine {
    /// Snapshots all tasks at the same instant, unless a checkpoint is pending. The receiver of
    /// each channel persists a random prefix of its contents, and the sender persists the rest.
    pub(crate) fn unaligned_checkpoint(&mut self) {
        if self.triggered.is_some() {
            return;
        }
        self.trigger();
        let (Some(checkpoint), Some(mut cluster)) = (self.triggered, self.cluster.take()) else {
            return;
        };
        let channels = cluster.channels.clone();
        for at in 0..cluster.tasks.len() {
            cluster.take_snapshot(at, checkpoint, self);
        }
        cluster.channels.clone_from(&channels);
        for (from, of_sender) in (0..).map(TaskId).zip(&channels) {
            for (to, items) in (0..).map(TaskId).zip(of_sender) {
                let arrived = self.rng.below(items.len() + 1);
                let rest = items.iter().skip(arrived);
                for (task, items) in
                    [(to, items.iter().take(arrived).collect()), (from, rest.collect::<Vec<_>>())]
                {
                    let tuples = items.len() as u32;
                    if tuples > 0 {
                        let (generation, print) = (cluster.generation, fingerprint_ids(&items));
                        let what = O::InFlight {
                            task,
                            generation,
                            checkpoint,
                            from,
                            to,
                            tuples,
                            bytes: 0,
                            print,
                        };
                        self.report(node(task), what);
                    }
                }
            }
        }
        self.pending_in_flight = channels;
        self.try_complete(&mut cluster);
        self.cluster = Some(cluster);
    }
}

/// Returns a fingerprint of the tuple ids, in order.
fn fingerprint_ids(items: &[&Item]) -> u64 {
    let mut mixer = Mixer::new();
    for item in items {
        if let Item::Tuple(SentTuple { root, child, .. }) = item {
            mixer.pair(root.0, child.0.into());
        }
    }
    mixer.finish64()
}
