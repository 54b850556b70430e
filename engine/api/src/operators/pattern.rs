//! Pattern matching over the events of a key, implemented as an ordinary bolt with timers. Modeled
//! on Flink's CEP library.
//!
//! ```
//! use stormglass_api::test_driver::BoltHarness;
//! use stormglass_api::operators::pattern::{Pattern, Skip};
//! use stormglass_sim::time::Span;
//!
//! // Three small payments or more, then a large one, within a minute.
//! let probes = Pattern::begin("probe", |event| event.int("amount") < 5).times_or_more(3);
//! let fraud = probes
//!     .followed_by("theft", |event| event.int("amount") > 500)
//!     .within(Span::secs(60))
//!     .skip(Skip::PastLast)
//!     .detect(&["card"], "time", &["amount"]);
//! let mut task = BoltHarness::new(fraud, &["card", "time", "amount"], &["card"]);
//! for (time, amount) in [(1_000, 1), (2_000, 80), (3_000, 2), (4_000, 1), (9_000, 900)] {
//!     task.execute(0, &["1234".into(), time.into(), amount.into()]).unwrap();
//! }
//! task.watermark((0, 0), 9_000).unwrap();
//! let found = task.take_emitted();
//! assert_eq!(format!("{:?}", found[0].values), r#"["1234", 9000, [1, 2, 1], [900]]"#);
//! ```
//!
//! The bolt sorts the events of a key by time. For each match it emits the key, `match_time` and,
//! for each stage, the list of its events. `match_time` is the time of the last event or, for a
//! pattern that ends with an absence, the watermark that proved it. An event is represented by its
//! single field, or by a list of its fields. Partial matches that time out go to the stream
//! `timed-out` with the same fields, and late events go to the stream `late`.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::OnceCell;
use core::fmt;

use smol_str::SmolStr;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::Span;

use crate::component::ComponentError;
use crate::operators::window::wrong_value;
use crate::value::Value;

mod automaton;
mod bolt;
mod matcher;
#[cfg(test)]
mod tests;

use automaton::Automaton;
pub use bolt::PatternBolt;

/// Name of the stream of partial matches that timed out.
pub const TIMED_OUT: &str = "timed-out";

/// Contiguity between a stage and the preceding event of a match (Flink's `ConsumingStrategy`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Contiguity {
    /// Strict: no event in between.
    Next,
    /// Relaxed: events that do not match the stage are skipped.
    FollowedBy,
    /// Non-deterministic relaxed: any event may be skipped.
    FollowedByAny,
    /// The next event must not match the stage.
    NotNext,
    /// No later event may match the stage.
    NotFollowedBy,
}

/// Strategy for dropping other matches once one is found (Flink's `AfterMatchSkipStrategy`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Skip {
    /// Emits all matches.
    #[default]
    None,
    /// Drops matches that begin with the same event.
    ToNext,
    /// Drops matches that begin at or before the last event of the match.
    PastLast,
    /// Drops matches that begin before the first event of this stage.
    ToFirst(SmolStr),
    /// Drops matches that begin before the last event of this stage.
    ToLast(SmolStr),
}

/// A user-defined predicate on an event.
#[derive(Clone)]
pub struct Condition(Arc<dyn Fn(&Candidate<'_>) -> bool + Send + Sync>);

impl Condition {
    /// Evaluates the predicate.
    pub fn holds(&self, candidate: &Candidate<'_>) -> bool {
        (self.0)(candidate)
    }
}

impl fmt::Debug for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a condition")
    }
}

/// One stage of a [`Pattern`], with the options that the builder methods have set.
#[derive(Clone, Debug)]
pub struct PatternStage {
    /// Name of the stage, unique within the pattern; also the name of its output field.
    pub name: SmolStr,
    /// Contiguity with the previous stage.
    pub contiguity: Contiguity,
    /// Condition that the stage's events must satisfy.
    pub condition: Condition,
    /// Minimum and optional maximum number of events. `None` for a stage that takes a single event.
    pub times: Option<(usize, Option<usize>)>,
    /// Whether a match may skip the stage.
    pub optional: bool,
    /// Whether a repeated stage takes as many events as possible.
    pub greedy: bool,
    /// Contiguity between the events of a repeated stage.
    pub inner_contiguity: Contiguity,
    /// Stop condition of an unbounded repetition.
    pub until: Option<Condition>,
    /// Time limit for the whole match in milliseconds, see [`Pattern::within`].
    pub within: Option<i64>,
    /// Time limit since the previous event in milliseconds, see [`Pattern::within_step`].
    pub within_step: Option<i64>,
}

