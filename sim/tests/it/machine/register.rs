//! A replicated register: a client writes numbers, each complete once two of three replicas have
//! it. At the end it reads from at least two replicas.
//!
//! Protections: replicas write and sync values before they acknowledge them, catch up from their
//! peers before they serve, detect a wiped disk, and are spread over racks and zones.

use std::collections::BTreeSet;

use stormglass_sim::fault::Fault;
use stormglass_sim::machine::{Domain, MachineSpec};
use stormglass_sim::node::{DiskError, DiskOp, DiskReply, DiskTicket, Event, FileName, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;
use stormglass_sim::world::World;

use super::{
    Cx, Log, MAIN, NamedValue, Plan, Row, TestMessage, Verdict, jitter, machine, machines,
    no_faults, node_on,
};

const REPLICAS: [NodeId; 3] = [node_on(0), node_on(1), node_on(2)];
const CLIENT: NodeId = node_on(3);
/// Number of writes, at most one per millisecond.
const WRITES: u64 = 30;
/// Time of the read, on the client's clock.
const READ_AT: Span = Span::millis(400);
/// Request tag of the client's read. A replica that catches up uses `LEARN`.
const READ: u64 = 1;
const LEARN: u64 = 2;

/// Durability of a value at the time a replica acknowledges it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Durability {
    InMemory,
    Written,
    Synced,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Config {
    durability: Durability,
    /// Condition under which a replica catches up from its peers before it serves.
    catch_up: CatchUp,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum CatchUp {
    Never,
    /// After every restart.
    Always,
    /// After a restart with an empty disk.
    Wiped,
}

#[derive(Clone, Debug)]
pub(super) enum Actor {
    Replica(Replica),
    Client { done: u64, acks: BTreeSet<NodeId>, read: Vec<(NodeId, u64)>, finished: bool },
}

#[derive(Clone, Debug)]
pub(super) struct Replica {
    config: Config,
    value: u64,
    is_serving: bool,
    learned: BTreeSet<NodeId>,
    /// Writes to acknowledge when their disk operation completes.
    pending_acks: Vec<(DiskTicket, u64)>,
}

impl Actor {
    pub(super) fn on_event(&mut self, event: Event<TestMessage>, cx: &mut Cx<'_>) {
        match self {
            Actor::Replica(replica) => replica.on_event(event, cx),
            client => client.client(event, cx),
        }
    }

    fn client(&mut self, event: Event<TestMessage>, cx: &mut Cx<'_>) {
        let Actor::Client { done, acks: had, read, finished: over } = self else { return };
        match event {
            Event::Datagram { from, message: TestMessage::Done(number) } if number == *done + 1 => {
                had.insert(from);
                if had.len() == 2 {
                    had.clear();
                    *done = number;
                    cx.observe(NamedValue("done", number));
                }
            }
            Event::Datagram { from, message: TestMessage::Answer(value, READ) } => {
                read.push((from, value));
            }
            Event::Start | Event::Timer { .. } => {
                let reads = cx.now().nanos() >= READ_AT.as_nanos();
                let known: BTreeSet<NodeId> = read.iter().map(|(node, _)| *node).collect();
                if known.len() >= 2 && !*over {
                    *over = true;
                    let value = read.iter().map(|(_, value)| *value).max().unwrap_or(0);
                    cx.observe(NamedValue("read", value));
                }
                for node in REPLICAS {
                    if reads && !*over {
                        cx.send(node, TestMessage::Ask(READ));
                    } else if !reads && *done < WRITES {
                        cx.send(node, TestMessage::Do(*done + 1, 0));
                    }
                }
                let pause = if reads { Span::millis(20) } else { Span::millis(1) };
                cx.set_timer(MAIN, pause, 0);
            }
            _ => {}
        }
    }
}

fn file() -> FileName {
    FileName::from("value")
}

impl Replica {
    fn on_event(&mut self, event: Event<TestMessage>, cx: &mut Cx<'_>) {
        match event {
            Event::Start if self.config.durability == Durability::InMemory => {
                self.on_loaded(true, cx)
            }
            Event::Start => drop(cx.disk(MAIN, DiskOp::Read { file: file() })),
            Event::Disk { result: Ok(DiskReply::Data(data)), .. } => {
                self.value = u64::from_le_bytes(data.bytes().try_into().unwrap_or_default());
                self.on_loaded(false, cx);
            }
            Event::Disk { result: Err(DiskError::NotFound), .. } => self.on_loaded(true, cx),
            Event::Disk { ticket, result: Ok(_) } => {
                let done = self.pending_acks.iter().filter(|(awaited, _)| *awaited == ticket);
                done.for_each(|(_, number)| cx.send(CLIENT, TestMessage::Done(*number)));
                self.pending_acks.retain(|(awaited, _)| *awaited != ticket);
            }
            Event::Timer { .. } => self.learn(cx),
            Event::Datagram { from, message: TestMessage::Answer(value, LEARN) } => {
                self.value = self.value.max(value);
                self.learned.insert(from);
                self.is_serving |= self.learned.len() == 2;
            }
            Event::Datagram { message: TestMessage::Do(number, _), .. } if self.is_serving => {
                self.put(number, cx);
            }
            Event::Datagram { from, message: TestMessage::Ask(tag) } if self.is_serving => {
                cx.send(from, TestMessage::Answer(self.value, tag));
            }
            _ => {}
        }
    }

    /// Starts serving or catching up, once the disk has been read.
    fn on_loaded(&mut self, empty: bool, cx: &mut Cx<'_>) {
        self.is_serving = cx.incarnation() == 1
            || match self.config.catch_up {
                CatchUp::Never => true,
                CatchUp::Always => false,
                CatchUp::Wiped => !empty,
            };
        self.learn(cx);
    }

    /// Requests the peers' values, and retries until the replica is serving.
    fn learn(&mut self, cx: &mut Cx<'_>) {
        if !self.is_serving {
            let me = cx.me();
            let others = REPLICAS.into_iter().filter(|node| *node != me);
            others.for_each(|node| cx.send(node, TestMessage::Ask(LEARN)));
            cx.set_timer(MAIN, Span::millis(5), 0);
        }
    }

    fn put(&mut self, number: u64, cx: &mut Cx<'_>) {
        self.value = self.value.max(number);
        if self.config.durability == Durability::InMemory {
            return cx.send(CLIENT, TestMessage::Done(number));
        }
        let data = Payload::new(self.value.to_le_bytes());
        let mut last = cx.disk(MAIN, DiskOp::Write { file: file(), data });
        if self.config.durability == Durability::Synced {
            cx.disk(MAIN, DiskOp::Sync { file: file() });
            last = cx.disk(MAIN, DiskOp::SyncDir);
        }
        self.pending_acks.push((last, number));
    }
}

fn cluster(seed: u64, config: Config, spread: bool) -> World<super::Actor, Log> {
    // The client is always in a rack and zone of its own.
    let place = |number: u16| if number == 3 { 9 } else { number * u16::from(spread) };
    let spec = |number| {
        let (rack, zone) = (place(number), place(number));
        MachineSpec { rack, zone, ..MachineSpec::default() }
    };
    let mut world = machines(seed, 4, spec);
    for node in REPLICAS {
        let (learned, due) = (BTreeSet::new(), Vec::new());
        let replica = Replica { config, value: 0, is_serving: false, learned, pending_acks: due };
        world.boot(node, super::Actor::Register(Actor::Replica(replica)));
    }
    let (had, read) = (BTreeSet::new(), Vec::new());
    let client = Actor::Client { done: 0, acks: had, read, finished: false };
    world.boot(CLIENT, super::Actor::Register(client));
    world
}

fn verdict(log: &Log) -> Verdict {
    let done = log.numbers("done").last().copied().unwrap_or(0);
    match log.numbers("read").first() {
        Some(value) if *value < done => Verdict::Wrong(format!("{value} is read, {done} written")),
        Some(_) => Verdict::Right,
        None => Verdict::Stopped,
    }
}

const FORGETFUL: Config = Config { durability: Durability::InMemory, catch_up: CatchUp::Never };

fn with_durability(durability: Durability) -> Config {
    Config { durability, ..FORGETFUL }
}

/// Injects a fault into all replicas at once, and restarts them 50 ms later.
fn fail_all(seed: u64, fault: fn(NodeId) -> Fault, start: fn(NodeId) -> Fault) -> Plan {
    let at = 200_000 + jitter(seed);
    let faults = REPLICAS.map(|node| (at, fault(node)));
    faults.into_iter().chain(REPLICAS.map(|node| (at + 50_000, start(node)))).collect()
}

/// Cuts the power of a rack or zone, and restores it 50 ms later.
fn power_outage(seed: u64, domain: Domain) -> Plan {
    let at = 200_000 + jitter(seed);
    let start = Fault::StartDomain { domain, stagger: Span::millis(5) };
    Vec::from([(at, Fault::CrashDomain { domain }), (at + 50_000, start)])
}

/// Takes the second replica down while the other two store the last writes, then takes the third
/// down for a long time.
fn staggered_outages(seed: u64) -> Plan {
    let (second, third) = (machine(1), machine(2));
    let at = 20_000 + jitter(seed) / 2;
    Vec::from([
        (at, Fault::CrashMachine { machine: second }),
        (250_000, Fault::CrashMachine { machine: third }),
        (251_000, Fault::StartMachine { machine: second }),
        (900_000, Fault::StartMachine { machine: third }),
    ])
}

/// Wipes and reboots the first replica during the third one's outage.
fn wipe_first(_: u64) -> Plan {
    let machine = machine(0);
    Vec::from([
        (260_000, Fault::CrashMachine { machine }),
        (261_000, Fault::WipeDisk { machine }),
        (262_000, Fault::StartMachine { machine }),
    ])
}

/// Restarts the replicas one after the other.
fn rolling_restart(seed: u64) -> Plan {
    let mut plan = Plan::new();
    for (number, node) in (0..).zip(REPLICAS) {
        let at = 200_000 + jitter(seed) + number * 40_000;
        plan.push((at, Fault::Crash { node }));
        plan.push((at + 10_000, Fault::Start { node }));
    }
    plan
}

pub(super) fn rows() -> Vec<Row> {
    let row = |name, world, plan| Row {
        name,
        world,
        base_plan: no_faults,
        plan,
        verdict,
        min_failures: super::SEEDS,
        may_stop: false,
    };
    Vec::from([
        row(
            "every process crashes",
            |seed, protected| {
                cluster(
                    seed,
                    with_durability(
                        [Durability::InMemory, Durability::Written][usize::from(protected)],
                    ),
                    true,
                )
            },
            |seed| fail_all(seed, |node| Fault::Crash { node }, |node| Fault::Start { node }),
        ),
        // Some unsynced data may survive.
        Row {
            min_failures: 5,
            ..row(
                "every machine loses power",
                |seed, protected| {
                    cluster(
                        seed,
                        with_durability(
                            [Durability::Written, Durability::Synced][usize::from(protected)],
                        ),
                        true,
                    )
                },
                |seed| {
                    let crash = |node: NodeId| Fault::CrashMachine { machine: node.machine };
                    fail_all(seed, crash, |node| Fault::StartMachine { machine: node.machine })
                },
            )
        },
        row(
            "the power of a rack fails",
            |seed, spread| cluster(seed, FORGETFUL, spread),
            |seed| power_outage(seed, Domain::Rack(0)),
        ),
        row(
            "the power of a zone fails",
            |seed, spread| cluster(seed, FORGETFUL, spread),
            |seed| power_outage(seed, Domain::Zone(0)),
        ),
        row(
            "every process is started anew, one by one",
            |seed, protected| {
                let learns = if protected { CatchUp::Always } else { CatchUp::Never };
                cluster(seed, Config { catch_up: learns, ..FORGETFUL }, true)
            },
            rolling_restart,
        ),
        Row {
            base_plan: staggered_outages,
            may_stop: true,
            ..row(
                "a disk is wiped, and its machine joins again",
                |seed, protected| {
                    let learns = if protected { CatchUp::Wiped } else { CatchUp::Never };
                    cluster(seed, Config { durability: Durability::Synced, catch_up: learns }, true)
                },
                wipe_first,
            )
        },
    ])
}
