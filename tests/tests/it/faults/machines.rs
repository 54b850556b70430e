//! Process, failure-domain, wall-clock and memory faults in whole clusters. All invariants must
//! hold and the job must catch up.

use stormglass_cluster::probes::{Probe, Site};
use stormglass_format::scenario::Role;
use stormglass_generators::DrawScenario;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::layout::ClusterLayout;

/// Actions of a scenario file, with their injection times in milliseconds.
type Plan = Vec<(u64, String)>;

const SHORT: [&str; 2] = ["input.words.count=8000", "phases.faults=10%..95%"];

/// Runs `word-count` with the faults of `plan` instead of its own.
fn run_with_faults(
    settings: &[&str],
    seed: u64,
    plan: impl Fn(&ClusterLayout) -> Plan,
) -> RunOutcome {
    let layout = ClusterLayout::new(&scenario("word-count", settings).drawn(seed));
    let fault = |(at, action)| format!("{{ at = '{at}ms', {action} }}");
    let faults: Vec<String> = plan(&layout).into_iter().map(fault).collect();
    let faults = format!("fault=[{}]", faults.join(", "));
    let outcome =
        setup(&scenario("word-count", &[&SHORT, settings, &[&faults]].concat()), seed).run();
    assert!(outcome.faults.iter().all(|fault| fault.at.is_some()), "the run ended before a fault");
    outcome
}

fn hits(outcome: &RunOutcome, probe: Probe) -> u64 {
    outcome.probes.iter().find(|(name, _)| *name == probe.name()).expect("such a probe").1
}

/// Returns the names of all processes of a role.
fn processes(layout: &ClusterLayout, role: Role) -> Vec<String> {
    (1..).map_while(|number| layout.node(role, number)).map(|node| layout.name(node)).collect()
}

/// Returns a plan that fails one allocation at `site` in each process of a role, every `every`
/// milliseconds.
fn refusals(site: Site, role: Role, every: u64) -> impl Fn(&ClusterLayout) -> Plan {
    move |layout| {
        let refuse = |who| format!("refuse-memory = {{ who = '{who}', at = '{}' }}", site.name());
        let times = (2_000..6_000).step_by(every as usize);
        let all = processes(layout, role);
        times.flat_map(|at| all.iter().map(move |who| (at, refuse(who)))).collect()
    }
}

/// Settings under which bolts cannot keep up, so that data is buffered during barrier alignment.
const BACKPRESSURE: [&str; 6] = [
    "topology.cpu.count=3ms",
    "input.rate=1200/s",
    "flow.batch=20",
    "flow.flush=10ms",
    "checkpoint.interval=300ms",
    "phases.recovery=60s",
];

#[test]
#[ignore = "slow: a few seconds"]
fn medium_allocation_failures_are_reported_and_survived() {
    let unaligned = "checkpoint.alignment=unaligned";
    let cases: [(Site, Role, u64, &[&str]); 6] = [
        (Site::TaskState, Role::Worker, 2_000, &[]),
        (Site::Snapshot, Role::Worker, 500, &[]),
        (Site::InputBuffers, Role::Worker, 100, &BACKPRESSURE),
        (Site::InFlight, Role::Worker, 100, &[unaligned, "checkpoint.interval=300ms"]),
        (Site::Fetch, Role::Worker, 50, &[]),
        (Site::StoreBuffers, Role::Store, 100, &[]),
    ];
    for (site, role, every, settings) in cases {
        let mut reached = 0;
        for seed in 0..4 {
            let outcome = run_with_faults(settings, seed, refusals(site, role, every));
            assert_passes(&outcome);
            reached += hits(&outcome, site.failure_probe());
        }
        assert!(reached > 0, "nobody was refused memory at {}", site.name());
    }
}

#[test]
fn a_worker_that_holds_too_much_dies_and_comes_back() {
    for seed in 0..4 {
        let limit = "limit-memory = { who = 'worker-2', size = '1kB', for = '3s' }";
        let outcome = run_with_faults(&[], seed, |_| vec![(3_000, limit.to_string())]);
        assert_passes(&outcome);
        assert!(hits(&outcome, Probe::WorkerOutOfMemory) > 1, "it dies as often as it comes back");
    }
}

#[test]
fn crash_loops_end() {
    let down = ", down = '300ms'";
    for (who, down, seed) in [("worker-1", "", 1), ("coordinator-1", down, 2), ("store-1", down, 3)]
    {
        let action = format!("crash-loop = {{ who = '{who}', times = 4, after = '700ms'{down} }}");
        assert_passes(&run_with_faults(&[], seed, |_| vec![(3_000, action.clone())]));
    }
}

#[test]
fn the_power_of_a_rack_or_zone_comes_back() {
    let settings = [
        "cluster.racks=4",
        "cluster.zones=2",
        "cluster.coordinators=3",
        "cluster.stores=3",
        "store.replication=2",
    ];
    for (who, domain, seed) in
        [("worker-1", "rack", 1), ("worker-2", "rack", 2), ("worker-1", "zone", 3)]
    {
        let action = format!(
            "power-loss = {{ who = '{who}', of = '{domain}', down = '3s', stagger = '200ms' }}"
        );
        assert_passes(&run_with_faults(&settings, seed, |_| vec![(4_000, action.clone())]));
    }
}

#[test]
fn wall_clock_faults_break_nothing() {
    let settings = ["cluster.coordinators=3", "clock.offset=10s"];
    for seed in 0..4 {
        let outcome = run_with_faults(&settings, seed, |layout| {
            let roles =
                [Role::Coordinator, Role::Broker, Role::Store, Role::SinkSystem, Role::Supervisor];
            let machines = roles.into_iter().flat_map(|role| processes(layout, role));
            let mut plan = Plan::new();
            for (at, who) in (1_500..).step_by(300).zip(machines) {
                let action =
                    |name: &str, keys: &str| format!("{name} = {{ who = '{who}', {keys} }}");
                plan.extend([
                    (at, action("freeze-clock", "for = '3s', then = 'resumes'")),
                    (at + 1_000, action("strobe-clock", "by = '20s', period = '70ms', for = '3s'")),
                    (at + 2_000, action("smear-clock", "by = '2s', for = '3s'")),
                    (at + 3_000, action("set-clock", "by = '0s'")),
                ]);
            }
            plan
        });
        assert_passes(&outcome);
    }
}

/// Regression: while a sink system was down, its transactions aged by the wall clock, because the
/// monotonic clock is not in the log. If that clock was stepped forward, all pre-committed
/// transactions expired at restart, and the outputs of complete or nearly complete checkpoints were
/// lost.
#[test]
fn a_sink_system_with_a_clock_that_was_set_keeps_its_transactions() {
    for seed in 0..8 {
        let outcome = run_with_faults(&["sink.transaction-timeout=1min"], seed, |_| {
            let actions = [
                "step-clock = { who = 'sink-system', by = '1h' }",
                "crash = { who = 'sink-system', down = '50ms' }",
            ];
            let times = (2_000 + seed * 37..6_000).step_by(333);
            times.flat_map(|at| actions.map(|action| (at, action.to_string()))).collect()
        });
        assert_passes(&outcome);
    }
}
