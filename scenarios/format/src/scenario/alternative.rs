//! Alternatives: settings of which each seed draws one group, so that one scenario covers many.
//!
//! An alternative is a table of keys as they could stand in the scenario itself. What it sets is
//! laid over the text; what a person sets on the command line is laid over both.

use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::{
    Mistake, Schema, SettingsTree, SettingsValue, TreeEntry, TreeKey, TreeNode,
};

use super::document::{parse_shipped, rename};
use crate::units::Share;

/// A choice that each seed makes.
#[derive(Clone, Debug, PartialEq)]
pub struct DrawSpec {
    /// What is chosen, for tables: `backend`.
    pub name: String,
    /// What each seed draws one of, all equally likely.
    pub one_of: Vec<Alternative>,
}

/// One of the things that a seed may draw.
#[derive(Clone, Debug, PartialEq)]
pub struct Alternative {
    /// In few words: the values that it sets, or what the scenario calls it.
    pub label: String,
    /// What it sets, as `key.path=value`.
    pub settings: Vec<String>,
    /// The same as a table of keys.
    pub(crate) over: TreeNode,
}

stormglass_sim::settings! {
    /// A choice that each seed makes.
    struct Written {
        /// What is chosen, for tables.
        name: String,
        /// Tables of keys as they could stand in the scenario itself, each perhaps with a `label`.
        /// All are equally likely.
        one_of: Vec<TreeNode>,
    }
}

impl SettingsValue for DrawSpec {
    fn blank() -> DrawSpec {
        DrawSpec { name: String::new(), one_of: Vec::new() }
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), Mistake> {
        let mut written = Written::blank();
        written.read(from)?;
        let one_of = written.one_of.iter().map(Alternative::of).collect::<Result<_, _>>()?;
        *self = DrawSpec { name: written.name, one_of };
        Ok(())
    }
    fn write(&self) -> TreeNode {
        let alternative = |one: &Alternative| {
            let label = TreeNode::table(Vec::from([TreeEntry::new("label", one.label.as_str())]));
            label.and(one.over.clone())
        };
        let one_of = self.one_of.iter().map(alternative).collect();
        Written { name: self.name.clone(), one_of }.write()
    }
    fn schema(&self) -> Schema {
        Written::blank().schema()
    }
}

impl Alternative {
    /// The keys that it sets, as `key.path`.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        self.settings.iter().filter_map(|setting| Some(setting.split_once('=')?.0))
    }

    fn of(table: &TreeNode) -> Result<Alternative, Mistake> {
        let SettingsTree::Table(entries) = &table.tree else {
            return Err(table.mistake(format!("expected a table, found {}", table.words()), ""));
        };
        let (label, over): (Vec<TreeEntry>, Vec<TreeEntry>) =
            entries.iter().cloned().partition(|entry| entry.key == "label");
        let label = label.first().map(|entry| match entry.value.as_text() {
            Some(text) => text.to_string(),
            None => entry.value.to_string(),
        });
        let (mut settings, mut values) = (Vec::new(), Vec::new());
        flatten(&over, "", &mut settings, &mut values);
        let mut over = TreeNode { tree: SettingsTree::Table(over), place: table.place.clone() };
        rename(&mut over);
        Ok(Alternative { label: label.unwrap_or_else(|| values.join(", ")), settings, over })
    }
}

/// Tables become paths; everything else is a value.
fn flatten(table: &[TreeEntry], path: &str, settings: &mut Vec<String>, values: &mut Vec<String>) {
    for TreeEntry { key, value, .. } in table {
        let written = TreeKey(key);
        match &value.tree {
            SettingsTree::Table(below) => {
                flatten(below, &format!("{path}{written}."), settings, values)
            }
            tree => {
                settings.push(format!("{path}{written}={value}"));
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
    /// The choices of `unusual-settings`.
    pub(crate) fn unusual() -> Vec<DrawSpec> {
        let choice = |TreeEntry { key, value, .. }: &TreeEntry| {
            let mut tables = Vec::<TreeNode>::new();
            let one_of =
                tables.read(value).and_then(|()| tables.iter().map(Alternative::of).collect());
            DrawSpec { name: key.clone(), one_of: one_of.expect("a test reads all of them") }
        };
        parse_shipped(include_str!("unusual.toml")).entries().iter().map(choice).collect()
    }

    /// True for this share of all seeds, by the seed and the name alone.
    pub(crate) fn is_in(&self, seed: u64, share: Share) -> bool {
        let purpose = [fingerprint(b"unusual"), fingerprint(self.name.as_bytes())];
        RandomStream::new(seed, &purpose).below(1_000_000) < u64::from(share.0)
    }

    /// What a seed draws: it depends on the seed and the name alone.
    pub(crate) fn of_seed(&self, seed: u64) -> &Alternative {
        let purpose = [fingerprint(b"draw"), fingerprint(self.name.as_bytes())];
        let at = RandomStream::new(seed, &purpose).below(self.one_of.len() as u64);
        &self.one_of[at as usize]
    }
}
