//! Reads and writes scenarios, plans and cases.
//!
//! A *scenario* describes a job, its input and its cluster. *Shipped* scenarios and their input
//! files are compiled into the binary, in the *catalog*. A *case* is a saved run; it may come from
//! someone else, so the files that it can read are restricted.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario, SourceText};
use stormglass_format::secrets::Secrets;
use stormglass_generators::jobs;
use stormglass_harness::case_file::{self, CaseFile, RUNS_FOLDER};
use stormglass_harness::command::guard;
use stormglass_harness::command::job_id::JobId;
use stormglass_inputs::file::InputFile;
use stormglass_inputs::records::measure;
use stormglass_multilang::Programs;
use stormglass_runner::stored::{Format, VERSION_KEY};
use stormglass_samples::DECODERS;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_sql_plan::TableOption;
use stormglass_studies::failure::case::{Case, Lines};
use stormglass_topologies::Registry;

pub(crate) use self::job_path::{JobPath, PathFormat};
use self::project::Project;
pub use self::text::read;
use crate::files::hosts::Hosts;
use crate::stderr::note;

pub(crate) mod copies;
pub(crate) mod fingerprints;
pub(crate) mod flink_config;
pub(crate) mod flux;
pub mod hosts;
pub(crate) mod jar;
pub(crate) mod jars;
mod job_path;
pub(crate) mod project;
pub(crate) mod script;
pub(crate) mod settings;
mod spill;
mod text;
pub mod version;

pub(crate) use stormglass_format::scenario::folder_of;
pub(crate) use stormglass_harness::output::{Output, STDOUT, describe_io_error, write};

/// Location of a scenario's input files.
#[derive(Clone, Debug, PartialEq)]
pub enum Files {
    /// The compiled-in catalog, and then the working directory, which paths must not escape.
    Shipped,
    /// A folder, with the catalog as fallback.
    Folder(PathBuf),
    /// As `Folder`, but paths must not escape the folder. Used for case files, which may be
    /// untrusted.
    Confined(PathBuf),
    /// The copies in a case by name, and the location of all other files.
    Copies(Arc<BTreeMap<String, Lines>>, Box<Files>),
}

impl Files {
    /// Returns the location of a case's input files, confined to its scenario's folder. A case with
    /// a jar is not confined: it reads nothing unless the user trusts it to run any code.
    pub fn of_case(case: &Case) -> Files {
        let has_jar = (SourceText::names_jar(&case.scenario)
            || SourceText::names_script(&case.scenario))
            && case.scenario().is_ok_and(|scenario| {
                scenario.with_drawn_settings(case.plan.seed).topology.jar.is_some()
            });
        let others = match Files::of_scenario(&case.source, &case.scenario) {
            Files::Folder(folder) if !has_jar => Files::Confined(folder),
            files => files,
        };
        match case.files.is_empty() {
            true => others,
            false => Files::Copies(Arc::new(case.files.clone()), Box::new(others)),
        }
    }

    /// Returns the location of a scenario's input files, given its source path and its text.
    pub fn of_scenario(source: &str, text: &str) -> Files {
        let shipped = source.strip_suffix(".toml").and_then(catalog::find);
        match shipped == Some(text) {
            true => Files::Shipped,
            false => Files::next_to(source),
        }
    }

    /// Whether the replay of a case may open an input file.
    pub(crate) fn is_open_to_cases(&self, name: &str) -> bool {
        match self {
            Files::Shipped | Files::Copies(..) => true,
            Files::Folder(folder) | Files::Confined(folder) => confined_path(folder, name).is_ok(),
        }
    }

    fn next_to(scenario: &str) -> Files {
        Files::Folder(folder_of(scenario).to_path_buf())
    }

    /// Adds the keys that a scenario's input files imply.
    fn with_samples(self, scenario: Scenario) -> Result<(Scenario, Files), Diagnostic> {
        let folder = match &self {
            Files::Shipped | Files::Copies(..) => Path::new(""),
            Files::Folder(folder) | Files::Confined(folder) => folder,
        };
        let scenario = scenario.with_samples(&|name, table| {
            let path = folder.join(name);
            (path.is_file() || path.is_dir()).then(|| measure(name, table, &|name| self.load(name)))
        })?;
        Ok((scenario, self))
    }

