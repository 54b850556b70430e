//! Record accounting. Each input record is either used, filtered out by the job's logic, still
//! pending, or lost, altered or duplicated. Every loss, change and duplicate is attributed to a
//! named rule, such as a parse error or retention.

use serde::{Deserialize, Serialize};
use stormglass_format::allowance::Allowance;
pub use stormglass_format::allowance::OutcomeRule;
use stormglass_format::budget::LossProof;
use stormglass_format::scenario::Guarantee;
use stormglass_runner::difference::AnomalyCounts;
use stormglass_sim::units::Names;

/// The cause of a loss under at-most-once, which is Storm without ackers.
pub const NO_ACKERS: &str = "without ackers (`topology.acker.executors: 0`), no tuple is replayed";

/// The outcomes of a run's input records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordOutcomes {
    /// The totals; `None` before the last deployment, or if a restart has skipped records.
    pub records: Option<RecordAccount>,
    /// The records or rows that each rule affected, by place.
    pub rules: Vec<RecordOutcome>,
    /// Rules that may have affected records, but whose counts are unknown.
    pub uncounted: Vec<OutcomeRule>,
}

/// Input records by outcome. Once the job has finished, the four outcomes must add up to `total`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordAccount {
    /// All input records.
    pub total: u64,
    /// Records that have reached keyed state or a sink.
    pub used: u64,
    /// Records that the job filtered out before they reached keyed state or a sink.
    pub filtered: u64,
    /// Records without a durable effect, in a job that has not finished.
    pub pending: u64,
    /// Records that a rule has dropped.
    pub lost: u64,
}

/// The effect of one rule at one place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordOutcome {
    /// The cause, such as a parse error or retention.
    pub rule: OutcomeRule,
    /// What the rule did to the records or rows.
    pub effect: OutcomeEffect,
    /// Name of the table, bolt or sink at which it happened.
    pub place: String,
    /// The downstream sinks that it can affect. `--allow` may name these instead of `place`.
    #[serde(skip)]
    pub sinks: Vec<String>,
    /// Number of affected items, in the unit of the rule, such as records or rows.
    pub count: u64,
    /// Total number of such items, to which a percentage in `--allow` refers.
    pub among: u64,
    /// An example, or the cause.
    pub detail: Option<String>,
    /// Why the outcome is acceptable; `None` if it fails the run.
    pub accepted: Option<Acceptance>,
    /// Proofs that faults have destroyed the data.
    #[serde(skip)]
    pub proofs: Vec<LossProof>,
}

/// What a rule did to records or rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Names)]
#[names(what = "an effect", plural = "effects")]
pub enum OutcomeEffect {
    /// They are missing from the result.
    Lost,
    /// They have wrong values.
    Altered,
    /// They took effect more than once.
    Repeated,
    /// They are held back, for example by a stuck watermark.
    Pending,
}

/// The reason why a record outcome does not fail the run.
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
    /// Number of records that are unaccounted for.
    pub fn unexplained(&self) -> u64 {
        self.total.abs_diff(self.used + self.filtered + self.pending + self.lost)
    }
}

impl RecordOutcome {
    /// Creates an outcome without details, which is not accepted.
    pub fn new(rule: OutcomeRule, effect: OutcomeEffect, place: &str, count: u64) -> RecordOutcome {
        let (place, sinks, proofs) = (place.to_string(), Vec::new(), Vec::new());
        RecordOutcome {
            rule,
            effect,
            place,
            sinks,
            count,
            among: 0,
            detail: None,
            accepted: None,
            proofs,
        }
    }

    /// Whether the outcome harms the data. Only duplicates that the guarantee permits do not.
    pub fn is_harm(&self) -> bool {
        (self.effect, self.accepted) != (OutcomeEffect::Repeated, Some(Acceptance::Guarantee))
    }
}

impl RecordOutcomes {
    /// Adds an outcome, and returns whether it is accepted. The most specific entry of `allowed`
    /// overrides `outcome.accepted`: if its limit is exceeded, the outcome is rejected. A limit
    /// applies to each place separately.
    pub fn add(&mut self, allowed: &[String], mut outcome: RecordOutcome) -> bool {
        if outcome.count == 0 {
            return true;
        }
        // Returns the limit of the most specific entry: for the place, else for the sink, else for
        // the whole job.
        let limit_at = |sink: &String| {
            let mut places = [Some(outcome.place.as_str()), Some(sink.as_str()), None].into_iter();
            places
                .find_map(|place| Allowance::find(allowed, outcome.rule, place))?
                .maximum(outcome.among)
        };
        let mut limits = Vec::from_iter(outcome.sinks.iter().map(limit_at));
        if limits.is_empty() {
            limits.push(limit_at(&outcome.place));
        }
        // One exceeded limit rejects the outcome. It is allowed only if each affected sink has a
        // limit.
        if let Some(limit) = limits.iter().flatten().find(|limit| outcome.count > **limit) {
            let cause = outcome.detail.map_or(String::new(), |detail| format!("; {detail}"));
            outcome.detail = Some(format!("the allowed maximum is {limit}{cause}"));
            outcome.accepted = None;
        } else if limits.iter().all(Option::is_some) {
            outcome.accepted = Some(Acceptance::Allowed);
        }
        let is_accepted = outcome.accepted.is_some();
        self.rules.push(outcome);
        is_accepted
    }

    /// Checks the missing, changed and repeated rows of a sink against its guarantee, if it has
    /// one, and the entries of `--allow`. Returns the rules that fail the run. The `cause` goes to
    /// the first rule that has rows.
    pub fn check_rows(
        &mut self,
        allowed: &[String],
        sink: &str,
        guarantee: Option<Guarantee>,
        counts: AnomalyCounts,
        mut cause: Option<String>,
    ) -> Vec<OutcomeRule> {
        let mut refused = Vec::new();
        for (rule, effect, count) in [
            (OutcomeRule::MissingRows, OutcomeEffect::Lost, counts.missing),
            (OutcomeRule::ChangedRows, OutcomeEffect::Altered, counts.changed),
            (OutcomeRule::RepeatedRows, OutcomeEffect::Repeated, counts.repeated),
        ] {
            let is_permitted = guarantee.is_some_and(|guarantee| rule.is_permitted_by(guarantee));
            let outcome = RecordOutcome {
                among: counts.expected,
                detail: cause.take_if(|_| count > 0),
                accepted: is_permitted.then_some(Acceptance::Guarantee),
                ..RecordOutcome::new(rule, effect, sink, count)
            };
            if !self.add(allowed, outcome) {
                refused.push(rule);
            }
        }
        refused
    }

    /// Returns the count of a rule over all places.
    pub fn count(&self, rule: OutcomeRule) -> u64 {
        self.rules.iter().filter(|outcome| outcome.rule == rule).map(|outcome| outcome.count).sum()
    }

    /// Adds the harmful outcomes of an upstream or submitted job, whose own run has checked them.
    pub(crate) fn adopt(&mut self, other: &RecordOutcomes) {
        self.rules.extend(other.harms().cloned());
        self.uncounted.extend(&other.uncounted);
    }

    /// Returns the outcomes for which [`RecordOutcome::is_harm`] is true.
    pub fn harms(&self) -> impl Iterator<Item = &RecordOutcome> {
        self.rules.iter().filter(|outcome| outcome.is_harm())
    }

    /// Whether any rule had this effect.
    pub fn has(&self, effect: OutcomeEffect) -> bool {
        self.rules.iter().any(|outcome| outcome.effect == effect)
    }
}
