//! The servers that a user's application calls besides Kafka: a real [`postgres`], the
//! [`embedded`] database of a JVM, and stubs for [`http`].
//!
//! Each is a [`service`]. It acts only when the simulator polls it, so the same requests in the
//! same order get the same answers. Before a call has its effect, the simulator can let it fail.
//! The `tables` of both databases are sinks. On Windows, `unsupported` replaces PostgreSQL.
//! A [`budget`] limits the memory for what the application writes.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "the database is real")]

pub mod budget;
pub mod embedded;
pub mod http;
#[cfg(unix)]
pub mod postgres;
pub mod service;
mod tables;
#[cfg(not(unix))]
pub mod unsupported;

#[cfg(not(unix))]
pub use unsupported as postgres;
