//! Fuzzes scenarios and plans with extreme values. Every input must either be rejected with a
//! reason or run. A panic, or a violated invariant without a planted bug, is a bug.
//!
//!     STORMGLASS_FUZZ=5000 cargo test --release -p stormglass-tests --test it fuzz -- --nocapture
//!
//! tries 5,000 of each; `STORMGLASS_FUZZ=300..301` tries one of them.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::settings::{SettingsTree, SettingsValue, TreeNode};
use stormglass_sim::time::Span;
use stormglass_studies::failure::case::Case;
use stormglass_tests::runs::{draw, range_from_env, setup, short};
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Finding;

/// Number of events after which a run is abandoned as valid but too large.
const MAX_EVENTS: u64 = 300_000;

/// Edge-case durations. The following lists hold the edge cases of the other kinds of value.
const SPANS: &[&str] =
    &["0s", "1ns", "1us", "1ms", "30ms", "500ms", "1s", "7s", "1min", "20min", "1h", "3d", "3650d"];
const SIZES: &[&str] = &["0B", "1B", "100B", "4KB", "1MiB", "1GB", "50TB"];
const RATES: &[&str] = &["0/s", "1/h", "1/min", "1/s", "100/s", "5k/s", "1M/s"];
const BANDWIDTHS: &[&str] = &["1bit/s", "10kbit/s", "1Mbit/s", "1Gbit/s", "400Gbit/s"];
const SHARES: &[&str] = &["0%", "0.01%", "5%", "50%", "100%", "130%"];
const WORDS: &[&str] = &["", "worker", "worker-1", "store", "broker", "count", "\u{1b}[2J"];
const NUMBERS: &[i128] =
    &[0, 1, 2, 3, 5, 16, 100, 1_000, 65_535, 65_536, u32::MAX as i128, -1, i128::MAX];

struct Fuzz {
    seed: u64,
    draws: u64,
    /// Descriptions of the mutations made so far.
    changes: Vec<String>,
}

impl Fuzz {
    fn below(&mut self, bound: usize) -> usize {
        self.draws += 1;
        draw("fuzz", self.seed << 20 | self.draws, bound as u64) as usize
    }
    fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// Mutates one random value in the subtree of `node`.
    fn mutate(&mut self, path: &str, node: &mut TreeNode) {
        let before = node.to_string();
        match &mut node.tree {
            SettingsTree::Text(text) => *text = self.text(text).to_string(),
            SettingsTree::Whole(number) => *number = self.one_of(NUMBERS),
            SettingsTree::Real(number) => *number = self.one_of(&[0.0, 0.5, 1.0, 1e9, -1.0]),
            SettingsTree::Flag(flag) => *flag = !*flag,
            SettingsTree::List(list) if list.is_empty() => {}
            SettingsTree::List(list) => match (self.below(list.len()), self.below(8)) {
                (at, 0) => drop(list.remove(at)),
                (at, 1) => list.push(list[at].clone()),
                (at, _) => return self.mutate(&format!("{path}.{}", at + 1), &mut list[at]),
            },
            SettingsTree::Table(entries) if entries.is_empty() => {}
            SettingsTree::Table(entries) => match (self.below(entries.len()), self.below(12)) {
                (at, 0) => drop(entries.remove(at)),
                (at, _) => {
                    let path = format!("{path}.{}", entries[at].key);
                    return self.mutate(&path, &mut entries[at].value);
                }
            },
        }
        self.changes.push(format!("{path}: {before} -> {node}"));
    }

    /// Returns `json` with one random value after byte offset `from` replaced.
    fn mutate_json(&mut self, json: &str, from: usize) -> String {
        let is_value = |c: char| c.is_alphanumeric() || "-./%".contains(c);
        let mut begins: Vec<usize> = json.match_indices(": ").map(|(at, _)| at + 2).collect();
        begins.retain(|at| *at > from && !json[*at..].starts_with(['{', '[']));
        let begin = self.one_of(&begins);
        let quoted = json[begin..].starts_with('"');
        let begin = begin + usize::from(quoted);
        let end = json[begin..].find(|c| !is_value(c)).map_or(json.len(), |at| begin + at);
        let new = match quoted {
            true => self.text(&json[begin..end]).replace('\u{1b}', "?"),
            false => self.one_of(NUMBERS).to_string(),
        };
        let line = json[..begin].rfind('\n').map_or(0, |at| at + 1);
        self.changes.push(format!("{} -> {new}", &json[line..end]));
        format!("{}{new}{}", &json[..begin], &json[end..])
    }

