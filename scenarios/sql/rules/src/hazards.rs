//! Hazards: behaviour that is part of Flink's design, but can make a sink differ from the batch
//! result of its query.
//!
//! The planner records *caveats*, which are risky properties of a plan. This module turns them into
//! hazards with a message and a remedy.

use std::ops::Range;

use stormglass_sim::time::Span;
use stormglass_sim::units::Names;
use stormglass_sql_formats::table::description::{TableConnector, TableDescription};
pub use stormglass_sql_plan::is_bounded;
use stormglass_sql_plan::physical::facts::{
    Caveat, CaveatKind, ExpiringState, PlannedJob, PlannedSink, StateContent,
};
use stormglass_sql_plan::{Explanation, Script, duration_text, parse_duration};

/// The cause of a hazard. The guide shows the comments of the variants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Names)]
pub enum HazardKind {
    /// State expires while rows still need it.
    Ttl,
    /// A retraction differs from the row that it retracts, because of `NOW()`, `UUID()`, metadata
    /// or a look-up.
    NonDeterministic,
    /// Different rows share one sink key, so a retraction deletes a key that another row still has;
    /// or change events arrive out of order.
    Disorder,
    /// A replay does not overwrite every key that the failed attempt wrote.
    Recovery,
    /// A change event arrives twice.
    Duplicates,
    /// One update changes the primary key.
    KeyChange,
    /// The old row of a change event has only its key.
    PartialOldRow,
    /// A topic updates or deletes a row whose insert it no longer contains.
    UnknownRetraction,
    /// An update without its old row is skipped.
    LostUpdate,
    /// The result depends on the arrival order of rows: ties, including equal times, decide which
    /// version of a key is kept, or the query uses a function such as `LAST_VALUE`.
    ArrivalOrder,
    /// A row arrives behind the watermark.
    LateRows,
    /// A row with a future timestamp advances the watermark.
    Watermark,
    /// A table without new records holds the watermark back, as in a temporal join with a table
    /// that seldom changes.
    StuckWatermark,
    /// A delete in a versioned table lacks its own event time, so it applies retroactively or has
    /// no effect.
    VersionTime,
    /// An update reaches a sink as a delete and an insert.
    BriefDelete,
    /// Rows that exist together share a key of the sink, and no `ON CONFLICT` chooses among them.
    /// The query causes that, or a sample shows it.
    SinkKey,
    /// Rows of different shards share the primary key by which a source is deduplicated.
    SourceKey,
    /// Checkpoints are off: files and transactions are not committed, and a failure ends the job or
    /// makes it read all input again.
    NoCheckpoints,
    /// Rows tie for a place in a top-N, so their order of arrival decides. Only a warning.
    RankTie,
}

impl HazardKind {
    /// Returns the name of this hazard in one sink. It survives edits of the script.
    pub fn id(self, sink: &str) -> String {
        format!("{}:{sink}", self.name())
    }

    /// Returns the kind in a name or in an [id](Self::id).
    pub fn of_id(id: &str) -> Option<HazardKind> {
        Self::ALL.iter().copied().find(|kind| id.split(':').next() == Some(kind.name()))
    }

    /// Whether the `allowed` names and ids accept this hazard in `sink`.
    pub fn is_allowed(self, sink: &str, allowed: &[String]) -> bool {
        // Ignore the `=limit` suffix of an entry. It bounds the count in the user's data, which a
        // run checks.
        let mut ids = allowed.iter().filter_map(|entry| entry.split('=').next());
        ids.any(|id| id == self.name() || id == self.id(sink))
    }
}

/// A way in which a sink can differ from the batch result of its query. Whether it does depends on
/// the run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlanHazard {
    pub kind: HazardKind,
    /// Name of the sink in the topology.
    pub sink: String,
    /// Byte range in the script.
    pub location: Range<usize>,
    pub message: String,
    pub remedy: String,
    /// Set for the kind `Ttl`.
    pub state: Option<ExpiringState>,
    /// Whether the cause is a change of a table that is looked up.
    pub is_lookup: bool,
}

