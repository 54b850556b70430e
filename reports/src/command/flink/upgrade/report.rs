//! Builds the messages of `review --savepoint-only`: the verdict, and the effect of the upgrade on
//! each operator's state.
//!
//! A *start* is one attempt to start the new job from the old job's savepoint, with or without
//! `ignore-unclaimed-state`. Arrays of two hold the old version first.

use std::collections::BTreeSet;

use serde::Serialize;
use stormglass_flink::upgrade::{
    RefusalPhase, RestoreAttempt, SinkDifference, StartFinding, StateEffect, StateFinding,
    UpgradeAllowance, UpgradeCause, UpgradeFindings, UpgradeInput, UpgradeObstacle,
};
use stormglass_flink_rules::unsimulated::function_caveat;
use stormglass_format::scenario::{Scenario, ScenarioScript};
use stormglass_runner::verdict::Verdict;
use stormglass_sql_plan::ScriptNoteKind;

use crate::summary::script_notes::{self, NoteKind};
use crate::text::difference::TableDiff;
use crate::text::script::{engine, sink_title};
use crate::text::words::plural;

/// Number of missing and of unexpected rows that a report shows for each sink.
pub(super) const SAMPLE_ROWS: usize = 3;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct UpgradeReport {
    pub(crate) old: String,
    pub(crate) new: String,
    /// The version of Flink, if the jobs have run there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) flink: Option<String>,
    pub(crate) records_before: usize,
    pub(crate) records_after: usize,
    /// The first start decides the exit code.
    pub(crate) starts: Vec<StartReport>,
    /// The chains of operators of the old and of the new job.
    pub(crate) chains: [Vec<Vec<&'static str>>; 2],
    pub(crate) notes: Vec<String>,
    /// Warnings and assumptions.
    #[serde(skip)]
    pub(crate) brief: Vec<(NoteKind, String)>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct StartReport {
    pub(crate) ignore_unclaimed_state: bool,
    pub(crate) verdict: &'static str,
    pub(crate) sentence: String,
    /// The sentence without its caveats, engine and options of `review --savepoint-only`.
    #[serde(skip)]
    pub(crate) outcome: String,
    /// Whether the sentence contains an error message, which can quote a record.
    #[serde(skip)]
    pub(crate) quotes_error: bool,
    /// The phase in which Flink refuses the savepoint, if it does.
    pub(crate) phase: Option<&'static str>,
    pub(crate) states: Vec<StateReport>,
    pub(crate) sinks: Vec<SinkDifference>,
    /// The display name and the differing rows of each entry of `sinks`.
    #[serde(skip)]
    pub(crate) rows: Vec<(String, TableDiff)>,
    #[serde(skip)]
    pub(crate) decision: Verdict,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct StateReport {
    pub(crate) operator: String,
    /// The operator's name in SQL terms, with its table or view.
    #[serde(skip)]
    pub(crate) part: String,
    pub(crate) states: Vec<&'static str>,
    pub(crate) file: String,
    /// Whether file and line are those of the new version.
    #[serde(skip)]
    pub(crate) is_new: bool,
    /// 0 for an operator that only Flink knows.
    pub(crate) line: usize,
    pub(crate) effects: Vec<EffectReport>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct EffectReport {
    #[serde(skip)]
    pub(crate) kind: StateEffect,
    pub(crate) effect: &'static str,
    pub(crate) harmful: bool,
    pub(crate) why: String,
    #[serde(skip)]
    pub(crate) advice: Option<&'static str>,
}

/// Returns a way to avoid the harm of a cause.
fn advice(cause: &UpgradeCause) -> &'static str {
    use UpgradeCause::*;
    match cause {
        MaxParallelism(_) => "keep the old 'pipeline.max-parallelism'",
        Parallelism(_) => "keep the parallelism within the saved maximum",
        Backend => "take the savepoint in the canonical format",
        Pause(_) => "keep the pause well below the time to live",
        Drain => "stop the old job without --drain",
        Variable(_) => "keep the names of the pattern's variables",
        _ => "undo this change, or start without the savepoint and read all input into empty sinks",
    }
}

/// Explains why an effect on an operator's state occurs.
fn why(effect: StateEffect, cause: &UpgradeCause) -> String {
    use UpgradeCause::*;
    let records = |count: &usize| plural(*count as u64, "record");
    match cause {
        Unclaimed | Unread(_) if effect == StateEffect::Dropped => {
            "nothing reads this state, and no result needs it".into()
        }
        Unclaimed => "its operator ID is not in the new job".into(),
        Unread(name) => format!(
            "the new {name} has the same operator ID, but no state of this \
                                 name"
        ),
        MaxParallelism([old, new]) => format!("the maximum parallelism was {old} and is {new}"),
        Parallelism([most, new]) => format!("parallelism {new} exceeds the saved maximum, {most}"),
        Backend => "a native savepoint needs the same state backend".into(),
        KeyType([old, new]) => format!("the key was {old} and is {new}"),
        StateType([old, new]) => format!("the state was a {old} and is a {new}"),
        Variable(name) => format!("a partial match with the variable {name} fails at its next row"),
        KeyMeaning(_) if effect == StateEffect::Lost => "new rows miss their old state".into(),
        Meaning(_) if effect == StateEffect::Lost => "new windows miss the old slices".into(),
        KeyMeaning([old, new]) => format!("the key {old} is read as {new}"),
        Meaning([old, new]) => format!("{old} is read as {new}"),
        Length([old, new]) => format!("old keys keep up to {old} rows for ever, not {new}"),
        Rules(both) => match both.each_ref().map(|rules| rules.join(", ")) {
            [old, new] if old.is_empty() => format!("built without {new}"),
            [old, new] if new.is_empty() => format!("built with {old}"),
            [old, new] => format!("built with {old}, not {new}"),
        },
        Retractions(both) => {
            why(effect, &Rules(both.clone())) + ": retractions do not match old rows"
        }
        OldRows([old, new]) => {
            format!("its rows were written with {old}, and are updated with {new}")
        }
        NewSink => "is new, and lacks each row that does not change after the stop".into(),
        StartsEmpty => "is new, and starts without the records before the stop".into(),
        Rebuilt => "starts empty, and is rebuilt if the input still has all records".into(),
        Rereads(place, count) if effect == StateEffect::Doubled => {
            format!("counts {} of {place} twice", records(count))
        }
        Rereads(place, count) => format!("reads {} of {place} again", records(count)),
        Skips(place, count) => format!("skips {} of {place}", records(count)),
        GroupOffsets => "resumes at the offsets that its consumer group has committed".into(),
        LatestOffsets => "starts at the latest offset: records of the pause are skipped".into(),
        StillReads(place) => format!("the source with its id reads {place} beside its own topics"),
        Pause(keys) => {
            format!("the time to live of {} expires during the pause", plural(*keys as u64, "key"))
        }
        Reported(reason) => reason.clone(),
        Drain => "open windows end at the stop, and begin again with only the new rows".into(),
    }
}

fn state_report(state: &StateFinding, scripts: [&ScenarioScript; 2]) -> StateReport {
    let report = |effect: StateEffect, cause: Option<&UpgradeCause>| EffectReport {
        kind: effect,
        effect: effect.name(),
        harmful: effect.is_harmful(),
        why: cause.map_or(String::new(), |cause| why(effect, cause)),
        advice: cause.filter(|_| effect.is_harmful()).map(advice),
    };
    let mut effects: Vec<_> =
        state.effects.iter().map(|(effect, cause)| report(*effect, Some(cause))).collect();
    if effects.is_empty() {
        effects.push(report(StateEffect::Kept, None));
    }
    let (side, table) = (usize::from(state.is_new), state.table.as_deref().unwrap_or_default());
    let view =
        scripts[side].script().view_at(state.location.start).filter(|_| state.location.end > 0);
    let owner = view.map_or(table.to_string(), |view| format!("in {view}"));
    StateReport {
        part: format!("{} {owner}", state.sql_name).trim().into(),
        operator: format!("{} {table}", state.operator).trim().into(),
        states: state.states.clone(),
        is_new: state.is_new,
        file: scripts[side].place(&state.location).file,
        line: if state.location.end == 0 { 0 } else { scripts[side].line(&state.location) },
        effects,
    }
}

fn wrong_rows(script: &ScenarioScript, rows: &SinkDifference) -> (String, TableDiff) {
    let mut diff = TableDiff::of_sink(Some(script), &rows.sink);
    // The first cell is the kind of change, which is left out for a final table.
    let first = usize::from(rows.is_final_table);
    if !rows.is_final_table {
        diff.columns.insert(0, "change".into());
    }
    rows.missing.first.iter().for_each(|row| diff.add(row[first..].to_vec(), -1));
    rows.unexpected.first.iter().for_each(|row| diff.add(row[first..].to_vec(), 1));
    (sink_title(script, &rows.sink), diff)
}

impl StartReport {
    fn inconclusive(sentence: String) -> StartReport {
        StartReport {
            ignore_unclaimed_state: false,
            verdict: "inconclusive",
            outcome: sentence.clone(),
            quotes_error: true,
            sentence,
            phase: None,
            states: Vec::new(),
            sinks: Vec::new(),
            rows: Vec::new(),
            decision: Verdict::Inconclusive,
        }
    }

    fn new(
        attempt: &RestoreAttempt,
        allowed: &[UpgradeAllowance],
        findings: &UpgradeFindings,
        scripts: [&ScenarioScript; 2],
    ) -> StartReport {
        let [_, new_script] = scripts;
        let (decision, finding, sinks) = findings.verdict(attempt, new_script.script(), allowed);
        let states = attempt.states.iter().chain(&attempt.sinks);
        let names = |harms: Vec<StateEffect>| {
            Vec::from_iter(harms.into_iter().map(StateEffect::name)).join(", ")
        };
        use RefusalPhase::*;
        use StartFinding::*;
        let quotes_error = matches!(finding, InvariantViolated(_) | Refused(Running));
        let remedy = match &finding {
            Unaudited(sink) => format!("; `--allow unaudited:{sink}` accepts that"),
            _ => String::new(),
        };
        let verdict = match finding {
            Refused(_) => "refused",
            Wrong(_) | WrongAfterRestore(_) => "wrong",
            _ if decision == Verdict::Passed => "restores",
            _ => decision.name(),
        };
        let outcome = match finding {
            InvariantViolated(why) => {
                format!("a Stormglass bug in {why}")
            }
            Refused(Submission) => "Flink rejects the savepoint at submission".into(),
            Refused(TaskStart) => "the job is accepted, and fails at task start".into(),
            Refused(Running) => {
                let error =
                    attempt.failure.as_ref().map_or(String::new(), |why| format!(": {why}"));
                format!("the job starts, and fails while running{error}")
            }
            Wrong(harms) => {
                format!("Flink reports no error, but state is {}", names(harms))
            }
            WrongOnFlink(sink) => {
                format!(
                    "even without an upgrade, `{sink}` differs from the new script's batch result"
                )
            }
            WrongAfterRestore(sink) => {
                format!("Flink reports no error, but `{sink}` differs from the batch result")
            }
            Unexplained(sink) if attempt.is_unmodelled => format!(
                "the state is compatible, but rows of `{sink}` differ from those of an \
                 uninterrupted job"
            ),
            NotRun => "the state is compatible, but the jobs did not run".into(),
            ReplacedFunction(name) => {
                format!("the class of `{name}` is replaced, and its state is unknown")
            }
            MovedTable(name) => {
                format!("`{name}` has a new address: the state is valid only for the same contents")
            }
            Unexplained(sink) => format!("rows of `{sink}` differ for an unknown reason"),
            Unaudited(sink) => format!(
                "rows of `{sink}` come from old state of a changed operator, which cannot be \
                 audited"
            ),
            Allowed(harms) => format!("state is {}, which is allowed", names(harms)),
            ChangedWithoutRows => {
                "the changed job wrote no rows to compare; give records with --input".into()
            }
            Stale => "nothing is lost, but the change applies only to new records".into(),
            NoRows => "all state is compatible; the job wrote no rows to compare".into(),
            EqualRows => "the rows equal those of an uninterrupted job".into(),
            AsBatchResult => "the final tables equal the batch result".into(),
            AsAfterRestart => "the rows equal those after a plain restart of the new job".into(),
        };
        let mut sentence = outcome.clone() + &remedy;
        if decision == Verdict::Passed
            && findings.flink.is_none()
            && let Some(caveat) = function_caveat(&scripts.map(ScenarioScript::script))
        {
            sentence += &format!("; {caveat}");
        }
        if decision == Verdict::Passed {
            sentence.extend(new_script.left_out_caveat().map(|caveat| format!("; {caveat}")));
            if new_script.stateless_manifest().is_some() {
                sentence += "; but the manifest uses no savepoint";
            }
            for sink in findings.unaudited_sinks(attempt, new_script.script()) {
                sentence += &format!("; {sink} was not audited, as allowed");
            }
        }
        // Only the first start names the engine.
        if attempt.ignores_unclaimed == findings.attempts[0].ignores_unclaimed {
            let flink = findings.flink.as_ref().map(|version| format!("Flink {version}"));
            sentence += &format!("; on {}", flink.unwrap_or_else(|| engine(None)));
        }
        StartReport {
            ignore_unclaimed_state: attempt.ignores_unclaimed,
            verdict,
            sentence,
            outcome,
            quotes_error,
            phase: attempt.refusal().map(RefusalPhase::name),
            states: states.map(|state| state_report(state, scripts)).collect(),
            rows: sinks.iter().map(|rows| wrong_rows(new_script, rows)).collect(),
            sinks,
            decision,
        }
    }
}

/// Returns a warning if the job's Kubernetes manifest upgrades without a savepoint.
pub(crate) fn stateless_warning(new: &Scenario) -> Option<String> {
    let manifest = new.origin.script()?.stateless_manifest()?;
    Some(format!("the upgradeMode of {manifest} is stateless: the new job starts without state"))
}

fn warnings(findings: &UpgradeFindings, scripts: [&ScenarioScript; 2]) -> Vec<String> {
    let mut notes = Vec::new();
    for (script, error) in scripts.iter().zip(&findings.input_errors) {
        let Some(error) = error else { continue };
        let remedy = "Give records for both jobs with --input.";
        notes.push(format!("{} fails on the input: {error}. {remedy}", script.file));
    }
    if !findings.changed_options.is_empty() {
        let tables = findings.changed_options.iter().map(|(table, keys)| {
            format!("{table} ({})", Vec::from_iter(keys.iter().cloned()).join(", "))
        });
        let tables = Vec::from_iter(tables).join(", ");
        notes.push(format!("Changed options of {tables}, which Flink does not check."));
    }
    if findings.attempts.iter().any(|attempt| attempt.has_inexact_rows) {
        notes.push("Flink's wrong rows can differ from these: it stores different values.".into());
    }
    notes
}

fn has_several_jobs(parsed: &ScenarioScript) -> bool {
    parsed.unplanned.is_none()
        && parsed.script().outputs().windows(2).any(|pair| pair[0].statement != pair[1].statement)
}

/// Returns the warnings and assumptions that the short report shows too.
fn brief(findings: &UpgradeFindings, scripts: [&ScenarioScript; 2]) -> Vec<(NoteKind, String)> {
    let mut assumed = "the rules of Flink 2.3".to_string();
    if findings.flink.is_some() {
        assumed += " for the state of connectors";
    }
    if findings.attempts.iter().any(|attempt| attempt.is_unmodelled) {
        assumed =
            "sources resume, and sinks are compatible; only rows show a changed meaning of state"
                .into();
    }
    if !findings.unrecorded.is_empty() {
        let features = plural(findings.unrecorded.len() as u64, "feature");
        assumed += &format!(", also for {features} not tested against Flink (-v)");
    }
    if findings.flink.is_some() && scripts.into_iter().any(has_several_jobs) {
        assumed += "; all INSERTs are one job";
    }
    let [_, new] = scripts;
    let warnings = warnings(findings, scripts).into_iter().map(|text| (NoteKind::Warning, text));
    warnings
        .chain([(NoteKind::Assumed, assumed)])
        .chain(script_notes::brief(new, &[ScriptNoteKind::Stub], &[]))
        .collect()
}

/// Returns the paragraphs of the verbose section "Notes".
fn notes(
    findings: &UpgradeFindings,
    scripts: [&ScenarioScript; 2],
    input: &UpgradeInput,
) -> Vec<String> {
    let basis =
        findings.flink.as_ref().map_or("By the rules of Flink 2.3", |_| "With a real savepoint");
    let (before, after) = (plural(input.stop as u64, "record"), input.records.len() - input.stop);
    let mut notes = vec![format!("{basis}, with {before} before the stop and {after} after it.")];
    if !findings.unrecorded.is_empty() {
        let names = findings.unrecorded.join(", ");
        notes.push(format!("Assumed, never verified in an upgrade on a real Flink: {names}."));
    }
    let script_notes = scripts.iter().flat_map(|parsed| parsed.notes());
    let shown = script_notes.filter(|note| note.kind != ScriptNoteKind::PassedOver);
    // The limits of simulated clusters do not apply to Flink's graph.
    let shown = shown.filter(|note| note.kind != ScriptNoteKind::Cut);
    notes.extend(shown.map(|note| note.text.clone()).collect::<BTreeSet<_>>());
    if !findings.passed_over.is_empty() {
        notes.push(format!("Settings without effect here: {}.", findings.passed_over.join(", ")));
    }
    notes
}

impl UpgradeReport {
    /// Keeps only the first `SAMPLE_ROWS` missing and unexpected rows of each sink.
    pub(crate) fn with_samples(mut self) -> UpgradeReport {
        for sink in self.starts.iter_mut().flat_map(|start| &mut start.sinks) {
            sink.unexpected.first.truncate(SAMPLE_ROWS);
            sink.missing.first.truncate(SAMPLE_ROWS);
        }
        self
    }

    pub(crate) fn new(
        scripts: [&ScenarioScript; 2],
        input: &UpgradeInput,
        findings: &Result<UpgradeFindings, UpgradeObstacle>,
        allowed: &[UpgradeAllowance],
    ) -> UpgradeReport {
        let starts = match findings {
            Ok(findings) => findings
                .attempts
                .iter()
                .map(|attempt| StartReport::new(attempt, allowed, findings, scripts))
                .collect(),
            Err(obstacle) => vec![StartReport::inconclusive(match obstacle {
                UpgradeObstacle::Batch => "a batch job has no savepoints".into(),
                UpgradeObstacle::Uids => {
                    "'table.exec.uid.generation' = 'ALWAYS' is not modelled".into()
                }
                UpgradeObstacle::Setting(key) => format!("a change of '{key}' is not modelled"),
                UpgradeObstacle::Plan(error) | UpgradeObstacle::Host(error) => error.clone(),
            })],
        };
        UpgradeReport {
            old: scripts[0].file.clone(),
            new: scripts[1].file.clone(),
            flink: findings.as_ref().ok().and_then(|findings| findings.flink.clone()),
            records_before: input.stop,
            records_after: input.records.len() - input.stop,
            starts,
            chains: findings.as_ref().map(|findings| findings.chains.clone()).unwrap_or_default(),
            brief: findings.as_ref().map_or(Vec::new(), |findings| brief(findings, scripts)),
            notes: findings.as_ref().map_or(Vec::new(), |findings| notes(findings, scripts, input)),
        }
    }
}
