//! Where the oracle runs user code: its own collector, over lanes and arenas of its own.

use std::sync::Arc;

use stormglass_engine::api::time::{BEGINNING, LateKind, LateTuple};
use stormglass_engine::api::topology::{Component, Grouping};
use stormglass_engine::api::value::{Value, fingerprint};
use stormglass_engine::model::ids::{Child, Root, TaskId};

use super::repeatability::say;
use crate::checkers::data_plane::late_tuples::Late;
use crate::checkers::finding::TupleId;
use crate::oracle::dataflow::{KeySpread, Outlet, Part, Shortcut, hash_fields, owner};
use crate::oracle::grouping::{Due, Way};
use crate::oracle::order_free::Waiting;
use crate::oracle::user_code::Output;

/// A tuple under way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    pub(crate) root: Root,
    pub(crate) child: Child,
    /// Which of the receiver's inputs.
    pub(crate) input: u16,
    pub(crate) arity: u16,
    pub(crate) contents: Contents,
}

/// What is kept of the values of a tuple.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Contents {
    /// They lie in the arena of the emitter's component, from this place on; with the hash of the
    /// grouping fields.
    Values { at: u32, hash: i32 },
    /// Their fingerprint, if that is all that anybody needs.
    Print(u64),
}

impl Contents {
    /// The same, with the hash of the grouping fields.
    #[inline(always)]
    fn with(self, hash: i32) -> Self {
        match self {
            Contents::Values { at, .. } => Contents::Values { at, hash },
            print => print,
        }
    }
}

impl Sent {
    /// Which tuple it is.
    pub(crate) fn tuple(&self) -> TupleId {
        TupleId { root: self.root, child: self.child }
    }
    /// The emission as it arrives over an outlet at the task with this index.
    fn at(self, outlet: &Outlet, index: u16) -> Sent {
        Sent { child: outlet.child_at(self.child, index), ..self }
    }
    /// As it waits elsewhere, if its values are kept.
    pub(crate) fn waiting(&self) -> Option<Waiting> {
        let Sent { root, arity, input, .. } = *self;
        match self.contents {
            Contents::Values { at, hash } => {
                Some(Waiting { root, hash, at, arity, input, time: BEGINNING })
            }
            Contents::Print(_) => None,
        }
    }
    /// The hash of its grouping fields, if its values are kept.
    #[inline]
    pub(crate) fn hash(&self) -> i32 {
        match self.contents {
            Contents::Values { hash, .. } => hash,
            Contents::Print(_) => 0,
        }
    }
    /// Its values, unless only their fingerprint is kept.
    #[inline]
    pub(crate) fn values<'v>(&self, arena: &'v [Value]) -> &'v [Value] {
        match self.contents {
            Contents::Values { at, .. } => &arena[at as usize..][..usize::from(self.arity)],
            Contents::Print(_) => &[],
        }
    }
}

/// The channel between two tasks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lane {
    pub(crate) sent: Vec<Sent>,
    /// The next one to be consumed.
    pub(crate) next: usize,
    /// How many of them come from earlier epochs.
    pub(crate) refilled: usize,
    /// What the receiver consumed in this epoch, if ways to it are loose.
    pub(crate) taken: Vec<(Root, Child)>,
}

impl Lane {
    /// Whether it was taken: as a rule it is the one that was taken next.
    fn took(&self, TupleId { root, child }: TupleId) -> bool {
        let name = (root, child);
        self.taken.get(self.sent.len()) == Some(&name) || self.taken.contains(&name)
    }
}

/// A tuple that took no way that its grouping allows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Astray {
    /// Which of the emitter's outlets.
    pub(crate) outlet: u16,
    pub(crate) child: Child,
    pub(crate) how: Wrong,
}

/// How it went astray.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wrong {
    /// To the first index instead of the second.
    Target(u16, u16),
    /// The engine told an index that no target has.
    Index(u64),
}

/// What one task emits with.
pub(crate) struct Emitter<'a> {
    pub(crate) part: &'a Part,
    pub(crate) component: &'a Component,
    /// By outlet.
    pub(crate) ways: &'a mut [Way],
    pub(crate) lanes: &'a mut [Lane],
    pub(crate) arena: &'a mut Vec<Value>,
    pub(crate) spread: KeySpread,
    pub(crate) task: TaskId,
    /// The task's index in its component.
    pub(crate) index: u16,
    /// What its component finds too late.
    pub(crate) late: &'a mut Vec<Late>,
}

