//! JSON in which the order of some keys counts.

use std::path::Path;
use std::{fmt, fs};

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value, json};

/// Objects under these keys become lists of pairs: tables end in their order, and the values of a
/// row are in that of its columns.
const LISTED: [&str; 2] = ["tables", "schema"];

/// A value; if it is an object, with its keys in order.
struct Ordered(Value, Vec<String>);

/// Reads a file.
pub(crate) fn read(path: &Path) -> Value {
    let text = fs::read_to_string(path).expect("the file can be read");
    let read = serde_json::from_str::<Ordered>(&text);
    read.unwrap_or_else(|error| panic!("{}: {error}", path.display())).0
}

struct Reader;

impl<'de> Deserialize<'de> for Ordered {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Reader)
    }
}

impl<'de> Visitor<'de> for Reader {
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
        let mut all = Vec::new();
        while let Some(Ordered(value, _)) = list.next_element()? {
            all.push(value);
        }
        Ok(Ordered(all.into(), Vec::new()))
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Ordered, A::Error> {
        let (mut all, mut order) = (Map::new(), Vec::new());
        while let Some((key, Ordered(value, keys))) = map.next_entry::<String, Ordered>()? {
            let value = match LISTED.contains(&key.as_str()) && value.is_object() {
                true => keys.iter().map(|name| json!([name, value[name]])).collect(),
                false => value,
            };
            order.push(key.clone());
            all.insert(key, value);
        }
        Ok(Ordered(all.into(), order))
    }
}
