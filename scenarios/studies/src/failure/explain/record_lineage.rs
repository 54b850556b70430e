//! Extracts record lineage from a trace: for given records, for the records behind a row or a key,
//! or for those that a violation concerns.
//!
//! Steps and observations are referred to by their indices in the trace. A `Root` identifies an
//! input record, and a `Child` one of the tuples derived from it. The trace of a long run keeps
//! only the steps in its `Focus`, so a run may be repeated with a wider focus.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::lineage::{DropReason, Lineage};
use stormglass_api::ids::{Child, ComponentId, Partition, Root, TaskId};
use stormglass_api::topology::{Component, Topology};
use stormglass_api::value::{Value, fingerprint};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::fact::{Fact, IsFact};
use stormglass_cluster::observation::step::{StepKind, TaskStep};
use stormglass_format::host::Hosting;
use stormglass_format::scenario::{Guarantee, Role};
use stormglass_inputs::rows::RowField;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::rows::{RowRecording, SinkRows, VisibleChange};
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::trace::difference::shown_values;
use stormglass_scenarios::trace::{Concern, Focus, TRACED_ROWS, Trace, TraceEvent};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::expectations::WrongTable;
use stormglass_verdict::finding::{Finding, Invariant, Subject, Violation};
use stormglass_verdict::layout::ClusterLayout;
use stormglass_verdict::pending::Pending;

/// Number of records from which a report starts with a brief trace.
const MIN_RECORDS_FOR_BRIEF_TRACE: u64 = 10_000;
/// Maximum number of records behind one result. The latest are kept.
const MAX_RECORDS: usize = 6;
/// An explanation shows all records, or faults, if there are at most this many.
const FEW: usize = 6;
/// Number of steps with one value from which that value does not identify a row.
const COMMON: usize = 2_000;

/// One line in the lineage of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LineageEvent {
    /// An input record arrived.
    Arrived(Root),
    /// An index in [`Trace::entries`].
    Entry(usize),
    /// An index in [`RunOutcome::faults`].
    Fault(usize),
    /// A request, by its index among the operations of [`RunOutcome::plan`].
    Operation(usize),
}

/// Some records, and all that happened to them.
#[derive(Clone, Debug, Default)]
pub struct RecordLineage {
    /// The input records.
    pub records: BTreeSet<Root>,
    /// Whether earlier records are left out.
    pub has_more: bool,
    /// Whether the records are only the most likely candidates, because nothing identifies them.
    pub is_guess: bool,
    /// In the order of time.
    pub events: Vec<(Instant, LineageEvent)>,
}

/// Returns the setup with the recording that record lineage needs.
#[must_use]
pub fn traced(setup: Setup) -> Setup {
    setup.recording(|record| (record.trace, record.rows) = (true, RowRecording::All))
}

/// As [`traced`], but a long run is traced only up to its first rows. [`complete_trace`] repeats it
/// if more is needed.
#[must_use]
pub fn briefly_traced(setup: Setup) -> Setup {
    // A subprocess is slow to run again, and need not repeat its failure.
    let is_brief = setup.log.len() >= MIN_RECORDS_FOR_BRIEF_TRACE
        && setup.scenario.hosting() != Hosting::Subprocesses
        && !setup.topology.components().iter().any(|component| component.is_hosted())
        // Only a whole trace shows the records that are lost between two tasks.
        && setup.scenario.guarantee != Guarantee::AtMostOnce;
    traced(setup).recording(|record| record.brief_trace = is_brief)
}

