//! The topology of a SQL script on Flink: the tables and sinks of the built-in engine's plan, with
//! Flink's operator chains between them.

use std::sync::Arc;

use stormglass_api::component::csv::RecordLayout;
use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::topology::{ComponentKind, Topology};
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_flink_host::chain::{HostedOptions, TopicReader, add_chains};
use stormglass_flink_host::graph::{JobGraph, JobSink, ScriptTable};
use stormglass_flink_host::job::LoadedJob;
use stormglass_reference_sql::run_oracle::on_flink::{column_types, with_sorted_maps};
use stormglass_reference_sql::run_oracle::{HostedPlan, JobOracle};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::physical::facts::{PlannedJob, PlannedSink};
use stormglass_sql_syntax::{SqlResult, fail_at};

use super::expiry::FlinkEngine;
use super::target_name;

/// A spout that leaves decoding to Flink. The wrapped spout defines how the topic is filled.
#[derive(Clone, Debug)]
struct TableReader(Box<dyn Spout>);

impl Spout for TableReader {
    fn declare(&self, declarer: &mut Declarer) {
        TopicReader.declare(declarer);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        TopicReader.next(record, out)
    }
    fn record_layout(&self) -> Option<RecordLayout> {
        self.0.record_layout()
    }
    fn record_key(&self, text: &str) -> Option<Vec<Value>> {
        self.0.record_key(text)
    }
    fn empty_columns(&self, records: &mut dyn Iterator<Item = Record>) -> Vec<(String, String)> {
        self.0.empty_columns(records)
    }
}

/// Unpacks each change from Flink into the fields that its sink expects.
#[derive(Clone, Debug)]
struct ChangeWriter {
    fields: Vec<String>,
    types: Vec<SqlType>,
}

impl Bolt for ChangeWriter {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&Vec::from_iter(self.fields.iter().map(String::as_str)));
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.emit(&with_sorted_maps(tuple.values[0].items(), &self.types));
        Ok(())
    }
}

/// Returns the insert whose sink gets the rows that Flink writes to a table.
pub fn insert_into<'a>(job: &'a Job, table: &ScriptTable) -> Option<&'a Insert> {
    let width = table.columns.iter().filter(|column| column.is_written).count();
    let mut inserts = job.inserts.iter().filter(|insert| insert.relation.width() == width);
    inserts.find(|insert| target_name(job, insert) == table.name)
}

/// # Errors
/// If Flink reads or writes a table that the job does not use in the same way.
pub fn check_tables(job: &Job, graph: &JobGraph) -> SqlResult {
    let unmatched = graph.tables.iter().find(|table| {
        let planned = job.tables.iter().position(|planned| planned.name == table.name);
        (table.is_streamed || table.is_looked_up)
            && !planned.is_some_and(|index| job.is_read(index))
            || table.is_written && insert_into(job, table).is_none()
    });
    let Some(ScriptTable { name, .. }) = unmatched else { return Ok(()) };
    let message = format!("Flink and Stormglass resolve the table `{name}` differently");
    fail_at(&(0..0), message, "declare each table once, and use it without hints")
}

/// Returns the topology, with the oracle that checks its sinks. Each table has a spout of its name.
///
/// # Errors
/// If Flink uses other tables than the plan.
pub fn on_flink(
    planned: &PlannedJob,
    loaded: &Arc<LoadedJob>,
    options: &HostedOptions,
) -> SqlResult<TopologyBuilder> {
    check_tables(&planned.job, &loaded.graph)?;
    let built_in = planned.build()?;
    let mut builder = TopologyBuilder::new(built_in.name());
    for table in built_in.spouts() {
        let ComponentKind::Spout(spout) = &table.kind else { continue };
        builder.spout(&table.name, TableReader(spout.clone()), table.parallelism);
    }
    // Connect each source chain to its spouts. A `VALUES` source has no topic and takes any spout.
    add_chains(&mut builder, loaded, options, &|_, chain| match &chain.source {
        Some(values) if values.topics.is_empty() => {
            built_in.spouts().take(1).map(|any| any.name.to_string()).collect()
        }
        Some(source) => source.topics.clone(),
        None => Vec::new(),
    });
    for sink in &planned.sinks {
        add_sink(&mut builder, sink, &planned.job, &built_in, &loaded.graph);
    }
    let hosted = HostedPlan { engine: Arc::new(FlinkEngine(Arc::clone(loaded))), own: built_in };
    builder.whole_input(Arc::new(JobOracle::on_flink(planned, hosted)));
    Ok(builder)
}

/// Adds a sink as it is in the `built_in` topology, with a `ChangeWriter` for each Flink sink that
/// writes to its table.
fn add_sink(
    builder: &mut TopologyBuilder,
    sink: &PlannedSink,
    job: &Job,
    built_in: &Topology,
    graph: &JobGraph,
) {
    let is_writer = |writer: &&JobSink| {
        let insert = writer.table.and_then(|at| insert_into(job, &graph.tables[at]));
        insert.is_some_and(|insert| insert.sink == sink.name)
    };
    let writers = Vec::from_iter(graph.sinks.iter().filter(is_writer));
    // Skip a sink that Flink never writes: the stub of a script that only Flink can plan has extra
    // queries.
    let Some(planned) = built_in.find(&sink.name).filter(|_| !writers.is_empty()) else { return };
    let (ComponentKind::Sink(delivery), input) = (&planned.kind, &planned.inputs[0]) else {
        return;
    };
    let stream = &built_in.component(input.from).streams[usize::from(input.stream.0)];
    let fields = Vec::from_iter(stream.fields.0.iter().map(ToString::to_string));
    for writer in &writers {
        let bolt = ChangeWriter { fields: fields.clone(), types: column_types(sink) };
        builder.bolt(&writer.name, bolt, 1).direct(&graph.chains[writer.chain].name, &writer.name);
    }
    let component = builder.sink(&sink.name, planned.parallelism).delivery(*delivery);
    // The first field is the kind of the change.
    let key = Vec::from_iter(sink.upsert_key.iter().flatten().map(|at| fields[at + 1].as_str()));
    for writer in &writers {
        match sink.upsert_key {
            Some(_) => component.fields(&writer.name, &key),
            None => component.shuffle(&writer.name),
        };
    }
}
