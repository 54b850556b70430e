//! The fate of each record: used, filtered by the job's logic, pending, or lost, altered or
//! repeated by a named rule.

use serde::Serialize;
use stormglass_format::allowance::Allowance;
pub use stormglass_format::allowance::FateRule;
use stormglass_format::budget::LossProof;
use stormglass_format::scenario::Guarantee;
use stormglass_runner::difference::AnomalyCounts;
use stormglass_sim::units::Names;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Fates {
    /// `None` before the last deployment, or if a restart has skipped records.
    pub records: Option<RecordAccount>,
    pub rules: Vec<Fate>,
    /// The rules that can have acted, but whose counts are unknown.
    pub uncounted: Vec<FateRule>,
}

/// Numbers of input records. Their sum is a check once the job has finished.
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Fate {
    pub rule: FateRule,
    pub effect: FateEffect,
    /// A table, bolt or sink.
    pub place: String,
    /// The sinks behind the place that it can harm. An allowance may name these instead.
    #[serde(skip)]
    pub sinks: Vec<String>,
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
    Pending,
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

impl RecordAccount {
    /// Number of records that have no fate.
    pub fn unexplained(&self) -> u64 {
        self.total.abs_diff(self.used + self.filtered + self.pending + self.lost)
    }
}

impl Fate {
    pub fn new(rule: FateRule, effect: FateEffect, place: &str, count: u64) -> Fate {
        let (place, sinks, proofs) = (place.to_string(), Vec::new(), Vec::new());
        Fate { rule, effect, place, sinks, count, among: 0, detail: None, accepted: None, proofs }
    }

    /// Whether it is anything but a repeat that the guarantee permits.
    pub fn is_harm(&self) -> bool {
        (self.effect, self.accepted) != (FateEffect::Repeated, Some(Acceptance::Guarantee))
    }
}

impl Fates {
    /// Adds a fate, and returns whether it is accepted. The most specific entry of `allowed`
    /// overrides `fate.accepted`, also by a limit that is exceeded. A limit applies to each place.
    pub fn add(&mut self, allowed: &[String], mut fate: Fate) -> bool {
        if fate.count == 0 {
            return true;
        }
        let limit_at = |sink: &String| {
            let mut places = [Some(fate.place.as_str()), Some(sink.as_str()), None].into_iter();
            places.find_map(|place| Allowance::find(allowed, fate.rule, place))?.maximum(fate.among)
        };
        let mut limits = Vec::from_iter(fate.sinks.iter().map(limit_at));
        if limits.is_empty() {
            limits.push(limit_at(&fate.place));
        }
        if let Some(limit) = limits.iter().flatten().find(|limit| fate.count > **limit) {
            let cause = fate.detail.map_or(String::new(), |detail| format!("; {detail}"));
            fate.detail = Some(format!("the allowed maximum is {limit}{cause}"));
            fate.accepted = None;
        } else if limits.iter().all(Option::is_some) {
            fate.accepted = Some(Acceptance::Allowed);
        }
        let is_accepted = fate.accepted.is_some();
        self.rules.push(fate);
        is_accepted
    }

    /// Checks the missing, changed and repeated rows of a sink against its guarantee, if it has
    /// one, and the entries of `--allow`. Returns the rules that fail the run. The `cause` goes to
    /// the first rule that has rows.
    pub fn judge_rows(
        &mut self,
        allowed: &[String],
        sink: &str,
        guarantee: Option<Guarantee>,
        counts: AnomalyCounts,
        mut cause: Option<String>,
    ) -> Vec<FateRule> {
        let mut refused = Vec::new();
        for (rule, effect, count) in [
            (FateRule::MissingRows, FateEffect::Lost, counts.missing),
            (FateRule::ChangedRows, FateEffect::Altered, counts.changed),
            (FateRule::RepeatedRows, FateEffect::Repeated, counts.repeated),
        ] {
            let is_permitted = guarantee.is_some_and(|guarantee| rule.is_permitted_by(guarantee));
            let fate = Fate {
                among: counts.expected,
                detail: cause.take_if(|_| count > 0),
                accepted: is_permitted.then_some(Acceptance::Guarantee),
                ..Fate::new(rule, effect, sink, count)
            };
            if !self.add(allowed, fate) {
                refused.push(rule);
            }
        }
        refused
    }

    /// Returns the count of a rule over all places.
    pub fn count(&self, rule: FateRule) -> u64 {
        self.rules.iter().filter(|fate| fate.rule == rule).map(|fate| fate.count).sum()
    }

    /// Adds the harms of an upstream or submitted job, which has judged them.
    pub(crate) fn adopt(&mut self, other: &Fates) {
        self.rules.extend(other.harms().cloned());
        self.uncounted.extend(&other.uncounted);
    }

    pub fn harms(&self) -> impl Iterator<Item = &Fate> {
        self.rules.iter().filter(|fate| fate.is_harm())
    }

    pub fn has(&self, effect: FateEffect) -> bool {
        self.rules.iter().any(|fate| fate.effect == effect)
    }
}
