//! Fills in shell-style placeholders: `${NAME}` and `${NAME:-default}`.
//!
//! A placeholder without a value is tolerated where rows cannot depend on it: in options and in
//! names. Secret values are replaced by substitutes.

use std::collections::{BTreeMap, BTreeSet};

use regex_lite::Captures;
use stormglass_format::problem::Diagnostic;
use stormglass_format::problem::source_map::ScriptPlace;
use stormglass_format::secrets::{Secrets, hide_value};
use stormglass_format::yaml::error_at;
use stormglass_sql_plan::{is_secret_name, is_secret_variable, redact_secrets, secrets_in_value};

use super::regex;

const PLACEHOLDER: &str =
    r"\$\{(?:env:)?(?P<name>[A-Za-z_][^}\s']*?)(?::[-=](?P<default>[^}]*)|:\?[^}]*)?\}";
/// A comment, an option with its value, other quoted text, or a placeholder outside these.
const TOKEN: &str = concat!(
    r"(?P<comment>--.*|/\*(?:[^+](?s:.*?))??\*/)|",
    r"(?P<option>(?:'[\w.-]+'\s*=|(?i:\bJAR))\s*'(?:[^']|'')*')|'[^']*'|`[^`]*`|\$\{[^}]*\}",
);

/// A comment, a string literal, or the name of a table, database or catalog after its keyword.
const NAME: &str = concat!(
    r"--.*|/\*(?s:.*?)\*/|'[^']*'|(?P<name>`[^`]*`|(?:\$\{[^}]*\}|\w)+\.|",
    r"(?i:\b(?:(?:TABLE|INTO|OVERWRITE|FROM|JOIN|USE|CATALOG|DATABASE|EXISTS|VIEW)\s+)+)",
    r"(?:\$\{[^}]*\}|`[^`]*`|[\w.])+)",
);

/// A list of options that begins with the connector, and in which placeholders can stand for more.
const OPTIONS: &str = concat!(
    r"(?i)\bWITH\s*\(\s*'connector'\s*=\s*'[^']*'",
    r"(?:[\s,]|--.*|'[^']*'\s*=\s*'(?:[^']|'')*'|\$\{[^}]*\})*\)",
);
/// A comment, an option, a placeholder or a comma in such a list.
const OPTION: &str = r"--.*|(?P<option>'[^']*'\s*=\s*'(?:[^']|'')*')|(?P<other>\$\{[^}]*\}|,)";

/// The values of placeholders, and the record of their use.
pub struct Variables<'a> {
    given: BTreeMap<String, String>,
    environment: &'a dyn Fn(&str) -> Option<String>,
    /// Names of all placeholders that were met.
    pub seen: BTreeSet<String>,
    from_environment: BTreeSet<String>,
    /// Names of the command-line options in source files that have their defaults.
    defaulted: BTreeSet<String>,
    /// Names of the placeholders without a value that stand for whole options.
    for_options: BTreeSet<String>,
    /// Names of the placeholders without a value that stand for themselves in a name.
    in_names: BTreeSet<String>,
    /// Names of the placeholders that occur anywhere except as a password.
    shown: BTreeSet<String>,
    /// The secrets among their values, which can affect the real result.
    pub shown_secrets: Secrets,
}

impl<'a> Variables<'a> {
    /// The `given` values take precedence over the environment.
    pub fn new(
        given: BTreeMap<String, String>,
        environment: &'a dyn Fn(&str) -> Option<String>,
    ) -> Self {
        let (seen, from_environment, shown, shown_secrets) = Default::default();
        let (defaulted, for_options, in_names) = Default::default();
        Variables {
            given,
            environment,
            seen,
            from_environment,
            defaulted,
            for_options,
            in_names,
            shown,
            shown_secrets,
        }
    }

    /// Returns the names of the placeholders that stand only in the places of passwords.
    pub fn passwords(&self) -> Vec<String> {
        self.seen.difference(&self.shown).cloned().collect()
    }

    /// Returns the variables of the environment whose values a report can show.
    pub fn exposed(&self) -> BTreeSet<String> {
        let shown = self.from_environment.intersection(&self.shown);
        shown.filter(|name| !is_secret_variable(name)).cloned().collect()
    }

    /// Records the placeholders of a text from which the secrets have been removed.
    fn note_shown(&mut self, redacted: &str) {
        if redacted.contains("${") {
            let pattern = regex(PLACEHOLDER);
            self.shown
                .extend(pattern.captures_iter(redacted).map(|found| found["name"].to_string()));
        }
    }

    /// Returns the value of a placeholder, with substitutes for its secrets.
    fn value(&mut self, placeholder: &Captures<'_>) -> Option<String> {
        let name = &placeholder["name"];
        self.seen.insert(name.into());
        let value = self.given.get(name).cloned().or_else(|| {
            (self.environment)(name).inspect(|_| _ = self.from_environment.insert(name.into()))
        });
        let value = match placeholder.name("default") {
            Some(default) if value.as_deref().is_none_or(str::is_empty) => {
                if name.contains('.') {
                    self.defaulted.insert(name.into());
                }
                Some(default.as_str().into())
            }
            _ => value,
        };
        let hide = |secrets: &mut Secrets| {
            let value = value.as_deref()?;
            Some(match self.from_environment.contains(name) && is_secret_variable(name) {
                true => secrets.hide(name, value),
                false => hide_value(name, value, secrets),
            })
        };
        match self.shown.contains(name) {
            true => hide(&mut self.shown_secrets),
            false => hide(&mut Secrets::default()),
        }
    }

