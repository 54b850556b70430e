//! Tests of pitfalls for first-time users: full disks, zero-length timers, simultaneous faults,
//! reboots, large messages, idle links and infinite durations.

use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_sim::fault::{Fault, Links};
use stormglass_sim::hash::Mixer;
use stormglass_sim::machine::{DiskSpec, MachineSpec};
use stormglass_sim::net::NetworkSpec;
use stormglass_sim::node::{
    Context, Event, Lane, MachineId, Message, NoName, NodeId, Observation, Process, Protocol,
};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::world::World;

const A: NodeId = NodeId::new(0, 1);
const B: NodeId = NodeId::new(1, 1);

/// A message of this size in bytes.
#[derive(Clone, Debug)]
struct Bytes(u64);
impl Message for Bytes {
    fn wire_size(&self) -> u64 {
        self.0
    }
    fn digest(&self, into: &mut Mixer) {
        into.word(self.0);
    }
}
impl Observation for Bytes {
    fn digest(&self, into: &mut Mixer) {
        into.word(self.0);
    }
}

/// Event handler of a test process. The vector collects values for the test to check.
type Script = fn(Event<Bytes>, &mut dyn Context<Actor>, &mut Vec<u64>);

#[derive(Clone, Debug)]
struct Actor {
    script: Script,
    notes: Vec<u64>,
}

impl Protocol for Actor {
    type Message = Bytes;
    type Observation = Bytes;
    type Probe = NoName;
    type PlantedBug = NoName;
    type BuggifyPoint = NoName;
    type Site = NoName;
    type Image = Self;
}
impl Process for Actor {
    type Protocol = Self;
    fn on_event(&mut self, _: Lane, event: Event<Bytes>, cx: &mut dyn Context<Self>) {
        (self.script)(event, cx, &mut self.notes);
    }
}

fn world(spec: MachineSpec, scripts: &[Script]) -> World<Actor, ()> {
    let mut world = World::new(1, NetworkSpec::default(), ());
    for (machine, script) in (0..).zip(scripts) {
        world.add_machine(spec.clone());
        world.boot(NodeId::new(machine, 1), Actor { script: *script, notes: Vec::new() });
    }
    world
}
fn notes(world: &World<Actor, ()>, node: NodeId) -> Vec<u64> {
    world.process(node).expect("it is up").notes.clone()
}
const IDLE: Script = |_, _, _| {};

#[test]
fn a_removed_file_gives_its_room_back() {
    let never_synced: Script = |event, cx, notes| fill(event, cx, notes, false);
    let synced: Script = |event, cx, notes| fill(event, cx, notes, true);
    for script in [never_synced, synced] {
        let disk = DiskSpec { capacity: 1_000, ..DiskSpec::default() };
        let mut world = world(MachineSpec { disk, ..MachineSpec::default() }, &[script]);
        world.run_until(Instant(1_000_000_000));
        assert_eq!(notes(&world, A), [1]);
    }
}

fn fill(event: Event<Bytes>, cx: &mut dyn Context<Actor>, notes: &mut Vec<u64>, synced: bool) {
    if let Event::Start = event {
        let disk = cx.blocking_disk(Lane(0));
        disk.write_at("a", 0, &[1; 1_000]).unwrap();
        if synced {
            disk.sync("a").unwrap();
            disk.sync_dir().unwrap();
        }
        disk.remove("a").unwrap();
        notes.push(u64::from(disk.write_at("b", 0, &[1; 1_000]).is_ok()));
    }
}

#[test]
fn time_that_stands_still_is_reported() {
    let timers: Script = |_, cx, _| {
        cx.set_timer(Lane(0), Span::ZERO, 0);
    };
    let posts: Script = |_, cx, _| cx.post(Lane(0), Bytes(0));
    for script in [timers, posts] {
        let mut world = world(MachineSpec::default(), &[script]);
        let run = catch_unwind(AssertUnwindSafe(|| world.run_until(Instant(1_000))));
        let text = run.expect_err("it has no end").downcast::<String>().expect("it says why");
        assert!(text.contains("livelock at 0s") && text.contains("m0:1"), "{text}");
    }
}

