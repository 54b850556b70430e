//! Takes the secrets out of the arguments before a command sees them, because commands repeat their
//! arguments in cases and reports.

use std::ffi::OsString;
use std::path::Path;

use clap::FromArgMatches;
use stormglass_format::scenario::{Override, SourceText, folder_of};
use stormglass_format::secrets::{Secrets, hide_arguments, hide_value, hide_variable};
use stormglass_harness::command::options::Options;
use stormglass_harness::command::project_file::JOB_IDS;
use stormglass_harness::exit::CommandError;

use super::project::ProjectArgs;
use crate::files::project::Project;
use crate::files::read;

/// Returns the names of the placeholders that fill only passwords in a job. Errors are ignored
/// here, because the command reports them when it loads the job.
fn passwords(job: &str, args: &ProjectArgs) -> Vec<String> {
    let script = read(Path::new(job)).ok().and_then(|text| SourceText::script_name(&text));
    let name = script.map_or(job.into(), |file| folder_of(job).join(file).display().to_string());
    let project = Project::open(Path::new(""), &name, &args.settings());
    project.map_or(Vec::new(), |project| project.passwords)
}

/// Replaces secrets by substitutes: in `--var` for the command, and in the words that it prints.
pub(super) fn hide(mut options: Options) -> Result<Options, CommandError> {
    let variables = hidden_variables(&options);
    let hide = |word: &str, prefix: &str| {
        let value = word.strip_prefix(prefix)?;
        variables
            .iter()
            .find(|(written, _)| written == value)
            .map(|(_, hidden)| format!("{prefix}{hidden}"))
    };
    if !variables.is_empty() {
        let Options { file, file_paths, mut typed, root, mut words, .. } = options;
        for word in &mut words {
            // The variable is written as either `--var NAME=VALUE` or `--var=NAME=VALUE`.
            let text = word.to_string_lossy().into_owned();
            *word = hide(&text, "").or(hide(&text, "--var=")).map_or(word.clone(), OsString::from);
        }
        for value in typed.iter_mut().flat_map(|given| &mut given.values) {
            *value = hide(value, "").unwrap_or(value.clone());
        }
        options = Options { file, file_paths, typed, ..Options::parse(&root, words)? };
    }
    for given in options.given.iter_mut().chain(&mut options.typed) {
        // The words after `--` are the arguments of a jar's main method.
        if given.definition.is_last_set() {
            let words = Vec::from_iter(given.values.iter().map(String::as_str));
            given.values = hide_arguments("jar.arguments", &words, &mut Secrets::default());
        } else if given.definition.get_long() == Some("env") {
            for pair in &mut given.values {
                let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                *pair = format!("{name}={}", hide_variable(name, value, &mut Secrets::default()));
            }
        } else if matches!(given.definition.get_long(), Some("set" | "against")) {
            // Converting a setting to an `Override` and back hides a secret value.
            given.values = given.values.iter().map(|text| Override::from(text).into()).collect();
        }
    }
    Ok(options)
}

/// Returns each `NAME=VALUE` of `--var` as it is written, and with a substitute for a secret value.
fn hidden_variables(options: &Options) -> Vec<(String, String)> {
    let matches = options.matches();
    let values = |id: &str| {
        let raw = matches.try_get_raw(id).ok().flatten().into_iter().flatten();
        Vec::from_iter(raw.map(|value| value.to_string_lossy().into_owned()))
    };
    if values("vars").is_empty() {
        return Vec::new();
    }
    let mut args = ProjectArgs::from_arg_matches(matches).unwrap_or_default();
    let mut jobs = JOB_IDS.map(values).concat();
    // The second file of a review is the new version, and no part of the old one.
    let further = if options.command == "review" { &mut jobs } else { &mut args.scripts };
    further.extend(values("more"));
    let passwords = Vec::from_iter(jobs.iter().flat_map(|job| passwords(job, &args)));
    let mut variables = Vec::new();
    for (name, value) in &args.vars {
        let hidden = match passwords.contains(name) {
            true => Secrets::default().hide(name, value),
            false => hide_value(name, value, &mut Secrets::default()),
        };
        variables.push((format!("{name}={value}"), format!("{name}={hidden}")));
    }
    variables
}
