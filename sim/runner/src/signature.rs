//! The key by which failures are grouped.

use std::fmt;

/// A kind of failure. Parts that do not apply are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Signature {
    /// The invariant that broke first.
    pub invariant: String,
    /// The part of the system that broke it.
    pub component: String,
    /// The phase of the run in which it broke.
    pub phase: String,
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.invariant)?;
        let parts = [("of", &self.component), ("in", &self.phase)];
        let mut parts = parts.into_iter().filter(|(_, part)| !part.is_empty());
        parts.try_for_each(|(word, part)| write!(f, " {word} {part}"))
    }
}
