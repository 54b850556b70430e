//! Functions that read and build JSON texts and values of the type `VARIANT`.
//!
//! The parser turns the clauses of these functions into further arguments. The path functions get
//! the JSON text, the path, and two arguments each for `ON EMPTY` and `ON ERROR`: the default
//! result, and whether to fail instead. In the function table, `a` is the arguments and `t` their
//! types.

use std::fmt::Write as _;

use stormglass_api::value::Value;

use self::path::{JsonPath, PathMiss};
pub use self::text::object;
use self::text::{Normalizer, document, elements, is_scalar, quote};
use super::{
    Argument, CompiledFn, MANY, ScalarFunction, TEXT_TO_TEXT, TypeRule, VARIANT_ITEM_NAME, int_arg,
    lenient, strict, string_arg, text_result, texts_then_ints, with_pattern,
};
use crate::cast::{self, entries, list};
use crate::types::{STRING, SqlType};

mod path;
mod text;

/// Returns a JSON value as a SQL string: without the quotes of a string, and null for `null`.
fn unquote(json: &str) -> Value {
    match serde_json::from_str::<Option<String>>(json) {
        Ok(text) => text.map_or(Value::Null, Value::from),
        Err(_) => json.into(),
    }
}

/// `JSON_QUOTE`, which also escapes `/` and all that is not ASCII.
fn quote_as_ascii(text: &str) -> String {
    text::quote_with(text, |json, letter| match letter {
        '/' => json.push_str("\\/"),
        _ if letter.is_ascii() => json.push(letter),
        _ => letter
            .encode_utf16(&mut [0; 2])
            .iter()
            .for_each(|unit| _ = write!(json, "\\u{unit:04x}")),
    })
}

/// `PARSE_JSON`. The second argument allows repeated keys.
fn parse_variant(args: &[Argument], _: SqlType) -> Result<Value, String> {
    let given = string_arg(args, 0);
    let json = document(given).ok_or_else(|| format!("'{given}' is not valid JSON"))?;
    let mut normalizer = Normalizer { number: text::variant_number, has_repeated_key: false };
    let variant = normalizer.write(json, text::MAX_LEVELS);
    if normalizer.has_repeated_key && !matches!(args, [_, (Value::Bool(true), _)]) {
        return Err(format!(
            "'{given}' has a duplicate key; PARSE_JSON(text, TRUE) keeps the last"
        ));
    }
    text_result(variant)
}

const TO_VARIANT: TypeRule =
    |t| (t[0].is_text() && matches!(t, [_] | [_, SqlType::Boolean])).then_some(SqlType::Variant);

/// `variant[position]` and `variant['key']`: null if there is no such element.
pub const VARIANT_ITEM: ScalarFunction = strict(
    VARIANT_ITEM_NAME,
    (2, 2),
    |t| (t[1].is_text() || t[1].is_integer()).then_some(SqlType::Variant),
    |a, _| {
        let json = string_arg(a, 0);
        let item = match a[1].0.as_str() {
            Some(key) if json.starts_with('{') => text::member(json, key),
            Some(key) => {
                return Err(format!("the VARIANT {json} is not an object, so has no '{key}'"));
            }
            None if json.starts_with('[') => {
                let at = usize::try_from(int_arg(a, 1).saturating_sub(1)).ok();
                at.and_then(|at| elements(json).get(at).copied())
            }
            None => return Err(format!("the VARIANT {json} is not an array, so has no elements")),
        };
        Ok(item.map_or(Value::Null, Value::from))
    },
);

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
        let outcome =
            path.find(string_arg(args, 0)).and_then(|json| result(args, json, path.miss()));
        // Apply `ON EMPTY` or `ON ERROR`. The discriminant of `miss` is the index of its default
        // result.
        outcome.or_else(|miss| match args[miss as usize + 1].0 {
            Value::Bool(true) => {
                let (json, path) = (string_arg(args, 0), string_arg(args, 1));
                Err(format!("'{json}' has no such value at '{path}'"))
            }
            _ => Ok(args[miss as usize].0.clone()),
        })
    }))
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
        (_, SqlType::Variant) => cast::to_text(value, ty),
        (_, SqlType::Decimal(..)) => text::decimal_number(&cast::to_text(value, ty)),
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
        (Value::Float(number), _) => text::decimal_number(&cast::float_text(*number)),
        (_, ty) if ty.is_number() => cast::to_text(value, ty),
        (_, ty) if ty.is_timestamp() => {
            let text = cast::to_text(value, SqlType::Timestamp(3)).replace(' ', "T");
            let zone = if matches!(ty, SqlType::TimestampLtz(_)) { "Z" } else { "" };
            quote(&format!("{}{zone}", text.trim_end_matches('0').trim_end_matches('.')))
        }
        _ => quote(&cast::to_text(value, ty)),
    }
}

