//! Feeds the steps of each built-in operator to its specification, in the order of the run.
//!
//! A *step* is what an operator does for one key on one tuple, watermark or timer. A
//! *specification* is a plain model of the operator for one key, which keeps the inputs so far and
//! checks the output of each step. A *rule* is a behaviour that it reports when it applies, such as
//! dropping a late row.
//!
//! Steps of failed attempts and repeated inputs are audited like all others. The checkers of the
//! delivery guarantee verify that a task gets the right tuples and watermarks (`legal-order`,
//! `no-loss`), and restores the right state (`restore-latest`, `state-equals-oracle`).

use std::any::Any;
use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use stormglass_api::grouping::java;
use stormglass_api::ids::{CheckpointId, ComponentId, Root, TaskId};
use stormglass_api::operators::audit::{
    AuditEvent, AuditEventKind, Call, Effects, KeySample, TupleOrigin,
};
use stormglass_api::test_driver::{AuditListener, BoltHarness, TopologyHarness};
use stormglass_api::time::{BEGINNING, END, LateKind, TimeDomain};
use stormglass_api::topology::{Component, Topology};
use stormglass_api::tuple::{MessageId, Tuple};
use stormglass_api::value::{Value, fingerprint};
use stormglass_sim::node::NodeId;

use crate::edge_case::{EdgeCaseCounts, EdgeCaseProbe};
use crate::specification::{AppliedRule, Cause, Mismatch, Rule, Specification, Step};

mod task;
mod versions;

use task::{Slot, TaskAudit};
use versions::{StateId, Versions};

/// Returns the specification of a key without inputs, for the definition of an operator.
pub type Specifications = fn(&dyn Any) -> Option<Box<dyn Specification>>;

/// Maximum number of rows that the text of a violation lists.
const MAX_SHOWN_ROWS: usize = 4;

/// The first step of an operator that differs from its specification.
#[derive(Clone, Debug)]
pub struct AuditViolation {
    pub component: ComponentId,
    pub task: TaskId,
    pub key: Vec<Value>,
    pub occasion: Occasion,
    pub mismatch: Mismatch,
}

/// What triggered a step that violates the specification.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Occasion {
    /// A tuple that stems from this record.
    Tuple(Root),
    /// The advance of the watermark to this time, in milliseconds.
    Watermark(i64),
    Clock,
}

/// Completes a sentence whose subject is the operator.
impl fmt::Display for AuditViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&mismatch_text(&self.mismatch))?;
        if !self.key.is_empty() {
            write!(f, " for the key {}", row_text(&self.key))?;
        }
        match self.occasion {
            Occasion::Tuple(_) => Ok(()),
            Occasion::Watermark(END) => write!(f, " at the final watermark"),
            Occasion::Watermark(time) => write!(f, " at the watermark {time} ms"),
            Occasion::Clock => write!(f, " at a timer in processing time"),
        }
    }
}

fn mismatch_text(mismatch: &Mismatch) -> String {
    match mismatch {
        Mismatch::Rows { expected, actual } => difference_text(expected, actual),
        Mismatch::LateReports { expected, actual } => {
            format!("reported {} instead of {}", late_text(actual), late_text(expected))
        }
        Mismatch::LeftoverState => "keeps state that it no longer needs".to_string(),
    }
}

fn late_text(reports: &[LateKind]) -> String {
    match reports {
        [] => "no late tuple".to_string(),
        [LateKind::Dropped] => "a dropped late tuple".to_string(),
        [_] => "a processed late tuple".to_string(),
        _ => format!("{} late tuples", reports.len()),
    }
}

/// Names only the rows that differ, unless their order is the difference.
fn difference_text(expected: &[Vec<Value>], actual: &[Vec<Value>]) -> String {
    let (mut missing, mut surplus) = (expected.to_vec(), Vec::new());
    for row in actual {
        match missing.iter().position(|other| other == row) {
            Some(at) => drop(missing.remove(at)),
            None => surplus.push(row.clone()),
        }
    }
    match (&missing[..], &surplus[..]) {
        ([], []) => format!("emitted {} instead of {}", rows_text(actual), rows_text(expected)),
        (_, []) => format!("did not emit {}", rows_text(&missing)),
        ([], _) => format!("unexpectedly emitted {}", rows_text(&surplus)),
        _ => format!("emitted {} instead of {}", rows_text(&surplus), rows_text(&missing)),
    }
}

fn row_text(row: &[Value]) -> String {
    format!("({})", Vec::from_iter(row.iter().map(Value::to_string)).join(", "))
}

