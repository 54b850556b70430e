//! A worker's control connection: finding the leading coordinator, and reporting to it.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::planted::BuggifyPoint;
use stormglass_cluster::cluster::control::ControlPlane;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::probes::Probe;
use stormglass_cluster::raft::Term;
use stormglass_cluster::services::link::Link;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Span;

use crate::task::runtime::TaskRuntime;
use crate::task::timer_tokens::Token;
use crate::worker::{MAIN, RECONNECT_DELAY, Worker, bugs};

/// Time between two checks whether all local sources have finished.
const END_OF_INPUT_INTERVAL: Span = Span::millis(200);

impl Worker {
    pub(crate) fn send_heartbeat(&mut self, cx: &mut Cx) {
        if cx.buggify(BuggifyPoint::HeartbeatSkipped) {
            return;
        }
        let heartbeat = self.heartbeat_message(cx);
        if self.cluster.control.plane.is_flink() {
            // Flink's heartbeats are calls over TCP, so a retransmission delays them, too.
            if let Some(control) = &mut self.control {
                return control.send(heartbeat, cx);
            }
            if let [coordinator] = self.cluster.coordinators[..] {
                let silence = cx.now().since(self.leader_heard_at);
                cx.send(coordinator, Message::LeaderSilent { silence });
            }
        }
        for coordinator in &self.cluster.coordinators {
            cx.send(*coordinator, heartbeat.clone());
        }
    }

    /// Drops the tasks and the connection if the leader has been silent for the heartbeat timeout,
    /// as `TaskExecutor.disconnectJobManagerConnection` does in Flink 2.3. Sets the next check.
    pub(crate) fn watch_leader(&mut self, cx: &mut Cx) {
        let ControlPlane::Flink { heartbeat_timeout, .. } = self.cluster.control.plane else {
            return;
        };
        let silence = cx.now().since(self.leader_heard_at);
        if silence < heartbeat_timeout {
            cx.set_timer(MAIN, heartbeat_timeout - silence, Token::LeaderTimeout.pack());
            return;
        }
        cx.set_timer(MAIN, heartbeat_timeout, Token::LeaderTimeout.pack());
        if !self.regions.is_empty() && !cx.bug(bugs::TASKS_OUTLIVE_LEADER) {
            cx.observe(Observation::LeaderTimedOut { generation: self.generation() });
            self.cancel(&Default::default(), cx);
        }
        if let Some(mut control) = self.control.take() {
            control.close(cx);
            self.find_leader(cx);
        }
    }

    fn heartbeat_message(&self, cx: &Cx) -> Message {
        let (generation, dismissed) = (self.generation(), self.unassigned_in);
        Message::Heartbeat { generation, dismissed, sent: cx.wall_clock() }
    }

    /// Reports that tasks are still restoring, so that a slow restore is not mistaken for a stall.
    pub(crate) fn report_restore(&mut self, cx: &mut Cx) {
        let is_restoring = self.is_loading_state() || self.tasks().any(TaskRuntime::is_downloading);
        let generation = self.generation();
        if is_restoring
            && !self.regions.is_empty()
            && let Some(control) = &mut self.control
        {
            control.send(Message::Restoring { generation }, cx);
        }
    }

    /// Resends the sources' backlog status, which a new leader does not know.
    pub(crate) fn report_backlogs(&mut self, cx: &mut Cx) {
        let reports = Vec::from_iter(self.sources().filter_map(|source| {
            let is_reading = source.reads_backlog(&self.cluster)?;
            Some(Message::Backlog { generation: self.generation(), task: source.task, is_reading })
        }));
        if let Some(control) = &mut self.control {
            reports.into_iter().for_each(|report| control.send(report, cx));
        }
    }

