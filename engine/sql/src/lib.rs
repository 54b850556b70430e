//! SQL over streams, as Apache Flink runs it.
//!
//! A script declares tables and ends with a query. The query becomes a topology: each table is a
//! spout, each operator with state a bolt, and the sink publishes a changelog: `+I` for a new row,
//! `-U` and `+U` for a row before and after an update, and `-D` for a deleted row.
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
//! * `syntax` parses statements. `catalog` reads table declarations, `query` reads queries, and
//!   `binder` resolves their expressions.
//! * `relation` is the resulting tree of operators; `match_recognize` adds patterns.
//! * `physical` turns the tree into spouts (`table_source`) and bolts (`operators`).
//! * [`formats`] turn records into rows and back.
//! * `oracle` evaluates the tree over all rows at once, except those that `late` identifies as
//!   late. `select` evaluates it over static tables.
//! * `types` defines the types of values. `expression`, `functions`, `regex` and `aggregate`
//!   compute values; `cast`, `decimal` and `datetime` convert them.
//! * `bugs` declares the planted bugs of the operators.

use std::collections::BTreeMap;

use stormglass_engine::api::builder::TopologyBuilder;
use stormglass_sim::settings::{SettingsError, suggest};

use crate::catalog::Table;
use crate::query::Planner;
use crate::relation::{Relation, Role, prune_columns};
pub use crate::select::{StaticTable, select};
use crate::syntax::{Ident, Statement};

mod aggregate;
mod binder;
#[doc(hidden)]
pub mod bugs;
mod cast;
mod catalog;
mod datetime;
mod decimal;
mod expression;
pub mod formats;
mod functions;
mod late;
mod match_recognize;
mod operators;
mod oracle;
mod physical;
mod query;
mod regex;
mod relation;
mod select;
mod syntax;
mod table_source;
mod types;

/// Formats an event time as a SQL timestamp: `2026-01-31 12:00:00.000`.
pub fn timestamp_text(milliseconds: i64) -> String {
    cast::to_text(&milliseconds.into(), types::SqlType::Timestamp(3))
}

/// Parses a timestamp of SQL or ISO 8601 to milliseconds since 1970. Without an offset it is UTC.
pub fn timestamp_millis(text: &str) -> Option<i64> {
    datetime::parse_timestamp(text).or_else(|| datetime::parse_iso_timestamp(text))
}

/// A query that has been validated against its tables.
#[derive(Clone, Debug)]
pub struct SqlPlan {
    tables: Vec<Table>,
    query: Relation,
}

/// Checks that no table or view has this name yet.
fn check_unique(
    name: &Ident,
    tables: &[Table],
    views: &BTreeMap<String, Relation>,
) -> Result<(), SettingsError> {
    if views.contains_key(&name.name) || tables.iter().any(|table| table.name == name.name) {
        let message = format!("there is a table or view `{}` already", name.name);
        return Err(SettingsError::new(name.location.clone(), message, "names are unique"));
    }
    Ok(())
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
        let (mut tables, mut views, mut query) = (Vec::<Table>::new(), BTreeMap::new(), None);
        for statement in syntax::parse(script)? {
            match statement {
                Statement::Table(definition) => {
                    let table = Table::declare(&definition, formats)?;
                    check_unique(&definition.name, &tables, &views)?;
                    tables.push(table);
                }
                Statement::View(name, view_query) => {
                    check_unique(&name, &tables, &views)?;
                    let planner = Planner { tables: &tables, views: &views, is_bounded: false };
                    let relation = planner.plan_query(&view_query)?;
                    views.insert(name.name, relation);
                }
                Statement::Query(parsed) => {
                    let planner = Planner { tables: &tables, views: &views, is_bounded: false };
                    if query.replace(planner.plan_query(&parsed)?).is_some() {
                        let location = 0..script.len();
                        let help = "use UNION ALL, or one scenario for each";
                        return Err(SettingsError::new(
                            location,
                            "there are several queries",
                            help,
                        ));
                    }
                }
            }
        }
        let Some(mut query) = query else {
            let help = "end with SELECT ... FROM ...";
            return Err(SettingsError::new(0..script.len(), "there is no query", help));
        };
        if let Some(column) = query.columns.iter().find(|column| column.role == Role::Proctime) {
            let message = format!("`{}` is different in each run", column.name);
            return Err(SettingsError::new(0..script.len(), message, "use it only to sort rows"));
        }
        if !query.uses_event_time() {
            tables.iter_mut().for_each(|table| table.watermark = None);
        }
        let columns = tables.iter().map(|table| vec![false; table.columns.len()]);
        let (mut used_columns, needed) = (columns.collect::<Vec<_>>(), vec![true; query.width()]);
        prune_columns(&mut query, &needed, &mut used_columns);
        tables
            .iter_mut()
            .zip(used_columns)
            .for_each(|(table, needed)| table.set_used_columns(needed));
        for at in 0..tables.len() {
            let readers = tables.iter().filter(|table| table.topic == tables[at].topic);
            let readers =
                readers.filter(|table| table.format_name.or(tables[at].format_name).is_none());
            tables[at].topic_tables = readers.map(|table| table.name.clone()).collect();
        }
        Ok(SqlPlan { tables, query })
    }

    /// Checks that each table of the query reads one of the `known` topics.
    ///
    /// # Errors
    /// The first unknown topic, with the location of its option.
    pub fn check_topics(&self, known: &[&str]) -> Result<(), SettingsError> {
        for (at, table) in self.tables.iter().enumerate() {
            if let Some(topic) = table.topic.as_deref()
                && !known.contains(&topic)
                && physical::count_scans(&self.query, at) > 0
            {
                let message = format!("the scenario has no topic `{topic}` for `{}`", table.name);
                let help = suggest(topic, known.iter().copied(), "topics");
                return Err(SettingsError::new(table.topic_location.clone(), message, help));
            }
        }
        Ok(())
    }

    /// Names and types of the columns of the result.
    pub fn columns(&self) -> Vec<(String, String)> {
        let columns = self.query.columns.iter();
        columns.map(|column| (column.name.clone(), column.ty.to_string())).collect()
    }

    /// Returns the watermark delay of a table in milliseconds, or `None` if the table has no
    /// watermark or the query needs none.
    pub fn watermark(&self, table: &str) -> Option<i64> {
        let table = self.tables.iter().find(|other| other.name == table)?;
        table.watermark.map(|(_, behind)| behind)
    }

    /// Builds the topology that runs the query: one spout per table, named after it, and the sink
    /// `publish`.
    ///
    /// # Errors
    /// If an operator does not support its inputs.
    pub fn topology(&self, name: &str) -> Result<TopologyBuilder, SettingsError> {
        physical::build_topology(name, &self.tables, &self.query, false)
    }

    /// Like [`SqlPlan::topology`], but `publish` is an idempotent sink. Its key is the query's
    /// upsert key, or all columns if the result has none. There is no `-U`: `-D` deletes the
    /// row of its key, and an update is one `+U`, unless a filter may reject its new row or the
    /// result has no upsert key.
    ///
    /// # Errors
    /// As [`SqlPlan::topology`].
    pub fn upsert_topology(&self, name: &str) -> Result<TopologyBuilder, SettingsError> {
        physical::build_topology(name, &self.tables, &self.query, true)
    }
}
