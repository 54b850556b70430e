//! The project file `stormglass.toml`, which stores the command-line options of a job.
//!
//! Valid keys are the `campaign` options that describe the job, plus a few such as `seeds`
//! and `baseline`. `job` is the job's path, and `arguments` are the words after `--`. Keys are
//! converted to command-line arguments, so they behave and fail like the options of the same name.
//! The command line takes precedence.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

use clap::{Arg, ArgAction, Command};
use serde::de::DeserializeOwned;
use stormglass_runner::rule::is_query;
use stormglass_runner::stored::{Format, VERSION_KEY, migrate_project_key};
use stormglass_sim::settings::{SettingsTree, TreeEntry, TreeKey, TreeNode, suggest};
use toml::Spanned;
use toml::de::DeTable;

use super::options::{GivenOption, Options, describes_job, find_command};
use crate::exit::CommandError;
use crate::stderr::note;
use crate::{output, shell};

/// File name of the project file.
pub const PROJECT_FILE: &str = "stormglass.toml";
/// Ids of the positional arguments that name a command's job.
pub const JOB_IDS: [&str; 3] = ["scenario", "scenarios", "file"];
/// The commands that fall back to the project file in the working directory if no job is named.
pub const IMPLYING: [&str; 5] = ["run", "campaign", "explain", "shrink", "plot"];
/// The command that compares two versions of a project. It ignores the options in their project
/// files.
const COMPARING: &str = "review";
/// Ids of the `campaign` options that are valid keys although they do not describe the job.
pub(super) const CAMPAIGN_IDS: [&str; 5] =
    ["seeds", "max_inconclusive", "baseline", "pinned", "seed_timeout"];
/// The keys for obligations, which only `run` and `campaign` have.
const POLICY_KEYS: [&str; 2] = ["allow-untested", "require"];

/// Returns the project file key for an argument of `campaign`, if it has one.
fn key_of(argument: &Arg) -> Option<&str> {
    let id = argument.get_id().as_str();
    match argument.get_long() {
        None if JOB_IDS.contains(&id) => Some("job"),
        long => (describes_job(argument) || CAMPAIGN_IDS.contains(&id)).then(|| long.unwrap_or(id)),
    }
}

/// Returns the project file at `path`, or inside the folder `path`.
fn file_of(path: &str) -> Option<PathBuf> {
    let path = Path::new(path);
    let file = if path.ends_with(PROJECT_FILE) { path.into() } else { path.join(PROJECT_FILE) };
    file.is_file().then_some(file)
}

/// Returns `FILE:LINE`. An error does not quote its line, which may hold a secret.
fn place(source: &str, text: &str, offset: usize) -> String {
    format!("{source}:{}", text[..offset].split('\n').count())
}

/// Parses a project file of any version as one of today's.
///
/// # Errors
/// If it is no TOML, has a newer version, or does not fit `T`.
pub fn parse<T: DeserializeOwned>(text: &str, source: &str) -> Result<T, String> {
    let located = |error: toml::de::Error| {
        let offset = error.span().map_or(0, |span| span.start);
        let message = error.message().replace("a sequence", "a list");
        format!("{}: {message}", place(source, text, offset))
    };
    let mut file = DeTable::parse(text).map_err(located)?;
    let stated = file.get_mut().remove(VERSION_KEY).map(|version| &text[version.span()]);
    let version = Format::Project.read_version(stated).map_err(|why| format!("{source}: {why}"))?;
    for (key, value) in std::mem::take(file.get_mut()) {
        let name = migrate_project_key(version, key.get_ref());
        let migrated = Spanned::new(key.span(), name.to_string().into());
        if file.get_mut().insert(migrated, value).is_some() {
            let place = place(source, text, key.span().start);
            return Err(format!(
                "{place}: `{name}` is set under two names\nhelp: keep only `{name}`"
            ));
        }
    }
    T::deserialize(toml::Deserializer::from(file)).map_err(located)
}

/// A parsed project file.
struct ProjectFile {
    path: PathBuf,
    /// Whether the file has neither `job` nor `program`, and so defines the job itself.
    is_own_job: bool,
    /// Option names with their values, in file order.
    options: Vec<(String, TreeNode)>,
}

