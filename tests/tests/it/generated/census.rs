//! The census: checks that generated jobs use every key, option and construct that the product
//! declares, unless its declaration gives a reason not to. `--nocapture` shows the counts.

use std::collections::BTreeSet;

use stormglass_format::scenario::Scenario;
use stormglass_generators::faults::plan;
use stormglass_generators::jobs::GeneratedJob;
use stormglass_generators::jobs::Recipe;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use self::declared::Declared;

mod declared;
mod faults;
mod keys;
mod operators;
mod sql;

const JOBS: u64 = 1_000;
const SEEDS_WITH_TINY_JOBS: u64 = 50;
const MAX_EXEMPT_PERCENT: usize = 5;

type NamesInJob = fn(&GeneratedJob, &Scenario) -> BTreeSet<String>;

struct Area {
    name: &'static str,
    declared: Vec<Declared>,
    names_in_job: NamesInJob,
    drawn: BTreeSet<String>,
}

impl Area {
    fn new(name: &'static str, declared: Vec<Declared>, names_in_job: NamesInJob) -> Area {
        assert!(!declared.is_empty(), "{name}: no declaration was found");
        Area { name, declared, names_in_job, drawn: BTreeSet::new() }
    }

    fn exempt(&self) -> usize {
        self.declared.iter().filter(|entry| entry.exemption.is_some()).count()
    }

    fn problems(&self) -> Vec<String> {
        let problem = |Declared { name, exemption }: &Declared| {
            let rule = match (self.drawn.contains(name), exemption) {
                (false, None) => "is never drawn: draw it, or say in its declaration why not",
                (true, Some(_)) => "is drawn: remove its exemption",
                _ => return None,
            };
            Some(format!("{}: `{name}` {rule}", self.name))
        };
        self.declared.iter().filter_map(problem).collect()
    }
}

/// An absolute time of a fault or an operation would make the few jobs with a short input invalid.
fn assert_fits_a_short_input(scenario: &Scenario, seed: u64) {
    let topology = scenario.topology(&Registry::default()).unwrap();
    if let Err(problem) = plan(scenario, &topology, seed, Span::millis(100)) {
        panic!("seed {seed} has an absolute time; use a share or an event:\n{problem}");
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn all_that_is_declared_is_drawn_or_exempt() {
    let mut areas = [
        Area::new("keys", keys::declared(), keys::drawn),
        Area::new("SQL", sql::declared(), sql::drawn),
        Area::new("operators", operators::declared(), operators::drawn),
        Area::new("faults", faults::declared(), faults::drawn),
    ];
    let large = (0..JOBS).map(|number| GeneratedJob::draw_among(number, &|_| true));
    let fresh = |number| GeneratedJob::of_recipe(&Recipe::fresh(number), number);
    for job in large.chain((0..SEEDS_WITH_TINY_JOBS).map(fresh)) {
        let scenario = job.scenario(&[""; 0]).unwrap();
        assert_fits_a_short_input(&scenario, job.seed);
        for area in &mut areas {
            area.drawn.extend((area.names_in_job)(&job, &scenario));
        }
    }
    for area in &areas {
        let drawn = area.declared.iter().filter(|entry| area.drawn.contains(&entry.name)).count();
        let (declared, exempt) = (area.declared.len(), area.exempt());
        println!("{}: {declared} declared, {drawn} drawn, {exempt} exempt", area.name);
    }
    let problems = Vec::from_iter(areas.iter().flat_map(Area::problems));
    assert!(problems.is_empty(), "in the first {JOBS} jobs:\n{}", problems.join("\n"));
    let declared: usize = areas.iter().map(|area| area.declared.len()).sum();
    let exempt: usize = areas.iter().map(Area::exempt).sum();
    assert!(
        exempt * 100 <= declared * MAX_EXEMPT_PERCENT,
        "{exempt} of {declared} are exempt, which is over {MAX_EXEMPT_PERCENT}%: draw some of them"
    );
}