pub(crate) const AUTO_COMMIT: &str = "properties.enable.auto.commit";

fn has_value(table: &TableDescription, key: &str, value: &str) -> bool {
    table.option(key).is_some_and(|own| own.eq_ignore_ascii_case(value))
}

/// Group offsets are the default of `kafka`. `upsert-kafka` always reads from the earliest ones.
fn starts_at_group_offsets(table: &TableDescription) -> bool {
    let mode = table.option("scan.startup.mode").unwrap_or("group-offsets");
    table.connector == TableConnector::Kafka && mode.eq_ignore_ascii_case("group-offsets")
}

/// Whether a source without state begins at the latest offsets.
pub fn starts_at_end(table: &TableDescription) -> bool {
    has_value(table, "scan.startup.mode", "latest-offset")
        || starts_at_group_offsets(table)
            && has_value(table, "properties.auto.offset.reset", "latest")
}

/// Whether a source without state can begin later at each restart: at the latest offsets, or at
/// those that Kafka's client commits automatically.
pub fn has_moving_start(table: &TableDescription) -> bool {
    starts_at_end(table) || starts_at_group_offsets(table) && has_value(table, AUTO_COMMIT, "true")
}

/// Returns the interval of Kafka's auto-commit, if it alone moves the start of a source.
pub fn auto_commit_interval(table: &TableDescription) -> Option<Span> {
    let interval = table.option("properties.auto.commit.interval.ms").unwrap_or("5000");
    let moves = has_moving_start(table) && !starts_at_end(table);
    parse_duration(interval).filter(|span| moves && !span.is_zero())
}

/// Returns the maximum rows and the flush interval of a JDBC sink's buffer, unless the plan already
/// models that buffer.
pub fn sink_buffer(table: &TableDescription) -> Option<(usize, Span)> {
    let rows = table.option("sink.buffer-flush.max-rows");
    let interval = table.option("sink.buffer-flush.interval");
    let limits = (rows.unwrap_or("100").parse().ok()?, parse_duration(interval.unwrap_or("1 s"))?);
    let is_planned = !table.key.is_empty() && rows.or(interval).is_some() && !limits.1.is_zero();
    (table.connector == TableConnector::Jdbc && !is_planned).then_some(limits)
}

/// Plans a script again, and returns the hazards of all its sinks.
pub fn script_hazards(script: &Script) -> Vec<PlanHazard> {
    script.plan("job").map_or(Vec::new(), |planned| hazards_of(&planned.caveats))
}

/// Returns the hazards that can explain wrong rows of one sink in a run.
pub fn sink_hazards(planned: &PlannedJob, sink: &PlannedSink) -> Vec<PlanHazard> {
    let mut hazards = hazards_of(&planned.caveats);
    hazards.retain(|hazard| hazard.sink == sink.name);
    // Many plans allow this and few runs show it, so it is not among the hazards of the script.
    if let Some(insert) = planned.inserts_into(sink).pop()
        && sink.replay_can_differ
    {
        let target = insert.target.map(|at| &*planned.job.tables[at].description);
        let rebuild = "write to a transactional sink, or rebuild the table after a failure";
        let (kind, remedy) =
            (HazardKind::Recovery, target.and_then(transaction_remedy).unwrap_or(rebuild));
        hazards.push(PlanHazard::new(kind, &sink.name, &insert.location, OTHER_REPLAY, remedy));
    }
    hazards
}

/// Returns the texts of `EXPLAIN`, `DESCRIBE` and `SHOW`, each with the number of its statement.
/// A plan is followed by its hazards.
pub fn explanations(script: &Script) -> Vec<(usize, String)> {
    let line = |hazard: PlanHazard| format!("Hazard {}: {}\n", hazard.kind.name(), hazard.message);
    let with_hazards = |Explanation { statement, text, caveats }: &Explanation| {
        (*statement, text.clone() + &String::from_iter(hazards_of(caveats).into_iter().map(line)))
    };
    script.explanations().iter().map(with_hazards).collect()
}

