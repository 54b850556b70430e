//! The report of one run of an application, as a page, as JSON and for a browser.
//!
//! The run is compared with a *reference* from runs without faults, which has a *rule* for each
//! sink: its shape (stream or table), its guarantee, and the *parts* (fields) of its rows that are
//! compared.

use serde_json::{Map, Value, json};
use stormglass_applications::cause::Cause;
use stormglass_applications::checker::{ApplicationFinding, CheckedRun, InconclusiveKind};
use stormglass_applications::job::ApplicationJob;
use stormglass_applications::ledger::{Measurements, Percentiles, backlogs};
use stormglass_applications::outcome::{ApplicationEvent, ApplicationOutcome, Ending, System};
use stormglass_applications::plan::Arrival;
use stormglass_applications::reference::{Reference, SinkRule};
use stormglass_applications::rows::{Parts, Row, Shape};
use stormglass_applications::storm::trace::Trace;
use stormglass_harness::campaign::row::InconclusiveSummary;
use stormglass_harness::html::document::{Document, Section};
use stormglass_harness::job::{SinkRows, keys_of};
use stormglass_sim::time::Instant;
use stormglass_studies::sweep::grid::Unit;
use stormglass_verdict::finding::Finding;
use stormglass_verdict::inconclusive::InconclusiveReason;

use super::sentences::{self, named_parts, quoted};
use super::{case, history, services, storm};
use crate::plot::{Axis, Colour, Dash, Layer, Panel, Plot, SeriesStyle, svg};
use crate::report::{Page, PagePart, Urgency};
use crate::text::json::FindingsJson;
use crate::text::words::{instant, join_with_and, plural, span};
use crate::text::{Wording, permitted_violations};

/// Maximum number of rows of each kind that a finding shows.
const MAX_SHOWN_ROWS: usize = 3;
const MAX_SHOWN_ERRORS: usize = 6;

#[derive(Clone, Copy)]
pub(super) struct ApplicationReport<'a> {
    pub(super) job: &'a ApplicationJob,
    /// `None` for a saved run, and for a baseline run that failed.
    pub(super) reference: Option<&'a Reference>,
    pub(super) run: &'a CheckedRun,
}

/// Says how a sink is compared, and under which guarantee.
pub(super) fn describe_rule(job: &ApplicationJob, sink: &str, rule: &SinkRule) -> String {
    let shape = match rule.shape {
        Shape::Stream => match (rule.system, rule.rows.len() as u64) {
            (Some(System::Database | System::Embedded), count) => {
                format!("a table with {}", plural(count, "changed row"))
            }
            (Some(System::Http), count) => format!("a stub with {}", plural(count, "request")),
            (Some(System::File), count) => format!("a file of {}", plural(count, "line")),
            (None, count) => format!("a stream of {}", plural(count, "row")),
        },
        Shape::Table => {
            format!(
                "a table of {}, compared by their last values",
                plural(rule.rows.len() as u64, "key")
            )
        }
    };
    let mut text = format!("`{sink}` is {shape}, {}", sentences::guarantee(rule.guarantee));
    if !rule.volatile.is_empty() {
        text += &format!("; ignoring nondeterministic {}", named_parts(&rule.volatile));
    }
    if !job.ignored.is_empty() {
        text += &format!("; --ignore excludes {}", quoted(&job.ignored));
    }
    text
}

impl<'a> ApplicationReport<'a> {
    /// Returns the rule of each compared sink; none if the reference is missing or unstable.
    pub(super) fn rules(&self) -> impl Iterator<Item = (&String, &SinkRule)> {
        let stable = self.reference.filter(|reference| reference.unstable.is_empty());
        stable.into_iter().flat_map(|reference| &reference.rules)
    }

    /// For a Storm topology, returns what is checked, followed by the assumptions.
    fn claims(&self) -> Vec<String> {
        self.reference.map_or(Vec::new(), |reference| storm::claims(self.job, reference))
    }

