//! The inputs on which an operator is most likely wrong: nulls, retractions, ties, and the edges of
//! its parameters.
//!
//! Each specification declares them with [`edge_cases!`](crate::edge_cases). On request the audit
//! counts those that arrive, which shows whether generated data gets through to the operator.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct EdgeCase {
    pub operator: &'static str,
    pub input: &'static str,
}

impl fmt::Display for EdgeCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.operator, self.input)
    }
}

/// Number of arrivals of each edge case that has arrived.
pub type EdgeCaseCounts = BTreeMap<EdgeCase, u64>;

/// Collects the edge cases of one step.
#[derive(Debug, Default)]
pub struct EdgeCaseProbe(RefCell<Vec<EdgeCase>>);

impl EdgeCaseProbe {
    pub fn note(&self, input: EdgeCase) {
        self.0.borrow_mut().push(input);
    }

    pub(crate) fn add_to(self, counts: &mut EdgeCaseCounts) {
        for input in self.0.into_inner() {
            *counts.entry(input).or_default() += 1;
        }
    }
}

/// Declares the edge cases of an operator, each with the condition that recognises it. Defines the
/// list `EDGE_CASES` and the function `note_edge_cases`.
///
/// A condition sees the key as it was before the input. It must not evaluate an expression of SQL,
/// which can send a request to a user's function.
#[macro_export]
macro_rules! edge_cases {
    ($operator:literal, $new:ident: $incoming:ty; $($input:literal => $condition:expr;)+) => {
        const EDGE_CASES: &[$crate::edge_case::EdgeCase] =
            &[$($crate::edge_case::EdgeCase { operator: $operator, input: $input }),+];

        fn note_edge_cases($new: &$incoming, probe: &$crate::edge_case::EdgeCaseProbe) {
            $(if $condition {
                probe.note($crate::edge_case::EdgeCase { operator: $operator, input: $input });
            })+
        }
    };
}
