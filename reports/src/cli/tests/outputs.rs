//! A table that crosses each output option with each input option and with each kind of job.

use std::any::TypeId;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::{Arg, Command};
use stormglass_harness::command::guard::OutputGuard;
use stormglass_harness::command::options::Options;
use stormglass_topologies::Registry;
use tempfile::TempDir;

use crate::cli::{self, ExitStatus, definition};
use crate::kinds;
use crate::kinds::classify::{Classifier, Kind};

/// The arguments that write a file: the id, and the words with `@` for the path.
const FILES: [(&str, &str); 11] = [
    ("html", "--html @"),
    ("junit", "--junit @"),
    ("rows", "--rows @"),
    ("exports", "--export jsonl=@"),
    ("exports", "--export perfetto=@"),
    ("markdown", "--markdown @"),
    ("sarif", "--sarif @"),
    ("case", "--case @"),
    ("small", "--case @"),
    ("baseline", "--baseline @ --update-baseline"),
    ("import failures out", "--out @"),
];
/// The arguments that write into a folder.
const FOLDERS: [(&str, &str); 5] = [
    ("out", "--out @"),
    ("resume", "--resume @"),
    ("into", "--into @"),
    ("snapshot", "--snapshot @ --accept"),
    ("new name", "@"),
];
/// The arguments that name a path which is only read. An id can begin with a command.
const INPUTS: [(&str, &str); 36] = [
    ("scenario", "@"),
    ("scenarios", "@"),
    ("file", "@"),
    ("more", "job.sql @"),
    ("review more", "job.sql @"),
    ("replay case", "@"),
    ("pin case", "@"),
    ("folders", "@"),
    ("from", "@"),
    ("arguments", "-- --config=@"),
    ("settings", "--set input.jsonl.file=@"),
    ("inputs", "--input orders=@"),
    ("expected", "--expect totals=@"),
    ("plan", "--fault-plan @"),
    ("flink", "--flink @"),
    ("flink_config", "--flink-config @"),
    ("functions", "--functions @"),
    ("init", "--init @"),
    ("catalog", "--catalog @"),
    ("exclude", "--exclude @"),
    ("filter", "--filter @"),
    ("class_path", "--class-path @"),
    ("database", "--database @"),
    ("stubs", "--http billing:80=@"),
    ("allow_access", "--allow-access @"),
    ("program", "--program @"),
    ("next", "--next @"),
    ("variables", "--env RULES=@"),
    ("loaded_files", "--program true --loads @"),
    ("storm", "--storm @"),
    ("avro_schemas", "--avro-schema orders=@"),
    ("pinned", "--pinned @"),
    ("measured", "--measured @"),
    ("ca_cert", "--ca-cert @"),
    ("baseline", "--baseline @"),
    ("snapshot", "--snapshot @"),
];
/// The positional arguments that are no paths.
const NO_PATHS: [&str; 1] = ["generate kind"];

/// A command with the words of its arguments that take paths.
#[derive(Default)]
struct Row {
    command: String,
    /// A command line with only this command, which is faster to parse.
    root: Arc<Command>,
    files: Vec<&'static str>,
    folders: Vec<&'static str>,
    inputs: Vec<&'static str>,
}

fn takes_path(argument: &Arg) -> bool {
    let form = argument.get_value_names().map_or("", |names| names[0].as_str());
    argument.is_positional()
        || argument.get_value_parser().type_id() == TypeId::of::<PathBuf>()
        || ["FILE", "DIR", "JAR", "PATH", "COMMAND"].iter().any(|word| form.contains(word))
}

