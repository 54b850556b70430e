//! Records the calls of a built-in operator for the [`audit`](crate::operators::audit).
//!
//! The audit checks built-in operators against their specification. For a sample of keys, the
//! recorder wraps the operator's context and reports the input, emitted tuples and *readings*
//! (clock values, random numbers, look-ups) of each call. At each *save*, a snapshot or changelog
//! commit, it reports fingerprints of the state, with which restored state is compared.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use hashbrown::HashTable;
use stormglass_sim::time::Instant;

use crate::component::{
    Bolt, BoltContext, Collector, Outcome, Record, Spout, SpoutContext, TaskHost,
};
use crate::grouping::java;
use crate::ids::{CheckpointId, Root, TaskId};
use crate::operators::audit::{
    AuditEvent, AuditEventKind, AuditedKey, Call, Effects, KeyFacts, KeySample, Reading, SavedKey,
    TupleOrigin,
};
use crate::planted::PlantedBug;
use crate::state::ValueState;
use crate::state::cell::{Cell, Ttl};
use crate::state_table::KeyedState;
use crate::state_table::operator::OperatorState;
use crate::time::{BEGINNING, LateKind, TimeDomain, Timer};
use crate::topology::stream::DEFAULT_STREAM;
use crate::topology::{Component, Grouping};
use crate::tuple::{MessageId, Tuple};
use crate::value::{Value, fingerprint, rows_equal};

/// Read-only view of a task's state, from which the recorder computes fingerprints.
#[derive(Clone, Copy, Debug)]
pub struct TaskState<'a> {
    /// The component that the task executes.
    pub component: &'a Component,
    /// Keyed state; `None` if the component declares none.
    pub keyed: Option<&'a KeyedState>,
    /// Operator and broadcast state; `None` if the component declares none.
    pub operator: Option<&'a OperatorState>,
}

impl<'a> TaskState<'a> {
    /// Returns the cells of a key, or `None` if all are empty. Without keyed state, returns the
    /// task's operator cells except the last, which holds the watermark.
    #[inline]
    fn cells(self, key: &[Value]) -> Option<&'a [Value]> {
        let cells = match self.keyed {
            Some(keyed) => keyed.row(key)?,
            None => {
                let values = self.operator?.values();
                &values[..self.component.timing.watermark_slot.map_or(values.len(), usize::from)]
            }
        };
        cells.iter().any(|cell| *cell != Value::Null).then_some(cells)
    }

    /// Summarises a key's cells: whether it has state and timers, and how many list items it
    /// stores.
    #[inline(always)]
    fn facts(self, cells: Option<&[Value]>) -> KeyFacts {
        let mut facts = KeyFacts::default();
        let timer_slot = self.component.timing.timer_slot.map(usize::from);
        for (slot, cell) in cells.unwrap_or_default().iter().enumerate() {
            if matches!(cell, Value::Null) {
                continue;
            }
            facts.has_state = true;
            match timer_slot == Some(slot) {
                true => facts.has_timers = true,
                false => facts.items += cell.items().len(),
            }
        }
        facts
    }

    /// Returns the fingerprint of a key's state before a call. A firing timer has already been
    /// removed from the state, so it is added back first.
    fn fingerprint_before(self, key: &[Value], timer: Option<&Timer<'_>>) -> Option<u64> {
        match timer {
            Some(timer) => self.keyed?.row_before(timer).as_deref().map(fingerprint),
            None => self.cells(key).map(fingerprint),
        }
    }
}

/// The context of a bolt whose calls are recorded.
pub trait RecordingHost: BoltContext {
    /// Returns the task's current state.
    fn task_state(&self) -> TaskState<'_>;
    /// Returns the wall clock in nanoseconds, without any effect on the run.
    fn peek_clock(&self) -> i64;
    /// Passes an event to the audit.
    fn report_audit(&mut self, event: &AuditEvent);
}

