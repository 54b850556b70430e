//! From queries to relations.

use std::cell::RefCell;
use std::collections::BTreeMap;

use stormglass_engine::api::value::Value;
use stormglass_sim::settings::Mistake;

use crate::aggregate::{Accumulators, Aggregate, Call};
use crate::binder::{Binder, Scope};
use crate::catalog::Table;
use crate::expression::{EQUAL, Expression, Node, Operation};
use crate::relation::{
    Column, Frame, JoinType, Operator, Order, Relation, Role, Step, without_time,
};
use crate::syntax::{
    Body, Expr, Function, Ident, Item, Over, Place, Query, Select, SortKey, Syntax, WindowCall,
    conditions, mistake,
};
use crate::types::SqlType;

mod from;
mod match_recognize;
mod sets;

/// Plans queries over declared tables.
#[derive(Clone, Copy)]
pub(crate) struct Planner<'a> {
    pub(crate) tables: &'a [Table],
    /// Views, and queries that are named by `WITH`.
    pub(crate) named: &'a BTreeMap<String, Relation>,
    /// Whether tables have an end, so that all of their rows can be sorted.
    pub(crate) ends: bool,
}

/// A query within another one.
pub(crate) struct Nested {
    relation: Relation,
    /// Number of columns that it selects; more may follow.
    width: usize,
    /// What its rows have to have in common with those around.
    on: Vec<Expression>,
    /// The columns by which `ORDER BY` sorts it.
    order: Vec<usize>,
    /// Whether it has at most one row for each row around.
    is_single: bool,
    /// The result for an outer row that matches no row of the input. Only aggregates
    /// without `GROUP BY` have one.
    empty: Option<EmptyGroup>,
}

/// The result of aggregates over no rows.
struct EmptyGroup {
    /// The first value that is selected.
    value: Value,
    /// Whether `HAVING` can remove the row of other groups.
    has_having: bool,
}

impl Nested {
    /// A query that does not depend on the one around.
    fn alone(relation: Relation) -> Nested {
        let (width, on, order) = (relation.width(), Vec::new(), Vec::new());
        Nested { relation, width, on, order, is_single: false, empty: None }
    }
}

/// The expressions of a query's columns: those that it selects, then those that it only sorts by.
struct Selection {
    all: Vec<Expression>,
    columns: Vec<Column>,
    /// Number of selected columns.
    width: usize,
    /// The columns by which it is sorted.
    order: Vec<usize>,
}

impl Selection {
    /// Finds the columns of `ORDER BY`: a number is a position, and the name of a selected column
    /// hides that of a table. Other expressions become further columns.
    fn new(
        all: Vec<Expression>,
        columns: Vec<Column>,
        order: &[SortKey],
        binder: &Binder<'_>,
    ) -> Result<Selection, Mistake> {
        let width = all.len();
        let selected = |expr: &Expr| {
            let Syntax::Name(parts) = &expr.what else { return None };
            let [name] = &parts[..] else { return None };
            let named = all.iter().zip(&columns).filter(|(_, column)| column.name == name.name);
            let mut named = named.map(|(one, _)| one);
            let first = named.next()?;
            Some(match named.all(|other| other == first) {
                true => Ok(first.clone()),
                false => {
                    let message = format!("several selected columns are called `{}`", name.name);
                    Err(mistake(&expr.place, message, "name the table, too, or give the position"))
                }
            })
        };
        let special = |expr: &Expr| selected(expr).or_else(|| (binder.special)(expr));
        let read = |by: &SortKey| {
            let Syntax::Number(number) = &by.by.what else {
                return Binder { special: &special, ..*binder }.read_or_clock(&by.by);
            };
            let found = number.parse::<usize>().ok().and_then(|at| all.get(at.checked_sub(1)?));
            found.cloned().ok_or_else(|| {
                let help = format!("a number in ORDER BY is a position from 1 to {width}");
                mistake(&by.by.place, format!("there is no column {number}"), help)
            })
        };
        let keys = order.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        let mut selection = Selection { all, columns, width, order: Vec::new() };
        for (key, by) in keys.into_iter().zip(order) {
            uncorrelated(&key, &by.by.place)?;
            let known = selection.all.iter().position(|one| *one == key);
            selection.order.push(known.unwrap_or(selection.all.len()));
            if known.is_none() {
                selection.columns.push(Column::new("", key.ty).with(binder.role(&key)));
                selection.all.push(key);
            }
        }
        Ok(selection)
    }
}

/// Refuses an expression that reads a column of the query around.
fn uncorrelated(expression: &Expression, place: &Place) -> Result<(), Mistake> {
    if !expression.is_correlated() {
        return Ok(());
    }
    let message = "a column of the query around is not supported here";
    Err(mistake(place, message, "it can stand in a comparison in WHERE; or use a join"))
}

/// Refuses to compare whole rows that have a processing time.
fn comparable(relation: &Relation, place: &Place) -> Result<(), Mistake> {
    let Some(clock) = relation.columns.iter().find(|of| of.role == Role::Proctime) else {
        return Ok(());
    };
    let message = format!("rows cannot be compared by the processing time `{}`", clock.name);
    Err(mistake(place, message, "select the other columns"))
}

