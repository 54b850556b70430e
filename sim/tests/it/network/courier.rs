//! A courier: a client sends two loads of numbered items to a server over datagrams. The server
//! must accept each item once, in order, and unmodified.

use stormglass_sim::hash::Mixer;
use stormglass_sim::machine::MachineSpec;
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::node::{
    Context, Event, Lane, Message, NoName, NodeId, Observation, Process, Protocol, TimerId,
};
use stormglass_sim::time::Span;
use stormglass_sim::world::World;

use super::{TimedFault, Verdict, ms, run_with_faults};

pub(crate) const CLIENT: NodeId = NodeId::new(0, 1);
pub(crate) const SERVER: NodeId = NodeId::new(1, 1);

/// Number of items per load.
const ITEMS: u64 = 20;
const LOADS: u64 = 2;
const SEND_INTERVAL: Span = Span::millis(2);
const ACK_TIMEOUT: Span = Span::millis(25);

/// Disabled protection. None of them is needed on a fault-free network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lacks {
    /// Checksum over the contents.
    Checksum,
    /// Retransmission of items that are not acknowledged in time.
    Retransmission,
    /// Ordering and deduplication by sequence number.
    Sequencing,
    /// Check of the load that an item belongs to.
    Session,
}

#[derive(Clone, Debug)]
enum Parcel {
    Item { load: u64, number: u64, value: u64, check: u64 },
    Ack { load: u64, number: u64 },
}

fn value(load: u64, number: u64) -> u64 {
    load * 1_000 + number
}

fn checksum(load: u64, number: u64, value: u64) -> u64 {
    let mut mixer = Mixer::new();
    mixer.pair(load, number);
    mixer.word(value);
    mixer.finish64()
}

impl Message for Parcel {
    fn wire_size(&self) -> u64 {
        64
    }
    fn digest(&self, into: &mut Mixer) {
        match self {
            Parcel::Item { load, number, value, .. } => {
                into.pair(*load, *number);
                into.word(*value);
            }
            Parcel::Ack { load, number } => into.pair(*load, *number),
        }
    }
    /// Corrupts only the value: the header is assumed to have its own checksum, as in UDP.
    fn corrupt(&self, bit: u64) -> Option<Parcel> {
        match self {
            Parcel::Item { load, number, value, check } => Some(Parcel::Item {
                load: *load,
                number: *number,
                value: value ^ (1 << (bit % 64)),
                check: *check,
            }),
            Parcel::Ack { .. } => None,
        }
    }
}

/// Observation type of protocols that report nothing.
#[derive(Clone, Debug)]
pub(crate) struct NoObservation;
impl Observation for NoObservation {
    fn digest(&self, _: &mut Mixer) {}
}

#[derive(Clone, Debug)]
enum Courier {
    Client { lacks: Option<Lacks>, load: u64, next: u64, unacknowledged: Vec<(u64, TimerId)> },
    Server { lacks: Option<Lacks>, load: u64, out_of_order: Vec<(u64, u64)>, accepted: Vec<u64> },
}

fn item(load: u64, number: u64) -> Parcel {
    let value = value(load, number);
    Parcel::Item { load, number, value, check: checksum(load, number, value) }
}

/// Token of the timer that sends the next item. Any other token is an item to retransmit.
const NEXT: u64 = u64::MAX;

impl Protocol for Courier {
    type Message = Parcel;
    type Observation = NoObservation;
    type Probe = NoName;
    type PlantedBug = NoName;
    type BuggifyPoint = NoName;
    type Site = NoName;
    type Image = Self;
}

impl Process for Courier {
    type Protocol = Self;

    fn on_event(&mut self, _: Lane, event: Event<Parcel>, cx: &mut dyn Context<Self>) {
        match self {
            Courier::Client { .. } => self.on_client_event(event, cx),
            Courier::Server { .. } => self.on_server_event(event, cx),
        }
    }
}

