//! The results of a check in words. This is also the form of `--json`.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value as Json;
use stormglass_api::value::Value;
use stormglass_flink::hazard_search::{
    CheckFinding, CheckTrial, OperatorSize, SinkCheck, recorded_case,
};
use stormglass_flink::step_run::StepRecord;
use stormglass_flink_rules::{FlinkDefect, HazardKind, flink_defects};
use stormglass_format::scenario::ScenarioScript;
use stormglass_sim::units::{Rate, Text as _};
use stormglass_sql::{ScriptNoteKind, duration_text};

use crate::command::result::ExitStatus;
use crate::text::words::{count, plural};

pub(super) const DAY: f64 = 86_400.0;
/// Name of a finding without a cause.
const UNEXPLAINED: &str = "unexplained";

/// The input for which state is estimated.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) rate: Rate,
    pub(super) keys: Option<u64>,
}

impl Load {
    pub(super) fn bytes_after(self, size: &OperatorSize, seconds: f64) -> Option<f64> {
        size.after(
            seconds,
            self.rate.records as f64 * 1e9 / self.rate.per.as_nanos() as f64,
            self.keys,
        )
    }

    pub(super) fn words(self) -> String {
        let keys = self
            .keys
            .map_or("each with a new key".into(), |keys| format!("with {}", plural(keys, "key")));
        format!("rows at {}, {keys}", self.rate.print())
    }
}

#[derive(Serialize)]
pub(super) struct CheckReport {
    pub(super) script: String,
    /// `clear`, `warning`, `hazard` or `not judged`.
    pub(super) verdict: &'static str,
    pub(super) summary: String,
    #[serde(skip)]
    pub(super) exit: ExitStatus,
    pub(super) findings: Vec<ReportedHazard>,
    /// Known defects of Flink, and hazards of the plan that no case showed.
    pub(super) warnings: Vec<String>,
    /// Labelled lines on the trials and the assumptions.
    pub(super) notes: Vec<(&'static str, String)>,
    pub(super) load: String,
    pub(super) state: Vec<ReportedState>,
}

#[derive(Serialize)]
pub(super) struct ReportedHazard {
    pub(super) hazard: &'static str,
    pub(super) sink: String,
    pub(super) allowed: bool,
    pub(super) line: Option<usize>,
    pub(super) cause: String,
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
    /// Whether the case is right with the remedy.
    pub(super) remedy_tried: bool,
    #[serde(skip)]
    pub(super) cured_script: Option<String>,
    /// The smallest case with exact records, for a real Flink.
    pub(super) case: Json,
}

#[derive(Serialize)]
pub(super) struct ReportedState {
    pub(super) operator: &'static str,
    pub(super) component: String,
    pub(super) line: usize,
    pub(super) bounded: bool,
    pub(super) growth: String,
    pub(super) sample_bytes: Option<u64>,
    pub(super) day_bytes: Option<u64>,
    pub(super) month_bytes: Option<u64>,
}

pub(super) fn trial_words(trial: CheckTrial) -> &'static str {
    match trial {
        CheckTrial::Changes => "plain input",
        CheckTrial::Pauses => "pauses",
        CheckTrial::Races => "racing tasks",
        CheckTrial::Reordering => "other orders",
        CheckTrial::Crash => "crashes",
        CheckTrial::LookupChanges => "changing look-up tables",
        CheckTrial::VersionDeletes => "deleted versions",
        CheckTrial::QuietTable(_) => "a quiet table",
        CheckTrial::BriefDeletes => "brief deletes",
        CheckTrial::FaultyRecord(kind) => kind.name(),
    }
}

fn assumption(trial: CheckTrial) -> &'static str {
    match trial {
        CheckTrial::Crash => "readers accept repeated rows",

        CheckTrial::BriefDeletes => "an updated row may be absent for a moment",
        CheckTrial::QuietTable(_)
        | CheckTrial::FaultyRecord(HazardKind::LateRows | HazardKind::Watermark) => {
            "rows keep coming, with different times, neither late nor from the future"
        }
        _ => "change events are complete, in order and not repeated",
    }
}

fn text_of(bytes: Option<&[u8]>) -> Option<String> {
    bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned())
}

