//! A task where trees of tuples are acked and stateful bolts commit: sources follow their records,
//! bolts and sinks take checkpoint tuples.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::stateful_bolts::bolt_commit::Stepping;
use crate::cluster::Cluster;
use crate::message::acking::{Ack, Offsets, OffsetsRequest};
use crate::message::fetch::Records;
use crate::message::{Data, Deployment, Message, not_to};
use crate::model::ids::{CheckpointId, Partition, Root, TaskId};
use crate::planted::PlantedBug;
use crate::recovery::interface::{Participation, Woken};
use crate::state::snapshot::Snapshot;
use crate::task::links::{Env, Failed};
use crate::task::restore::Reading;
use crate::task::runtime::{Body, Role, Stage};
use crate::task::timer_tokens;
use crate::task::timer_tokens::Token;

/// The task's part in trees and transactions.
#[derive(Clone, Debug)]
pub(crate) struct Commits {
    /// None for a source.
    stepping: Option<Stepping>,
    /// The checkpoint that the generation restores.
    restores: Option<CheckpointId>,
    /// Whether state is committed.
    commits: bool,
    /// What a source may emit when its positions behind it are durable.
    held: Option<Arc<Records>>,
}

impl Commits {
    pub(crate) fn new(cluster: &Cluster, body: &Body) -> Self {
        let follows = !matches!(body.role, Role::Source(_));
        let (topology, commits) = (&cluster.topology, cluster.recovery.commits());
        let component = topology.component_of(body.id);
        let stepping = follows.then(|| Stepping::new(topology, component, body.id));
        Commits { stepping, restores: None, commits, held: None }
    }

    /// It has its state.
    fn has_state(&mut self, body: &mut Body, deployment: &Deployment, env: &mut Env) {
        if let (Role::Bolt(bolt), Some(stepping)) = (&mut body.role, &mut self.stepping)
            && self.commits
            && !bolt.states.is_empty()
        {
            stepping.restored(&mut bolt.states, self.restores, deployment.transaction, env);
        }
        body.become_ready(self.restores, env);
    }

    /// The broker says which positions are durable.
    fn offsets(&mut self, offsets: &Offsets, body: &mut Body, env: &mut Env) {
        let Role::Source(source) = &mut body.role else { return };
        if offsets.request == OffsetsRequest::Commit {
            if let Some(tracker) = &mut source.tracker {
                tracker.kept.clone_from(&offsets.positions);
            }
            if let Some(records) = self.held.take() {
                env.cx.post(records.lane, Message::Records(records));
            }
        } else if matches!(body.stage, Stage::Recovering) {
            let kept = |start: Root| {
                let of_it = offsets.positions.iter().find(|(p, _)| *p == start.partition());
                of_it.map_or(start, |(partition, offset)| Root::new(*partition, *offset))
            };
            let mut positions: Vec<Root> = source.beginning(env).into_iter().map(kept).collect();
            for next in positions.iter_mut().filter(|next| next.offset() > 0) {
                if !env.cluster.recovery.follows() && env.cx.bug(PlantedBug::CommitOffByOne) {
                    *next = Root::new(next.partition(), next.offset() - 1);
                }
            }
            source.seek(positions);
            body.become_ready(self.restores, env);
        }
    }
}

impl Participation for Commits {
    fn copy(&self) -> Box<dyn Participation> {
        Box::new(self.clone())
    }

    /// A source asks for its positions, a keyed bolt for its file. The others have no state.
    fn deploy(&mut self, body: &mut Body, deployment: &Deployment, env: &mut Env) {
        self.restores = deployment.restore.as_ref().map(|(completed, _)| completed.checkpoint);
        if let Role::Source(source) = &body.role {
            return match source.tracker {
                Some(_) => body.become_ready(None, env),
                None => begin(body.id, env),
            };
        }
        let restore = deployment.restore.as_ref();
        let part = restore.map(|(completed, _)| &completed.parts[usize::from(body.id.0) - 1]);
        match part.filter(|part| !part.files.is_empty()) {
            Some(part) => body.stage = Stage::Reading(Reading::begin(body.id, &part.files, env)),
            None => self.has_state(body, deployment, env),
        }
    }

