//! Numbers with units, as written in scenarios: `"2s"`, `"1Gbit/s"`, `"5k/s"`, `"0.1%"`.
//!
//! Most types come from [`stormglass_sim::units`]. This module adds quantities that are ranges
//! until a seed draws a value.

pub use stormglass_sim::units::{
    Bandwidth, Between, Drift, Rate, Share, SignedSpan, Size, Text, UnitError,
};

mod form;
#[cfg(test)]
mod tests;

pub use form::{Drawn, Form, Pick, PickMin, Quantum, Stated, rounded};
#[doc(hidden)]
pub use stormglass_sim::names as plain_names;

/// Declares an enum of kebab-case names, with serde support so that rows and manifests can hold it.
#[macro_export]
macro_rules! names {
    ($(#[$doc:meta])* $name:ident, $($rest:tt)+) => {
        $crate::units::plain_names! { $(#[$doc])* $name, $($rest)+ }
        impl ::serde::Serialize for $name {
            fn serialize<S: ::serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.serialize_str(self.name())
            }
        }
        impl<'de> ::serde::Deserialize<'de> for $name {
            fn deserialize<D: ::serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let name = <String as ::serde::Deserialize>::deserialize(from)?;
                <$name as $crate::units::Text>::parse(&name)
                    .map_err(|error| ::serde::de::Error::custom(error.message))
            }
        }
    };
}
pub use names;
