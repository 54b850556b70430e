//! The rows that a reader gets from the table of a sink.

use stormglass_jvm::row_parts::Parts;
use stormglass_runner::difference::AnomalyCounts;

use super::causes::Evidence;
use super::results::{Bag, Results};
use super::{Diagnosis, SinkComparison};
use crate::graph::JobSinkKind;

fn without(table: &Bag, parts: &Parts) -> Bag {
    Results::of_lines(table).table(0, parts)
}

impl SinkComparison<'_> {
    pub(super) fn has_table(&self) -> bool {
        let mut files = self.reference.results.files.iter();
        files.any(|file| file.is_table && file.sink == Some(self.sink))
    }

    /// Returns the parts of its table that follow the clock or chance.
    fn volatile_columns(&self, calm: &Bag) -> Parts {
        let shifted = self.reference.shifted(self.host).and_then(|run| self.lines(&run.files));
        Results::of_lines(calm).volatile_parts(&Results::of_lines(&shifted.unwrap_or_default()), 0)
    }

    /// Whether it takes other rows than without faults, and yet has the same table. Parts that
    /// follow the clock or chance count for neither.
    pub(super) fn absorbs_other_rows(&self) -> bool {
        if !self.has_table() || self.has_same_rows() || self.unread_output().is_some() {
            return false;
        }
        let [found, calm] = [self.found, &self.reference.results]
            .map(|results| self.lines(&results.files).unwrap_or_default());
        let (parts, [taken, taken_calmly]) =
            (self.volatile_columns(&calm), self.tables(&self.volatile_parts()));
        taken != taken_calmly && without(&found, &parts) == without(&calm, &parts)
    }

    /// Judges a table that differs from the one without faults. That one is right if the sink has
    /// taken the same rows, and their order does not matter. Otherwise the twin's is right.
    pub(super) fn judge_table(&self, tables: [Bag; 2], evidence: &Evidence<'_>) -> Vec<Diagnosis> {
        let sink = || self.name().to_string();
        let parts = self.volatile_columns(&tables[1]);
        let stable = |table: Bag| without(&table, &parts);
        let ([found, calm], twin) = (tables.map(stable), self.lines_of_twin(evidence).map(stable));
        let [taken, taken_calmly] = self.tables(&self.volatile_parts());
        let appends = calm.size() == taken_calmly.size();
        let has_same_order = || {
            self.reference
                .traced()
                .is_ok_and(|calm| self.has_same_final_table(&evidence.actual, calm))
        };

        let mut all = Vec::new();
        if !parts.is_empty() {
            all.push(Diagnosis::Volatile { sink: sink(), parts });
        }
        all.push(match twin {
            _ if found == calm => return all,
            _ if appends && taken == taken_calmly && found.compare(&calm).unexpected.is_empty() => {
                self.table_damage(&found, &calm)
            }
            Some(twin) if found == twin => {
                let cause = "its table depends on the order of rows and checkpoints".into();
                Diagnosis::Continues { sink: sink(), cause }
            }
            Some(twin) if twin == calm || twin.size() != found.size() => {
                self.table_damage(&found, &twin)
            }
            None if taken == taken_calmly && has_same_order() => self.table_damage(&found, &calm),
            None if found.size() == if appends { taken.size() } else { calm.size() } => {
                let reason = "its rows differ from those without faults, as order can make them; \
                              only their number is checked";
                Diagnosis::Unread { sink: sink(), reason: reason.into() }
            }
            _ => Diagnosis::Undecided(format!(
                "the table of {} differs from that without faults, by order or by a restore: {}",
                sink(),
                found.difference_from(&calm).0
            )),
        });
        all
    }

    fn table_damage(&self, found: &Bag, right: &Bag) -> Diagnosis {
        let rows = found.compare(right);
        let changed = rows.missing.len().min(rows.unexpected.len()) as u64;
        let missing = rows.missing.len() as u64 - changed;
        let repeated = rows.surplus().count() as u64 - changed;
        let cause = match self.kind() == JobSinkKind::Committing {
            true if missing > 0 => "after a restore it does not commit all rows that it takes",
            true => "it has committed rows that a restore gives it again",
            false if missing > 0 => self.cause_of_damage(true),
            false if changed > 0 => {
                "a restore repeats its writes or loses some; let each set the whole row of a \
                 primary key, and flush them at a checkpoint"
            }
            false => "a restore repeats its writes; let each set the whole row of a primary key",
        };
        let counts = AnomalyCounts { expected: right.size() as u64, missing, changed, repeated };
        self.damage(counts, self.wrong_output(cause.into(), found, right))
    }
}
