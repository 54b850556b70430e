//! One run: a scenario, a seed and a plan become a world, are driven to the end and judged.
//!
//! A [`Run`] is a value: everything that decides its future is in it, `clone` continues the same
//! future, and it can be sent to another thread between two steps. `inject` does the faults, as
//! `fault_steps` puts them into the words of `sim`; `loss_proofs` says what they destroyed, `inspect` looks at
//! what no process reports, `upstream` runs the scenario that publishes the input, if one does;
//! `state_tables` shows the state of a topology, `submitted` has the topologies that join later,
//! `service_restarts` starts again who has ended, `durable` gathers what a run leaves to others, `limits`
//! ends one that runs away, `sink_rows` has the rows of its sinks, `baseline` measures the recovery
//! time.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_engine::model::checkpoint::Completed;
use stormglass_engine::model::files::FileId;
use stormglass_engine::model::ids::CheckpointId;
use stormglass_engine::model::log::InputLog;
use stormglass_engine::names::Probe;
use stormglass_engine::node::Node;
use stormglass_engine::observation::Observation;
use stormglass_engine::planted::PlantedBug;
use stormglass_format::input::Loader;
use stormglass_format::plan::{Fork, Plan, PlannedFault, Resolved, Trigger};
use stormglass_format::problem::Problem;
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

use crate::checkers::checker::Conditions;
use crate::checkers::connectors::lookups::patience;
use crate::checkers::finding::{Finding, Name as Called, Subject, UserText, Violation};
use crate::checkers::pending::Standstill;
use crate::metrics::event_times::EventTimes;
use crate::metrics::{Load, Measuring, SAMPLE};
use crate::observer::{Fired, RunObserver, TriggerContext};
use crate::outcome::rows::{ExpectedRows, RowRecording};
use crate::outcome::{FaultOutcome, InputFacts, RunOutcome, Unjudged, Verdict, Why};
use crate::run::placement::{Places, network};
use crate::run::published_topic::TopicFacts;
use crate::run::savepoint::Savepoint;

mod baseline;
mod durable;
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
mod submitted;
mod upstream;
mod warnings;

use fault_effects::{Endings, FaultState, Later};
use limits::Limits;
pub use state_tables::{ComponentTable, TablesAndRows};
pub use submitted::Submission;
use submitted::Submitted;

/// What a panic carries.
type Panic = Box<dyn std::any::Any + Send>;

/// How long a run goes on after everything is done and healed, so that what comes back late (a
/// zombie, a lost message) is seen and judged too.
const AFTERMATH: Span = Span::secs(3);

/// What a run is made of.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The scenario, as the seed has it.
    pub scenario: Arc<Scenario>,
    /// Its topology.
    pub topology: Arc<Topology>,
    /// The input.
    pub log: InputLog,
    /// All that was published, if a run has compacted the topic that the input comes from.
    pub published: Option<InputLog>,
    /// The topic that the input comes from, if another scenario publishes it.
    pub topic: Option<TopicFacts>,
    /// Seed and faults.
    pub plan: Plan,
    /// Planted bugs to switch on.
    pub bugs: Vec<PlantedBug>,
    /// Whether the outcome is to tell what the control plane did. It changes nothing else.
    pub record: bool,
    /// Whether the outcome has the cause of each kernel event. It changes nothing else.
    pub past: bool,
    /// Whether the outcome is to have a chronicle. It changes nothing else.
    pub chronicle: bool,
    /// Whether the chronicle leaves checkpoints out: they take memory for as long as the run lasts.
    pub brief: bool,
    /// Which of the published rows the outcome has. It changes nothing else.
    pub rows: RowRecording,
    /// The rows that sinks must have published in the end.
    pub expected: Arc<[ExpectedRows]>,
    /// Whether [`Run::retained`] is going to be asked. It changes nothing else.
    pub retain: bool,
    /// Whether the outcome is to tell the occasions of planted bugs that are not switched on, too.
    /// It changes nothing else.
    pub occasions: bool,
    /// Whether the run ends soon after the first violation instead of at its end. What is judged at
    /// the end is judged all the same, and other invariants may be found broken.
    pub hasty: bool,
    /// Whether the recovery time is measured, which takes a second run without faults. A threshold
    /// on it has the same effect. It changes nothing else.
    pub recovery_time: bool,
    /// The savepoint that it starts from, if it is not the first run of its job.
    pub from: Option<Arc<Savepoint>>,
    /// With `rescaled-from`: the run that took the savepoint. It is repeated for its rows.
    pub predecessor: Option<Arc<Setup>>,
    /// Topologies that are submitted to the running cluster.
    pub submitted: Vec<Submission>,
}

