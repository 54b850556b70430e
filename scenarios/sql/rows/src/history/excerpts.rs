//! Builds histories from excerpts of the user's samples: rows that share keys or are close in time.
//!
//! A *sample* is a set of real records of a table. A *slot* is a column or a field extracted from
//! one, and a *class* is a set of slots that must have matching values, such as the two sides of a
//! join condition.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::value::Value;
use stormglass_sql_functions::cast::cast;
use stormglass_sql_functions::dice::Dice;

use super::{HistorySource, TableEvent};
use crate::user_data::UserData;
use crate::values::ValueSource;

/// Maximum distance of a neighbour, in events.
const REACH: u64 = 3;
/// The pseudo-class under which the row ids of table 0 are indexed. Table `n` uses `ID_CLASS - n`,
/// which cannot collide with the class of a slot.
const ID_CLASS: usize = usize::MAX;

/// Pairs of a table and the indices of its events.
type EventsByTable = Vec<(usize, Vec<usize>)>;

/// The events of the samples that a job reads.
#[derive(Default)]
pub(super) struct SampleIndex {
    /// In the order of their times.
    events: Vec<TableEvent>,
    /// The indices of the events, by the class and value of a key, and by their table.
    by_key: BTreeMap<(usize, Value), EventsByTable>,
}

/// Draws an index below `count` that is at most `REACH` away from `at`.
fn near(dice: &mut Dice, at: usize, count: usize) -> usize {
    (at + dice.below(2 * REACH + 1) as usize).saturating_sub(REACH as usize).min(count - 1)
}

impl<'a> HistorySource<'a> {
    /// Sets the user's facts and samples, and indexes the sampled events by their keys.
    pub fn set_data(&mut self, data: &'a UserData) {
        self.data = data;
        // Tables without event time count from the start of the run. Shift them to the earliest
        // origin, preferring that of a table with event time.
        let is_timed = |at: usize| self.job.tables[at].description.watermark.is_some();
        let origins =
            self.tables().filter_map(|at| Some((!is_timed(at), data.sample(at)?.origin?)));
        let origin = origins.min().map_or(0, |(_, origin)| origin);
        let mut index = SampleIndex::default();
        for table in self.tables() {
            let changes = data.sample(table).into_iter().flat_map(|sample| &sample.changes);
            // The delete of a row from before the sample changes nothing in a history.
            for change in changes.filter(|change| !(change.is_first && change.deletes)) {
                index.events.push(TableEvent {
                    table,
                    id: change.id.clone(),
                    row: change.row.clone(),
                    deletes: change.deletes,
                    time: change.time + if is_timed(table) { 0 } else { origin },
                    is_initial: change.is_first && self.has_initial_rows(table),
                    partition: Some(change.position.partition()),
                });
            }
        }
        index.events.sort_by_key(|event| event.time);
        for (at, event) in index.events.iter().enumerate() {
            for key in self.keys(event) {
                let tables = index.by_key.entry(key).or_default();
                match tables.iter_mut().find(|(table, _)| *table == event.table) {
                    Some((_, events)) => events.push(at),
                    None => tables.push((event.table, vec![at])),
                }
            }
        }
        self.sample = index;
    }

    /// Whether the job reads a table that has a sample.
    pub fn has_sample(&self) -> bool {
        self.tables().any(|at| self.data.sample(at).is_some())
    }

    /// Returns the columns by which rows are joined, grouped or sorted, each with its class.
    fn key_columns(&self, table: usize) -> impl Iterator<Item = (usize, usize)> {
        let slots = &self.analysis.slots;
        let is_key = move |slot: usize| {
            let demands = slots.demands(slot);
            demands.is_identifier || demands.is_grouped || slots[slot].is_sort_key
        };
        let columns = self.analysis.tables[table].slots.iter().enumerate();
        columns.filter_map(move |(at, slot)| {
            slot.filter(|slot| slots.any(*slot, &is_key)).map(|slot| (at, slots.class(slot)))
        })
    }

    /// Returns the class and value of each key under which an event is indexed: its key columns,
    /// and in a changelog its row id.
    fn keys(&self, event: &TableEvent) -> Vec<(usize, Value)> {
        let keys = self.key_columns(event.table).map(|(at, class)| (class, event.row[at].clone()));
        let id = event.id.first().filter(|_| self.job.tables[event.table].encodes_changes());
        keys.chain(id.map(|id| (ID_CLASS - event.table, id.clone()))).collect()
    }

