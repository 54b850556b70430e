//! Definitions of tables and publications.

use std::sync::Arc;

use stormglass_engine::api::value::Value;
use stormglass_engine::connectors::postgres::model::publication::{
    ChangeKind, Publication, PublishedTable, RowFilter,
};
use stormglass_engine::connectors::postgres::model::rows::DatabaseTransaction;
use stormglass_engine::connectors::postgres::model::table::{
    ColumnSchema, ColumnStorage, ForeignKey, GeneratedColumn, ReferentialAction, ReplicaIdentity,
    TableId, TableSchema,
};

use super::expression::{Expression, SqlType, cast, holds};
use super::session::Server;
use super::syntax::{Parser, Token};
use super::{Failure, refused, unknown};

/// What a table has beside its schema.
#[derive(Clone, Default)]
pub(super) struct Details {
    pub(super) columns: Vec<String>,
    pub(super) types: Vec<SqlType>,
    pub(super) defaults: Vec<Expression>,
    pub(super) generated: Vec<Option<Expression>>,
    /// The last number that a column got which counts rows.
    pub(super) counter: i64,
    pub(super) checks: Vec<Expression>,
    /// The names of its unique keys.
    keys: Vec<String>,
    /// What decides in which partition a row is.
    pub(super) partition_key: Vec<Expression>,
    pub(super) bound: Bound,
}

/// Which rows a partition has.
#[derive(Clone, Default)]
pub(super) enum Bound {
    /// Those that no other has.
    #[default]
    Default,
    /// Those with one of these keys.
    List(Vec<Value>),
    /// Those with keys from the first to before the second; none for no limit.
    Range(Vec<Option<Value>>, Vec<Option<Value>>),
}

/// The default of a column that counts rows.
pub(super) fn next_number() -> Expression {
    Expression::Call("nextval".into(), Vec::new())
}

impl Details {
    pub(super) fn column(&self, name: &str) -> Result<usize, Failure> {
        let at = self.columns.iter().position(|own| own == name);
        at.ok_or_else(|| Failure::Refused(format!("there is no column {name}")))
    }

    fn columns_in(&self, parser: &mut Parser) -> Result<Vec<usize>, Failure> {
        parser.list_in(|parser| self.column(&parser.name()?))
    }

    /// The number of the unique key with this name.
    pub(super) fn named_key(&self, name: &str) -> Result<usize, Failure> {
        let at = self.keys.iter().position(|own| own == name);
        at.ok_or_else(|| Failure::Refused(format!("there is no unique key {name}")))
    }

    /// The number of the unique key with these columns.
    pub(super) fn key(&self, table: &TableSchema, columns: &[usize]) -> Result<usize, Failure> {
        let is_same = |key: &Vec<usize>| {
            key.len() == columns.len() && columns.iter().all(|column| key.contains(column))
        };
        let at = table.unique_keys.iter().position(is_same);
        at.ok_or_else(|| Failure::Refused("there is no such unique key".into()))
    }
}

fn add_key(table: &mut TableSchema, details: &mut Details, name: Option<String>, key: Vec<usize>) {
    let columns: Vec<&str> = key.iter().map(|at| details.columns[*at].as_str()).collect();
    let name = name.unwrap_or_else(|| format!("{}_{}_key", table.name, columns.join("_")));
    details.keys.push(name);
    table.unique_keys.push(key);
}

fn add_primary_key(
    table: &mut TableSchema,
    details: &mut Details,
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
        "external" => ColumnStorage::Outside,
        "extended" | "default" => ColumnStorage::Compressed,
        _ => ColumnStorage::Inline,
    })
}

impl Server {
    /// The table that comes next.
    pub(super) fn table(&self, parser: &mut Parser) -> Result<TableId, Failure> {
        let (namespace, name) = parser.table()?;
        let mut all = self.database.schema().tables.iter();
        let found = all.find(|(_, table)| table.namespace == namespace && table.name == name);
        found.map_or(refused(format!("there is no table {name}")), |(id, _)| Ok(*id))
    }

    fn define(
        &mut self,
        by: DatabaseTransaction,
        id: TableId,
        table: TableSchema,
        details: Details,
    ) -> Result<(), Failure> {
        self.details.insert(id, details);
        Ok(self.database.change_schema(Some(by), |schema| {
            schema.tables.insert(id, table);
        })?)
    }

