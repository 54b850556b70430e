//! Builds the messages and the verdict of `check`. The same structures are serialized for `--json`.
//!
//! The search runs *trials* on each sink. A trial generates small *cases* under one condition, such
//! as a late row or a crash, and compares their rows with the batch result. Wrong rows are blamed
//! on a *hazard* (intended Flink behaviour) or on a *defect* (a bug in Flink). In addition, each
//! job has one *run* on the simulated cluster.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value as Json;
use stormglass_audit::specification::Rule;
use stormglass_flink::hazard_search::{
    Blame, CheckBasis, CheckFinding, CheckTrial, CheckWarning, CommitFinding, OperatorSize,
    SearchGap, SinkCheck, StepEffects, check_warnings, recorded_case, search_gap, text_of,
};
use stormglass_flink_rules::{FlinkDefect, HazardKind, PlanHazard};
use stormglass_format::problem::source_map::ScriptPlace;
use stormglass_format::scenario::{Scenario, ScenarioScript};
use stormglass_reference_sql::schedule::{StepEnd, StepRecord};
use stormglass_runner::verdict::{Verdict, decide};
use stormglass_scenarios::outcome::record_outcomes::RecordOutcome;
use stormglass_sim::units::{Rate, Text as _};
use stormglass_sql_plan::duration_text;

use super::job::CheckedJob;
use super::runs::{FailedRun, JobRun};
use super::user_data::GivenData;
use crate::summary::script_notes::{self, NoteKind};
use crate::summary::{assumptions, checkpoints};
use crate::text::difference::{TableDiff, Wording, cells};
use crate::text::record_outcomes;
use crate::text::script::{hex_if_unreadable, sink_title};
use crate::text::words::{count, plural, unless_empty};

/// One day, in seconds.
pub(super) const DAY: f64 = 86_400.0;

/// The input for which state is estimated.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) rate: Rate,
    pub(super) keys: Option<u64>,
}

impl Load {
    pub(super) fn bytes_after(self, size: &OperatorSize, seconds: f64) -> Option<f64> {
        let per_second = self.rate.records as f64 * 1e9 / self.rate.per.as_nanos() as f64;
        size.after(seconds, per_second, self.keys)
    }

    pub(super) fn words(self) -> String {
        let keys = self
            .keys
            .map_or("if every key is new".into(), |keys| format!("with {}", plural(keys, "key")));
        format!("rows at {}, {keys}", self.rate.print())
    }
}

#[derive(Serialize)]
pub(in crate::command::flink) struct CheckReport {
    pub(crate) script: String,
    /// The engine that the verdict is about.
    engine: String,
    /// `clear`, `warning`, `hazard`, `defect`, `failed` or `inconclusive`.
    pub(super) verdict: &'static str,
    pub(super) summary: String,
    /// The effect of running without checkpoints, if the script does not mention them.
    pub(super) assumed: Option<String>,
    #[serde(skip)]
    pub(super) decision: Verdict,
    /// The reason why hazards may be missing.
    #[serde(skip)]
    pub(crate) gap: Option<String>,
    pub(crate) findings: Vec<ReportedHazard>,
    /// The runs that fail for another reason than these findings.
    #[serde(skip)]
    pub(crate) failed_runs: Vec<FailedRun>,
    /// Caveats of the verdict, for each group of jobs.
    #[serde(skip)]
    pub(crate) caveats: Vec<String>,
    /// Known defects of Flink, and hazards of the plan that no case showed.
    pub(crate) warnings: Vec<String>,
    /// Labelled lines on the trials and the script, for a verbose report.
    pub(super) notes: Vec<(&'static str, String)>,
    /// Limits and assumptions.
    #[serde(skip)]
    pub(super) brief: Vec<(NoteKind, String)>,
    pub(crate) load: String,
    pub(crate) state: Vec<ReportedState>,
}

#[derive(Default, Serialize)]
pub(crate) struct ReportedHazard {
    pub(crate) hazard: &'static str,
    /// The name by which `--allow` accepts a hazard in this sink alone.
    pub(crate) id: String,
    /// Whether the case has rows of a sample.
    pub(super) is_sampled: bool,
    pub(crate) sink: String,
    #[serde(skip)]
    pub(crate) sink_title: String,
    pub(crate) allowed: bool,
    /// Whether this is a Flink defect rather than a hazard of the script.
    pub(super) is_defect: bool,
    /// Whether the job fails, and so has no actual rows.
    pub(super) fails: bool,
    /// For a hazard under `--flink`: whether Flink itself produced the wrong rows.
    pub(super) confirmed: Option<bool>,
    pub(crate) line: Option<usize>,
    /// The file of the line, if the script joins several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) file: Option<String>,
    /// The view that contains the line.
    pub(super) view: Option<String>,
    pub(crate) operator: Option<&'static str>,
    pub(crate) cause: String,
    /// The smallest case, as `(table, record)` pairs. An empty table name marks an event.
    pub(super) input: Vec<(String, String)>,
    pub(super) rows: TableDiff,
    pub(super) remedy: String,
    /// Whether the remedy fixed this case and the others.
    pub(super) remedy_tried: bool,
    #[serde(skip)]
    pub(super) remedy_sentence: String,
    #[serde(skip)]
    pub(super) cured_script: Option<String>,
    /// The smallest case with exact records, for a real Flink.
    pub(super) case: Json,
}

#[derive(Serialize)]
pub(crate) struct ReportedState {
    pub(crate) operator: &'static str,
    pub(super) component: String,
    pub(crate) line: usize,
    #[serde(skip)]
    pub(crate) place: ScriptPlace,
    pub(crate) bounded: bool,
    pub(super) growth: String,
    pub(super) sample_bytes: Option<u64>,
    pub(super) day_bytes: Option<u64>,
    pub(crate) month_bytes: Option<u64>,
}

pub(super) fn trial_words(trial: CheckTrial) -> &'static str {
    match trial {
        CheckTrial::Changes => "plain input",
        CheckTrial::Bursts => "bursts",
        CheckTrial::LateRow => "a late row",
        CheckTrial::KnownLateness(_) => "rows as late as yours",
        CheckTrial::SlowPartition => "a slow partition",
        CheckTrial::Restart => "restarts",
        CheckTrial::Pauses => "pauses",
        CheckTrial::Races => "racing tasks",
        CheckTrial::Reordering => "reordered records",
        CheckTrial::Crash => "crashes",
        CheckTrial::ReplayOrder => "replays in another order",
        CheckTrial::LookupChanges => "changing look-up tables",
        CheckTrial::VersionDeletes => "deleted versions",
        CheckTrial::QuietTable(_) => "a quiet table",
        CheckTrial::BriefDeletes => "brief deletes",
        CheckTrial::OtherJson => "JSON variants",
        CheckTrial::SharedKeys => "shared keys",
        CheckTrial::FaultyRecord(kind) | CheckTrial::KnownFault(_, kind) => kind.name(),
    }
}

