//! The `--export` option, which writes a run in a format for other tools: JSON Lines or a Perfetto
//! trace.

use std::path::PathBuf;

pub mod perfetto;
mod protocol;

/// The `--export` option.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct ExportOptions {
    /// Export the run: FORMAT is jsonl or perfetto; FILE `-` is standard output; may be repeated
    #[arg(long = "export", value_name = "FORMAT=FILE", value_parser = parse_export)]
    #[arg(help_heading = crate::help::heading::OUTPUT, hide_short_help = true)]
    pub exports: Vec<Export>,
}

/// One `--export` request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Export {
    /// Format of the file.
    pub format: Format,
    /// Output path; `-` is standard output.
    pub path: PathBuf,
}

/// File format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// JSON Lines, with one event per line.
    Jsonl,
    /// A protobuf trace for the Perfetto UI.
    Perfetto,
}

const FORMATS: [(&str, Format); 2] = [("jsonl", Format::Jsonl), ("perfetto", Format::Perfetto)];

/// Parses `FORMAT=FILE`.
fn parse_export(text: &str) -> Result<Export, String> {
    let names = FORMATS.map(|(name, _)| name).join(", ");
    let Some((name, path)) = text.split_once('=').filter(|(_, path)| !path.is_empty()) else {
        return Err(format!("write a format and a file, e.g. jsonl=run.jsonl; formats: {names}"));
    };
    let format = FORMATS.iter().find(|(known, _)| *known == name).map(|(_, format)| *format);
    let format = format.ok_or_else(|| format!("`{name}` is not a format; formats are {names}"))?;
    Ok(Export { format, path: PathBuf::from(path) })
}
