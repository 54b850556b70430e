//! Access to the state of other components from inside the topology.
//!
//! Only the task that owns a key changes its state. Other tasks send it requests:
//!
//! - **Writes** ([`BoltContext::write`]) are tuples on a dedicated stream from the writer to the
//!   owner, so barriers, acks and replays cover them like any other tuple. With checkpoints each
//!   write counts exactly once, and a task's writes to a key are applied in order. The owner must
//!   be downstream of the writer, because a topology has no cycles.
//! - **Reads** ([`BoltContext::read`]) see the current state. Before a bolt executes a tuple, the
//!   engine queries the owners of the keys that the bolt has declared
//!   ([`Declarer::reads`](crate::topology::stream::Declarer::reads)), and the tuple waits for the
//!   replies. Any component with keyed state can be read, even one downstream of the reader.
//!
//! **Consistency:** a read sees at least everything that the owner had executed when the tuple
//! arrived, and so everything that caused the tuple. A task's reads of a key are monotonic. The
//! task's own writes may still be in flight. A value that was read may be rolled back: if the job
//! restarts, owner and reader return to the last checkpoint, in which the reader may already have
//! seen updates that the owner executes again.
//!
//! **Errors:** there are none to handle. A read is retried if the owner does not reply or is not
//! ready. If the owner has failed, the job restarts and the tuple is replayed. Only replies from
//! the same generation are accepted.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use smol_str::SmolStr;

use crate::component::{Bolt, BoltContext, ComponentError, LookupRequest, Outcome, StateWrite};
use crate::ids::{ComponentId, TaskId};
use crate::state::cell::Cell;
use crate::time::Timer;
use crate::topology::stream::{Declarer, WRITE_STREAM_PREFIX};
use crate::tuple::Tuple;

/// State of another component that a bolt reads.
#[derive(Clone, Debug)]
pub struct ForeignRead {
    /// Owner of the state.
    pub component: ComponentId,
    /// Name of the owner.
    pub name: SmolStr,
    /// Positions of the key fields, per input of the reading bolt; empty if the tuples of that
    /// input read nothing.
    pub keys: Vec<Vec<u16>>,
}

/// Wrapper of a bolt whose state other components write. Dispatches their writes to
/// [`Bolt::on_write`].
#[derive(Clone, Debug)]
pub(crate) struct StateWriteAdapter {
    pub(crate) bolt: Box<dyn Bolt>,
    /// Keyed states of the bolt, by slot.
    pub(crate) states: Vec<Cell>,
}

impl Bolt for StateWriteAdapter {
    fn declare(&self, declarer: &mut Declarer) {
        self.bolt.declare(declarer);
    }
    fn prepare(&mut self, task: TaskId) {
        self.bolt.prepare(task);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if !tuple.stream.starts_with(WRITE_STREAM_PREFIX) {
            return self.bolt.execute(tuple, cx);
        }
        let [key @ .., slot, value] = tuple.values else { return Ok(()) };
        let slot = slot.as_int().and_then(|slot| usize::try_from(slot).ok());
        match slot.and_then(|slot| self.states.get(slot)) {
            Some(state) => self.bolt.on_write(&StateWrite { key, state, value }, cx),
            None => Err(ComponentError(format!(
                "another component wrote an undeclared state (declared states: {})",
                self.states.len()
            ))),
        }
    }
    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.bolt.on_timer(timer, cx)
    }
    fn on_tick(&mut self, cx: &mut dyn BoltContext) -> Outcome {
        self.bolt.on_tick(cx)
    }
    fn on_start(&mut self, cx: &mut dyn BoltContext) -> Outcome {
        self.bolt.on_start(cx)
    }
    fn request(&mut self, tuple: &Tuple<'_>) -> Option<LookupRequest> {
        if tuple.stream.starts_with(WRITE_STREAM_PREFIX) { None } else { self.bolt.request(tuple) }
    }
}
