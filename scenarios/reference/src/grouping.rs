//! Groupings whose target depends on more than the tuple: on earlier tuples, task placement,
//! randomness, load, or user code.
//!
//! The rules follow Storm's documentation of groupings, Flink's of range partitioning, and that of
//! `java.util.Random`. Custom groupings run on a copy of the user's code. No code is shared with
//! the engine.
//!
//! Shuffle, partial-key, range and custom groupings are checked exactly. For random and load-aware
//! groupings, the target that the engine reported is accepted. Whether random choices are fair or
//! load was considered is not checked.

use stormglass_api::component::{CustomStreamGrouping, GroupingContext};
use stormglass_api::ids::{Generation, TaskId};
use stormglass_api::topology::Grouping;
use stormglass_api::value::Value;
use stormglass_sim::node::NodeId;

use super::dataflow::{Dataflow, Outlet, Shuffle, java_hash};

/// Routing state of one subscription at one emitting task, within a generation.
#[derive(Clone, Debug)]
pub enum GroupingRouter {
    /// The target depends only on the tuple.
    Stateless,
    /// Round robin over all targets.
    Shuffle(Shuffle),
    /// Round robin over these local targets.
    Local(Shuffle, Vec<u16>),
    /// Targets in the order in which they are chosen next.
    Forward(Vec<u16>),
    /// Number of tuples sent to each target so far.
    PartialKey(Vec<u64>),
    /// A copy of the user's grouping.
    Custom(Box<dyn CustomStreamGrouping>),
    /// Random or load-aware: the engine reports each target.
    Reported,
}

/// Expected targets of a tuple, as task indexes within the subscriber.
#[derive(Debug)]
pub enum ExpectedTargets {
    /// Exactly this task.
    One(u16),
    /// All of these tasks.
    Each(Vec<u16>),
    /// The single target that the engine reported.
    Reported,
}

impl GroupingRouter {
    /// Creates the initial state for task `from`. `node_of` returns the worker of a task.
    pub fn new(
        dataflow: &Dataflow,
        outlet: &Outlet,
        from: TaskId,
        generation: Generation,
        node_of: &dyn Fn(TaskId) -> Option<NodeId>,
    ) -> Self {
        let shuffle = |tasks: u16| Shuffle::new(tasks, generation, from, outlet.stream);
        let is_local = |index: &u16| {
            node_of(TaskId(outlet.first_task + index)).is_some_and(|n| node_of(from) == Some(n))
        };
        match &outlet.grouping {
            Grouping::Shuffle => GroupingRouter::Shuffle(shuffle(outlet.tasks)),
            Grouping::LocalOrShuffle => {
                let local: Vec<u16> = (0..outlet.tasks).filter(is_local).collect();
                match local.len() as u16 {
                    0 => GroupingRouter::Shuffle(shuffle(outlet.tasks)),
                    count => GroupingRouter::Local(shuffle(count), local),
                }
            }
            Grouping::Forward => {
                let emitter = dataflow.topology.component_of(from);
                let [index, emitters, tasks] =
                    [from.0 - emitter.first_task.0, emitter.parallelism, outlet.tasks]
                        .map(u32::from);
                // As in Flink, each target reads from a range of emitters, and from at least one.
                let is_target = |target: &u16| {
                    let first = u32::from(*target) * emitters / tasks;
                    let end = (u32::from(*target) + 1) * emitters / tasks;
                    index == first || (first..end).contains(&index)
                };
                GroupingRouter::Forward((0..outlet.tasks).filter(is_target).collect())
            }
            Grouping::PartialKey(_) => {
                GroupingRouter::PartialKey(vec![0; usize::from(outlet.tasks)])
            }
            Grouping::Custom(custom) => {
                let mut grouping = custom.clone();
                let task = |index: u16| TaskId(outlet.first_task + index);
                let local: Vec<TaskId> = (0..outlet.tasks).filter(is_local).map(task).collect();
                let targets: Vec<TaskId> = (0..outlet.tasks).map(task).collect();
                let topology = &dataflow.topology;
                let stream = &topology.component_of(from).streams[usize::from(outlet.stream)];
                let context = GroupingContext {
                    task: from,
                    target: &topology.components()[usize::from(outlet.to)].name,
                    fields: &stream.fields,
                    local_targets: &local,
                };
                grouping.prepare(&context, &stream.name, &targets);
                GroupingRouter::Custom(grouping)
            }
            Grouping::LoadAwareShuffle | Grouping::None | Grouping::Random => {
                GroupingRouter::Reported
            }
            Grouping::Fields(_)
            | Grouping::All
            | Grouping::Global
            | Grouping::Direct
            | Grouping::Range { .. } => GroupingRouter::Stateless,
        }
    }

