//! Reconstructs the log of a replica from its trace points.
//!
//! By the log matching property, the term at an index determines all earlier entries, so a log can
//! be stored as runs of terms. After a restart it is unknown which unsynced writes the disk kept.
//! The replica then has several possible logs, until later trace points rule some of them out.

use stormglass_cluster::raft::{Index, Term};

/// A Raft log without its contents, stored as runs of entries with the same term.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct TermLog {
    /// Last index covered by a snapshot. Terms before this index are unknown.
    base: Index,
    /// The first entry of each run, and its term.
    runs: Vec<(Index, Term)>,
    last: Index,
}

impl TermLog {
    pub(crate) fn after_snapshot(index: Index, term: Term) -> Self {
        TermLog { base: index, runs: vec![(index, term)], last: index }
    }
    /// Whether the index is before the last entry of the snapshot, so that its term is unknown.
    pub(crate) fn is_in_snapshot(&self, index: Index) -> bool {
        index < self.base
    }
    /// Returns the term at an index; `None` before the first known entry or after the last.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index > self.last {
            return None;
        }
        let after = self.runs.partition_point(|(first, _)| *first <= index);
        after.checked_sub(1).map(|at| self.runs[at].1)
    }
    pub(crate) fn last_term(&self) -> Term {
        self.runs.last().map_or(Term(0), |(_, term)| *term)
    }

    pub(crate) fn append(&mut self, index: Index, term: Term) {
        if self.runs.is_empty() || self.last_term() != term {
            self.runs.push((index, term));
        }
        self.last = index;
    }

    /// Removes the entries from index `from` on.
    pub(crate) fn truncate(&mut self, from: Index) {
        let last = Index(from.0.saturating_sub(1));
        if last >= self.last {
            return;
        }
        self.last = last;
        self.runs.retain(|(first, _)| *first <= last);
        self.base = self.base.min(last);
    }

    /// Returns the first index up to `upto` at which this log differs from `committed`.
    pub(crate) fn first_mismatch(&self, committed: &TermLog, upto: Index) -> Option<Index> {
        let upto = upto.min(committed.last);
        let begin = self.base.max(committed.base).max(Index(1));
        // Terms change only where a run starts or this log ends, so only those indices need
        // comparing.
        let starts = self.runs.iter().chain(&committed.runs).map(|(first, _)| *first);
        let end = Index(self.last.0 + 1);
        let candidates = starts.chain([begin, end]).filter(|at| (begin..=upto).contains(at));
        candidates.filter(|at| self.term_at(*at) != committed.term_at(*at)).min()
    }

    /// Appends the entries that `leader` has after the end of this log, up to `upto`.
    pub(crate) fn extend(&mut self, leader: &TermLog, upto: Index) {
        let begin = Index(self.last.0 + 1);
        for (at, (first, term)) in leader.runs.iter().enumerate() {
            let end = leader.runs.get(at + 1).map_or(leader.last, |(next, _)| Index(next.0 - 1));
            let (first, end) = ((*first).max(begin), end.min(upto));
            if first <= end {
                self.append(first, *term);
                self.last = end;
            }
        }
    }
}

/// The logs that a replica may have, given its trace points so far.
#[derive(Clone, Debug)]
pub(crate) struct PossibleLogs {
    /// Never empty. All have the same last index.
    possible: Vec<TermLog>,
    /// Versions of the log from before a truncation or snapshot that may not be durable yet.
    older: Vec<TermLog>,
}

impl Default for PossibleLogs {
    fn default() -> Self {
        PossibleLogs { possible: vec![TermLog::default()], older: Vec::new() }
    }
}

impl PossibleLogs {
    pub(crate) fn possible(&self) -> &[TermLog] {
        &self.possible
    }
    /// Returns the log if only one is possible.
    pub(crate) fn certain(&self) -> Option<&TermLog> {
        match self.possible.as_slice() {
            [log] => Some(log),
            _ => None,
        }
    }
    pub(crate) fn last_index(&self) -> Index {
        self.possible[0].last
    }

    /// Keeps the logs that satisfy `is_possible`. If none does, keeps all and returns false.
    pub(crate) fn retain(&mut self, is_possible: impl Fn(&TermLog) -> bool) -> bool {
        let any_possible = self.possible.iter().any(&is_possible);
        if any_possible {
            self.possible.retain(is_possible);
        }
        any_possible
    }

    pub(crate) fn append(&mut self, index: Index, term: Term) {
        self.possible.iter_mut().for_each(|log| log.append(index, term));
    }

    pub(crate) fn truncate(&mut self, from: Index) {
        self.older.extend(self.possible.iter().cloned());
        self.possible.iter_mut().for_each(|log| log.truncate(from));
        deduplicate(&mut self.possible);
        deduplicate(&mut self.older);
    }

    pub(crate) fn install(&mut self, index: Index, term: Term) {
        let installed = vec![TermLog::after_snapshot(index, term)];
        self.older.append(&mut std::mem::replace(&mut self.possible, installed));
    }

    /// Handles a sync up to `last`. Older versions are ruled out only if the whole log is durable.
    pub(crate) fn on_persisted(&mut self, last: Index) {
        if last == self.last_index() {
            self.older.clear();
        }
    }

    /// Handles a restart with a log that ends at `last`. Returns false if no version of the log was
    /// that long.
    pub(crate) fn on_recovered(&mut self, last: Index) -> bool {
        let mut candidates = std::mem::take(&mut self.older);
        candidates.append(&mut self.possible);
        candidates.retain(|log| log.last >= last);
        candidates.iter_mut().for_each(|log| log.truncate(Index(last.0 + 1)));
        deduplicate(&mut candidates);
        if candidates.is_empty() {
            *self = PossibleLogs::default();
            return false;
        }
        self.possible = candidates;
        true
    }
}

fn deduplicate(logs: &mut Vec<TermLog>) {
    let mut distinct: Vec<TermLog> = Vec::with_capacity(logs.len());
    for log in logs.drain(..) {
        if !distinct.contains(&log) {
            distinct.push(log);
        }
    }
    *logs = distinct;
}
