//! Translates a planned fault into the simulator's faults.

use stormglass_sim::fault::{Break, DiskFailure, Fault, Impairment, Links, Party};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::net::Latency;
use stormglass_sim::time::Span;
use stormglass_sim::units::SignedSpan;

use crate::fault::roster::address;
use crate::fault::{FaultKind, ProtocolFault, Ways, clock_step};

/// Returns the simulator faults to inject when `fault` begins. `targets` and `peers` are process
/// indices; a network fault affects the links between the two groups.
pub(crate) fn beginning(fault: &ProtocolFault, targets: &[usize], peers: &[usize]) -> Vec<Fault> {
    let ProtocolFault { kind, duration, ways, late, share, .. } = *fault;
    if !kind.has_peers() {
        return targets.iter().flat_map(|process| at_process(fault, *process)).collect();
    }
    // The targets of a cut stay connected to each other, unless they are all peers, too.
    let is_side = matches!(kind, FaultKind::Isolate | FaultKind::Cut)
        && peers.iter().any(|peer| !targets.contains(peer));
    let peers = peers.iter().filter(|peer| !is_side || !targets.contains(peer));
    let machine = |process: &usize| address(*process).machine;
    let pairs = peers.flat_map(|to| targets.iter().map(move |from| (machine(from), machine(to))));
    let outgoing = pairs.clone().filter(|_| ways != Ways::In);
    let incoming = pairs.clone().filter(|_| ways != Ways::Out).map(|(from, to)| (to, from));
    let links = Links::Pairs(outgoing.chain(incoming).collect());
    let none = Impairment::default();
    let impairment = match kind {
        FaultKind::LosePackets => Impairment { loss_ppm: share.0, ..none },
        FaultKind::DuplicatePackets => Impairment {
            duplicate_ppm: share.0,
            duplicate_after: fault.after,
            duplicate_delay: late,
            ..none
        },
        FaultKind::ReorderPackets => Impairment {
            tail_ppm: share.0,
            tail: Latency::Uniform { min: Span::ZERO, max: late },
            ..none
        },
        FaultKind::BreakConnections => {
            let parties = pairs.map(|(from, to)| (Party::Machine(from), Party::Machine(to)));
            return parties
                .map(|(one, other)| Fault::Break { one, other, how: Break::Reset })
                .collect();
        }
        _ => return vec![Fault::Cut { links, duration }],
    };
    vec![Fault::Impair { links, impairment, duration }]
}

/// Returns the simulator faults for one target of a fault that does not affect links.
fn at_process(fault: &ProtocolFault, process: usize) -> Vec<Fault> {
    let (node, machine, duration) = (address(process), address(process).machine, fault.duration);
    let fail = |kind| Fault::FailDisk {
        machine,
        kind,
        prefix: "".into(),
        count: u32::MAX,
        within: Some(duration),
    };
    match fault.kind {
        FaultKind::Crash => vec![Fault::Crash { node }],
        FaultKind::CrashMachine => vec![Fault::CrashMachine { machine }],
        FaultKind::WipeAndRejoin => {
            vec![Fault::CrashMachine { machine }, Fault::WipeDisk { machine }]
        }
        FaultKind::Pause => vec![Fault::Pause { node, duration }],
        FaultKind::StepClock => vec![Fault::StepClock { machine, step: clock_step(fault.step) }],
        FaultKind::DriftClock => {
            vec![Fault::DriftClock { machine, ppm: fault.drift.0, duration }]
        }
        FaultKind::SlowDisk => {
            vec![Fault::SlowDisk { machine, factor: fault.factor, duration }]
        }
        FaultKind::DiskError => vec![fail(DiskFailure::Writes), fail(DiskFailure::Syncs)],
        FaultKind::Rot => {
            // Derive the file and the bit from the time of the fault.
            let place = fingerprint(&fault.at.0.to_le_bytes());
            vec![Fault::RotFile { machine, prefix: "".into(), file: place >> 48, bit: place }]
        }
        _ => Vec::new(),
    }
}

/// Returns the faults that repair a process at the end of `fault`. Most kinds end by themselves.
pub(crate) fn ending(fault: &ProtocolFault, process: usize) -> Vec<Fault> {
    let machine = address(process).machine;
    match fault.kind {
        FaultKind::Crash => vec![Fault::Start { node: address(process) }],
        FaultKind::CrashMachine | FaultKind::WipeAndRejoin => {
            vec![Fault::StartMachine { machine }]
        }
        FaultKind::StepClock if !fault.duration.is_zero() => {
            vec![Fault::StepClock { machine, step: clock_step(SignedSpan(-fault.step.0)) }]
        }
        _ => Vec::new(),
    }
}
