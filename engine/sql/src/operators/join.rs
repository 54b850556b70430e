//! Joins without event time, and those within windows.

use stormglass_engine::api::component::{ComponentError, Outcome};
use stormglass_engine::api::state::{ListState, MapState};
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;
use stormglass_engine::planted::PlantedBug;

use super::{Context, RowKind, Work, packed, row};
use crate::expression::Expression;
use crate::relation::JoinType;

/// Which rows of two sides belong together. Both sides are grouped by their keys.
#[derive(Clone, Debug)]
pub(crate) struct Matching {
    /// The columns of the keys on both sides.
    pub(crate) keys: [Vec<usize>; 2],
    /// Whether null equals null, for each of them.
    pub(crate) nulls: Vec<bool>,
    /// What else has to hold, over the columns of both sides.
    pub(crate) on: Option<Expression>,
    pub(crate) widths: [usize; 2],
}

impl Matching {
    /// Whether a row can have partners.
    pub(crate) fn can(&self, side: usize, row: &[Value]) -> bool {
        self.keys[side].iter().zip(&self.nulls).all(|(at, nulls)| *nulls || row[*at] != Value::Null)
    }

    /// Both rows as one, the left one first; one that is missing is null.
    pub(crate) fn both(&self, side: usize, one: &[Value], other: Option<&[Value]>) -> Vec<Value> {
        let nulls = vec![Value::Null; self.widths[1 - side]];
        let other = other.unwrap_or(&nulls);
        if side == 0 { [one, other].concat() } else { [other, one].concat() }
    }

    /// Whether two rows with the same key belong together.
    pub(crate) fn fits(
        &self,
        side: usize,
        one: &[Value],
        other: &[Value],
    ) -> Result<bool, ComponentError> {
        match &self.on {
            Some(on) => on.holds(&self.both(side, one, Some(other))),
            None => Ok(true),
        }
    }
}

/// The rows of both sides, each with how often it is there and its number of partners.
const ROWS: [MapState; 2] = [MapState::new(0, "left"), MapState::new(1, "right")];

/// A row of the other side.
struct Partner {
    row: Value,
    times: i64,
    partners: i64,
}

/// The partners of a row. The numbers are kept as one: the higher half says how often.
fn partners(
    of: &Matching,
    side: usize,
    row: &[Value],
    cx: &mut Context<'_>,
) -> Result<Vec<Partner>, ComponentError> {
    if !of.can(side, row) {
        return Ok(Vec::new());
    }
    let partner = |(row, numbers): (&Value, &Value)| {
        let numbers = numbers.as_int().unwrap_or(0);
        Partner { row: row.clone(), times: numbers >> 32, partners: numbers & 0xffff_ffff }
    };
    let all: Vec<Partner> = ROWS[1 - side].entries(cx.bolt).map(partner).collect();
    let mut found = Vec::new();
    for partner in all {
        if of.fits(side, row, super::row(&partner.row))? {
            found.push(partner);
        }
    }
    Ok(found)
}

/// Stores a row once more, or once less.
fn store(side: usize, one: &[Value], adds: bool, partners: i64, cx: &mut Context<'_>) {
    let one = packed(one);
    let known = ROWS[side].get(cx.bolt, &one).and_then(Value::as_int);
    match (known, adds) {
        (None, false) => {}
        (Some(numbers), false) if numbers >> 32 <= 1 => ROWS[side].remove(cx.bolt, &one),
        (Some(numbers), false) => ROWS[side].put(cx.bolt, one, (numbers - (1 << 32)).into()),
        (known, true) => {
            let times = known.map_or(0, |numbers| numbers >> 32) + 1;
            ROWS[side].put(cx.bolt, one, (times << 32 | partners).into());
        }
    }
}

impl Partner {
    /// Emits something as often as the row is there, if it has this number of partners.
    fn emit(
        &self,
        partners: i64,
        change: RowKind,
        what: &[Value],
        cx: &mut Context<'_>,
    ) -> Outcome {
        let times = if self.partners == partners { self.times } else { 0 };
        (0..times).try_for_each(|_| cx.emit(change, what.to_vec()))
    }
    fn set(&self, side: usize, partners: i64, cx: &mut Context<'_>) {
        let numbers = self.times << 32 | partners.max(0);
        ROWS[side].put(cx.bolt, self.row.clone(), numbers.into());
    }
}

/// A join of all rows that both sides have.
#[derive(Clone, Debug)]
pub(crate) struct RegularJoin {
    pub(crate) matching: Matching,
    /// Whether rows of a side stay without a partner.
    pub(crate) outer: [bool; 2],
}

