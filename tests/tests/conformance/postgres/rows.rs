//! DML statements: `INSERT`, `UPDATE`, `DELETE`, `TRUNCATE` and `MERGE`.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::value::Value;
use stormglass_connectors::postgres::model::rows::{DatabaseTransaction, RowId};
use stormglass_connectors::postgres::model::schema::DatabaseSchema;
use stormglass_connectors::postgres::model::statement::Statement;
use stormglass_connectors::postgres::model::table::TableId;
use stormglass_connectors::postgres::model::transactions::DatabaseError;

use super::definitions::{Bound, TableMetadata};
use super::expression::{Expression, Scope, cast, holds};
use super::session::Server;
use super::syntax::{Parser, Token};
use super::{Failure, refused, unknown};

/// A `SET` clause: column indexes with their new values.
type Assignments = Vec<(usize, Expression)>;

/// A source of rows for a statement, with its alias.
#[derive(Clone)]
pub(super) struct Source {
    kind: SourceKind,
    name: String,
    /// Column aliases. Empty if the statement gives none.
    columns: Vec<String>,
}

#[derive(Clone)]
pub(super) enum SourceKind {
    Table(TableId),
    Rows(Vec<Vec<Expression>>),
    /// `generate_series(first, last, step)`
    Series(Expression, Expression, Expression),
    Query(Box<Query>),
    /// `DELETE ... RETURNING *`: the matching rows of a table, which are deleted as they are read.
    Deleted(TableId, Option<Expression>),
}

/// Returns the name of the result column for a select item.
fn column_name(item: &Expression) -> String {
    match item {
        Expression::Column(_, name) => name.clone(),
        _ => "?column?".into(),
    }
}

#[derive(Clone)]
pub(super) struct Query {
    /// Select items, or `None` for `SELECT *`.
    items: Option<Vec<Expression>>,
    from: Option<Source>,
    filter: Option<Expression>,
    limit: usize,
}

struct Insert {
    table: TableId,
    name: String,
    columns: Vec<usize>,
    source: Source,
    /// The `ON CONFLICT` clause: unique keys to check, assignments to the conflicting row, and
    /// their `WHERE` condition.
    conflict: Option<(Vec<usize>, Assignments, Option<Expression>)>,
}

/// Action of a `WHEN` clause of `MERGE`.
enum MergeAction {
    Nothing,
    Delete,
    Update(Assignments),
    Insert(Vec<usize>, Vec<Expression>),
}

/// A `WHEN` clause: whether it applies to matched rows, its extra condition, and its action.
type MergeCase = (bool, Option<Expression>, MergeAction);

type RowCallback<'a, W> = dyn FnMut(&mut W, Vec<Value>) -> Result<(), Failure> + 'a;

impl Server {
    /// Executes a DML statement whose first keyword has already been consumed.
    pub(super) fn write(
        &mut self,
        txn: DatabaseTransaction,
        keyword: &str,
        parser: &mut Parser,
    ) -> Result<(), Failure> {
        match keyword {
            "insert" => {
                let insert = self.insert(parser)?;
                self.run(txn, |writer| writer.insert(&insert))
            }
            "truncate" => {
                parser.eat("table");
                let tables = parser.list(|parser| self.table(parser))?;
                let schema = Arc::clone(self.database.schema());
                let tables: Vec<TableId> =
                    tables.into_iter().flat_map(|table| with_partitions(&schema, table)).collect();
                let restart = parser.eat("restart identity");
                parser.eat("continue identity");
                let cascade = parser.eat("cascade");
                self.run(txn, |writer| Ok(writer.statement.truncate(&tables, cascade, restart)?))
            }
            "merge" => self.merge(txn, parser),
            "with" => {
                let name = parser.name()?;
                parser.expect("as (")?;
                let kind = if parser.eat("delete from") {
                    let table = self.table(parser)?;
                    let filter =
                        if parser.eat("where") { Some(parser.expression()?) } else { None };
                    parser.expect("returning *")?;
                    SourceKind::Deleted(table, filter)
                } else {
                    self.rows(parser)?
                };
                parser.expect(")")?;
                self.ctes.insert(name, kind);
                let word = parser.name()?;
                let result = self.write(txn, &word, parser);
                self.ctes.clear();
                result
            }
            _ => {
                parser.eat("from");
                let (table, name) = self.target(parser)?;
                let set = if keyword == "update" {
                    parser.expect("set")?;
                    self.assignments(table, parser)?
                } else {
                    Vec::new()
                };
                let has_source = parser.eat_any(&["from", "using"]).is_some();
                let source = if has_source { Some(self.source(parser)?) } else { None };
                let filter = if parser.eat("where") { Some(parser.expression()?) } else { None };
                self.run(txn, |writer| {
                    let others = match &source {
                        Some(source) => writer.read(source)?,
                        None => (Vec::new(), vec![Vec::new()]),
                    };
                    let other = source.as_ref().map_or("", |source| &source.name);
                    for (leaf, id, old) in writer.rows(table)? {
                        let columns = writer.details[&table].columns.clone();
                        for row in &others.1 {
                            let scope =
                                [(name.as_str(), &columns[..], &old[..]), (other, &others.0, row)];
                            if !holds(filter.as_ref(), &scope)? {
                                continue;
                            }
                            if keyword == "update" {
                                writer.update(leaf, id, &old, &set, &scope)?;
                            } else {
                                writer.statement.delete(leaf, id)?;
                            }
                            break;
                        }
                    }
                    Ok(())
                })
            }
        }
    }

