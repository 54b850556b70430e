//! Evaluates a query as it is written, in nested loops over its syntax tree.
//!
//! The batch evaluation shares the binder, the logical plan and the expressions with the operators,
//! so a mistake there is on both sides. This one shares the parser, and reads tables (formats and
//! computed columns) as the job does. It knows integers, strings and timestamps, and gives up on
//! everything else, on overflow, and on ties.
//!
//! This file has queries and joins, `values` has expressions, and `patterns` `MATCH_RECOGNIZE`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use stormglass_api::value::Value;
use stormglass_sql::job::{WrittenQuery, WrittenSource};
use stormglass_sql_functions::column::Column;
use stormglass_sql_syntax::{
    Expr, ExprKind, Ident, JoinClause, Query, QueryBody, Select, SelectItem, SetOperator, SortKey,
    TableRef, TableRefKind, WindowCall,
};

use self::values::Datum;
pub(super) use self::values::is_known_type;

mod patterns;
mod values;

pub(super) const MAX_RECORDS: u64 = 1_000;
/// Maximum number of evaluated expressions and joined pairs.
const MAX_STEPS: u32 = 1_000_000;

/// A value, or the reason to give up.
type Known<T> = Result<T, String>;
type Line = Vec<Datum>;
/// Table alias and name of a column.
type Label = (String, String);
/// Returns the columns and final rows of a table of the job.
type ReadTable<'a> = dyn Fn(usize) -> Known<(Vec<Column>, Vec<Vec<Value>>)> + 'a;

pub(super) fn unknown<T>(what: impl std::fmt::Display) -> Known<T> {
    Err(format!("the naive evaluation does not cover {what}"))
}

#[derive(Clone, Default)]
struct Grid {
    labels: Vec<Label>,
    rows: Vec<Line>,
}

impl Grid {
    fn renamed(mut self, names: &[Ident]) -> Grid {
        self.labels.iter_mut().zip(names).for_each(|((_, name), new)| name.clone_from(&new.name));
        self
    }
}

/// Everything that the names in a query can refer to.
#[derive(Clone, Copy)]
struct Env<'a> {
    read: &'a ReadTable<'a>,
    steps: &'a Cell<u32>,
    /// Tables and views by the position of their name in the script.
    cache: &'a RefCell<BTreeMap<usize, Rc<Grid>>>,
    written: &'a WrittenQuery,
    /// Common table expressions, the innermost last.
    with: &'a [(String, Rc<Grid>)],
    select: Option<&'a Select>,
    labels: &'a [Label],
    row: &'a [Datum],
    /// The rows of the current group, and the columns that its grouping set leaves out.
    group: Option<(&'a [&'a Line], &'a [usize])>,
    /// All rows that `OVER` sees, and the position of the current one.
    peers: Option<(&'a [Line], usize)>,
    /// The rows of a match, each with its variable.
    matched: Option<&'a [(&'a str, &'a Line)]>,
    outer: Option<&'a Env<'a>>,
}

/// Returns the rows of a query as a sink shows them.
pub(super) fn evaluate(written: &WrittenQuery, read: &ReadTable<'_>) -> Known<Vec<Vec<Value>>> {
    let (steps, cache) = (&Cell::new(0), &RefCell::default());
    let (with, select, labels, row, group, peers, matched, outer) = Default::default();
    let env = Env {
        read,
        steps,
        cache,
        written,
        with,
        select,
        labels,
        row,
        group,
        peers,
        matched,
        outer,
    };
    let rows = env.query(&written.query)?.rows;
    rows.into_iter().map(|row| row.into_iter().map(Datum::shown).collect()).collect()
}

