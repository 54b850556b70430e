//! Patterns over the events of a key: an ordinary bolt on top of timers. Rules after Flink's CEP
//! library.
//!
//! ```
//! use stormglass_engine::api::harness::BoltHarness;
//! use stormglass_engine::operators::pattern::{Pattern, Skip};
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
//! The bolt sorts the events of a key by time. It emits for each match the key, `match_time` (the
//! time of the last event; after an absence, the watermark that proved it) and for each stage the
//! list of its events. An event is its fields, as a list if there are several. Partial matches that
//! run out of time go to the stream `timed-out` with the same fields, and events that come too late
//! to the stream `late`.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::OnceCell;
use core::fmt;

use smol_str::SmolStr;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::Span;

use crate::api::component::ComponentError;
use crate::api::value::Value;
use crate::operators::window::wrong_value;

mod automaton;
mod bolt;
mod matcher;
#[cfg(test)]
mod tests;

use automaton::Automaton;
pub use bolt::PatternBolt;
use matcher::Held;

/// Name of the stream of partial matches that ran out of time.
pub const TIMED_OUT: &str = "timed-out";

/// Which events may lie between two of a match.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Contiguity {
    /// None.
    Next,
    /// Those that do not fit the second one.
    FollowedBy,
    /// Any.
    FollowedByAny,
    /// The second one must not come at once.
    NotNext,
    /// The second one must not come.
    NotFollowedBy,
}

/// What becomes of other matches once one is found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Skip {
    /// All matches are found.
    #[default]
    None,
    /// Those that begin with the same event are dropped.
    ToNext,
    /// Those that begin before its end are dropped.
    PastLast,
    /// Those that begin before the first event of this stage are dropped.
    ToFirst(SmolStr),
    /// Those that begin before the last event of this stage are dropped.
    ToLast(SmolStr),
}

/// A condition on an event.
#[derive(Clone)]
struct Test(Arc<dyn Fn(&Candidate<'_>) -> bool + Send + Sync>);

impl fmt::Debug for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a condition")
    }
}

#[derive(Clone, Debug)]
struct Stage {
    name: SmolStr,
    contiguity: Contiguity,
    test: Test,
    /// How often it takes an event, at least and at most. None if it takes one.
    times: Option<(usize, Option<usize>)>,
    optional: bool,
    greedy: bool,
    /// Between the events of the stage.
    inner: Contiguity,
    until: Option<Test>,
    within: Option<i64>,
    within_step: Option<i64>,
}

/// An event, and the partial match that may take it.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    plan: &'a Plan,
    time: i64,
    row: &'a [Value],
    path: &'a [(usize, i64)],
    held: &'a [Held],
    /// The first mistake of a condition. It becomes the error of the bolt.
    mistake: &'a OnceCell<ComponentError>,
}

impl Candidate<'_> {
    /// A field of the event. The bolt fails if [`Pattern::detect`] does not name it.
    pub fn get(&self, field: &str) -> &Value {
        self.value(self.row, field)
    }
    /// An integer field of the event; 0 if it is null. The bolt fails on other values.
    pub fn int(&self, field: &str) -> i64 {
        let rule = "a condition of the pattern reads it with `int` (there are `float` and `get`)";
        self.number(field, rule, Value::as_int)
    }
    /// A field of the event with an integer or a float; 0 if it is null. The bolt fails on other
    /// values.
    pub fn float(&self, field: &str) -> f64 {
        let read = |value: &Value| value.as_float().or(value.as_int().map(|number| number as f64));
        self.number(field, "a condition of the pattern reads it with `float`", read)
    }
    /// The event's time.
    pub fn time(&self) -> i64 {
        self.time
    }
    /// A field of the events that a stage of the partial match has taken, in order. The bolt fails
    /// if the pattern has no such stage.
    pub fn taken(&self, stage: &str, field: &str) -> impl Iterator<Item = &Value> {
        let stages = || self.plan.stages.iter().map(|of| of.name.as_str());
        if stages().all(|name| name != stage) {
            let help = suggest(stage, stages(), "stages");
            self.fail(format!("a condition of the pattern reads stage `{stage}`: {help}"));
        }
        let events = self.path.iter().filter(move |(at, _)| self.plan.stages[*at].name == stage);
        let held = events.filter_map(|(_, event)| self.held.iter().find(|of| of.number == *event));
        held.map(move |of| self.value(matcher::list(&of.row), field))
    }

    fn value<'v>(&self, row: &'v [Value], field: &str) -> &'v Value {
        let at = self.plan.fields.iter().position(|name| name == field);
        at.and_then(|at| row.get(at)).unwrap_or_else(|| {
            self.fail(format!(
                "a condition of the pattern reads field `{field}`, but events have only the fields \
                 that `detect` names ({}): add it there",
                self.plan.fields.join(", ")
            ));
            &Value::Null
        })
    }

    fn number<T: Default>(&self, field: &str, rule: &str, read: impl Fn(&Value) -> Option<T>) -> T {
        let value = self.get(field);
        read(value).unwrap_or_else(|| {
            if *value != Value::Null {
                self.fail(wrong_value(field, value, rule).0);
            }
            T::default()
        })
    }

    fn fail(&self, message: String) {
        self.mistake.get_or_init(|| ComponentError(message));
    }
}

