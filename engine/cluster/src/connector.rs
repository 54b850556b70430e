//! The API for connectors. Those of `stormglass-connectors` are written against it.
//!
//! A *service* is a simulated external system that a scenario names. Its settings implement
//! [`Connector`], which creates all other parts:
//!
//! * The processes of the service, each a [`ServiceProcess`]. [`durable`] has a ready-made one.
//! * The [`source`] or the [`sink`] in a task, which reaches the service through a [`client`].
//! * The [`lookup`] client of a bolt's task.
//! * A [`ServiceChecker`] for rules of its own. The checkers of loss and duplicates only need the
//!   reports of [`output`].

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

/// The settings of one service, and the factory of its parts.
pub trait Connector: Any + fmt::Debug + Send + Sync {
    /// Creates one process of the service. After every crash, it restarts as a copy of this value.
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess>;

    /// Validates the settings for a service of `nodes` processes. By default, there is one.
    ///
    /// # Errors
    /// A message with the value, the rule and the remedy.
    fn check(&self, nodes: u16) -> Result<(), String> {
        match nodes {
            1 => Ok(()),
            _ => Err(format!("it is a single process, not {nodes}: remove `nodes`")),
        }
    }

    /// Whether the service refuses tasks of older generations. The coordinator then sends
    /// [`Message::Fence`] to each process, and deploys a generation after the first
    /// [`Message::FenceRaised`]. Otherwise zombies reach the service, as with most real systems.
    fn is_fenced(&self) -> bool {
        false
    }

    /// Whether a commit applies the rows of an [upserting](SinkSetup::commits_upserts) sink by key.
    /// Otherwise the service keeps each change, as a log does.
    fn merges_upserts(&self) -> bool {
        false
    }

    /// Whether each of several processes answers a [`Ping`](crate::message::service::Ping). Clients
    /// then lose their connections to one that hangs.
    fn answers_pings(&self) -> bool {
        false
    }

    /// Returns the steps that a process takes while it serves requests. Generated faults aim at
    /// each, and at its fence and its commits. By default, it logs a request, syncs, and replies.
    fn steps(&self) -> &'static [IoStep] {
        &[IoStep::Written, IoStep::Synced, IoStep::Sent]
    }

    /// Returns the situations that a campaign must reach, even if no run calls their `sometimes`.
    fn sometimes(&self) -> &[&'static str] {
        &[]
    }

    /// Returns the records that spouts read, if the service makes them from its part of the input
    /// (see [`PartitionLog::derive`](stormglass_api::log::PartitionLog::derive)). Called before the
    /// run. The checkers expect these records.
    ///
    /// # Errors
    /// The record that the service cannot take, the reason and the remedy.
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
    /// The reason why the spout cannot read this service, and the remedy.
    fn source(&self, _setup: &SourceSetup<'_>) -> Result<Box<dyn SourceReader>, String> {
        Err("its kind has no source".into())
    }

    /// Creates the reader of a task of another job, which fetches from the `nodes` of this service.
    /// `own` is the reader of that job's service. `None` if other jobs cannot read this kind.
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
    /// The reason why the service cannot take this sink, and the remedy.
    fn sink(&self, _setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        Err("its kind has no sink".into())
    }

    /// Creates the look-up client of a bolt task. Also called once to validate the scenario.
    ///
    /// # Errors
    /// The reason why the service cannot answer this bolt.
    fn lookup(&self, _setup: &LookupSetup<'_>) -> Result<Box<dyn AsyncLookup>, String> {
        Err("its kind answers no look-ups".into())
    }

    /// Creates a checker for the rules of this service.
    fn checker(
        &self,
        _topology: &Arc<Topology>,
        _service: ServiceId,
    ) -> Option<Box<dyn ServiceChecker>> {
        None
    }
}

/// The place of a process in its service and its cluster.
#[derive(Clone, Copy, Debug)]
pub struct ServiceSetup<'a> {
    pub cluster: &'a Arc<Cluster>,
    pub service: ServiceId,
    /// Index of the process among those of the service, from 0.
    pub member: u16,
    /// All input records of the run.
    pub input: &'a InputLog,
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
            "receiver" => Resource::Receiver,
            _ => Resource::Service,
        }
    }

    pub fn binding(&self) -> &ServiceBinding {
        self.cluster.topology.service(self.service)
    }
}

/// One process of a service: a state machine that acts only through its host.
pub trait ServiceProcess: ServiceProcessClone + Any + fmt::Debug + Send + Sync {
    /// Handles one event. Requests arrive as [`Message::Service`].
    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx);

    /// Returns [`Observation::RowKept`] for each visible row, then [`Observation::RowsKept`]. At
    /// the end of a run, they are compared with the reported outputs. Empty skips that check.
    fn rows(&self) -> Vec<Observation> {
        Vec::new()
    }

    /// Returns whether [quiet time](crate::quiet) may be skipped across a timer. By default not.
    fn timer_role(&self, _timer: IdleTimer) -> TimerRole {
        TimerRole::Deadline
    }

    /// Handles a skip of quiet time, in which no [`TimerRole::Heartbeat`] fires.
    fn on_skip(&mut self, _skip: QuietSkip) {}
}
stormglass_api::cloneable!(pub ServiceProcess: ServiceProcessClone);

/// Checks the rules of one service. Must share no code with the model of that service.
pub trait ServiceChecker: ServiceCheckerClone + fmt::Debug + Send + Sync {
    /// Handles a report of any process but those of other services: an infrequent [`Observation`],
    /// or a value passed to [`detail`](stormglass_sim::node::Context::detail).
    ///
    /// # Errors
    /// The violation, as a clause that follows the name of the service.
    fn on_report(&mut self, at: Instant, node: NodeId, report: &dyn Any) -> Result<(), String>;

    /// Handles the start of another deployment of the job, to whose tasks later reports refer.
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
    pub name: &'static str,
    pub read: fn(&TreeNode) -> Result<Arc<dyn Connector>, SettingsError>,
    pub schema: fn(&mut SchemaGenerator) -> Schema,
}

impl ConnectorKind {
    pub const fn new<C: Connector + SettingsValue + JsonSchema>(name: &'static str) -> Self {
        ConnectorKind {
            name,
            read: |tree| Ok(Arc::new(read_strictly::<C>(tree)?)),
            schema: SchemaGenerator::subschema_for::<C>,
        }
    }
}

/// The connector in a [`ServiceBinding`], whose type the API for jobs does not know.
pub trait BoundConnector {
    fn new(name: &str, kind: &'static str, nodes: u16, connector: Arc<dyn Connector>) -> Self;

    fn connector(&self) -> &dyn Connector;

    fn settings<C: Connector>(&self) -> Option<&C> {
        (self.connector() as &dyn Any).downcast_ref()
    }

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
