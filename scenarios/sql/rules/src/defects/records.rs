//! Known Flink defects in reading records. Most need an unusual record, so they raise a warning
//! only if the input is known to contain one.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`).

use serde_json::Value as Json;
use stormglass_api::component::Record;
use stormglass_sql_formats::table::Table;
use stormglass_sql_plan::relation::upsert_keys::projection;
use stormglass_sql_plan::{ChangelogMode, FlinkVersion, SqlType, TableConnector};

use super::kind::{DefectEffect, DefectKind, WRONG_ROWS};
use super::site::Site;

pub(super) const DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "tombstone-not-null",
        release: FlinkVersion::V2_3,
        message: "a tombstone has no values for the NOT NULL columns of the sink: it fails the \
                  job, or is lost if the enforcer drops it",
        remedy: "remove NOT NULL from the sink's columns",
        is_at: checks_tombstone,
        ..WRONG_ROWS
    },
    DefectKind {
        name: "record-without-key",
        message: "a Kafka record that lacks its key is dropped, even if the key is not read",
        remedy: "use 'key.format' = 'raw'",
        is_at: |site| {
            has_record(site, &|Table { description, .. }, record| {
                record.key().is_none()
                    && description.connector == TableConnector::Kafka
                    && description.key_format.as_ref().is_some_and(|format| format.name != "raw")
            })
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "default-partition",
        effect: DefectEffect::Refusal,
        error: "Path should not be null or empty",
        message: "the planner fails on the folder that a file sink makes for a null or empty value",
        remedy: "set another 'partition.default-name' for the table that reads",
        is_at: |site| has_record(site, &Table::is_in_default_partition),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "date-partition",
        message: "a file sink names the partition of a DATE by its number of days since 1970, \
                  which a file source cannot read",
        remedy: "partition by a STRING",
        is_at: |site| {
            let target = site.insert.target.map(|at| &site.script.job.tables[at].description);
            std::ptr::eq(site.part, &site.insert.relation)
                && target.is_some_and(|table| {
                    table.connector == TableConnector::Filesystem
                        && table
                            .partitioned_by
                            .iter()
                            .any(|at| table.columns[*at].ty == SqlType::Date)
                })
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "missing-not-null",
        message: "a record has no value for a NOT NULL column, which is not checked: a number \
                  becomes -1",
        remedy: "remove NOT NULL from the source's column",
        is_at: |site| {
            has_json(site, "json", |table, row| {
                let declared = table.not_null.iter().map(|at| &table.columns[*at].name);
                let mut stored =
                    declared.filter(|name| table.stored.iter().any(|column| column.name == **name));
                stored.any(|name| row[name].is_null())
            })
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "json-wrong-nesting",
        message: "a JSON object or array in place of another type corrupts the fields after it, \
                  or drops the row",
        remedy: "set 'json.decode.json-parser.enabled' = 'false'",
        is_at: |site| has_json(site, "json", misleads_parser),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "canal-old-values",
        message: "if the rows of a Canal update change different columns, the old rows get nulls",
        remedy: "declare a PRIMARY KEY, and SET 'table.exec.source.cdc-events-duplicate' = 'true'",
        is_at: |site| {
            site.table().is_some_and(|table| !site.insert.settings.normalizes(table))
                && has_json(site, "canal-json", |_, event| {
                    let olds = event["old"].as_array().into_iter().flatten();
                    let olds = Vec::from_iter(olds.filter_map(Json::as_object));
                    olds.windows(2).any(|pair| !pair[0].keys().eq(pair[1].keys()))
                })
        },
        ..WRONG_ROWS
    },
];

fn has_record(site: &Site<'_>, test: &dyn Fn(&Table, &Record) -> bool) -> bool {
    let Some((table, records)) = site.table().zip(site.records()) else { return false };
    records.iter().any(|record| test(table, record))
}

/// Whether the site is a table in this `format`, and `test` holds for the JSON object of one of its
/// known records.
fn has_json(site: &Site<'_>, format: &str, test: fn(&Table, &Json) -> bool) -> bool {
    has_record(site, &|table, record| {
        let value = || serde_json::from_slice(record.value()?).ok().filter(Json::is_object);
        table.format_name == Some(format)
            && table.writes_records()
            && value().is_some_and(|value| test(table, &value))
    })
}

/// Whether a tombstone of an upsert source can reach the constraint checks of the sink.
///
/// Flink leaves out `ChangelogNormalize` if only projections lie between two upsert tables.
fn checks_tombstone(site: &Site<'_>) -> bool {
    let (insert, tables) = (site.insert, &site.script.job.tables);
    let constraints = || insert.constraints(&tables[insert.target?].description);
    site.omits_before
        && site.table().is_some_and(|table| table.mode == ChangelogMode::Upsert)
        && !insert.relation.any(&|part| !part.inputs.is_empty() && projection(part).is_none())
        && constraints().is_some_and(|constraints| constraints.needs_whole_rows)
        && site
            .records()
            .is_none_or(|records| records.iter().any(|record| record.value().is_none()))
}

/// Whether a JSON row has an object or array where a column expects another type.
///
/// Flink's streaming decoder does not skip the contents of a value that it cannot convert.
fn misleads_parser(table: &Table, row: &Json) -> bool {
    let is_off = table.description.options.iter().any(|option| {
        option.key.ends_with("json-parser.enabled") && option.value.eq_ignore_ascii_case("false")
    });
    !is_off && table.stored.iter().any(|column| is_misplaced(&row[&column.name], column.ty))
}

fn is_misplaced(value: &Json, ty: SqlType) -> bool {
    match (ty, value) {
        (SqlType::Array(ty), Json::Array(items)) => {
            items.iter().any(|item| is_misplaced(item, *ty))
        }
        (SqlType::Map((_, ty)), Json::Object(items)) => {
            items.values().any(|item| is_misplaced(item, *ty))
        }
        (SqlType::Row(row), Json::Object(_)) => {
            row.fields.iter().any(|(name, ty)| is_misplaced(&value[name], *ty))
        }
        _ => !ty.is_text() && (value.is_array() || value.is_object()),
    }
}
