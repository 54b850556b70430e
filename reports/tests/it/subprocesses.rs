//! Jobs with subprocesses: Flux files, components of scenarios, and functions of scripts.

use std::io::Write;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::executable::{CliOutput, Folder};

/// Whether Python can import these modules. Otherwise the test says that it is skipped.
pub(crate) fn has_python(modules: &str) -> bool {
    let output = Command::new("python3").args(["-c", &format!("import {modules}")]).output();
    let is_there = output.is_ok_and(|output| output.status.success());
    if !is_there {
        assert!(std::env::var_os("STORMGLASS_SKIP_NOTHING").is_none(), "Python lacks {modules}");
        // The harness hides the output of `eprintln!`.
        _ = writeln!(
            std::io::stderr(),
            "skipped: a test needs Python with {modules}; see .ci/libraries"
        );
    }
    is_there
}

pub(crate) const RELIABLE: [&str; 2] =
    ["n > 300 or emit(n % 3, n, id=n)", "emit(number % 3, number, id=number)"];
pub(crate) const PASS: &str = "emit(*values); ack()";
pub(crate) const COUNT: &str =
    "k = values[0]; memory[k] = memory.get(k, 0) + 1; emit(k, memory[k]); ack()";
/// A crash of the worker that has only `work`.
pub(crate) const CRASH: &str = r#"--set 'fault=[{at="8s",crash={who="worker-2"}}]'"#;

/// Writes `job.yaml` with the spout `numbers` and the bolt `work`.
pub(crate) fn job(name: &str, [next, fail]: [&str; 2], bolt: &str) -> Option<Folder> {
    let folder = has_python("json").then(|| Folder::new(&format!("subprocesses-{name}")))?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/multilang/child.py");
    std::fs::copy(script, folder.path("child.py")).unwrap();
    let component = |id: &str, class: &str, code: &[&str]| {
        let class = format!("org.apache.storm.flux.wrappers.{class}");
        let command = [&["python3", "child.py"], code].concat();
        json!([{ "id": id, "className": class, "constructorArgs": [command, ["key", "n"]] }])
    };
    let flux = json!({
        "name": "job", "config": { "topology.workers": 3 },
        "spouts": component("numbers", "spouts.FluxShellSpout", &[next, fail]),
        "bolts": component("work", "bolts.FluxShellBolt", &[bolt]),
        "streams": [{ "from": "numbers", "to": "work", "grouping": { "type": "SHUFFLE" } }],
    });
    folder.write("job.yaml", &flux.to_string());
    Some(folder)
}

#[track_caller]
pub(crate) fn assert_says(output: &CliOutput, code: i32, words: &str) {
    let text = format!("{}{}", output.out, output.err);
    let has_words = text.split_whitespace().collect::<Vec<_>>().join(" ").contains(words);
    assert!(
        output.code == Some(code) && has_words,
        "{:?}, not {code} with `{words}`:\n{text}",
        output.code
    );
}

#[test]
#[ignore = "slow: many subprocesses"]
fn correct_jobs_pass_under_random_faults() {
    let batches = "if kind != '__tick': held.append((id, values))\nelif held:\n ids = [of[0] for \
        of in held]\n for _, row in held: emit(*row, anchors=ids[::-1][:9] + [_])\n ack(*ids); \
        held.clear()";
    let ticks = r#"--set 'topology.storm.conf={"topology.tick.tuple.freq.secs"=1}'"#;
    let all_at_once = ["for k in range(300 * (n == 1)): emit(k % 3, k, id=k)", RELIABLE[1]];
    let later = [
        "k = held.pop() if held else memory.setdefault(len(memory), len(memory)); emit(0, k, \
         id=k)",
        "held.append(number)",
    ];
    let at_the_back =
        ["held += range(1000 * (n == 1)); held and emit(0, held[0], id=held.pop(0))", later[1]];
    let one_by_one =
        ["if acks == len(held) < 90: emit(acks % 3, acks, id=acks); held.append(0)", RELIABLE[1]];
    let pausing = ["n % 5 or emit(n % 3, n, id=n)", RELIABLE[1]];
    let spouts =
        [all_at_once, later, at_the_back, one_by_one, pausing].map(|spout| (spout, PASS, ""));
    for (spout, bolt, more) in spouts.into_iter().chain([(RELIABLE, batches, ticks)]) {
        let Some(folder) = job("correct", spout, bolt) else { return };
        assert_says(
            &folder.shell(&format!("stormglass campaign job.yaml --seeds 4 {more}")),
            0,
            "",
        );
    }
}

