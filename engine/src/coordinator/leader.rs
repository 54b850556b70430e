//! The duties of the coordinator that leads: it hears workers and services, and starts generations.
//!
//! A leader begins with what is decided and nothing else: who is up, who is connected and what was
//! in progress it learns anew. When it does not lead any more, this is thrown away, with its
//! connections. [`Staffing`] knows the workers, [`Files`] the stores; checkpoints are the business
//! of the [recovery mechanism](crate::recovery).

use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Event, NodeId, TimerId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::checkpoint_files::Files;
use super::decide::{Decision, JobFacts, Rebalance, Stage, decide};
use super::env::{Env, Job, Ledger, ResourceLink, TimerKind};
use super::metadata::Applied;
use super::restart::{self, FailureFacts, JobFailures, RestartStrategy};
use super::workers::{Staffing, granted_incarnation, listen, slot_count};
use crate::event_time::alignment::Alignment;
use crate::message::{Deployment, Message, not_to, to};
use crate::model::assignment::Assignment;
use crate::model::checkpoint::{CheckpointKind, Completed};
use crate::model::command::{Asker, Command, Request};
use crate::model::ids::{Generation, TaskId};
use crate::model::permit::CommitPermit;
use crate::names::Probe;
use crate::observation::{Observation, Suspicion};
use crate::planted::PlantedBug;
use crate::protocol::Cx;
use crate::recovery;
use crate::recovery::interface::{Coordination, Then};
use crate::services::replies::Replies;

/// How long to wait before connecting again to a resource.
const RECONNECT: Span = Span::millis(200);

/// Timer tokens: a kind in the high bits, a number in the low 32. Others are the mechanism's.
const MONITOR: u64 = TimerKind::Monitor.token();
const DEPLOY_TIMEOUT: u64 = TimerKind::DeployTimeout.token();
const RECONNECT_RESOURCE: u64 = TimerKind::Reconnect.token();
const RESTART: u64 = TimerKind::Restart.token();

/// The duties.
#[derive(Clone, Debug)]
pub(super) struct Duties {
    staffing: Staffing,
    files: Files,
    recovery: Box<dyn Coordination>,
    alignment: Alignment,
    monitor: TimerId,
    /// A planted bug: this leader does not know the failures that others have counted.
    forgetful: bool,
}

impl Duties {
    /// Takes up the duties on what is decided.
    pub(super) fn begin(ledger: &mut Ledger, cx: &mut Cx) -> (Job, Duties) {
        let (cluster, now) = (ledger.cluster.clone(), cx.now());
        let brokers = cluster.brokers.iter().copied().filter(|_| cluster.uses_broker());
        let nodes = brokers.chain(cluster.stores.iter().copied());
        let resources = nodes.chain([cluster.receiver]).map(|node| {
            let conn = Some(cx.connect(node));
            ResourceLink { node, conn, open: false, fenced: Generation(0) }
        });
        let mut job = Job {
            stage: match ledger.metadata.assignment() {
                Some(_) if ledger.metadata.is_stopped() => Stage::Stopped,
                Some(_) if ledger.metadata.has_failed() => Stage::Failed(now),
                Some(_) => Stage::Inherited(now),
                None => Stage::Waiting(now),
            },
            failed: false,
            deploying: SortedMap::new(),
            workers: SortedMap::new(),
            resources: resources.collect(),
            unsent: Replies::default(),
            interval: cluster.checkpoint.interval,
            unaccounted: Instant::ZERO,
        };
        let term = ledger.replica.term();
        let env = &mut Env { cx, ledger, job: &mut job };
        let mut staffing = Staffing::new(cluster.control.load.window);
        staffing.find_slots(env);
        let monitor = env.timer(cluster.control.monitor_interval, MONITOR);
        staffing.slots.keys().for_each(|node| env.cx.send(*node, Message::Leader { term }));
        let files = Files::new(cluster.stores.len(), now);
        let recovery = recovery::coordination(&cluster, now);
        let failures = env.metadata().failures().clone();
        if env.metadata().has_failed()
            && let Some(delay) = failures.delay
        {
            // How much of it is over, the clock of this machine does not know.
            restart_after(delay, env);
        }
        let forgetful = failures.counted > 0 && env.cx.bug(PlantedBug::FailuresForgotten);
        let alignment = Alignment::default();
        (job, Duties { staffing, files, recovery, alignment, monitor, forgetful })
    }

