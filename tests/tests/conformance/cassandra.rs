//! Replays traces of Apache Cassandra: a sequence of statements on one table.
//!
//! The table is the replica that the nodes of a cluster run. CQL is implemented here: [`syntax`]
//! parses statements, [`schema`] defines the columns, [`types`] encodes and decodes values, and
//! [`writes`] and [`reads`] execute statements. Error messages are not compared.

use serde_json::{Value, json};
use stormglass_api::planted::PlantedBug;
use stormglass_connectors::cassandra::bugs::LAST_TO_ARRIVE_WINS;
use stormglass_connectors::cassandra::model::replica::TableReplica;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::{scenario, setup};

use crate::{Outcome, first_difference};

mod reads;
mod schema;
mod syntax;
mod types;
mod writes;

use schema::{PartitionKey, RowKey, Schema};
use syntax::{Parser, Statement};

/// Whether a case was recorded from Cassandra.
pub(crate) fn handles_case(folder: &str, system: &str) -> bool {
    folder == "cassandra" || system.starts_with("Apache Cassandra")
}

pub(crate) fn run(case: &Value) -> Outcome {
    run_with(case, None)
}

#[test]
fn a_bug_in_the_replica_fails_a_recorded_case_and_a_campaign() {
    let cases = crate::cases("golden/cassandra/statements.json".as_ref());
    let differs = |case| matches!(run_with(case, Some(LAST_TO_ARRIVE_WINS)), Outcome::Differs(_));
    assert!(cases.iter().any(differs));
    let scenario = scenario("table", &["input.words.count=300", "topology.settings.updates=false"]);
    let run = |seed| Setup { bugs: vec![LAST_TO_ARRIVE_WINS], ..setup(&scenario, seed) }.run();
    assert!((0..5).any(|seed| !run(seed).violations().is_empty()));
}

fn run_with(case: &Value, bug: Option<PlantedBug>) -> Outcome {
    let steps = case["input"].as_array().map_or(&[][..], Vec::as_slice);
    let mut recorded = case["output"].as_array().cloned().unwrap_or_default();
    for row in &mut recorded {
        if row.get("error").is_some() {
            row["error"] = json!("refused");
        }
    }
    let definition = case["parameters"]["table"].as_str().unwrap_or_default();
    let schema = match Parser::new(definition).and_then(|mut parser| Schema::read(&mut parser)) {
        Ok(schema) => schema,
        Err(Refused(unknown)) => return Outcome::Differs(format!("  {unknown}")),
    };
    let has_cache = case["parameters"]["counter_cache_mib"] != 0;
    let mut node = Node { schema, table: TableReplica::new(has_cache), now: START, elements: 0 };
    node.table.plant_bugs(|other| Some(other) == bug);
    let (mut rows, mut refusals) = (Vec::new(), String::new());
    for (after, step) in steps.iter().enumerate() {
        if let Some(wait) = step["wait_ms"].as_i64() {
            node.now += wait * 1_000;
            continue;
        }
        match node.execute(step["cql"].as_str().unwrap_or_default()) {
            Ok(None) => {}
            Ok(Some(answer)) => rows.push(json!({"after": after, "rows": answer})),
            Err(Refused(why)) => {
                rows.push(json!({"after": after, "error": "refused"}));
                refusals = format!("\n    refused  {why}");
            }
        }
    }
    match first_difference(steps, &recorded, &rows) {
        None => Outcome::Equal,
        Some(difference) => Outcome::Differs(difference + &refusals),
    }
}

/// Rejection of a statement, with the reason.
#[derive(Debug)]
struct Refused(String);

fn refuse<T>(why: impl Into<String>) -> Result<T, Refused> {
    Err(Refused(why.into()))
}

/// Result rows of a statement.
type Answer = Vec<Value>;

/// Start time of a case, in microseconds.
const START: i64 = 1_800_000_000_000_000;

/// A node that executes statements.
struct Node {
    schema: Schema,
    table: TableReplica<PartitionKey, RowKey>,
    /// Clock in microseconds. Advances with every statement.
    now: i64,
    /// Number of list elements ever written, used to give each a unique position.
    elements: i64,
}

impl Node {
    /// Returns the clock in whole seconds.
    const fn second(&self) -> i64 {
        self.now.div_euclid(1_000_000)
    }

    fn execute(&mut self, text: &str) -> Result<Option<Answer>, Refused> {
        self.now += 1_000;
        let mut parser = Parser::new(text)?;
        match parser.statement()? {
            Statement::Select(select) => self.select(&select).map(Some),
            Statement::Write(write) => self.write(&[write], None),
            Statement::Batch(batch, writes) => self.write(&writes, Some(&batch)),
            Statement::Truncate => {
                self.table.truncate();
                Ok(None)
            }
            Statement::DropColumn(column) => {
                let id = self.schema.drop(&column)?;
                self.table.drop_column(id, self.now);
                Ok(None)
            }
            Statement::AddColumn(name, kind) => self.schema.add(&name, kind).map(|()| None),
        }
    }
}