impl Setup {
    /// Draws the input and the plan of a seed.
    ///
    /// # Errors
    /// If the scenario makes no sense, or asks for something that does not exist.
    pub fn new(
        scenario: &Arc<Scenario>,
        registry: &Registry,
        loader: &Loader<'_>,
        seed: u64,
    ) -> Result<Setup, Problem> {
        Setup::make(scenario, registry, seed, |scenario, topology| {
            let input = upstream::input(scenario, topology, registry, seed, loader, &[])?;
            let plan = generate::plan(scenario, seed, input::duration(&input.0))?;
            Ok((input, plan))
        })?
        .with_expected_rows(loader)?
        .with_submissions(registry, loader)
    }

    /// A run that goes on where another ended with a savepoint: on the same input, with other
    /// numbers of tasks if the scenario says so.
    ///
    /// # Errors
    /// As [`Setup::new`], or if the topology is another one, or has other key groups.
    pub fn from_savepoint(
        scenario: &Arc<Scenario>,
        registry: &Registry,
        seed: u64,
        savepoint: &Arc<Savepoint>,
    ) -> Result<Setup, Problem> {
        let setup = Setup::make(scenario, registry, seed, |scenario, _| {
            let log = savepoint.log.clone();
            let plan = generate::plan(scenario, seed, input::duration(&log))?;
            Ok(((log, None), plan))
        })?;
        savepoint.fits(&setup.scenario, &setup.topology)?;
        Ok(Setup { from: Some(Arc::clone(savepoint)), predecessor: None, ..setup })
    }

    /// The same with another plan: one that was read, edited or shrunk. It brings its own seed.
    ///
    /// # Errors
    /// As [`Setup::new`], or if the plan is for another scenario.
    pub fn with_plan(
        scenario: &Arc<Scenario>,
        registry: &Registry,
        loader: &Loader<'_>,
        plan: Plan,
    ) -> Result<Setup, Problem> {
        if plan.scenario != scenario.name {
            let message =
                format!("the plan is for `{}`, not for `{}`", plan.scenario, scenario.name);
            return Err(Problem::new("", message));
        }
        scenario.check()?;
        let mut scenario = scenario.drawn(plan.seed);
        // Somebody has to ask for what a plan requests.
        if scenario.operations.is_empty() {
            scenario.operations = plan.stated_operations();
        }
        Setup::make(&scenario, registry, plan.seed, |scenario, topology| {
            Ok((upstream::input(scenario, topology, registry, plan.seed, loader, &[])?, plan))
        })?
        .with_expected_rows(loader)?
        .with_submissions(registry, loader)
    }

    /// The scenario as the seed has it, with the input and the plan that are made for it.
    fn make(
        scenario: &Scenario,
        registry: &Registry,
        seed: u64,
        input: impl FnOnce(&Scenario, &Topology) -> Result<(upstream::Input, Plan), Problem>,
    ) -> Result<Setup, Problem> {
        scenario.check()?;
        let scenario = Arc::new(scenario.drawn(seed));
        let topology = scenario.topology(registry)?;
        let ((log, topic), plan) = input(&scenario, &topology)?;
        let (from, predecessor) = match scenario.rescaled_from.is_empty() {
            true => (None, None),
            false => durable::predecessor(&scenario, registry, &log, seed)?.unzip(),
        };
        Ok(Setup {
            scenario,
            topology,
            log,
            published: None,
            topic,
            plan,
            bugs: Vec::new(),
            record: false,
            past: false,
            chronicle: false,
            brief: false,
            rows: RowRecording::None,
            expected: Arc::default(),
            retain: false,
            occasions: false,
            hasty: false,
            recovery_time: false,
            from,
            predecessor,
            submitted: Vec::new(),
        })
    }

