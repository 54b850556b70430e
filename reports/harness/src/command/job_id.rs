//! The identity of a job, by which baselines, JUnit and the names of files tell jobs apart.
//!
//! It is the path of the job's file, with the arguments that select a job in that file, or else the
//! job's command. A job without files has only its name. Inputs, faults and settings are no part of
//! it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_sim::hash::checksum;
use stormglass_sim::settings::TreeNode;

use super::job_reference::{real_folder, relative};
use super::options::GivenOption;
use super::project_file::PROJECT_FILE;
use crate::campaign::fingerprint::own_files;
use crate::case_file::safe_name;
use crate::output::{self, is_same_file};

#[cfg(test)]
mod tests;

/// The ids of the arguments that select a job in its file.
const SELECTING: [&str; 4] = ["more", "class", "arguments", "next"];
/// The extensions of the files that can declare the name of their job.
const DECLARING: [&str; 4] = ["toml", "yaml", "yml", "flux"];
/// Number of levels of folders that are searched for jobs of the same name.
const SEARCH_DEPTH: u32 = 8;

/// The identity of a job. It does not depend on how a command line spells the job's paths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobId {
    /// The name of the job, which other jobs can have too.
    name: String,
    /// The job's file, command or name, and then the arguments that select it.
    words: Vec<Word>,
    /// The number of the job, if its script has several that run separately.
    number: Option<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Word {
    /// A path from the working directory, without links among its folders.
    Path(PathBuf),
    Text(String),
}

impl Word {
    fn path(path: &Path) -> Word {
        // A link to a file has a name of its own, and other files beside it.
        let real = match path.parent().zip(path.file_name()) {
            Some((folder, name)) if !path.is_dir() => real_folder(folder).join(name),
            _ => real_folder(path),
        };
        Word::Path(relative(&real, "".as_ref()).into())
    }

    /// Reads a word of a command that runs in `folder`. The absolute path of a tool, such as an
    /// interpreter, does not move with the project.
    fn of_command(word: &str, folder: &Path) -> Word {
        let path = folder.join(word);
        if path.is_file() && (path.is_relative() || real_folder(&path).starts_with(project_root()))
        {
            Word::path(&path)
        } else {
            Word::Text(word.into())
        }
    }
}

/// Returns the repository that has the working directory, or else the outermost folder with a
/// project file, or else the working directory.
pub(crate) fn project_root() -> PathBuf {
    let current = real_folder("".as_ref());
    let with = |name| current.ancestors().filter(move |folder| folder.join(name).exists());
    with(".git").next().or(with(PROJECT_FILE).last()).unwrap_or(&current).into()
}

/// Returns the folder of a `--program`, and the rest. A project file or a case in another folder
/// starts its command with `cd FOLDER &&`.
pub fn split_folder(line: &str) -> (&str, &str) {
    let parts = line.strip_prefix("cd ").and_then(|rest| rest.split_once(" && "));
    parts.map_or(("", line), |(folder, rest)| (folder.trim_matches('\''), rest))
}

/// Returns the words of a `--program`. A command without a file is known by its folder.
fn command_words(line: &str) -> Vec<Word> {
    let (folder, line) = split_folder(line);
    let folder = Path::new(folder);
    let mut words =
        Vec::from_iter(line.split_whitespace().map(|word| Word::of_command(word, folder)));
    if words.iter().all(|word| matches!(word, Word::Text(_))) {
        words.insert(0, Word::path(folder));
    }
    words
}

fn has_extension(file: &Path, extensions: &[&str]) -> bool {
    file.extension().is_some_and(|extension| extensions.iter().any(|known| extension == *known))
}

/// Whether a job in this file can have the `name`: as its stem, or as the key `name` at its top.
fn has_name(file: &Path, name: &str) -> bool {
    if file.file_stem().is_some_and(|stem| stem == name) {
        return true;
    } else if !has_extension(file, &DECLARING) {
        return false;
    }
    let text = output::read(file).unwrap_or_default();
    let top = text.lines().take_while(|line| !line.starts_with('['));
    let mut values = top.filter_map(|line| line.strip_prefix("name")?.split('#').next());
    values.any(|value| value.trim_matches([' ', '=', ':', '"', '\'']) == name)
}

/// Whether the project file in the working directory names this file as its job.
fn is_projects_job(file: &Path) -> bool {
    let text = output::read(PROJECT_FILE.as_ref()).unwrap_or_default();
    let keys: BTreeMap<String, TreeNode> = toml::from_str(&text).unwrap_or_default();
    keys.get("job").and_then(TreeNode::as_text).is_some_and(|job| is_same_file(job.as_ref(), file))
}

