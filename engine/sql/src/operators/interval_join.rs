//! The join of rows whose times are near each other.

use stormglass_engine::api::component::Outcome;
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::time::{END, LateKind};
use stormglass_engine::api::value::Value;

use super::join::Matching;
use super::{Context, RowKind, Work, packed, row};
use crate::late::LateRow;

/// Time, row, and whether it has had a partner, one after the other.
const ROWS: [ValueState; 2] = [ValueState::new(0, "left"), ValueState::new(1, "right")];
/// When the rows of each side are looked through next; null if there are none.
const CLEANED: ValueState = ValueState::new(2, "cleaned");

/// Joins rows by key and time.
#[derive(Clone, Debug)]
pub(crate) struct IntervalJoin {
    pub(crate) matching: Matching,
    pub(crate) outer: [bool; 2],
    /// The columns with the times of both sides.
    pub(crate) times: [usize; 2],
    /// How much later a partner can be than a row of each side, in milliseconds.
    pub(crate) after: [i64; 2],
}

impl IntervalJoin {
    /// The latest time of rows that can have no partner any more.
    fn expired(&self, side: usize, now: i64) -> i64 {
        if now == END { END } else { now.saturating_sub(self.after[side]).saturating_sub(1) }
    }

    /// Looks through the rows of a side when the first of them expires.
    fn clean_at(&self, side: usize, time: i64, cx: &mut Context<'_>) {
        let at = time + self.after[side] + 1;
        cx.set_timer(at);
        let mut cleaned = cx.take(&CLEANED);
        cleaned.resize(2, Value::Null);
        cleaned[side] = at.into();
        cx.put(&CLEANED, cleaned);
    }
}

impl Work for IntervalJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS[0]).state(ROWS[1]).state(CLEANED).timers();
    }

    fn change(&self, side: usize, _: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let (of, other, now) = (&self.matching, 1 - side, cx.now());
        let Some(time) = one[self.times[side]].as_int() else { return Ok(()) };
        let (from, to) = (time - self.after[other], time + self.after[side]);
        let (mut has_partner, mut kept) = (false, Vec::new());
        // Partners that are behind the watermark, too. Others like them may have expired.
        let mut old_partners = Vec::new();
        let expired = self.expired(other, now);
        let all = cx.take(&ROWS[other]);
        for partner in all.chunks_exact(3) {
            let at = partner[0].as_int().unwrap_or(0);
            let (found, mut joined) = (row(&partner[1]), partner[2] == Value::Bool(true));
            if (from..=to).contains(&at) && of.can(side, one) && of.fits(side, one, found)? {
                (has_partner, joined) = (true, true);
                old_partners.extend((time <= now && at <= now).then(|| found.to_vec()));
                cx.emit(RowKind::Insert, of.both(side, one, Some(found)))?;
            }
            if at > expired {
                kept.extend([partner[0].clone(), partner[1].clone(), joined.into()]);
            } else if self.outer[other] && !joined {
                cx.emit(RowKind::Insert, of.both(other, found, None))?;
            }
        }
        cx.put(&ROWS[other], kept);
        if time <= now {
            let has_effect = has_partner || now < to || self.outer[side];
            let kind = if has_effect { LateKind::Processed } else { LateKind::Dropped };
            // With such bounds, a row can expire before the watermark has reached it.
            let partners = Some(old_partners).filter(|_| self.after[other] >= 0 || now >= to);
            let late = LateRow::new(kind, side, RowKind::Insert, one);
            LateRow { partners, partner_time: self.times[other], ..late }.report(time, cx);
        }
        if now < to {
            let mut all = cx.take(&ROWS[side]);
            let is_first = all.is_empty();
            all.extend([time.into(), packed(one), has_partner.into()]);
            cx.put(&ROWS[side], all);
            if is_first {
                self.clean_at(side, time, cx);
            }
        } else if self.outer[side] && !has_partner {
            cx.emit(RowKind::Insert, of.both(side, one, None))?;
        }
        Ok(())
    }

    fn time(&self, at: i64, _: &[Value], cx: &mut Context<'_>) -> Outcome {
        for side in 0..2 {
            let mut cleaned = cx.take(&CLEANED);
            let is_due = cleaned.get(side) == Some(&Value::Int(at));
            if is_due {
                cleaned[side] = Value::Null;
            }
            if cleaned.iter().any(|timer| *timer != Value::Null) {
                cx.put(&CLEANED, cleaned);
            }
            if !is_due {
                continue;
            }
            let expired = self.expired(side, cx.now());
            let (mut kept, mut first) = (Vec::new(), None);
            for entry in cx.take(&ROWS[side]).chunks_exact(3) {
                let time = entry[0].as_int().unwrap_or(0);
                if time > expired {
                    first = Some(first.map_or(time, |first: i64| first.min(time)));
                    kept.extend_from_slice(entry);
                } else if self.outer[side] && entry[2] != Value::Bool(true) {
                    cx.emit(RowKind::Insert, self.matching.both(side, row(&entry[1]), None))?;
                }
            }
            cx.put(&ROWS[side], kept);
            if let Some(first) = first {
                self.clean_at(side, first, cx);
            }
        }
        Ok(())
    }
}
