//! A whole Flink SQL script.

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;

use crate::binder::MAX_DELAY_MS;
use crate::catalog::TableCodec;
use crate::catalog::{Table, TopicFormats};
use crate::clock_windows::ClockWindows;
use crate::description::TableDescription;
use crate::hazards::PlanHazard;
use crate::job::{Insert, Job, OnConflict};
use crate::physical::{self, PlannedJob};
use crate::relation::{Operator, Relation, prune_columns};
use crate::settings::{FlinkVersion, ScriptNote, ScriptNoteKind, ScriptSettings};
use crate::syntax::{self, error_at};
use crate::types::SqlType;
use crate::user_function::UserFunction;

mod functions;
mod namespace;
mod reader;
mod secrets;
mod set;

use reader::{Refusal, ScriptReader};
pub use secrets::redact_secrets;

pub use set::{is_script_option, restart_strategy_name};

/// Options of [`Script::parse`].
#[derive(Clone, Debug, Default)]
pub struct ScriptOptions {
    pub flink_version: FlinkVersion,
    /// Options of Flink with their values, which apply unless the script sets them.
    pub defaults: Vec<(String, String)>,
    /// The user-defined functions that need no stand-in.
    pub functions: Vec<UserFunction>,
}

/// The phase in which a mistake is found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScriptPhase {
    Parse,
    Plan,
}

/// A mistake in a script.
#[derive(Clone, Debug)]
pub struct ScriptError {
    /// Number of the statement, from 1; 0 for the script as a whole.
    pub statement: usize,
    pub phase: ScriptPhase,
    pub error: SettingsError,
}

/// An `INSERT`, or a query without one.
#[derive(Clone, Debug)]
pub struct ScriptOutput<'a> {
    /// Name of the sink in the topology. Inserts into the same table share it.
    pub sink: &'a str,
    pub target: Option<&'a TableDescription>,
    pub on_conflict: Option<OnConflict>,
    /// Names and types of the columns that are written.
    pub columns: Vec<(String, SqlType)>,
    /// Number of the statement, from 1.
    pub statement: usize,
}

/// A script that has been validated and planned.
#[derive(Clone, Debug)]
pub struct Script {
    /// The classes of user-defined functions, by name.
    pub(crate) functions: std::collections::BTreeMap<String, String>,
    pub(crate) job: Job,
    notes: Vec<ScriptNote>,
    explanations: Vec<(usize, String)>,
}