/// Both sides of a condition that compares the query around with this one by `=`: theirs, ours.
fn correlation(condition: &Expression) -> Option<(&Expression, &Expression)> {
    let Node::Call(EQUAL, of) = &condition.node else { return None };
    let is_theirs = |one: &Expression| !one.any(&|node| matches!(node, Node::Column(_)));
    let both = [(&of[0], &of[1]), (&of[1], &of[0])];
    both.into_iter().find(|(theirs, ours)| is_theirs(theirs) && !ours.is_correlated())
}

/// Expressions whose columns are added later have numbers from here on: those of `OVER`, and those
/// of queries that are values.
const OVERS: usize = 1 << 32;
const VALUES: usize = 1 << 33;

/// A call with `OVER`.
#[derive(Clone)]
struct OverCall {
    partition: Vec<Expression>,
    order: Vec<(Expression, SortKey)>,
    frame: Frame,
}

impl OverCall {
    /// Whether one operator can do both.
    fn is_like(&self, other: &OverCall) -> bool {
        let order = |of: &OverCall| -> Vec<(Expression, bool, bool)> {
            let order = of.order.iter();
            order.map(|(by, of)| (by.clone(), of.descending, of.nulls_first)).collect()
        };
        (&self.partition, order(self), self.frame) == (&other.partition, order(other), other.frame)
    }
}

/// Finds a query that is a condition, and whether it is negated.
fn existence(expr: &Expr) -> Option<(Option<&Expr>, &Query, bool)> {
    match &expr.what {
        Syntax::InQuery(of, query) => Some((Some(of), query, false)),
        Syntax::Exists(query) => Some((None, query, false)),
        Syntax::Not(of) => existence(of).map(|(of, query, negated)| (of, query, !negated)),
        _ => None,
    }
}

