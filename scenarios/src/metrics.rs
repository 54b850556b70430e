//! What a run measures of itself, from observations and the faults that strike.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_engine::api::topology::{Component, ComponentKind, Topology};
use stormglass_engine::model::checkpoint::CheckpointKind;
use stormglass_engine::model::ids::{CheckpointId, Child, Generation, Partition, Root, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::acking::Acking;
use stormglass_engine::observation::wire::WireEvent;
use stormglass_engine::observation::{AbortReason, Observation, Suspicion};
use stormglass_format::input;
use stormglass_format::scenario::Scenario;
use stormglass_format::units::Between;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;

use crate::checkers::checker::Conditions;
use crate::checkers::pending::{Obstacle, Still};
use crate::outcome::{
    CheckpointFacts, ComponentFacts, DetectionFacts, FlowFacts, IntervalFact, LeaderFacts,
    UsefulWork, Why,
};
use crate::protocol_state::Protocols;
use crate::protocol_state::retention::Retention;

mod detection;
pub(crate) mod event_times;
mod histogram;
mod leaders;
mod load;
pub(crate) mod recorder;
mod recovery;
mod restarts;
pub(crate) mod series;
#[cfg(test)]
mod tests;
mod timeliness;
mod useful;

use detection::Detection;
pub(crate) use histogram::Histogram;
use leaders::Leaders;
pub(crate) use load::Load;
use recorder::Recorder;
pub(crate) use recovery::{ActiveFault, History};
pub(crate) use restarts::Struck;
use restarts::{Offsets, Restarts};
pub(crate) use timeliness::{Baseline, Measuring, Timeliness};
use useful::Useful;

/// How often the lag is looked at.
pub(crate) const SAMPLE: Span = Span::millis(100);
/// An input that arrives in less time is a burst: nobody has to keep up with it.
const BURST: Span = Span::secs(1);

/// What has not moved for this time stands still.
const STANDS_STILL: Span = Span::secs(10);

/// The measurements of a run so far.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    topology: Arc<Topology>,
    log: InputLog,
    pub(crate) restarts: Restarts,
    /// Compares the run with one without faults, if the recovery time is measured.
    pub(crate) timeliness: Option<Box<Timeliness>>,
    leaders: Leaders,
    detection: Detection,
    /// By task, the place of its component's first partition in the lists below, which have each
    /// partition once for each spout.
    places: Vec<usize>,
    /// The offset to read next by spout and partition: the furthest ever, and in the newest
    /// generation.
    furthest: Vec<u64>,
    /// How many records of each partition had arrived at the last look at the lag, and when the
    /// next one does.
    arrived: Vec<u64>,
    next_arrival: Instant,
    /// The lag at the last look; none if something has changed it since.
    lag: Option<u64>,
    /// Where spouts begin: at the end of partitions that they do not read.
    begin: Vec<u64>,
    /// What spouts have to read in all.
    to_read: u64,
    /// Records that lay behind them at the start.
    inherited: u64,
    position: Vec<u64>,
    /// The positions that are durable at the broker, if they are kept there.
    kept: Vec<u64>,
    /// The positions in checkpoints that are not complete, and in those that are retained.
    cuts: SortedMap<CheckpointId, Vec<u64>>,
    retained: Retention<Vec<u64>>,
    read: u64,
    hops: u64,
    /// When the last record arrives.
    input_ends: Instant,
    last_new: Instant,
    useful: Useful,
    latency: Histogram,
    checkpoint_time: Histogram,
    checkpoints: CheckpointFacts,
    /// When the last checkpoint was triggered.
    triggered: Instant,
    /// Checkpoints aborted, and workers suspected, since the last one completed.
    aborted: BTreeMap<AbortReason, u64>,
    suspected: BTreeMap<Suspicion, u64>,
    published: Vec<u64>,
    /// Messages that workers refused, by what was wrong with them.
    pub(crate) refused: BTreeMap<&'static str, u64>,
    calm_until: Instant,
    /// How often each lag was seen until then.
    calm_lags: SortedMap<u64, u64>,
    calm_lag: Option<u64>,
    max_lag: u64,
    /// Writes down what happens when, if somebody asked for it.
    pub(crate) recorder: Option<Box<Recorder>>,
}

