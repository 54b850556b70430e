//! Draws cases from a grammar of scripts. `grammar.txt` describes the notation.
//!
//! The generator of `general` does not fit here: it draws only what our planner accepts, and its
//! jobs are scenarios for a cluster.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use stormglass_sim::draw::{Draw, RandomStream};

use super::rows::{SourceTable, draw_inputs, pick};

pub const GRAMMAR: &str = include_str!("grammar.txt");

/// Maximum number of rules that are expanded within each other.
const MAX_NESTING: u32 = 100;

/// Alternatives by the name of their rule. Each is listed once per unit of its weight.
#[derive(Debug)]
pub struct Grammar(BTreeMap<String, Vec<String>>);

impl Grammar {
    /// Reads the rules for a release of Flink, such as `1.20.5`.
    pub fn new(text: &str, release: &str) -> Grammar {
        let suffix = format!(" {}", Vec::from_iter(release.split('.').take(2)).join("."));
        let (mut rules, text) = (BTreeMap::new(), format!("\n{}", text.replace("\n    ", " ")));
        for (name, lines) in text.split("\n[").filter_map(|rule| rule.split_once("]\n")) {
            let lines = lines.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
            let alternatives = lines.flat_map(|line| {
                let weighted = line.split_once(':').and_then(|(weight, text)| {
                    Some(vec![text.trim().to_string(); weight.parse::<u8>().ok()?.into()])
                });
                weighted.unwrap_or_else(|| vec![line.to_string()])
            });
            rules.insert(name.trim_end_matches(&suffix).to_string(), alternatives.collect());
        }
        Grammar(rules)
    }

    /// Draws a script of two to four operators in a row, with its inputs. Each third seed crashes.
    ///
    /// # Errors
    /// If a rule is missing or does not end.
    pub fn draw(&self, seed: u64) -> Result<Json, String> {
        let mut random = RandomStream::new(seed, &[]);
        let depth = random.between(2, 4);
        let (text, relations, tables) = Default::default();
        let mut script = ScriptDraft { grammar: self, random, text, relations, tables, nesting: 0 };
        script.add("{settings}", "", 0)?;
        script.add("{sink}", "out_t", depth)?;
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
}

struct ScriptDraft<'a> {
    grammar: &'a Grammar,
    random: RandomStream,
    text: String,
    /// The rule and the name of each table and view.
    relations: Vec<(String, String)>,
    tables: Vec<SourceTable>,
    nesting: u32,
}

/// The statement that is being drawn.
struct StatementDraft {
    /// Number of operators in a row that its first input has.
    depth: u64,
    /// Texts of the references that have one value in the statement.
    fixed: BTreeMap<String, String>,
}

impl ScriptDraft<'_> {
    /// Draws statements, and appends them after those of their inputs. Returns their text.
    fn add(&mut self, template: &str, name: &str, depth: u64) -> Result<String, String> {
        let fixed = BTreeMap::from([("table".to_string(), name.to_string())]);
        let text = self.expand(template, &mut StatementDraft { depth, fixed })?;
        let statements = text.split(';').map(str::trim).filter(|statement| !statement.is_empty());
        self.text.extend(statements.map(|statement| format!("{statement};\n")));
        Ok(text)
    }

    fn expand(&mut self, template: &str, statement: &mut StatementDraft) -> Result<String, String> {
        let mut text = template.to_string();
        while let Some((before, rest)) = text.split_once("<<")
            && let Some((parts, after)) = rest.split_once(">>")
        {
            let part = *pick(&mut self.random, &Vec::from_iter(parts.split('|')));
            text = format!("{before}{part}{after}");
        }
        let mut expanded = String::new();
        for letter in text.chars() {
            // The quantifier of a pattern is no reference.
            if letter == '}'
                && let Some((before, reference)) = expanded.rsplit_once('{')
                && reference.contains(char::is_alphabetic)
            {
                expanded = format!("{before}{}", self.resolve(reference, statement)?);
            } else {
                expanded.push(letter);
            }
        }
        Ok(expanded)
    }

    fn resolve(&mut self, name: &str, statement: &mut StatementDraft) -> Result<String, String> {
        if let Some(text) = statement.fixed.get(name) {
            return Ok(text.clone());
        }
        let text = match name.split_at_checked(1) {
            Some(("=", rule)) => self.alternative(rule, statement)?,
            Some(("@", rule)) => match rule.strip_suffix('2') {
                Some(rule) => self.second_input(rule, statement.depth)?,
                None => self.input(rule, statement.depth)?,
            },
            _ => return self.alternative(name, statement),
        };
        statement.fixed.insert(name.to_string(), text.clone());
        Ok(text)
    }

    fn alternative(
        &mut self,
        rule: &str,
        statement: &mut StatementDraft,
    ) -> Result<String, String> {
        let Some(all) = self.grammar.0.get(rule).filter(|all| !all.is_empty()) else {
            return Err(format!("the rule `[{rule}]` has no alternative: add one"));
        };
        if self.nesting == MAX_NESTING {
            return Err(format!("the rule `[{rule}]` does not end: add a simple alternative"));
        }
        self.nesting += 1;
        let template = pick(&mut self.random, all);
        let text = self.expand(template, statement);
        self.nesting -= 1;
        text
    }

    /// Declares a view, or a table at depth 0. Returns its name.
    fn input(&mut self, rule: &str, depth: u64) -> Result<String, String> {
        let name;
        if depth > 0 && self.grammar.0.contains_key(rule) {
            let mut view = StatementDraft { depth: depth - 1, fixed: BTreeMap::new() };
            let query = self.alternative(rule, &mut view)?;
            name = format!("v{}", self.relations.len() + 1);
            self.text += &format!("CREATE VIEW {name} AS {};\n", query.trim());
        } else {
            name = format!("t{}", self.relations.len() + 1);
            let declaration = self.add(&format!("{{{rule} table}}"), &name, 0)?;
            self.tables.push(SourceTable { name: name.clone(), declaration });
        }
        self.relations.push((rule.to_string(), name.clone()));
        Ok(name)
    }

    /// As `input`, but one in ten is a table or view that is read already.
    fn second_input(&mut self, rule: &str, depth: u64) -> Result<String, String> {
        let known = Vec::from_iter(self.relations.iter().filter(|(other, _)| other == rule));
        match self.random.below(10) {
            0 if !known.is_empty() => Ok(pick(&mut self.random, &known).1.clone()),
            1..=3 => self.input(rule, depth.min(1)),
            _ => self.input(rule, 0),
        }
    }
}
