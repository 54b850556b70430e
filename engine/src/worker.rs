//! The worker: a process that runs tasks.
//!
//! Lane 0 is its main thread; each task has the lane of its own number. A worker holds the tasks of
//! one generation at a time. When it is refused as stale it asks the coordinator; if it has no part
//! in the current generation it ends itself, and the supervisor starts it afresh.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Event, Lane, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use crate::cluster::{Cluster, ReplacementSettings};
use crate::connectors::cassandra::client;
use crate::connectors::cassandra::client::TableClient;
use crate::coordinator::rebalance::Tally;
use crate::coordinator::schedule::Scheduler;
use crate::event_time::progress::{AlignedPartition, PartitionTime};
use crate::message::{Credit, Deployment, Message, not_to, to};
use crate::model::ids::{Attempt, Generation, TaskId};
use crate::names::{Probe, Site};
use crate::observation::Observation;
use crate::planted::PlantedBug;
use crate::protocol::Cx;
use crate::raft::Term;
use crate::recovery::acking;
use crate::task::links::{Env, Failed, Link, Links, Place};
use crate::task::runtime::Role;
use crate::task::sink::Sink;
use crate::task::store_client::Stores;
use crate::task::timer_tokens::{Service, Token};
use crate::task::{foreign_state, meter, timer_tokens};

mod coordinator_link;
mod frames;
mod queries;
mod store_replies;
mod task_driver;

use frames::Heard;
use task_driver::Task;

const MAIN: Lane = Lane(0);
/// How long to wait before connecting again.
const RECONNECT: Span = Span::millis(200);

/// The worker process.
#[derive(Clone, Debug)]
pub struct Worker {
    cluster: Arc<Cluster>,
    /// The connection to the coordinator that leads, as far as is known.
    control: Option<Link>,
    /// The latest term in which a coordinator said that it leads: older ones are deposed.
    term: Term,
    /// The newest generation that it was told it has no tasks in.
    dismissed: Generation,
    /// Whether a search for it is under way: one at a time.
    seeking: bool,
    /// Whether it has the code of its tasks.
    loaded: bool,
    /// Number of frames that it has sent in this life.
    frames: u64,
    /// Number of tasks whose files are being taken into their state. Those of an older generation
    /// count, too: their work is not interrupted, and newer tasks wait for it.
    restoring: u32,
    job: Option<Job>,
}

/// The tasks of one generation.
#[derive(Clone, Debug)]
struct Job {
    deployment: Arc<Deployment>,
    generation: Generation,
    attempt: Attempt,
    links: Links,
    places: Vec<Place>,
    tasks: Vec<Task>,
    /// The index in `tasks` of each task from 1 on that runs here.
    local: Vec<Option<u16>>,
    reported: bool,
    running: bool,
    /// What its tasks do, if load decides where they run.
    tally: Option<Tally>,
    /// Connections over which frames came.
    heard: SortedMap<ConnId, Heard>,
    /// Where observations of tuples are gathered. Empty between events.
    notes: Vec<Observation>,
}

