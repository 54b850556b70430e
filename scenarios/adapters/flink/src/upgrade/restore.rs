//! Models a restore from a savepoint: Flink's compatibility checks, and the effect of a restore
//! that passes them.
//!
//! A restore that Flink accepts can still lose, repeat or misread state; each such result is a
//! `StateEffect`. A place is a storage location such as `kafka:orders`. The meaning of a field is
//! the expression that computes it, and rules are the conditions that decide which rows reach a
//! state.

use std::collections::BTreeSet;

use stormglass_audit::auditor::Auditor;
use stormglass_flink_host::protocol::RestoreStatus;
use stormglass_flink_rules::options::table::STATE_BACKEND;
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::description::{TableConnector, TableDescription};
use stormglass_sql_plan::duration_text;
use stormglass_sql_plan::physical::state_fields::{StateField, meanings, row_type};

use super::findings::RefusalPhase::{Running, Submission, TaskStart};
use super::findings::StateEffect::{self, *};
use super::findings::{RestoreAttempt, StateFinding, UpgradeCause};
use super::graph::{
    FlinkOperator, NamedState, StateShape, differing, exclusive, options, rules_on_updates,
    upstream,
};
use super::input::{UpgradeInput, is_kafka, places};
use super::transfer::StateTransfer;
use super::version::{JobVersion, RunningJob};
use super::{UpgradeObstacle, on_flink, sinks};

/// The way in which the old job is stopped and the new one is started.
#[derive(Clone, Copy, Debug, Default)]
pub struct UpgradeOptions {
    /// Time between the stop and the start.
    pub pause: Span,
    /// Whether the old job gets the final watermark before its savepoint.
    pub drains: bool,
    /// Whether the savepoint has the format of its state backend.
    pub is_native: bool,
    /// `execution.state-recovery.ignore-unclaimed-state`, which the new script can also set.
    pub ignores_unclaimed: bool,
}

type Effects = Vec<(StateEffect, UpgradeCause)>;

/// Returns the pairs of states with the same name.
fn shared<'a>(old: &'a FlinkOperator, new: &'a FlinkOperator) -> Vec<[&'a NamedState; 2]> {
    let pair = |old_state: &'a NamedState| {
        Some([old_state, new.states.iter().find(|state| state.name == old_state.name)?])
    };
    old.states.iter().filter_map(pair).collect()
}

/// Returns the meanings of the fields in which two rows differ.
fn other_meanings([old, new]: [&[StateField]; 2]) -> Option<[String; 2]> {
    let pairs = old.iter().cloned().zip(new.iter().cloned());
    let (old, new): (Vec<_>, Vec<_>) = pairs.filter(|(a, b)| a.meaning != b.meaning).unzip();
    differing([meanings(&old), meanings(&new)])
}

fn describe(shape: &StateShape) -> Option<String> {
    let span = |length: i64| Span::millis(length.unsigned_abs());
    match shape {
        StateShape::Windows(windows) => {
            let mut text = match (windows.is_cumulative, windows.size == windows.step) {
                (_, true) => format!("TUMBLE {}", span(windows.size)),
                (true, _) => format!("CUMULATE {} by {}", span(windows.size), span(windows.step)),
                _ => format!("HOP {} by {}", span(windows.size), span(windows.step)),
            };
            if windows.offset != 0 {
                text += &format!(" OFFSET {} ms", windows.offset);
            }
            text.extend(
                windows.zone.map(|zone| format!(" UTC{:+} min", zone.to_local(0) / 60_000)),
            );
            Some(text)
        }
        StateShape::Pattern(variables) => {
            Some(variables.iter().map(|(name, times)| format!("{name}{times}")).collect())
        }
        _ => None,
    }
}

/// Returns the rules that decide the contents of an operator's state.
fn rules(version: &JobVersion, at: usize) -> BTreeSet<String> {
    let operators = upstream(&version.graph, at).into_iter();
    let bolts = &version.graph[at].bolts;
    let expiring =
        version.expiring.iter().filter(|state| bolts.iter().any(|bolt| bolt.name == state.bolt));
    operators
        .flat_map(|operator| operator.rules.iter().cloned().chain(describe(&operator.shape)))
        .chain(
            expiring
                .map(|state| format!("a time to live of {}", duration_text(state.ttl.as_millis()))),
        )
        .collect()
}