impl JobId {
    /// Creates the identity of the job `name`, which a command opens from `path` and `arguments`.
    pub fn new(path: &str, name: &str, arguments: &[GivenOption]) -> JobId {
        let values = |id| {
            arguments.iter().filter(move |given| given.id() == id).flat_map(|given| &given.values)
        };
        let project_file = Path::new(path).join(PROJECT_FILE);
        let words = match values("program").next() {
            Some(line) => command_words(line),
            None if !Path::new(path).exists() => vec![Word::Text(name.into())],
            None if project_file.is_file() => vec![Word::path(&project_file)],
            None => vec![Word::path(path.as_ref())],
        };
        let mut id = JobId { name: name.into(), words, number: None };
        if Path::new(path).file_stem().is_none_or(|stem| stem != name) {
            id.number = name.rsplit_once("-job-").and_then(|(_, number)| number.parse().ok());
        }
        id.selected_by(SELECTING.into_iter().flat_map(values).map(String::as_str))
    }

    /// Adds words that select one of the jobs in a file, such as the main class of a jar.
    #[must_use]
    pub fn selected_by<'a>(mut self, words: impl IntoIterator<Item = &'a str>) -> JobId {
        self.words.extend(words.into_iter().map(|word| Word::of_command(word, "".as_ref())));
        self
    }

    /// Returns the identity as a file in `folder` writes it, such as `billing/job.sql`.
    pub(crate) fn in_folder(&self, folder: &Path) -> String {
        let words = self.words.iter().map(|word| match word {
            Word::Path(path) => relative(path, folder),
            Word::Text(text) => text.clone(),
        });
        let number = self.number.map(|number| format!("(job {number})"));
        Vec::from_iter(words.chain(number)).join(" ")
    }

    /// Returns the identity with paths from the root of the project.
    pub fn in_project(&self) -> String {
        self.in_folder(&project_root())
    }

    /// Returns the job's file or folder, or the last file of its command.
    pub(crate) fn path(&self) -> Option<&Path> {
        let mut paths = self.words.iter().filter_map(|word| match word {
            Word::Path(path) if path.ends_with(PROJECT_FILE) => path.parent(),
            Word::Path(path) => Some(path),
            Word::Text(_) => None,
        });
        match self.words.first()? {
            Word::Path(_) => paths.next(),
            Word::Text(_) => paths.next_back(),
        }
    }

    /// Returns the start of the names of the job's files. It is the job's name if that is enough in
    /// the working directory, also on a file system that ignores case. Otherwise a hash follows.
    pub fn file_stem(&self) -> String {
        // The name of a project in the working directory depends on the spelling of its path.
        let is_current = |path: &Path| path.is_empty() || path == ".";
        if self.words.len() == 1 && self.path().is_some_and(is_current) {
            let number = self.number.map(|number| format!("-job-{number}"));
            return format!("project{}", number.unwrap_or_default());
        }
        let safe = safe_name(&self.name);
        let is_lowercase = !safe.contains(|letter: char| letter.is_ascii_uppercase());
        if safe == self.name && is_lowercase && self.owns_name() {
            return safe;
        }
        let hash = checksum(self.in_folder("".as_ref()).as_bytes()) >> 32;
        format!("{}-{hash:08x}", safe.trim_matches('-')).trim_start_matches('-').into()
    }

    /// Whether the job belongs to the working directory, and no file there can have its name.
    fn owns_name(&self) -> bool {
        let is_here = self.path().is_none_or(|path| {
            let has_other_name = path.is_dir() && path != self.name.as_str();
            path.components().count() == 1 && !has_other_name || is_projects_job(path)
        });
        let is_job =
            |file: &Path| has_extension(file, &DECLARING) || has_extension(file, &["sql", "jar"]);
        // The file of a `--program` can have any ending, and so can that of another.
        let is_program = self.path().is_some_and(|path| path.is_file() && !is_job(path));
        let is_namesake = |file: &PathBuf| {
            (is_program || is_job(file))
                && self.path().is_none_or(|path| !is_same_file(file, path))
                && has_name(file, &self.name)
        };
        let is_reserved = self.name == "project" || self.name.starts_with("project-job-");
        self.words.len() == 1
            && is_here
            && !is_reserved
            && !own_files("".as_ref(), 0).iter().any(is_namesake)
    }

    /// Returns a job of the same kind and name in or below `folder`, other than this one.
    pub(crate) fn namesake_below(&self, folder: &Path) -> Option<String> {
        let path = self.path()?;
        let name = match self.number {
            Some(number) => self.name.trim_end_matches(&format!("-job-{number}")),
            None => &self.name,
        };
        let mut files = own_files(folder, SEARCH_DEPTH);
        // Gradle copies resources.
        files.retain(|file| !relative(file, folder).split('/').any(|part| part == "build"));
        if path.is_file() {
            files.retain(|file| file.extension() == path.extension());
        } else {
            files.retain(|file| has_extension(file, &["sql", "toml"]));
            files.iter_mut().for_each(|file| _ = file.pop());
        }
        let other = files.iter().find(|job| has_name(job, name) && !is_same_file(job, path))?;
        Some(relative(other, "".as_ref()))
    }
}