    fn run(
        &mut self,
        txn: DatabaseTransaction,
        run: impl FnOnce(&mut Writer) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let schema = Arc::clone(self.database.schema());
        let (details, mut failure) = (&mut self.details, None);
        let result = self.database.execute(txn, |statement| {
            run(&mut Writer { statement, details, schema }).map_err(|error| {
                failure = Some(error);
                DatabaseError::Unknown
            })
        });
        failure.map_or(result.map_err(Failure::from), Err)
    }

    /// Parses a target table and its optional alias.
    fn target(&self, parser: &mut Parser) -> Result<(TableId, String), Failure> {
        let table = self.table(parser)?;
        let name = self.database.schema().tables[&table].name.to_string();
        Ok((table, alias(parser, name)?))
    }

    /// Parses a `SET` list such as `a = 1, (b, c) = (2, 3)`.
    fn assignments(&self, table: TableId, parser: &mut Parser) -> Result<Assignments, Failure> {
        let details = &self.details[&table];
        let all = parser.list(|parser| {
            if !parser.is_next("(") {
                let at = details.column(&parser.name()?)?;
                parser.expect("=")?;
                return Ok(vec![(at, parser.expression()?)]);
            }
            let columns = parser.paren_list(|parser| details.column(&parser.name()?))?;
            parser.expect("=")?;
            parser.eat("row");
            Ok(columns.into_iter().zip(parser.paren_list(Parser::expression)?).collect())
        })?;
        Ok(all.concat())
    }

    fn source(&self, parser: &mut Parser) -> Result<Source, Failure> {
        let kind = if parser.eat("generate_series") {
            let mut numbers = parser.paren_list(Parser::expression)?;
            numbers.push(Expression::Value(Value::Int(1)));
            SourceKind::Series(numbers.remove(0), numbers.remove(0), numbers.remove(0))
        } else if parser.eat("(") {
            let kind = self.rows(parser)?;
            parser.expect(")")?;
            kind
        } else if parser.is_next("values") || parser.is_next("select") {
            self.rows(parser)?
        } else if let Some(Token::Word(name)) = parser.peek()
            && let Some(kind) = self.ctes.get(name).cloned()
        {
            let name = parser.name()?;
            return Ok(Source { kind, name: alias(parser, name)?, columns: Vec::new() });
        } else {
            let (table, name) = self.target(parser)?;
            return Ok(Source { kind: SourceKind::Table(table), name, columns: Vec::new() });
        };
        let name = alias(parser, String::new())?;
        let mut columns = Vec::new();
        if parser.is_next("(") {
            columns = parser.paren_list(Parser::name)?;
        } else if matches!(kind, SourceKind::Series(..)) {
            columns.push(name.clone());
        }
        Ok(Source { kind, name, columns })
    }

    /// Parses `VALUES ...` or `SELECT ...`.
    fn rows(&self, parser: &mut Parser) -> Result<SourceKind, Failure> {
        if parser.eat("values") {
            let rows = parser.list(|parser| parser.paren_list(Parser::expression))?;
            return Ok(SourceKind::Rows(rows));
        }
        parser.expect("select")?;
        let items = if parser.eat("*") {
            None
        } else {
            let item = |parser: &mut Parser| {
                let item = parser.expression()?;
                if parser.eat("as") {
                    parser.name()?;
                }
                Ok(item)
            };
            Some(parser.list(item)?)
        };
        let from = if parser.eat("from") { Some(self.source(parser)?) } else { None };
        let filter = if parser.eat("where") { Some(parser.expression()?) } else { None };
        if parser.is_next("group by") || parser.is_next("join") || parser.is_next(",") {
            return unknown("joins and groups");
        }
        if parser.eat("order by") {
            parser.list(Parser::expression)?;
            parser.eat("asc");
        }
        let limit = match (parser.eat("limit"), parser.peek()) {
            (true, Some(Token::Number(number))) => number.parse().unwrap_or(usize::MAX),
            _ => usize::MAX,
        };
        Ok(SourceKind::Query(Box::new(Query { items, from, filter, limit })))
    }

