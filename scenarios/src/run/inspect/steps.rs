//! The steps in which a job executes its input without a cluster: records, watermarks and readings
//! of the clock.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::component::Record;
use stormglass_api::ids::{ComponentId, Partition, Root};
use stormglass_api::log::InputLog;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::END;
use stormglass_api::time::source_watermarks::SourceProgress;
use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, Topology};
use stormglass_api::value::Value;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::Skipped;
use stormglass_verdict::finding::UserText;

use crate::run::component_name;
use crate::run::setup::Setup;

/// Number of records of each partition that are executed.
const RECORDS: u64 = 5_000;
/// Milliseconds after the last record within which processing-time timers still fire.
const LAST_TIMERS: i64 = 60_000;

/// The rows that each sink has published.
pub(super) type Published = Vec<Vec<Vec<Value>>>;

/// Checks that a job can be executed without a cluster.
pub(super) fn check_runs_alone(topology: &Topology) -> Result<(), Skipped> {
    let needs_cluster = |component: &&Component| {
        component.is_external || component.tick.is_some() || component.table != TableAccess::None
    };
    match topology.components().iter().find(needs_cluster) {
        Some(component) => Err(Skipped::NeedsCluster { component: component_name(component) }),
        None => Ok(()),
    }
}

#[derive(Clone, Debug, Encode, Decode)]
pub(super) enum Step {
    Clock { millis: i64 },
    Record { spout: ComponentId, root: Root, record: Record },
    Watermark { spout: ComponentId, time: i64 },
}

impl Step {
    /// Returns the rows that the step publishes, or the error or panic of the job's code.
    pub(super) fn execute(&self, job: &mut TopologyHarness) -> Result<Published, UserText> {
        let name = |job: &TopologyHarness, spout| job.topology().component(spout).name.clone();
        let result = catch_unwind(AssertUnwindSafe(|| match *self {
            Step::Clock { millis } => job.processing_time(millis),
            Step::Record { spout, root, ref record } => {
                job.record_at(&name(job, spout), root, record)
            }
            Step::Watermark { spout, time } => job.watermark(&name(job, spout), time),
        }));
        let result = result.map_err(|payload| UserText::from_panic(&*payload))?;
        result.map_err(|error| UserText(error.0))?;
        let sinks = Vec::from_iter(job.topology().sinks().map(|sink| sink.name.clone()));
        let mut tables = Vec::from_iter(sinks.iter().map(|sink| job.take_published_by(sink)));
        // Timers of equal time can fire in any order.
        if !matches!(self, Step::Record { .. }) {
            tables.iter_mut().for_each(|rows| rows.cold_sort());
        }
        Ok(tables)
    }
}

/// Supplies the steps between the records of an input. Timers fire in these.
pub(super) struct Schedule<'a> {
    setup: &'a Setup,
    /// By component.
    sources: Vec<SourceProgress>,
    /// The clock in milliseconds.
    now: i64,
}

impl<'a> Schedule<'a> {
    pub(super) fn new(setup: &'a Setup, records: &[Read<'_>]) -> Self {
        let mut sources = vec![SourceProgress::default(); setup.topology.components().len()];
        for spout in setup.topology.spouts() {
            let first =
                records.iter().filter(|read| read.spout.id == spout.id && read.root.offset() == 0);
            let first = Vec::from_iter(first.map(|read| read.root));
            sources[usize::from(spout.id.0)].init_partitions(&first, |_| false);
        }
        Schedule { setup, sources, now: 0 }
    }

    /// Returns the step that moves the clock to the arrival of a record.
    pub(super) fn before(&mut self, read: &Read<'_>) -> Step {
        let epoch = self.setup.scenario.clock_epoch();
        self.now = (epoch + read.at.since(Instant::ZERO)).as_millis();
        Step::Clock { millis: self.now }
    }

    /// Returns the watermark after a record that `job` has just executed, if its spout has any.
    pub(super) fn after(&mut self, read: &Read<'_>, job: &TopologyHarness) -> Option<Step> {
        let Read { spout, root, .. } = read;
        let disorder = spout.timing.source?.strategy.disorder.as_millis();
        let progress = &mut self.sources[usize::from(spout.id.0)];
        progress.on_record(root.partition(), job.last_event_time(&spout.name), false);
        Some(Step::Watermark { spout: spout.id, time: progress.min_watermark(disorder) })
    }

    /// Returns the steps after the last record.
    pub(super) fn end(&self, job: &TopologyHarness) -> Vec<Step> {
        let watermarks = self.setup.topology.spouts().map(|spout| {
            // The watermark of an endless input stays behind, and so may a job that sets timers.
            let latest = job.max_event_time(&spout.name).unwrap_or(i64::MIN);
            let time = if self.setup.log.is_unbounded { latest } else { END };
            Step::Watermark { spout: spout.id, time }
        });
        watermarks.chain([Step::Clock { millis: self.now + LAST_TIMERS }]).collect()
    }
}

