//! Tests of the checker with hand-written histories. Each history violates one invariant in its
//! last step, and none before.

use stormglass_cluster::raft::{
    Entry, EntryBody, Index, Membership, RaftDurableState, RaftPoint, RaftSnapshot,
};

use super::*;

fn id(number: u16) -> ReplicaId {
    ReplicaId(number)
}

fn entry(index: u64, term: u32, word: &str) -> Entry {
    let body =
        if word.is_empty() { EntryBody::Blank } else { EntryBody::Command(word.as_bytes().into()) };
    Entry { index: Index(index), term: Term(term), body }
}

fn membership_of(voters: &[u16], outgoing: &[u16]) -> Membership {
    let some = |ids: &[u16]| ids.iter().copied().map(ReplicaId).collect();
    Membership { voters: some(voters), outgoing: some(outgoing), learners: Vec::new() }
}

fn change(index: u64, term: u32, to: Membership) -> Entry {
    Entry { index: Index(index), term: Term(term), body: EntryBody::Membership(to.into()) }
}

/// Hand-written history of three replicas, fed to a checker.
struct TestHistory(RaftChecker);

impl TestHistory {
    fn vote(&mut self, voter: u16, term: u32, to: u16) -> StepResult {
        self.0.on_durable_hard_state(id(voter), Term(term), Some(id(to)))?;
        self.0.on_vote_sent(id(voter), Term(term), id(to))
    }
    fn elect(&mut self, leader: u16, term: u32, voters: &[u16]) -> StepResult {
        for voter in voters {
            self.vote(*voter, term, leader)?;
        }
        self.0.on_point(id(leader), RaftPoint::Elected { term: Term(term) })
    }
    fn append(&mut self, replica: u16, entry: &Entry) -> StepResult {
        let (index, term, print) = (entry.index, entry.term, fingerprint(&entry.body));
        self.0.on_point(id(replica), RaftPoint::Appended { index, term, print })?;
        self.0.on_write(id(replica), std::slice::from_ref(entry))
    }
    fn sync(&mut self, replica: u16, entry: &Entry) -> StepResult {
        self.0.on_durable_entries(id(replica), std::slice::from_ref(entry))
    }
    /// Appends an entry to the logs and disks of the given replicas.
    fn store(&mut self, who: &[u16], entry: &Entry) -> StepResult {
        for who in who {
            self.append(*who, entry)?;
            self.sync(*who, entry)?;
        }
        Ok(())
    }
    fn truncate(&mut self, replica: u16, from: u64) -> StepResult {
        self.0.on_point(id(replica), RaftPoint::Truncated { from: Index(from) })
    }
    fn commit(&mut self, replica: u16, index: u64, term: u32) -> StepResult {
        self.0.on_point(id(replica), RaftPoint::Committed { index: Index(index), term: Term(term) })
    }
    fn apply(&mut self, replica: u16, entry: &Entry) -> StepResult {
        self.0.on_apply(id(replica), entry)
    }
    /// Replica 0 leads term 1, and entry 1 is committed on it and replica 1.
    fn begin() -> Self {
        let mut history =
            TestHistory(RaftChecker::new(3, membership_of(&[0, 1, 2], &[]), CheckScope::All));
        let begin = |history: &mut TestHistory| {
            history.elect(0, 1, &[0, 1])?;
            history.store(&[0, 1], &entry(1, 1, ""))?;
            history.commit(0, 1, 1)?;
            history.commit(1, 1, 1)?;
            history.apply(0, &entry(1, 1, ""))
        };
        begin(&mut history).expect("a good beginning");
        history
    }
    fn snapshot(&self, index: u64, term: u32) -> RaftSnapshot {
        RaftSnapshot {
            index: Index(index),
            term: Term(term),
            membership: membership_of(&[0, 1, 2], &[]),
            data: Vec::new().into(),
        }
    }
}

/// Asserts that the steps of `before` pass and that `last` violates `invariant`.
fn assert_violates(
    invariant: RaftInvariant,
    before: impl FnOnce(&mut TestHistory) -> StepResult,
    last: impl FnOnce(&mut TestHistory) -> StepResult,
) {
    let mut history = TestHistory::begin();
    before(&mut history).expect("nothing is wrong yet");
    let violation = last(&mut history).expect_err("that is wrong");
    assert_eq!(violation.invariant, invariant, "{violation:?}");
}

