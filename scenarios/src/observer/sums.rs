//! Finds values that an aggregating sink cannot add. The sink and the oracle both count them as 0.

use stormglass_engine::api::topology::{ComponentKind, Delivery, Topology};
use stormglass_engine::api::value::Value;
use stormglass_engine::message::Data;

use crate::checkers::finding::{Name, UserText};
use crate::outcome::Why;

/// Looks at the tuples of aggregating sinks.
#[derive(Clone, Debug, Default)]
pub(crate) struct SummedValues {
    /// The first value that is neither an integer nor null.
    pub(crate) mistake: Option<Why>,
}

const fn adds(kind: &ComponentKind) -> bool {
    matches!(kind, ComponentKind::Sink(Delivery::Aggregating))
}

impl SummedValues {
    /// Creates one if the topology has an aggregating sink.
    pub(crate) fn of(topology: &Topology) -> Option<SummedValues> {
        topology.sinks().any(|sink| adds(&sink.kind)).then(SummedValues::default)
    }

    /// A sink task executes a batch.
    pub(crate) fn on_batch(&mut self, topology: &Topology, data: &Data) {
        let sink = topology.component_of(data.to);
        if self.mistake.is_some() || !adds(&sink.kind) {
            return;
        }
        self.mistake = data.batch.iter().find_map(|(head, values)| {
            let value = values.last().filter(|of| !matches!(of, Value::Int(_) | Value::Null))?;
            let stream = &topology.component_of(data.from).streams[usize::from(head.stream.0)];
            let field = Name(stream.fields.0.last()?.to_string());
            let value = UserText(value.to_string());
            Some(Why::NotSummable { sink: sink.id, field, value, root: head.root })
        });
    }
}
