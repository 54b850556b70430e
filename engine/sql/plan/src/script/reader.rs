//! Executes the statements of a script in order, and builds the job.
//!
//! Tables are identified by their index in `ScriptReader::tables`. `ALTER TABLE` and `OPTIONS`
//! hints add a new table, so that earlier queries keep the old one. To *pass over* something is to
//! ignore it with a note. `inserts`, `materialized` and `values` handle `INSERT`, materialized
//! tables and `VALUES`.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{TableConnector, TableOption};
use stormglass_sql_functions::column::Column;
use stormglass_sql_syntax::{
    CreateTable, Definition, Hint, Ident, InsertInto, Modifiers, ObjectKind, ObjectName,
    ParsedStatement, Query, QueryBody, SqlResult, Statement, TableRefKind, TextRange, error_at,
    fail_at, unsupported,
};

use super::ScriptOptions;
use super::namespace::{Namespace, ObjectPath, SchemaObject};
use crate::create_table::file_policy::FilePolicy;
use crate::create_table::{
    Declaration, RECORD_KEY, TopicFormats, column_index, connect_table, declare_table,
};
use crate::job::{Insert, WrittenInsert, WrittenQuery, WrittenSource};
use crate::physical::free_name;
use crate::query::resolve::resolve_table;
use crate::query::{Planner, rename_columns};
use crate::relation::Relation;
use crate::session::{ResolvedName, Session};
use crate::settings::{
    AppliedOption, FlinkVersion, IgnoredInput, NoteTopic, OptionReader, ScriptNote, ScriptNoteKind,
    SetEffect, parse_duration,
};

mod inserts;
mod materialized;
mod values;

const STATE_TTL_HINT: &str = "STATE_TTL";
const OPTIONS_HINT: &str = "OPTIONS";
/// The hints that take effect. Others get a note.
pub const HINTS: [&str; 2] = [STATE_TTL_HINT, OPTIONS_HINT];

/// Whether the view whose name is at `offset` stays sorted, unless it is aggregated. In Flink, it
/// must be the only source of the outermost `SELECT` of a statement or of another view.
fn keeps_order_of(query: &Query, offset: usize) -> bool {
    let is_only_source = match &query.body {
        QueryBody::Query(inner) => keeps_order_of(inner, offset),
        QueryBody::Select(select) if select.from.len() == 1 => matches!(
            &select.from[0].source.kind,
            TableRefKind::Table(name, _) if name.location.start == offset
        ),
        _ => false,
    };
    is_only_source && query.order.is_empty() && query.limit.is_none()
}

enum TableUse {
    Read,
    Write,
}

struct DeclaredTable {
    definition: CreateTable,
    catalog_type: Option<String>,
    /// The notes on its options, or their error. Either is reported when the table is first used.
    connection: Option<SqlResult<Vec<ScriptNote>>>,
    is_broken: bool,
}

/// The reason why a statement is not executed.
pub(super) enum Refusal {
    Invalid(SettingsError),
    /// The statement depends on one whose error has been reported.
    Dependent,
}

impl From<SettingsError> for Refusal {
    fn from(error: SettingsError) -> Refusal {
        Refusal::Invalid(error)
    }
}

#[derive(Default)]
pub(super) struct ScriptReader<'a> {
    /// Formats of the topics, if the script is the query of a scenario.
    scenario: Option<&'a TopicFormats<'a>>,
    options: Option<Arc<dyn OptionReader>>,
    namespace: Namespace,
    pub(super) session: Session,
    /// The declaration of each table, with the same indices as `tables`.
    declared: Vec<DeclaredTable>,
    /// The names of the tables that must be stored, and cannot be replaced by the query that fills
    /// them.
    needs_storage: Vec<String>,
    /// The views that are read in place of materialized tables, each with the index of its table.
    table_views: Vec<(usize, SchemaObject)>,
    /// Each `SET` whose key can take effect.
    sets: Vec<TableOption>,
    pub(super) tables: Vec<Table>,
    pub(super) inserts: Vec<Insert>,
    /// The inserts after `EXPLAIN`.
    pub(super) explained: Vec<Insert>,
    pub(super) notes: Vec<ScriptNote>,
    pub(super) views: Vec<Ident>,
    /// The texts of `DESCRIBE` and `SHOW`, by statement.
    pub(super) texts: Vec<(usize, String)>,
}

