//! The spout that reads a table, decoding each record with the table's format.
//!
//! A record's rows come from a cache of parsed segments if possible, and are otherwise decoded one
//! record at a time. A `Root` is the partition and offset of a record.

use std::any::Any;
use std::sync::Arc;

use stormglass_api::component::csv::RecordLayout;
use stormglass_api::component::{ComponentError, Outcome, Record, Spout, SpoutContext};
use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::RecordRange;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;
use stormglass_sim::time::Instant;
use stormglass_sql_formats::DecodedRows;
use stormglass_sql_formats::table::description::ChangelogMode;
use stormglass_sql_formats::table::{Table, TableCodec};
use stormglass_sql_functions::environment::{FixedEnvironment, TaskEnvironment};

use crate::bolt::encode_kind;
use crate::bugs;
use crate::definition::SpoutDefinition;
use crate::segment_cache::{ParsedSegment, RowCache};
use crate::stateless::Step;
use crate::stateless::chain::Chain;

/// Spout that parses the records of a table and applies `steps` to each row.
#[derive(Clone, Debug)]
pub struct TableSpout {
    pub table: Arc<Table>,
    pub definition: Arc<SpoutDefinition>,
    pub steps: Chain,
    /// `None` if only a task can compute the rows.
    pub cache: Option<RowCache>,
    /// By partition: the segment that is being read.
    pub parsed: Vec<Option<ParsedSegment>>,
    pub fields: Arc<[String]>,
    pub rows: DecodedRows,
    /// Whether an update that changes the primary key becomes a delete and an insert.
    pub splits_key_changes: bool,
}

impl TableSpout {
    fn has_steps(&self) -> bool {
        !self.definition.steps.is_empty()
    }

    /// Rejects a row without an event time. A chained window would drop it before the task could
    /// notice.
    #[inline]
    fn check_event_time(&self, row: &[Value]) -> Outcome {
        let has_windows =
            || self.definition.steps.iter().any(|step| matches!(step, Step::Windows(..)));
        match self.table.watermark {
            Some((time, _)) if row[time].as_int().is_none() && has_windows() => {
                Err(ComponentError::no_event_time(&self.fields[1 + time], &row[time]))
            }
            _ => Ok(()),
        }
    }

    /// Whether a planted bug drops the rows of the current record.
    fn skips_record(&self, position: Root, out: &mut dyn SpoutContext) -> bool {
        self.has_steps() && position.offset() % 4 == 3 && out.bug(bugs::SOURCE_CHAIN_SKIPS_ROWS)
    }

    /// Returns the values that identify the row in a line of input, by which its partition is
    /// chosen.
    #[inline(never)]
    fn decode_key(&self, text: &str) -> Option<Vec<Value>> {
        let (table, mut rows) = (&self.table, Vec::new());
        let record = TableCodec(table).read_line(Instant::ZERO, text).ok()?;
        table.decode(&record, Root(0), &FixedEnvironment, &mut rows).ok()?;
        let (_, row) = rows.pop()?;
        // Without a primary key, all values together identify the row. An update in one record
        // then has two identities, so all records share a partition.
        Some(match table.key.is_empty() && !table.format.has_changes() {
            true => row,
            false => table.key.iter().map(|column| row[*column].clone()).collect(),
        })
    }
}

impl Spout for TableSpout {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&self.fields.iter().map(String::as_str).collect::<Vec<_>>());
    }
    fn definition(&self) -> Option<&dyn Any> {
        if self.has_steps() { Some(&*self.definition) } else { None }
    }
    fn record_layout(&self) -> Option<RecordLayout> {
        let table = &self.table;
        if table.topic_tables.len() > 1 {
            return Some(RecordLayout::Tables(table.topic_tables.clone()));
        }
        let names = table.stored.iter().map(|column| column.name.clone());
        match table.format.has_changes() {
            // A database uses these names for the columns of its change events.
            true => Some(RecordLayout::Columns(names.collect())),
            false => table.format.record_layout(names.collect()),
        }
    }
    fn record_key(&self, text: &str) -> Option<Vec<Value>> {
        let has_key = !self.table.key.is_empty() || self.table.mode != ChangelogMode::Insert;
        if has_key { self.decode_key(text) } else { None }
    }
    fn check_record(&self, record: &Record) -> Outcome {
        self.table.check_record(record)
    }
    fn empty_columns(&self, records: &mut dyn Iterator<Item = Record>) -> Vec<(String, String)> {
        self.table.empty_columns(records)
    }
    fn read_ahead(&mut self, partition: Partition, records: &RecordRange) {
        let (Some(cache), index) = (&self.cache, usize::from(partition.0)) else { return };
        if let Some(Some(parsed)) = self.parsed.get(index)
            && parsed.contains(partition, records)
        {
            return;
        }
        let parsed = cache.get(&self.table, partition, records);
        self.parsed.resize(self.parsed.len().max(index + 1), None);
        self.parsed[index] = Some(parsed);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let position = out.position();
        // Fast path: `read_ahead` has parsed this record already.
        if let Some(Some(parsed)) = self.parsed.get(usize::from(position.partition().0))
            && let Some(tuples) = parsed.tuples_of(record, position.offset())
        {
            let mut tuples = tuples.chunks(1 + self.table.columns.len());
            tuples.clone().try_for_each(|tuple| self.check_event_time(&tuple[1..]))?;
            if let Some(effects) = out.audited() {
                for tuple in tuples.clone() {
                    effects.push_intermediate(tuple[0].clone(), &tuple[1..]);
                }
            }
            if self.skips_record(position, out) {
                return Ok(());
            }
            return tuples.try_for_each(|tuple| self.steps.forward(tuple, out));
        }
        self.table.decode(record, position, &TaskEnvironment::new(out), &mut self.rows)?;
        let time_check = self.rows.iter().try_for_each(|(_, row)| self.check_event_time(row));
        time_check.inspect_err(|_| self.rows.clear())?;
        if self.splits_key_changes
            && let [(first, before), (second, after)] = &mut self.rows[..]
            && *first == RowKind::UpdateBefore
            && self.table.key.iter().any(|column| before[*column] != after[*column])
        {
            (*first, *second) = (RowKind::Delete, RowKind::Insert);
        }
        if let Some(effects) = out.audited() {
            // The clock and random readings so far belong to computed columns, not to the steps.
            effects.readings.clear();
            for (kind, row) in &self.rows {
                effects.push_intermediate(encode_kind(*kind), row);
            }
        }
        if self.skips_record(position, out) {
            self.rows.clear();
        }
        self.rows.drain(..).try_for_each(|(kind, row)| self.steps.emit(kind, &row, out))
    }
}
