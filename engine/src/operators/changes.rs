//! Streams of changes to a table, and bolts that convert them. Rules after Flink's
//! `toChangelogStream` and its connector `upsert-kafka`.
//!
//! | stream | a tuple is | an update | a deletion |
//! |---|---|---|---|
//! | retract | a [`RowKind`] as `change`, then a row | the old row and the new one | the old row |
//! | upsert | the latest row of a key | the new row | the key; all other fields are null |
//!
//! [`ToRetract`] keeps the latest row of each key: it is a materialised view of an upsert stream.
//! Queries in SQL publish retract streams; [`ToUpsert`] turns them into records for a compacted
//! topic.
//!
//! ```
//! use stormglass_engine::operators::changes::ToRetract;
//! use stormglass_engine::api::harness::BoltHarness;
//! use stormglass_engine::api::value::Value;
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

use smol_str::SmolStr;

use crate::api::component::{Bolt, BoltContext, ComponentError, Outcome};
use crate::api::state::{ListState, ValueState};
use crate::api::stream::Declarer;
use crate::api::tuple::Tuple;
use crate::api::value::Value;
use crate::operators::basic::{declare, names, pick};
use crate::planted::PlantedBug;

#[cfg(test)]
mod tests;

stormglass_sim::names! {
    /// What happens to a row, as Flink's `RowKind`.
    RowKind, "a kind of change", "kinds of changes":
    /// It is new.
    Insert = "+I",
    /// An update begins: the row as it was.
    UpdateBefore = "-U",
    /// The row as the update has left it.
    UpdateAfter = "+U",
    /// It is gone.
    Delete = "-D",
}

/// The field with the kind of a change.
const CHANGE: &str = "change";

impl RowKind {
    /// Whether the row is there afterwards.
    pub fn adds(self) -> bool {
        matches!(self, RowKind::Insert | RowKind::UpdateAfter)
    }
    /// The kind with this name.
    pub fn named(name: &str) -> Option<RowKind> {
        RowKind::ALL.iter().copied().find(|kind| kind.name() == name)
    }
    /// The row of a tuple of a retract stream, and by how much the number of such rows changes.
    pub fn count(tuple: &[Value]) -> (i64, &[Value]) {
        let Some((kind, row)) = tuple.split_first() else { return (0, tuple) };
        let kind = kind.as_str().and_then(RowKind::named);
        (if kind.is_some_and(RowKind::adds) { 1 } else { -1 }, row)
    }
}

/// Turns an upsert stream into a retract stream. Its state has the latest row of each key. A row
/// that comes again changes nothing.
#[derive(Clone, Debug)]
pub struct ToRetract {
    keys: Vec<SmolStr>,
    fields: Vec<SmolStr>,
}

/// The fields of the latest row, without the key.
const ROW: ValueState = ValueState::new(0, "row");

impl ToRetract {
    /// `keys` are the fields by which the input is grouped, `fields` the others of a row.
    pub fn new(keys: &[&str], fields: &[&str]) -> ToRetract {
        ToRetract { keys: names(keys), fields: names(fields) }
    }
}

impl Bolt for ToRetract {
    fn declare(&self, declarer: &mut Declarer) {
        declare(declarer, &[&names(&[CHANGE]), &self.keys, &self.fields]);
        declarer.state(ROW).input_key(.., &self.keys).input_fields(.., &self.fields);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (key, row) = (pick(tuple, &self.keys)?, pick(tuple, &self.fields)?);
        let is_gone = row.iter().all(|value| *value == Value::Null);
        if is_gone && cx.bug(PlantedBug::TombstoneIgnored) {
            return Ok(());
        }
        let new = if is_gone { Value::Null } else { Value::List(Arc::new(row)) };
        let old = cx.get(ROW).cloned().unwrap_or(Value::Null);
        if old == new {
            return Ok(());
        }
        cx.put(ROW, new.clone());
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

/// Turns a retract stream into an upsert stream, also where several rows have the same key: the one
/// that was added last counts. For that its state has all rows, as Flink's `SinkUpsertMaterializer`
/// does.
///
/// Nobody knows whether an updated row keeps its key, so an update can be a deletion and the new
/// row.
#[derive(Clone, Debug)]
pub struct ToUpsert {
    keys: Vec<SmolStr>,
    fields: Vec<SmolStr>,
}

/// The rows of a key, without the key, in the order in which they were added.
const ROWS: ListState = ListState::new(0, "rows");

impl ToUpsert {
    /// `keys` are the fields by which the input is grouped, `fields` the others of a row.
    pub fn new(keys: &[&str], fields: &[&str]) -> ToUpsert {
        ToUpsert { keys: names(keys), fields: names(fields) }
    }
}

impl Bolt for ToUpsert {
    fn declare(&self, declarer: &mut Declarer) {
        declare(declarer, &[&self.keys, &self.fields]);
        declarer.state(ROWS).input_key(.., &self.keys);
        declarer.input_fields(.., &[CHANGE]).input_fields(.., &self.fields);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let change = &pick(tuple, &names(&[CHANGE]))?[0];
        let Some(kind) = change.as_str().and_then(RowKind::named) else {
            let why = format!("{change} in the field `{CHANGE}` is none of +I, -U, +U, -D");
            return Err(ComponentError(why));
        };
        let row = Value::List(Arc::new(pick(tuple, &self.fields)?));
        let mut rows: Vec<Value> = ROWS.get(cx).cloned().collect();
        let before = rows.last().cloned();
        if kind.adds() {
            rows.push(row);
        } else if let Some(at) = rows.iter().rposition(|other| *other == row) {
            rows.remove(at);
        }
        if rows.last() != before.as_ref() {
            let mut latest = pick(tuple, &self.keys)?;
            match rows.last() {
                Some(Value::List(row)) => latest.extend_from_slice(row),
                _ => latest.resize(latest.len() + self.fields.len(), Value::Null),
            }
            cx.emit(&latest);
        }
        ROWS.put(cx, rows);
        Ok(())
    }
}
