//! The driver of one run: builds a world from a scenario, a seed and a plan, runs it to the end and
//! checks it.
//!
//! A [`Run`] is a value: everything that decides its future is in it, `clone` continues the same
//! future, and it can be sent to another thread between two steps. `inject` does the faults, as
//! `fault_steps` puts them into the words of `sim`; `loss_proofs` says what they destroyed,
//! `inspect` looks at what no process reports, `upstream` runs the scenario that publishes the
//! input, if one does; `state_tables` shows the state of a topology, `submitted` has the topologies
//! that join later, `service_restarts` starts again who has ended, `store_export` gathers what a
//! run leaves to others, `limits` ends one that runs away, `sink_rows` has the rows of its sinks,
//! `baseline` measures the recovery time.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_engine::connectors::kafka::bugs::NEWEST_RECORD_COMPACTED;
use stormglass_engine::model::checkpoint::CompletedCheckpoint;
use stormglass_engine::model::files::FileId;
use stormglass_engine::model::ids::CheckpointId;
use stormglass_engine::model::log::InputLog;
use stormglass_engine::names::Probe;
use stormglass_engine::node::Node;
use stormglass_engine::observation::Observation;
use stormglass_engine::planted::PlantedBug;
use stormglass_format::input::Loader;
use stormglass_format::plan::{Fork, Plan, PlannedFault, Resolved, Trigger};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_format::units::Between;
use stormglass_format::{generate, input};
use stormglass_sim::fault::{Effect, Fault, FaultError};
use stormglass_sim::hash::Digest;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;
use stormglass_sim::world::{Ended, World};
use stormglass_topologies::Registry;

use crate::checkers::checker::RunDescription;
use crate::checkers::connectors::lookups::max_replica_lag;
use crate::checkers::finding::{Finding, Name as Called, Subject, UserText, Violation};
use crate::checkers::pending::UnfinishedRun;
use crate::metrics::event_times::EventTimes;
use crate::metrics::{LoadSampler, RecoveryMeasurement, SAMPLE_INTERVAL};
use crate::observer::{FiredFault, RunObserver, TriggerContext};
use crate::outcome::rows::{ExpectedRows, RowRecording};
use crate::outcome::{FaultOutcome, InputFacts, RunOutcome, Unjudged, Verdict, Why};
use crate::run::placement::{ClusterLayout, network_spec};
use crate::run::published_topic::TopicFacts;
use crate::run::savepoint::Savepoint;

mod baseline;
mod fault_effects;
mod fault_steps;
mod inject;
mod inspect;
mod limits;
mod load;
mod loss_proofs;
pub mod placement;
pub mod published_topic;
pub mod savepoint;
mod service_restarts;
mod sink_rows;
mod state_tables;
mod store_export;
mod submitted;
mod upstream;
mod warnings;

use fault_effects::{FaultState, ScheduledStep, ServiceExits};
use limits::Limits;
pub use state_tables::{ComponentTable, TablesAndRows};
pub use submitted::Submission;
use submitted::SubmittedRun;

type PanicPayload = Box<dyn std::any::Any + Send>;

/// Time for which a run continues after all work is done and all faults have healed, so that late
/// effects (a zombie, a delayed message) are checked too.
const GRACE_PERIOD: Span = Span::secs(3);

/// Inputs and options of a run.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The scenario, with its random choices drawn for the seed.
    pub scenario: Arc<Scenario>,
    pub topology: Arc<Topology>,
    /// The input.
    pub log: InputLog,
    /// All published records, if the input topic was compacted.
    pub published: Option<InputLog>,
    /// The topic that the input comes from, if another scenario publishes it.
    pub topic: Option<TopicFacts>,
    /// Seed and faults.
    pub plan: Plan,
    /// Planted bugs to switch on.
    pub bugs: Vec<PlantedBug>,
    /// Whether the outcome includes control-plane observations. Has no effect on the run.
    pub record_control_events: bool,
    /// Whether the outcome includes the cause of each kernel event. Has no effect on the run.
    pub record_causes: bool,
    /// Whether the outcome includes the recorded history, for plots. Has no effect on the run.
    pub record_history: bool,
    /// Whether the history omits checkpoints, whose memory use grows with the length of the run.
    pub brief_history: bool,
    /// Selects the published rows that the outcome includes. Has no effect on the run.
    pub rows: RowRecording,
    /// The rows that sinks must have published in the end.
    pub expected: Arc<[ExpectedRows]>,
    /// Whether [`Run::retained`] will be called. Has no effect on the run.
    pub keep_snapshots: bool,
    /// Whether the outcome also counts how often disabled planted bugs were reached. Has no effect
    /// on the run.
    pub count_disabled_bugs: bool,
    /// Whether the run ends soon after the first violation. The final checks still run, and may
    /// find other violations.
    pub fail_fast: bool,
    /// Whether the recovery time is measured, which needs a second run without faults. A threshold
    /// on the recovery time implies it. Has no effect on the run.
    pub recovery_time: bool,
    /// The savepoint from which the job starts, if any.
    pub savepoint: Option<Arc<Savepoint>>,
    /// With `rescaled-from`: the run that took the savepoint. It is repeated to obtain its rows.
    pub predecessor: Option<Arc<Setup>>,
    /// Topologies that are submitted to the running cluster.
    pub submitted: Vec<Submission>,
}

