//! A bolt task: calls the user's bolt for each tuple, with the state of the tuple's key, and fires
//! its timers.
//!
//! Every execution has a *root*, normally the input record from which the tuple descends, and a
//! *child* id within that record's lineage. A call that the clock triggers is a *round*, and gets a
//! root of its own. A *hosted* bolt runs in an external runtime, such as a JVM. A *machine timer*
//! is a timer of the simulated process, which wakes the task for the bolt's own timers.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::component::hosted::{HOSTED_STATE, HostedInput};
use stormglass_api::component::{Bolt, Collector, ComponentError};
use stormglass_api::ids::{Child, KeyGroup, Root, TaskId, Tree};
use stormglass_api::operators::recorder::{Recorder, RecordingHost};
use stormglass_api::state_table::{Key, KeyedState};
use stormglass_api::time::task_watermark::{WatermarkEvent, WatermarkValve};
use stormglass_api::time::{END, TimeDomain, Timer};
use stormglass_api::topology::stream::Stream;
use stormglass_api::topology::{Component, Grouping};
use stormglass_api::tuple::{Head, MessageId, Tuple};
use stormglass_api::value::{Value, clear_row};
use stormglass_cluster::message::Data;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::step::{StepKind, tuple_step};
use stormglass_sim::time::{Instant, Span};

use crate::task::bugs;
use crate::task::emitter::Emitter;
use crate::task::inputs::Inputs;
use crate::task::links::{Env, TaskResult};
use crate::task::lookups::TaskLookups;
use crate::task::outbox::Outbox;
use crate::task::states::States;
use crate::task::states::foreign::ForeignReads;
use crate::task::timer_tokens::TaskTimer;

#[derive(Clone, Debug)]
pub(crate) struct BoltTask {
    pub(crate) bolt: Box<dyn Bolt>,
    pub(crate) inputs: Inputs,
    pub(crate) states: States,
    /// Scratch buffer for keys of several fields.
    pub(crate) key_buffer: Key,
    /// Earliest processing time, in milliseconds, for which a machine timer is set.
    pub(crate) armed_for: Option<i64>,
    /// Time of a hosted bolt's next processing-time timer, in milliseconds.
    pub(crate) hosted_timer: Option<i64>,
    /// Number of times that processing-time timers were handled in this generation.
    pub(crate) timer_rounds: u32,
    /// Whether [`Bolt::on_start`] was called in this generation.
    pub(crate) has_started: bool,
    /// Whether the task has taken its snapshot for a savepoint that ends the job. Its timers are in
    /// that savepoint, and fire in the job that starts from it.
    pub(crate) is_stopped: bool,
    /// Error of the bolt's multilang subprocess, which makes the worker exit after [`EXIT_DELAY`].
    pub(crate) subprocess_error: Option<ComponentError>,
    /// Look-ups in a service, if the bolt declares any.
    pub(crate) lookups: Option<Box<TaskLookups>>,
    /// Reads of other components' state, if the bolt declares any.
    pub(crate) reads: Option<Box<ForeignReads>>,
}

/// Delay before a task under back-pressure tries to fire its timers again.
const STALLED_RETRY_DELAY: Span = Span::millis(10);

/// Time for which a Storm worker keeps running after a bolt's subprocess has failed. Meanwhile it
/// delivers the tuples, acks and failures that the subprocess sent earlier.
const EXIT_DELAY: Span = Span::millis(300);

/// Fails the task. The first error of a subprocess is instead stored in `deferred_error`, and
/// [`BoltTask::exit`] fails the task later.
#[cold]
fn fail(
    error: ComponentError,
    deferred_error: &mut Option<ComponentError>,
    cx: &mut Emitter,
) -> TaskResult {
    let task = cx.task();
    if !cx.env.component(task).is_external || cx.has_failed() {
        return Err(cx.on_error(error));
    }
    if deferred_error.is_none() {
        *deferred_error = Some(error);
        cx.env.set_timer(task, EXIT_DELAY, TaskTimer::ProcessingTime);
    }
    Ok(())
}