impl Planner<'_> {
    /// Plans a query that stands alone.
    pub(crate) fn query(&self, query: &Query) -> Result<Relation, Mistake> {
        let nested = self.nested(query, None)?;
        Ok(nested.relation.first(nested.width))
    }

    /// Plans a query that can name the columns of the one around.
    fn nested(&self, query: &Query, outer: Option<&Scope>) -> Result<Nested, Mistake> {
        let mut named = self.named.clone();
        for (name, columns, of) in &query.with {
            let inner = Planner { named: &named, ..*self };
            let relation = renamed(inner.query(of)?, columns)?;
            named.insert(name.name.clone(), relation);
        }
        let inner = Planner { named: &named, ..*self };
        let mut nested = match &query.body {
            Body::Select(select) => inner.select(select, &query.order, outer)?,
            other => ordered(inner.set(other)?, &query.order)?,
        };
        if !query.order.is_empty() || query.limit.is_some() || query.offset > 0 {
            nested = inner.sorted(query, nested)?;
        }
        Ok(nested)
    }

    /// `ORDER BY`, `LIMIT` and `OFFSET`.
    fn sorted(&self, query: &Query, nested: Nested) -> Result<Nested, Mistake> {
        // Each row of the query around has an order and a limit of its own.
        let mut of_each = Vec::new();
        for condition in &nested.on {
            let Some((_, ours)) = correlation(condition).filter(|_| query.limit.is_some()) else {
                let help = "compare columns with `=`, and add LIMIT";
                let message = "a query that depends on the one around cannot be sorted so";
                return Err(mistake(&query.place, message, help));
            };
            of_each.push(ours.clone());
        }
        let width = if nested.on.is_empty() { nested.width } else { nested.relation.width() };
        let (mut relation, partition) = nested.relation.keyed(of_each);
        let order = nested.order.iter().zip(&query.order);
        let order: Vec<Order> = order.map(|(at, by)| key(&relation, *at, by)).collect();
        let is_time = |by: &Order| relation.columns[by.column].role == Role::Rowtime;
        let in_time = order.first().is_some_and(|by| is_time(by) && !by.descending);
        if query.limit.is_none() && !(self.ends || in_time && query.offset == 0) {
            let place = query.order.first().map_or(&query.place, |by| &by.by.place);
            let help = match query.offset {
                0 => "add LIMIT, or sort by event time first, ascending",
                _ => "OFFSET needs a LIMIT",
            };
            return Err(mistake(place, "a stream without end cannot be sorted like this", help));
        }
        let operator = match (query.limit, i64::from(query.offset)) {
            (None, 0) => Operator::Sort(order),
            (limit, offset) => {
                // The first rows of all are found without waiting for event time.
                let times = relation.columns.iter_mut().filter(|of| of.role == Role::Rowtime);
                times.for_each(|column| column.role = Role::Plain);
                let to = limit.map_or(i64::MAX, |limit| offset + i64::from(limit));
                Operator::Rank { partition, order, from: offset + 1, to, numbered: true }
            }
        };
        let mut columns = relation.columns.clone();
        if matches!(operator, Operator::Rank { .. }) {
            columns.push(Column::new("", SqlType::BigInt));
        }
        Ok(Nested {
            relation: Relation { operator, inputs: vec![relation], columns }.first(width),
            is_single: nested.is_single || query.limit.is_some_and(|limit| limit <= 1),
            empty: nested.empty.filter(|_| query.offset == 0 && query.limit != Some(0)),
            ..nested
        })
    }

    /// Rows that are written down.
    fn values(&self, rows: &[Vec<Expr>]) -> Result<Relation, Mistake> {
        let scope = Scope::default();
        let binder = Binder { scope: &scope, outer: None, special: &|_| None };
        let mut read: Vec<Vec<Expression>> = Vec::new();
        for row in rows {
            let values = row.iter().map(|of| binder.read(of)).collect::<Result<Vec<_>, _>>()?;
            if read.first().is_some_and(|first| first.len() != values.len()) {
                let help = "give each row the same number of values";
                return Err(mistake(&row[0].place, "this row has another length", help));
            }
            read.push(values);
        }
        let width = read[0].len();
        let mut columns = Vec::new();
        for at in 0..width {
            let mut ty = SqlType::Null;
            for (row, values) in rows.iter().zip(&read) {
                ty = ty.common(values[at].ty).ok_or_else(|| {
                    let message = format!("{ty} and {} have no common type", values[at].ty);
                    mistake(&row[at].place, message, "use CAST(... AS ...)")
                })?;
            }
            columns.push(Column::new(format!("EXPR${at}"), ty));
        }
        let mut all = Vec::new();
        for (row, values) in rows.iter().zip(read) {
            let typed =
                values.into_iter().zip(&columns).map(|(one, of)| one.cast(of.ty).value(&[]));
            let typed = typed.collect::<Result<Vec<_>, _>>().map_err(|error| {
                mistake(&row[0].place, error.0, "write values that fit their column")
            })?;
            all.push(typed);
        }
        Ok(Relation { operator: Operator::Values(all.into()), inputs: Vec::new(), columns })
    }

    fn select(
        &self,
        select: &Select,
        order: &[SortKey],
        outer: Option<&Scope>,
    ) -> Result<Nested, Mistake> {
        let (relation, scope) = self.sources(select)?;
        let (relation, on) = match &select.filter {
            Some(condition) => self.filtered(relation, &scope, outer, condition)?,
            None => (relation, Vec::new()),
        };
        let is_plain = select.group.is_empty() && select.having.is_none();
        let nested = if is_plain && !self.aggregates((select, order), (&scope, outer)) {
            self.plain((select, order), relation, (&scope, outer), on)?
        } else {
            self.grouped((select, order), relation, (&scope, outer), on)?
        };
        if !select.distinct {
            return Ok(nested);
        }
        if !nested.on.is_empty() {
            let message = "DISTINCT is not supported where a query depends on the one around";
            return Err(mistake(&select.place, message, "use GROUP BY"));
        }
        if let Some((_, by)) = nested.order.iter().zip(order).find(|(at, _)| **at >= nested.width) {
            let message = "with DISTINCT, rows can be sorted only by what is selected";
            return Err(mistake(&by.by.place, message, "select it, too"));
        }
        let relation = nested.relation.first(nested.width);
        comparable(&relation, &select.place)?;
        Ok(Nested { relation: relation.distinct(), ..nested })
    }

    /// Whether a query without `GROUP BY` has aggregates.
    fn aggregates(
        &self,
        (select, order): (&Select, &[SortKey]),
        (scope, outer): (&Scope, Option<&Scope>),
    ) -> bool {
        let found = std::cell::Cell::new(false);
        let null = || Some(Ok(Expression::literal(Value::Null, SqlType::Null)));
        let special = |expr: &Expr| match &expr.what {
            Syntax::Call(call) if call.over.is_none() => {
                let is_one =
                    Aggregate::find(&call.name.name).is_some_and(|(of, ..)| !of.is_ranking());
                found.set(found.get() || is_one);
                if is_one { null() } else { None }
            }
            Syntax::Call(_) | Syntax::Query(_) => null(),
            _ => None,
        };
        let binder = Binder { scope, outer, special: &special };
        let items = select.items.iter().filter_map(|item| match item {
            Item::One(expr, _) => Some(expr),
            Item::All(..) => None,
        });
        for expr in items.chain(order.iter().map(|by| &by.by)) {
            // Its mistakes are reported when it is read for good.
            let _ = binder.read(expr);
        }
        found.get()
    }

    /// Applies `WHERE`. Returns the conditions that the query around has a part in, too.
    fn filtered(
        &self,
        mut relation: Relation,
        scope: &Scope,
        outer: Option<&Scope>,
        condition: &Expr,
    ) -> Result<(Relation, Vec<Expression>), Mistake> {
        let width = relation.width();
        let values = RefCell::new(Vec::new());
        let special = |expr: &Expr| self.value(expr, scope, &values);
        let binder = Binder { scope, outer, special: &special };
        let (mut plain, mut on, mut exist) = (Vec::new(), Vec::new(), Vec::new());
        for condition in conditions(condition) {
            match existence(condition) {
                Some((of, query, negated)) => {
                    let inner = Binder { special: &|_| None, ..binder };
                    let of = of.map(|of| inner.read(of)).transpose()?;
                    of.iter().try_for_each(|of| uncorrelated(of, &condition.place))?;
                    exist.push(((of, query, negated), &condition.place));
                }
                None => {
                    let read = binder.condition(condition)?;
                    if read.any(&|node| matches!(node, Node::Column(at) if *at >= VALUES)) {
                        uncorrelated(&read, &condition.place)?;
                    }
                    for one in read.conditions() {
                        if one.is_correlated() { &mut on } else { &mut plain }.push(one);
                    }
                }
            }
        }
        let (with_values, plain): (Vec<_>, Vec<_>) = plain
            .into_iter()
            .partition(|one| one.any(&|node| matches!(node, Node::Column(at) if *at >= VALUES)));
        relation = relation.filter(plain);
        let (joined, places) = self.with_values(relation, values.into_inner());
        let with_values = with_values.iter().map(|one| one.moved(&places)).collect();
        relation = joined.filter(with_values).first(width);
        for (found, place) in exist {
            relation = self.exists(relation, scope, found, place)?;
        }
        Ok((relation, on))
    }

    /// A query in the place of a value.
    fn value(
        &self,
        expr: &Expr,
        scope: &Scope,
        values: &RefCell<Vec<Nested>>,
    ) -> Option<Result<Expression, Mistake>> {
        let Syntax::Query(query) = &expr.what else { return None };
        Some(self.nested(query, Some(scope)).and_then(|nested| {
            if nested.width != 1 {
                let message = format!("the query selects {} columns", nested.width);
                return Err(mistake(&query.place, message, "select one column"));
            }
            if !nested.is_single {
                let help = "select one aggregate, such as MAX(...), or add LIMIT 1";
                return Err(mistake(&query.place, "this query can have several rows", help));
            }
            let mut values = values.borrow_mut();
            let columns = &nested.relation.columns;
            let (ty, at) = (columns[0].ty, VALUES + 2 * values.len());
            let value = Expression::column(at, ty);
            let value = match nested.empty.as_ref().filter(|empty| empty.value != Value::Null) {
                None => value,
                Some(EmptyGroup { has_having: true, .. }) => {
                    let message = "HAVING is not supported here if it holds for no rows at all";
                    return Err(mistake(&query.place, message, "use CASE WHEN instead"));
                }
                Some(empty) => {
                    // The last column is compared with `=`: it is null only without a partner.
                    let last = Expression::column(at + 1, columns[columns.len() - 1].ty);
                    let is_missing = Expression::test(Operation::IsNull, vec![last]);
                    let empty = Expression::literal(empty.value.clone(), ty);
                    Expression::call(Operation::Case, vec![is_missing, empty, value], ty)
                }
            };
            values.push(nested);
            Ok(value)
        }))
    }

    /// Adds the columns of queries that are values. Says where the first and the last one of each
    /// are.
    fn with_values(
        &self,
        mut relation: Relation,
        values: Vec<Nested>,
    ) -> (Relation, impl Fn(usize) -> usize + use<>) {
        let mut places = Vec::new();
        for nested in values {
            places.push(relation.width());
            relation = join(relation, nested, JoinType::Both([true, false]));
            places.push(relation.width() - 1);
        }
        (relation, move |at| if at >= VALUES { places[at - VALUES] } else { at })
    }

    /// Rows for which a query has a result, or has none.
    fn exists(
        &self,
        relation: Relation,
        scope: &Scope,
        (of, query, negated): (Option<Expression>, &Query, bool),
        place: &Place,
    ) -> Result<Relation, Mistake> {
        let mut nested = self.nested(query, Some(scope))?;
        if nested.empty.is_some() {
            let message = "IN and EXISTS are not supported with aggregates that depend on the \
                           query around and have no GROUP BY";
            return Err(mistake(
                place,
                message,
                "compare with the query's value: x = (SELECT ...)",
            ));
        }
        if let Some(of) = of {
            if nested.width != 1 {
                let message = format!("the query selects {} columns", nested.width);
                return Err(mistake(place, message, "select one column"));
            }
            let found = Expression::column(0, nested.relation.columns[0].ty);
            let Some(ty) = of.ty.common(found.ty) else {
                let message = format!("{} and {} have no common type", of.ty, found.ty);
                return Err(mistake(place, message, "use CAST(... AS ...)"));
            };
            let outer = of.map(&|node, ty| match node {
                Node::Column(at) => Some(Expression::new(Node::Outer(*at), ty)),
                _ => None,
            });
            let is_equal = Expression::test(EQUAL, vec![outer.cast(ty), found.cast(ty)]);
            // A null on either side could be any value, so that nothing is certainly not in there.
            nested.on.push(match negated {
                true => {
                    let is_other = Expression::test(Operation::Is(false), vec![is_equal]);
                    Expression::test(Operation::Not, vec![is_other])
                }
                false => is_equal,
            });
        }
        let how = if negated { JoinType::Anti } else { JoinType::Semi };
        Ok(join(relation, nested, how))
    }

    /// The expressions that a query selects and sorts by, and their columns.
    fn items(
        &self,
        (select, order): (&Select, &[SortKey]),
        binder: &Binder<'_>,
    ) -> Result<Selection, Mistake> {
        let (mut all, mut columns) = (Vec::new(), Vec::new());
        for item in &select.items {
            let (expr, alias) = match item {
                Item::One(expr, alias) => (expr, alias.as_ref()),
                Item::All(table, place) => {
                    let table = table.as_ref().map(|table| table.name.as_str());
                    let before = all.len();
                    for (at, (of, column)) in binder.scope.0.iter().enumerate() {
                        let fits = table.is_none_or(|table| of.as_deref() == Some(table));
                        if fits && !column.name.is_empty() {
                            all.push(Expression::column(at, column.ty));
                            columns.push(column.clone());
                        }
                    }
                    if all.len() == before {
                        let help = "name a table that stands behind FROM";
                        return Err(mistake(place, "there are no such columns", help));
                    }
                    continue;
                }
            };
            let read = binder.read_or_clock(expr)?;
            let name = match (alias, &expr.what) {
                (Some(name), _) => name.name.clone(),
                (None, Syntax::Name(parts)) => {
                    parts.last().map(|part| part.name.clone()).unwrap_or_default()
                }
                _ => format!("EXPR${}", all.len()),
            };
            uncorrelated(&read, &expr.place)?;
            columns.push(Column::new(name, read.ty).with(binder.role(&read)));
            all.push(read);
        }
        Selection::new(all, columns, order, binder)
    }

    /// A query without groups.
    fn plain(
        &self,
        (select, order): (&Select, &[SortKey]),
        relation: Relation,
        (scope, outer): (&Scope, Option<&Scope>),
        on: Vec<Expression>,
    ) -> Result<Nested, Mistake> {
        let (values, overs) = (RefCell::new(Vec::new()), RefCell::new(Vec::new()));
        let below = |expr: &Expr| self.value(expr, scope, &values);
        let inner = Binder { scope, outer, special: &|_| None };
        let special = |expr: &Expr| over(expr, &inner, &overs).or_else(|| below(expr));
        let binder = Binder { special: &special, ..inner };
        let mut selection = self.items((select, order), &binder)?;
        let (relation, places) = self.with_values(relation, values.into_inner());
        let (relation, over) = with_overs(relation, overs.into_inner(), !on.is_empty())?;
        selection.all.iter_mut().for_each(|one| *one = one.moved(&places).moved(&over));
        Ok(projected(relation, selection, on))
    }

    /// A query with groups.
    fn grouped(
        &self,
        (select, order): (&Select, &[SortKey]),
        relation: Relation,
        (scope, outer): (&Scope, Option<&Scope>),
        on: Vec<Expression>,
    ) -> Result<Nested, Mistake> {
        if let Some(Item::All(_, place)) =
            select.items.iter().find(|item| matches!(item, Item::All(..)))
        {
            let help = "name the columns of GROUP BY";
            return Err(mistake(place, "* has columns without a group", help));
        }
        let (relation, scope) = with_windows(select, relation, scope)?;
        let scope = &scope;
        let of_window = |expr: &Expr| window_part(expr, select, scope);
        let plain = Binder { scope, outer, special: &of_window };
        let mut keys = Vec::new();
        for by in &select.group {
            match window_call(by) {
                Some(_) => keys.extend(WINDOW.iter().filter_map(|role| with_role(scope, *role))),
                None => {
                    let key = plain.read(by)?;
                    uncorrelated(&key, &by.place)?;
                    keys.push(key);
                }
            }
        }
        let own = keys.len();
        // What the query around decides by makes groups, too.
        let mut around = Vec::new();
        for condition in on {
            let Some((theirs, ours)) = correlation(&condition) else {
                let help = "only equality is possible here";
                return Err(mistake(&select.place, "this query depends on another one", help));
            };
            around.push((theirs.clone(), keys.len()));
            keys.push(ours.clone());
        }
        let (input, places) = relation.keyed(keys.clone());
        let calls = RefCell::new(Vec::<Call>::new());
        let special = |expr: &Expr| {
            if let Syntax::Call(call) = &expr.what
                && call.over.is_none()
                && let Some((function, least, most)) = Aggregate::find(&call.name.name)
                && !function.is_ranking()
            {
                return Some(aggregate(call, (function, least, most), &plain).map(|call| {
                    let (mut calls, ty) = (calls.borrow_mut(), call.ty);
                    let known = calls.iter().position(|other| *other == call);
                    let at = known.unwrap_or(calls.len());
                    if known.is_none() {
                        calls.push(call);
                    }
                    Expression::column(places.len() + at, ty)
                }));
            }
            let is_name = matches!(expr.what, Syntax::Name(_));
            match plain.read(expr) {
                Ok(read) => match keys.iter().position(|key| *key == read) {
                    Some(at) => Some(Ok(Expression::column(at, read.ty))),
                    None if is_name && read.is_correlated() => {
                        uncorrelated(&read, &expr.place).err().map(Err)
                    }
                    None if is_name => {
                        let name = match &expr.what {
                            Syntax::Name(parts) => parts.last().map(|part| part.name.as_str()),
                            _ => None,
                        };
                        let name = name.unwrap_or_default();
                        let message = format!("`{name}` is neither grouped nor aggregated");
                        Some(Err(mistake(&expr.place, message, "add it to GROUP BY")))
                    }
                    None => None,
                },
                Err(mistake) if is_name || of_window(expr).is_some() => Some(Err(mistake)),
                Err(_) => None,
            }
        };
        let named = |at: usize| match keys[at].as_column() {
            Some(from) => scope.0[from].1.clone(),
            None => Column::new("", keys[at].ty),
        };
        let mut columns: Vec<Column> = match keys.is_empty() {
            true => vec![Column::new("", SqlType::Int)],
            false => (0..keys.len()).map(named).collect(),
        };
        without_time(&mut columns);
        let groups = Scope(columns.iter().map(|column| (None, column.clone())).collect());
        let overs = RefCell::new(Vec::new());
        let inner = Binder { scope: &groups, outer: None, special: &special };
        let values = RefCell::new(Vec::new());
        let with_value =
            |expr: &Expr| self.value(expr, &Scope::default(), &values).or_else(|| special(expr));
        let with_over = |expr: &Expr| over(expr, &inner, &overs).or_else(|| with_value(expr));
        let binder = Binder { special: &with_over, ..inner };
        let mut selection = self.items((select, order), &binder)?;
        let of_groups = Binder { special: &with_value, ..inner };
        let having = select.having.as_ref().map(|of| of_groups.condition(of)).transpose()?;
        let (calls, values, overs) = (calls.into_inner(), values.into_inner(), overs.into_inner());
        columns.extend(calls.iter().map(|call| Column::new("", call.ty)));
        let accumulators = Accumulators { calls: calls.clone().into(), retracts: false };
        let no_rows =
            [vec![Value::Null; places.len()], accumulators.results(&accumulators.start())];
        let no_rows = no_rows.concat();
        let operator = Operator::Group { keys: places, calls };
        let mut relation = Relation { operator, inputs: vec![input], columns };
        // In a stream, aggregates over no rows have a row only if the query around asks for it.
        let mut empty = None;
        if own == 0 && !around.is_empty() {
            if !values.is_empty() || !overs.is_empty() {
                let message = "aggregates that depend on the query around cannot be combined with \
                               OVER or with a further query";
                return Err(mistake(&select.place, message, "use a join"));
            }
            let stays = having.as_ref().is_none_or(|having| having.holds(&no_rows) == Ok(true));
            let value = selection.all[0].value(&no_rows).unwrap_or(Value::Null);
            empty = stays.then_some(EmptyGroup { value, has_having: having.is_some() });
        } else if own == 0 && self.ends {
            relation = sets::or_else(relation, no_rows);
        }
        let (relation, places) = self.with_values(relation, values);
        let having = having.into_iter().flat_map(|of| of.moved(&places).conditions());
        let (relation, over) =
            with_overs(relation.filter(having.collect()), overs, !around.is_empty())?;
        selection.all.iter_mut().for_each(|one| *one = one.moved(&places).moved(&over));
        let on = around.into_iter().map(|(theirs, at)| {
            let ty = theirs.ty;
            Expression::test(EQUAL, vec![theirs, Expression::column(at, ty)])
        });
        Ok(Nested { is_single: own == 0, empty, ..projected(relation, selection, on.collect()) })
    }
}

