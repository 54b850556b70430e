//! A relay: it acknowledges a producer's items and forwards them to a slow consumer.
//!
//! Protections: a bounded buffer that makes the producer wait (back-pressure), and no
//! acknowledgement for an item whose allocation failed.

use std::collections::BTreeSet;

use stormglass_sim::fault::Fault;
use stormglass_sim::node::{Event, NodeId};
use stormglass_sim::time::Span;
use stormglass_sim::world::World;

use super::{
    Cx, Log, MAIN, NamedValue, Row, Site, TestMessage, Verdict, default_spec, jitter, machines,
    no_faults, node_on,
};

const PRODUCER: NodeId = node_on(0);
const RELAY: NodeId = node_on(1);
const CONSUMER: NodeId = node_on(2);
const ITEMS: u64 = 100;
/// Size of an item in bytes.
const SIZE: u64 = 1_024;
/// Capacity of a bounded relay, in items.
const CAPACITY: usize = 10;

#[derive(Clone, Debug)]
pub(super) enum Actor {
    /// Resends all unacknowledged items periodically.
    Producer {
        unacked: BTreeSet<u64>,
    },
    Relay {
        bounded: bool,
        checks_allocation: bool,
        buffer: BTreeSet<u64>,
        forwarded: BTreeSet<u64>,
    },
    Consumer {
        received: BTreeSet<u64>,
    },
}

impl Actor {
    pub(super) fn on_event(&mut self, event: Event<TestMessage>, cx: &mut Cx<'_>) {
        match (self, event) {
            (Actor::Producer { unacked: left }, Event::Start | Event::Timer { .. }) => {
                left.iter().for_each(|item| cx.send(RELAY, TestMessage::Do(*item, 0)));
                cx.set_timer(MAIN, Span::millis(20), 0);
            }
            (
                Actor::Producer { unacked: left },
                Event::Datagram { message: TestMessage::Done(item), .. },
            ) => {
                left.remove(&item);
                cx.observe(NamedValue("taken", item));
            }
            (
                relay @ Actor::Relay { .. },
                Event::Datagram { message: TestMessage::Do(item, _), .. },
            ) => {
                relay.on_item(item, cx);
            }
            (
                Actor::Relay { buffer, forwarded: gone, .. },
                Event::Datagram { message: TestMessage::Done(item), .. },
            ) => {
                buffer.remove(&item);
                gone.insert(item);
                cx.reserve(Site::Buffer, 0, buffer.len() as u64 * SIZE);
            }
            (Actor::Relay { buffer, .. }, Event::Start | Event::Timer { .. }) => {
                if let Some(item) = buffer.first() {
                    cx.send(CONSUMER, TestMessage::Do(*item, 0));
                }
                cx.set_timer(MAIN, Span::millis(5), 0);
            }
            (
                Actor::Consumer { received: got },
                Event::Datagram { from, message: TestMessage::Do(item, _) },
            ) => {
                if got.insert(item) {
                    cx.observe(NamedValue("got", item));
                }
                cx.send(from, TestMessage::Done(item));
            }
            _ => {}
        }
    }

    fn on_item(&mut self, item: u64, cx: &mut Cx<'_>) {
        let Actor::Relay { bounded, checks_allocation: asks, buffer, forwarded: gone } = self
        else {
            return;
        };
        if !buffer.contains(&item) && !gone.contains(&item) {
            if *bounded && buffer.len() == CAPACITY {
                return;
            }
            let granted = cx.reserve(Site::Buffer, 0, (buffer.len() as u64 + 1) * SIZE);
            if granted {
                buffer.insert(item);
            } else if *asks {
                return;
            }
        }
        cx.send(PRODUCER, TestMessage::Done(item));
    }
}

fn pipeline(seed: u64, bounded: bool, checks_allocation: bool) -> World<super::Actor, Log> {
    let mut world = machines(seed, 3, default_spec);
    let actors = [
        Actor::Producer { unacked: (0..ITEMS).collect() },
        Actor::Relay {
            bounded,
            checks_allocation,
            buffer: BTreeSet::new(),
            forwarded: BTreeSet::new(),
        },
        Actor::Consumer { received: BTreeSet::new() },
    ];
    for (number, actor) in (0..).zip(actors) {
        world.boot(node_on(number), super::Actor::Relay(actor));
    }
    world
}

fn verdict(log: &Log) -> Verdict {
    let got: BTreeSet<u64> = log.numbers("got").into_iter().collect();
    let lost = log.numbers("taken").into_iter().filter(|item| !got.contains(item)).count();
    match (lost, got.len() as u64) {
        (0, ITEMS) => Verdict::Right,
        (0, _) => Verdict::Stopped,
        (lost, _) => Verdict::Wrong(format!("{lost} were taken and never came")),
    }
}

pub(super) fn rows() -> Vec<Row> {
    Vec::from([
        Row {
            name: "memory is limited",
            world: |seed, protected| pipeline(seed, protected, true),
            base_plan: no_faults,
            plan: |seed| {
                let at = jitter(seed);
                let (node, bytes, duration) = (RELAY, 20 * SIZE, Span::secs(2));
                let limit = Fault::LimitMemory { node, bytes, duration };
                Vec::from([(at, limit), (at + 100_000, Fault::Start { node })])
            },
            verdict,
            min_failures: super::SEEDS,
            may_stop: false,
        },
        Row {
            name: "memory is refused",
            world: |seed, protected| pipeline(seed, true, protected),
            base_plan: no_faults,
            plan: |seed| {
                let (node, site, count) = (RELAY, 0, 30);
                let refuse = Fault::RefuseMemory { node, site, count };
                Vec::from([(100 + jitter(seed), refuse)])
            },
            verdict,
            min_failures: super::SEEDS,
            may_stop: false,
        },
    ])
}
