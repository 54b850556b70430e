//! Raft tests in which messages, disks and time are advanced by hand.
//!
//! `paper` checks statements of the Raft thesis. The files in `raft/dialogues/` list the expected
//! behaviour in specific situations (`script` has the syntax).
//! Randomized invariant tests are in `tests/raft-faults`.

mod lab;

mod paper;

mod script;

use crate::dialogues::play_folder;

#[test]
fn replicas_do_what_the_dialogues_say() {
    assert!(play_folder("raft/dialogues", script::play) >= 35, "the dialogues are there");
}
