//! Look-up join (`FOR SYSTEM_TIME AS OF` a processing time).
//!
//! The second input is the table's changelog. One task applies its changes to a copy of the table,
//! and answers the look-ups from that copy. A change of the table emits nothing.
//!
//! The rows that exist before the job starts belong to the operator, not to its state. No look-up
//! waits for them, and no fault loses them.

use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;
use stormglass_sim::sorted::ColdSort;
use stormglass_sql_functions::environment::TaskEnvironment;
use stormglass_sql_functions::expression::Expression;

use crate::bolt::{InputChange, OperatorContext, StreamOperator, pack_row, unpack_row};
use crate::bugs;
use crate::state::SqlCell;

/// `[look-up key, row]` lists, sorted by key.
const TABLE: ValueState = ValueState::new(0, "table");
/// `[look-up key, rows, time of writing, time of access]` lists, least recently used first.
pub const CACHE: ValueState = ValueState::new(1, SqlCell::Cache.name());
/// `[left row, rows]` lists: the look-up result of each live left row.
const ANSWERS: ValueState = ValueState::new(2, "answers");
/// One entry: the number of table changes so far. While it is unset, `TABLE` does not yet contain
/// the initial rows.
const CHANGES: ValueState = ValueState::new(3, "changes");

/// Flink's partial look-up cache (`DefaultLookupCache` in Flink 2.3). Times are in milliseconds.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct LookupCache {
    pub max_rows: usize,
    pub expire_after_write: i64,
    pub expire_after_access: i64,
    pub keeps_missing_keys: bool,
}

#[derive(Clone, PartialEq, Debug)]
pub struct LookupJoin {
    /// Number of columns of each side. Any extra columns are only used for routing.
    pub widths: [usize; 2],
    /// The look-up key, over the columns of each side.
    pub keys: [Vec<Expression>; 2],
    pub primary_key: Vec<usize>,
    pub on: Option<Expression>,
    pub is_outer: bool,
    pub cache: Option<LookupCache>,
    /// Whether a retraction reuses the look-up result of the row that it retracts, instead of
    /// looking it up again.
    pub remembers_answers: bool,
    /// The entries of `TABLE` before its first change.
    pub initial: Arc<[Value]>,
    /// Whether the second input has only the initial rows.
    /// Not drawn: the records of a run decide it.
    pub is_static: bool,
}

// Positions in the entries of `TABLE`, `CACHE` and `ANSWERS`.
const KEY: usize = 0;
const VALUE: usize = 1;
const WRITTEN_AT: usize = 2;
const READ_AT: usize = 3;

fn part(entry: &Value, position: usize) -> &Value {
    &unpack_row(entry)[position]
}

/// Returns the positions of the rows with a look-up key.
fn range_of(table: &[Value], key: &Value) -> std::ops::Range<usize> {
    let start = table.partition_point(|entry| part(entry, KEY) < key);
    start..table.partition_point(|entry| part(entry, KEY) <= key)
}

impl LookupJoin {
    fn key(&self, side: usize, row: &[Value]) -> Outcome<Value> {
        let key = self.keys[side].iter().map(|key| key.eval(row));
        Ok(pack_row(&key.collect::<Result<Vec<_>, _>>()?))
    }

    /// Sets the initial rows. A row whose key cannot be evaluated is reported when it arrives as a
    /// change.
    pub fn with_rows(self, rows: &[Vec<Value>]) -> LookupJoin {
        let entry = |row: &Vec<Value>| Some(pack_row(&[self.key(1, row).ok()?, pack_row(row)]));
        let mut entries: Vec<Value> = rows.iter().filter_map(entry).collect();
        entries.cold_sort_by(|a, b| part(a, KEY).cmp(part(b, KEY)));
        LookupJoin { initial: entries.into(), ..self }
    }

    /// Handles a change of the table. The first change copies the initial rows into state.
    fn on_change(&self, change: RowKind, row: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        // The row is among the initial ones already. Only report a key that cannot be evaluated.
        if self.is_static {
            return self.key(1, row).map(drop);
        }
        let earlier_changes = cx.update_list(&CHANGES, |count| {
            let earlier_changes = count.pop().and_then(|count| count.as_int()).unwrap_or(0);
            count.push((earlier_changes + 1).into());
            earlier_changes as usize
        });
        cx.update_list(&TABLE, |table| {
            if earlier_changes == 0 {
                *table = self.initial.to_vec();
            }
            match self.primary_key.is_empty() {
                // The initial rows arrive as changes too. With a key, each replaces itself.
                true if earlier_changes < self.initial.len() => Ok(()),
                // An update of a row with a primary key is atomic.
                false if change == RowKind::UpdateBefore => Ok(()),
                _ => self.change_table(change, row, table),
            }
        })
    }

