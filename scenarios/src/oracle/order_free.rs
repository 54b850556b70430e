//! The records in another order: every one through the whole topology, with one task a component
//! and plain keyed state. For topologies that declare that order does not matter: records go
//! through in blocks, from component to component, for that takes the least time.
//!
//! A run whose state has to be independent of order brings its records here as checkpoints
//! complete: each time those since the last one, backwards. The whole log at once, partition by
//! partition, goes through only where the state differs then, or where outputs are compared.
//!
//! With event time the order that counts is that of the records' times: each component then takes
//! all of its input in that order, and timers are called as if nothing had ever been out of order.
//! What came too late in the run does so here, too: each tuple meets the watermark that it met
//! there.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_engine::api::component::{Bolt, ComponentError, Outcome, Record, Spout};
use stormglass_engine::api::time::{BEGINNING, END, TimeDomain, Timer};
use stormglass_engine::api::topology::{Component, ComponentKind, Delivery, Grouping};
use stormglass_engine::api::value::{Value, fingerprint};
use stormglass_engine::model::ids::{ComponentId, Generation, Partition, Root, TaskId};
use stormglass_engine::model::log::{InputLog, PartitionLog};

use super::dataflow::{Dataflow, KeySpread, Part, hash_fields};
use super::event_time::set_timer;
use super::grouping::{Due, Way};
use super::keyed_state::Table;
use super::results::Results;
use super::user_code::{Code, Execution, Feed, Output, key_fields, key_of};
use crate::checkers::checker::Findings;
use crate::checkers::finding::{Finding, OutputRow, StateRow, UserText};
use crate::outcome::Skipped;

/// Compares the final state of a run and the results of its sinks, by component, with the
/// order-free ones, as far as the topology declares that they are. To be called when all of the log
/// is covered; `backwards` has taken it epoch by epoch.
///
/// # Errors
/// The reason, if they cannot be compared.
pub(crate) fn compare(
    dataflow: &Arc<Dataflow>,
    (log, backwards): (&InputLog, Option<&Pass>),
    (state, results): (&[Option<Arc<Table>>], &[Results]),
    watermarks: &Watermarks,
    findings: &mut Findings,
) -> Result<(), Skipped> {
    let outputs_too = dataflow.topology.has_commutative_outputs();
    if outputs_too && dataflow.has_timers() {
        let tables = || state.iter().flatten();
        if log.endless {
            return Err(Skipped::Endless);
        } else if tables().any(|table| !table.again.is_empty()) {
            return Err(Skipped::Reopened);
        } else if tables().any(|table| table.overtaken) {
            // Sources that were idle did not hold time back: results depend on when they woke.
            return Err(Skipped::Overtaken);
        }
        let pass = Pass::in_time(dataflow, log, watermarks);
        pass.has_result()?;
        pass.compare_results(results, |again| again.run_in_time(log), findings);
        return Ok(());
    }
    let differs = backwards.and_then(|pass| pass.compare_state(state));
    if !outputs_too && differs.is_none() {
        return backwards.map_or(Ok(()), Pass::has_result);
    }
    let mut pass = Pass::new(dataflow);
    if outputs_too {
        pass.matters.fill(true);
    }
    pass.run(log);
    if outputs_too && pass.is_useful() {
        pass.compare_results(results, |again| again.run(log), findings);
    }
    let wrong = pass.compare_state(state).filter(|_| backwards.is_some() || pass.failed.is_some());
    match wrong.or(differs) {
        Some(what) => findings.report(dataflow.subject_of(what.0), what.1, []),
        None => pass.has_result()?,
    }
    Ok(())
}

