//! Kafka applications with real clients. Their sources are in `tests/applications`.

use std::io::Write;

use crate::executable::{CliOutput, EXECUTABLE, Folder};
use crate::kinds::table::Row;
use crate::subprocesses::assert_says;

mod services;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/applications");
const RELEASES: [&str; 2] = ["3.9.1", "4.4.0"];
const EXACTLY_ONCE: &str = "--guarantee exactly-once";

pub(super) struct Project {
    pub(super) folder: Folder,
    pub(super) clients: String,
    /// Further variables of each command, as `NAME=VALUE`.
    variables: &'static str,
}

impl Project {
    /// Returns `None` without the clients, and says that the test is skipped.
    fn new(test: &str, records: u64) -> Option<Project> {
        Project::of_sources(test, records, ".")
    }

    /// Builds `app.jar` from a folder of the sources.
    pub(super) fn of_sources(test: &str, records: u64, sources: &str) -> Option<Project> {
        let Ok(clients) = std::env::var("STORMGLASS_TEST_KAFKA") else {
            assert!(std::env::var_os("STORMGLASS_SKIP_NOTHING").is_none(), "see .ci/kafka");
            // The harness hides the output of `eprintln!`.
            _ = writeln!(std::io::stderr(), "skipped: a test needs Kafka's clients; see .ci/kafka");
            return None;
        };
        let folder = Folder::new(test);
        let line = |n| format!("{{\"key\": \"k{n}\", \"value\": \"v{}\"}}\n", n * n % 13);
        folder.write("in.jsonl", &String::from_iter((1..=records).map(line)));
        let built = folder.shell(&format!(
            "set -e; PATH=${{JAVA_HOME:+$JAVA_HOME/bin:}}$PATH; cp '{SOURCES}/copier.py' .
             javac -J-XX:TieredStopAtLevel=1 -proc:none -d c \\
               -cp '{clients}/3.9.1/*:{clients}/storm/*' '{SOURCES}/{sources}'/*.java
             jar cf app.jar -C c ."
        ));
        assert_eq!(built.code, Some(0), "{}", built.err);
        Some(Project { folder, clients, variables: "" })
    }

    pub(super) fn stormglass(&self, arguments: &str) -> CliOutput {
        let (cache, python) = (env!("CARGO_TARGET_TMPDIR"), format!("{}/python", self.clients));
        let output = self.folder.shell(&format!(
            "export XDG_CACHE_HOME='{cache}' PYTHONPATH='{python}' {}\nstormglass -q {arguments}",
            self.variables
        ));
        println!("stormglass {arguments}\n{}{}", output.out, output.err);
        output
    }

    /// Returns a shell line that builds the class `Main` into the jar. It calls `class` with a
    /// fixed argument, which may be empty, so that rebuilding the jar can add or remove a bug.
    pub(super) fn rebuild(&self, class: &str, argument: &str) -> String {
        let code = format!(
            "public class Main {{ public static void main(String[] words) throws Exception {{ \
             {class}.main(\"{argument}\".isEmpty() ? words \
             : new String[] {{\"{argument}\"}}); }} }}"
        );
        format!(
            "echo '{code}' > Main.java; PATH=${{JAVA_HOME:+$JAVA_HOME/bin:}}$PATH; \
             javac -J-XX:TieredStopAtLevel=1 -proc:none -d c \
             -cp 'c:{0}/3.9.1/*:{0}/storm/*' Main.java; jar cf app.jar -C c .",
            self.clients
        )
    }

    /// Checks the row of a kind in the table. `[line, table]` are the forms of a fault. `editable`
    /// has the arguments of a job, and the shell lines that put a bug into it and fix it.
    pub(super) fn check_row(
        &self,
        kind: &str,
        [job, keys]: [&str; 2],
        [line, table]: [&str; 2],
        [editable, bug, fix]: [&str; 3],
    ) {
        let libraries = std::env::var("PYTHONPATH").unwrap_or_default();
        let python = format!("{}/python:{libraries}", self.clients);
        let row = Row {
            kind,
            executable: EXECUTABLE,
            folder: &std::path::PathBuf::from(self.folder.path("")),
            variables: &[("XDG_CACHE_HOME", env!("CARGO_TARGET_TMPDIR")), ("PYTHONPATH", &python)],
            job,
            project_file: keys,
            fault: line,
            fault_table: table,
            allow: "missing-rows",
            starts_programs: true,
        };
        Row { job: editable, ..row }.check_fix(bug, fix);
        row.check_commands();
        assert_eq!(self.folder.shell(fix).code, Some(0));
        row.check_studies(editable);
    }

    /// Returns the sum of the digests in the folder of a campaign.
    pub(super) fn digest_sum(&self, out: &str) -> u64 {
        let totals = self.folder.read(&format!("{out}/totals.json"));
        let totals: serde_json::Value = serde_json::from_str(&totals).unwrap();
        totals["jobs"][0]["digest_sum"].as_u64().unwrap()
    }

    /// `main` is a class and its arguments.
    fn java(&self, command: &str, release: &str, main: &str) -> CliOutput {
        let (class, arguments) = main.split_once(' ').unwrap_or((main, ""));
        let jars = format!("app.jar --class {class} --class-path '{}/{release}'", self.clients);
        self.stormglass(&format!("{command} {jars} --input in=in.jsonl -- {arguments}"))
    }

    fn python(&self, command: &str, arguments: &str) -> CliOutput {
        let program = format!("--program 'python3 copier.py {arguments}'");
        self.stormglass(&format!("{command} {program} --input in=in.jsonl"))
    }
}

#[track_caller]
fn assert_loops_on_a_backlog(output: &CliOutput) {
    assert_says(output, 1, "rebalance loop");
    assert_says(output, 1, "all input arrives at once");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_kill_between_two_commits_is_found_and_explained() {
    let Some(project) = Project::new("kafka-kill", 12) else { return };
    let fault = "--fault 'crash any at 0s on end-transaction nth 3 for 1s'";
    let run =
        project.java(&format!("run {fault} --case a.json --html a.html"), "4.4.0", "Copy outside");
    assert_eq!(run.code, Some(1));
    assert!(project.folder.read("a.html").contains("offsets are committed outside it"));
    let explained = project.stormglass("explain a.json").out;
    let lines = explained.lines().filter(|line| !line.contains("digest"));
    insta::assert_snapshot!(Vec::from_iter(lines).join("\n"));
    assert!(project.stormglass("replay a.json").err.contains("add --allow-programs"));
}

#[test]
#[ignore = "slow: minutes"]
fn reference_runs_are_cached_until_a_file_that_the_jar_reads_changes() {
    let Some(project) = Project::new("kafka-cache", 6) else { return };
    let main = r#"public class Main { public static void main(String[] words) throws Exception {
        java.nio.file.Files.readString(java.nio.file.Path.of("app.conf")); Copy.main(words); } }"#;
    project.folder.write("Main.java", main);
    project.folder.write("app.conf", "a");
    let clients = format!("{}/4.4.0", project.clients);
    let built = project.folder.shell(&format!(
        "PATH=${{JAVA_HOME:+$JAVA_HOME/bin:}}$PATH
         javac -proc:none -d c -cp 'c:{clients}/*' Main.java && jar cf app.jar -C c ."
    ));
    assert_eq!(built.code, Some(0), "{}", built.err);
    let mut reports = Vec::new();
    let mut learns = |more: &str| {
        let output = project.folder.shell(&format!(
            "export XDG_CACHE_HOME=$PWD/cache
             stormglass run app.jar --class Main --class-path '{clients}' --input in=in.jsonl \
               {more}"
        ));
        assert_says(&output, 0, "passed");
        reports.push(output.out);
        output.err.contains("learning its output")
    };
    assert_eq!([learns(""), learns(""), learns("--no-cache")], [true, false, true]);
    project.folder.write("app.conf", "b");
    assert_eq!([learns(""), learns("")], [true, false]);
    assert_eq!(reports[0], reports[1]);
}

#[test]
#[ignore = "slow: minutes"]
fn a_failure_against_a_cached_reference_repeats_the_reference() {
    let Some(project) = Project::new("kafka-stale-cache", 6) else { return };
    // The cache does not know which files a folder had.
    let main = r#"import org.apache.kafka.clients.producer.*;
        public class Main { public static void main(String[] words) {
            var settings = new java.util.Properties();
            var text = new org.apache.kafka.common.serialization.StringSerializer();
            settings.put("bootstrap.servers", "kafka:9092");
            try (var producer = new KafkaProducer<>(settings, text, text)) {
                for (String name : new java.io.File(words[0]).list()) {
                    producer.send(new ProducerRecord<>("out", name));
                }
            } } }"#;
    project.folder.write("Main.java", main);
    let clients = format!("{}/4.4.0", project.clients);
    let built = project.folder.shell(&format!(
        "PATH=${{JAVA_HOME:+$JAVA_HOME/bin:}}$PATH; mkdir names
         javac -proc:none -d c -cp 'c:{clients}/*' Main.java && jar cf app.jar -C c ."
    ));
    assert_eq!(built.code, Some(0), "{}", built.err);
    for name in ["first", "second"] {
        let output = project.folder.shell(&format!(
            "export XDG_CACHE_HOME=$PWD/cache; touch names/{name}
             stormglass run app.jar --class Main --class-path '{clients}' --fault none \
               -- $PWD/names"
        ));
        assert_says(&output, 0, "passed");
    }
}

/// The copier then writes its rows again.
const CRASH_ON_PRODUCE: [&str; 2] = [
    "crash any on produce down 1s",
    "on = { event = 'produce' }\ncrash = { who = 'any', down = '1s' }",
];
const COPIER_KEYS: &str = "input.in = 'in.jsonl'\nguarantee = 'exactly-once'\ninstances = 1";

#[test]
#[ignore = "slow: minutes"]
fn a_kafka_jar_has_all_commands() {
    let Some(project) = Project::new("kinds-kafka-jar", 6) else { return };
    let clients = format!("{}/4.4.0", project.clients);
    let options = format!("--input in=in.jsonl {EXACTLY_ONCE} --instances 1");
    let job = format!("app.jar --class Copy --class-path '{clients}' {options} -- plain");
    let keys = format!(
        "job = 'app.jar'\nclass = 'Copy'\nclass-path = ['{clients}']\narguments = ['plain']\n\
         {COPIER_KEYS}"
    );
    let editable = format!("app.jar --class Main --class-path '{clients}' {options}");
    let [bug, fix] = ["plain", ""].map(|argument| project.rebuild("Copy", argument));
    project.check_row("kafka-jar", [&job, &keys], CRASH_ON_PRODUCE, [&editable, &bug, &fix]);
}

#[test]
#[ignore = "slow: minutes"]
fn a_kafka_command_has_all_commands() {
    let Some(project) = Project::new("kinds-kafka-command", 6) else { return };
    let options = format!("--input in=in.jsonl {EXACTLY_ONCE} --instances 1 --quiet-time 2s");
    let job = format!("--program 'python3 copier.py plain' {options}");
    let keys = format!("program = 'python3 copier.py plain'\nquiet-time = '2s'\n{COPIER_KEYS}");
    let editable = format!("--program 'sh app.sh' {options}");
    let [bug, fix] = ["plain", ""].map(|way| format!("echo exec python3 copier.py {way} > app.sh"));
    project.check_row("kafka-command", [&job, &keys], CRASH_ON_PRODUCE, [&editable, &bug, &fix]);
}

#[test]
#[ignore = "slow: minutes"]
fn a_campaign_in_real_time_is_not_resumed_once_the_application_has_changed() {
    let Some(project) = Project::new("kafka-resume", 6) else { return };
    let campaign = format!(
        "campaign --program 'sh app.sh' --input in=in.jsonl {EXACTLY_ONCE} --instances 1 \
         --quiet-time 2s --fault '{}' --seeds 1 --resume runs",
        CRASH_ON_PRODUCE[0]
    );
    project.folder.write("app.sh", "exec python3 copier.py");
    assert_says(&project.stormglass(&campaign), 0, "passed");
    project.folder.write("app.sh", "exec python3 copier.py plain");
    assert_says(&project.stormglass(&campaign), 64, "its file app.sh differs");
}

#[test]
#[ignore = "slow: minutes"]
fn ctrl_c_keeps_the_report_and_the_case_of_a_real_time_failure() {
    let Some(project) = Project::new("kafka-interrupted", 6) else { return };
    let output = project.folder.shell(&format!(
        "export PYTHONPATH='{}/python'
         '{EXECUTABLE}' campaign -j1 --program 'python3 copier.py plain' --input in=in.jsonl \
           {EXACTLY_ONCE} --instances 1 --quiet-time 2s --fault '{}' 2> log &
         until grep -q 'new failure' log || ! kill -0 $!; do sleep 0.1; done
         kill -INT $!; wait $!; echo $? > .exit-code; ls stormglass-runs",
        project.clients, CRASH_ON_PRODUCE[0]
    ));
    assert_says(&output, 130, "failed: 1 run of copier");
    let case = output.out.lines().last().unwrap();
    assert!(case.starts_with("copier-") && case.ends_with("-0.case.json"), "{}", output.out);
    assert_says(&output, 130, &format!("replay stormglass-runs/{case}"));
}

#[test]
fn invalid_options_are_refused() {
    let folder = Folder::new("kafka-options");
    folder.write("in.jsonl", "a\n");
    let errors = [
        "--set input.rate=5/s",
        "--fault 'rot any at 1s'",
        "--fault 'crash any at 1s on comit for 1s'",
        "--fault 'pause broker at 1s for 1s'",
        "--fault 'command broker at 1s with add'",
        "--key-field other=id",
        "--key-field in=id",
        "--next 'relay --password abcdefgh'",
        "--effects ../lines",
        "--class Main",
    ];
    let errors = errors.map(|options| {
        let output = folder
            .shell(&format!("stormglass -q run --program true --input in=in.jsonl {options}"));
        assert_eq!(output.code, Some(64), "{options}");
        output.err
    });
    insta::assert_snapshot!(errors.concat());
}

#[test]
fn an_application_that_does_not_connect_is_started_once_and_leaves_nothing() {
    let folder = Folder::new("kafka-unconnected");
    folder.write("in.jsonl", "a\n");
    let program = "sleep 600 >/dev/null 2>&1 & echo $! >> started; echo no broker";
    let output =
        folder.shell(&format!("stormglass campaign --program '{program}' --input in=in.jsonl"));
    assert_eq!(output.code, Some(2));
    assert!(output.out.contains("has not connected") && output.out.contains("  no broker\n"));
    assert_eq!(folder.read("started").lines().count(), 1);
    assert!(!folder.shell("ps -o stat= -p $(cat started)").out.contains('S'));
}

#[test]
#[ignore = "slow: minutes"]
fn bugs_on_the_jvm_are_found_and_named() {
    let Some(project) = Project::new("kafka-bugs", 200) else { return };
    let bugs = [
        ("Counts field", "", "state-without-changelog"),
        ("Counts unlogged", "", "state-without-changelog"),
        ("Counts unshuffled", "", "missing-repartition"),
        ("Copy last-offset", "", "last-offset-committed"),
        ("Copy outside", "", "offsets-outside-transaction"),
        ("Copy plain pool auto-commit", "", "commit-before-effect"),
        ("Copy plain no-idempotence", EXACTLY_ONCE, "retry-without-idempotence"),
        ("Copy plain no-idempotence", "--kafka-config acks=1", "leader-only-acks"),
        ("Copy", "--kafka-config isolation.level=read_uncommitted", "reads-uncommitted"),
    ];
    for ((main, options, cause), release) in bugs.into_iter().zip(RELEASES.iter().cycle()) {
        let campaign = project.java(&format!("campaign --no-shrink {options}"), release, main);
        assert!(
            campaign.code == Some(1) && campaign.out.contains(&format!("app: check `{cause}`"))
        );
    }
    assert_loops_on_a_backlog(&project.java("campaign", "4.4.0", "Copy plain slow"));
    assert_says(&project.java("run", "4.4.0", "Copy plain cold"), 0, "passed");
}

#[test]
#[ignore = "slow: minutes"]
fn records_that_the_producer_refuses_are_lost() {
    let Some(project) = Project::new("kafka-refused", 20) else { return };
    for release in RELEASES {
        let run = |options, ways| {
            project.java(&format!("run --fault none {options}"), release, &format!("Copy {ways}"))
        };
        assert_says(&run("", "plain large unawaited"), 1, "3 records were never written to `out`");
        assert_says(
            &run("--allow refused-records:out=3", "plain large unawaited"),
            0,
            "3 refused-records",
        );
        assert_says(&run("", "plain unawaited"), 0, "passed");
    }
}

#[test]
#[ignore = "slow: minutes"]
fn correct_applications_pass_and_repeat_in_a_cold_jvm() {
    let Some(project) = Project::new("kafka-right", 200) else { return };
    let applications = [
        "Counts table",
        "Counts processor",
        "Copy",
        "Copy plain pool",
        "Copy plain slow small-polls",
    ];
    for (number, (main, release)) in applications.iter().zip(RELEASES.iter().cycle()).enumerate() {
        // The references warm up four JVMs at most.
        let digests = [1, 6].map(|jobs| {
            let command = format!("campaign --seeds 8 --jobs {jobs} --out {number}-{jobs}");
            assert_eq!(project.java(&command, release, main).code, Some(0));
            project.digest_sum(&format!("{number}-{jobs}"))
        });
        assert_eq!(digests[0], digests[1]);
    }
}

#[test]
#[ignore = "slow: minutes"]
fn rows_that_depend_on_the_order_are_checked_in_step() {
    let Some(project) = Project::new("kafka-step", 20) else { return };
    let right = project.java("campaign --seeds 4", "4.4.0", "Counts list");
    assert!(right.code == Some(0) && right.out.contains("depend on the order of its input"));
    let fault = "--fault 'crash any at 20s on produce for 1s'";
    let weaker = format!("{EXACTLY_ONCE} --kafka-config processing.guarantee=at_least_once");
    assert_eq!(
        project.java(&format!("run {fault} {weaker}"), "4.4.0", "Counts list").code,
        Some(1)
    );
}

#[test]
#[ignore = "slow: a minute"]
fn the_consumer_protocol_passes_and_a_campaign_reaches_each_situation() {
    let Some(project) = Project::new("kafka-consumer-protocol", 40) else { return };
    let required = "committed-restart,uncommitted-work,zombie,transaction-timeout,leader-change";
    let campaign = format!("campaign --kafka-config group.protocol=consumer --require {required}");
    assert_says(&project.java(&campaign, "4.4.0", "Copy"), 0, "passed");
}

#[test]
#[ignore = "slow: a minute"]
fn the_recovery_time_follows_the_session_timeout() {
    let Some(project) = Project::new("kafka-sweep", 100) else { return };
    let sweep = "sweep --vary session.timeout.ms=10000,30000 --seeds 1 --json";
    let output = project.java(sweep, "4.4.0", "Copy plain");
    let document: serde_json::Value = serde_json::from_str(&output.out).unwrap();
    for (run, session) in document["runs"].as_array().unwrap().iter().zip([10.0, 30.0]) {
        // Heartbeats are 3 s apart.
        assert!((run["recovery-seconds"].as_f64().unwrap() - session).abs() < 3.5, "{run}");
    }
}

#[test]
#[ignore = "slow: minutes"]
fn a_producer_needs_no_input_and_a_pipeline_checks_each_topic() {
    let Some(project) = Project::new("kafka-shapes", 12) else { return };
    let client = "import os, sys, time, confluent_kafka as kafka
broker = {'bootstrap.servers': os.environ['KAFKA_BOOTSTRAP_SERVERS']}
producer = kafka.Producer(broker | {'enable.idempotence': sys.argv[1]})
";
    let numbers =
        "for n in range(30): producer.produce('out', str(n)); producer.flush(); time.sleep(0.1)";
    project.folder.write("producer.py", &format!("{client}{numbers}"));
    let lost_answer = format!("{EXACTLY_ONCE} --fault 'reset any at 1s on produce'");
    for (is_idempotent, code, text) in [(false, 1, "without idempotence"), (true, 0, "passed")] {
        let run = format!("run --program 'python3 producer.py {is_idempotent}' {lost_answer}");
        assert_says(&project.stormglass(&run), code, text);
    }
    let forward =
        "consumer = kafka.Consumer(broker | {'group.id': 'next', 'auto.offset.reset': 'earliest'})
consumer.subscribe(['out'])
while record := consumer.poll(): producer.produce('end', record.key()); producer.flush()";
    project.folder.write("next.py", &format!("{client}{forward}"));
    let pipeline = "run --next 'python3 next.py true' --input out=/dev/null --fault none";
    assert_says(&project.python(pipeline, ""), 0, "`end` is a stream of 12 rows");
}

#[test]
#[ignore = "slow: a minute"]
fn a_case_of_a_jar_shrinks_and_replays() {
    let Some(project) = Project::new("kafka-shrink", 40) else { return };
    let faults = "--fault 'reset instance-1 at 1s' --fault 'crash any at 9s on produce for 1s'";
    project.java(&format!("run {faults} {EXACTLY_ONCE} --case a.json"), "3.9.1", "Copy plain");
    assert_eq!(project.stormglass("shrink a.json --allow-programs").code, Some(1));
    let replay = project.stormglass("replay a.min.case.json --allow-programs").out;
    assert!(replay.contains("reproduced: same digest") && !replay.contains("reset"));
}

#[test]
#[ignore = "slow: minutes"]
fn bugs_in_python_are_found_and_named() {
    let Some(project) = Project::new("kafka-python", 40) else { return };
    let bugs = [
        ("plain pool auto-commit", "", "commit-before-effect"),
        ("plain no-idempotence", EXACTLY_ONCE, "retry-without-idempotence"),
    ];
    for (arguments, options, cause) in bugs {
        let campaign = project.python(&format!("campaign -j 10 --no-shrink {options}"), arguments);
        assert!(
            campaign.code == Some(1) && campaign.out.contains(&format!("copier: check `{cause}`"))
        );
    }
    assert_loops_on_a_backlog(&project.python("campaign -j 10", "plain slow"));
    for arguments in ["", "plain pool", "plain slow small-polls"] {
        assert_eq!(project.python("campaign -j 10", arguments).code, Some(0));
    }
}

#[test]
#[ignore = "slow: JVMs"]
fn a_new_streams_project_has_the_snapshots_of_its_run() {
    let Some(project) = Project::new("kafka-new", 0) else { return };
    let clients = format!("{}/4.4.0", project.clients);
    project.folder.shell(&format!(
        "stormglass new shop --kafka-streams; PATH=${{JAVA_HOME:+$JAVA_HOME/bin:}}$PATH
         javac -proc:none -cp '{clients}/*' -d classes shop/src/main/java/example/*.java
         jar cfe shop.jar example.OrderTotals -C classes ."
    ));
    let job = format!("shop.jar --class-path '{clients}' --input orders=shop/orders.jsonl");
    assert_says(&project.stormglass(&format!("run {job} --snapshot kept --accept")), 0, "passed");
    for name in ["rows.txt", "history.txt"] {
        let path = std::path::Path::new("templates/kafka-streams/src/test/snapshots").join(name);
        let kept = project.folder.read(&format!("kept/{name}"));
        crate::stored::check("snapshots", &path, &kept).unwrap();
    }
}

#[test]
#[ignore = "slow: real time"]
fn an_application_gets_each_of_the_headers_with_one_name() {
    let Some(project) = Project::new("kafka-headers", 0) else { return };
    project.folder.write("in.jsonl", r#"{"value": "v", "headers": [["tag", "a"], ["tag", "b"]]}"#);
    project.folder.write(
        "tags.py",
        "import os, confluent_kafka
settings = {'bootstrap.servers': os.environ['KAFKA_BOOTSTRAP_SERVERS'], 'group.id': 'g'}
consumer = confluent_kafka.Consumer(settings | {'auto.offset.reset': 'earliest'})
consumer.subscribe(['in'])
while True:
    if (record := consumer.poll(0.1)) and not record.error():
        print('tags', *[value.decode() for _, value in record.headers()], flush=True)",
    );
    let job = "--program 'python3 tags.py' --input in=in.jsonl --fault none --instances 1";
    assert_says(&project.stormglass(&format!("run {job} --printed tags --rows -")), 0, "tags a b");
}

#[test]
#[ignore = "slow: real time"]
fn a_secret_variable_reaches_only_the_application() {
    let Some(project) = Project::new("kafka-secret", 3) else { return };
    let project = Project { variables: "API_TOKEN=c4n4ry-inherited", ..project };
    let check = "test $BILLING_KEY = c4n4ry-0123456789 && echo error: $BILLING_KEY $API_TOKEN";
    let script = format!("{check} && exec python3 copier.py plain");
    project.folder.write("start.sh", &script);
    let job = "--program 'sh start.sh' --input in=in.jsonl --fault none --instances 1";
    let run = project.stormglass(&format!(
        "run {job} --env BILLING_KEY=c4n4ry-0123456789 --case a.case.json --logs"
    ));
    assert_says(&run, 0, "BILLING_KEY=__SECRET_BILLING_KEY__");
    assert_says(&run, 0, "__SECRET_API_TOKEN__");
    let written = run.out + &run.err + &project.folder.read("a.case.json");
    assert!(!written.contains("c4n4ry"), "{written}");
    let replay = "replay a.case.json --allow-programs";
    let exported = Project { variables: "BILLING_KEY=c4n4ry-0123456789", ..project };
    assert_says(&exported.stormglass(replay), 0, "passed");
}