/// Repeats a run whose trace lacks steps of its wrong, late, removed or first rows.
pub fn complete_trace(setup: &Setup, outcome: &mut RunOutcome) {
    let Some(trace) = outcome.trace.as_deref() else { return };
    let has_failed = !outcome.violations().is_empty();
    let is_too_brief =
        trace.is_brief && (has_failed || trace.has_removed_records && trace.full_at.is_some());
    let full_at = trace.deployments().find_map(|trace| trace.full_at);
    let Some(full_at) = full_at.or(is_too_brief.then_some(Instant::FAR)) else { return };
    let mut focus = setup.focus.clone();
    focus.records.extend(outcome.late.iter().map(|late| late.root));
    for named in outcome.violations().iter().map(Named::of) {
        focus.records.extend(named.roots());
        focus.values.extend(named.fingerprints);
    }
    focus.values.extend(trace.wrong_state.iter().map(|wrong| fingerprint(&wrong.key)));
    let first = outcome.rows.iter().flat_map(|rows| rows.changes.iter().take(TRACED_ROWS));
    focus.values.extend(
        first.filter(|change| change.at > full_at).map(|change| fingerprint(&change.row.values)),
    );
    for WrongTable { rows, .. } in wrong_tables(trace, outcome) {
        focus.values.extend(rows.surplus().map(|row| fingerprint(row)));
        // No step emits a missing row, but its key is among its values.
        let missing = rows.missing.iter().skip(rows.surplus().count());
        focus.keys.extend(missing.flatten().map(Value::unquoted));
    }
    if is_too_brief || focus != setup.focus {
        let again = Setup { focus, ..setup.clone() }.recording(|record| {
            (record.brief_trace, record.recovery_time) = (trace.is_brief && !is_too_brief, false);
        });
        // Free the memory first.
        outcome.trace = None;
        outcome.trace = run_focused(again).trace;
    }
}

/// Traces a run, and again if the steps in its focus come from records that it has not kept.
pub fn run_focused(mut setup: Setup) -> RunOutcome {
    let outcome = traced(setup.clone()).run();
    let known = setup.focus.records.len();
    for trace in outcome.trace.iter().flat_map(|last| last.deployments()) {
        setup.focus.records.extend(&trace.missed);
    }
    if setup.focus.records.len() == known {
        return outcome;
    }
    drop(outcome);
    traced(setup).run()
}

/// Returns the tables that differ from their references or expected rows, upstream ones first.
pub fn wrong_tables(trace: &Trace, outcome: &RunOutcome) -> Vec<WrongTable> {
    let from_file = |violation: &Violation| {
        let (sink, difference) = match &violation.finding {
            Finding::RuleViolated { sink, commit, .. } => (sink, commit),
            finding => finding.listed_rows()?,
        };
        let rows = outcome.rows.iter().find(|rows| rows.sink == sink.0)?;
        let published = rows.counts().into_keys().map(|row| (row.json(), row.values.to_vec()));
        let published = BTreeMap::from_iter(published);
        let rows = difference.map(|json| {
            published.get(json).cloned().unwrap_or_else(|| parse_row(json, &rows.fields))
        });
        Some(WrongTable { component: trace.topology.find(&sink.0)?.id, rows })
    };
    trace.tables.iter().cloned().chain(outcome.violations().iter().filter_map(from_file)).collect()
}

fn parse_row(json: &str, fields: &[RowField]) -> Vec<Value> {
    fn value(json: &serde_json::Value) -> Value {
        use serde_json::Value as Json;
        match json {
            Json::Null => Value::Null,
            Json::Bool(truth) => Value::Bool(*truth),
            Json::Number(number) => number
                .as_i64()
                .map_or_else(|| Value::Float(number.as_f64().unwrap_or(f64::NAN)), Value::Int),
            Json::String(text) => text.as_str().into(),
            Json::Array(items) => Value::List(Vec::from_iter(items.iter().map(value)).into()),
            Json::Object(_) => json.to_string().into(),
        }
    }
    let row: serde_json::Value = serde_json::from_str(json).unwrap_or_default();
    fields.iter().map(|field| value(&row[&field.name])).collect()
}

/// The data that a violation names.
#[derive(Default)]
struct Named {
    records: BTreeSet<Root>,
    tuples: BTreeSet<(Root, Child)>,
    fingerprints: BTreeSet<u64>,
}

