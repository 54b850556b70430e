//! Stream groupings at run time: choosing the tasks that receive an emitted tuple.
//!
//! The rules follow Storm 2.8's `GrouperFactory` and Flink's partitioners. Keyed tasks are chosen
//! by [key group](crate::state::key_groups::KeyGroups), as in Flink: `task = group * tasks /
//! max_parallelism`.
//!
//! `load_aware` implements the load-aware shuffle; `choice` implements partial key, range and
//! custom groupings.
//!
//! Each emitting task has one `Router` per subscription. A `Child` is a tuple's id among the tuples
//! that derive from the same source record.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::grouping::load_aware::Ring;
use crate::ids::{Child, Generation, StreamId, TaskId};
use crate::state::key_groups::KeyGroups;
use crate::topology::{Component, Grouping, Input, Topology};
use crate::value::Value;

mod choice;

use choice::{Custom, PartialKey, Ranges};
use stormglass_sim::hash::split_mix;

/// Returns the index (from 0) of the task that owns a key group, as in Flink 1.20's
/// `KeyGroupRangeAssignment`.
#[inline]
pub const fn owner(group: u16, tasks: u16, max_parallelism: u16) -> u16 {
    let product = group as u32 * tasks as u32;
    match max_parallelism.is_power_of_two() {
        true => (product >> max_parallelism.trailing_zeros()) as u16,
        false => (product / max_parallelism as u32) as u16,
    }
}

/// Distance between two tasks, nearest first (Storm's `Scope`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Locality {
    /// In the same worker.
    Worker,
    /// On the same machine.
    Host,
    /// In the same rack: every machine, as with Storm's default network topography.
    Rack,
    /// Anywhere in the cluster.
    Everything,
}

/// Load value that stands for 100 %.
pub const FULL_LOAD: u32 = 1_000_000;

/// Information about the emitting task that routers need when it is deployed.
pub struct RouterContext<'a> {
    /// The emitting task.
    pub task: TaskId,
    /// Generation in which the task runs; part of the seed of shuffle orders.
    pub generation: Generation,
    /// Returns the locality of a target relative to the emitting task.
    pub locality: &'a dyn Fn(TaskId) -> Locality,
    /// Returns a random word. Called only by groupings that need randomness.
    pub rng: &'a mut dyn FnMut() -> u64,
}

/// The routing state of one subscription, as one emitting task keeps it for one attempt.
#[derive(Clone, Debug)]
pub struct Router {
    /// The stream whose tuples this router distributes.
    pub stream: StreamId,
    first_task: u16,
    tasks: u16,
    /// Index of the subscriber's first subscription to the emitting component.
    input: u16,
    /// Whether one tuple may go to several tasks and needs a distinct id at each. False for
    /// watermarks, because tasks use interleaved numbers for the tuples that they emit for a
    /// watermark.
    numbers_copies: bool,
    groups: KeyGroups,
    rule: Rule,
}

/// Targets of one tuple.
#[derive(Debug)]
pub enum Route {
    /// To this task, with the hash of the grouping fields (0 if there are none).
    One(TaskId, i32),
    /// To this task, with its index among the targets, chosen at random or by load. The choice must
    /// be reported as an observation, because checkers cannot derive it.
    Random(TaskId, u16),
    /// To each of these tasks. Empty for a direct grouping, where the emitter chooses the task.
    Several(Vec<TaskId>),
}

/// A grouping with its run-time state.
#[derive(Clone, Debug)]
#[repr(u8)]
enum Rule {
    /// Positions of the fields.
    Fields(Vec<u16>),
    /// Target indices in their shuffled order, and the last one used.
    Shuffle {
        choices: Vec<u16>,
        current: usize,
    },
    /// Reachable target indices, and the next one to use.
    Forward(core::iter::Cycle<core::ops::Range<u16>>),
    All,
    Global,
    Direct,
    Random(java::Random),
    LoadAware(Box<Ring>),
    PartialKey(Box<PartialKey>),
    Ranges(Box<Ranges>),
    Custom(Box<Custom>),
}

