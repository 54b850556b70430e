//! Planning of a whole job from its sinks: the changes that each needs, its materializer, and the
//! queries that it refuses.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::topology::Topology;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;

use super::BoltOutput;
use super::explain::{PlanText, name_list};
use super::{PhysicalPlanner, Retention, Stream, fail_at, field_names, scans_change_events};
use crate::catalog::{ChangelogMode, Table};
use crate::constraints::SinkConstraints;
use crate::description::{TableConnector, TableDescription};
use crate::growth::StateGrowth;
use crate::hazards::{DeterminismCheck, HazardKind, PlanHazard, UnstableValue};
use crate::job::{Insert, Job, OnConflict};
use crate::operators::PassThrough;
use crate::operators::conflicts::FirstRowWins;
use crate::operators::expiry::Renewal;
use crate::operators::mini_batch::{KeyResult, MiniBatch};
use crate::operators::upserts::Upserts;
use crate::oracle::of_run::{JobOracle, QueryOracle};
use crate::relation::{ChangelogTraits, Operator, Relation, Step};
use crate::settings::LengthEnforcer;
use crate::settings::{
    FlinkVersion, ScriptNote, ScriptNoteKind, UpsertMaterialize, parse_duration,
};
use crate::syntax::TextRange;
use crate::upsert_keys::{ColumnSet, UpsertKeys};

/// Name of the bolt that resolves conflicts in front of a sink.
const MATERIALIZER: &str = "materializer";

const OTHER_REPLAY: &str = "a failed attempt wrote to the sink, and the replay, which saw its \
    inputs in another order or at another time, did not write the same keys";

/// Returns the remedy for rows that a failed attempt leaves in a sink.
fn replay_remedy(sink: Option<&TableDescription>) -> &'static str {
    match sink.map(|table| table.connector) {
        Some(TableConnector::UpsertKafka) => {
            "write with 'sink.delivery-guarantee' = 'exactly-once'"
        }
        _ => "take the key from the input rows alone, or write to a sink with transactions",
    }
}

/// The physical plan of a script.
#[derive(Debug)]
pub(crate) struct PlannedJob {
    pub(crate) topology: TopologyBuilder,
    pub(crate) notes: Vec<ScriptNote>,
    pub(crate) hazards: Vec<PlanHazard>,
    pub(crate) oracle: Arc<JobOracle>,
    pub(crate) states: Vec<StateGrowth>,
}

impl PlannedJob {
    pub(crate) fn build(&self) -> Result<Topology, SettingsError> {
        self.topology.clone().build().or_else(|why| fail_at(&(0..0), &why.to_string(), ""))
    }
}

/// The rows of one insert on their way into its sink.
struct SinkInput {
    stream: Stream,
    /// Key columns, if the sink takes upserts.
    key: Option<Vec<usize>>,
    /// The query, with the steps that check and format its rows.
    relation: Relation,
    event_time_operators: Vec<(Relation, String)>,
    /// The reason why the rows of the sink cannot be computed from the final input.
    unknowable: Option<&'static str>,
}

/// Builds the one topology that runs all inserts of a job.
pub(crate) fn build_job(name: &str, job: &Job) -> Result<PlannedJob, SettingsError> {
    let Some(first) = job.inserts.first() else {
        return fail_at(&(0..0), "there is no INSERT and no query", "end with INSERT or SELECT");
    };
    let mut planner = PhysicalPlanner::new(name, job, first);
    let mut sinks: BTreeMap<&str, Vec<(&Insert, SinkInput)>> = BTreeMap::new();
    for insert in &job.inserts {
        planner.insert = insert;
        let input = planner.plan_insert()?;
        sinks.entry(&insert.sink).or_default().push((insert, input));
    }
    // With event time, only the batch evaluation can account for dropped late rows.
    let is_commutative = |(_, input): &(&Insert, SinkInput)| {
        !input.stream.changes.has_updates
            && input.key.is_none()
            && input.event_time_operators.is_empty()
    };
    if !planner.is_order_sensitive && sinks.values().flatten().all(is_commutative) {
        planner.topology.commutative_outputs();
    }
    let oracles = sinks.into_iter().map(|(name, inputs)| (name.into(), planner.add_sink(inputs)));
    let oracle = Arc::new(JobOracle {
        sinks: oracles.collect(),
        stages: std::mem::take(&mut planner.stages),
    });
    let PhysicalPlanner { mut topology, notes, hazards, mut states, .. } = planner;
    topology.whole_input(oracle.clone());
    states.iter_mut().for_each(|state| state.apply_ttl(&hazards));
    Ok(PlannedJob { topology, notes, hazards, oracle, states })
}

