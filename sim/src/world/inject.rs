//! Fault injection: applies a fault to a world, and counts the hits of armed faults.

use alloc::vec::Vec;

use crate::disk::ProcessId;
use crate::fault::{ArmedId, DataLoss, Effect, Fault, FaultError};
use crate::machine::slowdown::Slowdown;
use crate::node::{Event, MachineId, Message, MessageOf, NodeId, Process};
use crate::time::Span;
use crate::world::World;
use crate::world::kernel::{Envelope, Kernel};

mod disk;
mod machine;
mod network;

impl<P: Process, W> World<P, W> {
    /// Injects a fault at the current time. This is not possible within a handler: a watcher
    /// returns *yield* or *stop* instead.
    ///
    /// # Errors
    /// If the fault targets a machine or process that never existed, or has invalid parameters. The
    /// world is then unchanged.
    pub fn inject(&mut self, fault: &Fault) -> Result<Effect, FaultError> {
        self.kernel.inject(fault)
    }

    /// Delivers console input to a process now, as if the process had posted the message to itself.
    /// Returns false if the process is down.
    pub fn post(&mut self, to: NodeId, message: MessageOf<P>) -> bool {
        let kernel = &mut self.kernel;
        let Some(slot) = kernel.slot(to).filter(|slot| kernel.nodes[*slot as usize].alive) else {
            return false;
        };
        let incarnation = kernel.nodes[slot as usize].incarnation;
        let (owner, lane) = (ProcessId { slot, incarnation }, message.lane());
        let event = Event::Posted { message };
        kernel.queue.push(kernel.now, Envelope::Event { owner, lane, event });
        true
    }

    /// Number of times that an armed fault has hit.
    pub fn armed_hits(&self, id: ArmedId) -> u64 {
        let messages = self.kernel.armed_hits.get(id.0 as usize).copied().unwrap_or(0);
        let now = self.kernel.now;
        self.kernel.machines.iter().fold(messages, |sum, m| sum + m.disk.hits_at(now, id))
    }

    /// Returns the losses that faults caused in durable, or supposedly durable, data on a machine's
    /// disk, ordered by time. Only the first 4,096 records are stored. Below that limit, an
    /// unlisted file whose contents and name were synced is intact.
    pub fn data_losses(&self, machine: MachineId) -> Vec<DataLoss> {
        self.files(machine).map_or(Vec::new(), |files| files.data_losses())
    }
}

fn effect_if(took_effect: bool) -> Effect {
    Effect { took_effect, ..Effect::default() }
}

impl<P: Process> Kernel<P> {
    fn check_machine(&self, machine: MachineId) -> Result<(), FaultError> {
        let exists = usize::from(machine.0) < self.machines.len();
        if exists { Ok(()) } else { Err(FaultError::UnknownMachine(machine)) }
    }

    fn check_node(&self, node: NodeId) -> Result<u32, FaultError> {
        self.check_machine(node.machine)?;
        self.slot(node).ok_or(FaultError::UnknownNode(node))
    }

    fn inject(&mut self, fault: &Fault) -> Result<Effect, FaultError> {
        let effect = match fault {
            Fault::Crash { node } => self.crash(*node),
            Fault::Start { node } => self.restart_process(*node),
            Fault::CrashLoop { node, times, after, restart } => {
                self.crash_loop(*node, *times, *after, *restart)
            }
            Fault::Pause { node, duration } => self.pause(*node, *duration),
            Fault::SlowCpu { machine, factor_percent, duration } => {
                self.slow_cpu(*machine, *factor_percent, *duration)
            }
            Fault::CrashMachine { machine } => self.crash_machine(*machine),
            Fault::StartMachine { machine } => self.start_machine(*machine),
            Fault::CrashDomain { domain } => self.crash_domain(*domain),
            Fault::StartDomain { domain, stagger } => self.start_domain(*domain, *stagger),
            Fault::StepClock { .. }
            | Fault::SetClock { .. }
            | Fault::DriftClock { .. }
            | Fault::FreezeClock { .. }
            | Fault::SmearClock { .. }
            | Fault::StrobeClock { .. } => self.inject_clock(fault),
            Fault::RefuseMemory { node, site, count } => self.refuse_memory(*node, *site, *count),
            Fault::LimitMemory { node, bytes, duration } => {
                self.limit_memory(*node, *bytes, *duration)
            }
            Fault::Cut { .. }
            | Fault::Impair { .. }
            | Fault::Heal { .. }
            | Fault::SlowNic { .. }
            | Fault::Break { .. }
            | Fault::Message { .. } => self.inject_network(fault),
            Fault::SlowDisk { .. }
            | Fault::ThrottleDisk { .. }
            | Fault::StallDisk { .. }
            | Fault::FailDisk { .. }
            | Fault::LoseDisk { .. }
            | Fault::WipeDisk { .. }
            | Fault::RotFile { .. }
            | Fault::NextPowerLoss { .. } => self.inject_disk(fault),
        }?;
        // The constant tags a fault in the digest.
        self.mixer.pair(self.now.0, 0xfa17 | (u64::from(effect.took_effect) << 32));
        Ok(effect)
    }

    /// Allocates the hit counter of an armed fault. Fails if `count` is zero.
    fn arm(&mut self, count: u64) -> Result<ArmedId, FaultError> {
        if count == 0 {
            return Err(FaultError::Zero);
        }
        self.armed_hits.push(0);
        Ok(ArmedId(self.armed_hits.len() as u32 - 1))
    }

    fn slowdown(
        &self,
        machine: MachineId,
        duration: Span,
        percent: u64,
    ) -> Result<Slowdown, FaultError> {
        self.check_machine(machine)?;
        if percent == 0 {
            return Err(FaultError::Zero);
        }
        Ok(Slowdown { until: self.now + duration, percent })
    }

    /// Counts the datagrams in flight whose source and destination machines match `filter`.
    fn datagrams_in_flight(&self, filter: impl Fn(MachineId, MachineId) -> bool) -> u64 {
        let now = self.now;
        let matches = |e: &&Envelope<P>| match e {
            Envelope::Datagram { to, event: Event::Datagram { from, .. }, departs, .. } => {
                to.machine != from.machine && *departs <= now && filter(from.machine, to.machine)
            }
            _ => false,
        };
        self.queue.items().filter(matches).count() as u64
    }
}
