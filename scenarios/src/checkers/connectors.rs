//! Checkers of external systems. Each module is named after the engine connector that it checks.

pub(crate) mod cassandra;
pub(crate) mod cassandra_sink;
pub(crate) mod hdfs;
pub(crate) mod kafka;
pub(crate) mod lookups;
pub(crate) mod old_transactions;
pub(crate) mod postgres;
pub(crate) mod rabbitmq_acks;
pub(crate) mod rabbitmq_sink;
pub(crate) mod rabbitmq_source;
pub(crate) mod service_rules;
