//! Loads a Flink configuration file as settings, and lists the keys that have no effect.

use std::path::Path;

use stormglass_flink::config::{FlinkConfig, UnusedKey};
use stormglass_flink_rules::options::table::{CHECKPOINT_INTERVAL, FlinkOption, meant_key};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Override;
use stormglass_sql_plan::{FlinkVersion, TableOption};

use crate::page::{Terminal, labelled_list, printable};

/// Returns the `SET` statements of a script, given the settings with which it starts.
pub(crate) type ScriptSets<'a> = &'a dyn Fn(&[Override]) -> Vec<TableOption>;

/// Returns the settings that a file or folder stands for. Keys without effect are listed on
/// standard error. `script` is given if the job has one.
pub(crate) fn settings(
    path: &Path,
    version: FlinkVersion,
    script: Option<ScriptSets<'_>>,
) -> Result<Vec<Override>, Diagnostic> {
    let mut files = FlinkConfig::file_names(version).iter().map(|name| path.join(name));
    let fallback = if path.is_dir() { path.join("config.yaml") } else { path.into() };
    let path = files.find(|file| file.is_file()).unwrap_or(fallback);
    let source = path.display().to_string();
    let is_used =
        if script.is_some() { FlinkOption::acts_on_script } else { FlinkOption::sets_scenario };
    let (overrides, notes) =
        convert(&super::text::read(&path)?, &source, version, script, is_used)?;
    crate::stderr::write(format_args!("{notes}"));
    Ok(overrides)
}

/// Returns the settings that a text stands for, and the list of its keys without effect.
pub(super) fn convert(
    text: &str,
    source: &str,
    version: FlinkVersion,
    script: Option<ScriptSets<'_>>,
    is_used: fn(&FlinkOption) -> bool,
) -> Result<(Vec<Override>, String), Diagnostic> {
    let config = FlinkConfig::parse(text, source, version)?;
    let is_script = script.is_some();
    let overrides = config.overrides(&config.options(is_used)?, is_script);
    // Whether a key has an effect also depends on the script's `SET` statements. Errors in the
    // script are ignored here; the command reports them later.
    let sets = script.map(|sets| sets(&overrides));
    let options = config.options_after(is_used, &sets.unwrap_or_default())?;
    let unused = config.unused_keys(is_used, &options);
    let unknown = unused.iter().filter(|(_, why)| *why == UnusedKey::Unknown).count();
    if let Some((first, _)) = unused.first()
        && unknown == config.loaded().count()
    {
        let problem =
            Diagnostic::new(source, format!("none of its keys is a Flink option: `{first}`"));
        let meant = meant_key(first).map(|key| format!("did you mean `{key}`?"));
        return Err(problem.help(meant.unwrap_or("name a config.yaml or a FlinkDeployment".into())));
    }
    let mut notes = unused_notes(&config, unused);
    if options.checkpoint_interval().is_none() && !is_script {
        let text = format!("{CHECKPOINT_INTERVAL}: the job must enable checkpoints itself");
        notes.push(("not set", text));
    }
    let lines = labelled_list(&notes, 2, 18, Terminal::of_stdout());
    let list = format!("{source}\n{}\n", printable(&lines));
    Ok((overrides, if notes.is_empty() { String::new() } else { list }))
}

/// Returns the keys that Flink ignores and those that are not simulated, each list with a label.
pub(crate) fn unused_notes(
    config: &FlinkConfig,
    unused: Vec<(&str, UnusedKey)>,
) -> Vec<(&'static str, String)> {
    let mut ignored: Vec<String> =
        config.skipped_lines.iter().map(|line| format!("line {line} (not `key: value`)")).collect();
    let mut not_simulated = Vec::new();
    for (key, why) in unused {
        match why {
            UnusedKey::NotSimulated => not_simulated.push(key.to_string()),
            UnusedKey::Unknown => ignored.push(format!("{key} (no such option)")),
            UnusedKey::OtherRelease => ignored.push(format!("{key} (not in this release)")),
            UnusedKey::Replaced(winner) => ignored.push(format!("{key} (overridden by {winner})")),
            UnusedKey::OtherStrategy => {
                ignored.push(format!("{key} (restart-strategy.type does not name it)"))
            }
        }
    }
    let mut notes =
        vec![("ignored by Flink", ignored.join(", ")), ("not simulated", not_simulated.join(", "))];
    notes.retain(|(_, keys)| !keys.is_empty());
    notes
}
