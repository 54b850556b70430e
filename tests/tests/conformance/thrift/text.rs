//! Parser for the value notation of the recorded cases: `struct {1: i64 = 7, 3: list<bool> = 16
//! times true}`.

use stormglass_engine::wire::thrift::ThriftType;

use super::tree::Tree;

/// A type together with its element type, or its key and value types.
#[derive(Clone)]
struct Type {
    kind: ThriftType,
    is_text: bool,
    inner: Vec<Type>,
}

/// Parser that holds the remaining input.
pub(crate) struct ValueParser<'a>(&'a str);

impl<'a> ValueParser<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        ValueParser(text)
    }

    fn eat(&mut self, word: &str) -> bool {
        let rest = self.0.trim_start().strip_prefix(word);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn expect(&mut self, word: &str) -> Result<(), String> {
        if self.eat(word) { Ok(()) } else { Err(format!("`{word}` is missing at `{}`", self.0)) }
    }

    /// Consumes and returns the text before the first of these characters.
    fn until(&mut self, ends: &[char]) -> &'a str {
        let text = self.0.trim_start();
        let (word, rest) = text.split_at(text.find(ends).unwrap_or(text.len()));
        self.0 = rest;
        word.trim_end()
    }

    fn number<T: std::str::FromStr>(&mut self) -> Result<T, String> {
        let word = self.until(&[',', '}', ']', ':', ' ']);
        word.parse().map_err(|_| format!("`{word}` is no such number"))
    }

    /// Parses the fields of a struct.
    pub(crate) fn structure(&mut self) -> Result<Vec<(i16, Tree)>, String> {
        self.eat("struct");
        self.expect("{")?;
        let mut fields = Vec::new();
        while !self.eat("}") {
            let number = self.number()?;
            self.expect(":")?;
            let field_type = self.kind()?;
            if field_type.kind != ThriftType::Struct
                && !self.0.trim_start().starts_with("of no bytes")
            {
                self.expect("=")?;
            } else {
                self.eat("=");
            }
            fields.push((number, self.value(&field_type)?));
            self.eat(",");
        }
        Ok(fields)
    }

    fn kind(&mut self) -> Result<Type, String> {
        let name = self.until(&['<', '>', ' ', ',', '=', '{']);
        let (kind, inner) = match name {
            "bool" => (ThriftType::Bool, 0),
            "i8" | "byte" => (ThriftType::I8, 0),
            "i16" => (ThriftType::I16, 0),
            "i32" => (ThriftType::I32, 0),
            "i64" => (ThriftType::I64, 0),
            "double" => (ThriftType::Double, 0),
            "string" | "binary" => (ThriftType::Binary, 0),
            "uuid" => (ThriftType::Uuid, 0),
            "list" => (ThriftType::List, 1),
            "set" => (ThriftType::Set, 1),
            "map" => (ThriftType::Map, 2),
            "struct" => (ThriftType::Struct, 0),
            other => return Err(format!("the type `{other}` is not known")),
        };
        let mut parsed = Type { kind, is_text: name == "string", inner: Vec::new() };
        for at in 0..inner {
            self.expect(if at == 0 { "<" } else { "," })?;
            parsed.inner.push(self.kind()?);
        }
        if inner > 0 {
            self.expect(">")?;
        }
        Ok(parsed)
    }

    fn value(&mut self, value_type: &Type) -> Result<Tree, String> {
        Ok(match value_type.kind {
            ThriftType::Bool => Tree::Bool(self.number()?),
            ThriftType::I8 => Tree::I8(self.number()?),
            ThriftType::I16 => Tree::I16(self.number()?),
            ThriftType::I32 => Tree::I32(self.number()?),
            ThriftType::I64 => Tree::I64(self.number()?),
            ThriftType::Double => Tree::Double(self.number()?),
            ThriftType::Binary if self.eat("of no bytes") => Tree::Binary(Vec::new()),
            ThriftType::Binary if value_type.is_text => Tree::Binary(self.string()?.into_bytes()),
            ThriftType::Binary => Tree::Binary(self.bytes()?),
            ThriftType::Uuid => {
                let uuid = self.bytes()?.try_into();
                Tree::Uuid(uuid.map_err(|_| "a UUID has 16 bytes".to_string())?)
            }
            ThriftType::List => {
                Tree::List(value_type.inner[0].kind, self.items(&value_type.inner[0])?)
            }
            ThriftType::Set => {
                Tree::set(value_type.inner[0].kind, self.items(&value_type.inner[0])?)
            }
            ThriftType::Map => {
                self.expect("{")?;
                let mut entries = Vec::new();
                while !self.eat("}") {
                    let key = self.value(&value_type.inner[0])?;
                    self.expect(":")?;
                    entries.push((key, self.value(&value_type.inner[1])?));
                    self.eat(",");
                }
                Tree::map([value_type.inner[0].kind, value_type.inner[1].kind], entries)
            }
            ThriftType::Struct => Tree::Struct(self.structure()?),
        })
    }

    /// Parses `[1, 2]`, `{1, 2}` or `16 times 1`.
    fn items(&mut self, item_type: &Type) -> Result<Vec<Tree>, String> {
        let mut items = Vec::new();
        if !self.eat("[") && !self.eat("{") {
            let times = self.number()?;
            self.expect("times")?;
            return Ok(vec![self.value(item_type)?; times]);
        }
        while !self.eat("]") && !self.eat("}") {
            items.push(self.value(item_type)?);
            self.eat(",");
        }
        Ok(items)
    }

    /// Parses a JSON string.
    fn string(&mut self) -> Result<String, String> {
        let text = self.0.trim_start();
        let mut values = serde_json::Deserializer::from_str(text).into_iter();
        let string = values.next().and_then(Result::ok).ok_or(format!("no string at `{text}`"))?;
        self.0 = &text[values.byte_offset()..];
        Ok(string)
    }

    /// Parses hexadecimal bytes such as `00 ff`.
    fn bytes(&mut self) -> Result<Vec<u8>, String> {
        let digits = self.until(&[',', '}', ']', ':']).replace([' ', '-'], "");
        let byte = |at| digits.get(at..at + 2).and_then(|byte| u8::from_str_radix(byte, 16).ok());
        let bytes: Option<_> = (0..digits.len()).step_by(2).map(byte).collect();
        bytes.ok_or(format!("`{digits}` are no bytes"))
    }
}
