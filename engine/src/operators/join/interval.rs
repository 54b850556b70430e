//! Joins of tuples whose times are near one another. Rules after Flink's `IntervalJoinOperator`.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::Span;

use super::{Join, Reader, insert, list, remove};
use crate::api::cell::{Cell, CellKind};
use crate::api::component::{Bolt, BoltContext, Outcome};
use crate::api::stream::Declarer;
use crate::api::time::Timer;
use crate::api::tuple::Tuple;
use crate::api::value::Value;
use crate::operators::window::LATE;
use crate::planted::PlantedBug;

/// Joins tuples by the distance of their times, see [`Join::between`].
#[derive(Clone, Debug)]
pub struct IntervalJoin {
    reader: Reader,
    /// How much later a partner is, at least and at most, by side.
    partner: [(i64, i64); 2],
    retention: i64,
}

/// The tuples of a key that can still find partners, by side: time, fields and whether one was
/// found, in the order of their times.
const TUPLES: [Cell; 2] =
    [Cell::new(0, "left", CellKind::Value), Cell::new(1, "right", CellKind::Value)];

impl IntervalJoin {
    pub(super) fn new(join: Join, (from, to): (i64, i64)) -> IntervalJoin {
        let partner = [(from, to), (to.saturating_neg(), from.saturating_neg())];
        IntervalJoin { reader: Reader::new(join), partner, retention: 0 }
    }

    /// Keeps tuples this much longer. By default, as in Flink, a tuple is dropped when the
    /// watermark reaches the time of its last possible partner, although one with just that time is
    /// not late yet. With a millisecond more, rows do not depend on the order in which tuples come.
    #[must_use]
    pub const fn retention(mut self, retention: Span) -> Self {
        self.retention = retention.as_millis();
        self
    }

    /// When a tuple is dropped.
    fn end(&self, side: usize, time: i64) -> i64 {
        time.saturating_add(self.partner[side].1.max(0)).saturating_add(self.retention)
    }
}

impl Bolt for IntervalJoin {
    fn declare(&self, declarer: &mut Declarer) {
        self.reader.declare(declarer);
        TUPLES.into_iter().for_each(|cell| _ = declarer.cell(cell));
        declarer.timers();
        if let [(from, to), _] = self.partner
            && from > to
        {
            declarer.refuse(alloc::format!(
                "no tuple has a partner in `between({from}, {to})`: name the lower bound first"
            ));
        }
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        for side in self.reader.join.sides(tuple) {
            let one = self.reader.read(tuple, side)?;
            if one.time < cx.watermark() {
                cx.emit_to(LATE, &self.reader.join.row(&one.key, &[one.time], one.alone(side)));
                continue;
            }
            let (from, to) = self.partner[side];
            let near = one.time.saturating_add(from)..=one.time.saturating_add(to);
            let is_near = |of: &[Value]| of[0].as_int().is_some_and(|time| near.contains(&time));
            let others = cx.cell(&TUPLES[1 - side]).map_or(&[][..], list).chunks(3);
            let partners: Vec<[Value; 2]> =
                others.filter(|of| is_near(of)).map(|of| [of[0].clone(), of[1].clone()]).collect();
            if !partners.is_empty() && !cx.bug(PlantedBug::PartnerNotNoted) {
                cx.update(&TUPLES[1 - side], &mut |cell| {
                    let Value::List(all) = cell else { return };
                    let all = Arc::make_mut(all).chunks_mut(3);
                    all.filter(|of| is_near(of)).for_each(|of| of[2] = Value::Bool(true));
                });
            }
            let found = Value::Bool(!partners.is_empty());
            let entry = [Value::Int(one.time), one.fields.clone(), found];
            cx.update(&TUPLES[side], &mut |cell| insert(cell, entry.clone()));
            let early = cx.bug(PlantedBug::PartnerDroppedEarly);
            cx.set_timer(if early { one.time } else { self.end(side, one.time) });
            for [time, other] in &partners {
                let both = if side == 0 { [&one.fields, other] } else { [other, &one.fields] };
                let time = one.time.max(time.as_int().unwrap_or(one.time));
                let row = self.reader.join.row(&one.key, &[time], both.map(Some));
                cx.emit(&row);
            }
        }
        Ok(())
    }

    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let early = cx.bug(PlantedBug::PartnerDroppedEarly);
        for (side, tuples) in TUPLES.iter().enumerate() {
            let is_over = |of: &[Value]| {
                let time = of[0].as_int().unwrap_or(0);
                (if early { time } else { self.end(side, time) }) <= timer.at
            };
            let mut over = Vec::new();
            cx.update(tuples, &mut |cell| over = remove::<3>(cell, is_over));
            let alone = |of: &&[Value]| of[2] == Value::Bool(false);
            for one in over.chunks(3).filter(alone).filter(|_| self.reader.join.kind.keeps(side)) {
                let both = if side == 0 { [Some(&one[1]), None] } else { [None, Some(&one[1])] };
                cx.emit(&self.reader.join.row(timer.key, &[timer.at], both));
            }
        }
        Ok(())
    }
}
