//! Root-cause analysis for multilang jobs: finds the spout or bolt that made the rows differ from
//! the fault-free run.
//!
//! The anchors of the fault-free run lead from the missing rows back to the tuples that they derive
//! from. A cause is established if it explains why such a tuple is absent. That is tested in a
//! trial: a new subprocess gets the input without the suspected cause, and must then emit the
//! tuple. Any other cause is reported as a guess.
//!
//! An *incarnation* is one subprocess of a task, from its start to its end. An *exchange* is one
//! request with its answers. A tuple is *needed* if it is a missing row, or a missing row derives
//! from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::topology::Component;
use stormglass_api::value::Value;

use crate::dialogues::{FIRST_EXCHANGES, Incarnation, SubprocessJournal};
use crate::protocol::{Answer, Emit, Request, last_lines};
use crate::subprocess::{Dialogue, Subprocess};
use crate::values::{from_json, list_to_json};

/// Number of ticks that a bolt gets in a trial to emit the tuples that it buffers.
const TRIAL_TICKS: u64 = 20;
const LOST_STATE: &str =
    "keeps state in the memory of its subprocess, and lost it when its worker ended";
const STARTED_OVER: &str = "restarted from its first tuple when its worker ended";
const NO_ID: &str = "emits tuples without an id, so a lost one is not replayed";
const NO_ANCHOR: &str = "emits tuples without an anchor, so a lost one is not replayed";

type Values = Vec<Value>;

/// The reason why a spout or bolt has caused anomalies in the rows of a sink.
#[derive(Debug)]
pub struct AnomalyCause<'a> {
    pub component: &'a Component,
    /// A sentence that gives the evidence, or says that the cause is a guess.
    pub text: String,
}

/// A request with all its answers, across any interleaved requests for task ids.
struct FullExchange<'a> {
    request: &'a Request,
    answers: Vec<&'a Answer>,
}

fn parse(json: &str) -> Values {
    from_json(json).map_or(Vec::new(), |list| list.items().to_vec())
}

fn shown(tuple: &[Value]) -> String {
    last_lines(&list_to_json(tuple))
}

fn as_emit(answer: &Answer) -> Option<&Emit> {
    if let Answer::Emit(emit) = answer { Some(emit) } else { None }
}

/// Returns the id and the values of a tuple, unless it is a tick.
fn input(request: &Request) -> Option<(String, Values)> {
    // A tick has the task -1.
    let Request::Tuple { id, task: 1.., fields } = request else { return None };
    let (_, values) = fields.split_once(",\"tuple\":")?;
    Some((id.to_string(), parse(values)))
}

impl Incarnation {
    fn full_exchanges(&self) -> impl Iterator<Item = FullExchange<'_>> {
        let groups =
            self.dialogue.exchanges.chunk_by(|_, next| matches!(next.request, Request::Tasks(_)));
        groups.map(|exchanges| FullExchange {
            request: &exchanges[0].request,
            answers: exchanges.iter().flat_map(|exchange| &exchange.answers).collect(),
        })
    }

    fn requests(&self) -> impl Iterator<Item = &Request> {
        self.full_exchanges().map(|exchange| exchange.request)
    }

    fn emits(&self) -> impl Iterator<Item = &Emit> {
        self.exchanges().flat_map(|exchange| &exchange.answers).filter_map(as_emit)
    }

    /// Returns the input tuples by id.
    fn inputs(&self) -> BTreeMap<String, Values> {
        self.requests().filter_map(input).collect()
    }

    fn acks(&self) -> BTreeSet<&String> {
        let answers = self.exchanges().flat_map(|exchange| &exchange.answers);
        answers
            .filter_map(|answer| if let Answer::Ack(id) = answer { Some(id) } else { None })
            .collect()
    }

    /// Returns the inputs that were received before, and were now acked without a result.
    fn dropped_replays(&self) -> Vec<(&Request, Values)> {
        let anchors: BTreeSet<&String> = self.emits().flat_map(|emit| &emit.anchors).collect();
        let (acks, mut seen, mut dropped) = (self.acks(), BTreeSet::new(), Vec::new());
        for FullExchange { request, answers } in self.full_exchanges() {
            let Some((id, values)) = input(request) else { continue };
            let has_result =
                anchors.contains(&id) || answers.iter().any(|answer| as_emit(answer).is_some());
            if has_result {
                seen.insert(values);
            } else if acks.contains(&id) && seen.contains(&values) {
                dropped.push((request, values));
            }
        }
        dropped
    }
}

/// An experiment with a new subprocess of a bolt, outside any run.
struct Trial<'a> {
    incarnation: &'a Incarnation,
    subprocess: Subprocess,
    last_id: u64,
}

