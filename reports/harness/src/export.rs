//! The formats of other programs.

use std::path::PathBuf;

pub mod perfetto;
mod protocol;

/// One `--export` request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Export {
    pub format: Format,
    /// Output path; `-` is standard output.
    pub path: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Jsonl,
    Perfetto,
}

const FORMATS: [(&str, Format); 2] = [("jsonl", Format::Jsonl), ("perfetto", Format::Perfetto)];

/// Parses `FORMAT=FILE`.
pub fn parse_export(text: &str) -> Result<Export, String> {
    let names = FORMATS.map(|(name, _)| name).join(", ");
    let Some((name, path)) = text.split_once('=').filter(|(_, path)| !path.is_empty()) else {
        return Err(format!("write a format and a file, e.g. jsonl=run.jsonl; formats: {names}"));
    };
    let format = FORMATS.iter().find(|(known, _)| *known == name).map(|(_, format)| *format);
    let format = format.ok_or_else(|| format!("`{name}` is not a format; there are {names}"))?;
    Ok(Export { format, path: PathBuf::from(path) })
}
