//! `stormglass.toml`: the options of a job, kept in a file.
//!
//! A key is the name of an option of `campaign` that describes the job, or `seeds`. `job` is its
//! path, and `arguments` are the words after `--`. The keys become arguments, so they have the
//! meaning and the errors of their options. Arguments of the command line take precedence.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

use clap::{Arg, ArgAction, Command};
use stormglass_sim::settings::{SettingsTree, TreeEntry, TreeKey, TreeNode, suggest};

use super::options::{GivenOption, Options, describes_job};
use crate::exit::CommandError;
use crate::stderr::note;
use crate::{output, shell};

pub const PROJECT_FILE: &str = "stormglass.toml";
/// Ids of the arguments by which commands name their job.
const JOB_IDS: [&str; 3] = ["scenario", "scenarios", "file"];
/// The commands that read the file of the working directory if no job is named.
const IMPLYING: [&str; 5] = ["run", "campaign", "explain", "fault-plan", "plot"];

/// Returns the key that stands for an argument of `campaign`, if one does.
fn key_of(argument: &Arg) -> Option<&str> {
    let id = argument.get_id().as_str();
    match argument.get_long() {
        None if JOB_IDS.contains(&id) => Some("job"),
        long => (describes_job(argument) || id == "seeds").then(|| long.unwrap_or(id)),
    }
}

/// Returns the project file that a command line names or implies.
fn find(options: &Options) -> Option<PathBuf> {
    let named = options.given.iter().find(|given| JOB_IDS.contains(&given.id()));
    let is_implied = IMPLYING.contains(&options.command.as_str()) && !options.is_given("program");
    let mut paths = named
        .iter()
        .flat_map(|given| &given.values)
        .map(PathBuf::from)
        .chain((named.is_none() && is_implied).then(PathBuf::new));
    paths.find_map(|path| {
        let file = if path.ends_with(PROJECT_FILE) { path } else { path.join(PROJECT_FILE) };
        file.is_file().then_some(file)
    })
}

/// Adds the keys of the project file, if there is one, to a command line.
///
/// A file that names no `job` and no `program` is itself the job, if the program has `own_keys`
/// for that. Those keys are left to the kind that opens the file.
///
/// # Errors
/// If the file cannot be read, or a key or a value is invalid.
pub fn expand(
    options: Options,
    root: &Command,
    own_keys: &[&str],
) -> Result<Options, CommandError> {
    let Some(path) = find(&options) else { return Ok(options) };
    let source = path.display().to_string();
    let text = output::read(&path)?;
    // An error does not quote its line, which may hold a secret.
    let table: TreeNode = toml::from_str(&text).map_err(|error| {
        let line = text[..error.span().map_or(0, |span| span.start)].split('\n').count();
        format!("{source}:{line}: {}", error.message())
    })?;
    let is_own_job = !["job", "program"].iter().any(|key| table.get(key).is_some());
    let own_keys = if is_own_job { own_keys } else { &[] };

    let mut root = root.clone();
    root.build();
    let arguments = |name| root.find_subcommand(name).expect("it exists").get_arguments();
    let mut expansion = Expansion { options: &options, folder: path.parent(), paths: Vec::new() };
    let mut added = Vec::new();
    for TreeEntry { key, value, .. } in table.entries() {
        if own_keys.contains(&key.as_str()) {
            continue;
        }
        let has_key = |argument: &&Arg| {
            let mut aliases = argument.get_all_aliases().into_iter().flatten();
            key_of(argument).is_some_and(|own| own == key || aliases.any(|alias| alias == key))
        };
        let Some(option) = arguments("campaign").find(has_key) else {
            let keys = arguments("campaign").filter_map(key_of).chain(own_keys.iter().copied());
            let help = suggest(key, Vec::from_iter(keys), "keys");
            return Err(format!("{source}: unknown key `{key}`\nhelp: {help}").into());
        };
        let is_same = |own: &&Arg| key_of(own) == key_of(option);
        match arguments(&options.command).find(is_same) {
            // `check` and `plot` have other seeds than a campaign.
            _ if key == "seeds" && options.command != "campaign" => {}
            Some(own) => added.extend(
                expansion.option(own, value).map_err(|why| format!("{source}: `{key}` {why}"))?,
            ),
            None => note!("note: {source}: `{key}` has no effect on `{}`", options.command),
        }
    }
    let file_paths = expansion.paths;

    let (named, others): (Vec<_>, Vec<_>) =
        options.given.iter().cloned().partition(|given| JOB_IDS.contains(&given.id()));
    let is_changed = !added.is_empty() || !is_own_job;
    if is_changed && named.iter().any(|given| given.values.len() > 1) {
        return Err(format!("{source}: its options are for one job\nhelp: name it alone").into());
    }
    let mut words = vec![shell::program_name(), options.command.clone()];
    match &named[..] {
        [] if !own_keys.is_empty() => words.push(source.clone()),
        [given] if is_own_job => words.extend(given.words()),
        _ => {}
    }
    added.extend(others);
    added.sort_by_key(|option| (option.definition.is_last_set(), !JOB_IDS.contains(&option.id())));
    words.extend(added.iter().flat_map(GivenOption::words));
    let expanded = Options::parse(&root, words.into_iter().map(OsString::from).collect()).map_err(
        |error| {
            let text = error.to_string();
            let problem = text.split("\n\n").next().unwrap_or_default();
            format!("{source}: {}", problem.trim_start_matches("error: "))
        },
    )?;
    Ok(Options { file: is_changed.then_some(path), file_paths, ..expanded })
}

