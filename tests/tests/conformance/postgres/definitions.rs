//! DDL statements for tables and publications.

use std::sync::Arc;

use stormglass_api::value::Value;
use stormglass_connectors::postgres::model::publication::{
    ChangeKind, Publication, PublishedTable, RowFilter,
};
use stormglass_connectors::postgres::model::rows::DatabaseTransaction;
use stormglass_connectors::postgres::model::table::{
    ColumnSchema, ColumnStorage, ForeignKey, GeneratedColumn, ReferentialAction, ReplicaIdentity,
    TableId, TableSchema,
};

use super::expression::{Expression, SqlType, cast, holds};
use super::session::Server;
use super::syntax::{Parser, Token};
use super::{Failure, refused, unknown};

/// Table metadata that the engine's schema does not hold.
#[derive(Clone, Default)]
pub(super) struct TableMetadata {
    pub(super) columns: Vec<String>,
    pub(super) types: Vec<SqlType>,
    pub(super) defaults: Vec<Expression>,
    pub(super) generated: Vec<Option<Expression>>,
    /// Last value generated for a serial or identity column.
    pub(super) last_serial: i64,
    pub(super) checks: Vec<Expression>,
    /// Names of the unique keys.
    key_names: Vec<String>,
    /// Expressions that determine the partition of a row.
    pub(super) partition_key: Vec<Expression>,
    pub(super) bound: Bound,
}

/// Partition bound: the keys that belong to a partition.
#[derive(Clone, Default)]
pub(super) enum Bound {
    /// Keys that belong to no other partition.
    #[default]
    Default,
    List(Vec<Value>),
    /// Keys from the lower bound (inclusive) to the upper bound (exclusive). `None` is unbounded.
    Range(Vec<Option<Value>>, Vec<Option<Value>>),
}

/// Returns the default expression of a serial or identity column.
pub(super) fn nextval() -> Expression {
    Expression::Call("nextval".into(), Vec::new())
}

impl TableMetadata {
    pub(super) fn column(&self, name: &str) -> Result<usize, Failure> {
        let at = self.columns.iter().position(|own| own == name);
        at.ok_or_else(|| Failure::Refused(format!("there is no column {name}")))
    }

    fn parse_columns(&self, parser: &mut Parser) -> Result<Vec<usize>, Failure> {
        parser.paren_list(|parser| self.column(&parser.name()?))
    }

    /// Returns the index of the unique key with this name.
    pub(super) fn named_key(&self, name: &str) -> Result<usize, Failure> {
        let at = self.key_names.iter().position(|own| own == name);
        at.ok_or_else(|| Failure::Refused(format!("there is no unique key {name}")))
    }

    /// Returns the index of the unique key with these columns.
    pub(super) fn key(&self, table: &TableSchema, columns: &[usize]) -> Result<usize, Failure> {
        let is_same = |key: &Vec<usize>| {
            key.len() == columns.len() && columns.iter().all(|column| key.contains(column))
        };
        let at = table.unique_keys.iter().position(is_same);
        at.ok_or_else(|| Failure::Refused("there is no such unique key".into()))
    }
}

fn add_key(
    table: &mut TableSchema,
    details: &mut TableMetadata,
    name: Option<String>,
    key: Vec<usize>,
) {
    let columns: Vec<&str> = key.iter().map(|at| details.columns[*at].as_str()).collect();
    let name = name.unwrap_or_else(|| format!("{}_{}_key", table.name, columns.join("_")));
    details.key_names.push(name);
    table.unique_keys.push(key);
}

fn add_primary_key(
    table: &mut TableSchema,
    details: &mut TableMetadata,
    name: Option<String>,
    key: Vec<usize>,
) {
    let name = name.unwrap_or_else(|| format!("{}_pkey", table.name));
    key.iter().for_each(|at| table.columns[*at].is_required = true);
    table.primary_key = Some(table.unique_keys.len());
    add_key(table, details, Some(name), key);
}

fn storage(parser: &mut Parser) -> Result<ColumnStorage, Failure> {
    Ok(match parser.name()?.as_str() {
        "external" => ColumnStorage::External,
        "extended" | "default" => ColumnStorage::Compressed,
        _ => ColumnStorage::Inline,
    })
}

