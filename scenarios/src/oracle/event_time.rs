//! The checkers' own event time: what sources have to say of it, what a task makes of what it
//! hears, and which timers are due. Rules after the documentation of Flink's watermarks, as
//! `stormglass_engine::api::time` states them. None of this is shared with the engine.

use smallvec::SmallVec;
use stormglass_engine::api::time::{BEGINNING, END, TimeDomain, WatermarkStrategy};
use stormglass_engine::api::topology::{Component, ComponentKind, Topology};
use stormglass_engine::api::value::Value;
use stormglass_engine::model::ids::TaskId;

/// Event time in the partitions of a spout, and what its tasks have said of it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SpoutTime {
    /// By partition: the highest time so far, and whether nothing came for a while.
    partitions: Vec<(Option<i64>, bool)>,
    /// The first one that the spout reads.
    first: usize,
    /// By task.
    tasks: Vec<Told>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Told {
    watermark: Option<i64>,
    idle: bool,
    ticks: u32,
}

impl SpoutTime {
    pub(crate) fn new(component: &Component, partitions: usize) -> Self {
        let tasks = vec![Told::default(); component.parallelism.into()];
        let read = usize::from(component.partitions.end).min(partitions);
        let first = usize::from(component.partitions.start);
        SpoutTime { partitions: vec![(None, false); read], first, tasks }
    }

    /// What the next run takes over: what is known of the partitions; its tasks say it again.
    pub(crate) fn inherit(&mut self, from: &SpoutTime) {
        self.partitions.clone_from(&from.partitions);
        let ticks = from.tasks.iter().map(|task| task.ticks).max().unwrap_or(0);
        self.tasks.iter_mut().for_each(|task| *task = Told { ticks, ..Told::default() });
    }

    /// Nothing is known any more, but how often its tasks have ticked.
    pub(crate) fn forget(&mut self) {
        self.partitions.fill((None, false));
        self.tasks
            .iter_mut()
            .for_each(|task| *task = Told { ticks: task.ticks, ..Told::default() });
    }

    /// A task that reads partitions, and has not sent the last watermark.
    pub(crate) fn unfinished_task(&self) -> Option<usize> {
        let mut readers = self.tasks.iter().take(self.partitions.len().saturating_sub(self.first));
        readers.position(|told| told.watermark != Some(END))
    }

    /// A task says something without a record. False if this is not its next time.
    pub(crate) fn ticks(&mut self, task: usize, number: u32) -> bool {
        self.tasks[task].ticks += 1;
        self.tasks[task].ticks == number
    }

    /// A partition rests, unless it has ended.
    pub(crate) fn rests(&mut self, partition: usize) {
        self.partitions[partition].1 = true;
    }

    /// A record comes. Whether the task has to say first that it is not idle any more.
    pub(crate) fn wakes(&mut self, task: usize, partition: usize) -> bool {
        self.partitions[partition].1 = false;
        std::mem::take(&mut self.tasks[task].idle)
    }

    /// A record came to a task, with tuples up to this time. Whether the task can have something to
    /// say then, unless the partition ends with it.
    pub(crate) fn read(&mut self, task: usize, partition: usize, time: Option<i64>) -> bool {
        let highest = &mut self.partitions[partition].0;
        let rises = time > *highest;
        *highest = time.max(*highest);
        rises || self.tasks[task].watermark.is_none()
    }

