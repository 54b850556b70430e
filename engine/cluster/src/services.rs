//! Building blocks of the processes that outlive generations: brokers, stores and the receiver.
//!
//! * Network: a [`fence`] refuses old generations, and [`replies`] wait for room in a connection.
//!   A [`link`] is an outgoing connection, and a [`pending_request`] seeks the leading coordinator.
//! * Disk: [`atomic_replace`] swaps a file as a whole, `durable_value` keeps one value in such a
//!   file, a `journal` appends entries, and [`read_retry`] repeats a read that returned damaged
//!   bytes. A [`directory`] confines the files of a process.

pub mod atomic_replace;
#[doc(hidden)]
pub mod bugs;
pub mod directory;
pub mod durable_value;
pub mod fence;
pub mod journal;
pub mod link;
pub mod locks;
pub mod pending_request;
pub mod read_retry;
pub mod replies;
