//! Checks of commits and of their durability.

use std::sync::Arc;

use stormglass_cluster::raft::{
    Entry, Index, Membership, RaftDurableState, ReplicaId, Term, fingerprint,
};

use super::{
    Committed, EntryMark, RaftChecker, RaftInvariant, StepResult, is_quorum, next_state, violated,
};

impl RaftChecker {
    /// Checks a replica's report that the log is committed up to `index`.
    pub(super) fn on_committed(
        &mut self,
        id: ReplicaId,
        index: Index,
        commit_term: Term,
    ) -> StepResult {
        let last = index.0 as usize;
        let replica = self.replica(id);
        let from = replica.commit;
        replica.commit = from.max(last);
        let log = replica.log.clone();
        if log.len() < last {
            let text = format!("{id} commits {last}, but has {} entries", log.len());
            return violated(RaftInvariant::StateMachineSafety, text);
        }
        let fresh = last > self.committed.len();
        let membership = if fresh { self.membership(&log) } else { Arc::clone(&self.bootstrap) };
        for (at, mark) in log.iter().enumerate().take(last).skip(from) {
            match self.committed.get(at) {
                Some(known) if known.mark != *mark => {
                    let text = format!(
                        "{id} commits {} of term {}, but that of term {} is committed",
                        at + 1,
                        mark.0.0,
                        known.mark.0.0
                    );
                    return violated(RaftInvariant::StateMachineSafety, text);
                }
                Some(_) => {}
                None => self.commit(id, commit_term, *mark, Arc::clone(&membership))?,
            }
        }
        if fresh { self.check_durable(last - 1) } else { Ok(()) }
    }

    fn commit(
        &mut self,
        id: ReplicaId,
        commit_term: Term,
        mark: EntryMark,
        membership: Arc<Membership>,
    ) -> StepResult {
        let at = self.committed.len();
        let before = self.committed.last().map_or(0, |entry| entry.state);
        let state = next_state(before, mark.0, mark.1);
        self.committed.push(Committed { mark, commit_term, membership, state });
        // A leader of a later term may have been elected before this one committed.
        let without = self
            .elections
            .iter()
            .find(|election| election.term > commit_term && election.log.get(at) != Some(&mark));
        if let Some(election) = without {
            let text = format!(
                "{id} commits {} in term {}, but {} leads term {} without it",
                at + 1,
                commit_term.0,
                election.leader,
                election.term.0
            );
            return violated(RaftInvariant::LeaderCompleteness, text);
        }
        Ok(())
    }

    /// Checks that the committed entry at zero-based position `at` is durable on a quorum.
    fn check_durable(&self, at: usize) -> StepResult {
        let entry = &self.committed[at];
        let has =
            |id: ReplicaId| self.replicas[usize::from(id.0)].disk.get(at) == Some(&entry.mark);
        if is_quorum(&entry.membership, has) {
            return Ok(());
        }
        let on: Vec<usize> =
            (0..self.replicas.len()).filter(|id| has(ReplicaId(*id as u16))).collect();
        let text = format!(
            "entry {} of term {} is committed, but durable on {on:?} only: no quorum of {:?}",
            at + 1,
            entry.mark.0.0,
            entry.membership
        );
        self.violated(RaftInvariant::DurableQuorum, text)
    }

    /// Checks that a leader may append this membership entry.
    pub(super) fn check_one_change(&self, id: ReplicaId, entry: &Entry) -> StepResult {
        let log = &self.replicas[usize::from(id.0)].log;
        let at = entry.index.0 as usize - 1;
        let before = log[..at].iter().rposition(|(_, print)| self.memberships.contains_key(print));
        if let Some(before) = before.filter(|before| *before >= self.committed.len()) {
            let text = format!(
                "{id} appends membership {} while membership {} is not committed",
                at + 1,
                before + 1
            );
            self.violated(RaftInvariant::OneChange, text)?;
        }
        if !self.committed.iter().rev().any(|committed| committed.mark.0 == entry.term) {
            let text = format!(
                "{id} appends membership {} before it committed an entry of term {}",
                at + 1,
                entry.term.0
            );
            self.violated(RaftInvariant::OneChange, text)?;
        }
        Ok(())
    }

    /// Records entries that have become durable.
    pub(crate) fn on_durable_entries(&mut self, id: ReplicaId, entries: &[Entry]) -> StepResult {
        let Some(first) = entries.first() else { return Ok(()) };
        let disk = &mut self.replica(id).disk;
        let kept = first.index.0 as usize - 1;
        if kept > disk.len() {
            let text = format!(
                "{id} writes entry {} to a durable log of length {}",
                first.index.0,
                disk.len()
            );
            return violated(RaftInvariant::Recovery, text);
        }
        let overwritten = disk.split_off(kept);
        disk.extend(entries.iter().map(|entry| (entry.term, fingerprint(&entry.body))));
        self.check_lost(id, kept, &overwritten)
    }

    /// Checks and records a term and vote that have become durable.
    pub(crate) fn on_durable_hard_state(
        &mut self,
        id: ReplicaId,
        term: Term,
        vote: Option<ReplicaId>,
    ) -> StepResult {
        let hard = self.replica(id).hard_state;
        let changed = hard.0 == term && hard.1.is_some() && hard.1 != vote;
        if changed || term < hard.0 {
            let text = format!(
                "{id} had term {} and vote {:?} on its disk, and overwrites them with {} and \
                 {vote:?}",
                hard.0.0, hard.1, term.0
            );
            self.violated(RaftInvariant::OneVote, text)?;
        }
        self.replica(id).hard_state = (term, vote);
        Ok(())
    }

    /// Records a rewrite of the whole file from the state `durable`.
    pub(crate) fn on_durable_file(
        &mut self,
        id: ReplicaId,
        durable: &RaftDurableState,
    ) -> StepResult {
        self.record_memberships(&durable.entries);
        let log = self.full_log(id, durable)?;
        self.on_durable_hard_state(id, durable.term, durable.vote)?;
        let overwritten = std::mem::replace(&mut self.replica(id).disk, log);
        self.check_lost(id, 0, &overwritten)
    }

    /// Checks that each committed entry among `overwritten`, which starts at position `kept`, is
    /// still durable on a quorum.
    fn check_lost(&self, id: ReplicaId, kept: usize, overwritten: &[EntryMark]) -> StepResult {
        let disk = &self.replicas[usize::from(id.0)].disk;
        for (at, mark) in (kept..).zip(overwritten) {
            let needed = self.committed.get(at).is_some_and(|entry| entry.mark == *mark);
            if needed && disk.get(at) != Some(mark) {
                self.check_durable(at)?;
            }
        }
        Ok(())
    }
}
