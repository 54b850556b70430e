//! Edits of a script that may fix a hazard. Each is tried on the case that shows the hazard, and
//! then on the other cases.

use regex_lite::Captures;
use stormglass_flink_rules::HazardKind;
use stormglass_sql_formats::table::description::{
    ChangelogMode, ColumnOrigin, TableConnector, TableDescription,
};
use stormglass_sql_plan::{FlinkVersion, Script};

use super::case::{Case, CaseRows};
use super::finding::{CheckFinding, TriedRemedy};
use super::hosted_sink::HostedSink;
use super::subject::{Comparison, Subject};
use super::trial::CheckTrial;
use crate::regex;

/// Number of seeds of each trial on which a remedy is tried.
const REMEDY_SEEDS: u64 = 40;

impl TriedRemedy {
    /// Replaces the script, and records the description `change` if the script differs.
    fn with(mut self, change: String, script: String) -> Self {
        if script != self.script {
            self.changes.push(change);
        }
        TriedRemedy { script, ..self }
    }

    /// Sets an option for the whole script, removing any existing `SET` of it.
    fn set(self, key: &str, value: &str) -> Self {
        let statement = format!("SET '{key}' = '{value}'");
        let old =
            regex(&format!(r"(?im)(^|;)[ \t]*SET\s+'?{}'?\s*=[^;]*;", regex_lite::escape(key)));
        let script = format!("{statement};\n{}", old.replace_all(&self.script, "$1"));
        // Each session of a project begins with `RESET`.
        let script =
            regex(r"(?im)^RESET\s*;").replace_all(&script, format!("$0\n{statement};")).into();
        self.with(statement, script)
    }

    /// Replaces each nonzero value in `STATE_TTL` hints by `ttl`.
    fn hints(self, ttl: &str) -> Self {
        let value = regex(r"=\s*'0*[1-9][^']*'");
        let raise =
            |hint: &Captures<'_>| value.replace_all(&hint[0], format!("= '{ttl}'")).into_owned();
        let script = regex(r"(?i)STATE_TTL\s*\([^)]*\)").replace_all(&self.script, raise).into();
        self.with(format!("write '{ttl}' in the hints STATE_TTL"), script)
    }

    fn deduplicate(self) -> Self {
        let script =
            regex(r"(?i)\bDO\s+NOTHING\b").replace_all(&self.script, "DO DEDUPLICATE").into();
        self.with("write ON CONFLICT DO DEDUPLICATE".into(), script)
    }

    /// Replaces the first match of the pattern `old` at or after `start`, a byte offset in the
    /// unchanged script.
    fn replace_from(self, start: usize, old: &str, new: &str, change: String) -> Self {
        let (before, after) = self.script.split_at(start);
        let script = format!("{before}{}", regex(old).replace(after, regex_lite::NoExpand(new)));
        self.with(change, script)
    }

    fn exactly_once(self, table: &TableDescription) -> Self {
        const KEY: &str = "sink.delivery-guarantee";
        let name = &table.declared_name;
        let mut options = format!("'{KEY}' = 'exactly-once'");
        if table.option("sink.transactional-id-prefix").is_none() {
            options += &format!(", 'sink.transactional-id-prefix' = '{}'", table.name);
        }
        let change = format!("give `{name}` the options {options}");
        let (key, old, new) = match table.option(KEY) {
            Some(_) => (KEY, r"^[^=]*=\s*'[^']*'", options),
            None => ("connector", "^", format!("{options}, ")),
        };
        self.replace_from(table.location_of(key).start, old, &new, change)
    }

    fn primary_key(self, table: &TableDescription) -> Option<Self> {
        let column = table.columns.iter().find(|column| column.origin == ColumnOrigin::Physical)?;
        let key = format!("PRIMARY KEY (`{}`) NOT ENFORCED", column.name);
        let change = format!("declare {key} in `{}`, if that is its key", table.declared_name);
        Some(self.replace_from(table.location.end, r"\(", &format!("({key},"), change))
    }
}

/// Returns a duration above this number of milliseconds, in a whole unit.
fn duration_above(millis: i64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min")];
    let (length, unit) =
        units.into_iter().find(|(size, _)| millis >= *size).unwrap_or((1_000, "s"));
    format!("{} {unit}", millis * 5 / 4 / length + 1)
}