/// Calls the bolt of one task, and reports what it does for the audited keys.
#[derive(Clone, Debug)]
pub struct Recorder {
    sample: KeySample,
    is_keyed: bool,
    has_state: bool,
    /// The hash of the first key, which is audited so that no operator with few keys is left out.
    first_hash: Option<i32>,
    /// Number of tuples so far, by which a bolt without keys is sampled.
    tuples: i32,
    /// Whether an event has been reported since the task was started or restored.
    has_reported: bool,
    /// The keys with state that were accessed since the last save, and those accessed before it.
    unsaved: HashTable<AuditedKey>,
    saved: HashTable<AuditedKey>,
    /// The event of the last call, whose buffers are used again.
    last_call: AuditEvent,
    /// Whether the key of that call is known to be in `unsaved`.
    is_last_unsaved: bool,
}

#[inline]
fn call_of(event: &mut AuditEvent) -> &mut Call {
    let AuditEventKind::Call(call) = &mut event.kind else { unreachable!("its kind is fixed") };
    call
}

/// Replaces the contents of `buffer` with copies of `values`, reusing its memory.
#[inline]
fn overwrite<'a>(buffer: &mut Vec<Value>, values: impl ExactSizeIterator<Item = &'a Value>) {
    if buffer.len() != values.len() {
        buffer.resize(values.len(), Value::Null);
    }
    for (old, new) in buffer.iter_mut().zip(values) {
        old.clone_from(new);
    }
}

/// Removes a key from a set, and returns it.
fn take_key(set: &mut HashTable<AuditedKey>, key: &[Value]) -> Option<AuditedKey> {
    Some(set.find_entry(fingerprint(key), |known| known.values() == key).ok()?.remove().0)
}

fn blank_event(component: &Component, task: TaskId, kind: AuditEventKind) -> AuditEvent {
    let component = component.id;
    AuditEvent { component, task, is_first: false, watermark: BEGINNING, clock: 0, kind }
}

impl Recorder {
    /// Returns the recorder of a task, if its component is a built-in operator.
    pub fn new(component: &Component, task: TaskId, sample: KeySample) -> Option<Box<Recorder>> {
        component.definition()?;
        let is_keyed = component.is_keyed();
        let needs_all_tuples = !is_keyed && component.has_state();
        Some(Box::new(Recorder {
            sample: if needs_all_tuples { KeySample::All } else { sample },
            is_keyed,
            has_state: component.has_state(),
            first_hash: None,
            tuples: 0,
            has_reported: false,
            unsaved: HashTable::new(),
            saved: HashTable::new(),
            is_last_unsaved: false,
            last_call: blank_event(component, task, AuditEventKind::Call(Call::default())),
        }))
    }

    /// Resets the recorder after the task's state has been restored.
    pub fn on_restored(&mut self) {
        self.has_reported = false;
        self.is_last_unsaved = false;
        self.unsaved.clear();
        self.saved.clear();
    }

    /// Whether the next call, whose key has this hash, is audited.
    #[inline]
    pub fn wants(&mut self, hash: i32) -> bool {
        self.tuples = self.tuples.wrapping_add(1);
        let hash = if self.is_keyed { hash } else { self.tuples };
        self.sample.contains(hash) | (*self.first_hash.get_or_insert(hash) == hash)
    }

    /// Executes and records a tuple that [`Recorder::wants`] has selected.
    ///
    /// # Errors
    /// If the bolt returns an error. The call is then not reported, because the task fails.
    #[inline(never)]
    pub fn execute(
        &mut self,
        bolt: &mut dyn Bolt,
        tuple: &Tuple<'_>,
        host: &mut impl RecordingHost,
    ) -> Outcome {
        let fields = match &host.task_state().component.inputs[tuple.input].grouping {
            Grouping::Fields(fields) if self.is_keyed => &fields[..],
            _ => &[],
        };
        self.begin_call(fields.iter().map(|at| &tuple.values[usize::from(*at)]));
        self.look_up_key(host, None);
        let call = call_of(&mut self.last_call);
        let mut cx = RecordingContext { inner: &mut *host, effects: &mut call.effects };
        if let Err(error) = bolt.execute(tuple, &mut cx) {
            self.is_last_unsaved = false;
            return Err(error);
        }
        self.end_call(Some(tuple), host);
        Ok(())
    }

