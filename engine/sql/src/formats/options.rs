//! Formats by the options of `CREATE TABLE`, with the names that Flink gives them.

use std::sync::Arc;

use stormglass_sim::settings::suggest;

use super::csv::CsvFormat;
use super::debezium::DebeziumJsonFormat;
use super::json::JsonFormat;
use super::raw::RawFormat;
use super::{FormatColumn, RowFormat};

/// A message and a remedy.
pub(crate) type OptionError = (String, String);

/// Each format with its options.
const FORMATS: [(&str, &[&str]); 4] = [
    ("csv", &["field-delimiter", "null-literal", "ignore-parse-errors"]),
    ("json", &["fail-on-missing-field", "ignore-parse-errors", "timestamp-format.standard"]),
    ("debezium-json", &["schema-include", "ignore-parse-errors", "timestamp-format.standard"]),
    ("raw", &[]),
];

/// A format with the options that were set so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct FormatOptions {
    /// `None` for records as databases and spreadsheets export them.
    name: Option<&'static str>,
    csv: CsvFormat,
    debezium: DebeziumJsonFormat,
}

impl FormatOptions {
    pub(crate) fn named(name: &str) -> Result<FormatOptions, OptionError> {
        let names = FORMATS.map(|(name, _)| name);
        match names.into_iter().find(|known| *known == name) {
            None => Err((format!("unknown format '{name}'"), suggest(name, names, "formats"))),
            name => Ok(FormatOptions { name, ..FormatOptions::default() }),
        }
    }

    pub(crate) fn name(&self) -> Option<&'static str> {
        self.name
    }

    /// Returns the full names of the format's options.
    pub(crate) fn known(&self) -> Vec<String> {
        let own = FORMATS.iter().filter(|(name, _)| self.name == Some(*name));
        own.flat_map(|(name, all)| all.iter().map(move |one| format!("{name}.{one}"))).collect()
    }

    /// Sets one of the [known](FormatOptions::known) options. Returns the remedy for a bad value.
    pub(crate) fn set(&mut self, option: &str, value: &str) -> Result<(), &'static str> {
        let flag = || value.to_ascii_lowercase().parse().map_err(|_| "write 'true' or 'false'");
        let json = &mut self.debezium.json;
        match (option.split_once('.').unwrap_or_default().1, value.as_bytes()) {
            ("field-delimiter", br"\t") => self.csv.delimiter = b'\t',
            ("field-delimiter", [delimiter]) => self.csv.delimiter = *delimiter,
            ("field-delimiter", _) => return Err("write one ASCII character"),
            ("null-literal", _) => self.csv.null_literal = Some(value.to_string()),
            ("timestamp-format.standard", b"SQL") => json.has_iso_timestamps = false,
            ("timestamp-format.standard", b"ISO-8601") => json.has_iso_timestamps = true,
            ("timestamp-format.standard", _) => return Err("write 'SQL' or 'ISO-8601'"),
            ("schema-include", _) => self.debezium.has_schema = flag()?,
            ("fail-on-missing-field", _) => json.fail_on_missing_field = flag()?,
            _ => (json.ignore_parse_errors, self.csv.ignore_parse_errors) = (flag()?, flag()?),
        }
        let JsonFormat { fail_on_missing_field, ignore_parse_errors, .. } = self.debezium.json;
        match fail_on_missing_field && ignore_parse_errors {
            true => Err("set only one of `fail-on-missing-field` and `ignore-parse-errors`"),
            false => Ok(()),
        }
    }

    pub(crate) fn build(&self) -> Arc<dyn RowFormat> {
        match self.name {
            Some("json") => Arc::new(self.debezium.json.clone()),
            Some("debezium-json") => Arc::new(self.debezium.clone()),
            Some("raw") => Arc::new(RawFormat),
            name => Arc::new(CsvFormat { is_export: name.is_none(), ..self.csv.clone() }),
        }
    }

    /// Checks that the format can represent these columns.
    pub(crate) fn check(&self, columns: &[FormatColumn]) -> Result<(), OptionError> {
        match RawFormat::layout(columns) {
            Err(why) if self.name == Some("raw") => {
                Err((why.0, "declare one STRING column, and compute the others from it".into()))
            }
            _ => Ok(()),
        }
    }
}
