//! Execution of `SELECT` statements.

use std::cmp::Ordering;

use serde_json::{Value, json};
use stormglass_connectors::cassandra::model::replica::LiveRow;

use super::schema::{Column, PartitionKey, Role, RowKey, Schema};
use super::syntax::{Comparison, Relation, Select, Selector};
use super::types::{Datum, Literal, Type};
use super::{Answer, Node, Refused, refuse};

/// Row read from the table. `key` is `None` if the partition has only static columns.
#[derive(Clone, Debug, Default)]
pub(super) struct SelectedRow {
    pub(super) partition: PartitionKey,
    pub(super) key: Option<RowKey>,
    pub(super) row: LiveRow,
    pub(super) static_row: LiveRow,
}

impl SelectedRow {
    pub(super) fn value(&self, column: &Column) -> Option<Datum> {
        match column.role {
            Role::Partition(at) => self.partition.1.get(at).cloned(),
            Role::Clustering(at) => self.key.as_ref()?.get(at).cloned(),
            Role::Static => column.value(&self.static_row),
            Role::Regular => column.value(&self.row),
        }
    }

    /// Returns the given columns as a JSON object.
    pub(super) fn json(&self, columns: &[&Column]) -> Value {
        let value =
            |column: &&Column| (column.name.clone(), column.kind.json(self.value(column).as_ref()));
        Value::Object(columns.iter().map(value).collect())
    }
}

impl Column {
    /// Returns this column's value in a row. An empty collection has no value.
    pub(super) fn value(&self, row: &LiveRow) -> Option<Datum> {
        let cells = row.cells.iter().filter(|((id, _), _)| *id == self.id);
        let mut cells =
            cells.map(|((_, path), cell)| (path, cell.value.as_deref().unwrap_or_default()));
        let elements: Vec<Datum> = match &self.kind {
            Type::List(inner) => cells.map(|(_, value)| inner.decode(value)).collect(),
            Type::Set(inner) => cells.map(|(path, _)| inner.decode(path)).collect(),
            Type::Map(key, inner) => cells
                .map(|(path, value)| Datum::Collection(vec![key.decode(path), inner.decode(value)]))
                .collect(),
            single => return cells.next().map(|(_, value)| single.decode(value)),
        };
        let mut elements = elements;
        if !matches!(self.kind, Type::List(_)) {
            elements.sort();
        }
        (!elements.is_empty()).then_some(Datum::Collection(elements))
    }
}

/// Returns all combinations of values that `=` and `IN` relations allow for `columns`, or `None` if
/// a column has no such relation.
pub(super) fn allowed_keys(
    columns: &[&Column],
    relations: &[Relation],
) -> Result<Option<Vec<Vec<Datum>>>, Refused> {
    let mut all = vec![Vec::new()];
    for column in columns {
        let restricts_column = |relation: &&Relation| {
            relation.columns == [column.name.as_str()]
                && !relation.is_token
                && matches!(relation.comparison, Comparison::Equal | Comparison::In)
        };
        let Some(relation) = relations.iter().find(restricts_column) else { return Ok(None) };
        let mut values = Vec::new();
        for literal in &relation.values {
            match column.kind.value(literal)? {
                Some(value) => values.push(value),
                None => return refuse(format!("null is no value for {}", column.name)),
            }
        }
        values.sort();
        values.dedup();
        let with = |key: Vec<Datum>| {
            values.iter().map(move |value| [key.as_slice(), std::slice::from_ref(value)].concat())
        };
        all = all.into_iter().flat_map(with).collect();
    }
    Ok(Some(all))
}

/// Whether a comparison of two values holds.
pub(super) fn compare(comparison: Comparison, left: &Datum, right: &Datum) -> bool {
    let order = left.cmp(right);
    match comparison {
        Comparison::Equal | Comparison::In => order.is_eq(),
        Comparison::NotEqual => order.is_ne(),
        Comparison::Less => order.is_lt(),
        Comparison::LessOrEqual => order.is_le(),
        Comparison::Greater => order.is_gt(),
        Comparison::GreaterOrEqual => order.is_ge(),
    }
}

impl Schema {
    /// Compares two row keys in clustering order.
    fn order(&self, left: &RowKey, right: &RowKey) -> Ordering {
        let columns = left.iter().zip(right).zip(&self.descending);
        let mut orders = columns.map(
            |((left, right), down)| {
                if *down { right.cmp(left) } else { left.cmp(right) }
            },
        );
        orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }

