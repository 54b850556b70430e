//! One epoch: what lies between two completed checkpoints, evaluated component by component in the
//! order that the tasks themselves consumed it.

use std::sync::Arc;

use stormglass_engine::api::component::{Bolt, Outcome, Spout};
use stormglass_engine::api::time::{BEGINNING, TimeDomain, Timer};
use stormglass_engine::api::topology::{Component, ComponentKind, Delivery, WholeInput};
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::{Value, fingerprint};
use stormglass_engine::model::ids::{CheckpointId, Child, Partition, Root, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_sim::time::Instant;

use super::collector::{Contents, Emitter, Lane, OracleCollector, Sent};
use super::in_flight::senders;
use super::repeatability::Twin;
use super::{Oracle, Stage, reader};
use crate::checkers::finding::{Disorder, Violation};
use crate::checkers::recovery::barriers::direct::Due;
use crate::checkers::recovery::barriers::history::{Entry, History, Look, Mark, TaskHistory};
use crate::checkers::recovery::barriers::outputs::Output;
use crate::oracle::dataflow::{Dataflow, KeySpread, NONE, Outlet, owned};
use crate::oracle::event_time::{Heard, SpoutTime, set_timer};
use crate::oracle::grouping::Way;
use crate::oracle::keyed_state::Table;
use crate::oracle::order_free::{Met, Waiting};
use crate::oracle::results::Results;
use crate::oracle::user_code::{Code, Execution, Feed, Output as _, key_of};

/// Where tuples under way lie while an epoch is evaluated; empty in between, so not worth cloning.
#[derive(Debug, Default)]
pub(crate) struct Scratch {
    pub(crate) lanes: Vec<Lane>,
    /// By emitting component.
    pub(crate) arenas: Vec<Vec<Value>>,
}

impl Clone for Scratch {
    fn clone(&self) -> Self {
        Scratch::default()
    }
}

impl Scratch {
    fn prepare(&mut self, dataflow: &Dataflow) {
        self.lanes.resize(dataflow.lanes, Lane::default());
        self.arenas.resize(dataflow.parts.len(), Vec::new());
        for lane in &mut self.lanes {
            lane.sent.clear();
            lane.taken.clear();
            (lane.next, lane.refilled) = (0, 0);
        }
        self.arenas.iter_mut().for_each(Vec::clear);
    }

    /// The lanes that lead to the tasks of a component, each with its sender.
    fn lanes_to(
        &self,
        dataflow: &Dataflow,
        to: &Component,
    ) -> impl Iterator<Item = (TaskId, &Lane)> + Clone {
        let lanes_from = (0..).map(TaskId).zip(&dataflow.parts[usize::from(to.id.0)].lanes_from);
        lanes_from.filter(|(_, first)| **first != NONE).flat_map(move |(from, first)| {
            let lanes = &self.lanes[*first as usize..][..usize::from(to.parallelism)];
            lanes.iter().map(move |lane| (from, lane))
        })
    }

    /// What spouts sent to a component in this epoch, the last one first.
    fn add_from_spouts(&self, dataflow: &Dataflow, to: &Component, out: &mut Vec<Waiting>) {
        for (from, lane) in self.lanes_to(dataflow, to) {
            if dataflow.topology.component_of(from).inputs.is_empty() {
                out.extend(lane.sent[lane.refilled..].iter().rev().filter_map(Sent::waiting));
            }
        }
    }

    /// Where the tuple alone does not tell its way: notes what was taken off each lane.
    fn look_ahead(&mut self, dataflow: &Dataflow, history: &History, checkpoint: CheckpointId) {
        let components = dataflow.topology.components().iter();
        for component in components.filter(|c| dataflow.parts[usize::from(c.id.0)].loose) {
            for (index, task) in (0..).zip(component.tasks()) {
                let Some(of_task) = history.task(task) else { continue };
                let Some(mark) = of_task.mark(checkpoint) else { continue };
                for entry in of_task.entries.until(mark.entries).flatten() {
                    if let Some(lane) = dataflow.lane(entry.from, component, index) {
                        self.lanes[lane].taken.push((entry.root, entry.child));
                    }
                }
            }
        }
    }
}

/// How far a spout has come: by partition.
struct Progress<'a> {
    positions: &'a mut [u64],
    time: Option<&'a mut SpoutTime>,
    /// Empty if it keeps nothing.
    remembered: &'a mut [Value],
}

