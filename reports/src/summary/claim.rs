//! The first line of a report: the claim that the checks have established, and its limits.

use stormglass_api::operators::audit::KeySample;
use stormglass_format::scenario::Guarantee;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::results::DeviationCause;
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};

use super::{Report, is_damage};
use crate::text::removed_records;
use crate::text::words::{count, plural, unless_empty};

/// The rows of all sinks that differ for one cause.
struct CauseTotal<'a> {
    cause: &'a DeviationCause,
    rows: u64,
    sinks: Vec<String>,
    is_allowed: bool,
}

impl Report<'_> {
    /// Returns the strongest statement that the checks support, for a run that holds.
    pub(super) fn claim(&self) -> String {
        let guarantee = self.scenario.guarantee;
        let (records, delivery) = (self.checked_records(), self.delivery_claim());
        let scope = self.scope_of_guarantee();
        let mut claim = format!("{guarantee}{scope}, {records}, {delivery}");
        if self.has_unchecked_end() {
            claim += " up to the last commit; later steps of the killed job are not fully checked";
        }
        let limit = if self.outcome.input.removed > 0 { ", given the removal" } else { "" };
        claim.extend(self.result_claim().map(|result| format!(", and {result}{limit}")));
        [vec![claim], self.accepted_deviations(), self.caveats()].concat().join("; ")
    }

    /// Returns the limits of the guarantee of a Java job.
    pub(super) fn scope_of_guarantee(&self) -> String {
        let sinks =
            Vec::from_iter(self.outcome.warnings.iter().filter_map(|warning| match warning {
                Warning::GuaranteeEndsAtSink { sink, .. } => Some(sink.0.as_str()),
                _ => None,
            }));
        let mut scope = unless_empty(" only up to the input of ", &sinks.join(" and "), "");
        for warning in &self.outcome.warnings {
            if let Warning::SettingAssumed { condition } = warning {
                scope += &format!(" only if {}", condition.0);
            }
        }
        scope
    }

    /// Whether the result is compared with that of the same job without faults.
    fn is_own_reference(&self) -> bool {
        self.scenario.has_jar() || self.scenario.lack_of_meaning().is_some()
    }

    fn has_unchecked_end(&self) -> bool {
        let mut own = self.outcome.checks.iter().filter(|facts| facts.subject.is_none());
        own.any(|facts| facts.check == CheckKind::AfterLastCommit)
    }

    fn checked_records(&self) -> String {
        let verb = if self.has_unchecked_end() { "read" } else { "checked" };
        let RunOutcome { flow, input, .. } = self.outcome;
        let reached = flow.records;
        match removed_records(self.outcome) {
            Some(removal) => {
                let others = reached.min(input.records.saturating_sub(input.removed));
                format!("but {removal}; {} {verb}", plural(others, "other record"))
            }
            None => format!("{} records {verb}", count(reached)),
        }
    }

    fn delivery_claim(&self) -> &'static str {
        let outcome = self.outcome;
        match self.scenario.guarantee {
            Guarantee::ExactlyOnce if !outcome.checked(CheckKind::NoLoss) => "none duplicated",
            Guarantee::ExactlyOnce if self.rows_of_failed_attempts() > 0 => "none lost",
            Guarantee::ExactlyOnce => "none lost or duplicated",
            _ if outcome.warnings.iter().any(is_damage) => "but rows lost or changed, as tolerated",
            Guarantee::AtLeastOnce if outcome.duplicates.lost > 0 => {
                "all processed, but state lost"
            }
            Guarantee::AtLeastOnce => "none lost",
            Guarantee::AtMostOnce => "none read twice",
        }
    }

    /// Number of rows that exactly-once leaves in a sink of a topology, as in one of late tuples.
    fn rows_of_failed_attempts(&self) -> u64 {
        let applies = self.scenario.guarantee == Guarantee::ExactlyOnce && !self.topology.is_sql();
        if applies { self.outcome.duplicates.outputs } else { 0 }
    }

    fn result_claim(&self) -> Option<&'static str> {
        let RunOutcome { results, duplicates, .. } = self.outcome;
        if self.is_own_reference() {
            let keeps_claim = |it: &Warning| match it {
                Warning::SettingAssumed { .. } => true,
                Warning::Program { .. } => false,
                _ => self.scenario.is_hosted_script(),
            };
            let is_compared = self.outcome.checked(CheckKind::SameRows)
                && self.outcome.warnings.iter().all(keeps_claim);
            return is_compared
                .then_some("Flink's operators give the result that they give without faults");
        }
        let check = CheckKind::WholeInput;
        if !self.outcome.checked(check) || self.outcome.skipped(check).is_some() {
            return None;
        }
        if !self.topology.is_sql() {
            let is_exact = self.scenario.guarantee == Guarantee::ExactlyOnce
                && duplicates.outputs == 0
                && results.iter().all(|result| result.gap.is_none());
            return is_exact.then_some("the result is that of the whole input");
        }
        if !self.scenario.functions_without_code().is_empty() {
            return None;
        }
        let is_established = results.iter().all(|result| {
            result.deviations.is_empty() && (result.open_cells < result.cells || result.cells == 0)
        });
        let is_partial = results.iter().any(|result| result.gap == Some(Skipped::Upgraded));
        is_established.then_some(match results.iter().any(|result| result.open_cells > 0) {
            _ if is_partial => "the last job's own rows are those that its records allow",
            true => "the result is one that the script allows",
            false => "the result is what the script means",
        })
    }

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
        self.totals_by_cause().into_iter().filter_map(describe).collect()
    }

    /// Describes the visible rows that differ from the meaning for a legal or allowed cause.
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
                DeviationCause::LateRows => {
                    Some(format!("late rows {differ}, as watermarks allow"))
                }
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
                    Some(format!("replays {differ}, as a sink without transactions allows"))
                }
                DeviationCause::InexactProcessing => {
                    let effects =
                        if guarantee == Guarantee::AtMostOnce { "losses" } else { "replays" };
                    let late = if self.outcome.flow.late > 0 { " or late rows" } else { "" };
                    Some(format!("{effects}{late} {differ}, as {guarantee} allows"))
                }
                DeviationCause::Unexplained => None,
            }
        };
        self.totals_by_cause().into_iter().filter_map(describe).collect()
    }

    pub(super) fn caveats(&self) -> Vec<String> {
        let RunOutcome { flow, warnings, results, duplicates, .. } = self.outcome;
        let mut caveats = Vec::from_iter(self.earlier_failures());
        caveats.extend(self.missing_comparison().map(String::from));
        let unknown = self.scenario.lack_of_meaning();
        caveats.extend(unknown.map(|why| format!("its meaning was not checked: {why}")));
        let unaudited = self.outcome.unaudited_sinks().into_iter();
        caveats.extend(unaudited.map(|(sink, _)| format!("{sink} was not audited, as allowed")));
        if self.outcome.checked(CheckKind::SampledAudit) {
            caveats.push(format!("about 1 key in {} was audited", KeySample::ONE_IN));
        }
        if let Some(Skipped::LargeInput { records }) = self.outcome.skipped(CheckKind::WholeInput) {
            caveats.push(format!("the plan was checked on {}", plural(*records, "record")));
            let has_repeats = duplicates.outputs > 0 || duplicates.updates > 0;
            caveats.extend(has_repeats.then(|| "replays can make visible rows differ".into()));
        }
        let open: u64 = results.iter().map(|result| result.open_cells).sum();
        let has_gap = |why| results.iter().any(|result| result.gap.as_ref() == Some(why));
        let subject = if has_gap(&Skipped::InputRemoved) {
            "removed records and the query leave"
        } else if has_gap(&Skipped::Endless) {
            "the endless input and the query leave"
        } else {
            "the query leaves"
        };
        if open > 0 {
            let cells = plural(results.iter().map(|result| result.cells).sum(), "cell");
            caveats.push(format!("{subject} {} of {cells} open", count(open)));
        }
        if let rows @ 1.. = self.rows_of_failed_attempts() {
            caveats.push(format!("failed attempts leave {}", plural(rows, "extra row")));
        }
        caveats.extend(self.scenario.input_caveat());
        caveats.extend((flow.late > 0).then(|| plural(flow.late, "late record")));
        caveats.extend((!warnings.is_empty()).then(|| plural(warnings.len() as u64, "warning")));
        caveats
    }

    fn missing_comparison(&self) -> Option<&'static str> {
        let outcome = self.outcome;
        let lacks_outputs = self.scenario.guarantee == Guarantee::ExactlyOnce
            && !outcome.checked(if self.is_own_reference() {
                CheckKind::SameRows
            } else {
                CheckKind::Outputs
            });
        if outcome.skipped(CheckKind::ExpectedRows).is_some() {
            Some("the result was not compared with `expected-rows`")
        } else if outcome.checked(CheckKind::WholeInput) || outcome.checked(CheckKind::ExpectedRows)
        {
            outcome.uncompared().and(Some("a comparison of the result was left out"))
        } else {
            (outcome.uncompared().is_some() || lacks_outputs)
                .then_some("the result was not compared")
        }
    }
}
