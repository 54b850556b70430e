//! Chooses the trials for a sink, draws their cases, and shrinks those that fail.
//!
//! A trial is one kind of disturbance, such as a crash or a late row. To draw a case is to
//! generate, from a seed, a history of table events, and to mark the events that the disturbance
//! strikes.

use stormglass_flink_rules::{HazardKind, copied_keys};
use stormglass_generated_rows::history::TableEvent;
use stormglass_generated_rows::user_data::FlawKind;
use stormglass_reference_sql::batch_result::OpenPart;
use stormglass_runner::shrink::ddmin;
use stormglass_sql_formats::table::description::{ChangelogMode, TableConnector};
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::dice::Dice;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::relation::{Operator, Relation};

use super::case::{Case, CaseRows, versioned_tables};
use super::finding::Blame;
use super::subject::{Comparison, Subject};
use super::ties::needs_duplicates;
use super::trial::{CheckBasis, CheckTrial};

/// Maximum number of events in a case, after its first rows.
const MAX_EVENTS: u64 = 16;
/// Number of last events that a failed attempt reads early. Earlier anomalies are mostly
/// overwritten.
const EVENTS_READ_AHEAD: usize = 6;
/// A distance between events at which dates differ and caches expire.
const LONG_GAP: i64 = DAY / 2;
/// Of the cases in which the built-in engine writes nothing, Flink runs one in this many.
const SEEDS_PER_SILENT_CASE: u64 = 16;

