//! Bolts whose code, state and timers are in another process, such as an operator chain of Flink.
//!
//! That process is called the *host*. The task passes each input to it as a [`HostedCall`], and
//! applies the effects that it returns. The effects are recorded for the oracle, which checks
//! channels, checkpoints and sinks as for any other bolt. A hosted bolt requires aligned
//! checkpoints.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;

use smol_str::SmolStr;

use crate::ids::{CheckpointId, Generation, TaskId};
use crate::state::cell::{Cell, CellKind};
use crate::value::{Value, fingerprint};

/// The last snapshot of the host, as an opaque value.
pub const HOSTED_STATE: Cell = Cell::new(0, "snapshot", CellKind::Broadcast);

/// An event that a task forwards to its host.
#[derive(Clone, Debug)]
pub enum HostedInput {
    /// The first call of an attempt, with the restored [`HOSTED_STATE`].
    Start(Option<Value>),
    /// A tuple has arrived.
    Tuple {
        /// Index of the subscription on which the tuple arrived.
        input: usize,
        /// The task that emitted the tuple.
        from: TaskId,
        /// The tuple's values.
        values: Vec<Value>,
    },
    /// The time that the host requested in [`HostedEffects::timer`] has been reached.
    Timer,
    /// All barriers of this checkpoint have arrived, so the host must take a snapshot. The task
    /// forwards the barrier after the tuples that this call emits.
    Snapshot(CheckpointId),
    /// Notification that a checkpoint has completed.
    Completed(CheckpointId),
    /// Notification that a checkpoint was aborted.
    Aborted(CheckpointId),
}

/// One call from a task to its host, with a slot for the result.
#[derive(Debug)]
pub struct HostedCall {
    /// The calling task.
    pub task: TaskId,
    /// Generation in which the task runs.
    pub generation: Generation,
    /// Wall clock of the machine in milliseconds.
    pub now: i64,
    /// A random number from the simulation, drawn for each call, that seeds the host's randomness.
    pub seed: u64,
    /// The event to process.
    pub input: HostedInput,
    /// Set by the host. An error fails the task.
    pub answer: Result<Arc<HostedEffects>, String>,
}

/// The result of a [`HostedCall`], which the task applies.
#[derive(Clone, Debug, Default)]
pub struct HostedEffects {
    /// Tuples to emit, in order.
    pub emitted: Vec<HostedTuple>,
    /// The new [`HOSTED_STATE`]; `None` leaves it unchanged.
    pub state: Option<Value>,
    /// Wall clock in milliseconds at which the host needs a [`HostedInput::Timer`].
    pub timer: Option<i64>,
}

/// A tuple that the host has emitted and already routed.
#[derive(Clone, Debug)]
pub struct HostedTuple {
    /// Name of the direct stream.
    pub stream: SmolStr,
    /// The receiving task.
    pub to: TaskId,
    /// The tuple's values.
    pub values: Vec<Value>,
}

impl HostedEffects {
    /// Returns the fingerprint of the tuples and the state, which is recorded for the oracle.
    pub fn fingerprint(&self) -> u64 {
        self.emitted.iter().fold(fingerprint(self.state.as_slice()), |before, tuple| {
            fingerprint(&[
                Value::Int(before as i64),
                Value::Str(tuple.stream.clone()),
                Value::Int(tuple.to.0.into()),
                Value::Int(fingerprint(&tuple.values) as i64),
            ])
        })
    }
}

/// The host's description of a component. The type is erased because hosts depend on this crate.
pub type HostBinding = Arc<dyn Any + Send + Sync>;
