//! The checker for applications: compares the rows of a run with the reference, under each sink's
//! delivery guarantee.
//!
//! The reference is learned from fault-free runs and has a `SinkRule` for each sink. A part is a
//! field of a row; it is accumulating if it changes when a record is delivered twice, as a count
//! does. For a Storm topology, the `Account` also gives the outcome of each spout tuple.
//!
//! The checker only reports findings, and the evidence for their excuses.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass_format::budget::Name;
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_runner::difference::RowDifference;
use stormglass_runner::rule::has_word;
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::excuses::EXCUSES;
use stormglass_scenarios::excuses::comparison::{
    DEAD_LETTERS, DeadLetters, ExactState, Ignored, PendingRecords, UnknownRepeats,
};
use stormglass_scenarios::outcome::record_outcomes::{
    Acceptance, OutcomeEffect, OutcomeRule, RecordOutcome, RecordOutcomes,
};
use stormglass_verdict::decision::{RunFindings, decide};

pub use self::finding::{ApplicationFinding, InconclusiveKind, WrongSink};
use self::saved::SavedRun;
use crate::cause::Cause;
use crate::job::Guarantee;
use crate::ledger::{Ledger, Measurements};
use crate::outcome::{ApplicationOutcome, Ending, Standing, System};
use crate::reference::{Reference, SinkRule};
use crate::rows::{Parts, Row, Shape, compare, peaks};
use crate::storm::account::{Account, evident_bugs, settle};
use crate::storm::bug::TopologyBug;
use crate::storm::trace::{Trace, state_sink};

mod finding;
mod rules;
mod saved;
#[cfg(test)]
mod tests;

/// What the checks of a run have found, before any excuse.
#[derive(Default)]
pub(crate) struct Checks {
    pub(crate) findings: RunFindings,
    /// All differences of rows, also those that the guarantee or `--allow` accepts.
    record_outcomes: RecordOutcomes,
    /// The sinks whose accumulating parts were not compared.
    partly_compared: BTreeSet<String>,
    account: Option<Account>,
    measurements: Measurements,
}

/// A run with its decided findings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(into = "SavedRun", try_from = "SavedRun")]
pub struct CheckedRun {
    pub outcome: ApplicationOutcome,
    /// The first violation is the one that reports, cases and shrinking are about.
    pub findings: RunFindings,
    /// All differences of rows, also those that the guarantee or `--allow` accepts.
    pub record_outcomes: RecordOutcomes,
    /// The sinks whose accumulating parts were not compared, because records were redelivered.
    pub partly_compared: BTreeSet<String>,
    /// The record accounting of a Storm topology; `None` for a Kafka application.
    pub account: Option<Account>,
    pub measurements: Measurements,
}

impl Checks {
    /// Reports a violation that no single sink shows.
    fn report(&mut self, cause: Cause, run: &ApplicationOutcome) {
        let finding = ApplicationFinding { cause, sink: None };
        self.findings.violations.push(finding.into_violation(run.ended));
    }

    fn mark_inconclusive(&mut self, kind: Option<InconclusiveKind>) {
        self.findings.inconclusive_reasons.extend(kind.map(Into::into));
    }
}

/// Whether a run has more redeliveries than the baseline. Two groups that read one topic fetch its
/// records twice even without faults.
fn has_repeats(run: &ApplicationOutcome, baseline: &ApplicationOutcome) -> bool {
    run.deliveries.repeated > baseline.deliveries.repeated
        || run.resent() > 0
        || run.failed_calls().next().is_some()
        // A producer without input begins again after a restart.
        || run.arrivals.is_empty() && run.trace.is_none() && run.faults().next().is_some()
        || run.trace.iter().any(Trace::has_failures)
}

impl SinkRule {
    /// Whether the sink has several rows, all equal in their compared parts.
    fn has_only_alike_rows(&self) -> bool {
        let compared = BTreeSet::from_iter(self.rows.iter().map(|row| self.compared_parts(row)));
        self.rows.len() > 1 && compared.len() == 1
    }

