//! Snapshot tests of the text reports. After an intended change, update the files in `snapshots`:
//! `INSTA_UPDATE=always cargo test -p stormglass --test it`.

use std::collections::BTreeSet;

use crate::executable::{FLIGHTS, Folder, flights_with_bug};

#[test]
fn a_summary() {
    let output = Folder::new("a_summary").run(&[&FLIGHTS[..], &["-v"]].concat());
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    assert_plain_layout(&output.out);
    insta::assert_snapshot!(output.out);
}

#[test]
fn the_short_report_has_faults_and_rows_or_the_finding() {
    let folder = Folder::new("short_report");
    for (arguments, parts) in [
        (FLIGHTS.to_vec(), ["passed: ", "slow-disk", "\nrecovery ", "\nresult ", "\nrerun "]),
        (flights_with_bug(&[]), ["failed: ", "slow-disk", "\ndetected ", "`shrink`", "\nreplay "]),
    ] {
        let page = folder.run(&arguments).out;
        assert_plain_layout(&page);
        assert!(
            page.lines().count() <= 30 && parts.iter().all(|part| page.contains(part)),
            "{page}"
        );
    }
}

#[test]
fn a_failure() {
    let arguments = flights_with_bug(&["-v"]);
    let output = Folder::new("a_failure").run(&arguments);
    assert_eq!((output.code, output.err.as_str()), (Some(1), ""), "{}", output.out);
    assert_plain_layout(&output.out);
    let paragraph =
        &output.out[output.out.find("Failed: ").unwrap()..output.out.find("\nFaults").unwrap()];
    insta::assert_snapshot!(paragraph);
}

#[test]
fn a_short_timeline() {
    let counts = ["--set", "input.words.count=3000", "--timeline", "-v"];
    let output = Folder::new("a_timeline")
        .run(&[&["run", "word-count", "--seed", "3"][..], &counts].concat());
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    assert_plain_layout(&output.out);
    let from = output.out.find("Timeline").unwrap();
    let to = output.out.find("\ndigest").unwrap();
    insta::assert_snapshot!(&output.out[from..to]);
}

#[test]
fn the_legend_of_a_timeline_has_exactly_its_marks() {
    let run = "stormglass run failover --set input.csv.limit=300 --set input.rate=10/s --timeline";
    let output = Folder::new("timeline_legend").shell(run);
    let (_, timeline) = output.out.split_once("Timeline: ").unwrap();
    let (legend, events) = timeline.split_once("\n\n").unwrap();
    let (headings, events) = events.split_once('\n').unwrap();
    let (start, end) = (headings.find('c').unwrap(), headings.len());
    let cells = events
        .lines()
        .take_while(|line| !line.is_empty())
        .flat_map(|line| line[start..end].chars());
    let used = BTreeSet::from_iter(cells.filter(|cell| !". ".contains(*cell)));
    // The marks follow the line with the last column, and are 31 characters apart.
    let (_, marks) = legend.split_once("worker-1").unwrap();
    let explained = marks.lines().skip(1).flat_map(|line| line.chars().skip(2).step_by(31));
    assert_eq!(BTreeSet::from_iter(explained), used, "{legend}");
    assert!("ov<?+".chars().all(|mark| used.contains(&mark)), "{legend}");
}

#[test]
fn the_catalog() {
    let folder = Folder::new("catalog");
    let (short, all) = (folder.run(&["list"]).out, folder.run(&["list", "--all"]).out);
    assert!(short.contains("  failover ") && !short.contains("  swarm-wire "), "{short}");
    insta::assert_snapshot!(all);
}

/// Asserts that no line has over 100 columns, trailing blanks or colours. Replay commands are
/// exempt.
#[track_caller]
fn assert_plain_layout(page: &str) {
    for line in page.lines().filter(|line| !line.contains("cargo run")) {
        assert!(line.chars().count() <= 100, "wider than a page: {line}");
        assert_eq!(line, line.trim_end(), "blanks at the end");
        assert!(!line.contains('\x1b'), "colours without a terminal");
    }
}

