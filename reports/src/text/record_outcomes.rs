//! Formats record outcomes.

use stormglass_scenarios::outcome::record_outcomes::{Acceptance, RecordAccount, RecordOutcome};

use crate::text::words::{count, plural};

/// Returns words such as "3 records lost".
pub(crate) fn amount(outcome: &RecordOutcome) -> String {
    format!("{} {}", plural(outcome.count, outcome.rule.unit()), outcome.effect)
}

pub(crate) fn describe(outcome: &RecordOutcome) -> String {
    let acceptance = match outcome.accepted {
        None => "",
        Some(Acceptance::Allowed) => ", as allowed",
        Some(Acceptance::Guarantee) => ", as the guarantee permits",
        Some(Acceptance::Generated) => ", of generated data",
        Some(Acceptance::Expected) => ", as the expected rows confirm",
    };
    let detail = outcome.detail.as_ref().map_or(String::new(), |detail| format!("; {detail}"));
    format!("{}: {} in {}{acceptance}{detail}", outcome.rule, amount(outcome), outcome.place)
}

pub(crate) fn account(records: &RecordAccount) -> String {
    let RecordAccount { total, used, filtered, pending, lost } = *records;
    let [total, used, filtered, pending, lost] = [total, used, filtered, pending, lost].map(count);
    let sum =
        format!("{total} = {used} used + {filtered} filtered + {pending} pending + {lost} lost");
    match records.unexplained() {
        0 => sum,
        others => format!("{sum} + {} unaccounted for", count(others)),
    }
}
