//! Draws cases from the grammar of SQL.

use serde_json::{Value as Json, json};
use stormglass_generators::grammar::Grammar;
use stormglass_sim::draw::{Draw, RandomStream};

use super::rows::{SourceTable, draw_inputs};
use crate::random_sql::{FreeChoices, first_input, pick};

/// Returns the dialect of a release of Flink, such as `1.20.5`, with further rules.
pub(super) fn dialect(release: &str, rules: &str) -> String {
    let of_release = if release.starts_with("1.") { "[on conflict]\n1:" } else { "" };
    format!("\n{of_release}\n{rules}")
}

/// Draws a script with a chain of two to four operators, and its inputs. Every third seed has a
/// crash. Fails if a grammar rule is missing or does not terminate.
pub(super) fn draw_case(grammar: &Grammar<'_>, seed: u64) -> Result<Json, String> {
    let mut random = RandomStream::new(seed, &[]);
    let depth = random.between(2, 4);
    let (text, relations, tables) = Default::default();
    let mut script = ScriptDraft { grammar, random, text, relations, tables };
    script.add("settings", "", 0)?;
    script.add("sink", "out_t", depth)?;
    for rest in script.text.split('{').skip(1) {
        // The quantifier of a pattern is not a reference to a rule.
        if let Some((rule, _)) = rest.trim_start_matches('~').split_once('}')
            && rule.contains(char::is_alphabetic)
        {
            return Err(format!("the rule `[{rule}]` has no alternative: add one"));
        }
    }
    let (inputs, steps) = draw_inputs(&script.tables, &mut script.random);
    let note = format!("Generated from seed {seed}.");
    let mut case =
        json!({ "note": note, "script": script.text, "inputs": inputs, "order": "per-key" });
    if script.text.contains("state.ttl") {
        let times = (1..=steps).map(|step| (step.to_string(), (step - 1) * 1_000));
        case["step_at_ms"] = times.collect();
    }
    if seed.is_multiple_of(3) && steps > 2 {
        case["crash_after_step"] = script.random.between(2, steps - 1).into();
    }
    Ok(case)
}

struct ScriptDraft<'a> {
    grammar: &'a Grammar<'a>,
    random: RandomStream,
    text: String,
    /// The rule and the name of each table and view.
    relations: Vec<(String, String)>,
    tables: Vec<SourceTable>,
}

impl ScriptDraft<'_> {
    /// Draws statements, and appends them after those of their inputs. Returns their text.
    fn add(&mut self, rule: &str, table: &str, depth: u64) -> Result<String, String> {
        let text = self.expand(rule, depth)?.replace("{table}", table);
        let statements = text.split(';').map(str::trim).filter(|statement| !statement.is_empty());
        self.text.extend(statements.map(|statement| format!("{statement};\n")));
        Ok(text)
    }

    /// `depth` is the number of operators in a row that the first input has.
    fn expand(&mut self, rule: &str, depth: u64) -> Result<String, String> {
        let choices = &mut FreeChoices(&mut self.random);
        let mut text = self.grammar.fill(&format!("{{{rule}}}"), choices)?;
        while let Some(input) = first_input(&text) {
            let name = match input.strip_suffix('2') {
                Some(rule) => self.second_input(rule, depth)?,
                None => self.input(input, depth)?,
            };
            text = text.replace(&format!("{{@{input}}}"), &name);
        }
        Ok(text)
    }

    /// Declares a view, or a table at depth 0. Returns its name.
    fn input(&mut self, rule: &str, depth: u64) -> Result<String, String> {
        let name;
        if depth > 0 && !self.grammar.alternatives(rule).is_empty() {
            let query = self.expand(rule, depth - 1)?;
            name = format!("v{}", self.relations.len() + 1);
            self.text += &format!("CREATE VIEW {name} AS {};\n", query.trim());
        } else {
            name = format!("t{}", self.relations.len() + 1);
            let declaration = self.add(&format!("{rule} table"), &name, 0)?;
            self.tables.push(SourceTable { name: name.clone(), declaration });
        }
        self.relations.push((rule.to_string(), name.clone()));
        Ok(name)
    }

    /// As `input`, but one time in ten reuses a table or view that is already read.
    fn second_input(&mut self, rule: &str, depth: u64) -> Result<String, String> {
        let known = Vec::from_iter(self.relations.iter().filter(|(other, _)| other == rule));
        match self.random.below(10) {
            0 if !known.is_empty() => Ok(pick(&mut self.random, &known).1.clone()),
            1..=3 => self.input(rule, depth.min(1)),
            _ => self.input(rule, 0),
        }
    }
}
