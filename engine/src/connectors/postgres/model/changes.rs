//! What subscribers read of a database: whole transactions in the order of their commits.

use alloc::vec::Vec;

use smol_str::SmolStr;

use super::log::{
    ChangeLog, LoggedChange, LoggedTransaction, LoggedWrite, RowVersion, TransactionStep,
};
use super::publication::ChangeKind;
use super::rows::DatabaseRow;
use super::schema::DatabaseSchema;
use super::table::{ColumnSchema, ReplicaIdentity, TableId, TableSchema};
use crate::api::value::Value;

/// A message to a subscriber.
#[derive(Clone, PartialEq, Debug)]
pub enum ChangeEvent {
    /// A transaction that is committed begins.
    Begin,
    /// It ends.
    Commit,
    /// A transaction that is prepared under a name begins.
    BeginPrepare(SmolStr),
    /// It ends.
    Prepare(SmolStr),
    /// What was prepared under a name is committed.
    CommitPrepared(SmolStr),
    /// What was prepared under a name is undone.
    UndoPrepared(SmolStr),
    /// A row changes.
    Row(RowChange),
    /// Tables are emptied.
    Truncate {
        /// The tables, in one step.
        tables: Vec<SmolStr>,
        /// Some of them since they refer to others.
        cascade: bool,
        /// What numbers their rows starts again.
        restart: bool,
    },
}

/// A change of a row.
#[derive(Clone, PartialEq, Debug)]
pub struct RowChange {
    /// The name of the table.
    pub table: SmolStr,
    /// What happened.
    pub kind: ChangeKind,
    /// What is known of the row before: with an update, nothing if its key is the same.
    pub old: Option<OldRow>,
    /// The row after it, by column. None stands for a large value that the update left alone.
    pub new: Vec<Option<Value>>,
}

/// What is known of a row before its change.
#[derive(Clone, PartialEq, Debug)]
pub enum OldRow {
    /// Its key. All other columns are null.
    Key(Vec<Value>),
    /// All of it.
    Whole(Vec<Value>),
}

/// A subscriber (a logical replication slot).
#[derive(Clone, Debug)]
pub struct ChangeReader {
    /// The publications that it reads.
    publications: Vec<SmolStr>,
    /// Whether it sees transactions when they are prepared, or only when they are committed.
    is_two_phase: bool,
    /// The entry of the log that it reads next.
    position: usize,
}

/// A row whose columns are those of the table as which it is shown.
struct ShownRow {
    values: Vec<Value>,
    /// Columns with large values that the update left alone.
    untouched: Vec<usize>,
}

impl ChangeReader {
    /// A reader of these publications that starts at a position of the log.
    pub fn new(publications: &[SmolStr], is_two_phase: bool, position: usize) -> Self {
        ChangeReader { publications: publications.to_vec(), is_two_phase, position }
    }

    /// The position up to which it has read.
    pub const fn position(&self) -> usize {
        self.position
    }

    /// Continues at a later position, and skips what lies between. Earlier ones are ignored.
    pub fn advance(&mut self, position: usize) {
        self.position = self.position.max(position);
    }

    /// Reads all that is new.
    pub fn read(&mut self, log: &ChangeLog) -> Vec<ChangeEvent> {
        let mut events = Vec::new();
        while self.position < log.entries.len() {
            self.read_entry(log, &mut events);
            self.position += 1;
        }
        events
    }

    fn read_entry(&self, log: &ChangeLog, events: &mut Vec<ChangeEvent>) {
        let entry = &log.entries[self.position];
        let changes = || entry.changes.iter().filter_map(|change| self.decode(change));
        match &entry.step {
            TransactionStep::CommittedPrepared(name) if self.is_two_phase => {
                events.push(ChangeEvent::CommitPrepared(name.clone()));
            }
            TransactionStep::UndonePrepared(name) if self.is_two_phase => {
                events.push(ChangeEvent::UndoPrepared(name.clone()));
            }
            TransactionStep::Prepared(name) if self.is_two_phase => {
                events.push(ChangeEvent::BeginPrepare(name.clone()));
                // What is undone by now is not read any more.
                let later = &log.entries[self.position..];
                let is_undone = |other: &LoggedTransaction| {
                    other.id == entry.id && matches!(other.step, TransactionStep::UndonePrepared(_))
                };
                if !later.iter().any(is_undone) {
                    events.extend(changes());
                }
                events.push(ChangeEvent::Prepare(name.clone()));
            }
            TransactionStep::Committed | TransactionStep::CommittedPrepared(_) => {
                let begin = events.len();
                events.extend(changes());
                if events.len() > begin {
                    events.insert(begin, ChangeEvent::Begin);
                    events.push(ChangeEvent::Commit);
                }
            }
            TransactionStep::Prepared(_) | TransactionStep::UndonePrepared(_) => {}
        }
    }

