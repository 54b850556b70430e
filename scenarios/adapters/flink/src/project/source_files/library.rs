//! Evaluates literals, operators, and the string and collection methods of Python and Java.
//!
//! This is the standard library of the abstract interpreter that extracts SQL from source files.
//! `None` means that a result is unknown. Method names are matched in lower case and without
//! underscores, so that one arm serves both languages.

use regex_lite::{Captures, NoExpand, Regex};
use tree_sitter::Node;

use super::interpreter::{Call, Interpreter};
use super::regex;
use super::sources::{children, field};
use super::value::{ObjectKind, Value};

/// A field of Python's `format`, and one of `%` or of Java's `format`.
const BRACES: &str = r"\{\{|\}\}|\{(\w*)(?::[ds])?\}|\{[^{}]*\}";
const PERCENT: &str = r"%%|%n|%(?:\((\w+)\)|(\d+)\$)?[sd]|%[\d.]*[a-z]";
/// Milliseconds by the names of the functions and arguments that make a duration.
const UNITS: [(&str, i64); 6] = [
    ("millis", 1),
    ("milliseconds", 1),
    ("seconds", 1_000),
    ("minutes", 60_000),
    ("hours", 3_600_000),
    ("days", 86_400_000),
];

fn unescape(text: &str) -> String {
    let (mut plain, mut letters) = (String::new(), text.chars());
    while let Some(letter) = letters.next() {
        match if letter == '\\' { letters.next() } else { None } {
            None => plain.push(letter),
            Some('n') => plain.push('\n'),
            Some('t') => plain.push('\t'),
            Some('r' | '\r' | '\n') => {}
            Some(escaped @ ('\\' | '\'' | '"')) => plain.push(escaped),
            Some(other) => plain.extend(['\\', other]),
        }
    }
    plain
}

impl<'a> Interpreter<'a> {
    /// Returns the value of a literal. `eval` gives those of the fields of an f-string.
    pub(super) fn string(
        &mut self,
        node: Node<'a>,
        eval: fn(&mut Self, Node<'a>) -> Value<'a>,
    ) -> Value<'a> {
        let source = self.source(node);
        if node.kind() != "string" {
            let quotes = if source.starts_with("\"\"\"") { 3 } else { 1 };
            let inner = source.get(quotes..source.len().saturating_sub(quotes));
            return self.literal(unescape(inner.unwrap_or_default()), node);
        }
        let prefix = source.split(['"', '\'']).next().unwrap_or_default().to_lowercase();
        let mut parts = vec![self.literal("", node)];
        for part in children(node) {
            let mut text = self.source(part).to_string();
            if prefix.contains('f') {
                text = text.replace("{{", "{").replace("}}", "}");
            }
            parts.push(match (part.kind(), field(part, &["expression"])) {
                ("string_content", _) if prefix.contains('r') => self.literal(text, node),
                ("string_content", _) => self.literal(unescape(&text), node),
                (_, Some(value)) if children(part).len() == 1 => eval(self, value),
                (_, Some(value)) => self.unknown(value),
                _ => continue,
            });
        }
        self.literal(String::from_iter(parts.iter().map(|part| self.text(part))), node)
    }

