//! Checks upgrades of SQL jobs: a job is stopped with a savepoint, and a changed job starts from
//! it.
//!
//! Flink 2.3 matches state by the position of an operator, and by the names and types of its
//! states. It never compares their meaning.
//!
//! `planner` derives Flink's operator `graph` from our plan, with the type and meaning of all state
//! fields. Each `version` of the job reads the `input` by a schedule. `restore` applies Flink's
//! checks, converts the state with `transfer`, and produces the `findings`. `sinks` checks the rows
//! that the old job has left. `verdict` derives the verdict from the findings. With `on_flink`, a
//! real Flink performs the restore.
//!
//! A review also compares the jobs without a savepoint: their `edits`, the `definitions` of their
//! sinks by a `normal_form` of their plans, and their `rows`.

use std::collections::BTreeSet;

use stormglass_flink_host::protocol::HostFailure;
use stormglass_flink_rules::options::table;
use stormglass_flink_rules::unsimulated::can_bear_on_result;
use stormglass_sql_plan::{Script, TableOption};

pub use self::findings::{
    RefusalPhase, RestoreAttempt, SinkChanges, StateEffect, StateFinding, UpgradeCause,
    UpgradeFindings,
};
pub use self::input::{GivenRecords, UpgradeInput};
pub use self::on_flink::HostedUpgrade;
pub use self::restore::UpgradeOptions;
use self::restore::restore;
pub use self::verdict::{ChangeSample, SinkDifference, StartFinding, UpgradeAllowance};
use self::version::{JobVersion, RunningJob, SinkBatchResult};

mod definitions;
pub mod edits;
mod findings;
mod graph;
mod input;
mod normal_form;
mod on_flink;
mod planner;
mod restore;
pub mod rows;
mod sinks;
mod transfer;
mod verdict;
mod version;

/// The reason why an upgrade cannot be tried.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum UpgradeObstacle {
    /// A batch job has no savepoints.
    Batch,
    /// The operators have generated uids, which are not modelled.
    Uids,
    /// This setting of Flink's planner differs, and is not modelled.
    Setting(String),
    /// A script has no plan, here or on Flink, with the error.
    Plan(String),
    /// A job has not run on Flink, with the reason.
    Host(String),
}

impl From<HostFailure> for UpgradeObstacle {
    fn from(failure: HostFailure) -> Self {
        UpgradeObstacle::Host(failure.to_string())
    }
}

/// Returns the `SET` statements whose options are not in the table of known Flink options.
fn passed_over(script: &Script) -> impl Iterator<Item = &TableOption> {
    script.settings().sets.iter().filter(|set| table::find(&set.key).is_none())
}

/// Returns the settings that can change Flink's graph or rows and are not modelled.
fn planner_settings(script: &Script) -> BTreeSet<(&String, &String)> {
    let sets = passed_over(script).filter(|TableOption { key, value, .. }| {
        key.starts_with("table.optimizer.")
            || key.starts_with("table.") && can_bear_on_result(key, value)
    });
    sets.map(|set| (&set.key, &set.value)).collect()
}

/// Returns the names of the operators in each chain.
fn chains(version: &JobVersion) -> Vec<Vec<&'static str>> {
    let (mut chains, mut chain_of) = (Vec::<Vec<_>>::new(), Vec::new());
    for operator in &version.graph {
        let chain = if operator.is_chained { chain_of[operator.inputs[0]] } else { chains.len() };
        chains.resize(chains.len().max(chain + 1), Vec::new());
        chains[chain].push(operator.kind.name());
        chain_of.push(chain);
    }
    chains
}

/// Returns the operators and connectors whose upgrade was never recorded on a real Flink, so that
/// their model is unverified.
fn unrecorded(version: &JobVersion) -> impl Iterator<Item = String> {
    version.graph.iter().filter(|operator| !operator.is_recorded).map(|operator| {
        let table = operator.table.filter(|_| operator.key.is_none());
        let connector = table.and_then(|at| version.job.tables[at].description.option("connector"));
        connector.map_or(operator.kind.name().into(), |name| format!("'connector' = '{name}'"))
    })
}

