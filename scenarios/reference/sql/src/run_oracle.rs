//! The oracle that checks the sinks after a run of a SQL job.
//!
//! A [`comparison`] finds the rows in which a sink differs from the batch result of its query. It
//! attributes them to causes, such as late rows or state expiry, as [`deviations`], with the help
//! of a `control_run`. `source_keys` finds causes in the input. A cause can only explain rows that
//! it can affect: [`disturbances`] finds the rows on which it acts, and `reach` follows them to the
//! sink.
//!
//! After a job upgrade, a batch result exists only if both scripts are the `same_job`. [`on_flink`]
//! replaces the operator audit when Flink's own operators run the job.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::{Topology, WholeInput};
use stormglass_api::value::Value;
use stormglass_flink_rules::{HazardKind, PlanHazard, sink_hazards};
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_operators::pattern::MatchSelector;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::job::Job;
use stormglass_sql_plan::physical::build_job;
use stormglass_sql_plan::physical::facts::{
    EmittedRelation, PlannedJob, PlannedSink, StatefulBolt,
};
use stormglass_sql_plan::relation::Operator;

use crate::batch_result::Row;
use crate::naive::SinkQuery;
use crate::schedule::{Schedule, ScheduleResult};
use crate::table_input::InputGaps;
use stormglass_sql_plan::physical::stages::{Stage, label_kind};

pub mod comparison;
mod control_run;
pub mod deviations;
pub mod disturbances;
pub mod on_flink;
mod reach;
mod result_keys;
mod same_job;
mod source_keys;

#[derive(Clone, Debug)]
pub struct JobOracle {
    pub job: Job,
    pub sinks: Vec<SinkOracle>,
    /// Present if the job is *hosted*: run by Flink's own operators inside the simulation.
    pub hosted: Option<HostedPlan>,
    stages: Vec<Stage>,
    stateful_bolts: Vec<StatefulBolt>,
}

#[derive(Clone, Debug)]
pub struct HostedPlan {
    pub engine: Arc<dyn HostedEngine>,
    /// The same job with our operators.
    pub own: Topology,
}

/// A host's SQL engine, such as Flink, with the script that it has planned. Errors come from that
/// engine.
pub trait HostedEngine: Debug + Send + Sync {
    fn version(&self) -> &str;

    /// Whether the script has the same operators with times to live that no run reaches.
    fn can_suspend_expiry(&self) -> Result<bool, String>;

    /// Runs the script by a schedule, without expiry.
    fn run(&self, job: &Job, schedule: &Schedule) -> Result<ScheduleResult, String>;
}

#[derive(Clone, Debug)]
pub struct SinkOracle {
    pub plan: PlannedSink,
    pub query: SinkQuery,
    /// The hazards that the plan allows. Whether they occur depends on the run.
    hazards: Vec<PlanHazard>,
}

/// Returns the topology of a job, with the oracle that checks its sinks.
pub fn with_reference(planned: PlannedJob) -> TopologyBuilder {
    let stage = |EmittedRelation { component, relation, steps }: &EmittedRelation| {
        Stage::new(component, relation, steps, &planned.job.tables)
    };
    let sinks = planned.sinks.iter().map(|sink| SinkOracle::new(&planned, sink)).collect();
    let stages = planned.emitters.iter().filter_map(stage).collect();
    let PlannedJob { job, mut topology, stateful_bolts, .. } = planned;
    topology.whole_input(Arc::new(JobOracle { job, sinks, hosted: None, stages, stateful_bolts }));
    topology
}

impl JobOracle {
    /// Returns the oracle that [`with_reference`] has given to a topology.
    pub fn of(topology: &Topology) -> Option<&JobOracle> {
        (topology.whole_input()? as &dyn Any).downcast_ref()
    }

    pub fn sink(&self, name: &str) -> Option<&SinkOracle> {
        self.sinks.iter().find(|sink| sink.plan.name == name)
    }

    /// Returns the oracle of a sink for an input with gaps: records that were removed, or still
    /// wait for the watermark. `None` if they are in a table that the job has also loaded before
    /// its start.
    pub fn with_gaps(&self, sink: &SinkOracle, gaps: InputGaps) -> Option<SinkOracle> {
        let mut thinned =
            self.job.tables.iter().filter(|table| gaps.removed.contains_key(&table.name));
        if thinned.any(|table| table.initial.is_some()) {
            return None;
        }
        let mut sink = sink.clone();
        sink.query.gaps = gaps;
        Some(sink)
    }

    /// Whether both jobs have the same queries, tables and settings, however they are written.
    pub fn is_same_job(&self, new: &JobOracle) -> bool {
        same_job::JobPair { old: &self.job, new: &new.job }.has_same_inserts()
    }