#[test]
#[ignore = "slow: many subprocesses"]
fn skipping_quiet_time_leaves_out_no_call_of_a_subprocess() {
    let counts_calls = "kind == '__tick' or emit(values[1], n); ack()";
    let ticks = r#"--set 'topology.storm.conf={"topology.tick.tuple.freq.secs"=5}' --set fault=[]"#;
    let crash = |worker| CRASH.replace("8s", "700s").replace("worker-2", worker);
    for (bolt, more) in
        [(counts_calls, ticks.to_string()), (PASS, crash("worker-1")), (PASS, crash("worker-2"))]
    {
        let Some(folder) = job("quiet", RELIABLE, bolt) else { return };
        let [(skipped, rows), full] = [true, false].map(|skips| {
            let output = folder.shell(&format!(
                "stormglass run job.yaml --set input.rate=47/h --set input.for=20min {more} \
                 --set phases.skip-quiet={skips} --rows rows.jsonl --final --json"
            ));
            assert_says(&output, 0, "passed");
            let report: Value = serde_json::from_str(&output.out).unwrap();
            let skipped = report["quiet"]["skipped_ns"].as_u64().unwrap_or(0);
            (Duration::from_nanos(skipped), folder.read("rows.jsonl"))
        });
        assert!(skipped.as_secs() > 600 && rows.lines().count() >= 15, "{more}: {skipped:?}");
        assert_eq!((Duration::ZERO, rows), full, "{more}");
    }
}

#[test]
#[ignore = "slow: over ten seconds"]
fn the_cause_of_wrong_rows_is_named() {
    for (spout, bolt, cause) in [
        (RELIABLE, COUNT, "`work` keeps state in the memory of its subprocess, and lost it"),
        ([RELIABLE[0], ""], PASS, "`numbers` did not emit"),
        (["emit(0, n)", ""], PASS, "`numbers` emits tuples without an id"),
        (RELIABLE, "memory[values[1]] = 0; memory[1]; ack()", "fails only with faults"),
    ] {
        let Some(folder) = job("cause", spout, bolt) else { return };
        assert_says(&folder.shell(&format!("stormglass run job.yaml {CRASH}")), 1, cause);
    }
}

#[test]
fn a_case_replays_without_its_subprocesses_and_starts_them_only_with_the_flag() {
    let Some(folder) = job("case", RELIABLE, COUNT) else { return };
    let output = folder.shell(&format!("stormglass run job.yaml {CRASH} --case it.json"));
    insta::assert_snapshot!(output.out);
    assert_says(&folder.shell("stormglass shrink it.json"), 64, "starts the code of `job.yaml`");
    assert_says(&folder.shell("stormglass shrink it.json --recorded"), 64, "`python3 child.py");
    assert_says(&folder.shell("stormglass shrink it.json --allow-programs --runs 6"), 1, "shrunk");
    folder.write("it.yaml", &folder.read("it.json"));
    assert_says(&folder.shell("stormglass explain it.yaml"), 64, "--allow-programs");
    assert_says(&folder.shell("stormglass run it.yaml"), 64, "unknown key");
    std::fs::remove_file(folder.path("child.py")).unwrap();
    for case in ["it.json", "it.min.case.json"] {
        assert_says(&folder.run(&["replay", case, "--recorded"]), 1, "reproduced: same digest");
    }
}