impl Setup {
    /// Generates the input and the fault plan for a seed.
    ///
    /// # Errors
    /// If the scenario is invalid, or refers to something that does not exist.
    pub fn new(
        scenario: &Arc<Scenario>,
        registry: &Registry,
        loader: &Loader<'_>,
        seed: u64,
    ) -> Result<Setup, Diagnostic> {
        Setup::build(scenario, registry, seed, |scenario, topology| {
            let input = upstream::build_input(scenario, topology, registry, seed, loader, &[])?;
            let plan = generate::plan(scenario, seed, input::duration(&input.0))?;
            Ok((input, plan))
        })?
        .with_expected_rows(loader)?
        .with_submissions(registry, loader)
    }

    /// Creates a run that continues from the savepoint of another run, on the same input. The
    /// scenario may change the parallelism.
    ///
    /// # Errors
    /// As [`Setup::new`], or if the topology or its key groups differ from the savepoint's.
    pub fn from_savepoint(
        scenario: &Arc<Scenario>,
        registry: &Registry,
        seed: u64,
        savepoint: &Arc<Savepoint>,
    ) -> Result<Setup, Diagnostic> {
        let setup = Setup::build(scenario, registry, seed, |scenario, _| {
            let log = savepoint.log.clone();
            let plan = generate::plan(scenario, seed, input::duration(&log))?;
            Ok(((log, None), plan))
        })?;
        savepoint.check_compatible(&setup.scenario, &setup.topology)?;
        Ok(Setup { savepoint: Some(Arc::clone(savepoint)), predecessor: None, ..setup })
    }

    /// Creates a run with a given plan, for example one that was loaded, edited or shrunk. The plan
    /// supplies the seed.
    ///
    /// # Errors
    /// As [`Setup::new`], or if the plan is for another scenario.
    pub fn with_plan(
        scenario: &Arc<Scenario>,
        registry: &Registry,
        loader: &Loader<'_>,
        plan: Plan,
    ) -> Result<Setup, Diagnostic> {
        if plan.scenario != scenario.name {
            let message =
                format!("the plan is for `{}`, not for `{}`", plan.scenario, scenario.name);
            return Err(Diagnostic::new("", message));
        }
        scenario.check()?;
        let mut scenario = scenario.drawn(plan.seed);
        // The cluster has an operator only if the scenario lists operations.
        if scenario.operations.is_empty() {
            scenario.operations = plan.operation_specs();
        }
        Setup::build(&scenario, registry, plan.seed, |scenario, topology| {
            Ok((upstream::build_input(scenario, topology, registry, plan.seed, loader, &[])?, plan))
        })?
        .with_expected_rows(loader)?
        .with_submissions(registry, loader)
    }

    /// Draws the scenario's random choices for the seed, and calls `input` to create its input and
    /// plan.
    fn build(
        scenario: &Scenario,
        registry: &Registry,
        seed: u64,
        input: impl FnOnce(&Scenario, &Topology) -> Result<(upstream::Input, Plan), Diagnostic>,
    ) -> Result<Setup, Diagnostic> {
        scenario.check()?;
        let scenario = Arc::new(scenario.drawn(seed));
        let topology = scenario.topology(registry)?;
        let ((log, topic), plan) = input(&scenario, &topology)?;
        let (from, predecessor) = match scenario.rescaled_from.is_empty() {
            true => (None, None),
            false => store_export::predecessor(&scenario, registry, &log, seed)?.unzip(),
        };
        Ok(Setup {
            scenario,
            topology,
            log,
            published: None,
            topic,
            plan,
            bugs: Vec::new(),
            record_control_events: false,
            record_causes: false,
            record_history: false,
            brief_history: false,
            rows: RowRecording::None,
            expected: Arc::default(),
            keep_snapshots: false,
            count_disabled_bugs: false,
            fail_fast: false,
            recovery_time: false,
            savepoint: from,
            predecessor,
            submitted: Vec::new(),
        })
    }

