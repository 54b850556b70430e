//! The verdict on a Java job of Flink. The other checkers have judged the cluster around its
//! operators; the host compares the results of the operators themselves.

use std::collections::BTreeMap;

use stormglass_flink_host::chain::job_of;
use stormglass_flink_host::cluster::ClusterHost;
use stormglass_flink_host::delays::RestoreDelay;
use stormglass_flink_host::diagnosis::{self, Diagnosis, Mistake, ReleasedRows};
use stormglass_flink_host::graph::{Chain, JobSink, JobSinkKind};
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_rules::options::table::PARALLELISM;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Guarantee, JarSettings, Operation, Scenario};
use stormglass_inputs::rows::PublishedRow;
use stormglass_runner::difference::count_rows;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation, WrongRows};

use super::cluster::SimulatedCluster;
use super::inspect::endless::{SpareTasks, add_stuck_rows, states_partitions};
use super::savepoint::start_effects;
use super::savepoint::state_match::hosted_state;
use super::setup::Setup;
use crate::outcome::assumptions::Assumed;
use crate::outcome::fates::{Fate, FateEffect, FateRule};
use crate::outcome::rows::{RowRecording, SinkRows};
use crate::outcome::{Cause, RunOutcome, UpgradeEffect, Why};

/// Adds the check `same-rows` to an outcome, and a finding if that does not pass. Returns the
/// fates of late rows.
pub(super) fn judge(cluster: &SimulatedCluster, outcome: &mut RunOutcome) -> Vec<Fate> {
    let mut late = Vec::new();
    let Some(host) = &cluster.world.watcher().host else { return late };
    update_states(cluster, host, outcome);
    let scenario = &cluster.setup.scenario;
    let has_meaning = scenario.is_hosted_script() && scenario.lack_of_meaning().is_none();
    let job = job_of(&cluster.setup.topology).expect("a host has a job");
    add_assumptions(scenario, job, &mut outcome.assumptions);
    let result = diagnose(host, has_meaning, outcome).and_then(|all| {
        all.into_iter().for_each(|found| apply(found, &cluster.setup, job, &mut late, outcome));
        outcome.unjudged().map_or(Ok(()), |_| Err(Skipped::AlreadyDecided))
    });
    let may_change = scenario.is_hosted_script() || scenario.allows(Operation::UPGRADE_HAZARD);
    if result == Err(Skipped::Upgraded) && !may_change && outcome.findings.is_empty() {
        for found in diagnosis::of_upgrade(host) {
            apply(found, &cluster.setup, job, &mut late, outcome);
        }
    }
    let is_asked = |jar: &JarSettings| {
        jar.restore_delay != RestoreDelay::None
            && scenario.origin.as_written().has_key("topology.jar.restore-delay")
    };
    let note = match host.delay_note() {
        Some(note) => (!outcome.findings.is_empty()).then_some(note),
        None => scenario.topology.jar.iter().any(is_asked).then(|| {
            "topology.jar.restore-delay had no effect: no restore had such a time to wait for"
                .into()
        }),
    };
    if let Some(note) = note {
        let component = Name(job.graph.name.clone());
        outcome.warnings.push(Warning::Program { component, note: UserText(note) });
    }
    for rows in outcome.rows.iter_mut().filter(|_| cluster.setup.record.rows == RowRecording::All) {
        rows.read_back = read_back(cluster, rows);
    }
    if !has_meaning {
        outcome.checks.push(CheckFacts::new(CheckKind::SameRows, result));
    }
    late
}

/// Returns the count of each row in the table of a sink, if a real connector writes it.
pub(super) fn read_back(
    cluster: &SimulatedCluster,
    rows: &SinkRows,
) -> Option<BTreeMap<PublishedRow, i64>> {
    let texts = cluster.world.watcher().host.as_ref()?.table(&rows.sink)?;
    Some(count_rows(texts.iter().map(|text| PublishedRow {
        values: [text.as_str().into()].into(),
        fields: rows.fields.clone().into(),
    })))
}

fn add_assumptions(scenario: &Scenario, job: &LoadedJob, all: &mut Vec<Assumed>) {
    let graph = &job.graph;
    all.extend(graph.assumptions.iter().cloned().map(|condition| Assumed::Setting { condition }));
    if scenario.is_hosted_script() {
        return;
    }
    if graph.checkpoint_interval_ms.is_none() && !scenario.decides_checkpoints() {
        all.push(Assumed::Setting { condition: "your cluster enables checkpoints".into() });
    }
    for source in graph.chains.iter().filter_map(|chain| chain.source.as_ref()) {
        all.extend(source.is_stand_in.then(|| Assumed::Source { source: source.name.clone() }));
    }
    for JobSink { name, kind, .. } in &graph.sinks {
        let reason = (*kind == JobSinkKind::KafkaNoGuarantee).then_some(
            "with DeliveryGuarantee.NONE it does not flush at a checkpoint, so a failure can lose \
             rows; set AT_LEAST_ONCE",
        );
        if reason.is_some() || job.spec.replaced.contains(name) {
            all.push(Assumed::Sink { sink: name.clone(), reason: reason.map(String::from) });
        }
    }
}

