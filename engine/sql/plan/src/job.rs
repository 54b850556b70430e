//! The logical plan of a whole script: the input of physical planning.
//!
//! Tables are referred to by their index in `Job::tables`. A *storage* identifies where a table's
//! records are, so two tables with the same storage share them. The `Written` types keep the syntax
//! as the user wrote it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use stormglass_sim::time::Span;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, TableConnector, TableDescription};
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::datetime::MAX_DELAY_MS;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::limits::MAX_EXPRESSION_SIZE;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::stateless::constraints::SinkConstraints;
use stormglass_sql_operators::window::WindowAssigner;
use stormglass_sql_syntax::{Expr, Ident, OnConflict, Query};

use crate::create_table::{have_same_rows, share_upserts};
use crate::relation::pruning::{Pruning, prune_columns};
use crate::relation::upsert_keys::projection;
use crate::relation::{Operator, Relation, is_streamed};
use crate::settings::{FlinkVersion, ScriptSettings};

/// The syntax of a query, with the tables and views that its names refer to.
#[derive(Debug)]
pub struct WrittenQuery {
    pub query: Query,
    /// The tables and views that it reads, by the position of their name in the script.
    pub sources: BTreeMap<usize, WrittenSource>,
    /// Positions of the names that are qualified with a database, which a common table expression
    /// cannot shadow.
    pub qualified: Vec<usize>,
}

#[derive(Clone, Debug)]
pub enum WrittenSource {
    /// Index in [`Job::tables`].
    Table(usize),
    /// The query of a view, and the names that it gives to the columns.
    View(Arc<WrittenQuery>, Vec<Ident>),
    /// The query of a materialized table, and the index of that table.
    Materialized(Arc<WrittenQuery>, usize),
}

/// The syntax of an [`Insert`].
#[derive(Clone, Debug)]
pub struct WrittenInsert {
    pub query: Arc<WrittenQuery>,
    /// The columns that the query fills. If empty, all columns that `partition` does not set.
    pub columns: Vec<Ident>,
    pub partition: Vec<(Ident, Expr)>,
}

impl WrittenInsert {
    pub(crate) fn new(query: Arc<WrittenQuery>) -> WrittenInsert {
        WrittenInsert { query, columns: Vec::new(), partition: Vec::new() }
    }
}

/// An `INSERT`, or a query without one.
#[derive(Clone, Debug)]
pub struct Insert {
    /// The query. With a target, its columns are the target's written columns.
    pub relation: Relation,
    pub written: WrittenInsert,
    /// The inferred result type of each call of a stubbed function.
    pub stub_types: Vec<(Ident, SqlType)>,
    /// Index of the target in [`Job::tables`].
    pub target: Option<usize>,
    /// Name of the sink. Inserts into the same table share it.
    pub sink: String,
    pub on_conflict: Option<OnConflict>,
    /// Whether a query without a target is published as upserts by its upsert key.
    pub is_keyed: bool,
    /// The settings at this statement.
    pub settings: ScriptSettings,
    pub version: FlinkVersion,
    /// Number of the statement, from 1.
    pub statement: usize,
    /// Number of its job in Flink, from 1. Only the inserts of a statement set share a job.
    pub job: usize,
    pub location: Range<usize>,
}

/// Inserts of a script that run as one topology.
#[derive(Clone, Debug, Default)]
pub struct Job {
    /// All tables that were declared, including those that no insert uses.
    pub tables: Vec<Table>,
    pub inserts: Vec<Insert>,
    /// The settings at the last insert.
    pub settings: ScriptSettings,
    pub version: FlinkVersion,
    /// Whether every time to live is made longer than any run, to find out which rows expiry
    /// affects.
    pub suspends_expiry: bool,
}

