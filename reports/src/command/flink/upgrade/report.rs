//! The verdict on an upgrade, and the sentences for its findings.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_api::value::Value;
use stormglass_flink::upgrade::{
    RefusalPhase, RestoreAttempt, SinkChanges, StateEffect, StateFinding, UpgradeCause,
    UpgradeFindings, UpgradeInput, UpgradeObstacle,
};
use stormglass_format::scenario::ScenarioScript;
use stormglass_sql::ScriptNoteKind;

use crate::command::result::ExitStatus;
use crate::text::words::plural;

/// Maximum number of rows that are shown per sink and job.
const SHOWN_ROWS: usize = 3;

#[derive(Debug, Serialize)]
pub(super) struct UpgradeReport {
    pub(super) old: String,
    pub(super) new: String,
    pub(super) records_before: usize,
    pub(super) records_after: usize,
    /// The first start decides the exit code.
    pub(super) starts: Vec<StartReport>,
    /// The chains of operators of the old and of the new job.
    pub(super) chains: [Vec<Vec<&'static str>>; 2],
    pub(super) notes: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct StartReport {
    pub(super) ignore_unclaimed_state: bool,
    pub(super) verdict: &'static str,
    pub(super) sentence: String,
    pub(super) phase: Option<&'static str>,
    pub(super) states: Vec<StateReport>,
    pub(super) sinks: Vec<SinkDifference>,
    #[serde(skip)]
    pub(super) exit: ExitStatus,
}

#[derive(Debug, Serialize)]
pub(super) struct StateReport {
    pub(super) operator: String,
    pub(super) states: Vec<&'static str>,
    pub(super) file: String,
    pub(super) line: usize,
    pub(super) effects: Vec<EffectReport>,
}

#[derive(Debug, Serialize)]
pub(super) struct EffectReport {
    pub(super) effect: &'static str,
    pub(super) harmful: bool,
    pub(super) why: String,
}

/// The changes that only the upgraded job writes to a sink, and those that it does not write.
#[derive(Debug, Serialize)]
pub(super) struct SinkDifference {
    pub(super) sink: String,
    /// Whether these are rows of the final table, which includes what the old job wrote.
    pub(super) is_final_table: bool,
    pub(super) columns: Vec<String>,
    pub(super) unexpected: ChangeSample,
    pub(super) missing: ChangeSample,
}

#[derive(Debug, Serialize)]
pub(super) struct ChangeSample {
    pub(super) count: usize,
    pub(super) first: Vec<Vec<String>>,
}

/// Returns the changes of a sink that `others` lacks. The sample prefers new rows to retractions.
fn surplus(sink: &str, own: &SinkChanges, others: &SinkChanges) -> ChangeSample {
    let mut counts = BTreeMap::<_, i64>::new();
    others.get(sink).into_iter().flatten().for_each(|row| *counts.entry(row).or_default() += 1);
    let mut rows = Vec::from_iter(own.get(sink).into_iter().flatten());
    rows.retain(|row| *counts.entry(*row).and_modify(|left| *left -= 1).or_insert(-1) < 0);
    rows.sort_by_key(|row| row[0].as_str() == Some("-U"));
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), String::from);
    let first = rows.iter().take(SHOWN_ROWS).map(|row| row.iter().map(text).collect());
    ChangeSample { count: rows.len(), first: first.collect() }
}

fn differences(
    script: &ScenarioScript,
    got: &SinkChanges,
    expected: &SinkChanges,
) -> Vec<SinkDifference> {
    let outputs = script.script().outputs().into_iter();
    let sinks: BTreeMap<_, _> = outputs.map(|output| (output.sink, output.columns)).collect();
    let all = sinks.into_iter().map(|(sink, columns)| SinkDifference {
        sink: sink.into(),
        is_final_table: false,
        columns: columns.into_iter().map(|(name, _)| name).collect(),
        unexpected: surplus(sink, got, expected),
        missing: surplus(sink, expected, got),
    });
    all.filter(|difference| difference.unexpected.count + difference.missing.count > 0).collect()
}

