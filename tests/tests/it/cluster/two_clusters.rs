//! Two clusters that share nothing run in one world. Faults in one leave the other's observations
//! unchanged, down to each nanosecond and each random draw.

use stormglass_cluster::observation::Observation;
use stormglass_engine::node::Node;
use stormglass_format::scenario::Role;
use stormglass_scenarios::run::Setup;
use stormglass_sim::fault::{
    Break, ClockStep, DiskFailure, Fault, Impairment, Links, MessageAction, Party, partition,
};
use stormglass_sim::hash::Mixer;
use stormglass_sim::net::{Latency, NetworkSpec};
use stormglass_sim::node::{MachineId, NodeId, Observation as _};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::{Stamp, Watch, Watcher};
use stormglass_sim::world::World;
use stormglass_tests::runs::{scenario, setup};
use stormglass_verdict::layout::ClusterLayout;

/// End of the comparison. The input lasts six seconds.
const END: Instant = Instant(20_000_000_000);

/// Watcher that hashes the observations of each cluster, with intermediate hashes to locate a
/// difference.
#[derive(Clone, Debug)]
struct ClusterDigests {
    /// First machine of the second cluster.
    border: MachineId,
    streams: [ObservationDigest; 2],
}

#[derive(Clone, Debug, Default, PartialEq)]
struct ObservationDigest {
    hasher: Mixer,
    count: u64,
    /// Time and running hash at every thousandth observation.
    marks: Vec<(Instant, u128)>,
}

impl Watcher<Node> for ClusterDigests {
    fn on_observation(&mut self, at: Stamp, observation: &Observation) -> Watch {
        let ObservationDigest { hasher: mixer, count, marks } =
            &mut self.streams[usize::from(at.node.machine >= self.border)];
        mixer.pair(at.time.0, at.node.word() | u64::from(at.incarnation) << 32);
        observation.digest(mixer);
        *count += 1;
        if *count % 1_000 == 0 {
            marks.push((at.time, mixer.finish()));
        }
        Watch::Continue
    }
}

/// Builds a world with lossy links and two identically configured clusters, each with its own
/// input.
fn world(setups: &[Setup; 2]) -> (World<Node, ClusterDigests>, [ClusterLayout; 2]) {
    let first = ClusterLayout::new(&setups[0].scenario);
    let second = ClusterLayout::new(&setups[1].scenario).with_offset(first.machines().len() as u16);
    let border = MachineId(first.machines().len() as u16);
    let network = NetworkSpec {
        latency: Latency::Uniform { min: Span::micros(100), max: Span::micros(900) },
        loss_ppm: 2_000,
        duplicate_ppm: 2_000,
        reorder_ppm: 5_000,
        reorder_extra: Span::millis(5),
        ..NetworkSpec::default()
    };
    let streams = ClusterDigests { border, streams: Default::default() };
    let mut world = World::new(11, network, streams);
    let places = [first, second];
    for (places, setup) in places.iter().zip(setups) {
        let Setup { scenario, topology, log, plan, .. } = setup;
        stormglass_scenarios::run::boot::add_to_world(
            places, scenario, topology, log, plan, &mut world,
        );
    }
    (world, places)
}

/// Runs the world with these faults and returns the digests of both clusters.
fn run_with_faults(setups: &[Setup; 2], faults: &[(Instant, Fault)]) -> [ObservationDigest; 2] {
    let (mut world, _) = world(setups);
    for (at, fault) in faults {
        world.run_until(*at);
        world.inject(fault).unwrap_or_else(|error| panic!("{fault:?}: {error}"));
    }
    world.run_until(END);
    world.watcher().streams.clone()
}

fn setups() -> [Setup; 2] {
    let settings = ["input.rate=1k/s", "input.words.count=6000", "cluster.coordinators=3"];
    let scenario = scenario("reference", &settings);
    [setup(&scenario, 1), setup(&scenario, 2)]
}

fn assert_same(one: &ObservationDigest, other: &ObservationDigest, what: &str) {
    let divergence = one.marks.iter().zip(&other.marks).find(|(one, other)| one != other);
    assert!(divergence.is_none(), "{what}: they part before {divergence:?}");
    assert!(one == other, "{what}: {} observations, and {}", one.count, other.count);
}

