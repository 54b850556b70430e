//! The values of secrets, which only a user's programs receive.
//!
//! Everywhere else a secret is its *stand-in*, `__SECRET_NAME__`. A case has no values, so a
//! program that it starts gets that of the environment variable `NAME`, or else the stand-in.

use std::collections::BTreeMap;
use std::fmt;

use crate::values::quoted;

const PREFIX: &str = "__SECRET_";
const SUFFIX: &str = "__";
/// Length from which a text equals a secret only if it is a copy. `root` is also a word.
const DISTINCT_LENGTH: usize = 12;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct SecretValue {
    text: String,
    is_number: bool,
}

/// Secrets by name. They can be neither printed nor serialized.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Secrets(BTreeMap<String, SecretValue>);

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

fn stand_in(name: &str) -> String {
    format!("{PREFIX}{name}{SUFFIX}")
}

/// Returns a text as it stands between the quotes of JSON.
fn escaped(text: &str) -> String {
    let json = quoted(text);
    json[1..json.len() - 1].to_string()
}

impl Secrets {
    /// Returns the names in the stand-ins of a text.
    pub fn names_in(text: &str) -> impl Iterator<Item = &str> {
        let names = text.split(PREFIX).skip(1).filter_map(|rest| Some(rest.split_once(SUFFIX)?.0));
        names.filter(|name| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
    }

    /// Keeps a text, and returns its stand-in. An empty text and a stand-in stay as they are.
    pub fn hide(&mut self, name: &str, text: &str) -> String {
        if text.is_empty() || Secrets::names_in(text).any(|name| stand_in(name) == text) {
            return text.to_string();
        }
        self.insert(name, SecretValue { text: text.into(), is_number: false })
    }

    /// Keeps a number, and returns its stand-in.
    pub fn hide_number(&mut self, name: &str, number: i128) -> String {
        self.insert(name, SecretValue { text: number.to_string(), is_number: true })
    }

    fn insert(&mut self, name: &str, value: SecretValue) -> String {
        let words = name.split(|c: char| !c.is_ascii_alphanumeric());
        let mut name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("_");
        name.make_ascii_uppercase();
        while self.0.get(&name).is_some_and(|other| *other != value) {
            name += "_NEXT";
        }
        self.0.insert(name.clone(), value);
        stand_in(&name)
    }

    /// Adds secrets, which replace those of the same name.
    pub fn add(&mut self, later: &Secrets) {
        self.0.extend(later.0.clone());
    }

    /// Returns a value. One from the environment is kept, so that it can be concealed.
    #[allow(clippy::disallowed_methods, reason = "programs inherit the environment anyway")]
    fn value(&mut self, name: &str) -> Option<SecretValue> {
        if !self.0.contains_key(name) {
            let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
            self.0.insert(name.into(), SecretValue { text, is_number: false });
        }
        self.0.get(name).cloned()
    }

    /// Returns an argument or a variable for a program, with values in place of stand-ins.
    pub fn reveal(&mut self, text: &str) -> String {
        self.replace(text, false)
    }

    /// As [`Secrets::reveal`], for a message in JSON.
    pub fn reveal_json(&mut self, json: &str) -> String {
        self.replace(json, true)
    }

    fn replace(&mut self, text: &str, is_json: bool) -> String {
        let mut text = text.to_string();
        // The value of a secret key can hold the stand-in of a placeholder.
        for _ in 0..2 {
            for name in Vec::from_iter(Secrets::names_in(&text).map(String::from)) {
                let Some(value) = self.value(&name) else { continue };
                if is_json && value.is_number {
                    text = text.replace(&quoted(&stand_in(&name)), &value.text);
                }
                let written = if is_json { escaped(&value.text) } else { value.text };
                text = text.replace(&stand_in(&name), &written);
            }
        }
        text
    }

    /// Returns names and values, the longest first: one value can be a part of another.
    fn longest_first(&self) -> Vec<(&String, &String)> {
        let mut all = Vec::from_iter(self.0.iter().map(|(name, value)| (name, &value.text)));
        all.sort_by_key(|(_, value)| std::cmp::Reverse(value.len()));
        all
    }

    /// Returns a log or an error of a program with stand-ins in place of values. A short value is
    /// replaced only as a whole word.
    pub fn conceal(&self, text: &str) -> String {
        let is_letter = |c: char| c.is_alphanumeric() || c == '_';
        let mut text = text.to_string();
        for (name, value) in self.longest_first() {
            for start in Vec::from_iter(text.rmatch_indices(value.as_str()).map(|(at, _)| at)) {
                let end = start + value.len();
                let is_in_word =
                    text[..start].ends_with(is_letter) || text[end..].starts_with(is_letter);
                if value.len() >= DISTINCT_LENGTH || !is_in_word {
                    text.replace_range(start..end, &stand_in(name));
                }
            }
        }
        text
    }

    /// Returns a message of a program with stand-ins in place of the values that cannot be data.
    pub fn conceal_json(&self, json: String) -> String {
        let distinct = self
            .longest_first()
            .into_iter()
            .filter(|(_, value)| value.len() >= DISTINCT_LENGTH && value.parse::<f64>().is_err());
        distinct.fold(json, |json, (name, value)| json.replace(&escaped(value), &stand_in(name)))
    }
}
