//! Applications with a database, an HTTP service or a file. Their sources are in
//! `tests/applications/services`.

use super::{Project, SOURCES};
use crate::executable::CliOutput;
use crate::subprocesses::assert_says;

const STUB: &str = "--http billing:8080 --idempotency-key Idempotency-Key";
/// The wrong ways that exist in both languages, each with its finding.
const BUGS: [(&str, &str); 5] = [
    ("early", "commit-before-effect"),
    ("insert", "replay-not-idempotent"),
    ("dual", "dual-write"),
    ("swallow", "swallowed-error"),
    ("retry", "ambiguous-retry"),
];
const RIGHT: [&str; 5] = ["upsert", "inbox", "offsets", "outbox", "keyed"];

fn project(test: &str, records: u64) -> Option<Project> {
    let project = Project::of_sources(test, records, "services")?;
    project
        .folder
        .shell(&format!("cp '{SOURCES}'/services/schema.sql '{SOURCES}'/services/*.py ."));
    Some(project)
}

fn options(way: &str) -> &'static str {
    match way {
        "keyed" | "fresh-key" => STUB,
        "file" | "lazy-file" | "drop" => "",
        _ => "--database schema.sql",
    }
}

impl Project {
    fn orders_with(&self, command: &str, way: &str) -> CliOutput {
        let driver = format!("--class-path '{}/jdbc'", self.clients);
        self.java(&format!("{command} {driver}"), "4.4.0", &format!("Orders {way}"))
    }

    fn orders(&self, command: &str, way: &str) -> CliOutput {
        self.orders_with(&format!("{command} {}", options(way)), way)
    }

    fn orders_in_python(&self, way: &str) -> CliOutput {
        let job = format!("--program 'python3 orders.py {way}' --input in=in.jsonl");
        self.stormglass(&format!("campaign -j 10 --no-shrink {job} {}", options(way)))
    }
}

