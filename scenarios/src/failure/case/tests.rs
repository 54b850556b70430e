use std::sync::Arc;

use stormglass_format::catalog;
use stormglass_topologies::Registry;

use super::Case;
use crate::run::Setup;

/// A run knows its scenario as the seed has it. The case of such a run held what was drawn and what
/// there is to draw from, and was refused whenever the two did not go together (swarm: a drawn
/// `unaligned` with the alternative `at-least-once`), so that many failures could not be replayed.
#[test]
fn a_case_of_what_a_seed_drew_can_be_read_again() {
    let settings = ["input.words.count=200", "phases.lull=60s"];
    let scenario = Arc::new(catalog::load("swarm", &settings).expect("in the catalog"));
    let registry = Registry::default();
    for seed in 0..8 {
        let setup = Setup::new(&scenario, &registry, &catalog::file, seed).expect("a run");
        let drawn = Arc::clone(&setup.scenario);
        let outcome = setup.run();
        for known in [&scenario, &drawn] {
            let case = Case::new(known, &outcome).expect("it has a text");
            let case = Case::from_json(&case.to_json(), "it").expect("it was just written");
            let again = case.setup(&registry, &catalog::file);
            let again = again.unwrap_or_else(|problem| panic!("seed {seed}: {problem}"));
            assert_eq!(again.run().digest, outcome.digest, "seed {seed}");
        }
    }
}

/// A replay on other records would show another run, or nothing.
#[test]
fn a_changed_input_file_is_named() {
    let settings = ["input.csv.limit=20", "phases.lull=60s"];
    let scenario = Arc::new(catalog::load("flight-delays", &settings).expect("in the catalog"));
    let registry = Registry::default();
    let setup = Setup::new(&scenario, &registry, &catalog::file, 0).expect("a run");
    let case = Case::new(&scenario, &setup.run()).expect("it has a text");
    let case = Case::from_json(&case.to_json(), "it").expect("it was just written");
    let lines = |from: &str, to: &str| {
        let (from, to) = (from.to_string(), to.to_string());
        move |name: &str| {
            let text = catalog::file(name)?;
            Ok(text.replacen(&from, &to, 1).into())
        }
    };
    let text = catalog::file("flights.csv").expect("it is shipped");
    let line = |number| text.lines().nth(number).expect("it is long");
    // What was not read may change.
    let later = case.setup(&registry, &lines(line(21), "another"));
    assert!(later.is_ok(), "{later:?}");
    let problem = case.setup(&registry, &lines(line(20), "another")).expect_err("it has changed");
    let expected = case.input.as_deref().expect("it reads a file");
    for part in ["`flights.csv` has changed", expected, "restore the file"] {
        assert!(problem.to_string().contains(part), "{problem}");
    }
}
