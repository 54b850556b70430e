//! The names of Flink's built-in functions, whether they are supported or not.

use stormglass_sim::settings::nearest;
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::scalar;

pub fn names() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("built_in.txt").lines();
    lines.filter(|line| !line.starts_with('#')).flat_map(str::split_whitespace)
}

pub(crate) fn is_built_in(name: &str) -> bool {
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
pub(crate) fn is_user_function(name: &str) -> bool {
    !is_scalar(name)
        && !is_aggregate(name)
        && !is_built_in(name)
        && nearest(name, scalar::names().chain(names())).is_none()
}
