//! The specifications of the custom bolts that a scenario can list.
//!
//! A specification is an independent model that predicts what a bolt emits for each tuple and
//! timer. Each type here models a bolt in `bolts.rs`, usually the one with the same name, and
//! repeats its constants, such as the 700 ms of `Throttle`. `Inputs` is what the model remembers
//! for one key.

use std::collections::BTreeSet;

use stormglass_api::operators::audit::Reading;
use stormglass_api::time::TimeDomain;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_audit::operators::{BoltModel, ExpectedStep, OwnSpecification, specify};

use super::records::{ODD, event};

/// Returns the definition of a bolt with this model.
pub(super) fn definition<M: BoltModel + Default>() -> &'static OwnSpecification {
    &const { OwnSpecification(|| specify(M::default())) }
}

fn value(tuple: &Tuple<'_>) -> i64 {
    let [_, value, _] = event(tuple);
    value
}

fn with_value(tuple: &Tuple<'_>, value: i64) -> Vec<Value> {
    let [key, _, time] = event(tuple);
    vec![key.into(), value.into(), time.into()]
}

fn unchanged(tuple: &Tuple<'_>) -> Vec<Value> {
    with_value(tuple, value(tuple))
}

/// The model of `CustomBolt::Route`, which emits each event unchanged.
#[derive(Clone, Debug, Default)]
pub(super) struct Forward;

impl BoltModel for Forward {
    type Inputs = ();

    fn on_tuple(&self, (): &mut (), tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        out.emit(unchanged(tuple));
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Split;

impl BoltModel for Split {
    type Inputs = ();

    fn on_tuple(&self, (): &mut (), tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        out.emit_to(if value(tuple) & 1 == 1 { ODD } else { DEFAULT_STREAM }, unchanged(tuple));
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sample;

impl BoltModel for Sample {
    type Inputs = ();

    fn on_tuple(&self, (): &mut (), tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let readings = &out.step.effects.readings[..];
        if !matches!(readings, [Reading::Random(draw)] if draw.is_multiple_of(3)) {
            out.emit(unchanged(tuple));
        }
    }
}

/// The model of `RemoteCounter`, which emits the last digit of the sum that the table returns.
#[derive(Clone, Debug, Default)]
pub(super) struct RemoteSum;

impl BoltModel for RemoteSum {
    type Inputs = ();

    fn on_tuple(&self, (): &mut (), tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let sum = match &out.step.effects.readings[..] {
            [Reading::LookUp(Some(row))] => row[0].as_int(),
            _ => None,
        };
        out.emit(with_value(tuple, sum.map_or(0, |sum| sum % 10)));
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Deduplicate;

impl BoltModel for Deduplicate {
    type Inputs = BTreeSet<i64>;

    fn on_tuple(&self, values: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        if values.insert(value(tuple)) {
            out.emit(unchanged(tuple));
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Throttle;

impl BoltModel for Throttle {
    /// The wall clock of the last output, in nanoseconds.
    type Inputs = Option<i64>;

    fn on_tuple(
        &self,
        emitted_at: &mut Self::Inputs,
        tuple: &Tuple<'_>,
        out: &mut ExpectedStep<'_>,
    ) {
        if emitted_at.is_none_or(|time| out.step.clock - time >= 700_000_000) {
            *emitted_at = Some(out.step.clock);
            out.emit(unchanged(tuple));
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Rank;

impl BoltModel for Rank {
    /// The three highest values, descending.
    type Inputs = Vec<i64>;

    fn on_tuple(&self, best: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let rank = best.iter().filter(|other| **other >= value(tuple)).count();
        if rank < 3 {
            best.insert(rank, value(tuple));
            best.truncate(3);
            best.iter().for_each(|value| out.emit(with_value(tuple, *value)));
        }
    }
}

/// The times at which a key emits its last value.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Alarms {
    times: BTreeSet<i64>,
    value: i64,
}

impl Alarms {
    fn emit_until(&mut self, now: i64, out: &mut ExpectedStep<'_>) {
        for time in self.times.range(..=now) {
            out.emit_keyed(DEFAULT_STREAM, [self.value, *time].map(Value::Int));
        }
        self.times.retain(|time| *time > now);
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Silence;

impl BoltModel for Silence {
    type Inputs = Alarms;

    fn on_tuple(&self, alarms: &mut Alarms, tuple: &Tuple<'_>, _: &mut ExpectedStep<'_>) {
        let [_, value, time] = event(tuple);
        *alarms =
            Alarms { times: [time.clamp(0, 1 << 50) + 300].into(), value: value.rem_euclid(100) };
    }

    fn on_time(&self, alarms: &mut Alarms, now: i64, out: &mut ExpectedStep<'_>) {
        alarms.emit_until(now, out);
    }

    fn due(&self, alarms: &Alarms) -> Option<i64> {
        alarms.times.first().copied()
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Reminder;

impl BoltModel for Reminder {
    type Inputs = Alarms;

    fn on_tuple(&self, alarms: &mut Alarms, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        alarms.times.insert(out.clock_millis() + 400);
        alarms.value = value(tuple) % 100;
    }

    fn on_time(&self, alarms: &mut Alarms, now: i64, out: &mut ExpectedStep<'_>) {
        alarms.emit_until(now, out);
    }

    fn due(&self, alarms: &Alarms) -> Option<i64> {
        alarms.times.first().copied()
    }

    fn domain(&self) -> TimeDomain {
        TimeDomain::Processing
    }
}

/// Returns the end of the 200 ms period that follows the one containing `time`. Events in one
/// period share a timer.
pub(super) fn alarm_time(time: i64) -> i64 {
    (time.min(1 << 50).div_euclid(200) + 2) * 200 - 1
}

#[derive(Clone, Debug, Default)]
pub(super) struct MixedTimers;

impl BoltModel for MixedTimers {
    type Inputs = Alarms;

    fn on_tuple(&self, alarms: &mut Alarms, tuple: &Tuple<'_>, _: &mut ExpectedStep<'_>) {
        let [_, value, time] = event(tuple);
        if value % 3 == 1 {
            alarms.times.remove(&alarm_time(time));
        } else {
            alarms.times.insert(alarm_time(time));
        }
    }

    fn on_time(&self, alarms: &mut Alarms, now: i64, out: &mut ExpectedStep<'_>) {
        alarms.emit_until(now, out);
    }

    fn due(&self, alarms: &Alarms) -> Option<i64> {
        alarms.times.first().copied()
    }
}
