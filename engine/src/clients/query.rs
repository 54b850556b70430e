//! Queryable state: reads keyed state from outside the topology, each key from its owner.
//!
//! A query client asks the coordinators for the assignment, queries the owner of the key, and then
//! asks the coordinators again. Both assignment reads are linearizable. If the generation is the
//! same before and after, no other task owned the key when the owner replied, so the reply was
//! current at that moment. If the generation changed, or the owner refuses or does not reply, the
//! query is retried until it times out and is reported as refused. A stale reply is never reported
//! as current.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::grouping;
use stormglass_api::grouping::java;
use stormglass_api::ids::{ComponentId, Generation, TaskId};
use stormglass_api::state_table::Key;
use stormglass_api::topology::Topology;
use stormglass_api::value;
use stormglass_api::value::Value;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::query::Query;
use stormglass_cluster::message::{ClientOperation, ClientRequest, Message, not_to};
use stormglass_cluster::model::assignment::Assignment;
use stormglass_cluster::observation::{Observation, OperationId};
use stormglass_cluster::probes::Probe;
use stormglass_sim::node::{Event, Lane, NodeId, TimerId};
use stormglass_sim::time::{Instant, Span};

use crate::clients::bugs;

const MAIN: Lane = Lane(0);
/// Time without a reply after which a request is retried.
const RETRY_TIMEOUT: Span = Span::millis(300);
/// Delay before retrying after a refusal or a redirect.
const RETRY_BACKOFF: Span = Span::millis(50);
/// Time after which a query is reported as refused.
const QUERY_TIMEOUT: Span = Span::secs(10);

/// The keys that a [`QueryClient`] reads, and how often.
#[derive(Clone, Debug)]
pub struct QueryWorkload {
    /// Component whose state is read.
    pub component: ComponentId,
    /// Keys from which each query draws one at random; not empty.
    pub keys: Arc<[Key]>,
    /// Maximum pause between two queries.
    pub pause: Span,
    /// Time after which no new query starts.
    pub until: Instant,
}

/// A client process that reads keyed state, one query at a time.
#[derive(Clone, Debug)]
pub struct QueryClient {
    cluster: Arc<Cluster>,
    workload: QueryWorkload,
    /// Number of requests that this incarnation has sent to coordinators and owners.
    request_count: u32,
    /// Number of queries that this incarnation has started.
    query_count: u32,
    /// Last known assignment of tasks to workers.
    assignment: Option<Arc<Assignment>>,
    /// Index of the coordinator to contact, modulo their number.
    coordinator_index: usize,
    /// Whether a redirect has just selected that coordinator, so that the next retry must not skip
    /// it.
    redirected: bool,
    query: Option<PendingQuery>,
    timer: Option<TimerId>,
}

#[derive(Clone, Debug)]
struct PendingQuery {
    operation: OperationId,
    key: Key,
    deadline: Instant,
    phase: QueryPhase,
}

/// Reply that a query waits for. Each number identifies the request.
#[derive(Clone, Debug)]
enum QueryPhase {
    /// No request is in flight; the query waits for its next attempt.
    Idle,
    /// Waits for the assignment from a coordinator.
    Placement(u32),
    /// Waits for the owner's reply.
    Owner(u32),
    /// Waits for a coordinator to confirm that the generation of the owner's reply is still
    /// current.
    Confirmation(u32, OwnerReply),
}

#[derive(Clone, Copy, Debug)]
struct OwnerReply {
    /// Number of the request that the owner replied to.
    request: u32,
    generation: Generation,
    /// The fingerprint of the row.
    row: u64,
}

impl QueryClient {
    /// Creates a query client.
    ///
    /// # Panics
    /// If the workload has no keys.
    pub fn new(cluster: Arc<Cluster>, workload: QueryWorkload) -> Self {
        assert!(!workload.keys.is_empty(), "a query is for a key");
        QueryClient {
            cluster,
            workload,
            request_count: 0,
            query_count: 0,
            assignment: None,
            coordinator_index: 0,
            redirected: false,
            query: None,
            timer: None,
        }
    }

