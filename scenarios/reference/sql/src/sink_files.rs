//! The files of a `filesystem` sink, as Flink's `StreamingFileWriter` and `PartitionCommitter` make
//! them visible.
//!
//! A restore truncates each file to its length at the checkpoint. The files therefore follow from
//! the rows, the clock and the watermark of the completed checkpoints, whatever has failed between
//! them.

use std::collections::BTreeMap;

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::ids::Partition;
use stormglass_api::time::BEGINNING;
use stormglass_api::value::Value;
use stormglass_sql_formats::table::files::folder_of;
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_plan::create_table::file_policy::{CommitTrigger, FilePolicy};
use stormglass_sql_plan::job::Job;
use stormglass_sql_plan::physical::trace;
use stormglass_sql_plan::relation::is_streamed;
use stormglass_sql_plan::{TableCodec, TableConnector};

use crate::schedule::{InputStep, StepEnd};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VisibleFile {
    /// Index of the step whose checkpoint has made it visible.
    pub step: usize,
    /// Path below the table's folder, with `UUID` for the random part of its name.
    pub path: String,
    /// Indexes of its changes. The file that marks a committed partition has none.
    pub lines: Vec<usize>,
    /// Whether the watermark has committed its partition at an earlier checkpoint.
    pub is_late: bool,
}

#[derive(Clone, Debug, Default)]
pub struct SinkFiles {
    pub files: Vec<VisibleFile>,
    /// The step in which the sink fails, and its error.
    pub failure: Option<(usize, ComponentError)>,
}

impl SinkFiles {
    /// Returns the files of the job's table with index `target`, if it has files. `changes` are the
    /// committed changes of its sink, each with the index of its step.
    pub fn of(
        job: &Job,
        target: usize,
        steps: &[InputStep],
        changes: &[(usize, Vec<Value>)],
    ) -> Option<SinkFiles> {
        let table = &job.tables[target];
        if table.description.connector != TableConnector::Filesystem {
            return None;
        }
        let mut writer = FileWriter {
            codec: TableCodec(table),
            policy: FilePolicy::of(&table.description).ok()?,
            is_batch: job
                .inserts
                .iter()
                .find(|insert| insert.target == Some(target))?
                .settings
                .is_batch,
            buckets: BTreeMap::new(),
            parts: 0,
        };
        let (mut result, mut changes) =
            (SinkFiles::default(), changes.iter().enumerate().peekable());
        for (step, (input, watermark)) in
            steps.iter().zip(watermarks(job, target, steps)).enumerate()
        {
            let clock = input.clock - steps[0].clock;
            writer.roll_by_time(clock);
            let mut step_changes = std::iter::from_fn(|| {
                changes.next_if(|(_, (change_step, _))| *change_step <= step)
            });
            let written =
                step_changes.try_for_each(|(line, (_, change))| writer.write(line, change, clock));
            let commits =
                input.end == StepEnd::Checkpoint && (!writer.is_batch || watermark.is_none());
            match written
                .and_then(|()| commits.then(|| writer.commit(step, clock, watermark)).transpose())
            {
                Ok(files) => result.files.extend(files.into_iter().flatten()),
                Err(error) => return Some(SinkFiles { failure: Some((step, error)), ..result }),
            }
        }
        Some(result)
    }
}

/// Returns the watermark at a sink after each step; `None` once all its sources have ended.
fn watermarks(job: &Job, target: usize, steps: &[InputStep]) -> Vec<Option<i64>> {
    // Per source that has not ended: the highest time of each of its partitions.
    let (mut sources, mut held_back) = (BTreeMap::<usize, BTreeMap<Partition, i64>>::new(), 0);
    for (insert, (operators, _)) in job.inserts.iter().zip(trace(job)) {
        if insert.target == Some(target) {
            let streamed = (0..job.tables.len()).filter(|at| is_streamed(&insert.relation, *at));
            sources.extend(streamed.map(|at| (at, BTreeMap::new())));
            held_back = operators.iter().map(|operator| operator.delay).sum::<i64>().max(held_back);
        }
    }
    let mut rows = Vec::new();
    let after = |step: &InputStep| {
        sources.retain(|at, _| !step.ended.contains(&job.tables[*at].name));
        for (at, partitions) in &mut sources {
            let table = &job.tables[*at];
            let Some((column, delay)) = table.description.watermark else { continue };
            for read in step.records.iter().filter(|read| read.table == table.name) {
                if table.decode(&read.record, read.position, &FixedEnvironment, &mut rows).is_ok() {
                    let times = rows.iter().filter_map(|(_, row)| row[column].as_int());
                    let highest = partitions.entry(read.position.partition()).or_insert(BEGINNING);
                    *highest = times
                        .map(|time| time.saturating_sub(delay + held_back))
                        .fold(*highest, i64::max);
                }
            }
        }
        sources.values().map(|times| times.values().copied().min().unwrap_or(BEGINNING)).min()
    };
    steps.iter().map(after).collect()
}

