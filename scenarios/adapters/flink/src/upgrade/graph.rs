//! A model of the operator graph that Flink builds for a SQL job, and of its operator ids.
//!
//! A restore matches saved state to operators by these ids. The rows themselves are computed by the
//! bolts of the built-in engine, so each operator also says where those bolts keep its state.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use stormglass_api::value::{Value, fingerprint};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_sim::time::Span;
use stormglass_sql_operators::sort::Order;
use stormglass_sql_operators::window::WindowAssigner;
use stormglass_sql_operators::window::slicing::Slicing;
use stormglass_sql_plan::ScriptSettings;
use stormglass_sql_plan::physical::state_fields::{AccumulatorRow, StateField};

/// Declares the kinds of operators, each with Flink's name for it.
macro_rules! operator_kinds {
    ($($kind:ident)*) => {
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
        pub(super) enum OperatorKind {
            #[default]
            $($kind),*
        }

        impl OperatorKind {
            pub(super) fn name(self) -> &'static str {
                [$(stringify!($kind)),*][self as usize]
            }
        }
    };
}

operator_kinds! {
    Source Values WatermarkAssigner MiniBatchAssigner DropUpdateBefore ChangelogNormalize
    Calc Correlate LocalGroupAggregate GlobalGroupAggregate GroupAggregate OverAggregate
    WindowTableFunction LocalWindowAggregate GlobalWindowAggregate WindowAggregate
    GroupWindowAggregate Join IntervalJoin WindowJoin TemporalJoin LookupJoin
    Deduplicate Rank WindowRank TemporalSort Match
    ConstraintEnforcer WatermarkTimestampAssigner SinkMaterializer StreamRecordTimestampInserter
    Sink Writer Committer StreamingFileWriter PartitionCommitter
}

