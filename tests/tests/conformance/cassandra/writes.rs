//! Insertions, updates, deletions, and batches of them.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use serde_json::{Value, json};
use stormglass_engine::connectors::cassandra::model::cell::WriteTime;
use stormglass_engine::connectors::cassandra::model::change::TableChange;
use stormglass_engine::connectors::cassandra::model::replica::LivePartition;

use super::reads::{Found, allowed, compare};
use super::schema::{Column, PartitionKey, Role, RowKey};
use super::syntax::{Batch, Change, Comparison, Condition, Relation, Write, WriteKind};
use super::types::{Datum, Literal, Type};
use super::{Answer, Node, Refused, refuse};

/// The place of an element of a collection, and its value.
type Element = (Vec<u8>, Vec<u8>);

/// Twenty years, the longest time to live.
const LONGEST_TTL: i64 = 630_720_000;

/// Which rows of a partition a statement concerns.
enum Rows {
    /// None: it is about static columns, or the whole partition.
    All,
    Keys(Vec<RowKey>),
    Range(Bound<RowKey>, Bound<RowKey>),
}

/// A statement that has passed all checks.
struct Checked<'a> {
    partitions: Vec<PartitionKey>,
    rows: Rows,
    /// What happens to columns.
    changes: Vec<(Column, Change)>,
    written: WriteTime,
    write: &'a Write,
}

impl Node {
    /// Executes one statement, or a batch.
    pub(super) fn write(
        &mut self,
        writes: &[Write],
        batch: Option<&Batch>,
    ) -> Result<Option<Answer>, Refused> {
        let kind = batch.map_or("unlogged", |batch| batch.kind);
        let counts = self.schema.counts();
        if counts && kind.is_empty() || !counts && kind == "counter" {
            return refuse("counters have batches of their own");
        }
        let of_batch = batch.and_then(|batch| batch.timestamp);
        let is_conditional = writes.iter().any(|write| write.condition != Condition::None);
        let has_time = of_batch.is_some() || writes.iter().any(|write| write.timestamp.is_some());
        if has_time && (is_conditional || counts) {
            return refuse("the timestamp is the node's");
        }
        if of_batch.is_some() && writes.iter().any(|write| write.timestamp.is_some()) {
            return refuse("the batch has a timestamp");
        }
        let checked = writes.iter().map(|write| self.check(write, of_batch));
        let checked = checked.collect::<Result<Vec<_>, _>>()?;
        let mut changes: BTreeMap<PartitionKey, Vec<TableChange<RowKey>>> = BTreeMap::new();
        for of in &checked {
            for partition in &of.partitions {
                let new = self.changes(of, partition)?;
                changes.entry(partition.clone()).or_default().extend(new);
            }
        }
        if !is_conditional {
            changes
                .into_iter()
                .for_each(|(partition, changes)| self.table.apply(&partition, changes));
            return Ok(None);
        }
        let Some((partition, changes)) = changes.pop_first().filter(|_| changes.is_empty()) else {
            return refuse("conditions of several partitions");
        };
        self.write_if(&checked, batch.is_some(), partition, changes).map(Some)
    }

