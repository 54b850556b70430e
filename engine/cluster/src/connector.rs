//! The connector API, for modeling external systems such as brokers and databases. The built-in
//! connectors in `stormglass-connectors` use it too.
//!
//! A *service* is a simulated external system that a scenario declares under `[services.NAME]`. Its
//! settings type implements [`Connector`], which creates all other parts:
//!
//! * The server side: one [`ServiceProcess`] per process. [`durable`] provides one that only needs
//!   a state machine.
//! * The [`source`] reader or [`sink`] writer in each task, which reaches the service through a
//!   [`client`].
//! * The [`lookup`] client of a bolt's task.
//! * An optional [`ServiceChecker`] for the service's own invariants. To detect lost and duplicate
//!   records, the built-in checkers only need the reports in [`output`].

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;

use stormglass_api::ids::{ServiceId, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::{ServiceBinding, Topology};
use stormglass_sim::node::{Event, IoStep, NodeId};
use stormglass_sim::settings::{
    JsonSchema, Schema, SchemaGenerator, SettingsError, SettingsValue, TreeNode, read_strictly,
};
use stormglass_sim::time::Instant;

use crate::cluster::Cluster;
use crate::context::Cx;
use crate::message::Message;
use crate::observation::{Observation, Resource};
use crate::quiet::{IdleTimer, QuietSkip, TimerRole};

pub mod client;
pub mod durable;
pub mod lookup;
pub mod output;
pub mod sink;
pub mod source;

use lookup::{AsyncLookup, LookupSetup};
use sink::{SinkSetup, SinkWriter};
use source::{SourceReader, SourceSetup};

/// A connector: the settings of one service, and the factory for its processes, readers and
/// writers.
pub trait Connector: Any + fmt::Debug + Send + Sync {
    /// Creates one process of the service. After a crash, the process restarts from a clone of the
    /// returned value, and only its disk survives.
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess>;

    /// Validates the settings for a service of `nodes` processes. By default, only a single process
    /// is accepted.
    ///
    /// # Errors
    /// A message with the value, the rule and the remedy.
    fn check(&self, nodes: u16) -> Result<(), String> {
        match nodes {
            1 => Ok(()),
            _ => Err(format!("it is a single process, not {nodes}: remove `nodes`")),
        }
    }

    /// Whether the service rejects requests from tasks of older generations. If so, the coordinator
    /// sends [`Message::Fence`] to each process, and deploys a generation only after the first
    /// [`Message::FenceRaised`]. By default it does not, so zombie tasks can still reach the
    /// service, as with most real systems.
    fn is_fenced(&self) -> bool {
        false
    }

    /// Whether a commit applies the rows of an [upserting](SinkSetup::commits_upserts) sink by key.
    /// Otherwise the service keeps each change, as a log does.
    fn merges_upserts(&self) -> bool {
        false
    }

    /// Whether the processes of a multi-process service answer a
    /// [`Ping`](crate::message::service::Ping). If so, clients are disconnected from a process that
    /// hangs.
    fn answers_pings(&self) -> bool {
        false
    }

    /// Returns the I/O steps that a process goes through while it serves a request. Generated
    /// faults target each of them, as well as fencing and commits. The default is to write a log
    /// entry, sync it, and reply.
    fn steps(&self) -> &'static [IoStep] {
        &[IoStep::Written, IoStep::Synced, IoStep::Sent]
    }

    /// Returns the names of the connector's `sometimes` assertions, so that a campaign also fails
    /// if one of the calls never runs.
    fn sometimes(&self) -> &[&'static str] {
        &[]
    }

    /// Transforms the service's part of the input into the records that spouts read, such as change
    /// events (see [`PartitionLog::derive`](stormglass_api::log::PartitionLog::derive)). Called
    /// before the run; the checkers expect the returned records. By default the input is unchanged.
    ///
    /// # Errors
    /// If the service cannot accept a record. The message names the record, the reason and the fix.
    fn derive_input(
        &self,
        _topology: &Topology,
        _service: ServiceId,
        input: InputLog,
    ) -> Result<InputLog, String> {
        Ok(input)
    }

    /// Creates the reader of a spout. Each task starts with a copy.
    ///
    /// # Errors
    /// If the spout cannot read this service, which is the default. The message gives the reason
    /// and the fix.
    fn source(&self, _setup: &SourceSetup<'_>) -> Result<Box<dyn SourceReader>, String> {
        Err("this kind of service has no source".into())
    }

    /// Creates a reader through which a task of another job fetches from the `nodes` of this
    /// service. `own` is the reader for that job's own service. Returns `None` if other jobs cannot
    /// read this kind of service.
    fn joined_source(
        &self,
        _nodes: &[NodeId],
        _task: TaskId,
        _own: Box<dyn SourceReader>,
    ) -> Option<Box<dyn SourceReader>> {
        None
    }

    /// Creates the writer of a sink task. Also called once to validate the scenario.
    ///
    /// # Errors
    /// If the service does not support this sink, which is the default. The message gives the
    /// reason and the fix.
    fn sink(&self, _setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        Err("this kind of service has no sink".into())
    }

    /// Creates the look-up client of a bolt task. Also called once to validate the scenario.
    ///
    /// # Errors
    /// If the service does not support this bolt's look-ups, which is the default.
    fn lookup(&self, _setup: &LookupSetup<'_>) -> Result<Box<dyn AsyncLookup>, String> {
        Err("this kind of service does not support look-ups".into())
    }

    /// Creates a checker for this service's own invariants. By default there is none.
    fn checker(
        &self,
        _topology: &Arc<Topology>,
        _service: ServiceId,
    ) -> Option<Box<dyn ServiceChecker>> {
        None
    }
}