/// The first key in which two tables differ, as each of them has it.
fn difference(free: &Table, ordered: &Table) -> Option<(Option<StateRow>, Option<StateRow>)> {
    let (mut free, mut ordered) = (free.rows(), ordered.rows());
    loop {
        let (a, b) = (free.next(), ordered.next());
        if a == b {
            a?;
            continue;
        }
        let row = |(key, cells): (&[Value], &[Value])| StateRow {
            key: key.to_vec(),
            cells: cells.to_vec(),
        };
        return Some((a.map(row), b.map(row)));
    }
}

/// So many records go through the topology together, from component to component.
const BLOCK: usize = 1024;

/// A tuple that waits: its values lie in the arena of the component that emitted it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiting {
    pub(crate) root: Root,
    pub(crate) hash: i32,
    pub(crate) at: u32,
    pub(crate) arity: u16,
    pub(crate) input: u16,
    /// Its event time, where that decides the order.
    pub(crate) time: i64,
}

/// By component: the watermarks that tuples met, where there was one.
pub(crate) type Watermarks = Vec<Vec<Met>>;

/// The watermark that a tuple met at a bolt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Met {
    /// Fingerprint of its input and values. In another order, only that tells the tuple: a join or
    /// a timer emits it for another record.
    tuple: u64,
    pub(crate) watermark: i64,
    /// The watermark that the bolt had reached before a restart reset its event time.
    lost_watermark: i64,
    pub(crate) root: Root,
}

impl Met {
    pub(crate) fn new(
        root: Root,
        (input, values): (u16, &[Value]),
        watermark: i64,
        lost_watermark: i64,
    ) -> Met {
        Met { tuple: Met::tuple(input, values), watermark, lost_watermark, root }
    }

    fn tuple(input: u16, values: &[Value]) -> u64 {
        fingerprint(values).wrapping_add(input.into())
    }

    /// The entry of a tuple, of which `seen` equal ones have come before. `all` is sorted.
    fn find(all: &[Met], tuple: u64, seen: usize) -> Option<&Met> {
        let met = all.get(all.partition_point(|met| met.tuple < tuple) + seen);
        met.filter(|met| met.tuple == tuple)
    }

    /// Whether a tuple with this event time was on time only because a restart reset the watermark.
    /// The timers that had fired by then may have removed state that it needs.
    fn was_late_before_restart(&self, time: i64) -> bool {
        self.watermark < self.lost_watermark && time <= self.lost_watermark
    }
}

/// The topology, as far as records have gone through.
#[derive(Clone, Debug)]
pub(crate) struct Pass {
    pub(crate) dataflow: Arc<Dataflow>,
    code: Vec<Code>,
    tables: Vec<Option<Arc<Table>>>,
    /// By component: what waits for it, and the values of what it has emitted.
    inboxes: Vec<Vec<Waiting>>,
    arenas: Vec<Vec<Value>>,
    /// By component: whether it is keyed or leads to one that is. What goes elsewhere leaves no
    /// trace in the result.
    matters: Vec<bool>,
    /// By component, then outlet.
    ways: Vec<Vec<Way>>,
    /// By component: operator and broadcast state, which is not compared; of a spout that of its
    /// partitions.
    own: Vec<Vec<Value>>,
    /// By component: what sinks publish.
    results: Vec<Results>,
    /// The sink and fingerprint of an output whose values are sought, and those.
    sought: Option<(usize, u64, Vec<Value>)>,
    /// Somebody asked for time or chance: there is no order-free result.
    asked: bool,
    /// A tuple would have been late, had a restart not reset the watermark.
    missed_late_tuple: bool,
    /// The first error of user code. Nothing is executed any more.
    failed: Option<Failure>,
    /// Those of the run, ascending, if event time decides the order.
    watermarks: Option<Arc<Watermarks>>,
}

type Failure = (usize, Root, ComponentError);

/// The component that fails on a record which comes alone, with no state anywhere, and what it
/// says; none if all goes well.
pub(crate) fn fails_alone(
    dataflow: &Arc<Dataflow>,
    log: &InputLog,
    root: Root,
) -> Option<(usize, ComponentError)> {
    let record = log.partitions.get(usize::from(root.partition().0))?;
    let record = record.records().get(root.offset() as usize)?;
    let mut pass = Pass::new(dataflow);
    pass.matters.fill(true);
    pass.block(root, std::slice::from_ref(record));
    pass.failure()
}

