//! Functions of the type `BITMAP`.
//!
//! A bitmap is stored as a list of distinct integers, sorted as unsigned 32-bit numbers.

use stormglass_api::value::Value;

use super::{Argument, ScalarFunction, TypeRule, strict, text_result};
use crate::cast;
use crate::types::{STRING, SqlType};

/// Returns the members of a bitmap, or the elements of an array that are not null.
pub(crate) fn members(list: &Value) -> impl Iterator<Item = u32> {
    list.items().iter().filter_map(Value::as_int).map(|member| member as u32)
}

pub(crate) fn build(mut members: Vec<u32>) -> Value {
    members.sort_unstable();
    members.dedup();
    cast::list(members.into_iter().map(|member| Value::Int(member.cast_signed().into())))
}

pub(crate) fn is_member_type(ty: SqlType) -> bool {
    ty.is_integer() && ty != SqlType::BigInt
}

/// Combines two bitmaps. `keeps` receives whether a member is in the first and in the second.
fn combine(args: &[Argument], keeps: fn(bool, bool) -> bool) -> Result<Value, String> {
    let bitmaps = [0, 1].map(|side| Vec::from_iter(members(&args[side].0)));
    let is_in = |side: usize, member: &u32| bitmaps[side].binary_search(member).is_ok();
    let mut result = bitmaps.concat();
    result.retain(|member| keeps(is_in(0, member), is_in(1, member)));
    Ok(build(result))
}

const BITMAPS: TypeRule =
    |t| t.iter().all(|ty| matches!(ty, SqlType::Bitmap | SqlType::Null)).then_some(SqlType::Bitmap);

pub(super) const FUNCTIONS: &[ScalarFunction] = &[
    strict(
        "BITMAP_BUILD",
        (1, 1),
        |t| matches!(t[0], SqlType::Array(ty) if is_member_type(*ty)).then_some(SqlType::Bitmap),
        |a, _| Ok(build(members(&a[0].0).collect())),
    ),
    strict("BITMAP_AND", (2, 2), BITMAPS, |a, _| combine(a, |first, second| first && second)),
    strict("BITMAP_ANDNOT", (2, 2), BITMAPS, |a, _| combine(a, |_, second| !second)),
    strict("BITMAP_OR", (2, 2), BITMAPS, |a, _| combine(a, |_, _| true)),
    strict("BITMAP_XOR", (2, 2), BITMAPS, |a, _| combine(a, |first, second| first != second)),
    strict(
        "BITMAP_CARDINALITY",
        (1, 1),
        |t| BITMAPS(t).and(Some(SqlType::BigInt)),
        |a, _| Ok((a[0].0.items().len() as i64).into()),
    ),
    strict(
        "BITMAP_TO_ARRAY",
        (1, 1),
        |t| BITMAPS(t).map(|_| SqlType::array(SqlType::Int)),
        |a, _| Ok(a[0].0.clone()),
    ),
    strict(
        "BITMAP_TO_STRING",
        (1, 1),
        |t| BITMAPS(t).and(Some(STRING)),
        |a, _| text_result(cast::to_text(&a[0].0, a[0].1)),
    ),
];
