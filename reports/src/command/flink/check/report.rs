//! The results of a check in words. This is also the form of `--json`.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value as Json;
use stormglass_api::value::Value;
use stormglass_audit::specification::Rule;
use stormglass_flink::hazard_search::{
    Blame, CheckBasis, CheckFinding, CheckTrial, CheckVerdict, CheckWarning, CommitFinding,
    OperatorSize, SinkCheck, StepEffects, judge, recorded_case, search_gap, text_of,
};
use stormglass_flink_rules::{FlinkDefect, HazardKind, PlanHazard};
use stormglass_format::problem::source_map::ScriptPlace;
use stormglass_format::scenario::{Scenario, ScenarioScript};
use stormglass_reference_sql::schedule::{StepEnd, StepRecord};
use stormglass_sim::units::{Rate, Text as _};
use stormglass_sql_plan::{ScriptNoteKind, duration_text};

use super::job::CheckedJob;
use super::user_data::GivenData;
use crate::command::result::ExitStatus;
use crate::summary::checkpoints;
use crate::summary::script_notes::{self, NoteKind};
use crate::text::script::{binary, sink_title};
use crate::text::words::{count, plural};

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
            .map_or("each with a new key".into(), |keys| format!("with {}", plural(keys, "key")));
        format!("rows at {}, {keys}", self.rate.print())
    }
}

#[derive(Serialize)]
pub(in crate::command::flink) struct CheckReport {
    pub(crate) script: String,
    /// The engine that the verdict is about.
    engine: String,
    /// `clear`, `warning`, `hazard`, `defect`, `broken` or `not judged`.
    pub(super) verdict: &'static str,
    pub(super) summary: String,
    /// The effect of running without checkpoints, if the script does not mention them.
    pub(super) assumed: Option<String>,
    #[serde(skip)]
    pub(super) exit: ExitStatus,
    #[serde(skip)]
    pub(super) is_clear: bool,
    /// The reason why hazards may be missing.
    #[serde(skip)]
    pub(crate) gap: Option<String>,
    pub(crate) findings: Vec<ReportedHazard>,
    /// Known defects of Flink, and hazards of the plan that no case showed.
    pub(crate) warnings: Vec<String>,
    /// Labelled lines on the trials and the assumptions.
    pub(super) notes: Vec<(&'static str, String)>,
    /// Labelled lines that replace the notes in a short report.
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
    /// Whether Flink is to blame, and no hazard of the script.
    pub(super) is_defect: bool,
    /// Whether the job fails, and so has no actual rows.
    pub(super) fails: bool,
    /// Of a hazard with `--flink`: whether the rows are those of Flink.
    pub(super) confirmed: Option<bool>,
    pub(crate) line: Option<usize>,
    /// The file of the line, if the script joins several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) file: Option<String>,
    /// The view that contains the line.
    pub(super) view: Option<String>,
    pub(crate) operator: Option<&'static str>,
    pub(crate) cause: String,
    /// The smallest case: pairs of a table and a record, or of nothing and an event.
    pub(super) input: Vec<(String, String)>,
    pub(super) columns: Vec<String>,
    /// Rows that the sink has, as it should.
    pub(super) correct: Vec<Vec<String>>,
    /// Rows that the sink lacks.
    pub(super) expected: Vec<Vec<String>>,
    /// Rows that the sink has, and should not have.
    pub(super) actual: Vec<Vec<String>>,
    /// Retractions that match no row.
    pub(super) unmatched: Vec<Vec<String>>,
    pub(super) remedy: String,
    /// Whether this case and the others are right with the remedy.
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
        CheckTrial::Reordering => "other orders",
        CheckTrial::Crash => "crashes",
        CheckTrial::ReplayOrder => "replays in another order",
        CheckTrial::LookupChanges => "changing look-up tables",
        CheckTrial::VersionDeletes => "deleted versions",
        CheckTrial::QuietTable(_) => "a quiet table",
        CheckTrial::BriefDeletes => "brief deletes",
        CheckTrial::OtherJson => "other JSON",
        CheckTrial::SharedKeys => "shared keys",
        CheckTrial::FaultyRecord(kind) | CheckTrial::KnownFault(_, kind) => kind.name(),
    }
}