/// Returns what the report assumes about the job when a trial is skipped.
fn assumption(trial: CheckTrial) -> &'static str {
    match trial {
        CheckTrial::Crash => "consumers accept repeated rows",
        CheckTrial::SharedKeys => "a key that is copied from a table is unique there",
        CheckTrial::Reordering => "the versions of a key do not tie in ORDER BY",
        CheckTrial::ReplayOrder => "looked-up rows do not change during a failover",
        CheckTrial::BriefDeletes => "consumers accept that an updated row is briefly missing",
        CheckTrial::QuietTable(_)
        | CheckTrial::KnownLateness(_)
        | CheckTrial::FaultyRecord(HazardKind::LateRows | HazardKind::Watermark) => {
            "rows keep coming, neither late nor from the future"
        }
        _ => "change events are complete, in order and not repeated",
    }
}

fn readable(bytes: Option<&[u8]>) -> Option<String> {
    bytes.and_then(hex_if_unreadable).or_else(|| text_of(bytes))
}

/// Describes one step of a case: the rules that operators applied, and the changes that the sink
/// received.
fn effect_lines(sink: &str, effects: &StepEffects) -> Vec<String> {
    let rules = effects.rules.iter().map(|(operator, rule)| {
        let effect = match rule {
            Rule::Expiry => "finds its state expired",
            Rule::LateRow => "gets a row behind the watermark",
            Rule::LateVersion => "gets a version behind the watermark",
            Rule::UnknownRetraction => "finds no row for a retraction",
            Rule::KeyConflict => "gets different rows with one key",
            Rule::DroppedChange => "drops a change with a null",
        };
        format!("{} {effect}", operator.operator)
    });
    let changes = effects.changes.iter().map(|change| {
        format!("{sink} gets {}[{}]", change[0].unquoted(), cells(&change[1..]).join(", "))
    });
    rules.chain(changes).collect()
}

