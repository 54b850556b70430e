//! The old or the new job of an upgrade, and how it is run over the input.
//!
//! The built-in engine computes the rows and the state, unless the job runs on a real Flink. A
//! place is a storage location such as `kafka:orders`.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::ids::Root;
use stormglass_api::topology::Topology;
use stormglass_audit::auditor::Auditor;
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::{HostFailure, HostFailureKind};
use stormglass_flink_jobs::script::HostedDriver;
use stormglass_flink_jobs::script::topology::{check_tables, insert_into};
use stormglass_reference_sql::batch_result::{BatchResult, RowCounts};
use stormglass_reference_sql::naive::SinkQuery;
use stormglass_reference_sql::run_oracle::on_flink::{column_types, with_sorted_maps};
use stormglass_reference_sql::schedule::{
    InputStep, Schedule, ScheduleDriver, SinkChanges, StepEnd, StepRecord, visible_table,
};
use stormglass_reference_sql::table_input::TableInput;
use stormglass_reference_sql::with_reference;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql_formats::table::description::ColumnOrigin;
use stormglass_sql_plan::Script;
use stormglass_sql_plan::job::Job;
use stormglass_sql_plan::physical::facts::{CaveatKind, ExpiringState, PlannedSink};

use super::graph::{FlinkOperator, StateShape};
use super::input::{UpgradeInput, places};
use super::planner;
use super::transfer::StateTransfer;
use crate::defects;

/// A job with our topology and Flink's operators.
pub(super) struct JobVersion {
    pub(super) job: Job,
    pub(super) topology: Topology,
    pub(super) graph: Vec<FlinkOperator>,
    /// Present if the job runs on Flink.
    pub(super) loaded: Option<Arc<LoadedJob>>,
    /// Whether `graph` is taken to be that of Flink.
    pub(super) is_modelled: bool,
    processing_window: Option<Span>,
    pub(super) expiring: Vec<ExpiringState>,
    pub(super) sinks: Vec<(PlannedSink, SinkQuery)>,
}

/// The batch result of a sink over the whole input.
pub(super) struct SinkBatchResult<'a> {
    pub(super) sink: &'a PlannedSink,
    batch_result: BatchResult,
}

impl SinkBatchResult<'_> {
    /// Whether the query leaves at most some values open, and not which rows exist.
    pub(super) fn knows_all_rows(&self) -> bool {
        self.batch_result.openings().iter().all(|part| part.column.is_some())
    }

    /// Whether the table after these changes is one that the query allows.
    pub(super) fn allows(&self, before: &SinkChanges, after: &SinkChanges) -> bool {
        final_table(self.sink, &[before, after])
            .is_some_and(|table| self.batch_result.difference(&table).is_empty())
    }
}

/// Returns the table of a sink after these runs, unless a change has the wrong number of columns.
pub(super) fn final_table(sink: &PlannedSink, runs: &[&SinkChanges]) -> Option<RowCounts> {
    let changes = runs.iter().filter_map(|run| run.get(&sink.name)).flatten();
    let types = column_types(sink);
    let changes = Vec::from_iter(changes.map(|change| with_sorted_maps(change, &types)));
    let fits = changes.iter().all(|change| change.len() == 1 + sink.relation.width());
    fits.then(|| visible_table(&changes, sink.upsert_key.as_deref()))
}

impl JobVersion {
    /// Whether each operator with state in the `old` job finds its id in this one.
    pub(super) fn claims_all_of(&self, old: &JobVersion) -> bool {
        let mut saved = old.graph.iter().filter(|operator| !operator.states.is_empty());
        saved.all(|old_operator| {
            self.graph.iter().any(|new_operator| new_operator.id == old_operator.id)
        })
    }