/// Finds the columns by which the result of a set operation is sorted.
fn ordered(relation: Relation, order: &[SortKey]) -> Result<Nested, Mistake> {
    if order.is_empty() {
        return Ok(Nested::alone(relation));
    }
    let scope = Scope(relation.columns.iter().map(|of| (None, of.clone())).collect());
    let binder = Binder { scope: &scope, outer: None, special: &|_| None };
    let all = relation.columns.iter().enumerate().map(|(at, of)| Expression::column(at, of.ty));
    let selection = Selection::new(all.collect(), relation.columns.clone(), order, &binder)?;
    Ok(projected(relation, selection, Vec::new()))
}

fn key(relation: &Relation, column: usize, by: &SortKey) -> Order {
    let SortKey { descending, nulls_first, .. } = *by;
    Order { column, ty: relation.columns[column].ty, descending, nulls_first }
}

/// What a window adds to its rows.
const WINDOW: [Role; 3] = [Role::WindowStart, Role::WindowEnd, Role::Rowtime];

/// `TUMBLE(time, ...)` in `GROUP BY`: the older way to write windows.
fn window_call(by: &Expr) -> Option<&Function> {
    let Syntax::Call(call) = &by.what else { return None };
    let names = ["TUMBLE", "HOP", "SESSION"];
    names.iter().any(|name| call.name.name.eq_ignore_ascii_case(name)).then_some(call)
}

