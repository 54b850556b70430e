//! The requests and replies of the sink whose output was lost, repeated or published too early.

use std::collections::BTreeSet;

use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::ClientMessage;
use stormglass_scenarios::trace::{Trace, TraceEvent};
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{Finding, Invariant, Violation};
use stormglass_verdict::pending::Pending;

use super::lives::{LifeEvent, LifeFinder, Lives, blamed_component};
use super::state::DebugTree;

/// Maximum number of messages before an event of the lives, and from that event on.
const MAX_EACH_SIDE: usize = 4;

/// Returns the messages around the events that follow the last write in `lives`: of the sink that
/// the violation blames, or else of any.
pub fn around<'a>(
    finder: &LifeFinder<'a>,
    violation: &Violation,
    lives: &Lives,
) -> Vec<&'a (Instant, ClientMessage)> {
    let trace = finder.lineage.trace;
    if !is_about_delivery(trace, violation) {
        return Vec::new();
    }
    let entries = Vec::from_iter(lives.events.iter().filter_map(|(_, event)| match event {
        LifeEvent::Entry(index) => Some(*index),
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
    let (mut own, mut requests) = (Vec::new(), Vec::new());
    for (index, (at, message)) in trace.messages.iter().enumerate() {
        let task = message.envelope.client.task;
        if (written_at..=violation.at).contains(at) && trace.topology.component_of(task).id == sink
        {
            own.extend((task == writer).then_some(index));
            requests.extend(message.is_request.then_some(index));
        }
    }
    let mut shown = BTreeSet::<usize>::new();
    for entry in entries.iter().map(|index| &trace.entries[*index]) {
        // The request of another task can have discarded the output.
        let is_discarded =
            matches!(entry.event, TraceEvent::Observed(Observation::TransactionAborted { .. }));
        let related = if is_discarded { &requests } else { &own };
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

/// Whether the mistake can lie between a sink and its service.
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
