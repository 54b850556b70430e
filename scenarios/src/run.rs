//! The driver of one run: builds a simulated world from a [`Setup`] and runs it to the end. It
//! checks nothing itself.
//!
//! A [`Run`] holds all state that determines its future. A clone continues identically, and a run
//! can be sent to another thread between two steps.
//!
//! This file has the main loop. The other modules, in the order in which a run needs them:
//!
//! * Before the run: `prepare` creates the `setup`. `upstream` adds the job that publishes the
//!   input, and `joined` finds that job's records in a preliminary run. [`boot`] starts the
//!   processes of the `cluster` on its machines.
//! * During the run: a `topology_run` injects `faults`, performs `service_restarts`, and samples
//!   `termination` and `load`. `inspect` and `checkpoint_files` look for problems that no process
//!   reports. `submitted` drives the other jobs in the world, and a `topic_sealer` ends a topic
//!   that connects two jobs. `limits` stops a run that uses too many events or too much memory, and
//!   `overload` tests whether a stalled job is merely overloaded. `lifecycle` replaces one
//!   deployment with the next, and `redeploy` decides which state is kept. `quiet` skips time in
//!   which all jobs are idle. `reference_runs` checks such shortcuts against runs without them. A
//!   `trial` begins and ends within a long input.
//! * After the run: `checks` adds the last findings, using `loss_proofs`, `sink_rows`, the [`host`]
//!   and `repetition`. `conclusion` builds the outcome, with the recovery time from `baseline`.
//!
//! The *world* is the simulator with all machines and processes. A *fork* is a copy of a run with
//! other random numbers from then on. A *branch* is a copy without the later faults, against which
//! recovery times are measured.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use cluster::{JobRole, ProcessFile, SimulatedCluster};
use inspect::limits::Limits;
use inspect::quiet::{self, QuietPeriod};
use inspect::repetition;
use reference_runs::baseline;
use stormglass_api::ids::TaskId;
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::topics_between_jobs::PublishedTopic;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::wait::Wait;
use stormglass_engine::node::Node;
use stormglass_format::budget::service_log;
use stormglass_format::plan::Fork;
use stormglass_format::scenario::UnknownRecovery;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_runner::trial::ForkableRun;
use stormglass_sim::hash::Digest;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;
use stormglass_sim::world::{Ended, World};
use stormglass_verdict::finding::{Invariant, Violation};
use stormglass_verdict::layout::ClusterLayout;
use topology_run::TopologyRun;
use trial::TrialPhase;

use crate::metrics::series::SAMPLE_INTERVAL;
use crate::observer::RunObserver;
use crate::observer::queue_reader::QueueReader;
use crate::outcome::RunOutcome;
use crate::outcome::rows::SinkRows;
use crate::run::other_jobs::submitted::SubmittedRuns;
use crate::run::other_jobs::topic_sealer::{TopicSealer, brokers_of};

pub mod boot;
mod checks;
mod cluster;
mod conclusion;
mod fault_steps;
mod faults;
pub mod host;
mod inspect;
mod lifecycle;
mod other_jobs;
mod prepare;
mod reference_runs;
pub mod savepoint;
mod setup;
mod sink_rows;
mod termination;
mod topology_run;
mod trial;

pub use crate::outcome::rows::ComponentTable;
pub use crate::run::inspect::state_tables::TablesAndRows;
pub use checks::warnings::component_name;
pub use inspect::assumptions::stubs;
pub use inspect::endless::{ReleasedRows, SpareTasks, add_stuck_rows, states_partitions};
pub use inspect::memory::{self, NewProcess};
pub use reference_runs::branches::FaultBranches;
pub use reference_runs::fault_free::FaultFreeRuns;
pub use reference_runs::stable_rows::StableTable;
pub use setup::{RecordOptions, Setup, Submission, UpgradeSetup, Upstream, UpstreamNotes};
pub use trial::trunk::Trunk;

type PanicPayload = Box<dyn std::any::Any + Send>;

impl Setup {
    /// Runs the setup to its end, and returns the outcome.
    pub fn run(self) -> RunOutcome {
        Run::new(self).finish()
    }
}

