//! Physical planning: chooses the bolt for each operator and the grouping of its inputs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::state::cell::Ttl;
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::value::Value;
use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;

use crate::aggregate::{Accumulators, Aggregate, AggregateCall};
use crate::catalog::{ChangelogMode, Table};
use crate::clock_windows::ClockWindows;
use crate::description::TableConnector;
use crate::expression::{Expression, Node, Operation};
use crate::growth::StateGrowth;
use crate::hazards::PlanHazard;
use crate::job::{Insert, Job};
use crate::match_recognize::MatchSpec;
use crate::operators::chain::Chain;
use crate::operators::deduplicate::{KeepFirstRow, KeepLastRow};
use crate::operators::expiry::Renewal;
use crate::operators::group::GroupAggregate;
use crate::operators::interval_join::IntervalJoin;
use crate::operators::join::{JoinSpec, WindowJoin};
use crate::operators::match_recognize::MatchMeasures;
use crate::operators::mini_batch::KeyResult;
use crate::operators::over::{OverTime, OverValue};
use crate::operators::rank::{RankStrategy, TopN};
use crate::operators::slices::SliceAggregate;
use crate::operators::sorted::{EventTimeSort, SessionWindows};
use crate::operators::temporal_join::TemporalJoin;
use crate::operators::{PassThrough, SqlBolt, StreamOperator, drops_update_before};
use crate::oracle::constant_rows;
use crate::oracle::stability::unstable_columns;
use crate::oracle::stages::Stage;
use crate::relation::{
    AsOf, ChangelogTraits, Column, JoinType, Monotonicity, Operator, Order, Relation, Role, Step,
    as_equi_join, has_window, traits_after,
};
use crate::row_cache::RowCache;
use crate::settings::{FlinkVersion, ScriptNote, ScriptNoteKind};
use crate::slicing::Slicing;
use crate::syntax::TextRange;
use crate::table_source::TableSpout;
use crate::types::{Arithmetic, SqlType};
use crate::upsert_keys::is_constant;

mod explain;
mod processing_time;
mod retention;
mod sinks;
mod state_types;

pub(crate) use sinks::{
    PlannedJob, build_job, explain, is_streamed, trace, traits_of, upsert_columns,
};

/// Default parallelism of a bolt, unless it needs a single task to preserve order.
const PARALLELISM: u16 = 2;

/// Error text for an operator that needs event time downstream of an operator that loses it.
const NO_EVENT_TIME: &str = "has no event time after a ranking or a join without a limit of time";
const NO_EVENT_TIME_HELP: &str = "join by an interval, in windows, or with FOR SYSTEM_TIME AS OF";

/// The output of a planned operator.
#[derive(Clone, Debug)]
struct Stream {
    /// Names of the components that emit the stream.
    emitters: Vec<String>,
    /// Milliseconds by which rows can be behind the watermark without being late.
    delay: i64,
    changes: ChangelogTraits,
}

/// The treatment of an operator's state.
#[derive(Clone, Copy, Debug, Default)]
struct Retention {
    /// Time to live of all state of a key.
    ttl: Option<(Span, Renewal)>,
    /// Set if the operator participates in mini-batches.
    batches: Option<KeyResult>,
}

impl Retention {
    /// For an operator that keeps one result for each key, renewed by each row.
    fn one_row(ttl: Option<Span>) -> Retention {
        let batches = Some(KeyResult::OneRow { repeats: ttl.is_some() });
        Retention { batches, ..Retention::expiring(ttl, Renewal::EachRow) }
    }

    fn expiring(ttl: Option<Span>, renewal: Renewal) -> Retention {
        Retention { ttl: ttl.map(|ttl| (ttl, renewal)), batches: None }
    }
}

/// Returns the step that appends a constant, which as a key routes all rows to one task.
fn constant_key() -> Vec<Step> {
    vec![Step::Extend(vec![Expression::literal(0_i64, SqlType::Int)])]
}

/// Builds the topology of a job.
pub(crate) struct PhysicalPlanner<'a> {
    job: &'a Job,
    /// The insert that is being planned.
    insert: &'a Insert,
    tables: &'a [Table],
    topology: TopologyBuilder,
    /// Output fields of each component, by name.
    fields: BTreeMap<String, Vec<String>>,
    spouts: BTreeSet<usize>,
    /// By table.
    row_caches: Vec<RowCache>,
    /// Components whose watermarks no bolt waits for.
    untimed: BTreeSet<String>,
    /// Per table: whether the query scans it exactly once.
    scanned_once: Vec<bool>,
    /// Whether a keyed sink gets the change events of a table, with only stateless steps between.
    sinks_change_events: bool,
    /// Whether the results depend on the arrival order of rows.
    is_order_sensitive: bool,
    /// The operators that can receive late rows, each with the name of its bolt.
    event_time_operators: Vec<(Relation, String)>,
    /// The last entry of a component describes its output.
    stages: Vec<Stage>,
    /// Whether an operator of the current insert processes mini-batches.
    has_mini_batch: bool,
    /// Name of the latest materializer.
    materializer: Option<String>,
    notes: Vec<ScriptNote>,
    hazards: Vec<PlanHazard>,
    states: Vec<StateGrowth>,
    /// Whether only the traits of a stream are wanted. Slicing does not change them.
    is_probe: bool,
    /// Set for `EXPLAIN`.
    explanation: Option<explain::PlanText>,
    /// Set for [`trace`].
    traced: Option<Vec<TracedOperator>>,
}

/// An operator of a query, with the component that emits its rows.
#[derive(Clone, Debug)]
pub(crate) struct TracedOperator {
    pub(crate) relation: Relation,
    pub(crate) component: String,
    pub(crate) delay: i64,
    pub(crate) changes: ChangelogTraits,
    /// Whether the consumer takes upserts.
    pub(crate) omits_before: bool,
}

/// Returns tuple field names for columns, made distinct from each other and from `change`.
fn field_names(columns: &[Column]) -> Vec<String> {
    let mut fields = Vec::new();
    for column in columns {
        let numbered = (2..).map(|number| format!("{}-{number}", column.name));
        let mut names = [column.name.clone()].into_iter().chain(numbered);
        fields.extend(names.find(|name| name != "change" && !fields.contains(name)));
    }
    fields
}

fn fail_at<T>(location: &TextRange, message: &str, help: &str) -> Result<T, SettingsError> {
    Err(SettingsError::new(location.clone(), message, help))
}

