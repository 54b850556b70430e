//! Runs whole Flink SQL scripts, and compares the records that they write with Flink's.

use serde_json::Value as Json;
pub(super) use stormglass_tests::differential::case::{
    JobResult, difference, lines, list, parse, parsed, run_script, step_of,
};

use super::defects;
use crate::Outcome;

pub(crate) fn run(case: &Json) -> Outcome {
    let result = run_script(case);
    let ((outputs, error), recorded) = (&result, &case["error"]);
    // Rejecting a feature that we do not support does not match Flink's rejection, even at the same
    // statement.
    let is_lacking = error["message"].as_str().is_some_and(|why| why.contains(" supported"));
    let is_same_error =
        ["phase", "statement", "step"].iter().all(|field| error[field] == recorded[field]);
    let first = match is_same_error && !is_lacking {
        true => difference(case, outputs, error["step"].as_u64().unwrap_or(u64::MAX)),
        false => Some(format!("  error\n    got      {error}\n    recorded {recorded}")),
    };
    let Some(first) = first else { return Outcome::Equal };
    defects::rule_for(case, &result).map_or(Outcome::Differs(first), Outcome::DiffersByDesign)
}
