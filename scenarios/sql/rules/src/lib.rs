//! Static analysis of Flink SQL jobs: options, hazards, known defects and state growth.
//!
//! * [`options`] is the single table of Flink's options, for `SET` and `config.yaml`.
//! * [`unsimulated`] finds settings that affect Flink's result but are not simulated.
//! * `hazards` are causes in Flink's design by which a sink can differ from the batch result of its
//!   query.
//! * `copied_keys` separates key collisions that a query causes from those in its input.
//! * `defects` are known Flink bugs that a job can trigger.
//! * [`stubs`] describes the stub for each connector.
//! * `excerpt` reduces a script to the text that has an effect.
//! * `growth` derives the bounds of each operator's state.
//! * `null_causes` finds the steps that can make a column null.

pub use crate::copied_keys::{CopiedKey, copied_keys};
pub use crate::defects::{
    DefectEffect, DefectInput, DefectKind, FlinkDefect, TimedChange, find_defects, find_kinds,
    fine_times_of, flink_defects, stubs,
};
pub use crate::excerpt::effective_text;
pub use crate::growth::{StateGrowth, state_growth};
pub use crate::hazards::{
    HazardKind, PlanHazard, auto_commit_interval, explanations, has_moving_start, is_bounded,
    script_hazards, sink_buffer, sink_hazards, starts_at_end,
};
pub use crate::null_causes::NullCauses;

mod copied_keys;
mod defects;
mod excerpt;
mod growth;
mod hazards;
mod null_causes;
pub mod options;
pub mod unsimulated;
