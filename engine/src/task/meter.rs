//! Meters the work of user code, so that the simulator can stop a runaway job.

use stormglass_api::ids::TaskId;
use stormglass_api::value::Value;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Data;
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_sim::node::Work;

/// Real memory per tuple in addition to its values: its head, and the checkers' records.
const TUPLE_BYTES: u64 = 160;
/// Real memory per value in addition to its contents.
pub(crate) const VALUE_BYTES: u64 = 24;
/// Real memory per output in addition to its values. Checkers keep it until the run ends.
const OUTPUT_BYTES: u64 = 700;
/// Number of copies of the values of a tuple: the audit of an operator makes its own.
const VALUE_COPIES: u64 = 2;
/// Bytes to accumulate before charging, which keeps the call out of the hot path.
const CHARGE_EVERY: u64 = 1 << 16;

/// Work of one task that is not charged yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter(Work);

impl Meter {
    /// Counts a tuple that is sent to one task, given the number and the size of its values.
    #[inline(always)]
    pub(crate) fn count_tuple(&mut self, arity: u16, size: u64) {
        self.0.events += 1;
        self.0.bytes += TUPLE_BYTES + VALUE_BYTES * u64::from(arity) + VALUE_COPIES * size;
    }

    /// Counts a timer that is set or fired.
    pub(crate) fn count_timer(&mut self) {
        self.0.events += 1;
        self.0.bytes += VALUE_BYTES;
    }

    /// Counts the growth of a cell of state from one [`outer_size`] to another.
    pub(crate) fn count_growth(&mut self, before: u64, after: u64) {
        self.0.bytes += after.saturating_sub(before);
    }

    /// Charges the accumulated work to a task once it reaches `CHARGE_EVERY` bytes.
    #[inline(always)]
    pub(crate) fn charge(&mut self, task: TaskId, cx: &mut Cx) {
        if self.0.bytes >= CHARGE_EVERY {
            core::hint::cold_path();
            cx.charge(task.0.into(), core::mem::take(&mut self.0));
        }
    }
}

/// Charges the outputs that a sink task writes.
pub(crate) fn charge_outputs(task: TaskId, data: &Data, cx: &mut Cx) {
    let outputs = data.batch.len() as u64;
    cx.charge_kept(task.0.into(), OUTPUT_BYTES * outputs + VALUE_COPIES * data.batch.values_size());
}

/// Charges a snapshot. It shows growth deep inside of values, which [`outer_size`] misses.
pub(crate) fn charge_snapshot(task: TaskId, snapshot: &Snapshot, cx: &mut Cx) {
    let bytes = snapshot.groups.iter().map(|group| group.data.bytes().len() as u64).sum();
    cx.charge(task.0.into(), Work { events: 0, bytes });
}

/// Estimated bytes of real memory for values, with all their contents.
#[inline(always)]
pub(crate) fn footprint(values: &[Value]) -> u64 {
    values.iter().map(|value| VALUE_BYTES + value.size()).sum()
}

/// Estimated bytes of a value without the contents of its items. Takes constant time.
pub(crate) fn outer_size(value: &Value) -> u64 {
    match value {
        Value::List(items) => VALUE_BYTES * items.len() as u64,
        other => other.size(),
    }
}