    /// Parses and runs a query. Returns its column names and rows.
    pub(super) fn query(
        &mut self,
        txn: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<(Vec<String>, Vec<Vec<Value>>), Failure> {
        let source = Source { kind: self.rows(parser)?, name: String::new(), columns: Vec::new() };
        let mut result = Default::default();
        self.run(txn, |writer| {
            result = writer.read(&source)?;
            Ok(())
        })?;
        Ok(result)
    }

    fn insert(&self, parser: &mut Parser) -> Result<Insert, Failure> {
        parser.expect("into")?;
        let table = self.table(parser)?;
        let schema = &self.database.schema().tables[&table];
        let name = if parser.eat("as") { parser.name()? } else { schema.name.to_string() };
        let details = &self.details[&table];
        let column = |parser: &mut Parser| details.column(&parser.name()?);
        let is_listed =
            parser.is_next("(") && !parser.is_next("( select") && !parser.is_next("( values");
        let columns = if is_listed {
            parser.paren_list(column)?
        } else {
            let exists = |at: &usize| !schema.columns[*at].is_dropped;
            (0..schema.columns.len()).filter(exists).collect()
        };
        parser.eat_any(&["overriding system value", "overriding user value"]);
        let source = if parser.eat("default values") {
            let kind = SourceKind::Rows(vec![Vec::new()]);
            Source { kind, name: String::new(), columns: Vec::new() }
        } else {
            Source { kind: self.rows_or_nested(parser)?, name: String::new(), columns: Vec::new() }
        };
        let mut conflict = None;
        if parser.eat("on conflict") {
            let mut keys: Vec<usize> = (0..schema.unique_keys.len()).collect();
            if parser.is_next("(") {
                keys = vec![details.key(schema, &parser.paren_list(column)?)?];
            } else if parser.eat("on constraint") {
                keys = vec![details.named_key(&parser.name()?)?];
            }
            if parser.eat("do nothing") {
                conflict = Some((keys, Vec::new(), None));
            } else {
                parser.expect("do update set")?;
                let set = self.assignments(table, parser)?;
                let filter = if parser.eat("where") { Some(parser.expression()?) } else { None };
                conflict = Some((keys, set, filter));
            }
        }
        Ok(Insert { table, name, columns, source, conflict })
    }

    fn rows_or_nested(&self, parser: &mut Parser) -> Result<SourceKind, Failure> {
        if !parser.eat("(") {
            return self.rows(parser);
        }
        let rows = self.rows(parser)?;
        parser.expect(")")?;
        Ok(rows)
    }

    fn merge(&mut self, txn: DatabaseTransaction, parser: &mut Parser) -> Result<(), Failure> {
        parser.expect("into")?;
        let (table, name) = self.target(parser)?;
        parser.expect("using")?;
        let source = self.source(parser)?;
        parser.expect("on")?;
        let on = parser.expression()?;
        let mut cases: Vec<MergeCase> = Vec::new();
        while parser.eat("when") {
            let is_matched = !parser.eat("not");
            parser.expect("matched")?;
            if parser.eat("by source") {
                return unknown("rows that no source has");
            }
            parser.eat("by target");
            let condition = if parser.eat("and") { Some(parser.expression()?) } else { None };
            parser.expect("then")?;
            let action = match parser.eat_any(&["do nothing", "delete", "update set", "insert"]) {
                Some("delete") => MergeAction::Delete,
                Some("update set") => MergeAction::Update(self.assignments(table, parser)?),
                Some("insert") => {
                    let details = &self.details[&table];
                    let mut columns = (0..details.columns.len()).collect();
                    if parser.is_next("(") {
                        columns = parser.paren_list(|parser| details.column(&parser.name()?))?;
                    }
                    parser.expect("values")?;
                    MergeAction::Insert(columns, parser.paren_list(Parser::expression)?)
                }
                _ => MergeAction::Nothing,
            };
            cases.push((is_matched, condition, action));
        }
        self.run(txn, |writer| {
            let (columns, rows) = writer.read(&source)?;
            let target_columns = writer.details[&table].columns.clone();
            let targets = writer.rows(table)?;
            for row in &rows {
                let mut matches: Vec<Option<&(TableId, RowId, Vec<Value>)>> = Vec::new();
                for target in &targets {
                    let scope = [
                        (&name[..], &target_columns[..], &target.2[..]),
                        (&source.name, &columns, row),
                    ];
                    if holds(Some(&on), &scope)? {
                        matches.push(Some(target));
                    }
                }
                if matches.is_empty() {
                    matches.push(None);
                }
                for target in matches {
                    let old = target.map_or(&[][..], |(_, _, old)| old);
                    let scope =
                        [(&name[..], &target_columns[..], old), (&source.name, &columns, row)];
                    let mut action = None;
                    for (is_matched, condition, case_action) in &cases {
                        if *is_matched == target.is_some() && holds(condition.as_ref(), &scope)? {
                            action = Some(case_action);
                            break;
                        }
                    }
                    match (action, target) {
                        (Some(MergeAction::Delete), Some((leaf, id, _))) => {
                            writer.statement.delete(*leaf, *id)?;
                        }
                        (Some(MergeAction::Update(set)), Some((leaf, id, old))) => {
                            writer.update(*leaf, *id, old, set, &scope)?;
                        }
                        (Some(MergeAction::Insert(columns, values)), None) => {
                            let values = writer.new_row(table, columns, values, &scope)?;
                            let leaf = writer.partition(table, &values)?;
                            writer.statement.insert(leaf, values)?;
                        }
                        _ => {}
                    }
                }
            }
            Ok(())
        })
    }
}

/// Parses an optional table alias. Returns `name` if there is none.
fn alias(parser: &mut Parser, name: String) -> Result<String, Failure> {
    const KEYWORDS: &[&str] = &[
        "set",
        "where",
        "from",
        "using",
        "on",
        "order",
        "group",
        "limit",
        "returning",
        "join",
        "cross",
        "left",
        "inner",
        "when",
    ];
    if parser.eat("as") {
        return parser.name();
    }
    match parser.peek() {
        Some(Token::Word(word)) if !KEYWORDS.contains(&word.as_str()) => parser.name(),
        _ => Ok(name),
    }
}

/// Returns a table and all its partitions, recursively.
fn with_partitions(schema: &DatabaseSchema, table: TableId) -> Vec<TableId> {
    let parts = schema.tables.iter().filter(|(_, other)| other.partition_of == Some(table));
    let parts = parts.flat_map(|(id, _)| with_partitions(schema, *id));
    [table].into_iter().chain(parts).collect()
}

/// Executes the row changes of one statement.
struct Writer<'a, 'b> {
    statement: &'a mut Statement<'b>,
    details: &'a mut BTreeMap<TableId, TableMetadata>,
    schema: Arc<DatabaseSchema>,
}

impl Writer<'_, '_> {
    /// Returns the rows of a table, each with the partition that stores it.
    fn rows(&self, table: TableId) -> Result<Vec<(TableId, RowId, Vec<Value>)>, Failure> {
        let mut all = Vec::new();
        for leaf in with_partitions(&self.schema, table) {
            let rows = self.statement.rows(leaf)?;
            all.extend(rows.into_iter().map(|(id, values)| (leaf, id, values)));
        }
        Ok(all)
    }

