//! `FROM`: tables, sub-queries, windows, patterns and joins.

use stormglass_api::value::Value;
use stormglass_sim::settings::{SettingsError, nearest, suggest};

use super::unnest::plan_unnest;
use super::using::UsingColumns;
use super::{Planner, Subquery, is_proctime_call, join_subquery, rename_columns};
use crate::binder::{Binder, Scope};
use crate::clock_windows::ClockWindows;
use crate::expression::{EQUAL, Expression, Node, Operation};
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
        let mut result = (Relation::one_row(), Scope::default());
        for (at, clause) in select.from.iter().enumerate() {
            result = match &clause.source.kind {
                TableRefKind::Unnest { collection, has_ordinality } => {
                    let binder = Binder { scope: &result.1, outer: None, hook: &|_| None };
                    plan_unnest(result.0, &binder, collection, *has_ordinality, clause)?
                }
                _ if at == 0 => self.plan_source(&clause.source)?,
                _ => {
                    let item = self.plan_item(&clause.source, Some(&result.1))?;
                    let mut joined = self.plan_join(result.0, result.1, item, clause)?;
                    self.hint_join(select, at, &mut joined.0);
                    joined
                }
            };
        }
        let (mut relation, mut scope) = result;
        let time = relation.columns.iter().find(|column| column.role == Role::Rowtime);
        if let Some(time) = time.filter(|_| select.reads_watermark) {
            let watermark = Column::new("", time.ty).with_role(Role::Watermark);
            scope.0.push((None, watermark.clone()));
            let columns = [relation.columns.clone(), vec![watermark]].concat();
            let operator = Operator::CurrentWatermark;
            relation = Relation { operator, inputs: vec![relation], columns };
        }
        Ok((relation, scope))
    }

    fn plan_join(
        &self,
        left: Relation,
        scope: Scope,
        item: FromItem<'_>,
        clause: &JoinClause,
    ) -> Result<(Relation, Scope), SettingsError> {
        let mut joined_scope = scope.clone();
        joined_scope.0.extend(scope_of(&item.subquery.relation, item.name.as_deref()).0);
        let binder = Binder { scope: &joined_scope, outer: None, hook: &|_| None };
        let on = clause.on.as_ref().map(|on| binder.bind_condition(on)).transpose()?;
        let using = UsingColumns::bind(clause, &joined_scope, scope.0.len())?;
        let on = on.or_else(|| using.condition());
        if clause.outer[1] && !item.subquery.on.is_empty() {
            let message = "a LATERAL query has no rows without a row on its left";
            return Err(error_at(&clause.source.location, message, "use JOIN or LEFT JOIN"));
        }
        let mut joined = join_subquery(left, item.subquery, JoinType::InnerOrOuter(clause.outer));
        if let Operator::Join { on: all, as_of, location: place, .. } = &mut joined.operator {
            all.extend(on.into_iter().flat_map(Expression::conjuncts));
            *place = clause.on.as_ref().map_or(&clause.source.location, |on| &on.location).clone();
            if let Some(expr) = item.as_of {
                if clause.outer[1] {
                    let message = "versions are joined only with the rows on their left";
                    let help = "use JOIN or LEFT JOIN";
                    return Err(error_at(&clause.source.location, message, help));
                }
                let inner = Binder { scope: &scope, ..binder };
                // Flink also takes the processing time of the table that is looked up.
                if is_proctime(expr, &inner).or_else(|_| is_proctime(expr, &binder))? {
                    self.check_lookup(&joined.inputs, all, [&clause.source.location, place])?;
                    let (on, location) = (std::mem::take(all), place.clone());
                    let operator = Operator::LookupJoin { is_outer: clause.outer[0], on, location };
                    // A row that was looked up has no time attributes.
                    for (column, (_, named)) in
                        joined.columns.iter_mut().zip(&mut joined_scope.0).skip(scope.0.len())
                    {
                        (column.role, named.role) = (Role::Plain, Role::Plain);
                    }
                    return Ok(using.merge(Relation { operator, ..joined }, joined_scope));
                }
                let time = inner.bind_expr(expr)?;
                let Some(time) = time.as_column().filter(|_| inner.role(&time) == Role::Rowtime)
                else {
                    let help = "it is the column for which the left table has a WATERMARK";
                    let message = "FOR SYSTEM_TIME AS OF needs the event time of the left table";
                    return Err(error_at(&expr.location, message, help));
                };
                *as_of = Some(self.resolve_as_of(
                    &joined.inputs,
                    time,
                    all,
                    [&clause.source.location, place],
                )?);
            }
        }
        Ok(using.merge(joined, joined_scope))
    }

    /// Checks that the right side of a join in processing time can be looked up by a key.
    /// `locations` are those of that side and of the join condition.
    fn check_lookup(
        &self,
        sides: &[Relation],
        on: &[Expression],
        locations: [&TextRange; 2],
    ) -> Result<(), SettingsError> {
        if !matches!(sides[1].operator, Operator::Table(at)
            if self.tables[at].description.supports_lookup())
        {
            let message = "a temporal join in processing time needs a table that can be looked up";
            let help = "use a table in a database, such as 'connector' = 'jdbc', or join by the \
                        event time of the left table";
            return Err(error_at(locations[0], message, help));
        }
        // A comparison with a constant is a key, too.
        let width = sides[0].width();
        let is_constant_key = |condition: &Expression| {
            matches!(&condition.node, Node::Call(EQUAL, args)
                if args[0].as_column() >= Some(width) && args[1].as_literal().is_some())
        };
        if !on
            .iter()
            .any(|condition| as_equi_join(condition, width).is_some() || is_constant_key(condition))
        {
            let help = "compare a column of the table with `=`";
            return Err(error_at(locations[1], "a look-up needs a key, and ON has none", help));
        }
        Ok(())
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
            Node::Call(Operation::Cast { .. } | Operation::Coalesce, args) if args.len() == 1 => {
                args[0].as_column()
            }
            _ => expr.as_column(),
        };
        let compared =
            |condition: &Expression| column(&as_equi_join(condition, sides[0].width())?.1);
        let find = |at: &usize| {
            on.iter().position(|condition| compared(condition) == Some(*at)).ok_or_else(|| {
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
                    |at: &usize| all.iter().position(|expr| expr.as_column() == Some(*at));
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
            TableRefKind::Unnest { .. } => {
                let help = "put it into a query: (SELECT ... FROM t CROSS JOIN UNNEST(...))";
                return Err(error_at(&source.location, "UNNEST cannot stand here", help));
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
        match (self.views.get(&name.name), self.session.resolved.get(&name.location.start)) {
            (Some(relation), None | Some((false, _))) => Ok(relation.clone()),
            (_, Some((_, Ok(relation)))) => Ok(Relation::clone(relation)),
            (_, Some((is_qualified, Err(error))))
                if *is_qualified || nearest(&name.name, self.view_names()).is_none() =>
            {
                Err(error.clone())
            }
            _ => {
                let help = suggest(&name.name, self.view_names(), "tables");
                Err(error_at(&name.location, format!("unknown table `{}`", name.name), help))
            }
        }
    }

    fn view_names(&self) -> Vec<&str> {
        self.views.keys().map(String::as_str).collect()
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
            Some(name) => names.iter().position(|known| name.name.eq_ignore_ascii_case(known)),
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
    // `None` stands for processing time.
    let time_column = match is_proctime(&call.time, &binder)? {
        true => None,
        false => {
            let time = binder.bind_expr(&call.time)?;
            if binder.role(&time) != Role::Rowtime {
                let message = "this is no event time with watermarks";
                let help = "declare WATERMARK FOR it in CREATE TABLE";
                return Err(error_at(&call.time.location, message, help));
            }
            time.as_column()
        }
    };
    let mut lengths = Vec::new();
    for (name, arg) in names.iter().zip(&given) {
        let length = arg.map(|arg| binder.bind_expr(arg)).transpose()?;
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
        call.partition.iter().map(|key| binder.bind_expr(key)).collect::<Result<Vec<_>, _>>()?;
    let windows = match lengths[..] {
        [size, offset] => WindowAssigner {
            zone: None,
            size,
            step: size,
            offset,
            is_cumulative: false,
            in_group_by,
        },
        [step, size, offset] if size % step == 0 || in_group_by => WindowAssigner {
            zone: None,
            size,
            step,
            offset,
            is_cumulative: kind == "CUMULATE",
            in_group_by,
        },
        [gap] => return Ok(assign_sessions(relation, partition, time_column, gap)),
        _ => {
            let help = "the size has to be a multiple of the other length";
            return refuse(format!("these lengths of {kind} do not fit"), help);
        }
    };
    let (relation, time_column) = with_time(relation, time_column);
    let columns = windowed_columns(&relation, time_column);
    Ok(relation.step(Step::Windows(time_column, windows), columns))
}

/// Whether the expression is `PROCTIME()` or a column that stands for it.
fn is_proctime(expr: &Expr, binder: &Binder<'_>) -> Result<bool, SettingsError> {
    Ok(is_proctime_call(expr) || binder.role(&binder.bind_expr(expr)?) == Role::Proctime)
}

/// Returns the relation with the column of its event time. Without one, the clock is appended.
fn with_time(relation: Relation, time: Option<usize>) -> (Relation, usize) {
    match (time, relation.width()) {
        (Some(time), _) => (relation, time),
        (None, width) => (relation.extend(vec![Expression::now()]), width),
    }
}

/// Makes the window bounds of an aggregation in processing time plain columns: no watermark tells
/// later operators when such a window is complete.
pub(super) fn end_clock_windows(group: Relation) -> Relation {
    if ClockWindows::find(&group).is_none() {
        return group;
    }
    let mut columns = group.columns.clone();
    columns
        .iter_mut()
        .filter(|column| column.role != Role::Proctime)
        .for_each(|column| column.role = Role::Plain);
    let all =
        columns.iter().enumerate().map(|(at, column)| Expression::column(at, column.ty)).collect();
    group.step(Step::Project(all), columns)
}

/// Returns the columns of a relation, qualified with `table`.
fn scope_of(relation: &Relation, table: Option<&str>) -> Scope {
    let name = table.map(str::to_string);
    Scope(relation.columns.iter().map(|column| (name.clone(), column.clone())).collect())
}

/// Returns the columns of a relation plus the window columns. `window_time` becomes the event time.
fn windowed_columns(relation: &Relation, time: usize) -> Vec<Column> {
    let mut columns = relation.columns.clone();
    let is_event_time = std::mem::take(&mut columns[time].role) == Role::Rowtime;
    let new = |name, role| Column::new(name, SqlType::Timestamp(3)).with_role(role);
    let ty = match columns[time].ty {
        SqlType::TimestampLtz(_) => SqlType::TimestampLtz(3),
        _ => SqlType::Timestamp(3),
    };
    let role = if is_event_time { Role::Rowtime } else { Role::Proctime };
    columns.extend([
        new("window_start", Role::WindowStart),
        new("window_end", Role::WindowEnd),
        Column::new("window_time", ty).with_role(role),
    ]);
    columns
}

fn assign_sessions(
    relation: Relation,
    partition: Vec<Expression>,
    time: Option<usize>,
    gap: i64,
) -> Relation {
    let (input, partition) = relation.with_keys(partition);
    let (input, time) = with_time(input, time);
    let columns = windowed_columns(&input, time);
    Relation { operator: Operator::Sessions { partition, time, gap }, inputs: vec![input], columns }
}
