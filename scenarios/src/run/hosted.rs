//! The verdict on a Java job of Flink. The other checkers have judged the cluster around its
//! operators; the host compares the results of the operators themselves.

use stormglass_flink_host::chain::job_of;
use stormglass_flink_host::cluster::ClusterHost;
use stormglass_flink_host::diagnosis::{self, Diagnosis, Mistake};
use stormglass_format::budget::Name;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation};

use super::cluster::SimulatedCluster;
use super::savepoint::start_effects;
use super::savepoint::state_match::hosted_state;
use crate::outcome::{Cause, RunOutcome, UpgradeEffect, Verdict, Why};

/// Adds the check `same-rows` to an outcome, and changes its verdict if that does not pass.
pub(super) fn judge(cluster: &SimulatedCluster, outcome: &mut RunOutcome) {
    let Some(host) = &cluster.world.watcher().host else { return };
    update_states(cluster, host, outcome);
    let scenario = &cluster.setup.scenario;
    let has_meaning = scenario.is_hosted_script() && scenario.lack_of_meaning().is_none();
    let result =
        diagnose(host, has_meaning, outcome).and_then(|diagnosis| apply(diagnosis, outcome));
    for condition in job_of(&cluster.setup.topology).iter().flat_map(|job| &job.graph.assumptions) {
        outcome.warnings.push(Warning::SettingAssumed { condition: UserText(condition.clone()) });
    }
    let is_silent = job_of(&cluster.setup.topology)
        .is_some_and(|job| job.graph.checkpoint_interval_ms.is_none());
    if is_silent && !scenario.is_hosted_script() && !scenario.decides_checkpoints() {
        let condition = UserText("your cluster enables checkpoints".into());
        outcome.warnings.push(Warning::SettingAssumed { condition });
    }
    if has_meaning {
        return;
    }
    outcome.checks.push(CheckFacts::new(CheckKind::SameRows, result));
    if outcome.verdict == Verdict::Holds && host.has_read_all() && !host.session.has_rows() {
        let sink = cluster.setup.topology.sinks().next().map_or("", |sink| &sink.name);
        let why = Why::NoRows { records: outcome.input.records, sink: Name(sink.into()) };
        outcome.verdict = Verdict::not_judged(Cause::Undecided, why);
    }
}

/// Marks the states of an upgrade as kept that the new job has asked for while it ran.
fn update_states(cluster: &SimulatedCluster, host: &ClusterHost, outcome: &mut RunOutcome) {
    let Some(facts) = outcome.upgrades.last_mut().filter(|facts| facts.has_started) else { return };
    let is_open = |effect| matches!(effect, UpgradeEffect::Unknown | UpgradeEffect::Lost);
    if host.session.has_changed_job()
        && facts.states.iter().any(|state| is_open(state.effect))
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
) -> Result<Diagnosis, Skipped> {
    let fails = |why: &Why| matches!(why, Why::RecordFails { .. } | Why::BoltFails { .. });
    let in_graph = diagnosis::unstable_key(host).or_else(|| diagnosis::failing_transactions(host));
    if let Some(mistake) = in_graph.filter(|_| outcome.violations().is_empty()) {
        Ok(Diagnosis::Mistake(mistake))
    } else if host.session.has_changed_job() {
        Err(Skipped::Upgraded)
    } else if outcome.unjudged().is_some_and(|unjudged| fails(&unjudged.why)) {
        diagnosis::of_exception(host).map(Diagnosis::Mistake).ok_or(Skipped::AlreadyDecided)
    } else if has_meaning || outcome.verdict != Verdict::Holds {
        Err(Skipped::AlreadyDecided)
    } else if !host.has_read_all() {
        Err(Skipped::Unfinished)
    } else {
        Ok(diagnosis::of_results(host))
    }
}

fn apply(diagnosis: Diagnosis, outcome: &mut RunOutcome) -> Result<(), Skipped> {
    match diagnosis {
        Diagnosis::Same(remarks) => {
            outcome.warnings.extend(remarks.into_iter().map(|remark| {
                let (sink, text) = (Name(remark.sink), UserText(remark.text));
                match remark.ends_guarantee {
                    true => Warning::GuaranteeEndsAtSink { sink, why: text },
                    false => Warning::Program { component: sink, note: text },
                }
            }));
        }
        Diagnosis::Mistake(Mistake { chain, operator, cause, effect, steps }) => {
            let [operator, mistake, effect, steps] =
                [operator, cause, effect, steps.join("\n")].map(UserText);
            let violation = Violation {
                subject: Subject::Component(Name(chain)),
                finding: Finding::OperatorDiverged { operator, mistake, effect, steps },
                at: outcome.ended,
                events: Vec::new(),
            };
            outcome.verdict = Verdict::Broken { violations: vec![violation] };
        }
        Diagnosis::Undecided(why) => {
            let why = Why::RowsNotComparable { why: UserText(why) };
            outcome.verdict = Verdict::not_judged(Cause::Undecided, why);
            return Err(Skipped::AlreadyDecided);
        }
    }
    Ok(())
}