    /// Returns the column names of a source.
    fn columns(&self, source: &Source) -> Vec<String> {
        let mut columns = match &source.kind {
            SourceKind::Table(table) | SourceKind::Deleted(table, _) => {
                self.details[table].columns.clone()
            }
            SourceKind::Rows(rows) => (1..=rows[0].len()).map(|at| format!("column{at}")).collect(),
            SourceKind::Series(..) => vec!["generate_series".into()],
            SourceKind::Query(query) => match (&query.items, &query.from) {
                (Some(items), _) => items.iter().map(column_name).collect(),
                (None, from) => from.as_ref().map_or_else(Vec::new, |from| self.columns(from)),
            },
        };
        for (name, given) in columns.iter_mut().zip(&source.columns) {
            name.clone_from(given);
        }
        columns
    }

    /// Reads the column names and all rows of a source.
    fn read(&mut self, source: &Source) -> Result<(Vec<String>, Vec<Vec<Value>>), Failure> {
        let mut rows = Vec::new();
        self.for_each_row(source, &mut |_, row| {
            rows.push(row);
            Ok(())
        })?;
        Ok((self.columns(source), rows))
    }

    /// Calls `on_row` for each row of a source before reading the next row.
    fn for_each_row(
        &mut self,
        source: &Source,
        on_row: &mut RowCallback<'_, Self>,
    ) -> Result<(), Failure> {
        match &source.kind {
            SourceKind::Table(table) => {
                self.rows(*table)?.into_iter().try_for_each(|(_, _, row)| on_row(self, row))
            }
            SourceKind::Deleted(table, filter) => {
                let columns = self.details[table].columns.clone();
                for (leaf, id, row) in self.rows(*table)? {
                    if holds(filter.as_ref(), &[("", &columns, &row)])? {
                        self.statement.delete(leaf, id)?;
                        on_row(self, row)?;
                    }
                }
                Ok(())
            }
            SourceKind::Rows(rows) => rows.iter().try_for_each(|row| {
                let row = row.iter().map(|value| value.evaluate(&[]));
                on_row(self, row.collect::<Result<_, _>>()?)
            }),
            SourceKind::Series(first, last, step) => {
                let number =
                    |expression: &Expression| expression.evaluate(&[]).map(|value| value.as_int());
                let (Some(first), Some(last), Some(step)) =
                    (number(first)?, number(last)?, number(step)?)
                else {
                    return unknown("a series of other values");
                };
                let mut all = (first..=last).step_by(step.max(1) as usize);
                all.try_for_each(|number| on_row(self, vec![Value::Int(number)]))
            }
            SourceKind::Query(query) => {
                let columns = query.from.as_ref().map_or_else(Vec::new, |from| self.columns(from));
                let (name, mut remaining) =
                    (query.from.as_ref().map_or("", |from| &from.name), query.limit);
                let mut process_row = |writer: &mut Self, row: Vec<Value>| {
                    let scope = [(name, &columns[..], &row[..])];
                    if remaining == 0 || !holds(query.filter.as_ref(), &scope)? {
                        return Ok(());
                    }
                    remaining -= 1;
                    let Some(items) = &query.items else { return on_row(writer, row) };
                    let row = items.iter().map(|item| item.evaluate(&scope));
                    on_row(writer, row.collect::<Result<_, _>>()?)
                };
                match &query.from {
                    Some(from) => self.for_each_row(from, &mut process_row),
                    None => process_row(self, Vec::new()),
                }
            }
        }
    }

