//! The words for the fates of records.

use stormglass_scenarios::outcome::fates::{Acceptance, Fate, RecordAccount};

use crate::text::words::{count, plural};

/// Returns words such as "3 records lost".
pub(crate) fn amount(fate: &Fate) -> String {
    format!("{} {}", plural(fate.count, fate.rule.unit()), fate.effect)
}

pub(crate) fn describe(fate: &Fate) -> String {
    let acceptance = match fate.accepted {
        None => "",
        Some(Acceptance::Allowed) => ", as allowed",
        Some(Acceptance::Guarantee) => ", as the guarantee permits",
        Some(Acceptance::Generated) => ", of generated data",
        Some(Acceptance::Expected) => ", as the expected rows confirm",
    };
    let detail = fate.detail.as_ref().map_or(String::new(), |detail| format!("; {detail}"));
    format!("{}: {} in {}{acceptance}{detail}", fate.rule, amount(fate), fate.place)
}

pub(crate) fn account(records: &RecordAccount) -> String {
    let RecordAccount { total, used, filtered, pending, lost } = *records;
    let [total, used, filtered, pending, lost] = [total, used, filtered, pending, lost].map(count);
    let sum =
        format!("{total} = {used} used + {filtered} filtered + {pending} pending + {lost} lost");
    match records.unexplained() {
        0 => sum,
        others => format!("{sum} + {} without a fate", count(others)),
    }
}