    pub(super) fn create(
        &mut self,
        by: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        parser.eat_any(&["global", "local"]);
        let kind = parser.eat_any(&["unlogged", "temporary", "temp"]);
        if parser.eat("table") {
            return self.create_table(by, kind.is_some(), parser);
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
            return Ok(self.database.change_schema(Some(by), |schema| {
                schema.publications.insert(name.into(), publication);
            })?);
        }
        let is_unique = parser.eat("unique");
        if parser.eat("index") {
            parser.eat("concurrently");
            parser.eat("if not exists");
            let name = if parser.is("on") { None } else { Some(parser.name()?) };
            parser.expect("on")?;
            let id = self.table(parser)?;
            let mut details = self.details[&id].clone();
            if parser.eat("using") {
                parser.name()?;
            }
            if is_unique
                && let Ok(key) = details.columns_in(parser)
                && !parser.is("where")
            {
                let mut table = self.database.schema().tables[&id].clone();
                add_key(&mut table, &mut details, name, key);
                return self.define(by, id, table, details);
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
        by: DatabaseTransaction,
        is_unlogged: bool,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        parser.eat("if not exists");
        if self.table(&mut parser.clone()).is_ok() {
            return refused("the table exists");
        }
        let (namespace, name) = parser.table()?;
        let id = self.database.schema().next_table();
        let (mut table, mut details) = (TableSchema::default(), Details::default());
        if parser.eat("partition of") {
            let parent = self.table(parser)?;
            table = self.database.schema().tables[&parent].clone();
            details = self.details[&parent].clone();
            (table.partition_of, table.is_partitioned) = (Some(parent), false);
            table.identity = ReplicaIdentity::Default;
            parser.skip_parentheses();
            details.bound = bound(parser)?;
            for key in &mut details.keys {
                *key = key.replacen(table.name.as_str(), &name, 1);
            }
        }
        (table.namespace, table.name) = (namespace.into(), name.into());
        table.is_unlogged = is_unlogged;
        if parser.eat("(") && !parser.eat(")") {
            parser.list(|parser| self.element(parser, id, &mut table, &mut details))?;
            parser.expect(")")?;
        }
        if parser.eat("partition by") {
            if parser.name()? == "hash" {
                return unknown("partitions by hash");
            }
            details.partition_key = parser.list_in(Parser::expression)?;
            table.is_partitioned = true;
        }
        if parser.eat("inherits") {
            return unknown("inheritance");
        }
        if !parser.eat("as") {
            return self.define(by, id, table, details);
        }
        let (columns, rows) = self.results(by, parser)?;
        table.columns = columns.iter().map(|name| ColumnSchema::new(name)).collect();
        details.types = vec![SqlType::Text; columns.len()];
        details.defaults = vec![Expression::Value(Value::Null); columns.len()];
        details.generated = vec![None; columns.len()];
        details.columns = columns;
        self.define(by, id, table, details)?;
        let mut rows = rows.into_iter();
        Ok(self
            .database
            .execute(by, |to| rows.try_for_each(|row| to.insert(id, row).map(|_| ())))?)
    }

    /// A column or a constraint of a table.
    fn element(
        &self,
        parser: &mut Parser,
        id: TableId,
        table: &mut TableSchema,
        details: &mut Details,
    ) -> Result<(), Failure> {
        let name = if parser.eat("constraint") { Some(parser.name()?) } else { None };
        if parser.eat("primary key") {
            let key = details.columns_in(parser)?;
            add_primary_key(table, details, name, key);
        } else if parser.eat("unique") {
            let key = details.columns_in(parser)?;
            add_key(table, details, name, key);
        } else if parser.eat("foreign key") {
            let columns = details.columns_in(parser)?;
            parser.expect("references")?;
            self.references(parser, id, table, details, columns)?;
        } else if parser.eat("check") {
            details.checks.push(parser.expression()?);
        } else if parser.eat("like") {
            let other = self.table(parser)?;
            let Details { columns, types, defaults, generated, .. } = self.details[&other].clone();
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
                    details.keys = other.unique_keys.iter().map(|_| String::new()).collect();
                }
            }
        } else {
            self.column(parser, id, table, details)?;
        }
        skip_timing(parser);
        Ok(())
    }

