//! A test matrix: each kind of job against each command and option. Each cell runs the binary.
//!
//! The tests of `tests/replicas` include this file for the rows of the protocol and the toy.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

const NO_CLUSTER: &str = "does not support";

/// The cells that are refused, and words of the refusal. This list may only shrink.
const REFUSED: [(&str, &str, &str); 15] = [
    ("kafka-jar", "advise", NO_CLUSTER),
    ("kafka-command", "plot", "vary exactly one setting"),
    ("kafka-command", "advise", NO_CLUSTER),
    ("storm-jar", "plot", "vary exactly one setting"),
    ("storm-jar", "advise", NO_CLUSTER),
    ("protocol", "plot", NO_CLUSTER),
    ("protocol", "sweep", NO_CLUSTER),
    ("protocol", "advise", NO_CLUSTER),
    ("toy", "plot", NO_CLUSTER),
    ("toy", "sweep", NO_CLUSTER),
    ("toy", "advise", NO_CLUSTER),
    // These have no meaning. Acking has no checkpoint interval, and a protocol has no hazards.
    ("flux", "plot", "has no interval"),
    ("flux", "advise", "needs checkpoints"),
    ("protocol", "--allow", "--allow"),
    ("toy", "--allow", "--allow"),
];

/// The fields of `result` that `guide/json.md` documents.
const RESULT_FIELDS: &str =
    "effects hazards passed report seed sinks snapshot_diff summary verdict warnings";

/// A job of one kind, which passes without faults and fails with `fault`.
pub(crate) struct Row<'a> {
    pub(crate) kind: &'a str,
    pub(crate) executable: &'a str,
    /// The folder with the files of the job.
    pub(crate) folder: &'a Path,
    pub(crate) variables: &'a [(&'a str, &'a str)],
    /// The arguments that describe the job, for a shell.
    pub(crate) job: &'a str,
    /// The same as the keys of `stormglass.toml`.
    pub(crate) project_file: &'a str,
    pub(crate) fault: &'a str,
    /// The same fault as the keys of a table `[[fault]]`.
    pub(crate) fault_table: &'a str,
    /// A value of `--allow`.
    pub(crate) allow: &'a str,
    /// Whether a file that names the job needs consent.
    pub(crate) starts_programs: bool,
}