/// Marks the states of an upgrade as kept that the new job has asked for while it ran.
fn update_states(cluster: &SimulatedCluster, host: &ClusterHost, outcome: &mut RunOutcome) {
    let Some(facts) = outcome.upgrades.last_mut().filter(|facts| facts.has_started) else { return };
    let is_open = |effect| matches!(effect, UpgradeEffect::Unknown | UpgradeEffect::Lost);
    if facts.states.iter().any(|state| is_open(state.effect))
        && let Some(old) = cluster.setup.old_run()
        && let Some(job) = job_of(&cluster.setup.topology)
    {
        match host.session.match_states(job) {
            Ok(all) => {
                // A job that has started has ignored each unclaimed state.
                facts.states = all.into_iter().map(|one| hosted_state(one, true)).collect();
                start_effects::add_to(&mut facts.states, &old.effects);
            }
            Err(failure) => outcome.warnings.push(Warning::Program {
                component: Name(job.graph.name.clone()),
                note: UserText(format!("the states that it has used are not known: {failure}")),
            }),
        }
    }
}

/// The rows of a script that `has_meaning` have been compared with that.
fn diagnose(
    host: &ClusterHost,
    has_meaning: bool,
    outcome: &RunOutcome,
) -> Result<Vec<Diagnosis>, Skipped> {
    let in_graph = diagnosis::unstable_key(host).or_else(|| diagnosis::failing_transactions(host));
    if let Some(mistake) = in_graph.filter(|_| outcome.violations().is_empty()) {
        Ok(vec![Diagnosis::Mistake(mistake)])
    } else if host.session.has_changed_job() {
        Err(Skipped::Upgraded)
    } else if outcome.code_failure().is_some() {
        Ok(vec![Diagnosis::Mistake(diagnosis::of_exception(host).ok_or(Skipped::AlreadyDecided)?)])
    } else if has_meaning || !outcome.findings.is_empty() {
        Err(Skipped::AlreadyDecided)
    } else if !host.has_read_all() {
        Err(Skipped::Unfinished)
    } else {
        Ok(diagnosis::of_results(host))
    }
}

fn apply(
    found: Diagnosis,
    setup: &Setup,
    job: &LoadedJob,
    late: &mut Vec<Fate>,
    outcome: &mut RunOutcome,
) {
    let Setup { scenario, topology, .. } = setup;
    match found {
        Diagnosis::Remark { sink, text } => {
            outcome.warnings.push(Warning::Program { component: Name(sink), note: UserText(text) });
        }
        Diagnosis::Volatile { sink, parts } => {
            outcome.assume(Assumed::Volatile { sink, parts: Vec::from_iter(parts) });
        }
        Diagnosis::Continues { sink, cause } => outcome.assume(Assumed::OpenRows { sink, cause }),
        Diagnosis::Unread { sink, reason } => {
            outcome.assume(Assumed::Sink { sink, reason: Some(reason) })
        }
        Diagnosis::Released(ReleasedRows { sink, rows, all }) => {
            outcome.assume(Assumed::EndOfInput { sink, rows, all });
        }
        Diagnosis::NoWatermarks { chain, rows } => {
            let cause = format!(
                "{} emits records but no watermark; give it a WatermarkStrategy that emits some",
                job.graph.chains[chain].operators[0].label
            );
            add_stuck_rows(scenario, rows, cause, outcome);
        }
        Diagnosis::SpareTasks { chain, rows } => {
            let Chain { name, parallelism: tasks, source, .. } = &job.graph.chains[chain];
            let source = source.as_ref().map_or(name, |source| &source.name);
            let inputs = topology.find(name).into_iter().flat_map(|bolt| &bolt.inputs);
            let mut readers = inputs.map(|input| topology.component(input.from));
            let is_stated = readers.all(|spout| states_partitions(scenario, spout))
                && (*tasks != Chain::DEFAULT_PARALLELISM
                    || job.spec.options.contains_key(PARALLELISM));
            SpareTasks { source, tasks: *tasks, is_stated }.judge(scenario, rows, outcome);
        }
        Diagnosis::Late { chain, rows } => {
            let place = &job.graph.chains[chain].name;
            let detail = Some("Flink drops them without any fault".into());
            late.push(Fate {
                detail,
                ..Fate::new(FateRule::LateRows, FateEffect::Lost, place, rows)
            });
        }
        Diagnosis::Damage { sink, counts, has_committer, mistake } => {
            // A guarantee that follows from another sink says nothing about this one.
            let stated =
                scenario.origin.as_written().has_key("guarantee").then_some(scenario.guarantee);
            let promise = if has_committer { Some(Guarantee::ExactlyOnce) } else { stated };
            let refused =
                outcome.fates.judge_rows(&scenario.allow_hazards, &sink, promise, counts, None);
            let names = Vec::from_iter(refused.iter().map(|rule| format!("{rule}:{sink}")));
            if !names.is_empty() {
                report(mistake, &names, outcome);
            }
        }
        Diagnosis::Mistake(mistake) => report(mistake, &[], outcome),
        Diagnosis::Undecided(why) => {
            outcome.findings.doubt(Cause::Undecided, Why::RowsNotComparable { why: UserText(why) });
        }
    }
}

/// Adds a violation. `allowances` are the names that together accept it, if any do.
fn report(mistake: Mistake, allowances: &[String], outcome: &mut RunOutcome) {
    let Mistake { chain, operator, cause, mut effect, steps, rows } = mistake;
    let rows = rows.into_iter().map(|(row, copies)| (vec![row.as_str().into()], copies));
    let example = WrongRows(rows.collect());
    if !allowances.is_empty() {
        effect += &format!(". `--allow {}` accepts that", allowances.join(","));
    }
    let [operator, mistake, effect, steps] =
        [operator, cause, effect, steps.join("\n")].map(UserText);
    outcome.findings.violations.push(Violation {
        subject: Subject::Component(Name(chain)),
        finding: Finding::OperatorDiverged { operator, mistake, effect, steps, example },
        at: outcome.ended,
        events: Vec::new(),
    });
}
