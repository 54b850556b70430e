//! Tests that compare plans and operators with the references.

mod constants;
mod control_runs;
mod expressions;
mod long_inputs;
mod meanings;
mod plans;
mod reach;
mod slices;
mod warned_calls;
