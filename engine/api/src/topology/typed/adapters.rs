//! The untyped spouts and bolts that run typed ones.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::marker::PhantomData;

use smol_str::SmolStr;

use super::bolt::{Bolt, Context, Declarer, Timer};
use super::record::{Data, Layout, Shape, from_value, to_value};
use super::state::ValueState;
use crate::component::csv::RecordLayout;
use crate::component::{self, BoltContext, Outcome, Record, Spout, SpoutContext};
use crate::state::cell::Cell;
use crate::time;
use crate::topology::stream::{self, DEFAULT_STREAM};
use crate::tuple::Tuple;
use crate::value::{Value, clear_row};

/// Prints a component that holds code as the name of its type.
macro_rules! debug_as_type {
    ($name:ident $(<$parameter:ident>)?) => {
        impl$(<$parameter>)? core::fmt::Debug for $name$(<$parameter>)? {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(core::any::type_name::<Self>())
            }
        }
    };
}
pub(super) use debug_as_type;

/// Declares that building the topology fails if an input lacks a field.
pub(super) fn check_layouts(layouts: &[Layout], declarer: &mut stream::Declarer) {
    for error in layouts.iter().filter_map(|layout| layout.positions.as_ref().err()) {
        declarer.refuse(error);
    }
}

/// Parses a record, and emits each result through a row of this shape.
type Parser =
    dyn Fn(&Record, Shape, &mut Vec<Value>, &mut dyn SpoutContext) -> Outcome + Send + Sync;

#[inline]
fn emit<T: Data>(
    record: &T,
    shape: Shape,
    row: &mut Vec<Value>,
    out: &mut dyn SpoutContext,
) -> Outcome {
    clear_row(row);
    shape.write(record, row).map(|()| out.emit(row))
}

pub(super) struct RecordSpout<T> {
    /// `None` reads the standard formats.
    parser: Option<Arc<Parser>>,
    shape: Shape,
    row: Vec<Value>,
    record: PhantomData<fn(T)>,
}
debug_as_type!(RecordSpout<T>);

impl<T> Clone for RecordSpout<T> {
    fn clone(&self) -> Self {
        RecordSpout { parser: self.parser.clone(), row: Vec::new(), ..*self }
    }
}

impl<T: Data> RecordSpout<T> {
    pub(super) fn standard() -> Self {
        RecordSpout { parser: None, shape: Shape::of::<T>(), row: Vec::new(), record: PhantomData }
    }

    pub(super) fn with_parser<I: IntoIterator<Item = T>>(
        parse: impl Fn(&Record) -> Outcome<I> + Send + Sync + 'static,
    ) -> Self {
        let parser: Arc<Parser> = Arc::new(move |record, shape, row, out| {
            parse(record)?.into_iter().try_for_each(|parsed| emit(&parsed, shape, row, out))
        });
        RecordSpout { parser: Some(parser), ..RecordSpout::standard() }
    }
}

impl<T: Data> Spout for RecordSpout<T> {
    fn declare(&self, declarer: &mut stream::Declarer) {
        self.shape.declare(DEFAULT_STREAM, declarer);
    }

    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        match &self.parser {
            Some(parser) => parser(record, self.shape, &mut self.row, out),
            None => emit(&self.shape.parse::<T>(record)?, self.shape, &mut self.row, out),
        }
    }

    fn record_layout(&self) -> Option<RecordLayout> {
        let (None, Shape::Struct(fields)) = (&self.parser, self.shape) else { return None };
        Some(RecordLayout::Columns(fields.iter().copied().map(String::from).collect()))
    }

    fn check_record(&self, record: &Record) -> Outcome {
        if self.parser.is_some() { Ok(()) } else { self.shape.parse::<T>(record).map(drop) }
    }
}

#[derive(Clone)]
pub(super) struct TypedBolt<B> {
    bolt: B,
    /// By input.
    layouts: Vec<Layout>,
    output: Shape,
    cells: Vec<Cell>,
    row: Vec<Value>,
}
debug_as_type!(TypedBolt<B>);

impl<B: Bolt> TypedBolt<B> {
    pub(super) fn new(bolt: B, layouts: Vec<Layout>) -> Self {
        let mut declared = stream::Declarer::default();
        bolt.declare(&mut Declarer(&mut declared));
        let output = Shape::of::<B::Output>();
        TypedBolt { bolt, layouts, output, cells: declared.cells, row: Vec::new() }
    }

