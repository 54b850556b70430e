//! Load-aware shuffle grouping, as in Storm 2.8's `LoadAwareShuffleGrouping`.
//!
//! A *target* is a receiving task, and the *scope* limits how far away a target may be. Every
//! target in scope has a weight. The slots of a *ring* are allocated by weight and shuffled, and
//! tuples cycle through the ring. On each refresh, a target whose load is close to the lowest gains
//! a little weight, and any other loses much. The scope starts as the emitter's worker and widens
//! under load to the machine, the rack, and the whole cluster.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{FULL_LOAD, Locality};
use crate::grouping::java::Random;

const MAX_WEIGHT: u32 = 100;
/// Weight that a congested target loses per refresh. Other targets gain 1.
const WEIGHT_PENALTY: u32 = 10;
/// A target is congested if its load exceeds the lowest load by more than this: 5 %.
const TOLERANCE: u32 = FULL_LOAD / 20;
/// Above this average load the scope widens: 80 % (`topology.localityaware.higher.bound`).
const HIGHER_BOUND: u32 = FULL_LOAD / 5 * 4;
/// The scope narrows if the average load of the next narrower scope is below this: 20 %
/// (`topology.localityaware.lower.bound`).
const LOWER_BOUND: u32 = FULL_LOAD / 5;

/// The ring of one emitting task.
///
/// Invariant: no target outside the scope has a slot, and there is always a target in scope.
#[derive(Clone, Debug)]
pub(super) struct Ring {
    random: Random,
    localities: Vec<Locality>,
    weights: Vec<u32>,
    scope: Locality,
    /// Target of each slot. Clones share the slots, which change only on a refresh.
    slots: Arc<[u16]>,
    /// Index of the next slot to use.
    next: usize,
}

impl Ring {
    /// Creates a ring with one target per locality, in the narrowest scope that contains a target.
    pub(super) fn new(localities: Vec<Locality>, random: Random) -> Self {
        assert!(!localities.is_empty(), "a component has tasks");
        let (weights, slots) = (alloc::vec![MAX_WEIGHT; localities.len()], Arc::from([]));
        let mut ring =
            Ring { random, localities, weights, scope: Locality::Worker, slots, next: 0 };
        ring.widen_while_empty();
        ring.allocate_slots();
        ring
    }

    /// Returns the target of the next slot and advances.
    #[inline]
    pub(super) fn next(&mut self) -> u16 {
        let target = self.slots[self.next];
        self.next = if self.next + 1 < self.slots.len() { self.next + 1 } else { 0 };
        target
    }

    /// Updates the scope, the weights and the slots from each target's load.
    pub(super) fn refresh(&mut self, load: impl Fn(u16) -> u32) {
        let before = self.scope;
        self.scope = self.next_scope(&load);
        if self.scope != before {
            self.weights.fill(MAX_WEIGHT);
        }
        let least = self.targets_in(self.scope).map(&load).min().expect("a target in scope");
        let targets: Vec<u16> = self.targets_in(self.scope).collect();
        for target in targets {
            let weight = &mut self.weights[usize::from(target)];
            *weight = match load(target) <= least + TOLERANCE {
                true => MAX_WEIGHT.min(*weight + 1),
                false => weight.saturating_sub(WEIGHT_PENALTY),
            };
        }
        self.allocate_slots();
    }

    /// Returns the targets in a scope. A scope includes all narrower scopes.
    fn targets_in(&self, scope: Locality) -> impl Iterator<Item = u16> {
        let targets = (0..).zip(&self.localities);
        targets.filter(move |(_, locality)| **locality <= scope).map(|(target, _)| target)
    }

    fn widen_while_empty(&mut self) {
        while self.targets_in(self.scope).next().is_none() {
            assert!(self.scope < Locality::Everything, "everything has a target");
            self.scope = wider(self.scope);
        }
    }

    /// Returns the next wider scope if the average load is above `HIGHER_BOUND`, the next narrower
    /// one if the average load there is below `LOWER_BOUND`, and otherwise the current scope.
    fn next_scope(&self, load: &impl Fn(u16) -> u32) -> Locality {
        let (narrow, wide) = (narrower(self.scope), wider(self.scope));
        let sum_and_count = |scope: Locality| {
            let (mut sum, mut targets) = (0, 0);
            for target in self.targets_in(scope) {
                sum += u64::from(load(target));
                targets += 1;
            }
            (sum, targets)
        };
        let (sum, targets) = sum_and_count(self.scope);
        if sum > u64::from(HIGHER_BOUND) * targets {
            return wide;
        }
        let (sum, targets) = sum_and_count(narrow);
        match sum < u64::from(LOWER_BOUND) * targets {
            true => narrow,
            false => self.scope,
        }
    }

    /// Allocates slots by weight, fills the remainder with copies of random earlier slots, and
    /// shuffles.
    fn allocate_slots(&mut self) {
        // The size of Storm's ring.
        let capacity = match self.localities.len() {
            1 => 1,
            targets => (5 * targets).max(1000),
        };
        let weight = |target: u16| self.weights[usize::from(target)] as usize;
        let sum: usize = self.targets_in(self.scope).map(weight).sum();
        assert!(sum > 0, "the freest target has gained weight");
        let mut slots: Vec<u16> = Vec::with_capacity(capacity);
        for target in self.targets_in(self.scope) {
            let share = weight(target) * capacity / sum;
            slots.extend(core::iter::repeat_n(target, share));
        }
        while slots.len() < capacity {
            let earlier = self.random.next_int_below(slots.len() as i32);
            slots.push(slots[earlier as usize]);
        }
        for size in (2..=capacity).rev() {
            slots.swap(size - 1, self.random.next_int_below(size as i32) as usize);
        }
        self.slots = slots.into();
        self.next = 0;
    }
}

fn wider(scope: Locality) -> Locality {
    match scope {
        Locality::Worker => Locality::Host,
        Locality::Host => Locality::Rack,
        Locality::Rack | Locality::Everything => Locality::Everything,
    }
}

fn narrower(scope: Locality) -> Locality {
    match scope {
        Locality::Worker | Locality::Host => Locality::Worker,
        Locality::Rack => Locality::Host,
        Locality::Everything => Locality::Rack,
    }
}

#[cfg(test)]
mod tests;