fn rows_text(rows: &[Vec<Value>]) -> String {
    let shown = Vec::from_iter(rows.iter().take(MAX_SHOWN_ROWS).map(|row| row_text(row))).join(" ");
    match rows.len() {
        0 => "nothing".to_string(),
        1..=MAX_SHOWN_ROWS => shown,
        total => format!("{shown} and {} more", total - MAX_SHOWN_ROWS),
    }
}

/// A tuple that has reached an operator behind its watermark.
#[derive(Clone, Debug)]
pub struct LateInput {
    /// The operator's input: 0 is the left or only one.
    pub side: u8,
    pub tuple: Arc<[Value]>,
}

/// The rules that have applied to one operator, and the inputs that they have affected.
#[derive(Clone, Debug, Default)]
struct RuleLog {
    /// Sorted, each once.
    applied: Vec<AppliedRule>,
    late_inputs: Vec<LateInput>,
    dropped_records: BTreeSet<Root>,
    /// `None` unless they are counted.
    edge_cases: Option<EdgeCaseCounts>,
}

impl RuleLog {
    fn add(&mut self, applied: AppliedRule, cause: Cause<'_>) {
        if let Err(at) = self.applied.binary_search(&applied) {
            self.applied.insert(at, applied);
        }
        if let (Rule::LateRow | Rule::LateVersion, Cause::Tuple(tuple)) = (applied.rule, cause) {
            self.late_inputs.push(LateInput { side: applied.side, tuple: tuple.values.into() });
        }
        if applied.rule == Rule::DroppedChange
            && let Cause::Record(root) | Cause::Tuple(&Tuple { root, .. }) = cause
        {
            self.dropped_records.insert(root);
        }
    }
}

/// A task in one process. A replaced task can run for a while beside its successor.
#[derive(Clone, Debug)]
struct Instance {
    task: TaskId,
    process: Option<NodeId>,
    is_replaced: bool,
    audit: Box<TaskAudit>,
}

#[derive(Clone, Debug)]
struct OperatorAudit {
    /// The specification of a key without inputs, which is cloned for each new key.
    initial: Box<dyn Specification>,
    instances: Vec<Instance>,
    /// The specifications that belong to saved states, from which restored keys continue.
    versions: Versions,
    rules: RuleLog,
    /// The first key whose restored state does not correspond to any known inputs.
    unknown_key: Option<Vec<Value>>,
    /// For each watermark: the earliest time at or before it for which a tuple has set a timer.
    overdue: BTreeMap<i64, i64>,
    /// The highest watermark of the tasks at each checkpoint.
    saved_watermarks: BTreeMap<CheckpointId, i64>,
    /// The highest watermark that a restart has reset.
    lost_watermark: i64,
}

/// Audits all operators of a job, and keeps the first violation of each.
#[derive(Clone, Debug)]
pub struct Auditor {
    topology: Arc<Topology>,
    sample: KeySample,
    /// By component.
    operators: Vec<Option<OperatorAudit>>,
    violations: Vec<AuditViolation>,
}

impl Auditor {
    pub fn new(topology: Arc<Topology>, sample: KeySample, specifications: Specifications) -> Self {
        let operator = |component: &Component| {
            Some(OperatorAudit {
                initial: specifications(component.definition()?)?,
                instances: Vec::new(),
                versions: Versions::default(),
                rules: RuleLog::default(),
                unknown_key: None,
                overdue: BTreeMap::new(),
                saved_watermarks: BTreeMap::new(),
                lost_watermark: BEGINNING,
            })
        };
        let operators = topology.components().iter().map(operator).collect();
        Auditor { topology, sample, operators, violations: Vec::new() }
    }

    /// Counts the edge cases that arrive from now on.
    pub fn count_edge_cases(&mut self) {
        for operator in self.operators.iter_mut().flatten() {
            operator.rules.edge_cases.get_or_insert_default();
        }
    }

    /// Returns the counted arrivals at all operators, also in attempts that failed.
    pub fn edge_cases(&self) -> EdgeCaseCounts {
        let mut sums = EdgeCaseCounts::new();
        for operator in self.operators.iter().flatten() {
            for (input, count) in operator.rules.edge_cases.iter().flatten() {
                *sums.entry(*input).or_default() += *count;
            }
        }
        sums
    }

