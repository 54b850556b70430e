//! Clients of the coordinators: cluster operators, and applications that store data in the
//! metadata.
//!
//! A client has at most one operation in flight.

use alloc::sync::Arc;

use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::{ClientOperation, ClientRequest, Message};
use stormglass_cluster::model::command::Answer;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::{Observation, OperationId, RegisterOp};
use stormglass_cluster::services::pending_request::{PendingRequest, TimerOutcome};
use stormglass_sim::node::Event;
use stormglass_sim::time::{Instant, Span};

/// Pause before a failed step is requested again.
const RETRY_PAUSE: Span = Span::millis(300);

/// The operations that a [`Client`] sends.
#[derive(Clone, Debug)]
pub enum Workload {
    /// Reads and writes random registers (integer cells in the coordinators' metadata) until
    /// `until`.
    Registers {
        /// Number of registers to choose from.
        registers: u16,
        /// Maximum pause between two operations.
        pause: Span,
        /// Whether the client also writes. A read-only client stays with a leader that cannot
        /// commit.
        writes: bool,
        /// Time after which no new operation starts.
        until: Instant,
    },
    /// Executes the steps of a script in order, none before its time.
    Script(Arc<[ClientStep]>),
}

/// One request of a scripted client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientStep {
    /// Earliest time at which the step starts.
    pub at: Instant,
    /// The operation to request.
    pub request: ClientOperation,
    /// Time without a reply after which the step is abandoned; `None` retries forever. An abandoned
    /// step may still take effect.
    pub timeout: Option<Span>,
    /// Maximum number of new requests after replies that report a failure.
    pub retries: u32,
}

#[derive(Clone, Copy, Debug)]
struct RunningStep {
    deadline: Instant,
    retries_left: u32,
}

/// A client process, which sends the operations of a [`Workload`] to the coordinators.
#[derive(Clone, Debug)]
pub struct Client {
    workload: Workload,
    pending: PendingRequest,
    finished_steps: usize,
    running: Option<RunningStep>,
}

impl Client {
    /// Creates a client, which begins its workload when it starts.
    pub fn new(cluster: Arc<Cluster>, workload: Workload) -> Self {
        Client { workload, pending: PendingRequest::new(cluster), finished_steps: 0, running: None }
    }

    /// Handles one event from the host: the start, a reply or a timer.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        match event {
            Event::Start => self.schedule_next(cx),
            Event::Timer { timer, .. } => match self.pending.on_timer(timer, cx) {
                TimerOutcome::TimedOut => {
                    cx.detail(&Detail::OperationAbandoned);
                    self.schedule_next(cx);
                }
                TimerOutcome::PauseEnded => self.start_operation(cx),
                TimerOutcome::Retried | TimerOutcome::Unrelated => {}
            },
            Event::Datagram { from, message } => {
                let Some((request, answer)) = self.pending.on_message(from, &message, cx) else {
                    return;
                };
                report_answer(&request, answer, cx);
                match answer {
                    Some(_) => self.schedule_next(cx),
                    None => self.on_failure(cx),
                }
            }
            _ => {}
        }
    }

    fn on_failure(&mut self, cx: &mut Cx) {
        match &mut self.running {
            Some(step) if step.retries_left > 0 && cx.now() + RETRY_PAUSE < step.deadline => {
                step.retries_left -= 1;
                self.pending.reset_timer(RETRY_PAUSE, cx);
            }
            _ => self.schedule_next(cx),
        }
    }

    /// Ends the current operation, and sets the timer for the next one, if there is one.
    fn schedule_next(&mut self, cx: &mut Cx) {
        self.finished_steps += usize::from(self.running.take().is_some());
        // The retry timer of the previous operation must not start another one.
        self.pending.cancel_timer(cx);
        let now = cx.now();
        match &self.workload {
            Workload::Registers { until, .. } if now >= *until => {}
            Workload::Registers { pause, .. } => {
                let pause = Span::nanos(cx.below(pause.as_nanos().max(1)));
                self.pending.reset_timer(pause, cx);
            }
            Workload::Script(steps) => {
                if let Some(step) = steps.get(self.finished_steps) {
                    self.pending.reset_timer(step.at.since(now), cx);
                }
            }
        }
    }

    fn start_operation(&mut self, cx: &mut Cx) {
        let mut deadline = Instant::FAR;
        let request = match &self.workload {
            Workload::Registers { registers, writes, .. } => {
                let key = cx.below(u64::from(*registers).max(1)) as u16;
                // Distinct values leave few possible linearizations of a history.
                let value = cx.random() >> 32 | 1;
                let calls = [
                    RegisterOp::Read,
                    RegisterOp::Read,
                    RegisterOp::Set(value),
                    RegisterOp::Add(value),
                ];
                let call = calls[cx.below(calls.len() as u64) as usize];
                ClientOperation::Call(key, if *writes { call } else { RegisterOp::Read })
            }
            Workload::Script(steps) => {
                let ClientStep { request, timeout, retries, .. } = &steps[self.finished_steps];
                let first_attempt = RunningStep {
                    deadline: timeout.map_or(Instant::FAR, |timeout| cx.now() + timeout),
                    retries_left: *retries,
                };
                deadline = self.running.get_or_insert(first_attempt).deadline;
                request.clone()
            }
        };
        let number = self.pending.next_number(cx);
        if let ClientOperation::Call(key, call) = request {
            let operation = OperationId { client: cx.me(), number };
            cx.observe(Observation::Invoked { operation, key, call });
        } else {
            cx.detail(&Detail::OperationRequested(request.clone()));
        }
        self.pending.start(ClientRequest { number, operation: request }, deadline, cx);
    }
}

/// Reports a reply: for the linearizability checker if it is a register call, and otherwise as a
/// detail of the run.
fn report_answer(request: &ClientRequest, answer: Answer, cx: &mut Cx) {
    if !matches!(request.operation, ClientOperation::Call(..)) {
        cx.detail(&Detail::OperationAnswered { operation: request.operation.clone(), answer });
    } else if let Some(value) = answer {
        let operation = OperationId { client: cx.me(), number: request.number };
        cx.observe(Observation::Responded { operation, value });
    }
}