    /// Fills the placeholders of SQL that have a value, except in comments.
    pub(super) fn fill(&mut self, sql: &str) -> String {
        if !sql.contains("${") {
            return sql.into();
        }
        let redacted = redact_secrets(sql);
        for token in
            regex(TOKEN).captures_iter(&redacted).filter(|token| token.name("comment").is_none())
        {
            self.note_shown(&token[0]);
        }
        let fill = |token: &Captures<'_>| match token.name("comment") {
            Some(comment) => comment.as_str().to_string(),
            None => {
                self.replace(&token[0], if token.name("option").is_some() { "''" } else { "'" })
            }
        };
        let filled = regex(TOKEN).replace_all(sql, fill).into_owned();
        let filled =
            regex(OPTIONS).replace_all(&filled, |list: &Captures<'_>| self.drop_options(&list[0]));
        self.fill_names(&filled)
    }

    /// Removes the placeholders between the options of a table. Lines keep their numbers.
    fn drop_options(&mut self, list: &str) -> String {
        let (token, placeholder) = (regex(OPTION), regex(PLACEHOLDER));
        let others = token.captures_iter(list).filter_map(|found| found.name("other"));
        let names =
            others.filter_map(|other| Some(placeholder.captures(other.as_str())?["name"].into()));
        let names: Vec<String> = names.collect();
        if names.is_empty() {
            return list.into();
        }
        self.for_options.extend(names);
        let mut comma = "";
        let rewrite = |found: &Captures<'_>| match (found.name("option"), found.name("other")) {
            (Some(option), _) => {
                format!("{}{}", std::mem::replace(&mut comma, ","), option.as_str())
            }
            (_, Some(_)) => String::new(),
            _ => found[0].to_string(),
        };
        token.replace_all(list, rewrite).into_owned()
    }

    /// Replaces the placeholders in names by their own names. No row depends on these.
    fn fill_names(&mut self, sql: &str) -> String {
        let placeholder = regex(PLACEHOLDER);
        let mut own_name = |found: &Captures<'_>| {
            self.in_names.insert(found["name"].into());
            found["name"].replace(|letter: char| !letter.is_alphanumeric(), "_") + "_"
        };
        let fill = |token: &Captures<'_>| match token.name("name") {
            Some(name) => placeholder.replace_all(name.as_str(), &mut own_name).into_owned(),
            None => token[0].to_string(),
        };
        regex(NAME).replace_all(sql, fill).into_owned()
    }

    /// Fills the placeholders of a configuration that have a value.
    pub fn fill_config(&mut self, text: &str) -> String {
        for line in text.lines().filter(|line| line.contains("${")) {
            let (key, value) = line.split_once(": ").unwrap_or(("", line));
            let mut value = redact_secrets(value);
            for range in secrets_in_value(&value).into_iter().rev() {
                value.replace_range(range, "");
            }
            self.note_shown(key);
            self.note_shown(if is_secret_name(key) { "" } else { &value });
        }
        self.replace(text, "'")
    }

    /// Replaces the placeholders that have a value, writing `quote` for each apostrophe in it.
    fn replace(&mut self, text: &str, quote: &str) -> String {
        if !text.contains("${") {
            return text.into();
        }
        let value = |found: &Captures<'_>| {
            self.value(found).map_or(found[0].to_string(), |value| value.replace('\'', quote))
        };
        regex(PLACEHOLDER).replace_all(text, value).into_owned()
    }

    /// Returns notes on how the placeholders of a script were filled, or an error if one outside
    /// the options has no value. One in an option may stay: no address is contacted, and an option
    /// that has an effect rejects it.
    pub(super) fn account(&self, script: &str, text: &str) -> Result<Vec<String>, Diagnostic> {
        if self.seen.is_empty() {
            return Ok(Vec::new());
        }
        let (mut kept_in_options, mut missing, mut first_missing) =
            (BTreeSet::new(), BTreeSet::new(), None);
        let mut hidden = BTreeSet::new();
        let (tokens, placeholder) = (regex(TOKEN), regex(PLACEHOLDER));
        for token in tokens.captures_iter(text).filter(|token| token.name("comment").is_none()) {
            if token.name("option").is_none() {
                hidden.extend(Secrets::names_in(&token[0]).map(String::from));
            }
            let names = placeholder.captures_iter(&token[0]).map(|found| found["name"].to_string());
            for name in
                names.filter(|name| self.seen.contains(name) && !self.given.contains_key(name))
            {
                if token.name("option").is_some() {
                    kept_in_options.insert(name);
                } else {
                    first_missing = first_missing.or(token.get(0).map(|whole| whole.start()));
                    missing.insert(name);
                }
            }
        }
        let list = |names: &BTreeSet<String>| {
            Vec::from_iter(names.iter().map(|name| format!("${{{name}}}"))).join(", ")
        };
        if let (Some(offset), Some(name)) = (first_missing, missing.first()) {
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
            (&kept_in_options, "kept in options, for lack of a value (--var)"),
            (&self.defaulted, "left at their defaults, for lack of a value (--var)"),
            (
                &self.for_options,
                "treated as options without an effect, for lack of a value (--var)",
            ),
            (&self.in_names, "treated as names, for lack of a value (--var)"),
        ];
        let notes = notes.into_iter().filter(|(names, _)| !names.is_empty());
        let mut notes =
            Vec::from_iter(notes.map(|(names, label)| format!("{label}: {}", list(names))));
        if !hidden.is_empty() {
            notes.push(format!(
                "queries compute with a substitute for {}, so rows can differ from the real ones; \
                 rename a placeholder that is not a secret",
                Vec::from_iter(hidden).join(", ")
            ));
        }
        Ok(notes)
    }
}
