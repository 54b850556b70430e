//! CEP patterns for the topology `generated`, which a scenario lists stage by stage.
//!
//! The `drawn!` tables list the values from which the job generator chooses at random. The module
//! `draws` explains their rows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_api::operators::pattern::{Candidate, Pattern, Skip};
use stormglass_sim::time::Span;

use super::draws::{DrawnOption, drawn};

pub(super) const SKIP: DrawnOption = drawn! { "skip after a match":
    "none", 3, [] => "";
    "to next", 1, [] => "pattern.skip = 'to-next'";
    "past last", 1, [] => "pattern.skip = 'past-last'";
    "to first", 1, [] => "pattern.skip = 'to-first', pattern.skips-to = <<0|1|1>>";
    "to last", 1, [] => "pattern.skip = 'to-last', pattern.skips-to = <<0|1|1>>";
};

pub(super) const EVENTS: DrawnOption = drawn! { "events of a pattern":
    "sorted", 3, [] => "";
    "by arrival", 3, [] => "pattern.by-arrival = true";
    "with two columns", 1, [Shaped] => "columns = 'two'";
};

const WITHIN: Span = Span::millis(700);
const UNLIMITED_REPEATS: u8 = 9;

/// Options of a whole pattern.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct PatternOptions {
    /// A match takes less than this time; 700 ms if unset.
    within: Option<Span>,
    /// After-match skip strategy: which other partial matches a match discards.
    skip: Option<SkipName>,
    /// Index of the stage for "to-first" and "to-last".
    skips_to: usize,
    /// Whether events with the same time stay in the order of their arrival.
    by_arrival: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum SkipName {
    ToNext,
    PastLast,
    ToFirst,
    ToLast,
}

/// A stage of a pattern.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct PatternStage {
    /// The stage takes events whose value, divided by 3, does not leave this remainder.
    except: i64,
    /// Contiguity with the previous event: "next", "first", "any", "not-next" or "not-between".
    after: Succession,
    /// Minimum number of events; 1 if unset.
    least: Option<u8>,
    /// Maximum number of further events; 9 is no limit.
    repeats: u8,
    /// Contiguity between the repeated events: "next", "first" or "any".
    between: Succession,
    /// Whether the stage can be left out.
    optional: bool,
    /// Whether it takes as many events as possible.
    greedy: bool,
    /// Whether a value of 7 or more ends its repeats.
    until: bool,
    /// Whether it takes at most two events, and none with the last value of the first stage.
    iterative: bool,
    /// The stage's event must come less than this time after the previous one.
    step: Option<Span>,
    /// A further limit for the whole match, unless this is the last stage.
    within: Option<Span>,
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

    /// Whether the stage matches an event. A negated stage matches the values that a normal stage
    /// excludes.
    fn takes(self, name: &str, event: &Candidate<'_>) -> bool {
        let fits_history = || {
            let first = event.taken("stage-0", "value").last();
            event.taken(name, "value").count() < 2 && first != Some(event.get("value"))
        };
        (event.int("value").rem_euclid(3) == self.except) == self.is_negation()
            && (!self.iterative || fits_history())
    }

    /// Adds this stage to the pattern `before`, or begins a pattern with it.
    fn append(self, before: Option<Pattern>, name: &str) -> Pattern {
        let own_name = name.to_string();
        let condition = move |event: &Candidate<'_>| self.takes(&own_name, event);
        match (before, self.after) {
            (None, _) => Pattern::begin(name, condition),
            (Some(before), Succession::Next) => before.next(name, condition),
            (Some(before), Succession::First) => before.followed_by(name, condition),
            (Some(before), Succession::Any) => before.followed_by_any(name, condition),
            (Some(before), Succession::NotNext) => before.not_next(name, condition),
            (Some(before), Succession::NotBetween) => before.not_followed_by(name, condition),
        }
    }

    /// Applies this stage's repetitions and time limits to the last stage of `pattern`.
    fn quantify(self, mut pattern: Pattern) -> Pattern {
        pattern = match (self.least.map_or(1, usize::from), self.repeats) {
            (1, 0) => pattern,
            (number, 0) => pattern.times(number),
            (1, UNLIMITED_REPEATS..) => pattern.one_or_more(),
            (least, UNLIMITED_REPEATS..) => pattern.times_or_more(least),
            (least, more) => pattern.times_between(least, least + usize::from(more)),
        };
        pattern = match self.between {
            Succession::Next => pattern.consecutive(),
            Succession::Any => pattern.allow_combinations(),
            _ => pattern,
        };
        if self.until {
            pattern = pattern.until(|event| event.float("value") >= 7.0);
        }
        pattern = if self.greedy { pattern.greedy() } else { pattern };
        pattern = if self.optional { pattern.optional() } else { pattern };
        pattern = self.step.into_iter().fold(pattern, Pattern::within_step);
        self.within.into_iter().fold(pattern, Pattern::within)
    }
}

impl PatternOptions {
    pub(super) fn build(self, stages: &[PatternStage]) -> Pattern {
        let name = |index: usize| format!("stage-{index}");
        let pattern = stages.iter().enumerate().fold(None, |before, (index, stage)| {
            Some(stage.quantify(stage.append(before, &name(index))))
        });
        let skip = self.skip.map_or(Skip::None, |skip| match skip {
            SkipName::ToNext => Skip::ToNext,
            SkipName::PastLast => Skip::PastLast,
            SkipName::ToFirst => Skip::ToFirst(name(self.skips_to).into()),
            SkipName::ToLast => Skip::ToLast(name(self.skips_to).into()),
        });
        let pattern = pattern.expect("it was checked").within(self.within.unwrap_or(WITHIN));
        if self.by_arrival { pattern.skip(skip) } else { pattern.skip(skip).sorted() }
    }
}
