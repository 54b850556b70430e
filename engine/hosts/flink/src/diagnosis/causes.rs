//! The likely cause of a difference between an operator and its twin.

use stormglass_sim::time::Span;

use super::replay::{AtRestore, IDEAL, OperatorAt, Replay, merges_keys, rescaled_to};
use super::results::Bag;
use crate::graph::JobGraph;
use crate::protocol::{HostFailure, Influence, OperatorField, SessionMode};
use crate::session::Session;

/// A session, traced as it ran and as its twin.
pub(super) struct Evidence<'a> {
    session: &'a Session,
    surviving: &'a [usize],
    at_restore: AtRestore,
    pub(super) actual: Replay,
    pub(super) twin: Replay,
}

impl<'a> Evidence<'a> {
    pub(super) fn collect(
        session: &'a Session,
        surviving: &'a [usize],
    ) -> Result<Self, HostFailure> {
        let actual = Replay::as_it_ran(session, surviving)?;
        let at_restore = AtRestore::default();
        let twin = Replay::twin(session, surviving, IDEAL, &at_restore)?;
        let mut evidence = Evidence { session, surviving, at_restore, actual, twin };
        evidence.at_restore.restored_chains = evidence.regrouped_chains()?;
        if !evidence.at_restore.restored_chains.is_empty() {
            evidence.twin = Replay::twin(session, surviving, IDEAL, &evidence.at_restore)?;
        }
        Ok(evidence)
    }

    /// Returns the rescaled chains that diverge, although a restart at the savepoint loses nothing.
    /// They may only combine other keys than before, so their twin must be rescaled, too.
    fn regrouped_chains(&self) -> Result<Vec<usize>, HostFailure> {
        let operators = |chain: usize| self.graph().operators().filter(move |at| at.chain == chain);
        let mut chains = Vec::from_iter((0..self.graph().chains.len()).filter(|&chain| {
            let diverging = Vec::from_iter(operators(chain).filter(|at| self.diverges(*at)));
            merges_keys(self.session, chain)
                && !diverging.is_empty()
                && diverging.iter().all(|at| !self.actual[*at].uses.contains(&Influence::ListState))
        }));
        if chains.is_empty() || !self.actual.exceptions.is_empty() {
            return Ok(Vec::new());
        }
        let restart = AtRestore { restarts_old_tasks: true, ..AtRestore::default() };
        let restarted = Replay::twin(self.session, self.surviving, IDEAL, &restart)?;
        chains.retain(|&chain| {
            operators(chain).all(|at| restarted[at].output() == self.twin[at].output())
        });
        Ok(chains)
    }

    /// Returns a twin whose watermarks outlast each failover, if there are some and no savepoint.
    pub(super) fn with_kept_watermarks(&self) -> Option<Replay> {
        if self.actual.watermarks.is_empty() || !self.session.savepoint.is_empty() {
            return None;
        }
        let restores = AtRestore { keeps_watermarks: true, ..AtRestore::default() };
        let twin = Replay::twin(self.session, self.surviving, IDEAL, &restores);
        twin.ok().filter(|twin| twin.exceptions.is_empty())
    }

    /// Names the cause if an output or exception is gone when state does not age in the outage.
    pub(super) fn expiry_in_outage(&self, at: OperatorAt) -> Option<String> {
        let outage = Some(Span::millis(self.session.delay as u64)).filter(|it| !it.is_zero())?;
        let mode = SessionMode { keeps_state: true, ..IDEAL };
        let other = Replay::twin(self.session, self.surviving, mode, &self.at_restore).ok()?;
        let has_changed =
            other[at].output() != self.twin[at].output() || !self.twin.exceptions.is_empty();
        let operator = &self.graph().operator(at).label;
        (has_changed && other.exceptions.is_empty())
            .then(|| format!("state of {operator} has expired in an outage of {outage}"))
    }

    fn graph(&self) -> &JobGraph {
        &self.session.job().graph
    }

    fn is_rescaled(&self, at: OperatorAt) -> bool {
        rescaled_to(self.session, at.chain).is_some()
    }

    /// Whether an operator emits other records than its twin, although it gets the same.
    pub(super) fn diverges(&self, at: OperatorAt) -> bool {
        let differs = |index| {
            let at = OperatorAt { index, ..at };
            self.actual[at].output() != self.twin[at].output()
        };
        differs(at.index) && !self.graph().operator(at).fed_by.is_some_and(differs)
    }

    /// Returns a reason for which a right operator differs from its twin.
    pub(super) fn legal_influence(&self, at: OperatorAt) -> Option<Influence> {
        // Calls that a restore repeats can be answered in another order.
        let is_reordered = |index| {
            let at = OperatorAt { index, ..at };
            self.actual[at].uses.contains(&Influence::AsyncCalls)
                && self.actual[at].outputs != self.twin[at].outputs
        };
        let feeder =
            |index: &usize| self.graph().operator(OperatorAt { index: *index, ..at }).fed_by;
        if std::iter::successors(feeder(&at.index), feeder).any(is_reordered) {
            return Some(Influence::AsyncCalls);
        }
        let trace = &self.actual[at];
        trace.uses.union(&trace.uses_at_start).copied().find(|influence| match influence {
            Influence::Clock | Influence::Random => {
                trace.uses_at_start.contains(influence) && self.depends_on_start(at)
                    || trace.uses.contains(&Influence::AsyncCalls)
            }
            Influence::Subtask => self.is_rescaled(at),
            Influence::ListState => self.is_rescaled(at) && !self.graph().operator(at).is_keyed,
            Influence::MapOrder => self.has_only_reordered_entries(at),
            Influence::AsyncCalls | Influence::AfterBarrier | Influence::Watermark => false,
        })
    }