/// The same for the whole input, with state and timers.
pub(crate) fn fails_on_input(
    dataflow: &Arc<Dataflow>,
    log: &InputLog,
) -> Option<(usize, ComponentError)> {
    Pass::in_time(dataflow, log, &vec![Vec::new(); dataflow.parts.len()]).failure()
}

/// The event times of the tuples that a spout makes of each partition, in order.
pub(crate) fn event_times(
    dataflow: &Arc<Dataflow>,
    log: &InputLog,
    spout: &Component,
) -> Vec<Vec<i64>> {
    let of_partition = |(partition, log): (u16, &PartitionLog)| {
        let mut pass = Pass::new(dataflow);
        pass.matters.fill(true);
        pass.step(spout, &[], (Root::new(Partition(partition), 0), log.records()));
        let fullest = pass.inboxes.iter().max_by_key(|inbox| inbox.len());
        fullest.into_iter().flatten().map(|tuple| tuple.time).collect()
    };
    (0..=u16::MAX).zip(log.partitions.iter()).map(of_partition).collect()
}

impl Pass {
    /// No record has gone through.
    pub(crate) fn new(dataflow: &Arc<Dataflow>) -> Self {
        let ways = |component: &Component| {
            let outlets = dataflow.parts[usize::from(component.id.0)].outlets.iter();
            let (from, generation) = (component.first_task, Generation(0));
            outlets.map(|outlet| Way::new(dataflow, outlet, from, generation, &|_| None)).collect()
        };
        let spread = KeySpread::new(&dataflow.topology);
        let table = |c: &Component| {
            let table = || Table::new(spread, c.cells.len()).with_timers(c.timing.timers);
            c.is_keyed().then(|| Arc::new(table()))
        };
        let components = dataflow.topology.components();
        let keyed = components.iter().map(Component::is_keyed);
        let mut matters: Vec<bool> = keyed.collect();
        for component in components.iter().filter(|component| component.is_keyed()) {
            let upstream = &dataflow.parts[usize::from(component.id.0)].upstream;
            matters.iter_mut().zip(upstream).for_each(|(mine, above)| *mine |= above);
        }
        Pass {
            matters,
            dataflow: Arc::clone(dataflow),
            code: components.iter().map(|of| Code::of(of, of.first_task)).collect(),
            tables: components.iter().map(table).collect(),
            inboxes: vec![Vec::new(); components.len()],
            arenas: vec![Vec::new(); components.len()],
            ways: components.iter().map(ways).collect(),
            own: components.iter().map(|c| vec![Value::Null; c.operator_cells.len()]).collect(),
            results: vec![Results::default(); components.len()],
            sought: None,
            asked: false,
            missed_late_tuple: false,
            failed: None,
            watermarks: None,
        }
    }

    /// All records, in the order of event time.
    fn in_time(dataflow: &Arc<Dataflow>, log: &InputLog, watermarks: &Watermarks) -> Self {
        let mut watermarks = watermarks.clone();
        watermarks.iter_mut().for_each(|of| of.sort_unstable());
        let mut pass = Pass::new(dataflow);
        pass.matters.fill(true);
        pass.watermarks = Some(Arc::new(watermarks));
        pass.run_in_time(log);
        pass
    }

    /// Whether it has a result.
    fn is_useful(&self) -> bool {
        !self.asked && self.failed.is_none()
    }

    /// The same, with the reason if it has none.
    fn has_result(&self) -> Result<(), Skipped> {
        match &self.failed {
            _ if self.asked => Err(Skipped::UsesClock),
            _ if self.missed_late_tuple => Err(Skipped::EventTimeLost),
            Some((.., error)) => Err(Skipped::FailsInOtherOrder { error: error.into() }),
            None => Ok(()),
        }
    }