/// The last column with a role.
fn with_role(scope: &Scope, role: Role) -> Option<Expression> {
    let at = scope.0.iter().rposition(|(_, column)| column.role == role)?;
    Some(Expression::column(at, scope.0[at].1.ty))
}

/// `TUMBLE_START(time, ...)` and the like, which repeat the window of `GROUP BY`.
fn window_part(expr: &Expr, select: &Select, scope: &Scope) -> Option<Result<Expression, Mistake>> {
    let Syntax::Call(call) = &expr.what else { return None };
    let name = call.name.name.to_ascii_uppercase();
    let (kind, part) = name.split_once('_')?;
    let parts = ["START", "END", "ROWTIME"];
    let at = parts.iter().position(|other| *other == part)?;
    let window = select.group.iter().find_map(window_call)?;
    let binder = Binder { scope, outer: None, special: &|_| None };
    let args = |of: &Function| of.args.iter().map(|of| binder.read(of).ok()).collect::<Vec<_>>();
    if !window.name.name.eq_ignore_ascii_case(kind) || args(window) != args(call) {
        let message = format!("{name} names another window than GROUP BY");
        return Some(Err(mistake(&expr.place, message, "give both the same kind and arguments")));
    }
    with_role(scope, WINDOW[at]).map(Ok)
}