    pub(super) fn new(
        script: &Script,
        both: [&Script; 2],
        loaded: Option<&Arc<LoadedJob>>,
    ) -> Result<JobVersion, String> {
        let mut job = script.job.clone();
        // Our stored rows have columns that Flink prunes. A retraction finds its row only if both
        // jobs fill the same ones.
        for table in &mut job.tables {
            let (description, mut used) = (&table.description, table.used.clone());
            let tables = both.iter().flat_map(|version| &version.job.tables);
            for other in tables.filter(|table| table.description.place == description.place) {
                for (column, &is_read) in other.description.columns.iter().zip(&other.used) {
                    let is_stored = is_read && column.origin != ColumnOrigin::Computed;
                    for (own_column, is_used) in description.columns.iter().zip(&mut used) {
                        *is_used |= is_stored && own_column == column;
                    }
                }
            }
            table.set_used_columns(used);
        }
        let planned = job.plan("job").map_err(|error| error.message)?;
        let sinks = planned
            .sinks
            .iter()
            .map(|sink| (sink.clone(), SinkQuery::new(&planned, sink)))
            .collect();
        let expiring =
            Vec::from_iter(planned.caveats.iter().filter_map(|caveat| match &caveat.kind {
                CaveatKind::Expiry(state) => Some(state.clone()),
                _ => None,
            }));
        let topology = with_reference(planned).build().map_err(|error| error.to_string())?;
        let graph = planner::plan(&job, &topology, &both[0].job);
        if let Some(loaded) = loaded {
            check_tables(&job, &loaded.graph).map_err(|error| error.message)?;
        }
        Ok(JobVersion {
            loaded: loaded.cloned(),
            is_modelled: true,
            expiring,
            job,
            topology,
            graph,
            sinks,
            processing_window: script.processing_window(),
        })
    }
}

pub(super) struct RunningJob<'a> {
    pub(super) version: &'a JobVersion,
    pub(super) driver: ScheduleDriver<'a>,
    /// Gives the rows, if present. Our operators then run only for the state that the model needs.
    pub(super) flink: Option<HostedDriver>,
    pub(super) needs_own_state: bool,
    /// A failure of the host, which is no error of the job.
    pub(super) host_failure: Option<HostFailure>,
    /// The next offset, by table and place.
    pub(super) offsets: BTreeMap<(usize, String), usize>,
    /// The wall clock, as time since 1970.
    pub(super) now: Span,
    /// The time by which records are processed after their arrival.
    pub(super) lag: Span,
    steps: Vec<InputStep>,
    /// The changes that were not taken yet.
    changes: SinkChanges,
}

impl<'a> RunningJob<'a> {
    pub(super) fn new(version: &'a JobVersion, now: Span) -> Self {
        let (job, mut offsets) = (&version.job, BTreeMap::new());
        for at in job.inserts.iter().flat_map(|insert| insert.relation.scanned_tables()) {
            if version.topology.find(&job.tables[at].name).is_some() {
                offsets.extend(
                    places(&job.tables[at].description).into_iter().map(|place| ((at, place), 0)),
                );
            }
        }
        let driver = ScheduleDriver::new(job, &version.topology);
        let (lag, steps, changes) = Default::default();
        let flink = version.loaded.as_ref().map(|loaded| HostedDriver::new(loaded, None));
        RunningJob {
            version,
            driver,
            flink,
            needs_own_state: version.is_modelled,
            host_failure: None,
            offsets,
            now,
            lag,
            steps,
            changes,
        }
    }

    fn step(&mut self, step: InputStep) -> Outcome {
        let step = InputStep { clock: self.now.as_millis(), ..step };
        for (sink, changes) in self.execute(&step)? {
            self.changes.entry(sink).or_default().extend(changes);
        }
        self.steps.push(step);
        Ok(())
    }

    /// Runs a step on Flink if the job runs there, and else on the built-in engine.
    fn execute(&mut self, step: &InputStep) -> Result<SinkChanges, ComponentError> {
        let Some((flink, loaded)) = self.flink.as_mut().zip(self.version.loaded.as_ref()) else {
            return self.driver.step(step);
        };
        self.needs_own_state = self.needs_own_state && self.driver.step(step).is_ok();
        let rows = flink.step(step).map_err(|failure| {
            let error = ComponentError(failure.to_string());
            self.host_failure =
                Some(failure).filter(|failure| failure.kind != HostFailureKind::Exception);
            error
        })?;
        let mut changes = SinkChanges::new();
        for row in rows {
            let table = loaded.graph.sinks[row.sink].table.map(|at| &loaded.graph.tables[at]);
            if let Some(insert) = table.and_then(|table| insert_into(&self.version.job, table)) {
                changes.entry(insert.sink.clone()).or_default().push(row.change);
            }
        }
        Ok(changes)
    }

    /// Returns all changes that our operators give in the steps so far.
    pub(super) fn own_changes(&self) -> Option<SinkChanges> {
        let schedule = Schedule { race: None, steps: self.steps.clone() };
        let result = schedule.run(&self.version.job, &self.version.topology).ok()?;
        let mut by_sink = SinkChanges::new();
        for (sink, changes) in result.changes.into_iter().flatten() {
            by_sink.entry(sink).or_default().extend(changes);
        }
        Some(by_sink)
    }

