//! A feed: a source writes numbered items to connections that readers open. A reader must receive
//! every item once, in order.

use stormglass_sim::hash::Mixer;
use stormglass_sim::machine::MachineSpec;
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::node::{
    ConnId, Context, Event, Lane, Message, NoName, NodeId, Process, Protocol, WriteError,
};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::world::World;

use super::courier::NoObservation;
use super::{TimedFault, Verdict, ms, run_with_faults};

pub(crate) const SOURCE: NodeId = NodeId::new(0, 1);
pub(crate) const READER: NodeId = NodeId::new(1, 1);

const ITEMS: u64 = 60;
const SEND_INTERVAL: Span = Span::millis(5);
/// Time without a message after which a reader considers its connection dead.
const IDLE_TIMEOUT: Span = Span::millis(60);

/// Disabled protection. None of them is needed until a connection breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lacks {
    /// Reconnecting after the connection is closed.
    Reconnection,
    /// Closing a connection that has been idle for too long.
    KeepAlive,
    /// Resuming after the last item received.
    Resumption,
}

#[derive(Clone, Debug)]
enum FeedMessage {
    Subscribe(u64),
    Item(u64),
    /// Sent when there is no new item.
    Heartbeat,
}

impl Message for FeedMessage {
    fn wire_size(&self) -> u64 {
        64
    }
    fn digest(&self, into: &mut Mixer) {
        match self {
            FeedMessage::Subscribe(number) => into.pair(1, *number),
            FeedMessage::Item(number) => into.pair(2, *number),
            FeedMessage::Heartbeat => into.pair(3, 0),
        }
    }
}

#[derive(Clone, Debug)]
enum Feed {
    /// Holds the open connections, each with the number of its next item.
    Source {
        open: Vec<(ConnId, u64)>,
    },
    Reader {
        lacks: Option<Lacks>,
        conn: Option<ConnId>,
        last_received: Instant,
        seen: Vec<u64>,
    },
}

impl Protocol for Feed {
    type Message = FeedMessage;
    type Observation = NoObservation;
    type Probe = NoName;
    type PlantedBug = NoName;
    type BuggifyPoint = NoName;
    type Site = NoName;
    type Image = Self;
}

impl Process for Feed {
    type Protocol = Self;

    fn on_event(&mut self, _: Lane, event: Event<FeedMessage>, cx: &mut dyn Context<Self>) {
        match self {
            Feed::Source { open } => Feed::on_source_event(open, event, cx),
            Feed::Reader { .. } => self.on_reader_event(event, cx),
        }
    }
}

impl Feed {
    fn on_source_event(
        open: &mut Vec<(ConnId, u64)>,
        event: Event<FeedMessage>,
        cx: &mut dyn Context<Self>,
    ) {
        match event {
            Event::Start => {
                cx.set_timer(Lane(0), SEND_INTERVAL, 0);
            }
            Event::Received { conn, message: FeedMessage::Subscribe(number), .. } => {
                open.push((conn, number))
            }
            Event::Closed { conn, .. } => open.retain(|(other, _)| *other != conn),
            Event::Timer { .. } => {
                for (conn, next) in open.iter_mut() {
                    let line = if *next < ITEMS {
                        FeedMessage::Item(*next)
                    } else {
                        FeedMessage::Heartbeat
                    };
                    match cx.write(*conn, line) {
                        Ok(()) => *next += 1,
                        Err(WriteError::Full(_) | WriteError::Gone(_)) => {}
                    }
                }
                cx.set_timer(Lane(0), SEND_INTERVAL, 0);
            }
            _ => {}
        }
    }

    fn on_reader_event(&mut self, event: Event<FeedMessage>, cx: &mut dyn Context<Self>) {
        let Feed::Reader { lacks, conn: current, last_received: heard, seen } = self else {
            unreachable!()
        };
        match event {
            Event::Start => {
                *current = Some(cx.connect(SOURCE));
                cx.set_timer(Lane(0), IDLE_TIMEOUT, 0);
            }
            Event::Opened { conn, .. } if *current == Some(conn) => {
                let next = if *lacks == Some(Lacks::Resumption) { 0 } else { seen.len() as u64 };
                cx.write(conn, FeedMessage::Subscribe(next)).expect("it is open, and empty");
            }
            Event::Received { conn, message, .. } if *current == Some(conn) => {
                *heard = cx.now();
                if let FeedMessage::Item(number) = message {
                    seen.push(number);
                }
            }
            Event::Closed { conn, .. } if *current == Some(conn) => *current = None,
            Event::Timer { .. } => {
                let has_keepalive = *lacks != Some(Lacks::KeepAlive);
                if let Some(conn) =
                    current.filter(|_| has_keepalive && cx.now().since(*heard) > IDLE_TIMEOUT)
                    && *lacks != Some(Lacks::Reconnection)
                {
                    cx.close(conn);
                    *current = None;
                }
                if current.is_none() && *lacks != Some(Lacks::Reconnection) {
                    *current = Some(cx.connect(SOURCE));
                }
                cx.set_timer(Lane(0), IDLE_TIMEOUT, 0);
            }
            _ => {}
        }
    }
}

pub(crate) fn run(seed: u64, lacks: Option<Lacks>, faults: &[TimedFault]) -> Verdict {
    let mut world = World::new(seed, NetworkSpec::default(), ());
    (0..2).for_each(|_| _ = world.add_machine(MachineSpec::default()));
    world.boot(SOURCE, Feed::Source { open: vec![] });
    let reader = Feed::Reader { lacks, conn: None, last_received: Instant::ZERO, seen: vec![] };
    world.boot(READER, reader);
    let hit = run_with_faults(&mut world, faults, ms(5_000));
    let Some(Feed::Reader { seen, .. }) = world.process(READER) else { unreachable!() };
    let complete = seen.iter().copied().eq(0..ITEMS);
    Verdict {
        outcome: if complete { Ok(()) } else { Err(format!("it saw {seen:?}")) },
        all_hit: hit,
    }
}
