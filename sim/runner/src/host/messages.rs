//! The simulator's messages and watcher for a user's protocol.

use std::any::Any;
use std::cell::Cell;
use std::convert::Infallible;
use std::fmt::{self, Debug};

use stormglass_sim::hash::Mixer;
use stormglass_sim::node::{Message, NoName, Observation, ObservationOf, Process, Protocol};
use stormglass_sim::watch::{Stamp, Watch, Watcher};

use crate::host::recorder::Reporter;

/// Size of a user's message for a network card, in bytes.
const MESSAGE_BYTES: u64 = 100;

/// Any type of plain data with `#[derive(Clone, Debug)]`. Reports show its debug text.
pub trait UserMessage: Clone + Debug + Send + Sync + 'static {}

impl<M: Clone + Debug + Send + Sync + 'static> UserMessage for M {}

#[derive(Clone)]
pub(crate) enum Wire<M> {
    /// A message with its number in the run.
    User(u64, M),
    Bytes(Box<[u8]>),
    Command(Box<str>),
    /// The reports that the handler of this event has left on a lane are due.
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
    type RareEvent = NoName;
    type Site = NoName;
    type Image = Infallible;
}

/// Returns control to the run after the handler.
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
        if let Some(answer) = detail.downcast_ref::<Cell<Reporter>>() {
            answer.set(Reporter {
                at: at.time,
                process: at.node.machine.0.into(),
                event: at.event,
            });
        }
    }
}