/// Returns the operator tree of each insert, followed by the hazards.
pub(crate) fn explain(job: &Job) -> Result<String, SettingsError> {
    let Some(first) = job.inserts.first() else { return Ok(String::new()) };
    let mut planner = PhysicalPlanner::new("", job, first);
    planner.explanation = Some(PlanText::default());
    for insert in &job.inserts {
        planner.insert = insert;
        let line = planner.begin_line().unwrap_or(0);
        let SinkInput { key, .. } = planner.plan_insert()?;
        let key = key.map(|key| format!(": upserts by {}", name_list(&insert.relation, &key)));
        let materializer = planner.materializer.take();
        let materializer = materializer.map(|name| format!(", SinkMaterializer in `{name}`"));
        let details: String = key.into_iter().chain(materializer).collect();
        planner.end_line(line, &format!("Sink `{}`{details}", insert.sink));
    }
    let hazards = planner
        .hazards
        .iter()
        .map(|hazard| format!("Hazard {}: {}", hazard.kind.name(), hazard.message));
    let lines = planner.explanation.into_iter().flat_map(|text| text.lines).chain(hazards);
    Ok(lines.map(|line| line + "\n").collect())
}

/// Returns the operators of each insert of a valid job, inputs first, and its materializer.
pub(crate) fn trace(job: &Job) -> Vec<(Vec<super::TracedOperator>, Option<String>)> {
    let Some(first) = job.inserts.first() else { return Vec::new() };
    let mut planner = PhysicalPlanner::new("", job, first);
    let plan = |insert| {
        (planner.insert, planner.traced) = (insert, Some(Vec::new()));
        planner.plan_insert().expect("the job has been planned before");
        (planner.traced.take().unwrap_or_default(), planner.materializer.take())
    };
    job.inserts.iter().map(plan).collect()
}

/// Returns the properties of the changes of a part of an insert's query, if it can be planned.
pub(crate) fn traits_of(job: &Job, insert: &Insert, part: &Relation) -> Option<ChangelogTraits> {
    let mut planner = PhysicalPlanner { is_probe: true, ..PhysicalPlanner::new("", job, insert) };
    let stream = planner.plan(part, Vec::new());
    stream.ok().map(|stream| stream.changes)
}

/// Returns the primary key of a table among its written columns, if the table takes upserts.
pub(crate) fn upsert_columns(table: &TableDescription) -> Option<Vec<usize>> {
    let index =
        |at: &usize| table.columns[..*at].iter().filter(|column| column.is_written()).count();
    let is_keyed = table.accepts == ChangelogMode::Upsert && !table.key.is_empty();
    is_keyed.then(|| table.key.iter().map(index).collect())
}

/// Returns the time for which a sink holds the last change of a key, if its options ask for that.
fn flush_interval(table: &TableDescription) -> Option<Span> {
    let rows = table.option("sink.buffer-flush.max-rows");
    let interval = table.option("sink.buffer-flush.interval");
    rows.or(interval).filter(|_| rows != Some("1"))?;
    parse_duration(interval.unwrap_or("1 s")).filter(|interval| interval.0 > 0)
}