/// Adds the windows that stand in `GROUP BY`.
fn with_windows(
    select: &Select,
    relation: Relation,
    scope: &Scope,
) -> Result<(Relation, Scope), Mistake> {
    let Some(call) = select.group.iter().find_map(window_call) else {
        return Ok((relation, scope.clone()));
    };
    if let Some(second) = select.group.iter().filter_map(window_call).nth(1) {
        return Err(mistake(&second.name.place, "GROUP BY has two windows", "remove one of them"));
    }
    let Some((time, lengths)) = call.args.split_first() else {
        let help = "write TUMBLE(time, INTERVAL '10' SECOND)";
        return Err(mistake(&call.name.place, "a window has a time and a length", help));
    };
    // The rows of each group have their own sessions.
    let others = select.group.iter().filter(|by| window_call(by).is_none());
    let call = WindowCall {
        name: call.name.clone(),
        partition: others.cloned().collect(),
        time: time.clone(),
        lengths: lengths.iter().map(|length| (None, length.clone())).collect(),
    };
    let relation = from::windows(&call, relation, scope, true)?;
    let tables = scope.0.iter().map(|(table, column)| (table.clone(), column.name.clone()));
    let unnamed = std::iter::repeat((None, String::new()));
    let columns = relation.columns.iter().zip(tables.chain(unnamed));
    let columns = columns.map(|(column, (table, name))| (table, Column { name, ..column.clone() }));
    let scope = Scope(columns.collect());
    Ok((relation, scope))
}

