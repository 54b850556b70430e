//! The obligations of a run on the simulated cluster: what its scenario declares, its sinks, and
//! the invariants that apply to it.

use stormglass_format::scenario::{
    FaultSpec, RecoveryMechanism, Scenario, Target, Time, TriggerSpec, default_faults,
};
use stormglass_harness::report::obligation::{Level, Obligations, name_of_check};
use stormglass_runner::signature::Signature;
use stormglass_scenarios::outcome::assumptions::Assumed;
use stormglass_scenarios::outcome::{DEAD_LETTERS, FaultOutcome, RunOutcome};
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::units::Text;
use stormglass_verdict::checks::{CheckKind, Skipped};
use stormglass_verdict::finding::Invariant;

use crate::text::words::{Names, plural};

/// Returns the obligations of a run, whose `setup` a seed has drawn from `job`.
pub(crate) fn of_run(job: &Scenario, setup: &Setup, outcome: &RunOutcome) -> Obligations {
    let (scenario, mut all) = (&*setup.scenario, Obligations::default());
    let names = Names::new(scenario, &setup.topology);
    // The user declares nothing of a generated job.
    let declared = if job.generate.is_none() { Level::Declared } else { Level::Supporting };
    if !scenario.faults.is_empty() || !scenario.chaos.is_empty() {
        let result = unless(outcome.effective_faults() == 0, "no fault took effect");
        all.add("faults", Level::Sometimes, "any fault", result);
    }
    if declares_faults(job) {
        add_faults(&mut all, job, setup, outcome);
    }
    for facts in &outcome.checks {
        let subject = facts.subject.as_deref().unwrap_or_default();
        let (name, text) = match facts.check {
            CheckKind::ExpectedRows => (format!("expect:{subject}"), "the expected rows".into()),
            CheckKind::Always => (format!("always:{subject}"), "the rule".into()),
            CheckKind::Thresholds => {
                let limit = scenario.thresholds.iter().find(|limit| limit.metric.name() == subject);
                (format!("threshold:{subject}"), limit.map(Text::print).unwrap_or_default())
            }
            _ => continue,
        };
        let why = facts.skipped.as_ref().map(|why| names.skip_reason(why));
        all.add(&name, declared, &text, why.as_deref().map_or(Ok(()), Err));
    }
    for (name, is_reached) in &outcome.sometimes {
        let result = unless(!is_reached, "it is not reached");
        all.add(&format!("sometimes:{name}"), Level::Sometimes, "", result);
    }
    for (system, has_failed) in &outcome.called_systems {
        let subject = format!("a failed call to the {system}");
        let result = unless(!has_failed, "it never failed");
        all.add(&format!("failure:{system}"), Level::Guarantee, &subject, result);
    }
    let no_rows =
        outcome.assumptions.iter().find(|assumed| matches!(assumed, Assumed::NoRows { .. }));
    let why = no_rows.map(|assumed| names.assumption(assumed).1);
    let result = why.as_deref().map_or(
        unless(outcome.flow.records == 0 && setup.expected.is_empty(), "no record was read"),
        Err,
    );
    all.add("rows", declared, "any output", result);
    for sink in setup.topology.sinks().filter(|sink| sink.name != DEAD_LETTERS) {
        let has_rows = outcome.published.get(&*sink.name).is_some_and(|rows| *rows > 0);
        let is_expected = setup.expected.iter().any(|rows| rows.sink == sink.name);
        let result = unless(!has_rows && !is_expected, "it received no row");
        all.add(&format!("sink:{}", sink.name), Level::Guarantee, "rows in this sink", result);
    }
    for &invariant in Invariant::ALL {
        let is_violated = outcome.violations().iter().any(|found| found.invariant() == invariant);
        if let Some(result) =
            if is_violated { Some(Ok(())) } else { test_of(invariant, scenario, outcome) }
        {
            all.add(invariant.name(), level(invariant, outcome), invariant.statement(), result);
        }
    }
    for violation in outcome.violations() {
        let Signature { invariant, component } = violation.signature();
        all.mark_violated(&name_of_check(&invariant, &component));
        all.mark_violated(&format!("sink:{}", violation.subject));
    }
    all
}