impl Metrics {
    pub(crate) fn new(run: &Conditions, storm: Between<Instant>) -> Self {
        let (topology, log) = (Arc::clone(&run.dataflow.topology), run.log.clone());
        let is_spout = |of: &Component| matches!(of.kind, ComponentKind::Spout(_));
        let (mut places, mut begin) = (vec![0], Vec::new());
        for component in topology.components() {
            places.extend(component.tasks().map(|_| begin.len()));
            if is_spout(component) {
                // What it does not read is behind it.
                begin.extend((0..).zip(log.partitions.iter()).map(|(partition, log)| {
                    if component.partitions.contains(&partition) { 0 } else { log.len() }
                }));
            }
        }
        let to_read = begin.len() as u64 / log.partitions.len().max(1) as u64 * log.len();
        Metrics {
            places,
            restarts: Restarts::new(run),
            timeliness: None,
            leaders: Leaders::default(),
            detection: Detection::default(),
            to_read: to_read - begin.iter().sum::<u64>(),
            furthest: begin.clone(),
            inherited: begin.iter().sum(),
            arrived: vec![0; log.partitions.len()],
            next_arrival: Instant::ZERO,
            lag: None,
            position: begin.clone(),
            kept: begin.clone(),
            begin,
            cuts: SortedMap::new(),
            retained: Retention::new(run.scenario.checkpoint.retained),
            read: 0,
            hops: 0,
            input_ends: Instant::ZERO + input::duration(&log),
            last_new: Instant::ZERO,
            useful: Useful::new(&topology, storm),
            latency: Histogram::default(),
            checkpoint_time: Histogram::default(),
            checkpoints: CheckpointFacts::default(),
            triggered: Instant::ZERO,
            aborted: BTreeMap::new(),
            suspected: BTreeMap::new(),
            published: vec![0; topology.components().len()],
            refused: BTreeMap::new(),
            calm_until: storm.min,
            calm_lags: SortedMap::new(),
            calm_lag: None,
            max_lag: 0,
            recorder: None,
            topology,
            log,
        }
    }

    /// Takes note of [`Observation::Executed`], which is most of what is observed: all inputs of a
    /// batch. `newest` is the generation that counts.
    #[inline]
    pub(crate) fn executed(&mut self, now: Instant, all: &[Observation], newest: Generation) {
        let Some(&Observation::Executed { task, from, generation, .. }) = all.first() else {
            return;
        };
        let inputs = all.len() as u64;
        if generation == newest {
            // What an older generation still does has no effect.
            self.useful.executed(task, inputs);
            let place = |one: Option<&Observation>| self.place_in_input(root_of(one?)?);
            if let (Some(first), Some(last)) = (place(all.first()), place(all.last())) {
                self.useful.covers(task, first, last);
            }
            self.restarts.executed(now, all.iter().filter_map(root_of));
            if self.timeliness.is_some() {
                self.time_execution(now, task, all);
            }
        }
        if from != TaskId::BROKER {
            self.hops += inputs;
            if let Some(recorder) = &mut self.recorder {
                recorder.hops(now, inputs);
            }
            return;
        }
        let record = |one: &Observation| match *one {
            Observation::Executed { root, child: Child::ROOT, .. } => Some(root),
            _ => None,
        };
        // Most records follow the one before.
        let mut rest = all;
        while let Some((one, after)) = rest.split_first() {
            rest = after;
            let Some(first) = record(one) else { continue };
            let follows = |(nth, one): &(usize, &Observation)| {
                record(one) == Some(Root(first.0.wrapping_add(*nth as u64 + 1)))
            };
            let more = after.iter().enumerate().take_while(follows).count();
            self.read(now, task, (first, more as u64 + 1), generation == newest);
            rest = &after[more..];
        }
    }

    #[inline(never)]
    fn time_execution(&mut self, now: Instant, task: TaskId, all: &[Observation]) {
        let Some(mut timeliness) = self.timeliness.take() else { return };
        let (component, failed) = (self.topology.component_of(task).id, self.restarts.last_began());
        // One by one: the result must not depend on how observations are grouped.
        for arrival in all.iter().filter_map(|one| self.arrival(root_of(one)?)) {
            timeliness.executed(now, component, arrival, failed);
        }
        self.timeliness = Some(timeliness);
    }

    /// When a record arrived; none for a timer.
    #[inline]
    fn arrival(&self, root: Root) -> Option<Instant> {
        let log = self.log.partitions.get(usize::from(root.partition().0))?;
        Some(log.records().get(root.offset() as usize)?.arrival)
    }

