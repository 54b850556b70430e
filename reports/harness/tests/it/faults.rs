//! Tests of randomly generated faults: their kinds, their targets and the fault budget.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_harness::prelude::*;
use stormglass_harness::runner::fault::ProtocolFault;
use stormglass_harness::runner::trace::EntryKind;

use crate::{assert_fails, nodes};

/// Sends the time to all nodes, and saves a byte. The second node is the leader.
fn gossip(host: &mut Host<u64>) {
    host.role("leader", host.index() == 1);
    host.group("node").into_iter().for_each(|to| host.send(to, host.now().0));
    _ = host.disk().write_at("file", 0, b"x").and_then(|()| host.disk().sync("file"));
    host.complete("round");
}

fn all_faults(system: &mut System<u64>) {
    (system.budget.faults, system.budget.kinds, system.budget.down) =
        (12, FaultKind::ALL.to_vec(), 1);
    system.role("leader");
    system.command("node", "compact");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_every_kind_is_drawn_within_the_budget_and_reads_back_from_its_text() {
    let (mut at_first_start, mut at_leader) = (0, 0);
    // The nodes have no stream to reset.
    let mut kinds = BTreeSet::from([FaultKind::BreakConnections]);
    nodes(all_faults, gossip).for_each_run(0..300, &mut |run| {
        assert!(run.has_passed() && run.effects.len() <= 12, "{:?}", run.case);
        let mut down = Vec::new();
        for (fault, effect) in run.case.plan().iter().zip(&run.effects) {
            assert_eq!(ProtocolFault::parse(&fault.to_string()).as_ref(), Ok(fault));
            if effect.took_effect {
                kinds.insert(fault.kind);
            }
            let Some(at) = effect.at else { continue };
            at_first_start += u64::from(fault.at == Instant::ZERO);
            at_leader += u64::from(fault.target == "leader");
            assert!(fault.target != "leader" || effect.processes == [1]);
            down.extend(
                effect
                    .processes
                    .iter()
                    .filter(|_| fault.kind.kills())
                    .map(|process| (*process, at..at + fault.duration)),
            );
        }
        for (own, times) in &down {
            assert!(
                down.iter().all(|outage| outage.0 == *own || !outage.1.contains(&times.start)),
                "{down:?}"
            );
        }
        Next::Continue
    });
    assert_eq!(Vec::from_iter(kinds), FaultKind::ALL);
    assert!(at_first_start > 30 && at_leader > 100, "{at_first_start} {at_leader}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_journal_does_not_change_the_run() {
    let harness = nodes(all_faults, gossip);
    harness.for_each_run(0..30, &mut |run| {
        assert_eq!(run.digest, harness.run(run.case.seed).digest);
        Next::Continue
    });
}

#[test]
fn cuts_block_the_links_that_they_name() {
    for (fault, expected) in [
        ("cut leader symmetric false", "21 23"),
        ("cut !leader to leader symmetric false", "12 32"),
        ("cut node,-node-1 to node#1 symmetric false", "21 31"),
        ("isolate node-1,leader", "13 23 31 32"),
        ("isolate node-1 from node-3", "13 31"),
        ("cut node-1 to node-3", "13 31"),
        ("lose-packets all to node-1 ways out share 100%", "21 31"),
        ("lose-packets node-1 ways in share 100%", "21 31"),
        ("lose-packets node-1 to node-2 share 100%", "12 21"),
    ] {
        let describe = move |system: &mut System<u64>| {
            system.role("leader");
            system.fault(&format!("{fault} at 1s for 1s"));
        };
        let mut lost = BTreeMap::new();
        for entry in nodes(describe, gossip).run(0).journal.entries {
            match entry.kind {
                EntryKind::Sends => {
                    _ = lost.insert(
                        entry.number,
                        format!("{}{}", entry.process + 1, entry.peer.unwrap() + 1),
                    )
                }
                EntryKind::Receives => _ = lost.remove(&entry.number),
                _ => {}
            }
        }
        assert_eq!(
            Vec::from_iter(BTreeSet::from_iter(lost.into_values())).join(" "),
            expected,
            "{fault}"
        );
    }
}

#[test]
#[ignore = "slow: many or long runs"]
fn ordered_links_keep_their_order_under_all_faults() {
    let is_ordered = |harness: Harness| {
        (0..60).all(|seed| {
            let (entries, mut last) = (harness.run(seed).journal.entries, BTreeMap::new());
            let mut arrivals = entries.iter().filter(|entry| entry.kind == EntryKind::Receives);
            arrivals.all(|entry| {
                last.insert((entry.peer, entry.process), entry.number) < Some(entry.number)
            })
        })
    };
    let twice = |host: &mut Host<u64>| (0..2).for_each(|_| gossip(host));
    assert!(!is_ordered(nodes(all_faults, twice)));
    assert!(is_ordered(nodes(
        |system| {
            all_faults(system);
            system.ordered_links();
        },
        twice
    )));
}

#[test]
fn a_declared_command_or_fault_without_effect_leaves_a_campaign_inconclusive() {
    let assert_names = |describe: fn(&mut System<u64>), name| {
        let harness = nodes(describe, |host| host.complete("round"));
        assert_fails(|| harness.assert_passes(0..5), &["inconclusive", name, "has no effect"]);
    };
    assert_names(|system| system.command("node", "compact"), "the command `compact`");
    assert_names(|system| system.fault("crash node at 1s on sync for 1s"), "`crash node`");
    let rots_no_file = |system: &mut System<u64>| {
        (system.budget.faults, system.budget.kinds) = (4, vec![FaultKind::Crash, FaultKind::Rot]);
    };
    assert_names(rots_no_file, "`rot`");
    let spares_all = |system: &mut System<u64>| {
        (system.budget.faults, system.budget.kinds) = (4, vec![FaultKind::Crash]);
        system.budget.spared = vec!["node"];
    };
    assert_names(spares_all, "the fault budget");

    let only_in_one_seed = |system: &mut System<u64>| {
        if system.seed() == 1 {
            system.fault("crash node at 1s on sync for 1s");
        }
    };
    nodes(only_in_one_seed, |host| host.complete("round")).assert_passes(0..5);
}
