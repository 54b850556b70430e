//! Adds the host's diagnosis of a Flink job to the outcome of a run. The other checkers verify the
//! simulated cluster around the operators; the host compares the operators' own results.
//!
//! The host runs the job's real Flink operators in a JVM on behalf of the simulated tasks.

use stormglass_flink_host::chain::job_of;
use stormglass_flink_host::cluster::ClusterHost;
use stormglass_flink_host::delays::RestoreDelay;
use stormglass_flink_host::diagnosis::{self, Diagnosis, ReleasedRows, RootCause};
use stormglass_flink_host::graph::{Chain, JobSink, JobSinkKind};
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::{RestoreStatus, StateMatch};
use stormglass_flink_rules::options::table::PARALLELISM;
use stormglass_format::budget::Name;
use stormglass_format::host::Hosting;
use stormglass_format::scenario::{Guarantee, Operation, Scenario};
use stormglass_runner::difference::AnomalyCounts;
use stormglass_scenarios::excuses::comparison::{SameRowCount, SameWithoutRestores};
use stormglass_scenarios::outcome::assumptions::Assumed;
use stormglass_scenarios::outcome::record_outcomes::{OutcomeEffect, OutcomeRule, RecordOutcome};
use stormglass_scenarios::outcome::{Cause, RunOutcome, UpgradeEffect, UpgradedState, Why};
use stormglass_scenarios::run::host::EndedRun;
use stormglass_scenarios::run::{self, Setup, SpareTasks, add_stuck_rows, states_partitions};
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation, WrongRows};

use crate::settings::JarSettings;

/// Adds the check `same-rows` to an outcome, and a finding if that does not pass.
pub(crate) fn check_run(host: &ClusterHost, run: &mut EndedRun<'_>, outcome: &mut RunOutcome) {
    // A session that cannot answer has ended the run already.
    let called = host.session.called_systems().unwrap_or_default().into_iter();
    outcome.called_systems.extend(called.map(|(system, failed)| (system, failed.is_some())));
    // An operator is right to throw after a failed call. A bad record would fail again.
    let has_failed_call = outcome.called_systems.values().any(|has_failed| *has_failed);
    outcome.errors.retain(|facts| !has_failed_call || facts.times > 1);
    update_states(run, host, outcome);
    let (setup, late) = (run.setup(), &mut run.late_rows);
    let scenario = &setup.scenario;
    let has_batch_result =
        scenario.hosting() == Hosting::Script && scenario.why_no_batch_result().is_none();
    let job = job_of(&setup.topology).expect("a host has a job");
    add_assumptions(scenario, job, &mut outcome.assumptions);
    let result = diagnose(host, has_batch_result, outcome).and_then(|diagnoses| {
        diagnoses.into_iter().for_each(|diagnosed| apply(diagnosed, setup, job, late, outcome));
        outcome.inconclusive_reason().map_or(Ok(()), |_| Err(Skipped::AlreadyDecided))
    });
    // An upgraded job has no comparable rows, so diagnose the upgrade itself, unless its results
    // are allowed to change.
    let may_change =
        scenario.hosting() == Hosting::Script || scenario.allows(Operation::UPGRADE_HAZARD);
    if result == Err(Skipped::Upgraded) && !may_change && outcome.findings.is_empty() {
        for diagnosed in diagnosis::of_upgrade(host) {
            apply(diagnosed, setup, job, late, outcome);
        }
    }
    let asks_for_delay = scenario.origin.as_written().has_key("topology.jar.restore-delay")
        && JarSettings::of(scenario).is_ok_and(|jar| jar.restore_delay != RestoreDelay::None);
    let note = match host.delay_note() {
        Some(note) => (!outcome.findings.is_empty()).then_some(note),
        None => asks_for_delay.then(|| {
            "topology.jar.restore-delay had no effect: no restore had a timer, TTL or watermark to \
             wait for"
                .into()
        }),
    };
    if let Some(note) = note {
        let component = Name(job.graph.name.clone());
        outcome.warnings.push(Warning::UserCode { component, note: UserText(note) });
    }
    if !has_batch_result {
        outcome.checks.push(CheckFacts::new(CheckKind::SameRows, result));
    }
}

