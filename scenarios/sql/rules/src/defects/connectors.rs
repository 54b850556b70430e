//! Known defects of the connectors and state backends that Stormglass replaces by stubs. They were
//! observed on a Flink 2.3.0 mini cluster, with PostgreSQL 18 for JDBC, and the DataStream API for
//! Iceberg.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`).

use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::relation::{Operator, Relation, is_streamed};
use stormglass_sql_plan::{FlinkVersion, SqlType, TableConnector, TableDescription};

use super::kind::{DefectEffect, DefectKind, WRONG_ROWS};
use super::site::Site;

pub(super) const JDBC: &str = "the JDBC connector 4.1.0";
pub(super) const ICEBERG: &str = "Iceberg 1.12.0";
const KEEP_FILTERS: &str = "set 'filter.handling.policy' = 'never'";

/// Returns the defaults for a defect of `part`, the real connector or backend that a stub replaces.
const fn of_replaced(part: &'static str) -> DefectKind {
    DefectKind { effect: DefectEffect::OfReplaced(part), release: FlinkVersion::V2_3, ..WRONG_ROWS }
}

pub(super) const JDBC_DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "jdbc-scan-restore",
        message: "after a checkpoint in the middle of a scan, a failure loses the rest of the \
                  table, and a savepoint reads it twice",
        remedy: "read the table with a CDC connector, or in batch mode",
        is_at: |site| {
            let Operator::Table(at) = site.part.operator else { return false };
            site.script.job.tables[at].description.connector == TableConnector::Jdbc
                && !site.insert.settings.is_batch
                && is_streamed(&site.insert.relation, at)
        },
        ..of_replaced(JDBC)
    },
    DefectKind {
        name: "jdbc-time-filter",
        message: "a comparison with a TIME literal finds no row, in scans and in look-ups",
        remedy: KEEP_FILTERS,
        is_at: |site| {
            let is_time = |part: &Expression| {
                part.as_literal().is_some() && matches!(part.ty, SqlType::Time(_))
            };
            pushed_filters(site, site.part)
                .is_some_and(|(_, filters)| filters.iter().any(|filter| filter.any_part(&is_time)))
        },
        ..of_replaced(JDBC)
    },
    DefectKind {
        name: "jdbc-shared-look-up",
        message: "two look-ups of one input and table that differ only in a filter both get the \
                  first filter",
        remedy: KEEP_FILTERS,
        is_at: shares_look_up,
        ..of_replaced(JDBC)
    },
    DefectKind {
        name: "jdbc-partition-null",
        message: "a partitioned scan leaves out the rows whose partition column is NULL",
        remedy: "partition by a column that is NOT NULL",
        is_at: |site| {
            let Operator::Table(at) = site.part.operator else { return false };
            let table = &site.script.job.tables[at].description;
            let name = table.option("scan.partition.column");
            table.connector == TableConnector::Jdbc
                && table
                    .columns
                    .iter()
                    .any(|column| Some(&*column.name) == name && !column.is_not_null)
                && is_streamed(&site.insert.relation, at)
        },
        ..of_replaced(JDBC)
    },
    DefectKind {
        name: "jdbc-flush-retry",
        message: "a large flush is not atomic, so its retry can repeat rows without a restart",
        remedy: "declare a PRIMARY KEY, or flush at most 100 rows",
        is_at: |site| {
            let Some(table) = stream_target(site, "jdbc:") else { return false };
            let rows =
                table.option("sink.buffer-flush.max-rows").and_then(|rows| rows.parse().ok());
            table.key.is_empty()
                && rows > Some(100_u64)
                && table.option("sink.max-retries") != Some("0")
        },
        ..of_replaced(JDBC)
    },
];

