//! JSON as the same tree: plans and cases are read like scenarios, and every value is written so.

use serde::de::{Deserialize, Deserializer, Error as _};
use serde::ser::{Serialize, SerializeMap, SerializeSeq, Serializer};
#[doc(hidden)]
pub use stormglass_sim::settings::SettingsValue;
use stormglass_sim::settings::{Mistake, SettingsTree, TreeEntry, TreeNode};

use crate::problem::{Place, Problem};

/// Reads a value from the tree of a JSON text.
///
/// # Errors
/// The first mistake, with its place.
pub fn read<T: SettingsValue>(tree: &TreeNode, json: &str, source: &str) -> Result<T, Problem> {
    let mut value = T::blank();
    value.read(tree).map_err(|mistake| problem(json, source, mistake))?;
    Ok(value)
}

/// A mistake in a JSON text.
pub fn problem(json: &str, source: &str, mistake: Mistake) -> Problem {
    let problem = Problem::new(source, mistake.message).help(mistake.help);
    problem.at(Place::of(json, mistake.place))
}

/// Writes a tree as JSON in one line.
pub fn line(tree: &TreeNode) -> String {
    serde_json::to_string(&Json(tree)).expect("a tree is plain data")
}

/// Writes a value as JSON for people: indented, with a line break at the end.
pub fn page(value: &dyn SettingsValue) -> String {
    let page = serde_json::to_string_pretty(&Json(&value.write()));
    page.expect("a tree is plain data") + "\n"
}

/// A tree as serde writes it: keys in their order.
#[derive(Debug)]
pub struct Json<'a>(pub &'a TreeNode);

impl Serialize for Json<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match &self.0.tree {
            SettingsTree::Text(text) => to.serialize_str(text),
            SettingsTree::Whole(number) => match u64::try_from(*number) {
                Ok(number) => to.serialize_u64(number),
                Err(_) => to.serialize_i64(*number as i64),
            },
            SettingsTree::Real(number) => to.serialize_f64(*number),
            SettingsTree::Flag(flag) => to.serialize_bool(*flag),
            SettingsTree::List(list) => {
                let mut seq = to.serialize_seq(Some(list.len()))?;
                list.iter().try_for_each(|node| seq.serialize_element(&Json(node)))?;
                seq.end()
            }
            SettingsTree::Table(entries) => {
                let mut map = to.serialize_map(Some(entries.len()))?;
                for entry in entries {
                    map.serialize_entry(&entry.key, &Json(&entry.value))?;
                }
                map.end()
            }
        }
    }
}

/// Reads a value from where serde has it.
///
/// # Errors
/// Those of the deserializer, or the first mistake.
pub fn from_serde<'de, T: SettingsValue, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    let text = serde_json::Value::deserialize(from)?.to_string();
    let tree = parse(&text).map_err(|mistake| D::Error::custom(mistake.message))?;
    let mut value = T::blank();
    value.read(&tree).map_err(|mistake| D::Error::custom(mistake.message))?;
    Ok(value)
}

/// Lets values stand in rows and manifests, which serde reads and writes.
#[macro_export]
macro_rules! in_rows {
    ($($type:ty),+) => {$(
        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                let tree = $crate::json::SettingsValue::write(self);
                $crate::json::Json(&tree).serialize(to)
            }
        }
        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                $crate::json::from_serde(from)
            }
        }
    )+};
}
pub use in_rows;

/// The deepest nesting: a trigger after a trigger after a trigger.
const DEEPEST: usize = 100;

/// Parses a JSON text.
///
/// # Errors
/// The first mistake, with its place.
pub fn parse(json: &str) -> Result<TreeNode, Mistake> {
    parse_with(Parser { json, at: 0, depth: 0, keeps_null: false })
}

/// Parses a JSON text in which `null` is a value. Its node is a flag; its place has the word.
pub(crate) fn parse_data(json: &str) -> Result<TreeNode, Mistake> {
    parse_with(Parser { json, at: 0, depth: 0, keeps_null: true })
}

fn parse_with(mut parser: Parser<'_>) -> Result<TreeNode, Mistake> {
    let node = parser.value()?;
    match parser.peek() {
        None => Ok(node),
        Some(_) => Err(parser.wrong("expected the end of the file")),
    }
}

