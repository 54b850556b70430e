//! The options of the connectors `datagen` and `faker`.
//!
//! Sources: Flink's documentation of the DataGen connector, and the README of `flink-faker`.

use std::str::FromStr;

use regex_syntax::ParserBuilder;
use regex_syntax::hir::Hir;
use stormglass_sql_formats::table::description::{TableConnector, TableDescription};
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_syntax::SqlResult;

/// The options `fields.PATH.*` of one column or field.
#[derive(Clone, Default, Debug)]
pub struct FieldOptions {
    pub rule: Option<FieldRule>,
    /// Length of a text, or number of elements.
    pub length: Option<usize>,
    pub null_rate: f64,
}

#[derive(Clone, Debug)]
pub enum FieldRule {
    /// The first and the last number.
    Sequence(i64, i64),
    /// Minimum, maximum, and number of digits after the point.
    Range(f64, f64, u8),
    /// Minimum and maximum number of milliseconds after the time of the row.
    TimeOffset(i64, i64),
    /// The parts of a text.
    Template(Vec<TemplatePart>),
}

#[derive(Clone, Debug)]
pub enum TemplatePart {
    Pattern(Hir),
    Rule(FieldRule),
    /// A faker method that picks from a dictionary. Its stub returns the method name and a number.
    Word(String),
}

fn number<T: FromStr>(table: &TableDescription, key: &str) -> SqlResult<Option<T>> {
    let parse = |text: &str| text.trim().parse().map_err(|_| table.invalid(key, "write a number"));
    table.option(key).map(parse).transpose()
}

/// Returns the number of rows after which a `datagen` or `faker` table ends, if it does.
///
/// # Errors
/// If an option of the generator is invalid.
pub fn generator_rows(table: &TableDescription) -> SqlResult<Option<usize>> {
    if table.connector != TableConnector::Generator {
        return Ok(None);
    }
    let mut limits = Vec::from_iter(number(table, "number-of-rows")?);
    for (path, ty) in table.columns.iter().flat_map(|column| fields(&column.name, column.ty)) {
        if let Some(FieldRule::Sequence(start, end)) = FieldOptions::read(table, &path, ty)?.rule {
            limits.push((end.abs_diff(start) as usize).saturating_add(1));
        }
    }
    Ok(limits.into_iter().min())
}

/// Returns path and type of all members of a field, and then those of the field itself.
fn fields(path: &str, ty: SqlType) -> Vec<(String, SqlType)> {
    let members = match ty {
        SqlType::Row(row) => row.fields.iter().map(|(name, ty)| (name.as_str(), *ty)).collect(),
        SqlType::Array(element) => vec![("element", *element)],
        SqlType::Map((key, value)) => vec![("key", *key), ("value", *value)],
        _ => Vec::new(),
    };
    let members = members.into_iter().flat_map(|(name, ty)| fields(&format!("{path}.{name}"), ty));
    members.chain([(path.to_string(), ty)]).collect()
}

/// Parses a regular expression. Classes are ASCII.
pub fn parse_regex(regex: &str) -> Option<Hir> {
    let parse =
        |is_unicode| ParserBuilder::new().unicode(is_unicode).utf8(false).build().parse(regex).ok();
    parse(false).or_else(|| parse(true))
}

impl FieldOptions {
    /// Reads the options of the field at `path`. A faker expression takes precedence, then a
    /// sequence, `max-past`, and a range.
    pub fn read(table: &TableDescription, path: &str, ty: SqlType) -> SqlResult<FieldOptions> {
        let key = |option: &str| format!("fields.{path}.{option}");
        // The expression of an array is that of its elements.
        let array_key =
            path.strip_suffix(".element").map(|parent| format!("fields.{parent}.expression"));
        let mut expressions = array_key.into_iter().chain([key("expression")]);
        let expression = expressions.find_map(|key| Some((table.option(&key)?, key)));
        let (min, max) = (number::<f64>(table, &key("min"))?, number::<f64>(table, &key("max"))?);
        let kind = table.option(&key("kind")).unwrap_or_default();
        let rule = if let Some((expression, key)) = expression {
            faker(expression).map_err(|help| table.invalid(&key, help))?
        } else if kind.eq_ignore_ascii_case("sequence") {
            match (number(table, &key("start"))?, number(table, &key("end"))?) {
                (Some(start), Some(end)) if start <= end => Some(FieldRule::Sequence(start, end)),
                _ => {
                    let help = format!("set `{}`, and `{}` to no less", key("start"), key("end"));
                    return Err(table.invalid(&key("kind"), &help));
                }
            }
        } else if let Some(past) = table.option(&key("max-past")) {
            let past = crate::settings::parse_duration(past);
            let past = past.ok_or_else(|| table.invalid(&key("max-past"), "write a duration"))?;
            Some(FieldRule::TimeOffset(-past.as_millis(), 0))
        } else if let Some(bound) = min.or(max)
            && ty.is_number()
        {
            // Make up a bound that is not given.
            let min = min.unwrap_or(if bound > 0.0 { 0.0 } else { bound - 100.0 });
            let max = max.unwrap_or(bound + 100.0);
            if min > max || !(max - min).is_finite() {
                return Err(
                    table.invalid(&key("max"), "write a number that is at least the minimum")
                );
            }
            Some(FieldRule::Range(min, max, if ty.is_integer() { 0 } else { 2 }))
        } else {
            None
        };
        let length = number::<usize>(table, &key("length"))?.map(|length| length.min(10_000));
        let null_rate = number(table, &key("null-rate"))?.unwrap_or(0.0);
        Ok(FieldOptions { rule, length, null_rate })
    }
}

