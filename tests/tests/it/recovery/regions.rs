//! Failover by region: tasks that a failure does not touch continue.

use std::sync::Arc;

use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_passes, setup};

/// One kill in a job whose failover regions each run on one worker.
const ONE_KILL: [&str; 7] = [
    "draw=[]",
    "chaos=[]",
    "buggify=0%",
    "random-knobs=0%",
    "checkpoint.interval=6s",
    "cluster.init-time=3s",
    "fault=[{ at = '13s', crash = { who = 'worker-3' } }]",
];

fn regions(settings: &[&str]) -> Arc<Scenario> {
    let text = include_str!("../../../cases/regions.toml");
    let scenario = Scenario::parse_with(text, "regions.toml", settings);
    Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}")))
}

#[test]
fn only_the_failed_region_restarts() {
    let [region, full, connected] = [
        "cluster.failover=region",
        "cluster.failover=full",
        "topology.vertices.clean.inputs.lines=hash",
    ]
    .map(|setting| {
        let scenario = regions(&[&ONE_KILL[..], &[setting]].concat());
        setup(&scenario, 1).recording(|record| record.control_events = true).run()
    });
    for (outcome, spared) in [(&region, 18), (&full, 0), (&connected, 3)] {
        assert_passes(outcome);
        assert_eq!(outcome.restarts[0].spared.map_or(0, u16::from), spared);
        let restored = outcome.control_events.iter().filter(|(_, event)| {
            matches!(event, Observation::Restored { checkpoint: Some(_), .. })
        });
        assert_eq!(restored.count(), usize::from(21 - spared));
    }
    assert!(region.flow.replayed * 5 < full.flow.replayed);
    // The lag of one region stays below that of the first deployment.
    assert!(region.flow.max_lag < full.flow.max_lag);
}

/// A broker learns the new generation from a restarted sink, and rejects the sinks of other regions
/// during the deployment. Their sources stop until the leader's monitor tick, which `no-stall` must
/// expect.
#[test]
fn refused_spared_tasks_restart_at_the_monitor_tick() {
    let settings = [
        "checkpoint.interval=700ms",
        "cluster.brokers=3",
        "cluster.coordinators=1",
        "cluster.monitor-interval=30s",
        "cluster.spares=1",
        "network.keepalive=3s",
        "network.tcp-timeout=3s",
        "services.east={ kind = 'kafka', nodes = 3 }",
        "topology.services.clean-sink=east",
        "topology.sinks.clean-sink=transactional",
        "fault=[{ on = { event = 'checkpoint-completed', since = '13s' }, \
         crash.who = 'worker-3' }, { on = { event = 'checkpoint-completed', since = '13s' }, \
         cut = { from = 'east-1', to = 'coordinator', for = '2s' } }]",
    ];
    let outcome = setup(&regions(&[&ONE_KILL[..], &settings].concat()), 1).run();
    assert_passes(&outcome);
    assert_eq!(outcome.restarts.len(), 2);
}

/// The crash interrupts a checkpoint, and store-2 learns the generation from the next store of a
/// pipeline before the coordinator's fence arrives.
#[test]
fn a_store_that_is_fenced_by_its_peer_serves_spared_tasks() {
    let settings = [
        "checkpoint.interval=700ms",
        "cluster.brokers=3",
        "cluster.coordinators=1",
        "cluster.spares=1",
        "topology.sinks.clean-sink=transactional",
        "fault=[{ at = '13s', crash.who = 'worker-3' }, \
         { at = '13s', cut = { from = 'coordinator', to = 'store-2', for = '100ms' } }]",
    ];
    let outcome = setup(&regions(&[&ONE_KILL[..], &settings].concat()), 1).run();
    assert_passes(&outcome);
    assert_eq!(outcome.restarts.len(), 1);
    assert_eq!(outcome.restarts[0].spared.map_or(0, u16::from), 15);
}

#[test]
#[ignore = "slow: many or long runs"]
fn spared_tasks_stay_exactly_once_under_random_faults() {
    let scenario = regions(&[]);
    let outcomes = (0..40).map(|seed| setup(&scenario, seed).run()).inspect(assert_passes);
    assert!(
        outcomes
            .filter(|outcome| outcome.restarts.iter().any(|restart| restart.spared.is_some()))
            .count()
            >= 15
    );
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_forward_works_with_any_widths_and_mechanism() {
    for (seed, recovery) in
        (0..).zip(["micro-batches", "acking", "stateful-bolts", "changelog", "active-replication"])
    {
        let settings = [
            format!("recovery={recovery}"),
            format!("topology.parallelism.clean={}", 3 + seed),
            "guarantee=at-least-once".into(),
        ];
        let all: Vec<&str> =
            ONE_KILL.into_iter().chain(settings.iter().map(String::as_str)).collect();
        assert_passes(&setup(&regions(&all), seed).run());
    }
}
