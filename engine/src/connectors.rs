//! External systems that a job reads and writes, a folder each.
//!
//! A folder has the `model` of the system, which is a state machine without I/O, and the processes
//! and clients that use it in the simulated cluster.
//!
//! * [`kafka`], [`rabbitmq`], [`postgres`], [`cassandra`], [`hdfs`] and `s3`.
//! * [`part_files`] is a file sink, and [`table_format`] a table sink.
//! * [`brokerless`] reads generated records and finished files.

use crate::connector::ConnectorKind;
use crate::connectors::postgres::debezium::service::DebeziumSettings;

pub mod brokerless;
pub mod cassandra;
pub mod hdfs;
pub mod kafka;
pub mod part_files;
pub mod postgres;
pub mod rabbitmq;
#[doc(hidden)] // Only its `bugs` are public.
pub mod s3;
pub mod table_format;

/// The shipped kinds of services.
pub const KINDS: &[ConnectorKind] = &[
    ConnectorKind::new::<cassandra::model::settings::TableSettings>("cassandra"),
    ConnectorKind::new::<DebeziumSettings>(DebeziumSettings::KIND),
    ConnectorKind::new::<part_files::PartFileSettings>("file-sink"),
    ConnectorKind::new::<kafka::KafkaSettings>(kafka::KafkaSettings::KIND),
    ConnectorKind::new::<postgres::server::PostgresSettings>("postgres"),
    ConnectorKind::new::<rabbitmq::RabbitMqSettings>("rabbitmq"),
    ConnectorKind::new::<table_format::TableFormatSettings>("table-format"),
];