    /// Returns the digest of the records, unless they were generated.
    pub fn file_digest(&self) -> Option<Digest> {
        let is_generated = matches!(self.scenario.input.source, InputSource::Words { .. });
        (!is_generated).then(|| input::digest(self.published.as_ref().unwrap_or(&self.log)))
    }

    /// Runs to the end.
    pub fn run(self) -> RunOutcome {
        Run::new(self).finish()
    }
}

/// A run in progress.
#[derive(Clone, Debug)]
pub struct Run {
    setup: Arc<Setup>,
    layout: ClusterLayout,
    world: World<Node, RunObserver>,
    /// Timed faults that are not injected yet: time and plan index, in chronological order.
    timed_faults: Vec<(Instant, usize)>,
    /// Remaining steps of injected faults.
    scheduled_steps: Vec<ScheduledStep>,
    /// Remaining points at which the run reseeds its random numbers.
    forks: Vec<Fork>,
    /// Services that exited by themselves, with the time of their restart.
    pending_restarts: Vec<(Instant, NodeId)>,
    /// The world's count of process starts and ends (its turnover) when all services were last seen
    /// up.
    all_up_turnover: Option<u64>,
    /// The world's turnover when process lifetimes were last recorded.
    recorded_turnover: Option<u64>,
    /// The world's turnover at the last check, and the processes that were down then.
    down: (u64, Vec<NodeId>),
    /// Exits of each service since the last fault healed.
    service_exits: Vec<ServiceExits>,
    faults: Vec<FaultState>,
    /// Checkpoints that the coordinators retain.
    completed: Vec<Arc<CompletedCheckpoint>>,
    /// Checkpoints that were declared unreadable.
    unreadable: Vec<CheckpointId>,
    /// Last time at which each process was down or affected by a fault.
    disturbed: SortedMap<NodeId, Instant>,
    /// Time up to which `disturbed` is current.
    disturbed_until: Instant,
    /// Files that were acknowledged before they were durable, with their stores.
    volatile: Vec<(FileId, NodeId)>,
    /// Number of edits to the stores' disks at the last check of checkpoint files, and the files
    /// (id and checksum) that had all replicas.
    intact: (u64, SortedSet<(FileId, u64)>),
    /// Newest checkpoint at the last check, if all files of all checkpoints were intact.
    all_intact: Option<CheckpointId>,
    /// Time of the next inspection of the world.
    next_inspection: Instant,
    /// Number of executions at the last inspection.
    executed: u64,
    /// Time at which all faults injected so far have healed.
    healed_at: Instant,
    input_duration: Span,
    /// Time that the job has to finish after the input has ended and the last fault has healed.
    lull: Span,
    next_sample: Instant,
    complete_at: Option<Instant>,
    /// Progress at the last sample, and when it last rose.
    last_progress: (u64, Instant),
    /// Total hits of armed faults at the last sample.
    armed_hits: u64,
    load: LoadSampler,
    /// Event time in the partitions of the input.
    event_times: EventTimes,
    /// The reason, if the load exceeds the capacity of the cluster.
    overload: Option<Why>,
    /// Cached result of `is_over` from the driver's last action.
    has_ended: bool,
    recovery_measurement: RecoveryMeasurement,
    /// The runs of submitted topologies.
    submitted: Vec<SubmittedRun>,
    /// `None` for a submitted topology, because the first topology's limits cover the whole world.
    limits: Option<Limits>,
}

impl Run {
    /// Creates a run at time zero. If the recovery time is measured, this first runs the job
    /// without faults.
    pub fn new(setup: Setup) -> Run {
        if setup.needs_recovery_time() { Run::with_baseline(setup) } else { Run::start(setup) }
    }

    fn start(mut setup: Setup) -> Run {
        let limits = Limits::new(&setup);
        let mut submitted = std::mem::take(&mut setup.submitted);
        submitted.iter_mut().for_each(|submission| submission.setup.rows = setup.rows);
        let places = ClusterLayout::new(&setup.scenario);
        let mut run = Run::with_layout(setup, places, true);
        run.world.limit_work(limits.world_limit(Instant::ZERO));
        run.limits = Some(limits);
        submitted.into_iter().for_each(|submission| run.prepare_submission(submission));
        run
    }

