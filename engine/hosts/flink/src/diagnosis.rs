//! Judges the operators of a job.
//!
//! The `results` of a run are compared with those of a `reference` without faults. If they differ,
//! a `replay` tells a mistake from the effects of order, clock and chance, and `causes` names it.
//!
//! Does not verify: a mistake that is the same without faults; the contents of files without a
//! reader; effects outside of the run's folder.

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

const CALM_RUN: &str = "the run without faults";

/// One fact about the results of a run. Without any, they are those without faults.
#[derive(Clone, Debug)]
pub enum Diagnosis {
    /// A sink differs for a legal cause.
    Remark {
        sink: String,
        text: String,
    },
    /// These parts of the rows of a sink follow the clock or chance, and are not compared.
    Volatile {
        sink: String,
        parts: Parts,
    },
    /// The rows of a sink differ for a legal cause, and each operator before it equals its twin.
    Continues {
        sink: String,
        cause: String,
    },
    /// Only the input of this sink is judged.
    Unread {
        sink: String,
        reason: String,
    },
    Released(ReleasedRows),
    /// Rows wait for a source that emits records, but no watermark.
    NoWatermarks {
        chain: usize,
        rows: ReleasedRows,
    },
    /// Rows wait for the tasks of a source that have no partition.
    SpareTasks {
        chain: usize,
        rows: ReleasedRows,
    },
    /// A chain drops late records in the run without faults.
    Late {
        chain: usize,
        rows: u64,
    },
    /// The files or the table of a sink have wrong rows. `mistake` is the report, unless the
    /// guarantee or an allowance accepts them.
    Damage {
        sink: String,
        counts: AnomalyCounts,
        has_committer: bool,
        mistake: Mistake,
    },
    Mistake(Mistake),
    /// The reason why a difference is neither legal nor a mistake.
    Undecided(String),
}

#[derive(Clone, Debug)]
pub struct Mistake {
    pub chain: String,
    pub operator: String,
    pub cause: String,
    pub effect: String,
    /// Wrong rows or lines, with their surplus (above 0) or missing copies.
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

    fn mistake(&self, at: OperatorAt, cause: String, effect: String) -> Mistake {
        let (chain, operator) =
            (self.chains[at.chain].name.clone(), self.operator(at).label.clone());
        Mistake { chain, operator, cause, effect, rows: Vec::new(), steps: Vec::new() }
    }
}

/// Returns the first key whose type has no stable hash. One JVM cannot show the effect.
pub fn unstable_key(host: &ClusterHost) -> Option<Mistake> {
    let graph = &host.session.job().graph;
    graph.operators().find_map(|at| {
        let cause = graph.operator(at).unstable_key.clone()?;
        let effect = "In another process such a key goes to another task, or misses its state";
        Some(graph.mistake(at, cause, effect.into()))
    })
}

/// Returns the mistake behind the last exception, if a restore or an outage has caused it.
pub fn of_exception(host: &ClusterHost) -> Option<Mistake> {
    let (session, graph) = (&host.session, &host.session.job().graph);
    let task = session.turns.iter().rfind(|turn| turn.answer.is_err())?.call.task;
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
    if evidence.twin.exceptions.contains_key(&chain) {
        let cause = evidence.expiry_in_outage(at)? + "; let the operator expect empty state";
        // No outage is to blame for a job that fails without faults.
        return Reference::get(host).is_ok().then(|| graph.mistake(at, cause, effect));
    }
    // No influence excuses an operator that cannot start.
    let has_started = session.turns[task as usize].answer.is_ok();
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
            "it cannot write a row again that a restore repeats; use an upsert".into()
        }
        None => evidence.mistake(at).ok()?,
    };
    Some(graph.mistake(at, cause, effect))
}