    /// Whether the guarantee lets the accumulating parts of this run differ, or lets it gain rows.
    fn is_partly_compared(&self, run: &ApplicationOutcome, baseline: &ApplicationOutcome) -> bool {
        (!self.accumulating.is_empty() || self.gains_rows)
            && match self.guarantee {
                Guarantee::ExactlyOnce => false,
                Guarantee::AtLeastOnce => has_repeats(run, baseline),
                Guarantee::AtMostOnce => run.faults().next().is_some(),
            }
    }

    /// Returns each floor that the rows do not reach, with the row that comes closest.
    fn shortfalls(&self, rows: &[Row]) -> impl Iterator<Item = (Row, Row)> {
        // A sum of fractions depends on their order.
        const ROUNDING: f64 = 1e-9;
        let reached = peaks(rows, &self.left_out, &self.accumulating);
        reached.into_iter().filter_map(|(series, (peak, row))| {
            let (floor, expected) = self.floors.get(&series)?;
            (peak < floor - floor.abs() * ROUNDING).then(|| (expected.clone(), row))
        })
    }

    /// Whether the only wrong rows of an at-least-once sink are values below their floors.
    fn has_only_shortfalls(&self, difference: &RowDifference<Row>, rows: &[Row]) -> bool {
        let shortfalls = self.shortfalls(rows).count();
        self.guarantee == Guarantee::AtLeastOnce
            && shortfalls > 0
            && difference.missing.len().max(difference.unexpected.len()) <= shortfalls
    }

    /// Returns the differences that the guarantee and the entries of `allowed` forbid. Adds all
    /// differences to `record_outcomes`.
    fn violations(
        &self,
        sink: &str,
        run: &ApplicationOutcome,
        baseline: &ApplicationOutcome,
        allowed: &[String],
        record_outcomes: &mut RecordOutcomes,
    ) -> RowDifference<Row> {
        let rows = self.shape.view(run.rows(sink));
        let mut difference = match self.is_partly_compared(run, baseline) {
            false => compare(&Vec::from_iter(&self.rows), &rows, &self.left_out),
            true => {
                let is_at_least_once = self.guarantee == Guarantee::AtLeastOnce;
                let expected =
                    Vec::from_iter(if is_at_least_once { &self.retained_rows } else { &self.rows });
                let left_out = &self.left_out | &self.accumulating;
                let mut difference = compare(&expected, &rows, &left_out);
                // Unexpected rows count only if redelivery neither adds nor replaces rows.
                let may_differ =
                    self.gains_rows || !is_at_least_once || expected.len() < self.rows.len();
                difference.unexpected.retain(|_| !may_differ);
                if is_at_least_once {
                    for (floor, reached) in self.shortfalls(run.rows(sink)) {
                        difference.missing.push(floor);
                        difference.unexpected.push(reached);
                    }
                }
                difference
            }
        };
        let counts = difference.counts(self.rows.len() as u64, Row::key_text);
        let refused = record_outcomes.check_rows(allowed, sink, Some(self.guarantee), counts, None);
        let [forbids_missing, forbids_unexpected, forbids_repeated] =
            OutcomeRule::OF_ROWS.map(|rule| refused.contains(&rule));
        if !forbids_unexpected && !difference.unexpected.is_empty() {
            difference.missing =
                difference.unreplaced(Row::key_text).into_iter().cloned().collect();
            difference.unexpected.clear();
        }
        // A changed row is shown beside the row that it replaces.
        if !forbids_missing
            && (!forbids_unexpected || OutcomeRule::MissingRows.is_permitted_by(self.guarantee))
        {
            difference.missing.clear();
        }
        // Together with a missing row, a duplicate without a redelivery is evidence of lost state.
        if !forbids_repeated && (difference.missing.is_empty() || run.deliveries.repeated > 0) {
            difference.repeated.clear();
        }
        difference
    }
}