fn why(effect: StateEffect, cause: &UpgradeCause) -> String {
    use UpgradeCause::*;
    let records = |count: &usize| plural(*count as u64, "record");
    match cause {
        Unclaimed | Unread(_) if effect == StateEffect::Dropped => {
            "nothing reads this state, and no result needs it".into()
        }
        Unclaimed => "no operator of the new job has its id".into(),
        Unread(name) => format!("the new {name} has its id, but no state of this name"),
        MaxParallelism([old, new]) => format!("the maximum parallelism was {old} and is {new}"),
        Parallelism([most, new]) => format!("parallelism {new} exceeds the saved maximum, {most}"),
        Backend => "a native savepoint fits only its own state backend".into(),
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
            format!("the time to live of {} ends in the pause", plural(*keys as u64, "key"))
        }
        Drain => "open windows end at the stop, and begin again with only the new rows".into(),
    }
}

fn state_report(
    state: &StateFinding,
    files: [&str; 2],
    scripts: [&ScenarioScript; 2],
) -> StateReport {
    let report = |effect: StateEffect, why| EffectReport {
        effect: effect.name(),
        harmful: effect.is_harmful(),
        why,
    };
    let mut effects: Vec<_> =
        state.effects.iter().map(|(effect, cause)| report(*effect, why(*effect, cause))).collect();
    effects.extend(effects.is_empty().then(|| report(StateEffect::Kept, String::new())));
    let (side, table) = (usize::from(state.is_new), state.table.as_deref().unwrap_or_default());
    StateReport {
        operator: format!("{} {table}", state.operator).trim().into(),
        states: state.states.clone(),
        file: files[side].into(),
        line: scripts[side].line(&state.location),
        effects,
    }
}

impl StartReport {
    fn not_judged(sentence: String) -> StartReport {
        StartReport {
            ignore_unclaimed_state: false,
            verdict: "not judged",
            sentence,
            phase: None,
            states: Vec::new(),
            sinks: Vec::new(),
            exit: ExitStatus::CouldNotJudge,
        }
    }

    fn new(
        attempt: &RestoreAttempt,
        allowed: &[StateEffect],
        findings: &UpgradeFindings,
        files: [&str; 2],
        scripts: [&ScenarioScript; 2],
    ) -> StartReport {
        let against = |expected| Some(differences(scripts[1], attempt.outputs.as_ref()?, expected));
        let mut sinks = against(&findings.uninterrupted).unwrap_or_default();
        let tables = differences(scripts[1], &attempt.tables[0], &attempt.tables[1]);
        sinks.extend(
            tables
                .into_iter()
                .map(|difference| SinkDifference { is_final_table: true, ..difference }),
        );
        let restarted = findings.restarted.as_ref().and_then(against);
        let unexplained = sinks.iter().find(|difference| {
            let is_as_restart = restarted
                .as_ref()
                .is_some_and(|all| all.iter().all(|other| other.sink != difference.sink));
            !attempt.affected_sinks.contains(&difference.sink)
                && (difference.is_final_table || !is_as_restart)
        });
        let states = attempt.states.iter().chain(&attempt.sinks);
        let effects: BTreeSet<_> =
            states.clone().flat_map(|state| &state.effects).map(|effect| effect.0).collect();
        let harms = effects.iter().rev().filter(|effect| effect.is_harmful());
        let is_wrong = harms.clone().any(|effect| !allowed.contains(effect));
        let harms = Vec::from_iter(harms.map(|effect| effect.name())).join(", ");
        let has_no_rows = findings.uninterrupted.values().all(Vec::is_empty) && sinks.is_empty();
        let refused = |sentence: &str| ("refused", ExitStatus::Broken, sentence.to_string());
        let restores = |sentence: &str| ("restores", ExitStatus::Holds, sentence.to_string());
        let unknown =
            |sentence: &str| ("not judged", ExitStatus::CouldNotJudge, sentence.to_string());
        let (verdict, exit, sentence) = match attempt.refusal() {
            Some(RefusalPhase::Submission) => refused("Flink rejects the savepoint at submission"),
            Some(RefusalPhase::TaskStart) => {
                refused("the job is accepted, and fails at task start")
            }
            Some(RefusalPhase::Running) => {
                let error = attempt.failure.as_ref().map(|error| format!(": {error}"));
                refused(&format!(
                    "the job starts, and fails while running{}",
                    error.unwrap_or_default()
                ))
            }
            None if is_wrong => {
                let sentence = format!("Flink reports no error, but state is {harms}");
                ("wrong", ExitStatus::Broken, sentence)
            }
            None if attempt.outputs.is_none() => {
                unknown("the state fits, but the jobs did not run")
            }
            None if let Some(name) = &findings.replaced_function => {
                unknown(&format!("the class of `{name}` is replaced, and its state is unknown"))
            }
            None if let Some(name) = &findings.moved_table => unknown(&format!(
                "`{name}` has another address: the state fits only the same contents"
            )),
            None if let Some(difference) = unexplained => {
                unknown(&format!("rows of `{}` differ for an unknown reason", difference.sink))
            }
            None if !harms.is_empty() => restores(&format!("state is {harms}, which is allowed")),
            None if has_no_rows && findings.is_changed => {
                unknown("the changed job wrote no rows to compare; give records with --input")
            }
            None if effects.contains(&StateEffect::Stale) => {
                restores("nothing is lost, but the change applies only to new records")
            }
            None if has_no_rows => restores("all state fits; the job wrote no rows to compare"),
            None if sinks.is_empty() => restores("the rows equal those of an uninterrupted job"),
            None => restores(
                "rows differ only as after any restart (watermarks, clocks, random values)",
            ),
        };
        StartReport {
            ignore_unclaimed_state: attempt.ignores_unclaimed,
            verdict,
            sentence,
            phase: attempt.refusal().map(RefusalPhase::name),
            states: states.map(|state| state_report(state, files, scripts)).collect(),
            sinks,
            exit,
        }
    }
}