    /// Continues the audit of the job from whose savepoint this one starts.
    pub fn inherit(&mut self, earlier: &Auditor) {
        for (component, new) in self.topology.components().iter().zip(&mut self.operators) {
            let old = earlier.topology.find(&component.name);
            let old = old.and_then(|old| earlier.operator(old.id));
            let (Some(old), Some(new)) = (old, new) else { continue };
            new.versions.adopt(&old.versions, &*new.initial);
            new.rules.clone_from(&old.rules);
            new.unknown_key.clone_from(&old.unknown_key);
            new.overdue.clone_from(&old.overdue);
            new.saved_watermarks.clone_from(&old.saved_watermarks);
            new.lost_watermark = old.lost_watermark;
        }
    }

    /// Takes over the inputs that produced the saved states of the bolt `from` in another job, if
    /// they mean the same to the bolt `to`.
    pub fn adopt_states(&mut self, other: &Auditor, from: ComponentId, to: ComponentId) {
        if let (Some(old), Some(new)) =
            (other.operator(from), &mut self.operators[usize::from(to.0)])
        {
            new.versions.adopt(&old.versions, &*new.initial);
        }
    }

    /// Declares that the inputs that produced the `saved` cells of a key also explain the
    /// `rewritten` cells, which have no cache.
    pub fn equate_states(
        &mut self,
        bolt: ComponentId,
        key: &[Value],
        saved: &[Value],
        rewritten: &[Value],
    ) {
        let id = |cells: &[Value]| StateId { key: fingerprint(key), state: fingerprint(cells) };
        if let Some(operator) = &mut self.operators[usize::from(bolt.0)]
            && let Some(mut specification) = operator.versions.restore(id(saved))
        {
            specification.clear_cache();
            operator.versions.save(id(rewritten), &*specification);
        }
    }

    /// Audits an event of a task in `process`. An operator's audit ends at its first violation.
    pub fn on_event(&mut self, process: Option<NodeId>, event: &AuditEvent) {
        if self.violations.iter().all(|earlier| earlier.component != event.component)
            && let Some(operator) = &mut self.operators[usize::from(event.component.0)]
            && let Err(violation) = operator.on_event(&self.topology, self.sample, process, event)
        {
            self.violations.push(violation);
        }
    }

    /// Notes that a bolt has restored a checkpoint without its watermark. Inputs behind that
    /// watermark still count as late, although the bolt takes them.
    pub fn on_watermark_lost(&mut self, bolt: ComponentId, checkpoint: CheckpointId) {
        if let Some(operator) = &mut self.operators[usize::from(bolt.0)]
            && let Some(saved) = operator.saved_watermarks.get(&checkpoint)
        {
            operator.lost_watermark = operator.lost_watermark.max(*saved);
        }
    }

    /// Notes a timer that a tuple has set behind the watermark. The bolt's own report is used only
    /// if some steps were not audited. Otherwise the specifications provide these timers.
    pub fn on_overdue_timer(&mut self, bolt: ComponentId, watermark: i64, due: i64) {
        if !self.has_seen_all_steps(bolt)
            && let Some(operator) = &mut self.operators[usize::from(bolt.0)]
        {
            add_overdue(&mut operator.overdue, watermark, due);
        }
    }

    /// Keeps the inputs that produced all states saved so far.
    pub fn pin_states(&mut self) {
        self.operators.iter_mut().flatten().for_each(|operator| operator.versions.pin_all());
    }

    /// Forgets the inputs that only checkpoints before `oldest` need.
    pub fn forget_before(&mut self, oldest: CheckpointId) {
        for OperatorAudit { instances, versions, .. } in self.operators.iter_mut().flatten() {
            for instance in instances.iter_mut().filter(|instance| !instance.is_replaced) {
                instance.audit.forget_before(oldest, versions);
            }
        }
    }

    /// Frees the inputs that produced all saved states. No later restore can be audited.
    pub fn forget_saved_states(&mut self) {
        for operator in self.operators.iter_mut().flatten() {
            operator.versions = Versions::default();
        }
    }

    /// Frees the inputs of all keys. No later step can be audited.
    pub fn forget_keys(&mut self) {
        self.forget_saved_states();
        self.operators.iter_mut().flatten().for_each(|operator| operator.instances.clear());
    }

    /// Returns the first violation of each operator, in the order of discovery.
    pub fn violations(&self) -> &[AuditViolation] {
        &self.violations
    }

    pub fn violation(&self) -> Option<&AuditViolation> {
        self.violations.first()
    }

    /// Returns the rules that applied to audited keys of a bolt, including in failed attempts.
    pub fn rules(&self, bolt: ComponentId) -> &[AppliedRule] {
        self.operator(bolt).map_or(&[], |operator| &operator.rules.applied)
    }

