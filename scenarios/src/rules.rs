//! Evaluates the user's own rules about rows: conditions that must `always` hold, and the rows that
//! a sink is expected to have for an input.
//!
//! A rule is a closure of the topology or a query. Both read the `tables` of the sinks and of the
//! input. A *commit* is an instant at which changes of a sink become visible.

use std::collections::BTreeSet;

use stormglass_api::topology::Topology;
use stormglass_api::topology::rules::{Condition, JobInput, Rule, Rules, Seen, UntypedRows};
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::problem::{Diagnostic, SourceLocation};
use stormglass_format::scenario::Scenario;
use stormglass_inputs::rows::{PublishedRow, RowField};
pub use stormglass_reference_sql::StaticTable;
use stormglass_reference_sql::select;
use stormglass_runner::difference::RowDifference;
use stormglass_runner::panics;
use stormglass_runner::rule::SqlRule;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation};

use self::tables::GrowingTable;
use crate::outcome::rows::SinkRows;

pub mod expected;
pub mod tables;

/// Number of rows that one rule may read in a run, over all commits. That takes some seconds.
const MAX_ROWS_READ: usize = 20_000_000;

/// A rule that must hold after each commit.
#[derive(Clone, Copy, Debug)]
pub enum Always<'a> {
    /// A closure, with all rules of its topology.
    Closure(&'a Rule<Condition>, &'a Rules),
    /// A query whose first column must not be false in any row.
    Query(SqlRule<'a>),
}

/// The result of checking a rule on all commits of a run.
#[derive(Debug)]
pub enum RuleResult {
    /// The rule was true after a commit, and never false.
    Holds,
    /// The first commit after which the rule was false.
    Violated(Box<Violation>),
    /// There was no commit, or the query has only given null.
    NeverEvaluated,
}

/// The value of a rule after one commit.
enum Truth {
    True,
    Unknown,
    /// With the false row of a query, if it has further columns.
    False(Option<String>),
}

impl<'a> Always<'a> {
    /// Returns the rules of a job.
    pub fn of_job(scenario: &'a Scenario, topology: &'a Topology) -> Vec<Self> {
        let rules = topology.rules();
        let closures = rules.always.iter().map(|rule| Always::Closure(rule, rules));
        let queries = scenario.always.iter().map(|text| Always::Query(SqlRule::new(text)));
        closures.chain(queries).collect()
    }

    /// Returns the name in reports, obligations and signatures.
    pub fn name(&self) -> String {
        match self {
            Always::Closure(rule, _) => rule.name.to_string(),
            Always::Query(rule) => rule.name(),
        }
    }

    /// Whether the rule may read a sink or an input.
    pub fn may_read(&self, table: &str) -> bool {
        match self {
            Always::Closure(..) => true,
            Always::Query(rule) => rule.mentions(table),
        }
    }

    /// Evaluates the rule after each commit of a sink that it may read.
    ///
    /// # Errors
    /// If the rule is invalid, panics, or would take too long.
    pub fn check(
        &self,
        sinks: &[SinkRows],
        input: &[StaticTable],
    ) -> Result<RuleResult, Diagnostic> {
        let mut tables = Vec::from_iter(sinks.iter().map(GrowingTable::new));
        let read = sinks.iter().filter(|sink| self.may_read(&sink.sink));
        let commits = BTreeSet::from_iter(read.flat_map(|sink| &sink.changes).map(|row| row.at));
        // The types of an empty sink can be unknown, and then a valid query fails.
        let has_types =
            tables.iter().all(|table| table.has_types() || !self.may_read(table.name()));
        let mut all = Vec::from_iter(tables.iter().map(GrowingTable::visible));
        all.extend_from_slice(input);
        if commits.is_empty() && has_types && matches!(self, Always::Query(_)) {
            // This finds the errors of the query. A rule can also say that a sink stays empty.
            let is_true = matches!(self.evaluate(&all, sinks.len())?, Truth::True);
            if is_true && sinks.iter().any(|sink| !sink.changes.is_empty()) {
                return Ok(RuleResult::Holds);
            }
        }

        let mut result = RuleResult::NeverEvaluated;
        let mut rows_read = 0;
        for at in commits {
            for (table, visible) in tables.iter_mut().zip(&mut all) {
                if self.may_read(table.name()) && table.advance(at) {
                    *visible = table.visible();
                }
            }
            rows_read += all.iter().map(|table| table.rows.len()).sum::<usize>();
            if rows_read > MAX_ROWS_READ {
                return if let RuleResult::Violated(_) = result {
                    Ok(result)
                } else {
                    Err(self.too_slow())
                };
            }
            let truth = match self.evaluate(&all, sinks.len()) {
                Err(_) if !has_types && matches!(self, Always::Query(_)) => Truth::Unknown,
                truth => truth?,
            };
            match (truth, &mut result) {
                (Truth::False(_), RuleResult::Violated(_)) => {}
                (Truth::False(values), _) => {
                    result = RuleResult::Violated(Box::new(self.violation(at, values, sinks)));
                }
                (_, RuleResult::Violated(violation)) => {
                    if let Finding::RuleViolated { lasted, .. } = &mut violation.finding {
                        *lasted = Some(at.since(violation.at));
                    }
                    break;
                }
                (Truth::True, _) => result = RuleResult::Holds,
                (Truth::Unknown, _) => {}
            }
        }
        Ok(result)
    }