impl Row<'_> {
    /// Runs a line in which `sg` is the binary, and returns its exit code and both outputs.
    fn shell(&self, line: &str) -> (i32, String, String) {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("sg() {{ '{}' \"$@\"; }}\n{line}", self.executable)]);
        shell.current_dir(self.folder).envs(self.variables.iter().copied());
        let output = shell.output().unwrap();
        let [out, err] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        println!("$ {line}\n{out:.3000}{err}");
        (output.status.code().unwrap(), out, err)
    }

    /// Runs a cell, and returns its output, or `None` if the list has it and it is refused.
    #[track_caller]
    fn cell(&self, column: &str, code: i32, line: &str) -> Option<String> {
        let (actual, out, err) = self.shell(line);
        match REFUSED.iter().find(|(kind, other, _)| (*kind, *other) == (self.kind, column)) {
            Some((.., words)) => assert!(actual == 64 && err.contains(words), "{column} is listed"),
            None => assert_eq!(actual, code, "{column} of {}", self.kind),
        }
        (actual != 64).then_some(out)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.join(name)).unwrap()
    }

    #[track_caller]
    fn assert_result(&self, json: Option<String>, has_passed: bool) {
        let document: Value = serde_json::from_str(&json.unwrap()).unwrap();
        let fields = document["result"].as_object().unwrap().keys().map(String::as_str);
        assert_eq!(Vec::from_iter(fields).join(" "), RESULT_FIELDS);
        assert_eq!(document["version"], 1);
        assert_eq!(document["result"]["passed"], has_passed);
    }

    #[track_caller]
    fn assert_names_kind(&self, file: &str) {
        assert!(self.read(file).contains(&format!(r#""kind": "{}""#, self.kind)), "{file}");
    }

    /// Checks the commands that every kind has, with their options.
    pub(crate) fn check_commands(&self) {
        self.check_run();
        self.check_case();
        self.check_campaign();
    }

    fn check_run(&self) {
        let (job, fault) = (self.job, format!("--fault '{}'", self.fault));
        let accept = "sg run --fault none --snapshot kept --accept --rows rows.out";
        self.cell("--fault", 0, &format!("{accept} {job}"));
        // The guard knows what each kind of job has written.
        let (_, _, refusal) = self.shell(&format!("{accept} --dry-run {job}"));
        assert!(refusal.contains("no effect on a dry run"));
        let allowed = format!("--allow {} --snapshot kept --fault none", self.allow);
        self.cell("--allow", 0, &format!("sg run {allowed} {job}"));
        let plan = self.cell("--dry-run", 0, &format!("sg run --dry-run {fault} {job}")).unwrap();
        assert!(plan.contains(self.fault.split(' ').next().unwrap()));

        let files = "--case a.case.json --junit run.xml --html run.html --snapshot kept";
        let json = self.cell("run", 1, &format!("sg run {fault} --json {files} {job}"));
        assert!(json.as_ref().unwrap().contains("history.txt differs from this run"));
        self.assert_result(json, false);
        self.assert_names_kind("a.case.json");
        assert!(
            self.read("run.xml").contains("<failure") && self.read("run.html").contains("failed")
        );

        std::fs::write(self.folder.join("notes.txt"), "mine").unwrap();
        assert_eq!(self.shell(&format!("sg run --html notes.txt {job}")).0, 64);
        assert_eq!(self.read("notes.txt"), "mine");

        let python = concat!(env!("CARGO_MANIFEST_DIR"), "/../reports/python");
        let python = [python, &python.replace("/../", "/../../")].join(":");
        let test = format!(
            "import shlex\ndef test(stormglass):\n    words = shlex.split({job:?})\n    \
             assert any(stormglass.run(faults=False, options=words).rows.values())\n"
        );
        std::fs::write(self.folder.join("test_fixture.py"), test).unwrap();
        let variables =
            format!("STORMGLASS_PROGRAM='{}' PYTHONPATH='{python}':$PYTHONPATH", self.executable);
        let pytest = "python3 -B -m pytest -q -p stormglass.pytest_plugin -p no:cacheprovider";
        if std::env::var_os("STORMGLASS_SKIP_NOTHING").is_some() {
            self.cell("pytest", 0, &format!("{variables} {pytest} test_fixture.py"));
        }
    }

    fn check_case(&self) {
        let consent = if self.starts_programs { "--allow-programs" } else { "" };
        let replay = format!("sg replay a.case.json --json --junit replay.xml {consent}");
        let json = self.cell("replay", 1, &replay);
        assert!(json.as_ref().unwrap().contains(r#""reproduced": true"#));
        self.assert_result(json, false);
        assert!(self.read("replay.xml").contains("<failure"));
        self.cell("explain", 1, &format!("sg explain a.case.json {consent}"));
        self.cell("shrink", 1, &format!("sg shrink a.case.json --runs 3 {consent}"));
        self.assert_names_kind("a.min.case.json");
        if self.starts_programs {
            let (code, _, err) = self.shell("sg shrink a.case.json");
            assert!(code == 64 && err.contains("--allow-programs"));
        }
        let pinned =
            self.cell("pin", 0, &format!("sg pin a.min.case.json --into pinned {consent}"));
        // A planted bug is the test of the checkers, which passes. Any other bug is not fixed yet.
        let is_planted = pinned.unwrap().contains("planted");
        self.cell("replay", (!is_planted).into(), &format!("sg replay pinned {consent}"));
    }

    /// One shard has the job from the command line, and one from its project file.
    fn check_campaign(&self) {
        let (job, fault) = (self.job, self.fault);
        let consent = if self.starts_programs { "--allow-programs" } else { "" };
        let options = "--seeds 0..1 --no-shrink";
        let json = self.cell(
            "campaign",
            1,
            &format!("sg campaign {options} -o one --json --fault '{fault}' {job}"),
        );
        assert!(
            serde_json::from_str::<Value>(&json.unwrap()).unwrap()[0]["failures"][0].is_object()
        );
        self.assert_names_kind("one/campaign.json");
        let outputs = "--junit all.xml --html all.html";
        self.cell("merge", 1, &format!("sg merge one -o all --no-shrink {outputs} {consent}"));
        assert!(
            self.read("all.xml").contains("<failure") && self.read("all.html").contains("failed")
        );

        let keys = format!("seeds = 1\n{}\n[[fault]]\n{}\n", self.project_file, self.fault_table);
        std::fs::write(self.folder.join("stormglass.toml"), keys).unwrap();
        if self.starts_programs {
            let (code, _, err) = self.shell("sg campaign");
            assert!(code == 64 && err.contains("--allow-programs"));
        }
        self.cell("stormglass.toml", 1, &format!("sg campaign --no-shrink -o two {consent}"));
        let first_row = |folder: &str| {
            let row: Value =
                serde_json::from_str(&self.read(&format!("{folder}/rows.jsonl"))).unwrap();
            [row["digest"].clone(), row["failures"][0]["invariant"].clone()]
        };
        assert_eq!(first_row("one"), first_row("two"));
    }

    /// Finds a bug, pins it and moves the project. Then the pinned case must pass with the fix, and
    /// fail when the bug is back. `bug` and `fix` are shell lines that edit the files of the job.
    #[allow(dead_code, reason = "the job of a protocol is its binary, which has no files")]
    pub(crate) fn check_fix(&self, bug: &str, fix: &str) {
        let (job, fault) = (self.job, self.fault);
        let consent = if self.starts_programs { "--allow-programs" } else { "" };
        self.shell("rm -rf project moved; files=$(ls); mkdir project; cp -r $files project");
        let run = format!("sg run --fault '{fault}' --case found.case.json {job}");
        self.cell("run", 1, &format!("cd project; {bug}; {run}"));
        self.cell(
            "shrink",
            1,
            &format!("cd project; sg shrink found.case.json --runs 12 {consent}"),
        );
        let pinned =
            self.cell("pin", 0, &format!("cd project; sg pin found.min.case.json {consent}"));
        assert!(pinned.unwrap().contains("it tests today's"));
        self.shell("mv project moved; rm -f moved/found.* moved/*.csv moved/in.jsonl");
        self.cell("replay", 0, &format!("cd moved; {fix}; sg replay regressions {consent}"));
        self.cell(
            "replay",
            1,
            &format!("(cd moved; {bug}); sg replay moved/regressions {consent}"),
        );
    }

    /// Checks the commands that study settings. They take a `job` that is right.
    pub(crate) fn check_studies(&self, job: &str) {
        let grid = match self.kind {
            "kafka-jar" | "kafka-command" | "storm-jar" => "--vary session.timeout.ms=6000,10000",
            _ => "--vary cluster.heartbeat-interval=200ms,400ms",
        };
        self.cell("plot", 0, &format!("sg plot --seeds 1 {job}"));
        self.cell("sweep", 0, &format!("sg sweep --seeds 1 {grid} {job}"));
        self.cell("advise", 0, &format!("sg advise --mtbf 1d {job}"));
    }
}
