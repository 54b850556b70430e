//! Parses, validates and plans a whole Flink SQL script.
//!
//! `reader` executes the statements against the catalogs in `namespace`, after `secrets` has
//! redacted the text. The result is a `Script`: the job, plus *notes* on where the simulation
//! differs from what the script says.

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::description::TableDescription;
use stormglass_sql_formats::table::{Table, TableCodec};
use stormglass_sql_functions::datetime::MAX_DELAY_MS;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_functions::user_function::UserFunction;
use stormglass_sql_syntax::{Ident, OnConflict, SqlResult};

pub use self::reader::HINTS;
use self::reader::{Refusal, ScriptReader};
pub use self::secrets::{
    is_secret_name, is_secret_variable, may_have_secret, redact_secrets, secrets_in_value,
};
use crate::built_in;
use crate::create_table::TopicFormats;
use crate::create_table::datagen::generator_rows;
use crate::job::{Insert, Job};
use crate::physical;
use crate::physical::facts::{Caveat, Origin, PlannedJob};
use crate::relation::clock_windows::ClockWindows;
use crate::relation::is_streamed;
use crate::settings::{FlinkVersion, OptionReader, ScriptNote, ScriptNoteKind, ScriptSettings};

mod namespace;
mod reader;
mod secrets;

#[derive(Clone, Debug, Default)]
pub struct ScriptOptions {
    pub flink_version: FlinkVersion,
    /// Interprets `SET` statements. Without a reader, `SET` is rejected.
    pub reader: Option<std::sync::Arc<dyn OptionReader>>,
    /// The user-defined functions that need no stub.
    pub functions: Vec<UserFunction>,
    /// Number of a job. If set, the script has only [the jobs beside it](Job::jobs_beside).
    pub job: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScriptPhase {
    Parse,
    Plan,
}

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

/// The output of `EXPLAIN`, `DESCRIBE` or `SHOW`.
#[derive(Clone, Debug)]
pub struct Explanation {
    /// Number of the statement, from 1.
    pub statement: usize,
    pub text: String,
    pub caveats: Vec<Caveat>,
}

/// A script that has been validated and planned.
#[derive(Clone, Debug)]
pub struct Script {
    /// The classes of user-defined functions, by name.
    pub functions: std::collections::BTreeMap<String, String>,
    pub job: Job,
    /// The storages that one insert writes and another reads, in dependency order.
    pub intermediate_storages: Vec<String>,
    /// The inserts of the whole script, even if this value covers only a part of it.
    pub all_inserts: std::sync::Arc<[Insert]>,
    /// Each `QUALIFY` whose call is not selected, with the number of selected columns.
    pub qualify_clauses: Vec<(std::ops::Range<usize>, usize)>,
    /// The options with which a changed script can be parsed.
    pub options: ScriptOptions,
    notes: Vec<ScriptNote>,
    explanations: Vec<Explanation>,
    /// The name of each view, with the range of its whole statement.
    views: Vec<Ident>,
    origins: Vec<Origin>,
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
    /// All errors, in the order of the script.
    pub fn parse(text: &str, options: &ScriptOptions) -> Result<Script, Vec<ScriptError>> {
        let (mut script, mut errors) = Script::read(text, options, None);
        script.notes.extend(script.cycles());
        if let Some(job) = options.job {
            let jobs = script.job.jobs_beside(job);
            script = script.job_of(|insert| jobs.contains(&insert.job)).unwrap_or(script);
        }
        match script.job.validate() {
            Ok(None) => {}
            Ok(Some(planned)) => {
                script.notes.extend(planned.notes);
                script.origins = planned.origins;
            }
            Err(more) => errors.extend(more),
        }
        errors.extend(script.job.generator_errors());
        script.notes.extend(script.job.batch_notes());
        script.notes.sort_by(|a, b| (a.location.start, &a.text).cmp(&(b.location.start, &b.text)));
        script.notes.dedup();
        errors.sort_by_key(|error| error.statement);
        if errors.is_empty() { Ok(script) } else { Err(errors) }
    }

