//! Faults that never heal, outside a healthy core (the liveness mode of TigerBeetle's VOPR).
//!
//! The core consists of half of the worker machines, a quorum of coordinators, the stores that
//! reads and writes need, all but one broker of each Kafka cluster, all other systems, and the
//! links between them.

use stormglass_format::plan::{Plan, PlannedFault};
use stormglass_format::scenario::{
    Action, ActionSpec, Among, FOREVER, FaultSpec, Operation, Role, Scenario, Shape, Target, Time,
    Ways,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::Between;

use crate::faults::fault::draw_fault;
use crate::faults::keyed_rng::KeyedRng;

/// Returns `count` permanent faults, or none if every machine is needed. `plan` must already
/// contain all other faults.
pub(super) fn faults(
    scenario: &Scenario,
    plan: &Plan,
    rng: &KeyedRng,
    count: u32,
    is_fail_stop: bool,
    input_duration: Span,
) -> Vec<PlannedFault> {
    if plan.permanent_faults() > 0 {
        return Vec::new();
    }
    let groups = [Among::Workers, Among::Coordinators, Among::Stores];
    let mut outsiders = groups.map(|group| outside_core(scenario, plan, group, rng)).concat();
    outsiders.extend(spare_brokers(scenario, plan, rng).into_iter().map(|broker| (None, broker)));
    let draw = |number: u32| {
        let rng = rng.child(number.into());
        let (group, target) = rng.choose("outsider", &outsiders)?;
        let actions = actions(scenario, group.filter(|_| !is_fail_stop)).into_iter();
        let specs = actions.map(|action| FaultSpec::once(Time::FaultPhase, action, target.clone()));
        let specs = Vec::from_iter(specs.filter(|spec| scenario.accepts_fault(spec)));
        Some(draw_fault(scenario, rng.choose("action", &specs)?, &rng, input_duration))
    };
    (0..count).filter_map(draw).collect()
}

/// Draws the machines of a group that the job can do without, and returns one process on each.
fn outside_core(
    scenario: &Scenario,
    plan: &Plan,
    group: Among,
    rng: &KeyedRng,
) -> Vec<(Option<Among>, Target)> {
    let role = group.role().filter(|_| group != Among::Workers).unwrap_or(Role::Worker);
    let machines = scenario.cluster.machine_count(role);
    let is_member_change = |operation: &Operation| match operation {
        Operation::Leave { .. } | Operation::Join { .. } => role == Role::Worker,
        Operation::Coordinators { .. } => role == Role::Coordinator,
        _ => false,
    };
    let needed = match role {
        _ if plan.operations.iter().any(|planned| is_member_change(&planned.operation)) => machines,
        _ if scenario.stores_input_on(role) => machines,
        Role::Worker => machines.div_ceil(2),
        _ if destroys_copy(plan, role) => machines,
        Role::Store => scenario.store.needed(machines as usize) as u32,
        _ => machines / 2 + 1,
    };
    // The core is `needed` consecutive machines from a random one on; the others are outside.
    let first: u32 = rng.sample(role.name(), &Between { min: 1, max: machines });
    let per_machine = scenario.cluster.members(role) / machines;
    let process = |index: u32| Target::Member(role, (first + index) % machines * per_machine + 1);
    (needed..machines).map(|index| (Some(group), process(index))).collect()
}

/// Draws one broker from each Kafka cluster that keeps a majority without it. These get only
/// fail-stop faults, because Kafka replaces a leader only when its heartbeats stop.
fn spare_brokers(scenario: &Scenario, plan: &Plan, rng: &KeyedRng) -> Vec<Target> {
    let (cluster, mut brokers) = (&scenario.cluster, Vec::new());
    let draw = |name: &str, count: u16| {
        let is_spare = cluster.kind_of(name) == "kafka" && count > 2;
        is_spare.then(|| rng.sample("broker", &Between { min: 1, max: u32::from(count) }))
    };
    let of_input = draw(Role::Broker.name(), cluster.brokers);
    brokers.extend(of_input.map(|number| Target::Member(Role::Broker, number)));
    for (name, service) in cluster.named_services() {
        brokers.extend(
            draw(name, service.nodes).map(|node| Target::Service(name.clone(), Some(node))),
        );
    }
    brokers.retain(|broker| broker.role().is_some_and(|role| !destroys_copy(plan, role)));
    brokers
}

/// Whether a fault of the plan may destroy durable data of this role.
fn destroys_copy(plan: &Plan, role: Role) -> bool {
    let mut destructive = plan.faults.iter().filter(|fault| fault.action.destroys());
    destructive.any(|fault| fault.target.role().is_none_or(|other| other == role))
}

/// Returns the permanent actions: fail-stop faults and, if `among` is set, also partial failures
/// such as one-way cuts.
fn actions(scenario: &Scenario, among: Option<Among>) -> Vec<ActionSpec> {
    let duration = Between::just(FOREVER);
    let mut actions: Vec<ActionSpec> = vec![
        Action::Crash { down: Some(duration) },
        Action::CrashMachine { down: duration, leaves: None },
        Action::Pause { duration },
        Action::Isolate { duration, ways: Ways::Both },
    ];
    let Some(among) = among else { return actions };
    actions.extend([
        Action::Isolate { duration, ways: Ways::In },
        Action::Isolate { duration, ways: Ways::Out },
        Action::Partition { shape: Shape::Isolate, among, duration, deal: Between::just(0) },
        Action::StallDisk { duration },
    ]);
    // A coordinator that forgets its vote would exceed the budget.
    if among != Among::Coordinators {
        actions.push(Action::LoseDisk { duration });
    }
    for to in scenario.cluster.roles().into_iter().map(Target::Any) {
        for symmetric in [true, false] {
            actions.push(Action::Cut { to: to.clone(), duration, symmetric });
        }
    }
    actions
}