    /// Returns what the last bolts of a topology receive, if no sink is compared.
    fn last_rows(&self) -> impl Iterator<Item = (&str, Row)> {
        let trace = self.run.outcome.trace.as_ref().filter(|_| self.rules().next().is_none());
        trace.into_iter().flat_map(Trace::last_rows)
    }

    /// Returns the sentence of the verdict.
    pub(super) fn headline(&self) -> String {
        let outcome = &self.run.outcome;
        let suffix = if outcome.faults().next().is_none() { ", without any fault" } else { "" };
        let sentence = match (self.run.finding(), self.run.inconclusive()) {
            (Some(finding), _) => sentences::finding(finding) + suffix,
            (_, Some(kind)) => sentences::inconclusive(kind, self.job, outcome).0,
            _ => {
                let guarantee = |(sink, rule): (&String, &SinkRule)| {
                    format!("{} in `{sink}`", sentences::guarantee(rule.guarantee))
                };
                let guarantees =
                    self.claims().into_iter().take(1).chain(self.rules().map(guarantee));
                let guarantees = join_with_and(&Vec::from_iter(guarantees));
                let guarantees = if guarantees.is_empty() { "the guarantee" } else { &guarantees };
                let (effective, planned) = (outcome.faults().count(), outcome.plan.faults.len());
                let faults = plural(planned as u64, "fault");
                let exceptions = String::from_iter(self.run.allowed().map(|rows| {
                    format!("; allowed in `{}`: {} {}", rows.place, rows.count, rows.rule)
                }));
                format!("{guarantees}{exceptions}; {effective} of {faults} took effect")
            }
        };
        format!("{}: {sentence}{}", self.job.name, services::embedded_note(outcome))
    }

    /// Returns the kind and the sentence of each warning. All are advice: harm is a finding, and a
    /// gap makes the run inconclusive.
    pub(super) fn warnings(&self) -> Vec<(String, String)> {
        let CheckedRun { outcome, findings, .. } = self.run;
        let mut all = Vec::new();
        if findings.is_empty() {
            all.extend(self.uncompared_values().into_iter().map(|text| ("not-compared", text)));
        }
        all.extend(sentences::unsupported(outcome).into_iter().map(|text| ("not-simulated", text)));
        if let Some(topic) = outcome.deliveries.aborted_reads.first()
            && findings.violations.is_empty()
        {
            let text = format!(
                "a consumer of `{topic}` has read aborted records, which count as repeated ones \
                 only because their retries were equal; set `isolation.level` to `read_committed`"
            );
            all.push(("reads-uncommitted", text));
        }
        let failing = self.reference.and_then(|reference| reference.run.error_of_each_record());
        all.extend(failing.map(|error| {
            ("fails-on-records", format!("even without faults, records cause errors: {error}"))
        }));
        if !outcome.skipped_files.is_empty() {
            let files = quoted(&outcome.skipped_files);
            all.push(("skipped-files", format!("logs and binary files are not compared: {files}")));
        }
        if outcome.ending == Ending::Endless {
            all.push(("endless", "the application was still writing when the run ended".into()));
        }
        all.into_iter().map(|(kind, text)| (kind.into(), text)).collect()
    }

    /// Says, for each sink in which a difference was tolerated, which values were not compared.
    fn uncompared_values(&self) -> Vec<String> {
        let sinks = self.rules().filter(|(sink, _)| self.run.partly_compared.contains(*sink));
        let sentence = |(sink, rule): (&String, &SinkRule)| {
            let parts = match rule.accumulating.is_empty() {
                true => "an extra row".to_string(),
                false => named_parts(&rule.accumulating),
            };
            let guarantee = sentences::guarantee(rule.guarantee);
            let floored = Parts::from_iter(rule.floors.keys().map(|(part, _)| part.clone()));
            let floors = if floored.is_empty() {
                String::new()
            } else {
                format!("; a floor still applies to {}", named_parts(&floored))
            };
            format!(
                "{parts} of `{sink}` not compared: it changes if a record does not count exactly \
                 once, which {guarantee} permits{floors}"
            )
        };
        sinks.map(sentence).collect()
    }

