//! Injection of disk faults.

use super::effect_if;
use crate::disk::failure::ArmedFailure;
use crate::fault::{Effect, Fault, FaultError};
use crate::node::{Exit, MachineId, Process};
use crate::time::{Instant, Span};
use crate::world::kernel::Kernel;

impl<P: Process> Kernel<P> {
    /// Injects a disk fault.
    ///
    /// # Panics
    /// If the fault is of another kind.
    pub(super) fn inject_disk(&mut self, fault: &Fault) -> Result<Effect, FaultError> {
        let now = self.now;
        match fault {
            Fault::SlowDisk { machine, factor, duration } => {
                let slowdown = self.slowdown(*machine, *duration, u64::from(*factor) * 100)?;
                self.machine(*machine).disk.slow_down(now, slowdown);
                Ok(effect_if(*factor != 1 && !duration.is_zero()))
            }
            Fault::StallDisk { machine, duration } => {
                self.check_machine(*machine)?;
                self.stall_disk(*machine, *duration);
                Ok(effect_if(!duration.is_zero()))
            }
            Fault::ThrottleDisk { machine, bytes_per_second, duration } => {
                self.check_machine(*machine)?;
                if *bytes_per_second == 0 {
                    return Err(FaultError::Zero);
                }
                let disk = &mut self.machine(*machine).disk;
                Ok(effect_if(disk.throttle(now, now + *duration, *bytes_per_second)))
            }
            Fault::FailDisk { machine, kind, prefix, count, within } => {
                self.check_machine(*machine)?;
                let id = self.arm(u64::from(*count))?;
                let until = within.map_or(Instant::FAR, |within| now + within);
                let (kind, prefix, remaining) = (*kind, prefix.clone(), *count);
                let armed = ArmedFailure { kind, prefix, remaining, pending: 0, until, id };
                self.machine(*machine).disk.arm(now, armed);
                Ok(Effect { armed: Some(id), ..Effect::default() })
            }
            Fault::NextPowerLoss { machine, mode } => {
                self.check_machine(*machine)?;
                let id = self.arm(1)?;
                self.machine(*machine).disk.arm_power_loss(*mode, id);
                Ok(Effect { armed: Some(id), ..Effect::default() })
            }
            Fault::LoseDisk { machine, duration } => {
                self.check_machine(*machine)?;
                if duration.is_zero() {
                    return Ok(effect_if(false));
                }
                let processes_lost = self.abort_waiting(*machine);
                let bytes_lost = self.machine(*machine).disk.lose(now, now + *duration);
                Ok(Effect { processes_lost, bytes_lost, ..effect_if(true) })
            }
            Fault::WipeDisk { machine } => {
                self.check_machine(*machine)?;
                let processes_lost = self.abort_waiting(*machine);
                let bytes_lost = self.machine(*machine).disk.wipe(now);
                Ok(Effect { processes_lost, bytes_lost, ..effect_if(bytes_lost > 0) })
            }
            Fault::RotFile { machine, prefix, file, bit } => {
                self.check_machine(*machine)?;
                Ok(effect_if(self.machine(*machine).disk.rot(now, prefix, *file, *bit)))
            }
            other => unreachable!("{other:?} is no fault of a disk"),
        }
    }

    /// Stalls a disk, and delays the processes that wait for it in the blocking API by the same
    /// time.
    fn stall_disk(&mut self, machine: MachineId, duration: Span) {
        let now = self.now;
        for owner in self.machine(machine).disk.stall(now, duration) {
            if !self.is_alive(owner) {
                continue;
            }
            let node = &mut self.nodes[owner.slot as usize];
            for lane in node.lanes.iter_mut().filter(|lane| lane.busy_until > now) {
                lane.busy_until += duration;
            }
            let id = node.id;
            self.postpone(id, owner, duration);
        }
    }

    /// Crashes the processes that wait in the blocking API of a lost disk, and returns their
    /// number. Their handlers have already run and cannot receive an I/O error, but their later
    /// effects must not happen.
    fn abort_waiting(&mut self, machine: MachineId) -> u64 {
        let now = self.now;
        let mut waiting = self.machine(machine).disk.waiting(now);
        waiting.retain(|owner| self.is_alive(*owner));
        waiting.iter().for_each(|owner| self.end_process(owner.slot, Exit::Crashed, false));
        waiting.len() as u64
    }
}
