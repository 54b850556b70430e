//! Hazards: causes in Flink's design by which a sink can differ from what its query means.

use std::ops::Range;

use stormglass_api::time::LateTuple;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use crate::catalog::{ChangelogMode, Table};
use crate::description::{ColumnOrigin, TableDescription};
use crate::expression::Expression;
use crate::operators::expiry::expiry_note;
use crate::relation::{JoinType, Operator, Relation, Step};
use crate::settings::ScriptSettings;
use crate::upsert_keys::{ColumnSet, UpsertKeys, columns_read, projection};

/// The cause of a hazard.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Names)]
pub enum HazardKind {
    /// State expires while rows still need it.
    Ttl,
    /// A retraction differs from the row that it retracts.
    NonDeterministic,
    /// The changes of different rows meet under one key of a sink.
    Disorder,
    /// A replay does not write each key that the lost attempt wrote.
    Recovery,
    /// A change event arrives twice.
    Duplicates,
    /// One update changes the primary key.
    KeyChange,
    /// The old row of a change event has only its key.
    PartialOldRow,
    /// A topic begins after the insert of a row that it changes.
    UnknownRetraction,
    /// An update without its old row is skipped.
    LostUpdate,
    /// The result depends on the order in which rows arrive.
    ArrivalOrder,
    /// A row arrives behind the watermark.
    LateRows,
    /// A row from the future moves the watermark.
    Watermark,
    /// A table without new records holds the watermark back.
    StuckWatermark,
    /// A delete in a versioned table does not have its own time.
    VersionTime,
    /// An update reaches a sink as a delete and an insert.
    BriefDelete,
}

/// State with a time to live.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ExpiringState {
    /// Empty until the bolt is planned.
    pub(crate) bolt: String,
    /// The input whose rows the state has.
    pub(crate) side: usize,
    pub(crate) ttl: Span,
}

const LOOKED_UP: &str = "the row that is looked up";

/// A way in which a sink can differ from what its query means. Whether it does depends on the run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlanHazard {
    pub kind: HazardKind,
    /// Name of the sink in the topology.
    pub sink: String,
    /// Byte range in the script.
    pub location: Range<usize>,
    pub message: String,
    pub remedy: String,
    pub(crate) state: Option<ExpiringState>,
}

impl PlanHazard {
    pub(crate) fn is_lookup(&self) -> bool {
        self.message.starts_with(LOOKED_UP)
    }

    /// Returns a hazard whose cause lies in the records of a table, and not in the plan.
    pub(crate) fn of_table(kind: HazardKind, sink: &str, table: &TableDescription) -> PlanHazard {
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
            LateRows => ("a row arrives behind the watermark", "raise the delay of the WATERMARK"),
            Watermark => (
                "a row from the future makes all others late, even if WHERE rejects it",
                "remove such rows before the topic, or limit the time in a computed column",
            ),
            StuckWatermark => (
                "the watermark stands still without new records, and results wait for it",
                "SET 'table.exec.source.idle-timeout'",
            ),
            VersionTime => (
                "a delete has the time of the deleted version or none, and not its own",
                "take the event time from a METADATA column, such as 'timestamp'",
            ),
            BriefDelete => (
                "an update is written as a delete and an insert",
                "expect the gap; in a database, keep columns that Flink lacks in another table",
            ),
            Recovery => ("a replay writes rows again", "give the sink a key or transactions"),
            Ttl | NonDeterministic | ArrivalOrder => (
                "the order of the records changes the result",
                "choose among rows with ROW_NUMBER and an ORDER BY that ends with a unique column",
            ),
        };
        let message = format!("in `{}`, {fault}", table.declared_name);
        let (sink, location) = (sink.to_string(), table.location.clone());
        PlanHazard { kind, sink, location, message, remedy: remedy.into(), state: None }
    }

    /// Whether a run allows this cause: its operators must have reported expired state, and a table
    /// that is looked up must have changed.
    pub(crate) fn can_have_occurred(&self, reports: &[&LateTuple], changes_lookups: bool) -> bool {
        (changes_lookups || !self.is_lookup())
            && self.state.as_ref().is_none_or(|ExpiringState { bolt, side, .. }| {
                reports
                    .iter()
                    .any(|report| report.bolt == **bolt && report.values == expiry_note(*side))
            })
    }
}

/// A value that can differ when its row is computed again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct UnstableValue {
    /// A noun phrase for the value.
    pub(crate) subject: String,
    /// Byte range in the script, if it is more precise than the statement.
    pub(crate) location: Option<Range<usize>>,
    pub(crate) is_lookup: bool,
}

/// Finds unstable values, as Flink's `StreamNonDeterministicUpdatePlanVisitor` does.
pub(crate) struct DeterminismCheck<'a> {
    pub(crate) tables: &'a [Table],
    pub(crate) settings: &'a ScriptSettings,
    /// Whether the rows of a relation are computed twice: for their retraction, or by a replay.
    pub(crate) is_repeated: &'a dyn Fn(&Relation) -> bool,
    /// Whether the repetition is a replay. Metadata is then the same, and state is rebuilt.
    pub(crate) is_replay: bool,
    pub(crate) found: Vec<UnstableValue>,
}

