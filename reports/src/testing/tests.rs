//! Tests of the `Simulation` API.

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::Command;

use stormglass_scenarios::catalog;
use stormglass_studies::failure::case::Case;

use super::REPLAY;
use crate::cli::{self, ExitStatus};
use crate::files;
use crate::prelude::untyped::*;

const SMALL: [&str; 1] = ["input.words.count=5000"];

/// Returns a temporary folder for the cases of one test.
fn folder(test: &str) -> PathBuf {
    std::env::temp_dir().join(format!("stormglass-{test}-{}", std::process::id()))
}

/// Runs a closure that must panic, and returns the panic message.
fn panic_message(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("it fails");
    panic.downcast_ref::<String>().expect("it has a message").clone()
}

#[test]
fn a_page_is_what_the_command_prints() {
    let simulation = Simulation::set("word-count", &SMALL);
    let run = simulation.run(3);
    assert_eq!(run.page, simulation.run(3).page);
    assert!(run.page.starts_with("passed: exactly-once, 5,000 records"), "{}", run.page);
    assert!(run.page.contains(&run.outcome.digest.to_string()));
    let rerun_command = "run word-count --seed 3 --set input.words.count=5000\n";
    assert!(run.page.ends_with(rerun_command), "{}", run.page);
}

#[test]
fn an_unknown_sink_or_field_is_named_with_the_nearest_one() {
    let run = Simulation::set("word-count", &SMALL).run(3);
    assert_eq!(run.rows("publish").len(), 5_000);
    let text = panic_message(|| drop(run.rows("publsh")));
    assert_eq!(text, "the topology has no sink `publsh`: did you mean `publish`?");
    let text = panic_message(|| _ = run.rows("publish").sum("cuont"));
    assert_eq!(text, "the rows have no field `cuont`: did you mean `count`?");
    let text = panic_message(|| _ = run.rows("publish")[0].int("word"));
    assert!(text.ends_with("not an integer"), "{text}");
}

#[test]
fn an_error_is_reported_as_on_the_command_line() {
    let text = panic_message(|| drop(Simulation::load("word-cuont")));
    assert!(text.contains("did you mean `word-count`?"), "{text}");
    let text = panic_message(|| Simulation::set("word-count", &SMALL).passes(3..3));
    assert_eq!(text, "there is no seed in 3..3");
}

#[test]
fn a_missed_threshold_fails_a_run_its_case_and_a_campaign() {
    let folder = folder("thresholds");
    let thresholds = r#"thresholds=["lag.max <= 5000", "latency.p99 < 1ms", "throughput > 1/s"]"#;
    let simulation = Simulation::set("word-count", &[SMALL[0], thresholds]).cases_into(&folder);
    let run = simulation.run(3);
    assert!(run.page.starts_with("missed: latency.p99 is "), "{}", run.page);
    assert!(run.page.contains(", threshold < 1ms\n"), "{}", run.page);
    let [missed] = run.outcome.violations() else { panic!("{:?}", run.outcome.findings) };
    assert_eq!(missed.subject.to_string(), "latency.p99");
    assert_eq!(ExitStatus::from(run.outcome.verdict), ExitStatus::Failed);

    let file = std::fs::read_dir(&folder).expect("it was made").next().expect("it has a case");
    let path = file.expect("it can be read").path();
    let case = Case::from_json(&files::read(&path).unwrap(), "it").expect("it was just written");
    let replayed = case.setup(&Registry::default(), &catalog::file).expect("it is complete").run();
    assert_eq!((replayed.digest, replayed.findings), (run.outcome.digest, run.outcome.findings));

    let [results, junit] = ["results", "junit.xml"].map(|name| folder.join(name));
    let cli = ["stormglass", "campaign", "word-count", "--seeds", "2", "--set", SMALL[0], "--set"];
    let cli = cli.map(OsString::from).into_iter().chain([thresholds.into(), "--out".into()]);
    let cli = cli.chain([results.into(), "--junit".into(), junit.clone().into()]);
    let campaign = cli::execute(cli, &Registry::default()).unwrap();
    assert_eq!(campaign.exit, ExitStatus::Failed);
    let (page, junit) = (campaign.text, files::read(&junit).unwrap());
    assert!(
        page.contains("threshold of latency.p99 missed without faults, in 2 of 2 runs"),
        "{page}"
    );
    let failure = junit.lines().find(|line| line.contains("<failure message=\"latency.p99 is "));
    assert!(failure.is_some_and(|line| line.contains(" type=\"threshold\"")), "{junit}");
    std::fs::remove_dir_all(folder).expect("it was made here");
}

/// Bolt that forwards words, and panics from offset 100 on.
#[derive(Clone, Debug)]
struct PanickingBolt;

impl Bolt for PanickingBolt {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        assert!(tuple.root.offset() < 100, "this word is too much");
        cx.emit(tuple.values);
        Ok(())
    }
}

fn panicking_topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("picky");
    builder.spout("words", Words, 1);
    builder.bolt("count", PanickingBolt, 1).shuffle("words");
    builder.sink("publish", 1).shuffle("count");
    builder
}

/// Fails if [`CASES_ENV`] is set. Other tests run this test in a separate process, as a user would.
#[test]
fn fails_on_demand() {
    let Some(cases) = std::env::var_os(CASES_ENV) else { return };
    let settings = [SMALL[0], "topology.name=picky"];
    let registry = Registry::default().with("picky", panicking_topology);
    Simulation::set("word-count", &settings).with(registry).cases_into(cases).passes(0..5);
}

/// Environment variable that names the case folder of [`fails_on_demand`].
const CASES_ENV: &str = "STORMGLASS_TEST_CASES";

#[test]
fn a_failure_names_the_line_and_is_replayed_in_its_test() {
    let folder = folder("replayed");
    let fail = |replay: Option<&str>| {
        let mut command = Command::new(std::env::current_exe().expect("this test runs"));
        command.args(["testing::tests::fails_on_demand", "--exact"]).env(CASES_ENV, &folder);
        command.env_remove("RUST_BACKTRACE");
        if let Some(case) = replay {
            command.env(REPLAY, case);
        }
        let output = command.output().expect("it can be run");
        assert!(!output.status.success());
        String::from_utf8(output.stdout).expect("it is text")
    };
    let first = fail(None);
    assert!(first.contains("panicked at reports/src/testing/tests.rs:"), "{first}");
    // The headline has the message. The panic hook must not add it again.
    assert_eq!(first.matches("this word is too much").count(), 1, "{first}");
    assert!(first.contains("\npanic    reports/src/testing/tests.rs:"), "{first}");

    let command = first.lines().find_map(|line| line.split_once(REPLAY)).expect("it is printed");
    let (case, test) = command.1[1..].split_once(' ').expect("a test follows");
    assert_eq!(test, "cargo test testing::tests::fails_on_demand");
    let replayed = fail(Some(case));
    assert!(replayed.contains(".html\n") && replayed.len() > first.len(), "{replayed}");
    let files = std::fs::read_dir(&folder).expect("it was made");
    assert_eq!(files.count(), 3, "a case, its shrunk form and its page");
    std::fs::remove_dir_all(folder).expect("it was made here");
}
