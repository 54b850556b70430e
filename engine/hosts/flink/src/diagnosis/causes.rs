//! Finds the likely root cause of a difference between an operator and its shadow operator.
//!
//! A shadow operator gets the same calls as the real one, but keeps its objects instead of being
//! restored (see `replay`). Causes are found by repeating the shadow run with one condition
//! changed.

use stormglass_sim::time::Span;

use super::replay::{AtRestore, IDEAL, OperatorAt, Replay, merges_keys, rescaled_to};
use super::results::Bag;
use crate::calls::CallFailure;
use crate::graph::JobGraph;
use crate::protocol::{HostFailure, Influence, OperatorField, SessionMode};
use crate::session::Session;

/// Two traced replays of a session: as it ran, and as its shadow run.
pub(super) struct Evidence<'a> {
    session: &'a Session,
    /// The indexes of the session's calls that no restore has undone.
    surviving: &'a [usize],
    at_restore: AtRestore,
    pub(super) actual: Replay,
    pub(super) shadow: Replay,
}

impl<'a> Evidence<'a> {
    pub(super) fn collect(
        session: &'a Session,
        surviving: &'a [usize],
    ) -> Result<Self, HostFailure> {
        let actual = Replay::as_it_ran(session, surviving)?;
        let at_restore = AtRestore::default();
        let shadow = Replay::shadow(session, surviving, IDEAL, &at_restore)?;
        let mut evidence = Evidence { session, surviving, at_restore, actual, shadow };
        evidence.at_restore.restored_chains = evidence.regrouped_chains()?;
        if !evidence.at_restore.restored_chains.is_empty() {
            evidence.shadow = Replay::shadow(session, surviving, IDEAL, &evidence.at_restore)?;
        }
        Ok(evidence)
    }

