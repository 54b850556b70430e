//! Tests of individual statements of the Raft thesis. Each test cites its section. The dialogues
//! cover longer sequences.

use stormglass_cluster::raft::{
    AppendRequest, Entry, EntryBody, Index, Membership, MessageKind, PersistId, Raft,
    RaftDurableState, RaftMessage, RaftOutput, RaftPoint, RaftRefusal, RaftRole, RaftWrite,
    ReplicaId, Term,
};
use stormglass_sim::time::Span;

use super::lab::{Lab, LabEvent, SETTINGS, disk};

fn message(term: u32, kind: MessageKind) -> RaftMessage {
    RaftMessage { term: Term(term), kind }
}

fn append(term: u32, prev: u64, prev_term: u32, terms: &[u32], commit: u64) -> RaftMessage {
    let (prev, prev_term) = (Index(prev), Term(prev_term));
    let entry = |(index, term): (u64, &u32)| {
        let (index, term) = (Index(index), Term(*term));
        Entry { index, term, body: EntryBody::Blank }
    };
    let entries = (prev.0 + 1..).zip(terms).map(entry).collect();
    message(
        term,
        MessageKind::Append(AppendRequest { prev, prev_term, entries, commit: Index(commit) }),
    )
}

fn vote(term: u32, last: u64, last_term: u32) -> RaftMessage {
    let (last, last_term) = (Index(last), Term(last_term));
    message(term, MessageKind::Vote { last, last_term, transfer: false })
}

/// Starts replica 0 of three from `durable`. The test plays the other two.
fn single_replica(durable: &RaftDurableState) -> Lab {
    let mut lab = Lab::new(&[0, 1, 2]);
    lab.format(0, durable);
    lab.start(0);
    lab.trace.clear();
    lab
}

/// Delivers a message to replica 0 and returns its replies to the sender.
fn replies(lab: &mut Lab, from: u16, message: RaftMessage) -> Vec<MessageKind> {
    lab.call(0, |raft, now, out| raft.receive(ReplicaId(from), message, now, out));
    lab.net.drain(..).filter(|(_, to, _)| *to == from).map(|(.., message)| message.kind).collect()
}

fn granted(lab: &mut Lab, from: u16, message: RaftMessage) -> bool {
    replies(lab, from, message) == [MessageKind::VoteReply { granted: true }]
}

/// "If a candidate or leader discovers that its term is out of date, it immediately reverts to
/// follower state" (3.3).
#[test]
fn a_later_term_ends_any_role() {
    for role in [RaftRole::Follower, RaftRole::PreCandidate, RaftRole::Candidate, RaftRole::Leader]
    {
        let mut lab = Lab::started(3);
        let steps =
            [RaftRole::Follower, RaftRole::PreCandidate, RaftRole::Candidate, RaftRole::Leader];
        for step in steps.into_iter().take_while(|step| *step != role) {
            match step {
                RaftRole::Follower => lab.time_out(0),
                RaftRole::PreCandidate => {
                    let yes = MessageKind::PreVoteReply { next_term: Term(1), granted: true };
                    replies(&mut lab, 1, message(0, yes));
                }
                _ => _ = replies(&mut lab, 1, message(1, MessageKind::VoteReply { granted: true })),
            }
        }
        assert_eq!(lab.raft(0).role(), role);
        replies(&mut lab, 2, append(9, 0, 0, &[9], 0));
        assert_eq!((lab.raft(0).role(), lab.raft(0).term()), (RaftRole::Follower, Term(9)));
        assert_eq!(lab.raft(0).leader(), Some(ReplicaId(2)));
    }
}

/// "If a server receives a request with a stale term number, it rejects the request" (3.3).
#[test]
fn a_stale_term_is_refused_and_changes_nothing() {
    let mut lab = single_replica(&disk(5, &[1, 5]));
    assert_eq!(replies(&mut lab, 1, append(4, 2, 5, &[4], 2)), [MessageKind::Stale]);
    assert_eq!(lab.terms(0), [1, 5]);
    assert_eq!(lab.raft(0).commit(), Index(0));
    assert!(!granted(&mut lab, 1, vote(4, 9, 4)));
    assert_eq!(lab.raft(0).term(), Term(5));
}

