//! Tests of the chaos generator `systems`.

use stormglass_format::budget::check_budget;
use stormglass_format::plan::Trigger;
use stormglass_format::scenario::{EventKind, Role, Scenario, Target, TriggerEvent};
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use super::discovery::{System, services, workers};
use crate::faults::plan;
use crate::jobs::GeneratedJob;

/// Returns the services, and then the workers.
fn systems(settings: &[&str]) -> Vec<System> {
    let text =
        "name = 'x'\ntopology.name = 'word-count'\ninput = { rate = '9/s', words.count = 9 }";
    let scenario = Scenario::parse_with(text, "x.toml", settings).unwrap();
    let mut systems = services(&scenario, &scenario.topology(&Registry::default()).unwrap());
    systems.push(workers(&scenario, &systems));
    systems
}

#[test]
fn a_job_has_the_systems_that_it_uses_and_their_steps() {
    let roles = |systems: &[System]| Vec::from_iter(systems.iter().map(|system| system.role));
    let files = systems(&[
        "input.medium=spout",
        "services.out.kind=file-sink",
        "topology.services.publish=out",
    ]);
    assert_eq!(roles(&files), [Role::Service, Role::Store, Role::Worker]);
    let sink = &files[0];
    assert!(sink.steps.contains(&TriggerEvent::Observed(EventKind::PreCommitted)));
    assert!(!sink.steps.contains(&TriggerEvent::Observed(EventKind::Fenced)));
    assert!(sink.peers.contains(&Target::WorkerOf("publish".to_string())));

    let changelog = systems(&["recovery=changelog"]);
    assert_eq!(roles(&changelog), [Role::Broker, Role::SinkSystem, Role::Worker]);
    assert!(!changelog[2].steps.contains(&TriggerEvent::Observed(EventKind::Versioned)));
}

#[test]
fn faults_of_services_spare_workers_and_keep_the_budget() {
    for seed in 0..10 {
        let job = GeneratedJob::draw_among(seed, &|(dimension, name)| match dimension {
            "run" => name == "faults of services only",
            "job" => name == "topology",
            "edge case of a service" => name == "none",
            _ => true,
        });
        let scenario = job.scenario(&[""; 0]).unwrap();
        let topology = scenario.topology(&Registry::default()).unwrap();
        let mut plan = plan(&scenario, &topology, seed, Span::secs(6)).unwrap();
        assert!(
            plan.faults.iter().any(|fault| fault.at().is_some() && fault.action.kind().kills())
        );
        while let Some(fault) = plan.faults.pop() {
            let role = match &fault.trigger {
                Trigger::On(on) => fault.target.role().or(Some(on.role())),
                Trigger::At(_) => fault.target.role(),
            };
            assert_ne!(role, Some(Role::Worker), "{}", job.text());
            assert_eq!(check_budget(&scenario, &plan, &fault), Ok(()), "{}", job.text());
        }
    }
}