    pub(super) fn page(&self) -> Page {
        let job = self.job;
        let CheckedRun { outcome, findings, .. } = self.run;
        let finding = self.run.finding();
        let inconclusive = self.run.inconclusive();
        let verdict = self.run.verdict();
        let mut page = Page::new(verdict, verdict.name(), self.headline());
        let noun = job.platform.rules().instance_noun;
        let instances = plural(outcome.plan.instances as u64, noun);
        let pace =
            if outcome.plan.arrival == Arrival::Burst { "; all input arrives at once" } else { "" };
        page.lead.line(
            "application",
            format!(
                "{}, {instances}{}, {}, on {}{pace}",
                sentences::command(job),
                if job.next.is_empty() { "" } else { " each" },
                plural(job.brokers as u64, "broker"),
                sentences::engine(job)
            ),
        );
        page.lead.each("input", outcome.plan.is_in_step.then(|| sentences::IN_STEP.to_string()));
        let aborted = "it ends with copies of some records in aborted transactions";
        page.lead.each("input", outcome.plan.has_aborted_input.then_some(aborted));
        page.lead.each("assumed", self.claims().into_iter().skip(1));
        page.lead.each("records", self.run.account.as_ref().map(storm::account));
        page.lead.each("sink", self.rules().map(|(sink, rule)| describe_rule(job, sink, rule)));
        for (index, entry) in outcome.faults() {
            let (fault, victim) = (&outcome.plan.faults[index], history::process(entry));
            page.lead.line("fault", format!("{fault}: hit {victim} at {}", instant(entry.at)));
        }
        let unfailing =
            Vec::from_iter(services::unfailing(outcome).map(|name| services::system(name)));
        if findings.is_empty() && !unfailing.is_empty() {
            page.lead.line("untested", format!("{} never failed", join_with_and(&unfailing)));
        }
        page.lead.each("excused", permitted_violations(findings));
        self.describe_measurements(&mut page.lead);
        let digest = if job.is_repeatable() {
            format!(", digest {}", outcome.digest)
        } else {
            String::new()
        };
        page.lead.line(
            "run",
            format!("seed {}, until {}{digest}", outcome.plan.seed, instant(outcome.ended)),
        );
        let mut part =
            PagePart::new(if finding.is_some() { Urgency::Failure } else { Urgency::Inconclusive });
        match (finding, inconclusive) {
            (Some(finding), _) => describe_finding(finding, &mut part),
            (_, Some(kind)) => part.line("remedy", sentences::inconclusive(kind, job, outcome).1),
            _ => {}
        }
        part.each("warning", self.warnings().into_iter().map(|(_, text)| text));
        page.add(part);
        // If the cause is unknown, the application's own output is the best clue.
        let is_unexplained = match finding {
            Some(finding) => matches!(
                finding.cause,
                Cause::Unknown | Cause::CrashLoop { .. } | Cause::StuckInstance { .. }
            ),
            None if matches!(outcome.ending, Ending::Unserved { .. }) => false,
            None => matches!(
                inconclusive,
                Some(InconclusiveKind::Incomplete | InconclusiveKind::NoOutput)
            ),
        };
        if is_unexplained {
            page.line(
                Urgency::Inconclusive,
                "topic",
                sentences::missing_topic(outcome).unwrap_or_default(),
            );
            page.add(printed_lines(outcome));
        }
        page
    }

    /// Adds the recovery time, the latency and the duplicates of a run with faults.
    fn describe_measurements(&self, part: &mut PagePart) {
        let CheckedRun { outcome, measurements, .. } = self.run;
        let Measurements { recoveries, latency, commit_latency, redelivered, repeated_rows } =
            measurements;
        let Some(latency) = latency.filter(|_| outcome.faults().next().is_some()) else { return };
        if !outcome.is_complete() {
            return part.line("recovery", "unknown: the run ended before the input was finished");
        }
        let longest = recoveries.iter().max_by_key(|(_, time)| **time);
        let recovery = match longest
            .and_then(|(index, time)| Some((outcome.plan.faults.get(*index)?, time)))
        {
            Some((fault, time)) => {
                format!("took up to {}, after `{}`", span(*time), case::kind_of(fault))
            }
            _ => "no record was delayed by more than 1 s".into(),
        };
        part.line("recovery", recovery + sentences::shortened(self.job));
        let percentiles =
            |Percentiles { p50, p99 }| format!("p50 {}, p99 {}", span(p50), span(p99));
        let to_commit =
            commit_latency.map(|latency| format!("; {} to its commit", percentiles(latency)));
        let to_commit = to_commit.unwrap_or_default();
        part.line(
            "latency",
            format!("{} until a record is processed{to_commit}", percentiles(latency)),
        );
        let (records, rows) =
            (plural(*redelivered, "record"), plural(*repeated_rows, "repeated row"));
        part.line("duplicates", format!("{records} delivered again, {rows}"));
    }

