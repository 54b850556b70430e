//! The two forms of a quantity: a range in a scenario, and a drawn value in a plan.

use std::fmt::Debug;

use stormglass_sim::settings::SettingsValue;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Between, Drift, Share, SignedSpan, Size, Text};

/// A quantity that can be drawn from a range.
pub trait Quantum: Text + SettingsValue + Copy + Ord + Debug {
    /// Encodes the value as a `u64`, preserving order.
    fn word(self) -> u64;
    /// Decodes a value from the result of [`Quantum::word`].
    fn of_word(word: u64) -> Self;
    /// Rounds the value to a number of significant decimal digits.
    fn rounded(self, digits: u32) -> Self {
        Self::of_word(rounded(self.word(), digits))
    }
    /// Caps a duration. Values of other types are returned unchanged.
    fn at_most(self, _longest: Span) -> Self {
        self
    }
}

/// Rounds to a number of significant decimal digits.
pub fn rounded(n: u64, digits: u32) -> u64 {
    let length = n.checked_ilog10().map_or(0, |log| log + 1);
    let unit = 10u64.pow(length.saturating_sub(digits));
    n.saturating_add(unit / 2) / unit * unit
}

/// Form of quantities: ranges ([`Stated`]) or values ([`Drawn`]).
pub trait Form: Clone + Debug + PartialEq + Eq {
    /// Representation of a quantity of type `T` in this form.
    type Of<T: Quantum>: Text + SettingsValue + Clone + Debug + PartialEq + Eq;
}

/// Form in which quantities are ranges, as in scenarios.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stated;

/// Form in which quantities are the values that a seed drew, as in plans.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drawn;

impl Form for Stated {
    type Of<T: Quantum> = Between<T>;
}
impl Form for Drawn {
    type Of<T: Quantum> = T;
}

/// Conversion of quantities from one form to another.
pub trait Pick<F: Form, G: Form> {
    /// Converts the quantity of `key`.
    fn pick<T: Quantum>(&mut self, key: &'static str, from: &F::Of<T>) -> G::Of<T>;
}

/// Conversion that takes the minimum of each range, for cases where only the kind of action
/// matters.
#[derive(Debug)]
pub struct PickMin;

impl Pick<Stated, Drawn> for PickMin {
    fn pick<T: Quantum>(&mut self, _: &'static str, from: &Between<T>) -> T {
        from.min
    }
}

impl Quantum for Span {
    fn word(self) -> u64 {
        self.as_nanos()
    }
    fn of_word(word: u64) -> Self {
        Span::nanos(word)
    }
    fn at_most(self, longest: Span) -> Self {
        self.min(longest)
    }
}
/// Implements [`Quantum`] for unsigned integers and their wrappers.
macro_rules! numbers {
    ($($type:ty: $value:ident => $word:expr, $number:ident => $of_word:expr;)+) => {$(
        impl Quantum for $type {
            fn word(self) -> u64 {
                let $value = self;
                $word
            }
            fn of_word($number: u64) -> Self {
                $of_word
            }
        }
    )+};
}
numbers! {
    u16: number => number.into(), word => word as u16;
    u32: number => number.into(), word => word as u32;
    Share: share => share.0.into(), word => Share(word as u32);
    Bandwidth: speed => speed.0, word => Bandwidth(word);
    Size: size => size.0, word => Size(word);
}

/// Encoding of zero for signed values (offset binary).
const SIGN_BIAS: u64 = 1 << 63;

impl Quantum for Drift {
    fn word(self) -> u64 {
        SIGN_BIAS.wrapping_add_signed(self.0.into())
    }
    fn of_word(word: u64) -> Self {
        Drift(word.wrapping_sub(SIGN_BIAS) as i64 as i32)
    }
    fn rounded(self, digits: u32) -> Self {
        let size = rounded(self.0.unsigned_abs().into(), digits) as i32;
        Drift(if self.0 < 0 { -size } else { size })
    }
}
impl Quantum for SignedSpan {
    fn word(self) -> u64 {
        SIGN_BIAS.wrapping_add_signed(self.0)
    }
    fn of_word(word: u64) -> Self {
        SignedSpan(word.wrapping_sub(SIGN_BIAS) as i64)
    }
    fn rounded(self, digits: u32) -> Self {
        let size = rounded(self.0.unsigned_abs(), digits) as i64;
        SignedSpan(if self.0 < 0 { -size } else { size })
    }
}
