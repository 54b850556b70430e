//! External systems that a job reads and writes, a folder each.
//!
//! They are written against [`stormglass_cluster::connector`], and know no runtime. The runtime
//! reaches them through those traits only.
//!
//! A folder has the `model` of the system, which is a state machine without I/O, and the processes
//! and clients that use it in the simulated cluster.
//!
//! * [`kafka`], [`rabbitmq`], [`postgres`], [`cassandra`] and [`hdfs`].
//! * [`part_files`] is a file sink, and [`table_format`] a table sink.
//! * [`brokerless`] reads generated records and finished files.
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

/// The shipped kinds of services.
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
