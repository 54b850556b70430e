//! The text of a scenario as a tree of keys, to be changed key by key.

use stormglass_format::scenario::SourceText;
use stormglass_sim::settings::{SettingsTree, TreeEntry, TreeKey, TreeNode};

/// What comes first in a text, in this order.
const FIRST: [&str; 5] = ["name", "guarantee", "topology", "input", "cluster"];
/// What a plan has already: who draws it is of no use any more.
const DRAWN: [&str; 6] = ["summary", "fault", "chaos", "draw", "rare-events", "unusual-settings"];

/// The keys of a scenario, with their values.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Text(TreeNode);

impl Text {
    /// What a scenario's text and settings say, without what its plan has already; none if it was
    /// built in Rust.
    pub(super) fn of(origin: &SourceText) -> Option<Text> {
        let entries = origin.document()?.entries().iter();
        let kept = entries.filter(|entry| !DRAWN.contains(&entry.key.as_str())).cloned();
        Some(Text(TreeNode::table(kept.collect())))
    }

    pub(super) fn set(&mut self, path: &str, value: impl Into<TreeNode>) {
        let mut table = &mut self.0;
        for key in path.split('.') {
            let SettingsTree::Table(entries) = &mut table.tree else { return };
            let at = entries.iter().position(|entry| entry.key == key).unwrap_or_else(|| {
                entries.push(TreeEntry::new(key, TreeNode::table(Vec::new())));
                entries.len() - 1
            });
            table = &mut entries[at].value;
        }
        *table = value.into();
    }

    /// Takes a key away, and whatever is below it.
    pub(super) fn remove(&mut self, path: &str) {
        let (above, key) = path.rsplit_once('.').unwrap_or(("", path));
        let mut table = &mut self.0;
        for name in above.split('.').filter(|name| !name.is_empty()) {
            let SettingsTree::Table(entries) = &mut table.tree else { return };
            let Some(entry) = entries.iter_mut().find(|entry| entry.key == name) else { return };
            table = &mut entry.value;
        }
        if let SettingsTree::Table(entries) = &mut table.tree {
            entries.retain(|entry| entry.key != key);
        }
    }

    /// The path of every value, in the order of the text.
    pub(super) fn paths(&self) -> Vec<String> {
        self.lines().into_iter().map(|(path, _)| path).collect()
    }

    /// It as TOML, a value a line: `cluster.workers = 2`.
    pub(super) fn print(&self) -> String {
        let lines = self.lines();
        lines.iter().map(|(path, value)| format!("{path} = {value}\n")).collect()
    }

    fn lines(&self) -> Vec<(String, &TreeNode)> {
        let mut lines = Vec::new();
        collect("", &self.0, &mut lines);
        let place = |path: &str| {
            let key = path.split('.').next().unwrap_or(path);
            FIRST.iter().position(|first| *first == key).unwrap_or(FIRST.len())
        };
        lines.sort_by(|(a, _), (b, _)| (place(a), a).cmp(&(place(b), b)));
        lines
    }
}

fn collect<'a>(path: &str, table: &'a TreeNode, lines: &mut Vec<(String, &'a TreeNode)>) {
    for TreeEntry { key, value, .. } in table.entries() {
        let path = format!("{path}{}", TreeKey(key));
        match &value.tree {
            // An empty one can switch something on: `sink.queue = {}`.
            SettingsTree::Table(entries) if !entries.is_empty() => {
                collect(&format!("{path}."), value, lines);
            }
            _ => lines.push((path, value)),
        }
    }
}