fn source<'a>(version: &'a JobVersion, operator: &FlinkOperator) -> Option<&'a TableDescription> {
    let at = operator.table.filter(|_| operator.inputs.is_empty())?;
    Some(&version.job.tables[at].description)
}

/// Returns the places from which an operator gets its rows.
fn places_before(version: &JobVersion, at: usize) -> BTreeSet<String> {
    let sources =
        upstream(&version.graph, at).into_iter().filter_map(|operator| source(version, operator));
    sources.flat_map(places).collect()
}

fn finding(version: &JobVersion, operator: &FlinkOperator, effects: Effects) -> StateFinding {
    StateFinding {
        operator: operator.kind.name(),
        sql_name: operator.kind.sql_name(),
        table: operator.table.map(|at| version.job.tables[at].description.declared_name.clone()),
        states: operator.states.iter().map(|state| state.name).collect(),
        is_new: false,
        location: operator.location.clone(),
        effects,
    }
}

/// A start of one job from the state of another.
struct Restore<'a> {
    old: &'a RunningJob<'a>,
    old_audit: Auditor,
    new: RunningJob<'a>,
    input: &'a UpgradeInput,
    options: UpgradeOptions,
    attempt: RestoreAttempt,
    /// Ids of the new operators whose state is not simply kept.
    affected: BTreeSet<u64>,
}

/// Starts a job from the state of a stopped one. Unless it is refused, it runs if `runs` is set.
///
/// A restored key is audited if its operator is unchanged, or if the `uninterrupted` new job had
/// the same state at the stop.
pub(super) fn restore(
    stopped: &RunningJob<'_>,
    version: &JobVersion,
    uninterrupted: &Auditor,
    input: &UpgradeInput,
    options: UpgradeOptions,
    runs: bool,
) -> Result<RestoreAttempt, UpgradeObstacle> {
    let mut new = RunningJob::new(version, stopped.now + options.pause);
    new.driver.auditor.get().inherit(uninterrupted);
    new.lag = options.pause;
    let UpgradeOptions { ignores_unclaimed, .. } = options;
    let attempt = RestoreAttempt { ignores_unclaimed, ..RestoreAttempt::default() };
    let mut restore = Restore {
        old: stopped,
        old_audit: stopped.saved_audit(),
        new,
        input,
        options,
        attempt,
        affected: [].into(),
    };
    restore.attempt.states = if version.is_modelled { restore.refusals() } else { Vec::new() };
    restore.ask_flink()?;
    if restore.attempt.states.is_empty() && version.is_modelled && !restore.attempt.is_unmodelled {
        restore.attempt.states = restore.assign_states();
        restore.check_sinks();
    }
    let mut attempt = restore.attempt;
    if runs && attempt.refusal().is_none() {
        match restore.new.finish(input) {
            Ok(outputs) => attempt.outputs = Some(outputs),
            Err(error) => attempt.failure = Some(error.0),
        }
        // Misread state can emit values that no specification is defined for.
        let is_misread = attempt.effects().any(|effect| effect == Mixed);
        attempt.violation = restore.new.violation().filter(|_| !is_misread);
        attempt.unaudited = unaudited_sinks(&restore.new);
    }
    attempt.has_inexact_rows &= version.loaded.is_none();
    restore.new.host_failure.map_or(Ok(attempt), |failure| Err(failure.into()))
}

fn unaudited_sinks(job: &RunningJob<'_>) -> BTreeSet<String> {
    let unaudited = sinks::sinks(job.version).filter(|(at, _)| {
        upstream(&job.version.graph, *at).into_iter().any(|operator| job.lacks_audit(operator))
    });
    unaudited.map(|(_, sink)| sink.name.clone()).collect()
}

