//! Parser for the pattern notation of the recorded cases: `a+ greedy followedBy b within 10 s`.

use serde_json::{Map, Value as Json, json};
use stormglass_api::operators::pattern::{Candidate, Pattern, PatternBolt, Skip, TIMED_OUT};
use stormglass_api::test_driver::Emitted;
use stormglass_api::topology::stream::Fields;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use super::to_json;

/// Name that recordings use for a stage whose letter an earlier stage already has.
const DUPLICATE_STAGE: &str = "z";

/// Returns a predicate for events whose value starts with one of `names` (`a or b`).
fn has_prefix(names: &str) -> impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static {
    let names: Vec<String> = names.split(" or ").map(ToString::to_string).collect();
    move |event| {
        let value = event.get("value").as_str().unwrap_or_default();
        names.iter().any(|name| value.starts_with(name.as_str()))
    }
}

/// Splits a pattern into words. `(a or b)` counts as one word.
fn words(text: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match words.last_mut() {
            Some(last) if last.starts_with('(') && !last.contains(')') => {
                *last += " ";
                *last += word;
            }
            _ => words.push(word.to_string()),
        }
    }
    words
}

/// Applies the quantifiers in `word`: an optional `times(..)` or `timesOrMore(..)`, then any of
/// `+`, `*` and `?`.
fn quantify(pattern: Pattern, word: &str) -> Option<Pattern> {
    let (count, rest) = match word.split_once(')') {
        Some((call, rest)) if call.contains("times") => {
            let (name, numbers) = call.split_once('(')?;
            let numbers: Option<Vec<usize>> =
                numbers.split(',').map(|number| number.trim().parse().ok()).collect();
            let pattern = match (name, &numbers?[..]) {
                ("times", [number]) => pattern.times(*number),
                ("times", [least, most]) => pattern.times_between(*least, *most),
                ("timesOrMore", [least]) => pattern.times_or_more(*least),
                _ => return None,
            };
            (pattern, rest)
        }
        _ => (pattern, word),
    };
    rest.chars().try_fold(count, |pattern, sign| match sign {
        '+' => Some(pattern.one_or_more()),
        '*' => Some(pattern.one_or_more().optional()),
        '?' => Some(pattern.optional()),
        _ => None,
    })
}

/// Appends, with `followedBy`, the stages that occur in the recorded matches but not in the pattern
/// text. Some descriptions omit the last stages.
pub(super) fn add_missing_stages(text: &str, output: &Json) -> String {
    let rows = output.as_array().into_iter().flatten();
    let stages = rows.filter_map(|row| row["match"].as_object()).flat_map(Map::keys);
    let mut text = text.to_string();
    for stage in stages.filter(|stage| *stage != DUPLICATE_STAGE) {
        if !text.split(|sign: char| !sign.is_alphanumeric()).any(|word| word == stage) {
            text += &format!(" followedBy {stage}");
        }
    }
    text
}

/// Builds the bolt for a pattern and an after-match skip strategy.
pub(super) fn bolt(text: &str, skip: Option<&str>) -> Option<PatternBolt> {
    let mut used_names = Vec::new();
    let words = words(text);
    let mut words = words.iter().map(String::as_str);
    let mut pattern: Option<Pattern> = None;
    while let Some(word) = words.next() {
        let contiguity = pattern.as_ref().map(|_| word);
        let is_stage = contiguity.is_none_or(|how| {
            matches!(how, "next" | "followedBy" | "followedByAny" | "notNext" | "notFollowedBy")
        });
        if is_stage {
            let stage = if contiguity.is_some() { words.next()? } else { word };
            let end = stage.rfind(|sign: char| sign.is_alphanumeric() || sign == ')')? + 1;
            let (names, signs) = stage.split_at(end);
            let names = names.trim_matches(['(', ')']);
            let name = names.split(' ').next()?;
            let name = if used_names.contains(&name) { DUPLICATE_STAGE } else { name };
            used_names.push(name);
            let test = has_prefix(names);
            let stages = match (pattern, contiguity) {
                (Some(before), Some("next")) => before.next(name, test),
                (Some(before), Some("followedBy")) => before.followed_by(name, test),
                (Some(before), Some("followedByAny")) => before.followed_by_any(name, test),
                (Some(before), Some("notNext")) => before.not_next(name, test),
                (Some(before), _) => before.not_followed_by(name, test),
                (None, _) => Pattern::begin(name, test),
            };
            pattern = Some(quantify(stages, signs)?);
            continue;
        }
        let before = pattern?;
        pattern = Some(match word {
            "greedy" => before.greedy(),
            "consecutive" => before.consecutive(),
            "allowCombinations" => before.allow_combinations(),
            "optional" => before.optional(),
            "until" => before.until(has_prefix(words.next()?.trim_matches(['(', ')']))),
            "within" => {
                let (number, unit) = (words.next()?.parse().ok()?, words.next()?);
                let time = if unit == "ms" { Span::millis(number) } else { Span::secs(number) };
                match words.clone().next() {
                    Some("PREVIOUS_AND_CURRENT") => {
                        words.next();
                        before.within_step(time)
                    }
                    _ => before.within(time),
                }
            }
            word => quantify(before, word)?,
        });
    }
    let skip_target = |name: &str| {
        let stage = skip?.strip_prefix(name)?.strip_prefix('(')?.strip_suffix(')')?;
        Some(stage.into())
    };
    let skip = match skip {
        None | Some("noSkip") => Skip::None,
        Some("skipToNext") => Skip::ToNext,
        Some("skipPastLastEvent") => Skip::PastLast,
        _ => skip_target("skipToFirst")
            .map(Skip::ToFirst)
            .or(skip_target("skipToLast").map(Skip::ToLast))?,
    };
    Some(pattern?.skip(skip).detect(&["key"], "time", &["value"]))
}

/// Converts a match to the format of the recording.
pub(super) fn row(after: usize, emitted: &Emitted, fields: &Fields) -> Json {
    let stages = fields.0.iter().zip(&emitted.values).skip(2);
    let non_empty =
        stages.filter(|(_, events)| !matches!(events, Value::List(all) if all.is_empty()));
    let stages: Map<String, Json> =
        non_empty.map(|(name, events)| (name.to_string(), to_json(events))).collect();
    let kind = if emitted.stream == TIMED_OUT { "timed_out" } else { "match" };
    json!({"after": after, "timestamp": to_json(&emitted.values[1]), kind: stages})
}
