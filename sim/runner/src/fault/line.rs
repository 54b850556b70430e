//! The one-line syntax of a `[[fault]]` table, for every job kind.
//!
//! A line consists of an action, its target, and key-value pairs. These are the same fault:
//!
//! ```text
//! pause leader at 2s on cut nth 3 for 1s
//! { on = { event = "cut", nth = "3", since = "2s" }, pause = { who = "leader", for = "1s" } }
//! ```
//!
//! This module only builds the table. Each job kind reads and validates it.

use stormglass_sim::settings::{SettingsError, SettingsTree, TreeEntry, TreeNode, nearest};

/// Returns the values of the `--fault` options, or an empty list for `--fault none`.
///
/// # Errors
/// If `none` is combined with other faults.
pub fn without_none(lines: &[String]) -> Result<&[String], String> {
    match lines {
        [line] if line == "none" => Ok(&[]),
        _ if lines.iter().any(|line| line == "none") => {
            Err("the fault `none` cannot be combined with others; remove it or them".into())
        }
        _ => Ok(lines),
    }
}

/// Returns the index of an action among the `names` that a kind of job supports.
///
/// # Errors
/// If it is not among them. The error lists them.
pub fn find_action(name: &str, names: &[&str]) -> Result<usize, SettingsError> {
    names.iter().position(|other| *other == name).ok_or_else(|| {
        let meant = nearest(name, names.iter().copied());
        let question = meant.map_or(String::new(), |meant| format!("did you mean `{meant}`? "));
        let help = format!("{question}it supports {}", names.join(", "));
        error(format!("this kind of job has no fault `{name}`"), help)
    })
}

/// Converts a line to its table.
///
/// `action_keys` returns the keys of an action, starting with that of its target. `common_paths`
/// are the other keys of a fault, such as `at` and `on.nth`. A word sets the first of all these
/// keys that has its name and no value yet. `on` is short for `on.event`, and with a trigger `at`
/// is short for `on.since`.
///
/// # Errors
/// If the action or a key is unknown, a key is repeated, or a value is missing.
pub fn to_table(
    line: &str,
    action_keys: impl Fn(&str) -> Result<Vec<&'static str>, SettingsError>,
    common_paths: &[&str],
) -> Result<TreeNode, SettingsError> {
    let words = Vec::from_iter(line.split_whitespace());
    let mut action = words.first().copied().unwrap_or_default();
    let mut rest = words.get(1..).unwrap_or_default();
    let mut table = TreeNode::default();
    if action == "reset" {
        action = "break-connections";
        table.set("break-connections.how", "reset");
    }
    let keys = action_keys(action)?;
    let mut paths = Vec::from_iter(keys.iter().map(|key| format!("{action}.{key}")));
    paths.extend(common_paths.iter().map(ToString::to_string));
    let names = Vec::from_iter(paths.iter().map(|path| short_name(path)));

    table.child(action);
    // The word after the action is its target, unless it is a key that starts a series of key-value
    // pairs.
    if let [target, pairs @ ..] = rest
        && (pairs.len() % 2 == 0 || !names.contains(target))
    {
        table.set(&paths[0], to_value(target));
        rest = pairs;
    }
    for pair in rest.chunks(2) {
        let word = if pair[0] == "for" && keys.contains(&"down") { "down" } else { pair[0] };
        let mut candidates = Vec::from_iter(paths.iter().map(String::as_str));
        candidates.retain(|path| short_name(path) == word);
        // A trigger can wait for another: `on.after.event`.
        if word.starts_with("on.") && paths.contains(&word.replace("after.", "")) {
            candidates.push(word);
        }
        if candidates.is_empty() {
            return Err(TreeEntry::new(word, "").unknown(&names));
        }
        let Some(path) = candidates.iter().find(|path| table.find(path).is_none()) else {
            return Err(error(format!("`{word}` is given twice"), "remove one"));
        };
        let Some(value) = pair.get(1) else {
            return Err(error(format!("`{word}` has no value"), "write it after the key"));
        };
        table.set(path, to_value(value));
    }

    // With a trigger, `at` is the time from which the trigger counts, so move it to `on.since`.
    if table.get("on").is_some()
        && table.find("on.since").is_none()
        && let SettingsTree::Table(entries) = &mut table.tree
        && let Some(index) = entries.iter().position(|entry| entry.key == "at")
    {
        let start = entries.remove(index).value;
        table.set("on.since", start);
    }
    Ok(table)
}

/// Returns the word that names the key at `path` in the one-line syntax.
fn short_name(path: &str) -> &str {
    let path = path.trim_end_matches(".event");
    path.rsplit_once('.').map_or(path, |(_, key)| key)
}

/// Converts a word to a value. Commas make a list. Numbers stay strings, which the settings parser
/// also accepts.
fn to_value(word: &str) -> TreeNode {
    if word.contains(',') {
        return SettingsTree::List(word.split(',').map(TreeNode::from).collect()).into();
    }
    word.parse::<bool>().map_or(word.into(), TreeNode::from)
}

/// Formats a value as a word of the one-line syntax.
pub(super) fn to_word(value: &TreeNode) -> String {
    match &value.tree {
        SettingsTree::Text(text) => text.clone(),
        SettingsTree::List(items) => Vec::from_iter(items.iter().map(to_word)).join(","),
        _ => value.to_string(),
    }
}

pub(super) fn error(message: impl Into<String>, help: impl Into<String>) -> SettingsError {
    SettingsError::new(0..0, message, help)
}
