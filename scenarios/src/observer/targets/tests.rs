use std::sync::Arc;

use stormglass_cluster::observation::Observation;
use stormglass_cluster::raft::{RaftPoint, Term};
use stormglass_format::scenario::Scenario;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use super::*;

/// A cluster whose state is built only from the observations of a test.
struct Cluster {
    layout: ClusterLayout,
    topology: Arc<Topology>,
    protocols: ProtocolTracker,
}

impl Cluster {
    fn observed(&mut self, by: NodeId, observation: &Observation) {
        self.protocols.on_observation(Instant::ZERO, by, observation);
    }
    fn resolve(&self, target: &Target, context: TriggerContext) -> Option<NodeId> {
        let Cluster { layout: places, topology, protocols } = self;
        TargetResolver { layout: places, topology, protocols }.resolve(target, context)
    }
}

fn new_cluster(coordinators: u16) -> Cluster {
    let text = format!(
        "name = 'x'\ntopology.name = 'word-count'\ncluster.coordinators = {coordinators}\n\
         input = {{ rate = '1k/s', words = {{ count = 10 }} }}"
    );
    let scenario = Scenario::parse(&text, "x.toml").unwrap();
    let topology = scenario.topology(&Registry::default()).unwrap();
    let protocols = ProtocolTracker::new(&topology, false);
    Cluster { layout: ClusterLayout::new(&scenario), topology, protocols }
}

/// Returns a coordinator by number. Coordinators run on the first machines.
fn coordinator(number: u16) -> NodeId {
    NodeId::new(number - 1, 1)
}

fn leads(cluster: &mut Cluster, number: u16, term: u32) {
    cluster.observed(coordinator(number), &Observation::Leads { term: Term(term) });
}

fn leader(cluster: &Cluster) -> Option<NodeId> {
    cluster.resolve(&Target::Leader, TriggerContext::default())
}

fn follower(cluster: &Cluster, number: u32) -> Option<NodeId> {
    cluster.resolve(&Target::Follower(Some(number)), TriggerContext::default())
}

#[test]
fn a_leader_leads_until_it_steps_down() {
    let mut cluster = new_cluster(3);
    assert_eq!(leader(&cluster), None);
    leads(&mut cluster, 2, 5);
    assert_eq!(leader(&cluster), Some(coordinator(2)));
    let down = Observation::Raft(RaftPoint::SteppedDown { term: Term(5) });
    cluster.observed(coordinator(3), &down);
    assert_eq!(leader(&cluster), Some(coordinator(2)), "somebody else did");
    cluster.observed(coordinator(2), &down);
    assert_eq!(leader(&cluster), None);
}

#[test]
fn the_newest_leader_counts() {
    let mut cluster = new_cluster(3);
    leads(&mut cluster, 1, 5);
    leads(&mut cluster, 3, 7);
    leads(&mut cluster, 2, 6);
    assert_eq!(leader(&cluster), Some(coordinator(3)), "an older one learns late that it leads");
    cluster.observed(coordinator(1), &Observation::Raft(RaftPoint::SteppedDown { term: Term(5) }));
    assert_eq!(leader(&cluster), Some(coordinator(3)));
}

#[test]
fn a_crashed_coordinator_does_not_lead() {
    let crash = |number| Fault::Crash { node: coordinator(number) };
    let power = |number| Fault::CrashMachine { machine: coordinator(number).machine };
    let pause = Fault::Pause { node: coordinator(2), duration: Span::secs(1) };
    for (fault, still_leads) in
        [(crash(2), false), (crash(1), true), (power(2), false), (power(3), true), (pause, true)]
    {
        let mut cluster = new_cluster(3);
        leads(&mut cluster, 2, 1);
        cluster.protocols.on_fault(Instant::ZERO, &fault);
        assert_eq!(leader(&cluster).is_some(), still_leads, "{fault:?}");
    }
    let mut cluster = new_cluster(3);
    leads(&mut cluster, 2, 1);
    let restarted =
        Observation::Raft(RaftPoint::Recovered { term: Term(1), last: Default::default() });
    cluster.observed(coordinator(2), &restarted);
    assert_eq!(leader(&cluster), None, "a new incarnation has forgotten it");
}

#[test]
fn followers_are_counted_after_the_leader() {
    let mut cluster = new_cluster(4);
    assert_eq!(follower(&cluster, 3), Some(coordinator(3)), "nobody leads: all follow");
    leads(&mut cluster, 3, 1);
    let all: Vec<_> = (1..=4).map(|number| follower(&cluster, number)).collect();
    assert_eq!(all, [4, 1, 2, 4].map(|number| Some(coordinator(number))));
    let mut alone = self::new_cluster(1);
    leads(&mut alone, 1, 1);
    assert_eq!(follower(&alone, 1), None, "the leader does not follow itself");
}

#[test]
fn target_it_is_the_process_that_fired_the_trigger() {
    let cluster = new_cluster(3);
    let context = |number| TriggerContext { reporter: Some(coordinator(number)), checkpoint: None };
    assert_eq!(cluster.resolve(&Target::Reporter, context(3)), Some(coordinator(3)));
    assert_eq!(cluster.resolve(&Target::Reporter, TriggerContext::default()), None);
    let other = Target::Other(Role::Coordinator);
    let others: Vec<_> = (1..=3).map(|number| cluster.resolve(&other, context(number))).collect();
    assert_eq!(others, [2, 3, 1].map(|number| Some(coordinator(number))));
    let alone = self::new_cluster(1);
    assert_eq!(alone.resolve(&other, context(1)), None);
    let first = cluster.layout.node(Role::Store, 1);
    assert_eq!(cluster.resolve(&Target::Other(Role::Store), context(1)), first, "it is no store");
}