/// The arguments of [`Connector::process`]: which process of which service to create.
#[derive(Clone, Copy, Debug)]
pub struct ServiceSetup<'a> {
    /// The cluster's addresses, topology and settings.
    pub cluster: &'a Arc<Cluster>,
    /// The service to which the process belongs.
    pub service: ServiceId,
    /// Index of the process among those of the service, from 0.
    pub member: u16,
    /// All input records of the run.
    pub input: &'a InputLog,
    /// The seed of the run.
    pub seed: u64,
}

impl ServiceSetup<'_> {
    /// Addresses of all processes of the service.
    pub fn nodes(&self) -> &[NodeId] {
        &self.cluster.services[self.service.index()]
    }

    /// Returns the name under which the service reports its fence.
    pub fn resource(&self) -> Resource {
        match self.binding().name.as_str() {
            "broker" => Resource::Broker,
            "sink-system" => Resource::SinkSystem,
            _ => Resource::Service,
        }
    }

    /// Returns the service's entry in the topology, with its name and kind.
    pub fn binding(&self) -> &ServiceBinding {
        self.cluster.topology.service(self.service)
    }
}

/// One process of a service: a deterministic state machine that performs all I/O through its
/// [`Cx`].
pub trait ServiceProcess: ServiceProcessClone + Any + fmt::Debug + Send + Sync {
    /// Handles one event. Requests arrive as [`Message::Service`].
    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx);

    /// Returns an [`Observation::RowKept`] for each visible row, followed by
    /// [`Observation::RowsKept`]. At the end of a run, the rows are compared with the reported
    /// outputs. The default, an empty list, skips that check.
    fn rows(&self) -> Vec<Observation> {
        Vec::new()
    }

    /// Returns how a pending timer behaves when the run skips [quiet time](crate::quiet). By
    /// default it fires on time, which ends the skip.
    fn timer_role(&self, _timer: IdleTimer) -> TimerRole {
        TimerRole::Deadline
    }

    /// Handles a skip of quiet time, in which no [`TimerRole::Heartbeat`] fires.
    fn on_skip(&mut self, _skip: QuietSkip) {}
}
stormglass_api::cloneable!(pub ServiceProcess: ServiceProcessClone);

/// Checks the invariants of one service. It must share no code with the service's model, so that a
/// bug cannot hide in both.
pub trait ServiceChecker: ServiceCheckerClone + fmt::Debug + Send + Sync {
    /// Handles a report: an infrequent [`Observation`], or a value passed to
    /// [`detail`](stormglass_sim::node::Context::detail). The checker receives the reports of all
    /// processes except those of other services.
    ///
    /// # Errors
    /// If an invariant is violated. The message is printed after the name of the service.
    fn on_report(&mut self, at: Instant, node: NodeId, report: &dyn Any) -> Result<(), String>;

    /// Handles the start of a new deployment of the job. Task ids in later reports refer to this
    /// topology.
    fn on_deployment(&mut self, _topology: &Arc<Topology>) {}

    /// Runs the checks that need the whole run.
    ///
    /// # Errors
    /// As [`ServiceChecker::on_report`].
    fn finish(&mut self) -> Result<(), String> {
        Ok(())
    }
}
stormglass_api::cloneable!(pub ServiceChecker: ServiceCheckerClone);

/// A kind of service, as scenarios name it in `services.NAME.kind`.
#[derive(Clone, Copy, Debug)]
pub struct ConnectorKind {
    /// The value of the `kind` key.
    pub name: &'static str,
    /// Parses the service's settings into its connector.
    pub read: fn(&TreeNode) -> Result<Arc<dyn Connector>, SettingsError>,
    /// Returns the JSON schema of the settings.
    pub schema: fn(&mut SchemaGenerator) -> Schema,
}

impl ConnectorKind {
    /// Registers the settings type `C` under `name`. Unknown keys in a scenario are rejected.
    pub const fn new<C: Connector + SettingsValue + JsonSchema>(name: &'static str) -> Self {
        ConnectorKind {
            name,
            read: |tree| Ok(Arc::new(read_strictly::<C>(tree)?)),
            schema: SchemaGenerator::subschema_for::<C>,
        }
    }
}

/// Typed access to the connector in a [`ServiceBinding`], which stores it with its type erased.
pub trait BoundConnector {
    /// Creates the binding for the service `name`, which runs `nodes` processes.
    fn new(name: &str, kind: &'static str, nodes: u16, connector: Arc<dyn Connector>) -> Self;

    /// Returns the service's connector.
    fn connector(&self) -> &dyn Connector;

    /// Returns the connector as its concrete type, or `None` if it is not a `C`.
    fn settings<C: Connector>(&self) -> Option<&C> {
        (self.connector() as &dyn Any).downcast_ref()
    }

    /// Whether the connector has the type `C`.
    fn is<C: Connector>(&self) -> bool {
        self.settings::<C>().is_some()
    }
}

impl BoundConnector for ServiceBinding {
    fn new(name: &str, kind: &'static str, nodes: u16, connector: Arc<dyn Connector>) -> Self {
        let is_fenced = connector.is_fenced();
        ServiceBinding { name: name.into(), kind, nodes, is_fenced, connector: Arc::new(connector) }
    }

    fn connector(&self) -> &dyn Connector {
        let connector = self.connector.downcast_ref::<Arc<dyn Connector>>();
        &**connector.expect("`new` has stored it")
    }
}