    /// Digest of the records, unless they were made.
    pub fn file_digest(&self) -> Option<Digest> {
        let is_made = matches!(self.scenario.input.source, InputSource::Words { .. });
        (!is_made).then(|| input::digest(self.published.as_ref().unwrap_or(&self.log)))
    }

    /// Runs to the end.
    pub fn run(self) -> RunOutcome {
        Run::new(self).finish()
    }
}

/// A run under way.
#[derive(Clone, Debug)]
pub struct Run {
    setup: Arc<Setup>,
    places: Places,
    world: World<Node, RunObserver>,
    /// Faults that strike at a time and have not struck, by their place in the plan.
    timed: Vec<(Instant, usize)>,
    /// What is still to come of faults that have struck.
    later: Vec<Later>,
    /// Where it is still to leave the future of its seed.
    forks: Vec<Fork>,
    /// Services that ended by themselves, and when they start again.
    ended: Vec<(Instant, NodeId)>,
    /// Turnover of the world when all services were up, and when somebody wrote down who is up.
    served: Option<u64>,
    looked: Option<u64>,
    /// The processes that were down when the turnover was last looked at, and that turnover.
    down: (u64, Vec<NodeId>),
    /// How often each of them has, since the last fault healed.
    endings: Vec<Endings>,
    faults: Vec<FaultState>,
    /// The checkpoints that coordinators retain, and those that were given up as unreadable.
    completed: Vec<Arc<Completed>>,
    condemned: Vec<CheckpointId>,
    /// When each process was down or struck by a fault last.
    disturbed: SortedMap<NodeId, Instant>,
    /// Up to when that is known.
    disturbed_until: Instant,
    /// Files that were acknowledged before they were durable, and where they lie.
    volatile: Vec<(FileId, NodeId)>,
    /// The number of edits of the stores' disks when checkpoint files were last checked, and those
    /// that had all replicas.
    intact: (u64, SortedSet<(FileId, u64)>),
    /// The newest checkpoint when all files of all checkpoints were among those.
    all_intact: Option<CheckpointId>,
    /// When checkers look at the world next, and what had been executed when they looked last.
    next_look: Instant,
    executed: u64,
    /// When the last fault that struck so far has healed.
    healed: Instant,
    duration: Span,
    /// How long the job may take to finish after that, or after the last fault.
    lull: Span,
    next_sample: Instant,
    complete_at: Option<Instant>,
    /// How far it had come when somebody looked last, and when that had become more.
    come: (u64, Instant),
    /// How often armed faults had hit when somebody looked last.
    hits: u64,
    /// What was seen of its tasks and machines.
    load: Load,
    /// Event time in the partitions of the input.
    event_times: EventTimes,
    /// What it has to do is more than it can do.
    overload: Option<Why>,
    /// Whether it is over, as the driver saw it when it last had something to do.
    over: bool,
    measuring: Measuring,
    /// The runs of submitted topologies.
    submitted: Vec<Submitted>,
    /// None for a submitted topology: the limits of the first one are those of the whole world.
    limits: Option<Limits>,
}

impl Run {
    /// A run at time zero. If its recovery time is measured, the job runs without faults first.
    pub fn new(setup: Setup) -> Run {
        if setup.needs_recovery_time() { Run::measured(setup) } else { Run::start(setup) }
    }

    fn start(mut setup: Setup) -> Run {
        let limits = Limits::new(&setup);
        let mut submitted = std::mem::take(&mut setup.submitted);
        submitted.iter_mut().for_each(|submission| submission.setup.rows = setup.rows);
        let places = Places::new(&setup.scenario);
        let mut run = Run::at(setup, places, true);
        run.world.limit_work(limits.of_world(Instant::ZERO));
        run.limits = Some(limits);
        submitted.into_iter().for_each(|submission| run.expect(submission));
        run
    }

