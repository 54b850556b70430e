//! JSON support for settings trees, so that plans and cases are read and written like scenarios.
//! It has its own parser, because `serde_json` does not give the positions of values.

use serde::Serialize;
use stormglass_sim::settings::{SettingsError, SettingsTree, SettingsValue, TreeEntry, TreeNode};

use crate::problem::{Diagnostic, SourceLocation};

/// Reads a value from the tree of a JSON text.
///
/// # Errors
/// The first error, with its location.
pub fn read<T: SettingsValue>(tree: &TreeNode, json: &str, source: &str) -> Result<T, Diagnostic> {
    T::read(tree).map_err(|error| diagnostic(json, source, error))
}

/// Converts an error in a JSON text to a diagnostic with line and column.
pub fn diagnostic(json: &str, source: &str, error: SettingsError) -> Diagnostic {
    let problem = Diagnostic::new(source, error.message).help(error.help);
    problem.at(SourceLocation::from_range(json, error.span))
}

/// Writes a tree as JSON on a single line.
pub fn to_line(tree: &TreeNode) -> String {
    serde_json::to_string(tree).expect("a tree is plain data")
}

/// Writes a value as indented JSON, with a trailing newline.
pub fn to_pretty(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).expect("settings are plain data") + "\n"
}

/// Maximum nesting depth. Chained triggers are the deepest structure in practice.
const MAX_DEPTH: usize = 100;

/// Parses a JSON text.
///
/// # Errors
/// The first error, with its location.
pub fn parse(json: &str) -> Result<TreeNode, SettingsError> {
    parse_with(Parser { json, position: 0, depth: 0, keeps_null: false })
}

/// Parses a JSON text and keeps `null` values. Each becomes a `false` flag whose source range
/// covers the word `null`.
///
/// # Errors
/// The first error, with its location.
pub fn parse_with_nulls(json: &str) -> Result<TreeNode, SettingsError> {
    parse_with(Parser { json, position: 0, depth: 0, keeps_null: true })
}

fn parse_with(mut parser: Parser<'_>) -> Result<TreeNode, SettingsError> {
    let node = parser.value()?;
    match parser.peek() {
        None => Ok(node),
        Some(_) => Err(parser.error("expected the end of the file")),
    }
}

struct Parser<'a> {
    json: &'a str,
    position: usize,
    depth: usize,
    keeps_null: bool,
}

impl Parser<'_> {
    /// Skips whitespace and returns the next byte without consuming it.
    fn peek(&mut self) -> Option<u8> {
        let rest = &self.json.as_bytes()[self.position..];
        self.position += rest.iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
        self.json.as_bytes().get(self.position).copied()
    }
    fn eat(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.position += usize::from(found);
        found
    }
    fn error(&self, message: &str) -> SettingsError {
        SettingsError::new(self.position..self.position + 1, message, "")
    }

    fn value(&mut self) -> Result<TreeNode, SettingsError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(self.error("the JSON is nested too deeply"));
        }
        let (first, start) = (self.peek(), self.position);
        let tree = match first {
            Some(b'{') => self.table()?,
            Some(b'[') => self.list()?,
            Some(b'"') => SettingsTree::Text(self.string()?),
            Some(_) => self.literal()?,
            None => return Err(self.error("unexpected end of file")),
        };
        self.depth -= 1;
        Ok(TreeNode { tree, span: start..self.position })
    }

    fn table(&mut self) -> Result<SettingsTree, SettingsError> {
        let mut entries: Vec<TreeEntry> = Vec::new();
        self.position += 1;
        if self.eat(b'}') {
            return Ok(SettingsTree::Table(entries));
        }
        loop {
            if self.peek() != Some(b'"') {
                return Err(self.error("expected a key in quotes"));
            }
            let start = self.position;
            let key = self.string()?;
            let key_span = start..self.position;
            if entries.iter().any(|entry| entry.key == key) {
                return Err(SettingsError::new(key_span, format!("duplicate key `{key}`"), ""));
            }
            if !self.eat(b':') {
                return Err(self.error("expected `:`"));
            }
            // A key whose value is `null` counts as absent.
            self.peek();
            if !self.keeps_null && self.json[self.position..].starts_with("null") {
                self.position += 4;
            } else {
                let value = self.value()?;
                entries.push(TreeEntry { key, key_span, value });
            }
            if self.eat(b'}') {
                return Ok(SettingsTree::Table(entries));
            }
            if !self.eat(b',') {
                return Err(self.error("expected `,` or `}`"));
            }
        }
    }

    fn list(&mut self) -> Result<SettingsTree, SettingsError> {
        let mut list = Vec::new();
        self.position += 1;
        if self.eat(b']') {
            return Ok(SettingsTree::List(list));
        }
        loop {
            list.push(self.value()?);
            if self.eat(b']') {
                return Ok(SettingsTree::List(list));
            }
            if !self.eat(b',') {
                return Err(self.error("expected `,` or `]`"));
            }
        }
    }

    fn string(&mut self) -> Result<String, SettingsError> {
        let (start, bytes) = (self.position, self.json.as_bytes());
        self.position += 1;
        while bytes.get(self.position).is_some_and(|byte| *byte != b'"') {
            self.position += 1 + usize::from(bytes[self.position] == b'\\');
        }
        self.position = (self.position + 1).min(bytes.len());
        let text = self.json.get(start..self.position).unwrap_or_default();
        serde_json::from_str(text)
            .map_err(|_| SettingsError::new(start..self.position, "malformed string", ""))
    }

    fn literal(&mut self) -> Result<SettingsTree, SettingsError> {
        let (start, rest) = (self.position, &self.json[self.position..]);
        let is_word = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
        let word = &rest[..rest.find(|c| !is_word(c)).unwrap_or(rest.len())];
        self.position += word.len();
        match word {
            "true" => Ok(SettingsTree::Flag(true)),
            "false" => Ok(SettingsTree::Flag(false)),
            "null" if self.keeps_null => Ok(SettingsTree::Flag(false)),
            word => {
                let whole = word.parse().ok().map(SettingsTree::Whole);
                let real =
                    || word.parse().ok().filter(|n: &f64| n.is_finite()).map(SettingsTree::Real);
                let end = self.position.max(start + 1);
                let wrong = || SettingsError::new(start..end, "expected a value", "");
                whole.or_else(real).ok_or_else(wrong)
            }
        }
    }
}
