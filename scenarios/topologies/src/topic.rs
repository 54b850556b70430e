//! Text encoding of the records that one topology publishes to a topic and another reads.
//!
//! A record is its values, separated by commas: `home,1767225600000,12,0.5,true`. An empty value is
//! null. A string is enclosed in double quotes if it looks like another type, or contains a comma
//! or a double quote. A double quote inside a string is doubled.
//!
//! ```
//! use stormglass_api::value::Value;
//! use stormglass_topologies::topic;
//!
//! let values = [Value::from("home"), Value::from("12"), Value::Int(12), Value::Null];
//! let text = topic::write(&values);
//! assert_eq!(text, r#"home,"12",12,"#);
//! assert_eq!(topic::read(&text).unwrap(), values);
//! ```

use stormglass_api::component::{ComponentError, Outcome, Record, Spout, SpoutContext};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;

/// Reads the records of a topic, and emits their values as tuples with these fields.
#[derive(Clone, Copy, Debug)]
pub struct TopicSpout(pub &'static [&'static str]);

impl Spout for TopicSpout {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(self.0);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let values = read(&record.text).map_err(|why| ComponentError(why.into()))?;
        if values.len() != self.0.len() {
            let (values, fields) = (values.len(), self.0.join(", "));
            let message = format!("the record has {values} values, but the fields are {fields}");
            return Err(ComponentError(message));
        }
        out.emit(&values);
        Ok(())
    }
}

/// Encodes values as the text of a record.
pub fn write(values: &[Value]) -> String {
    let mut text = String::new();
    for (index, value) in values.iter().enumerate() {
        text += if index == 0 { "" } else { "," };
        match value {
            Value::Null => {}
            Value::Str(string) => match parse_unquoted(string) {
                Value::Str(_) if !string.contains([',', '"']) => text += string,
                _ => text += &format!("\"{}\"", string.replace('"', "\"\"")),
            },
            Value::Bytes(_) | Value::List(_) => {
                let mut bytes = Vec::new();
                value.encode(&mut bytes);
                text += "0x";
                bytes.iter().for_each(|byte| text += &format!("{byte:02x}"));
            }
            number => text += &number.to_string(),
        }
    }
    text
}

/// Decodes the text of a record.
///
/// # Errors
/// If a double quote is missing or misplaced.
pub fn read(text: &str) -> Result<Vec<Value>, &'static str> {
    let (mut values, mut rest) = (Vec::new(), text);
    loop {
        let value;
        (value, rest) = match rest.strip_prefix('"') {
            Some(quoted) => unquote(quoted).ok_or("a double quote is missing")?,
            None => {
                let (value, rest) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
                (parse_unquoted(value), rest)
            }
        };
        values.push(value);
        match rest.strip_prefix(',') {
            Some(next) => rest = next,
            None if rest.is_empty() => return Ok(values),
            None => return Err("a comma is missing after a double quote"),
        }
    }
}

/// Parses a quoted string after its opening quote. Returns the string and the text after the
/// closing quote.
fn unquote(mut rest: &str) -> Option<(Value, &str)> {
    let mut string = String::new();
    loop {
        let (part, after) = rest.split_once('"')?;
        string += part;
        match after.strip_prefix('"') {
            Some(more) => (string, rest) = (string + "\"", more),
            None => return Some((string.into(), after)),
        }
    }
}

/// Parses a value without quotes. Text that is of no other type is a string.
fn parse_unquoted(text: &str) -> Value {
    let number = || text.parse().map(Value::Int).or_else(|_| text.parse().map(Value::Float));
    match text {
        "" => Value::Null,
        "true" | "false" => Value::Bool(text == "true"),
        _ => number().ok().or_else(|| parse_hex(text)).unwrap_or_else(|| text.into()),
    }
}

/// Decodes a byte string or list from `0x` and its encoding in hexadecimal.
fn parse_hex(text: &str) -> Option<Value> {
    let digits = text.strip_prefix("0x")?.as_bytes().chunks(2);
    let byte = |pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    let bytes: Vec<u8> = digits.map(byte).collect::<Option<_>>()?;
    Value::decode(&mut bytes.as_slice())
}