/// The events of a partial match, as conditions read them.
pub trait TakenEvents: fmt::Debug {
    /// Returns the fields of each event that the stage with this index has taken, in order.
    fn rows(&self, stage: usize) -> Vec<&[Value]>;
}

/// The argument of a condition: the event to test, and the partial match that it may extend.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    plan: &'a CompiledPattern,
    time: i64,
    row: &'a [Value],
    taken: &'a dyn TakenEvents,
    /// First error raised by a condition; the bolt returns it.
    error: &'a OnceCell<ComponentError>,
}

impl<'a> Candidate<'a> {
    #[doc(hidden)]
    pub fn new(
        plan: &'a CompiledPattern,
        time: i64,
        row: &'a [Value],
        taken: &'a dyn TakenEvents,
        error: &'a OnceCell<ComponentError>,
    ) -> Self {
        Candidate { plan, time, row, taken, error }
    }
    /// Returns a field of the event. The bolt fails unless the field was passed to
    /// [`Pattern::detect`].
    pub fn get(&self, field: &str) -> &Value {
        self.value(self.row, field)
    }
    /// An integer field of the event; 0 if it is null. The bolt fails on other values.
    pub fn int(&self, field: &str) -> i64 {
        let rule = "a condition of the pattern reads it with `int` (see also `float` and `get`)";
        self.number(field, rule, Value::as_int)
    }
    /// An integer or float field of the event; 0 if it is null. The bolt fails on other values.
    pub fn float(&self, field: &str) -> f64 {
        let read = |value: &Value| value.as_float().or(value.as_int().map(|number| number as f64));
        self.number(field, "a condition of the pattern reads it with `float`", read)
    }
    /// Returns the event's time in milliseconds since 1970.
    pub fn time(&self) -> i64 {
        self.time
    }
    /// A field of the events that a stage of the partial match has taken, in order. The bolt fails
    /// if the pattern has no such stage.
    pub fn taken(&self, stage: &str, field: &str) -> impl Iterator<Item = &Value> {
        let stages = || self.plan.stages.iter().map(|stage| stage.name.as_str());
        let index = stages().position(|name| name == stage);
        if index.is_none() {
            let help = suggest(stage, stages(), "stages");
            self.fail(format!("a condition of the pattern reads stage `{stage}`: {help}"));
        }
        let rows = index.map(|index| self.taken.rows(index)).unwrap_or_default();
        rows.into_iter().map(move |row| self.value(row, field))
    }

    /// Returns a field of a stored event. For an unknown field, fails the bolt and returns null.
    fn value<'v>(&self, row: &'v [Value], field: &str) -> &'v Value {
        let index = self.plan.fields.iter().position(|name| name == field);
        index.and_then(|index| row.get(index)).unwrap_or_else(|| {
            self.fail(format!(
                "a condition of the pattern reads field `{field}`, but events have only the fields \
                 that `detect` names ({}): add it there",
                self.plan.fields.join(", ")
            ));
            &Value::Null
        })
    }

    /// Converts a field with `read`. Returns zero if that is impossible, and fails the bolt with
    /// `rule` unless the value is null.
    fn number<T: Default>(&self, field: &str, rule: &str, read: impl Fn(&Value) -> Option<T>) -> T {
        let value = self.get(field);
        read(value).unwrap_or_else(|| {
            if *value != Value::Null {
                self.fail(wrong_value(field, value, rule).0);
            }
            T::default()
        })
    }

    /// Fails the bolt with this error, whatever the condition returns.
    pub fn fail(&self, message: String) {
        self.error.get_or_init(|| ComponentError(message));
    }
}

/// A pattern together with its automaton, as [`Pattern::detect`] builds it.
#[derive(Clone, Debug)]
pub struct CompiledPattern {
    /// The stages, in order.
    pub stages: Vec<PatternStage>,
    /// The after-match skip strategy.
    pub skip: Skip,
    automaton: Automaton,
    /// Fields that are stored for each event.
    pub fields: Vec<SmolStr>,
    /// Whether events with the same time are ordered by their values.
    pub sorted: bool,
}