pub(super) const ICEBERG_DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "iceberg-key-without-upsert",
        message: "without upsert mode, a key that is inserted in two checkpoints has two rows",
        remedy: "set 'write.upsert.enabled' = 'true'",
        is_at: |site| {
            let Some(table) = stream_target(site, "iceberg:") else { return false };
            let mode = table.option("write.upsert.enabled").or(table.option("upsert-enabled"));
            !mode.is_some_and(|mode| mode.eq_ignore_ascii_case("true"))
                && site.sink_key().is_some_and(|key| {
                    !site.sound_keys().of(site.part).iter().any(|unique| unique.is_subset(&key))
                })
        },
        ..of_replaced(ICEBERG)
    },
    DefectKind {
        name: "iceberg-end-after-restore",
        message: "IcebergSink loses the rows since a restore if the input ends or is drained \
                  before the next checkpoint",
        remedy: "turn 'table.exec.iceberg.use-v2-sink' off",
        is_at: |site| {
            stream_target(site, "iceberg:").is_some()
                && site.sets("table.exec.iceberg.use-v2-sink", "true")
        },
        ..of_replaced(ICEBERG)
    },
];

pub(super) const BACKEND_DEFECTS: &[DefectKind] = &[DefectKind {
    name: "async-state-shared-slices",
    message: "with asynchronous state and one phase, overlapping windows are lost if one \
                  watermark passes several",
    remedy: "turn 'table.exec.async-state.enabled' off",
    is_at: |site| {
        site.has_backend("forst")
            && site.sets("table.exec.async-state.enabled", "true")
            && site.sets("table.optimizer.agg-phase-strategy", "ONE_PHASE")
            && site.sliced_windows().is_some_and(|windows| windows.step < windows.size)
    },
    ..of_replaced("ForSt in Flink 2.3.0")
}];

/// Returns the sink table if `site` is the last operator of a streaming insert, and the table's
/// address starts with `scheme`.
fn stream_target<'a>(site: &Site<'a>, scheme: &str) -> Option<&'a TableDescription> {
    let table = &*site.script.job.tables[site.insert.target?].description;
    let is_last = std::ptr::eq(site.part, &site.insert.relation);
    (is_last && !site.insert.settings.is_batch && table.place.starts_with(scheme)).then_some(table)
}

/// If `part` is a JDBC scan or look-up, or a filter directly above one, returns that reader and the
/// conditions that are pushed to the database: those that compare only the table's own columns.
fn pushed_filters<'a>(
    site: &Site<'_>,
    part: &'a Relation,
) -> Option<(&'a Relation, Vec<Expression>)> {
    let (reader, mut filters) = match &part.operator {
        Operator::Step(Step::Filter(condition)) => (&part.inputs[0], condition.clone().conjuncts()),
        _ => (part, Vec::new()),
    };
    let (scan, first_column) = match &reader.operator {
        Operator::LookupJoin { on, .. } => {
            filters.extend(on.iter().cloned());
            (&reader.inputs[1], reader.inputs[0].width())
        }
        _ => (reader, 0),
    };
    let Operator::Table(at) = scan.operator else { return None };
    let table = &site.script.job.tables[at].description;
    let compares = |part: &Expression| match &part.node {
        Node::Call(Operation::Compare(_), sides) => {
            sides.iter().any(|side| side.as_column().is_some())
        }
        _ => false,
    };
    filters.retain(|filter| {
        filter.any_part(&compares) && !filter.reads_column(&|at| at < first_column)
    });
    let policy = table.option("filter.handling.policy");
    let pushes = policy.is_none_or(|policy| !policy.eq_ignore_ascii_case("never"));
    (table.connector == TableConnector::Jdbc && pushes && !filters.is_empty())
        .then_some((reader, filters))
}

/// Whether the query has another JDBC look-up with the same inputs but different pushed filters.
fn shares_look_up(site: &Site<'_>) -> bool {
    let Some((reader, filters)) = pushed_filters(site, site.part) else { return false };
    !reader.inputs.is_empty()
        && site.insert.relation.any(&|part| {
            pushed_filters(site, part).is_some_and(|(other, other_filters)| {
                !std::ptr::eq(other, reader)
                    && other.inputs == reader.inputs
                    && other_filters != filters
            })
        })
}
