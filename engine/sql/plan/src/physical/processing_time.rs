//! Physical planning of the operators whose results depend on when a row is processed.

use stormglass_sim::settings::SettingsError;

use super::BoltOutput;
use super::{PhysicalPlanner, Stream, constant_key, fail_at};
use crate::aggregate::Accumulators;
use crate::clock_windows::{ClockShape, ClockWindows};
use crate::description::{ChangelogMode, TableDescription};
use crate::expression::Expression;
use crate::operators::clock_windows::ClockAggregate;
use crate::operators::lookup_join::{LookupCache, LookupJoin};
use crate::operators::{CurrentWatermark, drops_update_before};
use crate::relation::{
    ChangelogTraits, Monotonicity, Operator, Relation, Role, Step, as_equi_join, has_window,
    traits_after,
};
use crate::settings::parse_duration;

/// Reads the options of a table's look-up cache, under their present or their older names.
fn lookup_cache(table: &TableDescription) -> Result<Option<LookupCache>, SettingsError> {
    let find = |name: &str, older: &str| {
        let keys = [format!("lookup.partial-cache.{name}"), format!("lookup.cache.{older}")];
        keys.into_iter().find_map(|key| Some((table.option(&key)?, key)))
    };
    let limit = |found: Option<(&str, String)>, parse: fn(&str) -> Option<i64>, help| {
        let Some((value, key)) = found else { return Ok(i64::MAX) };
        let message = format!("`{key}` cannot be '{value}'");
        parse(value).map_or_else(|| fail_at(table.location_of(&key), &message, help), Ok)
    };
    let duration = |found| {
        let parse = |text: &str| Some((parse_duration(text)?.as_nanos() / 1_000_000) as i64);
        limit(found, parse, "write a duration such as '10 min'")
    };
    let max_rows = limit(find("max-rows", "max-rows"), |text| text.parse().ok(), "write a number")?;
    let is_on = match table.option("lookup.cache") {
        Some(kind) if kind.eq_ignore_ascii_case("PARTIAL") => true,
        // Passed over: each look-up sees the current rows.
        Some(kind) if kind.eq_ignore_ascii_case("FULL") => false,
        Some(kind) if !kind.eq_ignore_ascii_case("NONE") => {
            let message = format!("the look-up cache '{kind}' is not supported");
            return fail_at(
                table.location_of("lookup.cache"),
                &message,
                "write PARTIAL, FULL or NONE",
            );
        }
        _ => table.option("lookup.cache.max-rows").is_some() && max_rows > 0,
    };
    let missing = find("cache-missing-key", "caching-missing-key");
    let cache = LookupCache {
        max_rows: max_rows.max(0) as usize,
        expire_after_write: duration(find("expire-after-write", "ttl"))?,
        expire_after_access: duration(find("expire-after-access", "expire-after-access"))?,
        keeps_missing_keys: missing.is_none_or(|(value, _)| !value.eq_ignore_ascii_case("false")),
    };
    Ok(is_on.then_some(cache))
}

