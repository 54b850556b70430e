//! Tables as spouts: records are lines of comma-separated values.

use std::borrow::Cow;
use std::sync::Arc;

use stormglass_engine::api::component::{ComponentError, Outcome, Record, Spout, SpoutContext};
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;

use crate::cast;
use crate::catalog::{Mode, Table};
use crate::operators::{coded, kind_of, run};
use crate::relation::Step;

/// Reads the records of a table, and does steps to each row.
#[derive(Clone, Debug)]
pub(crate) struct TableSpout {
    pub(crate) table: Arc<Table>,
    pub(crate) steps: Arc<[Step]>,
    pub(crate) fields: Arc<[String]>,
}

/// The fields of a line; none for one that is empty. One in double quotes is a text, in which two
/// of them stand for one.
struct Fields<'a>(Option<&'a str>);

impl<'a> Iterator for Fields<'a> {
    type Item = Option<Cow<'a, str>>;
    fn next(&mut self) -> Option<Self::Item> {
        let line = self.0?;
        let Some(quoted) = line.strip_prefix('"') else {
            let (field, rest) = match line.split_once(',') {
                Some((field, rest)) => (field, Some(rest)),
                None => (line, None),
            };
            self.0 = rest;
            return Some(Some(Cow::Borrowed(field)).filter(|field| !field.is_empty()));
        };
        let (mut field, mut behind) = (String::new(), quoted);
        while let Some(at) = behind.find('"') {
            field += &behind[..at];
            behind = &behind[at + 1..];
            match behind.strip_prefix('"') {
                Some(more) => {
                    field.push('"');
                    behind = more;
                }
                None => break,
            }
        }
        self.0 = behind.strip_prefix(',');
        Some(Some(Cow::Owned(field)))
    }
}

impl Table {
    /// The change in a record, its kind first; none if it is of another table.
    pub(crate) fn read(&self, text: &str) -> Result<Option<Vec<Value>>, String> {
        let table = self;
        let mut fields = Fields(Some(text));
        if table.shared && fields.next().flatten().as_deref() != Some(table.name.as_str()) {
            return Ok(None);
        }
        let change = match table.mode {
            Mode::Insert => RowKind::Insert,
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
                Some(_) if !table.needed[at] => Value::Null,
                Some(computed) => computed.value(&row).map_err(|error| error.0)?,
                None => match fields.next() {
                    None => {
                        missing += 1;
                        Value::Null
                    }
                    Some(_) if !table.needed[at] => Value::Null,
                    // A column is not padded.
                    Some(Some(text)) if column.ty.is_text() => Value::from(&*text),
                    Some(Some(text)) => cast::read(&text, column.ty).ok_or_else(|| {
                        format!("`{}` is {}, not `{text}`", column.name, column.ty)
                    })?,
                    Some(None) => Value::Null,
                },
            });
        }
        let more = fields.count();
        if missing + more > 0 {
            let stored = table.computed.iter().filter(|computed| computed.is_none()).count();
            return Err(format!("it has {} values, but {stored} columns", stored + more - missing));
        }
        // The deletion of an upsert needs only the key.
        let is_whole = table.mode != Mode::Upsert || change.adds();
        let declared = table.not_null.iter().filter(|_| is_whole).map(|at| (at, "NOT NULL"));
        let mut required = table.key.iter().map(|at| (at, "in the PRIMARY KEY")).chain(declared);
        if let Some((at, rule)) = required.find(|(at, _)| row[**at] == Value::Null) {
            return Err(format!("`{}` is {rule}, but has no value", table.columns[*at].name));
        }
        row.insert(0, coded(change));
        Ok(Some(row))
    }
}

impl Spout for TableSpout {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&self.fields.iter().map(String::as_str).collect::<Vec<_>>());
    }
    fn record_key(&self, text: &str) -> Option<Vec<Value>> {
        let table = &self.table;
        if table.key.is_empty() && table.mode == Mode::Insert {
            return None;
        }
        let row = table.read(text).ok()??.split_off(1);
        // Without a primary key, a change finds its row by all values.
        Some(match table.key.is_empty() {
            true => row,
            false => table.key.iter().map(|at| row[*at].clone()).collect(),
        })
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let read = self.table.read(&record.text).map_err(|why| {
            ComponentError(format!("a record does not fit table `{}`: {why}", self.table.name))
        })?;
        let Some(mut row) = read else { return Ok(()) };
        if self.steps.is_empty() {
            out.emit(&row);
            return Ok(());
        }
        let change = kind_of(&row.remove(0));
        run(&self.steps, change, row, &mut |row| {
            out.emit(row);
            Ok(())
        })
    }
}