/// Returns the rows of a command and of those below it, and collects the ids that they `use`.
fn rows_of(command: &Command, name: &str, used: &mut BTreeSet<String>) -> Vec<Row> {
    if command.has_subcommands() {
        let inner = |inner: &Command| {
            rows_of(inner, format!("{name} {}", inner.get_name()).trim_start(), used)
        };
        return command.get_subcommands().flat_map(inner).collect();
    }
    let mut root = command.clone();
    if name.starts_with("import ") {
        root = Command::new("import").subcommand(root);
    }
    let root = Command::new("stormglass").subcommand(root);
    let mut row = Row { command: name.into(), root: root.into(), ..Row::default() };
    let is_offered =
        |argument: &&Arg| !argument.is_hide_set() && argument.get_action().takes_values();
    for argument in command.get_arguments().filter(is_offered) {
        let own = format!("{name} {}", argument.get_id());
        let mut all = FILES.iter().chain(&FOLDERS).chain(&INPUTS);
        let id = if all.any(|(id, _)| *id == own) { &own } else { argument.get_id().as_str() };
        let words = |table: &[(&str, &'static str)]| {
            Vec::from_iter(table.iter().filter(|(known, _)| *known == id).map(|(_, words)| *words))
        };
        let found = [words(&FILES), words(&FOLDERS), words(&INPUTS)];
        assert!(
            !takes_path(argument) || !found.concat().is_empty() || NO_PATHS.contains(&&*own),
            "`{own}` takes a path: add it to a table here, and an output also to the guard"
        );
        let [files, folders, inputs] = found;
        row.files.extend(files);
        row.folders.extend(folders);
        row.inputs.extend(inputs);
        used.insert(id.into());
    }
    vec![row]
}

fn rows() -> Vec<Row> {
    let mut used = BTreeSet::new();
    let rows = rows_of(&definition("stormglass"), "", &mut used);
    for (id, _) in FILES.iter().chain(&FOLDERS).chain(&INPUTS) {
        assert!(used.contains(*id), "no command has `{id}`");
    }
    rows
}

impl Row {
    /// Returns the command line with these arguments, and with those that the command requires.
    fn line(&self, arguments: &[(&str, &Path)]) -> Vec<String> {
        let mut words = Vec::new();
        let mut positionals = 0;
        for (template, path) in arguments {
            if !template.starts_with('-') {
                positionals += template.split(' ').count();
            }
            words.extend(template.split(' ').map(|word| word.replace('@', path.to_str().unwrap())));
        }
        let (needed, options): (usize, &[_]) = match self.command.as_str() {
            "review" => (2, &[]),
            "advise" => (0, &[["--mtbf", "1d"]]),
            "merge" | "import flink" => (1, &[["--out", "never-written"]]),
            "import failures" => (1, &[["--measured", "failures.csv"]]),
            "check" | "replay" | "pin" | "generate" => (1, &[]),
            _ => (0, &[]),
        };
        let mut line = Vec::from_iter(["stormglass"].into_iter().chain(self.command.split(' ')));
        let filler = if self.command == "generate" { "man" } else { "missing.sql" };
        line.extend(std::iter::repeat_n(filler, needed.saturating_sub(positionals)));
        line.extend(
            options.iter().filter(|[flag, _]| words.iter().all(|word| word != flag)).flatten(),
        );
        line.extend(words.iter().map(String::as_str));
        line.into_iter().map(String::from).collect()
    }

    /// Returns the error of the guard, and the command line.
    #[track_caller]
    fn refusal(&self, arguments: &[(&str, &Path)]) -> String {
        let line = self.line(arguments);
        let options = Options::parse(&self.root, line.iter().map(Into::into).collect()).unwrap();
        format!("{}\n{line:?}", OutputGuard::new(&options).err().unwrap_or_default())
    }

    /// As `refusal`, but executes the command.
    #[track_caller]
    fn execute(&self, arguments: &[(&str, &Path)]) -> String {
        let line = self.line(arguments);
        let Err(error) = cli::execute(&line, &Registry::default()) else { panic!("{line:?} ran") };
        assert_eq!(error.exit, ExitStatus::Usage, "{line:?}");
        format!("{}\n{line:?}", error.problem)
    }
}

#[track_caller]
fn assert_says(refusal: &str, path: &Path, rule: &str) {
    let path = path.to_str().unwrap();
    let message = refusal.rsplit_once('\n').unwrap().0;
    assert!([path, rule, "help: "].iter().all(|part| message.contains(part)), "{refusal}");
}

fn write(folder: &TempDir, name: &str, text: &str) -> PathBuf {
    let path = folder.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text).unwrap();
    path
}

#[test]
fn no_output_replaces_a_named_input() {
    let folder = TempDir::new().unwrap();
    // Any option may replace an empty file, so only its use as an input protects this one.
    let input = write(&folder, "data/input", "");
    let mut spellings = vec![input.clone(), folder.path().join("data/../data/./input")];
    #[cfg(unix)]
    {
        spellings.extend(["hard", "soft"].map(|name| folder.path().join(name)));
        fs::hard_link(&input, &spellings[2]).unwrap();
        std::os::unix::fs::symlink(&input, &spellings[3]).unwrap();
    }
    let mut spellings = spellings.iter().cycle();
    for row in rows() {
        for output in row.files.iter().chain(&row.folders) {
            // An option cannot be given twice.
            let flag = output.split(' ').next().unwrap();
            for named in row.inputs.iter().filter(|named| !named.starts_with(flag)) {
                let path = spellings.next().unwrap();
                let refusal = row.refusal(&[(output, path), (named, &input)]);
                assert_says(&refusal, path, "would replace an input");
            }
        }
    }
}

