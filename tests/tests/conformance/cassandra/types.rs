//! CQL types and values, with conversions from literals, to and from bytes, and to JSON.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde_json::{Value, json};
use stormglass_api::codec::{Encode, Sink};

use super::{Refused, refuse};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Type {
    /// Integer with this width in bytes.
    Int(usize),
    Counter,
    Double,
    Boolean,
    Text,
    List(Box<Type>),
    Set(Box<Type>),
    Map(Box<Type>, Box<Type>),
    /// A collection that is written as a whole.
    Frozen(Box<Type>),
}

/// An untyped literal as written in a statement.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Literal {
    Null,
    Number(String),
    Text(String),
    Boolean(bool),
    List(Vec<Literal>),
    /// `{1, 2}`, or `{}`, which may also be an empty map.
    Set(Vec<Literal>),
    Map(Vec<(Literal, Literal)>),
    Tuple(Vec<Literal>),
}

/// A typed value. Values sort in the order of their CQL type.
#[derive(Clone, Debug)]
pub(super) enum Datum {
    Int(i64),
    Double(f64),
    Boolean(bool),
    Text(String),
    Collection(Vec<Datum>),
    /// Sentinel that sorts after all other values.
    Max,
}

impl Encode for Datum {
    fn put(&self, to: &mut impl Sink) {
        format!("{self:?}").put(to);
    }
}

impl Ord for Datum {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Datum::Int(a), Datum::Int(b)) => a.cmp(b),
            (Datum::Double(a), Datum::Double(b)) => a.total_cmp(b),
            (Datum::Boolean(a), Datum::Boolean(b)) => a.cmp(b),
            (Datum::Text(a), Datum::Text(b)) => a.cmp(b),
            (Datum::Collection(a), Datum::Collection(b)) => a.cmp(b),
            (a, b) => a.rank().cmp(&b.rank()),
        }
    }
}

impl Datum {
    /// Returns the sort order of the variant. No column mixes types.
    const fn rank(&self) -> u8 {
        match self {
            Datum::Int(_) => 0,
            Datum::Double(_) => 1,
            Datum::Boolean(_) => 2,
            Datum::Text(_) => 3,
            Datum::Collection(_) => 4,
            Datum::Max => 5,
        }
    }
}

impl PartialOrd for Datum {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Datum {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Datum {}

impl Type {
    /// Looks up a type without type arguments by name.
    pub(super) fn from_name(name: &str) -> Result<Type, Refused> {
        Ok(match name {
            "int" => Type::Int(4),
            "bigint" => Type::Int(8),
            "smallint" => Type::Int(2),
            "tinyint" => Type::Int(1),
            "counter" => Type::Counter,
            "double" => Type::Double,
            "boolean" => Type::Boolean,
            "text" | "varchar" | "ascii" => Type::Text,
            _ => return refuse(format!("unknown type {name}")),
        })
    }

    /// Whether this is a non-frozen collection, whose elements are written individually.
    pub(super) const fn is_collection(&self) -> bool {
        matches!(self, Type::List(_) | Type::Set(_) | Type::Map(..))
    }