impl Job {
    /// Returns the job of these inserts. Tables lose the columns and watermarks that none needs.
    fn new(tables: &[Table], mut inserts: Vec<Insert>, version: FlinkVersion) -> Job {
        let mut tables = tables.to_vec();
        let mut used: Vec<_> =
            tables.iter().map(|table| vec![false; table.columns.len()]).collect();
        let (mut is_read, mut is_timed) = (vec![false; tables.len()], vec![false; tables.len()]);
        for insert in &mut inserts {
            let waits = insert.relation.uses_event_time()
                || matches!(insert.on_conflict, Some(OnConflict::Nothing | OnConflict::Error));
            for at in insert.relation.scanned_tables() {
                (is_read[at], is_timed[at]) = (true, is_timed[at] || waits);
                tables[at].idle_timeout = tables[at].idle_timeout.or(insert.settings.idle_timeout);
            }
            let needed = vec![true; insert.relation.width()];
            prune_columns(&mut insert.relation, &needed, &mut used);
        }
        // Look-ups see the updates and deletes of a database, of which a scan has only a snapshot.
        for (at, table) in tables.iter_mut().enumerate() {
            let is_opened = |insert: &Insert| {
                insert.target == Some(at) || physical::is_streamed(&insert.relation, at)
            };
            // No row of a batch is late: its watermark waits for the end of the input.
            let mut readers =
                inserts.iter().filter(|insert| physical::is_streamed(&insert.relation, at));
            if readers.all(|insert| insert.settings.is_batch) {
                table.watermark = table.watermark.map(|(time, _)| (time, MAX_DELAY_MS));
            }
            let is_database = table.description.connector == crate::TableConnector::Jdbc;
            if is_database && !table.key.is_empty() && !inserts.iter().any(is_opened) {
                table.mode = crate::ChangelogMode::Upsert;
            }
        }
        for ((table, used), is_timed) in tables.iter_mut().zip(used).zip(is_timed) {
            table.watermark = table.watermark.filter(|_| is_timed);
            table.set_used_columns(used);
        }
        // A table that is declared again takes the name of its first form that is not used.
        let is_used =
            |at: usize| is_read[at] || inserts.iter().any(|insert| insert.target == Some(at));
        let (used, mut unused): (Vec<_>, Vec<_>) = (0..tables.len()).partition(|at| is_used(*at));
        for at in used {
            let declared = |at: usize| &tables[at].description.declared_name;
            let first =
                unused.iter().position(|other| *other < at && declared(*other) == declared(at));
            if let Some(first) = first.map(|other| unused.remove(other)) {
                let (old, new) = (tables[at].name.clone(), tables[first].name.clone());
                tables[at].rename(new);
                tables[first].rename(old);
            }
        }
        let mut settings = inserts.last().map(|last| last.settings.clone()).unwrap_or_default();
        for insert in &mut inserts {
            if let Some(at) = insert.target {
                insert.sink = tables[at].name.clone() + if is_read[at] { "-sink" } else { "" };
            }
            for own in insert.settings.applied.iter().filter(|(key, _)| set::is_per_insert(key)) {
                if !settings.applied.contains(own) {
                    settings.applied.push(own.clone());
                }
            }
        }
        Job { tables, inserts, settings, version }
    }

    /// Returns the text of `EXPLAIN`.
    fn explain(&self) -> Result<String, SettingsError> {
        physical::explain(self)
    }

    /// Plans the job, and returns the planner's notes, or the mistake of each insert.
    fn validate(&self) -> Result<Vec<ScriptNote>, Vec<ScriptError>> {
        let Some(last) = self.inserts.last() else { return Ok(Vec::new()) };
        let error = match self.topology("job") {
            Ok(planned) => return Ok(planned.notes),
            Err(error) => error,
        };
        let alone = |insert: &Insert| {
            let job = Job { inserts: vec![insert.clone()], ..self.clone() };
            Some(ScriptError::of_plan(insert.statement, job.topology("job").err()?))
        };
        let errors: Vec<ScriptError> = self.inserts.iter().filter_map(alone).collect();
        Err(if errors.is_empty() {
            vec![ScriptError::of_plan(last.statement, error)]
        } else {
            errors
        })
    }

    /// Returns notes on the tables that the job both writes and reads.
    fn cycles(&self) -> Vec<ScriptNote> {
        let targets = self.inserts.iter().filter_map(|insert| insert.target);
        let written: Vec<_> = targets.map(|at| &self.tables[at].description.storage).collect();
        let note = |table: &TableDescription| ScriptNote {
            kind: ScriptNoteKind::StandIn,
            location: table.location.clone(),
            text: format!(
                "table `{}`: its input stands in for the rows that the script writes to it",
                table.declared_name
            ),
        };
        self.sources()
            .into_iter()
            .filter(|table| written.contains(&&table.storage))
            .map(note)
            .collect()
    }

    fn sources(&self) -> Vec<&TableDescription> {
        let read = self.inserts.iter().flat_map(|insert| insert.relation.scanned_tables());
        let read: std::collections::BTreeSet<usize> = read.collect();
        read.into_iter().map(|at| &*self.tables[at].description).collect()
    }

    pub(crate) fn topology(&self, name: &str) -> Result<PlannedJob, SettingsError> {
        physical::build_job(name, self)
    }
}

/// Whether a query looks rows up in a table.
fn looks_up(relation: &Relation, table: usize) -> bool {
    matches!(relation.operator, Operator::LookupJoin { .. })
        && relation.inputs[1].operator == Operator::Table(table)
        || relation.inputs.iter().any(|input| looks_up(input, table))
}

