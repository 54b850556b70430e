//! Patterns that a scenario lists stage by stage.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_api::operators::pattern::{Candidate, Pattern, PatternBolt, Skip};
use stormglass_sim::time::Span;

/// A match takes less than this time.
const WITHIN: Span = Span::millis(700);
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
    let pattern = pattern.within(WITHIN).skip(skip).sorted();
    pattern.detect(&["key"], "time", &["value"])
}