impl Server {
    /// Parses a table name and looks up the table.
    pub(super) fn table(&self, parser: &mut Parser) -> Result<TableId, Failure> {
        let (namespace, name) = parser.table()?;
        let mut all = self.database.schema().tables.iter();
        let found = all.find(|(_, table)| table.namespace == namespace && table.name == name);
        found.map_or(refused(format!("there is no table {name}")), |(id, _)| Ok(*id))
    }

    fn define(
        &mut self,
        txn: DatabaseTransaction,
        id: TableId,
        mut table: TableSchema,
        details: TableMetadata,
    ) -> Result<(), Failure> {
        for ((column, ty), default) in
            table.columns.iter_mut().zip(&details.types).zip(&details.defaults)
        {
            let zero = if matches!(ty, SqlType::Text | SqlType::Char(_)) { "" } else { "0" };
            column.zero = cast(zero.into(), *ty)?;
            column.default =
                default.evaluate(&[]).and_then(|value| cast(value, *ty)).unwrap_or(Value::Null);
        }
        self.details.insert(id, details);
        Ok(self.database.change_schema(Some(txn), |schema| {
            schema.tables.insert(id, table);
        })?)
    }

    pub(super) fn create(
        &mut self,
        txn: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        parser.eat_any(&["global", "local"]);
        let kind = parser.eat_any(&["unlogged", "temporary", "temp"]);
        if parser.eat("table") {
            return self.create_table(txn, kind.is_some(), parser);
        }
        if parser.eat("publication") {
            let name = parser.name()?;
            let mut publication = Publication::default();
            if parser.eat("for") {
                self.add_published(&mut publication, parser)?;
            }
            if parser.eat("with") {
                options(&mut publication, parser)?;
            }
            return Ok(self.database.change_schema(Some(txn), |schema| {
                schema.publications.insert(name.into(), publication);
            })?);
        }
        let is_unique = parser.eat("unique");
        if parser.eat("index") {
            parser.eat("concurrently");
            parser.eat("if not exists");
            let name = if parser.is_next("on") { None } else { Some(parser.name()?) };
            parser.expect("on")?;
            let id = self.table(parser)?;
            let mut details = self.details[&id].clone();
            if parser.eat("using") {
                parser.name()?;
            }
            if is_unique
                && let Ok(key) = details.parse_columns(parser)
                && !parser.is_next("where")
            {
                let mut table = self.database.schema().tables[&id].clone();
                add_key(&mut table, &mut details, name, key);
                return self.define(txn, id, table, details);
            }
            return Ok(());
        }
        let ignored = [
            "schema",
            "sequence",
            "view",
            "materialized view",
            "extension",
            "statistics",
            "type",
            "domain",
            "role",
            "user",
        ];
        if parser.eat_any(&ignored).is_some() {
            return Ok(());
        }
        unknown(format!("CREATE {:?}", parser.next()))
    }

    fn create_table(
        &mut self,
        txn: DatabaseTransaction,
        is_unlogged: bool,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        parser.eat("if not exists");
        if self.table(&mut parser.clone()).is_ok() {
            return refused("the table exists");
        }
        let (namespace, name) = parser.table()?;
        let id = self.database.schema().next_table();
        let (mut table, mut details) = (TableSchema::default(), TableMetadata::default());
        if parser.eat("partition of") {
            let parent = self.table(parser)?;
            table = self.database.schema().tables[&parent].clone();
            details = self.details[&parent].clone();
            (table.partition_of, table.is_partitioned) = (Some(parent), false);
            table.identity = ReplicaIdentity::Default;
            parser.skip_parentheses();
            details.bound = parse_bound(parser)?;
            for key in &mut details.key_names {
                *key = key.replacen(table.name.as_str(), &name, 1);
            }
        }
        (table.namespace, table.name) = (namespace.into(), name.into());
        table.is_unlogged = is_unlogged;
        if parser.eat("(") && !parser.eat(")") {
            parser.list(|parser| self.table_element(parser, id, &mut table, &mut details))?;
            parser.expect(")")?;
        }
        if parser.eat("partition by") {
            if parser.name()? == "hash" {
                return unknown("partitions by hash");
            }
            details.partition_key = parser.paren_list(Parser::expression)?;
            table.is_partitioned = true;
        }
        if parser.eat("inherits") {
            return unknown("inheritance");
        }
        if !parser.eat("as") {
            return self.define(txn, id, table, details);
        }
        let (columns, rows) = self.query(txn, parser)?;
        table.columns = columns.iter().map(|name| ColumnSchema::new(name)).collect();
        details.types = vec![SqlType::Text; columns.len()];
        details.defaults = vec![Expression::Value(Value::Null); columns.len()];
        details.generated = vec![None; columns.len()];
        details.columns = columns;
        self.define(txn, id, table, details)?;
        let mut rows = rows.into_iter();
        Ok(self
            .database
            .execute(txn, |to| rows.try_for_each(|row| to.insert(id, row).map(|_| ())))?)
    }