    /// Gives up the duties: connected processes must look for the next leader.
    pub(super) fn resign(mut self, env: &mut Env) {
        if env.cx.bug(PlantedBug::DeposedCleansUp)
            && let Some(latest) = env.metadata().latest().cloned()
        {
            env.keep_only(Vec::new(), latest.checkpoint);
        }
        self.recovery.resign(env);
        env.cx.cancel_timer(self.monitor);
        let resources = env.job.resources.iter().filter_map(|resource| resource.conn);
        env.job.workers.values().copied().chain(resources).for_each(|conn| env.cx.close(conn));
    }

    /// Reacts to one event.
    pub(super) fn on_event(&mut self, event: Event<Message>, env: &mut Env) {
        env.job.unsent.on_event(&event, env.cx);
        match event {
            Event::Datagram { from, message } => self.heard(from, &message, env),
            Event::Received { conn, peer, message } => self.received(conn, peer, message, env),
            Event::Opened { conn, .. } => self.resource_opened(conn, env),
            Event::Closed { conn, peer, .. } => self.closed(conn, peer, env),
            Event::Timer { timer, token } => self.timer(timer, token, env),
            _ => {}
        }
    }

    /// A heartbeat. A worker without a connection here receives the leader's term.
    fn heard(&mut self, from: NodeId, message: &Message, env: &mut Env) {
        match *message {
            Message::Heartbeat { generation, dismissed, sent } => {
                let Some(slot) = self.staffing.slots.get_mut(&from) else { return };
                env.cx.observe(Observation::Heard { node: from, generation, dismissed });
                listen(&mut slot.beats, sent, env);
                if !env.job.workers.contains_key(&from) {
                    let term = env.ledger.replica.term();
                    env.cx.send(from, Message::Leader { term });
                }
            }
            Message::Supervising { sent } => {
                self.staffing.supervising(from, sent, env);
                if env.metadata().is_killed() {
                    env.cx.send(from, Message::Killed);
                } else if !env.metadata().knows(from) {
                    env.propose(Command::Join { supervisor: from });
                }
            }
            Message::Raft(_) | Message::Ask(_) | not_to!(monitor) => {}
        }
    }

    fn received(&mut self, conn: ConnId, peer: NodeId, message: Message, env: &mut Env) {
        match message {
            Message::Register { incarnation, generation, running } => {
                let running = if running { generation } else { Generation(0) };
                self.register(conn, peer, incarnation, running, env);
            }
            Message::Deployed { generation } => self.deployed(peer, generation, env),
            Message::Restoring { generation } if generation == env.generation() => {
                if let Some(since) = env.job.deploying.get_mut(&peer) {
                    *since = env.cx.now();
                    env.cx.observe(Observation::Restoring { node: peer });
                }
            }
            Message::Restoring { .. } => {}
            Message::Broken { generation, peer: concerned, task } => {
                self.broken(peer, generation, concerned, task, env);
            }
            Message::SourceTime { generation, task, time } if generation == env.generation() => {
                let topology = env.cluster().topology.clone();
                if let Some(time) = self.alignment.told((task, time), generation, &topology) {
                    let task = TaskId::BROKER;
                    env.tell_workers(&Message::SourceTime { generation, task, time });
                }
            }
            Message::SourceTime { .. } => {}
            Message::Load(load) => drop(self.staffing.meter.report(peer, (*load).clone())),
            Message::FenceRaised { generation } => self.fence_raised(peer, generation, env),
            to!(files) => self.files.message(peer, &message, env),
            to!(coordination) => {
                let then = self.recovery.message(message, env);
                self.follow(then, env);
            }
            not_to!(coordinator) => {}
        }
    }

