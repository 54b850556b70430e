//! Selects from a trace the lives of records: of named ones, of those behind a row or a key, and
//! of those that a violation is about.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::grouping::java;
use stormglass_api::ids::{Child, ComponentId, Partition, Root, TaskId};
use stormglass_api::value::{Value, fingerprint};
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::fact::Fact;
use stormglass_engine::observation::step::{StepKind, TaskStep};
use stormglass_format::scenario::Role;
use stormglass_inputs::rows::RowField;
use stormglass_scenarios::checkers::finding::{Finding, Invariant, Subject, Violation};
use stormglass_scenarios::checkers::pending::Pending;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::rows::{RowRecording, VisibleChange};
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::run::placement::ClusterLayout;
use stormglass_scenarios::trace::difference::{TableDifference, shown_values};
use stormglass_scenarios::trace::lineage::{Concern, DropReason, Lineage};
use stormglass_scenarios::trace::{Focus, Trace, TraceEvent};
use stormglass_sim::time::Instant;

/// Number of rows of each sink that the trace of a long run follows.
pub const TRACED_ROWS: usize = 200;
/// Maximum number of records behind one result. The latest are kept.
const MAX_RECORDS: usize = 6;
/// An explanation shows all records, or faults, if there are at most this many.
const FEW: usize = 6;
/// Number of steps with one value from which that value does not identify a row.
const COMMON: usize = 2_000;

/// One line in the lives of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LifeEvent {
    Arrived(Root),
    /// An index in [`Trace::entries`].
    Entry(usize),
    /// An index in [`RunOutcome::faults`].
    Fault(usize),
}

/// Some records, and all that happened to them.
#[derive(Clone, Debug, Default)]
pub struct Lives {
    pub records: BTreeSet<Root>,
    /// Whether earlier records are left out.
    pub has_more: bool,
    /// Whether the records are only the most likely ones, because nothing names them.
    pub is_guess: bool,
    /// In the order of time.
    pub events: Vec<(Instant, LifeEvent)>,
}

/// Returns the setup with the recording that lives need.
#[must_use]
pub fn traced(setup: Setup) -> Setup {
    setup.recording(|record| (record.trace, record.rows) = (true, RowRecording::All))
}

/// Repeats a run whose trace is full, and keeps the steps of its wrong, late and first rows, too.
pub fn complete_trace(setup: &Setup, outcome: &mut RunOutcome) {
    let Some((trace, full_at)) =
        outcome.trace.as_deref().and_then(|trace| Some((trace, trace.full_at?)))
    else {
        return;
    };
    let mut focus = setup.focus.clone();
    focus.records.extend(outcome.late.iter().map(|late| late.root));
    for named in outcome.violations().iter().map(Named::of) {
        focus.records.extend(named.records.iter().chain(named.tuples.iter().map(|tuple| &tuple.0)));
        focus.values.extend(named.fingerprints);
    }
    let first = outcome.rows.iter().flat_map(|rows| rows.changes.iter().take(TRACED_ROWS));
    focus.values.extend(
        first.filter(|change| change.at > full_at).map(|change| fingerprint(&change.row.values)),
    );
    for table in wrong_tables(trace, outcome) {
        focus.values.extend(table.surplus.iter().map(|row| fingerprint(row)));
        // No step emits a missing row, but its key is among its values.
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_string);
        focus.keys.extend(table.missing.iter().skip(table.surplus.len()).flatten().map(text));
    }
    if focus != setup.focus {
        // Free the memory first.
        outcome.trace = None;
        outcome.trace = run_focused(Setup { focus, ..setup.clone() }).trace;
    }
}

/// Traces a run, and again if the steps in its focus come from records that it has not kept.
pub fn run_focused(mut setup: Setup) -> RunOutcome {
    let outcome = traced(setup.clone()).run();
    let known = setup.focus.records.len();
    setup.focus.records.extend(outcome.trace.iter().flat_map(|trace| &trace.missed));
    if setup.focus.records.len() == known {
        return outcome;
    }
    drop(outcome);
    traced(setup).run()
}