fn assert_a_lock_wait_repeats(project: &Project) {
    // The paused instance holds the lock of the one total.
    let run = "run --fault 'pause any at 5s on db-query nth 2 for 9s' --timeline";
    let [first, second] =
        ["", "--no-cache"].map(|more| project.orders(&format!("{run} {more}"), "inbox"));
    assert_says(&first, 0, "waits for a lock");
    assert_eq!(first.out, second.out.replace(" --no-cache", ""));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_commit_without_an_answer_is_found_and_explained() {
    let Some(project) = project("services-retry", 6) else { return };
    let fault = "--fault 'command service at 15s on db-commit with lose-answer'";
    assert_eq!(project.orders(&format!("run {fault} --case a.json"), "retry").code, Some(1));
    let explained = project.stormglass("explain a.json").out;
    let lines = explained.lines().filter(|line| !line.contains("digest"));
    insta::assert_snapshot!(Vec::from_iter(lines).join("\n"));
}

#[test]
#[ignore = "slow: minutes"]
fn bugs_in_java_are_found_and_named() {
    let Some(project) = project("services-bugs", 40) else { return };
    let others = [
        ("strict", "replay-rejected"),
        ("fresh-key", "replay-not-idempotent"),
        ("lazy-file", "swallowed-error"),
        ("stuck", "stuck-instance"),
    ];
    for (way, finding) in BUGS.into_iter().chain(others) {
        assert_says(&project.orders("campaign --no-shrink", way), 1, &format!("`{finding}`"));
    }
    let dropped = project.orders("run --fault 'isolate broker at 5s on fetch for 35s'", "drop");
    assert_says(&dropped, 1, "a write to `out` failed");
}

#[test]
#[ignore = "slow: minutes"]
fn a_command_finds_each_server_at_a_fixed_port() {
    let Some(project) = project("services-ports", 6) else { return };
    let kafka = "KAFKA_BOOTSTRAP_SERVERS=localhost:19092";
    let database = "DATABASE_URL=postgresql://app@localhost:15432/app";
    let job =
        format!("--program '{kafka} {database} python3 orders.py upsert' --input in=in.jsonl");
    let run = format!("run {job} --database schema.sql --port 19092 --port 15432 --fault none");
    assert_says(&project.stormglass(&run), 0, "db/orders");
}

#[test]
#[ignore = "slow: minutes"]
fn correct_ways_in_java_pass_and_repeat() {
    let Some(project) = project("services-right", 40) else { return };
    for way in RIGHT.into_iter().chain(["file"]) {
        assert_says(&project.orders("campaign --seeds 40", way), 0, "passed");
    }
    assert_a_lock_wait_repeats(&project);
}

#[test]
#[ignore = "slow: minutes"]
fn the_embedded_database_fails_as_a_server_does_and_is_named() {
    let Some(mut project) = project("services-embedded", 40) else { return };
    project.variables = "STORMGLASS_POSTGRES=embedded";
    for (way, finding) in [BUGS[1], BUGS[3], BUGS[4]] {
        assert_says(&project.orders("campaign --no-shrink", way), 1, &format!("`{finding}`"));
    }
    for way in ["inbox", "offsets", "outbox"] {
        assert_says(&project.orders("campaign", way), 0, "the database is the embedded H2");
    }
    // PostgreSQL fills the columns that an insert leaves out.
    assert_says(&project.orders("run", "upsert"), 2, "the embedded database cannot run");
    assert_a_lock_wait_repeats(&project);
}

#[test]
#[ignore = "slow: minutes"]
fn bugs_in_python_are_found_and_correct_ways_pass() {
    let Some(project) = project("services-python", 40) else { return };
    for (way, finding) in BUGS {
        assert_says(&project.orders_in_python(way), 1, &format!("`{finding}`"));
    }
    for way in RIGHT {
        assert_says(&project.orders_in_python(way), 0, "passed");
    }
}

#[test]
#[ignore = "slow: minutes"]
fn an_address_that_nothing_serves_is_named() {
    let Some(project) = project("services-unserved", 6) else { return };
    assert_says(&project.orders_with("campaign", "keyed"), 2, "billing:8080 (probably HTTP)");
    let unreachable = project.orders_with("run --unreachable billing:8080", "keyed");
    assert!(unreachable.code != Some(0) && !unreachable.out.contains("nothing serves"));
    assert_says(
        &project.orders_with("run --http billing:8080 --idempotency-key id", "keyed"),
        64,
        "no request has",
    );
    assert_says(&project.orders_with("run --http billing:8080", "file"), 64, "causes no request");
    assert_says(&project.orders("run --fault none", "file"), 0, "`file/orders.txt` never failed");
}

#[test]
#[ignore = "slow: minutes"]
fn rules_see_whole_tables_and_topics_after_each_commit() {
    let Some(project) = project("services-rules", 6) else { return };
    let counted = "--always 'SELECT `count` = (SELECT COUNT(*) FROM payments) FROM totals'";
    let untouched = "--always 'SELECT COUNT(*) = 3 FROM offsets'";
    let expected = "--expect 'payments=SELECT `key` AS name, `value` AS item FROM `in`'";
    let run = project.orders(&format!("run {counted} {untouched} {expected}"), "inbox");
    assert_says(&run, 0, "passed");

    let both = "both: SELECT COUNT(*) = (SELECT COUNT(*) FROM `out`) FROM orders";
    let dual = project.orders(&format!("run --fault none --always '{both}'"), "dual");
    assert_says(&dual, 1, "`both` is false after a commit to orders, until a later one");
    let fewer = "--expect 'out=SELECT `key` FROM `in` LIMIT 5'";
    let wrong = project.orders(&format!("run --fault none {fewer}"), "dual");
    assert_says(&wrong, 1, "compared with its query");
    let typo = project.orders("run --always 'SELECT nme > 0 FROM orders'", "dual");
    assert_says(&typo, 64, "nme");
}