/// A sequence of stages that the events of a key must match in order.
#[derive(Clone, Debug)]
pub struct Pattern {
    stages: Vec<PatternStage>,
    skip: Skip,
    sorted: bool,
}

impl Pattern {
    /// A pattern that begins with an event for which `condition` holds.
    pub fn begin(
        name: &str,
        condition: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        let empty = Pattern { stages: Vec::new(), skip: Skip::None, sorted: false };
        empty.push_stage(name, Contiguity::Next, condition)
    }
    /// Appends a stage that the very next event of the key must match (strict contiguity).
    #[must_use]
    pub fn next(
        self,
        name: &str,
        condition: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.push_stage(name, Contiguity::Next, condition)
    }
    /// Appends a stage that takes the first later event that matches (relaxed contiguity).
    #[must_use]
    pub fn followed_by(
        self,
        name: &str,
        condition: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.push_stage(name, Contiguity::FollowedBy, condition)
    }
    /// Appends a stage that takes any later event that matches; each one yields a separate match.
    #[must_use]
    pub fn followed_by_any(
        self,
        name: &str,
        condition: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.push_stage(name, Contiguity::FollowedByAny, condition)
    }
    /// Appends a stage that the very next event of the key must not match.
    #[must_use]
    pub fn not_next(
        self,
        name: &str,
        condition: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.push_stage(name, Contiguity::NotNext, condition)
    }
    /// Forbids a matching event before the next stage or, at the end of a pattern, before the time
    /// limit expires.
    #[must_use]
    pub fn not_followed_by(
        self,
        name: &str,
        condition: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.push_stage(name, Contiguity::NotFollowedBy, condition)
    }

    fn push_stage(
        mut self,
        name: &str,
        contiguity: Contiguity,
        predicate: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.stages.push(PatternStage {
            name: SmolStr::new(name),
            contiguity,
            condition: Condition(Arc::new(predicate)),
            times: None,
            optional: false,
            greedy: false,
            inner_contiguity: Contiguity::FollowedBy,
            until: None,
            within: None,
            within_step: None,
        });
        self
    }

    fn modify_last(mut self, change: impl FnOnce(&mut PatternStage)) -> Pattern {
        if let Some(stage) = self.stages.last_mut() {
            change(stage);
        }
        self
    }
    /// Makes the last stage optional.
    #[must_use]
    pub fn optional(self) -> Pattern {
        self.modify_last(|stage| stage.optional = true)
    }
    /// The last stage takes one event or more.
    #[must_use]
    pub fn one_or_more(self) -> Pattern {
        self.times_or_more(1)
    }
    /// The last stage takes exactly `number` events.
    #[must_use]
    pub fn times(self, number: usize) -> Pattern {
        self.modify_last(|stage| stage.times = Some((number, Some(number))))
    }
    /// The last stage takes from `least` to `most` events; with 0 it is optional.
    #[must_use]
    pub fn times_between(self, least: usize, most: usize) -> Pattern {
        self.modify_last(|stage| {
            stage.optional |= least == 0;
            stage.times = Some((least.max(1), Some(most)));
        })
    }
    /// The last stage takes `least` events or more.
    #[must_use]
    pub fn times_or_more(self, least: usize) -> Pattern {
        self.modify_last(|stage| stage.times = Some((least, None)))
    }
    /// Makes the last stage take as many events as possible before the next stage begins.
    #[must_use]
    pub fn greedy(self) -> Pattern {
        self.modify_last(|stage| stage.greedy = true)
    }
    /// Requires strict contiguity between the events of the last stage.
    #[must_use]
    pub fn consecutive(self) -> Pattern {
        self.modify_last(|stage| stage.inner_contiguity = Contiguity::Next)
    }
    /// Lets the last stage skip matching events, so that every combination is a match.
    #[must_use]
    pub fn allow_combinations(self) -> Pattern {
        self.modify_last(|stage| stage.inner_contiguity = Contiguity::FollowedByAny)
    }
    /// Sets a stop condition for the last stage, which must take an unbounded number of events.
    #[must_use]
    pub fn until(
        self,
        condition: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.modify_last(|stage| stage.until = Some(Condition(Arc::new(condition))))
    }
    /// Requires less than `time` between the first and the last event of a match. The limit applies
    /// to the whole pattern, at whichever stage it is set; the shortest limit wins.
    #[must_use]
    pub fn within(self, time: Span) -> Pattern {
        self.modify_last(|stage| stage.within = Some(time.as_millis()))
    }
    /// Requires less than `time` between the previous event and the event of the last stage.
    /// Ignored for a repeated stage.
    #[must_use]
    pub fn within_step(self, time: Span) -> Pattern {
        self.modify_last(|stage| stage.within_step = Some(time.as_millis()))
    }
    /// Sets the after-match skip strategy.
    #[must_use]
    pub fn skip(self, skip: Skip) -> Pattern {
        Pattern { skip, ..self }
    }
    /// Orders events with the same time by their values instead of their arrival, so that matches
    /// depend on the events alone.
    #[must_use]
    pub fn sorted(self) -> Pattern {
        Pattern { sorted: true, ..self }
    }

