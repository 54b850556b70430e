//! Access to the fields of a recorded step.

use serde_json::{Map, Value};

/// Error message about an unsupported or malformed part of a case.
pub(crate) type CaseError = String;

/// A step, or one record of a `send` step.
#[derive(Clone, Copy)]
pub(crate) struct Step<'a>(pub(crate) &'a Map<String, Value>);

impl<'a> Step<'a> {
    pub(crate) fn new(value: &'a Value) -> Result<Self, CaseError> {
        value.as_object().map(Step).ok_or_else(|| format!("{value} is not a step"))
    }

    /// Fails if the step has a field that is not in the space-separated list `known`.
    pub(crate) fn check_fields(self, known: &str) -> Result<(), CaseError> {
        match self.0.keys().find(|key| *key != "do" && !known.split(' ').any(|name| name == *key)) {
            Some(key) => Err(format!("the field `{key}` of {} is not known", self.text("do")?)),
            None => Ok(()),
        }
    }

    pub(crate) fn optional_text(self, field: &str) -> Option<&'a str> {
        self.0.get(field).and_then(Value::as_str)
    }

    pub(crate) fn text(self, field: &str) -> Result<&'a str, CaseError> {
        self.optional_text(field).ok_or_else(|| format!("`{field}` is missing"))
    }

    pub(crate) fn optional_number(self, field: &str) -> Option<i64> {
        self.0.get(field).and_then(Value::as_i64)
    }

    pub(crate) fn number(self, field: &str) -> Result<i64, CaseError> {
        self.optional_number(field).ok_or_else(|| format!("`{field}` is missing"))
    }

    pub(crate) fn has_flag(self, field: &str) -> bool {
        self.0.get(field) == Some(&Value::Bool(true))
    }
}

/// Returns a setting's value as text, without quotes if it is a JSON string.
pub(crate) fn setting_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Parses an ISO 8601 duration such as `-PT1H30M` into milliseconds.
pub(crate) fn duration(text: &str) -> Result<i64, CaseError> {
    let invalid = || format!("`{text}` is not a duration such as PT1H30M");
    let (sign, rest) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (mut sum, mut digits) = (0, String::new());
    for letter in rest.strip_prefix('P').ok_or_else(invalid)?.chars() {
        let unit = match letter {
            'T' => continue,
            'D' => 86_400_000.0,
            'H' => 3_600_000.0,
            'M' => 60_000.0,
            'S' => 1_000.0,
            _ => {
                digits.push(letter);
                continue;
            }
        };
        sum += (digits.parse::<f64>().map_err(|_| invalid())? * unit) as i64;
        digits.clear();
    }
    if digits.is_empty() { Ok(sign * sum) } else { Err(invalid()) }
}
