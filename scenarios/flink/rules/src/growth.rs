//! The limits of each operator's state, as they follow from the plan.

use stormglass_sim::time::Span;

use crate::aggregate::{Aggregate, AggregateCall};
use crate::binder::MAX_DELAY_MS;
use crate::catalog::Table;
use crate::hazards::PlanHazard;
use crate::relation::{Column, Operator, Relation, Role, Step, has_window};
use crate::upsert_keys::{UpsertKeys, is_constant};

const JOIN: &str = "join";

/// The way in which the state of an operator grows.
#[derive(Clone, Debug)]
pub struct StateGrowth {
    /// Name of the bolt.
    pub component: String,
    /// The operator in the words of SQL.
    pub operator: &'static str,
    /// Position in the script, in bytes.
    pub offset: usize,
    /// Time after which an entry is removed; `None` if it stays.
    pub horizon: Option<Span>,
    /// Whether the horizon is a time to live. Otherwise watermarks or timers remove the entries.
    pub expires: bool,
    /// Maximum number of entries of a key; `None` if each row can add one.
    pub entries_per_key: Option<u64>,
    pub has_one_key: bool,
}

/// Returns the size in milliseconds and the number of slices of the nearest windows in a tree.
fn windows(relation: &Relation) -> Option<(i64, u64)> {
    match &relation.operator {
        Operator::Step(Step::Windows(_, windows)) => Some((
            windows.size,
            if windows.is_cumulative { 2 } else { (windows.size / windows.step).max(1) as u64 },
        )),
        Operator::Sessions { gap, .. } => Some((*gap, 1)),
        _ => relation.inputs.iter().find_map(windows),
    }
}

impl StateGrowth {
    /// Returns the growth of an operator that keeps one entry per key for ever.
    pub(crate) fn per_key(component: &str, operator: &'static str, offset: usize) -> StateGrowth {
        StateGrowth {
            component: component.into(),
            operator,
            offset,
            horizon: None,
            expires: false,
            entries_per_key: Some(1),
            has_one_key: false,
        }
    }

    /// Whether the size has a limit, whatever the number of keys.
    pub fn is_bounded(&self) -> bool {
        self.horizon.is_some() || self.has_one_key && self.entries_per_key.is_some()
    }

    /// Limits the state by its time to live. A join needs one for each side.
    pub(crate) fn apply_ttl(&mut self, hazards: &[PlanHazard]) {
        let states = hazards.iter().filter_map(|hazard| hazard.state.as_ref());
        let ttls: Vec<Span> =
            states.filter(|state| state.bolt == self.component).map(|state| state.ttl).collect();
        // Each row renews a list of values as a whole.
        if ttls.len() > usize::from(self.operator == JOIN)
            && (self.operator == JOIN || self.entries_per_key.is_some())
        {
            (self.horizon, self.expires) = (ttls.into_iter().max(), true);
        }
    }

    /// Fills in the limits of an operator; `None` if it has no state in Flink. `interval` is that
    /// of an interval join in milliseconds, and `retracts` tells whether an input has updates.
    pub(crate) fn of(
        mut self,
        relation: &Relation,
        tables: &[Table],
        interval: Option<i64>,
        retracts: bool,
    ) -> Option<StateGrowth> {
        let inputs = &relation.inputs;
        let window_of = |keys: &[usize]| {
            let columns: Vec<Column> =
                keys.iter().map(|at| inputs[0].columns[*at].clone()).collect();
            windows(relation).filter(|_| has_window(&columns))
        };
        let appends = |call: &AggregateCall| {
            !call.distinct
                && !retracts
                && (call.function == Aggregate::ListAgg || call.function.collects())
        };
        // Each different value, or each row that can be retracted, counts as a key.
        let keeps_values = |call: &AggregateCall| {
            use Aggregate::{Average, Count, Sum, Variance};
            call.distinct
                || retracts && !matches!(call.function, Count | Sum | Average | Variance { .. })
        };
        let (operator, keys, horizon, entries) = match &relation.operator {
            Operator::Table(at) => {
                self.offset = tables[*at].description.location.start;
                ("ChangelogNormalize", None, None, Some(1))
            }
            Operator::Group { keys, calls, .. } => {
                let (size, slices) = window_of(keys).unzip();
                let entries = (!calls.iter().any(appends)).then_some(slices.unwrap_or(1));
                (
                    size.map_or("GROUP BY", |_| "window aggregate"),
                    Some(keys).filter(|_| !calls.iter().any(keeps_values)),
                    size,
                    entries,
                )
            }
            Operator::Rank { partition, to, .. } => {
                let size = window_of(partition).filter(|_| !retracts).map(|(size, _)| size);
                (
                    if *to == 1 { "deduplication" } else { "top N" },
                    Some(partition).filter(|_| !retracts),
                    size,
                    Some(if retracts { 1 } else { *to as u64 }),
                )
            }
            Operator::Over { partition, order, frame, calls, .. } => {
                let is_timed = order.iter().all(|by| {
                    matches!(inputs[0].columns[by.column].role, Role::Rowtime | Role::Proctime)
                });
                let (range, entries) = match frame.preceding {
                    Some(rows) if frame.by_rows => (None, Some(rows as u64 + 1)),
                    Some(range) => (Some(range), None),
                    None => (None, (is_timed && !calls.iter().any(appends)).then_some(1)),
                };
                (
                    "OVER",
                    Some(partition).filter(|_| !calls.iter().any(keeps_values)),
                    range,
                    entries,
                )
            }
            Operator::Join { as_of, location, .. } => {
                self.offset = if location.is_empty() { self.offset } else { location.start };
                let has_key = |side| !UpsertKeys { tables, is_lenient: true }.of(side).is_empty();
                match interval {
                    _ if as_of.is_some() => ("temporal join", None, None, Some(1)),
                    Some(0) if let Some((size, _)) = windows(relation) => {
                        ("window join", None, Some(size), None)
                    }
                    Some(_) => ("interval join", None, interval, None),
                    None => (JOIN, None, None, inputs.iter().all(has_key).then_some(2)),
                }
            }
            Operator::Sessions { gap, .. } => ("SESSION", None, Some(*gap), None),
            Operator::Sort(_) => ("ORDER BY", None, Some(0), None),
            Operator::Match(pattern) => ("MATCH_RECOGNIZE", None, pattern.within, None),
            _ => return None,
        };
        let delays = relation.scanned_tables().into_iter().filter_map(|at| tables[at].watermark);
        let delay = delays.map(|(_, delay)| delay).max().unwrap_or(0);
        let is_fixed = |at: &usize| {
            is_constant(&inputs[0], *at)
                || horizon.is_some() && inputs[0].columns[*at].role != Role::Plain
        };
        Some(StateGrowth {
            operator,
            horizon: horizon.map(|horizon| {
                Span::millis(horizon.saturating_add(delay).clamp(0, MAX_DELAY_MS) as u64)
            }),
            entries_per_key: entries,
            has_one_key: keys.is_some_and(|keys| keys.iter().all(is_fixed)),
            ..self
        })
    }
}
