//! Checks the in-flight tuples in a checkpoint, and carries them over to the next epoch.
//!
//! An epoch is the interval between two completed checkpoints. A task's *cut* is the point at which
//! it took its snapshot. A tuple is in flight if it was sent before the sender's cut, and not
//! executed before the receiver's.

use std::collections::BTreeMap;

use stormglass_api::ids::{Child, Root, TaskId};
use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_sim::hash::Mixer;
use stormglass_sim::sorted::ColdSort;
use stormglass_verdict::finding::{ElementKind, Finding, TupleId, Violation, Witness};
use stormglass_verdict::pending::Pending;

use super::Oracle;
use super::collector::{OracleChannel, SentTuple, TupleContents};
use super::epoch::{CheckResult, EpochReplay, Scratch};
use crate::dataflow::CoveredInput;
use crate::history::ChannelState;

/// A tuple that was sent before a completed checkpoint and not executed before it.
#[derive(Clone, Debug)]
pub(crate) struct InFlightTuple {
    channel: usize,
    /// The emitter's component.
    component: usize,
    sent: SentTuple,
    values: Vec<Value>,
}

impl Oracle {
    /// Returns the records that the last completed checkpoint covers.
    pub fn covered(&self) -> CoveredInput<'_> {
        let in_flight = self.in_flight.iter().map(|carried| carried.sent.root).collect();
        CoveredInput { positions: &self.positions, in_flight }
    }
    /// Whether the last completed checkpoint has no in-flight tuples, or the oracle is disabled.
    pub(crate) fn is_drained(&self) -> bool {
        self.is_disabled || self.in_flight.is_empty()
    }
    /// Returns the in-flight tuples of the last completed checkpoint as pending work, if there are
    /// any.
    pub fn pending_in_flight(&self) -> Option<Pending> {
        let tuples = self.in_flight.len() as u64;
        (!self.is_drained()).then_some(Pending::InFlight { tuples })
    }

    /// Counts the in-flight tuples of the last completed checkpoint by the name of their emitter.
    pub fn in_flight_counts(&self) -> BTreeMap<String, u64> {
        let (components, mut counts) = (self.dataflow.topology.components(), BTreeMap::new());
        for tuple in self.in_flight.iter().filter(|tuple| {
            matches!(tuple.sent.kind, ElementKind::Tuple | ElementKind::TimerResult(_))
        }) {
            *counts.entry(components[tuple.component].name.to_string()).or_default() += 1;
        }
        counts
    }

    /// Puts the in-flight tuples of the last checkpoint at the front of their channels.
    pub(crate) fn restore_in_flight(&self, scratch: &mut Scratch) {
        for InFlightTuple { channel, component, sent, values } in &self.in_flight {
            let arena = &mut scratch.arenas[*component];
            let mut sent = *sent;
            if let TupleContents::Values { at, .. } = &mut sent.contents {
                *at = arena.len() as u32;
            }
            arena.extend_from_slice(values);
            scratch.has_heap_values |= values.iter().any(Value::owns_memory);
            scratch.channels[*channel].sent.push(sent);
            scratch.channels[*channel].carried_over += 1;
        }
    }

    /// Saves the tuples that are still in flight at the end of an epoch.
    pub(crate) fn save_in_flight(&mut self, scratch: &mut Scratch) {
        self.in_flight.clear();
        if scratch.channels.iter().all(|channel| channel.next == channel.sent.len()) {
            return;
        }
        let Oracle { dataflow, in_flight: carried, abandoned, .. } = self;
        let components = dataflow.topology.components().iter();
        for component in components.filter(|component| !abandoned.contains(&component.id)) {
            for (index, _) in (0..).zip(component.tasks()) {
                for from in senders(&dataflow.topology, component) {
                    let Some(channel_index) = dataflow.channel(from, component, index) else {
                        continue;
                    };
                    let channel = &mut scratch.channels[channel_index];
                    for sent in channel.sent.drain(channel.next..) {
                        let input = &component.inputs[usize::from(sent.input)];
                        let emitter = usize::from(input.from.0);
                        let values = sent.values(&scratch.arenas[emitter]).to_vec();
                        carried.push(InFlightTuple {
                            channel: channel_index,
                            component: emitter,
                            sent,
                            values,
                        });
                    }
                }
            }
        }
    }
}

/// Returns the tasks of all components to which `component` subscribes.
pub(super) fn senders<'a>(
    topology: &'a stormglass_api::topology::Topology,
    component: &'a Component,
) -> impl Iterator<Item = TaskId> + 'a {
    component.inputs.iter().flat_map(|input| topology.component(input.from).tasks())
}

