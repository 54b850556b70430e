//! Tests which changes to a job show up in its row and history snapshots, and which do not.

use std::path::Path;

use stormglass::prelude::*;

use crate::executable::Folder;
use crate::stored;
use crate::subprocesses::has_python;

/// Shipped jobs, each with the key for its number of records, and a rate that suits 1,000.
const WORDS: [&str; 3] = ["word-count", "input.words.count", "input.rate=50/s"];
const FLIGHTS: [&str; 3] = ["failover", "input.csv.limit", "input.rate=20/s"];
/// Mechanisms, each with its guarantee, and ten times the interval that those jobs have with it.
const MECHANISMS: [[&str; 3]; 4] = [
    ["recovery=checkpoints", "guarantee=exactly-once", "checkpoint.interval=20s"],
    ["recovery=micro-batches", "guarantee=exactly-once", "checkpoint.interval=20s"],
    ["recovery=stateful-bolts", "guarantee=at-least-once", "checkpoint.interval=20s"],
    ["recovery=changelog", "guarantee=exactly-once", "changelog.commit-interval=1s"],
];

/// Counts the lines of the longer text that are not in a longest common subsequence.
fn changed_lines(old: &str, new: &str) -> usize {
    let new = Vec::from_iter(new.lines());
    let mut common = vec![0usize; new.len() + 1];
    for line in old.lines() {
        let before = common.clone();
        for (at, other) in new.iter().enumerate() {
            let with_both = before[at] + usize::from(line == *other);
            common[at + 1] = with_both.max(before[at + 1]).max(common[at]);
        }
    }
    old.lines().count().max(new.len()) - common[new.len()]
}

fn assert_stable_history(job: [&str; 3], mechanism: [&str; 3], seed: u64) {
    let ([name, size_key, rate], [recovery, guarantee, tenfold]) = (job, mechanism);
    let history = |records: u64, more: &[&str]| {
        let size = format!("{size_key}={records}");
        let settings = [&[size.as_str(), rate, recovery, guarantee][..], more].concat();
        Simulation::set(name, &settings).run(seed).history_snapshot().to_string()
    };
    let (usual, longer) = (history(1_000, &[]), history(1_001, &[]));
    let context = format!("{name}, {recovery}, seed {seed}");
    assert!(usual.contains("\nrestart ") && usual.ends_with(" passed\n"), "{context}\n{usual}");
    assert!(changed_lines(&usual, &longer) <= 3, "{context}\n{usual}\n{longer}");
    assert_ne!(usual, history(1_000, &[tenfold]), "{context}");
    assert!(!history(1_000, &["fault=[]"]).contains("\nrestart "), "{context}");
}

#[test]
fn a_history_follows_faults_and_intervals_but_hardly_one_record() {
    assert_stable_history(WORDS, MECHANISMS[0], 0);
}

#[test]
#[ignore = "slow: 64 runs"]
fn histories_are_stable_for_other_jobs_and_mechanisms() {
    for job in [WORDS, FLIGHTS] {
        for mechanism in MECHANISMS {
            (1..3).for_each(|seed| assert_stable_history(job, mechanism, seed));
        }
    }
}

#[test]
fn a_history_has_the_election_after_the_crash_of_a_leader() {
    let run = Simulation::set("failover", &["input.csv.limit=1000", FLIGHTS[2]]).run(0);
    let history = run.history_snapshot();
    let (before, after) = history.split_once("\nfault 2 ").unwrap();
    let (crashed, _) = after.trim_start().split_once(':').unwrap();
    assert!(before.contains(&format!("{crashed} leads in term")), "{history}");
    let next = after.lines().nth(1).unwrap();
    assert!(next.starts_with("election") && !next.contains(crashed), "{history}");
    let restored = run.outcome.restarts[0].checkpoint.unwrap();
    assert!(history.contains(&format!("restored chk{restored},")), "{history}");
}

#[test]
fn rows_follow_the_results_and_nothing_else() {
    let rows = |setting| {
        Simulation::set("word-count", &["input.words.count=3000", setting]).run(3).rows_snapshot()
    };
    let usual = rows("cluster.workers=4");
    assert_eq!(usual.lines().count(), 3_000);
    for setting in ["topology.parallelism.count=5", "checkpoint.interval=1001ms", "fault=[]"] {
        assert_eq!(usual, rows(setting), "{setting}");
    }
}

const SALES: &str = r#"
name = "sales"
input = { rate = "20/s", partitions = 2, csv = { file = "sales.csv" } }
fault = [{ at = "3s", crash = { who = "worker-of:group" } }]