impl Restore<'_> {
    /// Gives a real savepoint to the new job, if both run on Flink.
    fn ask_flink(&mut self) -> Result<(), UpgradeObstacle> {
        let version = self.new.version;
        let Some((old, loaded)) = self.old.flink.as_ref().zip(version.loaded.as_ref()) else {
            return Ok(());
        };
        let (driver, matches) = old.upgraded(loaded, self.new.now.as_millis())?;
        (self.new.flink, self.new.needs_own_state) = (Some(driver), false);
        // Flink's own report replaces the model's if Flink finds unclaimed state that the model
        // does not predict.
        let misses_loss = version.claims_all_of(self.old.version)
            && matches.iter().any(|state| state.status == RestoreStatus::Unclaimed);
        let reported = on_flink::findings(matches, self.options.ignores_unclaimed);
        let modelled = std::mem::take(&mut self.attempt.states);
        let has_model = version.is_modelled && modelled.is_empty() && !misses_loss;
        self.attempt.states = on_flink::refusals(&reported, modelled);
        if self.attempt.states.is_empty() && !has_model {
            (self.attempt.states, self.attempt.is_unmodelled) = (reported, true);
            for ((table, place), next) in &mut self.new.offsets {
                let name = &version.job.tables[*table].name;
                let is_streamed = loaded
                    .graph
                    .tables
                    .iter()
                    .any(|table| table.is_streamed && table.name == *name);
                if is_streamed && self.old.offsets.keys().any(|(_, read)| read == place) {
                    *next = self.input.position(place);
                }
            }
        }
        Ok(())
    }

    /// Finds the sinks that the upgrade affects, and those whose existing rows do not fit the new
    /// job.
    fn check_sinks(&mut self) {
        let (old, new) = (self.old.version, self.new.version);
        for (at, sink) in sinks::sinks(new) {
            let resumes = self.starts(at).iter().any(|(_, start)| *start > 0);
            let effect = sinks::effect([old, new], at, sink, resumes);
            let before = upstream(&new.graph, at);
            if effect.is_some()
                || before.iter().any(|operator| self.affected.contains(&operator.id))
            {
                self.attempt.affected_sinks.insert(sink.name.clone());
            }
            self.attempt.sinks.extend(effect.map(|effect| StateFinding {
                operator: "Table",
                states: Vec::new(),
                is_new: true,
                ..finding(new, &new.graph[at], vec![effect])
            }));
        }
    }

    fn refusals(&self) -> Vec<StateFinding> {
        let old = self.old.version;
        let refused = |operator| Some(finding(old, operator, vec![self.refusal(operator)?]));
        old.graph.iter().filter_map(refused).collect()
    }

    /// Applies Flink's checks to a saved operator, in their order.
    fn refusal(&self, old_operator: &FlinkOperator) -> Option<(StateEffect, UpgradeCause)> {
        let Some(new_operator) =
            self.new.version.graph.iter().find(|operator| operator.id == old_operator.id)
        else {
            let is_refused = !old_operator.states.is_empty() && !self.options.ignores_unclaimed;
            return is_refused.then_some((Refused(Submission), UpgradeCause::Unclaimed));
        };
        // As in `KeyGroupRangeAssignment.computeDefaultMaxParallelism` of Flink 1.20 and 2.3.
        let derived = (old_operator.parallelism.min(1 << 15) * 3 / 2).next_power_of_two();
        let saved = old_operator.max_parallelism.unwrap_or(derived.clamp(128, 1 << 15));
        if let Some(both) = differing([saved, new_operator.max_parallelism.unwrap_or(saved)]) {
            return Some((Refused(Submission), UpgradeCause::MaxParallelism(both)));
        }
        if new_operator.parallelism > saved {
            return Some((
                Refused(Submission),
                UpgradeCause::Parallelism([saved, new_operator.parallelism]),
            ));
        }
        if old_operator.states.is_empty() || new_operator.states.is_empty() {
            return None;
        }
        let keys = [old_operator.key.as_deref()?, new_operator.key.as_deref()?];
        let backend = |version: &JobVersion| {
            options(&version.job.settings).value(STATE_BACKEND).name().unwrap_or("file").to_string()
        };
        if self.options.is_native && backend(self.old.version) != backend(self.new.version) {
            return Some((Refused(TaskStart), UpgradeCause::Backend));
        }
        let ty = |state: &NamedState| format!("{} {}", state.kind, row_type(&state.fields));
        let types =
            shared(old_operator, new_operator).into_iter().find_map(|pair| differing(pair.map(ty)));
        let keys = differing(keys.map(row_type)).map(UpgradeCause::KeyType);
        if let Some(cause) = keys.or(types.map(UpgradeCause::StateType)) {
            return Some((Refused(TaskStart), cause));
        }
        let (StateShape::Pattern(old), StateShape::Pattern(new)) =
            (&old_operator.shape, &new_operator.shape)
        else {
            return None;
        };
        let (gone, _) = old.iter().find(|(name, _)| new.iter().all(|(other, _)| other != name))?;
        Some((Refused(Running), UpgradeCause::Variable(gone.clone())))
    }

    /// Sets the offsets of a new source. Returns the effects, each with the place that it concerns.
    fn assign_offsets(
        &mut self,
        new_operator: &FlinkOperator,
    ) -> Vec<(String, (StateEffect, UpgradeCause))> {
        let (old, mut effects) = (self.old.version, Vec::new());
        let Some((table, at)) = source(self.new.version, new_operator).zip(new_operator.table)
        else {
            return effects;
        };
        let old_operator = old.graph.iter().find(|operator| operator.id == new_operator.id);
        let saved = old_operator.and_then(|old_operator| source(old, old_operator));
        let (new_places, saved_places) = (places(table), saved.map(places).unwrap_or_default());
        let default = if table.connector == TableConnector::Kafka { "group-offsets" } else { "" };
        let mode = table.option("scan.startup.mode").unwrap_or(default).to_ascii_lowercase();
        for place in &new_places {
            let sources = old.graph.iter().filter_map(|operator| source(old, operator));
            let readers: Vec<_> = sources.filter(|source| places(source).contains(place)).collect();
            let (position, group) = (self.input.position(place), "properties.group.id");
            let has_commits =
                readers.iter().any(|reader| reader.option(group) == table.option(group));
            let resets_to_end = table.option("properties.auto.offset.reset") == Some("latest");
            let mut add = |effect, cause| effects.push((place.clone(), (effect, cause)));
            // A source resumes from saved offsets if it has any, and else follows its startup mode.
            let start = match saved {
                Some(_) if saved_places.contains(place) => position,
                Some(saved) if is_kafka(saved) && is_kafka(table) => 0,
                Some(saved) => {
                    let cause = UpgradeCause::Meaning([saved.place.clone(), place.clone()]);
                    let start = self.input.position(&saved_places[0]);
                    let read = if readers.is_empty() { 0 } else { position };
                    if start > read {
                        let skips = UpgradeCause::Skips(place.clone(), start - read);
                        effects.push((saved_places[0].clone(), (Lost, skips)));
                    }
                    effects.push((saved_places[0].clone(), (Mixed, cause)));
                    start
                }
                None if mode == "group-offsets" && has_commits => {
                    add(Dropped, UpgradeCause::GroupOffsets);
                    position
                }
                None if mode == "latest-offset" || mode == "group-offsets" && resets_to_end => {
                    add(Lost, UpgradeCause::LatestOffsets);
                    position
                }
                None => 0,
            };
            if start < position && !readers.is_empty() {
                let cause = UpgradeCause::Rereads(place.clone(), position - start);
                effects.push((place.clone(), (Replayed, cause)));
            }
            self.new.offsets.insert((at, place.clone()), start);
        }
        // A Kafka source keeps reading the topics in its restored state, even if they were removed.
        if is_kafka(table) && saved.is_some_and(is_kafka) {
            for place in saved_places.into_iter().filter(|place| !new_places.contains(place)) {
                self.new.offsets.insert((at, place.clone()), self.input.position(&place));
                effects.push((place.clone(), (Mixed, UpgradeCause::StillReads(place))));
            }
        }
        effects
    }

    /// Returns the first offset of each place that a new operator gets rows from.
    fn starts(&self, at: usize) -> Vec<(&String, usize)> {
        let before = upstream(&self.new.version.graph, at);
        let sources = before.iter().filter(|operator| operator.inputs.is_empty());
        let reads = |table| sources.clone().any(|source| source.table == Some(table));
        let offsets = self.new.offsets.iter().filter(|((table, _), _)| reads(*table));
        offsets.map(|((_, place), start)| (place, *start)).collect()
    }

    /// Gives each saved state to the new operator with the same id, and returns the effects. Also
    /// reports stateful operators that start empty in the middle of their input.
    fn assign_states(&mut self) -> Vec<StateFinding> {
        let (old, new) = (self.old.version, self.new.version);
        let mut offset_effects = Vec::new();
        for new_operator in &new.graph {
            let effects = self.assign_offsets(new_operator);
            if effects.iter().any(|(_, (effect, _))| *effect > Dropped) {
                self.affected.insert(new_operator.id);
            }
            offset_effects.extend(effects);
        }
        let (mut findings, mut restored) = (Vec::new(), BTreeSet::new());
        let mut lost_kinds = Vec::new();
        for (at, old_operator) in
            old.graph.iter().enumerate().filter(|(_, old_operator)| !old_operator.states.is_empty())
        {
            // `heir` is the new operator that receives the state.
            let heir = new.graph.iter().position(|operator| operator.id == old_operator.id);
            let unread = heir.map_or(UpgradeCause::Unclaimed, |heir| {
                UpgradeCause::Unread(new.graph[heir].kind.name())
            });
            let heir = heir.filter(|heir| !shared(old_operator, &new.graph[*heir]).is_empty());
            let places = places_before(old, at);
            let starts_again = |place: &String| {
                let starts = self.new.offsets.iter().filter(|((_, read), _)| read == place);
                starts.map(|(_, start)| *start).max() == Some(0)
            };
            let source_effects = offset_effects
                .iter()
                .filter(|(place, _)| old_operator.inputs.is_empty() && places.contains(place));
            let source_effects: Effects =
                source_effects.map(|(_, effect)| effect.clone()).collect();
            let effects = match heir {
                _ if !source_effects.is_empty() => source_effects,
                Some(_) if old_operator.key.is_none() => Vec::new(),
                Some(heir) => {
                    [self.compare(at, heir), self.transfer(old_operator, &new.graph[heir])].concat()
                }
                // A stop with a savepoint commits all that a sink has written.
                None if old_operator.key.is_none() => vec![(Dropped, unread)],
                None if places.iter().all(starts_again) => vec![(Replayed, UpgradeCause::Rebuilt)],
                None => vec![(Lost, unread)],
            };
            if effects.iter().any(|(effect, _)| *effect > Dropped) {
                self.affected.insert(old_operator.id);
            }
            restored.extend(heir);
            if effects.iter().any(|(effect, _)| *effect == Lost) {
                lost_kinds.push(old_operator.kind);
            }
            findings.push(finding(old, old_operator, effects));
        }
        for (at, new_operator) in
            new.graph.iter().enumerate().filter(|(_, new_operator)| !new_operator.bolts.is_empty())
        {
            let resumes = self.starts(at).iter().any(|(_, start)| *start > 0);
            let starts_empty = resumes && !restored.contains(&at);
            if starts_empty {
                self.affected.insert(new_operator.id);
            }
            if starts_empty && !lost_kinds.contains(&new_operator.kind) {
                lost_kinds.push(new_operator.kind);
                let effects = vec![(Lost, UpgradeCause::StartsEmpty)];
                findings.push(StateFinding { is_new: true, ..finding(new, new_operator, effects) });
            }
        }
        findings
    }

    /// Compares the meaning of a state in the two jobs, which Flink does not check.
    fn compare(&mut self, old_index: usize, heir: usize) -> Effects {
        let (old, new) = (self.old.version, self.new.version);
        let (old_operator, new_operator, mut effects) =
            (&old.graph[old_index], &new.graph[heir], Vec::new());
        let keys = [old_operator, new_operator]
            .map(|operator| operator.key.as_deref().unwrap_or_default());
        if let Some(cause) = other_meanings(keys).map(UpgradeCause::KeyMeaning) {
            effects.extend([(Mixed, cause.clone()), (Lost, cause)]);
        }
        for pair in shared(old_operator, new_operator) {
            let both = other_meanings(pair.map(|state| &state.fields[..]));
            self.attempt.has_inexact_rows |= both.is_some() && new_operator.bolts[0].recomputes;
            effects.extend(both.map(|both| (Mixed, UpgradeCause::Meaning(both))));
        }
        let shapes = [old_operator, new_operator]
            .map(|operator| describe(&operator.shape).unwrap_or("SESSION".into()));
        let hop = |operator: &FlinkOperator| match operator.shape {
            StateShape::Windows(windows)
                if !windows.is_cumulative
                    && !windows.in_group_by
                    && windows.size > windows.step =>
            {
                Some((windows.step, windows.offset, windows.zone))
            }
            _ => None,
        };
        match (&old_operator.shape, &new_operator.shape, differing(shapes)) {
            (StateShape::Rows(old), StateShape::Rows(new), _) if new < old => {
                effects.push((Mixed, UpgradeCause::Length([*old, *new])));
            }
            // The slices of a hopping window do not depend on its size.
            _ if hop(old_operator).is_some() && hop(old_operator) == hop(new_operator) => {}
            // A drain leaves no open window.
            (StateShape::Windows(_), ..)
                if self.options.drains && !old_operator.bolts[0].recomputes => {}
            (.., Some(both)) => {
                self.attempt.has_inexact_rows |=
                    new_operator.bolts[0].slicing.is_none() || !new_operator.is_recorded;
                effects.push((Mixed, UpgradeCause::Meaning(both.clone())));
                effects.extend(hop(new_operator).map(|_| (Lost, UpgradeCause::Meaning(both))));
            }
            _ => {}
        }
        let old_places = places_before(old, old_index);
        for (place, start) in self.starts(heir) {
            let reread = self.input.position(place).saturating_sub(start);
            if reread > 0 && old_places.contains(place) {
                effects.push((Doubled, UpgradeCause::Rereads(place.clone(), reread)));
            }
        }
        let passed = [rules_on_updates(&old.graph, old_index), rules_on_updates(&new.graph, heir)];
        if let Some(exclusive_rules) = exclusive(passed)
            && new_operator.reads_updates
        {
            effects.push((Mixed, UpgradeCause::Retractions(exclusive_rules)));
        }
        let (mut old_rules, mut new_rules) = (rules(old, old_index), rules(new, heir));
        old_rules.extend(old_places);
        new_rules.extend(places_before(new, heir));
        if let Some(exclusive_rules) = exclusive([old_rules, new_rules])
            && effects.is_empty()
        {
            effects.push((Stale, UpgradeCause::Rules(exclusive_rules)));
        }
        effects
    }

    /// Moves the contents of a state to the new job.
    fn transfer(&mut self, old_operator: &FlinkOperator, new_operator: &FlinkOperator) -> Effects {
        let (mut expired, mut is_drained) = (0, false);
        for (at, new) in new_operator.bolts.iter().enumerate() {
            let old = old_operator.bolts.get(at).unwrap_or(&old_operator.bolts[0]);
            let from = self.old.version.topology.find(&old.name);
            let Some((from, to)) = from.zip(self.new.version.topology.find(&new.name)) else {
                continue;
            };
            let transfer = StateTransfer {
                old,
                old_cells: &from.cells,
                new,
                new_cells: &to.cells,
                stopped_at: self.old.now.0 as i64,
                restored_at: self.new.now.0 as i64,
            };
            let is_pattern = matches!(new_operator.shape, StateShape::Pattern(_));
            if !transfer.is_possible()
                || is_pattern
                    && (old_operator.shape != new_operator.shape || old.rows[0].1 != new.rows[0].1)
            {
                self.attempt.has_inexact_rows = true;
                continue;
            }
            let (watermark, mut keys) = self.old.driver.harness.export_state(from.id);
            if !is_pattern {
                keys = keys.iter().flat_map(|key| transfer.convert(key)).collect();
            }
            expired = keys.iter().filter(|key| transfer.expires(key)).count();
            let has_windows = new_operator.kind.has_windows();
            is_drained = self.options.drains && has_windows && !from.timing.has_processing_timers;

            let watermark = if new_operator.kind.stores_watermark() && !is_drained {
                watermark
            } else {
                i64::MIN
            };
            self.new.driver.harness.import_state(to.id, watermark, &keys);
            self.new.driver.auditor.get().adopt_states(&self.old_audit, from.id, to.id);
        }
        let expired = (expired > 0).then_some((Expired, UpgradeCause::Pause(expired)));
        expired.into_iter().chain(is_drained.then_some((Split, UpgradeCause::Drain))).collect()
    }
}
