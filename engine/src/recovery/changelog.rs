//! Changelogs, as in Kafka Streams: what is between two tasks lies in a topic, and so does what
//! changes of a task's state. A transaction of the task covers its place in its inbox, its changes
//! and what it emits. So nobody waits for others: when a worker is lost, its tasks go on elsewhere
//! from their last transactions, and those of other workers keep their state.
//!
//! With *active replication* (VoltDB, SEMANTICS 1.10) several workers have a copy of each task. All
//! consume the same inbox, so bolts and sinks make the same transactions, and each counts once,
//! whoever is first. What sources read depends on time: a copy that comes second begins again where
//! the first one is. If a worker is lost, the other copies are at work already.
//!
//! This is the task's half; the [receiver](crate::connectors::receiver) has the topics. There is
//! nothing that a coordinator would have to decide.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::connectors::receiver::log::TransactionRecords;
use crate::message::topics::{Come, Held, TaskLife, TaskTransaction, TopicRead, TopicState};
use crate::message::{Data, Deployment, Message, Transaction, not_to};
use crate::model::ids::Root;
use crate::names::Site;
use crate::observation::Observation;
use crate::observation::acking::Acking;
use crate::planted::PlantedBug;
use crate::recovery::interface::{Participation, Woken};
use crate::state::backend::Backend;
use crate::state::snapshot::Snapshot;
use crate::task::links::{Env, Failed};
use crate::task::runtime::{Body, Role, Stage};
use crate::task::timer_tokens;
use crate::task::timer_tokens::Token;

mod local;

use local::LocalChangelog;

/// So many transactions may be on their way before a task takes no more input.
const MOST_UNCONFIRMED: usize = 64;

/// How far a task has come. It outlives a generation with its task.
#[derive(Clone, Debug)]
pub(crate) struct Progress {
    life: TaskLife,
    /// Its transactions so far, in all its lives.
    transactions: u64,
    /// What it has consumed, and the next batch that it expects.
    come: Come,
    next: u64,
    /// What it has made since its last transaction.
    emitted: Vec<Arc<Data>>,
    records: TransactionRecords,
    /// What its last transaction covers.
    covered: (Come, Vec<Root>),
    /// Transactions that are not known to be durable, in order.
    unconfirmed: VecDeque<Arc<TaskTransaction>>,
    /// What a key weighs in memory, as far as is known.
    key_weight: u64,
    /// What the machine's disk has of it, if anything.
    local: Option<LocalChangelog>,
}

impl Progress {
    /// Whether something is in its state that is not known to be durable.
    fn is_open(&self) -> bool {
        self.come != self.covered.0 || !self.unconfirmed.is_empty()
    }
}

/// The transactions of a task in one generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transactions {
    /// The timer for the next one is set.
    armed: bool,
    /// Another worker has the task, and this one follows its changelog.
    standby: bool,
}

impl Transactions {
    /// Collects what the task has made, and sees to it that it is committed in time.
    fn collect(&mut self, body: &mut Body, env: &mut Env) {
        let works = body.is_ready() && !self.standby;
        let Some(progress) = body.progress.as_mut().filter(|_| works) else { return };
        body.outbox.take_sent(&mut progress.emitted);
        let moved = match &mut body.role {
            Role::Source(source) => source.positions() != progress.covered.1,
            Role::Sink(sink) => {
                sink.take_published(&mut progress.records);
                false
            }
            Role::Bolt(_) => false,
        };
        let news = moved || progress.come != progress.covered.0 || !progress.emitted.is_empty();
        if !news || self.armed {
            return;
        }
        let interval = env.cluster.recovery.commit_interval().unwrap_or_default();
        if interval.is_zero() {
            return commit(body, env);
        }
        self.armed = true;
        let token = timer_tokens::commit(body.id, env.generation);
        env.cx.set_timer(env.lane(body.id), interval, token);
    }

