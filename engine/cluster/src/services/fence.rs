//! Fencing: a resource serves the newest generation that it knows and rejects older ones.
//!
//! A *resource* is a service that outlives generations, such as a broker or a store. *Spared* tasks
//! are exempt: they keep running under an older generation, because the failure did not affect
//! their region.

use stormglass_api::ids::{Generation, TaskId};
use stormglass_sim::node::ConnId;

use crate::context::Cx;
use crate::message::Message;
use crate::model::assignment::SparedTasks;
use crate::observation::{Observation, Resource};
use crate::probes::Probe;
use crate::services::bugs;

/// The newest generation that a resource knows.
#[derive(Clone, Debug)]
pub struct Fence {
    resource: Resource,
    newest: Generation,
    /// Tasks of older generations that the newest one has spared.
    spared: SparedTasks,
}

impl Fence {
    /// Creates a fence that knows no generation yet.
    pub fn new(resource: Resource) -> Self {
        Fence { resource, newest: Generation(0), spared: SparedTasks::default() }
    }

    /// Returns the newest known generation; 0 until the fence is first raised.
    pub const fn newest(&self) -> Generation {
        self.newest
    }

    /// Reports a restart of the resource, so that checkers can look for data that its disk lost.
    pub fn on_start(&self, cx: &mut Cx) {
        let (resource, incarnation) = (self.resource, cx.incarnation());
        if incarnation > 1 {
            cx.observe(Observation::ServiceReturned { resource, incarnation });
        }
    }

    /// Raises the fence to a generation. Returns true if it is newer than the known one.
    pub fn raise(&mut self, generation: Generation, spared: &SparedTasks, cx: &mut Cx) -> bool {
        let is_newer = generation > self.newest;
        if is_newer {
            (self.newest, self.spared) = (generation, spared.clone());
            let (resource, node) = (self.resource, cx.me());
            cx.observe(Observation::Fenced { resource, node, generation });
        }
        is_newer
    }

    /// Handles the coordinator's [`Message::Fence`], and returns the reply.
    pub fn on_request(
        &mut self,
        generation: Generation,
        spared: SparedTasks,
        cx: &mut Cx,
    ) -> Message {
        self.raise(generation, &spared, cx);
        if generation == self.newest {
            self.spared = spared;
        }
        Message::FenceRaised { generation }
    }

    /// Whether a request of this generation may pass; a stale sender receives an error reply. A
    /// resource that has just started closes the connection until the coordinator has sent it the
    /// generation.
    pub fn admits(&self, generation: Generation, task: TaskId, conn: ConnId, cx: &mut Cx) -> bool {
        let resource = self.resource;
        if self.newest == Generation(0) {
            cx.close(conn);
            return false;
        }
        if generation >= self.newest
            || self.spared.get(task) == Some(generation)
            || cx.bug(bugs::ZOMBIE_ACCEPTED)
        {
            cx.observe(Observation::Accepted { resource, generation, task });
            return true;
        }
        cx.probe(Probe::ZombieRefused);
        cx.observe(Observation::Refused { resource, generation, task });
        let spared = self.spared.clone();
        let _ = cx.write(conn, Message::StaleGeneration { generation: self.newest, spared });
        false
    }
}