    /// Fires a timer, and records the call if its key is audited.
    ///
    /// # Errors
    /// As [`Recorder::execute`].
    pub fn on_timer(
        &mut self,
        bolt: &mut dyn Bolt,
        timer: &Timer<'_>,
        host: &mut dyn RecordingHost,
    ) -> Outcome {
        if !self.wants(java::deep_hash_code(timer.key.iter())) {
            return bolt.on_timer(timer, host);
        }
        self.begin_call(timer.key.iter());
        self.look_up_key(host, Some(timer));
        let call = call_of(&mut self.last_call);
        bolt.on_timer(
            timer,
            &mut RecordingContext { inner: &mut *host, effects: &mut call.effects },
        )?;
        self.end_call(None, host);
        Ok(())
    }

    /// Reports that all timers up to `until` have fired, even if there were none.
    pub fn on_timers_fired(
        &mut self,
        domain: TimeDomain,
        until: i64,
        host: &mut dyn RecordingHost,
    ) {
        report(&mut self.event(AuditEventKind::TimersFired { domain, until }), host);
    }

    /// Returns the [`AuditEventKind::Saved`] event for a snapshot or changelog commit.
    pub fn on_saved(
        &mut self,
        checkpoint: Option<CheckpointId>,
        state: TaskState<'_>,
    ) -> AuditEvent {
        let mut keys = Vec::with_capacity(self.unsaved.len());
        self.is_last_unsaved = false;
        // A remote backend may have dropped an unchanged row from its cache.
        for key in &self.unsaved {
            if let Some(cells) = state.cells(key.values()) {
                keys.push(SavedKey { key: key.clone(), state: fingerprint(cells) });
            }
        }
        for key in self.unsaved.drain() {
            self.saved.insert_unique(key.fingerprint(), key, AuditedKey::fingerprint);
        }
        self.event(AuditEventKind::Saved { checkpoint, keys })
    }

    /// Prepares `last_call` for a new call with this key.
    #[inline(always)]
    fn begin_call<'a>(&mut self, key: impl ExactSizeIterator<Item = &'a Value> + Clone) {
        let call = call_of(&mut self.last_call);
        if call.key.len() != key.len() || key.clone().zip(&call.key).any(|(new, old)| new != old) {
            self.is_last_unsaved = false;
            overwrite(&mut call.key, key);
        }
        call.restored = None;
        call.effects.clear();
    }

    /// Moves the call's key to `unsaved` if it is in `saved`. If it is in neither set, any state
    /// that it has was restored, and the call records the fingerprint of that state.
    fn look_up_key(&mut self, host: &mut dyn RecordingHost, timer: Option<&Timer<'_>>) {
        if !self.has_state || self.is_last_unsaved {
            return;
        }
        let call = call_of(&mut self.last_call);
        let hash = fingerprint(&call.key);
        let is_call_key = |known: &AuditedKey| rows_equal(known.values(), &call.key);
        if self.unsaved.find(hash, is_call_key).is_none() {
            let Ok(saved) = self.saved.find_entry(hash, is_call_key) else {
                call.restored = host.task_state().fingerprint_before(&call.key, timer);
                return;
            };
            self.unsaved.insert_unique(hash, saved.remove().0, AuditedKey::fingerprint);
        }
        self.is_last_unsaved = true;
    }

    /// Reports the call for a tuple, or else for a timer.
    fn end_call(&mut self, tuple: Option<&Tuple<'_>>, host: &mut dyn RecordingHost) {
        let call = call_of(&mut self.last_call);
        if self.has_state {
            let state = host.task_state();
            call.state = state.facts(state.cells(&call.key));
        }
        call.origin = tuple.map(|&Tuple { input, root, .. }| TupleOrigin { input, root });
        if let Some(tuple) = tuple {
            overwrite(&mut call.values, tuple.values.iter());
        }
        // After the call, the key must be in `unsaved` exactly if it has state.
        if call.state.has_state && !self.is_last_unsaved {
            let key = AuditedKey::new(&call.key);
            self.unsaved.insert_unique(key.fingerprint(), key, AuditedKey::fingerprint);
        } else if self.is_last_unsaved && !call.state.has_state {
            take_key(&mut self.unsaved, &call.key);
        }
        self.is_last_unsaved = call.state.has_state;
        self.last_call.is_first = !core::mem::replace(&mut self.has_reported, true);
        report(&mut self.last_call, host);
    }

    fn event(&mut self, kind: AuditEventKind) -> AuditEvent {
        let is_first = !core::mem::replace(&mut self.has_reported, true);
        let AuditEvent { component, task, .. } = self.last_call;
        AuditEvent { component, task, is_first, watermark: BEGINNING, clock: 0, kind }
    }
}