/// Returns the records and events of a case in order, with the `effects` of its steps. A record is
/// a pair of table and text; an event has an empty table name.
pub(super) fn history(finding: &CheckFinding, effects: &[StepEffects]) -> Vec<(String, String)> {
    let (mut lines, steps) = (Vec::new(), &finding.case.disturbed.schedule.steps);
    let event = |text: &str| (String::new(), text.to_string());
    for (number, step) in steps.iter().enumerate() {
        if number > 0 && steps[number - 1].end == StepEnd::CrashAhead {
            lines.push(event("the job restarts, and reads sources or partitions in another order"));
        }
        // Step 0 holds the rows that exist before the job starts. They age too, so a pause after
        // them is shown.
        let follows_rows = number > 1 || number == 1 && !steps[0].records.is_empty();
        if finding.case.is_paced && follows_rows && !step.records.is_empty() {
            let pause = duration_text(step.clock - steps[number - 1].clock);
            lines.push(event(&format!("{pause} later")));
        }
        for StepRecord { table, record, .. } in &step.records {
            let value = readable(record.value()).unwrap_or("tombstone".into());
            let key = readable(record.key()).map_or(String::new(), |key| format!("{key}: "));
            lines.push((table.clone(), key + &value));
        }
        if number == 0 && !step.records.is_empty() {
            lines.push(event("the job starts"));
        }
        if finding.case.trial == CheckTrial::Bursts
            && step.end == StepEnd::Checkpoint
            && number > 0
            && !step.records.is_empty()
        {
            lines.push(event("watermarks move, and buffers are flushed"));
        }
        if step.end.is_crash() && step.records.is_empty() {
            lines.push(event("the job fails right after a checkpoint, and restarts"));
        } else if step.end.is_crash() {
            lines.push(event("the job writes its output, and fails before the next checkpoint"));
        }
        if number > 0
            && steps[number - 1].end == StepEnd::Crash
            && finding.case.trial != CheckTrial::Restart
        {
            lines.push(event("the job restarts, and replays from its checkpoint"));
        }
        if !step.ended.is_empty() {
            let tables = step.ended.join(" and ");
            lines.push(event(&format!("later rows move the watermark of {tables}")));
        }
        if let Some(effects) = effects.get(number) {
            lines.extend(effect_lines(&finding.case.sink, effects).iter().map(|line| event(line)));
        }
    }
    let remark = match finding.case.trial {
        CheckTrial::Races => Some("with parallelism above 1, one task is faster than another"),
        CheckTrial::Reordering if finding.depends_on_order => {
            Some("another order of these records gives the expected rows")
        }
        CheckTrial::SlowPartition => Some("one partition is read after the others"),
        CheckTrial::KnownLateness(_) => Some("by your fact or sample, a row can be this late"),
        CheckTrial::LateRow => {
            Some("the last record is late; the rows are wrong even if it counts as dropped")
        }
        CheckTrial::BriefDeletes => Some("the expected row is deleted, and then written again"),
        _ => None,
    };
    lines.extend(remark.map(event));
    if finding.case.is_sampled {
        lines.push(event("this case varies rows of your sample"));
    }
    lines
}

fn cause_text(finding: &CheckFinding) -> String {
    match (&finding.violation, &finding.cause) {
        (Some(violation), ..) => format!("a Stormglass bug in {violation}"),
        (_, Some(cause)) => cause.message.clone(),
        _ if let Some(error) = &finding.failure => format!(
            "the query has a result, but the job fails on Flink: {}",
            error.trim_end_matches('.')
        ),
        _ if finding.blame == Blame::FlinkDefect => {
            "Flink's final rows differ from the batch result, and no hazard explains it".into()
        }
        _ if finding.blame == Blame::OtherValue => {
            "Flink (actual) and Stormglass (expected) differ in a function or a format, and either \
             can be wrong"
                .into()
        }
        _ => "no known hazard fits, so this may be a Stormglass bug".into(),
    }
}

/// Returns the label and the text of the remedy.
fn remedy_text(finding: &CheckFinding) -> (&'static str, String) {
    const TRIED: &str = "Tested remedy";
    let general = match finding.blame.is_on_flink() {
        true => {
            "write the query in another way, or try another release. If Flink is right, \
             please report this case to Stormglass"
        }
        false => "please report it",
    };
    let advice = finding.cause.as_ref().map_or(general, |cause| &cause.remedy);
    let Some(tried) = &finding.remedy else { return ("Advice, not tried", advice.into()) };
    let changes = tried.changes.join(", and ");
    match finding.kind() {
        Some(HazardKind::NonDeterministic) if !tried.holds => ("Advice, not tried", advice.into()),
        _ if !tried.holds => ("No remedy", format!("other cases are wrong if you {changes}")),
        Some(HazardKind::Ttl) => (
            TRIED,
            format!(
                "{advice}. All tested inputs pass with \
            {changes}"
            ),
        ),
        _ => (TRIED, changes),
    }
}