/// Adds what the verdict assumes without checking it: settings, stubbed sources, and sinks that are
/// replaced or give no guarantee.
fn add_assumptions(scenario: &Scenario, job: &LoadedJob, assumptions: &mut Vec<Assumed>) {
    let graph = &job.graph;
    assumptions
        .extend(graph.assumptions.iter().cloned().map(|condition| Assumed::Setting { condition }));
    if scenario.hosting() == Hosting::Script {
        return;
    }
    if graph.checkpoint_interval_ms.is_none() && !scenario.decides_checkpoints() {
        assumptions.push(Assumed::Setting { condition: "your cluster enables checkpoints".into() });
    }
    for source in graph.chains.iter().filter_map(|chain| chain.source.as_ref()) {
        if source.is_stub {
            assumptions.push(Assumed::Source { source: source.name.clone() });
        }
    }
    for JobSink { name, kind, .. } in &graph.sinks {
        let reason = (*kind == JobSinkKind::KafkaNoGuarantee).then_some(
            "with DeliveryGuarantee.NONE it does not flush at a checkpoint, so a failure can lose \
             rows; set AT_LEAST_ONCE",
        );
        if reason.is_some() || job.spec.replaced.contains(name) {
            assumptions
                .push(Assumed::Sink { sink: name.clone(), reason: reason.map(String::from) });
        }
    }
}

/// Returns the effect of an upgrade on a state of a jar.
pub(crate) fn hosted_state(state_match: StateMatch, ignores_unclaimed: bool) -> UpgradedState {
    let effect = match state_match.status {
        RestoreStatus::Kept => UpgradeEffect::Kept,
        RestoreStatus::Unknown => UpgradeEffect::Unknown,
        RestoreStatus::New => UpgradeEffect::New,
        RestoreStatus::Incompatible => UpgradeEffect::RefusedAtTaskStart,
        RestoreStatus::Unclaimed if !ignores_unclaimed => UpgradeEffect::RefusedAtSubmission,
        RestoreStatus::Unclaimed | RestoreStatus::Unused => UpgradeEffect::Lost,
    };
    UpgradedState {
        component: state_match.operator,
        state: state_match.state,
        effect,
        reason: state_match.reason,
    }
}

/// Marks the states of an upgrade as kept if the new job registered them while it ran.
fn update_states(run: &EndedRun<'_>, host: &ClusterHost, outcome: &mut RunOutcome) {
    let Some(facts) = outcome.upgrades.last_mut().filter(|facts| facts.has_started) else { return };
    let is_open = |effect| matches!(effect, UpgradeEffect::Unknown | UpgradeEffect::Lost);
    if facts.states.iter().any(|state| is_open(state.effect))
        && let Some(job) = job_of(&run.setup().topology)
    {
        match host.session.match_states(job) {
            Ok(matches) => {
                // If the job started, it ignored all unclaimed state.
                facts.states = matches
                    .into_iter()
                    .map(|state_match| hosted_state(state_match, true))
                    .collect();
                run.add_start_effects(&mut facts.states);
            }
            Err(failure) => outcome.warnings.push(Warning::UserCode {
                component: Name(job.graph.name.clone()),
                note: UserText(format!("the states that it has used are not known: {failure}")),
            }),
        }
    }
}

/// Diagnoses a run. If it `has_batch_result`, the script's rows were already compared with that.
fn diagnose(
    host: &ClusterHost,
    has_batch_result: bool,
    outcome: &RunOutcome,
) -> Result<Vec<Diagnosis>, Skipped> {
    let in_graph = diagnosis::unstable_key(host).or_else(|| diagnosis::failing_transactions(host));
    if let Some(root_cause) = in_graph
        && outcome.violations().is_empty()
    {
        Ok(vec![Diagnosis::Bug(root_cause)])
    } else if host.session.has_changed_job() {
        Err(Skipped::Upgraded)
    } else if outcome.code_failure().is_some() {
        Ok(vec![Diagnosis::Bug(diagnosis::of_exception(host).ok_or(Skipped::AlreadyDecided)?)])
    } else if has_batch_result || !outcome.findings.is_empty() {
        Err(Skipped::AlreadyDecided)
    } else if !host.has_read_all() {
        Err(Skipped::Unfinished)
    } else {
        Ok(diagnosis::of_results(host))
    }
}

