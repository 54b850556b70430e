//! Signed quantities: clock drift and clock steps.

use alloc::format;
use alloc::string::String;

use super::{Share, Text, UnitError};
use crate::time::Span;

/// Rate of a clock relative to true time, in parts per million; negative is slower.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Drift(pub i32);

/// Step of a clock in nanoseconds; negative is backward.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SignedSpan(pub i64);

/// Returns whether the text has a minus sign, and the text without its sign.
fn split_sign(text: &str) -> (bool, &str) {
    let text = text.trim();
    match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    }
}

/// Rewrites an error about the magnitude so that it quotes the whole text and a signed example.
fn signed_error<T: Text>(error: UnitError, text: &str, example: &str) -> UnitError {
    let help = error.help.replace(&format!("\"{example}\""), &format!("\"{}\"", T::EXAMPLE));
    let message = error.message.replace(&format!("`{}`", split_sign(text).1), &format!("`{text}`"));
    UnitError { message, help }
}

impl Text for Drift {
    const WHAT: &'static str = "a share";
    const EXAMPLE: &'static str = "-10%";
    const PATTERN: &'static str = r"^[+-]?[0-9]+(\.[0-9]+)? *(%|ppm)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        let (is_negative, magnitude) = split_sign(text);
        let Share(ppm) = Share::parse(magnitude)
            .map_err(|error| signed_error::<Self>(error, text, Share::EXAMPLE))?;
        let ppm = ppm as i32;
        Ok(Drift(if is_negative { -ppm } else { ppm }))
    }
    fn print(&self) -> String {
        let sign = if self.0 < 0 { "-" } else { "" };
        format!("{sign}{}", Share(self.0.unsigned_abs()).print())
    }
}

impl Text for SignedSpan {
    const WHAT: &'static str = "a duration";
    const EXAMPLE: &'static str = "-2s";
    const PATTERN: &'static str = r"^[+-]?[0-9]+(\.[0-9]+)? *(ns|us|ms|s|m|min|h|d)$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        let (is_negative, magnitude) = split_sign(text);
        let span = Span::parse(magnitude)
            .map_err(|error| signed_error::<Self>(error, text, Span::EXAMPLE))?;
        let nanos = i64::try_from(span.as_nanos()).expect("a duration has at most ten years");
        Ok(SignedSpan(if is_negative { -nanos } else { nanos }))
    }
    fn print(&self) -> String {
        let sign = if self.0 < 0 { "-" } else { "" };
        format!("{sign}{}", Span::nanos(self.0.unsigned_abs()))
    }
}
