//! The census of scenario keys and their enum values. The keys of a struct count once, wherever it
//! is used. A key counts as drawn only with a non-default value.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use stormglass::prelude::Hosts;
use stormglass_format::declaration::{KeyDeclaration, plain};
use stormglass_format::scenario::{JobKind, Scenario};
use stormglass_generators::jobs::GeneratedJob;
use stormglass_sim::settings::{SettingsTree, TreeNode};
use stormglass_topologies::Registry;

use super::declared::Declared;

/// All keys but those that `faults` and `operators` count.
static KEYS: LazyLock<Vec<KeyDeclaration>> = LazyLock::new(|| {
    let mut keys = KeyDeclaration::of_scenario(&Registry::default().with_hosts());
    keys.retain(|table| table.key != "fault" && table.key != "chaos");
    for table in &mut keys {
        table.keys.retain(|key| key.variant.iter().all(|variant| variant.values != ["generated"]));
    }
    drop_keys_of_triggers(&mut keys);
    keys
});

fn drop_keys_of_triggers(keys: &mut [KeyDeclaration]) {
    for key in keys {
        if key.key == "on" {
            key.keys.clear();
        }
        drop_keys_of_triggers(&mut key.keys);
    }
}

/// Reasons for exemptions, by name.
type Entries = BTreeMap<String, Option<String>>;

pub(super) fn declared() -> Vec<Declared> {
    let mut entries = Entries::new();
    declare(&KEYS, None, &mut entries);
    entries.into_iter().map(|(name, exemption)| Declared { name, exemption }).collect()
}

fn declare(keys: &[KeyDeclaration], reason_of_table: Option<&String>, entries: &mut Entries) {
    for key in keys {
        let whole = key.exemption.as_ref().filter(|exemption| exemption.names.is_empty());
        let reason = reason_of_table.or(whole.map(|exemption| &exemption.reason));
        entries.insert(key.id.clone(), reason.cloned());
        for name in &key.names {
            let own = key.exemption.as_ref().filter(|exemption| exemption.names.contains(name));
            let reason = reason.or(own.map(|exemption| &exemption.reason));
            entries.insert(value_name(key, name), reason.cloned());
        }
        declare(&key.keys, reason, entries);
    }
}

fn value_name(key: &KeyDeclaration, name: &str) -> String {
    format!("{} = {name}", key.id)
}

pub(super) fn drawn(job: &GeneratedJob, scenario: &Scenario) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    collect(&KEYS, scenario.origin.document().unwrap(), &mut names);
    // `generate` is a key of the scenarios that generate this job.
    let generate = KEYS.iter().find(|key| key.key == "generate").unwrap();
    let kinds = job.features.iter().filter(|(dimension, _)| *dimension == "job");
    let lifecycle =
        job.features.get(&("life", "several deployments")).map(|_| JobKind::Lifecycle.name());
    let tiny = job.features.get(&("sizes", "independent")).map(|_| JobKind::Tiny.name());
    for kind in
        kinds.map(|(_, kind)| *kind).chain([JobKind::Any.name()]).chain(lifecycle).chain(tiny)
    {
        names.extend([generate.id.clone(), value_name(generate, kind)]);
    }
    names
}

fn collect(keys: &[KeyDeclaration], table: &TreeNode, names: &mut BTreeSet<String>) {
    for key in keys.iter().filter(|key| key.belongs_to(table)) {
        let Some(value) = table.find(&key.key) else {
            names.extend(default_name(key));
            continue;
        };
        if key.default.as_ref().is_none_or(|default| *default != plain(value)) {
            names.insert(key.id.clone());
        }
        for member in if key.is_collection { members(value) } else { vec![value] } {
            let name = member.as_text().filter(|_| !key.names.is_empty());
            names.extend(name.map(|name| value_name(key, name)));
            collect(&key.keys, member, names);
        }
    }
}

/// Returns the enum value that applies if the key is absent.
fn default_name(key: &KeyDeclaration) -> Option<String> {
    let is_exempt = key.exemption.as_ref().is_some_and(|exemption| exemption.names.is_empty());
    let name = key.default.as_ref().filter(|name| !is_exempt && key.names.contains(name))?;
    Some(value_name(key, name))
}

fn members(collection: &TreeNode) -> Vec<&TreeNode> {
    match &collection.tree {
        SettingsTree::List(list) => list.iter().collect(),
        _ => collection.entries().iter().map(|entry| &entry.value).collect(),
    }
}
