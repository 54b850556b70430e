//! Assumptions: the parts of a job that a run did not test. The verdict holds only if these parts
//! behave correctly.

use serde::Serialize;

/// A part of the path from the sources to the readers of the sinks that was not tested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Assumed {
    /// A stub supplied the source's records, so the real source's recovery was not tested.
    Source {
        /// Name of the source.
        source: String,
    },
    /// Only the input of a sink was checked, not what the sink does with it.
    Sink {
        /// Name of the sink.
        sink: String,
        /// Why nothing more was checked; `None` if a stub replaced the sink.
        reason: Option<String>,
    },
    /// The run used a safer setting than the real job may have.
    Setting {
        /// What must be true of the real job for the verdict to apply.
        condition: String,
    },
    /// Even without faults, some rows are emitted only by the final watermark. The real job's input
    /// never ends, so it never gets that watermark.
    EndOfInput {
        /// Name of the sink.
        sink: String,
        /// Number of rows that wait for the final watermark.
        rows: u64,
        /// Number of all rows of the sink.
        all: u64,
    },
    /// Some fields of a sink's rows are nondeterministic, such as timestamps and random ids, and
    /// were not compared.
    Volatile {
        /// Name of the sink.
        sink: String,
        /// Names of the fields that were left out.
        parts: Vec<String>,
    },
    /// Runs without faults disagree on the number of a sink's rows, so none was compared.
    UnstableRows {
        /// Name of the sink.
        sink: String,
    },
    /// A sink's rows differ from those of the fault-free run, for a legitimate reason. The run
    /// shows only that each operator resumes correctly from its checkpoint.
    OpenRows {
        /// Name of the sink.
        sink: String,
        /// Why the rows may differ.
        cause: String,
    },
    /// No sink received a row.
    NoRows {
        /// Advice on how to get rows.
        remedy: String,
    },
}
