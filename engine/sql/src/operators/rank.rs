//! The first rows of each key in an order.

use std::cmp::Ordering;

use stormglass_engine::api::component::Outcome;
use stormglass_engine::api::state::ListState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;
use stormglass_engine::planted::PlantedBug;

use super::{Context, RowKind, Work, packed, row};
use crate::relation::{Order, compare};

/// Rows in their order.
const ROWS: ListState = ListState::new(0, "rows");

/// How rows change, and so which of them have to be kept.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Top {
    /// New ones come, and that is all.
    New,
    /// Any row can be taken back: all are kept.
    All,
    /// Rows with these columns as a key are updated, and only rise. None is deleted.
    Rising(Vec<usize>),
    /// The same, but a row can fall when it is no longer null: all are kept.
    Updated(Vec<usize>),
}

/// Ranks the rows of each key, and gives out those between two places. Adds the place as a column.
#[derive(Clone, Debug)]
pub(crate) struct Ranking {
    pub(crate) order: Vec<Order>,
    /// Whether a row goes before those of equal order that came earlier.
    pub(crate) newest_first: bool,
    pub(crate) from: i64,
    pub(crate) to: i64,
    /// Whether the place is needed; otherwise it is null.
    pub(crate) numbered: bool,
    pub(crate) top: Top,
    /// The column with the end of a row's window, at which the ranking comes out once.
    pub(crate) end: Option<usize>,
}

impl Ranking {
    /// Gives out a row with its place, counted from 0.
    fn emit(&self, change: RowKind, one: &Value, at: usize, cx: &mut Context<'_>) -> Outcome {
        let place = at as i64 + 1;
        if !(self.from..=self.to).contains(&place) {
            return Ok(());
        }
        let mut one = row(one).to_vec();
        // One of one has a number that is known.
        one.push(if self.numbered || self.to == 1 { place.into() } else { Value::Null });
        cx.emit(change, one)
    }

    /// Gives out what has changed between two places.
    fn shift(
        &self,
        before: &[Value],
        after: &[Value],
        places: std::ops::Range<usize>,
        cx: &mut Context<'_>,
    ) -> Outcome {
        for at in places {
            match (before.get(at), after.get(at)) {
                (Some(before), Some(after)) => {
                    self.emit(RowKind::UpdateBefore, before, at, cx)?;
                    self.emit(RowKind::UpdateAfter, after, at, cx)?;
                }
                (Some(before), None) => self.emit(RowKind::Delete, before, at, cx)?,
                (None, Some(after)) => self.emit(RowKind::Insert, after, at, cx)?,
                (None, None) => {}
            }
        }
        Ok(())
    }

    /// The place of a new row.
    fn place(&self, rows: &[Value], one: &[Value]) -> usize {
        rows.partition_point(|other| match compare(&self.order, row(other), one) {
            Ordering::Equal => !self.newest_first,
            order => order.is_lt(),
        })
    }
}

impl Work for Ranking {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS);
        if self.end.is_some() {
            declarer.timers();
        }
    }

    fn change(&self, _: usize, change: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        if let Some(end) = self.end {
            let end = one[end].as_int().unwrap_or(i64::MAX) - 1;
            if end <= cx.now() {
                cx.drop_late(0, change, one, end);
                return Ok(());
            }
            cx.set_timer(end);
        }
        if !change.adds() && self.top != Top::All {
            return Ok(());
        }
        let before = cx.take(&ROWS);
        let (to, packed) = (usize::try_from(self.to).unwrap_or(usize::MAX), packed(one));
        let keeps_all = matches!(self.top, Top::All | Top::Updated(_));
        let mut after = before.clone();
        // Where the row was, and where it is.
        let was = match &self.top {
            Top::New => None,
            Top::All if change.adds() => None,
            Top::All => before.iter().position(|other| row(other) == one),
            Top::Rising(key) | Top::Updated(key) => {
                before.iter().position(|other| key.iter().all(|at| row(other)[*at] == one[*at]))
            }
        };
        if let Some(was) = was {
            after.remove(was);
        }
        let is = match was {
            _ if !change.adds() => None,
            Some(was) if compare(&self.order, row(&before[was]), one).is_eq() => Some(was),
            _ => Some(self.place(&after, one)),
        };
        if let Some(is) = is {
            after.insert(is, packed.clone());
        }
        if !keeps_all || after.len() > to && cx.bolt.bug(PlantedBug::RankForgetsOthers) {
            after.truncate(to);
        }
        cx.put(&ROWS, after.clone());
        if self.end.is_some() {
            return Ok(());
        }
        if self.numbered || self.from > 1 {
            let places = match (was, is) {
                (Some(was), Some(is)) => was.min(is)..was.max(is) + 1,
                (Some(at), None) | (None, Some(at)) => at..before.len().max(after.len()),
                (None, None) => 0..0,
            };
            return self.shift(&before, &after, places.start..places.end.min(to), cx);
        }
        match (was, is) {
            (Some(was), Some(is)) if was < to && is < to => {
                self.emit(RowKind::UpdateBefore, &before[was], was, cx)?;
                self.emit(RowKind::UpdateAfter, &packed, is, cx)
            }
            (_, Some(is)) if is < to => {
                if let Some(last) = before.get(to - 1) {
                    self.emit(RowKind::Delete, last, to - 1, cx)?;
                }
                self.emit(RowKind::Insert, &packed, is, cx)
            }
            (Some(was), _) if was < to => {
                self.emit(RowKind::Delete, &before[was], was, cx)?;
                match after.get(to - 1) {
                    Some(next) => self.emit(RowKind::Insert, next, to - 1, cx),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    fn time(&self, _: i64, _: &[Value], cx: &mut Context<'_>) -> Outcome {
        for (at, one) in cx.take(&ROWS).iter().enumerate() {
            self.emit(RowKind::Insert, one, at, cx)?;
        }
        Ok(())
    }
}