impl CheckedRun {
    /// Returns the verdict on a fault-free run that is unfit as a reference; `None` if it is fit.
    pub(crate) fn of_unfit_reference(outcome: &ApplicationOutcome) -> Option<CheckedRun> {
        let is_harmed = !outcome.is_complete() || outcome.deliveries.repeated > 0;
        let cause = Cause::rebalance_loop(outcome).filter(|_| is_harmed);
        let trace = outcome.trace.as_ref().filter(|_| !outcome.is_complete());
        let cause = trace.and_then(|trace| evident_bugs(trace).next()).map(Cause::Storm).or(cause);
        let inconclusive = match outcome.is_complete() {
            false => Some(InconclusiveKind::Incomplete),
            true => match &outcome.trace {
                Some(trace) => trace.emits().next().is_none(),
                None => outcome.sinks.is_empty(),
            }
            .then_some(InconclusiveKind::NoOutput),
        };
        let mut checks = Checks::default();
        if let Some(cause) = cause {
            checks.report(cause, outcome);
        }
        checks.mark_inconclusive(inconclusive);
        (!checks.findings.is_empty()).then(|| CheckedRun::decide(outcome.clone(), checks))
    }

    /// Applies the excuses.
    pub(crate) fn decide(outcome: ApplicationOutcome, checks: Checks) -> CheckedRun {
        let Checks { findings, mut record_outcomes, partly_compared, account, measurements } =
            checks;
        let (_, findings) = decide(findings, EXCUSES);
        let with_letters = findings.excused.iter().filter(|found| *found.excuse == DEAD_LETTERS);
        for (sink, _) in with_letters.filter_map(|found| found.violation.finding.wrong_rows()) {
            for rows in &mut record_outcomes.rules {
                if rows.place == sink.0 && rows.rule == OutcomeRule::MissingRows {
                    rows.rule = OutcomeRule::DeadLetters;
                    rows.accepted = Some(Acceptance::Allowed);
                }
            }
        }
        CheckedRun { outcome, findings, record_outcomes, partly_compared, account, measurements }
    }

    pub fn verdict(&self) -> Verdict {
        self.findings.verdict()
    }

    /// Returns the details of the leading failure.
    pub fn finding(&self) -> Option<&ApplicationFinding> {
        ApplicationFinding::of(&self.findings.violations.first()?.finding)
    }

    /// Returns the details of the main reason to be inconclusive.
    pub fn inconclusive(&self) -> Option<&InconclusiveKind> {
        InconclusiveKind::of(self.findings.inconclusive_reasons.first()?)
    }

    /// Returns the wrong rows that `--allow` or dead letters excuse.
    pub fn allowed(&self) -> impl Iterator<Item = &RecordOutcome> {
        let rules = self.record_outcomes.rules.iter();
        rules.filter(|rows| rows.accepted == Some(Acceptance::Allowed))
    }

    /// Returns the signature of the leading failure.
    pub fn signature(&self) -> Option<Signature> {
        Some(self.findings.violations.first()?.signature())
    }

    /// Returns the first failure at each sink and component, the leading one first.
    pub fn signatures(&self) -> Vec<(Signature, &ApplicationFinding)> {
        let mut places = BTreeSet::new();
        let mut failures = Vec::new();
        for violation in &self.findings.violations {
            let signature = violation.signature();
            if let Some(finding) = ApplicationFinding::of(&violation.finding)
                && (signature.component.is_empty() || places.insert(signature.component.clone()))
            {
                failures.push((signature, finding));
            }
        }
        failures
    }

    /// Makes the failure with this signature the leading one, if the run has it.
    pub fn lead_with(&mut self, signature: &Signature) {
        self.findings.violations.sort_by_key(|violation| violation.signature() != *signature);
    }
}

impl Reference {
    /// Compares the output so far with the reference. Allowances are ignored, so that they never
    /// end a run early.
    pub(crate) fn standing(&self, run: &ApplicationOutcome) -> Standing {
        let violations = self.rules.iter().map(|(sink, rule)| {
            rule.violations(sink, run, &self.run, &[], &mut RecordOutcomes::default())
        });
        let violations = Vec::from_iter(violations.filter(|difference| !difference.is_empty()));
        let lags = |run: &ApplicationOutcome| run.deliveries.lags.iter().any(|lag| *lag > 0);
        if violations.is_empty() {
            Standing::AsExpected
        } else if lags(run)
            && !lags(&self.run)
            && violations.iter().any(|violation| !violation.missing.is_empty())
        {
            Standing::Pending
        } else {
            Standing::Different
        }
    }

    /// Checks a run against the reference, and decides its verdict.
    pub fn check(&self, outcome: ApplicationOutcome) -> CheckedRun {
        let checks = self.checks(&outcome);
        CheckedRun::decide(outcome, checks)
    }