impl Named {
    fn of(violation: &Violation) -> Named {
        let mut named = Named::default();
        let (template, facts) = match &violation.finding {
            Finding::Cluster { what, .. } => what.told(),
            other => other.told(),
        };
        for (name, fact) in &facts {
            match fact {
                Fact::Number(number) if shows_values(template, name) => {
                    _ = named.fingerprints.insert(*number)
                }
                other => named.add(other),
            }
        }
        // The text of a watermark or a timer does not name its position in the input.
        if let Some(element) = violation.finding.element() {
            named.add(&element.id.fact());
        }
        match violation.finding {
            Finding::RecordsWithoutEffect { ref first, .. } => {
                named.records.extend(first.iter().take(2))
            }
            Finding::Panicked { executing, .. } => {
                named.records.extend(executing.map(|(_, root)| root))
            }
            Finding::OffsetDiffers { partition, found, expected, .. } => {
                _ = named
                    .records
                    .insert(Root::new(partition, found.unwrap_or(expected).min(expected)))
            }
            Finding::Unfinished { what } => named.records.extend(match what.pending {
                Pending::Records { partition, covered: next, .. }
                | Pending::Acknowledgements { partition, done: next, .. }
                | Pending::Committed { partition, committed: next, .. } => {
                    Some(Root::new(partition, next))
                }
                Pending::RecordsGone { next: root, .. } | Pending::RecordFails { root, .. } => {
                    Some(root)
                }
                _ => None,
            }),
            _ => {}
        }
        if named.fingerprints.is_empty() {
            for witness in &violation.events {
                witness.observation.facts(&mut |name, fact| {
                    if let ("key", Fact::Hex(key)) = (name, fact) {
                        named.fingerprints.insert(key);
                    }
                });
            }
        }
        named
    }

    fn roots(&self) -> BTreeSet<Root> {
        self.records.iter().copied().chain(self.tuples.iter().map(|(root, _)| *root)).collect()
    }

    fn add(&mut self, fact: &Fact) {
        match fact {
            Fact::Record(root) => _ = self.records.insert(*root),
            Fact::Tuple(root, child) => _ = self.tuples.insert((*root, *child)),
            Fact::Values(fingerprint) => _ = self.fingerprints.insert(*fingerprint),
            Fact::Phrase(parts) => parts.iter().for_each(|part| self.add(part)),
            _ => {}
        }
    }
}

/// Whether a template shows a fact as the values behind a fingerprint.
fn shows_values(template: &str, fact: &str) -> bool {
    template.split(['{', '}']).any(|hole| {
        hole.split_once(':').is_some_and(|(name, spec)| name == fact && spec.contains('@'))
    })
}

/// Whether a violation is about records, state or rows, and not only about the control plane.
pub fn is_about_data(violation: &Violation) -> bool {
    use Invariant as I;
    let named = Named::of(violation);
    !matches!(
        violation.finding,
        Finding::Submitted { .. }
            | Finding::UpgradeHarmed { .. }
            | Finding::UpgradeRefused { .. }
            | Finding::NoCheckpoints { .. }
            | Finding::Harm { .. }
    ) && (named.records.len() + named.tuples.len() + named.fingerprints.len() > 0
        || matches!(violation.finding, Finding::VersionAltered { .. })
        || matches!(
            violation.invariant(),
            I::NoLoss
                | I::NoDuplicate
                | I::StateEqualsOracle
                | I::OutputEqualsOracle
                | I::ConsistentCut
                | I::ExpectedRows
                | I::Hazard
                | I::ViewEqualsTables
                | I::PendingLimit
        ))
}

/// The starting points from which the lineage behind a violation is found.
#[derive(Default)]
struct Clues {
    /// Records that are followed to all their results.
    records: BTreeSet<Root>,
    /// Steps that are followed back to their records.
    results: Vec<usize>,
    /// Entries that are shown, but not followed.
    context: Vec<usize>,
    is_guess: bool,
    /// Whether earlier records are left out.
    is_partial: bool,
}

/// Returns the deployment that wrote the change at `index`, and the lineage of the records behind
/// it. `finders` are by deployment. Returns `None` if none of them has the sink.
pub fn behind_change(
    finders: &[&LineageFinder<'_>],
    rows: &SinkRows,
    index: usize,
) -> Option<(usize, RecordLineage)> {
    let change = &rows.changes[index];
    let mut candidates = finders.iter().enumerate().rev().filter_map(|(deployment, finder)| {
        let trace = finder.lineage.trace;
        let sink = trace.topology.find(&rows.sink).filter(|_| trace.started_at <= change.at)?;
        let deployment_changes =
            rows.changes[..index].iter().filter(|earlier| earlier.at > trace.started_at);
        let copy = deployment_changes.filter(|earlier| earlier.row == change.row).count();
        Some((deployment, finder.of_change(sink.id, change, copy)))
    });
    let running = candidates.next()?;
    if !running.1.events.is_empty() {
        return Some(running);
    }
    // A write can become visible after the end of its deployment.
    candidates.find(|(_, lineage)| !lineage.events.is_empty()).or(Some(running))
}

/// Answers questions about the records of one deployment in a traced run.
#[derive(Debug)]
pub struct LineageFinder<'a> {
    /// The indexes over the deployment's trace.
    pub lineage: Lineage<'a>,
    pub(super) outcome: &'a RunOutcome,
    layout: ClusterLayout,
    /// The steps that emitted each value.
    by_value: OnceCell<BTreeMap<Value, Vec<usize>>>,
}

