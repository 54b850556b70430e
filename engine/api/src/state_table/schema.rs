//! State schemas in snapshots, and their compatibility with the states that a bolt declares.
//!
//! States are matched by name. A state with the declared kind and version is restored unchanged. An
//! older version is restored through a migration that its descriptor registers. A declared state
//! that is not in the snapshot starts empty. Any other mismatch is an error, because silently
//! dropping or misreading state loses data. Flink also rejects incompatible serializers and, by
//! default, savepoints with unclaimed state.
//!
//! A *cell* stores one state, and its *slot* is its position in a row. There are two *scopes*, each
//! with its own slots: keyed state, and the operator and broadcast state of a task.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use smol_str::SmolStr;

use crate::codec::{Decode, Encode};
use crate::state::cell::{Cell, CellKind, Change};
use crate::value::Value;

#[cfg(test)]
mod tests;

/// Schema of one state in a snapshot. The states of each scope are listed in slot order.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct StateSchema {
    /// Name by which the state is matched on restore.
    pub name: SmolStr,
    /// Kind of the state; a restore requires the same kind.
    pub kind: CellKind,
    /// Version of the stored contents.
    pub version: u16,
    /// Whether the state has a time-to-live, so that its contents include write times.
    pub has_ttl: bool,
}

impl StateSchema {
    /// Returns the schema of a declared state.
    pub fn of(cell: &Cell) -> Self {
        let (name, has_ttl) = (SmolStr::new_static(cell.name), cell.ttl.is_some());
        StateSchema { name, kind: cell.kind, version: cell.version, has_ttl }
    }
}

/// Maps the stored cells of one scope to the declared cells.
#[derive(Clone, Debug)]
pub struct Mapping {
    /// For each declared slot, the stored slot and the migration to apply to it.
    sources: Vec<Option<(usize, Option<Change>)>>,
    cells: Vec<Cell>,
    stored_cells: usize,
}

impl Mapping {
    /// Matches the stored states of one scope with the declared states.
    ///
    /// # Errors
    /// For the first stored state that is undeclared or incompatible.
    pub fn new(declared: &[Cell], stored: &[StateSchema]) -> Result<Self, String> {
        Mapping::matching(declared, stored, false)
    }

    /// Like [`Mapping::new`], but ignores undeclared states if `drops_unclaimed` is set.
    ///
    /// # Errors
    /// For the first stored state that is incompatible, or undeclared and not dropped.
    pub fn matching(
        declared: &[Cell],
        stored: &[StateSchema],
        drops_unclaimed: bool,
    ) -> Result<Self, String> {
        let mut sources = alloc::vec![None; declared.len()];
        for (stored_slot, state) in stored.iter().enumerate() {
            let Some(slot) = declared.iter().position(|cell| cell.name == state.name) else {
                if drops_unclaimed {
                    continue;
                }
                let (name, version) = (&state.name, state.version);
                return Err(format!(
                    "the checkpoint holds state `{name}` (version {version}), which the bolt does \
                     not declare: declare it, or drop it before the upgrade"
                ));
            };
            sources[slot] = Some((stored_slot, check_compatible(&declared[slot], state)?));
        }
        Ok(Mapping { sources, cells: declared.to_vec(), stored_cells: stored.len() })
    }

    /// Whether stored rows need no conversion.
    pub fn is_identity(&self) -> bool {
        let is_unchanged = |(slot, from): (usize, &Option<_>)| match from {
            Some((stored_slot, None)) => *stored_slot == slot,
            _ => false,
        };
        self.stored_cells == self.sources.len() && self.sources.iter().enumerate().all(is_unchanged)
    }

    /// Returns the number of cells in a stored row.
    pub fn stored_cells(&self) -> usize {
        self.stored_cells
    }

    /// Converts a stored row to the declared layout and versions.
    pub fn apply(&self, stored: &[Value]) -> Vec<Value> {
        let cells = self.sources.iter().zip(&self.cells).map(|(from, cell)| {
            let Some((stored_slot, change)) = from else { return Value::Null };
            let contents = stored.get(*stored_slot).cloned().unwrap_or(Value::Null);
            match change {
                Some(change) => cell.migrate(contents, *change),
                None => contents,
            }
        });
        cells.collect()
    }
}

/// Checks that a stored state is compatible with `cell`, and returns the migration that it needs.
fn check_compatible(cell: &Cell, state: &StateSchema) -> Result<Option<Change>, String> {
    let StateSchema { name, kind, version, has_ttl } = state;
    if cell.kind != *kind {
        return Err(format!(
            "state `{name}` is {kind} state in the checkpoint and {} state in the bolt: rename the \
             new state",
            cell.kind
        ));
    }
    if cell.ttl.is_some() != *has_ttl {
        let (checkpoint, bolt) = if *has_ttl { ("a", "no") } else { ("no", "a") };
        return Err(format!(
            "state `{name}` has {checkpoint} time-to-live in the checkpoint and {bolt} \
             time-to-live in the bolt: rename the new state"
        ));
    }
    if cell.version == *version {
        return Ok(None);
    }
    match cell.migrations.iter().find(|migration| migration.from == *version) {
        Some(migration) => Ok(Some(migration.change)),
        None => Err(format!(
            "state `{name}` has version {version} in the checkpoint and version {} in the bolt, \
             which registers no migration from {version}",
            cell.version
        )),
    }
}
