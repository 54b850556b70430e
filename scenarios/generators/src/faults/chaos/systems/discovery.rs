//! The systems that a job uses, each with the steps of its protocol.
//!
//! A step is an event or a phase on which a fault can trigger.

use stormglass_api::topology::{Component, ComponentKind, ServiceBinding, Topology};
use stormglass_cluster::connector::BoundConnector;
use stormglass_format::scenario::EventKind::{
    Fenced, FileRenamed, FileSynced, FileWritten, MessageSent, PreCommitted, Published, Refused,
};
use stormglass_format::scenario::{
    EventKind, EventTriggerSpec, Phase, ProtocolKind, RecoveryMechanism, Role, Scenario, Target,
    TriggerEvent,
};
use stormglass_sim::units::{Between, Text};

use crate::faults::chaos::trigger_points;

const LOW_WEIGHT: u64 = 1;
/// Weight of a system that holds the output or the state of most jobs.
const MIDDLE_WEIGHT: u64 = 3;
/// Weight of a system that few jobs have.
const HIGH_WEIGHT: u64 = 9;

/// The workers, the coordinators, the stores, or a service.
pub(super) struct System {
    /// The weight of the system as a target of faults, relative to the others.
    pub(super) weight: u64,
    pub(super) role: Role,
    /// A target that matches any of its processes.
    pub(super) any: Target,
    pub(super) members: Vec<Target>,
    /// Processes of other systems that talk to it.
    pub(super) peers: Vec<Target>,
    pub(super) steps: Vec<TriggerEvent>,
}

impl System {
    fn new(any: Target, scenario: &Scenario) -> System {
        let role = any.role().expect("a system has a role");
        let members = scenario.cluster.candidates(&any, None);
        System { weight: LOW_WEIGHT, role, any, members, peers: Vec::new(), steps: Vec::new() }
    }

    pub(super) fn is_service(&self) -> bool {
        !matches!(self.role, Role::Worker | Role::Coordinator)
    }

    /// Returns a trigger for the first occurrence of `step`. If this system reports the event, only
    /// its own reports count.
    pub(super) fn trigger(&self, step: TriggerEvent) -> EventTriggerSpec {
        let mut on = EventTriggerSpec::new(step, Between::just(1));
        if matches!(step, TriggerEvent::Observed(event) if self.reports(event)) {
            on.reporter = Some(self.any.clone());
        }
        on
    }

    /// Returns the processes that perform a step, or all members if that is unknown.
    pub(super) fn actors(&self, on: &EventTriggerSpec) -> Vec<Target> {
        let mut actors = Vec::new();
        if on.is_phase() && !self.is_service() {
            let participants = trigger_points::participants(on).into_iter();
            actors.extend(
                participants.filter(|(role, _)| *role == self.role).map(|(_, actor)| actor),
            );
            actors.retain(|actor| self.members.len() > 1 || *actor != Target::Follower(None));
        } else if on.reporter.is_some() {
            actors.push(Target::Reporter);
        }
        if actors.is_empty() { self.members.clone() } else { actors }
    }

    /// Whether the processes of this system can report an event.
    fn reports(&self, event: EventKind) -> bool {
        match event.role() {
            None => true,
            // In events, `Broker` stands for any service.
            Some(Role::Broker) => self.is_service(),
            Some(role) => role == self.role,
        }
    }

    fn add_step(&mut self, step: TriggerEvent) {
        if !self.steps.contains(&step) {
            self.steps.push(step);
        }
    }

    fn add_events(&mut self, events: &[EventKind]) {
        events.iter().for_each(|event| self.add_step(TriggerEvent::Observed(*event)));
    }

    /// Adds the phases in which a process of `role` participates.
    fn add_phases(&mut self, role: Role, scenario: &Scenario) {
        let involves_role = |phase: &Phase| {
            let participants = trigger_points::participants(&EventTriggerSpec::phase(*phase));
            // Coordinators get only the leadership phases, and other roles only the remaining ones.
            (phase.protocol() == ProtocolKind::Leadership) == (role == Role::Coordinator)
                && participants.iter().any(|(participant, _)| *participant == role)
        };
        for phase in trigger_points::phases(scenario).into_iter().filter(involves_role) {
            self.add_step(TriggerEvent::Entered(phase));
        }
    }
}

/// Returns the systems that hold the input, the state or the output.
pub(super) fn services(scenario: &Scenario, topology: &Topology) -> Vec<System> {
    let bound = topology.services().iter();
    let used = bound.filter_map(|binding| service(binding, scenario, topology));
    used.chain(stores(scenario)).chain(writers(scenario)).collect()
}

/// Returns the components that a fault can name. An upgrade may rename any of them.
pub(super) fn stable_components<'a>(
    scenario: &Scenario,
    topology: &'a Topology,
) -> &'a [Component] {
    let is_upgraded = scenario.operations.iter().any(|spec| spec.operation.is_upgrade());
    if is_upgraded { &[] } else { topology.components() }
}

