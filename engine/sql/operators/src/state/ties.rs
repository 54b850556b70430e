//! The state of Flink's `RetractableTopNFunction` under a time to live.
//!
//! Rows with equal sort values form a tie, and expire together. Their count lives as long as the
//! key, so expired rows keep their ranks until a change needs one of them.

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;

use super::expiry::has_passed;
use super::paged_rows::{PagedRows, RowCursor};
use crate::sort::{Order, compare_rows};

/// Number of values that follow the row of a tie: its count and its deadline.
pub const TIE_SUFFIX: usize = 2;

/// The state of one key during a change. `rows` has all rows in order. `ties` has one entry for
/// each tie: a row, its count and its deadline. `limit` is N.
pub(crate) struct TiedRows<'a> {
    pub(crate) order: &'a [Order],
    pub(crate) limit: usize,
    /// Whether each row that changes its rank is emitted.
    pub(crate) is_numbered: bool,
    pub(crate) rows: PagedRows<'a>,
    pub(crate) ties: PagedRows<'a>,
    pub(crate) now: i64,
    /// Whether a change has met expired rows.
    pub(crate) has_expired: bool,
    /// Receives each change of the result, with its 0-based rank.
    pub(crate) emit: &'a mut dyn FnMut(RowKind, &[Value], usize),
}

impl TiedRows<'_> {
    fn count(&self, tie: RowCursor) -> usize {
        self.ties.get(tie).and_then(|tie| tie[self.rows.width].as_int()).unwrap_or(0) as usize
    }

    fn range_of(&self, row: &[Value]) -> std::ops::Range<RowCursor> {
        let order = |other: &[Value]| compare_rows(self.order, other, row);
        let start = self.rows.search(RowCursor::default(), |other| order(other).is_lt());
        start..self.rows.search(start, |other| order(other).is_le())
    }

    /// Returns as many rows of a tie as can have a rank. Removes them if they have expired.
    fn read(&mut self, tie: RowCursor) -> Vec<Vec<Value>> {
        let Some(tie) = self.ties.get(tie) else { return Vec::new() };
        let mut range = self.range_of(tie);
        while !range.is_empty() && has_passed(&tie[self.rows.width + 1], self.now) {
            self.rows.remove(range.start, &mut Vec::new());
            (range, self.has_expired) = (self.range_of(tie), true);
        }
        let places = (0..=self.limit).map(|index| self.rows.skip(range.start, index));
        let rows = places.take_while(|at| *at < range.end).filter_map(|at| self.rows.get(at));
        rows.map(<[Value]>::to_vec).collect()
    }

    /// Applies a change. The rows of its tie then live until `deadline`.
    pub(crate) fn update(&mut self, adds: bool, row: &[Value], deadline: i64) {
        let order = self.order;
        let entry = |count: usize| [row, &[Value::Int(count as i64), deadline.into()]].concat();
        let find = |ties: &PagedRows<'_>| {
            ties.search(RowCursor::default(), |tie| compare_rows(order, tie, row).is_lt())
        };
        let place = find(&self.ties);
        if self.ties.get(place).is_none_or(|tie| compare_rows(order, tie, row).is_ne()) {
            self.ties.insert(place, &entry(0));
        }
        let row_tie = find(&self.ties);
        // Count the rows in earlier ties, stopping beyond the limit.
        let (mut tie, mut rows_ahead) = (RowCursor::default(), 0);
        while tie < row_tie && rows_ahead <= self.limit {
            (tie, rows_ahead) = (self.ties.skip(tie, 1), rows_ahead + self.count(tie));
        }
        let (mut count, tied) = (self.count(row_tie), self.read(row_tie));
        if adds {
            self.shift(true, row, rows_ahead + count, row_tie, Vec::new());
            self.rows.insert(self.range_of(row).end, row);
            count += 1;
        } else {
            if let Some(at) = tied.iter().position(|other| other == row)
                && count > 0
            {
                self.shift(false, row, rows_ahead + at, row_tie, tied[at + 1..].to_vec());
            }
            if let Some(at) = self.rows.find(self.range_of(row), |other| other == row) {
                self.rows.remove(at, &mut Vec::new());
            }
            // If Flink reads the tie and finds that its rows have expired, it drops the whole
            // count.
            let is_read = rows_ahead < self.limit.saturating_add(self.is_numbered.into());
            count = if is_read && tied.is_empty() { 0 } else { count.saturating_sub(1) };
        }
        if count == 0 && self.range_of(row).is_empty() {
            self.ties.remove(row_tie, &mut Vec::new());
        } else {
            self.ties.replace(row_tie, &entry(count));
        }
    }

    /// Emits the changes for a row that takes or leaves the rank `start`. It is followed by `rows`
    /// in its `tie`, and then by the later ties.
    fn shift(
        &mut self,
        adds: bool,
        row: &[Value],
        start: usize,
        mut tie: RowCursor,
        mut rows: Vec<Vec<Value>>,
    ) {
        use RowKind::{Delete, Insert, UpdateAfter, UpdateBefore};
        if !adds && !self.is_numbered {
            (self.emit)(Delete, row, start);
        }
        // Walk the following ties up to the limit. With row numbers each rank gets an update, and
        // `carried` is the row that moves on to the next rank. Without them, only the row at the
        // limit enters or leaves.
        let (mut index, mut carried, mut count) = (start, row.to_vec(), rows.len());
        while index < self.limit {
            let free = self.limit - index;
            if self.is_numbered {
                for next in rows.drain(..).take(free) {
                    let [old, new] = if adds { [&next, &carried] } else { [&carried, &next] };
                    (self.emit)(UpdateBefore, old, index);
                    (self.emit)(UpdateAfter, new, index);
                    (index, carried) = (index + 1, next);
                }
            } else {
                // Flink fails if it lacks this row.
                if let Some(last) = rows.get(free - 1)
                    && count >= free
                {
                    (self.emit)(if adds { Delete } else { Insert }, last, self.limit - 1);
                }
                index += count;
            }
            let next = self.ties.skip(tie, 1);
            if index >= self.limit || next == self.ties.end() {
                break;
            }
            count = self.count(next);
            // Read the next tie only where Flink does, because a read removes expired rows.
            let is_read = count > 0 && (adds || self.is_numbered || index + count >= self.limit);
            rows = if is_read { self.read(next) } else { Vec::new() };
            if is_read && rows.is_empty() {
                self.ties.remove(next, &mut Vec::new());
                count = 0;
            } else {
                tie = next;
            }
        }
        match (self.is_numbered, adds) {
            (true, _) => (self.emit)(if adds { Insert } else { Delete }, &carried, index),
            (false, true) => (self.emit)(Insert, row, start),
            (false, false) => {}
        }
    }
}
