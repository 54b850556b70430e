//! The names of Flink's built-in functions, whether they are supported or not.

use stormglass_sim::settings::{nearest, suggest};
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::datetime::Unit;
use stormglass_sql_functions::scalar;
use stormglass_sql_syntax::{ExprKind, FunctionCall, Ident, SqlResult, USE_FLINK, fail_at};

/// The unsupported functions: their names, separated by spaces, and the reason.
pub const REFUSED: &[(&str, &str)] = &[
    (
        "APPROX_COUNT_DISTINCT CUME_DIST LEAD NTILE PERCENT_RANK",
        "Flink supports it only in batch mode",
    ),
    ("CLASSIFIER MULTISET NEXT PREV", "Flink parses it, but cannot run it"),
    ("ML_EVALUATE ML_PREDICT VECTOR_SEARCH", "it calls a model or an index outside of the job"),
    ("OBJECT_OF OBJECT_UPDATE", "structured types are Java classes"),
    (
        "BITMAP_FROM_BYTES BITMAP_TO_BYTES",
        "it needs the binary format of Java's RoaringBitmap library",
    ),
    ("TYPEOF", "its result shows NOT NULL, which expressions do not track here"),
    ("CURRENT_DATABASE", "expressions cannot read the catalog here"),
    ("MATCH_PROCTIME", "only MATCH_ROWTIME, the time of a match's last row, is supported"),
    ("ANY SOME", "only IN and EXISTS can compare with a subquery's rows"),
    ("GROUP_ID", "only GROUPING and GROUPING_ID can identify grouping sets"),
    (
        "AGG_DECIMAL_MINUS AGG_DECIMAL_PLUS ASSIGNMENT AUXILIARY_GROUP DEFAULT \
         HIVE_AGG_DECIMAL_PLUS IS_JSON JSON_ARRAYAGG_ABSENT_ON_NULL JSON_ARRAYAGG_NULL_ON_NULL \
         JSON_OBJECTAGG_ABSENT_ON_NULL JSON_OBJECTAGG_NULL_ON_NULL PROCTIME_MATERIALIZE \
         SINGLE_VALUE STREAMRECORD_TIMESTAMP",
        "it is internal to Flink's planner",
    ),
];

/// The functions that Flink 1.20 lacks, besides those of bitmaps.
const SINCE_2: &str = "\
    BTRIM ELT ENDSWITH INET_ATON INET_NTOA JSON JSON_QUOTE JSON_UNQUOTE PARSE_JSON PERCENTILE \
    PRINTF REGEXP_COUNT REGEXP_EXTRACT_ALL REGEXP_INSTR REGEXP_SUBSTR STARTSWITH TRANSLATE \
    TRANSLATE3 TRY_PARSE_JSON UNHEX URL_DECODE URL_ENCODE";

fn is_among(list: &str, name: &str) -> bool {
    list.split(' ').any(|other| other.eq_ignore_ascii_case(name))
}

/// Returns why a Flink function is not supported, or `None` if it is not on the list.
pub fn refusal(name: &str) -> Option<&'static str> {
    REFUSED.iter().find(|(list, _)| is_among(list, name)).map(|(_, reason)| *reason)
}

/// Checks that a function exists, and is not refused.
pub(crate) fn check_supported(Ident { name, location }: &Ident) -> SqlResult {
    // The parser turns some operators into calls, such as `IS JSON` and `[]`.
    if is_scalar(name) || is_aggregate(name) || name.contains([' ', '[']) {
        return Ok(());
    }
    let name = name.to_ascii_uppercase();
    let message = format!("the function {name} is not supported");
    match refusal(&name) {
        Some(reason) => {
            let help = format!("replace it, or {USE_FLINK}");
            fail_at(location, format!("{message}: {reason}"), help)
        }
        None if is_built_in(&name) => Ok(()),
        None => {
            let known = suggest(&name, names().filter(|name| refusal(name).is_none()), "functions");
            let help = format!("{known} (a user-defined function needs CREATE FUNCTION)");
            fail_at(location, message, help)
        }
    }
}

/// Checks that Flink 1.20 has a function, in the form of this call.
pub(crate) fn check_in_1_20(call: &FunctionCall) -> SqlResult {
    let name = call.name.name.to_ascii_uppercase();
    let form = match (name.as_str(), &call.args[..]) {
        ("TO_TIMESTAMP_LTZ", [_, second]) if !matches!(second.kind, ExprKind::Text(_)) => {
            return Ok(());
        }
        ("TO_TIMESTAMP_LTZ", _) => " without a precision",
        ("TIMESTAMPADD" | "TIMESTAMPDIFF", [unit, ..])
            if let ExprKind::Name(parts) = &unit.kind
                && Unit::parse(&parts[0].name) == Some(Unit::Millisecond) =>
        {
            " with MILLISECOND"
        }
        _ if name.starts_with("BITMAP_") || is_among(SINCE_2, &name) => "",
        _ => return Ok(()),
    };
    let message = format!("Flink 1.20 has no function {name}{form}");
    fail_at(&call.name.location, message, "replace it, or choose Flink 2.3")
}

pub fn names() -> impl Iterator<Item = &'static str> + Clone {
    let lines = include_str!("built_in.txt").lines();
    lines.filter(|line| !line.starts_with('#')).flat_map(str::split_whitespace)
}

fn is_built_in(name: &str) -> bool {
    names().any(|known| known.eq_ignore_ascii_case(name))
}

/// Whether the table of scalar functions has this name. Calls with special rules are not in it.
pub fn is_scalar(name: &str) -> bool {
    scalar::find(name).is_some()
}

pub fn is_aggregate(name: &str) -> bool {
    Aggregate::find(name).is_some()
}

/// Whether a name is neither that of a built-in function nor a misspelling of one.
pub fn is_user_function(name: &str) -> bool {
    !is_scalar(name)
        && !is_aggregate(name)
        && !is_built_in(name)
        && nearest(name, scalar::names().chain(names())).is_none()
}
