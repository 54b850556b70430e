//! Builds the simulated topology of a Flink job: a spout for each source topic, a hosted bolt for
//! each operator chain, and a sink that collects the rows of each Flink sink.
//!
//! A hosted bolt is one whose code runs outside the simulator, here in the JVM. Its binding tells
//! the host which job to run. As in Flink, a gate is one incoming edge of a chain. A recorded
//! source has no topic: its records were read once, when the job was loaded.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::hosted_bolt::HostedBolt;
use stormglass_api::component::{
    CustomStreamGrouping, GroupingContext, Outcome, Record, Spout, SpoutContext,
};
use stormglass_api::ids::TaskId;
use stormglass_api::topology::Topology;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::{DEFAULT_STREAM, Declarer};
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use crate::calls::CallFailure;
use crate::delays::RestoreDelay;
use crate::graph::JobSinkKind::{KafkaAtLeastOnce, KafkaExactlyOnce, KafkaNoGuarantee, Printing};
use crate::graph::{Chain, JobGraph, JobSink, JobSinkKind};
use crate::job::LoadedJob;

#[derive(Clone, Debug, Default)]
pub struct HostedOptions {
    pub uses_rocksdb: bool,
    pub fences_zombies: bool,
    /// Maximum time for which the outputs of a record are held back.
    pub buffer_timeout: Span,
    pub restore_delay: RestoreDelay,
    pub failed_call: CallFailure,
    /// The scenario's topic for each topic of the job, and for each source that was read once.
    pub topics: BTreeMap<String, String>,
    /// The wall clock of the cluster at its start, in milliseconds, unless it counts from 0.
    pub clock_epoch: Option<i64>,
}

/// The binding of all hosted bolts of a topology.
#[derive(Debug)]
pub(crate) struct JobBinding {
    pub(crate) job: Arc<LoadedJob>,
    pub(crate) options: HostedOptions,
}

pub(crate) fn binding_of(topology: &Topology) -> Option<&JobBinding> {
    topology.components().iter().find_map(|component| component.host.as_ref()?.downcast_ref())
}

/// Returns the Flink job that a topology hosts.
pub fn job_of(topology: &Topology) -> Option<&Arc<LoadedJob>> {
    binding_of(topology).map(|binding| &binding.job)
}

/// A spout that sends a source chain the position of each record to read.
#[derive(Clone, Debug)]
pub struct TopicReader;

impl Spout for TopicReader {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["partition", "offset", "value"]);
    }

    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let position = out.position();
        let (partition, offset) = (position.partition().0.into(), position.offset() as i64);
        out.emit(&[Value::Int(partition), Value::Int(offset), record.text.as_str().into()]);
        Ok(())
    }
}

/// Returns the subtask of a source that reads a partition.
pub(crate) fn reader_of(partition: u16, parallelism: u16) -> u16 {
    partition % parallelism
}

/// Routes each record to the source subtask that reads its partition.
#[derive(Clone, Debug, Default)]
struct ByPartition {
    targets: Vec<TaskId>,
}

impl CustomStreamGrouping for ByPartition {
    fn prepare(&mut self, _: &GroupingContext<'_>, _: &str, targets: &[TaskId]) {
        self.targets = targets.to_vec();
    }

    fn choose_tasks(&mut self, _: TaskId, values: &[Value]) -> Vec<TaskId> {
        let partition = values[0].as_int().expect("a reader emits its partition first") as u16;
        vec![self.targets[usize::from(reader_of(partition, self.targets.len() as u16))]]
    }
}

impl Chain {
    /// The parallelism of a job that does not set one.
    pub const DEFAULT_PARALLELISM: u16 = 2;

    /// Returns the topic of each subscription. A recorded source has one topic, named after it.
    pub(crate) fn topics(&self) -> &[String] {
        match &self.source {
            Some(source) if source.topics.is_empty() => std::slice::from_ref(&source.name),
            Some(source) => &source.topics,
            None => &[],
        }
    }

