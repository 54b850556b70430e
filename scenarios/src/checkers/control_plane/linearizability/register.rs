//! The model of a metadata register, used in the search for a linearization.

use stormglass_cluster::observation::RegisterOp;
use stormglass_runner::linearizability::{self, Invocation, Linearizability, Model};
use stormglass_sim::sorted::SortedMap;

/// An operation on a register. Times are logical: positions in the sequence of observations.
#[derive(Clone, Copy, Debug)]
pub(super) struct Op {
    pub(super) call: RegisterOp,
    pub(super) invoked: u64,
    /// Time of the reply, and the value of the register after the operation.
    pub(super) reply: Option<(u64, u64)>,
}

/// Searches for a linearization that starts at `start`, or at any value if it is `None`.
pub(super) fn search(ops: &[Op], start: Option<u64>) -> Linearizability<bool> {
    let invocation = |op: &Op| Invocation {
        call: *op,
        invoked: op.invoked,
        reply: op.reply.map(|(at, _)| (at, true)),
    };
    linearizability::check(&Value(start), &Vec::from_iter(ops.iter().map(invocation)))
}

/// The value of the register; `None` if it is unknown, in which case the first reply determines it.
/// For that reason each call includes its reply, and the model returns whether that reply is
/// possible.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Value(Option<u64>);

impl Model for Value {
    type Call = Op;
    type Reply = bool;

    const MAX_STEPS: u64 = 2_000_000;

    fn apply(&mut self, op: &Op) -> bool {
        let Some((_, answer)) = op.reply else {
            self.0 = self.0.map(|value| after(op.call, value));
            return true;
        };
        let fits = |value| after(op.call, value) == answer;
        let is_possible = self.0.map_or_else(|| causes(op.call, answer).any(fits), fits);
        self.0 = Some(answer);
        is_possible
    }

    fn can_show(_: &bool, op: &Op) -> bool {
        op.call != RegisterOp::Read
    }

    /// Returns the sequences of `unanswered` operations, as indices, that could precede `op` and
    /// explain its reply: some additions, or one set followed by additions. Returns `None` if it
    /// cannot list them, as with an unanswered swap.
    fn prefixes(
        &self,
        op: &Op,
        unanswered: &[&Op],
        steps_left: &mut u64,
    ) -> Option<Vec<Vec<usize>>> {
        let (_, answer) = op.reply?;
        let value = match self.0 {
            Some(value) if !matches!(op.call, RegisterOp::Set(_)) => value,
            _ => return Some(vec![Vec::new()]),
        };
        if after(op.call, value) == answer {
            return Some(vec![Vec::new()]);
        }
        let (mut starts, mut additions) = (vec![(value, None)], SortedMap::<u64, Vec<_>>::new());
        for (index, other) in unanswered.iter().enumerate() {
            match other.call {
                RegisterOp::Set(to) => starts.push((to, Some(index))),
                RegisterOp::Add(amount) => additions.entry(amount).or_default().push(index),
                RegisterOp::Read => {}
                RegisterOp::Swap(..) => return None,
            }
        }
        // Large amounts first: they rule out most sums.
        let additions = Vec::from_iter(additions.into_iter().rev());
        let mut sums = Sums { found: Vec::new(), steps_left };
        for goal in causes(op.call, answer) {
            for (start, set) in &starts {
                sums.find(&additions, goal.wrapping_sub(*start), set.as_slice());
            }
        }
        Some(sums.found)
    }
}

/// Returns the register's value after `call` is applied to `value`.
fn after(call: RegisterOp, value: u64) -> u64 {
    match call {
        RegisterOp::Set(to) => to,
        RegisterOp::Add(amount) => value.wrapping_add(amount),
        RegisterOp::Swap(from, to) if value == from => to,
        RegisterOp::Read | RegisterOp::Swap(..) => value,
    }
}

/// Returns the values from which `call` may lead to `answer`. A set works from any value, so one
/// example is returned.
fn causes(call: RegisterOp, answer: u64) -> impl Iterator<Item = u64> {
    let (first, second) = match call {
        RegisterOp::Read | RegisterOp::Set(_) => (answer, None),
        RegisterOp::Add(amount) => (answer.wrapping_sub(amount), None),
        RegisterOp::Swap(from, _) => (answer, Some(from)),
    };
    std::iter::once(first).chain(second)
}

/// The search for additions with a given sum.
struct Sums<'a> {
    found: Vec<Vec<usize>>,
    steps_left: &'a mut u64,
}

impl Sums<'_> {
    /// Records each extension of `chosen` by additions that sum to `goal`. `additions` lists each
    /// amount with the indices of the operations that add it.
    fn find(&mut self, additions: &[(u64, Vec<usize>)], mut goal: u64, chosen: &[usize]) {
        *self.steps_left = self.steps_left.saturating_sub(1);
        if goal == 0 {
            return self.found.push(chosen.to_vec());
        }
        let sum = |(amount, operations): &(u64, Vec<usize>)| {
            u128::from(*amount) * operations.len() as u128
        };
        let max_sum: u128 = additions.iter().map(sum).sum();
        let [(amount, indices), others @ ..] = additions else { return };
        if max_sum < u128::from(goal) || *self.steps_left == 0 {
            return;
        }
        // A sum can wrap only if the remaining additions exceed the range of the register.
        let wraps = max_sum > u128::from(u64::MAX);
        for count in 0..=indices.len() {
            self.find(others, goal, &[chosen, &indices[..count]].concat());
            if goal < *amount && !wraps {
                break;
            }
            goal = goal.wrapping_sub(*amount);
        }
    }
}
