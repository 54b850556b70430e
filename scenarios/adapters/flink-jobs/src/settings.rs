//! The keys that name a Java job of Flink.

use std::collections::BTreeMap;

use stormglass_flink_host::delays::RestoreDelay;
use stormglass_format::host::{Hosting, JOB_TABLE};
use stormglass_format::problem::{Diagnostic, InvalidValue, invalid};
use stormglass_format::scenario::Scenario;
use stormglass_sim::settings::{POSITIVE, Ranges, SettingsValue, settings};
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

/// A Java job of Flink. Paths are relative to the scenario.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JarSettings {
    /// The jar, or a script. Without `topology.script`, that runs with its real connectors.
    pub file: String,
    /// The class whose `main` builds the job. If absent, the one that the manifest names.
    #[setting(default)]
    pub class: Option<String>,
    /// Arguments of `main`.
    #[setting(default)]
    pub arguments: Vec<String>,
    /// The job to test if `main` executes several, counted from 1. The earlier ones are not run.
    #[setting(default)]
    pub execution: Option<u32>,
    /// Further jars, or folders of jars or classes, such as connectors.
    #[setting(default)]
    pub class_path: Vec<String>,
    /// A file of SQL that creates and fills the tables of the embedded database.
    #[setting(default)]
    pub database: Option<String>,
    /// Flink's state backend: "heap" or "rocksdb". Results are compared with those on the heap.
    #[setting(default = JarBackend::Rocksdb)]
    pub backend: JarBackend,
    /// Maximum time for which a task holds back its outputs, as Flink's network buffers do. Longer
    /// times are faster to simulate; with 0s, `explain --record` can follow a record.
    #[setting(default = Span::ZERO)]
    pub buffer_timeout: Span,
    /// Time that passes at a restore, only on the clock of the operators. With "timers" or "ttl",
    /// one outage lasts until restored timers are due or state expires, if an hour is enough. With
    /// "watermark", a restored source emits one after its first record.
    #[setting(default = RestoreDelay::None)]
    pub restore_delay: RestoreDelay,
    /// Sources and sinks that are not started. Such a source reads the topic with its name, and of
    /// such a sink only the input is kept.
    #[setting(default)]
    pub replace: Vec<String>,
    /// Addresses ("host:port") that the job may connect to, and folders that it may write in.
    #[setting(default)]
    pub allow_access: Vec<String>,
    /// Maximum number of records that are taken from a file, a collection or a generator.
    #[setting(default = 1_000)]
    pub max_records: u64,
    /// Real time that `main`, or any call of an operator, may take.
    #[setting(default = Span::secs(60), range = POSITIVE)]
    pub timeout: Span,
    /// Options of Flink, as in its config.yaml.
    #[setting(default)]
    pub options: BTreeMap<String, String>,
    /// Folder of Flink, unless `--flink` names one. If absent, FLINK_HOME or the Python package
    /// apache-flink-libraries.
    #[setting(default)]
    pub flink: Option<String>,
    /// Whether seeds vary the faults, the backend, the buffers and the parallelism, as far as the
    /// scenario leaves them open. `campaign job.jar` sets it.
    #[setting(default = false)]
    pub varies: bool,
    /// Whether a task on a paused or isolated worker continues to run after its successor has
    /// started, as in Flink. With false, it has no more effects outside of the job.
    #[setting(default = true)]
    pub zombies: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a state backend of Flink", plural = "backends")]
pub enum JarBackend {
    /// State is kept as objects.
    Heap,
    /// State is serialized at each access.
    Rocksdb,
}

impl JarSettings {
    /// Whether an entry of `allow-access` is an address, and not a folder.
    pub fn is_address(place: &str) -> bool {
        place.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    }

    /// Returns the key under `topics` for a topic of the job. Kafka, too, treats `.` and `_` alike.
    pub fn topic_key(topic: &str) -> String {
        topic.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-', "_")
    }

    /// Reads the settings of a job that this host has accepted.
    pub(crate) fn of(scenario: &Scenario) -> Result<JarSettings, Diagnostic> {
        let keys = scenario.topology.jar.as_ref().expect("the job runs on Flink");
        JarSettings::read(&keys.0).map_err(|mistake| scenario.origin.locate_error(mistake))
    }

    pub(crate) fn check(&self, scenario: &Scenario) -> Result<(), InvalidValue> {
        self.check_ranges().map_err(|wrong| wrong.under(JOB_TABLE))?;
        let is_upgraded = scenario.operations.iter().any(|spec| spec.operation.new_jar().is_some());
        if self.restore_delay != RestoreDelay::None
            && (is_upgraded || scenario.hosting() == Hosting::Script)
        {
            let message = "`topology.jar.restore-delay` does not go with a job on Flink: a script \
                           or an upgrade is judged by the clock of the cluster";
            return invalid("topology.jar.restore-delay", message, "remove it");
        }
        Ok(())
    }
}
