//! Functions of arrays, maps and rows. In the function table, `a` is the arguments, each a value
//! with its type, and `t` is the types alone.
//!
//! A `strict` function returns null for any null argument without being called; a `lenient` one
//! handles nulls itself. Both are declared with a name, the minimum and maximum number of
//! arguments, a rule that returns the result type (`None` for invalid arguments), and a body.
//!
//! At run time a map is a list of `[key, value]` entries.

use stormglass_api::grouping::java::hash_code;
use stormglass_api::value::Value;
use stormglass_sim::sorted::ColdSort;

use super::{
    Argument, FIRST_ARG_TYPE, MANY, ScalarFunction, TypeRule, int_arg, lenient, strict, string_arg,
    text_result, texts_then_ints, with_pattern,
};
use crate::cast::{compare, entries, list, map_of};
use crate::regex::Regex;
use crate::types::{STRING, SqlType};

fn element_type(ty: SqlType) -> Option<SqlType> {
    match ty {
        SqlType::Array(element) => Some(*element),
        _ => None,
    }
}
fn entry_types(ty: SqlType) -> Option<(SqlType, SqlType)> {
    match ty {
        SqlType::Map(entry) => Some(*entry),
        _ => None,
    }
}

const SAME_ARRAY: TypeRule = |types| element_type(types[0]).map(|_| types[0]);
const ELEMENT: TypeRule = |types| element_type(types[0]);

/// Returns the elements of the first argument.
fn elements(args: &[Argument]) -> impl DoubleEndedIterator<Item = Value> {
    args[0].0.items().iter().cloned()
}

/// Returns null if the first argument is null, and otherwise the result of `function`.
fn unless_null(args: &[Argument], function: impl FnOnce() -> Value) -> Result<Value, String> {
    Ok(if args[0].0 == Value::Null { Value::Null } else { function() })
}

fn distinct(values: impl Iterator<Item = Value>) -> Value {
    let mut seen = std::collections::BTreeSet::new();
    list(values.filter(|value| seen.insert(value.clone())))
}

/// Returns the elements that are not null, in ascending order.
fn sorted(args: &[Argument]) -> Vec<Value> {
    let mut values: Vec<Value> = elements(args).filter(|value| *value != Value::Null).collect();
    values.sort_by(|a, b| compare(a, b, args[0].1.item_type(0)));
    values
}

/// `ARRAY_SORT`: nulls are the smallest values, unless the third argument places them.
fn sort(args: &[Argument]) -> Value {
    let flag = |index: usize| args.get(index).map(|(flag, _)| *flag == Value::Bool(true));
    let (mut values, ascending) = (sorted(args), flag(1).unwrap_or(true));
    if !ascending {
        values.reverse();
    }
    let nulls = vec![Value::Null; args[0].0.items().len() - values.len()];
    let nulls_first = flag(2).unwrap_or(ascending);
    list(if nulls_first { [nulls, values] } else { [values, nulls] }.concat())
}

/// `ARRAY_SLICE`: both ends are included. Positions count from 1, or from the end if negative.
fn slice(args: &[Argument]) -> Value {
    let length = args[0].0.items().len() as i64;
    let position = |at: usize| match int_arg(args, at) {
        position @ ..0 => position.saturating_add(length + 1),
        position => position.max(1),
    };
    let range = position(1)..=if args.len() > 2 { position(2) } else { length };
    list((1..).zip(elements(args)).filter(|(at, _)| range.contains(at)).map(|(_, value)| value))
}

/// `array[position]` and `map[key]`: null if there is no such element.
pub const ITEM: ScalarFunction = strict(
    "[]",
    (2, 2),
    |t| element_type(t[0]).filter(|_| t[1].is_integer()).or(entry_types(t[0]).map(|types| types.1)),
    |a, _| {
        let ((collection, ty), (wanted, _)) = (&a[0], &a[1]);
        let item = match ty {
            SqlType::Map(_) => {
                entries(collection).find(|(key, _)| *key == wanted).map(|(_, value)| value)
            }
            _ => usize::try_from(int_arg(a, 1).saturating_sub(1))
                .ok()
                .and_then(|at| collection.items().get(at)),
        };
        Ok(item.cloned().unwrap_or(Value::Null))
    },
);

