//! Functions that read and build JSON texts.
//!
//! The parser turns the clauses of these functions into further arguments.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use stormglass_api::value::Value;

use super::collections::MANY;
use super::{
    Argument, CompiledFn, ScalarFunction, TEXT_TO_TEXT, lenient, strict, string_arg, text_result,
    texts_then_ints, with_pattern,
};
use crate::cast::{self, entries, list};
use crate::decimal;
use crate::types::{STRING, SqlType};

/// Depth to which the keys of a result are sorted. It limits the recursion.
const SORTED_LEVELS: u32 = 64;

enum PathStep {
    Member(String),
    /// A position from 0, or from the end if negative.
    Index(i64),
    /// All members or elements.
    Wildcard,
}

/// A path such as `lax $.items[0].sku`.
struct JsonPath {
    /// Whether a path that leads nowhere gives an empty result rather than an error.
    is_lax: bool,
    steps: Vec<PathStep>,
}

/// The reason why a path gives no result. The values are the indices of the arguments that hold the
/// results of `ON EMPTY` and `ON ERROR`. Each is followed by a flag for the behavior `ERROR`.
#[derive(Clone, Copy)]
enum PathMiss {
    Empty = 2,
    Error = 4,
}

impl JsonPath {
    fn new(path: &str) -> Result<JsonPath, String> {
        JsonPath::parse(path.trim()).ok_or_else(|| {
            format!("'{path}' is no supported JSON path: write `$`, then .name, [0] or [*]")
        })
    }

    fn parse(path: &str) -> Option<JsonPath> {
        let (mode, mut rest) = path.split_once('$')?;
        let is_lax = match mode.trim().to_ascii_lowercase().as_str() {
            "lax" => true,
            "strict" | "" => false,
            _ => return None,
        };
        let mut steps = Vec::new();
        while !rest.is_empty() {
            let step;
            if let Some(inner) = rest.strip_prefix(".[").or(rest.strip_prefix('[')) {
                (step, rest) = inner.split_once(']')?;
                let unquote = |quote| step.trim().strip_prefix(quote)?.strip_suffix(quote);
                steps.push(match unquote('\'').or(unquote('"')) {
                    Some(name) => PathStep::Member(name.to_string()),
                    None if step.trim() == "*" => PathStep::Wildcard,
                    None => PathStep::Index(step.trim().parse().ok()?),
                });
            } else {
                let inner = rest.strip_prefix('.')?;
                (step, rest) = inner.split_at(inner.find(['.', '[']).unwrap_or(inner.len()));
                steps.push(match step {
                    "*" => PathStep::Wildcard,
                    name if name.is_empty() || name.contains(['(', ' ']) => return None,
                    name => PathStep::Member(name.to_string()),
                });
            }
        }
        Some(JsonPath { is_lax, steps })
    }

    /// Returns the JSON text at the path. With a wildcard, this is an array of all that is found.
    fn find(&self, document: &Value) -> Result<String, PathMiss> {
        let miss = if self.is_lax { PathMiss::Empty } else { PathMiss::Error };
        let root = document.as_str().and_then(|text| serde_json::from_str::<&RawValue>(text).ok());
        let mut found = vec![root.ok_or(miss)?.get()];
        for step in &self.steps {
            found = found.into_iter().flat_map(|json| step.apply(json)).collect();
        }
        if self.steps.iter().any(|step| matches!(step, PathStep::Wildcard)) {
            return Ok(with_sorted_keys(&format!("[{}]", found.join(",")), SORTED_LEVELS));
        }
        match found[..] {
            [json] if json != "null" => Ok(with_sorted_keys(json, SORTED_LEVELS)),
            _ => Err(miss),
        }
    }
}

fn elements(json: &str) -> Vec<&str> {
    let elements: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
    elements.into_iter().map(RawValue::get).collect()
}

impl PathStep {
    fn apply<'a>(&self, json: &'a str) -> Vec<&'a str> {
        let members = || serde_json::from_str::<BTreeMap<String, &'a RawValue>>(json).ok();
        match self {
            PathStep::Member(name) => {
                let member = members().and_then(|mut members| members.remove(name));
                member.map(RawValue::get).into_iter().collect()
            }
            PathStep::Index(at) => {
                let items = elements(json);
                let at = usize::try_from(if *at < 0 { at + items.len() as i64 } else { *at });
                at.ok().and_then(|at| items.get(at).copied()).into_iter().collect()
            }
            PathStep::Wildcard => {
                let mut items = match members() {
                    Some(members) => members.into_values().map(RawValue::get).collect(),
                    None => elements(json),
                };
                // All are slices of `json`, so this is the order of the document.
                items.sort_by_key(|part| part.as_ptr());
                items
            }
        }
    }
}

