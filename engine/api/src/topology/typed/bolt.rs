//! The trait of a typed bolt, and the context in which it runs.

use alloc::vec::Vec;
use core::marker::PhantomData;

use super::record::{self, Data, Shape};
use super::state::State;
use crate::component::{BoltContext, ComponentError};
use crate::state::cell::Cell;
use crate::time::TimeDomain;
use crate::topology::stream;
use crate::value::{Value, clear_row};

/// A step from one type of record to another.
///
/// **Its fields are lost in a failure:** each task then starts with a new copy of the value that
/// was added to the topology. Keep what must survive in declared state.
///
/// ```
/// use stormglass_api::component::ComponentError;
/// use stormglass_api::typed::{Bolt, Context, Declarer, Timer, ValueState};
///
/// const LAST: ValueState<i64> = ValueState::new("last");
///
/// /// Takes a sensor and a time, and reports a sensor that is silent for a minute.
/// #[derive(Clone)]
/// struct Silence;
///
/// impl Bolt for Silence {
///     type Input = (String, i64);
///     type Output = String;
///
///     fn declare(&self, declarer: &mut Declarer) {
///         declarer.state(LAST).timers();
///     }
///
///     fn execute(
///         &mut self,
///         (_, time): (String, i64),
///         cx: &mut Context<String>,
///     ) -> Result<(), ComponentError> {
///         let last = LAST.get(cx).unwrap_or(time).max(time);
///         LAST.put(cx, &last);
///         cx.set_timer(last + 60_000);
///         Ok(())
///     }
///
///     fn on_timer(
///         &mut self,
///         timer: Timer,
///         cx: &mut Context<String>,
///     ) -> Result<(), ComponentError> {
///         if LAST.get(cx) == Some(timer.at - 60_000) {
///             cx.emit(timer.key()?);
///         }
///         Ok(())
///     }
/// }
/// ```
pub trait Bolt: Clone + Send + Sync + 'static {
    /// The records that it receives.
    type Input: Data;
    /// The records that it emits.
    type Output: Data;

    #[doc(hidden)]
    const HAS_FIELDS: bool = size_of::<Self>() > 0;

    /// Declares its states, timers and side outputs.
    fn declare(&self, _declarer: &mut Declarer<'_>) {}

    /// Processes one record.
    ///
    /// # Errors
    /// An error restarts the worker, which then receives the record again. Skip a malformed record,
    /// or send it to a [`SideOutput`].
    fn execute(
        &mut self,
        record: Self::Input,
        cx: &mut Context<'_, Self::Output>,
    ) -> Result<(), ComponentError>;

    /// Is called when a timer fires. Keyed state is that of the timer's key.
    ///
    /// # Errors
    /// As [`Bolt::execute`].
    fn on_timer(
        &mut self,
        _timer: Timer<'_>,
        _cx: &mut Context<'_, Self::Output>,
    ) -> Result<(), ComponentError> {
        Ok(())
    }
}

/// A timer that fires.
#[derive(Clone, Copy, Debug)]
pub struct Timer<'a> {
    /// Whether it was set in event time or in processing time.
    pub domain: TimeDomain,
    /// The time for which it was set, in milliseconds since 1970.
    pub at: i64,
    pub(super) key: &'a [Value],
}

impl Timer<'_> {
    /// Returns its key: the result of the key function, the field, or a tuple of several fields.
    ///
    /// # Errors
    /// If the key is no `K`.
    pub fn key<K: Data>(&self) -> Result<K, ComponentError> {
        match self.key {
            [key] => record::from_value(key),
            fields => record::from_values(fields),
        }
    }
}

/// A further output of a bolt, such as one for malformed records.
#[derive(Debug)]
pub struct SideOutput<T> {
    pub(super) name: &'static str,
    record: PhantomData<fn(T)>,
}

impl<T> SideOutput<T> {
    /// Describes the stream with this name.
    pub const fn new(name: &'static str) -> Self {
        SideOutput { name, record: PhantomData }
    }
}

impl<T> Copy for SideOutput<T> {}
impl<T> Clone for SideOutput<T> {
    fn clone(&self) -> Self {
        *self
    }
}

/// Takes the declarations of a bolt.
#[derive(Debug)]
pub struct Declarer<'a>(pub(super) &'a mut stream::Declarer);