    /// A run at these places. Unless it is the first one, its world is empty, and its faults are
    /// done by the first one.
    fn at(mut setup: Setup, places: Places, is_first: bool) -> Run {
        setup.compact();
        let duration = input::duration(&setup.log);
        let Between { min, max } = setup.scenario.phases.storm(duration);
        let storm = Between { min: Instant::ZERO + min, max: Instant::ZERO + max };
        let Setup { scenario, topology, log, plan, bugs, record, past, retain, from, .. } = &setup;
        let published = setup.published.clone();
        let conditions =
            Conditions { published, ..Conditions::new(scenario, topology, log, &places, plan) };
        let faults = if is_first { &plan.faults[..] } else { &[] };
        let mut observer = RunObserver::new(&conditions, &places, faults, storm);
        observer.record = record.then(Vec::new);
        observer.rows = setup.row_recorder();
        if setup.chronicle {
            observer.start_recording(setup.brief);
        }
        if *retain {
            observer.checkers.recovery.keep_snapshots(scenario.checkpoint.retained);
        }
        let origin = from.as_ref().map(|savepoint| {
            observer.checkers.inherit(log, savepoint.checkpoint(), &savepoint.known);
            observer.metrics.inherit(savepoint.checkpoint(), savepoint.known.positions());
            savepoint.origin(topology)
        });
        let mut world = match is_first {
            true => places.build(scenario, topology, log, plan, origin, observer),
            false => World::new(plan.seed, network(scenario), observer),
        };
        if *past {
            world.keep_past();
        }
        bugs.iter().for_each(|bug| world.enable_bug(*bug));
        if setup.published.is_some() {
            world.note_bug(PlantedBug::NewestRecordCompacted);
        }
        if setup.occasions {
            world.watch_bugs();
        }
        for event in &plan.rare_events {
            world.enable_rare_event(*event, event.rarity());
        }
        let mut timed: Vec<(Instant, usize)> = Vec::new();
        for (number, fault) in faults.iter().enumerate() {
            timed.extend(time_of(fault).map(|at| (at, number)));
        }
        timed.sort();
        Run {
            faults: vec![FaultState::default(); plan.faults.len()],
            completed: Vec::new(),
            condemned: Vec::new(),
            disturbed: SortedMap::new(),
            disturbed_until: Instant::ZERO,
            volatile: Vec::new(),
            intact: (0, SortedSet::new()),
            all_intact: None,
            next_look: Instant::ZERO,
            executed: 0,
            places,
            world,
            timed,
            later: Vec::new(),
            forks: plan.forks.clone(),
            ended: Vec::new(),
            served: None,
            down: (0, Vec::new()),
            looked: None,
            endings: Vec::new(),
            healed: Instant::ZERO,
            duration,
            lull: setup.scenario.lull(),
            next_sample: Instant::ZERO + SAMPLE,
            complete_at: None,
            come: (0, Instant::ZERO),
            hits: 0,
            load: Load::default(),
            event_times: EventTimes::default(),
            overload: None,
            measuring: Measuring::Off,
            // Nothing could be said of what it makes of a wrong input.
            over: setup.topic.as_ref().is_some_and(|topic| !topic.held),
            submitted: Vec::new(),
            limits: None,
            setup: Arc::new(setup),
        }
    }

    /// True time.
    pub fn now(&self) -> Instant {
        self.world.now()
    }
    /// The digest so far.
    pub fn digest(&self) -> Digest {
        self.world.digest()
    }
    /// The world, to look into.
    pub fn world(&self) -> &World<Node, impl stormglass_sim::watch::Watcher<Node> + Clone + use<>> {
        &self.world
    }

    /// Who is where.
    pub fn places(&self) -> &Places {
        &self.places
    }

    /// Does a fault to the world by hand, at this instant and beside those of the plan. The outcome
    /// does not list it.
    ///
    /// # Errors
    /// If there is nothing that it could strike.
    pub fn disturb(&mut self, fault: &Fault) -> Result<Effect, FaultError> {
        self.tell_metrics(fault);
        self.world.inject(fault)
    }

    /// A fault is about to strike.
    fn tell_metrics(&mut self, fault: &Fault) {
        let now = self.world.now();
        for fault in self.single(fault) {
            self.world.watcher_mut().injected(now, &fault);
        }
    }

    /// A fault by its machines: who watches the story knows processes and machines, no domains.
    fn single(&self, fault: &Fault) -> Vec<Fault> {
        match fault {
            Fault::CrashDomain { domain } => {
                let machines = self.world.machines_in(*domain);
                machines.map(|machine| Fault::CrashMachine { machine }).collect()
            }
            other => vec![other.clone()],
        }
    }

