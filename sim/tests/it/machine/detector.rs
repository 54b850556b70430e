//! A failure detector: a peer sends heartbeats, and a watcher permanently declares it dead after a
//! timeout.
//!
//! Protection: the timeout is measured on the monotonic clock.

use stormglass_sim::fault::{ClockStep, Fault, Thaw};
use stormglass_sim::node::{Event, NodeId};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::world::World;

use super::{
    Cx, Log, MAIN, NamedValue, Plan, Row, TestMessage, Verdict, default_spec, jitter, machine,
    machines, no_faults, node_on,
};

const WATCHER: NodeId = node_on(0);
const PEER: NodeId = node_on(1);
/// Time without a heartbeat after which the peer is declared dead.
const TIMEOUT: Span = Span::millis(50);
const TICK: Span = Span::millis(10);

#[derive(Clone, Debug)]
pub(super) enum Actor {
    Watcher { uses_wall_clock: bool, last_heartbeat: Instant, dead: bool },
    Peer,
}

impl Actor {
    pub(super) fn on_event(&mut self, event: Event<TestMessage>, cx: &mut Cx<'_>) {
        match self {
            Actor::Peer => cx.send(WATCHER, TestMessage::Done(0)),
            Actor::Watcher { uses_wall_clock: wall, last_heartbeat: heard, dead } => {
                let now = if *wall { cx.wall_clock() } else { cx.now() };
                match event {
                    Event::Timer { .. } if now.since(*heard) > TIMEOUT && !*dead => {
                        *dead = true;
                        cx.observe(NamedValue("dead", 0));
                    }
                    Event::Timer { .. } => {}
                    _ => *heard = now,
                }
                if matches!(event, Event::Datagram { .. }) {
                    return;
                }
            }
        }
        cx.set_timer(MAIN, TICK, 0);
    }
}

fn pair(seed: u64, protected: bool) -> World<super::Actor, Log> {
    let mut world = machines(seed, 2, default_spec);
    let watcher =
        Actor::Watcher { uses_wall_clock: !protected, last_heartbeat: Instant::ZERO, dead: false };
    for (node, actor) in [(WATCHER, watcher), (PEER, Actor::Peer)] {
        world.boot(node, super::Actor::Detector(actor));
    }
    world
}

/// Verdict for runs in which the peer stays alive.
fn expect_alive(log: &Log) -> Verdict {
    match log.numbers("dead").is_empty() {
        true => Verdict::Right,
        false => Verdict::Wrong("a living peer is held for dead".into()),
    }
}

/// Crashes the peer after 100 ms.
fn crash_peer(_: u64) -> Plan {
    Vec::from([(100_000, Fault::Crash { node: PEER })])
}

fn expect_dead(log: &Log) -> Verdict {
    match log.numbers("dead").is_empty() {
        false => Verdict::Right,
        true => Verdict::Wrong("a dead peer is held for alive".into()),
    }
}

pub(super) fn rows() -> Vec<Row> {
    let (min_failures, may_stop) = (super::SEEDS, false);
    Vec::from([
        Row {
            name: "time leaps",
            world: pair,
            base_plan: no_faults,
            plan: |seed| {
                let step = ClockStep::Forward(Span::secs(1));
                Vec::from([(50_000 + jitter(seed), Fault::StepClock { machine: machine(0), step })])
            },
            verdict: expect_alive,
            // A heartbeat may arrive between the clock step and the next check.
            min_failures: min_failures / 4,
            may_stop,
        },
        Row {
            name: "time stands still",
            world: pair,
            base_plan: crash_peer,
            plan: |seed| {
                let (machine, duration) = (machine(0), Span::secs(10));
                let freeze = Fault::FreezeClock { machine, duration, then: Thaw::Resumes };
                Vec::from([(50_000 + jitter(seed), freeze)])
            },
            verdict: expect_dead,
            min_failures,
            may_stop,
        },
    ])
}
