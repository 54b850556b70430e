//! A sum: a worker sends its numbers one by one, from the first in each incarnation, and a
//! collector adds them up.
//!
//! Protection: each message carries the incarnation, and only numbers of one incarnation are
//! summed.

use stormglass_sim::fault::Fault;
use stormglass_sim::node::{Event, NodeId};
use stormglass_sim::time::Span;
use stormglass_sim::world::World;

use super::{
    Cx, Log, MAIN, NamedValue, Row, TestMessage, Verdict, default_spec, jitter, machines,
    no_faults, node_on,
};

const WORKER: NodeId = node_on(0);
const COLLECTOR: NodeId = node_on(1);
/// Exclusive upper bound of the numbers sent.
const NUMBERS: u64 = 20;

#[derive(Clone, Debug)]
pub(super) enum Actor {
    Worker { next: u64 },
    Collector { per_incarnation: bool, incarnation: u64, sum: u64 },
}

impl Actor {
    pub(super) fn on_event(&mut self, event: Event<TestMessage>, cx: &mut Cx<'_>) {
        let incarnation = u64::from(cx.incarnation());
        match (self, event) {
            (Actor::Worker { next }, Event::Start | Event::Timer { .. }) if *next < NUMBERS => {
                cx.send(COLLECTOR, TestMessage::Do(*next, incarnation));
                *next += 1;
                cx.set_timer(MAIN, Span::millis(1), 0);
            }
            (
                Actor::Collector { per_incarnation, incarnation, sum },
                Event::Datagram { message: TestMessage::Do(number, sender), .. },
            ) => {
                if *per_incarnation && sender > *incarnation {
                    (*incarnation, *sum) = (sender, 0);
                }
                if !*per_incarnation || sender == *incarnation {
                    *sum += number;
                }
                if number + 1 == NUMBERS {
                    cx.observe(NamedValue("total", *sum));
                }
            }
            _ => {}
        }
    }
}

fn pair(seed: u64, protected: bool) -> World<super::Actor, Log> {
    let mut world = machines(seed, 2, default_spec);
    let collector = Actor::Collector { per_incarnation: protected, incarnation: 0, sum: 0 };
    for (node, actor) in [(WORKER, Actor::Worker { next: 0 }), (COLLECTOR, collector)] {
        world.boot(node, super::Actor::Total(actor));
    }
    world
}

fn verdict(log: &Log) -> Verdict {
    match log.numbers("total").last() {
        None => Verdict::Stopped,
        Some(total) if *total == NUMBERS * (NUMBERS - 1) / 2 => Verdict::Right,
        Some(total) => Verdict::Wrong(format!("{total} in all")),
    }
}

pub(super) fn rows() -> Vec<Row> {
    Vec::from([Row {
        name: "a worker dies again and again",
        world: pair,
        base_plan: no_faults,
        plan: |seed| {
            let (after, restart) = (Span::micros(1_000 + jitter(seed) / 2), Span::millis(5));
            Vec::from([(500, Fault::CrashLoop { node: WORKER, times: 3, after, restart })])
        },
        verdict,
        // The first incarnation may have sent only zero.
        min_failures: super::SEEDS - 4,
        may_stop: false,
    }])
}
