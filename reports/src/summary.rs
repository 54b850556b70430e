//! Text report of one run: the verdict, the faults, the recoveries, throughput and latency, and the
//! command that repeats the run. `short` selects the parts that are shown by default.

use stormglass_api::time::END;
use stormglass_flink_host::chain::job_of;
use stormglass_flink_rules::explanations;
use stormglass_format::plan::PlannedOperation;
use stormglass_format::scenario::Guarantee;
use stormglass_reference::epochs::ReopenedWindow;
use stormglass_scenarios::outcome::account::TimeUse;
use stormglass_scenarios::outcome::{
    BOTTLENECK_PPM, Cause, ComponentFacts, DEAD_LETTERS, DuplicateFacts, ErrorFacts, FaultOutcome,
    LateRecord, Quantiles, RunOutcome, Verdict,
};
use stormglass_sim::time::Span;
use stormglass_verdict::checks::{Skipped, Warning};
use stormglass_verdict::finding::{Finding, Invariant};

use crate::page::{Align, Style, Table};
use crate::report::{Page, PagePart, Urgency};
use crate::text::words::{self, count, plural};
use crate::text::{self, rows};

pub(crate) mod assumptions;
pub(crate) mod checkpoints;
mod claim;
mod deployments;
pub mod failure;
mod json;
pub(crate) mod obligations;
mod recovery;
pub(crate) mod report;
pub(crate) mod script_notes;
mod short;
pub(crate) mod snapshot;
pub mod sparklines;
#[cfg(test)]
mod tests;
pub mod timeline;

pub use recovery::{PHASE_IDS, PHASES};
pub use report::Report;

const MAX_LATE_LISTED: usize = 3;
/// Largest number of milliseconds that a `Span` can hold.
const MAX_SPAN_MILLIS: u64 = u64::MAX / 1_000_000;

