//! The supervisor process: starts the workers on its machine and restarts them when they exit, as
//! in Storm.
//!
//! A slot is a port at which a worker can run. The slots are the ports just above the supervisor's
//! own.

use alloc::sync::Arc;

use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::cluster::control::ControlPlane;
use stormglass_cluster::context::{Cx, WorkerImage};
use stormglass_cluster::message::Message;
use stormglass_cluster::probes::Probe;
use stormglass_cluster::quiet::TimerRole;
use stormglass_sim::node::{Event, Exit, Lane};
use stormglass_sim::time::{Instant, Span};

#[doc(hidden)]
pub mod bugs;

/// The supervisor's only thread.
const MAIN: Lane = Lane(0);
/// Timer tokens; every other token is the port of a worker to start.
const HEARTBEAT: u64 = 1 << 32;
const BEGIN: u64 = 2 << 32;

const _: () = assert!(HEARTBEAT > u16::MAX as u64 && BEGIN > HEARTBEAT, "no token is a port");

/// Number of worker heartbeat intervals per supervisor heartbeat. Storm's defaults are 5 s
/// (`supervisor.heartbeat.frequency.secs`) and 1 s (`worker.heartbeat.frequency.secs`).
const HEARTBEAT_RATIO: u64 = 5;

/// Number of ports above its own at which the planted bug `OTHER_WORKERS_KILLED` kills processes.
const BUG_PORT_RANGE: u16 = 64;

pub(crate) fn heartbeat_interval(cluster: &Cluster) -> Span {
    cluster.control.heartbeat_interval * HEARTBEAT_RATIO
}

/// The supervisor process: launches a worker at each of its slots, watches and restarts them.
#[derive(Clone, Debug)]
pub struct Supervisor {
    cluster: Arc<Cluster>,
    starts_at: Instant,
    /// Whether the topology was killed, so that workers are no longer launched.
    is_killed: bool,
}

impl Supervisor {
    /// Creates a supervisor that starts at `starts_at` on its own clock. A late start models a
    /// machine that joins the cluster.
    pub fn new(cluster: Arc<Cluster>, starts_at: Instant) -> Self {
        Supervisor { cluster, starts_at, is_killed: false }
    }

    pub(crate) fn timer_role(&self, token: u64) -> TimerRole {
        // An adopted worker is polled for as long as it lives.
        let is_poll = self.adopts_workers() && token != BEGIN;
        TimerRole::Heartbeat.only_if(token == HEARTBEAT || is_poll)
    }

    /// Whether workers outlive their supervisor, as in `Slot.handleRunning` of Storm 2.8.
    fn adopts_workers(&self) -> bool {
        self.cluster.control.plane == ControlPlane::Storm
    }

    /// Handles one event from the host: the start, a timer, a worker's exit or a message.
    #[inline(never)]
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        match event {
            Event::Start if cx.now() < self.starts_at => {
                cx.set_timer(MAIN, self.starts_at.since(cx.now()), BEGIN);
            }
            Event::Start | Event::Timer { token: BEGIN, .. } => self.start(cx),
            Event::Timer { token: HEARTBEAT, .. } => self.send_heartbeat(cx),
            Event::Timer { token, .. } => self.launch(token as u16, cx),
            Event::Exited { node, exit } => {
                if exit == Exit::OutOfMemory {
                    cx.probe(Probe::WorkerOutOfMemory);
                }
                self.launch_later(node.port, cx);
            }
            Event::Datagram { message: Message::Killed, .. } => self.on_topology_killed(cx),
            _ => {}
        }
    }

    /// Launches a worker in each slot. Workers left from an earlier incarnation of the supervisor
    /// are killed first, unless it adopts them.
    fn start(&mut self, cx: &mut Cx) {
        let own_port = cx.me().port;
        for port in own_port + 1..=own_port + self.cluster.slots {
            if !self.adopts_workers() {
                cx.kill(port);
            }
            self.launch(port, cx);
        }
        self.send_heartbeat(cx);
    }

    /// Kills this supervisor's workers and stops restarting them.
    fn on_topology_killed(&mut self, cx: &mut Cx) {
        self.is_killed = true;
        let (own_port, slots) = (cx.me().port, self.cluster.slots);
        let kills_all = cx.bug(bugs::OTHER_WORKERS_KILLED);
        let ports =
            if kills_all { 1..=own_port + BUG_PORT_RANGE } else { own_port + 1..=own_port + slots };
        ports.filter(|port| *port != own_port).for_each(|port| cx.kill(port));
    }

    /// Launches a worker, retrying until its slot is free. An orphaned worker may still occupy the
    /// slot, and only its parent would be notified of its exit.
    fn launch(&self, port: u16, cx: &mut Cx) {
        assert!(
            (1..=self.cluster.slots).contains(&port.wrapping_sub(cx.me().port)),
            "a worker runs in a slot of its supervisor"
        );
        if self.is_killed {
            return;
        }
        let is_occupied = !cx.launch(port, WorkerImage(self.cluster.clone()));
        let bug =
            if self.adopts_workers() { bugs::ORPHAN_NOT_WATCHED } else { bugs::SLOT_LEFT_EMPTY };
        if is_occupied && !cx.bug(bug) {
            cx.probe(Probe::SlotOccupied);
            self.launch_later(port, cx);
        }
    }

    fn launch_later(&self, port: u16, cx: &mut Cx) {
        cx.set_timer(MAIN, self.cluster.control.restart_delay, u64::from(port));
    }

    fn send_heartbeat(&self, cx: &mut Cx) {
        for coordinator in &self.cluster.coordinators {
            cx.send(*coordinator, Message::SupervisorHeartbeat { sent: cx.wall_clock() });
        }
        cx.set_timer(MAIN, heartbeat_interval(&self.cluster), HEARTBEAT);
    }
}
