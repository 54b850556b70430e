//! Scenes, the short sequences of related faults and requests that plans are built from, and their
//! weights in each profile.

use stormglass_sim::time::Span;

use super::{Action, Draft, FaultPoint, Profile, ReplicaSet, ReplicaTarget, Scene, TestRng};

impl Profile {
    /// Returns the scenes with their weights. A swarm plan includes each scene with probability
    /// 1/2.
    pub(super) fn weights(self, rng: &mut TestRng) -> Vec<(u64, Scene)> {
        let mut weights: Vec<(u64, Scene)> = vec![(10, propose), (4, read), (2, quiet)];
        let special: &[(u64, Scene)] = match self {
            Profile::Swarm => {
                let all = SWARM.iter().filter(|_| rng.percent(50));
                weights.extend(all);
                &[]
            }
            Profile::Points => &[
                (12, crash_at),
                (3, crash),
                (2, isolate),
                (4, one_by_one),
                (3, figure_eight),
                (3, lose_acked_entry),
            ],
            Profile::Isolation => &[(10, isolate), (3, crash_at), (1, crash), (2, cut_link)],
            Profile::Membership => &[
                (8, change),
                (5, change_and_transfer),
                (5, change_at_once),
                (3, change_twice),
                (4, isolate_changing),
                (2, transfer),
                (2, crash_at),
                (1, compact),
            ],
            Profile::Reads => &[
                (8, stale_read),
                (5, new_leader_read),
                (4, pause),
                (2, transfer),
                (2, transfer_unreachable),
            ],
            Profile::Lease => &[
                (8, stale_read),
                (4, lease_race),
                (4, transfer_race),
                (4, pause),
                (3, transfer),
                (3, crash),
                (2, new_leader_read),
            ],
            Profile::Snapshots => {
                &[(12, compact), (1, late_snapshot), (4, isolate), (4, crash_at), (2, crash)]
            }
            Profile::Votes => &[
                (10, crash_voter),
                (3, vote_again),
                (3, compact_and_vote_again),
                (4, crash_at),
                (4, compact),
                (2, pause),
            ],
            Profile::Drawn => &[(2, change), (2, transfer), (3, compact)],
            Profile::Flow => &[(20, burst), (3, cut_link), (2, isolate), (1, pause)],
        };
        weights.extend(special);
        weights
    }
}

const SWARM: &[(u64, Scene)] = &[
    (4, crash),
    (6, crash_at),
    (4, crash_voter),
    (2, vote_again),
    (2, compact_and_vote_again),
    (2, lose_acked_entry),
    (4, isolate),
    (3, cut_link),
    (3, cut_some),
    (3, pause),
    (3, stale_read),
    (3, new_leader_read),
    (4, change),
    (3, change_at_once),
    (2, change_twice),
    (3, change_and_transfer),
    (3, isolate_changing),
    (3, transfer),
    (5, compact),
    (3, burst),
    (2, slow_disk),
    (2, one_by_one),
    (2, figure_eight),
    (2, lease_race),
];

fn propose(draft: &mut Draft) {
    let to = if draft.rng.percent(80) { ReplicaTarget::Leader } else { draft.any_target() };
    let commands = draft.rng.within(1, 3) as u8;
    let bytes = draft.rng.pick(&[8, 20, 100]);
    draft.act(Action::Propose { to, commands, bytes });
    draft.wait(1, 60);
}

fn burst(draft: &mut Draft) {
    for _ in 0..draft.rng.within(2, 12) {
        let bytes = draft.rng.pick(&[8, 30, 200]);
        draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 4, bytes });
        draft.wait(0, 8);
    }
}

fn read(draft: &mut Draft) {
    let from = if draft.rng.percent(70) { ReplicaTarget::Leader } else { ReplicaTarget::OldLeader };
    let again = draft.rng.percent(30);
    draft.act(Action::Read { from, again });
    draft.wait(1, 20);
}

