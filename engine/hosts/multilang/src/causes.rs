//! Finds the program that has made rows differ from the run without faults.
//!
//! The anchors of that run lead from the missing rows back to the tuples that they need. A cause is
//! established if it explains the absence of such a tuple. A bolt is put on trial for that: a new
//! child gets the input without the supposed cause, and must then emit the tuple. Any other cause
//! is called a guess.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::topology::Component;
use stormglass_api::value::Value;

use crate::child::{Child, Dialogue};
use crate::dialogues::{ChildJournal, FIRST_TURNS, Life};
use crate::protocol::{Answer, Emit, Request, last_lines};
use crate::values::{from_json, list_to_json};

/// Number of ticks in which a bolt on trial can emit the tuples that it holds.
const TRIAL_TICKS: u64 = 20;
const LOST_STATE: &str =
    "keeps state in the memory of its child, and lost it when its worker ended";
const STARTED_OVER: &str = "began again from its start when its worker ended";
const NO_ID: &str = "emits tuples without an id, so a lost one is not replayed";
const NO_ANCHOR: &str = "emits tuples without an anchor, so a lost one is not replayed";

type Values = Vec<Value>;

/// The reason why a program has damaged the rows of a sink.
#[derive(Debug)]
pub struct DamageCause<'a> {
    pub component: &'a Component,
    /// A sentence with the evidence, or one that says that it is a guess.
    pub text: String,
}

/// A request with all its answers, which requests for task ids can interrupt.
struct Exchange<'a> {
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

/// Returns the id and the values of a tuple that is no tick.
fn input(request: &Request) -> Option<(String, Values)> {
    let Request::Tuple { id, task: 1.., fields } = request else { return None };
    let (_, values) = fields.split_once(",\"tuple\":")?;
    Some((id.to_string(), parse(values)))
}

