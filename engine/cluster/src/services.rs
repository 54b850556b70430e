//! Building blocks for the server side of a service, such as a broker, a store or the sink system.
//!
//! * Network: a [`fence`] rejects old generations, and [`replies`] queues messages while a
//!   connection is full. A [`link`] is an outgoing connection, and a [`pending_request`] is retried
//!   until the leading coordinator answers.
//! * Disk: [`atomic_replace`] replaces a file atomically, [`durable_value`] keeps one value in such
//!   a file, a [`journal`] is a write-ahead log, and [`read_retry`] repeats a read that returned
//!   corrupt bytes. [`directory`] confines the files of a process.
//! * Sharing: [`locks`] coordinates jobs that use the same service.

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
