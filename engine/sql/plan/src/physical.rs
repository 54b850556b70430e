//! Physical planning: chooses the bolt for each operator and the grouping of its inputs.
//!
//! The planner starts at the `sinks` (see also `upserts`) and walks down to the `scans`. On the way
//! it collects stateless steps, and chains them to the next operator below: `aggregates`,
//! `rankings`, `joins` with their `join_conditions`, `lookups` or `patterns`. Each of these adds
//! `bolts`, with the time to live and mini-batch settings from `retention`. In `batch` mode, rows
//! that could change wait for the end of the input.
//!
//! The result is the topology and [`facts`] about it. [`state_fields`] and `state_types` describe
//! operator state, and `explain` prints the plan. [`stages`] names the fields that each component
//! emits, and `origins` maps the component to its part of the script.
//!
//! A *materializer* is Flink's `SinkUpsertMaterializer`. A *caveat* is a property of a plan that
//! can make a sink differ from the batch result. The changelog *traits* of a stream say which kinds
//! of changes it has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, TableDescription};
use stormglass_sql_functions::column::Role;
use stormglass_sql_operators::stateless::{Step, drops_update_before};
use stormglass_sql_syntax::{SqlResult, TextRange, error_at, fail_at};

pub(crate) use self::bolts::free_name;
use self::explain::PlanText;
use self::facts::{
    Caveat, CaveatKind, EmittedRelation, Origin, OverCallSite, StatefulBolt, TracedOperator,
};
pub use self::rankings::rank_strategy;
use self::state_types::state_types;
pub use self::upserts::upsert_columns;
pub use self::whole_job::{build_job, build_part, explain};
use crate::job::{Insert, Job};
use crate::relation::changelog_mode::{ChangelogTraits, traits_after};
use crate::relation::clock_windows::ClockWindows;
use crate::relation::determinism::{DeterminismCheck, UnstableValue};
use crate::relation::upsert_keys::{ColumnSet, UpsertKeys};
use crate::relation::{Operator, Relation};
use crate::settings::{ScriptNote, ScriptNoteKind};

mod aggregates;
mod batch;
mod bolts;
mod explain;
pub mod facts;
mod join_conditions;
mod joins;
mod lookups;
mod origins;
mod patterns;
mod rankings;
mod retention;
mod scans;
mod sinks;
pub mod stages;
pub mod state_fields;
mod state_types;
mod upserts;
mod whole_job;

/// The reason why rows are computed a second time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repetition {
    Retraction,
    Replay,
}

const NO_EVENT_TIME_HELP: &str = "use an interval join, a window join, or FOR SYSTEM_TIME AS OF";

type PlanResult = SqlResult<Stream>;

/// The output of a planned operator.
#[derive(Clone, Debug)]
struct Stream {
    /// Names of the components that emit the stream.
    emitters: Vec<String>,
    changes: ChangelogTraits,
}

/// Builds the topology of a job.
struct PhysicalPlanner<'a> {
    job: &'a Job,
    /// The insert that is being planned.
    insert: &'a Insert,
    tables: &'a [Table],
    topology: TopologyBuilder,
    /// Output fields of each component, by name.
    fields: BTreeMap<String, Vec<String>>,
    /// Components whose watermarks no bolt waits for.
    untimed: BTreeSet<String>,
    /// Whether a keyed sink receives a table's change events with only stateless steps in between.
    sinks_change_events: bool,
    /// Whether the results depend on the arrival order of rows.
    is_order_sensitive: bool,
    /// Whether the current operator gets one task.
    is_single: bool,
    /// Whether an operator can receive late rows.
    can_be_late: bool,

    emitters: Vec<EmittedRelation>,
    origins: Vec<Origin>,
    /// Whether an operator of the current insert processes mini-batches.
    has_mini_batch: bool,
    /// The name of the current insert's materializer, if it has one.
    materializer: Option<String>,
    notes: Vec<ScriptNote>,
    caveats: Vec<Caveat>,
    stateful_bolts: Vec<StatefulBolt>,
    event_time_calls: Vec<OverCallSite>,
    /// Whether this is a *probe*: a trial plan that only derives the changelog traits of a stream.
    /// They are the same whether or not windows are sliced.
    is_probe: bool,
    /// Set for `EXPLAIN`.
    explanation: Option<PlanText>,
    /// Set for [`trace`].
    traced: Option<Vec<TracedOperator>>,
}

