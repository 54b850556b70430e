//! Tests that compare plans and operators with the references.

mod batch_results;
mod constants;
mod control_runs;
mod expressions;
mod long_inputs;
mod plans;
mod reach;
mod slices;
mod warned_calls;