    /// Does what the recovery mechanism asks for.
    fn follow(&mut self, then: Then, env: &mut Env) {
        match then {
            Then::Nothing => return,
            Then::FailOver => {
                env.job.failed = true;
                self.consider(env);
            }
            Then::Covered => {
                if let Some(waits @ Rebalance::Covering { .. }) = &mut self.staffing.rebalancing {
                    *waits = Rebalance::Covered;
                    self.consider(env);
                }
            }
        }
        self.recovery.resume(then, env);
    }

    fn closed(&mut self, conn: ConnId, peer: NodeId, env: &mut Env) {
        if let Some(at) = env.job.resources.iter().position(|r| r.conn == Some(conn)) {
            let resource = &mut env.job.resources[at];
            (resource.conn, resource.open) = (None, false);
            if let Some(store) = env.cluster().store_at(peer) {
                self.files.replication.closed(store, env.cx.now());
            }
            env.timer(RECONNECT, RECONNECT_RESOURCE | at as u64);
        } else if env.job.workers.get(&peer) == Some(&conn) {
            self.staffing.suspect(peer, Suspicion::ConnectionLost, env);
            self.consider(env);
        }
    }

    fn timer(&mut self, timer: TimerId, token: u64, env: &mut Env) {
        let number = token as u32;
        match token & !u64::from(u32::MAX) {
            MONITOR if self.monitor == timer => self.look(env),
            // An earlier leader of this process set it.
            MONITOR => {}
            DEPLOY_TIMEOUT => self.deploy_timeout(Generation(number), env),
            RESTART => self.consider(env),
            RECONNECT_RESOURCE => {
                let resource = &mut env.job.resources[number as usize];
                if resource.conn.is_none() {
                    resource.conn = Some(env.cx.connect(resource.node));
                }
            }
            _ => {
                let then = self.recovery.timer(token, env);
                self.follow(then, env);
            }
        }
    }

    /// An entry of this leader's term is applied: acts on the outcome.
    pub(super) fn applied(&mut self, request: &Request, applied: &Applied, env: &mut Env) {
        match (applied, &request.command) {
            (Applied::Granted(assignment), _) => self.granted(assignment, env),
            (Applied::Stopped(_), _) => env.job.stage = Stage::Stopped,
            (Applied::Planned(_), _) => {
                self.staffing.find_slots(env);
                self.consider(env);
            }
            (Applied::Failed(delay), _) => self.halt(*delay, env),
            (Applied::Activated(_), _) => tell_status(env),
            (Applied::Killed, _) => {
                env.job.stage = Stage::Stopped;
                self.halt(None, env);
                let savepoints = env.metadata().savepoints().iter();
                let keep = savepoints.flat_map(|savepoint| savepoint.files()).collect();
                let all = env.metadata().last_reserved();
                env.keep_only(keep, all);
            }
            (Applied::Refused, Command::Grant { .. } | Command::Fail { .. }) => {
                env.job.stage = match env.metadata().is_stopped() {
                    true => Stage::Stopped,
                    false => Stage::Inherited(env.cx.now()),
                };
            }
            (Applied::Refused, Command::Condemn { .. }) => self.files.unreadable = None,
            (Applied::Condemned(_), _) => self.condemned(env),
            _ => {
                let then = self.recovery.applied(request, applied, env);
                self.follow(then, env);
            }
        }
    }

    /// An operator wants a savepoint.
    pub(super) fn savepoint(&mut self, kind: CheckpointKind, asker: Asker, env: &mut Env) {
        self.recovery.savepoint(kind, asker, env);
    }

