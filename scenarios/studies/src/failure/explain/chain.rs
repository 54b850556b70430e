//! Causal chain: the few events on which a violation depends, in causal order.
//!
//! An event *happened before* another if a path of messages and steps of one process leads from the
//! first to the second. Nearly everything happened before a late violation, so the chain prefers
//! the latest observation of each kind per process, and the faults on which those depend.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::Role;
use stormglass_scenarios::outcome::{FaultOutcome, RunOutcome};
use stormglass_scenarios::run::Setup;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_sim::world::causality::{CausalKind, CausalLog};
use stormglass_verdict::finding::Violation;
use stormglass_verdict::layout::ClusterLayout;

/// Maximum number of observations in a short chain, which has only the latest of each kind.
const MAX_OBSERVATIONS_SHORT: usize = 14;
/// Maximum number of observations in a long chain.
const MAX_OBSERVATIONS_LONG: usize = 64;
/// A short chain omits nothing if it would omit at most this many observations.
const FEW_REPEATS: usize = 6;
/// Maximum number of the violation's own witness events in a chain.
const MAX_WITNESSES: usize = 6;
/// Maximum number of faults in a chain. The latest faults on which a shown event depends are kept.
const MAX_FAULTS: usize = 6;
/// Number of most recent faults that are checked for dependent events.
const MAX_CANDIDATE_FAULTS: usize = 48;

/// Events on which a violation depends, causes first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CausalChain {
    /// The events in causal order.
    pub links: Vec<ChainLink>,
    /// Number of control-plane observations that happened before the violation but are not shown,
    /// because they are too old or a later one of the same kind is shown.
    pub omitted: usize,
}

/// One event of a causal chain.
#[derive(Clone, Debug, PartialEq)]
pub struct ChainLink {
    /// True simulated time, not the reading of a node's clock.
    pub at: Instant,
    /// Process at which the event happened, if any.
    pub node: Option<NodeId>,
    /// The event at this link of the chain.
    pub event: ChainEvent,
    /// Indices in the chain of the links that directly precede this one. Transitively implied
    /// predecessors are omitted.
    pub predecessors: Vec<usize>,
    /// Message that caused the event, if any.
    pub message: Option<CausingMessage>,
}

/// The content of a chain link.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ChainEvent {
    /// A fault, by its index in the plan.
    Fault(usize),
    /// An observation that a process reported.
    Observed(Observation),
}

/// The message whose delivery caused an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CausingMessage {
    /// The sender.
    pub from: NodeId,
    /// Name of the message type, such as `Deploy`.
    pub name: String,
}

/// An event selected for the chain, before its dependencies are computed.
#[derive(Clone, Copy, Debug)]
struct Row {
    at: Instant,
    /// Number of the kernel event; `None` for a fault.
    event: Option<u64>,
    node: Option<NodeId>,
    content: ChainEvent,
}

/// Bit set of row indices.
type RowSet = u128;

/// Executes the run and returns its outcome and the causal chain of its first violation.
///
/// A short chain has only the latest observation of each kind; a long one also keeps earlier ones.
/// The chain is empty if no invariant is violated.
pub fn chain(setup: &Setup, is_long: bool) -> (RunOutcome, CausalChain) {
    let mut outcome = setup
        .clone()
        .recording(|record| (record.control_events, record.causes) = (true, true))
        .run();
    // The links name the tasks of the last deployment.
    let deployed = outcome.upgrades.last().map(|upgrade| upgrade.at);
    outcome.control_events.retain(|(stamp, _)| Some(stamp.time) > deployed);
    let (Some(violation), Some(past)) = (outcome.violations().first(), &outcome.causes) else {
        return (outcome, CausalChain::default());
    };
    let graph =
        CausalGraph { past, layout: &ClusterLayout::new(&setup.scenario), outcome: &outcome };
    let (rows, omitted) = graph.select_rows(violation, is_long);
    let before = graph.happened_before(&rows);
    let links = rows.iter().enumerate().map(|(number, row)| ChainLink {
        at: row.at,
        node: row.node,
        event: row.content,
        predecessors: direct_predecessors(&before, number),
        message: row.event.and_then(|event| {
            let event = graph.causing_delivery(event)?;
            let from = past.get(past.get(event)?.cause?)?.node?;
            Some(CausingMessage { from, name: past.message(event)?.to_string() })
        }),
    });
    let chain = CausalChain { links: links.collect(), omitted };
    (outcome, chain)
}

/// A finished run with the causal relations between its kernel events.
struct CausalGraph<'a> {
    past: &'a CausalLog,
    layout: &'a ClusterLayout,
    outcome: &'a RunOutcome,
}

