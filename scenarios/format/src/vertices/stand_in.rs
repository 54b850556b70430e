//! The spout or bolt of a vertex.
//!
//! A tuple is an id and a key. The number of its children and their keys are functions of the id,
//! so a replay repeats them. These are Weyl sequences, which spread a few simulated records as
//! evenly as the many real ones.
//!
//! State has its size from the start: the tuple with id 0 passes every filter, and makes each task
//! write one large row that never changes.

use std::sync::Arc;

use stormglass_api::component::{
    Bolt, BoltContext, Collector, Outcome, Record, Spout, SpoutContext,
};
use stormglass_api::grouping::{java, owner};
use stormglass_api::state::key_groups::KeyGroups;
use stormglass_api::state::{BroadcastState, ListState, OperatorListState};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

pub(super) const ID_FIELD: &str = "id";
pub(super) const KEY_FIELD: &str = "key";
/// Id of a tuple that only fills the state of a task.
const FILL: i64 = -1;

/// Returns the steps of independent Weyl sequences: the roots of the primes, in units of 2^-64.
pub(super) fn steps() -> impl Iterator<Item = u64> {
    let primes = (2_u32..).filter(|n| (2..=n.isqrt()).all(|divisor| n % divisor != 0));
    primes.map(|prime| (libm::sqrt(prime.into()) % 1.0 * u64::MAX as f64) as u64)
}

/// Returns an element of a Weyl sequence, from 0 to below 1.
fn fraction(id: i64, step: u64) -> f64 {
    ((id as u64).wrapping_mul(step) >> 32) as f64 / (1_u64 << 32) as f64
}

/// The keys of the tasks of a vertex.
#[derive(Debug)]
pub(super) struct Keys {
    /// By task: the key of the row that never changes, then the others.
    by_task: Vec<Vec<i64>>,
    /// Share of the records that go to the first task before the rest is spread evenly.
    surplus: f64,
}

impl Keys {
    pub(super) fn new(groups: KeyGroups, tasks: u16, hot_keys: usize, skew: f64) -> Keys {
        let tasks = tasks.min(groups.count);
        let task_of = |key: i64| {
            owner(
                groups.group_of(java::deep_hash_code([Value::Int(key)].iter())),
                tasks,
                groups.count,
            )
        };
        let keys = |task| (0..).filter(|key| task_of(*key) == task).take(1 + hot_keys).collect();
        Keys {
            by_task: (0..tasks).map(keys).collect(),
            surplus: ((skew - 1.0) / f64::from(tasks.max(2) - 1)).min(1.0),
        }
    }

    fn pick(&self, fraction: f64) -> i64 {
        let position = match fraction < self.surplus {
            true => fraction / self.surplus,
            false => (fraction - self.surplus) / (1.0 - self.surplus) * self.by_task.len() as f64,
        };
        let keys = &self.by_task[position as usize][1..];
        keys[(position % 1.0 * keys.len() as f64) as usize]
    }
}

/// The stream to one reader.
#[derive(Debug)]
pub(super) struct Outlet {
    pub(super) stream: String,
    /// Mean number of children of a tuple.
    pub(super) ratio: f64,
    /// Steps of the sequences for the number of children, and for their keys.
    pub(super) steps: [u64; 2],
    pub(super) keys: Option<Keys>,
}

/// The state of one task. Sizes are per row.
#[derive(Clone, Copy, Debug)]
pub(super) struct StateShape {
    pub(super) is_keyed: bool,
    pub(super) has_broadcast: bool,
    pub(super) hot_keys: usize,
    pub(super) hot_bytes: u64,
    pub(super) cold_bytes: u64,
}

/// Returns the weight and the number of the elements of a list with this size.
fn elements(bytes: u64) -> (u32, usize) {
    let count = bytes.div_ceil(u32::MAX.into());
    ((bytes / count.max(1)) as u32, count as usize)
}

impl StateShape {
    fn hot(&self) -> ListState {
        ListState::new(0, "changing").weight(elements(self.hot_bytes).0)
    }
    fn cold(&self) -> ListState {
        ListState::new(1, "resting").weight(elements(self.cold_bytes).0)
    }
    fn unkeyed(&self) -> OperatorListState {
        OperatorListState::new(0, "resting").weight(elements(self.cold_bytes).0)
    }
    fn is_empty(&self) -> bool {
        self.hot_bytes + self.cold_bytes == 0
    }
}

#[derive(Clone, Debug)]
pub(super) struct StandIn {
    pub(super) outlets: Arc<[Outlet]>,
    pub(super) state: StateShape,
    /// Number of partitions of the topic that a source reads, and the first that is not empty.
    pub(super) partitions: (i64, i64),
}

impl StandIn {
    fn emit(&self, id: i64, out: &mut dyn Collector) {
        for Outlet { stream, ratio, steps, keys } in self.outlets.iter() {
            for keys in keys.iter().filter(|_| id == 0).flat_map(|keys| &keys.by_task) {
                out.emit_to(stream, &[FILL.into(), keys[0].into()]);
            }

            for number in 0..((ratio + fraction(id, steps[0])) as i64).max((id == 0).into()) {
                let child =
                    id.wrapping_mul(libm::ceil(*ratio) as i64).wrapping_add(number) & i64::MAX;
                let key = keys
                    .as_ref()
                    .map_or(Value::Null, |keys| keys.pick(fraction(child, steps[1])).into());
                out.emit_to(stream, &[child.into(), key]);
            }
        }
    }
}

impl Spout for StandIn {
    fn declare(&self, declarer: &mut Declarer) {
        for outlet in self.outlets.iter() {
            declarer.named_stream(&outlet.stream, &[ID_FIELD, KEY_FIELD]);
        }
    }

    fn next(&mut self, _: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let at = out.position();
        self.emit(
            at.offset() as i64 * self.partitions.0 + i64::from(at.partition().0)
                - self.partitions.1,
            out,
        );
        Ok(())
    }
}

impl Bolt for StandIn {
    fn declare(&self, declarer: &mut Declarer) {
        Spout::declare(self, declarer);
        let state = &self.state;
        match (state.is_keyed, state.has_broadcast) {
            _ if state.is_empty() => declarer,
            (false, _) => declarer.state(state.unkeyed()),
            (true, false) => declarer.state(state.hot()).state(state.cold()),
            (true, true) => declarer
                .state(state.hot())
                .state(state.cold())
                .state(BroadcastState::new(0, "broadcast")),
        };
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (id, state) = (tuple.values[0].as_int().unwrap_or(FILL), &self.state);
        let row = |bytes| std::iter::repeat_n(Value::Int(id), elements(bytes).1);
        match (state.is_keyed, &tuple.values[1]) {
            _ if state.is_empty() => {}
            (false, _) => state.unkeyed().put(cx, row(state.cold_bytes)),
            (true, Value::Null) => {}
            (true, _) if id == FILL => state.cold().put(cx, row(state.cold_bytes)),
            (true, _) => state.hot().put(cx, row(state.hot_bytes)),
        }
        if id != FILL {
            self.emit(id, cx);
        }
        Ok(())
    }
}
