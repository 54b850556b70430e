//! The specification of pattern matching (CEP): event order, time limits and skip strategies.
//!
//! Matches that begin with the same event have no defined order, yet the first of them can make a
//! skip strategy drop the others. The specification therefore tracks every order that explains the
//! output so far. Each such *alternative* is a `Progress`.

use std::sync::Arc;

use stormglass_api::operators::pattern::{
    CompiledPattern, Contiguity, PatternBolt, PatternStage, Skip, TIMED_OUT, TakenEvents,
};
use stormglass_api::operators::window::LATE;
use stormglass_api::time::TimeDomain;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

use self::stages::{Event, Offer, PartialMatch, Taken};
use super::model::{BoltModel, BuiltIn, ExpectedStep, Incoming, Row, field, integer, list, packed};
use crate::edge_cases;
use crate::specification::{Rule, Step};

mod stages;

#[derive(Clone, PartialEq, Debug, Default)]
pub struct PatternInputs {
    /// The events that time has not reached, in the order of matching.
    waiting: Vec<WaitingEvent>,
    /// Empty if no match is open. Several if different matches have had the same values.
    alternatives: Vec<Progress>,
}

#[derive(Clone, PartialEq, PartialOrd, Debug)]
struct WaitingEvent {
    time: i64,
    row: Row,
}

/// The state of matching under one possible order of the matches so far.
#[derive(Clone, PartialEq, Debug, Default)]
struct Progress {
    event_count: u64,
    /// The partial matches, ordered by their first event.
    partial: Vec<PartialMatch>,
    /// The matches that wait for an earlier partial match, which could drop them.
    complete: Vec<CompleteMatch>,
    /// The matches of the current step, without the key.
    emitted: Vec<Row>,
    timed_out: Vec<Row>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct CompleteMatch {
    first_event: u64,
    stages: Row,
    /// Matches that begin before this event are dropped.
    skips_to: Option<u64>,
}

impl CompleteMatch {
    fn new(pattern: &CompiledPattern, matched: &PartialMatch) -> Self {
        let number = |taken: &Taken| taken.event.number;
        let name = |taken: &Taken| &pattern.stages[taken.stage].name;
        let mut events = matched.taken.iter();
        let skips_to = match &pattern.skip {
            Skip::None => None,
            Skip::ToNext => events.next().map(|first| number(first) + 1),
            Skip::PastLast => events.next_back().map(|last| number(last) + 1),
            Skip::ToFirst(stage) => events.filter(|taken| name(taken) == stage).map(number).min(),
            Skip::ToLast(stage) => events.filter(|taken| name(taken) == stage).map(number).max(),
        };
        CompleteMatch {
            first_event: first_event(matched).number,
            stages: stage_lists(pattern, matched),
            skips_to,
        }
    }
}

fn first_event(partial: &PartialMatch) -> &Event {
    &partial.taken[0].event
}

/// Returns the list of events of each stage that takes events.
fn stage_lists(pattern: &CompiledPattern, matched: &PartialMatch) -> Row {
    let positive = (0..pattern.stages.len()).filter(|stage| {
        !matches!(
            pattern.stages[*stage].contiguity,
            Contiguity::NotNext | Contiguity::NotFollowedBy
        )
    });
    positive.map(|stage| list(matched.rows(stage).into_iter().map(packed))).collect()
}

fn time_limit(pattern: &CompiledPattern) -> Option<i64> {
    pattern.stages.iter().filter_map(|stage| stage.within).min()
}

/// Returns the time at which a partial match has timed out. Arithmetic wraps as in Java.
fn timeout(pattern: &CompiledPattern, partial: &PartialMatch, now: i64) -> Option<i64> {
    let passed = |since: &Event, limit: Option<i64>| {
        let limit = limit.filter(|limit| now.wrapping_sub(since.time) >= *limit)?;
        Some(since.time.wrapping_add(limit))
    };
    passed(&partial.taken.last()?.event, partial.step_limit(&pattern.stages))
        .or(passed(first_event(partial), time_limit(pattern)))
}

impl Progress {
    fn on_event(&mut self, pattern: &CompiledPattern, event: &WaitingEvent) {
        self.event_count += 1;
        let event =
            &Arc::new(Event { number: self.event_count, time: event.time, row: event.row.clone() });
        self.partial.push(PartialMatch::default());
        for partial in &std::mem::take(&mut self.partial) {
            let found = Offer { pattern, partial, event }.continuations();
            self.partial.extend(found.partial);
            self.complete
                .extend(found.complete.iter().map(|found| CompleteMatch::new(pattern, found)));
        }
    }

    fn on_time(&mut self, pattern: &CompiledPattern, now: i64) {
        self.partial.retain(|partial| {
            let Some(time) = timeout(pattern, partial, now) else { return true };
            match partial.awaits_absence(&pattern.stages) {
                true => self.complete.push(CompleteMatch::new(pattern, partial)),
                false => {
                    self.timed_out.push([vec![time.into()], stage_lists(pattern, partial)].concat())
                }
            }
            false
        });
    }