#[test]
fn two_leaders_of_a_term() {
    assert_violates(
        RaftInvariant::ElectionSafety,
        |s| s.elect(0, 2, &[0, 1]),
        |s| s.0.on_point(id(2), RaftPoint::Elected { term: Term(2) }),
    );
}

#[test]
fn a_leader_of_a_minority() {
    assert_violates(RaftInvariant::ElectionQuorum, |s| s.vote(1, 2, 1), |s| s.elect(1, 2, &[]));
}

#[test]
fn a_leader_whose_own_vote_is_not_durable() {
    let vote = |s: &mut TestHistory| s.0.on_vote_sent(id(2), Term(2), id(1));
    assert_violates(RaftInvariant::ElectionQuorum, vote, |s| s.elect(1, 2, &[]));
}

#[test]
fn a_leader_of_one_half_of_a_joint_membership() {
    let joint = change(2, 1, membership_of(&[1, 2], &[0]));
    assert_violates(
        RaftInvariant::ElectionQuorum,
        |s| s.store(&[1, 2][..1], &joint),
        |s| s.elect(1, 2, &[1, 2]),
    );
}

#[test]
fn two_votes_in_a_term() {
    assert_violates(
        RaftInvariant::OneVote,
        |s| s.vote(2, 5, 0),
        |s| s.0.on_vote_sent(id(2), Term(5), id(1)),
    );
}

#[test]
fn two_votes_in_a_term_on_a_disk() {
    let again = |s: &mut TestHistory| s.0.on_durable_hard_state(id(2), Term(5), Some(id(1)));
    assert_violates(
        RaftInvariant::OneVote,
        |s| s.0.on_durable_hard_state(id(2), Term(5), Some(id(0))),
        again,
    );
}

#[test]
fn a_disk_that_goes_back_in_terms() {
    let back = |s: &mut TestHistory| s.0.on_durable_hard_state(id(0), Term(0), None);
    assert_violates(RaftInvariant::OneVote, |_| Ok(()), back);
}

#[test]
fn a_leader_that_cuts_its_log() {
    assert_violates(
        RaftInvariant::LeaderAppendOnly,
        |s| s.append(0, &entry(2, 1, "a")),
        |s| s.truncate(0, 2),
    );
}

#[test]
fn a_leader_that_installs_a_snapshot() {
    assert_violates(
        RaftInvariant::LeaderAppendOnly,
        |_| Ok(()),
        |s| s.0.on_point(id(0), RaftPoint::SnapshotInstalled { index: Index(1), term: Term(1) }),
    );
}

#[test]
fn two_entries_of_an_index_and_term() {
    assert_violates(
        RaftInvariant::LogMatching,
        |s| s.append(0, &entry(2, 1, "a")),
        |s| s.append(1, &entry(2, 1, "b")),
    );
}

#[test]
fn one_entry_after_different_ones() {
    let apart = |s: &mut TestHistory| {
        s.append(0, &entry(2, 1, "a"))?;
        s.append(1, &entry(2, 2, "b"))?;
        s.append(0, &entry(3, 3, "c"))
    };
    assert_violates(RaftInvariant::LogMatching, apart, |s| s.append(1, &entry(3, 3, "c")));
}

#[test]
fn a_gap_in_a_log() {
    assert_violates(RaftInvariant::LogMatching, |_| Ok(()), |s| s.append(0, &entry(3, 1, "a")));
}

#[test]
fn a_leader_without_a_committed_entry() {
    assert_violates(RaftInvariant::LeaderCompleteness, |_| Ok(()), |s| s.elect(2, 2, &[1, 2]));
}

#[test]
fn a_commit_that_a_later_leader_does_not_have() {
    // Figure 8: the entry of term 2 is counted in term 4, but replica 2 leads term 5 without it.
    let before = |s: &mut TestHistory| {
        s.store(&[2], &entry(1, 1, ""))?;
        s.store(&[0], &entry(2, 2, "a"))?;
        s.elect(2, 5, &[1, 2])?;
        s.store(&[1], &entry(2, 2, "a"))
    };
    assert_violates(RaftInvariant::LeaderCompleteness, before, |s| s.commit(0, 2, 4));
}