    /// The component that failed and its error, unless that may depend on time or chance.
    fn failure(self) -> Option<(usize, ComponentError)> {
        let (component, _, error) = self.failed.filter(|_| !self.asked)?;
        Some((component, error))
    }

    /// What the order has changed, compared with the state of a run; none if that depends on time
    /// or chance anyway.
    fn compare_state(&self, of_run: &[Option<Arc<Table>>]) -> Option<(ComponentId, Finding)> {
        if self.asked {
            return None;
        }
        if let Some((component, root, error)) = &self.failed {
            let (component, error) = (ComponentId(*component as u16), UserText::from(error));
            return Some((component, Finding::FailsInOtherOrder { component, root: *root, error }));
        }
        let mut both = self.tables.iter().zip(of_run).enumerate();
        both.find_map(|(component, (mine, of_run))| {
            let (mine, of_run) = (mine.as_ref()?, of_run.as_ref()?);
            let (expected, found) =
                if mine.equals(of_run) { None } else { difference(mine, of_run) }?;
            let component = ComponentId(component as u16);
            Some((component, Finding::OrderMatters { component, found, expected }))
        })
    }

    /// Compares what sinks published. An example costs another pass.
    fn compare_results(
        &self,
        of_run: &[Results],
        run: impl Fn(&mut Pass),
        findings: &mut Findings,
    ) {
        for (at, (mine, of_run)) in self.results.iter().zip(of_run).enumerate() {
            let outputs = mine.missing_in(of_run).max(of_run.missing_in(mine));
            if outputs == 0 {
                continue;
            }
            let mut again = Pass::new(&self.dataflow);
            again.matters.fill(true);
            again.watermarks.clone_from(&self.watermarks);
            again.sought = mine.first_missing_in(of_run).map(|output| (at, output, Vec::new()));
            run(&mut again);
            let example = again.sought.map(|(.., values)| OutputRow(values));
            let component = ComponentId(at as u16);
            let what = Finding::OutputsDependOnOrder { component, outputs, example };
            findings.report(self.dataflow.subject_of(component), what, []);
        }
    }

    /// All records.
    fn run(&mut self, log: &InputLog) {
        for (partition, log) in (0..=u16::MAX).map(Partition).zip(log.partitions.iter()) {
            for (nth, records) in (0..).zip(log.records().chunks(BLOCK)) {
                self.block(Root::new(partition, nth * BLOCK as u64), records);
            }
        }
    }

    /// The same, in the order of event time: each component has all of its input before it begins.
    fn run_in_time(&mut self, log: &InputLog) {
        let dataflow = Arc::clone(&self.dataflow);
        for component in dataflow.topology.in_order() {
            if component.inputs.is_empty() {
                for (partition, log) in (0..=u16::MAX).map(Partition).zip(log.partitions.iter()) {
                    self.step(component, &[], (Root::new(partition, 0), log.records()));
                }
            } else {
                self.inboxes[usize::from(component.id.0)].sort_by_key(|tuple| tuple.time);
                self.step(component, &[], (Root(0), &[]));
            }
        }
    }

    /// Records that follow one another; the first one has this root.
    fn block(&mut self, first: Root, records: &[Record]) {
        let dataflow = Arc::clone(&self.dataflow);
        self.arenas.iter_mut().for_each(Vec::clear);
        for component in dataflow.topology.in_order() {
            self.step(component, &[], (first, records));
        }
    }