/// Returns the difference between the expected and the actual rows, with the wording that fits it.
/// In `finding.wrong`, a negative count is a missing row and a positive count an extra row.
fn wrong_rows(parsed: &ScenarioScript, finding: &CheckFinding) -> TableDiff {
    let mut diff = TableDiff::of_sink(Some(parsed), &finding.case.sink);
    if diff.columns.len() != finding.columns.len() {
        diff.columns = finding.columns.iter().map(|(name, _)| name.clone()).collect();
    }
    let (mut wrong, key) = (finding.wrong.clone(), diff.key_columns());
    let has_unmatched = finding.actual.values().any(|copies| *copies < 0);
    let mut missing = finding.wrong.iter().filter(|(_, copies)| **copies < 0);
    // For a key collision, also show the sink's rows that have the key of a wrong row. Otherwise,
    // recognise retractions without a matching row, and repeats of correct rows.
    if finding.case.trial == CheckTrial::SharedKeys && finding.cause.is_some() {
        diff.wording = Wording::Collision;
        let mut colliding = finding.actual.clone();
        colliding.retain(|row, _| {
            wrong.keys().any(|lost| key.iter().all(|column| lost[*column] == row[*column]))
        });
        wrong.append(&mut colliding);
    } else if has_unmatched && missing.all(|(row, copies)| finding.actual.get(row) == Some(copies))
    {
        diff.wording = Wording::Retraction;
    } else if wrong.iter().all(|(row, copies)| *copies > 0 && finding.correct.contains(row)) {
        diff.wording = Wording::Repetition;
    }
    for (row, copies) in wrong {
        let shown =
            cells(&row).into_iter().zip(&finding.columns).map(|(cell, (_, is_unstable))| {
                if *is_unstable && !has_unmatched { "*".into() } else { cell }
            });
        diff.add(shown.collect(), copies);
    }
    diff
}

impl ReportedHazard {
    pub(crate) fn title(&self) -> String {
        format!("{} in {}", self.hazard, self.sink_title)
    }

    pub(super) fn verdict(&self) -> &'static str {
        if self.is_defect { "defect" } else { "hazard" }
    }

    pub(super) fn new(
        job: &CheckedJob<'_>,
        finding: &CheckFinding,
        allowed: &[String],
    ) -> ReportedHazard {
        let parsed = job.parsed;
        let mut inserts =
            parsed.script().job.inserts.iter().filter(|_| finding.blame.is_on_flink());
        let insert = inserts.find(|insert| insert.sink == finding.case.sink);
        let location = finding
            .cause
            .as_ref()
            .map(|cause| &cause.location)
            .or(insert.map(|insert| &insert.location))
            .filter(|_| parsed.unplanned.is_none());
        let (label, remedy) = remedy_text(finding);
        let offered = finding.remedy.as_ref().filter(|remedy| remedy.holds);
        ReportedHazard {
            hazard: finding.blame.name(),
            id: format!("{}:{}", finding.blame.name(), finding.case.sink),
            is_sampled: finding.case.is_sampled,
            sink: finding.case.sink.clone(),
            sink_title: sink_title(parsed, &finding.case.sink),
            allowed: finding.is_allowed(allowed),
            is_defect: finding.blame.is_on_flink(),
            fails: finding.failure.is_some(),
            confirmed: job
                .flink
                .as_ref()
                .and(finding.kind())
                .map(|_| finding.case.basis != CheckBasis::Stormglass),
            line: location.map(|location| parsed.line(location)),
            file: location.and_then(|location| parsed.place(location).joined_file()),
            view: location.and_then(|at| parsed.script().view_at(at.start)).map(String::from),
            operator: finding.operator.as_ref().map(|state| state.operator),
            cause: cause_text(finding),
            input: history(finding, &[]),
            rows: wrong_rows(parsed, finding),
            remedy_sentence: format!("{label}: {remedy}."),
            remedy,
            remedy_tried: offered.is_some(),
            cured_script: offered.map(|remedy| remedy.script.clone()),
            case: recorded_case(parsed.script(), &job.text, &finding.case),
        }
    }
}

impl ReportedState {
    fn new(parsed: &ScenarioScript, size: &OperatorSize, load: Load) -> ReportedState {
        let growth = &size.growth;
        let after = |days: f64| load.bytes_after(size, days * DAY).map(|bytes| bytes as u64);
        ReportedState {
            operator: growth.operator,
            component: growth.component.clone(),
            line: parsed.line(&(growth.offset..growth.offset)),
            place: parsed.place(&(growth.offset..growth.offset)),
            bounded: growth.is_bounded(),
            growth: match growth.horizon.map(|span| duration_text(span.as_millis())) {
                Some(span) if growth.expires => format!("expires after {span}"),
                Some(span) => format!("kept for about {span}"),
                None if growth.is_bounded() => "constant".into(),
                None if growth.entries_per_key.is_some() => {
                    "unbounded, with each new key or value".into()
                }
                None => "unbounded, with each new row".into(),
            },
            sample_bytes: size.entry.map(|_| size.peak),
            day_bytes: after(1.0),
            month_bytes: after(30.0),
        }
    }
}