    /// Processes the unread records before `end`. Each is a step, and a checkpoint follows each
    /// series of records of one place.
    pub(super) fn read(&mut self, input: &UpgradeInput, end: usize) -> Outcome {
        let (records, mut last_offsets) = (&input.records[..end], BTreeMap::new());
        for (index, (place, record)) in records.iter().enumerate() {
            let offset = *last_offsets.entry(place).and_modify(|last| *last += 1).or_insert(0);
            let mut step = InputStep::default();
            for ((table, table_place), next) in &mut self.offsets {
                if table_place == place && offset >= *next {
                    *next = offset + 1;
                    let table = self.version.job.tables[*table].name.clone();
                    let position = Root(offset as u64);
                    step.records.push(StepRecord { table, position, record: record.clone() });
                }
            }
            if index + 1 != input.stop
                && records.get(index + 1).is_some_and(|(next, _)| next == place)
            {
                step.end = StepEnd::Nothing;
            }
            self.now = self.now.max(input.epoch + record.arrival.since(Instant::ZERO) + self.lag);
            self.step(step)?;
        }
        Ok(())
    }

    /// Sends the final watermark.
    pub(super) fn drain(&mut self) -> Outcome {
        let ended = self.version.job.tables.iter().map(|table| table.name.clone()).collect();
        self.step(InputStep { ended, ..InputStep::default() })
    }

    /// Runs to the end of the input, and returns the changes that were not taken yet.
    pub(super) fn finish(&mut self, input: &UpgradeInput) -> Result<SinkChanges, ComponentError> {
        self.read(input, input.records.len())?;
        self.now += self.version.processing_window.unwrap_or_default();
        self.drain()?;
        Ok(self.take_changes())
    }

    pub(super) fn take_changes(&mut self) -> SinkChanges {
        std::mem::take(&mut self.changes)
    }

    /// Returns an auditor that knows the inputs behind the present state of each key, in the form
    /// in which a transfer writes that state.
    pub(super) fn saved_audit(&self) -> Auditor {
        self.driver.harness.snapshot();
        let mut auditor = self.driver.auditor.get().clone();
        let operators = self.version.graph.iter();
        let converted =
            operators.filter(|operator| !matches!(operator.shape, StateShape::Pattern(_)));
        for layout in converted.flat_map(|operator| &operator.bolts) {
            let Some(bolt) = self.version.topology.find(&layout.name) else { continue };
            let transfer = StateTransfer::to_itself(layout, &bolt.cells, self.now.0 as i64);
            let (_, states) = self.driver.harness.export_state(bolt.id);
            for state @ (key, saved) in &states {
                for (_, rewritten) in transfer.convert(state) {
                    auditor.equate_states(bolt.id, key, saved, &rewritten);
                }
            }
        }
        auditor
    }

    /// Whether an operator has a restored key that no known inputs explain.
    pub(super) fn lacks_audit(&self, operator: &FlinkOperator) -> bool {
        let (auditor, topology) = (self.driver.auditor.get(), &self.version.topology);
        let mut bolts = operator.bolts.iter().filter_map(|layout| topology.find(&layout.name));
        self.flink.is_none() && bolts.any(|bolt| auditor.unknown_key(bolt.id).is_some())
    }

    /// Describes the first step of an operator that differs from its specification.
    pub(super) fn violation(&self) -> Option<String> {
        Some(defects::describe(
            &self.version.topology,
            &self.driver.violation().filter(|_| self.flink.is_none())?,
        ))
    }

    /// Describes a defect that the records so far show in the plan of a sink.
    pub(super) fn plan_defect(&self, sink: &str) -> Option<String> {
        defects::in_plan(&self.version.job, &self.version.topology, sink, &self.steps)
    }

    /// Returns the batch results that the sinks have for the records so far.
    pub(super) fn batch_results(&self) -> Result<Vec<SinkBatchResult<'a>>, ComponentError> {
        let mut inputs = Vec::new();
        for table in &self.version.job.tables {
            let mut input = TableInput { in_order: true, ..TableInput::default() };
            for (number, step) in (0..).zip(&self.steps) {
                for step_record in step.records.iter().filter(|record| record.table == table.name) {
                    input.push_record(
                        table,
                        &step_record.record,
                        step_record.position,
                        Some(number),
                    )?;
                }
            }
            inputs.push(input);
        }
        let batch_results = self.version.sinks.iter().filter_map(|(sink, query)| {
            let mut batch_result = query.batch_result(&inputs).ok()?;
            batch_result.sort_maps();
            Some(SinkBatchResult { sink, batch_result })
        });
        Ok(batch_results.collect())
    }
}