impl ProjectFile {
    /// Reads the file and checks its keys against the options of `campaign`. `own_keys` are the
    /// keys with which a file defines the job itself; they are skipped here.
    fn read(path: PathBuf, root: &Command, own_keys: &[&str]) -> Result<ProjectFile, String> {
        let text = output::read(&path)?;
        let source = path.display().to_string();
        let place = |offset: usize| place(&source, &text, offset);
        let table: BTreeMap<Spanned<String>, TreeNode> = parse(&text, &source)?;
        let is_own_job = !["job", "program"].iter().any(|key| table.contains_key(*key));
        let own_keys = if is_own_job { own_keys } else { &[] };
        let campaign = root.find_subcommand("campaign").expect("each binary has it");
        let mut options = Vec::new();
        let mut entries = Vec::from_iter(&table);
        entries.sort_by_key(|(key, _)| key.span().start);
        for (key, value) in entries {
            let (offset, key) = (key.span().start, key.get_ref());
            if own_keys.contains(&key.as_str()) {
                continue;
            }
            if campaign.get_arguments().all(|argument| key_of(argument) != Some(key)) {
                let keys = campaign.get_arguments().filter_map(key_of).chain(own_keys.to_vec());
                let help = suggest(key, Vec::from_iter(keys), "keys");
                return Err(format!("{}: unknown key `{key}`\nhelp: {help}", place(offset)));
            }
            options.push((key.clone(), value.clone()));
        }
        Ok(ProjectFile { path, is_own_job, options })
    }

    /// Returns the arguments that the keys add to a command line, and the paths among them.
    fn arguments(
        &self,
        command: &Command,
        options: &Options,
        unused: &[&str],
    ) -> Result<(Vec<GivenOption>, Vec<String>), String> {
        let parts = self.path.parent().into_iter().flat_map(Path::components);
        let folder = PathBuf::from_iter(parts.filter(|part| *part != Component::CurDir));
        let (mut expansion, mut added) =
            (Expansion { options, folder, paths: Vec::new() }, Vec::new());
        let conflicts =
            |first: &Arg, second: &Arg| command.get_arg_conflicts_with(first).contains(&second);
        let source = self.path.display();
        for (key, value) in &self.options {
            let option = command.get_arguments().find(|argument| key_of(argument) == Some(key));
            let mut given = options.given.iter().map(|given| &given.definition);
            match option.filter(|argument| {
                !unused.contains(&argument.get_id().as_str()) && options.command != COMPARING
            }) {
                // These keys apply only to `campaign`, and are silently ignored elsewhere.
                _ if CAMPAIGN_IDS.contains(&&*key.replace('-', "_"))
                    && options.command != "campaign" => {}
                // The command line has a conflicting option, which takes precedence.
                Some(argument)
                    if given.any(|second| {
                        conflicts(argument, second) || conflicts(second, argument)
                    }) => {}
                Some(argument) => added.extend(
                    expansion
                        .option(argument, value)
                        .map_err(|why| format!("{source}: `{key}` {why}"))?,
                ),
                None if POLICY_KEYS.contains(&key.as_str()) => {}
                None => note!("note: {source}: `{key}` has no effect on `{}`", options.command),
            }
        }
        Ok((added, expansion.paths))
    }
}