impl BoltTask {
    /// Fails the task if its subprocess has failed.
    pub(crate) fn exit(&mut self, task: TaskId, outbox: &mut Outbox, env: &mut Env) -> TaskResult {
        let Some(error) = self.subprocess_error.take() else { return Ok(()) };
        let mut cx = Emitter::new(task, None, None, outbox, env);
        begin_round(&mut self.timer_rounds, &mut cx);
        Err(cx.on_error(error))
    }

    /// Sets a machine timer for the bolt's next processing-time timer.
    pub(crate) fn arm_timer(&mut self, task: TaskId, stalled: bool, env: &mut Env) {
        let keyed = self.states.keyed.as_mut().map(Arc::make_mut);
        let next = keyed.and_then(|keyed| keyed.first_timer(TimeDomain::Processing));
        let Some(next) = next.or(self.hosted_timer) else { return };
        if next == END && env.component(task).timing.flushes {
            // Only a flush fires this timer.
            return;
        }
        if self.armed_for.is_none_or(|armed| next < armed) {
            self.armed_for = Some(next);
            let at = Instant(u64::try_from(next).unwrap_or(0).saturating_mul(1_000_000));
            let after = at.since(env.cx.wall_clock());
            let after = if stalled { after.max(STALLED_RETRY_DELAY) } else { after };
            env.set_timer(task, after, TaskTimer::ProcessingTime);
        }
    }

    pub(crate) fn assert_settled(&self, env: &Env) {
        self.inputs.assert_settled(env);
        if let Some(reads) = &self.reads {
            reads.assert_settled();
        }
        if let Some(lookups) = &self.lookups {
            lookups.assert_settled(&self.inputs);
        }
        if let Some(remote) = self.states.remote_ref() {
            remote.assert_settled(&self.inputs, env);
        }
    }

    /// Asserts that a machine timer is set for the earliest processing-time timer. Exempts timers
    /// that come from a flush or a changelog, which are armed with the next batch.
    pub(crate) fn assert_timer_is_armed(&mut self, task: TaskId, env: &Env) {
        let timing = &env.component(task).timing;
        let arms_at_once = env.cluster.recovery.has_barriers() && !timing.flushes;
        if timing.has_processing_timers
            && arms_at_once
            && !self.is_stopped
            && let Some(keyed) = self.states.keyed.as_mut().map(Arc::make_mut)
            && let Some(first) = keyed.first_timer(TimeDomain::Processing)
        {
            assert!(
                self.armed_for.is_some_and(|armed| armed <= first),
                "the first processing-time timer has a machine timer"
            );
        }
    }

    /// Fires the processing-time timers, if one is set for `until` or earlier. No record causes
    /// these calls, so their emissions have their own root.
    pub(crate) fn fire_processing_timers(
        &mut self,
        until: i64,
        task: TaskId,
        outbox: &mut Outbox,
        env: &mut Env,
    ) -> TaskResult {
        if self.hosted_timer.is_some_and(|due| due <= until) {
            return self.call_host(HostedInput::Timer, task, outbox, env);
        }
        let States { keyed, operator, clock, recorder, .. } = &mut self.states;
        let mut keyed = keyed.as_mut().map(Arc::make_mut);
        let first = keyed.as_mut().and_then(|keyed| keyed.first_timer(TimeDomain::Processing));
        if first.is_none_or(|first| first > until) {
            return Ok(());
        }
        let mut cx = Emitter::new(task, keyed, operator.as_mut(), outbox, env);
        if let Some(clock) = clock {
            cx.set_watermark(clock.watermark());
        }
        begin_round(&mut self.timer_rounds, &mut cx);
        let mut fired = 0;
        let mut key = Key::new();
        while let Some(at) = cx.next_processing_timer(&mut key) {
            fired += 1;
            let timer = Timer { domain: TimeDomain::Processing, at, key: &key };
            fire(&mut *self.bolt, recorder, &timer, &mut cx).map_err(|error| cx.on_error(error))?;
        }
        if let Some(recorder) = recorder {
            recorder.on_timers_fired(TimeDomain::Processing, until, &mut cx);
        }
        env.flush_observations();
        // A flush only executes buffered tuples, whose CPU time was already charged.
        if !env.component(task).timing.flushes {
            outbox.on_timers_fired(fired, env);
        }
        Ok(())
    }

