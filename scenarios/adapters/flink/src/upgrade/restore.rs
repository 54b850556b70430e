//! Flink's checks of a savepoint, and the effect of a restore that passes them.

use std::collections::BTreeSet;

use stormglass_audit::auditor::Auditor;
use stormglass_flink_host::protocol::StateFate;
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
    let pair =
        |was: &'a NamedState| Some([was, new.states.iter().find(|state| state.name == was.name)?]);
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
            text.extend((windows.offset != 0).then(|| format!(" OFFSET {} ms", windows.offset)));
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
        let misses_loss = version.claims_all_of(self.old.version)
            && matches.iter().any(|state| state.fate == StateFate::Unclaimed);
        let reported = on_flink::findings(matches, self.options.ignores_unclaimed);
        let modelled = std::mem::take(&mut self.attempt.states);
        let has_model = version.is_modelled && modelled.is_empty() && !misses_loss;
        self.attempt.states = on_flink::refusals(&reported, modelled);
        if self.attempt.states.is_empty() && !has_model {
            (self.attempt.states, self.attempt.is_unmodelled) = (reported, true);
            for ((table, place), next) in &mut self.new.offsets {
                let name = &version.job.tables[*table].name;
                let is_streamed =
                    loaded.graph.tables.iter().any(|it| it.is_streamed && it.name == *name);
                if is_streamed && self.old.offsets.keys().any(|(_, read)| read == place) {
                    *next = self.input.position(place);
                }
            }
        }
        Ok(())
    }

    fn check_sinks(&mut self) {
        let (old, new) = (self.old.version, self.new.version);
        for (at, sink) in sinks::sinks(new) {
            let resumes = self.starts(at).iter().any(|(_, start)| *start > 0);
            let effect = sinks::effect([old, new], at, sink, resumes);
            let before = upstream(&new.graph, at);
            if effect.is_some() || before.iter().any(|is| self.affected.contains(&is.id)) {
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
        let refused = |was| Some(finding(old, was, vec![self.refusal(was)?]));
        old.graph.iter().filter_map(refused).collect()
    }

    /// Applies Flink's checks to a saved operator, in their order.
    fn refusal(&self, was: &FlinkOperator) -> Option<(StateEffect, UpgradeCause)> {
        let Some(is) = self.new.version.graph.iter().find(|operator| operator.id == was.id) else {
            let is_refused = !was.states.is_empty() && !self.options.ignores_unclaimed;
            return is_refused.then_some((Refused(Submission), UpgradeCause::Unclaimed));
        };
        // Flink's `KeyGroupRangeAssignment.computeDefaultMaxParallelism`.
        let derived = (was.parallelism.min(1 << 15) * 3 / 2).next_power_of_two();
        let saved = was.max_parallelism.unwrap_or(derived.clamp(128, 1 << 15));
        if let Some(both) = differing([saved, is.max_parallelism.unwrap_or(saved)]) {
            return Some((Refused(Submission), UpgradeCause::MaxParallelism(both)));
        }
        if is.parallelism > saved {
            return Some((Refused(Submission), UpgradeCause::Parallelism([saved, is.parallelism])));
        }
        if was.states.is_empty() || is.states.is_empty() {
            return None;
        }
        let keys = [was.key.as_deref()?, is.key.as_deref()?];
        let backend = |version: &JobVersion| {
            options(&version.job.settings).value(STATE_BACKEND).name().unwrap_or("file").to_string()
        };
        if self.options.is_native && backend(self.old.version) != backend(self.new.version) {
            return Some((Refused(TaskStart), UpgradeCause::Backend));
        }
        let ty = |state: &NamedState| format!("{} {}", state.kind, row_type(&state.fields));
        let types = shared(was, is).into_iter().find_map(|pair| differing(pair.map(ty)));
        let keys = differing(keys.map(row_type)).map(UpgradeCause::KeyType);
        if let Some(cause) = keys.or(types.map(UpgradeCause::StateType)) {
            return Some((Refused(TaskStart), cause));
        }
        let (StateShape::Pattern(old), StateShape::Pattern(new)) = (&was.shape, &is.shape) else {
            return None;
        };
        let (gone, _) = old.iter().find(|(name, _)| new.iter().all(|(other, _)| other != name))?;
        Some((Refused(Running), UpgradeCause::Variable(gone.clone())))
    }

    /// Sets the offsets of a new source. Returns the effects, each with the place that it concerns.
    fn assign_offsets(&mut self, is: &FlinkOperator) -> Vec<(String, (StateEffect, UpgradeCause))> {
        let (old, mut effects) = (self.old.version, Vec::new());
        let Some((table, at)) = source(self.new.version, is).zip(is.table) else { return effects };
        let was = old.graph.iter().find(|operator| operator.id == is.id);
        let saved = was.and_then(|was| source(old, was));
        let (own, saved_places) = (places(table), saved.map(places).unwrap_or_default());
        let default = if table.connector == TableConnector::Kafka { "group-offsets" } else { "" };
        let mode = table.option("scan.startup.mode").unwrap_or(default).to_ascii_lowercase();
        for place in &own {
            let sources = old.graph.iter().filter_map(|operator| source(old, operator));
            let readers: Vec<_> = sources.filter(|source| places(source).contains(place)).collect();
            let (position, group) = (self.input.position(place), "properties.group.id");
            let has_commits =
                readers.iter().any(|reader| reader.option(group) == table.option(group));
            let resets_to_end = table.option("properties.auto.offset.reset") == Some("latest");
            let mut add = |effect, cause| effects.push((place.clone(), (effect, cause)));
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
        if is_kafka(table) && saved.is_some_and(is_kafka) {
            for place in saved_places.into_iter().filter(|place| !own.contains(place)) {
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
        let own = self.new.offsets.iter().filter(|((table, _), _)| reads(*table));
        own.map(|((_, place), start)| (place, *start)).collect()
    }

    fn assign_states(&mut self) -> Vec<StateFinding> {
        let (old, new) = (self.old.version, self.new.version);
        let mut of_places = Vec::new();
        for is in &new.graph {
            let effects = self.assign_offsets(is);
            self.affected
                .extend(effects.iter().any(|(_, (effect, _))| *effect > Dropped).then_some(is.id));
            of_places.extend(effects);
        }
        let (mut findings, mut restored) = (Vec::new(), BTreeSet::new());
        let mut lost_kinds = Vec::new();
        for (at, was) in old.graph.iter().enumerate().filter(|(_, was)| !was.states.is_empty()) {
            // The heir is the new operator that gets the state.
            let heir = new.graph.iter().position(|operator| operator.id == was.id);
            let unread = heir.map_or(UpgradeCause::Unclaimed, |heir| {
                UpgradeCause::Unread(new.graph[heir].kind.name())
            });
            let heir = heir.filter(|heir| !shared(was, &new.graph[*heir]).is_empty());
            let places = places_before(old, at);
            let starts_again = |place: &String| {
                let starts = self.new.offsets.iter().filter(|((_, read), _)| read == place);
                starts.map(|(_, start)| *start).max() == Some(0)
            };
            let of_source = of_places
                .iter()
                .filter(|(place, _)| was.inputs.is_empty() && places.contains(place));
            let of_source: Effects = of_source.map(|(_, effect)| effect.clone()).collect();
            let effects = match heir {
                _ if !of_source.is_empty() => of_source,
                Some(_) if was.key.is_none() => Vec::new(),
                Some(heir) => {
                    [self.compare(at, heir), self.transfer(was, &new.graph[heir])].concat()
                }
                // A stop with a savepoint commits all that a sink has written.
                None if was.key.is_none() => vec![(Dropped, unread)],
                None if places.iter().all(starts_again) => vec![(Replayed, UpgradeCause::Rebuilt)],
                None => vec![(Lost, unread)],
            };
            self.affected
                .extend(effects.iter().any(|(effect, _)| *effect > Dropped).then_some(was.id));
            restored.extend(heir);
            lost_kinds
                .extend(effects.iter().any(|(effect, _)| *effect == Lost).then_some(was.kind));
            findings.push(finding(old, was, effects));
        }
        for (at, is) in new.graph.iter().enumerate().filter(|(_, is)| !is.bolts.is_empty()) {
            let resumes = self.starts(at).iter().any(|(_, start)| *start > 0);
            let starts_empty = resumes && !restored.contains(&at);
            self.affected.extend(starts_empty.then_some(is.id));
            if starts_empty && !lost_kinds.contains(&is.kind) {
                lost_kinds.push(is.kind);
                let effects = vec![(Lost, UpgradeCause::StartsEmpty)];
                findings.push(StateFinding { is_new: true, ..finding(new, is, effects) });
            }
        }
        findings
    }

    /// Compares what Flink does not: the meaning of a state in the two jobs.
    fn compare(&mut self, at: usize, heir: usize) -> Effects {
        let (old, new) = (self.old.version, self.new.version);
        let (was, is, mut effects) = (&old.graph[at], &new.graph[heir], Vec::new());
        let keys = [was, is].map(|operator| operator.key.as_deref().unwrap_or_default());
        if let Some(cause) = other_meanings(keys).map(UpgradeCause::KeyMeaning) {
            effects.extend([(Mixed, cause.clone()), (Lost, cause)]);
        }
        for pair in shared(was, is) {
            let both = other_meanings(pair.map(|state| &state.fields[..]));
            self.attempt.has_inexact_rows |= both.is_some() && is.bolts[0].recomputes;
            effects.extend(both.map(|both| (Mixed, UpgradeCause::Meaning(both))));
        }
        let shapes =
            [was, is].map(|operator| describe(&operator.shape).unwrap_or("SESSION".into()));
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
        match (&was.shape, &is.shape, differing(shapes)) {
            (StateShape::Rows(old), StateShape::Rows(new), _) if new < old => {
                effects.push((Mixed, UpgradeCause::Length([*old, *new])));
            }
            // The slices of a hopping window do not depend on its size.
            _ if hop(was).is_some() && hop(was) == hop(is) => {}
            // A drain leaves no open window.
            (StateShape::Windows(_), ..) if self.options.drains && !was.bolts[0].recomputes => {}
            (.., Some(both)) => {
                self.attempt.has_inexact_rows |= is.bolts[0].slicing.is_none() || !is.is_recorded;
                effects.push((Mixed, UpgradeCause::Meaning(both.clone())));
                effects.extend(hop(is).map(|_| (Lost, UpgradeCause::Meaning(both))));
            }
            _ => {}
        }
        let old_places = places_before(old, at);
        for (place, start) in self.starts(heir) {
            let reread = self.input.position(place).saturating_sub(start);
            if reread > 0 && old_places.contains(place) {
                effects.push((Doubled, UpgradeCause::Rereads(place.clone(), reread)));
            }
        }
        let passed = [rules_on_updates(&old.graph, at), rules_on_updates(&new.graph, heir)];
        if let Some(only) = exclusive(passed).filter(|_| is.reads_updates) {
            effects.push((Mixed, UpgradeCause::Retractions(only)));
        }
        let (mut old_rules, mut new_rules) = (rules(old, at), rules(new, heir));
        old_rules.extend(old_places);
        new_rules.extend(places_before(new, heir));
        if let Some(only) = exclusive([old_rules, new_rules]).filter(|_| effects.is_empty()) {
            effects.push((Stale, UpgradeCause::Rules(only)));
        }
        effects
    }

    /// Moves the contents of a state to the new job.
    fn transfer(&mut self, was: &FlinkOperator, is: &FlinkOperator) -> Effects {
        let (mut expired, mut is_drained) = (0, false);
        for (at, new) in is.bolts.iter().enumerate() {
            let old = was.bolts.get(at).unwrap_or(&was.bolts[0]);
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
            let is_pattern = matches!(is.shape, StateShape::Pattern(_));
            if !transfer.is_possible()
                || is_pattern && (was.shape != is.shape || old.rows[0].1 != new.rows[0].1)
            {
                self.attempt.has_inexact_rows = true;
                continue;
            }
            let (watermark, mut keys) = self.old.driver.harness.export_state(from.id);
            if !is_pattern {
                keys = keys.iter().flat_map(|key| transfer.convert(key)).collect();
            }
            expired = keys.iter().filter(|key| transfer.expires(key)).count();
            let has_windows = is.kind.has_windows();
            is_drained = self.options.drains && has_windows && !from.timing.has_processing_timers;

            let watermark =
                if is.kind.stores_watermark() && !is_drained { watermark } else { i64::MIN };
            self.new.driver.harness.import_state(to.id, watermark, &keys);
            self.new.driver.auditor.get().adopt_states(&self.old_audit, from.id, to.id);
        }
        let expired = (expired > 0).then_some((Expired, UpgradeCause::Pause(expired)));
        expired.into_iter().chain(is_drained.then_some((Split, UpgradeCause::Drain))).collect()
    }
}