    /// Creates a run with the given layout. Unless `is_first` is set, its world is empty and the
    /// first run injects its faults.
    fn with_layout(mut setup: Setup, layout: ClusterLayout, is_first: bool) -> Run {
        setup.compact();
        let duration = input::duration(&setup.log);
        let Between { min, max } = setup.scenario.phases.fault_window(duration);
        let fault_phase = Between { min: Instant::ZERO + min, max: Instant::ZERO + max };
        let Setup {
            scenario,
            topology,
            log,
            plan,
            bugs,
            record_control_events: record,
            record_causes: past,
            keep_snapshots: retain,
            savepoint: from,
            ..
        } = &setup;
        let published = setup.published.clone();
        let conditions = RunDescription {
            uncompacted: published,
            ..RunDescription::new(scenario, topology, log, &layout, plan)
        };
        let faults = if is_first { &plan.faults[..] } else { &[] };
        let mut observer = RunObserver::new(&conditions, &layout, faults, fault_phase);
        observer.control_events = record.then(Vec::new);
        observer.rows = setup.row_recorder();
        if setup.record_history {
            observer.start_recording(setup.brief_history);
        }
        if *retain {
            observer.checkers.recovery.keep_snapshots(scenario.checkpoint.retained);
        }
        let origin = from.as_ref().map(|savepoint| {
            observer.checkers.inherit(log, savepoint.checkpoint(), &savepoint.checkers);
            observer.metrics.inherit(savepoint.checkpoint(), savepoint.checkers.positions());
            savepoint.origin(topology)
        });
        let mut world = match is_first {
            true => layout.build(scenario, topology, log, plan, origin, observer),
            false => World::new(plan.seed, network_spec(scenario), observer),
        };
        if *past {
            world.record_causality();
        }
        bugs.iter().for_each(|bug| world.enable_bug(*bug));
        if setup.published.is_some() {
            world.count_bug_occasion(NEWEST_RECORD_COMPACTED);
        }
        if setup.count_disabled_bugs {
            world.watch_bugs();
        }
        for event in &plan.rare_events {
            world.enable_rare_event(*event, event.probability_ppm());
        }
        let mut timed: Vec<(Instant, usize)> = Vec::new();
        for (number, fault) in faults.iter().enumerate() {
            timed.extend(injection_time(fault).map(|at| (at, number)));
        }
        timed.sort();
        Run {
            faults: vec![FaultState::default(); plan.faults.len()],
            completed: Vec::new(),
            unreadable: Vec::new(),
            disturbed: SortedMap::new(),
            disturbed_until: Instant::ZERO,
            volatile: Vec::new(),
            intact: (0, SortedSet::new()),
            all_intact: None,
            next_inspection: Instant::ZERO,
            executed: 0,
            layout,
            world,
            timed_faults: timed,
            scheduled_steps: Vec::new(),
            forks: plan.forks.clone(),
            pending_restarts: Vec::new(),
            all_up_turnover: None,
            down: (0, Vec::new()),
            recorded_turnover: None,
            service_exits: Vec::new(),
            healed_at: Instant::ZERO,
            input_duration: duration,
            lull: setup.scenario.drain_timeout(),
            next_sample: Instant::ZERO + SAMPLE_INTERVAL,
            complete_at: None,
            last_progress: (0, Instant::ZERO),
            armed_hits: 0,
            load: LoadSampler::default(),
            event_times: EventTimes::default(),
            overload: None,
            recovery_measurement: RecoveryMeasurement::Off,
            // An input from a failed upstream run cannot be judged.
            has_ended: setup.topic.as_ref().is_some_and(|topic| !topic.held),
            submitted: Vec::new(),
            limits: None,
            setup: Arc::new(setup),
        }
    }

    /// Returns the true virtual time, unaffected by clock faults.
    pub fn now(&self) -> Instant {
        self.world.now()
    }
    /// Returns the digest of the run so far.
    pub fn digest(&self) -> Digest {
        self.world.digest()
    }
    /// Returns the simulated world, for inspection.
    pub fn world(&self) -> &World<Node, impl stormglass_sim::watch::Watcher<Node> + Clone + use<>> {
        &self.world
    }

    /// Returns the layout of the cluster.
    pub fn layout(&self) -> &ClusterLayout {
        &self.layout
    }

    /// Injects a fault now, in addition to those of the plan. The outcome does not list it.
    ///
    /// # Errors
    /// If the fault's target does not exist.
    pub fn inject_unplanned(&mut self, fault: &Fault) -> Result<Effect, FaultError> {
        self.report_fault(fault);
        self.world.inject(fault)
    }

    /// Reports a fault that is about to be injected to the metrics.
    fn report_fault(&mut self, fault: &Fault) {
        let now = self.world.now();
        for fault in self.expand_domain(fault) {
            self.world.watcher_mut().on_fault(now, &fault);
        }
    }

