//! The schema of a serde type, found by watching what its `Deserialize` asks for.
//!
//! `schemars` cannot describe a type that derives only serde's traits.

use std::fmt;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, Expected, IntoDeserializer, Visitor};
use serde::{Serialize, forward_to_deserialize_any};
use serde_json::Value as Json;
use stormglass_sim::settings::{
    KeySchema, Schema, SettingsTree, SettingsValue, TreeEntry, TreeNode,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Rate, Share, Size, Text};

/// Maximum nesting of tables and lists that is described.
const MAX_DEPTH: usize = 6;

/// Returns the keys and types of `S`, and for its top-level keys the defaults.
pub(crate) fn schema<S: Serialize + DeserializeOwned>() -> Schema {
    let mut schema = describe::<S>(&[]);
    if let Schema::Table(_, keys) = &mut schema {
        add_defaults::<S>(keys);
    }
    schema
}

fn describe<S: DeserializeOwned>(path: &[&'static str]) -> Schema {
    let inner = |key| describe::<S>(&[path, &[key]].concat());
    match S::deserialize(Probe(path)) {
        _ if path.len() > MAX_DEPTH => Schema::Unknown,
        Ok(_) => Schema::Unknown,
        Err(Request::Value(schema)) => schema,
        Err(Request::List) => Schema::List(Box::new(inner(""))),
        Err(Request::Map) => Schema::Map(&[], Box::new(inner(""))),
        Err(Request::Struct(keys)) => Schema::Table(
            "",
            keys.iter().map(|key| KeySchema::table(key, "", inner(key))).collect(),
        ),
    }
}

/// Reads a table with an example for each key that turns out to be required. The other keys of the
/// result have their defaults. Stops if `S` rejects an example.
fn add_defaults<S: Serialize + DeserializeOwned>(keys: &mut [KeySchema]) {
    let mut entries = Vec::new();
    let settings = loop {
        let message = match super::read::<S>(&TreeNode::table(entries.clone())) {
            Ok(settings) => break settings,
            Err(error) => error.message,
        };
        let missing = |key| <super::Error as de::Error>::missing_field(key).0.message;
        let key = keys.iter_mut().find(|key| !key.required && missing(key.key) == message);
        let Some(key) = key else { return };
        key.required = true;
        entries.push(TreeEntry::new(key.key, example(&key.schema)));
    };
    let defaults = serde_json::to_value(settings).unwrap_or_default();
    for key in keys.iter_mut().filter(|key| !key.required) {
        key.default = to_node(&defaults[key.key]);
    }
}

fn example(schema: &Schema) -> TreeNode {
    match schema {
        Schema::Flag => false.write(),
        Schema::Whole(_) | Schema::Real => 1.into(),
        Schema::Text(_, example) => (*example).into(),
        Schema::Either(schemas) => example(&schemas[0]),
        Schema::Names([name, ..]) => (*name).into(),
        Schema::List(_) => SettingsTree::List(Vec::new()).into(),
        _ => TreeNode::blank(),
    }
}

/// Converts a default; `None` for those that schemas omit: tables and absent values.
fn to_node(value: &Json) -> Option<TreeNode> {
    let tree = match value {
        Json::Null | Json::Object(_) => return None,
        Json::Array(list) if list.is_empty() => return None,
        Json::Array(list) => SettingsTree::List(list.iter().map(to_node).collect::<Option<_>>()?),
        Json::Bool(flag) => SettingsTree::Flag(*flag),
        Json::String(text) => SettingsTree::Text(text.clone()),
        Json::Number(number) => match number.as_i128() {
            Some(number) => SettingsTree::Whole(number),
            None => SettingsTree::Real(number.as_f64()?),
        },
    };
    Some(tree.into())
}

/// Deserializer that follows a path of keys, in which `""` is an element of a list or map, and
/// fails there with the [`Request`] that it receives.
#[derive(Clone, Copy)]
struct Probe<'a>(&'a [&'static str]);

#[derive(Debug)]
enum Request {
    Value(Schema),
    List,
    Map,
    Struct(&'static [&'static str]),
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the type was probed for its schema")
    }
}

impl std::error::Error for Request {}

impl de::Error for Request {
    fn custom<T: fmt::Display>(_: T) -> Request {
        Request::Value(Schema::Unknown)
    }
}

impl Probe<'_> {
    fn table<'de, V: Visitor<'de>>(self, end: Request, visitor: V) -> Result<V::Value, Request> {
        let [key, rest @ ..] = self.0 else { return Err(end) };
        visitor.visit_map(MapDeserializer::new([(*key, Probe(rest))].into_iter()))
    }
}

impl IntoDeserializer<'_, Request> for Probe<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! values {
    ($($($method:ident)+ => $schema:expr,)+) => {$($(
        fn $method<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Request> {
            Err(Request::Value($schema))
        }
    )+)+};
}

impl<'de> de::Deserializer<'de> for Probe<'_> {
    type Error = Request;

    values! {
        deserialize_any => Schema::Unknown,
        deserialize_bool => Schema::Flag,
        deserialize_u8 => Schema::Whole(u8::MAX.into()),
        deserialize_u16 => Schema::Whole(u16::MAX.into()),
        deserialize_u32 => Schema::Whole(u32::MAX.into()),
        deserialize_u64 => Schema::Whole(u64::MAX),
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 => Schema::Real,
        deserialize_f32 deserialize_f64 => Schema::Real,
        deserialize_string => String::new().schema(),
    }
    forward_to_deserialize_any! {
        i128 u128 char bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any
    }

    /// Recognises quantities by what their visitors expect.
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Request> {
        fn quantity<T: Text>(expected: &str) -> Option<Schema> {
            (expected == format!("{} such as \"{}\"", T::WHAT, T::EXAMPLE))
                .then(|| T::blank().schema())
        }
        let expected = (&visitor as &dyn Expected).to_string();
        let quantities: [fn(&str) -> Option<Schema>; 5] = [
            quantity::<Span>,
            quantity::<Size>,
            quantity::<Rate>,
            quantity::<Bandwidth>,
            quantity::<Share>,
        ];
        let schema = quantities.iter().find_map(|quantity| quantity(&expected));
        Err(Request::Value(schema.unwrap_or_else(|| String::new().schema())))
    }
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Request> {
        visitor.visit_some(self)
    }
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, Request> {
        visitor.visit_newtype_struct(self)
    }
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Request> {
        let [_, rest @ ..] = self.0 else { return Err(Request::List) };
        visitor.visit_seq(SeqDeserializer::new([Probe(rest)].into_iter()))
    }
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Request> {
        self.table(Request::Map, visitor)
    }
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        keys: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Request> {
        self.table(Request::Struct(keys), visitor)
    }
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        names: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, Request> {
        let table = Schema::Map(names, Box::new(Schema::Unknown));
        Err(Request::Value(Schema::Either(vec![Schema::Names(names), table])))
    }
}