    /// What spouts have emitted elsewhere: `emitted` has the values by component, and `waiting`
    /// tells which tuples a component gets from spouts.
    pub(crate) fn take(
        &mut self,
        emitted: &[Vec<Value>],
        mut waiting: impl FnMut(&Component, &mut Vec<Waiting>),
    ) {
        let dataflow = Arc::clone(&self.dataflow);
        self.arenas.iter_mut().for_each(Vec::clear);
        for component in dataflow.topology.in_order().filter(|of| !of.inputs.is_empty()) {
            let at = usize::from(component.id.0);
            if self.matters[at] {
                waiting(component, &mut self.inboxes[at]);
                self.step(component, emitted, (Root(0), &[]));
            }
        }
    }

    /// A component takes what waits for it; a spout these records, of which the first one has this
    /// root.
    fn step(
        &mut self,
        component: &Component,
        of_spouts: &[Vec<Value>],
        (first, records): (Root, &[Record]),
    ) {
        let at = usize::from(component.id.0);
        let mut inbox = std::mem::take(&mut self.inboxes[at]);
        if !self.is_useful() {
            return;
        }
        let Pass { dataflow, code, tables, inboxes, arenas, matters, ways, own, asked, .. } = self;
        let watermarks = self.watermarks.as_ref();
        let mut arena = std::mem::take(&mut arenas[at]);
        let mut replay = BlockReplay {
            component,
            part: &dataflow.parts[at],
            is_heard: dataflow.parts[at].outlets.iter().any(|of| matters[usize::from(of.to)]),
            matters,
            ways: &mut ways[at],
            inboxes,
            arena: &mut arena,
            asked,
            missed_late_tuple: &mut self.missed_late_tuple,
            root: first,
            time: BEGINNING,
            watermark: BEGINNING,
            untimed: None,
        };
        let components = dataflow.topology.components().iter().enumerate();
        let emitted = components.map(|(from, of)| match of_spouts.get(from) {
            Some(arena) if of.inputs.is_empty() => &arena[..],
            _ => &arenas[from][..],
        });
        let emitted: Vec<&[Value]> = emitted.collect();
        let outcome = match &mut code[at] {
            Code::Spout(spout) => replay.read(spout.as_mut(), &mut own[at], first, records),
            Code::Bolt(bolt) => {
                let state = (tables[at].as_mut().map(Arc::make_mut), &mut own[at][..]);
                let met = watermarks.as_ref().map(|all| &all[at][..]);
                replay.execute(bolt.as_mut(), (&inbox, met), &emitted, dataflow, state)
            }
            Code::Sink => {
                let sought = self.sought.as_mut().filter(|(sink, ..)| *sink == at);
                publish(component, &inbox, &emitted, &mut self.results[at], sought);
                Ok(())
            }
        };
        inbox.clear();
        (self.inboxes[at], self.arenas[at]) = (inbox, arena);
        self.failed = outcome.err().map(|(root, error)| (at, root, error));
    }
}

/// What a sink makes of its inputs.
fn publish(
    sink: &Component,
    inbox: &[Waiting],
    emitted: &[&[Value]],
    results: &mut Results,
    mut sought: Option<&mut (usize, u64, Vec<Value>)>,
) {
    let keyed = matches!(sink.kind, ComponentKind::Sink(Delivery::Idempotent));
    let mut gathered = Vec::new();
    for &Waiting { at, arity, input, .. } in inbox {
        let input = &sink.inputs[usize::from(input)];
        let values = &emitted[usize::from(input.from.0)][at as usize..][..usize::from(arity)];
        let key = keyed.then(|| key_of(values, key_fields(&input.grouping), &mut gathered));
        let entry = results.add(sink, key.map_or(0, fingerprint), fingerprint(values));
        if let Some((.., found)) = sought.as_deref_mut().filter(|of| Some(of.1) == entry) {
            *found = values.to_vec();
        }
    }
}