/// "Each server will vote for at most one candidate in a given term, on a first-come-first-served
/// basis" (3.4).
#[test]
fn one_vote_a_term() {
    let mut lab = single_replica(&disk(1, &[1]));
    assert!(granted(&mut lab, 1, vote(2, 1, 1)));
    assert!(!granted(&mut lab, 2, vote(2, 1, 1)));
    assert!(granted(&mut lab, 1, vote(2, 1, 1)), "the same answer to the same request");
    assert!(granted(&mut lab, 2, vote(3, 1, 1)), "another term, another vote");
    assert_eq!(lab.on_disk(0).vote, Some(ReplicaId(2)));
}

/// "If the logs have last entries with different terms, then the log with the later term is more
/// up-to-date. If the logs end with the same term, then whichever log is longer is more
/// up-to-date" (3.6.1).
#[test]
fn only_a_log_that_is_as_current_gets_the_vote() {
    let own = disk(3, &[1, 2, 3]);
    for (last, last_term, wins) in
        [(3, 3, true), (4, 3, true), (1, 4, true), (2, 3, false), (9, 2, false), (0, 0, false)]
    {
        assert_eq!(
            granted(&mut single_replica(&own), 1, vote(4, last, last_term)),
            wins,
            "{last}/{last_term}"
        );
        let (next, last, last_term) = (Term(4), Index(last), Term(last_term));
        let ask = message(3, MessageKind::PreVote { next_term: next, last, last_term });
        let answer = MessageKind::PreVoteReply { next_term: next, granted: wins };
        assert_eq!(replies(&mut single_replica(&own), 1, ask), [answer]);
    }
}

/// "Election timeouts are chosen randomly from a fixed interval" (3.4), once for each election.
#[test]
fn election_timeouts_are_drawn_anew_within_their_bounds() {
    let mut lab = Lab::started(3);
    let mut drawn = Vec::new();
    for _ in 0..64 {
        drawn.push(lab.raft(0).deadline().since(lab.now));
        lab.time_out(0);
        lab.net.clear();
    }
    let (least, most) = (SETTINGS.election_timeout.min, SETTINGS.election_timeout.max);
    assert!(drawn.iter().all(|span| (least..=most).contains(span)));
    drawn.sort_unstable();
    drawn.dedup();
    assert!(drawn.len() > 60, "{}", drawn.len());
}

/// "A candidate wins an election if it receives votes from a majority of the servers in the full
/// cluster for the same term" (3.4): more than half, for even numbers too.
#[test]
fn more_than_half_elect() {
    for (voters, needed) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)] {
        let mut lab = Lab::new(&(0..voters).collect::<Vec<_>>());
        lab.start(0);
        lab.time_out(0);
        for from in 1..needed {
            let yes = MessageKind::PreVoteReply { next_term: Term(1), granted: true };
            assert_eq!(lab.raft(0).role(), RaftRole::PreCandidate, "{voters} voters");
            replies(&mut lab, from, message(0, yes));
        }
        for from in 1..needed {
            assert_eq!(lab.raft(0).role(), RaftRole::Candidate, "{voters} voters");
            replies(&mut lab, from, message(1, MessageKind::VoteReply { granted: true }));
        }
        assert_eq!(lab.raft(0).role(), RaftRole::Leader, "{voters} voters");
    }
}

/// "If the leader's term is at least as large as the candidate's current term, then the candidate
/// recognizes the leader as legitimate and returns to follower state" (3.4).
#[test]
fn a_candidate_follows_the_leader_of_its_term() {
    let mut lab = Lab::started(3);
    lab.time_out(0);
    let yes = MessageKind::PreVoteReply { next_term: Term(1), granted: true };
    replies(&mut lab, 1, message(0, yes));
    assert_eq!(lab.raft(0).role(), RaftRole::Candidate);
    replies(&mut lab, 2, message(1, MessageKind::Heartbeat { round: 1, commit: Index(0) }));
    assert_eq!(lab.raft(0).role(), RaftRole::Follower);
    assert_eq!(lab.raft(0).leader(), Some(ReplicaId(2)));
    assert_eq!(lab.on_disk(0).vote, Some(ReplicaId(0)), "the vote stands");
}

