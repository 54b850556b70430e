//! A Flink SQL script that a scenario names, and the keys of the scenario that it implies.

use std::collections::BTreeSet;
use std::ops::Range;
use std::panic::AssertUnwindSafe;
use std::path::Path;

use stormglass_api::topology::Delivery;
use stormglass_flink_rules::options::table::{Effect, STATE_BACKEND};
use stormglass_flink_rules::options::{FlinkOptions, ScenarioKey};
use stormglass_flink_rules::{DefectEffect, FlinkDefect, flink_defects, is_bounded};
use stormglass_sim::settings::{SettingsError, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sql_plan::{
    ChangelogMode, ColumnOrigin, FlinkVersion, IgnoredInput, NoteTopic, Script, ScriptNote,
    ScriptNoteKind, ScriptOptions, TableConnector, TableDescription, UserFunction,
};

use super::document::{add_script, parse_shipped};
use crate::problem::Diagnostic;
use crate::problem::source_map::{
    LEFT_OUT_MARK, STATELESS_MARK, ScriptPlace, marked, unread_reason,
};

mod jobs;

pub use self::jobs::TableOrigin;

/// Default number of generated rows per table.
pub(super) const GENERATED_ROWS: u64 = 200;
/// Checkpoint interval of a script that sets none.
const DEFAULT_INTERVAL: Span = Span::secs(2);
/// Longest checkpoint interval that is taken from a script. Longer ones are capped, because
/// simulating an idle cluster takes time too.
pub const MAX_SCRIPT_INTERVAL: Span = Span::secs(60);
/// Shortest duration of the input.
const MIN_DURATION: Span = Span::secs(20);
/// Longest processing-time window for which the input is extended.
const MAX_WINDOW: Span = Span::secs(300);

/// Highest default rate of a topic, in records per second.
const MAX_RATE: u64 = 1_000;

/// A parsed script with its text.
#[derive(Debug)]
pub struct ScenarioScript {
    /// Name of the file, for messages.
    pub file: String,
    /// The options in effect at the script's last insert: the cluster's options, overridden by the
    /// script's.
    pub options: FlinkOptions,
    /// The error of the built-in planner, if only Flink can plan the script. The text and the plan
    /// are then those of a stub with the same tables.
    pub unplanned: Option<Diagnostic>,
    pub(super) is_hosted: bool,
    text: String,
    /// Indices of the tables that are read.
    sources: Vec<usize>,
    /// Names of the internal topics of `VALUES` clauses; `None` stands for `input`.
    internal_topics: Vec<Option<String>>,
    /// A script is never changed, so a panic cannot leave it inconsistent.
    script: AssertUnwindSafe<Script>,
    /// The defects for which Flink rejects the script. Each run asks for them.
    #[expect(clippy::disallowed_types, reason = "it depends only on the script")]
    refusals: AssertUnwindSafe<std::sync::OnceLock<Vec<FlinkDefect>>>,
}

impl ScenarioScript {
    /// Parses and plans a script, which starts with the options of its `cluster`.
    ///
    /// # Errors
    /// All errors, each with its place.
    pub fn parse(
        file: &str,
        text: &str,
        cluster: &FlinkOptions,
        functions: Vec<UserFunction>,
    ) -> Result<ScenarioScript, Diagnostic> {
        Self::parse_with(file, text, cluster, ScriptOptions { functions, ..cluster.for_script() })
    }

    pub(super) fn parse_with(
        file: &str,
        text: &str,
        cluster: &FlinkOptions,
        options: ScriptOptions,
    ) -> Result<ScenarioScript, Diagnostic> {
        let script = Script::parse(text, &options).map_err(|errors| {
            let mut problems = errors.into_iter().map(|error| locate(file, text, error.error));
            let first = problems
                .next()
                .unwrap_or_else(|| Diagnostic::new(file, "this is not a SQL script"));
            Diagnostic { others: problems.collect(), ..first }
        })?;
        let (file, text) = (file.to_string(), text.to_string());
        let mut parsed = ScenarioScript {
            file,
            options: cluster.after(&script.settings().sets),
            unplanned: None,
            is_hosted: false,
            text,
            sources: (0..script.job.tables.len()).filter(|at| script.job.is_read(*at)).collect(),
            internal_topics: Vec::new(),
            script: AssertUnwindSafe(script),
            refusals: Default::default(),
        };
        let topics = parsed.topics().into_iter().enumerate();
        let internal = topics.filter(|(_, table)| table.is_internal);
        let names = internal.map(|(at, table)| (at > 0).then(|| table.name.clone())).collect();
        parsed.internal_topics = names;
        Ok(parsed)
    }

    fn sources(&self) -> Vec<&TableDescription> {
        self.sources.iter().map(|at| &*self.script.job.tables[*at].description).collect()
    }

    pub(super) fn is_internal_topic(&self, name: Option<&str>) -> bool {
        self.internal_topics.iter().any(|topic| topic.as_deref() == name)
    }

    /// Returns the parsed and planned script.
    pub fn script(&self) -> &Script {
        &self.script
    }

    /// Returns the notes that apply to the engine that runs the script. Most do not apply on Flink,
    /// which has the functions and reads all statements, settings and hints itself. Flink cannot
    /// check the options of a replaced connector, so those notes remain.
    pub fn notes(&self) -> impl Iterator<Item = &ScriptNote> + Clone {
        self.script.notes().iter().filter(|note| {
            let is_for_own_engine = matches!(note.ignored, Some(IgnoredInput::Function(_)))
                || note.kind == ScriptNoteKind::Version && note.topic != NoteTopic::TableOptions
                || note.topic == NoteTopic::Other && note.kind != ScriptNoteKind::Stub;
            self.unplanned.is_none() && !(self.is_hosted && is_for_own_engine)
        })
    }

    /// Returns the location and the reason if the chosen Flink release would reject the script. If
    /// no release is chosen, all must reject it. Defects that are `allowed` do not count.
    pub fn refusal(&self, allowed: &[String]) -> Option<String> {
        let refusals_of = |script: &Script| {
            let mut defects = flink_defects(script);
            defects.retain(|defect| defect.kind.effect == DefectEffect::Refusal);
            defects
        };
        let first_of = |defects: &[FlinkDefect]| {
            defects
                .iter()
                .find(|defect| !defect.kind.is_allowed(allowed) && !self.is_hosted)
                .cloned()
        };
        let notes = self.notes().filter(|note| note.kind == ScriptNoteKind::Version);
        let (location, reason) = match notes.min_by_key(|note| note.topic == NoteTopic::OnConflict)
        {
            Some(note) => (note.location.clone(), note.text.clone()),
            None => first_of(self.refusals.get_or_init(|| refusals_of(self.script())))
                .map(|defect| (defect.location, defect.kind.to_string()))?,
        };
        let mut text = format!("{}: {reason}", self.place(&location));
        // Without a chosen release, the script counts as rejected only if 1.20 rejects it too.
        if self.script.job.version == FlinkVersion::Any {
            let flink_version = FlinkVersion::V1_20;
            let options = ScriptOptions { flink_version, ..self.script.options.clone() };
            let older = match Script::parse(&self.text, &options) {
                Ok(script) => first_of(&refusals_of(&script))?.kind.message.to_string(),
                Err(errors) => errors.into_iter().next()?.error.message.to_string(),
            };
            if !text.contains(&older) {
                text += &format!("; and on 1.20: {older}");
            }
        }
        Some(text)
    }

    /// Returns the file and line in which a range of the script begins.
    pub fn place(&self, location: &Range<usize>) -> ScriptPlace {
        ScriptPlace::new(&self.file, &self.text, location.start)
    }

    /// Names the sinks of the inserts at `locations`, if the script has several: ` (into totals)`.
    pub fn sinks_at(&self, locations: &[&Range<usize>]) -> String {
        let inserts = &self.script().job.inserts;
        let selected = inserts
            .iter()
            .filter(|insert| insert.target.is_some() && locations.contains(&&insert.location));
        let sinks = Vec::from_iter(selected.map(|insert| insert.sink.as_str()));
        if inserts.len() < 2 || sinks.is_empty() {
            return String::new();
        }
        format!(" (into {})", sinks.join(", "))
    }

    /// Returns the line of [`ScenarioScript::place`].
    pub fn line(&self, location: &Range<usize>) -> usize {
        self.place(location).line
    }

    /// Returns the project files that are not part of the run.
    pub fn left_out(&self) -> Vec<&str> {
        marked(&self.text, LEFT_OUT_MARK)
    }

    /// Returns the caveat that [`Self::left_out`] adds to a verdict, such as `without a.sql`.
    pub fn left_out_caveat(&self) -> Option<String> {
        match self.left_out()[..] {
            [] => None,
            [only] => Some(format!("without {only}")),
            ref all => Some(format!("without {} files of the project", all.len())),
        }
    }

    /// Returns the reason why the script is inconclusive if some project files could not be parsed.
    pub fn unread_reason(&self) -> Option<String> {
        unread_reason(&self.text)
    }

    /// Returns the name of the project's manifest, if it deploys each new version without the
    /// previous state.
    pub fn stateless_manifest(&self) -> Option<&str> {
        marked(&self.text, STATELESS_MARK).pop()
    }

    /// Returns the text, without its secrets.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Adds the place in the script to an error.
    pub fn locate(&self, error: SettingsError) -> Diagnostic {
        locate(&self.file, &self.text, error)
    }

    /// Returns one table per topic: tables with the same storage share the first one's topic. The
    /// first topic is the scenario's `input`.
    pub fn topics(&self) -> Vec<&TableDescription> {
        let mut tables: Vec<&TableDescription> = Vec::new();
        for table in self.sources() {
            if tables.iter().all(|other| other.storage != table.storage) {
                tables.push(table);
            }
        }
        tables.sort_by_key(|table| table.name != "input");
        tables
    }

    /// Returns the table that names the topic which the table `name` reads.
    pub fn topic_of(&self, name: &str) -> Option<&TableDescription> {
        let sources = self.sources();
        let first = |table: &TableDescription| {
            sources.iter().copied().find(|first| first.storage == table.storage)
        };
        match self.script.codec(name).map(|table| first(&table.0.description)) {
            // Another job can have its own table with this declared name.
            Some(topic) if topic.is_some() || self.script.options.job.is_some() => topic,
            _ => first(sources.iter().find(|table| table.declared_name == name)?),
        }
    }

    /// Whether any table on the topic of `table` has a column for the headers of its records.
    pub fn reads_headers(&self, table: &TableDescription) -> bool {
        let topic = |table: &TableDescription| Some(&self.topic_of(&table.name)?.name);
        let sources = self.script().sources().into_iter();
        let readers = sources.filter(|source| topic(source) == topic(table));
        readers.flat_map(|source| &source.columns).any(|column| {
            matches!(&column.origin, ColumnOrigin::Metadata { key, .. } if key == "headers")
        })
    }

    /// Returns the first job of each group of jobs that can share a simulated cluster.
    pub fn job_groups(&self) -> Vec<usize> {
        let job = &self.script.job;
        let firsts =
            job.inserts.iter().filter_map(|insert| job.jobs_beside(insert.job).pop_first());
        Vec::from_iter(BTreeSet::from_iter(firsts))
    }

    /// Returns the table whose topic has the settings at `key`: `input` or `topics.NAME`.
    pub fn table_at(&self, key: &str) -> Option<&TableDescription> {
        match key.strip_prefix("topics.") {
            Some(name) => self.topic_of(name),
            None => self.topics().first().copied(),
        }
    }

    /// Whether the checkpoints of any job are at least once.
    pub fn has_at_least_once_job(&self) -> bool {
        let mut applied =
            self.script.job.inserts.iter().flat_map(|insert| &insert.settings.applied);
        self.options.is_at_least_once()
            || applied.any(|option| option.value.eq_ignore_ascii_case("AT_LEAST_ONCE"))
    }

    /// Whether the job would never end on Flink. In a simulated run, every table is bounded.
    pub fn is_endless(&self) -> bool {
        let job = &self.script.job;
        let streamed = (0..job.tables.len()).filter(|at| job.is_streamed(*at));
        let mut tables = streamed.map(|at| &*job.tables[at].description);
        !self.script.settings().is_batch
            && tables.any(|table| !table.is_internal && !is_bounded(table))
    }

    /// Returns the transactional sinks, whose rows become visible only at a commit.
    pub fn committing_sinks(&self) -> BTreeSet<&str> {
        let mut outputs = self.script.outputs();
        outputs.retain(|output| output.target.is_some_and(TableDescription::is_transactional));
        outputs.iter().map(|output| output.sink).collect()
    }

    fn checkpoint_interval(&self) -> Span {
        self.options.checkpoint_interval().unwrap_or(DEFAULT_INTERVAL).min(MAX_SCRIPT_INTERVAL)
    }

    fn min_pause(&self) -> Option<Span> {
        Some(self.options.min_pause()?.min(MAX_SCRIPT_INTERVAL))
    }

    /// Returns the default duration of the input: several checkpoints, and two windows in
    /// processing time.
    pub fn input_duration(&self) -> Span {
        let interval = self.checkpoint_interval().max(self.min_pause().unwrap_or_default());
        let duration = (interval * 4).max(MIN_DURATION);
        let window = self.script.processing_window().filter(|window| *window <= MAX_WINDOW);
        window.map_or(duration, |window| duration.max(window * 2))
    }

    /// Returns the default rate of a topic with this number of records, as it is written in a
    /// scenario.
    pub fn rate_for(&self, records: u64) -> String {
        let duration = self.input_duration();
        match records * 3_600 / (duration.as_nanos() / 1_000_000_000) {
            per_hour if per_hour % 3_600 == 0 || per_hour > MAX_RATE * 3_600 => {
                format!("{}/s", (per_hour / 3_600).clamp(1, MAX_RATE))
            }
            per_hour => format!("{per_hour}/h"),
        }
    }

    /// Returns the default scenario for a script that is run without a scenario file.
    pub fn own_scenario(file: &str, text: &str) -> TreeNode {
        let mut keys = default_faults();
        keys.set("topology.script", file);
        keys.set("cluster.workers", 2);
        add_script(&mut keys, file, text);
        keys
    }

    /// Returns the implied keys, with all topics under `topics`. Barrier and service settings are
    /// included only if `has_barriers` is true.
    pub(super) fn implied_keys(&self, has_barriers: bool) -> TreeNode {
        let mut keys = TreeNode::default();
        for ScenarioKey { option, key, value } in self.options.scenario_keys() {
            let applies = match option.effect {
                // Hosted operators have their own state, and take only aligned checkpoints.
                Effect::Barriers(_) if self.is_hosted => {
                    !key.starts_with("checkpoint.") && !key.starts_with("state.")
                }
                Effect::Barriers(_) => has_barriers,
                _ => true,
            };
            // Only Flink's control plane has these.
            let names =
                ["cluster.adaptive", "cluster.high-availability", "cluster.session-timeout"];
            if names.iter().any(|name| key.starts_with(name)) {
                keys.set("cluster.profile", "flink");
            }
            if applies {
                keys.set(key, value);
            }
        }
        if self.is_hosted
            && !matches!(self.options.value(STATE_BACKEND).name(), Some("embedded" | "remote"))
        {
            keys.set("topology.jar.backend", "heap");
        }
        let file_name = self
            .file
            .trim_end_matches("stormglass.toml")
            .rsplit(['/', '\\'])
            .find(|part| !part.is_empty())
            .unwrap_or_default();
        let name =
            Path::new(file_name).file_stem().and_then(|stem| stem.to_str()).unwrap_or("project");
        let job = self.script.options.job.map_or(String::new(), |job| format!("-job-{job}"));
        keys.set("name", format!("{name}{job}"));
        keys.set("topology.name", name);
        let generate = |topic: &mut TreeNode, count_key: &str| {
            topic.set("partitions", 1);
            topic.set("rate", self.rate_for(GENERATED_ROWS));
            topic.set(count_key, GENERATED_ROWS);
        };
        for table in self.topics() {
            generate(keys.at("topics").child(&table.name), "rows.count");
        }
        if self.topics().is_empty() {
            // A job without tables has no use for the records, but they give the run a duration.
            generate(keys.at("input"), "words.count");
        }
        let mut outputs = self.script.outputs();
        outputs.sort_by_key(|output| output.sink);
        outputs.dedup_by_key(|output| output.sink);
        let timeout =
            outputs.iter().filter_map(|output| output.target?.transaction_timeout()).min();
        let mut is_exactly_once = !self.options.is_at_least_once();
        for output in outputs {
            let Some(table) = output.target else { continue };
            let delivery = delivery(table);
            is_exactly_once &= delivery.is_transactional();
            *keys.at("topology.sinks").child(output.sink) = delivery.to_string().into();
            let Some((name, kind)) = service(table).filter(|_| has_barriers) else { continue };
            *keys.at("topology.services").child(output.sink) = name.into();
            keys.at("services").child(name).set("kind", kind);
        }
        keys.set("guarantee", if is_exactly_once { "exactly-once" } else { "at-least-once" });
        let is_off = has_barriers && self.options.are_checkpoints_off();
        keys.set(
            "checkpoint.interval",
            if is_off { Span::ZERO } else { self.checkpoint_interval() },
        );
        if has_barriers {
            keys.set("checkpoint.timer", self.options.checkpoint_timer());
        }
        if has_barriers && !self.is_hosted {
            keys.set("checkpoint.event-time", false);
        }
        if let Some(pause) = self.min_pause() {
            keys.set("checkpoint.min-pause", pause);
        }
        if let Some(timeout) = timeout {
            keys.set("sink.transaction-timeout", timeout);
        }
        keys.sort_keys();
        keys
    }
}

/// Returns the default faults for a script or a Flux file that is run without a scenario file.
pub fn default_faults() -> TreeNode {
    parse_shipped(
        r#"fault = [
            { at = "30%..55%", crash = { who = "worker" } },
            { at = "60%..80%", chance = "50%", crash = { who = "worker" } },
        ]"#,
    )
}