/// Whether only stateless steps lie between a join and this relation.
fn is_behind_join(relation: &Relation) -> bool {
    match relation.operator {
        Operator::Step(_) => is_behind_join(&relation.inputs[0]),
        _ => matches!(relation.operator, Operator::Join { .. }),
    }
}

/// Returns the window-end column, if `among` contains both the start and the end of a window.
fn window_end_column(columns: &[Column], among: &[usize]) -> Option<usize> {
    let has = |role| among.iter().copied().find(|at| columns[*at].role == role);
    has(Role::WindowStart).and(has(Role::WindowEnd))
}

/// Returns the tuple field names after `steps` are applied to rows of `width` columns.
fn output_fields_after(width: usize, steps: &[Step]) -> Vec<String> {
    let width = steps.iter().fold(width, |width, step| match step {
        Step::Project(all) => all.len(),
        Step::Extend(more) => width + more.len(),
        Step::Windows(..) => width + 3,
        Step::Unnest(unnest) => width + unnest.width,
        Step::LookUp { join_type: JoinType::InnerOrOuter(_), width: more, .. } => width + more,
        _ => width,
    });
    let mut fields = vec!["change".to_string()];
    match steps.last() {
        Some(Step::Format(all, _)) => fields.extend(all.iter().map(|(name, _)| name.clone())),
        _ => fields.extend((1..=width).map(|at| format!("column-{at}"))),
    }
    fields
}

/// Whether a relation assigns the rows of a join to windows in event time.
fn is_event_window_after_join(relation: &Relation) -> bool {
    let Operator::Step(Step::Windows(time, _)) = relation.operator else { return false };
    let mut inputs = std::iter::successors(Some(relation), |part| part.inputs.first());
    let source = inputs.find(|part| !matches!(part.operator, Operator::Step(_)));
    relation.inputs[0].columns[time].role == Role::Rowtime
        && source.is_some_and(|part| matches!(part.operator, Operator::Join { .. }))
}

/// Counts how often a query scans a table.
pub(crate) fn count_scans(relation: &Relation, table: usize) -> usize {
    let own = usize::from(relation.operator == Operator::Table(table));
    own + relation.inputs.iter().map(|input| count_scans(input, table)).sum::<usize>()
}

/// Whether a relation only applies stateless steps to a table with a primary key, whose records
/// have both rows of an update.
fn scans_change_events(relation: &Relation, tables: &[Table]) -> bool {
    match &relation.operator {
        Operator::Step(_) => scans_change_events(&relation.inputs[0], tables),
        Operator::Table(at) => {
            let table = &tables[*at];
            table.mode == ChangelogMode::All && table.format.has_changes() && !table.key.is_empty()
        }
        _ => false,
    }
}

/// The columns that a bolt's operator emits, and the steps that follow it in the same bolt.
struct BoltOutput<'a> {
    columns: &'a [Column],
    steps: Vec<Step>,
}

impl<'a> PhysicalPlanner<'a> {
    fn new(name: &str, job: &'a Job, insert: &'a Insert) -> Self {
        let scans = |at| job.inserts.iter().map(move |insert| count_scans(&insert.relation, at));
        PhysicalPlanner {
            job,
            insert,
            tables: &job.tables,
            topology: TopologyBuilder::new(name),
            fields: BTreeMap::new(),
            spouts: BTreeSet::new(),
            row_caches: job.tables.iter().map(|_| RowCache::default()).collect(),
            untimed: BTreeSet::new(),
            scanned_once: (0..job.tables.len()).map(|at| scans(at).sum::<usize>() == 1).collect(),
            sinks_change_events: false,
            is_order_sensitive: false,
            event_time_operators: Vec::new(),
            stages: Vec::new(),
            has_mini_batch: false,
            materializer: None,
            notes: Vec::new(),
            hazards: Vec::new(),
            states: Vec::new(),
            is_probe: false,
            explanation: None,
            traced: None,
        }
    }

    fn parallelism(&self) -> u16 {
        self.insert.settings.parallelism.unwrap_or(PARALLELISM)
    }

    /// Plans a scan of upserts. Flink's `ChangelogNormalize` adds the old rows, unless the consumer
    /// needs only the keys of deleted rows and nothing of updated ones.
    fn plan_normalized(&mut self, table_index: usize, mut steps: Vec<Step>) -> Stream {
        let table = &self.tables[table_index];
        let needs_old_rows = |step: &Step| match step {
            Step::Enforce(constraints) => constraints.needs_whole_rows,
            step => matches!(step, Step::Filter(_)),
        };
        if drops_update_before(&steps)
            && table.mode == ChangelogMode::Upsert
            && self.job.version != FlinkVersion::V1_20
            && !steps.iter().any(needs_old_rows)
        {
            return self.plan_scan(table_index, steps);
        }
        let input = self.plan_scan(table_index, Vec::new());
        let changes =
            traits_after(ChangelogTraits { pairs_updates: true, ..input.changes.clone() }, &steps);
        let is_flink_table = table.description.connector != TableConnector::Scenario;
        let filter = match steps.first() {
            Some(Step::Filter(filter))
                if filter.is_deterministic() && (is_flink_table || drops_update_before(&steps)) =>
            {
                Some(filter.clone())
            }
            _ => None,
        };
        steps.drain(..usize::from(filter.is_some()));
        let retention = self.latest_row_retention(Some(&table.description.location));
        let operator = KeepLastRow { time: None, filter, repeats: retention.ttl.is_some() };
        let inputs = [(&input, &table.key[..])];
        let output = BoltOutput { columns: &table.columns, steps };
        let name = self.add_retaining("latest", operator, retention, &inputs, output);
        self.add_state(&name, &table.scan(table_index), None);
        Stream { emitters: vec![name], delay: 0, changes }
    }

    /// Records how the state of a bolt grows. `interval` is as in [`StateGrowth::of`].
    fn add_state(&mut self, bolt: &str, relation: &Relation, interval: Option<i64>) {
        if self.is_probe || self.states.iter().any(|state| state.component == bolt) {
            return;
        }
        let traits =
            relation.inputs.first().and_then(|input| traits_of(self.job, self.insert, input));
        let retracts = traits.is_some_and(|traits| traits.has_updates);
        let state = StateGrowth::per_key(bolt, "", self.insert.location.start);
        self.states.extend(state.of(relation, self.tables, interval, retracts));
    }