fn quiet(draft: &mut Draft) {
    draft.wait(50, 500);
}

fn crash(draft: &mut Draft) {
    let target = draft.any_target();
    let down = draft.rng.millis(0, 500);
    draft.crash(target, down);
    draft.wait(1, 200);
}

/// Arms a crash at a protocol point, and adds an action that leads to that point.
fn crash_at(draft: &mut Draft) {
    let at = draft.rng.pick(&[
        FaultPoint::Any,
        FaultPoint::Campaigned,
        FaultPoint::VoteGranted,
        FaultPoint::VoteRequested,
        FaultPoint::VoteSent,
        FaultPoint::Elected,
        FaultPoint::Appended,
        FaultPoint::Appended,
        FaultPoint::Truncated,
        FaultPoint::Persisted,
        FaultPoint::Acknowledged,
        FaultPoint::Committed,
        FaultPoint::Committed,
        FaultPoint::MembershipChanged,
        FaultPoint::Snapshot,
        FaultPoint::TransferBegan,
    ]);
    let target = draft.any_target();
    let nth = draft.rng.pick(&[1, 1, 1, 2, 3, 6]);
    let down = draft.rng.pick(&[Span::ZERO, Span::millis(30), Span::millis(350)]);
    draft.crash_at(target, at, nth, down);
    match at {
        FaultPoint::Campaigned
        | FaultPoint::VoteGranted
        | FaultPoint::VoteRequested
        | FaultPoint::VoteSent
        | FaultPoint::Elected => {
            let leader = draft.rng.millis(0, 500);
            draft.crash(ReplicaTarget::Leader, leader);
        }
        _ => draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 2, bytes: 8 }),
    }
    draft.wait(1, 400);
}

/// Repeats the pattern of figure 8 of the Raft paper: the leader replicates an entry to at most one
/// other replica, and crashes.
fn one_by_one(draft: &mut Draft) {
    for _ in 0..draft.rng.within(2, 4) {
        let group = draft.leader_with(1);
        let during = draft.rng.millis(20, 250);
        draft.act(Action::Cut { from: group, both: true, during });
        draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 1, bytes: 8 });
        let at = draft.rng.pick(&[
            FaultPoint::Appended,
            FaultPoint::Persisted,
            FaultPoint::Committed,
            FaultPoint::Elected,
        ]);
        let nth = draft.rng.within(1, 3) as u8;
        let down = draft.rng.millis(0, 600);
        draft.crash_at(ReplicaTarget::Leader, at, nth, down);
        draft.wait(10, 150);
        if draft.rng.percent(60) {
            draft.crash(ReplicaTarget::Leader, down);
        }
        draft.act(Action::Heal);
        draft.wait(50, 450);
    }
}

/// Figure 8 of the Raft paper. Leader 0 has an entry that reaches only a minority. While it is
/// down, another replica is elected and isolated before it replicates its first entry. Replica 0
/// returns, replicates its old entry further, and crashes as soon as it considers the entry
/// committed. The isolated replica then has the later term.
fn figure_eight(draft: &mut Draft) {
    let few = 1 << (u64::from(draft.replicas).div_ceil(2) - 1);
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to: ReplicaTarget::Replica(0) });
    draft.wait(30, 120);
    let down = draft.rng.millis(300, 500);
    let from = ReplicaSet { mask: few - 1, leader: None };
    draft.act(Action::Cut { from, both: true, during: down + Span::millis(20) });
    draft.act(Action::Propose { to: ReplicaTarget::Replica(0), commands: 1, bytes: 8 });
    draft.wait(15, 40);
    draft.crash(ReplicaTarget::Replica(0), down);
    let during = draft.rng.millis(500, 900);
    for id in 1..draft.replicas {
        draft.isolate_at(ReplicaTarget::Replica(id), FaultPoint::Elected, during);
    }
    draft.now += down;
    draft.wait(0, 10);
    for id in 0..draft.replicas {
        let down = draft.rng.millis(300, 500);
        draft.crash_at(ReplicaTarget::Replica(id), FaultPoint::Committed, 1, down);
    }
    draft.wait(400, 900);
}