    /// A worker is up.
    fn register(
        &mut self,
        conn: ConnId,
        peer: NodeId,
        incarnation: u32,
        running: Generation,
        env: &mut Env,
    ) {
        let current = env.generation();
        let granted = granted_incarnation(env.ledger, peer);
        let Some(slot) = self.staffing.slots.get_mut(&peer) else { return };
        let reborn = granted.is_some_and(|granted| granted != incarnation);
        let in_place = granted == Some(incarnation) && running == current;
        env.job.workers.insert(peer, conn);
        self.staffing.joined = true;
        slot.incarnation = incarnation;
        slot.running = running;
        slot.beats.reset(env.cx.now());
        if reborn && slot.suspected.is_some() {
            env.cx.probe(Probe::RestartedInPlace);
        }
        // What it lost of its peers' tuples does not come back with it.
        if in_place && !slot.accused {
            slot.suspected = None;
        }
        let inherited = matches!(env.job.stage, Stage::Inherited(_));
        let news = reborn && slot.suspected.is_none() && !inherited;
        let assigned = granted == Some(incarnation);
        env.tell(Some(conn), Message::Standing { generation: current, assigned });
        if let Some(active) = env.metadata().active().filter(|_| in_place) {
            // It may have changed while the worker was not connected.
            env.tell(Some(conn), Message::Activate { generation: current, active });
        }
        if env.metadata().is_killed() || env.metadata().has_failed() {
            env.tell(Some(conn), Message::Cancel { generation: current });
        }
        if news {
            self.staffing.suspect_registered(peer, Suspicion::Reincarnated, env);
        } else if assigned && !in_place && env.is_running() {
            // It lost its connection, and more with it, before that was noticed here.
            self.staffing.suspect_registered(peer, Suspicion::ConnectionLost, env);
        }
        self.consider(env);
    }

    /// A worker lost something that it needs.
    fn broken(
        &mut self,
        reporter: NodeId,
        generation: Generation,
        concerned: NodeId,
        task: Option<TaskId>,
        env: &mut Env,
    ) {
        if task.is_some() {
            return self.failed(reporter, generation, Suspicion::TaskFailed, env);
        }
        // After a failure tasks are given up, and with them connections.
        let is_over = env.job.stage == Stage::Deciding || env.metadata().has_failed();
        if generation != env.generation() || is_over {
            return;
        }
        // The peer's own connection to here may be about to tell more: judge at the next look.
        let slots = &mut self.staffing.slots;
        let accused = if slots.contains_key(&concerned) { concerned } else { reporter };
        if let Some(slot) = slots.get_mut(&accused) {
            slot.accused = true;
        }
    }

    /// A worker says why it ends itself.
    fn failed(
        &mut self,
        reporter: NodeId,
        generation: Generation,
        reason: Suspicion,
        env: &mut Env,
    ) {
        if generation == env.generation() && env.job.stage != Stage::Deciding {
            self.staffing.suspect(reporter, reason, env);
            self.consider(env);
        }
    }

    /// Looks at the facts, every monitor interval.
    fn look(&mut self, env: &mut Env) {
        let (now, detector) = (env.cx.now(), env.cluster().control.detector);
        let mut suspects = Vec::new();
        for (node, slot) in self.staffing.slots.iter() {
            let silent = slot.beats.is_suspect(&detector, now);
            if !(silent || slot.accused) || !env.job.workers.contains_key(node) {
                continue;
            }
            let from_start = silent && !slot.beats.is_beating();
            if silent && !(from_start && env.cx.bug(PlantedBug::SilentFromStart)) {
                suspects.push((*node, Suspicion::HeartbeatTimeout));
            } else if slot.accused && slot.suspected.is_none() {
                // If it lives, it registers again at once; until then it gets no tasks.
                suspects.push((*node, Suspicion::ConnectionLost));
            }
        }
        for (node, reason) in suspects {
            self.staffing.suspect(node, reason, env);
        }
        self.monitor = env.timer(env.cluster().control.monitor_interval, MONITOR);
        self.recovery.look(env);
        self.files.tend(env);
        self.staffing.weigh(env);
        self.staffing.spread(env);
        self.consider(env);
    }

