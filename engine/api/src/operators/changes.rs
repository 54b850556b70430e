//! Changelog streams of a table, and bolts that convert between them. Modeled on Flink's
//! `toChangelogStream` and its `upsert-kafka` connector.
//!
//! | stream | a tuple is | an update | a deletion |
//! |---|---|---|---|
//! | retract | a [`RowKind`] as `change`, then a row | the old row and the new one | the old row |
//! | upsert | the latest row of a key | the new row | the key; all other fields are null |
//!
//! An upsert stream that has only a key cannot delete: each of its tuples is a row.
//!
//! [`ToRetract`] keeps the latest row of each key: it is a materialised view of an upsert stream.
//! Queries in SQL publish retract streams; [`ToUpsert`] turns them into records for a compacted
//! topic.
//!
//! ```
//! use stormglass_api::operators::changes::ToRetract;
//! use stormglass_api::test_driver::BoltHarness;
//! use stormglass_api::value::Value;
//!
//! let view = ToRetract::new(&["account"], &["balance"]);
//! let mut task = BoltHarness::new(view, &["account", "balance"], &["account"]);
//! for balance in [5.into(), 7.into(), Value::Null] {
//!     task.execute(0, &["ann".into(), balance]).unwrap();
//! }
//! let changes: Vec<String> =
//!     task.take_emitted().iter().map(|change| format!("{:?}", change.values)).collect();
//! assert_eq!(changes, [
//!     r#"["+I", "ann", 5]"#,
//!     r#"["-U", "ann", 5]"#,
//!     r#"["+U", "ann", 7]"#,
//!     r#"["-D", "ann", 7]"#,
//! ]);
//! ```

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;

use smol_str::SmolStr;
use stormglass_sim::units::Names;

use crate::component::{Bolt, BoltContext, ComponentError, Outcome};
use crate::operators::basic::{declare_stream, is_tombstone, owned_names, project};
use crate::operators::bugs;
use crate::state::{ListState, ValueState};
use crate::topology::stream::{CHANGE_FIELD, Declarer};
use crate::tuple::Tuple;
use crate::value::Value;

#[cfg(test)]
mod tests;

/// Kind of change to a row, as Flink's `RowKind`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a kind of change", plural = "kinds of changes")]
#[repr(u32)] // A byte is often loaded as a word, which stalls if it was just stored.
pub enum RowKind {
    /// A row is inserted.
    #[name = "+I"]
    Insert,
    /// The old row of an update.
    #[name = "-U"]
    UpdateBefore,
    /// The new row of an update.
    #[name = "+U"]
    UpdateAfter,
    /// A row is deleted.
    #[name = "-D"]
    Delete,
}

impl RowKind {
    /// Name of the field that holds the kind. It is the first field of a retract stream.
    pub const FIELD: &str = CHANGE_FIELD;

    /// Whether the change adds a row instead of retracting one.
    #[inline]
    pub fn adds(self) -> bool {
        matches!(self, RowKind::Insert | RowKind::UpdateAfter)
    }
    /// Parses a name such as `+I`.
    pub fn named(name: &str) -> Option<RowKind> {
        RowKind::ALL.iter().copied().find(|kind| kind.name() == name)
    }
    /// Splits a tuple of a retract stream into the change of the row's count (+1 or -1) and the
    /// row.
    #[inline]
    pub fn count(tuple: &[Value]) -> (i64, &[Value]) {
        let Some((kind, row)) = tuple.split_first() else { return (0, tuple) };
        let kind = kind.as_str().and_then(RowKind::named);
        (if kind.is_some_and(RowKind::adds) { 1 } else { -1 }, row)
    }
}

/// Turns an upsert stream into a retract stream. Stores the latest row of each key; a repeated row
/// emits nothing.
#[derive(Clone, Debug)]
pub struct ToRetract {
    /// Key fields of the table, by which the input is grouped.
    pub keys: Vec<SmolStr>,
    /// The remaining fields of a row.
    pub fields: Vec<SmolStr>,
}

/// The fields of the latest row, without the key.
const ROW: ValueState = ValueState::new(0, "row");

impl ToRetract {
    /// Creates the bolt. `keys` are the fields by which the input is grouped, and `fields` are the
    /// remaining fields of a row.
    pub fn new(keys: &[&str], fields: &[&str]) -> ToRetract {
        ToRetract { keys: owned_names(keys), fields: owned_names(fields) }
    }
}

