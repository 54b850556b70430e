//! Plans joins with `FOR SYSTEM_TIME AS OF`: look-up joins in processing time, and temporal joins
//! in event time.

use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::{EQUAL, Expression, Node, Operation};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{Expr, JoinClause, SqlResult, TextRange, error_at, fail_at};

use super::{Planner, is_proctime};
use crate::binder::{Binder, Scope};
use crate::relation::{AsOf, Operator, Relation, as_equi_join};

/// The locations at which errors in a join are reported.
struct Places<'a> {
    table: &'a TextRange,
    condition: &'a TextRange,
}

impl Planner<'_> {
    /// Turns a join into a look-up join or a temporal join, depending on `time`. `scope` has the
    /// columns of both sides.
    pub(super) fn make_temporal(
        &self,
        join: &mut Relation,
        scope: &mut Scope,
        time: &Expr,
        clause: &JoinClause,
    ) -> SqlResult {
        if clause.keeps_right {
            let message = "FOR SYSTEM_TIME AS OF cannot be in a RIGHT or FULL join";
            return fail_at(&clause.source.location, message, "use JOIN or LEFT JOIN");
        }
        let Operator::Join { on, as_of, location, .. } = &mut join.operator else {
            unreachable!("the relation is a join");
        };
        let width = join.inputs[0].width();
        let places = Places { table: &clause.source.location, condition: location };
        let left_scope = Scope(scope.0[..width].to_vec());
        let left = left_scope.binder();
        let column = left.bind_expr(time).ok().and_then(|time| time.as_column());
        let is_aggregated = column.is_some_and(|at| join.inputs[0].aggregates_proctime(at));
        // Processing time makes this a look-up join. Flink also accepts the processing time of the
        // table that is looked up.
        if is_aggregated
            || is_proctime(time, &left).or_else(|_| is_proctime(time, &Binder { scope, ..left }))?
        {
            self.check_lookup(&join.inputs, on, places)?;
            let (on, location) = (std::mem::take(on), location.clone());
            join.operator = Operator::LookupJoin { is_outer: clause.keeps_left, on, location };
        } else {
            let bound = left.bind_expr(time)?;
            let Some(column) =
                bound.as_column().filter(|at| join.inputs[0].stems_from_rowtime(*at))
            else {
                let help = "use the WATERMARK column of the left table";
                let message = "FOR SYSTEM_TIME AS OF needs the event time of the left table";
                return fail_at(&time.location, message, help);
            };
            *as_of = Some(self.resolve_as_of(&join.inputs, column, on, places)?);
        }
        // The right side loses its time attributes.
        join.columns[width..].iter_mut().for_each(|column| column.role = Role::Plain);
        scope.0[width..].iter_mut().for_each(|(_, column)| column.role = Role::Plain);
        Ok(())
    }

    /// Checks that the right side of a join in processing time can be looked up by a key.
    fn check_lookup(&self, sides: &[Relation], on: &[Expression], places: Places<'_>) -> SqlResult {
        if !matches!(sides[1].operator, Operator::Table(at)
            if self.tables[at].description.supports_lookup())
        {
            let message = "a temporal join in processing time needs a table that can be looked up";
            let help = "use a table in a database, such as 'connector' = 'jdbc', or join by the \
                        event time of the left table";
            return fail_at(places.table, message, help);
        }
        // A comparison with a constant is a key, too.
        let width = sides[0].width();
        let is_constant_key = |condition: &Expression| {
            matches!(&condition.node, Node::Call(EQUAL, args)
                if args[0].as_column() >= Some(width) && args[1].as_literal().is_some())
        };
        let is_key =
            |condition| as_equi_join(condition, width).is_some() || is_constant_key(condition);
        if !on.iter().any(is_key) {
            let help = "compare a column of the table with `=`";
            return fail_at(places.condition, "a look-up needs a key, and ON has none", help);
        }
        Ok(())
    }

    /// Finds the time column and key of the versioned side of a temporal join.
    fn resolve_as_of(
        &self,
        sides: &[Relation],
        time: usize,
        on: &[Expression],
        places: Places<'_>,
    ) -> SqlResult<AsOf> {
        let right = &sides[1];
        let version_time = right.columns.iter().position(|column| column.role == Role::Rowtime);
        let version_time =
            version_time.or_else(|| (0..right.width()).find(|at| right.stems_from_rowtime(*at)));
        let (Some(right_time), Some(key)) = (version_time, self.version_key(right)) else {
            let help = "declare a WATERMARK and a PRIMARY KEY for it, or use a view that keeps the \
                        latest row of each key; a view selects both, and has no further WHERE";
            return fail_at(places.table, "this is not a versioned table", help);
        };
        let uncast_column = |expr: &Expression| match &expr.node {
            Node::Call(Operation::Cast { .. } | Operation::Coalesce, args) if args.len() == 1 => {
                args[0].as_column()
            }
            _ => expr.as_column(),
        };
        let right_column =
            |condition: &Expression| uncast_column(&as_equi_join(condition, sides[0].width())?.1);
        // Finds the join condition that compares a key column of the versioned side.
        let condition_on = |at: &usize| {
            on.iter().position(|condition| right_column(condition) == Some(*at)).ok_or_else(|| {
                let name = &right.columns[*at].name;
                let message = format!("ON lacks `{name}`, a key column of the versioned table");
                error_at(places.condition, message, "compare each column of the key with `=`")
            })
        };
        Ok(AsOf {
            times: [time, right_time],
            keys: key.iter().map(condition_on).collect::<Result<_, _>>()?,
        })
    }

    /// Returns the key of a versioned table or view, or `None` if the relation is not versioned.
    fn version_key(&self, relation: &Relation) -> Option<Vec<usize>> {
        match &relation.operator {
            Operator::Table(at) => Some(self.tables[*at].key.clone()).filter(|key| !key.is_empty()),
            Operator::Step(Step::Project(exprs)) => {
                let projected_index =
                    |at: &usize| exprs.iter().position(|expr| expr.as_column() == Some(*at));
                self.version_key(&relation.inputs[0])?.iter().map(projected_index).collect()
            }
            Operator::Group { keys, .. } => Some((0..keys.len()).collect()),
            Operator::Rank { partition, order, from: 1, to: 1, is_limit: false, .. } => {
                match order[..] {
                    [by] if by.descending && relation.columns[by.column].role == Role::Rowtime => {
                        Some(partition.clone())
                    }
                    _ => None,
                }
            }
            _ => None,
        }
    }
}
