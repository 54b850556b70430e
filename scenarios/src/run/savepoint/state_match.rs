//! Matches the states of a savepoint with those of a changed topology, by their names.
//!
//! A cell is one named state of a bolt, like a state descriptor in Flink.

use stormglass_api::state::cell::Cell;
use stormglass_api::state_table::schema::{Mapping, StateSchema};
use stormglass_api::time::WATERMARKS;
use stormglass_api::topology::{Component, ComponentKind, Grouping, Topology};

use crate::outcome::{UpgradeEffect, UpgradedState};

/// Name under which the positions of a spout are listed.
pub(super) const OFFSETS: &str = "offsets";

/// Returns the component of `topology` with the name and kind of `other`. Spouts must also read the
/// same topic. For the readers of a jar the topic suffices: Flink does not match state by names.
pub(crate) fn counterpart<'a>(topology: &'a Topology, other: &Component) -> Option<&'a Component> {
    let fits = |component: &&Component| {
        std::mem::discriminant(&component.kind) == std::mem::discriminant(&other.kind)
            && component.partitions == other.partitions
    };
    let is_hosted = || topology.components().iter().any(Component::is_hosted);
    let renamed = || topology.spouts().find(fits).filter(|_| is_hosted());
    topology.find(&other.name).filter(fits).or_else(renamed)
}

/// Returns the effect of an upgrade on each state of the old and of the new topology.
pub(crate) fn compare(
    old: &Topology,
    new: &Topology,
    ignores_unclaimed: bool,
) -> Vec<UpgradedState> {
    let mut states = Vec::new();
    let mut add =
        |component: &Component, state: &str, (effect, reason): (UpgradeEffect, String)| {
            states.push(UpgradedState::new(&component.name, state, effect, reason));
        };
    // First, the saved states that the new job does not claim.
    for saved in old.in_order() {
        let claimed = counterpart(new, saved).map_or(Vec::new(), state_names);
        for state in state_names(saved).into_iter().filter(|name| !claimed.contains(name)) {
            let reason = format!("the new job does not claim state `{state}`");
            if ignores_unclaimed {
                add(saved, state, (UpgradeEffect::Lost, reason));
            } else {
                let reason = reason + "; `ignore-unclaimed-state` would discard it";
                add(saved, state, (UpgradeEffect::RefusedAtSubmission, reason));
            }
        }
    }
    // Then the states of the new job. `replays` holds, for each component, the name of a new
    // upstream spout that reads again a topic that the old job has read.
    let mut replays: Vec<Option<&str>> = vec![None; new.components().len()];
    for component in new.in_order() {
        let saved = counterpart(old, component);
        let is_spout = component.inputs.is_empty();
        let was_read = old.spouts().any(|spout| spout.partitions == component.partitions);
        let replay = match is_spout {
            true => (saved.is_none() && was_read).then_some(component.name.as_str()),
            false => component.inputs.iter().find_map(|input| replays[usize::from(input.from.0)]),
        };
        replays[usize::from(component.id.0)] = replay;
        let counted_twice = replay.map(|spout| {
            let reason = format!("`{spout}` reads the records before the savepoint again");
            let caveat = component.timing.watermark_slot.map_or("", |_| "; they may be late");
            (UpgradeEffect::CountedTwice, reason + caveat)
        });
        if is_spout {
            add(component, OFFSETS, offsets_effect(saved, component, was_read));
        }
        if let (ComponentKind::Sink(_), Some(_), Some(counted_twice)) =
            (&component.kind, saved, &counted_twice)
        {
            add(component, "outputs", counted_twice.clone());
        }
        for cell in cells(component) {
            let stored =
                saved.and_then(|saved| cells(saved).find(|stored| stored.name == cell.name));
            let Some((saved, stored)) = saved.zip(stored) else {
                add(component, cell.name, (UpgradeEffect::New, "starts empty".to_string()));
                continue;
            };
            let refusal = match Mapping::new(&[*cell], &[StateSchema::of(stored)]) {
                Err(error) => Some((UpgradeEffect::RefusedAtTaskStart, error)),
                Ok(_) if cell.kind.is_keyed() => keyed_refusal(old, saved, new, component),
                Ok(_) => None,
            };
            let restored = match stored.version == cell.version {
                true => (UpgradeEffect::Kept, String::new()),
                false => (
                    UpgradeEffect::Migrated,
                    format!("from version {} to {}", stored.version, cell.version),
                ),
            };
            let harm =
                refusal.or_else(|| mixed(saved, component)).or_else(|| counted_twice.clone());
            add(component, cell.name, harm.unwrap_or(restored));
        }
    }
    states
}