    /// Fills a format string. `pattern` is `BRACES` or `PERCENT`, and matches its fields.
    fn format(
        &self,
        pattern: &str,
        template: &Value<'a>,
        arguments: &[(String, Value<'a>)],
    ) -> Option<Value<'a>> {
        let Value::Text(text, start) = template else { return None };
        let positional = Vec::from_iter(arguments.iter().filter(|(name, _)| name.is_empty()));
        let (mut next, first_number) = (0.., usize::from(pattern == PERCENT));
        let fill = |captures: &Captures<'_>| {
            let name = captures.get(1).or(captures.get(2)).map(|name| name.as_str());
            let argument = match (&captures[0], name.unwrap_or_default()) {
                ("{{" | "}}" | "%%", _) => return captures[0][..1].to_string(),
                ("%n", _) => return "\n".into(),
                // `${NAME}` is a placeholder that an earlier evaluation inserted, not a field.
                _ if captures.get(0).is_some_and(|whole| {
                    text[..whole.start()].ends_with('$') && first_number == 0
                }) =>
                {
                    return captures[0].to_string();
                }
                (whole, "") => {
                    let is_plain = name.is_some() || ["%s", "%d"].contains(&whole);
                    next.next().and_then(|at| positional.get(at).copied()).filter(|_| is_plain)
                }
                (_, name) => match name.parse::<usize>() {
                    Ok(number) => positional.get(number.wrapping_sub(first_number)).copied(),
                    Err(_) => arguments.iter().find(|(given, _)| given == name),
                },
            };
            let unknown =
                Value::Unknown(name.filter(|name| !name.is_empty()).unwrap_or("field").into());
            self.text(argument.map_or(&unknown, |(_, value)| value))
        };
        Some(Value::Text(regex(pattern).replace_all(text, fill).into(), *start))
    }