impl DeterminismCheck<'_> {
    fn report(&mut self, subject: String, location: Option<&Range<usize>>, is_lookup: bool) {
        let value = UnstableValue { subject, location: location.cloned(), is_lookup };
        if !self.found.contains(&value) {
            self.found.push(value);
        }
    }

    /// Checks the columns of a relation that its consumer compares, and all operators below it.
    pub(crate) fn visit(&mut self, relation: &Relation, compared: &ColumnSet) {
        let inputs = &relation.inputs;
        let all = |input: &Relation| (0..input.width()).collect::<ColumnSet>();
        let below = |width: usize| compared.range(..width).copied().collect::<ColumnSet>();
        if let Some(row) = projection(relation) {
            for at in compared.iter().filter(|at| !row[**at].is_deterministic()) {
                if (self.is_repeated)(&inputs[0]) {
                    let subject = match relation.columns[*at].name.as_str() {
                        "" => "an expression that reads the clock or random numbers".to_string(),
                        name => format!("`{name}`, which reads the clock or random numbers,"),
                    };
                    self.report(subject, None, false);
                }
            }
            let read = compared.iter().flat_map(|at| columns_read(&row[*at])).collect();
            return self.visit(&inputs[0], &read);
        }
        match &relation.operator {
            Operator::Table(at) => self.visit_table(&self.tables[*at], compared),
            Operator::Step(Step::Filter(condition)) => {
                self.check(condition, &inputs[0]);
                self.visit(&inputs[0], &(compared | &columns_read(condition)));
            }
            Operator::Step(Step::Windows(time, _)) => {
                self.visit(&inputs[0], &(&below(inputs[0].width()) | &[*time].into()))
            }
            // Versions are never retracted, and a retraction on the left is joined at its own time.
            Operator::Join { on, as_of: Some(as_of), .. } => {
                let width = inputs[0].width();
                let read = on.iter().flat_map(columns_read).filter(|at| *at < width);
                self.visit(&inputs[0], &read.chain(below(width)).chain([as_of.times[0]]).collect());
            }
            Operator::Union => inputs.iter().for_each(|input| self.visit(input, compared)),
            Operator::Group { keys, .. } if self.is_replay => {
                self.visit(&inputs[0], &keys.iter().copied().collect());
            }
            Operator::Group { keys, calls, .. } => {
                let mut read: ColumnSet = keys.iter().copied().collect();
                for expr in calls.iter().flat_map(|call| call.args.iter().chain(&call.filter)) {
                    self.check(expr, &inputs[0]);
                    read.extend(columns_read(expr));
                }
                self.visit(&inputs[0], &read);
            }
            Operator::Join { join_type, on, .. } => {
                on.iter().for_each(|condition| self.check(condition, relation));
                let keys = UpsertKeys { tables: self.tables, is_lenient: false };
                let (keys, width) = (keys.of_join_sides(inputs, on), inputs[0].width());
                let mut read: ColumnSet = on.iter().flat_map(columns_read).collect();
                read.extend(match join_type {
                    JoinType::InnerOrOuter(_) => compared.clone(),
                    _ => below(width),
                });
                let right = read.split_off(&width).iter().map(|at| at - width).collect();
                for ((input, key), mut read) in inputs.iter().zip(keys).zip([read, right]) {
                    // The state finds a retracted row by its upsert key, or else by all columns.
                    if !self.is_replay {
                        read.extend(key.map_or_else(|| all(input), ColumnSet::from_iter));
                    }
                    self.visit(input, &read);
                }
            }
            Operator::LookupJoin { is_outer, on, location, .. } => {
                let width = inputs[0].width();
                let matters = compared.last() >= Some(&width) || !is_outer && !self.is_replay;
                if matters && (self.is_repeated)(&inputs[0]) {
                    self.report(LOOKED_UP.to_string(), Some(location), true);
                }
                let read = on.iter().flat_map(columns_read).filter(|at| matters && *at < width);
                self.visit(&inputs[0], &read.chain(below(width)).collect());
            }
            Operator::Step(_) => self.visit(&inputs[0], &below(inputs[0].width())),
            _ if self.is_replay => {
                inputs.iter().for_each(|input| self.visit(input, &below(input.width())))
            }
            _ => inputs.iter().for_each(|input| self.visit(input, &all(input))),
        }
    }

    fn check(&mut self, expr: &Expression, over: &Relation) {
        if !expr.is_deterministic() && (self.is_repeated)(over) {
            let subject = "a condition or argument that reads the clock or random numbers";
            self.report(subject.to_string(), None, false);
        }
    }

    fn visit_table(&mut self, table: &Table, compared: &ColumnSet) {
        // The normalization of upserts retracts the row that it has stored.
        let has_old_rows = table.mode == ChangelogMode::All && !table.is_normalized(self.settings);
        if !has_old_rows && !self.is_replay {
            return;
        }
        let description = &table.description;
        let is_metadata = |at: &usize| {
            let origin = description.columns.get(*at).map(|column| &column.origin);
            matches!(origin, Some(ColumnOrigin::Metadata { .. }))
        };
        for at in compared.iter().filter(|at| table.used[**at]) {
            let computed = table.computed[*at].as_ref();
            let has_metadata = computed.map_or([*at].into(), columns_read).iter().any(is_metadata);
            let source = match computed {
                Some(expr) if !expr.is_deterministic() => "reads the clock or random numbers",
                _ if has_metadata && !self.is_replay => "is metadata of each change event",
                _ => continue,
            };
            let subject = format!("`{}`, which {source},", table.columns[*at].name);
            self.report(subject, Some(&description.location), false);
        }
    }
}
