//! Tests that compare plans and operators with the references.

mod constants;
mod expressions;
mod long_inputs;
mod meanings;
mod plans;
mod slices;
