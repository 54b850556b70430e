//! Defects of scalar functions.

use stormglass_api::value::Value;
use stormglass_sql::{FlinkVersion, SqlType};
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::scalar::has_offset;
use stormglass_sql_functions::types::Arithmetic;

use super::site::Site;
use super::time::zone_offsets;
use super::{DefectEffect, DefectKind, WRONG_ROWS};

pub(super) const DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "coalesce-is-eager",
        effect: DefectEffect::Failure,
        message: "COALESCE evaluates all arguments, so a cast or a division that is not needed \
                  can fail the job",
        remedy: "write CASE, or TRY_CAST",
        is_at: |site| has_part(site, &|part| fails_needlessly(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "epoch-in-zone",
        message: "EXTRACT(EPOCH ..) of a TIMESTAMP_LTZ is shifted by the offset of the time zone",
        remedy: "write TIMESTAMPDIFF(SECOND, TO_TIMESTAMP_LTZ(0, 3), time)",
        is_at: |site| {
            let zone = site.insert.settings.time_zone.as_deref().and_then(Zone::find);
            zone.is_some_and(|zone| zone_offsets(zone) != [0, 0])
                && has_part(site, &extracts_epoch_of_instant)
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "floor-across-summer-time",
        message: "FLOOR and CEIL of a TIMESTAMP_LTZ are an hour off if the clocks change between \
                  the time and the result",
        remedy: "cast the time to TIMESTAMP first",
        is_at: |site| has_part(site, &|part| rounds_across_change(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "parsed-offset",
        release: FlinkVersion::V2_3,
        message: "TO_TIMESTAMP_LTZ ignores the offset in a text",
        remedy: "write TO_TIMESTAMP_LTZ(UNIX_TIMESTAMP(text, pattern), 0)",
        is_at: |site| {
            has_part(site, &|part| later_texts(part, "TO_TIMESTAMP_LTZ").take(1).any(has_offset))
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "convert-tz-offset",
        message: "CONVERT_TZ takes a zone such as '+02:00' for UTC",
        remedy: "write 'GMT+02:00'",
        is_at: |site| {
            let is_offset = |name: &str| {
                name.trim_start_matches("UTC").starts_with(['+', '-'])
                    && Zone::find(name).is_some_and(|zone| zone.to_local(0) != 0)
            };
            has_part(site, &|part| later_texts(part, "CONVERT_TZ").any(is_offset))
        },
        ..WRONG_ROWS
    },
];

fn has_part(site: &Site<'_>, test: &dyn Fn(&Expression) -> bool) -> bool {
    site.expressions().iter().any(|expr| expr.any_part(test))
}

/// Whether `test` can hold for a row over which the operator evaluates its expressions.
fn can_read(site: &Site<'_>, test: &dyn Fn(&[Value]) -> bool) -> bool {
    site.part.inputs.len() != 1 || site.input(0).can_emit(|change| test(&change.row))
}

/// Returns the arguments of a call of the function `name`; none for another expression.
fn arguments<'a>(expr: &'a Expression, name: &str) -> &'a [Expression] {
    match &expr.node {
        Node::Call(Operation::Function(function), args) if function.name() == name => args,
        _ => &[],
    }
}

/// Returns the literal texts among the [`arguments`] after the first.
fn later_texts<'a>(expr: &'a Expression, name: &str) -> impl Iterator<Item = &'a str> {
    arguments(expr, name).iter().skip(1).filter_map(|arg| arg.as_literal()?.as_str())
}

fn can_fail(expr: &Expression) -> bool {
    let Node::Call(operation, args) = &expr.node else { return false };
    let fails = match operation {
        Operation::Case => return false,
        Operation::Cast { is_try: false } => args[0].ty.is_text() && !expr.ty.is_text(),
        Operation::Arithmetic(Arithmetic::Divide | Arithmetic::Remainder) => {
            !expr.ty.is_float() && args[1].as_column().is_some()
        }
        _ => false,
    };
    fails || args.iter().any(can_fail)
}

fn fails_needlessly(site: &Site<'_>, expr: &Expression) -> bool {
    let Node::Call(Operation::Coalesce, args) = &expr.node else { return false };
    let mut risky = args.iter().skip(1).filter(|arg| can_fail(arg));
    risky.any(|arg| can_read(site, &|row| arg.eval(row).is_err() && expr.eval(row).is_ok()))
}

/// The binder also writes `UNIX_TIMESTAMP` as an epoch, of the clock or of a parsed text.
fn extracts_epoch_of_instant(expr: &Expression) -> bool {
    let [time] = arguments(expr, "EPOCH") else { return false };
    matches!(time.ty, SqlType::TimestampLtz(_))
        && time.is_deterministic()
        && !time.any_part(&|part| !arguments(part, "UNIX_TIMESTAMP").is_empty())
}

/// Flink converts the rounded local time back with the offset of the original instant.
fn rounds_across_change(site: &Site<'_>, expr: &Expression) -> bool {
    let Node::Call(Operation::Shift { zone, to_local: false }, args) = &expr.node else {
        return false;
    };
    let Node::Call(Operation::RoundTime { unit, .. }, local) = &args[0].node else { return false };
    let [winter, summer] = zone_offsets(*zone);
    let offset = |local: &Expression, row: &[Value]| {
        local.eval(row).ok()?.as_int().map(|time| time - zone.to_instant(time))
    };
    winter != summer
        && unit.length().is_none_or(|length| length >= DAY)
        && can_read(site, &|row| offset(&args[0], row) != offset(&local[0], row))
}