/// Finds the changes of operators and of the options of their tables.
fn compare_declarations(both: [&JobVersion; 2], findings: &mut UpgradeFindings) {
    let [old, new] = both.map(|job| &job.graph);
    findings.is_changed =
        old.len() != new.len() || old.iter().zip(new).any(|(before, after)| !before.is_like(after));
    let [old, new] = both.map(|version| {
        version.graph.iter().filter_map(|operator| {
            Some((operator, &version.job.tables[operator.table?].description))
        })
    });
    for (operator, after) in new {
        let same = old.clone().filter(|(earlier, before)| {
            earlier.kind == operator.kind
                && (before.name == after.name || before.place == after.place)
        });
        let Some((saved, before)) = same.min_by_key(|(_, before)| before.name != after.name) else {
            continue;
        };
        for key in edits::changed_options([before, after]) {
            let changed = findings.changed_options.entry(after.declared_name.clone()).or_default();
            changed.insert(key);
        }
        let needs_contents = saved.inputs.is_empty() || saved.reads_updates;
        if needs_contents && before.place == after.place && before.storage != after.storage {
            findings.moved_table = Some(after.declared_name.clone());
        }
    }
}

/// Checks the final tables of each attempt. `reference` is the uninterrupted job, which had written
/// `before` at the stop.
fn compare_with_batch_results(
    reference: &RunningJob<'_>,
    before: &SinkChanges,
    findings: &mut UpgradeFindings,
) {
    let mut batch_results = reference.batch_results().unwrap_or_default();
    let wrong = Vec::from_iter(
        batch_results
            .extract_if(.., |batch_result| !batch_result.allows(before, &findings.uninterrupted)),
    );
    if reference.flink.is_some() {
        let (built_in, no_changes) = (reference.own_changes(), SinkChanges::new());
        let defect = wrong
            .iter()
            .find(|wrong| built_in.iter().any(|built_in| wrong.allows(built_in, &no_changes)));
        findings.wrong_on_flink = defect.map(|wrong| wrong.sink.name.clone());
    } else if findings.violation.is_none() {
        findings.violation = wrong.iter().find_map(|wrong| reference.plan_defect(&wrong.sink.name));
    }
    batch_results.retain(SinkBatchResult::knows_all_rows);
    for attempt in &mut findings.attempts {
        let Some(outputs) = &attempt.outputs else { continue };
        let checked = batch_results.iter().map(|batch_result| {
            (batch_result.sink.name.clone(), batch_result.allows(&findings.before, outputs))
        });
        attempt.equals_batch_result = checked.collect();
    }
}

/// Plans both jobs. On Flink they need not be within the model.
fn versions(
    scripts: [&Script; 2],
    hosted: Option<&HostedUpgrade>,
) -> Result<[JobVersion; 2], UpgradeObstacle> {
    if scripts.iter().any(|script| script.settings().is_batch) {
        return Err(UpgradeObstacle::Batch);
    }
    let given = scripts.map(|script| graph::options(script.settings()));
    let has_uids = given.iter().any(|given| given.value(table::UID_GENERATION).is("always"));
    let settings = scripts.map(planner_settings);
    let changed = settings[0].symmetric_difference(&settings[1]).next();
    let obstacle = has_uids
        .then_some(UpgradeObstacle::Uids)
        .or(changed.map(|(key, _)| UpgradeObstacle::Setting(key.to_string())));
    let version = |side: usize| {
        let loaded = hosted.map(|hosted| &hosted.jobs[side]);
        let mut version =
            JobVersion::new(scripts[side], scripts, loaded).map_err(UpgradeObstacle::Plan)?;
        let Some(hosted) = hosted else { return obstacle.clone().map_or(Ok(version), Err) };
        version.is_modelled = hosted.is_planned && obstacle.is_none();
        Ok(version)
    };
    Ok([version(0)?, version(1)?])
}

