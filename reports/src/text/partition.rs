//! The sides of a network partition, derived from the links that it has cut.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_format::scenario::Role;
use stormglass_scenarios::outcome::FaultOutcome;
use stormglass_sim::node::MachineId;

use crate::summary::report::Report;
use crate::text::words::unless_empty;

/// Maximum number of named processes of a side, and of named sides.
const MAX_LISTED: usize = 8;

type Machines = BTreeSet<MachineId>;

/// Returns the machines of each side, with the machines that they cannot send to. A side is a group
/// of machines that are cut off from the same receivers.
pub(crate) fn sides(fault: &FaultOutcome) -> BTreeMap<Machines, Machines> {
    let mut unreachable: BTreeMap<MachineId, Machines> = BTreeMap::new();
    for (from, to) in fault.partition.iter() {
        unreachable.entry(*from).or_default().insert(*to);
        unreachable.entry(*to).or_default();
    }
    let mut senders: BTreeMap<Machines, Machines> = BTreeMap::new();
    for (sender, receivers) in unreachable {
        senders.entry(receivers).or_default().insert(sender);
    }
    senders.into_iter().map(|(receivers, side)| (side, receivers)).collect()
}

/// Names the sides of a partition. The text is empty for any other fault.
pub(crate) fn describe(report: &Report<'_>, fault: &FaultOutcome) -> String {
    let (sides, layout) = (sides(fault), report.names().places);
    let names = |machines: &Machines| {
        let roles = Role::ALL.iter().filter(|role| **role != Role::Supervisor);
        let mut nodes = Vec::from_iter(roles.flat_map(|role| layout.nodes(*role)));
        nodes.retain(|node| machines.contains(&node.machine));
        abridged(nodes.iter().map(|node| layout.name(*node)).collect(), ", ")
    };
    let mut parts = Vec::new();
    for (side, others) in sides.iter().filter(|(_, others)| !others.is_empty()) {
        // A one-way cut names its direction. A mutual cut appears under both sides, and is
        // described once.
        if sides.get(others) != Some(side) {
            parts.push(format!("blocks messages from {} to {}", names(side), names(others)));
        } else if side < others {
            parts.push(format!("separates {} from {}", names(side), names(others)));
        }
    }
    abridged(parts, "; ")
}

/// Describes the action of any fault, followed by the sides of a partition.
pub(crate) fn action_with_sides(report: &Report<'_>, fault: &FaultOutcome) -> String {
    fault.planned.action.words() + &unless_empty("; ", &describe(report, fault), "")
}

fn abridged(items: Vec<String>, separator: &str) -> String {
    if items.len() <= MAX_LISTED {
        return items.join(separator);
    }
    format!("{} and {} more", items[..MAX_LISTED].join(separator), items.len() - MAX_LISTED)
}
