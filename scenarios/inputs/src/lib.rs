//! The records that a run reads, and the rows that it must publish.
//!
//! Records are a pure function of the scenario, its files and the seed. This code runs once per
//! record, so it is compiled with optimisation, unlike `stormglass-format`.
//!
//! * [`decoding`]: the interface to the decoders for binary samples.
//! * [`file`](mod@file): input files, and the readers of CSV and JSON lines.
//! * [`records`]: the records of a topic, each with its partition and arrival time, and the
//!   reader of samples.
//! * [`rows`]: published and expected rows of sinks.

#![warn(missing_docs)]

pub mod decoding;
pub mod file;
pub mod records;
pub mod rows;
