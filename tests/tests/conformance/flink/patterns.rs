//! Patterns as the recorded cases write them: `a+ greedy followedBy b within 10 s`.

use serde_json::{Map, Value as Json, json};
use stormglass_engine::api::harness::Emitted;
use stormglass_engine::api::stream::Fields;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::pattern::{Candidate, Pattern, PatternBolt, Skip, TIMED_OUT};
use stormglass_sim::time::Span;

use super::plain;

/// The name that recordings give a stage which begins with the same letter as an earlier one.
const SECOND: &str = "z";

/// Events whose value begins with one of these.
fn fits(names: &str) -> impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static {
    let names: Vec<String> = names.split(" or ").map(ToString::to_string).collect();
    move |event| {
        let value = event.get("value").as_str().unwrap_or_default();
        names.iter().any(|name| value.starts_with(name.as_str()))
    }
}

/// The words of a pattern; `(a or b)` is one.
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

/// A quantifier in the word after a name, and what is behind it.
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

/// The text of a pattern with all stages that its recorded matches have. A description can end
/// before the last stages, which then follow with `followedBy`.
pub(super) fn completed(text: &str, output: &Json) -> String {
    let rows = output.as_array().into_iter().flatten();
    let stages = rows.filter_map(|row| row["match"].as_object()).flat_map(Map::keys);
    let mut text = text.to_string();
    for stage in stages.filter(|stage| *stage != SECOND) {
        if !text.split(|sign: char| !sign.is_alphanumeric()).any(|word| word == stage) {
            text += &format!(" followedBy {stage}");
        }
    }
    text
}

/// The bolt of a case.
pub(super) fn bolt(text: &str, skip: Option<&str>) -> Option<PatternBolt> {
    let mut taken = Vec::new();
    let words = words(text);
    let mut words = words.iter().map(String::as_str);
    let mut pattern: Option<Pattern> = None;
    while let Some(word) = words.next() {
        let how = pattern.as_ref().map(|_| word);
        let is_stage = how.is_none_or(|how| {
            matches!(how, "next" | "followedBy" | "followedByAny" | "notNext" | "notFollowedBy")
        });
        if is_stage {
            let stage = if how.is_some() { words.next()? } else { word };
            let end = stage.rfind(|sign: char| sign.is_alphanumeric() || sign == ')')? + 1;
            let (names, signs) = stage.split_at(end);
            let names = names.trim_matches(['(', ')']);
            let name = names.split(' ').next()?;
            let name = if taken.contains(&name) { SECOND } else { name };
            taken.push(name);
            let test = fits(names);
            let stages = match (pattern, how) {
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
            "until" => before.until(fits(words.next()?.trim_matches(['(', ')']))),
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
    let to = |name: &str| {
        let stage = skip?.strip_prefix(name)?.strip_prefix('(')?.strip_suffix(')')?;
        Some(stage.into())
    };
    let skip = match skip {
        None | Some("noSkip") => Skip::None,
        Some("skipToNext") => Skip::ToNext,
        Some("skipPastLastEvent") => Skip::PastLast,
        _ => to("skipToFirst").map(Skip::ToFirst).or(to("skipToLast").map(Skip::ToLast))?,
    };
    Some(pattern?.skip(skip).detect(&["key"], "time", &["value"]))
}

/// A match in the form of the recording.
pub(super) fn row(after: usize, emitted: &Emitted, fields: &Fields) -> Json {
    let stages = fields.0.iter().zip(&emitted.values).skip(2);
    let some = stages.filter(|(_, events)| !matches!(events, Value::List(all) if all.is_empty()));
    let stages: Map<String, Json> =
        some.map(|(name, events)| (name.to_string(), plain(events))).collect();
    let what = if emitted.stream == TIMED_OUT { "timed_out" } else { "match" };
    json!({"after": after, "timestamp": plain(&emitted.values[1]), what: stages})
}