    fn column(
        &self,
        parser: &mut Parser,
        id: TableId,
        table: &mut TableSchema,
        details: &mut Details,
    ) -> Result<(), Failure> {
        let name = parser.name()?;
        let counts = ["serial", "bigserial", "smallserial"].iter().any(|kind| parser.is(kind));
        let kind = parser.sql_type()?;
        let at = table.columns.len();
        table.columns.push(ColumnSchema::new(&name));
        if matches!(kind, SqlType::Text | SqlType::Char(_)) {
            table.columns[at].storage = ColumnStorage::Compressed;
        }
        details.columns.push(name);
        details.types.push(kind);
        details.defaults.push(Expression::Value(Value::Null));
        details.generated.push(None);
        if counts {
            details.defaults[at] = next_number();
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
                    details.defaults[at] = next_number();
                    table.columns[at].is_required = true;
                } else {
                    details.generated[at] = Some(parser.expression()?);
                    let is_stored = parser.eat("stored");
                    parser.eat("virtual");
                    table.columns[at].generated =
                        if is_stored { GeneratedColumn::Stored } else { GeneratedColumn::Virtual };
                }
            } else if !parser.eat("null") && !skip_timing(parser) {
                return Ok(());
            }
        }
    }

    /// What columns refer to.
    fn references(
        &self,
        parser: &mut Parser,
        id: TableId,
        table: &mut TableSchema,
        details: &Details,
        columns: Vec<usize>,
    ) -> Result<(), Failure> {
        let to_itself =
            parser.clone().table()? == (table.namespace.to_string(), table.name.to_string());
        let to = if to_itself { parser.table().map(|_| id)? } else { self.table(parser)? };
        let schema = self.database.schema();
        let (other, own) = match schema.tables.get(&to) {
            Some(other) if to != id => (other, &self.details[&to]),
            _ => (&*table, details),
        };
        let primary = || other.primary_key.map(|key| other.unique_keys[key].clone());
        let key = if parser.is("(") { Some(own.columns_in(parser)?) } else { primary() };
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
        table.foreign_keys.push(ForeignKey { columns, table: to, key, on_delete, on_update });
        Ok(())
    }

    pub(super) fn alter(
        &mut self,
        by: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        if parser.eat("publication") {
            return self.alter_publication(by, parser);
        }
        if !parser.eat("table") {
            return unknown(format!("ALTER {:?}", parser.next()));
        }
        parser.eat("if exists");
        let id = self.table(parser)?;
        // Partitions get the same columns, and have identities of their own.
        let schema = Arc::clone(self.database.schema());
        let partitions = schema.tables.iter().filter(|(_, table)| table.partition_of == Some(id));
        let own = ["replica", "rename to", "attach", "detach"].iter().any(|what| parser.is(what));
        let partitions = partitions.map(|(id, _)| *id).filter(|_| !own);
        for id in [id].into_iter().chain(partitions) {
            let mut parser = parser.clone();
            let mut table = self.database.schema().tables[&id].clone();
            let mut details = self.details[&id].clone();
            parser.list(|parser| self.alteration(by, parser, id, &mut table, &mut details))?;
            self.define(by, id, table, details)?;
        }
        Ok(())
    }

    fn alteration(
        &mut self,
        by: DatabaseTransaction,
        parser: &mut Parser,
        id: TableId,
        table: &mut TableSchema,
        details: &mut Details,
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
        } else if let Some(what) = parser.eat_any(&["attach partition", "detach partition"]) {
            let other = self.table(parser)?;
            let mut partition = self.database.schema().tables[&other].clone();
            let mut of = self.details[&other].clone();
            partition.partition_of = (what == "attach partition").then_some(id);
            if partition.partition_of.is_some() {
                of.bound = bound(parser)?;
            }
            self.define(by, other, partition, of)?;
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
            self.element(parser, id, table, details)?;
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
            let keys = details.keys.iter().zip(&table.unique_keys);
            let gone = keys.filter(|(_, key)| key.contains(&at)).map(|(name, _)| name.clone());
            let gone: Vec<String> = gone.collect();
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
        by: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        let kind = parser.name()?;
        parser.eat("concurrently");
        parser.eat("if exists");
        match kind.as_str() {
            "table" => {
                let gone = parser.list(|parser| self.table(parser))?;
                Ok(self.database.change_schema(Some(by), |schema| {
                    let goes = |id: &TableId, table: &TableSchema| {
                        gone.contains(id) || table.partition_of.is_some_and(|of| gone.contains(&of))
                    };
                    schema.tables.retain(|id, table| !goes(id, table));
                    for table in schema.tables.values_mut() {
                        table.foreign_keys.retain(|key| !gone.contains(&key.table));
                    }
                })?)
            }
            "publication" => {
                let name = parser.name()?;
                Ok(self.database.change_schema(Some(by), |schema| {
                    schema.publications.remove(name.as_str());
                })?)
            }
            "index" => {
                let (_, name) = parser.table()?;
                let has = |(_, details): &(&TableId, &Details)| details.keys.contains(&name);
                let Some((id, details)) = self.details.iter().find(has) else { return Ok(()) };
                let (id, mut details) = (*id, details.clone());
                let mut table = self.database.schema().tables[&id].clone();
                drop_key(&mut table, &mut details, &name);
                self.define(by, id, table, details)
            }
            _ => Ok(()),
        }
    }

    /// Tables and namespaces of a publication.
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
                except = parser.list_in(table)?;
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
            let columns = if parser.is("(") { Some(details.columns_in(parser)?) } else { None };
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
        by: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        let name = parser.name()?;
        let found = self.database.schema().publications.get(name.as_str()).cloned();
        let mut publication = found.map_or(refused("there is no such publication"), Ok)?;
        match parser.eat_any(&["add", "drop", "set"]) {
            Some("set") if parser.is("(") => options(&mut publication, parser)?,
            Some("set") => {
                (publication.tables, publication.namespaces) = Default::default();
                self.add_published(&mut publication, parser)?;
            }
            Some("add") => self.add_published(&mut publication, parser)?,
            Some("drop") => {
                let mut gone = Publication::default();
                self.add_published(&mut gone, parser)?;
                let stays = |of: &PublishedTable| gone.tables.iter().all(|g| g.table != of.table);
                publication.tables.retain(stays);
                publication.namespaces.retain(|name| !gone.namespaces.contains(name));
            }
            _ => return unknown(format!("ALTER PUBLICATION {:?}", parser.next())),
        }
        Ok(self.database.change_schema(Some(by), |schema| {
            schema.publications.insert(name.into(), publication);
        })?)
    }
}

