//! What a checkpoint leaves on its way between two tasks, and finds there in the next epoch.

use stormglass_engine::api::topology::Component;
use stormglass_engine::api::value::Value;
use stormglass_engine::model::ids::{Child, Root, TaskId};
use stormglass_sim::hash::Mixer;

use super::Oracle;
use super::collector::{Contents, Lane, Sent};
use super::epoch::{EpochReplay, Judged, Scratch};
use crate::checkers::finding::{Finding, TupleId, Violation, Witness};
use crate::checkers::pending::Pending;
use crate::checkers::recovery::barriers::history::InFlight;
use crate::checkers::recovery::barriers::lineage::Covered;

/// A tuple that was sent before a completed checkpoint and not executed before it.
#[derive(Clone, Debug)]
pub(crate) struct Carried {
    lane: usize,
    /// The emitter's component.
    component: usize,
    sent: Sent,
    values: Vec<Value>,
}

impl Oracle {
    /// The records that the last completed checkpoint covers.
    pub(crate) fn covered(&self) -> Covered<'_> {
        let in_flight = self.carried.iter().map(|carried| carried.sent.root).collect();
        Covered { positions: &self.positions, in_flight }
    }
    /// Whether it left nothing, as far as it can tell.
    pub(crate) fn is_drained(&self) -> bool {
        self.blind || self.carried.is_empty()
    }
    /// How much of it there is, if there is any.
    pub(crate) fn under_way(&self) -> Option<Pending> {
        let tuples = self.carried.len() as u64;
        (!self.is_drained()).then_some(Pending::InFlight { tuples })
    }

    /// Puts what was on its way first on every channel.
    pub(crate) fn refill(&self, scratch: &mut Scratch) {
        for Carried { lane, component, sent, values } in &self.carried {
            let arena = &mut scratch.arenas[*component];
            let mut sent = *sent;
            if let Contents::Values { at, .. } = &mut sent.contents {
                *at = arena.len() as u32;
            }
            arena.extend_from_slice(values);
            scratch.lanes[*lane].sent.push(sent);
            scratch.lanes[*lane].refilled += 1;
        }
    }

    /// Keeps what is on its way when an epoch ends.
    pub(crate) fn carry(&mut self, scratch: &mut Scratch) {
        self.carried.clear();
        let Oracle { dataflow, carried, .. } = self;
        for component in dataflow.topology.components() {
            for (index, _) in (0..).zip(component.tasks()) {
                for from in senders(&dataflow.topology, component) {
                    let Some(at) = dataflow.lane(from, component, index) else { continue };
                    let lane = &mut scratch.lanes[at];
                    for sent in lane.sent.drain(lane.next..) {
                        let input = &component.inputs[usize::from(sent.input)];
                        let emitter = usize::from(input.from.0);
                        let values = sent.values(&scratch.arenas[emitter]).to_vec();
                        carried.push(Carried { lane: at, component: emitter, sent, values });
                    }
                }
            }
        }
    }
}

/// The tasks that send to those of a component.
pub(super) fn senders<'a>(
    topology: &'a stormglass_engine::api::topology::Topology,
    component: &'a Component,
) -> impl Iterator<Item = TaskId> + 'a {
    component.inputs.iter().flat_map(|input| topology.component(input.from).tasks())
}

/// A fingerprint over the names of tuples, in order.
fn print(tuples: &[Sent]) -> u64 {
    let mut mixer = Mixer::new();
    tuples.iter().for_each(|sent| mixer.pair(sent.root.0, sent.child.0.into()));
    mixer.finish64()
}

impl EpochReplay<'_> {
    /// At the cut, a channel holds what the checkpoint holds of it: first what had arrived, which
    /// the receiving task keeps, then what waited at the emitting one.
    pub(crate) fn check_rest(&self, lanes: &[Lane]) -> Judged<()> {
        if self.rested {
            return Ok(());
        }
        for (from, at) in self.channels() {
            let rest = &lanes[at].sent[lanes[at].next..];
            let kept: Vec<(TaskId, InFlight)> = [self.task, from]
                .into_iter()
                .filter_map(|keeper| Some((keeper, self.history.task(keeper)?)))
                .flat_map(|(keeper, of)| of.in_flight(self.checkpoint).map(move |m| (keeper, m)))
                .filter(|(_, mark)| (mark.from, mark.to) == (from, self.task))
                .collect();
            self.check_kept(from, rest, &kept)?;
        }
        let stray = self.of_task.in_flight(self.checkpoint).find(|mark| {
            let mine = mark.from == self.task || mark.to == self.task;
            !mine
                || !self.dataflow.topology.component_of(mark.to).inputs.iter().any(|input| {
                    self.dataflow
                        .topology
                        .component(input.from)
                        .tasks()
                        .any(|task| task == mark.from)
                })
        });
        match stray {
            Some(mark) => Err(self.invented(&mark)),
            None => Ok(()),
        }
    }

    fn check_kept(&self, from: TaskId, rest: &[Sent], kept: &[(TaskId, InFlight)]) -> Judged<()> {
        let held: u64 = kept.iter().map(|(_, mark)| u64::from(mark.tuples)).sum();
        if held != rest.len() as u64 {
            return Err(match rest.first() {
                Some(first) if held == 0 => self.undrained(from, first, rest.len() as u64),
                _ => self.miscounted(from, rest.len() as u64, held, kept),
            });
        }
        let mut left = rest;
        for (keeper, mark) in kept {
            let (here, tail) = left.split_at(mark.tuples as usize);
            if print(here) != mark.print {
                return Err(self.mixed_up(from, *keeper, here, mark));
            }
            left = tail;
        }
        Ok(())
    }

    #[cold]
    fn miscounted(
        &self,
        from: TaskId,
        rest: u64,
        held: u64,
        kept: &[(TaskId, InFlight)],
    ) -> Box<Violation> {
        let what = Finding::InFlightMiscounted {
            from,
            to: self.task,
            checkpoint: self.checkpoint,
            found: held,
            expected: rest,
        };
        self.cut_violation(what, from, kept.iter().map(|(_, mark)| mark.seen).collect())
    }

    #[cold]
    fn mixed_up(
        &self,
        from: TaskId,
        keeper: TaskId,
        here: &[Sent],
        mark: &InFlight,
    ) -> Box<Violation> {
        let none = TupleId { root: Root(0), child: Child::ROOT };
        let what = Finding::InFlightDiffers {
            task: keeper,
            from,
            to: self.task,
            checkpoint: self.checkpoint,
            tuples: here.len() as u64,
            first: here.first().map_or(none, Sent::tuple),
        };
        self.cut_violation(what, from, vec![mark.seen])
    }

    #[cold]
    fn invented(&self, mark: &InFlight) -> Box<Violation> {
        let what = Finding::InFlightInvented {
            task: self.task,
            from: mark.from,
            to: mark.to,
            checkpoint: self.checkpoint,
            tuples: mark.tuples.into(),
        };
        self.violation(what, vec![mark.seen])
    }

    pub(crate) fn cut_violation(
        &self,
        what: Finding,
        from: TaskId,
        mut events: Vec<Witness>,
    ) -> Box<Violation> {
        let cuts = [from, self.task].map(|task| self.history.cut_witness(task, self.checkpoint));
        events.extend(cuts.into_iter().flatten());
        events.sort_by_key(|witness| witness.at);
        self.violation(what, events)
    }
}
