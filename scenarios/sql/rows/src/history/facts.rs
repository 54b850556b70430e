//! Adjusts a generated history as little as possible, so that the facts stated by the user hold.
//!
//! A *history* is a list of changes to the tables of a job. A *fact* is a statement such as
//! `orders: never deleted`. An *identifier* is a set of columns which, according to a fact,
//! determines the whole row.

use stormglass_api::value::Value;

use super::{HistorySource, TableEvent};
use crate::ATTEMPTS;
use crate::user_data::fact::{physical_columns, pick};
use crate::values::ValueSource;

/// The first entity from which new identifiers are taken.
const UNUSED_ENTITY: u64 = 10;

impl HistorySource<'_> {
    /// Returns a history in which all facts hold, as they then do in each of its subsets.
    ///
    /// A delete becomes an update. A row with the identifier of another gets a new identifier, or
    /// becomes its duplicate. With `avoids_late_rows`, a duplicate that would be late follows its
    /// original at once.
    pub fn with_facts(
        &self,
        history: Vec<TableEvent>,
        seed: u64,
        avoids_late_rows: bool,
    ) -> Vec<TableEvent> {
        let mut values = ValueSource::new(&self.analysis.slots, self.options.clone(), seed);
        let mut events: Vec<TableEvent> = Vec::new();
        for mut event in history {
            event.deletes &= !self.data.is_never_deleted(event.table);
            let Some((original_index, columns)) = self.conflict(&events, &event) else {
                events.push(event);
                continue;
            };
            if values.chance(60)
                && let Some(other) = self.with_new_identifier(&mut values, &events, &event, columns)
            {
                events.push(other);
                continue;
            }
            // Otherwise turn the event into a duplicate of the row that it conflicts with.
            let (table, original) = (&self.job.tables[event.table], events[original_index].clone());
            let id = if table.key.is_empty() { event.id.clone() } else { original.id.clone() };
            let is_late = |(_, delay): (usize, i64)| event.time - delay >= original.time;
            if avoids_late_rows && table.watermark.is_some_and(is_late) {
                events.insert(original_index + 1, TableEvent { id, ..original });
            } else {
                for column in physical_columns(table) {
                    event.row[column] = original.row[column].clone();
                }
                events.push(TableEvent { id, ..event });
            }
        }
        events
    }

    /// Finds an earlier row that has an identifier of `event` but differs in another column.
    /// Returns its index and the identifier's columns.
    fn conflict(&self, earlier: &[TableEvent], event: &TableEvent) -> Option<(usize, &[usize])> {
        self.data.facts(event.table).identifiers.iter().find_map(|(columns, _)| {
            let physical = physical_columns(&self.job.tables[event.table]);
            let at = earlier.iter().position(|other| {
                let is_equal = |at: &usize| other.row[*at] == event.row[*at];
                other.table == event.table
                    && !(other.deletes || event.deletes)
                    && columns.iter().all(is_equal)
                    && !physical.iter().all(is_equal)
            })?;
            Some((at, &columns[..]))
        })
    }

    /// Returns `event` with a new value in one of the identifier's `columns`, so that it conflicts
    /// with no earlier row. Returns `None` if no attempt succeeds.
    fn with_new_identifier(
        &self,
        values: &mut ValueSource<'_>,
        earlier: &[TableEvent],
        event: &TableEvent,
        columns: &[usize],
    ) -> Option<TableEvent> {
        (0..ATTEMPTS as u64).find_map(|attempt| {
            let model =
                self.event(values, &[], event.table, UNUSED_ENTITY + attempt, event.time)?;
            let column = *values.random.pick(columns);
            let changed = self.with_values(event.clone(), [(column, model.row[column].clone())]);
            let is_new = changed.id == event.id || !changed.has_row_among(earlier);
            (is_new && self.conflict(earlier, &changed).is_none()).then_some(changed)
        })
    }

    /// Sets columns of an event. Its id follows the primary key.
    pub(super) fn with_values(
        &self,
        mut event: TableEvent,
        columns: impl IntoIterator<Item = (usize, Value)>,
    ) -> TableEvent {
        columns.into_iter().for_each(|(at, value)| event.row[at] = value);
        let key = &self.job.tables[event.table].key;
        if !key.is_empty() {
            event.id = pick(&event.row, key);
        }
        event
    }
}
