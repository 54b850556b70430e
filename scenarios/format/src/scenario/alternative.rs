//! Alternatives: groups of settings from which each seed draws one, so that one scenario covers
//! many configurations.
//!
//! An alternative is a table of ordinary scenario keys. Its values override the scenario's text,
//! and command-line settings override both.

use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::{
    SettingsError, SettingsTree, SettingsValue, TreeEntry, TreeForm, TreeNode, settings,
};
use stormglass_sim::units::Share;

use super::document::parse_shipped;
use super::overrides::{Alternative, Override};

/// A choice that each seed makes.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct DrawSpec {
    /// Name of the choice in reports.
    pub name: String,
    /// Alternatives, all equally likely. Each is a table of scenario keys with an optional `label`.
    pub one_of: Vec<Alternative>,
    /// Whether consecutive seeds cycle through the alternatives instead of drawing them at random.
    #[setting(default = false)]
    pub in_turn: bool,
}

impl Alternative {
    /// Returns the overridden keys, as `key.path`.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        self.settings.iter().filter_map(|setting| Some(setting.split_once('=')?.0))
    }
}

impl TreeForm for Alternative {
    fn write_tree(&self) -> TreeNode {
        TreeNode::table(vec![TreeEntry::new("label", self.label.as_str())])
            .concat(self.overrides.clone())
    }

    fn read_tree(table: &TreeNode) -> Result<Alternative, SettingsError> {
        let (label, overrides): (Vec<TreeEntry>, Vec<TreeEntry>) =
            table.as_table()?.iter().cloned().partition(|entry| entry.key == "label");
        let label = label.first().map(|entry| match entry.value.as_text() {
            Some(text) => text.to_string(),
            None => entry.value.to_string(),
        });
        let (mut settings, mut values) = (Vec::new(), Vec::new());
        flatten(&overrides, &[], &mut settings, &mut values);
        let overrides = TreeNode { span: table.span.clone(), ..TreeNode::table(overrides) };
        Ok(Alternative { label: label.unwrap_or_else(|| values.join(", ")), settings, overrides })
    }
}

serde_as_tree!(Alternative, schema = TreeNode::json_schema);

/// Flattens nested tables into one override per key, and collects the values for a label.
fn flatten(
    table: &[TreeEntry],
    path: &[&str],
    overrides: &mut Vec<Override>,
    values: &mut Vec<String>,
) {
    for TreeEntry { key, value, .. } in table {
        let path = [path, &[key]].concat();
        match &value.tree {
            SettingsTree::Table(nested) => flatten(nested, &path, overrides, values),
            tree => {
                overrides.push(Override::quoted(&path, value.clone()));
                values.push(match tree {
                    SettingsTree::Text(text) => text.clone(),
                    SettingsTree::Flag(true) => key.clone(),
                    SettingsTree::Flag(false) => format!("not {key}"),
                    _ => format!("{key} {value}"),
                });
            }
        }
    }
}

impl DrawSpec {
    /// Returns the built-in choices of unusual settings, from `random_knobs.toml`.
    pub(crate) fn random_knobs() -> Vec<DrawSpec> {
        let choice = |TreeEntry { key, value, .. }: &TreeEntry| DrawSpec {
            name: key.clone(),
            one_of: Vec::read(value).expect("a test reads all of them"),
            in_turn: false,
        };
        parse_shipped(include_str!("random_knobs.toml")).entries().iter().map(choice).collect()
    }

    /// Returns true for `share` of all seeds. Depends only on the seed and the name.
    pub(crate) fn is_enabled(&self, seed: u64, share: Share) -> bool {
        let purpose = [fingerprint(b"unusual"), fingerprint(self.name.as_bytes())];
        RandomStream::new(seed, &purpose).below(1_000_000) < u64::from(share.0)
    }

    /// Returns the alternative of a seed. Depends only on the seed and the name.
    pub(crate) fn choose(&self, seed: u64) -> &Alternative {
        let purpose = [fingerprint(b"draw"), fingerprint(self.name.as_bytes())];
        let count = self.one_of.len() as u64;
        let index = match self.in_turn {
            true => seed % count,
            false => RandomStream::new(seed, &purpose).below(count),
        };
        &self.one_of[index as usize]
    }
}
