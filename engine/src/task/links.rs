//! A worker's connections, and the environment in which its tasks run.
//!
//! An *observation* is an event that is reported to the checkers. A *lane* is a simulated thread;
//! lane 0 is the worker's main thread.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::discriminant;

use stormglass_api::ids::{Attempt, CheckpointId, Generation, ServiceId, TaskId};
use stormglass_api::topology::Component;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::connector::client::{ClientLinks, ServiceClient};
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::message::{Deployment, Message};
use stormglass_cluster::model::assignment::Assignment;
use stormglass_cluster::model::snapshot::in_flight::InFlight;
use stormglass_cluster::observation::detail::{Detail, Spent, TimeSpent};
use stormglass_cluster::observation::step::CountedSteps;
use stormglass_cluster::observation::{CheckpointStep, Observation};
use stormglass_cluster::probes::Site;
use stormglass_cluster::services::link::Link;
use stormglass_cluster::store_client::Stores;
use stormglass_sim::node::{ConnId, Lane, NodeId, TimerId};
use stormglass_sim::time::Span;

use crate::coordinator::rebalance::LoadCounter;
use crate::task::timer_tokens::{TaskTimer, Token};

/// All connections of one generation.
#[derive(Clone, Debug)]
pub(crate) struct Links {
    /// Links to the other workers of this generation.
    pub(crate) peers: Vec<Link>,
    pub(crate) stores: Stores,
    pub(crate) clients: ClientLinks,
    /// A task that has failed. The report of that can be lost with the control connection.
    pub(crate) failed_task: Option<TaskId>,
}

impl Links {
    pub(crate) fn find(&mut self, conn: ConnId) -> Option<&mut Link> {
        let stores = &mut self.stores.links;
        let clients = self.clients.open.iter_mut().map(|(_, link)| link);
        let mut links = self.peers.iter_mut().chain(stores).chain(clients);
        links.find(|link| link.conn == Some(conn))
    }

    pub(crate) fn client_index(&self, conn: ConnId) -> Option<usize> {
        self.clients.open.iter().position(|(_, link)| link.conn == Some(conn))
    }

    pub(crate) fn all_open(&self) -> bool {
        self.peers.iter().all(|link| link.is_open) && self.stores.is_any_open()
    }

    /// Whether all connections that cannot be reopened within a generation still exist.
    pub(crate) fn is_intact(&self) -> bool {
        self.clients.failed.is_empty() && self.peers.iter().all(|link| link.conn.is_some())
    }

    pub(crate) fn close(&mut self, cx: &mut Cx) {
        // In the order in which they were opened.
        let clients = self.clients.open.iter_mut().map(|(_, link)| link);
        for link in self.peers.iter_mut().chain(&mut self.stores.links).chain(clients) {
            link.close(cx);
        }
    }
}

/// Environment of a task while it handles an event.
pub(crate) struct Env<'a, 'b> {
    pub(crate) cx: &'a mut Cx<'b>,
    /// Buffered observations of tuples.
    pub(crate) observations: &'a mut Vec<Observation>,
    /// Whether the buffer contains observations other than `Executed`.
    pub(crate) has_mixed_observations: bool,
    /// Steps of a traced run. Reported before any observation, which can stop the process.
    pub(crate) counted_steps: Option<CountedSteps>,
    /// Task whose user code is running.
    pub(crate) user_task: Option<TaskId>,
    pub(crate) links: &'a mut Links,
    pub(crate) cluster: &'a Arc<Cluster>,
    /// The connection to the leading coordinator, if there is one.
    pub(crate) control: &'a mut Option<Link>,
    /// Load statistics of the tasks, if the scheduler is load-based.
    pub(crate) load_stats: &'a mut Option<LoadCounter>,
    pub(crate) generation: Generation,
    pub(crate) attempt: Attempt,
    /// Whether sources may run.
    pub(crate) is_running: bool,
    /// The checkpoint that the generation restores.
    pub(crate) restored: Option<CheckpointId>,
    /// The deployment that started these tasks.
    pub(crate) deployment: &'a Deployment,
    /// The newest assignment. A task that survived its restart has an older `generation`.
    pub(crate) assignment: &'a Assignment,
    /// Location of each task, by task id minus 1.
    pub(crate) locations: &'a [TaskLocation],
    /// Number of frames sent by this incarnation of the process.
    pub(crate) frames_sent: &'a mut u64,
    /// Number of the worker's tasks that are still loading files into their state.
    pub(crate) restoring_tasks: &'a mut u32,
}