/// What goes on during the executions of a task, one after the other.
pub(crate) struct OracleCollector<'a> {
    pub(crate) emitter: Emitter<'a>,
    pub(crate) root: Root,
    pub(crate) parent: Child,
    /// The number of the next emission, and how far the one after it is: more than one where all
    /// tasks get the tuple, for each may emit something.
    pub(crate) next: (u32, u32),
    /// The highest event time in what was emitted, if it is looked for.
    pub(crate) highest: Option<i64>,
    pub(crate) watermark: i64,
    /// Streams over which a tuple reached somebody, one bit each.
    pub(crate) streams_used: u64,
    /// The answers of the engine, in order.
    pub(crate) answers: &'a [u64],
    /// Those to later inputs.
    pub(crate) later: &'a [u64],
    /// How many were asked for.
    pub(crate) asked: usize,
    /// The first tuple that went astray.
    pub(crate) astray: Option<Astray>,
    /// A digest of what is emitted, if it is compared.
    pub(crate) said: Option<u64>,
}

impl Output for OracleCollector<'_> {
    fn component(&self) -> &Component {
        self.emitter.component
    }
    #[inline]
    fn default_stream(&self) -> Option<u16> {
        self.emitter.part.default_stream
    }
    fn task(&self) -> TaskId {
        self.emitter.task
    }
    fn answer(&mut self) -> u64 {
        let word = self.answers.get(self.asked).copied().unwrap_or(0);
        self.asked += 1;
        word
    }
    fn watermark(&self) -> i64 {
        self.watermark
    }
    fn late(&mut self, kind: LateKind, time: i64, values: &[Value]) {
        let (bolt, watermark) = (self.emitter.component.name.clone(), self.watermark);
        let tuple = LateTuple { bolt, kind, time, watermark, values: values.to_vec() };
        self.emitter.late.push(Arc::new((self.root, tuple)));
    }

    #[inline(always)]
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        let is_plain = stream == Some(0) && direct.is_none() && self.said.is_none();
        match self.emitter.part.shortcut {
            Shortcut::ByKey(field) if is_plain => self.send_by_key(field, values),
            Shortcut::InTurn if is_plain => self.send_in_turn(values),
            _ => self.send_to_each(stream, direct, values),
        }
    }
}

/// Keeps the values of a tuple in an arena, or only their fingerprint.
#[inline(always)]
fn keep(values: &[Value], printed: bool, arena: &mut Vec<Value>) -> Contents {
    if printed {
        return Contents::Print(fingerprint(values));
    }
    let at = arena.len() as u32;
    for value in values {
        arena.push(value.clone());
    }
    Contents::Values { at, hash: 0 }
}

impl<'a> OracleCollector<'a> {
    /// Before the first input of an epoch, in which the task was given these answers.
    pub(crate) fn new(emitter: Emitter<'a>, answers: &'a [u64]) -> Self {
        OracleCollector {
            emitter,
            root: Root(0),
            parent: Child::ROOT,
            next: (0, 1),
            highest: None,
            watermark: BEGINNING,
            streams_used: 0,
            answers: &[],
            later: answers,
            asked: 0,
            astray: None,
            said: None,
        }
    }

    /// Begins with the next input, which was given this number of answers.
    #[inline(always)]
    pub(crate) fn begin(&mut self, TupleId { root, child }: TupleId, answers: u16) {
        (self.root, self.parent, self.next) = (root, child, (0, 1));
        (self.streams_used, self.asked) = (0, 0);
        self.answers = &[];
        if answers > 0 {
            self.answers = self.later.split_off(..usize::from(answers)).unwrap_or_default();
        }
    }

    /// Sends a tuple over the only outlet, to the owner of its key.
    #[inline(never)]
    fn send_by_key(&mut self, field: u16, values: &[Value]) {
        let Emitter { part, spread, .. } = self.emitter;
        let hash = hash_fields(values, &[field]);
        self.send_to(owner(spread.group(hash), part.outlets[0].tasks, spread.groups), hash, values);
    }

    /// Sends a tuple over the only outlet, which shuffles.
    #[inline(never)]
    fn send_in_turn(&mut self, values: &[Value]) {
        let [Way::Shuffle(shuffle)] = self.emitter.ways else { unreachable!("it shuffles") };
        let index = shuffle.visit();
        self.send_to(index, 0, values);
    }

    #[inline(always)]
    fn send_to(&mut self, index: u16, hash: i32, values: &[Value]) {
        let (outlet, printed) = (&self.emitter.part.outlets[0], self.emitter.part.printed[0]);
        let contents = keep(values, printed, self.emitter.arena).with(hash);
        let child = outlet.child_at(self.next_child(), index);
        let (root, arity) = (self.root, values.len() as u16);
        self.streams_used |= 1;
        let lane = &mut self.emitter.lanes[lane(outlet, self.emitter.index, index)];
        lane.sent.push(Sent { root, child, arity, contents, input: outlet.input });
    }

    #[inline(always)]
    fn next_child(&mut self) -> Child {
        let child = self.parent.step(self.next.0);
        self.next.0 += self.next.1;
        child
    }

