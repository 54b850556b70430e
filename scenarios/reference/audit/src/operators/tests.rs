//! Runs bolts with random settings on random inputs, under the audit.

use std::any::Any;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::operators::basic::{Deduplicate, Enrich, RunningAggregate};
use stormglass_api::operators::changes::ToRetract;
use stormglass_api::operators::join::{Join, JoinInput, JoinKind};
use stormglass_api::operators::pattern::{Candidate, Pattern, Skip};
use stormglass_api::operators::window::{
    AVERAGE, COLLECT, COUNT, DISTINCT, Evictor, MAX, MIN, SUM, SessionGap, Window, WindowTrigger,
};
use stormglass_api::state::cell::Ttl;
use stormglass_api::state::{Aggregate, ValueState};
use stormglass_api::test_driver::BoltHarness;
use stormglass_api::time::{END, LateKind};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::time::Span;

use crate::auditor::SharedAuditor;
use crate::specification::Mismatch;

const KEY: &[&str] = &["key"];
const FIELDS: &[&str] = &["key", "time", "digit", "number"];

/// A user's aggregate that depends on the order of additions and merges.
#[derive(Debug)]
struct Latest;

impl Aggregate for Latest {
    fn create(&self) -> Value {
        Value::Null
    }
    fn add(&self, latest: &mut Value, item: &Value) {
        *latest = item.clone();
    }
    fn merge(&self, latest: &mut Value, other: &Value) {
        self.add(latest, other);
    }
    fn result(&self, latest: &Value) -> Value {
        latest.clone()
    }
}

struct Trial {
    seed: u64,
    random: RandomStream,
    steps: i64,
}

fn trials() -> impl Iterator<Item = Trial> {
    (0..1_000).map(|seed| Trial { seed, random: RandomStream::new(seed, &[]), steps: 40 })
}

impl Trial {
    fn int(&mut self, range: Range<i64>) -> i64 {
        range.start + self.random.below(range.end.abs_diff(range.start)) as i64
    }