    /// Returns the late inputs of a bolt in all attempts, if each of its steps was audited.
    pub fn late_inputs(&self, bolt: ComponentId) -> Option<&[LateInput]> {
        let operator = self.operator(bolt)?;
        self.has_seen_all_steps(bolt).then_some(&operator.rules.late_inputs[..])
    }

    /// Returns the audited records of which a `NOT NULL` enforcer has dropped a change.
    pub fn dropped_records(&self, component: ComponentId) -> impl Iterator<Item = &Root> {
        self.operator(component).into_iter().flat_map(|operator| &operator.rules.dropped_records)
    }

    pub fn has_seen_all_steps(&self, bolt: ComponentId) -> bool {
        !self.is_sampled() && self.violations.is_empty() && self.unknown_key(bolt).is_none()
    }

    /// Returns the earliest timer that a bolt can still have pending although its watermark is at
    /// `reached`. As in Flink, a timer that is set behind the watermark fires with the next one.
    pub fn earliest_overdue(&self, bolt: ComponentId, reached: i64) -> Option<i64> {
        self.operator(bolt)?.overdue.range(reached..).map(|(_, due)| *due).min()
    }

    pub fn is_sampled(&self) -> bool {
        self.sample != KeySample::All
    }

    pub fn has_specification(&self, bolt: ComponentId) -> bool {
        self.operator(bolt).is_some()
    }

    /// Returns a key that could not be audited, because the bolt restored a state for it that does
    /// not correspond to any known inputs.
    pub fn unknown_key(&self, bolt: ComponentId) -> Option<&[Value]> {
        self.operator(bolt)?.unknown_key.as_deref()
    }

    fn operator(&self, bolt: ComponentId) -> Option<&OperatorAudit> {
        self.operators[usize::from(bolt.0)].as_ref()
    }
}

impl OperatorAudit {
    fn on_event(
        &mut self,
        topology: &Topology,
        sample: KeySample,
        process: Option<NodeId>,
        event: &AuditEvent,
    ) -> Result<(), AuditViolation> {
        if event.is_first {
            // A paused predecessor can wake at any time, and use a state that it restored long ago.
            self.versions.pin_all();
        }
        let task = instance_of(&mut self.instances, process, event);
        let watermark = event.watermark.max(self.lost_watermark);
        match &event.kind {
            AuditEventKind::Call(call) => {
                let slot = task.admit(call, &*self.initial, &self.versions);
                if !task.is_known(slot) && sample.contains(java::deep_hash_code(call.key.iter())) {
                    self.unknown_key.get_or_insert_with(|| call.key.clone());
                }
                let Some(origin) = call.origin else {
                    task.on_timer(slot, &call.effects);
                    return Ok(());
                };
                let tuple = tuple_of(topology, event.component, origin, &call.values);
                check_tuple(task, slot, event, call, &tuple, watermark, &mut self.rules)?;
                if let Some(due) = task.first_due_watermark()
                    && due <= watermark
                {
                    add_overdue(&mut self.overdue, watermark, due);
                }
            }
            AuditEventKind::Read { root, effects } => {
                let slot = task.find(&[]).unwrap_or_else(|| {
                    task.admit(&Call::default(), &*self.initial, &self.versions)
                });
                check(task, slot, event, &[], Cause::Record(*root), effects, &mut self.rules)?;
            }
            AuditEventKind::TimersFired { domain, until } => {
                let cause = match domain {
                    TimeDomain::Event => Cause::Watermark,
                    TimeDomain::Processing => Cause::Clock,
                };
                task.end_round(*domain, *until, |task, slot, key, effects| {
                    check(task, slot, event, key, cause, effects, &mut self.rules)
                })?;
            }
            AuditEventKind::Saved { checkpoint, keys } => {
                task.on_saved(*checkpoint, keys, &mut self.versions);
                if let Some(checkpoint) = checkpoint.filter(|_| event.watermark > BEGINNING) {
                    let highest = self.saved_watermarks.entry(checkpoint).or_insert(BEGINNING);
                    *highest = event.watermark.max(*highest);
                }
            }
        }
        Ok(())
    }
}

fn add_overdue(overdue: &mut BTreeMap<i64, i64>, watermark: i64, due: i64) {
    let earliest = overdue.entry(watermark).or_insert(due);
    *earliest = due.min(*earliest);
}