    /// Opens an input file.
    ///
    /// # Errors
    /// Returns the reason if the file cannot be read.
    pub fn load(&self, name: &str) -> Result<InputFile, String> {
        let path = match self {
            Files::Shipped => match catalog::file(name) {
                Err(_) if Path::new(name).is_file() => confined_path(Path::new(""), name)?,
                shipped => return shipped,
            },
            Files::Copies(copies, others) => {
                return copies.get(name).map_or_else(|| others.load(name), copies::open);
            }
            Files::Folder(folder) => folder.join(name),
            Files::Confined(folder) => confined_path(folder, name)?,
        };
        guard::check_input(&path)?;
        match open_input(&path) {
            Ok(file) => Ok(file),
            Err(error) => match (error.kind(), catalog::file(name)) {
                (ErrorKind::NotFound, Ok(shipped)) => Ok(shipped),
                _ => {
                    Err(format!("cannot read `{}`: {}", path.display(), describe_io_error(&error)))
                }
            },
        }
    }
}

/// Opens a file for streaming, or lists a folder. A large file or a pipe also gets a temporary
/// store on disk.
fn open_input(path: &Path) -> std::io::Result<InputFile> {
    if path.is_dir() {
        let names = path.read_dir()?.map(|entry| Ok(entry?.file_name().to_string_lossy().into()));
        let mut entries = names.collect::<std::io::Result<Vec<String>>>()?;
        entries.sort();
        let fail = |_, _: &mut _| Err(describe_io_error(&ErrorKind::IsADirectory.into()));
        return Ok(InputFile {
            reader: Box::new(fail),
            store: None,
            entries: Some(entries),
            decoders: DECODERS,
        });
    }
    let file = std::fs::File::open(path)?;
    let metadata = file.metadata()?;
    let is_large = !metadata.is_file() || metadata.len() > spill::MAX_RESIDENT_BYTES;
    let read = move |wanted, bytes: &mut _| {
        (&file).take(wanted as u64).read_to_end(bytes).map_err(|error| error.to_string())
    };
    let store = is_large.then(spill::create).flatten();
    Ok(InputFile { reader: Box::new(read), store, entries: None, decoders: DECODERS })
}

/// Resolves `name` to a regular file or a folder inside `folder`. A case is untrusted: it could
/// name an endless pipe, or a symlink to a private file.
fn confined_path(folder: &Path, name: &str) -> Result<PathBuf, String> {
    let path = folder.join(name);
    let base = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
    let (Ok(root), Ok(real)) = (base.canonicalize(), path.canonicalize()) else { return Ok(path) };
    let escapes = Path::new(name).is_absolute() || !real.starts_with(&root);
    // A folder outside the working directory is accepted only if it contains a scenario.
    let is_external =
        folder.is_absolute() || folder.components().any(|c| c == Component::ParentDir);
    let is_scenario = |entry: std::fs::DirEntry| {
        entry.path().extension().is_some_and(|e| e == "toml" || e == "yaml" || e == "flux")
    };
    let has_scenario = || root.read_dir().is_ok_and(|entries| entries.flatten().any(is_scenario));
    if escapes || (is_external && !has_scenario()) {
        let path = path.display();
        return Err(format!(
            "`{path}` is not below the folder of the case's scenario: a case reads nothing else; \
             copy the file there if you trust it"
        ));
    }
    match real.is_file() || real.is_dir() {
        true => Ok(path),
        false => Err(format!("`{}` is not an ordinary file", path.display())),
    }
}

/// Loads a shipped scenario by name, or a `.toml` file, a project or a Flux file by path, and
/// applies settings. A setting that is the path of a `.toml` file is replaced by the lines of that
/// file.
///
/// # Errors
/// If the scenario does not exist, or it or a setting is invalid.
pub fn load_scenario(name: &str, settings: &[Override]) -> Result<(Scenario, Files), Diagnostic> {
    let path = JobPath::of(name, settings);
    if path.format == PathFormat::Project
        && let [key, ..] = Project::open(Path::new(""), name, settings)?.option_keys()
    {
        let problem = Diagnostic::new(name, format!("only the command line reads the key `{key}`"));
        return Err(problem.help("name the script, or remove the key"));
    }
    path.load(settings, &Registry::default().with_hosts())
}

