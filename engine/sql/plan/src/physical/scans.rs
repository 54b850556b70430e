//! Physical planning of table scans.
//!
//! Each table has one spout. The stateless `steps` that follow a scan are *chained* to the spout if
//! possible, which means that they run inside it. Otherwise they get a bolt of their own.

use std::sync::Arc;

use stormglass_api::time::WatermarkStrategy;
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, TableConnector};
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::datetime::MAX_DELAY_MS;
use stormglass_sql_functions::expression::{Expression, Node};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::bolt::CurrentWatermark;
use stormglass_sql_operators::bolt::PassThrough;
use stormglass_sql_operators::definition::SpoutDefinition;
use stormglass_sql_operators::segment_cache::RowCache;
use stormglass_sql_operators::stateless::chain::Chain;
use stormglass_sql_operators::stateless::changelog::ChangeCodes;
use stormglass_sql_operators::stateless::{Step, drops_update_before};
use stormglass_sql_operators::table_source::TableSpout;
use stormglass_sql_syntax::{SqlResult, TextRange, fail_at};

use super::bolts::{constant_key, field_names, free_name, output_fields_after};
use super::{PhysicalPlanner, PlanResult, Stream, prepend};
use crate::create_table::datagen::is_bounded;
use crate::relation::changelog_mode::ChangelogTraits;
use crate::relation::determinism::unstable_columns;
use crate::relation::{Operator, Relation, count_scans};
use crate::settings::FlinkVersion;

/// Whether a relation only applies stateless steps to a table with a primary key, whose records
/// contain both the old and the new row of an update.
pub(super) fn scans_change_events(relation: &Relation, tables: &[Table]) -> bool {
    match &relation.operator {
        Operator::Step(_) => scans_change_events(&relation.inputs[0], tables),
        Operator::Table(at) => {
            let table = &tables[*at];
            table.mode == ChangelogMode::All && table.format.has_changes() && !table.key.is_empty()
        }
        _ => false,
    }
}

/// Whether a step only appends columns, and emits exactly one row per input row, with its event
/// time still in the column `time`.
///
/// This matters because warnings count a spout's tuples as records, and after an idle period the
/// replay check cannot tell adjacent tuples of one record apart.
fn keeps_event_times(step: &Step, time: usize) -> bool {
    match step {
        Step::Windows(column, windows) => *column == time && windows.size == windows.step,
        Step::Extend(more) => more.iter().all(|expr| !matches!(expr.node, Node::Call(..))),
        _ => false,
    }
}