impl ScriptError {
    fn of_plan(statement: usize, error: SettingsError) -> ScriptError {
        ScriptError { statement, phase: ScriptPhase::Plan, error }
    }
}

impl Script {
    /// Parses, validates and plans a script.
    ///
    /// # Errors
    /// All mistakes, in the order of the script.
    pub fn parse(text: &str, options: &ScriptOptions) -> Result<Script, Vec<ScriptError>> {
        let (mut script, mut errors) = Script::read(text, options, None);
        match script.job.validate() {
            Ok(notes) => script.notes.extend(notes),
            Err(more) => errors.extend(more),
        }
        for (at, table) in script.job.tables.iter().enumerate() {
            let reads = |insert: &&Insert| insert.relation.scanned_tables().contains(&at);
            if let Err(error) = table.description.generator_rows()
                && let Some(insert) = script.job.inserts.iter().find(reads)
            {
                errors.push(ScriptError::of_plan(insert.statement, error));
            }
        }
        script.notes.extend(script.job.cycles());
        for Insert { sink, location, .. } in
            script.job.inserts.iter().filter(|insert| insert.settings.is_batch)
        {
            let text = format!(
                "the batch job runs as a stream: `{sink}` receives the changes that lead to its \
                 final rows"
            );
            script.notes.push(ScriptNote {
                kind: ScriptNoteKind::StandIn,
                location: location.clone(),
                text,
            });
        }
        script.notes.sort_by(|a, b| (a.location.start, &a.text).cmp(&(b.location.start, &b.text)));
        script.notes.dedup();
        errors.sort_by_key(|error| error.statement);
        if errors.is_empty() { Ok(script) } else { Err(errors) }
    }

    /// Executes the statements, and returns the script of those without a mistake. `scenario` has
    /// the formats of the topics, if the script is the query of a scenario.
    pub(crate) fn read(
        text: &str,
        options: &ScriptOptions,
        scenario: Option<&TopicFormats<'_>>,
    ) -> (Script, Vec<ScriptError>) {
        let version = options.flink_version;
        let (mut reader, mut errors) = (ScriptReader::new(version, scenario), Vec::new());
        reader.session.settings.defaults.clone_from(&options.defaults);
        errors.extend(
            reader.session.settings.reset(None).err().map(|error| ScriptError::of_plan(0, error)),
        );
        let is_lenient = reader.session.is_lenient;
        let is_user_function = is_lenient.then_some(functions::is_user_function as fn(&str) -> _);
        for parsed in syntax::parse(&redact_secrets(text), is_user_function, &options.functions) {
            if let Err(Refusal::Mistake(error)) = reader.read(&parsed) {
                let refused = &parsed.findings.refused_by_flink;
                let is_syntax = parsed.statement.is_err()
                    || refused.iter().any(|other| other.span == error.span);
                let phase = if is_syntax { ScriptPhase::Parse } else { ScriptPhase::Plan };
                errors.push(ScriptError { statement: parsed.number, phase, error });
            }
        }
        reader.note_unused_settings();
        let ScriptReader { tables, inserts, explained, notes, mut texts, session, .. } = reader;
        for inserts in explained.chunk_by(|a, b| a.statement == b.statement) {
            match Job::new(&tables, inserts.to_vec(), version).explain() {
                Ok(text) => texts.push((inserts[0].statement, text)),
                Err(error) => errors.push(ScriptError::of_plan(inserts[0].statement, error)),
            }
        }
        texts.sort();
        let job = Job::new(&tables, inserts, version);
        (Script { job, functions: session.functions, notes, explanations: texts }, errors)
    }

    /// The settings at the last `INSERT` or query.
    pub fn settings(&self) -> &ScriptSettings {
        &self.job.settings
    }

    /// Settings and options that were passed over, stand-ins, and refusals of other releases.
    pub fn notes(&self) -> &[ScriptNote] {
        &self.notes
    }

