//! Windows in the older syntax: `GROUP BY TUMBLE(time, ...)`, with `TUMBLE_START(time, ...)`.

use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_syntax::{Expr, ExprKind, FunctionCall, Select, SqlResult, WindowCall, fail_at};

use super::windows::assign_windows;
use crate::binder::Scope;
use crate::relation::Relation;

/// Matches the legacy group window syntax: `TUMBLE(time, ...)`, `HOP` or `SESSION` in `GROUP BY`.
pub(super) fn as_group_window(group_item: &Expr) -> Option<&FunctionCall> {
    let ExprKind::Call(call) = &group_item.kind else { return None };
    let names = ["TUMBLE", "HOP", "SESSION"];
    names.iter().any(|name| call.name.name.eq_ignore_ascii_case(name)).then_some(call)
}

/// Returns the start, the end and the time of the window in `GROUP BY`: the last three columns.
pub(super) fn window_columns(scope: &Scope) -> [Expression; 3] {
    [3, 2, 1].map(|from_end| scope.column(scope.0.len() - from_end))
}

/// Binds a window property such as `TUMBLE_START(time, ...)`, which must repeat the window of
/// `GROUP BY`.
pub(super) fn bind_window_property(
    expr: &Expr,
    select: &Select,
    scope: &Scope,
) -> Option<SqlResult<Expression>> {
    let ExprKind::Call(call) = &expr.kind else { return None };
    let name = call.name.name.to_ascii_uppercase();
    let (kind, part) = name.split_once('_')?;
    let window = select.group.iter().find_map(as_group_window)?;
    let [start, end, time] = window_columns(scope);
    let column = match part {
        "START" => start,
        "END" => end,
        "ROWTIME" | "PROCTIME" => time,
        _ => return None,
    };
    let binder = scope.binder();
    let args = |call: &FunctionCall| {
        call.args.iter().map(|arg| binder.bind_expr(arg).ok()).collect::<Vec<_>>()
    };
    if !window.name.name.eq_ignore_ascii_case(kind) || args(window) != args(call) {
        let message = format!("{name} does not match the window in GROUP BY");
        return Some(fail_at(&expr.location, message, "give both the same kind and arguments"));
    }
    if part == "ROWTIME" && binder.role(&column) == Role::Proctime {
        let message = "a processing-time window has no event time";
        return Some(fail_at(&expr.location, message, format!("write {kind}_PROCTIME")));
    }
    Some(Ok(column))
}

/// Appends the columns of the window in `GROUP BY`, if there is one.
pub(super) fn add_group_window(
    select: &Select,
    relation: Relation,
    scope: &Scope,
) -> SqlResult<(Relation, Scope)> {
    let Some(call) = select.group.iter().find_map(as_group_window) else {
        return Ok((relation, scope.clone()));
    };
    if let Some(second) = select.group.iter().filter_map(as_group_window).nth(1) {
        return fail_at(&second.name.location, "GROUP BY has two windows", "remove one of them");
    }
    let Some((time, lengths)) = call.args.split_first() else {
        let help = "write TUMBLE(time, INTERVAL '10' SECOND)";
        return fail_at(&call.name.location, "a window needs a time column and a length", help);
    };
    // Sessions are partitioned by the other grouping keys.
    let others = select.group.iter().filter(|by| as_group_window(by).is_none());
    let call = WindowCall {
        name: call.name.clone(),
        partition: others.cloned().collect(),
        time: time.clone(),
        lengths: lengths.iter().map(|length| (None, length.clone())).collect(),
    };
    let in_group_by = true;
    let relation = assign_windows(&call, relation, scope, in_group_by)?;
    // The appended columns get no names, because only calls like `TUMBLE_START` may read them.
    let input_names = scope.0.iter().map(|(table, column)| (table.clone(), column.name.clone()));
    let unnamed = std::iter::repeat((None, String::new()));
    let columns = relation.columns.iter().zip(input_names.chain(unnamed));
    let columns = columns.map(|(column, (table, name))| (table, Column { name, ..column.clone() }));
    let scope = Scope(columns.collect());
    Ok((relation, scope))
}
