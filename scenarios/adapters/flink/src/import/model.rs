//! Builds the scenario that models an imported job, and records where each value comes from.

use std::collections::BTreeMap;

use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_flink_rules::options::{FlinkOptions, OptionValue, ScenarioKey, table};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{ClusterSettings, Exchange, Profile, Scenario};
use stormglass_sim::settings::{SettingsValue, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Size, Text};
use stormglass_sql_plan::{FlinkVersion, flink_duration};
use stormglass_studies::failover::{Outage, span};

use super::answers::{deployment_millis, items, number, text};
use super::job::{FlinkJob, FlinkVertex, slug};
use crate::config::{self, UnusedKey, complete_keys};

/// Bytes of a worker's part of a checkpoint from which its duration shows a bandwidth.
const LARGE_UPLOAD: f64 = 20e6;
/// Error in the busy share of the busiest task that is taken for noise.
const BUSY_NOISE: f64 = 0.02;
/// Interval for a job without checkpoints.
const DEFAULT_INTERVAL: Span = Span::mins(1);
/// The options for which the API reports the job's own values.
const OF_THE_JOB: [&str; 8] = [
    table::CHECKPOINT_INTERVAL,
    table::CHECKPOINT_TIMEOUT,
    table::MIN_PAUSE,
    table::MAX_CONCURRENT,
    table::TOLERABLE_FAILURES,
    table::CHECKPOINT_MODE,
    table::UNALIGNED,
    table::ALIGNED_TIMEOUT,
];

pub struct JobModel {
    /// The job's name and the release of Flink.
    pub title: String,
    pub settings: Vec<ModelSetting>,
    options: FlinkOptions,
}

pub struct ModelSetting {
    /// Dotted path of the key. A part in brackets is a list with one table.
    pub path: String,
    pub value: TreeNode,
    /// The source of the value, or the reason to assume it.
    pub origin: String,
    /// Whether the value is assumed, because the API does not report it.
    pub is_assumed: bool,
}

/// Rounds to three significant digits.
fn round(value: f64) -> f64 {
    format!("{value:.2e}").parse().unwrap_or(value)
}

fn millis(value: f64) -> Span {
    Span(round(value.min(1e12) * 1e6) as u64)
}

fn vertex_key(vertex: &FlinkVertex<'_>, key: &str) -> String {
    format!("topology.vertices.{}.{key}", vertex.name)
}

/// Returns the mean and the highest busy share of a vertex, if a skew does not explain them.
fn misfit(vertex: &FlinkVertex<'_>, skew: f64) -> Option<[f64; 2]> {
    let [mean, max] = vertex.busy.filter(|[mean, _]| *mean > 0.0 && vertex.rate_in > 0.0)?;
    ((mean * skew - max).abs() > BUSY_NOISE).then_some([mean, max])
}

fn max_parallelism(job: &FlinkJob<'_>) -> Option<u64> {
    job.vertices.iter().filter_map(|vertex| vertex.entry["maxParallelism"].as_u64()).max()
}

fn exchange(strategy: &str) -> Option<Exchange> {
    Exchange::parse(&strategy.split(['[', '_', '(']).next()?.to_lowercase()).ok()
}

