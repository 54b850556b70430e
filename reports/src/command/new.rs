//! `new`: creates a project for a user's own script, job, topology or protocol.
//!
//! The project is a copy of a folder of `reports/templates`. A crate gets its own name and a
//! `Cargo.toml`.

use std::path::Path;

use stormglass_format::problem::Diagnostic;
use stormglass_harness::case_file;
use stormglass_harness::job::SNAPSHOT_INPUT;
use stormglass_inputs::records::rows_to_store;
use stormglass_runner::stored::Format;

use crate::command::result::{CommandResult, Error};
use crate::files::load_scenario;
use crate::files::version;
use crate::shell;

#[cfg(test)]
mod tests;

/// Arguments of `new`.
#[derive(Clone, Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("plain").conflicts_with_all(["protocol", "git", "local"]))]
pub struct NewArgs {
    /// Folder of the project, which also names it
    pub name: String,
    /// A Flink SQL script with tests for pytest
    #[arg(long, group = "plain", help_heading = "Without Rust")]
    pub sql: bool,
    /// A topology in Python, with a Flux file and tests for pytest
    #[arg(long, group = "plain", help_heading = "Without Rust")]
    pub python: bool,
    /// A Flink job in Java, with Maven and a JUnit test
    #[arg(long, group = "plain", help_heading = "Without Rust")]
    pub java: bool,
    /// A Kafka Streams application, with Maven and a JUnit test
    #[arg(long, group = "plain", help_heading = "Without Rust")]
    pub kafka_streams: bool,
    /// A Kafka consumer in Java that writes to PostgreSQL, with Maven and a JUnit test
    #[arg(long, group = "plain", help_heading = "Without Rust")]
    pub kafka_postgres: bool,
    /// A Storm topology in Java, with Maven and a JUnit test
    #[arg(long, group = "plain", help_heading = "Without Rust")]
    pub storm: bool,
    /// A protocol of your own instead of a topology; it compiles no stream engine
    #[arg(long, help_heading = "In Rust (the default)")]
    pub protocol: bool,
    /// Take Stormglass from this Git repository, not from the one that built this binary
    #[arg(long, value_name = "URL", help_heading = "In Rust (the default)")]
    pub git: Option<String>,
    /// Take Stormglass from the folder that built this binary, even if its commit is pushed
    #[arg(long, conflicts_with = "git", help_heading = "In Rust (the default)")]
    pub local: bool,
}

/// An example crate.
struct Template {
    name: &'static str,
    /// Files that are copied, with their paths in the new crate.
    files: &'static [(&'static str, &'static str)],
    /// The part of `Cargo.toml` that differs between the examples. `{}` stands for the source of a
    /// package of Stormglass.
    manifest: &'static str,
    contents: &'static str,
    next: &'static str,
}

macro_rules! files {
    ($folder:literal: $($path:literal),+) => {
        &[$(($path, include_str!(concat!("../../templates/", $folder, "/", $path)))),+]
    };
}

const TOPOLOGY: Template = Template {
    name: "parcels",
    files: files!("topology": "README.md", "stormglass.toml",
        "src/lib.rs", "src/main.rs", "tests/faults.rs",
        "tests/snapshots/faults__rows.snap", "tests/snapshots/faults__history.snap",
        "scenarios/faults.toml", "scenarios/scans.csv"),
    manifest: r#"serde = { version = "1", features = ["derive"] }
stormglass = {}

[dev-dependencies]
insta = "1"
proptest = { version = "1", default-features = false, features = ["std"] }
stormglass-proptest = {}

[profile.dev]
lto = "off"

# Only the simulator is optimised: tests are fast, and the first build is short.
[profile.dev.package]
"*" = { debug = false, debug-assertions = false, incremental = false, codegen-units = 2 }
stormglass.debug-assertions = true # Tells these two crates the profile for printed commands.
stormglass-harness.debug-assertions = true
stormglass-sim.opt-level = 1
stormglass-runner.opt-level = 1
stormglass-api.opt-level = "s"
stormglass-cluster.opt-level = "s"
stormglass-engine.opt-level = "s"
stormglass-reference.opt-level = "s"
stormglass-scenarios.opt-level = "s""#,
    contents: "a topology, a scenario with faults, and a test",
    next: "cargo test                   # the first build takes minutes\n  \
           cargo run -- run --seed 7    # one run, with a report",
};