    /// Decides on the facts and starts what was decided.
    pub(super) fn consider(&mut self, env: &mut Env) {
        // At the start, each of thousands of workers registers: the facts matter when all have.
        let start = env.cluster().control.worker_start_timeout;
        if let Stage::Waiting(since) = env.job.stage
            && env.cx.now().since(since) < start
            && env.job.workers.len() < slot_count(env.ledger)
        {
            return;
        }
        let basis = env.metadata().assignment().map(|assignment| assignment.basis);
        let outdated = basis.is_some_and(|basis| basis != env.metadata().goal().version);
        if outdated && env.is_running() {
            let now = env.cx.now();
            self.staffing.rebalancing.get_or_insert(Rebalance::Staffing { since: now });
        }
        if env.is_running() && !env.job.failed && self.staffing.is_calm() {
            return;
        }
        let mut slots = self.staffing.facts(env);
        if slots.iter().any(|slot| !slot.usable) && env.cx.bug(PlantedBug::DepartedStillUsed) {
            slots.iter_mut().for_each(|slot| slot.usable = true);
        }
        let facts = JobFacts {
            now: env.cx.now(),
            stage: env.job.stage,
            slots: &slots,
            settings: &env.cluster().control,
            rebalancing: self.staffing.rebalancing,
            failed: env.job.failed,
            counts: env.cluster().restart.is_some(),
        };
        match decide(&facts) {
            Decision::Wait => {}
            Decision::Adopt => {
                env.cx.probe(Probe::GenerationAdopted);
                tell_status(env);
                self.run(env);
                self.consider(env);
            }
            Decision::Prepare => {
                env.cx.probe(Probe::Rebalanced);
                let since = env.cx.now();
                self.staffing.rebalancing = Some(Rebalance::Covering { since });
                self.recovery.hurry(env);
            }
            Decision::Fail => self.count_failure(env),
            Decision::Reassign(workers) => self.reassign(&workers, env),
        }
    }

    /// The generation has failed: the restart strategy decides.
    fn count_failure(&mut self, env: &mut Env) {
        let Some(strategy) = env.cluster().restart else { return };
        let forgotten = JobFailures::default();
        let known = env.ledger.metadata.failures();
        let mut now = env.cx.wall_clock();
        if let (RestartStrategy::FailureRate { .. }, Some(last)) = (strategy, known.times.last())
            && env.cx.bug(PlantedBug::FailuresNeverExpire)
        {
            now = *last;
        }
        let facts = FailureFacts {
            strategy: &strategy,
            known: if core::mem::take(&mut self.forgetful) { &forgotten } else { known },
            generation: env.generation(),
            now,
            random: env.cx.random(),
        };
        let failures = restart::decide(&facts);
        let ended = self.staffing.ended(env);
        env.job.stage = Stage::Deciding;
        env.propose(Command::Fail { ended, failures });
    }

    /// A failure is counted: nothing runs until the job restarts, if it does.
    fn halt(&mut self, delay: Option<Span>, env: &mut Env) {
        let Some(assignment) = env.metadata().assignment().cloned() else { return };
        self.recovery.replaced(&assignment, env);
        env.tell_workers(&Message::Cancel { generation: assignment.generation });
        match delay {
            Some(delay) => restart_after(delay, env),
            None => env.job.stage = Stage::Stopped,
        }
        self.consider(env);
    }

    fn reassign(&mut self, workers: &[NodeId], env: &mut Env) {
        let Some((tasks, executors)) = self.staffing.assign(workers, env) else { return };
        let used = workers.iter().filter(|node| tasks.contains(node));
        let workers = used.map(|node| (*node, self.staffing.slots[node].incarnation)).collect();
        let generation = Generation(env.generation().0 + 1);
        let basis = env.metadata().goal().version;
        let ended = self.staffing.ended(env);
        env.job.stage = Stage::Deciding;
        env.propose(Command::Grant { generation, basis, ended, workers, tasks, executors });
    }