/// A pattern that a bolt looks for.
#[derive(Clone, Debug)]
struct Plan {
    stages: Vec<Stage>,
    skip: Skip,
    automaton: Automaton,
    /// What is kept of an event.
    fields: Vec<SmolStr>,
    /// Events of one time come in the order of their values.
    sorted: bool,
}

/// Stages that the events of a key go through, one after the other.
#[derive(Clone, Debug)]
pub struct Pattern {
    stages: Vec<Stage>,
    skip: Skip,
    sorted: bool,
}

impl Pattern {
    /// A pattern that begins with an event for which `test` holds.
    pub fn begin(
        name: &str,
        test: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        let nothing = Pattern { stages: Vec::new(), skip: Skip::None, sorted: false };
        nothing.stage(name, Contiguity::Next, test)
    }
    /// The next event of the key is such a one.
    #[must_use]
    pub fn next(
        self,
        name: &str,
        test: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.stage(name, Contiguity::Next, test)
    }
    /// Such an event comes later; the first one counts.
    #[must_use]
    pub fn followed_by(
        self,
        name: &str,
        test: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.stage(name, Contiguity::FollowedBy, test)
    }
    /// Such an event comes later; each one makes a match.
    #[must_use]
    pub fn followed_by_any(
        self,
        name: &str,
        test: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.stage(name, Contiguity::FollowedByAny, test)
    }
    /// The next event of the key is not such a one.
    #[must_use]
    pub fn not_next(
        self,
        name: &str,
        test: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.stage(name, Contiguity::NotNext, test)
    }
    /// No such event comes before the next stage; at the end of a pattern, before its time is over.
    #[must_use]
    pub fn not_followed_by(
        self,
        name: &str,
        test: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.stage(name, Contiguity::NotFollowedBy, test)
    }

    fn stage(
        mut self,
        name: &str,
        contiguity: Contiguity,
        test: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static,
    ) -> Pattern {
        self.stages.push(Stage {
            name: SmolStr::new(name),
            contiguity,
            test: Test(Arc::new(test)),
            times: None,
            optional: false,
            greedy: false,
            inner: Contiguity::FollowedBy,
            until: None,
            within: None,
            within_step: None,
        });
        self
    }

