//! A file sink with rolling and commit, modeled on Flink's `FileSink`: the `writer` in each task,
//! the `file_system` that it writes to, and the `checker` of rolling.
//!
//! A task appends to one hidden part file. It rolls the file, that is, closes it and begins the
//! next, by size or by age. A closed file is renamed when the next checkpoint completes, which
//! makes it visible. A checkpoint also saves the length of the open file. A restore truncates that
//! file and renames it, as Flink does on file systems that cannot resume a stream.
//!
//! A plain sink writes visible files and syncs them, like Storm's `HdfsBolt`.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use stormglass_api::ids::ServiceId;
use stormglass_api::topology::{Delivery, Topology};
use stormglass_cluster::connector::durable::DurableService;
use stormglass_cluster::connector::sink::{SinkSetup, SinkWriter};
use stormglass_cluster::connector::{Connector, ServiceChecker, ServiceProcess, ServiceSetup};
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::Size;

#[doc(hidden)]
pub mod bugs;
mod checker;
mod file_system;
mod writer;

/// Maximum of `roll-interval`. The last outputs wait this long, and a run must end in time.
const MAX_ROLL_INTERVAL: Span = Span::secs(20);

/// A file system in which each sink task writes part files.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PartFileSettings {
    /// A file is closed when it reaches this size.
    #[setting(default = Size(128 << 20), draw = "'100B'|'300B'")]
    pub roll_size: Size,
    /// Age at which a file is closed by the next checkpoint; at most 20s. With 0s, every checkpoint
    /// closes it, as for Flink's bulk formats.
    #[setting(default = Span::ZERO, draw = "'1s'|'4s'")]
    pub roll_interval: Span,
}

impl Connector for PartFileSettings {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        DurableService::new(setup, file_system::FileSystem::new(setup.cluster.deployments.clone()))
    }

    fn check(&self, nodes: u16) -> Result<(), String> {
        match (nodes, self.roll_interval) {
            (2.., _) => Err(format!("it is a single process, not {nodes}: remove `nodes`")),
            (_, interval) if interval > MAX_ROLL_INTERVAL => Err(format!(
                "with a `roll-interval` of {interval}, the run ends before the last file is \
                 visible: set it to at most {MAX_ROLL_INTERVAL}"
            )),
            _ => Ok(()),
        }
    }

    fn checker(
        &self,
        topology: &Arc<Topology>,
        service: ServiceId,
    ) -> Option<Box<dyn ServiceChecker>> {
        Some(Box::new(checker::RollingChecker::new(topology, service, *self)))
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        let writer = writer::PartWriter::new(*self);
        setup.writer(&[Delivery::Transactional, Delivery::Plain], writer)
    }
}
