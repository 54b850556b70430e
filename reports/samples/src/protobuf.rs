//! Protobuf messages, decoded by their descriptor.

use std::collections::BTreeMap;

use prost_reflect::{
    DescriptorPool, DynamicMessage, Kind, MessageDescriptor, ReflectMessage, Value,
};
use stormglass_inputs::decoding::{MessageDecoder, MessageType, SampleValue};

use crate::errors::{Fallible, guarded};

mod editions;

/// Maximum size of a message: four times the default limit of a Kafka broker.
const MAX_MESSAGE_BYTES: usize = 4 << 20;
/// Maximum number of fields in a row, including absent ones.
const MAX_FIELDS: usize = 1 << 20;
/// Maximum nesting of messages, as in the libraries of Protobuf.
const MAX_DEPTH: usize = 100;

pub(crate) fn decoder(ty: MessageType<'_>) -> Result<MessageDecoder, String> {
    let descriptor = guarded(|place| {
        *place = "descriptor".into();
        find_message(&editions::pool(ty.descriptors)?, ty.name)
    })?;
    let reads_defaults = ty.reads_defaults;
    Ok(Box::new(move |bytes: &[u8]| {
        guarded(|place| {
            *place = format!("as `{}`", descriptor.full_name());
            if bytes.len() > MAX_MESSAGE_BYTES {
                return Err(format!("it has more than {} MiB", MAX_MESSAGE_BYTES >> 20).into());
            }
            let message = DynamicMessage::decode(descriptor.clone(), bytes)?;
            Converter { reads_defaults, parents: Vec::new(), fields: 0 }.message(&message)
        })
    }))
}

/// Finds the message whose name shares the longest suffix with a Java class name. Without a class,
/// finds the only message that no other message contains.
fn find_message(pool: &DescriptorPool, class: Option<&str>) -> Fallible<MessageDescriptor> {
    let candidates = pool.all_messages().filter(|message| !message.is_map_entry());
    let candidates =
        Vec::from_iter(candidates.filter(|message| message.package_name() != "google.protobuf"));
    let score = |message: &MessageDescriptor| match class {
        Some(class) => {
            let parts = class.rsplit(['.', '$']).zip(message.full_name().rsplit('.'));
            parts.take_while(|(ours, theirs)| ours == theirs).count()
        }
        None => {
            usize::from(pool.all_messages().filter(|other| other != message).all(|other| {
                other.fields().all(|field| field.kind().as_message() != Some(message))
            }))
        }
    };
    let best = candidates.iter().map(score).max().filter(|score| *score > 0);
    if let [message] =
        Vec::from_iter(candidates.iter().filter(|message| Some(score(message)) == best))[..]
    {
        return Ok(message.clone());
    }
    let names = Vec::from_iter(candidates.iter().map(MessageDescriptor::full_name)).join(", ");
    let given = class.map_or("is not set".into(), |class| format!("is `{class}`"));
    Err(format!("'protobuf.message-class-name' {given}, and must name one of: {names}").into())
}

/// Converts a decoded message to a `SampleValue`, within the limits on fields and nesting.
struct Converter {
    reads_defaults: bool,
    /// The types of the messages around the current value.
    parents: Vec<MessageDescriptor>,
    /// Number of fields so far.
    fields: usize,
}

impl Converter {
    fn message(&mut self, message: &DynamicMessage) -> Fallible<SampleValue> {
        let (descriptor, mut row) = (message.descriptor(), Vec::new());
        self.fields += descriptor.fields().len();
        if self.fields > MAX_FIELDS || self.parents.len() > MAX_DEPTH {
            return Err(format!("it exceeds {MAX_FIELDS} fields or {MAX_DEPTH} levels").into());
        }
        self.parents.push(descriptor.clone());
        for field in descriptor.fields() {
            let kind = field.kind();
            let is_recursive = kind.as_message().is_some_and(|ty| self.parents.contains(ty));
            // Whether an absent field reads as its default value instead of null. A recursive
            // message has no default, because expanding it would never end.
            let has_default = if field.is_list() || field.is_map() {
                self.reads_defaults
            } else {
                !field.supports_presence() || self.reads_defaults && !is_recursive
            };
            let value = if has_default || message.has_field(&field) || editions::is_implicit(&field)
            {
                self.value(&message.get_field(&field), &kind)?
            } else {
                SampleValue::Null
            };
            row.push((field.name().to_string(), value));
        }
        self.parents.pop();
        Ok(SampleValue::Row(row))
    }

    fn value(&mut self, value: &Value, kind: &Kind) -> Fallible<SampleValue> {
        use SampleValue as V;
        Ok(match *value {
            Value::Bool(flag) => V::Bool(flag),
            Value::I32(number) => V::Integer(number.into()),
            Value::I64(number) => V::Integer(number.into()),
            // Java has no unsigned numbers.
            Value::U32(number) => V::Integer(number.cast_signed().into()),
            Value::U64(number) => V::Integer(number.cast_signed().into()),
            Value::F32(number) => V::float(number),
            Value::F64(number) => V::float(number),
            Value::String(ref text) => V::Text(text.clone()),
            Value::Bytes(ref bytes) => V::Bytes(bytes.to_vec()),
            Value::EnumNumber(number) => {
                let constant = kind.as_enum().and_then(|ty| ty.get_value(number));
                V::Enum(
                    number,
                    constant.as_ref().map_or("UNRECOGNIZED", |constant| constant.name()).into(),
                )
            }
            Value::Message(ref message) => self.message(message)?,
            Value::List(ref items) => {
                V::List(items.iter().map(|item| self.value(item, kind)).collect::<Fallible<_>>()?)
            }
            Value::Map(ref entries) => {
                let entry = kind.as_message().ok_or("a map has no type")?;
                let kind = entry.map_entry_value_field().kind();
                // The library returns map entries in random order.
                let entries = BTreeMap::from_iter(entries).into_iter().map(|(key, value)| {
                    Ok((self.value(&key.clone().into(), &kind)?, self.value(value, &kind)?))
                });
                V::Map(entries.collect::<Fallible<_>>()?)
            }
        })
    }
}
