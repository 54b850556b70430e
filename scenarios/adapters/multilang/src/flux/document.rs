//! Parses a Flux file into a tree, with placeholders, merge keys, and the scalars of YAML 1.1.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use stormglass_sim::settings::suggest;
use stormglass_sql_plan::is_secret_name;

use stormglass_format::problem::Diagnostic;
use stormglass_format::secrets::Secrets;
use stormglass_format::yaml::{YamlNode, YamlValue, error_at};

/// The files, properties and environment that a Flux file can refer to.
pub struct FluxFiles<'a> {
    /// Returns the text of a file, by its path from the working directory.
    pub read: &'a dyn Fn(&str) -> Result<String, Diagnostic>,
    /// The file of Java properties that `--filter` names.
    pub filter: Option<&'a str>,
    /// The environment variables, with `--env-filter`.
    pub environment: Option<BTreeMap<String, String>>,
}

/// Reads a file of Java properties.
fn properties(text: &str) -> BTreeMap<String, String> {
    let (mut values, mut lines) = (BTreeMap::new(), text.lines().map(str::trim_start));
    while let Some(line) = lines.find(|line| !line.is_empty() && !line.starts_with(['#', '!'])) {
        let (mut key, mut text, mut rest) = (None, String::new(), line.chars());
        while let Some(next) = rest.next() {
            match next {
                '\\' => match rest.next() {
                    None => rest = lines.next().unwrap_or_default().chars(),
                    Some('u') => text.extend(
                        u32::from_str_radix(&String::from_iter(rest.by_ref().take(4)), 16)
                            .ok()
                            .and_then(char::from_u32),
                    ),
                    Some('n') => text.push('\n'),
                    Some('t') => text.push('\t'),
                    Some(other) => text.push(other),
                },
                '=' | ':' | ' ' | '\t' if key.is_none() => {
                    key = Some(std::mem::take(&mut text));
                    let value = rest.as_str().trim_start();
                    let after_sign =
                        value.strip_prefix(['=', ':']).filter(|_| next.is_whitespace());
                    rest = after_sign.unwrap_or(value).trim_start().chars();
                }
                _ => text.push(next),
            }
        }
        values.insert(key.unwrap_or_else(|| std::mem::take(&mut text)), text);
    }
    values
}

impl FluxFiles<'_> {
    /// Reads a file and fills in its placeholders. In each line, Flux takes the text from the last
    /// `${` to the last `}` as the placeholder's name.
    pub(super) fn load(
        &self,
        path: &str,
        notes: &mut Vec<String>,
        secrets: &mut Secrets,
    ) -> Result<Entry, Diagnostic> {
        let filter_properties =
            self.filter.map(self.read).transpose()?.map(|text| properties(&text));
        let placeholder =
            |line: &str| Some(line.rsplit_once('}')?.0.rsplit_once("${")?.1.to_string());
        let mut text = String::new();
        for (number, line) in (1..).zip((self.read)(path)?.split_inclusive('\n')) {
            let Some(name) = placeholder(line) else {
                text += line;
                continue;
            };
            // `${list[2]}` is an element of a property that is a list.
            let element = || {
                let (list, index) = name.strip_suffix(']')?.rsplit_once('[')?;
                let items = Entry::parse(filter_properties.as_ref()?.get(list)?, path)
                    .ok()?
                    .items()
                    .ok()?;
                items.get(index.parse::<usize>().ok()?)?.text().ok()
            };
            let value = match (
                self.environment.as_ref().zip(name.strip_prefix("ENV-")),
                &filter_properties,
            ) {
                (Some((environment, variable)), _) => environment.get(variable).cloned(),
                (None, Some(filter_properties)) => {
                    element().or_else(|| filter_properties.get(&name).cloned())
                }
                (None, None) => {
                    return Err(error_at(path, number, format!("`${{{name}}}` has no value"))
                        .help(
                            "name a file of properties with --filter; `${ENV-NAME}` needs \
                         --env-filter",
                        ));
                }
            };
            // The value of a secret key is hidden later, when YAML has given it its type.
            let key = line.split_once(": ").map_or("", |(key, _)| key.trim());
            let has_secret_key = !key.contains([' ', '{', '[']) && is_secret_name(key);
            let value = value.map(|value| match is_secret_name(&name) && !has_secret_key {
                true => secrets.hide(name.trim_start_matches("ENV-"), &value),
                false => value,
            });
            let line =
                value.map_or(line.into(), |value| line.replace(&format!("${{{name}}}"), &value));
            notes.extend(placeholder(&line).map(|_| {
                format!(
                    "{path}:{number}: a placeholder stays as text; Flux replaces one only if it \
                     is known, and ends at the last `}}` of its line"
                )
            }));
            text += &line;
        }
        Entry::parse(&text, path)
    }
}

/// A value with its place. An absent one is null.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    source: Arc<str>,
    node: YamlNode,
}