#[test]
fn the_term_of_the_commit_counts_and_not_that_of_the_entry() {
    // The leader of term 3 may lack an entry of term 1 that was committed only in term 4.
    let mut history = TestHistory::begin();
    let steps = |s: &mut TestHistory| {
        s.store(&[2], &entry(1, 1, ""))?;
        s.store(&[0], &entry(2, 1, "a"))?;
        s.elect(2, 3, &[1, 2])?;
        s.0.on_point(id(2), RaftPoint::SteppedDown { term: Term(3) })?;
        s.elect(0, 4, &[0, 1])?;
        s.store(&[1], &entry(2, 1, "a"))?;
        s.store(&[0, 1], &entry(3, 4, ""))?;
        s.commit(0, 3, 4)
    };
    assert_eq!(steps(&mut history), Ok(()));
}

#[test]
fn two_entries_committed_at_an_index() {
    let before = |s: &mut TestHistory| {
        s.store(&[2], &entry(1, 1, ""))?;
        s.store(&[0, 1], &entry(2, 1, "a"))?;
        s.store(&[2], &entry(2, 2, "b"))?;
        s.commit(0, 2, 1)
    };
    assert_violates(RaftInvariant::StateMachineSafety, before, |s| s.commit(2, 2, 2));
}

#[test]
fn a_commit_of_what_is_not_there() {
    assert_violates(RaftInvariant::StateMachineSafety, |_| Ok(()), |s| s.commit(0, 2, 1));
}

#[test]
fn an_entry_applied_twice_left_out_or_not_committed() {
    assert_violates(
        RaftInvariant::StateMachineSafety,
        |_| Ok(()),
        |s| s.apply(0, &entry(1, 1, "")),
    );
    let second = |s: &mut TestHistory| {
        s.store(&[0, 1], &entry(2, 1, "a"))?;
        s.commit(0, 2, 1)?;
        s.commit(1, 2, 1)
    };
    assert_violates(RaftInvariant::StateMachineSafety, second, |s| s.apply(1, &entry(2, 1, "a")));
    assert_violates(RaftInvariant::StateMachineSafety, second, |s| s.apply(0, &entry(2, 1, "b")));
    let not_here = |s: &mut TestHistory| s.apply(2, &entry(1, 1, ""));
    assert_violates(RaftInvariant::StateMachineSafety, |s| s.append(2, &entry(1, 1, "")), not_here);
}

#[test]
fn an_applied_entry_cut_off() {
    let before =
        |s: &mut TestHistory| s.0.on_point(id(0), RaftPoint::SteppedDown { term: Term(1) });
    assert_violates(RaftInvariant::StateMachineSafety, before, |s| s.truncate(0, 1));
}

#[test]
fn snapshots_that_are_not_what_was_applied() {
    let ahead = |s: &mut TestHistory| s.0.on_point(id(0), RaftPoint::Compacted { index: Index(2) });
    assert_violates(RaftInvariant::StateMachineSafety, |_| Ok(()), ahead);
    let unknown = RaftPoint::SnapshotInstalled { index: Index(2), term: Term(1) };
    assert_violates(
        RaftInvariant::StateMachineSafety,
        |_| Ok(()),
        |s| s.0.on_point(id(2), unknown),
    );
    let state = |s: &mut TestHistory| s.0.on_restore(id(2), &s.snapshot(1, 1), 17);
    assert_violates(RaftInvariant::StateMachineSafety, |_| Ok(()), state);
    let right = next_state(0, Term(1), fingerprint(&EntryBody::Blank));
    let back = |s: &mut TestHistory| s.0.on_restore(id(0), &s.snapshot(1, 1), right);
    assert_violates(RaftInvariant::StateMachineSafety, |_| Ok(()), back);
    let members = |s: &mut TestHistory| {
        let membership = membership_of(&[0, 1], &[]);
        s.0.on_restore(id(2), &RaftSnapshot { membership, ..s.snapshot(1, 1) }, right)
    };
    assert_violates(RaftInvariant::StateMachineSafety, |_| Ok(()), members);
    let mut history = TestHistory::begin();
    assert_eq!(history.0.on_restore(id(2), &history.snapshot(1, 1), right), Ok(()));
}