#[test]
fn the_last_fault_of_an_instant_counts() {
    let mut world = world(MachineSpec::default(), &[IDLE]);
    world.run_until(Instant(1_000_000));
    let (crash, start) = (Fault::Crash { node: A }, Fault::Start { node: A });
    let took_effect =
        |world: &mut World<Actor, ()>, fault| world.inject(fault).unwrap().took_effect;
    assert!(took_effect(&mut world, &crash) && took_effect(&mut world, &start));
    assert!(!took_effect(&mut world, &start), "it is about to start");
    assert!(took_effect(&mut world, &crash), "what was about to start does not");
    world.run_until(Instant(2_000_000));
    assert!(!world.is_up(A));
    assert!(took_effect(&mut world, &start));
    world.run_until(Instant(3_000_000));
    assert!(world.is_up(A));
}

#[test]
fn monotonic_clocks_begin_anew_after_a_reboot() {
    let clocks: Script = |event, cx, notes| {
        if let Event::Start = event {
            notes.extend([cx.now().nanos(), cx.elapsed().nanos()]);
        }
    };
    let mut world = world(MachineSpec::default(), &[clocks]);
    world.run_until(Instant(5_000));
    world.inject(&Fault::CrashMachine { machine: MachineId(0) }).unwrap();
    world.inject(&Fault::StartMachine { machine: MachineId(0) }).unwrap();
    world.run_until(Instant(6_000));
    assert_eq!(notes(&world, A), [0, 5_000]);
}

#[test]
fn packets_of_a_message_overlap_on_the_two_nics() {
    let sender: Script = |event, cx, _| {
        if let Event::Start = event {
            let conn = cx.connect(B);
            cx.write(conn, Bytes(1_000_000)).unwrap();
            cx.send(B, Bytes(1_000_000));
        }
    };
    let receiver: Script = |event, cx, notes| {
        if let Event::Received { .. } | Event::Datagram { .. } = event {
            notes.push(cx.now().nanos());
        }
    };
    let nic = MachineSpec { nic: Some(1_000_000), ..MachineSpec::default() };
    let mut world = world(nic, &[sender, receiver]);
    world.run_until(Instant(10_000_000_000));
    let [first, second] = notes(&world, B)[..] else { panic!("both arrive") };
    assert!((1_000_000_000..1_010_000_000).contains(&first), "{first}");
    assert!((2_000_000_000..2_010_000_000).contains(&second), "{second}");
}

#[test]
fn a_cut_hits_when_it_meets_a_packet() {
    let talks_later: Script = |event, cx, _| match event {
        Event::Start => {
            cx.set_timer(Lane(0), Span::secs(5), 0);
        }
        Event::Timer { .. } => cx.send(B, Bytes(1)),
        _ => {}
    };
    let mut world = world(MachineSpec::default(), &[talks_later, IDLE]);
    world.run_until(Instant(1_000_000_000));
    let links = Links::Pairs(vec![(MachineId(0), MachineId(1))]);
    let cut = |world: &mut World<Actor, ()>, seconds| {
        let fault = Fault::Cut { links: links.clone(), duration: Span::secs(seconds) };
        let effect = world.inject(&fault).unwrap();
        assert!(!effect.took_effect, "nothing was under way");
        effect.armed.expect("it waits for a packet")
    };
    let (short, long) = (cut(&mut world, 1), cut(&mut world, 100));
    world.run_until(Instant(3_000_000_000));
    assert_eq!((world.armed_hits(short), world.armed_hits(long)), (0, 0));
    world.run_until(Instant(9_000_000_000));
    assert_eq!(world.armed_hits(long), 1);
}

#[test]
fn an_infinite_duration_lasts_to_the_end_of_the_run() {
    let ticks: Script = |event, cx, notes| {
        if let Event::Timer { .. } = event {
            notes.push(1);
        }
        cx.set_timer(Lane(0), Span::secs(1), 0);
        cx.set_timer(Lane(0), Span(u64::MAX), 0);
    };
    let mut world = world(MachineSpec::default(), &[ticks]);
    world.run_until(Instant(2_500_000_000));
    let pause = Fault::Pause { node: A, duration: Span(u64::MAX) };
    assert!(world.inject(&pause).unwrap().took_effect);
    world.run_until(Instant(9_000_000_000));
    assert_eq!(notes(&world, A).len(), 2, "it stands still for good");
}
