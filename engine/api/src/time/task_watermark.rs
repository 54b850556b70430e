//! The watermark of a bolt's task, which is the minimum over its input channels.
//!
//! Follows Flink 1.20's `StatusWatermarkValve` for the channels of one input, and its
//! `IndexedCombinedWatermarkStatus` for several inputs. An idle channel does not hold event time
//! back. A channel that becomes active behind the others of its input is ignored until it has
//! caught up. An input that becomes active behind other inputs holds event time back at once. When
//! all are idle, event time moves to the highest watermark.
//!
//! The watermark is checkpointed, so it never decreases, even across restarts. With
//! `checkpoint.event-time = false`, a restart resets it as in Flink: see [`WatermarkValve::reset`].

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use stormglass_sim::sorted::ColdSort;

use crate::ids::TaskId;
use crate::planted::PlantedBug;
use crate::time::bugs;
use crate::time::{BEGINNING, END};
use crate::topology::{Component, Topology};
use crate::value::Value;

/// An element of a watermark stream, carried in the tuple's only field.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatermarkEvent {
    /// No tuple with a time up to this one is expected any more.
    Watermark(i64),
    /// The sender has no tuples for now.
    Idle,
    /// The sender has tuples again.
    Active,
}

impl WatermarkEvent {
    /// Encodes the event: an integer for a watermark, `false` for idle and `true` for active.
    pub fn to_value(self) -> Value {
        match self {
            WatermarkEvent::Watermark(time) => Value::Int(time),
            WatermarkEvent::Idle => Value::Bool(false),
            WatermarkEvent::Active => Value::Bool(true),
        }
    }
    /// Decodes the result of [`WatermarkEvent::to_value`]. Any unknown value counts as idle.
    pub fn from_value(value: &Value) -> Self {
        match value {
            Value::Int(time) => WatermarkEvent::Watermark(*time),
            Value::Bool(true) => WatermarkEvent::Active,
            _ => WatermarkEvent::Idle,
        }
    }
}

/// Combines the watermarks of a task's input channels into the task's watermark.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatermarkValve {
    watermark: i64,
    /// Whether the watermark survives a reset. It is then sent again as soon as the inputs have a
    /// watermark.
    is_saved: bool,
    /// Inputs, sorted by the first task of the emitting component.
    inputs: Vec<Input>,
}