impl CausalGraph<'_> {
    /// Returns the last kernel event at time `at` on `node`, or on any process if `node` is `None`.
    fn event_at(&self, at: Instant, node: Option<NodeId>) -> Option<u64> {
        let simultaneous =
            self.past.all().filter(|(_, event)| event.time == at && event.node.is_some());
        simultaneous
            .filter(|(_, event)| node.is_none() || event.node == node)
            .map(|(number, _)| number)
            .last()
    }

    /// Returns the last kernel event of each process at or before `until`.
    fn last_events(&self, until: Instant) -> Vec<u64> {
        let earlier = self.past.all().filter(|(_, event)| event.time <= until);
        let mut last = BTreeMap::<NodeId, u64>::new();
        last.extend(earlier.filter_map(|(number, event)| Some((event.node?, number))));
        last.into_values().collect()
    }

    /// Returns the last witness events of the violation as rows. Empty if the violation has no
    /// witnesses, for example because an output is missing.
    fn witnesses(&self, violation: &Violation) -> Vec<Row> {
        let skipped = violation.events.len().saturating_sub(MAX_WITNESSES);
        let rows = violation.events[skipped..].iter().map(|witness| Row {
            at: witness.at,
            event: self.event_at(witness.at, Some(witness.node)),
            node: Some(witness.node),
            content: ChainEvent::Observed(witness.observation),
        });
        rows.collect()
    }

    /// Selects the rows to show, causes first. Also returns the number of omitted observations.
    fn select_rows(&self, violation: &Violation, is_long: bool) -> (Vec<Row>, usize) {
        let max_rows = if is_long { MAX_OBSERVATIONS_LONG } else { MAX_OBSERVATIONS_SHORT };
        let mut rows = self.witnesses(violation);
        let mut targets: Vec<u64> = rows.iter().filter_map(|row| row.event).collect();
        targets.extend(self.event_at(violation.at, None));
        if targets.is_empty() {
            targets = self.last_events(violation.at);
        }
        let is_before = self.causal_past(&targets);
        let mut shown: Vec<usize> = Vec::new();
        let mut kinds = Vec::new();
        let observations = self.outcome.control_events.iter().enumerate().rev();
        // The start of the cluster explains nothing, unless a fault or a witness falls into it.
        let mut events = self.outcome.control_events.iter();
        let running = events.find(|(_, event)| matches!(event, Observation::Running { .. }));
        let fault_times = self.outcome.faults.iter().filter_map(|fault| fault.at);
        let first = fault_times.chain(rows.iter().map(|row| row.at)).fold(violation.at, Ord::min);
        let started = running.map(|(stamp, _)| stamp.time).filter(|at| !is_long && *at <= first);
        let preceding = observations
            .filter(|(_, (stamp, _))| is_before(stamp.event) && Some(stamp.time) > started);
        // Latest first, keep one observation per process and kind (all in a long chain) until the
        // chain is full.
        let mut omitted = Vec::new();
        for (index, (stamp, observation)) in preceding {
            if rows.iter().any(|row| row.content == ChainEvent::Observed(*observation)) {
                continue;
            }
            let kind = (stamp.node, observation.kind().name);
            if !is_long && kinds.contains(&kind) || rows.len() + shown.len() >= max_rows {
                omitted.push(index);
            } else {
                kinds.push(kind);
                shown.push(index);
            }
        }
        // Show a few omitted observations after all: an earlier one of the same kind is often part
        // of the cause.
        if !is_long && omitted.len() <= FEW_REPEATS {
            shown.append(&mut omitted);
        }
        shown.sort_unstable();
        rows.extend(shown.iter().map(|index| {
            let (stamp, observation) = &self.outcome.control_events[*index];
            let (at, node) = (stamp.time, Some(stamp.node));
            Row { at, event: Some(stamp.event), node, content: ChainEvent::Observed(*observation) }
        }));
        rows.extend(self.faults(violation.at));
        rows.sort_by_key(|row| (row.at, row.event.unwrap_or(u64::MAX)));
        (self.drop_unrelated_faults(rows), omitted.len())
    }

    /// Returns the latest faults that took effect at or before `until`.
    fn faults(&self, until: Instant) -> Vec<Row> {
        let faults = self.outcome.faults.iter().enumerate();
        let effective = faults.filter(|(_, fault)| fault.took_effect && fault.at <= Some(until));
        let rows = effective.filter_map(|(index, fault)| {
            let (at, node) = (fault.at?, self.target(fault));
            Some(Row { at, event: None, node, content: ChainEvent::Fault(index) })
        });
        let mut rows: Vec<Row> = rows.collect();
        rows.sort_by_key(|row| row.at);
        rows.split_off(rows.len().saturating_sub(MAX_CANDIDATE_FAULTS))
    }

    fn target(&self, fault: &FaultOutcome) -> Option<NodeId> {
        let nodes = Role::ALL.iter().flat_map(|role| self.layout.nodes(*role));
        nodes.into_iter().find(|node| self.layout.name(*node) == fault.target.0)
    }

    /// Removes the faults on which no shown row depends, and keeps at most the latest
    /// [`MAX_FAULTS`] of the rest.
    fn drop_unrelated_faults(&self, rows: Vec<Row>) -> Vec<Row> {
        let before = self.happened_before(&rows);
        let needed = |index: usize| before.iter().any(|set| set & (1 << index) != 0);
        let is_fault = |row: &Row| matches!(row.content, ChainEvent::Fault(_));
        let mut retained: Vec<Row> = Vec::new();
        for (index, row) in rows.iter().enumerate().rev() {
            let faults = retained.iter().filter(|row| is_fault(row)).count();
            if !is_fault(row) || needed(index) && faults < MAX_FAULTS {
                retained.push(*row);
            }
        }
        retained.reverse();
        retained
    }

    /// Returns a test for whether an event is one of `targets`, or happened before any of them.
    fn causal_past(&self, targets: &[u64]) -> impl Fn(u64) -> bool {
        let last = targets.iter().copied().max().unwrap_or(0) as usize;
        let mut is_before = vec![false; last + 1];
        targets.iter().for_each(|event| is_before[*event as usize] = true);
        // Number 0 stands for the time before the first event.
        is_before[0] = !targets.is_empty();
        // All earlier events of these processes are in the past too.
        let mut nodes = BTreeSet::<NodeId>::new();
        for number in (1..=last).rev() {
            let Some(event) = self.past.get(number as u64) else { continue };
            is_before[number] |= event.node.is_some_and(|node| nodes.contains(&node));
            if is_before[number] {
                nodes.extend(event.node);
                is_before[event.cause.unwrap_or(0) as usize] = true;
            }
        }
        move |event| is_before.get(event as usize) == Some(&true)
    }

    /// Returns, for each row, the set of rows that happened before it.
    fn happened_before(&self, rows: &[Row]) -> Vec<RowSet> {
        assert!(rows.len() <= RowSet::BITS as usize, "few are shown");
        let faults = |until: Instant, node: Option<NodeId>| -> RowSet {
            let fault_rows = rows.iter().enumerate().filter(|(_, row)| {
                row.event.is_none() && row.at <= until && (node.is_none() || row.node == node)
            });
            fault_rows.fold(0, |set, (index, _)| set | 1 << index)
        };
        // One pass over the kernel events: each inherits the rows before its cause and before the
        // previous event of its process, and the faults that have hit that process.
        let mut sets = vec![0; rows.len()];
        let mut rows_by_event: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (index, row) in rows.iter().enumerate() {
            if let Some(event) = row.event {
                rows_by_event.entry(event).or_default().push(index);
            }
        }
        // Indexed by event number; numbers are consecutive from 1.
        let mut event_sets: Vec<RowSet> = vec![0];
        let mut last: BTreeMap<NodeId, u64> = BTreeMap::new();
        for (number, event) in self.past.all() {
            let before = |earlier: u64| event_sets.get(earlier as usize).copied().unwrap_or(0);
            let mut set = event.cause.map_or(0, before);
            if let Some(node) = event.node {
                set |= last.insert(node, number).map_or(0, before) | faults(event.time, Some(node));
                if event.cause.is_none() && event.kind == CausalKind::Connection {
                    // Attribute the broken connection to the latest fault.
                    set |= highest_bit(faults(event.time, None));
                }
            }
            for index in rows_by_event.get(&number).into_iter().flatten() {
                if let ChainEvent::Observed(Observation::Suspected { node, .. }) =
                    rows[*index].content
                {
                    set |= faults(event.time, Some(node));
                }
                sets[*index] = set;
                set |= 1 << index;
            }
            event_sets.push(set);
        }
        sets
    }

    /// Follows the causes of `event` back to the delivery of a message from another process, and
    /// returns that delivery event.
    fn causing_delivery(&self, mut event: u64) -> Option<u64> {
        loop {
            let current = self.past.get(event)?;
            let cause = current.cause?;
            match current.kind {
                CausalKind::Message if self.past.get(cause)?.node != current.node => {
                    return Some(event);
                }
                CausalKind::Message | CausalKind::Posted | CausalKind::Disk => event = cause,
                _ => return None,
            }
        }
    }
}

const fn highest_bit(set: RowSet) -> RowSet {
    if set == 0 { 0 } else { 1 << (RowSet::BITS - 1 - set.leading_zeros()) }
}

/// Returns the predecessors of `row` that do not precede another of its predecessors (transitive
/// reduction).
fn direct_predecessors(before: &[RowSet], row: usize) -> Vec<usize> {
    let members = |set: RowSet| (0..before.len()).filter(move |index| set & (1 << index) != 0);
    let implied = members(before[row]).fold(0, |set, index| set | before[index]);
    members(before[row] & !implied).collect()
}