/// Returns the records and events of a case in their order.
fn story(finding: &CheckFinding) -> Vec<(String, String)> {
    let (mut lines, steps) = (Vec::new(), &finding.steps);
    let event = |text: &str| (String::new(), text.to_string());
    for (number, step) in steps.iter().enumerate() {
        let before = number.checked_sub(1).map(|at| &steps[at]);
        if let Some(before) =
            before.filter(|_| finding.is_paced && number > 1 && !step.records.is_empty())
        {
            lines.push(event(&format!("{} later", duration_text(step.clock - before.clock))));
        }
        for StepRecord { table, record, .. } in &step.records {
            let value = text_of(record.value()).unwrap_or("tombstone".into());
            let key = text_of(record.key()).map_or(String::new(), |key| format!("{key}: "));
            lines.push((table.clone(), key + &value));
        }
        let events = [
            (number == 0 && !step.records.is_empty(), "the job starts"),
            (step.crashes, "the job writes its output, and fails before the next checkpoint"),
            (
                before.is_some_and(|before| before.crashes),
                "the job restarts, and reads all since its checkpoint",
            ),
            (
                !step.ended.is_empty(),
                &format!("later rows move the watermark of {}", step.ended.join(" and ")),
            ),
        ];
        lines.extend(events.iter().filter(|(happens, _)| *happens).map(|(_, text)| event(text)));
    }
    let remark = match finding.trial {
        CheckTrial::Races => Some("with parallelism above 1, one task is faster than another"),
        CheckTrial::Reordering if finding.is_against_control => {
            Some("another order of these records gives the expected rows")
        }
        CheckTrial::BriefDeletes => Some("the expected row is deleted, and then written again"),
        _ => finding.is_against_control.then_some("the undisturbed job gives the expected rows"),
    };
    lines.extend(remark.map(event));
    lines
}