    /// Sends a tuple over every outlet of its stream.
    #[inline(never)]
    fn send_to_each(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        if let Some(said) = &mut self.said {
            *said = say(*said, stream, direct, values);
        }
        let child = self.next_child();
        let Some(stream) = stream else { return };
        if stream == self.emitter.part.late {
            self.note_late(values);
        }
        if let Some((of, field, _)) = self.emitter.component.timing.source
            && of.0 == stream
        {
            self.highest = self.highest.max(values[usize::from(field)].as_int());
        }
        let part = self.emitter.part;
        let contents = keep(values, part.printed[usize::from(stream)], self.emitter.arena);
        let (root, arity) = (self.root, values.len() as u16);
        let mut reached = false;
        for (nth, outlet) in part.outlets.iter().enumerate().filter(|of| of.1.stream == stream) {
            let tuple = Sent { root, child, arity, contents, input: outlet.input };
            reached |= self.send_over((nth, outlet), tuple, direct, values);
        }
        self.streams_used |= u64::from(reached) << (stream % 64);
    }

    /// Passes on what there is to say of event time.
    #[cold]
    pub(crate) fn mark(&mut self, said: Value) {
        if let Some(stream) = self.emitter.component.timing.stream {
            self.send(Some(stream.0), None, &[said]);
        }
    }

    #[cold]
    fn note_late(&mut self, values: &[Value]) {
        let component = self.emitter.component;
        let fields = &component.streams[usize::from(self.emitter.part.late)].fields;
        let time = fields.index_of("time").and_then(|at| values[at].as_int());
        self.late(LateKind::Dropped, time.unwrap_or(BEGINNING), values);
    }

    /// Sends a tuple over an outlet. Whether it reached somebody.
    fn send_over(
        &mut self,
        (nth, outlet): (usize, &Outlet),
        mut tuple: Sent,
        direct: Option<TaskId>,
        values: &[Value],
    ) -> bool {
        let emitter = &mut self.emitter;
        let to = match (&outlet.grouping, direct) {
            (Grouping::Fields(fields), None) => {
                let hash = hash_fields(values, fields);
                tuple.contents = tuple.contents.with(hash);
                let index = owner(emitter.spread.group(hash), outlet.tasks, emitter.spread.groups);
                index..index + 1
            }
            (Grouping::Shuffle, None) if let Way::Shuffle(shuffle) = &mut emitter.ways[nth] => {
                let index = shuffle.visit();
                index..index + 1
            }
            (Grouping::All, None) => 0..outlet.tasks,
            (Grouping::Global, None) => 0..1,
            (Grouping::Direct, Some(task)) => {
                let index = task.0.wrapping_sub(outlet.first);
                if index < outlet.tasks { index..index + 1 } else { 0..0 }
            }
            (Grouping::Direct | Grouping::Shuffle, None) | (_, Some(_)) => 0..0,
            (_, None) => {
                let mut told = || {
                    let word = self.answers.get(self.asked).copied().unwrap_or(0);
                    self.asked += 1;
                    word
                };
                let wrong = emitter.spread(nth, outlet, tuple, values, &mut told);
                let astray = |how| Astray { outlet: nth as u16, child: tuple.child, how };
                self.astray = self.astray.or(wrong.map(astray));
                return true;
            }
        };
        let reached = !to.is_empty();
        to.for_each(|index| {
            emitter.lanes[lane(outlet, emitter.index, index)].sent.push(tuple.at(outlet, index));
        });
        reached
    }
}

impl Emitter<'_> {
    /// Sends a tuple the way that its outlet demands. Some if the engine's took another.
    fn spread(
        &mut self,
        nth: usize,
        outlet: &Outlet,
        tuple: Sent,
        values: &[Value],
        told: &mut dyn FnMut() -> u64,
    ) -> Option<Wrong> {
        let due = match self.ways[nth].next(outlet, self.task, values) {
            Due::One(index) => vec![index],
            Due::Each(indices) => indices,
            Due::Told => match told() {
                word if word < u64::from(outlet.tasks) => vec![word as u16],
                word => return Some(Wrong::Index(word)),
            },
        };
        let lanes = &mut *self.lanes;
        let at = |index: u16| lane(outlet, self.index, index);
        let took = |index: &u16| lanes[at(*index)].took(tuple.at(outlet, *index).tuple());
        let lost = due.iter().copied().find(|index| !took(index));
        // What nobody took at all is missed when the channel is looked at.
        let wrong = lost.and_then(|lost| {
            let mut others = (0..outlet.tasks).filter(|index| !due.contains(index));
            let name = tuple.at(outlet, lost).tuple();
            let got = others.find(|other| took(other) || lanes[at(*other)].took(name));
            got.map(|got| Wrong::Target(got, lost))
        });
        due.iter().for_each(|index| lanes[at(*index)].sent.push(tuple.at(outlet, *index)));
        wrong
    }
}

#[inline]
fn lane(outlet: &Outlet, from: u16, to: u16) -> usize {
    outlet.lanes as usize + usize::from(from) * usize::from(outlet.tasks) + usize::from(to)
}