impl Courier {
    fn on_client_event(&mut self, event: Event<Parcel>, cx: &mut dyn Context<Self>) {
        let Courier::Client { lacks, load, next, unacknowledged } = self else { unreachable!() };
        match event {
            Event::Start => {
                cx.set_timer(Lane(0), SEND_INTERVAL, NEXT);
            }
            Event::Timer { token: NEXT, .. } => {
                if *next == ITEMS {
                    // A client without retransmission does not wait for acknowledgements.
                    let done = unacknowledged.is_empty() || *lacks == Some(Lacks::Retransmission);
                    if done && *load + 1 < LOADS {
                        (*load, *next) = (*load + 1, 0);
                        unacknowledged.clear();
                    }
                } else {
                    cx.send(SERVER, item(*load, *next));
                    let timer = cx.set_timer(Lane(0), ACK_TIMEOUT, *next);
                    unacknowledged.push((*next, timer));
                    *next += 1;
                }
                cx.set_timer(Lane(0), SEND_INTERVAL, NEXT);
            }
            Event::Timer { token: number, .. } if *lacks != Some(Lacks::Retransmission) => {
                let pending = unacknowledged.iter_mut().find(|(open, _)| *open == number);
                if let Some((_, timer)) = pending {
                    cx.send(SERVER, item(*load, number));
                    *timer = cx.set_timer(Lane(0), ACK_TIMEOUT, number);
                }
            }
            Event::Datagram { message: Parcel::Ack { load: acked, number }, .. }
                if acked == *load =>
            {
                for (_, timer) in unacknowledged.extract_if(.., |(open, _)| *open == number) {
                    cx.cancel_timer(timer);
                }
            }
            _ => {}
        }
    }

    fn on_server_event(&mut self, event: Event<Parcel>, cx: &mut dyn Context<Self>) {
        let Courier::Server { lacks, load, out_of_order: early, accepted: taken } = self else {
            unreachable!()
        };
        let Event::Datagram {
            from,
            message: Parcel::Item { load: item_load, number, value, check },
        } = event
        else {
            return;
        };
        let lacks = *lacks;
        if lacks != Some(Lacks::Checksum) && check != checksum(item_load, number, value) {
            return;
        }
        let session = if lacks == Some(Lacks::Session) { *load } else { item_load };
        if session > *load {
            return; // The client retransmits it until the current load is complete.
        }
        cx.send(from, Parcel::Ack { load: session, number });
        if lacks == Some(Lacks::Sequencing) {
            taken.push(value);
        } else if session == *load && early.iter().all(|(other, _)| *other != number) {
            early.push((number, value));
            let mut next = taken.len() as u64 % ITEMS;
            while let Some(at) = early.iter().position(|(other, _)| *other == next) {
                taken.push(early.swap_remove(at).1);
                next += 1;
            }
            early.retain(|(other, _)| *other > next);
        }
        *load = (taken.len() as u64 / ITEMS).min(LOADS);
    }
}

/// Runs the courier over a network without checksums.
pub(crate) fn run(seed: u64, lacks: Option<Lacks>, faults: &[TimedFault]) -> Verdict {
    run_over(NetworkSpec { checksums: false, ..NetworkSpec::default() }, seed, lacks, faults)
}

pub(crate) fn run_over(
    network: NetworkSpec,
    seed: u64,
    lacks: Option<Lacks>,
    faults: &[TimedFault],
) -> Verdict {
    let mut world = World::new(seed, network, ());
    (0..3).for_each(|_| _ = world.add_machine(MachineSpec::default()));
    world.boot(CLIENT, Courier::Client { lacks, load: 0, next: 0, unacknowledged: vec![] });
    world.boot(SERVER, Courier::Server { lacks, load: 0, out_of_order: vec![], accepted: vec![] });
    let hit = run_with_faults(&mut world, faults, ms(3_000));
    let Some(Courier::Server { accepted: taken, .. }) = world.process(SERVER) else {
        unreachable!()
    };
    let expected: Vec<u64> =
        (0..LOADS).flat_map(|load| (0..ITEMS).map(move |n| value(load, n))).collect();
    let outcome = if *taken == expected { Ok(()) } else { Err(format!("it took {taken:?}")) };
    Verdict { outcome, all_hit: hit }
}
