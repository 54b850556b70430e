//! Generates strings that match a `LIKE` pattern, a regular expression, or a `datagen` or `faker`
//! rule.

use regex_syntax::hir::{Class, Hir, HirKind};
use stormglass_sql_functions::datetime;
use stormglass_sql_functions::dice::Dice;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::create_table::datagen::{FieldRule, TemplatePart};

/// Length of a text in bytes at which repetitions stop.
const MAX_LENGTH: usize = 4_096;

/// Translates a `LIKE` pattern to a regular expression for generating matches. The wildcards are
/// narrowed to at most one of the letters a to c.
pub(super) fn from_like(like: &str, escape: Option<char>) -> String {
    let (mut regex, mut letters) = (String::new(), like.chars());
    while let Some(letter) = letters.next() {
        match letter {
            _ if Some(letter) == escape => {
                regex +=
                    &regex_syntax::escape(&letters.next().map(String::from).unwrap_or_default());
            }
            '%' => regex += "[a-c]?",
            '_' => regex += "[a-c]",
            _ => regex += &regex_syntax::escape(&letter.to_string()),
        }
    }
    regex
}

/// Draws a text that matches, except that anchors and word boundaries are not considered.
pub(super) fn draw(pattern: &Hir, random: &mut Dice) -> String {
    let mut text = String::new();
    append(pattern, random, &mut text);
    text
}

/// Appends a random text that matches `pattern` to `text`.
fn append(pattern: &Hir, random: &mut Dice, text: &mut String) {
    match pattern.kind() {
        HirKind::Empty | HirKind::Look(_) => {}
        HirKind::Literal(literal) => *text += &String::from_utf8_lossy(&literal.0),
        HirKind::Class(class) => {
            let ranges: Vec<(char, char)> = match class {
                Class::Unicode(class) => {
                    class.iter().map(|range| (range.start(), range.end())).collect()
                }
                Class::Bytes(class) => {
                    class.iter().map(|range| (range.start().into(), range.end().into())).collect()
                }
            };
            // Take at most 128 characters of each range, and prefer readable ones.
            let members = ranges.iter().flat_map(|(first, last)| (*first..=*last).take(128));
            let mut letters: Vec<char> = members.collect();
            if letters.iter().any(char::is_ascii_alphanumeric) {
                letters.retain(char::is_ascii_alphanumeric);
            } else if letters.contains(&' ') {
                letters.retain(|letter| !letter.is_control());
            }
            text.extend(letters.get(random.below(letters.len().max(1) as u64) as usize));
        }
        HirKind::Repetition(repetition) => {
            // Keep texts short: at most 4 extra repetitions without an upper bound, and 16 with
            // one.
            let min = u64::from(repetition.min).min(MAX_LENGTH as u64);
            let max = repetition.max.map_or(min + 4, u64::from).min(min + 16);
            for _ in 0..random.between(min, max) {
                let before = text.len();
                append(&repetition.sub, random, text);
                if text.len() >= MAX_LENGTH || text.len() == before {
                    break;
                }
            }
        }
        HirKind::Capture(group) => append(&group.sub, random, text),
        HirKind::Concat(parts) => parts.iter().for_each(|part| append(part, random, text)),
        HirKind::Alternation(parts) => {
            append(&parts[random.below(parts.len() as u64) as usize], random, text);
        }
    }
}

/// Draws the text of a value for the row with this position and time.
pub(super) fn draw_by_rule(
    rule: &FieldRule,
    position: usize,
    time: i64,
    random: &mut Dice,
) -> String {
    match rule {
        FieldRule::Sequence(start, _) => start.saturating_add(position as i64).to_string(),
        FieldRule::Range(min, max, digits) => {
            let unit = libm::pow(10.0, f64::from(*digits));
            let steps = ((max - min) * unit).round().min(1e15) as u64;
            let number = (min + random.below(steps + 1) as f64 / unit).min(*max);
            format!("{number:.0$}", usize::from(*digits))
        }
        FieldRule::TimeOffset(min, max) => {
            let offset = min + random.below(max.abs_diff(*min) + 1) as i64;
            datetime::to_text(time + offset, SqlType::Timestamp(3)).into()
        }
        FieldRule::Template(parts) => {
            let draw_part = |part: &TemplatePart| match part {
                TemplatePart::Pattern(pattern) => draw(pattern, random),
                TemplatePart::Rule(rule) => draw_by_rule(rule, position, time, random),
                TemplatePart::Word(name) => format!("{name}-{}", random.between(1, 6)),
            };
            parts.iter().map(draw_part).collect()
        }
    }
}
