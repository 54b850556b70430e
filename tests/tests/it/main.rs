//! Tests of whole clusters and of the source tree, in one binary so that the crates are linked only
//! once.

use stormglass_allocator as _;

mod cluster;
mod connectors;
mod determinism;
mod exactly_once;
mod failures;
mod faults;
mod generated;
mod operators;
mod recovery;
mod sql;
mod state;
#[path = "../../../engine/tests/it/stored.rs"]
mod stored;
mod tidy;
mod verdict;