    /// How far behind the start of the input a record is, in units of 2^-32 of the whole.
    #[inline]
    fn place_in_input(&self, root: Root) -> Option<u64> {
        let partition = self.log.partitions.get(usize::from(root.partition().0))?;
        (!root.is_timer()).then(|| root.offset() * useful::WHOLE / partition.len().max(1))
    }

    /// A source task read records that follow one another.
    fn read(&mut self, now: Instant, task: TaskId, (first, records): (Root, u64), counts: bool) {
        self.read += records;
        let partition = self.place(task, first);
        let next = first.offset() + records;
        if let Some(recorder) = &mut self.recorder {
            let furthest = self.furthest[partition];
            (first.offset()..next).for_each(|offset| recorder.read(now, offset >= furthest));
        }
        if counts {
            // One that failed may be read again after others.
            self.position[partition] = self.position[partition].max(next);
            self.lag = None;
        }
        if next > self.furthest[partition] {
            self.furthest[partition] = next;
            self.last_new = now;
        }
    }

    /// A task continues where it was: a source reads on, and not from what is durable.
    fn continued(&mut self, task: TaskId) {
        let component = self.topology.component_of(task);
        if !matches!(component.kind, ComponentKind::Spout(_)) {
            return;
        }
        let index = task.0 - component.first_task.0;
        self.lag = None;
        for partition in (0..self.log.partitions.len() as u16).map(Partition) {
            if component.reader_of(partition) == Some(index) {
                let place = self.place(task, Root::new(partition, 0));
                // At most once, it may have passed records that nobody has read.
                self.position[place] = self.furthest[place].max(self.kept[place]);
            }
        }
    }

    /// Outputs can be read from now on.
    fn became_visible(&mut self, now: Instant, task: TaskId, roots: &[Root], is_transaction: bool) {
        let sink = self.topology.component_of(task).id;
        self.published[usize::from(sink.0)] += roots.len() as u64;
        // In a loop of their own, many of these old records are fetched from memory at once.
        let mut arrivals = Vec::with_capacity(roots.len());
        arrivals.extend(roots.iter().filter_map(|root| self.arrival(*root)));
        arrivals.iter().for_each(|at| self.latency.add(now.since(*at).as_nanos()));
        if let Some(recorder) = &mut self.recorder {
            arrivals.iter().for_each(|at| recorder.visible(now, now.since(*at)));
        }
        if let Some(timeliness) = self.timeliness.as_mut().filter(|_| !roots.is_empty()) {
            let (oldest, failed) = (arrivals.into_iter().min(), self.restarts.last_began());
            timeliness.visible(now, (sink, is_transaction), oldest, failed);
        }
    }

    /// Takes note of any other observation, after `protocols` did.
    #[inline(always)]
    pub(crate) fn observed(&mut self, at: Stamp, what: &Observation, protocols: &Protocols) {
        match *what {
            // Most of what is observed of checkpoints.
            Observation::RowSaved { .. }
            | Observation::Stepped { .. }
            | Observation::CheckpointAcked { .. }
            | Observation::Accepted { .. } => {}
            Observation::Cut { .. } => self.useful.observed(what, protocols.generations.generation),
            Observation::Position { task, checkpoint, next, .. } => {
                let place = self.place(task, next);
                let positions = self.cuts.entry(checkpoint).or_insert_with(|| self.begin.clone());
                positions[place] = next.offset();
            }
            _ => self.seldom(at, what, protocols),
        }
    }