/// Returns the delivery of Flink's sink for a table.
fn delivery(table: &TableDescription) -> Delivery {
    match table.accepts {
        _ if table.is_transactional() => Delivery::Transactional,
        ChangelogMode::Upsert => Delivery::Idempotent,
        ChangelogMode::Insert | ChangelogMode::All => Delivery::Plain,
    }
}

/// Returns the name and kind of the service that a sink table writes to, or `None` for the default
/// sink system.
fn service(table: &TableDescription) -> Option<(&'static str, &'static str)> {
    match table.connector {
        TableConnector::Jdbc => Some(("jdbc", "postgres")),
        TableConnector::Filesystem => Some(("filesystem", "file-sink")),
        TableConnector::TableFormat => Some(("lake", "table-format")),
        _ => None,
    }
}

fn locate(file: &str, text: &str, error: SettingsError) -> Diagnostic {
    let problem = Diagnostic::new(file, error.message).help(error.help);
    match error.span.end == 0 || error.span == (0..text.len()) {
        true => problem,
        false => problem.in_script(text, error.span),
    }
}

/// Returns the supported release whose rules apply to the release `name`: 1.20 for Flink 1.x, and
/// 2.3 for Flink 2.x.
///
/// # Errors
/// A message that lists the known releases.
pub fn flink_version(name: &str) -> Result<FlinkVersion, String> {
    match release_number(name) {
        Some([1, ..=20]) => Ok(FlinkVersion::V1_20),
        Some([2, ..=3]) => Ok(FlinkVersion::V2_3),
        _ => Err(format!(
            "`{name}` is not a known Flink release: write one up to \"1.20\" or \"2.3\""
        )),
    }
}

/// Returns the major and the minor number of a release.
pub fn release_number(name: &str) -> Option<[u8; 2]> {
    let numbers = name.split('.').map(|part| part.parse().ok()).collect::<Option<Vec<u8>>>()?;
    numbers.first_chunk().copied().filter(|_| numbers.len() <= 3)
}

/// Whether a name on the command line is that of a script.
pub fn is_script(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| ending.eq_ignore_ascii_case("sql"))
}

/// Whether a name on the command line is that of a jar.
pub fn is_jar(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| ending.eq_ignore_ascii_case("jar"))
}

/// Returns the folder against which a scenario's file names are resolved. For a script, a jar or a
/// project folder (whose name ends with `/`), that is the working directory.
pub fn folder_of(scenario: &str) -> &Path {
    let is_job = is_script(scenario) || is_jar(scenario) || scenario.ends_with('/');
    Path::new(scenario).parent().filter(|_| !is_job).unwrap_or(Path::new(""))
}
