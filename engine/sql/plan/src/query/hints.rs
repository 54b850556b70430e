//! Applies the `STATE_TTL` hint to joins and aggregations.

use stormglass_sim::settings::suggest;
use stormglass_sim::time::Span;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{Select, SqlResult, TableRef, TableRefKind, fail_at};

use super::Planner;
use crate::relation::{Operator, Relation};

/// Returns the name by which a hint refers to an item of `FROM`.
fn hint_name(source: &TableRef) -> Option<&str> {
    match (&source.alias, &source.kind) {
        (Some(name), _) | (None, TableRefKind::Table(name, _)) => Some(&name.name),
        _ => None,
    }
}

impl Planner<'_> {
    /// Returns the time to live that a hint gives to the item of `FROM` with this index.
    pub(super) fn hinted_ttl(&self, select: &Select, item: usize) -> Option<Span> {
        let name = hint_name(&select.from.get(item)?.source)?;
        let hints = self.session.state_ttl.get(&select.location.start)?;
        hints.iter().rfind(|(table, _)| table.name == name).map(|(_, ttl)| *ttl)
    }

    /// Gives the join that adds the item of `FROM` with this index the hinted times to live.
    pub(super) fn hint_join(&self, select: &Select, item: usize, joined: &mut Relation) {
        // `USING` merges columns after its join.
        if let Operator::Step(Step::Project(_)) = joined.operator {
            return self.hint_join(select, item, &mut joined.inputs[0]);
        }
        if let Operator::Join { ttl, .. } = &mut joined.operator {
            // Only the first join has a single item of `FROM` on its left.
            let left = self.hinted_ttl(select, 0).filter(|_| item == 1);
            *ttl = [left, self.hinted_ttl(select, item)];
        }
    }

    /// Checks that the hints of a `SELECT` name items of its `FROM`.
    pub(super) fn check_hints(&self, select: &Select) -> SqlResult {
        let names = || select.from.iter().filter_map(|item| hint_name(&item.source));
        for (table, _) in self.session.state_ttl.get(&select.location.start).into_iter().flatten() {
            if !names().any(|name| name == table.name) {
                let message =
                    format!("the hint `STATE_TTL` names `{}`, which is not in FROM", table.name);
                let help = suggest(&table.name, names(), "names");
                let help = format!("use a table's alias if it has one; {help}");
                return fail_at(&table.location, message, help);
            }
        }
        Ok(())
    }
}
