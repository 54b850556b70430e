//! One run on one page: the verdict, the faults, the recoveries, throughput and latency, and the
//! command that repeats it.

use stormglass_engine::api::time::END;
use stormglass_engine::api::topology::Topology;
use stormglass_format::plan::PlannedOperation;
use stormglass_format::scenario::{Guarantee, Scenario};
use stormglass_scenarios::checkers::finding::Invariant;
use stormglass_scenarios::failure::shrink::Shrinkage;
use stormglass_scenarios::outcome::{
    Cause, CheckKind, ComponentFacts, DEAD_LETTERS, DuplicateFacts, ErrorFacts, FaultOutcome,
    LateRecord, Quantiles, ReopenedWindow, RunOutcome, SATURATED, Skipped, Unjudged, Verdict,
    abort_name,
};
use stormglass_scenarios::run::placement::Places;
use stormglass_sim::time::Span;

use crate::page::{Align, Style, Table, Terminal, labelled, wrap};
use crate::words::{self, Names, count, plural};
use crate::{failure, rows, spark, text, timeline};

mod recovery;
#[cfg(test)]
mod tests;

pub use recovery::PHASES;

/// Columns of the table of components.
pub(crate) const COMPONENTS: [(&str, Align); 7] = [
    ("name", Align::Left),
    ("tasks", Align::Right),
    ("executed", Align::Right),
    ("busy", Align::Right),
    ("back-pressure", Align::Right),
    ("waiting", Align::Right),
    ("wait", Align::Right),
];
/// Maximum number of late records that are listed.
const MOST_LATE: usize = 3;
/// The most milliseconds that a `Span` holds.
const MOST_BEHIND: u64 = u64::MAX / 1_000_000;

/// A run to be shown.
#[derive(Clone, Copy, Debug)]
pub struct Report<'a> {
    /// What was run.
    pub scenario: &'a Scenario,
    /// Its topology.
    pub topology: &'a Topology,
    /// Its result.
    pub outcome: &'a RunOutcome,
    /// The command that repeats it.
    pub repeat: &'a str,
    /// Whether to show the timeline.
    pub timeline: bool,
    /// Colours.
    pub terminal: Terminal,
    /// How far it was shrunk, if it was.
    pub shrunk: Option<Shrinkage>,
}

