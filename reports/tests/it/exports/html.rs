//! Tests that the page of a run is complete, self-contained and small. `.ci/browser` draws it.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use flate2::read::GzDecoder;
use serde_json::Value;

use crate::executable::{BUG, Folder, flights_with_bug};

/// A run with a crash, a slow store and a few checkpoints.
const SHORT: [&str; 6] = ["run", "word-count", "--seed", "3", "--set", "input.words.count=5000"];
/// Elements without an end tag.
const VOID: [&str; 3] = ["meta", "br", "input"];
/// Elements whose end tag is optional.
const OPTIONAL_END: [&str; 5] = ["td", "th", "tr", "p", "li"];

fn page(folder: &Folder, arguments: &[&str]) -> String {
    let output = folder.run(&[arguments, &["--html", "run.html"]].concat());
    assert_eq!(output.err, "", "{}", output.out);
    folder.read("run.html")
}

/// Splits a page into its embedded JSON data and the document without data, script and style.
fn split_page(page: &str) -> (Value, String) {
    let cut = |text: &str, from: &str, to: &str| {
        let (before, rest) = text.split_once(from).unwrap();
        let (inside, after) = rest.split_once(to).unwrap();
        (inside.to_string(), format!("{before}{from}{to}{after}"))
    };
    let (data, rest) = cut(page, "<script type=\"application/json\" id=\"data\">", "</script>");
    let rest = rest.split_once("<script>\n").unwrap().0.to_string() + "</body></html>";
    let (_, rest) = cut(&rest, "<style>\n", "</style>");
    (serde_json::from_str(&data).unwrap(), rest)
}

fn assert_well_nested(document: &str) {
    let mut open: Vec<&str> = Vec::new();
    for tag in document.split('<').skip(1) {
        let name = tag.split([' ', '>']).next().unwrap();
        if name.starts_with('!') || VOID.contains(&name) {
            continue;
        }
        match name.strip_prefix('/') {
            None => open.push(name),
            Some(name) => {
                while open.last().is_some_and(|last| *last != name && OPTIONAL_END.contains(last)) {
                    open.pop();
                }
                assert_eq!(open.pop(), Some(name), "</{name}> ends something else");
            }
        }
    }
    assert_eq!(open, Vec::<&str>::new(), "never ended");
}

#[test]
fn the_page_is_whole_and_needs_nothing_else() {
    let page = page(&Folder::new("html_whole"), &SHORT);
    for outside in [" src=", "<link", "@import", "url(", "fetch("] {
        assert!(!page.contains(outside), "it asks for something outside: {outside}");
    }
    let (data, document) = split_page(&page);
    assert_well_nested(&document);
    let sections =
        ["tiles", "timeline", "faults", "recoveries", "restarts", "checkpoints", "flow", "plan"];
    let ids: BTreeSet<&str> =
        document.split(" id=\"").skip(1).map(|rest| rest.split('"').next().unwrap()).collect();
    for id in sections.into_iter().chain(["drawing", "panel", "tip", "repeat", "data"]) {
        assert!(ids.contains(id), "there is no #{id}");
    }
    // Every element id and data field that the script uses exists.
    let script = page.split_once("// Shared core of a run's").unwrap().1;
    let script = script.replace(include_str!("../../../web/vendor/dagre.min.js"), "");
    for name in script.split("$(\"").skip(1).map(|rest| rest.split('"').next().unwrap()) {
        assert!(ids.contains(name), "the script looks for #{name}");
    }
    for (letter, object) in [("D", &data), ("S", &data["history"]), ("E", &data["events"])] {
        for (at, dot) in script.match_indices(&format!("{letter}.")) {
            let part = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '_';
            let rest = &script[at + dot.len()..];
            let name: String = rest.chars().take_while(char::is_ascii_alphanumeric).collect();
            if script[..at].ends_with(part) || name.is_empty() {
                continue;
            }
            assert!(object.get(&name).is_some(), "the script reads {letter}.{name}");
        }
    }
}