fn assumption(trial: CheckTrial) -> &'static str {
    match trial {
        CheckTrial::Crash => "readers accept repeated rows",

        CheckTrial::BriefDeletes => "an updated row may be absent for a moment",
        CheckTrial::QuietTable(_)
        | CheckTrial::KnownLateness(_)
        | CheckTrial::FaultyRecord(HazardKind::LateRows | HazardKind::Watermark) => {
            "rows keep coming, neither late nor from the future"
        }
        _ => "change events are complete, in order and not repeated",
    }
}

fn cell_text(value: &Value) -> String {
    match value {
        Value::Null => "NULL".to_string(),
        Value::Str(text) => text.to_string(),
        other => other.to_string(),
    }
}

fn readable(bytes: Option<&[u8]>) -> Option<String> {
    bytes.and_then(binary).or_else(|| text_of(bytes))
}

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
        let cells = Vec::from_iter(change.iter().map(cell_text));
        format!("{sink} gets {}[{}]", cells[0], cells[1..].join(", "))
    });
    rules.chain(changes).collect()
}

/// Returns the records and events of a case in their order, with the `effects` of its steps.
pub(super) fn story(finding: &CheckFinding, effects: &[StepEffects]) -> Vec<(String, String)> {
    let (mut lines, steps) = (Vec::new(), &finding.case.disturbed.schedule.steps);
    let event = |text: &str| (String::new(), text.to_string());
    for (number, step) in steps.iter().enumerate() {
        if number > 0 && steps[number - 1].end == StepEnd::CrashAhead {
            lines.push(event("the job restarts, and reads sources or partitions in another order"));
        }
        // The rows that exist at the start age too.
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
            lines.push(event("the job restarts, and reads all since its checkpoint"));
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
            Some("the last record is late; the rows are wrong also if it counts as dropped")
        }
        CheckTrial::BriefDeletes => Some("the expected row is deleted, and then written again"),
        _ => None,
    };
    lines.extend(remark.map(event));
    lines.extend(finding.case.is_sampled.then(|| event("this case varies rows of your sample")));
    lines
}

fn cause_text(finding: &CheckFinding) -> String {
    match (&finding.violation, &finding.cause) {
        (Some(violation), ..) => format!("a defect of Stormglass in {violation}"),
        (_, Some(cause)) => cause.message.clone(),
        _ if let Some(error) = &finding.failure => format!(
            "the query has a result, but the job fails on Flink: {}",
            error.trim_end_matches('.')
        ),
        _ if finding.blame == Blame::FlinkDefect => {
            "Flink ends with other rows than the query means, and no hazard explains it".into()
        }
        _ if finding.blame == Blame::OtherValue => {
            "Flink (actual) and Stormglass (expected) differ in a function or a format, and either \
             can be wrong"
                .into()
        }
        _ => "no known hazard fits, so this may be a defect of Stormglass".into(),
    }
}

/// Returns the label and the text of the remedy.
fn remedy_text(finding: &CheckFinding) -> (&'static str, String) {
    const TRIED: &str = "Remedy, tried on this and other cases";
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
        Some(HazardKind::Ttl) => (TRIED, format!("{advice}; these cases need: {changes}")),
        _ => (TRIED, changes),
    }
}

