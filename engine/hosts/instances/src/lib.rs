//! Instances of a user's program: in a JVM on the virtual clock, or as real processes.
//!
//! The simulator drives both through one [`interface`]. In a [`jvm`] a run is a function of its
//! seed. The [`processes`] of any other program run in real time, and do not repeat. Each run has a
//! [`folder`] with the disks of its instances.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "programs are real")]

pub mod folder;
pub mod interface;
pub mod jvm;
pub mod processes;
