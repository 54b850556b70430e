//! The scalar functions of all modules, by name.

use super::{FUNCTIONS, ScalarFunction, bitmap, collections, json, text, time};

fn all() -> impl Iterator<Item = &'static ScalarFunction> + Clone {
    [
        FUNCTIONS,
        bitmap::FUNCTIONS,
        collections::FUNCTIONS,
        json::FUNCTIONS,
        text::FUNCTIONS,
        time::FUNCTIONS,
    ]
    .into_iter()
    .flatten()
}

/// Looks up a function by name, ignoring case.
pub fn find(name: &str) -> Option<&'static ScalarFunction> {
    all().find(|function| function.name.eq_ignore_ascii_case(name))
}

pub fn names() -> impl Iterator<Item = &'static str> + Clone {
    all().map(|function| function.name)
}