fn unless(is_missing: bool, why: &str) -> Result<(), &str> {
    if is_missing { Err(why) } else { Ok(()) }
}

/// Whether the user wrote the faults of a job. A script, a Flux file and a jar have default ones.
fn declares_faults(job: &Scenario) -> bool {
    let written = job.origin.as_written();
    let defaults = default_faults().find("fault").and_then(|list| Vec::read(list).ok());
    job.generate.is_none()
        && (written.has_key("fault") || written.has_key("draw") && job.topology.jar.is_none())
        && defaults.as_ref() != Some(&job.faults)
}

/// Adds an obligation for each `[[fault]]`. One of a drawn alternative is named by its action.
fn add_faults(all: &mut Obligations, job: &Scenario, setup: &Setup, outcome: &RunOutcome) {
    let mut planned = outcome.faults.iter();
    for (index, (spec, count)) in setup.scenario.faults.iter().zip(&setup.repetitions).enumerate() {
        let faults = Vec::from_iter(planned.by_ref().take(*count));
        let mut subject = format!("{} {}", spec.action.name(), spec.target);
        if let TriggerSpec::On(on) = &spec.when {
            subject += &format!(" on {}", on.event_name());
        }
        let is_own = job.faults.get(index) == Some(spec);
        let name = if is_own { (index + 1).to_string() } else { spec.action.name().into() };
        let has_chance = spec.chance != FaultSpec::CERTAIN
            || is_own && job.origin.has_key(&format!("fault.{name}.chance"));
        let miss = miss_of(spec, &faults, outcome);
        let level = match &miss {
            _ if has_chance || faults.is_empty() => Level::Chance,
            Some(Miss { is_by_draw: true, .. }) => Level::Drawn,
            _ => Level::Declared,
        };
        let result = miss.as_ref().map_or(Ok(()), |miss| Err(miss.why.as_str()));
        all.add(&format!("fault:{name}"), level, &subject, result);
    }
}

/// The reason why no repetition of a fault took effect.
struct Miss {
    why: String,
    /// Whether another value from the fault's own ranges could have done better.
    is_by_draw: bool,
}

fn miss_of(spec: &FaultSpec, faults: &[&FaultOutcome], outcome: &RunOutcome) -> Option<Miss> {
    let miss = |why: &str, is_by_draw| Some(Miss { why: why.into(), is_by_draw });
    if faults.iter().any(|fault| fault.took_effect) {
        return None;
    }
    if faults.iter().any(|fault| fault.at.is_some()) {
        let has_range = match &spec.when {
            TriggerSpec::At(Time::At(time)) => time.min < time.max,
            TriggerSpec::At(Time::Share(share)) => share.min < share.max,
            TriggerSpec::At(Time::FaultPhase) => true,
            TriggerSpec::On(on) => on.nth.min < on.nth.max,
        };
        let is_drawn = has_range || matches!(spec.target, Target::Any(_));
        return miss("it was injected without effect", is_drawn && !outcome.is_vacuous());
    }
    match (&spec.when, faults.first().map(|fault| fault.occurrences)) {
        (_, None) => miss("no seed drew it", true),
        (TriggerSpec::On(on), Some(Some(count @ 1..))) => miss(
            &format!("its trigger never fired; it counted {}", plural(count, "event")),
            count >= on.nth.min.into() && !outcome.is_vacuous(),
        ),
        _ => miss("its trigger never fired", false),
    }
}

/// Returns the level of an invariant. The guarantee rests on a correct restore only under faults.
fn level(invariant: Invariant, outcome: &RunOutcome) -> Level {
    use Invariant::*;
    match invariant {
        NoLoss
        | NoDuplicate
        | StateEqualsOracle
        | OutputEqualsOracle
        | SameRows
        | OperatorEqualsSpecification
        | ConsistentCut => Level::Guarantee,
        RestoreLatest if !outcome.faults.is_empty() => Level::Guarantee,
        _ => Level::Supporting,
    }
}

