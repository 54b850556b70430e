//! Searches for a linearization of the operations on one register.
//!
//! Follows Wing and Gong, and Lowe: operations are linearized as late as possible, when a reply
//! arrives. A partial order is represented by its resulting value and the set of open operations
//! that it includes.
//!
//! An operation without a reply may take effect at any later time, or never. It is linearized only
//! if a reply cannot be explained otherwise. Of two orders that differ only in such operations, the
//! one that has used fewer is kept.

use std::collections::BTreeMap;

use stormglass_engine::observation::RegisterOp;

/// An operation on a register. Times are logical: positions in the sequence of observations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Op {
    pub(crate) call: RegisterOp,
    pub(crate) invoked: u64,
    /// Time and value of the reply.
    pub(crate) reply: Option<(u64, u64)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SearchResult {
    Linearizable,
    /// No order explains the reply of the operation at this index together with all earlier
    /// replies.
    Contradiction(usize),
    /// The budget is exhausted, or more than 64 operations are open at once.
    Undecided,
}

/// A linearization of the history so far.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Linearization {
    /// Resulting value of the register; `None` if it can be any value.
    value: Option<u64>,
    /// Bit mask of the open operations that are already linearized.
    linearized: u64,
    /// For each distinct call without a reply: the number of instances linearized.
    used: Vec<u16>,
}

/// Set of linearizations. For each value and set of open operations, keeps only those that use the
/// fewest calls without a reply.
#[derive(Debug, Default)]
struct LinearizationSet(BTreeMap<(Option<u64>, u64), Vec<Vec<u16>>>);

impl LinearizationSet {
    /// Adds a linearization. Returns false if one in the set subsumes it.
    fn add(&mut self, order: &Linearization) -> bool {
        let variants = self.0.entry((order.value, order.linearized)).or_default();
        let subsumes = |a: &[u16], b: &[u16]| a.iter().zip(b).all(|(a, b)| a <= b);
        if variants.iter().any(|known| subsumes(known, &order.used)) {
            return false;
        }
        variants.retain(|known| !subsumes(&order.used, known));
        variants.push(order.used.clone());
        true
    }
    fn into_orders(self) -> impl Iterator<Item = Linearization> {
        self.0.into_iter().flat_map(|((value, done), all)| {
            all.into_iter().map(move |spent| Linearization { value, linearized: done, used: spent })
        })
    }
}

/// State of the search for one register.
struct Search<'a> {
    ops: &'a [Op],
    /// Open operations that will receive a reply, indexed by their bit in the mask.
    open: Vec<Option<usize>>,
    /// Distinct calls without a reply, and the number of instances of each invoked so far.
    unanswered: Vec<(RegisterOp, u16)>,
    orders: Vec<Linearization>,
}

/// Searches for a linearization that starts at `start`, or at any value if it is `None`. Each step
/// decrements `budget`.
pub(crate) fn search(ops: &[Op], start: Option<u64>, budget: &mut u64) -> SearchResult {
    let mut unanswered: Vec<(RegisterOp, u16)> = Vec::new();
    for op in ops.iter().filter(|op| op.reply.is_none() && op.call != RegisterOp::Read) {
        if !unanswered.iter().any(|(call, _)| *call == op.call) {
            unanswered.push((op.call, 0));
        }
    }
    let orders =
        vec![Linearization { value: start, linearized: 0, used: vec![0; unanswered.len()] }];
    let mut search = Search { ops, open: Vec::new(), unanswered, orders };
    let mut events: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * ops.len());
    for (at, op) in ops.iter().enumerate() {
        events.push((op.invoked, false, at));
        events.extend(op.reply.map(|(when, _)| (when, true, at)));
    }
    events.sort_unstable();
    for (_, is_reply, at) in events {
        if !is_reply {
            if !search.on_invoke(at) {
                return SearchResult::Undecided;
            }
        } else {
            match search.on_reply(at, budget) {
                None => return SearchResult::Undecided,
                Some(false) => return SearchResult::Contradiction(at),
                Some(true) => {}
            }
        }
    }
    SearchResult::Linearizable
}