    /// Returns the name of the stream into one of its gates.
    pub(crate) fn gate_stream(&self, gate: usize) -> String {
        match gate {
            0 => self.name.clone(),
            _ => format!("{}.{}", self.name, gate + 1),
        }
    }
}

impl JobSink {
    /// Whether the sink's own code runs, instead of a stub.
    pub(crate) fn is_real(&self) -> bool {
        matches!(self.kind, JobSinkKind::Writing | JobSinkKind::Committing)
    }

    pub(crate) fn is_kafka(&self) -> bool {
        matches!(self.kind, KafkaExactlyOnce | KafkaAtLeastOnce | KafkaNoGuarantee)
    }

    /// Whether it is a known sink that makes rows visible immediately, and so duplicates them after
    /// a restore.
    pub fn is_at_least_once(&self) -> bool {
        matches!(self.kind, Printing | KafkaAtLeastOnce | KafkaNoGuarantee)
    }
}

/// Returns the bolt of the chain at `index`, with an output stream for each gate that it feeds and
/// for each of its sinks.
fn hosted_bolt(graph: &JobGraph, index: usize, binding: &Arc<JobBinding>) -> HostedBolt {
    let mut bolt = HostedBolt { streams: Vec::new(), binding: binding.clone() };
    for target in &graph.chains {
        for (gate, _) in target.inputs.iter().enumerate().filter(|(_, from)| **from == index) {
            bolt.streams.push((target.gate_stream(gate).into(), &["element", "bytes"]));
        }
    }
    for sink in graph.sinks.iter().filter(|sink| sink.chain == index) {
        let fields: &[&str] = match sink.table {
            Some(_) => &["row"],
            None if sink.is_kafka() => &["key", "value"],
            None => &["value"],
        };
        bolt.streams.push((sink.name.as_str().into(), fields));
    }
    bolt
}

/// Adds the chains of a job. `readers` returns the spouts that feed a chain. A sink's rows go to
/// the component with the sink's name. A script's rows have one field: the change, as a list.
pub fn add_chains(
    builder: &mut TopologyBuilder,
    job: &Arc<LoadedJob>,
    options: &HostedOptions,
    readers: &dyn Fn(&mut TopologyBuilder, &Chain) -> Vec<String>,
) {
    let graph = &job.graph;
    let binding = Arc::new(JobBinding { job: Arc::clone(job), options: options.clone() });
    for (index, chain) in graph.chains.iter().enumerate() {
        let readers = readers(builder, chain);
        let bolt =
            builder.bolt(&chain.name, hosted_bolt(graph, index, &binding), chain.parallelism);
        for reader in &readers {
            bolt.custom_grouping(reader, DEFAULT_STREAM, ByPartition::default());
        }
        for (gate, from) in chain.inputs.iter().enumerate() {
            bolt.direct(&graph.chains[*from].name, &chain.gate_stream(gate));
        }
    }
}

/// Adds the components of a job. The spouts of a source are `NAME-reader`, `NAME-reader-2` and so
/// on; chains and sinks have their own names.
pub fn add_job(builder: &mut TopologyBuilder, job: &Arc<LoadedJob>, options: &HostedOptions) {
    let graph = &job.graph;
    add_chains(builder, job, options, &|builder, chain| {
        let mut readers = Vec::new();
        // `source` is an `Option`, so this pairs the chain's one source with each of its topics.
        for (source, topic) in chain.source.iter().cycle().zip(chain.topics()) {
            let name = match readers.len() {
                0 => format!("{}-reader", source.name),
                earlier => format!("{}-reader-{}", source.name, earlier + 1),
            };
            let tasks = if source.topics.is_empty() { 1 } else { chain.parallelism };
            builder
                .spout(&name, TopicReader, tasks)
                .reads(options.topics.get(topic).unwrap_or(topic));
            readers.push(name);
        }
        readers
    });
    for sink in &graph.sinks {
        let chain = &graph.chains[sink.chain];
        let component = builder.sink(&sink.name, chain.parallelism).direct(&chain.name, &sink.name);
        if sink.is_at_least_once() {
            component.plain();
        }
    }
}
