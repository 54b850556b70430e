//! JSON reader that preserves the key order of selected objects.

use std::path::Path;
use std::{fmt, fs};

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value, json};

/// Keys whose objects become lists of pairs, because order matters: tables end in the order listed,
/// and row values follow the column order.
const ORDERED_KEYS: [&str; 2] = ["tables", "schema"];

/// A value and, if it is an object, its keys in source order.
struct Ordered(Value, Vec<String>);

pub(crate) fn read(path: &Path) -> Value {
    let text = fs::read_to_string(path).expect("the file can be read");
    let read = serde_json::from_str::<Ordered>(&text);
    read.unwrap_or_else(|error| panic!("{}: {error}", path.display())).0
}

struct OrderedVisitor;

impl<'de> Deserialize<'de> for Ordered {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OrderedVisitor)
    }
}

impl<'de> Visitor<'de> for OrderedVisitor {
    type Value = Ordered;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }
    fn visit_unit<E>(self) -> Result<Ordered, E> {
        Ok(Ordered(Value::Null, Vec::new()))
    }
    fn visit_bool<E>(self, value: bool) -> Result<Ordered, E> {
        Ok(Ordered(value.into(), Vec::new()))
    }
    fn visit_i64<E>(self, value: i64) -> Result<Ordered, E> {
        Ok(Ordered(value.into(), Vec::new()))
    }
    fn visit_u64<E>(self, value: u64) -> Result<Ordered, E> {
        Ok(Ordered(value.into(), Vec::new()))
    }
    fn visit_f64<E>(self, value: f64) -> Result<Ordered, E> {
        Ok(Ordered(value.into(), Vec::new()))
    }
    fn visit_str<E>(self, value: &str) -> Result<Ordered, E> {
        Ok(Ordered(value.into(), Vec::new()))
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Ordered, A::Error> {
        let mut items = Vec::new();
        while let Some(Ordered(value, _)) = list.next_element()? {
            items.push(value);
        }
        Ok(Ordered(items.into(), Vec::new()))
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Ordered, A::Error> {
        let (mut object, mut order) = (Map::new(), Vec::new());
        while let Some((key, Ordered(value, keys))) = map.next_entry::<String, Ordered>()? {
            let value = match ORDERED_KEYS.contains(&key.as_str()) && value.is_object() {
                true => keys.iter().map(|name| json!([name, value[name]])).collect(),
                false => value,
            };
            order.push(key.clone());
            object.insert(key, value);
        }
        Ok(Ordered(object.into(), order))
    }
}
