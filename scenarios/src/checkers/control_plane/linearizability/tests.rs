//! Linearizable histories pass and others fail. The search also agrees with a brute-force checker
//! that tries every order.

use RegisterOp::{Add, Read, Set, Swap};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use stormglass_cluster::observation::{Observation as O, OperationId, RegisterOp};
use stormglass_runner::linearizability::Linearizability;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{self, Finding, Violation, Witness};
use stormglass_verdict::report::Findings;

use super::register::{Op, search};
use super::{LinearizabilityChecker, MAX_LISTED};
use crate::checkers::checker::Checker;
use crate::outcome::Why;

/// Client, call, invocation time, and time and value of the reply. Times are distinct, in seconds.
type HistoryEntry = (u16, RegisterOp, u64, Option<(u64, u64)>);

fn check(lines: &[HistoryEntry]) -> (Vec<Violation>, Option<Why>) {
    let mut events: Vec<(u64, NodeId, O)> = Vec::new();
    for (number, (client, call, asked, answered)) in (1..).zip(lines) {
        let client = NodeId::new(*client, 1);
        let operation = OperationId { client, number };
        events.push((*asked, client, O::Invoked { operation, key: 3, call: *call }));
        let answer = answered.map(|(at, value)| (at, client, O::Responded { operation, value }));
        events.extend(answer);
    }
    events.sort_by_key(|(at, ..)| *at);
    let (mut linear, mut findings) = (LinearizabilityChecker::default(), Findings::default());
    for (at, node, what) in events {
        let at = Instant(at * 1_000_000_000);
        linear.on_observation(&mut findings.begin_event(Witness { at, node, observation: what }));
    }
    linear.finish(&mut findings);
    (findings.violations().to_vec(), linear.undecided().cloned())
}

#[track_caller]
fn holds(lines: &[HistoryEntry]) {
    assert_eq!(check(lines), (vec![], None));
}

#[track_caller]
fn violates(lines: &[HistoryEntry], start: Option<u64>, operations: &[(u16, u32)]) {
    let (violations, _) = check(lines);
    let [Violation { finding, .. }] = &violations[..] else { panic!("{violations:?}") };
    let Finding::NoOrder { register: 3, start: from, operations: named, earlier: 0 } = finding
    else {
        panic!("{finding:?}")
    };
    let client_and_number =
        |asked: &finding::RegisterCall| (asked.operation.client.machine.0, asked.operation.number);
    assert_eq!(
        (*from, named.iter().map(client_and_number).collect::<Vec<_>>()),
        (start, operations.to_vec())
    );
}

#[test]
fn one_after_the_other() {
    holds(&[
        (1, Read, 1, Some((2, 0))),
        (2, Set(5), 3, Some((4, 5))),
        (1, Add(2), 5, Some((6, 7))),
        (2, Add(u64::MAX), 7, Some((8, 6))),
        (1, Read, 9, Some((10, 6))),
    ]);
}

#[test]
fn a_stale_read() {
    let mut lines = [
        (1, Set(1), 1, Some((2, 1))),
        (1, Set(2), 3, Some((4, 2))),
        (1, Read, 5, Some((6, 2))),
        (2, Read, 7, Some((8, 1))),
    ];
    violates(&lines, None, &[(1, 3), (2, 4)]);
    // The read may return the old value if it was invoked before the new write completed.
    lines[3] = (2, Read, 2, Some((8, 1)));
    lines[0].3 = Some((2, 1));
    lines[3].2 = 3;
    lines[1].2 = 4;
    lines[1].3 = Some((5, 2));
    lines[2].2 = 6;
    lines[2].3 = Some((7, 2));
    holds(&lines);
}

#[test]
fn a_stale_read_with_nothing_in_between() {
    let lines =
        [(1, Set(1), 1, Some((2, 1))), (1, Set(2), 3, Some((4, 2))), (2, Read, 7, Some((8, 1)))];
    violates(&lines, None, &[(1, 2), (2, 3)]);
}

#[test]
fn a_value_from_nowhere() {
    violates(&[(1, Read, 1, Some((2, 4)))], Some(0), &[(1, 1)]);
}