impl ReportedHazard {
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
        let cell = |(value, (_, is_unstable)): (&Value, &(String, bool))| {
            if *is_unstable && finding.actual.values().all(|times| *times > 0) {
                "*".to_string()
            } else {
                cell_text(value)
            }
        };
        let cells = |row: &Vec<Value>| Vec::from_iter(row.iter().zip(&finding.columns).map(cell));
        let (mut expected, mut actual, mut unmatched) = (Vec::new(), Vec::new(), Vec::new());
        // A positive `times` counts surplus copies of a row, a negative one missing copies.
        for (row, times) in &finding.wrong {
            let rows = match times {
                1.. => &mut actual,
                _ if finding.actual.get(row) == Some(times) => &mut unmatched,
                _ => &mut expected,
            };
            rows.extend((0..times.abs()).map(|_| cells(row)));
        }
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
            input: story(finding, &[]),
            correct: finding.correct.iter().map(cells).collect(),
            columns: finding.columns.iter().map(|(name, _)| name.clone()).collect(),
            expected,
            actual,
            unmatched,
            remedy_sentence: format!("{label}: {remedy}."),
            remedy,
            remedy_tried: offered.is_some(),
            cured_script: offered.map(|remedy| remedy.script.clone()),
            case: recorded_case(parsed.script(), job.text, &finding.case),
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
                    "without bound, with each new key or value".into()
                }
                None => "without bound, with each new row".into(),
            },
            sample_bytes: size.entry.map(|_| size.peak),
            day_bytes: after(1.0),
            month_bytes: after(30.0),
        }
    }
}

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

fn assumptions(sinks: &[SinkCheck]) -> Option<String> {
    let skipped_trials = sinks.iter().flat_map(|sink| &sink.assumed);
    let untried = BTreeSet::from_iter(skipped_trials.map(|trial| assumption(*trial)));
    let mut assumed = Vec::new();
    if !untried.is_empty() {
        assumed.push(Vec::from_iter(untried).join("; ") + " (--try all)");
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
    add("values are left open", open.map(ToString::to_string).collect());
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
        let text = format!("{cases} with excerpts from {samples}; `run` judges all records");
        notes.push((NoteKind::Limit, text));
    }
    if !given.facts.is_empty() {
        notes.push((NoteKind::Assumed, given.facts.join("; ")));
    }
    notes
}

fn brief(parsed: &ScenarioScript, sinks: &[SinkCheck]) -> Vec<(NoteKind, String)> {
    let assumed = assumptions(sinks).map(|text| (NoteKind::Assumed, text));
    limits(sinks)
        .into_iter()
        .chain(assumed)
        .chain(script_notes::brief(parsed, script_notes::STAND_INS_AND_CUTS))
        .collect()
}

fn notes(parsed: &ScenarioScript, sinks: &[SinkCheck]) -> Vec<(&'static str, String)> {
    let mut notes = Vec::new();
    for SinkCheck { sink, tried, undetermined, failures, open, untried, obstacle, .. } in sinks {
        for trial in untried {
            notes.push(("limit", format!("{sink}: not tried on Flink: {}", trial_words(*trial))));
        }
        notes.extend(obstacle.iter().map(|why| ("ended early", format!("{sink}: {why}"))));
        let trials = tried
            .iter()
            .map(|&(trial, cases)| format!("{} ({})", trial_words(trial), count(cases)));
        notes.push(("cases", format!("{sink}: {}", Vec::from_iter(trials).join(", "))));
        notes.extend(undetermined.iter().map(|(why, cases)| {
            ("not compared", format!("{sink} in {}, because {why}", plural(*cases, "plain case")))
        }));
        notes.extend(open.iter().map(|(cause, cases)| {
            ("left open", format!("values of {sink} in {}: {cause}", plural(*cases, "plain case")))
        }));
        for (trial, why, cases) in failures {
            let (cases, trial) = (plural(*cases, "case"), trial_words(*trial));
            notes.push(("job can fail", format!("in {cases} with {trial}: {why}")));
        }
    }
    notes.sort_by_key(|(label, _)| *label);
    notes.extend(assumptions(sinks).map(|text| ("assumed", text)));
    for note in parsed.notes() {
        let label = match note.kind {
            ScriptNoteKind::StandIn | ScriptNoteKind::Cut => "stand-in",
            ScriptNoteKind::Version => "release",
            ScriptNoteKind::PassedOver => "passed over",
        };
        notes.push((label, format!("{}: {}", parsed.place(&note.location), note.text)));
    }
    notes
}

