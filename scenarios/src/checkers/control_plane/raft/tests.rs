//! Tests the Raft checker on hand-written histories. Each invariant has a history that violates it
//! and a similar history that does not.

mod durable;
mod elections;
mod logs;
mod machines;

use stormglass_cluster::observation::Observation as O;
use stormglass_cluster::raft::{Index, RaftPoint, ReplicaId, Term};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{Finding, Invariant, LogEntry, RaftFinding, Witness};
use stormglass_verdict::report::Findings;

use super::RaftChecker;
use crate::checkers::checker::Checker;

/// Builder for a history of a few replicas. An entry's fingerprint is `10 * index + term`.
#[derive(Clone, Debug)]
struct RaftHistory {
    replicas: u16,
    events: Vec<(u16, O)>,
}

impl RaftHistory {
    /// Creates a history in which all replicas have just started.
    fn new(replicas: u16) -> Self {
        let mut history = RaftHistory { replicas, events: Vec::new() };
        (0..replicas).for_each(|r| history.restarts(r, 0, 0));
        history
    }
    fn point(&mut self, r: u16, point: RaftPoint) {
        self.events.push((r, O::Raft(point)));
    }
    /// Restarts replica `r` in `term` with a log that ends at `last`.
    fn restarts(&mut self, r: u16, term: u32, last: u64) {
        self.point(r, RaftPoint::Recovered { term: Term(term), last: Index(last) });
    }
    fn votes(&mut self, r: u16, term: u32, to: u16) {
        let term = Term(term);
        if r == to {
            return self.point(r, RaftPoint::Campaigned { term });
        }
        self.point(r, RaftPoint::VoteGranted { term, to: ReplicaId(to) });
    }
    fn wins(&mut self, r: u16, term: u32) {
        self.point(r, RaftPoint::Elected { term: Term(term) });
    }
    /// Lets replica `r` campaign, receive the votes of `voters`, and win.
    fn elects(&mut self, r: u16, term: u32, voters: &[u16]) {
        self.votes(r, term, r);
        voters.iter().for_each(|voter| self.votes(*voter, term, r));
        self.wins(r, term);
    }
    fn appends(&mut self, r: u16, index: u64, term: u32) {
        self.appends_other(r, index, term, index * 10 + u64::from(term));
    }
    fn appends_other(&mut self, r: u16, index: u64, term: u32, fingerprint: u64) {
        self.point(
            r,
            RaftPoint::Appended { index: Index(index), term: Term(term), print: fingerprint },
        );
    }
    fn syncs(&mut self, r: u16, last: u64) {
        self.point(r, RaftPoint::Persisted { last: Index(last) });
    }
    fn truncates(&mut self, r: u16, from: u64) {
        self.point(r, RaftPoint::Truncated { from: Index(from) });
    }
    fn commits(&mut self, r: u16, index: u64, term: u32) {
        self.point(r, RaftPoint::Committed { index: Index(index), term: Term(term) });
    }
    fn applies(&mut self, r: u16, index: u64, term: u32) {
        let print = index * 10 + u64::from(term);
        self.events.push((r, O::Applied { index: Index(index), term: Term(term), print }));
    }
    /// Appends and syncs an entry on the replicas `to`.
    fn replicates(&mut self, index: u64, term: u32, to: &[u16]) {
        for r in to {
            self.appends(*r, index, term);
            self.syncs(*r, index);
        }
    }

    /// Runs the checker and returns the violations.
    fn violations(&self) -> Vec<(Invariant, Finding)> {
        let node = |r: u16| NodeId::new(r, 1);
        let mut raft = RaftChecker::with_replicas((0..self.replicas).map(node).collect());
        let mut findings = Findings::default();
        for (at, (r, what)) in (1..).zip(&self.events) {
            let event = Witness { at: Instant(at), node: node(*r), observation: *what };
            raft.on_observation(&mut findings.begin_event(event));
        }
        findings.violations().iter().map(|v| (v.invariant(), v.finding.clone())).collect()
    }
    #[track_caller]
    fn holds(&self) {
        assert_eq!(self.violations(), []);
    }
    /// Asserts that the only violation is this finding about replica `r`.
    #[track_caller]
    fn violates(&self, invariant: Invariant, r: u16, finding: RaftFinding) {
        assert_eq!(self.violations(), [(invariant, finding.for_replica(NodeId::new(r, 1)))]);
    }
}

fn entry(index: u64, term: u32) -> LogEntry {
    LogEntry { index: Index(index), term: Term(term) }
}

/// Three replicas; r0 leads in term 1 and has committed entries 1 and 2, which r1 has too and r2
/// has not.
fn two_committed() -> RaftHistory {
    let mut history = RaftHistory::new(3);
    history.elects(0, 1, &[1, 2]);
    history.replicates(1, 1, &[0, 1, 2]);
    history.commits(0, 1, 1);
    (0..3).for_each(|r| history.applies(r, 1, 1));
    history.replicates(2, 1, &[0, 1]);
    history.commits(0, 2, 1);
    history.applies(0, 2, 1);
    history.commits(1, 2, 1);
    history.applies(1, 2, 1);
    history
}

#[test]
fn an_ordinary_history_passes() {
    let mut history = two_committed();
    history.holds();
    // r0 crashes and r1 is elected. r0 restarts with an entry that only it has, and loses it.
    history.appends(0, 3, 1);
    history.elects(1, 2, &[2]);
    history.replicates(3, 2, &[1]);
    history.replicates(2, 1, &[2]);
    history.replicates(3, 2, &[2]);
    history.commits(1, 3, 2);
    history.applies(1, 3, 2);
    history.restarts(0, 1, 3);
    history.truncates(0, 3);
    history.appends(0, 3, 2);
    history.commits(0, 3, 2);
    (1..=2).for_each(|index| history.applies(0, index, 1));
    history.applies(0, 3, 2);
    history.holds();
}

#[test]
fn a_single_replica_is_its_own_quorum() {
    let mut history = RaftHistory::new(1);
    history.elects(0, 1, &[]);
    history.replicates(1, 1, &[0]);
    history.commits(0, 1, 1);
    history.applies(0, 1, 1);
    history.restarts(0, 1, 1);
    history.elects(0, 2, &[]);
    history.replicates(2, 2, &[0]);
    history.commits(0, 2, 2);
    history.applies(0, 1, 1);
    history.applies(0, 2, 2);
    history.holds();
}
