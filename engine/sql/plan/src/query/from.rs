//! Plans `FROM`: tables, subqueries, windows, patterns and joins.

use stormglass_sim::settings::{nearest, suggest};
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_syntax::{
    Expr, Ident, JoinClause, Select, SqlResult, TableRef, TableRefKind, fail_at,
};

use super::subqueries::join_subquery;
use super::unnest::plan_unnest;
use super::using::UsingColumns;
use super::windows::assign_windows;
use super::{Planner, Subquery, rename_columns};
use crate::binder::Scope;
use crate::relation::{Operator, Relation};
use crate::session::ResolvedName;

/// A planned item of `FROM`, with its table name and its `FOR SYSTEM_TIME AS OF` expression.
struct FromItem<'q> {
    subquery: Subquery,
    name: Option<String>,
    as_of: Option<&'q Expr>,
}

impl Planner<'_> {
    /// Joins the items of `FROM` from left to right. Returns the result with its scope: the names
    /// by which expressions refer to its columns.
    pub(super) fn plan_from(&self, select: &Select) -> SqlResult<(Relation, Scope)> {
        let (mut relation, mut scope) = (Relation::one_row(), Scope::default());
        for (at, clause) in select.from.iter().enumerate() {
            (relation, scope) = match &clause.source.kind {
                TableRefKind::Unnest { collection, has_ordinality } => {
                    plan_unnest(relation, &scope.binder(), collection, *has_ordinality, clause)?
                }
                _ if at == 0 => self.plan_source(&clause.source)?,
                _ => {
                    let item = self.plan_item(&clause.source, Some(&scope))?;
                    let (mut joined, scope) = self.plan_join(relation, &scope, item, clause)?;
                    self.hint_join(select, at, &mut joined);
                    (joined, scope)
                }
            };
        }
        // `CURRENT_WATERMARK` reads a hidden column, which is appended here.
        let time = relation.columns.iter().find(|column| column.role == Role::Rowtime);
        if let Some(time) = time
            && select.reads_watermark
        {
            let watermark = Column::new("", time.ty).with_role(Role::Watermark);
            scope.0.push((None, watermark.clone()));
            let columns = [relation.columns.clone(), vec![watermark]].concat();
            let operator = Operator::CurrentWatermark;
            relation = Relation { operator, inputs: vec![relation], columns };
        }
        Ok((relation, scope))
    }

    fn plan_join(
        &self,
        left: Relation,
        scope: &Scope,
        item: FromItem<'_>,
        clause: &JoinClause,
    ) -> SqlResult<(Relation, Scope)> {
        let mut joined_scope = scope.clone();
        joined_scope.0.extend(Scope::new(&item.subquery.relation.columns, item.name.as_deref()).0);
        let binder = joined_scope.binder();
        let on = clause.on.as_ref().map(|on| binder.bind_condition(on)).transpose()?;
        let using = UsingColumns::bind(clause, &joined_scope, scope.0.len())?;
        let on = on.or_else(|| using.condition());
        if clause.keeps_right && !item.subquery.on.is_empty() {
            let message = "a LATERAL subquery cannot be in a RIGHT or FULL join";
            return fail_at(&clause.source.location, message, "use JOIN or LEFT JOIN");
        }
        let join_type = JoinType::keeping(clause.keeps_left, clause.keeps_right);
        let mut joined = join_subquery(left, item.subquery, join_type);
        if let Operator::Join { on: conditions, location, .. } = &mut joined.operator {
            conditions.extend(on.into_iter().flat_map(Expression::conjuncts));
            *location =
                clause.on.as_ref().map_or(&clause.source.location, |on| &on.location).clone();
        }
        if let Some(time) = item.as_of {
            self.make_temporal(&mut joined, &mut joined_scope, time, clause)?;
        } else {
            joined.push_join_conditions();
        }
        Ok(using.merge(joined, joined_scope))
    }

    /// Plans one item of `FROM`. `left` is the scope of the items before it, which a `LATERAL`
    /// subquery may read.
    fn plan_item<'q>(&self, source: &'q TableRef, left: Option<&Scope>) -> SqlResult<FromItem<'q>> {
        let (mut table_name, mut as_of) = (None, None);
        let subquery = match &source.kind {
            TableRefKind::Table(name, time) => {
                (table_name, as_of) = (Some(name.name.clone()), time.as_ref());
                let mut relation = self.resolve_table(name)?;
                relation.extend_view_paths(name.location.start);
                Subquery::uncorrelated(relation)
            }
            TableRefKind::Query { query, lateral } => {
                self.plan_subquery(&self.without_void_order(query), left.filter(|_| *lateral))?
            }
            TableRefKind::Windows(table, call) => {
                let (relation, scope) = self.plan_source(table)?;
                if let Some(by) = call.partition.first()
                    && !call.name.name.eq_ignore_ascii_case("SESSION")
                {
                    let message = "only SESSION takes PARTITION BY";
                    return fail_at(&by.location, message, "add the column to GROUP BY instead");
                }
                let in_group_by = false;
                Subquery::uncorrelated(assign_windows(call, relation, &scope, in_group_by)?)
            }
            TableRefKind::Unnest { .. } => {
                let help = "put it into a query: (SELECT ... FROM t CROSS JOIN UNNEST(...))";
                return fail_at(&source.location, "UNNEST is not allowed here", help);
            }
            TableRefKind::Changelog(table, call) => {
                Subquery::uncorrelated(self.plan_changelog(table, call, &source.location)?)
            }
            TableRefKind::Matches(table, matches) => {
                Subquery::uncorrelated(self.plan_match(table, matches)?)
            }
        };
        let name = source.alias.as_ref().map(|alias| alias.name.clone()).or(table_name);
        let relation = rename_columns(subquery.relation, &source.columns)?;
        Ok(FromItem { subquery: Subquery { relation, ..subquery }, name, as_of })
    }

    /// Plans a source that is not the right side of a join, and returns it with its scope.
    pub(super) fn plan_source(&self, source: &TableRef) -> SqlResult<(Relation, Scope)> {
        let item = self.plan_item(source, None)?;
        if let Some(time) = item.as_of {
            let message = "FOR SYSTEM_TIME AS OF is supported only on the right side of a join";
            return fail_at(&time.location, message, "remove it, or join this table to another");
        }
        let scope = Scope::new(&item.subquery.relation.columns, item.name.as_deref());
        Ok((item.subquery.relation, scope))
    }

    /// Resolves the name of a table, view or common table expression.
    fn resolve_table(&self, name: &Ident) -> SqlResult<Relation> {
        match (self.views.get(&name.name), self.session.resolved.get(&name.location.start)) {
            // A common table expression shadows a table, unless the name is qualified.
            (Some(relation), None | Some(ResolvedName { is_qualified: false, .. })) => {
                Ok(relation.clone())
            }
            (_, Some(ResolvedName { relation: Ok(relation), .. })) => Ok(Relation::clone(relation)),
            // Report the catalog's error, unless the name looks like a misspelled common table
            // expression.
            (_, Some(ResolvedName { is_qualified, relation: Err(error) }))
                if *is_qualified || nearest(&name.name, self.view_names()).is_none() =>
            {
                Err(error.clone())
            }
            _ => {
                let help = suggest(&name.name, self.view_names(), "tables");
                fail_at(&name.location, format!("unknown table `{}`", name.name), help)
            }
        }
    }

    fn view_names(&self) -> Vec<&str> {
        self.views.keys().map(String::as_str).collect()
    }
}
