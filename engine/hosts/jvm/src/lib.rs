//! The user's JDK, and the agent and guard with which it hosts their code.
//!
//! [`jdk`] finds Java, and [`tools`] runs its programs. [`host_jar`] compiles a host together with
//! the package `stormglass.jvm`, which patches the JDK and guards the machine. Flink has a host of
//! its own; [`turns`] is the one for programs with threads. Both compare [`row_parts`].

pub mod host_jar;
pub mod jdk;
pub mod row_parts;
pub mod tools;
pub mod turns;