impl<'a> Trial<'a> {
    /// Starts a subprocess that gets another's handshake, but none of its tuples.
    fn fresh(incarnation: &'a Incarnation) -> Self {
        let subprocess = Subprocess::new(Arc::clone(&incarnation.dialogue.program));
        let mut trial = Trial { incarnation, subprocess, last_id: 0 };
        for request in
            incarnation.requests().filter(|request| !matches!(request, Request::Tuple { .. }))
        {
            trial.subprocess.ask(request.clone());
        }
        trial
    }

    /// Starts a subprocess, and replays another's input so that it has the same final state.
    fn surviving(incarnation: &'a Incarnation) -> Self {
        let mut trial = Trial::fresh(incarnation);
        trial.feed(incarnation.requests());
        trial
    }

    /// Sends the tuples among the requests, with new ids, and returns the emissions.
    fn feed<'r>(&mut self, requests: impl IntoIterator<Item = &'r Request>) -> Vec<Emit> {
        // If an emission waits for its target tasks, any list will do: reuse one from the run.
        let mut earlier = self.incarnation.exchanges().map(|exchange| &exchange.request);
        let targets = earlier.find(|request| matches!(request, Request::Tasks(_)));
        let targets = targets.cloned().unwrap_or(Request::Tasks(Vec::new()));
        let mut emitted = Vec::new();
        for request in requests {
            let Request::Tuple { task, fields, .. } = request.clone() else { continue };
            self.last_id += 1;
            let mut next = Some(Request::Tuple { id: self.last_id, task, fields });
            while let Some(request) = next.take() {
                let exchange = self.subprocess.ask(request);
                for emit in exchange.answers.iter().filter_map(as_emit) {
                    next = emit.waits.then(|| targets.clone());
                    emitted.push(emit.clone());
                }
            }
        }
        emitted
    }
}

/// The search for the cause of missing rows.
struct Inquiry<'a> {
    run: &'a SubprocessJournal,
    /// The components before the sink.
    upstream: &'a [&'a Component],
    /// The missing rows, and the tuples that they derive from in the fault-free run.
    needed: BTreeSet<Values>,
    trials: Vec<Dialogue>,
}

