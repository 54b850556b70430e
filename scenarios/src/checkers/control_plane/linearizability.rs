//! Verifies that the metadata registers are linearizable (`linearizable`). For each register, one
//! order of all operations must explain every reply and place each operation between its invocation
//! and its reply. Registers start at 0.
//!
//! Does not verify: ordering across registers, because linearizability is a local property.
//!
//! The check runs at the end, when it is known which operations never received a reply. Such an
//! operation may have taken effect at any time after its invocation, or never.

use std::collections::BTreeMap;

use stormglass_cluster::observation::{Observation, OperationId, RegisterOp};
use stormglass_format::scenario::Role;
use stormglass_runner::linearizability::Linearizability;
use stormglass_sim::sorted::{ColdSort, SortedMap};
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{self, Finding, Invariant, Subject, Violation, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, RunDescription};
use crate::outcome::Why;

mod register;
#[cfg(test)]
mod tests;

use register::{Op, search};

/// Subject of all violations: the clients, whose observations contradict each other.
const CLIENT: Subject = Subject::Role(Role::Client);
/// Maximum number of operations listed in a finding.
const MAX_LISTED: usize = 8;

/// Records the history of all registers and checks it at the end.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinearizabilityChecker {
    registers: SortedMap<u16, Vec<RecordedCall>>,
    /// Register and history index of each operation.
    positions: BTreeMap<OperationId, (u16, usize)>,
    /// Logical clock: the number of invocations and replies so far.
    clock: u64,
    /// Reason why a register could not be checked.
    undecided: Option<Why>,
}

#[derive(Clone, Copy, Debug)]
struct RecordedCall {
    operation: OperationId,
    op: Op,
    invoked: Witness,
    responded: Option<Witness>,
}

/// Operations that have no linearization.
struct Contradiction {
    ops: Vec<usize>,
    /// Initial value of the register; `None` if no initial value would help.
    start: Option<u64>,
    /// Index of the operation whose reply cannot be explained.
    culprit: usize,
}

impl Checker for LinearizabilityChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Linearizable];

    fn new(_: &RunDescription) -> Self {
        LinearizabilityChecker::default()
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Invoked { operation, key, call } => {
                self.clock += 1;
                if self.positions.contains_key(&operation) {
                    return;
                }
                let register = self.registers.entry(key).or_default();
                self.positions.insert(operation, (key, register.len()));
                let op = Op { call, invoked: self.clock, reply: None };
                register.push(RecordedCall { operation, op, invoked: **event, responded: None });
            }
            Observation::Responded { operation, value } => {
                self.clock += 1;
                self.on_response(operation, value, event);
            }
            _ => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        let mut first: Option<(Instant, u16, usize)> = None;
        for (key, calls) in self.registers.iter() {
            let ops: Vec<Op> = calls.iter().map(|recorded| recorded.op).collect();
            match search(&ops, Some(0)) {
                Linearizability::Holds => {}
                Linearizability::Violated(culprit, _) => {
                    let when = calls[culprit].responded.map_or(Instant::ZERO, |seen| seen.at);
                    if first.is_none_or(|(earliest, ..)| when < earliest) {
                        first = Some((when, *key, culprit));
                    }
                }
                Linearizability::Undecided => {
                    let (register, operations) = (*key, calls.len() as u64);
                    self.undecided.get_or_insert(Why::TooManyOrders { register, operations });
                }
            }
        }
        if let Some((when, key, culprit)) = first {
            let calls = &self.registers[&key];
            let (finding, events) = describe(key, calls, &minimize(calls, culprit));
            findings.raise(Violation { subject: CLIENT, finding, at: when, events });
        }
    }

    fn undecided(&self) -> Option<&Why> {
        self.undecided.as_ref()
    }
}

impl LinearizabilityChecker {
    fn on_response(&mut self, operation: OperationId, value: u64, event: &mut CheckedEvent<'_>) {
        let position = self.positions.get(&operation);
        let call = position.and_then(|(key, at)| self.registers.get_mut(key)?.get_mut(*at));
        let Some(recorded) = call else {
            return event.report(CLIENT, Finding::AnswerUnasked { operation }, []);
        };
        match recorded.op.reply {
            None => {
                recorded.op.reply = Some((self.clock, value));
                recorded.responded = Some(**event);
            }
            Some((_, first)) if first != value => {
                let finding = Finding::AnswersDiffer { operation, first, second: value };
                event.report(CLIENT, finding, recorded.responded);
            }
            Some(_) => {}
        }
    }
}