/// All channels from one component.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Input {
    first_task: TaskId,
    /// Milliseconds that are subtracted from each watermark except the final one.
    delay: i64,
    /// Combined watermark of the channels. Never decreases.
    watermark: i64,
    channels: Vec<Channel>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Channel {
    watermark: i64,
    state: ChannelState,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ChannelState {
    /// The channel counts towards the input's watermark.
    Aligned = 0,
    Idle = 1,
    /// The channel is active again, but has not caught up with the input's watermark.
    Behind = 2,
}

/// Combines (watermark, is idle) pairs: the minimum of the active ones, or the maximum if all are
/// idle. Inputs that have ended are ignored until all have ended. (Flink counts them, so its event
/// time jumps to the end as soon as the others are idle.)
pub(crate) fn combined_watermark(inputs: impl Iterator<Item = (i64, bool)> + Clone) -> i64 {
    let open = inputs.filter(|(watermark, _)| *watermark != END);
    let active = open.clone().filter(|(_, idle)| !idle).map(|(watermark, _)| watermark).min();
    active.or_else(|| open.map(|(watermark, _)| watermark).max()).unwrap_or(END)
}

/// Whether at least one input has not ended, and all such inputs are idle.
pub(crate) fn all_idle(inputs: impl Iterator<Item = (i64, bool)> + Clone) -> bool {
    let mut open = inputs.filter(|(watermark, _)| *watermark != END);
    open.clone().next().is_some() && open.all(|(_, is_idle)| is_idle)
}

impl Input {
    fn statuses(&self) -> impl Iterator<Item = (i64, bool)> + Clone {
        self.channels.iter().map(|channel| (channel.watermark, channel.state == ChannelState::Idle))
    }

    fn is_idle(&self) -> bool {
        all_idle(self.statuses())
    }

    /// Raises the input's watermark to the minimum of its aligned channels. It reaches `END` only
    /// when all channels have ended: after `END`, no watermark could fire the timers set by a
    /// channel that is still open.
    fn advance(&mut self) {
        let is_behind = |channel: &Channel| channel.state == ChannelState::Behind;
        let combined = match self.channels.iter().any(is_behind) {
            false => combined_watermark(self.statuses()),
            true => {
                let aligned = self.channels.iter().filter(|c| c.state == ChannelState::Aligned);
                let open = aligned.map(|channel| channel.watermark).filter(|time| *time != END);
                open.min().unwrap_or(BEGINNING)
            }
        };
        self.watermark = self.watermark.max(combined);
    }

    fn on_event(&mut self, index: usize, event: WatermarkEvent) {
        let before = self.channels[index];
        let channel = &mut self.channels[index];
        match event {
            // An unaligned checkpoint can hold the `Idle` of a sender that a restart has reset.
            WatermarkEvent::Watermark(_) if before.state == ChannelState::Idle => {
                self.on_event(index, WatermarkEvent::Active);
                self.on_event(index, event);
            }
            WatermarkEvent::Watermark(time) => {
                let time = if time == END { END } else { time.saturating_sub(self.delay) };
                channel.watermark = before.watermark.max(time);
                if channel.watermark >= self.watermark {
                    channel.state = ChannelState::Aligned;
                }
                self.advance();
            }
            WatermarkEvent::Idle => {
                channel.state = ChannelState::Idle;
                self.advance();
            }
            WatermarkEvent::Active if before.state != ChannelState::Idle => {}
            WatermarkEvent::Active => {
                let caught_up = before.watermark >= self.watermark;
                channel.state =
                    if caught_up { ChannelState::Aligned } else { ChannelState::Behind };
            }
        }
    }
}

impl WatermarkValve {
    /// Creates the state before any watermark has arrived. Channels from source tasks without a
    /// partition start as ended.
    pub fn new(topology: &Topology, component: &Component, partitions: u16) -> Self {
        let timed = component.inputs.iter().filter(|input| topology.is_watermark_input(input));
        let input = |from: &Component| {
            let is_spout = from.is_spout();
            let partition_count =
                from.partitions.end.min(partitions).saturating_sub(from.partitions.start);
            let channel = |index: u16| Channel {
                watermark: if is_spout && index >= partition_count { END } else { BEGINNING },
                state: ChannelState::Aligned,
            };
            let channels = (0..from.parallelism).map(channel).collect();
            let delay = from.timing.watermark_delay;
            Input { first_task: from.first_task, delay, watermark: BEGINNING, channels }
        };
        let mut inputs: Vec<Input> = timed.map(|i| input(topology.component(i.from))).collect();
        inputs.cold_sort_by_key(|input| input.first_task);
        WatermarkValve { watermark: BEGINNING, is_saved: component.timing.saves_watermark, inputs }
    }

    /// Returns the task's watermark in milliseconds; [`BEGINNING`] before the first.
    pub fn watermark(&self) -> i64 {
        self.watermark
    }

    fn statuses(&self) -> impl Iterator<Item = (i64, bool)> + Clone {
        self.inputs.iter().map(|input| (input.watermark, input.is_idle()))
    }

    /// Handles an event from an upstream task. Returns the new watermark if it rose, to be
    /// forwarded after the timers up to it have fired, and the new status if the task became idle
    /// or active.
    pub fn on_event(
        &mut self,
        from: TaskId,
        event: WatermarkEvent,
        mut bug: impl FnMut(PlantedBug) -> bool,
    ) -> (Option<i64>, Option<WatermarkEvent>) {
        let (before, was_idle) = (self.watermark, all_idle(self.statuses()));
        // A watermark that survived a reset is sent again once the inputs have one, even if it has
        // not risen.
        let awaits_inputs = self.is_saved && combined_watermark(self.statuses()) == BEGINNING;
        let has_sender = |input: &&mut Input| {
            (input.first_task.0..).take(input.channels.len()).any(|task| task == from.0)
        };
        let Some(input) = self.inputs.iter_mut().find(has_sender) else { return (None, None) };
        if event != WatermarkEvent::Idle || !bug(bugs::IDLE_HOLDS_BACK) {
            input.on_event(usize::from(from.0 - input.first_task.0), event);
        }
        let mut next = combined_watermark(self.statuses());
        let fastest = self.inputs.iter().map(|input| input.watermark).max().unwrap_or(next);
        if fastest > next && bug(bugs::WATERMARK_OF_FASTEST) {
            next = fastest;
        }
        self.watermark = self.watermark.max(next);
        let is_idle = all_idle(self.statuses());
        let status = if is_idle { WatermarkEvent::Idle } else { WatermarkEvent::Active };
        (
            (self.watermark > before || awaits_inputs && next > BEGINNING)
                .then_some(self.watermark),
            (is_idle != was_idle).then_some(status),
        )
    }

    /// Encodes the state for a snapshot: the watermark, then for each input its number of channels,
    /// its watermark, and the watermark and state of each channel.
    pub fn to_value(&self) -> Value {
        let mut values = Vec::new();
        self.encode(&mut values);
        Value::List(Arc::new(values))
    }

    /// Sets `state` to [`Self::to_value`], in place unless its list is shared.
    pub fn store(&self, state: &mut Value) {
        if let Value::List(values) = state
            && let Some(values) = Arc::get_mut(values)
        {
            values.clear();
            return self.encode(values);
        }
        *state = self.to_value();
    }

    fn encode(&self, values: &mut Vec<Value>) {
        values.push(Value::Int(self.watermark));
        for input in &self.inputs {
            values.extend([Value::Int(input.channels.len() as i64), Value::Int(input.watermark)]);
            values.extend(input.channels.iter().flat_map(|channel| {
                [Value::Int(channel.watermark), Value::Int(channel.state as i64)]
            }));
        }
    }

    /// Decodes the state that [`Self::to_value`] returned. It does not name the inputs' tasks.
    fn from_value(state: &Value) -> Option<Self> {
        let Value::List(values) = state else { return None };
        let mut numbers = values.iter().filter_map(Value::as_int);
        let watermark = numbers.next().unwrap_or(BEGINNING);
        let mut valve = WatermarkValve { watermark, is_saved: false, inputs: Vec::new() };
        while let (Some(count), Some(watermark)) = (numbers.next(), numbers.next()) {
            let mut channel = || {
                let watermark = numbers.next()?;
                let state = match numbers.next()? {
                    1 => ChannelState::Idle,
                    2 => ChannelState::Behind,
                    _ => ChannelState::Aligned,
                };
                Some(Channel { watermark, state })
            };
            let channels = (0..count).map_while(|_| channel()).collect();
            valve.inputs.push(Input { first_task: TaskId(0), delay: 0, watermark, channels });
        }
        Some(valve)
    }

    /// Makes the idle channels of an encoded state active. A job that starts from a savepoint
    /// detects idleness again, as in Flink, because new tasks cannot know what the old ones sent.
    pub fn forget_idleness(state: &mut Value) {
        let Some(mut valve) = Self::from_value(state) else { return };
        let channels = valve.inputs.iter_mut().flat_map(|input| &mut input.channels);
        for channel in channels.filter(|channel| channel.state == ChannelState::Idle) {
            channel.state = ChannelState::Aligned;
        }
        *state = valve.to_value();
    }

    /// Reduces an encoded state to what a Flink checkpoint would contain: nothing, or only the
    /// task's own watermark.
    pub fn reset(&self, state: &mut Value) {
        let saved = state.items().first().filter(|_| self.is_saved).cloned();
        *state = saved.map_or(Value::Null, |watermark| Value::List(Arc::new(vec![watermark])));
    }

    /// Restores the state that [`Self::to_value`] returned.
    ///
    /// An input whose parallelism has changed keeps its watermark until each of its new channels
    /// has passed it. The other inputs keep their channels too, because bolts do not send a
    /// watermark again. With another number of inputs, each starts at the task's watermark.
    pub fn restore(&mut self, state: &Value) {
        let Some(stored) = Self::from_value(state) else { return };
        self.watermark = stored.watermark;
        if !stored.inputs.is_empty() && stored.inputs.len() != self.inputs.len() {
            return self.inputs.iter_mut().for_each(|input| input.watermark = stored.watermark);
        }
        for (input, stored) in self.inputs.iter_mut().zip(stored.inputs) {
            input.watermark = stored.watermark;
            if stored.channels.len() == input.channels.len() {
                input.channels = stored.channels;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::WatermarkEvent::{Active, Idle, Watermark};
    use super::*;

    #[test]
    fn an_input_ends_exactly_when_all_its_channels_have() {
        let events = [Idle, Active, Watermark(1), Watermark(2), Watermark(END)];
        let choices = 2 * events.len();
        for sequence in 0..choices.pow(5) {
            let channels = vec![Channel { watermark: BEGINNING, state: ChannelState::Aligned }; 2];
            let mut input =
                Input { first_task: TaskId(0), delay: 0, watermark: BEGINNING, channels };
            for choice in (0..5).map(|step| sequence / choices.pow(step) % choices) {
                input.on_event(choice % 2, events[choice / 2]);
                let have_ended = input.channels.iter().all(|channel| channel.watermark == END);
                assert_eq!(input.watermark == END, have_ended, "{input:?}");
            }
        }
    }
}
