//! The inputs on which an operator is most likely wrong: nulls, retractions, ties, and the edges of
//! its parameters.
//!
//! Each specification declares them with [`hard_inputs!`](crate::hard_inputs). On request the audit
//! counts those that arrive, which shows whether generated data gets through to the operator.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct HardInput {
    pub operator: &'static str,
    pub input: &'static str,
}

impl fmt::Display for HardInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.operator, self.input)
    }
}

/// Number of arrivals of each hard input that has arrived.
pub type HardInputCounts = BTreeMap<HardInput, u64>;

/// Collects the hard inputs of one step.
#[derive(Debug, Default)]
pub struct HardInputProbe(RefCell<Vec<HardInput>>);

impl HardInputProbe {
    pub fn note(&self, input: HardInput) {
        self.0.borrow_mut().push(input);
    }

    pub(crate) fn add_to(self, counts: &mut HardInputCounts) {
        for input in self.0.into_inner() {
            *counts.entry(input).or_default() += 1;
        }
    }
}

/// Declares the hard inputs of an operator, each with the condition that recognises it. Defines the
/// list `HARD_INPUTS` and the function `note_hard_inputs`.
///
/// A condition sees the key as it was before the input. It must not evaluate an expression of SQL,
/// which can send a request to a user's function.
#[macro_export]
macro_rules! hard_inputs {
    ($operator:literal, $new:ident: $incoming:ty; $($input:literal => $condition:expr;)+) => {
        const HARD_INPUTS: &[$crate::hard_input::HardInput] =
            &[$($crate::hard_input::HardInput { operator: $operator, input: $input }),+];

        fn note_hard_inputs($new: &$incoming, probe: &$crate::hard_input::HardInputProbe) {
            $(if $condition {
                probe.note($crate::hard_input::HardInput { operator: $operator, input: $input });
            })+
        }
    };
}
