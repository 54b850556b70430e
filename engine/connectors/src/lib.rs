//! Connectors: the external systems that a job reads from and writes to, one module per system.
//!
//! They implement the traits in [`stormglass_cluster::connector`] and do not depend on the runtime,
//! which uses them only through those traits.
//!
//! A module has the `model` of the system, which is a state machine without I/O, and the processes
//! and clients that use it in the simulated cluster.
//!
//! * [`kafka`], [`rabbitmq`], [`postgres`], [`cassandra`] and [`hdfs`].
//! * [`part_files`] is a file sink, and [`table_format`] a table sink.
//! * [`brokerless`] reads generated records and finished files.

#![warn(missing_docs)]
#![no_std]
extern crate alloc;
#[cfg(test)]
extern crate std;

use stormglass_cluster::connector::ConnectorKind;

use crate::hdfs::name_node::GrowingFileSettings;
use crate::postgres::debezium::service::DebeziumSettings;

pub mod brokerless;
pub mod cassandra;
pub mod hdfs;
pub mod kafka;
pub mod part_files;
pub mod postgres;
pub mod rabbitmq;
pub mod table_format;

/// The built-in service kinds.
pub const KINDS: &[ConnectorKind] = &[
    ConnectorKind::new::<cassandra::model::settings::TableSettings>("cassandra"),
    ConnectorKind::new::<DebeziumSettings>(DebeziumSettings::KIND),
    ConnectorKind::new::<part_files::PartFileSettings>("file-sink"),
    ConnectorKind::new::<GrowingFileSettings>(GrowingFileSettings::KIND),
    ConnectorKind::new::<kafka::KafkaSettings>(kafka::KafkaSettings::KIND),
    ConnectorKind::new::<postgres::server::PostgresSettings>("postgres"),
    ConnectorKind::new::<rabbitmq::RabbitMqSettings>(rabbitmq::RabbitMqSettings::KIND),
    ConnectorKind::new::<table_format::TableFormatSettings>("table-format"),
];