/// Adds the current watermark and clock to an event, and passes it to the audit.
fn report(event: &mut AuditEvent, host: &mut dyn RecordingHost) {
    (event.watermark, event.clock) = (host.watermark(), host.peek_clock());
    host.report_audit(event);
}

/// Calls the spout of one task, and records what its chained steps do with the audited records.
#[derive(Clone, Debug)]
pub struct SpoutRecorder {
    sample: KeySample,
    /// The last event, whose buffers are used again.
    event: AuditEvent,
}

impl SpoutRecorder {
    /// Returns the recorder of a task, if built-in steps are chained to its spout.
    pub fn new(component: &Component, task: TaskId, sample: KeySample) -> Option<Box<Self>> {
        component.definition()?;
        let kind = AuditEventKind::Read { root: Root(0), effects: Effects::default() };
        Some(Box::new(SpoutRecorder { sample, event: blank_event(component, task, kind) }))
    }

    /// Whether a record is audited. The first record of each partition always is.
    #[inline]
    pub fn wants(&self, root: Root) -> bool {
        root.offset() == 0 || self.sample.contains(root.offset() as i32)
    }

    /// Passes a record to the spout, and returns the event to report. `clock` is in nanoseconds.
    ///
    /// # Errors
    /// If the spout returns an error.
    pub fn read(
        &mut self,
        spout: &mut dyn Spout,
        record: &Record,
        root: Root,
        clock: i64,
        host: &mut dyn SpoutContext,
    ) -> Outcome<&AuditEvent> {
        let AuditEventKind::Read { root: last_root, effects } = &mut self.event.kind else {
            unreachable!("a spout only reads");
        };
        (*last_root, self.event.clock) = (root, clock);
        effects.clear();
        spout.next(record, &mut RecordingContext { inner: host, effects })?;
        Ok(&self.event)
    }
}

/// Forwards to another context, and keeps the emissions and readings.
struct RecordingContext<'a, C: ?Sized> {
    inner: &'a mut C,
    effects: &'a mut Effects,
}

