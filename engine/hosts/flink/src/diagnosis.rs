//! The checker for Flink jobs in a JVM: decides whether faults changed the output, and why.
//!
//! The `results` of a run are compared with those of a fault-free `reference` run. If they differ,
//! a `replay` separates bugs from legitimate nondeterminism (record order, clock, random numbers),
//! and `causes` names the likely root cause.
//!
//! Does not verify: a bug that also occurs without faults; the contents of files in a format
//! without a reader; effects outside the run folder.
//!
//! The replay is a *shadow run*: it repeats the run's calls, but its operators keep their objects
//! instead of being restored. An operator *diverges* if its output differs from its shadow's for
//! the same input. An *influence* is a source of nondeterminism that an operator has used. The
//! *volatile parts* of a row are its fields that depend on the clock or on random numbers.

use stormglass_jvm::row_parts::Parts;
use stormglass_runner::difference::AnomalyCounts;

use crate::cluster::ClusterHost;
use crate::graph::{ChainedOperator, JobGraph, JobSinkKind};
use crate::protocol::{HostFailure, HostFailureKind, Influence, WrittenFile};

mod causes;
mod endless;
mod reference;
mod replay;
mod results;
mod sinks;
mod steps;
mod tables;
mod upgrade;

use causes::Evidence;
pub use endless::ReleasedRows;
use reference::Reference;
use replay::{OperatorAt, Replay};
use results::{Bag, Results, last_by_key, lines_of, published_lines, stages_files};
pub use sinks::failing_transactions;
pub use upgrade::of_upgrade;

const FAULT_FREE_RUN: &str = "the run without faults";

/// One finding about the results of a run. No findings means that they equal the fault-free
/// results.
#[derive(Clone, Debug)]
pub enum Diagnosis {
    /// A sink's output differs for a legitimate reason.
    Remark {
        sink: String,
        text: String,
    },
    /// These fields of a sink's rows depend on the clock or on random numbers, and are not
    /// compared.
    Volatile {
        sink: String,
        parts: Parts,
    },
    /// A sink's rows differ for a legitimate reason, and each upstream operator matches its shadow
    /// operator.
    Continues {
        sink: String,
        counts: AnomalyCounts,
        cause: String,
        /// Whether the cause is state that has expired in an outage of this run.
        has_expired: bool,
    },
    /// The same, but the difference leaves nothing unchecked. `text` says why.
    Reordered {
        sink: String,
        counts: AnomalyCounts,
        text: String,
    },
    /// A sink's table differs, and no replay can say how it should be. Its size is right.
    OnlyCounted {
        sink: String,
        counts: AnomalyCounts,
    },
    /// State expires in an outage, and that changes a sink's rows or fails the job.
    Expires {
        sink: String,
        effect: String,
    },
    /// The sink's output cannot be read back, so only its input is checked.
    Unread {
        sink: String,
        reason: String,
    },
    /// Rows are emitted only because the sample input ends.
    Released(ReleasedRows),
    /// Rows are held back by a source that emits records but no watermark.
    NoWatermarks {
        chain: usize,
        rows: ReleasedRows,
    },
    /// Rows are held back by source tasks that have no partition.
    SpareTasks {
        chain: usize,
        rows: ReleasedRows,
    },
    /// A chain drops late records in the run without faults.
    Late {
        chain: usize,
        rows: u64,
    },
    /// A sink's files or table have wrong rows. `root_cause` is reported unless the delivery
    /// guarantee or an allowance accepts them.
    Anomalies {
        sink: String,
        counts: AnomalyCounts,
        has_committer: bool,
        root_cause: RootCause,
    },
    Bug(RootCause),
    /// Why a difference could not be classified as legitimate or as a bug.
    Undecided(String),
}

#[derive(Clone, Debug)]
pub struct RootCause {
    pub chain: String,
    pub operator: String,
    pub cause: String,
    pub effect: String,
    /// Wrong rows or lines, each with its number of extra (positive) or missing (negative) copies.
    pub rows: Vec<(String, i64)>,
    /// The last steps of the operator up to its first wrong output, if it has one.
    pub steps: Vec<String>,
}

