//! The formats of other programs.

use std::path::PathBuf;

pub mod perfetto;
mod protocol;

#[derive(Clone, Debug, Default, clap::Args)]
pub struct ExportOptions {
    /// Write the run for another program: FORMAT is jsonl or perfetto; the file `-` is standard
    /// output; may be repeated
    #[arg(long = "export", value_name = "FORMAT=FILE", value_parser = parse_export)]
    #[arg(help_heading = crate::help::heading::OUTPUT, hide_short_help = true)]
    pub exports: Vec<Export>,
}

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
fn parse_export(text: &str) -> Result<Export, String> {
    let names = FORMATS.map(|(name, _)| name).join(", ");
    let Some((name, path)) = text.split_once('=').filter(|(_, path)| !path.is_empty()) else {
        return Err(format!("write a format and a file, e.g. jsonl=run.jsonl; formats: {names}"));
    };
    let format = FORMATS.iter().find(|(known, _)| *known == name).map(|(_, format)| *format);
    let format = format.ok_or_else(|| format!("`{name}` is not a format; there are {names}"))?;
    Ok(Export { format, path: PathBuf::from(path) })
}