impl Rule {
    /// Returns the target index of a forward or global grouping; `None` for other groupings.
    ///
    /// Not inlined, because more cases would give [`Router::route_common`] a slow jump table.
    #[inline(never)]
    fn unshuffled_target(&mut self) -> Option<u16> {
        match self {
            Rule::Forward(targets) => Some(targets.next().expect("a cycle has no end")),
            Rule::Global => Some(0),
            _ => None,
        }
    }
}

impl Router {
    /// Creates the emitting task's router for subscription `input` of component `to`. The order of
    /// a shuffle is a function of generation, task and stream (see [`shuffle_order`]).
    pub fn new(
        topology: &Topology,
        to: &Component,
        input: &Input,
        context: &mut RouterContext<'_>,
    ) -> Self {
        let (tasks, from, generation) = (to.parallelism, context.task, context.generation);
        let all_targets: Vec<u16> = (0..tasks).collect();
        let shuffled = |targets: &[u16]| {
            let order = shuffle_order(targets.len() as u16, generation, from, input.stream);
            let choices = order.iter().map(|at| targets[usize::from(*at)]).collect();
            Rule::Shuffle { choices, current: 0 }
        };
        let localities = || to.tasks().map(|task| (context.locality)(task));
        let rule = match &input.grouping {
            Grouping::Fields(fields) => Rule::Fields(fields.clone()),
            Grouping::Shuffle => shuffled(&all_targets),
            Grouping::LocalOrShuffle => {
                let local =
                    (0..tasks).zip(localities()).filter(|(_, near)| *near == Locality::Worker);
                let local: Vec<u16> = local.map(|(index, _)| index).collect();
                shuffled(if local.is_empty() { &all_targets } else { &local })
            }
            Grouping::LoadAwareShuffle => {
                let near = localities().collect();
                Rule::LoadAware(Box::new(Ring::new(near, new_rng(context))))
            }
            Grouping::PartialKey(fields) => {
                Rule::PartialKey(Box::new(PartialKey::new(fields, tasks)))
            }
            Grouping::Forward => Rule::Forward(topology.reachable(from, to, input).cycle()),
            Grouping::All => Rule::All,
            Grouping::Global => Rule::Global,
            Grouping::Direct => Rule::Direct,
            Grouping::None | Grouping::Random => Rule::Random(new_rng(context)),
            Grouping::Custom(grouping) => {
                Rule::Custom(Box::new(Custom::new(grouping.clone(), topology, to, input, context)))
            }
            Grouping::Range { field, boundaries } => {
                Rule::Ranges(Box::new(Ranges::new(*field, boundaries)))
            }
        };
        Router {
            stream: input.stream,
            first_task: to.first_task.0,
            tasks,
            input: to.inputs.iter().position(|other| other.from == input.from).unwrap_or(0) as u16,
            numbers_copies: matches!(rule, Rule::All | Rule::Custom(_))
                && !topology.is_watermark_input(input),
            groups: topology.groups(),
            rule,
        }
    }

    /// Returns the id that an emitted tuple has at the target `to`.
    #[inline]
    pub fn child_at(&self, child: Child, to: TaskId) -> Child {
        child.via(self.input, if self.numbers_copies { to.0 - self.first_task } else { 0 })
    }

    /// Like [`Router::child_at`], for a tuple routed by [`Router::route_common`], which has one
    /// target.
    #[inline(always)]
    pub fn common_child(&self, child: Child) -> Child {
        child.via(self.input, 0)
    }

    /// Chooses the targets of a tuple.
    ///
    /// # Panics
    /// If a custom grouping chooses no task, one twice, or one that is not a target.
    pub fn route(&mut self, values: &[Value]) -> Route {
        if let Some((index, hash)) = self.route_common(values) {
            return Route::One(TaskId(self.first_task + index), hash);
        }
        let task = |index: u16| TaskId(self.first_task + index);
        let index = match &mut self.rule {
            Rule::Random(random) => random.next_int_below(i32::from(self.tasks)) as u16,
            Rule::LoadAware(ring) => ring.next(),
            Rule::PartialKey(partial) => return Route::One(task(partial.choose(values)), 0),
            Rule::Ranges(ranges) => return Route::One(task(ranges.index(values)), 0),
            Rule::All => return Route::Several((0..self.tasks).map(task).collect()),
            Rule::Custom(custom) => return Route::Several(custom.choose(values)),
            Rule::Direct
            | Rule::Fields(_)
            | Rule::Shuffle { .. }
            | Rule::Forward(_)
            | Rule::Global => {
                return Route::Several(Vec::new());
            }
        };
        Route::Random(task(index), index)
    }