    /// Expands a crash of a failure domain into crashes of its machines, because observers do not
    /// know domains.
    fn expand_domain(&self, fault: &Fault) -> Vec<Fault> {
        match fault {
            Fault::CrashDomain { domain } => {
                let machines = self.world.machines_in(*domain);
                machines.map(|machine| Fault::CrashMachine { machine }).collect()
            }
            other => vec![other.clone()],
        }
    }

    /// Returns a copy of the run whose future random numbers are reseeded. `n` distinguishes forks.
    #[must_use]
    pub fn fork(&self, n: u64) -> Run {
        Run { world: self.world.fork(n), ..self.clone() }
    }

    /// Runs until `until`. Returns false if the run has ended.
    pub fn advance(&mut self, until: Instant) -> bool {
        let advanced = catch_unwind(AssertUnwindSafe(|| {
            while self.world.now() < until {
                if self.has_ended {
                    return false;
                }
                self.run_slice(until);
            }
            true
        }));
        advanced.unwrap_or_else(|panic| match self.world.exceeded() {
            None => resume_unwind(panic),
            Some(_) => {
                self.has_ended = true;
                false
            }
        })
    }

    /// Runs to the end and returns the outcome. A panic in the engine or in user code is a
    /// violation.
    pub fn finish(self) -> RunOutcome {
        self.finish_with_savepoint().0
    }

    /// Like [`Run::finish`], but calls `listen` every virtual second with the current time. If
    /// `with_observations` is set, it also receives the observations since the last call, which are
    /// not kept.
    pub fn finish_with_listener(
        mut self,
        with_observations: bool,
        mut listen: impl FnMut(Instant, &[(Stamp, Observation)]),
    ) -> RunOutcome {
        self.world.watcher_mut().buffered = with_observations.then(Vec::new);
        let mut notify = |run: &mut Run| {
            let buffer = run.world.watcher_mut().buffered.as_mut();
            let observations = buffer.map(std::mem::take).unwrap_or_default();
            listen(run.now(), &observations);
        };
        let panicked = catch_unwind(AssertUnwindSafe(|| {
            while self.advance(self.now() + Span::secs(1)) {
                notify(&mut self);
            }
        }));
        notify(&mut self);
        self.conclude(panicked.err()).0
    }

    /// Returns the first violation, and ends the run soon after it. A full run may panic later, and
    /// would list that panic first.
    pub fn first_violation(mut self) -> Option<Violation> {
        Arc::make_mut(&mut self.setup).fail_fast = true;
        self.finish().violations().first().cloned()
    }

    /// Like [`Run::finish`], but also returns the savepoint with which the job stopped, if any.
    pub fn finish_with_savepoint(mut self) -> (RunOutcome, Option<Arc<Savepoint>>) {
        let panicked = catch_unwind(AssertUnwindSafe(|| while self.advance(Instant::FAR) {}));
        self.conclude(panicked.err())
    }

    /// Builds the outcome of a run that has ended or panicked.
    fn conclude(mut self, panicked: Option<PanicPayload>) -> (RunOutcome, Option<Arc<Savepoint>>) {
        let panic = panicked.map(|payload| self.panic_violation(&*payload));
        let violations_so_far = |run: &Run| run.world.watcher().checkers.violations().to_vec();
        let judged = match panic {
            // The world stopped in the middle of a handler, so the final checks would raise false
            // alarms.
            None if self.world.exceeded().is_some() => Ok(self.outcome(violations_so_far(&self))),
            None => self.check_all(),
            Some(panic) => Err(Box::new(panic)),
        };
        let outcome = judged.unwrap_or_else(|panic| {
            self.outcome([vec![*panic], violations_so_far(&self)].concat())
        });
        (outcome, self.final_savepoint())
    }

    /// Runs the final checks of all topologies. These execute user code again, which may panic.
    fn check_all(&mut self) -> Result<RunOutcome, Box<Violation>> {
        let judged = catch_unwind(AssertUnwindSafe(|| {
            let mut outcome = self.final_checks();
            self.check_submitted(&mut outcome);
            outcome
        }));
        judged.map_err(|payload| {
            let check = Called("a check at the end of the run".to_string());
            let (message, seed) = (UserText::from_panic(&*payload), self.setup.plan.seed);
            let finding = Finding::CheckPanicked { check, message, seed };
            let (at, events) = (self.world.now(), Vec::new());
            Box::new(Violation { subject: Subject::Cluster, finding, at, events })
        })
    }