/// Returns the tables that differ from their references or expected rows, upstream ones first.
pub fn wrong_tables(trace: &Trace, outcome: &RunOutcome) -> Vec<TableDifference> {
    let from_file = |violation: &Violation| {
        let Finding::RowsDiffer { sink, difference, .. } = &violation.finding else { return None };
        let rows = outcome.rows.iter().find(|rows| rows.sink == sink.0)?;
        let published = BTreeMap::from_iter(
            rows.counts()
                .into_iter()
                .map(|(row, copies)| (row.json(), (row.values.to_vec(), copies))),
        );
        let row = |(json, times): &(String, u64), sign: i64| {
            let (values, found) =
                published.get(json).cloned().unwrap_or_else(|| (parse_row(json, &rows.fields), 0));
            (values, [found + sign * *times as i64, found])
        };
        let missing = difference.missing.iter().map(|text| row(text, 1));
        let surplus =
            difference.unexpected.iter().chain(&difference.repeated).map(|text| row(text, -1));
        Some(TableDifference::new(trace.topology.find(&sink.0)?.id, missing.chain(surplus)))
    };
    let compared = trace.tables.iter().filter(|table| !table.is_empty());
    // Bolts can differ for good reasons, such as expired state, that the sink does not show.
    let has_wrong_sink =
        compared.clone().any(|table| trace.topology.sinks().any(|sink| sink.id == table.component));
    compared
        .filter(|_| has_wrong_sink)
        .cloned()
        .chain(outcome.violations().iter().filter_map(from_file))
        .collect()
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
        match violation.finding {
            Finding::RecordsWithoutEffect { ref first, .. } => {
                named.records.extend(first.iter().take(2))
            }
            Finding::Panicked { executing, .. } => {
                named.records.extend(executing.map(|entry| entry.1))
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
    !matches!(violation.finding, Finding::Submitted { .. } | Finding::UpgradeHarmed { .. })
        && (named.records.len() + named.tuples.len() + named.fingerprints.len() > 0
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

/// Answers questions about the records of a traced run.
#[derive(Debug)]
pub struct LifeFinder<'a> {
    pub lineage: Lineage<'a>,
    outcome: &'a RunOutcome,
    layout: ClusterLayout,
    /// The steps that emitted each value.
    by_value: OnceCell<BTreeMap<Value, Vec<usize>>>,
}

impl<'a> LifeFinder<'a> {
    /// Returns `None` if the run was not traced.
    pub fn new(outcome: &'a RunOutcome, layout: ClusterLayout) -> Option<LifeFinder<'a>> {
        let lineage = Lineage::new(outcome.trace.as_ref()?);
        Some(LifeFinder { lineage, outcome, layout, by_value: OnceCell::new() })
    }

    /// Returns the lives of records, up to all rows that they are in.
    pub fn of_records(&self, records: BTreeSet<Root>) -> Lives {
        let steps = self.lineage.descendants(records.iter().copied());
        self.lives(records, steps, false, None)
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

    /// Returns the lives of all records that have reached the keys of a focus.
    pub fn of_keys(&self, focus: &Focus) -> Lives {
        let trace = self.lineage.trace;
        let is_wanted = |steps: &&[usize]| {
            trace.step(steps[0]).is_some_and(|step| focus.has_key_of(&trace.topology, step))
        };
        let own = self.lineage.keys().filter(is_wanted).flatten().copied();
        self.lives(BTreeSet::new(), self.lineage.tuples_around(own.collect()), false, None)
    }

    /// Returns the lives of the records behind a change that a sink has made visible. `copy` is the
    /// number of earlier changes with the same row.
    pub fn of_change(&self, sink: ComponentId, change: &VisibleChange, copy: usize) -> Lives {
        let trace = self.lineage.trace;
        let mut writes = self.lineage.writes_of(sink, &change.row.values);
        let is_sum = writes.is_empty() || self.lineage.is_aggregating(sink);
        if is_sum {
            let key = change.row.values.split_last().map_or(&[][..], |split| split.1);
            writes = self.lineage.steps_of_key(sink, key);
        }
        writes.retain(|at| trace.entries[*at].at <= change.at);
        if !is_sum {
            let visible = writes.iter().filter(|at| self.lineage.became_visible(**at));
            let input = visible
                .clone()
                .nth(copy)
                .or(writes.last())
                .and_then(|at| trace.step(*at))
                .map(|step| step.input);
            writes.retain(|at| trace.step(*at).map(|step| step.input) == input);
        }
        let (entries, has_more) = self.lineage.ancestors(&writes, MAX_RECORDS);
        self.lives(BTreeSet::new(), entries, has_more, None)
    }

    /// Returns the lives of the records behind a row that is missing or surplus.
    pub fn of_wrong_row(&self, component: ComponentId, row: &[Value]) -> Lives {
        let is_guess = self.lineage.writes_of(component, row).is_empty();
        let (entries, has_more) = self.around_row(component, row);
        Lives { is_guess, ..self.lives(BTreeSet::new(), entries, has_more, None) }
    }

    /// Also follows the keys of a wrong row, whose later tuples may have failed to retract it.
    fn around_row(&self, component: ComponentId, row: &[Value]) -> (BTreeSet<usize>, bool) {
        let steps = self.steps_of_row(component, row);
        let (mut found, has_more) = self.around(&steps);
        let path = steps.iter().max().into_iter().flat_map(|last| self.lineage.path_to(*last));
        let mut later = BTreeSet::from_iter(path.flat_map(|at| self.lineage.next_of_key(at)));
        // A tuple without an effect is no ancestor of the row, but it may be the mistake.
        let trace = self.lineage.trace;
        let is_ignored = |step: &TaskStep| {
            trace.topology.component_of(step.task).id == component
                && step.emitted.is_empty()
                && !step.changes_state()
        };
        let between = found.iter().flat_map(|at| self.lineage.next_of_key(*at));
        later.extend(between.filter(|at| trace.step(*at).is_some_and(is_ignored)).take(FEW));
        found.extend(self.lineage.tuples_around(later));
        self.lineage.add_siblings(&mut found);
        (found, has_more)
    }

    /// Returns the steps that lead to `steps`, and those that their tuples go through afterwards.
    fn around(&self, steps: &[usize]) -> (BTreeSet<usize>, bool) {
        let (mut found, has_more) = self.lineage.ancestors(steps, MAX_RECORDS);
        found.extend(
            self.lineage
                .consequences(steps.iter().copied().filter(|at| found.contains(at)).collect()),
        );
        (found, has_more)
    }

    /// Returns the steps that wrote a row, or else those whose tuples share its rarest values.
    fn steps_of_row(&self, component: ComponentId, row: &[Value]) -> Vec<usize> {
        let (trace, writes) = (self.lineage.trace, self.lineage.writes_of(component, row));
        if !writes.is_empty() {
            return writes;
        }
        let by_value = self.by_value.get_or_init(|| {
            let mut all = BTreeMap::<Value, Vec<usize>>::new();
            for (index, step) in trace.steps() {
                let component = trace.topology.component_of(step.task);
                let values = step
                    .emitted
                    .iter()
                    .flat_map(|tuple| shown_values(&trace.topology, component, &tuple.1));
                BTreeSet::from_iter(values)
                    .into_iter()
                    .for_each(|value| all.entry(value).or_default().push(index));
            }
            all
        });
        // Equal numbers alone are chance, if no tuple has any of the row's strings.
        let mut strings = row
            .iter()
            .filter(|value| value.as_str().is_some_and(|text| text.contains(char::is_alphabetic)))
            .peekable();
        if strings.peek().is_some() && strings.all(|value| !by_value.contains_key(value)) {
            return Vec::new();
        }
        let mut scores = BTreeMap::<usize, usize>::new();
        for steps in
            row.iter().filter_map(|value| by_value.get(value)).filter(|steps| steps.len() < COMMON)
        {
            steps
                .iter()
                .for_each(|at| *scores.entry(*at).or_default() += COMMON + COMMON / steps.len());
        }
        let emits_it = |step: &TaskStep| {
            let by = trace.topology.component_of(step.task);
            by.id == component
                && step
                    .emitted
                    .iter()
                    .any(|tuple| shown_values(&trace.topology, by, &tuple.1).ends_with(row))
        };
        scores
            .iter_mut()
            .filter(|(at, _)| trace.step(**at).is_some_and(emits_it))
            .for_each(|score| *score.1 = usize::MAX);
        let best = scores.values().max().copied();
        scores
            .into_iter()
            .rev()
            .filter(|score| Some(score.1) == best)
            .map(|score| score.0)
            .take(MAX_RECORDS)
            .collect()
    }

    /// Returns the lives of the records that a violation is about.
    pub fn of_violation(&self, violation: &Violation) -> Lives {
        let (lineage, trace) = (&self.lineage, self.lineage.trace);
        let Named { mut records, tuples, fingerprints } = Named::of(violation);
        let earlier =
            || trace.steps().rev().filter(|(at, _)| trace.entries[*at].at <= violation.at);
        let (mut results, mut context) = self.steps_of_divergence();
        let (mut is_guess, mut is_partial) = (false, false);
        let is_subject = |step: &TaskStep| match &violation.subject {
            Subject::Component(name) => trace.topology.component_of(step.task).name == name.0,
            _ => true,
        };
        if results.is_empty() {
            for tuple in tuples {
                let own = Vec::from_iter(
                    earlier()
                        .filter(|(_, other)| {
                            other.input == tuple && matches!(other.kind, StepKind::Tuple { .. })
                        })
                        .map(|entry| entry.0),
                );
                records.extend(own.is_empty().then_some(tuple.0));
                results.extend(own);
            }
            for wanted in &fingerprints {
                let has_key = |step: &TaskStep| {
                    step.key.is_some() && step.key.as_ref() == trace.values.get(wanted)
                };
                results.extend(
                    earlier()
                        .filter(|(_, step)| is_subject(step) && has_key(step))
                        .take(FEW)
                        .map(|entry| entry.0),
                );
                let observed = lineage.observations(Concern::Key(*wanted)).iter().rev();
                context
                    .extend(observed.filter(|at| trace.entries[**at].at <= violation.at).take(FEW));
            }
            if let Finding::KeyGroupDiffers { group, .. } | Finding::KeyGroupMissing { group, .. } =
                violation.finding
            {
                let group_of = |key: &Vec<Value>| {
                    trace.topology.groups().group_of(java::deep_hash_code(key.iter()))
                };
                let mut keys = BTreeSet::new();
                let own = earlier().filter(|(_, other)| {
                    is_subject(other) && other.key.as_ref().map(group_of) == Some(group)
                });
                results.extend(
                    own.filter(|(_, other)| keys.insert(other.key.clone()))
                        .take(FEW)
                        .map(|entry| entry.0),
                );
            }
            for table in wrong_tables(trace, self.outcome).iter().take(1) {
                let rows = table.surplus.first().into_iter().chain(table.missing.first());
                for (steps, is_cut) in rows.map(|row| self.around_row(table.component, row)) {
                    context.extend(steps);
                    is_partial |= is_cut;
                }
                is_guess = table.surplus.is_empty();
            }
        }
        records.retain(|root| trace.record(*root).is_some());
        let is_unknown = results.is_empty() && records.is_empty() && context.is_empty();
        if trace.log.len() <= FEW as u64 && (is_guess || is_unknown) {
            for (partition, log) in (0..).map(Partition).zip(trace.log.partitions.iter()) {
                records.extend(
                    (0..log.end_at(violation.at)).map(|offset| Root::new(partition, offset)),
                );
            }
        } else if is_unknown && !is_guess {
            let own = earlier().filter(|(_, other)| is_subject(other));
            results.extend(
                own.filter(|(_, other)| {
                    matches!(other.kind, StepKind::Read | StepKind::Tuple { .. })
                })
                .take(1)
                .map(|entry| entry.0),
            );
        }
        let (mut steps, has_more) = self.around(&results);
        steps.extend(lineage.descendants(records.iter().copied()).into_iter().chain(context));
        let mut lives = self.lives(records, steps, has_more || is_partial, Some(violation.at));
        lives.is_guess = (is_guess || is_unknown) && trace.log.len() > FEW as u64;
        let diverged = trace
            .divergence
            .as_ref()
            .and_then(|divergence| Some(trace.entries[divergence.found?].at));
        lives.events.retain(|(at, event)| {
            Some(*at) <= diverged.max(Some(violation.at)) || matches!(event, LifeEvent::Arrived(_))
        });
        lives
    }

    /// Returns the steps in which the first difference shows, and the watermarks before them.
    fn steps_of_divergence(&self) -> (Vec<usize>, Vec<usize>) {
        let trace = self.lineage.trace;
        let Some(divergence) = &trace.divergence else { return Default::default() };
        let found = divergence.found.and_then(|at| trace.step(at));
        let Some(step) = divergence.expected.as_ref().or(found) else { return Default::default() };
        let component = trace.topology.component_of(step.task);
        let until = divergence.found.or(divergence.previous).unwrap_or(0).max(
            trace
                .steps()
                .rfind(|(_, other)| {
                    (other.generation, other.input.0) == (step.generation, step.input.0)
                        && matches!(other.kind, StepKind::Mark(_))
                        && found.is_none()
                })
                .map_or(0, |entry| entry.0),
        );
        let earlier = || trace.steps().rev().filter(|(at, _)| *at <= until);
        let key = divergence.differing_key(trace).map(|entry| entry.0).or(step.key.as_deref());
        let is_data = |other: &TaskStep| {
            matches!(other.kind, StepKind::Read | StepKind::Tuple { .. } | StepKind::Timer { .. })
        };
        let own = earlier().filter(|(_, other)| {
            other.task == step.task
                && is_data(other)
                && key.is_none_or(|key| other.key.as_deref() == Some(key))
        });
        let results = own.take(2).map(|entry| entry.0).chain(divergence.found).collect();
        let is_about_time = found.is_none_or(|found| found.watermark != step.watermark)
            || matches!(
                step.kind,
                StepKind::Timer { .. } | StepKind::Advance { .. } | StepKind::Mark(_)
            );
        let senders =
            component.inputs.iter().flat_map(|input| trace.topology.component(input.from).tasks());
        let tasks: BTreeSet<TaskId> =
            senders.chain([step.task]).filter(|_| is_about_time).collect();
        let marks = |task| {
            earlier()
                .filter(move |(_, other)| {
                    other.task == task
                        && match other.kind {
                            StepKind::Advance { .. } => task == step.task,
                            StepKind::Mark(_) => true,
                            _ => false,
                        }
                })
                .take(2)
                .map(|entry| entry.0)
        };
        (results, tasks.into_iter().flat_map(marks).collect())
    }

    /// Adds the arrivals, observations, restarts and faults that belong to some steps. The lives
    /// last until a violation, or else until their last event.
    fn lives(
        &self,
        mut records: BTreeSet<Root>,
        mut entries: BTreeSet<usize>,
        has_more: bool,
        violated: Option<Instant>,
    ) -> Lives {
        let (lineage, trace) = (&self.lineage, self.lineage.trace);
        records.extend(lineage.records_of(&entries));
        entries.extend(records.iter().flat_map(|root| lineage.readings(*root)));
        lineage.add_observations(&records, &mut entries);
        let arrivals = records
            .iter()
            .filter_map(|root| Some((trace.record(*root)?.arrival, LifeEvent::Arrived(*root))));
        let timed = |at: usize| (trace.entries[at].at, LifeEvent::Entry(at));
        let mut events = BTreeSet::from_iter(arrivals.chain(entries.iter().copied().map(timed)));
        let Some((&(from, _), &(until, _))) = events.first().zip(events.last()) else {
            return Lives::default();
        };
        // A tuple or a state that a failure has lost has no later event.
        let is_unsaved = |step: &TaskStep| step.changes_state() && !lineage.is_saved(step);
        let is_cut_off = entries
            .iter()
            .any(|at| lineage.is_cut_off(*at) || trace.step(*at).is_some_and(is_unsaved));
        let restart = self
            .outcome
            .restarts
            .iter()
            .map(|restart| restart.decided())
            .find(|at| is_cut_off && *at > from);
        let span = from..=until.max(violated.or(restart).unwrap_or(until));
        let nodes = BTreeSet::from_iter(entries.iter().map(|at| trace.entries[*at].node));
        let tasks =
            BTreeSet::from_iter(entries.iter().filter_map(|at| Some(trace.step(*at)?.task)));
        let has_failed_before =
            |at| self.outcome.restarts.first().is_some_and(|restart| restart.decided() <= at);
        let control = tasks
            .into_iter()
            .map(Concern::Restores)
            .chain([Concern::Job])
            .flat_map(|concern| lineage.observations(concern));
        for (index, entry) in control
            .map(|at| (*at, &trace.entries[*at]))
            .filter(|(_, entry)| span.contains(&entry.at))
        {
            let TraceEvent::Observed(observation) = entry.event else { continue };
            let has_touched = match observation {
                Observation::Restored { .. } => false,
                Observation::Granted { .. } => has_failed_before(entry.at),
                Observation::Acking(_) => {
                    entries.first().is_some_and(|first| *first < index)
                        && (has_failed_before(entry.at) || lineage.is_rollback(index))
                }
                Observation::Stopped { .. }
                | Observation::Killed { .. }
                | Observation::StateLost { .. } => true,
                _ => {
                    (violated.is_some() || nodes.contains(&entry.node))
                        && self
                            .outcome
                            .faults
                            .iter()
                            .any(|fault| fault.at.is_some_and(|at| at <= entry.at))
                }
            };
            events.extend(has_touched.then(|| timed(index)));
        }
        let is_own =
            |node: &&_| !matches!(self.layout.role_of(**node), Some((Role::Coordinator, _)));
        let names =
            BTreeSet::from_iter(nodes.iter().filter(is_own).map(|node| self.layout.name(*node)));
        let restarts =
            self.outcome.restarts.iter().filter(|restart| span.contains(&restart.decided()));
        let causes = BTreeSet::from_iter(restarts.filter_map(|restart| restart.fault));
        let tells_all = violated.is_some() && self.outcome.faults.len() <= FEW;
        for (index, fault) in
            self.outcome.faults.iter().enumerate().filter(|(_, fault)| fault.took_effect)
        {
            let Some(at) = fault.at else { continue };
            if tells_all
                || causes.contains(&fault.number)
                || span.contains(&at) && names.contains(&fault.target.0)
            {
                events.insert((at, LifeEvent::Fault(index)));
            }
        }
        Lives { records, has_more, is_guess: false, events: events.into_iter().collect() }
    }
}