/// Reads a scalar without quotes, by YAML 1.1 as SnakeYAML has it.
fn scalar(text: &str) -> Option<Value> {
    let is_one_of = |words: &str| words.split(' ').any(|word| word == text);
    let is_true = is_one_of("yes Yes YES true True TRUE on On ON");
    if is_true || is_one_of("no No NO false False FALSE off Off OFF") {
        return Some(is_true.into());
    }
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let digits = Some(text.strip_prefix(['-', '+']).unwrap_or(text))
        .filter(|digits| digits.starts_with(|c: char| c.is_ascii_digit() || c == '.'))?
        .replace('_', "");
    let whole = |digits: &str, radix| {
        i64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with(['-', '+']))
    };
    let number = match digits.as_bytes() {
        [b'0', b'x', ..] => whole(&digits[2..], 16),
        [b'0', b'b', ..] => whole(&digits[2..], 2),
        _ if digits.contains(['.', 'e', 'E']) => {
            return Some((sign as f64 * digits.parse::<f64>().ok()?).into());
        }
        [b'0', ..] => whole(&digits, 8),
        _ => {
            // Colons separate digits of base 60: `1:30` is 90.
            let mut parts = digits.split(':');
            let first = whole(parts.next()?, 10)?;
            parts.try_fold(first, |sum, part| {
                sum.checked_mul(60)?
                    .checked_add(whole(part, 10).filter(|number| *number < 60 && part.len() <= 2)?)
            })
        }
    };
    Some((sign * number?).into())
}

impl Entry {
    pub(super) fn parse(text: &str, source: &str) -> Result<Entry, Diagnostic> {
        Ok(Entry { source: source.into(), node: YamlNode::parse(text, source)? })
    }

    fn child(&self, node: &YamlNode) -> Entry {
        Entry { source: Arc::clone(&self.source), node: node.clone() }
    }

    pub(super) fn error(&self, message: impl Into<String>) -> Diagnostic {
        error_at(&self.source, self.node.line, message)
    }

    pub(super) fn note(&self, text: &str) -> String {
        format!("{}:{}: {text}", self.source, self.node.line)
    }

    /// Returns the entries of a map. Of equal keys the last counts, and of merged maps the first.
    pub(super) fn fields(&self) -> Result<BTreeMap<String, Entry>, Diagnostic> {
        let entries = match &self.node.value {
            YamlValue::Map(entries) => &entries[..],
            _ if self.node.is_null() => &[],
            _ => return Err(self.error("this must be a map").help("write `key: value`")),
        };
        let mut fields: BTreeMap<_, _> =
            entries.iter().map(|(key, value)| (key.clone(), self.child(value))).collect();
        let merges = fields.remove("<<").map(|maps| maps.items().unwrap_or(vec![maps]));
        for merged in merges.unwrap_or_default() {
            fields = merged.fields()?.into_iter().chain(fields).collect();
        }
        Ok(fields)
    }

    /// Checks that a map has no keys but these, which are separated by spaces.
    pub(super) fn with_keys(&self, keys: &str) -> Result<&Entry, Diagnostic> {
        let known = Vec::from_iter(keys.split(' '));
        let unknown = self.fields()?.into_iter().find(|(key, _)| !known.contains(&key.as_str()));
        let Some((key, entry)) = unknown else { return Ok(self) };
        Err(entry.error(format!("unknown key `{key}`")).help(suggest(&key, known, "keys")))
    }

    pub(super) fn require(&self, key: &str) -> Result<Entry, Diagnostic> {
        self.fields()?
            .remove(key)
            .filter(|field| !field.node.is_null())
            .ok_or_else(|| self.error(format!("`{key}` is missing")))
    }

    pub(super) fn get(&self, key: &str) -> Entry {
        let null = YamlNode { line: self.node.line, value: YamlValue::Plain(String::new()) };
        self.require(key).unwrap_or_else(|_| self.child(&null))
    }

    pub(super) fn items(&self) -> Result<Vec<Entry>, Diagnostic> {
        match &self.node.value {
            YamlValue::List(items) => Ok(items.iter().map(|item| self.child(item)).collect()),
            _ if self.node.is_null() => Ok(Vec::new()),
            _ => Err(self.error("this must be a list").help("write [a, b]")),
        }
    }

    /// Returns any scalar as it is written.
    pub(super) fn text(&self) -> Result<String, Diagnostic> {
        self.node.text().map(String::from).ok_or_else(|| self.error("this must be a single value"))
    }

    /// Returns a scalar that YAML reads as a string, as the arguments of Java methods need it.
    pub(super) fn string(&self) -> Result<String, Diagnostic> {
        match self.json() {
            Value::String(text) => Ok(text),
            other => Err(self
                .error(format!("YAML reads `{}` as {other}, but Flux needs a string", self.text()?))
                .help("put it in quotes")),
        }
    }

    pub(super) fn strings(&self) -> Result<Vec<String>, Diagnostic> {
        let items = self.items()?;
        let previous =
            [""].into_iter().chain(items.iter().map(|item| item.node.text().unwrap_or_default()));
        items.iter().zip(previous).map(|(item, name)| item.string_after(name)).collect()
    }

    /// As [`Entry::string`], but the error does not quote a value after the name of a secret.
    pub(super) fn string_after(&self, name: &str) -> Result<String, Diagnostic> {
        self.string().map_err(|problem| match is_secret_name(name) {
            true => Diagnostic { message: "Flux needs this secret as a string".into(), ..problem },
            false => problem,
        })
    }

    pub(super) fn json(&self) -> Value {
        match &self.node.value {
            _ if self.node.is_null() => Value::Null,
            YamlValue::Plain(text) => scalar(text).unwrap_or_else(|| text.as_str().into()),
            YamlValue::Quoted(text) => text.as_str().into(),
            YamlValue::List(items) => items.iter().map(|item| self.child(item).json()).collect(),
            YamlValue::Map(_) => {
                let fields = self.fields().unwrap_or_default();
                fields.into_iter().map(|(key, value)| (key, value.json())).collect()
            }
        }
    }
}