    /// Returns the targets of the next tuple that `from` emits. Only for groupings for which
    /// `needs_router` is true.
    pub fn route(&mut self, outlet: &Outlet, from: TaskId, values: &[Value]) -> ExpectedTargets {
        match (self, &outlet.grouping) {
            (_, Grouping::Range { field, boundaries }) => {
                let value = values.get(usize::from(*field)).unwrap_or(&Value::Null);
                ExpectedTargets::One(
                    boundaries.iter().filter(|boundary| *boundary < value).count() as u16
                )
            }
            (GroupingRouter::PartialKey(sent), Grouping::PartialKey(fields)) => {
                let [a, b] = partial_key_targets(values, fields, outlet.tasks).map(usize::from);
                let less_loaded = if sent[a] <= sent[b] { a } else { b };
                sent[less_loaded] += 1;
                ExpectedTargets::One(less_loaded as u16)
            }
            (GroupingRouter::Custom(custom), _) => {
                let chosen = custom.choose_tasks(from, values);
                let index = |task: &TaskId| task.0.wrapping_sub(outlet.first_task);
                ExpectedTargets::Each(
                    chosen.iter().map(index).filter(|index| *index < outlet.tasks).collect(),
                )
            }
            (GroupingRouter::Forward(targets), _) => {
                let next = targets[0];
                targets.rotate_left(1);
                ExpectedTargets::One(next)
            }
            (GroupingRouter::Shuffle(shuffle), _) => ExpectedTargets::One(shuffle.next_target()),
            (GroupingRouter::Local(shuffle, targets), _) => {
                ExpectedTargets::One(targets[usize::from(shuffle.next_target())])
            }
            _ => ExpectedTargets::Reported,
        }
    }
}

/// Whether a [`GroupingRouter`] is needed to find the targets of a tuple. False for plain shuffles,
/// which are so frequent that the oracle handles them itself.
pub(crate) fn needs_router(grouping: &Grouping) -> bool {
    match grouping {
        Grouping::Shuffle
        | Grouping::Fields(_)
        | Grouping::All
        | Grouping::Global
        | Grouping::Direct => false,
        Grouping::LoadAwareShuffle
        | Grouping::LocalOrShuffle
        | Grouping::PartialKey(_)
        | Grouping::None
        | Grouping::Custom(_)
        | Grouping::Range { .. }
        | Grouping::Forward
        | Grouping::Random => true,
    }
}

/// Returns the two candidate targets of a partial key: two random numbers below `tasks`, seeded by
/// the hash of the bytes of the fields' hash codes. If they are equal, the second is incremented.
///
/// This is the rule of Storm's `PartialKeyGrouping.RandomTwoTaskAssignmentCreator`.
pub(crate) fn partial_key_targets(values: &[Value], fields: &[u16], tasks: u16) -> [u16; 2] {
    let mut seed = 1i32;
    for field in fields {
        let hash = values.get(usize::from(*field)).map_or(0, java_hash);
        for shift in [24, 16, 8, 0] {
            let byte = i32::from((hash >> shift) as i8);
            seed = seed.wrapping_mul(31).wrapping_add(byte);
        }
    }
    let mut rng = JavaRandom::new(i64::from(seed));
    let draws = [rng.next_int(tasks), rng.next_int(tasks)];
    match draws {
        [a, b] if a == b => [a, (b + 1) % tasks.max(1)],
        both => both,
    }
}

/// Reimplementation of `java.util.Random`.
struct JavaRandom {
    state: u128,
}

impl JavaRandom {
    const MULTIPLIER: u128 = 25_214_903_917;
    const MODULUS: u128 = 1 << 48;

    fn new(seed: i64) -> Self {
        let low = u128::from(seed as u64) % JavaRandom::MODULUS;
        JavaRandom { state: (low ^ JavaRandom::MULTIPLIER) % JavaRandom::MODULUS }
    }

    /// Java's `nextInt(n)`.
    fn next_int(&mut self, n: u16) -> u16 {
        let n = u128::from(n.max(1));
        loop {
            self.state = (self.state * JavaRandom::MULTIPLIER + 11) % JavaRandom::MODULUS;
            // The upper 31 of 48 bits.
            let word = self.state >> 17;
            if n.is_power_of_two() {
                return ((word * n) >> 31) as u16;
            }
            // Reject words from the greatest multiple of n on, to avoid modulo bias.
            if word < (1 << 31) / n * n {
                return (word % n) as u16;
            }
        }
    }
}