/// Returns the rows of a sink for one of the [`orders_of_records`], if the job can be executed.
/// Records take `slowdown` times as long to arrive.
pub(crate) fn rows_of(
    setup: &Setup,
    sink: &Component,
    order: usize,
    slowdown: u64,
) -> Option<Vec<PublishedRow>> {
    let topology = &*setup.topology;
    check_runs_alone(topology).ok().filter(|()| setup.host.is_none())?;
    let mut records = orders_of_records(topology, &setup.log).into_iter().nth(order)?;
    records.iter_mut().for_each(|read| read.at = Instant(read.at.nanos() * slowdown));
    let index = topology.sinks().position(|other| other.id == sink.id)?;
    let mut job = TopologyHarness::new(topology);
    let mut schedule = Schedule::new(setup, &records);
    let mut rows = Vec::new();
    let mut execute = |step: &Step, job: &mut TopologyHarness| {
        step.execute(job).ok().map(|mut published| rows.append(&mut published[index]))
    };
    for read in &records {
        execute(&schedule.before(read), &mut job)?;
        execute(&read.step(), &mut job)?;
        if let Some(watermark) = schedule.after(read, &job) {
            execute(&watermark, &mut job)?;
        }
    }
    schedule.end(&job).iter().try_for_each(|step| execute(step, &mut job))?;
    let fields: Arc<[RowField]> = RowField::for_input(topology, &sink.inputs[0]).into();
    let row = |values: Vec<Value>| PublishedRow { values: values.into(), fields: fields.clone() };
    Some(rows.into_iter().map(|values| row(values).with_json_members()).collect())
}

/// A record, and where and when it is read.
#[derive(Clone)]
pub(super) struct Read<'a> {
    spout: &'a Component,
    pub(super) root: Root,
    record: Record,
    at: Instant,
}

impl Read<'_> {
    pub(super) fn step(&self) -> Step {
        Step::Record { spout: self.spout.id, root: self.root, record: self.record.clone() }
    }
}

/// Returns the records by their arrival. If there are several partitions, it also returns them as a
/// job can catch up after a long downtime: one partition after another, from either end.
pub(super) fn orders_of_records<'a>(topology: &'a Topology, log: &InputLog) -> Vec<Vec<Read<'a>>> {
    let mut partitions = Vec::new();
    for spout in topology.spouts() {
        let numbered = (0..).zip(log.partitions.iter());
        for (number, partition) in numbered.filter(|(number, _)| spout.partitions.contains(number))
        {
            let read = |offset| {
                let (root, record) =
                    (Root::new(Partition(number), offset), partition.record(offset)?);
                Some(Read { spout, root, at: record.arrival, record })
            };
            partitions.push(Vec::from_iter((0..partition.len().min(RECORDS)).filter_map(read)));
        }
    }
    let mut by_arrival = partitions.concat();
    by_arrival.cold_sort_by_key(|read| read.at);
    let end = by_arrival.last().map_or(Instant::ZERO, |read| read.at);
    let mut orders = vec![by_arrival];

    // Watermark alignment keeps the partitions together.
    let mut sources = topology.spouts().filter_map(|spout| spout.timing.source);
    if partitions.len() > 1 && sources.all(|source| source.strategy.drift.is_none()) {
        partitions.iter_mut().flatten().for_each(|read| read.at = end);
        orders.push(partitions.concat());
        partitions.reverse();
        orders.push(partitions.concat());
    }
    orders
}
