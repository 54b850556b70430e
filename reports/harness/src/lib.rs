//! Deterministic simulation testing for your own protocol. Each seed generates machine, disk, clock
//! and network faults; a failing run is shrunk, explained and saved.
//!
//! Import the [`prelude`], describe a [`System`](prelude::System), and pass it to a
//! [`Harness`](prelude::Harness). See `tests/it/echo.rs` for a complete test.
//!
//! The harness itself is in [`protocol`]. All other modules are shared with the `stormglass`
//! binary:
//!
//! - Commands: `command` has those that work for every kind of `job`. A [`campaign`] runs many
//!   seeds, a [`case_file`] saves a failure, and each [`report::obligation`] says what a pass must
//!   have tested.
//! - The [`report`] of any command, with a renderer for each format.
//! - Files: atomic [`output`], `html` reports, and `export` formats.
//! - Command line: argument `values`, terminal [`text`], [`shell`] commands, [`stderr`], `help`,
//!   `progress`, `signals`, and [`exit`] codes.

#![warn(missing_docs)]

pub use {stormglass_runner as runner, stormglass_sim as sim};

pub mod campaign;
pub mod case_file;
#[cfg(feature = "cli")]
pub mod command;
pub mod exit;
#[cfg(feature = "cli")]
pub mod export;
#[cfg(feature = "cli")]
pub mod help;
#[cfg(feature = "cli")]
pub mod html;
#[cfg(feature = "cli")]
pub mod job;
pub mod output;
#[cfg(feature = "cli")]
pub mod progress;
pub mod protocol;
pub mod report;
pub mod shell;
#[cfg(feature = "cli")]
pub mod signals;
pub mod stderr;
pub mod text;
#[cfg(feature = "cli")]
pub mod values;

/// The types that a protocol and its tests need.
pub mod prelude {
    pub use stormglass_runner::disk::DiskHandle;
    pub use stormglass_runner::fault::FaultKind;
    pub use stormglass_runner::host::{Handler, Host, Reporter, StreamEvent};
    pub use stormglass_runner::linearizability::clients::ModelClients;
    pub use stormglass_runner::linearizability::history::History;
    pub use stormglass_runner::linearizability::{Model, Register, RegisterAccess};
    pub use stormglass_runner::parallel::Next;
    pub use stormglass_runner::record_log::{LogError, RecordLog};
    pub use stormglass_runner::system::System;
    pub use stormglass_sim::node::{
        CloseReason, ConnId, DiskError, DiskOp, DiskReply, DiskTicket, NodeId, TimerId, WriteError,
    };
    pub use stormglass_sim::payload::Payload;
    pub use stormglass_sim::time::{Instant, Span};

    pub use crate::protocol::Harness;
}
