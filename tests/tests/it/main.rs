//! Tests of whole clusters and of the source tree, in one binary so that the crates are linked only
//! once.

mod cluster;
mod connectors;
mod determinism;
mod exactly_once;
mod failures;
mod faults;
mod generated;
mod operators;
mod planted_bugs;
mod recovery;
mod sql;
mod state;
mod tidy;
mod verdict;
