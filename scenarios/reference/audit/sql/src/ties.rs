//! Models a retracting top-N whose counts no longer agree with its rows, as happens after state
//! expires.
//!
//! Flink keeps two states for such a top-N: a count for each sort value, and the list of rows with
//! that value, here called a *tie*. The lists expire separately, and ranks are then computed from
//! stale counts.

use std::sync::Arc;

use stormglass_api::operators::changes::RowKind::{
    self, Delete, Insert, UpdateAfter, UpdateBefore,
};
use stormglass_audit::specification::Rule;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::rank::TopN;

use crate::changes::{Row, compare};
use crate::model::Expectation;

/// The rows with the sort values of `sample`.
#[derive(Clone, Debug)]
struct Tie {
    sample: Row,
    /// Number of ranks that the tie takes. It does not expire with the rows.
    count: usize,
    rows: Vec<Row>,
    deadline: i64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Ties {
    sorted: Vec<Arc<Tie>>,
    /// Whether rows have expired, or a retraction has missed its row.
    is_disturbed: bool,
}

impl Ties {
    pub(crate) fn is_empty(&self) -> bool {
        self.sorted.is_empty()
    }

    /// Returns the tie at an index, after dropping its rows if they have expired.
    fn read(&mut self, index: usize, cx: &mut Expectation<'_>) -> &mut Tie {
        let tie = Arc::make_mut(&mut self.sorted[index]);
        if tie.deadline <= cx.clock && !std::mem::take(&mut tie.rows).is_empty() {
            self.is_disturbed = true;
            cx.report(Rule::Expiry, 0);
        }
        tie
    }

    /// Applies a change. Returns the changes of the result with their 0-based ranks, or `None` if
    /// they are the same as without expiry.
    pub(crate) fn apply(
        &mut self,
        top: &TopN,
        input: InputChange<'_>,
        deadline: i64,
        cx: &mut Expectation<'_>,
    ) -> Option<Vec<(RowKind, Row, usize)>> {
        let (adds, row, limit) = (input.change.adds(), Row::from(input.row), top.to as usize);
        let is_numbered = top.needs_row_number || top.from > 1;
        let search = self.sorted.binary_search_by(|tie| compare(&top.order, &tie.sample, &row));
        let tie_index = search.unwrap_or_else(|at| {
            let tie = Tie { sample: row.clone(), count: 0, rows: Vec::new(), deadline };
            self.sorted.insert(at, Arc::new(tie));
            at
        });
        // Number of ranks that the better ties take.
        let ahead: usize = self.sorted[..tie_index].iter().map(|tie| tie.count).sum();
        let tie = self.read(tie_index, cx);
        tie.deadline = deadline;
        // The rank of the row, and the rows at the next ranks as far as they are known.
        let (mut index, mut behind) = (None, Vec::new());
        if adds {
            index = Some(ahead + tie.count);
            tie.rows.push(row.clone());
            tie.count += 1;
        } else {
            // A tie that is read and has no rows left loses its stale count.
            if tie.rows.is_empty() && ahead < limit + usize::from(is_numbered) {
                tie.count = 0;
            }
            if let Some(at) = tie.rows.iter().position(|other| *other == row) {
                tie.rows.remove(at);
                index = (tie.count > 0).then_some(ahead + at);
                behind.extend(tie.rows[at..].iter().take(limit).cloned().map(Some));
            }
            tie.count = tie.count.saturating_sub(1);
        }
        self.is_disturbed |= index.is_none();
        let index = index.unwrap_or(limit).min(limit);
        // Collect the rows of the following ties, up to rank N. A tie that is only counted and not
        // read contributes `None`s.
        for at in tie_index + 1..self.sorted.len() {
            let (count, reached) = (self.sorted[at].count, index + behind.len());
            if reached >= limit {
                break;
            } else if count == 0 || !adds && !is_numbered && reached + count < limit {
                behind.resize(behind.len() + count, None);
                continue;
            }
            let tie = self.read(at, cx);
            if tie.rows.is_empty() {
                tie.count = 0;
            }
            let ranks = if is_numbered { tie.rows.len() } else { tie.count };
            behind.extend((0..ranks.min(limit)).map(|at| tie.rows.get(at).cloned()));
        }
        self.sorted.retain(|tie| tie.count > 0 || !tie.rows.is_empty());
        if !self.is_disturbed {
            return None;
        }
        let mut changes = Vec::new();
        // With row numbers, each later row moves by one rank. Without them, at most one row enters
        // the first N and one leaves.
        if index < limit && is_numbered {
            let shifted = Vec::from_iter([row].into_iter().chain(behind.into_iter().flatten()));
            for (index, pair) in (index..).zip(shifted.windows(2)) {
                changes.push((UpdateBefore, pair[usize::from(adds)].clone(), index));
                changes.push((UpdateAfter, pair[usize::from(!adds)].clone(), index));
            }
            let last = shifted.len() - 1;
            changes.push((if adds { Insert } else { Delete }, shifted[last].clone(), index + last));
        } else if index < limit {
            let last = behind.into_iter().nth(limit - index - 1).flatten();
            let [left, entered] = if adds { [last, Some(row)] } else { [Some(row), last] };
            changes.extend(left.map(|row| (Delete, row, index)));
            changes.extend(entered.map(|row| (Insert, row, index)));
        }
        Some(changes)
    }
}