    /// Returns `name`, with a numeric suffix if a component or table already has it.
    fn unique_name(&self, name: &str) -> String {
        let taken = |name: &String| {
            self.fields.contains_key(name)
                || self.job.inserts.iter().any(|insert| insert.sink == *name)
                || self.tables.iter().any(|table| table.name == *name)
        };
        let numbered = (2..).map(|number| format!("{name}-{number}"));
        let mut names = [name.to_string()].into_iter().chain(numbered);
        names.find(|name| !taken(name)).unwrap_or_default()
    }

    /// Adds a bolt that runs `operator` followed by `steps`, and returns its name. Each input comes
    /// with its grouping columns.
    fn add_bolt<W: StreamOperator>(
        &mut self,
        name: &str,
        operator: W,
        inputs: &[(&Stream, &[usize])],
        BoltOutput { columns, steps }: BoltOutput<'_>,
    ) -> String {
        let bolt_name = self.unique_name(name);
        // A time to live is planned just before its bolt.
        let expiring = self.hazards.iter_mut().filter_map(|hazard| hazard.state.as_mut());
        expiring
            .filter(|state| state.bolt.is_empty())
            .for_each(|state| state.bolt.clone_from(&bolt_name));
        let fields = output_fields_after(columns.len(), &steps);
        let mut sides = Vec::new();
        let mut subscriptions = Vec::new();
        for (side, (stream, keys)) in inputs.iter().enumerate() {
            for emitter in &stream.emitters {
                // A bolt can subscribe to each stream only once.
                let emitter = match subscriptions.iter().any(|(other, _)| other == emitter) {
                    true => self.add_relay(emitter),
                    false => emitter.clone(),
                };
                subscriptions.push((emitter, *keys));
                sides.push(side);
            }
        }
        let delay = inputs.iter().map(|(stream, _)| stream.delay).max().unwrap_or(0);
        let bolt = SqlBolt {
            operator,
            sides: sides.into(),
            delay,
            steps: Chain::new(columns.len(), steps),
            buffer: Vec::new(),
            fields: fields.clone().into(),
        };
        let is_keyed = inputs.iter().any(|(_, keys)| !keys.is_empty());
        // An unkeyed changelog needs a single task to preserve the order of changes.
        let is_script =
            self.tables.iter().any(|table| table.description.connector != TableConnector::Scenario);
        let tasks = if is_keyed || !inputs[0].0.changes.has_updates && !is_script {
            self.parallelism()
        } else {
            1
        };
        let component = self.topology.bolt(&bolt_name, bolt, tasks);
        for (emitter, keys) in subscriptions {
            if self.untimed.contains(&emitter) {
                component.without_watermarks_from(&emitter);
            }
            let emitter_fields = &self.fields[&emitter];
            let keys: Vec<&str> = keys.iter().map(|at| emitter_fields[at + 1].as_str()).collect();
            if keys.is_empty() && is_script {
                // Flink chains such steps to their source, so rows stay in their order.
                component.global(&emitter, DEFAULT_STREAM);
            } else if keys.is_empty() {
                component.shuffle(&emitter);
            } else {
                component.fields(&emitter, &keys);
            }
        }
        self.fields.insert(bolt_name.clone(), fields);
        bolt_name
    }

    /// Adds a pass-through bolt that re-emits a component's tuples, and returns its name.
    fn add_relay(&mut self, from: &str) -> String {
        let width = self.fields[from].len() - 1;
        let changes = ChangelogTraits::unknown(width, true, true);
        let stream = Stream { emitters: vec![from.to_string()], delay: 0, changes };
        let columns = vec![Column::new("", SqlType::Null); width];
        self.add_bolt(
            "again",
            PassThrough,
            &[(&stream, &[])],
            BoltOutput { columns: &columns, steps: Vec::new() },
        )
    }

    /// Returns the name of a table's spout. The first call adds the spout, with `steps` chained to
    /// it.
    fn add_spout(&mut self, table_index: usize, steps: Vec<Step>) -> String {
        let table = &self.tables[table_index];
        if self.spouts.insert(table_index) {
            let mut fields = output_fields_after(table.columns.len(), &steps);
            if steps.is_empty() {
                fields.splice(1.., field_names(&table.columns));
                self.stages.extend(Stage::new(
                    &table.name,
                    &table.scan(table_index),
                    &[],
                    self.tables,
                ));
            }
            self.fields.insert(table.name.clone(), fields.clone());
            let is_pure = unstable_columns(table).iter().all(|at| !table.used[*at]);
            let spout = TableSpout {
                table: Arc::new(table.clone()),
                steps: Chain::new(table.columns.len(), steps),
                cache: (is_pure && !self.sinks_change_events)
                    .then(|| self.row_caches[table_index].clone()),
                parsed: Vec::new(),
                fields: fields.into(),
                rows: Vec::new(),
                splits_key_changes: self.sinks_change_events,
            };
            let table = &self.tables[table_index];
            let component = self.topology.spout(&table.name, spout, 2);
            if let Some((time, delay)) = table.watermark {
                // The engine subtracts a millisecond by itself.
                let disorder = Span::millis(delay.saturating_sub(1).max(0) as u64);
                let mut strategy = WatermarkStrategy::bounded(disorder);
                strategy.idle = table.idle_timeout;
                component.watermarks(&self.fields[&table.name][time + 1], strategy);
            }
            if let Some(topic) = &table.topic {
                component.reads(topic);
            }
        }
        table.name.clone()
    }

    /// Plans a scan of a table's raw changes, followed by `steps`.
    fn plan_scan(&mut self, table_index: usize, steps: Vec<Step>) -> Stream {
        let table = &self.tables[table_index];
        let mut changes = ChangelogTraits::unknown(
            table.columns.len(),
            table.mode != ChangelogMode::Insert,
            true,
        );
        changes.key = Some(table.key.clone()).filter(|key| !key.is_empty());
        changes.pairs_updates = self.sinks_change_events;
        let after = traits_after(changes.clone(), &steps);
        // Chain the steps to the spout if the table is scanned once and has no watermark.
        let name =
            if steps.is_empty() || self.scanned_once[table_index] && table.watermark.is_none() {
                self.add_spout(table_index, steps)
            } else {
                let input = Stream {
                    emitters: vec![self.add_spout(table_index, Vec::new())],
                    delay: 0,
                    changes,
                };
                self.add_bolt(
                    "rows",
                    PassThrough,
                    &[(&input, &[])],
                    BoltOutput { columns: &table.columns, steps },
                )
            };
        Stream { emitters: vec![name], delay: 0, changes: after }
    }

