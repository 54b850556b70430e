//! The bolt `shape`, which turns events into edge cases for the next operator.
//!
//! The `drawn!` tables list the values from which the job generator chooses at random. The module
//! `draws` explains their rows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_api::operators::basic::Transform;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::{Value, fingerprint};

use super::draws::{DrawnOption, drawn};
use super::records::event;

pub(super) const KEYS: DrawnOption = drawn! { "keys of an operator":
    "as they are", 12, [] => "";
    "of any type", 2, [Shaped] => "", "shape.keys = 'any-type'";
    "many", 1, [Shaped] => "", "shape.keys = 'many'";
    "of two fields", 2, [Shaped] => "composite-key = true";
};

pub(super) const NUMBERS: DrawnOption = drawn! { "numbers":
    "integers", 8, [] => "";
    "floats", 2, [Shaped, AnyType] => "", "shape.values = 'floats'";
    "limits of integers", 1, [Shaped, AnyType] => "", "shape.values = 'integer-limits'";
    "limits of floats", 1, [Shaped, AnyType] => "", "shape.values = 'float-limits'";
};

pub(super) const ROWS: DrawnOption = drawn! { "rows of an operator":
    "as they are", 5, [] => "columns = 'one'";
    "with two columns", 1, [Shaped] => "columns = 'two'", "shape.values = 'few'";
    "with only a key", 1, [AnyType] => "columns = 'none'";
};

pub(super) const TABLE_ROWS: DrawnOption = drawn! { "rows of a table":
    "as they are", 2, [] => "";
    "often deleted", 3, [Shaped] => "", "shape.values = 'few'";
    "partly null", 2, [Shaped] => "columns = 'two'", "shape.values = 'few'";
    "with only a key", 1, [AnyType] => "columns = 'none'";
};

pub(super) const CHANGES: DrawnOption = drawn! { "rows of a retract stream":
    "in any order", 1, [Shaped] => "columns = '<<one|one|two>>'", "shape.values = 'few'";
};

/// The fields that `shape` emits. `part` is 1, 2 or 3. `other` is 1 or null. `change` is any kind
/// of change.
const FIELDS: [&str; 6] = ["part", "time", "change", "other", "value", "key"];

/// Values whose sum cancels out, with rounding ties that only the smallest value breaks.
const FLOATS: [f64; 8] =
    [0.1, -0.3, 1.0, 1.0, 1e-30, (1_u64 << 53) as f64, -((1_u64 << 53) as f64), -2.5];
const FLOAT_LIMITS: [f64; 9] = [
    5e-324,
    -1e-310,
    f64::MIN_POSITIVE,
    -0.0,
    f64::MAX,
    f64::MIN,
    f64::INFINITY,
    f64::NEG_INFINITY,
    f64::NAN,
];
const INTEGER_LIMITS: [i64; 8] = [i64::MAX, i64::MIN, i64::MAX, i64::MIN, 1, -1, 1 << 31, 1 << 32];

/// Options of the operator "shape".
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct ShapeOptions {
    /// The keys that it emits.
    keys: KeyShape,
    /// The values that it emits. With "few" they repeat, and a quarter are null.
    values: ValueShape,
    /// Whether it emits its fields in the opposite order.
    reversed: bool,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum KeyShape {
    #[default]
    Same,
    AnyType,
    Many,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum ValueShape {
    #[default]
    Same,
    Few,
    Floats,
    IntegerLimits,
    FloatLimits,
}

impl ShapeOptions {
    pub(super) fn bolt(self) -> Transform {
        Transform::map(&self.in_order(FIELDS), move |tuple| self.in_order(self.row(tuple)).into())
    }

    fn in_order<T>(self, mut fields: [T; 6]) -> [T; 6] {
        if self.reversed {
            fields.reverse();
        }
        fields
    }

    fn row(self, tuple: &Tuple<'_>) -> [Value; 6] {
        let hash = fingerprint(tuple.values);
        let part = Value::Int(1 + (hash % 3) as i64);
        let change = ["+I", "-U", "+U", "-D"][(hash / 3 % 4) as usize];
        let other = if (hash / 12).is_multiple_of(2) { Value::Null } else { Value::Int(1) };
        [part, field(tuple, "time"), change.into(), other, self.value(tuple), self.key(tuple)]
    }

    /// Returns the key to emit. Events with equal keys that are close in time mostly still get
    /// equal keys, so that they meet in windows and joins.
    fn key(self, tuple: &Tuple<'_>) -> Value {
        let [key, _, time] = event(tuple);
        match self.keys {
            KeyShape::Same => field(tuple, "key"),
            KeyShape::AnyType => any_key(key, time / 400),
            KeyShape::Many => Value::Int((time / 200 * 3 + key % 3) % 80),
        }
    }

    /// Returns the value to emit. The last decimal digit of the input's value selects the edge
    /// case.
    fn value(self, tuple: &Tuple<'_>) -> Value {
        let value = field(tuple, "value");
        let Some(digit) = value.as_int().map(|number| number.rem_euclid(10) as usize) else {
            return value;
        };
        match self.values {
            ValueShape::Same => value,
            ValueShape::Few if digit % 4 == 1 => Value::Null,
            ValueShape::Few => Value::Int(digit as i64 % 4),
            ValueShape::Floats => FLOATS.get(digit).copied().map_or(value, Value::Float),
            ValueShape::FloatLimits => FLOAT_LIMITS.get(digit).copied().map_or(value, Value::Float),
            ValueShape::IntegerLimits => {
                INTEGER_LIMITS.get(digit).copied().map_or(value, Value::Int)
            }
        }
    }
}

pub(super) fn field(tuple: &Tuple<'_>, name: &str) -> Value {
    tuple.get(name).cloned().unwrap_or(Value::Null)
}

/// Returns a key of the type that `selector` picks. "Aa" and "BB" have the same hash code in Java.
fn any_key(key: i64, selector: i64) -> Value {
    match selector.rem_euclid(8) {
        0 => Value::Null,
        1 => (key > 0).into(),
        2 => Value::Float(key as f64),
        3 => ["Aa", "BB", ""][key.rem_euclid(3) as usize].into(),
        4 => key.to_string().repeat(40).into(),
        5 => Value::Bytes(key.to_le_bytes()[..].into()),
        6 => Value::List(vec![key.into(); key.rem_euclid(3) as usize * 8].into()),
        _ => (key << 30).into(),
    }
}
