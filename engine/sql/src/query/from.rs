//! `FROM`: tables, sub-queries, windows, patterns and joins.

use stormglass_engine::api::value::Value;
use stormglass_sim::settings::{SettingsError, suggest};

use super::{Planner, Subquery, join_subquery, rename_columns};
use crate::binder::{Binder, Scope};
use crate::expression::{Expression, Node, Operation};
use crate::relation::{
    AsOf, Column, JoinType, Operator, Relation, Role, Step, WindowAssigner, as_equi_join,
};
use crate::syntax::{
    Expr, Ident, JoinClause, Select, TableRef, TableRefKind, TextRange, WindowCall, error_at,
};
use crate::types::SqlType;

/// A planned item of `FROM`, with its table name and its `FOR SYSTEM_TIME AS OF` expression.
struct FromItem<'q> {
    subquery: Subquery,
    name: Option<String>,
    as_of: Option<&'q Expr>,
}

impl Planner<'_> {
    /// Plans the `FROM` clause, and returns the relation with its scope.
    pub(super) fn plan_from(&self, select: &Select) -> Result<(Relation, Scope), SettingsError> {
        let Some((first, others)) = select.from.split_first() else {
            return Err(error_at(&select.location, "FROM is missing", "name a table: FROM ..."));
        };
        let mut result = self.plan_source(&first.source)?;
        for other in others {
            let item = self.plan_item(&other.source, Some(&result.1))?;
            result = self.plan_join(result, item, other)?;
        }
        Ok(result)
    }

    fn plan_join(
        &self,
        (left, scope): (Relation, Scope),
        item: FromItem<'_>,
        clause: &JoinClause,
    ) -> Result<(Relation, Scope), SettingsError> {
        let mut joined_scope = scope.clone();
        joined_scope.0.extend(scope_of(&item.subquery.relation, item.name.as_deref()).0);
        let binder = Binder { scope: &joined_scope, outer: None, hook: &|_| None };
        let on = clause.on.as_ref().map(|on| binder.bind_condition(on)).transpose()?;
        if clause.outer[1] && !item.subquery.on.is_empty() {
            let message = "a LATERAL query has no rows without a row on its left";
            return Err(error_at(&clause.source.location, message, "use JOIN or LEFT JOIN"));
        }
        let mut joined = join_subquery(left, item.subquery, JoinType::InnerOrOuter(clause.outer));
        if let Operator::Join { on: all, as_of, location: place, .. } = &mut joined.operator {
            all.extend(on.into_iter().flat_map(Expression::conjuncts));
            *place = clause.on.as_ref().map_or(&clause.source.location, |on| &on.location).clone();
            if let Some(expr) = item.as_of {
                let inner = Binder { scope: &scope, ..binder };
                let time = inner.bind_expr(expr)?;
                let Some(time) = time.as_column().filter(|_| inner.role(&time) == Role::Rowtime)
                else {
                    let help = "it is the column for which the left table has a WATERMARK";
                    let message = "FOR SYSTEM_TIME AS OF needs the event time of the left table";
                    return Err(error_at(&expr.location, message, help));
                };
                if clause.outer[1] {
                    let message = "versions are joined only with the rows on their left";
                    return Err(error_at(
                        &clause.source.location,
                        message,
                        "use JOIN or LEFT JOIN",
                    ));
                }
                *as_of = Some(self.resolve_as_of(
                    &joined.inputs,
                    time,
                    all,
                    [&clause.source.location, place],
                )?);
            }
        }
        Ok((joined, joined_scope))
    }

    /// Finds the time column and key of the versioned side of a temporal join. `locations` are
    /// those of that side and of the join condition, for errors.
    fn resolve_as_of(
        &self,
        sides: &[Relation],
        time: usize,
        on: &[Expression],
        locations: [&TextRange; 2],
    ) -> Result<AsOf, SettingsError> {
        let right = &sides[1];
        let version_time = right.columns.iter().position(|column| column.role == Role::Rowtime);
        let (Some(since), Some(key)) = (version_time, self.version_key(right)) else {
            let help = "declare a WATERMARK and a PRIMARY KEY for it, or use a view that keeps the \
                        latest row of each key; a view selects both, and has no further WHERE";
            return Err(error_at(locations[0], "this table has no versions", help));
        };
        let column = |expr: &Expression| match &expr.node {
            Node::Call(Operation::Cast { .. } | Operation::Coalesce, of) if of.len() == 1 => {
                of[0].as_column()
            }
            _ => expr.as_column(),
        };
        let compared = |one: &Expression| column(&as_equi_join(one, sides[0].width())?.1);
        let find = |at: &usize| {
            on.iter().position(|one| compared(one) == Some(*at)).ok_or_else(|| {
                let name = &right.columns[*at].name;
                let message = format!("versions are found by their key, and ON lacks `{name}`");
                error_at(locations[1], message, "compare each column of the key with `=`")
            })
        };
        Ok(AsOf { times: [time, since], keys: key.iter().map(find).collect::<Result<_, _>>()? })
    }

    /// Returns the key of a versioned table or view, or `None` if the relation is not versioned.
    fn version_key(&self, relation: &Relation) -> Option<Vec<usize>> {
        match &relation.operator {
            Operator::Table(at) => Some(self.tables[*at].key.clone()).filter(|key| !key.is_empty()),
            Operator::Step(Step::Project(all)) => {
                let projected_index =
                    |at: &usize| all.iter().position(|one| one.as_column() == Some(*at));
                self.version_key(&relation.inputs[0])?.iter().map(projected_index).collect()
            }
            Operator::Rank { partition, order, from: 1, to: 1, .. } => match order[..] {
                [by] if by.descending && relation.columns[by.column].role == Role::Rowtime => {
                    Some(partition.clone())
                }
                _ => None,
            },
            _ => None,
        }
    }

    fn plan_item<'q>(
        &self,
        source: &'q TableRef,
        left: Option<&Scope>,
    ) -> Result<FromItem<'q>, SettingsError> {
        let (subquery, table_name, as_of) = match &source.kind {
            TableRefKind::Table(name, as_of) => (
                Subquery::uncorrelated(self.resolve_table(name)?),
                Some(name.name.clone()),
                as_of.as_ref(),
            ),
            TableRefKind::Query { query, lateral } => {
                (self.plan_subquery(query, left.filter(|_| *lateral))?, None, None)
            }
            TableRefKind::Windows(table, call) => {
                let (relation, scope) = self.plan_source(table)?;
                if let Some(by) = call.partition.first()
                    && !call.name.name.eq_ignore_ascii_case("SESSION")
                {
                    let message = "only SESSION takes PARTITION BY";
                    return Err(error_at(
                        &by.location,
                        message,
                        "add the column to GROUP BY instead",
                    ));
                }
                (Subquery::uncorrelated(assign_windows(call, relation, &scope, false)?), None, None)
            }
            TableRefKind::Matches(table, matches) => {
                (Subquery::uncorrelated(self.plan_match(table, matches)?), None, None)
            }
        };
        let name = source.alias.as_ref().map(|alias| alias.name.clone()).or(table_name);
        let relation = rename_columns(subquery.relation, &source.columns)?;
        Ok(FromItem { subquery: Subquery { relation, ..subquery }, name, as_of })
    }

    /// Plans a source that is not the right side of a join, and returns it with its scope.
    pub(super) fn plan_source(
        &self,
        source: &TableRef,
    ) -> Result<(Relation, Scope), SettingsError> {
        let item = self.plan_item(source, None)?;
        if let Some(time) = item.as_of {
            let message = "FOR SYSTEM_TIME AS OF is supported only on the right side of a join";
            return Err(error_at(
                &time.location,
                message,
                "remove it, or join this table to another",
            ));
        }
        let scope = scope_of(&item.subquery.relation, item.name.as_deref());
        Ok((item.subquery.relation, scope))
    }

    /// Resolves the name of a table, view or common table expression.
    fn resolve_table(&self, name: &Ident) -> Result<Relation, SettingsError> {
        if let Some(relation) = self.views.get(&name.name) {
            return Ok(relation.clone());
        }
        let Some(at) = self.tables.iter().position(|table| table.name == name.name) else {
            let tables = self.tables.iter().map(|table| table.name.as_str());
            let known: Vec<&str> = tables.chain(self.views.keys().map(String::as_str)).collect();
            let help = suggest(&name.name, known, "tables");
            return Err(error_at(&name.location, format!("unknown table `{}`", name.name), help));
        };
        let columns = self.tables[at].columns.clone();
        Ok(Relation { operator: Operator::Table(at), inputs: Vec::new(), columns })
    }
}