impl JobGraph {
    fn operator(&self, at: OperatorAt) -> &ChainedOperator {
        &self.chains[at.chain].operators[at.index]
    }

    /// Returns all operators in topological order.
    fn operators(&self) -> impl Iterator<Item = OperatorAt> {
        let sizes = self.chains.iter().map(|chain| chain.operators.len()).enumerate();
        sizes.flat_map(|(chain, size)| (0..size).map(move |index| OperatorAt { chain, index }))
    }

    /// Whether records of `from` can reach `to`. Any operator of a chain may feed the next chain.
    fn reaches(&self, from: OperatorAt, to: OperatorAt) -> bool {
        from == to
            || match self.operator(to).fed_by {
                Some(index) => self.reaches(from, OperatorAt { index, ..to }),
                None => self.chains[to.chain].inputs.iter().any(|&chain| {
                    chain == from.chain || self.reaches(from, OperatorAt { chain, index: 0 })
                }),
            }
    }

    fn root_cause(&self, at: OperatorAt, cause: String, effect: String) -> RootCause {
        let (chain, operator) =
            (self.chains[at.chain].name.clone(), self.operator(at).label.clone());
        RootCause { chain, operator, cause, effect, rows: Vec::new(), steps: Vec::new() }
    }
}

/// Returns the first key type without a stable hash code. A single JVM cannot show the effect.
pub fn unstable_key(host: &ClusterHost) -> Option<RootCause> {
    let graph = &host.session.job().graph;
    graph.operators().find_map(|at| {
        let cause = graph.operator(at).unstable_key.clone()?;
        let effect = "In another process such a key goes to another task, or misses its state";
        Some(graph.root_cause(at, cause, effect.into()))
    })
}

/// Returns the root cause of the last exception, if a restore or an outage has caused it.
pub fn of_exception(host: &ClusterHost) -> Option<RootCause> {
    let (session, graph) = (&host.session, &host.session.job().graph);
    let task = session.exchanges.iter().rfind(|exchange| exchange.answer.is_err())?.call.task;
    let (chain, surviving) =
        (session.deployment(task).chain, session.surviving([task].into_iter()));
    let evidence = Evidence::collect(session, &surviving).ok()?;
    let exception = evidence.actual.exceptions.get(&chain)?;
    let is_thrower =
        |operator: &ChainedOperator| exception.operator.as_ref() == Some(&operator.label);
    let at = OperatorAt {
        chain,
        index: graph.chains[chain].operators.iter().position(is_thrower).unwrap_or(0),
    };
    let effect = format!("It fails after each restart: {}", exception.message);
    // The chain also fails without restores, so only expired state can be the cause.
    if evidence.shadow.exceptions.contains_key(&chain) {
        let cause = evidence.expiry_in_outage(at)? + "; let the operator expect empty state";
        // No outage is to blame for a job that fails without faults.
        return Reference::get(host).is_ok().then(|| graph.root_cause(at, cause, effect));
    }
    if let Some(cause) = evidence.caused_by_failed_call(at) {
        return Some(graph.root_cause(at, cause, effect));
    }
    // Nondeterminism does not excuse an operator that cannot start.
    let has_started = session.exchanges[task as usize].answer.is_ok();
    if has_started && evidence.legal_influence(at).is_some() {
        return None;
    }
    let cause = match replay::rescaled_to(session, chain).filter(|_| !has_started) {
        Some(tasks) => format!("it cannot restore its savepoint with parallelism {tasks}"),
        None if has_started
            && graph
                .sinks
                .iter()
                .any(|sink| sink.is_real() && exception.connector.as_ref() == Some(&sink.name)) =>
        {
            "it fails on a row that is written again after a restore; use an upsert".into()
        }
        None => evidence.likely_cause(at).ok()?,
    };
    Some(graph.root_cause(at, cause, effect))
}

/// Checks the results of a run that has read all of its input.
pub fn of_results(host: &ClusterHost) -> Vec<Diagnosis> {
    compare(host).unwrap_or_else(|failure| {
        vec![Diagnosis::Undecided(match failure.kind {
            HostFailureKind::Exception => format!("the job fails without faults: {failure}"),
            _ => failure.to_string(),
        })]
    })
}

