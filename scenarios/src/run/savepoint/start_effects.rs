//! Computes the duplicates and losses that result when a deployment does not start exactly where
//! the previous one ended.

use stormglass_api::ids::CheckpointId;
use stormglass_api::topology::{Component, ComponentKind, Delivery, SourceKind};
use stormglass_reference::dataflow::Dataflow;

use super::old_run::{SavedProgress, SpoutOffsets};
use super::state_match::{OFFSETS, cells};
use crate::outcome::{UpgradeEffect, UpgradedState};

/// A new deployment, and the offsets at which it begins.
pub(crate) struct JobStart<'a> {
    pub job: &'a Dataflow,
    pub offsets: SpoutOffsets,
    /// The offsets of the last checkpoint of the old job.
    pub reached: SpoutOffsets,
    pub saved: &'a SavedProgress,
    pub restores_state: bool,
    /// The checkpoint from which the `offsets` are taken.
    pub resumed: Option<CheckpointId>,
}

pub(crate) fn is_idempotent(sink: &Component) -> bool {
    matches!(sink.kind, ComponentKind::Sink(Delivery::Idempotent))
}

pub(crate) fn is_transactional(sink: &Component) -> bool {
    matches!(sink.kind, ComponentKind::Sink(Delivery::Transactional))
}

fn records(count: u64) -> String {
    format!("{count} record{}", if count == 1 { "" } else { "s" })
}

impl JobStart<'_> {
    /// Returns the number of records that a spout reads although their outputs were committed.
    pub(super) fn repeated(&self, spout: &Component) -> u64 {
        match spout.source.kind {
            SourceKind::Log => self.saved.published.records_since(&self.offsets, spout),
            _ => 0,
        }
    }

    /// Returns the number of records of a spout that are neither in the state nor read again.
    fn skipped(&self, spout: &Component) -> u64 {
        let removed =
            self.saved.published.records_since(&self.offsets, spout) - self.repeated(spout);
        let before = self.offsets.records_since(&SpoutOffsets::default(), spout);
        removed + if self.restores_state { 0 } else { before }
    }

    /// Returns the number of records that the old job was due to replay, but had not read again
    /// when it ended.
    fn passed_over(&self, spout: &Component) -> u64 {
        match spout.source.kind {
            SourceKind::Log => self.offsets.records_since(&self.reached, spout),
            _ => 0,
        }
    }

    /// Whether a sink is left with stale values, which the old job wrote during an unfinished
    /// replay.
    pub(crate) fn outdates_rows(&self, sink: &Component) -> bool {
        is_idempotent(sink) && self.total(sink, Self::passed_over) > 0
    }

    /// Whether a sink is known to have published nothing after the starting point.
    fn has_no_later_outputs(&self, sink: &Component) -> bool {
        let starts_over = !self.restores_state && self.total(sink, Self::before_commit) > 0;
        let resumed = self.resumed.filter(|_| !starts_over);
        self.saved.last_outputs.get(sink.name.as_str()).is_some_and(|last| *last <= resumed)
    }

    /// Returns the number of records by which a spout starts before the last commit of offsets.
    fn before_commit(&self, spout: &Component) -> u64 {
        self.saved.committed.records_since(&self.offsets, spout)
    }

    /// Returns the sum over the spouts whose records reach a component.
    pub(super) fn total(&self, component: &Component, count: fn(&Self, &Component) -> u64) -> u64 {
        let reaches = |spout: &&Component| {
            spout.id == component.id
                || self.job.upstream(component).any(|upstream| upstream.id == spout.id)
        };
        self.job.topology.spouts().filter(reaches).map(|spout| count(self, spout)).sum()
    }

    /// Returns the number of a component's in-flight tuples that are lost because the unaligned
    /// checkpoint that contains them is not restored.
    pub(crate) fn lost_in_flight(&self, component: &Component) -> Option<u64> {
        let count = self.saved.in_flight.get(component.name.as_str()).copied();
        count.filter(|_| !self.restores_state && self.total(component, Self::skipped) > 0)
    }

    pub(crate) fn skips_records(&self) -> bool {
        self.job.topology.spouts().any(|spout| self.skipped(spout) > 0)
    }

    /// Returns what this start repeats, loses or recomputes in the offsets, outputs and states of
    /// each component.
    pub(crate) fn effects(&self) -> Vec<UpgradedState> {
        use UpgradeEffect::{CountedTwice, Lost, New, Repeated, Rewound};
        let mut effects = Vec::new();
        for component in self.job.topology.in_order() {
            let mut add = |state: &str, effect, reason| {
                effects.push(UpgradedState::new(&component.name, state, effect, reason))
            };
            let repeated = self.total(component, Self::repeated);
            let skipped = self.total(component, Self::skipped);
            let again = format!("gets the outputs of {} again", records(repeated));
            match component.kind {
                _ if self.outdates_rows(component) => {
                    let behind = records(self.total(component, Self::passed_over));
                    add(
                        "outputs",
                        Lost,
                        format!(
                            "the old job reverted them during a replay, and ended {behind} before \
                             the new start offsets"
                        ),
                    );
                }
                _ if repeated == 0 || self.has_no_later_outputs(component) => {}
                ComponentKind::Spout(_) => {
                    add(OFFSETS, Rewound, format!("reads {} again", records(repeated)))
                }
                ComponentKind::Sink(Delivery::Idempotent) if skipped > 0 => add(
                    "outputs",
                    Rewound,
                    again + ", and rows that depend on lost state stay wrong",
                ),
                ComponentKind::Sink(Delivery::Idempotent) => add(
                    "outputs",
                    Rewound,
                    again + ", so rows temporarily revert to earlier values",
                ),
                ComponentKind::Sink(Delivery::Aggregating) => add("outputs", CountedTwice, again),
                ComponentKind::Sink(_) => add("outputs", Repeated, again),
                _ => {}
            }
            if let Some(count) = self.lost_in_flight(component) {
                add(
                    "tuples in flight",
                    Lost,
                    format!("{count} in the unaligned checkpoint, which is not restored"),
                );
            }
            let partitions = component.has_partition_state.then_some("partition state");
            for state in cells(component).map(|cell| cell.name).chain(partitions) {
                if skipped > 0 {
                    add(
                        state,
                        Lost,
                        format!("lacks {} before the start offsets", records(skipped)),
                    );
                } else if !self.restores_state {
                    add(state, New, "is computed again from the first record".into());
                }
            }
        }
        effects
    }
}

