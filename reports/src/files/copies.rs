//! The copies of input files that a case keeps, so that it runs wherever it is moved.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_inputs::file::InputFile;
use stormglass_samples::DECODERS;
use stormglass_studies::failure::case::{Case, Lines};
use stormglass_topologies::Registry;

use super::Files;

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
    match str::from_utf8(&bytes) {
        _ if bytes.len() > MAX_BYTES => None,
        Ok(text) if !text.starts_with(BINARY) => Some(Lines(text.into())),
        _ => Some(Lines(format!("{BINARY}{}", BASE64.encode(bytes)))),
    }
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
    let names = inputs(scenario).map(|(name, _)| name).chain(scenario.expected_rows.values());
    case.files = names.filter_map(|name| Some((name.clone(), copy(files, name, None)?))).collect();
    for (name, limit) in inputs(scenario)
        .filter(|_| case.shrunk.is_some() && case.input.is_some())
        .collect::<Vec<_>>()
    {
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
}
