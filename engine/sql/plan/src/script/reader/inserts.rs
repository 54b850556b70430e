//! `INSERT`: fits the columns of a query to those of its target.

use std::sync::Arc;

use stormglass_sql_formats::table::description::{ChangelogMode, TableDescription};
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::{Expression, Operation};
use stormglass_sql_functions::types::SqlType::{self, *};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{
    ColumnDef, CreateTable, Expr, ExprKind, Ident, InsertInto, OnConflict, ParsedStatement,
    SqlResult, TextRange, error_at, fail_at,
};

use super::{Refusal, ScriptReader, TableUse, likely_error};
use crate::create_table::{
    bind_over_columns, column_index, have_same_rows, is_equivalent, share_upserts,
};
use crate::job::{Insert, WrittenInsert};
use crate::query::resolve::resolve_query;
use crate::relation::totals::add_placeholders;
use crate::relation::upsert_keys::UpsertKeys;
use crate::relation::{Operator, Relation};
use crate::script::namespace::SchemaObject;
use crate::settings::{FlinkVersion, IgnoredInput, ScriptNote, ScriptNoteKind};

/// Name of the sink of a query without a target.
const PUBLISH: &str = "publish";

/// Adds the columns of a query to a table that is created from it, and returns their names.
pub(super) fn add_columns(table: &mut CreateTable, query: &Relation) -> Vec<Ident> {
    let mut names = Vec::new();
    for column in &query.columns {
        let name = Ident::new(&column.name, &table.name.location);
        let declared = table.columns.iter().position(|(other, _)| other.name == name.name);
        let declared = declared.map(|at| table.columns.remove(at));
        table.columns.push(declared.unwrap_or((name.clone(), ColumnDef::Type(column.ty))));
        names.push(name);
    }
    names
}

/// Whether Flink writes values of one type to a column of another without a `CAST`.
fn is_assignable(from: SqlType, to: SqlType) -> bool {
    match (from, to) {
        (Null, _) | (Char(_), Char(_)) | (Char(_) | Varchar(_), Varchar(_)) => true,
        (_, TinyInt | SmallInt | Int | BigInt) => from.common_type(to) == Some(to),
        (_, Float) => from.is_number() && from != Double,
        (_, Double | Decimal(..)) => from.is_number(),
        (Timestamp(_), Date | Time(_)) | (Time(_), Time(_)) => true,
        (Timestamp(_) | TimestampLtz(_), Timestamp(_) | TimestampLtz(_)) => true,
        _ => from == to || from.parts_fit(to, is_assignable),
    }
}

/// Returns a note if a query's column names are those of its `targets` in a different order.
fn swapped_columns(query: &Relation, targets: &[&str], location: &TextRange) -> Option<ScriptNote> {
    let pairs = query.columns.iter().map(|column| &*column.name).zip(targets.iter().copied());
    let moved = Vec::from_iter(pairs.filter(|(from, to)| from != to));
    // Find a pair in which both names also occur, misplaced, on the other side.
    let (from, to) = moved.iter().find(|(from, to)| {
        moved.iter().any(|(_, other)| other == from) && moved.iter().any(|(other, _)| other == to)
    })?;
    let text = format!(
        "the query's column names: columns are matched by position, so `{from}` is written to \
         `{to}`"
    );
    Some(likely_error(location, text))
}

/// Whether two declarations overwrite each other's values, but cannot share a sink. An upsert into
/// a database sets only its own columns, whereas a Kafka record replaces the whole value.
fn collide_unnoticed(table: &TableDescription, other: &TableDescription) -> bool {
    let mut values = (0..table.columns.len()).filter(|at| !table.key.contains(at));
    let is_shared = |at: usize| other.columns.iter().any(|to| to.name == table.columns[at].name);
    share_upserts(table, other)
        && !have_same_rows(table, other)
        && (table.connector.is_kafka() || values.any(is_shared))
}

/// Marks the variances of integers that Flink computes from sums: all in 1.20.3, and those of
/// `OVER` in 2.3.0.
fn mark_variances_by_sums(relation: &mut Relation, version: FlinkVersion) {
    let calls = match &mut relation.operator {
        Operator::Over { calls, .. } => &mut calls[..],
        Operator::Group { calls, .. } if version == FlinkVersion::V1_20 => &mut calls[..],
        _ => &mut [],
    };
    for call in calls {
        if let Aggregate::Variance { by_sums, .. } = &mut call.function {
            *by_sums = call.ty.is_integer();
        }
    }
    relation.inputs.iter_mut().for_each(|input| mark_variances_by_sums(input, version));
}