/// The task at work and its part of the epoch.
#[derive(Clone, Copy)]
pub(crate) struct EpochReplay<'a> {
    pub(crate) dataflow: &'a Dataflow,
    pub(crate) history: &'a History,
    pub(crate) checkpoint: CheckpointId,
    pub(crate) at: Instant,
    pub(crate) component: &'a Component,
    pub(crate) task: TaskId,
    pub(crate) index: u16,
    pub(crate) of_task: &'a TaskHistory,
    /// Nothing was on its way, and nothing has been executed.
    pub(crate) rested: bool,
    /// Of the input.
    partitions: usize,
    mark: Mark,
}

/// An execution of user code, as the oracle repeats it.
pub(crate) type Running<'a, 'b> = Execution<'b, &'b mut OracleCollector<'a>>;

pub(crate) type Judged<T> = Result<T, Box<Violation>>;

/// Outputs by key, and what is added to the sums of keys.
type Written = (Vec<(u64, Output)>, Vec<(u64, i64)>);

impl Oracle {
    /// Evaluates the epoch that a checkpoint ends.
    pub(crate) fn evaluate(
        &mut self,
        checkpoint: CheckpointId,
        history: &History,
        at: Instant,
    ) -> Judged<()> {
        let dataflow = Arc::clone(&self.dataflow);
        let mut scratch = std::mem::take(&mut self.scratch);
        scratch.prepare(&dataflow);
        self.refill(&mut scratch);
        scratch.look_ahead(&dataflow, history, checkpoint);
        let rested = self.carried.is_empty() && history.rested(checkpoint);
        let is_bolt = |component: &Component| matches!(component.kind, ComponentKind::Bolt(_));
        for component in dataflow.topology.in_order().filter(|of| !rested || !is_bolt(of)) {
            if let Some(table) = &self.tables[usize::from(component.id.0)] {
                let lanes = scratch.lanes_to(&dataflow, component).map(|(_, lane)| &lane.sent);
                table.prefetch(lanes.clone().map(Vec::len).sum(), lanes.flatten().map(Sent::hash));
            }
            for (index, task) in (0..).zip(component.tasks()) {
                let Some(of_task) = history.task(task) else { continue };
                let Some(mark) = of_task.mark(checkpoint) else { continue };
                let dataflow = &*dataflow;
                let replay = EpochReplay {
                    dataflow,
                    history,
                    checkpoint,
                    at,
                    component,
                    task,
                    index,
                    of_task,
                    rested,
                    partitions: self.log.partitions.len(),
                    mark,
                };
                self.work(replay, &mut scratch)?;
            }
        }
        if !rested {
            if let Some(backwards) = &mut self.backwards {
                backwards.take(&scratch.arenas, |component, inbox| {
                    scratch.add_from_spouts(&dataflow, component, inbox);
                });
            }
            self.carry(&mut scratch);
            scratch.prepare(&dataflow);
        }
        self.scratch = scratch;
        Ok(())
    }

