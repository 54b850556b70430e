//! Envelopes: JSON lines that describe a whole record, and not just its value.
//!
//! An envelope has `value`, and no keys besides `key`, `timestamp`, `partition` and `headers`. A
//! user's own events can look like that, so an ambiguous file is refused.

use serde_json::{Map, Value};
use stormglass_inputs::file::LineFormat;
use stormglass_inputs::records::{SampleFormat, has_plain_rows};

const KEYS: [&str; 5] = ["key", "value", "timestamp", "partition", "headers"];
const HELP: &str = "give the file the ending .rows.jsonl if each line is a value, or \
                    .records.jsonl if each is a whole record";

pub(super) fn has_its_keys(fields: &Map<String, Value>) -> bool {
    fields.contains_key("value") && fields.keys().all(|key| KEYS.contains(&key.as_str()))
}

/// Returns the fields of a line that is a JSON object with the field `value`.
fn fields_with_value(line: &str) -> Option<Map<String, Value>> {
    if !line.contains("\"value\"") {
        return None;
    }
    serde_json::from_str(line).ok().filter(|fields: &Map<_, _>| fields.contains_key("value"))
}

pub(super) fn is_line(line: &str) -> bool {
    fields_with_value(line).is_some_and(|fields| has_its_keys(&fields))
}

/// Whether the user can write envelopes in a sample.
pub fn is_allowed(file: &str, format: SampleFormat) -> bool {
    matches!(format, SampleFormat::Lines(LineFormat::Text | LineFormat::JsonLines))
        && !has_plain_rows(file)
}

/// Returns the number of the first line that is an envelope, from 1.
///
/// # Errors
/// If an envelope may also be an event with a field `value`.
pub fn find_first(file: &str, lines: &[String]) -> Result<Option<usize>, String> {
    let mut first_envelope = None;
    let mut first_event = None;
    for (number, line) in (1..).zip(lines) {
        let Some(fields) = fields_with_value(line) else { continue };
        let is_measurement = fields["value"].is_number()
            && fields.keys().all(|key| key == "value" || key == "timestamp");
        if is_measurement {
            let problem = "this line may be a whole record, or an event with a field `value`";
            return Err(format!("{file}:{number}: {problem}\nhelp: {HELP}"));
        }
        let first = if has_its_keys(&fields) { &mut first_envelope } else { &mut first_event };
        first.get_or_insert(number);
    }
    if let Some((envelope, event)) = first_envelope.zip(first_event) {
        return Err(format!(
            "{file}:{envelope}: this line may be a whole record, but in line {event}, `value` is a \
             field of an event\nhelp: {HELP}"
        ));
    }
    Ok(first_envelope)
}
