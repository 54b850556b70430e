//! Derives from the plan how large each operator's state can grow.

use stormglass_sim::time::Span;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::column::{Column, Role, has_window};
use stormglass_sql_functions::datetime::MAX_DELAY_MS;
use stormglass_sql_operators::sort::Order;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::physical::facts::{Caveat, CaveatKind, PlannedJob, StatefulBolt};
use stormglass_sql_plan::relation::upsert_keys::{UpsertKeys, is_constant};
use stormglass_sql_plan::relation::{Operator, Relation};

/// The bounds on the state of one stateful operator.
#[derive(Clone, Debug)]
pub struct StateGrowth {
    /// Name of the bolt.
    pub component: String,
    /// The name of the operator in SQL terms.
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

impl StateGrowth {
    /// Whether the size has a limit, whatever the number of keys.
    pub fn is_bounded(&self) -> bool {
        self.horizon.is_some() || self.has_one_key && self.entries_per_key.is_some()
    }
}

/// Returns the growth of each operator that has state in Flink.
pub fn state_growth(planned: &PlannedJob) -> Vec<StateGrowth> {
    planned.stateful_bolts.iter().filter_map(|bolt| growth_of(bolt, planned)).collect()
}

fn growth_of(bolt: &StatefulBolt, planned: &PlannedJob) -> Option<StateGrowth> {
    let mut growth = StateGrowth {
        component: bolt.name.clone(),
        operator: "sink materializer",
        offset: bolt.offset,
        horizon: None,
        expires: false,
        entries_per_key: Some(1),
        has_one_key: false,
    };
    let mut is_regular_join = false;
    if let Some(relation) = &bolt.relation {
        let tables = &planned.job.tables;
        let limits = Limits::of(bolt, relation, tables)?;
        growth.operator = limits.operator;
        growth.offset = own_offset(relation, tables).unwrap_or(bolt.offset);
        growth.horizon =
            limits.horizon.map(|horizon| with_watermark_delay(horizon, relation, tables));
        growth.entries_per_key = limits.entries_per_key;
        growth.has_one_key = limits.has_one_key(relation);
        is_regular_join = matches!(relation.operator, Operator::Join { as_of: None, .. })
            && bolt.interval.is_none();
    }
    let ttl = |caveat: &Caveat| match &caveat.kind {
        CaveatKind::Expiry(state) if state.bolt == bolt.name => Some(state.ttl),
        _ => None,
    };
    let ttls: Vec<Span> = planned.caveats.iter().filter_map(ttl).collect();
    // A join needs a time to live for each side. Each row renews a list of values as a whole.
    growth.expires = match is_regular_join {
        true => ttls.len() > 1,
        false => !ttls.is_empty() && growth.entries_per_key.is_some(),
    };
    if growth.expires {
        growth.horizon = ttls.into_iter().max();
    }
    Some(growth)
}

/// Returns the position of a table in the script.
fn own_offset(relation: &Relation, tables: &[Table]) -> Option<usize> {
    match &relation.operator {
        Operator::Table(at) => Some(tables[*at].description.location.start),
        _ => None,
    }
}

/// Adds the largest watermark delay of the scanned tables to `millis`.
fn with_watermark_delay(millis: i64, relation: &Relation, tables: &[Table]) -> Span {
    let watermarks = relation.scanned_tables().into_iter().filter_map(|at| tables[at].watermark);
    let delay = watermarks.map(|(_, delay)| delay).max().unwrap_or(0);
    Span::millis(millis.saturating_add(delay).clamp(0, MAX_DELAY_MS) as u64)
}

/// The limits of an operator's state without a time to live.
struct Limits<'a> {
    operator: &'static str,
    /// The columns of the key; `None` if other values also count as keys.
    keys: Option<&'a [usize]>,
    /// Milliseconds of event time after which an entry is removed.
    horizon: Option<i64>,
    entries_per_key: Option<u64>,
}

impl<'a> Limits<'a> {
    fn new(operator: &'static str, horizon: Option<i64>, entries_per_key: Option<u64>) -> Self {
        Limits { operator, keys: None, horizon, entries_per_key }
    }