impl Inquiry<'_> {
    /// Adds the ancestors of the needed tuples to `needed`, by following the anchors of the
    /// fault-free run.
    fn add_ancestors(&mut self, fault_free: &SubprocessJournal) {
        loop {
            let known = self.needed.len();
            for incarnation in
                self.upstream.iter().flat_map(|bolt| fault_free.incarnations_of(bolt))
            {
                let inputs = incarnation.inputs();
                for emit in incarnation.emits() {
                    if self.needed.contains(&parse(&emit.tuple)) {
                        let anchors = emit.anchors.iter().filter_map(|id| inputs.get(id));
                        self.needed.extend(anchors.cloned());
                    }
                }
            }
            if self.needed.len() == known {
                return;
            }
        }
    }

    /// Returns ticks as a bolt gets them; none if it gets none.
    fn ticks(&self, bolt: &Component) -> Vec<Request> {
        let mut requests = self.run.incarnations_of(bolt).flat_map(Incarnation::requests);
        let tick = requests.find(|request| matches!(request, Request::Tuple { task: -1, .. }));
        (0..TRIAL_TICKS).filter_map(|_| tick.cloned()).collect()
    }

    /// Tests whether a subprocess that has not seen a tuple processes its replay.
    fn drops_replays(&mut self, bolt: &Component) -> Option<String> {
        let (incarnation, (request, values)) =
            self.run.incarnations_of(bolt).find_map(|incarnation| {
                let mut dropped = incarnation.dropped_replays().into_iter();
                Some((incarnation, dropped.find(|(_, values)| self.needed.contains(values))?))
            })?;
        let mut trial = Trial::fresh(incarnation);
        let emitted = trial.feed([request].into_iter().chain(&self.ticks(bolt)));
        self.trials.push(trial.subprocess.dialogue);
        let result = emitted.iter().find(|emit| self.needed.contains(&parse(&emit.tuple)))?;
        Some(format!(
            "drops the replay of a tuple that it remembers, although its result was lost. Tried: \
             it acked {} without a result, and a new subprocess emits {} for it",
            shown(&values),
            shown(&parse(&result.tuple))
        ))
    }

    /// Tests whether a killed subprocess would have emitted a needed tuple after `later`. Results
    /// of its unacked inputs do not count, because those inputs are replayed.
    fn emitted_by_survivor<'r>(
        &mut self,
        bolt: &Component,
        ended: &Incarnation,
        later: impl IntoIterator<Item = &'r Request>,
    ) -> Option<String> {
        let mut trial = Trial::surviving(ended);
        let emitted = trial.feed(later);
        self.trials.push(trial.subprocess.dialogue);
        let (inputs, acks) = (ended.inputs(), ended.acks());
        let is_open = |id: &String| inputs.contains_key(id) && !acks.contains(id);
        let in_run = self.run.incarnations_of(bolt).flat_map(Incarnation::emits);
        let in_run: BTreeSet<&String> = in_run.map(|emit| &emit.tuple).collect();
        let is_new =
            |emit: &&Emit| !in_run.contains(&emit.tuple) && !emit.anchors.iter().any(is_open);
        let mut tuples = emitted.iter().filter(is_new).map(|emit| parse(&emit.tuple));
        tuples.find(|tuple| self.needed.contains(tuple)).map(|tuple| shown(&tuple))
    }

    /// Tests whether a bolt lost buffered results or other state when one of its subprocesses was
    /// replaced.
    fn loses_memory(&mut self, bolt: &Component) -> Option<String> {
        let (run, ticks) = (self.run, self.ticks(bolt));
        for (ended, successors) in run.replaced_incarnations(bolt) {
            if !ticks.is_empty()
                && let Some(tuple) = self.emitted_by_survivor(bolt, ended, &ticks)
            {
                return Some(format!(
                    "acks tuples before it emits their results, so these were lost with its \
                     worker. Tried: a subprocess that survives emits {tuple} on a later tick"
                ));
            }
            let later = successors.into_iter().flat_map(Incarnation::requests);
            if let Some(tuple) = self.emitted_by_survivor(bolt, ended, later) {
                return Some(format!(
                    "{LOST_STATE}. Tried: a subprocess that survives emits {tuple}"
                ));
            }
        }
        None
    }

    /// Finds a needed tuple that was emitted, that no bolt has acked, and that nothing replays.
    fn lacks_replay(&self, component: &Component) -> Option<String> {
        let is_reader =
            |bolt: &&&Component| bolt.inputs.iter().any(|input| input.from == component.id);
        let mut acked = BTreeSet::new();
        for incarnation in
            self.upstream.iter().filter(is_reader).flat_map(|bolt| self.run.incarnations_of(bolt))
        {
            let mut inputs = incarnation.inputs();
            acked.extend(incarnation.acks().into_iter().filter_map(|id| inputs.remove(id)));
        }
        let mut failed = self
            .run
            .last_incarnations(component)
            .filter_map(|incarnation| incarnation.unreplayed.as_deref());
        if let Some(tuple) = failed.find(|tuple| self.needed.contains(*tuple)) {
            return Some(format!("did not emit {} again after it failed", shown(tuple)));
        }
        let is_lost = |tuple: &Values| self.needed.contains(tuple) && !acked.contains(tuple);
        let lost = self.run.untracked(component).into_iter().find(is_lost)?;
        Some(format!("{}, such as {}", untracked_text(component), shown(&lost)))
    }

    /// Returns the first cause in a component for which there is evidence. A spout has no inputs.
    fn established_cause(&mut self, component: &Component) -> Option<String> {
        if component.inputs.is_empty() {
            return self.lacks_replay(component);
        }
        self.drops_replays(component)
            .or_else(|| self.loses_memory(component))
            .or_else(|| self.lacks_replay(component))
    }
}

fn untracked_text(component: &Component) -> &'static str {
    if component.inputs.is_empty() { NO_ID } else { NO_ANCHOR }
}