struct Parser<'a> {
    json: &'a str,
    at: usize,
    depth: usize,
    keeps_null: bool,
}

impl Parser<'_> {
    /// The next byte that is no white space.
    fn peek(&mut self) -> Option<u8> {
        let rest = &self.json.as_bytes()[self.at..];
        self.at += rest.iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
        self.json.as_bytes().get(self.at).copied()
    }
    fn takes(&mut self, byte: u8) -> bool {
        let there = self.peek() == Some(byte);
        self.at += usize::from(there);
        there
    }
    fn wrong(&self, message: &str) -> Mistake {
        Mistake::new(self.at..self.at + 1, message, "")
    }

    fn value(&mut self) -> Result<TreeNode, Mistake> {
        self.depth += 1;
        if self.depth > DEEPEST {
            return Err(self.wrong("too many tables within tables"));
        }
        let (first, start) = (self.peek(), self.at);
        let tree = match first {
            Some(b'{') => self.table()?,
            Some(b'[') => self.list()?,
            Some(b'"') => SettingsTree::Text(self.text()?),
            Some(_) => self.word()?,
            None => return Err(self.wrong("the file ends too early")),
        };
        self.depth -= 1;
        Ok(TreeNode { tree, place: start..self.at })
    }

    fn table(&mut self) -> Result<SettingsTree, Mistake> {
        let mut entries: Vec<TreeEntry> = Vec::new();
        self.at += 1;
        if self.takes(b'}') {
            return Ok(SettingsTree::Table(entries));
        }
        loop {
            if self.peek() != Some(b'"') {
                return Err(self.wrong("expected a key in quotes"));
            }
            let start = self.at;
            let key = self.text()?;
            let at = start..self.at;
            if entries.iter().any(|entry| entry.key == key) {
                return Err(Mistake::new(at, format!("duplicate key `{key}`"), ""));
            }
            if !self.takes(b':') {
                return Err(self.wrong("expected `:`"));
            }
            // A key without a value is as good as none.
            self.peek();
            if !self.keeps_null && self.json[self.at..].starts_with("null") {
                self.at += 4;
            } else {
                let value = self.value()?;
                entries.push(TreeEntry { key, at, value });
            }
            if self.takes(b'}') {
                return Ok(SettingsTree::Table(entries));
            }
            if !self.takes(b',') {
                return Err(self.wrong("expected `,` or `}`"));
            }
        }
    }

    fn list(&mut self) -> Result<SettingsTree, Mistake> {
        let mut list = Vec::new();
        self.at += 1;
        if self.takes(b']') {
            return Ok(SettingsTree::List(list));
        }
        loop {
            list.push(self.value()?);
            if self.takes(b']') {
                return Ok(SettingsTree::List(list));
            }
            if !self.takes(b',') {
                return Err(self.wrong("expected `,` or `]`"));
            }
        }
    }

    fn text(&mut self) -> Result<String, Mistake> {
        let (start, bytes) = (self.at, self.json.as_bytes());
        self.at += 1;
        while bytes.get(self.at).is_some_and(|byte| *byte != b'"') {
            self.at += 1 + usize::from(bytes[self.at] == b'\\');
        }
        self.at = (self.at + 1).min(bytes.len());
        let text = self.json.get(start..self.at).unwrap_or_default();
        serde_json::from_str(text)
            .map_err(|_| Mistake::new(start..self.at, "this text in quotes is damaged", ""))
    }

    fn word(&mut self) -> Result<SettingsTree, Mistake> {
        let (start, rest) = (self.at, &self.json[self.at..]);
        let is_word = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
        let word = &rest[..rest.find(|c| !is_word(c)).unwrap_or(rest.len())];
        self.at += word.len();
        match word {
            "true" => Ok(SettingsTree::Flag(true)),
            "false" => Ok(SettingsTree::Flag(false)),
            "null" if self.keeps_null => Ok(SettingsTree::Flag(false)),
            word => {
                let whole = word.parse().ok().map(SettingsTree::Whole);
                let real =
                    || word.parse().ok().filter(|n: &f64| n.is_finite()).map(SettingsTree::Real);
                let end = self.at.max(start + 1);
                let wrong = || Mistake::new(start..end, "expected a value", "");
                whole.or_else(real).ok_or_else(wrong)
            }
        }
    }
}