/// A run in progress: the simulated world, its fault plan and its checkers.
#[derive(Clone, Debug)]
pub struct Run {
    /// The scenario's own topology, whose cluster owns the world.
    first: TopologyRun,
    submitted: SubmittedRuns,
    limits: Limits,
    /// Remaining points at which the run reseeds its random numbers.
    forks: Vec<Fork>,
    next_sample: Instant,
    /// Time between two samples at which a skip is tried again, because messages were in flight.
    skip_retry: Option<Instant>,
    /// Cached result of `is_over` from the driver's last action.
    has_ended: bool,
    /// Time at which the fault-free baseline run will be forked from this one.
    baseline_at: Option<Instant>,
    /// The forked baseline run, which is paused until it is needed.
    branch: Option<Arc<Run>>,
    /// The setup with all forks so far, if the run may have to be repeated.
    origin: Option<Arc<Setup>>,
    /// A reference run that has skipped no time since the first skip after the last disturbance.
    unskipped: Option<Arc<Run>>,
    /// Whether a skip or a branch was compared with its reference run.
    has_compared_reference: bool,
    trial: TrialPhase,
}

impl Run {
    /// Creates a run at time zero. If the recovery time is measured, the job also runs without
    /// faults: now, or later from the first fault on.
    pub fn new(setup: Setup) -> Run {
        let expires = JobOracle::of(&setup.topology).is_some_and(JobOracle::has_expiring_state);
        let uses_checksums = setup.uses_checksums();
        let origin = (uses_checksums
            || expires
            || setup.scenario.reference_runs
            || setup.upstream.is_some()
            || setup.has_faults()
            || repetition::has_rust_code(&setup) && !setup.record.skips_repetitions)
            .then(|| Arc::new(setup.clone()));
        let needs_baseline = setup.needs_recovery_time();
        let baseline_at = match setup.scenario.reference_runs {
            true => baseline::first_timed_fault(&setup),
            false => baseline::branch_time(&setup).filter(|_| needs_baseline),
        };
        let mut run = if needs_baseline { Run::with_baseline(setup) } else { Run::start(setup) };
        if uses_checksums {
            run.observer_mut().checkers.recovery.keep_only_checksums();
        }
        run.trial.allow_early_end();
        Run { origin, baseline_at, ..run }
    }

    fn start(setup: Setup) -> Run {
        Run::start_publishing(setup, None)
    }

    /// Builds the world for a `chain` of jobs, in which each job reads the topic of the next, and
    /// for the topologies that the first job submits. `published` is a topic that another run
    /// reads.
    fn build(mut chain: Vec<Setup>, published: Option<PublishedTopic>) -> Run {
        let trial = TrialPhase::take_from(&mut chain[0].plan);
        let (limits, forks) = (Limits::new(&chain[0]), chain[0].plan.forks.clone());
        chain[0].select_deployment(0);
        let submissions = std::mem::take(&mut chain[0].submitted);
        let buggify_points: Vec<_> =
            chain.iter().flat_map(|setup| setup.plan.buggify_points.clone()).collect();
        let (chain_len, rows) = (chain.len(), chain[0].record.rows);
        let mut start_times = vec![Instant::ZERO; chain_len];
        let mut jobs = chain;
        for Submission { at, mut setup } in submissions {
            setup.record.rows = rows;
            start_times.push(at);
            jobs.push(setup);
        }
        let placed: Vec<_> = jobs.iter().map(|job| (&*job.scenario, &*job.topology)).collect();
        let mut layouts = ClusterLayout::of_jobs(&placed);
        let mut sealers = vec![TopicSealer::default(); jobs.len()];
        let mut topic_logs: Vec<Vec<ProcessFile>> = vec![Vec::new(); jobs.len()];
        // Connect each job that publishes a topic to the job that reads it.
        for writer in 0..chain_len {
            let reader = writer.checked_sub(1).and_then(|reader| jobs[reader].upstream.clone());
            let Some(topic) = reader.as_ref().map(|reader| reader.topic).or(published) else {
                continue;
            };
            let brokers = brokers_of(&topic, &jobs[writer].topology, &layouts[writer]);
            layouts[writer].shared_topics.published = Some(topic);
            if let Some(upstream) = &reader {
                let topology = &jobs[writer].topology;
                let service = topology.component(topic.sink).service.expect("it has brokers");
                let log = service_log(&topology.service(service).name);
                topic_logs[writer - 1] = brokers
                    .iter()
                    .map(|node| ProcessFile::new(&layouts[writer], *node, &log))
                    .collect();
                let service = topology.service(service).clone();
                layouts[writer - 1].read_topic(service, brokers.clone(), upstream.duration);
                // Buggify points apply to the whole world, and must end in time for the writer to
                // finish.
                jobs[writer].plan.buggify_points.clone_from(&buggify_points);
            }
            sealers[writer] = TopicSealer::new(brokers, reader.and_then(|reader| reader.seal));
        }
        let faults: Vec<_> = jobs.iter().map(|job| job.plan.faults.clone()).collect();
        let names: Vec<_> = jobs.iter().map(|job| job.scenario.name.clone()).collect();
        // Create each job's driver. Its plan lists its own faults, followed by those of the other
        // jobs.
        let mut runs = (0..).zip(jobs).zip(layouts).zip(sealers).map(|job| {
            let (((index, mut setup), layout), sealer): (((usize, Setup), _), _) = job;
            let others = faults.iter().enumerate().filter(|(other, _)| *other != index);
            let mut owners = Vec::new();
            for (other, faults) in others {
                setup.plan.faults.extend(faults.iter().cloned());
                owners.extend(faults.iter().map(|_| names[other].clone()));
            }
            let role = match index {
                0 => JobRole::First,
                _ if index < chain_len => JobRole::Upstream,
                _ => JobRole::Submitted,
            };
            let mut cluster = SimulatedCluster::new(setup, layout, role, owners);
            cluster.topic_logs.clone_from(&topic_logs[index]);
            TopologyRun::new(cluster, sealer)
        });
        let mut first = runs.next().expect("a chain has a job");
        let SimulatedCluster { world, setup, .. } = &mut first.cluster;
        world.limit_work(limits.world_limit(Instant::ZERO));
        buggify_points
            .iter()
            .for_each(|event| world.enable_buggify_point(*event, event.probability_ppm()));
        world.watcher_mut().queue =
            published.and_then(|published| QueueReader::new(&setup.topology, published));
        let mut submitted = SubmittedRuns::default();
        for (run, at) in runs.zip(&start_times[1..]) {
            submitted.add(&mut first.cluster, *at, run);
        }
        let has_ended = chain_len == 1 && first.cluster.setup.cannot_start();
        Run { submitted, forks, has_ended, trial, ..Run::of_job(first, limits) }
    }