/// Returns the columns of a relation as expressions over the rows of a table, if it only filters
/// and projects them. Adds all such expressions in its tree to `collected`.
fn over_table(
    node: &Relation,
    table: usize,
    collected: &mut Vec<Expression>,
) -> Option<Vec<Expression>> {
    let mut inputs =
        Vec::from_iter(node.inputs.iter().map(|input| over_table(input, table, collected)));
    let Operator::Step(step) = &node.operator else {
        return (node.operator == Operator::Table(table))
            .then(|| Expression::columns(&node.columns));
    };
    let row = inputs.pop()??;
    let step_expressions = expressions_of(step);
    if step_expressions
        .iter()
        .any(|expression| expression.size_with(&|column| row[column].size()) > MAX_EXPRESSION_SIZE)
    {
        return None;
    }
    let step_expressions =
        Vec::from_iter(step_expressions.iter().map(|expression| expression.substitute(&row)));
    collected.extend_from_slice(&step_expressions);
    match step {
        Step::Filter(_) => Some(row),
        Step::Project(_) => Some(step_expressions),
        Step::Extend(_) => Some([row, step_expressions].concat()),
        _ => None,
    }
}

fn expressions_of(step: &Step) -> &[Expression] {
    match step {
        Step::Filter(condition) => std::slice::from_ref(condition),
        Step::Project(columns) | Step::Extend(columns) => columns,
        _ => &[],
    }
}

impl Insert {
    /// Whether a window in event time follows a join with a table that has no watermarks. Only
    /// the end of that table lets the window fire.
    pub(crate) fn lacks_watermark_of(&self, table: usize, tables: &[Table]) -> bool {
        let waits = |part: &Relation| match part.operator {
            Operator::Step(Step::Windows(time, WindowAssigner { in_group_by: true, .. }))
            | Operator::Sessions { time, in_group_by: true, .. } => {
                part.inputs[0].stems_from_rowtime(time) && is_streamed(part, table)
            }
            _ => false,
        };
        let Table { description, watermark, .. } = &tables[table];
        let has_watermark = watermark.is_some() || description.watermark.is_some();
        !self.settings.is_batch && !has_watermark && self.relation.any(&waits)
    }

    /// Whether two inserts have the same checkpoints, restarts, state backend and parallelism.
    pub fn has_cluster_settings_of(&self, other: &Insert) -> bool {
        let [options, other] = [self, other].map(|insert| {
            let applied = insert.settings.applied.iter().filter(|option| !option.is_per_insert);
            BTreeMap::from_iter(applied.map(|option| (&option.key, &option.value)))
        });
        options == other
    }

    /// Whether a setting or a hint gives state a time to live.
    pub fn has_ttl(&self) -> bool {
        self.settings.state_ttl.is_some()
            || self.relation.any(&|node| match &node.operator {
                Operator::Join { ttl, .. } => ttl.iter().flatten().any(|ttl| !ttl.is_zero()),
                Operator::Group { ttl, .. } => ttl.is_some_and(|ttl| !ttl.is_zero()),
                _ => false,
            })
    }

    /// Whether an operator keeps the processing time of rows in its state, without a timer.
    pub fn stores_processing_time(&self) -> bool {
        self.relation.any(&|node| match &node.operator {
            Operator::Over { order, frame, .. } => {
                let is_proctime =
                    |column: usize| node.inputs[0].columns[column].role == Role::Proctime;
                !frame.by_rows
                    && frame.preceding.is_some()
                    && order.iter().any(|by| is_proctime(by.column))
            }
            Operator::Match(spec, _) => !spec.is_event_time,
            _ => false,
        })
    }

    /// Whether `ON CONFLICT` keeps the first row of a key, for which it waits for the watermark.
    pub(crate) fn keeps_first_row(&self) -> bool {
        matches!(self.on_conflict, Some(OnConflict::Nothing | OnConflict::Error))
    }

    /// Whether Flink normalizes a table even for a consumer that needs no old rows.
    pub fn must_normalize(&self, table: &Table) -> bool {
        self.settings.normalizes(table)
            && (self.version == FlinkVersion::V1_20
                || self.settings.cdc_events_duplicate
                || table.needs_metadata())
    }