/// Parses an expression of faker, such as `#{number.numberBetween '1','5'} stars`. Returns `None`
/// if any value will do.
fn faker(mut rest: &str) -> Result<Option<FieldRule>, &'static str> {
    let literal = |text: &str| TemplatePart::Pattern(Hir::literal(text.as_bytes()));
    let mut parts = Vec::new();
    while let Some((before, call)) = rest.split_once("#{") {
        let mut is_quoted = false;
        let end = call.find(|letter| {
            is_quoted ^= letter == '\'';
            letter == '}' && !is_quoted
        });
        let end = end.ok_or("close each `#{` with `}`")?;
        if !before.is_empty() {
            parts.push(literal(before));
        }
        parts.push(faker_call(call[..end].trim()));
        rest = &call[end + 1..];
    }
    if !rest.is_empty() {
        parts.push(literal(rest));
    }
    Ok(match &parts[..] {
        [TemplatePart::Word(_)] => None,
        [TemplatePart::Rule(rule)] => Some(rule.clone()),
        _ => Some(FieldRule::Template(parts)),
    })
}

/// Translates one faker call, the text inside `#{...}`. An unknown method becomes a `Word`.
fn faker_call(call: &str) -> TemplatePart {
    let (name, args) = call.split_once(char::is_whitespace).unwrap_or((call, ""));
    let method = name.rsplit('.').next().unwrap_or(name).replace('_', "").to_ascii_lowercase();
    // The arguments are the texts between quotes.
    let args: Vec<&str> = args.split('\'').skip(1).step_by(2).collect();
    let numbers: Vec<f64> = args.iter().filter_map(|arg| arg.trim().parse().ok()).collect();
    let pattern = |regex: &str| parse_regex(regex).map(TemplatePart::Pattern);
    let range = |min: f64, max: f64, digits: f64| {
        let rule = FieldRule::Range(min, max.max(min), digits.min(9.0) as u8);
        (max - min).is_finite().then_some(TemplatePart::Rule(rule))
    };
    let part = match (method.as_str(), &args[..], &numbers[..]) {
        ("regexify", [regex], _) => pattern(regex),
        ("option", [_, ..], _) => {
            pattern(&args.iter().map(|arg| regex_syntax::escape(arg)).collect::<Vec<_>>().join("|"))
        }
        ("numerify" | "letterify" | "bothify", [text, ..], _) => {
            pattern(&regex_syntax::escape(text).replace(r"\#", "[0-9]").replace(r"\?", "[a-z]"))
        }
        ("numberbetween", _, &[min, max]) => range(min, max - 1.0, 0.0),
        ("randomdouble", _, &[digits, min, max]) => range(min, max, digits),
        ("randomdigit", ..) => range(0.0, 9.0, 0.0),
        ("past" | "future", [.., unit], [most, least @ ..]) => {
            let units = [("MILLI", 1), ("SEC", 1_000), ("MIN", 60_000), ("HOUR", 3_600_000)];
            let known = units.iter().find(|(name, _)| unit.starts_with(name));
            let unit_ms = known.map_or(DAY, |(_, length)| *length);
            let ms = |count: f64| (count * unit_ms as f64).clamp(0.0, 1e13) as i64;
            let least = ms(least.first().map_or(0.0, |least| least.min(*most)));
            let most = ms(*most);
            let (min, max) = if method == "past" { (-most, -least) } else { (least, most) };
            Some(TemplatePart::Rule(FieldRule::TimeOffset(min, max)))
        }
        _ => None,
    };
    part.unwrap_or(TemplatePart::Word(method))
}

/// Whether Flink reaches the end of a table that it reads.
pub fn is_bounded(table: &TableDescription) -> bool {
    match table.connector {
        TableConnector::Filesystem => table.option("source.monitor-interval").is_none(),
        TableConnector::Generator => matches!(generator_rows(table), Ok(Some(_))),
        TableConnector::Jdbc => true,
        _ => table.option("scan.bounded.mode").is_some_and(|mode| mode != "unbounded"),
    }
}