    /// Calls the bolt for a tick, or for its start if this is the first call.
    pub(crate) fn tick(&mut self, task: TaskId, outbox: &mut Outbox, env: &mut Env) -> TaskResult {
        let mut cx = Emitter::new(task, None, self.states.operator.as_mut(), outbox, env);
        begin_round(&mut self.timer_rounds, &mut cx);
        let domain = TimeDomain::Processing;
        let at = (cx.env.cx.wall_clock().nanos() / 1_000_000) as i64;
        let result = match core::mem::replace(&mut self.has_started, true) {
            true => cx.step(|| (StepKind::Timer { domain, at }, None), |cx| self.bolt.on_tick(cx)),
            false => cx.call(|cx| self.bolt.on_start(cx)),
        };
        result.or_else(|error| fail(error, &mut self.subprocess_error, &mut cx))?;
        env.flush_observations();
        Ok(())
    }

    /// Passes an event to the external runtime (such as a JVM) that runs a hosted bolt.
    #[cold]
    pub(crate) fn call_host(
        &mut self,
        event: HostedInput,
        task: TaskId,
        outbox: &mut Outbox,
        env: &mut Env,
    ) -> TaskResult {
        self.start_host(task, outbox, env)?;
        let operator = self.states.operator.as_mut();
        let mut cx = Emitter::new(task, None, operator, outbox, env);
        begin_round(&mut self.timer_rounds, &mut cx);
        cx.hosted_event = Some(Box::new(event));
        let kind =
            StepKind::Timer { domain: TimeDomain::Processing, at: cx.peek_clock() / 1_000_000 };
        cx.step(|| (kind, None), |cx| self.bolt.on_tick(cx)).map_err(|error| cx.on_error(error))?;
        self.hosted_timer = cx.hosted_timer;
        env.flush_observations();
        Ok(())
    }

    /// Passes the restored state to a hosted bolt's runtime, before its first input of any kind.
    #[cold]
    fn start_host(&mut self, task: TaskId, outbox: &mut Outbox, env: &mut Env) -> TaskResult {
        if core::mem::replace(&mut self.has_started, true) {
            return Ok(());
        }
        let state = self.states.operator.as_ref().and_then(|state| state.get(HOSTED_STATE.slot));
        self.call_host(HostedInput::Start(state.cloned()), task, outbox, env)
    }

