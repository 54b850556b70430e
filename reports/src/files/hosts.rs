//! Configures the hosts in a [`Registry`]: the adapters that run Flink jobs and multilang
//! subprocesses.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use stormglass_flink_jobs::FlinkHost;
use stormglass_multilang::Programs;
use stormglass_multilang_jobs::MultilangHost;
use stormglass_scenarios::run::FaultFreeRuns;
use stormglass_scenarios::run::host::register;
use stormglass_topologies::Registry;

/// Lets a registry run Flink jobs and multilang components. The command line and the test API add
/// these hosts themselves.
pub trait Hosts: Sized {
    /// Adds the hosts, and sets whether they may start programs.
    #[must_use]
    fn with_programs(self, programs: Programs) -> Self;

    /// Adds the hosts. They refuse to start programs, unless these were allowed before.
    #[must_use]
    fn with_hosts(self) -> Self {
        let programs = self.programs().clone();
        self.with_programs(programs)
    }

    /// Sets the folder of the Flink on which jars run.
    #[must_use]
    fn with_flink(self, folder: PathBuf) -> Self;

    /// Returns whether multilang subprocesses may start. They are refused if no host is registered.
    fn programs(&self) -> &Programs;

    /// Returns the Flink host. If none is registered, the result refuses to start a JVM.
    fn flink_host(&self) -> &FlinkHost;

    /// Returns the folder that [`Hosts::with_flink`] has set, if any.
    fn flink(&self) -> Option<&Path> {
        self.flink_host().folder.as_deref()
    }
}

/// Lets the runs of a registry compare the user's rows with those of runs without faults. The
/// studies do without that, because they measure time.
pub(crate) fn comparing_rows(registry: Registry) -> Registry {
    registry.with_host(Arc::new(FaultFreeRuns::default()))
}

impl Hosts for Registry {
    fn with_programs(self, programs: Programs) -> Self {
        let is_allowed = matches!(programs, Programs::Allowed(_));
        let flink = FlinkHost { is_allowed, ..self.flink_host().clone() };
        register(register(self, flink), MultilangHost(programs))
    }

    fn with_flink(self, folder: PathBuf) -> Self {
        let flink = FlinkHost { folder: Some(folder), ..self.flink_host().clone() };
        register(self, flink)
    }

    fn programs(&self) -> &Programs {
        self.hosts::<Arc<MultilangHost>>().next().map_or(&Programs::Refused, |host| &host.0)
    }

    fn flink_host(&self) -> &FlinkHost {
        static REFUSING: FlinkHost = FlinkHost { is_allowed: false, folder: None };
        self.hosts::<Arc<FlinkHost>>().next().map_or(&REFUSING, |host| host)
    }
}