pub(super) const FUNCTIONS: &[ScalarFunction] = &[
    ScalarFunction {
        coerces_args: true,
        ..lenient(
            "ARRAY",
            (1, MANY),
            |t| Some(SqlType::array(t[0])),
            |a, _| Ok(list(a.iter().map(|arg| arg.0.clone()))),
        )
    },
    lenient(
        "ROW",
        (1, MANY),
        |t| Some(SqlType::row(t.iter().enumerate().map(|(at, ty)| (format!("EXPR${at}"), *ty)))),
        |a, _| Ok(list(a.iter().map(|arg| arg.0.clone()))),
    ),
    strict(
        "MAP_FROM_ARRAYS",
        (2, 2),
        |t| Some(SqlType::map(element_type(t[0])?, element_type(t[1])?)),
        |a, _| match (a[0].0.items().len(), a[1].0.items().len()) {
            (keys, values) if keys == values => Ok(map_of(elements(a).zip(elements(&a[1..])))),
            (keys, values) => Err(format!("a map cannot have {keys} keys and {values} values")),
        },
    ),
    strict(
        "CARDINALITY",
        (1, 1),
        |t| matches!(t[0], SqlType::Array(_) | SqlType::Map(_)).then_some(SqlType::Int),
        |a, _| Ok((a[0].0.items().len() as i64).into()),
    ),
    strict("ELEMENT", (1, 1), ELEMENT, |a, _| match a[0].0.items() {
        [] => Ok(Value::Null),
        [only] => Ok(only.clone()),
        all => Err(format!("ELEMENT takes an array of at most one element, not {}", all.len())),
    }),
    lenient(
        "ARRAY_CONTAINS",
        (2, 2),
        |t| element_type(t[0]).map(|_| SqlType::Boolean),
        |a, _| unless_null(a, || a[0].0.items().contains(&a[1].0).into()),
    ),
    strict(
        "ARRAY_POSITION",
        (2, 2),
        |t| element_type(t[0]).map(|_| SqlType::Int),
        |a, _| {
            let index = elements(a).position(|element| element == a[1].0);
            Ok(index.map_or(0, |at| at as i64 + 1).into())
        },
    ),
    lenient("ARRAY_APPEND", (2, 2), SAME_ARRAY, |a, _| {
        unless_null(a, || list(elements(a).chain([a[1].0.clone()])))
    }),
    lenient("ARRAY_PREPEND", (2, 2), SAME_ARRAY, |a, _| {
        unless_null(a, || list([a[1].0.clone()].into_iter().chain(elements(a))))
    }),
    lenient("ARRAY_REMOVE", (2, 2), SAME_ARRAY, |a, _| {
        unless_null(a, || list(elements(a).filter(|value| *value != a[1].0)))
    }),
    strict("ARRAY_DISTINCT", (1, 1), SAME_ARRAY, |a, _| Ok(distinct(elements(a)))),
    strict("ARRAY_REVERSE", (1, 1), SAME_ARRAY, |a, _| Ok(list(elements(a).rev()))),
    strict(
        "ARRAY_SORT",
        (1, 3),
        |t| SAME_ARRAY(t).filter(|_| t[1..].iter().all(|ty| *ty == SqlType::Boolean)),
        |a, _| Ok(sort(a)),
    ),
    strict(
        "ARRAY_SLICE",
        (2, 3),
        |t| SAME_ARRAY(t).filter(|_| texts_then_ints(0, &t[1..])),
        |a, _| Ok(slice(a)),
    ),
    strict("ARRAY_MAX", (1, 1), ELEMENT, |a, _| Ok(sorted(a).pop().unwrap_or(Value::Null))),
    strict("ARRAY_MIN", (1, 1), ELEMENT, |a, _| {
        Ok(sorted(a).into_iter().next().unwrap_or(Value::Null))
    }),
    ScalarFunction {
        coerces_args: true,
        ..strict("ARRAY_CONCAT", (1, 99), SAME_ARRAY, |a, _| {
            Ok(list(a.chunks(1).flat_map(elements)))
        })
    },
    ScalarFunction {
        coerces_args: true,
        ..strict("ARRAY_UNION", (2, 2), SAME_ARRAY, |a, _| {
            Ok(distinct(a.chunks(1).flat_map(elements)))
        })
    },
    ScalarFunction {
        coerces_args: true,
        ..strict("ARRAY_EXCEPT", (2, 2), SAME_ARRAY, |a, _| {
            Ok(distinct(elements(a).filter(|value| !a[1].0.items().contains(value))))
        })
    },
    ScalarFunction {
        coerces_args: true,
        ..strict("ARRAY_INTERSECT", (2, 2), SAME_ARRAY, |a, _| {
            Ok(distinct(elements(a).filter(|value| a[1].0.items().contains(value))))
        })
    },
    strict(
        "ARRAY_JOIN",
        (2, 3),
        |t| (element_type(t[0])?.is_text() && texts_then_ints(2, &t[1..])).then_some(STRING),
        |a, _| {
            let for_null = a.get(2).and_then(|(text, _)| text.as_str());
            let parts = a[0].0.items().iter().filter_map(|value| value.as_str().or(for_null));
            text_result(parts.collect::<Vec<_>>().join(string_arg(a, 1)))
        },
    ),
    strict(
        "MAP_KEYS",
        (1, 1),
        |t| entry_types(t[0]).map(|(key, _)| SqlType::array(key)),
        |a, _| Ok(list(entries(&a[0].0).map(|(key, _)| key.clone()))),
    ),
    strict(
        "MAP_VALUES",
        (1, 1),
        |t| entry_types(t[0]).map(|(_, value)| SqlType::array(value)),
        |a, _| Ok(list(entries(&a[0].0).map(|(_, value)| value.clone()))),
    ),
    strict(
        "MAP_ENTRIES",
        (1, 1),
        |t| {
            let (key, value) = entry_types(t[0])?;
            Some(SqlType::array(SqlType::row([("key".into(), key), ("value".into(), value)])))
        },
        |a, _| Ok(a[0].0.clone()),
    ),
    ScalarFunction {
        coerces_args: true,
        ..strict(
            "MAP_UNION",
            (1, 99),
            |t| entry_types(t[0]).and(FIRST_ARG_TYPE(t)),
            |a, _| {
                // As in Flink, the entries of later maps come first.
                let mut seen = std::collections::BTreeSet::new();
                let all = a.chunks(1).rev().flat_map(elements);
                Ok(list(all.filter(|entry| seen.insert(entry.items()[0].clone()))))
            },
        )
    },
    strict(
        "SPLIT",
        (2, 2),
        |t| texts_then_ints(2, t).then(|| SqlType::array(STRING)),
        |a, _| {
            Ok(match (string_arg(a, 0), string_arg(a, 1)) {
                ("", _) => list([]),
                (text, "") => list(text.chars().map(|letter| letter.to_string().into())),
                (text, separator) => list(text.split(separator).map(Value::from)),
            })
        },
    ),
    with_pattern(
        "STR_TO_MAP",
        (1, 3),
        |t| (t.len() != 2 && texts_then_ints(3, t)).then(|| SqlType::map(STRING, STRING)),
        |pattern| {
            let between_pairs = Regex::with_positions(pattern.unwrap_or(","))?;
            let equals = Regex::with_positions("=")?;
            Ok(std::sync::Arc::new(move |a| {
                let key_separator =
                    a.get(2).map(|_| Regex::with_positions(string_arg(a, 2))).transpose()?;
                let mut pairs = between_pairs.split(string_arg(a, 0), usize::MAX)?;
                // Java's `split` drops empty parts at the end.
                while pairs.pop_if(|pair| pair.is_empty()).is_some() {}
                let mut map: Vec<(Value, Value)> = Vec::new();
                for pair in pairs {
                    let parts = key_separator.as_ref().unwrap_or(&equals).split(pair, 2)?;
                    let value = parts.get(1).map_or(Value::Null, |&part| part.into());
                    map.push((parts[0].into(), value));
                }
                // The order is that of a Java `HashMap` with just enough buckets for its load
                // factor of 3/4.
                let buckets = (map.len() * 4).div_ceil(3).next_power_of_two();
                map.cold_sort_by_key(|(key, _)| {
                    let hash = hash_code(key) as u32;
                    (hash ^ hash >> 16) as usize % buckets
                });
                Ok(map_of(map))
            }))
        },
    ),
];
