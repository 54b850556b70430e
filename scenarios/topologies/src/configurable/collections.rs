//! A bolt that exercises every operation on every kind of keyed state, and its specification.
//!
//! The oracle runs the same state implementation as the job, so only this specification can check
//! it.
//!
//! The specification is the second half of the file. It is an independent model, which keeps the
//! numbers written to each state and predicts what the bolt reads.

use std::any::Any;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::operators::window::DISTINCT;
use stormglass_api::state::cell::{Migration, Ttl};
use stormglass_api::state::{
    AggregatingState, ListState, MapState, ReducingState, StateFactory, UserState, ValueState,
};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::{Value, fingerprint};
use stormglass_audit::operators::{BoltModel, ExpectedStep, OwnSpecification, specify};
use stormglass_sim::time::Span;

use super::draws::{DrawnOption, drawn};
use super::records::{FIELDS, event};

pub(super) const EXPIRY: DrawnOption = drawn! { "time to live of a state":
    "none", 1, [] => "";
    "since a write", 2, [] => "expiry = 'after-write'";
    "since a read", 2, [] => "expiry = 'after-read'";
};

pub(super) const VERSION: DrawnOption = drawn! { "version of a state":
    "raised by an upgrade", 1, [] => "version = 1";
};

const TTL: Span = Span::millis(400);
/// The stream on which the bolt emits everything that it reads from its state.
const READINGS: &str = "readings";
const MIGRATIONS: &[Migration] = &[Migration {
    from: 1,
    change: |old| old.as_int().map_or(old, |number| Value::Int(number + 1)),
}];

#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Expiry {
    #[default]
    Never,
    AfterWrite,
    AfterRead,
}

impl Expiry {
    pub(super) fn ttl(self) -> Option<Ttl> {
        match self {
            Expiry::Never => None,
            Expiry::AfterWrite => Some(Ttl::new(TTL)),
            Expiry::AfterRead => Some(Ttl::since_read(TTL)),
        }
    }
}

/// The state operation that an event performs. A write does not read first, so it can encounter
/// expired contents.
#[derive(Clone, Copy)]
enum Access {
    ReadAll,
    ReadEntry(i64),
    Add(i64),
    Merge([i64; 2]),
    Replace(i64),
    Clear,
}

impl Access {
    /// Chooses the operation by a hash of the tuple, so that the bolt and its specification agree.
    fn new(tuple: &Tuple<'_>) -> Access {
        let number = event(tuple)[1].rem_euclid(100);
        match fingerprint(tuple.values) % 23 {
            0..6 => Access::ReadAll,
            6..11 => Access::ReadEntry(entry_key(number)),
            11..17 => Access::Add(number),
            17..20 => Access::Merge([number, number + 2]),
            20..22 => Access::Replace(number),
            _ => Access::Clear,
        }
    }
}

fn entry_key(number: i64) -> i64 {
    number % 5
}

/// Combines two numbers so that their order matters.
fn mix(old: i64, new: i64) -> i64 {
    (3 * old + new) % 1_000
}

fn integer(value: &Value) -> i64 {
    value.as_int().unwrap_or(0)
}

fn list(items: impl IntoIterator<Item = Value>) -> Value {
    Value::List(Vec::from_iter(items).into())
}

/// A user-defined state: a sum that starts at [`Balance::OPENING`].
#[derive(Debug)]
struct Balance;

impl Balance {
    const OPENING: i64 = 1_000;
}

impl StateFactory for Balance {
    fn create(&self) -> Value {
        Value::Int(Balance::OPENING)
    }
    fn get(&self, state: &Value, _: &Value) -> Option<Value> {
        Some(state.clone())
    }
    fn put(&self, state: &mut Value, _: &Value, value: Value) {
        *state = Value::Int(Balance::OPENING + integer(&value));
    }
    fn add(&self, state: &mut Value, item: &Value) {
        *state = Value::Int(integer(state) + integer(item));
    }
    fn merge(&self, state: &mut Value, other: &Value) {
        other.items().iter().for_each(|item| self.add(state, item));
    }
    fn clear(&self, state: &mut Value) {
        *state = Value::Null;
    }
}

/// Passes events on, and emits what it reads on the stream [`READINGS`].
#[derive(Clone, Debug)]
pub(super) struct Collections {
    expiry: Expiry,
    /// Whether this is the upgraded bolt, which migrates the states of version 1 and declares
    /// another state before them.
    is_upgraded: bool,
    latest: ValueState,
    mixed: ReducingState,
    distinct: AggregatingState,
    balance: UserState,
    list: ListState,
    map: MapState,
}