#[test]
fn a_commit_without_a_durable_quorum() {
    let before = |s: &mut TestHistory| {
        s.store(&[0], &entry(2, 1, "a"))?;
        s.append(1, &entry(2, 1, "a"))
    };
    assert_violates(RaftInvariant::DurableQuorum, before, |s| s.commit(0, 2, 1));
}

#[test]
fn a_commit_without_one_half_of_a_joint_membership() {
    let before =
        |s: &mut TestHistory| s.store(&[0, 1], &change(2, 1, membership_of(&[0, 1], &[2])));
    assert_violates(RaftInvariant::DurableQuorum, before, |s| s.commit(0, 2, 1));
}

#[test]
fn a_committed_entry_overwritten_on_a_disk() {
    assert_violates(RaftInvariant::DurableQuorum, |_| Ok(()), |s| s.sync(1, &entry(1, 2, "b")));
    let emptied =
        RaftDurableState { term: Term(1), vote: Some(id(0)), ..RaftDurableState::default() };
    assert_violates(
        RaftInvariant::DurableQuorum,
        |_| Ok(()),
        |s| s.0.on_durable_file(id(1), &emptied),
    );
}

#[test]
fn a_second_change_during_the_first() {
    let before =
        |s: &mut TestHistory| s.store(&[0], &change(2, 1, membership_of(&[0, 1], &[0, 1, 2])));
    assert_violates(RaftInvariant::OneChange, before, |s| {
        s.append(0, &change(3, 1, membership_of(&[2], &[0, 1])))
    });
}

#[test]
fn a_change_before_an_entry_of_the_own_term_is_committed() {
    let before = |s: &mut TestHistory| {
        s.0.on_point(id(0), RaftPoint::SteppedDown { term: Term(1) })?;
        s.elect(1, 2, &[1, 2])?;
        s.store(&[1], &entry(2, 2, ""))
    };
    assert_violates(RaftInvariant::OneChange, before, |s| {
        s.append(1, &change(3, 2, membership_of(&[1], &[0, 1, 2])))
    });
}

#[test]
fn disks_that_give_back_something_else() {
    let right =
        RaftDurableState { term: Term(1), vote: Some(id(0)), ..RaftDurableState::default() };
    let with = |entries: Vec<Entry>| RaftDurableState { entries, ..right.clone() };
    let found =
        |durable: RaftDurableState| move |s: &mut TestHistory| s.0.on_start(id(1), &durable);
    assert_violates(RaftInvariant::Recovery, |_| Ok(()), found(with(vec![])));
    assert_violates(RaftInvariant::Recovery, |_| Ok(()), found(with(vec![entry(1, 1, "b")])));
    assert_violates(RaftInvariant::Recovery, |_| Ok(()), found(with(vec![entry(2, 1, "")])));
    let whole = with(vec![entry(1, 1, "")]);
    assert_violates(
        RaftInvariant::Recovery,
        |_| Ok(()),
        found(RaftDurableState { vote: None, ..whole.clone() }),
    );
    assert_violates(
        RaftInvariant::Recovery,
        |_| Ok(()),
        found(RaftDurableState { term: Term(0), ..whole.clone() }),
    );
    assert_eq!(TestHistory::begin().0.on_start(id(1), &whole), Ok(()));
}

#[test]
fn a_log_taken_for_durable_that_is_not() {
    assert_violates(
        RaftInvariant::Recovery,
        |s| s.append(0, &entry(2, 1, "a")),
        |s| s.0.on_point(id(0), RaftPoint::Persisted { last: Index(2) }),
    );
}

#[test]
fn a_stale_read() {
    let before = |s: &mut TestHistory| {
        s.0.on_acknowledged(1);
        s.0.on_read_start(7);
        s.0.on_acknowledged(2);
        s.0.on_read_ready(id(0), 7, 1)?;
        s.0.on_read_start(8);
        Ok(())
    };
    assert_violates(RaftInvariant::LinearizableReads, before, |s| s.0.on_read_ready(id(0), 8, 1));
}

#[test]
fn a_read_that_is_answered_twice() {
    let before = |s: &mut TestHistory| {
        s.0.on_read_start(7);
        s.0.on_read_ready(id(0), 7, 1)
    };
    assert_violates(RaftInvariant::LinearizableReads, before, |s| s.0.on_read_ready(id(0), 7, 1));
}