impl Worker {
    /// A worker of this cluster.
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Worker {
            cluster,
            control: None,
            term: Term(0),
            dismissed: Generation(0),
            seeking: false,
            loaded: false,
            frames: 0,
            restoring: 0,
            job: None,
        }
    }

    /// The generation whose tasks it holds; 0 for none.
    pub fn generation(&self) -> Generation {
        self.job.as_ref().map_or(Generation(0), |job| job.generation)
    }

    /// Whether the coordinator has started its tasks, and no service has refused them since.
    pub fn is_running(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.running)
    }

    /// Calls `held_up` for each task under back-pressure, and `waiting` with the number of tuples
    /// that wait for a task.
    pub fn pressure(&self, mut held_up: impl FnMut(TaskId), mut waiting: impl FnMut(TaskId, u64)) {
        for task in self.job.iter().flat_map(|job| &job.tasks) {
            let outbox = &task.body.outbox;
            if outbox.awaits_credit() {
                held_up(task.body.id);
            }
            outbox.waiting(self.cluster.flow.credits).for_each(|(to, tuples)| waiting(to, tuples));
        }
    }

    /// The tasks that could work if their threads have time, with the thread of each. Whether there
    /// are records for a source only the broker knows.
    pub fn free_tasks(&self) -> impl Iterator<Item = (TaskId, Lane)> {
        let recovery = &self.cluster.recovery;
        self.job.iter().flat_map(move |job| {
            let free = job.tasks.iter().filter(move |task| task.is_free(recovery));
            free.map(|task| (task.body.id, job.deployment.assignment.lane_of(task.body.id)))
        })
    }

    /// Estimated bytes of real memory for the state of its tasks. Reads all of that state.
    pub fn state_footprint(&self) -> u64 {
        let tasks = self.job.iter().flat_map(|job| &job.tasks);
        let bytes = tasks.map(|task| match &task.body.role {
            Role::Bolt(bolt) => {
                let keyed = bolt.states.keyed.iter().flat_map(|state| state.values());
                let operator = bolt.states.operator.iter().map(|state| state.values());
                keyed.chain(operator).map(meter::footprint).sum()
            }
            Role::Source(_) | Role::Sink(_) => 0,
        });
        bytes.sum()
    }

    /// With acking: for each source task, the number of trees that its acker remembers.
    pub fn trees(&self) -> impl Iterator<Item = (TaskId, u64)> {
        let tasks = self.job.iter().flat_map(|job| &job.tasks);
        tasks.filter_map(|task| match &task.body.role {
            Role::Source(source) => Some((task.body.id, source.trees())),
            _ => None,
        })
    }

    /// Event time in the partitions of each source task.
    pub fn source_times(&self) -> impl Iterator<Item = (TaskId, &[PartitionTime])> {
        let tasks = self.job.iter().flat_map(|job| &job.tasks);
        tasks.filter_map(|task| match &task.body.role {
            Role::Source(source) => Some((task.body.id, source.times())),
            _ => None,
        })
    }

    /// The partitions whose watermarks its sources align.
    pub fn aligned_partitions(&self) -> impl Iterator<Item = AlignedPartition> {
        let tasks = self.job.iter().flat_map(|job| &job.tasks);
        let sources = tasks.filter_map(|task| match &task.body.role {
            Role::Source(source) => Some(source),
            _ => None,
        });
        sources.flat_map(|source| source.aligned_partitions())
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        match event {
            Event::Start => self.start(cx),
            Event::Opened { conn, .. } => self.opened(conn, cx),
            Event::Datagram { from, message } => match message {
                Message::Leader { term } => self.follow(from, term, cx),
                Message::Query(query) => self.query(from, &query, cx),
                Message::TableReply(reply) => self.with_tasks(cx, |_, env| {
                    client::answered(&reply, env);
                    Ok(())
                }),
                Message::Queried { number, generation, row } => {
                    let task = foreign_state::asked_by(number);
                    self.with_task(task, self.generation(), cx, |task, env| {
                        task.answered((number, generation), row, env);
                        Ok(())
                    });
                }
                not_to!(worker_socket) => {}
            },
            Event::Received { conn, peer, message: Message::Frame { lane, bytes } } => {
                let Some(job) = &mut self.job else { return };
                let (of, frame) = ((conn, peer), (lane, &bytes));
                if let Some(message) = frames::receive(&mut job.heard, &self.cluster, of, frame, cx)
                {
                    self.received(message, cx);
                }
            }
            Event::Received { message, .. } | Event::Posted { message } => {
                self.received(message, cx);
            }
            Event::Writable { conn } => {
                let control = self.control.as_mut().filter(|control| control.conn == Some(conn));
                let of_job = self.job.as_mut().and_then(|job| job.links.find(conn));
                if let Some(link) = control.or(of_job) {
                    link.drain(cx);
                }
            }
            Event::Closed { conn, peer, .. } => self.closed(conn, peer, cx),
            Event::Timer { token, .. } => self.timer(timer_tokens::unpack(token), cx),
            _ => {}
        }
    }

    fn start(&mut self, cx: &mut Cx) {
        let (node, incarnation) = (cx.me(), cx.incarnation());
        cx.observe(Observation::WorkerStarted { node, incarnation });
        self.seek(cx);
        cx.set_timer(MAIN, self.cluster.control.heartbeat_interval, timer_tokens::HEARTBEAT);
    }

    /// Whether this is the connection to the coordinator.
    fn is_control(&self, conn: ConnId) -> bool {
        self.control.as_ref().is_some_and(|control| control.conn == Some(conn))
    }

    fn opened(&mut self, conn: ConnId, cx: &mut Cx) {
        if self.is_control(conn) {
            return self.register(cx);
        }
        let Some(job) = &mut self.job else { return };
        let Some(link) = job.links.find(conn) else { return };
        link.open = true;
        let again = link.again;
        let is_receiver = job.links.receiver.conn == Some(conn);
        if let Some(store) = job.links.stores.at(conn) {
            job.links.stores.opened(store, cx);
            self.with_tasks(cx, |tasks, env| {
                tasks.iter_mut().for_each(|task| task.body.store_opened(env));
                Ok(())
            });
        } else if again && is_receiver {
            self.with_tasks(cx, |tasks, env| {
                tasks.iter_mut().for_each(|task| task.receiver_back(env));
                Ok(())
            });
        } else if again {
            self.broker_back(cx);
        }
        self.report_if_deployed(cx);
    }

    fn broker_back(&mut self, cx: &mut Cx) {
        self.with_tasks(cx, |tasks, env| {
            tasks.iter_mut().for_each(|task| task.broker_back(env));
            Ok(())
        });
    }

    fn closed(&mut self, conn: ConnId, peer: NodeId, cx: &mut Cx) {
        if self.is_control(conn) {
            self.control = None;
            return self.seek(cx);
        }
        let Some(job) = &mut self.job else { return };
        let generation = job.generation;
        let store = job.links.stores.at(conn);
        let Some(link) = job.links.find(conn) else { return };
        link.conn = None;
        link.open = false;
        let broker = self.cluster.brokers.contains(&peer).then_some(Service::Broker);
        let publishes = self.cluster.publishes && peer == self.cluster.receiver;
        let receiver = publishes.then_some(Service::Receiver);
        match store.map(Service::Store).or(broker).or(receiver) {
            Some(service) => {
                cx.set_timer(MAIN, RECONNECT, timer_tokens::reconnect(service, generation));
                if let Service::Store(store) = service {
                    self.store_lost(store, cx);
                }
            }
            // Tuples or transactions may be lost with it: only a new generation can mend that.
            None => self.with_tasks(cx, |_, env| {
                env.broken(peer, None);
                Ok(())
            }),
        }
    }

    fn timer(&mut self, token: Token, cx: &mut Cx) {
        match token {
            Token::Heartbeat => {
                self.heartbeat(cx);
                self.report_load(cx);
                self.report_restore(cx);
                cx.set_timer(
                    MAIN,
                    self.cluster.control.heartbeat_interval,
                    timer_tokens::HEARTBEAT,
                );
            }
            Token::Restored => {
                self.restoring -= 1;
                self.report_if_deployed(cx);
            }
            Token::Seek => {
                self.seeking = false;
                if self.control.is_none() {
                    self.seek(cx);
                }
            }
            Token::Flush(task, generation) => {
                self.with_task(task, generation, cx, |task, env| {
                    task.body.outbox.flush(env);
                    Ok(())
                });
            }
            Token::Poll(task, generation) => self.with_task(task, generation, cx, Task::rested),
            Token::Ring(task, generation) => self.with_task(task, generation, cx, Task::ring),
            Token::Reconnect(service, generation) if generation == self.generation() => {
                self.reconnect(service, cx);
            }
            Token::Reconnect(..) => {}
            Token::Table(generation) if generation == self.generation() => {
                self.with_tasks(cx, |_, env| {
                    client::repeat(env);
                    Ok(())
                });
            }
            Token::Table(_) => {}
            Token::Resend(generation) => {
                let job = self.job.as_mut().filter(|job| job.generation == generation);
                if let Some(job) = job {
                    job.links.stores.send_again(cx);
                }
            }
            Token::Reads(task, generation) => {
                self.with_task(task, generation, cx, |task, env| {
                    task.body.read_again(env);
                    Ok(())
                });
            }
            Token::Retry(task, generation) => self.with_sink(task, generation, cx, Sink::retry),
            Token::Tick(executor, generation) if generation == self.generation() => {
                self.with_tasks(cx, |tasks, env| tick(executor, tasks, env));
            }
            Token::Tick(..) => {}
            Token::Alignment(task, generation)
            | Token::Acks(task, generation)
            | Token::Commit(task, generation) => {
                self.with_task(task, generation, cx, |task, env| task.recover(Err(token), env));
            }
        }
    }

    fn reconnect(&mut self, service: Service, cx: &mut Cx) {
        self.with_tasks(cx, |tasks, env| {
            match service {
                Service::Broker => {
                    tasks.iter_mut().for_each(|task| task.broker_lost(env));
                    env.links.broker.node = env.cluster.next_broker(env.links.broker.node);
                    env.links.broker.reconnect(env.cx);
                }
                Service::Receiver => env.links.receiver.reconnect(env.cx),
                Service::Store(store) => {
                    env.links.stores.links[usize::from(store)].reconnect(env.cx);
                    // The only store is asked while the connection to it opens.
                    tasks.iter_mut().for_each(|task| task.body.store_opened(env));
                }
            }
            Ok(())
        });
    }

    fn received(&mut self, message: Message, cx: &mut Cx) {
        match message {
            Message::Stale { generation } => self.refused(generation, cx),
            Message::Standing { generation, assigned } => {
                let over = generation > self.generation() && !assigned;
                if over {
                    self.dismissed = generation;
                }
                if over && self.generation() > Generation(0) && !cx.bug(PlantedBug::StaleTasksKept)
                {
                    self.end_as_zombie(cx);
                }
            }
            Message::Deploy(deployment) => self.deploy(deployment, cx),
            Message::Cancel { generation } if generation == self.generation() => {
                drop(self.cancel(cx));
            }
            Message::Cancel { .. } => {}
            Message::Go { generation } => self.go(generation, cx),
            Message::Credit(credits) => self.credit(&credits, cx),
            Message::Data(data) => {
                if !data.credits.is_empty() {
                    self.credit(&data.credits, cx);
                }
                let (to, generation) = (data.to, data.generation);
                self.with_task(to, generation, cx, |task, env| task.data(data, env));
            }
            Message::Resume { task, generation } => {
                self.with_task(task, generation, cx, Task::resume);
            }
            Message::Wake { task, generation } => self.with_task(task, generation, cx, Task::work),
            Message::SourceTime { generation, time, .. } if generation == self.generation() => {
                self.with_tasks(cx, |tasks, _| {
                    tasks.iter_mut().for_each(|task| task.align(time));
                    Ok(())
                });
            }
            Message::SourceTime { .. } => {}
            Message::Activate { generation, active } if generation == self.generation() => {
                self.with_tasks(cx, |tasks, env| {
                    tasks.iter_mut().for_each(|task| task.activate(active, env));
                    Ok(())
                });
            }
            Message::Activate { .. } => {}
            Message::Records(records) => {
                let (task, generation) = (records.task, records.generation);
                self.with_task(task, generation, cx, |task, env| task.records(&records, env));
            }
            Message::Located(found) => {
                let (task, generation) = (found.records.task, found.records.generation);
                self.with_task(task, generation, cx, |task, env| {
                    if let Role::Source(source) = &mut task.body.role {
                        source.located(&found, env);
                    }
                    Ok(())
                });
            }
            Message::Taken { task, generation, tuples } => {
                self.with_task(task, generation, cx, |task, env| task.taken(tuples, env));
            }
            Message::LookUpAnswer(found) => {
                let (task, generation) = (found.task, found.generation);
                self.with_task(task, generation, cx, |task, env| task.found(found, env));
            }
            Message::Busy { task, generation } => self.with_sink(task, generation, cx, Sink::busy),
            Message::Gone(gone) => {
                let (task, generation) = (gone.id.task, gone.asked_in);
                self.with_sink(task, generation, cx, |sink, env| sink.gone(&gone, env));
            }
            to!(worker_files) => self.file_message(message, cx),
            to!(participation) => match message.addressee() {
                // From the coordinator they name no task: each task takes them on its own lane,
                // after the work that it has begun.
                Some((TaskId::BROKER, generation)) => self.post_to_tasks(&message, generation, cx),
                Some((task, generation)) => {
                    self.with_task(task, generation, cx, |task, env| {
                        task.recover(Ok(message), env)
                    });
                }
                None => {}
            },
            not_to!(worker) => {}
        }
        self.report_if_deployed(cx);
    }

    /// A resource knows of a newer generation than this worker's. Either the worker has tasks in
    /// it, and their deployment is on the way, or it is a zombie: the coordinator says which.
    fn refused(&mut self, current: Generation, cx: &mut Cx) {
        let Some(job) = self.job.as_mut().filter(|job| job.generation < current && job.running)
        else {
            return;
        };
        job.running = false;
        self.register(cx);
    }

    /// The generation is over and this worker has no part in the next: its supervisor starts it
    /// afresh.
    fn end_as_zombie(&mut self, cx: &mut Cx) {
        let generation = self.generation();
        cx.probe(Probe::ZombieExit);
        cx.observe(Observation::ZombieExit { node: cx.me(), generation });
        cx.exit();
    }

    /// Gives up its tasks, if it has any, and gives them back.
    fn cancel(&mut self, cx: &mut Cx) -> Vec<Task> {
        let Some(mut job) = self.job.take() else { return Vec::new() };
        job.links.close(cx);
        for task in &job.tasks {
            for site in Site::ALL {
                cx.reserve(*site, task.body.id.0.into(), 0);
            }
        }
        job.tasks
    }

    /// Takes the tasks of a new generation; those of an older one are gone.
    fn deploy(&mut self, deployment: Arc<Deployment>, cx: &mut Cx) {
        let assignment = deployment.assignment.clone();
        if assignment.generation <= self.generation() {
            return;
        }
        let missed_one = assignment.generation.0 > self.generation().0 + 1;
        let mut tasks = self.cancel(cx);
        let recovery = &self.cluster.recovery;
        if missed_one && recovery.acking().is_some() && !recovery.follows() {
            // Others may have read on meanwhile. At most once, a source asks where they have come.
            tasks.retain(|task| !matches!(task.body.role, Role::Source(_)));
        }
        let ReplacementSettings { deploy, load, .. } = self.cluster.control.replacement;
        let load = if core::mem::replace(&mut self.loaded, true) { Span::ZERO } else { load };
        cx.spend(MAIN, deploy + load);
        let mut before = if self.cluster.recovery.keeps_tasks() { tasks } else { Vec::new() };
        let me = cx.me();
        let others = assignment.workers.iter().map(|(node, _)| *node).filter(|node| *node != me);
        let peers: Vec<Link> = others.map(|node| Link::connect(node, cx)).collect();
        let place = |node: &NodeId| {
            let peer = peers.iter().position(|link| link.node == *node);
            peer.map_or(Place::Here, |at| Place::Peer(at as u16))
        };
        let places = assignment.tasks.iter().map(place).collect();
        let mine = assignment.copies_at(me, self.cluster.recovery.copies());
        let links = Links {
            peers,
            broker: Link::connect(self.cluster.broker_of(me), cx),
            stores: Stores::connect(&self.cluster, cx),
            receiver: Link::connect(self.cluster.receiver, cx),
            table: TableClient::default(),
        };
        self.job = Some(Job {
            generation: assignment.generation,
            attempt: assignment.attempt,
            links,
            places,
            tasks: Vec::new(),
            local: alloc::vec![None; assignment.tasks.len()],
            deployment: deployment.clone(),
            reported: false,
            running: false,
            heard: SortedMap::new(),
            tally: (self.cluster.control.scheduler == Scheduler::Load)
                .then(|| Tally::new(assignment.generation, mine.iter().copied(), cx.now())),
            notes: Vec::new(),
        });
        self.with_tasks(cx, |tasks, env| {
            for id in mine {
                let same = before.iter().position(|task| task.body.id == id);
                let before = same.map(|at| before.swap_remove(at).body);
                tasks.push(Task::deploy(id, before, &deployment, env));
            }
            Ok(())
        });
        let job = self.job.as_mut().expect("just made");
        for (at, task) in job.tasks.iter().enumerate() {
            job.local[usize::from(task.body.id.0) - 1] = Some(at as u16);
        }
    }

    fn report_if_deployed(&mut self, cx: &mut Cx) {
        let Some(job) = &mut self.job else { return };
        if !job.reported
            && self.restoring == 0
            && job.links.all_open(&self.cluster)
            && (self.cluster.recovery.commit_interval().is_some()
                || job.tasks.iter().all(|task| task.body.is_ready()))
        {
            job.reported = true;
            let generation = job.generation;
            if let Some(control) = &mut self.control {
                control.send(Message::Deployed { generation }, cx);
            }
        }
    }

    fn go(&mut self, generation: Generation, cx: &mut Cx) {
        let Some(job) = self.job.as_mut().filter(|job| job.generation == generation) else {
            return;
        };
        job.running = true;
        self.with_tasks(cx, |tasks, env| {
            tasks.iter_mut().for_each(|task| task.start(env));
            Ok(())
        });
    }

    fn credit(&mut self, credits: &[Credit], cx: &mut Cx) {
        for &Credit { generation, from, to, tuples } in credits {
            self.with_task(from, generation, cx, |task, env| {
                if task.body.outbox.credit(to, tuples) {
                    // The task may be at work: it goes on on its own lane.
                    let resume = Message::Resume { task: from, generation };
                    let lane = env.lane(from);
                    env.cx.post(lane, resume);
                }
                Ok(())
            });
        }
    }

    fn post_to_tasks(&mut self, message: &Message, generation: Generation, cx: &mut Cx) {
        let Some(job) = self.job.as_ref().filter(|job| job.generation == generation) else {
            return;
        };
        for task in job.tasks.iter().filter(|task| task.takes(message)) {
            let lane = job.deployment.assignment.lane_of(task.body.id);
            cx.post(lane, message.for_task(task.body.id, lane));
        }
    }

    /// Runs something on one sink task.
    fn with_sink(
        &mut self,
        task: TaskId,
        generation: Generation,
        cx: &mut Cx,
        f: impl FnOnce(&mut Sink, &mut Env),
    ) {
        self.with_task(task, generation, cx, |task, env| {
            if let Role::Sink(sink) = &mut task.body.role {
                f(sink, env);
            }
            Ok(())
        });
    }

    /// Runs something on one task, if it is here and of this generation.
    fn with_task(
        &mut self,
        task: TaskId,
        generation: Generation,
        cx: &mut Cx,
        f: impl FnOnce(&mut Task, &mut Env) -> Result<(), Failed>,
    ) {
        if let Some(at) = self.position(task, generation) {
            self.with_tasks(cx, |tasks, env| f(&mut tasks[at], env));
        }
    }

    /// The position of a task of this generation, if it is here.
    fn position(&self, task: TaskId, generation: Generation) -> Option<usize> {
        let job = self.job.as_ref().filter(|job| job.generation == generation)?;
        job.local.get(usize::from(task.0).wrapping_sub(1))?.map(usize::from)
    }

    /// Runs something on all tasks. If user code fails, the coordinator is told and the worker
    /// ends.
    fn with_tasks(
        &mut self,
        cx: &mut Cx,
        f: impl FnOnce(&mut Vec<Task>, &mut Env) -> Result<(), Failed>,
    ) {
        let Some((tasks, mut env)) = self.tasks(cx) else { return };
        if f(tasks, &mut env).is_err() {
            let (me, failed) = (env.cx.me(), tasks.first().map(|task| task.body.id));
            env.broken(me, failed);
            env.cx.exit();
        }
    }

    /// All tasks, and what they need to run.
    fn tasks<'a, 'b>(&'a mut self, cx: &'a mut Cx<'b>) -> Option<(&'a mut Vec<Task>, Env<'a, 'b>)> {
        let job = self.job.as_mut()?;
        let env = Env {
            cx,
            notes: &mut job.notes,
            mixed: false,
            links: &mut job.links,
            cluster: &self.cluster,
            control: &mut self.control,
            tally: &mut job.tally,
            generation: job.generation,
            attempt: job.attempt,
            running: job.running,
            restored: job.deployment.restore.as_ref().map(|(_, permit)| permit.checkpoint()),
            places: &job.places,
            assignment: &job.deployment.assignment,
            frames: &mut self.frames,
            restoring: &mut self.restoring,
        };
        Some((&mut job.tasks, env))
    }
}

/// The message timeout of an executor's source tasks makes a turn.
fn tick(executor: TaskId, tasks: &mut [Task], env: &mut Env) -> Result<(), Failed> {
    let lane = env.lane(executor);
    let mine = |task: &Task, env: &Env| env.lane(task.body.id) == lane;
    let sources = tasks.iter().filter(|task| mine(task, env)).count();
    let turns = acking::turns(sources, env);
    let token = Token::Tick(executor, env.generation);
    for task in tasks.iter_mut() {
        for _ in 0..if mine(task, env) { turns } else { 0 } {
            task.recover(Err(token), env)?;
        }
    }
    if let Some(acking) = env.cluster.recovery.acking() {
        let token = timer_tokens::tick(executor, env.generation);
        env.cx.set_timer(lane, acking.message_timeout, token);
    }
    Ok(())
}
