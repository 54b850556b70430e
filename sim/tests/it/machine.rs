//! Tests of process, machine, failure-domain, clock and memory faults, each against a small
//! protocol with an optional protection. Without the protection, the outcome is wrong under the
//! fault and correct without it. With the protection, the outcome is correct or the protocol stops.
//!
//! Each fault mechanism has one row, and every row runs over the same seeds.

use std::collections::BTreeSet;

use stormglass_sim::fault::Fault;
use stormglass_sim::hash::Mixer;
use stormglass_sim::machine::MachineSpec;
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::node::{
    Context, Event, Lane, MachineId, Message, Name, NoName, NodeId, Observation, Process, Protocol,
};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::{Stamp, Watch, Watcher};
use stormglass_sim::world::World;

mod detector;
mod lease;
mod register;
mod relay;
mod total;

const SEEDS: u64 = 20;
const MAIN: Lane = Lane(0);

/// Message shared by all test protocols.
#[derive(Clone, Copy, Debug)]
enum TestMessage {
    /// Request, with a tag that identifies it.
    Ask(u64),
    /// Reply: the value and the request's tag.
    Answer(u64, u64),
    /// Command: a number and the sender's incarnation, if relevant.
    Do(u64, u64),
    /// Acknowledgement of the command with this number.
    Done(u64),
}

impl Message for TestMessage {
    fn wire_size(&self) -> u64 {
        100
    }
    fn digest(&self, into: &mut Mixer) {
        let (TestMessage::Ask(a)
        | TestMessage::Answer(a, _)
        | TestMessage::Do(a, _)
        | TestMessage::Done(a)) = self;
        into.word(*a);
    }
}

/// Observation of a named number.
#[derive(Clone, Copy, Debug)]
struct NamedValue(&'static str, u64);

impl Observation for NamedValue {
    fn digest(&self, into: &mut Mixer) {
        into.bytes(self.0.as_bytes());
        into.word(self.1);
    }
}

/// Allocation site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Site {
    Buffer,
}

impl Name for Site {
    const ALL: &'static [Self] = &[Site::Buffer];
    fn index(self) -> usize {
        self as usize
    }
    fn name(self) -> &'static str {
        "buffer"
    }
}

/// A process of one of the protocols.
#[derive(Clone, Debug)]
enum Actor {
    Detector(detector::Actor),
    Lease(lease::Actor),
    Register(register::Actor),
    Relay(relay::Actor),
    Total(total::Actor),
}

type Cx<'a> = dyn Context<Actor> + 'a;

impl Protocol for Actor {
    type Message = TestMessage;
    type Observation = NamedValue;
    type Probe = NoName;
    type PlantedBug = NoName;
    type BuggifyPoint = NoName;
    type Site = Site;
    type Image = Self;
}

impl Process for Actor {
    type Protocol = Self;

    fn on_event(&mut self, _: Lane, event: Event<TestMessage>, cx: &mut Cx<'_>) {
        match self {
            Actor::Detector(actor) => actor.on_event(event, cx),
            Actor::Lease(actor) => actor.on_event(event, cx),
            Actor::Register(actor) => actor.on_event(event, cx),
            Actor::Relay(actor) => actor.on_event(event, cx),
            Actor::Total(actor) => actor.on_event(event, cx),
        }
    }
}

/// All observations, in order.
#[derive(Clone, Debug, Default)]
struct Log(Vec<(Instant, NamedValue)>);

impl Watcher<Actor> for Log {
    fn on_observation(&mut self, at: Stamp, value: &NamedValue) -> Watch {
        self.0.push((at.time, *value));
        Watch::Continue
    }
}