/// Extends a command line with the keys of the project file that it names or implies, if any.
///
/// A file with neither `job` nor `program` defines the job itself, provided that the binary
/// supports `own_keys` for that purpose. Those keys are left for the job kind that opens the file.
///
/// `unused` has the ids of the options that have no effect on this command. Their keys get a note.
///
/// # Errors
/// If a file cannot be read, or a key or a value is invalid.
pub fn expand(
    options: Options,
    own_keys: &[&str],
    unused: &[&str],
) -> Result<Options, CommandError> {
    let is_comparing = options.command == COMPARING;
    let names_job = |given: &GivenOption| match is_comparing {
        true => given.definition.is_positional() && !given.definition.is_last_set(),
        false => JOB_IDS.contains(&given.id()),
    };
    let (named, other_options): (Vec<_>, Vec<_>) =
        options.given.iter().cloned().partition(names_job);
    let mut names = Vec::from_iter(named.iter().flat_map(|given| given.values.clone()));
    let may_imply = IMPLYING.contains(&options.command.as_str());
    let is_implied = names.is_empty() && may_imply;
    let mut root = Command::clone(&options.root);
    root.build();
    let command = find_command(&root, &options.command);
    // Look for a project file at each named path, or else in the working directory.
    let paths = names.iter().map(String::as_str).chain(is_implied.then_some("")).flat_map(file_of);
    let mut project = None;
    for path in Vec::from_iter(paths) {
        let file = ProjectFile::read(path, &root, own_keys)?;
        // `--program` overrides the `program` key. A file without that key describes a different
        // job, and is skipped.
        let has_program = file.options.iter().any(|(key, _)| key == "program");
        if is_implied && options.is_given("program") && !has_program {
            continue;
        }
        let (added, paths) = file.arguments(command, &options, unused)?;
        if names.len() > 1 && !added.is_empty() {
            let source = file.path.display();
            return Err(format!(
                "{source}: its options apply to a single job\nhelp: name only that job"
            )
            .into());
        }
        project = (names.len() <= 1).then_some((file, added, paths));
    }
    let Some((file, mut added, file_paths)) = project.filter(|_| !is_comparing) else {
        if may_imply && !other_options.iter().any(|given| describes_job(&given.definition)) {
            note_unused_file(&names, &root, own_keys);
        }
        return Ok(options);
    };
    // Build the extended command line (job first, words after `--` last) and parse it again.
    let (source, is_changed) = (file.path.display().to_string(), !added.is_empty());
    let mut typed = options.typed.clone();
    if let Some(job) = command.get_arguments().find(|argument| key_of(argument) == Some("job"))
        && is_implied
    {
        typed.insert(0, GivenOption { definition: job.clone(), values: vec![source.clone()] });
    }
    if !file.is_own_job {
        names.clear();
    } else if is_implied && !own_keys.is_empty() {
        names.push(source.clone());
    }
    added.extend(other_options);
    added.sort_by_key(|option| (option.definition.is_last_set(), !JOB_IDS.contains(&option.id())));
    let mut words = vec![shell::executable_name()];
    words.extend(options.command.split(' ').map(String::from).chain(names));
    words.extend(added.iter().flat_map(GivenOption::words));
    let words = words.into_iter().map(OsString::from).collect();
    let expanded = Options::parse(&options.root, words).map_err(|error| {
        let text = error.to_string();
        let problem = text.split("\n\n").next().unwrap_or_default();
        format!("{source}: {}", problem.trim_start_matches("error: "))
    })?;
    Ok(Options { file: is_changed.then_some(file.path), file_paths, typed, ..expanded })
}

/// Prints a note if the user named the job of `./stormglass.toml` directly, which bypasses the
/// options in that file.
fn note_unused_file(names: &[String], root: &Command, own_keys: &[&str]) {
    let file = file_of("").and_then(|path| ProjectFile::read(path, root, own_keys).ok());
    let keys = file.map_or(Vec::new(), |file| file.options);
    let is_named = |job: &str| names.iter().any(|name| name == job);
    if keys.iter().any(|(key, value)| key == "job" && value.as_text().is_some_and(is_named))
        && keys.iter().any(|(key, _)| key != "job" && key != "seeds")
    {
        note!("note: {PROJECT_FILE} has options for this job; they apply if you name no job");
    }
}

/// Converts project file values to option values.
struct Expansion<'a> {
    /// The command line, which takes precedence.
    options: &'a Options,
    /// The folder of the file.
    folder: PathBuf,
    /// The paths that the keys have named so far.
    paths: Vec<String>,
}

