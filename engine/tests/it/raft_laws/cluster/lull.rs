//! Liveness check: after faults stop, the cluster must make progress. It is first checked with one
//! replica isolated, because a minority that never returns must not block the others.

use stormglass_sim::time::{Instant, Span};

use super::{Action, Cluster, RaftInvariant, ReplicaId, StepResult, violated};

/// Time allowed from the end of the faults until all members have applied a new entry. It covers
/// many elections on the slowest clock.
const PROGRESS_TIMEOUT: Span = Span::secs(10);
/// Extra time allowed per backlog entry: one round trip with a slow disk.
const TIME_PER_ENTRY: Span = Span::millis(90);
/// Interval between client proposals.
const RETRY_INTERVAL: Span = Span::millis(50);

impl Cluster {
    /// Stops all faults, and checks that a new entry is committed and applied by every connected
    /// member in bounded time.
    pub(super) fn check_liveness(&mut self) -> StepResult {
        self.stop_faults();
        let changes = |(_, action): &(_, Action)| matches!(action, Action::Change { .. });
        if self.plan.bootstrap.voters.len() > 2 && !self.plan.actions.iter().any(changes) {
            let isolated = self.rng.below(self.machines.len() as u64) as u16;
            for (from, to) in [(1 << isolated, 0xff), (0xff, 1 << isolated)] {
                self.network.cut(from, to, self.now, Instant::FAR);
            }
            self.await_progress(Some(ReplicaId(isolated)))?;
            self.network.heal();
        }
        self.await_progress(None)
    }

    /// Checks that a new entry reaches every member except `isolated`.
    fn await_progress(&mut self, isolated: Option<ReplicaId>) -> StepResult {
        let began = self.now;
        let lowest = self.machines.iter().map(|machine| machine.applied).min().unwrap_or(0);
        let old = self.checker.last_committed();
        let mut wanted = None;
        let timeout = |wanted: Option<u64>| {
            PROGRESS_TIMEOUT
                + TIME_PER_ENTRY * wanted.map_or(0, |wanted| wanted.saturating_sub(lowest))
        };
        while self.now.since(began) < timeout(wanted) {
            self.run_until(self.now + RETRY_INTERVAL)?;
            if let Some(wanted) = wanted
                && self.is_applied_by_all(wanted, isolated)
            {
                return Ok(());
            }
            let Some(leader) = self.leader().filter(|leader| Some(*leader) != isolated) else {
                continue;
            };
            if self.propose(leader, 1, 16)? {
                let raft = self.machine(leader).raft.as_ref();
                let last = raft.map_or(0, |raft| raft.last_index().0);
                // Wait for the first index proposed beyond the old commit index.
                wanted = wanted.or(Some(last).filter(|last| *last > old));
            }
        }
        violated(RaftInvariant::Progress, self.describe_stall(wanted, self.now.since(began)))
    }

    fn is_applied_by_all(&self, index: u64, isolated: Option<ReplicaId>) -> bool {
        let Some(members) = self.members() else { return false };
        let settled = members.outgoing.is_empty();
        let all = members.voters.iter().chain(&members.learners);
        let mut all = all.into_iter().filter(|id| Some(**id) != isolated);
        settled && all.all(|id| self.machines[usize::from(id.0)].applied >= index)
    }

    /// Describes the missing progress.
    fn describe_stall(&self, wanted: Option<u64>, waited: Span) -> String {
        let applied: Vec<u64> = self.machines.iter().map(|machine| machine.applied).collect();
        match (self.leader(), wanted) {
            (None, _) => format!("nobody leads {waited} after the storm"),
            (Some(leader), None) => format!("{leader} leads, but takes no entry for {waited}"),
            (Some(leader), Some(wanted)) => {
                let members = self.members();
                format!(
                    "{leader} leads, but after {waited} entry {wanted} is not applied by all of \
                     {members:?}: {applied:?}"
                )
            }
        }
    }
}