    /// Parses a column definition or a table constraint.
    fn table_element(
        &self,
        parser: &mut Parser,
        id: TableId,
        table: &mut TableSchema,
        details: &mut TableMetadata,
    ) -> Result<(), Failure> {
        let name = if parser.eat("constraint") { Some(parser.name()?) } else { None };
        if parser.eat("primary key") {
            let key = details.parse_columns(parser)?;
            add_primary_key(table, details, name, key);
        } else if parser.eat("unique") {
            let key = details.parse_columns(parser)?;
            add_key(table, details, name, key);
        } else if parser.eat("foreign key") {
            let columns = details.parse_columns(parser)?;
            parser.expect("references")?;
            self.references(parser, id, table, details, columns)?;
        } else if parser.eat("check") {
            details.checks.push(parser.expression()?);
        } else if parser.eat("like") {
            let other = self.table(parser)?;
            let TableMetadata { columns, types, defaults, generated, .. } =
                self.details[&other].clone();
            table.columns.extend(self.database.schema().tables[&other].columns.iter().cloned());
            details.columns.extend(columns);
            details.types.extend(types);
            details.defaults.extend(defaults);
            details.generated.extend(generated);
            while parser.eat_any(&["including", "excluding"]).is_some() {
                if ["all", "indexes"].contains(&parser.name()?.as_str()) {
                    let other = &self.database.schema().tables[&other];
                    table.unique_keys.clone_from(&other.unique_keys);
                    table.primary_key = other.primary_key;
                    details.key_names = other.unique_keys.iter().map(|_| String::new()).collect();
                }
            }
        } else {
            self.column(parser, id, table, details)?;
        }
        skip_deferrable(parser);
        Ok(())
    }

    fn column(
        &self,
        parser: &mut Parser,
        id: TableId,
        table: &mut TableSchema,
        details: &mut TableMetadata,
    ) -> Result<(), Failure> {
        let name = parser.name()?;
        let is_serial =
            ["serial", "bigserial", "smallserial"].iter().any(|kind| parser.is_next(kind));
        let kind = parser.sql_type()?;
        let at = table.columns.len();
        table.columns.push(ColumnSchema::new(&name));
        if matches!(kind, SqlType::Text | SqlType::Other | SqlType::Char(_)) {
            table.columns[at].storage = ColumnStorage::Compressed;
        }
        details.columns.push(name);
        details.types.push(kind);
        details.defaults.push(Expression::Value(Value::Null));
        details.generated.push(None);
        if is_serial {
            details.defaults[at] = nextval();
        }
        loop {
            let name = if parser.eat("constraint") { Some(parser.name()?) } else { None };
            if parser.eat("primary key") {
                add_primary_key(table, details, name, vec![at]);
            } else if parser.eat("unique") {
                add_key(table, details, name, vec![at]);
            } else if parser.eat("not null") {
                table.columns[at].is_required = true;
            } else if parser.eat("default") {
                details.defaults[at] = parser.expression()?;
            } else if parser.eat("references") {
                self.references(parser, id, table, details, vec![at])?;
            } else if parser.eat("check") {
                details.checks.push(parser.expression()?);
            } else if parser.eat("storage") {
                table.columns[at].storage = storage(parser)?;
            } else if parser.eat_any(&["collate", "compression"]).is_some() {
                parser.name()?;
            } else if parser.eat_any(&["generated always as", "generated by default as"]).is_some()
            {
                if parser.eat("identity") {
                    parser.skip_parentheses();
                    details.defaults[at] = nextval();
                    table.columns[at].is_required = true;
                } else {
                    details.generated[at] = Some(parser.expression()?);
                    let is_stored = parser.eat("stored");
                    parser.eat("virtual");
                    table.columns[at].generated =
                        if is_stored { GeneratedColumn::Stored } else { GeneratedColumn::Virtual };
                }
            } else if !parser.eat("null") && !skip_deferrable(parser) {
                return Ok(());
            }
        }
    }

