//! The envelope that carries all connector messages, whatever the type of their body.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::{Any, TypeId};
use core::fmt;

use stormglass_api::codec::{Encode, Sink};
use stormglass_api::ids::{Generation, TaskId};
use stormglass_sim::hash::Mixer;
use stormglass_sim::node::Lane;

/// A request or a reply of a connector. Its fields are part of the run's digest.
pub trait MessageBody: Encode + Any + fmt::Debug + Send + Sync {
    /// Returns the simulated size on the wire in bytes, without headers. The default is 24.
    fn size(&self) -> u64 {
        24
    }
}

/// A liveness probe: a datagram from a worker to an unresponsive process, which echoes it.
#[derive(Debug, Encode)]
pub struct Ping;

impl MessageBody for Ping {}

/// Identifies the client that sent a request. The reply carries the same id, which routes it to the
/// task's thread.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode)]
pub struct ClientId {
    /// The task that owns the client.
    pub task: TaskId,
    /// Generation of the task. A worker drops replies for any other generation.
    pub generation: Generation,
    /// Thread that handles replies.
    pub lane: Lane,
    /// Whether this is the task's client of its changelog, which has connections of its own.
    pub is_changelog: bool,
}

impl ClientId {
    /// The client in messages between services.
    pub const SERVICE: ClientId =
        ClientId { task: TaskId(0), generation: Generation(0), lane: Lane(0), is_changelog: false };
}

/// A [`MessageBody`] with the client that it comes from or goes to.
pub struct Envelope<B: ?Sized = dyn AnyBody> {
    /// The sender of a request, or the receiver of a reply.
    pub client: ClientId,
    /// Thread of the receiving process.
    pub(super) lane: Lane,
    /// Lets a receiver rule out a type without a virtual call.
    body_type: TypeId,
    body: B,
}

/// The part of [`MessageBody`] that works behind a trait object.
#[doc(hidden)]
pub trait AnyBody: Any + fmt::Debug + Send + Sync {
    fn wire_size(&self) -> u64;
    fn fingerprint(&self) -> u64;
    fn write(&self, out: &mut Vec<u8>);
}

impl<T: MessageBody> AnyBody for T {
    fn wire_size(&self) -> u64 {
        self.size()
    }
    fn fingerprint(&self) -> u64 {
        let mut mixer = Mixer::new();
        self.digest(&mut mixer);
        mixer.finish64()
    }
    fn write(&self, out: &mut Vec<u8>) {
        self.put(out);
    }
}

impl Envelope {
    /// Wraps `body` for delivery on the thread `lane` of the receiving process.
    pub fn new<T: MessageBody>(client: ClientId, lane: Lane, body: T) -> Arc<Self> {
        Arc::new(Envelope::<T> { client, lane, body_type: TypeId::of::<T>(), body })
    }

    /// Returns the body, or `None` if it is not a `T`.
    pub fn body<T: MessageBody>(&self) -> Option<&T> {
        (self.body_type == TypeId::of::<T>()).then_some(&self.body as &dyn Any)?.downcast_ref()
    }

    pub(super) fn size(&self) -> u64 {
        self.body.wire_size()
    }
}

/// Prints the body first, because explanations name a message after the start of this text.
impl fmt::Debug for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}, {:?}", &self.body, self.client)
    }
}

impl Encode for Envelope {
    #[inline]
    fn put(&self, to: &mut impl Sink) {
        self.client.put(to);
        to.bulk(|| self.body.fingerprint(), |out| self.body.write(out));
    }
}