    /// Returns the tables that are read. Each has a spout and a topic of its name.
    pub fn sources(&self) -> Vec<&TableDescription> {
        self.job.sources()
    }

    /// Returns the inserts and queries. A script that only declares or explains has none.
    pub fn outputs(&self) -> Vec<ScriptOutput<'_>> {
        let mut outputs = Vec::new();
        for insert in &self.job.inserts {
            let columns = insert.relation.columns.iter();
            outputs.push(ScriptOutput {
                sink: &insert.sink,
                target: insert.target.map(|at| &*self.job.tables[at].description),
                on_conflict: insert.on_conflict,
                columns: columns.map(|column| (column.name.clone(), column.ty)).collect(),
                statement: insert.statement,
            });
        }
        outputs
    }

    /// Returns the builder of records for the table whose description has this `name`.
    pub fn codec(&self, name: &str) -> Option<TableCodec<'_>> {
        self.job.tables.iter().find(|table| table.name == name).map(TableCodec)
    }

    /// The texts of `EXPLAIN`, `DESCRIBE` and `SHOW`, each with the number of its statement.
    pub fn explanations(&self) -> &[(usize, String)] {
        &self.explanations
    }

    /// Plans the script again, and returns the ways in which Flink's design can make a sink differ
    /// from what its query means.
    pub fn hazards(&self) -> Vec<PlanHazard> {
        self.job.topology("job").map_or(Vec::new(), |planned| planned.hazards)
    }

    /// Returns the script with only the inserts into one sink, if it has that sink.
    pub(crate) fn only(&self, sink: &str) -> Option<Script> {
        let mut script = self.clone();
        let Job { inserts, tables, .. } = &mut script.job;
        inserts.retain(|insert| insert.sink == sink);
        for (at, table) in tables.iter_mut().enumerate() {
            let is_read = inserts.iter().any(|insert| physical::is_streamed(&insert.relation, at));
            table.watermark = table.watermark.filter(|_| is_read);
        }
        (!inserts.is_empty()).then_some(script)
    }

    /// Whether the job reads this table only by look-ups.
    pub fn is_looked_up(&self, table: &str) -> bool {
        let is_streamed =
            |at| self.job.inserts.iter().any(|insert| physical::is_streamed(&insert.relation, at));
        let at = self.job.tables.iter().position(|other| other.name == table);
        self.sources().iter().any(|source| source.name == table) && !at.is_some_and(is_streamed)
    }

    /// Returns the script whose look-up tables have their initial rows before the job starts, or
    /// `None` if it has no such table. `records` returns the whole input of a table, if known.
    pub fn with_initial_rows(
        &self,
        records: impl Fn(&str) -> Option<Vec<(Record, Root)>>,
    ) -> Option<Script> {
        let mut loaded = None;
        for (at, table) in self.job.tables.iter().enumerate() {
            if self.job.inserts.iter().any(|insert| looks_up(&insert.relation, at))
                && let Some(records) = records(&table.name)
            {
                let script = loaded.get_or_insert_with(|| self.clone());
                script.job.tables[at].initial = Some(table.initial_rows(&records).into());
            }
        }
        loaded
    }

    /// Returns the longest time between the results of a window in processing time.
    pub fn processing_window(&self) -> Option<Span> {
        let periods = self.job.inserts.iter().map(|insert| ClockWindows::period(&insert.relation));
        periods.max().flatten().map(|period| Span::millis(period.min(MAX_DELAY_MS) as u64))
    }

    /// Builds the one topology that runs all inserts and queries.
    ///
    /// # Errors
    /// If the script has no insert and no query.
    pub fn topology(&self, name: &str) -> Result<TopologyBuilder, SettingsError> {
        if self.job.inserts.is_empty() {
            let help = "end with INSERT INTO ... or SELECT ... FROM ...";
            return Err(error_at(&(0..0), "there is no query", help));
        }
        Ok(self.job.topology(name)?.topology)
    }
}
