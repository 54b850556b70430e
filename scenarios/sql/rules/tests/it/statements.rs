//! Tests valid and invalid statements against the known results in `statements.txt`.
//!
//! Generated jobs are always valid, so they reveal neither a missing error nor a redundant
//! operator.

use std::ops::RangeInclusive;

use stormglass_flink_rules::explanations;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_sql_plan::{FlinkVersion, Script, ScriptError};

const TEXT: &str = include_str!("statements.txt");
const SHOWN: &str = "> ";
const QUERY_STARTS: [&str; 4] = ["SELECT", "WITH", "INSERT", "("];
const CLEAN_UP: [&str; 3] = ["RESET", "DROP TABLE IF EXISTS u", "DROP VIEW IF EXISTS u"];

#[derive(Clone, Copy)]
struct Section {
    cases: &'static str,
}

struct Variant {
    text: String,
    expected: Expected,
}

enum Expected {
    Accepted,
    Refused,
    /// The start of each line of its errors and plans.
    Shown(Vec<&'static str>),
}

impl Section {
    fn all() -> impl Iterator<Item = Section> {
        let named = TEXT.split("\n## ").skip(1).filter_map(|section| section.split_once('\n'));
        named.map(|(_heading, cases)| Section { cases })
    }

    fn variants(self) -> Vec<Variant> {
        let (lines, mut variants) = (Vec::from_iter(self.cases.lines()), Vec::new());
        for case in lines.chunk_by(|_, next| next.starts_with(SHOWN)) {
            let shown = Vec::from_iter(case.iter().filter_map(|line| line.strip_prefix(SHOWN)));
            let expected =
                if shown.is_empty() { Expected::Accepted } else { Expected::Shown(shown) };
            let mut texts = expand(case[0]).into_iter();
            variants.extend(texts.next().map(|text| Variant { text, expected }));
            variants.extend(texts.map(|text| Variant { text, expected: Expected::Refused }));
        }
        variants
    }

    fn mismatches(self) -> Vec<String> {
        let (variants, mut script) = (self.variants(), NumberedScript::with_tables());
        let ranges = Vec::from_iter(variants.iter().map(|variant| script.append(&variant.text)));
        let options = FlinkOptions::new(FlinkVersion::V2_3).for_script();
        let (planned, errors) = Script::read(&script.text, &options, None);
        let plans = explanations(&planned);
        Vec::from_iter(variants.iter().zip(ranges).filter_map(|(variant, numbers)| {
            let error = errors.iter().find(|error| numbers.contains(&error.statement));
            let own = plans.iter().filter(|(number, _)| numbers.contains(number));
            variant.check(error, own.map(|(_, plan)| plan.as_str()).collect()).err()
        }))
    }
}

impl Variant {
    fn check(&self, refusal: Option<&ScriptError>, plans: String) -> Result<(), String> {
        let found = refusal.map_or(plans, |refusal| format!("error: {}", refusal.error.message));
        let begins_with = |starts: &[&str]| {
            found.lines().count() == starts.len()
                && found.lines().zip(starts).all(|(line, start)| line.starts_with(*start))
        };
        let rule = match &self.expected {
            Expected::Accepted if refusal.is_some() => "be accepted".to_string(),
            Expected::Refused if refusal.is_none() => "be refused".to_string(),
            Expected::Shown(starts) if !begins_with(&starts[..]) => {
                format!("give \"{}\"", starts.join("\n"))
            }
            _ => return Ok(()),
        };
        Err(format!("`{}` must {rule}, but gives \"{}\"", self.text, found.trim_end()))
    }
}

struct NumberedScript {
    text: String,
    statements: usize,
}

impl NumberedScript {
    fn with_tables() -> NumberedScript {
        let (tables, _) = TEXT.split_once("\n## ").expect("there are sections");
        NumberedScript { text: tables.to_string(), statements: tables.matches(';').count() }
    }

    /// Returns the numbers that the statements get. Queries are only explained.
    fn append(&mut self, statements: &str) -> RangeInclusive<usize> {
        let first = self.statements + 1;
        for statement in statements.split("; ").chain(CLEAN_UP) {
            let is_query = QUERY_STARTS.iter().any(|start| statement.starts_with(*start));
            self.text.extend([if is_query { "EXPLAIN " } else { "" }, statement, ";\n"]);
            self.statements += 1;
        }
        first..=self.statements
    }
}

/// Returns the text with the first part of each `<<a|b>>`, and then each text with one other part.
fn expand(case: &str) -> Vec<String> {
    let Some((before, rest)) = case.split_once("<<") else { return vec![case.to_string()] };
    let (parts, after) = rest.split_once(">>").expect("a choice is closed");
    let (right, wrong) = parts.split_once('|').expect("a choice has several parts");
    let endings = expand(after);
    let mut texts = Vec::from_iter(endings.iter().map(|end| format!("{before}{right}{end}")));
    texts.extend(wrong.split('|').map(|part| format!("{before}{part}{}", endings[0])));
    texts
}

#[test]
fn statements_have_their_results() {
    let wrong = Vec::from_iter(Section::all().flat_map(Section::mismatches));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn each_kind_of_wrong_result_is_found() {
    for cases in ["SELECT z FROM t", "SELECT <<k|z|v>> FROM t", "SELECT k FROM t\n> Sink"] {
        assert!(!Section { cases }.mismatches().is_empty(), "{cases}");
    }
}
