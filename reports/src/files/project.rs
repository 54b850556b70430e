//! Loads a job from the files in which users keep it: a script, a folder, a Kubernetes manifest,
//! dbt models, or a project file.
//!
//! `checkout` reads files, `file` parses `stormglass.toml`, and `sources` finds the parts of the
//! job, among them its `source_files` and the files of its `deployment`. They become one script and
//! ordinary settings, so cases need none of these files.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

use stormglass_flink::config::FlinkConfig;
use stormglass_flink::project::placeholders::Variables;
use stormglass_flink::project::{JoinedScript, NOT_NEEDED, ONLY_QUERIES};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_flink_rules::options::table::{FlinkOption, PARALLELISM};
use stormglass_format::problem::Diagnostic;
use stormglass_format::problem::source_map::{STATELESS_MARK, unread_reason};
use stormglass_format::scenario::{
    Override, Scenario, ScenarioScript, flink_version, folder_of, release_number,
};
use stormglass_format::secrets::Secrets;
use stormglass_multilang::Programs;
use stormglass_runner::rule::is_query;
use stormglass_sim::settings::{SettingsValue, TreeNode, suggest};
use stormglass_sql_plan::{FlinkVersion, TableOption};
use stormglass_sql_syntax::spelling;
use stormglass_topologies::Registry;

pub(crate) use self::checkout::Checkout;
use self::checkout::join;
pub(crate) use self::file::KEYS;
use self::sources::ProjectSources;
pub(super) use self::sources::refusal;
use super::settings::{fact_setting, function_settings, input_setting, topic_setting};
use super::{Files, flink_config};
use crate::files::hosts::Hosts;
use crate::page::{Terminal, printable};

mod checkout;
mod deployment;
mod file;
mod source_files;
mod sources;

/// Number of files that a note names, unless it is verbose.
const MAX_LISTED: usize = 4;

/// Returns the source name of a project's scenario. `folder_of` derives from it the folder to which
/// the paths of samples are relative: that of the project file, if there is one.
pub(crate) fn source_name(root: &Path, name: &str) -> String {
    let (checkout, file) = (Checkout(root.into()), join(name, checkout::PROJECT_FILE));
    if checkout.real(&file).is_file() && !join(name, "").is_empty() {
        file
    } else if checkout.real(name).is_dir() && folder_of(name) != Path::new("") {
        format!("{name}/")
    } else {
        name.into()
    }
}

/// The programs that a run of a project starts.
#[derive(Clone, Copy, Default)]
pub(super) struct StartedPrograms {
    pub(super) has_jar: bool,
    pub(super) has_functions: bool,
}

/// Returns the programs that a project would start, or `None` if it cannot be loaded.
pub(super) fn programs(name: &str, settings: &[Override]) -> Option<StartedPrograms> {
    let sources = ProjectSources::find(Path::new(""), name, settings).ok()?;
    let has_functions = !sources.file.functions.is_empty();
    Some(StartedPrograms { has_jar: sources.jar.is_some(), has_functions })
}

/// Whether a setting is meant for a project.
pub(super) fn has_settings(settings: &[Override]) -> bool {
    settings.iter().any(|setting| setting.starts_with("project."))
}

/// A part of a project other than the SQL that runs. `review` compares two versions part by part.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ProjectPart {
    Configuration,
    Release,
    /// The image, jar, class and arguments of a manifest.
    Runner,
    Functions,
    /// The code of source files, other than their SQL.
    Code,
    /// The part of that code that decides which statements run, or processes their rows further.
    UnfollowedCode,
    Facts,
    Allowed,
    Sample(String),
    Expected(String),
    /// The SQL that no job runs.
    Unused,
    /// A file that is left out of the job, by its path within the project.
    LeftOut(String),
}

