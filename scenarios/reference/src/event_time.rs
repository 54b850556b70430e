//! The checkers' own model of event time: watermark generation at sources, watermark merging at
//! tasks, and timers.
//!
//! The rules follow Flink's documentation of watermarks, as stated in
//! `stormglass_api::time`. No code is shared with the engine.

use std::sync::Arc;

use smallvec::SmallVec;
use stormglass_api::ids::{Root, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::time::{BEGINNING, END, LateTuple, TimeDomain, WatermarkStrategy};
use stormglass_api::topology::{Component, ComponentKind, Topology};
use stormglass_api::value::{ListPool, Value};

/// Watermark generator of a spout: event time per partition, and the last emission of each task.
/// The watermark lags the highest event time by the out-of-orderness bound plus 1 ms, as in
/// `BoundedOutOfOrdernessWatermarks` of Flink 1.20.
#[derive(Clone, Debug, Default)]
pub(crate) struct SpoutWatermarks {
    /// By partition: the highest event time so far, and whether the partition is idle.
    partitions: Vec<(Option<i64>, bool)>,
    first_partition: usize,
    /// By partition: `None` if it ends with its last record. Otherwise it ends when its writer
    /// seals it, and the flag says whether a tick has reported that end.
    seals: Vec<Option<bool>>,
    /// By partition: whether a stop has drained it. Empty if no stop drains.
    drained: Vec<bool>,
    /// By task.
    tasks: Vec<EmittedStatus>,
}

#[derive(Clone, Copy, Debug, Default)]
struct EmittedStatus {
    watermark: Option<i64>,
    idle: bool,
    ticks: u32,
}

impl SpoutWatermarks {
    pub(crate) fn new(component: &Component, log: &InputLog) -> Self {
        let tasks = vec![EmittedStatus::default(); component.parallelism.into()];
        let end = usize::from(component.partitions.end).min(log.partitions.len());
        let seals =
            log.partitions.iter().map(|partition| partition.sealed_end().map(|_| false)).collect();
        let first = usize::from(component.partitions.start);
        SpoutWatermarks {
            partitions: vec![(None, false); end],
            first_partition: first,
            seals,
            drained: Vec::new(),
            tasks,
        }
    }

    /// Takes over the partition state of the previous run. Tasks emit their watermarks again, and
    /// no partition is idle.
    pub(crate) fn inherit(&mut self, from: &SpoutWatermarks) {
        self.partitions = from.partitions.iter().map(|(highest, _)| (*highest, false)).collect();
        self.seals.clone_from(&from.seals);
        let ticks = from.tasks.iter().map(|task| task.ticks).max().unwrap_or(0);
        self.tasks
            .iter_mut()
            .for_each(|task| *task = EmittedStatus { ticks, ..EmittedStatus::default() });
    }

    /// Resets everything except the tick counts.
    pub(crate) fn reset(&mut self) {
        self.partitions.fill((None, false));
        self.drained.fill(false);
        self.seals.iter_mut().flatten().for_each(|has_ended| *has_ended = false);
        self.tasks.iter_mut().for_each(|task| {
            *task = EmittedStatus { ticks: task.ticks, ..EmittedStatus::default() }
        });
    }

    /// Returns the first task that reads partitions and has not emitted the final watermark.
    pub(crate) fn unfinished_task(&self) -> Option<usize> {
        let mut readers =
            self.tasks.iter().take(self.partitions.len().saturating_sub(self.first_partition));
        readers.position(|task| task.watermark != Some(END))
    }

    /// Counts a tick, on which a task may emit a watermark without a record. Returns false if
    /// `number` is not the task's next tick.
    pub(crate) fn on_tick(&mut self, task: usize, number: u32) -> bool {
        self.tasks[task].ticks += 1;
        self.tasks[task].ticks == number
    }

    /// Ends a sealed partition. Returns false if it has no seal, or has ended before.
    pub(crate) fn on_seal(&mut self, partition: usize) -> bool {
        self.seals[partition].replace(true) == Some(false)
    }

    pub(crate) fn allow_drain(&mut self) {
        self.drained = vec![false; self.partitions.len()];
    }

    /// Ends a partition for a stop. Returns false if no stop drains.
    pub(crate) fn on_drain(&mut self, partition: usize) -> bool {
        self.drained.get_mut(partition).map(|is_drained| *is_drained = true).is_some()
    }

    /// Marks a partition as idle. This has no effect on a partition that has ended.
    pub(crate) fn mark_idle(&mut self, partition: usize) {
        self.partitions[partition].1 = true;
    }

    /// Marks a partition as active when a record arrives. Returns whether the task was idle and
    /// must first announce that it is active.
    pub(crate) fn mark_active(&mut self, task: usize, partition: usize) -> bool {
        self.partitions[partition].1 = false;
        std::mem::take(&mut self.tasks[task].idle)
    }

    /// Records the highest event time among a record's tuples. Returns whether the task's watermark
    /// may advance, not counting the end of the partition.
    pub(crate) fn on_record(&mut self, task: usize, partition: usize, time: Option<i64>) -> bool {
        let highest = &mut self.partitions[partition].0;
        let rises = time > *highest;
        *highest = time.max(*highest);
        rises || self.tasks[task].watermark.is_none()
    }

    /// Returns the signals that a task must emit now: an `Int` for a new watermark, and
    /// `Bool(false)` if it becomes idle. `has_ended` reports whether all records of a bounded
    /// partition are read.
    pub(crate) fn poll(
        &mut self,
        task: usize,
        strategy: &WatermarkStrategy,
        has_ended: impl Fn(usize) -> bool,
    ) -> Vec<Value> {
        let tasks = self.tasks.len();
        let assigned =
            self.partitions.iter().enumerate().skip(self.first_partition + task).step_by(tasks);
        let open = assigned
            .filter(|(index, _)| self.drained.get(*index) != Some(&true))
            .filter(|(index, _)| !has_ended(*index) || self.seals[*index] == Some(false))
            .map(|(_, (time, idle))| {
                let delayed = |time: i64| time.saturating_sub(strategy.disorder.as_millis() + 1);
                (time.map_or(BEGINNING, delayed), *idle)
            });
        let (all_idle, next) = (are_all_idle(open.clone()), combined_watermark(open));
        let emitted = &mut self.tasks[task];
        let last = emitted.watermark.unwrap_or(BEGINNING);
        let mut signals = Vec::new();
        let is_due =
            next == END || all_idle || next >= last.saturating_add(strategy.every.as_millis());
        // With mini-batches, a watermark is emitted only once it reaches the last millisecond of
        // the current batch.
        let ends_batch =
            strategy.batch.map(|length| length.as_millis().max(1)).is_none_or(|length| {
                let first = last.saturating_add(1);
                next >= first.saturating_add(length - 1 - first.rem_euclid(length))
            });
        if next > last && is_due && ends_batch {
            emitted.watermark = Some(next);
            signals.push(Value::Int(next));
        }
        // The final watermark also ends the idleness of a task.
        if !std::mem::replace(&mut emitted.idle, all_idle) && all_idle {
            signals.push(Value::Bool(false));
        }
        signals
    }
}

/// Combines the `(watermark, is_idle)` pairs of unfinished inputs. Returns the minimum of the
/// active inputs, the maximum if all are idle, or `END` if there are none.
fn combined_watermark(open: impl Iterator<Item = (i64, bool)> + Clone) -> i64 {
    let active = open.clone().filter(|(_, idle)| !idle).map(|(time, _)| time).min();
    active.or_else(|| open.map(|(time, _)| time).max()).unwrap_or(END)
}

/// Whether there are unfinished inputs and all of them are idle.
fn are_all_idle(mut open: impl Iterator<Item = (i64, bool)>) -> bool {
    open.next().is_some_and(|(_, idle)| idle) && open.all(|(_, idle)| idle)
}

/// Merges the watermarks that a task receives, like `StatusWatermarkValve` of Flink 1.20.
///
/// Has one entry per upstream component that sends watermarks: its first task, its number of tasks,
/// the number of tasks that emit watermarks, and the delay of these.
#[derive(Clone, Debug)]
pub(crate) struct WatermarkMerger(Vec<(u16, usize, usize, i64)>);

/// Channel states: active and aligned; idle; active again but still behind the watermark.
const ALIGNED: i64 = 0;
const IDLE: i64 = 1;
const CATCHING_UP: i64 = 2;

/// Words of an input before its channels: the number of channels, then the input's watermark.
const HEADER_WORDS: usize = 2;
/// Words of a channel: its watermark, then its state.
const CHANNEL_WORDS: usize = 2;

impl WatermarkMerger {
    pub(crate) fn new(
        topology: &Topology,
        component: &Component,
        partitions: usize,
    ) -> WatermarkMerger {
        let timed = component.inputs.iter().filter(|input| topology.is_watermark_input(input));
        let mut inputs: Vec<_> = timed
            .map(|input| {
                let from = topology.component(input.from);
                let tasks = usize::from(from.parallelism);
                let emitting = match from.kind {
                    ComponentKind::Spout(_) => {
                        let end = usize::from(from.partitions.end).min(partitions);
                        tasks.min(end.saturating_sub(from.partitions.start.into()))
                    }
                    _ => tasks,
                };
                (from.first_task.0, tasks, emitting, from.timing.watermark_delay)
            })
            .collect();
        inputs.sort_unstable();
        WatermarkMerger(inputs)
    }

    /// Returns the state of a task that has this watermark and has received nothing.
    ///
    /// The layout is the task's watermark, then for each input its number of channels, its
    /// watermark, and the watermark and state of each channel.
    fn initial_state(&self, watermark: i64) -> Vec<i64> {
        let mut state = vec![watermark];
        for (_, tasks, emitting, _) in &self.0 {
            state.extend([*tasks as i64, watermark]);
            let initial = |task| if task < *emitting { BEGINNING } else { END };
            state.extend((0..*tasks).flat_map(|task| [initial(task), ALIGNED]));
        }
        state
    }

    /// Converts the state of a task whose inputs had other parallelisms. Each input keeps its
    /// watermark, and an unchanged one also its channels.
    fn rescaled_state(&self, old: &[i64]) -> Vec<i64> {
        let mut state = self.initial_state(old.first().copied().unwrap_or(BEGINNING));
        let (mut rest, mut old_inputs) = (old.get(1..).unwrap_or_default(), Vec::new());
        while let Some(tasks) = rest.first()
            && let Some((input, others)) =
                rest.split_at_checked(HEADER_WORDS + CHANNEL_WORDS * *tasks as usize)
        {
            old_inputs.push(input);
            rest = others;
        }
        let offsets = self.input_offsets(&state).filter(|new| new.len() == old_inputs.len());
        for (offset, input) in offsets.unwrap_or_default().into_iter().zip(old_inputs) {
            let has_same_channels = input[0] == state[offset];
            match has_same_channels {
                true => state[offset..][..input.len()].copy_from_slice(input),
                false => state[offset + 1] = input[1],
            }
        }
        state
    }

    /// Applies a watermark or idleness signal to a task's state. Returns the task's watermark if it
    /// has advanced, and its idleness if that has changed. A task that `saves_watermark` also
    /// returns it when its inputs get their first one.
    pub(crate) fn on_signal(
        &self,
        state: &mut Value,
        from: TaskId,
        signal: &Value,
        saves_watermark: bool,
    ) -> (Option<i64>, Option<bool>) {
        let mut words: SmallVec<i64, 32> = match &*state {
            Value::List(items) => items.iter().filter_map(Value::as_int).collect(),
            _ => self.initial_state(BEGINNING).into(),
        };
        // A single word is a saved watermark without channels. Any other unknown layout stems from
        // a different parallelism.
        if let [saved] = words[..] {
            words = self.initial_state(BEGINNING).into();
            words[0] = saved;
        } else if self.input_offsets(&words).is_none() {
            words = self.rescaled_state(&words).into();
        }
        let offsets = self.input_offsets(&words).unwrap_or_default();
        let (before, was_idle) = (words[0], self.is_idle(&words, &offsets));
        let has_time =
            |words: &[i64]| combined_watermark(self.open_inputs(words, &offsets)) > BEGINNING;
        let is_waiting = saves_watermark && !has_time(&words);
        for ((first, tasks, _, delay), input) in self.0.iter().zip(&offsets) {
            if (*first..).take(*tasks).any(|task| task == from.0) {
                let channel = input + HEADER_WORDS + CHANNEL_WORDS * usize::from(from.0 - first);
                let time = signal.as_int().filter(|time| *time != END);
                let signal = time.map_or(signal.clone(), |time| time.saturating_sub(*delay).into());
                update_channel(&mut words, *input, *tasks, channel, &signal);
            }
        }
        let combined = combined_watermark(self.open_inputs(&words, &offsets));
        words[0] = before.max(combined);
        let (after, is_idle) = (words[0], self.is_idle(&words, &offsets));
        let is_sent = after > before || is_waiting && has_time(&words);
        let values = words.iter().copied().map(Value::Int);
        match state {
            Value::List(items) if items.len() == words.len() => {
                Arc::make_mut(items).iter_mut().zip(values).for_each(|(old, new)| old.set(new));
            }
            _ => *state = Value::List(Arc::new(values.collect())),
        }
        (is_sent.then_some(after), (is_idle != was_idle).then_some(is_idle))
    }

    /// Returns the offset of each input in `state`; `None` if the state has the layout of other
    /// inputs.
    fn input_offsets(&self, state: &[i64]) -> Option<SmallVec<usize, 2>> {
        let (mut offset, mut offsets) = (1, SmallVec::new());
        for (_, tasks, ..) in &self.0 {
            if state.get(offset) != Some(&(*tasks as i64)) {
                return None;
            }
            offsets.push(offset);
            offset += HEADER_WORDS + CHANNEL_WORDS * tasks;
        }
        (offset == state.len()).then_some(offsets)
    }

    /// Returns the watermark and idleness of each input that has not ended.
    fn open_inputs(
        &self,
        state: &[i64],
        offsets: &[usize],
    ) -> impl Iterator<Item = (i64, bool)> + Clone {
        let status = move |((_, tasks, ..), at): (&(u16, usize, usize, i64), &usize)| {
            (state[at + 1], all_idle(&state[at + HEADER_WORDS..][..CHANNEL_WORDS * tasks]))
        };
        self.0.iter().zip(offsets).map(status).filter(|(time, _)| *time != END)
    }

    fn is_idle(&self, state: &[i64], offsets: &[usize]) -> bool {
        are_all_idle(self.open_inputs(state, offsets))
    }
}

/// Returns the watermark stored in a task's operator state.
#[inline]
pub(crate) fn watermark(component: &Component, operator_state: &[Value]) -> i64 {
    let Some(slot) = component.timing.watermark_slot else { return BEGINNING };
    operator_state[usize::from(slot)].items().first().and_then(Value::as_int).unwrap_or(BEGINNING)
}

/// Makes all idle channels in a task's state active, as a start from a savepoint does.
pub(crate) fn activate_channels(state: &mut Value) {
    let Value::List(words) = state else { return };
    let words = Arc::make_mut(words);
    let mut input = 1;
    while let Some(tasks) = words.get(input).and_then(Value::as_int) {
        for channel in 0..tasks as usize {
            let status = input + HEADER_WORDS + CHANNEL_WORDS * channel + 1;
            if words[status] == Value::Int(IDLE) {
                words[status] = Value::Int(ALIGNED);
            }
        }
        input += HEADER_WORDS + CHANNEL_WORDS * tasks as usize;
    }
}

/// Whether there are unfinished channels and all of them are idle.
fn all_idle(channels: &[i64]) -> bool {
    let mut open = channels.chunks(CHANNEL_WORDS).filter(|channel| channel[0] != END).peekable();
    open.peek().is_some() && open.all(|channel| channel[1] == IDLE)
}

/// Applies a signal from one channel and updates the watermark of its input.
/// `input` and `channel` are offsets in `words`. A `Bool` signal says whether the sender is active.
fn update_channel(words: &mut [i64], input: usize, tasks: usize, channel: usize, signal: &Value) {
    let (watermark, state) = (words[input + 1], words[channel + 1]);
    match signal {
        Value::Int(time) => {
            words[channel] = words[channel].max(*time);
            if words[channel] >= watermark {
                words[channel + 1] = ALIGNED;
            } else if state == IDLE {
                words[channel + 1] = CATCHING_UP;
            }
        }
        Value::Bool(true) if state == IDLE => {
            words[channel + 1] = if words[channel] >= watermark { ALIGNED } else { CATCHING_UP };
            return;
        }
        Value::Bool(true) => return,
        _ => words[channel + 1] = IDLE,
    }
    let channels = words[input + HEADER_WORDS..][..CHANNEL_WORDS * tasks].chunks(CHANNEL_WORDS);
    // A channel that is catching up does not hold back the watermark, but keeps the input from
    // counting as idle.
    let next = if channels.clone().any(|channel| channel[1] == CATCHING_UP) {
        channels
            .filter(|channel| channel[1] == ALIGNED && channel[0] != END)
            .map(|channel| channel[0])
            .min()
            .unwrap_or(BEGINNING)
    } else {
        let open = channels
            .filter(|channel| channel[0] != END)
            .map(|channel| (channel[0], channel[1] == IDLE));
        combined_watermark(open)
    };
    words[input + 1] = watermark.max(next);
}

/// Returns the timers in a state cell, in ascending order. The cell is null, a single timer, or a
/// list of at least two.
pub(crate) fn timers_in(cell: &Value) -> &[Value] {
    match cell {
        Value::Null => &[],
        Value::List(all) => all,
        single => std::slice::from_ref(single),
    }
}

/// Decodes a timer. Event times are stored as integers, and processing times as floats.
#[inline]
pub(crate) fn decode_timer(value: &Value) -> (TimeDomain, i64) {
    match value {
        Value::Int(at) => (TimeDomain::Event, *at),
        other => (TimeDomain::Processing, other.as_float().unwrap_or_default() as i64),
    }
}

/// Searches a timer in a cell, like `binary_search`.
#[inline(always)]
pub(crate) fn find_timer(cell: &Value, timer: (TimeDomain, i64)) -> Result<usize, usize> {
    match timers_in(cell) {
        [next, ..] if decode_timer(next) == timer => Ok(0),
        timers @ [.., last] if decode_timer(last) < timer => Err(timers.len()),
        [] => Err(0),
        timers => search_timer(timers, timer),
    }
}

/// Tries the last few timers first, because most new ones belong among them.
#[inline(never)]
fn search_timer(mut timers: &[Value], timer: (TimeDomain, i64)) -> Result<usize, usize> {
    for _ in 0..8 {
        let ([earlier @ .., Value::Int(last)], (TimeDomain::Event, at)) = (timers, timer) else {
            break;
        };
        if *last <= at {
            return if *last == at { Ok(earlier.len()) } else { Err(timers.len()) };
        }
        timers = earlier;
    }
    timers.binary_search_by_key(&timer, decode_timer)
}

fn encode_timer(domain: TimeDomain, time: i64) -> Value {
    if domain == TimeDomain::Event { Value::Int(time) } else { Value::Float(time as f64) }
}

/// Adds a timer to a cell. Returns whether it is new.
pub(crate) fn add_timer(
    cell: &mut Value,
    domain: TimeDomain,
    time: i64,
    pool: &mut ListPool,
) -> bool {
    let new = || encode_timer(domain, time);
    match (find_timer(cell, decode_timer(&new())), &mut *cell) {
        (Ok(_), _) => return false,
        (Err(_), Value::Null) => cell.set(new()),
        (Err(index), Value::List(timers)) => {
            let timers = Arc::make_mut(timers);
            timers.insert(index, Value::Null);
            timers[index].set(new());
        }
        (Err(index), only) => {
            // Make a list of two copies of the old timer, and overwrite one with the new timer.
            let mut list = pool.take();
            let timers = Arc::make_mut(&mut list);
            only.push_to(timers);
            only.push_to(timers);
            timers[index].set(new());
            cell.set(Value::List(list));
        }
    }
    true
}

pub(crate) fn delete_timer(cell: &mut Value, domain: TimeDomain, time: i64, pool: &mut ListPool) {
    let Ok(index) = find_timer(cell, decode_timer(&encode_timer(domain, time))) else { return };
    let Value::List(timers) = cell else { return cell.set(Value::Null) };
    if timers.len() == 2 {
        let (domain, time) = decode_timer(&timers[1 - index]);
        pool.release(cell);
        cell.set(encode_timer(domain, time));
    } else {
        Arc::make_mut(timers).remove(index);
    }
}

/// A late tuple with its root record. Shared between clones of a run.
pub type LateEntry = Arc<(Root, LateTuple)>;
