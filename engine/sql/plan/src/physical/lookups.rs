//! Physical planning of look-up joins.
//!
//! The looked-up table is a second input of the join's bolt. Both inputs get a constant key, so
//! that one task sees all rows and all changes of the table.

use stormglass_sql_formats::table::description::{ChangelogMode, TableDescription};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::join::lookup::{LookupCache, LookupJoin};
use stormglass_sql_operators::stateless::{Step, drops_update_before};
use stormglass_sql_syntax::SqlResult;

use super::bolts::constant_key;
use super::join_conditions::JoinConditions;
use super::{PhysicalPlanner, PlanResult, Stream};
use crate::relation::{Operator, Relation};
use crate::settings::parse_duration;

/// Reads the options of a table's look-up cache, under their present or their older names.
fn lookup_cache(table: &TableDescription) -> SqlResult<Option<LookupCache>> {
    let find_option = |name: &str, older: &str| {
        let keys = [format!("lookup.partial-cache.{name}"), format!("lookup.cache.{older}")];
        keys.into_iter().find_map(|key| Some((table.option(&key)?, key)))
    };
    // Parses an optional limit. A missing option means no limit.
    let limit = |option: Option<(&str, String)>, parse: fn(&str) -> Option<i64>, help| {
        let Some((value, key)) = option else { return Ok(i64::MAX) };
        parse(value).ok_or_else(|| table.invalid(&key, help))
    };
    let duration = |option| {
        let parse = |text: &str| Some(parse_duration(text)?.as_millis());
        limit(option, parse, "write a duration such as '10 min'")
    };
    let max_rows =
        limit(find_option("max-rows", "max-rows"), |text| text.parse().ok(), "write a number")?;
    let is_enabled = match table.option("lookup.cache") {
        Some(kind) if kind.eq_ignore_ascii_case("PARTIAL") => true,
        // The full cache is not simulated: each look-up sees the current rows.
        Some(kind) if kind.eq_ignore_ascii_case("FULL") => false,
        Some(kind) if !kind.eq_ignore_ascii_case("NONE") => {
            let message = format!("the look-up cache '{kind}' is not supported");
            return Err(table.error_at("lookup.cache", &message, "write PARTIAL, FULL or NONE"));
        }
        _ => table.option("lookup.cache.max-rows").is_some() && max_rows > 0,
    };
    let missing = find_option("cache-missing-key", "caching-missing-key");
    let cache = LookupCache {
        max_rows: max_rows.max(0) as usize,
        expire_after_write: duration(find_option("expire-after-write", "ttl"))?,
        expire_after_access: duration(find_option("expire-after-access", "expire-after-access"))?,
        keeps_missing_keys: missing.is_none_or(|(value, _)| !value.eq_ignore_ascii_case("false")),
    };
    Ok(is_enabled.then_some(cache))
}

impl PhysicalPlanner<'_> {
    pub(super) fn plan_lookup_join(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        let (left, right) = (&relation.inputs[0], &relation.inputs[1]);
        let (Operator::LookupJoin { is_outer, on, .. }, Operator::Table(at)) =
            (&relation.operator, &right.operator)
        else {
            unreachable!("the right side of a look-up join is a table");
        };
        let (table, takes_upserts) = (&self.tables[*at], drops_update_before(steps));
        let mut left_steps = constant_key();
        if takes_upserts {
            left_steps.push(Step::DropUpdateBefore);
        }
        let rows = self.plan(left, &left_steps)?;
        let table_changes = self.plan_scan(*at, &constant_key());
        // The join does not wait for the watermarks of the table.
        self.untimed.extend(table_changes.emitters.clone());
        self.is_order_sensitive = true;

        let keys = JoinConditions::new(on, left.width(), None).keys;
        let is_compared = |at: &usize| keys[1].iter().any(|key| key.as_column() == Some(*at));
        let finds_one_row = !table.key.is_empty() && table.key.iter().all(is_compared);
        let mut changes = rows.changes.with_columns_after(left.width(), relation.width());
        changes.key = changes.key.filter(|_| finds_one_row);
        // In an inner join, an updated row can lose its match.
        changes.has_deletes |= changes.has_updates && !is_outer;

        // As in Flink, `TRY_RESOLVE` reports no problem for a sink that deletes by key.
        let is_deleted_by_key = matches!(steps.last(), Some(Step::Format(..)))
            && self.target().is_some_and(|target| target.accepts == ChangelogMode::Upsert);
        let retracts_rows = changes.has_updates && !takes_upserts && !is_deleted_by_key;
        let initial = table.initial.as_ref();
        let join = LookupJoin {
            widths: [left.width(), right.width()],
            keys,
            primary_key: table.key.clone(),
            on: Expression::conjunction(on.to_vec()),
            is_outer: *is_outer,
            cache: lookup_cache(&table.description)?,
            remembers_answers: self.insert.settings.try_resolve && retracts_rows,
            initial: [].into(),
            is_static: initial.is_some_and(|initial| initial.is_static),
        };
        let operator = join.with_rows(initial.map_or(&[], |initial| &initial.rows)).into();
        let (left_key, right_key) = ([left.width()], [right.width()]);
        let inputs = [rows.by(&left_key), table_changes.by(&right_key)];
        let name = self.add_bolt("lookup", operator, &inputs, &relation.columns, steps);
        Ok(Stream::new(name, changes, steps))
    }
}