/// "If the follower does not find an entry in its log with the same index and term, then it refuses
/// the new entries" (3.5).
#[test]
fn entries_are_taken_only_where_the_logs_agree() {
    let mut lab = single_replica(&disk(2, &[1, 2]));
    let refused = |prev, hint, hint_term| {
        let (prev, hint, hint_term) = (Index(prev), Index(hint), Term(hint_term));
        vec![MessageKind::AppendReject { prev, hint, hint_term }]
    };
    assert_eq!(replies(&mut lab, 1, append(3, 3, 2, &[3], 0)), refused(3, 2, 2));
    assert_eq!(replies(&mut lab, 1, append(3, 2, 1, &[3], 0)), refused(2, 1, 1));
    assert_eq!(lab.terms(0), [1, 2]);
    let taken = replies(&mut lab, 1, append(3, 2, 2, &[3], 0));
    assert_eq!(taken, [MessageKind::AppendReply { matched: Index(3) }]);
    assert_eq!(lab.terms(0), [1, 2, 3]);
}

/// "If an existing entry conflicts with a new one (same index but different terms), delete the
/// existing entry and all that follow it" (figure 3.1): and only then.
#[test]
fn only_a_conflict_cuts_the_log() {
    for (offer, left) in [
        (append(4, 0, 0, &[1], 0), vec![1, 1, 2, 2]),
        (append(4, 1, 1, &[1, 2], 0), vec![1, 1, 2, 2]),
        (append(4, 2, 1, &[], 0), vec![1, 1, 2, 2]),
        (append(4, 1, 1, &[1, 3], 0), vec![1, 1, 3]),
        (append(4, 1, 1, &[1, 2, 2, 4], 0), vec![1, 1, 2, 2, 4]),
        (append(4, 0, 0, &[4], 0), vec![4]),
    ] {
        let mut lab = single_replica(&disk(3, &[1, 1, 2, 2]));
        replies(&mut lab, 1, offer);
        assert_eq!(lab.terms(0), left);
        let on_disk: Vec<u32> = lab.on_disk(0).entries.iter().map(|entry| entry.term.0).collect();
        assert_eq!(on_disk, left, "and so does its file");
    }
}

/// "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)"
/// (figure 3.1). Later entries may still be truncated.
#[test]
fn a_follower_commits_no_further_than_it_matched() {
    let mut lab = single_replica(&disk(3, &[1, 1, 2, 2]));
    replies(&mut lab, 1, append(4, 1, 1, &[1], 4));
    assert_eq!(lab.raft(0).commit(), Index(2));
    replies(&mut lab, 1, append(4, 1, 1, &[], 4));
    assert_eq!(lab.raft(0).commit(), Index(2), "it never goes back");
}

/// Term, vote and log are "updated on stable storage before responding to RPCs" (figure 3.1).
#[test]
fn nothing_is_promised_before_it_is_durable() {
    let mut lab = single_replica(&disk(1, &[1]));
    lab.replicas.get_mut(&0).expect("a seat").slow = true;
    assert_eq!(replies(&mut lab, 1, append(2, 1, 1, &[2, 2], 0)), []);
    assert_eq!(replies(&mut lab, 1, append(2, 3, 2, &[2], 0)), []);
    let answered = |lab: &mut Lab| {
        let kinds: Vec<MessageKind> = lab.net.drain(..).map(|(.., message)| message.kind).collect();
        kinds
    };
    lab.persist(0, 1);
    assert_eq!(answered(&mut lab), [], "the term alone promises no entry");
    lab.persist(0, 1);
    assert_eq!(answered(&mut lab), [MessageKind::AppendReply { matched: Index(3) }]);
    lab.persist(0, 1);
    assert_eq!(answered(&mut lab), [MessageKind::AppendReply { matched: Index(4) }]);
    // A heartbeat reply waits for the term to be durable, but not for the log.
    replies(&mut lab, 1, append(2, 4, 2, &[2], 0));
    let heartbeat = message(2, MessageKind::Heartbeat { round: 7, commit: Index(0) });
    assert_eq!(replies(&mut lab, 1, heartbeat), [MessageKind::HeartbeatReply { round: 7 }]);
    assert!(lab.is_writing(0));
}