/// Returns each warning once, with all its lines.
fn warning_texts(parsed: &ScenarioScript, warnings: &[CheckWarning]) -> Vec<String> {
    let (mut located, mut general) = (Vec::new(), Vec::new());
    for warning in warnings {
        match warning {
            CheckWarning::Defect(FlinkDefect { kind, location, .. }) => {
                located.push((kind.to_string(), parsed.place(location)));
            }
            CheckWarning::Unshown(PlanHazard { location, message, kind, .. }) => {
                let text = format!(
                    "{message}. The plan allows this hazard ({}), but no small case showed it.",
                    kind.name()
                );
                located.push((text, parsed.place(location)));
            }
            CheckWarning::Unconfirmed(PlanHazard { location, message, kind, .. }) => {
                let text = format!(
                    "{message}. The built-in engine shows this hazard ({}), but no case confirmed \
                     it on Flink.",
                    kind.name()
                );
                located.push((text, parsed.place(location)));
            }
            CheckWarning::RankTie(PlanHazard { location, message, kind, remedy, .. }) => {
                let text = format!("{message} their places ({}): {remedy}.", kind.name());
                located.push((text, parsed.place(location)));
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
    let merged = script_notes::with_lines(located.into_iter()).into_iter();
    merged.map(|(text, lines)| format!("{lines}: {text}")).chain(general).collect()
}

fn summary(
    parsed: &ScenarioScript,
    verdict: &CheckVerdict,
    sinks: &[SinkCheck],
    allowed: &[String],
) -> String {
    let (mut accepted, mut open) = (Vec::new(), Vec::new());
    for finding in sinks.iter().flat_map(SinkCheck::serious_findings) {
        let is_allowed = finding.is_allowed(allowed);
        let list = if is_allowed { &mut accepted } else { &mut open };
        let name = finding.blame.name();
        list.push(format!("{name} in {}", sink_title(parsed, &finding.case.sink)));
    }
    let cases = plural(sinks.iter().map(SinkCheck::cases).sum(), "case");
    let mut findings = sinks.iter().flat_map(SinkCheck::serious_findings);
    let has_unknown_cause = findings.any(|finding| finding.blame == Blame::Unknown);
    let mut text = match verdict {
        CheckVerdict::Broken => "Stormglass differs from its own reference".into(),
        CheckVerdict::Defect | CheckVerdict::Hazard => open.join(", "),
        CheckVerdict::Obstacle(why) => why.clone(),
        CheckVerdict::Unexplained if has_unknown_cause => {
            "rows are wrong for an unknown cause".into()
        }
        CheckVerdict::Unexplained => "Flink and Stormglass compute different values".into(),
        CheckVerdict::NoRows(sink) => {
            format!("no case had rows in {} that could be compared", sink_title(parsed, sink))
        }
        CheckVerdict::TooFewCases => "too few cases could be compared".into(),
        CheckVerdict::EmptyTrial { sink, trial } => {
            let remedy =
                trial.hazard().map(|kind| format!("; `--allow {}` accepts that", kind.name()));
            let (trial, remedy) = (trial_words(*trial), remedy.unwrap_or_default());
            let sink = sink_title(parsed, sink);
            format!("no case with {trial} had rows in {sink} that could be compared{remedy}")
        }
        _ if accepted.is_empty() => format!("no hazard in {cases}"),
        _ => format!("no other hazard in {cases}"),
    };
    if !accepted.is_empty() {
        text += &format!("; allowed: {}", accepted.join(", "));
    }
    if sinks.iter().any(|sink| sink.basis == CheckBasis::FlinkUndisturbed) {
        text += "; compared only with the undisturbed run";
    }
    if open.is_empty() && sinks.iter().any(|sink| !sink.open.is_empty()) {
        text += "; the script leaves some values open";
    }
    if sinks.iter().any(|sink| !sink.failures.is_empty()) {
        text += "; some rows fail the job";
    }
    text
}

impl CheckReport {
    /// Adds the assumption of checkpoints, or the effects of having none. These need no case.
    pub(super) fn account_for_checkpoints(&mut self, scenario: &Scenario, parsed: &ScenarioScript) {
        let hazard = HazardKind::NoCheckpoints.name();
        self.assumed = checkpoints::assumption(scenario, &format!("--try {hazard}"));
        if !scenario.checkpoint.are_off() {
            return;
        }
        let effects = checkpoints::effects(scenario, parsed).join(", and ");
        let cause = format!("checkpoints are off, so {effects}");
        let limit = "the cases restart from a checkpoint; `run` restarts without one";
        self.brief.push((NoteKind::Limit, limit.into()));
        self.notes.push(("limit", limit.into()));
        let allowed = scenario.allows(hazard);
        if allowed {
            self.summary += &format!("; allowed: {hazard}");
        } else if !parsed.is_endless() {
            if std::mem::take(&mut self.is_clear) {
                self.verdict = "warning";
            }
            return self.warnings.push(cause);
        } else if self.exit == ExitStatus::Broken {
            self.summary += &format!("; {hazard}");
        } else {
            self.summary = format!("{hazard}; with checkpoints, {}", self.summary);
            (self.verdict, self.exit, self.is_clear) = ("hazard", ExitStatus::Broken, false);
        }
        let remedy = checkpoints::remedy(scenario);
        self.findings.push(ReportedHazard {
            hazard,
            id: hazard.into(),
            sink: Vec::from_iter(parsed.committing_sinks()).join(", "),
            sink_title: "the job".into(),
            allowed,
            cause,
            remedy: remedy.into(),
            remedy_sentence: format!("Remedy: {remedy}."),
            ..ReportedHazard::default()
        });
    }

    /// Withdraws the verdict if the checked job lacks an input of the user's, and names the engine.
    pub(super) fn account_for_inputs(&mut self, scenario: &Scenario) {
        if let Some(reason) = scenario.unsimulated_reason() {
            self.gap = Some(reason.clone());
            (self.verdict, self.summary) = ("not judged", reason);
            (self.exit, self.is_clear) = (ExitStatus::CouldNotJudge, false);
        } else if let Some(caveat) = scenario.input_caveat() {
            self.summary += &format!("; {caveat}");
        }
        self.summary += &format!("; on {}", self.engine);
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
        let (mut verdict, warnings) = judge(parsed, sinks, allowed, defects);
        let warnings = [given.warnings.clone(), warning_texts(parsed, &warnings)].concat();
        if verdict == CheckVerdict::Clear && !warnings.is_empty() {
            verdict = CheckVerdict::Warning;
        }
        let on_data = data_notes(given, sinks);
        let gap = search_gap(sinks, allowed).map(|gap| summary(parsed, &gap, sinks, allowed));
        let mut summary = summary(parsed, &verdict, sinks, allowed);
        if !warnings.is_empty() {
            summary += &format!("; {}", plural(warnings.len() as u64, "warning"));
        }
        let (name, exit) = match verdict {
            CheckVerdict::Broken => ("broken", ExitStatus::Broken),
            CheckVerdict::Defect => ("defect", ExitStatus::Broken),
            CheckVerdict::Hazard => ("hazard", ExitStatus::Broken),
            CheckVerdict::Warning => ("warning", ExitStatus::Holds),
            CheckVerdict::Clear => ("clear", ExitStatus::Holds),
            _ => ("not judged", ExitStatus::CouldNotJudge),
        };
        let findings = sinks.iter().flat_map(SinkCheck::serious_findings);
        let unknown =
            job.lack_of_meaning.iter().map(|why| format!("the meaning is unknown: {why}"));
        CheckReport {
            script: parsed.file.clone(),
            engine: job.engine(),
            verdict: name,
            summary,
            assumed: None,
            gap,
            exit,
            is_clear: verdict == CheckVerdict::Clear,
            findings: findings.map(|found| ReportedHazard::new(job, found, allowed)).collect(),
            warnings,
            notes: notes(parsed, sinks)
                .into_iter()
                .chain(unknown.clone().map(|text| ("limit", text)))
                .chain(on_data.iter().map(|(kind, text)| (kind.label(), text.clone())))
                .collect(),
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
            assert!(notes(&parsed, &sinks).iter().any(|(_, text)| text.ends_with(gap)), "{gap}");
        }
        let (verdict, _) = judge(&parsed, &sinks, &[], Vec::new());
        assert_eq!(verdict, CheckVerdict::Obstacle("no answer".into()));
    }
}