impl Bolt for ToRetract {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }
    fn declare(&self, declarer: &mut Declarer) {
        declare_stream(declarer, &[&owned_names(&[RowKind::FIELD]), &self.keys, &self.fields]);
        declarer.state(ROW).input_key(.., &self.keys).input_fields(.., &self.fields);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (key, row) = (project(tuple, &self.keys)?, project(tuple, &self.fields)?);
        let is_tombstone = is_tombstone(&row);
        if is_tombstone && cx.bug(bugs::TOMBSTONE_IGNORED) {
            return Ok(());
        }
        let new = if is_tombstone { Value::Null } else { Value::List(Arc::new(row)) };
        let old = cx.get(ROW).cloned().unwrap_or(Value::Null);
        if old == new {
            return Ok(());
        }
        cx.put(ROW, new.clone());
        // A side that is null has no row and emits nothing, so only an update emits two tuples.
        let kinds = match (&old, &new) {
            (Value::List(_), Value::List(_)) => [RowKind::UpdateBefore, RowKind::UpdateAfter],
            _ => [RowKind::Delete, RowKind::Insert],
        };
        for (kind, row) in kinds.into_iter().zip([old, new]) {
            if let Value::List(row) = row {
                cx.emit(&[&[kind.name().into()], &key[..], &row].concat());
            }
        }
        Ok(())
    }
}

/// Turns a retract stream into an upsert stream. If several rows have the same key, the one added
/// last wins. The state therefore holds all rows, as in Flink 1.20's `SinkUpsertMaterializer`.
///
/// The bolt cannot know whether an updated row keeps its key, so an update may be emitted as a
/// deletion followed by the new row.
#[derive(Clone, Debug)]
pub struct ToUpsert {
    /// Fields of the upsert key, by which the input is grouped.
    pub keys: Vec<SmolStr>,
    /// The remaining fields of a row; must not be empty.
    pub fields: Vec<SmolStr>,
}

/// The rows of a key, without the key, in the order in which they were added.
const ROWS: ListState = ListState::new(0, "rows");

impl ToUpsert {
    /// Creates the bolt. `keys` are the fields by which the input is grouped, and `fields` are the
    /// remaining fields of a row.
    pub fn new(keys: &[&str], fields: &[&str]) -> ToUpsert {
        ToUpsert { keys: owned_names(keys), fields: owned_names(fields) }
    }
}

impl Bolt for ToUpsert {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }
    fn declare(&self, declarer: &mut Declarer) {
        declare_stream(declarer, &[&self.keys, &self.fields]);
        declarer.state(ROWS).input_key(.., &self.keys);
        declarer.input_fields(.., &[RowKind::FIELD]).input_fields(.., &self.fields);
        if self.fields.is_empty() {
            declarer.refuse(
                "its rows have only a key, so a deletion would look like a row: add a non-key \
                 field",
            );
        }
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let change = &project(tuple, &owned_names(&[RowKind::FIELD]))?[0];
        let Some(kind) = change.as_str().and_then(RowKind::named) else {
            let message =
                format!("{change} in the field `{}` is none of +I, -U, +U, -D", RowKind::FIELD);
            return Err(ComponentError(message));
        };
        let row = Value::List(Arc::new(project(tuple, &self.fields)?));
        let mut rows: Vec<Value> = ROWS.get(cx).cloned().collect();
        let previous_last = rows.last().cloned();
        if kind.adds() {
            rows.push(row);
        } else if let Some(index) = rows.iter().rposition(|other| *other == row) {
            rows.remove(index);
        }
        // Emit only if the winning row has changed. If no row is left, emit a deletion.
        if rows.last() != previous_last.as_ref() {
            let mut latest = project(tuple, &self.keys)?;
            match rows.last() {
                Some(Value::List(row)) => latest.extend_from_slice(row),
                _ if cx.bug(bugs::TOMBSTONE_NOT_EMITTED) => return Ok(()),
                _ => latest.resize(latest.len() + self.fields.len(), Value::Null),
            }
            cx.emit(&latest);
        }
        ROWS.put(cx, rows);
        Ok(())
    }
}