    fn default_value(&mut self, table: TableId, at: usize) -> Result<Value, Failure> {
        let details = self.details.entry(table).or_default();
        match &details.defaults[at] {
            Expression::Call(name, _) if name == "nextval" => {
                details.last_serial += 1;
                Ok(Value::Int(details.last_serial))
            }
            default => default.evaluate(&[]),
        }
    }

    /// Casts values to their column types, computes generated columns, and evaluates `CHECK`
    /// constraints.
    fn finish_row(&self, table: TableId, values: &mut [Value]) -> Result<(), Failure> {
        let details = &self.details[&table];
        for (value, kind) in values.iter_mut().zip(&details.types) {
            *value = cast(value.clone(), *kind)?;
        }
        for (at, generated) in details.generated.iter().enumerate() {
            if let Some(generated) = generated {
                let value = generated.evaluate(&[("", &details.columns, values)])?;
                values[at] = cast(value, details.types[at])?;
            }
        }
        for check in &details.checks {
            if check.evaluate(&[("", &details.columns, values)])? == Value::Bool(false) {
                return refused("a check fails");
            }
        }
        Ok(())
    }

    fn new_row(
        &mut self,
        table: TableId,
        columns: &[usize],
        given: &[Expression],
        scope: &Scope,
    ) -> Result<Vec<Value>, Failure> {
        let mut values = Vec::new();
        for at in 0..self.details[&table].columns.len() {
            let given = columns.iter().position(|column| *column == at).and_then(|n| given.get(n));
            values.push(match given {
                None | Some(Expression::Default) => self.default_value(table, at)?,
                Some(given) => given.evaluate(scope)?,
            });
        }
        self.finish_row(table, &mut values)?;
        Ok(values)
    }