    #[inline(never)]
    fn seldom(&mut self, at: Stamp, what: &Observation, protocols: &Protocols) {
        let now = at.time;
        match *what {
            Observation::Appended { task, root, .. } | Observation::Upserted { task, root, .. } => {
                return self.became_visible(now, task, &[root], false);
            }
            Observation::Published { task, .. } => {
                self.became_visible(now, task, &protocols.transactions.visible, true);
            }
            Observation::Acking(Acking::Kept { component, next }) => {
                let place = self.place(self.topology.component(component).first_task, next);
                self.kept[place] = next.offset();
                // Nobody will read what is below it.
                self.position[place] = self.position[place].max(next.offset());
                self.lag = None;
            }
            Observation::Acking(Acking::Continued { task, .. }) => self.continued(task),
            Observation::Granted { restore, .. } => {
                self.checkpoints.restored += u64::from(restore.is_some());
                self.lag = None;
                match restore.and_then(|checkpoint| self.retained.get(checkpoint)) {
                    Some(positions) => self.position.clone_from(positions),
                    None => self.position.clone_from(&self.kept),
                }
            }
            Observation::CheckpointTriggered { .. } => {
                self.checkpoints.triggered += 1;
                self.triggered = now;
            }
            Observation::CheckpointCompleted { checkpoint, kind, bytes, .. } => {
                self.checkpoints.completed += 1;
                (self.aborted, self.suspected) = Default::default();
                self.checkpoints.savepoints += u64::from(kind.is_savepoint());
                if let Some(positions) = self.cuts.remove(&checkpoint) {
                    self.retained.push(checkpoint, kind, positions);
                }
                self.cuts.retain(|id, _| *id > checkpoint);
                self.checkpoints.last_bytes = bytes;
                if let Some(completed) = protocols.checkpoints.get(checkpoint) {
                    self.checkpoint_time.add(now.since(completed.triggered).as_nanos());
                    if let Some(timeliness) = &mut self.timeliness {
                        timeliness.triggered = completed.triggered;
                    }
                }
            }
            Observation::CheckpointUnreadable { checkpoint } => self.retained.remove(checkpoint),
            Observation::InFlight { bytes, .. } => self.checkpoints.in_flight_bytes += bytes,
            Observation::IntervalChanged { interval } => {
                self.checkpoints.intervals.push(IntervalFact { at: now, interval });
            }
            Observation::CheckpointAborted { checkpoint, reason, .. } => {
                self.cuts.remove(&checkpoint);
                *self.checkpoints.aborted.entry(reason).or_default() += 1;
                *self.aborted.entry(reason).or_default() += 1;
            }
            Observation::Suspected { reason, .. } => {
                *self.suspected.entry(reason).or_default() += 1;
            }
            Observation::Wire(WireEvent::FrameRefused { fault, .. }) => {
                *self.refused.entry(fault.text()).or_default() += 1;
            }
            _ => {}
        }
        if let Some(recorder) = &mut self.recorder {
            recorder.observed(at, what);
        }
        self.useful.observed(what, protocols.generations.generation);
        let offsets = Offsets { furthest: &self.furthest, position: &self.position };
        self.restarts.observed(at, what, &protocols.generations, offsets);
        self.leaders.observed(at, what, &protocols.leadership);
        self.detection.observed(at, what);
    }

    /// The run goes on where another ended.
    pub(crate) fn inherit(&mut self, savepoint: CheckpointId, positions: Vec<u64>) {
        let inherited = positions.iter().cycle().zip(&self.begin);
        let positions: Vec<u64> = inherited.map(|(position, begin)| *position.max(begin)).collect();
        self.inherited = positions.iter().sum();
        self.furthest.clone_from(&positions);
        self.position.clone_from(&positions);
        self.lag = None;
        self.retained.push(savepoint, CheckpointKind::Savepoint, positions);
    }

    /// A fault strikes now.
    pub(crate) fn injected(&mut self, now: Instant, fault: &Fault, protocols: &Protocols) {
        self.leaders.injected(now, fault, &protocols.leadership);
        self.detection.injected(now, fault);
    }

