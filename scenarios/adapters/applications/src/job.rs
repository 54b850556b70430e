//! The description of an application under test: executable, input and delivery guarantee, as
//! stored in a case file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
pub use stormglass_cluster::cluster::Guarantee;
use stormglass_format::allowance::{Allowance, OutcomeRule};
use stormglass_format::secrets::Secrets;
pub use stormglass_services::http::Stub;
pub use stormglass_services::postgres::Postgres;
use stormglass_sim::settings::check_range;
use stormglass_sim::time::Span;

use crate::platform::Platform;
use crate::rows::Shape;

/// The earliest wall clock of a JVM at the start of a run: 2026-01-01, in milliseconds since 1970.
pub(crate) const EPOCH: i64 = 1_767_225_600_000;
/// Maximum number of instances, including those that a fault adds.
pub const MAX_INSTANCES: usize = 12;
pub const DEFAULT_BROKERS: usize = 3;
const MAX_BROKERS: u64 = 5;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum Executable {
    /// Runs on the virtual clock. The first jar names the main class, unless `class` does.
    Jar {
        class_path: Vec<String>,
        class: Option<String>,
        arguments: Vec<String>,
        /// Settings that override those of the Kafka clients.
        settings: BTreeMap<String, String>,
        /// System properties.
        properties: BTreeMap<String, String>,
        /// Folders in which it may write, besides that of the run.
        open_folders: Vec<String>,
        /// Options of `java`, such as `-Xmx2g`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        jvm_options: Vec<String>,
    },
    /// A line for the shell, which runs in real time. With fixed `ports` there is one instance.
    Command { line: String, ports: Vec<u16> },
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct InputTopic {
    pub topic: String,
    /// The name of the file, for errors.
    pub file: String,
    pub lines: Vec<String>,
    /// The field of each value that is its key.
    pub key_field: Option<String>,
    /// The schema with which values are written in Avro, for the registry.
    pub avro_schema: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ApplicationJob {
    pub name: String,
    pub executable: Executable,
    /// The environment, with a substitute in place of each secret.
    pub variables: BTreeMap<String, String>,
    /// The values of those secrets. A case lacks them, and takes them from the environment.
    #[serde(skip)]
    pub secrets: Secrets,
    pub inputs: Vec<InputTopic>,
    /// Number of instances of each application.
    pub instances: usize,
    /// The further applications of a pipeline: each a command, or a main class with its arguments.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next: Vec<String>,
    pub brokers: usize,
    /// Whether the input of each seed has aborted transactions.
    pub has_aborted_input: bool,
    /// Number of partitions of a topic that is created without an explicit count.
    pub partitions: u32,
    /// `None` infers it from the requests: exactly-once for a sink that is written in transactions.
    pub guarantee: Option<Guarantee>,
    /// The entries of `--allow`, each `RULE[:SINK][=COUNT|SHARE]`. See [`check_allowance`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed: Vec<String>,
    /// The queries of `--always`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub always: Vec<String>,
    /// The query of `--expect` for each sink that has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub expected: BTreeMap<String, String>,
    /// The sinks whose shape the user has stated.
    pub shapes: BTreeMap<String, Shape>,
    /// Sinks, and parts of rows, that are not compared.
    pub ignored: Vec<String>,
    /// The relative path of a file whose lines count as the application's side effects.
    pub effects_file: Option<String>,
    /// Printed lines that contain this text count as side effects.
    pub printed: Option<String>,
    /// Replaces [`Timing::quiet`].
    pub quiet_millis: Option<u64>,
    pub platform: Platform,
    /// The files and folders that a command loads, as far as the user has named them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub loaded_files: Vec<String>,
    pub services: Services,
}

/// The servers besides Kafka that the user has declared.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Services {
    /// The name and the text of the file of SQL that fills the database.
    pub database: Option<(String, String)>,
    /// Whether a jar gets the embedded database in place of PostgreSQL, too.
    pub embeds_postgres: bool,
    pub stubs: Vec<Stub>,
    /// The header, or the field of the body, by which the stubs recognise a repeated request.
    pub idempotency_key: Option<String>,
    /// The addresses, as `HOST:PORT`, that close each connection.
    pub unreachable: Vec<String>,
}

/// The lengths of the phases of a run.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// Maximum time until the application reads its input.
    pub startup: Span,
    /// Time over which the input arrives, unless a plan has a longer one.
    pub input: Span,
    /// Time after which the controller replaces a silent broker: `broker.session.timeout.ms`.
    pub broker_session: Span,
    /// Time after which a leader removes a follower from the ISR: `replica.lag.time.max.ms`.
    pub replica_lag: Span,
    /// Maximum length of a pause or a partition.
    pub outage: Span,
    /// Time without output after which an application that has read all input counts as done.
    pub quiet: Span,
    /// Time without progress after which a run ends.
    pub progress_timeout: Span,
}