    /// Continues a topology without its further faults. The world's other jobs get no driver.
    fn resume(mut first: TopologyRun) -> Run {
        first.faults.cancel_from(first.cluster.world.now());
        let mut limits = Limits::new(&first.cluster.setup);
        limits.skipped = first.quiet.facts.skipped;
        Run::of_job(first, limits)
    }

    fn of_job(first: TopologyRun, limits: Limits) -> Run {
        Run {
            next_sample: first.cluster.world.now() + SAMPLE_INTERVAL,
            first,
            limits,
            submitted: SubmittedRuns::default(),
            forks: Vec::new(),
            skip_retry: None,
            has_ended: false,
            baseline_at: None,
            branch: None,
            origin: None,
            unskipped: None,
            has_compared_reference: false,
            trial: TrialPhase::Inactive,
        }
    }

    /// Creates a run whose recovery time is measured against the same job without faults.
    fn with_baseline(setup: Setup) -> Run {
        let start = |setup| {
            let mut run = Run::start(setup);
            run.for_each_topology(baseline::track_timeliness);
            run
        };
        let fault_free = (setup.has_faults() && baseline::branch_time(&setup).is_none())
            .then(|| start(setup.clone().without_faults()));
        let mut run = start(setup);
        if let Some(fault_free) = fault_free {
            run.take_baseline_from(fault_free);
        }
        run
    }

    /// Finishes a run without faults, and from now on compares this run with it.
    fn take_baseline_from(&mut self, mut fault_free: Run) {
        fault_free.for_each_topology(baseline::keep_only_timing);
        let ran = catch_unwind(AssertUnwindSafe(|| while fault_free.advance(Instant::FAR) {}));
        let mut baselines = Vec::new();
        if ran.is_ok() {
            fault_free.for_each_topology(|run| baselines.push(baseline::take_baseline(run)));
        }
        let mut baselines = baselines.into_iter();
        self.first.rejoined_at = None;
        self.for_each_topology(|run| {
            let baseline = baselines.next().unwrap_or(Err(UnknownRecovery::BaselineUnfinished));
            baseline::compare_with(run, baseline);
        });
    }

    /// Runs the fault-free branch to its end at once, instead of only as far as it is needed.
    pub fn finish_branch(&mut self) {
        if let Some(branch) = self.branch.take() {
            self.take_baseline_from(Arc::unwrap_or_clone(branch));
        }
    }

