//! The spout or bolt of a vertex. It computes nothing, but has the vertex's output and state size.
//!
//! A tuple is an id and a key. The number of tuples that it causes (its children) and their keys
//! are functions of the id, so a replay repeats them. The functions are Weyl sequences: the
//! fractional part of the id times an irrational step. Unlike random numbers, these spread a few
//! simulated records as evenly as the many real ones.
//!
//! The state has equal parts: one per task, or more if the job is rescaled. A part has a few *hot*
//! rows, which records overwrite, and one large *cold* row, which never changes. The first record
//! makes the tasks write their cold rows, so state has its size at once.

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
/// Id of the first record. It has a child on every stream, so it reaches every vertex.
const FIRST: i64 = 0;
/// Id of a tuple that only makes a task write its cold row.
const FILL: i64 = -1;

/// Returns the steps of independent Weyl sequences: the fractional parts of the square roots of the
/// primes, in units of 2^-64.
pub(super) fn sequences() -> impl Iterator<Item = u64> {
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
    /// By part: the key of the cold row.
    cold: Vec<i64>,
    /// By task: the keys of the hot rows.
    by_task: Vec<Vec<i64>>,
    /// Share of the records that go to the first task before the rest is spread evenly.
    surplus: f64,
}

impl Keys {
    /// Searches for integer keys that hash to each part of the state. The first task gets `skew`
    /// times the mean load.
    pub(super) fn new(
        groups: KeyGroups,
        tasks: u16,
        parts: u16,
        hot_keys: usize,
        skew: f64,
    ) -> Keys {
        let (tasks, parts) = (tasks.min(groups.count), parts.min(groups.count));
        let owner_among = |owners: u16, key: i64| {
            let hash = java::deep_hash_code([Value::Int(key)].iter());
            owner(groups.group_of(hash), owners, groups.count)
        };
        let (mut cold, mut by_task) = (Vec::new(), vec![Vec::new(); tasks.into()]);
        for part in 0..parts {
            let mut keys = (0_i64..).filter(|key| owner_among(parts, *key) == part);
            cold.extend(keys.next());
            for key in keys.take(hot_keys) {
                by_task[usize::from(owner_among(tasks, key))].push(key);
            }
        }
        by_task.retain(|keys| !keys.is_empty());
        Keys { cold, by_task, surplus: ((skew - 1.0) / f64::from(tasks.max(2) - 1)).min(1.0) }
    }

    /// Maps a number from 0 to below 1 to a hot key.
    fn hot(&self, fraction: f64) -> i64 {
        // The whole part selects the task, and the fractional part one of its keys.
        let position = match fraction < self.surplus {
            true => fraction / self.surplus,
            false => (fraction - self.surplus) / (1.0 - self.surplus) * self.by_task.len() as f64,
        };
        let keys = &self.by_task[position as usize];
        keys[(position % 1.0 * keys.len() as f64) as usize]
    }
}

/// The stream to one reader.
#[derive(Debug)]
pub(super) struct Outlet {
    stream: String,
    /// Mean number of children of a tuple.
    ratio: f64,
    /// Steps of the sequences for the number of children, and for their keys.
    steps: [u64; 2],
    /// `None` unless the reader groups by key.
    keys: Option<Keys>,
}

impl Outlet {
    pub(super) fn new(
        stream: &str,
        ratio: f64,
        keys: Option<Keys>,
        sequences: &mut impl Iterator<Item = u64>,
    ) -> Outlet {
        let steps = std::array::from_fn(|_| sequences.next().expect("primes have no end"));
        Outlet { stream: stream.into(), ratio, steps, keys }
    }