const PROTOCOL: Template = Template {
    name: "replicas",
    files: files!("protocol": "README.md", "stormglass.toml",
        "src/lib.rs", "src/main.rs", "tests/faults.rs",
        "tests/cases/lost-write.case.json"),
    manifest: r#"stormglass-harness = {}

# Only the simulation is optimised: tests are fast, and the first build is short.
[profile.dev]
opt-level = 1
package.stormglass-sim.opt-level = 1
package.stormglass-runner.opt-level = 1
package."*" = { opt-level = 0, debug = false }"#,
    contents: "a register on two servers, its clients, and tests",
    next: "cargo test\n  \
           cargo run -- campaign --bug no-sync    # finds a planted bug, and shrinks the failure",
};

/// An example that needs no Rust.
struct PlainTemplate {
    files: &'static [(&'static str, &'static str)],
    gitignore: &'static str,
    contents: &'static str,
    /// The tools that the `next` commands need.
    environment: &'static str,
    next: &'static str,
}

const SQL: PlainTemplate = PlainTemplate {
    files: files!("sql": "README.md", "stormglass.toml",
        "requirements.txt", "job.sql", "test_job.py",
        "tests/snapshots/rows.txt", "tests/snapshots/history.txt"),
    contents: "a Flink SQL script, and tests of its rows and its hazards",
    gitignore: "stormglass-runs\n__pycache__\n",
    environment: "in the Python environment where Stormglass is installed",
    next: "pip install pytest\n  pytest\n  stormglass run job.sql",
};

const PYTHON: PlainTemplate = PlainTemplate {
    files: files!("python": "README.md", "stormglass.toml",
        "requirements.txt", "topology.yaml", "in-memory.yaml",
        "test_topology.py", "resources/lines.py", "resources/lines.txt", "resources/split.py",
        "resources/count.py", "tests/snapshots/rows.txt", "tests/snapshots/history.txt"),
    contents: "a word count in Python, its Flux file, and a test",
    gitignore: "stormglass-runs\n__pycache__\n",
    environment: "in the Python environment where Stormglass is installed",
    next: "pip install pystorm==3.1.4 pytest\n  pytest\n  stormglass run topology.yaml",
};

const JAVA: PlainTemplate = PlainTemplate {
    files: files!("java": "README.md", "stormglass.toml",
        "pom.xml", "orders.jsonl",
        "src/main/java/example/OrderCounts.java", "src/test/java/example/FaultsIT.java",
        "src/test/snapshots/rows.txt", "src/test/snapshots/history.txt"),
    gitignore: "/target\n/stormglass-runs\n",
    contents: "a Flink job from Kafka to Kafka, its input, and a test",
    environment: "with a JDK 17 or later and Maven",
    next: "pip install apache-flink-libraries==2.3.0    # or set FLINK_HOME\n  mvn verify\n  \
           stormglass run --allow-programs",
};

const KAFKA_STREAMS: PlainTemplate = PlainTemplate {
    files: files!("kafka-streams": "README.md", "stormglass.toml",
        "pom.xml", "orders.jsonl",
        "src/main/java/example/OrderTotals.java", "src/test/java/example/FaultsIT.java",
        "src/test/snapshots/rows.txt", "src/test/snapshots/history.txt"),
    gitignore: "/target\n/stormglass-runs\n",
    contents: "a Kafka Streams application, its input, and a test",
    environment: "with a JDK 25 and Maven",
    next: "mvn verify\n  stormglass run --allow-programs",
};

const KAFKA_POSTGRES: PlainTemplate = PlainTemplate {
    files: files!("kafka-postgres": "README.md", "stormglass.toml",
        "pom.xml", "orders.jsonl", "schema.sql",
        "src/main/java/example/Balances.java", "src/test/java/example/FaultsIT.java"),
    gitignore: "/target\n/stormglass-runs\n",
    contents: "a Kafka consumer that writes to PostgreSQL, its schema, its input, and a test",
    environment: "with a JDK 25, Maven and PostgreSQL",
    next: "mvn verify\n  stormglass run --allow-programs",
};

