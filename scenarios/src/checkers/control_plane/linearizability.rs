//! Verifies: that the metadata behaves as one copy: for each register, one order of all operations
//! on it explains every answer, and has each operation between its question and its answer
//! (`linearizable`). The register holds 0 at the start.
//!
//! Does not verify: order between registers (linearizability needs none).
//!
//! Judged at the end, when it is known which operations were never answered: those may have
//! happened at any time after the question, or never.

use std::collections::BTreeMap;

use stormglass_engine::observation::{Call, Observation, OperationId};
use stormglass_format::scenario::Role;
use stormglass_sim::time::Instant;

use crate::checkers::checker::{Checker, Conditions, Findings, Seen};
use crate::checkers::finding;
use crate::checkers::finding::{Finding, Invariant, Subject, Violation, Witness};
use crate::outcome::Why;

mod search;
#[cfg(test)]
mod tests;

use search::{Found, Op, search};

/// Whose observations contradict each other.
const CLIENT: Subject = Subject::Role(Role::Client);
/// Orders that are tried before the judge gives up.
const BUDGET: u64 = 2_000_000;
/// As many operations are named at most.
const NAMED: usize = 8;

/// The history of all registers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Linear {
    registers: BTreeMap<u16, Vec<RegisterCall>>,
    /// Where each operation is.
    places: BTreeMap<OperationId, (u16, usize)>,
    /// Questions and answers so far.
    count: u64,
    /// Why a register could not be judged.
    undecided: Option<Why>,
}

#[derive(Clone, Copy, Debug)]
struct RegisterCall {
    operation: OperationId,
    op: Op,
    invoked: Witness,
    responded: Option<Witness>,
}

/// A contradiction: the operations that make it, and the value at their start.
struct Contradiction {
    ops: Vec<usize>,
    start: Option<u64>,
    at: usize,
}

impl Checker for Linear {
    const INVARIANTS: &[Invariant] = &[Invariant::Linearizable];

    fn new(_: &Conditions) -> Self {
        Linear::default()
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Invoked { operation, key, call } => {
                self.count += 1;
                if self.places.contains_key(&operation) {
                    return;
                }
                let register = self.registers.entry(key).or_default();
                self.places.insert(operation, (key, register.len()));
                let op = Op { call, invoked: self.count, answered: None };
                register.push(RegisterCall { operation, op, invoked: **seen, responded: None });
            }
            Observation::Responded { operation, value } => {
                self.count += 1;
                self.responded(operation, value, seen);
            }
            _ => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        let mut first: Option<(Instant, u16, usize)> = None;
        for (key, asked) in &self.registers {
            let ops: Vec<Op> = asked.iter().map(|asked| asked.op).collect();
            let mut budget = BUDGET;
            match search(&ops, Some(0), &mut budget) {
                Found::Order => {}
                Found::Contradiction(at) => {
                    let when = asked[at].responded.map_or(Instant::ZERO, |seen| seen.at);
                    if first.is_none_or(|(earliest, ..)| when < earliest) {
                        first = Some((when, *key, at));
                    }
                }
                Found::TooMuch => {
                    let (register, operations) = (*key, asked.len() as u64);
                    self.undecided.get_or_insert(Why::TooManyOrders { register, operations });
                }
            }
        }
        if let Some((when, key, at)) = first {
            let asked = &self.registers[&key];
            let (what, events) = tell(key, asked, &smallest(asked, at));
            findings.raise(Violation { subject: CLIENT, finding: what, at: when, events });
        }
    }

    fn undecided(&self) -> Option<&Why> {
        self.undecided.as_ref()
    }
}

impl Linear {
    fn responded(&mut self, operation: OperationId, value: u64, seen: &mut Seen<'_>) {
        let place = self.places.get(&operation);
        let asked = place.and_then(|(key, at)| self.registers.get_mut(key)?.get_mut(*at));
        let Some(asked) = asked else {
            return seen.report(CLIENT, Finding::AnswerUnasked { operation }, []);
        };
        match asked.op.answered {
            None => {
                asked.op.answered = Some((self.count, value));
                asked.responded = Some(**seen);
            }
            Some((_, first)) if first != value => {
                let what = Finding::AnswersDiffer { operation, first, second: value };
                seen.report(CLIENT, what, asked.responded);
            }
            Some(_) => {}
        }
    }
}

