//! Types of the fields of actions: their form in scenarios and plans, and their description.
//!
//! The table of actions gives each field one of the marker types below. A `Form` is either `Stated`
//! (a scenario, with ranges) or `Drawn` (a plan, with the values that a seed chose).

use std::fmt::Debug;
use std::marker::PhantomData;

use stormglass_sim::settings::SettingsValue;
use stormglass_sim::time::Span;
use stormglass_sim::units::Text;

use super::words::DescribeValue;
use crate::scenario::Target;
use crate::units::{Drawn, Form, Pick, Quantum, Stated};

/// A kind of field: its type in each form, and how it is converted and described.
pub trait ActionField {
    /// Representation in a scenario or in a plan.
    type Of<F: Form>: SettingsValue + Clone + Debug + PartialEq + Eq;
    /// All values, if they are a closed set of names.
    const NAMES: &'static [&'static str] = &[];
    /// Whether the field may be omitted.
    const OPTIONAL: bool = false;
    /// Text that precedes the value in descriptions, if the field is optional.
    const PREFIX: &'static str = "";

    /// Returns the value of an omitted field without a default, if there is one.
    fn absent<F: Form>() -> Option<Self::Of<F>> {
        None
    }
    /// Converts a value to another form. `to` replaces a receiving end.
    fn map<F: Form, G: Form>(
        key: &'static str,
        from: &Self::Of<F>,
        to: Option<&Target>,
        pick: &mut impl Pick<F, G>,
    ) -> Self::Of<G>;
    /// Formats the value for the description of a fault.
    fn words(value: &Self::Of<Drawn>) -> String;
    /// Returns the text, with a leading space, that distinguishes kinds of faults; empty if the
    /// field does not.
    fn detail(_value: &Self::Of<Drawn>) -> String {
        String::new()
    }
    /// Whether plans omit the value because it is the default.
    fn is_silent<F: Form>(_value: &Self::Of<F>, _default: &Self::Of<Stated>) -> bool {
        false
    }
    /// Returns the receiving end of a link, if the field holds one.
    fn end<F: Form>(_value: &Self::Of<F>) -> Option<&Target> {
        None
    }
    /// Returns the duration of the action, if the field holds it.
    fn duration<F: Form>(_value: &Self::Of<F>) -> Option<&F::Of<Span>> {
        None
    }
}

/// A quantity: a range in scenarios.
#[derive(Debug)]
pub struct Each<T>(PhantomData<T>);
/// The duration of the action.
#[derive(Debug)]
pub struct ActionDuration;
/// The receiving end of a link.
#[derive(Debug)]
pub struct LinkEnd;
/// A field that may be absent.
#[derive(Debug)]
pub struct Maybe<K>(PhantomData<K>);
/// One of a closed set of names.
#[derive(Debug)]
pub struct Plain<T>(PhantomData<T>);
/// Whether both directions of a link are affected.
#[derive(Debug)]
pub struct Symmetric;

impl<T: Quantum + DescribeValue> ActionField for Each<T> {
    type Of<F: Form> = F::Of<T>;

    fn map<F: Form, G: Form>(
        key: &'static str,
        from: &F::Of<T>,
        _to: Option<&Target>,
        pick: &mut impl Pick<F, G>,
    ) -> G::Of<T> {
        pick.pick(key, from)
    }
    fn words(value: &T) -> String {
        value.describe()
    }
}

impl ActionField for ActionDuration {
    type Of<F: Form> = F::Of<Span>;
    const PREFIX: &'static str = ", down ";

    fn map<F: Form, G: Form>(
        key: &'static str,
        from: &F::Of<Span>,
        _to: Option<&Target>,
        pick: &mut impl Pick<F, G>,
    ) -> G::Of<Span> {
        pick.pick(key, from)
    }
    fn words(value: &Span) -> String {
        value.describe()
    }
    fn duration<F: Form>(value: &F::Of<Span>) -> Option<&F::Of<Span>> {
        Some(value)
    }
}

impl ActionField for LinkEnd {
    type Of<F: Form> = Target;
    const PREFIX: &'static str = " to ";

    fn map<F: Form, G: Form>(
        _key: &'static str,
        from: &Target,
        to: Option<&Target>,
        _pick: &mut impl Pick<F, G>,
    ) -> Target {
        to.unwrap_or(from).clone()
    }
    fn words(value: &Target) -> String {
        value.to_string()
    }
    fn detail(value: &Target) -> String {
        format!(" to {}", value.kind())
    }
    fn end<F: Form>(value: &Target) -> Option<&Target> {
        Some(value)
    }
}

impl<K: ActionField> ActionField for Maybe<K> {
    type Of<F: Form> = Option<K::Of<F>>;
    const NAMES: &'static [&'static str] = K::NAMES;
    const OPTIONAL: bool = true;

    fn absent<F: Form>() -> Option<Option<K::Of<F>>> {
        Some(None)
    }
    fn map<F: Form, G: Form>(
        key: &'static str,
        from: &Option<K::Of<F>>,
        to: Option<&Target>,
        pick: &mut impl Pick<F, G>,
    ) -> Option<K::Of<G>> {
        from.as_ref().map(|from| K::map::<F, G>(key, from, to, pick))
    }
    fn words(value: &Option<K::Of<Drawn>>) -> String {
        value.as_ref().map_or_else(String::new, |value| K::PREFIX.to_string() + &K::words(value))
    }
    fn detail(value: &Option<K::Of<Drawn>>) -> String {
        value.as_ref().map_or_else(String::new, K::detail)
    }
    fn end<F: Form>(value: &Option<K::Of<F>>) -> Option<&Target> {
        value.as_ref().and_then(K::end::<F>)
    }
    fn duration<F: Form>(value: &Option<K::Of<F>>) -> Option<&F::Of<Span>> {
        value.as_ref().and_then(K::duration::<F>)
    }
}

impl<T: Text + SettingsValue + DescribeValue + Copy + Debug + Eq> ActionField for Plain<T> {
    type Of<F: Form> = T;
    const NAMES: &'static [&'static str] = T::NAMES;

    fn map<F: Form, G: Form>(
        _key: &'static str,
        from: &T,
        _to: Option<&Target>,
        _pick: &mut impl Pick<F, G>,
    ) -> T {
        *from
    }
    fn words(value: &T) -> String {
        spaced(value.explain())
    }
    fn is_silent<F: Form>(value: &T, default: &T) -> bool {
        value == default
    }
    fn detail(value: &T) -> String {
        spaced(value.describe())
    }
}

/// Puts a space before `words`, unless they are empty.
fn spaced(words: String) -> String {
    if words.is_empty() { words } else { format!(" {words}") }
}

impl ActionField for Symmetric {
    type Of<F: Form> = bool;

    fn map<F: Form, G: Form>(
        _key: &'static str,
        from: &bool,
        _to: Option<&Target>,
        _pick: &mut impl Pick<F, G>,
    ) -> bool {
        *from
    }
    fn words(value: &bool) -> String {
        if *value { "" } else { " one way" }.to_string()
    }
    fn detail(value: &bool) -> String {
        Self::words(value)
    }
}
