//! Plans the window table functions `TUMBLE`, `HOP`, `CUMULATE` and `SESSION`.

use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::window::WindowAssigner;
use stormglass_sql_syntax::{Expr, SqlResult, WindowCall, fail_at};

use super::is_proctime;
use crate::binder::{Binder, Scope};
use crate::relation::clock_windows::ClockWindows;
use crate::relation::{Operator, Relation};

/// Assigns the rows of a relation to windows. In `GROUP BY`, the size of `HOP` need not be a
/// multiple of its slide.
pub(super) fn assign_windows(
    call: &WindowCall,
    mut relation: Relation,
    scope: &Scope,
    in_group_by: bool,
) -> SqlResult<Relation> {
    let kind = call.name.name.to_ascii_uppercase();
    let binder = scope.binder();
    let args = named_lengths(call, &kind)?;
    let column = binder.bind_expr(&call.time).ok().and_then(|time| time.as_column());
    // A window in `GROUP BY` also accepts a column that only derives from an event time.
    let time = match column.filter(|at| in_group_by && relation.stems_from_rowtime(*at)) {
        Some(at) => {
            relation.columns[at].role = Role::Rowtime;
            Some(at)
        }
        None => bind_time(&call.time, &binder)?,
    };
    let length = |(name, arg)| bind_length(call, name, arg, &binder);
    let lengths = args.into_iter().map(length).collect::<Result<Vec<_>, _>>()?;
    let partition = binder.bind_all(&call.partition)?;
    // The number of lengths tells the kind: one for `SESSION`, two for `TUMBLE`, and three for
    // `HOP` and `CUMULATE`.
    let (step, size, offset) = match lengths[..] {
        [gap] => {
            let (input, partition) = relation.with_keys(partition);
            let (input, time) = with_time(input, time);
            let columns = windowed_columns(&input, time);
            let location = call.name.location.clone();
            let operator = Operator::Sessions { partition, time, gap, in_group_by, location };
            return Ok(Relation { operator, inputs: vec![input], columns });
        }
        [size, offset] => (size, size, offset),
        [step, size, offset] if size % step == 0 || in_group_by => (step, size, offset),
        _ => {
            let message = format!("the intervals of {kind} are incompatible");
            let help = "the size must be a multiple of the slide or step";
            return fail_at(&call.name.location, message, help);
        }
    };
    let is_cumulative = kind == "CUMULATE";
    let windows = WindowAssigner { zone: None, size, step, offset, is_cumulative, in_group_by };
    let (relation, time) = with_time(relation, time);
    let columns = windowed_columns(&relation, time);
    Ok(relation.step(Step::Windows(time, windows), columns))
}

/// Returns each length parameter of a window kind, with its argument in the call.
fn named_lengths<'a>(
    call: &'a WindowCall,
    kind: &str,
) -> SqlResult<Vec<(&'static str, Option<&'a Expr>)>> {
    let names: &[&'static str] = match kind {
        "TUMBLE" => &["SIZE", "OFFSET"],
        "HOP" => &["SLIDE", "SIZE", "OFFSET"],
        "CUMULATE" => &["STEP", "SIZE", "OFFSET"],
        "SESSION" => &["GAP"],
        _ => unreachable!("the parser knows no other windows"),
    };
    let mut given: Vec<Option<&Expr>> = vec![None; names.len()];
    for (name, arg) in &call.lengths {
        let index = match name {
            Some(name) => names.iter().position(|known| name.name.eq_ignore_ascii_case(known)),
            None => given.iter().position(Option::is_none),
        };
        let Some(index) = index else {
            let help = format!("it takes {}", names.join(", "));
            return fail_at(&arg.location, format!("{kind} has no such argument"), help);
        };
        if given[index].replace(arg).is_some() {
            let message = format!("{} is given twice", names[index]);
            return fail_at(&arg.location, message, "remove one of them");
        }
    }
    Ok(names.iter().copied().zip(given).collect())
}

/// Returns the column of the event time, or `None` for processing time.
fn bind_time(expr: &Expr, binder: &Binder<'_>) -> SqlResult<Option<usize>> {
    if is_proctime(expr, binder)? {
        return Ok(None);
    }
    let time = binder.bind_expr(expr)?;
    if binder.role(&time) != Role::Rowtime {
        let help = "declare WATERMARK FOR it in CREATE TABLE, and do not compute or group it";
        return fail_at(&expr.location, "this is not an event-time column with a watermark", help);
    }
    Ok(time.as_column())
}

/// Returns a length in milliseconds. Only the offset is optional, and can be 0 or less.
fn bind_length(
    call: &WindowCall,
    name: &str,
    arg: Option<&Expr>,
    binder: &Binder<'_>,
) -> SqlResult<i64> {
    let is_offset = name == "OFFSET";
    let bound = arg.map(|arg| binder.bind_expr(arg)).transpose()?;
    let millis = bound.as_ref().and_then(Expression::int_literal);
    let (fault, help) = match (bound.map(|length| length.ty), millis) {
        (None, _) if is_offset => return Ok(0),
        (Some(SqlType::Interval), Some(millis)) if millis > 0 || is_offset => return Ok(millis),
        (Some(SqlType::Months), _) => (
            "in months, whose lengths differ",
            "write it in days, or group by FLOOR(time TO MONTH)",
        ),
        _ => ("not a positive interval", "write one such as INTERVAL '10' SECOND"),
    };
    let kind = call.name.name.to_ascii_uppercase();
    fail_at(&call.name.location, format!("the {name} of {kind} is {fault}"), help)
}

/// Returns the relation with the column of its event time. Without one, the clock is appended.
fn with_time(relation: Relation, time: Option<usize>) -> (Relation, usize) {
    match (time, relation.width()) {
        (Some(time), _) => (relation, time),
        (None, width) => (relation.extend(vec![Expression::now()]), width),
    }
}

/// Returns the columns of a relation plus the window columns. `window_time` is an event time if the
/// column `time` is one, and otherwise a processing time.
fn windowed_columns(relation: &Relation, time: usize) -> Vec<Column> {
    let mut columns = relation.columns.clone();
    let is_event_time = columns[time].role == Role::Rowtime;
    let bound_column = |name, role| Column::new(name, SqlType::Timestamp(3)).with_role(role);
    let ty = match columns[time].ty {
        SqlType::TimestampLtz(_) => SqlType::TimestampLtz(3),
        _ => SqlType::Timestamp(3),
    };
    let role = if is_event_time { Role::Rowtime } else { Role::Proctime };
    columns.extend([
        bound_column("window_start", Role::WindowStart),
        bound_column("window_end", Role::WindowEnd),
        Column::new("window_time", ty).with_role(role),
    ]);
    columns
}

/// Makes the window bounds of an aggregation in processing time plain columns: no watermark tells
/// later operators when such a window is complete.
pub(super) fn end_clock_windows(group: Relation) -> Relation {
    if ClockWindows::find(&group).is_none() {
        return group;
    }
    let mut columns = group.columns.clone();
    for column in columns.iter_mut().filter(|column| column.role != Role::Proctime) {
        column.role = Role::Plain;
    }
    group.step(Step::Project(Expression::columns(&columns)), columns)
}