/// A project whose files have been read: its joined script and the settings of its configuration.
pub(crate) struct Project {
    name: String,
    sources: ProjectSources,
    pub(crate) script: JoinedScript,
    /// The settings that the configuration stands for.
    configured: Vec<Override>,
    /// The printable list of configuration keys that have no effect.
    unused_keys: String,
    /// The release of Flink that its deployment names, unless one is given.
    found_release: Option<String>,
    /// Names of the placeholders that fill only passwords.
    pub(crate) passwords: Vec<String>,
    /// Secrets in the other placeholders, whose values can affect the real job's result.
    pub(crate) shown_secrets: Secrets,
    /// The variables of the environment whose values a report can show.
    pub(crate) exposed: BTreeSet<String>,
}

impl Project {
    /// Reads a project, and starts no program. Paths are relative to `root`, which is empty for the
    /// working directory.
    pub(crate) fn open(root: &Path, name: &str, settings: &[Override]) -> Result<Self, Diagnostic> {
        Self::open_with(root, name, settings, FlinkOption::acts_on_script)
    }

    /// As [`Self::open`]. `is_used` selects the Flink options that the command takes from the
    /// configuration.
    pub(crate) fn open_with(
        root: &Path,
        name: &str,
        settings: &[Override],
        is_used: fn(&FlinkOption) -> bool,
    ) -> Result<Self, Diagnostic> {
        let mut sources = ProjectSources::find(root, name, settings)?;
        let environment = |name: &str| std::env::var(name).ok();
        let mut variables = Variables::new(sources.file.values.clone(), &environment);
        let mut configs = Vec::from_iter(sources.file.config.clone());
        configs.extend(sources.cluster.clone());
        configs.extend(sources.manifest.as_ref().map(|(path, _)| path.clone()));
        configs.dedup();
        let texts =
            configs.iter().map(|path| Ok(variables.fill_config(&sources.checkout.read(path)?)));
        let texts = texts.collect::<Result<Vec<_>, Diagnostic>>()?;
        let given = settings.iter().rfind(|setting| setting.key() == "topology.flink-version");
        let given = given.map(Override::text_value).or(sources.file.flink_version.clone());
        let found_release = sources.choose_release(given.as_deref());
        let deployed = sources.deployed_settings(&mut variables);
        let mut script = JoinedScript::new(name, std::mem::take(&mut sources.sql), &mut variables)?;
        for unused in sources.file.values.keys().filter(|name| !variables.seen.contains(*name)) {
            let meant = suggest(unused, variables.seen.iter().map(String::as_str), "placeholders");
            script.notes.push(format!("no file has the placeholder ${{{unused}}}; {meant}"));
        }
        script.notes.append(&mut sources.notes);
        sources.left_out.iter().for_each(|(path, reason)| script.leave_out(path, reason));
        // Files that are not understood matter only for a script, because a jar runs the real code.
        if sources.jar.is_none() {
            for (path, line, reason) in sources.unread.iter() {
                script.leave_unread(path, *line, reason);
            }
        }
        if let Some((path, job)) = &sources.manifest {
            if job.is_stateless {
                script.mark(STATELESS_MARK, path);
            }
            if sources.jar.is_none()
                && job.arguments.iter().any(|argument| !argument.starts_with('-'))
            {
                script.notes.push(format!(
                    "the jar of {path} does not run, so its other `args` have no effect"
                ));
            }
        }
        let release = given.as_ref().or(found_release.as_ref());
        let version = release.and_then(|name| flink_version(name).ok()).unwrap_or_default();
        let (configured, unused_keys) = Default::default();
        let mut project = Project {
            name: source_name(root, name),
            sources,
            script,
            configured,
            unused_keys,
            passwords: variables.passwords(),
            exposed: variables.exposed(),
            shown_secrets: variables.shown_secrets,
            found_release,
        };
        let is_used_by_jar: fn(&FlinkOption) -> bool =
            |option| option.sets_scenario() || option.key == PARALLELISM;
        let is_used = if project.has_jar() { is_used_by_jar } else { is_used };
        let mut cluster = String::new();
        for (path, mut text) in configs.iter().zip(texts) {
            // A session cluster's configuration is appended to that of its job. It is first
            // validated alone, so that an error names the right file.
            text += &cluster;
            let config = FlinkConfig::parse(&text, path, version)?;
            if project.sources.cluster.as_ref() == Some(path) {
                config.options(is_used)?;
                cluster = format!("\n---\n{text}");
                continue;
            }
            for (key, tasks) in config.loaded() {
                if key == PARALLELISM && project.has_jar() {
                    let setting = Override::at(&["topology", "jar", "options", key], tasks);
                    project.configured.push(setting.with_origin(path));
                }
            }
            let sets = |_: &[Override]| project.sets();
            let sets = project.sources.jar.is_none().then_some(&sets as _);
            let (settings, notes) = flink_config::convert(&text, path, version, sets, is_used)?;
            project.configured.extend(settings);
            project.unused_keys += &notes;
        }
        project.configured.extend(deployed);
        Ok(project)
    }

