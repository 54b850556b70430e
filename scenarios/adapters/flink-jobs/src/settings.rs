//! The scenario keys below `topology.jar`, which describe a Flink job in Java.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_flink_host::calls::CallFailure;
use stormglass_flink_host::delays::RestoreDelay;
use stormglass_format::host::{Hosting, JOB_TABLE};
use stormglass_format::problem::{Diagnostic, InvalidValue, invalid};
use stormglass_format::scenario::Scenario;
use stormglass_sim::settings::{POSITIVE, Ranges, SettingsValue, settings};
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

/// A Flink job in Java. Paths are relative to the scenario.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JarSettings {
    /// The jar, or a SQL script. Without `topology.script`, a script runs with its real connectors.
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
    /// Addresses that an HTTP stub serves: "host:port", or "host:port=FILE" with its answers.
    #[setting(default)]
    pub http: Vec<String>,
    /// The header, or the field of the body, by which a stub counts a repeated request once.
    #[setting(default)]
    pub idempotency_key: Option<String>,
    /// Flink's state backend: "heap" or "rocksdb". Results are compared with those on the heap.
    #[setting(default = JarBackend::Rocksdb)]
    pub backend: JarBackend,
    /// Maximum time for which a task holds back its outputs, as Flink's network buffers do. Longer
    /// times are faster to simulate; with 0s, `explain --record` can follow a record.
    #[setting(default = Span::ZERO)]
    pub buffer_timeout: Span,
    /// Extra time at a restore, on the operators' clock only. "timers" and "ttl" extend one outage
    /// until restored timers are due or state expires, up to an hour. "watermark" lets a restored
    /// source emit a watermark after its first record.
    #[setting(default = RestoreDelay::None)]
    pub restore_delay: RestoreDelay,
    /// How one call to the embedded database, an HTTP stub or a file fails: "fail", "lose-answer",
    /// "break-handle" or "hang". The seed chooses the call.
    #[setting(default = CallFailure::None)]
    pub failed_call: CallFailure,
    /// Sources and sinks to replace by stubs. A stub source reads the topic with its name, and a
    /// stub sink records its input.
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
    /// Flink options, as in config.yaml.
    #[setting(default)]
    pub options: BTreeMap<String, String>,
    /// Flink's folder, unless `--flink` names one. If absent, FLINK_HOME or the Python package
    /// apache-flink-libraries.
    #[setting(default)]
    pub flink: Option<String>,
    /// Whether seeds vary the faults, backend, buffers and parallelism that the scenario does not
    /// set. `campaign job.jar` sets it.
    #[setting(default = false)]
    pub varies: bool,
    /// Whether a task on a paused or isolated worker keeps running after its successor has started,
    /// as in Flink. With false, it has no further external effects.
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

    /// Returns the address of each HTTP stub, and the file of its answers.
    pub fn stubs(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.http.iter().map(|entry| match entry.split_once('=') {
            Some((address, file)) => (address, Some(file)),
            None => (entry.as_str(), None),
        })
    }

    /// Returns the key under `topics` for a topic of the job. Kafka, too, treats `.` and `_` alike.
    pub fn topic_key(topic: &str) -> String {
        topic.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-', "_")
    }

    /// Reads the settings of a job that this host has accepted.
    pub(crate) fn of(scenario: &Scenario) -> Result<JarSettings, Diagnostic> {
        let keys = scenario.topology.jar.as_ref().expect("the job runs on Flink");
        JarSettings::read(&keys.0).map_err(|error| scenario.origin.locate_error(error))
    }

    pub(crate) fn check(&self, scenario: &Scenario) -> Result<(), InvalidValue> {
        self.check_ranges().map_err(|wrong| wrong.under(JOB_TABLE))?;
        let mut addresses = BTreeSet::new();
        for (address, _) in self.stubs() {
            if !JarSettings::is_address(address) || !addresses.insert(address) {
                let message = format!("`{address}` is no address, or is declared twice");
                return invalid("topology.jar.http", &message, "write each once, as billing:8080");
            }
        }
        if self.idempotency_key.is_some() && addresses.is_empty() {
            return invalid("topology.jar.idempotency-key", "there is no stub", "set `http`");
        }
        let is_upgraded = scenario.operations.iter().any(|spec| spec.operation.new_jar().is_some());
        if self.restore_delay != RestoreDelay::None
            && (is_upgraded || scenario.hosting() == Hosting::Script)
        {
            let message = "`topology.jar.restore-delay` cannot be used with a script or an \
                           upgrade: their rows are checked against the cluster's clock";
            return invalid("topology.jar.restore-delay", message, "remove it");
        }
        Ok(())
    }
}