    fn span(&mut self, millis: Range<i64>) -> Span {
        Span::millis(self.int(millis) as u64)
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.random.below(all.len() as u64) as usize].clone()
    }

    fn sometimes<T>(&mut self, value: T, change: impl FnOnce(T) -> T) -> T {
        if self.int(0..3) == 0 { change(value) } else { value }
    }

    fn number(&mut self) -> Value {
        match self.int(0..20) {
            0 => Value::Float(self.pick(&[f64::MAX, f64::MIN, 5e-324, -0.0, f64::INFINITY])),
            1 => self.pick(&[i64::MAX, i64::MIN, 1 << 53]).into(),
            2..6 => Value::Null,
            6..12 => Value::Float(self.int(-50..50) as f64 / 10.0),
            _ => self.int(-2..3).into(),
        }
    }

    fn aggregate(&mut self) -> (&'static str, &'static dyn Aggregate) {
        ("number", self.pick(&[COUNT, SUM, AVERAGE, COLLECT, DISTINCT, MIN, MAX, &Latest]))
    }

    fn window(&mut self) -> Window {
        let mut window = match self.int(0..5) {
            0 => Window::global(WindowTrigger::EndOfStream),
            1 => Window::session(SessionGap::Fixed(self.span(1..6))),
            2 => Window::session(SessionGap::Field("digit".into(), self.span(1..3))),
            _ => Window::sliding(self.span(1..12), self.span(2..8)).offset(self.int(-3..4)),
        };
        window = match self.int(0..4) {
            0 => window.trigger(WindowTrigger::Count(self.int(1..4))),
            1 if window.trigger == WindowTrigger::EventTime => {
                window.trigger(WindowTrigger::Continuous(self.span(1..5)))
            }
            _ => window,
        };
        let evictors = [Evictor::Count(self.int(1..4)), Evictor::Time(self.span(1..5))];
        let (evictor, lateness, retention) =
            (self.pick(&evictors), self.span(1..8), self.span(1..8));
        window = self.sometimes(window, |window| window.evictor(evictor));
        window = self.sometimes(window, |window| window.lateness(lateness));
        window = self.sometimes(window, |window| window.retention(retention));
        window = self.sometimes(window, Window::purging);
        self.sometimes(window, Window::processing_time)
    }

    fn condition(&mut self) -> impl Fn(&Candidate<'_>) -> bool + use<> {
        let (digits, history) = (self.int(1..16), self.pick(&[0, 0, 2]));
        move |event| {
            let shift = event.taken("0", "digit").take(history).count() as i64;
            (digits >> ((event.int("digit") + shift) % 4)) & 1 == 1
        }
    }

    fn quantify(&mut self, mut pattern: Pattern) -> Pattern {
        pattern = self.sometimes(pattern, Pattern::optional);
        let least = self.pick(&[1, 1, 2]);
        pattern = match self.int(0..6) {
            0 => pattern.times_or_more(least),
            1 => pattern.times_or_more(least).until(self.condition()),
            2 => pattern.times_between(least, least + self.pick(&[0, 1, 2])),
            _ => return pattern,
        };
        pattern = self.sometimes(pattern, Pattern::allow_combinations);
        pattern = self.sometimes(pattern, Pattern::consecutive);
        self.sometimes(pattern, Pattern::greedy)
    }

    fn pattern(&mut self) -> Pattern {
        let first = Pattern::begin("0", self.condition());
        let mut pattern = self.quantify(first);
        for stage in 1..self.int(1..6) {
            let (name, test) = (&stage.to_string(), self.condition());
            pattern = match self.int(0..7) {
                0 => pattern.not_next(name, test),
                1 | 2 => pattern.not_followed_by(name, test),
                3 => self.quantify(pattern.next(name, test)),
                4 => self.quantify(pattern.followed_by_any(name, test)),
                _ => self.quantify(pattern.followed_by(name, test)),
            };
            let (whole, step) = (self.span(3..20), self.span(1..6));
            pattern = self.sometimes(pattern, |pattern| pattern.within(whole));
            pattern = self.sometimes(pattern, |pattern| pattern.within_step(step));
        }
        let stage = self.pick(&["0", "1"]);
        let skips = [
            Skip::None,
            Skip::ToNext,
            Skip::PastLast,
            Skip::ToFirst(stage.into()),
            Skip::ToLast(stage.into()),
        ];
        self.sometimes(pattern, Pattern::sorted).skip(self.pick(&skips))
    }

    /// Returns the number of emitted tuples; 0 if the bolt refuses its settings.
    fn audit(&mut self, bolt: impl Bolt + Clone + 'static, keys: &[&str]) -> usize {
        let start = |inputs| {
            let build = || BoltHarness::with_inputs(bolt.clone(), FIELDS, keys, &vec![1; inputs]);
            Some((catch_unwind(AssertUnwindSafe(build)).ok()?, inputs))
        };
        let Some((mut task, inputs)) = start(2).or_else(|| start(1)) else { return 0 };
        let auditor = SharedAuditor::attach_bolt(&mut task, super::specification);
        auditor.get().count_edge_cases();
        self.feed(&mut task, inputs);
        if let Some(violation) = auditor.get().violation() {
            panic!("seed {}: {violation}\n{bolt:?}", self.seed);
        }
        task.take_emitted().len()
    }

    /// Feeds ties, late tuples and a clock that goes back. Some restores lose the watermark.
    fn feed(&mut self, task: &mut BoltHarness, inputs: usize) {
        let advance = |task: &mut BoltHarness, time| {
            (0..inputs).for_each(|input| task.watermark((input, 0), time).unwrap());
        };
        let mut snapshot = task.snapshot();
        for now in 0..self.steps {
            match self.int(0..24) {
                0 | 1 => snapshot = task.snapshot(),
                2 => task.restore(&snapshot, self.pick(&[true, false])),
                3..7 => advance(task, now - self.int(0..5)),
                7..10 => task.processing_time(now + self.int(0..5)).unwrap(),
                _ => {
                    let time = now + self.int(-9..5);
                    let values = ["a".into(), time.into(), self.int(0..4).into(), self.number()];
                    task.execute(self.int(0..inputs as i64) as usize, &values).unwrap();
                }
            }
        }
        advance(task, END);
        task.processing_time(1_000).unwrap();
    }
}

fn assert_agree(run: impl Fn(&mut Trial) -> usize) {
    let emitted: usize = trials().map(|mut trial| run(&mut trial)).sum();
    assert!(emitted > trials().count(), "only {emitted} tuples were compared");
}

#[test]
fn bolts_without_timers_agree() {
    assert_agree(|trial| {
        let running = RunningAggregate::new(KEY, trial.aggregate());
        let running = trial.sometimes(running, |bolt| bolt.on_request("time"));
        let ttl = trial.pick(&[Ttl::new, Ttl::since_read])(trial.span(1..9));
        let columns = trial.pick(&[&["number"][..], &[]]);
        trial.audit(running, KEY)
            + trial.audit(Deduplicate::new(KEY, columns).ttl(ttl), KEY)
            + trial.audit(ToRetract::new(KEY, columns), KEY)
            + trial.audit(Enrich::new(&["time"], "digit", columns), &[])
    });
}