    /// Parses the rest of a `REFERENCES` clause and adds the foreign key on `columns`.
    fn references(
        &self,
        parser: &mut Parser,
        id: TableId,
        table: &mut TableSchema,
        details: &TableMetadata,
        columns: Vec<usize>,
    ) -> Result<(), Failure> {
        let to_itself =
            parser.clone().table()? == (table.namespace.to_string(), table.name.to_string());
        let target = if to_itself { parser.table().map(|_| id)? } else { self.table(parser)? };
        let schema = self.database.schema();
        let (other, other_details) = match schema.tables.get(&target) {
            Some(other) if target != id => (other, &self.details[&target]),
            _ => (&*table, details),
        };
        let primary = || other.primary_key.map(|key| other.unique_keys[key].clone());
        let key = if parser.is_next("(") {
            Some(other_details.parse_columns(parser)?)
        } else {
            primary()
        };
        let key = key.map_or(refused("there is no primary key to refer to"), Ok)?;
        let (mut on_delete, mut on_update) = Default::default();
        while let Some(when) = parser.eat_any(&["on delete", "on update", "match"]) {
            if when == "match" {
                parser.name()?;
                continue;
            }
            let actions = ["cascade", "set null", "no action", "restrict"];
            let action = match parser.eat_any(&actions) {
                Some("cascade") => ReferentialAction::Cascade,
                Some("set null") => ReferentialAction::SetNull,
                Some(_) => ReferentialAction::Refuse,
                None => return unknown("SET DEFAULT"),
            };
            *(if when == "on delete" { &mut on_delete } else { &mut on_update }) = action;
        }
        table.foreign_keys.push(ForeignKey {
            columns,
            table: target,
            referenced_columns: key,
            on_delete,
            on_update,
        });
        Ok(())
    }

    pub(super) fn alter(
        &mut self,
        txn: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        if parser.eat("publication") {
            return self.alter_publication(txn, parser);
        }
        if !parser.eat("table") {
            return unknown(format!("ALTER {:?}", parser.next()));
        }
        parser.eat("if exists");
        let id = self.table(parser)?;
        // Column changes also apply to the partitions. Each partition has its own replica identity
        // and name.
        let schema = Arc::clone(self.database.schema());
        let partitions = schema.tables.iter().filter(|(_, table)| table.partition_of == Some(id));
        let is_table_only =
            ["replica", "rename to", "attach", "detach"].iter().any(|what| parser.is_next(what));
        let partitions = partitions.map(|(id, _)| *id).filter(|_| !is_table_only);
        for id in [id].into_iter().chain(partitions) {
            let mut parser = parser.clone();
            let mut table = self.database.schema().tables[&id].clone();
            let mut details = self.details[&id].clone();
            parser.list(|parser| self.alteration(txn, parser, id, &mut table, &mut details))?;
            self.define(txn, id, table, details)?;
        }
        Ok(())
    }