/// Lets a path function be called with null arguments, since its default results may be null.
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

/// Marks the text that `JSON_VALUE ... RETURNING` converts. Flink does that more strictly than a
/// written cast.
pub const RETURNED: ScalarFunction =
    strict("RETURNING SCALAR", (1, 1), TEXT_TO_TEXT, |a, _| Ok(a[0].0.clone()));

/// `IS JSON`. The second argument is `VALUE`, `SCALAR`, `ARRAY` or `OBJECT`.
pub const IS_JSON: ScalarFunction = lenient(
    "IS JSON",
    (2, 2),
    |t| texts_then_ints(2, t).then_some(SqlType::Boolean),
    |a, _| {
        let json = document(string_arg(a, 0));
        let is_kind = |json: &str| match string_arg(a, 1) {
            "SCALAR" => is_scalar(json),
            "ARRAY" => json.starts_with('['),
            "OBJECT" => json.starts_with('{'),
            _ => true,
        };
        Ok(json.is_some_and(is_kind).into())
    },
);

pub(super) const FUNCTIONS: &[ScalarFunction] = &[
    lenient_at_path(with_pattern(
        "JSON_VALUE",
        (6, 6),
        |t| TEXT_TO_TEXT(&t[..2]),
        |path| at_path(path, |_, json, miss| is_scalar(&json).then(|| unquote(&json)).ok_or(miss)),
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
    strict(
        "JSON_STRING",
        (1, 1),
        |t| (t[0] != SqlType::Bitmap).then_some(STRING),
        |a, _| text_result(to_json(&a[0].0, a[0].1)),
    ),
    strict("JSON", (1, 1), TEXT_TO_TEXT, |a, _| match string_arg(a, 0).trim() {
        "" => Ok(Value::Null),
        given => match document(given) {
            Some(json) => text_result(text::normalize(json)),
            None => Err(format!("'{given}' is not valid JSON")),
        },
    }),
    lenient("JSON_OBJECT", (0, MANY), TEXT_TO_TEXT, |a, _| {
        if a.iter().step_by(2).any(|(key, _)| *key == Value::Null) {
            return Err("a key of JSON_OBJECT is null".into());
        }
        let members =
            a.as_chunks().0.iter().filter_map(|[key, value]| key.0.as_str().zip(value.0.as_str()));
        text_result(object(members))
    }),
    lenient("JSON_ARRAY", (0, MANY), TEXT_TO_TEXT, |a, _| {
        text_result(array(a.iter().map(|(json, _)| json)))
    }),
    strict("JSON_QUOTE", (1, 1), TEXT_TO_TEXT, |a, _| {
        text_result(quote_as_ascii(string_arg(a, 0)))
    }),
    strict("PARSE_JSON", (1, 2), TO_VARIANT, parse_variant),
    strict("TRY_PARSE_JSON", (1, 2), TO_VARIANT, |a, ty| parse_variant(a, ty).or(Ok(Value::Null))),
    strict("JSON_UNQUOTE", (1, 1), TEXT_TO_TEXT, |a, _| {
        Ok(serde_json::from_str::<String>(string_arg(a, 0)).map_or(a[0].0.clone(), Value::from))
    }),
];
