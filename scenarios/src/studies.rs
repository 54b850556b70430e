//! Studies: questions that take many runs to answer.
//!
//! * [`sweep`]: how do the metrics change over a grid of settings?
//! * [`compare`]: how do variants differ under the same faults?
//! * [`advise`]: which checkpoint interval and heartbeat timeout suit a cluster?
//! * [`calibrate`]: do simulated failures match measured ones?
//! * [`planted_bugs`]: do the checkers catch every planted bug?

pub mod advise;
pub mod calibrate;
pub mod compare;
pub mod planted_bugs;
pub mod sweep;