    /// The same run up to here, with every draw from here on made anew. `n` tells forks apart.
    #[must_use]
    pub fn fork(&self, n: u64) -> Run {
        Run { world: self.world.fork(n), ..self.clone() }
    }

    /// Goes on up to an instant. False if the run is over.
    pub fn advance(&mut self, until: Instant) -> bool {
        let advanced = catch_unwind(AssertUnwindSafe(|| {
            while self.world.now() < until {
                if self.over {
                    return false;
                }
                self.slice(until);
            }
            true
        }));
        advanced.unwrap_or_else(|panic| match self.world.exceeded() {
            None => resume_unwind(panic),
            Some(_) => {
                self.over = true;
                false
            }
        })
    }

    /// Continues to the end and judges. A panic of the engine or of user code breaks the run.
    pub fn finish(self) -> RunOutcome {
        self.finish_with_savepoint().0
    }

    /// As [`Run::finish`]; tells the time every virtual second, and, if `all` is to be told, what
    /// has been observed since. Nothing of it is kept.
    pub fn finish_telling(
        mut self,
        all: bool,
        mut listen: impl FnMut(Instant, &[(Stamp, Observation)]),
    ) -> RunOutcome {
        self.world.watcher_mut().told = all.then(Vec::new);
        let mut hand_on = |run: &mut Run| {
            let told = run.world.watcher_mut().told.as_mut();
            let told = told.map(std::mem::take).unwrap_or_default();
            listen(run.now(), &told);
        };
        let panicked = catch_unwind(AssertUnwindSafe(|| {
            while self.advance(self.now() + Span::secs(1)) {
                hand_on(&mut self);
            }
        }));
        hand_on(&mut self);
        self.ended(panicked.err()).0
    }

    /// The first violation, if there is one. The run ends soon after it: the whole run may also
    /// panic later, which its outcome would list first.
    pub fn first_violation(mut self) -> Option<Violation> {
        Arc::make_mut(&mut self.setup).hasty = true;
        self.finish().violations().first().cloned()
    }

    /// Continues to the end and judges, and keeps the savepoint with which the job ended, if it
    /// did.
    pub fn finish_with_savepoint(mut self) -> (RunOutcome, Option<Arc<Savepoint>>) {
        let panicked = catch_unwind(AssertUnwindSafe(|| while self.advance(Instant::FAR) {}));
        self.ended(panicked.err())
    }

    /// Judges a run that has come to its end, or panicked.
    fn ended(mut self, panicked: Option<Panic>) -> (RunOutcome, Option<Arc<Savepoint>>) {
        let panic = panicked.map(|payload| self.panic_violation(&*payload));
        let known = |run: &Run| run.world.watcher().checkers.violations().to_vec();
        let judged = match panic {
            // The world has stopped within a handler: the checks of the end would raise alarms.
            None if self.world.exceeded().is_some() => Ok(self.outcome(known(&self))),
            None => self.judge_all(),
            Some(panic) => Err(Box::new(panic)),
        };
        let outcome =
            judged.unwrap_or_else(|panic| self.outcome([vec![*panic], known(&self)].concat()));
        (outcome, self.savepoint())
    }

    /// Judges all topologies. The last checks run their code once more, which may panic.
    fn judge_all(&mut self) -> Result<RunOutcome, Box<Violation>> {
        let judged = catch_unwind(AssertUnwindSafe(|| {
            let mut outcome = self.judge();
            self.judge_submitted(&mut outcome);
            outcome
        }));
        judged.map_err(|payload| {
            let check = Called("a check at the end of the run".to_string());
            let (message, seed) = (UserText::of_panic(&*payload), self.setup.plan.seed);
            let finding = Finding::CheckPanicked { check, message, seed };
            let (at, events) = (self.world.now(), Vec::new());
            Box::new(Violation { subject: Subject::Cluster, finding, at, events })
        })
    }