impl<'a> ScriptReader<'a> {
    pub(super) fn new(options: &ScriptOptions, scenario: Option<&'a TopicFormats<'a>>) -> Self {
        let (version, options) = (options.flink_version, options.reader.clone());
        let is_lenient = scenario.is_none() && version == FlinkVersion::Any;
        let settings = options.as_ref().map(|reader| reader.settings(&[])).unwrap_or_default();
        let session = Session { version, is_lenient, settings, ..Session::default() };
        ScriptReader { scenario, options, session, ..ScriptReader::default() }
    }

    /// Executes a statement. After an error, the table or view that it declares is broken.
    pub(super) fn read(&mut self, parsed: &ParsedStatement) -> Result<(), Refusal> {
        let result = match &parsed.statement {
            Ok(statement) => self.execute(statement, parsed),
            Err(error) => Err(error.clone().into()),
        };
        if let (Err(_), Some(name)) = (&result, &parsed.findings.created)
            && let Ok(path) = self.namespace.path(name)
            && self.namespace.find(&path).is_none()
        {
            self.namespace.insert(path, false, SchemaObject::Broken);
        }
        result
    }

    /// Adds a note that something has no effect. For a scenario's query, which shows no notes, this
    /// is an error.
    fn pass_over(&mut self, location: &TextRange, text: String) -> SqlResult {
        self.ignore(ScriptNoteKind::PassedOver.at(location, text))
    }

    fn ignore(&mut self, note: ScriptNote) -> SqlResult {
        if self.scenario.is_some() {
            return fail_at(&note.location, format!("{} has no effect", note.text), "remove it");
        }
        self.notes.push(note);
        Ok(())
    }

    fn execute(&mut self, statement: &Statement, parsed: &ParsedStatement) -> Result<(), Refusal> {
        let location = &parsed.location;
        let is_query = matches!(statement, Statement::Insert(_) | Statement::Query(_));
        if parsed.is_explained && !is_query && !matches!(statement, Statement::Delimiter) {
            let help = "write it before INSERT, SELECT or STATEMENT SET";
            return Err(error_at(location, "this statement has no plan to EXPLAIN", help).into());
        }
        if let Some(error) = parsed.findings.refused_by_flink_1.first()
            && self.session.version == FlinkVersion::V1_20
        {
            return Err(error.clone().into());
        }
        self.read_hints(parsed)?;
        for error in parsed.findings.refused_by_flink.iter().chain(&parsed.findings.tolerated) {
            self.notes.push(self.session.version.tolerate(error.clone())?);
        }
        if self.session.version == crate::FlinkVersion::V1_20 {
            parsed.findings.calls.iter().try_for_each(crate::built_in::check_in_1_20)?;
            if let Some(ty) = parsed.findings.new_types.first() {
                let message = format!("Flink 1.20 has no type {}", ty.name);
                return Err(error_at(&ty.location, message, "choose Flink 2.3").into());
            }
        }
        for (location, text) in &parsed.findings.passed_over {
            self.pass_over(location, text.clone())?;
        }
        for name in &parsed.findings.undeclared {
            self.session.functions.insert(name.clone(), "neither built in nor declared".into());
        }
        match statement {
            Statement::Create(name, modifiers, definition @ Definition::Table { table, .. })
                if let Some(freshness) = table.freshness =>
            {
                if modifiers.replaces && self.find(name).is_ok() {
                    unsupported::<()>(&name.name.location, "ALTER MATERIALIZED TABLE")?;
                }
                let settings = self.session.settings.clone();
                self.set_refresh_options(freshness, &name.name.location);
                let created = self.create(name, *modifiers, definition, parsed);
                self.session.settings = settings;
                created?;
            }
            Statement::Create(name, modifiers, definition) => {
                self.create(name, *modifiers, definition, parsed)?;
            }
            Statement::Drop(kind, name, modifiers) => match self.drop(*kind, name, *modifiers) {
                Err(error) if !modifiers.is_conditional => {
                    self.notes.push(self.session.version.tolerate(error)?);
                }
                _ => {}
            },
            Statement::Alter(name, modifiers, change) => self.alter(name, *modifiers, change)?,
            Statement::UseCatalog(name) => self.namespace.use_catalog(name)?,
            Statement::UseDatabase(name) => self.namespace.use_database(name)?,
            Statement::Set(option) => self.set(option)?,
            Statement::Reset(key) => self.change_sets(|sets| {
                sets.retain(|set| key.as_ref().is_some_and(|key| set.key != *key));
            }),
            Statement::Insert(insert) => {
                self.insert(insert, parsed)?;
                if let Some(keyword) = &parsed.findings.overwrite {
                    self.pass_over_overwrite(keyword)?;
                }
            }
            Statement::Query(query) => {
                let (relation, written) = self.plan(query, parsed)?;
                self.add_insert(relation, WrittenInsert::new(written), None, None, parsed)?;
            }
            Statement::Describe(name) => {
                let (_, object, _) = self.find(name)?;
                let relation = self.relation(object)?;
                let line = |column: &Column| format!("{} {}\n", column.name, column.ty);
                self.texts.push((parsed.number, relation.columns.iter().map(line).collect()));
            }
            Statement::Show(kind) => {
                let is_shown = |object: &_| {
                    *kind == ObjectKind::Table || matches!(object, SchemaObject::View(..))
                };
                let shown = self.namespace.visible().filter(|(_, object)| is_shown(object));
                self.texts.push((parsed.number, shown.map(|(name, _)| name + "\n").collect()));
            }
            Statement::PassedOver(words) => self.pass_over(location, words.to_string())?,
            Statement::Delimiter => {}
        }
        Ok(())
    }