/// Location of a task: this worker, or an index in `Links::peers`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TaskLocation {
    Local,
    Peer(u16),
}

/// Reports a panic of user code, and flushes buffered observations even then.
impl Drop for Env<'_, '_> {
    fn drop(&mut self) {
        if let Some(task) = self.user_task {
            self.cx.detail(&Detail::Panicked { task });
        }
        self.flush_observations();
    }
}

impl<'a, 'b> Env<'a, 'b> {
    pub(crate) fn component(&self, task: TaskId) -> &'a Component {
        self.cluster.topology.component_of(task)
    }

    /// Sets a timer on the task's thread.
    pub(crate) fn set_timer(&mut self, task: TaskId, after: Span, timer: TaskTimer) -> TimerId {
        self.cx.set_timer(self.lane(task), after, Token::Task(timer, task, self.generation).pack())
    }

    /// Calls user code of a task. A panic in it is reported as the user's; any other panic of a
    /// process is a failed assertion of the engine.
    pub(crate) fn call<T>(&mut self, task: TaskId, user_code: impl FnOnce(&mut Self) -> T) -> T {
        self.user_task = Some(task);
        let result = user_code(self);
        self.user_task = None;
        result
    }

    /// Buffers an observation of one tuple. [`Env::flush_observations`] must be called before any
    /// unbuffered observation.
    #[inline(always)]
    pub(crate) fn buffer_observation(&mut self, observation: Observation) {
        self.has_mixed_observations |=
            !matches!(observation, Observation::Executed { .. } | Observation::Ended { .. });
        // Unlike `push`, this constructs the observation in place.
        self.observations.extend(core::iter::once(observation));
    }

    #[inline]
    pub(crate) fn flush_counted_steps(&mut self) {
        if let Some(steps) = &self.counted_steps {
            self.cx.detail(steps);
            self.counted_steps = None;
        }
    }

    #[inline]
    pub(crate) fn flush_observations(&mut self) {
        self.flush_counted_steps();
        if !self.observations.is_empty() {
            self.report_buffered();
        }
    }

    pub(crate) fn observe_batch(&mut self, observations: impl Iterator<Item = Observation>) {
        self.flush_observations();
        self.observations.extend(observations);
        self.flush_observations();
    }

    /// Reports the buffered observations. A reported batch has only one kind of observation, except
    /// that executions come with their `Ended`.
    #[inline(never)]
    fn report_buffered(&mut self) {
        if core::mem::take(&mut self.has_mixed_observations) {
            let same_kind = |a: &Observation, b: &Observation| discriminant(a) == discriminant(b);
            for run in self.observations.chunk_by(same_kind) {
                match run[0] {
                    Observation::Executed { .. } => self.cx.observe_all(run),
                    _ => run.iter().for_each(|observation| self.cx.observe(*observation)),
                }
            }
        } else {
            self.cx.observe_all(self.observations);
        }
        self.observations.clear();
    }

    pub(crate) fn location(&self, task: TaskId) -> TaskLocation {
        self.locations[task.index()]
    }

    /// Reports that a task has reached a step of a checkpoint.
    pub(crate) fn observe_step(
        &mut self,
        step: CheckpointStep,
        task: TaskId,
        checkpoint: CheckpointId,
    ) {
        let generation = self.generation;
        self.cx.observe(Observation::Stepped { step, task, generation, checkpoint });
    }

    /// Returns the thread of a local or remote task.
    pub(crate) fn lane(&self, task: TaskId) -> Lane {
        self.assignment.lane_of(task)
    }

    /// Planted bug: a task that shares the thread of another does not get its state.
    pub(crate) fn bug_skips_state(&mut self, task: TaskId) -> bool {
        self.lane(task).0 != task.0 && self.cx.bug(super::bugs::ONE_STATE_PER_EXECUTOR)
    }

    /// Returns the thread that receives data for a task. With unaligned checkpoints this is the
    /// main thread, because a barrier would go unnoticed in the queue of a busy task.
    pub(crate) fn data_lane(&self, task: TaskId) -> Lane {
        match self.cluster.barriers.may_overtake() {
            true => Lane(0),
            false => self.lane(task),
        }
    }

    /// Sets a task's memory reservation at a site to `bytes`. Returns false if an increase is
    /// refused.
    pub(crate) fn reserve(&mut self, site: Site, task: TaskId, bytes: u64) -> bool {
        let granted = self.cx.reserve(site, task.0.into(), bytes);
        if !granted {
            self.cx.probe(site.failure_probe());
        }
        granted
    }

    /// Reports to the coordinator that the generation cannot continue because of `peer`.
    pub(crate) fn report_broken(&mut self, peer: NodeId, task: Option<TaskId>) {
        let generation = self.generation;
        self.send_to_coordinator(Message::FailureReport { generation, peer, task });
    }

    /// Reports that this process cannot run a task.
    pub(crate) fn report_failed(&mut self, task: TaskId) {
        self.links.failed_task = Some(task);
        self.report_broken(self.cx.me(), Some(task));
    }

    /// Sends a message to the coordinator. The message is lost if none is connected; the next
    /// coordinator starts from durable state.
    pub(crate) fn send_to_coordinator(&mut self, message: Message) {
        if let Some(control) = self.control {
            control.send(message, self.cx);
        }
    }

    #[inline]
    pub(crate) fn report_time(&mut self, task: TaskId, activity: Spent, time: Span) {
        if !time.is_zero() {
            self.cx.detail(&TimeSpent { task, generation: self.generation, on: activity, time });
        }
    }

    pub(crate) fn spend_cpu(&mut self, task: TaskId, cpu_each: Span, tuples: u64) {
        let cpu = cpu_each * tuples;
        let lane = self.lane(task);
        self.cx.spend(lane, cpu);
        if let Some(counter) = self.load_stats {
            counter.add(task, tuples, cpu);
        }
    }

    /// Returns the size of tuples in flight, which is at least their space in network buffers.
    pub(crate) fn in_flight_bytes(&self, piece: &InFlight) -> u64 {
        let buffers = self.cluster.flow.buffers;
        let bytes_per_tuple =
            buffers.map_or(0, |buffers| buffers.tuple_bytes(self.component(piece.to)));
        piece.batch.size().max(bytes_per_tuple * piece.batch.len() as u64)
    }

    /// Client of the service of the task's component.
    pub(crate) fn service_client(&mut self, task: TaskId) -> ServiceClient<'_, 'b> {
        self.client(task, self.cluster.topology.component_of(task).service)
    }

    pub(crate) fn changelog_client(&mut self, task: TaskId) -> ServiceClient<'_, 'b> {
        let client = self.client(task, self.cluster.changelog_service());
        ServiceClient { id: ClientId { is_changelog: true, ..client.id }, ..client }
    }

    fn client(&mut self, task: TaskId, service: Option<ServiceId>) -> ServiceClient<'_, 'b> {
        let cluster = self.cluster;
        let nodes = service.map_or(&[][..], |service| &cluster.services[service.index()]);
        self.flush_observations();
        let id = ClientId {
            task,
            generation: self.generation,
            lane: self.lane(task),
            is_changelog: false,
        };
        let (cx, links, control) = (&mut *self.cx, &mut self.links.clients, &mut *self.control);
        let timer_token =
            |id: ClientId, client_token| Token::Client(id.task, id.generation, client_token).pack();
        ServiceClient { id, nodes, cx, cluster, links, control, timer_token }
    }
}

/// Maximum time for which a task runs without checking for cancellation, unless a single tuple
/// takes longer. Flink's mailbox similarly checks between records.
const TIME_SLICE: Span = Span::millis(100);

/// Returns the number of tuples that fit into a time slice: at least 1, at most `max`.
pub(crate) fn tuples_per_slice(cpu_each: Span, max: u32) -> u32 {
    let fit = TIME_SLICE.as_nanos() / cpu_each.as_nanos().max(1);
    max.min(u32::try_from(fit).unwrap_or(u32::MAX)).max(1)
}

/// Marks that a user's spout or bolt returned an error, so that the worker must exit.
pub(crate) struct Failed;

pub(crate) type TaskResult<T = ()> = Result<T, Failed>;
