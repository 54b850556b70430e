//! Execution of `INSERT`, `UPDATE`, `DELETE` and `BATCH` statements.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use serde_json::{Value, json};
use stormglass_connectors::cassandra::model::cell::WriteTime;
use stormglass_connectors::cassandra::model::change::TableChange;
use stormglass_connectors::cassandra::model::replica::LivePartition;

use super::reads::{SelectedRow, allowed_keys, compare};
use super::schema::{Column, PartitionKey, Role, RowKey};
use super::syntax::{Batch, Change, Comparison, Condition, Relation, Write, WriteKind};
use super::types::{Datum, Literal, Type};
use super::{Answer, Node, Refused, refuse};

/// Cell path and encoded value of a collection element.
type Element = (Vec<u8>, Vec<u8>);

/// Cassandra's maximum time to live in seconds (twenty years).
const MAX_TTL: i64 = 630_720_000;

/// Rows of a partition that a statement addresses.
enum Rows {
    /// No clustering restriction: the statement addresses static columns or the whole partition.
    All,
    Keys(Vec<RowKey>),
    Range(Bound<RowKey>, Bound<RowKey>),
}

struct ValidatedWrite<'a> {
    partitions: Vec<PartitionKey>,
    rows: Rows,
    changes: Vec<(Column, Change)>,
    write_time: WriteTime,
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
        let has_counters = self.schema.is_counter_table();
        if has_counters && kind.is_empty() || !has_counters && kind == "counter" {
            return refuse("counters have batches of their own");
        }
        let batch_timestamp = batch.and_then(|batch| batch.timestamp);
        let is_conditional = writes.iter().any(|write| write.condition != Condition::None);
        let has_timestamp =
            batch_timestamp.is_some() || writes.iter().any(|write| write.timestamp.is_some());
        if has_timestamp && (is_conditional || has_counters) {
            return refuse("the timestamp is the node's");
        }
        if batch_timestamp.is_some() && writes.iter().any(|write| write.timestamp.is_some()) {
            return refuse("the batch has a timestamp");
        }
        let checked = writes.iter().map(|write| self.validate_write(write, batch_timestamp));
        let checked = checked.collect::<Result<Vec<_>, _>>()?;
        let mut changes: BTreeMap<PartitionKey, Vec<TableChange<RowKey>>> = BTreeMap::new();
        for write in &checked {
            for partition in &write.partitions {
                let new = self.partition_changes(write, partition)?;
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

    fn validate_write<'a>(
        &self,
        write: &'a Write,
        batch_timestamp: Option<i64>,
    ) -> Result<ValidatedWrite<'a>, Refused> {
        let (mut relations, mut changes) = (write.relations.clone(), Vec::new());
        let mut assignments = write.changes.clone();
        if let Some((row, default_unset)) = &write.json {
            for column in &self.schema.columns {
                match row.get(&column.name) {
                    Some(value) => assignments
                        .push((column.name.clone(), Change::Set(literal(value, &column.kind)))),
                    None if *default_unset => {}
                    None => assignments.push((column.name.clone(), Change::Set(Literal::Null))),
                }
            }
        }
        for (name, change) in assignments {
            let column = self.schema.column(&name)?;
            match (column.role, change) {
                (Role::Static | Role::Regular, change) => changes.push((column.clone(), change)),
                (_, Change::Set(value)) if write.kind == WriteKind::Insert => {
                    relations.push(Relation {
                        columns: vec![name],
                        is_token: false,
                        comparison: Comparison::Equal,
                        values: vec![value],
                    });
                }
                _ => return refuse(format!("{name} is part of the primary key")),
            }
        }
        let Some(keys) = allowed_keys(&self.schema.partition(), &relations)? else {
            return refuse("the partition is not known");
        };
        if keys.iter().flatten().any(|part| *part == Datum::Text(String::new())) {
            return refuse("a key is empty");
        }
        let rows = self.select_rows(&relations)?;
        let sets_rows = changes.iter().any(|(column, _)| column.role == Role::Regular);
        let only_static = !changes.is_empty() && !sets_rows;
        let is_valid_target = match (&rows, write.kind) {
            (Rows::Keys(_), WriteKind::Insert) => true,
            (Rows::Keys(_), _) => !only_static || self.schema.clustering().is_empty(),
            (Rows::All, WriteKind::Delete) => !sets_rows,
            (Rows::All, _) => only_static,
            (Rows::Range(..), kind) => kind == WriteKind::Delete && changes.is_empty(),
        };
        if !is_valid_target {
            return refuse("the rows are not known");
        }
        if write.condition != Condition::None {
            let tests_regular = match &write.condition {
                Condition::Columns(all) => all.iter().any(|(name, ..)| {
                    self.schema.column(name).is_ok_and(|column| column.role == Role::Regular)
                }),
                _ => false,
            };
            let is_single_row = match &rows {
                Rows::Keys(keys) => keys.len() == 1,
                Rows::All => !tests_regular,
                Rows::Range(..) => false,
            };
            if !is_single_row || keys.len() > 1 || self.schema.is_counter_table() {
                return refuse("a condition is about one row without counters");
            }
        }
        let ttl = match (write.ttl, write.kind) {
            (Some(_), WriteKind::Delete) => return refuse("a deletion lasts"),
            (None, WriteKind::Delete) => 0,
            (ttl, _) => ttl.unwrap_or(self.schema.default_ttl),
        };
        if !(0..=MAX_TTL).contains(&ttl) || self.schema.is_counter_table() && ttl != 0 {
            return refuse("no such time to live");
        }
        if self.schema.is_counter_table() && write.kind == WriteKind::Insert {
            return refuse("counters are only updated");
        }
        let timestamp = write.timestamp.or(batch_timestamp).unwrap_or(self.now);
        let expires = (ttl > 0).then(|| self.second() + ttl);
        let partitions = keys.into_iter().map(|key| self.schema.partition_key(key)).collect();
        let written = WriteTime { timestamp, expires };
        Ok(ValidatedWrite { partitions, rows, changes, write_time: written, write })
    }

    /// Resolves the restrictions on clustering columns to the rows that they select.
    fn select_rows(&self, relations: &[Relation]) -> Result<Rows, Refused> {
        let key = self.schema.clustering();
        let is_clustering = |relation: &&Relation| {
            relation.columns.iter().any(|name| key.iter().any(|column| column.name == *name))
        };
        let restrictions: Vec<&Relation> = relations.iter().filter(is_clustering).collect();
        let max_relations = self.schema.partition().len() + restrictions.len();
        if relations.iter().any(|relation| relation.is_token || relation.columns.len() > 1)
            || relations.len() > max_relations
        {
            return refuse("a relation is of no use here");
        }
        if let Some(keys) = allowed_keys(&key, relations)? {
            return Ok(Rows::Keys(keys));
        }
        if restrictions.is_empty() {
            return Ok(Rows::All);
        }
        // Range of rows: a prefix of the clustering key is fixed, and the next column is bounded.
        let is_equal = |column: &&Column| {
            restrictions.iter().any(|relation| {
                relation.columns[0] == column.name && relation.comparison == Comparison::Equal
            })
        };
        let fixed = key.iter().take_while(|column| is_equal(column)).count();
        let prefix = allowed_keys(&key[..fixed], relations)?.unwrap_or_default().remove(0);
        let with_prefix = |more: &[Datum]| [prefix.as_slice(), more].concat();
        let mut range =
            (Bound::Included(with_prefix(&[])), Bound::Included(with_prefix(&[Datum::Max])));
        for relation in restrictions
            .iter()
            .filter(|relation| key[..fixed].iter().all(|c| c.name != relation.columns[0]))
        {
            let Some(value) = key[fixed].kind.value(&relation.values[0])? else {
                return refuse("a range with null");
            };
            if relation.columns[0] != key[fixed].name {
                return refuse("a column before is not known");
            }
            let (first, last) =
                (with_prefix(std::slice::from_ref(&value)), with_prefix(&[value, Datum::Max]));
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

    /// Translates a statement into table changes for one of its partitions.
    fn partition_changes(
        &mut self,
        statement: &ValidatedWrite<'_>,
        partition: &PartitionKey,
    ) -> Result<Vec<TableChange<RowKey>>, Refused> {
        let (mut changes, timestamp) = (Vec::new(), statement.write_time.timestamp);
        let deletes_rows =
            statement.write.kind == WriteKind::Delete && statement.changes.is_empty();
        let keys = match &statement.rows {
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
                changes.push(TableChange::DeleteRows { from, to, timestamp });
            } else if statement.write.kind == WriteKind::Insert {
                changes
                    .push(TableChange::Insert { row: row.clone(), written: statement.write_time });
            }
        }
        for (column, change) in &statement.changes {
            if column.role == Role::Static {
                changes.extend(self.column_changes(
                    column,
                    change,
                    None,
                    partition,
                    statement.write_time,
                )?);
                continue;
            }
            for row in keys {
                let row = Some(row.clone());
                changes.extend(self.column_changes(
                    column,
                    change,
                    row,
                    partition,
                    statement.write_time,
                )?);
            }
        }
        Ok(changes)
    }

    /// Translates the modification of one column into table changes. `row` is `None` for a static
    /// column.
    fn column_changes(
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
            return Ok(vec![TableChange::Add { row, column: id, shard: 0, number, timestamp }]);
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
        let mut changes = Vec::new();
        match change {
            Change::Delete => changes.push(delete(timestamp)),
            Change::Set(value) => {
                changes.push(delete(timestamp - 1));
                let elements = self.encode_elements(column, value, false)?;
                changes.extend(elements.into_iter().map(|(path, value)| set(path, Some(value))));
            }
            Change::Plus(value) | Change::Prepend(value) => {
                let prepend = matches!(change, Change::Prepend(_));
                if prepend && !matches!(column.kind, Type::List(_)) {
                    return refuse("only lists have a beginning");
                }
                let elements = self.encode_elements(column, value, prepend)?;
                changes.extend(elements.into_iter().map(|(path, value)| set(path, Some(value))));
            }
            Change::Minus(value) => {
                let paths = match &column.kind {
                    Type::List(_) => {
                        let removed = self.encode_elements(column, value, false)?;
                        let old = self.stored_list(column, row.as_ref(), partition);
                        let is_removed =
                            |old: &(Vec<u8>, Vec<u8>)| removed.iter().any(|cell| cell.1 == old.1);
                        old.into_iter().filter(is_removed).map(|(path, _)| path).collect()
                    }
                    Type::Map(key, _) => match Type::Set(key.clone()).value(value)? {
                        Some(Datum::Collection(keys)) => {
                            keys.iter().map(|value| key.encode(value)).collect()
                        }
                        _ => Vec::new(),
                    },
                    _ => self
                        .encode_elements(column, value, false)?
                        .into_iter()
                        .map(|cell| cell.0)
                        .collect(),
                };
                changes.extend(paths.into_iter().map(|path| set(path, None)));
            }
            Change::SetAt(index, _) | Change::DeleteAt(index) => {
                let (path, value_type) = match &column.kind {
                    Type::Map(key, inner) => (key.value(index)?.map(|at| key.encode(&at)), inner),
                    Type::Set(inner) => (inner.value(index)?.map(|at| inner.encode(&at)), inner),
                    Type::List(inner) => {
                        let old = self.stored_list(column, row.as_ref(), partition);
                        let at = match Type::Int(4).value(index)? {
                            Some(Datum::Int(at)) => usize::try_from(at).ok(),
                            _ => None,
                        };
                        (at.and_then(|at| Some(old.get(at)?.0.clone())), inner)
                    }
                    _ => return refuse(format!("{} has no elements", column.name)),
                };
                let Some(path) = path else { return refuse("there is no such element") };
                let value = match change {
                    Change::SetAt(_, value) => {
                        value_type.value(value)?.map(|value| value_type.encode(&value))
                    }
                    _ => None,
                };
                changes.push(set(path, value));
            }
        }
        Ok(changes)
    }

    /// Encodes the elements of a collection literal with their cell paths. List elements get fresh
    /// paths that sort after all existing ones, or before them if `prepend` is set.
    fn encode_elements(
        &mut self,
        column: &Column,
        literal: &Literal,
        prepend: bool,
    ) -> Result<Vec<Element>, Refused> {
        let Some(Datum::Collection(elements)) = column.kind.value(literal)? else {
            return Ok(Vec::new());
        };
        let first = self.elements + 1;
        self.elements += elements.len() as i64;
        let list_path = |at: usize| {
            let at = if prepend { at as i64 - self.elements } else { first + at as i64 };
            (at ^ i64::MIN).to_be_bytes().to_vec()
        };
        let element = |(at, element): (usize, &Datum)| match (&column.kind, element) {
            (Type::Map(key, inner), Datum::Collection(entry)) => {
                (key.encode(&entry[0]), inner.encode(&entry[1]))
            }
            (Type::List(inner), element) => (list_path(at), inner.encode(element)),
            (Type::Set(inner), element) => (inner.encode(element), Vec::new()),
            _ => (Vec::new(), Vec::new()),
        };
        Ok(elements.iter().enumerate().map(element).collect())
    }

    /// Returns the stored elements of a list with their cell paths.
    fn stored_list(
        &self,
        column: &Column,
        row: Option<&RowKey>,
        partition: &PartitionKey,
    ) -> Vec<(Vec<u8>, Vec<u8>)> {
        let live = self.table.read(partition, self.second());
        let row = row.map_or(live.static_row.as_ref(), |row| live.rows.get(row));
        let cells =
            row.into_iter().flat_map(|row| &row.cells).filter(|((id, _), _)| *id == column.id);
        cells
            .map(|((_, path), cell)| {
                (path.clone(), cell.value.as_deref().unwrap_or_default().to_vec())
            })
            .collect()
    }

    /// Applies the changes if all conditions hold (a lightweight transaction). Otherwise returns
    /// the conflicting rows.
    fn write_if(
        &mut self,
        checked: &[ValidatedWrite<'_>],
        is_batch: bool,
        partition: PartitionKey,
        changes: Vec<TableChange<RowKey>>,
    ) -> Result<Answer, Refused> {
        let mut conditions: Vec<(Option<RowKey>, &Condition)> = Vec::new();
        for statement in
            checked.iter().filter(|statement| statement.write.condition != Condition::None)
        {
            let row = match &statement.rows {
                Rows::Keys(keys) => keys.first().cloned(),
                _ => None,
            };
            let kind = |condition: &Condition| std::mem::discriminant(condition);
            let condition = &statement.write.condition;
            if conditions
                .iter()
                .any(|(written, other)| *written == row && kind(other) != kind(condition))
            {
                return refuse("two kinds of conditions for one row");
            }
            conditions.push((row, condition));
        }
        let now = self.second();
        let live = self.table.read(&partition, now);
        let mut holds = true;
        for (row, condition) in &conditions {
            holds &= self.holds(condition, &find_row(&partition, row.as_ref(), &live))?;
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
        if rows.is_empty() && live.static_row.is_some() {
            rows.push(None);
        }
        let mut answer: Answer = Vec::new();
        for row in rows {
            let mut row_json = find_row(&partition, row.as_ref(), &live).json(&columns);
            row_json["applied"] = json!(false);
            answer.push(row_json);
        }
        if answer.is_empty() {
            answer.push(json!({"applied": false}));
        }
        Ok(answer)
    }

    /// Whether a condition holds for a row. Missing values count as null.
    fn holds(&self, condition: &Condition, row: &SelectedRow) -> Result<bool, Refused> {
        let comparisons = match condition {
            Condition::None => return Ok(true),
            Condition::Exists => return Ok(row.key.is_some()),
            Condition::NotExists => return Ok(row.key.is_none()),
            Condition::Columns(all) => all,
        };
        let mut holds = true;
        for (name, element, comparison, wanted) in comparisons {
            let column = self.schema.column(name)?;
            let (mut value, mut kind) = (row.value(column), &column.kind);
            if let Some(element) = element {
                let elements = match value {
                    Some(Datum::Collection(elements)) => elements,
                    _ => Vec::new(),
                };
                (value, kind) = match kind {
                    Type::Map(key, inner) => {
                        let key = key.value(element)?;
                        let found = elements.into_iter().find_map(|entry| match entry {
                            Datum::Collection(entry) if entry.first() == key.as_ref() => {
                                entry.last().cloned()
                            }
                            _ => None,
                        });
                        (found, &**inner)
                    }
                    Type::List(inner) => match Type::Int(4).value(element)? {
                        Some(Datum::Int(at)) => (elements.get(at as usize).cloned(), &**inner),
                        _ => return refuse("null is no place"),
                    },
                    _ => return refuse(format!("{name} has no elements")),
                };
            }
            let mut any = false;
            for wanted in wanted {
                let wanted = kind.value(wanted)?;
                let wanted = wanted.filter(|value| {
                    !kind.is_collection() || *value != Datum::Collection(Vec::new())
                });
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

/// Looks up a row. If the row does not exist, the result has only the partition's static columns.
fn find_row(
    partition: &PartitionKey,
    row: Option<&RowKey>,
    live: &LivePartition<RowKey>,
) -> SelectedRow {
    let key = row.filter(|row| live.rows.contains_key(*row)).cloned();
    SelectedRow {
        partition: partition.clone(),
        row: key.as_ref().map(|key| live.rows[key].clone()).unwrap_or_default(),
        key,
        static_row: live.static_row.clone().unwrap_or_default(),
    }
}

/// Converts a JSON value to a literal of the given type.
fn literal(value: &Value, kind: &Type) -> Literal {
    match (value, kind) {
        (value, Type::Frozen(inner)) => literal(value, inner),
        (Value::Null, _) => Literal::Null,
        (Value::Bool(value), _) => Literal::Boolean(*value),
        (Value::Number(number), _) => Literal::Number(number.to_string()),
        (Value::String(text), Type::Text) => Literal::Text(text.clone()),
        (Value::String(text), _) => Literal::Number(text.clone()),
        (Value::Array(all), Type::Set(inner)) => {
            Literal::Set(all.iter().map(|value| literal(value, inner)).collect())
        }
        (Value::Array(all), Type::List(inner)) => {
            Literal::List(all.iter().map(|value| literal(value, inner)).collect())
        }
        (Value::Object(all), Type::Map(key, inner)) => {
            let entry = |(name, value): (&String, &Value)| {
                (literal(&Value::String(name.clone()), key), literal(value, inner))
            };
            Literal::Map(all.iter().map(entry).collect())
        }
        _ => Literal::Tuple(Vec::new()),
    }
}