#[test]
#[ignore = "slow: many subprocesses"]
fn a_subprocess_that_misbehaves_is_named() {
    for (bolt, words) in [
        ("print('hello')", "has printed `hello`"),
        ("1 / 0", "ZeroDivisionError"),
        ("time.sleep(1000)", "has not finished answering within 3s"),
        ("while True: emit('x' * 9999, 0)", "more than 8 MB"),
        ("while True: sys.stderr.write('x' * 9999)", "more than 8 MB"),
        ("ack(); ack()", "has acked tuple 1, which is"),
        ("emit(1)", "one value for each"),
        ("emit(random.random(), 0); ack()", "runs do not repeat because of work"),
        ("n > 1 or threading.Timer(2, emit, [0, 0]).start(); ack()", "without a request"),
    ] {
        let Some(folder) = job("misbehaves", RELIABLE, bolt) else { return };
        let settings = "--set topology.storm.timeout=3s --set input.words.count=40 --set \
            'fault=[]'";
        assert_says(&folder.shell(&format!("stormglass run job.yaml {settings}")), 2, words);
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_bolt_that_never_acks_violates_progress() {
    let Some(folder) = job("never-acks", RELIABLE, "emit(*values)") else { return };
    let run = folder.shell(
        "stormglass run job.yaml --set topology.storm.timeout=3s --set input.words.count=40 \
        --set 'fault=[]'",
    );
    assert_says(&run, 1, "neither acked nor failed");
}

#[test]
fn no_process_outlives_a_killed_run() {
    let bolt = "subprocess.run('echo $$ $PPID > new; mv new pids; exec sleep 1000', shell=True)";
    let Some(folder) = job("killed", RELIABLE, bolt) else { return };
    let wait = |is_done: &dyn Fn() -> bool| {
        assert!((0..600).any(|_| {
            std::thread::sleep(Duration::from_millis(50));
            is_done()
        }))
    };
    let mut run = folder.spawn(&["run", "job.yaml"]);
    wait(&|| std::fs::exists(folder.path("pids")).unwrap());
    let is_alive = |pid| {
        Command::new("ps")
            .args(["-o", "stat=", "-p", pid])
            .output()
            .unwrap()
            .stdout
            .first()
            .is_some_and(|state| *state != b'Z')
    };
    let pids = folder.read("pids");
    assert!(pids.split_whitespace().all(is_alive));
    run.kill().and_then(|()| run.wait()).unwrap();
    wait(&|| !pids.split_whitespace().any(is_alive));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_scenario_puts_a_subprocess_between_rust_components() {
    let Some(folder) = job("rust", RELIABLE, PASS) else { return };
    folder.write(
        "job.toml",
        r#"name = "job"
        recovery = "stateful-bolts"
        guarantee = "at-least-once"
        input = { rate = "20/s", words = { count = 300 } }
        fault = [{ at = "8s", crash = { who = "worker" } }]
        thresholds = ["recovery-time.max < 5min"]
        allow-hazards = ["changed-rows"]
        [topology]
        name = "line-count"
        extends = true
        [topology.components.split]
        command = ["python3", "child.py", "emit(values[0].upper()); ack()"]
        fields = ["word"]
        inputs = [{ from = "lines" }]"#,
    );
    assert_says(&folder.shell("stormglass run job.toml"), 64, "--allow-programs");
    // The recovery time needs a copy of the run, with subprocesses of its own.
    assert_says(
        &folder.shell("stormglass run job.toml --allow-programs"),
        0,
        "recovery took up to",
    );
}

#[test]
fn kafka_components_are_known_and_other_classes_are_refused() {
    let folder = Folder::new("subprocesses-kafka");
    let flux = "components:
  - id: builder
    className: org.apache.storm.kafka.spout.KafkaSpoutConfig$Builder
    constructorArgs: ['kafka:9092', [orders]]
  - id: config
    className: org.apache.storm.kafka.spout.KafkaSpoutConfig
    constructorArgs: [ref: builder]
spouts:
  - { id: in, className: org.apache.storm.kafka.spout.KafkaSpout, constructorArgs: [ref: config] }
bolts: [{ id: out, className: org.apache.storm.kafka.bolt.KafkaBolt }]
streams: [{ from: in, to: out, grouping: { type: FIELDS, args: [value] } }]";
    folder.write("job.yaml", flux);
    folder.write("in.jsonl", "{}\n");
    let output =
        folder.shell("stormglass run job.yaml --input in=in.jsonl --set 'fault=[]' --rows -");
    assert_says(
        &output,
        0,
        r#"{"topic":"orders","partition":0,"offset":0,"key":null,"value":"{}"}"#,
    );
    folder.write("job.yaml", &flux.replace("org.apache.storm.kafka.bolt", "com.shop"));
    assert_says(
        &folder.shell("stormglass run job.yaml"),
        64,
        "job.yaml:10: the Java class `com.shop.KafkaBolt`",
    );
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_python_functions_replace_those_of_a_script() {
    let Some(folder) = job("functions", RELIABLE, PASS) else { return };
    folder.write(
        "job.sql",
        "CREATE TABLE t (line STRING, price DECIMAL(9, 2), ts TIMESTAMP(3))
         WITH ('connector' = 'filesystem', 'path' = 'in', 'format' = 'json');
         CREATE FUNCTION split_line AS 'udfs.words' LANGUAGE PYTHON;
         CREATE FUNCTION gross AS 'com.shop.Tax';
         SELECT word, SUM(size) AS letters, SUM(gross(price, ts)) AS total
         FROM t, LATERAL TABLE(split_line(line)) AS w(word, size) GROUP BY word;",
    );
    let functions = "from typing import Iterator
from pyflink.table import DataTypes
from pyflink.table.udf import udf
def words(line) -> Iterator[tuple[str, int]]:
    print(line)
    return ((word, len(word)) for word in line.split())
@udf(result_type=DataTypes.DECIMAL(9, 2))
def gross(price, at): return price * at.day";
    folder.write("udfs.py", functions);
    let row = json!({ "line": "a storm a", "price": 0.1, "ts": "2026-01-03 10:00:00.5" });
    folder.write("t.jsonl", &format!("{row}\n").repeat(50));
    let run = "stormglass run job.sql --functions udfs.py --input t=t.jsonl";
    assert_says(&folder.shell(&format!("{run} --case it.json --rows rows --final")), 0, "");
    let first: Value = folder.read("rows").lines().next().unwrap().parse().unwrap();
    assert_eq!(first["row"], json!({ "word": "a", "letters": 100, "total": 30.0 }));
    folder.write("udfs.py", &functions.replace("at.day", "at.week"));
    let failed = folder.shell(run);
    assert_says(&failed, 2, "udfs.py:8");
    assert_says(&failed, 2, "AttributeError");
    assert_says(
        &folder.shell("stormglass replay it.json --recorded"),
        0,
        "reproduced: same digest",
    );
}

/// A program that imports `os` is impure, so each of its subprocesses is a process.
#[test]
#[ignore = "slow: many subprocesses"]
fn shared_answers_equal_those_of_separate_subprocesses() {
    if !has_python("pystorm") {
        return;
    }
    for words in ["tup.values.text.split()", "set(tup.values.text.split())"] {
        let [shared, separate] = ["", "import os\n"].map(|import| {
            let folder = Folder::new("subprocesses-shared");
            folder.shell("stormglass new words --python");
            let path = "words/resources/split.py";
            let split = folder.read(path).replace("tup.values.text.split()", words);
            folder.write(path, &format!("{import}{split}"));
            let line = "cd words && stormglass campaign in-memory.yaml --seeds 4 -j2 --no-shrink";
            let output = folder.shell(line);
            assert_says(&output, 1, "check `same-rows` failed at `count");
            // A case has the digest and all answers.
            let cases = folder.shell("cat words/stormglass-runs/*.case.json").out;
            assert!(cases.contains("digest"));
            (output.out, cases)
        });
        assert!(shared == separate, "{words}");
    }
}

/// Copies a job of pystorm components, with the modes of its bolts `price` and `store`.
fn billing(price: &str, store: &str) -> Option<Folder> {
    let name = format!("subprocesses-billing-{price}-{store}");
    let folder = has_python("pystorm").then(|| Folder::new(&name))?;
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/multilang/billing");
    folder.shell(&format!("cp -r '{source}'/* ."));
    let flux = folder.read("batching.yaml").replace("price.py, ok", &format!("price.py, {price}"));
    folder.write("batching.yaml", &flux.replace("store.py, ok", &format!("store.py, {store}")));
    Some(folder)
}

/// In this seed the spout moves to another worker after it has committed its last offset.
#[test]
#[ignore = "slow: many subprocesses"]
fn a_spout_that_starts_over_at_its_end_finishes() {
    let Some(folder) = billing("ok", "ok") else { return };
    let line = "stormglass campaign batching.yaml --seeds 2..3 --set topics.meters.words.count=200";
    assert_says(&folder.shell(line), 0, "passed");
}

#[test]
#[ignore = "slow: many subprocesses"]
fn the_cause_of_lost_rows_is_tried() {
    for (price, store, cause) in [
        ("dedup", "ok", "details `price` drops the replay of a tuple that it remembers"),
        ("unanchored", "ok", "details `price` emits tuples without an anchor"),
        ("ok", "buffer", "details `store` acks tuples before it emits their results"),
    ] {
        let Some(folder) = billing(price, store) else { return };
        let line = r#"stormglass run batching.yaml --seed 3 --set topics.meters.words.count=200 \
            --set cluster.workers=5 --set 'fault=[{at="5s",crash={who="worker-of:store"}}]'"#;
        assert_says(&folder.shell(line), 1, cause);
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_tuples_that_fail_for_good_are_lost() {
    let bolt = "send('fail', id=id) if values[1] % 10 == 0 else (emit(*values), ack())";
    for (name, next, place) in [
        ("no-id", "n > 50 or emit(n % 3, n)", "work"),
        ("no-replay", "n > 50 or emit(n % 3, n, id=n)", "numbers"),
    ] {
        let Some(folder) = job(&format!("failed-{name}"), [next, "None"], bolt) else { return };
        let run = "stormglass run job.yaml --set fault=[]";
        assert_says(&folder.shell(run), 1, &format!("5 tuples lost in {place}"));
        let allowed = folder.shell(&format!("{run} --allow failed-tuples=10% -v"));
        assert_says(&allowed, 0, "50 = 45 used + 0 filtered + 0 pending + 5 lost");
        assert_says(&allowed, 0, "but 5 tuples lost");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_an_untracked_tuple_on_which_a_bolt_raises_is_lost_unless_it_is_acked_later() {
    let raises = "send('error', msg='KeyError') if values[1] % 10 == 0 else emit(*values)";
    let retries = format!("{raises}\nheld.append(id)\nif n % 25 == 0: ack(*held); held.clear()");
    let goes_on = "values[1] % 10 or send('error', msg='used a default'); emit(*values)";
    for (bolt, code, text) in [
        (raises, 1, "5 tuples lost in work"),
        (&retries, 0, "none lost"),
        (goes_on, 0, "none lost"),
    ] {
        let Some(folder) = job("raised", ["n > 50 or emit(n % 3, n)", "None"], bolt) else {
            return;
        };
        assert_says(&folder.shell("stormglass run job.yaml --set fault=[]"), code, text);
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_failed_tuples_do_not_hide_what_a_crash_loses() {
    let bolt = format!("if values[1] % 10 == 0: send('fail', id=id)\nelse: {COUNT}");
    let Some(folder) = job("masked", [RELIABLE[0], "None"], &bolt) else { return };
    let output = folder.shell(&format!("stormglass run job.yaml {CRASH} --json"));
    assert_says(&output, 1, r#""invariant": "same-rows""#);
    assert_says(&output, 1, "tuples lost in numbers");
}

/// Sends 400 tuples whose second value is the attempt, and sends a failed one again.
const RETRYING: [&str; 2] = ["n > 400 or emit(n, 0, id=n)", "emit(number, 1, id=number)"];
const FAILS_FIRST_ATTEMPT: &str = "send('fail', id=id) if values[0] % 10 == 0 == values[1] else";

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_retry_is_a_duplicate_only_if_the_failed_attempt_had_a_result() {
    let no_retry = [RETRYING[0], ""];
    for (spout, bolt, duplicates) in [
        (RETRYING, format!("{FAILS_FIRST_ATTEMPT} (emit(values[0], 0), ack())"), 0),
        (RETRYING, format!("{FAILS_FIRST_ATTEMPT} (emit(0, 0), emit(0, 0), ack())"), 0),
        (RETRYING, format!("emit(values[0], 0); {FAILS_FIRST_ATTEMPT} ack()"), 40),
        (no_retry, format!("emit(values[0], 0); {FAILS_FIRST_ATTEMPT} ack()"), 0),
    ] {
        let Some(folder) = job("retries", spout, &bolt) else { return };
        let output = folder.shell("stormglass run job.yaml --set fault=[] --json");
        let report: Value = serde_json::from_str(&output.out).expect(&output.err);
        assert_eq!(report["duplicates"]["outputs"], duplicates, "{bolt}");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_loss_without_ackers_names_their_setting() {
    let bolt = format!("{FAILS_FIRST_ATTEMPT} (emit(*values), ack())");
    let Some(folder) = job("no-ackers", RETRYING, &bolt) else { return };
    let workers = r#""topology.workers":3"#;
    let without_ackers = format!(r#"{workers},"topology.acker.executors":0"#);
    folder.write("job.yaml", &folder.read("job.yaml").replace(workers, &without_ackers));
    for faults in ["--set fault=[]", CRASH, &CRASH.replace("worker-2", "worker-1")] {
        let output = folder.shell(&format!("stormglass run job.yaml {faults}"));
        let page = output.out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(page.contains("`topology.acker.executors: 0`"), "{page}");
        assert!(!page.contains("not known") && !page.contains("no id"), "{page}");
    }
}
