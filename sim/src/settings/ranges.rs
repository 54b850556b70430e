//! Validation of the value ranges that settings declare with `#[setting(range = ..)]`.
//!
//! Ranges are checked after parsing, so that they also apply to settings that are built in Rust.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use core::ops::{Bound, RangeBounds, RangeFrom};

use serde::de::Error;
use serde::{Deserialize, Deserializer};

use super::SettingsError;
use crate::time::Span;
use crate::units::{Between, Text};

/// The durations above zero.
pub const POSITIVE: RangeFrom<Span> = Span::nanos(1)..;

/// A validation error: the key path of the value, a message and a remedy.
#[derive(Debug)]
pub struct InvalidValue {
    /// Dotted path of the key, relative to the table that was checked.
    pub path: String,
    /// What is wrong with the value.
    pub message: String,
    /// Suggested fix; may be empty.
    pub help: String,
}

impl InvalidValue {
    /// Prefixes the path with the key of the enclosing table.
    #[must_use]
    pub fn under(mut self, key: &str) -> InvalidValue {
        self.path = format!("{key}.{}", self.path).trim_matches('.').to_string();
        self
    }
}

impl From<InvalidValue> for String {
    fn from(wrong: InvalidValue) -> String {
        format!("{}: {}", wrong.message, wrong.help)
    }
}

/// Shorthand for returning an [`InvalidValue`].
///
/// # Errors
/// Always.
pub fn invalid<T>(
    path: impl Into<String>,
    message: impl Into<String>,
    help: impl Into<String>,
) -> Result<T, InvalidValue> {
    Err(InvalidValue { path: path.into(), message: message.into(), help: help.into() })
}

/// Settings whose keys can have ranges. [`settings`](macro@super::settings) implements it.
pub trait Ranges {
    /// Checks that every value is within its declared range.
    ///
    /// # Errors
    /// The first value that is out of range, including those in nested tables.
    fn check_ranges(&self) -> Result<(), InvalidValue>;
}

impl<T: Ranges> Ranges for Option<T> {
    fn check_ranges(&self) -> Result<(), InvalidValue> {
        self.iter().try_for_each(T::check_ranges)
    }
}

impl<T: Ranges> Ranges for BTreeMap<String, T> {
    fn check_ranges(&self) -> Result<(), InvalidValue> {
        for (name, table) in self {
            table.check_ranges().map_err(|wrong| wrong.under(name))?;
        }
        Ok(())
    }
}

impl<T: PartialOrd> Ranges for Between<T> {
    fn check_ranges(&self) -> Result<(), InvalidValue> {
        if self.min > self.max {
            return invalid("", "the range ends before it begins", "");
        }
        Ok(())
    }
}

/// Reads the integer of a key that accepts `min..=max`. An error names this range, and not the
/// wider one of the integer's type.
///
/// # Errors
/// If the value does not fit the type.
#[doc(hidden)]
pub fn read_bounded<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    from: D,
    min: u64,
    max: u64,
) -> Result<T, D::Error> {
    T::deserialize(from).map_err(|error| {
        let mut error = SettingsError::from_display(&format!("{error:#}"));
        // An error with a remedy is about the syntax.
        if error.help.is_empty() {
            error.message = format!("expected a whole number from {min} to {max}");
        }
        D::Error::custom(error)
    })
}

/// Wraps a field in derived code. Method resolution picks the inherent `check` if the field's type
/// implements [`Ranges`], and the no-op of [`PlainField`] otherwise.
#[doc(hidden)]
#[derive(Debug)]
pub struct NestedField<'a, T>(pub &'a T);

impl<T: Ranges> NestedField<'_, T> {
    pub fn check(&self, key: &str) -> Result<(), InvalidValue> {
        self.0.check_ranges().map_err(|wrong| wrong.under(key))
    }
}

#[doc(hidden)]
pub trait PlainField {
    fn check(&self, _key: &str) -> Result<(), InvalidValue> {
        Ok(())
    }
}

impl<T> PlainField for NestedField<'_, T> {}

/// Checks the value of a key. `range` has the form `min..` or `min..=max`.
///
/// # Errors
/// If the value, or an end of it, is out of range.
pub fn check_range<T: Text + Copy + PartialOrd>(
    key: &str,
    value: impl Into<Between<T>>,
    range: impl RangeBounds<T>,
) -> Result<(), InvalidValue> {
    let value = value.into();
    if range.contains(&value.min) && range.contains(&value.max) {
        return Ok(());
    }
    let help = match (range.start_bound(), range.end_bound()) {
        (Bound::Included(min), Bound::Included(max)) => {
            format!("write {} to {}", min.print(), max.print())
        }
        (Bound::Included(min), Bound::Unbounded) => format!("write at least {}", min.print()),
        _ => unreachable!("a range includes its ends"),
    };
    invalid(key, format!("{} is out of range for `{key}`", value.print()), help)
}