    /// Plans the versioned (right) side of a temporal join. Upserts are not normalized: a delete
    /// ends a version at its own time, not at the time of the deleted row.
    fn plan_versions(
        &mut self,
        relation: &Relation,
        steps: Vec<Step>,
    ) -> Result<Stream, SettingsError> {
        match &relation.operator {
            Operator::Table(at) => {
                if let Some(line) = self.begin_line() {
                    self.end_line(line, &format!("Versions of {}", self.tables[*at].name));
                }
                Ok(self.plan_scan(*at, steps))
            }
            Operator::Step(step) => {
                self.plan_versions(&relation.inputs[0], [vec![step.clone()], steps].concat())
            }
            _ => self.plan(relation, steps),
        }
    }

    /// Adds the components that compute a relation, followed by `steps`.
    fn plan(&mut self, relation: &Relation, steps: Vec<Step>) -> Result<Stream, SettingsError> {
        let line =
            if matches!(relation.operator, Operator::Step(_)) { None } else { self.begin_line() };
        let omits_before = drops_update_before(&steps);
        let added = (!self.is_probe).then(|| steps.clone());
        let stream = self.plan_operator(relation, steps)?;
        if let ([emitter], Some(added)) = (&stream.emitters[..], added) {
            self.stages.extend(Stage::new(emitter, relation, &added, self.tables));
        }
        if let Operator::Group { .. }
        | Operator::Rank { .. }
        | Operator::Over { .. }
        | Operator::Sessions { .. }
        | Operator::Sort(_) = relation.operator
        {
            self.add_state(&stream.emitters[0], relation, None);
        }
        if let Some(traced) = &mut self.traced {
            let Stream { mut emitters, delay, changes } = stream.clone();
            let (relation, component) = (relation.clone(), emitters.remove(0));
            traced.push(TracedOperator { relation, component, delay, changes, omits_before });
        }
        self.topology.describe_states(|| state_types::of(relation, &self.job.tables));
        if let Some(line) = line {
            self.end_line(line, &self.describe(relation, &stream, omits_before));
        }
        if !stream.changes.follows_watermark && is_event_window_after_join(relation) {
            let message = "Flink refuses a window after a join without a limit of time";
            if self.job.version == FlinkVersion::V2_3 {
                return fail_at(&self.insert.location, message, NO_EVENT_TIME_HELP);
            }
            let text = format!("{message}; here its results are updated, and no row is late");
            self.add_note(ScriptNoteKind::Version, text);
        }
        let ignores_late_rows = matches!(
            relation.operator,
            Operator::Table(_) | Operator::Step(_) | Operator::Union | Operator::Match(_)
        );
        // A join with constant rows runs as a step in the bolt of its other input.
        let is_new = self.event_time_operators.iter().all(|(_, bolt)| *bolt != stream.emitters[0]);
        if !ignores_late_rows && is_new && self.tables.iter().any(|table| table.watermark.is_some())
        {
            self.event_time_operators.push((relation.clone(), stream.emitters[0].clone()));
        }
        Ok(stream)
    }

