//! Requests to the coordinators, one at a time. A request is retried until it has a reply: at the
//! hinted leader if there is one, otherwise at each coordinator in turn. All attempts form one
//! operation, which the coordinators execute once.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::probes::Probe;
use stormglass_sim::node::{Lane, NodeId, TimerId};
use stormglass_sim::time::{Instant, Span};

use crate::cluster::Cluster;
use crate::context::Cx;
use crate::message::{ClientRequest, Message, not_to};

const MAIN: Lane = Lane(0);
/// Time without a reply after which a request is retried.
const RETRY_TIMEOUT: Span = Span::millis(300);
/// Delay before retrying after a redirect without a usable leader hint.
const REDIRECT_BACKOFF: Span = Span::millis(50);

/// The request in flight to the coordinators, if any, and its retry state.
#[derive(Clone, Debug)]
pub struct PendingRequest {
    cluster: Arc<Cluster>,
    /// Number of requests of this incarnation so far.
    pub request_count: u32,
    request: Option<Arc<ClientRequest>>,
    /// Index of the coordinator to contact, modulo their number.
    coordinator_index: usize,
    /// Number of consecutive redirects without a reply.
    redirects: usize,
    deadline: Instant,
    timer: Option<TimerId>,
}

/// The result of [`PendingRequest::on_timer`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimerOutcome {
    /// The timer does not belong to this request.
    Unrelated,
    /// The request was sent again, to the next coordinator.
    Retried,
    /// The deadline has passed, and the request was abandoned.
    TimedOut,
    /// A pause has ended while no request was pending.
    PauseEnded,
}

impl PendingRequest {
    /// Creates a client without a pending request. It contacts the first coordinator first.
    pub fn new(cluster: Arc<Cluster>) -> Self {
        PendingRequest {
            cluster,
            request_count: 0,
            request: None,
            coordinator_index: 0,
            redirects: 0,
            deadline: Instant::FAR,
            timer: None,
        }
    }

    /// Whether a reply is awaited.
    pub fn is_busy(&self) -> bool {
        self.request.is_some()
    }

    /// Cancels the retry or pause timer, if one is set.
    pub fn cancel_timer(&mut self, cx: &mut Cx) {
        if let Some(timer) = self.timer.take() {
            cx.cancel_timer(timer);
        }
    }

    /// Replaces the current timer with one that fires `after` from now.
    pub fn reset_timer(&mut self, after: Span, cx: &mut Cx) {
        self.cancel_timer(cx);
        self.timer = Some(cx.set_timer(MAIN, after, 0));
    }

    /// Returns the number of the next request. It includes the incarnation, so that a reply to an
    /// earlier incarnation cannot be mistaken for a reply to this one.
    pub fn next_number(&mut self, cx: &Cx) -> u32 {
        self.request_count += 1;
        cx.incarnation() << 24 | self.request_count
    }

    /// Sends a request, replacing any pending one, and retries it until it is answered or
    /// `deadline` passes.
    pub fn start(&mut self, request: ClientRequest, deadline: Instant, cx: &mut Cx) {
        self.deadline = deadline;
        self.request = Some(Arc::new(request));
        self.send(cx);
    }

    fn send(&mut self, cx: &mut Cx) {
        let Some(request) = &self.request else { return };
        let coordinators: &Vec<NodeId> = &self.cluster.coordinators;
        let to = coordinators[self.coordinator_index % coordinators.len()];
        cx.send(to, Message::ClientRequest(request.clone()));
        self.reset_timer(RETRY_TIMEOUT.min(self.deadline.since(cx.now())), cx);
    }

    /// Retries the request at the next coordinator, or abandons it after its deadline.
    pub fn on_timer(&mut self, timer: TimerId, cx: &mut Cx) -> TimerOutcome {
        if self.timer.take_if(|current| *current == timer).is_none() {
            return TimerOutcome::Unrelated;
        }
        if self.request.is_none() {
            return TimerOutcome::PauseEnded;
        }
        if self.deadline <= cx.now() {
            (self.request, self.redirects) = (None, 0);
            return TimerOutcome::TimedOut;
        }
        cx.probe(Probe::RequestRetried);
        self.coordinator_index += 1;
        self.send(cx);
        TimerOutcome::Retried
    }

    /// Handles a message from a coordinator. Returns the request and its result if this is the
    /// reply.
    pub fn on_message(
        &mut self,
        from: NodeId,
        message: &Message,
        cx: &mut Cx,
    ) -> Option<(Arc<ClientRequest>, Option<u64>)> {
        match *message {
            Message::Answer { number, answer } => {
                let request = self.request.take_if(|asked| asked.number == number)?;
                self.redirects = 0;
                Some((request, answer))
            }
            Message::NotLeader { number, leader } => {
                self.on_redirect(from, number, leader, cx);
                None
            }
            not_to!(client) => None,
        }
    }

    /// Handles a coordinator's reply that it is not the leader: follows its hint at once, or
    /// retries after a delay.
    fn on_redirect(&mut self, from: NodeId, number: u32, leader: Option<NodeId>, cx: &mut Cx) {
        let coordinators = &self.cluster.coordinators;
        let contacted = coordinators[self.coordinator_index % coordinators.len()];
        // Ignore a late redirect for an earlier attempt.
        if contacted != from || self.request.as_ref().is_none_or(|asked| asked.number != number) {
            return cx.probe(Probe::LateRedirect);
        }
        let leader_index = leader.and_then(|to| coordinators.iter().position(|node| *node == to));
        self.redirects += 1;
        // Stale hints can form a cycle, so back off after as many redirects as coordinators.
        match leader_index.filter(|_| !self.redirects.is_multiple_of(coordinators.len())) {
            Some(index) => {
                self.coordinator_index = index;
                self.send(cx);
            }
            None => self.reset_timer(REDIRECT_BACKOFF, cx),
        }
    }
}