impl<C: Collector + ?Sized> Collector for RecordingContext<'_, C> {
    fn emit(&mut self, values: &[Value]) {
        self.effects.push_emitted(DEFAULT_STREAM, values);
        self.inner.emit(values);
    }
    fn emit_to(&mut self, stream: &str, values: &[Value]) {
        self.effects.push_emitted(stream, values);
        self.inner.emit_to(stream, values);
    }
    fn emit_direct(&mut self, task: TaskId, stream: &str, values: &[Value]) {
        self.effects.push_emitted(stream, values);
        self.inner.emit_direct(task, stream, values);
    }
    fn task(&self) -> TaskId {
        self.inner.task()
    }
    fn now(&mut self) -> Instant {
        self.inner.now()
    }
    fn wall_clock(&mut self) -> i64 {
        let now = self.inner.wall_clock();
        self.effects.readings.push(Reading::WallClock(now));
        now
    }
    fn random(&mut self) -> u64 {
        let number = self.inner.random();
        self.effects.readings.push(Reading::Random(number));
        number
    }
    fn host(&mut self) -> Option<&mut dyn TaskHost> {
        self.inner.host()
    }
    fn count_added_items(&mut self, items: usize) {
        self.inner.count_added_items(items);
    }
}

impl<C: SpoutContext + ?Sized> SpoutContext for RecordingContext<'_, C> {
    fn audited(&mut self) -> Option<&mut Effects> {
        Some(self.effects)
    }
    fn state(&mut self) -> &mut Value {
        self.inner.state()
    }
    fn position(&self) -> Root {
        self.inner.position()
    }
    fn bug(&mut self, bug: PlantedBug) -> bool {
        self.inner.bug(bug)
    }
}

impl<C: BoltContext + ?Sized> BoltContext for RecordingContext<'_, C> {
    fn audited(&mut self) -> Option<&mut Effects> {
        Some(self.effects)
    }
    fn stamp(&mut self) -> i64 {
        let now = self.inner.stamp();
        self.effects.readings.push(Reading::WallClock(now));
        now
    }
    fn emit_anchored(&mut self, anchor: Option<MessageId>, stream: &str, values: &[Value]) {
        self.effects.push_emitted(stream, values);
        self.inner.emit_anchored(anchor, stream, values);
    }
    fn emit_with_anchors(&mut self, anchors: &[MessageId], stream: &str, values: &[Value]) {
        self.effects.push_emitted(stream, values);
        self.inner.emit_with_anchors(anchors, stream, values);
    }
    fn looked_up(&mut self) -> Option<Vec<Value>> {
        let row = self.inner.looked_up();
        self.effects.readings.push(Reading::LookUp(row.clone()));
        row
    }
    fn read(&mut self, component: &str, state: ValueState) -> Option<Value> {
        let value = self.inner.read(component, state);
        self.effects.readings.push(Reading::State(component.into(), value.clone()));
        value
    }
    fn get(&self, state: ValueState) -> Option<&Value> {
        self.inner.get(state)
    }
    fn put(&mut self, state: ValueState, value: Value) {
        self.inner.put(state, value);
    }
    fn clear(&mut self) {
        self.inner.clear();
    }
    fn cell(&self, cell: &Cell) -> Option<&Value> {
        self.inner.cell(cell)
    }
    fn value_mut(&mut self, state: &ValueState) -> Option<&mut Value> {
        self.inner.value_mut(state)
    }
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value)) {
        self.inner.update(cell, change);
    }
    fn horizon(&mut self, ttl: Ttl) -> i64 {
        self.inner.horizon(ttl)
    }
    fn feeds_timers(&mut self, times: &dyn Fn() -> RangeInclusive<i64>) {
        self.inner.feeds_timers(times);
    }
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool) {
        self.inner.change_timer(domain, at, sets);
    }
    fn watermark(&self) -> i64 {
        self.inner.watermark()
    }
    fn late(&mut self, kind: LateKind, time: i64, values: &[Value]) {
        if kind.is_late_tuple() {
            self.effects.late.push(kind);
        }
        self.inner.late(kind, time, values);
    }
    fn ack(&mut self, tuple: MessageId) {
        self.inner.ack(tuple);
    }
    fn fail(&mut self, tuple: MessageId) {
        self.inner.fail(tuple);
    }
    fn bug(&mut self, bug: PlantedBug) -> bool {
        self.inner.bug(bug)
    }
}