impl<'a> Env<'a> {
    fn at(self, labels: &'a [Label], row: &'a [Datum]) -> Env<'a> {
        Env { labels, row, group: None, peers: None, matched: None, ..self }
    }

    fn step(&self) -> Known<()> {
        self.steps.update(|steps| steps + 1);
        if self.steps.get() > MAX_STEPS { unknown("more than a million steps") } else { Ok(()) }
    }

    fn subquery(&self, query: &Query) -> Known<Grid> {
        Env { outer: Some(self), ..self.at(&[], &[]) }.query(query)
    }

    fn query(&self, query: &Query) -> Known<Grid> {
        let mut with = self.with.to_vec();
        for (name, columns, query) in &query.with {
            let grid = Env { with: &with, ..*self }.query(query)?.renamed(columns);
            with.push((name.name.clone(), grid.into()));
        }
        let mut grid = Env { with: &with, ..*self }.body(&query.body)?;
        if query.limit.is_some() || query.offset > 0 {
            let all = (0..grid.rows.len()).collect();
            // A key that is not selected is unknown here, and must not be taken from an outer row.
            let env = Env { outer: None, ..self.at(&grid.labels, &[]) };
            let is_strict = true;
            let order = env.sorted(&grid.rows, all, &query.order, is_strict)?;
            let kept = order.iter().skip(query.offset as usize);
            let kept = kept.take(query.limit.unwrap_or(u32::MAX) as usize);
            grid.rows = kept.map(|(_, at)| grid.rows[*at].clone()).collect();
        }
        Ok(grid)
    }

    fn body(&self, body: &QueryBody) -> Known<Grid> {
        let (operator, all, [left, right]) = match body {
            QueryBody::Select(select) => {
                return Env { select: Some(select), ..*self }.select(select);
            }
            QueryBody::Query(query) => return self.query(query),
            QueryBody::Values(rows) => {
                let rows = rows.iter().map(|row| self.values(row)).collect::<Known<Vec<_>>>()?;
                return Ok(Grid { labels: vec![Label::default(); rows[0].len()], rows });
            }
            QueryBody::Set { operator, all, sides, .. } => (operator, *all, &**sides),
        };
        let (left, right) = (self.body(left)?, self.body(right)?);
        let mut counts = BTreeMap::<Line, [usize; 2]>::new();
        for (side, rows) in [left.rows, right.rows].into_iter().enumerate() {
            rows.into_iter().for_each(|row| counts.entry(row).or_default()[side] += 1);
        }
        let most = if all { usize::MAX } else { 1 };
        let copies = |[left, right]: [usize; 2]| match operator {
            SetOperator::Union => (left + right).min(most),
            SetOperator::Intersect => left.min(right).min(most),
            SetOperator::Except => left.min(most).saturating_sub(right),
        };
        if !all || *operator != SetOperator::Union {
            counts.keys().try_for_each(|row| values::require_known(row))?;
        }
        let rows = counts.into_iter().flat_map(|(row, counts)| vec![row; copies(counts)]);
        Ok(Grid { labels: left.labels, rows: rows.collect() })
    }

    fn select(&self, select: &Select) -> Known<Grid> {
        let one_row = Grid { labels: Vec::new(), rows: vec![Vec::new()] };
        let Grid { labels, rows } =
            select.from.iter().try_fold(one_row, |left, next| self.join(left, next))?;
        let mut kept = Vec::new();
        for row in rows {
            if self.at(&labels, &row).holds(select.filter.as_ref())? {
                kept.push(row);
            }
        }
        // Each column of the result is a column of the input (`Ok`), or an expression (`Err`).
        let (mut result, mut items) = (Grid::default(), Vec::new());
        for item in &select.items {
            let mut add = |name: &str, item| {
                result.labels.push((String::new(), name.to_string()));
                items.push(item);
            };
            match item {
                SelectItem::Wildcard(..) if select.from.iter().any(|item| item.using.is_some()) => {
                    return unknown("`*` after USING");
                }
                SelectItem::Wildcard(table, _) => (labels.iter().enumerate())
                    .filter(|(_, (own, _))| table.as_ref().is_none_or(|table| table.name == *own))
                    .for_each(|(at, (_, name))| add(name, Ok(at))),
                SelectItem::Expr(expr, alias) => {
                    let own =
                        if let ExprKind::Name(path) = &expr.kind { path.last() } else { None };
                    add(alias.as_ref().or(own).map_or("", |ident| &ident.name), Err(expr));
                }
            }
        }
        let mut emit = |env: Env<'_>| -> Known<()> {
            if env.holds(select.having.as_ref())? && env.holds(select.qualify.as_ref())? {
                let value = |item: &Result<usize, &Expr>| match item {
                    Ok(at) => Ok(env.row[*at].clone()),
                    Err(expr) => env.any_value(expr),
                };
                result.rows.push(items.iter().map(value).collect::<Known<_>>()?);
            }
            Ok(())
        };
        let aggregates = items.iter().filter_map(|item| item.err()).any(values::has_aggregate);
        if aggregates || !select.group.is_empty() || select.having.is_some() {
            self.at(&labels, &[]).for_each_group(select, &kept, &mut emit)?;
        } else {
            for (at, row) in kept.iter().enumerate() {
                emit(Env { peers: Some((&kept, at)), ..self.at(&labels, row) })?;
            }
        }
        if select.distinct {
            result.rows.iter().try_for_each(|row| values::require_known(row))?;
            result.rows = BTreeSet::from_iter(result.rows).into_iter().collect();
        }
        Ok(result)
    }

    fn for_each_group(
        &self,
        select: &Select,
        rows: &[Line],
        emit: &mut dyn FnMut(Env<'_>) -> Known<()>,
    ) -> Known<()> {
        let every_key = [Vec::from_iter(0..select.group.len())];
        let mut columns = Vec::new();
        for key in select.group.iter().filter(|_| select.grouping_sets.is_some()) {
            columns.push(self.column(key).map_or_else(|| unknown("sets of expressions"), Ok)?);
        }
        for set in select.grouping_sets.as_deref().unwrap_or(&every_key) {
            let mut left_out = columns.clone();
            left_out.retain(|column| set.iter().all(|key| columns[*key] != *column));
            let keys = Vec::from_iter(set.iter().map(|at| select.group[*at].clone()));
            if keys.is_empty() && rows.is_empty() {
                return unknown("an aggregate of no rows, for which a stream has no result");
            }
            for group in self.partitions(rows, &keys)? {
                let group = Vec::from_iter(group.into_iter().map(|at| &rows[at]));
                let mut row = group[0].clone();
                left_out.iter().for_each(|at| row[*at] = Datum::Null);
                emit(Env { group: Some((&group, &left_out)), ..self.at(self.labels, &row) })?;
            }
        }
        Ok(())
    }

    /// Returns the positions of the rows of each key.
    fn partitions(&self, rows: &[Line], keys: &[Expr]) -> Known<Vec<Vec<usize>>> {
        if keys.iter().any(|key| matches!(key.kind, ExprKind::Number(_))) {
            return unknown("keys that are numbers");
        }
        let mut all = BTreeMap::<Line, Vec<usize>>::new();
        for (at, row) in rows.iter().enumerate() {
            all.entry(self.at(self.labels, row).values(keys)?).or_default().push(at);
        }
        Ok(all.into_values().collect())
    }

    /// Sorts positions of rows, and returns each with its key. With `is_strict`, gives up if
    /// different rows have the same key.
    fn sorted(
        &self,
        rows: &[Line],
        among: Vec<usize>,
        order: &[SortKey],
        is_strict: bool,
    ) -> Known<Vec<(Line, usize)>> {
        let key = |at: usize| {
            let value = |key: &SortKey| match key.expr.kind {
                ExprKind::Number(_) => unknown("keys that are numbers"),
                _ => self.at(self.labels, &rows[at]).value(&key.expr),
            };
            Ok((order.iter().map(value).collect::<Known<Line>>()?, at))
        };
        let mut keyed = among.into_iter().map(key).collect::<Known<Vec<_>>>()?;
        for (at, key) in order.iter().enumerate().rev() {
            keyed.sort_by(|(a, _), (b, _)| {
                let has_null = a[at] == Datum::Null || b[at] == Datum::Null;
                let is_reversed = if has_null { !key.nulls_first } else { key.descending };
                if is_reversed { b[at].cmp(&a[at]) } else { a[at].cmp(&b[at]) }
            });
        }
        let is_tie = |pair: &[(Line, usize)]| {
            let ((a_key, a), (b_key, b)) = (&pair[0], &pair[1]);
            a_key == b_key && rows[*a] != rows[*b]
        };
        if is_strict && keyed.windows(2).any(is_tie) {
            unknown("ties in an order")
        } else {
            Ok(keyed)
        }
    }

    fn join(&self, left: Grid, clause: &JoinClause) -> Known<Grid> {
        let nulls = |labels: &[Label]| vec![Datum::Null; labels.len()];
        let is_lateral = matches!(
            clause.source.kind,
            TableRefKind::Unnest { .. } | TableRefKind::Query { lateral: true, .. }
        );
        let right_of = |row: &Line| self.at(&left.labels, row).table(&clause.source);
        let mut right = right_of(left.rows.first().unwrap_or(&nulls(&left.labels)))?;
        let labels = [&left.labels[..], &right.labels].concat();
        let mut using = Vec::new();
        for (at, (_, name)) in right.labels.iter().enumerate() {
            // A natural join has an empty list of names.
            let is_named =
                |all: &Vec<Ident>| all.is_empty() || all.iter().any(|other| other.name == *name);
            if clause.using.as_ref().is_some_and(is_named)
                && let Some(own) = left.labels.iter().position(|(_, other)| other == name)
            {
                using.push([own, left.labels.len() + at]);
            }
        }
        let (mut rows, mut matched) = (Vec::new(), BTreeSet::new());
        for own in &left.rows {
            if is_lateral {
                right = right_of(own)?;
            }
            let before = rows.len();
            for (at, other) in right.rows.iter().enumerate() {
                self.step()?;
                let row = [&own[..], other].concat();
                using.iter().try_for_each(|[a, _]| values::require_known(&row[*a..=*a]))?;
                if using.iter().all(|[a, b]| row[*a] == row[*b] && row[*a] != Datum::Null)
                    && self.at(&labels, &row).holds(clause.on.as_ref())?
                {
                    rows.push(row);
                    matched.insert(at);
                }
            }
            if clause.keeps_left && rows.len() == before {
                rows.push([own.clone(), nulls(&right.labels)].concat());
            }
        }
        let numbered = right.rows.iter().enumerate();
        let alone = numbered.filter(|(at, _)| clause.keeps_right && !matched.contains(at));
        rows.extend(alone.map(|(_, row)| [nulls(&left.labels), row.clone()].concat()));
        // A name without a table finds the first column, which is the merged one.
        for row in &mut rows {
            let merged =
                Vec::from_iter(using.iter().map(|[a, b]| row[*a].clone().max(row[*b].clone())));
            row.splice(..0, merged);
        }
        let merged = using.iter().map(|[a, _]| (String::new(), labels[*a].1.clone()));
        Ok(Grid { labels: merged.chain(labels.iter().cloned()).collect(), rows })
    }

    fn table(&self, table: &TableRef) -> Known<Grid> {
        let mut alias = table.alias.as_ref();
        let mut grid = match &table.kind {
            TableRefKind::Table(_, Some(_)) => return unknown("FOR SYSTEM_TIME AS OF"),
            TableRefKind::Table(name, None) => {
                alias = alias.or(Some(name));
                Grid::clone(&*self.named(name)?)
            }
            TableRefKind::Query { query, lateral: true } => self.subquery(query)?,
            TableRefKind::Query { query, .. } => self.at(&[], &[]).query(query)?,
            TableRefKind::Windows(input, call) => self.windows(self.table(input)?, call)?,
            TableRefKind::Matches(input, pattern) => self.matches(&self.table(input)?, pattern)?,
            TableRefKind::Unnest { collection, has_ordinality } => {
                let Datum::Array(items) = self.value(collection)? else {
                    return unknown("this UNNEST");
                };
                let width = 1 + usize::from(*has_ordinality);
                let rows = items
                    .into_iter()
                    .zip(1..)
                    .map(|(item, at)| [item, Datum::Int(at)][..width].to_vec());
                let name = alias
                    .filter(|_| width == 1)
                    .map(|alias| alias.name.clone())
                    .unwrap_or_default();
                Grid { labels: vec![(String::new(), name); width], rows: rows.collect() }
            }
        };
        if let Some(alias) = alias {
            grid.labels.iter_mut().for_each(|(owner, _)| owner.clone_from(&alias.name));
        }
        Ok(grid.renamed(&table.columns))
    }

    fn named(&self, name: &Ident) -> Known<Rc<Grid>> {
        let (position, local) =
            (name.location.start, self.with.iter().rfind(|(view, _)| *view == name.name));
        if let Some(grid) = self.cache.borrow().get(&position) {
            return Ok(grid.clone());
        }
        let grid = match (local, self.written.sources.get(&position)) {
            (Some((_, grid)), None) => return Ok(grid.clone()),
            (None, Some(WrittenSource::View(written, columns))) => {
                let view = Env { written, with: &[], outer: None, ..self.at(&[], &[]) };
                view.query(&written.query)?.renamed(columns)
            }
            (None, Some(WrittenSource::Table(at))) => {
                let (columns, rows) = (self.read)(*at)?;
                let line = |row: &Vec<Value>| {
                    row.iter()
                        .zip(&columns)
                        .map(|(value, column)| Datum::new(value, column.ty))
                        .collect()
                };
                let labels =
                    columns.iter().map(|column| (String::new(), column.name.clone())).collect();
                Grid { labels, rows: rows.iter().map(line).collect() }
            }
            _ => return unknown(format!("the table `{}`", name.name)),
        };
        Ok(self.cache.borrow_mut().entry(position).or_insert(grid.into()).clone())
    }

    /// Repeats each row for each of its windows, with their start, end and time.
    fn windows(&self, input: Grid, call: &WindowCall) -> Known<Grid> {
        let mut lengths = Vec::from_iter(&call.lengths);
        let place = |name: &Ident| {
            ["SIZE", "OFFSET"].iter().position(|known| name.name.eq_ignore_ascii_case(known))
        };
        lengths.sort_by_key(|(name, _)| name.as_ref().and_then(place));
        let mut lengths =
            lengths.iter().map(|(_, length)| self.millis(length)).collect::<Known<Vec<_>>>()?;
        let kind = call.name.name.to_ascii_uppercase();
        if kind == "TUMBLE" {
            lengths.insert(0, lengths[0]);
        }
        let [step, size, offset] = [0, 1, 2].map(|at| lengths.get(at).copied().unwrap_or(0));
        let time_of = |at: &usize| self.at(&input.labels, &input.rows[*at]).millis(&call.time);
        let mut rows = Vec::new();
        for partition in self.at(&input.labels, &[]).partitions(&input.rows, &call.partition)? {
            let times = partition.iter().map(time_of).collect::<Known<BTreeSet<i64>>>()?;
            for at in partition {
                let time = time_of(&at)?;
                let floor = |length: i64| time - (time - offset).rem_euclid(length);
                // For a session, `step` is the gap.
                let extend =
                    |edge: i64, next: &i64| if (next - edge).abs() <= step { *next } else { edge };
                for number in 0..(size / step).max(1) {
                    self.step()?;
                    let (start, end) = match kind.as_str() {
                        "SESSION" => (
                            times.range(..time).rfold(time, extend),
                            times.range(time..).fold(time, extend) + step,
                        ),
                        "CUMULATE" => (floor(size), floor(size) + (number + 1) * step),
                        _ => (floor(step) - number * step, floor(step) - number * step + size),
                    };
                    if time < end {
                        rows.push(
                            [&input.rows[at][..], &[start, end, end - 1].map(Datum::Time)].concat(),
                        );
                    }
                }
            }
        }
        let added = ["window_start", "window_end", "window_time"]
            .map(|name| (String::new(), name.to_string()));
        if input.labels.iter().any(|(_, name)| added.iter().any(|(_, new)| new == name)) {
            return unknown("windows over columns of other windows");
        }
        Ok(Grid { labels: [&input.labels[..], &added].concat(), rows })
    }
}