/// Returns the operators of each insert of a valid job, inputs first, and its materializer.
pub fn trace(job: &Job) -> Vec<(Vec<TracedOperator>, Option<String>)> {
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
pub fn traits_of(job: &Job, insert: &Insert, part: &Relation) -> Option<ChangelogTraits> {
    let stream = PhysicalPlanner::probe(job, insert).plan(part, &[]);
    stream.ok().map(|stream| stream.changes)
}

impl Stream {
    /// Returns the output of one component, whose operator has these `changes` before `steps`.
    fn new(emitter: String, changes: ChangelogTraits, steps: &[Step]) -> Stream {
        Stream { emitters: vec![emitter], changes: traits_after(changes, steps) }
    }

    /// Refuses the stream as an input that needs event time. `subject` names that input.
    fn check_event_time(&self, subject: &str) -> SqlResult {
        if self.changes.follows_watermark {
            return Ok(());
        }
        let message = format!("{subject} has no event time after an aggregate or a regular join");
        fail_at(&(0..0), message, NO_EVENT_TIME_HELP)
    }
}

impl<'a> PhysicalPlanner<'a> {
    fn new(name: &str, job: &'a Job, insert: &'a Insert) -> Self {
        PhysicalPlanner {
            job,
            insert,
            tables: &job.tables,
            topology: TopologyBuilder::new(name),
            fields: BTreeMap::new(),
            untimed: BTreeSet::new(),
            sinks_change_events: false,
            is_order_sensitive: false,
            is_single: false,
            can_be_late: false,
            emitters: Vec::new(),
            origins: Vec::new(),
            has_mini_batch: false,
            materializer: None,
            notes: Vec::new(),
            caveats: Vec::new(),
            stateful_bolts: Vec::new(),
            event_time_calls: Vec::new(),
            is_probe: false,
            explanation: None,
            traced: None,
        }
    }

    fn probe(job: &'a Job, insert: &'a Insert) -> Self {
        PhysicalPlanner { is_probe: true, ..PhysicalPlanner::new("", job, insert) }
    }

    /// Records that a bolt keeps state. See [`StatefulBolt::interval`].
    fn add_state(&mut self, bolt: &str, relation: &Relation, interval: Option<i64>) {
        if self.is_probe || self.stateful_bolts.iter().any(|known| known.name == bolt) {
            return;
        }
        let retracts = relation.inputs.first().is_some_and(|input| self.has_updates(input));
        self.stateful_bolts.push(StatefulBolt {
            name: bolt.into(),
            offset: relation.operator.location().unwrap_or(&self.insert.location).start,
            relation: Some(relation.clone()),
            interval,
            retracts,
        });
    }

    /// Whether a part of the current insert's query updates or deletes rows.
    fn has_updates(&self, part: &Relation) -> bool {
        traits_of(self.job, self.insert, part).is_some_and(|traits| traits.has_updates)
    }

    fn follows_watermark(&self, part: &Relation) -> bool {
        traits_of(self.job, self.insert, part).is_some_and(|traits| traits.follows_watermark)
    }

    fn upsert_keys(&self) -> UpsertKeys<'a> {
        UpsertKeys { tables: self.tables, is_lenient: false }
    }

    /// Records a caveat of the current insert. Its place is the statement, unless one is given.
    fn add_caveat(&mut self, kind: CaveatKind, location: Option<&TextRange>) {
        let location = location.filter(|range| !range.is_empty()).unwrap_or(&self.insert.location);
        let sink = self.insert.sink.clone();
        self.caveats.push(Caveat { kind, sink, location: location.clone() });
    }

    fn add_note(&mut self, kind: ScriptNoteKind, text: String) {
        self.notes.push(kind.at(&self.insert.location, text));
    }

    /// Rejects a construct that Stormglass can stream but Flink cannot. Unless a Flink release is
    /// chosen, this is only a note.
    fn refuse_as_flink(&mut self, location: &TextRange, message: &str, help: &str) -> SqlResult {
        if !self.insert.settings.is_batch {
            self.notes.push(self.job.version.tolerate(error_at(location, message, help))?);
        }
        Ok(())
    }

    /// Refuses updates as the input of an operator that takes only inserts in Flink.
    fn refuse_updates(&mut self, subject: &str, location: &TextRange) -> SqlResult {
        let message =
            format!("{subject} accepts only inserts, but its input updates or deletes rows");
        let help = "use an append-only input, or aggregate in windows first";
        self.refuse_as_flink(location, &message, help)
    }

    fn target(&self) -> Option<&'a Arc<TableDescription>> {
        self.insert.target.map(|at| &self.tables[at].description)
    }

    /// Returns the values that can differ when rows are computed again, and that matter for the
    /// `compared` columns.
    fn unstable_values(
        &self,
        query: &Relation,
        compared: &ColumnSet,
        repetition: Repetition,
    ) -> Vec<UnstableValue> {
        let is_replay = repetition == Repetition::Replay;
        let is_repeated = &|part: &Relation| is_replay || self.has_updates(part);
        let (tables, settings) = (self.tables, &self.insert.settings);
        let mut check =
            DeterminismCheck { tables, settings, is_repeated, is_replay, found: Vec::new() };
        check.visit(query, compared);
        check.found
    }

    /// Records that a component emits the rows of `relation` after `steps`.
    fn add_emitter(&mut self, component: &str, relation: &Relation, steps: &[Step]) {
        if !self.is_probe {
            let (component, relation) = (component.to_string(), relation.clone());
            self.emitters.push(EmittedRelation { component, relation, steps: steps.to_vec() });
        }
    }

    /// Adds the components that compute a relation, followed by `steps`.
    fn plan(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        if self.needs_final_rows(relation) {
            return self.plan_final_rows(relation, steps);
        }
        self.plan_changes(relation, steps)
    }

    /// As [`Self::plan`], but passes on each change that the last operator emits.
    fn plan_changes(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        let is_step = matches!(relation.operator, Operator::Step(_));
        // For `EXPLAIN`, reserve this operator's line above those of its inputs.
        let line = if is_step { None } else { self.begin_line() };
        // With more tasks than Flink uses, tasks would race when they resume from idleness, and
        // lose rows.
        let is_single = relation.is_global_in_time() && relation.can_be_idle(self.tables);
        let was_single = std::mem::replace(&mut self.is_single, is_single);
        let stream = self.plan_operator(relation, steps)?;
        self.is_single = was_single;
        self.record_facts(relation, &stream, steps);
        self.record_operator_origins(&relation.operator);
        if let Some(line) = line {
            self.end_line(line, &self.describe(relation, &stream, drops_update_before(steps)));
        }
        Ok(stream)
    }

    fn plan_operator(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        if let Some(windows) = ClockWindows::find(relation) {
            return self.plan_clock_aggregate(relation, windows, steps);
        }
        self.check_clock_windows(relation)?;
        match &relation.operator {
            Operator::Table(index) if self.insert.settings.normalizes(&self.tables[*index]) => {
                Ok(self.plan_normalized(*index, steps))
            }
            Operator::Table(index) => {
                let table = &self.tables[*index];
                if self.insert.settings.cdc_events_duplicate && table.mode == ChangelogMode::All {
                    let name = &table.description.declared_name;
                    let message =
                        format!("`{name}` has no key by which to detect duplicate events");
                    let help = "declare a PRIMARY KEY, or unset 'cdc-events-duplicate'";
                    self.refuse_as_flink(&self.insert.location.clone(), &message, help)?;
                }
                Ok(self.plan_scan(*index, steps))
            }
            Operator::Values(_) => {
                fail_at(&(0..0), "literal rows are not a stream", "join them with a table")
            }
            Operator::Step(step) => {
                let stream = self.plan(&relation.inputs[0], &prepend(step, steps))?;
                if matches!(step, Step::Windows(..)) && !stream.changes.follows_watermark {
                    self.check_window_after_join(relation)?;
                }
                Ok(stream)
            }
            Operator::Union => self.plan_union(relation, steps),
            Operator::Group { .. } if self.is_final_group(relation) => {
                self.plan_final_group(relation, steps)
            }
            Operator::Group { .. } => self.plan_group(relation, steps),
            Operator::Over { .. } => self.plan_over(relation, steps),
            Operator::Sessions { .. } => self.plan_sessions(relation, steps),
            Operator::Rank { .. } => self.plan_rank(relation, steps),
            Operator::Sort(order) => self.plan_sort(relation, order, steps),
            Operator::Join { .. } => self.plan_join(relation, steps),
            Operator::LookupJoin { .. } => self.plan_lookup_join(relation, steps),
            Operator::Match(pattern, _) => self.plan_match(relation, pattern, steps),
            Operator::Changelog(codes, location) => {
                self.plan_changelog(relation, codes, location, steps)
            }
            Operator::CurrentWatermark => self.plan_current_watermark(relation, steps),
        }
    }

    /// A union has no bolt: its consumer subscribes to the emitters of all inputs.
    fn plan_union(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        let mut emitters = Vec::new();
        // Start with inserts that follow the watermark. Each input can only weaken that.
        let mut changes = ChangelogTraits::inserts(relation.width());
        for input in &relation.inputs {
            let stream = self.plan(input, steps)?;
            for emitter in stream.emitters {
                // A component that feeds the union twice needs a relay bolt for the second time.
                let is_known = emitters.contains(&emitter);
                emitters.push(if is_known { self.add_relay(&emitter) } else { emitter });
            }
            changes.has_updates |= stream.changes.has_updates;
            changes.has_deletes |= stream.changes.has_deletes;
            changes.follows_watermark &= stream.changes.follows_watermark;
        }
        Ok(Stream { emitters, changes: traits_after(changes, steps) })
    }

    /// Refuses or notes windows that are assigned to the rows of a join without event time.
    fn check_window_after_join(&mut self, windows: &Relation) -> SqlResult {
        if !windows.any(&|part| matches!(part.operator, Operator::Join { .. })) {
            return Ok(());
        }
        let message = "a window has no event time after a regular join";
        let error = error_at(&self.insert.location, message, NO_EVENT_TIME_HELP);
        self.notes.push(self.job.version.tolerate(error)?);
        if let Operator::Step(Step::Windows(time, _)) = windows.operator
            && windows.inputs[0].columns[time].role == Role::Rowtime
        {
            let text = "Flink rejects a window after a regular join; here its results are \
                        updated, and no row is late";
            self.add_note(ScriptNoteKind::Version, text.into());
        }
        Ok(())
    }

    /// Records what the reference, the checks and job upgrades need to know about a planned
    /// operator.
    fn record_facts(&mut self, relation: &Relation, stream: &Stream, steps: &[Step]) {
        use Operator::{Group, Match, Over, Rank, Sessions, Sort, Union};
        let component = &stream.emitters[0];
        if stream.emitters.len() == 1 {
            self.add_emitter(component, relation, steps);
        }
        if matches!(
            relation.operator,
            Group { .. } | Rank { .. } | Over { .. } | Sessions { .. } | Sort(_)
        ) {
            self.add_state(component, relation, None);
        }
        if let Some(traced) = &mut self.traced {
            let is_timed_join = matches!(relation.operator, Operator::Join { .. })
                && stream.changes.follows_watermark;
            let join =
                self.stateful_bolts.iter().find(|bolt| is_timed_join && bolt.name == *component);
            traced.push(TracedOperator {
                relation: relation.clone(),
                component: component.clone(),
                delay: join.and_then(|bolt| bolt.interval).unwrap_or(0),
                changes: stream.changes.clone(),
                omits_before: drops_update_before(steps),
            });
        }
        self.topology.describe_states(|| state_types(relation, &self.job.tables));
        let ignores_late_rows = matches!(
            relation.operator,
            Operator::Table(_) | Operator::Step(_) | Operator::Changelog(..) | Union | Match(..)
        );
        self.can_be_late |=
            !ignores_late_rows && self.tables.iter().any(|table| table.watermark.is_some());
    }
}

fn prepend(step: &Step, steps: &[Step]) -> Vec<Step> {
    [std::slice::from_ref(step), steps].concat()
}
