//! Everything that a crate with its own topology needs, with one `use` and one dependency:
//!
//! ```
//! use stormglass::prelude::*;
//!
//! const SEEN: ValueState = ValueState::new(0, "seen");
//!
//! /// Emits each word the first time that it comes.
//! #[derive(Clone, Debug)]
//! struct Distinct;
//!
//! impl Bolt for Distinct {
//!     fn declare(&self, declarer: &mut Declarer) {
//!         declarer.stream(&["word"]).state(SEEN);
//!     }
//!     fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
//!         if cx.get(SEEN).is_none() {
//!             cx.put(SEEN, true.into());
//!             cx.emit(tuple.values);
//!         }
//!         Ok(())
//!     }
//! }
//!
//! let mut builder = TopologyBuilder::new("distinct");
//! builder.spout("words", Words, 2);
//! builder.bolt("distinct", Distinct, 4).fields("words", &["word"]);
//! builder.sink("publish", 1).shuffle("distinct");
//! assert!(builder.build().is_ok());
//! ```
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
//!     let mut builder = TopologyBuilder::new("wide");
//!     builder.spout("words", Words, width.readers.unwrap_or(2));
//!     builder.sink("publish", 1).shuffle("words");
//!     builder
//! }
//!
//! let registry = Registry::default().with_settings("wide", wide);
//! assert_eq!(registry.get("wide").unwrap().build().unwrap().tasks(), 3);
//! ```
//!
//! Less common items are in [`stormglass::api`](stormglass_api) and
//! [`stormglass::scenarios`](stormglass_scenarios).

pub use stormglass_api::component::csv::RecordLayout;
pub use stormglass_api::component::{
    Bolt, BoltContext, Collector, ComponentError, LookupRequest, Outcome, Record, Spout,
    SpoutContext,
};
pub use stormglass_api::operators::basic::{Deduplicate, Enrich, RunningAggregate, Transform};
pub use stormglass_api::operators::changes::RowKind;
pub use stormglass_api::operators::join::{Join, JoinInput, JoinKind};
pub use stormglass_api::operators::pattern::{Pattern, Skip};
pub use stormglass_api::operators::window::{
    AVERAGE, COLLECT, COUNT, DISTINCT, Evictor, MAX, MIN, SUM, SessionGap, Window, WindowTrigger,
};
pub use stormglass_api::state::cell::Ttl;
pub use stormglass_api::state::{
    Aggregate, AggregatingState, BroadcastState, ListState, MapState, OperatorListState,
    ReducingState, ValueState,
};
pub use stormglass_api::test_driver::{BoltHarness, TopologyHarness};
pub use stormglass_api::time::{Timer, WatermarkStrategy};
pub use stormglass_api::topology::builder::TopologyBuilder;
pub use stormglass_api::topology::stream::{Declarer, TableAccess};
pub use stormglass_api::topology::{ReadRecord, WholeInput};
pub use stormglass_api::tuple::Tuple;
pub use stormglass_api::value::Value;
pub use stormglass_inputs::rows::PublishedRow;
pub use stormglass_sim::time::Span;
pub use stormglass_sim::units::{Rate, Share, Size};
pub use stormglass_sql_formats::csv::CsvFormat;
pub use stormglass_sql_formats::debezium::DebeziumJsonFormat;
pub use stormglass_sql_formats::json::JsonFormat;
pub use stormglass_sql_formats::raw::RawFormat;
pub use stormglass_sql_formats::{FormatColumn, RowFormat, SqlType};
pub use stormglass_topologies::Registry;
pub use stormglass_topologies::topic::TopicSpout;
pub use stormglass_topologies::words::Words;
pub use stormglass_verdict::checks::CheckKind;

pub use crate::files::hosts::Hosts;
pub use crate::testing::{Rows, Simulation};