[topology]
name = "sales"
sql = "CREATE TABLE sales (shop INT, cents BIGINT)"
query = "SELECT shop, SUM(cents) AS total FROM sales GROUP BY shop"
"#;

/// Writes a job with 100 shops. The last one has the given sale.
fn write_sales(folder: &Folder, cents: u64) {
    let others = String::from_iter((0..99).map(|shop| format!("{shop},5\n")));
    folder.write("sales.toml", SALES);
    folder.write("sales.csv", &format!("shop,cents\n{others}99,{cents}\n"));
}

#[test]
fn a_value_of_another_width_changes_one_line_of_the_rows() {
    let folder = Folder::new("snapshot-value");
    for recovery in ["recovery=checkpoints", "recovery=micro-batches", "recovery=changelog"] {
        let [old, new] = [5, 5_000_000_000].map(|cents| {
            write_sales(&folder, cents);
            Simulation::set(&folder.path("sales.toml"), &[recovery]).run(0).rows_snapshot()
        });
        assert_eq!((old.lines().count(), changed_lines(&old, &new)), (100, 1), "{recovery}");
    }
}

#[test]
fn the_command_line_compares_and_accepts() {
    let folder = Folder::new("snapshot-command");
    let run = |options: &str, code, part: &str| {
        let output = folder.shell(&format!("stormglass run sales.toml --snapshot kept {options}"));
        assert!(output.code == Some(code) && output.out.contains(part), "{output:?}");
        output.out
    };
    write_sales(&folder, 5);
    run("--accept --set 'thresholds=[\"latency.max < 1us\"]'", 1, "threshold");
    run("", 1, "kept/rows.txt does not exist yet");
    let history = run("--accept --history", 0, "fault 1 ");
    assert_eq!(format!("# version 2\n{history}"), folder.read("kept/history.txt"));
    folder.write("kept/history.txt", &history.replace('\n', "\r\n"));
    run("", 0, "passed");
    assert!(!run("--set fault=[]", 1, "\n-fault 1 ").contains("rows.txt"));

    write_sales(&folder, 4);
    let page = run("", 1, "\n--- kept/rows.txt\n+++ this run\n@@ -98,4 +98,4 @@\n");
    let changed = Vec::from_iter(page.lines().filter(|line| line.contains("\"shop\":99")));
    assert!(changed[0].starts_with('-') && changed[0].ends_with("\"total\":5}"), "{page}");
    assert!(changed[1].starts_with('+') && changed[1].ends_with("\"total\":4}"), "{page}");
    assert!(page.starts_with("changed: "), "{page}");
    run("--json", 1, "\"passed\": false");
    // The order of lines counts.
    let (first, rest) = history.split_once('\n').unwrap();
    folder.write("kept/history.txt", &format!("{rest}{first}\n"));
    let page = run("", 1, "kept/history.txt differs from this run only in line order");
    assert!(page.contains(&format!(" @@\n+{first}\n ")), "{page}");
    assert!(page.contains(&format!("\n-{first}\n")), "{page}");
    folder.write("kept/rows.txt", "");
    run("", 1, "… 90 more lines not shown");
}

fn assert_current_template(template: &str, job: &str) {
    let folder = Folder::new(&format!("snapshot-{template}"));
    folder.run(&["new", "job", &format!("--{template}")]);
    let output = folder.run(&["run", &format!("job/{job}"), "--snapshot", "kept", "--accept"]);
    assert_eq!(output.code, Some(0), "{output:?}");
    for name in ["rows.txt", "history.txt"] {
        let path = format!("templates/{template}/tests/snapshots/{name}");
        stored::check("snapshots", Path::new(&path), &folder.read(&format!("kept/{name}")))
            .unwrap();
    }
    let input = |snapshots| std::fs::read(folder.path(&format!("{snapshots}/generated.txt"))).ok();
    assert!(input("kept") == input("job/tests/snapshots"));
}

#[test]
fn the_sql_template_has_current_snapshots() {
    assert_current_template("sql", "job.sql");
}

#[test]
fn the_python_template_has_current_snapshots() {
    if has_python("pystorm") {
        assert_current_template("python", "topology.yaml");
    }
}

#[test]
#[should_panic = "expected      (count=2)\n  actual        (count=1)"]
fn rows_that_differ_are_shown_by_their_columns() {
    let run = Simulation::set("word-count", &["input.words.count=1", "fault=[]"]).run(0);
    run.rows("publish").select(&["count"]).assert_eq(&["2"]);
}