/// Describes a problem with the partition commits of a file sink.
fn commit_text(sink: &str, finding: &CommitFinding) -> String {
    let delay = "`sink.partition-commit.delay`";
    let early = |evidence: &str| {
        format!(
            "{sink} can show rows after the commit of their partition, {evidence}: a reader that \
             starts at the commit misses them; raise {delay}"
        )
    };
    match finding {
        CommitFinding::Early(file) => early(&format!("as in {file}")),
        CommitFinding::NoDelay => early("which has no delay"),
        CommitFinding::Fails(error) => format!("Flink can fail at a checkpoint of {sink}: {error}"),
        CommitFinding::UnknownLength => format!("no partition of {sink} is longer than {delay}"),
    }
}

/// Joins what the report assumes: the conditions of skipped trials, and the length of partitions.
fn assumptions(sinks: &[SinkCheck]) -> Option<String> {
    let skipped_trials = sinks.iter().flat_map(|sink| &sink.assumed);
    let untried = BTreeSet::from_iter(skipped_trials.map(|trial| assumption(*trial)));
    let mut assumed = Vec::new();
    if !untried.is_empty() {
        assumed.push(Vec::from_iter(untried).join("; ") + " (test with --try all)");
    }
    for check in sinks {
        if let Some(finding @ CommitFinding::UnknownLength) = &check.commits {
            assumed.push(commit_text(&check.sink, finding));
        }
    }
    (!assumed.is_empty()).then(|| assumed.join("; "))
}

/// Returns the ways in which the job can fail, and the limits of the comparison, each once.
fn limits(sinks: &[SinkCheck]) -> Vec<(NoteKind, String)> {
    let failures = sinks.iter().flat_map(|sink| &sink.failures).map(|(_, why, _)| why);
    let failures = BTreeSet::from_iter(failures).into_iter();
    let mut lines =
        Vec::from_iter(failures.map(|why| (NoteKind::Warning, format!("the job can fail: {why}"))));
    let mut add = |limit: &str, causes: BTreeSet<String>| {
        if !causes.is_empty() {
            lines
                .push((NoteKind::Limit, format!("{limit}: {}", Vec::from_iter(causes).join("; "))));
        }
    };
    let open = sinks.iter().flat_map(|sink| sink.open.keys());
    add("values are undetermined", open.map(ToString::to_string).collect());
    let undetermined = sinks.iter().flat_map(|sink| sink.undetermined.keys());
    add("some cases are not compared", undetermined.cloned().collect());
    let untried = sinks.iter().flat_map(|sink| &sink.untried);
    add("not tried on Flink", untried.map(|trial| trial_words(*trial).into()).collect());
    let obstacles = sinks.iter().filter_map(|sink| sink.obstacle.clone());
    add("the search on Flink has ended early", obstacles.collect());
    lines
}

fn data_notes(given: &GivenData, sinks: &[SinkCheck]) -> Vec<(NoteKind, String)> {
    let mut notes = Vec::new();
    if !given.samples.is_empty() {
        let cases = plural(sinks.iter().filter_map(|sink| sink.sampled).sum(), "case");
        let samples = given.samples.join(", ");
        let text = format!("{cases} with excerpts from {samples}, and one run with all records");
        notes.push((NoteKind::Limit, text));
    }
    if !given.facts.is_empty() {
        notes.push((NoteKind::Assumed, given.facts.join("; ")));
    }
    notes
}

/// Returns the limits and assumptions that the short report shows too.
fn brief(parsed: &ScenarioScript, sinks: &[SinkCheck]) -> Vec<(NoteKind, String)> {
    let assumed = assumptions(sinks).map(|text| (NoteKind::Assumed, text));
    limits(sinks)
        .into_iter()
        .chain(assumed)
        .chain(script_notes::brief(parsed, script_notes::STUBS_AND_CUTS, &[]))
        .collect()
}

/// Returns the lines of the verbose section "Tried".
fn notes(parsed: &ScenarioScript, sinks: &[SinkCheck]) -> Vec<(&'static str, String)> {
    let mut notes = Vec::new();
    for SinkCheck { sink, tried, undetermined, failures, open, .. } in sinks {
        let trials = tried
            .iter()
            .map(|&(trial, cases)| format!("{} ({})", trial_words(trial), count(cases)));
        notes.push(("cases", format!("{sink}: {}", Vec::from_iter(trials).join(", "))));
        notes.extend(undetermined.iter().map(|(why, cases)| {
            ("not compared", format!("{sink} in {}, because {why}", plural(*cases, "plain case")))
        }));
        notes.extend(open.iter().map(|(cause, cases)| {
            (
                "undetermined",
                format!("values of {sink} in {}: {cause}", plural(*cases, "plain case")),
            )
        }));
        for (trial, why, cases) in failures {
            let (cases, trial) = (plural(*cases, "case"), trial_words(*trial));
            notes.push(("job can fail", format!("in {cases} with {trial}: {why}")));
        }
    }
    notes.sort_by_key(|(label, _)| *label);
    notes.extend(script_notes::located(parsed));
    notes
}