    /// Returns the indices of about `count` related events, and of their partners in joins.
    fn related(&self, dice: &mut Dice, count: usize) -> BTreeSet<usize> {
        let SampleIndex { events, by_key } = &self.sample;
        let mut chosen = vec![dice.below(events.len() as u64) as usize];
        // Grow the set from one random event. Each step adds a neighbour in time of a chosen event,
        // or an event that shares a key with it.
        while chosen.len() < count {
            let from = *dice.pick(&chosen);
            let keys = self.keys(&events[from]);
            if keys.is_empty() || dice.below(4) == 0 {
                chosen.push(near(dice, from, events.len()));
                continue;
            }
            let key = dice.pick(&keys);
            let (_, same_key) = dice.pick(&by_key[key]);
            let close = near(dice, same_key.partition_point(|at| *at < from), same_key.len());
            chosen.push(if dice.below(4) == 0 { *dice.pick(same_key) } else { same_key[close] });
        }
        // Each other table gives its last earlier row, so that joins of many tables have results.
        let mut joined = vec![*dice.pick(&chosen)];
        let mut next = 0;
        while let Some(&from) = joined.get(next) {
            for (table, same_key) in self.keys(&events[from]).iter().flat_map(|key| &by_key[key]) {
                if joined.iter().all(|at| events[*at].table != *table) {
                    joined.push(
                        same_key[same_key.partition_point(|at| *at < from).saturating_sub(1)],
                    );
                }
            }
            next += 1;
        }
        chosen.into_iter().chain(joined).collect()
    }

    /// Draws about `count` events of the samples, in the order of their own times. Some rows of
    /// tables without keys come twice. Tables without a sample get rows that match the others.
    pub fn excerpt(&self, seed: u64, count: usize) -> Vec<TableEvent> {
        if self.sample.events.is_empty() {
            return Vec::new();
        }
        let mut values = ValueSource::new(&self.analysis.slots, self.options.clone(), seed);
        let related = self.related(&mut values.random, count);
        let sampled = Vec::from_iter(related.into_iter().map(|at| &self.sample.events[at]));
        let start = sampled.iter().find(|event| !event.is_initial).unwrap_or(&sampled[0]).time;
        let mut events: Vec<TableEvent> = Vec::new();
        for (number, event) in sampled.into_iter().enumerate() {
            let time = if event.is_initial { start } else { event.time };
            let (event, table) =
                (TableEvent { time, ..event.clone() }, &self.job.tables[event.table]);
            for other in self.tables().filter(|at| self.data.sample(*at).is_none()) {
                if number == 0 || values.chance(40) {
                    let partner = self.partner(&mut values, &events, other, &event);
                    events.extend(partner.map(|partner| TableEvent {
                        time: if partner.is_initial { start } else { time },
                        ..partner
                    }));
                }
            }
            let can_repeat = table.key.is_empty() && !table.encodes_changes() && !event.is_initial;
            if can_repeat && values.chance(10) {
                let id = [&event.id[..], &[Value::Null]].concat();
                events.push(TableEvent { id, ..event.clone() });
            }
            events.push(event);
        }
        events.sort_by_key(|event| !event.is_initial);
        events
    }

    /// Draws an event of a table with the time and the keys of an event of a sample.
    fn partner(
        &self,
        values: &mut ValueSource<'_>,
        earlier: &[TableEvent],
        table: usize,
        sampled: &TableEvent,
    ) -> Option<TableEvent> {
        let (entity, tables) = (values.random.below(2), &self.job.tables);
        let drawn = self.event(values, earlier, table, entity, sampled.time)?;
        let shared = self.key_columns(table).filter_map(|(at, class)| {
            let (from, _) = self.key_columns(sampled.table).find(|(_, other)| *other == class)?;
            let (value, ty) = (&sampled.row[from], tables[sampled.table].columns[from].ty);
            let value = cast(value, ty, tables[table].columns[at].ty);
            Some((at, value.filter(|value| *value != Value::Null)?))
        });
        let event = self.with_values(drawn, shared);
        let is_known = event.has_row_among(earlier);
        let is_initial = !is_known && self.has_initial_rows(table);
        let can_change = tables[table].encodes_changes() && self.has_later_changes(table);
        (!is_known || can_change).then_some(TableEvent {
            is_initial,
            deletes: event.deletes && is_known,
            ..event
        })
    }
}
