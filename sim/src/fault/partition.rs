//! Common shapes of network partitions, as sets of links to cut.
//!
//! The order of the list decides which machines end up on which side. Shuffle the list for a random
//! partition.

use alloc::vec::Vec;

use super::Links;
use crate::node::MachineId;

#[cfg(test)]
mod tests;

type Pairs = Vec<(MachineId, MachineId)>;

fn cross_pairs(from: &[MachineId], to: &[MachineId]) -> Pairs {
    let mut pairs: Pairs =
        from.iter().flat_map(|one| to.iter().map(move |other| (*one, *other))).collect();
    pairs.retain(|(one, other)| one != other);
    pairs
}

/// Cuts all links from `from` to `to`, but not the reverse links.
pub fn one_way(from: &[MachineId], to: &[MachineId]) -> Links {
    Links::Pairs(cross_pairs(from, to))
}

/// Cuts all links between two groups, in both directions.
pub fn symmetric(one: &[MachineId], other: &[MachineId]) -> Links {
    let mut pairs = cross_pairs(one, other);
    pairs.extend(cross_pairs(other, one));
    Links::Pairs(pairs)
}

/// Cuts one machine off from all others, in both directions. As `partition-random-node` in
/// `jepsen.nemesis`, for a given machine.
pub fn isolate(machine: MachineId, all: &[MachineId]) -> Links {
    symmetric(&[machine], all)
}

/// Separates the largest possible minority, taken from the front of the list, from the rest.
pub fn minority(all: &[MachineId]) -> Links {
    let (minority, majority) = all.split_at(all.len().saturating_sub(1) / 2);
    symmetric(minority, majority)
}

/// Builds a partial partition: two groups that cannot reach each other, but can both reach
/// `bridge`. The bridge may be listed in either group. As `bridge` in `jepsen.nemesis`.
pub fn bridge(one: &[MachineId], bridge: MachineId, other: &[MachineId]) -> Links {
    let Links::Pairs(mut pairs) = symmetric(one, other) else { unreachable!("it lists pairs") };
    pairs.retain(|(from, to)| *from != bridge && *to != bridge);
    Links::Pairs(pairs)
}

/// Lets each machine receive from a different majority: itself and its neighbours, with the list
/// taken as a ring. If the majority is odd, connectivity is symmetric; if it is even, each machine
/// also receives from one more successor. Cuts nothing for fewer than three machines. Modelled on
/// `majorities-ring` in `jepsen.nemesis`.
pub fn majorities_ring(all: &[MachineId]) -> Links {
    let (count, majority) = (all.len(), all.len() / 2 + 1);
    let mut pairs = Pairs::new();
    for (receiver, to) in all.iter().enumerate() {
        for (sender, from) in all.iter().enumerate() {
            let distance = (sender + count - receiver) % count;
            let is_reachable = distance <= majority / 2 || count - distance <= (majority - 1) / 2;
            if !is_reachable {
                pairs.push((*from, *to));
            }
        }
    }
    Links::Pairs(pairs)
}
