//! Plans the single SQL query of a scenario (`topology.sql`).

use stormglass_sim::settings::{SettingsError, suggest};
use stormglass_sql_syntax::SqlResult;

use crate::job::Job;
use crate::physical::facts::PlannedJob;
use crate::script::{Script, ScriptOptions};

/// The query of a scenario: a [`Script`] with one query, whose tables read the scenario's topics.
#[derive(Clone, Debug)]
pub struct SqlPlan {
    job: Job,
}

impl SqlPlan {
    /// Parses and plans a script of tables, views and one query, without `SET`.
    ///
    /// # Errors
    /// The first error, with its location in the script.
    pub fn read(script: &str) -> SqlResult<SqlPlan> {
        SqlPlan::read_with(script, &|_| None, &ScriptOptions::default())
    }

    /// Like [`SqlPlan::read`], but the query may `SET` the options of tables. `formats` returns the
    /// name of the format of a topic's records, if it is known. That format applies to tables
    /// without the option `'format'`.
    ///
    /// # Errors
    /// The first error, with its location in the script.
    pub fn read_with(
        script: &str,
        formats: &dyn Fn(&str) -> Option<&'static str>,
        options: &ScriptOptions,
    ) -> SqlResult<SqlPlan> {
        let (Script { mut job, .. }, errors) = Script::read(script, options, Some(formats));
        let refuse = |message, help| Err(SettingsError::new(0..script.len(), message, help));
        if let Some(first) = errors.into_iter().next() {
            return Err(first.error);
        }
        let insert = match &mut job.inserts[..] {
            [] => return refuse("there is no query", "end with SELECT ... FROM ..."),
            [insert] => insert,
            _ => {
                let help = "use UNION ALL, or one scenario for each";
                return refuse("there are several queries", help);
            }
        };
        insert.sink = "publish".into();
        // A target that the query does not also read gets a topic of its own name.
        let target = insert.target.filter(|at| !insert.relation.scanned_tables().contains(at));
        let tables = &mut job.tables;
        if let Some(at) = target {
            tables[at].topic = Some(tables[at].name.clone());
        }
        // Tell each table without a format which such tables share its topic, itself included.
        for at in 0..tables.len() {
            let readers = tables.iter().filter(|table| table.topic == tables[at].topic);
            let readers = readers
                .filter(|table| table.format_name.is_none() && tables[at].format_name.is_none());
            tables[at].topic_tables = readers.map(|table| table.name.clone()).collect();
        }
        Ok(SqlPlan { job })
    }

    /// Checks that each table of the query reads one of the `known` topics.
    ///
    /// # Errors
    /// The first unknown topic, with the location of its option.
    pub fn check_topics(&self, known: &[&str]) -> SqlResult {
        for (at, table) in self.job.tables.iter().enumerate() {
            if let Some(topic) = table.topic.as_deref()
                && !known.contains(&topic)
                && self.job.inserts[0].relation.scanned_tables().contains(&at)
            {
                let message = format!("the scenario has no topic `{topic}` for `{}`", table.name);
                let help = suggest(topic, known.iter().copied(), "topics");
                return Err(table.description.error_at("topic", &message, &help));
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
        table.watermark.map(|(_, delay)| delay)
    }

    /// Plans the topology that runs the query: one spout per table, named after it, and the sink
    /// `publish`.
    ///
    /// # Errors
    /// If an operator does not support its inputs.
    pub fn plan(&self, name: &str) -> SqlResult<PlannedJob> {
        self.job.plan(name)
    }

    /// Like [`SqlPlan::plan`], but `publish` is an idempotent sink. Its key is the query's
    /// upsert key, or all columns if the result has none. There is no `-U`: `-D` deletes the
    /// row of its key, and an update is one `+U`, unless a filter may reject its new row or the
    /// result has no upsert key.
    ///
    /// # Errors
    /// As [`SqlPlan::plan`].
    pub fn plan_upserts(&self, name: &str) -> SqlResult<PlannedJob> {
        let mut job = self.job.clone();
        job.inserts[0].is_keyed = true;
        job.plan(name)
    }
}
