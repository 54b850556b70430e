//! The definition of a table.

use stormglass_connectors::cassandra::model::change::TableColumn;

use super::syntax::Parser;
use super::types::{Datum, Type, token};
use super::{Refused, refuse};

/// Token and column values of a partition key.
pub(super) type PartitionKey = (i64, Vec<Datum>);
/// Clustering key of a row. A prefix sorts before its extensions.
pub(super) type RowKey = Vec<Datum>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Role {
    /// The n-th column of the partition key.
    Partition(usize),
    /// The n-th clustering column.
    Clustering(usize),
    Static,
    Regular,
}

#[derive(Clone, Debug)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) kind: Type,
    pub(super) role: Role,
    pub(super) id: TableColumn,
}

#[derive(Clone, Debug)]
pub(super) struct Schema {
    pub(super) columns: Vec<Column>,
    /// For each clustering column, whether its order is descending.
    pub(super) descending: Vec<bool>,
    pub(super) default_ttl: i64,
    /// Columns that were dropped.
    dropped: Vec<Column>,
}

impl Schema {
    /// Parses a definition such as `t (k int PRIMARY KEY, v text)`.
    pub(super) fn read(parser: &mut Parser) -> Result<Schema, Refused> {
        let (mut columns, mut partition, mut clustering) = (Vec::new(), Vec::new(), Vec::new());
        parser.name()?;
        parser.expect("(")?;
        loop {
            if parser.eat("primary") {
                parser.expect("key")?;
                parser.expect("(")?;
                if parser.eat("(") {
                    partition = parser.names(")")?;
                } else {
                    partition.push(parser.name()?);
                }
                if parser.eat(",") {
                    clustering = parser.names(")")?;
                } else {
                    parser.expect(")")?;
                }
            } else {
                let (name, kind) = (parser.name()?, parser.cql_type()?);
                let role = if parser.eat("static") { Role::Static } else { Role::Regular };
                if parser.eat("primary") {
                    parser.expect("key")?;
                    partition.push(name.clone());
                }
                let id = TableColumn(columns.len() as u16);
                columns.push(Column { name, kind, role, id });
            }
            if !parser.eat(",") {
                break;
            }
        }
        parser.expect(")")?;
        for column in &mut columns {
            let at = |names: &[String]| names.iter().position(|name| *name == column.name);
            if let Some(at) = at(&partition) {
                column.role = Role::Partition(at);
            } else if let Some(at) = at(&clustering) {
                column.role = Role::Clustering(at);
            }
        }
        let (mut descending, mut default_ttl) = (vec![false; clustering.len()], 0);
        while parser.eat("with") || parser.eat("and") {
            if parser.eat("clustering") {
                for word in ["order", "by", "("] {
                    parser.expect(word)?;
                }
                loop {
                    let name = parser.name()?;
                    let at = clustering.iter().position(|column| *column == name);
                    let is_down = !parser.eat("asc") && parser.eat("desc");
                    descending[at.ok_or(Refused(format!("{name} is not clustering")))?] = is_down;
                    if !parser.eat(",") {
                        break;
                    }
                }
                parser.expect(")")?;
            } else {
                let name = parser.name()?;
                parser.expect("=")?;
                let value = parser.number()?;
                if name == "default_time_to_live" {
                    default_ttl = value;
                }
            }
        }
        Ok(Schema { columns, descending, default_ttl, dropped: Vec::new() })
    }

    pub(super) fn column(&self, name: &str) -> Result<&Column, Refused> {
        let found = self.columns.iter().find(|column| column.name == name);
        found.ok_or_else(|| Refused(format!("there is no column {name}")))
    }

    /// Returns the partition key columns, in order.
    pub(super) fn partition(&self) -> Vec<&Column> {
        self.key(|role| if let Role::Partition(at) = role { Some(at) } else { None })
    }

    /// Returns the clustering columns, in order.
    pub(super) fn clustering(&self) -> Vec<&Column> {
        self.key(|role| if let Role::Clustering(at) = role { Some(at) } else { None })
    }

    fn key(&self, place: impl Fn(Role) -> Option<usize>) -> Vec<&Column> {
        let mut key: Vec<&Column> =
            self.columns.iter().filter(|column| place(column.role).is_some()).collect();
        key.sort_by_key(|column| place(column.role));
        key
    }

    /// Returns whether this is a counter table, in which all non-key columns are counters.
    pub(super) fn is_counter_table(&self) -> bool {
        self.columns.iter().any(|column| column.kind == Type::Counter)
    }

    /// Computes the token of a partition key.
    pub(super) fn partition_key(&self, key: Vec<Datum>) -> PartitionKey {
        let parts = self.partition().into_iter().zip(&key);
        let parts: Vec<Vec<u8>> = parts.map(|(column, value)| column.kind.encode(value)).collect();
        if let [only] = parts.as_slice() {
            return (token(only), key);
        }
        let mut bytes = Vec::new();
        for part in parts {
            bytes.extend((part.len() as u16).to_be_bytes());
            bytes.extend(part);
            bytes.push(0);
        }
        (token(&bytes), key)
    }

    /// Drops a column and returns its id.
    pub(super) fn drop(&mut self, name: &str) -> Result<TableColumn, Refused> {
        let column = self.column(name)?.clone();
        if !matches!(column.role, Role::Static | Role::Regular) {
            return refuse(format!("{name} is part of the primary key"));
        }
        self.columns.retain(|column| column.name != name);
        self.dropped.push(column.clone());
        Ok(column.id)
    }

    /// Adds a column. A previously dropped column gets its old id back, and must have its old type.
    pub(super) fn add(&mut self, name: &str, kind: Type) -> Result<(), Refused> {
        if self.column(name).is_ok() || self.is_counter_table() != (kind == Type::Counter) {
            return refuse(format!("{name} cannot be added"));
        }
        let before = self.dropped.iter().rev().find(|column| column.name == name);
        if before.is_some_and(|before| before.kind != kind) {
            return refuse(format!("{name} had another type"));
        }
        let id = TableColumn((self.columns.len() + self.dropped.len()) as u16);
        let (name, id) = (name.to_string(), before.map_or(id, |before| before.id));
        self.columns.push(Column { name, kind, role: Role::Regular, id });
        Ok(())
    }
}