impl Search<'_> {
    /// Opens an operation. Returns false if too many operations are open.
    fn on_invoke(&mut self, at: usize) -> bool {
        let op = &self.ops[at];
        if op.reply.is_none() {
            let same_call = self.unanswered.iter_mut().find(|(call, _)| *call == op.call);
            same_call.into_iter().for_each(|(_, count)| *count += 1);
            return true;
        }
        match self.open.iter().position(Option::is_none) {
            Some(slot) => self.open[slot] = Some(at),
            None => self.open.push(Some(at)),
        }
        self.open.len() <= 64
    }

    /// Closes an operation. Returns whether some linearization explains its reply, or `None` if the
    /// budget is exhausted.
    fn on_reply(&mut self, at: usize, budget: &mut u64) -> Option<bool> {
        let slot = self.open.iter().position(|open| *open == Some(at))?;
        let bit = 1_u64 << slot;
        let (mut visited, mut explained) =
            (LinearizationSet::default(), LinearizationSet::default());
        let mut todo = std::mem::take(&mut self.orders);
        while let Some(order) = todo.pop() {
            *budget = budget.checked_sub(1)?;
            if order.linearized & bit != 0 {
                explained.add(&Linearization { linearized: order.linearized & !bit, ..order });
                continue;
            }
            let extended = self.extensions(&order, budget)?;
            todo.extend(extended.into_iter().filter(|order| visited.add(order)));
        }
        self.open[slot] = None;
        self.orders = explained.into_orders().collect();
        Some(!self.orders.is_empty())
    }

    /// Returns all extensions of `order` by one open operation, preceded by any calls without a
    /// reply that it needs. Returns `None` if the budget is exhausted.
    fn extensions(&self, order: &Linearization, budget: &mut u64) -> Option<Vec<Linearization>> {
        let mut extensions = Vec::new();
        for (slot, at) in self.open.iter().enumerate() {
            let Some(at) = at.filter(|_| order.linearized >> slot & 1 == 0) else { continue };
            let Some((_, answer)) = self.ops[at].reply else { continue };
            let done = order.linearized | 1 << slot;
            let paths = match self.ops[at].call {
                RegisterOp::Set(new) if new == answer => vec![order.used.clone()],
                RegisterOp::Set(_) => Vec::new(),
                RegisterOp::Read => self.paths_to(order, answer, budget)?,
                RegisterOp::Add(more) => self.paths_to(order, answer.wrapping_sub(more), budget)?,
                RegisterOp::Swap(from, to) => {
                    let mut ways = Vec::new();
                    if answer == to {
                        ways.extend(self.paths_to(order, from, budget)?);
                    }
                    if answer != from {
                        ways.extend(self.paths_to(order, answer, budget)?);
                    }
                    ways
                }
            };
            let order =
                |spent| Linearization { value: Some(answer), linearized: done, used: spent };
            extensions.extend(paths.into_iter().map(order));
        }
        Some(extensions)
    }

    /// Returns the ways to get from the value of `order` to `goal` with calls that have no reply:
    /// additions, or one set followed by additions. Each result is an updated `used` vector.
    fn paths_to(
        &self,
        order: &Linearization,
        goal: u64,
        budget: &mut u64,
    ) -> Option<Vec<Vec<u16>>> {
        let Some(value) = order.value.filter(|value| *value != goal) else {
            return Some(vec![order.used.clone()]);
        };
        let mut paths = Vec::new();
        self.find_sums((0, goal.wrapping_sub(value)), order.used.clone(), &mut paths, budget)?;
        for (kind, (call, count)) in self.unanswered.iter().enumerate() {
            if let RegisterOp::Set(to) = *call
                && order.used[kind] < *count
            {
                let mut spent = order.used.clone();
                spent[kind] += 1;
                self.find_sums((0, goal.wrapping_sub(to)), spent, &mut paths, budget)?;
            }
        }
        Some(paths)
    }

    /// Appends to `paths` each combination of additions, from call index `from` on, that sums to
    /// `goal`.
    fn find_sums(
        &self,
        (from, goal): (usize, u64),
        used: Vec<u16>,
        paths: &mut Vec<Vec<u16>>,
        budget: &mut u64,
    ) -> Option<()> {
        *budget = budget.checked_sub(1)?;
        if goal == 0 {
            paths.push(used);
            return Some(());
        }
        let remaining = |(kind, (call, count)): (usize, &(RegisterOp, u16))| match call {
            RegisterOp::Add(more) => u128::from(*more) * u128::from(count - used[kind]),
            _ => 0,
        };
        let max_sum: u128 = self.unanswered.iter().enumerate().skip(from).map(remaining).sum();
        if max_sum < u128::from(goal) {
            return Some(());
        }
        let has_remaining = |kind: &usize| remaining((*kind, &self.unanswered[*kind])) > 0;
        let Some(kind) = (from..self.unanswered.len()).find(has_remaining) else { return Some(()) };
        let RegisterOp::Add(more) = self.unanswered[kind].0 else { return Some(()) };
        // A sum can wrap only if the remaining additions exceed the range of the register.
        let wraps = max_sum > u128::from(u64::MAX);
        let mut rest = goal;
        for count in used[kind]..=self.unanswered[kind].1 {
            let mut spent = used.clone();
            spent[kind] = count;
            self.find_sums((kind + 1, rest), spent, paths, budget)?;
            if rest < more && !wraps {
                break;
            }
            rest = rest.wrapping_sub(more);
        }
        Some(())
    }
}