/// A component at work on a block.
struct BlockReplay<'a> {
    component: &'a Component,
    part: &'a Part,
    matters: &'a [bool],
    /// Whether any of its subscribers matters.
    is_heard: bool,
    /// By outlet.
    ways: &'a mut [Way],
    /// By component.
    inboxes: &'a mut [Vec<Waiting>],
    arena: &'a mut Vec<Value>,
    asked: &'a mut bool,
    missed_late_tuple: &'a mut bool,
    /// The record at the root of what is executed, the event time of what is emitted, and the
    /// watermark.
    root: Root,
    time: i64,
    watermark: i64,
    /// The error of a spout that has emitted a tuple without an event time.
    untimed: Option<ComponentError>,
}

impl BlockReplay<'_> {
    fn read(
        &mut self,
        spout: &mut dyn Spout,
        remembered: &mut Vec<Value>,
        first: Root,
        records: &[Record],
    ) -> Result<(), (Root, ComponentError)> {
        let partition = first.partition().0;
        if !self.component.partitions.contains(&partition) {
            return Ok(());
        }
        let at = usize::from(partition);
        if self.component.remembers && remembered.len() <= at {
            remembered.resize(at + 1, Value::Null);
        }
        for (offset, record) in (first.offset()..).zip(records) {
            self.root = Root::new(first.partition(), offset);
            let own = remembered.get_mut(at..=at).unwrap_or_default();
            let outcome = spout.next(record, &mut Execution::new(&mut *self, None, own));
            let outcome = outcome.and(self.untimed.take().map_or(Ok(()), Err));
            outcome.map_err(|error| (self.root, error))?;
        }
        Ok(())
    }

    #[inline(never)]
    fn execute<'v>(
        &mut self,
        bolt: &mut dyn Bolt,
        (inbox, met): (&[Waiting], Option<&[Met]>),
        emitted: &[&'v [Value]],
        dataflow: &'v Dataflow,
        (mut table, own): (Option<&mut Table>, &mut [Value]),
    ) -> Result<(), (Root, ComponentError)> {
        let feeds = Feed::all(&dataflow.topology, self.component);
        if let Some(table) = &table {
            table.prefetch(inbox.len(), inbox.iter().map(|tuple| tuple.hash));
        }
        let mut seen: BTreeMap<u64, usize> = BTreeMap::new();
        // With event time, timers may be due between any two.
        for run in inbox.chunk_by(|a, b| a.input == b.input && met.is_none()) {
            let Waiting { input, time, at, arity, .. } = run[0];
            let feed = &feeds[usize::from(input)];
            if let Some(met) = met {
                self.call(bolt, table.as_deref_mut(), own, time.saturating_sub(1))?;
                let values = &emitted[feed.from][at as usize..][..usize::from(arity)];
                let tuple = Met::tuple(input, values);
                let seen = seen.entry(tuple).or_default();
                let met = Met::find(met, tuple, *seen);
                *self.missed_late_tuple |= met.is_some_and(|met| met.was_late_before_restart(time));
                let known = met.map_or(BEGINNING, |met| met.watermark);
                *seen += 1;
                (self.time, self.watermark) = (time, known.max(time.saturating_sub(1)));
            }
            let table = table.as_deref_mut().filter(|_| feed.keyed);
            let outcome = self.tuples(bolt, run, (feed, emitted[feed.from]), (table, own));
            outcome.map_err(|error| (self.root, error))?;
        }
        match met {
            Some(_) => self.call(bolt, table, own, END),
            None => Ok(()),
        }
    }

    /// Executes tuples of one input, whose values lie in this arena.
    #[inline(never)]
    fn tuples<'v>(
        &mut self,
        bolt: &mut dyn Bolt,
        run: &[Waiting],
        (feed, arena): (&Feed<'v>, &'v [Value]),
        (mut table, own): (Option<&mut Table>, &mut [Value]),
    ) -> Outcome {
        let (mut tuple, mut gathered) = (feed.tuple(Root(0), &[]), Vec::new());
        for &Waiting { root, hash, at, arity, .. } in run {
            let values = &arena[at as usize..][..usize::from(arity)];
            (self.root, tuple.root, tuple.values) = (root, root, values);
            match &mut table {
                None => Execution::new(&mut *self, None, own).execute(bolt, &tuple)?,
                Some(table) => {
                    table.with_row(hash, key_of(values, feed.key, &mut gathered), |row| {
                        (true, Execution::new(&mut *self, Some(row), own).execute(bolt, &tuple))
                    })?
                }
            }
        }
        Ok(())
    }

    /// Event time reaches this: calls the timers up to it.
    #[inline(never)]
    fn call(
        &mut self,
        bolt: &mut dyn Bolt,
        mut table: Option<&mut Table>,
        own: &mut [Value],
        until: i64,
    ) -> Result<(), (Root, ComponentError)> {
        let slot = self.component.timing.timers.unwrap_or_default();
        let (domain, all) = (TimeDomain::Event, 0..table.as_ref().map_or(0, |of| of.groups()));
        while let Some(table) = table.as_deref_mut()
            && let Some((at, hash, key)) = table.next_timer(domain, until, all.clone())
        {
            (self.time, self.watermark) = (at, at);
            let outcome = table.with_row(hash, &key, |mut row| {
                row.update(slot.into(), &mut |cell| set_timer(cell, (domain, at), false));
                let mut execution = Execution::new(&mut *self, Some(row), own);
                (true, bolt.timer(&Timer { domain, at, key: &key }, &mut execution))
            });
            outcome.map_err(|error| (self.root, error))?;
        }
        Ok(())
    }
}