    /// What a task has to say now: a watermark, and whether it is idle. `ended` tells it of each
    /// partition.
    pub(crate) fn due(
        &mut self,
        task: usize,
        strategy: &WatermarkStrategy,
        ended: impl Fn(usize) -> bool,
    ) -> Vec<Value> {
        let tasks = self.tasks.len();
        let mine = self.partitions.iter().enumerate().skip(self.first + task).step_by(tasks);
        let open: SmallVec<[(i64, bool); 4]> = mine
            .filter(|(at, _)| !ended(*at))
            .map(|(_, (time, idle))| {
                (
                    time.map_or(BEGINNING, |time| {
                        time.saturating_sub(strategy.disorder.as_millis() + 1)
                    }),
                    *idle,
                )
            })
            .collect();
        let rests = !open.is_empty() && open.iter().all(|(_, idle)| *idle);
        let told = &mut self.tasks[task];
        let (now, last) = (slowest(&open), told.watermark.unwrap_or(BEGINNING));
        let mut due = Vec::new();
        let far = now == END || rests || now >= last.saturating_add(strategy.every.as_millis());
        if now > last && far {
            told.watermark = Some(now);
            due.push(Value::Int(now));
        }
        if rests && !std::mem::replace(&mut told.idle, rests) {
            due.push(Value::Bool(false));
        }
        due
    }
}

/// The time of several that have not ended: each with its own and whether it is idle.
fn slowest(open: &[(i64, bool)]) -> i64 {
    let busy = open.iter().filter(|(_, idle)| !idle).map(|(time, _)| *time).min();
    busy.or_else(|| open.iter().map(|(time, _)| *time).max()).unwrap_or(END)
}

/// Whom a task hears: of each component that sends watermarks, the first task, how many there are,
/// and how many of them have something to say.
#[derive(Clone, Debug)]
pub(crate) struct Heard(Vec<(u16, usize, usize)>);

/// The states of a channel: it counts; it is idle; it is back and has not caught up.
const COUNTS: i64 = 0;
const IDLE: i64 = 1;
const BACK: i64 = 2;

impl Heard {
    pub(crate) fn of(topology: &Topology, component: &Component, partitions: usize) -> Heard {
        let timed = component.inputs.iter().filter(|input| topology.is_timed(input));
        let mut all: Vec<_> = timed
            .map(|input| {
                let from = topology.component(input.from);
                let tasks = usize::from(from.parallelism);
                let speak = match from.kind {
                    ComponentKind::Spout(_) => {
                        let end = usize::from(from.partitions.end).min(partitions);
                        tasks.min(end.saturating_sub(from.partitions.start.into()))
                    }
                    _ => tasks,
                };
                (from.first_task.0, tasks, speak)
            })
            .collect();
        all.sort_unstable();
        Heard(all)
    }

    /// The state of a task that has heard nothing, with this watermark.
    fn nothing(&self, now: i64) -> Vec<i64> {
        let mut all = vec![now];
        for (_, tasks, speak) in &self.0 {
            all.extend([*tasks as i64, now]);
            let mute = |task| if task < *speak { BEGINNING } else { END };
            all.extend((0..*tasks).flat_map(|task| [mute(task), COUNTS]));
        }
        all
    }

    /// Takes what a task hears into its state. Gives back its watermark if that has risen, and
    /// whether it is idle if that has changed.
    pub(crate) fn hear(
        &self,
        state: &mut Value,
        from: TaskId,
        said: &Value,
    ) -> (Option<i64>, Option<bool>) {
        let mut all: Vec<i64> = match &*state {
            Value::List(all) => all.iter().filter_map(Value::as_int).collect(),
            _ => self.nothing(BEGINNING),
        };
        let fits = self.inputs(&all).is_some();
        if !fits {
            all = self.nothing(all.first().copied().unwrap_or(BEGINNING));
        }
        let places = self.inputs(&all).unwrap_or_default();
        let (before, was_idle) = (all[0], self.is_idle(&all, &places));
        for ((first, tasks, _), at) in self.0.iter().zip(&places) {
            if (*first..).take(*tasks).any(|task| task == from.0) {
                let channel = at + 2 + 2 * usize::from(from.0 - first);
                change(&mut all, (*at, *tasks), channel, said);
            }
        }
        let open = self.open(&all, &places);
        all[0] = before.max(slowest(&open));
        let (now, is_idle) = (all[0], self.is_idle(&all, &places));
        *state = Value::List(std::sync::Arc::new(all.into_iter().map(Value::Int).collect()));
        ((now > before).then_some(now), (is_idle != was_idle).then_some(is_idle))
    }

