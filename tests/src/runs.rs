//! Helpers that set up and check a run in one line.

use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_harness::campaign::job_count;
use stormglass_runner::parallel::{self, Next};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::hash::Mixer;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

/// Returns overrides that make a catalog scenario short enough to run often. Faults keep their
/// relative position in the input, and any that would outlast the run are healed at its end.
pub fn short(name: &str) -> &'static [&'static str] {
    match name {
        "failover" | "flight-delays" => &["input.csv.limit=4000"],
        "word-count" => &["input.words.count=8000"],
        "accounts" | "coordinator-storm" | "elastic" | "interval" | "pipeline" => &[],
        "auctions" | "database" | "line-count" => &["input.generator.limit=3000"],
        _ => &["input.words.count=20000"],
    }
}

/// Loads a catalog scenario with overrides.
///
/// # Panics
/// If the scenario does not exist or an override is invalid.
pub fn scenario(name: &str, settings: &[&str]) -> Arc<Scenario> {
    Arc::new(catalog::load(name, settings).unwrap_or_else(|problem| panic!("{problem}")))
}

/// Prepares a run of a scenario with the shipped topologies and files.
///
/// # Panics
/// If the scenario refers to something that does not exist.
pub fn setup(scenario: &Arc<Scenario>, seed: u64) -> Setup {
    setup_with(scenario, &Registry::default(), seed)
}

/// Like [`setup`], with a custom registry of topologies.
///
/// # Panics
/// If the scenario refers to something that does not exist.
pub fn setup_with(scenario: &Arc<Scenario>, registry: &Registry, seed: u64) -> Setup {
    let setup = Setup::new(scenario, registry, &catalog::file, seed);
    let setup = setup.unwrap_or_else(|problem| panic!("{problem}"));
    setup.recording(|record| record.asserts_identities = true)
}

/// Asserts that every invariant held.
///
/// # Panics
/// If the verdict is not "passed". The message has the scenario, the seed and the verdict.
pub fn assert_passes(outcome: &RunOutcome) {
    assert!(
        outcome.verdict.name() == "passed",
        "{} is {} with seed {}: {:#?}",
        outcome.scenario,
        outcome.verdict.name(),
        outcome.seed,
        outcome.findings,
    );
    let mut skipped = outcome.checks.iter().filter_map(|facts| facts.skipped.as_ref());
    assert!(skipped.all(|why| why.name() != "already-decided"), "{:?}", outcome.checks);
}

/// Asserts that a run passes, and that clones taken at twenty instants finish exactly like the
/// original, whichever of the two runs first.
///
/// # Panics
/// If an invariant is violated, or two outcomes differ.
pub fn assert_clones_share_its_future(setup: &Setup) {
    let expected = setup.clone().run();
    assert_passes(&expected);
    let end = expected.ended.since(Instant::ZERO).as_nanos();
    let mut instants: Vec<u64> = (0..20).map(|n| draw("clones", n, end)).collect();
    instants.sort_unstable();
    let mut original = Run::new(setup.clone());
    for (n, instant) in instants.into_iter().enumerate() {
        assert!(original.advance(Instant(instant)));
        let clone = original.clone();
        assert_eq!(clone.digest(), original.digest());
        if n % 2 == 0 {
            assert_eq!(clone.finish(), expected, "a clone at {instant} ns that went first");
        } else {
            // The original finishes first, and the clone replaces it.
            assert_eq!(original.finish(), expected, "an original cloned at {instant} ns");
            original = clone;
        }
    }
    assert_eq!(original.finish(), expected, "a run that was cloned twenty times");
}

/// Whether a clone taken halfway, and then the original, both end like a run that was never cloned.
/// They do unless spouts or bolts share state between clones.
pub fn clones_are_independent(setup: &Setup) -> bool {
    let expected = setup.clone().run().digest;
    let mut original = Run::new(setup.clone());
    original.advance(Instant::ZERO + setup.input_duration().scale(1, 2) + Span::millis(1));
    original.clone().finish().digest == expected && original.finish().digest == expected
}

/// Maximum number of threads of one loop. Each may start a JVM.
const MAX_THREADS: usize = 8;

/// Maps the items on several cores, and keeps their order.
pub fn map_in_parallel<T: Sync, R: Send>(items: &[T], map: impl Fn(&T) -> R + Sync) -> Vec<R> {
    map_on_threads(job_count(None).min(MAX_THREADS), items, map)
}

/// Maps the items on a given number of threads, and keeps their order.
pub fn map_on_threads<T: Sync, R: Send>(
    threads: usize,
    items: &[T],
    map: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let map_item = |at: u64| Ok::<R, Infallible>(map(&items[at as usize]));
    let indices = 0..items.len() as u64;
    let mut results = Vec::new();
    let Ok(()) = parallel::run(&map_item, threads, indices, &|_| true, |result| {
        results.push(result);
        Next::Continue
    });
    results
}

/// Returns the range of random inputs that a test should try: `usual`, unless the environment
/// variable gives one, such as `1000` or `300..301`.
///
/// # Panics
/// If the variable is neither a number nor a range.
pub fn range_from_env(variable: &str, usual: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var(variable) else { return usual };
    let (from, to) = text.split_once("..").unwrap_or(("0", &text));
    let number = |text: &str| text.parse().unwrap_or_else(|_| panic!("{variable}={text:?}"));
    number(from)..number(to)
}

/// Returns the `n`-th pseudo-random number below `bound` of the stream `name`.
pub fn draw(name: &str, n: u64, bound: u64) -> u64 {
    let mut mixer = Mixer::new();
    mixer.bytes(name.as_bytes());
    mixer.word(n);
    mixer.finish64() % bound
}