impl Output for BlockReplay<'_> {
    fn component(&self) -> &Component {
        self.component
    }
    fn default_stream(&self) -> Option<u16> {
        self.part.default_stream
    }
    fn task(&self) -> TaskId {
        self.component.first_task
    }
    fn answer(&mut self) -> u64 {
        *self.asked = true;
        0
    }
    fn watermark(&self) -> i64 {
        self.watermark
    }
    #[inline(always)]
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        if let Some(stream) = stream.filter(|_| self.is_heard) {
            self.hand_on(stream, direct, values);
        }
    }
}

impl BlockReplay<'_> {
    #[inline(never)]
    fn hand_on(&mut self, stream: u16, direct: Option<TaskId>, values: &[Value]) {
        let BlockReplay {
            component, part, matters, ways, inboxes, arena, root, time, untimed, ..
        } = &mut *self;
        if let Some((_, field, _)) = component.timing.source.filter(|(of, ..)| of.0 == stream) {
            match &values[usize::from(field)] {
                Value::Int(found) => *time = *found,
                other => *untimed = Some(component.no_event_time(other)),
            }
        }
        let (root, at, arity, time) = (*root, arena.len() as u32, values.len() as u16, *time);
        let mut reached = false;
        for (nth, outlet) in part.outlets.iter().enumerate() {
            let to = usize::from(outlet.to);
            if outlet.stream != stream || !matters[to] {
                continue;
            }
            let (copies, hash) = match (&outlet.grouping, direct) {
                (Grouping::Fields(fields), None) => (1, hash_fields(values, fields)),
                (Grouping::All, None) => (outlet.tasks, 0),
                (Grouping::Direct, Some(task)) => {
                    (u16::from(task.0.wrapping_sub(outlet.first) < outlet.tasks), 0)
                }
                (Grouping::Custom(_), None) => {
                    match ways[nth].next(outlet, component.first_task, values) {
                        Due::Each(targets) => (targets.len() as u16, 0),
                        Due::One(_) | Due::Told => (1, 0),
                    }
                }
                (Grouping::Direct, None) | (_, Some(_)) => (0, 0),
                (_, None) => (1, 0),
            };
            let tuple = Waiting { root, hash, at, arity, input: outlet.input, time };
            (0..copies).for_each(|_| inboxes[to].push(tuple));
            reached |= copies > 0;
        }
        if reached {
            arena.extend_from_slice(values);
        }
    }
}
