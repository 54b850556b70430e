//! Selects the messages between a sink and its service that explain a lost, duplicated or premature
//! output.

use std::collections::BTreeSet;

use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::ClientMessage;
use stormglass_scenarios::trace::{Trace, TraceEvent};
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{Finding, Invariant, Violation};
use stormglass_verdict::pending::Pending;

use super::record_lineage::{LineageEvent, LineageFinder, RecordLineage, blamed_component};
use super::state::DebugTree;

/// Maximum number of messages before an event of the lineage, and from that event on.
const MAX_EACH_SIDE: usize = 4;

/// Returns the messages around the events that follow the last write in `lineage`: of the sink that
/// the violation blames, or else of any.
pub fn around<'a>(
    finder: &LineageFinder<'a>,
    violation: &Violation,
    lineage: &RecordLineage,
) -> Vec<&'a (Instant, ClientMessage)> {
    let trace = finder.lineage.trace;
    if !is_about_delivery(trace, violation) {
        return Vec::new();
    }
    let entries = Vec::from_iter(lineage.events.iter().filter_map(|(_, event)| match event {
        LineageEvent::Entry(index) => Some(*index),
        _ => None,
    }));
    let blamed = blamed_component(&trace.topology, violation).filter(|blamed| blamed.is_sink());
    let last_write = entries.iter().rev().find_map(|index| {
        let task = trace.step(*index)?.task;
        let writer = trace.topology.component_of(task);
        let is_wanted = blamed.map_or(writer.is_sink(), |sink| sink.id == writer.id);
        is_wanted.then_some((task, trace.entries[*index].at))
    });
    let Some((writer, written_at)) = last_write else { return Vec::new() };
    let sink = trace.topology.component_of(writer).id;
    // Between the last write and the violation, collect the messages of the writing task, and the
    // requests of all tasks of its sink.
    let (mut writer_messages, mut requests) = (Vec::new(), Vec::new());
    for (index, (at, message)) in trace.messages.iter().enumerate() {
        let task = message.envelope.client.task;
        if (written_at..=violation.at).contains(at) && trace.topology.component_of(task).id == sink
        {
            if task == writer {
                writer_messages.push(index);
            }
            if message.is_request {
                requests.push(index);
            }
        }
    }
    let mut shown = BTreeSet::<usize>::new();
    for entry in entries.iter().map(|index| &trace.entries[*index]) {
        // The request of another task can have discarded the output.
        let is_discarded =
            matches!(entry.event, TraceEvent::Observed(Observation::TransactionAborted { .. }));
        let related = if is_discarded { &requests } else { &writer_messages };
        let next = related.partition_point(|index| trace.messages[*index].0 < entry.at);
        shown.extend(
            related.iter().take(next + MAX_EACH_SIDE).skip(next.saturating_sub(MAX_EACH_SIDE)),
        );
    }
    shown.into_iter().map(|index| &trace.messages[index]).collect()
}

/// Describes a message by its `Debug` output, because only its connector knows its type.
pub fn in_words(message: &ClientMessage) -> String {
    let verb = if message.is_request { "sends" } else { "receives" };
    format!("{verb} {}", DebugTree::parse(&format!("{:?}", message.envelope)).to_words())
}

/// Whether the bug can lie between a sink and its service.
fn is_about_delivery(trace: &Trace, violation: &Violation) -> bool {
    use Invariant as I;
    match violation.invariant() {
        _ if trace.divergence.is_some() => false,
        I::OutputEqualsOracle => trace.tables.is_empty(),
        I::Progress => match violation.finding {
            Finding::Unfinished { what } => matches!(what.pending, Pending::Outputs { .. }),
            _ => false,
        },
        I::NoLoss
        | I::NoDuplicate
        | I::VisibleOnlyWhenComplete
        | I::PublishedMessages
        | I::ServiceRules => true,
        _ => false,
    }
}
