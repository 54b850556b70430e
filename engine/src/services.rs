//! Building blocks of the processes that outlive generations: brokers, stores and the receiver.
//!
//! A [`fence`] refuses old generations, and [`replies`] wait for room in a connection. On disk,
//! [`atomic_replace`] swaps a file as a whole, `durable_value` keeps one value in such a file, a
//! `journal` appends entries, and [`read_retry`] repeats a read that returned damaged bytes.

pub mod atomic_replace;
#[doc(hidden)]
pub mod bugs;
pub mod directory;
pub(crate) mod durable_value;
pub mod fence;
pub(crate) mod journal;
pub mod read_retry;
pub mod replies;
