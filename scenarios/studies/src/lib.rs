//! Questions that take many runs to answer.
//!
//! * A [`campaign`] tries seeds. A [`failure`] is saved, shrunk and explained.
//! * [`lineage`]: where did a record go, and where did a row come from?
//! * [`sweep`]: how do the metrics change over a grid of settings, or among variants with the same
//!   faults?
//! * [`failover`]: how long does a job need to recover from the loss of a worker?
//! * [`trade_off`]: what does each checkpoint interval cost a job, and how long is its recovery?
//! * [`advise`]: which are the cheapest settings that meet goals for recovery time and latency?
//! * [`calibrate`]: do simulated failures match measured ones?
//! * [`planted_bugs`]: which scenario and which invariant catch each planted bug?
//!
//! **Invariant:** a result does not depend on the number of threads. Nothing here prints, or reads
//! the machine's clock or files.

pub mod advise;
pub mod calibrate;
pub mod campaign;
pub mod failover;
pub mod failure;
pub mod lineage;
pub mod planted_bugs;
pub mod sweep;
pub mod trade_off;