/// Reads the strategy that a job sets from its description, such as "Restart with fixed delay
/// (PT3S). #5 restart attempts."
fn restart_strategy(sentence: &str) -> Option<RestartStrategy> {
    let words = sentence
        .split([' ', '(', ')', '#', ','])
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>();
    let (mut spans, mut numbers) = (Vec::new(), Vec::<f64>::new());
    for (index, word) in words.iter().enumerate() {
        let with_unit = words.get(index + 1).map(|unit| format!("{word} {unit}"));
        let duration = if word.starts_with("PT") { Some(word.to_string()) } else { with_unit };
        match duration.and_then(|text| flink_duration(&text, FlinkVersion::Any)) {
            Some(span) => spans.push(span),
            None => numbers.extend(word.parse::<f64>()),
        }
    }
    // The counts of durations and plain numbers in the sentence identify the strategy.
    Some(match (&spans[..], &numbers[..]) {
        _ if sentence.contains("deactivated") => RestartStrategy::NoRestart {},
        (&[delay], &[attempts]) => RestartStrategy::FixedDelay { attempts: attempts as u32, delay },
        (&[failure_rate_interval, delay], &[failures]) => RestartStrategy::FailureRate {
            max_failures_per_interval: failures as u32,
            failure_rate_interval,
            delay,
        },
        (
            &[initial_backoff, max_backoff, reset_backoff_threshold],
            &[backoff_multiplier, jitter_factor],
        ) => RestartStrategy::ExponentialDelay {
            initial_backoff,
            max_backoff,
            backoff_multiplier,
            jitter_factor,
            reset_backoff_threshold,
            attempts_before_reset_backoff: None,
        },
        _ => return None,
    })
}

impl JobModel {
    /// Describes a job. `outage` gives the time of the fault and the duration of the input.
    ///
    /// # Errors
    /// If Flink would refuse a value of the configuration.
    pub fn new(job: &FlinkJob<'_>, outage: Option<Outage>) -> Result<JobModel, Diagnostic> {
        let name = text(&job.get("")["name"]);
        let release = text(&job.answers.get("/config")["flink-version"]);
        let title = format!("`{name}` on Flink {release}");
        let mut model = JobModel { title, settings: Vec::new(), options: options(job)? };
        model.set("name", slug(name), "the job's name");
        model.set("topology.name", slug(name), "the job's name");
        model.set(
            "topology.max-parallelism",
            max_parallelism(job).unwrap_or(128),
            "maxParallelism",
        );
        let interval = model.options.checkpoint_interval().unwrap_or(DEFAULT_INTERVAL);
        let period = interval.max(model.options.min_pause().unwrap_or_default());
        job.vertices.iter().for_each(|vertex| model.add_vertex(job, vertex, period));
        let duration =
            outage.map_or((interval * 8).max(Span::mins(5)), |outage| span(outage.input));
        model.add_topics(job, duration);
        let workers = model.add_workers(job);
        model.add_options(job);
        model.add_store(job, workers);
        model.add_buffers(job);
        model.set("phases.faults", "0%..100%".to_string(), "faults may occur at any time");
        let at = outage.map_or(duration.scale(2, 5), |outage| span(outage.at));
        model.set("[fault].at", at, "chosen: a typical moment between two checkpoints");
        let target = BTreeMap::from([("who".to_string(), "worker-1".to_string())]);
        model.set("[fault].crash", target, "chosen: the busiest task manager is killed");
        Ok(model)
    }

    /// Corrects the time per record where the busiest task of `draft`, the scenario of this model,
    /// is more or less busy than the real one. That task decides the time to catch up.
    pub fn fit_hot_tasks(&mut self, job: &FlinkJob<'_>, draft: &Scenario) {
        let flows = draft.vertex_flows();
        for vertex in &job.vertices {
            let skew = flows[vertex.name.as_str()].skew();
            if let Some([_, max]) = misfit(vertex, skew) {
                let rate = vertex.rate_in * skew / f64::from(vertex.tasks);
                let origin = "busyTimeMsPerSecond / records per second, of the busiest task";
                self.set(&vertex_key(vertex, "cpu"), millis(max * 1e3 / rate), origin);
            }
        }
    }