    fn too_slow(&self) -> Diagnostic {
        let message = format!(
            "the rule `{}` would read more than {} million rows, because it runs after each commit",
            self.name(),
            MAX_ROWS_READ / 1_000_000
        );
        Diagnostic::new("", message).help("use a shorter input, or state the final rows instead")
    }

    /// Evaluates the rule on tables of which the first `sinks` are those of the sinks.
    fn evaluate(&self, tables: &[StaticTable], sinks: usize) -> Result<Truth, Diagnostic> {
        match self {
            Always::Closure(rule, rules) => {
                let tables = untyped(tables);
                let seen = Seen::new(&tables[..sinks], JobInput::new(&tables[sinks..], rules));
                let holds = call(rule, || (rule.function)(&seen))?;
                Ok(if holds { Truth::True } else { Truth::False(None) })
            }
            Always::Query(rule) => truth_of(rule, &run_query(rule, "`always`", tables)?),
        }
    }

    fn violation(&self, at: Instant, values: Option<String>, sinks: &[SinkRows]) -> Violation {
        let mut read = sinks.iter().filter(|sink| self.may_read(&sink.sink));
        let sink = read.find(|sink| sink.changes.iter().any(|change| change.at == at));
        let sink = sink.expect("a sink has committed");
        let mut commit = RowDifference::default();
        for change in sink.changes.iter().filter(|change| change.at == at) {
            let rows =
                if change.kind.adds() { &mut commit.unexpected } else { &mut commit.missing };
            rows.push(change.row.json());
        }
        let place = match self {
            Always::Closure(rule, _) => Some(Name(place_of(rule))),
            Always::Query(_) => None,
        };
        let rule = Name(self.name());
        let subject = Subject::Component(rule.clone());
        let values = values.map(UserText);
        let sink = Name(sink.sink.clone());
        let finding = Finding::RuleViolated { rule, place, values, lasted: None, sink, commit };
        Violation { subject, finding, at, events: Vec::new() }
    }
}

/// Reads the result of a query as SQL's `CHECK` does: only a false value violates it.
fn truth_of(rule: &SqlRule<'_>, result: &StaticTable) -> Result<Truth, Diagnostic> {
    let ty = result.types[0].as_deref().unwrap_or_default();
    if ty != "BOOLEAN" {
        let message = format!("the rule `{}` selects {ty}, and no condition", rule.name());
        let help = "begin with one, as in SELECT SUM(delta) = 0 FROM entries";
        return Err(Diagnostic::new("", message).help(help));
    }
    let Some(row) = result.rows.iter().find(|row| row[0] == Value::Bool(false)) else {
        let is_null = |row: &Vec<Value>| row[0] == Value::Null;
        let is_unknown = !result.rows.is_empty() && result.rows.iter().all(is_null);
        return Ok(if is_unknown { Truth::Unknown } else { Truth::True });
    };
    let fields = fields_of(result);
    let others = PublishedRow { values: row[1..].into(), fields: fields[1..].into() };
    Ok(Truth::False((row.len() > 1).then(|| others.to_string())))
}

fn fields_of(table: &StaticTable) -> Vec<RowField> {
    RowField::from_columns(table.columns.iter().cloned().zip(table.types.iter().cloned()))
}

/// Runs the query of a rule. `key` says in errors where the user has stated it.
fn run_query(
    rule: &SqlRule<'_>,
    key: &str,
    tables: &[StaticTable],
) -> Result<StaticTable, Diagnostic> {
    select(tables, rule.query).map_err(|error| {
        let problem = Diagnostic::new(&format!("the query of {key}"), error.message);
        problem.help(error.help).at(SourceLocation::from_range(rule.query, error.span))
    })
}

fn untyped(tables: &[StaticTable]) -> Vec<UntypedRows<'_>> {
    let views = tables.iter().map(|table| UntypedRows {
        name: &table.name,
        fields: &table.columns,
        rows: &table.rows,
    });
    views.collect()
}

fn place_of<F: ?Sized>(rule: &Rule<F>) -> String {
    format!("{}:{}", rule.place.file(), rule.place.line())
}

/// Calls the closure of a rule, and turns its panic into an error.
fn call<F: ?Sized, T>(rule: &Rule<F>, function: impl FnOnce() -> T) -> Result<T, Diagnostic> {
    panics::catch(function).map_err(|(message, location)| {
        let message = format!("the rule `{}` panics at {location}: {message}", rule.name);
        Diagnostic::new(&place_of(rule), message)
    })
}