impl Log {
    fn numbers(&self, name: &str) -> Vec<u64> {
        let of_name = self.0.iter().filter(|(_, told)| told.0 == name);
        of_name.map(|(_, told)| told.1).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    Right,
    /// Some output is missing, but none is wrong.
    Stopped,
    Wrong(String),
}

/// Faults with their injection times in microseconds.
type Plan = Vec<(u64, Fault)>;

/// Test case: a fault mechanism and a protocol with a protection against it.
struct Row {
    name: &'static str,
    /// Builds the initial world from a seed, with or without the protection.
    world: fn(u64, bool) -> World<Actor, Log>,
    /// Faults injected in every run, including the control run.
    base_plan: fn(u64) -> Plan,
    /// Faults under test.
    plan: fn(u64) -> Plan,
    verdict: fn(&Log) -> Verdict,
    /// Minimum number of seeds in which the unprotected protocol must go wrong.
    min_failures: u64,
    /// Whether a protected run may stop without a result.
    may_stop: bool,
}

impl Row {
    fn run(&self, seed: u64, protected: bool, disturbed: bool) -> Verdict {
        let mut world = (self.world)(seed, protected);
        let mut plan = (self.base_plan)(seed);
        if disturbed {
            plan.extend((self.plan)(seed));
        }
        plan.sort_by_key(|(at, _)| *at);
        for (at, fault) in &plan {
            world.run_until(us(*at));
            world.inject(fault).unwrap_or_else(|error| panic!("{}: {fault:?}: {error}", self.name));
        }
        world.run_until(us(2_000_000));
        (self.verdict)(world.watcher())
    }

    fn check(&self) {
        let mut failures = 0;
        for seed in 0..SEEDS {
            let control = self.run(seed, false, false);
            assert_eq!(control, Verdict::Right, "{}: undisturbed, seed {seed}", self.name);
            failures += u64::from(matches!(self.run(seed, false, true), Verdict::Wrong(_)));
            let protected = self.run(seed, true, true);
            let correct = protected == Verdict::Right;
            let stops = protected == Verdict::Stopped && self.may_stop;
            assert!(correct || stops, "{}: protected, seed {seed}: {protected:?}", self.name);
        }
        assert!(failures >= self.min_failures, "{}: wrong in {failures} seeds only", self.name);
    }
}

fn us(n: u64) -> Instant {
    Instant(n * 1_000)
}

/// Returns a seed-dependent offset below 20 ms, in microseconds.
fn jitter(seed: u64) -> u64 {
    seed * 7_919 % 20_000
}

fn no_faults(_: u64) -> Plan {
    Plan::new()
}

/// Builds `count` machines on a fast network, with wall clocks that start at `EPOCH`.
fn machines(seed: u64, count: u16, spec: impl Fn(u16) -> MachineSpec) -> World<Actor, Log> {
    let network = NetworkSpec::uniform(Span::micros(500), Span::micros(800));
    let mut world = World::new(seed, network, Log::default());
    for number in 0..count {
        world.add_machine(MachineSpec { wall_offset: EPOCH, ..spec(number) });
    }
    world
}

const EPOCH: Span = Span::secs(1_000);

fn default_spec(_: u16) -> MachineSpec {
    MachineSpec::default()
}

/// Returns the address of a machine's first process.
const fn node_on(machine: u16) -> NodeId {
    NodeId::new(machine, 0)
}

const fn machine(number: u16) -> MachineId {
    MachineId(number)
}

fn rows() -> Vec<Row> {
    [lease::rows(), detector::rows(), register::rows(), relay::rows(), total::rows()]
        .into_iter()
        .flatten()
        .collect()
}

macro_rules! checks {
    ($($module:ident)*) => {
        $(#[test] fn $module() {
            super::$module::rows().iter().for_each(Row::check);
        })*
    };
}

mod checks {
    use super::Row;
    checks! { lease detector register relay total }
}

#[test]
fn every_mechanism_has_a_row() {
    let kind = |fault: &Fault| {
        let text = format!("{fault:?}");
        text.split(' ').next().unwrap_or_default().to_string()
    };
    let covered: BTreeSet<String> =
        rows().iter().flat_map(|row| (row.plan)(0)).map(|(_, fault)| kind(&fault)).collect();
    let all = "Crash CrashDomain CrashLoop CrashMachine DriftClock FreezeClock LimitMemory Pause \
               RefuseMemory SetClock SlowCpu SmearClock Start StartDomain StartMachine StepClock \
               StrobeClock WipeDisk";
    assert_eq!(covered, all.split(' ').map(str::to_string).collect());
}
