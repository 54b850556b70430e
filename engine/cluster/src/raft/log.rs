//! In-memory log: consecutive entries after an optional snapshot.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::raft::entry::{Entry, RaftSnapshot};
use crate::raft::types::{Index, Term};

#[cfg(test)]
mod tests;

#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    snapshot: Option<Arc<RaftSnapshot>>,
    /// Invariant: index and term of the snapshot; zero without one.
    base: Index,
    base_term: Term,
    /// Invariant: indices are consecutive and start right after `base`.
    entries: VecDeque<Entry>,
}

impl Log {
    /// # Panics
    /// If the entries have a gap, which recovery must have detected.
    pub(super) fn new(snapshot: Option<Arc<RaftSnapshot>>, entries: Vec<Entry>) -> Self {
        let mut log = Log::default();
        if let Some(snapshot) = snapshot {
            log.compact(snapshot);
        }
        entries.into_iter().for_each(|entry| log.push(entry));
        log
    }

    pub(super) fn snapshot(&self) -> Option<&Arc<RaftSnapshot>> {
        self.snapshot.as_ref()
    }
    /// Returns the last index covered by the snapshot; zero without one.
    pub(super) fn base(&self) -> Index {
        self.base
    }
    pub(super) fn last(&self) -> Index {
        Index(self.base.0 + self.entries.len() as u64)
    }
    pub(super) fn last_term(&self) -> Term {
        self.entries.back().map_or(self.base_term, |entry| entry.term)
    }
    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter()
    }

    /// Returns the position of `index` in `entries`, which may be past the end; `None` if the
    /// snapshot covers it.
    fn offset(&self, index: Index) -> Option<usize> {
        usize::try_from(index.0.checked_sub(self.base.0)?.checked_sub(1)?).ok()
    }
    pub(super) fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.offset(index)?)
    }
    /// Returns `None` for an index before the snapshot's or past the last entry.
    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base {
            return Some(self.base_term);
        }
        self.get(index).map(|entry| entry.term)
    }
    /// Returns the entries starting at `from` and their size in bytes. The size is at most `limit`,
    /// except that the first entry is always included.
    pub(super) fn batch(&self, from: Index, limit: u64) -> (Vec<Entry>, u64) {
        let from = self.offset(from).map_or(self.entries.len(), |at| at.min(self.entries.len()));
        let (mut count, mut bytes) = (0, 0);
        for entry in self.entries.range(from..) {
            let new_bytes = bytes + entry.size();
            if new_bytes > limit && count > 0 {
                break;
            }
            (count, bytes) = (count + 1, new_bytes);
        }
        // Counted first, so that the list is allocated once.
        let batch = self.entries.range(from..from + count).cloned().collect();
        (batch, bytes)
    }

    pub(super) fn push(&mut self, entry: Entry) {
        assert_eq!(entry.index, self.last().next(), "the log has no gaps");
        self.entries.push_back(entry);
    }
    /// Removes all entries at or after `from`.
    pub(super) fn truncate(&mut self, from: Index) {
        self.entries.truncate(self.offset(from).unwrap_or(0));
    }
    /// Replaces the log up to the snapshot's index with the snapshot. Later entries stay only if
    /// the log matches the snapshot's index and term.
    pub(super) fn compact(&mut self, snapshot: Arc<RaftSnapshot>) {
        if self.term_at(snapshot.index) == Some(snapshot.term) {
            self.entries.retain(|entry| entry.index > snapshot.index);
        } else {
            self.entries.clear();
        }
        (self.base, self.base_term) = (snapshot.index, snapshot.term);
        self.snapshot = Some(snapshot);
    }

    /// Returns the last index up to `index` whose term is at most `term`, with its term. The
    /// leader's and the follower's logs cannot match after that index.
    pub(super) fn last_possible_match(&self, index: Index, term: Term) -> (Index, Term) {
        let mut candidate = index.min(self.last());
        loop {
            match self.term_at(candidate) {
                Some(candidate_term) if candidate_term > term && candidate > self.base => {
                    candidate = Index(candidate.0 - 1)
                }
                Some(candidate_term) => return (candidate, candidate_term),
                None => return (candidate.min(self.base), Term(0)),
            }
        }
    }
}