fn ids_fingerprint(tuples: &[SentTuple]) -> u64 {
    let mut mixer = Mixer::new();
    tuples.iter().for_each(|sent| mixer.pair(sent.root.0, sent.child.0.into()));
    mixer.finish64()
}

impl EpochReplay<'_> {
    /// Checks that the checkpoint stores exactly the unconsumed tuples of each input channel: first
    /// those saved by the receiver, then those saved by the sender.
    pub(crate) fn check_in_flight(&self, channels: &[OracleChannel]) -> CheckResult<()> {
        if self.is_idle_epoch {
            return Ok(());
        }
        for (from, channel_index) in self.input_channels() {
            let unconsumed = &channels[channel_index].sent[channels[channel_index].next..];
            if unconsumed.is_empty() && !self.history.has_channel_state {
                continue;
            }
            let saved: Vec<(TaskId, ChannelState)> = [self.task, from]
                .into_iter()
                .filter_map(|saver| Some((saver, self.history.task(saver)?)))
                .flat_map(|(saver, task_history)| {
                    task_history.in_flight(self.checkpoint).map(move |state| (saver, state))
                })
                .filter(|(_, state)| (state.from, state.to) == (from, self.task))
                .collect();
            self.check_channel_state(from, unconsumed, &saved)?;
        }
        // The task must not have saved tuples of a channel that does not exist or is not its own.
        let stray = self.task_history.in_flight(self.checkpoint).find(|state| {
            let is_endpoint = state.from == self.task || state.to == self.task;
            let topology = &self.dataflow.topology;
            !is_endpoint
                || !senders(topology, topology.component_of(state.to))
                    .any(|task| task == state.from)
        });
        match stray {
            Some(state) => Err(self.no_channel_violation(&state)),
            None => Ok(()),
        }
    }

    /// Compares the saved parts of one channel with its unconsumed tuples, by count and then by the
    /// fingerprint of their ids.
    fn check_channel_state(
        &self,
        from: TaskId,
        unconsumed: &[SentTuple],
        saved: &[(TaskId, ChannelState)],
    ) -> CheckResult<()> {
        let saved_count: u64 = saved.iter().map(|(_, state)| u64::from(state.tuples)).sum();
        if saved_count != unconsumed.len() as u64 {
            return Err(match unconsumed.first() {
                Some(first) if saved_count == 0 => {
                    self.left_out_violation(from, first, unconsumed.len() as u64)
                }
                _ => self.count_violation(from, unconsumed.len() as u64, saved_count, saved),
            });
        }
        let mut remaining = unconsumed;
        for (saver, state) in saved {
            let (expected, tail) = remaining.split_at(state.tuples as usize);
            if ids_fingerprint(expected) != state.fingerprint {
                return Err(self.contents_violation(from, *saver, expected, state));
            }
            remaining = tail;
        }
        Ok(())
    }

    #[cold]
    fn count_violation(
        &self,
        from: TaskId,
        expected: u64,
        found: u64,
        saved: &[(TaskId, ChannelState)],
    ) -> Box<Violation> {
        let finding = Finding::InFlightMiscounted {
            from,
            to: self.task,
            checkpoint: self.checkpoint,
            found,
            expected,
        };
        self.cut_violation(finding, from, saved.iter().map(|(_, state)| state.witness).collect())
    }

    #[cold]
    fn contents_violation(
        &self,
        from: TaskId,
        saver: TaskId,
        expected: &[SentTuple],
        state: &ChannelState,
    ) -> Box<Violation> {
        let none = TupleId { root: Root(0), child: Child::ROOT };
        let finding = Finding::InFlightDiffers {
            task: saver,
            from,
            to: self.task,
            checkpoint: self.checkpoint,
            tuples: expected.len() as u64,
            first: expected.first().map_or(none.into(), SentTuple::element),
        };
        self.cut_violation(finding, from, vec![state.witness])
    }

    #[cold]
    fn no_channel_violation(&self, state: &ChannelState) -> Box<Violation> {
        let finding = Finding::InFlightInvented {
            task: self.task,
            from: state.from,
            to: state.to,
            checkpoint: self.checkpoint,
            tuples: state.tuples.into(),
        };
        self.violation(finding, vec![state.witness])
    }

    /// Builds a violation whose evidence also has the snapshots of both ends of the channel.
    pub(crate) fn cut_violation(
        &self,
        finding: Finding,
        from: TaskId,
        mut events: Vec<Witness>,
    ) -> Box<Violation> {
        let cuts = [from, self.task].map(|task| self.history.cut_witness(task, self.checkpoint));
        events.extend(cuts.into_iter().flatten());
        events.cold_sort_by_key(|witness| witness.at);
        self.violation(finding, events)
    }
}
