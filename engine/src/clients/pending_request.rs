//! A question to the coordinators, one at a time: it is repeated until it has an answer, to the
//! coordinator that is said to lead, else to one after the other. All attempts are one operation,
//! which the coordinators carry out once.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{Lane, NodeId, TimerId};
use stormglass_sim::time::{Instant, Span};

use crate::cluster::Cluster;
use crate::message::{Ask, Message, not_to};
use crate::protocol::Cx;

const MAIN: Lane = Lane(0);
/// An operation that has no answer after this is repeated.
const PATIENCE: Span = Span::millis(300);
/// Who was sent away and not told where waits this long.
const PAUSE: Span = Span::millis(50);

/// What is asked, and how far that has come.
#[derive(Clone, Debug)]
pub(crate) struct Asking {
    cluster: Arc<Cluster>,
    /// Questions of this life so far.
    pub(crate) number: u32,
    asked: Option<Arc<Ask>>,
    /// Which coordinator is asked: its place among them.
    at: usize,
    /// How often in a row it was sent on without an answer.
    hops: usize,
    /// When the question is given up.
    until: Instant,
    timer: Option<TimerId>,
}

/// What a timer meant.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Rang {
    /// It is somebody else's.
    Other,
    /// The question is asked again.
    Again,
    /// The question is given up.
    GivenUp,
    /// Nothing was asked: a pause is over.
    Rested,
}

impl Asking {
    pub(crate) fn new(cluster: Arc<Cluster>) -> Self {
        let (number, asked, timer) = (0, None, None);
        Asking { cluster, number, asked, at: 0, hops: 0, until: Instant::FAR, timer }
    }

    /// Whether an answer is awaited.
    pub(crate) fn is_busy(&self) -> bool {
        self.asked.is_some()
    }

    /// Waits for nothing any more.
    pub(crate) fn calm(&mut self, cx: &mut Cx) {
        if let Some(timer) = self.timer.take() {
            cx.cancel_timer(timer);
        }
    }

    /// Pauses.
    pub(crate) fn wake(&mut self, after: Span, cx: &mut Cx) {
        self.calm(cx);
        self.timer = Some(cx.set_timer(MAIN, after, 0));
    }

    /// The number of the next question. No other life uses it: an answer to one of them must not
    /// pass for this one's.
    pub(crate) fn next_number(&mut self, cx: &Cx) -> u32 {
        self.number += 1;
        cx.incarnation() << 24 | self.number
    }

    /// Asks, until an instant at the latest.
    pub(crate) fn begin(&mut self, ask: Ask, until: Instant, cx: &mut Cx) {
        self.until = until;
        self.asked = Some(Arc::new(ask));
        self.ask(cx);
    }

    fn ask(&mut self, cx: &mut Cx) {
        let Some(asked) = &self.asked else { return };
        let coordinators: &Vec<NodeId> = &self.cluster.coordinators;
        let to = coordinators[self.at % coordinators.len()];
        cx.send(to, Message::Ask(asked.clone()));
        self.wake(PATIENCE.min(self.until.since(cx.now())), cx);
    }

    /// A timer fired.
    pub(crate) fn rang(&mut self, timer: TimerId, cx: &mut Cx) -> Rang {
        if self.timer.take_if(|own| *own == timer).is_none() {
            return Rang::Other;
        }
        if self.asked.is_none() {
            return Rang::Rested;
        }
        if self.until <= cx.now() {
            (self.asked, self.hops) = (None, 0);
            return Rang::GivenUp;
        }
        self.at += 1;
        self.ask(cx);
        Rang::Again
    }

    /// Takes a message of a coordinator: the question, if this is its answer.
    pub(crate) fn answered(
        &mut self,
        from: NodeId,
        message: &Message,
        cx: &mut Cx,
    ) -> Option<(Arc<Ask>, Option<u64>)> {
        match *message {
            Message::Answer { number, answer } => {
                let asked = self.asked.take_if(|asked| asked.number == number)?;
                self.hops = 0;
                Some((asked, answer))
            }
            Message::Elsewhere { number, leader } => {
                self.sent_away(from, number, leader, cx);
                None
            }
            not_to!(client) => None,
        }
    }

    fn sent_away(&mut self, from: NodeId, number: u32, to: Option<NodeId>, cx: &mut Cx) {
        let coordinators = &self.cluster.coordinators;
        let asked = coordinators[self.at % coordinators.len()];
        // A late answer to an attempt that was given up says nothing new.
        if asked != from || self.asked.as_ref().is_none_or(|asked| asked.number != number) {
            return;
        }
        let known = to.and_then(|to| coordinators.iter().position(|node| *node == to));
        self.hops += 1;
        match known.filter(|_| !self.hops.is_multiple_of(coordinators.len())) {
            Some(at) => {
                self.at = at;
                self.ask(cx);
            }
            None => self.wake(PAUSE, cx),
        }
    }
}