    fn alteration(
        &mut self,
        txn: DatabaseTransaction,
        parser: &mut Parser,
        id: TableId,
        table: &mut TableSchema,
        details: &mut TableMetadata,
    ) -> Result<(), Failure> {
        if parser.eat("replica identity") {
            table.identity = if parser.eat("using index") {
                let name = parser.name()?;
                ReplicaIdentity::Key(details.named_key(&name)?)
            } else {
                match parser.name()?.as_str() {
                    "full" => ReplicaIdentity::Full,
                    "nothing" => ReplicaIdentity::Nothing,
                    _ => ReplicaIdentity::Default,
                }
            };
        } else if let Some(action) = parser.eat_any(&["attach partition", "detach partition"]) {
            let other = self.table(parser)?;
            let mut partition = self.database.schema().tables[&other].clone();
            let mut metadata = self.details[&other].clone();
            partition.partition_of = (action == "attach partition").then_some(id);
            if partition.partition_of.is_some() {
                metadata.bound = parse_bound(parser)?;
            }
            self.define(txn, other, partition, metadata)?;
        } else if parser.eat("rename") {
            if parser.eat("to") {
                table.name = parser.name()?.into();
                return Ok(());
            }
            parser.eat("column");
            let at = details.column(&parser.name()?)?;
            parser.expect("to")?;
            details.columns[at] = parser.name()?;
            table.columns[at].name = details.columns[at].as_str().into();
        } else if parser.eat("add") {
            parser.eat("column");
            parser.eat("if not exists");
            let before = table.columns.len();
            self.table_element(parser, id, table, details)?;
            if let Some(column) = table.columns.get_mut(before)
                && !matches!(details.defaults[before], Expression::Call(_, _))
            {
                let initial = details.defaults[before].evaluate(&[])?;
                column.initial = cast(initial, details.types[before])?;
            }
        } else if parser.eat("drop") {
            let is_constraint = parser.eat("constraint");
            parser.eat("column");
            parser.eat("if exists");
            let name = parser.name()?;
            parser.eat_any(&["cascade", "restrict"]);
            if is_constraint {
                drop_key(table, details, &name);
                return Ok(());
            }
            let at = details.column(&name)?;
            details.columns[at] = String::new();
            (table.columns[at].is_dropped, table.columns[at].is_required) = (true, false);
            let keys = details.key_names.iter().zip(&table.unique_keys);
            let dropped = keys.filter(|(_, key)| key.contains(&at)).map(|(name, _)| name.clone());
            let gone: Vec<String> = dropped.collect();
            gone.iter().for_each(|name| drop_key(table, details, name));
        } else if parser.eat("alter") {
            parser.eat("column");
            let at = details.column(&parser.name()?)?;
            if parser.eat("set storage") {
                table.columns[at].storage = storage(parser)?;
            } else if parser.eat("set default") {
                details.defaults[at] = parser.expression()?;
            } else if parser.eat("drop default") {
                details.defaults[at] = Expression::Value(Value::Null);
            } else if let Some(what) = parser.eat_any(&["set not null", "drop not null"]) {
                table.columns[at].is_required = what == "set not null";
            } else if parser.eat_any(&["type", "set data type"]).is_some() {
                details.types[at] = parser.sql_type()?;
                if parser.eat("using") {
                    parser.expression()?;
                }
            } else {
                return unknown(format!("ALTER COLUMN {:?}", parser.next()));
            }
        } else if let Some(what) = parser.eat_any(&["set logged", "set unlogged"]) {
            table.is_unlogged = what == "set unlogged";
        } else {
            return unknown(format!("ALTER TABLE {:?}", parser.next()));
        }
        Ok(())
    }

    pub(super) fn drop(
        &mut self,
        txn: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        let kind = parser.name()?;
        parser.eat("concurrently");
        parser.eat("if exists");
        match kind.as_str() {
            "table" => {
                let dropped = parser.list(|parser| self.table(parser))?;
                Ok(self.database.change_schema(Some(txn), |schema| {
                    let is_dropped = |id: &TableId, table: &TableSchema| {
                        dropped.contains(id)
                            || table.partition_of.is_some_and(|parent| dropped.contains(&parent))
                    };
                    schema.tables.retain(|id, table| !is_dropped(id, table));
                    for table in schema.tables.values_mut() {
                        table.foreign_keys.retain(|key| !dropped.contains(&key.table));
                    }
                })?)
            }
            "publication" => {
                let name = parser.name()?;
                Ok(self.database.change_schema(Some(txn), |schema| {
                    schema.publications.remove(name.as_str());
                })?)
            }
            "index" => {
                let (_, name) = parser.table()?;
                let has_index =
                    |(_, details): &(&TableId, &TableMetadata)| details.key_names.contains(&name);
                let Some((id, details)) = self.details.iter().find(has_index) else {
                    return Ok(());
                };
                let (id, mut details) = (*id, details.clone());
                let mut table = self.database.schema().tables[&id].clone();
                drop_key(&mut table, &mut details, &name);
                self.define(txn, id, table, details)
            }
            _ => Ok(()),
        }
    }

    /// Parses a list of tables and schemas and adds them to a publication.
    fn add_published(
        &self,
        publication: &mut Publication,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        if parser.eat("all tables") {
            let mut except = Vec::new();
            if parser.eat("except") {
                parser.eat("table");
                let table = |parser: &mut Parser| {
                    parser.eat("table");
                    self.table(parser)
                };
                except = parser.paren_list(table)?;
            }
            publication.all_except = Some(except);
            return Ok(());
        }
        let mut is_table = true;
        parser.list(|parser| {
            if parser.eat("tables in schema") {
                is_table = false;
            } else if parser.eat("table") {
                is_table = true;
            }
            if !is_table {
                let name = parser.name()?;
                let name = if name == "current_schema" { "public".into() } else { name };
                publication.namespaces.push(name.into());
                return Ok(());
            }
            let table = self.table(parser)?;
            let details = &self.details[&table];
            let columns =
                if parser.is_next("(") { Some(details.parse_columns(parser)?) } else { None };
            let mut filter = None;
            if parser.eat("where") {
                let condition = parser.expression()?;
                let used = condition.columns();
                let used = used.into_iter().map(|name| details.column(name));
                let used = used.collect::<Result<Vec<usize>, Failure>>()?;
                let names = details.columns.clone();
                let accepts = move |values: &[Value]| {
                    holds(Some(&condition), &[("", &names, values)]).unwrap_or_default()
                };
                filter = Some(RowFilter { columns: used, accepts: Arc::new(accepts) });
            }
            publication.tables.push(PublishedTable { table, columns, filter });
            Ok(())
        })?;
        Ok(())
    }