    /// Converts a literal to a value of this type. Returns `None` for null.
    pub(super) fn value(&self, literal: &Literal) -> Result<Option<Datum>, Refused> {
        let convert_all = |element_type: &Type, all: &[Literal]| -> Result<Vec<Datum>, Refused> {
            let non_null = |literal| match element_type.value(literal)? {
                Some(value) => Ok(value),
                None => refuse("null is no element of a collection"),
            };
            all.iter().map(non_null).collect()
        };
        Ok(Some(match (self, literal) {
            (_, Literal::Null) => return Ok(None),
            (Type::Int(_) | Type::Counter, Literal::Number(text)) => {
                let bits = if let Type::Int(bytes) = self { 8 * bytes } else { 64 };
                let number = text.parse::<i64>().ok();
                let fits = |n: &i64| bits == 64 || (-1 << (bits - 1)..1 << (bits - 1)).contains(n);
                match number.filter(fits) {
                    Some(number) => Datum::Int(number),
                    None => return refuse(format!("{text} does not fit into {self:?}")),
                }
            }
            (Type::Double, Literal::Number(text)) => {
                Datum::Double(text.parse().map_err(|_| Refused(format!("{text} is no number")))?)
            }
            (Type::Boolean, Literal::Boolean(value)) => Datum::Boolean(*value),
            (Type::Text, Literal::Text(text)) => Datum::Text(text.clone()),
            (Type::Frozen(inner), literal) => return inner.value(literal),
            (Type::List(inner), Literal::List(elements)) => {
                Datum::Collection(convert_all(inner, elements)?)
            }
            (Type::Set(inner), Literal::Set(elements)) => {
                let mut elements = convert_all(inner, elements)?;
                elements.sort();
                elements.dedup();
                Datum::Collection(elements)
            }
            (Type::Map(..), Literal::Set(none)) if none.is_empty() => Datum::Collection(Vec::new()),
            (Type::Map(key, value), Literal::Map(entries)) => {
                let mut map = BTreeMap::new();
                for (k, v) in entries {
                    let entry = (
                        convert_all(key, std::slice::from_ref(k))?.remove(0),
                        convert_all(value, std::slice::from_ref(v))?,
                    );
                    map.insert(entry.0, entry.1);
                }
                let entry = |(key, mut value): (Datum, Vec<Datum>)| {
                    value.insert(0, key);
                    Datum::Collection(value)
                };
                Datum::Collection(map.into_iter().map(entry).collect())
            }
            _ => return refuse(format!("{literal:?} is no {self:?}")),
        }))
    }

    pub(super) fn encode(&self, value: &Datum) -> Vec<u8> {
        match (self, value) {
            (Type::Int(bytes), Datum::Int(number)) => number.to_be_bytes()[8 - bytes..].to_vec(),
            (_, Datum::Int(number)) => number.to_be_bytes().to_vec(),
            (_, Datum::Double(number)) => number.to_be_bytes().to_vec(),
            (_, Datum::Boolean(value)) => vec![u8::from(*value)],
            (_, Datum::Text(text)) => text.as_bytes().to_vec(),
            (Type::Frozen(inner), value) => inner.encode(value),
            (_, Datum::Collection(elements)) => {
                let mut bytes = (elements.len() as u32).to_be_bytes().to_vec();
                let mut put = |inner: &Type, value: &Datum| {
                    let element = inner.encode(value);
                    bytes.extend((element.len() as u32).to_be_bytes());
                    bytes.extend(element);
                };
                for element in elements {
                    match (self, element) {
                        (Type::Map(key, inner), Datum::Collection(entry)) => {
                            put(key, &entry[0]);
                            put(inner, &entry[1]);
                        }
                        (Type::List(inner) | Type::Set(inner), element) => put(inner, element),
                        _ => {}
                    }
                }
                bytes
            }
            (_, Datum::Max) => Vec::new(),
        }
    }

    /// Decodes bytes produced by [`Type::encode`].
    pub(super) fn decode(&self, bytes: &[u8]) -> Datum {
        match self {
            Type::Int(_) | Type::Counter => {
                let sign = bytes.first().map_or(0, |first| (*first as i8 >> 7) as u8);
                let mut extended = [sign; 8];
                extended[8 - bytes.len()..].copy_from_slice(bytes);
                Datum::Int(i64::from_be_bytes(extended))
            }
            Type::Double => Datum::Double(f64::from_be_bytes(bytes.try_into().unwrap_or_default())),
            Type::Boolean => Datum::Boolean(bytes == [1]),
            Type::Text => Datum::Text(String::from_utf8_lossy(bytes).into_owned()),
            Type::Frozen(inner) => inner.decode(bytes),
            Type::List(inner) | Type::Set(inner) => Datum::Collection(
                split_elements(bytes).iter().map(|part| inner.decode(part)).collect(),
            ),
            Type::Map(key, inner) => {
                let parts = split_elements(bytes);
                let entry = |entry: &[&[u8]]| {
                    Datum::Collection(vec![key.decode(entry[0]), inner.decode(entry[1])])
                };
                Datum::Collection(parts.as_chunks::<2>().0.iter().map(|pair| entry(pair)).collect())
            }
        }
    }

