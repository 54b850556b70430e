use std::sync::Arc;

use stormglass_inputs::file::InputFile;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

use super::Case;

/// Regression test. A case used to store both the drawn settings and the alternatives to draw from.
/// Replay rejected it if the two conflicted (in `swarm`: a drawn `unaligned` with the alternative
/// `at-least-once`).
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_case_of_what_a_seed_drew_can_be_read_again() {
    let settings = ["input.words.count=200", "phases.recovery=60s"];
    let scenario = Arc::new(catalog::load("swarm", &settings).expect("in the catalog"));
    let registry = Registry::default();
    for seed in 0..8 {
        let setup = Setup::new(&scenario, &registry, &catalog::file, seed).expect("a run");
        let drawn = Arc::clone(&setup.scenario);
        let outcome = setup.run();
        for source in [&scenario, &drawn] {
            let case = Case::new(source, &outcome).expect("it has a text");
            let case = Case::from_json(&case.to_json(), "it").expect("it was just written");
            let again = case.setup(&registry, &catalog::file);
            let again = again.unwrap_or_else(|problem| panic!("seed {seed}: {problem}"));
            assert_eq!(again.run().digest, outcome.digest, "seed {seed}");
        }
    }
}

/// A replay with different records would be a different run.
#[test]
fn a_changed_input_file_is_named() {
    let settings = ["input.csv.limit=20", "phases.recovery=60s"];
    let scenario = Arc::new(catalog::load("flight-delays", &settings).expect("in the catalog"));
    let registry = Registry::default();
    let setup = Setup::new(&scenario, &registry, &catalog::file, 0).expect("a run");
    let case = Case::new(&scenario, &setup.run()).expect("it has a text");
    let case = Case::from_json(&case.to_json(), "it").expect("it was just written");
    let replacing_loader = |from: &str, to: &str| {
        let (from, to) = (from.to_string(), to.to_string());
        move |name: &str| {
            let text = catalog::file(name)?.into_text(name)?;
            Ok(InputFile::from_text(text.replacen(&from, &to, 1)))
        }
    };
    let text = catalog::file("flights.csv")
        .and_then(|content| content.into_text("flights.csv"))
        .expect("it is shipped");
    let line = |number| text.lines().nth(number).expect("it is long");
    // Lines beyond the record limit may change.
    let later = case.setup(&registry, &replacing_loader(line(21), "another"));
    assert!(later.is_ok(), "{later:?}");
    let problem =
        case.setup(&registry, &replacing_loader(line(20), "another")).expect_err("it has changed");
    let expected = case.input.as_deref().expect("it reads a file");
    for part in ["`flights.csv` has changed", expected, "restore the file"] {
        assert!(problem.to_string().contains(part), "{problem}");
    }
}