impl PhysicalPlanner<'_> {
    pub(super) fn plan_current_watermark(
        &mut self,
        relation: &Relation,
        steps: &[Step],
    ) -> PlanResult {
        let (child, width) = (&relation.inputs[0], relation.width());
        let input = self.plan(child, &constant_key())?;
        self.is_order_sensitive = true;
        let (operator, key) = (CurrentWatermark.into(), [child.width()]);
        let name =
            self.add_bolt("watermark", operator, &[input.by(&key)], &relation.columns, steps);
        let changes = input.changes.with_columns_after(child.width(), width);
        Ok(Stream::new(name, changes, steps))
    }

    pub(super) fn plan_changelog(
        &mut self,
        relation: &Relation,
        codes: &ChangeCodes,
        location: &TextRange,
        steps: &[Step],
    ) -> PlanResult {
        let input = self.plan(&relation.inputs[0], &[])?;
        let (reads_updates, emits_updates) = (input.changes.has_updates, codes.read_from.is_some());
        let refuse = |rule: &str, help: &str| {
            fail_at(location, format!("{} {rule}", codes.function()), help)
        };
        if self.insert.settings.is_batch {
            return refuse("needs streaming mode", "SET 'execution.runtime-mode' = 'streaming'");
        } else if reads_updates && emits_updates {
            return refuse(
                "accepts only inserts, but its table has updates",
                "read an append-only table",
            );
        } else if codes.has_time && (reads_updates || emits_updates) {
            return refuse("cannot have both `on_time` and updates", "remove the argument");
        }
        self.is_order_sensitive |= reads_updates;
        let name = self.add_bolt(
            "changelog",
            codes.clone().into(),
            &[input.by(&[])],
            &relation.columns,
            steps,
        );
        let changes = ChangelogTraits::inserts(relation.width())
            .with_updates(emits_updates)
            .following_watermark(input.changes.follows_watermark);
        Ok(Stream::new(name, changes, steps))
    }

    /// Plans a scan of upserts. Flink's `ChangelogNormalize` adds the old rows, unless the consumer
    /// needs only the keys of deleted rows and nothing of updated ones.
    pub(super) fn plan_normalized(&mut self, table_index: usize, steps: &[Step]) -> Stream {
        let table = &self.tables[table_index];
        let needs_old_rows = |step: &Step| match step {
            Step::Enforce(constraints) => constraints.needs_whole_rows,
            step => matches!(step, Step::Filter(_)),
        };
        if drops_update_before(steps)
            && !self.insert.must_normalize(table)
            && !steps.iter().any(needs_old_rows)
        {
            return self.plan_scan(table_index, steps);
        }
        let input = self.plan_scan(table_index, &[]);
        let is_flink_table = table.description.connector != TableConnector::Scenario;
        // A filter that directly follows the scan can run inside the normalization.
        let can_filter =
            is_flink_table && self.job.version != FlinkVersion::V1_20 || drops_update_before(steps);
        let (filter, later_steps) = match steps {
            [Step::Filter(filter), rest @ ..] if can_filter && filter.is_deterministic() => {
                (Some(filter.clone()), rest)
            }
            _ => (None, steps),
        };
        let operator =
            self.keep_last_row(None, filter, Some(table), Some(&table.description.location));
        let inputs = [input.by(&table.key)];
        let name = self.add_bolt("latest", operator, &inputs, &table.columns, later_steps);
        self.add_state(&name, &Relation::scan(table, table_index), None);
        Stream::new(name, ChangelogTraits { pairs_updates: true, ..input.changes }, steps)
    }

    /// Plans a scan of a table's raw changes, followed by `steps`.
    pub(super) fn plan_scan(&mut self, table_index: usize, steps: &[Step]) -> Stream {
        let table = &self.tables[table_index];
        let width = table.columns.len();
        let changes = ChangelogTraits {
            key: Some(table.key.clone()).filter(|key| !key.is_empty()),
            pairs_updates: self.sinks_change_events,
            ..ChangelogTraits::inserts(width).with_updates(table.mode != ChangelogMode::Insert)
        };
        let scans =
            self.job.inserts.iter().map(|insert| count_scans(&insert.relation, table_index));
        // Other scans need the spout's unchanged rows, and watermarks need their event times. In a
        // script, the bolt that runs the steps also orders the rows and watermarks of all
        // partitions.
        let keeps_watermarks = table.watermark.is_none_or(|(time, _)| {
            !self.is_script() && steps.iter().all(|step| keeps_event_times(step, time))
        });
        let can_chain = scans.sum::<usize>() == 1 && keeps_watermarks;
        let name = if self.needs_constant_time(table_index) {
            let spout = self.add_spout(table_index, &constant_key());
            let rows = Stream::new(spout, changes.clone(), &constant_key());
            let columns = [&table.columns[..], &[Column::new("", SqlType::Int)]].concat();
            let steps = prepend(&Step::Project(Expression::columns(&table.columns)), steps);
            self.add_bolt("rows", PassThrough.into(), &[rows.by(&[])], &columns, &steps)
        } else if steps.is_empty() || can_chain {
            self.add_spout(table_index, steps)
        } else {
            let rows = Stream::new(self.add_spout(table_index, &[]), changes.clone(), &[]);
            self.add_bolt("rows", PassThrough.into(), &[rows.by(&[])], &table.columns, steps)
        };
        Stream::new(name, changes, steps)
    }

    /// Rejects a window that can only fire at the end of a table that may be unbounded.
    pub(super) fn check_windows_fire(&self) -> SqlResult {
        for (at, Table { description: table, .. }) in self.tables.iter().enumerate() {
            if !is_bounded(table) && self.insert.lacks_watermark_of(at, self.tables) {
                let name = &table.declared_name;
                let message = format!("no window fires until `{name}` ends: it has no watermarks");
                let help = "declare a WATERMARK for it, or join it after the window";
                return fail_at(&self.insert.location, message, help);
            }
        }
        Ok(())
    }

    /// Whether a spout appends a constant as its event time, only to send the final watermark.
    fn needs_constant_time(&self, table_index: usize) -> bool {
        self.tables[table_index].watermark.is_none() && self.job.awaits_end(table_index)
    }

    /// Plans the versioned (right) side of a temporal join. Unless upserts are normalized, a
    /// delete ends a version at its own time, not at the time of the deleted row.
    pub(super) fn plan_versions(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        match &relation.operator {
            Operator::Table(at) if !self.insert.must_normalize(&self.tables[*at]) => {
                if let Some(line) = self.begin_line() {
                    self.end_line(line, &format!("Versions of {}", self.tables[*at].name));
                }
                Ok(self.plan_scan(*at, steps))
            }
            Operator::Step(step) => self.plan_versions(&relation.inputs[0], &prepend(step, steps)),
            _ => self.plan_changes(relation, steps),
        }
    }

    /// Returns the name of a table's spout. The first call adds the spout, with `steps` chained to
    /// it.
    fn add_spout(&mut self, table_index: usize, steps: &[Step]) -> String {
        let table = &self.tables[table_index];
        let name = table.name.clone();
        if self.fields.contains_key(&name) {
            return name;
        }
        let mut fields = output_fields_after(table.columns.len(), steps);
        // The table's columns are still the first fields here, so they keep their names. Appended
        // fields are renamed if they collide with those.
        if steps.is_empty() || table.watermark.is_some() {
            fields.splice(1..=table.columns.len(), field_names(&table.columns));
            for at in 1 + table.columns.len()..fields.len() {
                let unique = free_name(&fields[at], &|name| fields[..at].contains(name));
                fields[at] = unique;
            }
        }
        if steps.is_empty() {
            self.add_emitter(&name, &Relation::scan(table, table_index), &[]);
        }
        // Rows can be cached only if no used column reads the clock or random numbers.
        let is_pure = unstable_columns(table).iter().all(|at| !table.used[*at]);
        let is_cached = is_pure && !self.sinks_change_events;
        let types = table.columns.iter().map(|column| column.ty).collect();
        let spout = TableSpout {
            definition: Arc::new(SpoutDefinition { types, steps: steps.to_vec() }),
            table: Arc::new(table.clone()),
            steps: Chain::new(table.columns.len(), steps.to_vec()),
            cache: is_cached.then(RowCache::default),
            parsed: Vec::new(),
            fields: fields.clone().into(),
            rows: Vec::new(),
            splits_key_changes: self.sinks_change_events,
        };
        let constant_time =
            self.needs_constant_time(table_index).then_some((table.columns.len(), MAX_DELAY_MS));
        // Each spout has two tasks.
        let component = self.topology.spout(&name, spout, 2);
        if let Some((time, delay)) = table.watermark.or(constant_time) {
            // The engine subtracts a millisecond by itself.
            let disorder = Span::millis(delay.saturating_sub(1).max(0) as u64);
            let mut strategy = WatermarkStrategy::bounded(disorder);
            strategy.idle = table.idle_timeout.filter(|_| !self.job.awaits_end(table_index));
            strategy.batch = self.job.watermark_batch(table_index);
            let emission = table.description.option("scan.watermark.emit.strategy");
            if emission.is_some_and(|name| name.eq_ignore_ascii_case("on-event")) {
                strategy.every = Span::millis(1);
            }
            component.watermarks(&fields[time + 1], strategy);
        }
        if let Some(topic) = &table.topic {
            component.reads(topic);
        }
        self.fields.insert(name.clone(), fields);
        name
    }
}
