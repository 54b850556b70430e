//! The link from a case file to the job that it tests.
//!
//! A case stores the arguments with which its job was opened, with each path relative to the case's
//! own folder. Replaying the case opens the job from these arguments again, so it sees today's
//! script, jar or project file, also after the whole project has moved.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

use serde_json::{Value, json};
use stormglass_runner::case_header::with_key;

use super::job_id::JobId;
use super::options::{GivenOption, Options, describes_job, find_command};
use super::project_file::{self, JOB_IDS, form_of};
use crate::case_file::{self, CaseFile};
use crate::job::Result;
use crate::output::Unwritable;
use crate::shell;

#[cfg(test)]
mod tests;

/// The commands with whose arguments a case may open its job.
const COMMANDS: [&str; 3] = ["run", "campaign", "shrink"];

/// The name of a job, and the arguments that open it. Paths are relative to the working directory.
#[derive(Clone, Debug, Default)]
pub struct JobReference {
    /// The name of the job, which selects it if the arguments open several.
    pub name: String,
    /// The identity of the job. A case does not store it.
    pub id: JobId,
    command: String,
    /// Empty if the job has no files, as a shipped scenario or a protocol.
    arguments: Vec<GivenOption>,
}

fn is_job(argument: &GivenOption) -> bool {
    JOB_IDS.contains(&argument.id())
}

/// Returns the absolute form of a path, without `.` and `..`.
fn normalized(path: &Path) -> PathBuf {
    let mut parts = PathBuf::new();
    for part in std::env::current_dir().unwrap_or_default().join(path).components() {
        match part {
            Component::ParentDir => _ = parts.pop(),
            Component::CurDir => {}
            _ => parts.push(part),
        }
    }
    parts
}

/// Returns the absolute form of a folder without symbolic links, so that `..` has one meaning.
pub(super) fn real_folder(folder: &Path) -> PathBuf {
    let folder = normalized(folder);
    if cfg!(unix) { folder.canonicalize().unwrap_or(folder) } else { folder }
}

/// Returns the path that leads from `folder` to `path`, with `/` between its parts.
pub(crate) fn relative(path: &Path, folder: &Path) -> String {
    let (path, folder) = (normalized(path), real_folder(folder));
    let shared = path.iter().zip(&folder).take_while(|(ours, theirs)| ours == theirs).count();
    let up = folder.iter().skip(shared).map(|_| "..".into());
    let parts =
        Vec::from_iter(up.chain(path.iter().skip(shared).map(|part| part.to_string_lossy())));
    match shared {
        // The two are on different drives.
        0 => path.display().to_string(),
        _ if parts.is_empty() => ".".into(),
        _ => parts.join("/"),
    }
}

/// Splits the value of an argument into a prefix such as `TABLE=` and a path, if it has one.
fn split_path<'a>(argument: &GivenOption, value: &'a str) -> Option<(&'a str, &'a str)> {
    let has_name = form_of(&argument.definition).contains('=');
    let start = value.find('=').filter(|_| has_name).map_or(0, |at| at + 1);
    let (prefix, path) = value.split_at(start);
    let is_positional = argument.definition.is_positional() && !argument.definition.is_last_set();
    (is_positional || project_file::is_path(&argument.definition, path)).then_some((prefix, path))
}

/// Makes a value that is relative to the folder `from` relative to the folder `to`.
fn moved(argument: &GivenOption, value: &str, from: &Path, to: &Path) -> String {
    let from = real_folder(from);
    if form_of(&argument.definition) == "COMMAND" {
        let prefix = value.strip_prefix("cd ").and_then(|rest| rest.split_once(" && "));
        let prefix = prefix.map(|(folder, line)| (from.join(folder.trim_matches('\'')), line));
        let (folder, line) = prefix.filter(|(folder, _)| folder.is_dir()).unwrap_or((from, value));
        return match relative(&folder, to).as_str() {
            "." => line.into(),
            folder => format!("cd {} && {line}", shell::quote(folder)),
        };
    }
    match split_path(argument, value) {
        // An absolute path outside the project, such as that of a library, does not move with it.
        Some((prefix, path))
            if is_job(argument)
                || Path::new(path).is_relative()
                || Path::new(path).starts_with(normalized("".as_ref())) =>
        {
            format!("{prefix}{}", relative(&from.join(path), to))
        }
        _ => value.into(),
    }
}

/// Returns the `NAME=VALUE` of a placeholder with stars for each word that `case` does not show,
/// such as one in an option that nothing reads. A quantity stays, as the case may use another unit.
fn masked(pair: &str, case: &str) -> String {
    let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
    let mut kept = format!("{name}=");
    for part in value.split_inclusive(|letter: char| !letter.is_alphanumeric()) {
        let word = part.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        let is_quantity = word.len() < 8 && word.starts_with(|letter: char| letter.is_numeric());
        kept += &match is_quantity || case.contains(word) {
            true => part.into(),
            false => part.replace(word, &"*".repeat(word.len())),
        };
    }
    kept
}

