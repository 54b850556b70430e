//! Events that are dense in edge cases: few keys and values, nulls, duplicates, and timestamps at
//! or next to a multiple of [`STEP`]. They hit the boundaries of every window or interval whose
//! length is such a multiple.
//!
//! Each event is a pure function of the seed and a `Root`, the partition and offset of its record.

use stormglass_api::ids::Root;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;

use super::{STEP, timestamp};

const MAX: i64 = i32::MAX as i64;
const MIN: i64 = i32::MIN as i64;
/// The keys `n` and `-n - 1` have the same hash code as Java's `Long`.
const KEYS: &[i64] = &[0, 0, 0, 0, 0, 0, -1, -1, -1, 1, 1, 1, 2, 2, MAX, MIN];
const VALUES: &[i64] = &[0, 0, 1, 1, 2, 2, 3, 4, 5, 5, 6, 7, 7, 8, 9, 9, -1, MAX, MIN];
/// Start times, of which a seed uses one for all its topics. Before 1970, integer division rounds
/// the other way.
const ORIGINS: &[i64] = &[10_000, 10_000, 10_000, -2_000];
/// Milliseconds, all less than [`super::DISORDER`].
const ALLOWED_DELAYS: &[i64] = &[0, 0, 0, 0, 100, 200, 400];
/// Delays in milliseconds, some of which make a record late. The watermark lags by slightly more
/// than [`super::DISORDER`].
const LATE_DELAYS: &[i64] = &[0, 0, 0, 0, 0, 0, 100, 300, 500, 500, 600, 600, 700, 800, 900, 1_500];
/// Number of consecutive change events that can concern the same row.
const EPISODE: u64 = 8;

/// The mix of edge cases in a stream of events.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Grid {
    /// Rising times.
    Sequence,
    /// Equal times, duplicates, and the disorder that watermarks allow.
    Ties,
    /// As `Ties`, with null keys and values.
    Nulls,
    /// As `Nulls`, with times at and behind the watermark.
    Late,
    /// As `Ties`, with many keys and values. Half of the events share one key.
    ManyKeys,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct GridEvent {
    key: Option<i64>,
    value: Option<i64>,
    time: i64,
}

/// An insert, update or delete. With neither row it is a tombstone.
#[derive(Clone, Copy, Debug, Default)]
struct RowChange {
    before: Option<GridEvent>,
    after: Option<GridEvent>,
}