    /// Judges its topology at the end.
    fn judge(&mut self) -> RunOutcome {
        if self.complete_at.is_none() {
            self.prove();
        }
        let failing = self.failing();
        self.overload = self.overloaded();
        let now = self.world.now();
        let pending =
            self.world.watcher().checkers.pending().filter(|_| self.complete_at.is_none());
        let held = pending.and_then(|pending| self.held_by_alignment(pending));
        let observer = self.world.watcher_mut();
        if let Some(why) = held {
            observer.checkers.held = Some(why);
        } else if let Some(pending) = pending.filter(|_| self.overload.is_none()) {
            let after = self.lull;
            let obstacle = observer.metrics.obstacle(&self.setup.scenario, &self.load, now);
            observer.checkers.progress(Standstill { after, pending, failing, obstacle });
        }
        if self.complete_at.is_some() {
            self.look_at_rows();
        }
        self.look_at_watermarks();
        self.world.watcher_mut().checkers.finish();
        self.compare_with_whole_input();
        self.outcome(self.world.watcher().checkers.violations().to_vec())
    }

    /// The run is over when everything is done and some time has passed since, or when time is up.
    fn is_over(&self) -> bool {
        let now = self.world.now();
        let observer = self.world.watcher();
        let mut all = observer.others.iter().map(|(_, other)| other).chain([observer]);
        if self.setup.hasty && all.any(|of| !of.checkers.violations().is_empty()) {
            return true;
        }
        if self.submitted.iter().any(|other| !other.is_over()) {
            return false;
        }
        if let Some(at) = self.world.watcher().checkers.given_up() {
            return observer.checkers.has_fatal_error() || now >= at + self.aftermath();
        }
        let quiet = self.timed.is_empty() && self.later.is_empty();
        if let Some(complete) = self.complete_at {
            let aftermath = complete.max(self.healed) + self.aftermath();
            return quiet && now >= aftermath && !self.world.watcher().metrics.restarts.is_open()
                || now >= self.deadline();
        }
        // While it gets on, it is given more time, but not to work off what it cannot do.
        quiet
            && now >= self.deadline()
            && (now >= self.come.1 + self.lull || self.overloaded().is_some())
    }

    /// How long it goes on after everything is done: the replicas of a table have to agree.
    fn aftermath(&self) -> Span {
        match self.setup.scenario.cluster.table_nodes {
            0 => AFTERMATH,
            _ => patience(&self.setup.scenario) + AFTERMATH,
        }
    }

    /// Switches rare events off in the middle of the lull. They are no faults, but skipped
    /// heartbeats or declined checkpoints can keep a correct job from finishing.
    fn end_rare_events(&mut self, now: Instant) {
        if now + self.lull.scale(1, 2) >= self.deadline() {
            for event in &self.setup.plan.rare_events {
                self.world.enable_rare_event(*event, 0);
            }
        }
    }

    fn deadline(&self) -> Instant {
        let end_of_input = Instant::ZERO + self.duration;
        end_of_input.max(self.healed) + self.lull
    }

    /// Whether its work is more than it can do. Who asks for a lull wants it done then.
    fn overloaded(&self) -> Option<Why> {
        let finished = self.complete_at.is_some();
        if finished && self.setup.scenario.phases.lull.is_some() {
            return None;
        }
        let metrics = &self.world.watcher().metrics;
        let service = self.setup.scenario.sink.service;
        let too_slow = metrics.too_slow(self.world.now(), finished, service);
        let busy = || {
            let refused = self.refused_state();
            let busy = refused.or_else(|| self.busy_machine());
            busy.or_else(|| self.limited_requests()).or_else(|| self.short_timeout())
        };
        too_slow.or_else(|| busy().filter(|_| !finished))
    }

    /// Looks whether it gets on, and whether faults that were armed still hit.
    fn look_on(&mut self, now: Instant) {
        let armed = self.faults.iter().flat_map(|fault| &fault.armed);
        let hits = armed.map(|id| self.world.armed_hits(*id)).sum();
        if hits > self.hits {
            (self.hits, self.healed) = (hits, self.healed.max(now));
        }
        if self.complete_at.is_none() && now >= Instant::ZERO + self.duration {
            let acking = !self.setup.scenario.recovery.takes_checkpoints();
            let come = self.world.watcher().metrics.come(acking);
            if come > self.come.0 {
                self.come = (come, now);
            }
        }
    }