    /// Executes a batch: passes its watermarks to the clock, and each other tuple to the bolt, with
    /// the state of the tuple's key selected.
    #[inline(never)]
    pub(crate) fn execute(
        &mut self,
        task: TaskId,
        component: &Component,
        data: &Data,
        outbox: &mut Outbox,
        env: &mut Env,
    ) -> TaskResult {
        if component.is_hosted() {
            self.start_host(task, outbox, env)?;
        }
        let emitter = env.component(data.from);
        let (from, source, generation) = (data.from, emitter.id, env.generation);
        let States { keyed, operator, clock, recorder, .. } = &mut self.states;
        let keyed = keyed.as_mut().map(Arc::make_mut);
        // Each tuple has `width` rows: one per declared read, then the answer to its look-up.
        let mut rows = self.reads.as_mut().map_or_else(Vec::new, |reads| reads.take());
        let mut width = component.reads.len();
        if let Some(lookups) = &mut self.lookups {
            (rows, width) = (lookups.append_answers(&rows, width), width + 1);
        }
        let (has_rows, mut rows) = (!rows.is_empty(), rows.chunks(width.max(1)));
        let mut cx = Emitter::new(task, keyed, operator.as_mut(), outbox, env);
        cx.sender = from;
        if let Some(clock) = clock {
            cx.set_watermark(clock.watermark());
        }
        let mut fired = 0;
        for (stream, tuples) in data.batch.by_stream() {
            let input = component.input(source, stream);
            let input = input.expect("only what a component subscribes to is sent to it");
            if let Some(clock) = clock.as_mut()
                && emitter.timing.stream == Some(stream)
            {
                for (head, values) in tuples {
                    cx.foreign_rows = rows.next().unwrap_or_default();
                    let mark = WatermarkEvent::from_value(&values[0]);
                    fired +=
                        on_time_mark(&mut *self.bolt, recorder, clock, head, from, mark, &mut cx)
                            .map_err(|error| cx.on_error(error))?;
                }
                continue;
            }
            cx.prefetch(tuples.clone().map(|(head, _)| head.hash));
            let grouping = &component.inputs[input].grouping;
            let broadcast = matches!(grouping, Grouping::All);
            let Stream { fields, name: stream, .. } = &emitter.streams[usize::from(stream.0)];
            let (root, id) = (Root(0), MessageId::default());
            let mut tuple = Tuple { values: &[], fields, source, stream, input, root, id };
            for (head, values) in tuples {
                let (root, child) = (head.root, head.child);
                if has_rows {
                    cx.foreign_rows = rows.next().unwrap_or_default();
                }
                cx.begin(root, child, broadcast);
                let key = &mut self.key_buffer;
                let group =
                    cx.state().map(|state| select_key(state, head.hash, grouping, values, key));
                cx.observe_executed(from.into(), group);
                (tuple.values, tuple.root, tuple.id) = (values, root, cx.anchor_to(head));
                let describe = || tuple_step(from, head.stream, grouping, values);
                let outcome = cx.step(describe, |cx| {
                    if let Some(recorder) = recorder
                        && recorder.wants(head.hash)
                    {
                        return recorder.execute(&mut *self.bolt, &tuple, cx);
                    }
                    self.bolt.execute(&tuple, cx)
                });
                let unused = cx.unused_streams();
                if unused != 0 && !cx.is_unacked() {
                    cx.env.buffer_observation(Observation::Ended {
                        task,
                        generation,
                        root,
                        unused,
                    });
                }
                if outcome.is_err() || cx.has_failed() {
                    let error = outcome.err().unwrap_or_else(ComponentError::failed);
                    fail(error, &mut self.subprocess_error, &mut cx)?;
                }
                cx.finish_tuple(head, from);
            }
            // Detect a bolt that requests look-ups without declaring them. Checking one tuple per
            // batch is enough, and keeps the loop fast.
            if self.lookups.is_none() && !tuple.values.is_empty() {
                cx.call(|_| {
                    if self.bolt.request(&tuple).is_some() {
                        component.assert_looks_up();
                    }
                });
            }
        }
        if let Some(recorder) = recorder.as_mut()
            && component.timing.has_processing_timers
        {
            report_no_timer_due(recorder, &mut cx);
        }
        self.hosted_timer = cx.hosted_timer;
        env.flush_observations();
        outbox.on_timers_fired(fired, env);
        Ok(())
    }
}

/// If no processing-time timer is due, reports that to the operator audit, so that the audit can
/// detect a timer that was never set.
#[cold]
fn report_no_timer_due(recorder: &mut Recorder, cx: &mut Emitter) {
    let now = cx.peek_clock() / 1_000_000;
    let Some(keyed) = cx.state() else { return };
    if keyed.first_timer(TimeDomain::Processing).is_none_or(|first| first > now) {
        recorder.on_timers_fired(TimeDomain::Processing, now, cx);
    }
}