/// The operations from a moment on, up to an answer: those that were asked later, and what others
/// that were open at the moment may yet do, with no answer to hold them to.
fn window(asked: &[RegisterCall], from: u64, to: u64) -> (Vec<usize>, Vec<Op>) {
    let (mut names, mut ops) = (Vec::new(), Vec::new());
    for (at, RegisterCall { op, .. }) in asked.iter().enumerate() {
        let open = op.answered.is_none_or(|(when, _)| when > from);
        if op.invoked > to || !open {
            continue;
        }
        let answered = op.answered.filter(|_| op.invoked > from);
        names.push(at);
        ops.push(Op { answered, ..*op });
    }
    (names, ops)
}

/// The shortest time before an answer in which there is no order, whatever the value was before;
/// and of the reads in it only those that matter.
fn smallest(asked: &[RegisterCall], at: usize) -> Contradiction {
    let to = asked[at].op.answered.map_or(u64::MAX, |(when, _)| when);
    let contradicts = |ops: &[Op], start: Option<u64>| {
        matches!(search(ops, start, &mut BUDGET.clone()), Found::Contradiction(_))
    };
    let fails = |from: u64| contradicts(&window(asked, from, to).1, None);
    let mut answers: Vec<u64> = asked.iter().filter_map(|a| Some(a.op.answered?.0)).collect();
    answers.retain(|when| *when < to);
    answers.push(0);
    answers.sort_unstable();
    // A longer time contradicts itself if a shorter one does: double it, then halve the doubt.
    let (mut good, mut step) = (answers.len(), 1);
    let mut bad = None;
    while bad.is_none() && good > 0 {
        let next = good.saturating_sub(step);
        if fails(answers[next]) {
            bad = Some(next);
        } else {
            (good, step) = (next, step * 2);
        }
    }
    let (mut bad, start) = match bad {
        Some(bad) => (bad, None),
        None => (0, Some(0)),
    };
    while start.is_none() && bad + 1 < good {
        let middle = usize::midpoint(bad, good);
        if fails(answers[middle]) {
            bad = middle;
        } else {
            good = middle;
        }
    }
    let (mut names, mut ops) = window(asked, answers[bad], to);
    let mut place = 0;
    // A read that can be left out is no part of the contradiction.
    while place < ops.len() && ops.len() <= 64 {
        let without = [&ops[..place], &ops[place + 1..]].concat();
        let is_read = ops[place].call == Call::Read && names[place] != at;
        if is_read && contradicts(&without, start) {
            ops = without;
            names.remove(place);
        } else {
            place += 1;
        }
    }
    let held = names.into_iter().zip(&ops).filter(|(_, op)| op.answered.is_some());
    Contradiction { ops: held.map(|(at, _)| at).collect(), start, at }
}

fn tell(register: u16, asked: &[RegisterCall], found: &Contradiction) -> (Finding, Vec<Witness>) {
    let mut named: Vec<&RegisterCall> = found.ops.iter().map(|at| &asked[*at]).collect();
    named.sort_by_key(|asked| asked.op.invoked);
    let surplus = named.len().saturating_sub(NAMED);
    // The last ones are those that are closest to the contradiction.
    named.drain(..surplus);
    if !found.ops.contains(&found.at) {
        named.push(&asked[found.at]);
    }
    let operations = named.iter().map(|asked| finding::RegisterCall {
        operation: asked.operation,
        call: asked.op.call,
        answer: asked.op.answered.map(|(_, value)| value),
        from: asked.invoked.at,
        until: asked.responded.map(|seen| seen.at),
    });
    let (operations, earlier) = (operations.collect(), surplus as u64);
    let what = Finding::NoOrder { register, start: found.start, operations, earlier };
    let mut events: Vec<Witness> = named.iter().map(|asked| asked.invoked).collect();
    events.extend(named.iter().filter_map(|asked| asked.responded));
    events.sort_by_key(|event| event.at);
    (what, events)
}