    fn plan_operator(
        &mut self,
        relation: &Relation,
        steps: Vec<Step>,
    ) -> Result<Stream, SettingsError> {
        if let Some(windows) = ClockWindows::find(relation) {
            return self.plan_clock_aggregate(relation, windows, steps);
        }
        self.check_clock_windows(relation)?;
        let width = relation.width();
        let unknown = |updates| ChangelogTraits::unknown(width, updates, true);
        let (name, delay, changes) = match &relation.operator {
            Operator::Step(step) => {
                let steps = [step.clone()].into_iter().chain(steps).collect();
                let stream = self.plan(&relation.inputs[0], steps)?;
                if matches!(step, Step::Windows(..))
                    && !stream.changes.follows_watermark
                    && is_behind_join(relation)
                {
                    let message = "a window has no event time after a join without a limit of time";
                    let error = SettingsError::new(
                        self.insert.location.clone(),
                        message,
                        NO_EVENT_TIME_HELP,
                    );
                    self.notes.push(self.job.version.tolerate(error)?);
                }
                return Ok(stream);
            }
            Operator::Union => {
                let mut merged = Stream { emitters: Vec::new(), delay: 0, changes: unknown(false) };
                for input in &relation.inputs {
                    let stream = self.plan(input, steps.clone())?;
                    for emitter in stream.emitters {
                        let is_known = merged.emitters.contains(&emitter);
                        merged.emitters.push(if is_known {
                            self.add_relay(&emitter)
                        } else {
                            emitter
                        });
                    }
                    merged.delay = merged.delay.max(stream.delay);
                    merged.changes.has_updates |= stream.changes.has_updates;
                    merged.changes.has_deletes |= stream.changes.has_deletes;
                    merged.changes.follows_watermark &= stream.changes.follows_watermark;
                }
                merged.changes = traits_after(merged.changes, &steps);
                return Ok(merged);
            }
            Operator::Values(_) => {
                let help = "join them with a table";
                return fail_at(&(0..0), "rows that are written down are no stream", help);
            }
            Operator::Table(at) if self.tables[*at].is_normalized(&self.insert.settings) => {
                return Ok(self.plan_normalized(*at, steps));
            }
            Operator::Table(at) => return Ok(self.plan_scan(*at, steps)),
            Operator::Group { keys, calls, ttl } => {
                let (input, slicing) = self.plan_group_input(relation)?;
                let is_windowed =
                    input.changes.follows_watermark && has_window(&relation.columns[..keys.len()]);
                let window_end =
                    window_end_column(&relation.inputs[0].columns, keys).filter(|_| is_windowed);
                let retracts = input.changes.has_updates;
                self.is_order_sensitive |= !calls.iter().all(AggregateCall::is_commutative);
                let trend = |call: &AggregateCall| match call.function {
                    _ if retracts => Monotonicity::Unknown,
                    Aggregate::Count => Monotonicity::Count,
                    Aggregate::Maximum => Monotonicity::Increasing,
                    Aggregate::Minimum => Monotonicity::Decreasing,
                    _ => Monotonicity::Unknown,
                };
                let trends = vec![Monotonicity::Constant; keys.len()];
                let effect = "a group or one of its values is forgotten, and starts again";
                let ttl = window_end.map_or_else(|| self.ttl(*ttl, None, effect), |_| None);
                // For Flink's sinks, `DISTINCT` is an updating query like any other aggregation.
                let repeats = ttl.is_some() || self.insert.target.is_some();
                let changes = ChangelogTraits {
                    has_updates: window_end.is_none() && (retracts || repeats || !calls.is_empty()),
                    has_deletes: window_end.is_none() && retracts,
                    pairs_updates: true,
                    follows_watermark: window_end.is_some(),
                    key: Some((0..keys.len()).collect()),
                    monotonicity: trends.into_iter().chain(calls.iter().map(trend)).collect(),
                };
                let calls = Accumulators { calls: calls.clone().into(), has_retractions: retracts };
                if let Some(slicing) = slicing {
                    let mut key = slicing.partition.clone();
                    key.extend(key.is_empty().then_some(relation.inputs[0].width()));
                    let changes = traits_after(changes, &steps);
                    let (operator, inputs) =
                        (SliceAggregate { slicing, calls }, [(&input, &key[..])]);
                    let name = self.add_bolt(
                        "group",
                        operator,
                        &inputs,
                        BoltOutput { columns: &relation.columns, steps },
                    );
                    return Ok(Stream { emitters: vec![name], delay: input.delay, changes });
                }
                let settings = &self.insert.settings;
                let is_two_phase = settings.mini_batch().is_some()
                    && !settings.is_one_phase
                    && calls.calls.iter().all(AggregateCall::can_merge);
                let operator = GroupAggregate {
                    zone: relation.window_zone(),
                    keys: keys.clone(),
                    calls,
                    window_end,
                    ttl,
                    is_two_phase,
                };
                let output = BoltOutput { columns: &relation.columns, steps: steps.clone() };
                let retention =
                    window_end.map_or(Retention::one_row(ttl), |_| Retention::default());
                let name =
                    self.add_retaining("group", operator, retention, &[(&input, keys)], output);
                (name, input.delay, changes)
            }
            Operator::LookupJoin { is_outer, on, .. } => {
                return self.plan_lookup_join(relation, *is_outer, on, steps);
            }
            Operator::CurrentWatermark => return self.plan_current_watermark(relation, steps),
            Operator::Match(pattern) => {
                let (name, delay) = (self.plan_match(pattern, relation, steps.clone())?, 0);
                (name, delay, unknown(false))
            }
            Operator::Join { join_type: how, on, as_of: None, .. }
                if let Some((stream, lookup_steps)) = self.as_lookup_join(relation, *how, on) =>
            {
                return self.plan(stream, [lookup_steps, steps].concat());
            }
            Operator::Join { join_type: how, on, as_of, location: place, .. } => {
                return self.plan_join(relation, *how, on, as_of.as_ref(), place, &steps);
            }
            Operator::Over { partition, order, calls, frame, location: place } => {
                let input = self.plan(&relation.inputs[0], Vec::new())?;
                let columns = &relation.inputs[0].columns;
                let retracts = input.changes.has_updates;
                self.is_order_sensitive = true;
                let role = match order[..] {
                    [Order { column, descending: false, .. }] => columns[column].role,
                    _ => Role::Plain,
                };
                let calls = Accumulators { calls: calls.clone().into(), has_retractions: retracts };
                let output = BoltOutput { columns: &relation.columns, steps: steps.clone() };
                let inputs = [(&input, &partition[..])];
                let timely = input.changes.follows_watermark;
                if (role == Role::Proctime || role == Role::Rowtime && timely) && !retracts {
                    let time = (role == Role::Rowtime).then(|| order[0].column);
                    let operator = OverTime { width: columns.len(), time, calls, frame: *frame };
                    let changes = ChangelogTraits::unknown(width, false, timely);
                    // A range of time limits the state by itself.
                    let expires = frame.by_rows || frame.preceding.is_none();
                    let effect = "OVER forgets the earlier rows of a partition";
                    let ttl = expires.then(|| self.ttl(None, Some(place), effect)).flatten();
                    let retention = Retention::expiring(ttl, Renewal::CleanupTimer);
                    (
                        self.add_retaining("over", operator, retention, &inputs, output),
                        input.delay,
                        changes,
                    )
                } else {
                    if order
                        .iter()
                        .any(|by| by.descending && columns[by.column].role == Role::Proctime)
                    {
                        let help = "sort ascending, or limit ROW_NUMBER in a query around";
                        return fail_at(place, "OVER cannot go back in processing time", help);
                    }
                    if frame.preceding.is_some() {
                        let help = "sort by event time, or begin with UNBOUNDED PRECEDING";
                        return fail_at(place, "this window needs an order by time", help);
                    }
                    let operator =
                        OverValue { order: order.clone(), calls, by_rows: frame.by_rows };
                    let changes = ChangelogTraits::unknown(width, true, false);
                    (self.add_bolt("over", operator, &inputs, output), input.delay, changes)
                }
            }
            Operator::Rank { .. } => return self.plan_rank(relation, steps),
            Operator::Sort(order) => {
                let input = self.plan(&relation.inputs[0], Vec::new())?;
                if input.changes.has_updates || !input.changes.follows_watermark {
                    let message = "rows that are updated or joined cannot be sorted by event time";
                    return fail_at(&(0..0), message, "add LIMIT, or remove ORDER BY");
                }
                self.is_order_sensitive = true;
                let key = [relation.inputs[0].width() - 1];
                let operator = EventTimeSort { order: order.clone() };
                let output = BoltOutput { columns: &relation.columns, steps: steps.clone() };
                (
                    self.add_bolt("sort", operator, &[(&input, &key)], output),
                    input.delay,
                    unknown(false),
                )
            }
            Operator::Sessions { partition, time, gap } => {
                let input = self.plan(&relation.inputs[0], Vec::new())?;
                if !input.changes.follows_watermark {
                    return fail_at(
                        &(0..0),
                        &format!("the input of SESSION {NO_EVENT_TIME}"),
                        NO_EVENT_TIME_HELP,
                    );
                }
                // Whether a row exactly at a session's end extends it depends on the watermark.
                self.is_order_sensitive = true;
                let operator = SessionWindows { time: *time, gap: *gap };
                let output = BoltOutput { columns: &relation.columns, steps: steps.clone() };
                let changes = unknown(input.changes.has_updates);
                (
                    self.add_bolt("sessions", operator, &[(&input, partition)], output),
                    input.delay,
                    changes,
                )
            }
        };
        Ok(Stream { emitters: vec![name], delay, changes: traits_after(changes, &steps) })
    }

