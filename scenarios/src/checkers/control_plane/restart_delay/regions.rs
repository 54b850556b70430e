//! Tracks how many failures a decision of the restart strategy must count: with Flink's profile,
//! one for each failover region that was lost.

use std::ops::RangeInclusive;

use stormglass_api::ids::TaskId;
use stormglass_cluster::cluster::regions::FailoverRegions;
use stormglass_cluster::observation::{Observation, Suspicion};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedSet;

use crate::checkers::checker::RunDescription;

#[derive(Clone, Debug, Default)]
pub(super) struct LostRegions {
    /// One region, unless the strategy counts them.
    regions: FailoverRegions,
    /// The worker and the region of each task of the newest generation.
    placement: Vec<(NodeId, TaskId)>,
    lost: SortedSet<TaskId>,
    /// Number of regions that each suspicion since the last decision has added.
    added: Vec<u32>,
    /// Regions that were lost while the last decision was under way, and that it may have missed.
    possibly_missed: u32,
}

impl LostRegions {
    pub(super) fn new(run: &RunDescription) -> Self {
        let scenario = &run.scenario;
        let is_counted = scenario.cluster.control_plane().is_flink()
            && scenario.restart_strategy.is_some_and(|strategy| strategy.counts_regions());
        let regions = is_counted.then(|| scenario.failover_regions(&run.dataflow.topology));
        LostRegions { regions: regions.unwrap_or_default(), ..Self::default() }
    }

    pub(super) fn on_observation(&mut self, observation: &Observation) {
        match *observation {
            _ if !self.regions.are_several() => {}
            Observation::Granted { .. } => {
                *self = LostRegions { regions: self.regions.clone(), ..Self::default() };
            }
            Observation::Assigned { task, node, .. } => {
                self.placement.push((node, self.regions.of(task)));
            }
            Observation::Suspected { node, reason } => {
                let tasks = self.placement.iter().filter(|(worker, _)| *worker == node);
                let lost = if reason == Suspicion::TaskFailed { 1 } else { usize::MAX };
                let added = tasks.take(lost).filter(|(_, region)| self.lost.insert(*region));
                self.added.push(added.count() as u32);
            }
            // A new leader does not know what its predecessor suspected.
            Observation::Leads { .. } => {
                self.possibly_missed += self.placement.len() as u32;
            }
            _ => {}
        }
    }

    /// Returns the numbers of failures that the decision which was just taken may count.
    pub(super) fn take_uncounted(&mut self) -> RangeInclusive<u32> {
        let first = self.added.first().filter(|_| self.possibly_missed == 0);
        let least = first.copied().unwrap_or_default().max(1);
        let most = (self.possibly_missed + self.added.drain(..).sum::<u32>()).max(least);
        self.possibly_missed = most - least;
        least..=most
    }
}