    fn text(&mut self, old: &str) -> &'static str {
        let kinds = [SPANS, SIZES, RATES, BANDWIDTHS, SHARES, WORDS];
        let has_same_unit = |all: &[&str]| {
            let unit =
                |text: &str| text.trim_start_matches(|c: char| !c.is_alphabetic()).to_string();
            !old.is_empty() && all.iter().any(|other| unit(other) == unit(old))
        };
        match kinds
            .into_iter()
            .find(|all| has_same_unit(all))
            .filter(|_| !self.draws.is_multiple_of(10))
        {
            Some(kind) => self.one_of(kind),
            None => {
                let kind = self.one_of(&kinds);
                self.one_of(kind)
            }
        }
    }
}

/// Returns the text of a catalog scenario with a few values mutated.
fn scenario(fuzz: &mut Fuzz) -> String {
    let names: Vec<&str> = catalog::list().iter().map(|entry| entry.name).collect();
    let name = fuzz.one_of(&names);
    let base = catalog::load(name, short(name)).unwrap();
    let mut tree = base.write();
    for _ in 0..=fuzz.below(3) {
        fuzz.mutate("", &mut tree);
    }
    tree.entries().iter().map(|entry| format!("{} = {}\n", entry.key, entry.value)).collect()
}

/// Runs to the end. Returns `None` if the run exceeds [`MAX_EVENTS`].
fn run_bounded(setup: Setup) -> Option<RunOutcome> {
    let mut run = Run::new(setup);
    while run.advance(run.now() + Span::secs(1)) {
        if run.world().events() > MAX_EVENTS {
            return None;
        }
    }
    Some(run.finish())
}

/// Runs `attempt` for each seed, and fails if any attempt panics or reports a violation.
fn fuzz_seeds(default_count: u64, attempt: impl Fn(&mut Fuzz) -> Option<String>) {
    let run_seed = |seed| {
        let mut fuzz = Fuzz { seed, draws: 0, changes: Vec::new() };
        match catch_unwind(AssertUnwindSafe(|| attempt(&mut fuzz))) {
            Ok(None) => None,
            Ok(Some(violation)) => Some(format!("{seed}: {violation}: {:#?}", fuzz.changes)),
            Err(_) => Some(format!("{seed}: a panic: {:#?}", fuzz.changes)),
        }
    };
    let failures: Vec<String> =
        range_from_env("STORMGLASS_FUZZ", 0..default_count).filter_map(run_seed).collect();
    assert!(failures.is_empty(), "{}:\n{}", failures.len(), failures.join("\n"));
}

fn first_violation(outcome: Option<RunOutcome>) -> Option<String> {
    let outcome = outcome?;
    // A sink system may expire transactions, but only after an outage longer than its timeout.
    let expired = |finding: &Finding| match finding {
        Finding::OutputsExpired { outage, timeout, .. } => *outage + Span::millis(1) > *timeout,
        // Drawn faults can exceed the budget, and provably destroy data.
        Finding::OutcomeRefused { rule, .. } => {
            ["destroyed-checkpoint", "destroyed-outputs", "retention"].contains(&rule.0.as_str())
        }
        _ => false,
    };
    let mut violations = outcome.violations().iter();
    let violation = violations.find(|violation| !expired(&violation.finding))?;
    Some(format!("{}: {:?}", outcome.scenario, violation.finding))
}

#[test]
#[ignore = "slow: many or long runs"]
fn scenarios_are_refused_or_run() {
    fuzz_seeds(25, |fuzz| {
        let text = scenario(fuzz);
        let scenario = Scenario::parse(&text, "fuzz.toml");
        let seed = fuzz.seed;
        let setup = scenario.and_then(|scenario| {
            Setup::new(&Arc::new(scenario), &Registry::default(), &catalog::file, seed)
        });
        match setup {
            Ok(setup) => first_violation(run_bounded(setup)),
            Err(_) => None,
        }
    });
}

/// Cases are exchanged between people, so their plans are validated like scenarios.
#[test]
#[ignore = "slow: many or long runs"]
fn cases_are_refused_or_run() {
    fuzz_seeds(6, |fuzz| {
        let names: Vec<&str> = catalog::list().iter().map(|entry| entry.name).collect();
        let name = fuzz.one_of(&names);
        let base = Arc::new(catalog::load(name, short(name)).unwrap());
        let outcome = run_bounded(setup(&base, fuzz.seed))?;
        let mut json = Case::new(&base, &outcome).unwrap().to_json();
        // Mutate only from the plan onwards.
        let plan = json.find("\"plan\"").unwrap();
        for _ in 0..=fuzz.below(3) {
            json = fuzz.mutate_json(&json, plan);
        }
        let case = Case::from_json(&json, "fuzz.case.json");
        match case.and_then(|case| case.setup(&Registry::default(), &catalog::file)) {
            Ok(setup) => first_violation(run_bounded(setup)),
            Err(_) => None,
        }
    });
}