    /// Plans the input of an aggregate, in slices if it has windows that allow that.
    fn plan_group_input(
        &mut self,
        group: &Relation,
    ) -> Result<(Stream, Option<Slicing>), SettingsError> {
        if !self.is_probe
            && let Some((slicing, input)) = Slicing::find(group)
            && sinks::traits_of(self.job, self.insert, &input)
                .is_some_and(|traits| traits.follows_watermark)
        {
            let routing = slicing.partition.is_empty().then(constant_key);
            return Ok((self.plan(&input, routing.unwrap_or_default())?, Some(slicing)));
        }
        Ok((self.plan(&group.inputs[0], Vec::new())?, None))
    }

    /// Plans a top-N. A top-1 ordered by time becomes a deduplication.
    fn plan_rank(
        &mut self,
        relation: &Relation,
        steps: Vec<Step>,
    ) -> Result<Stream, SettingsError> {
        let Operator::Rank {
            ref partition, ref order, from, to, needs_row_number: numbered, ..
        } = relation.operator
        else {
            unreachable!("the relation is a top-N")
        };
        let child = &relation.inputs[0];
        let input = self.plan(child, Vec::new())?;
        self.is_order_sensitive = true;
        let inputs = [(&input, &partition[..])];
        let (updates, delay) = (input.changes.has_updates, input.delay);
        let timely = input.changes.follows_watermark;
        let window_end =
            window_end_column(&child.columns, partition).filter(|_| !updates && timely);
        // Processing times are unique, so later sort keys are irrelevant.
        let proctime_index =
            order.iter().position(|by| child.columns[by.column].role == Role::Proctime);
        let order = &order[..proctime_index.map_or(order.len(), |at| at + 1)];
        let newest_first = proctime_index.is_some_and(|at| order[at].descending);
        let role = match order[..] {
            [Order { column, .. }] => child.columns[column].role,
            _ => Role::Plain,
        };
        // The row number of a top-1 is always 1.
        let number = vec![Expression::literal(1_i64, SqlType::BigInt)];
        let dedup_steps: Vec<Step> =
            [Step::Extend(number)].into_iter().chain(steps.clone()).collect();
        let is_time = role == Role::Proctime || role == Role::Rowtime && timely;
        let is_top_one = (from, to) == (1, 1);
        // Only the partition key stays constant when another row takes first place.
        let mut trends = vec![Monotonicity::Unknown; relation.width()];
        partition.iter().for_each(|at| trends[*at] = Monotonicity::Constant);
        let deletes = updates || !is_top_one;
        let changes = |updates, timely, key| ChangelogTraits {
            has_updates: updates,
            has_deletes: deletes,
            pairs_updates: is_top_one,
            follows_watermark: timely,
            key,
            monotonicity: trends,
        };
        let (name, changes) = if is_top_one && is_time && !updates && window_end.is_none() {
            let time = (role == Role::Rowtime).then(|| order[0].column);
            let output = BoltOutput { columns: &child.columns, steps: dedup_steps };
            let changes = changes(order[0].descending, timely, Some(partition.to_vec()));
            match order[0].descending {
                true => {
                    let retention = self.latest_row_retention(None);
                    let operator =
                        KeepLastRow { time, filter: None, repeats: retention.ttl.is_some() };
                    (self.add_retaining("latest", operator, retention, &inputs, output), changes)
                }
                false => {
                    let ttl = self.ttl(None, None, "a key is forgotten, and its duplicates pass");
                    let operator = KeepFirstRow { time };
                    let retention = Retention::expiring(ttl, Renewal::FirstRow);
                    (self.add_retaining("first", operator, retention, &inputs, output), changes)
                }
            }
        } else {
            let trend = |by: &Order| input.changes.monotonicity.get(by.column).copied();
            let only_moves_up = |by: &Order| match trend(by) {
                Some(Monotonicity::Constant) => true,
                Some(Monotonicity::Count | Monotonicity::Increasing) => by.descending,
                Some(Monotonicity::Decreasing) => !by.descending,
                _ => false,
            };
            let falls_from_null = |by: &Order| {
                by.nulls_first
                    && matches!(
                        trend(by),
                        Some(Monotonicity::Increasing | Monotonicity::Decreasing)
                    )
            };
            let strategy = match &input.changes.key {
                _ if !updates => RankStrategy::AppendOnly,
                Some(key)
                    if !input.changes.has_deletes
                        && partition
                            .iter()
                            .all(|at| key.contains(at) || is_constant(child, *at))
                        && !order.is_empty()
                        && order.iter().all(only_moves_up) =>
                {
                    match order.iter().any(falls_from_null) {
                        true => RankStrategy::UpdateStoreAll(key.clone()),
                        false => RankStrategy::UpdateFast(key.clone()),
                    }
                }
                _ => RankStrategy::Retract,
            };
            let key = is_top_one.then(|| partition.to_vec());
            let (order, numbered) = (order.to_vec(), numbered || is_top_one);
            // A retracting top-1 runs without row numbers.
            let numbered = numbered && !(is_top_one && strategy == RankStrategy::Retract);
            let effect = "a ranking forgets rows, which then stay in the result";
            let ttl = window_end.map_or_else(|| self.ttl(None, None, effect), |_| None);
            let operator = TopN {
                ttl: ttl.filter(|_| strategy == RankStrategy::Retract).map(Ttl::new),
                zone: relation.window_zone(),
                order,
                newest_first,

                width: child.width(),
                from,
                to,
                needs_row_number: numbered,
                strategy,
                window_end,
            };
            let output = BoltOutput { columns: &relation.columns, steps: steps.clone() };
            let retention = Retention::expiring(ttl, Renewal::EachRow);
            (
                self.add_retaining("rank", operator, retention, &inputs, output),
                changes(window_end.is_none(), window_end.is_some(), key),
            )
        };
        Ok(Stream { emitters: vec![name], delay, changes: traits_after(changes, &steps) })
    }