#[test]
fn an_operation_that_took_effect_twice() {
    violates(
        &[(1, Set(9), 1, Some((2, 9))), (1, Add(1), 3, Some((4, 10))), (2, Read, 5, Some((6, 11)))],
        None,
        &[(1, 2), (2, 3)],
    );
}

#[test]
fn an_update_that_is_lost() {
    let lost =
        [(1, Add(1), 1, Some((4, 1))), (2, Add(1), 2, Some((5, 1))), (1, Read, 6, Some((7, 1)))];
    violates(&lost, None, &[(1, 1), (2, 2)]);
    let mut good = lost;
    good[1].3 = Some((5, 2));
    good[2].3 = Some((7, 2));
    holds(&good);
}

#[test]
fn an_answer_that_says_something_else() {
    violates(&[(1, Set(4), 1, Some((2, 5)))], None, &[(1, 1)]);
}

#[test]
fn without_an_answer_it_may_happen_late_or_never() {
    let with = |reads: [u64; 3]| {
        [
            (1, Set(7), 1, None),
            (2, Read, 2, Some((3, reads[0]))),
            (2, Read, 4, Some((5, reads[1]))),
            (2, Read, 6, Some((7, reads[2]))),
        ]
    };
    holds(&with([0, 0, 0]));
    holds(&with([7, 7, 7]));
    holds(&with([0, 7, 7]));
    violates(&with([0, 7, 0]), None, &[(2, 3), (2, 4)]);
}

/// An operation without a reply cannot take effect before its invocation, or twice.
#[test]
fn without_an_answer_it_happens_once() {
    violates(&[(2, Read, 1, Some((2, 7))), (1, Set(7), 3, None)], Some(0), &[(2, 1)]);
    let adds = |read| [(1, Add(2), 1, None), (2, Add(2), 2, None), (3, Read, 3, Some((4, read)))];
    [0, 2, 4].into_iter().for_each(|read| holds(&adds(read)));
    let (violations, _) = check(&adds(6));
    assert_eq!(violations.len(), 1);
}

#[test]
fn answers_to_nobody_and_second_answers() {
    let (node, operation) =
        (NodeId::new(1, 1), OperationId { client: NodeId::new(1, 1), number: 1 });
    let findings_for = |history: &[O]| {
        let (mut linear, mut findings) = (LinearizabilityChecker::default(), Findings::default());
        for (at, what) in (1..).zip(history) {
            linear.on_observation(&mut findings.begin_event(Witness {
                at: Instant(at),
                node,
                observation: *what,
            }));
        }
        linear.finish(&mut findings);
        findings.violations().iter().map(|v| v.finding.clone()).collect::<Vec<_>>()
    };
    let asked = O::Invoked { operation, key: 0, call: Add(1) };
    let answer = |value| O::Responded { operation, value };
    assert_eq!(findings_for(&[answer(1)]), [Finding::AnswerUnasked { operation }]);
    let twice = [Finding::AnswersDiffer { operation, first: 1, second: 2 }];
    assert_eq!(findings_for(&[asked, answer(1), answer(2)]), twice);
    assert_eq!(findings_for(&[asked, asked, answer(1), answer(1)]), []);
}

