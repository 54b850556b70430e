//! Verifies: that bolts are repeatable (`repeatable`). The first inputs of each generation are
//! executed by two copies of a bolt, with the same state. Before the first failure both are new: if
//! they differ, the bolt depends on the clock, on chance or on the order of a hash map. Later one
//! of them is the copy that has never been restarted: if they differ, the bolt keeps state in a
//! field.
//!
//! Does not verify: spouts; what shows only after many more inputs.

use smallvec::SmallVec;
use stormglass_engine::api::component::Bolt;
use stormglass_engine::api::topology::Component;
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::{Value, fingerprint};
use stormglass_engine::model::ids::TaskId;

use super::epoch::Running;
use crate::oracle::dataflow::Part;
use crate::oracle::keyed_state::KeyRow;
use crate::oracle::user_code::{Code, Execution, Output};

/// Number of inputs per generation that both copies execute.
const INPUTS: u32 = 200;

/// The other copy of a task's bolt.
#[derive(Clone, Debug)]
pub(crate) struct Twin {
    bolt: Box<dyn Bolt>,
    /// Inputs that it is still to execute.
    left: u32,
    /// It has never been restarted.
    survivor: bool,
}

/// A copy of a row: most have one cell.
type Cells = SmallVec<[Value; 1]>;

#[inline]
fn copy(cells: &[Value]) -> Cells {
    match cells {
        [] => Cells::new(),
        [one] => Cells::from_buf([one.clone()]),
        all => Cells::from_vec(all.to_vec()),
    }
}

/// What one copy did with an input.
#[derive(PartialEq, Eq)]
pub(crate) struct Deed {
    /// A digest of all that it emitted.
    said: u64,
    row: Option<Cells>,
    own: Cells,
}

impl Running<'_, '_> {
    /// What was done by the copy that counts.
    pub(crate) fn deed(&self) -> Deed {
        let (row, own) = self.rows();
        let row = row.and_then(KeyRow::existing);
        Deed { said: self.out.said.unwrap_or(0), row: row.map(copy), own: copy(own) }
    }
}

impl Twin {
    /// A new copy beside another new one.
    pub(crate) fn new(code: Code) -> Option<Twin> {
        let Code::Bolt(bolt) = code else { return None };
        Some(Twin { bolt, left: INPUTS, survivor: false })
    }
    /// A copy that lives on while the other one is new.
    pub(crate) fn survivor(code: Code) -> Option<Twin> {
        Some(Twin { survivor: true, ..Twin::new(code)? })
    }

    /// Whether it has executed enough inputs.
    #[inline]
    pub(crate) fn is_done(&self) -> bool {
        self.left == 0
    }

    /// Executes the next input on a copy of the state, and says whether it has never been
    /// restarted; none if there were enough.
    pub(crate) fn execute(
        &mut self,
        (component, part, task): (&Component, &Part, TaskId),
        tuple: &Tuple<'_>,
        (answers, watermark): (&[u64], i64),
        row: Option<&KeyRow<'_>>,
        own: &[Value],
    ) -> Option<(Deed, bool)> {
        self.left = self.left.checked_sub(1)?;
        let (mut row, mut own) = (row.map(|row| (copy(row.cells), *row.exists)), copy(own));
        let mut said =
            Said { component, part, task, answers: answers.iter(), watermark, digest: 0 };
        let row = row.as_mut().map(|(cells, exists)| KeyRow { cells, exists });
        let mut execution = Execution::new(&mut said, row, &mut own);
        if self.bolt.execute(tuple, &mut execution).is_err() {
            // It gives up, which is no result: in the engine its worker would end.
            self.left = 0;
            return None;
        }
        let row = execution.rows().0.and_then(KeyRow::existing).map(copy);
        Some((Deed { said: said.digest, row, own }, self.survivor))
    }
}

/// Adds an emission to a digest.
pub(crate) fn say(said: u64, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) -> u64 {
    let place = u64::from(stream.unwrap_or(u16::MAX)) << 16 | direct.map_or(0, |to| to.0.into());
    said.rotate_left(7).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ place ^ fingerprint(values)
}

/// A collector that keeps nothing but a digest.
struct Said<'a> {
    component: &'a Component,
    part: &'a Part,
    task: TaskId,
    answers: std::slice::Iter<'a, u64>,
    watermark: i64,
    digest: u64,
}

impl Output for Said<'_> {
    fn component(&self) -> &Component {
        self.component
    }
    fn default_stream(&self) -> Option<u16> {
        self.part.default_stream
    }
    fn task(&self) -> TaskId {
        self.task
    }
    fn answer(&mut self) -> u64 {
        self.answers.next().copied().unwrap_or(0)
    }
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        self.digest = say(self.digest, stream, direct, values);
    }
    fn watermark(&self) -> i64 {
        self.watermark
    }
}
