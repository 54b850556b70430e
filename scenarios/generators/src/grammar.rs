//! The grammar from which random SQL is generated. `grammar/grammar.txt` explains the notation and
//! contains the rules.
//!
//! A *dialect* adds or replaces rules. `grammar/general.txt` is the dialect of generated jobs.

use std::collections::BTreeMap;

const RULES: &str = include_str!("grammar/grammar.txt");
pub(crate) const GENERAL: &str = include_str!("grammar/general.txt");
/// Maximum number of references that are expanded in one text.
const MAX_REFERENCES: u32 = 2_000;

/// Rules by name.
#[derive(Debug)]
pub struct Grammar<'a>(BTreeMap<&'a str, GrammarRule<'a>>);

#[derive(Debug)]
struct GrammarRule<'a> {
    position: usize,
    alternatives: Vec<Production<'a>>,
}

/// An alternative of a rule.
#[derive(Clone, Copy, Debug)]
pub struct Production<'a> {
    /// Relative probability of the alternative.
    pub weight: u64,
    /// Name of the alternative; its text if the grammar gives it no name.
    pub name: &'a str,
    /// The property that follows the name; empty if there is none.
    pub property: &'a str,
    /// The SQL, which may refer to other rules.
    pub text: &'a str,
}

/// Makes the random choices while a text is expanded.
pub trait GrammarChoices<'a> {
    /// Chooses one of `all` alternatives of a rule.
    fn alternative(&mut self, rule: &'a str, all: &[Production<'a>]) -> Production<'a>;
    /// Replaces each `<<a|b>>` by one of its parts.
    fn parts(&mut self, text: &str) -> String;
}

impl<'a> Production<'a> {
    /// Parses `WEIGHT NAME, PROPERTY: TEXT`, where the name and the property are optional. A line
    /// without a weight is all text.
    fn parse(line: &'a str) -> Production<'a> {
        let (head, text) = line.split_once(':').unwrap_or_default();
        let (head, property) = head.split_once(", ").unwrap_or((head, ""));
        let (weight, name) = head.split_once(' ').unwrap_or((head, text.trim()));
        match weight.parse() {
            Ok(weight) => Production { weight, name, property, text: text.trim() },
            Err(_) => Production { weight: 1, name: line, property: "", text: line },
        }
    }
}

impl<'a> Grammar<'a> {
    /// Parses the base grammar, and then the rules of `dialect`, which replace those of the same
    /// name.
    pub fn with_dialect(dialect: &'a str) -> Grammar<'a> {
        let mut rules = BTreeMap::new();
        for (position, rule) in RULES.split("\n[").chain(dialect.split("\n[")).enumerate() {
            let Some((name, mut rest)) = rule.split_once("]\n") else { continue };
            let mut alternatives = Vec::new();
            while !rest.is_empty() {
                // An alternative extends over the indented lines that follow it.
                let mut ends = rest.match_indices('\n').map(|(offset, _)| offset + 1);
                let end =
                    ends.find(|offset| !rest[*offset..].starts_with(' ')).unwrap_or(rest.len());
                if !rest.starts_with(['#', '\n']) {
                    alternatives.push(Production::parse(rest[..end].trim_end()));
                }
                rest = &rest[end..];
            }
            if !alternatives.is_empty() {
                rules.insert(name, GrammarRule { position, alternatives });
            }
        }
        Grammar(rules)
    }

    /// Returns the alternatives of a rule; empty if the rule is unknown.
    pub fn alternatives(&self, rule: &str) -> &[Production<'a>] {
        self.0.get(rule).map_or(&[], |rule| &rule.alternatives)
    }

    /// Expands the references in a text, in the order of their rules. Other names in braces, such
    /// as inputs, are left as they are.
    ///
    /// # Errors
    /// If the expansion of a recursive rule does not terminate.
    pub fn fill(&self, text: &str, choices: &mut dyn GrammarChoices<'a>) -> Result<String, String> {
        let (mut text, mut values) = (choices.parts(text), BTreeMap::new());
        let mut expanded = 0;
        while let Some((_, reference, rule)) = self.first_reference(&text) {
            expanded += 1;
            if expanded > MAX_REFERENCES {
                return Err(format!("the rule `[{rule}]` does not end: add a simple alternative"));
            }
            let reference = format!("{{{reference}}}");
            // `{~name}` is chosen anew at each place. Any other reference keeps its first value.
            if reference.contains('~') || !values.contains_key(&reference) {
                let chosen = match self.alternatives(rule) {
                    [only] => *only,
                    all => choices.alternative(rule, all),
                };
                values.insert(reference.clone(), choices.parts(chosen.text));
            }
            text = text.replacen(&reference, &values[&reference], 1);
        }
        Ok(text)
    }

    /// Returns the position of the earliest rule that a text refers to, the reference, and the
    /// name of the rule.
    fn first_reference<'t>(&self, text: &'t str) -> Option<(usize, &'t str, &'a str)> {
        let references = text.split('{').filter_map(|rest| {
            let (reference, _) = rest.split_once('}')?;
            // `{~name}` and `{name2}` both refer to the rule `name`.
            let name = reference.trim_matches(['~', '2']);
            let (name, rule) = self.0.get_key_value(name)?;
            Some((rule.position, reference, *name))
        });
        references.min()
    }
}
