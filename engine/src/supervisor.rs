//! The supervisor: keeps the workers of its machine alive.

use alloc::sync::Arc;

use stormglass_sim::node::{Event, Exit, Lane};
use stormglass_sim::time::{Instant, Span};

use crate::cluster::Cluster;
use crate::message::Message;
use crate::names::Probe;
use crate::planted::PlantedBug;
use crate::protocol::{Cx, WorkerOf};

const MAIN: Lane = Lane(0);
/// Timer tokens; every other token is the port of a worker to start.
const HEARTBEAT: u64 = 1 << 32;
const BEGIN: u64 = 2 << 32;

/// A supervisor sends a heartbeat when its workers have sent this many. In Storm it is one every 5
/// s (`supervisor.heartbeat.frequency.secs`) and one a second (`worker.heartbeat.frequency.secs`).
const BEATS: u64 = 5;

/// A planted bug looks for processes at this number of ports that follow its own.
const PORTS: u16 = 64;

/// Time between two heartbeats of a supervisor.
pub(crate) fn heartbeat_interval(cluster: &Cluster) -> Span {
    cluster.control.heartbeat_interval * BEATS
}

/// The supervisor process: launches a worker at each of its slots, watches and restarts them.
#[derive(Clone, Debug)]
pub struct Supervisor {
    cluster: Arc<Cluster>,
    begins: Instant,
    /// The topology was killed: its workers are not needed any more.
    killed: bool,
}

impl Supervisor {
    /// A supervisor of this cluster, from an instant of its clock on: one that comes later joins.
    pub fn new(cluster: Arc<Cluster>, begins: Instant) -> Self {
        Supervisor { cluster, begins, killed: false }
    }

    /// Reacts to one event.
    #[inline(never)]
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        match event {
            Event::Start if cx.now() < self.begins => {
                cx.set_timer(MAIN, self.begins.since(cx.now()), BEGIN);
            }
            Event::Start | Event::Timer { token: BEGIN, .. } => self.start(cx),
            Event::Timer { token: HEARTBEAT, .. } => self.heartbeat(cx),
            Event::Timer { token: port, .. } => self.launch(port as u16, cx),
            Event::Exited { node, exit } => {
                if exit == Exit::OutOfMemory {
                    cx.probe(Probe::WorkerOutOfMemory);
                }
                self.launch_later(node.port, cx);
            }
            Event::Datagram { message: Message::Killed, .. } => self.end_workers(cx),
            _ => {}
        }
    }

    /// Workers that outlived an earlier life of this supervisor are strangers to it: it starts
    /// anew.
    fn start(&mut self, cx: &mut Cx) {
        let own = cx.me().port;
        for port in own + 1..=own + self.cluster.slots {
            cx.kill(port);
            self.launch(port, cx);
        }
        self.heartbeat(cx);
    }

    /// Ends its workers, for good.
    fn end_workers(&mut self, cx: &mut Cx) {
        self.killed = true;
        let (own, slots) = (cx.me().port, self.cluster.slots);
        let all = cx.bug(PlantedBug::OtherWorkersKilled);
        let ports = if all { 1..=own + PORTS } else { own + 1..=own + slots };
        ports.filter(|port| *port != own).for_each(|port| cx.kill(port));
    }

    /// A stranger that was just told to die may still be there, and only its own parent would hear
    /// of its end: the slot is tried again until it is free.
    fn launch(&self, port: u16, cx: &mut Cx) {
        if self.killed {
            return;
        }
        let taken = !cx.launch(port, WorkerOf(self.cluster.clone()));
        if taken && !cx.bug(PlantedBug::SlotLeftEmpty) {
            self.launch_later(port, cx);
        }
    }

    fn launch_later(&self, port: u16, cx: &mut Cx) {
        cx.set_timer(MAIN, self.cluster.control.restart_delay, u64::from(port));
    }

    fn heartbeat(&self, cx: &mut Cx) {
        for coordinator in &self.cluster.coordinators {
            cx.send(*coordinator, Message::Supervising { sent: cx.wall_clock() });
        }
        cx.set_timer(MAIN, heartbeat_interval(&self.cluster), HEARTBEAT);
    }
}