impl Collections {
    pub(super) fn new(expiry: Expiry, version: u16) -> Self {
        macro_rules! configured {
            ($state:expr) => {{
                let state = $state.version(version).migrates(MIGRATIONS);
                expiry.ttl().map_or(state, |ttl| state.ttl(ttl))
            }};
        }
        let is_upgraded = version > 1;
        // The upgraded bolt declares another state in slot 0, which moves these by one.
        let slot = u16::from(is_upgraded);
        let reduce = |old: &Value, new: &Value| Value::Int(mix(integer(old), integer(new)));
        Collections {
            expiry,
            is_upgraded,
            latest: configured!(ValueState::new(slot, "latest").weight(12)),
            mixed: configured!(ReducingState::new(slot + 1, "mixed", reduce)),
            distinct: configured!(AggregatingState::new(slot + 2, "distinct", DISTINCT)),
            balance: configured!(UserState::new(slot + 3, "balance", &Balance)),
            list: configured!(ListState::new(slot + 4, "list").weight(20)),
            map: configured!(MapState::new(slot + 5, "map")),
        }
    }

    fn read_all(&self, cx: &mut dyn BoltContext) -> Value {
        let latest = self.latest.get(cx).cloned();
        let mixed = self.mixed.get(cx).cloned();
        let singles = [latest, mixed, self.distinct.get(cx), self.balance.get(cx, &Value::Null)];
        let elements = list(self.list.get(cx).cloned());
        let entries =
            list(self.map.entries(cx).flat_map(|(key, value)| [key.clone(), value.clone()]));
        list([list(singles.map(|single| single.unwrap_or(Value::Null))), elements, entries])
    }

    fn access(&self, access: Access, cx: &mut dyn BoltContext) -> Option<Value> {
        let key = |number| Value::Int(entry_key(number));
        match access {
            Access::ReadAll => return Some(self.read_all(cx)),
            Access::ReadEntry(key) => return self.map.get(cx, &key.into()).cloned(),
            Access::Add(number) => {
                self.latest.put(cx, number.into());
                self.mixed.add(cx, number.into());
                self.distinct.add(cx, &number.into());
                self.balance.add(cx, &number.into());
                self.list.add(cx, number.into());
                self.map.put(cx, key(number), number.into());
            }
            Access::Merge(numbers) => {
                self.distinct.merge(cx, &list(numbers.map(Value::Int)));
                self.balance.merge(cx, &list(numbers.map(Value::Int)));
                self.list.merge(cx, numbers.map(Value::Int));
                self.map.merge(cx, numbers.map(|number| (key(number), Value::Int(number))));
            }
            Access::Replace(number) => {
                self.latest.put(cx, Value::Null);
                self.balance.put(cx, &Value::Null, number.into());
                self.list.put(cx, [Value::Int(number)]);
                self.map.remove(cx, &key(number));
            }
            Access::Clear => {
                self.latest.clear(cx);
                self.mixed.clear(cx);
                self.distinct.clear(cx);
                self.balance.clear(cx);
                self.list.clear(cx);
                self.map.clear(cx);
            }
        }
        None
    }
}

impl Bolt for Collections {
    fn definition(&self) -> Option<&dyn Any> {
        let definition: &'static OwnSpecification = match self.expiry {
            // Migrated state cannot be derived from the inputs. The oracle migrates it with its own
            // code.
            _ if self.is_upgraded => return None,
            Expiry::Never => &const { OwnSpecification(|| specify(Expiry::Never)) },
            Expiry::AfterWrite => &const { OwnSpecification(|| specify(Expiry::AfterWrite)) },
            Expiry::AfterRead => &const { OwnSpecification(|| specify(Expiry::AfterRead)) },
        };
        Some(definition)
    }

    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).named_stream(READINGS, &["contents"]);
        if self.is_upgraded {
            declarer.state(ValueState::new(0, "added"));
        }
        declarer.state(self.latest).state(self.mixed).state(self.distinct).state(self.balance);
        declarer.state(self.list).state(self.map);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.emit(&event(tuple).map(Value::Int));
        if let Some(contents) = self.access(Access::new(tuple), cx) {
            cx.emit_to(READINGS, &[contents]);
        }
        Ok(())
    }
}

/// A number in the specification's model of a state.
#[derive(Clone, PartialEq, Debug)]
struct Written {
    number: i64,
    /// Wall-clock time at which the value's time to live began, in nanoseconds.
    since: i64,
}

/// Applies the time to live at one point in time. Expired values are deleted only on access, which
/// matters if the clock goes back.
#[derive(Clone, Copy)]
struct Moment {
    expiry: Expiry,
    now: i64,
}