impl Expansion<'_> {
    /// Converts the value of a key to an option. Returns `None` if the key adds nothing to the
    /// command line.
    fn option(&mut self, option: &Arg, value: &TreeNode) -> Result<Option<GivenOption>, String> {
        let (id, definition) = (option.get_id().as_str(), option.clone());
        let given = self.options.given.iter().find(|given| given.id() == id);
        // A repeatable option combines the values of the file and the command line. For other
        // options, the command line replaces the file's value.
        let is_cumulative = matches!(option.get_action(), ArgAction::Append)
            && id != "faults"
            && !option.is_last_set();
        if given.is_some() && !is_cumulative && !JOB_IDS.contains(&id) {
            return Ok(None);
        }
        if !option.get_action().takes_values() {
            let SettingsTree::Flag(is_set) = value.tree else {
                return Err("must be true or false".into());
            };
            return Ok(is_set.then_some(GivenOption { definition, values: Vec::new() }));
        }
        let (form, mut values) = (form_of(option), Vec::new());
        match &value.tree {
            SettingsTree::List(items) if items.is_empty() && id == "faults" => {
                values.push("none".into())
            }
            SettingsTree::List(items) if id == "faults" => {
                values.extend(items.iter().map(|fault| scalar(fault).unwrap_or(fault.to_string())));
            }
            // A table becomes `NAME=VALUE` pairs, except for names that the command line sets.
            SettingsTree::Table(_) if form.contains('=') => {
                let given = given.iter().flat_map(|given| &given.values);
                let names = Vec::from_iter(given.filter_map(|pair| pair.split('=').next()));
                for (name, value) in flatten(value, id == "settings") {
                    if name.contains('=') {
                        return Err(format!("cannot have the name `{name}`"));
                    } else if names.contains(&name.as_str()) {
                        continue;
                    }
                    let text = match id {
                        "settings" => self.setting(value),
                        _ => self.resolve(option, scalar(value)?),
                    };
                    values.push(format!("{name}={text}"));
                }
            }
            _ if form.contains('=') => return Err(format!("must be a table of {form}")),
            SettingsTree::List(items) if !JOB_IDS.contains(&id) => {
                for item in items {
                    values.push(self.resolve(option, scalar(item)?));
                }
            }
            _ => values.push(self.resolve(option, scalar(value)?)),
        }
        if JOB_IDS.contains(&id)
            && values.iter().any(|job| job.starts_with('-') || file_of(job).is_some())
        {
            return Err("must name a job, not an option or another project file".into());
        }
        // A printed rerun command names the project file and also repeats its values, so drop the
        // duplicates.
        values.retain(|value| {
            given.is_none_or(|given| option.is_positional() || !given.values.contains(value))
        });
        Ok((!values.is_empty()).then_some(GivenOption { definition, values }))
    }

    /// Makes a path or a command relative to the working directory.
    fn resolve(&mut self, option: &Arg, value: String) -> String {
        let (id, form) = (option.get_id().as_str(), form_of(option));
        if form == "COMMAND" && self.folder != Path::new("") {
            return format!("cd {} && {value}", shell::quote(&self.folder.display().to_string()));
        }
        let path = self.folder.join(&value).display().to_string();
        // The name of a built-in scenario is not a path.
        let is_path = match JOB_IDS.contains(&id) {
            true => value.contains('.') || Path::new(&path).exists(),
            false => is_path(option, &value),
        };
        let value = if is_path { path } else { value };
        if is_path || JOB_IDS.contains(&id) {
            self.paths.push(value.clone());
        }
        value
    }

    /// Returns the value of a setting as TOML. Records every string in it as a possible path.
    fn setting(&mut self, value: &TreeNode) -> String {
        match &value.tree {
            SettingsTree::Text(text) => {
                self.paths.extend([text.clone(), self.folder.join(text).display().to_string()]);
            }
            SettingsTree::List(items) => items.iter().for_each(|item| _ = self.setting(item)),
            _ => value.entries().iter().for_each(|entry| _ = self.setting(&entry.value)),
        }
        value.to_string()
    }
}

/// Whether the value of an option, or its part after `NAME=`, is a path.
pub(super) fn is_path(option: &Arg, value: &str) -> bool {
    match (option.get_id().as_str(), value, form_of(option)) {
        ("flink", "auto", _) | ("expected", "none", _) => false,
        ("expected", query, _) if is_query(query) => false,
        (.., "PLACE") => !value.contains(':'),
        (.., form) => ["FILE", "DIR", "JAR", "PATH"].iter().any(|end| form.ends_with(end)),
    }
}

/// Returns the placeholder for an option's value in the help, such as `TABLE=FILE`.
pub(super) fn form_of(option: &Arg) -> &str {
    option.get_value_names().map_or("", |names| names[0].as_str())
}

fn scalar(value: &TreeNode) -> Result<String, String> {
    match &value.tree {
        SettingsTree::Text(text) => Ok(text.clone()),
        SettingsTree::List(_) | SettingsTree::Table(_) => Err("needs a single value here".into()),
        // TOML would read the release 1.20 as 1.2.
        SettingsTree::Real(_) => Err("needs quotes around a decimal number".into()),
        _ => Ok(value.to_string()),
    }
}

/// Flattens nested tables into values with dotted names. With `is_toml`, name parts are quoted
/// where TOML requires it.
fn flatten(table: &TreeNode, is_toml: bool) -> Vec<(String, &TreeNode)> {
    let mut pairs = Vec::new();
    for TreeEntry { key, value, .. } in table.entries() {
        let name = if is_toml { TreeKey(key).to_string() } else { key.clone() };
        if value.entries().is_empty() {
            pairs.push((name, value));
        } else {
            let inner = flatten(value, is_toml).into_iter();
            pairs.extend(inner.map(|(rest, value)| (format!("{name}.{rest}"), value)));
        }
    }
    pairs
}
