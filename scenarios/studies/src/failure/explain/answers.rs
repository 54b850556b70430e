//! The answers of a service to the sink whose output was lost, repeated or published too early.

use stormglass_api::topology::ComponentKind;
use stormglass_scenarios::trace::{ServiceAnswer, Trace};
use stormglass_verdict::finding::{Invariant, Violation};

use super::lives::{LifeEvent, Lives};
use super::state::DebugTree;

/// Maximum number of answers before the last event of the lives, and from that event on.
const MAX_EACH_SIDE: usize = 3;

/// Returns the answers to the sink of the last write in `lives`, around the end of these.
pub fn around<'a>(
    trace: &'a Trace,
    violation: &Violation,
    lives: &Lives,
) -> Vec<&'a ServiceAnswer> {
    if !is_about_delivery(trace, violation) {
        return Vec::new();
    }
    let entries = Vec::from_iter(lives.events.iter().filter_map(|(_, event)| match event {
        LifeEvent::Entry(index) => Some(*index),
        _ => None,
    }));
    let last_write = entries.iter().rev().find_map(|index| {
        let task = trace.step(*index)?.task;
        let is_sink = matches!(trace.topology.component_of(task).kind, ComponentKind::Sink(_));
        is_sink.then_some((task, trace.entries[*index].at))
    });
    let (Some((sink, written_at)), Some(last)) = (last_write, entries.last()) else {
        return Vec::new();
    };
    let span = written_at..=violation.at;
    let answers = trace.answers.iter();
    let answers =
        Vec::from_iter(answers.filter(|answer| answer.task == sink && span.contains(&answer.at)));
    let end = answers.partition_point(|answer| answer.at < trace.entries[*last].at);
    answers.into_iter().take(end + MAX_EACH_SIDE).skip(end.saturating_sub(MAX_EACH_SIDE)).collect()
}

pub fn in_words(answer: &ServiceAnswer) -> String {
    DebugTree::parse(&answer.debug_text).to_words()
}

/// Whether the mistake can lie between a sink and its service.
fn is_about_delivery(trace: &Trace, violation: &Violation) -> bool {
    use Invariant as I;
    match violation.invariant() {
        _ if trace.divergence.is_some() => false,
        I::OutputEqualsOracle => trace.tables.is_empty(),
        I::NoLoss
        | I::NoDuplicate
        | I::Progress
        | I::VisibleOnlyWhenComplete
        | I::PublishedMessages
        | I::ServiceRules => true,
        _ => false,
    }
}
