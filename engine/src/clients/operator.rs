//! Clients of the coordinators: operators, and programs that keep something in the metadata.
//!
//! A client has one operation under way at a time.

use alloc::sync::Arc;

use stormglass_sim::node::Event;
use stormglass_sim::time::{Instant, Span};

use super::pending_request::{Asking, Rang};
use crate::cluster::Cluster;
use crate::message::{Ask, Asked, Message};
use crate::observation::{Call, Observation, OperationId};
use crate::protocol::Cx;

/// What a client does.
#[derive(Clone, Debug)]
pub enum Workload {
    /// Reads and changes registers at random, until an instant.
    Registers {
        /// How many there are.
        registers: u16,
        /// The longest pause between two operations.
        pause: Span,
        /// Whether it changes them. One that only reads stays with a leader that cannot commit.
        writes: bool,
        /// When to stop.
        until: Instant,
    },
    /// Carries out a script, each step not before its instant, in order.
    Script(Arc<[ClientStep]>),
}

/// A step of a script.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientStep {
    /// Not before this.
    pub at: Instant,
    /// What is asked.
    pub asked: Asked,
    /// It is given up after so long without an answer; never if absent. It may be done all the
    /// same.
    pub patience: Option<Span>,
}

/// The client process.
#[derive(Clone, Debug)]
pub struct Client {
    work: Workload,
    asking: Asking,
}

impl Client {
    /// A client of this cluster.
    pub fn new(cluster: Arc<Cluster>, work: Workload) -> Self {
        Client { work, asking: Asking::new(cluster) }
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        match event {
            Event::Start => self.rest(cx),
            Event::Timer { timer, .. } => match self.asking.rang(timer, cx) {
                Rang::GivenUp => self.rest(cx),
                Rang::Rested => self.begin(cx),
                Rang::Again | Rang::Other => {}
            },
            Event::Datagram { from, message } => {
                let Some((asked, answer)) = self.asking.answered(from, &message, cx) else {
                    return;
                };
                if let (Asked::Call(..), Some(value)) = (&asked.what, answer) {
                    let operation = OperationId { client: cx.me(), number: asked.number };
                    cx.observe(Observation::Responded { operation, value });
                }
                self.rest(cx);
            }
            _ => {}
        }
    }

    /// Waits until the next operation is due.
    fn rest(&mut self, cx: &mut Cx) {
        // The patience of the last operation must not begin another one.
        self.asking.calm(cx);
        let now = cx.now();
        match &self.work {
            Workload::Registers { until, .. } if now >= *until => {}
            Workload::Registers { pause, .. } => {
                let pause = Span::nanos(cx.below(pause.as_nanos().max(1)));
                self.asking.wake(pause, cx);
            }
            Workload::Script(steps) => {
                if let Some(step) = steps.get(self.asking.number as usize) {
                    self.asking.wake(step.at.since(now), cx);
                }
            }
        }
    }

    /// Begins the next operation.
    fn begin(&mut self, cx: &mut Cx) {
        let mut until = Instant::FAR;
        let what = match &self.work {
            Workload::Registers { registers, writes, .. } => {
                let key = cx.below(u64::from(*registers).max(1)) as u16;
                // Values differ, so that a history has few explanations.
                let value = cx.random() >> 32 | 1;
                let calls = [Call::Read, Call::Read, Call::Set(value), Call::Add(value)];
                let call = calls[cx.below(calls.len() as u64) as usize];
                Asked::Call(key, if *writes { call } else { Call::Read })
            }
            Workload::Script(steps) => {
                let ClientStep { asked, patience, .. } = &steps[self.asking.number as usize];
                until = patience.map_or(Instant::FAR, |patience| cx.now() + patience);
                asked.clone()
            }
        };
        let number = self.asking.next_number(cx);
        if let Asked::Call(key, call) = what {
            let operation = OperationId { client: cx.me(), number };
            cx.observe(Observation::Invoked { operation, key, call });
        }
        self.asking.begin(Ask { number, what }, until, cx);
    }
}
