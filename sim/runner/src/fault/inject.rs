//! Translates a planned fault into the simulator's faults.

use stormglass_sim::fault::{Break, ClockStep, DiskFailure, Fault, Impairment, Links, Party};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::net::Latency;
use stormglass_sim::time::Span;

use crate::fault::roster::address;
use crate::fault::{FaultKind, ProtocolFault};

const SLOW_DISK_FACTOR: u32 = 20;

/// Returns the faults with which `fault` begins.
pub(crate) fn beginning(fault: &ProtocolFault, targets: &[usize], peers: &[usize]) -> Vec<Fault> {
    let ProtocolFault { kind, duration, by, rate, .. } = *fault;
    if !kind.has_peers() {
        return targets.iter().flat_map(|process| at_process(fault, *process)).collect();
    }
    // The targets of a cut stay connected to each other, unless they are all peers, too.
    let is_side = matches!(kind, FaultKind::Partition | FaultKind::Cut)
        && peers.iter().any(|peer| !targets.contains(peer));
    let peers = peers.iter().filter(|peer| !is_side || !targets.contains(peer));
    let machine = |process: &usize| address(*process).machine;
    let pairs = peers.flat_map(|to| targets.iter().map(move |from| (machine(from), machine(to))));
    let back = pairs.clone().filter(|_| kind == FaultKind::Partition).map(|(from, to)| (to, from));
    let links = Links::Pairs(pairs.clone().chain(back).collect());
    let none = Impairment::default();
    let impairment = match kind {
        FaultKind::Loss => Impairment { loss_ppm: rate.0, ..none },
        FaultKind::Duplicate => Impairment {
            duplicate_ppm: rate.0,
            duplicate_after: fault.after,
            duplicate_delay: by,
            ..none
        },
        FaultKind::Delay => Impairment {
            tail_ppm: rate.0,
            tail: Latency::Uniform { min: Span::ZERO, max: by },
            ..none
        },
        FaultKind::Reset => {
            let parties = pairs.map(|(from, to)| (Party::Machine(from), Party::Machine(to)));
            return parties
                .map(|(one, other)| Fault::Break { one, other, how: Break::Reset })
                .collect();
        }
        _ => return vec![Fault::Cut { links, duration }],
    };
    vec![Fault::Impair { links, impairment, duration }]
}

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
        FaultKind::PowerLoss => vec![Fault::CrashMachine { machine }],
        FaultKind::DiskLoss => vec![Fault::CrashMachine { machine }, Fault::WipeDisk { machine }],
        FaultKind::Pause => vec![Fault::Pause { node, duration }],
        FaultKind::ClockAhead => {
            vec![Fault::StepClock { machine, step: ClockStep::Forward(fault.by) }]
        }
        FaultKind::ClockBehind => {
            vec![Fault::StepClock { machine, step: ClockStep::Back(fault.by) }]
        }
        FaultKind::ClockDrift => {
            vec![Fault::DriftClock { machine, ppm: fault.rate.0 as i32, duration }]
        }
        FaultKind::SlowDisk => {
            vec![Fault::SlowDisk { machine, factor: SLOW_DISK_FACTOR, duration }]
        }
        FaultKind::DiskError => vec![fail(DiskFailure::Writes), fail(DiskFailure::Syncs)],
        FaultKind::BitRot => {
            let place = fingerprint(&fault.at.0.to_le_bytes());
            vec![Fault::RotFile { machine, prefix: "".into(), file: place >> 48, bit: place }]
        }
        _ => Vec::new(),
    }
}

/// Returns the faults that repair a process at the end of `fault`. Most kinds end by themselves.
pub(crate) fn ending(fault: &ProtocolFault, process: usize) -> Vec<Fault> {
    let reversed = |kind| at_process(&ProtocolFault { kind, ..fault.clone() }, process);
    match fault.kind {
        FaultKind::Crash => vec![Fault::Start { node: address(process) }],
        FaultKind::PowerLoss | FaultKind::DiskLoss => {
            vec![Fault::StartMachine { machine: address(process).machine }]
        }
        FaultKind::ClockAhead => reversed(FaultKind::ClockBehind),
        FaultKind::ClockBehind => reversed(FaultKind::ClockAhead),
        _ => Vec::new(),
    }
}