#[test]
fn no_output_replaces_a_file_of_another_kind() {
    let folder = TempDir::new().unwrap();
    let files = [
        ("job.sql", "\nSELECT 1;\n"),
        ("job.toml", "name = \"job\"\n"),
        ("config.yaml", "state.backend: rocksdb\n"),
        ("orders.jsonl", "{\"event\": 1, \"t\": 2}\n"),
        ("index.html", "<!doctype html><title>Mine</title>"),
        ("pom.xml", "<?xml version=\"1.0\"?><project/>"),
        ("rows.txt", "mine\n"),
    ];
    let paths = files.map(|(name, text)| write(&folder, name, text));
    for row in rows() {
        for output in &row.files {
            for path in &paths {
                assert_says(&row.refusal(&[(output, path)]), path, "replaces only");
            }
        }
        for output in &row.folders {
            assert_says(&row.execute(&[(output, folder.path())]), folder.path(), "is not empty");
            assert_says(&row.refusal(&[(output, &paths[0])]), &paths[0], "writes a folder");
        }
    }
}

#[test]
fn no_two_outputs_have_one_path() {
    let folder = TempDir::new().unwrap();
    let [first, second] = ["new", "./new"].map(|name| folder.path().join(name));
    for row in rows() {
        for (index, file) in row.files.iter().enumerate() {
            for other in row.files[index + 1..].iter().chain(&row.folders) {
                assert_says(&row.refusal(&[(file, &first), (other, &second)]), &second, "both");
            }
            for other in &row.folders {
                let name = if other.contains("snapshot") { "history.txt" } else { "index.html" };
                let inside = first.join(name);
                assert_says(&row.refusal(&[(other, &first), (file, &inside)]), &inside, "both");
            }
        }
    }
}

/// Returns the arguments of a job in the folder `@`, and the files that it reaches.
fn job_of(kind: Kind) -> (&'static str, Vec<(&'static str, &'static str)>) {
    const JAR: (&str, &str) = ("job.jar", "PK\x03\x04");
    const PROGRAM: (&str, &str) = ("resources/job.py", "import sys\n");
    // These files are of the kind that `--rows` writes.
    const ROWS: &str = "{\"sink\":\"totals\",\"row\":{\"id\":1}}\n";
    const SCRIPT: &str = "CREATE TABLE scans (sink STRING)
        WITH ('connector' = 'kafka', 'topic' = 'scans', 'format' = 'json');
        CREATE TABLE totals (id INT) WITH ('connector' = 'print');
        INSERT INTO totals SELECT 1 FROM scans;";
    let script = |file| vec![file, ("job.sql", SCRIPT), ("in.jsonl", ROWS), ("out.jsonl", ROWS)];
    match kind {
        Kind::Scenario => {
            let keys = "topology.script = 'job.sql'\nexpected-rows.totals = 'out.jsonl'\n\
                        topics.scans = { rate = '5/s', jsonl.file = 'in.jsonl' }";
            ("@/job.toml", script(("job.toml", keys)))
        }
        Kind::Sql => {
            let keys = "samples.scans = 'in.jsonl'\nexpected.totals = 'out.jsonl'";
            let mut files = script(("stormglass.toml", keys));
            files.push(("config.yaml", "parallelism.default: 2\n"));
            ("@", files)
        }
        Kind::FlinkJar => ("@/job.jar", vec![JAR]),
        Kind::Flux => ("@/job.yaml", vec![("job.yaml", "name: job\n"), PROGRAM]),
        Kind::KafkaJar => ("@/job.jar --instances 1", vec![JAR]),
        Kind::KafkaCommand => ("--program @/resources/job.py", vec![PROGRAM]),
        Kind::StormJar => ("@/job.jar --storm @", vec![JAR]),
    }
}

#[test]
fn no_output_replaces_a_file_of_any_kind_of_job() {
    let run = rows().into_iter().find(|row| row.command == "run").unwrap();
    for &kind in Kind::ALL {
        let folder = TempDir::new().unwrap();
        let (job, files) = job_of(kind);
        let paths = Vec::from_iter(files.iter().map(|(name, text)| write(&folder, name, text)));
        let line = format!("stormglass run {job}");
        let words = line.split(' ').map(|word| word.replace('@', folder.path().to_str().unwrap()));
        let options = cli::parse(&kinds::all(&Registry::default(), &Default::default()), words);
        let options = options.unwrap();
        assert_eq!(Classifier::default().classify(&options.job_name(), &options).0, kind);
        for (path, (_, text)) in paths.iter().zip(files) {
            for output in &run.files {
                let arguments = [(job, folder.path()), (*output, path)];
                // Only the job knows that it reads a file with rows.
                let is_opened = *output == "--rows @";
                let refusal =
                    if is_opened { run.execute(&arguments) } else { run.refusal(&arguments) };
                assert_says(&refusal, path, "replace");
                assert_eq!(fs::read_to_string(path).unwrap(), text);
            }
        }
    }
}