/// Returns the audit of the task that reports an event; a new one after its start or restore.
fn instance_of<'a>(
    instances: &'a mut Vec<Instance>,
    process: Option<NodeId>,
    event: &AuditEvent,
) -> &'a mut TaskAudit {
    let task = event.task;
    let is_reporter = |instance: &Instance| instance.task == task && instance.process == process;
    if event.is_first {
        instances.retain(|instance| !is_reporter(instance));
    }
    let index = instances.iter().position(is_reporter).unwrap_or_else(|| {
        instances.iter_mut().for_each(|other| other.is_replaced |= other.task == task);
        instances.push(Instance { task, process, is_replaced: false, audit: Box::default() });
        instances.len() - 1
    });
    // The next event is likely to come from the same task.
    if index > 0 {
        instances.swap(0, index);
    }
    &mut instances[0].audit
}

fn tuple_of<'a>(
    topology: &'a Topology,
    bolt: ComponentId,
    origin: TupleOrigin,
    values: &'a [Value],
) -> Tuple<'a> {
    let subscription = &topology.component(bolt).inputs[origin.input];
    let stream = &topology.component(subscription.from).streams[usize::from(subscription.stream.0)];
    Tuple {
        values,
        fields: &stream.fields,
        source: subscription.from,
        stream: &stream.name,
        input: origin.input,
        root: origin.root,
        id: MessageId::default(),
    }
}

/// Checks the step of a tuple. `watermark` is the event's, or a higher one that a restart has
/// reset. In that case the tuple is also logged as late if it is behind the higher one.
fn check_tuple(
    task: &mut TaskAudit,
    slot: Slot,
    event: &AuditEvent,
    call: &Call,
    tuple: &Tuple<'_>,
    watermark: i64,
    rules: &mut RuleLog,
) -> Result<(), AuditViolation> {
    let (key, cause, effects) = (&call.key[..], Cause::Tuple(tuple), &call.effects);
    if watermark > event.watermark {
        let step = Step { key, cause, watermark, clock: event.clock, effects, probe: None };
        for rule in task.late_rules(slot, &step) {
            rules.add(rule, cause);
        }
    }
    check(task, slot, event, key, cause, effects, rules)
}

/// Checks one step of the key in `slot`, and logs the rules and edge cases that it meets.
#[inline(always)]
fn check(
    task: &mut TaskAudit,
    slot: Slot,
    event: &AuditEvent,
    key: &[Value],
    cause: Cause<'_>,
    effects: &Effects,
    rules: &mut RuleLog,
) -> Result<(), AuditViolation> {
    let AuditEvent { component, watermark, clock, .. } = *event;
    let mut applied = Vec::new();
    let arrived = EdgeCaseProbe::default();
    let probe = rules.edge_cases.is_some().then_some(&arrived);
    let step = Step { key, cause, watermark, clock, effects, probe };
    let result = task.check(slot, &step, &mut applied);
    if let Some(counts) = &mut rules.edge_cases {
        arrived.add_to(counts);
    }
    applied.iter().for_each(|rule| rules.add(*rule, cause));
    result.map_err(|mismatch| {
        let occasion = match cause {
            Cause::Tuple(tuple) => Occasion::Tuple(tuple.root),
            Cause::Record(root) => Occasion::Tuple(root),
            Cause::Watermark => Occasion::Watermark(watermark),
            Cause::Clock => Occasion::Clock,
        };
        AuditViolation { component, task: event.task, key: key.to_vec(), occasion, mismatch }
    })
}

/// The auditor of a harness.
#[derive(Clone, Debug)]
pub struct SharedAuditor(Rc<RefCell<Auditor>>);

impl SharedAuditor {
    /// Audits all keys of a topology that has not run yet.
    pub fn attach(harness: &mut TopologyHarness, specifications: Specifications) -> Self {
        let auditor = SharedAuditor::new(harness.topology(), specifications);
        harness.audit(Rc::new(auditor.clone()));
        auditor
    }

    /// As [`SharedAuditor::attach`], for one bolt.
    pub fn attach_bolt(harness: &mut BoltHarness, specifications: Specifications) -> Self {
        let auditor = SharedAuditor::new(harness.topology(), specifications);
        harness.audit(Rc::new(auditor.clone()));
        auditor
    }

    /// Creates an auditor of all keys that no harness reports to yet.
    pub fn new(topology: &Topology, specifications: Specifications) -> Self {
        let auditor = Auditor::new(Arc::new(topology.clone()), KeySample::All, specifications);
        SharedAuditor(Rc::new(RefCell::new(auditor)))
    }

    /// Borrows the auditor. The harness must not run meanwhile.
    pub fn get(&self) -> RefMut<'_, Auditor> {
        self.0.borrow_mut()
    }
}

impl AuditListener for SharedAuditor {
    fn on_event(&self, event: &AuditEvent) {
        self.get().on_event(None, event);
    }
}