    fn emit(&self, id: i64, out: &mut dyn Collector) {
        let [count_step, key_step] = self.steps;
        // Rounds up or down, so that the mean is `ratio`.
        let mut children = (self.ratio + fraction(id, count_step)) as i64;
        if id == FIRST {
            children = children.max(1);
            for &key in self.keys.iter().flat_map(|keys| &keys.cold) {
                out.emit_to(&self.stream, &[FILL.into(), key.into()]);
            }
        }
        let max_children = libm::ceil(self.ratio) as i64;
        for number in 0..children {
            // The mask keeps an overflowing id distinct from `FILL`.
            let child = id.wrapping_mul(max_children).wrapping_add(number) & i64::MAX;
            let key = self.keys.as_ref().map(|keys| keys.hot(fraction(child, key_step)));
            out.emit_to(&self.stream, &[child.into(), key.map_or(Value::Null, Value::Int)]);
        }
    }
}

/// One part of the state. Sizes are per row.
#[derive(Clone, Copy, Debug)]
pub(super) struct StateShape {
    pub(super) is_keyed: bool,
    pub(super) parts_per_task: u64,
    pub(super) has_broadcast: bool,
    pub(super) hot_keys: usize,
    pub(super) hot_bytes: u64,
    pub(super) cold_bytes: u64,
}

/// Returns the number of elements in a row. A row is a list, since one value weighs at most 4 GiB.
fn elements(row_bytes: u64) -> u64 {
    row_bytes.div_ceil(u32::MAX.into())
}

fn element_bytes(row_bytes: u64) -> u32 {
    (row_bytes / elements(row_bytes).max(1)) as u32
}

impl StateShape {
    fn hot(&self) -> ListState {
        ListState::new(0, "changing").weight(element_bytes(self.hot_bytes))
    }
    fn cold(&self) -> ListState {
        ListState::new(1, "resting").weight(element_bytes(self.cold_bytes))
    }
    fn unkeyed(&self) -> OperatorListState {
        OperatorListState::new(0, "resting").weight(element_bytes(self.cold_bytes))
    }
    fn is_empty(&self) -> bool {
        self.hot_bytes + self.cold_bytes == 0
    }
}

/// The spout or bolt of a vertex.
#[derive(Clone, Debug)]
pub(super) struct Stub {
    pub(super) outlets: Arc<[Outlet]>,
    pub(super) state: StateShape,
    /// Number of partitions of the topic that a source reads, and the first that is not empty.
    pub(super) partitions: (i64, i64),
}

impl Spout for Stub {
    fn declare(&self, declarer: &mut Declarer) {
        for outlet in self.outlets.iter() {
            declarer.named_stream(&outlet.stream, &[ID_FIELD, KEY_FIELD]);
        }
    }

    fn next(&mut self, _: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let position = out.position();
        let (partitions, first_used) = self.partitions;
        let id =
            position.offset() as i64 * partitions + i64::from(position.partition().0) - first_used;
        self.outlets.iter().for_each(|outlet| outlet.emit(id, out));
        Ok(())
    }
}

impl Bolt for Stub {
    fn declare(&self, declarer: &mut Declarer) {
        Spout::declare(self, declarer);
        let state = &self.state;
        if state.is_empty() {
            return;
        }
        if state.is_keyed {
            declarer.state(state.hot()).state(state.cold());
            if state.has_broadcast {
                declarer.state(BroadcastState::new(0, "broadcast"));
            }
        } else {
            declarer.state(state.unkeyed());
        }
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [id, key] = tuple.values else { unreachable!("each stream has these fields") };
        let id = id.as_int().unwrap_or(FILL);
        let state = &self.state;
        let row = |bytes| std::iter::repeat_n(Value::Int(id), elements(bytes) as usize);
        match key {
            _ if state.is_empty() => {}
            _ if !state.is_keyed => {
                let parts = 0..state.parts_per_task;
                state.unkeyed().put(cx, parts.flat_map(|_| row(state.cold_bytes)));
            }
            // A broadcast has no key.
            Value::Null => {}
            _ if id == FILL => state.cold().put(cx, row(state.cold_bytes)),
            _ => state.hot().put(cx, row(state.hot_bytes)),
        }
        if id != FILL {
            self.outlets.iter().for_each(|outlet| outlet.emit(id, cx));
        }
        Ok(())
    }

    fn may_keep_state_in_fields(&self) -> bool {
        false
    }
}
