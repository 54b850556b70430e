use std::sync::Arc;

use stormglass_engine::observation::Observation;
use stormglass_engine::raft::{RaftPoint, Term};
use stormglass_format::scenario::Scenario;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use super::*;

/// A cluster of which nothing is known but what a test tells.
struct Cluster {
    places: Places,
    topology: Arc<Topology>,
    protocols: Protocols,
}

impl Cluster {
    fn observed(&mut self, by: NodeId, what: &Observation) {
        self.protocols.observed(Instant::ZERO, by, what);
    }
    fn resolve(&self, target: &Target, context: TriggerContext) -> Option<NodeId> {
        let Cluster { places, topology, protocols } = self;
        TargetResolver { places, topology, protocols }.resolve(target, context)
    }
}

fn whom(coordinators: u16) -> Cluster {
    let text = format!(
        "name = 'x'\ntopology.name = 'word-count'\ncluster.coordinators = {coordinators}\n\
         input = {{ rate = '1k/s', words = {{ count = 10 }} }}"
    );
    let scenario = Scenario::parse(&text, "x.toml").unwrap();
    let topology = scenario.topology(&Registry::default()).unwrap();
    let protocols = Protocols::new(&topology, false);
    Cluster { places: Places::new(&scenario), topology, protocols }
}

/// Coordinators have the first machines.
fn coordinator(number: u16) -> NodeId {
    NodeId::new(number - 1, 1)
}

fn leads(whom: &mut Cluster, number: u16, term: u32) {
    whom.observed(coordinator(number), &Observation::Leads { term: Term(term) });
}

fn leader(whom: &Cluster) -> Option<NodeId> {
    whom.resolve(&Target::Leader, TriggerContext::default())
}

fn follower(whom: &Cluster, number: u32) -> Option<NodeId> {
    whom.resolve(&Target::Follower(Some(number)), TriggerContext::default())
}

#[test]
fn a_leader_leads_until_it_steps_down() {
    let mut whom = whom(3);
    assert_eq!(leader(&whom), None);
    leads(&mut whom, 2, 5);
    assert_eq!(leader(&whom), Some(coordinator(2)));
    let down = Observation::Raft(RaftPoint::SteppedDown { term: Term(5) });
    whom.observed(coordinator(3), &down);
    assert_eq!(leader(&whom), Some(coordinator(2)), "somebody else did");
    whom.observed(coordinator(2), &down);
    assert_eq!(leader(&whom), None);
}

#[test]
fn the_newest_leader_counts() {
    let mut whom = whom(3);
    leads(&mut whom, 1, 5);
    leads(&mut whom, 3, 7);
    leads(&mut whom, 2, 6);
    assert_eq!(leader(&whom), Some(coordinator(3)), "an older one learns late that it leads");
    whom.observed(coordinator(1), &Observation::Raft(RaftPoint::SteppedDown { term: Term(5) }));
    assert_eq!(leader(&whom), Some(coordinator(3)));
}

#[test]
fn who_dies_does_not_lead() {
    let crash = |number| Fault::Crash { node: coordinator(number) };
    let power = |number| Fault::CrashMachine { machine: coordinator(number).machine };
    let pause = Fault::Pause { node: coordinator(2), duration: Span::secs(1) };
    for (fault, still) in
        [(crash(2), false), (crash(1), true), (power(2), false), (power(3), true), (pause, true)]
    {
        let mut whom = whom(3);
        leads(&mut whom, 2, 1);
        whom.protocols.struck(Instant::ZERO, &fault);
        assert_eq!(leader(&whom).is_some(), still, "{fault:?}");
    }
    let mut whom = whom(3);
    leads(&mut whom, 2, 1);
    let reborn =
        Observation::Raft(RaftPoint::Recovered { term: Term(1), last: Default::default() });
    whom.observed(coordinator(2), &reborn);
    assert_eq!(leader(&whom), None, "a new life has forgotten it");
}

#[test]
fn followers_are_counted_after_the_leader() {
    let mut whom = whom(4);
    assert_eq!(follower(&whom, 3), Some(coordinator(3)), "nobody leads: all follow");
    leads(&mut whom, 3, 1);
    let all: Vec<_> = (1..=4).map(|number| follower(&whom, number)).collect();
    assert_eq!(all, [4, 1, 2, 4].map(|number| Some(coordinator(number))));
    let mut alone = self::whom(1);
    leads(&mut alone, 1, 1);
    assert_eq!(follower(&alone, 1), None, "the leader does not follow itself");
}

#[test]
fn it_is_who_fired_the_trigger() {
    let whom = whom(3);
    let context = |number| TriggerContext { by: Some(coordinator(number)), checkpoint: None };
    assert_eq!(whom.resolve(&Target::It, context(3)), Some(coordinator(3)));
    assert_eq!(whom.resolve(&Target::It, TriggerContext::default()), None);
    let other = Target::Other(Role::Coordinator);
    let others: Vec<_> = (1..=3).map(|number| whom.resolve(&other, context(number))).collect();
    assert_eq!(others, [2, 3, 1].map(|number| Some(coordinator(number))));
    let alone = self::whom(1);
    assert_eq!(alone.resolve(&other, context(1)), None);
    let first = whom.places.node(Role::Store, 1);
    assert_eq!(whom.resolve(&Target::Other(Role::Store), context(1)), first, "it is no store");
}