impl<'a> LineageFinder<'a> {
    /// Creates a finder for the last deployment. Returns `None` if the run was not traced.
    pub fn new(outcome: &'a RunOutcome, layout: ClusterLayout) -> Option<LineageFinder<'a>> {
        Some(LineageFinder::in_trace(outcome.trace.as_deref()?, outcome, layout))
    }

    /// Creates a finder for the deployment with this trace.
    pub fn in_trace(trace: &'a Trace, outcome: &'a RunOutcome, layout: ClusterLayout) -> Self {
        LineageFinder { lineage: Lineage::new(trace), outcome, layout, by_value: OnceCell::new() }
    }

    /// Returns the lineage of records, up to all rows that they are in.
    pub fn of_records(&self, records: BTreeSet<Root>) -> RecordLineage {
        let steps = self.lineage.descendants(records.iter().copied());
        self.build_lineage(records, steps, false, None)
    }

    /// Returns the lineage of the records behind some steps.
    pub fn of_steps(&self, steps: &[usize]) -> RecordLineage {
        let (entries, has_more) = self.around(steps);
        self.build_lineage(BTreeSet::new(), entries, has_more, None)
    }

    /// Returns the records that were dropped or lost, except late ones.
    pub fn dropped(&self) -> BTreeMap<Root, DropReason> {
        let mut dropped = self.lineage.dropped();
        for violation in self.outcome.violations() {
            if let Finding::RecordsWithoutEffect { first, .. } = &violation.finding {
                dropped.extend(first.iter().map(|root| (*root, DropReason::Lost)));
            }
        }
        dropped
    }

    /// Returns the number of lost records that a violation counts, and `dropped` does not name.
    pub fn unnamed_losses(&self) -> usize {
        let counts = self.outcome.violations().iter().map(|violation| match violation.finding {
            Finding::RecordsWithoutEffect { records, .. } => records as usize,
            _ => 0,
        });
        let is_loss = |reason: &DropReason| *reason != DropReason::NothingEmitted;
        let named = self.dropped().into_values().filter(is_loss).count();
        counts.max().unwrap_or(0).saturating_sub(named)
    }

    /// Returns the lineage of all records that have reached the keys of a focus.
    pub fn of_keys(&self, focus: &Focus) -> RecordLineage {
        let trace = self.lineage.trace;
        let is_wanted = |steps: &&[usize]| {
            trace.step(steps[0]).is_some_and(|step| focus.has_key_of(&trace.topology, step))
        };
        let key_steps = self.lineage.keys().filter(is_wanted).flatten().copied();
        self.build_lineage(
            BTreeSet::new(),
            self.lineage.tuples_around(key_steps.collect()),
            false,
            None,
        )
    }

    /// Returns the lineage of the records behind a change that a sink has made visible. `copy` is
    /// the number of earlier changes of this deployment with the same row.
    pub fn of_change(
        &self,
        sink: ComponentId,
        change: &VisibleChange,
        copy: usize,
    ) -> RecordLineage {
        let trace = self.lineage.trace;
        let mut writes = self.lineage.writes_of(sink, &change.row.values);
        let is_sum = writes.is_empty() || self.lineage.is_aggregating(sink);
        if is_sum {
            // The last value is the sum.
            let key = change.row.values.split_last().map_or(&[][..], |(_, key)| key);
            writes = self.lineage.steps_of_key(sink, key);
        }
        writes.retain(|index| trace.entries[*index].at <= change.at);
        // Of several equal writes, keep those of the tuple whose write became this copy of the row.
        if !is_sum {
            let mut visible = writes.iter().filter(|index| self.lineage.became_visible(**index));
            let input_of = |index: &usize| trace.step(*index).map(|step| step.input);
            let input = visible.nth(copy).or(writes.last()).and_then(input_of);
            writes.retain(|index| input_of(index) == input);
        }
        let (entries, has_more) = self.lineage.ancestors(&writes, MAX_RECORDS);
        self.build_lineage(BTreeSet::new(), entries, has_more, None)
    }

    /// Returns the lineage of the records behind a row that is missing or surplus.
    pub fn of_wrong_row(&self, component: ComponentId, row: &[Value]) -> RecordLineage {
        let is_guess = self.lineage.writes_of(component, row).is_empty();
        let (entries, has_more) = self.around_row(component, row);
        RecordLineage { is_guess, ..self.build_lineage(BTreeSet::new(), entries, has_more, None) }
    }

    /// Like `around`, for the steps of a wrong row. It also follows the row's keys, whose later
    /// tuples may have failed to retract it.
    fn around_row(&self, component: ComponentId, row: &[Value]) -> (BTreeSet<usize>, bool) {
        let steps = self.steps_of_row(component, row);
        let (mut entries, has_more) = self.around(&steps);
        let path = steps.iter().max().into_iter().flat_map(|last| self.lineage.path_to(*last));
        let mut later = BTreeSet::from_iter(path.flat_map(|index| self.lineage.next_of_key(index)));
        // A tuple without an effect is no ancestor of the row, but it may be the root cause.
        let trace = self.lineage.trace;
        let is_ignored = |step: &TaskStep| {
            trace.topology.component_of(step.task).id == component
                && step.emitted.is_empty()
                && !step.changes_state()
        };
        let between = entries.iter().flat_map(|index| self.lineage.next_of_key(*index));
        later.extend(between.filter(|index| trace.step(*index).is_some_and(is_ignored)).take(FEW));
        entries.extend(self.lineage.tuples_around(later));
        self.lineage.add_siblings(&mut entries);
        (entries, has_more)
    }

    /// Returns the steps that lead to `steps`, and those that their tuples go through afterwards.
    fn around(&self, steps: &[usize]) -> (BTreeSet<usize>, bool) {
        let (mut entries, has_more) = self.lineage.ancestors(steps, MAX_RECORDS);
        let reached = steps.iter().copied().filter(|index| entries.contains(index)).collect();
        entries.extend(self.lineage.consequences(reached));
        (entries, has_more)
    }

    /// Returns the steps that wrote a row, or else those whose tuples share its rarest values.
    fn steps_of_row(&self, component: ComponentId, row: &[Value]) -> Vec<usize> {
        let (trace, writes) = (self.lineage.trace, self.lineage.writes_of(component, row));
        if !writes.is_empty() {
            return writes;
        }
        let by_value = self.by_value.get_or_init(|| steps_by_value(trace));
        // Ignore matches of numbers alone as coincidence, if no tuple has any of the row's strings.
        let is_word =
            |value: &&Value| value.as_str().is_some_and(|text| text.contains(char::is_alphabetic));
        let words = Vec::from_iter(row.iter().filter(is_word));
        if !words.is_empty() && words.iter().all(|word| !by_value.contains_key(word)) {
            return Vec::new();
        }
        // A step scores for each value that it shares, and a little more for a rare one.
        let mut scores = BTreeMap::<usize, usize>::new();
        let candidates = row.iter().filter_map(|value| by_value.get(value));
        for steps in candidates.filter(|steps| steps.len() < COMMON) {
            for index in steps {
                *scores.entry(*index).or_default() += COMMON + COMMON / steps.len();
            }
        }
        let emits_row = |step: &TaskStep| {
            let emitter = trace.topology.component_of(step.task);
            let mut tuples = step
                .emitted
                .iter()
                .map(|(_, values)| shown_values(&trace.topology, emitter, values));
            emitter.id == component && tuples.any(|values| values.ends_with(row))
        };
        for (index, score) in &mut scores {
            if trace.step(*index).is_some_and(emits_row) {
                *score = usize::MAX;
            }
        }
        let best = scores.values().max().copied();
        scores.retain(|_, score| Some(*score) == best);
        scores.into_keys().rev().take(MAX_RECORDS).collect()
    }

    /// Returns the lineage of the records that a violation is about.
    pub fn of_violation(&self, violation: &Violation) -> RecordLineage {
        let (lineage, trace) = (&self.lineage, self.lineage.trace);
        let mut named = Named::of(violation);
        named.fingerprints.extend(trace.wrong_state.iter().map(|wrong| fingerprint(&wrong.key)));
        let mut clues = Clues { records: named.records.clone(), ..self.clues_of_divergence() };
        if clues.results.is_empty() {
            self.add_named_steps(violation, &named, &mut clues);
            self.add_wrong_rows(&mut clues);
        }
        let Clues { mut records, mut results, context, is_guess, is_partial } = clues;
        records.retain(|root| trace.record(*root).is_some());
        let has_no_clue = results.is_empty() && records.is_empty() && context.is_empty();
        let is_input_short = trace.log.len() <= FEW as u64;
        // Without a reliable clue, show all records of a short input. For a longer input without
        // any clue, show the last input of the blamed component.
        if is_input_short && (is_guess || has_no_clue) {
            for (partition, log) in (0..).map(Partition).zip(trace.log.partitions.iter()) {
                let arrived = 0..log.end_at(violation.at);
                records.extend(arrived.map(|offset| Root::new(partition, offset)));
            }
        } else if has_no_clue && !is_guess {
            let is_input = |step: &TaskStep| {
                is_blamed(trace, violation, step)
                    && matches!(step.kind, StepKind::Read | StepKind::Tuple { .. })
            };
            results.extend(steps_before(trace, violation, is_input).next());
        }
        let (mut steps, has_more) = self.around(&results);
        steps.extend(lineage.descendants(records.iter().copied()).into_iter().chain(context));
        let mut found =
            self.build_lineage(records, steps, has_more || is_partial, Some(violation.at));
        let are_all_named = !found.records.is_empty() && found.records.is_subset(&named.roots());
        found.is_guess = (is_guess || has_no_clue) && !is_input_short && !are_all_named;
        let diverged = trace.divergence.as_ref().and_then(|divergence| divergence.found);
        let end = diverged.map_or(violation.at, |index| trace.entries[index].at.max(violation.at));
        found.events.retain(|(at, event)| *at <= end || matches!(event, LineageEvent::Arrived(_)));
        found
    }

    /// Adds the steps of the tuples and the keys that a violation names.
    fn add_named_steps(&self, violation: &Violation, named: &Named, clues: &mut Clues) {
        let trace = self.lineage.trace;
        for &(root, child) in &named.tuples {
            let steps = Vec::from_iter(steps_before(trace, violation, |step| {
                step.input == (root, child) && matches!(step.kind, StepKind::Tuple { .. })
            }));
            if steps.is_empty() {
                clues.records.insert(root);
            }
            clues.results.extend(steps);
        }
        for fingerprint in &named.fingerprints {
            if let Some(key) = trace.values_of(*fingerprint) {
                let has_key = |step: &TaskStep| {
                    is_blamed(trace, violation, step) && step.key.as_ref() == Some(key)
                };
                clues.results.extend(steps_before(trace, violation, has_key).take(FEW));
            }
            let observed = self.lineage.observations(Concern::Key(*fingerprint)).iter().rev();
            let earlier = observed.filter(|index| trace.entries[**index].at <= violation.at);
            clues.context.extend(earlier.take(FEW));
        }
    }

    /// Adds the steps around one surplus and one missing row of the first wrong table.
    fn add_wrong_rows(&self, clues: &mut Clues) {
        let tables = wrong_tables(self.lineage.trace, self.outcome);
        let Some(table) = tables.first() else { return };
        for row in table.rows.surplus().take(1).chain(table.rows.missing.first()) {
            let (steps, has_more) = self.around_row(table.component, row);
            clues.context.extend(steps);
            clues.is_partial |= has_more;
        }
        clues.is_guess = !table.rows.has_surplus();
    }

    /// Returns the steps in which the first difference shows, and the watermarks before them.
    fn clues_of_divergence(&self) -> Clues {
        use StepKind as K;
        let trace = self.lineage.trace;
        let mut clues = Clues::default();
        let Some(divergence) = &trace.divergence else { return clues };
        let found = divergence.found.and_then(|index| trace.step(index));
        let Some(step) = divergence.expected.as_ref().or(found) else { return clues };
        let mut last = divergence.found.or(divergence.previous).unwrap_or(0);
        if found.is_none() {
            // The step is missing, so go on to the last watermark that its record caused.
            let is_watermark = |other: &TaskStep| {
                (other.generation, other.root()) == (step.generation, step.root())
                    && matches!(other.kind, K::Mark(_))
            };
            last = last.max(latest_steps(trace, usize::MAX, is_watermark).next().unwrap_or(0));
        }
        let key = divergence.differing_key(trace).map(|(key, _)| key).or(step.key.as_deref());
        let is_of_key = |other: &TaskStep| {
            other.task == step.task
                && matches!(other.kind, K::Read | K::Tuple { .. } | K::Timer { .. })
                && key.is_none_or(|key| other.key.as_deref() == Some(key))
        };
        clues.results.extend(latest_steps(trace, last, is_of_key).take(2).chain(divergence.found));
        // If the difference concerns event time, also show the latest watermarks of the task and of
        // its senders.
        let is_about_time = found.is_none_or(|found| found.watermark != step.watermark)
            || matches!(step.kind, K::Timer { .. } | K::Advance { .. } | K::Mark(_));
        if is_about_time {
            let inputs = trace.topology.component_of(step.task).inputs.iter();
            let senders = inputs.flat_map(|input| trace.topology.component(input.from).tasks());
            for task in BTreeSet::<TaskId>::from_iter(senders.chain([step.task])) {
                let moves_time = |other: &TaskStep| match other.kind {
                    K::Advance { .. } => other.task == task && task == step.task,
                    K::Mark(_) => other.task == task,
                    _ => false,
                };
                clues.context.extend(latest_steps(trace, last, moves_time).take(2));
            }
        }
        clues
    }

    /// Adds the arrivals, observations, restarts and faults that belong to some steps. The lineage
    /// lasts until a violation, or else until its last event.
    fn build_lineage(
        &self,
        mut records: BTreeSet<Root>,
        mut entries: BTreeSet<usize>,
        has_more: bool,
        violated: Option<Instant>,
    ) -> RecordLineage {
        let (lineage, trace) = (&self.lineage, self.lineage.trace);
        records.extend(lineage.records_of(&entries));
        entries.extend(records.iter().flat_map(|root| lineage.readings(*root)));
        lineage.add_observations(&records, &mut entries);
        let arrivals = records
            .iter()
            .filter_map(|root| Some((trace.record(*root)?.arrival, LineageEvent::Arrived(*root))));
        let timed = |index: usize| (trace.entries[index].at, LineageEvent::Entry(index));
        let mut events = Vec::from_iter(arrivals.chain(entries.iter().copied().map(timed)));
        let Some((&(from, _), &(until, _))) = events.iter().min().zip(events.iter().max()) else {
            return RecordLineage::default();
        };
        // A tuple or a state that a failure has lost has no later event.
        let is_unsaved = |step: &TaskStep| !lineage.is_saved(step) && step.changes_state();
        let is_cut_off = entries
            .iter()
            .any(|index| lineage.is_cut_off(*index) || trace.step(*index).is_some_and(is_unsaved));
        let mut restarts = self.outcome.restarts.iter().map(|restart| restart.decided());
        let restart = restarts.find(|at| is_cut_off && *at > from);
        let span = from..=until.max(violated.or(restart).unwrap_or(until));
        let nodes = BTreeSet::from_iter(entries.iter().map(|index| trace.entries[*index].node));
        let control = self.control_events(&entries, &nodes, &span, violated.is_some());
        events.extend(control.into_iter().map(timed));
        events.extend(self.faults(&nodes, &span, violated.is_some()));
        let operations = self.outcome.plan.operations.iter().enumerate();
        let requests =
            operations.map(|(index, planned)| (planned.at, LineageEvent::Operation(index)));
        events.extend(requests.filter(|(at, _)| span.contains(at)));
        events.sort();
        events.dedup();
        RecordLineage { records, has_more, is_guess: false, events }
    }

    /// Returns the observations within `span`, such as restarts, that can have affected `entries`.
    fn control_events(
        &self,
        entries: &BTreeSet<usize>,
        nodes: &BTreeSet<NodeId>,
        span: &RangeInclusive<Instant>,
        is_violated: bool,
    ) -> Vec<usize> {
        let (lineage, trace) = (&self.lineage, self.lineage.trace);
        let (first_restart, faults) = (self.outcome.restarts.first(), &self.outcome.faults);
        let is_relevant = |index: &usize| {
            let entry = &trace.entries[*index];
            let TraceEvent::Observed(observation) = entry.event else { return false };
            let is_after_restart = first_restart.is_some_and(|first| first.decided() <= entry.at);
            match observation {
                Observation::Restored { .. } => false,
                Observation::Granted { .. } => is_after_restart,
                Observation::Acking(_) => {
                    entries.first().is_some_and(|first| first < index)
                        && (is_after_restart || lineage.is_rollback(*index))
                }
                Observation::Stopped { .. }
                | Observation::Activated { .. }
                | Observation::Killed { .. }
                | Observation::StateLost { .. } => true,
                _ => {
                    (is_violated || nodes.contains(&entry.node))
                        && faults.iter().filter_map(|fault| fault.at).any(|at| at <= entry.at)
                }
            }
        };
        let tasks =
            BTreeSet::from_iter(entries.iter().filter_map(|index| Some(trace.step(*index)?.task)));
        let concerns = tasks.into_iter().map(Concern::Restores).chain([Concern::Job]);
        let observed = concerns.flat_map(|concern| {
            let indices = lineage.observations(concern);
            let first = indices.partition_point(|index| trace.entries[*index].at < *span.start());
            indices[first..].iter().take_while(|index| trace.entries[**index].at <= *span.end())
        });
        observed.copied().filter(is_relevant).collect()
    }

    /// Returns the faults that caused a restart within `span`, or hit one of `nodes` in that time.
    fn faults(
        &self,
        nodes: &BTreeSet<NodeId>,
        span: &RangeInclusive<Instant>,
        is_violated: bool,
    ) -> Vec<(Instant, LineageEvent)> {
        let is_coordinator =
            |node| matches!(self.layout.role_of(node), Some((Role::Coordinator, _)));
        let targets = nodes.iter().filter(|node| !is_coordinator(**node));
        let targets = BTreeSet::from_iter(targets.map(|node| self.layout.name(*node)));
        let restarts =
            self.outcome.restarts.iter().filter(|restart| span.contains(&restart.decided()));
        let causes = BTreeSet::from_iter(restarts.filter_map(|restart| restart.fault));
        let shows_all = is_violated && self.outcome.faults.len() <= FEW;
        let mut events = Vec::new();
        for (index, fault) in self.outcome.faults.iter().enumerate() {
            let Some(at) = fault.at.filter(|_| fault.took_effect) else { continue };
            let has_struck = span.contains(&at) && targets.contains(&fault.target.0);
            if shows_all || has_struck || causes.contains(&fault.number) {
                events.push((at, LineageEvent::Fault(index)));
            }
        }
        events
    }
}

/// Returns the steps that emitted each value.
fn steps_by_value(trace: &Trace) -> BTreeMap<Value, Vec<usize>> {
    let mut by_value = BTreeMap::<Value, Vec<usize>>::new();
    for (index, step) in trace.steps() {
        let component = trace.topology.component_of(step.task);
        let tuples = step.emitted.iter().map(|(_, values)| values);
        let values = tuples.flat_map(|values| shown_values(&trace.topology, component, values));
        for value in BTreeSet::from_iter(values) {
            by_value.entry(value).or_default().push(index);
        }
    }
    by_value
}

/// Returns the indices of the steps up to the entry `last` that pass a test, latest first.
fn latest_steps<'a>(
    trace: &'a Trace,
    last: usize,
    mut is_wanted: impl FnMut(&TaskStep) -> bool + 'a,
) -> impl Iterator<Item = usize> + 'a {
    let steps = trace.steps().rev();
    steps.filter(move |(index, step)| *index <= last && is_wanted(step)).map(|(index, _)| index)
}

/// Returns the indices of the steps up to a violation that pass a test, latest first.
fn steps_before<'a>(
    trace: &'a Trace,
    violation: &'a Violation,
    mut is_wanted: impl FnMut(&TaskStep) -> bool + 'a,
) -> impl Iterator<Item = usize> + 'a {
    let earlier = trace.steps().rev().filter(|(index, _)| trace.entries[*index].at <= violation.at);
    earlier.filter(move |(_, step)| is_wanted(step)).map(|(index, _)| index)
}

/// Returns the component that a violation blames; `None` if it blames something else, or the
/// topology has no such component.
pub fn blamed_component<'a>(
    topology: &'a Topology,
    violation: &Violation,
) -> Option<&'a Component> {
    let Subject::Component(name) = &violation.subject else { return None };
    topology.find(&name.0)
}

/// Whether a step belongs to the component that a violation blames, if it blames one.
fn is_blamed(trace: &Trace, violation: &Violation, step: &TaskStep) -> bool {
    match &violation.subject {
        Subject::Component(name) => trace.topology.component_of(step.task).name == name.0,
        _ => true,
    }
}