    pub fn has_expiring_state(&self) -> bool {
        self.sinks.iter().any(|sink| sink.hazard(HazardKind::Ttl).is_some())
    }

    /// Returns the job's `topology` with times to live that no run reaches.
    pub fn without_expiry(&self, topology: &Topology) -> Topology {
        if !self.has_expiring_state() {
            return topology.clone();
        }
        let job = Job { suspends_expiry: true, ..self.job.clone() };
        let without_ttl = build_job(topology.name(), &job).and_then(|planned| planned.build());
        topology.with_bolts_of(&without_ttl.expect("the job has been planned before"))
    }
}

impl SinkOracle {
    fn new(planned: &PlannedJob, sink: &PlannedSink) -> SinkOracle {
        let (tables, inserts) = (&planned.job.tables, planned.inserts_into(sink));
        let is_static =
            |at: &usize| tables[*at].initial.as_ref().is_some_and(|rows| rows.is_static);
        // The hazards of a look-up apply only if its table can change.
        let changes_lookups = sink.relation.any(&|part| {
            matches!(part.operator, Operator::LookupJoin { .. })
                && !part.inputs[1].scanned_tables().iter().all(is_static)
        });
        let mut hazards = sink_hazards(planned, sink);
        hazards.retain(|hazard| changes_lookups || !hazard.is_lookup);
        if sink.upsert_key.is_some()
            && let Some(insert) = inserts.iter().find(|insert| insert.on_conflict.is_none())
            // A query without a target takes its key from its source.
            && let Some(at) = insert.target.or(sink.relation.scanned_tables().first().copied())
        {
            let table = &tables[at].description;
            hazards.push(PlanHazard::of_table(HazardKind::SinkKey, &sink.name, table));
        }
        SinkOracle { plan: sink.clone(), query: SinkQuery::new(planned, sink), hazards }
    }

    pub fn hazard(&self, kind: HazardKind) -> Option<&PlanHazard> {
        self.hazards.iter().find(|hazard| hazard.kind == kind)
    }

    pub fn can_drop_nulls(&self) -> bool {
        self.plan.relation.any(&|part| {
            matches!(&part.operator, Operator::Step(Step::Enforce(checks)) if checks.drops_nulls)
        })
    }

    /// Whether the query has an integer `SUM` or `AVG`, which can overflow silently.
    pub fn can_wrap_sums(&self) -> bool {
        let can_wrap = |call: &AggregateCall| {
            matches!(call.function, Aggregate::Sum | Aggregate::Average) && call.ty.is_integer()
        };
        self.plan.relation.any(&|part| match &part.operator {
            Operator::Group { calls, .. } | Operator::Over { calls, .. } => {
                calls.iter().any(can_wrap)
            }
            Operator::Match(pattern, _) => {
                let conditions = pattern.stages.iter().flat_map(|stage| &stage.condition);
                let mut read = conditions.chain(&pattern.measures).flat_map(|value| &value.refs);
                read.any(|column| match &column.selector {
                    MatchSelector::Aggregate(sum) => can_wrap(sum),
                    _ => false,
                })
            }
            _ => false,
        })
    }

    fn key_of(&self, row: &[Value]) -> Option<Row> {
        Some(self.upsert_key()?.iter().map(|at| row[*at].clone()).collect())
    }
}

/// Describes the first sink, unless one is named.
impl WholeInput for JobOracle {
    fn for_sink(&self, sink: &str) -> Option<&dyn WholeInput> {
        Some(self.sink(sink)?)
    }
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]) {
        RowKind::count(output)
    }
    fn upsert_key(&self) -> Option<&[usize]> {
        self.sinks[0].upsert_key()
    }
    fn column_types(&self) -> Vec<String> {
        self.sinks[0].column_types()
    }
    fn label(&self, component: &str, field: usize, value: &Value) -> Option<(&str, Value)> {
        match self.stages.iter().rfind(|stage| stage.component == component) {
            Some(stage) => stage.label(field, value),
            None if field == 0 => Some(label_kind(value)),
            None => None,
        }
    }
    fn reads_watermarks(&self) -> bool {
        false
    }
}

/// Describes the table. Its rows can have open cells, so a [`comparison`] checks them.
impl WholeInput for SinkOracle {
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]) {
        RowKind::count(output)
    }
    fn upsert_key(&self) -> Option<&[usize]> {
        self.plan.upsert_key.as_deref()
    }
    fn column_types(&self) -> Vec<String> {
        self.plan.relation.columns.iter().map(|column| column.ty.to_string()).collect()
    }
    fn has_checksum(&self) -> bool {
        self.plan.upsert_key.is_none()
    }
}
