//! A scenario's TOML as an editable tree of keys.

use stormglass_format::scenario::{Override, SourceText};
use stormglass_sim::settings::{SettingsTree, TreeNode};

/// Top-level keys that are printed first, in this order.
const LEADING_KEYS: [&str; 5] = ["name", "guarantee", "topology", "input", "cluster"];
/// Keys that are dropped: the summary, and those whose random draws are already fixed in the plan
/// and the settings.
const DROPPED_KEYS: [&str; 6] = ["summary", "fault", "chaos", "draw", "buggify", "random-knobs"];

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ScenarioKeys(pub(super) TreeNode);

impl ScenarioKeys {
    /// Returns the keys of the scenario and its overrides, without [`DROPPED_KEYS`]; `None` if the
    /// scenario was built in Rust.
    pub(crate) fn from_source(origin: &SourceText) -> Option<ScenarioKeys> {
        let document = origin.shareable_document()?;
        let entries = document.entries().iter();
        let retained = entries.filter(|entry| !DROPPED_KEYS.contains(&entry.key.as_str())).cloned();
        Some(ScenarioKeys(TreeNode::table(retained.collect())))
    }

    pub(super) fn get(&self, path: &str) -> Option<&TreeNode> {
        self.0.find(path)
    }

    pub(super) fn set(&mut self, path: &str, value: impl Into<TreeNode>) {
        let mut table = &mut self.0;
        for key in path.split('.') {
            let SettingsTree::Table(_) = table.tree else { return };
            table = table.child(key);
        }
        *table = value.into();
    }

    /// Removes a key and all keys nested in it.
    pub(super) fn remove(&mut self, path: &str) {
        let (parent, key) = path.rsplit_once('.').unwrap_or(("", path));
        let mut table = &mut self.0;
        for name in parent.split('.').filter(|name| !name.is_empty()) {
            let SettingsTree::Table(entries) = &mut table.tree else { return };
            let Some(entry) = entries.iter_mut().find(|entry| entry.key == name) else { return };
            table = &mut entry.value;
        }
        if let SettingsTree::Table(entries) = &mut table.tree {
            entries.retain(|entry| entry.key != key);
        }
    }

    /// Returns the path of every value, in printing order.
    pub(super) fn paths(&self) -> Vec<String> {
        self.lines().iter().map(|line| line.key().to_string()).collect()
    }

    /// Formats the keys as TOML with one value per line: `cluster.workers = 2`.
    pub(super) fn to_toml(&self) -> String {
        let lines = self.lines();
        lines.iter().map(|line| format!("{} = {}\n", line.key(), line.written_value())).collect()
    }

    /// Returns one override for each value, in printing order.
    pub(crate) fn lines(&self) -> Vec<Override> {
        let mut lines = Override::for_each_value(&[], &self.0);
        let rank = |path: &str| {
            let key = path.split('.').next().unwrap_or(path);
            LEADING_KEYS.iter().position(|first| *first == key).unwrap_or(LEADING_KEYS.len())
        };
        lines.sort_by(|a, b| (rank(a.key()), a.key()).cmp(&(rank(b.key()), b.key())));
        lines
    }
}