/// Returns the effect of a drain on the event-time bolts for which `has_more` is true of an
/// upstream spout.
pub(crate) fn of_drain(
    job: &Dataflow,
    has_more: impl Fn(&Component) -> bool,
) -> Vec<UpgradedState> {
    let waiting = job.topology.components().iter().filter(|bolt| {
        bolt.timing.watermark_slot.is_some()
            && (bolt.is_keyed() || bolt.is_hosted())
            && job.upstream(bolt).any(|spout| spout.inputs.is_empty() && has_more(spout))
    });
    let reason = "the final watermark fired its timers before all records had arrived";
    waiting
        .map(|bolt| {
            UpgradedState::new(&bolt.name, "event time", UpgradeEffect::EndedEarly, reason.into())
        })
        .collect()
}

/// Adds the effects of a start to the matched states. A state with such an effect is no longer
/// listed as kept.
pub(crate) fn add_to(states: &mut Vec<UpgradedState>, effects: &[UpgradedState]) {
    states.retain(|matched| {
        matched.effect != UpgradeEffect::Kept
            || !effects.iter().any(|effect| {
                effect.component == matched.component && effect.state == matched.state
            })
    });
    states.extend_from_slice(effects);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_at_the_start_overrides_a_match() {
        let state = |name, effect| UpgradedState::new("count", name, effect, String::new());
        let (kept, lost) = (UpgradeEffect::Kept, UpgradeEffect::Lost);
        let mut states = vec![state("total", kept), state("sum", kept)];
        add_to(&mut states, &[state("total", lost)]);
        assert_eq!(states, [state("sum", kept), state("total", lost)]);
    }
}