    /// If one side of a join is constant, returns the other side and the steps that perform the
    /// join.
    fn as_lookup_join<'r>(
        &self,
        relation: &'r Relation,
        join_type: JoinType,
        on: &[Expression],
    ) -> Option<(&'r Relation, Vec<Step>)> {
        let [left, right] = &relation.inputs[..] else { return None };
        if on.iter().any(|condition| relation.reads_proctime(condition)) {
            return None;
        }
        let (left_width, right_width) = (left.width(), right.width());
        if !matches!(join_type, JoinType::InnerOrOuter([_, true]))
            && let Some(rows) = constant_rows(right)
        {
            let on = Expression::conjunction(on.to_vec());
            return Some((
                left,
                vec![Step::LookUp { rows: rows.into(), on, join_type, width: right_width }],
            ));
        }
        let JoinType::InnerOrOuter([false, outer]) = join_type else { return None };
        let rows = constant_rows(left)?;
        // The lookup step puts the stream's columns first, so swap the sides and project back.
        let swap = |at: usize| if at < left_width { at + right_width } else { at - left_width };
        let on = Expression::conjunction(
            on.iter().map(|condition| condition.remap_columns(&swap)).collect(),
        );
        let join_type = JoinType::InnerOrOuter([outer, false]);
        let projection = relation.columns.iter().enumerate();
        let back = projection.map(|(at, column)| Expression::column(swap(at), column.ty)).collect();
        let look_up = Step::LookUp { rows: rows.into(), on, join_type, width: left_width };
        Some((right, vec![look_up, Step::Project(back)]))
    }

    /// Adds the bolt that detects a pattern and the bolt that computes its measures.
    fn plan_match(
        &mut self,
        pattern: &Arc<MatchSpec>,
        relation: &Relation,
        steps: Vec<Step>,
    ) -> Result<String, SettingsError> {
        let child = &relation.inputs[0];
        let mut input = self.plan(child, Vec::new())?;
        if input.changes.has_updates || input.delay > 0 {
            let help = "look for it in a table whose rows are not updated";
            return fail_at(&(0..0), "this input of MATCH_RECOGNIZE changes later", help);
        }
        if pattern.is_event_time && !input.changes.follows_watermark {
            return fail_at(
                &(0..0),
                &format!("the input of MATCH_RECOGNIZE {NO_EVENT_TIME}"),
                NO_EVENT_TIME_HELP,
            );
        }
        self.is_order_sensitive = true;
        if input.emitters.len() > 1 {
            let name = self.add_bolt(
                "rows",
                PassThrough,
                &[(&input, &[])],
                BoltOutput { columns: &child.columns, steps: Vec::new() },
            );
            input.emitters = vec![name];
        }
        let fields = self.fields[&input.emitters[0]].clone();
        let name = self.unique_name("match");
        let keys: Vec<&str> = pattern.key_fields().map(|at| fields[at].as_str()).collect();
        let tasks = self.parallelism();
        let bolt = self.topology.bolt(&name, pattern.pattern_bolt(&fields), tasks);
        bolt.fields(&input.emitters[0], &keys);
        self.fields.insert(name.clone(), pattern.output_fields(&fields));
        self.add_state(&name, relation, None);
        let matches = Stream { emitters: vec![name], ..input };
        let operator = MatchMeasures { spec: Arc::clone(pattern), width: child.width() };
        Ok(self.add_bolt(
            "measures",
            operator,
            &[(&matches, &[])],
            BoltOutput { columns: &relation.columns, steps },
        ))
    }

    /// Plans a join as a temporal, window, interval, semi or regular join.
    fn plan_join(
        &mut self,
        relation: &Relation,
        join_type: JoinType,
        on: &[Expression],
        as_of: Option<&AsOf>,
        location: &TextRange,
        steps: &[Step],
    ) -> Result<Stream, SettingsError> {
        let (left, right) = (&relation.inputs[0], &relation.inputs[1]);
        let width = left.width();
        let (mut keys, mut null_safe, mut residual) =
            ([Vec::new(), Vec::new()], Vec::new(), Vec::new());
        for (at, condition) in on.iter().enumerate() {
            let is_key = as_of.is_none_or(|as_of| as_of.keys.contains(&at));
            match as_equi_join(condition, width).filter(|_| is_key) {
                Some((a, b, null)) => {
                    keys[0].push(a);
                    keys[1].push(b);
                    null_safe.push(null);
                }
                None => residual.push(condition.clone()),
            }
        }
        let role = |side: &Relation, expr: &Expression| {
            expr.as_column().map_or(Role::Plain, |at| side.columns[at].role)
        };
        let key_with_role = |wanted: Role| {
            let pair = keys[0]
                .iter()
                .zip(&keys[1])
                .find(|(a, b)| role(left, a) == wanted && role(right, b) == wanted);
            pair.and_then(|(a, b)| Some([a.as_column()?, b.as_column()?]))
        };
        let window_ends = key_with_role(Role::WindowStart).and(key_with_role(Role::WindowEnd));
        let equal_times = key_with_role(Role::Rowtime);
        let [left_keys, right_keys] = keys;
        let (left, left_key_columns) = left.clone().with_keys(left_keys);
        let (right, right_key_columns) = right.clone().with_keys(right_keys);
        null_safe.resize(left_key_columns.len(), false);
        // A join passes its consumer's need for upserts on to its inputs.
        let takes_upserts = drops_update_before(steps);
        let needs = Vec::from_iter(takes_upserts.then_some(Step::DropUpdateBefore));
        let inputs = [
            self.plan(&left, needs.clone())?,
            match as_of {
                Some(_) => self.plan_versions(&right, Vec::new())?,
                None => self.plan(&right, needs)?,
            },
        ];
        let updates = inputs[0].changes.has_updates || inputs[1].changes.has_updates;
        let timely = inputs[0].changes.follows_watermark && inputs[1].changes.follows_watermark;
        let reads_clock = |condition: &Expression| relation.reads_proctime(condition);
        let is_by_clock = on.iter().any(reads_clock);
        let interval = match join_type {
            JoinType::InnerOrOuter(_) if as_of.is_none() && (timely || is_by_clock) && !updates => {
                let time = if is_by_clock { Role::Proctime } else { Role::Rowtime };
                let equal_times = equal_times.filter(|_| !is_by_clock);
                interval_bounds(&left, &right, width, &residual, time, equal_times)
            }
            _ => None,
        };
        if let Some((_, _, others)) = &interval {
            residual.clone_from(others);
        }
        let is_clock_key = |condition: &Expression| {
            reads_clock(condition) && as_equi_join(condition, width).is_some()
        };
        if residual.iter().any(reads_clock) || on.iter().any(is_clock_key) {
            let message =
                "processing time in ON must limit the distance of both sides in both directions";
            let help = "join rows that are not updated, ON a.time BETWEEN b.time - INTERVAL '1' \
                        MINUTE AND b.time";
            return fail_at(location, message, help);
        }
        let new_index = |at: usize| if at < width { at } else { at - width + left.width() };
        let join_spec = JoinSpec {
            keys: [left_key_columns.clone(), right_key_columns.clone()],
            null_safe,
            on: Expression::conjunction(
                residual.iter().map(|condition| condition.remap_columns(&new_index)).collect(),
            ),
            widths: [left.width(), right.width()],
        };
        let mut columns = left.columns.clone();
        let outer = match join_type {
            JoinType::InnerOrOuter(outer) => {
                columns.extend(right.columns.clone());
                outer
            }
            _ => [false; 2],
        };
        // Project away the columns that were added for the keys.
        let mut output_steps = Vec::new();
        if columns.len() != relation.width() {
            let projection = relation.columns.iter().enumerate();
            let plain = projection.map(|(at, column)| Expression::column(new_index(at), column.ty));
            output_steps.push(Step::Project(plain.collect()));
        }
        output_steps.extend_from_slice(steps);
        let output = BoltOutput { columns: &columns, steps: output_steps };
        let sides = [(&inputs[0], &left_key_columns[..]), (&inputs[1], &right_key_columns[..])];
        let mut delay = inputs[0].delay.max(inputs[1].delay);
        let longest = interval.as_ref().map(|(_, bounds, _)| bounds[0].max(bounds[1]));
        let (name, updates, timely) = if let Some(AsOf { times, .. }) = as_of {
            if !timely {
                return fail_at(
                    location,
                    &format!("a side of this join {NO_EVENT_TIME}"),
                    NO_EVENT_TIME_HELP,
                );
            }
            self.is_order_sensitive = true;
            let operator = TemporalJoin { spec: join_spec, outer: outer[0], times: *times };
            let effect = "a temporal join forgets the versions of a key, and the rows that wait";
            let ttl = self.ttl(None, Some(location), effect);
            let retention = Retention::expiring(ttl, Renewal::CleanupTimer);
            (
                self.add_retaining("versions", operator, retention, &sides, output),
                inputs[0].changes.has_updates,
                true,
            )
        } else if let Some(ends) = window_ends.filter(|_| timely && !updates) {
            (
                self.add_bolt(
                    "join",
                    WindowJoin {
                        zone: relation.window_zone(),
                        spec: join_spec,
                        join_type,
                        window_ends: ends,
                    },
                    &sides,
                    output,
                ),
                false,
                true,
            )
        } else if let Some(&(_, upper_bounds, _)) = interval.as_ref().filter(|_| is_by_clock) {
            self.is_order_sensitive = true;
            let operator = IntervalJoin { spec: join_spec, outer, times: None, upper_bounds };
            let undelayed = inputs.clone().map(|input| Stream { delay: 0, ..input });
            let sides = [(&undelayed[0], sides[0].1), (&undelayed[1], sides[1].1)];
            (self.add_bolt("join", operator, &sides, output), false, false)
        } else if let Some((times, after, _)) = interval {
            self.is_order_sensitive |= outer != [false; 2];
            delay += after[0].max(after[1]).max(0);
            let operator =
                IntervalJoin { spec: join_spec, outer, times: Some(times), upper_bounds: after };
            (self.add_bolt("join", operator, &sides, output), false, true)
        } else {
            let anti = join_type == JoinType::Anti;
            let name = self.add_unbounded_join(relation, join_spec, &sides, output);
            (name, updates || anti || outer != [false; 2], false)
        };
        self.add_state(&name, relation, longest.or(timely.then_some(0)));
        let changes =
            traits_after(ChangelogTraits::unknown(relation.width(), updates, timely), steps);
        Ok(Stream { emitters: vec![name], delay, changes })
    }
}

