//! Tests of single engine processes, hosted outside the simulated cluster. They form one binary,
//! because each binary takes seconds to link.

mod alignment;
mod derives;
mod dialogues;
mod host;
mod raft;
mod raft_host;
mod raft_recovery;
#[expect(clippy::disallowed_methods, reason = "stored texts are files")]
mod stored;
mod unaligned;