impl JobReference {
    /// Creates the reference to the job `name`, which the command opened from the argument `path`.
    pub fn new(options: &Options, path: &str, name: &str) -> JobReference {
        let mut arguments = options.typed.clone();
        // A case has its own fault plan.
        arguments.retain(|given| describes_job(&given.definition) && given.id() != "plan");
        for argument in &mut arguments {
            if is_job(argument) && argument.values.len() > 1 {
                argument.values = vec![path.into()];
            } else if argument.id() == "flink" {
                // Its folder depends on the machine.
                argument.values = vec!["auto".into()];
            }
        }
        let has_files = arguments.iter().any(|argument| {
            argument.id() == "program"
                || is_job(argument) && Path::new(&argument.values[0]).exists()
        });
        if !has_files || options.expand.is_none() {
            arguments.clear();
        }
        let id = JobId::new(path, name, &options.given);
        JobReference { name: name.into(), id, command: options.command.clone(), arguments }
    }

    /// Creates the reference for a finding of `check` or `review`, whose job `run` opens. `path`
    /// replaces the command's first argument. The options in `omitted`, and those that `run` lacks,
    /// are left out.
    pub fn for_run(options: &Options, path: Option<&str>, name: &str, omitted: &[&str]) -> Self {
        let run = find_command(&options.root, "run");
        let mut options = Options { command: "run".into(), ..options.clone() };
        options.typed.retain(|given| {
            let mut known = run.get_arguments().filter(|known| describes_job(known));
            let is_known = known.any(|known| known.get_id() == given.id());
            (is_known || is_job(given) || given.id() == "flink") && !omitted.contains(&given.id())
        });
        options.given.retain(|given| !omitted.contains(&given.id()));
        if let Some((job, path)) = options.typed.iter_mut().find(|given| is_job(given)).zip(path) {
            job.values = vec![path.into()];
        }
        JobReference::new(&options, path.unwrap_or(&options.job_name()), name)
    }