/// Crashes replicas as they vote, and restarts them at once so that they may be asked again.
fn crash_voter(draft: &mut Draft) {
    let at = draft.rng.pick(&[
        FaultPoint::VoteSent,
        FaultPoint::VoteSent,
        FaultPoint::VoteRequested,
        FaultPoint::VoteGranted,
    ]);
    for id in 0..draft.replicas {
        if draft.rng.percent(70) {
            let who = ReplicaTarget::Replica(id);
            draft.crash_at(who, at, 1, Span::ZERO);
        }
    }
    if draft.rng.percent(60) {
        let during = draft.rng.millis(100, 400);
        let (from, to) =
            (ReplicaTarget::Replica(draft.replica()), ReplicaTarget::Replica(draft.replica()));
        draft.act(Action::CutLink { from, to, during });
    }
    let down = draft.rng.millis(0, 400);
    draft.crash(ReplicaTarget::Leader, down);
    draft.wait(150, 600);
}

/// Isolates the leader while the others elect a new one. Each voter crashes and restarts at once,
/// and the winner is isolated. The old leader then returns and requests votes in the same term.
fn vote_again(draft: &mut Draft) {
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to: ReplicaTarget::Replica(0) });
    draft.wait(50, 150);
    let during = draft.rng.millis(250, 450);
    let from = ReplicaSet { mask: 1, leader: None };
    draft.act(Action::Cut { from, both: true, during });
    for id in 1..draft.replicas {
        draft.crash_at(ReplicaTarget::Replica(id), FaultPoint::VoteSent, 1, Span::ZERO);
        let during = draft.rng.millis(600, 900);
        draft.isolate_at(ReplicaTarget::Replica(id), FaultPoint::Elected, during);
    }
    draft.wait(700, 1200);
}

/// Like `vote_again`, but the vote is durable, and a snapshot rewrites the file before the crash.
fn compact_and_vote_again(draft: &mut Draft) {
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to: ReplicaTarget::Replica(0) });
    draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 1, bytes: 8 });
    draft.wait(50, 150);
    let during = draft.rng.millis(480, 650);
    let from = ReplicaSet { mask: 1, leader: None };
    draft.act(Action::Cut { from, both: true, during });
    for id in 1..draft.replicas {
        let during = draft.rng.millis(900, 1200);
        draft.isolate_at(ReplicaTarget::Replica(id), FaultPoint::Elected, during);
    }
    draft.wait(380, 420);
    for id in 1..draft.replicas {
        draft.act(Action::Compact { target: ReplicaTarget::Replica(id), bytes: 0 });
    }
    draft.wait(30, 50);
    (1..draft.replicas).for_each(|id| draft.crash(ReplicaTarget::Replica(id), Span::ZERO));
    draft.wait(500, 1000);
}

/// Connects a bare quorum, which loses an entry right after acknowledging it, through a crash or
/// isolation. Then the other replicas return.
fn lose_acked_entry(draft: &mut Draft) {
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to: ReplicaTarget::Replica(0) });
    draft.wait(50, 150);
    let quorum = draft.replicas / 2 + 1;
    let during = draft.rng.millis(60, 120);
    let from = ReplicaSet { mask: (1 << quorum) - 1, leader: None };
    draft.act(Action::Cut { from, both: true, during });
    if draft.rng.percent(60) {
        draft.act(Action::SlowDisk { target: ReplicaTarget::Replica(0), during });
    }
    let crash = draft.rng.percent(50);
    for id in 1..quorum {
        if crash {
            draft.crash_at(ReplicaTarget::Replica(id), FaultPoint::Acknowledged, 1, Span::ZERO);
        } else {
            draft.isolate_at(
                ReplicaTarget::Replica(id),
                FaultPoint::Acknowledged,
                Span::millis(800),
            );
        }
    }
    let down = draft.rng.pick(&[Span::ZERO, Span::millis(700)]);
    draft.crash_at(ReplicaTarget::Replica(0), FaultPoint::Committed, 1, down);
    draft.act(Action::Propose { to: ReplicaTarget::Replica(0), commands: 1, bytes: 8 });
    draft.wait(500, 900);
}