/// Returns each warning once, with all its lines.
fn warning_texts(parsed: &ScenarioScript, warnings: &[CheckWarning]) -> Vec<String> {
    let (mut located, mut general) = (Vec::new(), Vec::new());
    for warning in warnings {
        match warning {
            CheckWarning::Defect(FlinkDefect { kind, location, .. }) => {
                located.push((kind.to_string(), location.clone()));
            }
            CheckWarning::Unshown(PlanHazard { location, message, kind, .. }) => {
                let text = format!(
                    "{message}. The plan allows this hazard ({}), but no small case showed it.",
                    kind.name()
                );
                located.push((text, location.clone()));
            }
            CheckWarning::Unconfirmed(PlanHazard { location, message, kind, .. }) => {
                let text = format!(
                    "{message}. The built-in engine shows this hazard ({}), but no case confirmed \
                     it on Flink.",
                    kind.name()
                );
                located.push((text, location.clone()));
            }
            CheckWarning::RankTie(PlanHazard { location, message, kind, remedy, .. }) => {
                let text = format!("{message} their places ({}): {remedy}.", kind.name());
                located.push((text, location.clone()));
            }
            CheckWarning::SilentSample(sink) => general.push(format!(
                "no excerpt of the samples had rows in {} that could be compared",
                sink_title(parsed, sink)
            )),
            CheckWarning::Commit { sink, finding } => general.push(commit_text(sink, finding)),
            CheckWarning::AtLeastOnce => general.push(String::from(
                "With AT_LEAST_ONCE checkpoints, state can count rows twice after a failure \
                 (recovery). The cases here have exact checkpoints.",
            )),
        }
    }
    let merged = script_notes::with_lines(parsed, located.into_iter()).into_iter();
    merged.map(|(text, lines)| format!("{lines}: {text}")).chain(general).collect()
}

fn gap_text(parsed: &ScenarioScript, gap: SearchGap) -> String {
    match gap {
        SearchGap::Obstacle(why) => why,
        SearchGap::NoRows(sink) => {
            format!("no case had rows in {} that could be compared", sink_title(parsed, &sink))
        }
        SearchGap::TooFewCases => "too few cases could be compared".into(),
        SearchGap::EmptyTrial { sink, trial } => {
            let remedy =
                trial.hazard().map(|kind| format!("; `--allow {}` accepts that", kind.name()));
            let (trial, remedy) = (trial_words(trial), remedy.unwrap_or_default());
            let sink = sink_title(parsed, &sink);
            format!("no case with {trial} had rows in {sink} that could be compared{remedy}")
        }
    }
}

/// Whether a finding shows a bug in Stormglass itself.
fn has_own_defect(sinks: &[SinkCheck]) -> bool {
    sinks.iter().flat_map(SinkCheck::serious_findings).any(|finding| finding.violation.is_some())
}

fn unsimulated_reason(runs: &[JobRun]) -> Option<String> {
    runs.iter().find_map(|run| run.scenario.unsimulated_reason())
}