fn aggregate(
    call: &Function,
    (mut function, least, most): (Aggregate, usize, usize),
    binder: &Binder<'_>,
) -> Result<Call, Mistake> {
    let name = call.name.name.to_ascii_uppercase();
    let refuse =
        |what: &str, help: &str| Err(mistake(&call.name.place, format!("{name} {what}"), help));
    if !(least..=most).contains(&call.args.len()) {
        let help = format!("it takes {least} to {most}");
        return refuse(&format!("has {} arguments", call.args.len()), &help);
    }
    let mut of = call.args.iter().map(|one| binder.read(one)).collect::<Result<Vec<_>, _>>()?;
    if function.is_ranking() && (call.distinct || call.filter.is_some()) {
        return refuse("takes neither DISTINCT nor FILTER", "remove it");
    }
    if function == Aggregate::Listing
        && of.get(1).is_some_and(|of| of.as_literal().and_then(Value::as_str).is_none())
    {
        return refuse("has a fixed text as its separator", "write LISTAGG(column, ', ')");
    }
    if let (Aggregate::Lag(_), Some(offset)) = (function, of.get(1)) {
        let offset = offset.as_literal().and_then(Value::as_int);
        let Some(offset) = offset.and_then(|offset| u32::try_from(offset).ok()) else {
            return refuse("looks a fixed number of rows back", "write LAG(column, 1)");
        };
        function = Aggregate::Lag(offset as usize);
        of.truncate(1);
    }
    let Some(ty) = function.gives(of.first().map(|of| of.ty)) else {
        let ty = of.first().map_or(SqlType::Null, |of| of.ty);
        return refuse(&format!("cannot take {ty}"), "cast it to DOUBLE");
    };
    let filter = call.filter.as_ref().map(|filter| binder.condition(filter)).transpose()?;
    of.iter().chain(&filter).try_for_each(|one| uncorrelated(one, &call.name.place))?;
    Ok(Call { function, of, distinct: call.distinct, filter, ty })
}

/// Reads a call with `OVER`; its column is added later.
fn over(
    expr: &Expr,
    binder: &Binder<'_>,
    overs: &RefCell<Vec<(OverCall, Call, Place)>>,
) -> Option<Result<Expression, Mistake>> {
    let Syntax::Call(call) = &expr.what else { return None };
    let (over, call) = match over_call(call, call.over.as_ref()?, binder) {
        Ok(read) => read,
        Err(mistake) => return Some(Err(mistake)),
    };
    let (mut overs, ty) = (overs.borrow_mut(), call.ty);
    overs.push((over, call, expr.place.clone()));
    Some(Ok(Expression::column(OVERS + overs.len() - 1, ty)))
}

