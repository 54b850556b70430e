//! Placeholders as a shell writes them: `${NAME}` and `${NAME:-default}`.

use std::collections::{BTreeMap, BTreeSet};

use regex_lite::Captures;
use stormglass_format::problem::Diagnostic;
use stormglass_format::source_map::ScriptPlace;
use stormglass_format::yaml::error_at;

use super::regex;

const PLACEHOLDER: &str =
    r"\$\{(?:env:)?(?P<name>[A-Za-z_][^}\s']*?)(?::[-=](?P<default>[^}]*)|:\?[^}]*)?\}";
/// A comment, an option with its value, other quoted text, or a placeholder outside these.
const TOKEN: &str = concat!(
    r"(?P<comment>--.*|/\*(?:[^+](?s:.*?))??\*/)|",
    r"(?P<option>(?:'[\w.-]+'\s*=|(?i:\bJAR))\s*'(?:[^']|'')*')|'[^']*'|`[^`]*`|\$\{[^}]*\}",
);

/// The values of placeholders, and the record of their use.
pub struct Variables<'a> {
    given: BTreeMap<String, String>,
    environment: &'a dyn Fn(&str) -> Option<String>,
    /// Names of all placeholders that were met.
    pub seen: BTreeSet<String>,
    from_environment: BTreeSet<String>,
}

impl<'a> Variables<'a> {
    /// The `given` values take precedence over the environment.
    pub fn new(
        given: BTreeMap<String, String>,
        environment: &'a dyn Fn(&str) -> Option<String>,
    ) -> Self {
        Variables { given, environment, seen: BTreeSet::new(), from_environment: BTreeSet::new() }
    }

    fn value(&mut self, placeholder: &Captures<'_>) -> Option<String> {
        let name = &placeholder["name"];
        self.seen.insert(name.into());
        let value = self.given.get(name).cloned().or_else(|| {
            (self.environment)(name).inspect(|_| _ = self.from_environment.insert(name.into()))
        });
        match placeholder.name("default") {
            Some(default) if value.as_deref().is_none_or(str::is_empty) => {
                Some(default.as_str().into())
            }
            _ => value,
        }
    }

    /// Fills the placeholders of SQL that have a value, except in comments.
    pub(super) fn fill(&mut self, sql: &str) -> String {
        if !sql.contains("${") {
            return sql.into();
        }
        let fill = |token: &Captures<'_>| match token.name("comment") {
            Some(comment) => comment.as_str().to_string(),
            None => {
                self.replace(&token[0], if token.name("option").is_some() { "''" } else { "'" })
            }
        };
        regex(TOKEN).replace_all(sql, fill).into_owned()
    }

    /// Fills the placeholders of a configuration that have a value.
    pub fn fill_config(&mut self, text: &str) -> String {
        self.replace(text, "'")
    }

    /// `quote` stands for each apostrophe of a value.
    fn replace(&mut self, text: &str, quote: &str) -> String {
        if !text.contains("${") {
            return text.into();
        }
        let value = |found: &Captures<'_>| {
            self.value(found).map_or(found[0].to_string(), |value| value.replace('\'', quote))
        };
        regex(PLACEHOLDER).replace_all(text, value).into_owned()
    }

    /// Returns notes on a filled script. An option needs no value: no address is contacted, and
    /// an option with an effect refuses the placeholder.
    pub(super) fn account(&self, script: &str, text: &str) -> Result<Vec<String>, Diagnostic> {
        if self.seen.is_empty() {
            return Ok(Vec::new());
        }
        let (mut kept, mut missing, mut first) = (BTreeSet::new(), BTreeSet::new(), None);
        let (tokens, placeholder) = (regex(TOKEN), regex(PLACEHOLDER));
        for token in tokens.captures_iter(text).filter(|token| token.name("comment").is_none()) {
            let names = placeholder.captures_iter(&token[0]).map(|found| found["name"].to_string());
            for name in names.filter(|it| self.seen.contains(it) && !self.given.contains_key(it)) {
                if token.name("option").is_some() {
                    kept.insert(name);
                } else {
                    first = first.or(token.get(0).map(|all| all.start()));
                    missing.insert(name);
                }
            }
        }
        let list = |names: &BTreeSet<String>| {
            Vec::from_iter(names.iter().map(|name| format!("${{{name}}}"))).join(", ")
        };
        if let (Some(offset), Some(name)) = (first, missing.first()) {
            let place = ScriptPlace::new(script, text, offset);
            let help = format!(
                "add --var {name}=VALUE, or set it in the environment; \
                 --var '{name}=${{{name}}}' keeps the text"
            );
            let message = format!("no value for {}", list(&missing));
            return Err(error_at(&place.file, place.line, message).help(help));
        }
        let notes = [
            (&self.from_environment, "from the environment"),
            (&kept, "kept in options, for lack of a value (--var)"),
        ];
        let notes = notes.into_iter().filter(|(names, _)| !names.is_empty());
        Ok(notes.map(|(names, label)| format!("{label}: {}", list(names))).collect())
    }
}