    /// Reads the output of [`JobReference::to_json`], whose paths are relative to `folder`.
    pub(crate) fn from_json(json: &Value, folder: &Path, options: &Options) -> Result<Self> {
        let name = json["name"].as_str().unwrap_or_default().to_string();
        let words = json["command"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let words = Vec::from_iter(["stormglass"].into_iter().chain(words).map(OsString::from));
        if words.len() == 1 || options.expand.is_none() {
            let id = JobId::new("", &name, &[]);
            return Ok(JobReference { name, id, ..JobReference::default() });
        }
        let parsed = Options::parse(&options.root, words).ok().filter(|parsed| {
            COMMANDS.contains(&parsed.command.as_str())
                && parsed.given.iter().all(|given| describes_job(&given.definition))
                && parsed.value::<PathBuf>("flink").is_none_or(|flink| flink == Path::new("auto"))
        });
        let parsed = parsed.ok_or(
            "`job.command` does not open a job\nhelp: write `run`, the job and its options, \
             without a seed or outputs",
        )?;
        let Options { command, given: arguments, .. } = parsed;
        let stored = JobReference { name, id: JobId::default(), command, arguments };
        let stored = stored.moved(folder, "".as_ref());
        let job = stored.arguments.iter().find(|given| is_job(given));
        let path = job.map_or("", |job| &job.values[0]);
        Ok(JobReference { id: JobId::new(path, &stored.name, &stored.arguments), ..stored })
    }

    /// Reads the reference of a case. It has no name if the case has none.
    pub(crate) fn of_case(file: &CaseFile, options: &Options) -> Result<Self> {
        let folder = Path::new(&file.source).parent().unwrap_or("".as_ref());
        let reference = JobReference::from_json(&file.job, folder, options);
        Ok(reference.map_err(|error| format!("{}: {}", file.source, error.cause))?)
    }

    fn moved(mut self, from: &Path, to: &Path) -> JobReference {
        for argument in &mut self.arguments {
            let values = argument.values.iter().map(|value| moved(argument, value, from, to));
            argument.values = values.collect();
        }
        self
    }

    fn words(&self, is_kept: impl Fn(&GivenOption) -> bool) -> Vec<String> {
        self.arguments.iter().filter(|given| is_kept(given)).flat_map(GivenOption::words).collect()
    }

    /// Returns the reference as a file in `folder` stores it.
    pub(crate) fn to_json(&self, folder: &Path) -> Value {
        let mut json = json!({ "name": self.name });
        if self.has_files() {
            let words = self.clone().moved("".as_ref(), folder).words(|_| true);
            json["command"] = [vec![self.command.clone()], words].concat().into();
        }
        json
    }

    /// Returns the `text` of a case file in `folder`, with this reference in it.
    pub(crate) fn add_to(&self, text: &str, folder: &Path) -> String {
        let mut reference = self.clone();
        for argument in reference.arguments.iter_mut().filter(|given| given.id() == "vars") {
            argument.values = argument.values.iter().map(|pair| masked(pair, text)).collect();
        }
        with_key(text, "job", &reference.to_json(folder))
    }

    /// Writes the `text` of a case file, with this reference in it.
    ///
    /// # Errors
    /// If the file or its folder cannot be written.
    pub fn write_case(&self, path: &Path, text: &str) -> std::result::Result<(), Unwritable> {
        case_file::write(path, &self.add_to(text, path.parent().unwrap_or(path)))
    }

    /// Whether the job has files, from which it can be opened again.
    pub(crate) fn has_files(&self) -> bool {
        !self.arguments.is_empty()
    }

    /// Whether both open the same files with the same options, apart from the faults.
    pub(crate) fn has_job_of(&self, other: &JobReference) -> bool {
        let [ours, theirs] = [self, other].map(|reference| {
            let mut reference = reference.clone().moved("".as_ref(), "".as_ref());
            reference.arguments.sort_by_key(|given| given.id().to_string());
            reference.words(|given| given.id() != "faults")
        });
        self.has_files() && ours == theirs
    }

    /// Whether a case with this reference tests the job of a campaign: the same file, or one of the
    /// same project. So does a case whose job is gone, because that must be reported.
    pub(crate) fn is_of(&self, campaign: &JobReference) -> bool {
        let [ours, theirs] = [self, campaign].map(|reference| {
            let job = reference.arguments.iter().find(|given| is_job(given))?;
            let path = real_folder(job.values[0].as_ref());
            Some(if path.ends_with(project_file::PROJECT_FILE) {
                path.parent()?.into()
            } else {
                path
            })
        });
        match ours.zip(theirs) {
            Some((ours, theirs)) => {
                ours.starts_with(&theirs) || theirs.starts_with(&ours) || !ours.exists()
            }
            None => {
                let files = self.id.path().zip(campaign.id.path());
                let is_other = files.is_some_and(|(ours, theirs)| {
                    ours.is_file() && theirs.is_file() && ours != theirs
                });
                self.name == campaign.name && !is_other
            }
        }
    }

    /// Returns the paths that the job needs. A case has its own input.
    pub(crate) fn paths(&self) -> Vec<&str> {
        let needed =
            self.arguments.iter().filter(|given| !["inputs", "exclude"].contains(&given.id()));
        let paths = needed
            .flat_map(|given| given.values.iter().filter_map(|value| split_path(given, value)));
        // An empty input only creates its topic.
        paths.map(|(_, path)| path).filter(|path| *path != "/dev/null").collect()
    }

    /// Returns the options that open today's job. `options` are those of the current command, and
    /// `source` is the path of the case.
    ///
    /// # Errors
    /// If the job's project file is invalid, or the user does not consent to the files that the
    /// case names.
    pub(crate) fn open(&self, source: &str, options: &Options) -> Result<Options> {
        if let Some(path) = self.foreign_path(source.as_ref()) {
            options.ask_consent(source, &format!("a job with `{path}`, outside its project"))?;
        }
        // `--flink` only says where Flink is. It must not move a script from the built-in engine.
        let has_flink = self.arguments.iter().any(|given| given.id() == "flink");
        let own = options
            .given
            .iter()
            .filter(|given| given.id() == "allow_programs" || given.id() == "flink" && has_flink);
        let mut words = vec![shell::executable_name(), self.command.clone()];
        words.extend(own.flat_map(GivenOption::words));
        words.extend(self.words(|given| !options.is_given(given.id()) || given.id() != "flink"));
        let parsed =
            Options::parse(&options.root, words.into_iter().map(OsString::from).collect())?;
        let job = options.expand.expect("a reference with files can be expanded")(parsed)?;
        let is_trusted = options.is_trusted;
        Ok(Options { file: Some(source.into()), is_trusted, ..job })
    }

    /// Returns a file that the arguments name, and that is not part of the project of the `case`. A
    /// case may come from someone else, and must not read private files.
    fn foreign_path(&self, case: &Path) -> Option<String> {
        let folder = real_folder(case.parent().unwrap_or(case));
        let repository = folder.ancestors().find(|folder| folder.join(".git").exists());
        let home = std::env::home_dir().unwrap_or_default();
        let beside = folder.ancestors().take(2).filter(|folder| !home.starts_with(folder));
        let current = real_folder("".as_ref());
        let projects = Vec::from_iter(beside.chain(repository).chain([&*current]));
        let is_foreign = |name: &&str| {
            let path = real_folder(name.as_ref());
            let is_hidden = |part: &std::ffi::OsStr| part.to_string_lossy().starts_with('.');
            let mut inside = projects.iter().filter_map(|project| path.strip_prefix(project).ok());
            // An escape in TOML could spell any path.
            cfg!(unix) && name.contains('\\')
                || path.exists() && inside.all(|rest| rest.iter().any(is_hidden))
        };
        // A path can be a whole word, the value of a pair, a quoted string or an item of a list.
        let words = self.words(|given| given.id() != "faults");
        let values = words.iter().filter_map(|word| Some(word.split_once('=')?.1));
        let parts = ["", "\"'", "=\"' ,[]{}"].into_iter().flat_map(|separators| {
            words.iter().flat_map(move |word| word.split(move |letter| separators.contains(letter)))
        });
        values.chain(parts).find(is_foreign).map(String::from)
    }
}