/// Returns the verdict on a script, and its sentence.
fn decide_verdict(
    sinks: &[SinkCheck],
    allowed: &[String],
    report: &CheckReport,
    runs: &[JobRun],
) -> (Verdict, String) {
    // Part of the user's job is not simulated, so the findings may not apply to it.
    if let Some(reason) = unsimulated_reason(runs) {
        return (Verdict::Inconclusive, reason);
    }
    // Split the titles of the findings into those that `--allow` accepts and the others.
    let (mut accepted, mut open) = (Vec::new(), Vec::new());
    for finding in &report.findings {
        let list = if finding.allowed { &mut accepted } else { &mut open };
        list.push(finding.title());
    }
    let open = script_notes::distinct(open.into_iter());
    let cases = plural(sinks.iter().map(SinkCheck::cases).sum(), "generated case");
    let mut findings = Vec::new();
    // Collect a verdict and a reason from each source: findings without a case, findings of the
    // search, gaps in the search, and failed runs. `decide` picks the worst.
    if report.findings.iter().any(|finding| finding.case.is_null() && !finding.allowed) {
        findings.push((Verdict::Hazard, open.join(", ")));
    }
    for finding in sinks.iter().flat_map(SinkCheck::serious_findings) {
        let verdict = finding.verdict(allowed);
        let reason = if has_own_defect(sinks) {
            "Stormglass differs from its own reference".into()
        } else if verdict.is_failure() {
            open.join(", ")
        } else if finding.blame == Blame::Unknown {
            "rows are wrong for an unknown cause".into()
        } else {
            "Flink and Stormglass compute different values".into()
        };
        findings.push((verdict, reason));
    }
    findings.extend(report.gap.clone().map(|gap| (Verdict::Inconclusive, gap)));
    let failures = report.failed_runs.iter().flat_map(|run| &run.findings);
    findings.extend(failures.map(|failure| {
        let invariant = failure.id.split(':').next().unwrap_or_default();
        let text = match failure.verdict {
            Verdict::Failed => format!("in a run, {} (invariant `{invariant}`)", failure.text),
            _ => format!("{} in a run", failure.id.replacen(':', " of ", 1)),
        };
        (failure.verdict, text)
    }));
    for record_outcome in runs
        .iter()
        .flat_map(|run| &run.record_outcomes)
        .filter(|record_outcome| record_outcome.accepted.is_some())
    {
        accepted.push(format!("{} in {}", record_outcome.rule, record_outcome.place));
    }
    let accepted = script_notes::distinct(accepted.into_iter());
    let other = if accepted.is_empty() { "" } else { " other" };
    let (verdict, mut text) = decide(format!("no{other} hazard in {cases}"), findings);
    if !accepted.is_empty() {
        text += &format!("; allowed: {}", accepted.join(", "));
    }
    if sinks.iter().any(|sink| sink.basis == CheckBasis::FlinkUndisturbed) {
        text += "; compared only with the run without faults";
    }
    if open.is_empty() && sinks.iter().any(|sink| !sink.open.is_empty()) {
        text += "; the script leaves some values undetermined";
    }
    if sinks.iter().any(|sink| !sink.failures.is_empty()) {
        text += "; some rows fail the job";
    }
    let warnings = report.warnings.len() as u64;
    let mut clauses = vec![text];
    if warnings > 0 {
        clauses.push(plural(warnings, "warning"));
    }
    clauses.extend(report.caveats.clone());
    if verdict == Verdict::Passed {
        let assumed = Vec::from_iter(runs.iter().flat_map(|run| run.assumptions.clone()));
        clauses[0] += &unless_empty("; tested", &assumptions::scope(&assumed), "");
        clauses.extend(runs.iter().flat_map(|run| run.untested.clone()));
    }
    // Several jobs can contribute the same clause, so remove repeats.
    let clauses = clauses.iter().flat_map(|clause| clause.split("; "));
    (verdict, script_notes::distinct(clauses).join("; "))
}

impl CheckReport {
    /// Reports the records that a run dropped, altered or repeated. They become a finding without a
    /// case, or only a note if they are accepted or a case already shows the hazard.
    fn add_record_outcomes(&mut self, outcomes: &[RecordOutcome]) {
        for record_outcome in outcomes {
            let hazard = record_outcome.rule.name();
            let is_shown = |reported: &ReportedHazard| {
                reported.hazard == hazard && !reported.allowed && !reported.input.is_empty()
            };
            if record_outcome.accepted.is_some() || self.findings.iter().any(is_shown) {
                self.brief.push((NoteKind::Limit, record_outcomes::describe(record_outcome)));
                continue;
            }
            let remedy = "correct the sample or the script";
            self.findings.push(ReportedHazard {
                hazard,
                id: format!("{hazard}:{}", record_outcome.place),
                is_sampled: true,
                sink: record_outcome.place.clone(),
                sink_title: record_outcome.place.clone(),
                cause: record_outcomes::describe(record_outcome),
                remedy: remedy.into(),
                remedy_sentence: format!("Remedy: {remedy}."),
                ..ReportedHazard::default()
            });
        }
    }

    /// Notes that checkpoints are assumed to be on or, if they are off, reports the effects as a
    /// warning or as a finding without a case.
    fn account_for_checkpoints(&mut self, scenario: &Scenario) {
        let (hazard, parsed) = (HazardKind::NoCheckpoints.name(), scenario.origin.script());
        let parsed = parsed.expect("only scripts are checked");
        let assumed = checkpoints::assumption(scenario, &format!("--try {hazard}"));
        self.assumed = self.assumed.take().or(assumed);
        if !scenario.checkpoint.are_off() {
            return;
        }
        let effects = checkpoints::effects(scenario, parsed).join(", and ");
        let cause = format!("checkpoints are off, so {effects}");
        let limit = "the cases restart from a checkpoint; only the run restarts without one";
        self.brief.push((NoteKind::Limit, limit.into()));
        self.brief.dedup_by(|note, previous| note.1 == previous.1);
        let allowed = scenario.allows(hazard);
        if !allowed && !parsed.is_endless() {
            return self.warnings.push(cause);
        }
        let remedy = checkpoints::remedy(scenario);
        self.findings.push(ReportedHazard {
            hazard,
            id: hazard.into(),
            sink: Vec::from_iter(parsed.committing_sinks()).join(", "),
            sink_title: match scenario.topology.job {
                None => "the job".into(),
                _ => {
                    format!("the job in {}", parsed.place(&parsed.script().job.inserts[0].location))
                }
            },
            allowed,
            cause,
            remedy: remedy.into(),
            remedy_sentence: format!("Remedy: {remedy}."),
            ..ReportedHazard::default()
        });
    }

