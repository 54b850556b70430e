//! Jobs that read, write and look up rows in external systems.

pub(crate) mod broker_failures;
pub(crate) mod brokers;
pub(crate) mod change_capture;
pub(crate) mod consumer_groups;
pub(crate) mod databases;
pub(crate) mod growing_files;
pub(crate) mod look_ups;
pub(crate) mod mixed_media;
pub(crate) mod objects;
pub(crate) mod queues;
pub(crate) mod services;
pub(crate) mod sinks;
pub(crate) mod sources;
pub(crate) mod tables;
pub(crate) mod topics;
