//! A deterministic simulator for sans-I/O protocols.
//!
//! A [`Process`](node::Process) reacts to events and acts only through its
//! [`Context`](node::Context); a [`World`](world::World) hosts many of them on simulated machines.
//! The simulator guarantees:
//!
//! * **A run is a pure function** of its seed, the booted processes and the injected faults. It has
//!   the same trace and [`Digest`](hash::Digest) on any machine, in debug and release builds.
//! * **A run is a value.** A world can be cloned between any two events, and both copies continue
//!   identically. A [`fork`](world::World::fork) shares the history but draws new random numbers.
//! * **Faults have exact timing.** Each effect of a handler has its own instant. A crash loses the
//!   effects that are not issued yet, a power loss leaves the disk as it was at that instant, and a
//!   cut link affects the messages in flight.
//! * **Random draws are keyed** by purpose, owner and number, so an extra draw changes no other.
//! * **Cost is proportional to activity.** There are no ticks and no events for finished work or
//!   transport acknowledgements. Delivered and cancelled events use no memory.
//!
//! The crate knows nothing about stream processing or the protocols that it hosts.
//!
//! # Example
//!
//! A counter that survives a power loss: a client repeats "add one" until it is acknowledged; the
//! server acknowledges when the new count is durable, and reads it from its disk when it starts.
//!
//! ```
//! use stormglass_sim::fault::Fault;
//! use stormglass_sim::hash::Mixer;
//! use stormglass_sim::machine::MachineSpec;
//! use stormglass_sim::net::NetworkSpec;
//! use stormglass_sim::node::*;
//! use stormglass_sim::payload::Payload;
//! use stormglass_sim::time::{Instant, Span};
//! use stormglass_sim::world::{Ended, World};
//!
//! const SERVER: NodeId = NodeId::new(0, 80);
//! const CLIENT: NodeId = NodeId::new(1, 0);
//!
//! /// "Make it n", and "it is n".
//! #[derive(Clone, Debug)]
//! struct Count(u64);
//! impl Message for Count {
//!     fn wire_size(&self) -> u64 { 32 }
//!     fn digest(&self, into: &mut Mixer) { into.word(self.0) }
//! }
//! #[derive(Clone, Debug)]
//! struct Acknowledged(u64);
//! impl Observation for Acknowledged {
//!     fn digest(&self, into: &mut Mixer) { into.word(self.0) }
//! }
//!
//! #[derive(Clone, Debug)]
//! enum Counter {
//!     Server { count: u64, ready: bool, waiting: Vec<(DiskTicket, NodeId, u64)> },
//!     Client { acknowledged: u64 },
//! }
//!
//! impl Protocol for Counter {
//!     type Message = Count;
//!     type Observation = Acknowledged;
//!     type Probe = NoName;
//!     type PlantedBug = NoName;
//!     type BuggifyPoint = NoName;
//!     type Site = NoName;
//!     type Image = Self;
//! }
//!
//! impl Process for Counter {
//!     type Protocol = Self;
//!
//!     fn on_event(&mut self, lane: Lane, event: Event<Count>, cx: &mut dyn Context<Self>) {
//!         match (self, event) {
//!             (Counter::Server { .. }, Event::Start) => {
//!                 cx.disk(lane, DiskOp::Read { file: "count".into() });
//!             }
//!             (Counter::Server { count, ready, waiting }, Event::Disk { ticket, result }) => {
//!                 if let Ok(DiskReply::Data(data)) = &result {
//!                     *count = u64::from_le_bytes(data.bytes().try_into().unwrap());
//!                 }
//!                 *ready = true;
//!                 waiting.retain(|(synced, client, n)| {
//!                     if *synced == ticket && result.is_ok() {
//!                         cx.send(*client, Count(*n));
//!                     }
//!                     *synced != ticket
//!                 });
//!             }
//!             (Counter::Server { count, ready, waiting }, Event::Datagram { from, message }) => {
//!                 let fits = (*count..=*count + 1).contains(&message.0);
//!                 if !*ready || !fits {
//!                     return; // not read yet, or long answered
//!                 }
//!                 *count = message.0;
//!                 // write elsewhere, make that durable, then put it in place
//!                 let data = Payload::new(count.to_le_bytes());
//!                 cx.disk(lane, DiskOp::Write { file: "new".into(), data });
//!                 cx.disk(lane, DiskOp::Sync { file: "new".into() });
//!                 cx.disk(lane, DiskOp::Rename { from: "new".into(), to: "count".into() });
//!                 waiting.push((cx.disk(lane, DiskOp::SyncDir), from, *count));
//!             }
//!             (Counter::Client { acknowledged }, event) => {
//!                 if let Event::Datagram { message: Count(n), .. } = event {
//!                     if n != *acknowledged + 1 {
//!                         return; // the answer to a repetition
//!                     }
//!                     *acknowledged = n;
//!                     cx.observe(Acknowledged(n));
//!                 } else {
//!                     cx.set_timer(lane, Span::millis(20), 0); // repeat what is not answered
//!                 }
//!                 cx.send(SERVER, Count(*acknowledged + 1));
//!             }
//!             _ => {}
//!         }
//!     }
//! }
//!
//! let network = NetworkSpec { loss_ppm: 50_000, ..NetworkSpec::default() };
//! let mut world = World::new(7, network, ());
//! world.add_machine(MachineSpec::default());
//! world.add_machine(MachineSpec::default());
//! world.boot(SERVER, Counter::Server { count: 0, ready: false, waiting: vec![] });
//! world.boot(CLIENT, Counter::Client { acknowledged: 0 });
//! world.run_until(Instant(1_000_000_000));
//!
//! let acknowledged = |world: &World<Counter, ()>| match world.process(CLIENT) {
//!     Some(Counter::Client { acknowledged }) => *acknowledged,
//!     _ => unreachable!("the client never crashes"),
//! };
//! let before = acknowledged(&world);
//! assert!(before > 100, "{before}");
//!
//! // In twenty futures the power fails, and what was acknowledged is still there.
//! for future in 0..20 {
//!     let mut world = world.fork(future);
//!     world.run_until(Instant(1_000_000_000 + future * 137_000));
//!     let before = acknowledged(&world);
//!     world.inject(&Fault::CrashMachine { machine: SERVER.machine }).unwrap();
//!     world.inject(&Fault::StartMachine { machine: SERVER.machine }).unwrap();
//!     assert_eq!(world.run_until(Instant(2_000_000_000)), Ended::Reached);
//!     assert_eq!(world.incarnation(SERVER), 2);
//!     assert!(acknowledged(&world) > before + 100);
//! }
//! ```
//!
//! # The modules, in reading order
//!
//! * [`time`], [`hash`], [`payload`]: virtual time in nanoseconds, a stable hash function,
//!   immutable byte buffers. [`sorted`]: small ordered maps and sets that are cheap to clone.
//! * [`units`], [`settings`](mod@settings): quantities with units; structs whose fields can be
//!   parsed, printed and described. [`limits`](mod@limits): what a user's input may not exceed.
//! * [`draw`]: random streams for plans and inputs, which are generated before a run; also the
//!   random draws of a run.
//! * [`node`]: the interface of processes, and all that an engine imports. **Invariant:** it does
//!   not depend on the world, and does not draw, store or schedule anything.
//! * [`watch`]: receivers of observations. [`fault`]: the faults that can be injected, as data.
//! * [`machine`], [`net`]: cores, clocks, links, link impairments and connections.
//!   `shared_server`: threads and locks that the processes of a machine have in common.
//! * [`world`]: hosts processes, steps, clones and injects faults. It consists of the kernel
//!   (events and processes), the event queue, the context (one handler), datagrams, the transport
//!   (connections) and fault injection. It records intermediate digests and the causes of each
//!   event, and finds the first point at which two runs differ.
//! * Private: `disk` (device, files, contents and disk faults).

#![warn(missing_docs)]
#![no_std]
extern crate alloc;
// Derived code refers to this crate by name.
extern crate self as stormglass_sim;
#[cfg(test)]
extern crate std;

mod disk;
pub mod draw;
pub mod fault;
pub mod hash;
pub mod limits;
pub mod machine;
pub mod net;
pub mod node;
pub mod payload;
pub mod settings;
mod shared_server;
pub mod sorted;
pub mod time;
pub mod units;
pub mod watch;
pub mod world;