impl OperatorKind {
    /// Returns the part of a script that the operator serves.
    pub(super) fn sql_name(self) -> &'static str {
        use OperatorKind::*;
        match self {
            Source | WatermarkAssigner | MiniBatchAssigner | DropUpdateBefore => "source",
            ChangelogNormalize => "latest rows of",
            Values | Calc | Correlate => "SELECT",
            LocalGroupAggregate | GlobalGroupAggregate | GroupAggregate => "aggregation",
            OverAggregate => "OVER",
            WindowTableFunction => "window",
            LocalWindowAggregate
            | GlobalWindowAggregate
            | WindowAggregate
            | GroupWindowAggregate => "window aggregation",
            Join | IntervalJoin | WindowJoin | TemporalJoin | LookupJoin => "join",
            Deduplicate | Rank | WindowRank => "ranking",
            TemporalSort => "ORDER BY",
            Match => "MATCH_RECOGNIZE",
            WatermarkTimestampAssigner | SinkMaterializer => "upserts into",
            ConstraintEnforcer
            | StreamRecordTimestampInserter
            | Sink
            | Writer
            | Committer
            | StreamingFileWriter
            | PartitionCommitter => "sink",
        }
    }

    /// Whether the watermark removes all state, so that a drained job leaves none.
    pub(super) fn has_windows(self) -> bool {
        use OperatorKind::*;
        self.stores_watermark()
            || matches!(self, WindowTableFunction | LocalWindowAggregate | GroupWindowAggregate)
            || matches!(self, WindowJoin | IntervalJoin)
    }

    /// Only the operators of window functions store their watermark.
    pub(super) fn stores_watermark(self) -> bool {
        use OperatorKind::*;
        matches!(self, WindowAggregate | GlobalWindowAggregate | WindowRank)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct FlinkOperator {
    pub(super) kind: OperatorKind,
    /// The table of a source or a sink.
    pub(super) table: Option<usize>,
    pub(super) location: Range<usize>,
    pub(super) inputs: Vec<usize>,
    pub(super) parallelism: u32,
    /// The maximum parallelism, if it is set and not derived.
    pub(super) max_parallelism: Option<u32>,
    pub(super) is_chained: bool,
    /// Equal in two jobs if Flink's ids are. It is not Flink's hash.
    pub(super) id: u64,
    pub(super) key: Option<Vec<StateField>>,
    pub(super) states: Vec<NamedState>,
    pub(super) shape: StateShape,
    /// The conditions and parameters that decide which rows the operator stores or passes on.
    pub(super) rules: BTreeSet<String>,
    /// The output of a `Calc`.
    pub(super) projection: Vec<StateField>,
    /// Our bolts with this state. Flink runs equal parts of a job once.
    pub(super) bolts: Vec<BoltLayout>,
    /// Whether an upgrade of such an operator was recorded on a real Flink.
    pub(super) is_recorded: bool,
    pub(super) reads_updates: bool,
    /// The sinks that end with this operator.
    pub(super) sinks: Vec<SinkLayout>,
}

impl FlinkOperator {
    /// Whether two operators do the same, wherever they are in their graphs.
    pub(super) fn is_like(&self, other: &FlinkOperator) -> bool {
        (self.kind, &self.key, &self.states) == (other.kind, &other.key, &other.states)
            && (&self.shape, &self.rules) == (&other.shape, &other.rules)
            && self.projection == other.projection
    }
}

/// The rows that an insert writes.
#[derive(Clone, Debug, Default)]
pub(super) struct SinkLayout {
    pub(super) name: String,
    /// `None` if the rows are discarded.
    pub(super) place: Option<String>,
    pub(super) names: Vec<String>,
    pub(super) row: Vec<StateField>,
    /// Empty unless the sink takes upserts.
    pub(super) key: Vec<usize>,
    pub(super) key_format: String,
    pub(super) has_updates: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct NamedState {
    pub(super) name: &'static str,
    pub(super) kind: &'static str,
    pub(super) fields: Vec<StateField>,
}

/// The parameters that the contents of state depend on, and its type does not show.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) enum StateShape {
    #[default]
    Plain,
    Windows(WindowAssigner),
    /// The number of rows per key of a top-N or a frame.
    Rows(i64),
    /// The variables of a pattern, each with its quantifier.
    Pattern(Vec<(String, String)>),
}

/// Where one of our bolts stores the values of Flink's state.
#[derive(Clone, Debug, Default)]
pub(super) struct BoltLayout {
    pub(super) name: String,
    /// Per value of our key: its position in Flink's key, which has no constants.
    pub(super) key: Vec<Option<usize>>,
    /// Per input: the columns of our rows, and the indices of those that Flink stores.
    pub(super) rows: Vec<(Vec<StateField>, Vec<usize>)>,
    pub(super) accumulators: AccumulatorRow,
    /// Whether the bolt stores rows where Flink stores their accumulators.
    pub(super) recomputes: bool,
    pub(super) slicing: Option<Slicing>,
    pub(super) order: Vec<Order>,
    pub(super) ttl: Option<Span>,
}

pub(super) fn options(settings: &ScriptSettings) -> FlinkOptions {
    FlinkOptions::default().after(&settings.sets)
}

/// Assigns ids as `StreamGraphHasherV2` of Flink 1.20 and 2.3 does: from the place in breadth-first
/// order, the number of chained successors, and the ids of the inputs.
pub(super) fn assign_ids(graph: &mut [FlinkOperator]) {
    let mut queue: VecDeque<_> =
        (0..graph.len()).filter(|index| graph[*index].inputs.is_empty()).collect();
    let mut done = BTreeSet::new();
    while let Some(index) = queue.pop_front() {
        if !graph[index].inputs.iter().all(|input| done.contains(input)) {
            continue;
        }
        let mut successors: Vec<_> =
            (index..graph.len()).filter(|other| graph[*other].inputs.contains(&index)).collect();
        let chained = successors.iter().filter(|other| graph[**other].is_chained).count();
        let inputs = graph[index].inputs.iter().map(|input| graph[*input].id as i64);
        let parts = [done.len() as i64, chained as i64].into_iter().chain(inputs);
        graph[index].id = fingerprint(&parts.map(Value::Int).collect::<Vec<_>>());
        done.insert(index);
        successors.retain(|other| !queue.contains(other));
        queue.extend(successors);
    }
}

/// Returns an operator and all operators before it.
pub(super) fn upstream(graph: &[FlinkOperator], last: usize) -> Vec<&FlinkOperator> {
    let mut reached = BTreeSet::from([last]);
    for at in (0..=last).rev() {
        if reached.contains(&at) {
            reached.extend(&graph[at].inputs);
        }
    }
    reached.into_iter().map(|at| &graph[at]).collect()
}

/// Returns the rules before an operator that a row and its retraction must both pass.
pub(super) fn rules_on_updates(graph: &[FlinkOperator], at: usize) -> BTreeSet<String> {
    let before = graph[at].inputs.iter().flat_map(|input| upstream(graph, *input));
    before
        .filter(|operator| operator.reads_updates)
        .flat_map(|operator| operator.rules.clone())
        .collect()
}

/// Returns the pair if its values differ.
pub(super) fn differing<T: PartialEq>(pair: [T; 2]) -> Option<[T; 2]> {
    (pair[0] != pair[1]).then_some(pair)
}

/// Returns the rules that only one of two jobs has, if there are any.
pub(super) fn exclusive(both: [BTreeSet<String>; 2]) -> Option<[Vec<String>; 2]> {
    differing(both).map(|[old, new]| [&old - &new, &new - &old].map(Vec::from_iter))
}
