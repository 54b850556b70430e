//! Arguments for Kafka and Storm applications.

use std::path::PathBuf;

use clap::Args;
use stormglass_harness::help::heading::KAFKA;
use stormglass_harness::values::{self, pair};
use stormglass_sim::time::Span;

use super::script::input;

const GUARANTEES: [&str; 3] = ["exactly-once", "at-least-once", "at-most-once"];

pub(super) fn address(text: &str) -> Result<String, String> {
    let is_valid = |(host, port): (&str, &str)| {
        !host.is_empty() && !host.contains(['/', ' ']) && port.parse::<u16>().is_ok()
    };
    match text.rsplit_once(':').is_some_and(is_valid) {
        true => Ok(text.into()),
        false => Err("write a host and a port, such as billing:8080".into()),
    }
}

/// Arguments for the cache of an application's reference runs.
#[derive(Clone, Debug, Args)]
pub(crate) struct CacheArgs {
    /// Repeat the application's runs without faults, and do not store them
    #[arg(long, help_heading = KAFKA, hide_short_help = true)]
    no_cache: bool,
}

/// Arguments for a Kafka application or a Storm topology.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct ApplicationArgs {
    /// Run this shell command in real time, in place of a jar
    ///
    /// It finds Kafka in KAFKA_BOOTSTRAP_SERVERS. It is not sandboxed, and its runs are not
    /// deterministic.
    #[arg(long, value_name = "COMMAND", help_heading = KAFKA, hide_short_help = true)]
    pub program: Option<String>,
    /// A file or folder that the command loads; may be repeated
    ///
    /// The runs without faults are then cached until one of these files changes.
    #[arg(long = "loads", value_name = "PATH", requires = "program")]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub loaded_files: Vec<PathBuf>,
    /// Run a topology on the Storm 2 release or jars in this folder [default: STORM_HOME]
    #[arg(long, value_name = "DIR", conflicts_with = "program")]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub storm: Option<PathBuf>,
    /// Stop each task of a spout after this number of tuples [default: 200]
    #[arg(long, value_name = "N", help_heading = KAFKA, hide_short_help = true)]
    pub tuples: Option<u64>,
    /// Number of instances, or of Storm's workers [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=9))]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub instances: Option<u8>,
    /// Also run this application, as part of a pipeline; may be repeated
    ///
    /// It is a command, or beside a jar a main class of the class path with its arguments.
    #[arg(long, value_name = "APPLICATION", conflicts_with = "ports")]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub next: Vec<String>,
    /// Number of Kafka brokers [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=5))]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub brokers: Option<u8>,
    /// Put aborted transactions into the input [default: in every third seed under exactly-once]
    #[arg(long, help_heading = KAFKA, hide_short_help = true)]
    pub aborted_input: bool,
    /// Number of partitions of each topic [default: 3, or as many as the input names]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub partitions: Option<u32>,
    /// The guarantee [default: exactly-once for a sink with transactions, else at-least-once]
    #[arg(long, value_name = "NAME", value_parser = GUARANTEES)]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub guarantee: Option<String>,
    /// Take the key of each record of an input from a field of its value; may be repeated
    #[arg(long = "key-field", value_name = "TOPIC=FIELD", value_parser = pair)]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub key_fields: Vec<(String, String)>,
    /// Write the values of an input in Avro, and register this schema; may be repeated
    #[arg(long = "avro-schema", value_name = "TOPIC=FILE", value_parser = input)]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub avro_schemas: Vec<(String, PathBuf)>,
    /// Compare the last value of each key of this sink [default: inferred]; may be repeated
    #[arg(long = "table", value_name = "SINK", help_heading = KAFKA, hide_short_help = true)]
    pub tables: Vec<String>,
    /// Compare all rows of this sink [default: inferred]; may be repeated
    #[arg(long = "stream", value_name = "SINK", help_heading = KAFKA, hide_short_help = true)]
    pub streams: Vec<String>,
    /// Do not compare a sink, or a field such as value.host or out:key; may be repeated
    #[arg(long = "ignore", value_name = "NAME", help_heading = KAFKA, hide_short_help = true)]
    pub ignored: Vec<String>,
    /// Take the lines of this file as the sink `effects` [default: the file in STORMGLASS_EFFECTS]
    #[arg(long, value_name = "NAME", help_heading = KAFKA, hide_short_help = true)]
    pub effects: Option<String>,
    /// Take printed lines that contain this text as the sink `effects`
    #[arg(long, value_name = "TEXT", help_heading = KAFKA, hide_short_help = true)]
    pub printed: Option<String>,
    /// Let each connection to this address fail, such as that of an exporter; may be repeated
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub unreachable: Vec<String>,
    /// Set an environment variable; may be repeated
    ///
    /// The placeholders {broker}, {registry}, {database}, {database-port}, {instance}, {disk},
    /// {files}, {effects}, and {HOST:PORT} for a stub, are expanded in VALUE, and also in program
    /// arguments and settings.
    #[arg(long = "env", value_name = "NAME=VALUE", value_parser = pair)]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub variables: Vec<(String, String)>,
    /// Replace a setting of a jar's Kafka clients; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub kafka_config: Vec<(String, String)>,
    /// Set a system property of a jar; may be repeated
    #[arg(long = "property", value_name = "NAME=VALUE", value_parser = pair)]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub properties: Vec<(String, String)>,
    /// Pass an option to the JVM of a jar, such as -Xmx2g; may be repeated
    #[arg(long = "jvm-option", value_name = "OPTION", allow_hyphen_values = true)]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub jvm_options: Vec<String>,
    /// Listen on this port of localhost, for a command with a hard-coded address; may be repeated
    ///
    /// It leads to the stub that is declared for it, or else by its protocol to Kafka or the
    /// database. One instance runs at a time.
    #[arg(long = "port", value_name = "N", requires = "program", conflicts_with = "instances")]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub ports: Vec<u16>,
    /// Time without output after which the application is done [default: 65s; for a command 5s]
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    #[arg(help_heading = KAFKA, hide_short_help = true)]
    pub quiet_time: Option<Span>,
}