#[test]
fn windows_agree() {
    assert_agree(|trial| {
        let bolt = trial.window().aggregate(KEY, "time", trial.aggregate());
        trial.audit(bolt, KEY)
    });
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_joins_agree() {
    assert_agree(|trial| {
        let columns = [&["number"][..], &["digit", "number"], &[]];
        let [left, right] = [(); 2].map(|()| JoinInput::new(KEY, "time", trial.pick(&columns)));
        let join = trial.sometimes(Join::new(left.clone(), right), |_| Join::with_itself(left));
        let kind = trial.pick(&[JoinKind::Inner, JoinKind::Left, JoinKind::Right, JoinKind::Full]);
        let (join, window) = (join.kind(kind), trial.window());
        let interval =
            join.clone().between(trial.int(-6..3), trial.int(-2..7)).retention(trial.span(0..2));
        match trial.int(0..6) {
            0 => trial.audit(join.in_window(window), KEY),
            1 => trial.audit(join.co_group(window), KEY),
            2 => trial.audit(join.look_up(), KEY),
            3 => trial.audit(join.tables(), KEY),
            4 => trial.audit(join.as_of(), KEY),
            _ => trial.audit(interval, KEY),
        }
    });
}

#[test]
fn patterns_agree() {
    assert_agree(|trial| {
        // The number of combinations is exponential.
        trial.steps = 16;
        let columns = trial.pick(&[&["digit"][..], &["time", "digit"]]);
        let bolt = trial.pattern().detect(KEY, "time", columns);
        let bolt = trial.sometimes(bolt, |bolt| bolt.processing_time());
        trial.audit(bolt, KEY)
    });
}

#[test]
fn a_row_of_a_table_with_only_a_key_is_no_deletion() {
    fn count_outputs(bolt: impl Bolt + 'static) -> usize {
        let mut task = BoltHarness::with_inputs(bolt, &["key", "time"], KEY, &[1, 1]);
        for input in [1, 0] {
            task.execute(input, &["a".into(), 5.into()]).unwrap();
            task.watermark((input, 0), END).unwrap();
        }
        task.take_emitted().len()
    }
    let input = JoinInput::new(KEY, "time", &[]);
    let join = || Join::new(input.clone(), input.clone());
    assert_eq!(count_outputs(ToRetract::new(KEY, &[])), 1);
    assert_eq!(count_outputs(join().look_up()), 1);
    assert_eq!(count_outputs(join().tables()), 1);
    assert_eq!(count_outputs(join().as_of()), 1);
}

const EXTRA: ValueState = ValueState::new(1, "extra");

/// A bolt with the right output, which misbehaves after each tuple.
#[derive(Clone, Debug)]
struct Flawed {
    bolt: ToRetract,
    bug: fn(&mut dyn BoltContext),
}

impl Bolt for Flawed {
    fn definition(&self) -> Option<&dyn Any> {
        self.bolt.definition()
    }
    fn declare(&self, declarer: &mut Declarer) {
        self.bolt.declare(declarer);
        declarer.state(EXTRA);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.bolt.execute(tuple, cx)?;
        (self.bug)(cx);
        Ok(())
    }
}

fn audit_insert_and_delete(bug: fn(&mut dyn BoltContext)) -> Option<Mismatch> {
    let bolt = Flawed { bolt: ToRetract::new(KEY, &["number"]), bug };
    let mut task = BoltHarness::new(bolt, &["key", "number"], KEY);
    let auditor = SharedAuditor::attach_bolt(&mut task, super::specification);
    for number in [Value::Int(1), Value::Null] {
        task.execute(0, &["a".into(), number]).unwrap();
    }
    auditor.get().violation().map(|violation| violation.mismatch.clone())
}

#[test]
fn bugs_beside_the_output_are_found() {
    assert_eq!(audit_insert_and_delete(|_| ()), None);
    let leak = audit_insert_and_delete(|cx| cx.put(EXTRA, Value::Int(1)));
    assert_eq!(leak, Some(Mismatch::LeftoverState));
    let report = audit_insert_and_delete(|cx| cx.late(LateKind::Dropped, 0, &[]));
    assert!(matches!(report, Some(Mismatch::LateReports { .. })), "{report:?}");
}