/// Judges the results of a run that has read all of its input.
pub fn of_results(host: &ClusterHost) -> Vec<Diagnosis> {
    compare(host).unwrap_or_else(|failure| {
        vec![Diagnosis::Undecided(match failure.kind {
            HostFailureKind::Exception => format!("the job fails without faults: {failure}"),
            _ => failure.to_string(),
        })]
    })
}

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
    let mut all = Vec::from_iter(sinks.iter().filter_map(SinkComparison::unread_output));
    all.extend(reference.event_time.iter().cloned());
    let of_operators = found.files.iter().filter(|file| file.is_table && file.sink.is_none());
    all.extend(of_operators.map(|table| Diagnosis::Unread {
        sink: table.path.clone(),
        reason: "an operator that is no sink writes this table".into(),
    }));
    let absorbed = "it takes other rows than without faults, but its table is the same";
    let absorbing = sinks.iter().filter(|sink| sink.absorbs_other_rows());
    all.extend(absorbing.map(|sink| sink.remark(absorbed.into())));
    if sinks.iter().all(SinkComparison::is_same) {
        return Ok(all);
    }
    if session.jobs.len() > 2 {
        let why = "the rows differ from those without faults; the cause is searched only \
                   across one savepoint";
        all.push(Diagnosis::Undecided(why.into()));
        return Ok(all);
    }
    let evidence = Evidence::collect(session, &surviving)?;
    if let Some(failure) = evidence.twin.exceptions.values().next() {
        let why = "the rows differ, and the same records and outages without a restore fail";
        all.push(Diagnosis::Undecided(format!("{why} at {failure}")));
        return Ok(all);
    }
    for sink in sinks.iter().filter(|sink| !sink.is_same()) {
        let known = all.len();
        if !sink.has_same_rows() && !sink.absorbs_other_rows() {
            all.extend(sink.judge_parts(sink.volatile_parts(), &evidence)?);
        }
        if let Some(Diagnosis::Mistake(_)) = all.last() {
            break;
        }
        // The cause of other rows is also that of another table.
        let is_cause = |found: &Diagnosis| matches!(found, Diagnosis::Continues { .. });
        let has_cause = all[known..].iter().any(is_cause);
        let of_output = sink.judge_output(session, &evidence)?;
        all.extend(of_output.into_iter().filter(|found| !(has_cause && is_cause(found))));
    }
    if all.iter().any(|found| matches!(found, Diagnosis::Mistake(_) | Diagnosis::Damage { .. })) {
        session.verify()?;
    }
    Ok(all)
}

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
        sink.table.map_or(&sink.name, |at| &self.graph.tables[at].name)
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

    /// Returns the rows of the run, and those without faults.
    fn tables(&self, left_out: &Parts) -> [Bag; 2] {
        [self.found, &self.reference.results].map(|results| results.table(self.sink, left_out))
    }

    /// Returns the parts of its rows that follow the clock or chance.
    fn volatile_parts(&self) -> Parts {
        let (calm, shifted) = (&self.reference.results, self.reference.shifted(self.host));
        shifted.map(|other| calm.volatile_parts(other, self.sink)).unwrap_or_default()
    }

    /// Whether a reader gets the same as without faults. A table may absorb repeated rows.
    fn is_same(&self) -> bool {
        self.has_same_files()
            && (self.has_same_rows() || self.has_table() && self.unread_output().is_none())
    }

    fn has_same_rows(&self) -> bool {
        let [found, right] = self.tables(&Parts::new());
        found == right
    }

    /// Whether the run without faults shows that the sink's commits publish all of its lines.
    fn stages_files(&self) -> bool {
        self.kind() == JobSinkKind::Committing
            && stages_files(&self.reference.results.files, self.sink)
    }

    /// Returns the lines that a reader gets; `None` if a file is no text.
    fn lines(&self, files: &[WrittenFile]) -> Option<Bag> {
        match self.stages_files() {
            true => published_lines(files, self.sink),
            false => lines_of(files, self.sink),
        }
    }

    fn has_same_files(&self) -> bool {
        self.lines(&self.found.files) == self.lines(&self.reference.results.files)
    }

    /// Describes the first exception of a reader of its tables and files.
    fn failure_of_reader(&self, files: &[WrittenFile]) -> Option<String> {
        let mut own = files.iter().filter(|file| file.sink == Some(self.sink));
        own.find_map(|file| {
            Some(format!("the reader of {} fails with {}", file.path, file.failure.as_ref()?))
        })
    }

    fn unread_output(&self) -> Option<Diagnosis> {
        let is_real = self.graph.sinks[self.sink].is_real();
        let has_text = self.lines(&self.found.files).is_some_and(|lines| lines.size() > 0);
        let reason = match self.failure_of_reader(&self.found.files) {
            Some(failure) => failure,
            None if self.found.rows(self.sink).next().is_none() => "it has got no row".into(),
            None if self.has_table() => "its table ends without a row".into(),
            None => "it writes no table and no file that can be read back".into(),
        };
        (is_real && !has_text).then(|| Diagnosis::Unread { sink: self.name().into(), reason })
    }

    /// Whether each key has as many rows as without faults, and the same last one. The key is the
    /// sink's, or else that of its chain.
    fn has_same_final_table(&self, actual: &Replay, calm: &Replay) -> bool {
        let by_sink_key = [self.found, &self.reference.results]
            .map(|results| last_by_key(results.rows(self.sink).map(|row| (&row.key, &row.value))));
        let by_chain_key = [actual, calm].map(|replay| {
            last_by_key(
                replay[self.operator()].outputs.iter().map(|output| (&output.key, &output.text)),
            )
        });
        let [found, expected] = if by_sink_key[0].is_some() { by_sink_key } else { by_chain_key };
        found.is_some() && found == expected
    }

    /// Names the cause of a difference that traced replays lack: they fix the order of maps.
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
             leaves open; sort its entries",
            labels.join(" or ")
        )
    }

    /// Judges rows that differ, without their `volatile` parts. Those can hide lost state. So they
    /// count if the sink gets other rows than its twin, which has the same clock and chance.
    fn judge_parts(
        &self,
        volatile: Parts,
        evidence: &Evidence<'_>,
    ) -> Result<Vec<Diagnosis>, HostFailure> {
        let (sink, [found, right]) = (self.operator(), self.tables(&volatile));
        if found != right {
            return Ok(vec![self.judge_rows([found, right], CALM_RUN, evidence)?]);
        }
        let taken = [&evidence.actual, &evidence.twin].map(|replay| replay[sink].output());
        let mut all = vec![Diagnosis::Volatile { sink: self.name().into(), parts: volatile }];
        for at in self.upstream().filter(|at| evidence.diverges(*at)) {
            let is_suspect = evidence.legal_influence(at).is_none();
            if is_suspect && at.chain == sink.chain && taken[0] != taken[1] {
                return Ok(vec![self.judge_rows(
                    taken,
                    "this run without its restore",
                    evidence,
                )?]);
            }
            // The twin of a later chain gets the same records as the run, and shows nothing.
            let uses = &evidence.actual[at].uses;
            let is_origin = uses.contains(&Influence::Clock) || uses.contains(&Influence::Random);
            if is_suspect && at.chain != sink.chain && is_origin {
                return Ok(vec![self.judge_rows(
                    self.tables(&Parts::new()),
                    CALM_RUN,
                    evidence,
                )?]);
            }
            all.push(self.remark(format!(
                "a restore changes the output of {}, but no part of a row that is compared",
                self.graph.operator(at).label
            )));
        }
        Ok(all)
    }

    /// Whether the difference between an operator and its twin can reach this sink. The twin of a
    /// later chain cannot tell, because it gets the records of the run.
    fn is_reached_by(&self, at: OperatorAt, evidence: &Evidence<'_>) -> bool {
        let sink = self.operator();
        match at.chain == sink.chain {
            true => evidence.actual[sink].output() != evidence.twin[sink].output(),
            false => !self.reference.absorbs(self.host, at, sink),
        }
    }

    fn judge_rows(
        &self,
        [found, right]: [Bag; 2],
        other_run: &str,
        evidence: &Evidence<'_>,
    ) -> Result<Diagnosis, HostFailure> {
        let (difference, rows) = found.difference_from(&right);
        let effect = format!("Rows of {}, against {other_run}: {difference}", self.name());
        let diverging = Vec::from_iter(self.upstream().filter(|at| evidence.diverges(*at)));
        let is_guilty = |at: &&OperatorAt| {
            evidence.legal_influence(**at).is_none() && self.is_reached_by(**at, evidence)
        };
        if let Some(&at) = diverging.iter().find(is_guilty) {
            let mistake = self.graph.mistake(at, evidence.mistake(at)?, effect);
            return Ok(Diagnosis::Mistake(Mistake { steps: evidence.steps(at), rows, ..mistake }));
        }
        let with_watermarks = evidence.with_kept_watermarks();
        let is_ahead = |at: &OperatorAt| {
            with_watermarks.as_ref().is_some_and(|twin| evidence.actual.is_ahead(twin, at.chain))
        };
        if let Some(at) = self.upstream().find(is_ahead)
            && evidence.actual.late > self.reference.traced()?.late
        {
            let cause = "a restore moves the watermark of its chain ahead, so that records become \
                         late; check what the generator emits before its first record";
            let mistake = self.graph.mistake(at, cause.into(), effect);
            return Ok(Diagnosis::Mistake(Mistake { rows, ..mistake }));
        }
        let example = rows.last().map(|(row, _)| format!(" (e.g. {row:.120})"));
        let effect = effect + &example.unwrap_or_default();
        let (actual, calm) = (&evidence.actual, self.reference.traced()?);
        let Some(first) = self.upstream().find(|at| actual[*at].output() != calm[*at].output())
        else {
            return Ok(Diagnosis::Undecided(format!(
                "{}. {effect}",
                self.untraced_cause([actual, calm])
            )));
        };
        // Ingestion time comes from the clock of an earlier operator.
        let before = self.upstream().filter(|at| self.graph.reaches(*at, first));
        let clock = before.flat_map(|at| actual[at].uses.get(&Influence::Clock)).next();
        let uses = &actual[first].uses;
        let influence =
            describe(uses.get(&Influence::Watermark).or(uses.first()).or(clock).copied());
        let cause = evidence.expiry_in_outage(first).unwrap_or_else(|| {
            format!("the output of {} depends on {influence}", self.graph.operator(first).label)
        });
        let is_reordered = |at: &_| evidence.legal_influence(*at) == Some(Influence::MapOrder);
        Ok(if !diverging.is_empty() && diverging.iter().all(is_reordered) {
            Diagnosis::Undecided(format!("{}. {effect}", self.untraced_cause([actual, calm])))
        } else if !diverging.is_empty() {
            let operator = &self.graph.operator(diverging[0]).label;
            Diagnosis::Undecided(format!(
                "{cause}; a restore also changes the output of {operator}, which may lose \
                 state. {effect}"
            ))
        } else if self.has_same_final_table(actual, calm) {
            let text =
                format!("only the last row of each key is as without faults, because {cause}");
            self.remark(text)
        } else if with_watermarks.is_some_and(|it| it[first].output() == calm[first].output()) {
            Diagnosis::Undecided(format!(
                "the output of {} changes because the watermark is Long.MIN_VALUE after a restore: \
                 no record is late, and a timer that is set from it fires at once. {effect}",
                self.graph.operator(first).label
            ))
        } else {
            Diagnosis::Continues { sink: self.name().into(), cause }
        })
    }

    /// Counts the missing and the repeated lines apart. The right lines are the rows that the sink
    /// has taken, if it writes them as they are; else those of its twin, or of the reference.
    fn judge_files(&self, files: &[WrittenFile], evidence: &Evidence<'_>) -> Vec<Diagnosis> {
        let calm_files = &self.reference.results.files;
        let failure = self.failure_of_reader(files).or_else(|| self.failure_of_reader(calm_files));
        let undecided = Diagnosis::Undecided(format!(
            "the files of {} differ from those without faults, {}",
            self.name(),
            failure.map_or("for no known cause".into(), |failure| format!("and {failure}"))
        ));
        let (found, calm) = match (self.lines(files), self.lines(calm_files)) {
            (found, calm) if found == calm => return Vec::new(),
            (Some(found), Some(calm)) if self.has_table() => {
                return self.judge_table([found, calm], evidence);
            }
            (Some(found), Some(calm)) => (found, calm),
            _ => return vec![undecided],
        };
        let calm_rows =
            Bag::from_iter(self.reference.results.rows(self.sink).map(|row| &row.value));
        let taken = Bag::from_iter(self.found.rows(self.sink).map(|row| &row.value));
        let (is_verbatim, has_line_per_row) = (calm == calm_rows, calm.size() == calm_rows.size());
        let right = match self.lines_of_twin(evidence) {
            _ if is_verbatim => taken,
            Some(twin) => twin,
            None if !has_line_per_row => return vec![undecided],
            None if self.has_same_rows() => calm,
            // No line is known, so each is foreign, and only their number tells.
            None => taken,
        };
        if found == right {
            let text = "its files depend on order or time, and equal those without a restore";
            return vec![self.remark(text.into())];
        }
        let rows = found.compare(&right);
        let (lacking, foreign) = (rows.missing.len() as u64, rows.unexpected.len() as u64);
        // Other lines, such as headers or batches, depend on the number of files and checkpoints.
        if !has_line_per_row && (lacking == 0 || foreign > 0) {
            return vec![undecided];
        }
        // A foreign line can be a lacking one in another form, as with the time of writing.
        let reworded = if is_verbatim { 0 } else { lacking.min(foreign) };
        let (missing, repeated) = (lacking - reworded, rows.surplus().count() as u64 - reworded);
        let mut all = Vec::from_iter((reworded > 0).then_some(undecided));
        if missing + repeated > 0 {
            let counts =
                AnomalyCounts { expected: right.size() as u64, missing, changed: 0, repeated };
            let cause = self.cause_of_damage(missing > 0).into();
            all.push(self.damage(counts, self.wrong_output(cause, &found, &right)));
        }
        all
    }

    /// Returns the report on a sink whose table or files have other rows than the `right` ones.
    fn wrong_output(&self, cause: String, found: &Bag, right: &Bag) -> Mistake {
        let output = if self.has_table() { "Rows in its table" } else { "Lines in its files" };
        let (difference, rows) = found.difference_from(right);
        let effect = format!("{output}: {difference}");
        Mistake { rows, ..self.graph.mistake(self.operator(), cause, effect) }
    }

    fn damage(&self, counts: AnomalyCounts, mistake: Mistake) -> Diagnosis {
        let has_committer = self.kind() == JobSinkKind::Committing;
        Diagnosis::Damage { sink: self.name().into(), counts, has_committer, mistake }
    }

    fn lines_of_twin(&self, evidence: &Evidence<'_>) -> Option<Bag> {
        let has_twin = self.upstream().all(|at| !evidence.diverges(at))
            && evidence.legal_influence(self.operator()).is_none();
        self.lines(evidence.twin.files.as_deref().filter(|_| has_twin)?)
    }

    fn cause_of_damage(&self, has_lost_lines: bool) -> &'static str {
        if has_lost_lines {
            "a restore loses rows that it has taken; at a checkpoint, flush them or keep them in \
             state"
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
