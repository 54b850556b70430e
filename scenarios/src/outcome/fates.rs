//! The fate of each record: used, filtered by the job's logic, pending, or lost, altered or
//! repeated by a named rule.

use serde::Serialize;
use stormglass_format::allowance::Allowance;
pub use stormglass_format::allowance::FateRule;
use stormglass_format::budget::LossProof;
use stormglass_format::scenario::{Guarantee, Scenario};
use stormglass_sim::units::Names;

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Fates {
    /// `None` if a spout is a child process, whose tuples are not the records of a topic.
    pub records: Option<RecordAccount>,
    pub rules: Vec<Fate>,
}

/// Numbers of input records. Each comes from other observations, so their sum is a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RecordAccount {
    pub total: u64,
    /// Records that have reached keyed state or a sink.
    pub used: u64,
    /// Records for which the job has emitted nothing before that.
    pub filtered: u64,
    /// Records without a durable effect, in a job that has not finished.
    pub pending: u64,
    /// Records that a rule has dropped.
    pub lost: u64,
}

/// The effect of one rule at one place.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Fate {
    pub rule: FateRule,
    pub effect: FateEffect,
    /// A table, bolt or sink.
    pub place: String,
    /// In the unit of the rule.
    pub count: u64,
    /// The number to which an allowed share refers.
    pub among: u64,
    /// An example, or the cause.
    pub detail: Option<String>,
    /// `None` if the fate fails the run.
    pub accepted: Option<Acceptance>,
    /// Proofs that faults have destroyed the data.
    #[serde(skip)]
    pub proofs: Vec<LossProof>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Names)]
#[names(what = "an effect", plural = "effects")]
pub enum FateEffect {
    Lost,
    Altered,
    Repeated,
}

/// The reason why a fate does not fail the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Names)]
#[names(what = "a reason", plural = "reasons")]
pub enum Acceptance {
    /// The user allows it by name.
    Allowed,
    /// The guarantee permits it.
    Guarantee,
    /// The data is generated, and not the user's own.
    Generated,
    /// Each sink that it reaches has its expected rows.
    Expected,
}

/// Numbers of rows in which a sink differs from the run without faults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SinkDamage {
    /// Number of rows without faults.
    pub expected: u64,
    pub missing: u64,
    pub changed: u64,
    pub repeated: u64,
    pub cause: Option<String>,
}

impl SinkDamage {
    /// Counts the copies of one row. A surplus of one row never makes up for the lack of another.
    pub fn add_row(&mut self, expected: u64, found: u64) {
        self.expected += expected;
        self.missing += expected.saturating_sub(found);
        if expected == 0 {
            self.changed += found;
        } else {
            self.repeated += found.saturating_sub(expected);
        }
    }
}

impl RecordAccount {
    /// Number of records that have no fate.
    pub fn unexplained(&self) -> u64 {
        self.total.abs_diff(self.used + self.filtered + self.pending + self.lost)
    }
}

impl Fate {
    pub fn new(rule: FateRule, effect: FateEffect, place: &str, count: u64) -> Fate {
        let (place, proofs) = (place.to_string(), Vec::new());
        Fate { rule, effect, place, count, among: 0, detail: None, accepted: None, proofs }
    }
}

impl Fates {
    /// Adds a fate, and returns whether it is accepted. The user's last allowance for it overrides
    /// `fate.accepted`, also by a limit that is exceeded. A limit bounds the sum over its places.
    pub fn add(&mut self, scenario: &Scenario, mut fate: Fate) -> bool {
        if fate.count == 0 {
            return true;
        }
        let covers = |allowance: &Allowance<'_>, fate: &Fate| {
            allowance.rule == fate.rule && allowance.place.is_none_or(|place| place == fate.place)
        };
        if let Some(allowance) = scenario.allowances().filter(|it| covers(it, &fate)).last() {
            let earlier = self.rules.iter().filter(|other| covers(&allowance, other));
            let count = fate.count + earlier.map(|other| other.count).sum::<u64>();
            let fits = Some(count) <= allowance.maximum(fate.among);
            fate.accepted = fits.then_some(Acceptance::Allowed);
        }
        let is_accepted = fate.accepted.is_some();
        self.rules.push(fate);
        is_accepted
    }

    /// Judges the missing, changed and repeated rows of a sink apart. `promise` is its guarantee,
    /// if it has one. Returns the rules that fail the run, for the caller's violation.
    pub fn judge_rows(
        &mut self,
        scenario: &Scenario,
        sink: &str,
        promise: Option<Guarantee>,
        damage: &SinkDamage,
    ) -> Vec<FateRule> {
        let may_lose = promise == Some(Guarantee::AtMostOnce);
        let may_repeat = promise == Some(Guarantee::AtLeastOnce);
        // The cause is that of the gravest damage.
        let (mut refused, mut cause) = (Vec::new(), damage.cause.clone());
        for (rule, effect, count, is_permitted) in [
            (FateRule::MissingRows, FateEffect::Lost, damage.missing, may_lose),
            (FateRule::ChangedRows, FateEffect::Altered, damage.changed, false),
            (FateRule::RepeatedRows, FateEffect::Repeated, damage.repeated, may_repeat),
        ] {
            let fate = Fate {
                among: damage.expected,
                detail: cause.take_if(|_| count > 0),
                accepted: is_permitted.then_some(Acceptance::Guarantee),
                ..Fate::new(rule, effect, sink, count)
            };
            if !self.add(scenario, fate) {
                refused.push(rule);
            }
        }
        refused
    }

    /// Returns the count of a rule over all places.
    pub fn count(&self, rule: FateRule) -> u64 {
        self.rules.iter().filter(|fate| fate.rule == rule).map(|fate| fate.count).sum()
    }

    /// Returns the fates other than the repeats that the guarantee permits.
    pub fn harms(&self) -> impl Iterator<Item = &Fate> {
        let permitted = (FateEffect::Repeated, Some(Acceptance::Guarantee));
        self.rules.iter().filter(move |fate| (fate.effect, fate.accepted) != permitted)
    }

    pub fn has(&self, effect: FateEffect) -> bool {
        self.rules.iter().any(|fate| fate.effect == effect)
    }
}