    /// Returns the checks that the insert's settings ask for in front of its target, if any.
    pub fn constraints(&self, target: &TableDescription) -> Option<SinkConstraints> {
        SinkConstraints::new(target, self.settings.length_enforcer, self.settings.drops_nulls)
    }
}

impl Job {
    /// Builds the job of these inserts, and adapts its tables to how they are used.
    pub(crate) fn new(tables: &[Table], inserts: Vec<Insert>, version: FlinkVersion) -> Job {
        let mut job = Job {
            tables: tables.to_vec(),
            settings: merged_settings(&inserts),
            inserts,
            version,
            suspends_expiry: false,
        };
        // `used` marks the columns that are read. `relevant`, from a stricter pass over a copy,
        // marks those that can change a result.
        let used = prune_inserts(&mut job.inserts, tables, Pruning::Logical(tables));
        let relevant = prune_inserts(&mut job.inserts.clone(), tables, Pruning::Physical(tables));
        for (index, (used, relevant)) in used.into_iter().zip(relevant).enumerate() {
            job.tables[index].set_relevant_columns(relevant);
            job.fit_watermark(index);
            job.fit_changelog_mode(index);
            job.tables[index].set_used_columns(used);
        }
        job.inserts.iter().for_each(|insert| set_change_codes(&insert.relation, &mut job.tables));
        job.shorten_table_names();
        job.name_sinks();
        job
    }

    /// Returns for each column of each table whether this insert reads it.
    pub fn columns_read_by(&self, insert: &Insert) -> Vec<Vec<bool>> {
        prune_inserts(&mut [insert.clone()], &self.tables, Pruning::Logical(&self.tables))
    }

    /// Returns the jobs that can share a simulated cluster with `job`: those with the same
    /// settings, and those that write to one of their sinks.
    pub fn jobs_beside(&self, job: usize) -> BTreeSet<usize> {
        let (mut jobs, mut unvisited) = (BTreeSet::new(), vec![job]);
        while let Some(job) = unvisited.pop() {
            if !jobs.insert(job) {
                continue;
            }
            for member in self.inserts.iter().filter(|insert| insert.job == job) {
                let fits = |other: &&Insert| {
                    other.sink == member.sink || other.has_cluster_settings_of(member)
                };
                unvisited.extend(self.inserts.iter().filter(fits).map(|other| other.job));
            }
        }
        jobs
    }

    /// Returns the inserts that write to a storage.
    pub fn writers(&self, storage: &str) -> impl Iterator<Item = &Insert> {
        let is_there = move |at: usize| self.tables[at].description.storage == storage;
        self.inserts.iter().filter(move |insert| insert.target.is_some_and(is_there))
    }

    /// Returns the storages that one insert writes and another reads, in dependency order. Storages
    /// in or downstream of a cycle are omitted.
    pub fn intermediate_storages(&self) -> Vec<String> {
        let is_written = |storage: &&String| self.writers(storage).next().is_some();
        let read = self.sources().into_iter().map(|table| &table.storage);
        let (mut waiting, mut order) = (BTreeSet::from_iter(read.filter(is_written)), Vec::new());
        loop {
            let is_ready = |storage: &&String| {
                let mut read =
                    self.writers(storage).flat_map(|insert| insert.relation.scanned_tables());
                read.all(|at| !waiting.contains(&self.tables[at].description.storage))
            };
            let Some(next) = waiting.iter().copied().find(is_ready) else { return order };
            waiting.remove(next);
            order.push(next.clone());
        }
    }

    /// Returns the inserts whose queries read a table.
    pub(crate) fn readers(&self, table: usize) -> impl Iterator<Item = &Insert> {
        self.inserts.iter().filter(move |insert| insert.relation.scanned_tables().contains(&table))
    }

    /// Returns the expressions that queries evaluate on single rows of the table with this name.
    pub fn expressions_over(&self, name: &str) -> Vec<Expression> {
        let mut expressions = Vec::new();
        if let Some(table) = self.tables.iter().position(|table| table.name == name) {
            for insert in &self.inserts {
                over_table(&insert.relation, table, &mut expressions);
            }
        }
        expressions
    }