/// Isolates the leader, alone or with one other replica, proposes on both sides, and reconnects
/// them.
fn isolate(draft: &mut Draft) {
    let group = draft.leader_with(1);
    let during = draft.rng.millis(30, 900);
    let both = draft.rng.percent(75);
    draft.act(Action::Cut { from: group, both, during });
    let old = draft.rng.within(0, 4) as u8;
    draft.act(Action::Propose { to: ReplicaTarget::OldLeader, commands: old.max(1), bytes: 8 });
    for _ in 0..draft.rng.within(1, 6) {
        draft.wait(5, 200);
        draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 1, bytes: 8 });
        if draft.rng.percent(40) {
            draft.act(Action::Read { from: ReplicaTarget::OldLeader, again: false });
        }
    }
    if draft.rng.percent(30) {
        let down = draft.rng.millis(0, 400);
        draft.crash(ReplicaTarget::Leader, down);
    }
    if draft.rng.percent(40) {
        draft.act(Action::Heal);
    }
    draft.wait(10, 200);
}

fn cut_link(draft: &mut Draft) {
    let (from, to) = (draft.any_target(), draft.any_target());
    let during = draft.rng.millis(20, 800);
    draft.act(Action::CutLink { from, to, during });
    draft.wait(1, 100);
}

fn cut_some(draft: &mut Draft) {
    let from = ReplicaSet { mask: draft.mask(), leader: None };
    let during = draft.rng.millis(20, 800);
    let both = draft.rng.percent(50);
    draft.act(Action::Cut { from, both, during });
    draft.wait(1, 300);
}

fn pause(draft: &mut Draft) {
    let target = draft.any_target();
    let during = draft.rng.millis(10, 700);
    draft.act(Action::Pause { target, during });
    draft.wait(1, 300);
}

fn slow_disk(draft: &mut Draft) {
    let target = draft.any_target();
    let during = draft.rng.millis(10, 700);
    draft.act(Action::SlowDisk { target, during });
    draft.wait(1, 300);
}

/// Pauses or isolates the leader until another has accepted writes, and reads from the old leader.
fn stale_read(draft: &mut Draft) {
    let during = draft.rng.millis(100, 600);
    match draft.rng.below(3) {
        0 => {
            draft.act(Action::Read { from: ReplicaTarget::Leader, again: false });
            draft.wait(0, 3);
            draft.act(Action::Pause { target: ReplicaTarget::Leader, during });
            for again in [false, true] {
                draft.act(Action::Read { from: ReplicaTarget::Leader, again });
            }
        }
        1 => {
            let from = ReplicaSet { mask: 0, leader: Some(true) };
            draft.act(Action::Cut { from, both: true, during });
        }
        // One-way cut: the leader can only send, or only receive.
        _ => {
            let leader = draft.rng.percent(50);
            let from = ReplicaSet { mask: if leader { 0 } else { 0xff }, leader: Some(leader) };
            draft.act(Action::Cut { from, both: false, during });
        }
    }
    for _ in 0..draft.rng.within(6, 14) {
        draft.wait(5, 60);
        draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 1, bytes: 8 });
        let again = draft.rng.percent(30);
        draft.act(Action::Read { from: ReplicaTarget::OldLeader, again });
    }
}