    /// Returns whether a row satisfies a relation.
    fn holds(&self, relation: &Relation, found: &SelectedRow) -> Result<bool, Refused> {
        if relation.is_token {
            let tokens = relation.values.iter().map(|value| Type::Int(8).value(value));
            let token = Datum::Int(found.partition.0);
            let tokens = tokens.collect::<Result<Vec<_>, _>>()?;
            return Ok(tokens
                .iter()
                .flatten()
                .any(|bound| compare(relation.comparison, &token, bound)));
        }
        let columns = relation.columns.iter().map(|name| self.column(name));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        let values: Option<Vec<Datum>> = columns.iter().map(|column| found.value(column)).collect();
        for literal in &relation.values {
            let parts = match literal {
                Literal::Tuple(parts) if relation.columns.len() > 1 => parts.as_slice(),
                literal => std::slice::from_ref(literal),
            };
            let wanted = columns.iter().zip(parts).map(|(column, part)| column.kind.value(part));
            let wanted: Option<Vec<Datum>> = wanted.collect::<Result<_, _>>()?;
            let Some(wanted) = wanted else { return refuse("a relation with null") };
            let satisfies = |values: &Vec<Datum>| {
                compare(
                    relation.comparison,
                    &Datum::Collection(values.clone()),
                    &Datum::Collection(wanted),
                )
            };
            if values.as_ref().is_some_and(satisfies) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Refuses a query that needs `ALLOW FILTERING`.
    fn check_filtering(&self, select: &Select, has_partition: bool) -> Result<(), Refused> {
        let restricted = |name: &str| {
            select
                .relations
                .iter()
                .find(|relation| relation.columns.iter().any(|column| column == name))
        };
        let mut is_open = !has_partition;
        for column in self.clustering() {
            match restricted(&column.name) {
                Some(_) if is_open => return refuse(format!("{} needs filtering", column.name)),
                Some(relation) => {
                    is_open = !matches!(relation.comparison, Comparison::Equal | Comparison::In)
                }
                None => is_open = true,
            }
        }
        for column in &self.columns {
            let of_partition = matches!(column.role, Role::Partition(_));
            let needs = matches!(column.role, Role::Static | Role::Regular)
                || of_partition && !has_partition;
            if restricted(&column.name).is_some_and(|relation| needs && !relation.is_token) {
                return refuse(format!("{} needs filtering", column.name));
            }
        }
        Ok(())
    }

    /// Returns whether the query asks for the reverse of the clustering order.
    fn is_reversed(&self, select: &Select, has_partition: bool) -> Result<bool, Refused> {
        if select.order.is_empty() {
            return Ok(false);
        }
        let key = self.clustering();
        let mut reversed = Vec::new();
        for (at, (name, down)) in select.order.iter().enumerate() {
            if key.get(at).is_none_or(|column| column.name != *name) {
                return refuse(format!("rows have no order by {name}"));
            }
            reversed.push(*down != self.descending[at]);
        }
        if !has_partition || reversed.iter().any(|other| *other != reversed[0]) {
            return refuse("rows have no such order");
        }
        Ok(reversed[0])
    }
}

impl Node {
    pub(super) fn select(&self, select: &Select) -> Result<Answer, Refused> {
        let schema = &self.schema;
        let keys = allowed_keys(&schema.partition(), &select.relations)?;
        let has_partition = keys.is_some();
        if !select.allows_filtering {
            schema.check_filtering(select, has_partition)?;
        }
        let is_reversed = schema.is_reversed(select, has_partition)?;
        let partitions: Vec<PartitionKey> = match keys {
            Some(keys) => keys.into_iter().map(|key| schema.partition_key(key)).collect(),
            None => self.table.partitions().cloned().collect(),
        };
        let of_rows = |relation: &&Relation| {
            relation.columns.iter().any(|name| {
                schema
                    .column(name)
                    .is_ok_and(|column| matches!(column.role, Role::Clustering(_) | Role::Regular))
            })
        };
        let selects_rows = select.relations.iter().any(|relation| of_rows(&relation));
        let mut all = Vec::new();
        for partition in partitions {
            let live = self.table.read(&partition, self.second());
            let fixed = live.static_row.clone().unwrap_or_default();
            let with = |key, row| SelectedRow {
                partition: partition.clone(),
                key,
                row,
                static_row: fixed.clone(),
            };
            let mut rows: Vec<SelectedRow> =
                live.rows.into_iter().map(|(key, row)| with(Some(key), row)).collect();
            rows.sort_by(|a, b| match (&a.key, &b.key) {
                (Some(a), Some(b)) => schema.order(a, b),
                _ => Ordering::Equal,
            });
            if is_reversed {
                rows.reverse();
            }
            if rows.is_empty() && live.static_row.is_some() && !selects_rows {
                rows.push(with(None, LiveRow::default()));
            }
            let mut kept = Vec::new();
            for row in rows {
                let holds = select.relations.iter().map(|relation| schema.holds(relation, &row));
                if holds.collect::<Result<Vec<_>, _>>()?.into_iter().all(|holds| holds) {
                    kept.push(row);
                }
            }
            let limit = if select.distinct { Some(1) } else { select.per_partition_limit };
            kept.truncate(limit.unwrap_or(usize::MAX));
            all.extend(kept);
        }
        if !select.order.is_empty() {
            all.sort_by(|a, b| match (&a.key, &b.key) {
                (Some(a), Some(b)) if is_reversed => schema.order(b, a),
                (Some(a), Some(b)) => schema.order(a, b),
                _ => Ordering::Equal,
            });
        }
        self.answer(select, all)
    }

    fn answer(&self, select: &Select, mut rows: Vec<SelectedRow>) -> Result<Answer, Refused> {
        let limit = select.limit.unwrap_or(usize::MAX);
        if select.items.is_empty() {
            let columns: Vec<&Column> = self.schema.columns.iter().collect();
            return Ok(rows.iter().take(limit).map(|row| row.json(&columns)).collect());
        }
        let aggregates = |item: &Selector| match item {
            Selector::Column(_) => false,
            Selector::Count => true,
            Selector::Function(name, _) => {
                ["count", "sum", "avg", "min", "max"].contains(&name.as_str())
            }
        };
        if select.items.iter().any(|(item, _)| aggregates(item)) {
            let mut answer = json!({});
            for (item, name) in &select.items {
                answer[name] = if aggregates(item) {
                    self.aggregate(item, &rows)?
                } else {
                    let first = rows.first().cloned().unwrap_or_default();
                    self.item(item, &first)?
                };
            }
            return Ok(vec![answer]);
        }
        rows.truncate(limit);
        let mut answer = Vec::new();
        for row in &rows {
            let mut result_row = json!({});
            for (item, name) in &select.items {
                if let Selector::Column(column) = item
                    && select.distinct
                    && matches!(
                        self.schema.column(column)?.role,
                        Role::Clustering(_) | Role::Regular
                    )
                {
                    return refuse("DISTINCT is for partitions");
                }
                result_row[name] = self.item(item, row)?;
            }
            answer.push(result_row);
        }
        Ok(answer)
    }

    fn item(&self, item: &Selector, row: &SelectedRow) -> Result<Value, Refused> {
        let (function, arguments) = match item {
            Selector::Column(name) => {
                return Ok(row.json(&[self.schema.column(name)?])[name].clone());
            }
            Selector::Function(function, arguments) => (function.as_str(), arguments),
            Selector::Count => return refuse("count is an aggregate"),
        };
        if function == "token" {
            return Ok(json!(row.partition.0));
        }
        let Some(name) = arguments.first() else { return refuse("an argument is missing") };
        let column = self.schema.column(name)?;
        if !matches!(column.role, Role::Static | Role::Regular) {
            return refuse(format!("{name} has no time"));
        }
        let source_row = if column.role == Role::Static { &row.static_row } else { &row.row };
        let written = source_row.cells.get(&(column.id, Vec::new())).map(|cell| cell.written);
        match function {
            "writetime" => Ok(json!(written.map(|written| written.timestamp))),
            "ttl" => {
                let expires = written.and_then(|written| written.expires);
                Ok(json!(expires.map(|expires| expires - self.second())))
            }
            _ => refuse(format!("unknown function {function}")),
        }
    }

    fn aggregate(&self, item: &Selector, rows: &[SelectedRow]) -> Result<Value, Refused> {
        let Selector::Function(function, arguments) = item else { return Ok(json!(rows.len())) };
        let Some(name) = arguments.first() else { return refuse("an argument is missing") };
        let column = self.schema.column(name)?;
        let mut values: Vec<Datum> = rows.iter().filter_map(|row| row.value(column)).collect();
        let count = values.len() as i64;
        let mut result = match function.as_str() {
            "count" => return Ok(json!(count)),
            "min" => values.into_iter().min(),
            "max" => values.into_iter().max(),
            _ => {
                let zero = column.kind.value(&Literal::Number("0".into()))?;
                values.extend(zero);
                let sum = values.into_iter().reduce(|sum, value| match (sum, value) {
                    (Datum::Int(a), Datum::Int(b)) => Datum::Int(a.wrapping_add(b)),
                    (Datum::Double(a), Datum::Double(b)) => Datum::Double(a + b),
                    (sum, _) => sum,
                });
                match sum {
                    Some(Datum::Int(sum)) if function == "avg" => {
                        Some(Datum::Int(sum / count.max(1)))
                    }
                    Some(Datum::Double(sum)) if function == "avg" => {
                        Some(Datum::Double(sum / count.max(1) as f64))
                    }
                    sum => sum,
                }
            }
        };
        // A sum has the type of its column, and wraps at that type's width.
        result = result.map(|value| column.kind.decode(&column.kind.encode(&value)));
        Ok(column.kind.json(result.as_ref()))
    }
}