    /// Returns the keys of the cluster's configuration that the scenario does not reflect.
    pub fn unused_keys<'a>(&self, job: &'a FlinkJob<'_>) -> Vec<(&'a str, UnusedKey)> {
        job.config.unused_keys(table::FlinkOption::sets_scenario, &self.options)
    }

    /// Sets a key, or replaces its value.
    fn set(&mut self, path: &str, value: impl SettingsValue, origin: &str) {
        self.add(path, value.write(), origin, false);
    }

    fn assume(&mut self, path: &str, value: impl SettingsValue, why: &str) {
        self.add(path, value.write(), why, true);
    }

    fn add(&mut self, path: &str, value: TreeNode, origin: &str, is_assumed: bool) {
        let setting = ModelSetting { path: path.into(), value, origin: origin.into(), is_assumed };
        match self.settings.iter_mut().find(|old| old.path == path) {
            Some(old) => *old = setting,
            None => self.settings.push(setting),
        }
    }

    fn add_vertex(&mut self, job: &FlinkJob<'_>, vertex: &FlinkVertex<'_>, interval: Span) {
        let key = |key| vertex_key(vertex, key);
        let operators = text(&vertex.entry["name"]);
        self.set(&key("tasks"), vertex.tasks, &format!("parallelism of `{operators}`"));
        // Only a vertex whose maximum is below the job's needs a limit of its own.
        if let Some(vertex_maximum) = vertex.entry["maxParallelism"].as_u64()
            && max_parallelism(job) > Some(vertex_maximum)
        {
            self.set(&key("max-tasks"), vertex_maximum, "maxParallelism");
        }
        let mut edges = job.vertices.iter().flat_map(|reader| &reader.inputs);
        let is_read = edges.any(|(from, _)| job.vertices[*from].name == vertex.name);
        self.add_flow(job, vertex, is_read);
        if !vertex.inputs.is_empty() {
            self.add_state(job, vertex, interval);
        }
        let sync = vertex.snapshot_millis("sync");
        if sync > 0.0 {
            let origin = "longest sync duration in the last checkpoint";
            self.set(&key("snapshot-cpu"), millis(sync), origin);
        }
        if operators.contains("Committer") {
            let why = "it has a committer; write \"plain\" if it is at-least-once";
            self.assume(&key("sink"), "transactional".to_string(), why);
        } else if !is_read {
            let why = "it has no committer; write \"transactional\" if it waits for checkpoints";
            self.assume(&key("sink"), "plain".to_string(), why);
            self.set("guarantee", "at-least-once".to_string(), "a plain sink repeats records");
        }
    }

    /// Adds the inputs of a vertex, its cost per record, and the shares of records that pass.
    fn add_flow(&mut self, job: &FlinkJob<'_>, vertex: &FlinkVertex<'_>, is_read: bool) {
        let key = |key| vertex_key(vertex, key);
        let (tasks, rate) = (f64::from(vertex.tasks), vertex.rate_in);
        let or_hash =
            |&(from, how): &(usize, &str)| (from, exchange(how).unwrap_or(Exchange::Hash));
        let inputs = BTreeMap::from_iter(vertex.inputs.iter().map(or_hash));
        let named: BTreeMap<String, Exchange> =
            inputs.iter().map(|(from, how)| (job.vertices[*from].name.clone(), *how)).collect();
        match vertex.inputs.iter().find(|(_, how)| exchange(how).is_none()) {
            Some((_, how)) => {
                self.assume(&key("inputs"), named, &format!("{how} is modelled as a hash"))
            }
            None if named.is_empty() => {}
            None => self.set(&key("inputs"), named, "ship_strategy in the plan"),
        }
        if rate == 0.0 {
            self.assume(&key("cpu"), Span::ZERO, "it had no record in the last minute");
        } else if let Some([mean, _]) = vertex.busy {
            let per_record = millis(mean * 1e3 * tasks / rate);
            self.set(&key("cpu"), per_record, "busyTimeMsPerSecond / records per second");
        } else {
            let why = "Flink has no busy time for an old-style source and its chain, which may be \
                       the bottleneck";
            self.assume(&key("cpu"), Span::ZERO, why);
        }
        if is_read && rate > 0.0 {
            let ratio = round(vertex.rate_out / rate);
            self.set(&key("selectivity"), ratio, "records out / records in, in the last minute");
        }
        let copies = |how| if how == Exchange::Broadcast { tasks } else { 1.0 };
        let sent: f64 =
            inputs.iter().map(|(from, how)| job.vertices[*from].rate_out * copies(*how)).sum();
        if sent > 0.0 && !(0.98..1.02).contains(&(rate / sent)) {
            self.set(&key("intake"), round(rate / sent), "records in / records out of its inputs");
        }
        if inputs.values().any(|how| *how == Exchange::Hash) {
            self.set(&key("skew"), round(vertex.skew), "numRecordsInPerSecond, maximum / mean");
            // The records of a hot key can cost more or less than others.
            if let Some([mean, max]) = misfit(vertex, vertex.skew) {
                let skew = round(max / mean).clamp(1.0, tasks);
                self.set(&key("skew"), skew, "busyTimeMsPerSecond, maximum / mean");
            }
        }
    }

    /// Adds the state size of a vertex, and the rate at which its state changes.
    fn add_state(&mut self, job: &FlinkJob<'_>, vertex: &FlinkVertex<'_>, interval: Span) {
        let key = |key| vertex_key(vertex, key);
        let state = match number(&vertex.checkpoint["state_size"]) {
            None => return self.assume(&key("state"), Size(0), "no checkpoint shows its size"),
            Some(0.0) => return,
            Some(state) => state,
        };
        self.set(&key("state"), Size(round(state) as u64), "state_size in the last checkpoint");
        if let Some(share) = changed_share(job) {
            let changes = Bandwidth(round(state * share / interval.as_secs_f64()) as u64);
            self.set(&key("changes"), changes, "median checkpointed_size / interval or pause");
        } else if let Some(bytes) = vertex.record_bytes() {
            let changes = Bandwidth(round(bytes * vertex.rate_in) as u64);
            self.assume(&key("changes"), changes, "as many bytes as it receives");
        }
    }

    /// Adds a topic for each source. The fastest is `input`.
    fn add_topics(&mut self, job: &FlinkJob<'_>, duration: Span) {
        let rate = |source: &FlinkVertex<'_>| source.arrival_rate.unwrap_or(source.rate_in);
        let mut sources = Vec::from_iter(job.sources());
        sources.sort_by(|a, b| rate(b).total_cmp(&rate(a)));
        for (number, source) in sources.into_iter().enumerate() {
            let key = |key: &str| match number {
                0 => format!("input.{key}"),
                _ => format!("topics.{}.{key}", source.name),
            };
            let measured = format!("{}/s", round(rate(source)));
            let (rate, origin) = match source.arrival_rate {
                _ if rate(source) < 0.01 => ("1/h".into(), "it has finished or is idle"),
                Some(_) => (measured, "records read + growth of pendingRecords"),
                None => (measured, "numRecordsOutPerSecond of the source operator"),
            };
            self.set(&key("rate"), rate, &format!("`{}`: {origin}", source.name));
            self.assume(&key("partitions"), source.tasks, "one for each task");
            if source.skew > 1.05 && !source.is_back_pressured {
                let others = (f64::from(source.tasks) - source.skew) / f64::from(source.tasks - 1);
                let shares = (0..source.tasks)
                    .map(|task| (100.0 * if task == 0 { source.skew } else { others }) as u32);
                let origin = "rate of the busiest task, and the mean of the others";
                self.set(&key("shares"), shares.collect::<Vec<_>>(), origin);
            }
            self.set(&key("for"), duration, "chosen: long enough for one failure");
        }
    }

    /// Adds the task managers, and returns the number of those that run tasks.
    fn add_workers(&mut self, job: &FlinkJob<'_>) -> usize {
        // Tasks of one vertex need a slot each; those of a slot sharing group share them.
        let mut slots = BTreeMap::<&str, BTreeMap<&str, usize>>::new();
        for vertex in &job.vertices {
            let group = text(&vertex.entry["slotSharingGroupId"]);
            let hosts = vertex.subtasks.iter().map(|subtask| &subtask["taskmanager-id"]);
            for host in hosts.clone() {
                let count = slots.entry(text(host)).or_default().entry(group).or_default();
                *count = hosts.clone().filter(|other| *other == host).count().max(*count);
            }
        }
        let managers = items(&job.answers.get("/taskmanagers")["taskmanagers"]);
        let free_elsewhere = |host: &str| {
            let others = managers.iter().filter(|manager| manager["id"] != host);
            others.filter_map(|manager| number(&manager["freeSlots"])).sum::<f64>()
        };
        // The task managers whose tasks would fit into the free slots of the others. If at least
        // half do, the model gets one spare worker.
        let movable = slots
            .iter()
            .filter(|(host, used)| free_elsewhere(host) >= used.values().sum::<usize>() as f64)
            .count();
        let (workers, has_room) = (slots.len(), 2 * movable >= slots.len());
        let widest = job.vertices.iter().map(|vertex| usize::from(vertex.tasks)).max().unwrap_or(1);
        self.set("cluster.profile", Profile::Flink, "slot sharing, and Flink's failure detection");
        let spare = if has_room { ", and one models the free slots" } else { "" };
        let origin = format!("{workers} task managers run tasks{spare}");
        self.set("cluster.workers", (workers + usize::from(has_room)) as u64, &origin);
        let origin =
            format!("freeSlots can take the tasks of {movable} of {workers} task managers");
        self.set("cluster.spares", u16::from(has_room), &origin);
        let cores = (job.vertices.len() * widest.div_ceil(workers) + 1).min(1_000) as u64;
        let why = "one for each task, so a task can be busy all the time";
        self.assume("cluster.cores", cores, why);
        let are_all_used = managers.iter().all(|manager| slots.contains_key(text(&manager["id"])));
        self.add_start_times(job, has_room && are_all_used);
        workers
    }

    /// Adds the times that a restart takes: replacing a worker, loading the job and restoring
    /// state.
    fn add_start_times(&mut self, job: &FlinkJob<'_>, has_loaded_spare: bool) {
        let why = "time until a new task manager replaces a dead one";
        self.assume("cluster.restart-delay", Span::secs(10), why);
        let profile = ClusterSettings::for_profile(Profile::Flink);
        let speed = profile.restore_bandwidth.unwrap_or(Bandwidth(u64::MAX));
        let why = "per task; `import failures` corrects the time";
        self.assume("cluster.restore-bandwidth", speed, why);
        // A first start from a savepoint includes a restore, which is simulated on top.
        let states = job.vertices.iter().filter_map(|vertex| {
            Some(number(&vertex.checkpoint["state_size"])? / f64::from(vertex.tasks))
        });
        let was_restored = job.get("/checkpoints")["latest"]["restored"].is_object();
        let restore =
            millis(states.filter(|_| was_restored).fold(0.0, f64::max) / speed.0 as f64 * 1e3);
        let first_attempts = job.subtasks().filter(|subtask| subtask["attempt"] == 0);
        let first_start = first_attempts.filter_map(deployment_millis).reduce(f64::max).map(millis);
        if has_loaded_spare {
            let origin = "the task managers with free slots have loaded the job";
            self.set("cluster.load-time", Span::ZERO, origin);
        } else if let Some(time) = first_start {
            let costs = profile.deploy_time + profile.load_time + restore;
            let origin = "DEPLOYING + INITIALIZING of the first start, less the profile's costs";
            self.set("cluster.init-time", time - time.min(costs), origin);
        } else {
            let why = "all tasks have restarted; `import failures` fits it to failures.csv";
            self.assume("cluster.init-time", Span::ZERO, why);
        }
    }

    /// Adds the settings for checkpoints, the state backend and the restart strategy.
    fn add_options(&mut self, job: &FlinkJob<'_>) {
        let why = "THE JOB TAKES NO CHECKPOINTS, so it really loses its state in a failure";
        self.assume("checkpoint.interval", DEFAULT_INTERVAL, why);
        let class = text(&job.get("/checkpoints/config")["state_backend"]);
        for ScenarioKey { option, key, value } in complete_keys(&self.options) {
            let origin = match job.config.written_key(option.key) {
                _ if OF_THE_JOB.contains(&option.key) => "/checkpoints/config".into(),
                _ if option.key == table::STATE_BACKEND
                    && OptionValue::backend_in(class).is_some() =>
                {
                    format!("{class} in /checkpoints/config")
                }
                Some(written) => format!("{written} of the cluster"),
                None => format!("default of {}", option.key),
            };
            self.add(key, value, &origin, false);
        }
        if self.options.value(table::STATE_BACKEND).is("embedded") && changed_share(job).is_some() {
            self.set("state.incremental", true, "checkpointed_size is below state_size");
            self.set("state.max-files", 1_000_u16, "RocksDB compacts its files one by one");
        }
        let sentence = text(&job.get("/config")["execution-config"]["restart-strategy"]);
        let has_checkpoints = self.options.checkpoint_interval().is_some();
        let of_cluster = config::restart_strategy(&self.options, has_checkpoints);
        match restart_strategy(sentence) {
            // The sentence lacks the limit of `exponential-delay`.
            Some(of_job @ RestartStrategy::ExponentialDelay { .. })
                if of_job.name() == of_cluster.name()
                    && of_job.longest_delay() == of_cluster.longest_delay() => {}
            Some(of_job) => {
                self.set("restart-strategy", of_job, &format!("the job's own: {sentence}"))
            }
            None if !sentence.starts_with("Cluster level") => self.assume(
                "restart-strategy",
                of_cluster,
                &format!("the cluster's; the job says `{sentence}`"),
            ),
            None if !has_checkpoints => self.set(
                "restart-strategy",
                of_cluster,
                "the cluster's, for a job without checkpoints",
            ),
            None => {}
        }
    }

    /// Fits the store to the duration of checkpoints: small ones show its latency, and large ones
    /// its bandwidth.
    fn add_store(&mut self, job: &FlinkJob<'_>, workers: usize) {
        let longest = |part| {
            job.vertices.iter().map(|vertex| vertex.snapshot_millis(part)).fold(0.0, f64::max)
        };
        // The rest of the duration is the time that barriers wait behind records.
        let parts = job.vertices.iter().map(|vertex| &vertex.checkpoint["end_to_end_duration"]);
        let last = parts.filter_map(number).fold(1.0, f64::max);
        let to_median = job.median("end_to_end_duration").map_or(1.0, |median| median / last);
        let upload = longest("async") * to_median;
        let total = job.median("checkpointed_size").or(job.median("state_size")).unwrap_or(0.0);
        let bytes = total / workers as f64;
        if bytes >= LARGE_UPLOAD && upload > 0.0 {
            let origin = "checkpointed_size per task manager / async duration";
            let bandwidth = Bandwidth(round(bytes / upload * 1e3) as u64);
            self.set("network.worker-bandwidth", bandwidth, origin);
        } else {
            let why = "the checkpoints are too small to measure it";
            self.assume("network.worker-bandwidth", Bandwidth(125_000_000), why);
            let is_queued = job.vertices.iter().any(|vertex| {
                vertex.is_back_pressured || vertex.busy.is_some_and(|[_, max]| max > 0.9)
            });
            let (latency, origin) = match job.median("end_to_end_duration").filter(|_| !is_queued) {
                Some(whole) => (
                    (whole - longest("sync")).clamp(1.0, upload + 500.0),
                    "median duration of a checkpoint, less its sync part",
                ),
                None => (upload.max(1.0), "async duration of a checkpoint"),
            };
            self.set("store.objects.latency", millis(latency), origin);
        }
        let why = "the store is no bottleneck; otherwise set network.bandwidth";
        self.assume("disk.bandwidth", Bandwidth(100_000_000_000), why);
        self.set("disk.sync", Span::micros(100), "its time is a part of the async duration");
    }

    /// Sets the size of records and batches, by the input of the busiest vertex.
    fn add_buffers(&mut self, job: &FlinkJob<'_>) {
        let segment =
            self.options.value(table::SEGMENT_SIZE).positive_number().unwrap_or(32 << 10) as f64;
        let Some(vertex) = job.bottleneck() else { return };
        let Some(bytes) = vertex.record_bytes() else { return };
        let per_buffer = segment / bytes;
        let origin = "bytes / records into the busiest vertex";
        self.set("flow.buffers.record-size", Size((round(bytes) as u64).max(1)), origin);
        for key in ["flow.batch", "flow.fetch"] {
            self.set(key, (per_buffer as u32).max(1), "records in one network buffer");
        }
    }
}