    /// One task's part of the epoch.
    fn work(&mut self, replay: EpochReplay<'_>, scratch: &mut Scratch) -> Judged<()> {
        let id = usize::from(replay.component.id.0);
        let generation = self.generation;
        let stage = &mut self.stages[usize::from(replay.task.0)];
        stage.set_up(&replay);
        let mut arena = std::mem::take(&mut scratch.arenas[id]);
        let answers = replay.answers();
        let emitter = Emitter {
            part: &replay.dataflow.parts[id],
            component: replay.component,
            ways: &mut stage.ways,
            lanes: &mut scratch.lanes,
            arena: &mut arena,
            spread: KeySpread::new(&replay.dataflow.topology),
            task: replay.task,
            index: replay.index,
            late: &mut self.late,
        };
        let mut out = OracleCollector::new(emitter, &answers);
        match stage.code.as_mut() {
            Some(Code::Spout(spout)) => {
                let progress = Progress {
                    positions: &mut self.positions[id],
                    time: self.times[id].as_mut(),
                    remembered: &mut self.remembered[id],
                };
                replay.read(&self.log, progress, &mut out, spout.as_mut())?;
            }
            Some(Code::Bolt(bolt)) => {
                let table = self.tables[id].as_mut().map(Arc::make_mut);
                let own = &mut self.own[usize::from(replay.task.0)];
                let code: (&mut dyn Bolt, _) = (bolt.as_mut(), stage.twin.as_mut());
                let met = self.watermarks.get_mut(id).filter(|_| {
                    let topology = &replay.dataflow.topology;
                    let compares =
                        topology.has_commutative_outputs() || topology.whole_input().is_some();
                    compares && replay.component.timing.clock.is_some()
                });
                replay.execute((&scratch.arenas, met), table, own, &mut out, code)?;
            }
            Some(Code::Sink) | None => match replay.component.kind {
                ComponentKind::Sink(delivery) if !delivery.waits() => {
                    let (outputs, sums) =
                        replay.direct(&scratch.arenas, out.emitter.lanes, &mut self.results[id])?;
                    if replay.dataflow.topology.has_commutative_outputs() {
                        let (results, sink) = (&mut self.results[id], replay.component);
                        outputs
                            .iter()
                            .for_each(|(key, output)| _ = results.add(sink, *key, output.2));
                    }
                    self.direct.push(Due { task: replay.task, outputs, sums });
                }
                _ => {
                    let outputs =
                        replay.sink(&scratch.arenas, out.emitter.lanes, &mut self.results[id])?;
                    if replay.dataflow.topology.has_commutative_outputs() {
                        let (results, sink) = (&mut self.results[id], replay.component);
                        outputs.iter().for_each(|output| _ = results.add(sink, 0, output.2));
                    }
                    self.outputs.expect((replay.task, generation, replay.checkpoint), outputs);
                }
            },
        }
        scratch.arenas[id] = arena;
        replay.check_rest(&scratch.lanes)
    }
}

impl Stage {
    /// On its first epoch in a generation: a pristine clone of the user's value.
    fn set_up(&mut self, replay: &EpochReplay<'_>) {
        if self.code.is_some() {
            return;
        }
        self.code = Some(Code::of(replay.component, replay.task));
        if self.twin.is_none() {
            self.twin = Twin::new(Code::of(replay.component, replay.task));
        }
        let outlets = &replay.dataflow.parts[usize::from(replay.component.id.0)].outlets;
        let generation = replay.history.generation();
        let node = |task: TaskId| replay.history.task(task).map(|of_task| of_task.node);
        let way =
            |outlet: &Outlet| Way::new(replay.dataflow, outlet, replay.task, generation, &node);
        self.ways = outlets.iter().map(way).collect();
    }
}