    /// Returns the limits of the operator of `relation`, or `None` for a kind of operator that is
    /// not covered.
    fn of(bolt: &StatefulBolt, relation: &'a Relation, tables: &[Table]) -> Option<Self> {
        let retracts = bolt.retracts;
        let appends = |calls: &[AggregateCall]| !retracts && calls.iter().any(is_list);
        let keeps_values =
            |calls: &[AggregateCall]| calls.iter().any(|call| keeps_values(call, retracts));
        Some(match &relation.operator {
            Operator::Table(_) => Limits::new("ChangelogNormalize", None, Some(1)),
            Operator::Group { keys, calls, .. } => {
                let (size, slices) = windows_in_key(relation, keys).unzip();
                Limits {
                    operator: if size.is_some() { "window aggregate" } else { "GROUP BY" },
                    keys: (!keeps_values(calls)).then_some(keys),
                    horizon: size,
                    entries_per_key: (!appends(calls)).then_some(slices.unwrap_or(1)),
                }
            }
            Operator::Rank { partition, to, .. } => {
                let operator = if *to == 1 { "deduplication" } else { "top N" };
                if retracts {
                    return Some(Limits::new(operator, None, Some(1)));
                }
                let size = windows_in_key(relation, partition).map(|(size, _)| size);
                Limits { keys: Some(partition), ..Limits::new(operator, size, Some(*to as u64)) }
            }
            Operator::Over { partition, order, frame, calls, .. } => {
                let role = |by: &Order| relation.inputs[0].columns[by.column].role;
                let is_timed =
                    order.iter().all(|by| matches!(role(by), Role::Rowtime | Role::Proctime));
                let limits = match frame.preceding {
                    Some(rows) if frame.by_rows => Limits::new("OVER", None, Some(rows as u64 + 1)),
                    Some(range) => Limits::new("OVER", Some(range), None),
                    None => Limits::new("OVER", None, (is_timed && !appends(calls)).then_some(1)),
                };
                Limits { keys: (!keeps_values(calls)).then_some(partition), ..limits }
            }
            Operator::Join { as_of: Some(_), .. } => Limits::new("temporal join", None, Some(1)),
            Operator::Join { .. } => match (bolt.interval, windows(relation)) {
                (Some(0), Some((size, _))) => Limits::new("window join", Some(size), None),
                (Some(interval), _) => Limits::new("interval join", Some(interval), None),
                (None, _) => {
                    let has_key =
                        |side| !UpsertKeys { tables, is_lenient: true }.of(side).is_empty();
                    Limits::new("join", None, relation.inputs.iter().all(has_key).then_some(2))
                }
            },
            Operator::Sessions { gap, .. } => Limits::new("SESSION", Some(*gap), None),
            Operator::Sort(_) => Limits::new("ORDER BY", Some(0), None),
            Operator::Match(pattern, _) => Limits::new("MATCH_RECOGNIZE", pattern.within, None),
            _ => return None,
        })
    }

    /// Whether all columns of the key are constants, or bounds of windows that end.
    fn has_one_key(&self, relation: &Relation) -> bool {
        let is_fixed = |at: &usize| {
            let input = &relation.inputs[0];
            is_constant(input, *at)
                || self.horizon.is_some() && input.columns[*at].role != Role::Plain
        };
        self.keys.is_some_and(|keys| keys.iter().all(is_fixed))
    }
}

/// Whether each row adds an element to the accumulator of a call.
fn is_list(call: &AggregateCall) -> bool {
    !call.distinct && (call.function == Aggregate::ListAgg || call.function.collects())
}

/// Whether each different value, or each row that can be retracted, counts as a key.
fn keeps_values(call: &AggregateCall, retracts: bool) -> bool {
    use Aggregate::{Average, Count, Sum, Variance};
    call.distinct
        || call.function.counts_values()
        || retracts && !matches!(call.function, Count | Sum | Average | Variance { .. })
}

/// As [`windows`], if these columns of the operator's input include the bounds of a window.
fn windows_in_key(relation: &Relation, keys: &[usize]) -> Option<(i64, u64)> {
    let columns: Vec<Column> =
        keys.iter().map(|at| relation.inputs[0].columns[*at].clone()).collect();
    windows(relation).filter(|_| has_window(&columns))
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