    /// Applies a binary operator.
    pub(super) fn operate(
        &mut self,
        left: &Value<'a>,
        operator: &str,
        right: &Value<'a>,
        node: Node<'a>,
    ) -> Option<Value<'a>> {
        use Value::{Flag, Number, Object, Text};
        let are_known = left.is_constant() && right.is_constant();
        Some(match (left, operator, right) {
            (Number(left), "+", Number(right)) => Number(left.checked_add(*right)?),
            (Number(left), "*", Number(right)) => Number(left.checked_mul(*right)?),
            (Text(..), "+", _) | (_, "+", Text(..)) => {
                self.concatenate(&[left.clone(), right.clone()], node)
            }
            (_, "+", _) => {
                let items = [self.items(left, node)?, self.items(right, node)?].concat();
                self.list(items)
            }
            (_, "%", _) if !self.can_combine(left, std::slice::from_ref(right)) => return None,
            (_, "%", Object(at)) => self.format(PERCENT, left, &self.heap[*at].entries)?,
            (_, "%", _) => self.format(PERCENT, left, &[(String::new(), right.clone())])?,
            (_, "==" | "is", _) if are_known => Flag(left == right),
            (_, "!=" | "is not", _) if are_known => Flag(left != right),
            // `os.getenv(NAME) or default` becomes the placeholder `${NAME:-default}`.
            (Text(name, start), "or", _)
                if name.ends_with('}') && !name.contains(":-") && right.is_constant() =>
            {
                Text(format!("{}:-{}}}", &name[..name.len() - 1], self.text(right)), *start)
            }
            (_, "or" | "||", _) => if left.truth()? { left } else { right }.clone(),
            (_, "and" | "&&", _) => if left.truth()? { right } else { left }.clone(),
            _ => return None,
        })
    }

    /// Evaluates `container[key]`.
    pub(super) fn element(
        &self,
        container: &Value<'a>,
        key: &Value<'a>,
        node: Node<'a>,
    ) -> Option<Value<'a>> {
        match (container, key) {
            (Value::Object(at), _) if self.heap[*at].kind == ObjectKind::Map => {
                self.heap[*at].get(&self.text(key)).cloned()
            }
            (_, Value::Number(at)) => self.items(container, node)?.get(*at as usize).cloned(),
            (_, Value::Text(name, _)) if self.source(node).starts_with("os.environ") => {
                Some(self.literal(format!("${{{name}}}"), node))
            }
            _ => None,
        }
    }

    /// Stores a map entry. Any other store makes the whole object unknown.
    pub(super) fn put(&mut self, object: usize, key: &Value<'a>, value: Value<'a>) {
        let name = self.text(key);
        match self.heap[object].kind == ObjectKind::Map && key.is_constant() {
            true => self.heap[object].set(&name, value),
            false => self.heap[object].kind = ObjectKind::Unknown,
        }
    }

    /// Returns the placeholder for a variable of the environment, or for an option with a default.
    pub(super) fn option_lookup(&self, call: &Call<'a>) -> Option<Value<'a>> {
        let values = call.values();
        let [Value::Text(name, _), default @ ..] = &values[..] else { return None };
        let is_variable = call.name == "getenv" || self.source(call.node).starts_with("os.environ");
        let is_lookup = call.name.starts_with("get") || call.name.contains("env");
        let is_name = regex(r"\A[A-Za-z_][\w.-]*\z").is_match(name);
        match default {
            _ if !is_lookup || !is_name => None,
            [] | [Value::Null] => {
                is_variable.then(|| self.literal(format!("${{{name}}}"), call.node))
            }
            [default] if self.text(default).contains('}') => Some(default.clone()),
            [default] => {
                // The name of any other option has a dot, so that the environment lacks it.
                let is_plain = is_variable || call.name.contains("env") || name.contains('.');
                let prefix = if is_plain { "" } else { "option." };
                let text = format!("${{{prefix}{name}:-{}}}", self.text(default));
                Some(self.literal(text, call.node))
            }
            _ => None,
        }
    }

    /// Returns the result of a method of a collection. One that is not known may change it.
    fn call_collection(&mut self, object: usize, call: &Call<'a>) -> Option<Value<'a>> {
        use ObjectKind::{List, Map, StringBuilder};
        let (values, entries) = (call.values(), self.heap[object].entries.clone());
        let parts = Vec::from_iter(entries.iter().map(|(_, value)| value.clone()));
        match (self.heap[object].kind, call.name.as_str(), &values[..]) {
            (List, "append" | "add", [item]) => {
                self.heap[object].entries.push((String::new(), item.clone()));
            }
            (StringBuilder, "append", [_]) => {
                let text = self.concatenate(&values, call.node);
                self.heap[object].entries.push((String::new(), text));
            }
            (Map, "put" | "setproperty", [key, value]) => self.put(object, key, value.clone()),
            (StringBuilder, "tostring", []) => return Some(self.concatenate(&parts, call.node)),
            (List | Map, "get" | "getordefault" | "getproperty", [key, default @ ..]) => {
                let default = default.first().filter(|_| key.is_constant()).cloned();
                return self.element(&call.receiver, key, call.node).or(default);
            }
            (Map, "values", []) => return Some(self.list(parts)),
            (Map, "items", []) => {
                let pair =
                    |(key, value): (String, _)| self.list([self.literal(key, call.node), value]);
                let pairs = Vec::from_iter(entries.into_iter().map(pair));
                return Some(self.list(pairs));
            }
            (_, "size" | "length" | "isempty" | "keys" | "contains" | "containskey", _) => {
                return None;
            }
            (List | Map | StringBuilder, ..) => self.heap[object].kind = ObjectKind::Unknown,
            _ => return self.option_lookup(call),
        }
        Some(call.receiver.clone())
    }

    fn join(
        &self,
        separator: &Value<'a>,
        items: &[Value<'a>],
        node: Node<'a>,
    ) -> Option<Value<'a>> {
        let items = match items {
            [list] => self.items(list, node)?,
            items => items.to_vec(),
        };
        let parts = items.into_iter().flat_map(|item| [separator.clone(), item]);
        Some(self.concatenate(&Vec::from_iter(parts.skip(1)), node))
    }

    /// Evaluates a call of the standard library. Returns `None` if the result is unknown.
    pub(super) fn call_library(&mut self, call: &Call<'a>) -> Option<Value<'a>> {
        use Value::{Flag, Number, Object, Text};
        let (Call { node, name, receiver, arguments }, values) = (call, call.values());
        let is_java = node.kind() != "call";
        let unit = |name: &str| UNITS.iter().find(|unit| unit.0 == name.trim_start_matches("of"));
        self.reads_files |= name.starts_with("read") || name.starts_with("getresource");
        Some(match (receiver, name.as_str(), &values[..]) {
            (Object(at), ..) if !matches!(self.heap[*at].kind, ObjectKind::Instance(_)) => {
                self.call_collection(*at, call)?
            }
            (Text(..), ..) if !self.can_combine(receiver, &values) => return None,
            (_, "format" | "join", [first, rest @ ..]) if !self.can_combine(first, rest) => {
                return None;
            }
            (Text(..), "format", _) if !is_java => self.format(BRACES, receiver, arguments)?,
            (Text(..), "formatted", _) => self.format(PERCENT, receiver, arguments)?,
            (_, "format", [template, ..]) if !self.source(*node).starts_with("MessageFormat") => {
                self.format(PERCENT, template, &arguments[1..])?
            }
            (Text(..), "join", items) => self.join(receiver, items, *node)?,
            (_, "join", [separator, items @ ..]) if is_java => {
                self.join(separator, items, *node)?
            }
            (Text(text, start), "replace", [Text(old, _), new]) => {
                Text(text.replace(old, &self.text(new)), *start)
            }
            (Text(text, start), "replaceall", [Text(old, _), new]) => {
                let new = self.text(new);
                Text(Regex::new(old).ok()?.replace_all(text, NoExpand(&new)).into(), *start)
            }
            (Text(text, start), "lower" | "tolowercase", []) if receiver.is_constant() => {
                Text(text.to_lowercase(), *start)
            }
            (Text(text, start), "upper" | "touppercase", []) if receiver.is_constant() => {
                Text(text.to_uppercase(), *start)
            }
            (Text(text, start), "strip" | "trim" | "lstrip" | "rstrip" | "stripindent", []) => {
                let mut start = *start;
                start.line += text[..text.len() - text.trim_start().len()].matches('\n').count();
                Text(text.trim().into(), start)
            }
            (Text(text, start), "split", [Text(separator, _)]) if separator == ";" => {
                self.list(text.split(';').map(|part| Text(part.into(), *start)))
            }
            (Text(..), "equals", [other]) => self.operate(receiver, "==", other, *node)?,
            (Text(text, _), "isempty", []) if receiver.is_constant() => Flag(text.is_empty()),
            (Text(..) | Number(_), "tostring" | "tomillis", []) => receiver.clone(),
            (_, "str" | "valueof" | "tostring", [value]) => self.literal(self.text(value), *node),
            (_, "dedent" | "int" | "float" | "parseint" | "parselong" | "zoneid", [value]) => {
                value.clone()
            }
            (_, "of", [zone]) if self.source(*node).starts_with("ZoneId") => zone.clone(),
            (_, "of", _) if self.source(*node).starts_with("Map") => {
                let pairs =
                    values.as_chunks().0.iter().map(|[key, value]| (self.text(key), value.clone()));
                self.allocate(ObjectKind::Map, pairs.collect())
            }
            (_, "of" | "aslist", _) => self.list(values),
            (_, "arraylist" | "linkedlist", []) => self.list([]),
            (_, "hashmap" | "linkedhashmap" | "dict", []) => {
                self.allocate(ObjectKind::Map, Vec::new())
            }
            (_, "stringbuilder" | "stringbuffer", [] | [Text(..)]) => {
                self.allocate(ObjectKind::StringBuilder, arguments.clone())
            }
            (_, "timedelta", [Number(count)]) => {
                Number(count.checked_mul(unit(&arguments[0].0)?.1)?)
            }
            (_, _, [Number(count)]) if let Some((_, millis)) = unit(name) => {
                Number(count.checked_mul(*millis)?)
            }
            // Python's `ArgumentParser` doubles as its parsed result, which holds the defaults.
            (_, "argumentparser", _) => self.allocate(ObjectKind::Instance(""), Vec::new()),
            (Object(_), "parseargs", _) => receiver.clone(),
            (Object(at), "addargument", [Text(option, _), ..]) => {
                let (_, default) = arguments.iter().find(|(name, _)| name == "default")?;
                self.heap[*at]
                    .set(&option.trim_start_matches('-').replace('-', "_"), default.clone());
                Value::Null
            }
            _ => self.option_lookup(call)?,
        })
    }
}
