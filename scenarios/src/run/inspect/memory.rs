//! Looks for state in memory that outlives a bolt, such as an `Arc` or a `static`. A real crash
//! clears it, and a simulated one cannot.
//!
//! The job is executed without a cluster, in a few *segments*. Each starts from the declared state
//! that the one before has left. A new process then executes the segments from the last to the
//! first, so that none finds what the earlier records have left in memory. Both must publish the
//! same rows. A constant, or a cache of a pure function, gives the same rows in any order.

use std::sync::Arc;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::test_driver::{SavedComponent, TopologyHarness};
use stormglass_api::topology::{Component, ComponentKind, Topology};
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_runner::difference::RowDifference;
use stormglass_topologies::Registry;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText, Violation};

pub use self::process::NewProcess;
use super::steps::{Published, Schedule, Step, check_runs_alone, orders_of_records};
use super::{fields, repetition};
use crate::outcome::RunOutcome;
use crate::outcome::record_outcomes::OutcomeRule;
use crate::run::reference_runs::comparison;
use crate::run::{Setup, component_name};

pub(crate) mod process;

/// Number of segments. A short input has one for each record.
const SEGMENTS: usize = 16;

#[derive(Encode, Decode)]
struct Request {
    /// The text, the source and the settings of the scenario, from which the topology is built.
    text: String,
    source: String,
    settings: Vec<String>,
    segments: Vec<Segment>,
}

#[derive(Encode, Decode)]
struct Segment {
    state: Vec<SavedComponent>,
    steps: Vec<Step>,
}

/// The rows of one segment, and the error that has ended it early.
#[derive(Debug, Default, PartialEq, Encode, Decode)]
struct SegmentResult {
    rows: Published,
    error: Option<String>,
}

/// The results of all segments, in their order.
#[derive(Encode, Decode)]
struct Reply {
    backwards: Vec<SegmentResult>,
    /// From a second pass, in which the memory fills as it does in a run.
    forwards: Vec<SegmentResult>,
}

impl SegmentResult {
    fn add(&mut self, step: &Step, job: &mut TopologyHarness) {
        if self.error.is_some() {
            return;
        }
        match step.execute(job) {
            Ok(published) => {
                self.rows.resize(published.len(), Vec::new());
                self.rows.iter_mut().zip(published).for_each(|(rows, new)| rows.extend(new));
            }
            Err(error) => self.error = Some(error.0),
        }
    }

    fn rows_of(&self, sink: usize) -> &[Vec<Value>] {
        self.rows.get(sink).map_or(&[], Vec::as_slice)
    }
}

impl Segment {
    fn start(&self, topology: &Topology) -> TopologyHarness {
        let mut job = TopologyHarness::new(topology);
        job.load(&self.state);
        job
    }

    fn execute(&self, topology: &Topology) -> SegmentResult {
        let mut job = self.start(topology);
        let mut result = SegmentResult::default();
        self.steps.iter().for_each(|step| result.add(step, &mut job));
        result
    }
}

/// Answers the request of another process. No code of the job may have run in this one.
///
/// # Errors
/// If the request is not for a topology of this registry.
pub fn serve(registry: &Registry, request: &[u8]) -> Result<Vec<u8>, String> {
    let Request { text, source, settings, segments } =
        Request::decode(request).ok_or("the request is damaged")?;
    let scenario = Scenario::parse_with(&text, &source, &settings);
    let topology = scenario.and_then(|scenario| scenario.topology(registry));
    let topology = topology.map_err(|problem| problem.message)?;
    let execute = |segment: &Segment| segment.execute(&topology);
    let mut backwards = Vec::from_iter(segments.iter().rev().map(execute));
    backwards.reverse();
    Ok(Reply { backwards, forwards: segments.iter().map(execute).collect() }.encode())
}

/// Reports the sinks whose rows depend on such memory, in an otherwise passing run with a restart.
pub(crate) fn check(origin: &Setup, outcome: &mut RunOutcome) {
    let must_keep_state = fields::must_keep_state(origin);
    let invariant = if must_keep_state { Invariant::Repeatable } else { Invariant::Hazard };
    let has_restarted = !outcome.restarts.is_empty() || !outcome.upgrades.is_empty();
    let is_due = (has_restarted || outcome.effective_faults() > 0) && outcome.findings.is_empty();
    let Some(process) = origin.new_process.as_deref().filter(|_| is_due) else { return };
    if !repetition::has_rust_code(origin) || !origin.searches_for(invariant) {
        return;
    }
    let result = compare(origin, process).map(|differences| {
        for (sink, difference) in differences {
            let bolts = code_before(&origin.topology, sink).join(" or ");
            if must_keep_state {
                let subject = Subject::Component(component_name(sink));
                let sink = component_name(sink);
                let bolts = Name(bolts);
                let finding = Finding::RowsDependOnMemory { sink, bolts, difference };
                outcome.report(Violation {
                    subject,
                    finding,
                    at: outcome.ended,
                    events: Vec::new(),
                });
            } else {
                let cause =
                    format!("{bolts} keeps state in an `Arc` or a `static`, which a crash loses");
                let rows = outcome.published.get(&*sink.name).copied().unwrap_or(0);
                let rule = OutcomeRule::LostState;
                comparison::report(origin, outcome, rule, &sink.name, rows, difference, cause);
            }
        }
    });
    outcome.checks.push(CheckFacts::new(CheckKind::StateInMemory, result));
}