const STORM: PlainTemplate = PlainTemplate {
    files: files!("storm": "README.md", "stormglass.toml",
        "pom.xml", "lines.txt",
        "src/main/java/example/SplitTopology.java", "src/test/java/example/FaultsIT.java"),
    gitignore: "/target\n/stormglass-runs\n",
    contents: "a Storm topology from Kafka to Kafka, its input, and a test",
    environment: "with a JDK 17 or later and Maven",
    next: "mvn verify\n  stormglass run --allow-programs",
};

/// Names that Rust, Cargo or the dependency on Stormglass already use.
const RESERVED: &str = "abstract alloc as async await become box break build const continue core \
    crate deps do dyn else enum examples extern false final fn for gen if impl in incremental let \
    loop macro match mod move mut override priv proc-macro proc_macro pub ref return self static \
    std stormglass struct super test trait true try type typeof unsafe unsized use virtual where \
    while yield";

/// Writes a crate into a new folder.
///
/// # Errors
/// If the name is not valid for a crate, or a file cannot be written.
pub fn new(args: &NewArgs) -> Result<CommandResult, Error> {
    let folder = Path::new(&args.name);
    let name = folder.file_name().map(|name| name.to_string_lossy()).unwrap_or_default();
    let plain = [
        (args.sql, &SQL),
        (args.python, &PYTHON),
        (args.java, &JAVA),
        (args.kafka_streams, &KAFKA_STREAMS),
        (args.kafka_postgres, &KAFKA_POSTGRES),
        (args.storm, &STORM),
    ];
    if let Some((_, template)) = plain.into_iter().find(|(is_chosen, _)| *is_chosen) {
        let result = plain_project(folder, template)?;
        if args.sql {
            store_generated_rows(folder)?;
        }
        return Ok(result);
    }
    check_name(&name)?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let template = if args.protocol { &PROTOCOL } else { &TOPOLOGY };
    let pushed = version::pushed_commit(source).filter(|_| args.git.is_none() && !args.local);
    let files = crate_files(template, &name, &|package| match &pushed {
        Some((url, commit)) => Ok(format!("git = {}, rev = \"{commit}\"", toml_string(url))),
        None => dependency(package, args.git.as_deref(), source),
    })?;
    let is_local = files.iter().any(|(_, text)| text.contains(" = { path = "));
    for (path, text) in files.into_iter().chain(lock_file(source)) {
        case_file::write(&folder.join(path), &text)?;
    }
    let (Template { contents, next, .. }, folder) = (template, shell::quote(&args.name));
    let mut text =
        format!("Created the crate `{name}`: {contents}.\n\nNext:\n  cd {folder}\n  {next}\n");
    if is_local && !args.local {
        text += "\nIt builds only on this machine, because your copy of Stormglass has changes or \
                 is on no server.\nFor CI, commit and push it, or use --git URL.\n";
    }
    Ok(CommandResult::plain(text))
}

fn plain_project(folder: &Path, template: &PlainTemplate) -> Result<CommandResult, Error> {
    let PlainTemplate { files, gitignore, contents, environment, next } = *template;
    for (path, text) in files.iter().chain(&[(".gitignore", gitignore)]) {
        case_file::write(&folder.join(path), text)?;
    }
    let folder = shell::quote(&folder.to_string_lossy());
    let text = format!("Created {contents}.\n\nNext, {environment}:\n  cd {folder}\n  {next}\n");
    Ok(CommandResult::plain(text))
}

/// Stores the input of the SQL template's snapshots, as `--accept` would have.
fn store_generated_rows(folder: &Path) -> Result<(), Error> {
    let (scenario, files) = load_scenario(&folder.join("job.sql").to_string_lossy(), &[])?;
    let rows = rows_to_store(&scenario, 0, &|name| files.load(name))?;
    let path = folder.join("tests/snapshots").join(SNAPSHOT_INPUT);
    Ok(case_file::write(&path, &(Format::Snapshot.version_line() + &rows))?)
}