impl EpochReplay<'_> {
    /// What the task executed in the epoch, in slices.
    fn pieces(&self) -> impl Iterator<Item = &[Entry]> {
        self.of_task.entries.until(self.mark.entries)
    }
    /// The tasks that send to it, each with its lane.
    pub(super) fn channels(&self) -> impl Iterator<Item = (TaskId, usize)> {
        let lane = |from| Some((from, self.dataflow.lane(from, self.component, self.index)?));
        senders(&self.dataflow.topology, self.component).filter_map(lane)
    }
    /// The answers that the task was given in the epoch.
    fn answers(&self) -> Vec<u64> {
        self.of_task.answers.until(self.mark.answers).flatten().copied().collect()
    }

    /// A spout task: the records of its partitions, from where the last checkpoint left off.
    #[inline(never)]
    fn read(
        &self,
        log: &InputLog,
        Progress { positions, mut time, remembered }: Progress<'_>,
        out: &mut OracleCollector<'_>,
        spout: &mut dyn Spout,
    ) -> Judged<()> {
        let task = usize::from(self.index);
        let strategy = self.component.timing.source.map(|(.., strategy)| strategy);
        let is_end = |at: usize, next: u64| !log.endless && log.partitions[at].len() <= next;
        // The partition that was read last, and whether it is this task's: records come in batches.
        let mut last = (Partition(0), self.reads(0, positions));
        for piece in self.pieces() {
            for entry in piece {
                let (partition, offset) = (entry.root.partition(), entry.root.offset());
                let at = usize::from(partition.0);
                if last.0 != partition {
                    last = (partition, self.reads(at, positions));
                }
                let mine = last.1;
                let ticks = entry.child.is_tick() && time.is_some();
                if !mine || entry.from != TaskId::BROKER || entry.child != Child::ROOT && !ticks {
                    return Err(self.illegal(entry, Disorder::ForeignPartition));
                }
                if let (Some(time), Some(strategy), true) = (&mut time, &strategy, ticks) {
                    let next = Root::new(partition, positions[at]);
                    let number = entry.child.0 & !Child::tick(0).0;
                    if !time.ticks(task, number) || entry.root != next {
                        return Err(self.illegal(entry, Disorder::NextRecord(next)));
                    }
                    time.rests(at);
                    out.begin(entry.tuple(), 0);
                    let due = time.due(task, strategy, |at| is_end(at, positions[at]));
                    due.into_iter().for_each(|said| out.mark(said));
                    continue;
                }
                let record = log.partitions[at].records().get(offset as usize);
                if offset != positions[at] || record.is_none() {
                    let next = Root::new(partition, positions[at]);
                    return Err(self.illegal(entry, Disorder::NextRecord(next)));
                }
                positions[at] += 1;
                out.begin(entry.tuple(), entry.answers);
                if time.as_mut().is_some_and(|time| time.wakes(task, at)) {
                    out.mark(Value::Bool(true));
                }
                let own = remembered.get_mut(at..=at).unwrap_or_default();
                let mut execution = Execution::new(&mut *out, None, own);
                let outcome = record.map_or(Ok(()), |record| spout.next(record, &mut execution));
                if let (Some(time), Some(strategy)) = (&mut time, &strategy) {
                    let may_say = time.read(task, at, execution.out.highest.take());
                    if may_say || is_end(at, positions[at]) {
                        let due = time.due(task, strategy, |at| is_end(at, positions[at]));
                        due.into_iter().for_each(|said| execution.out.mark(said));
                    }
                }
                self.check(entry, outcome, execution.out, execution.undeclared)?;
            }
        }
        // A cut names the partitions in order.
        let mut said = self.of_task.positions(self.checkpoint);
        for (at, position) in positions.iter().enumerate() {
            if reader(self.component, at) == self.task
                && said.next() != Some(Root::new(Partition(at as u16), *position))
            {
                self.wrong_position(at, *position)?;
            }
        }
        Ok(())
    }

    fn reads(&self, partition: usize, positions: &[u64]) -> bool {
        partition < positions.len() && reader(self.component, partition) == self.task
    }

    /// A bolt task: its inputs in the order in which it consumed them.
    #[inline(never)]
    fn execute(
        &self,
        (arenas, mut met): (&[Vec<Value>], Option<&mut Vec<Met>>),
        mut table: Option<&mut Table>,
        own: &mut [Value],
        out: &mut OracleCollector<'_>,
        (bolt, mut twin): (&mut dyn Bolt, Option<&mut Twin>),
    ) -> Judged<()> {
        let feeds = Feed::all(&self.dataflow.topology, self.component);
        let mut from = self.of_task.entries.start();
        // From one look at the state to the next, then to the cut.
        for look in self.of_task.looks(self.mark.entries).map(Some).chain([None]) {
            let until = look.map_or(self.mark.entries, |look| look.entries.max(from));
            for mut rest in self.of_task.entries.range(from, until) {
                while let Some(first) = rest.first() {
                    out.watermark = watermark(self.component, own);
                    if first.root.is_timer() && first.from == self.task {
                        rest = &rest[1..];
                        self.ring(first, table.as_deref_mut(), own, out, bolt)?;
                        continue;
                    }
                    let (entries, lane, at) = self.receive(out.emitter.lanes, &mut rest)?;
                    // What it emits goes to other lanes.
                    let all = std::mem::take(&mut out.emitter.lanes[lane].sent);
                    let feed = &feeds[usize::from(all[at].input)];
                    let (inputs, arena) = (entries.iter().zip(&all[at..]), &arenas[feed.from][..]);
                    if feed.timed {
                        for (entry, sent) in inputs {
                            let table = table.as_deref_mut();
                            self.advance(entry, sent.values(arena), table, own, out, bolt)?;
                        }
                    } else {
                        let lost = table.as_ref().map_or(BEGINNING, |table| table.passed);
                        if let Some(met) =
                            met.as_mut().filter(|_| out.watermark.max(lost) > BEGINNING)
                        {
                            met.extend(inputs.clone().map(|(entry, sent)| {
                                Met::new(
                                    entry.root,
                                    (sent.input, sent.values(arena)),
                                    out.watermark,
                                    lost,
                                )
                            }));
                        }
                        twin.take_if(|twin| twin.is_done());
                        let table = table.as_deref_mut().filter(|_| feed.keyed);
                        let twin = twin.as_deref_mut();
                        self.tuples(inputs, (feed, arena), (table, own), out, bolt, twin)?;
                    }
                    out.emitter.lanes[lane].sent = all;
                }
            }
            from = until;
            look.map_or(Ok(()), |look| self.look(table.as_deref(), look))?;
        }
        Ok(())
    }

    /// Executes tuples of one input, whose values lie in this arena.
    #[inline(never)]
    fn tuples<'v>(
        &self,
        inputs: impl Iterator<Item = (&'v Entry, &'v Sent)>,
        (feed, arena): (&Feed<'v>, &'v [Value]),
        (table, own): (Option<&mut Table>, &mut [Value]),
        out: &mut OracleCollector<'_>,
        bolt: &mut dyn Bolt,
        mut twin: Option<&mut Twin>,
    ) -> Judged<()> {
        let (mut tuple, mut gathered) = (feed.tuple(Root(0), &[]), Vec::new());
        let Some(table) = table else {
            for (entry, sent) in inputs {
                (tuple.root, tuple.values) = (entry.root, sent.values(arena));
                self.check_group(entry, None)?;
                let execution = Execution::new(&mut *out, None, own);
                self.run(entry, &tuple, execution, bolt, twin.as_deref_mut()).1?;
            }
            return Ok(());
        };
        for (entry, sent) in inputs {
            (tuple.root, tuple.values) = (entry.root, sent.values(arena));
            let found = table.find(sent.hash(), key_of(tuple.values, feed.key, &mut gathered));
            self.check_group(entry, Some(found.group))?;
            table.change(found, |row| {
                let execution = Execution::new(&mut *out, Some(row), own);
                self.run(entry, &tuple, execution, bolt, twin.as_deref_mut())
            })?;
        }
        Ok(())
    }

    /// The engine must have updated the group that is due.
    #[inline(always)]
    fn check_group(&self, entry: &Entry, due: Option<u16>) -> Judged<()> {
        match due == entry.group().map(|group| group.0) {
            true => Ok(()),
            false => Err(self.wrong_group(entry, due)),
        }
    }

    /// Executes a tuple. Also returns whether the row may have changed.
    #[inline(always)]
    fn run(
        &self,
        entry: &Entry,
        tuple: &Tuple<'_>,
        mut execution: Running<'_, '_>,
        bolt: &mut dyn Bolt,
        twin: Option<&mut Twin>,
    ) -> (bool, Judged<()>) {
        execution.out.begin(entry.tuple(), entry.answers);
        let judged = match twin.filter(|twin| !twin.is_done()) {
            Some(twin) => self.run_twice(entry, tuple, &mut execution, bolt, twin),
            None => {
                let outcome = bolt.execute(tuple, &mut execution);
                self.check(entry, outcome, execution.out, execution.undeclared)
            }
        };
        (execution.changed, judged)
    }

    /// Executes a tuple by both copies of a bolt, and compares what they did.
    #[inline(never)]
    fn run_twice(
        &self,
        entry: &Entry,
        tuple: &Tuple<'_>,
        execution: &mut Running<'_, '_>,
        bolt: &mut dyn Bolt,
        twin: &mut Twin,
    ) -> Judged<()> {
        let place = (self.component, execution.out.emitter.part, self.task);
        let told = (execution.out.answers, execution.out.watermark);
        let (row, own) = execution.rows();
        let other = twin.execute(place, tuple, told, row, own);
        execution.out.said = Some(0);
        let outcome = bolt.execute(tuple, execution);
        let mine = execution.deed();
        execution.out.said = None;
        self.check(entry, outcome, execution.out, execution.undeclared)?;
        other.map_or(Ok(()), |other| self.compare(entry, &mine, &other))
    }

    /// Event time comes: the timers that it reaches, in their order, then those behind hear of it.
    #[cold]
    fn advance(
        &self,
        entry: &Entry,
        values: &[Value],
        mut table: Option<&mut Table>,
        own: &mut [Value],
        out: &mut OracleCollector<'_>,
        bolt: &mut dyn Bolt,
    ) -> Judged<()> {
        let (component, topology) = (self.component, &self.dataflow.topology);
        self.check_group(entry, None)?;
        out.begin(entry.tuple(), entry.answers);
        let said = values.first().unwrap_or(&Value::Null);
        out.next = (self.index.into(), component.parallelism.into());
        let Some(cell) = component.timing.clock.and_then(|slot| own.get_mut(usize::from(slot)))
        else {
            return Ok(());
        };
        let heard = Heard::of(topology, component, self.partitions);
        let before = cell_time(Some(&*cell));
        let (now, idle) = heard.hear(cell, entry.from, said);
        out.watermark = watermark(component, own);
        let of_timers = |of| topology.component(of).timing.timers.is_some();
        if let Some(table) = &mut table
            && component.inputs.iter().any(|input| of_timers(input.from))
        {
            let groups = owned(self.index, component.parallelism, out.emitter.spread.groups);
            table.overtaken |= table.next_timer(TimeDomain::Event, before, groups).is_some();
        }
        let until = now.map(|now| (TimeDomain::Event, now));
        let (outcome, undeclared) = self.call(until, None, table, own, out, bolt);
        now.into_iter().for_each(|now| out.mark(Value::Int(now)));
        idle.into_iter().for_each(|idle| out.mark(Value::Bool(!idle)));
        self.check(entry, outcome, out, undeclared)
    }

    /// The clock of the machine has reached timers: the task executes them by itself.
    #[cold]
    fn ring(
        &self,
        entry: &Entry,
        table: Option<&mut Table>,
        own: &mut [Value],
        out: &mut OracleCollector<'_>,
        bolt: &mut dyn Bolt,
    ) -> Judged<()> {
        out.begin(entry.tuple(), entry.answers);
        let shown = out.answer();
        let until = Some((TimeDomain::Processing, (shown / 1_000_000) as i64));
        let (outcome, undeclared) = self.call(until, Some(shown), table, own, out, bolt);
        self.check(entry, outcome, out, undeclared)
    }

    /// Calls the timers up to a time, in their order. `shown` is what the wall clock has shown.
    fn call(
        &self,
        until: Option<(TimeDomain, i64)>,
        mut shown: Option<u64>,
        mut table: Option<&mut Table>,
        own: &mut [Value],
        out: &mut OracleCollector<'_>,
        bolt: &mut dyn Bolt,
    ) -> (Outcome, Option<u16>) {
        let groups = out.emitter.spread.groups;
        let owned = owned(self.index, self.component.parallelism, groups);
        let (mut outcome, mut undeclared) = (Ok(()), None);
        while let Some(((domain, until), table)) = until.zip(table.as_deref_mut())
            && outcome.is_ok()
            && let Some((at, hash, key)) = table.next_timer(domain, until, owned.clone())
        {
            let slot = self.component.timing.timers.unwrap_or_default();
            if domain == TimeDomain::Event && at <= table.passed {
                table.again.push((at, key.clone()));
            }
            table.with_row(hash, &key, |mut row| {
                row.update(slot.into(), &mut |cell| set_timer(cell, (domain, at), false));
                let mut execution = Execution::new(&mut *out, Some(row), own);
                execution.clock = shown;
                outcome = bolt.timer(&Timer { domain, at, key: &key }, &mut execution);
                (undeclared, shown) = (undeclared.or(execution.undeclared), execution.clock);
                (true, ())
            });
        }
        (outcome, undeclared)
    }

    /// A query read the state: it must have seen the row that the oracle has now.
    fn look(&self, table: Option<&Table>, look: &Look) -> Judged<()> {
        match table.map(|table| table.row_print(look.hash, look.key)) {
            Some(row) if row == look.row => Ok(()),
            _ => Err(self.wrong_look(look)),
        }
    }

    /// The second computation of this sink's table, if there is one.
    fn whole_input(&self) -> Option<&dyn WholeInput> {
        let topology = &self.dataflow.topology;
        topology.whole_input().filter(|_| topology.is_computed(self.component))
    }

    /// A sink task: what has to become visible.
    #[inline(never)]
    fn sink(
        &self,
        arenas: &[Vec<Value>],
        lanes: &mut [Lane],
        results: &mut Results,
    ) -> Judged<Vec<Output>> {
        let mut outputs = Vec::with_capacity(self.pieces().map(<[Entry]>::len).sum());
        let feeds = Feed::all(&self.dataflow.topology, self.component);
        let whole = self.whole_input();
        for mut rest in self.pieces() {
            while !rest.is_empty() {
                let (entries, lane, at) = self.receive(lanes, &mut rest)?;
                let run = &lanes[lane].sent[at..][..entries.len()];
                let arena = &arenas[feeds[usize::from(run[0].input)].from];
                outputs.extend(run.iter().map(|sent| match sent.contents {
                    Contents::Print(print) => (sent.root, sent.child, print),
                    Contents::Values { .. } => {
                        (sent.root, sent.child, fingerprint(sent.values(arena)))
                    }
                }));
                if let Some(whole) = whole {
                    run.iter().for_each(|sent| results.change(whole.change(sent.values(arena))));
                }
            }
        }
        Ok(outputs)
    }

    /// A sink task without transactions: what it writes, under which keys, and what it adds to
    /// which sums.
    fn direct(
        &self,
        arenas: &[Vec<Value>],
        lanes: &mut [Lane],
        results: &mut Results,
    ) -> Judged<Written> {
        let is =
            |delivery| matches!(self.component.kind, ComponentKind::Sink(of) if of == delivery);
        let (keyed, adds) = (is(Delivery::Idempotent), is(Delivery::Aggregating));
        let (mut outputs, mut sums, mut gathered) = (Vec::new(), Vec::new(), Vec::new());
        let feeds = Feed::all(&self.dataflow.topology, self.component);
        let whole = self.whole_input();
        for entry in self.pieces().flatten() {
            let (_, lane, at) = self.receive(lanes, &mut std::slice::from_ref(entry))?;
            let sent = &lanes[lane].sent[at];
            let feed = &feeds[usize::from(sent.input)];
            let values = sent.values(&arenas[feed.from]);
            let key = match keyed || adds {
                true => fingerprint(key_of(values, feed.key, &mut gathered)),
                false => 0,
            };
            if adds {
                sums.push((key, values.last().and_then(Value::as_int).unwrap_or(0)));
            }
            let key = if keyed { key } else { 0 };
            outputs.push((key, (entry.root, entry.child, fingerprint(values))));
            if let Some(whole) = whole {
                results.change(whole.change(values));
            }
        }
        Ok((outputs, sums))
    }

    /// Takes the first of these executions, and those after it that came the same way, off their
    /// channel: they must be the first tuples there. Returns them, their lane, and where they begin
    /// in it.
    fn receive<'e>(
        &self,
        lanes: &mut [Lane],
        rest: &mut &'e [Entry],
    ) -> Judged<(&'e [Entry], usize, usize)> {
        let first = &rest[0];
        let Some(lane) = self.dataflow.lane(first.from, self.component, self.index) else {
            return Err(self.out_of_order(None, first));
        };
        let Lane { sent, next, .. } = &mut lanes[lane];
        let (at, due) = (*next, &sent[*next..]);
        let fits = |(entry, sent): &(&Entry, &Sent)| {
            entry.from == first.from && sent.input == due[0].input && entry.tuple() == sent.tuple()
        };
        let run;
        (run, *rest) = rest.split_at(rest.iter().zip(due).take_while(fits).count());
        if run.is_empty() {
            return Err(self.out_of_order(due.first(), first));
        }
        *next += run.len();
        Ok((run, lane, at))
    }
}

/// The watermark of a task, as its state has it.
#[inline]
pub(super) fn watermark(component: &Component, own: &[Value]) -> i64 {
    cell_time(component.timing.clock.and_then(|slot| own.get(usize::from(slot))))
}

/// The same, from the cell that has it.
fn cell_time(state: Option<&Value>) -> i64 {
    match state {
        Some(Value::List(all)) => all.first().and_then(Value::as_int).unwrap_or(BEGINNING),
        _ => BEGINNING,
    }
}