    /// Whether a result can depend on the time that passes between records.
    pub fn depends_on_pace(&self) -> bool {
        let reads_clock = |node: &Relation| match &node.operator {
            Operator::Table(at) => {
                let table = &self.tables[*at];
                table.idle_timeout.is_some()
                    || !table.computed.iter().flatten().all(Expression::is_deterministic)
            }
            Operator::Step(step) => !expressions_of(step).iter().all(Expression::is_deterministic),
            _ => false,
        };
        self.inserts.iter().any(|insert| {
            insert.has_ttl()
                || insert.settings.idle_timeout.is_some()
                || insert.relation.any(&reads_clock)
        })
    }

    /// Whether a query reads a table as a stream, and not only by look-ups.
    pub fn is_streamed(&self, table: usize) -> bool {
        self.inserts.iter().any(|insert| is_streamed(&insert.relation, table))
    }

    /// Whether an operator can wait for the end of a table: in batch mode, or because the table has
    /// no watermark before its end.
    pub fn awaits_end(&self, table: usize) -> bool {
        let waits = |part: &Relation| part.can_await_end() && is_streamed(part, table);
        self.inserts.iter().any(|insert| {
            insert.settings.is_batch && insert.relation.any(&waits)
                || insert.lacks_watermark_of(table, &self.tables)
        })
    }

    /// Returns the length of the mini-batches in which a table sends its watermarks.
    pub fn watermark_batch(&self, table: usize) -> Option<Span> {
        let readers =
            self.inserts.iter().filter(|insert| reads_in_batches(&insert.relation, table));
        readers.map(|insert| Some(insert.settings.mini_batch()?.0)).min().flatten()
    }

    pub fn is_read(&self, table: usize) -> bool {
        self.readers(table).next().is_some()
    }

    pub fn looks_up(&self, table: usize) -> bool {
        let looks_up = |part: &Relation| {
            matches!(part.operator, Operator::LookupJoin { .. })
                && part.inputs[1].operator == Operator::Table(table)
        };
        self.inserts.iter().any(|insert| insert.relation.any(&looks_up))
    }

    pub fn is_written(&self, table: usize) -> bool {
        self.inserts.iter().any(|insert| insert.target == Some(table))
    }

    /// Removes the watermark of a table unless a reader waits for it, and sets its idle timeout.
    fn fit_watermark(&mut self, index: usize) {
        let waits = |insert: &Insert| insert.relation.uses_event_time() || insert.keeps_first_row();
        let is_needed = self.readers(index).any(waits);
        let is_batch = self
            .readers(index)
            .all(|insert| insert.settings.is_batch || !is_streamed(&insert.relation, index));
        let idle_timeout = self.readers(index).find_map(|insert| insert.settings.idle_timeout);
        let table = &mut self.tables[index];
        table.idle_timeout = table.idle_timeout.or(idle_timeout);
        table.watermark = match table.watermark {
            _ if !is_needed => None,
            // No row of a batch is late: its watermark waits for the end of the input.
            Some((time, _)) if is_batch => Some((time, MAX_DELAY_MS)),
            declared => declared,
        };
    }

    /// Makes a look-up table a changelog: look-ups see a database's updates and deletes, whereas a
    /// scan sees only a snapshot.
    fn fit_changelog_mode(&mut self, index: usize) {
        let is_only_looked_up = !self.is_streamed(index) && !self.is_written(index);
        let table = &mut self.tables[index];
        let is_database = table.description.connector == TableConnector::Jdbc;
        if is_database && !table.key.is_empty() && is_only_looked_up {
            table.mode = ChangelogMode::Upsert;
        }
    }

