//! Compares Flink with its own undisturbed run, where the meaning of a query is unknown.

use std::collections::BTreeMap;

use stormglass_api::value::Value;
use stormglass_flink_rules::{HazardKind, PlanHazard};
use stormglass_reference_sql::meaning::RowCounts;
use stormglass_reference_sql::schedule::Schedule;
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_plan::relation::upsert_keys::ColumnSet;

use super::case::CaseInput;
use super::hosted_sink::HostedSink;
use super::reference::surplus;
use super::subject::{Comparison, Subject, Void};
use super::trial::{CheckBasis, CheckTrial};

/// Shifts of the clock in milliseconds. The last changes each field of a date and of a time.
const CLOCK_SHIFTS: [i64; 3] = [1, 2, 400 * DAY + 3_661_003];

/// Returns the number of copies of each value of a column.
fn column(table: &RowCounts, at: usize) -> BTreeMap<&Value, i64> {
    let mut counts = BTreeMap::new();
    table.iter().for_each(|(row, times)| *counts.entry(&row[at]).or_default() += times);
    counts
}

impl Subject<'_> {
    /// Fits the rows of a stand-in to the comparisons in the `text` of its script.
    pub(super) fn guess_demands(&mut self, text: &str) {
        let comparison = r"(?i)(\w+)`?(?:\s*[<>=]+|\s+IN\s*\(|\s+BETWEEN)\s*('[^']*'|-?[\w.`]+)";
        for found in crate::regex(comparison).captures_iter(text) {
            self.source.guess_comparison(&found[1], &found[2]);
        }
    }

    /// Whether the reference knows the rows of a trial. Some disturbances change the right result.
    pub(super) fn can_judge(&self, trial: CheckTrial) -> bool {
        use CheckTrial::*;
        match trial {
            _ if self.basis != CheckBasis::FlinkUndisturbed => true,
            Changes | Restart | Races | ReplayOrder | QuietTable(_) => true,
            Crash => !self.has_lookup_hazard(HazardKind::Recovery),
            Pauses => self.plans(HazardKind::Ttl) && self.timer_wait().is_none(),
            _ => false,
        }
    }

    /// Returns the hazard that a difference shows if the plan names none.
    pub(super) fn hazard_of_difference(&self, trial: CheckTrial) -> PlanHazard {
        let (kind, message, remedy) = match trial {
            CheckTrial::Restart | CheckTrial::Crash | CheckTrial::ReplayOrder => (
                HazardKind::Recovery,
                "after a restore the job ends with other rows than without it",
                "keep nothing in the fields of a function, and use no processing time",
            ),
            CheckTrial::Races => (
                HazardKind::Disorder,
                "parallel tasks end with other rows than a single task",
                "look for a result that depends on the order of rows, and for rows that share a \
                 key of the sink",
            ),
            _ => (
                HazardKind::NonDeterministic,
                "the job retracts a row that it has not written",
                "look for a function that gives another value for the same row",
            ),
        };
        PlanHazard::new(kind, &self.sink.name, &self.insert().location, message, remedy)
    }

    pub(super) fn compare_with_undisturbed(
        &self,
        hosted: &HostedSink,
        trial: CheckTrial,
        input: CaseInput,
        undisturbed: &Schedule,
    ) -> Result<Comparison, Void> {
        let calm = self.run_hosted(hosted, undisturbed)?;
        let expected = self.table(&calm);
        if trial == CheckTrial::Changes {
            let wrong = self.reference.unmatched(&expected);
            return Ok(Comparison {
                input,
                result: calm,
                found: expected,
                wrong,
                ..Default::default()
            });
        }
        let result = match self.run_hosted(hosted, &input.schedule) {
            Err(Void::Fails(error)) => return Ok(Comparison::failed(input, error, &expected)),
            result => result?,
        };
        let (found, mut unstable) = (self.table(&result), self.reference.unstable.clone());
        for shift in CLOCK_SHIFTS {
            if !surplus(&found, &expected, &unstable).is_empty() {
                unstable.extend(self.changed_columns(hosted, undisturbed, shift, &expected)?);
            }
        }
        let wrong = surplus(&found, &expected, &unstable);
        Ok(Comparison { input, result, found, wrong, ..Default::default() })
    }

    /// Returns the columns that differ from `table` with a later clock and other random numbers.
    fn changed_columns(
        &self,
        hosted: &HostedSink,
        schedule: &Schedule,
        shift: i64,
        table: &RowCounts,
    ) -> Result<ColumnSet, Void> {
        let mut later = schedule.clone();
        later.steps.iter_mut().for_each(|step| step.clock += shift);
        let other = self.table(&self.run_hosted(hosted, &later)?);
        if other.values().sum::<i64>() != table.values().sum::<i64>() {
            return Err(Void::Unfit);
        }
        Ok((0..self.sink.relation.width())
            .filter(|at| column(table, *at) != column(&other, *at))
            .collect())
    }
}