#[derive(Default)]
struct PartFile {
    number: u32,
    lines: Vec<usize>,
    bytes: i64,
    opened_at: i64,
    written_at: i64,
}

/// The folder of one partition.
struct Bucket {
    /// See [`FilePolicy::partition_time`].
    time: Result<i64, String>,
    /// Time of its first row, and of the first since it last had no hidden file.
    created_at: i64,
    active_since: i64,
    open: Option<PartFile>,
    /// The files that become visible with the next checkpoint.
    closed: Vec<PartFile>,
    is_committed: bool,
}

impl Bucket {
    fn roll_if(&mut self, is_due: impl FnOnce(&mut PartFile) -> bool) {
        self.closed.extend(self.open.take_if(is_due));
    }

    /// Whether the trigger fires, for rows of this age. It does at the end, without a watermark.
    fn is_due(&self, policy: &FilePolicy<'_>, age: i64, watermark: Option<i64>) -> Outcome<bool> {
        let Some(watermark) = watermark else { return Ok(true) };
        match (policy.trigger, &self.time) {
            (None, _) => Ok(false),
            (Some(CommitTrigger::ProcessTime), _) => Ok(policy.delay == 0 || age > policy.delay),
            (_, Ok(time)) => Ok(watermark > time.saturating_add(policy.delay)),
            (_, Err(text)) => Err(ComponentError(format!(
                "'{text}' is not a partition time: set `partition.time-extractor.timestamp-*`"
            ))),
        }
    }
}

/// The writer of a file sink. Its clock counts milliseconds since the start of the job.
struct FileWriter<'a> {
    codec: TableCodec<'a>,
    policy: FilePolicy<'a>,
    is_batch: bool,
    buckets: BTreeMap<String, Bucket>,
    /// Number of files begun, in all folders.
    parts: u32,
}

impl FileWriter<'_> {
    /// Closes the files that were too old or too long idle at the last periodic check.
    fn roll_by_time(&mut self, clock: i64) {
        let FilePolicy { check_interval, rollover_interval, inactivity_interval, .. } = self.policy;
        let checked_at = clock - clock % check_interval;
        if !self.is_batch {
            for bucket in self.buckets.values_mut() {
                bucket.roll_if(|file| {
                    checked_at - file.opened_at >= rollover_interval
                        || checked_at - file.written_at >= inactivity_interval
                });
            }
        }
    }

    fn write(&mut self, line: usize, change: &[Value], clock: i64) -> Outcome {
        let partition = self.codec.partition_of(change);
        let bucket = self.buckets.entry(folder_of(&partition)).or_insert_with(|| Bucket {
            time: self.policy.partition_time(&partition),
            created_at: clock,
            active_since: clock,
            open: None,
            closed: Vec::new(),
            is_committed: false,
        });
        if bucket.open.is_none() && bucket.closed.is_empty() {
            bucket.active_since = clock;
        }
        let file = bucket.open.get_or_insert_with(|| {
            self.parts += 1;
            PartFile { number: self.parts - 1, opened_at: clock, ..PartFile::default() }
        });
        file.lines.push(line);
        file.bytes += self.codec.write(change)?.value().map_or(0, <[u8]>::len) as i64 + 1;
        file.written_at = clock;
        bucket.roll_if(|file| !self.is_batch && file.bytes > self.policy.file_size);
        Ok(())
    }

    /// Completes a checkpoint. Returns the files that become visible, including the success files
    /// of committed partitions.
    fn commit(
        &mut self,
        step: usize,
        clock: i64,
        watermark: Option<i64>,
    ) -> Outcome<Vec<VisibleFile>> {
        let (policy, mut files) = (&self.policy, Vec::new());
        for (folder, bucket) in &mut self.buckets {
            let closes = bucket.is_due(policy, clock - bucket.active_since, watermark)?;
            bucket.roll_if(|_| closes || policy.rolls_at_checkpoints);
            let is_late =
                bucket.is_committed && policy.trigger == Some(CommitTrigger::PartitionTime);
            let mut show = |name: &str, lines| {
                files.push(VisibleFile { step, path: format!("{folder}{name}"), lines, is_late })
            };
            // Compaction merges all closed files of a folder into one.
            for parts in std::mem::take(&mut bucket.closed).chunk_by(|_, _| policy.compacts) {
                let name = match policy.compacts {
                    _ if self.is_batch => format!("part-UUID-task-0-file-{}", parts[0].number),
                    true => format!("compacted-part-UUID-0-{}", parts[0].number),
                    false => format!("part-UUID-0-{}", parts[0].number),
                };
                show(&name, parts.iter().flat_map(|part| part.lines.clone()).collect());
            }
            let awaits_commit = !bucket.is_committed && (policy.trigger.is_some() || self.is_batch);
            if awaits_commit && bucket.is_due(policy, clock - bucket.created_at, watermark)? {
                bucket.is_committed = true;
                if let Some(name) = policy.success_file {
                    show(name, Vec::new());
                }
            }
        }
        Ok(files)
    }
}
