//! Loads a configuration file of Flink as settings, and lists its keys without effect.

use std::path::Path;

use stormglass_format::flink_config::{FlinkConfig, UnusedKey};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Override;
use stormglass_sim::settings::TreeNode;
use stormglass_sql::{FlinkVersion, is_script_option};

use crate::page::{Terminal, labelled, printable};

/// Returns the settings that a file or folder stands for, each with its place. A script gets the
/// options that it can set itself as defaults. Keys without effect are listed on standard error.
pub(crate) fn settings(
    path: &Path,
    version: FlinkVersion,
    is_script: bool,
) -> Result<Vec<Override>, Diagnostic> {
    let mut files = FlinkConfig::file_names(version).iter().map(|name| path.join(name));
    let path = files.find(|file| file.is_file()).unwrap_or(if path.is_dir() {
        path.join("config.yaml")
    } else {
        path.into()
    });
    let source = path.display().to_string();
    let config = FlinkConfig::parse(&super::read(&path)?, &source, version)?;
    let checkpoints = config.checkpoints()?;
    let mut settings = vec![Override::new("cluster.profile", "flink").with_origin(&source)];
    let mut options: Vec<String> = Vec::new();
    for setting in
        checkpoints.translate().into_iter().chain(config.translate(config.state_backend()?)?)
    {
        if is_script && is_script_option(&setting.option) {
            options.push(setting.option);
        } else {
            let key = config.written_key(&setting.option).unwrap_or(&setting.option);
            settings.push(
                Override::new(setting.key, setting.value)
                    .with_origin(&format!("{source}, `{key}`")),
            );
        }
    }
    let unused = config.unused_keys();
    let counts = |key: &&str| {
        unused.iter().all(|(other, why)| other != key || *why == UnusedKey::NotSimulated)
    };
    options.extend(
        config
            .loaded()
            .map(|(key, _)| key)
            .filter(|key| is_script && is_script_option(key))
            .filter(counts)
            .map(String::from),
    );
    options.sort();
    options.dedup();
    for option in options {
        if let Some(value) = config.read(&option, "", |text| Some(TreeNode::from(text)))? {
            settings.push(
                Override::at(&["topology", "flink-options", &option], value).with_origin(&source),
            );
        }
    }
    let mut notes = unused_keys(&config);
    if checkpoints.interval.is_none() {
        notes.push((
            "not set",
            "execution.checkpointing.interval: the job must enable checkpoints itself".into(),
        ));
    }
    if !notes.is_empty() {
        let lines =
            notes.iter().map(|(label, text)| labelled(label, text, 2, 18, Terminal::of_stdout()));
        crate::stderr::write(format_args!("{source}\n{}\n", printable(&lines.collect::<String>())));
    }
    Ok(settings)
}

/// Returns the keys that Flink ignores and those that are not simulated, each list with a label.
pub(crate) fn unused_keys(config: &FlinkConfig) -> Vec<(&'static str, String)> {
    let mut ignored: Vec<String> =
        config.skipped_lines.iter().map(|line| format!("line {line} (not `key: value`)")).collect();
    let mut others = Vec::new();
    for (key, why) in config.unused_keys() {
        match why {
            UnusedKey::NotSimulated => others.push(key.to_string()),
            UnusedKey::Unknown => ignored.push(format!("{key} (no such option)")),
            UnusedKey::OtherRelease => ignored.push(format!("{key} (not in this release)")),
            UnusedKey::Replaced(by) => ignored.push(format!("{key} ({by} counts)")),
            UnusedKey::OtherStrategy => {
                ignored.push(format!("{key} (restart-strategy.type does not name it)"))
            }
        }
    }
    let lists = [("ignored by Flink", ignored), ("not simulated", others)].into_iter();
    lists
        .filter(|(_, keys)| !keys.is_empty())
        .map(|(label, keys)| (label, keys.join(", ")))
        .collect()
}