/// Says whether a run gave the checker of an invariant something to check, or else why not. Returns
/// `None` if the invariant does not apply to the job, or has obligations of its own.
fn test_of(
    invariant: Invariant,
    scenario: &Scenario,
    outcome: &RunOutcome,
) -> Option<Result<(), &'static str>> {
    use Invariant::*;
    let check = |kinds: &[CheckKind]| {
        let facts = outcome.checks.iter().filter(|facts| kinds.contains(&facts.check));
        let skipped = facts.map(|facts| facts.skipped.as_ref());
        let skipped = Vec::from_iter(skipped.filter(|why| *why != Some(&Skipped::AlreadyDecided)));
        (!skipped.is_empty()).then(|| unless(!skipped.contains(&None), "its check was skipped"))
    };
    let when = |applies: bool, times: u64, why| applies.then(|| unless(times == 0, why));
    let always = |applies| when(applies, outcome.flow.records, "no record was read");
    let service =
        |kind: &str| always(scenario.cluster.services.values().any(|service| service.kind == kind));
    let RunOutcome { checkpoints, leaders, plan, .. } = outcome;
    let (has_checkpoints, has_raft) = (checkpoints.triggered > 0, outcome.coordinators > 1);
    match invariant {
        NoLoss => check(&[CheckKind::NoLoss]),
        NoDuplicate => check(&[CheckKind::NoDuplicate]),
        StateEqualsOracle => check(&[CheckKind::State]),
        Repeatable => check(&[CheckKind::State, CheckKind::StateInFields]),
        OutputEqualsOracle => check(&[CheckKind::Outputs]),
        OperatorEqualsSpecification => check(&[CheckKind::Audit, CheckKind::SampledAudit]),
        SameRows => check(&[CheckKind::SameRows, CheckKind::StableRows]),
        EqualsReference => check(&[CheckKind::ReferenceRun]),
        ViewEqualsTables => check(&[CheckKind::View]),
        ConsistentCut | VisibleOnlyWhenComplete | DurableFiles | CheckpointSchedule => {
            when(has_checkpoints, checkpoints.completed, "no checkpoint completed")
        }
        RestoreLatest | LocalRecovery => {
            when(has_checkpoints, outcome.restored_checkpoints(), "no checkpoint was restored")
        }
        Tolerance => when(has_checkpoints, outcome.aborted_checkpoints(), "no checkpoint failed"),
        Fencing | SingleOwner | NoNeedlessRestart | RestartStrategy => {
            when(true, outcome.restarts.len() as u64, "the job never restarted")
        }
        EngineProfile => {
            let has_profile =
                scenario.cluster.profile != stormglass_format::scenario::Profile::Catalog;
            when(has_profile, outcome.restarts.len() as u64, "the job never restarted")
        }
        Detection | FairSuspicion => {
            when(true, outcome.detection.suspicions, "no worker was suspected")
        }
        ElectionSafety | OneVote | LeaderCompleteness => {
            when(has_raft, leaders.changes, "the leader never changed")
        }
        LogMatching | StateMachineSafety | DurableQuorum | OneChange | Available => {
            always(has_raft)
        }
        Linearizable => always(leaders.answered > 0),
        Operations | Rebalance | Inactive | OnlyMembers => always(!plan.operations.is_empty()),
        CurrentAnswers => always(scenario.queries.is_some()),
        PendingLimit | NoEarlyTimeout => always(scenario.recovery == RecoveryMechanism::Acking),
        CommittedRecords => service("kafka"),
        QueueOrder | AcknowledgedForGood | PublishedMessages => service("rabbitmq"),
        AcknowledgedRows | ReplicasAgree => service("cassandra"),
        SingleWriter | FlushedData => service("hdfs"),
        ServiceRules => always(!scenario.cluster.services.is_empty()),
        UniqueNonces => always(scenario.origin.has_key("wire")),
        LegalOrder | ReadOnce | NoStall | MemoryReleased | Progress | NoPanic | Hazard => {
            always(true)
        }
        ExpectedRows | Always | Threshold => None,
    }
}
