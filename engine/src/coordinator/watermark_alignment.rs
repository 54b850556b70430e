//! Watermark alignment (FLIP-182), as in `SourceCoordinator` of Flink 1.20. Each source reports its
//! event time periodically, and the coordinator broadcasts the minimum.

use stormglass_api::ids::{Generation, TaskId};
use stormglass_api::topology::Topology;
use stormglass_sim::sorted::SortedMap;

/// Event times that the source tasks of a generation have reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct WatermarkAlignment {
    generation: Generation,
    times: SortedMap<TaskId, i64>,
    /// Minimum that was broadcast last.
    slowest: Option<i64>,
}

impl WatermarkAlignment {
    /// Returns the minimum that was broadcast last in this generation.
    pub(crate) fn slowest(&self, generation: Generation) -> Option<i64> {
        self.slowest.filter(|_| generation == self.generation)
    }

    /// Records a source task's event time. Returns the minimum if it has changed and all aligned
    /// source tasks have reported.
    pub(crate) fn on_source_time(
        &mut self,
        task: TaskId,
        time: i64,
        generation: Generation,
        topology: &Topology,
    ) -> Option<i64> {
        if generation != self.generation {
            *self = WatermarkAlignment { generation, ..WatermarkAlignment::default() };
        }
        self.times.insert(task, time);
        let is_aligned =
            |strategy: &stormglass_api::time::WatermarkStrategy| strategy.drift.is_some();
        let aligned = topology.components().iter().filter(|component| {
            component.timing.source.is_some_and(|source| is_aligned(&source.strategy))
        });
        let tasks: usize = aligned.map(|component| component.tasks().count()).sum();
        let slowest = self.times.values().min().copied().filter(|_| self.times.len() >= tasks);
        let changed = slowest.filter(|_| slowest != self.slowest);
        self.slowest = slowest;
        changed
    }
}