    /// Notes that the `OVERWRITE` of the last insert is not simulated. Flink also refuses it for
    /// files in streaming mode.
    fn pass_over_overwrite(&mut self, keyword: &TextRange) -> SqlResult {
        if let Some(Insert { target: Some(at), settings, .. }) = self.inserts.last()
            && self.tables[*at].description.connector == TableConnector::Filesystem
            && !settings.is_batch
        {
            let error =
                error_at(keyword, "a streaming job cannot OVERWRITE files", "write INSERT INTO");
            self.notes.push(self.session.version.tolerate(error)?);
        }
        let replaces_rows = self.inserts.split_last().is_some_and(|(last, earlier)| {
            earlier.iter().any(|insert| insert.target == last.target)
        });
        let text = "OVERWRITE: the table begins empty, and keeps the rows of each INSERT";
        let ignored = replaces_rows.then_some(IgnoredInput::Overwrite);
        self.ignore(ScriptNote { ignored, ..ScriptNoteKind::PassedOver.at(keyword, text.into()) })
    }

    fn set(&mut self, set: &TableOption) -> SqlResult {
        let TableOption { key, location, .. } = set;
        let is_supported = self.scenario.is_none() || key.starts_with("table.");
        let Some(options) = self.options.as_ref().filter(|_| is_supported) else {
            let message = format!("SET is not supported for `{key}`");
            return fail_at(location, message, "settings are those of the scenario");
        };
        let effect = options.check_set(set)?;
        self.change_sets(|sets| {
            sets.retain(|earlier| earlier.key != *key);
            sets.push(set.clone());
        });
        match effect {
            SetEffect::Applied => {}
            SetEffect::Cut(limit) => {
                self.notes.push(
                    ScriptNoteKind::Cut.at(location, format!("`{key}` is capped at {limit}")),
                );
            }
            SetEffect::PassedOver { meant: Some(meant) } => {
                return self.ignore(likely_error(
                    location,
                    format!("SET '{key}' (did you mean '{meant}'?)"),
                ));
            }
            SetEffect::PassedOver { meant: None } => {
                return self.pass_over(location, format!("SET '{key}'"));
            }
        }
        self.sets.push(set.clone());
        Ok(())
    }