    /// Returns the leaf partition to which a row with these values belongs.
    fn partition(&self, table: TableId, values: &[Value]) -> Result<TableId, Failure> {
        if !self.schema.tables[&table].is_partitioned {
            return Ok(table);
        }
        let details = &self.details[&table];
        let scope = [("", &details.columns[..], values)];
        let key = details.partition_key.iter().map(|part| part.evaluate(&scope));
        let key = key.collect::<Result<Vec<Value>, Failure>>()?;
        let parts =
            self.schema.tables.iter().filter(|(_, other)| other.partition_of == Some(table));
        let parts: Vec<TableId> = parts.map(|(id, _)| *id).collect();
        let contains_key = |id: &&TableId| match &self.details[*id].bound {
            Bound::Default => false,
            Bound::List(all) => all.contains(&key[0]),
            Bound::Range(from, to) => {
                let reaches = |limit: &Vec<Option<Value>>| {
                    let differs =
                        key.iter().zip(limit).find(|(key, limit)| Some(*key) != limit.as_ref());
                    differs.map(|(key, limit)| limit.as_ref().map(|limit| key > limit))
                };
                // `None` means `MINVALUE` in the lower bound and `MAXVALUE` in the upper bound.
                reaches(from).is_none_or(|beyond| beyond.unwrap_or(true))
                    && reaches(to).is_some_and(|beyond| !beyond.unwrap_or(false))
            }
        };
        let is_default = |id: &&TableId| matches!(self.details[*id].bound, Bound::Default);
        match parts.iter().find(contains_key).or_else(|| parts.iter().find(is_default)) {
            Some(part) => self.partition(*part, values),
            None => refused("no partition has such rows"),
        }
    }

    fn insert(&mut self, insert: &Insert) -> Result<(), Failure> {
        if let SourceKind::Rows(rows) = &insert.source.kind {
            return rows.iter().try_for_each(|row| self.insert_row(insert, row));
        }
        self.for_each_row(&insert.source, &mut |writer, row| {
            let row: Vec<Expression> = row.into_iter().map(Expression::Value).collect();
            writer.insert_row(insert, &row)
        })
    }

    fn insert_row(&mut self, insert: &Insert, row: &[Expression]) -> Result<(), Failure> {
        let values = self.new_row(insert.table, &insert.columns, row, &[])?;
        let leaf = self.partition(insert.table, &values)?;
        let Some((keys, set, filter)) = &insert.conflict else {
            self.statement.insert(leaf, values)?;
            return Ok(());
        };
        let mut found = None;
        for key in keys {
            found = found.or(self.statement.find(leaf, *key, &values)?);
        }
        let Some(id) = found else {
            self.statement.insert(leaf, values)?;
            return Ok(());
        };
        let all = self.statement.rows(leaf)?;
        let Some((_, old)) = all.into_iter().find(|(own, _)| *own == id) else { return Ok(()) };
        let columns = self.details[&insert.table].columns.clone();
        let scope = [(&insert.name[..], &columns[..], &old[..]), ("excluded", &columns, &values)];
        if !set.is_empty() && holds(filter.as_ref(), &scope)? {
            self.update(leaf, id, &old, set, &scope)?;
        }
        Ok(())
    }

    /// Updates a row, moving it to another partition if its partition key requires that.
    fn update(
        &mut self,
        table: TableId,
        id: RowId,
        old: &[Value],
        set: &Assignments,
        scope: &Scope,
    ) -> Result<(), Failure> {
        let mut values = old.to_vec();
        let mut changed = Vec::new();
        for (at, expression) in set {
            // A column that is assigned to itself does not count as changed.
            let column_name = &self.details[&table].columns[*at];
            let is_same_column = |qualifier: &Option<String>, name| {
                name == column_name && qualifier.as_deref() != Some("excluded")
            };
            if let Expression::Column(qualifier, name) = expression
                && is_same_column(qualifier, name)
                && expression.evaluate(scope)? == old[*at]
            {
                continue;
            }
            values[*at] = match expression {
                Expression::Default => self.default_value(table, *at)?,
                to => to.evaluate(scope)?,
            };
            changed.push(*at);
        }
        self.finish_row(table, &mut values)?;
        let generated = self.details[&table].generated.iter().enumerate();
        changed.extend(generated.filter(|(_, expression)| expression.is_some()).map(|(at, _)| at));
        if let Some(parent) = self.schema.tables[&table].partition_of {
            let leaf = self.partition(parent, &values)?;
            if leaf != table {
                self.statement.delete(table, id)?;
                self.statement.insert(leaf, values)?;
                return Ok(());
            }
        }
        let set: Vec<(usize, Value)> =
            changed.into_iter().map(|at| (at, values[at].clone())).collect();
        self.statement.update(table, id, &set)?;
        Ok(())
    }
}