impl Report<'_> {
    /// Returns the whole report: the short one, or the full one if the terminal is verbose.
    pub fn page(&self) -> Page {
        let mut page = self.contents();
        self.add_footer(&mut page);
        page
    }

    /// Whether the last deployment started, which it may not if an upgrade failed.
    fn has_run(&self) -> bool {
        self.outcome.upgrades.last().is_none_or(|upgrade| upgrade.has_started)
    }

    /// Returns the report without its footer.
    pub(crate) fn contents(&self) -> Page {
        let mut page = self.headline();
        if self.terminal.is_verbose() || self.scenario.origin.script().is_none() {
            page.lead.verbatim(self.run_line());
        }
        page.line(Urgency::Warning, "warning", self.violated_identities());
        page.extend([self.last_output_section(), self.loss_evidence_section()]);
        page.extend(self.upgrade_sections());
        page.add(self.submitted_section());
        if self.terminal.is_verbose() {
            self.add_details(&mut page);
        } else {
            self.add_essentials(&mut page);
        }
        if self.show_timeline {
            page.add(timeline::section(self));
        }
        page
    }

    /// Adds the sections of the verbose report.
    fn add_details(&self, page: &mut Page) {
        page.add(failure::section(self));
        if let Some(parsed) = self.scenario.origin.script() {
            let title = format!("Script {}", parsed.file);
            page.add(PagePart::of_lines(title, script_notes::lines(self.scenario)));
        }
        page.extend(self.statement_outputs());
        page.extend([
            self.faults_section(),
            self.operations_section(),
            self.restarts_section(),
            self.recoveries_section(),
            PagePart::of_text("", self.recovery_bars()),
            PagePart::of_lines("Throughput and latency", self.metric_lines()),
            PagePart::of_lines("Checks", self.check_lines()),
        ]);
        if self.has_run() {
            page.extend(rows::preview(self));
            page.extend([
                self.components_section(),
                self.time_section(),
                sparklines::section(self),
            ]);
        }
    }

    /// Returns the output of statements such as `EXPLAIN`.
    fn statement_outputs(&self) -> Vec<PagePart> {
        let outputs = self.scenario.origin.script().map(|parsed| explanations(parsed.script()));
        let parts = outputs.iter().flatten().map(|(statement, text)| {
            PagePart::quoting(format!("Output of statement {statement}"), text)
        });
        parts.collect()
    }

    fn last_output_section(&self) -> PagePart {
        let output = self.outcome.subprocess_failure().map_or("", |(.., output)| &output.0);
        PagePart::quoting("Last output of the subprocess", output)
    }

    /// Returns the verdict as one sentence, with its style.
    pub fn verdict_sentence(&self) -> (Style, String) {
        let (style, mut sentence) = self.verdict_without_engine();
        let loaded = job_of(self.topology);
        let is_about_engine = loaded.is_some() || self.outcome.inconclusive_reason().is_none();
        if self.scenario.origin.script().is_some() && is_about_engine {
            sentence += &format!("; on {}", text::script::engine(loaded));
        }
        (style, sentence)
    }

    fn verdict_without_engine(&self) -> (Style, String) {
        let RunOutcome { verdict, warnings, .. } = self.outcome;
        let is_upgrade_anomaly = |warning| matches!(warning, &Warning::UpgradeAnomaly { .. });
        let violations = self.outcome.violations();
        match verdict {
            Verdict::Passed if warnings.iter().any(is_upgrade_anomaly) => {
                (Style::Yellow, self.allowed_upgrade_anomalies())
            }
            Verdict::Passed if let Some(claim) = self.claim_without_rows() => {
                (Style::Yellow, claim)
            }
            Verdict::Passed => (Style::Green, self.claim()),
            Verdict::Failed if self.misses_thresholds() => {
                let names = self.names();
                let missed = violations.iter().map(|missed| names.finding(&missed.finding));
                (Style::Red, missed.collect::<Vec<_>>().join("; "))
            }
            Verdict::Hazard => {
                let findings = violations.iter().map(|violation| &violation.finding);
                let harms = findings.filter(|violation| {
                    matches!(
                        violation,
                        Finding::UpgradeRefused { .. }
                            | Finding::Submitted { .. }
                            | Finding::UpgradeHarmed { .. }
                            | Finding::NoCheckpoints { .. }
                            | Finding::Harm { .. }
                            | Finding::FaultsChangeRows { .. }
                    )
                });
                let harms = harms.map(|harm| self.names().finding(harm)).collect();
                let mut parts =
                    [harms, self.refused_hazards(), self.accepted_deviations()].concat();
                parts.extend(self.scenario.input_caveat());
                (Style::Red, parts.join("; "))
            }
            Verdict::Failed => (Style::Red, self.failure_sentence()),
            Verdict::Inconclusive => {
                let reason = self.outcome.inconclusive_reason().expect("the verdict has a reason");
                let prefix = if reason.cause == Cause::OutOfBudget {
                    "more faults than a cluster must tolerate (`list --fault-budget`): "
                } else {
                    ""
                };
                (Style::Yellow, format!("{prefix}{}", self.names().inconclusive_reason(reason)))
            }
        }
    }

    /// Returns the index of the violation in the headline: the first one that is about lost,
    /// duplicated or wrong results that the leading one can affect, or else the leading one.
    fn headline_violation(&self) -> usize {
        let violations = self.outcome.violations();
        let index = violations.iter().position(|violation| {
            matches!(
                violation.invariant(),
                Invariant::NoLoss
                    | Invariant::NoDuplicate
                    | Invariant::OutputEqualsOracle
                    | Invariant::ExpectedRows
                    | Invariant::SameRows
            ) && violations[0].may_affect(&violation.subject, self.topology)
        });
        index.unwrap_or(0)
    }

    /// Describes one violation, and names all violated invariants.
    fn failure_sentence(&self) -> String {
        let violations = self.outcome.violations();
        let mut sentence = self.names().finding(&violations[self.headline_violation()].finding);
        // A script that fails on its own rows cannot finish.
        if let Some(last) = self.outcome.errors.last()
            && self.scenario.origin.script().is_some()
            && matches!(violations, [only] if only.invariant() == Invariant::Progress)
        {
            sentence += &format!("; last error: {}", last.error);
        }
        let names =
            script_notes::distinct(violations.iter().map(|violation| violation.invariant().name()));
        let noun = if names.len() == 1 { "invariant" } else { "invariants" };
        format!("{sentence} ({noun} `{}`)", names.join("`, `"))
    }

    /// Returns labelled lines for the checks that ran, the skipped checks with reasons, and the
    /// warnings.
    pub fn check_lines(&self) -> Vec<(&'static str, String)> {
        let (names, checks) = (self.names(), &self.outcome.checks);
        let mut ran: Vec<&str> = Vec::new();
        let mut skipped: Vec<(Vec<String>, &Skipped)> = Vec::new();
        for facts in checks {
            let Some(why) = &facts.skipped else {
                ran.push(facts.check.name());
                continue;
            };
            let name = match &facts.subject {
                Some(subject) => format!("{} of {subject}", facts.check),
                None => facts.check.to_string(),
            };
            match skipped.iter_mut().find(|(_, other)| *other == why) {
                Some((group, _)) => group.push(name),
                None => skipped.push((vec![name], why)),
            }
        }
        ran.dedup();
        let mut lines = Vec::new();
        if !ran.is_empty() {
            lines.push(("checked", ran.join(", ")));
        }
        for (index, (group, why)) in skipped.iter().enumerate() {
            let label = if index == 0 { "not checked" } else { "" };
            lines.push((label, format!("{}: {}", group.join(", "), names.skip_reason(why))));
        }
        lines.extend(self.assumption_notes().into_iter().map(|(kind, text)| (kind.label(), text)));
        lines.extend(
            self.outcome.warnings.iter().map(|warning| ("warning", names.warning(warning))),
        );
        let excused = self.outcome.findings.excused.iter();
        lines.extend(excused.map(|excused| ("excused", names.excused(excused))));
        lines
    }

    /// Returns the first word of the report: the verdict, or `missed` if only thresholds failed.
    pub fn verdict_label(&self) -> &'static str {
        if self.misses_thresholds() { "missed" } else { self.outcome.verdict.name() }
    }

    /// Returns a page with the verdict line and the notes directly below it.
    pub(crate) fn headline(&self) -> Page {
        let (style, sentence) = self.verdict_sentence();
        let mut page = Page::new(self.outcome.verdict, self.verdict_label(), sentence);
        page.style = style;
        page.lead.lines(self.claim_notes());
        page.lead.each("assumed", checkpoints::assumption(self.scenario, checkpoints::TURN_OFF));
        if let Some(untested) = self.untested {
            untested.report_to(&mut page);
        }
        page
    }

    fn run_line(&self) -> String {
        let RunOutcome { scenario, seed, .. } = self.outcome;
        let ended = words::instant(self.outcome.ended);
        let coordinators = match self.outcome.coordinators {
            1 => String::new(),
            n => format!(", {n} coordinators"),
        };
        let trial = match self.outcome.plan.trial {
            Some(trial) => format!(", a trial from {}", words::instant(trial.start)),
            None => String::new(),
        };
        format!(
            "{scenario}, seed {seed}{coordinators}{trial}, ended after {ended} of virtual time\n"
        )
    }

    /// Renders the evidence of permanent data loss.
    fn loss_evidence_section(&self) -> PagePart {
        let proofs = self.outcome.inconclusive_reason().map_or(&[][..], |reason| &reason.proofs);
        let mut part = PagePart::titled("Evidence");
        let record_proofs = self
            .outcome
            .record_outcomes
            .rules
            .iter()
            .flat_map(|record_outcome| &record_outcome.proofs);
        proofs
            .iter()
            .chain(record_proofs)
            .for_each(|proof| part.paragraph(&text::describe_proof(proof)));
        part
    }

    pub(crate) fn faults_section(&self) -> PagePart {
        let faults = &self.outcome.faults;
        if faults.is_empty() {
            return PagePart::of_lines("", vec![("faults", "none".into())]);
        }
        let effective = self.outcome.effective_faults();
        let heading = format!("Faults: {effective} of {} took effect", faults.len());
        let mut table = Table::default()
            .numbers(&["#", "at"])
            .texts(&["action", "target"])
            .numbers(&["records in flight"])
            .texts(&["effect"]);
        let mut by_time: Vec<&FaultOutcome> = faults.iter().collect();
        by_time.sort_by_key(|fault| (fault.at.is_none(), fault.at, fault.number));
        for fault in &by_time {
            table.styled_row(fault_row(fault));
            let mut bands = self.outcome.recording.iter().flat_map(|history| &history.faults);
            let band = bands.find(|band| band.fault == fault.number);
            table.times.push(fault.at.map(|at| [at, band.map_or(at, |band| band.until)]));
        }
        let mut part = PagePart::of_table(heading, table);
        for fault in by_time.iter().filter(|fault| !fault.partition.is_empty()) {
            part.paragraph(&format!(
                "fault {} {}",
                fault.number,
                text::partition::describe(self, fault)
            ));
        }
        part
    }

    /// Renders the operations that the cluster's operator requested.
    pub(crate) fn operations_section(&self) -> PagePart {
        let operations = &self.outcome.plan.operations;
        let mut table = Table::new(&[("at", Align::Right), ("operation", Align::Left)]);
        for PlannedOperation { at, operation, .. } in operations {
            table.row([words::instant(*at), operation.describe()]);
        }
        PagePart::of_table(format!("Operations: {}", operations.len()), table)
    }

    fn submitted_section(&self) -> PagePart {
        let mut table = Table::default()
            .numbers(&["at"])
            .texts(&["topology"])
            .numbers(&["records", "late", "restarts", "killed"])
            .texts(&["verdict"]);
        for job in &self.outcome.submitted {
            table.row([
                words::instant(job.at),
                job.topology.clone(),
                count(job.records),
                count(job.late.len() as u64),
                job.restarts.to_string(),
                job.killed.map_or(String::new(), words::instant),
                job.verdict.clone(),
            ]);
        }
        PagePart::of_table("Submitted topologies", table)
    }

    /// Renders the load of each component, if there is a bottleneck or notable back-pressure.
    fn components_section(&self) -> PagePart {
        let components = &self.outcome.components;
        let is_back_pressured =
            |facts: &ComponentFacts| facts.all.back_pressured >= BOTTLENECK_PPM / 10;
        if self.outcome.bottleneck().is_none() && !components.iter().any(is_back_pressured) {
            return PagePart::default();
        }
        PagePart::of_table("Components", self.components())
    }

    pub(crate) fn components(&self) -> Table {
        let numbers = ["tasks", "executed", "busy", "back-pressure", "waiting", "wait"];
        let mut table = Table::default().texts(&["name"]).numbers(&numbers);
        let share = |ppm: u64| words::percent(ppm.min(1_000_000), 1_000_000);
        for component in &self.outcome.components {
            table.row([
                component.component.clone(),
                component.tasks.to_string(),
                count(component.all.executed),
                share(component.busiest),
                share(component.all.back_pressured),
                count(component.all.waiting),
                words::span(component.all.wait),
            ]);
        }
        table
    }

    fn backlog(&self) -> Option<String> {
        let input = &self.outcome.input;
        let caught_up = Span::nanos(input.caught_up_ns?);
        let time = words::span(caught_up);
        Some(match caught_up < input.duration {
            true => format!("caught up {time} after the start"),
            false => format!("still behind when the input ended; done {time} after the start"),
        })
    }

    /// Returns labelled lines for throughput, latency, checkpoints and other metrics. An empty
    /// label continues the previous line.
    pub fn metric_lines(&self) -> Vec<(&'static str, String)> {
        let RunOutcome { input, flow, .. } = self.outcome;
        let mut lines = Vec::new();
        let mut line = |label: &'static str, text: String| lines.push((label, text));
        let records = plural(input.records, "record");
        let partitions = plural(input.partitions.into(), "partition");
        line("input", format!("{records} in {}, {partitions}", words::span(input.duration)));
        if let Some(scale) = input.scale {
            let text = "for counts of records and tuples; rates, lag, times and sizes are real";
            line("scale", format!("1:{} {text}", count(scale)));
        }
        if let Some(topic) = &self.outcome.topic {
            text::describe_topic(topic).into_iter().for_each(|text| line("", text));
        }
        line(
            "throughput",
            format!(
                "{} records/s; {} records read, {} of them replayed; {} {} executed",
                words::thousandths(flow.records_per_second_milli),
                count(flow.read),
                count(flow.replayed),
                count(flow.hops),
                self.names().terms("tuples")
            ),
        );
        line("latency", format_quantiles(&flow.latency, "from arrival to visible output"));
        let max_lag = plural(flow.max_lag, "record");
        line("lag", format!("max {max_lag} (p99 before the faults: {})", count(flow.warm_up_lag)));
        // Estimate the backlog of an overloaded job. If it far exceeds the lag, most of it waits
        // inside the job, where the lag does not count it.
        let behind = self.outcome.shortfall.map_or(0.0, |rates| {
            (flow.records * input.scale.unwrap_or(1)) as f64
                * (1.0 - rates.most as f64 / rates.arrive.max(1) as f64)
        });
        if behind > 2.0 * flow.max_lag as f64 {
            line("", "this counts unread records; the backlog grows behind the sources".into());
        }
        if let Some(text) = self.backlog() {
            line("backlog", text);
        }
        self.add_late_records(&mut line);
        let refused = &self.outcome.refused;
        if !refused.is_empty() {
            let total = plural(refused.values().sum(), "message");
            let by_fault = refused.iter().map(|(fault, n)| format!("{} {fault}", count(*n)));
            let breakdown = by_fault.collect::<Vec<_>>().join(", ");
            line("refused", format!("{total} between workers ({breakdown})"));
        }
        if let [first, ..] = &self.outcome.reopened[..] {
            let total = plural(self.outcome.reopened.len() as u64, "timer");
            let ReopenedWindow { component, key, time } = first;
            line(
                "reopened",
                format!(
                    "{total} fired late, after a restart had reset the watermark; the first: \
                     `{component}`, key {key}, at {time}"
                ),
            );
        }
        self.add_checkpoints(&mut line);
        if let Some(text) = self.bottleneck() {
            line("bottleneck", text);
        }
        for (index, error) in self.outcome.errors.iter().enumerate() {
            let label = if index == 0 { "errors" } else { "" };
            line(label, self.describe_error(error));
        }
        line("published", self.published());
        self.add_duplicates(&mut line);
        self.add_control_plane(&mut line);
        if let Some(&letters) = self.outcome.published.get(DEAD_LETTERS) {
            line(
                "dead letters",
                if letters == 0 { "none".into() } else { plural(letters, "record") },
            );
        }
        line("probes", format_nonzero(&self.outcome.probes));
        if !self.outcome.buggify_points.is_empty() {
            line("buggify", format_nonzero(&self.outcome.buggify_points));
        }
        lines
    }

    fn bottleneck(&self) -> Option<String> {
        let busiest = self.outcome.bottleneck()?;
        let share = words::percent(busiest.busiest.min(1_000_000), 1_000_000);
        Some(format!("{} (busy {share})", self.names().title(&busiest.component)))
    }

    fn describe_error(&self, facts: &ErrorFacts) -> String {
        let ErrorFacts { component, record, text, times, error, .. } = facts;
        let text =
            text::script::hex_if_unreadable(text.as_bytes()).unwrap_or_else(|| format!("{text:?}"));
        let (component, times) = (self.names().title(component), words::how_often(*times));
        format!("{component} fails on {record} ({text}), {times}: {error}")
    }

    fn add_checkpoints(&self, line: &mut impl FnMut(&'static str, String)) {
        let facts = &self.outcome.checkpoints;
        let reasons = facts.aborted.iter().map(|(why, n)| format!("{} {}", count(*n), why.name()));
        let reasons = words::unless_empty(" (", &Vec::from_iter(reasons).join(", "), ")");
        let open = if facts.open > 0 { format!(", {} open", facts.open) } else { String::new() };
        let aborted = format!("{} aborted{reasons}{open}", count(facts.aborted.values().sum()));
        let completed = format!("{} of {}", count(facts.completed), count(facts.triggered));
        let size = words::bytes(facts.last_bytes);
        let off = if self.scenario.checkpoint.are_off() { "periodic ones are off; " } else { "" };
        line(
            "checkpoints",
            format!("{off}{completed} completed, {aborted}; the last one has {size}"),
        );
        line("", format_quantiles(&facts.duration, "from trigger to completion"));
        if let Some(last) = facts.intervals.last() {
            let changes = plural(facts.intervals.len() as u64, "change");
            line("", format!("interval {} after {changes}", words::span(last.interval)));
        }
        let quiet = self.outcome.quiet;
        if !quiet.is_empty() {
            let (time, empty) =
                (words::span(quiet.skipped), plural(quiet.checkpoints, "empty checkpoint"));
            line("quiet time", format!("{time} skipped, with {empty}"));
        }
    }

    /// Adds the number of late records, and lists the first few.
    fn add_late_records(&self, line: &mut impl FnMut(&'static str, String)) {
        let RunOutcome { late, flow, .. } = self.outcome;
        if late.is_empty() {
            return;
        }
        let dropped = late.iter().filter(|late| late.dropped).map(|late| &late.record);
        let handling = match dropped.collect::<std::collections::BTreeSet<_>>().len() as u64 {
            0 => "joined with the rows that were still in state".to_string(),
            every if every == flow.late => "dropped".to_string(),
            part => format!("{} of them dropped", count(part)),
        };
        line("late", format!("{}, {handling}", plural(flow.late, "late record")));
        for LateRecord { component, record, time, watermark, .. } in
            late.iter().take(MAX_LATE_LISTED)
        {
            let behind = words::span(Span::millis(watermark.abs_diff(*time).min(MAX_SPAN_MILLIS)));
            let lateness = match *watermark {
                END => "came after the end of the input".to_string(),
                _ => format!("was {behind} behind the watermark"),
            };
            let operator = self.names().script_operator(component, None);
            let owner =
                operator.map_or_else(|| format!("`{component}`"), |name| format!("the {name}"));
            line("", format!("{record} {lateness} of {owner}"));
        }
        if late.len() > MAX_LATE_LISTED {
            line("", "`--json` lists all of them".to_string());
        }
    }

    /// Renders how the tasks of each component spent their time.
    fn time_section(&self) -> PagePart {
        let time = &self.outcome.time;
        let uses = ["new work", "repeated", "snapshots", "waiting", "down", "idle"];
        let mut table = Table::default().texts(&["name"]).numbers(&uses).numbers(&["overhead"]);
        for facts in &time.components {
            let shares = TimeUse::ALL.iter().map(|usage| facts.all.ppm(*usage));
            let shares = shares.chain([facts.all.overhead_ppm()]);
            let cells = shares.map(|ppm| words::percent(ppm, 1_000_000));
            table.row([facts.component.clone()].into_iter().chain(cells));
        }
        let (from, until) = (words::instant(time.from), words::instant(time.until));
        PagePart::of_table(format!("Task time by activity, from {from} to {until}"), table)
    }

    /// Returns the kind and the sentence of every warning that the report has.
    pub(crate) fn warnings(&self) -> Vec<(String, String)> {
        let mut all = self.names().warnings(self.outcome);
        let mut add =
            |kind: &str, text: String| all.extend((!text.is_empty()).then(|| (kind.into(), text)));
        add("measurements", self.violated_identities());
        // The reason of an inconclusive run already names the input or the error.
        if self.outcome.inconclusive_reason().is_none() {
            for input in self.scenario.unsimulated() {
                add("left-out", format!("left out: {}", self.scenario.describe_input(&input)));
            }
            for error in &self.outcome.errors {
                let text = format!(
                    "{} fails on a record: {}",
                    self.names().title(&error.component),
                    error.error
                );
                add("error", text);
            }
        }
        if let Some(parsed) = self.scenario.origin.script() {
            for text in script_notes::warnings(parsed)
                .into_iter()
                .chain(script_notes::ignored_start(parsed))
            {
                add("script", text);
            }
        }
        all
    }

    /// Returns a warning if measurements that must agree with each other do not; otherwise an empty
    /// string.
    fn violated_identities(&self) -> String {
        let names =
            Vec::from_iter(self.outcome.violated_identities.keys().map(|identity| identity.name()));
        let text =
            "measurements of this run disagree, which is a bug in Stormglass, not in the job: ";
        words::unless_empty(text, &names.join(", "), "")
    }

    fn published(&self) -> String {
        let sinks = self.outcome.published.iter().filter(|(name, _)| *name != DEAD_LETTERS);
        let sinks: Vec<String> =
            sinks.map(|(name, n)| format!("{} by {name}", plural(*n, "output"))).collect();
        sinks.join(", ")
    }

    /// Adds the duplicate and lost effects, unless the guarantee is exactly-once.
    fn add_duplicates(&self, line: &mut impl FnMut(&'static str, String)) {
        let DuplicateFacts { updates, outputs, lost } = self.outcome.duplicates;
        if self.scenario.guarantee != Guarantee::ExactlyOnce {
            let counts = [(updates, "state update"), (outputs, "output")].into_iter();
            let counts = counts.filter(|(n, _)| *n > 0).map(|(n, noun)| plural(n, noun));
            let counts = words::join_with_and(&Vec::from_iter(counts));
            // After a replay, a bolt with state may emit a result again for another record. Such a
            // duplicate is not detected, so the count is only a lower bound.
            let has_state =
                self.topology.components().iter().any(|component| component.has_state());
            let has_subprocesses = self.topology.externals().next().is_some();
            let is_lower_bound = (has_state || has_subprocesses) && self.outcome.flow.replayed > 0;
            let prefix = if is_lower_bound { "at least " } else { "" };
            let text = if counts.is_empty() {
                "none detected".into()
            } else {
                format!("{prefix}{counts}")
            };
            line("duplicates", text);
            if lost > 0 {
                line("lost", plural(lost, "effect"));
            }
        }
    }

    /// Adds elections, metadata operations and failure detection, if there is anything to report.
    fn add_control_plane(&self, line: &mut impl FnMut(&'static str, String)) {
        let RunOutcome { leaders, detection, .. } = self.outcome;
        if self.outcome.coordinators > 1 {
            let elections = plural(leaders.elections, "election");
            let changes = words::plural_or_no(leaders.changes, "change");
            line("leaders", format!("{elections}, {changes} of leader"));
            if leaders.leaderless.count > 0 {
                let meaning = "from losing a leader to its successor's first commit";
                line("", format_quantiles(&leaders.leaderless, meaning));
            }
        }
        if leaders.operations > 0 {
            let answered = count(leaders.answered);
            let requested = plural(leaders.operations, "client operation");
            line("metadata", format!("{answered} of {requested} completed"));
            line("", format_quantiles(&leaders.response, "from request to response"));
        }
        if detection.suspicions > 0 {
            let workers = plural(detection.suspicions, "worker");
            let wrong = words::plural_or_no(detection.wrong, "false positive");
            line("detection", format!("{workers} suspected, {wrong}"));
            if detection.delay.count > 0 {
                line("", format_quantiles(&detection.delay, "from the fault to suspicion"));
            }
        }
    }

    /// Adds the identity of the run, and the command that repeats it.
    pub(crate) fn add_footer(&self, page: &mut Page) {
        if self.terminal.is_verbose() {
            page.line(Urgency::Note, "digest", self.outcome.digest.to_string());
            page.line(Urgency::Note, "seed", self.outcome.seed.to_string());
        }
        let label = if self.outcome.violations().is_empty() { "rerun" } else { "replay" };
        page.rerun = Some((label, self.rerun_command.into()));
    }
}

fn fault_row(fault: &FaultOutcome) -> [(String, Style); 6] {
    let was_injected = fault.at.is_some();
    let effect = match (was_injected, fault.took_effect, fault.messages_lost) {
        (false, ..) => "never triggered".to_string(),
        (true, false, _) => "none".to_string(),
        (true, true, 0) => "yes".to_string(),
        (true, true, lost) => format!("yes, {} affected", plural(lost, "message")),
    };
    let effect = match fault.files_affected {
        0 => effect,
        files => format!("{effect}, {} affected", plural(files, "file")),
    };
    let style = if fault.took_effect { Style::Plain } else { Style::Yellow };
    let plain = |text: String| (text, Style::Plain);
    [
        plain(fault.number.to_string()),
        plain(fault.at.map_or("-".to_string(), words::instant)),
        plain(fault.planned.action.words()),
        plain(fault.target.to_string()),
        plain(if was_injected { count(fault.in_flight) } else { "-".to_string() }),
        (effect, style),
    ]
}

fn format_quantiles(quantiles: &Quantiles, description: &str) -> String {
    let Quantiles { count, p50, p95, p99, max } = *quantiles;
    if count == 0 {
        return format!("none {description}");
    }
    let [p50, p95, p99, max] = [p50, p95, p99, max].map(words::span);
    format!("p50 {p50}, p95 {p95}, p99 {p99}, max {max} {description}")
}

/// Lists the events that occurred, each with its count.
fn format_nonzero(counts: &[(&'static str, u64)]) -> String {
    let hit = counts.iter().filter(|(_, times)| *times > 0);
    let hit: Vec<String> = hit.map(|(name, times)| format!("{name} {}", count(*times))).collect();
    if hit.is_empty() { "none".to_string() } else { hit.join(", ") }
}