    /// Advances the fault-free branch until it determines the recoveries of this finished run, as
    /// [`Run::finish`] does. Returns the time at which the branch was abandoned, if it did not run
    /// to its end.
    pub fn compare_with_branch(&mut self) -> Option<Instant> {
        if self.branch.is_none() && self.first.rejoined_at.is_some() {
            let own = baseline::recorded_baseline(&self.first);
            baseline::compare_with(&mut self.first, own);
        }
        let mut branch = Arc::unwrap_or_clone(self.branch.take()?);
        for horizon in baseline::horizons(&self.first) {
            let Ok(is_running) = catch_unwind(AssertUnwindSafe(|| branch.advance(horizon))) else {
                baseline::compare_with(&mut self.first, Err(UnknownRecovery::BaselineUnfinished));
                return None;
            };
            if is_running && baseline::compare_if_determined(&mut self.first, &branch.first) {
                return Some(horizon);
            }
        }
        self.take_baseline_from(branch);
        None
    }

    /// Drops the fault-free branch of an idle run that has recovered. The next fault gets another.
    fn rejoin_branch(&mut self) {
        let Some(mut branch) = self.branch.take_if(|_| baseline::may_rejoin(&self.first)) else {
            return;
        };
        let copy = Arc::make_mut(&mut branch);
        if catch_unwind(AssertUnwindSafe(|| copy.advance(self.now()))).is_err() {
            baseline::compare_with(&mut self.first, Err(UnknownRecovery::BaselineUnfinished));
            self.first.rejoined_at = None;
        } else if baseline::rejoin(&mut self.first, &copy.first) {
            self.baseline_at = self.first.faults.next_due();
        } else {
            self.branch = Some(branch);
        }
    }

    fn for_each_topology(&mut self, mut act: impl FnMut(&mut TopologyRun)) {
        act(&mut self.first);
        self.submitted.for_each(&mut self.first.cluster, act);
    }

    /// Runs until `until`. Returns false if the run has ended.
    pub fn advance(&mut self, until: Instant) -> bool {
        let advanced = catch_unwind(AssertUnwindSafe(|| {
            while self.now() < until {
                if self.has_ended {
                    return false;
                }
                self.run_slice(until);
            }
            true
        }));
        advanced.unwrap_or_else(|panic| match self.first.cluster.world.exceeded() {
            None => resume_unwind(panic),
            Some(_) => {
                self.has_ended = true;
                false
            }
        })
    }

    /// Like [`Run::advance`] for a copy. Returns `None` if it ends or panics.
    fn try_advance(&mut self, until: Instant) -> Option<()> {
        catch_unwind(AssertUnwindSafe(|| self.advance(until))).ok()?.then_some(())
    }

    /// Runs until the driver next has something to do, at most until `until`.
    fn run_slice(&mut self, until: Instant) {
        let others = [self.first.faults.next_due(), self.submitted.next_due(), self.skip_retry];
        let due = others.into_iter().flatten().fold(self.next_sample, Instant::min);
        // A fork triggers no other action, so that a planned fork equals a call of `Run::fork`.
        let fork = self.forks.first().copied().filter(|fork| fork.at <= until);
        if let Some(Fork { at, n }) = fork.filter(|fork| fork.at <= self.now()) {
            assert!(at == self.now(), "no instant is skipped");
            self.first.cluster.world = self.first.cluster.world.fork(n);
            self.forks.remove(0);
            return;
        }
        let until = fork.map_or(until, |fork| fork.at);
        match self.first.cluster.world.run_until(until.min(due)) {
            Ended::Yielded | Ended::Stopped(_) => {
                self.for_each_job(&mut TopologyRun::drain_storage_events);
                let mut has_fired = false;
                self.for_each_job(&mut |run| has_fired |= run.inject_fired());
                if has_fired {
                    self.submitted.share_faults(&mut self.first);
                } else if !self.observer().checkers.has_fatal_error() {
                    return;
                }
            }
            // Pausing for a caller must not change when the run ends.
            Ended::Reached | Ended::Idle if until < due => return,
            Ended::Reached | Ended::Idle => self.run_due(),
        }
        self.has_ended = self.is_over();
    }

