//! Reduces a script to the text that affects its job. A saved case keeps nothing more, because
//! cases are shared with others.

use std::ops::Range;

use regex_lite::Regex;
use stormglass_sim::hash::checksum;
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_plan::create_table::{is_address, takes_effect};
use stormglass_sql_plan::{Script, ScriptOptions, TableDescription};

use crate::defects::stubs::decides_recovery;
use crate::options::table;
use crate::unsimulated::{can_bear_on_result, has_rule_for};

/// Matches a comment in group 1. Quoted text, hints and source-map marks match without a group, so
/// that they are not mistaken for comments.
const COMMENT: &str = concat!(
    r"'[^']*'|`[^`]*`|/\*\+(?s:.*?)\*/|(?m:^)--#(?:line|left-out|unread|stateless) .*|",
    r"(--.*|/\*(?s:.*?)\*/)",
);
/// Matches `'key' = 'value'`, and captures both.
const OPTION: &str = r"'([^'\s]+)'\s*=\s*'((?:[^']|'')*)'";
/// Captures the text of a `COMMENT`, the path of a `JAR`, or the key and value of an unquoted
/// `SET`. Other quoted text matches without a group, so that it is skipped.
const REMARK: &str = concat!(
    r"(?i)'[^']*'|`[^`]*`|\b(?:COMMENT\s*'(?P<text>(?:[^']|'')*)'|JAR\s*'(?P<jar>[^']*)'|",
    r"SET\s+(?P<key>[\w.-]+)\s*=\s*(?P<value>[^';\n]+))",
);
/// The options of catalogs, and those that all tables need in order to be declared.
const ALWAYS_READ: [&str; 6] =
    ["connector", "type", "default-database", "format", "key.format", "value.format"];
/// Beginnings of the options of Flink's own connectors that rules about hazards read.
const READ_BY_RULES: &str =
    "scan. sink. lookup. source. topic-pattern properties.transaction.timeout.ms";

/// Whether the simulation or one of the rules reads this option of a table.
fn is_read(table: &TableDescription, key: &str) -> bool {
    let is_for_rules = match table.connector {
        TableConnector::Unknown if is_address(key) => return false,
        TableConnector::Unknown | TableConnector::TableFormat => key.starts_with("scan.watermark."),
        // These are the patterns of its shards.
        TableConnector::Cdc => ["database-name", "schema-name"].contains(&key),
        _ => READ_BY_RULES.split_whitespace().any(|start| key.starts_with(start)),
    };
    is_for_rules || takes_effect(table, key) || has_rule_for(key) || decides_recovery(table, key)
}

/// Overwrites a range with the bytes of `pattern`, but keeps its line breaks.
fn overwrite(text: &mut [u8], range: Range<usize>, pattern: impl Iterator<Item = u8>) {
    let replaced = text[range].iter_mut().filter(|byte| **byte != b'\n');
    replaced.zip(pattern).for_each(|(byte, new)| *byte = new);
}

/// Blanks the comments of a script, and replaces the values of the options that nothing reads by
/// asterisks. Four digits of a hash keep different addresses apart. Byte offsets stay the same.
///
/// `script` is the parsed `text`. `is_hosted` means that the job runs on real Flink code, which
/// reads all the settings that it knows.
pub fn effective_text(text: &str, script: &Script, is_hosted: bool) -> String {
    let compile = |pattern: &str| Regex::new(pattern).expect("the pattern is valid");
    let mut bytes = text.as_bytes().to_vec();
    for comment in compile(COMMENT).captures_iter(text).filter_map(|token| token.get(1)) {
        overwrite(&mut bytes, comment.range(), std::iter::repeat(b' '));
    }
    let text = String::from_utf8_lossy(&bytes).into_owned();
    let lists = compile(&format!(r"(?i)\b(?:(SET)|WITH|OPTIONS)\s*(\(?)(?:\s*{OPTION}\s*,?)+"));
    // The other jobs write the input of a selected one, and must still parse.
    let options = ScriptOptions { job: None, ..script.options.clone() };
    let whole_script = script.options.job.and_then(|_| Script::parse(&text, &options).ok());
    let (option, job) = (compile(OPTION), &whole_script.as_ref().unwrap_or(script).job);
    let used = (0..job.tables.len()).filter(|at| job.is_read(*at) || job.is_written(*at));
    let used = Vec::from_iter(used.map(|at| &job.tables[at].description));
    let is_applied = |key: &str, value: &str| match is_hosted {
        true => table::current_key(key).is_some() || key.starts_with("table."),
        false => table::find(key).is_some() || can_bear_on_result(key, value),
    };
    // Mask descriptions, jar paths and unquoted settings that have no effect.
    for captures in compile(REMARK).captures_iter(&text) {
        let jar = captures.name("jar").filter(|_| !is_hosted);
        let value = captures
            .name("value")
            .filter(|value| !is_applied(&captures["key"], value.as_str().trim()));
        if let Some(place) = captures.name("text").or(jar).or(value) {
            overwrite(&mut bytes, place.range(), std::iter::repeat(b'x'));
        }
    }
    // Mask the values without effect in `SET`, `WITH` and `OPTIONS`.
    for list in lists.captures_iter(&text) {
        let is_setting = list.get(1).is_some() && list[2].is_empty();
        let start = list.get(0).map_or(0, |all| all.start());
        for captures in option.captures_iter(&list[0]) {
            let (key, value) = (&captures[1], captures[2].replace("''", "'"));
            let has_effect = match is_setting {
                true => is_applied(key, &value),
                false if ALWAYS_READ.contains(&key) => true,
                false => used
                    .iter()
                    .any(|table| table.option(key) == Some(&value) && is_read(table, key)),
            };
            let Some(place) = captures.get(2).filter(|_| !has_effect) else { continue };
            // Keep an address that an earlier save has masked, and a value as short as a port.
            if is_address(key) && value.bytes().skip(4).all(|byte| byte == b'*') {
                continue;
            }
            let hash = format!("{:04x}", checksum(value.as_bytes()) & 0xffff);
            let substitute =
                hash.bytes().filter(|_| is_address(key)).chain(std::iter::repeat(b'*'));
            overwrite(&mut bytes, start + place.start()..start + place.end(), substitute);
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