    /// Whether its states survive their serializers, and each output has the words of the twin's.
    /// A serializer does not keep the capacity of a hash table, on which its order depends.
    fn has_only_reordered_entries(&self, at: OperatorAt) -> bool {
        let is_separator = |c: char| !c.is_alphanumeric() && !matches!(c, '-' | '.');
        let [actual, twin] = [&self.actual, &self.twin].map(|replay| {
            Bag::from_iter(replay[at].outputs.iter().map(|output| {
                let mut words = Vec::from_iter(output.text.split(is_separator));
                words.sort_unstable();
                words.join(" ")
            }))
        });
        self.diverges(at) && actual == twin && self.twin[at].altered_states.is_empty()
    }

    /// Whether the time or the seed of its start, which a restore changes, shows in its output.
    fn depends_on_start(&self, at: OperatorAt) -> bool {
        let other = Replay::twin(
            &self.session.with_other_starts(),
            self.surviving,
            IDEAL,
            &self.at_restore,
        );
        !other.is_ok_and(|other| other[at].output() == self.twin[at].output())
    }

    /// Whether the twin of an operator changes with the mode.
    fn depends_on(&self, mode: SessionMode, at: OperatorAt) -> Result<bool, HostFailure> {
        let other = Replay::twin(self.session, self.surviving, mode, &self.at_restore)?;
        Ok(other[at].output() != self.twin[at].output() || other.exceptions.contains_key(&at.chain))
    }

    /// Returns each field that differs at a start, as the twin has it and as the task has it.
    fn lost_fields(&self, at: OperatorAt) -> Vec<[&OperatorField; 2]> {
        let mut lost: Vec<[&OperatorField; 2]> = Vec::new();
        for (key, kept) in &self.twin[at].fields {
            let found = self.actual[at].fields.get(key).filter(|found| found.text != kept.text);
            let is_new = lost.iter().all(|[known, _]| known.name != kept.name);
            lost.extend(found.filter(|_| is_new).map(|found| [kept, found]));
        }
        lost
    }

    pub(super) fn steps(&self, at: OperatorAt) -> Vec<String> {
        super::steps::describe(self.session, at, &self.actual[at], &self.twin[at])
    }

    /// Names the mistake and its remedy. Each way in which the run differs from the twin is tried
    /// alone: the static fields of `main`, the backend, and the restores.
    pub(super) fn mistake(&self, at: OperatorAt) -> Result<String, HostFailure> {
        let set_in_main = &self.graph().set_in_main;
        if !set_in_main.is_empty()
            && self.depends_on(SessionMode { shares_statics_of_main: false, ..IDEAL }, at)?
        {
            return Ok(format!(
                "a static field that is set in `main` (`{}`) has its initial value on the workers; \
                 pass the value to the function's constructor",
                set_in_main.join("`, `")
            ));
        }
        let altered =
            self.twin[at].altered_states.first().map(|OperatorField { name, text, .. }| {
                format!("the type of state `{name}` does not survive its serializer: {text:.200}")
            });
        if self.session.mode.uses_rocksdb
            && self.depends_on(SessionMode { uses_rocksdb: true, ..IDEAL }, at)?
        {
            return Ok(altered.unwrap_or_else(|| {
                "RocksDB and the heap give different results, most likely because state is changed \
                 without `update`; write each changed value back"
                    .into()
            }));
        }
        if self.actual[at].uses.contains(&Influence::AfterBarrier) {
            return Ok(
                "records that it emits in `snapshotState` follow the barrier, so a restore \
                       loses them; keep them in state, or emit them in an operator's \
                       `prepareSnapshotPreBarrier`"
                    .into(),
            );
        }
        if self.is_rescaled(at) && self.actual[at].uses.contains(&Influence::ListState) {
            return Ok("a rescale deals out operator list state without regard to keys; \
                       keep data of a key in keyed state"
                .into());
        }
        let source = self.graph().chains[at.chain].source.as_ref().filter(|_| at.index == 0);
        if source.is_some_and(|source| source.topics.is_empty()) {
            return Ok("the source does not resume where its snapshot was taken".into());
        }
        let lost = self.lost_fields(at).into_iter().take(3).map(|[kept, found]| {
            let kind = if kept.is_static { "static field" } else { "field" };
            format!(
                "the {kind} `{}` is {:.60} at the checkpoint and {:.60} after the restore",
                kept.name, kept.text, found.text
            )
        });
        Ok(match (Vec::from_iter(lost).join(", "), altered) {
            (lost, None) if lost.is_empty() => {
                "it does not continue from its checkpoint; keep all data in Flink's state".into()
            }
            (lost, None) if self.actual[at].uses.contains(&Influence::ListState) => format!(
                "{lost}; restore it from Flink's state, and note that union state gives each task \
                 the entries of all"
            ),
            (lost, None) => format!("{lost}; keep such data in Flink's state, or set it in `open`"),
            (lost, Some(altered)) if lost.is_empty() => altered,
            (lost, Some(altered)) => format!("{altered}; and {lost}"),
        })
    }
}