    fn restore(
        &mut self,
        snapshot: Snapshot,
        body: &mut Body,
        deployment: &Deployment,
        env: &mut Env,
    ) -> bool {
        let cluster = env.cluster;
        let component = cluster.topology.component_of(body.id);
        let fits = match &mut body.role {
            Role::Bolt(bolt) => bolt.states.restore(&snapshot, component, env),
            Role::Source(_) | Role::Sink(_) => false,
        };
        if fits {
            self.has_state(body, deployment, env);
        }
        fits
    }

    /// Sources begin to keep time.
    fn start(&mut self, body: &mut Body, env: &mut Env) -> Woken {
        let Some(acking) = env.cluster.recovery.acking() else { return false };
        if let Role::Source(_) = &body.role {
            let (lane, generation) = (env.lane(body.id), env.generation);
            if !env.cluster.recovery.follows() {
                return false;
            }
            env.cx.set_timer(
                lane,
                acking.commit_interval,
                timer_tokens::commit(body.id, generation),
            );
            // One of an executor's tasks stands for all of them.
            if lane.0 == body.id.0 {
                env.cx.set_timer(
                    lane,
                    acking.message_timeout,
                    timer_tokens::tick(body.id, generation),
                );
            }
        }
        false
    }

    fn takes(&self, message: &Message, _: &Body) -> bool {
        let first = self.stepping.as_ref().is_some_and(|stepping| stepping.is_first);
        first && matches!(message, Message::Step(_))
    }

    fn message(
        &mut self,
        message: Message,
        body: &mut Body,
        env: &mut Env,
    ) -> Result<Woken, Failed> {
        match message {
            Message::Step(step) => {
                let Some(stepping) = &mut self.stepping else { return Ok(false) };
                let states = match &mut body.role {
                    Role::Bolt(bolt) => Some(&mut bolt.states).filter(|states| !states.is_empty()),
                    Role::Source(_) | Role::Sink(_) => None,
                };
                return Ok(stepping.step(step, states, &mut body.parts, &mut body.outbox, env));
            }
            // What the receiver said before its connection ended does not count: the generation
            // cannot continue.
            Message::PreCommitted { checkpoint, .. } if env.links.receiver.conn.is_some() => {
                if let (Some(stepping), Role::Sink(sink)) = (&mut self.stepping, &mut body.role) {
                    sink.pre_committed(checkpoint);
                    stepping.confirmed(checkpoint, env);
                }
            }
            Message::Acks(acks) => acked(&acks.acks, body, env),
            Message::Offsets(offsets) => self.offsets(&offsets, body, env),
            Message::PreCommitted { .. } | not_to!(bolts_task) => {}
        }
        Ok(false)
    }

    fn timer(&mut self, token: Token, body: &mut Body, env: &mut Env) -> Result<Woken, Failed> {
        match token {
            Token::Acks(..) => {
                if let Some(stepping) = &mut self.stepping {
                    stepping.flush(env);
                }
            }
            Token::Commit(..) => commit_offsets(body, env),
            // The message timeout of an executor's source tasks makes a turn.
            Token::Tick(..) => {
                if let Role::Source(source) = &mut body.role {
                    source.turn(env);
                }
                body.poll(env);
            }
            _ => {}
        }
        Ok(false)
    }

    /// A keyed bolt waits until its state is initialised.
    fn may_execute(&self) -> bool {
        self.stepping.as_ref().is_none_or(Stepping::may_execute)
    }

    /// A sink acks what it has written when the receiver has it.
    fn executed(&mut self, data: &Data, body: &mut Body, env: &mut Env) {
        if let (Some(stepping), Role::Sink(sink)) = (&mut self.stepping, &mut body.role)
            && env.cluster.recovery.follows()
        {
            sink.confirm(stepping.written(data), env);
        }
    }