    /// Runs the final checks of this run's topology.
    fn final_checks(&mut self) -> RunOutcome {
        if self.complete_at.is_none() {
            self.prove_losses();
        }
        let failing = self.failing_services();
        self.overload = self.overload_reason();
        let now = self.world.now();
        let pending =
            self.world.watcher().checkers.pending().filter(|_| self.complete_at.is_none());
        let held = pending.and_then(|pending| self.held_by_alignment(pending));
        let observer = self.world.watcher_mut();
        if let Some(why) = held {
            observer.checkers.input_blocked = Some(why);
        } else if let Some(pending) = pending.filter(|_| self.overload.is_none()) {
            let after = self.lull;
            let obstacle = observer.metrics.obstacle(&self.setup.scenario, &self.load, now);
            observer.checkers.on_standstill(UnfinishedRun {
                after,
                pending,
                crash_loop: failing,
                obstacle,
            });
        }
        if self.complete_at.is_some() {
            self.inspect_database();
        }
        self.sample_watermarks();
        self.world.watcher_mut().checkers.finish();
        self.compare_with_whole_input();
        self.outcome(self.world.watcher().checkers.violations().to_vec())
    }

    /// Whether the run should end: the grace period after all work has passed, or the deadline has.
    fn is_over(&self) -> bool {
        let now = self.world.now();
        let observer = self.world.watcher();
        let mut all = observer.submitted.iter().map(|(_, other)| other).chain([observer]);
        if self.setup.fail_fast && all.any(|of| !of.checkers.violations().is_empty()) {
            return true;
        }
        if self.submitted.iter().any(|other| !other.is_over()) {
            return false;
        }
        if let Some(at) = self.world.watcher().checkers.aborted_at() {
            return observer.checkers.has_fatal_error() || now >= at + self.grace_period();
        }
        let no_faults_left = self.timed_faults.is_empty() && self.scheduled_steps.is_empty();
        if let Some(complete) = self.complete_at {
            let grace_end = complete.max(self.healed_at) + self.grace_period();
            return no_faults_left
                && now >= grace_end
                && !self.world.watcher().metrics.restarts.is_recovering()
                || now >= self.deadline();
        }
        // A job that makes progress gets more time, unless it is overloaded.
        no_faults_left
            && now >= self.deadline()
            && (now >= self.last_progress.1 + self.lull || self.overload_reason().is_some())
    }

    /// Returns how long the run continues after all work is done. Table replicas need extra time to
    /// converge.
    fn grace_period(&self) -> Span {
        match self.setup.scenario.cluster.table_nodes {
            0 => GRACE_PERIOD,
            _ => max_replica_lag(&self.setup.scenario) + GRACE_PERIOD,
        }
    }

    /// Disables rare events in the middle of the lull. They are not faults, but skipped heartbeats
    /// or declined checkpoints can keep a correct job from finishing.
    fn end_rare_events(&mut self, now: Instant) {
        if now + self.lull.scale(1, 2) >= self.deadline() {
            for event in &self.setup.plan.rare_events {
                self.world.enable_rare_event(*event, 0);
            }
        }
    }

    fn deadline(&self) -> Instant {
        let end_of_input = Instant::ZERO + self.input_duration;
        end_of_input.max(self.healed_at) + self.lull
    }

    /// Returns the reason if the job is overloaded. With an explicit `phases.lull`, a finished job
    /// is never overloaded.
    fn overload_reason(&self) -> Option<Why> {
        let finished = self.complete_at.is_some();
        if finished && self.setup.scenario.phases.lull.is_some() {
            return None;
        }
        let metrics = &self.world.watcher().metrics;
        let service = self.setup.scenario.sink.service;
        let too_slow = metrics.overloaded_component(self.world.now(), finished, service);
        let busy = || {
            let refused = self.state_too_large();
            let busy = refused.or_else(|| self.saturated_machine());
            busy.or_else(|| self.store_rate_limited()).or_else(|| self.checkpoints_too_slow())
        };
        too_slow.or_else(|| busy().filter(|_| !finished))
    }

    /// Samples the job's progress, and postpones the healing time while armed faults still hit.
    fn sample_progress(&mut self, now: Instant) {
        let armed = self.faults.iter().flat_map(|fault| &fault.armed);
        let hits = armed.map(|id| self.world.armed_hits(*id)).sum();
        if hits > self.armed_hits {
            (self.armed_hits, self.healed_at) = (hits, self.healed_at.max(now));
        }
        if self.complete_at.is_none() && now >= Instant::ZERO + self.input_duration {
            let acking = !self.setup.scenario.recovery.takes_checkpoints();
            let progress = self.world.watcher().metrics.progress(acking);
            if progress > self.last_progress.0 {
                self.last_progress = (progress, now);
            }
        }
    }

