//! The result of one run of a Kafka application or a Storm topology, before it is checked.
//!
//! An instance is one process of the application. The reference is the fault-free run with which
//! the output is compared.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_kafka_wire::events::{BrokerEvent, Position, ProducerKind};
pub use stormglass_services::service::{DATABASE, POSTGRES_TLS};
use stormglass_sim::time::{Instant, Span};

use crate::plan::{ApplicationPlan, CallFault};
use crate::rows::Row;
use crate::storm::trace::{StormEvent, Trace};

/// The name of the sink that holds side effects: the lines of the effects file, and matching
/// printed lines.
pub const EFFECTS: &str = "effects";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ApplicationEvent {
    Started,
    /// The instance has ended by itself, or after `SIGTERM`.
    Exited {
        status: Option<i32>,
    },
    /// The coordinator has given a worker of Storm this number of executors.
    Assigned {
        executors: usize,
    },
    InputBegan,
    /// The index of the fault in the plan.
    Fault(usize),
    FaultEnded(usize),
    /// The instance no longer takes part in its group, and is killed as by a liveness probe.
    Unresponsive,
    /// A printed line that looks like an error.
    Error(String),
    Broker(BrokerEvent),
    /// A commit, an HTTP request or a write has taken effect in this system: [`DATABASE`], or else
    /// the sink of a stub or a file.
    Effect(String),
    /// A fault has hit a call to this system.
    CallFailed(String, CallFault),
    /// The database has answered with this SQLSTATE and message.
    DatabaseError(String, String),
    /// A statement waits for a lock.
    LockWait,
}

/// The kind of system that holds a sink, if that is no topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum System {
    Database,
    /// The embedded database, as a server. Its tables count as those of [`System::Database`].
    Embedded,
    Http,
    File,
}

impl System {
    /// Returns the name under which the calls that write to a sink are in the history.
    pub fn name_of(self, sink: &str) -> &str {
        if self == System::Database { DATABASE } else { sink }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HistoryEntry {
    pub at: Instant,
    /// Index of the instance that the event concerns, from 0.
    pub instance: Option<usize>,
    /// Index of the broker that a fault has hit, from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker: Option<usize>,
    pub event: ApplicationEvent,
}

/// The reason why a run has ended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// The application read all input, and then stopped writing.
    #[default]
    Quiet,
    /// The application committed all input, but keeps writing.
    Endless,
    /// No progress within the progress timeout, or a crash loop.
    Stalled,
    /// No instance has connected, or `main` has submitted no topology.
    Unconnected,
    /// Topics or partitions of the input that the application has not read.
    Unread(Vec<String>),
    /// The application has connected to an address that nothing serves.
    Unserved {
        address: String,
        /// Inferred from its first bytes, or else from its port.
        protocol: Option<String>,
    },
    /// The host could not continue, for this reason.
    Failed(String),
}

/// How the output so far compares with the reference. A run that differs gets more time to finish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// There is no reference yet.
    Unknown,
    AsExpected,
    Different,
    /// Rows are missing, but their offsets are not committed, so they are late rather than lost.
    Pending,
}

/// Statistics about the records that consumers have fetched.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Deliveries {
    /// Offsets of the input and of other topics of a group that were fetched again.
    pub repeated: u64,
    /// Records of the input that were never fetched, in a partition that had a reader.
    pub skipped: u64,
    /// The consumer lag of each non-empty partition that a group reads.
    pub lags: Vec<u64>,
    /// The reason for each time that a member left and rejoined its group without a fault.
    pub dropouts: Vec<String>,
    /// An instance that has missed its poll timeout after a fault, and has never polled again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stuck_instance: Option<usize>,
    /// Whether a member whose session had expired has written to a changelog, outside of a
    /// transaction. Its old state then replaces that of its successor.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_stale_state: bool,
    /// The topics from which a consumer with `read_uncommitted` has fetched aborted records.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub aborted_reads: BTreeSet<String>,
}

/// The reason of a dropout if the member did not leave by itself.
pub const SESSION_EXPIRED: &str = "its session expired";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ApplicationOutcome {
    pub plan: ApplicationPlan,
    pub ending: Ending,
    pub ended: Instant,
    /// Covers the time and the bytes of all requests, and the effects.
    pub digest: String,
    pub history: Vec<HistoryEntry>,
    /// The rows of each topic that the application writes for others, of each table, stub and file
    /// that it changes, and of [`EFFECTS`].
    pub sinks: BTreeMap<String, Vec<Row>>,
    /// If the job has rules: the rows that each table gains and loses, from its first ones on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub table_changes: BTreeMap<String, Vec<(Row, i64)>>,
    /// The system of each sink that is no topic.
    pub systems: BTreeMap<String, System>,
    /// The names of the systems that it has called since the input began.
    pub called: BTreeSet<String>,
    /// Whether the embedded database has taken the place of a server.
    pub is_database_embedded: bool,
    /// The logs and the binary files that it has written, which are not compared.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub skipped_files: BTreeSet<String>,
    pub deliveries: Deliveries,
    /// The time at which each input record was appended, and its offset.
    pub arrivals: Vec<(Instant, Position)>,
    /// The last lines that instances have printed, without frames of stack traces.
    pub last_lines: Vec<String>,
    /// Whether there are changelogs, and none has a key in two partitions.
    pub has_whole_keys: bool,
    /// The topics that it has asked for, and that do not exist at the end.
    pub missing_topics: BTreeSet<String>,
    /// The user's settings that a Kafka client has applied.
    pub taken_settings: BTreeSet<String>,
    /// By topic, the records that a Java producer has refused as too large, before it sent them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refused_records: BTreeMap<String, u64>,
    /// The trigger points that the run has passed, on which faults can be injected.
    #[serde(skip)]
    pub points: BTreeSet<String>,
    /// The trace of a Storm topology; `None` for a Kafka application.
    #[serde(skip)]
    pub trace: Option<Trace>,
}

