//! Tables as spouts: records are lines of comma-separated values.

use std::sync::Arc;

use stormglass_engine::api::component::{ComponentError, Outcome, Record, Spout, SpoutContext};
use stormglass_engine::api::csv::{CsvFields, RecordLayout};
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;

use crate::catalog::{ChangelogMode, Table};
use crate::operators::emit_steps;
use crate::relation::Step;
use crate::types::SqlType;
use crate::{cast, datetime};

/// Name of the column of a file that has the kind of each change, such as `+I`.
const KIND_COLUMN: &str = "row_kind";

/// Spout that parses the records of a table and applies `steps` to each row.
#[derive(Clone, Debug)]
pub(crate) struct TableSpout {
    pub(crate) table: Arc<Table>,
    pub(crate) steps: Arc<[Step]>,
    pub(crate) fields: Arc<[String]>,
}

/// Parses a field that is no string. Unlike `CAST`, it accepts the times that other programs write.
fn parse_field(text: &str, ty: SqlType) -> Option<Value> {
    cast::parse(text, ty).or_else(|| match text.trim() {
        "" => Some(Value::Null),
        text if ty.is_timestamp() => datetime::parse_iso_timestamp(text).map(Value::Int),
        _ => None,
    })
}

impl Table {
    /// Parses a record into its row kind and its columns. Returns `None` if the record belongs
    /// to another table.
    pub(crate) fn parse_record(&self, text: &str) -> Result<Option<(RowKind, Vec<Value>)>, String> {
        let table = self;
        let mut fields = CsvFields::new(text);
        let is_shared = table.topic_tables.len() > 1;
        if is_shared && fields.next().flatten().as_deref() != Some(table.name.as_str()) {
            return Ok(None);
        }
        let change = match table.mode {
            ChangelogMode::Insert => RowKind::Insert,
            _ => {
                let kind = fields.next().flatten().unwrap_or_default();
                RowKind::named(&kind)
                    .ok_or_else(|| format!("`{kind}` is none of +I, -U, +U, -D"))?
            }
        };
        let mut row = Vec::with_capacity(table.columns.len() + 1);
        let mut missing = 0;
        for (at, (column, computed)) in table.columns.iter().zip(&table.computed).enumerate() {
            row.push(match computed {
                Some(_) if !table.used[at] => Value::Null,
                Some(computed) => computed.eval(&row).map_err(|error| error.0)?,
                None => match fields.next() {
                    None => {
                        missing += 1;
                        Value::Null
                    }
                    Some(_) if !table.used[at] => Value::Null,
                    // String columns are not padded.
                    Some(Some(text)) if column.ty.is_text() => Value::from(&*text),
                    Some(Some(text)) => parse_field(&text, column.ty).ok_or_else(|| {
                        format!("`{}` is {}, not `{text}`", column.name, column.ty)
                    })?,
                    Some(None) => Value::Null,
                },
            });
        }
        let extra = fields.count();
        if missing + extra > 0 {
            let stored = table.computed.iter().filter(|computed| computed.is_none()).count();
            return Err(format!(
                "it has {} values, but {stored} columns",
                stored + extra - missing
            ));
        }
        // A delete in an upsert table needs only the key.
        let is_full_row = table.mode != ChangelogMode::Upsert || change.adds();
        let declared = table.not_null.iter().filter(|_| is_full_row).map(|at| (at, "NOT NULL"));
        let mut required = table.key.iter().map(|at| (at, "in the PRIMARY KEY")).chain(declared);
        if let Some((at, rule)) = required.find(|(at, _)| row[**at] == Value::Null) {
            return Err(format!("`{}` is {rule}, but has no value", table.columns[*at].name));
        }
        Ok(Some((change, row)))
    }
}

impl Spout for TableSpout {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&self.fields.iter().map(String::as_str).collect::<Vec<_>>());
    }
    fn record_layout(&self) -> Option<RecordLayout> {
        let table = &self.table;
        if table.topic_tables.len() > 1 {
            return Some(RecordLayout::Tables(table.topic_tables.clone()));
        }
        let kind = (table.mode != ChangelogMode::Insert).then(|| KIND_COLUMN.to_string());
        let stored = table.columns.iter().zip(&table.computed).filter(|(_, of)| of.is_none());
        let names = stored.map(|(column, _)| column.name.clone());
        Some(RecordLayout::Columns(kind.into_iter().chain(names).collect()))
    }
    fn record_key(&self, text: &str) -> Option<Vec<Value>> {
        let table = &self.table;
        if table.key.is_empty() && table.mode == ChangelogMode::Insert {
            return None;
        }
        let (_, row) = table.parse_record(text).ok()??;
        // Without a primary key, all values together identify the row.
        Some(match table.key.is_empty() {
            true => row,
            false => table.key.iter().map(|at| row[*at].clone()).collect(),
        })
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let parsed = self.table.parse_record(&record.text).map_err(|why| {
            ComponentError(format!("a record does not fit table `{}`: {why}", self.table.name))
        })?;
        let Some((change, row)) = parsed else { return Ok(()) };
        emit_steps(&self.steps, change, row, &mut |tuple| out.emit(tuple))
    }
}
