//! The physical plan of a job: its topology, and the facts about it that checks need.
//!
//! A component is a spout, bolt or sink of the topology. A relation is a tree of logical operators,
//! and a step is a stateless operation that is chained after one.

use std::sync::Arc;

use stormglass_api::topology::Topology;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::description::TableDescription;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{SqlResult, TextRange, error_at};

use crate::job::{Insert, Job};
use crate::relation::changelog_mode::ChangelogTraits;
use crate::relation::determinism::UnstableValue;
use crate::relation::{Relation, ViewPath};
use crate::settings::ScriptNote;

/// The physical plan of a script.
#[derive(Debug)]
pub struct PlannedJob {
    pub job: Job,
    /// The topology, without an oracle for its results.
    pub topology: TopologyBuilder,
    pub notes: Vec<ScriptNote>,
    /// In the order of their names.
    pub sinks: Vec<PlannedSink>,
    /// The last entry of a component describes its output.
    pub emitters: Vec<EmittedRelation>,
    pub origins: Vec<Origin>,
    pub caveats: Vec<Caveat>,
    pub stateful_bolts: Vec<StatefulBolt>,
    /// The calls with `OVER` whose rows wait for the watermark.
    pub event_time_calls: Vec<OverCallSite>,
}

/// One use of a call with `OVER`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OverCallSite {
    location: TextRange,
    view_path: ViewPath,
}

impl OverCallSite {
    pub fn new(location: &TextRange, view_path: &[usize]) -> Self {
        OverCallSite { location: location.clone(), view_path: view_path.to_vec() }
    }
}

impl PlannedJob {
    /// Builds the topology.
    ///
    /// # Errors
    /// If the engine refuses it.
    pub fn build(&self) -> SqlResult<Topology> {
        self.topology.clone().build().map_err(|why| error_at(&(0..0), why.to_string(), ""))
    }

    pub fn inserts_into(&self, sink: &PlannedSink) -> Vec<&Insert> {
        self.job.inserts.iter().filter(|insert| insert.sink == sink.name).collect()
    }
}

#[derive(Clone, Debug)]
pub struct PlannedSink {
    pub name: String,
    /// The union of its queries, with the steps that check and format their rows.
    pub relation: Relation,
    pub upsert_key: Option<Vec<usize>>,
    pub has_updates: bool,
    /// Whether the `NOT NULL` enforcer can drop an update of a key, so that the old row stays.
    pub can_drop_updates: bool,
    /// Whether a replay with another order or timing of its inputs can write other keys.
    pub replay_can_differ: bool,
    /// Whether the plan proves that no two rows share the upsert key.
    pub has_unique_key: bool,
}

/// The rows that a component emits: those of a relation, after further steps.
#[derive(Clone, Debug)]
pub struct EmittedRelation {
    pub component: String,
    pub relation: Relation,
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug)]
pub struct StatefulBolt {
    pub name: String,
    /// Position of its clause or statement in the script, in bytes.
    pub offset: usize,
    /// The operator; `None` for the materializer of a sink.
    pub relation: Option<Relation>,
    /// For a join by time: the longest distance of matching rows in milliseconds.
    pub interval: Option<i64>,
    /// Whether the first input has updates.
    pub retracts: bool,
}

/// A property of a plan that can make a sink differ from the batch result of its query.
#[derive(Clone, Debug)]
pub struct Caveat {
    pub kind: CaveatKind,
    /// Name of the sink in the topology.
    pub sink: String,
    /// Byte range in the script.
    pub location: TextRange,
}

#[derive(Clone, Debug)]
pub enum CaveatKind {
    Expiry(ExpiringState),
    /// A value can differ between a row and its retraction.
    UnstableRetraction(UnstableValue),
    /// The sink's primary key, given as text, is not an upsert key of the query, and no
    /// materializer compensates for that.
    NoUpsertKey(Arc<TableDescription>, String),
    /// Several inserts with updates write to one table with a key.
    SharedSink(Arc<TableDescription>),
    /// A value in the key of a sink without transactions can differ in a replay.
    UnstableReplay(Arc<TableDescription>, UnstableValue),
    /// A replay into a non-transactional sink can form different mini-batches.
    ReplayedMiniBatch(Arc<TableDescription>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExpiringState {
    /// Empty until the bolt is planned.
    pub bolt: String,
    pub content: StateContent,
    pub ttl: Span,
    /// Whether the time comes from the hint `STATE_TTL`, and not from the settings.
    pub is_hint: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StateContent {
    Groups,
    /// The earlier rows of an `OVER`.
    Frames,
    Ranking,
    FirstRows,
    LatestRows,
    /// The rows of the input of a join with this index.
    JoinSide(usize),
    /// Both sides of a temporal join.
    Versions,
    Materializer,
}

/// An operator of a query, with the component that emits its rows.
#[derive(Clone, Debug)]
pub struct TracedOperator {
    pub relation: Relation,
    pub component: String,
    /// Milliseconds by which an interval join holds back the watermark.
    pub delay: i64,
    pub changes: ChangelogTraits,
    /// Whether the consumer takes upserts.
    pub omits_before: bool,
}

/// The part of the script that a component computes.
#[derive(Clone, Debug)]
pub struct Origin {
    pub component: String,
    /// The name of the operator in SQL terms.
    pub operator: &'static str,
    pub place: OriginPlace,
}

#[derive(Clone, Debug)]
pub enum OriginPlace {
    /// The declared name of the table that is scanned.
    Table(String),
    /// The operator's clause, or else its statement.
    Clause(TextRange),
}
