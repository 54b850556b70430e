//! The short report of a run: the verdict, its remedy, all warnings, the faults, a few rows, and
//! the command that repeats the run.

use stormglass_format::scenario::{
    Operation, PaceSource, RecordedPace, ScenarioScript, TableOrigin,
};
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_scenarios::outcome::results::DeviationCause;
use stormglass_scenarios::outcome::{Quantiles, RecoveryFacts, Verdict};
use stormglass_sim::time::Span;
use stormglass_sql_plan::duration_text;
use stormglass_verdict::checks::CheckKind;
use stormglass_verdict::finding::{Finding, Invariant, Violation};

use super::checkpoints;
use super::report::Report;
use super::script_notes::{self, NoteKind, distinct};
use crate::report::{Page, PagePart, Urgency};
use crate::text::permitted_violations;
use crate::text::words::{self, count, join_with_and, plural, plural_or_no, unless_empty};
use crate::text::{recovery, rows, script};

/// Line budget of the report on a script. Result rows use the lines that are left.
const SCRIPT_LINES: usize = 15;
/// Line budget of the report on any other job, which also describes the cluster.
const TOPOLOGY_LINES: usize = 25;
/// Maximum number of faults that are listed one by one.
const MAX_LISTED_FAULTS: usize = 6;
const MAX_NAMED_KINDS: usize = 2;

/// Shortest stall or commit wait that is named.
const NOTABLE_WAIT: Span = Span::secs(10);

