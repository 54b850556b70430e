//! Tests that runs with operations or shortcuts, such as skipped time, give the same results as
//! their reference runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_format::scenario::{Operation, Scenario, StartFrom, StopMode};
use stormglass_generators::jobs::{Feature, GeneratedJob};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::case::Case;
use stormglass_studies::planted_bugs;
use stormglass_tests::generated;
use stormglass_tests::runs::{assert_passes, range_from_env, scenario, setup, setup_with};
use stormglass_tests::self_test::first_violated;
use stormglass_tests::sources::root;
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;
use stormglass_verdict::checks::CheckKind;
use stormglass_verdict::finding::{Finding, Invariant};

/// Runs a scenario without and with reference runs. Both pass, and have the same events.
fn without_and_with(name: &str, settings: &[&str]) -> [RunOutcome; 2] {
    let run = |setting| setup(&scenario(name, &[settings, &[setting]].concat()), 0).run();
    let outcomes = ["reference-runs=false", "reference-runs=true"].map(run);
    outcomes.iter().for_each(assert_passes);
    assert_eq!(outcomes[0].digest, outcomes[1].digest);
    outcomes
}

fn assert_only_the_reference_run_catches(name: &str) {
    let bug = planted_bugs::find(name).unwrap();
    let [alone, compared] = ["reference-runs=false", "reference-runs=true"].map(|setting| {
        let scenario = scenario(bug.scenario, &[bug.settings, &[setting]].concat());
        Setup { bugs: vec![bug.planted], ..setup(&scenario, 0) }
    });
    assert_passes(&alone.run());
    assert_passes(&Setup { bugs: Vec::new(), ..compared.clone() }.run());
    let case = Case::new(&compared.scenario, &compared.clone().run()).unwrap();
    let replayed = case.setup(&Registry::default(), &catalog::file).unwrap().run();
    assert_eq!(first_violated(&replayed), Some(Invariant::EqualsReference));
}

#[test]
fn only_the_reference_run_shows_that_a_drain_leaves_rows_behind() {
    assert_only_the_reference_run_catches("drain-ends-one-partition");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_only_the_reference_run_shows_that_a_skip_delays_rows() {
    assert_only_the_reference_run_catches("idleness-skipped");
}

const VIEWS: &[&str] = &["input.words.count=300", "input.rate=50/s"];
const AUCTIONS: &[&str] = &["fault=[]", "input.generator.limit=600", "input.rate=100/s"];
const AT_LEAST_ONCE: &[&str] = &["guarantee=at-least-once", "checkpoint.mode=at-least-once"];

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_stopped_query_is_compared_with_the_records_before_its_stop() {
    for mode in [&[][..], AT_LEAST_ONCE] {
        for drain in [false, true] {
            let stop = format!("operation=[{{ at='50%', stop-with-savepoint.drain={drain} }}]");
            let outcomes =
                without_and_with("auctions", &[AUCTIONS, mode, &[stop.as_str()]].concat());
            let compared = outcomes.map(|outcome| outcome.checked(CheckKind::WholeInput));
            assert_eq!(compared, [false, true], "{mode:?}, {stop}");
        }
    }
}

#[test]
fn a_job_that_starts_from_drained_or_changed_state_is_compared_from_there() {
    for upgrade in ["stop='drain'", "settings.stragglers=5"] {
        let upgrade = format!("operation=[{{ at='50%', upgrade.{upgrade} }}]");
        let upgraded = ["fault=[]", "allow-hazards=['upgrade']", &upgrade];
        let outcome = setup(&scenario("page-views", &[VIEWS, &upgraded].concat()), 0).run();
        assert_passes(&outcome);
        assert!(outcome.checked(CheckKind::AnyOrder), "{upgrade}: {:?}", outcome.checks);
    }
}

#[test]
fn a_branch_equals_the_job_without_faults() {
    let faults = "fault=[{ at='2s', crash.who='worker' }, \
                  { on={ phase='committing', since='2s' }, crash.who='worker' }]";
    let outcomes = without_and_with("page-views", &[VIEWS, &[faults]].concat());
    assert_eq!(outcomes.map(|outcome| outcome.checked(CheckKind::ReferenceRun)), [false, true]);
}

#[test]
fn a_sampled_audit_equals_that_of_all_keys() {
    let outcomes = without_and_with("page-views", &[VIEWS, &["audit=sample"]].concat());
    assert_eq!(outcomes.map(|outcome| outcome.checked(CheckKind::SampledAudit)), [true, false]);
}

/// Counts the calls of all its clones, so that a reference run differs from the original run.
#[derive(Clone, Debug)]
struct Shared(Arc<AtomicI64>, fn(i64) -> i64);

impl Bolt for Shared {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["number"]);
    }
    fn execute(&mut self, _: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.emit(&[self.1(self.0.fetch_add(1, Ordering::Relaxed)).into()]);
        Ok(())
    }
}