/// A vote is sent only once it is durable, and a candidate's own vote counts only then (3.8).
#[test]
fn a_vote_counts_only_when_durable() {
    let mut lab = Lab::started(1);
    lab.replicas.get_mut(&0).expect("a seat").slow = true;
    lab.time_out(0);
    assert_eq!(lab.raft(0).role(), RaftRole::Candidate);
    lab.persist(0, 1);
    assert_eq!(lab.raft(0).role(), RaftRole::Leader);
    assert_eq!(lab.raft(0).commit(), Index(0), "its blank entry is not durable");
    lab.persist(0, 1);
    assert_eq!(lab.raft(0).commit(), Index(1));
}

/// Entries that were truncated during their write do not count as durable when the write completes.
#[test]
fn a_write_that_was_overtaken_makes_nothing_durable() {
    let mut lab = single_replica(&disk(1, &[1]));
    lab.replicas.get_mut(&0).expect("a seat").slow = true;
    replies(&mut lab, 1, append(2, 1, 1, &[2, 2, 2], 0));
    replies(&mut lab, 2, append(3, 2, 2, &[3], 0));
    lab.trace.clear();
    lab.persist(0, 2);
    assert_eq!(lab.points(0), [RaftPoint::Persisted { last: Index(2) }], "entry 3 is another now");
    assert!(lab.net.is_empty(), "the leader of term 2 does not count it");
    lab.persist(0, 2);
    let reply = MessageKind::AppendReply { matched: Index(3) };
    assert_eq!(lab.in_flight(0, 2), [&message(3, reply)]);
}

/// "A leader never overwrites or deletes entries in its log; it only appends new entries" (figure
/// 3.2), and "Raft never commits log entries from previous terms by counting replicas" (3.6.2).
#[test]
fn older_terms_are_committed_with_an_entry_of_the_own() {
    let mut lab = single_replica(&disk(2, &[1, 2, 2]));
    lab.time_out(0);
    replies(
        &mut lab,
        1,
        message(2, MessageKind::PreVoteReply { next_term: Term(3), granted: true }),
    );
    replies(&mut lab, 1, message(3, MessageKind::VoteReply { granted: true }));
    assert_eq!(lab.terms(0), [1, 2, 2, 3]);
    replies(&mut lab, 1, message(3, MessageKind::AppendReply { matched: Index(3) }));
    assert_eq!(lab.raft(0).commit(), Index(0));
    replies(&mut lab, 1, message(3, MessageKind::AppendReply { matched: Index(4) }));
    assert_eq!(lab.raft(0).commit(), Index(4));
    assert!(lab.raft(0).is_ready_leader());
}

/// Replies that are late, duplicated, or refer to entries that the leader lacks change nothing.
#[test]
fn stale_answers_do_no_harm() {
    let mut lab = Lab::started(3);
    lab.elect(0);
    for word in ["a", "b", "c"] {
        lab.propose(0, word);
    }
    lab.settle();
    assert_eq!(lab.raft(0).commit(), Index(4));
    let reject = |prev, hint| {
        let (prev, hint, hint_term) = (Index(prev), Index(hint), Term(0));
        MessageKind::AppendReject { prev, hint, hint_term }
    };
    for kind in [
        MessageKind::AppendReply { matched: Index(1) },
        MessageKind::AppendReply { matched: Index(u64::MAX) },
        reject(2, 1),
        reject(u64::MAX, u64::MAX),
        MessageKind::HeartbeatReply { round: u64::MAX },
        MessageKind::ChunkReply { index: Index(3), received: u64::MAX },
        MessageKind::VoteReply { granted: true },
        MessageKind::TimeoutNow,
    ] {
        assert_eq!(replies(&mut lab, 1, message(1, kind.clone())), [], "{kind:?}");
        assert_eq!(lab.raft(0).role(), RaftRole::Leader);
    }
    lab.propose(0, "d");
    let sent = lab.in_flight(0, 1);
    assert!(matches!(
        &sent[..],
        [RaftMessage { kind: MessageKind::Append(AppendRequest { prev: Index(4), .. }), .. }]
    ));
}

