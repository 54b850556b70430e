//! Evaluates `FROM`: tables, views, and each kind of join.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values.

use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::binder::Scope;
use stormglass_sql_plan::job::WrittenSource;
use stormglass_sql_plan::relation::{Operator, Relation};
use stormglass_sql_syntax::{
    Expr, Ident, JoinClause, Query, Select, TableRef, TableRefKind, conjuncts,
};

use super::context::{Context, Evaluated, Moment, unsupported};
use super::grid::Grid;
use super::joins::Join;
use super::sink::assigned;
use super::tables::TableReader;
use crate::cell::{Cell, OpenCause};
use crate::line::{Lane, Line};

/// Applies the aliases of an item of `FROM`.
pub(super) fn aliased(grid: Grid, source: &TableRef) -> Grid {
    let table_name =
        if let TableRefKind::Table(name, _) = &source.kind { Some(name) } else { None };
    grid.renamed(source.alias.as_ref().or(table_name), &source.columns)
}

impl Context<'_> {
    /// Joins the items of `FROM` from left to right, starting from one empty row.
    pub(super) fn joined_sources(&self, select: &Select) -> Evaluated<Grid> {
        let filter = select.filter.as_ref().map(conjuncts).unwrap_or_default();
        let mut grid = Grid { lines: vec![self.literal_line(Vec::new())], ..Grid::default() };
        for (at, clause) in select.from.iter().enumerate() {
            // `WHERE` is applied during the join only if no outer join would then pad a row that
            // has lost its partner.
            let is_inner =
                !clause.keeps_left && !select.from[at..].iter().any(|later| later.keeps_right);
            let early = if is_inner { &filter[..] } else { &[] };
            grid = match &clause.source.kind {
                TableRefKind::Unnest { .. } => self.unnest(grid, clause)?,
                _ if at == 0 => self.source(&clause.source)?,
                TableRefKind::Table(name, Some(time)) => {
                    self.join_as_of(grid, clause, name, time)?
                }
                TableRefKind::Query { query, lateral: true } => {
                    self.join_lateral(grid, clause, query)?
                }
                _ => {
                    let right = self.source(&clause.source)?;
                    grid.forget_arrivals();
                    grid.has_updates |= clause.keeps_left || clause.keeps_right;
                    let mut join = Join::new(*self, clause, grid, &right)?;
                    join.restrict(early);
                    join.with_lines(&right.lines)?
                }
            };
        }
        Ok(grid)
    }

    pub(super) fn source(&self, source: &TableRef) -> Evaluated<Grid> {
        let grid = match &source.kind {
            TableRefKind::Table(name, _) => self.named(name)?,
            TableRefKind::Query { query, .. } => self.query(query)?,
            TableRefKind::Windows(input, call) => self.window_function(input, call)?.expanded()?,
            TableRefKind::Changelog(input, call) => {
                self.changelog(input, call, &source.location)?
            }
            TableRefKind::Matches(input, clause) => self.matches(self.source(input)?, clause)?,
            TableRefKind::Unnest { .. } => unreachable!("UNNEST is always joined"),
        };
        Ok(aliased(grid, source))
    }

    /// Resolves a name to a common table expression, a view or a table, and evaluates it.
    fn named(&self, name: &Ident) -> Evaluated<Grid> {
        let position = name.location.start;
        let view_path = &[self.view_path, &[position]].concat();
        let common = self.with.iter().rposition(|(other, ..)| other.name == name.name);
        if let Some(at) = common
            && !self.written.qualified.contains(&position)
        {
            let (_, columns, query) = self.with[at];
            return Ok(Context { with: &self.with[..at], view_path, ..*self }
                .query(query)?
                .renamed(None, columns));
        }
        match self.written.sources.get(&position) {
            Some(WrittenSource::View(written, columns)) => {
                Ok(Context { written, with: &[], view_path, ..*self }
                    .query(&written.query)?
                    .renamed(None, columns))
            }
            Some(WrittenSource::Materialized(written, at)) => {
                let mut grid =
                    Context { written, with: &[], view_path, ..*self }.query(&written.query)?;
                let columns = &self.database.tables[*at].columns;
                let stored = |at: usize| assigned(grid.scope.column(at), columns[at].ty);
                let values = Vec::from_iter((0..columns.len()).map(stored));
                grid.project(&self.formulas(&values, &name.location), Scope::new(columns, None));
                Ok(grid)
            }
            _ => TableReader::scan(*self, self.table_index(name)?, &name.location),
        }
    }

    pub(super) fn reader<'r>(&'r self, name: &'r Ident) -> Evaluated<TableReader<'r>> {
        let index = self.table_index(name)?;
        Ok(TableReader::new(*self, index, self.database.inputs.of(index)?, &name.location))
    }

    fn table_index(&self, name: &Ident) -> Evaluated<usize> {
        let index = match self.written.sources.get(&name.location.start) {
            Some(WrittenSource::Table(at)) => Some(*at),
            Some(WrittenSource::View(..) | WrittenSource::Materialized(..)) => None,
            None => self.database.tables.iter().rposition(|table| table.name == name.name),
        };
        match index {
            Some(index) => Ok(index),
            None => unsupported(
                &name.location,
                &format!("`{}` is not a table", name.name),
                "name the table itself",
            ),
        }
    }

    fn join_lateral(&self, mut left: Grid, clause: &JoinClause, query: &Query) -> Evaluated<Grid> {
        let answers = self.answers(query, &left)?;
        left.forget_arrivals();
        left.has_updates = true;
        let mut results = answers.by_line.iter().map(|at| &answers.results[*at]);
        let join = Join::new(*self, clause, left, &aliased(answers.header, &clause.source))?;
        match clause.keeps_right {
            // The planner has checked that the query does not depend on the left side.
            true => join.with_lines(&self.query(query)?.lines),
            false => join.lateral(&mut |_| Ok(results.next().cloned().unwrap_or_default())),
        }
    }

    /// Evaluates `FOR SYSTEM_TIME AS OF`: a temporal join for an event time, and otherwise a
    /// look-up join.
    fn join_as_of(
        &self,
        mut left: Grid,
        clause: &JoinClause,
        name: &Ident,
        time: &Expr,
    ) -> Evaluated<Grid> {
        let column = left.scope.binder().bind_expr(time).ok().and_then(|time| time.as_column());
        // The `MAX` of a time has no role here, so only the plan says which kind of time it is.
        let condition = clause.on.as_ref().map_or(&clause.source.location, |on| &on.location);
        let is_look_up = |part: &Relation| match &part.operator {
            Operator::LookupJoin { location, .. } => location == condition,
            _ => false,
        };
        let is_event_time = |at: &usize| match left.column(*at).role {
            Role::Plain => !self.insert.is_some_and(|insert| insert.relation.any(&is_look_up)),
            role => role != Role::Proctime,
        };
        let Some(time) = column.filter(is_event_time) else {
            return self.look_up(left, clause, &self.reader(name)?);
        };
        let versions = Context { moment: Moment::Versions, ..*self }.source(&clause.source)?;
        let versions = Grid { has_updates: false, ..versions };
        left.forget_arrivals();
        Join::new(*self, clause, left, &versions)?.with_versions(versions.lines, time)
    }

    /// Evaluates a look-up join. If a schedule orders all changes, each left line joins the rows
    /// that are valid at its step. Otherwise it can find any version.
    fn look_up(
        &self,
        mut left: Grid,
        clause: &JoinClause,
        table: &TableReader<'_>,
    ) -> Evaluated<Grid> {
        let right = |grid| Grid { has_updates: false, ..aliased(grid, &clause.source) };
        let Some(rows) = table.by_step().map(right) else {
            let rows = right(table.looked_up());
            return Join::new(*self, clause, left, &rows)?.with_lines(&rows.lines);
        };
        let origin = OpenCause::ChangingLookup.at(&clause.source.location);
        let step = |line: &Line| match line.arrival.filter(|arrival| arrival.lane == Lane::Steps) {
            Some(arrival) => Cell::Exact(i64::from(arrival.number).into()),
            None => Cell::between(0, i64::from(u32::MAX), &origin),
        };
        let time = left.append(SqlType::BigInt, step);
        left.scope.0[time] = (None, Column::new("", SqlType::BigInt).with_role(Role::Proctime));
        Join::new(*self, clause, left, &rows)?.with_versions(rows.lines, time)
    }
}