    /// Returns all findings of a run, and the evidence for their excuses.
    pub(crate) fn checks(&self, run: &ApplicationOutcome) -> Checks {
        let mut checks = Checks { measurements: self.measure(run), ..Checks::default() };
        checks.mark_inconclusive(self.inconclusive_reason(run));
        if let Some((account, bugs)) = self.settle(run) {
            self.check_account(run, &account, bugs, &mut checks);
            checks.account = Some(account);
        }
        for finding in self.findings(run, &mut checks.record_outcomes) {
            if let Some(sink) = &finding.sink
                && self.has_dead_letters(sink, run)
            {
                let rows = sink.difference.missing.len() as u64;
                checks.findings.evidence.add(DeadLetters { sink: Name(sink.name.clone()), rows });
            }
            checks.findings.violations.push(finding.into_violation(run.ended));
        }
        self.check_refusals(run, &mut checks);
        let evidence = &mut checks.findings.evidence;
        for name in &self.ignored {
            evidence.add(Ignored(Name(name.clone())));
        }
        for (sink, rule) in &self.rules {
            if rule.is_partly_compared(run, &self.run) {
                checks.partly_compared.insert(sink.clone());
            }
            if self.lacks_repeats(rule, run) {
                let reason = InconclusiveKind::RepeatsUnknown.into();
                evidence.add(UnknownRepeats { sink: Name(sink.clone()), reason });
            }
        }
        checks
    }

    /// Reports the records that a producer refuses without faults. The comparison cannot show
    /// those, because each run lacks them.
    fn check_refusals(&self, run: &ApplicationOutcome, checks: &mut Checks) {
        let refusals = self.run.refused_records.iter();
        for (topic, &records) in refusals.filter(|(topic, _)| !self.ignored.contains(topic)) {
            let lost = RecordOutcome {
                among: self.run.rows(topic).len() as u64 + records,
                accepted: self.permitted_loss(),
                ..RecordOutcome::new(
                    OutcomeRule::RefusedRecords,
                    OutcomeEffect::Lost,
                    topic,
                    records,
                )
            };
            if !checks.record_outcomes.add(&self.allowed, lost) {
                checks.report(Cause::RefusedRecords { topic: topic.clone(), records }, run);
            }
        }
    }

    fn permitted_loss(&self) -> Option<Acceptance> {
        (self.guarantee == Some(Guarantee::AtMostOnce)).then_some(Acceptance::Guarantee)
    }

    /// Reports the bugs of a topology, its pending records, and those that it has given up.
    fn check_account(
        &self,
        run: &ApplicationOutcome,
        account: &Account,
        bugs: Vec<TopologyBug>,
        checks: &mut Checks,
    ) {
        for bug in bugs {
            let state = self.rules.get_key_value(&state_sink(&bug.component));
            if state.is_some_and(|(sink, rule)| self.is_exact(sink, rule, run)) {
                checks.findings.evidence.add(ExactState(Name(bug.component.clone())));
            }
            checks.report(Cause::Storm(bug), run);
        }
        checks.mark_inconclusive(self.inconclusive_by_account(account));
        if let Some(bolt) = account.pending.keys().next() {
            let reason = InconclusiveKind::Pending(Some(bolt.clone())).into();
            checks.findings.evidence.add(PendingRecords(reason));
        }
        let records = account.rejected;
        let given_up = RecordOutcome {
            among: account.records(),
            accepted: self.permitted_loss(),
            ..RecordOutcome::new(OutcomeRule::FailedTuples, OutcomeEffect::Lost, "spouts", records)
        };
        if !checks.record_outcomes.add(&self.allowed, given_up) {
            checks.report(Cause::FailedTuples { records }, run);
        }
    }

    /// Whether an exactly-once sink has the rows of the run without faults, in all their parts.
    fn is_exact(&self, sink: &str, rule: &SinkRule, run: &ApplicationOutcome) -> bool {
        rule.guarantee == Guarantee::ExactlyOnce
            && rule.left_out.is_empty()
            && rule.violations(sink, run, &self.run, &[], &mut RecordOutcomes::default()).is_empty()
    }