/// With pre-vote, a candidate increments its term only if it could win (9.6).
#[test]
fn a_pre_vote_changes_no_term() {
    let mut lab = Lab::started(3);
    for _ in 0..5 {
        lab.time_out(0);
        let no = MessageKind::PreVoteReply { next_term: Term(1), granted: false };
        replies(&mut lab, 1, message(0, no.clone()));
        replies(&mut lab, 2, message(0, no));
        assert_eq!(lab.raft(0).role(), RaftRole::Follower);
    }
    assert_eq!(lab.raft(0).term(), Term(0));
}

/// "If a server receives a RequestVote request within the minimum election timeout of hearing from
/// a current leader, it does not update its term or grant its vote" (4.2.3), unless the leader
/// itself asked for the election (3.10).
#[test]
fn a_follower_with_a_live_leader_does_not_vote() {
    let mut lab = single_replica(&disk(1, &[1]));
    replies(&mut lab, 1, message(1, MessageKind::Heartbeat { round: 1, commit: Index(1) }));
    lab.now += Span::millis(99);
    assert_eq!(replies(&mut lab, 2, vote(2, 1, 1)), []);
    assert_eq!(lab.raft(0).term(), Term(1));
    let asked = MessageKind::Vote { last: Index(1), last_term: Term(1), transfer: true };
    assert!(granted(&mut lab.clone(), 2, message(2, asked)));
    lab.now += Span::millis(1);
    assert!(granted(&mut lab, 2, vote(2, 1, 1)));
}

/// "A leader steps down if an election timeout elapses without a successful round of
/// heartbeats to a majority of its cluster" (6.2); its learners do not count.
#[test]
fn a_leader_needs_to_hear_a_quorum_of_voters() {
    let mut lab = Lab::new(&[0, 1, 2]);
    lab.bootstrap.learners = vec![ReplicaId(3), ReplicaId(4)];
    (0..5).for_each(|id| lab.start(id));
    lab.elect(0);
    for (down, leads) in [(2, true), (1, false)] {
        lab.crash(down);
        for _ in 0..12 {
            lab.time_out(0);
            lab.settle();
        }
        assert_eq!(lab.raft(0).role() == RaftRole::Leader, leads);
    }
}

/// A membership needs at least one voter, and no replica may be both voter and learner. Changes
/// happen one at a time, and only after the leader has committed in its term (4.1, 4.3).
#[test]
fn memberships_that_make_no_sense_are_refused() {
    let mut lab = Lab::started(3);
    let change = |lab: &mut Lab, voters: &[u16], learners: &[u16]| {
        let ids = |ids: &[u16]| ids.iter().map(|id| ReplicaId(*id)).collect::<Vec<_>>();
        let (voters, learners) = (ids(voters), ids(learners));
        lab.call(0, |raft, now, out| raft.change_membership(voters, learners, now, out))
            .expect("it runs")
    };
    assert_eq!(change(&mut lab, &[0], &[]), Err(RaftRefusal::NotLeader(None)));
    lab.now += Span::millis(200);
    lab.time_out(0);
    while lab.raft(0).role() != RaftRole::Leader {
        lab.deliver(0);
    }
    assert_eq!(
        change(&mut lab, &[0, 1], &[]),
        Err(RaftRefusal::ChangePending),
        "nothing committed yet"
    );
    lab.settle();
    assert_eq!(change(&mut lab, &[], &[0]), Err(RaftRefusal::BadMembership));
    assert_eq!(change(&mut lab, &[0, 1], &[1]), Err(RaftRefusal::BadMembership));
    assert_eq!(change(&mut lab, &[1, 0, 1], &[]), Ok(Index(2)));
    assert_eq!(change(&mut lab, &[0, 1, 2], &[]), Err(RaftRefusal::ChangePending));
    lab.settle();
    assert_eq!(
        *lab.raft(0).membership(),
        Membership::new(vec![ReplicaId(0), ReplicaId(1)], vec![])
    );
}

