//! Secrets, whose values only the user's subprocesses receive.
//!
//! Everywhere else a secret appears as its *substitute*, `__SECRET_NAME__`. A case file stores no
//! values, so a subprocess that it starts gets the value of the environment variable `NAME`, or the
//! substitute if that is not set.

use std::collections::BTreeMap;
use std::fmt;

use crate::values::quoted;

const PREFIX: &str = "__SECRET_";
const SUFFIX: &str = "__";
/// Minimum length at which text that equals a secret is certainly a copy of it. A short secret such
/// as `root` may also be an ordinary word.
const DISTINCT_LENGTH: usize = 12;
/// Minimum length of a secret in the environment. A shorter value is more likely a switch.
const MIN_INHERITED_LENGTH: usize = 8;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct SecretValue {
    text: String,
    is_number: bool,
    /// Whether only the environment has it, and the job does not name it. Data may equal it.
    is_inherited: bool,
}

impl SecretValue {
    fn new(text: String) -> SecretValue {
        SecretValue { text, is_number: false, is_inherited: false }
    }
}

/// Secrets by name. They can be neither printed nor serialized.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Secrets(BTreeMap<String, SecretValue>);

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

fn substitute(name: &str) -> String {
    format!("{PREFIX}{name}{SUFFIX}")
}

/// Escapes text for a JSON string, without the surrounding quotes.
fn escaped(text: &str) -> String {
    let json = quoted(text);
    json[1..json.len() - 1].to_string()
}

impl Secrets {
    /// Returns the names of the secrets whose substitutes occur in `text`.
    pub fn names_in(text: &str) -> impl Iterator<Item = &str> {
        let names = text.split(PREFIX).skip(1).filter_map(|rest| Some(rest.split_once(SUFFIX)?.0));
        names.filter(|name| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
    }

    /// Stores `text` as a secret, and returns its substitute. Empty text, or text that is already a
    /// substitute, is returned unchanged.
    pub fn hide(&mut self, name: &str, text: &str) -> String {
        if text.is_empty() || Secrets::names_in(text).any(|name| substitute(name) == text) {
            return text.to_string();
        }
        self.insert(name, SecretValue::new(text.into()))
    }

    /// Stores a number as a secret, and returns its substitute.
    pub fn hide_number(&mut self, name: &str, number: i128) -> String {
        self.insert(name, SecretValue { is_number: true, ..SecretValue::new(number.to_string()) })
    }

    /// Stores a value under `name` in upper snake case, and returns its substitute. `_NEXT` is
    /// appended while the name belongs to a different value.
    fn insert(&mut self, name: &str, value: SecretValue) -> String {
        let words = name.split(|c: char| !c.is_ascii_alphanumeric());
        let mut name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("_");
        name.make_ascii_uppercase();
        while self.0.get(&name).is_some_and(|other| *other != value) {
            name += "_NEXT";
        }
        self.0.insert(name.clone(), value);
        substitute(&name)
    }

    /// Adds secrets, which replace those of the same name.
    pub fn add(&mut self, later: &Secrets) {
        self.0.extend(later.0.clone());
    }

    /// Adds the secrets that programs inherit from the environment. They are redacted only in logs
    /// and errors. `hide` stores the secrets in one variable; it is called once in a process.
    #[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "it affects only logs")]
    pub fn inherit(&mut self, hide: fn(&str, &str, &mut Secrets) -> String) {
        static ENVIRONMENT: std::sync::OnceLock<Secrets> = std::sync::OnceLock::new();
        let environment = ENVIRONMENT.get_or_init(|| {
            let mut found = Secrets::default();
            for (name, value) in std::env::vars_os() {
                let Some((name, value)) = name.to_str().zip(value.to_str()) else { continue };
                // `PWD` is a folder, and a variable of credentials often names a file.
                if value.len() >= MIN_INHERITED_LENGTH && !std::path::Path::new(value).exists() {
                    hide(name, value, &mut found);
                }
            }
            found
        });
        for (name, value) in &environment.0 {
            let mut name = name.clone();
            if self.0.get(&name).is_some_and(|own| own.text != value.text) {
                name += "_INHERITED";
            }
            self.0.entry(name).or_insert(SecretValue { is_inherited: true, ..value.clone() });
        }
    }

    /// Returns a secret's value. A value read from the environment is stored, so that it can be
    /// redacted later.
    #[allow(clippy::disallowed_methods, reason = "programs inherit the environment anyway")]
    fn value(&mut self, name: &str) -> Option<SecretValue> {
        if self.0.get(name).is_none_or(|known| known.is_inherited) {
            let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
            self.0.insert(name.into(), SecretValue::new(text));
        }
        self.0.get(name).cloned()
    }

    /// Replaces the substitutes in a subprocess's argument or environment variable with their
    /// values.
    pub fn reveal(&mut self, text: &str) -> String {
        self.replace(text, false)
    }

    /// As [`Secrets::reveal`], for a message in JSON.
    pub fn reveal_json(&mut self, json: &str) -> String {
        self.replace(json, true)
    }

    /// Replaces substitutes with their values. In JSON, text is escaped, and a number that makes up
    /// a whole string loses its quotes.
    fn replace(&mut self, text: &str, is_json: bool) -> String {
        let mut text = text.to_string();
        // Two passes, because a secret's value can itself contain the substitute of another secret.
        for _ in 0..2 {
            for name in Vec::from_iter(Secrets::names_in(&text).map(String::from)) {
                let Some(value) = self.value(&name) else { continue };
                if is_json && value.is_number {
                    text = text.replace(&quoted(&substitute(&name)), &value.text);
                }
                let written = if is_json { escaped(&value.text) } else { value.text };
                text = text.replace(&substitute(&name), &written);
            }
        }
        text
    }

    /// Returns names and values, longest value first, because one value can contain another.
    fn longest_first(&self) -> Vec<(&String, &String)> {
        let mut secrets = Vec::from_iter(self.0.iter().map(|(name, value)| (name, &value.text)));
        secrets.sort_by_key(|(_, value)| std::cmp::Reverse(value.len()));
        secrets
    }

    /// Redacts a subprocess's log or error text by replacing secret values with their substitutes.
    /// A short value is replaced only as a whole word.
    pub fn conceal(&self, text: &str) -> String {
        let is_letter = |c: char| c.is_alphanumeric() || c == '_';
        let mut text = text.to_string();
        for (name, value) in self.longest_first() {
            for start in Vec::from_iter(text.rmatch_indices(value.as_str()).map(|(at, _)| at)) {
                let end = start + value.len();
                let is_in_word =
                    text[..start].ends_with(is_letter) || text[end..].starts_with(is_letter);
                if value.len() >= DISTINCT_LENGTH || !is_in_word {
                    text.replace_range(start..end, &substitute(name));
                }
            }
        }
        text
    }

    /// Redacts a subprocess's JSON message. Only long, non-numeric secrets are replaced, because
    /// others could be ordinary data.
    pub fn conceal_json(&self, json: String) -> String {
        let distinct = self
            .longest_first()
            .into_iter()
            .filter(|(name, _)| !self.0[*name].is_inherited)
            .filter(|(_, value)| value.len() >= DISTINCT_LENGTH && value.parse::<f64>().is_err());
        distinct.fold(json, |json, (name, value)| json.replace(&escaped(value), &substitute(name)))
    }
}
