//! Models the time to live of single rows of a top-N. The time to live of the whole key is not
//! modelled here.
//!
//! Flink stores the rows in several state entries, each with its own deadline.
//!
//! * If only the first N rows are stored, the operator reads them from a cache, and notices that
//!   an entry has expired only when it refills the cache: see [`Ranking::admits`].
//! * If all rows are stored, [`crate::ties`] tracks those that Flink still has: see
//!   [`Ranking::expire_ties`].
//!
//! `Ranking` is the audit's model of one key of a top-N: `first` holds the first N rows, and
//! `stored` the others. `top` is the operator's settings.

use std::cmp::Ordering;

use stormglass_api::value::Value;
use stormglass_audit::specification::Rule;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::rank::TopN;

use super::{Ranking, is_numbered, keeps_others, upsert_key, with_number};
use crate::changes::{Row, compare, identity};
use crate::model::Expectation;

/// Returns the values that rows share if they expire together.
fn state_entry(top: &TopN, row: &[Value]) -> Row {
    if top.to == 1 {
        return identity(row, Some(&[]));
    }
    let sort_columns = Vec::from_iter(top.order.iter().map(|sort_key| sort_key.column));
    identity(row, Some(upsert_key(top).unwrap_or(&sort_columns)))
}

impl Ranking {
    /// Applies the time to live of a top-N that stores only its first N rows, before `row` is
    /// added. Returns false if the operator ignores the row.
    pub(super) fn admits(&mut self, top: &TopN, row: &[Value], cx: &mut Expectation<'_>) -> bool {
        let Some(ttl) = top.ttl else { return true };
        if keeps_others(top) {
            return true;
        }
        let deadline = cx.deadline(ttl.after);
        // Expiry is noticed when the cache is refilled. A top-1 notices it at every row.
        if top.to == 1 || self.cached_until.is_none_or(|until| until <= cx.clock) {
            self.expire(top, cx);
            self.cached_until = Some(deadline);
        }
        // While fewer than N rows are stored, there is no worst row to beat.
        let worst = self.stored.others().last().or(self.first.get(top.to as usize - 1));
        let order = worst.map_or(Ordering::Less, |worst| compare(&top.order, row, &worst.row));
        let is_known = self.best_copy(top, row).is_some();
        let entry = state_entry(top, row);
        if top.to == 1 {
            self.outlives_key = true;
            if order.is_lt() {
                self.deadlines.insert(entry, deadline.saturating_add_unsigned(ttl.after.0));
                return true;
            }
            // A new version of the stored row replaces it, but keeps its deadline.
            return order.is_eq() && is_known && *self.first[0].row != *row;
        }
        if order.is_ge() && !is_known {
            return false;
        }
        self.deadlines.insert(entry, deadline);
        // The rest of the tie of a displaced row is written again.
        if let Some(displaced) = worst
            && !is_known
            && !is_numbered(top)
        {
            self.deadlines.insert(state_entry(top, &displaced.row), deadline);
        }
        true
    }

    /// Forgets the expired rows. The others move up without a change.
    fn expire(&mut self, top: &TopN, cx: &mut Expectation<'_>) {
        self.deadlines.retain(|_, deadline| *deadline > cx.clock);
        for entry in Vec::from_iter(self.first.iter().chain(self.stored.others()).cloned()) {
            if !self.deadlines.contains_key(&state_entry(top, &entry.row)) {
                self.remove(&entry);
                self.take_copy(top, &entry.row);
                cx.report(Rule::Expiry, 0);
            }
        }
        while self.promote(top).is_some() {}
    }

    /// Applies the time to live of a top-N that stores all rows, after the change `input`. If that
    /// alters the output, it replaces the expected changes.
    pub(super) fn expire_ties(
        &mut self,
        top: &TopN,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) {
        if let Some(ttl) = top.ttl
            && keeps_others(top)
            && let Some(changes) = self.ties.apply(top, input, cx.deadline(ttl.after), cx)
        {
            cx.changes.clear();
            for (kind, row, index) in changes {
                if (top.from..=top.to).contains(&(index as i64 + 1)) {
                    cx.emit(kind, with_number(top, &row, index));
                }
            }
        }
    }
}
