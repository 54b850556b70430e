//! Shapes of jobs that meet known defects of Flink. Stormglass does not imitate these defects.
//!
//! All arise where the key of a sink is the upsert key of its query, so that Flink's plan leaves
//! out the old versions of rows. The source is the recordings `stale-*` and `upsert-copy-*`.

use std::ops::Range;

use stormglass_sql::job::{Insert, Job};
use stormglass_sql::physical::{traits_of, upsert_columns};
use stormglass_sql::relation::upsert_keys::{ColumnSet, UpsertKeys, projection};
use stormglass_sql::relation::{Operator, Relation, as_equi_join};
use stormglass_sql::{FlinkVersion, Script};
use stormglass_sql_formats::table::description::ChangelogMode;
use stormglass_sql_operators::stateless::Step;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FlinkDefect {
    pub sink: String,
    /// Byte range in the script.
    pub location: Range<usize>,
    /// The release in which the defect was recorded.
    pub release: &'static str,
    /// The report in Flink's issue tracker, if one is known.
    pub issue: Option<&'static str>,
    pub message: &'static str,
}

/// The issue and the message of a [`FlinkDefect`].
type Shape = (Option<&'static str>, &'static str);

const OUTER_JOIN: Shape = (
    Some("FLINK-40681"),
    "if a row on the inner side of this outer join is updated and later deleted, the sink loses \
     the outer row",
);
const JOIN_CONDITION: Shape = (
    Some("FLINK-38579"),
    "if an update or a tombstone makes the condition of this join false, the old row stays",
);
const LOOKUP: Shape =
    (None, "if an update finds no row in this look-up, or WHERE rejects it, the old row stays");
const NOT_NULL: Shape = (
    None,
    "a tombstone has no values for the NOT NULL columns of the sink: the first one fails the job, \
     or all are lost if the enforcer drops them",
);

/// Finds the joins of a query that get no `-U` from Flink although they need it.
fn find_joins<'a>(
    job: &Job,
    insert: &Insert,
    part: &'a Relation,
    found: &mut Vec<(Shape, &'a Range<usize>)>,
) {
    let updates = |side: usize| {
        traits_of(job, insert, &part.inputs[side]).is_some_and(|traits| traits.has_updates)
    };
    let can_omit = |relation| {
        UpsertKeys { tables: &job.tables, is_lenient: false }.can_omit_update_before(relation)
    };
    match (&part.operator, part.inputs.first().map(|input| &input.operator)) {
        (Operator::Join { join_type, on, location, .. }, _) if join_type.has_right_columns() => {
            let has_condition = on
                .iter()
                .any(|condition| as_equi_join(condition, part.inputs[0].width()).is_none());
            if has_condition && (updates(0) || updates(1)) {
                found.push((JOIN_CONDITION, location));
            }
            if join_type.keeps_left() && updates(1) || join_type.keeps_right() && updates(0) {
                found.push((OUTER_JOIN, location));
            }
        }
        (Operator::LookupJoin { location, .. }, _)
        | (Operator::Step(Step::Filter(_)), Some(Operator::LookupJoin { location, .. })) => {
            if updates(0) && !can_omit(part) && can_omit(&part.inputs[0]) {
                found.push((LOOKUP, location));
            }
        }
        (Operator::Step(_), _) => {}
        _ => return,
    }
    part.inputs.iter().for_each(|input| find_joins(job, insert, input, found));
}

/// Whether the tombstones of an upsert table reach the end of a query with nulls for their values.
fn passes_tombstones(job: &Job, part: &Relation) -> bool {
    match part.operator {
        Operator::Table(at) => job.tables[at].mode == ChangelogMode::Upsert,
        _ => projection(part).is_some() && passes_tombstones(job, &part.inputs[0]),
    }
}

/// Returns the known defects of Flink whose shape the job has.
pub fn flink_defects(script: &Script) -> Vec<FlinkDefect> {
    let (job, mut defects) = (&script.job, Vec::new());
    let keys = UpsertKeys { tables: &job.tables, is_lenient: true };
    for insert in job.inserts.iter().filter(|insert| !insert.settings.is_batch) {
        let Some(table) = insert.target.map(|at| &*job.tables[at].description) else {
            continue;
        };
        let (query, key) = (&insert.relation, upsert_columns(table).map(ColumnSet::from_iter));
        if !key.is_some_and(|key| keys.of(query).contains(&key))
            || !keys.can_omit_update_before(query)
        {
            continue;
        }
        let mut found = Vec::new();
        find_joins(job, insert, query, &mut found);
        if job.version != FlinkVersion::V1_20
            && passes_tombstones(job, query)
            && insert.constraints(table).is_some_and(|constraints| constraints.needs_whole_rows)
        {
            found.push((NOT_NULL, &table.location));
        }
        defects.extend(found.into_iter().map(|((issue, message), location)| FlinkDefect {
            sink: insert.sink.clone(),
            location: location.clone(),
            release: "2.3.0",
            issue,
            message,
        }));
    }
    defects
}
