//! SQL over streams, as Apache Flink runs it.
//!
//! A [`Script`] declares tables and inserts into them. It becomes one topology: each table that is
//! read is a spout, each operator with state a bolt, and each target a sink. A sink receives a
//! changelog: `+I` for a new row, `-U` and `+U` for a row before and after an update, and `-D` for
//! a deleted row. A [`SqlPlan`] is a script with one query over the topics of a scenario.
//!
//! ```
//! let plan = stormglass_sql::SqlPlan::read(
//!     "CREATE TABLE words (word STRING);
//!      SELECT word, COUNT(*) AS n FROM words GROUP BY word",
//! ).unwrap();
//! let columns = plan.columns();
//! assert_eq!(format!("{columns:?}"), r#"[("word", "STRING"), ("n", "BIGINT")]"#);
//! let topology = plan.topology("word-count").unwrap().build().unwrap();
//! assert!(topology.find("group").is_some());
//! ```
//!
//! The modules, from the text to the topology:
//!
//! * `syntax` parses statements, and `script` executes them in a `session` with `settings`.
//! * `catalog` reads the declaration of a table, of which users see a `description`.
//! * `query` reads queries, `binder` binds their expressions, and `resolve` adds the time zone.
//! * A `job` has one tree of operators (`relation`) per insert. Parts of it are `match_recognize`,
//!   `unnest`, `clock_windows`, `slicing`, and the `constraints` of sinks.
//! * `physical` turns the trees into spouts (`table_source`) and bolts (`operators`), by their
//!   `upsert_keys`. `hazards` are the ways in which such a plan can differ from its query.
//! * [`formats`] turn records into rows and back, and the `row_cache` shares them. `generate`
//!   draws rows with `dice`.
//! * `oracle` evaluates a tree by its definition, without the rows that `late` identifies as
//!   late. `select` evaluates it over static tables.
//! * `state_fields` describes the values in state, for upgrades.
//! * `types` defines the types of values. `expression`, `functions`, `stand_in`, `user_function`,
//!   `regex` and `aggregate` compute values in an `environment`; `cast`, `decimal` and `datetime`
//!   convert them.
//! * [`steps`] runs a script without a cluster. [`check`] searches such runs for hazards. The plan
//!   tells the `growth` of state, and which `defects` of Flink a job can meet.
//! * [`upgrade`] starts a changed script from the state of an old one, as Flink would.
//! * `bugs` declares the planted bugs of the operators.

use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_sim::settings::{SettingsError, suggest};

pub use crate::catalog::TableCodec;
pub use crate::defects::FlinkDefect;
pub use crate::description::{
    ChangelogMode, ColumnDescription, ColumnOrigin, TableConnector, TableDescription, TableFormat,
    TableOption,
};
pub use crate::generate::{GeneratedRecord, GeneratedTable};
pub use crate::growth::StateGrowth;
pub use crate::hazards::{HazardKind, PlanHazard};
use crate::job::Job;
pub use crate::job::OnConflict;
pub use crate::script::{
    Script, ScriptError, ScriptOptions, ScriptOutput, ScriptPhase, is_script_option,
    redact_secrets, restart_strategy_name,
};
pub use crate::select::{StaticTable, select};
pub use crate::settings::{
    FlinkVersion, LengthEnforcer, SCRIPT_EPOCH, ScriptNote, ScriptNoteKind, ScriptSettings,
    UpsertMaterialize, duration_text, flink_duration,
};
pub use crate::syntax::parse_type;
pub use crate::user_function::{FunctionCode, UserFunction};

mod aggregate;
mod binder;
#[doc(hidden)]
pub mod bugs;
mod cast;
mod catalog;
pub mod check;
mod clock_windows;
mod constraints;
mod datetime;
mod decimal;
mod defects;
mod description;
mod dice;
mod environment;
mod expression;
pub mod formats;
mod functions;
mod generate;
mod growth;
mod hazards;
mod job;
mod late;
mod match_recognize;
mod operators;
mod oracle;
mod physical;
mod query;
mod regex;
mod relation;
mod resolve;
mod row_cache;
mod script;
mod select;
mod session;
mod settings;
mod slicing;
mod stand_in;
mod state_fields;
pub mod steps;
mod syntax;
mod table_source;
mod types;
mod unnest;
pub mod upgrade;
mod upsert_keys;
mod user_function;

/// Expressions with the values that Flink gave them, one on a line: `EXPRESSION => VALUE`.
#[doc(hidden)]
pub const FLINK_EXPRESSIONS: &str = include_str!("flink_expressions.txt");

/// Formats an event time as a SQL timestamp: `2026-01-31 12:00:00.000`.
pub fn timestamp_text(milliseconds: i64) -> String {
    cast::to_text(&milliseconds.into(), types::SqlType::Timestamp(3))
}