impl ApplicationOutcome {
    pub fn requests(&self) -> impl Iterator<Item = &BrokerEvent> {
        self.history.iter().filter_map(|entry| match &entry.event {
            ApplicationEvent::Broker(event) => Some(event),
            _ => None,
        })
    }

    /// Returns the faults that took effect: the index of each in the plan, and its entry.
    pub fn faults(&self) -> impl Iterator<Item = (usize, &HistoryEntry)> {
        self.history.iter().filter_map(|entry| match entry.event {
            ApplicationEvent::Fault(index) => Some((index, entry)),
            _ => None,
        })
    }

    /// Checks an outcome that comes from a file.
    ///
    /// # Errors
    /// If its history names a fault that its plan lacks.
    pub fn check_indexes(&self) -> Result<(), String> {
        self.history.iter().try_for_each(|entry| match entry.event {
            ApplicationEvent::Fault(index) | ApplicationEvent::FaultEnded(index)
                if index >= self.plan.faults.len() =>
            {
                Err("`run` names a fault that its plan lacks; edit only `plan`".to_string())
            }
            _ => Ok(()),
        })
    }

    /// Returns the first error that is printed after the input has begun, if there are about as
    /// many as records. The application then probably does not do its work.
    pub fn error_of_each_record(&self) -> Option<&str> {
        /// The history keeps only the first hundred errors, including those of the start.
        const ENOUGH: usize = 50;
        let events = self.history.iter().map(|entry| &entry.event);
        let events = events.skip_while(|event| **event != ApplicationEvent::InputBegan);
        let errors = Vec::from_iter(events.filter_map(|event| match event {
            ApplicationEvent::Error(line) => Some(line.as_str()),
            _ => None,
        }));
        let is_many = !self.arrivals.is_empty() && errors.len() >= self.arrivals.len().min(ENOUGH);
        errors.first().copied().filter(|_| is_many)
    }

    /// Returns the time, the system and the fault of each call that a fault has hit.
    pub fn failed_calls(&self) -> impl Iterator<Item = (Instant, &str, CallFault)> {
        self.history.iter().filter_map(|entry| match &entry.event {
            ApplicationEvent::CallFailed(system, fault) => {
                Some((entry.at, system.as_str(), *fault))
            }
            _ => None,
        })
    }

    pub fn rows(&self, sink: &str) -> &[Row] {
        self.sinks.get(sink).map_or(&[], Vec::as_slice)
    }

    /// Returns the number of records that a producer without idempotence has written again.
    pub fn resent(&self) -> u64 {
        let resent = |event: &BrokerEvent| match event {
            BrokerEvent::Appended { resent, .. } => *resent,
            _ => 0,
        };
        self.requests().map(resent).sum()
    }

    /// Whether the application has written in a transaction.
    pub fn has_transactions(&self) -> bool {
        self.requests().any(|event| {
            matches!(event, BrokerEvent::Appended { producer: ProducerKind::Transactional, .. })
        })
    }

    /// Returns the time from the start of the input to the last tuple of a topology, or to the last
    /// write of an application without input.
    pub(crate) fn busy_time(&self) -> Option<Span> {
        let began =
            self.history.iter().find(|entry| entry.event == ApplicationEvent::InputBegan)?.at;
        let is_write = |entry: &&HistoryEntry| {
            matches!(
                entry.event,
                ApplicationEvent::Broker(BrokerEvent::Appended { .. })
                    | ApplicationEvent::Effect(_)
            )
        };
        let last = match &self.trace {
            Some(trace) => {
                trace
                    .entries
                    .iter()
                    .rfind(|entry| matches!(entry.event, StormEvent::Emitted(_)))?
                    .at
            }
            None => self.history.iter().rfind(is_write).filter(|_| self.arrivals.is_empty())?.at,
        };
        Some(last.max(began).since(began))
    }

    /// Whether the run has ended with all its output.
    pub fn is_complete(&self) -> bool {
        matches!(self.ending, Ending::Quiet | Ending::Endless)
    }
}