/// Removes the white space outside of strings.
fn compact(json: &str) -> String {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let keeps = |letter: &char| {
        is_quoted ^= *letter == '"' && !is_escaped;
        is_escaped = *letter == '\\' && !is_escaped;
        is_quoted || !letter.is_whitespace()
    };
    json.chars().filter(keeps).collect()
}

/// Returns a compact text in which the objects of the outer `levels` have sorted keys.
fn with_sorted_keys(json: &str, levels: u32) -> String {
    if levels == 0 || is_scalar(json) {
        return compact(json);
    }
    let inner = |json: &str| with_sorted_keys(json, levels - 1);
    if json.starts_with('[') {
        return format!("[{}]", Vec::from_iter(elements(json).into_iter().map(inner)).join(","));
    }
    let Ok(members) = serde_json::from_str::<BTreeMap<String, &RawValue>>(json) else {
        return compact(json);
    };
    let values = Vec::from_iter(members.values().map(|value| inner(value.get())));
    object(members.keys().zip(&values).map(|(key, json)| (key.as_str(), json.as_str())))
}

/// Returns the result of `JSON_VALUE`. Flink reads a number as a decimal: `1e3` gives `1E+3`.
fn scalar_text(json: &str) -> Value {
    let number = decimal::parse_wide(json)
        .and_then(|(units, scale)| Some(decimal::to_java_text(units.try_into().ok()?, scale)));
    number.map_or_else(|| unquote(json), Value::from)
}

fn is_scalar(json: &str) -> bool {
    !json.starts_with(['[', '{'])
}

/// Returns a JSON value as a SQL string: without the quotes of a string, and null for `null`.
fn unquote(json: &str) -> Value {
    match serde_json::from_str::<Option<String>>(json) {
        Ok(text) => text.map_or(Value::Null, Value::from),
        Err(_) => json.into(),
    }
}

fn quote(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}

/// Compiles a function that turns the JSON text at a path into a result. The last argument of
/// `result` is its error for a value of the wrong kind.
fn at_path(
    path: Option<&str>,
    result: fn(&[Argument], String, PathMiss) -> Result<Value, PathMiss>,
) -> Result<CompiledFn, String> {
    let path = JsonPath::new(path.unwrap_or("$"))?;
    Ok(std::sync::Arc::new(move |args| {
        if args[0].0 == Value::Null {
            return Ok(Value::Null);
        }
        let wrong_kind = if path.is_lax { PathMiss::Empty } else { PathMiss::Error };
        let found = path.find(&args[0].0).and_then(|json| result(args, json, wrong_kind));
        found.or_else(|miss| match args[miss as usize + 1].0 {
            Value::Bool(true) => {
                let (json, path) = (string_arg(args, 0), string_arg(args, 1));
                Err(format!("'{json}' has no such value at '{path}'"))
            }
            _ => Ok(args[miss as usize].0.clone()),
        })
    }))
}

/// Builds an object from keys and the JSON texts of their values. Keys are sorted, as in Flink.
pub fn object<'a>(members: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let sorted: BTreeMap<&str, &str> = members.collect();
    let members = sorted.into_iter().map(|(key, json)| format!("{}:{json}", quote(key)));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

/// Builds an array from JSON texts. Nulls are left out.
pub fn array<'a>(elements: impl Iterator<Item = &'a Value>) -> String {
    format!("[{}]", elements.filter_map(Value::as_str).collect::<Vec<_>>().join(","))
}

/// `JSON_STRING`.
fn to_json(value: &Value, ty: SqlType) -> String {
    let of_members = |members: Vec<(String, String)>| {
        object(members.iter().map(|(key, json)| (key.as_str(), json.as_str())))
    };
    match (value, ty) {
        (Value::Null, _) => "null".into(),
        (Value::Bool(flag), _) => flag.to_string(),
        (Value::Bytes(bytes), _) => quote(&super::text::to_base64(bytes)),
        (_, SqlType::Array(element)) => {
            let items = value.items().iter().map(|item| to_json(item, *element));
            format!("[{}]", items.collect::<Vec<_>>().join(","))
        }
        (_, SqlType::Map(&(key_type, value_type))) => {
            let member = |(key, value)| (cast::to_text(key, key_type), to_json(value, value_type));
            of_members(entries(value).map(member).collect())
        }
        (_, SqlType::Row(row)) => {
            let fields = row.fields.iter().zip(value.items());
            of_members(
                fields.map(|((name, ty), field)| (name.clone(), to_json(field, *ty))).collect(),
            )
        }
        (Value::Float(number), _) if !number.is_finite() => quote(&cast::to_text(value, ty)),
        (_, ty) if ty.is_number() => cast::to_text(value, ty),
        (_, ty) if ty.is_timestamp() => {
            let text = cast::to_text(value, SqlType::Timestamp(3)).replace(' ', "T");
            let zone = if matches!(ty, SqlType::TimestampLtz(_)) { "Z" } else { "" };
            quote(&format!("{}{zone}", text.trim_end_matches('0').trim_end_matches('.')))
        }
        _ => quote(&cast::to_text(value, ty)),
    }
}

