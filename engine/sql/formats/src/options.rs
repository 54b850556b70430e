//! Builds a format from the options of `CREATE TABLE`, which have the same names as in Flink.

use std::sync::Arc;

use stormglass_sim::settings::{SettingsError, suggest};
use stormglass_sql_functions::types::SqlType;

use crate::binlog::BinlogJsonFormat;
use crate::csv::CsvFormat;
use crate::debezium::DebeziumJsonFormat;
use crate::json::{JsonFormat, NullMapKeys};
use crate::raw::RawFormat;
use crate::table::description::{TableDescription, TableFormat};
use crate::text::TimestampStyle;
use crate::{FormatColumn, RowFormat};

/// Options of all formats that are based on JSON.
const JSON_OPTIONS: &str = "ignore-parse-errors timestamp-format.standard map-null-key.mode \
    map-null-key.literal encode.decimal-as-plain-number encode.ignore-null-fields";
const CSV_OPTIONS: &str = "field-delimiter null-literal ignore-parse-errors quote-character \
    disable-quote-character escape-character allow-comments array-element-delimiter \
    write-bigdecimal-in-scientific-notation";

/// Returns the options of a format, without its prefix.
pub fn known_options(format: &str) -> impl Iterator<Item = &'static str> + Clone {
    let lists = match format {
        "csv" => [CSV_OPTIONS, ""],
        "raw" => ["charset endianness", ""],
        "json" => ["fail-on-missing-field decode.json-parser.enabled", JSON_OPTIONS],
        "debezium-json" => ["schema-include", JSON_OPTIONS],
        "canal-json" => ["database.include table.include", JSON_OPTIONS],
        _ => ["", JSON_OPTIONS],
    };
    lists.into_iter().flat_map(str::split_whitespace)
}

/// Returns the format for CSV as databases and spreadsheets export it.
pub(crate) fn exported_csv() -> Arc<dyn RowFormat> {
    Arc::new(CsvFormat { is_export: true, ..CsvFormat::default() })
}

/// The options that have been set so far, for all formats.
#[derive(Default)]
struct FormatOptions {
    csv: CsvFormat,
    json: JsonFormat,
    has_schema: bool,
    /// Patterns for the names of the database and of the table.
    includes: [Option<regex_lite::Regex>; 2],
    null_key_literal: Option<String>,
}

impl FormatOptions {
    /// Sets a known option. Returns the remedy for a bad value.
    fn set(&mut self, option: &str, value: &str) -> Result<(), &'static str> {
        let FormatOptions { csv, json, .. } = self;
        let lower = value.to_ascii_lowercase();
        let flag = || lower.parse::<bool>().map_err(|_| "write 'true' or 'false'");
        let letter = || value.parse::<char>().map_err(|_| "write one character");
        match (option, lower.as_str()) {
            ("field-delimiter", _) => csv.delimiter = delimiter(value)?,
            ("array-element-delimiter", _) => csv.element_delimiter = letter()?.into(),
            ("quote-character", _) => csv.quote = csv.quote.and(Some(letter()?)),
            ("disable-quote-character", _) if flag()? => csv.quote = None,
            ("escape-character", _) => csv.escape = Some(letter()?),
            ("allow-comments", _) => csv.allows_comments = flag()?,
            ("null-literal", _) => csv.null_literal = Some(value.to_string()),
            ("disable-quote-character" | "write-bigdecimal-in-scientific-notation", _) => {
                _ = flag()?;
            }
            ("charset", "utf-8" | "utf8") | ("endianness", "big-endian") => {}
            ("charset", _) => return Err("only 'UTF-8' is supported"),
            ("endianness", _) => return Err("only 'big-endian' is supported"),
            ("timestamp-format.standard", _) if value == "SQL" => {
                json.timestamps = TimestampStyle::Sql
            }
            ("timestamp-format.standard", _) if value == "ISO-8601" => {
                json.timestamps = TimestampStyle::Iso;
            }
            ("timestamp-format.standard", _) => return Err("write 'SQL' or 'ISO-8601'"),
            ("map-null-key.mode", "fail") => json.null_keys = NullMapKeys::Fail,
            ("map-null-key.mode", "drop") => json.null_keys = NullMapKeys::Drop,
            ("map-null-key.mode", "literal") => {
                json.null_keys = NullMapKeys::Literal("null".into())
            }
            ("map-null-key.mode", _) => return Err("write 'FAIL', 'DROP' or 'LITERAL'"),
            ("map-null-key.literal", _) => self.null_key_literal = Some(value.to_string()),
            ("encode.decimal-as-plain-number", _) => json.has_plain_decimals = flag()?,
            ("encode.ignore-null-fields", _) => json.omits_nulls = flag()?,
            ("decode.json-parser.enabled", _) => json.reads_all_fields = !flag()?,
            ("fail-on-missing-field", _) => json.fail_on_missing_field = flag()?,
            ("schema-include", _) => self.has_schema = flag()?,
            ("database.include" | "table.include", _) => {
                let pattern = regex_lite::Regex::new(&format!("^(?:{value})$"));
                self.includes[usize::from(option == "table.include")] =
                    Some(pattern.map_err(|_| "write a regular expression")?);
            }
            // Only `ignore-parse-errors` is left.
            _ => (json.ignore_parse_errors, csv.ignore_parse_errors) = (flag()?, flag()?),
        }
        match json.fail_on_missing_field && json.ignore_parse_errors {
            true => Err("set only one of `fail-on-missing-field` and `ignore-parse-errors`"),
            false => Ok(()),
        }
    }

    fn build(self, name: &str) -> Arc<dyn RowFormat> {
        let FormatOptions { csv, mut json, has_schema, includes, null_key_literal } = self;
        if let (NullMapKeys::Literal(text), Some(given)) = (&mut json.null_keys, null_key_literal) {
            *text = given;
        }
        match name {
            "csv" => Arc::new(csv),
            "raw" => Arc::new(RawFormat),
            "json" => Arc::new(json),
            "debezium-json" => Arc::new(DebeziumJsonFormat { has_schema, json }),
            _ => Arc::new(BinlogJsonFormat { is_canal: name == "canal-json", includes, json }),
        }
    }
}