    /// Performs the fault steps, timed faults, samples and submissions that are due now.
    fn run_due(&mut self) {
        let now = self.now();
        if now >= self.next_sample {
            self.begin_due_trial();
        }
        if self.baseline_at.take_if(|at| *at <= now).is_some() {
            self.branch_without_faults();
        }
        if self.branch.is_some() && !baseline::can_wait(&self.first) {
            self.finish_branch();
        }
        self.for_each_job(&mut |run| run.faults.inject_due(&mut run.cluster));
        self.submitted.share_faults(&mut self.first);
        let is_sample = now >= self.next_sample;
        let is_retry = self.skip_retry.take().is_some();
        if is_sample {
            self.next_sample += SAMPLE_INTERVAL;
            self.limits.sample(&mut self.first.cluster, now);
            self.first.sample(now);
            self.submitted.sample(&mut self.first.cluster, now);
            self.sample_trial();
        }
        self.submitted.submit_due(&mut self.first.cluster);
        if self.first.is_redeployment_due() {
            let outcome = self.check_all().unwrap_or_else(|panic| self.cut_short(Some(*panic)));
            self.first.redeploy(outcome);
        } else if (is_sample || is_retry) && self.first.quiet.is_on {
            self.skip_quiet_time();
        }
    }

    /// Postpones the routine timers and the next sample, if all jobs are quiet. The world then
    /// passes that time without events, so a pause or a fork within it changes nothing.
    fn skip_quiet_time(&mut self) {
        let now = self.now();
        let mut period = Some(QuietPeriod::before(self.submitted.next_due()));
        self.for_each_job(&mut |run| {
            let job_period = run.quiet.sample(&mut run.cluster, &run.faults, &run.progress);
            period =
                job_period.zip(period).map(|(job_period, common)| common.shared_with(job_period))
        });
        let Some(period) = period else { return };
        let Some(limit) = period.end(now) else { return };
        let Some(timers) = self.first.cluster.world.idle_timers() else {
            self.skip_retry = quiet::retry_time(now);
            return;
        };
        let mut deadline = Instant::FAR;
        self.for_each_job(&mut |run| {
            deadline = deadline.min(run.quiet.next_deadline(&timers, &run.cluster))
        });
        let end = limit.min(deadline);
        let Some(length) = quiet::skip_length(now, end).filter(|_| !self.is_over()) else { return };
        self.check_skip(now + length);
        self.rejoin_branch();
        let empty_until = period.empty_until(now + length, deadline);
        self.for_each_job(&mut |run| run.skip_until(now + length, empty_until));
        self.next_sample = now + length;
        self.limits.skipped += length;
    }

    fn for_each_job(&mut self, act: &mut dyn FnMut(&mut TopologyRun)) {
        act(&mut self.first);
        self.submitted.for_each_begun(&mut self.first.cluster, act);
    }

    /// Whether the run ends now: at a violation with `fail_fast`, after an upgrade that could not
    /// start, when a job is cut short, or when all jobs are over.
    fn is_over(&self) -> bool {
        let observer = self.observer();
        let mut observers = observer.submitted.iter().chain([observer]);
        let Setup { fail_fast, leading, .. } = &*self.first.cluster.setup;
        let ends_run = |violation: &Violation| {
            leading.as_ref().is_none_or(|leading| violation.signature() == *leading)
        };
        *fail_fast && observers.any(|observer| observer.checkers.violations().iter().any(ends_run))
            || self.first.cluster.setup.old_run().is_some_and(|old| !old.facts.has_started)
            || self.is_cut_short()
            || self.submitted.are_over() && self.first.is_over()
    }

    fn is_cut_short(&self) -> bool {
        self.first.is_cut_short() || self.submitted.is_cut_short()
    }

    /// Runs to the end and returns the outcome. A panic in the engine or in user code is a
    /// violation.
    pub fn finish(mut self) -> RunOutcome {
        let panicked = catch_unwind(AssertUnwindSafe(|| while self.advance(Instant::FAR) {}));
        self.conclude(panicked.err())
    }

    /// Like [`Run::finish`], but calls `listen` every simulated second with the run. If
    /// `with_observations` is set, it also receives the observations since the last call, which are
    /// not kept. [`Run::topology_at`] names their tasks.
    pub fn finish_with_listener(
        mut self,
        with_observations: bool,
        mut listen: impl FnMut(&Run, &[(Stamp, Observation)]),
    ) -> RunOutcome {
        self.observer_mut().buffered = with_observations.then(Vec::new);
        let mut notify = |run: &mut Run| {
            let buffer = run.observer_mut().buffered.as_mut();
            let observations = buffer.map(std::mem::take).unwrap_or_default();
            listen(run, &observations);
        };
        let panicked = catch_unwind(AssertUnwindSafe(|| {
            while self.advance(self.next_sample.max(self.now() + Span::secs(1))) {
                notify(&mut self);
            }
        }));
        notify(&mut self);
        self.conclude(panicked.err())
    }

