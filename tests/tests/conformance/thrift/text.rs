//! Values as the recorded cases write them: `struct {1: i64 = 7, 3: list<bool> = 16 times true}`.

use stormglass_engine::wire::thrift::ThriftType;

use super::tree::Tree;

/// A type with those of its elements, or of its keys and values.
#[derive(Clone)]
struct Type {
    kind: ThriftType,
    is_text: bool,
    inner: Vec<Type>,
}

/// What is left of a text.
pub(crate) struct Text<'a>(&'a str);

impl<'a> Text<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Text(text)
    }

    fn skips(&mut self, word: &str) -> bool {
        let rest = self.0.trim_start().strip_prefix(word);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn expect(&mut self, word: &str) -> Result<(), String> {
        if self.skips(word) { Ok(()) } else { Err(format!("`{word}` is missing at `{}`", self.0)) }
    }

    /// Up to one of these characters.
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

    /// The fields of a struct.
    pub(crate) fn structure(&mut self) -> Result<Vec<(i16, Tree)>, String> {
        self.skips("struct");
        self.expect("{")?;
        let mut fields = Vec::new();
        while !self.skips("}") {
            let number = self.number()?;
            self.expect(":")?;
            let of = self.kind()?;
            if of.kind != ThriftType::Struct && !self.0.trim_start().starts_with("of no bytes") {
                self.expect("=")?;
            } else {
                self.skips("=");
            }
            fields.push((number, self.value(&of)?));
            self.skips(",");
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
        let mut of = Type { kind, is_text: name == "string", inner: Vec::new() };
        for at in 0..inner {
            self.expect(if at == 0 { "<" } else { "," })?;
            of.inner.push(self.kind()?);
        }
        if inner > 0 {
            self.expect(">")?;
        }
        Ok(of)
    }

    fn value(&mut self, of: &Type) -> Result<Tree, String> {
        Ok(match of.kind {
            ThriftType::Bool => Tree::Bool(self.number()?),
            ThriftType::I8 => Tree::I8(self.number()?),
            ThriftType::I16 => Tree::I16(self.number()?),
            ThriftType::I32 => Tree::I32(self.number()?),
            ThriftType::I64 => Tree::I64(self.number()?),
            ThriftType::Double => Tree::Double(self.number()?),
            ThriftType::Binary if self.skips("of no bytes") => Tree::Binary(Vec::new()),
            ThriftType::Binary if of.is_text => Tree::Binary(self.string()?.into_bytes()),
            ThriftType::Binary => Tree::Binary(self.bytes()?),
            ThriftType::Uuid => {
                let uuid = self.bytes()?.try_into();
                Tree::Uuid(uuid.map_err(|_| "a UUID has 16 bytes".to_string())?)
            }
            ThriftType::List => Tree::List(of.inner[0].kind, self.items(&of.inner[0])?),
            ThriftType::Set => Tree::set(of.inner[0].kind, self.items(&of.inner[0])?),
            ThriftType::Map => {
                self.expect("{")?;
                let mut entries = Vec::new();
                while !self.skips("}") {
                    let key = self.value(&of.inner[0])?;
                    self.expect(":")?;
                    entries.push((key, self.value(&of.inner[1])?));
                    self.skips(",");
                }
                Tree::map([of.inner[0].kind, of.inner[1].kind], entries)
            }
            ThriftType::Struct => Tree::Struct(self.structure()?),
        })
    }

    /// `[1, 2]`, `{1, 2}` or `16 times 1`
    fn items(&mut self, of: &Type) -> Result<Vec<Tree>, String> {
        let mut items = Vec::new();
        if !self.skips("[") && !self.skips("{") {
            let times = self.number()?;
            self.expect("times")?;
            return Ok(vec![self.value(of)?; times]);
        }
        while !self.skips("]") && !self.skips("}") {
            items.push(self.value(of)?);
            self.skips(",");
        }
        Ok(items)
    }

    /// A string as in JSON.
    fn string(&mut self) -> Result<String, String> {
        let text = self.0.trim_start();
        let mut values = serde_json::Deserializer::from_str(text).into_iter();
        let string = values.next().and_then(Result::ok).ok_or(format!("no string at `{text}`"))?;
        self.0 = &text[values.byte_offset()..];
        Ok(string)
    }

    /// `00 ff`
    fn bytes(&mut self) -> Result<Vec<u8>, String> {
        let digits = self.until(&[',', '}', ']', ':']).replace([' ', '-'], "");
        let byte = |at| digits.get(at..at + 2).and_then(|byte| u8::from_str_radix(byte, 16).ok());
        let bytes: Option<_> = (0..digits.len()).step_by(2).map(byte).collect();
        bytes.ok_or(format!("`{digits}` are no bytes"))
    }
}