/// The embedded data agrees with the run's outcome.
#[test]
fn the_page_draws_what_was_run() {
    let folder = Folder::new("html_data");
    let (data, document) = split_page(&page(&folder, &SHORT));
    let outcome: Value =
        serde_json::from_str(&folder.run(&[&SHORT[..], &["--json"]].concat()).out).unwrap();
    let length = |value: &Value| value.as_array().unwrap().len() as u64;
    let sum = |name: &str| -> u64 {
        data["series"][name].as_array().unwrap().iter().map(|n| n.as_u64().unwrap()).sum()
    };
    assert_eq!(data["end"].as_u64().unwrap(), outcome["ended_ns"].as_u64().unwrap() / 1_000);
    assert_eq!(length(&data["faults"]), length(&outcome["faults"]));
    assert_eq!(length(&data["generations"]), length(&outcome["restarts"]) + 1);
    let stages = data["recoveries"].as_array().unwrap().iter();
    let phases = stages.flat_map(|stage| stage["phases"].as_array().unwrap());
    let drawn: u64 = phases.map(|micros| micros.as_u64().unwrap()).sum();
    let recoveries = outcome["recoveries"].as_array().unwrap().iter();
    let measured: u64 =
        recoveries.map(|recovery| recovery["recovery_time_ns"].as_u64().unwrap()).sum();
    assert!(drawn > 0 && drawn.abs_diff(measured / 1_000) < 100, "{drawn} us, {measured} ns");
    assert_eq!(Value::from(length(&data["checkpoints"])), outcome["checkpoints"]["triggered"]);
    assert_eq!(Value::from(sum("read") + sum("again")), outcome["flow"]["read"]);
    assert_eq!(Value::from(sum("again")), outcome["flow"]["replayed"]);
    assert_eq!(sum("arrived"), 5_000);
    let published: u64 =
        outcome["published"].as_object().unwrap().values().map(|n| n.as_u64().unwrap()).sum();
    assert_eq!(sum("visible"), published);
    // All columns of the `history` data have the same length, and the events are present.
    let events = length(&data["events"]["t"]);
    assert!(events > 0);
    let history = &data["history"];
    let entries = length(&history["t"]);
    assert!(entries > 20);
    for column in ["n", "w", "e"] {
        assert_eq!(length(&history[column]), entries, "{column}");
    }
    assert_eq!(history["s"].as_str().unwrap().chars().count() as u64, entries);
    for (at, cause) in data["events"]["c"].as_array().unwrap().iter().enumerate() {
        assert!(cause.as_i64().unwrap() < at as i64, "a cause comes first");
    }
    let rows = document.matches(" data-checkpoint=").count() as u64;
    assert_eq!(rows, length(&data["checkpoints"]), "a row for each checkpoint");
    // A completed checkpoint covers every task, and every task's process has a lane.
    let (tasks, nodes) = (length(&data["tasks"]), length(&data["nodes"]) as i64);
    let completed = data["checkpoints"].as_array().unwrap().iter().find(|c| c["bytes"] != 0);
    assert_eq!(length(&completed.unwrap()["parts"]), tasks);
    for generation in data["generations"].as_array().unwrap() {
        for node in generation["tasks"].as_array().unwrap() {
            assert!((0..nodes).contains(&node.as_i64().unwrap()));
        }
    }
}

/// The page of a failure names the invariant and the replay command. It opens at the violation and
/// shows the causes of its last witness observation.
#[test]
fn the_page_of_a_failure_names_the_violated_invariant() {
    let folder = Folder::new("html_failure");
    let run = flights_with_bug(&[]);
    let page = page(&folder, &run);
    let (data, document) = split_page(&page);
    assert_well_nested(&document);
    let number = |value: &Value| value.as_u64().unwrap();
    let (from, to) = (number(&data["focus"][0]), number(&data["focus"][1]));
    assert!((from..=to).contains(&number(&data["violations"][0]["at"])));
    assert!((to - from) * 4 < number(&data["end"]), "{from} to {to}");
    let signs = data["history"]["s"].as_str().unwrap();
    assert_eq!(signs.chars().nth(number(&data["witness"]) as usize), Some('✗'));
    let messages = data["events"]["messages"].as_array().unwrap();
    assert!(messages.contains(&"Fence".into()), "{messages:?}");
    assert!(document.contains("<span class=\"verdict red\">failed</span>: "));
    assert!(document.contains("<div class=\"violation\"><h3>"));
    let case = "stormglass-runs/flight-delays-7-restore-one-too-far.case.json";
    assert!(document.replace("&#x2f;", "/").contains(&format!("replay {case}")));
    // Replaying the case gives the same page.
    let output = folder.run(&["replay", case, "--html", "again.html"]);
    assert_eq!(output.err, "");
    assert_eq!(folder.read("again.html"), page);
}