/// A replica's own snapshot replaces the log up to its index (chapter 5). The rewritten file holds
/// the snapshot and the later entries.
#[test]
fn a_snapshot_replaces_the_log_before_it() {
    let mut lab = Lab::started(1);
    lab.elect(0);
    lab.propose(0, "a");
    lab.propose(0, "b");
    lab.trace.clear();
    lab.call(0, |raft, _, out| raft.compact(Index(2), b"a"[..].into(), out));
    assert_eq!(lab.points(0)[0], RaftPoint::Compacted { index: Index(2) });
    let wrote = lab.trace.iter().any(|told| match told {
        LabEvent::Output(0, RaftOutput::Persist(_, RaftWrite::Snapshot(s))) => s.index == Index(2),
        _ => false,
    });
    assert!(wrote);
    assert_eq!(lab.terms(0), [1]);
    assert_eq!(lab.raft(0).state_to_persist(), lab.on_disk(0));
    lab.call(0, |raft, _, out| raft.compact(Index(1), b""[..].into(), out));
    assert_eq!(lab.raft(0).state_to_persist(), lab.on_disk(0), "an older one is ignored");
    lab.crash(0);
    lab.start(0);
    lab.elect(0);
    assert_eq!(lab.replicas[&0].state_machine, b"ab");
}

/// Confirming writes twice or all at once has the same effect as confirming them one by one.
#[test]
fn confirmations_may_be_joined_and_repeated() {
    let (mut out, mut lab) = (Vec::new(), single_replica(&disk(1, &[1])));
    lab.replicas.get_mut(&0).expect("a seat").slow = true;
    replies(&mut lab, 1, append(2, 1, 1, &[2], 0));
    replies(&mut lab, 1, append(2, 2, 2, &[2], 0));
    let mut raft: Raft = lab.raft(0).clone();
    raft.on_persisted(PersistId(3), lab.now, &mut out);
    let sent = out.iter().filter(|output| matches!(output, RaftOutput::Send(..))).count();
    assert_eq!(sent, 2);
    out.clear();
    raft.on_persisted(PersistId(3), lab.now, &mut out);
    raft.on_persisted(PersistId(1), lab.now, &mut out);
    assert!(out.is_empty());
}

/// Messages "may be reordered" by the network (3.1). A follower buffers pipelined appends that
/// arrive out of order, so the leader need not resend them.
#[test]
fn reordered_messages_are_put_in_order() {
    let mut lab = Lab::started(2);
    lab.elect(0);
    (0..20).for_each(|_| _ = lab.propose(0, "x"));
    let sent = lab.net.len();
    lab.net.reverse();
    (0..sent).for_each(|_| lab.deliver(0));
    assert_eq!(lab.raft(1).last_index(), lab.raft(0).last_index());
    // Buffered appends belong to their leader and are dropped in a new term.
    let mut lab = single_replica(&disk(2, &[1, 2]));
    replies(&mut lab, 1, append(2, 3, 2, &[2], 0));
    replies(&mut lab, 2, append(3, 2, 2, &[3], 0));
    assert_eq!(lab.terms(0), [1, 2, 3]);
    // Nothing is buffered until the logs are known to agree.
    let mut lab = single_replica(&disk(2, &[1, 1]));
    replies(&mut lab, 1, append(2, 3, 2, &[2], 0));
    replies(&mut lab, 1, append(2, 2, 1, &[2], 0));
    assert_eq!(lab.terms(0), [1, 1, 2]);
    // The buffer is bounded by the leader's in-flight limit.
    let mut lab = single_replica(&disk(2, &[2]));
    for index in 2..1_000 {
        replies(&mut lab, 1, append(2, index, 2, &[2], 0));
    }
    replies(&mut lab, 1, append(2, 1, 2, &[2], 0));
    assert!(lab.raft(0).last_index() > Index(100));
    let most = SETTINGS.inflight.0 / 17 + 3;
    assert!(lab.raft(0).last_index().0 <= most);
}