    /// Sets the options of the job that refreshes a materialized table. It runs in streaming mode,
    /// and its checkpoint interval defaults to the freshness.
    fn set_refresh_options(&mut self, freshness: Span, location: &TextRange) {
        let (interval, settings) = ("execution.checkpointing.interval", &self.session.settings);
        let has_interval = settings.applied.iter().any(|option| option.key == interval);
        let options = [
            settings.is_batch.then(|| ("execution.runtime-mode", "streaming".to_string())),
            (!has_interval).then(|| (interval, format!("{} s", freshness.as_millis() / 1_000))),
        ];
        for (key, value) in options.into_iter().flatten() {
            self.change_sets(|sets| {
                sets.retain(|earlier| earlier.key != key);
                sets.push(TableOption { key: key.into(), value, location: location.clone() });
            });
        }
    }

    /// Changes the list of `SET` statements in force, and updates the settings.
    fn change_sets(&mut self, change: impl FnOnce(&mut Vec<TableOption>)) {
        let settings = &mut self.session.settings;
        change(&mut settings.sets);
        if let Some(options) = &self.options {
            *settings = options.settings(&settings.sets);
        }
    }

    /// Notes the `SET`s that have no effect on the job.
    pub(super) fn note_unused_settings(&mut self) {
        if self.inserts.is_empty() {
            return;
        }
        for set @ TableOption { key, value, location } in &self.sets {
            let why_void =
                |insert: &Insert| self.options.as_ref()?.why_void(set, &insert.settings.sets);
            let void_reason = self.inserts.iter().find_map(why_void);
            let is_same = |option: &AppliedOption| option.key == *key && option.value == *value;
            let inserts = self.inserts.iter().chain(&self.explained);
            if !inserts.flat_map(|insert| &insert.settings.applied).any(is_same) {
                let why = void_reason.as_deref().unwrap_or(
                    "no INSERT or query runs with this \
                    value",
                );
                self.notes.push(likely_error(location, format!("SET '{key}': {why}")));
            }
        }
    }

    /// Passes `STATE_TTL` hints to the planner, and notes the hints that have no effect.
    fn read_hints(&mut self, parsed: &ParsedStatement) -> SqlResult {
        self.session.state_ttl.clear();
        for hint in &parsed.hints {
            let options = hint.options.as_ref().map_err(Clone::clone);
            match hint.name.as_str() {
                STATE_TTL_HINT if hint.follows_select && !self.session.settings.is_batch => {
                    for TableOption { key, value, location } in options? {
                        let ttl = parse_duration(value).ok_or_else(|| {
                            let message = format!("the time to live of `{key}` is '{value}'");
                            error_at(location, message, "write a duration such as '36 h'")
                        })?;
                        let table = Ident::new(key, location);
                        let ttls = self.session.state_ttl.entry(hint.anchor.start).or_default();
                        ttls.push((table, ttl));
                    }
                }
                OPTIONS_HINT if table_names(parsed).any(|name| is_options_of(hint, name)) => {
                    options?;
                }
                name => {
                    let options = options.cloned().unwrap_or_default();
                    let ignored = IgnoredInput::Hint { name: name.into(), options };
                    let note =
                        ScriptNoteKind::PassedOver.at(&hint.location, format!("the hint `{name}`"));
                    self.ignore(ScriptNote { ignored: Some(ignored), ..note })?;
                }
            }
        }
        Ok(())
    }