impl Subject<'_> {
    /// Returns the edits to try for a kind of hazard. `duration` is that of the longest case in
    /// milliseconds.
    fn candidates(&self, text: &str, kind: HazardKind, duration: i64) -> Vec<TriedRemedy> {
        use HazardKind::*;
        let edit = || TriedRemedy { changes: Vec::new(), script: text.to_string(), holds: false };
        let normalize =
            |remedy: TriedRemedy| remedy.set("table.exec.source.cdc-events-duplicate", "true");
        let materialize = |mode| {
            let remedy = edit().set("table.exec.sink.upsert-materialize", mode);
            match self.script.job.version {
                FlinkVersion::V1_20 => remedy,
                _ => remedy.set("table.exec.sink.require-on-conflict", "false"),
            }
        };
        let mut keyless = self.script.sources();
        keyless.retain(|source| source.mode == ChangelogMode::All && source.key.is_empty());
        let keyed = keyless.into_iter().filter_map(|table| edit().primary_key(table));
        let source_remedies =
            [normalize(edit())].into_iter().chain(keyed.clone()).chain(keyed.map(normalize));
        match kind {
            Ttl => {
                let ttl = duration_above(duration);
                let raise = |remedy: TriedRemedy| remedy.set("table.exec.state.ttl", &ttl);
                vec![edit().hints(&ttl), raise(edit()), raise(edit().hints(&ttl))]
            }
            NonDeterministic => {
                let resolve =
                    edit().set("table.optimizer.non-deterministic-update.strategy", "TRY_RESOLVE");
                [resolve].into_iter().chain(source_remedies).collect()
            }
            Disorder => vec![edit().deduplicate(), materialize("AUTO"), materialize("FORCE")],
            Recovery => {
                let kafka = self.target().filter(|table| {
                    matches!(table.connector, TableConnector::Kafka | TableConnector::UpsertKafka)
                });
                let transactional = kafka.map(|table| edit().exactly_once(table));
                let unbatched = edit().set("table.exec.mini-batch.enabled", "false");
                transactional.into_iter().chain([unbatched]).collect()
            }
            Duplicates | PartialOldRow | UnknownRetraction => source_remedies.collect(),
            StuckWatermark => vec![edit().set("table.exec.source.idle-timeout", "1 min")],
            _ => Vec::new(),
        }
    }

    /// Returns the cases that a remedy must pass: those that pass now, and those that fail only
    /// because of this hazard.
    fn other_cases(&self, found_by: CheckTrial, kind: HazardKind) -> Vec<Case> {
        let mut cases = Vec::new();
        for (trial, is_default) in self.trials() {
            let seeds = (0..REMEDY_SEEDS).filter(|_| is_default || trial == found_by);
            for rows in [CaseRows::Generated, CaseRows::Sampled] {
                let first = |seed| self.draw(trial, seed, rows).into_iter().next();
                cases.extend(seeds.clone().filter_map(first));
            }
        }
        let plain = cases.iter().filter(|case| case.trial == CheckTrial::Changes);
        cases.extend(Vec::from_iter(plain.filter_map(|case| self.in_two_shards(case))));
        cases.retain(|case| {
            self.compare(case).is_ok_and(|comparison| {
                let causes = self.causes(case.trial, case.struck_table(), &comparison);
                let is_alike = case.trial == found_by && !causes.is_empty();
                !comparison.is_wrong() || is_alike && causes.iter().all(|cause| cause.kind == kind)
            })
        });
        cases
    }

    /// Returns the case with one more row, which has the key of a row of another shard.
    fn in_two_shards(&self, case: &Case) -> Option<Case> {
        let duplicate =
            case.events.iter().rev().find_map(|(event, _)| self.source.duplicate_key(event))?;
        Some(Case { events: [&case.events[..], &[(duplicate, false)]].concat(), ..case.clone() })
    }

    /// Returns `None` unless the modified script passes `case`. The batch result is still that of
    /// the user's script. `hosted` is the modified script on Flink.
    pub(super) fn try_remedy(
        &self,
        remedy: TriedRemedy,
        hosted: Option<&HostedSink>,
        case: &Case,
        others: &[Case],
    ) -> Option<TriedRemedy> {
        let script =
            Script::parse(&remedy.script, &self.script.options).ok()?.only(&self.sink.name)?;
        let changed = Subject {
            hosted,
            basis: self.basis,
            reference: self.reference.clone(),
            ..Subject::new(&script).ok()?
        };
        let is_right = |case| changed.compare(case).is_ok_and(|comparison| !comparison.is_wrong());
        is_right(case).then(|| TriedRemedy { holds: others.iter().all(is_right), ..remedy })
    }

    /// Returns an edit that makes the case pass, preferably one that passes the other cases too.
    fn remedy(&self, text: &str, kind: HazardKind, case: &Case) -> Option<TriedRemedy> {
        // Remedies take too many runs to be searched on Flink.
        self.candidates(text, kind, 0).first().filter(|_| self.hosted.is_none())?;
        let others = self.other_cases(case.trial, kind);
        let paced = others.iter().filter(|other| other.is_paced);
        let duration = paced.map(Case::duration).fold(case.duration(), i64::max);
        let candidates = self.candidates(text, kind, duration).into_iter();
        let mut cures =
            candidates.filter_map(|remedy| self.try_remedy(remedy, None, case, &others)).peekable();
        let first = cures.peek().cloned();
        cures.find(|remedy| remedy.holds).or(first)
    }

    /// Explains a failing case. A cause whose remedy fixes the case is preferred.
    pub(super) fn explain(&self, text: &str, case: &Case, comparison: Comparison) -> CheckFinding {
        let mut causes = self.causes(case.trial, case.struck_table(), &comparison);
        causes.dedup_by_key(|cause| cause.kind);
        let mut kinds = causes.iter().map(|cause| cause.kind);
        let (kind, remedy) =
            kinds.find_map(|kind| Some((kind, self.remedy(text, kind, case)?))).unzip();
        CheckFinding { remedy, ..self.finding(self.save(case, &comparison), comparison, kind) }
    }
}