impl Work for RegularJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS[0]).state(ROWS[1]);
    }

    fn change(&self, side: usize, change: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let (of, other) = (&self.matching, 1 - side);
        let found = partners(of, side, one, cx)?;
        let all: i64 = found.iter().map(|partner| partner.times).sum();
        store(side, one, change.adds(), if self.outer[side] { all } else { 0 }, cx);
        if found.is_empty() {
            return match self.outer[side] {
                true => {
                    let change = if change.adds() { RowKind::Insert } else { RowKind::Delete };
                    cx.emit(change, of.both(side, one, None))
                }
                false => Ok(()),
            };
        }
        // A row that comes or goes without a partner is no update.
        let kind = match change.adds() {
            true if self.outer[side] || self.outer[other] => RowKind::Insert,
            false if self.outer[side] => RowKind::Delete,
            _ => change,
        };
        if self.outer[other] && change.adds() {
            for partner in &found {
                if partner.partners > 0 || !cx.bolt.bug(PlantedBug::LonelyRowKept) {
                    partner.emit(
                        0,
                        RowKind::Delete,
                        &of.both(other, row(&partner.row), None),
                        cx,
                    )?;
                }
                partner.set(other, partner.partners + 1, cx);
            }
        }
        for partner in &found {
            for _ in 0..partner.times {
                cx.emit(kind, of.both(side, one, Some(row(&partner.row))))?;
            }
        }
        if self.outer[other] && !change.adds() {
            for partner in &found {
                partner.emit(1, RowKind::Insert, &of.both(other, row(&partner.row), None), cx)?;
                partner.set(other, partner.partners - 1, cx);
            }
        }
        Ok(())
    }
}

/// Left rows that have a partner, or that have none.
#[derive(Clone, Debug)]
pub(crate) struct SemiJoin {
    pub(crate) matching: Matching,
    /// Whether those without a partner are wanted.
    pub(crate) anti: bool,
}

impl Work for SemiJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS[0]).state(ROWS[1]);
    }

    fn change(&self, side: usize, change: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let found = partners(&self.matching, side, one, cx)?;
        if side == 0 {
            let all = found.iter().map(|partner| partner.times).sum();
            store(0, one, change.adds(), all, cx);
            return if found.is_empty() == self.anti {
                cx.emit(change, one.to_vec())
            } else {
                Ok(())
            };
        }
        store(1, one, change.adds(), 0, cx);
        for partner in found {
            let (turns, by) = if change.adds() { (0, 1) } else { (1, -1) };
            let kind = match (self.anti, change.adds()) {
                (false, _) => change,
                (true, true) => RowKind::Delete,
                (true, false) => RowKind::Insert,
            };
            partner.emit(turns, kind, row(&partner.row), cx)?;
            partner.set(0, partner.partners + by, cx);
        }
        Ok(())
    }
}

/// The rows of a window.
const WINDOW: [ListState; 2] = [ListState::new(0, "left"), ListState::new(1, "right")];

/// A join of rows in the same window, which is a part of the key.
#[derive(Clone, Debug)]
pub(crate) struct WindowJoin {
    pub(crate) matching: Matching,
    pub(crate) how: JoinType,
    /// The column with the end of the window on both sides.
    pub(crate) ends: [usize; 2],
}

impl Work for WindowJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WINDOW[0]).state(WINDOW[1]).timers();
    }

    fn change(&self, side: usize, _: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let end = one[self.ends[side]].as_int().unwrap_or(i64::MAX) - 1;
        if end > cx.now() {
            WINDOW[side].add(cx.bolt, packed(one));
            cx.set_timer(end);
        } else {
            cx.drop_late(side, RowKind::Insert, one, end);
        }
        Ok(())
    }

    fn time(&self, _: i64, _: &[Value], cx: &mut Context<'_>) -> Outcome {
        let (left, right) = (cx.take(&WINDOW[0]), cx.take(&WINDOW[1]));
        let of = &self.matching;
        let mut joined = vec![false; right.len()];
        for one in &left {
            let (one, mut alone) = (row(one), true);
            for (at, other) in right.iter().enumerate() {
                let other = row(other);
                if of.can(0, one) && of.fits(0, one, other)? {
                    (alone, joined[at]) = (false, true);
                    if matches!(self.how, JoinType::Both(_)) {
                        cx.emit(RowKind::Insert, of.both(0, one, Some(other)))?;
                    }
                }
            }
            match self.how {
                JoinType::Both([true, _]) if alone => {
                    cx.emit(RowKind::Insert, of.both(0, one, None))?;
                }
                JoinType::Semi if !alone => cx.emit(RowKind::Insert, one.to_vec())?,
                JoinType::Anti if alone => cx.emit(RowKind::Insert, one.to_vec())?,
                _ => {}
            }
        }
        if matches!(self.how, JoinType::Both([_, true])) {
            for (other, _) in right.iter().zip(joined).filter(|(_, joined)| !joined) {
                cx.emit(RowKind::Insert, of.both(1, row(other), None))?;
            }
        }
        Ok(())
    }
}