/// Assigns the rows of a relation to `TUMBLE`, `HOP`, `CUMULATE` or `SESSION` windows. In `GROUP
/// BY`, the size of `HOP` need not be a multiple of its slide.
pub(super) fn assign_windows(
    call: &WindowCall,
    relation: Relation,
    scope: &Scope,
    in_group_by: bool,
) -> Result<Relation, SettingsError> {
    let kind = call.name.name.to_ascii_uppercase();
    let refuse = |message: String, help: &str| Err(error_at(&call.name.location, message, help));
    let names: &[&str] = match kind.as_str() {
        "TUMBLE" => &["SIZE", "OFFSET"],
        "HOP" => &["SLIDE", "SIZE", "OFFSET"],
        "CUMULATE" => &["STEP", "SIZE", "OFFSET"],
        "SESSION" => &["GAP"],
        _ => {
            let help = "the functions are TUMBLE, HOP, CUMULATE and SESSION";
            return refuse(format!("{kind} is not supported in FROM"), help);
        }
    };
    let mut given: Vec<Option<&Expr>> = vec![None; names.len()];
    for (name, arg) in &call.lengths {
        let index = match name {
            Some(name) => names.iter().position(|of| name.name.eq_ignore_ascii_case(of)),
            None => given.iter().position(Option::is_none),
        };
        let Some(place) = index else {
            let help = format!("it takes {}", names.join(", "));
            return Err(error_at(&arg.location, format!("{kind} does not take this"), help));
        };
        if given[place].replace(arg).is_some() {
            let message = format!("{} is given twice", names[place]);
            return Err(error_at(&arg.location, message, "remove one of them"));
        }
    }
    let binder = Binder { scope, outer: None, hook: &|_| None };
    let time = binder.bind_expr(&call.time)?;
    let Some(time_column) = time.as_column().filter(|_| binder.role(&time) == Role::Rowtime) else {
        let help = "declare WATERMARK FOR it in CREATE TABLE";
        return Err(error_at(&call.time.location, "this is no event time with watermarks", help));
    };
    let mut lengths = Vec::new();
    for (name, arg) in names.iter().zip(&given) {
        let length = arg.map(|of| binder.bind_expr(of)).transpose()?;
        if length.as_ref().is_some_and(|length| length.ty == SqlType::Months) {
            let message = format!("the {name} of {kind} is in months, whose lengths differ");
            return refuse(message, "write it in days, or group by FLOOR(time TO MONTH)");
        }
        let length = length.filter(|length| length.ty == SqlType::Interval);
        let length = length.as_ref().and_then(Expression::as_literal).and_then(Value::as_int);
        match length {
            Some(length) if length > 0 || *name == "OFFSET" => lengths.push(length),
            None if *name == "OFFSET" && arg.is_none() => lengths.push(0),
            _ => {
                let help = "write one such as INTERVAL '10' SECOND";
                return refuse(format!("the {name} of {kind} is not an interval above 0"), help);
            }
        }
    }
    let partition =
        call.partition.iter().map(|of| binder.bind_expr(of)).collect::<Result<Vec<_>, _>>()?;
    let windows = match lengths[..] {
        [size, offset] => WindowAssigner { size, step: size, offset, is_cumulative: false },
        [step, size, offset] if size % step == 0 || in_group_by => {
            WindowAssigner { size, step, offset, is_cumulative: kind == "CUMULATE" }
        }
        [gap] => return Ok(assign_sessions(relation, partition, time_column, gap)),
        _ => {
            let help = "the size has to be a multiple of the other length";
            return refuse(format!("these lengths of {kind} do not fit"), help);
        }
    };
    let columns = windowed_columns(&relation, time_column);
    Ok(relation.step(Step::Windows(time_column, windows), columns))
}

/// Returns the columns of a relation, qualified with `table`.
fn scope_of(relation: &Relation, table: Option<&str>) -> Scope {
    let name = table.map(str::to_string);
    Scope(relation.columns.iter().map(|column| (name.clone(), column.clone())).collect())
}

/// Returns the columns of a relation plus the window columns. `window_time` becomes the event time.
fn windowed_columns(relation: &Relation, time: usize) -> Vec<Column> {
    let mut columns = relation.columns.clone();
    columns[time].role = Role::Plain;
    let new = |name, role| Column::new(name, SqlType::Timestamp(3)).with_role(role);
    columns.extend([
        new("window_start", Role::WindowStart),
        new("window_end", Role::WindowEnd),
        new("window_time", Role::Rowtime),
    ]);
    columns
}

fn assign_sessions(
    relation: Relation,
    partition: Vec<Expression>,
    time: usize,
    gap: i64,
) -> Relation {
    let (input, partition) = relation.with_keys(partition);
    let columns = windowed_columns(&input, time);
    Relation { operator: Operator::Sessions { partition, time, gap }, inputs: vec![input], columns }
}
