//! The answers of a service to the sink whose output was lost, repeated or published too early.

use stormglass_scenarios::trace::{ServiceAnswer, Trace};
use stormglass_sim::world::causality::CausalKind;
use stormglass_verdict::finding::{Invariant, Violation};

use super::lives::{LifeEvent, LifeFinder, Lives, blamed_component};
use super::state::DebugTree;

/// Maximum number of answers before the last event of the lives, and from that event on.
const MAX_EACH_SIDE: usize = 3;

/// Returns the answers around the end of `lives` to the sink that the violation blames, or else to
/// that of the last write.
pub fn around<'a>(
    finder: &LifeFinder<'a>,
    violation: &Violation,
    lives: &Lives,
) -> Vec<&'a ServiceAnswer> {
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
    let (Some((sink, written_at)), Some(last)) = (last_write, entries.last()) else {
        return Vec::new();
    };
    let span = written_at..=violation.at;
    let answers = trace.answers.iter().filter(|answer| !is_own_report(finder, answer));
    let answers =
        Vec::from_iter(answers.filter(|answer| answer.task == sink && span.contains(&answer.at)));
    let end = answers.partition_point(|answer| answer.at < trace.entries[*last].at);
    answers.into_iter().take(end + MAX_EACH_SIDE).skip(end.saturating_sub(MAX_EACH_SIDE)).collect()
}

pub fn in_words(answer: &ServiceAnswer) -> String {
    DebugTree::parse(&answer.debug_text).to_words()
}

/// Whether the sink's writer has posted the message to its own task, to report progress.
fn is_own_report(finder: &LifeFinder<'_>, answer: &ServiceAnswer) -> bool {
    let delivery = finder.outcome.causes.as_ref().and_then(|causes| causes.get(answer.event));
    delivery.is_some_and(|delivery| delivery.kind == CausalKind::Posted)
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