/// As [`load_scenario`]. The registry says where Flink is, and whether a scenario may load its jar.
///
/// # Errors
/// As [`load_scenario`], or if a jar cannot be loaded.
pub fn load_job(
    name: &str,
    settings: &[Override],
    registry: &Registry,
) -> Result<(Scenario, Files), Diagnostic> {
    JobPath::of(name, settings).load(settings, registry)
}

impl JobPath {
    /// Loads the job, as [`load_job`] does.
    pub(crate) fn load(
        &self,
        settings: &[Override],
        registry: &Registry,
    ) -> Result<(Scenario, Files), Diagnostic> {
        let name = self.name.as_str();
        let settings = settings.iter().map(|setting| match setting.ends_with(".toml") {
            true if !setting.contains('=') => read_settings(Path::new(&**setting)),
            _ => Ok(vec![setting.clone()]),
        });
        let settings = settings.collect::<Result<Vec<_>, _>>()?.concat();
        if self.format == PathFormat::Project {
            let project = Project::open(Path::new(""), name, &settings)?;
            project.print_notes();
            return project.load(&settings, registry);
        }
        if project::has_settings(&settings) && !self.has_script && !script::is_script(name) {
            let problem = Diagnostic::new(name, "this job has no SQL script");
            return Err(
                problem.help("remove --init, --catalog, --var, --exclude and further files")
            );
        }
        // Reads a file that the scenario names. The catalog is the fallback for a missing file, and
        // a script is assembled as a project.
        let read_file = |file: &str| {
            let path = folder_of(name).join(file);
            let shipped = catalog::file(file)
                .and_then(|file_content| file_content.into_text(file))
                .ok()
                .filter(|_| !path.exists());
            if shipped.is_none() && script::is_script(file) {
                let project = Project::open(Path::new(""), &path.display().to_string(), &settings)?;
                project.print_notes();
                return Ok(project.script.text);
            }
            shipped.map_or_else(|| read(&path), Ok)
        };
        let scenario = match self.format {
            PathFormat::Other(content) => return Err(project::refusal(name, content)),
            PathFormat::Shipped => return Ok((catalog::load(name, &settings)?, Files::Shipped)),
            PathFormat::Flux { .. } => {
                let files = Files::next_to(name);
                let read_text = |file: &str| read(Path::new(file));
                let scenario =
                    flux::implied_scenario(name, &settings, &read_text, &|file| files.load(file))?;
                return Ok((scenario, files));
            }
            PathFormat::Jar => jar::implied_scenario(name, &settings, &read_file, registry)?,
            PathFormat::Scenario | PathFormat::Project => {
                let text = read(Path::new(name))?;
                let scenario = Scenario::parse_job(&text, name, &settings, &read_file, registry)?;
                jar::print_notes(&scenario, registry)?;
                jobs::validate(scenario)?
            }
        };
        jar::complete_commands(&scenario, registry);
        Files::next_to(name).with_samples(scenario)
    }
}

/// Returns the `SET` statements of a job's script, if it can be loaded.
pub(crate) fn script_sets(name: &str, settings: &[Override]) -> Option<Vec<TableOption>> {
    if PathFormat::of(name) == PathFormat::Project {
        return Some(Project::open(Path::new(""), name, settings).ok()?.sets());
    }
    let (scenario, _) = load_scenario(name, settings).ok()?;
    Some(scenario.origin.script()?.script().settings().sets.clone())
}

