//! The parts of a job that a run takes on trust. Its claim is that of the weakest part.

use serde::Serialize;

/// A part of the path from the sources to the readers of the sinks that was not tested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Assumed {
    /// A stand-in has replayed the records of a source, so its own recovery has not run.
    Source { source: String },
    /// Only the input of a sink was judged. The reason is absent if a stand-in has taken its place.
    Sink { sink: String, reason: Option<String> },
    /// The run has a safer setting than the real job may have.
    Setting { condition: String },
    /// Without faults, `rows` of `all` wait for the final watermark, which the real job never gets.
    EndOfInput { sink: String, rows: u64, all: u64 },
    /// These parts of the rows of a sink follow the clock or chance, and were not compared.
    Volatile { sink: String, parts: Vec<String> },
    /// The rows of a sink differ from those without faults, for this legal cause. The claim is only
    /// that each operator continues rightly from its checkpoint.
    OpenRows { sink: String, cause: String },
    /// No sink has got a row.
    NoRows { remedy: String },
}
