//! The window and aggregate options of the topology `generated`, and the values to draw for them.
//!
//! To *draw* a value is to choose it at random for a generated job. The module `draws` explains the
//! rows of `drawn!`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_api::operators::window::{
    AVERAGE, Assigner, COLLECT, COUNT, DISTINCT, Evictor, MAX, MIN, SUM, SessionGap, Window,
    WindowTrigger,
};
use stormglass_api::state::Aggregate;
use stormglass_api::time::TimeDomain;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use super::draws::{DrawnOption, drawn};

pub(super) const SIZE: DrawnOption = drawn! { "tumbling window":
    "short", 1, [] => "window.size = '<<100|200|300>>ms'";
    "long", 2, [] => "window.size = '<<400|600|1000>>ms'";
};

pub(super) const SLIDE: DrawnOption = drawn! { "sliding window":
    "whole slides", 2, [] => "window.size = '600ms', window.slide = '<<200|300>>ms'";
    "a part of a slide", 2, [] => "window.size = '500ms', window.slide = '<<200|300|400>>ms'";
    "with gaps", 1, [] => "window.size = '<<200|300>>ms', window.slide = '500ms'";
};

pub(super) const GAP: DrawnOption = drawn! { "gap of a session":
    "fixed", 3, [] => "window.gap = '<<100|100|200|200|300>>ms'";
    "from a field", 1, [Shaped] => "window.gap = '100ms', window.gap-by-field = true";
};

pub(super) const COUNTS: DrawnOption = drawn! { "sliding count":
    "any", 1, [] => "window.keeps-last = <<1|2|4>>, window.fires-after = <<1|2|3>>";
};

pub(super) const OFFSET: DrawnOption = drawn! { "offset of a window":
    "none", 2, [] => "";
    "some", 1, [] => "window.offset = <<100|-100|1|3600100>>";
};

pub(super) const TRIGGER: DrawnOption = drawn! { "trigger of a window":
    "event time", 4, [] => "window.purging = <<false|false|true>>";
    "count", 3, [Ordered] => "window.fires-after = <<1|2|3|4>>, window.purging = <<false|true>>";
    "continuous", 3, [Ordered] =>
        "window.fires-every = '<<100|200|300>>ms', window.purging = <<false|true>>";
    "end of stream", 1, [] => "window.fires-once = true";
};

pub(super) const EVICTOR: DrawnOption = drawn! { "evictor":
    "none", 4, [] => "";
    "count", 1, [Ordered] => "window.keeps-last = <<1|2|3>>";
    "time", 1, [] => "window.keeps-within = '<<100|200>>ms'";
};

pub(super) const LATENESS: DrawnOption = drawn! { "lateness of a window":
    "none", 6, [] => "";
    "allowed", 6, [Ordered] => "window.lateness = '<<100|200|600>>ms'";
    "retained", 2, [Ordered] => "window.lateness = '<<0|200>>ms', window.retention = '600ms'";
    "processing time", 1, [Ordered] => "window.processing-time = true";
};

pub(super) const AGGREGATE: DrawnOption = drawn! { "aggregate of an operator":
    "sum", 4, [] => "aggregate = 'sum'";
    "count", 1, [] => "aggregate = 'count'";
    "average", 3, [AnyType] => "aggregate = 'average'";
    "distinct", 2, [] => "aggregate = 'distinct'";
    "collect", 2, [AnyType, Ordered, Costly] => "aggregate = 'collect'";
    "extreme", 2, [AnyType] => "aggregate = '<<min|max>>'";
    "of a user", 1, [] => "aggregate = 'highest'";
};

/// Window options. Each overrides the default of the operator's kind.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct WindowOptions {
    /// Length of a window.
    size: Option<Span>,
    /// Time between the starts of windows with a `size`.
    slide: Option<Span>,
    /// Offset of the window starts, in milliseconds.
    offset: Option<i64>,
    /// Gap of a session.
    gap: Option<Span>,
    /// Whether the gap is multiplied by the field `part`, which a "shape" emits.
    gap_by_field: bool,
    /// Number of tuples of a count trigger.
    fires_after: Option<i64>,
    /// Interval of a continuous trigger.
    fires_every: Option<Span>,
    /// Whether a window fires only at its end, and not again for late tuples.
    fires_once: bool,
    /// Whether a firing clears the window.
    purging: bool,
    /// Number of tuples that a count evictor keeps.
    keeps_last: Option<i64>,
    /// Span that a time evictor keeps.
    keeps_within: Option<Span>,
    /// Allowed lateness.
    lateness: Option<Span>,
    /// Time for which a closed window is retained.
    retention: Option<Span>,
    /// Whether windows use processing time instead of event time.
    processing_time: bool,
}