/// Records one diagnosis in the outcome as a warning, an assumption, a violation or a reason to be
/// inconclusive. Rows that Flink dropped as late go to `late`.
fn apply(
    diagnosis: Diagnosis,
    setup: &Setup,
    job: &LoadedJob,
    late: &mut Vec<RecordOutcome>,
    outcome: &mut RunOutcome,
) {
    let Setup { scenario, topology, .. } = setup;
    match diagnosis {
        Diagnosis::Remark { sink, text } => {
            outcome
                .warnings
                .push(Warning::UserCode { component: Name(sink), note: UserText(text) });
        }
        Diagnosis::Volatile { sink, parts } => {
            outcome.assume(Assumed::Volatile { sink, parts: Vec::from_iter(parts) });
        }
        Diagnosis::Reordered { sink, counts, text } => {
            outcome.findings.evidence.add(SameWithoutRestores(Name(sink.clone())));
            report_rows(&sink, counts, &text, outcome);
            apply(Diagnosis::Remark { sink, text }, setup, job, late, outcome);
        }
        Diagnosis::OnlyCounted { sink, counts } => {
            let reason = "its rows differ from the fault-free run, possibly because of record \
                          order; only their number is checked";
            outcome.findings.evidence.add(SameRowCount(Name(sink.clone())));
            report_rows(&sink, counts, reason, outcome);
            outcome.assume(Assumed::Sink { sink, reason: Some(reason.into()) });
        }
        Diagnosis::Continues { sink, counts, cause, has_expired } => {
            outcome.findings.evidence.add(SameWithoutRestores(Name(sink.clone())));
            report_rows(&sink, counts, &cause, outcome);
            if has_expired {
                warn_of_expiry(sink.clone(), format!("its rows differ, because {cause}"), outcome);
            }
            outcome.assume(Assumed::OpenRows { sink, cause });
        }
        Diagnosis::Expires { sink, effect } => warn_of_expiry(sink, effect, outcome),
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
            SpareTasks { source, tasks: *tasks, is_stated }.check(
                scenario,
                released(rows),
                outcome,
            );
        }
        Diagnosis::Late { chain, rows } => {
            let place = &job.graph.chains[chain].name;
            let detail = Some("Flink drops them without any fault".into());
            late.push(RecordOutcome {
                detail,
                ..RecordOutcome::new(OutcomeRule::LateRows, OutcomeEffect::Lost, place, rows)
            });
        }
        Diagnosis::Anomalies { sink, counts, has_committer, root_cause } => {
            // A guarantee that was inferred from another sink does not apply to this one.
            let stated =
                scenario.origin.as_written().has_key("guarantee").then_some(scenario.guarantee);
            let guarantee = if has_committer { Some(Guarantee::ExactlyOnce) } else { stated };
            let refused = outcome.record_outcomes.check_rows(
                &scenario.allow_hazards,
                &sink,
                guarantee,
                counts,
                None,
            );
            let names = Vec::from_iter(refused.iter().map(|rule| format!("{rule}:{sink}")));
            if !names.is_empty() {
                report(root_cause, &names, outcome);
            }
        }
        Diagnosis::Bug(root_cause) => report(root_cause, &[], outcome),
        Diagnosis::Undecided(why) => {
            outcome
                .findings
                .mark_inconclusive(Cause::Undecided, Why::RowsNotComparable { why: UserText(why) });
        }
    }
}

/// Reports rows that differ from those without faults, if no operator is to blame.
fn report_rows(sink: &str, counts: AnomalyCounts, cause: &str, outcome: &mut RunOutcome) {
    let sink = Name(sink.into());
    let subject = Subject::Component(sink.clone());
    let cause = Some(UserText(cause.into()));
    let finding = Finding::RowAnomalies { sink, counts, missing: None, extra: None, cause };
    outcome.report(Violation { subject, finding, at: outcome.ended, events: Vec::new() });
}

/// Adds the first warning that expired state changes the rows of a sink.
fn warn_of_expiry(sink: String, effect: String, outcome: &mut RunOutcome) {
    let sink = Name(sink);
    let is_known = |warning: &Warning| match warning {
        Warning::StateExpires { sink: other, .. } => *other == sink,
        _ => false,
    };
    if !outcome.warnings.iter().any(is_known) {
        outcome.warnings.push(Warning::StateExpires { sink, effect: UserText(effect) });
    }
}

fn released(ReleasedRows { sink, rows, all }: ReleasedRows) -> run::ReleasedRows {
    run::ReleasedRows { sink, rows, all }
}

/// Adds a violation. `allowances` are the names that together accept it, if any do.
fn report(root_cause: RootCause, allowances: &[String], outcome: &mut RunOutcome) {
    let RootCause { chain, operator, cause, mut effect, steps, rows } = root_cause;
    let rows = rows.into_iter().map(|(row, copies)| (vec![row.as_str().into()], copies));
    let example = WrongRows(rows.collect());
    if !allowances.is_empty() {
        effect += &format!(". `--allow {}` accepts that", allowances.join(","));
    }
    let [operator, cause, effect, steps] =
        [operator, cause, effect, steps.join("\n")].map(UserText);
    outcome.findings.violations.push(Violation {
        subject: Subject::Component(Name(chain)),
        finding: Finding::OperatorDiverged { operator, cause, effect, steps, example },
        at: outcome.ended,
        events: Vec::new(),
    });
}