/// Parses a delimiter, which may be a Java escape sequence.
fn delimiter(text: &str) -> Result<u8, &'static str> {
    let escaped = text.strip_prefix("\\u").and_then(|digits| u8::from_str_radix(digits, 16).ok());
    let byte = match text.as_bytes() {
        br"\t" => Some(b'\t'),
        [byte] => Some(*byte),
        _ => escaped,
    };
    byte.filter(u8::is_ascii).ok_or("write one ASCII character")
}

/// Builds a format of a table from the options under the format's prefix.
pub(crate) fn build_format(
    table: &TableDescription,
    format: &TableFormat,
) -> Result<Arc<dyn RowFormat>, SettingsError> {
    let mut options = FormatOptions::default();
    options.csv.trims_decimals = format.trims_decimals;
    options.json.trims_decimals = format.trims_decimals;
    for (name, option) in table.format_options(format) {
        let (key, place) = (&option.key, option.location.clone());
        if !known_options(format.name).any(|known| known == name) {
            let known = known_options(format.name).map(|name| format.prefix.clone() + name);
            let known: Vec<String> = known.collect();
            let help = suggest(key, known.iter().map(String::as_str), "options");
            return Err(SettingsError::new(place, format!("unknown option `{key}`"), help));
        }
        options.set(name, &option.value).map_err(|help| {
            SettingsError::new(place, format!("`{key}` cannot be '{}'", option.value), help)
        })?;
    }
    Ok(options.build(format.name))
}

/// Whether a type is or contains a map whose keys are not strings.
fn has_other_keys(ty: SqlType) -> bool {
    matches!(ty, SqlType::Map((key, _)) if !key.is_text())
        || ty.parts().into_iter().any(has_other_keys)
}

/// Whether a type is a map, or has more than one level of nesting.
fn is_too_deep(ty: SqlType) -> bool {
    matches!(ty, SqlType::Map(_)) || ty.parts().into_iter().any(SqlType::is_nested)
}

/// Checks that the format with this name can represent the columns. Returns a message and a remedy.
pub(crate) fn check_columns(
    format: &str,
    columns: &[FormatColumn],
) -> Result<(), (String, &'static str)> {
    let (is_refused, help): (fn(SqlType) -> bool, _) = match format {
        "raw" => {
            let help = "declare one STRING column, and compute the others from it";
            return RawFormat::layout(columns).map(drop).map_err(|why| (why.0, help));
        }
        "csv" => (is_too_deep, "use json: csv supports only arrays and rows of simple types"),
        _ if format.ends_with("json") => (has_other_keys, "the keys of a map must be strings"),
        _ => return Ok(()),
    };
    let refused = columns.iter().find(|column| is_refused(column.ty) || column.ty.is_opaque());
    refused.map_or(Ok(()), |column| {
        let help = if column.ty.is_opaque() { "declare a STRING, and convert it" } else { help };
        let FormatColumn { name, ty, .. } = column;
        Err((format!("`{name}` is {ty}, which the {format} format does not support"), help))
    })
}