/// Returns the path and contents of each file of a new crate.
fn crate_files(
    template: &Template,
    name: &str,
    dependency: &dyn Fn(&str) -> Result<String, Diagnostic>,
) -> Result<Vec<(&'static str, String)>, Diagnostic> {
    let Template { name: example, files, .. } = template;
    let with_source = |line: &str| match line.strip_suffix(" = {}") {
        Some(package) => dependency(package).map(|keys| format!("{package} = {{ {keys} }}")),
        None => Ok(line.to_string()),
    };
    let manifest = template.manifest.lines().map(with_source).collect::<Result<Vec<_>, _>>()?;
    let manifest = manifest.join("\n");
    let (rust_version, crate_name) = (env!("CARGO_PKG_RUST_VERSION"), name.replace('-', "_"));
    let manifest = format!(
        r#"[package]
name = "{name}"
version = "0.1.0"
edition = "2024"
rust-version = "{rust_version}"

[dependencies]
{manifest}

# For campaigns of many seeds: `cargo run --release`.
[profile.release]
codegen-units = 1
overflow-checks = true

# Keeps this crate out of a workspace in a folder above it.
[workspace]
"#
    );
    // Replace the example's name in string literals, in paths and in the README's title.
    let renamed = files.iter().map(|(path, text)| {
        let text = text
            .replace(&format!("\"{example}\""), &format!("\"{name}\""))
            .replace(&format!("{example}::"), &format!("{crate_name}::"))
            .replace(&format!("# {example}\n"), &format!("# {name}\n"));
        (*path, text)
    });
    let gitignore = "/target\n/stormglass-runs\n".to_string();
    Ok([("Cargo.toml", manifest), (".gitignore", gitignore)].into_iter().chain(renamed).collect())
}

/// Returns the `git`, `version` or `path` key of the Cargo dependency on Stormglass. `source` is
/// the folder of the package that this binary was built from.
fn dependency(package: &str, git: Option<&str>, source: &Path) -> Result<String, Diagnostic> {
    if let Some(url) = git {
        return Ok(format!("git = {}", toml_string(url)));
    }
    // Cargo unpacks a package from a registry into a folder with its name and version.
    let version = env!("CARGO_PKG_VERSION");
    if source.ends_with(format!("{}-{version}", env!("CARGO_PKG_NAME"))) {
        return Ok(format!("version = \"={version}\""));
    }
    let inner = package.strip_prefix("stormglass-").map(|folder| source.join(folder));
    let path = inner.as_deref().unwrap_or(source).display().to_string();
    if !source.join("Cargo.toml").exists() {
        let message = "a crate needs the source code of Stormglass, which is not in this folder";
        let help = "name its repository with --git URL; --sql, --java and --python need no Rust";
        return Err(Diagnostic::new(&path, message).help(help));
    }
    Ok(format!("path = {}", toml_string(&path)))
}

/// Returns the lock file of the package or of its workspace, if the source still exists. It pins
/// the versions that Stormglass is tested with, which are already downloaded.
fn lock_file(source: &Path) -> Option<(&'static str, String)> {
    const NAME: &str = "Cargo.lock";
    let read = |folder: &Path| std::fs::read_to_string(folder.join(NAME)).ok();
    Some((NAME, source.ancestors().take(2).find_map(read)?))
}

/// Quotes a text as a TOML string. Every JSON string is also a valid TOML string.
fn toml_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn check_name(name: &str) -> Result<(), Diagnostic> {
    let valid = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let reserved = RESERVED.split_whitespace().any(|word| word == name);
    let message = if reserved {
        format!("a crate cannot be called `{name}`: Rust, Cargo or Stormglass use this name")
    } else if name.starts_with(|c: char| c.is_ascii_alphabetic()) && name.chars().all(valid) {
        return Ok(());
    } else {
        format!(
            "`{name}` is not a valid crate name: it must start with a letter, and contain \
             only letters from a to z, digits, `-` and `_`"
        )
    };
    // Suggest the closest valid name.
    let parts = name.split(|c| !valid(c)).filter(|part| !part.is_empty());
    let mut suggestion = parts.collect::<Vec<_>>().join("-").to_lowercase();
    if reserved || !suggestion.starts_with(|c: char| c.is_ascii_alphabetic()) {
        suggestion = format!("my-{}", if suggestion.is_empty() { "topology" } else { &suggestion });
    }
    Err(Diagnostic::new("", message).help(format!("stormglass new {suggestion}")))
}