impl ScriptReader<'_> {
    pub(super) fn insert(
        &mut self,
        insert: &InsertInto,
        parsed: &ParsedStatement,
    ) -> Result<(), Refusal> {
        let InsertInto { target, partition, columns, query, on_conflict } = insert;

        if on_conflict.is_some() && self.session.version == FlinkVersion::V1_20 {
            let help = "remove the clause: that release deduplicates without it";
            return Err(error_at(&parsed.location, "Flink 1.20 has no ON CONFLICT", help).into());
        }
        let (path, location) = (self.namespace.path(target)?, &target.name.location);
        let (relation, written) = self.plan(query, parsed)?;
        let written = WrittenInsert::new(written);
        // A catalog can have tables that the script does not declare.
        if let (None, Some(kind)) = (self.namespace.find(&path), self.namespace.catalog_type(&path))
        {
            let mut table = CreateTable::named(target.name.clone());
            add_columns(&mut table, &relation);
            let at = self.declare(table, Some(kind.to_string()))?;
            let text = format!("table `{}`: the columns of its query replace its own", path[2]);
            self.notes.push(ScriptNoteKind::Stub.at(location, text));
            Arc::make_mut(&mut self.tables[at].description).accepts = ChangelogMode::All;
            self.namespace.insert(path, false, SchemaObject::Table(at));
            self.use_table(at, location, TableUse::Write)?;
            return self.add_insert(relation, written, Some(at), *on_conflict, parsed);
        }
        let at = self.with_hint(self.find_table(target)?.1, target, parsed)?;
        self.use_table(at, location, TableUse::Write)?;
        let relation = self.fit_to_target(relation, at, columns, partition, location)?;
        let at = self.with_key_of_query(at, &relation, &target.name)?;
        let written =
            WrittenInsert { columns: columns.clone(), partition: partition.clone(), ..written };
        self.add_insert(relation, written, Some(at), *on_conflict, parsed)
    }

    /// Returns the target with the key of its query, if it is an upsert sink of Flink 1.10.
    fn with_key_of_query(
        &mut self,
        at: usize,
        query: &Relation,
        name: &Ident,
    ) -> Result<usize, Refusal> {
        let table = &self.tables[at];
        let option = |key| table.description.option(key);
        let is_upsert = option("connector.type").is_some_and(|connector| {
            connector == "jdbc" || connector != "kafka" && option("update-mode") == Some("upsert")
        });
        if !is_upsert || !table.key.is_empty() {
            return Ok(at);
        }
        let keys = UpsertKeys { tables: &self.tables, is_lenient: true }.of(query);
        let Some(key) = keys.iter().find(|key| !key.is_empty()) else { return Ok(at) };
        let written = table.written_columns();
        let column =
            |at: &usize| Ident { name: table.columns[written[*at]].name.clone(), ..name.clone() };
        let key = key.iter().map(column).collect();
        let at = self.redeclare(at, CreateTable { key, ..CreateTable::named(name.clone()) })?;
        self.use_table(at, &name.location, TableUse::Write)?;
        Ok(at)
    }

    /// Returns a relation with the written columns of the target. `names` are the columns that the
    /// query fills. If there are none, it fills all columns for which `partition` has no value.
    pub(super) fn fit_to_target(
        &mut self,
        mut relation: Relation,
        target: usize,
        names: &[Ident],
        partition: &[(Ident, Expr)],
        location: &TextRange,
    ) -> SqlResult<Relation> {
        let table = &self.tables[target];
        let (written, table_name) = (table.written_columns(), &table.description.declared_name);
        let mut named = Vec::new();
        for name in partition.iter().map(|(name, _)| name).chain(names) {
            let at = column_index(&table.columns, name)?;
            if !written.contains(&at) || named.contains(&at) {
                let why = if named.contains(&at) { "given twice" } else { "computed or VIRTUAL" };
                let message = format!("`{}` is {why}", name.name);
                return fail_at(&name.location, message, "remove it from this list");
            }
            named.push(at);
        }
        let (constant, mut filled) = (&named[..partition.len()], named[partition.len()..].to_vec());
        if names.is_empty() {
            filled.extend(written.iter().filter(|at| !constant.contains(at)));
        }
        if filled.len() != relation.width() {
            let names: Vec<&str> = filled.iter().map(|at| &*table.columns[*at].name).collect();
            let (found, wanted) = (relation.width(), filled.len());
            let message = format!(
                "wrong number of columns: the query has {found}, but `{table_name}` takes {wanted}"
            );
            return fail_at(location, message, format!("select {}", names.join(", ")));
        }
        let targets = Vec::from_iter(filled.iter().map(|at| &*table.columns[*at].name));
        self.notes.extend(swapped_columns(&relation, &targets, location));
        let (mut exprs, mut columns) = (Vec::new(), Vec::new());
        for at in written {
            let Column { name, ty, .. } = &table.columns[at];
            let position = |among: &[usize]| among.iter().position(|other| *other == at);
            let expr = if let Some(from) = position(&filled) {
                self.assign(&mut relation, from, &table.columns[at], location)?
            } else if let Some(from) = position(constant) {
                let operand = Box::new(partition[from].1.clone());
                let location = operand.location.clone();
                let kind = ExprKind::Cast { operand, to: *ty, is_try: false };
                bind_over_columns(&Expr { kind, location }, &[])?
            } else if table.description.columns[at].is_not_null {
                let message = format!("`{name}` of `{table_name}` is NOT NULL, but gets no value");
                return fail_at(location, message, "add it to the columns and to the query");
            } else {
                Expression::null(*ty)
            };
            let role = expr.as_column().map(|from| relation.columns[from].role);
            let role = role.filter(|role| *role != Role::Proctime).unwrap_or_default();
            columns.push(Column::new(name, *ty).with_role(role));
            exprs.push(expr);
        }
        // If one column needs a cast, Flink casts the event times, too.
        if exprs.iter().any(|expr| expr.as_column().is_none() && expr.as_literal().is_none()) {
            columns.iter_mut().for_each(|column| column.role = Role::Plain);
        }
        let is_same = |(at, expr): (usize, &Expression)| {
            expr.as_column() == Some(at) && relation.columns[at].role != Role::Proctime
        };
        Ok(match exprs.len() == relation.width() && exprs.iter().enumerate().all(is_same) {
            true => Relation { columns, ..relation },
            false => relation.step(Step::Project(exprs), columns),
        })
    }

    /// Returns the column `from` of a query, converted to the type of the column `to`.
    fn assign(
        &self,
        relation: &mut Relation,
        from: usize,
        to: &Column,
        location: &TextRange,
    ) -> SqlResult<Expression> {
        // The target decides the type of NULL, and that of a user-defined function.
        if let Operator::Step(Step::Project(exprs)) = &mut relation.operator
            && exprs[from].ty == Null
        {
            exprs[from] = exprs[from].clone().cast(to.ty);
            relation.columns[from].ty = to.ty;
        }
        let ty = relation.columns[from].ty;
        if !is_assignable(ty, to.ty) {
            let message =
                format!("column {} of the query is {ty}, and `{}` is {}", from + 1, to.name, to.ty);
            let help = format!("columns are matched by position; write CAST(... AS {})", to.ty);
            return fail_at(location, message, help);
        }
        let column = Expression::column(from, ty);
        Ok(match (ty, to.ty) {
            // No cast here: it would truncate an overlong value before the length enforcer sees it.
            (Char(length) | Varchar(length), Varchar(limit)) if length <= limit => column,
            _ if ty == to.ty || ty == Null => column.typed_if_null(to.ty),
            _ => Expression::call(Operation::Cast { is_try: false }, vec![column], to.ty),
        })
    }

    /// Resolves a planned query, and records it as an insert of the job or of an `EXPLAIN`.
    pub(super) fn add_insert(
        &mut self,
        mut relation: Relation,
        written: WrittenInsert,
        target: Option<usize>,
        on_conflict: Option<OnConflict>,
        parsed: &ParsedStatement,
    ) -> Result<(), Refusal> {
        if let Some(options) = &self.options {
            options.check_query(&self.session.settings, &parsed.location)?;
        }
        for at in relation.scanned_tables() {
            self.use_table(at, &parsed.location, TableUse::Read)?;
        }
        let resolved = resolve_query(&mut relation, &self.session, &parsed.location)?;
        self.notes.extend(resolved.notes);
        mark_variances_by_sums(&mut relation, self.session.version);
        if self.session.settings.is_batch {
            add_placeholders(&mut relation);
        }
        if self.scenario.is_none() {
            self.stream_values(&mut relation, &parsed.location)?;
        }
        // A hint without an effect does not make a second sink.
        let target = target.map(|at| {
            let mut earlier = self.inserts.iter().filter_map(|insert| insert.target);
            let table = |at: usize| &self.tables[at].description;
            earlier.find(|other| is_equivalent(table(*other), table(at))).unwrap_or(at)
        });
        let table = |at: usize| &self.tables[at].description;
        let mut earlier = self.inserts.iter().filter_map(|insert| insert.target).map(table);
        if let Some(table) = target.map(table)
            && let Some(other) = earlier.find(|other| collide_unnoticed(table, other))
        {
            let text = format!(
                "that `{}` can overwrite the rows of `{}` in one table: declare both alike to test \
                 this",
                table.declared_name, other.declared_name
            );
            let ignored = Some(IgnoredInput::SharedTable);
            self.notes.push(ScriptNote { ignored, ..likely_error(&parsed.location, text) });
        }
        // The inserts of one statement set form one job. Any other insert begins the next job.
        let next_job = |last: &Insert| last.job + usize::from(last.statement < parsed.set_number);
        let insert = Insert {
            written,
            stub_types: resolved.stub_types,
            relation,
            target,
            sink: target
                .map_or_else(|| self.unique_name(PUBLISH), |at| self.tables[at].name.clone()),
            on_conflict,
            is_keyed: false,
            settings: self.session.settings.clone(),
            version: self.session.version,
            statement: parsed.number,
            job: self.inserts.last().map_or(1, next_job),
            location: parsed.own_start..parsed.location.end,
        };
        let inserts = if parsed.is_explained { &mut self.explained } else { &mut self.inserts };
        inserts.push(insert);
        Ok(())
    }
}