/// Returns the indexes and operations of the history between the logical times `from` and `to`.
/// Operations that were still open at `from` are included without their replies.
fn window(calls: &[RecordedCall], from: u64, to: u64) -> (Vec<usize>, Vec<Op>) {
    let (mut indexes, mut ops) = (Vec::new(), Vec::new());
    for (index, RecordedCall { op, .. }) in calls.iter().enumerate() {
        let open = op.reply.is_none_or(|(when, _)| when > from);
        if op.invoked > to || !open {
            continue;
        }
        let answered = op.reply.filter(|_| op.invoked > from);
        indexes.push(index);
        ops.push(Op { reply: answered, ..*op });
    }
    (indexes, ops)
}

/// Minimizes a contradiction. Finds the shortest window before the reply of `culprit` that has no
/// linearization from any initial value, then drops the reads that are not needed.
fn minimize(calls: &[RecordedCall], culprit: usize) -> Contradiction {
    let to = calls[culprit].op.reply.map_or(u64::MAX, |(when, _)| when);
    let contradicts = |ops: &[Op], start: Option<u64>| {
        matches!(search(ops, start), Linearizability::Violated(..))
    };
    let fails = |from: u64| contradicts(&window(calls, from, to).1, None);
    let mut reply_times: Vec<u64> = calls.iter().filter_map(|a| Some(a.op.reply?.0)).collect();
    reply_times.retain(|when| *when < to);
    reply_times.push(0);
    reply_times.cold_sort();
    // Any window that contains a contradictory window is contradictory too: use exponential search,
    // then bisection.
    // `good` and `bad` index `reply_times`: a window that starts at `bad` is contradictory, and one
    // that starts at `good` is not.
    let (mut good, mut step) = (reply_times.len(), 1);
    let mut bad = None;
    while bad.is_none() && good > 0 {
        let next = good.saturating_sub(step);
        if fails(reply_times[next]) {
            bad = Some(next);
        } else {
            (good, step) = (next, step * 2);
        }
    }
    let (mut bad, start) = match bad {
        Some(bad) => (bad, None),
        // Only the whole history contradicts itself, given that registers start at 0.
        None => (0, Some(0)),
    };
    while start.is_none() && bad + 1 < good {
        let middle = usize::midpoint(bad, good);
        if fails(reply_times[middle]) {
            bad = middle;
        } else {
            good = middle;
        }
    }
    let (mut indexes, mut ops) = window(calls, reply_times[bad], to);
    let mut index = 0;
    // Drop each read without which the contradiction remains. Long windows cost too many searches.
    while index < ops.len() && ops.len() <= 64 {
        let without = [&ops[..index], &ops[index + 1..]].concat();
        let is_read = ops[index].call == RegisterOp::Read && indexes[index] != culprit;
        if is_read && contradicts(&without, start) {
            ops = without;
            indexes.remove(index);
        } else {
            index += 1;
        }
    }
    let replied = indexes.into_iter().zip(&ops).filter(|(_, op)| op.reply.is_some());
    Contradiction { ops: replied.map(|(index, _)| index).collect(), start, culprit }
}

/// Builds the finding for a contradiction, and the observations that support it.
fn describe(
    register: u16,
    calls: &[RecordedCall],
    contradiction: &Contradiction,
) -> (Finding, Vec<Witness>) {
    let mut listed: Vec<&RecordedCall> = contradiction.ops.iter().map(|at| &calls[*at]).collect();
    listed.cold_sort_by_key(|recorded| recorded.op.invoked);
    let surplus = listed.len().saturating_sub(MAX_LISTED);
    // Keep the last operations, which are closest to the contradiction.
    listed.drain(..surplus);
    if !contradiction.ops.contains(&contradiction.culprit) {
        listed.push(&calls[contradiction.culprit]);
    }
    let operations = listed.iter().map(|recorded| finding::RegisterCall {
        operation: recorded.operation,
        call: recorded.op.call,
        answer: recorded.op.reply.map(|(_, value)| value),
        invoked_at: recorded.invoked.at,
        replied_at: recorded.responded.map(|seen| seen.at),
    });
    let (operations, earlier) = (operations.collect(), surplus as u64);
    let finding = Finding::NoOrder { register, start: contradiction.start, operations, earlier };
    let mut events: Vec<Witness> = listed.iter().map(|recorded| recorded.invoked).collect();
    events.extend(listed.iter().filter_map(|recorded| recorded.responded));
    events.cold_sort_by_key(|event| event.at);
    (finding, events)
}
