//! Checks the rolling policy: a task begins a new part file if and only if the previous one has
//! reached its size or age limit.
//!
//! Lost and duplicated records, including those of the last file, are left to the general checkers.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::any::Any;

use stormglass_api::ids::ServiceId;
use stormglass_api::topology::Topology;
use stormglass_cluster::connector::ServiceChecker;
use stormglass_cluster::message::service::ClientId;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_sim::units::Size;

use super::PartFileSettings;

#[derive(Clone, Copy, Debug)]
pub(super) struct WriterReport {
    pub(super) client: ClientId,
    /// Time of the worker's clock.
    pub(super) now: Instant,
    pub(super) step: WriterStep,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum WriterStep {
    Started,
    Appended {
        file: u32,
        bytes: u64,
    },
    /// The writer flushes, for example at a checkpoint. This closes a file that is old enough.
    Flushed,
    /// The job stops with a savepoint, which closes the file.
    Stopped,
}

/// A writer's current file, according to the rolling policy.
#[derive(Clone, Copy, Debug, Default)]
struct ExpectedPart {
    number: u32,
    bytes: u64,
    began_at: Instant,
    is_open: bool,
}

impl ExpectedPart {
    /// Applies a step of the writer. The error says in which file records are, and where they
    /// belong.
    fn on_step(
        &mut self,
        step: WriterStep,
        now: Instant,
        policy: PartFileSettings,
    ) -> Result<(), String> {
        match step {
            WriterStep::Started => *self = ExpectedPart::default(),
            WriterStep::Flushed => self.is_open &= now < self.began_at + policy.roll_interval,
            WriterStep::Stopped => self.is_open = false,
            WriterStep::Appended { file, bytes } => {
                if !self.is_open {
                    (self.number, self.bytes, self.began_at) = (self.number + 1, 0, now);
                }
                self.bytes += bytes;
                self.is_open = Size(self.bytes) < policy.roll_size;
                if file != self.number {
                    return Err(format!(
                        "in file {file}; by `roll-size` and `roll-interval` they belong in file {}",
                        self.number
                    ));
                }
            }
        }
        Ok(())
    }
}

#[derive(Clone, Debug)]
pub(super) struct RollingChecker {
    topology: Arc<Topology>,
    service: ServiceId,
    policy: PartFileSettings,
    parts: SortedMap<(NodeId, ClientId), ExpectedPart>,
}

impl RollingChecker {
    pub(super) fn new(
        topology: &Arc<Topology>,
        service: ServiceId,
        policy: PartFileSettings,
    ) -> Self {
        RollingChecker { topology: Arc::clone(topology), service, policy, parts: SortedMap::new() }
    }
}

impl ServiceChecker for RollingChecker {
    fn on_deployment(&mut self, topology: &Arc<Topology>) {
        self.topology = Arc::clone(topology);
    }

    fn on_report(&mut self, _: Instant, worker: NodeId, report: &dyn Any) -> Result<(), String> {
        let Some(&WriterReport { client, now, step }) = report.downcast_ref() else {
            return Ok(());
        };
        if self.topology.component_of(client.task).service != Some(self.service) {
            return Ok(());
        }
        let part = self.parts.entry((worker, client)).or_default();
        part.on_step(step, now, self.policy).map_err(|place| {
            format!("got records of {} {place}", self.topology.task_name(client.task))
        })
    }
}

#[cfg(test)]
mod tests {
    use stormglass_sim::time::Span;

    use super::*;

    #[test]
    fn a_file_rolls_when_it_is_due() {
        let policy = PartFileSettings { roll_size: Size(10), roll_interval: Span::secs(2) };
        for (bytes, seconds, next) in [(9, 1, 1), (10, 1, 2), (9, 2, 2)] {
            for file in [1, 2] {
                let (mut part, now) =
                    (ExpectedPart::default(), Instant::ZERO + Span::secs(seconds));
                part.on_step(WriterStep::Appended { file: 1, bytes }, Instant::ZERO, policy)
                    .unwrap();
                part.on_step(WriterStep::Flushed, now, policy).unwrap();
                let result = part.on_step(WriterStep::Appended { file, bytes }, now, policy);
                assert_eq!(result.is_ok(), file == next);
            }
        }
    }
}