    /// Like [`Run::finish`], but also returns [`Run::tables`] and [`Run::rows`] as of `at`, or as
    /// of the end if that comes first.
    pub fn finish_with_tables(mut self, at: Instant) -> (RunOutcome, TablesAndRows) {
        let panicked = catch_unwind(AssertUnwindSafe(|| self.advance(at))).err();
        let tables = (self.tables(), self.rows());
        (if panicked.is_some() { self.conclude(panicked) } else { self.finish() }, tables)
    }

    /// Returns the first violation, or that of [`Setup::leading`], and ends the run soon after it.
    /// A full run may panic later, and would list that panic first.
    pub fn first_violation(mut self) -> Option<Violation> {
        Arc::make_mut(&mut self.first.cluster.setup).fail_fast = true;
        self.finish().violations().first().cloned()
    }

    /// Returns a copy of the run whose future random numbers are reseeded. `n` distinguishes forks.
    #[must_use]
    pub fn fork(&self, n: u64) -> Run {
        let mut origin = self.origin.clone();
        if let Some(setup) = origin.as_mut().map(Arc::make_mut) {
            let done = setup.plan.forks.len() - self.forks.len();
            setup.plan.forks.insert(done, Fork { at: self.now(), n });
            // A fork changes the records that are not published yet.
            if !self.has_ended && self.submitted.has_open_topic() {
                let mut fork = Run::new(setup.clone());
                fork.advance(self.now());
                return fork;
            }
        }
        let mut fork = Run { origin, ..self.clone() };
        fork.first.cluster.world = self.first.cluster.world.fork(n);
        fork
    }

    /// Returns the true virtual time, unaffected by clock faults.
    pub fn now(&self) -> Instant {
        self.first.cluster.world.now()
    }

    /// Returns the topology to which the events at an earlier time refer.
    pub fn topology_at(&self, at: Instant) -> &Topology {
        let setup = &self.first.cluster.setup;
        match setup.old_run().filter(|old| at <= old.start.at) {
            Some(old) => old.outcome.old_topology_at(at).unwrap_or(&old.start.old.topology),
            None => &setup.topology,
        }
    }

    /// Returns the digest of all events so far.
    pub fn digest(&self) -> Digest {
        self.first.cluster.world.digest()
    }

    /// Returns the simulated world, for inspecting its processes and machines.
    pub fn world(&self) -> &World<Node, impl stormglass_sim::watch::Watcher<Node> + Clone + use<>> {
        &self.first.cluster.world
    }

    /// Returns the cluster layout, which gives the role and name of each process.
    pub fn layout(&self) -> &ClusterLayout {
        &self.first.cluster.layout
    }

    /// Returns the changes that each sink has made visible so far, as far as
    /// [`RecordOptions::rows`] requests them.
    pub fn rows(&self) -> Vec<SinkRows> {
        self.first.cluster.rows()
    }

    /// Returns the state of all keyed components at the last completed checkpoint, or `None` if the
    /// topology recovers without checkpoints.
    pub fn tables(&self) -> Option<Vec<ComponentTable>> {
        inspect::state_tables::tables(&self.first.cluster)
    }

    /// Returns what each task of the newest generation is waiting for, other than input.
    pub fn waits(&self) -> Vec<(TaskId, Wait)> {
        let (cluster, mut waits) = (&self.first.cluster, Vec::new());
        for task in (1..=cluster.setup.topology.tasks()).map(TaskId) {
            let task_waits =
                cluster.current_workers().find_map(|(_, worker)| worker.waits_of(task));
            let mut task_waits = task_waits.unwrap_or(vec![Wait::Deployment]);
            if task_waits.is_empty() && cluster.brokers().any(|broker| broker.has_batches_for(task))
            {
                task_waits.push(Wait::Delivery);
            }
            waits.extend(task_waits.into_iter().map(|wait| (task, wait)));
        }
        waits
    }

    fn observer(&self) -> &RunObserver {
        self.first.cluster.world.watcher()
    }

    fn observer_mut(&mut self) -> &mut RunObserver {
        self.first.cluster.world.watcher_mut()
    }
}

impl ForkableRun for Run {
    type Reason = Invariant;

    fn advance_to(&mut self, until: Instant) {
        self.advance(until);
    }
    fn fork_future(&self, n: u64) -> Run {
        self.fork(n)
    }
    fn first_failure(self) -> Option<Invariant> {
        self.first_violation().map(|violation| violation.invariant())
    }
}