impl SubprocessJournal {
    /// Returns the established cause of missing rows. `upstream` are the components before the
    /// sink. Records the answers of all trials.
    pub fn cause_of_loss<'a>(
        &mut self,
        fault_free: &SubprocessJournal,
        upstream: &[&'a Component],
        missing: &[Values],
    ) -> Option<AnomalyCause<'a>> {
        // For a bolt without output fields, each acked tuple is the only value of a row.
        let acked = missing.iter().filter(|row| row.len() == 1).map(|row| row[0].items().to_vec());
        let needed = missing.iter().cloned().chain(acked).collect();
        let mut inquiry = Inquiry { run: self, upstream, needed, trials: Vec::new() };
        inquiry.add_ancestors(fault_free);
        let established = upstream.iter().filter(|_| !missing.is_empty()).find_map(|component| {
            let text = format!("`{}` {}", component.name, inquiry.established_cause(component)?);
            Some(AnomalyCause { component, text })
        });
        let trials = inquiry.trials;
        self.others.extend(trials);
        established
    }

    /// Returns the number of failed tuples that a spout has not emitted again, and names one.
    pub fn unreplayed(&self, spout: &Component) -> (u64, Option<String>) {
        let count = self
            .last_incarnations(spout)
            .map(|incarnation| incarnation.unreplayed_count as u64)
            .sum();
        let first =
            self.last_incarnations(spout).find_map(|incarnation| incarnation.unreplayed.as_ref());
        let cause = |tuple| format!("it did not emit {tuple} again after it failed");
        (count, first.map(|tuple| cause(shown(tuple))))
    }

    /// Returns a spout whose new subprocess has emitted a tuple of an earlier one.
    pub fn cause_of_repeats<'a>(&self, upstream: &[&'a Component]) -> Option<AnomalyCause<'a>> {
        let repeats = |(ended, successors): (&Incarnation, Vec<&Incarnation>)| {
            let first_tuple = |incarnation: &Incarnation| {
                incarnation.emits().next().map(|emit| emit.tuple.clone())
            };
            let first = first_tuple(ended);
            first.is_some()
                && successors.into_iter().any(|incarnation| first_tuple(incarnation) == first)
        };
        let mut spouts = upstream.iter().filter(|component| component.inputs.is_empty());
        let component =
            spouts.find(|spout| self.replaced_incarnations(spout).into_iter().any(repeats))?;
        Some(AnomalyCause { component, text: format!("`{}` {STARTED_OVER}", component.name) })
    }

    /// Returns the most likely cause of wrong rows, by the behaviour of the subprocesses.
    pub fn guess<'a>(
        &self,
        fault_free: &SubprocessJournal,
        upstream: &[&'a Component],
    ) -> Option<AnomalyCause<'a>> {
        let suspicion = |component: &'a Component| {
            let has_memory = self.has_memory(fault_free, component);
            let has_restarted = !self.replaced_incarnations(component).is_empty();
            let has_unreplayed = self
                .last_incarnations(component)
                .any(|incarnation| incarnation.unreplayed.is_some());
            let by_likelihood = [
                (has_memory && has_restarted, LOST_STATE),
                (has_unreplayed, "did not emit a tuple again after it failed"),
                (!self.untracked(component).is_empty(), untracked_text(component)),
                (has_memory, "keeps state that changes if tuples are duplicated or reordered"),
                (component.inputs.is_empty() && has_restarted, STARTED_OVER),
            ];
            let mut ranked = by_likelihood.into_iter().enumerate();
            ranked.find_map(|(rank, (applies, text))| applies.then_some((rank, component, text)))
        };
        let suspects = upstream.iter().copied().filter_map(suspicion);
        let (_, component, text) = suspects.min_by_key(|(rank, ..)| *rank)?;
        let text = format!("the cause is not known; a guess is that `{}` {text}", component.name);
        Some(AnomalyCause { component, text })
    }

    /// Returns each subprocess that has worked and was replaced, with the later subprocesses of its
    /// task.
    fn replaced_incarnations(
        &self,
        component: &Component,
    ) -> Vec<(&Incarnation, Vec<&Incarnation>)> {
        let (mut incarnations, mut replaced) = (self.incarnations_of(component), Vec::new());
        while let Some(incarnation) = incarnations.next() {
            let successors =
                Vec::from_iter(incarnations.clone().filter(|later| later.task == incarnation.task));
            if incarnation.dialogue.exchanges.len() >= FIRST_EXCHANGES && !successors.is_empty() {
                replaced.push((incarnation, successors));
            }
        }
        replaced
    }

    /// Returns the tuples that a spout has emitted without an id, or a bolt without an anchor.
    fn untracked(&self, component: &Component) -> Vec<Values> {
        let incarnations = self.incarnations_of(component);
        if component.inputs.is_empty() {
            let emits = incarnations.flat_map(Incarnation::emits).filter(|emit| emit.id.is_none());
            return emits.map(|emit| parse(&emit.tuple)).collect();
        }
        incarnations
            .flat_map(|incarnation| &incarnation.unanchored)
            .map(|tuple| tuple.to_vec())
            .collect()
    }

    /// Whether a bolt has emitted different tuples for the same input, in this run or the other. A
    /// batch that is anchored to earlier inputs does not count as state that can be lost.
    fn has_memory(&self, other: &SubprocessJournal, bolt: &Component) -> bool {
        let mut seen = BTreeMap::new();
        let incarnations = self.incarnations_of(bolt).chain(other.incarnations_of(bolt));
        incarnations.flat_map(Incarnation::full_exchanges).any(
            |FullExchange { request, answers }| {
                let Request::Tuple { id, fields, .. } = request else { return false };
                let is_from_this_input =
                    |emit: &&Emit| emit.anchors.iter().all(|anchor| *anchor == id.to_string());
                let emits = answers.into_iter().filter_map(as_emit).filter(is_from_this_input);
                let output = Vec::from_iter(emits.map(|emit| &emit.tuple));
                *seen.entry(fields).or_insert_with(|| output.clone()) != output
            },
        )
    }
}