    /// Runs until the driver next has something to do, at most until `until`.
    fn run_slice(&mut self, until: Instant) {
        let next_fault = self.timed_faults.first().map_or(Instant::FAR, |(at, _)| *at);
        let next_step =
            self.scheduled_steps.iter().map(|later| later.at).min().unwrap_or(Instant::FAR);
        let due = next_fault.min(next_step).min(self.next_sample).min(self.next_submission());
        // A fork triggers no other action, so that a planned fork equals a call of `Run::fork`.
        let fork = self.forks.first().copied().filter(|fork| fork.at <= until);
        if let Some(Fork { at, n }) = fork.filter(|fork| fork.at <= self.world.now()) {
            assert!(at == self.world.now(), "no instant is passed over");
            self.world = self.world.fork(n);
            self.forks.remove(0);
            return;
        }
        let until = fork.map_or(until, |fork| fork.at);
        match self.world.run_until(until.min(due)) {
            Ended::Yielded | Ended::Stopped(_) => {
                let events = std::mem::take(&mut self.world.watcher_mut().storage_events);
                events.into_iter().for_each(|what| self.on_storage_event(what));
                self.drain_submitted_events();
                let fired = std::mem::take(&mut self.world.watcher_mut().fired);
                if fired.is_empty() && !self.world.watcher().checkers.has_fatal_error() {
                    return;
                }
                fired.into_iter().for_each(|fired| self.inject_planned(fired));
            }
            // Pausing for a caller must not change when the run ends.
            Ended::Reached | Ended::Idle if until < due => return,
            Ended::Reached | Ended::Idle => self.run_due(),
        }
        self.has_ended = self.is_over();
    }

    /// Performs the fault steps, timed faults, samples and submissions that are due now.
    fn run_due(&mut self) {
        let now = self.world.now();
        self.inject_due_steps();
        while let Some((_, fault)) = self.timed_faults.first().copied().filter(|(at, _)| *at <= now)
        {
            self.timed_faults.remove(0);
            let planned_target = self.setup.plan.faults[fault].effective_target();
            let target = self.world.watcher().resolve(&planned_target, TriggerContext::default());
            let observation = 0;
            self.inject_planned(FiredFault {
                fault,
                target,
                context: TriggerContext::default(),
                observation,
            });
        }
        if now >= self.next_sample {
            self.next_sample += SAMPLE_INTERVAL;
            self.sample_limits(now);
            self.end_rare_events(now);
            self.restart_services();
            self.record_lifetimes();
            self.sample_progress(now);
            self.sample_load(now);
            self.inspect();
            let suspects = self.world.watcher().metrics.suspects();
            let deaths: Vec<_> = suspects.map(|node| (node, self.world.died_at(node))).collect();
            let observer = self.world.watcher_mut();
            observer.metrics.sample(now, &deaths);
            if self.complete_at.is_none() && observer.checkers.is_complete() {
                self.complete_at = Some(now);
            }
            self.sample_submitted();
        }
        self.submit_due();
    }

    fn panic_violation(&self, payload: &(dyn std::any::Any + Send)) -> Violation {
        let message = UserText::from_panic(payload);
        let event = self.world.events();
        let last = self.world.watcher().last_executed.filter(|(.., during)| *during == event);
        let executing = last.map(|(task, root, _)| (task, root));
        let subject = executing.map_or(Subject::Cluster, |(task, _)| {
            let component = self.setup.topology.component_of(task);
            Subject::Component(Called(component.name.to_string()))
        });
        let finding = Finding::Panicked { message, event, seed: self.setup.plan.seed, executing };
        let at = self.world.now();
        Violation { subject, finding, at, events: Vec::new() }
    }

