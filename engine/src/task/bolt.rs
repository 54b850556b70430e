//! A user's bolt at work: each tuple with the state of its key.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::{Instant, Span};

use crate::api::component::{Bolt, Collector, ComponentError, FoundRow, Outcome};
use crate::api::stream::Stream;
use crate::api::time::{TimeDomain, Timer};
use crate::api::topology::{Component, Grouping};
use crate::api::tuple::{Head, MessageId, Tuple};
use crate::api::value::Value;
use crate::event_time::clock::{Clock, Mark};
use crate::message::Data;
use crate::message::table::LookUpAnswer;
use crate::model::ids::{Child, KeyGroup, Root, TaskId, Tree};
use crate::observation::Observation;
use crate::planted::PlantedBug;
use crate::state::{Key, KeyedState};
use crate::task::emitter::Emitter;
use crate::task::foreign_state::Reads;
use crate::task::inputs::Inputs;
use crate::task::links::{Env, Failed};
use crate::task::outbox::Outbox;
use crate::task::states::States;
use crate::task::timer_tokens;

/// A user's bolt.
#[derive(Clone, Debug)]
pub(crate) struct BoltTask {
    pub(crate) bolt: Box<dyn Bolt>,
    pub(crate) inputs: Inputs,
    pub(crate) states: States,
    /// Where a key of several fields is put together.
    pub(crate) key: Key,
    /// The first timer in processing time that a timer of the machine is set for.
    pub(crate) armed: Option<i64>,
    /// How often such timers were called in this generation.
    pub(crate) rung: u32,
    /// Whether it has taken its part of a savepoint that ends the job. Its timers are in that
    /// savepoint, and are called by the job that starts from it.
    pub(crate) ended: bool,
    /// Rows that were looked up, and that the bolt has not been given.
    pub(crate) found: Vec<Arc<LookUpAnswer>>,
    /// What it reads of other components, if it does.
    pub(crate) reads: Option<Box<Reads>>,
}

/// A task that has no room for what its timers emit looks again after this time.
const HELD_UP: Span = Span::millis(10);

impl BoltTask {
    /// Sets a timer of the machine for the next one of the bolt in processing time.
    pub(crate) fn arm(&mut self, task: TaskId, stalled: bool, env: &mut Env) {
        let keyed = self.states.keyed.as_mut().map(Arc::make_mut);
        let next = keyed.and_then(|keyed| keyed.first_timer(TimeDomain::Processing));
        let next = if self.found.is_empty() { next } else { Some(0) };
        let Some(next) = next else { return };
        if self.armed.is_none_or(|armed| next < armed) {
            self.armed = Some(next);
            let at = Instant(u64::try_from(next).unwrap_or(0).saturating_mul(1_000_000));
            let after = at.since(env.cx.wall_clock());
            let after = if stalled { after.max(HELD_UP) } else { after };
            env.cx.set_timer(env.lane(task), after, timer_tokens::ring(task, env.generation));
        }
    }

    /// Calls the timers that the clock of the machine has reached, and hands the bolt the rows that
    /// it has looked up. No record is their cause: what they emit has a root of its own.
    pub(crate) fn ring(
        &mut self,
        task: TaskId,
        component: &Component,
        outbox: &mut Outbox,
        env: &mut Env,
    ) -> Result<(), Failed> {
        let now = env.cx.wall_clock().nanos() / 1_000_000;
        let States { keyed, operator, clock, .. } = &mut self.states;
        let mut keyed = keyed.as_mut().map(Arc::make_mut);
        let first = keyed.as_mut().and_then(|keyed| keyed.first_timer(TimeDomain::Processing));
        if first.is_none_or(|first| first > now as i64) && self.found.is_empty() {
            return Ok(());
        }
        let cluster = env.cluster;
        self.rung += 1;
        let (generation, group) = (env.generation, None);
        let (root, child) = (Root::timer(generation, self.rung), Child::tick(task.0.into()));
        let mut cx = Emitter::new((task, component), (keyed, operator.as_mut()), outbox, env);
        if let Some(clock) = clock {
            cx.set_watermark(clock.now());
        }
        cx.begin(root, child, true);
        cx.env.note(Observation::Executed { task, from: task, generation, root, child, group });
        cx.outbox.follow(Tree::NONE);
        while let Some((at, key)) = cx.next_processing_timer() {
            let timer = Timer { domain: TimeDomain::Processing, at, key: &key };
            self.bolt.timer(&timer, &mut cx).map_err(|error| cx.on_error(error))?;
        }
        for found in core::mem::take(&mut self.found) {
            let table = &*cluster.topology.component(found.table).name;
            let row = FoundRow { table, key: &found.key, values: found.values.as_deref() };
            self.bolt.found(&row, &mut cx).map_err(|error| cx.on_error(error))?;
        }
        env.tell();
        Ok(())
    }