/// Turns the values of keys into those of options.
struct Expansion<'a> {
    /// The command line, which takes precedence.
    options: &'a Options,
    /// The folder of the file.
    folder: Option<&'a Path>,
    /// The paths that the keys have named so far.
    paths: Vec<String>,
}

impl Expansion<'_> {
    /// Returns `None` if the key adds nothing.
    fn option(&mut self, option: &Arg, value: &TreeNode) -> Result<Option<GivenOption>, String> {
        let (id, definition) = (option.get_id().as_str(), option.clone());
        let given = self.options.given.iter().find(|given| given.id() == id);
        let adds_up = matches!(option.get_action(), ArgAction::Append)
            && id != "faults"
            && !option.is_last_set();
        if given.is_some() && !adds_up && !JOB_IDS.contains(&id) {
            return Ok(None);
        }
        if !option.get_action().takes_values() {
            let SettingsTree::Flag(is_set) = value.tree else {
                return Err("must be true or false".into());
            };
            return Ok(is_set.then_some(GivenOption { definition, values: Vec::new() }));
        }
        let form = option.get_value_names().map_or("", |names| names[0].as_str());
        let mut values = Vec::new();
        match &value.tree {
            SettingsTree::List(items) if items.is_empty() && id == "faults" => {
                values.push("none".into())
            }
            SettingsTree::List(items) if id == "faults" => {
                values.extend(items.iter().map(|fault| scalar(fault).unwrap_or(fault.to_string())));
            }
            SettingsTree::Table(_) if form.contains('=') => {
                let given = given.iter().flat_map(|given| &given.values);
                let names = Vec::from_iter(given.filter_map(|pair| pair.split('=').next()));
                for (name, value) in flatten(value, id == "settings")? {
                    if !names.contains(&name.as_str()) {
                        values.push(format!("{name}={}", self.resolve(form, value)));
                    }
                }
            }
            _ if form.contains('=') => return Err(format!("must be a table of {form}")),
            SettingsTree::List(items) if !JOB_IDS.contains(&id) => {
                for item in items {
                    values.push(self.resolve(form, scalar(item)?));
                }
            }
            _ => values.push(self.resolve(form, scalar(value)?)),
        }
        Ok((!values.is_empty()).then_some(GivenOption { definition, values }))
    }

    /// Makes a value that the help calls `form` relative to the working directory.
    fn resolve(&mut self, form: &str, value: String) -> String {
        let parts = self.folder.into_iter().flat_map(Path::components);
        let folder = PathBuf::from_iter(parts.filter(|part| *part != Component::CurDir));
        let is_path = ["FILE", "DIR", "JAR", "PATH", "JOB"].iter().any(|end| form.ends_with(end))
            || form == "PLACE" && !value.contains(':');
        if form == "COMMAND" && folder != Path::new("") {
            return format!("cd {} && {value}", shell::quote(&folder.display().to_string()));
        }
        if !is_path || ["auto", "none"].contains(&value.as_str()) {
            return value;
        }
        let path = folder.join(value).display().to_string();
        self.paths.push(path.clone());
        path
    }
}

fn scalar(value: &TreeNode) -> Result<String, String> {
    match &value.tree {
        SettingsTree::Text(text) => Ok(text.clone()),
        SettingsTree::List(_) | SettingsTree::Table(_) => Err("needs a single value here".into()),
        _ => Ok(value.to_string()),
    }
}

/// Returns each value of nested tables with its dotted name. Those of `--set` stay TOML.
fn flatten(table: &TreeNode, is_toml: bool) -> Result<Vec<(String, String)>, String> {
    let mut pairs = Vec::new();
    for TreeEntry { key, value, .. } in table.entries() {
        let name = if is_toml { TreeKey(key).to_string() } else { key.clone() };
        if !value.entries().is_empty() {
            let inner = flatten(value, is_toml)?.into_iter();
            pairs.extend(inner.map(|(rest, value)| (format!("{name}.{rest}"), value)));
        } else {
            let text = scalar(value).or_else(|why| is_toml.then(|| value.to_string()).ok_or(why));
            pairs.push((name, text?));
        }
    }
    Ok(pairs)
}