    fn check<'a>(&self, write: &'a Write, of_batch: Option<i64>) -> Result<Checked<'a>, Refused> {
        let (mut relations, mut changes) = (write.relations.clone(), Vec::new());
        let mut all = write.changes.clone();
        if let Some((row, keeps)) = &write.json {
            for column in &self.schema.columns {
                match row.get(&column.name) {
                    Some(value) => {
                        all.push((column.name.clone(), Change::Set(literal(value, &column.kind))))
                    }
                    None if *keeps => {}
                    None => all.push((column.name.clone(), Change::Set(Literal::Null))),
                }
            }
        }
        for (name, change) in all {
            let column = self.schema.column(&name)?;
            match (column.role, change) {
                (Role::Static | Role::Regular, change) => changes.push((column.clone(), change)),
                (_, Change::Set(value)) if write.kind == WriteKind::Insert => {
                    relations.push(Relation {
                        columns: vec![name],
                        of_token: false,
                        comparison: Comparison::Equal,
                        values: vec![value],
                    });
                }
                _ => return refuse(format!("{name} is part of the primary key")),
            }
        }
        let Some(keys) = allowed(&self.schema.partition(), &relations)? else {
            return refuse("the partition is not known");
        };
        if keys.iter().flatten().any(|part| *part == Datum::Text(String::new())) {
            return refuse("a key is empty");
        }
        let rows = self.rows(&relations)?;
        let sets_rows = changes.iter().any(|(column, _)| column.role == Role::Regular);
        let only_static = !changes.is_empty() && !sets_rows;
        let is_known = match (&rows, write.kind) {
            (Rows::Keys(_), WriteKind::Insert) => true,
            (Rows::Keys(_), _) => !only_static || self.schema.clustering().is_empty(),
            (Rows::All, WriteKind::Delete) => !sets_rows,
            (Rows::All, _) => only_static,
            (Rows::Range(..), kind) => kind == WriteKind::Delete && changes.is_empty(),
        };
        if !is_known {
            return refuse("the rows are not known");
        }
        if write.condition != Condition::None {
            let of_rows = match &write.condition {
                Condition::Columns(all) => all.iter().any(|(name, ..)| {
                    self.schema.column(name).is_ok_and(|column| column.role == Role::Regular)
                }),
                _ => false,
            };
            let is_one = match &rows {
                Rows::Keys(keys) => keys.len() == 1,
                Rows::All => !of_rows,
                Rows::Range(..) => false,
            };
            if !is_one || keys.len() > 1 || self.schema.counts() {
                return refuse("a condition is about one row without counters");
            }
        }
        let ttl = match (write.ttl, write.kind) {
            (Some(_), WriteKind::Delete) => return refuse("a deletion lasts"),
            (None, WriteKind::Delete) => 0,
            (ttl, _) => ttl.unwrap_or(self.schema.default_ttl),
        };
        if !(0..=LONGEST_TTL).contains(&ttl) || self.schema.counts() && ttl != 0 {
            return refuse("no such time to live");
        }
        if self.schema.counts() && write.kind == WriteKind::Insert {
            return refuse("counters are only updated");
        }
        let timestamp = write.timestamp.or(of_batch).unwrap_or(self.now);
        let expires = (ttl > 0).then(|| self.second() + ttl);
        let partitions = keys.into_iter().map(|key| self.schema.partition_key(key)).collect();
        let written = WriteTime { timestamp, expires };
        Ok(Checked { partitions, rows, changes, written, write })
    }

    /// The rows that relations allow.
    fn rows(&self, relations: &[Relation]) -> Result<Rows, Refused> {
        let key = self.schema.clustering();
        let of_key = |relation: &&Relation| {
            relation.columns.iter().any(|name| key.iter().any(|column| column.name == *name))
        };
        let mine: Vec<&Relation> = relations.iter().filter(of_key).collect();
        let known = self.schema.partition().len() + mine.len();
        if relations.iter().any(|of| of.of_token || of.columns.len() > 1) || relations.len() > known
        {
            return refuse("a relation is of no use here");
        }
        if let Some(keys) = allowed(&key, relations)? {
            return Ok(Rows::Keys(keys));
        }
        if mine.is_empty() {
            return Ok(Rows::All);
        }
        // All rows whose key begins with some values, and has the next one in a range.
        let is_equal = |column: &&Column| {
            mine.iter().any(|of| of.columns[0] == column.name && of.comparison == Comparison::Equal)
        };
        let fixed = key.iter().take_while(|column| is_equal(column)).count();
        let prefix = allowed(&key[..fixed], relations)?.unwrap_or_default().remove(0);
        let with = |more: &[Datum]| [prefix.as_slice(), more].concat();
        let mut range = (Bound::Included(with(&[])), Bound::Included(with(&[Datum::End])));
        for relation in
            mine.iter().filter(|of| key[..fixed].iter().all(|c| c.name != of.columns[0]))
        {
            let Some(value) = key[fixed].kind.value(&relation.values[0])? else {
                return refuse("a range with null");
            };
            if relation.columns[0] != key[fixed].name {
                return refuse("a column before is not known");
            }
            let (first, last) = (with(std::slice::from_ref(&value)), with(&[value, Datum::End]));
            match relation.comparison {
                Comparison::Greater => range.0 = Bound::Excluded(last),
                Comparison::GreaterOrEqual => range.0 = Bound::Included(first),
                Comparison::Less => range.1 = Bound::Excluded(first),
                Comparison::LessOrEqual => range.1 = Bound::Included(last),
                _ => return refuse("no range"),
            }
        }
        Ok(Rows::Range(range.0, range.1))
    }

    /// What a statement changes in one of its partitions.
    fn changes(
        &mut self,
        of: &Checked<'_>,
        partition: &PartitionKey,
    ) -> Result<Vec<TableChange<RowKey>>, Refused> {
        let (mut all, timestamp) = (Vec::new(), of.written.timestamp);
        let deletes_rows = of.write.kind == WriteKind::Delete && of.changes.is_empty();
        let keys = match &of.rows {
            Rows::Range(from, to) => {
                let (from, to) = (from.clone(), to.clone());
                return Ok(vec![TableChange::DeleteRows { from, to, timestamp }]);
            }
            Rows::Keys(keys) if !deletes_rows || !self.schema.clustering().is_empty() => keys,
            _ if deletes_rows => return Ok(vec![TableChange::DeletePartition { timestamp }]),
            _ => &Vec::new(),
        };
        for row in keys {
            if deletes_rows {
                let (from, to) = (Bound::Included(row.clone()), Bound::Included(row.clone()));
                all.push(TableChange::DeleteRows { from, to, timestamp });
            } else if of.write.kind == WriteKind::Insert {
                all.push(TableChange::Insert { row: row.clone(), written: of.written });
            }
        }
        for (column, change) in &of.changes {
            if column.role == Role::Static {
                all.extend(self.change(column, change, None, partition, of.written)?);
                continue;
            }
            for row in keys {
                let row = Some(row.clone());
                all.extend(self.change(column, change, row, partition, of.written)?);
            }
        }
        Ok(all)
    }

    /// What becomes of a column of a row, or of a static one.
    fn change(
        &mut self,
        column: &Column,
        change: &Change,
        row: Option<RowKey>,
        partition: &PartitionKey,
        written: WriteTime,
    ) -> Result<Vec<TableChange<RowKey>>, Refused> {
        let (id, timestamp) = (column.id, written.timestamp);
        let set = |path: Vec<u8>, value: Option<Vec<u8>>| {
            let value = value.map(Arc::from);
            TableChange::Set { row: row.clone(), column: id, path, value, written }
        };
        let delete =
            |timestamp| TableChange::DeleteColumn { row: row.clone(), column: id, timestamp };
        if column.kind == Type::Counter {
            let (sign, number) = match change {
                Change::Delete => return Ok(vec![delete(timestamp)]),
                Change::Plus(number) => (1, number),
                Change::Minus(number) => (-1, number),
                _ => return refuse("counters are only added to"),
            };
            let Some(Datum::Int(number)) = column.kind.value(number)? else {
                return refuse("null is no number");
            };
            let number = number.wrapping_mul(sign);
            return Ok(vec![TableChange::Add { row, column: id, number, timestamp }]);
        }
        if !column.kind.is_collection() {
            return Ok(vec![match change {
                Change::Set(value) => match column.kind.value(value)? {
                    Some(value) => set(Vec::new(), Some(column.kind.encode(&value))),
                    None => delete(timestamp),
                },
                Change::Delete => delete(timestamp),
                _ => return refuse(format!("{} is no collection", column.name)),
            }]);
        }
        let mut all = Vec::new();
        match change {
            Change::Delete => all.push(delete(timestamp)),
            Change::Set(value) => {
                all.push(delete(timestamp - 1));
                let elements = self.elements(column, value, false)?;
                all.extend(elements.into_iter().map(|(path, value)| set(path, Some(value))));
            }
            Change::Plus(value) | Change::Prepend(value) => {
                let before = matches!(change, Change::Prepend(_));
                if before && !matches!(column.kind, Type::List(_)) {
                    return refuse("only lists have a beginning");
                }
                let elements = self.elements(column, value, before)?;
                all.extend(elements.into_iter().map(|(path, value)| set(path, Some(value))));
            }
            Change::Minus(value) => {
                let paths = match &column.kind {
                    Type::List(_) => {
                        let gone = self.elements(column, value, false)?;
                        let old = self.list(column, row.as_ref(), partition);
                        let is_gone =
                            |old: &(Vec<u8>, Vec<u8>)| gone.iter().any(|of| of.1 == old.1);
                        old.into_iter().filter(is_gone).map(|(path, _)| path).collect()
                    }
                    Type::Map(key, _) => match Type::Set(key.clone()).value(value)? {
                        Some(Datum::Many(keys)) => keys.iter().map(|of| key.encode(of)).collect(),
                        _ => Vec::new(),
                    },
                    _ => self.elements(column, value, false)?.into_iter().map(|of| of.0).collect(),
                };
                all.extend(paths.into_iter().map(|path| set(path, None)));
            }
            Change::SetAt(at, _) | Change::DeleteAt(at) => {
                let (path, of) = match &column.kind {
                    Type::Map(key, of) => (key.value(at)?.map(|at| key.encode(&at)), of),
                    Type::Set(of) => (of.value(at)?.map(|at| of.encode(&at)), of),
                    Type::List(of) => {
                        let old = self.list(column, row.as_ref(), partition);
                        let at = match Type::Int(4).value(at)? {
                            Some(Datum::Int(at)) => usize::try_from(at).ok(),
                            _ => None,
                        };
                        (at.and_then(|at| Some(old.get(at)?.0.clone())), of)
                    }
                    _ => return refuse(format!("{} has no elements", column.name)),
                };
                let Some(path) = path else { return refuse("there is no such element") };
                let value = match change {
                    Change::SetAt(_, value) => of.value(value)?.map(|value| of.encode(&value)),
                    _ => None,
                };
                all.push(set(path, value));
            }
        }
        Ok(all)
    }

    /// The elements of a collection, with their places. Each element of a list has a new one, which
    /// comes after or before all others.
    fn elements(
        &mut self,
        column: &Column,
        literal: &Literal,
        before: bool,
    ) -> Result<Vec<Element>, Refused> {
        let Some(Datum::Many(elements)) = column.kind.value(literal)? else {
            return Ok(Vec::new());
        };
        let first = self.elements + 1;
        self.elements += elements.len() as i64;
        let place = |at: usize| {
            let at = if before { at as i64 - self.elements } else { first + at as i64 };
            (at ^ i64::MIN).to_be_bytes().to_vec()
        };
        let element = |(at, element): (usize, &Datum)| match (&column.kind, element) {
            (Type::Map(key, of), Datum::Many(entry)) => {
                (key.encode(&entry[0]), of.encode(&entry[1]))
            }
            (Type::List(of), element) => (place(at), of.encode(element)),
            (Type::Set(of), element) => (of.encode(element), Vec::new()),
            _ => (Vec::new(), Vec::new()),
        };
        Ok(elements.iter().enumerate().map(element).collect())
    }

    /// The elements of a list that is there, with their places.
    fn list(
        &self,
        column: &Column,
        row: Option<&RowKey>,
        partition: &PartitionKey,
    ) -> Vec<(Vec<u8>, Vec<u8>)> {
        let live = self.table.read(partition, self.second());
        let row = row.map_or(live.fixed.as_ref(), |row| live.rows.get(row));
        let cells =
            row.into_iter().flat_map(|row| &row.cells).filter(|((id, _), _)| *id == column.id);
        cells
            .map(|((_, path), cell)| {
                (path.clone(), cell.value.as_deref().unwrap_or_default().to_vec())
            })
            .collect()
    }

    /// Applies changes if all conditions hold; else returns the rows that are in the way.
    fn write_if(
        &mut self,
        checked: &[Checked<'_>],
        is_batch: bool,
        partition: PartitionKey,
        changes: Vec<TableChange<RowKey>>,
    ) -> Result<Answer, Refused> {
        let mut conditions: Vec<(Option<RowKey>, &Condition)> = Vec::new();
        for of in checked.iter().filter(|of| of.write.condition != Condition::None) {
            let row = match &of.rows {
                Rows::Keys(keys) => keys.first().cloned(),
                _ => None,
            };
            let kind = |of: &Condition| std::mem::discriminant(of);
            let condition = &of.write.condition;
            if conditions.iter().any(|(of, other)| *of == row && kind(other) != kind(condition)) {
                return refuse("two kinds of conditions for one row");
            }
            conditions.push((row, condition));
        }
        let now = self.second();
        let live = self.table.read(&partition, now);
        let mut holds = true;
        for (row, condition) in &conditions {
            holds &= self.holds(condition, &found(&partition, row.as_ref(), &live))?;
        }
        if self.table.apply_if(&partition, now, |_| holds, changes) {
            return Ok(vec![json!({"applied": true})]);
        }
        let mut columns: Vec<&Column> = Vec::new();
        for (_, condition) in &conditions {
            let Condition::Columns(all) = condition else {
                columns = self.schema.columns.iter().collect();
                break;
            };
            for (name, ..) in all {
                columns.push(self.schema.column(name)?);
            }
        }
        if is_batch {
            columns.extend(self.schema.partition());
            columns.extend(self.schema.clustering());
        }
        let mut rows: Vec<Option<RowKey>> = conditions.into_iter().map(|(row, _)| row).collect();
        rows.sort();
        rows.dedup();
        rows.retain(|row| row.as_ref().is_some_and(|row| live.rows.contains_key(row)));
        if rows.is_empty() && live.fixed.is_some() {
            rows.push(None);
        }
        let mut answer: Answer = Vec::new();
        for row in rows {
            let mut of_row = found(&partition, row.as_ref(), &live).json(&columns);
            of_row["applied"] = json!(false);
            answer.push(of_row);
        }
        if answer.is_empty() {
            answer.push(json!({"applied": false}));
        }
        Ok(answer)
    }

    /// Whether a condition holds for a row. What is missing is null.
    fn holds(&self, condition: &Condition, row: &Found) -> Result<bool, Refused> {
        let all = match condition {
            Condition::None => return Ok(true),
            Condition::Exists => return Ok(row.key.is_some()),
            Condition::NotExists => return Ok(row.key.is_none()),
            Condition::Columns(all) => all,
        };
        let mut holds = true;
        for (name, element, comparison, wanted) in all {
            let column = self.schema.column(name)?;
            let (mut value, mut kind) = (row.value(column), &column.kind);
            if let Some(element) = element {
                let elements = match value {
                    Some(Datum::Many(elements)) => elements,
                    _ => Vec::new(),
                };
                (value, kind) = match kind {
                    Type::Map(key, of) => {
                        let key = key.value(element)?;
                        let found = elements.into_iter().find_map(|entry| match entry {
                            Datum::Many(entry) if entry.first() == key.as_ref() => {
                                entry.last().cloned()
                            }
                            _ => None,
                        });
                        (found, &**of)
                    }
                    Type::List(of) => match Type::Int(4).value(element)? {
                        Some(Datum::Int(at)) => (elements.get(at as usize).cloned(), &**of),
                        _ => return refuse("null is no place"),
                    },
                    _ => return refuse(format!("{name} has no elements")),
                };
            }
            let mut any = false;
            for wanted in wanted {
                let wanted = kind.value(wanted)?;
                let wanted =
                    wanted.filter(|of| !kind.is_collection() || *of != Datum::Many(Vec::new()));
                any |= match (&value, &wanted) {
                    (Some(value), Some(wanted)) => compare(*comparison, value, wanted),
                    (value, wanted) => match comparison {
                        Comparison::Equal | Comparison::In => value == wanted,
                        Comparison::NotEqual => value != wanted,
                        _ if wanted.is_none() => return refuse("null has no order"),
                        _ => false,
                    },
                };
            }
            holds &= any;
        }
        Ok(holds)
    }
}

