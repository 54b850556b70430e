//! Fast paths of the top-N specification. None of them changes what it expects.
//!
//! A top-N without `PARTITION BY` has one key, so each tuple of the job is audited.
//!
//! * A change finds its old row by identity: the upsert key, or else all values. That takes a hash
//!   index, except where only a few rows are stored and a scan is cheaper.
//! * Most rows miss the first N or keep their rank. [`Ranking::is_out_of_reach`] and
//!   [`Ranking::update_in_place`] handle those without removing and inserting a row.
//!
//! `Ranking` models one key: `first` holds its first N rows, and `stored` the others and the index.
//! The *copies* of a row are the stored rows with the same identity.

use std::sync::Arc;

use stormglass_api::value::{Value, fingerprint};
use stormglass_sql_operators::rank::{RankStrategy, TopN};

use super::stored::{Edit, Ranked};
use super::{Ranking, keeps_others, offset, upsert_key, with_number};
use crate::changes::compare;
use crate::model::Expectation;

/// The largest N for which reading all rows is cheaper than an index of their identities.
const MAX_SCANNED: i64 = 32;

/// Returns the upsert key of a ranking that has only a few first rows, and so needs no index.
fn scanned_key(top: &TopN) -> Option<&[usize]> {
    let RankStrategy::UpdateFast(key) = &top.strategy else { return None };
    (top.to <= MAX_SCANNED && top.ttl.is_none()).then_some(&key[..])
}

/// Returns a hash of the identity of a row.
#[inline]
pub(super) fn identity_hash(top: &TopN, row: &[Value]) -> u64 {
    let Some(key) = upsert_key(top) else { return fingerprint(row) };
    key.iter()
        .fold(0, |hash: u64, column| hash.rotate_left(21) ^ fingerprint(&row[*column..=*column]))
}

impl Ranking {
    /// Returns the index in `first` of the row that has the same [`scanned_key`] as `row`.
    #[inline]
    fn scan(&self, top: &TopN, key: &[usize], row: &[Value]) -> Option<usize> {
        let identity = identity_hash(top, row);
        self.first.iter().position(|first| {
            first.identity == identity
                && key.iter().all(|column| first.row[*column] == row[*column])
        })
    }

    /// Adds a row to the identity index, so that a later change can find it. No index is needed if
    /// there are only inserts, or if the rows are scanned.
    pub(super) fn add_copy(&mut self, top: &TopN, entry: &Arc<Ranked>) {
        if top.strategy != RankStrategy::AppendOnly && scanned_key(top).is_none() {
            self.stored.edit(Edit::AddCopy, entry);
        }
    }

    /// Returns the best row with the identity of `row`.
    pub(super) fn best_copy(&self, top: &TopN, row: &[Value]) -> Option<&Arc<Ranked>> {
        if let Some(key) = scanned_key(top) {
            return self.first.get(self.scan(top, key, row)?);
        }
        self.stored.best_copy(identity_hash(top, row), |copy| match upsert_key(top) {
            Some(key) => key.iter().all(|column| copy[*column] == row[*column]),
            None => copy == row,
        })
    }

    /// Returns the same row as `best_copy`, and removes it from the identity index.
    pub(super) fn take_copy(&mut self, top: &TopN, row: &[Value]) -> Option<Arc<Ranked>> {
        let best = self.best_copy(top, row)?.clone();
        if scanned_key(top).is_none() {
            self.stored.edit(Edit::RemoveCopy, &best);
        }
        Some(best)
    }

    /// Whether a new row would be forgotten at once.
    pub(super) fn is_out_of_reach(&self, top: &TopN, row: &[Value]) -> bool {
        !keeps_others(top)
            && self.first.len() as i64 == top.to
            && self.first.last().is_some_and(|last| compare(&top.order, &last.row, row).is_lt())
    }

    /// Applies an update that overtakes none of the first rows. If false, nothing has changed.
    pub(super) fn update_in_place(
        &mut self,
        top: &TopN,
        row: &[Value],
        cx: &mut Expectation<'_>,
    ) -> bool {
        let Some(key) = scanned_key(top) else { return false };
        let Some(index) = self.scan(top, key, row) else { return self.is_out_of_reach(top, row) };
        // The row keeps its place if it gets better, but stays behind its predecessor.
        let against = |other: &Arc<Ranked>| compare(&top.order, row, &other.row);
        if self.first[..index].last().is_some_and(|better| against(better).is_le())
            || against(&self.first[index]).is_ge()
        {
            return false;
        }
        let arrival = self.next_arrival(top);
        let entry = Arc::make_mut(&mut self.first[index]);
        if index >= offset(top) {
            cx.replace(
                Some(with_number(top, &entry.row, index)),
                Some(with_number(top, row, index)),
            );
        }
        entry.row.clone_from_slice(row);
        entry.arrival = arrival;
        true
    }
}