/// Names the secrets for which the programs of a job would receive only substitutes.
pub(crate) fn note_missing_secrets(scenario: &Scenario, registry: &Registry) {
    let Some(topology) = scenario.origin.document().and_then(|tree| tree.find("topology")) else {
        return;
    };
    if !matches!(registry.programs(), Programs::Allowed(_)) {
        return;
    }
    let keys = ["storm", "components", "jar.arguments", "jar.options"];
    let values = keys.iter().filter_map(|key| Some(topology.find(key)?.to_string()));
    let revealed = scenario.origin.secrets().reveal(&String::from_iter(values));
    let missing = Vec::from_iter(BTreeSet::from_iter(Secrets::names_in(&revealed))).join(", ");
    if !missing.is_empty() {
        note!("note: secrets are not saved; if the programs need them, export {missing}");
    }
}

/// Reads a file with one setting per line.
fn read_settings(path: &Path) -> Result<Vec<Override>, Diagnostic> {
    let text = read(path)?;
    let lines = text.lines().map(str::trim);
    let mut settings: Vec<&str> = lines.filter(|l| !l.is_empty() && !l.starts_with('#')).collect();
    let is_version = |line: &mut &str| Override::from(*line).key().trim() == VERSION_KEY;
    let version = settings.extract_if(.., is_version).last().map(Override::from);
    Format::Scenario
        .read_version(version.as_ref().map(Override::written_value))
        .map_err(|why| Diagnostic::new(&path.display().to_string(), why))?;
    match settings.iter().find(|line| line.starts_with('[') || !line.contains('=')) {
        Some(line) => {
            let message = format!("`{line}` is not a setting");
            let help = "write a setting per line: cluster.deploy-time = \"1s\"";
            Err(Diagnostic::new(&path.display().to_string(), message).help(help))
        }
        None => Ok(settings.into_iter().map(Override::from).collect()),
    }
}

/// Reads the case of a run.
pub(crate) fn read_case(path: &Path) -> Result<Case, Diagnostic> {
    let file = CaseFile::read(path).map_err(|problem| Diagnostic::new("", problem))?;
    Case::from_json(&file.text, &file.source)
}

/// Writes the case of a run, if the run has failed or a path is requested. Returns the path.
pub(crate) fn save_case(
    scenario: &Scenario,
    outcome: &RunOutcome,
    kind: &str,
    requested_path: Option<&Path>,
) -> Result<Option<PathBuf>, Diagnostic> {
    if requested_path.is_none() && outcome.violations().is_empty() {
        return Ok(None);
    }
    let path = requested_path.map_or_else(|| case_path(scenario, outcome), Path::to_path_buf);
    case_file::write(&path, &case_text(Case::new(scenario, outcome)?, kind))
        .map_err(|error| Diagnostic::new(&error.path, error.message))?;
    Ok(Some(path))
}

/// Returns the file of a case, stamped with the name of its kind and the Stormglass version.
pub(crate) fn case_text(mut case: Case, kind: &str) -> String {
    if Files::of_scenario(&case.source, &case.scenario) == Files::Shipped {
        // A shipped scenario is never opened again.
        case.overrides.clear();
    }
    case.header.kind = kind.into();
    case.header.program = case_file::BUILD.clone();
    case.to_json()
}

/// Returns the identity of a scenario's job.
pub(crate) fn job_id(scenario: &Scenario) -> JobId {
    const SELECTING: [&str; 3] =
        ["project.scripts", "topology.jar.class", "topology.jar.arguments"];
    let (_, settings) = scenario.origin.for_case().unwrap_or_default();
    let pairs = settings.iter().filter_map(|setting| setting.split_once('='));
    let values = pairs.filter(|(key, _)| SELECTING.contains(key)).map(|(_, value)| value);
    JobId::new(scenario.origin.source(), &scenario.name, &[])
        .selected_by(values.map(|value| value.trim_matches('"')))
}

/// Returns the default path of a run's case.
pub fn case_path(scenario: &Scenario, outcome: &RunOutcome) -> PathBuf {
    let name = case_file::name(&job_id(scenario).file_stem(), outcome.seed, &outcome.bugs);
    Path::new(RUNS_FOLDER).join(name)
}

/// Sets the source file of an error that has none.
pub(crate) fn with_source(problem: Diagnostic, source: &str) -> Diagnostic {
    match problem.source.is_empty() {
        true => Diagnostic { source: source.to_string(), ..problem },
        false => problem,
    }
}
