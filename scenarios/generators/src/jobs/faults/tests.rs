use stormglass_format::budget::check_budget;
use stormglass_format::plan::Trigger;
use stormglass_format::scenario::{EventKind, Override, Role, Scenario, Target, TriggerEvent};
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use super::systems::JobSystems;
use crate::faults::plan;
use crate::jobs::{Feature, GeneratedJob};

fn systems(settings: &[&str]) -> JobSystems {
    let text =
        "name = 'x'\ntopology.name = 'word-count'\ninput = { rate = '9/s', words.count = 9 }";
    let scenario = Scenario::parse_with(text, "x.toml", settings).unwrap();
    JobSystems::new(&scenario, &scenario.topology(&Registry::default()).unwrap())
}

#[test]
fn a_job_has_the_systems_that_it_uses_and_their_steps() {
    let names =
        |systems: &JobSystems| Vec::from_iter(systems.services.iter().map(|system| system.name));
    let files = systems(&[
        "input.medium=spout",
        "services.out.kind=file-sink",
        "topology.services.publish=out",
    ]);
    assert_eq!(names(&files), ["file-sink", "store"]);
    let sink = &files.services[0];
    assert!(sink.steps.contains(&TriggerEvent::Observed(EventKind::PreCommitted)));
    assert!(!sink.steps.contains(&TriggerEvent::Observed(EventKind::Fenced)));
    assert!(sink.peers.contains(&Target::WorkerOf("publish".to_string())));

    let changelog = systems(&["recovery=changelog"]);
    assert_eq!(names(&changelog), ["kafka", "kafka"]);
    assert!(!changelog.workers.steps.contains(&TriggerEvent::Observed(EventKind::Versioned)));
}

#[test]
fn faults_of_services_spare_workers_and_keep_the_budget() {
    for seed in 0..10 {
        let job = GeneratedJob::draw_among(seed, &|(dimension, name)| match dimension {
            "run" => name == "faults of services only",
            "job" => name == "topology",
            "hard case of a service" => name == "none",
            _ => true,
        });
        let scenario = job.scenario(&[""; 0]).unwrap();
        let mut plan = plan(&scenario, seed, Span::secs(6)).unwrap();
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

#[test]
fn a_hard_case_has_no_other_faults_and_is_not_forced_by_its_settings() {
    let draw = |case: &str, overrides: &[Override]| {
        let allowed = |(dimension, name): Feature| match dimension {
            "run" => name == "any faults",
            "job" => name == "topology",
            "hard case of a service" => name == "none",
            "hard case of the engine" => name == case,
            _ => true,
        };
        GeneratedJob::try_draw(0, &allowed, overrides).unwrap()
    };
    let scenario = draw("all supervisors restart", &[]).scenario(&[""; 0]).unwrap();
    assert_eq!(scenario.faults.len(), 2);
    assert!(scenario.chaos.is_empty() && scenario.operations.is_empty());

    let other = draw("none", &["cluster.restart-delay=10ms".into()]);
    assert!(other.features.contains(&("hard case of the engine", "none")));
}