    fn decode(&self, change: &LoggedChange) -> Option<ChangeEvent> {
        let schema = &change.schema;
        match &change.write {
            LoggedWrite::Row { table, old, new, untouched } => {
                self.decode_row(schema, *table, [old.as_ref(), new.as_ref()], untouched)
            }
            LoggedWrite::Truncated { tables, cascade, restart } => {
                let is_shown = |table: &&TableId| {
                    let published = schema.published(&self.publications, **table);
                    published.is_some_and(|published| {
                        published.as_table == **table && published.shows(ChangeKind::Truncate)
                    })
                };
                let shown = tables.iter().filter(is_shown);
                let tables: Vec<SmolStr> = shown.map(|id| schema.tables[id].name.clone()).collect();
                let (cascade, restart) = (*cascade, *restart);
                (!tables.is_empty()).then_some(ChangeEvent::Truncate { tables, cascade, restart })
            }
        }
    }

    fn decode_row(
        &self,
        schema: &DatabaseSchema,
        id: TableId,
        [old, new]: [Option<&RowVersion>; 2],
        untouched: &[usize],
    ) -> Option<ChangeEvent> {
        let kind = match (old, new) {
            (None, _) => ChangeKind::Insert,
            (_, None) => ChangeKind::Delete,
            _ => ChangeKind::Update,
        };
        let published = schema.published(&self.publications, id)?;
        if !published.shows(kind) {
            return None;
        }
        let (table, shown) = (&schema.tables[&id], &schema.tables[&published.as_table]);
        let old = old.and_then(|(_, row)| identify(table, row, new.map(|(_, row)| &**row)));
        if kind == ChangeKind::Delete && old.is_none() {
            return None;
        }
        let old = old.map(|(is_whole, values)| (is_whole, as_shown(table, shown, values, &[])));
        let new = new.map(|(_, row)| as_shown(table, shown, row.values.clone(), untouched));
        let accepts = |row: &ShownRow| {
            let filters = published.filters(kind);
            filters.is_none_or(|all| all.iter().any(|filter| (filter.accepts)(&row.values)))
        };
        let (kind, old, new) = filtered(kind, old, new, accepts)?;
        let columns = published.by[0].columns(published.as_table, shown);
        let pick = |values: &[Value]| columns.iter().map(|at| values[*at].clone()).collect();
        let old = old.map(|(is_whole, row)| match is_whole {
            true => OldRow::Whole(pick(&row.values)),
            false => OldRow::Key(pick(&row.values)),
        });
        let value = |row: &ShownRow, at: &usize| {
            (!row.untouched.contains(at)).then(|| row.values[*at].clone())
        };
        let new = new.map(|row| columns.iter().map(|at| value(&row, at)).collect());
        let (table, new) = (shown.name.clone(), new.unwrap_or_default());
        Some(ChangeEvent::Row(RowChange { table, kind, old, new }))
    }
}

/// What identifies the old version of a row, and whether that is all of it. None if the new version
/// has the same key, or there is none.
fn identify(
    table: &TableSchema,
    old: &DatabaseRow,
    new: Option<&DatabaseRow>,
) -> Option<(bool, Vec<Value>)> {
    let mut values = table.complete(&old.values);
    if table.identity == ReplicaIdentity::Full {
        return Some((true, values));
    }
    let key = table.identity_key()?;
    let is_same = |at: &usize| {
        let new = new.is_some_and(|new| new.values.get(*at) == values.get(*at));
        new && !old.outside.contains(at)
    };
    if key.iter().all(is_same) {
        return None;
    }
    for (at, value) in values.iter_mut().enumerate() {
        if !key.contains(&at) {
            *value = Value::Null;
        }
    }
    Some((false, values))
}

/// The columns of a row in the order of the table as which it is shown.
fn as_shown(
    table: &TableSchema,
    shown: &TableSchema,
    values: Vec<Value>,
    untouched: &[usize],
) -> ShownRow {
    let values = table.complete(&values);
    if core::ptr::eq(table, shown) {
        return ShownRow { values, untouched: untouched.to_vec() };
    }
    let place = |column: &ColumnSchema| {
        table.columns.iter().position(|own| own.name == column.name && !own.is_dropped)
    };
    let places: Vec<Option<usize>> = shown.columns.iter().map(place).collect();
    let is_untouched = |at: &usize| places[*at].is_some_and(|own| untouched.contains(&own));
    ShownRow {
        values: places.iter().map(|at| at.map_or(Value::Null, |at| values[at].clone())).collect(),
        untouched: (0..places.len()).filter(is_untouched).collect(),
    }
}

/// The old version of a row, and whether that is all of it.
type OldVersion = Option<(bool, ShownRow)>;

/// What a change is for those who see only some rows: an update can move a row to them, or away.
fn filtered(
    kind: ChangeKind,
    old: OldVersion,
    new: Option<ShownRow>,
    accepts: impl Fn(&ShownRow) -> bool,
) -> Option<(ChangeKind, OldVersion, Option<ShownRow>)> {
    let (Some((_, before)), Some(after)) = (&old, &new) else {
        let known = old.as_ref().map(|(_, row)| row).or(new.as_ref())?;
        return accepts(known).then_some((kind, old, new));
    };
    match (accepts(before), accepts(after)) {
        (true, true) => Some((kind, old, new)),
        (true, false) => Some((ChangeKind::Delete, old, None)),
        (false, true) => {
            let values = after.values.clone();
            let is_unknown = |at: &usize| before.values[*at] == Value::Null;
            let untouched = after.untouched.iter().copied().filter(is_unknown).collect();
            Some((ChangeKind::Insert, None, Some(ShownRow { values, untouched })))
        }
        (false, false) => None,
    }
}