impl Life {
    fn exchanges(&self) -> impl Iterator<Item = Exchange<'_>> {
        let groups =
            self.dialogue.turns.chunk_by(|_, next| matches!(next.request, Request::Tasks(_)));
        groups.map(|turns| Exchange {
            request: &turns[0].request,
            answers: turns.iter().flat_map(|turn| &turn.answers).collect(),
        })
    }

    fn requests(&self) -> impl Iterator<Item = &Request> {
        self.exchanges().map(|exchange| exchange.request)
    }

    fn emits(&self) -> impl Iterator<Item = &Emit> {
        self.turns().flat_map(|turn| &turn.answers).filter_map(as_emit)
    }

    /// Returns the input tuples by id.
    fn inputs(&self) -> BTreeMap<String, Values> {
        self.requests().filter_map(input).collect()
    }

    fn acks(&self) -> BTreeSet<&String> {
        let answers = self.turns().flat_map(|turn| &turn.answers);
        answers
            .filter_map(|answer| if let Answer::Ack(id) = answer { Some(id) } else { None })
            .collect()
    }

    /// Returns the inputs that were received before, and were now acked without a result.
    fn dropped_replays(&self) -> Vec<(&Request, Values)> {
        let anchors: BTreeSet<&String> = self.emits().flat_map(|emit| &emit.anchors).collect();
        let (acks, mut seen, mut dropped) = (self.acks(), BTreeSet::new(), Vec::new());
        for Exchange { request, answers } in self.exchanges() {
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

/// A new child of a bolt, outside of any run.
struct Trial<'a> {
    life: &'a Life,
    child: Child,
    last_id: u64,
}

impl<'a> Trial<'a> {
    fn fresh(life: &'a Life) -> Self {
        let child = Child::new(Arc::clone(&life.dialogue.program));
        let mut trial = Trial { life, child, last_id: 0 };
        for request in life.requests().filter(|request| !matches!(request, Request::Tuple { .. })) {
            trial.child.ask(request.clone());
        }
        trial
    }

    /// Starts a child with the memory that another had at its end.
    fn surviving(life: &'a Life) -> Self {
        let mut trial = Trial::fresh(life);
        trial.feed(life.requests());
        trial
    }

    /// Sends the tuples among the requests, with new ids, and returns the emissions.
    fn feed<'r>(&mut self, requests: impl IntoIterator<Item = &'r Request>) -> Vec<Emit> {
        let mut earlier = self.life.turns().map(|turn| &turn.request);
        let targets = earlier.find(|request| matches!(request, Request::Tasks(_)));
        let targets = targets.cloned().unwrap_or(Request::Tasks(Vec::new()));
        let mut emitted = Vec::new();
        for request in requests {
            let Request::Tuple { task, fields, .. } = request.clone() else { continue };
            self.last_id += 1;
            let mut next = Some(Request::Tuple { id: self.last_id, task, fields });
            while let Some(request) = next.take() {
                let turn = self.child.ask(request);
                for emit in turn.answers.iter().filter_map(as_emit) {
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
    run: &'a ChildJournal,
    /// The components before the sink.
    upstream: &'a [&'a Component],
    /// The missing rows, and the tuples from which they come in the run without faults.
    needed: BTreeSet<Values>,
    trials: Vec<Dialogue>,
}

impl Inquiry<'_> {
    /// Follows the anchors of the run without faults.
    fn add_ancestors(&mut self, fault_free: &ChildJournal) {
        loop {
            let known = self.needed.len();
            for life in self.upstream.iter().flat_map(|bolt| fault_free.lives_of(bolt)) {
                let inputs = life.inputs();
                for emit in life.emits() {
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
        let mut requests = self.run.lives_of(bolt).flat_map(Life::requests);
        let tick = requests.find(|request| matches!(request, Request::Tuple { task: -1, .. }));
        (0..TRIAL_TICKS).filter_map(|_| tick.cloned()).collect()
    }

    /// Tries whether a child without the memory of a tuple processes its replay.
    fn drops_replays(&mut self, bolt: &Component) -> Option<String> {
        let (life, (request, values)) = self.run.lives_of(bolt).find_map(|life| {
            let mut dropped = life.dropped_replays().into_iter();
            Some((life, dropped.find(|(_, values)| self.needed.contains(values))?))
        })?;
        let mut trial = Trial::fresh(life);
        let emitted = trial.feed([request].into_iter().chain(&self.ticks(bolt)));
        self.trials.push(trial.child.dialogue);
        let result = emitted.iter().find(|emit| self.needed.contains(&parse(&emit.tuple)))?;
        Some(format!(
            "drops the replay of a tuple that it remembers, although its result was lost. Tried: \
             it acked {} without a result, and a new child emits {} for it",
            shown(&values),
            shown(&parse(&result.tuple))
        ))
    }

    /// Tries whether a child that has ended would have emitted a needed tuple after `later`.
    /// Results of its unacked inputs do not count, because these are replayed.
    fn emitted_by_survivor<'r>(
        &mut self,
        bolt: &Component,
        ended: &Life,
        later: impl IntoIterator<Item = &'r Request>,
    ) -> Option<String> {
        let mut trial = Trial::surviving(ended);
        let emitted = trial.feed(later);
        self.trials.push(trial.child.dialogue);
        let (inputs, acks) = (ended.inputs(), ended.acks());
        let is_open = |id: &String| inputs.contains_key(id) && !acks.contains(id);
        let in_run = self.run.lives_of(bolt).flat_map(Life::emits);
        let in_run: BTreeSet<&String> = in_run.map(|emit| &emit.tuple).collect();
        let is_new =
            |emit: &&Emit| !in_run.contains(&emit.tuple) && !emit.anchors.iter().any(is_open);
        let mut tuples = emitted.iter().filter(is_new).map(|emit| parse(&emit.tuple));
        tuples.find(|tuple| self.needed.contains(tuple)).map(|tuple| shown(&tuple))
    }

    fn loses_memory(&mut self, bolt: &Component) -> Option<String> {
        let (run, ticks) = (self.run, self.ticks(bolt));
        for (ended, successors) in run.replaced_lives(bolt) {
            if !ticks.is_empty()
                && let Some(tuple) = self.emitted_by_survivor(bolt, ended, &ticks)
            {
                return Some(format!(
                    "acks tuples before it emits their results, so these were lost with its \
                     worker. Tried: a child that survives emits {tuple} on a later tick"
                ));
            }
            let later = successors.into_iter().flat_map(Life::requests);
            if let Some(tuple) = self.emitted_by_survivor(bolt, ended, later) {
                return Some(format!("{LOST_STATE}. Tried: a child that survives emits {tuple}"));
            }
        }
        None
    }

    /// Finds a needed tuple that was emitted, that no bolt has acked, and that nothing replays.
    fn lacks_replay(&self, component: &Component) -> Option<String> {
        let is_reader =
            |bolt: &&&Component| bolt.inputs.iter().any(|input| input.from == component.id);
        let mut acked = BTreeSet::new();
        for life in self.upstream.iter().filter(is_reader).flat_map(|bolt| self.run.lives_of(bolt))
        {
            let mut inputs = life.inputs();
            acked.extend(life.acks().into_iter().filter_map(|id| inputs.remove(id)));
        }
        let mut failed =
            self.run.last_lives(component).filter_map(|life| life.unreplayed.as_deref());
        if let Some(tuple) = failed.find(|tuple| self.needed.contains(*tuple)) {
            return Some(format!("did not emit {} again after it failed", shown(tuple)));
        }
        let is_lost = |tuple: &Values| self.needed.contains(tuple) && !acked.contains(tuple);
        let lost = self.run.untracked(component).into_iter().find(is_lost)?;
        Some(format!("{}, such as {}", untracked_text(component), shown(&lost)))
    }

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

impl ChildJournal {
    /// Returns the established cause of missing rows, or else a guess at the cause of wrong ones.
    /// `upstream` are the components before the sink. Records the answers of all trials.
    pub fn cause_of_loss<'a>(
        &mut self,
        fault_free: &ChildJournal,
        upstream: &[&'a Component],
        missing: &[Values],
    ) -> Option<DamageCause<'a>> {
        // A bolt without fields has each tuple that it acks as the only value of a row.
        let acked = missing.iter().filter(|row| row.len() == 1).map(|row| row[0].items().to_vec());
        let needed = missing.iter().cloned().chain(acked).collect();
        let mut inquiry = Inquiry { run: self, upstream, needed, trials: Vec::new() };
        inquiry.add_ancestors(fault_free);
        let established = upstream.iter().filter(|_| !missing.is_empty()).find_map(|component| {
            let text = format!("`{}` {}", component.name, inquiry.established_cause(component)?);
            Some(DamageCause { component, text })
        });
        let trials = inquiry.trials;
        self.others.extend(trials);
        established.or_else(|| self.guess(fault_free, upstream))
    }

    /// Returns the number of failed tuples that a spout has not emitted again, and names one.
    pub fn unreplayed(&self, spout: &Component) -> (u64, Option<String>) {
        let count = self.last_lives(spout).map(|life| life.unreplayed_count as u64).sum();
        let first = self.last_lives(spout).find_map(|life| life.unreplayed.as_ref());
        let cause = |tuple| format!("it did not emit {tuple} again after it failed");
        (count, first.map(|tuple| cause(shown(tuple))))
    }

    /// Returns a spout whose new child has emitted a tuple of an earlier one.
    pub fn cause_of_repeats<'a>(&self, upstream: &[&'a Component]) -> Option<DamageCause<'a>> {
        let repeats = |(ended, successors): (&Life, Vec<&Life>)| {
            let first_tuple = |life: &Life| life.emits().next().map(|emit| emit.tuple.clone());
            let first = first_tuple(ended);
            first.is_some() && successors.into_iter().any(|life| first_tuple(life) == first)
        };
        let mut spouts = upstream.iter().filter(|component| component.inputs.is_empty());
        let component = spouts.find(|spout| self.replaced_lives(spout).into_iter().any(repeats))?;
        Some(DamageCause { component, text: format!("`{}` {STARTED_OVER}", component.name) })
    }

    /// Returns the most likely cause by the habits of the programs.
    fn guess<'a>(
        &self,
        fault_free: &ChildJournal,
        upstream: &[&'a Component],
    ) -> Option<DamageCause<'a>> {
        let suspicion = |component: &'a Component| {
            let has_memory = self.has_memory(fault_free, component);
            let has_restarted = !self.replaced_lives(component).is_empty();
            let has_unreplayed = self.last_lives(component).any(|life| life.unreplayed.is_some());
            let by_likelihood = [
                (has_memory && has_restarted, LOST_STATE),
                (has_unreplayed, "did not emit a tuple again after it failed"),
                (!self.untracked(component).is_empty(), untracked_text(component)),
                (has_memory, "keeps state that tuples change if they come twice or out of order"),
                (component.inputs.is_empty() && has_restarted, STARTED_OVER),
            ];
            let mut ranked = by_likelihood.into_iter().enumerate();
            ranked.find_map(|(rank, (applies, text))| applies.then_some((rank, component, text)))
        };
        let suspects = upstream.iter().copied().filter_map(suspicion);
        let (_, component, text) = suspects.min_by_key(|(rank, ..)| *rank)?;
        let text = format!("the cause is not known; a guess is that `{}` {text}", component.name);
        Some(DamageCause { component, text })
    }

    /// Returns each child that has worked and was replaced, with the later children of its task.
    fn replaced_lives(&self, component: &Component) -> Vec<(&Life, Vec<&Life>)> {
        let (mut lives, mut replaced) = (self.lives_of(component), Vec::new());
        while let Some(life) = lives.next() {
            let successors = Vec::from_iter(lives.clone().filter(|later| later.task == life.task));
            if life.dialogue.turns.len() >= FIRST_TURNS && !successors.is_empty() {
                replaced.push((life, successors));
            }
        }
        replaced
    }

    /// Returns the tuples that a spout has emitted without an id, or a bolt without an anchor.
    fn untracked(&self, component: &Component) -> Vec<Values> {
        let lives = self.lives_of(component);
        if component.inputs.is_empty() {
            let emits = lives.flat_map(Life::emits).filter(|emit| emit.id.is_none());
            return emits.map(|emit| parse(&emit.tuple)).collect();
        }
        lives.flat_map(|life| &life.unanchored).map(|tuple| tuple.to_vec()).collect()
    }

    /// Whether a bolt has emitted different tuples for the same input, in this run or the other.
    /// A batch that is anchored to earlier inputs is no memory that can be lost.
    fn has_memory(&self, other: &ChildJournal, bolt: &Component) -> bool {
        let mut seen = BTreeMap::new();
        let lives = self.lives_of(bolt).chain(other.lives_of(bolt));
        lives.flat_map(Life::exchanges).any(|Exchange { request, answers }| {
            let Request::Tuple { id, fields, .. } = request else { return false };
            let is_own = |emit: &&Emit| emit.anchors.iter().all(|anchor| *anchor == id.to_string());
            let emits = answers.into_iter().filter_map(as_emit).filter(is_own);
            let output = Vec::from_iter(emits.map(|emit| &emit.tuple));
            *seen.entry(fields).or_insert_with(|| output.clone()) != output
        })
    }
}