/// Converts caveats to hazards. Duplicates are removed, except among those about expiring state.
fn hazards_of(caveats: &[Caveat]) -> Vec<PlanHazard> {
    let mut hazards = Vec::new();
    for hazard in caveats.iter().map(PlanHazard::of_caveat) {
        if hazard.state.is_some() || !hazards.contains(&hazard) {
            hazards.push(hazard);
        }
    }
    hazards
}

const OTHER_REPLAY: &str = "a failed attempt wrote to the sink, and the replay, which saw its \
    inputs in another order or at another time, did not write the same keys";

const STABLE_KEY: &str =
    "derive the key only from the input rows, or write to a transactional sink";

/// Returns the option that hides the rows of a failed attempt, if the sink has one.
fn transaction_remedy(sink: &TableDescription) -> Option<&'static str> {
    (sink.connector == TableConnector::UpsertKafka)
        .then_some("write with 'sink.delivery-guarantee' = 'exactly-once'")
}

/// Returns message and remedy for state with a time to live.
fn describe_expiry(state: &ExpiringState) -> (String, String) {
    let effect = match state.content {
        StateContent::Groups => "a group or one of its values is forgotten, and starts again",
        StateContent::Frames => "OVER forgets the earlier rows of a partition",
        StateContent::Ranking => "a ranking forgets rows, which then stay in the result",
        StateContent::FirstRows => "a key is forgotten, and its duplicates pass",
        StateContent::LatestRows => {
            "the latest row of a key is forgotten: an update counts twice, and a delete is lost"
        }
        StateContent::JoinSide(0) => "a join forgets the rows of its left side",
        StateContent::JoinSide(_) => "a join forgets the rows of its right side",
        StateContent::Versions => {
            "a temporal join forgets the versions of a key, and the rows that wait"
        }
        StateContent::Materializer => {
            "the materializer forgets the rows of a key, and their deletes are lost"
        }
    };
    let source = if state.is_hint { "the hint STATE_TTL" } else { "'table.exec.state.ttl'" };
    (
        format!("after a time to live of {}, {effect}", duration_text(state.ttl.as_millis())),
        format!("raise {source} so that rows do not expire while needed"),
    )
}

/// Returns kind, message and remedy of the hazard that follows from a caveat.
fn describe(caveat: &CaveatKind) -> (HazardKind, String, String) {
    match caveat {
        CaveatKind::Expiry(state) => {
            let (message, remedy) = describe_expiry(state);
            (HazardKind::Ttl, message, remedy)
        }
        CaveatKind::UnstableRetraction(value) => {
            (HazardKind::NonDeterministic, value.in_retraction(), value.remedy().into())
        }
        CaveatKind::NoUpsertKey(table, key) => {
            let message = format!(
                "the key {key} of `{}` is not an upsert key of the query: a retraction deletes \
                 the key even if another row still has it",
                table.declared_name
            );
            let remedy = "leave 'table.exec.sink.upsert-materialize' at AUTO, and let any ON \
                          CONFLICT be DO DEDUPLICATE";
            (HazardKind::Disorder, message, remedy.into())
        }
        CaveatKind::SharedSink(table) => {
            let message = format!(
                "several INSERTs write to `{}`: each replaces and deletes the rows of the others",
                table.declared_name
            );
            let remedy = "combine the queries with a join or UNION ALL in one INSERT";
            (HazardKind::Disorder, message, remedy.into())
        }
        CaveatKind::UnstableReplay(table, value) => {
            let message = format!(
                "{} can differ in a replay: `{}` keeps the failed attempt's keys",
                value.subject, table.declared_name
            );
            let remedy = transaction_remedy(table).unwrap_or(STABLE_KEY);
            (HazardKind::Recovery, message, remedy.into())
        }
        CaveatKind::ReplayedMiniBatch(table) => {
            let message = format!(
                "a replay can put a change and its retraction in one mini-batch: `{}` then keeps \
                 the failed attempt's row",
                table.declared_name
            );
            let remedy = transaction_remedy(table).unwrap_or("write to a transactional sink");
            let remedy = format!("{remedy}, or turn mini-batch off");
            (HazardKind::Recovery, message, remedy)
        }
    }
}

