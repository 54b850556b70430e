//! Shared support for hosts that run the user's code in a JVM.
//!
//! [`jdk`] finds Java, and [`tools`] runs its executables. [`host_jar`] compiles a host together
//! with the packages `stormglass.jvm`, which patches the JDK and guards the machine, and
//! `stormglass.database`, the embedded database. Flink has its own host; [`scheduler`] is the host
//! for multi-threaded applications. Both compare rows by their [`row_parts`].

pub mod host_jar;
pub mod jdk;
pub mod row_parts;
pub mod scheduler;
pub mod tools;