    /// Returns the `SET` statements that are in force at the end of the job.
    pub(super) fn sets(&self) -> Vec<TableOption> {
        ScenarioScript::parse(
            &self.name,
            &self.script.text,
            &FlinkOptions::new(FlinkVersion::Any),
            Vec::new(),
        )
        .map_or(Vec::new(), |parsed| parsed.script().settings().sets.clone())
    }

    /// Returns the keys of its project file that stand for options of `run` and `campaign`.
    pub(crate) fn option_keys(&self) -> &[String] {
        &self.sources.file.option_keys
    }

    pub(crate) fn has_jar(&self) -> bool {
        self.sources.jar.is_some()
    }

    /// Returns a hash of each part, for the comparison with another version in this process.
    pub(crate) fn parts(&self) -> BTreeMap<ProjectPart, u64> {
        use ProjectPart::*;
        let ProjectSources { checkout, file, manifest, cluster, .. } = &self.sources;
        let configs =
            file.config.iter().chain(cluster).chain(manifest.iter().map(|(path, _)| path));
        let mut files = Vec::from_iter(configs.map(|path| (Configuration, path)));
        files.extend(file.functions.iter().map(|path| (Functions, path)));
        files.extend(self.sources.function_sources.iter().map(|path| (Functions, path)));
        files.extend(file.samples.iter().map(|(table, path)| (Sample(table.clone()), path)));
        let mut hashers = BTreeMap::<_, DefaultHasher>::new();
        for (sink, rows) in &file.expected {
            match is_query(rows) {
                true => rows.hash(hashers.entry(Expected(sink.clone())).or_default()),
                false => files.push((Expected(sink.clone()), rows)),
            }
        }
        let mut unused = BTreeSet::new();
        for (path, reason) in &self.script.left_out {
            if [ONLY_QUERIES, NOT_NEEDED].contains(reason) {
                unused.insert(spelling(&checkout.read(path).unwrap_or_default()).join(" "));
                continue;
            }
            let inside = Path::new(path).strip_prefix(join(folder_of(&self.name), ""));
            let inside = Path::new(path).strip_prefix(join(&self.name, "")).or(inside);
            let part = LeftOut(inside.map_or(path.clone(), |inside| join("", inside)));
            // Of an excluded file, only the exclusion counts.
            hashers.entry(part.clone()).or_default();
            if !sources::is_within(path, &file.exclude) {
                files.push((part, path));
            }
        }
        for (part, path) in files {
            checkout.hash_contents(path, hashers.entry(part).or_default());
        }
        if let Some((_, job)) = manifest {
            (&job.image, &job.jar, &job.class, &job.arguments)
                .hash(hashers.entry(Runner).or_default());
        }
        let release = file.flink_version.as_ref().or(self.found_release.as_ref());
        release.and_then(|name| release_number(name)).hash(hashers.entry(Release).or_default());
        for (index, part) in [Code, UnfollowedCode].into_iter().enumerate() {
            let code = self
                .sources
                .code
                .iter()
                .map(|code| &code[index])
                .filter(|source| !source.is_empty());
            BTreeSet::from_iter(code).hash(hashers.entry(part).or_default());
        }
        unused.hash(hashers.entry(Unused).or_default());
        BTreeSet::from_iter(&file.allow).hash(hashers.entry(Allowed).or_default());
        let facts = BTreeSet::from_iter(file.located_facts.iter().map(|(_, fact)| fact));
        facts.hash(hashers.entry(Facts).or_default());
        hashers.into_iter().map(|(part, hasher)| (part, hasher.finish())).collect()
    }