/// Returns the share of the state that a checkpoint uploads, if checkpoints are incremental.
fn changed_share(job: &FlinkJob<'_>) -> Option<f64> {
    let is_incremental = job.checkpoints().any(|checkpoint| {
        number(&checkpoint["checkpointed_size"]) < number(&checkpoint["state_size"])
    });
    is_incremental.then_some(job.median("checkpointed_size")? / job.median("state_size")?)
}

/// Returns the options of the cluster, with those that the job itself sets: `/checkpoints/config`.
fn options(job: &FlinkJob<'_>) -> Result<FlinkOptions, Diagnostic> {
    let config = job.get("/checkpoints/config");
    if config["interval"].is_null() && job.checkpoints().next().is_some() {
        let message = "the job has checkpoints, but no interval";
        return Err(Diagnostic::new("/checkpoints/config", message).help("try again"));
    }
    let mut options = job.config.options(|option| {
        option.sets_scenario()
            && !OF_THE_JOB.contains(&option.key)
            && option.key != table::STATE_BACKEND
    })?;
    let time = |field: &str| {
        let millis = number(&config[field])?;
        Some(OptionValue::Duration(span(millis / 1e3).min(Span::hours(24))))
    };
    let count = |field: &str| Some(OptionValue::Whole(number(&config[field])? as i64));
    // Without checkpoints, the interval is the largest number, and the mode means nothing.
    let is_at_least_once = config["mode"] == "at_least_once" && time("interval").is_some();
    let mode = is_at_least_once.then(|| OptionValue::Name("at-least-once".into()));
    // The backend of a vendor counts as the default.
    let configured = job.config.options(|option| option.key == table::STATE_BACKEND).ok();
    let configured = configured.and_then(|all| Some(all.get(table::STATE_BACKEND)?.value.clone()));
    let backend = OptionValue::backend_in(text(&config["state_backend"])).or(configured);
    let of_job = [
        (table::CHECKPOINT_INTERVAL, time("interval")),
        (table::CHECKPOINT_TIMEOUT, time("timeout")),
        (table::MIN_PAUSE, time("min_pause")),
        (table::MAX_CONCURRENT, count("max_concurrent")),
        (table::TOLERABLE_FAILURES, count("tolerable_failed_checkpoints")),
        (table::CHECKPOINT_MODE, mode),
        (table::UNALIGNED, config["unaligned_checkpoints"].as_bool().map(OptionValue::Flag)),
        (table::ALIGNED_TIMEOUT, time("aligned_checkpoint_timeout")),
        (table::STATE_BACKEND, backend),
    ];
    for (key, value) in of_job {
        if let Some(value) = value {
            options.set_value(key, value);
        }
    }
    Ok(options.with_defaults())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_strategy_is_read_from_its_description() {
        for delay in ["PT2M", "120000 ms"] {
            let sentence = format!("Restart with fixed delay ({delay}). #3 restart attempts.");
            let expected = RestartStrategy::FixedDelay { attempts: 3, delay: Span::mins(2) };
            assert_eq!(restart_strategy(&sentence), Some(expected));
        }
    }
}
