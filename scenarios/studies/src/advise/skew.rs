//! Finds a task that has far more work than the others of its vertex, and what that costs.

use serde::Serialize;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_sim::settings::SettingsTree;

use super::Adviser;
use crate::failover::{TriedSettings, bottleneck};

/// Multiple of the mean load from which a task is hot.
const MIN_SKEW: f64 = 1.25;
/// Load below which no task is hot.
const MIN_LOAD: f64 = 0.1;

/// A task with far more work than the others of its vertex, because of skewed keys or partitions.
#[derive(Clone, Debug, Serialize)]
pub struct HotTask {
    /// Name of the vertex.
    pub vertex: String,
    /// Index of the task in the simulated vertex, if the job was measured.
    pub index: Option<usize>,
    /// Parallelism of the vertex.
    pub tasks: u16,
    /// Share of the time for which the task has work.
    pub load: f64,
    /// The mean of that share over all tasks of the vertex.
    pub mean_load: f64,
    /// Worst recovery time with even keys and partitions, if those remove the skew.
    pub even_recovery: Option<f64>,
}

impl Adviser<'_> {
    /// Returns the busiest of the hot tasks, unless another task has over twice its load.
    pub(super) fn hot_task(&self, today: &TriedSettings) -> Result<Option<HotTask>, Diagnostic> {
        let scenario = &today.scenario;
        let min_load = MIN_LOAD.max(bottleneck(scenario).1 / 2.0);
        let hottest = (scenario.vertex_flows().into_iter())
            .filter(|(_, flow)| flow.skew() >= MIN_SKEW && flow.load >= min_load)
            .max_by(|(_, a), (_, b)| a.load.total_cmp(&b.load));
        let Some((vertex, flow)) = hottest else { return Ok(None) };
        let (even, mut even_recovery) = (without_skew(scenario)?, None);
        if even.vertex_flows()[vertex].skew() < MIN_SKEW {
            let worst = self.study.probe(even)?.worst;
            even_recovery = worst.ok().map(|worst| worst.recovery);
        }
        let mut components = today.steady.iter().flat_map(|steady| &steady.components);
        let index = components
            .find(|facts| facts.component == vertex)
            .and_then(|facts| facts.by_task.iter().position(|task| task.busy == facts.busiest));
        Ok(Some(HotTask {
            vertex: vertex.into(),
            index,
            tasks: flow.tasks,
            load: flow.load,
            mean_load: flow.load / flow.skew(),
            even_recovery,
        }))
    }
}

/// Returns the job with even keys, and with equal partitions for all tasks of a source.
fn without_skew(scenario: &Scenario) -> Result<Scenario, Diagnostic> {
    let mut settings = Vec::new();
    for (name, flow) in scenario.vertex_flows() {
        let vertex = &scenario.topology.vertices[name];
        if vertex.skew > 1.0 {
            settings.push(Override::at(&["topology", "vertices", name, "skew"], 1));
        }
        if vertex.inputs.is_empty() {
            let path = |key| match scenario.topics.contains_key(name) {
                true => vec!["topics", name, key],
                false => vec!["input", key],
            };
            let partitions = scenario.topic_of(name).partitions.next_multiple_of(flow.tasks);
            settings.push(Override::at(&path("partitions"), u64::from(partitions)));
            settings.push(Override::at(&path("shares"), SettingsTree::List(Vec::new())));
        }
    }
    scenario.set_all(&settings)
}
