//! Reads the records of a sample as changes of rows, and compares them with the facts.
//!
//! A *sample* is a set of real records of a table, and a *fact* is a statement by the user, such as
//! `orders: never deleted`. The hazard search builds its inputs from the changes. A record that
//! contradicts a fact, or that such an input cannot represent, is reported as a *flaw*.

use std::collections::BTreeMap;
use std::mem::discriminant;

use stormglass_api::component::Record;
use stormglass_api::ids::{Partition, Root};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::ChangelogMode;
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::environment::FixedEnvironment;

use super::fact::{TableFacts, physical_columns, pick};

/// The latest supported time in milliseconds. It still fits the simulation's nanosecond clock.
const LATEST: i64 = 200 * 365 * DAY;

/// A record that contradicts a fact, or an assumption of the search.
#[derive(Clone, Debug)]
pub struct SampleFlaw {
    pub kind: FlawKind,
    pub position: Root,
    /// The record that it conflicts with, or else its own position.
    pub earlier: Root,
    /// The text of the contradicted fact.
    pub fact: Option<String>,
}

#[derive(Clone, Debug)]
pub enum FlawKind {
    Unreadable(String),
    Deletes,
    /// Two rows with one identifier differ in the column of this name.
    Differs(String),
    /// The row is behind by this number of milliseconds.
    Late(i64),
    /// The changes of a key are in several partitions.
    SplitKey,
    /// A key that exists is inserted.
    RepeatedKey,
    /// An old row has nulls in place of its values.
    PartialOldRow,
    /// An old row is not among the rows that the earlier records leave.
    UnknownOldRow,
    KeyChange,
}

#[derive(Debug)]
pub(crate) struct SampledChange {
    pub(crate) id: Vec<Value>,
    pub(crate) row: Vec<Value>,
    pub(crate) deletes: bool,
    /// The event time, or without one the time of arrival in the run. It never falls for one id.
    pub(crate) time: i64,
    pub(crate) is_first: bool,
    pub(crate) position: Root,
}

#[derive(Debug, Default)]
pub(crate) struct TableSample {
    pub(crate) changes: Vec<SampledChange>,
    /// Maximum number of milliseconds by which a row is behind another of its partition.
    pub(crate) lateness: i64,
    /// The time at which the run starts, by the first event time or else timestamp.
    pub(crate) origin: Option<i64>,
    /// One flaw of each kind.
    pub(crate) flaws: Vec<SampleFlaw>,
}

struct SampleReader<'a> {
    table: &'a Table,
    facts: &'a TableFacts,
    physical: Vec<usize>,
    sample: TableSample,
    /// The index of the last change of each id.
    last: BTreeMap<Vec<Value>, usize>,
    /// Without a key: the ids of the rows that exist, by their physical columns.
    live: BTreeMap<Vec<Value>, Vec<Vec<Value>>>,
    /// The id of the row that an update has just retracted.
    updated: Option<Vec<Value>>,
    /// The first row, by the index of a fact and the values of its columns.
    identified: BTreeMap<(usize, Vec<Value>), (Vec<Value>, Root)>,
    /// Per partition: the highest event time so far, and the position of its record.
    highest: BTreeMap<Partition, (i64, Root)>,
}

impl TableSample {
    pub(super) fn read(
        table: &Table,
        facts: &TableFacts,
        records: &[(Root, Record)],
    ) -> TableSample {
        // Decode all stored columns and the event time, not only those that the job reads.
        let mut unpruned = table.clone();
        let mut used = Vec::from_iter(table.computed.iter().map(Option::is_none));
        if let Some((time, _)) = table.description.watermark {
            used[time] = true;
        }
        unpruned.set_used_columns(used);
        let (sample, last, live, updated, identified, highest) = Default::default();
        let physical = physical_columns(table);
        let mut reader = SampleReader {
            table,
            facts,
            physical,
            sample,
            last,
            live,
            updated,
            identified,
            highest,
        };
        let mut rows = Vec::new();
        for (position, record) in records {
            let mut decode =
                |table: &Table| table.decode(record, *position, &FixedEnvironment, &mut rows);
            // An invalid value fails the job only if it is read. But facts compare all columns.
            let decoded = decode(&unpruned)
                .or_else(|why| if facts.identifiers.is_empty() { decode(table) } else { Err(why) });
            if let Err(why) = decoded {
                reader.note(FlawKind::Unreadable(why.0), *position, *position, None);
                break;
            }
            rows.drain(..).for_each(|(kind, row)| reader.add(kind, row, *position, record));
        }
        reader.sample
    }
}