fn over_call(
    call: &Function,
    over: &Over,
    binder: &Binder<'_>,
) -> Result<(OverCall, Call), Mistake> {
    let name = call.name.name.to_ascii_uppercase();
    let refuse = |message: String, help: &str| Err(mistake(&call.name.place, message, help));
    let Some(found) = Aggregate::find(&name) else {
        let help = "use an aggregate, ROW_NUMBER, RANK, DENSE_RANK or LAG";
        return refuse(format!("{name} is not supported with OVER"), help);
    };
    let read = |of: &Expr| {
        let read = binder.read(of)?;
        uncorrelated(&read, &of.place).map(|()| read)
    };
    let partition = over.partition.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    let mut order = Vec::new();
    for by in &over.order {
        let key = binder.read_or_clock(&by.by)?;
        uncorrelated(&key, &by.by.place)?;
        order.push((key, by.clone()));
    }
    if order.is_empty() {
        return refuse(format!("{name} needs an order"), "add ORDER BY after OVER");
    }
    let mut frame = Frame { rows: false, before: None };
    if let Some((rows, before)) = &over.frame {
        frame.rows = *rows;
        frame.before = match before {
            None => None,
            Some(Expr { what: Syntax::Null, .. }) => Some(0),
            Some(of) => {
                let read = read(of)?;
                let number = read.as_literal().and_then(Value::as_int);
                let number = number.filter(|number| match frame.rows {
                    true => read.ty == SqlType::Int && *number >= 0,
                    false => read.ty == SqlType::Interval && *number >= 0,
                });
                let Some(number) = number else {
                    let help = "write ROWS 2 PRECEDING or RANGE INTERVAL '2' SECOND PRECEDING";
                    return Err(mistake(&of.place, "a window cannot begin there", help));
                };
                Some(number)
            }
        };
    }
    let call = aggregate(call, found, binder)?;
    Ok((OverCall { partition, order, frame }, call))
}

/// Adds the results of `OVER`, and says where they are.
fn with_overs(
    relation: Relation,
    overs: Vec<(OverCall, Call, Place)>,
    is_correlated: bool,
) -> Result<(Relation, impl Fn(usize) -> usize + use<>), Mistake> {
    let mut first = usize::MAX;
    let mut result = relation;
    if let Some((over, _, place)) = overs.first().cloned() {
        if is_correlated {
            let message = "OVER is not supported where a query depends on the one around";
            return Err(mistake(&place, message, "use PARTITION BY and a join"));
        }
        if let Some((_, _, place)) = overs.iter().find(|(other, ..)| !other.is_like(&over)) {
            let help = "use one sub-query for each";
            return Err(mistake(place, "all OVER of a query have to be the same", help));
        }
        let (parts, by) = (over.partition.len().max(1), over.order);
        let mut keys = over.partition;
        if keys.is_empty() {
            keys.push(Expression::literal(0_i64, SqlType::Int));
        }
        keys.extend(by.iter().map(|(by, _)| by.clone()));
        let (input, places) = result.keyed(keys);
        let order = by.iter().zip(&places[parts..]).map(|((_, by), at)| key(&input, *at, by));
        let order = order.collect();
        first = input.width();
        let calls: Vec<Call> = overs.into_iter().map(|(_, call, _)| call).collect();
        let mut columns = input.columns.clone();
        columns.extend(calls.iter().map(|call| Column::new("", call.ty)));
        let partition = places[..parts].to_vec();
        let operator = Operator::Over { partition, order, calls, frame: over.frame, place };
        result = Relation { operator, inputs: vec![input], columns };
    }
    Ok((result, move |at| if at >= OVERS { first + at - OVERS } else { at }))
}

/// Selects expressions, and behind them what the query around needs.
fn projected(relation: Relation, selection: Selection, on: Vec<Expression>) -> Nested {
    let Selection { mut all, mut columns, width, order } = selection;
    let first = all.len();
    let more = RefCell::new(Vec::<usize>::new());
    let place = |at: usize| {
        let mut more = more.borrow_mut();
        let known = more.iter().position(|other| *other == at);
        first
            + known.unwrap_or_else(|| {
                more.push(at);
                more.len() - 1
            })
    };
    let on = on.iter().map(|one| one.moved(&place)).collect();
    for at in more.into_inner() {
        let column = &relation.columns[at];
        all.push(Expression::column(at, column.ty));
        columns.push(Column { name: String::new(), ..column.clone() });
    }
    Nested { width, on, order, ..Nested::alone(relation.step(Step::Project(all), columns)) }
}

/// Joins a relation with a query that knows its columns.
fn join(left: Relation, right: Nested, how: JoinType) -> Relation {
    let width = left.width();
    let on = right.on.iter().map(|one| {
        one.map(&|node, ty| match node {
            Node::Outer(at) => Some(Expression::column(*at, ty)),
            Node::Column(at) => Some(Expression::column(width + at, ty)),
            _ => None,
        })
    });
    let on = on.flat_map(Expression::conditions).collect();
    let mut columns = left.columns.clone();
    if matches!(how, JoinType::Both(_)) {
        columns.extend(right.relation.columns.clone());
    }
    let operator = Operator::Join { how, on, as_of: None, place: 0..0 };
    Relation { operator, inputs: vec![left, right.relation], columns }
}

/// Gives the first columns other names.
fn renamed(mut relation: Relation, names: &[Ident]) -> Result<Relation, Mistake> {
    if let Some(more) = names.get(relation.width()) {
        let message = format!("there are only {} columns", relation.width());
        return Err(mistake(&more.place, message, "remove this name"));
    }
    for (column, name) in relation.columns.iter_mut().zip(names) {
        column.name.clone_from(&name.name);
    }
    Ok(relation)
}