impl Report<'_> {
    /// Adds the sections of the short report. Result rows fill what is left of the line budget.
    pub(super) fn add_essentials(&self, page: &mut Page) {
        page.add(self.findings(self.outcome.verdict == Verdict::Failed));
        script_notes::add(page, &self.warning_notes());
        let (mut facts, budget) = match self.scenario.origin.script() {
            Some(parsed) => {
                script_notes::add(
                    page,
                    &script_notes::brief(
                        parsed,
                        script_notes::STUBS_AND_CUTS,
                        script_notes::followed(self.scenario),
                    ),
                );
                (self.script_facts(parsed), SCRIPT_LINES)
            }
            None => {
                match self.outcome.faults.len() {
                    1..=MAX_LISTED_FAULTS => page.add(self.faults_section()),
                    _ => page.line(Urgency::Note, "faults", self.fault_summary()),
                }
                (self.cluster_facts(), TOPOLOGY_LINES)
            }
        };
        facts.each("rescale", self.requested_rescales());
        facts.each("checked", self.expected_rows());
        facts.each("checked", self.rules());
        facts.each("excused", permitted_violations(&self.outcome.findings));
        page.add(facts);
        page.extend(self.statement_outputs());
        if self.has_run() && self.outcome.violations().is_empty() {
            let used = page.text(self.terminal).lines().count() + 1;
            page.add(PagePart::of_text("", rows::brief(self, budget.saturating_sub(used))));
        }
    }

    /// Lists the violations. If one `is_in_headline`, it comes first, with only its time and rows.
    pub(crate) fn findings(&self, is_in_headline: bool) -> PagePart {
        // Missed thresholds are already described in full in the headline.
        let violations = if self.misses_thresholds() { &[][..] } else { self.outcome.violations() };
        let (names, mut part) = (self.names(), PagePart::new(Urgency::Failure));
        let mut ordered = Vec::from_iter(violations);
        if is_in_headline && !ordered.is_empty() {
            ordered[..=self.headline_violation()].rotate_right(1);
        }
        let folded = super::failure::fold(ordered, &names).into_iter();
        for (index, (Violation { finding, at, .. }, others)) in folded.enumerate() {
            if let Some(lines) = self.hazard(finding) {
                part.lines(lines);
                continue;
            }
            let has_time = finding.invariant() != Invariant::ExpectedRows;
            let time = has_time.then(|| format!("at {}", words::instant(*at)));
            let sentence = (index > 0 || !is_in_headline).then(|| names.finding(finding));
            let text = Vec::from_iter(time.into_iter().chain(sentence)).join(": ") + &others;
            part.line(if index == 0 { "detected" } else { "also" }, text);
            part.lines(names.wrong_rows(finding));
        }
        let needs_analysis = |violation: &Violation| {
            !matches!(violation.invariant(), Invariant::Hazard | Invariant::ExpectedRows)
        };
        let next = violations.iter().any(needs_analysis).then_some(match self.shrunk {
            _ if !self.has_usable_case => {
                "`explain` the job with the same inputs and seed, to see the cause"
            }
            Some(_) => "`explain` the saved case, to see the cause",
            None => "`shrink` the saved case, then `explain` it, to see the cause",
        });
        let shrunk = self.shrunk.as_ref().filter(|_| !violations.is_empty());
        part.each("shrunk", shrunk.map(super::failure::describe_shrinkage));
        part.each("next", next);
        part
    }

    /// Renders the cause, a wrong row and the remedy, if the finding is a hazard of a script.
    fn hazard(&self, finding: &Finding) -> Option<Vec<(&'static str, String)>> {
        if matches!(finding, Finding::Harm { .. }) && self.outcome.verdict == Verdict::Hazard {
            // The first line has all that there is to say.
            return Some(Vec::new());
        }
        if let Some(remedy) = super::failure::allowance(finding) {
            return Some([self.names().wrong_rows(finding), vec![remedy]].concat());
        }
        if let Finding::NoCheckpoints { .. } = finding {
            let remedy = checkpoints::remedy(self.scenario);
            let text = format!("{remedy}; `--allow no-checkpoints` accepts the hazard");
            return Some(vec![("remedy", text)]);
        }
        let Finding::HazardOccurred { hazard: name, component, .. } = finding else { return None };
        let names = self.names();
        let sink = names.component(*component);
        let result = self.outcome.results.iter().find(|result| result.sink == sink)?;
        let hazard = result.deviations.iter().find_map(|deviation| match &deviation.cause {
            DeviationCause::Hazard(hazard) if hazard.kind.name() == name.0 => Some(hazard),
            _ => None,
        })?;
        let place = script::place(names.script?, &hazard.location);
        let remedy = format!("{}; `--allow {}` accepts the hazard", hazard.remedy, name.0);
        let mut lines = vec![("cause", format!("{place}: {}", hazard.message))];
        lines.extend(names.difference(finding).first());
        lines.push(("remedy", remedy));
        Some(lines)
    }

    fn warning_notes(&self) -> Vec<(NoteKind, String)> {
        let (outcome, names) = (self.outcome, self.names());
        let uncompared = outcome.uncompared().filter(|_| outcome.verdict == Verdict::Passed);
        let inputs = self.scenario.unsimulated();
        // The verdict line of an inconclusive run already names the input or the error.
        let is_conclusive = outcome.inconclusive_reason().is_none();
        let left_out = inputs.iter().filter(|_| is_conclusive);
        let errors = outcome.errors.iter().filter(|_| is_conclusive);
        let start = self.scenario.origin.script().and_then(script_notes::ignored_start);
        let warnings = outcome.warnings.iter().map(|warning| names.warning(warning)).chain(start);
        let mut notes = Vec::from_iter(warnings.map(|text| (NoteKind::Warning, text)));
        notes.extend(self.assumption_notes());
        notes.extend(uncompared.map(|why| (NoteKind::Skipped, names.skip_reason(why))));
        let fields = names.unchecked_fields(outcome).filter(|_| outcome.verdict == Verdict::Passed);
        notes.extend(fields.map(|text| (NoteKind::Skipped, text)));
        notes
            .extend(left_out.map(|input| (NoteKind::LeftOut, self.scenario.describe_input(input))));
        notes.extend(errors.map(|error| (NoteKind::Error, self.describe_error(error))));
        notes
    }

    fn requested_rescales(&self) -> Vec<String> {
        let rescales = self.outcome.plan.operations.iter().filter(|planned| {
            let Operation::Rebalance { executors, .. } = &planned.operation else { return false };
            !executors.is_empty()
        });
        let due = rescales.filter(|planned| planned.at <= self.outcome.ended);
        due.map(|planned| planned.operation.describe()).collect()
    }

    fn expected_rows(&self) -> Option<String> {
        let checks = self.outcome.checks.iter().filter(|_| self.outcome.verdict == Verdict::Passed);
        let ran = checks
            .filter(|check| check.check == CheckKind::ExpectedRows && check.skipped.is_none());
        let sinks = Vec::from_iter(ran.filter_map(|facts| facts.subject.clone()));
        let results = self.outcome.results.iter().filter(|result| sinks.contains(&result.sink));
        let mut deviations = results.flat_map(|result| &result.deviations);
        let has_repeats = deviations.any(|rows| rows.cause == DeviationCause::RepeatedOutputs);
        let limit =
            if has_repeats { ", apart from the rows that replays have changed" } else { "" };
        (!sinks.is_empty()).then(|| format!("expected-rows of {}{limit}", join_with_and(&sinks)))
    }

    fn rules(&self) -> Option<String> {
        let checks = self.outcome.checks.iter().filter(|_| self.outcome.verdict == Verdict::Passed);
        let ran =
            checks.filter(|check| check.check == CheckKind::Always && check.skipped.is_none());
        let rules =
            Vec::from_iter(ran.filter_map(|facts| Some(format!("`{}`", facts.subject.as_ref()?))));
        (!rules.is_empty()).then(|| format!("{} after each commit", join_with_and(&rules)))
    }

    fn script_facts(&self, parsed: &ScenarioScript) -> PagePart {
        let mut part = PagePart::default();
        let risks = script_notes::risks(parsed).filter(|_| self.outcome.verdict != Verdict::Hazard);
        part.each("risk", risks);
        part.each("assumed", self.assumed_keys());
        part.each("input", self.inputs());
        part.each("pace", self.pace());
        part.each("untested", self.skipped_losses());
        part.each("late", self.late_records());
        part.line("faults", self.fault_summary() + "; --verbose shows more");
        part
    }

    /// Returns a note if skipping idle time has left heartbeat losses untested.
    fn skipped_losses(&self) -> Vec<String> {
        let quiet = self.outcome.quiet;
        let time = words::span(quiet.skipped);
        let text = format!("lost or late heartbeats in {time} of quiet time (`phases.skip-quiet`)");
        Vec::from_iter((quiet.omits_lost_heartbeats && !quiet.is_empty()).then_some(text))
    }

    /// Names the tables that have no sample, by the origin of their rows.
    fn inputs(&self) -> Vec<String> {
        let topics = self.scenario.script_topics();
        let names = |origin: TableOrigin<'_>| {
            let matching = topics.iter().filter(|(table, topic)| {
                !table.is_internal && self.scenario.origin_of(table, topic) == origin
            });
            let tables = Vec::from_iter(matching.map(|(table, _)| table.name.clone()));
            match tables.len() {
                0 => None,
                number @ 3.. if number == topics.len() => Some(format!("all {number} tables")),
                _ => Some(join_with_and(&tables)),
            }
        };
        let generated = names(TableOrigin::Generator)
            .map(|tables| format!("generated rows for {tables}; --input TABLE=FILE reads yours"));
        let written = names(TableOrigin::Inserts)
            .map(|tables| format!("the rows that are written to {tables}, each once"));
        generated.into_iter().chain(written).collect()
    }

    /// States which keys are assumed to be unique, although generated rows could repeat them.
    fn assumed_keys(&self) -> Option<String> {
        let oracle = JobOracle::of(self.topology)?;
        let keys = oracle.sinks.iter().flat_map(|sink| self.scenario.assumed_keys(&sink.plan));
        distinct(keys.map(|key| key.describe(&oracle.job.tables)))
            .into_iter()
            .reduce(|a, b| format!("{a}; {b}"))
    }

    /// Describes how the arrival times of the sample records were chosen, and over what time they
    /// are replayed.
    fn pace(&self) -> Option<String> {
        let input = &self.outcome.input;
        let describe = |source: &PaceSource| {
            let tables = input.pace.iter().filter(|(_, other)| *other == source);
            let tables = join_with_and(&Vec::from_iter(tables.map(|(table, _)| table.clone())));
            match source {
                PaceSource::Timestamps => format!("{tables} by record timestamps"),
                PaceSource::Column(column) => format!("{tables} by `{column}`"),
                PaceSource::Start => format!("{tables} at the start"),
                PaceSource::Spread => format!("{tables} spread evenly"),
            }
        };
        let sources = distinct(input.pace.values().map(describe)).join("; ");
        let [recorded, simulated] =
            [input.recorded, input.duration].map(|span| duration_text(span.as_millis()));
        let is_scaled = input.duration < input.recorded
            || input.duration.scale(1, 2) > input.recorded.max(RecordedPace::FIRST_ARRIVAL);
        let length = match input.recorded.is_zero() {
            true => format!(
                "the samples have no increasing timestamps, and are replayed in {simulated}"
            ),
            false if is_scaled => format!("{recorded} of samples, replayed in {simulated}"),
            false => format!("{recorded} of samples"),
        };
        (!sources.is_empty()).then(|| format!("{length}: {sources}"))
    }

    fn late_records(&self) -> Option<String> {
        let names = self.names();
        let components = distinct(self.outcome.late.iter().map(|late| &late.component));
        let titles = distinct(components.into_iter().map(|component| names.title(component)));
        let place = match titles.len() {
            0 => return None,
            1 => titles[0].clone(),
            number => format!("{} and {} more", titles[0], number - 1),
        };
        Some(format!("{} at {place}", plural(self.outcome.flow.late, "record")))
    }

    fn fault_summary(&self) -> String {
        let faults = &self.outcome.faults;
        if faults.is_empty() {
            return "none injected".to_string();
        }
        let effective = faults.iter().filter(|fault| fault.took_effect);
        let kinds = distinct(effective.map(|fault| fault.planned.kind()));
        let kinds = if kinds.len() <= MAX_NAMED_KINDS { kinds.join(", ") } else { String::new() };
        format!(
            "{} of {} took effect{}, {}",
            self.outcome.effective_faults(),
            faults.len(),
            unless_empty(" (", &kinds, ")"),
            plural_or_no(self.outcome.restarts.len() as u64, "restart")
        )
    }

    fn cluster_facts(&self) -> PagePart {
        let Quantiles { count: samples, p50, p99, .. } = self.outcome.flow.latency;
        let [p50, p99] = [p50, p99].map(words::span);
        let rate = words::thousandths(self.outcome.flow.records_per_second_milli);
        let scale =
            self.outcome.input.scale.map(|scale| format!(" (1 in {} simulated)", count(scale)));
        let load = format!("{rate} records/s{}", scale.unwrap_or_default());
        let latency = format!("p50 {p50}, p99 {p99} at {load}; --verbose shows more");
        let mut effects = Vec::new();
        self.add_duplicates(&mut |label, text| effects.push(format!("{label}: {text}")));
        let mut part = PagePart::default();
        part.each("recovery", self.recovery_summary());
        part.each("backlog", self.backlog());
        part.each("latency", (samples > 0).then_some(latency));
        part.each("busiest", self.bottleneck());
        part.each("late", self.late_records());
        part.each("delivery", effects);
        part
    }

    fn recovery_summary(&self) -> Option<String> {
        let time = self.outcome.recovery_time;
        let restarts = self.outcome.restarts.len() as u64;
        let mut totals = plural_or_no(restarts, "restart");
        if self.outcome.flow.replayed > 0 {
            totals += &format!(", {} replayed", plural(self.outcome.flow.replayed, "record"));
        }
        let longest = match time.unknown() {
            Some(why) => format!("time unknown: {}", recovery::unknown_reason(why)),
            None => match time.known()? {
                longest if !longest.is_zero() => format!("took up to {}", words::span(longest)),
                _ if restarts == 0 && self.outcome.upgrades.is_empty() => return Some(totals),
                _ => "delayed no output".into(),
            },
        };
        let phases = self.outcome.longest_recovery().map(RecoveryFacts::phases);
        let [_, _, _, stalled, _, _, commit_wait] = phases.unwrap_or_default();
        let mut wait = String::new();
        for (length, name) in [(stalled, "stalled"), (commit_wait, "commit wait")] {
            if length >= NOTABLE_WAIT {
                let part =
                    if time.known() == Some(length) { "all".into() } else { words::span(length) };
                wait += &format!(", {part} of it {name}");
            }
        }
        let fault = recovery::fault_of_longest(self.outcome);
        let mut parts = vec![format!("{longest}{fault}{wait}"), totals];
        parts.extend(recovery::upgrade_notes(self.outcome));
        Some(parts.join("; "))
    }
}