fn shared(output: fn(i64) -> i64) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("shared");
    builder.spout("words", Words, 1);
    builder.bolt("shared", Shared(Arc::default(), output), 1).shuffle("words");
    builder.sink("publish", 1).shuffle("shared");
    builder
}

fn small_job(settings: &[&str]) -> Setup {
    let text = "name = 'job'\nreference-runs = true\ninput = { rate = '30/s', words.count = 120 }";
    let registry = Registry::default()
        .with("counts-calls", || shared(|calls| calls))
        .with("fails-once", || shared(|calls| if calls == 0 { panic!("once") } else { 0 }));
    setup_with(&Scenario::parse_with(text, "job", settings).unwrap().into(), &registry, 0)
}

fn difference(setup: Setup) -> Finding {
    let outcome = setup.run();
    let found = outcome
        .violations()
        .iter()
        .find(|violation| violation.invariant() == Invariant::EqualsReference);
    found.unwrap_or_else(|| panic!("{:?}", outcome.findings)).finding.clone()
}

const CRASH: &str = "fault=[{ at='2s', crash.who='worker-1' }]";
const VERTICES: &str = "topology={ name='job', vertices.read.tasks=1, \
                        vertices.sum={ inputs.read='hash', cpu='5ms' } }";

#[test]
fn a_branch_that_shares_memory_with_its_run_differs() {
    let setup = small_job(&["topology.name=counts-calls", CRASH]);
    assert!(matches!(difference(setup), Finding::BranchDiffers { .. }));
}

#[test]
fn a_sample_that_alone_fails_differs() {
    let setup = small_job(&["topology.name=fails-once", "audit=sample"]);
    assert_eq!(difference(setup), Finding::SampleDiffers { seed: 0 });
}

#[test]
fn a_branch_of_a_study_equals_a_whole_run() {
    // With an operation, the run has no other branch.
    let savepoint = "operation=[{ at='3s', savepoint={} }]";
    let vertices = small_job(&[VERTICES, CRASH, savepoint]);
    let outcome = vertices.clone().run();
    assert_passes(&outcome);
    assert!(outcome.checked(CheckKind::ReferenceRun));
    let topology = small_job(&["topology.name=counts-calls"]).topology;
    assert!(matches!(difference(Setup { topology, ..vertices }), Finding::BranchDiffers { .. }));
}

#[test]
fn a_scale_that_leaves_cpu_times_as_they_are_differs() {
    let mut setup = small_job(&["topology.name=word-count", "scale=2"]);
    for setup in [setup.clone(), small_job(&[VERTICES, "scale=2"])] {
        let outcome = setup.run();
        assert_passes(&outcome);
        assert!(outcome.checked(CheckKind::ReferenceRun));
    }
    setup.scale_references[0].topology = Arc::clone(&setup.scale_references[1].topology);
    assert!(matches!(difference(setup), Finding::ScaleDiffers { percent: 45..55, .. }));
}

#[test]
fn the_guide_names_the_reference_run_of_each_operation() {
    let page = std::fs::read_to_string(root().join("reports/guide/find-a-bug.md")).unwrap();
    let table = page.split("\n\n").find(|part| part.starts_with("| operation")).unwrap();
    for name in [Operation::NAMES, StopMode::NAMES, StartFrom::NAMES].concat() {
        assert!(table.contains(&format!("`{name}`")), "`{name}` has no reference run");
    }
}

