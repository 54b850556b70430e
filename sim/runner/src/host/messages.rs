//! The message type and the watcher through which a user's protocol runs on the simulator.
//!
//! A *host* is the interface through which a user's process acts, and the *driver* is the loop that
//! steps the world and injects faults.

use std::any::Any;
use std::cell::Cell;
use std::convert::Infallible;
use std::fmt::{self, Debug};

use stormglass_sim::hash::Mixer;
use stormglass_sim::node::{Message, NoName, Observation, ObservationOf, Process, Protocol};
use stormglass_sim::watch::{Stamp, Watch, Watcher};

use crate::host::recorder::Reporter;

/// Assumed size of a user's message on the wire, in bytes.
const MESSAGE_BYTES: u64 = 100;

/// A protocol's message type: any plain data with `#[derive(Clone, Debug)]`. Reports show its
/// `Debug` output.
pub trait UserMessage: Clone + Debug + Send + Sync + 'static {}

impl<M: Clone + Debug + Send + Sync + 'static> UserMessage for M {}

/// A message of the simulator: a user's datagram, stream data, a command, or a host's signal to
/// itself.
#[derive(Clone)]
pub(crate) enum Wire<M> {
    /// A message with its number in the run.
    User(u64, M),
    Bytes(Box<[u8]>),
    Command(Box<str>),
    /// Signals that the checks and journal entries of the event with this number are due. They were
    /// delayed until its handler's blocking disk operations had finished.
    Due(u64),
}

/// The causal log takes the first word as the name of a message.
impl<M: Debug> Debug for Wire<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wire::User(_, message) => message.fmt(f),
            _ => f.write_str("bytes"),
        }
    }
}

impl<M: UserMessage> Message for Wire<M> {
    fn wire_size(&self) -> u64 {
        if let Wire::Bytes(bytes) = self { bytes.len() as u64 } else { MESSAGE_BYTES }
    }

    fn digest(&self, into: &mut Mixer) {
        match self {
            Wire::User(number, _) => into.word(*number),
            other => into.word(other.wire_size()),
        }
    }
}

impl<M: UserMessage> Protocol for Wire<M> {
    type Message = Self;
    type Observation = Yield;
    type Probe = NoName;
    type PlantedBug = NoName;
    type BuggifyPoint = NoName;
    type Site = NoName;
    type Image = Infallible;
}

/// An observation that returns control to the driver after the handler.
#[derive(Clone, Debug)]
pub(crate) struct Yield;

impl Observation for Yield {
    fn digest(&self, _: &mut Mixer) {}
}

/// Yields on request, and tells a host the true time.
pub(crate) struct HostWatcher;

impl<P: Process> Watcher<P> for HostWatcher {
    fn on_observation(&mut self, _: Stamp, _: &ObservationOf<P>) -> Watch {
        Watch::Yield
    }

    fn on_detail(&mut self, at: Stamp, detail: &dyn Any) {
        // A host asks for the true time by passing a cell, which is filled in here.
        if let Some(answer) = detail.downcast_ref::<Cell<Reporter>>() {
            answer.set(Reporter {
                at: at.time,
                process: at.node.machine.0.into(),
                event: at.event,
            });
        }
    }
}