    #[inline]
    fn call(
        &mut self,
        untyped: &mut dyn BoltContext,
        method: impl FnOnce(&mut B, &mut Context<'_, B::Output>) -> Outcome,
    ) -> Outcome {
        let (cells, output, row) = (&self.cells, self.output, &mut self.row);
        let mut cx = Context { untyped, cells, output, row, error: None, record: PhantomData };
        let result = method(&mut self.bolt, &mut cx);
        cx.error.map_or(result, Err)
    }
}

impl<B: Bolt> component::Bolt for TypedBolt<B> {
    fn declare(&self, declarer: &mut stream::Declarer) {
        self.output.declare(DEFAULT_STREAM, declarer);
        self.bolt.declare(&mut Declarer(declarer));
        check_layouts(&self.layouts, declarer);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let record = self.layouts[tuple.input].read(tuple.values)?;
        self.call(cx, |bolt, cx| bolt.execute(record, cx))
    }

    fn on_timer(&mut self, timer: &time::Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let time::Timer { domain, at, key } = *timer;
        self.call(cx, |bolt, cx| bolt.on_timer(Timer { domain, at, key }, cx))
    }

    fn may_keep_state_in_fields(&self) -> bool {
        B::HAS_FIELDS
    }
}

pub(super) struct Closure<F, T, U>(pub(super) F, pub(super) PhantomData<fn(T) -> U>);

impl<F: Clone, T, U> Clone for Closure<F, T, U> {
    fn clone(&self) -> Self {
        Closure(self.0.clone(), PhantomData)
    }
}

impl<F, T: Data, U: Data> Bolt for Closure<F, T, U>
where
    F: FnMut(T, &mut Context<'_, U>) -> Outcome + Clone + Send + Sync + 'static,
{
    type Input = T;
    type Output = U;

    fn execute(&mut self, record: T, cx: &mut Context<'_, U>) -> Outcome {
        (self.0)(record, cx)
    }
}

pub(super) struct StatefulMap<F, S, T, U>(
    pub(super) F,
    pub(super) ValueState<S>,
    pub(super) PhantomData<fn(T) -> U>,
);

impl<F: Clone, S, T, U> Clone for StatefulMap<F, S, T, U> {
    fn clone(&self) -> Self {
        StatefulMap(self.0.clone(), self.1, PhantomData)
    }
}

impl<F, S: Data + Default, T: Data, U: Data> Bolt for StatefulMap<F, S, T, U>
where
    F: FnMut(T, &mut S) -> U + Clone + Send + Sync + 'static,
{
    type Input = T;
    type Output = U;

    const HAS_FIELDS: bool = size_of::<F>() > 0;

    fn declare(&self, declarer: &mut Declarer<'_>) {
        declarer.state(self.1);
        let can_be_none = from_value::<S>(&Value::Null).is_ok();
        if can_be_none && to_value(&S::default()).is_ok_and(|default| default != Value::Null) {
            declarer.0.refuse(
                "its state can be `None`, which deletes it, but starts as another value: give the \
                 state's type a named field",
            );
        }
    }

    fn execute(&mut self, record: T, cx: &mut Context<'_, U>) -> Outcome {
        let mut state = self.1.get(cx).unwrap_or_default();
        let output = (self.0)(record, &mut state);
        self.1.put(cx, &state);
        cx.emit(output);
        Ok(())
    }
}

type Convert = dyn Fn(&Tuple<'_>, &mut Vec<Value>) -> Outcome + Send + Sync;

/// A bolt without state that writes one row for each tuple.
#[derive(Clone)]
pub(super) struct Converter {
    /// The fields of its output.
    fields: Vec<SmolStr>,
    /// By input.
    layouts: Vec<Layout>,
    convert: Arc<Convert>,
}
debug_as_type!(Converter);

impl Converter {
    pub(super) fn new(
        fields: Vec<SmolStr>,
        layouts: Vec<Layout>,
        convert: impl Fn(&Tuple<'_>, &mut Vec<Value>) -> Outcome + Send + Sync + 'static,
    ) -> Self {
        Converter { fields, layouts, convert: Arc::new(convert) }
    }
}

impl component::Bolt for Converter {
    fn declare(&self, declarer: &mut stream::Declarer) {
        declarer.stream(&Vec::from_iter(self.fields.iter().map(SmolStr::as_str)));
        check_layouts(&self.layouts, declarer);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let mut row = Vec::new();
        (self.convert)(tuple, &mut row).map(|()| cx.emit(&row))
    }

    fn may_keep_state_in_fields(&self) -> bool {
        false
    }
}