    fn create(
        &mut self,
        name: &ObjectName,
        modifiers: Modifiers,
        definition: &Definition,
        parsed: &ParsedStatement,
    ) -> Result<(), Refusal> {
        let Ident { name: object_name, location } = &name.name;
        match definition {
            Definition::Catalog(options) => self.namespace.create_catalog(object_name, options),
            Definition::Database => self.namespace.create_database(name)?,
            Definition::Function(class) => {
                self.session.functions.insert(object_name.to_lowercase(), class.clone());
            }
            Definition::View(columns, query) => {
                let Some(path) = self.free_path(name, modifiers)? else { return Ok(()) };
                let (mut relation, written) = self.plan(query, parsed)?;
                relation.locate_joins(&parsed.location);
                self.views.push(Ident::new(object_name, &parsed.location));
                let written = WrittenSource::View(written, columns.clone());
                let view =
                    SchemaObject::View(Arc::new(rename_columns(relation, columns)?), written);
                self.namespace.insert(path, modifiers.is_temporary, view);
            }
            Definition::Table { table, like, query } => {
                let Some(path) = self.free_path(name, modifiers)? else { return Ok(()) };
                let mut table = (**table).clone();
                if let Some((base, excluded)) = like {
                    let base = &self.declared[self.find_table(base)?.1].definition;
                    table = table.over(base.clone().without(excluded));
                }
                table.database = path[..2].join(".");
                let relation = query.as_ref().map(|query| self.plan(query, parsed)).transpose()?;
                let names =
                    relation.as_ref().map(|(rows, _)| inserts::add_columns(&mut table, rows));
                let catalog_type = self.namespace.catalog_type(&path).map(str::to_string);
                let at = self.declare(table, catalog_type.filter(|_| !modifiers.is_temporary))?;
                self.namespace.insert(path, modifiers.is_temporary, SchemaObject::Table(at));
                if let Some(((relation, query), names)) = relation.zip(names) {
                    self.use_table(at, location, TableUse::Write)?;
                    let relation = self.fit_to_target(relation, at, &names, &[], location)?;
                    self.add_table_view(at, &relation, &query, names.len(), parsed);
                    let written = WrittenInsert { columns: names, ..WrittenInsert::new(query) };
                    self.add_insert(relation, written, Some(at), None, parsed)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the path for a new table or view, or `None` if `IF NOT EXISTS` keeps the old one.
    fn free_path(&self, name: &ObjectName, modifiers: Modifiers) -> SqlResult<Option<ObjectPath>> {
        let path = self.namespace.path(name)?;
        if modifiers.replaces || !self.namespace.contains(&path, modifiers.is_temporary) {
            return Ok(Some(path));
        }
        let message = format!("a table or view `{}` already exists", name.name.name);
        match modifiers.is_conditional {
            true => Ok(None),
            false => fail_at(&name.name.location, message, "choose another name"),
        }
    }

    fn alter(
        &mut self,
        name: &ObjectName,
        modifiers: Modifiers,
        change: &CreateTable,
    ) -> Result<(), Refusal> {
        if modifiers.is_conditional && self.find(name).is_err() {
            return Ok(());
        }
        let (path, at, is_temporary) = self.find_table(name)?;
        for (column, _) in &change.columns {
            match column_index(&self.tables[at].columns, column) {
                Err(unknown) if modifiers.replaces => return Err(unknown.into()),
                Ok(_) if !modifiers.replaces => {
                    let message = format!("`{}` already has a column `{}`", path[2], column.name);
                    return Err(error_at(&column.location, message, "write MODIFY").into());
                }
                _ => {}
            }
        }
        let new_name = ObjectName { name: change.name.clone(), ..name.clone() };
        if change.name.name != path[2] {
            self.free_path(&new_name, Modifiers { is_temporary, ..Modifiers::default() })?;
        }
        let at = self.redeclare(at, change.clone())?;
        self.namespace.remove(&path, is_temporary);
        let new_path = self.namespace.path(&new_name)?;
        self.namespace.insert(new_path, is_temporary, SchemaObject::Table(at));
        Ok(())
    }

    fn drop(&mut self, kind: ObjectKind, name: &ObjectName, modifiers: Modifiers) -> SqlResult {
        match kind {
            ObjectKind::Catalog => self.namespace.drop_catalog(&name.name),
            ObjectKind::Database => self.namespace.drop_database(name),
            ObjectKind::Function => {
                self.session.functions.remove(&name.name.name.to_lowercase());
                Ok(())
            }
            ObjectKind::Table | ObjectKind::View => {
                let (path, object, is_temporary) = self.find(name)?;
                let (actual, word) = match object {
                    SchemaObject::Table(_) => (ObjectKind::Table, "TABLE"),
                    SchemaObject::View(..) => (ObjectKind::View, "VIEW"),
                    SchemaObject::Broken => (kind, ""),
                };
                if actual != kind || is_temporary != modifiers.is_temporary && !word.is_empty() {
                    let what = format!("{}{word}", if is_temporary { "TEMPORARY " } else { "" });
                    let message = format!("`{}` is a {what}, and is not dropped", path[2]);
                    return fail_at(&name.name.location, message, format!("write DROP {what}"));
                }
                self.namespace.remove(&path, is_temporary);
                Ok(())
            }
        }
    }

    /// Returns the path of a table or view, the object, and whether it is temporary.
    fn find(&self, name: &ObjectName) -> SqlResult<(ObjectPath, &SchemaObject, bool)> {
        let path = self.namespace.path(name)?;
        match self.namespace.find(&path) {
            Some((object, is_temporary)) => Ok((path, object, is_temporary)),
            None => Err(self.namespace.unknown_table(&name.name, &path)),
        }
    }

    /// Returns the path of a table, its index, and whether it is temporary.
    fn find_table(&self, name: &ObjectName) -> Result<(ObjectPath, usize, bool), Refusal> {
        match self.find(name)? {
            (path, SchemaObject::Table(at), is_temporary) => Ok((path, *at, is_temporary)),
            (_, SchemaObject::Broken, _) => Err(Refusal::Dependent),
            (_, SchemaObject::View(..), _) => {
                let message = format!("`{}` is a view", name.name.name);
                Err(error_at(&name.name.location, message, "name a table here").into())
            }
        }
    }

    fn relation(&self, object: &SchemaObject) -> Result<Arc<Relation>, Refusal> {
        match object {
            SchemaObject::Table(at) => Ok(Arc::new(Relation::scan(&self.tables[*at], *at))),
            SchemaObject::View(relation, _) => Ok(relation.clone()),
            SchemaObject::Broken => Err(Refusal::Dependent),
        }
    }

    /// Returns `name`, with a number if a table or a sink has it already.
    fn unique_name(&self, name: &str) -> String {
        free_name(name, &|name| {
            self.tables.iter().any(|table| table.name == *name)
                || self.inserts.iter().any(|insert| insert.sink == *name)
        })
    }

    /// Adds a table to the job, and returns its index.
    fn declare(
        &mut self,
        mut definition: CreateTable,
        catalog_type: Option<String>,
    ) -> SqlResult<usize> {
        let is_allowed = |letter: char| letter.is_alphanumeric() || letter == '-' || letter == '_';
        let name = self.unique_name(&match self.scenario {
            Some(_) => definition.name.name.clone(),
            None => definition.name.name.replace(|letter| !is_allowed(letter), "_"),
        });
        // Hudi takes its key from an option, too.
        let record_key = definition.options.iter().find(|option| option.key == RECORD_KEY);
        if let Some(TableOption { value, location, .. }) = record_key
            && definition.key.is_empty()
        {
            let column = |name: &str| Ident::new(name.trim(), location);
            definition.key = value.split(',').map(column).collect();
        }
        let declaration = Declaration {
            database: &definition.database,
            name: &name,
            catalog_type: catalog_type.as_deref(),
            scenario: self.scenario,
            session: &self.session,
        };
        let mut table = declare_table(&definition, declaration)?;
        let connection = match connect_table(&mut table, declaration) {
            Err(error) if self.scenario.is_some() => return Err(error),
            connection => Some(connection),
        };
        self.tables.push(table);
        let declared = DeclaredTable { definition, catalog_type, connection, is_broken: false };
        self.declared.push(declared);
        Ok(self.tables.len() - 1)
    }

    /// Adds a copy of the table `at` with `change` applied, and returns its index. Earlier queries
    /// keep the old table.
    fn redeclare(&mut self, at: usize, change: CreateTable) -> SqlResult<usize> {
        let old = &self.declared[at];
        let definition = change.over(old.definition.clone());
        self.declare(definition, old.catalog_type.clone())
    }

    /// Returns the table with the `OPTIONS` hint that follows its name applied.
    fn with_hint(
        &mut self,
        at: usize,
        name: &ObjectName,
        parsed: &ParsedStatement,
    ) -> SqlResult<usize> {
        let hints = parsed.hints.iter().filter(|hint| is_options_of(hint, name));
        let options: Vec<_> = hints.flat_map(|hint| hint.options.clone()).flatten().collect();
        if options.is_empty() {
            return Ok(at);
        }
        self.redeclare(at, CreateTable { options, ..CreateTable::named(name.name.clone()) })
    }

    /// Resolves the tables and views that a statement reads, and plans `query`. Also returns the
    /// query as it is written, with the source to which each name refers.
    fn plan(
        &mut self,
        query: &Query,
        parsed: &ParsedStatement,
    ) -> Result<(Relation, Arc<WrittenQuery>), Refusal> {
        self.session.resolved.clear();
        let mut sources = BTreeMap::new();
        for name in &parsed.findings.read {
            let is_hinted = parsed.hints.iter().any(|hint| is_options_of(hint, name));
            let resolved = match self.find(name) {
                Ok(_) if is_hinted => {
                    let at = self.with_hint(self.find_table(name)?.1, name, parsed)?;
                    Ok(SchemaObject::Table(at))
                }
                Ok((_, object, _)) => Ok(object.clone()),
                // The name can still be that of a common table expression.
                Err(error) => Err(error),
            };
            let resolved = resolved.map(|object| self.through_table_view(object));
            let offset = name.name.location.start;
            match &resolved {
                Ok(SchemaObject::Table(at)) => sources.insert(offset, WrittenSource::Table(*at)),
                Ok(SchemaObject::View(_, written)) => sources.insert(offset, written.clone()),
                _ => None,
            };
            let mut resolved = match resolved {
                Ok(object) => Ok(self.relation(&object)?),
                Err(error) => Err(error),
            };
            if let Ok(relation) = &mut resolved
                && self.scenario.is_none()
                && !keeps_order_of(query, offset)
            {
                Arc::make_mut(relation).remove_final_sort();
            }
            let is_qualified = !name.qualifiers.is_empty();
            self.session.resolved.insert(offset, ResolvedName { is_qualified, relation: resolved });
        }
        let (tables, session) = (&self.tables, &self.session);
        let planner = Planner { tables, views: &BTreeMap::new(), is_bounded: false, session };
        let qualified = parsed.findings.read.iter().filter(|name| !name.qualifiers.is_empty());
        let qualified = qualified.map(|name| name.name.location.start).collect();
        let written = WrittenQuery { query: query.clone(), sources, qualified };
        Ok((planner.plan_query(query)?, Arc::new(written)))
    }

    /// Reports the notes or the error of a table's options, if this is its first use.
    fn use_table(&mut self, at: usize, place: &TextRange, usage: TableUse) -> Result<(), Refusal> {
        match self.declared[at].connection.take() {
            Some(Ok(notes)) => {
                self.notes.extend(notes);
                self.notes.extend(resolve_table(&mut self.tables[at], &self.session)?);
            }
            Some(Err(error)) => {
                self.declared[at].is_broken = true;
                return Err(error.into());
            }
            None if self.declared[at].is_broken => return Err(Refusal::Dependent),
            None => {}
        }
        let table = &self.tables[at].description;
        let ability = match (table.connector, usage) {
            (TableConnector::Generator | TableConnector::Cdc, TableUse::Write) => "read",
            (TableConnector::Filesystem, TableUse::Write) => {
                if let Err(error) = FilePolicy::of(table) {
                    let refusal = self.session.version.tolerate(error)?;
                    self.notes.push(ScriptNote { topic: NoteTopic::TableOptions, ..refusal });
                }
                return Ok(());
            }
            (TableConnector::Print | TableConnector::Blackhole, TableUse::Read) => "written",
            _ => return Ok(()),
        };
        let message = format!("`{}` can only be {ability}", table.declared_name);
        Err(error_at(place, message, "declare it with another connector").into())
    }
}

/// Returns the names of the tables that a statement reads or writes.
fn table_names(parsed: &ParsedStatement) -> impl Iterator<Item = &ObjectName> {
    let insert: Option<&InsertInto> = match &parsed.statement {
        Ok(Statement::Insert(insert)) => Some(insert),
        _ => None,
    };
    parsed.findings.read.iter().chain(insert.map(|insert| &insert.target))
}

fn is_options_of(hint: &Hint, name: &ObjectName) -> bool {
    hint.name == OPTIONS_HINT && hint.anchor == name.name.location
}

fn likely_error(location: &TextRange, text: String) -> ScriptNote {
    ScriptNote { topic: NoteTopic::LikelyError, ..ScriptNoteKind::PassedOver.at(location, text) }
}
