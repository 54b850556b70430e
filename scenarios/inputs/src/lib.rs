//! The records that a run reads, and the rows that it must publish.
//!
//! Records are a pure function of the scenario, its files and the seed. This code runs once per
//! record, so it is optimised, unlike `stormglass-format`.
//!
//! * [`decoding`]: the interface of the decoders of binary samples.
//! * [`file`](mod@file): input files, and the readers of CSV and JSON lines.
//! * [`records`]: the records of a topic, each with its partition and time of arrival.
//! * [`rows`]: published and expected rows of sinks.

pub mod decoding;
pub mod file;
pub mod records;
pub mod rows;
