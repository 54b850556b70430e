//! Acking without commits, as Storm's plain bolts use it: a record is read again until its tree is
//! complete. State lasts as long as its task; tasks whose worker lives continue with theirs.
//!
//! With `recovery = "replay"` all tasks of a new generation start empty, and sources begin a while
//! before their committed positions: the records of that time give bolts their state back. Storm's
//! windowed bolts and Kafka consumers that seek back do this. It fits state that forgets.
//!
//! The tasks' half is that of stateful bolts, without versions.

use alloc::boxed::Box;

use stormglass_sim::time::Span;

use crate::coordinator::env::{Env, TimerKind};
use crate::coordinator::metadata::Applied;
use crate::message::Message;
use crate::model::command::Request;
use crate::recovery::interface::{Coordination, Then};

const COVERED: u64 = TimerKind::Covered.token();

/// The coordinator's half: there is nothing to commit.
#[derive(Clone, Debug)]
pub(crate) struct NoCommits;

impl Coordination for NoCommits {
    fn copy(&self) -> Box<dyn Coordination> {
        Box::new(NoCommits)
    }
    fn started(&mut self, _: &mut Env) {}
    /// A generation can be replaced at any time.
    fn hurry(&mut self, env: &mut Env) {
        env.timer(Span::ZERO, COVERED);
    }
    fn resume(&mut self, _: Then, _: &mut Env) {}
    fn message(&mut self, _: Message, _: &mut Env) -> Then {
        Then::Nothing
    }
    fn timer(&mut self, token: u64, _: &mut Env) -> Then {
        if token == COVERED { Then::Covered } else { Then::Nothing }
    }
    fn applied(&mut self, _: &Request, _: &Applied, _: &mut Env) -> Then {
        Then::Nothing
    }
}