    /// Returns the compared rows, sorted and without the parts that are not compared.
    pub(super) fn rows_text(&self) -> String {
        let mut lines = Vec::new();
        for (sink, rule) in self.rules() {
            for row in rule.shape.view(self.run.outcome.rows(sink)) {
                let parts = rule
                    .compared_parts(row)
                    .into_iter()
                    .map(|(name, text)| format!(" {name}={text}"));
                lines.push(format!("{sink}{}\n", String::from_iter(parts)));
            }
        }
        lines.extend(self.last_rows().map(|(bolt, row)| format!("{bolt} {}\n", row.value)));
        lines.sort();
        lines.concat()
    }

    /// Returns all committed rows, or the sorted ones that a reader sees in the end.
    pub(super) fn rows(&self, is_final: bool) -> SinkRows {
        let mut sinks = SinkRows::new();
        for (sink, rows) in &self.run.outcome.sinks {
            let rule = self.rules().find(|(name, _)| *name == sink && is_final);
            let rows = rule.map_or(Shape::Stream, |(_, rule)| rule.shape).view(rows);
            let objects = rows.iter().map(|row| json!({ "key": row.key, "value": row.value }));
            sinks.insert(sink.clone(), objects.collect());
        }
        for (bolt, row) in self.last_rows() {
            sinks.entry(bolt.into()).or_default().push(json!({ "value": row.value }));
        }
        if is_final {
            for rows in sinks.values_mut() {
                rows.sort_by_cached_key(Value::to_string);
            }
        }
        sinks
    }

    pub(super) fn details(&self) -> Map<String, Value> {
        let CheckedRun { outcome, findings, record_outcomes, account, .. } = self.run;
        let mut details = keys_of(json!(FindingsJson::new(findings, self)));
        details.extend(keys_of(json!({
            "record_outcomes": record_outcomes,
            "repeatable": self.job.is_repeatable(),
            "digest": outcome.digest,
            "plan": outcome.plan,
            "finding": self.run.finding(),
            "partly_compared": self.run.partly_compared,
            "account": account,
            "deliveries": outcome.deliveries,
            "measurements": self.run.measurements,
        })));
        details
    }

    pub(super) fn html(&self, page: Page) -> String {
        let outcome = &self.run.outcome;
        let mut lead = page.lead.clone();
        lead.title = "Run".into();
        let mut finding = PagePart::titled("Finding");
        if let Some(run_finding) = self.run.finding() {
            describe_finding(run_finding, &mut finding);
        }
        let mut sections = vec![
            Section::of_part("finding", &finding),
            Section::of_part("run", &lead),
            Section::new("events", "Main events", "")
                .with_table(&history::explanation(self.run, false)),
            Section::new("history", "History", "")
                .with_table(&history::table(outcome, 0..outcome.history.len())),
        ];
        if !outcome.arrivals.is_empty() {
            sections.insert(2, Section::figure(svg(&lag_chart(outcome))));
        }
        Document::new(self.job.name.clone(), page, String::new(), sections).html()
    }
}