    /// Handles one event from the host: the start, a reply or a timer.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        match event {
            Event::Start => self.schedule_next(cx),
            Event::Timer { timer, .. } if self.timer == Some(timer) => {
                self.timer = None;
                self.on_timer(cx);
            }
            Event::Datagram { message, .. } => match message {
                Message::Placement { number, assignment } => {
                    self.on_placement(number, assignment, cx)
                }
                Message::NotLeader { number, leader } => self.on_redirect(number, leader, cx),
                Message::QueryReply { number, generation, row } => {
                    self.on_owner_reply(number, generation, row, cx);
                }
                not_to!(query_client) => {}
            },
            _ => {}
        }
    }

    fn reset_timer(&mut self, after: Span, cx: &mut Cx) {
        if let Some(timer) = self.timer.take() {
            cx.cancel_timer(timer);
        }
        self.timer = Some(cx.set_timer(MAIN, after, 0));
    }

    /// Sets the timer for the next query, unless the workload has ended.
    fn schedule_next(&mut self, cx: &mut Cx) {
        if cx.now() < self.workload.until {
            let pause = Span::nanos(cx.below(self.workload.pause.as_nanos().max(1)));
            self.reset_timer(pause, cx);
        }
    }

    /// Starts the next query after a pause, or retries or abandons the pending one.
    fn on_timer(&mut self, cx: &mut Cx) {
        let now = cx.now();
        let Some(pending) = &mut self.query else { return self.start_query(cx) };
        if pending.deadline <= now {
            let operation = pending.operation;
            self.query = None;
            cx.probe(Probe::RequestTimedOut);
            cx.observe(Observation::QueryRefused { operation });
            return self.schedule_next(cx);
        }
        let redirected = core::mem::take(&mut self.redirected);
        match pending.phase {
            QueryPhase::Confirmation(_, answer) => {
                // Generations only increase, so a later confirmation is just as valid.
                self.coordinator_index += usize::from(!redirected);
                return self.confirm(answer, cx);
            }
            QueryPhase::Placement(_) => self.coordinator_index += usize::from(!redirected),
            QueryPhase::Owner(_) => self.assignment = None,
            QueryPhase::Idle => {}
        }
        self.send_request(cx);
    }

    /// Asks a coordinator whether the generation of the owner's reply is still current.
    fn confirm(&mut self, answer: OwnerReply, cx: &mut Cx) {
        let number = self.request_placement(cx);
        self.set_phase(QueryPhase::Confirmation(number, answer));
    }

    fn start_query(&mut self, cx: &mut Cx) {
        self.query_count += 1;
        // The incarnation in the high bits keeps numbers unique across restarts.
        let number = cx.incarnation() << 24 | self.query_count;
        let operation = OperationId { client: cx.me(), number };
        let key = self.workload.keys[cx.below(self.workload.keys.len() as u64) as usize].clone();
        let deadline = cx.now() + QUERY_TIMEOUT;
        self.query = Some(PendingQuery { operation, key, deadline, phase: QueryPhase::Idle });
        self.send_request(cx);
    }

    /// Returns a new request number, so that replies to earlier requests can be ignored.
    fn next_number(&mut self, cx: &Cx) -> u32 {
        self.request_count += 1;
        cx.incarnation() << 24 | self.request_count
    }

    /// Queries the key's owner, or first asks a coordinator if the assignment is unknown.
    fn send_request(&mut self, cx: &mut Cx) {
        let Some(assignment) = self.assignment.clone() else {
            let number = self.request_placement(cx);
            self.set_phase(QueryPhase::Placement(number));
            return;
        };
        let number = self.next_number(cx);
        let Some(pending) = &self.query else { return };
        let task = owner_of(&self.cluster.topology, self.workload.component, &pending.key);
        let (generation, key) = (assignment.generation, pending.key.clone());
        let query = Arc::new(Query { number, task, generation, key });
        cx.send(assignment.worker_of(task), Message::Query(query));
        self.set_phase(QueryPhase::Owner(number));
        self.reset_timer(RETRY_TIMEOUT, cx);
    }

    fn set_phase(&mut self, phase: QueryPhase) {
        if let Some(pending) = &mut self.query {
            pending.phase = phase;
        }
    }

    fn request_placement(&mut self, cx: &mut Cx) -> u32 {
        let number = self.next_number(cx);
        let coordinators: &Vec<NodeId> = &self.cluster.coordinators;
        let to = coordinators[self.coordinator_index % coordinators.len()];
        cx.send(
            to,
            Message::ClientRequest(Arc::new(ClientRequest {
                number,
                operation: ClientOperation::Placement,
            })),
        );
        self.reset_timer(RETRY_TIMEOUT, cx);
        number
    }

    /// Handles a coordinator's reply with the assignment, either before the owner is queried or as
    /// the confirmation afterwards.
    fn on_placement(&mut self, number: u32, placed: Option<Arc<Assignment>>, cx: &mut Cx) {
        let Some(pending) = &self.query else { return };
        match pending.phase {
            QueryPhase::Placement(expected) if expected == number => {
                self.assignment = placed;
                match self.assignment {
                    Some(_) => self.send_request(cx),
                    None => self.reset_timer(RETRY_BACKOFF, cx),
                }
            }
            QueryPhase::Confirmation(expected, answer) if expected == number => {
                let same_generation = |new: &Arc<Assignment>| new.generation == answer.generation;
                let is_current = placed.as_ref().is_some_and(same_generation);
                self.assignment = placed;
                if is_current || cx.bug(bugs::QUERY_UNCONFIRMED) {
                    return self.complete_query(answer, cx);
                }
                cx.probe(Probe::QueryOvertaken);
                self.set_phase(QueryPhase::Idle);
                self.reset_timer(RETRY_BACKOFF, cx);
            }
            _ => {}
        }
    }

    fn on_redirect(&mut self, number: u32, leader: Option<NodeId>, cx: &mut Cx) {
        let phase = self.query.as_ref().map(|pending| &pending.phase);
        let is_expected = match phase {
            Some(QueryPhase::Placement(request) | QueryPhase::Confirmation(request, ..)) => {
                *request == number
            }
            _ => false,
        };
        if is_expected {
            let coordinators = &self.cluster.coordinators;
            let leader_index =
                leader.and_then(|to| coordinators.iter().position(|node| *node == to));
            self.coordinator_index = leader_index.unwrap_or(self.coordinator_index + 1);
            self.redirected = true;
            self.reset_timer(RETRY_BACKOFF, cx);
        }
    }

    /// Handles the owner's reply; a missing row means that the owner refused.
    fn on_owner_reply(
        &mut self,
        number: u32,
        generation: Generation,
        row: Option<Arc<[Value]>>,
        cx: &mut Cx,
    ) {
        let phase = self.query.as_ref().map(|pending| &pending.phase);
        let Some(QueryPhase::Owner(request)) = phase else { return };
        let request = *request;
        if request != number && !cx.bug(bugs::LATE_ANSWER_TAKEN) {
            return;
        }
        let Some(row) = row else {
            cx.probe(Probe::QueryNotOwned);
            self.assignment = None;
            self.set_phase(QueryPhase::Idle);
            return self.reset_timer(RETRY_BACKOFF, cx);
        };
        self.confirm(OwnerReply { request, generation, row: value::fingerprint(&row) }, cx);
    }

    fn complete_query(&mut self, answer: OwnerReply, cx: &mut Cx) {
        let OwnerReply { request: question, generation, row } = answer;
        if let Some(PendingQuery { operation, .. }) = self.query.take() {
            let answered = Observation::QueryAnswered { operation, question, generation, row };
            cx.observe(answered);
        }
        self.schedule_next(cx);
    }
}

/// Returns the task of `component` whose key groups contain `key`.
pub(crate) fn owner_of(topology: &Topology, component: ComponentId, key: &[Value]) -> TaskId {
    let (component, groups) = (topology.component(component), topology.groups());
    let group = groups.group_of(java::deep_hash_code(key.iter()));
    TaskId(component.first_task.0 + grouping::owner(group, component.parallelism, groups.count))
}
