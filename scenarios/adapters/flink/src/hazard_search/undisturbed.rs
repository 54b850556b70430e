//! Compares a disturbed run on Flink with an undisturbed one, for queries whose batch result is
//! unknown.
//!
//! A trial is one way to disturb a job, such as a restart. A `Subject` is the part of a script that
//! writes to one sink, and `hosted` is that part as Flink has planned it. `Void` is the reason why
//! a case cannot be compared.

use std::collections::BTreeMap;

use stormglass_api::value::Value;
use stormglass_flink_rules::{HazardKind, PlanHazard};
use stormglass_reference_sql::batch_result::RowCounts;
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
fn column(table: &RowCounts, index: usize) -> BTreeMap<&Value, i64> {
    let mut counts = BTreeMap::new();
    table.iter().for_each(|(row, times)| *counts.entry(&row[index]).or_default() += times);
    counts
}

impl Subject<'_> {
    /// Finds comparisons such as `status = 'paid'` in the script's `text`, so that the generated
    /// rows can be fitted to them.
    pub(super) fn guess_demands(&mut self, text: &str) {
        let comparison = r"(?i)(\w+)`?(?:\s*[<>=]+|\s+IN\s*\(|\s+BETWEEN)\s*('[^']*'|-?[\w.`]+)";
        for captures in crate::regex(comparison).captures_iter(text) {
            self.source.guess_comparison(&captures[1], &captures[2]);
        }
    }

    /// Whether the reference knows the rows of a trial. Some disturbances change the right result.
    pub(super) fn can_check(&self, trial: CheckTrial) -> bool {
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
                "after a restore the final rows differ from a run without one",
                "keep nothing in the fields of a function, and use no processing time",
            ),
            CheckTrial::Races => (
                HazardKind::Disorder,
                "the final rows of parallel tasks differ from those of a single task",
                "look for a result that depends on the order of rows, and for rows that share a \
                 key of the sink",
            ),
            _ => (
                HazardKind::NonDeterministic,
                "the job retracts a row that it has not written",
                "look for a function that gives different values for the same row",
            ),
        };
        PlanHazard::new(kind, &self.sink.name, &self.insert().location, message, remedy)
    }

    /// Runs `input` and the `undisturbed` schedule on Flink, and compares their final tables.
    pub(super) fn compare_with_undisturbed(
        &self,
        hosted: &HostedSink,
        trial: CheckTrial,
        input: CaseInput,
        undisturbed: &Schedule,
    ) -> Result<Comparison, Void> {
        let baseline = self.run_hosted(hosted, undisturbed)?;
        let expected = self.table(&baseline);
        // This trial has no disturbance, so the baseline is only checked for unmatched retractions.
        if trial == CheckTrial::Changes {
            let wrong = self.reference.unmatched(&expected);
            return Ok(Comparison {
                input,
                result: baseline,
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
        // While rows differ, look for columns that change with the clock or at random, and exclude
        // them from the comparison.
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
        let shifted_table = self.table(&self.run_hosted(hosted, &later)?);
        if shifted_table.values().sum::<i64>() != table.values().sum::<i64>() {
            return Err(Void::Unfit);
        }
        Ok((0..self.sink.relation.width())
            .filter(|index| column(table, *index) != column(&shifted_table, *index))
            .collect())
    }
}