/// Ten virtual minutes on 20 machines with few records, so that checkpoints and the control plane
/// dominate the page size.
const LARGE: [&str; 18] = [
    "run",
    "reference",
    "--seed",
    "1",
    "--set",
    "cluster.workers=20",
    "--set",
    "topology.parallelism.count=16",
    "--set",
    "topology.parallelism.words=4",
    "--set",
    "topology.parallelism.publish=4",
    "--set",
    "input.rate=20/s",
    "--set",
    "input.words.count=12000",
    "--set",
    "checkpoint.interval=2s",
];

#[test]
#[ignore = "slow: a long run"]
fn the_page_of_ten_minutes_on_twenty_machines_is_small() {
    let folder = Folder::new("html_large");
    let page = page(&folder, &LARGE);
    let (data, _) = split_page(&page);
    let minutes = data["end"].as_u64().unwrap() / 60_000_000;
    let (nodes, checkpoints) = (&data["nodes"], &data["checkpoints"]);
    assert!(minutes >= 10 && nodes.as_array().unwrap().len() >= 20);
    assert!(checkpoints.as_array().unwrap().len() > 250);
    assert!(page.len() < 5_000_000, "{} bytes", page.len());
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_page_of_the_flights_can_be_sent_by_mail() {
    let page = page(&Folder::new("html_flights"), &["run", "flight-delays"]);
    assert!(
        page.len() <= 1_500_000 && page.matches(" data-lineage=").count() >= 200,
        "{}",
        page.len()
    );
}

/// Writing a page does not change the run.
#[test]
fn a_page_changes_nothing() {
    let folder = Folder::new("html_nothing");
    let with = folder.run(&[&SHORT[..], &["--html", "run.html"]].concat());
    assert_eq!(with, folder.run(&SHORT));
}

/// The trace of this run ends with its first rows, long before the events.
#[test]
fn the_page_of_a_long_run_shows_a_dropped_record_and_a_failure_near_its_end() {
    let folder = Folder::new("html_brief");
    let rows = (0..10_000).map(|number| format!("{number}\n"));
    folder.write("t.csv", &format!("n\n{}", String::from_iter(rows)));
    let job = r#"name = "job"
        input = { rate = "500/s", csv = { file = "t.csv" } }
        fault = [{ at = "80%", crash = { who = "worker" } }]
        [topology]
        name = "job"
        sql = "CREATE TABLE t (n INT); SELECT n FROM t WHERE n <> 9876""#;
    folder.write("job.toml", job);
    let right = page(&folder, &["run", "./job.toml"]);
    assert!(right.contains("Dropped records <span class=\"soft\">1 record<"));
    assert!(right.contains("by its source<td>9876<"));
    let lineage = lineage_of(&page(&folder, &["run", "./job.toml", BUG[0], BUG[1]]));
    assert!(lineage.contains("fault 1: ") && !lineage.contains("memory limit"));
}

fn lineage_of(page: &str) -> String {
    let (data, _) = split_page(page);
    let packed = BASE64_STANDARD.decode(data["job"]["lineage"].as_str().unwrap()).unwrap();
    std::io::read_to_string(GzDecoder::new(&packed[..])).unwrap()
}

#[test]
fn a_late_row_does_not_hide_the_records_of_a_later_window() {
    let folder = Folder::new("late_in_hop");
    let script = "CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
        WITH ('connector' = 'kafka', 'format' = 'csv');
        SELECT window_end, COUNT(*) AS n
        FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '2' MINUTE))
        GROUP BY window_start, window_end";
    folder.write("job.sql", script);
    folder.write("t.csv", "ts\n2026-01-01 00:01:10\n2026-01-01 00:00:20\n");
    let command = "run job.sql --input t=t.csv --set fault=[] --set topics.t.partitions=1 \
        --set topics.t.rate=1/s";
    let page = page(&folder, &Vec::from_iter(command.split(' ')));
    assert!(page.contains("missed some windows"));
    let lineage = lineage_of(&page);
    assert!(!lineage.contains("without a record"), "{lineage}");
}
