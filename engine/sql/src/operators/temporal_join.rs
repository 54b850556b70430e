//! `FOR SYSTEM_TIME AS OF`: the row that a table had at the time of a left row.

use stormglass_engine::api::component::Outcome;
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::time::LateKind;
use stormglass_engine::api::value::Value;

use super::join::Matching;
use super::{Context, RowKind, Work, coded, kind_of, packed, row};
use crate::late::LateRow;

/// Of both sides, one after the other: time, kind and row. Left rows are in the order of their
/// arrival, versions by time.
const ROWS: [ValueState; 2] = [ValueState::new(0, "waiting"), ValueState::new(1, "versions")];
/// The timer that is set.
const TIMER: ValueState = ValueState::new(2, "timer");

/// Added to the kind of a left row that came late.
const CAME_LATE: i64 = RowKind::ALL.len() as i64;

/// Joins each left row with the version that is valid at its time, once event time has reached it.
#[derive(Clone, Debug)]
pub(crate) struct VersionedJoin {
    pub(crate) matching: Matching,
    /// Whether left rows without a version stay.
    pub(crate) outer: bool,
    /// The columns with the times of both sides.
    pub(crate) times: [usize; 2],
}

fn time(entry: &[Value]) -> i64 {
    entry[0].as_int().unwrap_or(0)
}

impl Work for VersionedJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS[0]).state(ROWS[1]).state(TIMER).timers();
    }

    fn change(&self, side: usize, change: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        // The old row of an update has the time of its version, which stays valid until the next.
        if side == 1 && change == RowKind::UpdateBefore {
            return Ok(());
        }
        let Some(at) = one[self.times[side]].as_int() else { return Ok(()) };
        let mut entry = [at.into(), coded(change), packed(one)];
        if at <= cx.now() {
            LateRow::new(LateKind::Processed, side, change, one).report(at, cx);
            if side == 0 {
                entry[1] = Value::Int(change as i64 + CAME_LATE);
            }
        }
        let mut all = cx.take(&ROWS[side]);
        if side == 0 {
            all.extend(entry);
        } else {
            let earlier = all.chunks_exact(3).take_while(|version| time(version) < at).count();
            let is_known = all.chunks_exact(3).nth(earlier).is_some_and(|of| time(of) == at);
            let place = 3 * earlier;
            all.splice(place..place + if is_known { 3 } else { 0 }, entry);
        }
        cx.put(&ROWS[side], all);
        // One timer is enough: it is the one of the earliest row.
        let timer = cx.bolt.get(TIMER).and_then(Value::as_int);
        if timer.is_none_or(|timer| at < timer) {
            timer.into_iter().for_each(|timer| cx.delete_timer(timer));
            cx.bolt.put(TIMER, at.into());
            cx.set_timer(at);
        }
        Ok(())
    }

    fn time(&self, _: i64, _: &[Value], cx: &mut Context<'_>) -> Outcome {
        let now = cx.now();
        let (waiting, mut versions) = (cx.take(&ROWS[0]), cx.take(&ROWS[1]));
        let (mut kept, mut next) = (Vec::new(), None);
        for entry in waiting.chunks_exact(3) {
            let (at, one) = (time(entry), row(&entry[2]));
            if at > now {
                next = Some(next.map_or(at, |next: i64| next.min(at)));
                kept.extend_from_slice(entry);
                continue;
            }
            let valid = versions.chunks_exact(3).take_while(|version| time(version) <= at).last();
            let valid = valid.filter(|version| kind_of(&version[1]).adds());
            let code = entry[1].as_int().unwrap_or(0);
            let (change, of) = (kind_of(&Value::Int(code % CAME_LATE)), &self.matching);
            if code >= CAME_LATE {
                let partners = Some(valid.iter().map(|of| row(&of[2]).to_vec()).collect());
                LateRow { partners, ..LateRow::new(LateKind::Note, 0, change, one) }.report(at, cx);
            }
            match valid.map(|version| row(&version[2])) {
                Some(version) if of.can(0, one) && of.fits(0, one, version)? => {
                    cx.emit(change, of.both(0, one, Some(version)))?;
                }
                _ if self.outer => cx.emit(change, of.both(0, one, None))?,
                _ => {}
            }
        }
        // The version that is valid now is still needed, the ones before it are not.
        let old = versions.chunks_exact(3).take_while(|version| time(version) <= now).count();
        versions.drain(..3 * old.saturating_sub(1));
        cx.put(&ROWS[0], kept);
        cx.put(&ROWS[1], versions);
        cx.bolt.put(TIMER, next.map_or(Value::Null, Value::Int));
        next.into_iter().for_each(|next| cx.set_timer(next));
        Ok(())
    }
}