    fn alter_publication(
        &mut self,
        txn: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        let name = parser.name()?;
        let found = self.database.schema().publications.get(name.as_str()).cloned();
        let mut publication = found.map_or(refused("there is no such publication"), Ok)?;
        match parser.eat_any(&["add", "drop", "set"]) {
            Some("set") if parser.is_next("(") => options(&mut publication, parser)?,
            Some("set") => {
                (publication.tables, publication.namespaces) = Default::default();
                self.add_published(&mut publication, parser)?;
            }
            Some("add") => self.add_published(&mut publication, parser)?,
            Some("drop") => {
                let mut dropped = Publication::default();
                self.add_published(&mut dropped, parser)?;
                let stays =
                    |table: &PublishedTable| dropped.tables.iter().all(|g| g.table != table.table);
                publication.tables.retain(stays);
                publication.namespaces.retain(|name| !dropped.namespaces.contains(name));
            }
            _ => return unknown(format!("ALTER PUBLICATION {:?}", parser.next())),
        }
        Ok(self.database.change_schema(Some(txn), |schema| {
            schema.publications.insert(name.into(), publication);
        })?)
    }
}

/// Skips the deferrability clauses of a constraint. Returns whether there were any.
fn skip_deferrable(parser: &mut Parser) -> bool {
    let clauses = ["not deferrable", "deferrable", "initially deferred", "initially immediate"];
    let mut found = false;
    while parser.eat_any(&clauses).is_some() {
        found = true;
    }
    found
}

fn drop_key(table: &mut TableSchema, details: &mut TableMetadata, name: &str) {
    let Some(at) = details.key_names.iter().position(|own| own == name) else { return };
    details.key_names[at].clear();
    table.unique_keys[at].clear();
    table.primary_key = table.primary_key.filter(|key| *key != at);
}

fn parse_bound(parser: &mut Parser) -> Result<Bound, Failure> {
    if parser.eat("default") {
        return Ok(Bound::Default);
    }
    parser.expect("for values")?;
    let value = |parser: &mut Parser| match parser.eat_any(&["minvalue", "maxvalue"]) {
        Some(_) => Ok(None),
        None => parser.expression()?.evaluate(&[]).map(Some),
    };
    if parser.eat("in") {
        return Ok(Bound::List(parser.paren_list(value)?.into_iter().flatten().collect()));
    }
    parser.expect("from")?;
    let from = parser.paren_list(value)?;
    parser.expect("to")?;
    Ok(Bound::Range(from, parser.paren_list(value)?))
}

/// Parses the `WITH` options of a publication.
fn options(publication: &mut Publication, parser: &mut Parser) -> Result<(), Failure> {
    parser.paren_list(|parser| {
        let name = parser.name()?;
        let value = if parser.eat("=") { parser.next() } else { None };
        let value = match value {
            Some(Token::Text(text) | Token::Word(text) | Token::Number(text)) => text,
            _ => "true".into(),
        };
        let is_on = ["true", "on", "1", "yes", "stored"].contains(&value.as_str());
        match name.as_str() {
            "publish" => {
                let kind = |name: &str| match name.trim() {
                    "insert" => Some(ChangeKind::Insert),
                    "update" => Some(ChangeKind::Update),
                    "delete" => Some(ChangeKind::Delete),
                    "truncate" => Some(ChangeKind::Truncate),
                    _ => None,
                };
                publication.kinds = value.split(',').filter_map(kind).collect();
            }
            "publish_via_partition_root" => publication.via_root = is_on,
            "publish_generated_columns" => publication.with_generated = is_on,
            _ => return unknown(format!("the option {name}")),
        }
        Ok(())
    })?;
    Ok(())
}