/// Makes the replica with the slowest clock leader and isolates it. The others elect and write as
/// fast as they can, while the old leader receives continuous reads.
fn lease_race(draft: &mut Draft) {
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to: ReplicaTarget::Replica(0) });
    draft.wait(100, 250);
    let during = draft.rng.millis(250, 350);
    let from = ReplicaSet { mask: 1, leader: None };
    draft.act(Action::Cut { from, both: true, during });
    draft.wait(80, 100);
    for _ in 0..30 {
        draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 1, bytes: 8 });
        draft.wait(1, 2);
        draft.act(Action::Read { from: ReplicaTarget::OldLeader, again: false });
        draft.wait(1, 3);
    }
    draft.wait(150, 400);
}

/// Starts a leadership transfer, isolates the old leader before it learns the result, and reads
/// from it.
fn transfer_race(draft: &mut Draft) {
    let to = ReplicaTarget::Other(draft.replica());
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to });
    draft.wait(0, 20);
    let during = draft.rng.millis(100, 300);
    let from = ReplicaSet { mask: 0, leader: Some(true) };
    draft.act(Action::Cut { from, both: true, during });
    for _ in 0..20 {
        draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 1, bytes: 8 });
        draft.wait(1, 4);
        draft.act(Action::Read { from: ReplicaTarget::OldLeader, again: false });
        draft.wait(1, 4);
    }
    draft.wait(150, 400);
}

/// Requests a leadership transfer to an unreachable replica.
fn transfer_unreachable(draft: &mut Draft) {
    let to = draft.replica();
    let during = draft.rng.millis(400, 900);
    let from = ReplicaSet { mask: 1 << to, leader: Some(false) };
    draft.act(Action::Cut { from, both: true, during });
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to: ReplicaTarget::Replica(to) });
    draft.wait(300, 500);
}

/// Replaces the leader, and reads from its successor at once.
fn new_leader_read(draft: &mut Draft) {
    draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 2, bytes: 8 });
    draft.wait(0, 20);
    if draft.rng.percent(60) {
        let down = draft.rng.millis(100, 500);
        draft.crash(ReplicaTarget::Leader, down);
    } else {
        let to = ReplicaTarget::Other(draft.replica());
        draft.act(Action::Transfer { at: ReplicaTarget::Leader, to });
    }
    for _ in 0..draft.rng.within(20, 60) {
        draft.wait(2, 12);
        draft.act(Action::Read { from: ReplicaTarget::Leader, again: false });
    }
}

fn transfer(draft: &mut Draft) {
    draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 1, bytes: 8 });
    let to = ReplicaTarget::Other(draft.replica());
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to });
    draft.wait(0, 10);
    draft.act(Action::Read { from: ReplicaTarget::OldLeader, again: false });
    draft.wait(1, 200);
}

fn some_membership(draft: &mut Draft, at: ReplicaTarget) -> Action {
    let (voters, learners) = (draft.mask(), draft.mask());
    let voters = if voters == 0 { 1 << draft.replica() } else { voters };
    Action::Change { at, voters, learners }
}

fn change(draft: &mut Draft) {
    let change = some_membership(draft, ReplicaTarget::Leader);
    draft.act(change);
    draft.wait(1, 300);
}

/// Changes the membership while some replicas lag, and transfers leadership.
fn change_and_transfer(draft: &mut Draft) {
    let to = ReplicaTarget::Other(draft.replica());
    if draft.rng.percent(60) {
        let during = draft.rng.millis(5, 300);
        let other = ReplicaTarget::Other(draft.replica());
        draft.act(Action::CutLink { from: ReplicaTarget::Leader, to: other, during });
    }
    if draft.rng.percent(50) {
        let during = draft.rng.millis(50, 300);
        draft.act(Action::SlowDisk { target: to, during });
    }
    let change = some_membership(draft, ReplicaTarget::Leader);
    draft.act(change);
    draft.wait(0, 15);
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to });
    draft.wait(10, 250);
}

