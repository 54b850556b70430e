//! The verdict on a Java job of Flink. The other checkers have judged the cluster around its
//! operators; the host compares the results of the operators themselves.

use stormglass_flink_host::chain::job_of;
use stormglass_flink_host::cluster::ClusterHost;
use stormglass_flink_host::delays::RestoreDelay;
use stormglass_flink_host::diagnosis::{self, Diagnosis, Mistake, ReleasedRows};
use stormglass_flink_host::graph::{Chain, JobSink, JobSinkKind};
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::{StateFate, StateMatch};
use stormglass_flink_rules::options::table::PARALLELISM;
use stormglass_format::budget::Name;
use stormglass_format::host::Hosting;
use stormglass_format::scenario::{Guarantee, Operation, Scenario};
use stormglass_scenarios::outcome::assumptions::Assumed;
use stormglass_scenarios::outcome::fates::{Fate, FateEffect, FateRule};
use stormglass_scenarios::outcome::{Cause, RunOutcome, UpgradeEffect, UpgradedState, Why};
use stormglass_scenarios::run::host::EndedRun;
use stormglass_scenarios::run::{self, Setup, SpareTasks, add_stuck_rows, states_partitions};
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation, WrongRows};

use crate::settings::JarSettings;

/// Adds the check `same-rows` to an outcome, and a finding if that does not pass.
pub(crate) fn judge(host: &ClusterHost, run: &mut EndedRun<'_>, outcome: &mut RunOutcome) {
    update_states(run, host, outcome);
    let (setup, late) = (run.setup(), &mut run.late_rows);
    let scenario = &setup.scenario;
    let has_meaning = scenario.hosting() == Hosting::Script && scenario.lack_of_meaning().is_none();
    let job = job_of(&setup.topology).expect("a host has a job");
    add_assumptions(scenario, job, &mut outcome.assumptions);
    let result = diagnose(host, has_meaning, outcome).and_then(|all| {
        all.into_iter().for_each(|found| apply(found, setup, job, late, outcome));
        outcome.unjudged().map_or(Ok(()), |_| Err(Skipped::AlreadyDecided))
    });
    let may_change =
        scenario.hosting() == Hosting::Script || scenario.allows(Operation::UPGRADE_HAZARD);
    if result == Err(Skipped::Upgraded) && !may_change && outcome.findings.is_empty() {
        for found in diagnosis::of_upgrade(host) {
            apply(found, setup, job, late, outcome);
        }
    }
    let is_asked = scenario.origin.as_written().has_key("topology.jar.restore-delay")
        && JarSettings::of(scenario).is_ok_and(|jar| jar.restore_delay != RestoreDelay::None);
    let note = match host.delay_note() {
        Some(note) => (!outcome.findings.is_empty()).then_some(note),
        None => is_asked.then(|| {
            "topology.jar.restore-delay had no effect: no restore had such a time to wait for"
                .into()
        }),
    };
    if let Some(note) = note {
        let component = Name(job.graph.name.clone());
        outcome.warnings.push(Warning::Program { component, note: UserText(note) });
    }
    if !has_meaning {
        outcome.checks.push(CheckFacts::new(CheckKind::SameRows, result));
    }
}

fn add_assumptions(scenario: &Scenario, job: &LoadedJob, all: &mut Vec<Assumed>) {
    let graph = &job.graph;
    all.extend(graph.assumptions.iter().cloned().map(|condition| Assumed::Setting { condition }));
    if scenario.hosting() == Hosting::Script {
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

/// Returns the effect of an upgrade on a state of a jar.
pub(crate) fn hosted_state(found: StateMatch, ignores_unclaimed: bool) -> UpgradedState {
    let effect = match found.fate {
        StateFate::Kept => UpgradeEffect::Kept,
        StateFate::Unknown => UpgradeEffect::Unknown,
        StateFate::New => UpgradeEffect::New,
        StateFate::Incompatible => UpgradeEffect::RefusedAtTaskStart,
        StateFate::Unclaimed if !ignores_unclaimed => UpgradeEffect::RefusedAtSubmission,
        StateFate::Unclaimed | StateFate::Unused => UpgradeEffect::Lost,
    };
    UpgradedState { component: found.operator, state: found.state, effect, reason: found.reason }
}

/// Marks the states of an upgrade as kept that the new job has asked for while it ran.
fn update_states(run: &EndedRun<'_>, host: &ClusterHost, outcome: &mut RunOutcome) {
    let Some(facts) = outcome.upgrades.last_mut().filter(|facts| facts.has_started) else { return };
    let is_open = |effect| matches!(effect, UpgradeEffect::Unknown | UpgradeEffect::Lost);
    if facts.states.iter().any(|state| is_open(state.effect))
        && let Some(job) = job_of(&run.setup().topology)
    {
        match host.session.match_states(job) {
            Ok(all) => {
                // A job that has started has ignored each unclaimed state.
                facts.states = all.into_iter().map(|one| hosted_state(one, true)).collect();
                run.add_start_effects(&mut facts.states);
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
            add_stuck_rows(scenario, released(rows), cause, outcome);
        }
        Diagnosis::SpareTasks { chain, rows } => {
            let Chain { name, parallelism: tasks, source, .. } = &job.graph.chains[chain];
            let source = source.as_ref().map_or(name, |source| &source.name);
            let inputs = topology.find(name).into_iter().flat_map(|bolt| &bolt.inputs);
            let mut readers = inputs.map(|input| topology.component(input.from));
            let is_stated = readers.all(|spout| states_partitions(scenario, spout))
                && (*tasks != Chain::DEFAULT_PARALLELISM
                    || job.spec.options.contains_key(PARALLELISM));
            SpareTasks { source, tasks: *tasks, is_stated }.judge(
                scenario,
                released(rows),
                outcome,
            );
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

fn released(ReleasedRows { sink, rows, all }: ReleasedRows) -> run::ReleasedRows {
    run::ReleasedRows { sink, rows, all }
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