impl Wording for ApplicationReport<'_> {
    fn sentence(&self, finding: &Finding) -> String {
        let details = ApplicationFinding::of(finding);
        details.map_or("the case file does not store this finding".into(), sentences::finding)
    }

    fn reason(&self, reason: &InconclusiveReason) -> InconclusiveSummary {
        let kind = InconclusiveKind::of(reason).expect("the checker gives its own reasons");
        let (why, remedy, name) = sentences::inconclusive(kind, self.job, &self.run.outcome);
        let why = if remedy.is_empty() { why } else { format!("{why}; {remedy}") };
        InconclusiveSummary::new(reason.cause.name(), name, why)
    }
}

/// Draws the lag of the input over time, with a line at each fault.
fn lag_chart(run: &ApplicationOutcome) -> Plot {
    let seconds = |at: Instant| at.since(Instant::ZERO).as_secs_f64();
    let panel = |(title, counts): (&str, Vec<(Instant, i64)>)| {
        // Each number holds until the next change.
        let steps = counts
            .windows(2)
            .flat_map(|pair| [pair[0].0, pair[1].0].map(|at| (seconds(at), pair[0].1 as f64)));
        let points = Vec::from_iter(steps);
        let y = Axis::linear("records", Unit::Number, points.iter().map(|(_, count)| *count));
        let look = SeriesStyle::line(Colour::Blue, Dash::Solid);
        let mut layers = vec![Layer::Line { points, look, label: String::new() }];
        layers.extend(run.faults().map(|(index, entry)| Layer::Vertical {
            x: seconds(entry.at),
            look: SeriesStyle::line(Colour::Vermillion, Dash::Short),
            label: case::kind_of(&run.plan.faults[index]),
        }));
        let x = Axis::linear("time", Unit::Seconds, [seconds(run.ended)].into_iter());
        Panel { title: title.into(), x, y, layers }
    };
    let titles = ["not yet fetched for the last time", "not yet committed"];
    Plot {
        title: "Lag of the input".into(),
        subtitle: String::new(),
        legend: Vec::new(),
        panels: titles.into_iter().zip(backlogs(run)).map(panel).collect(),
        columns: 1,
        notes: Vec::new(),
    }
}

/// Quotes the application's first errors, which usually name the cause, or else its last output.
fn printed_lines(run: &ApplicationOutcome) -> PagePart {
    let errors = run.history.iter().filter_map(|entry| match &entry.event {
        ApplicationEvent::Error(line) | ApplicationEvent::DatabaseError(_, line) => {
            Some(line.as_str())
        }
        _ => None,
    });
    match &Vec::from_iter(errors.take(MAX_SHOWN_ERRORS))[..] {
        [] => PagePart::quoting("Last output", &run.last_lines.join("\n")),
        errors => PagePart::quoting("First errors", &errors.join("\n")),
    }
}

fn describe_finding(finding: &ApplicationFinding, part: &mut PagePart) {
    let (cause, remedy) = sentences::cause(&finding.cause);
    // For a Storm bug without a wrong sink, the verdict line already states the cause.
    if finding.sink.is_some() || !matches!(finding.cause, Cause::Storm(_)) {
        part.line("cause", cause);
    }
    part.line("remedy", remedy);
    if let Cause::Storm(bug) = &finding.cause {
        storm::describe_evidence(bug, part);
    }
    if let Cause::RuleViolated { commit, .. } = &finding.cause {
        part.each("added", commit.unexpected.iter().take(MAX_SHOWN_ROWS).cloned());
        part.each("removed", commit.missing.iter().take(MAX_SHOWN_ROWS).cloned());
    }
    if let Cause::UnexpectedRows { difference, .. } = &finding.cause {
        part.each("missing", difference.missing.iter().take(MAX_SHOWN_ROWS).cloned());
        part.each("unexpected", difference.surplus().take(MAX_SHOWN_ROWS).cloned());
    }
    for difference in finding.sink.iter().map(|sink| &sink.difference) {
        let kinds = [
            ("missing", &difference.missing),
            ("repeated", &difference.repeated),
            ("unexpected", &difference.unexpected),
        ];
        for (label, rows) in kinds {
            part.each(label, rows.iter().take(MAX_SHOWN_ROWS).map(sentences::row));
        }
    }
    part.each("record", finding.sink.iter().flat_map(|sink| &sink.record).map(sentences::record));
}
