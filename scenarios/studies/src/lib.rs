//! Studies: analyses that take many runs.
//!
//! * A [`campaign`] runs many seeds. A [`failure`] is saved, shrunk and explained.
//! * [`lineage`]: where did a record go, and where did a row come from?
//! * [`sweep`]: how do the metrics change over a grid of settings, or among variants with the same
//!   faults?
//! * [`failover`]: how long does a job need to recover from the loss of a worker?
//! * [`trade_off`]: how do overhead and recovery time depend on the checkpoint interval?
//! * [`advise`]: which are the cheapest settings that meet goals for recovery time and latency?
//! * [`calibrate`]: do simulated failures match measured ones?
//! * [`planted_bugs`]: which scenario and which invariant catch each planted bug?
//!
//! **Invariant:** a result does not depend on the number of threads. Nothing here prints, or reads
//! the machine's clock or files.

#![warn(missing_docs)]

pub mod advise;
pub mod calibrate;
pub mod campaign;
pub mod failover;
pub mod failure;
pub mod lineage;
pub mod planted_bugs;
pub mod sweep;
pub mod trade_off;