impl Subject<'_> {
    pub(super) fn has_lookup_hazard(&self, kind: HazardKind) -> bool {
        self.hazards.iter().any(|hazard| hazard.kind == kind && hazard.is_lookup)
    }

    /// Whether a looked-up row may change in the moment between a failure and its replay.
    pub(super) fn replays_lookups(&self) -> bool {
        self.has_lookup_hazard(HazardKind::Recovery) && self.asked.contains(&HazardKind::Recovery)
    }

    /// Whether only rows that the generator has repeated make a case depend on their order.
    pub(super) fn assumes_away(&self, case: &Case, part: &OpenPart) -> bool {
        !case.is_sampled()
            && !self.asked.contains(&HazardKind::ArrivalOrder)
            && needs_duplicates(&self.sink.relation, part, self.script)
    }

    /// Whether different rows can share a key of the sink, without `ON CONFLICT`.
    fn can_lose_rows_by_key(&self) -> bool {
        let inserts = &self.script.job.inserts;
        self.sink.upsert_key.is_some()
            && (inserts.len() > 1 || !self.sink.has_unique_key)
            && inserts.iter().any(|insert| insert.target.is_some() && insert.on_conflict.is_none())
    }

    /// Returns the trials that apply, and whether each runs by default.
    pub(super) fn trials(&self) -> Vec<(CheckTrial, bool)> {
        use CheckTrial::*;
        use HazardKind::*;
        let (insert, tables) = (self.insert(), &self.script.job.tables);
        let mut trials = vec![(Changes, true)];
        let is_keyed = self.sink.upsert_key.is_some();
        let hides_replays = is_keyed || self.is_transactional();
        if let Some(hosted) = self.hosted
            && !self.is_planned
        {
            if hosted.has_exchange() {
                trials.push((Races, true));
            }
            trials.extend([(Restart, true), (Crash, hides_replays)]);
            return trials;
        }
        if self.source.streams_several_rows() {
            trials.push((Reordering, true));
        }
        // The run of a sample shows the duplicates that it has.
        let key = self.sink.upsert_key.as_deref().unwrap_or_default();
        let is_copied = !copied_keys(&self.sink.relation, key, self.script).is_empty();
        if self.can_lose_rows_by_key() {
            trials.push((SharedKeys, !is_copied));
        }
        if insert.settings.is_batch {
            return trials;
        }
        let mut add = |applies: bool, trial, is_default| {
            if applies {
                trials.push((trial, is_default));
            }
        };
        let read = self.sink.relation.scanned_tables();
        let versioned = versioned_tables(&self.sink.relation);
        add(self.plans(Ttl) || self.plans(NonDeterministic), Pauses, true);
        let is_ranking = |part: &Relation| matches!(part.operator, Operator::Rank { .. });
        let can_race = is_keyed || self.operators.len() > 1 && self.sink.relation.any(&is_ranking);
        add(can_race && insert.settings.parallelism != Some(1), Races, true);
        add(self.hosted.is_some() && !hides_replays, Restart, true);
        add(true, Crash, hides_replays);
        add(self.depends_on_replay_order(), ReplayOrder, true);
        add(self.has_lookup_hazard(NonDeterministic), LookupChanges, true);
        let data = self.source.data();
        let has_deletes = versioned.iter().any(|table_index| {
            tables[*table_index].mode != ChangelogMode::Insert
                && !data.is_never_deleted(*table_index)
        });
        add(has_deletes, VersionDeletes, true);
        let timed: Vec<usize> = read
            .iter()
            .copied()
            .filter(|table_index| tables[*table_index].watermark.is_some())
            .collect();
        if self.hosted.is_some() {
            add(!timed.is_empty() || insert.settings.mini_batch().is_some(), Bursts, true);
            add(
                timed.iter().any(|table_index| tables[*table_index].mode == ChangelogMode::Insert),
                LateRow,
                true,
            );
        }
        for table_index in &timed {
            add(timed.len() > 1, QuietTable(*table_index), versioned.contains(table_index));
        }
        // A buffer hides nearly all of these deletes.
        let is_unbuffered = self.target().is_some_and(|table| {
            table.connector == TableConnector::Jdbc
                && table.option("sink.buffer-flush.max-rows") == Some("1")
        });
        add(is_keyed && self.sink.has_updates, BriefDeletes, is_unbuffered);
        for table_index in &timed {
            // A row that is late by exactly the delay is at the watermark, but not behind it.
            let (lateness, delay) = (data.lateness(*table_index), self.delay(*table_index));
            add(lateness >= delay.max(1), KnownLateness(*table_index), lateness > delay);
        }
        let has_no_bound =
            timed.iter().any(|table_index| data.stated_lateness(*table_index).is_none());
        add(has_no_bound, FaultyRecord(LateRows), false);
        // A row from the future makes the next one late.
        add(has_no_bound, FaultyRecord(Watermark), false);
        for table_index in
            read.iter().copied().filter(|table_index| self.script.job.is_streamed(*table_index))
        {
            for flaw in data.flaws(table_index) {
                let kind = match flaw.kind {
                    FlawKind::RepeatedKey => Duplicates,
                    FlawKind::PartialOldRow => PartialOldRow,
                    FlawKind::KeyChange => KeyChange,
                    _ => continue,
                };
                add(
                    tables[table_index].mode == ChangelogMode::All,
                    KnownFault(table_index, kind),
                    true,
                );
            }
        }
        let reads_changes =
            read.iter().any(|table_index| tables[*table_index].mode == ChangelogMode::All);
        for kind in [Duplicates, PartialOldRow, UnknownRetraction, LostUpdate, KeyChange, Disorder]
        {
            add(reads_changes, FaultyRecord(kind), false);
        }
        trials
    }

    /// Whether an operator waits for the watermark. Rankings do not count, since few of them do;
    /// only a failing case reports those.
    pub(super) fn can_drop_late_rows(&self) -> bool {
        use Operator::{Join, Match, Over, Sessions, Sort};
        self.sink.relation.any(&|part| match part.operator {
            Operator::Step(Step::Windows(..))
            | Sessions { .. }
            | Over { .. }
            | Match(..)
            | Sort(_) => true,
            Join { .. } => part.uses_event_time(),
            _ => false,
        })
    }

    /// Returns the delay of a table's watermark in milliseconds.
    pub(super) fn delay(&self, table: usize) -> i64 {
        self.script.job.tables[table].watermark.map_or(0, |(_, delay)| delay)
    }

    /// Draws gaps that put some rows just before the end of a window, and others after it by the
    /// table's maximum lateness.
    fn draw_late_gaps(&self, table: usize, dice: &mut Dice) -> Vec<i64> {
        let (lateness, end) =
            (self.source.data().lateness(table), self.source.time_to_window_end());
        let margin = (lateness - self.delay(table)).clamp(1, 1_000).min(end / 2);
        let mut gaps = Vec::new();
        for gap in [end - 2 * margin, margin, margin, lateness - margin] {
            gaps.push(gap);
            gaps.extend((0..dice.below(3)).map(|_| 0));
        }
        // The first rows of tables with keys take the shortest gap, so they move no other row.
        gaps.push(0);
        gaps
    }

    /// Draws the milliseconds before each event, and whether the wall clock follows event time.
    fn draw_gaps(&self, trial: CheckTrial, seed: u64, dice: &mut Dice) -> (Vec<i64>, bool) {
        if let CheckTrial::KnownLateness(table) = trial
            && seed % 4 < 3
        {
            return (self.draw_late_gaps(table, dice), false);
        }
        let longest = *dice.pick(&[5, MAX_EVENTS, MAX_EVENTS]);
        let count = dice.between(2, longest);
        let expiring = self.hazards.iter().filter_map(|hazard| hazard.state.as_ref());
        let ttls: Vec<i64> = expiring.map(|state| state.ttl.as_millis()).collect();
        if trial == CheckTrial::Pauses && !ttls.is_empty() {
            // The first seeds aim at the shortest time to live, which gives the shortest case.
            let any = dice.pick(&ttls);
            let shortest = ttls.iter().min().filter(|_| seed % 100 < 60);
            let ttl = *shortest.unwrap_or(any).min(&(3_650 * DAY));
            // No sum of these is close to the time to live, so the case repeats on a real clock.
            let short = (ttl / 100).clamp(1, 1_000);
            let gaps = [short, short, short, ttl * 3 / 5, ttl * 3 / 5, ttl * 9 / 5];
            return ((0..count).map(|_| *dice.pick(&gaps).max(&1)).collect(), true);
        }
        let tables = &self.script.job.tables;
        let mut options = tables.iter().flat_map(|table| &table.description.options);
        let has_cache = options.any(|option| option.key.starts_with("lookup.cache"));
        let is_paced = match trial {
            CheckTrial::Pauses => true,
            CheckTrial::LookupChanges | CheckTrial::Crash if has_cache => true,
            CheckTrial::Crash => ttls.is_empty() && dice.below(4) == 0,
            _ => false,
        };
        let period = self.source.period();
        let delay =
            tables.iter().filter_map(|table| Some(table.watermark?.1)).min().unwrap_or(period);
        let units = [delay.min(period) / 10, period / 10, period / 10, period / 2, LONG_GAP];
        let unit = if is_paced { LONG_GAP } else { *dice.pick(&units) };
        // Whole seconds stay different in columns without fractions.
        let unit = if period >= 10_000 { unit.max(1_000) } else { unit.max(1) };
        // Equal times make ties in all sort keys that follow the time.
        let has_ties = trial == CheckTrial::Reordering && seed % 2 == 1;
        // Rows meet in windows and intervals only if some come in bursts between the pauses.
        let has_bursts = is_paced && seed % 4 == 3;
        let short = if has_ties { 0 } else { (period / 10).clamp(1, 1_000) };
        let gap = |_| match (has_ties || has_bursts) && dice.below(4) > 0 {
            true => short,
            false => unit * dice.between(1, 3) as i64,
        };
        ((0..count).map(gap).collect(), is_paced)
    }

    /// Draws one history, and returns a case for each event that the disturbance can affect, in
    /// random order.
    pub(super) fn draw(&self, trial: CheckTrial, seed: u64, rows: CaseRows) -> Vec<Case> {
        // A sample does not tell the true time of a delete.
        if rows == CaseRows::Sampled
            && (!self.source.has_sample() || trial == CheckTrial::VersionDeletes)
        {
            return Vec::new();
        }
        let mut dice = Dice::new(seed, &[trial.hazard().map_or(0, |kind| kind as u64)]);
        let (gaps, is_paced) = self.draw_gaps(trial, seed, &mut dice);
        let history_seed = dice.below(u64::MAX);
        let entities = match trial {
            // The order matters only for events that meet under one key.
            CheckTrial::ReplayOrder => *dice.pick(&[1, 2, 2, 5]),
            _ => dice.between(1, 5),
        };
        // For a stub, it is unknown which nulls fail the job.
        let is_crowded =
            self.hosted.is_some() && dice.below(if self.is_planned { 2 } else { 4 }) == 0;
        let history = match rows {
            CaseRows::Generated => self.source.draw(history_seed, entities, &gaps, is_crowded),
            CaseRows::Sampled => self.source.excerpt(history_seed, gaps.len()),
        };
        // A duplicate after a pause finds the state of a deduplication expired.
        let avoids_late_rows = trial != CheckTrial::Pauses || seed % 2 == 1;
        let mut history = self.source.with_facts(history, history_seed, avoids_late_rows);
        let (tables, versioned) = (&self.script.job.tables, versioned_tables(&self.sink.relation));
        let is_looked_up = |event: &TableEvent| self.script.is_looked_up(&tables[event.table].name);
        let replays_lookups = trial == CheckTrial::Crash && self.replays_lookups();
        let mut events = Vec::new();
        // If the job streams only from databases, these trials disturb the initial scan.
        let strikes_scans = matches!(
            trial,
            CheckTrial::Restart
                | CheckTrial::Crash
                | CheckTrial::ReplayOrder
                | CheckTrial::Reordering
        ) && self.source.streams_only_databases();
        // If only Flink has planned the query, only Flink knows its lookup tables.
        let unplanned = self.hosted.filter(|_| !self.is_planned);
        let unchanging =
            unplanned.map(|hosted| hosted.tables(|table| table.is_looked_up)).unwrap_or_default();
        history.retain(|event| self.is_planned || !tables[event.table].description.is_internal);
        for mut event in history {
            // A scan reads its rows one by one, in any order.
            event.is_initial &= !strikes_scans || is_looked_up(&event);
            event.is_initial |= unchanging.contains(tables[event.table].name.as_str());
            // Some events are the disturbance of one trial. All other trials leave them out.
            let disturbing_trial = match event.deletes && versioned.contains(&event.table) {
                true => Some(CheckTrial::VersionDeletes),
                false => (!event.is_initial && !replays_lookups && is_looked_up(&event))
                    .then_some(CheckTrial::LookupChanges),
            };
            if disturbing_trial.is_none_or(|disturbing| disturbing == trial) {
                events.push((event, disturbing_trial.is_some()));
            }
        }
        let mut case = Case { trial, seed, events, is_paced };
        if trial == CheckTrial::Bursts {
            case.events.iter_mut().for_each(|(_, is_marked)| *is_marked = dice.below(4) > 0);
        }
        // Whether the trial's disturbance can be applied to an event.
        let can_be_struck = |event: &TableEvent| {
            let table = &tables[event.table];
            let mut others = case.events.iter().filter(|(other, _)| other.table == event.table);
            // Whether the event would be behind the watermark if it arrived last.
            let is_late_at_the_end = table.watermark.is_some_and(|(_, delay)| {
                others.any(|(other, _)| other.time > event.time && other.time - delay >= event.time)
            });
            let data = self.source.data();
            let is_in = |index| self.source.readers(index).any(|reader| reader == event.table);
            match trial {
                _ if event.is_initial || is_looked_up(event) => false,
                CheckTrial::Reordering => {
                    !is_late_at_the_end
                        && case.events.last().is_some_and(|(last, _)| !std::ptr::eq(last, event))
                }
                CheckTrial::LateRow => is_late_at_the_end && table.mode == ChangelogMode::Insert,
                CheckTrial::KnownFault(index, _) => is_in(index),
                CheckTrial::KnownLateness(index) => {
                    let is_within_bound = |(other, _): &(TableEvent, bool)| {
                        other.table != event.table
                            || other.time - event.time <= data.lateness(index)
                    };
                    is_in(index) && is_late_at_the_end && case.events.iter().all(is_within_bound)
                }
                CheckTrial::FaultyRecord(HazardKind::LateRows | HazardKind::Watermark)
                    if data.stated_lateness(event.table).is_some() =>
                {
                    false
                }
                CheckTrial::FaultyRecord(HazardKind::LateRows) => is_late_at_the_end,
                CheckTrial::FaultyRecord(HazardKind::Watermark) => table.watermark.is_some(),
                CheckTrial::FaultyRecord(_) => table.mode == ChangelogMode::All,
                _ => true,
            }
        };
        let strike = |index: usize| {
            let mut case = case.clone();
            let (event, is_marked) = &mut case.events[index];
            *is_marked = true;
            if trial == CheckTrial::FaultyRecord(HazardKind::Watermark) {
                *event = self.source.stranger(event.table, event.time + 3_650 * DAY)?;
            }
            Some(case)
        };
        match trial {
            CheckTrial::Crash
            | CheckTrial::Restart
            | CheckTrial::Reordering
            | CheckTrial::LateRow
            | CheckTrial::KnownLateness(_)
            | CheckTrial::KnownFault(..)
            | CheckTrial::FaultyRecord(_) => {
                let mut targets: Vec<usize> = (0..case.events.len())
                    .filter(|index| can_be_struck(&case.events[*index].0))
                    .collect();
                // Prefer later positions, since fewer events follow that could repair the anomaly.
                targets.sort_by_cached_key(|index| {
                    dice.below(1_000 * (case.events.len() + 2 - index) as u64)
                });
                targets.into_iter().filter_map(strike).collect()
            }
            CheckTrial::LookupChanges | CheckTrial::VersionDeletes if case.marked().is_none() => {
                Vec::new()
            }
            CheckTrial::ReplayOrder => {
                let count = case.events.len();
                vec![case.marking(count.saturating_sub(EVENTS_READ_AHEAD)..count)]
            }
            CheckTrial::SlowPartition => Vec::from_iter(self.with_slow_partition(case, &mut dice)),
            _ => vec![case],
        }
    }

    /// Marks the events of one partition of a sample. If a case has only one, its rows are spread
    /// over two. The changes of a row stay together, and the log of a database has no partitions.
    fn with_slow_partition(&self, mut case: Case, dice: &mut Dice) -> Option<Case> {
        let job = &self.script.job;
        let can_lag = |event: &TableEvent| {
            event.partition.is_some()
                && !event.is_initial
                && job.is_streamed(event.table)
                && job.tables[event.table].description.connector != TableConnector::Cdc
        };
        let events = Vec::from_iter(case.events.iter().map(|(event, _)| event.clone()));
        let candidates = Vec::from_iter(events.iter().filter(|event| can_lag(event)));
        let slow = *candidates.first().map(|_| dice.pick(&candidates))?;
        let is_partitioned = events
            .iter()
            .any(|other| other.table == slow.table && other.partition != slow.partition);
        for (index, event) in events.iter().enumerate() {
            case.events[index].1 =
                match events[..index].iter().position(|other| other.has_row_of(event)) {
                    Some(first) => case.events[first].1,
                    None if event.table != slow.table || event.is_initial => false,
                    None if is_partitioned => event.partition == slow.partition,
                    None => dice.below(2) == 0,
                };
        }
        Some(case)
    }

    /// Whether a case is worth running on Flink. Few are if the built-in engine writes nothing.
    pub(super) fn is_promising(&self, case: &Case) -> bool {
        if self.basis != CheckBasis::Flink || case.seed.is_multiple_of(SEEDS_PER_SILENT_CASE) {
            return true;
        }
        self.work.set(self.work.get() + case.events.len());
        let built_in = self.render(case).and_then(|input| self.run_own(&input.schedule));
        built_in.ok().is_none_or(|built_in| {
            built_in.changes.iter().flatten().any(|(_, rows)| !rows.is_empty())
        })
    }

    /// Removes crashes, then events, while the rows stay wrong and `has_time` holds.
    pub(super) fn shrink(
        &self,
        mut case: Case,
        mut comparison: Comparison,
        has_time: &dyn Fn() -> bool,
    ) -> (Case, Comparison) {
        let blame = self.blame(&case, &comparison);
        let mut stays_wrong = |smaller: &Case| {
            if !has_time() {
                return false;
            }
            // A case in which the job fails shows something else.
            let Some(wrong) = self.compare(smaller).ok().filter(Comparison::is_wrong) else {
                return false;
            };
            let smaller_blame = self.blame(smaller, &wrong);
            // Shrinking may change a hazard to any cause but a warning, and any cause to
            // `OtherValue`.
            let is_alike = [blame, Blame::OtherValue].contains(&smaller_blame)
                || matches!(blame, Blame::Hazard(_))
                    && smaller_blame != Blame::Hazard(HazardKind::RankTie);
            if is_alike {
                comparison = wrong;
            }
            is_alike
        };
        loop {
            case = case.single_attempts().into_iter().find(&mut stays_wrong).unwrap_or(case);
            let indices = 0..case.events.len();
            let (required, removable): (Vec<_>, _) =
                indices.clone().partition(|index| self.source.requires(&case.events[*index].0));
            let case_with = |kept: &[usize]| {
                let kept = indices
                    .clone()
                    .filter(|index| required.contains(index) || kept.contains(index));
                Case { events: kept.map(|index| case.events[index].clone()).collect(), ..case }
            };
            case = case_with(&ddmin(removable, &mut |lists| {
                lists.iter().position(|kept| stays_wrong(&case_with(kept)))
            }));
            if case.events.len() == indices.len() {
                return (case, comparison);
            }
        }
    }
}