/// Reports of permanent losses: a corrupt log on two of three coordinators, a wiped store, and a
/// wiped sink system.
#[test]
fn what_is_gone_for_good() {
    let fault = |at: &str, action: &str, who: &str| {
        format!(
            r#"{{ "trigger": {{ "at": "{at}" }}, "action": {{ {action} }}, "target": "{who}" }}"#
        )
    };
    let (rot, crash) = (r#""rot": { "file": "0", "bit": "300" }"#, r#""crash": { "down": "1s" }"#);
    let (wipe, die) = (r#""wipe": {}"#, r#""crash": {}"#);
    let quorum: Vec<String> = ["coordinator-1", "coordinator-2"]
        .iter()
        .flat_map(|who| [fault("3s", rot, who), fault("3100ms", crash, who)])
        .collect();
    let store = vec![fault("5s", wipe, "store"), fault("5010ms", die, "worker-1")];
    let completed = |action: &str| {
        let trigger = r#"{ "on": { "event": "checkpoint-completed", "nth": 2 } }"#;
        format!(r#"{{ "trigger": {trigger}, "action": {{ {action} }}, "target": "sink-system" }}"#)
    };
    let sink_system = vec![completed(wipe), completed(crash)];
    let pages = [("quorum", quorum), ("store", store), ("sink-system", sink_system)].map(
        |(name, faults)| {
            let folder = Folder::new(name);
            let head = r#""version": 1, "scenario": "word-count", "seed": "3""#;
            folder
                .write("plan.json", &format!("{{ {head}, \"faults\": [{}] }}", faults.join(", ")));
            let run = [
                "run",
                "word-count",
                "--fault-plan",
                "plan.json",
                "--set",
                "cluster.coordinators=3",
            ];
            let output =
                folder.run(&[&run[..], &["--set", "input.words.count=5000", "-v"]].concat());
            assert_eq!((output.code, output.err.as_str()), (Some(2), ""), "{}", output.out);
            assert_plain_layout(&output.out);
            output.out[..output
                .out
                .find("\nRestarts")
                .or(output.out.find("\nRecovery time"))
                .or(output.out.find("\nThroughput"))
                .unwrap()]
                .to_string()
        },
    );
    insta::assert_snapshot!(pages.join("\n\n"));
}

#[test]
fn a_follower_that_gets_a_new_disk_is_outside_the_fault_model() {
    let folder = Folder::new("new-disk");
    let rows = (0..200).map(|id| format!("{id},a{},{}\n", id % 20, id * 7 - 500));
    folder.write("pay.csv", &format!("id,account,cents\n{}", String::from_iter(rows)));
    folder.write(
        "pay.toml",
        r#"name = "pay"
        input = { rate = "20/s", partitions = 2, csv = { file = "pay.csv" } }
        cluster = { workers = 3, coordinators = 3 }
        fault = [{ at = "40%", wipe-and-rejoin = { who = "follower", down = "1s" } }]
        topology.name = "pay"
        topology.sql = """
        CREATE TABLE pay (id INT, account STRING, cents BIGINT);
        SELECT account, SUM(cents) AS balance, COUNT(*) AS n FROM pay GROUP BY account
        """"#,
    );
    let output = folder.run(&["run", "pay.toml"]);
    let words = "`one-vote` is violated only with fault 1 (wipe-and-rejoin on coordinator-";
    crate::subprocesses::assert_says(&output, 2, words);
}

#[test]
fn network_faults_name_their_sides() {
    let folder = Folder::new("sides");
    let partition = |shape| {
        format!("partition = {{ who = 'worker-1', among = 'workers', shape = '{shape}', deal = 1")
    };
    let cut = "cut = { from = 'worker-1', to = 'worker-2', symmetric = false".to_string();
    for (action, words) in [
        (partition("isolate"), "separates worker-1 from worker-2, worker-3"),
        (partition("one-way"), "blocks messages from worker-1 to worker-2, worker-3"),
        (cut, "cut link to worker-2 one way"),
    ] {
        let fault = format!("fault=[{{ at = '500ms', {action}, for = '1s' }} }}]");
        let small = ["--set", "input.words.count=1000", "--set", "cluster.workers=3"];
        let run = ["run", "word-count", "--set", &fault, "--html", "run.html"];
        let output = folder.run(&[&run[..], &small].concat());
        assert!(output.out.contains(words), "{output:?}");
        assert!(folder.read("run.html").contains(words));
    }
}
