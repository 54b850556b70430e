//! Acking without state commits, as with Storm's ordinary bolts: a record is replayed until its
//! tuple tree is complete. State lives only in the task's memory, so only tasks whose worker
//! survives keep it.
//!
//! With `recovery = "replay"`, all tasks of a new generation start empty, and sources rewind to
//! some time before their committed offsets. The replayed records rebuild the bolts' state. Storm's
//! windowed bolts and Kafka consumers that seek back do this. It suits state that depends only on
//! recent records.
//!
//! The task half is that of stateful bolts, without state versions.

use stormglass_sim::time::Span;

use crate::coordinator::bugs;
use crate::coordinator::env::{Env, TimerKind};
use crate::recovery::interface::{CoordinatorAction, CoordinatorRecovery};

const REPLACE_TIMER: u64 = TimerKind::Covered.token();

/// Coordinator half of the mechanisms in which the coordinator commits nothing.
#[derive(Clone, Debug)]
pub(crate) struct NoCommits;

impl CoordinatorRecovery for NoCommits {
    /// A generation can be replaced at any time.
    fn request_checkpoint(&mut self, env: &mut Env) {
        if !env.cx.bug(bugs::RESCALE_AWAITS_CHECKPOINT) {
            env.set_timer(Span::ZERO, REPLACE_TIMER);
        }
    }
    fn on_timer(&mut self, token: u64, _: &mut Env) -> CoordinatorAction {
        if token == REPLACE_TIMER {
            CoordinatorAction::CheckpointCompleted
        } else {
            CoordinatorAction::Nothing
        }
    }
}