fn pick<T: Copy>(random: &mut RandomStream, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

impl Grid {
    /// Returns a record `key,value,time`. A null is an empty field.
    pub(super) fn csv(self, seed: u64, position: Root) -> String {
        let GridEvent { key, value, time } = self.event(seed, position);
        format!("{},{},{}", text_or(key, ""), text_or(value, ""), timestamp(time))
    }

    fn random(self, seed: u64, purpose: &str, position: Root) -> RandomStream {
        RandomStream::new(seed, &[fingerprint(purpose.as_bytes()), self as u64, position.0])
    }

    fn event(self, seed: u64, position: Root) -> GridEvent {
        let may_repeat = self != Grid::Sequence && position.offset() > 0;
        if may_repeat && self.random(seed, "duplicate", position).below(8) == 0 {
            return self.event(seed, Root::new(position.partition(), position.offset() - 1));
        }
        let random = &mut self.random(seed, "fields", position);
        let fields = match self {
            Grid::ManyKeys => {
                [(random.below(2) * random.below(90)) as i64, random.below(200) as i64]
            }
            _ => [pick(random, KEYS), pick(random, VALUES)],
        };
        let has_nulls = matches!(self, Grid::Nulls | Grid::Late);
        let [key, value] = fields.map(|field| (!has_nulls || random.below(6) > 0).then_some(field));
        GridEvent { key, value, time: self.time(seed, position) }
    }

    fn time(self, seed: u64, position: Root) -> i64 {
        let origin = pick(&mut RandomStream::new(seed, &[fingerprint(b"origin")]), ORIGINS);
        let random = &mut self.random(seed, "time", position);
        let delay = match self {
            Grid::Sequence => 0,
            Grid::Late => pick(random, LATE_DELAYS),
            Grid::Ties | Grid::Nulls | Grid::ManyKeys => pick(random, ALLOWED_DELAYS),
        };
        origin + (self.steps(seed, position) * STEP) as i64 - delay
            + pick::<i64>(random, &[-1, 0, 0, 1])
    }

    /// Returns the number of steps since the start time. Up to four records share a step, and a
    /// pause follows them.
    fn steps(self, seed: u64, position: Root) -> u64 {
        let block = Root::new(position.partition(), position.offset() / 4);
        let sharing: u64 = match self {
            Grid::Sequence => 1,
            _ => pick(&mut self.random(seed, "ties", block), &[1, 1, 2, 4]),
        };
        position.offset() / sharing * sharing
    }
}

fn text_or(number: Option<i64>, null: &str) -> String {
    number.map_or_else(|| null.to_string(), |number| number.to_string())
}

fn object(GridEvent { key, value, time }: GridEvent) -> String {
    let [k, v] = [key, value].map(|field| text_or(field, "null"));
    format!(r#"{{"k":{k},"v":{v},"ts":"{}"}}"#, timestamp(time))
}

/// Returns a JSON object. Every third one has numbers in strings, missing fields instead of nulls,
/// and a field that no table has.
pub(super) fn json(seed: u64, position: Root) -> String {
    let event = Grid::Nulls.event(seed, position);
    if !position.offset().is_multiple_of(3) {
        return object(event);
    }
    let member = |name: &str, field: Option<i64>| {
        field.map(|number| format!(r#", "{name}": "{number}""#)).unwrap_or_default()
    };
    let members = member("k", event.key) + &member("v", event.value);
    format!(r#"{{"ts": "{}", "more": [{{"k": 1}}]{members}}}"#, timestamp(event.time))
}

/// Returns a change event of Debezium.
pub(super) fn debezium(seed: u64, position: Root) -> String {
    let RowChange { before, after } = row_change(seed, position);
    let op = match (before, after) {
        (None, None) => return "null".into(),
        (None, Some(_)) => "c",
        (Some(_), Some(_)) => "u",
        (Some(_), None) => "d",
    };
    let [before, after] = [before, after].map(|row| row.map_or("null".to_string(), object));
    format!(r#"{{"before":{before},"after":{after},"op":"{op}"}}"#)
}

/// Returns the change at a position. It recomputes the earlier changes of the same `EPISODE`, so
/// that only a live row is retracted.
fn row_change(seed: u64, position: Root) -> RowChange {
    let (mut live, mut change) = (Vec::new(), RowChange::default());
    for offset in position.offset() / EPISODE * EPISODE..=position.offset() {
        change = next_change(seed, Root::new(position.partition(), offset), &mut live);
        live.extend(change.after);
    }
    change
}

/// Draws a change, and removes the row that it retracts from `live`.
fn next_change(seed: u64, position: Root, live: &mut Vec<GridEvent>) -> RowChange {
    let (new, random) =
        (Grid::Nulls.event(seed, position), &mut Grid::Nulls.random(seed, "change", position));
    if random.below(20) == 0 {
        return RowChange::default();
    }
    if live.is_empty() || random.below(5) < 2 {
        return RowChange { before: None, after: Some(new) };
    }
    let old = live.swap_remove(random.below(live.len() as u64) as usize);
    let in_place = GridEvent { value: new.value, ..old };
    let after = pick(random, &[None, None, Some(new), Some(in_place), Some(old)]);
    RowChange { before: Some(old), after }
}

#[cfg(test)]
mod tests {
    use stormglass_api::ids::Partition;
    use stormglass_api::value::Value;

    use super::super::{DISORDER, parse};
    use super::*;

    fn positions() -> impl Iterator<Item = Root> {
        (0..200).map(|offset| Root::new(Partition(0), offset))
    }

    #[test]
    fn a_spout_reads_nulls_and_times_before_1970() {
        let record = format!(",-3,{}", timestamp(-1_999));
        assert_eq!(record, ",-3,1969-12-31 23:59:58.001");
        assert_eq!(parse(&record), Some([Value::Null, Value::Int(-3), Value::Int(-1_999)]));
    }

    #[test]
    fn only_the_late_grid_exceeds_the_allowed_disorder() {
        for grid in [Grid::Sequence, Grid::Ties, Grid::Nulls, Grid::Late, Grid::ManyKeys] {
            let mut newest = i64::MIN;
            let has_late = positions().map(|at| grid.event(1, at).time).any(|time| {
                newest = newest.max(time);
                newest - time >= DISORDER as i64
            });
            assert_eq!(has_late, grid == Grid::Late, "{grid:?}");
        }
    }

    #[test]
    fn changes_retract_only_live_rows() {
        let mut live: Vec<GridEvent> = Vec::new();
        for RowChange { before, after } in positions().map(|at| row_change(1, at)) {
            if let Some(old) = before {
                let at = live.iter().position(|row| *row == old).expect("the row is live");
                live.remove(at);
            }
            live.extend(after);
        }
        assert!((1..120).contains(&live.len()), "{} rows are left", live.len());
    }
}