    /// Says on standard error how the files were understood.
    pub(crate) fn print_notes(&self) {
        let terminal = Terminal::of_stdout();
        // Lists a few of the paths, and names their common folder only once.
        let list = |paths: &[String]| {
            let mut folders = paths[0].rmatch_indices('/').map(|(slash, _)| &paths[0][..=slash]);
            let shared = folders.find(|folder| paths.iter().all(|path| path.starts_with(folder)));
            let folder = shared.filter(|_| paths.len() > 2).unwrap_or_default();
            let names = Vec::from_iter(paths.iter().map(|path| &path[folder.len()..]));
            let names = match names.len().saturating_sub(MAX_LISTED) {
                more if more < 2 || terminal.is_verbose() => names.join(", "),
                more => format!("{} and {more} more (-v)", names[..MAX_LISTED].join(", ")),
            };
            if folder.is_empty() { names } else { format!("{names} in {folder}") }
        };
        let JoinedScript { jobs, left_out, foreign, notes, .. } = &self.script;
        let mut lines = match &jobs[..] {
            [only] if *only != self.name => vec![format!("the job is {only}")],
            [] | [_] => Vec::new(),
            _ => vec![format!("the jobs are in {}", list(jobs))],
        };
        let mut by_reason = BTreeMap::<&str, Vec<String>>::new();
        for (path, reason) in left_out {
            by_reason.entry(reason).or_default().push(path.clone());
        }
        if terminal.is_verbose() && !foreign.is_empty() {
            by_reason.insert("SQL of another database", foreign.clone());
        }
        lines.extend(
            by_reason.iter().map(|(why, files)| format!("left out ({why}): {}", list(files))),
        );
        let lines = lines.iter().chain(notes).map(|text| terminal.line("note", &printable(text)));
        crate::stderr::write_once(String::from_iter(lines) + &self.unused_keys);
    }

    /// Returns the path by which the scenario finds a file of the project.
    fn relative(&self, path: &str) -> String {
        match Path::new(path).strip_prefix(join(folder_of(&self.name), "")) {
            Ok(inside) => inside.display().to_string(),
            Err(_) => self.absolute(path),
        }
    }

    fn absolute(&self, path: &str) -> String {
        let real = self.sources.checkout.real(path);
        std::path::absolute(&real).unwrap_or(real).display().to_string()
    }

    /// Returns the path of a program. It is absolute for another checkout, because a run starts all
    /// programs from the working directory.
    fn program(&self, path: &str) -> String {
        let is_here = self.sources.checkout.0.as_os_str().is_empty();
        if is_here { self.relative(path) } else { self.absolute(path) }
    }