    fn last(mut self, change: impl FnOnce(&mut Stage)) -> Pattern {
        if let Some(stage) = self.stages.last_mut() {
            change(stage);
        }
        self
    }
    /// The last stage may be left out.
    #[must_use]
    pub fn optional(self) -> Pattern {
        self.last(|stage| stage.optional = true)
    }
    /// The last stage takes one event or more.
    #[must_use]
    pub fn one_or_more(self) -> Pattern {
        self.times_or_more(1)
    }
    /// The last stage takes this number of events.
    #[must_use]
    pub fn times(self, number: usize) -> Pattern {
        self.last(|stage| stage.times = Some((number, Some(number))))
    }
    /// The last stage takes from `least` to `most` events; with 0 it is optional.
    #[must_use]
    pub fn times_between(self, least: usize, most: usize) -> Pattern {
        self.last(|stage| {
            stage.optional |= least == 0;
            stage.times = Some((least.max(1), Some(most)));
        })
    }
    /// The last stage takes this number of events or more.
    #[must_use]
    pub fn times_or_more(self, least: usize) -> Pattern {
        self.last(|stage| stage.times = Some((least, None)))
    }
    /// The last stage takes every event that it can before the next one begins.
    #[must_use]
    pub fn greedy(self) -> Pattern {
        self.last(|stage| stage.greedy = true)
    }
    /// The events of the last stage come one right after the other.
    #[must_use]
    pub fn consecutive(self) -> Pattern {
        self.last(|stage| stage.inner = Contiguity::Next)
    }
    /// The last stage may leave out events that it could take.
    #[must_use]
    pub fn allow_combinations(self) -> Pattern {
        self.last(|stage| stage.inner = Contiguity::FollowedByAny)
    }
    /// The last stage, which takes any number of events, ends with an event for which `test` holds.
    #[must_use]
    pub fn until(self, test: impl Fn(&Candidate<'_>) -> bool + Send + Sync + 'static) -> Pattern {
        self.last(|stage| stage.until = Some(Test(Arc::new(test))))
    }
    /// From the first event of a match to the last it takes less than this time. At any stage, it
    /// is a limit for the whole pattern; the shortest one counts.
    #[must_use]
    pub fn within(self, time: Span) -> Pattern {
        self.last(|stage| stage.within = Some(time.as_millis()))
    }
    /// From the event before the last stage to that of the stage it takes less than this time. No
    /// limit for a stage that takes several events.
    #[must_use]
    pub fn within_step(self, time: Span) -> Pattern {
        self.last(|stage| stage.within_step = Some(time.as_millis()))
    }
    /// Sets what becomes of other matches once one is found.
    #[must_use]
    pub fn skip(self, skip: Skip) -> Pattern {
        Pattern { skip, ..self }
    }
    /// Events of one time come in the order of their values, not in that of their arrival: matches
    /// then depend on the events alone.
    #[must_use]
    pub fn sorted(self) -> Pattern {
        Pattern { sorted: true, ..self }
    }

    /// A bolt that looks for the pattern. `keys` are the fields by which its input is grouped,
    /// `time` the one with the event time, and `fields` what is kept of an event.
    pub fn detect(self, keys: &[&str], time: &str, fields: &[&str]) -> PatternBolt {
        let mistake = self.mistake();
        let Pattern { stages, skip, sorted } = self;
        let automaton = Automaton::new(if mistake.is_none() { &stages } else { &stages[..1] });
        let fields = fields.iter().map(SmolStr::new).collect();
        let plan = Plan { stages, skip, automaton, fields, sorted };
        PatternBolt::new(Arc::new(plan), mistake, keys, time)
    }

    /// Why there cannot be such a pattern.
    fn mistake(&self) -> Option<String> {
        let is_not = |stage: &Stage| {
            matches!(stage.contiguity, Contiguity::NotNext | Contiguity::NotFollowedBy)
        };
        let limited = |stage: &Stage| stage.within.or(stage.within_step).is_some();
        let mut before: Option<&Stage> = None;
        for (at, stage) in self.stages.iter().enumerate() {
            let (name, loops) = (&stage.name, matches!(stage.times, Some((_, None))));
            let says = |what: &str| Some(format!("stage `{name}` of its pattern {what}"));
            if self.stages[..at].iter().any(|other| other.name == *name) {
                return says("has the name of another one: give each its own");
            }
            if is_not(stage) && (stage.times.is_some() || stage.optional) {
                return says("stands for no event: it cannot be optional or repeated");
            }
            if is_not(stage) && before.is_some_and(|before| before.optional) {
                return says("forbids an event after an optional stage: use two patterns");
            }
            if stage.optional && before.is_some_and(|before| before.greedy) {
                return says("is optional after a greedy one: make one of them neither");
            }
            if let Some((least, most)) = stage.times
                && (least == 0 || most.is_some_and(|most| most < least))
            {
                return says("takes no event: it needs at least 1, and at most no fewer");
            }
            let repeated = stage.greedy || stage.inner != Contiguity::FollowedBy;
            if stage.until.is_some() && !loops || repeated && stage.times.is_none() {
                return says("takes one event: only a repeated one can be greedy or have an end");
            }
            before = Some(stage);
        }
        let last = before.filter(|stage| stage.contiguity == Contiguity::NotFollowedBy);
        if let Some(last) = last.filter(|_| !self.stages.iter().any(limited)) {
            return Some(format!(
                "its pattern ends with the absence of `{}`, which has no end: add `.within(..)`",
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
