//! Everything that a crate with its own topology needs. Start with a [`Dataflow`], and test it with
//! a [`Simulation`].
//!
//! A topology can have settings, which scenarios specify in `topology.settings`. They are any type
//! with the traits of `serde` and `schemars`:
//!
//! ```
//! use schemars::JsonSchema;
//! use serde::{Deserialize, Serialize};
//! use stormglass::prelude::*;
//!
//! #[derive(Serialize, Deserialize, JsonSchema)]
//! struct Width {
//!     readers: Option<u16>,
//! }
//!
//! fn wide(width: &Width) -> TopologyBuilder {
//!     let flow = Dataflow::new("wide");
//!     flow.spout::<String>("words", width.readers.unwrap_or(2)).sink("publish", 1);
//!     flow.finish()
//! }
//!
//! let registry = Registry::default().with_settings("wide", wide);
//! assert_eq!(registry.get("wide").unwrap().build().unwrap().tasks(), 3);
//! ```
//!
//! Less common items are in [`stormglass::api`](stormglass_api) and
//! [`stormglass::scenarios`](stormglass_scenarios).

pub use stormglass_api::component::{ComponentError, Record};
pub use stormglass_api::operators::basic::Deduplicate;
pub use stormglass_api::operators::pattern::{Pattern, Skip};
pub use stormglass_api::operators::window::{Evictor, SessionGap, Window, WindowTrigger};
pub use stormglass_api::state::cell::Ttl;
pub use stormglass_api::test_driver::TopologyHarness;
pub use stormglass_api::time::{TimeDomain, WatermarkStrategy};
pub use stormglass_api::topology::builder::TopologyBuilder;
pub use stormglass_api::typed::{
    Bolt, Context, Data, Dataflow, Declarer, Keyed, ListState, MapState, SideOutput, Stream, Timer,
    ValueState, WindowBounds,
};
pub use stormglass_inputs::rows::PublishedRow;
pub use stormglass_sim::time::Span;
pub use stormglass_sim::units::{Rate, Share, Size};
pub use stormglass_topologies::Registry;
pub use stormglass_verdict::checks::CheckKind;

pub use crate::files::hosts::Hosts;
pub use crate::testing::{Action, Cluster, Fault, Rows, Simulation, Target, Trigger};

/// The prelude of the layer below the typed one, in which records are tuples of [`Value`]s. Use it
/// for manual acks, look-ups, and operator or broadcast state.
///
/// [`Value`]: stormglass_api::value::Value
pub mod untyped {
    pub use stormglass_api::component::csv::RecordLayout;
    pub use stormglass_api::component::{
        Bolt, BoltContext, Collector, LookupRequest, Outcome, Spout, SpoutContext,
    };
    pub use stormglass_api::operators::basic::{Enrich, RunningAggregate, Transform};
    pub use stormglass_api::operators::changes::RowKind;
    pub use stormglass_api::operators::join::{Join, JoinInput, JoinKind};
    pub use stormglass_api::operators::window::{AVERAGE, COLLECT, COUNT, DISTINCT, MAX, MIN, SUM};
    pub use stormglass_api::state::{
        Aggregate, AggregatingState, BroadcastState, ListState, MapState, OperatorListState,
        ReducingState, ValueState,
    };
    pub use stormglass_api::test_driver::BoltHarness;
    pub use stormglass_api::time::Timer;
    pub use stormglass_api::topology::stream::{Declarer, TableAccess};
    pub use stormglass_api::topology::{ReadRecord, WholeInput};
    pub use stormglass_api::tuple::Tuple;
    pub use stormglass_api::value::Value;
    pub use stormglass_sql_formats::csv::CsvFormat;
    pub use stormglass_sql_formats::debezium::DebeziumJsonFormat;
    pub use stormglass_sql_formats::json::JsonFormat;
    pub use stormglass_sql_formats::raw::RawFormat;
    pub use stormglass_sql_formats::{FormatColumn, RowFormat, SqlType};
    pub use stormglass_topologies::topic::TopicSpout;
    pub use stormglass_topologies::words::Words;

    pub use super::{
        CheckKind, ComponentError, Deduplicate, Evictor, Hosts, Pattern, PublishedRow, Rate,
        Record, Registry, Rows, SessionGap, Share, Simulation, Size, Skip, Span, TopologyBuilder,
        TopologyHarness, Ttl, WatermarkStrategy, Window, WindowTrigger,
    };
}