/// Compares each sink with the reference run, and replays the run to explain any difference.
fn compare(host: &ClusterHost) -> Result<Vec<Diagnosis>, HostFailure> {
    let (session, surviving) = (&host.session, host.surviving());
    let (graph, found) = (&session.job().graph, &Results::new(session, &surviving)?);
    let reference = &*Reference::get(host)?;
    let sinks = Vec::from_iter((0..graph.sinks.len()).map(|sink| SinkComparison {
        host,
        graph,
        sink,
        found,
        reference,
    }));
    let mut findings = Vec::from_iter(sinks.iter().filter_map(SinkComparison::unread_output));
    findings.extend(reference.event_time.iter().cloned());
    let operator_tables = found.files.iter().filter(|file| file.is_table && file.sink.is_none());
    findings.extend(operator_tables.map(|table| Diagnosis::Unread {
        sink: table.path.clone(),
        reason: "this table is written by an operator, not by a sink".into(),
    }));
    let absorbed = "its input differs from the fault-free run, but its table is the same";
    let absorbing = sinks.iter().filter(|sink| sink.absorbs_other_rows());
    findings.extend(absorbing.map(|sink| sink.remark(absorbed.into())));
    if sinks.iter().all(SinkComparison::is_same) {
        return Ok(findings);
    }
    if session.jobs.len() > 2 {
        let why = "the rows differ from those without faults; the cause cannot be traced across \
                   several savepoints";
        findings.push(Diagnosis::Undecided(why.into()));
        return Ok(findings);
    }
    let evidence = Evidence::collect(session, &surviving)?;
    if let Some(failure) = evidence.shadow.exceptions.values().next() {
        let why = "the rows differ, and a replay without restores fails";
        findings.push(Diagnosis::Undecided(format!("{why} at {failure}")));
        return Ok(findings);
    }
    for sink in sinks.iter().filter(|sink| !sink.is_same()) {
        let earlier_findings = findings.len();
        if !sink.has_same_rows() && !sink.absorbs_other_rows() {
            findings.extend(sink.check_parts(sink.volatile_parts(), &evidence)?);
        }
        if let Some(Diagnosis::Bug(_)) = findings.last() {
            break;
        }
        // Whatever explains the different rows also explains the different table.
        let is_cause = |found: &Diagnosis| matches!(found, Diagnosis::Continues { .. });
        let has_cause = findings[earlier_findings..].iter().any(is_cause);
        let output_findings = sink.check_output(session, &evidence)?;
        findings
            .extend(output_findings.into_iter().filter(|found| !(has_cause && is_cause(found))));
    }
    // Before blaming the job, make sure that the run repeats.
    if findings.iter().any(|found| matches!(found, Diagnosis::Bug(_) | Diagnosis::Anomalies { .. }))
    {
        session.verify()?;
    }
    Ok(findings)
}

/// Names an influence, to complete the phrase "depends on ...".
fn describe(influence: Option<Influence>) -> &'static str {
    match influence {
        Some(Influence::Clock) => "the clock",
        Some(Influence::Random) => "random numbers",
        Some(Influence::Subtask | Influence::ListState) => "the task that a record reaches",
        Some(Influence::Watermark) => "the watermark, which a restore resets",
        Some(Influence::AfterBarrier) => "the times of checkpoints",
        Some(Influence::AsyncCalls | Influence::MapOrder) | None => {
            "the order in which records, watermarks and barriers arrive"
        }
    }
}

/// Compares one sink's results in the run (`found`) with those in the reference run.
struct SinkComparison<'a> {
    host: &'a ClusterHost,
    graph: &'a JobGraph,
    sink: usize,
    found: &'a Results,
    reference: &'a Reference,
}