impl WindowOptions {
    /// Returns `usual`, the default window of the operator's kind, with these options applied.
    pub(super) fn apply(self, usual: Window) -> Window {
        let mut window = Window { assigner: self.assigner().unwrap_or(usual.assigner), ..usual };
        let intended = self.intended(window.clone());
        window = self.offset.into_iter().fold(window, Window::offset);
        window = self.trigger().into_iter().fold(window, Window::trigger);
        window = self.evictor().into_iter().fold(window, Window::evictor);
        window = self.lateness.into_iter().fold(window, Window::lateness);
        window = self.retention.into_iter().fold(window, Window::retention);
        window = if self.purging { window.purging() } else { window };
        window = if self.processing_time { window.processing_time() } else { window };
        assert_eq!(window, intended, "the methods of `Window` have built another window");
        window
    }

    /// Sets the options directly, to cross-check the builder methods of [`Window`], which the audit
    /// trusts.
    fn intended(self, mut usual: Window) -> Window {
        if let Assigner::Sliding { offset, .. } = &mut usual.assigner {
            *offset = self.offset.unwrap_or(*offset);
        }
        Window {
            assigner: usual.assigner,
            trigger: self.trigger().unwrap_or(usual.trigger),
            is_purging: self.purging || usual.is_purging,
            evictor: self.evictor().or(usual.evictor),
            lateness: self.lateness.map_or(usual.lateness, Span::as_millis),
            retention: self.retention.map_or(usual.retention, Span::as_millis),
            domain: if self.processing_time { TimeDomain::Processing } else { usual.domain },
        }
    }

    fn assigner(self) -> Option<Assigner> {
        let window = match (self.gap, self.slide) {
            (Some(unit), _) if self.gap_by_field => {
                Window::session(SessionGap::Field("part".into(), unit))
            }
            (Some(gap), _) => Window::session(SessionGap::Fixed(gap)),
            (None, Some(slide)) => Window::sliding(self.size?, slide),
            (None, None) => Window::tumbling(self.size?),
        };
        Some(window.assigner)
    }

    fn trigger(self) -> Option<WindowTrigger> {
        let once = self.fires_once.then_some(WindowTrigger::EndOfStream);
        let continuous = self.fires_every.map(WindowTrigger::Continuous);
        self.fires_after.map(WindowTrigger::Count).or(continuous).or(once)
    }

    fn evictor(self) -> Option<Evictor> {
        self.keeps_last.map(Evictor::Count).or(self.keeps_within.map(Evictor::Time))
    }
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(super) enum AggregateName {
    #[default]
    Sum,
    Count,
    Average,
    Distinct,
    Collect,
    Min,
    Max,
    Highest,
}

impl AggregateName {
    pub(super) fn function(self) -> &'static dyn Aggregate {
        match self {
            AggregateName::Sum => SUM,
            AggregateName::Count => COUNT,
            AggregateName::Average => AVERAGE,
            AggregateName::Distinct => DISTINCT,
            AggregateName::Collect => COLLECT,
            AggregateName::Min => MIN,
            AggregateName::Max => MAX,
            AggregateName::Highest => &Highest,
        }
    }
}

/// A user's aggregate whose accumulator can be null.
#[derive(Debug)]
struct Highest;

impl Aggregate for Highest {
    fn create(&self) -> Value {
        Value::Null
    }
    fn add(&self, highest: &mut Value, item: &Value) {
        if *item > *highest {
            highest.clone_from(item);
        }
    }
    fn merge(&self, highest: &mut Value, other: &Value) {
        self.add(highest, other);
    }
    fn result(&self, highest: &Value) -> Value {
        highest.clone()
    }
}
