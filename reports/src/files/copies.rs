//! The copies of input files that a case keeps, so that it runs wherever it is moved.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_inputs::file::InputFile;
use stormglass_inputs::records::split_headers;
use stormglass_samples::DECODERS;
use stormglass_studies::failure::case::{Case, Lines};
use stormglass_topologies::Registry;

use super::Files;
use crate::text::words::plural;

/// Size of the largest file that a case copies. Of a larger one, it has only the digest.
const MAX_BYTES: usize = 1 << 20;
/// The start of a copy that is not text.
const BINARY: &str = "base64:";

/// Opens a copy.
pub(super) fn open(copy: &Lines) -> Result<InputFile, String> {
    let bytes = match copy.strip_prefix(BINARY) {
        Some(encoded) => BASE64.decode(encoded).map_err(|_| "its copy in the case is corrupt")?,
        None => copy.as_bytes().to_vec(),
    };
    Ok(InputFile { decoders: DECODERS, ..InputFile::from_bytes(bytes) })
}

/// Returns a copy of a file, or of its first `lines` lines. Returns `None` if that is too large, or
/// if the file is a pipe, which cannot be read again.
pub(crate) fn copy(files: &Files, name: &str, lines: Option<usize>) -> Option<Lines> {
    let is_regular = match files {
        Files::Shipped => false,
        Files::Folder(folder) | Files::Confined(folder) => folder.join(name).is_file(),
        Files::Copies(copies, others) if !copies.contains_key(name) => {
            return copy(others, name, lines);
        }
        Files::Copies(..) => true,
    };
    let mut bytes = Vec::new();
    (is_regular.then(|| files.load(name))?.ok()?.reader)(MAX_BYTES + 1, &mut bytes).ok()?;
    let kept = bytes.split_inclusive(|byte| *byte == b'\n').take(lines.unwrap_or(usize::MAX));
    bytes.truncate(kept.map(<[u8]>::len).sum());
    (bytes.len() <= MAX_BYTES).then(|| of_bytes(&bytes))
}

fn of_bytes(bytes: &[u8]) -> Lines {
    match str::from_utf8(bytes) {
        Ok(text) if !text.starts_with(BINARY) => Lines(text.into()),
        _ => Lines(format!("{BINARY}{}", BASE64.encode(bytes))),
    }
}

/// Returns the copy of an input file without the headers of its records, and their names.
fn without_headers(scenario: &Scenario, name: &str, copy: &Lines) -> (Lines, BTreeSet<String>) {
    let topics = scenario.script_topics();
    let topic = topics.iter().find(|(_, input)| input.source.file() == Some(name));
    let table = topic.map(|(table, _)| *table);
    match open(copy).ok().and_then(|file| split_headers(name, table, file)) {
        Some((bytes, names)) if !names.is_empty() => (of_bytes(&bytes), names),
        _ => (copy.clone(), BTreeSet::new()),
    }
}

/// Whether a copy has the same records as today's file, or either is missing.
pub(crate) fn is_current(case: &Case, scenario: &Scenario, files: &Files, name: &str) -> bool {
    let records = |copy: &Lines| without_headers(scenario, name, copy).0;
    let both = case.files.get(name).zip(copy(files, name, None));
    both.is_none_or(|(recorded, today)| records(recorded) == records(&today))
}

/// Describes the user's data in a case.
pub(crate) fn describe(case: &Case, scenario: &Scenario) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, copy) in &case.files {
        let (_, headers) = without_headers(scenario, name, copy);
        lines.push(if copy.starts_with(BINARY) {
            format!("a copy of {name}{}", with_headers(headers))
        } else {
            let count = plural(copy.lines().count() as u64, "line");
            format!("{count} of {name}{}", with_headers(headers))
        });
    }
    if case.answers.is_some() {
        lines.push("the tuples and logs of its spouts, bolts and functions".into());
    }
    lines
}

/// Returns the end of a phrase about records with these headers.
pub(crate) fn with_headers(names: BTreeSet<String>) -> String {
    if names.is_empty() {
        return String::new();
    }
    format!(", with the headers {}", Vec::from_iter(names).join(", "))
}

/// Returns the input files of a scenario, each with its limit of records.
pub(crate) fn inputs(scenario: &Scenario) -> impl Iterator<Item = (&String, Option<u64>)> {
    let topics = [&scenario.input].into_iter().chain(scenario.topics.values());
    topics.filter_map(|topic| match &topic.source {
        InputSource::Csv { file, limit, .. } | InputSource::Jsonl { file, limit, .. } => {
            Some((file, *limit))
        }
        _ => None,
    })
}

/// Adds copies of the input files and expected rows of its `scenario` to a case. A shrunk case gets
/// only the lines up to its last record.
pub(crate) fn add_to(case: &mut Case, scenario: &Scenario, files: &Files, registry: &Registry) {
    let names = inputs(scenario).map(|(name, _)| name).chain(scenario.expected_files());
    let names = names.chain(&scenario.stored_rows);
    case.files = names.filter_map(|name| Some((name.clone(), copy(files, name, None)?))).collect();
    for (name, limit) in inputs(scenario)
        .filter(|_| case.shrunk.is_some() && case.input.is_some())
        .collect::<Vec<_>>()
    {
        // A copy would have headers that the script does not read, and the former case had none.
        let mut sources = scenario.topic_places().map(|place| &place.settings.source);
        if sources.any(|source| source.file() == Some(name) && source.keeps_unread_headers()) {
            continue;
        }
        // One more line is the header. A record can span lines, so the digest must confirm the cut.
        let Some(start) = limit.and_then(|limit| copy(files, name, Some(limit as usize + 1)))
        else {
            continue;
        };
        let mut cut = case.clone();
        cut.files.insert(name.clone(), start);
        let cut_files = Files::Copies(cut.files.clone().into(), Box::new(files.clone()));
        if cut.setup(registry, &|name| cut_files.load(name)).is_ok() {
            *case = cut;
        }
    }
    for (name, _) in inputs(scenario).filter(|(name, _)| !reads_headers(scenario, name)) {
        let Some(copy) = case.files.get_mut(name) else { continue };
        let (reduced, headers) = without_headers(scenario, name, copy);
        if !headers.is_empty() {
            *copy = reduced;
            case.omitted_headers.insert(name.clone(), Vec::from_iter(headers));
        }
    }
}

/// Whether a job can read the headers in one of its input files. Other code than a script can.
pub(crate) fn reads_headers(scenario: &Scenario, name: &str) -> bool {
    let Some(script) = scenario.origin.script() else { return true };
    let mut topics = scenario.script_topics().into_iter();
    topics.any(|(table, input)| {
        input.source.file() == Some(name)
            && (script.reads_headers(table) || input.source.keeps_unread_headers())
    })
}