/// Describes the first stored value that the new job interprets differently. Pruned columns are
/// ignored.
fn mixed(saved: &Component, component: &Component) -> Option<(UpgradeEffect, String)> {
    let (old, new) = saved.state_types.as_ref().zip(component.state_types.as_ref())?;
    let mut pairs = old.meanings.iter().zip(&new.meanings);
    let (old, new) = pairs.find(|(old, new)| old != new && *new != "NULL")?;
    Some((UpgradeEffect::Mixed, format!("{old} is read as {new}")))
}

/// Returns the reason why a component cannot restore any keyed state, if there is one.
fn keyed_refusal(
    old: &Topology,
    saved: &Component,
    new: &Topology,
    component: &Component,
) -> Option<(UpgradeEffect, String)> {
    let differs = |what: &str, [before, after]: [String; 2]| {
        (before != after)
            .then(|| format!("the {what} has changed: {before} in the savepoint, {after} now"))
    };
    let groups = [old, new].map(|topology| topology.max_parallelism().to_string());
    if let Some(reason) = differs("number of key groups", groups) {
        return Some((UpgradeEffect::RefusedAtSubmission, reason));
    }
    if old.groups() != new.groups() {
        let reason = "the new job assigns keys to key groups by another rule";
        return Some((UpgradeEffect::RefusedAtSubmission, reason.to_string()));
    }
    let keys = [key_fields(old, saved), key_fields(new, component)];
    let reason = match (&saved.state_types, &component.state_types) {
        (Some(before), Some(after)) => differs("key", [before, after].map(|side| side.key.clone()))
            .or_else(|| differs("number of key fields", keys.map(|key| key.len().to_string())))
            .or_else(|| differs("layout", [before, after].map(|side| side.layout.clone()))),
        _ => differs("key", keys.map(|key| format!("({})", key.join(", ")))),
    };
    reason.map(|reason| (UpgradeEffect::RefusedAtTaskStart, reason))
}

/// Returns the names of the fields by which the first keyed input is grouped.
pub(crate) fn key_fields<'a>(topology: &'a Topology, component: &Component) -> Vec<&'a str> {
    let names = component.inputs.iter().find_map(|input| {
        let Grouping::Fields(key) = &input.grouping else { return None };
        let stream = topology.stream_of(input);
        Some(key.iter().map(|index| stream.fields.0[usize::from(*index)].as_str()).collect())
    });
    names.unwrap_or_default()
}

/// Returns the states of a bolt, without the watermark that the engine stores.
pub(super) fn cells(component: &Component) -> impl Iterator<Item = &Cell> {
    component.cells.iter().chain(&component.operator_cells).filter(|cell| cell.name != WATERMARKS)
}

fn state_names(component: &Component) -> Vec<&'static str> {
    let offsets = component.inputs.is_empty().then_some(OFFSETS);
    cells(component).map(|cell| cell.name).chain(offsets).collect()
}

/// Returns the effect on the offsets of a spout. `was_read` is set if the old job read its topic.
fn offsets_effect(
    saved: Option<&Component>,
    spout: &Component,
    was_read: bool,
) -> (UpgradeEffect, String) {
    let (effect, reason) = match saved {
        Some(saved) if saved.has_partition_state != spout.has_partition_state => {
            (UpgradeEffect::RefusedAtTaskStart, "only one of the two jobs has per-partition state")
        }
        Some(_) => (UpgradeEffect::Kept, ""),
        None if was_read => (UpgradeEffect::Replayed, "reads its topic again from the start"),
        None => (UpgradeEffect::New, "reads its topic from the start"),
    };
    (effect, reason.to_string())
}