    /// The task reads its topics.
    fn read(&mut self, read: &TopicRead, body: &mut Body, env: &mut Env) -> Woken {
        if read.piece > 0 && read.state.is_none() {
            let (task, generation) = (body.id, env.generation);
            send(Transaction::More { task, generation }, env);
            return false;
        }
        let begins = !body.is_ready();
        if let Some(state) = &read.state {
            begin(read.durable, state, body, env);
        }
        read.missed.iter().for_each(|transaction| follow(transaction, body, env));
        let task = body.id;
        let Some(progress) = &mut body.progress else { return false };
        let was_standby = begins && progress.life == TaskLife::default();
        let is_new = read.state.is_some() || !read.missed.is_empty() || was_standby;
        let confirmed = progress.unconfirmed.iter().take_while(|of| of.number < read.durable);
        for durable in progress.unconfirmed.drain(..confirmed.count()).collect::<Vec<_>>() {
            keep(progress, &durable, env);
        }
        if is_new && !self.standby {
            let alike = env.cluster.recovery.all_copies_work();
            let node = Some(env.cx.me()).filter(|_| !alike || is_source(&body.role));
            progress.life = TaskLife { node, before: progress.transactions };
            if !is_source(&body.role) {
                let (generation, tuples) = (env.generation, progress.come.tuples);
                env.cx.observe(Observation::Acking(Acking::Began { task, generation, tuples }));
            }
        }
        if self.standby {
            progress.life = TaskLife::default();
            progress.unconfirmed.clear();
            progress.emitted.clear();
        }
        if begins {
            // What came through the connections of an older generation is known.
            for transaction in &progress.unconfirmed {
                let (generation, transaction) = (env.generation, transaction.clone());
                send(Transaction::Task { generation, transaction }, env);
            }
            progress.next = progress.come.batches;
            body.become_ready(None, env);
        }
        body.stage = Stage::Ready;
        let Some(progress) = &mut body.progress else { return false };
        let held = self.standby || progress.unconfirmed.len() >= MOST_UNCONFIRMED;
        let resumed = body.outbox.is_stalled() && !held;
        body.outbox.hold(held);
        let unread = progress.next.saturating_sub(read.first) as usize;
        progress.next = progress.next.max(read.first + read.batches.len() as u64);
        if let Some(inputs) = body.inputs() {
            for data in read.batches.iter().skip(unread) {
                inputs.keep_waiting(data.clone());
            }
        }
        if (resumed || is_new) && body.may_poll() {
            body.poll(env);
        }
        true
    }
}

impl Participation for Transactions {
    fn copy(&self) -> Box<dyn Participation> {
        Box::new(self.clone())
    }

    /// Asks for its inbox, and for its state if it has none, or not the newest. Of the copies of a
    /// source only one is ahead. Who has no state needs no standby.
    fn deploy(&mut self, body: &mut Body, _: &Deployment, env: &mut Env) {
        let (task, generation, lane) = (body.id, env.generation, env.lane(body.id));
        let all_work = env.cluster.recovery.all_copies_work();
        self.standby = !all_work && env.assignment.worker_of(task) != env.cx.me();
        if self.standby && !matches!(&body.role, Role::Bolt(bolt) if !bolt.states.is_empty()) {
            return;
        }
        if body.progress.is_none()
            && matches!(&body.role, Role::Bolt(bolt) if !bolt.states.is_empty())
            && let Some((transactions, state)) = local::take(task, env)
        {
            begin(transactions, &state, body, env);
        }
        let alone = !all_work || !is_source(&body.role);
        // What it has not committed nobody will.
        let dirty = self.standby && body.progress.as_ref().is_some_and(Progress::is_open);
        let held = body.progress.as_ref().filter(|_| alone && !dirty).map(|progress| {
            let (come, received) = (progress.come.batches, progress.next);
            let early = received > come && env.cx.bug(PlantedBug::PrefetchedConsumed);
            Held {
                life: progress.life,
                transactions: progress.transactions,
                next: if early { received } else { come },
            }
        });
        let standby = self.standby;
        let local = matches!(env.cluster.state.backend, Backend::Log);
        send(Transaction::Subscribe { task, generation, lane, held, standby, local }, env);
    }

    /// No files are read.
    fn restore(&mut self, _: Snapshot, _: &mut Body, _: &Deployment, _: &mut Env) -> bool {
        false
    }

    fn start(&mut self, body: &mut Body, env: &mut Env) -> Woken {
        self.collect(body, env);
        true
    }

    fn takes(&self, _: &Message, _: &Body) -> bool {
        false
    }

    fn message(
        &mut self,
        message: Message,
        body: &mut Body,
        env: &mut Env,
    ) -> Result<Woken, Failed> {
        Ok(match message {
            Message::Topic(read) => self.read(&read, body, env),
            not_to!(changelog_task) => false,
        })
    }

    fn timer(&mut self, token: Token, body: &mut Body, env: &mut Env) -> Result<Woken, Failed> {
        if let Token::Commit(..) = token {
            self.armed = false;
            commit(body, env);
        }
        Ok(false)
    }

    fn read(&mut self, body: &mut Body, env: &mut Env) {
        self.collect(body, env);
    }

    fn executed(&mut self, data: &Data, body: &mut Body, _: &mut Env) {
        if let Some(progress) = &mut body.progress {
            progress.come.batches += 1;
            progress.come.tuples += data.batch.len() as u64;
        }
    }

    fn settle(&mut self, body: &mut Body, env: &mut Env) {
        self.collect(body, env);
    }
}

fn is_source(role: &Role) -> bool {
    matches!(role, Role::Source(_))
}

