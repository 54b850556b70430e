//! Redacts the secrets in a scenario as it is read, so that no later output can reveal them.
//!
//! Secrets in SQL are replaced with asterisks, because no real connector is used. A setting that is
//! passed to an application or a subprocess gets a substitute, and its real value is kept in
//! [`Secrets`].

use std::ops::Range;

pub use stormglass_external::Secrets;
use stormglass_sim::settings::{SettingsTree, TreeNode};
use stormglass_sql_plan::{
    is_secret_name, is_secret_variable, may_have_secret, redact_secrets, secrets_in_value,
};

use crate::problem::Diagnostic;

/// Returns a variable's or setting's value with its secrets replaced: the whole value if `name`
/// looks like the name of a secret, otherwise the passwords within it.
pub fn hide_value(name: &str, value: &str, secrets: &mut Secrets) -> String {
    match is_secret_name(name) {
        true => secrets.hide(name, value),
        false => hide_parts(name, value, secrets),
    }
}

/// The passwords of examples and of containers for development, which are no secrets.
pub const DUMMY_PASSWORDS: [&str; 9] =
    ["admin", "any", "app", "dummy", "password", "postgres", "root", "secret", "test"];

/// As [`hide_value`], for a variable in the environment of an application.
pub fn hide_variable(name: &str, value: &str, secrets: &mut Secrets) -> String {
    if is_secret_variable(name) && !DUMMY_PASSWORDS.contains(&value) {
        secrets.hide(name, value)
    } else {
        hide_parts(name, value, secrets)
    }
}

/// Returns a job's `secrets` together with those in the environment, which its programs inherit and
/// may print.
pub fn with_inherited(mut secrets: Secrets) -> Secrets {
    secrets.inherit(hide_variable);
    secrets
}

/// Replaces the passwords within a value, such as the one in a URL.
fn hide_parts(name: &str, value: &str, secrets: &mut Secrets) -> String {
    let mut hidden = value.to_string();
    for range in secrets_in_value(value).into_iter().rev() {
        let substitute = secrets.hide(&format!("{name} password"), &value[range.clone()]);
        hidden.replace_range(range, &substitute);
    }
    hidden
}

/// Returns command-line arguments with their secrets replaced. Each substitute is named after
/// `name` and the argument's position.
pub fn hide_arguments(name: &str, arguments: &[&str], secrets: &mut Secrets) -> Vec<String> {
    let is_key = |word: &str| !word.contains(['=', ' ', ':']) && is_secret_name(word);
    let is_variable = |word: &str| {
        word.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'))
            && is_secret_variable(word)
    };
    let previous = [""].into_iter().chain(arguments.iter().copied());
    let hide = |(at, (previous, word)): (usize, (&str, &&str))| {
        let name = format!("{name} {}", at + 1);
        if previous.starts_with('-') && is_key(previous) && !word.starts_with("--") {
            return secrets.hide(&name, word);
        }
        match word.split_once('=') {
            Some((key, value)) if is_key(key) || is_variable(key) => {
                format!("{key}={}", secrets.hide(&name, value))
            }
            _ => hide_parts(&name, word, secrets),
        }
    };
    previous.zip(arguments).enumerate().map(hide).collect()
}

/// Returns the part of a path that names its substitute, and the user-defined keys at its end.
/// Returns `None` unless the value is a project variable, or is passed to an application or a
/// subprocess.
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
    let is_secret =
        if matches!(path, [.., "env", _]) { is_secret_variable } else { is_secret_name };
    match (&mut node.tree, free) {
        (SettingsTree::Table(entries), _) => {
            for entry in entries {
                hide_in_tree(&[path, &[entry.key.as_str()]].concat(), &mut entry.value, secrets);
            }
        }
        (SettingsTree::List(items), Some((name, key))) if !is_secret(&key) => {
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
        // Keep JSON values, such as a null from YAML.
        (SettingsTree::Text(text), Some(_)) if is_json(text) => {}
        (SettingsTree::Text(text), Some((name, key))) if is_secret(&key) => {
            *text = secrets.hide(&name, text);
        }
        (SettingsTree::Text(text), Some((name, _))) => *text = hide_parts(&name, text, secrets),
        (SettingsTree::Whole(number), Some((name, key))) if is_secret(&key) => {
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

/// Returns a TOML text with the secrets in its values and comments redacted, or `None` if it has
/// none. `tree` is the parsed `text`.
pub(crate) fn hide_in_toml(text: &str, tree: &TreeNode, secrets: &mut Secrets) -> Option<String> {
    let mut hidden = may_have_secret(text).then(|| tree.clone())?;
    hide_in_tree(&[], &mut hidden, secrets);
    let values = leaves(tree);
    let mut edits: Vec<(Range<usize>, String)> = Vec::new();
    for (old, new) in values.iter().zip(leaves(&hidden)) {
        let written = &text[old.span.clone()];
        let replacement = match (old.as_text(), new.as_text()) {
            (before, after) if before == after => continue,
            // Keep the line breaks of a multi-line string.
            (Some(before), Some(after)) if before.contains('\n') && written.contains(before) => {
                written.replacen(before, after, 1)
            }
            _ => new.to_string(),
        };
        edits.push((old.span.clone(), replacement));
    }
    // Redact the comments too. Each is passed on as a SQL comment, which `redact_secrets` handles.
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        let start = end;
        end += line.len();
        let is_comment = |offset: &usize| {
            !values.iter().any(|value| value.span.end > *offset && value.span.start < end)
        };
        if let Some(offset) =
            line.match_indices('#').map(|(offset, _)| start + offset).find(is_comment)
        {
            let comment = text[offset..end].trim_end();
            let redacted = redact_secrets(&format!("--{comment}")).split_off(2);
            edits.push((offset..offset + comment.len(), redacted));
        }
    }
    edits.sort_by_key(|(range, _)| range.start);
    let mut edited = text.to_string();
    edits.into_iter().rev().for_each(|(range, new)| edited.replace_range(range, &new));
    (edited != text).then_some(edited)
}

/// Redacts the line that a syntax error quotes. That line could not be parsed, so all words after
/// the name of a secret are replaced with asterisks.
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