    /// Without acking, records are emitted when the positions behind them are durable: so none is
    /// ever read again.
    fn admits(&mut self, records: &Arc<Records>, body: &mut Body, env: &mut Env) -> bool {
        let Role::Source(source) = &body.role else { return true };
        let Some(tracker) = source.tracker.as_ref().filter(|_| !env.cluster.recovery.follows())
        else {
            return true;
        };
        let mut positions = source.read_after(records);
        let early = positions != source.read_up_to() && env.cx.bug(PlantedBug::EmittedBeforeCommit);
        if early {
            positions = source.read_up_to();
        }
        if tracker.has_kept(&positions) {
            return true;
        }
        self.held = Some(records.clone()).filter(|_| !early);
        ask(body.id, positions, OffsetsRequest::Commit, env);
        early
    }

    /// The broker is back: what it has not answered is asked again.
    fn broker_back(&mut self, body: &mut Body, env: &mut Env) {
        if matches!((&body.stage, &body.role), (Stage::Recovering, Role::Source(_))) {
            begin(body.id, env);
        }
    }

    fn settle(&mut self, body: &mut Body, env: &mut Env) {
        if let Some(stepping) = &mut self.stepping {
            body.outbox.take_acks().for_each(|ack| stepping.executed(ack));
            stepping.settle(env);
        }
    }
}

/// Asks the broker where a source begins.
fn begin(task: TaskId, env: &mut Env) {
    let window = env.cluster.recovery.replays();
    let request = match window.is_zero() || env.cx.bug(PlantedBug::WindowNotReplayed) {
        true => OffsetsRequest::Committed,
        false => OffsetsRequest::Before(window),
    };
    ask(task, Vec::new(), request, env);
}

/// Asks the broker to keep a source's positions, or for those that it keeps.
fn ask(task: TaskId, positions: Vec<(Partition, u64)>, request: OffsetsRequest, env: &mut Env) {
    let component = env.cluster.topology.component_of(task).id;
    let (generation, lane) = (env.generation, env.lane(task));
    let offsets = Offsets { task, generation, component, positions, request, lane };
    env.links.broker.send(Message::CommitOffsets(Arc::new(offsets)), env.cx);
}

/// Has the positions of a source kept, if they have moved. A queue keeps each record instead.
fn commit_offsets(body: &Body, env: &mut Env) {
    let acking = env.cluster.recovery.acking().filter(|_| !env.cluster.medium.is_queue());
    let Some(acking) = acking else { return };
    let Role::Source(source) = &body.role else { return };
    let Some(tracker) = &source.tracker else { return };
    let (task, lane, generation) = (body.id, env.lane(body.id), env.generation);
    env.cx.set_timer(lane, acking.commit_interval, timer_tokens::commit(task, generation));
    let (mut positions, read) = (tracker.pending.positions(), source.read_up_to());
    if positions != read && env.cx.bug(PlantedBug::OffsetsAheadOfAcks) {
        positions = read;
    }
    if !tracker.has_kept(&positions) && env.running {
        ask(task, positions, OffsetsRequest::Commit, env);
    }
}

/// The acker of a source hears of tuples.
fn acked(acks: &[Ack], body: &mut Body, env: &mut Env) {
    let Role::Source(source) = &mut body.role else { return };
    for ack in acks {
        let Some(tracker) = &mut source.tracker else { return };
        let (root, number) = (ack.root, ack.tree.number());
        let verdict = match ack.edges {
            Some(edges) => tracker.acker.ack(root, number, edges),
            None => tracker.acker.fail(root, number),
        };
        source.judged(root, number, verdict, env);
    }
    source.settle(env);
    body.poll(env);
}

/// How often the timers of an executor's source tasks turn at one tick. Storm delivered the tick to
/// each task of the executor, and the handler turned the timers of all of them each time.
pub(crate) fn turns(sources: usize, env: &mut Env) -> usize {
    if sources > 1 && env.cx.bug(PlantedBug::TickPerTask) { sources } else { 1 }
}