    /// Reports the end of the input periodically, so that a new leader learns of it, too.
    pub(crate) fn report_finished_sources(&mut self, cx: &mut Cx) {
        cx.set_timer(MAIN, END_OF_INPUT_INTERVAL, Token::EndOfInput.pack());
        if !self.is_running() || self.sources().any(|source| !source.is_finished()) {
            return;
        }
        let generation = self.generation();
        let tasks = Vec::from_iter(self.sources().map(|source| source.task));
        let Some(control) = &mut self.control else { return };
        for task in tasks {
            control.send(Message::SourceFinished { generation, task }, cx);
        }
    }

    /// Reports the load of the tasks, if the scheduler is load-based.
    pub(crate) fn report_load(&mut self, cx: &mut Cx) {
        let (Some(counter), Some(control)) = (&mut self.load_stats, &mut self.control) else {
            return;
        };
        let load = counter.report(cx.now());
        control.send(Message::Load(Arc::new(load)), cx);
    }

    /// Searches for the leading coordinator, which replies to the heartbeat of a worker that has no
    /// connection to it.
    pub(crate) fn find_leader(&mut self, cx: &mut Cx) {
        self.send_heartbeat(cx);
        if !self.is_finding_leader {
            self.is_finding_leader = true;
            cx.set_timer(MAIN, RECONNECT_DELAY, Token::FindLeader.pack());
        }
    }

    /// Handles a coordinator's announcement that it leads. An existing connection to it may be half
    /// open, so a heartbeat is written to detect that.
    pub(crate) fn on_leader(&mut self, leader: NodeId, term: Term, cx: &mut Cx) {
        if term < self.term && !cx.bug(bugs::DEPOSED_LEADER_FOLLOWED) {
            return cx.probe(Probe::StaleLeaderIgnored);
        }
        let heartbeat = self.heartbeat_message(cx);
        match &mut self.control {
            Some(control) if term == self.term => return control.send(heartbeat, cx),
            Some(old) => old.close(cx),
            None => {}
        }
        (self.term, self.leader_heard_at) = (term, cx.now());
        cx.observe(Observation::Follows { term });
        self.control = Some(Link::connect(leader, cx));
    }

    /// Closes the tasks and deregisters, so that the coordinator need not wait for a timeout.
    pub(crate) fn on_shutdown(&mut self, cx: &mut Cx) {
        self.with_tasks(cx, |tasks, env| {
            tasks.iter_mut().for_each(|task| task.on_shutdown(env));
            Ok(())
        });
        if let Some(control) = &mut self.control {
            control.send(Message::Shutdown, cx);
        }
        self.cancel(&Default::default(), cx);
        self.is_shut_down = true;
    }

    /// Registers with the leader, and tells it whether the local tasks can keep running as they
    /// are.
    pub(crate) fn register(&mut self, cx: &mut Cx) {
        let (incarnation, generation) = (cx.incarnation(), self.generation());
        // The job does not count as running if it has lost a task or a connection, if its sources
        // have stopped for a savepoint, or if it has spared tasks (which kept running through a
        // regional restart). A new coordinator knows neither the savepoint nor the spared tasks.
        let running = self.is_running()
            && self.regions.iter().all(|region| {
                let stopped = region.tasks.iter().any(|task| task.runtime.has_stopped());
                let intact = region.links.is_intact() && region.links.failed_task.is_none();
                !region.is_spared() && !stopped && (intact || cx.bug(bugs::BROKEN_JOB_ADOPTED))
            });
        if self.has_broken_link() {
            cx.probe(Probe::RegisteredBroken);
        }
        if let Some(control) = &mut self.control {
            // The leader must know of a failure before it decides about the generation.
            let mut current = self.regions.iter().filter(|region| region.generation == generation);
            if let Some(task) = current.find_map(|region| region.links.failed_task) {
                let (peer, task) = (cx.me(), Some(task));
                control.send(Message::FailureReport { generation, peer, task }, cx);
            }
            control.send(Message::Register { incarnation, generation, running }, cx);
        }
    }
}