impl Moment {
    fn has_expired(self, written: &Written) -> bool {
        self.expiry != Expiry::Never && self.now - written.since >= TTL.as_nanos() as i64
    }

    fn read(self, state: &mut Vec<Written>) -> Vec<i64> {
        state.retain(|written| !self.has_expired(written));
        if self.expiry == Expiry::AfterRead {
            state.iter_mut().for_each(|written| written.since = self.now);
        }
        state.iter().map(|written| written.number).collect()
    }

    /// Adds a number to a state that expires as a whole.
    fn accumulate(self, state: &mut Vec<Written>, number: i64) {
        let numbers = self.read(state).into_iter().chain([number]);
        *state = numbers.map(|number| Written { number, since: self.now }).collect();
    }
}

/// The numbers that were written to each state of a key.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct WrittenNumbers {
    latest: Vec<Written>,
    mixed: Vec<Written>,
    distinct: Vec<Written>,
    balance: Vec<Written>,
    list: Vec<Written>,
    /// By [`entry_key`].
    map: [Vec<Written>; 5],
}

impl WrittenNumbers {
    fn read_all(&mut self, moment: Moment) -> Value {
        let distinct = BTreeSet::from_iter(moment.read(&mut self.distinct)).len() as i64;
        let sum = moment.read(&mut self.balance).into_iter().reduce(|sum, number| sum + number);
        let singles = [
            moment.read(&mut self.latest).pop(),
            moment.read(&mut self.mixed).into_iter().reduce(mix),
            (distinct > 0).then_some(distinct),
            sum.map(|sum| Balance::OPENING + sum),
        ];
        let entries = self.map.iter_mut().filter_map(|entry| moment.read(entry).pop());
        list([
            list(singles.map(|single| single.map_or(Value::Null, Value::Int))),
            list(moment.read(&mut self.list).into_iter().map(Value::Int)),
            list(entries.flat_map(|number| [entry_key(number), number]).map(Value::Int)),
        ])
    }

    fn merge(&mut self, number: i64, moment: Moment) {
        moment.accumulate(&mut self.distinct, number);
        moment.accumulate(&mut self.balance, number);
        moment.accumulate(&mut self.map[entry_key(number) as usize], number);
        self.list.push(Written { number, since: moment.now });
    }

    fn access(&mut self, access: Access, moment: Moment) -> Option<Value> {
        match access {
            Access::ReadAll => return Some(self.read_all(moment)),
            Access::ReadEntry(key) => {
                return moment.read(&mut self.map[key as usize]).pop().map(Value::Int);
            }
            Access::Add(number) => {
                moment.accumulate(&mut self.latest, number);
                moment.accumulate(&mut self.mixed, number);
                self.merge(number, moment);
            }
            Access::Merge(numbers) => numbers.iter().for_each(|number| self.merge(*number, moment)),
            Access::Replace(number) => {
                self.latest.clear();
                self.balance = vec![Written { number, since: moment.now }];
                self.list = vec![Written { number, since: moment.now }];
                self.map[entry_key(number) as usize].clear();
            }
            Access::Clear => *self = WrittenNumbers::default(),
        }
        None
    }
}

/// The specification of [`Collections`], which depends only on this option.
impl BoltModel for Expiry {
    type Inputs = WrittenNumbers;
    const RELEASES_STATE: bool = true;

    fn on_tuple(&self, states: &mut WrittenNumbers, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>) {
        out.emit(event(tuple).map(Value::Int).into());
        let moment = Moment { expiry: *self, now: out.step.clock };
        if let Some(contents) = states.access(Access::new(tuple), moment) {
            out.emit_to(READINGS, vec![contents]);
        }
    }
}

#[cfg(test)]
mod tests {
    use stormglass_api::test_driver::BoltHarness;
    use stormglass_api::value::Value;
    use stormglass_audit::auditor::SharedAuditor;
    use stormglass_audit::operators::specification;

    use super::{Collections, Expiry, FIELDS};

    /// The clock hits the time to live exactly, and also goes back.
    #[test]
    fn states_agree_with_their_specification() {
        for expiry in [Expiry::Never, Expiry::AfterWrite, Expiry::AfterRead] {
            let mut task = BoltHarness::new(Collections::new(expiry, 1), &FIELDS, &["key"]);
            let auditor = SharedAuditor::attach_bolt(&mut task, specification);
            for step in 0..500_i64 {
                task.processing_time(100 * (step + step * step % 7)).unwrap();
                task.execute(0, &[0, step * 7 % 10, step].map(Value::Int)).unwrap();
            }
            let violation = auditor.get().violation().map(ToString::to_string);
            assert_eq!(violation, None, "{expiry:?}");
            assert!(task.take_emitted().len() > 550);
        }
    }
}
