//! What is known about the plans of Apache Flink, without running them.
//!
//! * [`options`] is the one table of its options, for `SET` and `config.yaml`.
//! * [`unsimulated`] finds the inputs that bear on a result, and have no effect here.
//! * `hazards` are causes in Flink's design by which a sink can differ from what its query means.
//! * `copied_keys` tells the collisions that a query causes from those of its input.
//! * `defects` are known bugs of Flink that a job can meet.
//! * [`stand_ins`] describes the stand-in for each connector.
//! * `excerpt` reduces a script to the text that has an effect.
//! * `growth` tells the limits of each operator's state.

pub use crate::copied_keys::{CopiedKey, copied_keys};
pub use crate::defects::{
    DefectEffect, DefectInput, DefectKind, FlinkDefect, TimedChange, find_defects, fine_times_of,
    flink_defects, stand_ins,
};
pub use crate::excerpt::effective_text;
pub use crate::growth::{StateGrowth, state_growth};
pub use crate::hazards::{
    HazardKind, PlanHazard, auto_commit_interval, explanations, has_moving_start, is_bounded,
    script_hazards, sink_buffer, sink_hazards, starts_at_end,
};

mod copied_keys;
mod defects;
mod excerpt;
mod growth;
mod hazards;
pub mod options;
pub mod unsimulated;
