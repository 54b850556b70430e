//! Records the time series of a run and the lifetimes of its processes.

use stormglass_cluster::observation::Observation;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_sim::watch::Stamp;

use super::series::SeriesBuilder;
use crate::outcome::recording::ProcessLifetime;

#[cfg(test)]
mod tests;

/// Records the time series and process lifetimes.
#[derive(Clone, Debug, Default)]
pub(crate) struct HistoryRecorder {
    pub(crate) series: SeriesBuilder,
    /// Records that had arrived at the last sample.
    arrived: u64,
    pub(crate) lifetimes: Vec<ProcessLifetime>,
    /// Index in `lifetimes` of each process's newest incarnation.
    newest: SortedMap<NodeId, usize>,
}

impl HistoryRecorder {
    /// Counts records that a source read, for the first time and again.
    pub(crate) fn on_read(&mut self, now: Instant, new: u64, replayed: u64) {
        let bucket = self.series.bucket_at(now);
        bucket.read += new;
        bucket.replayed += replayed;
    }

    /// Records the total number of arrived records and the lag. Arrivals since the last sample
    /// belong to the bucket just before `now`.
    pub(crate) fn on_sample(&mut self, now: Instant, arrived: u64, lag: u64) {
        let before = Instant(now.nanos().saturating_sub(1));
        let bucket = self.series.bucket_at(before);
        bucket.arrived += arrived - self.arrived;
        bucket.lag = bucket.lag.max(lag);
        self.arrived = arrived;
    }

    /// Records that an incarnation of a process is up or down, which can end one lifetime and begin
    /// another.
    pub(crate) fn on_liveness(
        &mut self,
        now: Instant,
        node: NodeId,
        incarnation: u32,
        is_up: bool,
    ) {
        let newest = self.newest.get(&node).copied();
        let current =
            newest.map(|at| &mut self.lifetimes[at]).filter(|lifetime| lifetime.until.is_none());
        match current {
            Some(lifetime) if lifetime.incarnation == incarnation && is_up => return,
            Some(lifetime) => lifetime.until = Some(now),
            None => {}
        }
        if is_up {
            self.newest.insert(node, self.lifetimes.len());
            self.lifetimes.push(ProcessLifetime { node, incarnation, from: now, until: None });
        }
    }

    /// Records the reported starts and exits of workers.
    pub(crate) fn on_observation(&mut self, at: Stamp, observation: &Observation) {
        let now = at.time;
        match *observation {
            Observation::WorkerStarted { node, incarnation } if node == at.node => {
                self.on_liveness(now, node, incarnation, true);
            }
            Observation::ZombieExit { node, .. } => {
                self.on_liveness(now, node, at.incarnation, false)
            }
            _ => {}
        }
    }
}