    /// Returns the rescaled chains that diverge although a plain restart at the savepoint loses
    /// nothing. They may merely combine different keys now, so their shadow must be rescaled too.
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
        let restarted = Replay::shadow(self.session, self.surviving, IDEAL, &restart)?;
        chains.retain(|&chain| {
            operators(chain).all(|at| restarted[at].output() == self.shadow[at].output())
        });
        Ok(chains)
    }

    /// Returns a shadow run that keeps its watermarks across failovers. `None` if the run has no
    /// watermarks or starts from a savepoint.
    pub(super) fn with_kept_watermarks(&self) -> Option<Replay> {
        if self.actual.watermarks.is_empty() || !self.session.savepoint.is_empty() {
            return None;
        }
        let restores = AtRestore { keeps_watermarks: true, ..AtRestore::default() };
        let shadow = Replay::shadow(self.session, self.surviving, IDEAL, &restores);
        shadow.ok().filter(|shadow| shadow.exceptions.is_empty())
    }

    /// Blames state TTL if an output or exception changes when state does not age during the
    /// outage.
    pub(super) fn expiry_in_outage(&self, at: OperatorAt) -> Option<String> {
        let outage =
            Some(Span::millis(self.session.delay as u64)).filter(|delay| !delay.is_zero())?;
        let mode = SessionMode { keeps_state: true, ..IDEAL };
        let other = Replay::shadow(self.session, self.surviving, mode, &self.at_restore).ok()?;
        let has_changed =
            other[at].output() != self.shadow[at].output() || !self.shadow.exceptions.is_empty();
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

    /// Whether an operator emits different records than its shadow for the same input.
    pub(super) fn diverges(&self, at: OperatorAt) -> bool {
        let differs = |index| {
            let at = OperatorAt { index, ..at };
            self.actual[at].output() != self.shadow[at].output()
        };
        differs(at.index) && !self.graph().operator(at).fed_by.is_some_and(differs)
    }

    /// Returns a legitimate reason why a correct operator would differ from its shadow.
    pub(super) fn legal_influence(&self, at: OperatorAt) -> Option<Influence> {
        // Calls that a restore repeats can be answered in another order.
        let is_reordered = |index| {
            let at = OperatorAt { index, ..at };
            self.actual[at].uses.contains(&Influence::AsyncCalls)
                && self.actual[at].outputs != self.shadow[at].outputs
        };
        // Walk upstream within the chain.
        let feeder =
            |index: &usize| self.graph().operator(OperatorAt { index: *index, ..at }).fed_by;
        if std::iter::successors(feeder(&at.index), feeder).any(is_reordered) {
            return Some(Influence::AsyncCalls);
        }
        let trace = &self.actual[at];
        // The shadow has the same clock, seeds and order, so an influence counts only where a
        // restore or a rescale changes it.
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

    /// Whether its state survives serialization, and its outputs differ from the shadow's only in
    /// word order. Serializers do not keep a hash table's capacity, on which its order depends.
    fn has_only_reordered_entries(&self, at: OperatorAt) -> bool {
        let is_separator = |c: char| !c.is_alphanumeric() && !matches!(c, '-' | '.');
        let [actual, shadow] = [&self.actual, &self.shadow].map(|replay| {
            Bag::from_iter(replay[at].outputs.iter().map(|output| {
                let mut words = Vec::from_iter(output.text.split(is_separator));
                words.sort_unstable();
                words.join(" ")
            }))
        });
        self.diverges(at) && actual == shadow && self.shadow[at].altered_states.is_empty()
    }

    /// Whether its output depends on the time or the seed at its start, which a restore changes.
    fn depends_on_start(&self, at: OperatorAt) -> bool {
        let other = Replay::shadow(
            &self.session.with_other_starts(),
            self.surviving,
            IDEAL,
            &self.at_restore,
        );
        !other.is_ok_and(|other| other[at].output() == self.shadow[at].output())
    }

    /// Whether the shadow of an operator changes with the mode.
    fn depends_on(&self, mode: SessionMode, at: OperatorAt) -> Result<bool, HostFailure> {
        let other = Replay::shadow(self.session, self.surviving, mode, &self.at_restore)?;
        Ok(other[at].output() != self.shadow[at].output()
            || other.exceptions.contains_key(&at.chain))
    }

    /// Returns each field that differs after a task starts: the shadow's value, then the task's.
    fn lost_fields(&self, at: OperatorAt) -> Vec<[&OperatorField; 2]> {
        let mut lost: Vec<[&OperatorField; 2]> = Vec::new();
        for (key, in_shadow) in &self.shadow[at].fields {
            let restored =
                self.actual[at].fields.get(key).filter(|restored| restored.text != in_shadow.text);
            let is_new = lost.iter().all(|[known, _]| known.name != in_shadow.name);
            lost.extend(restored.filter(|_| is_new).map(|restored| [in_shadow, restored]));
        }
        lost
    }

    pub(super) fn steps(&self, at: OperatorAt) -> Vec<String> {
        super::steps::describe(self.session, at, &self.actual[at], &self.shadow[at])
    }

    /// Blames the failed call if the operator is like its shadow when that succeeds.
    pub(super) fn caused_by_failed_call(&self, at: OperatorAt) -> Option<String> {
        let cause = failed_call_cause(self.session)?;
        let mut session = self.session.clone();
        session.mode.failed_call = None;
        let other = Replay::as_it_ran(&session, self.surviving).ok()?;
        let is_cured =
            other[at].output() == self.shadow[at].output() && other.exceptions.is_empty();
        is_cured.then_some(cause)
    }

    /// Names the likely cause and its remedy. Each way in which the run differs from the shadow run
    /// is tried alone: a failed call, the static fields of `main`, the backend, and the restores.
    pub(super) fn likely_cause(&self, at: OperatorAt) -> Result<String, HostFailure> {
        if let Some(cause) = self.caused_by_failed_call(at) {
            return Ok(cause);
        }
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
            self.shadow[at].altered_states.first().map(|OperatorField { name, text, .. }| {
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
            return Ok("a rescale redistributes operator list state without regard to keys; \
                       keep data of a key in keyed state"
                .into());
        }
        let source = self.graph().chains[at.chain].source.as_ref().filter(|_| at.index == 0);
        if source.is_some_and(|source| source.topics.is_empty()) {
            return Ok("the source does not resume where its snapshot was taken".into());
        }
        let lost = self.lost_fields(at).into_iter().take(3).map(|[in_shadow, restored]| {
            let kind = if in_shadow.is_static { "static field" } else { "field" };
            format!(
                "the {kind} `{}` is {:.60} at the checkpoint and {:.60} after the restore",
                in_shadow.name, in_shadow.text, restored.text
            )
        });
        Ok(match (Vec::from_iter(lost).join(", "), altered) {
            (lost, None) if lost.is_empty() => {
                "it does not continue from its checkpoint; keep all data in Flink's state".into()
            }
            (lost, None) if self.actual[at].uses.contains(&Influence::ListState) => format!(
                "{lost}; restore it from Flink's state, and note that union state gives each task \
                 the entries of all tasks"
            ),
            (lost, None) => format!("{lost}; keep such data in Flink's state, or set it in `open`"),
            (lost, Some(altered)) if lost.is_empty() => altered,
            (lost, Some(altered)) => format!("{altered}; and {lost}"),
        })
    }
}

/// Describes the call that has failed in a session, if any, as the cause of wrong output.
pub(super) fn failed_call_cause(session: &Session) -> Option<String> {
    let how = session.mode.failed_call?.how;
    let mut systems = session.called_systems().ok()?.into_iter();
    let (system, call) = systems.find_map(|(system, call)| Some((system, call?)))?;
    let (end, remedy) = match how {
        CallFailure::Hang => ("took long", "wait for each pending write at a checkpoint"),
        CallFailure::LoseAnswer => (
            "took effect, but threw",
            "fail the task before the next checkpoint, or make the retry idempotent",
        ),
        CallFailure::Fail if system.starts_with("service") => (
            "got status 503",
            "check each status, and retry before a later write, or fail the task before the next \
             checkpoint",
        ),
        _ => ("failed", "repeat it with a new handle, or fail the task before the next checkpoint"),
    };
    let place = call.place.map(|place| format!(" at {place}")).unwrap_or_default();
    Some(format!(
        "a call of {} to the {system}{place} {end}; {remedy}, or exclude this with `--set \
         topology.jar.failed-call=none`",
        call.operator
    ))
}
