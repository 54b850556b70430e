//! A worker and the coordinator that leads: who that is, and what it is told.

use alloc::sync::Arc;

use stormglass_sim::node::NodeId;

use crate::message::Message;
use crate::observation::Observation;
use crate::planted::{PlantedBug, RareEvent};
use crate::protocol::Cx;
use crate::raft::Term;
use crate::task::links::Link;
use crate::task::timer_tokens;
use crate::worker::{MAIN, RECONNECT, Worker};

impl Worker {
    pub(crate) fn heartbeat(&self, cx: &mut Cx) {
        if cx.rare(RareEvent::HeartbeatSkipped) {
            return;
        }
        let beat = self.beat(cx);
        for coordinator in &self.cluster.coordinators {
            cx.send(*coordinator, beat.clone());
        }
    }

    fn beat(&self, cx: &Cx) -> Message {
        let (generation, dismissed) = (self.generation(), self.dismissed);
        Message::Heartbeat { generation, dismissed, sent: cx.wall_clock() }
    }

    /// Says that tasks are reading their state: however long that takes, they are getting on.
    pub(crate) fn report_restore(&mut self, cx: &mut Cx) {
        let (Some(job), Some(control)) = (&self.job, &mut self.control) else { return };
        if self.restoring > 0 || job.tasks.iter().any(|task| task.body.is_reading()) {
            control.send(Message::Restoring { generation: job.generation }, cx);
        }
    }

    /// Says what its tasks did, if load decides where they run.
    pub(crate) fn report_load(&mut self, cx: &mut Cx) {
        let (Some(job), Some(control)) = (&mut self.job, &mut self.control) else { return };
        let Some(tally) = &mut job.tally else { return };
        let load = tally.report(cx.now());
        control.send(Message::Load(Arc::new(load)), cx);
    }

    /// Looks for the coordinator that leads: it answers the heartbeat of a worker that has no
    /// connection to it.
    pub(crate) fn seek(&mut self, cx: &mut Cx) {
        self.heartbeat(cx);
        if !self.seeking {
            self.seeking = true;
            cx.set_timer(MAIN, RECONNECT, timer_tokens::SEEK);
        }
    }

    /// A coordinator says that it leads. If there is a connection to it, it may know nothing of
    /// that any more (one that is half open, for all that this end can tell): to write shows it.
    pub(crate) fn follow(&mut self, leader: NodeId, term: Term, cx: &mut Cx) {
        if term < self.term && !cx.bug(PlantedBug::DeposedLeaderFollowed) {
            return;
        }
        let beat = self.beat(cx);
        match &mut self.control {
            Some(control) if term == self.term => return control.send(beat, cx),
            Some(old) => old.close(cx),
            None => {}
        }
        self.term = term;
        cx.observe(Observation::Follows { term });
        self.control = Some(Link::connect(leader, cx));
    }

    pub(crate) fn register(&mut self, cx: &mut Cx) {
        let (incarnation, generation) = (cx.incarnation(), self.generation());
        // A job that has lost a connection for good does not run, whoever still believes it does.
        // Nor does one whose sources have stopped: a new coordinator knows nothing of the savepoint
        // that was to end it.
        let running = self.job.as_ref().is_some_and(|job| {
            let stopped = job.tasks.iter().any(|task| task.body.has_stopped());
            let intact = job.links.intact(&self.cluster);
            job.running && !stopped && (intact || cx.bug(PlantedBug::BrokenJobAdopted))
        });
        if let Some(control) = &mut self.control {
            control.send(Message::Register { incarnation, generation, running }, cx);
        }
    }
}
