//! Tests of the `explain` command: text, JSON, and the state of single processes.

use crate::program::{FLIGHTS, Folder, ProgramOutput, flights_with_bug};

/// Runs the flights scenario, with or without the planted bug, and saves its case as `it.json`.
fn saved_case(test: &str, bug: bool) -> Folder {
    let folder = Folder::new(test);
    let case = ["--case", "it.json"];
    let arguments = if bug { flights_with_bug(&case) } else { [&FLIGHTS[..], &case].concat() };
    let output = folder.run(&arguments);
    assert_eq!(output.code, Some(i32::from(bug)), "{}", output.out);
    folder
}

const SHORT: [&str; 6] = ["explain", "it.json", "--forks", "2", "--points", "3"];

#[test]
fn a_failure_is_explained() {
    let output = saved_case("explained", true).run(&SHORT);
    assert_eq!((output.code, output.err.as_str()), (Some(1), ""), "{}", output.out);
    let from = output.out.find("Causal chain").expect("it names the causes");
    insta::assert_snapshot!(&output.out[from..output.out.find("\ndigest").expect("its tail")]);
}

#[test]
fn the_explanation_is_available_as_json() {
    let output = saved_case("explained_json", true).run(&[&SHORT[..], &["--json"]].concat());
    assert_eq!((output.code, output.err.as_str()), (Some(1), ""), "{}", output.out);
    let json: serde_json::Value = serde_json::from_str(&output.out).expect("it is JSON");
    assert_eq!(json["violation"]["law"], "legal-order");
    assert!(json["chain"].as_array().is_some_and(|links| links.len() > 3), "{json}");
    assert!(json["curve"].as_array().is_some_and(|points| points.len() > 3), "{json}");
}

#[test]
fn a_process_is_shown_at_a_moment() {
    let folder = saved_case("state", true);
    let state = |arguments: &[&str]| -> ProgramOutput {
        folder.run(&[&["explain", "it.json", "--state"][..], arguments].concat())
    };
    let output = state(&["worker-2", "--until", "3s"]);
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    assert!(output.out.starts_with("worker-2 at 3.000 s\nWorker("), "{}", output.out);
    assert!(output.out.contains("\n  job: Some("), "{}", output.out);
    let nobody = state(&["worker-22"]);
    assert_eq!(nobody.code, Some(64), "{}", nobody.out);
    insta::assert_snapshot!(nobody.err);
}

#[test]
fn a_run_that_does_not_fail_cannot_be_explained() {
    let output = saved_case("nothing_to_explain", false).run(&SHORT);
    assert_eq!((output.code, output.out.as_str()), (Some(64), ""));
    insta::assert_snapshot!(output.err);
}