    /// Whether a write was refused, and each missing row of a sink has a dead letter: a new row of
    /// a sink that is not compared, which names its record if it has one.
    fn has_dead_letters(&self, sink: &WrongSink, run: &ApplicationOutcome) -> bool {
        let is_rejection = |event: &BrokerEvent| matches!(event, BrokerEvent::Rejected { .. });
        let was_refused = run.requests().any(is_rejection) || run.failed_calls().next().is_some();
        let mut letters = Vec::new();
        for (name, rows) in run.sinks.iter().filter(|(name, _)| !self.rules.contains_key(*name)) {
            let [usual, actual] = [self.run.rows(name), rows].map(Vec::from_iter);
            let new = compare(&usual, &actual, &Parts::new()).unexpected;
            letters.extend(new.into_iter().take(actual.len().saturating_sub(usual.len())));
        }
        let missing = &sink.difference.missing;
        let has_all = match self.links.get(&sink.name) {
            Some(link) => {
                let records = BTreeSet::from_iter(missing.iter().map(|row| link.text_of(row)));
                let texts =
                    Vec::from_iter(letters.iter().map(|row| format!("{} {}", row.key, row.value)));
                records.len() <= texts.len()
                    && records.iter().all(|record| texts.iter().any(|text| has_word(text, record)))
            }
            None => missing.len() <= letters.len(),
        };
        was_refused && has_all
    }

    fn measure(&self, run: &ApplicationOutcome) -> Measurements {
        let streams = self.rules.iter().filter(|(_, rule)| rule.shape == Shape::Stream);
        let repeats = streams.map(|(sink, rule)| {
            let [expected, actual] = [&rule.rows[..], run.rows(sink)].map(Vec::from_iter);
            // A repeated record has the same row with another count, and lost state repeats a
            // count.
            let repeats =
                |left_out: &Parts| compare(&expected, &actual, left_out).repeated.len() as u64;
            repeats(&(&rule.left_out | &rule.accumulating)).max(repeats(&rule.left_out))
        });
        Measurements {
            repeated_rows: repeats.sum(),
            ..Ledger::measure(run, &self.run, &self.links)
        }
    }

    /// Returns the record accounting of a Storm run, and its bugs; `None` for a Kafka application.
    fn settle(&self, run: &ApplicationOutcome) -> Option<(Account, Vec<TopologyBug>)> {
        let (trace, is_fault_free) = (run.trace.as_ref()?, run.faults().next().is_none());
        let (account, mut bugs) = settle(trace, &self.habits, self.guarantee, is_fault_free);
        if !run.is_complete() {
            bugs = evident_bugs(trace).collect();
        }
        Some((account, bugs))
    }

    /// Checks for records that are pending at the end. A window may hold the last records; another
    /// bolt may only if it also does so without faults.
    fn inconclusive_by_account(&self, account: &Account) -> Option<InconclusiveKind> {
        if account.is_silenced {
            return Some(InconclusiveKind::Silenced);
        }
        let ((baseline, _), trace) = (self.settle(&self.run)?, self.run.trace.as_ref()?);
        let may_keep = |bolt: &&String| {
            baseline.complete > 0
                && (trace.topology.windows.contains(*bolt) || baseline.pending.contains_key(*bolt))
        };
        let bolt = account.pending.keys().find(|bolt| !may_keep(bolt));
        (bolt.is_some() || baseline.complete == 0).then(|| InconclusiveKind::Pending(bolt.cloned()))
    }