    /// Where each input begins in a state; none if it is that of other inputs.
    fn inputs(&self, all: &[i64]) -> Option<Vec<usize>> {
        let (mut at, mut places) = (1, Vec::new());
        for (_, tasks, _) in &self.0 {
            if all.get(at) != Some(&(*tasks as i64)) {
                return None;
            }
            places.push(at);
            at += 2 + 2 * tasks;
        }
        (at == all.len()).then_some(places)
    }

    fn open(&self, all: &[i64], places: &[usize]) -> Vec<(i64, bool)> {
        let of = |((_, tasks, _), at): (&(u16, usize, usize), &usize)| {
            (all[at + 1], rests(&all[at + 2..][..2 * tasks]))
        };
        self.0.iter().zip(places).map(of).filter(|(time, _)| *time != END).collect()
    }

    fn is_idle(&self, all: &[i64], places: &[usize]) -> bool {
        let open = self.open(all, places);
        !open.is_empty() && open.iter().all(|(_, idle)| *idle)
    }
}

/// Whether all channels rest that have not ended, and there is one.
fn rests(channels: &[i64]) -> bool {
    let mut open = channels.chunks(2).filter(|of| of[0] != END).peekable();
    open.peek().is_some() && open.all(|of| of[1] == IDLE)
}

/// One channel of an input says something.
fn change(all: &mut [i64], (input, tasks): (usize, usize), channel: usize, said: &Value) {
    let (now, state) = (all[input + 1], all[channel + 1]);
    match said {
        Value::Int(_) if state == IDLE => return,
        Value::Int(time) => {
            all[channel] = all[channel].max(*time);
            if all[channel] >= now {
                all[channel + 1] = COUNTS;
            }
        }
        Value::Bool(true) if state == IDLE => {
            all[channel + 1] = if all[channel] >= now { COUNTS } else { BACK };
            return;
        }
        Value::Bool(true) => return,
        _ => all[channel + 1] = IDLE,
    }
    let channels = all[input + 2..][..2 * tasks].chunks(2);
    let next = if channels.clone().any(|of| of[1] == BACK) {
        channels.filter(|of| of[1] == COUNTS).map(|of| of[0]).min().unwrap_or(BEGINNING)
    } else {
        let open = channels.filter(|of| of[0] != END).map(|of| (of[0], of[1] == IDLE));
        slowest(&open.collect::<Vec<_>>())
    };
    all[input + 1] = now.max(next);
}

/// The timers in a cell of a key's row, ascending: those in event time, which are integers, and
/// then those in processing time, which are floats.
pub(crate) fn timers(cell: Option<&Value>) -> Vec<(TimeDomain, i64)> {
    let one = |value: &Value| match value {
        Value::Int(at) => Some((TimeDomain::Event, *at)),
        Value::Float(at) => Some((TimeDomain::Processing, *at as i64)),
        _ => None,
    };
    match cell {
        Some(Value::List(all)) => all.iter().filter_map(one).collect(),
        other => other.and_then(one).into_iter().collect(),
    }
}

/// Sets a timer in a cell, or deletes it.
pub(crate) fn set_timer(cell: &mut Value, timer: (TimeDomain, i64), there: bool) {
    let mut all = timers(Some(cell));
    all.retain(|one| *one != timer);
    if there {
        all.push(timer);
        all.sort_unstable();
    }
    let value = |(domain, at): (TimeDomain, i64)| match domain {
        TimeDomain::Event => Value::Int(at),
        TimeDomain::Processing => Value::Float(at as f64),
    };
    *cell = match all[..] {
        [] => Value::Null,
        [one] => value(one),
        _ => Value::List(std::sync::Arc::new(all.into_iter().map(value).collect())),
    };
}