/// Requests a membership change from each new leader at once, and again during the change.
fn change_at_once(draft: &mut Draft) {
    if draft.rng.percent(50) {
        let down = draft.rng.millis(0, 500);
        draft.crash(ReplicaTarget::Leader, down);
    }
    let during = draft.rng.millis(100, 600);
    let from = draft.leader_with(1);
    draft.act(Action::Cut { from, both: true, during });
    for _ in 0..draft.rng.within(5, 20) {
        let at =
            if draft.rng.percent(50) { ReplicaTarget::Leader } else { ReplicaTarget::OldLeader };
        let change = some_membership(draft, at);
        draft.act(change);
        draft.wait(2, 40);
    }
}

/// Isolates the leader with a minority and requests a membership of only that minority, then
/// another change before the first commits. If the second were accepted, the minority could decide
/// alone.
fn change_twice(draft: &mut Draft) {
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to: ReplicaTarget::Replica(0) });
    draft.wait(50, 150);
    let few = draft.rng.pick(&[0b001, 0b011, 0b011]);
    let during = draft.rng.millis(400, 800);
    let from = ReplicaSet { mask: few, leader: None };
    draft.act(Action::Cut { from, both: true, during });
    for voters in [few, few, 0b001] {
        draft.act(Action::Change { at: ReplicaTarget::Replica(0), voters, learners: 0 });
        draft.wait(1, 20);
    }
    for _ in 0..8 {
        draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 1, bytes: 8 });
        draft.act(Action::Propose { to: ReplicaTarget::OldLeader, commands: 1, bytes: 8 });
        draft.wait(30, 90);
    }
}

/// Changes the membership at an isolated leader, and then at its successor.
fn isolate_changing(draft: &mut Draft) {
    let group = draft.leader_with(2);
    let during = draft.rng.millis(200, 900);
    draft.act(Action::Cut { from: group, both: true, during });
    let change = some_membership(draft, ReplicaTarget::OldLeader);
    draft.act(change);
    draft.wait(100, 500);
    draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 1, bytes: 8 });
    if draft.rng.percent(60) {
        let change = some_membership(draft, ReplicaTarget::Leader);
        draft.act(change);
    }
    draft.wait(50, 300);
    draft.act(Action::Heal);
    draft.wait(10, 300);
}

fn compact(draft: &mut Draft) {
    draft.act(Action::Propose { to: ReplicaTarget::Leader, commands: 3, bytes: 20 });
    draft.wait(5, 60);
    let target = draft.any_target();
    let bytes = draft.rng.pick(&[0, 50, 400]);
    draft.act(Action::Compact { target, bytes });
    draft.wait(1, 60);
}

/// Replica 1 is sent a snapshot that its log already covers, because its replies are lost. A
/// duplicate of the snapshot arrives after the replica has helped a bare quorum to commit more, and
/// has lost its commit index in a crash.
fn late_snapshot(draft: &mut Draft) {
    let (leader, follower) = (ReplicaTarget::Replica(0), ReplicaTarget::Replica(1));
    draft.act(Action::Transfer { at: ReplicaTarget::Leader, to: leader });
    draft.wait(50, 150);
    let during = draft.rng.millis(150, 400);
    draft.act(Action::CutLink { from: follower, to: leader, during });
    draft.act(Action::Propose { to: leader, commands: 3, bytes: 20 });
    draft.wait(30, 60);
    draft.act(Action::Compact { target: leader, bytes: 0 });
    draft.act(Action::Replay {
        to: follower,
        during: during + Span::millis(50),
        after: Span::millis(250),
    });
    draft.now += during;
    let from = ReplicaSet { mask: (1 << (draft.replicas / 2 + 1)) - 1, leader: None };
    draft.act(Action::Cut { from, both: true, during: Span::millis(400) });
    draft.act(Action::Propose { to: leader, commands: 1, bytes: 8 });
    draft.wait(80, 150);
    draft.act(Action::CutLink { from: leader, to: follower, during });
    draft.crash(follower, Span::ZERO);
    draft.wait(200, 400);
}