    /// Runs to the next moment at which the driver has something to do.
    fn slice(&mut self, until: Instant) {
        let next_fault = self.timed.first().map_or(Instant::FAR, |(at, _)| *at);
        let next_later = self.later.iter().map(|later| later.at).min().unwrap_or(Instant::FAR);
        let due = next_fault.min(next_later).min(self.next_sample).min(self.next_submission());
        // Nothing else happens where it forks: it does not show in whoever forks a run by hand.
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
                let durable = std::mem::take(&mut self.world.watcher_mut().durable);
                durable.into_iter().for_each(|what| self.noted(what));
                self.note_submitted();
                let fired = std::mem::take(&mut self.world.watcher_mut().fired);
                if fired.is_empty() && !self.world.watcher().checkers.has_fatal_error() {
                    return;
                }
                fired.into_iter().for_each(|fired| self.strike(fired));
            }
            // Whoever looks in here must not change when the run ends.
            Ended::Reached | Ended::Idle if until < due => return,
            Ended::Reached | Ended::Idle => self.due(),
        }
        self.over = self.is_over();
    }

    /// Does what is due at this instant.
    fn due(&mut self) {
        let now = self.world.now();
        self.follow_up();
        while let Some((_, fault)) = self.timed.first().copied().filter(|(at, _)| *at <= now) {
            self.timed.remove(0);
            let whom = self.setup.plan.faults[fault].whom();
            let target = self.world.watcher().resolve(&whom, TriggerContext::default());
            let observation = 0;
            self.strike(Fired { fault, target, context: TriggerContext::default(), observation });
        }
        if now >= self.next_sample {
            self.next_sample += SAMPLE;
            self.sample_limits(now);
            self.end_rare_events(now);
            self.keep_services();
            self.look_round();
            self.look_on(now);
            self.look_at_load(now);
            self.inspect();
            let suspects = self.world.watcher().metrics.suspects();
            let deaths: Vec<_> = suspects.map(|node| (node, self.world.died(node))).collect();
            let observer = self.world.watcher_mut();
            observer.metrics.sample(now, &deaths);
            if self.complete_at.is_none() && observer.checkers.is_complete() {
                self.complete_at = Some(now);
            }
            self.look_at_submitted();
        }
        self.submit();
    }

    fn panic_violation(&self, payload: &(dyn std::any::Any + Send)) -> Violation {
        let message = UserText::of_panic(payload);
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
        let (late, late_records) = observer.checkers.late();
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
                duration: self.duration,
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
            reopened: observer.checkers.recovery.reopened(),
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
            occasions: self.occasions(),
            story: observer.record.clone().unwrap_or_default(),
            past: world.past().cloned().map(Arc::new),
            chronicle: observer.chronicle(self.bands()),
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
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::limited(why));
        } else if let Some(unjudged) = observer.checkers.unjudged() {
            outcome.verdict = Verdict::CouldNotJudge(unjudged);
        } else if let Some(why) = self.overload.clone() {
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::overloaded(why));
        } else if let Some(why) = observer.sums.as_ref().and_then(|sums| sums.mistake.clone()) {
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::failed(why));
        } else if let Some(violations) = self.check_expected_rows(&mut outcome) {
            outcome.verdict = Verdict::Broken { violations };
        } else if outcome.is_vacuous() {
            outcome.verdict = Verdict::CouldNotJudge(Unjudged::vacuous());
        } else {
            outcome.compare(&scenario.thresholds);
        }
        self.note_expected_rows(&mut outcome);
        outcome.note_thresholds(&scenario.thresholds);
        outcome.checks.sort_by_key(|of| of.check);
        outcome.warnings = self.warnings(&outcome);
        outcome
    }

    /// How often each planted bug that is off could have acted, if that was counted.
    fn occasions(&self) -> Vec<(&'static str, u64)> {
        let off = |bug: &&PlantedBug| self.setup.occasions && !self.setup.bugs.contains(bug);
        let count = |bug: &PlantedBug| (bug.name(), self.world.bug_occasions(*bug));
        PlantedBug::ALL.iter().filter(off).map(count).filter(|(_, times)| *times > 0).collect()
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
            part: state.part,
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

/// When a fault strikes, if it is at a time.
fn time_of(fault: &PlannedFault) -> Option<Instant> {
    match (&fault.resolved, &fault.trigger) {
        (Some(Resolved { at, observation: None, .. }), _) => Some(*at),
        (None, Trigger::At(at)) => Some(*at),
        _ => None,
    }
}
