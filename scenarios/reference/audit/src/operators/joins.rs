//! The specifications of the Rust API's joins, as nested loops over the tuples of a key.
//!
//! The audit compares each step of a running bolt with its `BoltModel`, which keeps the `Inputs` of
//! one key and records the expected tuples in `out`. In `edge_cases!`, `new` is the arriving tuple
//! and `new.kept` the inputs before it.

use stormglass_api::operators::join::{
    IntervalJoin, Join, JoinKind, TableJoin, VersionJoin, WindowJoin,
};
use stormglass_api::operators::window::LATE;
use stormglass_api::time::{LateKind, TimeDomain};
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

use super::model::{
    BoltModel, BuiltIn, ExpectedStep, Incoming, Row, fields, integer, list, packed, upserted,
};
use super::windows::{Firing, OpenWindow, Windows};
use crate::edge_cases;
use crate::specification::Rule;

const LEFT: usize = 0;
const RIGHT: usize = 1;

/// A tuple on one side of a join. Results of one step are in this order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SideTuple {
    side: usize,
    time: i64,
    fields: Row,
}

/// Returns the tuple once for each side that it belongs to.
fn read(join: &Join, tuple: &Tuple<'_>) -> impl Iterator<Item = SideTuple> {
    let sides = [LEFT, RIGHT].into_iter().filter(|side| join.is_self_join || *side == tuple.input);
    sides.map(|side| {
        let input = &join.inputs[side];
        SideTuple { side, time: integer(tuple, &input.time), fields: fields(tuple, &input.fields) }
    })
}

/// Returns the event time of a tuple, on its first side.
fn time_of(join: &Join, tuple: &Tuple<'_>) -> i64 {
    read(join, tuple).next().map_or(0, |first| first.time)
}

fn deletes_right(join: &Join, tuple: &Tuple<'_>) -> bool {
    read(join, tuple).any(|change| change.side == RIGHT && upserted(change.fields).is_none())
}

/// The fields of the two sides of a result.
#[derive(Clone, Copy, Default)]
struct Pair<'a> {
    left: Option<&'a [Value]>,
    right: Option<&'a [Value]>,
}

impl<'a> Pair<'a> {
    fn new(tuples: impl IntoIterator<Item = &'a SideTuple>) -> Self {
        tuples.into_iter().fold(Pair::default(), |pair, tuple| match tuple.side {
            LEFT => Pair { left: Some(&tuple.fields), ..pair },
            _ => Pair { right: Some(&tuple.fields), ..pair },
        })
    }

    /// Whether this kind of join emits the pair, in which either side may be missing.
    fn is_result(self, join: &Join) -> bool {
        match join.kind {
            JoinKind::Inner => self.left.is_some() && self.right.is_some(),
            JoinKind::Left => self.left.is_some(),
            JoinKind::Right => self.right.is_some(),
            JoinKind::Full => self.left.is_some() || self.right.is_some(),
        }
    }

    /// Returns the output without its key.
    fn row(self, join: &Join, times: &[Value]) -> Row {
        let nulls = join.inputs.each_ref().map(|input| vec![Value::Null; input.fields.len()]);
        [times, self.left.unwrap_or(&nulls[LEFT]), self.right.unwrap_or(&nulls[RIGHT])].concat()
    }

    fn emit_if_result(self, join: &Join, times: &[Value], out: &mut ExpectedStep<'_>) {
        if self.is_result(join) {
            out.emit_keyed(DEFAULT_STREAM, self.row(join, times));
        }
    }
}

fn emit_late(join: &Join, tuple: &SideTuple, out: &mut ExpectedStep<'_>) {
    out.apply(Rule::LateRow, tuple.side);
    out.emit_keyed(LATE, Pair::new([tuple]).row(join, &[tuple.time.into()]));
}

impl BuiltIn for WindowJoin {
    edge_cases! {
        "API window join", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "time behind the watermark" => time_of(&new.bolt.join, new.tuple) < new.step.watermark;
        "several open windows" => new.kept.len() > 1;
    }
}

impl BoltModel for WindowJoin {
    /// Each window collects lists of a side and the fields.
    type Inputs = Vec<OpenWindow>;

    fn on_tuple(&self, open: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let windows = Windows::new(&self.windows);
        for SideTuple { side, fields, .. } in read(&self.join, tuple) {
            let arrival = windows.arrival(tuple, &self.join.inputs[side].time, out);
            let value = list([Value::Int(side as i64)].into_iter().chain(fields));
            let insertion = windows.insert(open, &arrival, &value);
            if insertion.missed > 0 {
                out.apply(Rule::LateRow, side);
            }
            if arrival.is_dropped(&insertion) {
                out.report_late(LateKind::Dropped);
            }
            insertion.firings.iter().for_each(|firing| join_window(self, firing, out));
        }
    }

