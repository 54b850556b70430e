//! Runs instances of a user's application: in a JVM on the virtual clock, or as real processes.
//!
//! The simulator drives both through one [`interface`]. In a [`jvm`], the same seed reproduces the
//! same run. Other applications run as [`processes`] in real time, and are not reproducible. Each
//! run has a [`folder`] with the disks of its instances.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "applications are real")]

pub mod folder;
pub mod interface;
pub mod jvm;
pub mod processes;
