//! Linearizability checker: tests a history against a sequential model (Herlihy and Wing, 1990).
//!
//! The search linearizes an operation as late as possible, when a reply requires it (Lowe, Testing
//! for Linearizability, 2017). An operation without a reply may take effect at any later time, or
//! never. The cost is exponential in the number of open operations that change the state.
//!
//! A protocol records its operations in a [`history`], or uses the ready-made [`clients`].
//!
//! An operation is open from its invocation until its reply. The search keeps every order of the
//! operations so far that explains all replies, and extends these orders at each reply.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;

pub mod clients;
pub mod history;
#[cfg(test)]
mod tests;

/// Sequential specification of an object: its state, and the effect of one call at a time.
///
/// The optional methods speed up the search. The checker trusts them, so a wrong implementation can
/// make a correct system fail.
pub trait Model: Clone + Ord + 'static {
    /// An operation with its arguments.
    type Call: Clone + Debug;
    /// The result of an operation.
    type Reply: Clone + Debug + PartialEq;

    /// Maximum number of steps of the search for one reply.
    const MAX_STEPS: u64 = 100_000;

    /// Executes a call on the state, and returns the correct reply.
    fn apply(&mut self, call: &Self::Call) -> Self::Reply;

    /// Whether a call never changes the state.
    fn is_read(_call: &Self::Call) -> bool {
        false
    }

    /// Returns the partition of a call. Calls with different keys must not affect each other, and
    /// are checked separately.
    fn key(_call: &Self::Call) -> u64 {
        0
    }

    /// Whether `reply` can depend on `call` having taken effect earlier, directly or through other
    /// calls.
    fn can_show(_reply: &Self::Reply, _call: &Self::Call) -> bool {
        true
    }

    /// Returns the sequences of `unanswered` calls, as indices, after which `call` may get its
    /// recorded reply. A sequence can be left out if a part of it leads to the same state after
    /// `call`. `None` makes the search try all sequences. Decrement `steps_left` for each step of
    /// work.
    fn prefixes(
        &self,
        _call: &Self::Call,
        _unanswered: &[&Self::Call],
        _steps_left: &mut u64,
    ) -> Option<Vec<Vec<usize>>> {
        None
    }
}

/// A register that starts at 0. A write replies `None`, and a read replies the value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Register(pub u64);

/// A call to a [`Register`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterAccess {
    /// Reads the value.
    Read,
    /// Replaces the value.
    Write(u64),
}

impl Register {
    /// Generates a read, or a write of the operation's `id`, from a `random` number.
    pub const fn draw(id: u64, random: u64) -> RegisterAccess {
        if random.is_multiple_of(2) { RegisterAccess::Read } else { RegisterAccess::Write(id) }
    }
}

impl Model for Register {
    type Call = RegisterAccess;
    type Reply = Option<u64>;

    fn apply(&mut self, call: &RegisterAccess) -> Option<u64> {
        let RegisterAccess::Write(value) = *call else { return Some(self.0) };
        self.0 = value;
        None
    }

    fn is_read(call: &RegisterAccess) -> bool {
        *call == RegisterAccess::Read
    }

    fn can_show(reply: &Option<u64>, call: &RegisterAccess) -> bool {
        reply.map(RegisterAccess::Write) == Some(*call)
    }
}

/// An operation in a history. Its times only order invocations and replies; operations with equal
/// times overlap.
#[derive(Clone, Debug)]
pub struct Invocation<S: Model> {
    /// The call that the client made.
    pub call: S::Call,
    /// Logical time of the invocation.
    pub invoked: u64,
    /// Logical time and value of the reply; `None` if the client never received one.
    pub reply: Option<(u64, S::Reply)>,
}

/// Result of checking a history whose replies have the type `R`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Linearizability<R> {
    /// The history is linearizable.
    Holds,
    /// The history is not linearizable. Holds the index of the first operation whose reply no order
    /// explains, and the replies that would have been valid.
    Violated(usize, Vec<R>),
    /// There are too many orders to try.
    Undecided,
}

/// Indices of operations.
type Operations = BTreeSet<usize>;

/// A partial linearization: the resulting state, the open operations that it includes whose replies
/// are still to come (`done`), and the operations that it includes which never get a reply
/// (`used`).
type Order<S> = (S, Operations, Operations);

/// A set of partial linearizations. Of two that differ only in their unanswered operations, one
/// that uses a subset makes the other redundant.
struct Orders<S>(BTreeMap<(S, Operations), Vec<Operations>>);

impl<S: Model> Orders<S> {
    /// Adds an order. Returns false if a known one makes it redundant.
    fn insert(&mut self, (state, done, used): Order<S>) -> bool {
        let variants = self.0.entry((state, done)).or_default();
        let is_new = !variants.iter().any(|known| known.is_subset(&used));
        if is_new {
            variants.retain(|known| !used.is_subset(known));
            variants.push(used);
        }
        is_new
    }
}

