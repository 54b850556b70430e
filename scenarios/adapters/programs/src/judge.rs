//! The verdict on a run: its rows against those of the reference, under the promise of each sink.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass_runner::difference::RowDifference;
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::outcome::fates::{Acceptance, FateRule, Fates};

use crate::cause::Cause;
use crate::job::Guarantee;
use crate::outcome::{Ending, ProgramOutcome, Standing};
use crate::reference::{Reference, SinkRule};
use crate::rows::{Parts, Row, Shape, compare};
use crate::storm::account::{Account, evident_mistakes, settle};
use crate::storm::mistake::{Mistake, MistakeKind};
use crate::storm::trace::{Trace, state_sink};

#[cfg(test)]
mod tests;

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ProgramFinding {
    pub cause: Cause,
    /// `None` if the program has not come to its end.
    pub sink: Option<WrongSink>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WrongSink {
    pub name: String,
    pub shape: Shape,
    pub guarantee: Guarantee,
    /// Only the differences that the guarantee and `--allow` forbid.
    pub difference: RowDifference<Row>,
}

/// A reason why a run does not hold, although nothing is known to be wrong.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Doubt {
    /// See its ending.
    Incomplete,
    NoOutput,
    /// These parts of a sink differ among runs without faults.
    DependsOnTiming(String, Parts),
    /// The sink has rows only in this run, as one for dead letters may.
    NewSink(String),
    NoFaultTookEffect,
    /// The compared parts of this sink are equal in all rows, so a repeat could hide a loss.
    RowsAlike(String),
    /// Records came again, and the run without faults that shows the effect has not ended.
    RepeatsUnknown,
    /// No record of a topology is complete; or this bolt has some at the end, and none without
    /// faults.
    Pending(Option<String>),
    /// A spout has emitted so much that its further tuples were dropped.
    Silenced,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JudgedRun {
    pub outcome: ProgramOutcome,
    pub finding: Option<ProgramFinding>,
    pub doubt: Option<Doubt>,
    /// The sinks whose accumulating parts were not compared, since records were delivered again.
    pub excused: BTreeSet<String>,
    /// The sink, the rule and the number of the wrong rows that `--allow` has accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed: Vec<(String, FateRule, u64)>,
    /// Only a topology has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<Account>,
}

impl ProgramFinding {
    pub fn signature(&self) -> Signature {
        let invariant = match (&self.cause, &self.sink) {
            (Cause::Unknown, None) => "progress",
            (Cause::Unknown, Some(_)) => "wrong-rows",
            (cause, _) => cause.name(),
        };
        let component = match (&self.cause, &self.sink) {
            (Cause::Storm(mistake), _) => mistake.component.clone(),
            (_, sink) => sink.as_ref().map(|sink| sink.name.clone()).unwrap_or_default(),
        };
        Signature { invariant: invariant.to_string(), component, phase: String::new() }
    }
}

/// Two groups that read one topic fetch its records twice even without faults.
fn has_repeats(run: &ProgramOutcome, calm: &ProgramOutcome) -> bool {
    run.deliveries.repeated > calm.deliveries.repeated
        || run.resent() > 0
        || run.trace.iter().any(Trace::has_failures)
}

impl SinkRule {
    fn has_only_alike_rows(&self) -> bool {
        let compared = BTreeSet::from_iter(self.rows.iter().map(|row| self.compared_parts(row)));
        self.rows.len() > 1 && compared.len() == 1
    }

    /// Whether the guarantee lets the accumulating parts of this run differ, or lets it gain rows.
    fn excuses(&self, run: &ProgramOutcome, calm: &ProgramOutcome) -> bool {
        (!self.accumulating.is_empty() || self.gains_rows)
            && match self.guarantee {
                Guarantee::ExactlyOnce => false,
                Guarantee::AtLeastOnce => has_repeats(run, calm),
                Guarantee::AtMostOnce => run.faults().next().is_some(),
            }
    }

    /// Returns the differences that the guarantee and the entries of `allowed` forbid. Adds all
    /// differences to `fates`.
    fn violations(
        &self,
        sink: &str,
        run: &ProgramOutcome,
        calm: &ProgramOutcome,
        allowed: &[String],
        fates: &mut Fates,
    ) -> RowDifference<Row> {
        let rows = self.shape.view(run.rows(sink));
        let mut difference = match self.excuses(run, calm) {
            false => compare(&Vec::from_iter(&self.rows), &rows, &self.left_out),
            true => {
                let is_floor = self.guarantee == Guarantee::AtLeastOnce;
                let expected =
                    Vec::from_iter(if is_floor { &self.lasting_rows } else { &self.rows });
                let left_out = &self.left_out | &self.accumulating;
                let mut difference = compare(&expected, &rows, &left_out);
                let may_differ = self.gains_rows || !is_floor || expected.len() < self.rows.len();
                difference.unexpected.retain(|_| !may_differ);
                difference
            }
        };
        let counts = difference.counts(self.rows.len() as u64, |row| row.key.to_string());
        let refused = fates.judge_rows(allowed, sink, Some(self.guarantee), counts, None);
        let [lacks, changes, repeats] = FateRule::OF_ROWS.map(|rule| refused.contains(&rule));
        if !changes {
            difference.unexpected.clear();
        }
        // A changed row is shown beside the row that it replaces.
        if !lacks && (!changes || FateRule::MissingRows.is_permitted_by(self.guarantee)) {
            difference.missing.clear();
        }
        // Beside a missing row, a repeat without a second delivery is evidence of lost state.
        if !repeats && (difference.missing.is_empty() || run.deliveries.repeated > 0) {
            difference.repeated.clear();
        }
        difference
    }
}

impl JudgedRun {
    /// Judges a run without faults that cannot be a reference. Returns `None` if it can.
    pub(crate) fn of_unfit_reference(outcome: &ProgramOutcome) -> Option<JudgedRun> {
        let is_harmed = !outcome.is_complete() || outcome.deliveries.repeated > 0;
        let cause = Cause::rebalance_loop(outcome).filter(|_| is_harmed);
        let trace = outcome.trace.as_ref().filter(|_| !outcome.is_complete());
        let cause =
            trace.and_then(|trace| evident_mistakes(trace).next()).map(Cause::Storm).or(cause);
        let finding = cause.map(|cause| ProgramFinding { cause, sink: None });
        let doubt = match outcome.is_complete() {
            false => Some(Doubt::Incomplete),
            true => match &outcome.trace {
                Some(trace) => trace.emits().next().is_none(),
                None => outcome.sinks.is_empty(),
            }
            .then_some(Doubt::NoOutput),
        };
        let is_unfit = finding.is_some() || doubt.is_some();
        is_unfit.then(|| JudgedRun {
            outcome: outcome.clone(),
            finding,
            doubt,
            excused: BTreeSet::new(),
            allowed: Vec::new(),
            account: None,
        })
    }

    pub fn verdict(&self) -> Verdict {
        let failures = self.finding.iter().map(|_| Verdict::Broken);
        Verdict::of(failures.chain(self.doubt.iter().map(|_| Verdict::CouldNotJudge)))
    }

    pub fn signature(&self) -> Option<Signature> {
        self.finding.as_ref().map(ProgramFinding::signature)
    }
}

impl Reference {
    /// Allowances do not count here, so that they never end a run earlier.
    pub(crate) fn standing(&self, run: &ProgramOutcome) -> Standing {
        let violations = self
            .rules
            .iter()
            .map(|(sink, rule)| rule.violations(sink, run, &self.run, &[], &mut Fates::default()));
        let violations = Vec::from_iter(violations.filter(|found| !found.is_empty()));
        let lags = |run: &ProgramOutcome| run.deliveries.lags.iter().any(|lag| *lag > 0);
        if violations.is_empty() {
            Standing::AsExpected
        } else if lags(run)
            && !lags(&self.run)
            && violations.iter().any(|it| !it.missing.is_empty())
        {
            Standing::Pending
        } else {
            Standing::Different
        }
    }

    pub fn judge(&self, outcome: ProgramOutcome) -> JudgedRun {
        let excused = self.rules.iter().filter(|(_, rule)| rule.excuses(&outcome, &self.run));
        let excused = excused.map(|(sink, _)| sink.clone()).collect();
        let (account, mistake) = self.settle(&outcome).unzip();
        let finding =
            mistake.flatten().map(|it| ProgramFinding { cause: Cause::Storm(it), sink: None });
        let mut doubt = self.doubt(&outcome).or_else(|| self.doubt_of_account(account.as_ref()?));
        let mut fates = Fates::default();
        let mut of_rows = self.finding(&outcome, &mut fates);
        // Rows of records that still wait may be late, and not lost.
        if let Some(bolt) = account.iter().flat_map(|account| account.pending.keys()).next()
            && of_rows
                .take_if(|it| it.sink.iter().any(|sink| !sink.difference.has_surplus()))
                .is_some()
        {
            doubt.get_or_insert(Doubt::Pending(Some(bolt.clone())));
        }
        fates.rules.retain(|fate| fate.accepted == Some(Acceptance::Allowed));
        let allowed =
            fates.rules.into_iter().map(|fate| (fate.place, fate.rule, fate.count)).collect();
        JudgedRun { finding: finding.or(of_rows), doubt, excused, allowed, account, outcome }
    }

    fn settle(&self, run: &ProgramOutcome) -> Option<(Account, Option<Mistake>)> {
        let (trace, is_calm) = (run.trace.as_ref()?, run.faults().next().is_none());
        let (account, mut mistakes) = settle(trace, &self.habits, self.guarantee, is_calm);
        if !run.is_complete() {
            mistakes = evident_mistakes(trace).collect();
        }
        // An aggregate can be immune to a failed attempt. Its last values then have the last word.
        mistakes.retain(|Mistake { kind, component, .. }| {
            let sink = state_sink(component);
            let is_right = |rule: &SinkRule| {
                rule.guarantee == Guarantee::ExactlyOnce
                    && rule.left_out.is_empty()
                    && rule.violations(&sink, run, &self.run, &[], &mut Fates::default()).is_empty()
            };
            *kind != MistakeKind::BatchCountedTwice || !self.rules.get(&sink).is_some_and(is_right)
        });
        Some((account, mistakes.into_iter().find(|it| !self.ignored.contains(&it.component))))
    }

    /// A window may keep the last records. Another bolt may if it also does without faults.
    fn doubt_of_account(&self, account: &Account) -> Option<Doubt> {
        if account.is_silenced {
            return Some(Doubt::Silenced);
        }
        let ((calm, _), trace) = (self.settle(&self.run)?, self.run.trace.as_ref()?);
        let may_keep = |bolt: &&String| {
            calm.complete > 0
                && (trace.topology.windows.contains(*bolt) || calm.pending.contains_key(*bolt))
        };
        let bolt = account.pending.keys().find(|bolt| !may_keep(bolt));
        (bolt.is_some() || calm.complete == 0).then(|| Doubt::Pending(bolt.cloned()))
    }

    fn finding(&self, run: &ProgramOutcome, fates: &mut Fates) -> Option<ProgramFinding> {
        let finding = |name: &String, difference, cause| {
            let SinkRule { shape, guarantee, .. } = self.rules[name];
            ProgramFinding {
                cause,
                sink: Some(WrongSink { name: name.clone(), shape, guarantee, difference }),
            }
        };
        if let Some((sink, difference)) = &self.split_state {
            return Some(finding(sink, difference.clone(), Cause::MissingRepartition));
        }
        if run.ending == Ending::Stalled {
            return Some(ProgramFinding { cause: Cause::of_stall(run), sink: None });
        }
        // The account knows only the records that a spout has emitted.
        let is_owed = self.guarantee != Some(Guarantee::AtMostOnce);
        if run.is_complete()
            && is_owed
            && run.trace.iter().any(Trace::replays)
            && run.deliveries.skipped > self.run.deliveries.skipped
        {
            return Some(ProgramFinding { cause: Cause::OffsetReset, sink: None });
        }
        // Sinks share their sources and their steps. A race that has shown in one can reach all.
        let is_comparable = run.is_complete() && self.unstable.is_empty();
        self.rules.iter().filter(|_| is_comparable).find_map(|(sink, rule)| {
            let difference = rule.violations(sink, run, &self.run, &self.allowed, fates);
            if difference.is_empty()
                || !difference.unexpected.is_empty() && self.lacks_repeats(rule, run)
            {
                return None;
            }
            let cause = Cause::of_difference(&difference, rule, run, &self.run);
            Some(finding(sink, difference, cause))
        })
    }

    fn lacks_repeats(&self, rule: &SinkRule, run: &ProgramOutcome) -> bool {
        !self.knows_repeats
            && rule.guarantee == Guarantee::AtLeastOnce
            && has_repeats(run, &self.run)
    }

    fn doubt(&self, run: &ProgramOutcome) -> Option<Doubt> {
        let new_sink = run
            .sinks
            .keys()
            .find(|sink| !self.run.sinks.contains_key(*sink) && !self.ignored.contains(sink));
        let alike = self.rules.iter().find(|(_, rule)| rule.has_only_alike_rows());
        let is_vacuous = !run.plan.faults.is_empty() && run.faults().next().is_none();
        if !run.is_complete() {
            Some(Doubt::Incomplete)
        } else if run.trace.is_some() && (self.rules.is_empty() || !self.unstable.is_empty()) {
            // The account needs no rows.
            is_vacuous.then_some(Doubt::NoFaultTookEffect)
        } else if let Some((sink, parts)) = self.unstable.first_key_value() {
            Some(Doubt::DependsOnTiming(sink.clone(), parts.clone()))
        } else if let Some(sink) = new_sink {
            Some(Doubt::NewSink(sink.clone()))
        } else if let Some((sink, _)) = alike.filter(|_| has_repeats(run, &self.run)) {
            Some(Doubt::RowsAlike(sink.clone()))
        } else if !self.knows_repeats && self.standing(run) != Standing::AsExpected {
            Some(Doubt::RepeatsUnknown)
        } else {
            is_vacuous.then_some(Doubt::NoFaultTookEffect)
        }
    }
}