    fn outcome(&self, violations: Vec<Violation>) -> RunOutcome {
        let Setup { scenario, log, plan, bugs, .. } = &*self.setup;
        let observer = self.world.watcher();
        let (now, world) = (self.world.now(), &self.world);
        let mut resolved = plan.clone();
        for (fault, state) in resolved.faults.iter_mut().zip(&self.faults) {
            fault.resolved.clone_from(&state.resolved);
        }
        let restarts = self.restarts();
        let (recoveries, recovery_time) = self.recoveries(&restarts);
        let (late, late_records) = observer.checkers.late_records();
        let mut outcome = RunOutcome {
            scenario: scenario.name.clone(),
            seed: plan.seed,
            coordinators: scenario.cluster.coordinators.min,
            drew: scenario.drew.clone(),
            bugs: bugs.iter().map(|bug| bug.name().to_string()).collect(),
            verdict: Verdict::Holds,
            checks: observer.checkers.checks(),
            warnings: Vec::new(),
            digest: world.digest(),
            ended: now,
            input: InputFacts {
                records: log.len(),
                duration: self.input_duration,
                partitions: log.partitions.len() as u16,
                digest: self.setup.file_digest(),
            },
            topic: self.setup.topic.clone(),
            submitted: Vec::new(),
            faults: self.fault_outcomes(plan),
            restarts,
            recoveries,
            recovery_time,
            checkpoints: observer.metrics.checkpoint_facts(),
            flow: observer.metrics.flow_facts(world.events(), late_records),
            resources: self.resources(),
            useful_work: observer.metrics.useful_work(now),
            components: observer.metrics.component_facts(&self.load),
            errors: observer.checkers.errors(),
            duplicates: observer.checkers.recovery.duplicates(),
            reopened: observer.checkers.recovery.reopened_windows(),
            late,
            leaders: observer.metrics.leader_facts(&observer.protocols),
            detection: observer.metrics.detection_facts(),
            published: observer.metrics.published(),
            rows: if self.setup.rows == RowRecording::None { Vec::new() } else { self.rows() },
            refused: observer.metrics.refused.clone(),
            plan: resolved,
            probes: Probe::ALL.iter().map(|p| (p.name(), world.probe_hits(*p))).collect(),
            rare_events: (plan.rare_events.iter())
                .map(|event| (event.name(), world.rare_event_fired(*event)))
                .collect(),
            reached: bugs.iter().map(|bug| (bug.name(), world.bug_occasions(*bug))).collect(),
            occasions: self.disabled_bug_counts(),
            story: observer.control_events.clone().unwrap_or_default(),
            past: world.causal_log().cloned().map(Arc::new),
            chronicle: observer.history(self.fault_intervals()),
        };
        let upstream = self.setup.topic.as_ref().filter(|topic| !topic.held);
        if let Some(topic) = upstream {
            let [scenario, verdict] =
                [&topic.scenario, &topic.verdict].map(|name| Called(name.clone()));
            let why = Why::UpstreamFailed { scenario, seed: plan.seed, verdict };
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::undecided(why));
        } else if !violations.is_empty() {
            outcome.verdict = Verdict::Broken { violations };
        } else if let Some(why) = self.exceeded_limit() {
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::limit_reached(why));
        } else if let Some(unjudged) = observer.checkers.unjudged() {
            outcome.verdict = Verdict::CouldNotJudge(unjudged);
        } else if let Some(why) = self.overload.clone() {
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::overloaded(why));
        } else if let Some(why) = observer.sums.as_ref().and_then(|sums| sums.error.clone()) {
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::job_failed(why));
        } else if let Some(violations) = self.check_expected_rows(&mut outcome) {
            outcome.verdict = Verdict::Broken { violations };
        } else if outcome.is_vacuous() {
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::vacuous());
        } else {
            outcome.check_thresholds(&scenario.thresholds);
        }
        self.add_skipped_row_checks(&mut outcome);
        outcome.add_threshold_checks(&scenario.thresholds);
        outcome.checks.sort_by_key(|of| of.check);
        outcome.warnings = self.warnings(&outcome);
        outcome
    }

    /// Returns how often each disabled planted bug was reached, if that was counted.
    fn disabled_bug_counts(&self) -> Vec<(&'static str, u64)> {
        let off =
            |bug: &PlantedBug| self.setup.count_disabled_bugs && !self.setup.bugs.contains(bug);
        let counts = self.world.reached_bugs().filter(|(bug, _)| off(bug));
        counts.map(|(bug, times)| (bug.name(), times)).collect()
    }

    fn fault_outcomes(&self, plan: &Plan) -> Vec<FaultOutcome> {
        let both = plan.faults.iter().zip(&self.faults).enumerate();
        both.map(|(at, (planned, state))| FaultOutcome {
            number: at + 1,
            planned: PlannedFault { resolved: state.resolved.clone(), ..planned.clone() },
            target: Called(match &state.resolved {
                Some(resolved) => resolved.target.clone(),
                None => planned.target.to_string(),
            }),
            at: state.resolved.as_ref().map(|resolved| resolved.at),
            took_effect: self.took_effect(at, state),
            phases: state.phases,
            part: state.target_role,
            in_flight: state.in_flight,
            messages_lost: state.messages_lost,
            files_damaged: match planned.action.destroys() {
                true => self.files_damaged(at + 1),
                false => 0,
            },
        })
        .collect()
    }
}

/// Returns the injection time of a timed fault.
fn injection_time(fault: &PlannedFault) -> Option<Instant> {
    match (&fault.resolved, &fault.trigger) {
        (Some(Resolved { at, observation: None, .. }), _) => Some(*at),
        (None, Trigger::At(at)) => Some(*at),
        _ => None,
    }
}