    /// Executes the tuples of a batch.
    #[inline(never)]
    pub(crate) fn execute(
        &mut self,
        task: TaskId,
        component: &Component,
        data: &Data,
        outbox: &mut Outbox,
        env: &mut Env,
    ) -> Result<(), Failed> {
        let cluster = env.cluster;
        let emitter = cluster.topology.component_of(data.from);
        let (from, source, generation) = (data.from, emitter.id, env.generation);
        let States { keyed, operator, clock, .. } = &mut self.states;
        if let Some(keyed) = keyed {
            keyed.prefetch(data.batch.heads().map(|(head, _)| head.hash));
        }
        let states = (keyed.as_mut().map(Arc::make_mut), operator.as_mut());
        let rows = self.reads.as_mut().map_or_else(Vec::new, |reads| reads.take());
        let (reads, mut rows) = (!rows.is_empty(), rows.chunks(component.reads.len().max(1)));
        let mut cx = Emitter::new((task, component), states, outbox, env);
        if let Some(clock) = clock {
            cx.set_watermark(clock.now());
        }
        for (stream, of_stream) in data.batch.by_stream() {
            let input = component.input(source, stream);
            let input = input.expect("only what a component subscribes to is sent to it");
            if let Some(clock) = clock.as_mut().filter(|_| emitter.timing.stream == Some(stream)) {
                for (head, values) in of_stream {
                    cx.found = rows.next().unwrap_or_default();
                    let mark = (from, Mark::of(&values[0]));
                    advance(&mut *self.bolt, clock, head, mark, &mut cx)
                        .map_err(|error| cx.on_error(error))?;
                }
                continue;
            }
            let grouping = &component.inputs[input].grouping;
            let broadcast = matches!(grouping, Grouping::All);
            let Stream { fields, name: stream, .. } = &emitter.streams[usize::from(stream.0)];
            let (root, id) = (Root(0), MessageId::default());
            let mut tuple = Tuple { values: &[], fields, source, stream, input, root, id };
            for (head, values) in of_stream {
                let (root, child) = (head.root, head.child);
                if reads {
                    cx.found = rows.next().unwrap_or_default();
                }
                cx.begin(root, child, broadcast);
                let key = &mut self.key;
                let group = cx.state().map(|state| select(state, head.hash, grouping, values, key));
                cx.env.note(Observation::Executed { task, from, generation, root, child, group });
                (tuple.values, tuple.root, tuple.id) = (values, root, cx.take(head));
                let outcome = self.bolt.execute(&tuple, &mut cx);
                let unused = cx.unused();
                if unused != 0 && !cx.is_open() {
                    cx.env.note(Observation::Ended { task, generation, root, unused });
                }
                if outcome.is_err() || cx.has_failed() {
                    return Err(cx.on_error(outcome.err().unwrap_or_else(ComponentError::failed)));
                }
                cx.executed(head, from);
            }
        }
        env.tell();
        Ok(())
    }
}

/// Event time came from a task: calls the timers that it has reached, then passes it on. What they
/// emit must not be late for those who get it.
#[inline(never)]
fn advance(
    bolt: &mut dyn Bolt,
    clock: &mut Clock,
    head: &Head,
    (from, mark): (TaskId, Mark),
    cx: &mut Emitter,
) -> Outcome {
    let (task, generation, group) = (cx.task(), cx.env.generation, None);
    let Head { root, child, tree, .. } = *head;
    cx.begin_time(root, child);
    cx.env.note(Observation::Executed { task, from, generation, root, child, group });
    cx.outbox.follow(tree);
    let (now, status) = clock.hear(from, mark, |bug| cx.env.cx.bug(bug));
    cx.keep_clock(clock);
    if let Some(now) = now {
        let early = cx.env.cx.bug(PlantedBug::WatermarkOvertakesResults);
        if early {
            cx.mark(Mark::Watermark(now));
        }
        while let Some((at, key)) = cx.next_timer(now) {
            bolt.timer(&Timer { domain: TimeDomain::Event, at, key: &key }, cx)?;
        }
        if !early {
            cx.mark(Mark::Watermark(now));
        }
    }
    status.into_iter().for_each(|status| cx.mark(status));
    cx.outbox.executed(head, from);
    Ok(())
}

/// Makes the key of a tuple the current one.
#[inline(always)]
fn select(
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
        _ => gather(fields, values, scratch),
    };
    state.select(hash, key)
}

/// Puts a key of several fields together.
#[inline(never)]
fn gather<'a>(fields: &[u16], values: &[Value], key: &'a mut Key) -> &'a [Value] {
    key.clear();
    key.extend(fields.iter().map(|at| values[usize::from(*at)].clone()));
    key
}
