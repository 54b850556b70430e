//! The names of Flink's built-in functions, whether they are supported or not.

use stormglass_sim::settings::nearest;
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::scalar;

fn names() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("built_in.txt").lines();
    lines.filter(|line| !line.starts_with('#')).flat_map(str::split_whitespace)
}

pub(crate) fn is_built_in(name: &str) -> bool {
    names().any(|known| known.eq_ignore_ascii_case(name))
}

/// Whether a name is neither that of a built-in function nor a misspelling of one.
pub(crate) fn is_user_function(name: &str) -> bool {
    !is_built_in(name)
        && scalar::find(name).is_none()
        && Aggregate::find(name).is_none()
        && nearest(name, scalar::names().chain(names())).is_none()
}