    /// A new generation is applied: from here on nothing older may have an effect.
    fn granted(&mut self, assignment: &Arc<Assignment>, env: &mut Env) {
        self.recovery.replaced(assignment, env);
        env.job.failed = false;
        let lost = self.staffing.granted(assignment, env);
        env.job.stage = Stage::Fencing;
        for node in lost {
            self.staffing.suspect_registered(node, Suspicion::ConnectionLost, env);
        }
        let generation = env.generation();
        for at in 0..env.job.resources.len() {
            let resource = &env.job.resources[at];
            env.tell(resource.conn.filter(|_| resource.open), Message::Fence { generation });
        }
        self.consider(env);
    }

    /// A connection to a resource is open.
    fn resource_opened(&mut self, conn: ConnId, env: &mut Env) {
        let generation = env.generation();
        let Some(resource) = env.job.resources.iter_mut().find(|r| r.conn == Some(conn)) else {
            return;
        };
        resource.open = true;
        let node = resource.node;
        if generation > Generation(0) {
            env.tell(Some(conn), Message::Fence { generation });
        }
        if let Some(store) = env.cluster().store_at(node) {
            self.files.store_opened(store, &*self.recovery, env);
        }
    }

    /// A resource refuses older generations now.
    fn fence_raised(&mut self, peer: NodeId, generation: Generation, env: &mut Env) {
        if let Some(resource) = env.job.resources.iter_mut().find(|r| r.node == peer) {
            resource.fenced = resource.fenced.max(generation);
        }
        if env.job.stage == Stage::Fencing
            && (are_fenced(env) || env.cx.bug(PlantedBug::RestoreBeforeFence))
        {
            self.deploy(env);
        }
    }

    /// Deploys the tasks of the current generation. If its state is gone for good, that is observed
    /// and nothing is deployed: to start from nothing would hide the loss (FLINK-7783).
    fn deploy(&mut self, env: &mut Env) {
        if env.metadata().is_lost() {
            let generation = env.generation();
            return env.cx.observe(Observation::StateLost { generation });
        }
        let metadata = env.metadata();
        let assignment = metadata.assignment().expect("a generation is current").clone();
        let transaction = metadata.progress().state;
        let restore = to_restore(env).map(|completed| {
            let (id, generation) = (completed.checkpoint, completed.generation);
            let permit = CommitPermit::mint(id, generation, completed.attempt);
            (completed, permit)
        });
        let deadline = env.cluster().control.deploy_timeout;
        env.timer(deadline, DEPLOY_TIMEOUT | u64::from(assignment.generation.0));
        let now = env.cx.now();
        env.job.deploying = assignment.workers.iter().map(|(node, _)| (*node, now)).collect();
        env.job.stage = Stage::Deploying;
        let deployment = Deployment { assignment, restore, transaction };
        env.tell_workers(&Message::Deploy(Arc::new(deployment)));
    }

    /// A worker has its tasks ready.
    fn deployed(&mut self, peer: NodeId, generation: Generation, env: &mut Env) {
        if generation != env.generation() || env.job.stage != Stage::Deploying {
            return;
        }
        env.job.deploying.remove(&peer);
        if !env.job.deploying.is_empty() {
            return;
        }
        // With all tasks of an ending job restored, what its savepoint covers is visible.
        if let Some(ending) = env.metadata().ending() {
            let checkpoint = ending.checkpoint;
            env.job.stage = Stage::Running;
            return env.propose(Command::Stop { generation, checkpoint });
        }
        let is_inactive = env.metadata().active() == Some(false);
        if !(is_inactive && env.cx.bug(PlantedBug::DeactivationForgotten)) {
            tell_status(env);
        }
        env.tell_workers(&Message::Go { generation });
        env.cx.observe(Observation::Running { generation });
        self.run(env);
    }

    fn run(&mut self, env: &mut Env) {
        let now = env.cx.now();
        env.job.stage = Stage::Running;
        self.staffing.runs(env.generation(), now);
        // How long it ran before, the leader that is gone has reported up to its last checkpoint.
        env.job.unaccounted = now;
        env.adapt_interval();
        self.recovery.started(env);
    }