/// Runs the old script until the stop, and the new one from its state.
///
/// # Errors
/// If the scripts are outside the model.
pub fn upgrade(
    scripts: [&Script; 2],
    input: &UpgradeInput,
    mut options: UpgradeOptions,
    hosted: Option<&HostedUpgrade>,
) -> Result<UpgradeFindings, UpgradeObstacle> {
    let ([old, new], mut findings) = (versions(scripts, hosted)?, UpgradeFindings::default());
    options.ignores_unclaimed |=
        graph::options(scripts[1].settings()).value(table::IGNORE_UNCLAIMED).is_true();
    findings.flink = hosted.map(|hosted| hosted.jobs[0].flink.version.clone());
    if new.is_modelled {
        findings.chains = [&old, &new].map(chains);
    }

    let mut stopped = RunningJob::new(&old, input.epoch);
    let old_outcome = stopped.read(input, input.stop);
    let old_outcome =
        old_outcome.and_then(|()| if options.drains { stopped.drain() } else { Ok(()) });
    findings.before = stopped.take_changes();

    // The reference is the new job, run from the first record.
    let mut reference = RunningJob::new(&new, input.epoch);
    let mut reference_before = SinkChanges::new();
    let mut new_outcome = reference.read(input, input.stop);
    let audit = reference.saved_audit();
    if new_outcome.is_ok() {
        // Also restart the unchanged new job from its own state, to tell the effects of any restart
        // from those of the upgrade.
        let undrained = UpgradeOptions { drains: false, ..options };
        let runs = true;
        let restart = restore(&reference, &new, &audit, input, undrained, runs)?;
        (findings.restarted, findings.violation) = (restart.outputs, restart.violation);
        reference_before = reference.take_changes();
        new_outcome = reference.finish(input).map(|changes| findings.uninterrupted = changes);
    }
    if let Some(failure) = stopped.host_failure.take().or(reference.host_failure.take()) {
        return Err(failure.into());
    }
    findings.input_errors =
        [old_outcome, new_outcome].map(|result| result.err().map(|error| error.0));

    if let Some(error) = hosted.and(findings.input_errors.iter().flatten().next()) {
        let remedy = "give records for both jobs with --input";
        return Err(UpgradeObstacle::Host(format!("Flink fails on the input: {error}; {remedy}")));
    }
    let runs = findings.input_errors == [None, None];
    findings.attempts.push(restore(&stopped, &new, &audit, input, options, runs)?);
    let has_unclaimed = new.is_modelled && !new.claims_all_of(&old)
        || hosted.is_some() && findings.attempts[0].refusal() == Some(RefusalPhase::Submission);
    if has_unclaimed {
        // Some state is unclaimed, so the other value of the option has another result.
        options.ignores_unclaimed = !options.ignores_unclaimed;
        findings.attempts.push(restore(&stopped, &new, &audit, input, options, runs)?);
    }
    // If the old job left other rows in an updating sink than the new job would have, compare the
    // final tables too.
    for (_, sink) in sinks::sinks(&new).filter(|(_, sink)| sink.has_updates && sink.place.is_some())
    {
        let (written, expected) = ((&old, &findings.before), (&new, &reference_before));
        if options.drains || sinks::table(sink, &[written]) == sinks::table(sink, &[expected]) {
            continue;
        }
        for attempt in &mut findings.attempts {
            let Some(outputs) = &attempt.outputs else { continue };
            let histories =
                [[written, (&new, outputs)], [expected, (&new, &findings.uninterrupted)]];
            for (tables, history) in attempt.tables.iter_mut().zip(histories) {
                tables.insert(sink.name.clone(), sinks::table(sink, &history));
            }
        }
    }
    findings.violation =
        stopped.violation().or_else(|| reference.violation()).or(findings.violation);
    if runs && hosted.is_none_or(|hosted| hosted.has_batch_result) {
        compare_with_batch_results(&reference, &reference_before, &mut findings);
    }
    compare_declarations([&old, &new], &mut findings);
    match hosted {
        Some(HostedUpgrade { jobs, .. }) => {
            findings.is_changed |= !new.is_modelled && jobs[0].spec != jobs[1].spec;
        }
        None => add_limits_of_model(scripts, [&old, &new], &mut findings),
    }
    Ok(findings)
}

/// Records what the model cannot decide: replaced function classes, unverified operators, and
/// settings that it ignores.
fn add_limits_of_model(
    scripts: [&Script; 2],
    [old, new]: [&JobVersion; 2],
    findings: &mut UpgradeFindings,
) {
    let [old_classes, classes] = scripts.map(|script| &script.functions);
    let replaced = old_classes.iter().find(|(name, class)| classes.get(*name) != Some(class));
    let has_state = old.graph.iter().any(|operator| operator.key.is_some());
    findings.replaced_function = replaced.filter(|_| has_state).map(|(name, _)| name.clone());
    let mut names: BTreeSet<String> = unrecorded(old).chain(unrecorded(new)).collect();
    names.extend(planner_settings(scripts[0]).iter().map(|(key, _)| format!("'{key}'")));
    let states = findings.attempts.iter().flat_map(|attempt| &attempt.states);
    let mut causes = states.flat_map(|state| &state.effects).map(|(_, cause)| cause);
    if causes.any(|why| matches!(why, UpgradeCause::GroupOffsets | UpgradeCause::LatestOffsets)) {
        names.insert("'scan.startup.mode'".into());
    }
    findings.unrecorded = names.into_iter().collect();
    let keys = scripts.into_iter().flat_map(passed_over).map(|set| set.key.clone());
    findings.passed_over = Vec::from_iter(BTreeSet::from_iter(keys));
}
