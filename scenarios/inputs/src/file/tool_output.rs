//! Recognises and splits the lines that Kafka's command-line tools print.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde_bytes::ByteBuf;
use serde_json::Deserializer;

/// Beginnings of the lines that the tools print among the records.
const NOTICES: [&str; 4] = [
    "% Reached end of topic ",
    "% Auto-selecting ",
    "Option --property is deprecated",
    "The consumer rebalance protocol (KIP-848)",
];

pub(crate) fn is_notice(line: &[u8]) -> bool {
    if line.starts_with(b"Processed a total of ") {
        return line.trim_ascii_end().ends_with(b" messages");
    }
    if line.starts_with(b"[20") {
        return memchr::memmem::find(line, b" [Consumer clientId=console-consumer").is_some();
    }
    !line.starts_with(b"{") && NOTICES.iter().any(|start| line.starts_with(start.as_bytes()))
}

pub(crate) fn is_kcat(line: &[u8]) -> bool {
    let fields = BTreeMap::from_iter(entries(line).unwrap_or_default());
    let has = |field: &str| fields.contains_key(field);
    ["topic", "partition", "offset", "key", "payload"].into_iter().all(has)
        && (has("tstype") || has("broker"))
}

/// Returns the names and values of a JSON object, or the items of an array, as they are written.
///
/// This works on bytes, because kcat copies those of a binary value into its strings.
pub(crate) fn parts(json: &[u8]) -> Option<Vec<&[u8]>> {
    serde_json::from_slice::<IgnoredAny>(json).ok()?;
    let mut rest = json.trim_ascii();
    let mut parts = Vec::new();
    // Each part follows a bracket, a colon or a comma.
    while let [b'{' | b'[' | b':' | b',', after @ ..] = rest
        && let mut values = Deserializer::from_slice(after).into_iter::<IgnoredAny>()
        && let Some(Ok(_)) = values.next()
    {
        let (part, after) = after.split_at(values.byte_offset());
        parts.push(part.trim_ascii());
        rest = after.trim_ascii_start();
    }
    Some(parts)
}

/// Splits a JSON object, or an array in which names and values alternate. A value is `None` for
/// null, the bytes of a string, or else its JSON.
pub(crate) fn entries(json: &[u8]) -> Option<Vec<(String, Option<Vec<u8>>)>> {
    let mut values = Vec::new();
    for part in parts(json)? {
        values.push(match part {
            b"null" => None,
            [b'"', ..] => Some(serde_json::from_slice::<ByteBuf>(part).ok()?.into_vec()),
            _ => Some(part.to_vec()),
        });
    }
    let mut values = values.into_iter();
    let mut entries = Vec::new();
    while let Some(name) = values.next() {
        entries.push((String::from_utf8(name?).ok()?, values.next()?));
    }
    Some(entries)
}