    /// Who was suspected since the last look.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = NodeId> {
        self.detection.suspects()
    }

    /// How many records were read and tuples executed.
    pub(crate) fn work_done(&self) -> u64 {
        self.hops + self.read
    }

    /// How many records or tuples a task has executed.
    pub(crate) fn executions(&self, task: TaskId) -> u64 {
        self.useful.executions(task)
    }

    /// Number of records that a source task could read and has not, if they become readable in
    /// groups of `together` and at the end of their partition.
    pub(crate) fn lag_of(&self, task: TaskId, now: Instant, together: u64) -> u64 {
        let component = self.topology.component_of(task);
        let index = task.0 - component.first_task.0;
        let places = self.places[usize::from(task.0)]..;
        let logs = self.log.partitions.iter().zip(&self.arrived);
        let partitions = (0..).map(Partition).zip(logs).zip(&self.position[places]);
        let mine = partitions.filter(|((of, _), _)| component.reader_of(*of) == Some(index));
        let lags = mine.map(|((_, (log, known)), next)| {
            // By a slow clock, `now` can be before records that are known to have arrived.
            let last = log.records()[..*known as usize].last();
            let is_earlier = last.is_some_and(|last| last.arrival > now);
            let end = if is_earlier { log.end_at(now) } else { log.end_after(*known, now) };
            let readable = if end == log.len() { end } else { end - end % together };
            readable.saturating_sub(*next)
        });
        lags.sum()
    }

    /// Looks at the lag, every [`SAMPLE`], and at when the suspects died last.
    pub(crate) fn sample(&mut self, now: Instant, deaths: &[(NodeId, Option<Instant>)]) {
        if !deaths.is_empty() {
            let of = |node| deaths.iter().find(|(one, _)| *one == node).and_then(|(_, at)| *at);
            self.restarts.look(of);
            self.detection.look(of);
        }
        if now >= self.next_arrival {
            self.look_at_arrivals(now);
        }
        let lag = self.lag.unwrap_or_else(|| {
            let behind = self.arrived.iter().cycle().zip(&self.position);
            behind.map(|(arrived, next)| arrived.saturating_sub(*next)).sum()
        });
        self.lag = Some(lag);
        self.max_lag = self.max_lag.max(lag);
        self.useful.sampled(now);
        if let Some(recorder) = &mut self.recorder {
            recorder.sampled(now, self.arrived.iter().sum(), lag);
        }
        if now < self.calm_until {
            *self.calm_lags.entry(lag).or_default() += 1;
        } else if self.calm_lag.is_none() {
            let mut below = (self.calm_lags.values().sum::<u64>() * 99).div_ceil(100).max(1);
            let reaches = |(_, times): &(&u64, &u64)| {
                below = below.saturating_sub(**times);
                below == 0
            };
            self.calm_lag = Some(self.calm_lags.iter().find(reaches).map_or(0, |(lag, _)| *lag));
        }
        let calm = self.calm_lag.unwrap_or(u64::MAX);
        self.restarts.sampled(now, &self.position, lag <= calm);
    }

    /// Counts what has arrived since the last look.
    fn look_at_arrivals(&mut self, now: Instant) {
        (self.next_arrival, self.lag) = (Instant::FAR, None);
        for (arrived, log) in self.arrived.iter_mut().zip(self.log.partitions.iter()) {
            *arrived = log.end_after(*arrived, now);
            let next = log.records().get(*arrived as usize).map(|record| record.arrival);
            self.next_arrival = self.next_arrival.min(next.unwrap_or(Instant::FAR));
        }
    }

    /// The offsets that the sources had reached, for a fault that strikes now.
    pub(crate) fn furthest(&self) -> &[u64] {
        &self.furthest
    }

    /// Whether a checkpoint was aborted for this reason since the last one completed.
    pub(crate) fn has_aborted(&self, reason: AbortReason) -> bool {
        self.aborted.contains_key(&reason)
    }

    /// Number of completed checkpoints.
    pub(crate) fn completed(&self) -> u64 {
        self.checkpoints.completed
    }

    pub(crate) fn checkpoint_facts(&self) -> CheckpointFacts {
        let duration = self.checkpoint_time.quantiles();
        CheckpointFacts { duration, ..self.checkpoints.clone() }
    }

    /// The place of a record's partition in lists by spout and partition.
    #[inline]
    fn place(&self, reader: TaskId, root: Root) -> usize {
        self.places[usize::from(reader.0)] + usize::from(root.partition().0)
    }

    fn sinks(&self) -> impl Iterator<Item = &Component> {
        self.topology.components().iter().filter(|of| matches!(of.kind, ComponentKind::Sink(_)))
    }

    fn first_arrival(&self) -> Instant {
        let first = self.log.partitions.iter().filter_map(|p| p.records().first());
        first.map(|record| record.arrival).min().unwrap_or(Instant::ZERO)
    }

    /// Sum of the offsets that sources have committed without a checkpoint.
    pub(crate) fn committed_offsets(&self) -> u64 {
        self.kept.iter().sum()
    }

    /// How far all components have come. It never becomes less. With acking, records are executed
    /// again without a restore: there it is the records that are read and acked for the first time.
    pub(crate) fn come(&self, acking: bool) -> u64 {
        match acking {
            true => self.furthest.iter().chain(&self.kept).sum(),
            false => self.useful.come().iter().sum(),
        }
    }

    pub(crate) fn component_facts(&self, load: &Load) -> Vec<ComponentFacts> {
        load.facts(self.first_arrival(), &self.useful)
    }

    /// What has kept checkpoints from completing of late: a decision that is not made, restarts,
    /// what aborts them without one, or the first thing that stands still.
    pub(crate) fn obstacle(
        &self,
        scenario: &Scenario,
        load: &Load,
        now: Instant,
    ) -> Option<Obstacle> {
        let still = |what, since| {
            (now.since(since) >= STANDS_STILL).then_some(Obstacle::Still { what, since })
        };
        let decision = self.leaders.proposed().and_then(|since| still(Still::Decision, since));
        if decision.is_some() {
            return decision;
        }
        let most = |(reason, times): (&Suspicion, &u64)| (*times, *reason);
        if let Some((times, reason)) = self.suspected.iter().map(most).max().filter(|m| m.0 > 2) {
            let timeout = scenario.cluster.deploy_timeout;
            return Some(Obstacle::Restarted { times, reason, timeout });
        }
        let by_itself = |(reason, _): &(&AbortReason, &u64)| **reason != AbortReason::Superseded;
        let aborted = self.aborted.iter().filter(by_itself);
        if let Some((times, reason)) = aborted.map(|(reason, times)| (*times, *reason)).max() {
            return Some(Obstacle::Aborted { times, reason, timeout: scenario.checkpoint.timeout });
        }
        let barriers = scenario.recovery.takes_checkpoints();
        let checkpoints = barriers.then(|| still(Still::Checkpoints, self.triggered)).flatten();
        checkpoints.or_else(|| still(Still::Tasks, load.worked_until()))
    }

    /// A component that needs more time for the input than there was: as long as the input
    /// arrives, or until now for a burst that is not done. A receiver that is too slow counts as
    /// its sink.
    pub(crate) fn too_slow(&self, now: Instant, finished: bool, service: Span) -> Option<Why> {
        let records = self.log.len();
        let arrives = self.input_ends.since(self.first_arrival());
        let time = match (arrives >= BURST, finished) {
            (true, _) => arrives,
            (false, true) => return None,
            (false, false) => now.since(self.first_arrival()),
        };
        let receiver = self.sinks().next().map(|sink| (sink.id, service * records));
        let task = self.useful.slowest((self.read, self.to_read), finished);
        let (component, needs) =
            receiver.into_iter().chain(task).max_by_key(|(_, needs)| *needs)?;
        let most = per_second(records, needs);
        (needs > time).then_some(Why::Overloaded {
            component,
            most,
            arrive: per_second(records, time),
        })
    }

    pub(crate) fn useful_work(&self, now: Instant) -> UsefulWork {
        self.useful.facts(now)
    }
    pub(crate) fn leader_facts(&self, protocols: &Protocols) -> LeaderFacts {
        self.leaders.facts(&protocols.leadership)
    }
    pub(crate) fn detection_facts(&self) -> DetectionFacts {
        self.detection.facts()
    }

    pub(crate) fn flow_facts(&self, kernel_events: u64, late: u64) -> FlowFacts {
        let new = self.furthest.iter().sum::<u64>() - self.inherited;
        // As many spouts may read a record.
        let records = new * self.log.len() / self.to_read.max(1);
        let rate = per_second(records.saturating_sub(1), self.last_new.since(self.first_arrival()));
        FlowFacts {
            read: self.read,
            records,
            // Of what was skipped nothing was read at all: that is for the checkers to tell.
            replayed: self.read.saturating_sub(new),
            hops: self.hops,
            records_per_second_milli: rate,
            latency: self.latency.quantiles(),
            calm_lag: self.calm_lag.unwrap_or(0),
            max_lag: self.max_lag,
            late,
            kernel_events,
        }
    }

    /// Visible outputs by sink component.
    pub(crate) fn published(&self) -> BTreeMap<String, u64> {
        let sinks = self.sinks();
        sinks.map(|c| (c.name.to_string(), self.published[usize::from(c.id.0)])).collect()
    }
}

/// The record of an executed tuple.
#[inline]
const fn root_of(observation: &Observation) -> Option<Root> {
    match *observation {
        Observation::Executed { root, .. } => Some(root),
        _ => None,
    }
}

/// A rate in thousandths per second.
fn per_second(count: u64, time: Span) -> u64 {
    let rate = u128::from(count) * 1_000_000_000_000 / u128::from(time.as_nanos().max(1));
    u64::try_from(rate).unwrap_or(u64::MAX)
}