impl PhysicalPlanner<'_> {
    pub(super) fn plan_lookup_join(
        &mut self,
        relation: &Relation,
        is_outer: bool,
        on: &[Expression],
        steps: Vec<Step>,
    ) -> Result<Stream, SettingsError> {
        let [left, right @ Relation { operator: Operator::Table(at), .. }] = &relation.inputs[..]
        else {
            unreachable!("the right side of a look-up join is a table");
        };
        let (table, widths) = (&self.tables[*at], [left.width(), right.width()]);
        let mut left_steps = constant_key();
        left_steps.extend(drops_update_before(&steps).then_some(Step::DropUpdateBefore));
        let (rows, changes) = (self.plan(left, left_steps)?, self.plan_scan(*at, constant_key()));
        // As in Flink, `TRY_RESOLVE` sees no danger in front of a sink that deletes by key.
        let target = self.insert.target.map(|at| &self.tables[at].description);
        let is_deleted_by_key = matches!(steps.last(), Some(Step::Format(..)))
            && target.is_some_and(|target| target.accepts == ChangelogMode::Upsert);
        self.untimed.extend(changes.emitters.clone());
        self.is_order_sensitive = true;
        let keys = on.iter().filter_map(|condition| as_equi_join(condition, widths[0]));
        let keys: (Vec<_>, Vec<_>) = keys.map(|(left, right, _)| (left, right)).unzip();
        let is_unique = |at: &usize| keys.1.iter().any(|key| key.as_column() == Some(*at));
        let mut traits = rows.changes.clone();
        traits.key =
            traits.key.filter(|_| !table.key.is_empty() && table.key.iter().all(is_unique));
        traits.has_deletes |= traits.has_updates && !is_outer;
        traits.monotonicity.truncate(widths[0]);
        traits.monotonicity.resize(relation.width(), Monotonicity::Unknown);
        let operator = LookupJoin {
            widths,
            keys: keys.into(),
            primary_key: table.key.clone(),
            on: Expression::conjunction(on.to_vec()),
            is_outer,
            cache: lookup_cache(&table.description)?,
            remembers_answers: self.insert.settings.try_resolve
                && traits.has_updates
                && !drops_update_before(&steps)
                && !is_deleted_by_key,
            initial: [].into(),
            is_static: table.initial.as_ref().is_some_and(|initial| initial.is_static),
        }
        .with_rows(table.initial.as_ref().map_or(&[], |initial| &initial.rows));
        let traits = traits_after(traits, &steps);
        let inputs = [(&rows, &widths[..1]), (&changes, &widths[1..])];
        let name = self.add_bolt(
            "lookup",
            operator,
            &inputs,
            BoltOutput { columns: &relation.columns, steps },
        );
        Ok(Stream { emitters: vec![name], delay: rows.delay, changes: traits })
    }

    /// Plans a `GROUP BY` of windows in processing time.
    pub(super) fn plan_clock_aggregate(
        &mut self,
        relation: &Relation,
        ClockWindows { input, mut partition, shape, steps: before }: ClockWindows<'_>,
        steps: Vec<Step>,
    ) -> Result<Stream, SettingsError> {
        let Operator::Group { keys, calls, .. } = &relation.operator else {
            unreachable!("windows are found only below a group");
        };
        let routing = if partition.is_empty() { constant_key() } else { Vec::new() };
        partition.extend(partition.is_empty().then_some(input.width()));
        let rows = Stream { delay: 0, ..self.plan(input, routing)? };
        self.is_order_sensitive = true;
        let has_retractions = rows.changes.has_updates;
        let calls = Accumulators { calls: calls.clone().into(), has_retractions };
        let (width, keys) = (input.width(), keys.clone());
        let mut traits = ChangelogTraits::unknown(relation.width(), false, false);
        traits.key = Some((0..keys.len()).collect());
        let changes = traits_after(traits, &steps);
        let operator = ClockAggregate { width, shape, steps: before, keys, calls };
        let inputs = [(&rows, &partition[..])];
        let name = self.add_bolt(
            "group",
            operator,
            &inputs,
            BoltOutput { columns: &relation.columns, steps },
        );
        Ok(Stream { emitters: vec![name], delay: 0, changes })
    }

    /// Refuses an operator that would wait for the watermark of a window in processing time.
    pub(super) fn check_clock_windows(&self, relation: &Relation) -> Result<(), SettingsError> {
        let has_clock_window = |input: &Relation| {
            let is_window = |role| matches!(role, Role::WindowStart | Role::WindowEnd);
            input.columns.iter().any(|column| is_window(column.role))
                && ClockWindows::below(input, Vec::new()).is_some()
        };
        let is_refused = match &relation.operator {
            Operator::Sessions { .. } => ClockWindows::below(relation, Vec::new())
                .is_some_and(|found| matches!(found.shape, ClockShape::Sessions(_))),
            Operator::Step(_) => false,
            Operator::Group { keys, .. } if !has_window(&relation.columns[..keys.len()]) => false,
            _ => relation.inputs.iter().any(has_clock_window),
        };
        if is_refused {
            let help = "GROUP BY window_start and window_end first, or use event time";
            let message = "windows in processing time can only be aggregated";
            return fail_at(&self.insert.location, message, help);
        }
        Ok(())
    }

    pub(super) fn plan_current_watermark(
        &mut self,
        relation: &Relation,
        steps: Vec<Step>,
    ) -> Result<Stream, SettingsError> {
        let child = &relation.inputs[0];
        let input = self.plan(child, constant_key())?;
        self.is_order_sensitive = true;
        let mut traits = input.changes.clone();
        traits.monotonicity.truncate(child.width());
        traits.monotonicity.resize(relation.width(), Monotonicity::Unknown);
        let (changes, key) = (traits_after(traits, &steps), [child.width()]);
        let output = BoltOutput { columns: &relation.columns, steps };
        let name = self.add_bolt("watermark", CurrentWatermark, &[(&input, &key)], output);
        Ok(Stream { emitters: vec![name], changes, ..input })
    }
}
