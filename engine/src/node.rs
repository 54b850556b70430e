//! A process of the cluster, in any role.

use alloc::boxed::Box;
use core::any::Any;

use stormglass_cluster::connector::ServiceProcess;
use stormglass_cluster::context::{ClusterProtocol, Cx, WorkerImage};
use stormglass_cluster::message::Message;
use stormglass_cluster::quiet::{IdleTimer, QuietSkip, TimerRole};
use stormglass_cluster::services::directory::InDirectory;
use stormglass_sim::node::{Event, Lane, Process};
use stormglass_sim::time::Instant;

use crate::checkpoint_store::Store;
use crate::clients::operator::Client;
use crate::clients::query::QueryClient;
use crate::coordinator::Coordinator;
use crate::supervisor::Supervisor;
use crate::worker::Worker;

/// A process of the cluster.
#[derive(Clone, Debug)]
pub enum Node {
    /// Assigns tasks, detects failures and triggers checkpoints.
    Coordinator(Box<Coordinator>),
    /// Keeps workers alive.
    Supervisor(Supervisor),
    /// Runs tasks.
    Worker(Box<Worker>),
    /// Holds checkpoint files.
    Store(Box<Store>),
    /// Sends requests to the coordinators.
    Client(Client),
    /// Reads keyed state.
    Query(Box<QueryClient>),
    /// Simulates an external system.
    Service(Box<dyn ServiceProcess>),
}

impl Node {
    /// Returns the service process, if this node is a service of type `P`.
    pub fn service<P: ServiceProcess>(&self) -> Option<&P> {
        let Node::Service(process) = self else { return None };
        let process = &**process as &dyn Any;
        match process.downcast_ref::<InDirectory>() {
            Some(confined) => (&*confined.process as &dyn Any).downcast_ref(),
            None => process.downcast_ref(),
        }
    }
}

/// Support for skipping [quiet time](stormglass_cluster::quiet), in which the cluster is idle.
impl Node {
    /// Returns the time, on the process's clock, from which it has work for which no timer is set.
    /// The time is in the past if it has such work now.
    #[inline]
    pub fn next_work(&self) -> Option<Instant> {
        match self {
            Node::Coordinator(coordinator) => (!coordinator.is_idle()).then_some(Instant::ZERO),
            Node::Worker(worker) => worker.next_work(),
            _ => None,
        }
    }

    /// Returns how skipping quiet time affects one of the process's pending timers.
    pub fn timer_role(&self, timer: IdleTimer) -> TimerRole {
        match self {
            Node::Coordinator(coordinator) => coordinator.timer_role(timer.token),
            Node::Supervisor(supervisor) => supervisor.timer_role(timer.token),
            Node::Worker(worker) => worker.timer_role(timer.token),
            Node::Service(process) => process.timer_role(timer),
            Node::Store(_) | Node::Client(_) | Node::Query(_) => TimerRole::Deadline,
        }
    }

    /// Notifies the process that quiet time is skipped, so that it can adjust its timeouts.
    pub fn on_skip(&mut self, skip: QuietSkip) {
        match self {
            Node::Coordinator(coordinator) => coordinator.on_skip(skip),
            Node::Worker(worker) => worker.on_skip(skip),
            Node::Service(process) => process.on_skip(skip),
            Node::Supervisor(_) | Node::Store(_) | Node::Client(_) | Node::Query(_) => {}
        }
    }
}

impl From<WorkerImage> for Node {
    fn from(WorkerImage(cluster): WorkerImage) -> Self {
        Node::Worker(Box::new(Worker::new(cluster)))
    }
}

impl Process for Node {
    type Protocol = ClusterProtocol;

    #[inline]
    fn on_event(&mut self, _lane: Lane, event: Event<Message>, cx: &mut Cx) {
        match self {
            Node::Coordinator(coordinator) => coordinator.on_event(event, cx),
            Node::Supervisor(supervisor) => supervisor.on_event(event, cx),
            Node::Worker(worker) => worker.on_event(event, cx),
            Node::Store(store) => store.on_event(event, cx),
            Node::Service(process) => process.on_event(event, cx),
            Node::Client(client) => client.on_event(event, cx),
            Node::Query(client) => client.on_event(event, cx),
        }
    }
}
