//! Tracks spared tasks: those that keep running when a failover restarts only other regions.
//!
//! A spared task still reports under the generation that deployed it.

use std::collections::BTreeMap;

use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::observation::Observation;

/// By generation and spared task: the generation that deployed the task.
#[derive(Clone, Debug, Default)]
pub struct SparedHistory(BTreeMap<(Generation, TaskId), Generation>);

impl SparedHistory {
    /// Records an [`Observation::Spared`], and ignores all other observations.
    #[inline]
    pub fn on_observation(&mut self, observation: &Observation) {
        if let Observation::Spared { generation, task, since } = *observation {
            self.0.insert((generation, task), since);
        }
    }

    /// Returns the generation under which a task reports while the job is in `generation`.
    #[inline]
    pub fn generation_of(&self, task: TaskId, generation: Generation) -> Generation {
        self.0.get(&(generation, task)).copied().unwrap_or(generation)
    }

    /// Returns the tasks that kept running when `generation` started.
    pub fn tasks(&self, generation: Generation) -> impl Iterator<Item = TaskId> {
        self.0
            .range((generation, TaskId(0))..=(generation, TaskId(u16::MAX)))
            .map(|((_, task), _)| *task)
    }
}