    /// Returns the indexes of the matches that can be emitted next and equal `actual`, the row that
    /// the bolt emitted, one for each distinct skip. If none equals it, returns the first match,
    /// which then shows as a mismatch. `complete` must be sorted.
    fn choices(&self, skip: &Skip, actual: Option<&[Value]>) -> Vec<usize> {
        let Some(earliest) = self.complete.first().map(|found| found.first_event) else {
            return Vec::new();
        };
        let is_earlier = |partial| first_event(partial).number < earliest;
        if *skip != Skip::None && self.partial.first().is_some_and(is_earlier) {
            return Vec::new();
        }
        let wanted = (earliest, actual.and_then(|row| row.get(1..)).unwrap_or_default());
        let order = |found: &CompleteMatch| (found.first_event, &found.stages[..]).cmp(&wanted);
        let start = self.complete.partition_point(|found| order(found).is_lt());
        let end = self.complete.partition_point(|found| order(found).is_le());
        let mut alike = Vec::from_iter(start..end);
        alike.dedup_by_key(|index| self.complete[*index].skips_to);
        if alike.is_empty() { vec![0] } else { alike }
    }

    /// Emits the complete match at `index`, and drops the matches that its skip strategy excludes.
    fn with_emitted(mut self, index: usize, now: i64) -> Progress {
        let CompleteMatch { stages, skips_to, .. } = self.complete.remove(index);
        self.emitted.push([vec![now.into()], stages].concat());
        if let Some(event) = skips_to {
            self.partial.retain(|partial| first_event(partial).number >= event);
            self.complete.retain(|found| found.first_event >= event);
        }
        self
    }
}

/// The search for the alternatives that explain one step.
struct Search<'a> {
    pattern: &'a CompiledPattern,
    /// The matches that the bolt has emitted, without the key.
    actual: Vec<&'a [Value]>,
    alternatives: Vec<Progress>,
}

impl Search<'_> {
    fn on_event(&mut self, event: &WaitingEvent) {
        self.alternatives.iter_mut().for_each(|progress| progress.on_event(self.pattern, event));
        self.emit_complete(event.time);
    }

    fn on_time(&mut self, now: i64) {
        self.alternatives.iter_mut().for_each(|progress| progress.on_time(self.pattern, now));
        self.emit_complete(now);
    }

    /// Emits all matches that are ready. An alternative forks where several matches could come
    /// next, and those that contradict the real output are dropped.
    fn emit_complete(&mut self, now: i64) {
        let mut unfinished = std::mem::take(&mut self.alternatives);
        unfinished.iter_mut().for_each(|progress| progress.complete.sort());
        while let Some(progress) = unfinished.pop() {
            let actual = self.actual.get(progress.emitted.len()).copied();
            if let [first, others @ ..] = &progress.choices(&self.pattern.skip, actual)[..] {
                unfinished
                    .extend(others.iter().map(|other| progress.clone().with_emitted(*other, now)));
                unfinished.push(progress.with_emitted(*first, now));
            } else if !self.alternatives.contains(&progress) {
                self.alternatives.push(progress);
            }
        }
        if self.alternatives.len() > 1 {
            prefer(&mut self.alternatives, |progress| {
                self.actual
                    .get(..progress.emitted.len())
                    .is_some_and(|start| progress.emitted == start)
            });
        }
    }

    /// Emits the rows of the best alternative, and returns the ones that remain.
    fn finish(self, out: &mut ExpectedStep<'_>) -> Vec<Progress> {
        let Search { actual, mut alternatives, .. } = self;
        let mut timed_out = actual_rows(&out.step, TIMED_OUT);
        timed_out.sort();
        alternatives.iter_mut().for_each(|progress| progress.timed_out.sort());
        prefer(&mut alternatives, |progress| {
            progress.emitted == actual && progress.timed_out == timed_out
        });
        alternatives[0].emitted.drain(..).for_each(|row| out.emit_keyed(DEFAULT_STREAM, row));
        alternatives[0].timed_out.drain(..).for_each(|row| out.emit_keyed(TIMED_OUT, row));
        for progress in &mut alternatives {
            progress.emitted.clear();
            progress.timed_out.clear();
        }
        let is_open = alternatives.iter().any(|progress| !progress.partial.is_empty());
        if is_open { alternatives } else { Vec::new() }
    }
}

/// Keeps the alternatives that fit. If none does, keeps one for the report.
fn prefer(alternatives: &mut Vec<Progress>, fits: impl Fn(&Progress) -> bool) {
    match alternatives.iter().any(&fits) {
        true => alternatives.retain(fits),
        false => alternatives.truncate(1),
    }
}

/// Returns the tuples of a stream without their key.
fn actual_rows<'a>(step: &Step<'a>, stream: &str) -> Vec<&'a [Value]> {
    let tuples = step.effects.emitted().filter(|(name, _)| *name == stream);
    tuples.filter_map(|(_, row)| row.get(step.key.len()..)).collect()
}

