//! Non-transactional sinks in the test engine.

use stormglass_api::ids::Generation;
use stormglass_api::topology::{Component, ComponentKind, Delivery, Grouping};
use stormglass_api::value::{Value, fingerprint};
use stormglass_cluster::observation::Observation as O;
use stormglass_sim::node::NodeId;

use super::{MiniEngine, Task, TaskLogic};

impl Task {
    /// Makes the sink's latest output visible at once, unless a newer generation runs.
    pub(crate) fn write_directly(
        &mut self,
        generation: Generation,
        component: &Component,
        input: usize,
        values: &[Value],
        mini: &mut MiniEngine,
    ) {
        let TaskLogic::Sink(outputs) = &mut self.logic else { return };
        let (root, child, print) = outputs.pop().expect("just taken");
        let (task, sequence, sink_system) = (self.id, self.written, NodeId::new(2, 7));
        self.written += 1;
        if mini.generation != generation.0 {
            return;
        }
        let what = match (&component.kind, &component.inputs[input].grouping) {
            (ComponentKind::Sink(Delivery::Idempotent), Grouping::Fields(fields)) => {
                let key: Vec<Value> =
                    fields.iter().map(|at| values[usize::from(*at)].clone()).collect();
                let key = fingerprint(&key);
                O::Upserted { task, generation, sequence, key, root, child, print }
            }
            _ => O::Appended { task, generation, root, child, print },
        };
        mini.report(sink_system, what);
    }
}