/// Checks that an entry of `--allow` has a meaning for a Kafka application or a Storm jar.
///
/// # Errors
/// If no application can meet its rule, or its limit is neither a count nor a share.
pub fn check_allowance(entry: &str) -> Result<(), String> {
    let can_occur = |rule| {
        OutcomeRule::OF_ROWS.contains(&rule)
            || matches!(rule, OutcomeRule::FailedTuples | OutcomeRule::RefusedRecords)
    };
    match Allowance::parse(entry) {
        Some(allowance) if can_occur(allowance.rule) => {
            let help = "help: write =3 or =0.5%";
            let error = || format!("the limit of `{entry}` is neither a count nor a share\n{help}");
            allowance.maximum(0).map(drop).ok_or_else(error)
        }
        _ => Err(format!(
            "`{entry}` cannot be allowed for a Kafka application or a Storm jar\nhelp: allow \
             missing-rows, changed-rows, repeated-rows, refused-records or failed-tuples"
        )),
    }
}

impl ApplicationJob {
    /// Whether the user has stated rules of their own.
    pub fn has_rules(&self) -> bool {
        !self.always.is_empty() || !self.expected.is_empty()
    }

    /// Checks the numbers and allowances of a job, which a user may have edited in a case.
    pub(crate) fn check(&self) -> Result<(), String> {
        const MAX_QUIET: Span = Span::hours(24);
        self.allowed.iter().try_for_each(|entry| check_allowance(entry))?;
        // The last instance runs the `main` of a topology.
        let most = (MAX_INSTANCES - 1) / self.stages();
        check_range("instances", self.instances as u64, 1..=most as u64)?;
        check_range("brokers", self.brokers as u64, 1..=MAX_BROKERS)?;
        if let Platform::Storm { tuples } = self.platform {
            check_range("tuples", tuples, 1..=10_000)?;
        }
        check_range("partitions", self.partitions, 1..=1_000)?;
        let quiet = self.quiet_millis.unwrap_or(1);
        Ok(check_range("quiet-millis", quiet, 1..=MAX_QUIET.as_millis() as u64)?)
    }

    /// Returns the sinks that the entries of `allowed` name.
    pub fn allowed_sinks(&self) -> impl Iterator<Item = &str> {
        self.row_allowances().filter_map(|allowance| allowance.place)
    }

    /// Returns the entries of `--allow` that are about the rows of sinks.
    pub fn row_allowances(&self) -> impl Iterator<Item = Allowance<'_>> {
        let allowances = self.allowed.iter().filter_map(|entry| Allowance::parse(entry));
        allowances.filter(|allowance| OutcomeRule::OF_ROWS.contains(&allowance.rule))
    }

    /// Returns the number of applications. Instance `i` runs the one with the number `i % stages`.
    pub fn stages(&self) -> usize {
        1 + self.next.len()
    }

    /// Whether an input has a record. An empty one only creates its topic.
    pub fn has_input(&self) -> bool {
        self.inputs.iter().flat_map(|input| &input.lines).any(|line| !line.trim().is_empty())
    }

    /// Whether it is a Kafka application without an input.
    pub fn only_produces(&self) -> bool {
        self.platform == Platform::Kafka && !self.has_input()
    }

    /// Whether a run is a function of its plan.
    pub fn is_repeatable(&self) -> bool {
        matches!(self.executable, Executable::Jar { .. })
    }

    /// Whether the application needs a certain port, so that one instance runs at a time.
    pub fn has_fixed_port(&self) -> bool {
        matches!(&self.executable, Executable::Command { ports, .. } if !ports.is_empty())
    }

    /// Returns the phase lengths. On the virtual clock they exceed Kafka's default timeouts; in
    /// real time they are shorter.
    pub fn timing(&self) -> Timing {
        let seconds = match self.is_repeatable() {
            true => [120, self.platform.rules().input_seconds, 9, 30, 70, 65, 420],
            false => [40, 8, 1, 2, 12, 5, 75],
        };
        let [startup, input, broker_session, replica_lag, outage, quiet, progress_timeout] =
            seconds.map(Span::secs);
        let quiet = self.quiet_millis.map_or(quiet, Span::millis);
        Timing {
            startup,
            input,
            broker_session,
            replica_lag,
            outage,
            quiet,
            progress_timeout: progress_timeout.max(quiet.scale(3, 1)),
        }
    }

    /// Returns the path of the file of effects in the folder of a run.
    pub(crate) fn effects_path(&self) -> &str {
        self.effects_file.as_deref().unwrap_or("effects")
    }
}