    /// Sets the verdict, after the last finding and warning.
    pub(super) fn conclude(
        &mut self,
        parsed: &ScenarioScript,
        sinks: &[SinkCheck],
        allowed: &[String],
        mut runs: Vec<JobRun>,
    ) {
        for run in &mut runs {
            run.warnings.retain(|warning| !self.warnings.contains(warning));
            self.warnings.append(&mut run.warnings);
            self.add_record_outcomes(&run.record_outcomes);
            self.account_for_checkpoints(&run.scenario);
            // Keep a failed run only if it shows something that the findings do not.
            let is_shown = |id: &String| {
                self.findings.iter().any(|finding| finding.id == *id && !finding.allowed)
            };
            let is_new =
                |run: &FailedRun| run.findings.iter().any(|finding| !is_shown(&finding.id));
            let failure = run.failure.take().filter(is_new);
            self.failed_runs.extend(failure);
        }
        self.caveats =
            script_notes::distinct(runs.iter().filter_map(|run| run.scenario.input_caveat()));
        let gap = search_gap(sinks, allowed).map(|gap| gap_text(parsed, gap));
        let inconclusive = runs.iter().find_map(|run| run.inconclusive.clone());
        self.gap = unsimulated_reason(&runs).or(gap).or(inconclusive);
        let (verdict, sentence) = decide_verdict(sinks, allowed, self, &runs);
        self.decision = verdict;
        let is_clear = verdict == Verdict::Passed
            && self.warnings.is_empty()
            && sinks.iter().all(|sink| sink.failures.is_empty());
        let is_defect = self.findings.iter().any(|finding| finding.is_defect);
        self.verdict = match verdict {
            Verdict::Passed if is_clear => "clear",
            Verdict::Passed => "warning",
            Verdict::Failed if is_defect && !has_own_defect(sinks) => "defect",
            _ => verdict.name(),
        };
        self.summary = format!("{sentence}; on {}", self.engine);
    }

    pub(super) fn new(
        job: &CheckedJob<'_>,
        sinks: &[SinkCheck],
        sizes: &[OperatorSize],
        load: Load,
        allowed: &[String],
        defects: Vec<FlinkDefect>,
        given: &GivenData,
    ) -> CheckReport {
        let parsed = job.parsed;
        let warnings = check_warnings(parsed, sinks, allowed, defects);
        let warnings = [given.warnings.clone(), warning_texts(parsed, &warnings)].concat();
        let on_data = data_notes(given, sinks);
        let findings = sinks.iter().flat_map(SinkCheck::serious_findings);
        let unknown =
            job.why_no_batch_result.iter().map(|why| format!("the batch result is unknown: {why}"));
        CheckReport {
            script: parsed.file.clone(),
            engine: job.engine(),
            verdict: Verdict::Inconclusive.name(),
            summary: String::new(),
            assumed: None,
            gap: None,
            decision: Verdict::Inconclusive,
            findings: findings.map(|found| ReportedHazard::new(job, found, allowed)).collect(),
            failed_runs: Vec::new(),
            caveats: Vec::new(),
            warnings,
            notes: notes(parsed, sinks),
            brief: unknown
                .map(|text| (NoteKind::Limit, text))
                .chain(on_data)
                .chain(brief(parsed, sinks))
                .collect(),
            load: load.words(),
            state: sizes.iter().map(|size| ReportedState::new(parsed, size, load)).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use stormglass_flink_rules::options::FlinkOptions;

    use super::*;

    #[test]
    fn the_gaps_of_a_search_on_flink_are_named() {
        let cluster = FlinkOptions::default();
        let parsed = ScenarioScript::parse("job.sql", "SELECT 1", &cluster, Vec::new()).unwrap();
        let mut sinks = [SinkCheck::default()];
        sinks[0].tried.push((CheckTrial::Changes, 10));
        sinks[0].untried.push(CheckTrial::Bursts);
        sinks[0].obstacle = Some("no answer".into());
        for gap in ["not tried on Flink: bursts", "no answer"] {
            assert!(brief(&parsed, &sinks).iter().any(|(_, text)| text.ends_with(gap)), "{gap}");
        }
        assert_eq!(search_gap(&sinks, &[]), Some(SearchGap::Obstacle("no answer".into())));
    }
}