impl<'a> PhysicalPlanner<'a> {
    pub(super) fn upsert_keys(&self) -> UpsertKeys<'a> {
        UpsertKeys { tables: self.tables, is_lenient: false }
    }

    /// Records a hazard of the current insert. Its place is the statement, unless one is given.
    pub(super) fn add_hazard(
        &mut self,
        kind: HazardKind,
        location: Option<&TextRange>,
        message: String,
        remedy: &str,
    ) {
        let location =
            location.filter(|location| !location.is_empty()).unwrap_or(&self.insert.location);
        let (sink, location, remedy) = (self.insert.sink.clone(), location.clone(), remedy.into());

        let hazard = PlanHazard { kind, sink, location, message, remedy, state: None };
        if !self.hazards.contains(&hazard) {
            self.hazards.push(hazard);
        }
    }

    pub(super) fn add_note(&mut self, kind: ScriptNoteKind, text: String) {
        self.notes.push(ScriptNote { kind, location: self.insert.location.clone(), text });
    }

    fn target(&self) -> Option<&'a TableDescription> {
        self.insert.target.map(|at| &*self.tables[at].description)
    }

    /// Plans the current insert up to the input of its sink.
    fn plan_insert(&mut self) -> Result<SinkInput, SettingsError> {
        let (insert, target) = (self.insert, self.target());
        let (query, columns) = (&insert.relation, &insert.relation.columns);
        self.sinks_change_events = insert.is_keyed && scans_change_events(query, self.tables);
        self.has_mini_batch = false;
        let shown = field_names(columns).into_iter().zip(columns);
        let encoder =
            insert.target.map(|at| &self.tables[at]).filter(|table| table.writes_records());
        let encoder = encoder.map(|table| Arc::new(table.clone()) as _);
        let format = Step::Format(shown.map(|(name, column)| (name, column.ty)).collect(), encoder);
        let constraints = target.and_then(|table| SinkConstraints::of(table, &insert.settings));
        let drops_updates = insert.settings.drops_nulls
            && constraints.as_ref().is_some_and(|constraints| constraints.needs_whole_rows);
        let checks =
            Vec::from_iter(constraints.map(|constraints| Step::Enforce(Arc::new(constraints))));
        let steps = [checks.clone(), vec![format.clone()]].concat();
        let add_step = |input: Relation, step: &Step| input.step(step.clone(), columns.clone());
        let relation = steps.iter().fold(query.clone(), add_step);
        let mut key = target.and_then(upsert_columns);
        let stream = match (target, &key) {
            (Some(table), Some(key)) => self.plan_upserts(table, key, checks, format)?,
            _ if insert.on_conflict.is_some() => {
                let message = "ON CONFLICT needs a table that takes upserts by a primary key";
                let help = "remove the clause, or write to such a table, for example upsert-kafka";
                return fail_at(&insert.location, message, help);
            }
            _ if insert.is_keyed => {
                let (stream, columns) = self.plan_keyed_query(format)?;
                key = Some(columns);
                stream
            }
            _ => {
                let stream = self.plan(query, steps)?;
                if let Some(table) = target.filter(|_| stream.changes.has_updates) {
                    self.check_accepts_updates(table)?;
                }
                let all = (0..columns.len()).collect();
                self.check_retractions(&all, &all)?;
                stream
            }
        };
        let unknowable = (drops_updates && stream.changes.has_updates && key.is_some())
            .then_some("an update that the NOT NULL enforcer drops leaves the row before it");
        let event_time_operators = std::mem::take(&mut self.event_time_operators);
        Ok(SinkInput { stream, key, relation, event_time_operators, unknowable })
    }

    fn check_accepts_updates(&mut self, table: &TableDescription) -> Result<(), SettingsError> {
        let name = &table.declared_name;
        if table.accepts != ChangelogMode::Insert || self.insert.settings.is_batch {
            return Ok(());
        }
        let help = match table.connector {
            TableConnector::Kafka => {
                "use 'upsert-kafka' with a PRIMARY KEY, or 'debezium-json', or aggregate in windows"
            }
            TableConnector::Filesystem => "use the format 'debezium-json', or aggregate in windows",
            _ => "declare a PRIMARY KEY for it, or aggregate in windows",
        };
        let message = format!("`{name}` takes only inserts, but the query updates or deletes rows");
        fail_at(&self.insert.location, &message, help)
    }

    /// Plans a query without a target as upserts by its own key, or by all columns if it has none.
    fn plan_keyed_query(&mut self, format: Step) -> Result<(Stream, Vec<usize>), SettingsError> {
        let query = &self.insert.relation;
        let input = self.plan(query, Vec::new())?;
        let ChangelogTraits { has_updates, has_deletes, pairs_updates, key, .. } = &input.changes;
        let drops_update_before = key.is_some() && (*pairs_updates || !*has_deletes);
        // A primary key is not enforced, so a table can have several rows with one key.
        let materializes = *has_updates && (!drops_update_before || self.sinks_change_events);
        let operator = Upserts { drops_update_before, materializes, row_key: None };
        let key = key.clone().unwrap_or_else(|| (0..query.width()).collect());
        let output = BoltOutput { columns: &query.columns, steps: vec![format] };
        let bolt = self.add_bolt("upserts", operator, &[(&input, &key)], output);
        Ok((Stream { emitters: vec![bolt], ..input }, key))
    }

    /// Plans an insert into a table that takes upserts by `key`.
    fn plan_upserts(
        &mut self,
        table: &TableDescription,
        key: &[usize],
        checks: Vec<Step>,
        format: Step,
    ) -> Result<Stream, SettingsError> {
        let Insert { relation: query, settings, on_conflict, .. } = self.insert;
        let (sink_key, keys) = (ColumnSet::from_iter(key.to_vec()), self.upsert_keys().of(query));
        let has_key = keys.iter().any(|key| key.is_subset(&sink_key));
        self.check_on_conflict(table, &sink_key)?;
        let has_updates =
            traits_of(self.job, self.insert, query).is_some_and(|traits| traits.has_updates);
        let waits = matches!(on_conflict, Some(OnConflict::Nothing | OnConflict::Error));
        let materializes = match settings.upsert_materialize {
            UpsertMaterialize::None => false,
            UpsertMaterialize::Auto => !has_key && (has_updates || waits),
            UpsertMaterialize::Force => has_updates || waits,
        };
        let buffer = flush_interval(table);
        let last_steps = vec![format];
        let mut steps = checks;
        if keys.contains(&sink_key) && self.upsert_keys().can_omit_update_before(query) {
            steps.extend(has_updates.then_some(Step::DropUpdateBefore));
        }
        if !materializes && buffer.is_none() {
            steps.extend(last_steps.clone());
        }
        let mut stream = self.plan(query, steps)?;
        let row_key = keys.first().map(|key| Vec::from_iter(key.clone()));
        let (mut compared, mut required) = (sink_key.clone(), sink_key.clone());
        if materializes {
            required = (0..query.width()).collect();
            compared.extend(keys.first().unwrap_or(&required));
            let effect = "the materializer forgets the rows of a key, and their deletes are lost";
            let retention = Retention::expiring(self.ttl(None, None, effect), Renewal::EachRow);
            let steps = if buffer.is_none() { last_steps.clone() } else { Vec::new() };
            let inputs = [(&stream, key)];
            let output = BoltOutput { columns: &query.columns, steps };
            let bolt = if waits {
                let columns = key.iter().map(|at| query.columns[*at].clone()).collect();
                let fails = (*on_conflict == Some(OnConflict::Error))
                    .then(|| (table.declared_name.clone(), columns));
                let operator = FirstRowWins { row_key, fails };
                self.add_retaining(MATERIALIZER, operator, retention, &inputs, output)
            } else {
                let operator = Upserts { drops_update_before: false, materializes, row_key };
                self.add_retaining(MATERIALIZER, operator, retention, &inputs, output)
            };
            self.materializer = Some(bolt.clone());
            self.states.push(StateGrowth::per_key(
                &bolt,
                "sink materializer",
                self.insert.location.start,
            ));
            stream.emitters = vec![bolt];
        }
        if let Some(interval) = buffer {
            let operator = MiniBatch::new(PassThrough, interval, u64::MAX, KeyResult::LastChange);
            let output = BoltOutput { columns: &query.columns, steps: last_steps };
            stream.emitters = vec![self.add_bolt("buffer", operator, &[(&stream, key)], output)];
        }
        self.check_retractions(&compared, &required)?;
        if has_updates && !has_key && (waits || !materializes) {
            let message = format!(
                "the key {} of `{}` is no upsert key of the query: a retraction deletes the key \
                 even if another row still has it",
                name_list(query, key),
                table.declared_name
            );
            let remedy = "use ON CONFLICT DO DEDUPLICATE, and leave \
                          'table.exec.sink.upsert-materialize' at AUTO";
            self.add_hazard(HazardKind::Disorder, None, message, remedy);
        }
        if !table.is_transactional() {
            self.check_replay(table, &sink_key);
        }
        Ok(stream)
    }

    /// Applies Flink 2.3's rules for the presence of `ON CONFLICT`.
    fn check_on_conflict(
        &mut self,
        table: &TableDescription,
        sink_key: &ColumnSet,
    ) -> Result<(), SettingsError> {
        let Insert { relation: query, settings, on_conflict, location, .. } = self.insert;
        if matches!(on_conflict, Some(OnConflict::Nothing | OnConflict::Error)) {
            let lacks_watermark = |at: &usize| {
                self.tables[*at].description.watermark.is_none() && is_streamed(query, *at)
            };
            if let Some(at) = (0..self.tables.len()).find(lacks_watermark) {
                let name = &self.tables[at].description.declared_name;
                let message =
                    format!("this ON CONFLICT waits for watermarks, but `{name}` has none");
                return fail_at(location, &message, "declare a WATERMARK, or use DO DEDUPLICATE");
            }
        }
        let keys = UpsertKeys { is_lenient: true, ..self.upsert_keys() }.of(query);
        let is_exempt = on_conflict.is_some()
            || settings.allows_missing_on_conflict
            || settings.is_batch
            || settings.upsert_materialize == UpsertMaterialize::None
            || self.job.version == FlinkVersion::V1_20;
        if is_exempt || keys.iter().any(|key| key.is_subset(sink_key)) {
            return Ok(());
        }
        let found = match keys.first() {
            Some(key) => format!("the query has the upsert key {}", name_list(query, key)),
            None => "the query has no upsert key".to_string(),
        };
        let (name, key) = (&table.declared_name, name_list(query, sink_key));
        let message =
            format!("Flink 2.3 needs ON CONFLICT: `{name}` has the primary key {key}, but {found}");
        let help = "append ON CONFLICT DO DEDUPLICATE, or SET \
                    'table.exec.sink.require-on-conflict' = 'false'";
        if self.job.version == FlinkVersion::V2_3 {
            return fail_at(location, &message, help);
        }
        self.add_note(ScriptNoteKind::Version, format!("{message}; {help}"));
        Ok(())
    }

    pub(super) fn unstable_values(
        &self,
        query: &Relation,
        compared: &ColumnSet,
        is_replay: bool,
    ) -> Vec<UnstableValue> {
        let is_repeated = &|part: &Relation| {
            is_replay
                || traits_of(self.job, self.insert, part).is_some_and(|traits| traits.has_updates)
        };
        let (tables, settings) = (self.tables, &self.insert.settings);
        let mut check =
            DeterminismCheck { tables, settings, is_repeated, is_replay, found: Vec::new() };
        check.visit(query, compared);
        check.found
    }

    /// Looks for retractions that can differ from their rows. The sink finds a row by the columns
    /// `compared`; with `TRY_RESOLVE`, Flink demands that those `required` are deterministic.
    fn check_retractions(
        &mut self,
        compared: &ColumnSet,
        required: &ColumnSet,
    ) -> Result<(), SettingsError> {
        let remedy = "remove the value, or compute it last, for a sink whose key is the upsert key";
        let message = |value: &UnstableValue| {
            format!("{} can differ between a row and its retraction", value.subject)
        };
        if self.insert.settings.try_resolve {
            let values = self.unstable_values(&self.insert.relation, required, false);
            if let Some(value) = values.iter().find(|value| !value.is_lookup) {
                let message = format!("TRY_RESOLVE refuses this query: {}", message(value));
                return fail_at(&self.insert.location, &message, remedy);
            }
        }
        for value in self.unstable_values(&self.insert.relation, compared, false) {
            let kind = HazardKind::NonDeterministic;
            let remedy = if value.is_lookup {
                "read the changes of the table, and use a regular join"
            } else {
                remedy
            };
            self.add_hazard(kind, value.location.as_ref(), message(&value), remedy);
        }
        Ok(())
    }

    /// Looks for keys that a lost attempt writes to an upsert sink, and its replay does not.
    fn check_replay(&mut self, table: &TableDescription, sink_key: &ColumnSet) {
        let name = &table.declared_name;
        let remedy = replay_remedy(Some(table));
        if self.has_mini_batch {
            let message = format!(
                "a replay can have a change and its undoing in one mini-batch: `{name}` then keeps \
                 the row of the lost attempt"
            );
            let remedy = format!("{remedy}, or turn mini-batch off");
            self.add_hazard(HazardKind::Recovery, None, message, &remedy);
        }
        for UnstableValue { subject, location, .. } in
            self.unstable_values(&self.insert.relation, sink_key, true)
        {
            let message =
                format!("{subject} can differ in a replay: `{name}` keeps the lost attempt's keys");
            self.add_hazard(HazardKind::Recovery, location.as_ref(), message, remedy);
        }
    }

    /// Adds the sink of these inserts, and returns its oracle.
    fn add_sink(&mut self, inputs: Vec<(&'a Insert, SinkInput)>) -> QueryOracle {
        self.insert = inputs[inputs.len() - 1].0;
        let (target, key) = (self.target(), inputs[0].1.key.clone());
        let sink = self.topology.sink(&self.insert.sink, 1);
        for from in inputs.iter().flat_map(|(_, input)| &input.stream.emitters) {
            let names = key.iter().flatten().map(|at| self.fields[from][at + 1].as_str());
            match key {
                Some(_) => sink.fields(from, &names.collect::<Vec<_>>()),
                None => sink.shuffle(from),
            };
        }
        match target {
            Some(table) if table.is_transactional() => sink,
            _ if key.is_some() => sink.idempotent(),
            Some(table) if table.connector != TableConnector::Scenario => sink.plain(),
            _ => sink,
        };
        let has_updates = inputs.iter().any(|(_, input)| input.stream.changes.has_updates);
        if let Some(table) = target.filter(|_| key.is_some() && inputs.len() > 1 && has_updates) {
            let message = format!(
                "several INSERTs write to `{}`: each replaces and deletes the rows of the others",
                table.declared_name
            );
            let remedy = "combine the queries with a join or UNION ALL in one INSERT";
            self.add_hazard(HazardKind::Disorder, None, message, remedy);
        }
        let of_sink = self.hazards.iter().filter(|hazard| hazard.sink == self.insert.sink);
        let mut hazards: Vec<PlanHazard> = of_sink.cloned().collect();
        let is_timed = |input: &SinkInput| input.relation.uses_event_time();
        let has_passing_rows =
            |(_, input): &(_, SinkInput)| input.stream.changes.has_deletes || is_timed(input);
        let is_unique = |key: &Vec<usize>| {
            let keys = self.upsert_keys().of(&self.insert.relation);
            inputs.len() == 1
                && keys.iter().any(|other| other.iter().eq(&ColumnSet::from_iter(key.clone())))
        };
        // Many plans allow this and few runs show it, so it is not among the hazards of the plan.
        if self.is_order_sensitive
            || inputs.iter().any(has_passing_rows)
            || has_updates && !key.as_ref().is_some_and(is_unique)
        {
            hazards.push(PlanHazard {
                kind: HazardKind::Recovery,
                sink: self.insert.sink.clone(),
                location: self.insert.location.clone(),
                message: OTHER_REPLAY.into(),
                remedy: replay_remedy(target).into(),
                state: None,
            });
        }
        let keeps_rows = |insert: &Insert| {
            !insert.settings.drops_nulls
                && insert.settings.length_enforcer == LengthEnforcer::Ignore
        };
        let written = inputs
            .iter()
            .map(|(insert, _)| insert.written.clone().filter(|_| keeps_rows(insert)))
            .collect();
        let unknowable = inputs.iter().find_map(|(_, input)| input.unknowable);
        let (mut queries, operators): (Vec<_>, Vec<_>) = inputs
            .into_iter()
            .map(|(_, input)| (input.relation, input.event_time_operators))
            .unzip();
        let relation = match queries.len() {
            1 => queries.remove(0),
            _ => {
                let columns = queries[0].columns.clone();
                Relation { operator: Operator::Union, inputs: queries, columns }
            }
        };
        let as_meant = |table: &Table| match table.is_normalized(&self.insert.settings) {
            true => Table { mode: ChangelogMode::Upsert, ..table.clone() },
            false => table.clone(),
        };
        QueryOracle {
            tables: self.tables.iter().map(as_meant).collect(),
            row_caches: self.row_caches.clone(),
            relation,
            written,
            upsert_key: key,
            event_time_operators: operators.concat(),
            unknowable,
            has_updates,
            retracts_whole_rows: target.is_none_or(|table| {
                table.key.is_empty() && table.connector != TableConnector::Blackhole
            }),
            hazards,
        }
    }
}

/// Whether a query reads a table as a stream, and not only by look-ups.
pub(crate) fn is_streamed(relation: &Relation, table: usize) -> bool {
    match relation.operator {
        Operator::Table(at) => at == table,
        Operator::LookupJoin { .. } => is_streamed(&relation.inputs[0], table),
        _ => relation.inputs.iter().any(|input| is_streamed(input, table)),
    }
}
