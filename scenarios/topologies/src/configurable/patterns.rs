//! Patterns that a scenario lists stage by stage, and their matches by enumeration.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_api::operators::pattern::{Candidate, Pattern, PatternBolt, Skip};
use stormglass_sim::time::Span;

use super::definitions::Event;

/// A match takes less than this time, in milliseconds.
const WITHIN: i64 = 700;
const UNLIMITED_REPEATS: u8 = 9;

/// A stage of a pattern.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct PatternStage {
    /// The stage takes events whose value, divided by 3, does not leave this remainder.
    except: i64,
    /// Relation to the event before: "next", "first", "any", "not-next" or "not-between".
    after: Succession,
    /// Maximum number of further events; 9 is no limit.
    repeats: u8,
    /// Relation between these events: "next", "first" or "any".
    between: Succession,
    /// Whether the stage can be left out.
    optional: bool,
    /// Whether it takes as many events as possible.
    greedy: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Succession {
    Next,
    #[default]
    First,
    Any,
    NotNext,
    NotBetween,
}

impl PatternStage {
    fn is_negation(self) -> bool {
        matches!(self.after, Succession::NotNext | Succession::NotBetween)
    }

    /// A negation forbids the other third of the values.
    fn takes(self, value: i64) -> bool {
        (value.rem_euclid(3) == self.except) == self.is_negation()
    }
}

pub(super) fn build(stages: &[PatternStage], skip: Skip) -> PatternBolt {
    let add = |before: Option<Pattern>, (at, &stage): (usize, &PatternStage)| {
        let name = &format!("stage-{at}");
        let test = move |event: &Candidate<'_>| stage.takes(event.int("value"));
        let pattern = match (before, stage.after) {
            (None, _) => Pattern::begin(name, test),
            (Some(before), Succession::Next) => before.next(name, test),
            (Some(before), Succession::First) => before.followed_by(name, test),
            (Some(before), Succession::Any) => before.followed_by_any(name, test),
            (Some(before), Succession::NotNext) => before.not_next(name, test),
            (Some(before), Succession::NotBetween) => before.not_followed_by(name, test),
        };
        let pattern = match stage.repeats {
            0 => pattern,
            UNLIMITED_REPEATS.. => pattern.one_or_more(),
            more => pattern.times_between(1, 1 + usize::from(more)),
        };
        let pattern = match stage.between {
            Succession::Next => pattern.consecutive(),
            Succession::Any => pattern.allow_combinations(),
            _ => pattern,
        };
        let pattern = if stage.greedy { pattern.greedy() } else { pattern };
        Some(if stage.optional { pattern.optional() } else { pattern })
    };
    let pattern = stages.iter().enumerate().fold(None, add).expect("it was checked");
    let pattern = pattern.within(Span::millis(WITHIN as u64)).skip(skip).sorted();
    pattern.detect(&["key"], "time", &["value"])
}

/// A match, or the beginning of one.
pub(super) struct FoundMatch {
    /// Time of the last event.
    pub(super) time: i64,
    /// The values that each stage has taken.
    pub(super) stages: Vec<Vec<i64>>,
}

/// Returns all matches among the sorted events of one key. `None` for the options whose
/// meaning only Flink's automaton defines.
pub(super) fn matches(stages: &[PatternStage], events: &[Event]) -> Option<Vec<FoundMatch>> {
    let is_single = |at: usize| {
        stages
            .get(at)
            .is_some_and(|stage| !stage.optional && stage.repeats == 0 && !stage.is_negation())
    };
    let is_defined = |(at, stage): (usize, &PatternStage)| {
        !stage.greedy && (!stage.is_negation() || at > 0 && is_single(at - 1) && is_single(at + 1))
    };
    if stages[0].optional || !stages.iter().enumerate().all(is_defined) {
        return None;
    }
    let mut found = Vec::new();
    for (at, first) in events.iter().enumerate().filter(|(_, event)| stages[0].takes(event.value)) {
        let end = events.partition_point(|event| event.time < first.time + WITHIN);
        let path = FoundMatch { time: first.time, stages: vec![vec![first.value]] };
        repeat(stages, &events[at + 1..end], path, &mut found);
    }
    Some(found)
}

/// Continues a match in which the first of the stages has just taken an event.
fn repeat(
    stages: &[PatternStage],
    events: &[Event],
    path: FoundMatch,
    found: &mut Vec<FoundMatch>,
) {
    let PatternStage { repeats, between, .. } = stages[0];
    if repeats >= UNLIMITED_REPEATS || path.stages[path.stages.len() - 1].len() <= repeats.into() {
        take(stages, between, events.len(), events, &path, found);
    }
    advance(&stages[1..], events.len(), events, path, found);
}

/// Continues a match with the first of the stages, whose first event comes before `end`.
fn advance(
    stages: &[PatternStage],
    end: usize,
    events: &[Event],
    mut path: FoundMatch,
    found: &mut Vec<FoundMatch>,
) {
    let Some(stage) = stages.first() else { return found.push(path) };
    if stage.is_negation() {
        let forbidden = events.iter().position(|event| stage.takes(event.value));
        let end = match (forbidden, stage.after) {
            (Some(0), Succession::NotNext) => 0,
            // As in Flink, a forbidden event can itself complete a match, in the last stage.
            (Some(index), Succession::NotBetween) => index + usize::from(stages.len() == 2),
            _ => end,
        };
        return advance(&stages[1..], end, events, path, found);
    }
    path.stages.push(Vec::new());
    take(stages, stage.after, end, events, &path, found);
    if stage.optional {
        advance(&stages[1..], end, events, path, found);
    }
}

/// Lets the first of the stages take each event that it can.
fn take(
    stages: &[PatternStage],
    how: Succession,
    end: usize,
    events: &[Event],
    path: &FoundMatch,
    found: &mut Vec<FoundMatch>,
) {
    let fitting = (0..end)
        .filter(|at| stages[0].takes(events[*at].value) && (*at == 0 || how != Succession::Next));
    for at in fitting.take(if how == Succession::Any { end } else { 1 }) {
        let mut longer = FoundMatch { time: events[at].time, stages: path.stages.clone() };
        longer.stages[path.stages.len() - 1].push(events[at].value);
        repeat(stages, &events[at + 1..], longer, found);
    }
}