    /// Formats a value as the recorder does. A missing collection is written as an empty one.
    pub(super) fn json(&self, value: Option<&Datum>) -> Value {
        match (self, value) {
            (Type::Frozen(inner), value) => inner.json(value),
            (Type::Map(key, inner), value) => {
                let Some(Datum::Collection(entries)) = value else { return json!({}) };
                let entry = |entry: &Datum| {
                    let Datum::Collection(entry) = entry else {
                        return (String::new(), Value::Null);
                    };
                    let key = key.json(Some(&entry[0]));
                    let key = key.as_str().map_or_else(|| key.to_string(), str::to_string);
                    (key, inner.json(Some(&entry[1])))
                };
                Value::Object(entries.iter().map(entry).collect())
            }
            (Type::List(inner) | Type::Set(inner), value) => {
                let Some(Datum::Collection(elements)) = value else { return json!([]) };
                elements.iter().map(|element| inner.json(Some(element))).collect()
            }
            (_, Some(Datum::Int(number))) => json!(number),
            (_, Some(Datum::Double(number))) => json!(number),
            (_, Some(Datum::Boolean(value))) => json!(value),
            (_, Some(Datum::Text(text))) => json!(text),
            (_, Some(Datum::Collection(_) | Datum::Max) | None) => Value::Null,
        }
    }
}

/// Splits an encoded collection into its length-prefixed elements.
fn split_elements(bytes: &[u8]) -> Vec<&[u8]> {
    let (mut parts, mut rest) = (Vec::new(), bytes.get(4..).unwrap_or_default());
    while let Some((len, more)) = rest.split_first_chunk::<4>() {
        let (part, more) = more.split_at(u32::from_be_bytes(*len) as usize);
        parts.push(part);
        rest = more;
    }
    parts
}

/// Returns the token of a partition key: the first 64 bits of the 128-bit MurmurHash3, in
/// Cassandra's variant, which sign-extends the tail bytes.
pub(super) fn token(key: &[u8]) -> i64 {
    const C1: u64 = 0x87c3_7b91_1142_53d5;
    const C2: u64 = 0x4cf5_ad43_2745_937f;
    let mix_k1 = |k: u64| k.wrapping_mul(C1).rotate_left(31).wrapping_mul(C2);
    let mix_k2 = |k: u64| k.wrapping_mul(C2).rotate_left(33).wrapping_mul(C1);
    let (mut h1, mut h2) = (0_u64, 0_u64);
    let (blocks, tail) = key.as_chunks::<16>();
    for block in blocks {
        let half = |at: usize| u64::from_le_bytes(block[at..at + 8].try_into().unwrap_or_default());
        h1 = (h1 ^ mix_k1(half(0))).rotate_left(27).wrapping_add(h2);
        h1 = h1.wrapping_mul(5).wrapping_add(0x52dc_e729);
        h2 = (h2 ^ mix_k2(half(8))).rotate_left(31).wrapping_add(h1);
        h2 = h2.wrapping_mul(5).wrapping_add(0x3849_5ab5);
    }
    let half = |bytes: &[u8]| {
        let signed = |(at, byte): (usize, &u8)| (*byte as i8 as i64 as u64) << (8 * at);
        bytes.iter().enumerate().map(signed).fold(0, |all, byte| all ^ byte)
    };
    let (low, high) = tail.split_at(tail.len().min(8));
    h2 ^= mix_k2(half(high));
    h1 ^= mix_k1(half(low));
    h1 ^= key.len() as u64;
    h2 ^= key.len() as u64;
    h1 = h1.wrapping_add(h2);
    h2 = h2.wrapping_add(h1);
    let mix = |k: u64| {
        let k = (k ^ (k >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
        let k = (k ^ (k >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
        k ^ (k >> 33)
    };
    let token = mix(h1).wrapping_add(mix(h2)) as i64;
    if token == i64::MIN { i64::MAX } else { token }
}