    fn on_time(&self, open: &mut Self::Inputs, now: i64, out: &mut ExpectedStep<'_>) {
        let firings = Windows::new(&self.windows).advance(open, now);
        firings.iter().for_each(|firing| join_window(self, firing, out));
    }

    fn due(&self, open: &Self::Inputs) -> Option<i64> {
        Windows::new(&self.windows).due(open)
    }

    fn domain(&self) -> TimeDomain {
        self.windows.window.domain
    }

    fn continues(&self, old: &Self) -> bool {
        self.windows.window == old.windows.window
    }
}

/// Expects the output of a window that fires: both sides as lists for a co-group, otherwise all
/// pairs.
fn join_window(bolt: &WindowJoin, firing: &Firing, out: &mut ExpectedStep<'_>) {
    let [left, right] = [LEFT, RIGHT].map(|side| {
        let tuples = firing.result.items().iter();
        Vec::from_iter(
            tuples.filter_map(|tuple| tuple.items().strip_prefix(&[Value::Int(side as i64)])),
        )
    });
    let times = firing.bounds.fields();
    if bolt.is_co_group {
        let groups = [left, right].map(|tuples| list(tuples.into_iter().map(packed)));
        return out.emit_keyed(DEFAULT_STREAM, times.into_iter().chain(groups));
    }
    // An empty side counts as one missing tuple, so that an outer join pads it.
    for left in (0..left.len().max(1)).map(|index| left.get(index).copied()) {
        for right in (0..right.len().max(1)).map(|index| right.get(index).copied()) {
            Pair { left, right }.emit_if_result(&bolt.join, &times, out);
        }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct IntervalTuple {
    expiry: i64,
    tuple: SideTuple,
    has_partner: bool,
}

impl BuiltIn for IntervalJoin {
    edge_cases! {
        "API interval join", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "time behind the watermark" => new.time() < new.step.watermark;
        "time at the watermark" => new.time() == new.step.watermark;
        "partner at the lower bound" => new.meets_at(new.bolt.from);
        "partner at the upper bound" => new.meets_at(new.bolt.to);
        "tuple 1 ms below the lower bound" => new.meets_at(new.bolt.from.saturating_sub(1));
        "tuple 1 ms above the upper bound" => new.meets_at(new.bolt.to.saturating_add(1));
    }
}

impl Incoming<'_, IntervalJoin> {
    fn time(&self) -> i64 {
        time_of(&self.bolt.join, self.tuple)
    }

    /// Whether the tuple is on the right side, and is `distance` later than a stored left tuple.
    fn meets_at(&self, distance: i64) -> bool {
        let time = self.time().saturating_sub(distance);
        self.tuple.input == RIGHT
            && self.kept.iter().any(|old| old.tuple.side == LEFT && old.tuple.time == time)
    }
}

impl BoltModel for IntervalJoin {
    /// Sorted.
    type Inputs = Vec<IntervalTuple>;

    fn on_tuple(&self, kept: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        for tuple in read(&self.join, tuple) {
            let SideTuple { side, time, .. } = tuple;
            if time < out.step.watermark {
                emit_late(&self.join, &tuple, out);
                continue;
            }
            let partner_times = match side {
                LEFT => time.saturating_add(self.from)..=time.saturating_add(self.to),
                _ => time.saturating_sub(self.to)..=time.saturating_sub(self.from),
            };
            let expiry = time.max(*partner_times.end()).saturating_add(self.retention);
            let mut new = IntervalTuple { expiry, tuple, has_partner: false };
            for old in kept.iter_mut() {
                if old.tuple.side != side && partner_times.contains(&old.tuple.time) {
                    (old.has_partner, new.has_partner) = (true, true);
                    let later = time.max(old.tuple.time).into();
                    Pair::new([&old.tuple, &new.tuple]).emit_if_result(&self.join, &[later], out);
                }
            }
            kept.insert(kept.partition_point(|old| *old <= new), new);
        }
    }

    fn on_time(&self, kept: &mut Self::Inputs, now: i64, out: &mut ExpectedStep<'_>) {
        for alone in kept.extract_if(.., |old| old.expiry <= now).filter(|old| !old.has_partner) {
            Pair::new([&alone.tuple]).emit_if_result(&self.join, &[alone.expiry.into()], out);
        }
    }

    fn due(&self, kept: &Self::Inputs) -> Option<i64> {
        kept.first().map(|first| first.expiry)
    }

    fn continues(&self, old: &Self) -> bool {
        (self.from, self.to, self.retention) == (old.from, old.to, old.retention)
    }
}

impl BuiltIn for TableJoin {
    edge_cases! {
        "API table join", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "left tuple without a partner" => new.tuple.input == LEFT && new.kept[RIGHT].is_none();
        "delete of a joined row" =>
            deletes_right(&new.bolt.join, new.tuple) && new.kept.iter().all(Option::is_some);
        "delete without a row" =>
            deletes_right(&new.bolt.join, new.tuple) && new.kept[RIGHT].is_none();
    }
}

impl BoltModel for TableJoin {
    /// The row of each table.
    type Inputs = [Option<SideTuple>; 2];
    const RELEASES_STATE: bool = true;

    fn on_tuple(&self, rows: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let join = &self.join;
        for tuple in read(join, tuple) {
            let SideTuple { side, time, .. } = tuple;
            if side == LEFT && !self.is_table_table {
                Pair::new(rows[RIGHT].iter().chain([&tuple])).emit_if_result(
                    join,
                    &[time.into()],
                    out,
                );
                continue;
            }
            let had_result = Pair::new(rows.iter().flatten()).is_result(join);
            rows[side] = upserted(tuple.fields).map(|fields| SideTuple { side, time, fields });
            let result = Some(Pair::new(rows.iter().flatten())).filter(|pair| pair.is_result(join));
            if self.is_table_table && (had_result || result.is_some()) {
                let latest = rows.iter().flatten().fold(time, |latest, row| latest.max(row.time));
                out.emit_keyed(
                    DEFAULT_STREAM,
                    result.unwrap_or_default().row(join, &[latest.into()]),
                );
            }
        }
    }
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct VersionedInputs {
    /// The tuples of both sides that the watermark has not reached, by time.
    waiting: Vec<SideTuple>,
    /// The versions that the watermark has reached. Only a watermark that was set back leaves
    /// several.
    versions: Vec<SideTuple>,
}

impl BuiltIn for VersionJoin {
    edge_cases! {
        "API temporal join", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "time behind the watermark" => new.time() < new.step.watermark;
        "time at the watermark" => new.time() == new.step.watermark;
        "delete of a version" => deletes_right(&new.bolt.join, new.tuple);
        "tuple at the time of a version" => new.tuple.input == LEFT && new.ties_with_version();
        "versions with equal times" => new.tuple.input == RIGHT && new.ties_with_version();
    }
}

impl Incoming<'_, VersionJoin> {
    fn time(&self) -> i64 {
        time_of(&self.bolt.join, self.tuple)
    }

    fn ties_with_version(&self) -> bool {
        let time = self.time();
        self.kept.waiting.iter().any(|old| old.side == RIGHT && old.time == time)
    }
}

impl BoltModel for VersionJoin {
    type Inputs = VersionedInputs;
    const RELEASES_STATE: bool = true;

    fn on_tuple(
        &self,
        inputs: &mut VersionedInputs,
        tuple: &Tuple<'_>,
        out: &mut ExpectedStep<'_>,
    ) {
        for tuple in read(&self.join, tuple) {
            if tuple.time <= out.step.watermark {
                emit_late(&self.join, &tuple, out);
            } else {
                let place = inputs.waiting.partition_point(|other| other.time <= tuple.time);
                inputs.waiting.insert(place, tuple);
            }
        }
    }

    fn on_time(&self, inputs: &mut VersionedInputs, now: i64, out: &mut ExpectedStep<'_>) {
        let VersionedInputs { waiting, versions } = inputs;
        let mut reached = Vec::from_iter(waiting.extract_if(.., |tuple| tuple.time <= now));
        for tuples in reached.chunk_by_mut(|a, b| a.time == b.time) {
            tuples.sort();
            let time = tuples[0].time;
            versions.extend(tuples.iter().filter(|tuple| tuple.side == RIGHT).cloned());
            // Only the latest version up to this time stays, unless it is a delete.
            let latest = versions.extract_if(.., |version| version.time <= time).max();
            let valid = latest.filter(|version| upserted(version.fields.clone()).is_some());
            for left in tuples.iter().filter(|tuple| tuple.side == LEFT) {
                Pair::new(valid.iter().chain([left])).emit_if_result(
                    &self.join,
                    &[time.into()],
                    out,
                );
            }
            versions.extend(valid);
        }
    }

    fn due(&self, inputs: &VersionedInputs) -> Option<i64> {
        inputs.waiting.first().map(|first| first.time)
    }
}