    /// Returns a bolt that detects the pattern. `keys` are the fields by which the input is
    /// grouped, `time` is the event-time field, and `fields` are stored for each event.
    pub fn detect(self, keys: &[&str], time: &str, fields: &[&str]) -> PatternBolt {
        let error = self.validation_error();
        let Pattern { stages, skip, sorted } = self;
        // An invalid pattern gets a placeholder automaton. The bolt reports the error when the
        // topology is built.
        let automaton = Automaton::new(if error.is_none() { &stages } else { &stages[..1] });
        let fields = fields.iter().map(SmolStr::new).collect();
        let plan = CompiledPattern { stages, skip, automaton, fields, sorted };
        PatternBolt::new(Arc::new(plan), error, keys, time)
    }

    /// Returns the reason why the pattern is invalid, if it is.
    fn validation_error(&self) -> Option<String> {
        let is_negation = |stage: &PatternStage| {
            matches!(stage.contiguity, Contiguity::NotNext | Contiguity::NotFollowedBy)
        };
        let has_time_limit = self.stages.iter().any(|stage| stage.within.is_some());
        let mut previous: Option<&PatternStage> = None;
        for (index, stage) in self.stages.iter().enumerate() {
            let (name, is_unbounded) = (&stage.name, matches!(stage.times, Some((_, None))));
            let stage_error =
                |problem: &str| Some(format!("stage `{name}` of its pattern {problem}"));
            if self.stages[..index].iter().any(|other| other.name == *name) {
                return stage_error("is defined twice: stage names must be unique");
            }
            if is_negation(stage) && (stage.times.is_some() || stage.optional) {
                return stage_error("is a negation, so it cannot be optional or repeated");
            }
            if is_negation(stage) && previous.is_some_and(|before| before.optional) {
                return stage_error("forbids an event after an optional stage: use two patterns");
            }
            if stage.optional && previous.is_some_and(|before| before.greedy) {
                return stage_error(
                    "is optional after a greedy stage: remove `.optional()` or `.greedy()`",
                );
            }
            if let Some((min, max)) = stage.times
                && (min == 0 || max.is_some_and(|most| most < min))
            {
                return stage_error(
                    "matches no event: its minimum count must be between 1 and its maximum",
                );
            }
            let needs_repetition = stage.greedy || stage.inner_contiguity != Contiguity::FollowedBy;
            if stage.until.is_some() && !is_unbounded || needs_repetition && stage.times.is_none() {
                return stage_error("has an option that needs repetition: use `.one_or_more()`");
            }
            previous = Some(stage);
        }
        let last = previous.filter(|stage| stage.contiguity == Contiguity::NotFollowedBy);
        if let Some(last) = last.filter(|last| !has_time_limit && last.within_step.is_none()) {
            return Some(format!(
                "its pattern ends with the absence of `{}`, which needs a time limit: add \
                 `.within(..)`",
                last.name
            ));
        }
        let (Skip::ToFirst(to) | Skip::ToLast(to)) = &self.skip else { return None };
        let names: Vec<&str> = self.stages.iter().map(|stage| stage.name.as_str()).collect();
        (!names.contains(&to.as_str())).then(|| {
            format!("its pattern skips to stage `{to}`; the stages are {}", names.join(", "))
        })
    }
}
