//! Draws queries from the grammar. `dialect.txt` gives each a text for Stormglass and for SQLite.

use stormglass_generators::grammar::Grammar;
use stormglass_tests::random_sql::{FreeChoices, first_input};

use super::TestRng;
use super::tables::Table;

/// A further table is declared only if no other fits, or if there are fewer than this.
const USUAL_TABLES: usize = 3;

/// Renders a query in Stormglass's (Flink's) dialect.
pub(super) fn in_flink(text: &str) -> String {
    in_dialect(text, 0)
}

/// Renders a query in SQLite's dialect.
pub(super) fn in_sqlite(text: &str) -> String {
    in_dialect(text, 1)
}

fn in_dialect(text: &str, dialect: usize) -> String {
    // Stack of open brackets, each with the dialect of its current branch.
    let (mut open, mut result) = (Vec::new(), String::new());
    for letter in text.chars() {
        match letter {
            '«' => open.push(0),
            '¦' => *open.last_mut().expect("a bracket is open") = 1,
            '»' => drop(open.pop()),
            _ if open.iter().all(|other| *other == dialect) => result.push(letter),
            _ => {}
        }
    }
    result
}

/// Returns a query of one to three operators in a row, and the tables that it reads.
pub(super) fn query(rng: &mut TestRng) -> (String, Vec<Table>) {
    let grammar = Grammar::with_dialect(include_str!("dialect.txt"));
    let depth = 1 + rng.below(3);
    let mut draft = QueryDraft { grammar, rng, tables: Vec::new() };
    (draft.expand("query", depth), draft.tables)
}

struct QueryDraft<'a> {
    grammar: Grammar<'static>,
    rng: &'a mut TestRng,
    tables: Vec<Table>,
}

impl QueryDraft<'_> {
    fn expand(&mut self, rule: &str, depth: usize) -> String {
        let choices = &mut FreeChoices(&mut self.rng.0);
        let mut text = self.grammar.fill(&format!("{{{rule}}}"), choices).unwrap();
        let sides: &[&str] = if text.contains(" y ON ") { &["x.", "y."] } else { &[""] };
        while text.contains('§') {
            text = text.replacen('§', self.rng.pick(sides), 1);
        }
        while let Some(input) = first_input(&text) {
            let rule = input.trim_end_matches('2');
            let depth = if rule == input { depth } else { depth.min(self.rng.below(2)) };
            let relation = if depth == 0 || self.grammar.alternatives(rule).is_empty() {
                self.table(rule)
            } else {
                format!("({})", self.expand(rule, depth - 1))
            };
            text = text.replace(&format!("{{@{input}}}"), &relation);
        }
        text
    }

    /// Returns the name of a table that fits a rule.
    fn table(&mut self, rule: &str) -> String {
        let fits = |table: &Table| match rule {
            "timed" | "events" => table.is_timed(),
            "keyed" => table.is_keyed(),
            "versions" => table.has_versions(),
            _ => true,
        };
        let known = Vec::from_iter(self.tables.iter().filter(|table| fits(table)));
        if !known.is_empty() && (self.tables.len() >= USUAL_TABLES || self.rng.percent(40)) {
            return self.rng.pick(&known).name.clone();
        }
        let name = format!("t{}", self.tables.len() + 1);
        let mut new_tables = std::iter::repeat_with(|| Table::new(name.clone(), self.rng));
        self.tables.extend(new_tables.find(fits));
        name
    }
}
