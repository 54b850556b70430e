//! Checks the final contents of a table that a sink writes, such as a JDBC or Iceberg table.
//!
//! The table is compared with that of the fault-free run (the baseline), and with that of the
//! shadow run, which replays this run's calls without its restores.

use stormglass_jvm::row_parts::Parts;

use super::causes::Evidence;
use super::results::{Bag, Results};
use super::{Diagnosis, SinkComparison};
use crate::graph::JobSinkKind;

/// Masks the columns `parts` in each row of a table.
fn without(table: &Bag, parts: &Parts) -> Bag {
    Results::of_lines(table).table(0, parts)
}

impl SinkComparison<'_> {
    /// Whether the sink writes only to HTTP stubs.
    pub(super) fn has_stub(&self) -> bool {
        let files = self.reference.results.files.iter();
        let mut own = files.filter(|file| file.sink == Some(self.sink));
        self.has_table() && own.all(|file| file.is_table && file.path.starts_with("http/"))
    }

    /// Whether the sink writes to a table. The requests to a stub count as one.
    pub(super) fn has_table(&self) -> bool {
        let mut files = self.reference.results.files.iter();
        files.any(|file| file.is_table && file.sink == Some(self.sink))
    }

    /// Returns the table's nondeterministic columns, such as timestamps and random ids.
    fn volatile_columns(&self, baseline: &Bag) -> Parts {
        let shifted = self.reference.shifted(self.host).and_then(|run| self.lines(&run.files));
        Results::of_lines(baseline)
            .volatile_parts(&Results::of_lines(&shifted.unwrap_or_default()), 0)
    }

    /// Whether the sink's input differs from the fault-free run's, but its table does not.
    /// Nondeterministic fields are ignored in both.
    pub(super) fn absorbs_other_rows(&self) -> bool {
        if !self.has_table() || self.has_same_rows() || self.unread_output().is_some() {
            return false;
        }
        let [found, baseline] = [self.found, &self.reference.results]
            .map(|results| self.lines(&results.files).unwrap_or_default());
        let (parts, [input, baseline_input]) =
            (self.volatile_columns(&baseline), self.tables(&self.volatile_parts()));
        input != baseline_input && without(&found, &parts) == without(&baseline, &parts)
    }

    /// Checks a table that differs from the fault-free one. The fault-free table is the expected
    /// one if the sink received the same rows and their order does not matter. Otherwise the shadow
    /// run's table is.
    pub(super) fn check_table(&self, tables: [Bag; 2], evidence: &Evidence<'_>) -> Vec<Diagnosis> {
        let sink = || self.name().to_string();
        let parts = self.volatile_columns(&tables[1]);
        let stable = |table: Bag| without(&table, &parts);
        let ([found, baseline], shadow) =
            (tables.map(stable), self.lines_of_shadow(evidence).map(stable));
        let [input, baseline_input] = self.tables(&self.volatile_parts());
        // A table with one row for each input row is taken to be append-only.
        let appends = baseline.size() == baseline_input.size();
        let has_same_order = || {
            self.reference
                .traced()
                .is_ok_and(|baseline| self.has_same_final_table(&evidence.actual, baseline))
        };

        let mut findings = Vec::new();
        if !parts.is_empty() {
            findings.push(Diagnosis::Volatile { sink: sink(), parts });
        }
        findings.push(match shadow {
            _ if found == baseline => return findings,
            _ if appends
                && input == baseline_input
                && found.compare(&baseline).unexpected.is_empty() =>
            {
                // With the same input, an append-only table has lost or duplicated rows.
                self.table_anomalies(&found, &baseline)
            }
            Some(shadow) if found == shadow => {
                let cause = "its table depends on the order of rows and checkpoints".into();
                let counts = found.anomalies(&baseline);
                Diagnosis::Continues { sink: sink(), counts, cause, has_expired: false }
            }
            Some(shadow) if shadow == baseline || shadow.size() != found.size() => {
                // Record order does not explain the difference from the shadow's table.
                self.table_anomalies(&found, &shadow)
            }
            None if input == baseline_input && has_same_order() => {
                self.table_anomalies(&found, &baseline)
            }
            None if found.size() == if appends { input.size() } else { baseline.size() } => {
                Diagnosis::OnlyCounted { sink: sink(), counts: found.anomalies(&baseline) }
            }
            _ => Diagnosis::Undecided(format!(
                "the table of {} differs from the fault-free run, because of record order or a \
                 restore: {}",
                sink(),
                found.anomalies(&baseline)
            )),
        });
        findings
    }

    /// Counts the missing, changed and duplicated rows, and names their likely cause.
    fn table_anomalies(&self, found: &Bag, expected: &Bag) -> Diagnosis {
        let rows = found.compare(expected);
        let counts = found.anomalies(expected);
        let missing = counts.missing;
        let has_replaced_rows = !rows.missing.is_empty() && !rows.unexpected.is_empty();
        let repeats_requests = self.has_stub() && !has_replaced_rows;
        let has_key = self.host.session.job().spec.idempotency_key.is_some();
        let cause = match self.kind() == JobSinkKind::Committing {
            true if missing > 0 => "after a restore it does not commit all rows that it receives",
            true => "it committed rows that are replayed after a restore",
            false if missing > 0 => self.cause_of_anomalies(true),
            false if repeats_requests && has_key => {
                "a request is repeated under another key; derive that from the record"
            }
            false if repeats_requests => {
                "a restore or a retry repeats its requests; give each a key that they keep, and \
                 declare it with `--idempotency-key`"
            }
            false if has_replaced_rows => {
                "a restore repeats its writes or loses some; upsert whole rows by primary key, and \
                 flush them at a checkpoint"
            }
            false => "a restore repeats its writes; upsert whole rows by primary key",
        };
        self.anomalies(counts, self.wrong_output(cause.into(), counts, [found, expected]))
    }
}