/// Passes when a constraint is checked. Tells whether something was there.
fn skip_timing(parser: &mut Parser) -> bool {
    let all = ["not deferrable", "deferrable", "initially deferred", "initially immediate"];
    let mut found = false;
    while parser.eat_any(&all).is_some() {
        found = true;
    }
    found
}

fn drop_key(table: &mut TableSchema, details: &mut Details, name: &str) {
    let Some(at) = details.keys.iter().position(|own| own == name) else { return };
    details.keys[at].clear();
    table.unique_keys[at].clear();
    table.primary_key = table.primary_key.filter(|key| *key != at);
}

/// Which rows a partition has.
fn bound(parser: &mut Parser) -> Result<Bound, Failure> {
    if parser.eat("default") {
        return Ok(Bound::Default);
    }
    parser.expect("for values")?;
    let value = |parser: &mut Parser| match parser.eat_any(&["minvalue", "maxvalue"]) {
        Some(_) => Ok(None),
        None => parser.expression()?.evaluate(&[]).map(Some),
    };
    if parser.eat("in") {
        return Ok(Bound::List(parser.list_in(value)?.into_iter().flatten().collect()));
    }
    parser.expect("from")?;
    let from = parser.list_in(value)?;
    parser.expect("to")?;
    Ok(Bound::Range(from, parser.list_in(value)?))
}

/// The options of a publication.
fn options(publication: &mut Publication, parser: &mut Parser) -> Result<(), Failure> {
    parser.list_in(|parser| {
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