/// Returns one fault of each kind, all on the machines of one cluster, half a second apart.
fn faults(places: &ClusterLayout) -> Vec<(Instant, Fault)> {
    let node = |role, number| places.node(role, number).expect("the scenario has it");
    let leader = node(Role::Coordinator, 1);
    let [worker, other, broker, store, sink_system] = [
        node(Role::Worker, 1),
        node(Role::Worker, 2),
        node(Role::Broker, 1),
        node(Role::Store, 1),
        node(Role::SinkSystem, 1),
    ];
    let machine = |node: NodeId| node.machine;
    let second = Span::secs(1);
    let degrade = |links, weather| Fault::Impair { links, impairment: weather, duration: second };
    let broken = |how| Fault::Break { one: Party::Node(worker), other: Party::Node(other), how };
    let lossy = Impairment {
        extra_latency: Span::millis(5),
        loss_ppm: 50_000,
        duplicate_ppm: 50_000,
        reorder_ppm: 50_000,
        reorder_extra: Span::millis(5),
        corrupt_ppm: 50_000,
        ..Impairment::default()
    };
    let all = vec![
        Fault::Message { from: worker, to: store, nth: 3, action: MessageAction::Drop },
        Fault::Message { from: other, to: broker, nth: 1, action: MessageAction::LoseReply },
        degrade(Links::one(machine(worker), machine(other)), Impairment::slow(Span::millis(20))),
        degrade(Links::Of(machine(broker)), lossy),
        degrade(Links::From(machine(other)), Impairment::clog()),
        Fault::SlowNic { machine: machine(store), speed: 50_000, duration: second },
        broken(Break::Reset),
        broken(Break::Silent),
        Fault::Crash { node: worker },
        Fault::Cut {
            links: partition::isolate(machine(other), &places.other_machines(machine(other))),
            duration: second,
        },
        Fault::Heal { links: Links::Of(machine(other)) },
        Fault::Pause { node: leader, duration: second },
        Fault::SlowDisk { machine: machine(store), factor: 100, duration: second },
        Fault::StallDisk { machine: machine(leader), duration: second },
        Fault::FailDisk {
            machine: machine(store),
            kind: DiskFailure::Syncs,
            prefix: "".into(),
            count: 2,
            within: None,
        },
        Fault::SlowCpu { machine: machine(other), factor_percent: 400, duration: second },
        Fault::StepClock { machine: machine(worker), step: ClockStep::Back(second) },
        Fault::DriftClock { machine: machine(other), ppm: 100_000, duration: second },
        Fault::CrashMachine { machine: machine(sink_system) },
        Fault::StartMachine { machine: machine(sink_system) },
        Fault::CrashMachine { machine: machine(leader) },
        Fault::StartMachine { machine: machine(leader) },
    ];
    let at = (1..).map(|number| Instant(500_000_000 * number));
    at.zip(all).collect()
}

#[test]
#[ignore = "slow: many or long runs"]
fn faults_in_one_cluster_do_not_affect_the_other() {
    let setups = setups();
    let places = world(&setups).1;
    let baseline = run_with_faults(&setups, &[]);
    assert!(baseline.iter().all(|stream| stream.count > 20_000), "{baseline:?}");
    for (faulty, healthy) in [(0, 1), (1, 0)] {
        let faults = faults(&places[faulty]);
        let all = run_with_faults(&setups, &faults);
        assert_same(&all[healthy], &baseline[healthy], "with all faults");
        assert!(all[faulty] != baseline[faulty], "the faults do nothing");
        // Omitting a fault changes the history of the faulty cluster only.
        for (number, fault) in faults.iter().enumerate() {
            let fewer = [&faults[..number], &faults[number + 1..]].concat();
            let fewer = run_with_faults(&setups, &fewer);
            assert_same(&fewer[healthy], &baseline[healthy], &format!("without {fault:?}"));
        }
    }
}

/// Control for the comparison: a fault does change the digest of the cluster that it hits.
#[test]
fn a_fault_changes_only_its_own_cluster() {
    let setups = setups();
    let places = world(&setups).1;
    let baseline = run_with_faults(&setups, &[]);
    for (faulty, places) in places.iter().enumerate() {
        let node = places.node(Role::Worker, 1).expect("there is one");
        let crash = run_with_faults(&setups, &[(Instant(2_000_000_000), Fault::Crash { node })]);
        assert!(crash[faulty] != baseline[faulty]);
        assert_same(&crash[1 - faulty], &baseline[1 - faulty], "the other is spared");
    }
    // Cutting the unused links between the clusters affects neither.
    let [one, other] = places.map(|places| places.machines().collect::<Vec<_>>());
    let links = partition::symmetric(&one, &other);
    let cut = Fault::Cut { links, duration: Span::secs(8) };
    let apart = run_with_faults(&setups, &[(Instant(2_000_000_000), cut)]);
    assert!(apart == baseline);
}