    /// Lets a redeclared table take the plain name if its first declaration is unused.
    fn shorten_table_names(&mut self) {
        let is_used = |index: &usize| self.is_read(*index) || self.is_written(*index);
        let (used, mut unused): (Vec<_>, Vec<_>) = (0..self.tables.len()).partition(is_used);
        for index in used {
            let declared = |index: usize| &self.tables[index].description.declared_name;
            let is_earlier = |other: &usize| *other < index && declared(*other) == declared(index);
            let Some(position) = unused.iter().position(is_earlier) else { continue };
            let earlier = unused.remove(position);
            let (long, short) =
                (self.tables[index].name.clone(), self.tables[earlier].name.clone());
            self.tables[index].rename(short);
            self.tables[earlier].rename(long);
        }
    }

    /// Names each sink after its table, unless the table's spout already has that name. The
    /// upserts into one physical table overwrite each other, so they share the first such sink.
    fn name_sinks(&mut self) {
        for index in 0..self.inserts.len() {
            let Some(target) = self.inserts[index].target else { continue };
            let table = &self.tables[target].description;
            let mut targets = self.inserts.iter().filter_map(|insert| insert.target);
            let first = targets.find(|other| {
                let other = &self.tables[*other].description;
                share_upserts(table, other) && have_same_rows(table, other)
            });
            let target = first.unwrap_or(target);
            let suffix = if self.is_read(target) { "-sink" } else { "" };
            self.inserts[index].sink = self.tables[target].name.clone() + suffix;
        }
    }

    pub(crate) fn sources(&self) -> Vec<&TableDescription> {
        let read = (0..self.tables.len()).filter(|at| self.is_read(*at));
        read.map(|at| &*self.tables[at].description).collect()
    }
}

/// Prunes the queries. Returns for each column of each table whether a query needs it.
fn prune_inserts(inserts: &mut [Insert], tables: &[Table], pass: Pruning<'_>) -> Vec<Vec<bool>> {
    let mut used: Vec<_> = tables.iter().map(|table| vec![false; table.columns.len()]).collect();
    for insert in inserts {
        let needed = vec![true; insert.relation.width()];
        prune_columns(&mut insert.relation, &needed, pass, &mut used);
    }
    used
}

/// Marks the tables from whose columns `FROM_CHANGELOG` reads retractions.
fn set_change_codes(relation: &Relation, tables: &mut [Table]) {
    if let Operator::Changelog(call, _) = &relation.operator
        && call.codes.iter().any(|(kind, _)| !kind.adds())
        && let Some((table, column)) =
            call.read_from.and_then(|column| scanned_column(&relation.inputs[0], column))
        && tables[table].computed[column].is_none()
    {
        tables[table].change_codes = Some((column, call.codes.clone()));
    }
    relation.inputs.iter().for_each(|input| set_change_codes(input, tables));
}

/// Returns the table and column that a column copies through projections and filters.
fn scanned_column(relation: &Relation, column: usize) -> Option<(usize, usize)> {
    match relation.operator {
        Operator::Table(table) => Some((table, column)),
        Operator::Step(Step::Filter(_)) => scanned_column(&relation.inputs[0], column),
        _ => scanned_column(relation.inputs.first()?, projection(relation)?[column].as_column()?),
    }
}

/// Returns the settings at the last insert, which also list what applied to earlier ones only.
fn merged_settings(inserts: &[Insert]) -> ScriptSettings {
    let mut settings = inserts.last().map(|last| last.settings.clone()).unwrap_or_default();
    let applied = inserts.iter().flat_map(|insert| &insert.settings.applied);
    for setting in applied.filter(|option| option.is_per_insert) {
        if !settings.applied.contains(setting) {
            settings.applied.push(setting.clone());
        }
    }
    settings
}

/// Whether a relation reads a table in mini-batches. `GROUP BY` windows turn them off for their
/// sources.
fn reads_in_batches(relation: &Relation, table: usize) -> bool {
    match &relation.operator {
        Operator::Table(at) => *at == table,
        Operator::Step(Step::Windows(_, windows)) if windows.in_group_by => false,
        Operator::Sessions { in_group_by: true, .. } => false,
        _ => relation.inputs.iter().any(|input| reads_in_batches(input, table)),
    }
}