    /// Executes the statements. Returns the script made of the valid ones, and the errors of the
    /// others. `scenario` has the formats of the topics, if the script is the query of a scenario.
    pub fn read(
        text: &str,
        options: &ScriptOptions,
        scenario: Option<&TopicFormats<'_>>,
    ) -> (Script, Vec<ScriptError>) {
        let version = options.flink_version;
        let (mut reader, mut errors) = (ScriptReader::new(options, scenario), Vec::new());
        let is_lenient = reader.session.is_lenient;
        let is_user_function = is_lenient.then_some(built_in::is_user_function as fn(&str) -> _);
        let text = redact_secrets(text);
        let statements = stormglass_sql_syntax::parse(&text, is_user_function, &options.functions);
        statements.iter().for_each(|parsed| reader.note_uses_of_storage(parsed));
        for parsed in statements {
            if let Err(Refusal::Invalid(error)) = reader.read(&parsed) {
                let mut refused = parsed
                    .findings
                    .refused_by_flink
                    .iter()
                    .chain(&parsed.findings.refused_by_flink_1);
                let is_syntax =
                    parsed.statement.is_err() || refused.any(|other| other.span == error.span);
                let phase = if is_syntax { ScriptPhase::Parse } else { ScriptPhase::Plan };
                errors.push(ScriptError { statement: parsed.number, phase, error });
            }
        }
        reader.note_unused_settings();
        let ScriptReader { tables, inserts, explained, notes, texts, session, views, .. } = reader;
        let shown = |(statement, text)| Explanation { statement, text, caveats: Vec::new() };
        let mut explanations: Vec<_> = texts.into_iter().map(shown).collect();
        for inserts in explained.chunk_by(|a, b| a.statement == b.statement) {
            let statement = inserts[0].statement;
            match physical::explain(&Job::new(&tables, inserts.to_vec(), version)) {
                Ok((text, caveats)) => explanations.push(Explanation { statement, text, caveats }),
                Err(error) => errors.push(ScriptError::of_plan(statement, error)),
            }
        }
        explanations.sort_by_key(|explanation| explanation.statement);
        let job = Job::new(&tables, inserts, version);
        let (options, functions, origins) = (options.clone(), session.functions, Vec::new());
        let qualify_clauses = session.qualify_clauses.into_inner();
        (
            Script {
                intermediate_storages: job.intermediate_storages(),
                all_inserts: job.inserts.as_slice().into(),
                job,
                qualify_clauses,
                options,
                functions,
                notes,
                explanations,
                views,
                origins,
            },
            errors,
        )
    }

    /// Returns notes about the tables that are in, or downstream of, a cycle of inserts.
    fn cycles(&self) -> Vec<ScriptNote> {
        let is_cyclic = |table: &&TableDescription| {
            self.job.writers(&table.storage).next().is_some()
                && !self.intermediate_storages.contains(&table.storage)
        };
        let note = |table: &TableDescription| {
            let text = format!(
                "table `{}`: its input replaces the rows that a cycle of inserts writes to it",
                table.declared_name
            );
            ScriptNoteKind::Stub.at(&table.location, text)
        };
        self.sources().into_iter().filter(is_cyclic).map(note).collect()
    }

    /// The settings at the last `INSERT` or query.
    pub fn settings(&self) -> &ScriptSettings {
        &self.job.settings
    }

    /// Notes about ignored settings and options, stubs, and constructs that a Flink release
    /// rejects.
    pub fn notes(&self) -> &[ScriptNote] {
        &self.notes
    }

    /// Returns the part of the script that a component of its whole job computes.
    pub fn origin(&self, component: &str) -> Option<&Origin> {
        self.origins.iter().find(|origin| origin.component == component)
    }

    /// Returns the range of each statement that creates a view.
    pub fn view_locations(&self) -> impl Iterator<Item = &std::ops::Range<usize>> {
        self.views.iter().map(|view| &view.location)
    }