/// Returns each sink that has other rows in a new process, with those rows.
fn compare<'a>(
    setup: &'a Setup,
    process: &dyn NewProcess,
) -> Result<Vec<(&'a Component, RowDifference<String>)>, Skipped> {
    let no_process = |reason: &str| Skipped::Abstained { reason: UserText(reason.into()) };
    let topology = &*setup.topology;
    check_runs_alone(topology)?;
    let origin = &setup.scenario.origin;
    let (text, settings) =
        origin.for_case().ok_or_else(|| no_process("the scenario has no text"))?;
    let (segments, own) = execute_segments(setup)?;
    let request = Request { text, source: origin.source().into(), settings, segments };
    let reply = process.execute(&request.encode()).map_err(|reason| no_process(&reason))?;
    let reply = Reply::decode(&reply).ok_or_else(|| no_process("its reply is damaged"))?;
    if process.may_differ() && reply.forwards != own {
        return Err(no_process("a new process may build another topology"));
    }
    let mut differences = Vec::new();
    for (index, sink) in topology.sinks().enumerate() {
        let fields: Arc<[RowField]> = RowField::for_input(topology, &sink.inputs[0]).into();
        let rows = |results: &'_ [SegmentResult]| {
            let rows = results.iter().flat_map(|result| result.rows_of(index));
            let row = |values: &Vec<Value>| PublishedRow {
                values: values[..].into(),
                fields: fields.clone(),
            };
            Vec::from_iter(rows.map(|values| row(values).json()))
        };
        let difference = RowDifference::between(rows(&own), rows(&reply.backwards), String::clone);
        if !difference.is_empty() {
            differences.push((sink, difference));
        }
    }
    Ok(differences)
}

/// Executes the input in this process, and returns its segments with their results.
fn execute_segments(setup: &Setup) -> Result<(Vec<Segment>, Vec<SegmentResult>), Skipped> {
    let topology = &setup.topology;
    let records = orders_of_records(topology, &setup.log).swap_remove(0);
    let mut schedule = Schedule::new(setup, &records);
    let mut segments = Vec::new();
    let mut results = Vec::new();
    let mut job = TopologyHarness::new(topology);
    let mut chunks = records.chunks(records.len().div_ceil(SEGMENTS).max(1)).peekable();
    while let Some(chunk) = chunks.next() {
        let mut segment = Segment { state: job.save(), steps: Vec::new() };
        let mut result = SegmentResult::default();
        job = segment.start(topology);
        let mut execute = |step: Step, job: &mut TopologyHarness| {
            result.add(&step, job);
            segment.steps.push(step);
        };
        for read in chunk {
            execute(schedule.before(read), &mut job);
            execute(read.step(), &mut job);
            if let Some(watermark) = schedule.after(read, &job) {
                execute(watermark, &mut job);
            }
        }
        if chunks.peek().is_none() {
            schedule.end(&job).into_iter().for_each(|step| execute(step, &mut job));
        }
        if let Some(error) = result.error {
            return Err(Skipped::FailsInOtherOrder { error: UserText(error) });
        }
        segments.push(segment);
        results.push(result);
    }
    Ok((segments, results))
}

/// Returns the names of the bolts before a sink, or else those of its spouts.
fn code_before<'a>(topology: &'a Topology, sink: &Component) -> Vec<&'a str> {
    let mut upstream = vec![sink.id];
    for component in topology.in_order().rev() {
        if upstream.contains(&component.id) {
            upstream.extend(component.inputs.iter().map(|input| input.from));
        }
    }
    let before = Vec::from_iter(topology.in_order().filter(|other| upstream.contains(&other.id)));
    let is_bolt = |bolt: &Component| matches!(bolt.kind, ComponentKind::Bolt(_));
    let has_bolts = before.iter().any(|bolt| is_bolt(bolt));
    let own = before.into_iter().filter(|other| other.id != sink.id && is_bolt(other) == has_bolts);
    own.map(|component| component.name.as_str()).collect()
}