const fn lenient_at_path(function: ScalarFunction) -> ScalarFunction {
    ScalarFunction { is_strict: false, ..function }
}

/// `JSON_QUERY ... RETURNING ARRAY<STRING>`, applied to the result as a text.
pub const JSON_ELEMENTS: ScalarFunction = strict(
    "RETURNING ARRAY",
    (1, 1),
    |_| Some(SqlType::array(STRING)),
    |a, _| {
        let json = Some(string_arg(a, 0)).filter(|json| json.starts_with('['));
        Ok(json.map_or(Value::Null, |json| list(elements(json).into_iter().map(unquote))))
    },
);

/// `IS JSON`. The second argument is `VALUE`, `SCALAR`, `ARRAY` or `OBJECT`.
pub const IS_JSON: ScalarFunction = lenient(
    "IS JSON",
    (2, 2),
    |t| texts_then_ints(2, t).then_some(SqlType::Boolean),
    |a, _| {
        let json = serde_json::from_str::<&RawValue>(string_arg(a, 0)).map(RawValue::get);
        let is_kind = |json: &str| match string_arg(a, 1) {
            "SCALAR" => is_scalar(json),
            "ARRAY" => json.starts_with('['),
            "OBJECT" => json.starts_with('{'),
            _ => true,
        };
        Ok(json.is_ok_and(is_kind).into())
    },
);

pub(super) const FUNCTIONS: &[ScalarFunction] = &[
    lenient_at_path(with_pattern(
        "JSON_VALUE",
        (6, 6),
        |t| TEXT_TO_TEXT(&t[..2]),
        |path| {
            at_path(path, |_, json, miss| is_scalar(&json).then(|| scalar_text(&json)).ok_or(miss))
        },
    )),
    // The last argument is the kind of array wrapper.
    lenient_at_path(with_pattern(
        "JSON_QUERY",
        (7, 7),
        |t| TEXT_TO_TEXT(&t[..2]),
        |path| {
            at_path(path, |a, json, miss| match string_arg(a, 6) {
                "WITHOUT" if is_scalar(&json) => Err(miss),
                "WITHOUT" => Ok(json.into()),
                "CONDITIONAL" if json.starts_with('[') => Ok(json.into()),
                _ => Ok(format!("[{json}]").into()),
            })
        },
    )),
    lenient_at_path(with_pattern(
        "JSON_EXISTS",
        (6, 6),
        |t| texts_then_ints(2, &t[..2]).then_some(SqlType::Boolean),
        |path| at_path(path, |_, _, _| Ok(true.into())),
    )),
    strict("JSON_STRING", (1, 1), |_| Some(STRING), |a, _| text_result(to_json(&a[0].0, a[0].1))),
    strict("JSON", (1, 1), TEXT_TO_TEXT, |a, _| match string_arg(a, 0).trim() {
        "" => Ok(Value::Null),
        text => match serde_json::from_str::<&RawValue>(text) {
            Ok(_) => text_result(compact(text)),
            Err(_) => Err(format!("'{text}' is no JSON")),
        },
    }),
    lenient("JSON_OBJECT", (0, MANY), TEXT_TO_TEXT, |a, _| {
        if a.iter().step_by(2).any(|(key, _)| *key == Value::Null) {
            return Err("a key of JSON_OBJECT is null".into());
        }
        let members =
            a.chunks_exact(2).filter_map(|pair| pair[0].0.as_str().zip(pair[1].0.as_str()));
        text_result(object(members))
    }),
    lenient("JSON_ARRAY", (0, MANY), TEXT_TO_TEXT, |a, _| {
        text_result(array(a.iter().map(|(json, _)| json)))
    }),
    strict("JSON_QUOTE", (1, 1), TEXT_TO_TEXT, |a, _| text_result(quote(string_arg(a, 0)))),
    strict("JSON_UNQUOTE", (1, 1), TEXT_TO_TEXT, |a, _| {
        Ok(serde_json::from_str::<String>(string_arg(a, 0)).map_or(a[0].0.clone(), Value::from))
    }),
];
