//! Draws the stages of a valid CEP pattern, while keeping the number of matches small.
//!
//! A stage is one step of the pattern. It is written as TOML keys, which are chosen at random from
//! the weighted tables below. `<<a|b>>` is a random choice between texts.

use crate::jobs::draft::{Draft, Weighted};

/// Keys of a stage.
#[derive(Clone, Copy)]
struct StageKeys {
    text: &'static str,
    /// 1 if the keys multiply the number of matches by a constant, and 2 if by the number of
    /// events.
    growth: u64,
    role: Role,
}

/// The effect of some keys on a stage, which limits the keys that can follow.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    Plain,
    Negation,
    Repeated,
    Optional,
    Greedy,
}

const fn keys(growth: u64, role: Role, text: &'static str) -> StageKeys {
    StageKeys { text, growth, role }
}

const NONE: StageKeys = keys(0, Role::Plain, "");

const CONTIGUITIES: &[Weighted<StageKeys>] = &[
    ("next", 2, keys(0, Role::Plain, ", after = 'next'")),
    ("followed by", 5, NONE),
    ("followed by any", 2, keys(2, Role::Plain, ", after = 'any'")),
    ("not next", 1, keys(0, Role::Negation, ", after = 'not-next'")),
    ("not followed by", 3, keys(0, Role::Negation, ", after = 'not-between'")),
];

const QUANTIFIERS: &[Weighted<StageKeys>] = &[
    ("once", 9, keys(0, Role::Plain, "<<|||, iterative = true>>")),
    ("twice", 1, keys(0, Role::Repeated, ", least = 2<<|, between = 'next'>>")),
    ("range", 3, keys(1, Role::Repeated, ", repeats = <<1|2|1, least = 2|2, between = 'next'>>")),
    ("range from 0", 1, keys(1, Role::Optional, ", least = 0, repeats = 2")),
    ("loop", 3, keys(2, Role::Repeated, ", repeats = 9<<||, least = 2|, between = 'next'>>")),
    ("loop until", 3, keys(2, Role::Repeated, ", repeats = 9, until = true<<||, least = 2>>")),
    ("combinations", 1, keys(2, Role::Repeated, ", between = 'any', <<least = 2|repeats = 1>>")),
    (
        "loop of combinations",
        1,
        keys(2, Role::Repeated, ", between = 'any', repeats = 9, iterative = true"),
    ),
];

const PRESENCES: &[Weighted<StageKeys>] =
    &[("mandatory", 2, NONE), ("optional", 1, keys(1, Role::Optional, ", optional = true"))];

const GREEDS: &[Weighted<StageKeys>] =
    &[("reluctant", 3, NONE), ("greedy", 2, keys(0, Role::Greedy, ", greedy = true"))];

const LIMITS: &str = "<<|||||, step = '200ms'|, step = '300ms'|, within = '500ms'>>";

/// The time limit of a pattern, and the maximum total `growth` of its stages.
#[derive(Clone, Copy)]
pub(super) struct PatternBudget {
    within: &'static str,
    growth: u64,
}

pub(super) const IN_EVENT_TIME: &[PatternBudget] =
    &[PatternBudget { within: "400ms", growth: 4 }, PatternBudget { within: "700ms", growth: 3 }];
/// A lower budget, because in processing time the whole input can fall within the time limit.
pub(super) const IN_PROCESSING_TIME: &[PatternBudget] =
    &[PatternBudget { within: "400ms", growth: 1 }];

/// A stage under construction.
struct StageDraft {
    text: String,
    growth_left: u64,
    roles: Vec<Role>,
    /// The roles of the previous stage.
    roles_before: Vec<Role>,
}

impl StageDraft {
    /// Whether `keys` fit the remaining growth and keep the pattern valid: no negation after an
    /// optional stage, no optional stage after a greedy one, and only a repeated stage is greedy.
    fn allows(&self, keys: StageKeys) -> bool {
        let is_refused = match keys.role {
            Role::Negation => self.roles_before.contains(&Role::Optional),
            Role::Optional => self.roles_before.contains(&Role::Greedy),
            Role::Greedy => !self.roles.contains(&Role::Repeated),
            Role::Plain | Role::Repeated => false,
        };
        !is_refused && keys.growth <= self.growth_left
    }

    fn add(
        &mut self,
        draft: &mut Draft<'_>,
        dimension: &'static str,
        alternatives: &[Weighted<StageKeys>],
    ) {
        let allowed =
            Vec::from_iter(alternatives.iter().copied().filter(|(.., keys)| self.allows(*keys)));
        let keys = draft.weighted(dimension, &allowed);
        self.text += &draft.expand(keys.text);
        self.growth_left -= keys.growth;
        self.roles.push(keys.role);
    }
}

/// Returns the keys of a pattern with two to four stages.
pub(super) fn draw(draft: &mut Draft<'_>, budgets: &[PatternBudget]) -> String {
    let PatternBudget { within, growth: mut growth_left } = *draft.pick(budgets);
    let (mut stages, mut roles_before) = (Vec::new(), Vec::new());
    for index in 0..draft.between(2, 4) {
        let text = format!("except = {}", draft.between(0, 2));
        let mut stage = StageDraft { text, growth_left, roles: Vec::new(), roles_before };
        if index > 0 {
            stage.add(draft, "contiguity of a stage", CONTIGUITIES);
            stage.text += &draft.expand(LIMITS);
        }
        if !stage.roles.contains(&Role::Negation) {
            stage.add(draft, "presence of a stage", PRESENCES);
            stage.add(draft, "quantifier of a stage", QUANTIFIERS);
            stage.add(draft, "greed of a stage", GREEDS);
        }
        stages.push(format!("{{ {} }}", stage.text));
        (growth_left, roles_before) = (stage.growth_left, stage.roles);
    }
    format!("pattern.within = '{within}', stages = [{}]", stages.join(", "))
}