/// Returns the events that processes of `role` report in this job.
fn events_of(role: Role, scenario: &Scenario) -> Vec<EventKind> {
    let mut events = trigger_points::events(scenario);
    // Of the steps of all recovery mechanisms, keep only those of the mechanism in use.
    events.retain(|event| {
        RecoveryMechanism::ALL.iter().all(|mechanism| !mechanism.steps().contains(event))
    });
    events.extend(scenario.recovery.steps());
    events.retain(|event| event.role() == Some(role));
    events
}

pub(super) fn workers(scenario: &Scenario, services: &[System]) -> System {
    let mut system = System::new(Target::Any(Role::Worker), scenario);
    system.peers = vec![Target::Leader, Target::Any(Role::Supervisor)];
    system.peers.extend(services.iter().map(|service| service.any.clone()));
    system.add_events(scenario.recovery.steps());
    system.add_events(&events_of(Role::Worker, scenario));
    system.add_events(&[MessageSent]);
    system.add_phases(Role::Worker, scenario);
    system
}

pub(super) fn coordinators(scenario: &Scenario) -> System {
    let mut system = System::new(Target::Any(Role::Coordinator), scenario);
    let follower = (system.members.len() > 1).then_some(Target::Follower(Some(1)));
    system.members = Vec::from_iter([Target::Leader].into_iter().chain(follower));
    system.peers = vec![Target::Any(Role::Worker), Target::Any(Role::Store)];
    system.add_events(&events_of(Role::Coordinator, scenario));
    if scenario.cluster.clients > 0 {
        system.add_events(&events_of(Role::Client, scenario));
    }
    system.add_events(&[FileWritten, FileSynced, MessageSent]);
    system.add_phases(Role::Coordinator, scenario);
    system
}

fn stores(scenario: &Scenario) -> Option<System> {
    let holds_state = scenario.recovery.steps().contains(&EventKind::CheckpointAcked);
    let holds_input = scenario.stores_input_on(Role::Store);
    let mut system = System::new(Target::Any(Role::Store), scenario);
    system.weight = MIDDLE_WEIGHT * system.members.len().min(2) as u64;
    system.peers = vec![Target::Any(Role::Worker), Target::Leader];
    system.add_events(&[FileWritten, FileRenamed, FileSynced, MessageSent, Fenced, Refused]);
    system.add_phases(Role::Store, scenario);
    (holds_state || holds_input).then_some(system)
}

fn writers(scenario: &Scenario) -> Option<System> {
    let mut system = System::new(Target::Any(Role::Writer), scenario);
    system.weight = HIGH_WEIGHT;
    system.peers = vec![Target::Any(Role::Broker), Target::Any(Role::Store)];
    system.add_events(&[MessageSent]);
    (!system.members.is_empty()).then_some(system)
}

/// Returns the system of a service, or `None` if no component uses it.
fn service(binding: &ServiceBinding, scenario: &Scenario, topology: &Topology) -> Option<System> {
    let id = topology.find_service(&binding.name);
    let is_client = |component: &&Component| component.service == id;
    topology.components().iter().find(is_client)?;
    let any = Target::parse(&binding.name).expect("the name of a service is a target");
    let mut system = System::new(any, scenario);
    system.weight = service_weight(&system, scenario);
    let client = stable_components(scenario, topology).iter().find(is_client);
    let worker = client.map(|client| Target::WorkerOf(client.name.to_string()));
    system.peers = vec![worker.unwrap_or(Target::Any(Role::Worker)), Target::Leader];
    for step in binding.connector().steps() {
        system.add_events(&[EventKind::from(*step)]);
    }
    if binding.is_fenced {
        system.add_events(&[Fenced, Refused]);
    }
    let commits = |sink: &Component| match sink.kind {
        ComponentKind::Sink(delivery) => delivery.is_transactional(),
        _ => false,
    };
    if scenario.recovery.takes_checkpoints() && topology.sinks().filter(is_client).any(commits) {
        system.add_events(&[PreCommitted, Published]);
    }
    let holds_output = topology.sinks().any(|sink| is_client(&sink));
    system.add_phases(if holds_output { Role::SinkSystem } else { Role::Broker }, scenario);
    Some(system)
}

fn service_weight(system: &System, scenario: &Scenario) -> u64 {
    match system.role {
        _ if system.members.len() > 1 => HIGH_WEIGHT,
        Role::Broker if !scenario.cluster.is_kafka(Role::Broker) => HIGH_WEIGHT,
        // With acking, the broker also holds the offsets.
        Role::Broker if scenario.recovery.uses_acking() => MIDDLE_WEIGHT,
        Role::Broker => LOW_WEIGHT,
        Role::SinkSystem if scenario.cluster.is_kafka(Role::SinkSystem) => MIDDLE_WEIGHT,
        _ => HIGH_WEIGHT,
    }
}
