//! Verifies that bolts are repeatable (`repeatable`). Two copies of a bolt execute the inputs and
//! timers of each generation on the same state.
//!
//! Before the first failure, both copies are fresh: if they differ, the bolt depends on the clock,
//! on randomness or on hash map order. After a failure, one copy survives from the previous
//! generation: if they differ, the bolt keeps state in a field. A field may matter only much later,
//! so this comparison lasts until the end of the run for each bolt that could have such a field.
//!
//! All other comparisons end after the first inputs. Spouts and later inputs are executed by the
//! engine and once by the oracle. A difference between those two violates `state-equals-oracle` or
//! `output-equals-oracle`. No check finds a field of a spout that both lose in a restart.
//!
//! The oracle executes the job's code again, outside the cluster. Its own copy of a bolt is the
//! *primary*, and the second copy is the *shadow*. A row is the keyed state of one key, with one
//! cell per declared state.

use smallvec::SmallVec;
use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::value::Value;

use super::collector::{Emitter, OracleExecution, add_to_digest};
use crate::keyed_state::KeyRow;
use crate::user_code::{Execution, RecordedHost, UserCode};

/// Number of inputs per generation that both copies execute at least.
const COMPARED_INPUTS: u64 = 200;

/// The second copy of a task's bolt.
#[derive(Clone, Debug)]
pub(crate) struct ShadowBolt {
    bolt: Box<dyn Bolt>,
    /// Number of inputs still to compare.
    remaining: u64,
    /// Whether this copy survived a restart with its fields intact.
    is_survivor: bool,
}

/// A copy of a row. Most rows have one cell.
type Cells = SmallVec<Value, 1>;

#[inline]
fn copy(cells: &[Value]) -> Cells {
    match cells {
        [] => Cells::new(),
        [only] => Cells::from([only.clone()]),
        all => Cells::from_vec(all.to_vec()),
    }
}

/// Emissions and resulting state of one execution.
#[derive(PartialEq, Eq)]
pub(crate) struct ExecutionResult {
    digest: u64,
    row: Option<Cells>,
    operator_state: Cells,
}

impl OracleExecution<'_, '_> {
    /// Starts to record the result of the primary copy's execution.
    pub(crate) fn begin_result(&mut self) {
        self.out.digest = Some(0);
    }

    /// Ends that recording, and returns the result.
    pub(crate) fn take_result(&mut self) -> ExecutionResult {
        let digest = self.out.digest.take().unwrap_or(0);
        let (row, operator_state) = self.rows();
        let row = row.and_then(KeyRow::existing);
        ExecutionResult { digest, row: row.map(copy), operator_state: copy(operator_state) }
    }
}

impl ShadowBolt {
    /// Wraps a fresh copy of a bolt. Returns `None` for other components.
    pub(crate) fn new(code: UserCode) -> Option<ShadowBolt> {
        let UserCode::Bolt(bolt) = code else { return None };
        Some(ShadowBolt { bolt, remaining: COMPARED_INPUTS, is_survivor: false })
    }
    /// Wraps the copy from the previous generation, for comparison with a fresh copy.
    pub(crate) fn survivor(code: UserCode) -> Option<ShadowBolt> {
        ShadowBolt::new(code).map(ShadowBolt::survive)
    }

    fn survive(self) -> ShadowBolt {
        let remaining =
            if self.bolt.may_keep_state_in_fields() { u64::MAX } else { COMPARED_INPUTS };
        ShadowBolt { remaining, is_survivor: true, ..self }
    }

    /// Keeps a survivor through another restart, if it has executed all inputs since the last one.
    pub(crate) fn surviving_again(self) -> Option<ShadowBolt> {
        (self.is_survivor && !self.is_done()).then(|| self.survive())
    }

    /// Whether enough inputs have been compared.
    #[inline]
    pub(crate) fn is_done(&self) -> bool {
        self.remaining == 0
    }

    /// Counts an input as compared.
    pub(super) fn count_input(&mut self) {
        self.remaining = self.remaining.saturating_sub(1);
    }

    /// Calls the bolt on a copy of the state that `primary` has. Returns the result and whether
    /// this copy is a survivor; `None` if enough inputs have been compared or the bolt fails.
    pub(super) fn call(
        &mut self,
        primary: &OracleExecution<'_, '_>,
        method: &dyn Fn(&mut dyn Bolt, &mut dyn BoltContext) -> Outcome,
    ) -> Option<(ExecutionResult, bool)> {
        if self.is_done() {
            return None;
        }
        let Emitter { component, routing, task, .. } = primary.out.emitter;
        let mut digest = 0;
        let mut collector = RecordedHost {
            component,
            routing,
            task,
            watermark: primary.out.watermark,
            // Earlier timers of the same input have read some of its values.
            nondet_values: primary.out.nondet_values.get(primary.out.nondet_calls..),
            send: |stream, direct, values: &[Value]| {
                digest = add_to_digest(digest, stream, direct, values);
            },
        };
        let (row, operator_state) = primary.rows();
        let (mut row, mut shadow_state) =
            (row.map(|row| (copy(row.cells), *row.exists)), copy(operator_state));

        let timers = &mut Default::default();
        let row = row.as_mut().map(|(cells, exists)| KeyRow { cells, exists, timers });
        let mut execution = Execution::new(&mut collector, row, &mut shadow_state);
        execution.clock = primary.clock;
        if method(&mut *self.bolt, &mut execution).is_err() {
            // A failure is not a result to compare: in the engine, the worker would exit.
            self.remaining = 0;
            return None;
        }
        let row = execution.rows().0.and_then(KeyRow::existing).map(copy);
        let result = ExecutionResult { digest, row, operator_state: shadow_state };
        Some((result, self.is_survivor))
    }
}
