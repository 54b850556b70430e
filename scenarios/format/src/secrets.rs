//! Takes the secrets out of a scenario as it is read, so that nothing later can show them.
//!
//! SQL gets stars, because no connector is real. A setting that a program receives gets a stand-in,
//! and its value goes to [`Secrets`].

use std::ops::Range;

pub use stormglass_external::Secrets;
use stormglass_sim::settings::{SettingsTree, TreeNode};
use stormglass_sql_plan::{is_secret_name, may_have_secret, redact_secrets, secrets_in_value};

use crate::problem::Diagnostic;

/// Returns the value of a placeholder or a setting with stand-ins: for all of it if its `name` is
/// that of a secret, else for the passwords within it.
pub fn hide_value(name: &str, value: &str, secrets: &mut Secrets) -> String {
    match is_secret_name(name) {
        true => secrets.hide(name, value),
        false => hide_parts(name, value, secrets),
    }
}

fn hide_parts(name: &str, value: &str, secrets: &mut Secrets) -> String {
    let mut hidden = value.to_string();
    for range in secrets_in_value(value).into_iter().rev() {
        let stand_in = secrets.hide(&format!("{name} password"), &value[range.clone()]);
        hidden.replace_range(range, &stand_in);
    }
    hidden
}

/// Returns the arguments of a program with stand-ins, which are named after `name` and a position.
pub fn hide_arguments(name: &str, arguments: &[&str], secrets: &mut Secrets) -> Vec<String> {
    let is_key = |word: &str| !word.contains(['=', ' ', ':']) && is_secret_name(word);
    let previous = [""].into_iter().chain(arguments.iter().copied());
    let hide = |(at, (previous, word)): (usize, (&str, &&str))| {
        let name = format!("{name} {}", at + 1);
        if previous.starts_with('-') && is_key(previous) && !word.starts_with("--") {
            return secrets.hide(&name, word);
        }
        match word.split_once('=') {
            Some((key, value)) if is_key(key) => format!("{key}={}", secrets.hide(&name, value)),
            _ => hide_parts(&name, word, secrets),
        }
    };
    previous.zip(arguments).enumerate().map(hide).collect()
}

/// Returns the part of a path that names its stand-in, and the keys in it that the user has chosen.
/// Returns `None` unless the value is for a program or a placeholder.
fn free_keys<'a>(path: &'a [&'a str]) -> Option<(&'a [&'a str], &'a [&'a str])> {
    if let ["project", "vars", keys @ ..] = path {
        return Some((keys, keys));
    }
    let name = &path[path.iter().position(|key| *key == "topology")? + 1..];
    match name {
        ["storm", "conf", keys @ ..]
        | ["components", _, "conf" | "env" | "command", keys @ ..]
        | ["jar", "arguments" | "options", keys @ ..]
        | ["flink-options", keys @ ..] => Some((name, keys)),
        _ => None,
    }
}

/// Replaces the secrets in the node at `path`.
pub(crate) fn hide_in_tree(path: &[&str], node: &mut TreeNode, secrets: &mut Secrets) {
    let free = free_keys(path).map(|(name, keys)| (name.join("."), keys.join(".")));
    let is_sql = matches!(path, ["scripts", _] | [.., "topology" | "upgrade", "sql"]);
    match (&mut node.tree, free) {
        (SettingsTree::Table(entries), _) => {
            for entry in entries {
                hide_in_tree(&[path, &[entry.key.as_str()]].concat(), &mut entry.value, secrets);
            }
        }
        (SettingsTree::List(items), Some((name, key))) if !is_secret_name(&key) => {
            let words = Vec::from_iter(items.iter().map(|item| item.as_text().unwrap_or_default()));
            let hidden = hide_arguments(&name, &words, secrets);
            for (item, word) in items.iter_mut().zip(hidden) {
                match &mut item.tree {
                    SettingsTree::Text(text) => *text = word,
                    _ => hide_in_tree(path, item, secrets),
                }
            }
        }
        (SettingsTree::List(items), _) => {
            items.iter_mut().for_each(|item| hide_in_tree(path, item, secrets));
        }
        (SettingsTree::Text(text), _) if is_sql => *text = redact_secrets(text),
        // A null of YAML.
        (SettingsTree::Text(text), Some(_)) if is_json(text) => {}
        (SettingsTree::Text(text), Some((name, key))) if is_secret_name(&key) => {
            *text = secrets.hide(&name, text);
        }
        (SettingsTree::Text(text), Some((name, _))) => *text = hide_parts(&name, text, secrets),
        (SettingsTree::Whole(number), Some((name, key))) if is_secret_name(&key) => {
            node.tree = SettingsTree::Text(secrets.hide_number(&name, *number));
        }
        _ => {}
    }
}

fn is_json(text: &str) -> bool {
    stormglass_api::value::Value::from(text).as_json().is_some()
}

fn leaves(node: &TreeNode) -> Vec<&TreeNode> {
    match &node.tree {
        SettingsTree::Table(all) => all.iter().flat_map(|entry| leaves(&entry.value)).collect(),
        SettingsTree::List(all) => all.iter().flat_map(leaves).collect(),
        _ => vec![node],
    }
}

/// Returns a text of TOML without the secrets of its values and comments, or `None` if it has none.
/// `tree` is parsed from it.
pub(crate) fn hide_in_toml(text: &str, tree: &TreeNode, secrets: &mut Secrets) -> Option<String> {
    let mut hidden = may_have_secret(text).then(|| tree.clone())?;
    hide_in_tree(&[], &mut hidden, secrets);
    let values = leaves(tree);
    let mut edits: Vec<(Range<usize>, String)> = Vec::new();
    for (old, new) in values.iter().zip(leaves(&hidden)) {
        let written = &text[old.span.clone()];
        let replacement = match (old.as_text(), new.as_text()) {
            (before, after) if before == after => continue,
            // A text of several lines keeps them.
            (Some(before), Some(after)) if before.contains('\n') && written.contains(before) => {
                written.replacen(before, after, 1)
            }
            _ => new.to_string(),
        };
        edits.push((old.span.clone(), replacement));
    }
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        let start = end;
        end += line.len();
        let is_comment =
            |at: &usize| !values.iter().any(|value| value.span.end > *at && value.span.start < end);
        if let Some(at) = line.match_indices('#').map(|(at, _)| start + at).find(is_comment) {
            let comment = text[at..end].trim_end();
            let redacted = redact_secrets(&format!("--{comment}")).split_off(2);
            edits.push((at..at + comment.len(), redacted));
        }
    }
    edits.sort_by_key(|(range, _)| range.start);
    let mut edited = text.to_string();
    edits.into_iter().rev().for_each(|(range, new)| edited.replace_range(range, &new));
    (edited != text).then_some(edited)
}

/// Hides the secrets in the line that a syntax error quotes. The line has no structure, so all
/// words after the name of a secret become stars.
pub fn hide_in_snippet(mut problem: Diagnostic) -> Diagnostic {
    let Some(place) = &mut problem.location else { return problem };
    for range in secrets_in_value(&place.text) {
        place.text.replace_range(range.clone(), &"*".repeat(range.len()));
    }
    let is_separator = |c: char| c.is_whitespace() || "\"'=:,".contains(c);
    let mut words = place.text.split_inclusive(is_separator);
    if words.any(is_secret_name) {
        let rest = String::from_iter(words);
        let star = |c: char| if is_separator(c) { c.to_string() } else { "*".repeat(c.len_utf8()) };
        place.text.truncate(place.text.len() - rest.len());
        place.text.extend(rest.chars().map(star));
    }
    problem
}
