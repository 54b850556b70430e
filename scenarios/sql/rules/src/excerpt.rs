//! The text of a script that has an effect. A case keeps no more, because it is passed around.

use std::ops::Range;

use regex_lite::Regex;
use stormglass_sim::hash::checksum;
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_plan::create_table::{is_address, takes_effect};
use stormglass_sql_plan::{Script, ScriptOptions, TableDescription};

use crate::defects::stand_ins::decides_recovery;
use crate::options::table;
use crate::unsimulated::{can_bear_on_result, has_rule_for};

/// Quoted text, a hint, a mark of the source map, or a comment, which is captured.
const COMMENT: &str = concat!(
    r"'[^']*'|`[^`]*`|/\*\+(?s:.*?)\*/|(?m:^)--#(?:line|left-out|unread|stateless) .*|",
    r"(--.*|/\*(?s:.*?)\*/)",
);
const OPTION: &str = r"'([^'\s]+)'\s*=\s*'((?:[^']|'')*)'";
/// Quoted text, or else a description or the place of a jar, or a setting without quotes.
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

fn overwrite(text: &mut [u8], range: Range<usize>, pattern: impl Iterator<Item = u8>) {
    let kept = text[range].iter_mut().filter(|byte| **byte != b'\n');
    kept.zip(pattern).for_each(|(byte, new)| *byte = new);
}

/// Blanks the comments of a script, and replaces the values of the options that nothing reads by
/// stars. Four digits of a hash keep different addresses apart. Byte offsets stay the same.
///
/// `script` has the tables of the text. If it `is_hosted`, Flink reads all the settings it knows.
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
    let whole = script.options.job.and_then(|_| Script::parse(&text, &options).ok());
    let (option, job) = (compile(OPTION), &whole.as_ref().unwrap_or(script).job);
    let used = (0..job.tables.len()).filter(|at| job.is_read(*at) || job.is_written(*at));
    let used = Vec::from_iter(used.map(|at| &job.tables[at].description));
    let is_applied = |key: &str, value: &str| match is_hosted {
        true => table::current_key(key).is_some() || key.starts_with("table."),
        false => table::find(key).is_some() || can_bear_on_result(key, value),
    };
    for found in compile(REMARK).captures_iter(&text) {
        let jar = found.name("jar").filter(|_| !is_hosted);
        let value = found.name("value").filter(|it| !is_applied(&found["key"], it.as_str().trim()));
        if let Some(place) = found.name("text").or(jar).or(value) {
            overwrite(&mut bytes, place.range(), std::iter::repeat(b'x'));
        }
    }
    for list in lists.captures_iter(&text) {
        let is_setting = list.get(1).is_some() && list[2].is_empty();
        let start = list.get(0).map_or(0, |all| all.start());
        for found in option.captures_iter(&list[0]) {
            let (key, value) = (&found[1], found[2].replace("''", "'"));
            let has_effect = match is_setting {
                true => is_applied(key, &value),
                false if ALWAYS_READ.contains(&key) => true,
                false => used.iter().any(|it| it.option(key) == Some(&value) && is_read(it, key)),
            };
            let Some(place) = found.get(2).filter(|_| !has_effect) else { continue };
            // The text of a case is saved again, and a port is no secret.
            if is_address(key) && value.bytes().skip(4).all(|byte| byte == b'*') {
                continue;
            }
            let hash = format!("{:04x}", checksum(value.as_bytes()) & 0xffff);
            let stand_in = hash.bytes().filter(|_| is_address(key)).chain(std::iter::repeat(b'*'));
            overwrite(&mut bytes, start + place.start()..start + place.end(), stand_in);
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
