//! The interface between the simulator and the instances of an application: commands and events.
//! Instances are numbered from 0.
//!
//! An instance is one running copy of the user's application. Its connections end at the simulator,
//! which identifies each by a `u64`.

use stormglass_sim::time::Instant;

use crate::folder::RunFolder;

/// The parameters of one start of an instance.
#[derive(Clone, Debug, Default)]
pub struct Launch {
    /// A main class in place of the job's. Only a JVM applies it.
    pub class: Option<String>,
    /// The arguments of `main`, or else one line for the shell.
    pub arguments: Vec<String>,
    pub variables: Vec<(String, String)>,
    /// Settings that override those of the Kafka clients. Only a JVM applies them.
    pub settings: Vec<(String, String)>,
    /// System properties of Java.
    pub properties: Vec<(String, String)>,
}

#[derive(Clone, Debug)]
pub enum InstanceCommand {
    Start(usize, Launch),
    /// `SIGKILL`. An instance that has exited needs it too, before it starts again.
    Kill(usize),
    /// `SIGTERM`.
    Terminate(usize),
    Pause(usize),
    Resume(usize),
    /// Passes bytes to a connection.
    Deliver(u64, Vec<u8>),
    Close(u64),
    /// Lets the `nth` next write to an output file fail. Only a JVM applies it.
    FailWrite {
        /// A number that [`InstanceEvent::WroteFile`] repeats.
        fault: usize,
        nth: u64,
        /// `fail`, `lose-answer` or `break-handle`.
        how: String,
    },
}

#[derive(Clone, Debug)]
pub enum InstanceEvent {
    /// `address` is the one that the application has asked for, as `HOST:PORT`.
    Connected {
        instance: usize,
        connection: u64,
        address: String,
    },
    Wrote(u64, Vec<u8>),
    /// Bytes that reach the server of a connection at once, outside of the network.
    Reported(u64, Vec<u8>),
    Closed(u64),
    /// The status is `None` after a signal.
    Exited {
        instance: usize,
        status: Option<i32>,
    },
    /// A line of standard output or standard error.
    Printed {
        instance: usize,
        line: String,
    },
    /// An instance in a JVM has written to an output file, or has failed to because of a `fault`.
    WroteFile {
        instance: usize,
        path: String,
        fault: Option<usize>,
    },
    /// A trace event of a Storm component.
    Observed {
        instance: usize,
        json: String,
    },
    /// A Kafka client has applied one of the [`Launch::settings`].
    TookSetting(String),
    /// A Java producer has refused a record for this topic as too large.
    RefusedRecord(String),
}

/// The instances of one run. Dropping them kills them.
pub trait Instances {
    fn folder(&self) -> &RunFolder;
    /// Returns the loopback port at which an instance reaches an endpoint of the simulator.
    /// Endpoint 0 is the bootstrap address. The brokers and the services follow.
    fn port(&self, instance: usize, endpoint: usize) -> u16;
    /// Returns the wall clock at the start of the run, in milliseconds since 1970.
    fn epoch(&self) -> i64;
    /// Executes a command at the current virtual time.
    fn execute(&mut self, command: InstanceCommand);
    /// Returns the earliest time at which an instance can act by itself.
    fn next_wake(&self, now: Instant) -> Instant;
    /// Lets the instances run from `now`, until one acts and at most until `until`. Returns that
    /// time and the events.
    ///
    /// # Errors
    /// If the run cannot continue, with the reason and its remedy.
    fn advance(
        &mut self,
        now: Instant,
        until: Instant,
    ) -> Result<(Instant, Vec<InstanceEvent>), String>;
}