impl SinkComparison<'_> {
    fn name(&self) -> &str {
        let sink = &self.graph.sinks[self.sink];
        sink.table.map_or(&sink.name, |table| &self.graph.tables[table].name)
    }

    fn kind(&self) -> JobSinkKind {
        self.graph.sinks[self.sink].kind
    }

    fn operator(&self) -> OperatorAt {
        let sink = &self.graph.sinks[self.sink];
        OperatorAt { chain: sink.chain, index: sink.operator }
    }

    fn upstream(&self) -> impl Iterator<Item = OperatorAt> {
        self.graph.operators().filter(|at| self.graph.reaches(*at, self.operator()))
    }

    fn remark(&self, text: String) -> Diagnosis {
        Diagnosis::Remark { sink: self.name().into(), text }
    }

    /// Returns the sink's rows in the run and in the reference run, with the `left_out` fields
    /// masked.
    fn tables(&self, left_out: &Parts) -> [Bag; 2] {
        [self.found, &self.reference.results].map(|results| results.table(self.sink, left_out))
    }

    /// Returns the nondeterministic fields of the rows, such as timestamps and random ids.
    fn volatile_parts(&self) -> Parts {
        let (baseline, shifted) = (&self.reference.results, self.reference.shifted(self.host));
        shifted.map(|other| baseline.volatile_parts(other, self.sink)).unwrap_or_default()
    }

    /// Whether a consumer sees the same output as without faults. A table may absorb duplicates.
    fn is_same(&self) -> bool {
        self.has_same_files()
            && (self.has_same_rows() || self.has_table() && self.unread_output().is_none())
    }

    fn has_same_rows(&self) -> bool {
        let [found, expected] = self.tables(&Parts::new());
        found == expected
    }

    /// Whether the run without faults shows that the sink's commits publish all of its lines.
    fn stages_files(&self) -> bool {
        self.kind() == JobSinkKind::Committing
            && stages_files(&self.reference.results.files, self.sink)
    }

    /// Returns the lines that a consumer sees; `None` if a file is not text.
    fn lines(&self, files: &[WrittenFile]) -> Option<Bag> {
        match self.stages_files() {
            true => published_lines(files, self.sink),
            false => lines_of(files, self.sink),
        }
    }

    fn has_same_files(&self) -> bool {
        self.lines(&self.found.files) == self.lines(&self.reference.results.files)
    }

    /// Describes the first exception that occurred while reading the sink's tables and files back.
    fn failure_of_reader(&self, files: &[WrittenFile]) -> Option<String> {
        let mut sink_files = files.iter().filter(|file| file.sink == Some(self.sink));
        sink_files.find_map(|file| {
            Some(format!("reading {} fails with {}", file.path, file.failure.as_ref()?))
        })
    }

    /// Returns a finding if the sink runs its own code, but none of its output can be read back.
    fn unread_output(&self) -> Option<Diagnosis> {
        let is_real = self.graph.sinks[self.sink].is_real();
        let has_text = self.lines(&self.found.files).is_some_and(|lines| lines.size() > 0);
        let reason = match self.failure_of_reader(&self.found.files) {
            Some(failure) => failure,
            None if self.found.rows(self.sink).next().is_none() => "it received no rows".into(),
            None if self.has_table() => "its final table is empty".into(),
            None => "it writes no table and no file that can be read back".into(),
        };
        (is_real && !has_text).then(|| Diagnosis::Unread { sink: self.name().into(), reason })
    }

    /// Whether each key has the same number of rows and the same last row as without faults. Rows
    /// are grouped by the sink's key, or else by its chain's key.
    fn has_same_final_table(&self, actual: &Replay, baseline: &Replay) -> bool {
        let by_sink_key = [self.found, &self.reference.results]
            .map(|results| last_by_key(results.rows(self.sink).map(|row| (&row.key, &row.value))));
        let by_chain_key = [actual, baseline].map(|replay| {
            last_by_key(
                replay[self.operator()].outputs.iter().map(|output| (&output.key, &output.text)),
            )
        });
        let [found, expected] = if by_sink_key[0].is_some() { by_sink_key } else { by_chain_key };
        found.is_some() && found == expected
    }

    /// Explains a difference that disappears in traced replays, which iterate maps in a fixed
    /// order.
    fn untraced_cause(&self, replays: [&Replay; 2]) -> String {
        let iterating = self.upstream().filter(|at| {
            let traces = replays.iter().map(|replay| &replay[*at]);
            let mut uses = traces.flat_map(|trace| trace.uses.union(&trace.uses_at_start));
            uses.any(|influence| *influence == Influence::MapOrder)
        });
        let labels = Vec::from_iter(iterating.map(|at| self.graph.operator(at).label.as_str()));
        if labels.is_empty() {
            return "the rows differ for no known cause".into();
        }
        format!(
            "the output of {} depends on the order of a map state or a hash table, which Flink \
             leaves undefined; sort its entries",
            labels.join(" or ")
        )
    }

    /// Checks rows that differ, ignoring their `volatile` fields. Those fields can hide lost state,
    /// so they do count if the sink's input differs from that in the shadow run, which has the same
    /// clock and random numbers.
    fn check_parts(
        &self,
        volatile: Parts,
        evidence: &Evidence<'_>,
    ) -> Result<Vec<Diagnosis>, HostFailure> {
        let (sink, [found, expected]) = (self.operator(), self.tables(&volatile));
        if found != expected {
            return Ok(vec![self.check_rows([found, expected], FAULT_FREE_RUN, evidence)?]);
        }
        let sink_inputs = [&evidence.actual, &evidence.shadow].map(|replay| replay[sink].output());
        let mut findings = vec![Diagnosis::Volatile { sink: self.name().into(), parts: volatile }];
        for at in self.upstream().filter(|at| evidence.diverges(*at)) {
            let is_suspect = evidence.legal_influence(at).is_none();
            if is_suspect && at.chain == sink.chain && sink_inputs[0] != sink_inputs[1] {
                return Ok(vec![self.check_rows(
                    sink_inputs,
                    "this run without its restore",
                    evidence,
                )?]);
            }
            // The shadow of a downstream chain gets the run's own records, so it shows no
            // difference.
            let uses = &evidence.actual[at].uses;
            let is_origin = uses.contains(&Influence::Clock) || uses.contains(&Influence::Random);
            if is_suspect && at.chain != sink.chain && is_origin {
                return Ok(vec![self.check_rows(
                    self.tables(&Parts::new()),
                    FAULT_FREE_RUN,
                    evidence,
                )?]);
            }
            findings.push(self.remark(format!(
                "a restore changes the output of {}, but not any compared field",
                self.graph.operator(at).label
            )));
        }
        Ok(findings)
    }

    /// Whether the difference between an operator and its shadow can reach this sink. The shadow of
    /// a downstream chain cannot show that, because it gets the run's own records.
    fn is_reached_by(&self, at: OperatorAt, evidence: &Evidence<'_>) -> bool {
        let sink = self.operator();
        match at.chain == sink.chain {
            true => evidence.actual[sink].output() != evidence.shadow[sink].output(),
            false => !self.reference.absorbs(self.host, at, sink),
        }
    }

    /// Explains why the sink's rows differ from those of `other_run`: as a bug, as legitimate
    /// nondeterminism, or as undecided.
    fn check_rows(
        &self,
        [found, expected]: [Bag; 2],
        other_run: &str,
        evidence: &Evidence<'_>,
    ) -> Result<Diagnosis, HostFailure> {
        let counts = found.anomalies(&expected);
        let rows = found.examples(&expected);
        let effect = format!("Rows of {}, against {other_run}: {counts}", self.name());
        let diverging = Vec::from_iter(self.upstream().filter(|at| evidence.diverges(*at)));
        // An operator that diverges without a legitimate reason, in a way that reaches this sink,
        // has a bug.
        let is_guilty = |at: &&OperatorAt| {
            evidence.legal_influence(**at).is_none() && self.is_reached_by(**at, evidence)
        };
        if let Some(&at) = diverging.iter().find(is_guilty) {
            let root_cause = self.graph.root_cause(at, evidence.likely_cause(at)?, effect);
            return Ok(Diagnosis::Bug(RootCause { steps: evidence.steps(at), rows, ..root_cause }));
        }
        // It is also a bug if a restore advances a watermark, and more records are late as a
        // result.
        let with_watermarks = evidence.with_kept_watermarks();
        let is_ahead = |at: &OperatorAt| {
            with_watermarks
                .as_ref()
                .is_some_and(|shadow| evidence.actual.is_ahead(shadow, at.chain))
        };
        if let Some(at) = self.upstream().find(is_ahead)
            && evidence.actual.late > self.reference.traced()?.late
        {
            let cause = "a restore moves the watermark of its chain ahead, so that records become \
                         late; check what the generator emits before its first record";
            let root_cause = self.graph.root_cause(at, cause.into(), effect);
            return Ok(Diagnosis::Bug(RootCause { rows, ..root_cause }));
        }
        // No bug is proven. Find the first operator whose output differs from the reference run,
        // and the influence that explains it.
        let example = rows.last().map(|(row, _)| format!(" (e.g. {row:.120})"));
        let effect = effect + &example.unwrap_or_default();
        let (actual, baseline) = (&evidence.actual, self.reference.traced()?);
        let Some(first_differing) =
            self.upstream().find(|at| actual[*at].output() != baseline[*at].output())
        else {
            return Ok(Diagnosis::Undecided(format!(
                "{}. {effect}",
                self.untraced_cause([actual, baseline])
            )));
        };
        // Ingestion time comes from the clock of an earlier operator.
        let before = self.upstream().filter(|at| self.graph.reaches(*at, first_differing));
        let clock = before.flat_map(|at| actual[at].uses.get(&Influence::Clock)).next();
        let uses = &actual[first_differing].uses;
        let influence =
            describe(uses.get(&Influence::Watermark).or(uses.first()).or(clock).copied());
        let expiry = evidence.expiry_in_outage(first_differing);
        let has_expired = expiry.is_some();
        let cause = expiry.unwrap_or_else(|| {
            format!(
                "the output of {} depends on {influence}",
                self.graph.operator(first_differing).label
            )
        });
        let is_reordered = |at: &_| evidence.legal_influence(*at) == Some(Influence::MapOrder);
        Ok(if !diverging.is_empty() && diverging.iter().all(is_reordered) {
            Diagnosis::Undecided(format!("{}. {effect}", self.untraced_cause([actual, baseline])))
        } else if !diverging.is_empty() {
            let operator = &self.graph.operator(diverging[0]).label;
            Diagnosis::Undecided(format!(
                "{cause}; a restore also changes the output of {operator}, which may lose \
                 state. {effect}"
            ))
        } else if self.has_same_final_table(actual, baseline) {
            let text = format!(
                "only the last row of each key matches the fault-free run, because {cause}"
            );
            Diagnosis::Reordered { sink: self.name().into(), counts, text }
        } else if with_watermarks.is_some_and(|outcomes| {
            outcomes[first_differing].output() == baseline[first_differing].output()
        }) {
            Diagnosis::Undecided(format!(
                "the output of {} changes because the watermark is Long.MIN_VALUE after a restore: \
                 no record is late, and a timer that is set from it fires at once. {effect}",
                self.graph.operator(first_differing).label
            ))
        } else {
            Diagnosis::Continues { sink: self.name().into(), counts, cause, has_expired }
        })
    }

    /// Counts the missing and the duplicated lines. The expected lines are the sink's input rows if
    /// it writes them verbatim, and otherwise the lines of the shadow run or the reference run.
    fn check_files(&self, files: &[WrittenFile], evidence: &Evidence<'_>) -> Vec<Diagnosis> {
        let baseline_files = &self.reference.results.files;
        let failure =
            self.failure_of_reader(files).or_else(|| self.failure_of_reader(baseline_files));
        let undecided = Diagnosis::Undecided(format!(
            "the files of {} differ from those without faults, {}",
            self.name(),
            failure.map_or("for no known cause".into(), |failure| format!("and {failure}"))
        ));
        let (found, baseline) = match (self.lines(files), self.lines(baseline_files)) {
            (found, baseline) if found == baseline => return Vec::new(),
            (Some(found), Some(baseline)) if self.has_table() => {
                return self.check_table([found, baseline], evidence);
            }
            (Some(found), Some(baseline)) => (found, baseline),
            _ => return vec![undecided],
        };
        let baseline_rows =
            Bag::from_iter(self.reference.results.rows(self.sink).map(|row| &row.value));
        let received_rows = Bag::from_iter(self.found.rows(self.sink).map(|row| &row.value));
        let (is_verbatim, has_line_per_row) =
            (baseline == baseline_rows, baseline.size() == baseline_rows.size());
        let counts = found.anomalies(&baseline);
        let expected_lines = match self.lines_of_shadow(evidence) {
            _ if is_verbatim => received_rows,
            Some(shadow) => shadow,
            None if !has_line_per_row => return vec![undecided],
            None if self.has_same_rows() => baseline,
            // The expected lines are unknown, so all are unexpected, and only their number is
            // checked.
            None => received_rows,
        };
        if found == expected_lines {
            let text = "its files depend on order or time, but no restore changed them".into();
            return vec![Diagnosis::Reordered { sink: self.name().into(), counts, text }];
        }
        let rows = found.compare(&expected_lines);
        let (lacking, unexpected) = (rows.missing.len() as u64, rows.unexpected.len() as u64);
        // Other lines, such as headers or batches, depend on the number of files and checkpoints.
        if !has_line_per_row && (lacking == 0 || unexpected > 0) {
            return vec![undecided];
        }
        // An unexpected line may be a missing one with a changed field, such as the time of
        // writing.
        let reworded = if is_verbatim { 0 } else { lacking.min(unexpected) };
        let (missing, repeated) = (lacking - reworded, rows.surplus().count() as u64 - reworded);
        let mut findings = Vec::from_iter((reworded > 0).then_some(undecided));
        if missing + repeated > 0 {
            let counts = AnomalyCounts {
                expected: expected_lines.size() as u64,
                missing,
                changed: 0,
                repeated,
            };
            let cause = self.cause_of_anomalies(missing > 0).into();
            let root_cause = self.wrong_output(cause, counts, [&found, &expected_lines]);
            findings.push(self.anomalies(counts, root_cause));
        }
        findings
    }

    /// Reports a sink whose table or files hold `found` instead of the `expected` rows.
    fn wrong_output(
        &self,
        cause: String,
        counts: AnomalyCounts,
        [found, expected]: [&Bag; 2],
    ) -> RootCause {
        let output = match self.has_table() {
            true if self.has_stub() => "Its requests",
            true => "Its table",
            false => "Its files",
        };
        let effect = format!("{output}: {counts}");
        let rows = found.examples(expected);
        RootCause { rows, ..self.graph.root_cause(self.operator(), cause, effect) }
    }

    fn anomalies(&self, counts: AnomalyCounts, root_cause: RootCause) -> Diagnosis {
        let has_committer = self.kind() == JobSinkKind::Committing;
        Diagnosis::Anomalies { sink: self.name().into(), counts, has_committer, root_cause }
    }

    /// Returns the sink's lines in the shadow run. `None` if they are not comparable, because an
    /// upstream operator diverges or the sink may differ legitimately.
    fn lines_of_shadow(&self, evidence: &Evidence<'_>) -> Option<Bag> {
        let has_shadow = self.upstream().all(|at| !evidence.diverges(at))
            && evidence.legal_influence(self.operator()).is_none();
        self.lines(evidence.shadow.files.as_deref().filter(|_| has_shadow)?)
    }

    fn cause_of_anomalies(&self, has_lost_lines: bool) -> &'static str {
        if has_lost_lines {
            "a restore loses rows that it has received; at a checkpoint, flush them or keep them \
             in state"
        } else if self.kind() != JobSinkKind::Committing {
            "a restore repeats rows that it has written; write each once, when its checkpoint is \
             complete, and none in `close`"
        } else if self.stages_files() {
            "its commit cannot be repeated, but Flink commits again after a restore; make it \
             idempotent"
        } else {
            "it writes lines outside of its commit, so a restore repeats them; write them to a \
             staging file that the commit renames"
        }
    }
}