impl BuiltIn for PatternBolt {
    edge_cases! {
        "API pattern", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "time behind the watermark" => new.time() < new.step.watermark;
        "time at the watermark" => new.time() == new.step.watermark;
        "equal times" => new.follows_event_by(0);
        "time out of order" => new.kept.waiting.last().is_some_and(|last| new.time() < last.time);
        "exactly the time limit after an event" =>
            time_limit(&new.bolt.plan).is_some_and(|limit| new.follows_event_by(limit));
        "1 ms within the time limit" =>
            time_limit(&new.bolt.plan).is_some_and(|limit| new.follows_event_by(limit - 1));
    }
}

impl Incoming<'_, PatternBolt> {
    fn time(&self) -> i64 {
        match self.bolt.domain {
            TimeDomain::Event => integer(self.tuple, &self.bolt.time),
            TimeDomain::Processing => self.step.clock / 1_000_000,
        }
    }

    /// Whether an event that waits or has begun a match is this much earlier.
    fn follows_event_by(&self, millis: i64) -> bool {
        let time = self.time().saturating_sub(millis);
        let mut begun = self.kept.alternatives.iter().flat_map(|progress| &progress.partial);
        self.kept.waiting.iter().any(|event| event.time == time)
            || begun.any(|partial| first_event(partial).time == time)
    }
}

impl BoltModel for PatternBolt {
    type Inputs = PatternInputs;
    const UNORDERED_STREAM: Option<&str> = Some(TIMED_OUT);

    fn on_tuple(&self, inputs: &mut PatternInputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        let time = match self.domain {
            TimeDomain::Event => integer(tuple, &self.time),
            TimeDomain::Processing => out.clock_millis(),
        };
        let names = self.plan.fields.iter();
        let row =
            names.map(|name| if *name == self.time { time.into() } else { field(tuple, name) });
        if self.domain == TimeDomain::Event && time <= out.step.watermark {
            out.apply(Rule::LateRow, 0);
            return out.emit_keyed(LATE, [time.into()].into_iter().chain(row));
        }
        let event = WaitingEvent { time, row: row.collect() };
        let place = match self.plan.sorted {
            true => inputs.waiting.partition_point(|other| *other <= event),
            false => inputs.waiting.partition_point(|other| other.time <= time),
        };
        inputs.waiting.insert(place, event);
    }

    fn on_time(&self, inputs: &mut PatternInputs, now: i64, out: &mut ExpectedStep<'_>) {
        let mut alternatives = std::mem::take(&mut inputs.alternatives);
        if alternatives.is_empty() {
            alternatives.push(Progress::default());
        }
        let actual = actual_rows(&out.step, DEFAULT_STREAM);
        let mut search = Search { pattern: &self.plan, actual, alternatives };
        let reached = Vec::from_iter(inputs.waiting.extract_if(.., |event| event.time <= now));
        for events in reached.chunk_by(|a, b| a.time == b.time) {
            search.on_time(events[0].time);
            events.iter().for_each(|event| search.on_event(event));
        }
        search.on_time(now);
        inputs.alternatives = search.finish(out);
    }

    /// As in Flink, neither `within_step` nor a match that begins at time 0 or earlier has a timer.
    fn due(&self, inputs: &PatternInputs) -> Option<i64> {
        let partial = inputs.alternatives.iter().flat_map(|progress| &progress.partial);
        let start = partial.map(|partial| first_event(partial).time).filter(|time| *time > 0).min();
        let timeout = start.and_then(|start| start.checked_add(time_limit(&self.plan)?));
        timeout.into_iter().chain(inputs.waiting.first().map(|event| event.time)).min()
    }

    fn domain(&self) -> TimeDomain {
        self.domain
    }

    /// An upgrade keeps the partial matches only if nothing but the conditions has changed.
    fn continues(&self, old: &Self) -> bool {
        let (new_plan, old_plan) = (&self.plan, &old.plan);
        (self.domain, &self.keys, &self.time) == (old.domain, &old.keys, &old.time)
            && (&new_plan.skip, &new_plan.fields, new_plan.sorted)
                == (&old_plan.skip, &old_plan.fields, old_plan.sorted)
            && new_plan.stages.len() == old_plan.stages.len()
            && new_plan
                .stages
                .iter()
                .zip(&old_plan.stages)
                .all(|(new_plan, old_plan)| has_same_shape(new_plan, old_plan))
    }
}

fn has_same_shape(a: &PatternStage, b: &PatternStage) -> bool {
    (&a.name, a.contiguity, a.inner_contiguity) == (&b.name, b.contiguity, b.inner_contiguity)
        && (a.times, a.optional, a.greedy) == (b.times, b.optional, b.greedy)
        && (a.within, a.within_step) == (b.within, b.within_step)
        && a.until.is_some() == b.until.is_some()
}
