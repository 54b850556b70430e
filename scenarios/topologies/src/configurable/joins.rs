//! The join options of the topology `generated`, and the values to draw for them.
//!
//! To *draw* a value is to choose it at random for a generated job. The module `draws` explains the
//! rows of `drawn!`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_api::operators::join::{IntervalJoin, Join, JoinInput, JoinKind};
use stormglass_sim::time::Span;

use super::draws::{DrawnOption, drawn};

pub(super) const SIDES: DrawnOption = drawn! { "sides of a join":
    "two inputs", 5, [] => "";
    "one input", 1, [SelfJoin] => "join.with-itself = true";
};

pub(super) const OUTER: DrawnOption = drawn! { "outer sides of a join":
    "none", 1, [] => "join.outer = 'none'";
    "left", 1, [] => "join.outer = 'left'";
    "right", 1, [] => "join.outer = 'right'";
    "both", 2, [] => "join.outer = 'both'";
};

pub(super) const OUTER_LEFT: DrawnOption = drawn! { "outer side of a join with a table":
    "none", 1, [] => "join.outer = 'none'";
    "left", 1, [] => "join.outer = 'left'";
};

pub(super) const INTERVAL: DrawnOption = drawn! { "interval of a join":
    "around", 2, [] => "join.from = <<-100|0>>, join.to = <<0|100|200>>";
    "later", 1, [] => "join.from = 100, join.to = <<100|300>>";
    "earlier", 1, [] => "join.from = <<-300|-100>>, join.to = -100";
};

/// Without retention, a tuple at the watermark matches only the partners that have not been dropped
/// yet, so the result depends on the order.
pub(super) const RETENTION: DrawnOption = drawn! { "retention of a join":
    "none", 2, [Ordered] => "";
    "some", 1, [] => "join.retention = '<<1|100>>ms'";
};

pub(super) const PAIRED_WINDOW: DrawnOption = drawn! { "window of a join":
    "tumbling", 3, [] => "window.size = '<<100|200|300>>ms'";
    "sliding", 1, [] => "window.size = '200ms', window.slide = '<<100|300>>ms'";
};

pub(super) const GROUPED_WINDOW: DrawnOption = drawn! { "window of a co-group":
    "sliding", 1, [] => "window.size = '400ms', window.slide = '<<300|400|500>>ms'";
    "session", 1, [] => "window.gap = '100ms'";
};

/// Options of joins.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct JoinOptions {
    /// The sides whose tuples are also emitted without a match. If unset, it depends on the
    /// operator's kind.
    outer: Option<OuterSides>,
    /// Whether the only input is on both sides.
    with_itself: bool,
    /// Lower bound of an interval join, in milliseconds.
    from: i64,
    /// Upper bound of an interval join, in milliseconds.
    to: i64,
    /// Additional time for which an interval join keeps tuples.
    retention: Span,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum OuterSides {
    None,
    Left,
    Right,
    Both,
}

impl Default for JoinOptions {
    fn default() -> Self {
        JoinOptions { outer: None, with_itself: false, from: -100, to: 200, retention: Span::ZERO }
    }
}

impl JoinOptions {
    pub(super) fn build(self, input: JoinInput, default_kind: JoinKind) -> Join {
        let join = match self.with_itself {
            true => Join::with_itself(input),
            false => Join::new(input.clone(), input),
        };
        join.kind(self.outer.map_or(default_kind, |outer| match outer {
            OuterSides::None => JoinKind::Inner,
            OuterSides::Left => JoinKind::Left,
            OuterSides::Right => JoinKind::Right,
            OuterSides::Both => JoinKind::Full,
        }))
    }

    pub(super) fn interval(self, join: Join) -> IntervalJoin {
        join.between(self.from, self.to).retention(self.retention)
    }
}