/// A row, or the static columns of its partition if it is not there.
fn found(partition: &PartitionKey, row: Option<&RowKey>, live: &LivePartition<RowKey>) -> Found {
    let key = row.filter(|row| live.rows.contains_key(*row)).cloned();
    Found {
        partition: partition.clone(),
        row: key.as_ref().map(|key| live.rows[key].clone()).unwrap_or_default(),
        key,
        fixed: live.fixed.clone().unwrap_or_default(),
    }
}

/// A value of JSON as the literal of a type.
fn literal(value: &Value, kind: &Type) -> Literal {
    match (value, kind) {
        (value, Type::Frozen(of)) => literal(value, of),
        (Value::Null, _) => Literal::Null,
        (Value::Bool(value), _) => Literal::Boolean(*value),
        (Value::Number(number), _) => Literal::Number(number.to_string()),
        (Value::String(text), Type::Text) => Literal::Text(text.clone()),
        (Value::String(text), _) => Literal::Number(text.clone()),
        (Value::Array(all), Type::Set(of)) => {
            Literal::Set(all.iter().map(|value| literal(value, of)).collect())
        }
        (Value::Array(all), Type::List(of)) => {
            Literal::List(all.iter().map(|value| literal(value, of)).collect())
        }
        (Value::Object(all), Type::Map(key, of)) => {
            let entry = |(name, value): (&String, &Value)| {
                (literal(&Value::String(name.clone()), key), literal(value, of))
            };
            Literal::Map(all.iter().map(entry).collect())
        }
        _ => Literal::Tuple(Vec::new()),
    }
}
