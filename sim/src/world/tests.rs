//! Test harness: scripted actors that report every event as an observation and then run their
//! script.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use crate::fault::{Effect, Fault, partition};
use crate::hash::Mixer;
use crate::machine::MachineSpec;
use crate::net::NetworkSpec;
use crate::node::{
    Context, Event, Lane, MachineId, Message, Name, NodeId, Observation, Process, Protocol,
};
use crate::time::{Instant, Span};
use crate::watch::{Stamp, Watch, Watcher};
use crate::world::World;

mod breaks;
mod causality;
mod connections;
mod crashes;
mod disks;
mod faults;
mod impairments;
mod lanes;
mod machines;
mod runs;

/// A numbered message with a given wire size and lane.
#[derive(Clone, PartialEq, Eq)]
struct Numbered {
    number: u64,
    size: u64,
    lane: u16,
}

fn numbered(number: u64) -> Numbered {
    Numbered { number, size: 100, lane: 0 }
}

impl fmt::Debug for Numbered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.number)
    }
}
impl Message for Numbered {
    fn wire_size(&self) -> u64 {
        self.size
    }
    fn digest(&self, into: &mut Mixer) {
        into.pair(self.number, self.size);
    }
    fn lane(&self) -> Lane {
        Lane(self.lane)
    }
    /// Flips one of 128 bits. The lower 64 are the number; any other makes the message undecodable.
    fn corrupt(&self, bit: u64) -> Option<Numbered> {
        let bit = bit % 128;
        (bit < 64).then(|| Numbered { number: self.number ^ (1 << bit), ..self.clone() })
    }
    fn truncate(&self, by: u64) -> Option<Numbered> {
        Some(Numbered { number: 1_000 + by, ..self.clone() })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Note(String);
impl Observation for Note {
    fn digest(&self, into: &mut Mixer) {
        into.bytes(self.0.as_bytes());
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TestName {
    Odd,
    Even,
}
impl Name for TestName {
    const ALL: &'static [Self] = &[TestName::Odd, TestName::Even];
    fn index(self) -> usize {
        self as usize
    }
    fn name(self) -> &'static str {
        if self == TestName::Odd { "odd" } else { "even" }
    }
}

type Cx<'a> = &'a mut dyn Context<Actor>;
type Script = fn(&mut Actor, Lane, Event<Numbered>, Cx<'_>);

#[derive(Clone, Debug)]
struct Actor {
    script: Script,
    /// Scratch space for the script.
    memory: Vec<u64>,
}

fn actor(script: Script) -> Actor {
    Actor { script, memory: Vec::new() }
}

/// A script that does nothing.
fn quiet(_: &mut Actor, _: Lane, _: Event<Numbered>, _: Cx<'_>) {}

fn note(cx: Cx<'_>, text: impl fmt::Debug) {
    cx.observe(Note(format!("{text:?}")));
}

impl Protocol for Actor {
    type Message = Numbered;
    type Observation = Note;
    type Probe = TestName;
    type PlantedBug = TestName;
    type BuggifyPoint = TestName;
    type Site = TestName;
    type Image = Self;
}

impl Process for Actor {
    type Protocol = Self;
    fn on_event(&mut self, lane: Lane, event: Event<Numbered>, cx: Cx<'_>) {
        note(cx, &event);
        let script = self.script;
        script(self, lane, event, cx);
    }
}

/// Records all observations. Stops at the first that starts with `stop`, and yields at each that
/// starts with `pause`.
#[derive(Clone, Debug, Default)]
struct Log {
    lines: Vec<(Stamp, String)>,
    stop: Option<&'static str>,
    pause: Option<&'static str>,
}
impl Watcher<Actor> for Log {
    fn on_observation(&mut self, at: Stamp, note: &Note) -> Watch {
        self.lines.push((at, note.0.clone()));
        if self.stop.is_some_and(|text| note.0.starts_with(text)) {
            self.stop = None;
            return Watch::Stop;
        }
        if self.pause.is_some_and(|text| note.0.starts_with(text)) {
            return Watch::Yield;
        }
        Watch::Continue
    }
}

type TestWorld = World<Actor, Log>;

const A: NodeId = NodeId::new(0, 0);
const B: NodeId = NodeId::new(1, 0);
const C: NodeId = NodeId::new(2, 0);
const MA: MachineId = MachineId(0);
const MB: MachineId = MachineId(1);

fn ms(n: u64) -> Instant {
    Instant(n * 1_000_000)
}

/// A network with a fixed latency of 1 ms and no faults.
fn reliable_network() -> NetworkSpec {
    NetworkSpec::uniform(Span::millis(1), Span::millis(1))
}

/// Creates a world of three machines, with actor A on the first and actor B on the second.
fn lab_with(network: NetworkSpec, a: Script, b: Script) -> TestWorld {
    let mut lab = World::new(1, network, Log::default());
    for _ in 0..3 {
        lab.add_machine(MachineSpec::default());
    }
    lab.boot(A, actor(a));
    lab.boot(B, actor(b));
    lab
}

fn lab(a: Script, b: Script) -> TestWorld {
    lab_with(reliable_network(), a, b)
}

impl TestWorld {
    /// Returns all observations of a process, without their times.
    fn seen(&self, node: NodeId) -> Vec<&str> {
        let lines = self.watcher.lines.iter().filter(|(at, _)| at.node == node);
        lines.map(|(_, text)| text.as_str()).collect()
    }

    /// Returns the time of a process's first observation that starts with `text`.
    fn time_of(&self, node: NodeId, text: &str) -> Instant {
        let mut lines = self.watcher.lines.iter();
        let line = lines.find(|(at, line)| at.node == node && line.starts_with(text));
        line.unwrap_or_else(|| panic!("{node} never saw {text}: {:?}", self.seen(node))).0.time
    }

    /// Numbers of the messages that a process received, in order.
    fn received(&self, node: NodeId) -> Vec<u64> {
        let numbers = self
            .seen(node)
            .into_iter()
            .filter_map(|text| text.split("message: ").nth(1)?.trim_end_matches(" }").parse().ok());
        numbers.collect()
    }

    fn apply_fault(&mut self, fault: Fault) -> Effect {
        self.inject(&fault).expect("the fault fits the world")
    }

    fn cut(&mut self, from: MachineId, to: MachineId, symmetric: bool, span: Span) -> Effect {
        let shape = if symmetric { partition::symmetric } else { partition::one_way };
        self.apply_fault(Fault::Cut { links: shape(&[from], &[to]), duration: span })
    }
}

#[test]
fn a_datagram_takes_the_latency_of_its_link() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                cx.send(B, numbered(7));
                cx.send(NodeId::new(0, 9), numbered(8));
                cx.send(NodeId::new(77, 0), numbered(9));
            }
        },
        quiet,
    );
    assert_eq!(lab.run_until(ms(5)), crate::world::Ended::Idle);
    assert_eq!(lab.seen(B), ["Start", "Datagram { from: m0:0, message: 7 }"]);
    assert_eq!(lab.time_of(B, "Datagram"), ms(1));
    assert_eq!(lab.now(), ms(5));
    assert_eq!(lab.seen(A).first().map(ToString::to_string), Some("Start".to_string()));
}