    /// Returns the name of the view whose statement contains a byte of the script.
    pub fn view_at(&self, offset: usize) -> Option<&str> {
        let view = self.views.iter().find(|view| view.location.contains(&offset))?;
        Some(&view.name)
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

    pub fn explanations(&self) -> &[Explanation] {
        &self.explanations
    }

    /// Returns the script with only the inserts into one sink, if it has that sink.
    pub fn only(&self, sink: &str) -> Option<Script> {
        let mut script = self.clone();
        let Job { inserts, tables, .. } = &mut script.job;
        inserts.retain(|insert| insert.sink == sink);
        for (at, table) in tables.iter_mut().enumerate() {
            let is_read = inserts.iter().any(|insert| is_streamed(&insert.relation, at));
            table.watermark = table.watermark.filter(|_| is_read);
        }
        (!inserts.is_empty()).then_some(script)
    }

    /// Returns a script whose job consists of the inserts selected by `is_own`, or `None` if there
    /// are none.
    pub fn job_of(&self, is_own: impl Fn(&Insert) -> bool) -> Option<Script> {
        let Job { tables, mut inserts, version, .. } = self.job.clone();
        inserts.retain(is_own);
        let sinks = Vec::from_iter(inserts.iter().map(|insert| insert.sink.clone()));
        let mut job = Job::new(&tables, inserts, version);
        // Tables and sinks keep the names that they have in the whole script.
        job.tables
            .iter_mut()
            .zip(tables)
            .for_each(|(job_table, table)| job_table.rename(table.name));
        job.inserts.iter_mut().zip(sinks).for_each(|(insert, sink)| insert.sink = sink);
        (!job.inserts.is_empty()).then(|| Script { job, ..self.clone() })
    }

    /// Whether the job reads this table only by look-ups.
    pub fn is_looked_up(&self, table: &str) -> bool {
        let at = self.job.tables.iter().position(|other| other.name == table);
        at.is_some_and(|at| self.job.is_read(at) && !self.job.is_streamed(at))
    }

    /// Returns the script whose look-up tables have their initial rows before the job starts, or
    /// `None` if it has no such table. `records` returns the whole input of a table, if known.
    /// `start` is the time since 1970 at which the job starts.
    pub fn with_initial_rows(
        &self,
        start: Span,
        records: impl Fn(&str) -> Option<Vec<(Record, Root)>>,
    ) -> Option<Script> {
        let mut loaded = None;
        for (at, table) in self.job.tables.iter().enumerate() {
            if self.job.looks_up(at)
                && let Some(records) = records(&table.name)
            {
                let script = loaded.get_or_insert_with(|| self.clone());
                script.job.tables[at].initial = Some(table.initial_rows(&records, start).into());
            }
        }
        loaded
    }

    /// Returns the longest time between the results of a window in processing time.
    pub fn processing_window(&self) -> Option<Span> {
        let periods = self.job.inserts.iter().map(|insert| ClockWindows::period(&insert.relation));
        periods.max().flatten().map(|period| Span::millis(period.min(MAX_DELAY_MS) as u64))
    }

    /// Plans the one topology that runs all inserts and queries.
    ///
    /// # Errors
    /// If the script has no insert and no query.
    pub fn plan(&self, name: &str) -> SqlResult<PlannedJob> {
        self.job.plan(name)
    }
}

impl Job {
    pub fn plan(&self, name: &str) -> SqlResult<PlannedJob> {
        physical::build_job(name, self)
    }

    /// Returns the plan of a job that has inserts, or the error of each insert.
    fn validate(&self) -> Result<Option<PlannedJob>, Vec<ScriptError>> {
        let Some(last) = self.inserts.last() else { return Ok(None) };
        let error = match self.plan("job") {
            Ok(planned) => return Ok(Some(planned)),
            Err(error) => error,
        };
        // Plan each insert alone to find out which statements are at fault.
        let error_when_alone = |insert: &Insert| {
            let job = Job { inserts: vec![insert.clone()], ..self.clone() };
            Some(ScriptError::of_plan(insert.statement, job.plan("job").err()?))
        };
        let mut errors: Vec<ScriptError> =
            self.inserts.iter().filter_map(error_when_alone).collect();
        if errors.is_empty() {
            errors.push(ScriptError::of_plan(last.statement, error));
        }
        Err(errors)
    }

    /// Returns the errors in the options of the `datagen` and `faker` tables that are read.
    fn generator_errors(&self) -> Vec<ScriptError> {
        let error = |(at, table): (usize, &Table)| {
            let error = generator_rows(&table.description).err()?;
            Some(ScriptError::of_plan(self.readers(at).next()?.statement, error))
        };
        self.tables.iter().enumerate().filter_map(error).collect()
    }

    fn batch_notes(&self) -> Vec<ScriptNote> {
        let note = |Insert { sink, location, .. }: &Insert| {
            let text = format!(
                "the batch job runs as a stream: `{sink}` can receive rows before the input ends"
            );
            ScriptNoteKind::Stub.at(location, text)
        };
        self.inserts.iter().filter(|insert| insert.settings.is_batch).map(note).collect()
    }
}