impl ReportedHazard {
    fn new(parsed: &ScenarioScript, finding: &CheckFinding, allowed: &[String]) -> ReportedHazard {
        let cause = finding.cause.as_ref();
        let hazard = cause.map_or(UNEXPLAINED, |cause| cause.kind.name());
        let cell = |(value, (_, is_unstable)): (&Value, &(String, bool))| match value {
            Value::Null if *is_unstable => "*".to_string(),
            Value::Null => "NULL".to_string(),
            Value::Str(text) => text.to_string(),
            other => other.to_string(),
        };
        let (mut expected, mut actual, mut unmatched) = (Vec::new(), Vec::new(), Vec::new());
        for wrong @ (row, times) in &finding.wrong {
            let rows = match times {
                1.. => &mut actual,
                _ if finding.actual.contains(wrong) => &mut unmatched,
                _ => &mut expected,
            };
            rows.extend(
                (0..times.abs()).map(|_| row.iter().zip(&finding.columns).map(cell).collect()),
            );
        }
        let advice = cause.map_or("please report it", |cause| &cause.remedy);
        ReportedHazard {
            hazard,
            sink: finding.sink.clone(),
            allowed: allowed.iter().any(|name| name == hazard),
            line: cause.map(|cause| parsed.line(&cause.location)),
            cause: cause
                .map_or("no known hazard fits, so this may be a defect of Stormglass", |cause| {
                    &cause.message
                })
                .to_string(),
            input: story(finding),
            correct: finding
                .correct
                .iter()
                .map(|row| row.iter().zip(&finding.columns).map(cell).collect())
                .collect(),
            columns: finding.columns.iter().map(|(name, _)| name.clone()).collect(),
            expected,
            actual,
            unmatched,
            remedy: match &finding.remedy {
                Some(tried) if hazard == HazardKind::Ttl.name() => {
                    format!("{advice}; this case needs: {}", tried.changes.join(", and "))
                }
                Some(tried) => tried.changes.join(", and "),
                None => advice.to_string(),
            },
            remedy_tried: finding.remedy.is_some(),
            cured_script: finding.remedy.as_ref().map(|remedy| remedy.script.clone()),
            case: recorded_case(parsed.script(), parsed.text(), finding),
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

fn notes(parsed: &ScenarioScript, sinks: &[SinkCheck]) -> Vec<(&'static str, String)> {
    let mut notes = Vec::new();
    for SinkCheck { sink, tried, undetermined, failures, unstable, .. } in sinks {
        let trial = |(trial, cases): &(CheckTrial, u64)| {
            format!("{} ({})", trial_words(*trial), count(*cases))
        };
        notes.push((
            "cases",
            format!("{sink}: {}", tried.iter().map(trial).collect::<Vec<_>>().join(", ")),
        ));
        notes.extend(undetermined.iter().map(|(why, cases)| {
            ("not compared", format!("{sink} in {}, because {why}", plural(*cases, "plain case")))
        }));
        if !unstable.is_empty() {
            let columns = unstable.join(", ");
            notes.push(("not compared", format!("{columns} of {sink}, which each run has anew")));
        }
        for (trial, why, cases) in failures {
            let (cases, trial) = (plural(*cases, "case"), trial_words(*trial));
            notes.push(("job can fail", format!("in {cases} with {trial}: {why}")));
        }
    }
    notes.sort_by_key(|(label, _)| *label);
    let assumed: BTreeSet<&str> =
        sinks.iter().flat_map(|sink| &sink.assumed).map(|assumed| assumption(*assumed)).collect();
    let mut assumed = Vec::from_iter(
        (!assumed.is_empty()).then(|| Vec::from_iter(assumed).join("; ") + " (--try all)"),
    );
    for sink in sinks.iter().filter(|sink| sink.overwrites) {
        assumed.push(format!("rows with one key may replace each other in {}", sink.sink));
    }
    if parsed.options.checkpoint_interval().is_none() && !parsed.script().settings().is_batch {
        assumed.push("the cluster enables checkpoints".into());
    }
    notes.extend((!assumed.is_empty()).then(|| ("assumed", assumed.join("; "))));
    for note in parsed.script().notes() {
        let label = match note.kind {
            ScriptNoteKind::StandIn | ScriptNoteKind::Cut => "stand-in",
            ScriptNoteKind::Version => "release",
            ScriptNoteKind::PassedOver => "passed over",
        };
        notes.push((label, format!("line {}: {}", parsed.line(&note.location), note.text)));
    }
    notes
}

/// Returns the ways to go wrong that no case shows.
fn warnings(parsed: &ScenarioScript, sinks: &[SinkCheck], allowed: &[String]) -> Vec<String> {
    let (mut warnings, file) = (Vec::new(), &parsed.file);
    for FlinkDefect { sink, location, release, issue, message } in flink_defects(parsed.script()) {
        let (line, issue) =
            (parsed.line(&location), issue.map_or(String::new(), |issue| format!(" ({issue})")));
        warnings.push(format!(
            "{file}:{line}: {message}. This known defect of Flink{issue}, recorded on {release}, \
             affects `{sink}`."
        ));
    }
    let is_open = |kind: HazardKind| allowed.iter().all(|name| name != kind.name());
    for hazard in sinks.iter().flat_map(|sink| &sink.unshown).filter(|hazard| is_open(hazard.kind))
    {
        let (line, name) = (parsed.line(&hazard.location), hazard.kind.name());
        warnings.push(format!(
            "{file}:{line}: {}. The plan allows this hazard ({name}), but no small case showed it.",
            hazard.message
        ));
    }
    if parsed.options.is_at_least_once() && is_open(HazardKind::Recovery) {
        warnings.push(
            "With AT_LEAST_ONCE checkpoints, state can count rows twice after a failure \
            (recovery). The cases here have exact checkpoints."
                .into(),
        );
    }
    warnings.dedup();
    warnings
}

impl CheckReport {
    pub(super) fn new(
        parsed: &ScenarioScript,
        sinks: &[SinkCheck],
        sizes: &[OperatorSize],
        load: Load,
        allowed: &[String],
    ) -> CheckReport {
        let findings = sinks.iter().flat_map(|sink| &sink.findings);
        let findings: Vec<_> =
            findings.map(|finding| ReportedHazard::new(parsed, finding, allowed)).collect();
        let warnings = warnings(parsed, sinks, allowed);
        let fails = sinks.iter().any(|sink| !sink.failures.is_empty());
        let list = |is_listed: &dyn Fn(&ReportedHazard) -> bool| {
            let named = findings
                .iter()
                .filter(|finding| is_listed(finding))
                .map(|finding| format!("{} in {}", finding.hazard, finding.sink));
            Some(named.collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
        };
        let cases = |sink: &SinkCheck| sink.tried.iter().map(|(_, cases)| cases).sum::<u64>();
        let (verdict, exit, mut summary) = if let Some(hazards) =
            list(&|finding| !finding.allowed && finding.hazard != UNEXPLAINED)
        {
            ("hazard", ExitStatus::Broken, hazards)
        } else if list(&|finding| !finding.allowed).is_some() {
            (
                "not judged",
                ExitStatus::CouldNotJudge,
                "rows are wrong for an unknown cause".to_string(),
            )
        } else if let Some(SinkCheck { sink, .. }) = sinks.iter().find(|sink| cases(sink) == 0) {
            (
                "not judged",
                ExitStatus::CouldNotJudge,
                format!("no case had rows in {sink} that could be compared"),
            )
        } else if sinks
            .iter()
            .any(|sink| sink.failures.iter().any(|failure| failure.2 > cases(sink)))
        {
            ("not judged", ExitStatus::CouldNotJudge, "too few cases ran to their end".to_string())
        } else {
            let other = if findings.is_empty() { "" } else { "other " };
            let summary =
                format!("no {other}hazard in {}", plural(sinks.iter().map(cases).sum(), "case"));
            (
                if warnings.is_empty() && !fails { "clear" } else { "warning" },
                ExitStatus::Holds,
                summary,
            )
        };
        summary.extend(
            list(&|finding| finding.allowed).map(|hazards| format!("; allowed: {hazards}")),
        );
        for sink in sinks
            .iter()
            .filter(|sink| cases(sink) > 0 && sink.tried.contains(&(CheckTrial::Changes, 0)))
        {
            summary += &format!("; {} was compared only between runs", sink.sink);
        }
        summary.extend(fails.then_some("; some rows fail the job"));
        summary.extend(
            (!warnings.is_empty())
                .then(|| format!("; {}", plural(warnings.len() as u64, "warning"))),
        );
        CheckReport {
            script: parsed.file.clone(),
            verdict,
            summary,
            exit,
            findings,
            warnings,
            notes: notes(parsed, sinks),
            load: load.words(),
            state: sizes.iter().map(|size| ReportedState::new(parsed, size, load)).collect(),
        }
    }
}