    /// Returns the sinks with wrongly partitioned state, followed by a stall, or else skipped
    /// input, or else each sink with wrong rows.
    fn findings(
        &self,
        run: &ApplicationOutcome,
        record_outcomes: &mut RecordOutcomes,
    ) -> Vec<ApplicationFinding> {
        let wrong_sink = |name: &String, difference: RowDifference<Row>| {
            let SinkRule { shape, guarantee, system, .. } = self.rules[name];
            let shape = if system == Some(System::Database) { Shape::Table } else { shape };
            let row = difference.missing.first().or(difference.repeated.first());
            let linked = self.links.get_key_value(name).zip(row);
            let record = linked.and_then(|(link, row)| Ledger::record_of(run, link, row));
            WrongSink { name: name.clone(), shape, guarantee, difference, record }
        };
        let split = self.split_state.iter().map(|(sink, difference)| ApplicationFinding {
            cause: Cause::MissingRepartition,
            sink: Some(wrong_sink(sink, difference.clone())),
        });
        let of_all_sinks = |cause| [ApplicationFinding { cause, sink: None }];
        if run.ending == Ending::Stalled {
            return split.chain(of_all_sinks(Cause::of_stall(run))).collect();
        }
        // Record accounting sees only what a spout emitted, so skipped input is checked here.
        let forbids_loss = self.guarantee != Some(Guarantee::AtMostOnce);
        if run.is_complete()
            && forbids_loss
            && run.trace.iter().any(Trace::replays)
            && run.deliveries.skipped > self.run.deliveries.skipped
        {
            return split.chain(of_all_sinks(Cause::OffsetReset)).collect();
        }
        // Sinks share sources and operators, so a race that shows in one can affect all.
        let is_comparable = run.is_complete() && self.unstable.is_empty();
        let wrong = self.rules.iter().filter(|_| is_comparable).filter_map(|(sink, rule)| {
            let difference = rule.violations(sink, run, &self.run, &self.allowed, record_outcomes);
            if difference.is_empty() {
                return None;
            }
            let is_stale = run.deliveries.has_stale_state
                && rule.has_only_shortfalls(&difference, run.rows(sink));
            let sink = wrong_sink(sink, difference);
            let record = sink.record.as_ref().map(|(_, entry)| entry);
            let cause = if is_stale {
                Cause::StaleChangelog
            } else {
                Cause::of_difference(&sink.name, &sink.difference, record, rule, run, &self.run)
            };
            Some(ApplicationFinding { cause, sink: Some(sink) })
        });
        let stuck = run.deliveries.stuck_instance.map(|instance| Cause::StuckInstance { instance });
        split.chain(wrong).chain(stuck.into_iter().flat_map(of_all_sinks)).collect()
    }

    /// Whether the run has permitted redeliveries whose effect is unknown, because the reference
    /// run with duplicated input did not finish.
    fn lacks_repeats(&self, rule: &SinkRule, run: &ApplicationOutcome) -> bool {
        !self.knows_repeats
            && rule.guarantee == Guarantee::AtLeastOnce
            && has_repeats(run, &self.run)
    }

    fn inconclusive_reason(&self, run: &ApplicationOutcome) -> Option<InconclusiveKind> {
        let new_sink = run
            .sinks
            .keys()
            .find(|sink| !self.run.sinks.contains_key(*sink) && !self.ignored.contains(sink));
        let alike = self.rules.iter().find(|(_, rule)| rule.has_only_alike_rows());
        let has_only_ineffective_faults =
            !run.plan.faults.is_empty() && run.faults().next().is_none();
        if !run.is_complete() {
            Some(InconclusiveKind::Incomplete)
        } else if run.trace.is_some() && (self.rules.is_empty() || !self.unstable.is_empty()) {
            // Record accounting needs no rows, but does not see a write that has failed.
            let mut served = self.run.systems.iter().filter(|(_, system)| **system != System::File);
            match served.find(|(sink, _)| !self.ignored.contains(sink)) {
                Some((sink, _)) => Some(InconclusiveKind::UncomparedSink(sink.clone())),
                None => has_only_ineffective_faults.then_some(InconclusiveKind::NoFaultTookEffect),
            }
        } else if let Some((sink, parts)) = self.unstable.first_key_value() {
            Some(InconclusiveKind::DependsOnTiming(sink.clone(), parts.clone()))
        } else if let Some(sink) = new_sink {
            Some(InconclusiveKind::NewSink(sink.clone()))
        } else if let Some((sink, _)) = alike
            && has_repeats(run, &self.run)
        {
            Some(InconclusiveKind::RowsAlike(sink.clone()))
        } else if !self.knows_repeats && self.standing(run) != Standing::AsExpected {
            Some(InconclusiveKind::RepeatsUnknown)
        } else {
            has_only_ineffective_faults.then_some(InconclusiveKind::NoFaultTookEffect)
        }
    }
}
