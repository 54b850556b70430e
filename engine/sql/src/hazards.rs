//! Hazards: causes in Flink's design by which a sink can differ from what its query means.

use std::ops::Range;

use stormglass_engine::api::time::LateTuple;

use crate::catalog::{ChangelogMode, Table};
use crate::description::{ColumnOrigin, TableDescription};
use crate::expression::Expression;
use crate::operators::expiry::expiry_note;
use crate::relation::{JoinType, Operator, Relation, Step};
use crate::settings::ScriptSettings;
use crate::upsert_keys::{ColumnSet, UpsertKeys, columns_read, projection};

/// The cause of a hazard.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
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
}

impl HazardKind {
    pub const ALL: [HazardKind; 6] = [
        HazardKind::Ttl,
        HazardKind::NonDeterministic,
        HazardKind::Disorder,
        HazardKind::Recovery,
        HazardKind::Duplicates,
        HazardKind::KeyChange,
    ];

    /// The name by which reports list the hazard, and users allow it.
    pub fn name(self) -> &'static str {
        match self {
            HazardKind::Ttl => "ttl",
            HazardKind::NonDeterministic => "non-deterministic",
            HazardKind::Disorder => "disorder",
            HazardKind::Recovery => "recovery",
            HazardKind::Duplicates => "duplicates",
            HazardKind::KeyChange => "key-change",
        }
    }
}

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
    /// For a time to live: the bolt, and the input whose state expires.
    pub(crate) state: Option<(String, usize)>,
}

impl PlanHazard {
    /// Returns the hazard of faulty records in a table.
    pub(crate) fn of_input(kind: HazardKind, sink: &str, table: &TableDescription) -> PlanHazard {
        let (fault, remedy) = match kind {
            HazardKind::KeyChange => (
                "an update changes the primary key, and the row of the old key stays",
                "have the producer send a delete and an insert, as Debezium does",
            ),
            _ => (
                "a change event arrives twice, and counts twice",
                "declare a PRIMARY KEY, and SET 'table.exec.source.cdc-events-duplicate' = 'true'",
            ),
        };
        let message = format!("in `{}`, {fault}", table.declared_name);
        let (sink, location) = (sink.to_string(), table.location.clone());
        PlanHazard { kind, sink, location, message, remedy: remedy.into(), state: None }
    }

    /// Whether the reports of a run's operators allow this cause. State must really have expired.
    pub(crate) fn can_have_occurred(&self, reports: &[&LateTuple]) -> bool {
        self.state.as_ref().is_none_or(|(bolt, side)| {
            reports.iter().any(|of| of.bolt == **bolt && of.values == expiry_note(*side))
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
                    self.report("the row that is looked up".to_string(), Some(location), true);
                }
                let read = on.iter().flat_map(columns_read).filter(|at| matters && *at < width);
                self.visit(&inputs[0], &read.chain(below(width)).collect());
            }
            Operator::Step(_) => self.visit(&inputs[0], &below(inputs[0].width())),
            _ if self.is_replay => inputs.iter().for_each(|of| self.visit(of, &below(of.width()))),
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