impl PlanHazard {
    pub fn new(
        kind: HazardKind,
        sink: &str,
        at: &Range<usize>,
        message: &str,
        remedy: &str,
    ) -> Self {
        let [sink, message, remedy] = [sink, message, remedy].map(String::from);
        let location = at.clone();
        PlanHazard { kind, sink, location, message, remedy, state: None, is_lookup: false }
    }

    fn of_caveat(caveat: &Caveat) -> PlanHazard {
        let (kind, message, remedy) = describe(&caveat.kind);
        let mut hazard = PlanHazard::new(kind, &caveat.sink, &caveat.location, &message, &remedy);
        match &caveat.kind {
            CaveatKind::Expiry(state) => hazard.state = Some(state.clone()),
            CaveatKind::UnstableRetraction(value) | CaveatKind::UnstableReplay(_, value) => {
                hazard.is_lookup = value.is_lookup
            }
            _ => {}
        }
        hazard
    }

    /// Returns a hazard whose cause lies in the records of a table, and not in the plan.
    pub fn of_table(kind: HazardKind, sink: &str, table: &TableDescription) -> PlanHazard {
        use HazardKind::*;
        let normalize =
            "declare a PRIMARY KEY, and SET 'table.exec.source.cdc-events-duplicate' = 'true'";
        let (fault, remedy) = match kind {
            KeyChange => (
                "an update changes the primary key, and the row of the old key stays",
                "have the producer send a delete and an insert, as Debezium does",
            ),
            Duplicates => ("a change event arrives twice, and counts twice", normalize),
            PartialOldRow => {
                ("an old row has only its key, so other values are retracted", normalize)
            }
            UnknownRetraction => {
                ("a row is retracted whose insert is no longer in the topic", normalize)
            }
            LostUpdate => (
                "an update lacks its old row, and is skipped as a parse error",
                "use REPLICA IDENTITY FULL in the database, and do not ignore parse errors",
            ),
            Disorder => (
                "the new version of a row arrives before the delete of the old one",
                "have the producer keep the order, or remove the PRIMARY KEY of the source",
            ),
            LateRows => ("a row arrives behind the watermark", "increase the WATERMARK delay"),
            Watermark => (
                "a row with a future timestamp makes all others late, even if WHERE rejects it",
                "remove such rows before the topic, or limit the time in a computed column",
            ),
            StuckWatermark => (
                "the watermark stalls without new records, and results wait for it",
                "SET 'table.exec.source.idle-timeout'",
            ),
            VersionTime => (
                "a delete carries the deleted version's time or none, not its own",
                "take the event time from a METADATA column, such as 'timestamp'",
            ),
            BriefDelete => (
                "an update is written as a delete and an insert",
                "expect the row to be missing briefly; in a database, keep columns that Flink \
                 does not write in another table",
            ),
            SinkKey => (
                "different rows have the same PRIMARY KEY, and only one of them stays",
                "add the columns that tell the rows apart to the key, or choose with ROW_NUMBER",
            ),
            SourceKey => (
                "rows of different shards have the same PRIMARY KEY, and replace each other",
                "remove 'table.exec.source.cdc-events-duplicate', or declare a table per shard",
            ),
            Recovery | NoCheckpoints => {
                ("a replay writes rows again", "give the sink a key, or make it transactional")
            }
            Ttl | NonDeterministic | ArrivalOrder | RankTie => (
                "the order of the records changes the result",
                "choose among rows with ROW_NUMBER and an ORDER BY that ends with a unique column",
            ),
        };
        let message = format!("in `{}`, {fault}", table.declared_name);
        PlanHazard::new(kind, sink, &table.location, &message, remedy)
    }
}