impl Report<'_> {
    /// The names of its processes and tasks.
    pub fn names(&self) -> Names<'_> {
        Names { places: Places::new(self.scenario), topology: self.topology }
    }

    /// The page.
    pub fn page(&self) -> String {
        let parts = [
            self.headline(),
            self.gone(),
            self.disturbed(),
            self.asked(),
            self.submitted(),
            self.restarts(),
            self.recoveries(),
            self.flow(),
            self.checks(),
            rows::first(self),
            self.loaded(),
            spark::page(self),
            if self.timeline { timeline::page(self) } else { String::new() },
            if self.outcome.violations().is_empty() { String::new() } else { failure::page(self) },
            self.tail(),
        ];
        let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
        parts.join("\n")
    }

    /// The verdict in a sentence.
    pub fn sentence(&self) -> (Style, String) {
        let RunOutcome { verdict, flow, .. } = self.outcome;
        match verdict {
            Verdict::Holds => {
                let records = count(flow.records);
                let claim = self.scenario.guarantee.name();
                let remarks: String = self.remarks().iter().map(|of| format!("; {of}")).collect();
                let found = self.found();
                (Style::Green, format!("{claim}, {records} records checked, {found}{remarks}"))
            }
            Verdict::Broken { violations } if self.misses() => {
                let names = self.names();
                let missed = violations.iter().map(|missed| names.finding(&missed.finding));
                (Style::Red, missed.collect::<Vec<_>>().join("; "))
            }
            Verdict::Broken { violations } => {
                let laws: Vec<&str> = violations.iter().map(|v| v.invariant().name()).collect();
                (Style::Red, laws.join(", "))
            }
            Verdict::CouldNotJudge(Unjudged { cause: Cause::OutOfBudget, why, .. }) => {
                (Style::Yellow, format!("out of budget: {}", self.names().why(why)))
            }
            Verdict::CouldNotJudge(unjudged) => (Style::Yellow, self.names().why(&unjudged.why)),
        }
    }

    /// The strongest statement that the checks of a run that holds have shown.
    fn found(&self) -> &'static str {
        let outcome = self.outcome;
        match self.scenario.guarantee {
            Guarantee::ExactlyOnce if !outcome.checked(CheckKind::NoLoss) => "none duplicated",
            Guarantee::ExactlyOnce if self.outcome.uncompared().is_some() => {
                "none lost or duplicated"
            }
            Guarantee::ExactlyOnce if outcome.checked(CheckKind::Outputs) => {
                "all equal to the oracle"
            }
            Guarantee::ExactlyOnce if outcome.checked(CheckKind::WholeInput) => {
                "the result is that of the whole input"
            }
            Guarantee::ExactlyOnce => "none lost or duplicated",
            Guarantee::AtLeastOnce if outcome.duplicates.lost > 0 => {
                "all processed, but state lost"
            }
            Guarantee::AtLeastOnce => "none lost",
            Guarantee::AtMostOnce => "none read twice",
        }
    }

    /// The limits of a verdict that holds, for its first line.
    fn remarks(&self) -> Vec<String> {
        let RunOutcome { flow, warnings, .. } = self.outcome;
        let mut all = Vec::new();
        let compared = [CheckKind::Outputs, CheckKind::WholeInput, CheckKind::ExpectedRows];
        let [outputs, whole, expected] = compared.map(|of| self.outcome.checked(of));
        let is_due = self.scenario.guarantee == Guarantee::ExactlyOnce && !outputs;
        match (self.outcome.uncompared().is_some(), whole || expected) {
            (true, true) => all.push("a comparison of the result was left out".to_string()),
            (true, false) => all.push("the result was not compared".to_string()),
            (false, false) if is_due => all.push("the result was not compared".to_string()),
            (false, _) => {}
        }
        all.extend((flow.late > 0).then(|| plural(flow.late, "late record")));
        all.extend((!warnings.is_empty()).then(|| plural(warnings.len() as u64, "warning")));
        all
    }

    /// The checks that ran, those that did not with their reasons, and the warnings, by labels.
    pub fn checked(&self) -> Vec<(&'static str, String)> {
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
                Some((all, _)) => all.push(name),
                None => skipped.push((vec![name], why)),
            }
        }
        ran.dedup();
        let mut lines = Vec::new();
        lines.extend((!ran.is_empty()).then(|| ("checked", ran.join(", "))));
        for (at, (all, why)) in skipped.iter().enumerate() {
            let label = if at == 0 { "not checked" } else { "" };
            lines.push((label, format!("{}: {}", all.join(", "), names.skipped(why))));
        }
        lines.extend(self.outcome.warnings.iter().map(|of| ("warning", names.warning(of))));
        lines
    }

    fn checks(&self) -> String {
        let lines = self.checked();
        let lines = lines.iter().map(|(label, text)| labelled(label, text, 2, 14, self.terminal));
        self.heading("Checks") + &lines.collect::<String>()
    }

    /// Whether it fails by its thresholds alone.
    pub fn misses(&self) -> bool {
        self.outcome
            .violations()
            .first()
            .is_some_and(|first| first.invariant() == Invariant::Threshold)
    }

    /// The verdict as a label.
    pub fn verdict(&self) -> &'static str {
        match self.outcome.verdict {
            Verdict::Holds => "holds",
            Verdict::Broken { .. } if self.misses() => "missed",
            Verdict::Broken { .. } => "broken",
            Verdict::CouldNotJudge(_) => "not judged",
        }
    }

    fn headline(&self) -> String {
        let RunOutcome { scenario, seed, .. } = self.outcome;
        let (style, sentence) = self.sentence();
        let name = self.verdict();
        let text = format!("{name}: {sentence}");
        let mut out = String::new();
        for (number, line) in wrap(&text, self.terminal.width() - 2).iter().enumerate() {
            let line = match number {
                0 => self.terminal.text(style, name) + &line[name.len()..],
                _ => format!("  {line}"),
            };
            out.push_str(&line);
            out.push('\n');
        }
        let ended = words::instant(self.outcome.ended);
        let coordinators = match self.outcome.coordinators {
            1 => String::new(),
            n => format!(", {n} coordinators"),
        };
        out + &format!(
            "{scenario}, seed {seed}{coordinators}, ended after {ended} of virtual time\n"
        )
    }

    /// What the faults destroyed for good, where that is why the run is not judged.
    fn gone(&self) -> String {
        let proofs = self.outcome.unjudged().map_or(&[][..], |unjudged| &unjudged.proofs);
        let lines: Vec<String> = proofs.iter().map(text::proof).collect();
        match lines.is_empty() {
            true => String::new(),
            false => proofs_under(&self.heading("Evidence"), &lines, self.terminal),
        }
    }

    /// The faults.
    pub(crate) fn disturbed(&self) -> String {
        let faults = &self.outcome.faults;
        if faults.is_empty() {
            return self.heading("No faults");
        }
        let effective = self.outcome.effective_faults();
        let heading = format!("Faults: {effective} of {} took effect", faults.len());
        let mut out = self.heading(&heading);
        let mut table = Table::new(&[
            ("#", Align::Right),
            ("at", Align::Right),
            ("action", Align::Left),
            ("target", Align::Left),
            ("records in flight", Align::Right),
            ("effect", Align::Left),
        ]);
        let mut in_time: Vec<&FaultOutcome> = faults.iter().collect();
        in_time.sort_by_key(|fault| (fault.at.is_none(), fault.at, fault.number));
        for fault in in_time {
            table.styled_row(fault_row(fault));
        }
        out.push_str(&table.render(2, self.terminal));
        out
    }

    /// The operations that an operator asked for.
    pub(crate) fn asked(&self) -> String {
        let operations = &self.outcome.plan.operations;
        if operations.is_empty() {
            return String::new();
        }
        let mut out = self.heading(&format!("Operations: {}", operations.len()));
        let mut table = Table::new(&[("at", Align::Right), ("operation", Align::Left)]);
        for PlannedOperation { at, operation, .. } in operations {
            table.row([words::instant(*at), operation.words()]);
        }
        out.push_str(&table.render(2, self.terminal));
        out
    }

    /// The topologies that were submitted to the cluster.
    fn submitted(&self) -> String {
        let submitted = &self.outcome.submitted;
        if submitted.is_empty() {
            return String::new();
        }
        let mut table = Table::new(&[
            ("at", Align::Right),
            ("topology", Align::Left),
            ("records", Align::Right),
            ("late", Align::Right),
            ("restarts", Align::Right),
            ("killed", Align::Right),
            ("verdict", Align::Left),
        ]);
        for of in submitted {
            table.row([
                words::instant(of.at),
                of.topology.clone(),
                count(of.records),
                count(of.late.len() as u64),
                of.restarts.to_string(),
                of.killed.map_or(String::new(), words::instant),
                of.verdict.clone(),
            ]);
        }
        self.heading("Submitted topologies") + &table.render(2, self.terminal)
    }

    fn flow(&self) -> String {
        let lines = self.went_through();
        let lines = lines.iter().map(|(label, text)| labelled(label, text, 2, 14, self.terminal));
        self.heading("Throughput and latency") + &lines.collect::<String>()
    }

    /// The components, where one of them has much to do.
    fn loaded(&self) -> String {
        let all = &self.outcome.components;
        let held_up = |of: &ComponentFacts| of.all.back_pressured >= SATURATED / 10;
        if self.outcome.bottleneck().is_none() && !all.iter().any(held_up) {
            return String::new();
        }
        let mut table = Table::new(&COMPONENTS);
        for row in self.components() {
            table.row(row);
        }
        self.heading("Components") + &table.render(2, self.terminal)
    }

    /// A row for each component, with the columns of [`COMPONENTS`].
    pub(crate) fn components(&self) -> Vec<[String; 7]> {
        let share = |ppm: u64| words::percent(ppm.min(1_000_000), 1_000_000);
        let row = |of: &ComponentFacts| {
            [
                of.component.clone(),
                of.tasks.to_string(),
                count(of.all.executed),
                share(of.busiest),
                share(of.all.back_pressured),
                count(of.all.waiting),
                words::span(of.all.wait),
            ]
        };
        self.outcome.components.iter().map(row).collect()
    }

    /// Throughput, latency, checkpoints and the like, by labels; a line without one continues the
    /// line before it.
    pub fn went_through(&self) -> Vec<(&'static str, String)> {
        let RunOutcome { input, flow, checkpoints, .. } = self.outcome;
        let mut lines = Vec::new();
        let mut line = |label: &'static str, text: String| lines.push((label, text));
        line(
            "input",
            format!(
                "{} in {}, {}",
                plural(input.records, "record"),
                words::span(input.duration),
                plural(input.partitions.into(), "partition")
            ),
        );
        if let Some(topic) = &self.outcome.topic {
            text::topic(topic).into_iter().for_each(|text| line("", text));
        }
        line(
            "throughput",
            format!(
                "{} records/s; {} records read, {} of them replayed; {} tuples executed",
                words::thousandths(flow.records_per_second_milli),
                count(flow.read),
                count(flow.replayed),
                count(flow.hops)
            ),
        );
        line("latency", quantiles(&flow.latency, "from arrival to visible output"));
        line(
            "lag",
            format!(
                "max {} (p99 before the faults: {})",
                plural(flow.max_lag, "record"),
                count(flow.calm_lag)
            ),
        );
        self.late(&mut line);
        let refused = &self.outcome.refused;
        if !refused.is_empty() {
            let all = plural(refused.values().sum(), "message");
            let by = refused.iter().map(|(fault, n)| format!("{} {fault}", count(*n)));
            let by = by.collect::<Vec<_>>().join(", ");
            line("refused", format!("{all} between workers ({by})"));
        }
        if let [first, ..] = &self.outcome.reopened[..] {
            let all = plural(self.outcome.reopened.len() as u64, "window");
            let ReopenedWindow { component, key, time } = first;
            line(
                "reopened",
                format!(
                    "{all} opened again, for event time began anew after a restart; the first: \
                     `{component}`, key {key}, at {time}"
                ),
            );
        }
        let aborted: u64 = checkpoints.aborted.values().sum();
        let reasons = checkpoints.aborted.iter();
        let reasons = reasons.map(|(why, n)| format!("{} {}", count(*n), abort_name(*why)));
        let reasons = reasons.collect::<Vec<_>>().join(", ");
        let reasons = if reasons.is_empty() { reasons } else { format!(" ({reasons})") };
        line(
            "checkpoints",
            format!(
                "{} of {} completed, {} aborted{reasons}; the last one has {}",
                count(checkpoints.completed),
                count(checkpoints.triggered),
                count(aborted),
                words::bytes(checkpoints.last_bytes)
            ),
        );
        line("", quantiles(&checkpoints.duration, "from trigger to completion"));
        if let Some(last) = checkpoints.intervals.last() {
            let changes = plural(checkpoints.intervals.len() as u64, "change");
            line("", format!("interval {} after {changes}", words::span(last.interval)));
        }
        if self.outcome.useful_work.ppm >= SATURATED {
            line("useful work", self.useful_work());
        }
        if let Some(busiest) = self.outcome.bottleneck() {
            let share = words::percent(busiest.busiest.min(1_000_000), 1_000_000);
            line("bottleneck", format!("{} (busy {share})", busiest.component));
        }
        for (at, error) in self.outcome.errors.iter().enumerate() {
            let ErrorFacts { component, record, text, times, error } = error;
            line(
                if at == 0 { "errors" } else { "" },
                format!(
                    "{component} fails on {record} ({text:?}), {}: {error}",
                    plural(*times, "time")
                ),
            );
        }
        line("published", self.published());
        self.duplicates(&mut line);
        self.metadata(&mut line);
        self.dead_letters(&mut line);
        line("rare events", nonzero(&self.outcome.probes));
        if !self.outcome.rare_events.is_empty() {
            line("provoked", nonzero(&self.outcome.rare_events));
        }
        lines
    }

    /// The number of late records, and the first of them.
    fn late(&self, line: &mut impl FnMut(&'static str, String)) {
        let RunOutcome { late, flow, .. } = self.outcome;
        if late.is_empty() {
            return;
        }
        let dropped = late.iter().filter(|of| of.dropped).map(|of| &of.record);
        let fate = match dropped.collect::<std::collections::BTreeSet<_>>().len() as u64 {
            0 => "joined with the partners that were left".to_string(),
            all if all == flow.late => "dropped".to_string(),
            some => format!("{} of them dropped", count(some)),
        };
        line("late", format!("{}, {fate}", plural(flow.late, "late record")));
        for LateRecord { component, record, time, watermark, .. } in late.iter().take(MOST_LATE) {
            let behind = words::span(Span::millis(watermark.abs_diff(*time).min(MOST_BEHIND)));
            let how = match *watermark {
                END => "came after the end of the input".to_string(),
                _ => format!("was due {behind} before the watermark"),
            };
            line("", format!("{record} {how} of `{component}`"));
        }
        if late.len() > MOST_LATE {
            line("", "`--json` lists all of them".to_string());
        }
    }

    fn useful_work(&self) -> String {
        let work = &self.outcome.useful_work;
        format!(
            "{} spent {}% of its CPU time on new records while faults were active ({} of {})",
            work.component,
            words::thousandths(work.ppm / 10),
            words::span(work.useful),
            words::span(work.available)
        )
    }

    fn published(&self) -> String {
        let sinks = self.outcome.published.iter().filter(|(name, _)| *name != DEAD_LETTERS);
        let sinks: Vec<String> =
            sinks.map(|(name, n)| format!("{} by {name}", plural(*n, "output"))).collect();
        sinks.join(", ")
    }

    /// What took effect more than once, where the claim allows it.
    fn duplicates(&self, line: &mut impl FnMut(&'static str, String)) {
        let DuplicateFacts { updates, outputs, lost } = self.outcome.duplicates;
        if self.scenario.guarantee != Guarantee::ExactlyOnce {
            let (updates, outputs) = (plural(updates, "update"), plural(outputs, "output"));
            // After a replay, a bolt with state may emit a result again for another record.
            let has_state = self.topology.components().iter().any(|of| of.has_state());
            let is_bound = has_state && self.outcome.flow.replayed > 0;
            let least = if is_bound { "at least " } else { "" };
            line("duplicates", format!("{least}{updates} of state, {least}{outputs}"));
            if lost > 0 {
                line("lost", plural(lost, "effect"));
            }
        }
    }

    /// Leaders, clients of the metadata and failure detection, where there is something to report.
    fn metadata(&self, line: &mut impl FnMut(&'static str, String)) {
        let RunOutcome { leaders, detection, .. } = self.outcome;
        if self.outcome.coordinators > 1 {
            let elections = plural(leaders.elections, "election");
            let changes = plural(leaders.changes, "change");
            line("leaders", format!("{elections}, {changes} of leader"));
            if leaders.leaderless.count > 0 {
                line(
                    "",
                    quantiles(
                        &leaders.leaderless,
                        "from losing a leader to its successor's first commit",
                    ),
                );
            }
        }
        if leaders.operations > 0 {
            let answered = count(leaders.answered);
            let asked = plural(leaders.operations, "client operation");
            line("metadata", format!("{answered} of {asked} completed"));
            line("", quantiles(&leaders.response, "from request to response"));
        }
        if detection.suspicions > 0 {
            let workers = plural(detection.suspicions, "worker");
            let wrong = plural(detection.wrong, "false positive");
            line("detection", format!("{workers} suspected, {wrong}"));
            if detection.delay.count > 0 {
                line("", quantiles(&detection.delay, "from the fault to suspicion"));
            }
        }
    }

    fn dead_letters(&self, line: &mut impl FnMut(&'static str, String)) {
        if let Some(&letters) = self.outcome.published.get(DEAD_LETTERS) {
            let text = match letters {
                0 => "none".to_string(),
                n => plural(n, "record"),
            };
            line("dead letters", text);
        }
    }

    /// Digest, seed, and the command that repeats the run.
    pub(crate) fn tail(&self) -> String {
        let mut out = labelled("digest", &self.outcome.digest.to_string(), 0, 8, self.terminal);
        out.push_str(&labelled("seed", &self.outcome.seed.to_string(), 0, 8, self.terminal));
        // Never broken into lines: it is there to be copied.
        let repeat = if self.outcome.violations().is_empty() { "rerun" } else { "replay" };
        out + &format!(
            "{}{}\n",
            self.terminal.text(Style::Dim, &format!("{repeat:<8}")),
            self.repeat
        )
    }

    /// The heading of a part.
    pub fn heading(&self, text: &str) -> String {
        self.terminal.text(Style::Bold, text) + "\n"
    }
}

fn proofs_under(heading: &str, lines: &[String], terminal: Terminal) -> String {
    let lines = (1..).zip(lines);
    let lines = lines.map(|(number, line)| labelled(&number.to_string(), line, 2, 3, terminal));
    heading.to_string() + &lines.collect::<String>()
}

fn fault_row(fault: &FaultOutcome) -> [(String, Style); 6] {
    let struck = fault.at.is_some();
    let effect = match (struck, fault.took_effect, fault.messages_lost) {
        (false, ..) => "never triggered".to_string(),
        (true, false, _) => "none".to_string(),
        (true, true, 0) => "yes".to_string(),
        (true, true, lost) => format!("yes, {} affected", plural(lost, "message")),
    };
    let effect = match fault.files_damaged {
        0 => effect,
        files => format!("{effect}, {} damaged", plural(files, "file")),
    };
    let style = if fault.took_effect { Style::Plain } else { Style::Yellow };
    let plain = |text: String| (text, Style::Plain);
    [
        plain(fault.number.to_string()),
        plain(fault.at.map_or("-".to_string(), words::instant)),
        plain(fault.planned.action.words()),
        plain(fault.target.to_string()),
        plain(if struck { count(fault.in_flight) } else { "-".to_string() }),
        (effect, style),
    ]
}

fn quantiles(of: &Quantiles, what: &str) -> String {
    let Quantiles { count, p50, p95, p99, max } = *of;
    if count == 0 {
        return format!("none {what}");
    }
    let [p50, p95, p99, max] = [p50, p95, p99, max].map(words::span);
    format!("p50 {p50}, p95 {p95}, p99 {p99}, max {max} {what}")
}

/// The events that happened, each with its count.
fn nonzero(counts: &[(&'static str, u64)]) -> String {
    let hit = counts.iter().filter(|(_, times)| *times > 0);
    let hit: Vec<String> = hit.map(|(name, times)| format!("{name} {}", count(*times))).collect();
    if hit.is_empty() { "none".to_string() } else { hit.join(", ") }
}