impl Declarer<'_> {
    /// Declares a keyed state. The input of the bolt must have a key.
    pub fn state<S>(&mut self, state: State<S>) -> &mut Self {
        self.0.cell(Cell { slot: self.0.next_slot(), ..state.cell });
        self
    }

    /// Declares that the bolt calls [`Context::set_timer`]. Its spouts must emit watermarks.
    pub fn timers(&mut self) -> &mut Self {
        self.0.timers();
        self
    }

    /// Declares that the bolt calls [`Context::set_processing_timer`].
    pub fn processing_timers(&mut self) -> &mut Self {
        self.0.processing_timers();
        self
    }

    /// Declares a side output.
    pub fn side_output<T: Data>(&mut self, output: SideOutput<T>) -> &mut Self {
        Shape::of::<T>().declare(output.name, self.0);
        self
    }

    /// Declares a [`Context::sometimes`], so that a campaign also fails if that call never runs.
    pub fn sometimes(&mut self, name: &'static str) -> &mut Self {
        self.0.sometimes(name);
        self
    }
}

/// Gives a bolt that emits `T` its output, state, timers, clock and random numbers.
///
/// If a record or a state cannot be converted, the call of the bolt fails when it returns.
pub struct Context<'a, T> {
    pub(super) untyped: &'a mut dyn BoltContext,
    /// The declared states.
    pub(super) cells: &'a [Cell],
    pub(super) output: Shape,
    /// A buffer for the values of a tuple.
    pub(super) row: &'a mut Vec<Value>,
    pub(super) error: Option<ComponentError>,
    pub(super) record: PhantomData<fn(T)>,
}

impl<T> core::fmt::Debug for Context<'_, T> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Context").finish_non_exhaustive()
    }
}

impl<T: Data> Context<'_, T> {
    /// Emits a record.
    #[inline]
    pub fn emit(&mut self, record: T) {
        let written = self.output.write(&record, self.row);
        if self.keep_error(written).is_some() {
            self.untyped.emit(self.row);
        }
        clear_row(self.row);
    }

    /// Emits a record on a side output, which the bolt must have declared.
    pub fn emit_to<U: Data>(&mut self, output: SideOutput<U>, record: U) {
        let written = Shape::of::<U>().write(&record, self.row);
        if self.keep_error(written).is_some() {
            self.untyped.emit_to(output.name, self.row);
        }
        clear_row(self.row);
    }
}

impl<T> Context<'_, T> {
    /// Sets a timer for the current key, which fires when the watermark reaches `at`.
    pub fn set_timer(&mut self, at: i64) {
        self.untyped.set_timer(at);
    }

    /// Deletes a timer of the current key that [`Context::set_timer`] has set.
    pub fn delete_timer(&mut self, at: i64) {
        self.untyped.delete_timer(at);
    }

    /// Deletes all states of the current key.
    pub fn clear(&mut self) {
        self.untyped.clear();
    }

    /// Sets a timer for the current key, which fires when [`Context::now`] reaches `at`.
    pub fn set_processing_timer(&mut self, at: i64) {
        self.untyped.set_processing_timer(at);
    }

    /// Deletes a timer of the current key that [`Context::set_processing_timer`] has set.
    pub fn delete_processing_timer(&mut self, at: i64) {
        self.untyped.delete_processing_timer(at);
    }

    /// Returns the event time up to which records are late, in milliseconds since 1970. A bolt
    /// must declare [`Declarer::timers`] to receive watermarks.
    pub fn watermark(&self) -> i64 {
        self.untyped.watermark()
    }

    /// Reads the clock of the simulated machine, in milliseconds since 1970.
    pub fn now(&mut self) -> i64 {
        self.untyped.stamp() / 1_000_000
    }

    /// Draws a random number from the seed of the run.
    pub fn random(&mut self) -> u64 {
        self.untyped.random()
    }

    /// Fails the run unless `condition` is true. `name` identifies the invariant in the report.
    #[track_caller]
    pub fn always(&mut self, name: &'static str, condition: bool) {
        self.untyped.always(name, condition);
    }

    /// Demands that `condition` is true in some seed, which shows that the tests reach this case.
    pub fn sometimes(&mut self, name: &'static str, condition: bool) {
        self.untyped.sometimes(name, condition);
    }

    /// Returns the context of the untyped layer.
    pub fn untyped(&mut self) -> &mut dyn BoltContext {
        self.untyped
    }

    #[inline]
    pub(super) fn keep_error<U>(&mut self, result: Result<U, ComponentError>) -> Option<U> {
        result.map_err(|error| _ = self.error.get_or_insert(error)).ok()
    }
}