    /// The time for deploying is over: workers that have neither deployed their tasks nor said that
    /// they read state are suspected. If one of them has fallen silent, the others wait for it.
    fn deploy_timeout(&mut self, generation: Generation, env: &mut Env) {
        if generation != env.generation() || env.job.stage != Stage::Deploying {
            return;
        }
        let (now, control) = (env.cx.now(), env.cluster().control);
        let since = env.job.deploying.values().copied().min().unwrap_or(now);
        let early = now.since(since) < control.deploy_timeout;
        let impatient = early && env.cx.bug(PlantedBug::RestoreTimesOut);
        if early && !impatient {
            let rest = control.deploy_timeout - now.since(since);
            env.timer(rest, DEPLOY_TIMEOUT | u64::from(generation.0));
            return;
        }
        let late = env.job.deploying.iter();
        let is_late = |since: Instant| impatient || now.since(since) >= control.deploy_timeout;
        let late = late.filter(|(_, since)| is_late(**since));
        let mut late: Vec<NodeId> = late.map(|(node, _)| *node).collect();
        let silent = |node: &NodeId| {
            let heard = self.staffing.slots.get(node).map(|slot| slot.beats.last_heard());
            heard.is_none_or(|heard| now.since(heard) > control.heartbeat_interval * 3)
        };
        if late.iter().any(silent) {
            late.retain(silent);
        }
        for node in late {
            self.staffing.suspect(node, Suspicion::DeployTimeout, env);
        }
        self.consider(env);
    }

    /// A checkpoint was given up as unreadable: the next generation starts from the one before it.
    fn condemned(&mut self, env: &mut Env) {
        let reporter = self.files.unreadable.take();
        if env.metadata().is_lost() {
            return;
        }
        let assignment = env.metadata().assignment();
        let first = assignment.and_then(|assignment| assignment.workers.first());
        if let Some(node) = reporter.or(first.map(|(node, _)| *node)) {
            self.staffing.suspect_registered(node, Suspicion::TaskFailed, env);
            self.consider(env);
        }
    }
}

/// Tells workers whether their sources may read, if that has ever changed.
fn tell_status(env: &mut Env) {
    if let Some(active) = env.metadata().active() {
        let generation = env.generation();
        env.tell_workers(&Message::Activate { generation, active });
    }
}

/// The job has failed, and restarts after a delay.
fn restart_after(delay: Span, env: &mut Env) {
    let at_once = !delay.is_zero() && env.cx.bug(PlantedBug::RestartedAtOnce);
    let delay = if at_once { Span::ZERO } else { delay };
    env.job.stage = Stage::Failed(env.cx.now() + delay);
    env.timer(delay, RESTART);
}

/// The checkpoint to restore: the latest. A planted bug takes the one with the last name.
fn to_restore(env: &mut Env) -> Option<Arc<Completed>> {
    let latest = env.metadata().latest().cloned();
    let retained = env.metadata().retained().iter();
    let by_name = retained.max_by_key(|completed| completed.checkpoint.to_string()).cloned();
    let differs = by_name != latest;
    if differs && env.cx.bug(PlantedBug::RestoredByName) { by_name } else { latest }
}

/// Whether nothing older than the current generation can have an effect. Of the stores that takes
/// enough that each pipeline has one: deploying does not wait for a store or broker that is down.
fn are_fenced(env: &Env) -> bool {
    let (cluster, current) = (env.cluster(), env.generation());
    let fenced = |of: &[NodeId]| {
        let resources = env.job.resources.iter().filter(|of| of.fenced == current);
        resources.filter(|resource| of.contains(&resource.node)).count()
    };
    // What an older generation reads has no effect: one broker is enough.
    let brokers = !cluster.uses_broker() || fenced(&cluster.brokers) > 0;
    brokers && fenced(&cluster.stores) >= cluster.fenced_stores() && fenced(&[cluster.receiver]) > 0
}
