//! The census of faults: actions with their keys and enum values, the keys of faults and triggers,
//! events and phases, and chaos generators with their keys.

use std::collections::BTreeSet;

use stormglass_format::declaration::KeyDeclaration;
use stormglass_format::scenario::{ActionKind, EventKind, FaultSpec, Phase, Scenario, TriggerSpec};
use stormglass_generators::jobs::GeneratedJob;
use stormglass_sim::settings::{SettingsTree, TreeNode};
use stormglass_topologies::Registry;

use super::declared::Declared;

const LISTS: [&str; 2] = ["fault", "chaos"];

pub(super) fn declared() -> Vec<Declared> {
    let mut all = Vec::new();
    let tables = KeyDeclaration::of_scenario(&Registry::default());
    for list in tables.iter().filter(|table| LISTS.contains(&table.key.as_str())) {
        let is_action = |key: &KeyDeclaration| ActionKind::NAMES.contains(&key.key.as_str());
        for key in list.keys.iter().filter(|key| !is_action(key)) {
            let path = format!("{}.{}", list.key, key.key);
            let inner_keys = key.keys.iter().filter(|inner| !is_action(inner));
            all.extend(inner_keys.map(|inner| entry(format!("{path}.{}", inner.key), "")));
            all.push(entry(path, ""));
        }
    }
    all.extend(ActionKind::ALL.iter().flat_map(|kind| declared_action(*kind)));
    let events = EventKind::NAMES.iter().zip(EventKind::DOCS);
    all.extend(events.map(|(name, doc)| entry(format!("event {name}"), doc)));
    let phases = Phase::NAMES.iter().zip(Phase::DOCS);
    all.extend(phases.map(|(name, doc)| entry(format!("phase {name}"), doc)));
    all
}

fn declared_action(kind: ActionKind) -> Vec<Declared> {
    let mut names = vec![format!("fault.{kind}")];
    for key in kind.entry().keys {
        names.push(format!("fault.{kind}.{}", key.name));
        names.extend(key.names.iter().map(|name| format!("fault.{kind}.{} = {name}", key.name)));
    }
    names.into_iter().map(|name| entry(name, kind.entry().doc)).collect()
}

fn entry(name: String, doc: &str) -> Declared {
    let exemption = doc.split_once("Not drawn: ").map(|(_, reason)| reason.to_string());
    Declared { name, exemption }
}

pub(super) fn drawn(_job: &GeneratedJob, scenario: &Scenario) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for list in LISTS {
        let written = scenario.origin.document().unwrap().find(list);
        if let Some(SettingsTree::List(items)) = written.map(|node| &node.tree) {
            items.iter().for_each(|item| collect_keys(list, item, &mut names));
        }
    }
    for fault in &scenario.faults {
        collect_named_values(fault, &mut names);
        let TriggerSpec::On(on) = &fault.when else { continue };
        let form = if on.is_phase() { "phase" } else { "event" };
        names.insert(format!("{form} {}", on.event_name()));
        names.extend(on.during.iter().map(|phase| format!("phase {phase}")));
    }
    names
}

fn collect_keys(path: &str, table: &TreeNode, names: &mut BTreeSet<String>) {
    for entry in table.entries() {
        let path = format!("{path}.{}", entry.key);
        collect_keys(&path, &entry.value, names);
        names.insert(path);
    }
}

/// Also collects the defaults, which are not written.
fn collect_named_values(fault: &FaultSpec, names: &mut BTreeSet<String>) {
    let kind = fault.action.kind();
    for key in kind.entry().keys {
        let value = key.names.iter().find(|name| fault.with_named_value(key, name) == *fault);
        names.extend(value.map(|name| format!("fault.{kind}.{} = {name}", key.name)));
    }
}