/// Checks the operations on one object that starts as `model`.
pub fn check<S: Model>(model: &S, history: &[Invocation<S>]) -> Linearizability<S::Reply> {
    let replies = || history.iter().filter_map(|invocation| invocation.reply.as_ref());
    // Time, whether it is a reply, and operation. At equal times, invocations sort first.
    let mut events = Vec::new();
    for (index, Invocation { call, invoked, reply }) in history.iter().enumerate() {
        // An unanswered operation matters only if it is a write whose effect some reply can show.
        if reply.is_some()
            || !S::is_read(call) && replies().any(|(_, reply)| S::can_show(reply, call))
        {
            events.push((*invoked, false, index));
            events.extend(reply.iter().map(|(time, _)| (*time, true, index)));
        }
    }
    events.sort_unstable();
    let mut open = Operations::new();
    let mut orders = VecDeque::from([(model.clone(), Operations::new(), Operations::new())]);
    for (_, is_reply, index) in events {
        if !is_reply {
            open.insert(index);
            continue;
        }
        match extend(history, &open, index, orders) {
            Ok(extended) => orders = extended,
            Err(result) => return result,
        }
        open.remove(&index);
        // An operation that all orders have used is settled. Dropping it keeps the sets small.
        let (_, _, used_by_first) = &orders[0];
        for index in used_by_first.clone() {
            if orders.iter().all(|(_, _, used)| used.contains(&index)) {
                orders.iter_mut().for_each(|(_, _, used)| _ = used.remove(&index));
                open.remove(&index);
            }
        }
    }
    Linearizability::Holds
}

/// Extends the orders by open operations until they include `wanted`.
fn extend<S: Model>(
    history: &[Invocation<S>],
    open: &Operations,
    wanted: usize,
    mut orders: VecDeque<Order<S>>,
) -> Result<VecDeque<Order<S>>, Linearizability<S::Reply>> {
    let (mut visited, mut explained) = (Orders(BTreeMap::new()), Orders(BTreeMap::new()));
    let (mut possible, mut steps_left) = (Vec::new(), S::MAX_STEPS);
    // Applies an operation, and returns whether its recorded reply fits. Collects the replies that
    // `wanted` could get, for the report.
    let mut apply = |state: &mut S, index: usize| {
        let reply = state.apply(&history[index].call);
        let fits = history[index].reply.as_ref().is_none_or(|(_, seen)| *seen == reply);
        if index == wanted && !possible.contains(&reply) {
            possible.push(reply);
        }
        fits
    };
    if let Some((state, ..)) = orders.front()
        && let call = &history[wanted].call
        && S::is_read(call)
    {
        let mut after = state.clone();
        after.apply(call);
        assert!(after == *state, "{call:?} changes the state, so `is_read` must be false for it");
    }
    let is_read = |index: &usize| S::is_read(&history[*index].call);
    let reads = Vec::from_iter(open.iter().copied().filter(is_read));
    while let Some((mut state, mut done, used)) = orders.pop_front() {
        // A read that matches the current state can be linearized now without excluding any order.
        done.extend(reads.iter().filter(|operation| apply(&mut state, **operation)));
        if done.remove(&wanted) {
            explained.insert((state, done, used));
        } else if visited.insert((state.clone(), done.clone(), used.clone())) {
            let is_left = |index: &usize| !done.contains(index) && !used.contains(index);
            let left = Vec::from_iter(open.iter().copied().filter(is_left));
            let each_write =
                || left.iter().filter(|index| !is_read(index)).map(|operation| vec![*operation]);
            for sequence in shortcuts(history, &state, &left, &mut steps_left)
                .unwrap_or_else(|| each_write().collect())
            {
                let (mut state, mut done, mut used) = (state.clone(), done.clone(), used.clone());
                let fits = sequence.into_iter().all(|index| {
                    let set = if history[index].reply.is_some() { &mut done } else { &mut used };
                    set.insert(index);
                    apply(&mut state, index)
                });
                if fits {
                    orders.push_back((state, done, used));
                }
                steps_left = steps_left.saturating_sub(1);
            }
        }
        if steps_left == 0 {
            return Err(Linearizability::Undecided);
        }
    }
    for ((state, done), variants) in explained.0 {
        orders.extend(variants.into_iter().map(|used| (state.clone(), done.clone(), used)));
    }
    if orders.is_empty() { Err(Linearizability::Violated(wanted, possible)) } else { Ok(orders) }
}

/// Returns the sequences of `left` operations that [`Model::prefixes`] proposes. Each ends with its
/// only operation that has a reply.
fn shortcuts<S: Model>(
    history: &[Invocation<S>],
    state: &S,
    left: &[usize],
    steps_left: &mut u64,
) -> Option<Vec<Vec<usize>>> {
    let (answered, unanswered): (Vec<usize>, Vec<usize>) =
        left.iter().partition(|index| history[**index].reply.is_some());
    let calls = Vec::from_iter(unanswered.iter().map(|index| &history[*index].call));
    let mut sequences = Vec::new();
    for last in answered {
        for prefix in state.prefixes(&history[last].call, &calls, steps_left)? {
            sequences.push(
                prefix.into_iter().map(|position| unanswered[position]).chain([last]).collect(),
            );
        }
    }
    Some(sequences)
}