    /// Removes the row that a change replaces or retracts, and inserts the new row, if any.
    fn change_table(&self, change: RowKind, row: &[Value], table: &mut Vec<Value>) -> Outcome {
        let is_replaced = |entry: &Value| {
            let old = unpack_row(part(entry, VALUE));
            match self.primary_key.is_empty() {
                true => old == row,
                false => self.primary_key.iter().all(|at| old[*at] == row[*at]),
            }
        };
        let is_stable =
            |expr: &Expression| expr.as_column().is_some_and(|at| self.primary_key.contains(&at));
        // The old row has the same look-up key, unless an update can change that key.
        let mut candidates = match self.primary_key.is_empty() {
            true if change.adds() => 0..0,
            false if !self.keys[1].iter().all(is_stable) => 0..table.len(),
            _ => range_of(table, &self.key(1, row)?),
        };
        if let Some(at) = candidates.find(|at| is_replaced(&table[*at])) {
            table.remove(at);
        }
        if change.adds() {
            let key = self.key(1, row)?;
            let at = range_of(table, &key).end;
            table.insert(at, pack_row(&[key, pack_row(row)]));
        }
        Ok(())
    }

    /// Returns the list of the rows with this key, from the cache if possible.
    fn look_up(&self, key: Value, cx: &mut OperatorContext<'_>) -> Value {
        let table = if cx.list(&CHANGES).is_empty() { &self.initial[..] } else { cx.list(&TABLE) };
        let table_entries = table[range_of(table, &key)].iter();
        let mut rows =
            pack_row(&table_entries.map(|entry| part(entry, VALUE).clone()).collect::<Vec<_>>());
        let Some(cache) = self.cache else { return rows };
        let now = cx.processing_time();
        // Evict expired entries. A cached answer, even a stale one, replaces the table's, and
        // becomes the most recently used.
        cx.update_list(&CACHE, |entries| {
            let age = |entry: &Value, at| now - part(entry, at).as_int().unwrap_or(0);
            entries.retain(|entry| {
                age(entry, WRITTEN_AT) < cache.expire_after_write
                    && age(entry, READ_AT) < cache.expire_after_access
            });
            let mut written = Value::Int(now);
            if let Some(at) = entries.iter().position(|entry| *part(entry, KEY) == key) {
                let entry = entries.remove(at);
                (rows, written) = (part(&entry, VALUE).clone(), part(&entry, WRITTEN_AT).clone());
            }
            if cache.keeps_missing_keys || !unpack_row(&rows).is_empty() {
                entries.push(pack_row(&[key, rows.clone(), written, now.into()]));
            }
            entries.drain(..entries.len().saturating_sub(cache.max_rows));
        });
        rows
    }
}

impl StreamOperator for LookupJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(TABLE).state(CACHE).state(ANSWERS).state(CHANGES);
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { side, change, .. } = input;
        let row = &input.row[..self.widths[side]];
        if side == 1 {
            return self.on_change(change, row, cx);
        }
        let remembered = (self.remembers_answers && !change.adds()).then(|| {
            cx.update_list(&ANSWERS, |answers| {
                let at = answers.iter().position(|entry| unpack_row(part(entry, KEY)) == row)?;
                Some(part(&answers.remove(at), VALUE).clone())
            })
        });
        let answer = match remembered.flatten() {
            Some(answer) => answer,
            None => self.look_up(self.key(0, row)?, cx),
        };
        if self.remembers_answers && change.adds() {
            let entry = pack_row(&[pack_row(row), answer.clone()]);
            cx.update_list(&ANSWERS, |answers| answers.push(entry));
        }
        let mut has_match = false;
        for right_row in unpack_row(&answer) {
            let joined = [row, unpack_row(right_row)].concat();
            let eval = |on: &Expression| on.eval_in(&joined, &TaskEnvironment::new(cx.bolt));
            let condition = self.on.as_ref().map(eval).transpose()?;
            if condition.is_none_or(|truth| truth == Value::Bool(true)) {
                has_match = true;
                cx.emit(change, &joined)?;
            } else if self.is_outer && cx.bolt.bug(bugs::FILTERED_ANSWER_COUNTS) {
                has_match = true;
            }
        }
        if self.is_outer && !has_match {
            cx.emit(change, &[row, &vec![Value::Null; self.widths[1]]].concat())?;
        }
        Ok(())
    }
}
