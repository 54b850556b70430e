//! The first line of a report: the claim that the checks have established, and its limits.
//!
//! A *record outcome* says what happened to input records, such as being dropped as late; it is a
//! *harm* if data was lost, altered or wrongly repeated. A *deviation* is a set of sink rows that
//! differ from the batch result. An *open* cell is a value that the query leaves undetermined.

use stormglass_api::operators::audit::KeySample;
use stormglass_api::topology::{ComponentKind, Delivery};
use stormglass_format::host::Hosting;
use stormglass_format::scenario::Guarantee;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::record_outcomes::{
    Acceptance, OutcomeEffect, OutcomeRule, RecordOutcome,
};
use stormglass_scenarios::outcome::results::DeviationCause;
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};
use stormglass_verdict::finding::Finding;

use super::Report;
use super::script_notes::distinct;
use crate::text::record_outcomes;
use crate::text::words::{count, plural};

/// The rows of all sinks that differ for one cause.
struct CauseTotal<'a> {
    cause: &'a DeviationCause,
    rows: u64,
    sinks: Vec<String>,
    is_allowed: bool,
}

impl Report<'_> {
    /// Returns the strongest statement that the checks support, for a run that passes.
    pub(super) fn claim(&self) -> String {
        if let Some(claim) = self.claim_of_open_rows() {
            return claim;
        }
        let (guarantee, scope) =
            (self.weakest_guarantee(), super::assumptions::scope(&self.outcome.assumptions));
        let (records, delivery) =
            (plural(self.outcome.flow.records, "record"), self.delivery_claim());
        let (verb, end) = if self.has_unchecked_end() {
            ("read", " up to the last commit")
        } else {
            ("checked", "")
        };
        let mut clauses = vec![format!("{guarantee}{scope}, {records} {verb}, {delivery}{end}")];
        clauses.extend(self.untested_parts());
        if let Some(result) = self.result_claim() {
            if clauses.len() == 1 && self.outcome.record_outcomes.harms().next().is_none() {
                clauses[0] += &format!(", and {result}");
            } else {
                clauses.push(format!("otherwise {result}"));
            }
        }
        [clauses, self.accepted_deviations(), self.caveats()].concat().join("; ")
    }

    /// Returns the labelled lines on record outcomes. A short report has only those that the
    /// verdict line does not state.
    pub(super) fn claim_notes(&self) -> Vec<(&'static str, String)> {
        let (outcome, is_verbose) = (self.outcome, self.terminal.is_verbose());
        let records = outcome.record_outcomes.records.iter().filter(|_| is_verbose);
        let mut notes =
            Vec::from_iter(records.map(|records| ("records", record_outcomes::account(records))));
        let is_large =
            matches!(outcome.skipped(CheckKind::WholeInput), Some(Skipped::LargeInput { .. }));
        if is_large && !outcome.record_outcomes.uncounted.is_empty() {
            notes.push(("records", "`--audit all` counts the losses of a large input".into()));
        }
        for record_outcome in &outcome.record_outcomes.rules {
            let adds_information = match record_outcome.accepted {
                None => outcome.violations().is_empty(),
                Some(Acceptance::Generated) => false,
                Some(_) => record_outcome.detail.is_some(),
            };
            if adds_information || is_verbose {
                notes.push(("records", record_outcomes::describe(record_outcome)));
            }
        }
        notes.extend(self.spout_and_state().map(|text| ("batches", text)));
        notes
    }

    /// Whether the topology has an aggregating sink, whose guarantee depends on its micro-batch
    /// spout and state.
    fn has_sums(&self) -> bool {
        let mut kinds = self.topology.sinks().map(|sink| &sink.kind);
        kinds.any(|kind| matches!(kind, ComponentKind::Sink(Delivery::Aggregating)))
    }

    /// Names the scenario's guarantee, or that of its aggregating sinks if it is weaker.
    pub(super) fn weakest_guarantee(&self) -> &'static str {
        let claimed = self.scenario.guarantee;
        if !self.has_sums() {
            return claimed.name();
        }
        let sink_guarantee = self.scenario.micro_batches.guarantee();
        sink_guarantee.map_or("no guarantee", |sink_guarantee| sink_guarantee.max(claimed).name())
    }

    /// Describes the guarantee of the aggregating sinks, if there are any.
    fn spout_and_state(&self) -> Option<String> {
        let batches = self.has_sums().then_some(self.scenario.micro_batches)?;
        let pair = format!("the {} spout and {} state", batches.spout, batches.state);
        let harm = match batches.guarantee() {
            Some(Guarantee::ExactlyOnce) => return Some(format!("{pair} guarantee exactly-once")),
            Some(_) => "count records twice",
            None => "lose records or count them twice",
        };
        Some(format!(
            "{pair} can {harm}; exactly-once needs a transactional spout with a transactional or \
             opaque state, or an opaque spout with an opaque state"
        ))
    }

    /// Whether the result is compared with that of the same job without faults.
    fn is_own_reference(&self) -> bool {
        self.scenario.hosting() == Hosting::Job || self.scenario.why_no_batch_result().is_some()
    }

    /// Whether the steps after the job's last commit were not fully checked.
    fn has_unchecked_end(&self) -> bool {
        let mut job_checks = self.outcome.checks.iter().filter(|facts| facts.subject.is_none());
        job_checks.any(|facts| facts.check == CheckKind::AfterLastCommit)
    }

    /// Returns the clause on losses and duplicates, such as "none lost or duplicated", or lists the
    /// harms that occurred.
    fn delivery_claim(&self) -> String {
        let outcomes = &self.outcome.record_outcomes;
        let kinds = distinct(
            outcomes.harms().map(|record_outcome| (record_outcome.rule, record_outcome.effect)),
        );
        let mut harms = Vec::from_iter(kinds.into_iter().map(|(rule, effect)| {
            let alike = outcomes.harms().filter(|record_outcome| {
                (record_outcome.rule, record_outcome.effect) == (rule, effect)
            });
            let total = RecordOutcome::new(
                rule,
                effect,
                "",
                alike.map(|record_outcome| record_outcome.count).sum(),
            );
            format!("{} ({rule})", record_outcomes::amount(&total))
        }));
        harms.extend(
            distinct(outcomes.uncounted.iter()).iter().map(|rule| format!("{rule} not counted")),
        );
        if !harms.is_empty() {
            return format!("but {}", harms.join(", "));
        }
        let claim = match self.scenario.guarantee {
            Guarantee::AtMostOnce => "none read twice",
            Guarantee::ExactlyOnce if !self.outcome.checked(CheckKind::NoLoss) => "none duplicated",
            Guarantee::ExactlyOnce if !outcomes.has(OutcomeEffect::Repeated) => {
                "none lost or duplicated"
            }
            _ => "none lost",
        };
        claim.to_string()
    }

    /// Returns the clause on the final result, if the checks established one.
    fn result_claim(&self) -> Option<&'static str> {
        let RunOutcome { results, duplicates, .. } = self.outcome;
        if self.is_own_reference() {
            let keeps_claim = |warning: &Warning| match warning {
                Warning::UserCode { .. } | Warning::StateExpires { .. } => false,
                _ => self.scenario.hosting() == Hosting::Script,
            };
            let is_compared = self.outcome.checked(CheckKind::SameRows)
                && self.outcome.warnings.iter().all(keeps_claim);
            return is_compared
                .then_some("Flink's operators give the same result as without faults");
        }
        let check = CheckKind::WholeInput;
        if !self.outcome.checked(check) || self.outcome.skipped(check).is_some() {
            return None;
        }
        if !self.topology.is_sql() {
            let is_exact = self.scenario.guarantee == Guarantee::ExactlyOnce
                && duplicates.outputs == 0
                && results.iter().all(|result| result.gap.is_none() && result.open_cells == 0);
            return is_exact.then_some("the result equals the batch result");
        }
        if !self.scenario.functions_without_code().is_empty() {
            return None;
        }
        let is_established = results.iter().all(|result| {
            result.deviations.is_empty() && (result.open_cells < result.cells || result.cells == 0)
        });
        let has_gap = |why| results.iter().any(|result| result.gap.as_ref() == Some(why));
        is_established.then_some(match results.iter().any(|result| result.open_cells > 0) {
            _ if has_gap(&Skipped::Unfinished) => "the result is correct up to the stop",
            _ if has_gap(&Skipped::Upgraded) => {
                "the last deployment's rows are valid for its input"
            }
            true => "the result is one that the script allows",
            false => "the result equals the batch result",
        })
    }

    /// Sums the deviations of all sinks by their cause, and by whether they are allowed.
    fn totals_by_cause(&self) -> Vec<CauseTotal<'_>> {
        let mut totals: Vec<CauseTotal<'_>> = Vec::new();
        for result in &self.outcome.results {
            for deviation in &result.deviations {
                let (cause, rows) = (&deviation.cause, deviation.count);
                let sink = self.names().title(&result.sink);
                let is_allowed = matches!(cause, DeviationCause::Hazard(hazard)
                    if self.scenario.allows_in(hazard.kind, &result.sink));
                let class = (cause.name(), is_allowed);
                match totals
                    .iter_mut()
                    .find(|total| (total.cause.name(), total.is_allowed) == class)
                {
                    Some(total) => {
                        total.rows += rows;
                        total.sinks.push(sink);
                    }
                    None => totals.push(CauseTotal { cause, rows, sinks: vec![sink], is_allowed }),
                }
            }
        }
        totals
    }

    /// Describes each hazard that has occurred and is not allowed.
    pub(super) fn refused_hazards(&self) -> Vec<String> {
        let describe = |CauseTotal { cause, rows, sinks, is_allowed }| {
            let (name, rows, sinks) = (cause.name(), plural(rows, "row"), sinks.join(", "));
            (matches!(cause, DeviationCause::Hazard(_)) && !is_allowed)
                .then(|| format!("{name} leaves {rows} wrong in {sinks}"))
        };
        let mut texts = Vec::from_iter(self.totals_by_cause().into_iter().filter_map(describe));
        for violation in self.outcome.violations() {
            if let Finding::OutcomeRefused { rule, count: items, effect, place, .. } =
                &violation.finding
            {
                texts.push(format!("{rule} leaves {} {effect} in {place}", count(*items)));
            }
        }
        texts
    }

    /// Describes the visible rows that differ from the batch result for a reason that the guarantee
    /// or the user allows.
    pub(super) fn accepted_deviations(&self) -> Vec<String> {
        let guarantee = self.scenario.guarantee;
        let describe = |CauseTotal { cause, rows, sinks, is_allowed }| {
            let (name, sinks) = (cause.name(), sinks.join(", "));
            let differ = format!("make {} of {sinks} differ", plural(rows, "visible row"));
            match cause {
                DeviationCause::Hazard(_) => is_allowed.then(|| {
                    format!(
                        "the allowed hazard {name} leaves {} wrong in {sinks}",
                        plural(rows, "row")
                    )
                }),
                DeviationCause::LateRows => Some(format!("late rows {differ}")),
                DeviationCause::UncommittedTimers => Some(format!(
                    "timers emit {} for {sinks} only after the last checkpoint",
                    plural(rows, "row")
                )),
                DeviationCause::RemovedChanges => Some(format!("removed changes {differ}")),
                DeviationCause::UnorderedChanges => {
                    Some(format!("retractions out of order {differ}, as the source allows"))
                }
                DeviationCause::DroppedUpdates => {
                    Some(format!("dropped updates {differ}, as the NOT NULL enforcer allows"))
                }
                DeviationCause::RepeatedOutputs => {
                    let rows = plural(rows, "row");
                    Some(format!(
                        "replays change {rows} of {sinks}, which a non-transactional sink \
                                  permits"
                    ))
                }
                DeviationCause::InexactProcessing => {
                    let effects =
                        if guarantee == Guarantee::AtMostOnce { "losses" } else { "replays" };
                    let late = if self.outcome.flow.late > 0 { " or late rows" } else { "" };
                    Some(format!("{effects}{late} {differ}, as {guarantee} allows"))
                }
                // A record outcome or a violation states these.
                DeviationCause::ReopenedWindows
                | DeviationCause::RepeatedResults
                | DeviationCause::Unexplained => None,
            }
        };
        self.totals_by_cause().into_iter().filter_map(describe).collect()
    }

    /// Returns the clauses that limit the claim, such as checks that were skipped or sampled.
    pub(super) fn caveats(&self) -> Vec<String> {
        let RunOutcome { flow, warnings, results, duplicates, .. } = self.outcome;
        let mut caveats = Vec::from_iter(self.earlier_failures());
        caveats.extend(self.missing_comparison().map(String::from));
        if self.outcome.skipped(CheckKind::StateInFields).is_some() {
            caveats.push("state in fields was not checked".into());
        }
        let unknown = self.scenario.why_no_batch_result();
        caveats.extend(unknown.map(|why| format!("not compared with the batch result: {why}")));
        let unaudited = self.outcome.unaudited_sinks().into_iter();
        caveats.extend(unaudited.map(|(sink, _)| format!("{sink} was not audited, as allowed")));
        if self.outcome.checked(CheckKind::SampledAudit) {
            caveats.push(format!("about 1 key in {} was audited", KeySample::ONE_IN));
        }
        if let Some(Skipped::LargeInput { records }) = self.outcome.skipped(CheckKind::WholeInput) {
            caveats.push(format!("the plan was checked on {}", plural(*records, "record")));
            let has_repeats = duplicates.outputs > 0 || duplicates.updates > 0;
            if has_repeats {
                caveats.push("replays can make visible rows differ".into());
            }
        }
        let open: u64 = results.iter().map(|result| result.open_cells).sum();
        let has_gap = |why| results.iter().any(|result| result.gap.as_ref() == Some(why));
        let subject = if has_gap(&Skipped::InputRemoved) {
            "removed records and the query leave"
        } else if self.scenario.input.endless {
            "the endless input and the query leave"
        } else {
            "the query leaves"
        };
        if open > 0 {
            let cells = plural(results.iter().map(|result| result.cells).sum(), "cell");
            caveats.push(format!("{subject} {} of {cells} undetermined", count(open)));
        }
        if self.has_unchecked_end() {
            caveats.push("later steps of the killed job are not fully checked".into());
        }
        let record_outcomes = &self.outcome.record_outcomes;
        let permitted =
            record_outcomes.rules.iter().filter(|record_outcome| !record_outcome.is_harm());
        let repeats: u64 = permitted.map(|record_outcome| record_outcome.count).sum();
        // For SQL, the deviations already report the repeats that a reader sees.
        if repeats > 0 && !self.topology.is_sql() {
            caveats.push(format!("{} repeated", plural(repeats, "row")));
        }
        let records = record_outcomes.records.filter(|_| !self.outcome.is_short_trial);
        if let Some(pending @ 1..) = records.map(|records| records.pending) {
            caveats.push(format!("{} pending", plural(pending, "record")));
        }
        if flow.late > record_outcomes.count(OutcomeRule::LateRows) {
            caveats.push(plural(flow.late, "late record"));
        }
        if !warnings.is_empty() {
            caveats.push(plural(warnings.len() as u64, "warning"));
        }
        caveats
    }

    /// Returns a caveat if a comparison of the result did not run.
    fn missing_comparison(&self) -> Option<&'static str> {
        let outcome = self.outcome;
        let lacks_outputs = self.scenario.guarantee == Guarantee::ExactlyOnce
            && !outcome.checked(if self.is_own_reference() {
                CheckKind::SameRows
            } else {
                CheckKind::Outputs
            });
        if outcome.is_short_trial {
            Some("the trial ended after its recovery, so no final result was compared")
        } else if outcome.skipped(CheckKind::ExpectedRows).is_some() {
            Some("the result was not compared with `expected-rows`")
        } else if outcome.checked(CheckKind::WholeInput) || outcome.checked(CheckKind::ExpectedRows)
        {
            outcome.uncompared().and(Some("one comparison of the result was skipped"))
        } else {
            (outcome.uncompared().is_some() || lacks_outputs)
                .then_some("the result was not compared")
        }
    }
}