/// Returns generated jobs that have all these features, and this text.
fn jobs_with(features: &[Feature], text: &str) -> impl Iterator<Item = GeneratedJob> {
    let is_allowed = move |(dimension, name): Feature| {
        features.iter().all(|wanted| wanted.0 != dimension || wanted.1 == name)
    };
    let seeds = range_from_env("REFERENCE_JOBS", 1_000..2_000);
    let jobs = seeds.map(move |seed| GeneratedJob::draw_among(seed, &is_allowed));
    jobs.filter(move |job| {
        features.iter().all(|wanted| job.features.contains(wanted)) && job.text().contains(text)
    })
}

/// Asserts that no such job fails, and that a check runs in half of them.
fn assert_compared(features: &[Feature], check: CheckKind) {
    const JOBS: usize = 20;
    let (mut compared, mut failing) = (0, Vec::new());
    for job in jobs_with(features, "").take(JOBS) {
        let outcome = generated::setup_of(&job, &[]).unwrap().run();
        println!("seed {}: {:?}, {:?}", job.seed, outcome.skipped(check), outcome.findings);
        compared += usize::from(outcome.checked(check));
        if !outcome.violations().is_empty() {
            failing.push(format!("# seed {}\n{}", job.seed, job.text()));
        }
    }
    assert!(failing.is_empty(), "{}", failing.concat());
    assert!(compared * 2 >= JOBS, "{compared} of {JOBS}");
}

const QUIET: &[Feature] = &[("run", "long and fault-free"), ("waits", "quiet")];
const ANY_FAULTS: Feature = ("run", "any faults");
const SHIPPED: Feature = ("job", "shipped");
const TOPOLOGY: Feature = ("job", "topology");

#[test]
#[ignore = "slow: many seeds"]
fn quiet_generated_jobs_equal_their_reference_runs() {
    assert_compared(QUIET, CheckKind::ReferenceRun);
}

#[test]
#[ignore = "slow: many seeds"]
fn stopped_generated_jobs_equal_their_reference_runs() {
    let features = [
        ANY_FAULTS,
        ("job", "query"),
        ("recovery", "at-least-once checkpoints"),
        ("operation", "stop"),
    ];
    assert_compared(&features, CheckKind::WholeInput);
}

#[test]
#[ignore = "slow: many seeds"]
fn changed_generated_jobs_equal_their_reference_runs() {
    let order_free = [ANY_FAULTS, TOPOLOGY, ("operators", "order-free"), ("recovery", "aligned")];
    let features = [&order_free[..], &[("operation", "upgrade")]].concat();
    assert_compared(&features, CheckKind::AnyOrder);
}

#[test]
#[ignore = "slow: many seeds"]
fn scaled_generated_jobs_equal_their_reference_runs() {
    assert_compared(&[SHIPPED, ("shipped topology", "word-count")], CheckKind::ReferenceRun);
}

#[test]
#[ignore = "slow: many seeds"]
fn generated_jobs_with_a_new_query_equal_their_reference_runs() {
    let query = [SHIPPED, ("shipped topology", "word-query"), ("new query", "filtered")];
    assert_compared(&[&query[..], &[ANY_FAULTS]].concat(), CheckKind::WholeInput);
}

#[test]
#[ignore = "slow: many seeds"]
fn generated_jobs_of_vertices_equal_their_reference_runs() {
    assert_compared(
        &[ANY_FAULTS, SHIPPED, ("shipped topology", "vertices")],
        CheckKind::ReferenceRun,
    );
}

fn assert_generated_jobs_catch(bug: &str, features: &[Feature], text: &str) {
    let bugs = vec![planted_bugs::find(bug).unwrap().planted];
    let is_caught = jobs_with(features, text).take(10).any(|job| {
        let setup = generated::setup_of(&job, &[]).unwrap();
        let found = first_violated(&Setup { bugs: bugs.clone(), ..setup.clone() }.run());
        println!("{bug}, seed {}: {found:?}", job.seed);
        found == Some(Invariant::EqualsReference) && setup.run().violations().is_empty()
    });
    assert!(is_caught, "{bug}");
}

#[test]
#[ignore = "slow: many seeds"]
fn generated_jobs_catch_the_bugs_that_need_reference_runs() {
    let stopped = [ANY_FAULTS, TOPOLOGY, ("recovery", "aligned"), ("operation", "stop")];
    assert_generated_jobs_catch("drain-ends-one-partition", &stopped, "drain = true");
    let quiet = [QUIET, &[TOPOLOGY]].concat();
    assert_generated_jobs_catch("idleness-skipped", &quiet, "long-idle");
}
