//! The values in a source file, as far as they are known without running it.

use std::fmt;

#[derive(Clone, Copy, Debug)]
pub(super) struct SourceLine<'a> {
    pub(super) path: &'a str,
    pub(super) line: usize,
}

/// Always equal, so that the location of a text does not affect the comparison of values.
impl PartialEq for SourceLine<'_> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl fmt::Display for SourceLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.path, self.line)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value<'a> {
    Null,
    Flag(bool),
    Number(i64),
    /// A text with placeholders for its unknown parts, and the line in which it begins.
    Text(String, SourceLine<'a>),
    /// A `Table` of Flink that stands for a query.
    Table(String, SourceLine<'a>),
    /// An index into the interpreter's heap of objects.
    Object(usize),
    /// A class or a module of the project.
    Owner(&'a str),
    /// A value that is not known, with the name of the placeholder that stands for it.
    Unknown(String),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum ObjectKind<'a> {
    List,
    Map,
    StringBuilder,
    StatementSet,
    Instance(&'a str),
    /// An object that has changed in a way that is not followed.
    Unknown,
}

/// The contents of an object, or the variables of a function.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Object<'a> {
    pub(super) kind: ObjectKind<'a>,
    /// The items of a sequence have empty keys.
    pub(super) entries: Vec<(String, Value<'a>)>,
}

impl<'a> Value<'a> {
    /// Returns whether a condition holds, if that is known.
    pub(super) fn truth(&self) -> Option<bool> {
        match self {
            Value::Null => Some(false),
            Value::Flag(flag) => Some(*flag),
            Value::Number(number) => Some(*number != 0),
            Value::Text(text, _) if self.is_constant() => Some(!text.is_empty()),
            _ => None,
        }
    }

    pub(super) fn is_constant(&self) -> bool {
        match self {
            Value::Text(text, _) => !text.contains("${"),
            other => matches!(other, Value::Null | Value::Flag(_) | Value::Number(_)),
        }
    }

    /// Whether this text is `start` with something appended. `start` must contain a space, as the
    /// beginning of a statement does.
    fn continues(&self, start: &Value<'a>) -> bool {
        let (Value::Text(text, _), Value::Text(start, _)) = (self, start) else { return false };
        text.len() > start.len() && text.starts_with(start) && start.contains(' ')
    }

    /// Merges two possible values of the variable `name`. A null is ignored, because it would fail
    /// the job. Different values give `Unknown`.
    pub(super) fn or(self, other: Value<'a>, name: &str) -> Value<'a> {
        match (self, other) {
            (Value::Null, value) | (value, Value::Null) => value,
            (value, other) if value == other => value,
            _ => Value::Unknown(name.into()),
        }
    }
}

impl<'a> Object<'a> {
    pub(super) fn get(&self, key: &str) -> Option<&Value<'a>> {
        self.entries.iter().find(|(entry_key, _)| entry_key == key).map(|(_, value)| value)
    }

    pub(super) fn set(&mut self, key: &str, value: Value<'a>) {
        match self.entries.iter_mut().find(|(entry_key, _)| entry_key == key) {
            Some((_, old)) => *old = value,
            None => self.entries.push((key.into(), value)),
        }
    }

    /// Merges the contents that the object has after another branch of the code. If that
    /// branch `is_taken`, the parts that it appends are kept. Returns whether there are any.
    pub(super) fn merge(&mut self, other: Object<'a>, is_taken: bool) -> bool {
        let mut has_appended = false;
        match self.kind {
            _ if *self == other => {}
            ObjectKind::Map | ObjectKind::Instance(_) if self.kind == other.kind => {
                for (key, value) in other.entries {
                    let current = self.get(&key).cloned().unwrap_or(Value::Null);
                    let is_longer = is_taken && value.continues(&current);
                    has_appended |= is_longer;
                    self.set(&key, if is_longer { value } else { current.or(value, &key) });
                }
            }
            _ if is_taken && other.entries.starts_with(&self.entries) => {
                (*self, has_appended) = (other, true);
            }
            _ => self.kind = ObjectKind::Unknown,
        }
        has_appended
    }
}