fn notes(
    findings: &UpgradeFindings,
    files: [&str; 2],
    scripts: [&ScenarioScript; 2],
) -> Vec<String> {
    let errors = files.iter().zip(&findings.input_errors);
    let mut notes = Vec::from_iter(errors.filter_map(|(file, error)| {
        let error = error.as_ref()?;
        Some(format!(
            "{file} fails on the input: {error}. Give records for both jobs with --input."
        ))
    }));
    for (table, keys) in &findings.changed_options {
        let keys = Vec::from_iter(keys.iter().cloned()).join(", ");
        notes.push(format!("Changed options of {table}, which Flink does not check: {keys}."));
    }
    if !findings.unrecorded.is_empty() {
        let names = findings.unrecorded.join(", ");
        notes.push(format!("Assumed, never recorded in an upgrade of a real Flink: {names}."));
    }
    if findings.attempts.iter().any(|attempt| attempt.has_inexact_rows) {
        notes.push("Flink's wrong rows can differ from these: it stores other values.".into());
    }
    let scripts = scripts.map(ScenarioScript::script);
    if scripts.iter().any(|script| {
        script.outputs().windows(2).any(|pair| pair[0].statement != pair[1].statement)
    }) {
        notes.push("All INSERTs of a script count as one job, as in a statement set.".into());
    }
    let all = scripts.iter().flat_map(|script| script.notes());
    let shown = all.filter(|note| note.kind != ScriptNoteKind::PassedOver);
    // The limits of simulated clusters do not apply to Flink's graph.
    let shown = shown.filter(|note| !note.text.contains("` is cut to "));
    notes.extend(shown.map(|note| note.text.clone()).collect::<BTreeSet<_>>());
    if !findings.passed_over.is_empty() {
        notes.push(format!("Settings without effect here: {}.", findings.passed_over.join(", ")));
    }
    notes
}

impl UpgradeReport {
    pub(super) fn new(
        files: [&str; 2],
        scripts: [&ScenarioScript; 2],
        input: &UpgradeInput,
        findings: &Result<UpgradeFindings, UpgradeObstacle>,
        allowed: &[StateEffect],
    ) -> UpgradeReport {
        let starts = match findings {
            Ok(all) => all
                .attempts
                .iter()
                .map(|attempt| StartReport::new(attempt, allowed, all, files, scripts))
                .collect(),
            Err(obstacle) => vec![StartReport::not_judged(match obstacle {
                UpgradeObstacle::Batch => "a batch job has no savepoints".into(),
                UpgradeObstacle::Uids => {
                    "'table.exec.uid.generation' = 'ALWAYS' is not modelled".into()
                }
                UpgradeObstacle::Setting(key) => format!("a change of '{key}' is not modelled"),
                UpgradeObstacle::Plan(error) => error.clone(),
            })],
        };
        UpgradeReport {
            old: files[0].into(),
            new: files[1].into(),
            records_before: input.stop,
            records_after: input.records.len() - input.stop,
            starts,
            chains: findings.as_ref().map(|findings| findings.chains.clone()).unwrap_or_default(),
            notes: findings.as_ref().map_or(Vec::new(), |findings| notes(findings, files, scripts)),
        }
    }
}
