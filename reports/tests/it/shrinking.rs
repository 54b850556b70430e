//! Tests of shrinking, replaying and pinning a failure.

use stormglass::pinned;
use stormglass_topologies::Registry;

use crate::executable::{CliOutput, Folder, flights_with_bug};

const CASE: [&str; 2] = ["--case", "it.case.json"];

#[track_caller]
fn assert_contains(page: &str, parts: &[&str]) {
    for part in parts {
        assert!(page.contains(part), "`{part}` is not in:\n{page}");
    }
}

#[track_caller]
fn assert_refused(output: &CliOutput, parts: &[&str]) {
    assert_eq!((output.code, output.out.as_str()), (Some(64), ""), "{}", output.err);
    assert!(!output.err.contains("panicked"), "{}", output.err);
    assert_contains(&output.err, parts);
}

/// Returns the rest of the last line that begins with `label`.
fn labelled<'a>(page: &'a str, label: &str) -> &'a str {
    page.lines().rev().find_map(|line| line.trim().strip_prefix(label)).unwrap().trim()
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_failure_is_shrunk_replayed_and_pinned() {
    let folder = Folder::new("shrink_replay_pin");
    assert_eq!(folder.run(&flights_with_bug(&CASE)).code, Some(1));

    let shrunk = folder.run(&["shrink", "it.case.json", "--jobs", "1"]);
    assert_eq!((shrunk.code, shrunk.err.as_str()), (Some(1), ""), "{}", shrunk.out);
    assert_contains(&shrunk.out, &["shrunk: 5 faults to 1; 2,000 records to ", " runs\n"]);
    assert_contains(
        &shrunk.out,
        &["Failed: legal-order", "\n  shrunk        5 faults to 1", "  flight-delays"],
    );
    let side_by_side = folder.run(&["shrink", "it.case.json", "--jobs", "3"]);
    assert_eq!(side_by_side, shrunk, "the number of jobs shows nowhere");

    let replayed = folder.shell(&format!("{} -v", labelled(&shrunk.out, "replay")));
    assert_eq!((replayed.code, replayed.err.as_str()), (Some(1), ""));
    assert!(
        replayed.out.ends_with(
            "reproduced: same digest (hash of all events), same \
                                    verdict\n"
        ),
        "{}",
        replayed.out
    );
    assert_contains(&replayed.out, &["\n  shrunk        5 faults to 1"]);

    let pin = ["pin", "it.min.case.json", "--into", "kept", "--name", "one-too-far"];
    let pinned = folder.run(&pin);
    assert_eq!((pinned.code, pinned.err.as_str()), (Some(0), ""), "{}", pinned.out);
    assert_contains(
        &pinned.out,
        &["pinned: kept/one-too-far.case.json", "a source skips one record"],
    );
    assert_contains(
        &pinned.out,
        &["violates legal-order with the planted bug restore-one-too-far"],
    );
    assert_refused(&folder.run(&pin), &["this case exists already", "another --name"]);

    let (pinned_dir, registry) = (folder.path("kept"), Registry::default());
    pinned::assert_kept(&pinned_dir, &registry);
    // With a different planted bug the case no longer fails, and the pinned test reports that.
    let case = folder.read("kept/one-too-far.case.json");
    folder
        .write("kept/other.case.json", &case.replace("\"restore-one-too-far\"", "\"ttl-ignored\""));
    let all = folder.run(&["replay", "kept"]).out;
    assert_contains(&all, &["inconclusive: 1 of 2", "not reached", "the code of `ttl-ignored`"]);
    assert!(std::panic::catch_unwind(|| pinned::assert_kept(&pinned_dir, &registry)).is_err());
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_shrinking_stops_at_the_run_limit() {
    let folder = Folder::new("shrink_a_little");
    folder.run(&flights_with_bug(&CASE));
    let shrunk = folder.run(&["shrink", "it.case.json", "--runs", "2", "--case", "small.json"]);
    assert_eq!(shrunk.code, Some(1), "{}", shrunk.err);
    assert_contains(&shrunk.out, &["in 2 runs (limit reached)", "replay small.json\n"]);
    let case = folder.run(&["shrink", "small.json", "--json"]);
    assert_eq!(case.out, folder.read("small.min.case.json"));
}

#[test]
fn what_is_no_failure_cannot_be_shrunk_or_pinned() {
    let folder = Folder::new("shrink_nothing");
    let held = ["run", "word-count", "--set", "input.words.count=2000", "--case", "held.json"];
    assert_eq!(folder.run(&held).code, Some(0));
    for command in ["shrink", "pin"] {
        assert_refused(
            &folder.run(&[command, "held.json"]),
            &["held.json: there is nothing to ", "passed"],
        );
        assert_refused(&folder.run(&[command, "no-such.json"]), &["no such file"]);
        folder.write("no.json", "{}");
        assert_refused(&folder.run(&[command, "no.json"]), &["this is not a case"]);
    }
    // Remove the planted bug from the case.
    folder.run(&flights_with_bug(&CASE));
    let case = folder.read("it.case.json").replace("\"restore-one-too-far\"", "");
    folder.write("fixed.json", &case);
    assert_refused(
        &folder.run(&["shrink", "fixed.json"]),
        &[
            "fixed.json: the case violated `legal-order`",
            "verdict is `passed`",
            "stormglass replay",
        ],
    );
    // A case that now passes can be pinned as a fixed bug.
    let pinned = folder.run(&["pin", "fixed.json", "--description", "off by one"]);
    assert_eq!(pinned.code, Some(0), "{}", pinned.err);
    assert_contains(
        &pinned.out,
        &["pinned: regressions/fixed.case.json", "off by one", "is fixed"],
    );
    assert_refused(
        &folder.run(&["pin", "it.case.json", "--name", "a/b"]),
        &["`a/b` is not a valid name"],
    );
}

#[test]
fn a_replay_reports_whether_the_same_invariant_is_still_violated() {
    let folder = Folder::new("replay_after_a_change");
    folder.run(&flights_with_bug(&CASE));
    let case = folder.read("it.case.json");
    let at = case.find("\"digest\": \"").unwrap() + 11;
    let mut other = case.clone();
    other.replace_range(at..at + 32, &"0".repeat(32));
    folder.write("other.json", &other);
    let output = folder.run(&["replay", "other.json"]);
    assert_eq!(output.code, Some(1));
    assert_contains(&output.out, &["still fails", "has changed since"]);
    assert_contains(&output.out, &[", by stormglass 0.1.0"]);
    folder.write("fixed.json", &other.replace("\"restore-one-too-far\"", ""));
    let output = folder.run(&["replay", "fixed.json"]);
    assert_eq!(output.code, Some(2));
    assert_contains(&output.out, &["no invariant is violated: passed"]);
}

const LATE_PARTNER: &str = "name = 'late-partner'
    input = { rate = '100/s', partitions = 1, csv.file = 'rows.csv' }
    topology.name = 'late-partner'
    topology.sql = 'CREATE TABLE l (id INT, a STRING); CREATE TABLE r (id INT, b STRING); \
        SELECT l.id, a, b FROM l LEFT JOIN r ON l.id = r.id'";

#[test]
#[ignore = "slow: many runs"]
fn records_are_removed_from_anywhere_in_the_input() {
    let folder = Folder::new("shrink_subset");
    let left = String::from_iter((0..300).map(|id| format!("l,{id},x\n")));
    folder.write("rows.csv", &format!("t,a,b\n{left}r,7,y\n"));
    folder.write("job.toml", LATE_PARTNER);
    folder.shell("stormglass run job.toml --bug lonely-row-kept --case it.case.json");
    assert_contains(&folder.run(&["shrink", "it.case.json"]).out, &["301 records to 2;"]);
    let explained = folder.run(&["explain", "it.min.case.json"]);
    assert_contains(&explained.out, &["arrives: l,7,x", "arrives: r,7,y"]);
    let beyond = folder.run(&["run", "job.toml", "--set", "input.keep=[8, '300..302']"]);
    assert_refused(&beyond, &["there is no record 302", "from 1 to 301"]);
}

#[test]
#[ignore = "slow: each run has two jobs"]
fn records_are_removed_from_the_topic_of_another_job() {
    let folder = Folder::new("shrink_topic");
    let writer = "name = 'up'
        topology.name = 'word-count'
        input = { rate = '20/s', words.count = 60 }";
    let reader = "name = 'down'
        input = { partitions = 1, topic.from = 'up.toml' }
        topology.name = 'q'
        topology.sql = '''CREATE TABLE w (word STRING, c INT);
            SELECT n, COUNT(*) FROM (SELECT word, COUNT(*) n FROM w GROUP BY word) GROUP BY n'''";
    folder.write("up.toml", writer);
    folder.write("job.toml", reader);
    folder.shell("stormglass run job.toml --bug retraction-ignored --case it.case.json");
    assert_contains(&folder.run(&["shrink", "it.case.json"]).out, &["60 records to 2;"]);
}