impl SampleReader<'_> {
    /// Records a flaw. Keeps the first of each kind, except that a later, larger lateness replaces
    /// an earlier one.
    fn note(&mut self, kind: FlawKind, position: Root, earlier: Root, fact: Option<&String>) {
        let flaw = SampleFlaw { kind, position, earlier, fact: fact.cloned() };
        let class = |flaw: &SampleFlaw| (discriminant(&flaw.kind), flaw.fact.is_some());
        match self.sample.flaws.iter_mut().find(|other| class(other) == class(&flaw)) {
            None => self.sample.flaws.push(flaw),
            Some(other) if matches!(flaw.kind, FlawKind::Late(_)) => *other = flaw,
            Some(_) => {}
        }
    }

    /// Checks one decoded row and appends it to the sample's changes.
    fn add(&mut self, mut kind: RowKind, mut row: Vec<Value>, position: Root, record: &Record) {
        let (table, facts) = (self.table, self.facts);
        // If a column encodes the kind of change, take the kind from it. Reset the column to the
        // code for inserts, so that an old row equals the row that it retracts.
        if let Some((at, codes)) = &table.change_codes
            && let Some((coded, _)) = codes.iter().find(|(_, code)| *code == row[*at])
            && let Some((_, insert)) = codes.iter().find(|(kind, _)| *kind == RowKind::Insert)
        {
            (kind, row[*at]) = (*coded, insert.clone());
        }
        let deletes = kind == RowKind::Delete;
        if deletes && facts.never_deleted.is_some() {
            self.note(FlawKind::Deletes, position, position, facts.never_deleted.as_ref());
        }
        // An old row with nulls may be a partial one.
        if kind.adds() || self.physical.iter().all(|at| row[*at] != Value::Null) {
            self.check_identifiers(&row, position);
        }
        let (id, time) = (self.id(kind, &row), self.time(kind, &row, position, record));
        if table.mode == ChangelogMode::All {
            self.check_change(kind, &id, &row, position);
        }
        if kind == RowKind::UpdateBefore {
            self.updated = Some(id);
            return;
        }
        let last = self.last.get(&id).map(|at| &self.sample.changes[*at]);
        let (is_first, time) = (last.is_none(), last.map_or(time, |last| last.time.max(time)));
        if let Some(&SampledChange { position: earlier, deletes: is_deleted, .. }) = last {
            if earlier.partition() != position.partition() && !table.key.is_empty() {
                self.note(FlawKind::SplitKey, position, earlier, None);
            }
            if kind == RowKind::Insert && !is_deleted && table.mode != ChangelogMode::Upsert {
                return self.note(FlawKind::RepeatedKey, position, earlier, None);
            }
        }
        self.last.insert(id.clone(), self.sample.changes.len());
        self.sample.changes.push(SampledChange { id, row, deletes, time, is_first, position });
    }

    /// Reports a change event that changes its key, or whose old row differs from the last version
    /// of that row. A history built from the sample would not reproduce these.
    fn check_change(&mut self, kind: RowKind, id: &[Value], row: &[Value], position: Root) {
        if kind.adds() {
            if self.updated.take().is_some_and(|old| kind == RowKind::UpdateAfter && old != id) {
                self.note(FlawKind::KeyChange, position, position, None);
            }
            return;
        }
        let last = self.last.get(id).map(|at| &self.sample.changes[*at]);
        let Some(last) = last.filter(|last| !last.deletes) else {
            return self.note(FlawKind::UnknownOldRow, position, position, None);
        };
        let differing =
            Vec::from_iter(self.physical.iter().filter(|at| last.row[**at] != row[**at]));
        if !differing.is_empty() {
            let is_partial = differing.iter().all(|at| row[**at] == Value::Null);
            let kind = if is_partial { FlawKind::PartialOldRow } else { FlawKind::UnknownOldRow };
            self.note(kind, position, last.position, None);
        }
    }

    /// Reports a row that shares a stated identifier with an earlier row but differs from it.
    fn check_identifiers(&mut self, row: &[Value], position: Root) {
        let facts = self.facts;
        for (number, (columns, fact)) in facts.identifiers.iter().enumerate() {
            let entry = self.identified.entry((number, pick(row, columns)));
            let &mut (ref first, earlier) = entry.or_insert_with(|| (row.to_vec(), position));
            if let Some(at) = self.physical.iter().copied().find(|at| first[*at] != row[*at]) {
                let kind = FlawKind::Differs(self.table.columns[at].name.clone());
                self.note(kind, position, earlier, Some(fact));
            }
        }
    }

    /// Returns the identity of the row that a change refers to: its primary key and shard. Without
    /// a key, a retraction gets the id of an equal live row, and an update keeps that id.
    fn id(&mut self, kind: RowKind, row: &[Value]) -> Vec<Value> {
        let (table, new_id) = (self.table, vec![Value::Int(self.sample.changes.len() as i64)]);
        if !table.key.is_empty() {
            let shard = (0..row.len()).filter(|at| table.is_shard_column(*at));
            return table.key.iter().copied().chain(shard).map(|at| row[at].clone()).collect();
        } else if !table.encodes_changes() {
            return new_id;
        }
        let equal_rows = self.live.entry(pick(row, &self.physical)).or_default();
        if !kind.adds() {
            return equal_rows.pop().unwrap_or(new_id);
        }
        let id = self.updated.take().filter(|_| kind == RowKind::UpdateAfter).unwrap_or(new_id);
        equal_rows.push(id.clone());
        id
    }

    /// Returns the time of a change, and measures its lateness. A retraction has no own time.
    fn time(&mut self, kind: RowKind, row: &[Value], position: Root, record: &Record) -> i64 {
        let (facts, arrival) = (self.facts, (record.arrival.nanos() / 1_000_000) as i64);
        let Some((column, _)) = self.table.description.watermark else {
            self.sample.origin.get_or_insert(record.timestamp().clamp(0, LATEST) - arrival);
            return arrival;
        };
        let highest = self.highest.get(&position.partition()).copied();
        let Some(time) = row[column].as_int().filter(|_| kind.adds()) else {
            return highest.map_or(0, |(time, _)| time.clamp(0, LATEST));
        };
        self.sample.origin.get_or_insert(time.clamp(0, LATEST) - arrival);
        let (highest, earlier) = highest.unwrap_or((time, position));
        let lateness = highest.saturating_sub(time).min(LATEST);
        if lateness <= 0 {
            self.highest.insert(position.partition(), (time, position));
        } else if lateness > self.sample.lateness {
            self.sample.lateness = lateness;
            let fact = facts.lateness.as_ref().filter(|(bound, _)| lateness > *bound);
            if fact.is_some() || self.table.watermark.is_some_and(|(_, delay)| lateness > delay) {
                self.note(FlawKind::Late(lateness), position, earlier, fact.map(|(_, text)| text));
            }
        }
        time.clamp(0, LATEST)
    }
}