/// Thousands of operations of eight clients, many without a reply, are checked quickly.
#[test]
#[ignore = "slow: over ten seconds"]
fn checks_a_large_history_quickly() {
    let mut lines: Vec<HistoryEntry> = Vec::new();
    let (mut value, mut n) = (0_u64, 1);
    for round in 0..1_000_u64 {
        let before = n;
        n += 8;
        for client in 0..8_u16 {
            let number = before + u64::from(client);
            let call = match (round + u64::from(client)) % 4 {
                0 => Set(number),
                1 => Read,
                _ => Add(1 + u64::from(client)),
            };
            // Operations take effect in a different order than they are invoked.
            let lost = client == 5 && round % 3 == 0;
            if !(lost && round % 2 == 0) {
                value = match call {
                    Read => value,
                    Set(to) => to,
                    Add(more) => value.wrapping_add(more),
                    Swap(from, to) => {
                        if value == from {
                            to
                        } else {
                            value
                        }
                    }
                };
            }
            lines.push((client, call, number, (!lost).then_some((n, value))));
            n += 1;
        }
    }
    assert_eq!(check(&lines), (vec![], None));
    // One wrong reply in the middle is found, and the finding stays short.
    let middle = lines.iter().position(|line| line.2 > n / 2 && line.1 == Read && line.3.is_some());
    let middle = middle.expect("a read");
    lines[middle].3 = lines[middle].3.map(|(at, value)| (at, value ^ 1 << 60));
    let (violations, _) = check(&lines);
    assert_eq!(violations.len(), 1);
    let Finding::NoOrder { operations, .. } = &violations[0].finding else {
        panic!("{violations:?}")
    };
    assert!(operations.len() <= MAX_LISTED + 1, "{operations:?}");
    assert!(operations.iter().any(|asked| asked.answer > Some(1 << 59)), "{operations:?}");
}

/// A search that is too large ends as undecided, rather than with a wrong verdict or never.
#[test]
fn an_exhausted_budget_is_undecided() {
    let large = |n: u16| u64::from(n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let adds = (0..40).map(|n| (n, Add(large(n) & !1), u64::from(n) + 1, None));
    let mut lines: Vec<HistoryEntry> = adds.collect();
    lines.push((50, Read, 100, Some((101, 1))));
    let (violations, undecided) = check(&lines);
    assert_eq!(violations, []);
    assert_eq!(undecided, Some(Why::TooManyOrders { register: 3, operations: 41 }));
}

/// Brute-force reference: tries every order of every subset of operations.
fn has_order(ops: &[Op], done: u32, value: u64) -> bool {
    let left = |at: &usize| done >> at & 1 == 0;
    let mut open = (0..ops.len()).filter(left);
    if open.all(|at| ops[at].reply.is_none()) {
        return true;
    }
    // An operation cannot precede another that completed before it was invoked.
    let first = (0..ops.len()).filter(left).filter_map(|at| Some(ops[at].reply?.0)).min();
    (0..ops.len()).filter(left).any(|at| {
        let op = &ops[at];
        let after = match op.call {
            Read => value,
            Set(to) => to,
            Add(more) => value.wrapping_add(more),
            Swap(from, to) => {
                if value == from {
                    to
                } else {
                    value
                }
            }
        };
        first.is_none_or(|first| op.invoked < first)
            && op.reply.is_none_or(|(_, answer)| answer == after)
            && has_order(ops, done | 1 << at, after)
    })
}

fn any_op() -> impl Strategy<Value = (u8, u64, u8, u8, u64, bool)> {
    (0..3_u8, 1..4_u64, 0..30_u8, 1..12_u8, 0..5_u64, prop::bool::weighted(0.8))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 3_000,
        rng_seed: RngSeed::Fixed(5),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn it_agrees_with_trying_every_order(drawn in prop::collection::vec(any_op(), 1..8)) {
        let ops: Vec<Op> = (0..).zip(&drawn).map(|(at, (kind, word, from, long, answer, some))| {
            let call = [Read, Set(*word), Add(*word)][usize::from(*kind)];
            let answer = if let Set(to) = call { to } else { *answer };
            let invoked = u64::from(*from) * 32 + at;
            let reply = some.then_some((invoked + u64::from(*long) * 32 + 9, answer));
            Op { call, invoked, reply }
        }).collect();
        let found = search(&ops, Some(0));
        prop_assert_ne!(&found, &Linearizability::Undecided);
        prop_assert_eq!(found == Linearizability::Holds, has_order(&ops, 0, 0), "{:?}", ops);
        // A history that is linearizable from 0 is also linearizable from an unknown value.
        if found == Linearizability::Holds {
            prop_assert_eq!(
                search(&ops, None),
                Linearizability::Holds
            );
        }
        let any = (0..64).any(|start| has_order(&ops, 0, start));
        if any {
            prop_assert_eq!(
                search(&ops, None),
                Linearizability::Holds
            );
        }
    }
}