    /// Returns the settings that the project file stands for.
    fn file_settings(&self, registry: &Registry) -> Result<Vec<Override>, Diagnostic> {
        let (file, mut settings) = (&self.sources.file, Vec::new());
        for path in &file.functions {
            if !matches!(registry.programs(), Programs::Allowed(_)) {
                let help =
                    format!("add --allow-programs if you trust {}", file.functions.join(", "));
                return Err(Diagnostic::new(&file.path, "this job would start programs").help(help));
            }
            let real = self.sources.checkout.real(path);
            settings.extend(function_settings(&real, &self.program(path))?);
        }
        for (table, path) in &file.samples {
            settings.push(match self.sources.jar {
                Some(_) => topic_setting(table, &self.relative(path)),
                None => {
                    input_setting(table, &self.sources.checkout.real(path), &self.relative(path))
                }
            });
        }
        for (sink, rows) in &file.expected {
            let rows = if is_query(rows) { rows.clone() } else { self.relative(rows) };
            settings.push(Override::at(&["expected-rows", sink], rows));
        }
        // With `--flink`, the installed release applies instead of the one found in the files.
        let found = self.found_release.as_deref().filter(|_| registry.flink().is_none());
        let release = file
            .flink_version
            .as_deref()
            .or(found)
            .filter(|_| !self.has_jar() || file.flink_version.is_some());
        settings.extend(release.map(|release| Override::new("topology.flink-version", release)));
        if !file.allow.is_empty() {
            settings.push(Override::new("allow-hazards", file.allow.write()));
        }
        let facts = file.located_facts.iter().map(|(place, fact)| fact_setting(fact, place));
        Ok(settings
            .into_iter()
            .map(|setting| setting.with_origin(&file.path))
            .chain(facts)
            .collect())
    }

    /// Returns the scenario. The `settings` take precedence over the project's own.
    pub(crate) fn load(
        &self,
        settings: &[Override],
        registry: &Registry,
    ) -> Result<(Scenario, Files), Diagnostic> {
        let Project { name, sources, script, .. } = self;
        if let Some(reason) = unread_reason(&script.text)
            && script.jobs.is_empty()
        {
            return Err(Diagnostic { is_inconclusive: true, ..Diagnostic::new(name, reason) });
        }
        let mut combined = [self.configured.clone(), self.file_settings(registry)?].concat();
        combined.retain(|setting| !settings.contains(setting));
        combined.extend_from_slice(settings);
        let files = Files::Folder(sources.checkout.0.join(folder_of(name)));
        let read = |file: &str| match file == name {
            true => Ok(script.text.clone()),
            false => sources.checkout.read(&join(folder_of(name), file)),
        };
        let (Some(jar), Some((_, job))) = (&sources.jar, &sources.manifest) else {
            let scenario = super::script::implied_scenario(name, &combined, &read, registry);
            // The error may be about a table that a file declares whose SQL could not be read, so
            // mention that file.
            if let (Err(problem), Some(reason)) = (&scenario, unread_reason(&script.text)) {
                let mut problem = self.with_remedy(problem.clone());
                problem.others.push(Diagnostic::new("", reason));
                return Err(problem);
            }
            return files.with_samples(scenario.map_err(|problem| self.with_remedy(problem))?);
        };
        let mut text = format!("[topology.jar]\nfile = {}\n", TreeNode::from(self.program(jar)));
        text += &format!("arguments = {}\n", job.arguments.write());
        text.extend(
            job.class.as_deref().map(|class| format!("class = {}\n", TreeNode::from(class))),
        );
        let scenario = Scenario::parse_job(&text, name, &combined, &read, registry)?;
        super::jar::print_notes(&scenario, registry)?;
        super::jar::complete_commands(&scenario, registry);
        files.with_samples(scenario)
    }

    /// Adds a hint on how to load only the jobs that have no errors, if there are any.
    fn with_remedy(&self, mut problem: Diagnostic) -> Diagnostic {
        // A file that several jobs share reports its errors once per job, so remove the repeats.
        let mut seen = BTreeSet::new();
        let others = std::mem::take(&mut problem.others).into_iter();
        seen.insert(problem.to_string());
        problem.others = others.filter(|other| seen.insert(other.to_string())).collect();
        let located =
            problem.others.iter().chain([&problem]).filter(|problem| problem.location.is_some());
        let failing_files =
            Vec::from_iter(BTreeSet::from_iter(located.map(|problem| problem.source.clone())));
        let jobs = &self.script.jobs;
        if (1..jobs.len()).contains(&failing_files.len())
            && failing_files.iter().all(|source| jobs.contains(source))
        {
            let remedy = format!("`--exclude {}` opens the other files", failing_files.join(","));
            problem.others.push(Diagnostic::new("", remedy));
        }
        problem
    }
}