/// Bounds of an interval join: the time column of each side; per side, the milliseconds by which a
/// matching row can be later; and the remaining conditions.
type IntervalBounds = ([usize; 2], [i64; 2], Vec<Expression>);

/// Extracts the bounds of an interval join, if the conditions limit the distance between the
/// columns with the role `time` in both directions.
fn interval_bounds(
    left: &Relation,
    right: &Relation,
    width: usize,
    conditions: &[Expression],
    time: Role,
    equal_times: Option<[usize; 2]>,
) -> Option<IntervalBounds> {
    if let Some(times) = equal_times {
        return Some((times, [0, 0], conditions.to_vec()));
    }
    // Matches `time` or `time ± literal`, and returns side, column and offset.
    let time_with_offset = |expr: &Expression| -> Option<(usize, usize, i64)> {
        let (at, offset) = match &expr.node {
            Node::Column(at) => (*at, 0),
            Node::Call(Operation::Arithmetic(op), args) => {
                let by = args[1].as_literal().and_then(Value::as_int)?;
                let by = match op {
                    Arithmetic::Plus => by,
                    Arithmetic::Minus => -by,
                    _ => return None,
                };
                (args[0].as_column()?, by)
            }
            _ => return None,
        };
        let (side, at) = if at < width { (0, at) } else { (1, at - width) };
        let column = if side == 0 { &left.columns[at] } else { &right.columns[at] };
        (column.role == time).then_some((side, at, offset))
    };
    let (mut times, mut after, mut residual) = ([None; 2], [None; 2], Vec::new());
    for condition in conditions {
        let found = match &condition.node {
            Node::Call(Operation::Compare(orders), args) => time_with_offset(&args[0])
                .zip(time_with_offset(&args[1]))
                .map(|both| (orders, both)),
            _ => None,
        };
        let Some((orders, (a, b))) = found.filter(|(_, (a, b))| a.0 != b.0) else {
            residual.push(condition.clone());
            continue;
        };
        times[a.0] = Some(a.1);
        times[b.0] = Some(b.1);
        // a + x <= b + y: a row of a's side is at most y - x later than its match.
        let (smaller, greater, strict) = match orders {
            [true, equal, false] => (a, b, !equal),
            [false, equal, true] => (b, a, !equal),
            _ => return None,
        };
        let bound = greater.2 - smaller.2 - i64::from(strict);
        let limit: &mut Option<i64> = &mut after[greater.0];
        *limit = Some(limit.map_or(bound, |limit| limit.min(bound)));
    }
    Some(([times[0]?, times[1]?], [after[0]?, after[1]?], residual))
}