/// A task begins with this state. It had none, or an old one.
fn begin(durable: u64, state: &TopicState, body: &mut Body, env: &mut Env) {
    let (cluster, task) = (env.cluster, body.id);
    if body.progress.is_some() {
        let before = core::mem::replace(body, Body::new(task, env));
        if let (Role::Source(source), Role::Source(before)) = (&mut body.role, &before.role) {
            source.awaits_as(before);
        }
    }
    let component = cluster.topology.component_of(task);
    let fits = match &mut body.role {
        Role::Source(source) => {
            source.restore(&state.snapshot, durable > 0, env);
            true
        }
        Role::Bolt(bolt) => {
            let mut snapshot = state.snapshot.clone();
            if let [all_but_last @ .., _] = &state.snapshot.groups[..]
                && env.cx.bug(PlantedBug::RestoreCutShort)
            {
                snapshot.groups = all_but_last.into();
            }
            bolt.states.begin_changelog(&snapshot, component, env)
        }
        Role::Sink(_) => true,
    };
    assert!(fits, "a task's changelog has its own state");
    let local = match &body.role {
        Role::Bolt(bolt) if !bolt.states.is_empty() => {
            LocalChangelog::begin(task, durable, state, env)
        }
        _ => None,
    };
    body.progress = Some(Progress {
        life: TaskLife::default(),
        transactions: durable,
        come: state.come,
        next: state.come.batches,
        emitted: Vec::new(),
        records: TransactionRecords::default(),
        covered: (state.come, state.snapshot.positions.clone()),
        unconfirmed: VecDeque::new(),
        key_weight: 0,
        local,
    });
}

/// Another worker has made a transaction of a task.
fn follow(transaction: &TaskTransaction, body: &mut Body, env: &mut Env) {
    let cluster = env.cluster;
    let component = cluster.topology.component_of(body.id);
    if let Role::Bolt(bolt) = &mut body.role {
        let fits = bolt.states.follow_changelog(&transaction.changes, component, env);
        assert!(fits, "a task's changelog has its own state");
    }
    if let Some(progress) = &mut body.progress {
        progress.transactions = transaction.number + 1;
        (progress.come, progress.next) = (transaction.come, transaction.come.batches);
        progress.covered.0 = transaction.come;
        keep(progress, transaction, env);
    }
}

/// A transaction of the task is durable: its machine's disk has it, too.
fn keep(progress: &mut Progress, durable: &TaskTransaction, env: &mut Env) {
    if let Some(local) = &mut progress.local {
        local.add(durable.number, durable.come, &durable.changes, env);
    }
}

/// Commits what a task has made since its last transaction.
fn commit(body: &mut Body, env: &mut Env) {
    let Some(progress) = &mut body.progress else { return };
    let changes = match &mut body.role {
        Role::Source(source) => source.snapshot(env),
        Role::Bolt(bolt) => bolt.states.take_changes(),
        Role::Sink(_) => Snapshot::default(),
    };
    let changes = Snapshot { increment: Some(changes.increment.unwrap_or_default()), ..changes };
    let key_weight = env.cluster.topology.bytes_per_key().map(|size| size.0);
    if let Role::Bolt(bolt) = &body.role
        && let Some(keyed) = &bolt.states.keyed
    {
        let changed = changes.increment.iter().flat_map(|of| &of.changed);
        let heaviest = changed.map(|group| group.data.size() / u64::from(group.keys.max(1))).max();
        progress.key_weight = key_weight.or(heaviest).unwrap_or(progress.key_weight);
        if !env.reserve(Site::TaskState, body.id, keyed.keys() * progress.key_weight) {
            let me = env.cx.me();
            env.broken(me, Some(body.id));
            return env.cx.exit();
        }
    }
    let consumed = progress.come != progress.covered.0;
    let come = match consumed && env.cx.bug(PlantedBug::PositionBehindState) {
        true => progress.covered.0,
        false => progress.come,
    };
    progress.covered = (progress.come, changes.positions.clone());
    let transaction = Arc::new(TaskTransaction {
        task: body.id,
        component: env.cluster.topology.component_of(body.id).id,
        number: progress.transactions,
        life: progress.life,
        come,
        emitted: core::mem::take(&mut progress.emitted),
        records: core::mem::take(&mut progress.records),
        changes,
        key_weight,
    });
    progress.transactions += 1;
    if progress.local.is_some() && env.cx.bug(PlantedBug::UncommittedKept) {
        keep(progress, &transaction, env);
    }
    progress.unconfirmed.push_back(transaction.clone());
    body.outbox.hold(progress.unconfirmed.len() >= MOST_UNCONFIRMED);
    send(Transaction::Task { generation: env.generation, transaction }, env);
}

fn send(transaction: Transaction, env: &mut Env) {
    env.links.receiver.send(Message::Transaction(Arc::new(transaction)), env.cx);
}