/// Parses a timestamp of SQL or ISO 8601 to milliseconds since 1970. Without an offset it is UTC.
pub fn timestamp_millis(text: &str) -> Option<i64> {
    datetime::parse_timestamp(text).or_else(|| datetime::parse_iso_timestamp(text))
}

/// The query of a scenario: a [`Script`] with one query, whose tables read the scenario's topics.
#[derive(Clone, Debug)]
pub struct SqlPlan {
    job: Job,
}

impl SqlPlan {
    /// Parses and plans a script of tables, views and one query.
    ///
    /// # Errors
    /// The first error, with its location in the script.
    pub fn read(script: &str) -> Result<SqlPlan, SettingsError> {
        SqlPlan::read_with(script, &|_| None)
    }

    /// Like [`SqlPlan::read`]. `formats` returns the name of the format of a topic's records, if it
    /// is known. That format applies to tables without the option `'format'`.
    ///
    /// # Errors
    /// The first error, with its location in the script.
    pub fn read_with(
        script: &str,
        formats: &dyn Fn(&str) -> Option<&'static str>,
    ) -> Result<SqlPlan, SettingsError> {
        let (Script { mut job, .. }, errors) =
            Script::read(script, &ScriptOptions::default(), Some(formats));
        let refuse = |message, help| Err(SettingsError::new(0..script.len(), message, help));
        match (errors.into_iter().next(), job.inserts.len()) {
            (Some(first), _) => return Err(first.error),
            (None, 0) => return refuse("there is no query", "end with SELECT ... FROM ..."),
            (None, 1) => {}
            _ => {
                return refuse(
                    "there are several queries",
                    "use UNION ALL, or one scenario for each",
                );
            }
        }
        job.inserts[0].sink = "publish".into();
        let target = job.inserts[0]
            .target
            .filter(|at| !job.inserts[0].relation.scanned_tables().contains(at));
        let tables = &mut job.tables;
        if let Some(at) = target {
            tables[at].topic = Some(tables[at].name.clone());
        }
        for at in 0..tables.len() {
            let readers = tables.iter().filter(|table| table.topic == tables[at].topic);
            let readers =
                readers.filter(|table| table.format_name.or(tables[at].format_name).is_none());
            tables[at].topic_tables = readers.map(|table| table.name.clone()).collect();
        }
        Ok(SqlPlan { job })
    }

    /// Checks that each table of the query reads one of the `known` topics.
    ///
    /// # Errors
    /// The first unknown topic, with the location of its option.
    pub fn check_topics(&self, known: &[&str]) -> Result<(), SettingsError> {
        for (at, table) in self.job.tables.iter().enumerate() {
            if let Some(topic) = table.topic.as_deref()
                && !known.contains(&topic)
                && self.job.inserts[0].relation.scanned_tables().contains(&at)
            {
                let message = format!("the scenario has no topic `{topic}` for `{}`", table.name);
                let help = suggest(topic, known.iter().copied(), "topics");
                let location = table.description.location_of("topic").clone();
                return Err(SettingsError::new(location, message, help));
            }
        }
        Ok(())
    }

    /// Names and types of the columns of the result.
    pub fn columns(&self) -> Vec<(String, String)> {
        let columns = self.job.inserts[0].relation.columns.iter();
        columns.map(|column| (column.name.clone(), column.ty.to_string())).collect()
    }

    /// Returns the watermark delay of a table in milliseconds, or `None` if the table has no
    /// watermark or the query needs none.
    pub fn watermark(&self, table: &str) -> Option<i64> {
        let table = self.job.tables.iter().find(|other| other.name == table)?;
        table.watermark.map(|(_, behind)| behind)
    }

    /// Builds the topology that runs the query: one spout per table, named after it, and the sink
    /// `publish`.
    ///
    /// # Errors
    /// If an operator does not support its inputs.
    pub fn topology(&self, name: &str) -> Result<TopologyBuilder, SettingsError> {
        Ok(self.job.topology(name)?.topology)
    }

    /// Like [`SqlPlan::topology`], but `publish` is an idempotent sink. Its key is the query's
    /// upsert key, or all columns if the result has none. There is no `-U`: `-D` deletes the
    /// row of its key, and an update is one `+U`, unless a filter may reject its new row or the
    /// result has no upsert key.
    ///
    /// # Errors
    /// As [`SqlPlan::topology`].
    pub fn upsert_topology(&self, name: &str) -> Result<TopologyBuilder, SettingsError> {
        let mut job = self.job.clone();
        job.inserts[0].is_keyed = true;
        Ok(job.topology(name)?.topology)
    }
}
