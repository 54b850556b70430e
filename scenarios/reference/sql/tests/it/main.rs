//! Tests that compare plans and operators with the references.

mod expressions;
mod long_inputs;
mod plans;
mod slices;