    /// Fast path for fields, shuffle, forward and global groupings, which carry most tuples.
    /// Returns the target's index and the key hash; `None` for other groupings.
    #[inline(always)]
    pub fn route_common(&mut self, values: &[Value]) -> Option<(u16, i32)> {
        Some(match &mut self.rule {
            Rule::Fields(fields) => {
                let hash = match fields[..] {
                    [position] => {
                        java::deep_hash_code(core::iter::once(&values[usize::from(position)]))
                    }
                    _ => hash_of_several(fields, values),
                };
                (owner(self.groups.group_of(hash), self.tasks, self.groups.count), hash)
            }
            Rule::Shuffle { choices, current } => {
                // As in Storm, the position advances before it is used.
                *current = if *current + 1 < choices.len() { *current + 1 } else { 0 };
                (choices[*current], 0)
            }
            other => (other.unshuffled_target()?, 0),
        })
    }

    /// Returns the subscriber's task with this index, counted from 0.
    #[inline]
    pub fn target(&self, index: u16) -> TaskId {
        TaskId(self.first_task + index)
    }

    /// Whether a direct emission to `task` reaches this subscriber.
    pub fn accepts_direct(&self, task: TaskId) -> bool {
        matches!(self.rule, Rule::Direct) && self.has_target(task)
    }

    /// Whether `task` is one of the subscriber's tasks.
    pub fn has_target(&self, task: TaskId) -> bool {
        (self.first_task..self.first_task + self.tasks).contains(&task.0)
    }

    /// Returns the hash of the grouping fields; 0 if there are none.
    #[inline]
    pub fn key_hash(&self, values: &[Value]) -> i32 {
        if let Rule::Fields(fields) = &self.rule { hash_of_several(fields, values) } else { 0 }
    }

    /// Whether the router needs the loads of its targets.
    #[inline]
    pub fn is_load_aware(&self) -> bool {
        matches!(self.rule, Rule::LoadAware(_))
    }

    /// Updates the loads of the targets, as fractions of [`FULL_LOAD`]. Call about once per second.
    /// Does nothing unless the router is load-aware.
    pub fn refresh_load(&mut self, load: impl Fn(TaskId) -> u32) {
        if let Rule::LoadAware(ring) = &mut self.rule {
            ring.refresh(|index| load(TaskId(self.first_task + index)));
        }
    }
}

/// Returns the Java hash code of the values at the positions `fields`.
#[inline(never)]
fn hash_of_several(fields: &[u16], values: &[Value]) -> i32 {
    java::deep_hash_code(fields.iter().map(|position| &values[usize::from(*position)]))
}

fn new_rng(context: &mut RouterContext<'_>) -> java::Random {
    java::Random::new((context.rng)() as i64)
}

/// Returns the order in which a shuffle grouping visits its `tasks` targets. This is a Fisher-Yates
/// shuffle from the last index down, with SplitMix64 words reduced by multiply-high. The seed is
/// `generation << 32 | from << 16 | stream`.
pub fn shuffle_order(
    tasks: u16,
    generation: Generation,
    from: TaskId,
    stream: StreamId,
) -> Vec<u16> {
    let mut seed = u64::from(generation.0) << 32 | u64::from(from.0) << 16 | u64::from(stream.0);
    let mut choices: Vec<u16> = (0..tasks).collect();
    for last in (1..choices.len()).rev() {
        let word = split_mix(&mut seed);
        let chosen = ((u128::from(word) * (last as u128 + 1)) >> 64) as usize;
        choices.swap(last, chosen);
    }
    choices
}

pub mod java;
pub(crate) mod load_aware;
#[cfg(test)]
mod tests;
