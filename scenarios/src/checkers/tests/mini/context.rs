//! The context that the test engine passes to spouts and bolts.

use std::collections::VecDeque;

use stormglass_api::component::{BoltContext, Collector, SpoutContext};
use stormglass_api::grouping::{FULL_LOAD, Route, Router};
use stormglass_api::ids::{Child, Generation, Root, StreamId, TaskId};
use stormglass_api::state::ValueState;
use stormglass_api::state::cell::{Cell, Ttl};
use stormglass_api::state_table::KeyedState;
use stormglass_api::state_table::operator::OperatorState;
use stormglass_api::time::TimeDomain;
use stormglass_api::topology::Component;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::MessageId;
use stormglass_api::value::Value;
use stormglass_sim::time::Instant;

use super::{Item, SentTuple, SplitMix64};

pub(crate) struct MiniContext<'a> {
    pub(crate) component: &'a Component,
    pub(crate) state: Option<&'a mut KeyedState>,
    pub(crate) operator_state: Option<&'a mut OperatorState>,
    pub(crate) clock: Option<i64>,
    pub(crate) routers: &'a mut Vec<(usize, usize, Router)>,
    pub(crate) channels: &'a mut Vec<VecDeque<Item>>,
    /// Task, generation and id of the tuple being executed.
    pub(crate) current: (TaskId, Generation, Root, Child),
    pub(crate) emitted: u32,
    /// By stream: whether a tuple was emitted on it.
    pub(crate) used: Vec<bool>,
    /// Clock readings, random numbers and random routing decisions, in order.
    pub(crate) answers: Vec<u64>,
    pub(crate) rng: SplitMix64,
}

impl MiniContext<'_> {
    fn send(&mut self, stream: StreamId, direct: Option<TaskId>, values: &[Value]) {
        let (_, _, root, parent) = self.current;
        let child = parent.step(self.emitted);
        self.emitted += 1;
        self.used[usize::from(stream.0)] = true;
        for (_, input, router) in self.routers.iter_mut().filter(|r| r.2.stream == stream) {
            let input = *input;
            let mut deliver = |router: &Router, to: TaskId, hash: i32| {
                let child = router.child_at(child, to);
                let item =
                    Item::Tuple(SentTuple { root, child, hash, input, values: values.to_vec() });
                self.channels[usize::from(to.0)].push_back(item);
            };
            match direct {
                None => {
                    if self.rng.below(4) == 0 {
                        let word = self.rng.next_u64();
                        router.refresh_load(|to| (word >> (to.0 % 40)) as u32 % FULL_LOAD);
                    }
                    match router.route(values) {
                        Route::One(to, hash) => deliver(router, to, hash),
                        Route::Random(to, index) => {
                            deliver(router, to, 0);
                            self.answers.push(index.into());
                        }
                        Route::Several(targets) => {
                            targets.into_iter().for_each(|to| deliver(router, to, 0));
                        }
                    }
                }
                Some(task) if router.accepts_direct(task) => deliver(router, task, 0),
                Some(_) => {}
            }
        }
    }
    fn draw_answer(&mut self) -> u64 {
        let word = self.rng.next_u64();
        self.answers.push(word);
        word
    }
    /// Draws and records a random time below 2^24 ns, so that short TTLs expire.
    fn draw_time(&mut self) -> i64 {
        let word = self.rng.next_u64() >> 40;
        self.answers.push(word);
        word as i64
    }
}

impl Collector for MiniContext<'_> {
    fn emit(&mut self, values: &[Value]) {
        self.emit_to(DEFAULT_STREAM, values);
    }
    fn emit_to(&mut self, stream: &str, values: &[Value]) {
        let stream = self.component.stream_id(stream).expect("a declared stream");
        self.send(stream, None, values);
    }
    fn emit_direct(&mut self, task: TaskId, stream: &str, values: &[Value]) {
        let stream = self.component.stream_id(stream).expect("a declared stream");
        self.send(stream, Some(task), values);
    }
    fn task(&self) -> TaskId {
        self.current.0
    }
    fn now(&mut self) -> Instant {
        Instant(self.draw_answer())
    }
    fn random(&mut self) -> u64 {
        self.draw_answer()
    }
}

impl SpoutContext for MiniContext<'_> {
    fn position(&self) -> Root {
        self.component.position_of(self.current.2)
    }
    fn state(&mut self) -> &mut Value {
        unreachable!("no spout here keeps a state")
    }
}

impl BoltContext for MiniContext<'_> {
    fn get(&self, state: ValueState) -> Option<&Value> {
        self.state.as_ref()?.get(state.slot)
    }
    fn put(&mut self, state: ValueState, value: Value) {
        self.state.as_mut().expect("keyed state").put(state.slot, value);
    }
    fn clear(&mut self) {
        self.state.as_mut().expect("keyed state").clear();
    }
    fn cell(&self, cell: &Cell) -> Option<&Value> {
        match cell.kind.is_keyed() {
            true => self.state.as_ref()?.get(cell.slot),
            false => self.operator_state.as_ref()?.get(cell.slot),
        }
    }
    fn value_mut(&mut self, state: &ValueState) -> Option<&mut Value> {
        self.state.as_mut()?.get_mut(state.slot)
    }
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value)) {
        match cell.kind.is_keyed() {
            true => self.state.as_mut().expect("keyed state").update(cell.slot, change),
            false => {
                self.operator_state.as_mut().expect("operator state").update(cell.slot, change)
            }
        }
    }
    fn stamp(&mut self) -> i64 {
        let shown = self.clock.unwrap_or_else(|| self.draw_time());
        *self.clock.insert(shown)
    }
    fn horizon(&mut self, ttl: Ttl) -> i64 {
        self.stamp().saturating_sub_unsigned(ttl.after.as_nanos())
    }
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool) {
        self.state.as_mut().expect("keyed state").change_timer(domain, at, sets);
    }
    fn watermark(&self) -> i64 {
        i64::MIN
    }
    fn ack(&mut self, _: MessageId) {}
    fn fail(&mut self, _: MessageId) {}
    fn emit_anchored(&mut self, _: Option<MessageId>, stream: &str, values: &[Value]) {
        self.emit_to(stream, values);
    }
}
