//! Finds values that an aggregating sink cannot add.
//!
//! Such a sink sums the last field of its tuples by key. It counts a value that is not an integer
//! as 0, and so does the oracle, which computes the expected output. Comparing the two would
//! therefore not reveal the error.

use stormglass_api::topology::{ComponentKind, Delivery, Topology};
use stormglass_api::value::Value;
use stormglass_cluster::message::Data;
use stormglass_verdict::finding::UserText;

use crate::outcome::{CodeFailure, Why};

/// Validates the values sent to aggregating sinks.
#[derive(Clone, Debug, Default)]
pub(crate) struct SumValidator {
    /// The error for the first value that is neither an integer nor null.
    pub(crate) error: Option<Why>,
}

const fn is_aggregating(kind: &ComponentKind) -> bool {
    matches!(kind, ComponentKind::Sink(Delivery::Aggregating))
}

impl SumValidator {
    pub(crate) fn for_topology(topology: &Topology) -> Option<SumValidator> {
        topology.sinks().any(|sink| is_aggregating(&sink.kind)).then(SumValidator::default)
    }

    /// Validates a batch that a sink task executes.
    pub(crate) fn on_batch(&mut self, topology: &Topology, data: &Data) {
        let sink = topology.component_of(data.to);
        if self.error.is_some() || !is_aggregating(&sink.kind) {
            return;
        }
        self.error = data.batch.iter().find_map(|(header, values)| {
            let value =
                values.last().filter(|value| !matches!(value, Value::Int(_) | Value::Null))?;
            // The tuple's header identifies its stream and its root, the input record behind it.
            let stream = &topology.component_of(data.from).streams[usize::from(header.stream.0)];
            let (field, record) = (stream.fields.0.last()?, topology.record_name(header.root));
            let error = format!(
                "it adds up the last field of each tuple, which must be an integer, but `{field}` \
                 is {value} for {record}; emit an integer there, such as cents"
            );
            Some(CodeFailure::new(sink.id, UserText(error)).into())
        });
    }
}