/// Starts an execution that is triggered by the clock. It has its own root and no tuple tree.
fn begin_round(rounds: &mut u32, cx: &mut Emitter) {
    *rounds += 1;
    let (task, generation) = (cx.task(), cx.env.generation);
    let (root, child) = (Root::timer(generation, *rounds), Child::tick(task.0.into()));
    cx.begin(root, child, true);
    cx.observe_executed(task.into(), None);
    cx.outbox.begin_tree(Tree::NONE);
}

/// Handles a watermark or status from an upstream task. Fires the due timers before forwarding the
/// watermark, so that their emissions are not late downstream. Returns their number.
#[inline(never)]
fn on_time_mark(
    bolt: &mut dyn Bolt,
    recorder: &mut Option<Box<Recorder>>,
    clock: &mut WatermarkValve,
    head: &Head,
    from: TaskId,
    mark: WatermarkEvent,
    cx: &mut Emitter,
) -> Result<u64, ComponentError> {
    cx.begin_watermark(head.root, head.child);
    cx.observe_executed(from.into(), None);
    cx.outbox.begin_tree(head.tree);
    let (watermark, status) = clock.on_event(from, mark, |bug| cx.is_planted(bug));
    cx.store_clock(clock);
    let mut fired = 0;
    if let Some(watermark) = watermark {
        if cx.is_traced {
            cx.report_step(StepKind::Advance { from, mark: mark.to_value() });
        }
        let forwards_first = cx.is_planted(bugs::WATERMARK_OVERTAKES_RESULTS);
        if forwards_first {
            cx.emit_mark(WatermarkEvent::Watermark(watermark));
        }
        let mut key = Key::new();
        while let Some(at) = cx.next_event_timer(watermark, &mut key) {
            fired += 1;
            fire(bolt, recorder, &Timer { domain: TimeDomain::Event, at, key: &key }, cx)?;
        }
        if let Some(recorder) = recorder {
            recorder.on_timers_fired(TimeDomain::Event, watermark, cx);
        }
        if !forwards_first {
            cx.emit_mark(WatermarkEvent::Watermark(watermark));
        }
    } else if mark == WatermarkEvent::Watermark(END)
        && let Some(inputs) = &mut cx.outbox.end_to_repeat
    {
        // The final watermark may have been lost in a restart. Send it again once every input has
        // ended again.
        inputs.on_event(from, mark, |_| false);
        if inputs.watermark() == END {
            cx.outbox.end_to_repeat = None;
            cx.emit_mark(mark);
        }
    }
    if let Some(status) = status {
        cx.emit_mark(status);
    }
    cx.outbox.ack_executed(head, from);
    Ok(fired)
}

fn fire(
    bolt: &mut dyn Bolt,
    recorder: &mut Option<Box<Recorder>>,
    timer: &Timer<'_>,
    cx: &mut Emitter,
) -> Result<(), ComponentError> {
    let Timer { domain, at, key } = *timer;
    let describe = || (StepKind::Timer { domain, at }, Some(key.to_vec()));
    cx.step(describe, |cx| match recorder {
        Some(recorder) => recorder.on_timer(bolt, timer, cx),
        None => bolt.on_timer(timer, cx),
    })
}

/// Makes the key of a tuple the current key.
#[inline(always)]
fn select_key(
    state: &mut KeyedState,
    hash: i32,
    grouping: &Grouping,
    values: &[Value],
    scratch: &mut Key,
) -> KeyGroup {
    let Grouping::Fields(fields) = grouping else {
        unreachable!("the builder checks that inputs of keyed components are fields-grouped")
    };
    let key = match *fields.as_slice() {
        [field] => core::slice::from_ref(&values[usize::from(field)]),
        _ => assemble_key(fields, values, scratch),
    };
    state.select(hash, key)
}

#[inline(never)]
fn assemble_key<'a>(fields: &[u16], values: &[Value], key: &'a mut Key) -> &'a [Value] {
    clear_row(key);
    fields.iter().for_each(|at| values[usize::from(*at)].push_to(key));
    key
}
