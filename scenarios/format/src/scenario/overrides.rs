//! Overrides of single scenario keys, from `--set` or built in code.
//!
//! An override is recorded as `key.path=value` in *cases* (saved runs) and in printed commands, so
//! that the run can be repeated. The value is TOML, except that a string may omit its quotes.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};
use stormglass_sim::settings::{SettingsTree, TreeEntry, TreeKey, TreeNode};
use stormglass_sql_plan::may_have_secret;
use toml::de::DeTable;

use super::document::parse;
use crate::problem::Diagnostic;
use crate::secrets::{Secrets, hide_in_toml, hide_in_tree};

/// An override of one key. It dereferences to `key.path=value`, the form that cases and commands
/// record, with placeholders instead of secrets.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Override {
    /// The recorded form, `key.path=value`.
    text: String,
    /// Length of the key in `text`. A key in quotes may contain `=`.
    key_len: usize,
    /// The argument or file to blame for an error, in place of `--set`.
    pub origin: Option<String>,
    /// The real values of the placeholders in the override.
    pub secrets: Secrets,
}

impl Override {
    /// Sets the key at a dotted path, such as `checkpoint.interval`.
    pub fn new(path: &str, value: impl Into<TreeNode>) -> Override {
        Override::at(&Vec::from_iter(path.split('.')), value)
    }

    /// Sets the key at a path whose parts may contain dots, as the names of tables do.
    pub fn at(path: &[&str], value: impl Into<TreeNode>) -> Override {
        let mut setting = Override::quoted(path, value.into());
        // Record a string value without its quotes if it would be read back as the same string.
        let bare = setting.text_value();
        if !is_toml(&bare) && bare.trim() == bare && !bare.contains(char::is_control) {
            setting.text = format!("{}={bare}", setting.key());
        }
        setting
    }

    /// Like [`Override::at`], but the recorded form keeps the quotes of a string value.
    pub(super) fn quoted(path: &[&str], mut value: TreeNode) -> Override {
        let mut secrets = Secrets::default();
        hide_in_tree(path, &mut value, &mut secrets);
        let key = dotted(path);
        Override { text: format!("{key}={value}"), key_len: key.len(), origin: None, secrets }
    }

    /// Returns one override for each value nested in the table at `path`. An empty table is a
    /// value, because it can enable a feature: `flow.buffers = {}`.
    pub fn for_each_value(path: &[&str], table: &TreeNode) -> Vec<Override> {
        let nested = table.entries().iter().flat_map(|TreeEntry { key, value, .. }| {
            let path = [path, &[key.as_str()]].concat();
            match value.entries() {
                [] => vec![Override::quoted(&path, value.clone())],
                _ => Override::for_each_value(&path, value),
            }
        });
        nested.collect()
    }

    /// Returns the dotted path, as it is written.
    pub fn key(&self) -> &str {
        &self.text[..self.key_len]
    }

    /// Returns the part after the `=`, with any quotes.
    pub fn written_value(&self) -> &str {
        self.text.get(self.key_len + 1..).unwrap_or_default()
    }

    /// Returns the value without the quotes of TOML.
    pub fn text_value(&self) -> String {
        let written = self.written_value();
        let parsed = toml::de::DeValue::parse(written).ok();
        parsed.as_ref().and_then(|value| value.get_ref().as_str()).unwrap_or(written).to_string()
    }

    /// Names the argument or file that the override stands for.
    #[must_use]
    pub fn with_origin(self, origin: &str) -> Override {
        Override { origin: Some(origin.into()), ..self }
    }

    /// Moves a key of the table `old` to the table `new`. Any other override is returned unchanged.
    #[must_use]
    pub fn moved(mut self, old: &[&str], new: &str) -> Override {
        if let Some(rest) = self.text.strip_prefix(&(dotted(old) + ".")) {
            self.text = format!("{new}.{rest}");
            self.key_len = self.key_len - dotted(old).len() + new.len();
        }
        self
    }

    /// Returns the override as a line of TOML. A value that is not valid TOML is quoted.
    pub(super) fn line(&self) -> Result<String, Diagnostic> {
        if self.key_len == self.text.len() {
            let problem = Diagnostic::new("--set", format!("`{self}` has no value"));
            return Err(problem.help("write key=value, such as input.rate=5k/s"));
        }
        let (key, value) = (self.key().trim(), self.written_value().trim());
        Ok(match is_toml(value) {
            true => format!("{key}={value}"),
            false => format!("{key}={}", TreeNode::from(value)),
        })
    }
}

fn dotted(path: &[&str]) -> String {
    Vec::from_iter(path.iter().map(|key| TreeKey(key).to_string())).join(".")
}

fn is_toml(value: &str) -> bool {
    DeTable::parse(&format!("value={value}")).is_ok_and(|table| table.get_ref().len() == 1)
}

impl From<String> for Override {
    fn from(text: String) -> Override {
        let key_len = text.find('=').unwrap_or(text.len());
        let mut setting = Override { text, key_len, origin: None, secrets: Secrets::default() };
        // Replace any secrets by placeholders. An override that does not parse is kept as it is.
        if may_have_secret(&setting.text)
            && let Ok(line) = setting.line()
            && let Ok(tree) = parse(&line, 0)
            && let Some(hidden) = hide_in_toml(&line, &tree, &mut setting.secrets)
        {
            setting.key_len = setting.key().trim().len();
            setting.text = hidden;
        }
        setting
    }
}
impl From<Override> for String {
    fn from(setting: Override) -> String {
        setting.text
    }
}
impl From<&str> for Override {
    fn from(text: &str) -> Override {
        text.to_string().into()
    }
}
impl From<&String> for Override {
    fn from(text: &String) -> Override {
        text.clone().into()
    }
}

impl PartialEq for Override {
    fn eq(&self, other: &Override) -> bool {
        self.text == other.text
    }
}

impl Deref for Override {
    type Target = str;
    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Override {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// One of several groups of settings that a scenario offers. The seed of a run selects one group.
#[derive(Clone, Debug, PartialEq)]
pub struct Alternative {
    /// Short label: the scenario's `label` key, or else the values that are set.
    pub label: String,
    /// The settings as a flat list with one override per key, as cases record them.
    pub settings: Vec<Override>,
    /// The same settings as a nested table, as the scenario writes them.
    pub(crate) overrides: TreeNode,
}

/// Returns the overrides that replace all of a job's faults, including the random ones of `chaos`,
/// with `faults`. Each fault is a string in the one-line fault syntax or a table, and is validated
/// when the overrides are applied.
pub fn fault_overrides(faults: Vec<TreeNode>) -> [Override; 2] {
    let no_chaos = Override::new("chaos", SettingsTree::List(Vec::new()));
    [Override::new("fault", SettingsTree::List(faults)), no_chaos]
}
