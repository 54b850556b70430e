//! Finds the keys and outputs that observations and findings name by their fingerprints.

#![expect(clippy::disallowed_types, reason = "a cache of a pure function: no run can observe it")]

use std::collections::BTreeMap;
use std::sync::OnceLock;

use stormglass_api::ids::TaskId;
use stormglass_api::topology::Topology;
use stormglass_api::value::{Value, fingerprint};
use stormglass_sim::hash;

use super::Trace;

/// The outputs of the traced steps. Built on first use, because it decodes each of these steps.
#[derive(Clone, Debug, Default)]
pub(super) struct OutputIndex(OnceLock<BTreeMap<u64, Vec<Value>>>);

impl Trace {
    /// Returns the key or the output with a fingerprint, those of the oracle included.
    pub fn values_of(&self, print: u64) -> Option<&Vec<Value>> {
        let outputs = || self.outputs.0.get_or_init(|| self.index_outputs());
        self.values.get(&print).or_else(|| outputs().get(&print))
    }

    fn index_outputs(&self) -> BTreeMap<u64, Vec<Value>> {
        let (mut outputs, feeds_sink) = (BTreeMap::new(), feeds_sink(&self.topology));
        for (_, step) in self.traced_steps() {
            if step.emits && feeds_sink(step.task) {
                step.peek().emitted.iter().for_each(|(_, values)| add_values(&mut outputs, values));
            }
        }
        outputs
    }
}

/// Returns a test of whether a sink subscribes to the component of a task.
pub(super) fn feeds_sink(topology: &Topology) -> impl Fn(TaskId) -> bool {
    let by_component = Vec::from_iter(topology.components().iter().map(|emitter| {
        let mut subscribers = topology.subscribers(emitter.id);
        subscribers.any(|(component, _)| component.is_sink())
    }));
    move |task| by_component[usize::from(topology.component_of(task).id.0)]
}

/// Adds values under their fingerprint, and under that of their encoding, which tables report.
pub(super) fn add_values(known: &mut BTreeMap<u64, Vec<Value>>, values: &[Value]) {
    if !known.contains_key(&fingerprint(values)) {
        let mut bytes = Vec::new();
        values.iter().for_each(|value| value.encode(&mut bytes));
        known.extend(
            [fingerprint(values), hash::fingerprint(&bytes)]
                .map(|fingerprint| (fingerprint, values.to_vec())),
        );
    }
}
