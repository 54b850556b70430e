//! The source text of a scenario as a tree of keys with locations, and the overrides applied to it.
//!
//! The text is parsed once. A seed's alternatives and the user's settings are applied to copies of
//! the tree, from which typed values are read. Overrides are located as if they were
//! lines appended to the text, so one kind of location covers both.
//!
//! Implied keys are defaults that a job's script, jar or sample files supply. The keys that the
//! user wrote are merged over them.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_flink_rules::effective_text;
use stormglass_flink_rules::options::{DEFAULTS, FlinkOptions};
use stormglass_runner::rule::{SqlRule, has_word};
use stormglass_runner::stored::migrate_scenario;
use stormglass_sim::settings::{
    SettingsError, SettingsTree, SettingsValue, TreeEntry, TreeKey, TreeNode, suggest,
};
use stormglass_sim::units::Names;
use stormglass_sql_formats::function_calls::{JsonCode, JsonFunctions};
use stormglass_sql_plan::{
    FlinkVersion, ScriptOptions, UserFunction, may_have_secret, parse_type, redact_secrets,
};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::fault::line::expand_lines;
use super::overrides::{Alternative, Override};
use super::script::{ScenarioScript, flink_version, release_number};
use super::topology::component::FunctionSpec;
use crate::problem::source_map::project_marks;
use crate::problem::{Diagnostic, InvalidValue, SourceLocation};
use crate::secrets::{Secrets, hide_in_snippet, hide_in_toml, hide_in_tree};

/// Source text of a scenario, kept to show errors at their location. All values compare equal, so
/// scenarios are compared by content only.
#[derive(Clone, Default)]
pub struct SourceText(Arc<Document>);

/// Placeholder job of a scenario with `generate`, used until a seed has drawn the real one.
const BEFORE_GENERATION: &str = "topology.name = 'word-count'
    input = { rate = '30/s', words = { count = 180, vocabulary = 12 } }";

/// The table under which a scenario's text stores the keys that its jar implies.
const KEYS_OF_JAR: &str = "implied-by-jar";
/// The table under which a scenario's text stores the keys that each topic's sample file implies.
const KEYS_OF_SAMPLES: &str = "implied-by-samples";

/// The key that holds the stub of a script that only Flink can plan. The stub declares the same
/// tables.
pub const STUB_KEY: &str = "scripts.stub";

/// A built-in set of keys that a scenario can extend.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a base", plural = "bases")]
pub enum ScenarioBase {
    /// A replicated cluster with buggify points and randomised knobs, for random faults.
    Swarm,
}

/// Returns the text of a file that a scenario names.
pub type FileReader<'a> = dyn Fn(&str) -> Result<String, Diagnostic> + 'a;

/// Returns the code of a file that `topology.functions` names.
type FunctionFiles<'a> = dyn Fn(&str) -> Option<Box<dyn JsonFunctions>> + 'a;

#[derive(Clone, Default)]
struct Document {
    /// False if the scenario was built in Rust. All other fields are then empty.
    is_written: bool,
    /// The state that the host has prepared for one run.
    host_state: Option<Arc<dyn Any + Send + Sync + RefUnwindSafe>>,
    file: Arc<ParsedFile>,
    /// Overrides of the seed's alternatives.
    drawn: Vec<Override>,
    /// Overrides as `key=value`. The seed's come before the user's.
    settings: Vec<String>,
    /// Tree of the text with all overrides applied, on top of the keys that its script implies.
    tree: TreeNode,
    script: Option<Arc<ScenarioScript>>,
}

impl Document {
    /// Builds the tree from its layers: the base, the implied keys, the text, the `drawn`
    /// alternatives and the user's overrides. Reuses the parsed script of `earlier` if it is the
    /// same.
    fn read(
        file: Arc<ParsedFile>,
        drawn: &[&Alternative],
        earlier: &SourceText,
    ) -> Result<SourceText, Diagnostic> {
        let locate = |error| file.diagnostic(error);
        let mut tree = file.merged_tree(drawn).map_err(locate)?;
        if tree.get("generate").is_some() {
            // The other keys are checked with the job that they override.
            let mut written = std::mem::replace(&mut tree, parse_shipped(BEFORE_GENERATION));
            let retained = ["name", "summary", "generate"].map(|key| take_entry(&mut written, key));
            merge(&mut tree, &TreeNode::table(retained.into_iter().flatten().collect()), "")
                .map_err(locate)?;
        }
        if file.tree.get("project").is_none() {
            // These overrides have already selected the job's files. They are kept only for printed
            // commands.
            take_entry(&mut tree, "project");
        }
        if let Some(entry) = take_entry(&mut tree, "base") {
            ScenarioBase::read(&entry.value).map_err(locate)?;
            let written = std::mem::replace(&mut tree, parse_shipped(include_str!("swarm.toml")));
            merge(&mut tree, &written, "").map_err(locate)?;
        }
        let samples =
            take_entry(&mut tree, KEYS_OF_SAMPLES).map(|entry| entry.value).unwrap_or_default();
        if let Some(mut implied) = take_entry(&mut tree, KEYS_OF_JAR) {
            add_samples(&mut implied.value, &samples).map_err(locate)?;
            tree = over_keys_of_jar(tree, implied.value).map_err(locate)?;
        }
        if let Some((_, name, _)) = named_script(&tree)
            && runs_on_flink(&tree)
        {
            let mut keys = TreeNode::default();
            keys.set("topology.jar.file", name);
            merge(&mut tree, &keys, "").map_err(locate)?;
        }
        let script = if script_keys(&earlier.0.tree) == script_keys(&tree) {
            earlier.0.script.clone()
        } else {
            file.script(&tree, &|_| None)?.map(Arc::new)
        };
        if let Some(script) = &script {
            tree = with_implied_keys(tree, script, &samples).map_err(locate)?;
        }
        let drawn = Vec::from_iter(drawn.iter().flat_map(|chosen| chosen.settings.clone()));
        let settings = drawn.iter().chain(&file.settings).map(Override::to_string).collect();
        let document = Document {
            file,
            drawn,
            settings,
            tree,
            script,
            is_written: true,
            ..Document::default()
        };
        Ok(SourceText(Arc::new(document)))
    }

    /// Locates an error in an implied key at the Flink option from which the key was derived.
    fn error_at_option(&self, path: &str, message: &str) -> Option<Diagnostic> {
        let script = self.script.as_ref()?;
        let key = &script.options.source_of(path)?.key;
        if let Some(set) = script.script().settings().sets.iter().find(|set| set.key == *key) {
            let message = format!("`{key}` cannot be '{}': {message}", set.value);
            return Some(script.locate(SettingsError::new(set.location.clone(), message, "")));
        }
        let of_cluster = self.tree.find("topology.flink-options")?;
        let (entry, message) = match of_cluster.get(key) {
            Some(written) => (written, message.to_string()),
            None => (of_cluster.get(DEFAULTS)?, format!("the default of `{key}`: {message}")),
        };
        Some(self.file.diagnostic(entry.value.error(message, "")))
    }
}

/// Returns the script that a scenario names: its name, and its text if the scenario holds it.
fn named_script(tree: &TreeNode) -> Option<(&TreeNode, &str, Option<&str>)> {
    let node = tree.find("topology.script")?;
    let name = node.as_text()?;
    let text = tree.get("scripts").and_then(|scripts| scripts.value.get(name)?.value.as_text());
    Some((node, name, text))
}

fn runs_on_flink(tree: &TreeNode) -> bool {
    tree.find("topology.engine").and_then(TreeNode::as_text) == Some("flink")
}

fn stub_text(tree: &TreeNode) -> Option<&str> {
    tree.find(STUB_KEY).filter(|_| runs_on_flink(tree))?.as_text()
}

/// Everything that a parsed script depends on: its name, text, stub, engine and Flink release; its
/// options; and the selected job.
type ScriptKeys<'a> = ([Option<&'a str>; 5], Vec<(String, String)>, Option<usize>);

fn script_keys(tree: &TreeNode) -> ScriptKeys<'_> {
    let options = tree.find("topology.flink-options").into_iter().flat_map(TreeNode::entries);
    let options =
        options.filter_map(|option| Some((option.key.clone(), option.value.as_text()?.into())));
    let release = tree.find("topology.flink-version");
    let (name, text) = named_script(tree).map(|(_, name, text)| (name, text)).unzip();
    let release = release.map(|value| value.as_text().unwrap_or_default());
    let engine = tree.find("topology.engine").and_then(TreeNode::as_text);
    ([name, text.flatten(), stub_text(tree), engine, release], options.collect(), job_of(tree))
}

/// Returns the number of the job that the scenario selects, if it does not run all.
fn job_of(tree: &TreeNode) -> Option<usize> {
    let number = u16::read(tree.find("topology.job")?).ok()?;
    (number > 0 && !runs_on_flink(tree)).then_some(number.into())
}

/// Removes the samples, the expected rows and the rules of the jobs that are not selected.
fn keep_keys_of_job(written: &mut TreeNode, script: &ScenarioScript) {
    let inserts = &script.script().job.inserts;
    for section in ["topics", "expected-rows"] {
        let belongs_to_job = |entry: &TreeEntry| match section {
            "topics" => script.topic_of(&entry.key).is_some(),
            _ => inserts.iter().any(|insert| insert.sink == entry.key),
        };
        if written.get(section).is_some()
            && let SettingsTree::Table(entries) = &mut written.child(section).tree
        {
            entries.retain(belongs_to_job);
        }
    }
    // A rule about a table that the script lacks stays, so that its error is reported.
    let is_of_other_job = |rule: &TreeNode| {
        let rule = SqlRule::new(rule.as_text().unwrap_or_default());
        let mut words = rule.query.split_whitespace();
        let table = words.find(|word| word.eq_ignore_ascii_case("FROM")).and(words.next());
        inserts.iter().all(|insert| !rule.mentions(&insert.sink))
            && table.is_some_and(|table| has_word(script.text(), table.trim_matches(['`', ')'])))
    };
    if written.get("always").is_some()
        && let SettingsTree::List(rules) = &mut written.child("always").tree
    {
        rules.retain(|rule| !is_of_other_job(rule));
    }
}

fn take_entry(table: &mut TreeNode, key: &str) -> Option<TreeEntry> {
    let SettingsTree::Table(entries) = &mut table.tree else { return None };
    Some(entries.remove(entries.iter().position(|entry| entry.key == key)?))
}

fn has_file(topic: &TreeNode) -> bool {
    ["csv", "jsonl"].iter().any(|kind| topic.get(kind).is_some())
}

/// Applies the keys of a scenario to those that its script implies. The topic of the first table
/// becomes `input`.
fn with_implied_keys(
    mut written: TreeNode,
    script: &ScenarioScript,
    samples: &TreeNode,
) -> Result<TreeNode, SettingsError> {
    let recovery = written.get("recovery").and_then(|entry| entry.value.as_text());
    let has_barriers = recovery.is_none_or(|name| name == "checkpoints");
    let mut tree = script.implied_keys(has_barriers);
    let under_topic = |entry: &TreeEntry| {
        Some(TreeEntry { key: script.topic_of(&entry.key)?.name.clone(), ..entry.clone() })
    };
    let samples = TreeNode::table(samples.entries().iter().filter_map(under_topic).collect());
    add_samples(&mut tree, &samples)?;
    if script.script().options.job.is_some() {
        keep_keys_of_job(&mut written, script);
    }
    let mut topics =
        take_entry(&mut tree, "topics").map_or(TreeNode::default(), |entry| entry.value);
    let given = take_entry(&mut written, "topics");
    let mut tables_with_file = BTreeMap::new();
    let sets_rate =
        |topic: &TreeNode| ["rate", "burst", "pace"].iter().any(|key| topic.get(key).is_some());
    let mut with_rate = Vec::new();
    for entry in given.iter().flat_map(|topics| topics.value.entries()) {
        let Some(table) = script.topic_of(&entry.key) else {
            let message = format!("`{}` reads no table `{}`", script.file, entry.key);
            let tables = script.script().sources().into_iter().map(|table| table.name.as_str());
            let help = suggest(&entry.key, tables, "tables");
            return Err(SettingsError::new(entry.key_span.clone(), message, help));
        };
        if has_file(&entry.value)
            && let Some(other) = tables_with_file.insert(&table.name, &entry.key)
        {
            let message = format!("`{other}` and `{}` read the same records", entry.key);
            let help = "set a file for only one of them";
            return Err(SettingsError::new(entry.key_span.clone(), message, help));
        }
        let entry = TreeEntry { key: table.name.clone(), ..entry.clone() };
        if sets_rate(&entry.value) {
            with_rate.push(&table.name);
        }
        merge(&mut topics, &TreeNode::table(vec![entry]), "topics.")?;
    }
    let first = script.topics().first().and_then(|table| take_entry(&mut topics, &table.name));
    let input = first.map(|entry| TreeEntry { key: "input".to_string(), ..entry });
    let others = (!topics.entries().is_empty()).then(|| TreeEntry::new("topics", topics));
    merge(&mut tree, &TreeNode::table(input.into_iter().chain(others).collect()), "")?;
    merge(&mut tree, &written, "")?;
    // A sample file is replayed at its recorded pace, unless the user has set a rate.
    for (index, table) in script.topics().into_iter().enumerate() {
        let topic =
            if index == 0 { tree.child("input") } else { tree.child("topics").child(&table.name) };
        let has_rate = with_rate.contains(&&table.name)
            || index == 0 && written.find("input").is_some_and(sets_rate);
        if has_file(topic) && !has_rate {
            topic.set("pace", "recorded");
        }
    }
    Ok(tree)
}

/// Applies the keys of samples to the topics that a job implies.
fn add_samples(implied: &mut TreeNode, samples: &TreeNode) -> Result<(), SettingsError> {
    for sample in samples.entries() {
        if implied.find("topics").is_some_and(|topics| topics.get(&sample.key).is_some()) {
            merge(implied.child("topics").child(&sample.key), &sample.value, "")?;
        }
    }
    Ok(())
}

/// Returns the one of a jar's topics that becomes the scenario's `input`.
pub fn first_topic<'a>(keys: impl Iterator<Item = &'a String>) -> Option<&'a String> {
    keys.min_by_key(|key| (*key != "input", *key))
}

/// Applies the keys of a scenario to those that its jar implies. One topic becomes `input`.
fn over_keys_of_jar(mut written: TreeNode, mut tree: TreeNode) -> Result<TreeNode, SettingsError> {
    let names = tree.find("topics").into_iter().flat_map(TreeNode::entries);
    let first = first_topic(names.map(|entry| &entry.key)).cloned();
    let topics = take_entry(&mut written, "topics");
    merge(&mut tree, &TreeNode::table(Vec::from_iter(topics)), "")?;
    if let Some(input) = first.and_then(|name| take_entry(tree.child("topics"), &name)) {
        tree.set("input", input.value);
    }
    merge(&mut tree, &written, "")?;
    Ok(tree)
}

/// A text and the user's overrides, each parsed once.
#[derive(Clone, Default)]
struct ParsedFile {
    source: String,
    text: String,
    tree: TreeNode,
    settings: Vec<Override>,
    /// Overrides as lines appended to the text, each preceded by a newline.
    override_lines: String,
    overrides: Vec<TreeNode>,
    /// The real values of the placeholders that replace secrets in the text.
    secrets: Secrets,
}

impl fmt::Debug for SourceText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SourceText").field(&self.source()).finish()
    }
}
impl PartialEq for SourceText {
    fn eq(&self, _: &SourceText) -> bool {
        true
    }
}

impl SourceText {
    /// Parses a text and applies overrides to it. If `earlier` has the same script, its parsed form
    /// is reused.
    ///
    /// # Errors
    /// If the text, an override or the script cannot be parsed.
    pub fn read(
        text: &str,
        source: &str,
        settings: &[impl Into<Override> + Clone],
        earlier: &SourceText,
    ) -> Result<SourceText, Diagnostic> {
        let file = ParsedFile::read(text, source, &earlier.0.file.text)?;
        file.with(settings.iter().cloned().map(Into::into).collect())?.document(earlier)
    }

    /// Applies overrides to a tree built in code. A text is generated from the tree, for saving in
    /// cases.
    pub(crate) fn from_tree(
        mut tree: TreeNode,
        source: &str,
        settings: &[Override],
    ) -> Result<SourceText, Diagnostic> {
        tree.sort_keys();
        tree.locate(&(0..0));
        let mut secrets = Secrets::default();
        hide_in_tree(&[], &mut tree, &mut secrets);
        let text = to_toml(&tree, "");
        let file = ParsedFile { source: source.into(), text, tree, secrets, ..Default::default() };
        file.with(settings.to_vec())?.document(&SourceText::default())
    }

    /// Returns a copy with more overrides. The seed's alternatives become overrides, too.
    pub(crate) fn with_overrides(&self, more: Vec<Override>) -> Result<SourceText, Diagnostic> {
        let Document { file, drawn, is_written: true, .. } = &*self.0 else {
            let message = "a scenario built in Rust has no keys to set: change its fields";
            return Err(Diagnostic::new("", message));
        };
        let settings = drawn.iter().chain(&file.settings).cloned().chain(more).collect();
        file.with(settings)?.document(&SourceText::default())
    }

    /// Returns the real values of the placeholders that replace secrets in the text and the
    /// overrides.
    pub fn secrets(&self) -> Secrets {
        let file = &self.0.file;
        let mut secrets = file.secrets.clone();
        file.settings.iter().for_each(|setting| secrets.add(&setting.secrets));
        secrets
    }

    /// Adds the real values of secrets that were replaced before the scenario was read.
    pub fn add_secrets(&mut self, secrets: &Secrets) {
        Arc::make_mut(&mut Arc::make_mut(&mut self.0).file).secrets.add(secrets);
    }

    /// Like [`SourceText::read`], but also loads the script file if the text does not embed it
    /// under `scripts`. The script is appended to the text without its secrets, so that cases do
    /// not need the file.
    pub(crate) fn read_with_script(
        text: &str,
        source: &str,
        settings: &[Override],
        read: &FileReader<'_>,
    ) -> Result<SourceText, Diagnostic> {
        let mut file = ParsedFile::read(text, source, "")?.with(settings.to_vec())?;
        let tree = file.merged_tree(&[]).map_err(|error| file.diagnostic(error))?;
        if let (Some((_, name, None)), None) = (named_script(&tree), file.tree.get("scripts")) {
            let mut scripts = TreeNode::default();
            add_script(&mut scripts, name, &read(name)?);
            file = file.append(scripts)?;
        }
        file.document(&SourceText::default())
    }

    /// Appends the keys that a jar implies to the text.
    ///
    /// # Errors
    /// If the keys cannot be merged with the text.
    pub fn with_keys_of_jar(&self, keys: TreeNode) -> Result<SourceText, Diagnostic> {
        self.with_table(KEYS_OF_JAR, keys)
    }

    /// Appends the keys that sample files imply. Returns `None` if there are none, or if the text
    /// already has them.
    pub(crate) fn with_keys_of_samples(
        &self,
        keys: TreeNode,
    ) -> Result<Option<SourceText>, Diagnostic> {
        let is_new = !keys.entries().is_empty() && !self.as_written().has_key(KEYS_OF_SAMPLES);
        is_new.then(|| self.with_table(KEYS_OF_SAMPLES, keys)).transpose()
    }

    pub(crate) fn topics_of_jar(&self) -> Vec<String> {
        let topics = self.0.file.tree.find(KEYS_OF_JAR).and_then(|keys| keys.find("topics"));
        topics.into_iter().flat_map(TreeNode::entries).map(|topic| topic.key.clone()).collect()
    }

    fn with_table(&self, name: &str, keys: TreeNode) -> Result<SourceText, Diagnostic> {
        let implied = TreeNode::table(vec![TreeEntry::new(name, keys)]);
        ParsedFile::clone(&self.0.file).append(implied)?.document(self)
    }

    /// Whether the text already contains the keys that its jar implies.
    pub fn has_keys_of_jar(&self) -> bool {
        self.0.file.tree.get(KEYS_OF_JAR).is_some()
    }

    /// Whether a text is a scenario with `topology.script`.
    pub fn names_script(text: &str) -> bool {
        SourceText::script_name(text).is_some()
    }

    /// Returns the `topology.script` of a scenario.
    pub fn script_name(text: &str) -> Option<String> {
        named_script(&parse(text, 0).ok()?).map(|(_, name, _)| name.into())
    }

    /// Returns the text of the script, if it runs on Flink.
    pub fn hosted_script(&self) -> Option<&str> {
        named_script(self.document().filter(|tree| runs_on_flink(tree))?)?.2
    }

    /// Returns the options with which the script starts.
    pub fn flink_options(&self) -> Vec<(String, String)> {
        script_keys(&self.0.tree).1
    }

    /// Whether a text is a scenario with a jar.
    pub fn names_jar(text: &str) -> bool {
        parse(text, 0).is_ok_and(|tree| tree.find("topology.jar.file").is_some())
    }

    /// Returns the parsed `topology.script`, if there is one.
    pub fn script(&self) -> Option<&ScenarioScript> {
        self.0.script.as_deref()
    }

    /// Whether both have the same script with the same options, or none.
    pub(crate) fn has_script_of(&self, other: &SourceText) -> bool {
        script_keys(&self.0.tree) == script_keys(&other.0.tree)
    }

    /// Returns a copy for one run that holds the state of its host. The functions of its script
    /// call the code that `open` returns.
    ///
    /// # Errors
    /// If the scenario was built in Rust.
    pub fn with_host_state(
        &self,
        state: Arc<dyn Any + Send + Sync + RefUnwindSafe>,
        open: &FunctionFiles<'_>,
    ) -> Result<SourceText, Diagnostic> {
        let document = &*self.0;
        if !document.is_written {
            let message = "a scenario built in Rust has no folder for its application code";
            return Err(Diagnostic::new("", message).help("parse it from TOML"));
        }
        let script = document.file.script(&document.tree, open)?.map(Arc::new);
        Ok(SourceText(Arc::new(Document { script, host_state: Some(state), ..document.clone() })))
    }

    /// Returns the state set by [`Self::with_host_state`], if it is a `T`.
    pub fn host_state<T: Any>(&self) -> Option<&T> {
        (self.0.host_state.as_deref()? as &dyn Any).downcast_ref()
    }

    /// Returns a copy with a seed's alternatives applied. The user's overrides take precedence.
    ///
    /// # Errors
    /// If the alternatives do not fit the text.
    pub fn with_drawn(&self, drawn: &[&Alternative]) -> Result<SourceText, Diagnostic> {
        Document::read(Arc::clone(&self.0.file), drawn, self)
    }

    /// Returns an override for every key that the text or an override sets, except for the
    /// top-level `key`.
    pub fn settings_except(&self, key: &str) -> Vec<Override> {
        let mut tree = self.as_written().0.tree.clone();
        take_entry(&mut tree, key);
        Override::for_each_value(&[], &tree)
    }

    /// Returns only what the user wrote: the text and its overrides, without any implied keys.
    pub fn as_written(&self) -> SourceText {
        let Ok(tree) = self.0.file.merged_tree(&[]) else { return SourceText::default() };
        let file = Arc::clone(&self.0.file);
        SourceText(Arc::new(Document {
            file,
            tree,
            is_written: self.0.is_written,
            ..Document::default()
        }))
    }

    /// Returns the name of the source, or an empty string if the scenario was built in Rust.
    pub fn source(&self) -> &str {
        &self.0.file.source
    }
    /// Returns the text and the overrides, or `None` if the scenario was built in Rust.
    /// [`Scenario::parse_with`](super::Scenario::parse_with) reproduces the scenario from them.
    pub fn text_and_settings(&self) -> Option<(&str, &[String])> {
        self.0.is_written.then_some((&self.0.file.text, &self.0.settings))
    }
    /// Like [`Self::text_and_settings`], but reduced for saving in a case. The script keeps only
    /// the statements that have an effect, and `project.vars` only the values that occur in them.
    pub fn for_case(&self) -> Option<(String, Vec<String>)> {
        let (text, settings) = self.text_and_settings()?;
        let Some((name, kept)) = self.shareable_script() else {
            return Some((text.into(), settings.into()));
        };
        let is_unused = |setting: &&String| {
            let setting = Override::from(setting.as_str());
            setting.starts_with("project.vars.") && !kept.contains(&setting.text_value())
        };
        let settings = settings.iter().filter(|setting| !is_unused(setting)).cloned().collect();
        let mut tree = self.0.file.tree.clone();
        let embedded = tree.find("scripts").and_then(|scripts| scripts.get(name));
        if embedded.is_none_or(|script| script.value.as_text() == Some(&kept)) {
            return Some((text.into(), settings));
        }
        *tree.child("scripts").child(name) = kept.into();
        Some((to_toml(&tree, ""), settings))
    }

    /// Returns the name of the script, and the only form of its text that may be written to a file:
    /// without comments, and without the values of options that nothing reads.
    pub fn shareable_script(&self) -> Option<(&str, String)> {
        let parsed = self.script()?;
        let (_, name, whole) = named_script(&self.0.tree)?;
        Some((name, effective_text(whole?, parsed.script(), parsed.is_hosted)))
    }

    /// Like [`Self::document`], but with the [shareable script](Self::shareable_script).
    pub fn shareable_document(&self) -> Option<TreeNode> {
        let mut tree = self.document()?.clone();
        if let Some((name, script)) = self.shareable_script() {
            *tree.child("scripts").child(name) = script.into();
        }
        Some(tree)
    }

    /// Returns the tree with all overrides applied, or `None` if the scenario was built in Rust.
    pub fn document(&self) -> Option<&TreeNode> {
        self.0.is_written.then_some(&self.0.tree)
    }
    /// Returns the text with all overrides applied, without its comments.
    pub fn merged_text(&self) -> String {
        to_toml(&self.shareable_document().unwrap_or_default(), "")
    }

    /// Whether the cluster has Flink's defaults, as under `--flink-config`.
    pub fn has_flink_profile(&self) -> bool {
        self.document().and_then(|tree| tree.find("cluster.profile")?.as_text()) == Some("flink")
    }

    /// Whether the text or an override sets the key at `path`, such as `flow.batch`.
    pub fn has_key(&self, path: &str) -> bool {
        self.0.tree.find(path).is_some()
    }

    /// Creates a diagnostic for the value at `path` (such as `fault.2.at`), or for its nearest
    /// existing ancestor.
    pub fn error_at_value(&self, path: &str, message: impl Into<String>) -> Diagnostic {
        self.error_at(path, |found| found.value, message.into())
    }
    /// Like [`Self::error_at_value`], but marks the key instead of its value.
    pub fn error_at_key(&self, path: &str, message: impl Into<String>) -> Diagnostic {
        self.error_at(path, |found| found.key, message.into())
    }
    /// Converts a validation error to a diagnostic at its key path.
    pub fn locate_invalid(&self, wrong: InvalidValue) -> Diagnostic {
        self.error_at_value(&wrong.path, wrong.message).help(wrong.help)
    }
    /// Converts an error with a byte range to a diagnostic with line and column.
    pub fn locate_error(&self, error: SettingsError) -> Diagnostic {
        let span = if self.0.is_written { error.span } else { 0..0 };
        self.0.file.diagnostic(SettingsError { span, ..error })
    }
    /// Locates an error inside `text`, the string value at `path`, such as an SQL query.
    pub(crate) fn locate_in_string(
        &self,
        path: &str,
        text: &str,
        error: SettingsError,
    ) -> Diagnostic {
        let Document { file, tree, .. } = &*self.0;
        let origin = find(tree, path).and_then(|found| {
            Some(found.value.start + file.text.get(found.value.clone())?.find(text)?)
        });
        let place = error.span.clone();
        match origin {
            Some(start) => file.diagnostic(SettingsError {
                span: start + place.start..start + place.end,
                ..error
            }),
            // The string contains escapes, or does not come from the file.
            None => Diagnostic::new(path, error.message)
                .help(error.help)
                .at(SourceLocation::from_range(text, place)),
        }
    }

    fn error_at(
        &self,
        path: &str,
        select_range: impl Fn(EntryRanges<'_>) -> &Range<usize>,
        message: String,
    ) -> Diagnostic {
        let document = &self.0;
        if !document.is_written {
            return Diagnostic::new("", format!("{path}: {message}"));
        }
        let range = find(&document.tree, path).map_or(0..0, |found| select_range(found).clone());
        let is_implied = range.end == 0;
        if is_implied && let Some(problem) = document.error_at_option(path, &message) {
            return problem;
        }
        document.file.diagnostic(SettingsError::new(range, message, ""))
    }
}

impl ParsedFile {
    /// Parses a text and redacts its secrets. Lines that also occur in the `earlier` version are
    /// already redacted.
    fn read(text: &str, source: &str, earlier: &str) -> Result<ParsedFile, Diagnostic> {
        if text.trim_start().starts_with('{') {
            let problem = Diagnostic::new(source, "this is JSON, not a scenario");
            return Err(problem.help("use `replay` for a case, `run --fault-plan` for a plan"));
        }
        let mut file =
            ParsedFile { source: source.into(), text: text.into(), ..Default::default() };
        file.tree = parse(text, 0).map_err(|error| file.syntax_error(error))?;
        let known = BTreeSet::from_iter(earlier.split_inclusive('\n'));
        let added = text.split_inclusive('\n').filter(|line| !known.contains(line));
        if may_have_secret(&String::from_iter(added))
            && let Some(hidden) = hide_in_toml(text, &file.tree, &mut file.secrets)
        {
            file.text = hidden;
            file.tree = parse(&file.text, 0).map_err(|error| file.syntax_error(error))?;
        }
        migrate_scenario(&mut file.tree).map_err(|error| file.diagnostic(error))?;
        Ok(file)
    }

    fn syntax_error(&self, error: SettingsError) -> Diagnostic {
        hide_in_snippet(self.diagnostic(error))
    }

    /// Returns a copy with these overrides in place of its own.
    fn with(&self, settings: Vec<Override>) -> Result<ParsedFile, Diagnostic> {
        let (source, text, tree) = (self.source.clone(), self.text.clone(), self.tree.clone());
        let secrets = self.secrets.clone();
        let mut file = ParsedFile { source, text, tree, settings, secrets, ..Default::default() };
        for setting in &file.settings {
            let (line, start) = (setting.line()?, file.text.len() + file.override_lines.len() + 1);
            file.override_lines += &format!("\n{line}");
            let mut tree = parse(&line, start).map_err(|error| file.syntax_error(error))?;
            tree.span = start..start + line.len();
            file.overrides.push(tree);
        }
        Ok(file)
    }

    /// Appends tables to the text.
    fn append(mut self, tables: TreeNode) -> Result<ParsedFile, Diagnostic> {
        self.text += &to_toml(&tables, "");
        self.tree = tables.concat(self.tree);
        self.tree.sort_keys();
        // Overrides are located after the end of the text, which has moved.
        self.with(self.settings.clone())
    }

    fn document(self, earlier: &SourceText) -> Result<SourceText, Diagnostic> {
        Document::read(Arc::new(self), &[], earlier)
    }

    /// Returns the text's tree with the drawn alternatives and then the user's overrides applied.
    fn merged_tree(&self, drawn: &[&Alternative]) -> Result<TreeNode, SettingsError> {
        let mut tree = self.tree.clone();
        // Expand one-line faults first, so that an override such as `fault.1.at` finds its key.
        expand_lines(&mut tree)?;
        for over in drawn.iter().map(|chosen| &chosen.overrides).chain(&self.overrides) {
            merge(&mut tree, over, "")?;
            expand_lines(&mut tree)?;
        }
        Ok(tree)
    }

    /// Parses and plans the script that `tree` names. If only Flink can plan it, parses its stub,
    /// or returns `None` while there is no stub yet.
    fn script(
        &self,
        tree: &TreeNode,
        open: &FunctionFiles<'_>,
    ) -> Result<Option<ScenarioScript>, Diagnostic> {
        let Some((node, name, text)) = named_script(tree) else { return Ok(None) };
        let Some(text) = text else {
            let help = "load the scenario from its file, or write the text under `[scripts]`";
            return Err(self.diagnostic(node.error(format!("`{name}` is not loaded"), help)));
        };
        let release = tree.find("topology.flink-version");
        let version = release.map(|value| {
            let name = value.as_text().ok_or("write the release in quotes: \"2.3\"".to_string());
            name.and_then(flink_version).map_err(|why| self.diagnostic(value.error(why, "")))
        });
        let function = |TreeEntry { key, value, .. }: &TreeEntry| {
            let spec = FunctionSpec::read(value)?;
            let result = parse_type(&spec.returns)
                .map_err(|error| value.error(error.message, error.help))?;
            let code = open(&spec.file).map(|file| Arc::new(JsonCode(file)) as _);
            Ok(UserFunction { name: key.clone(), result, code })
        };
        let functions = tree.find("topology.functions").into_iter().flat_map(TreeNode::entries);
        let functions = functions.map(function).collect::<Result<_, _>>();
        let functions = functions.map_err(|error| self.diagnostic(error))?;
        let mut cluster = FlinkOptions::new(version.transpose()?.unwrap_or_default());
        if let Some([2, ..3]) = release.and_then(TreeNode::as_text).and_then(release_number) {
            // Releases before Flink 2.3 do not require `ON CONFLICT`.
            cluster.set("table.exec.sink.require-on-conflict", "false").expect("it is a flag");
        }
        for TreeEntry { key, value, .. } in
            tree.find("topology.flink-options").iter().flat_map(|all| all.entries())
        {
            let Some(text) = value.as_text() else { continue };
            let refuse =
                |help| self.diagnostic(value.error(format!("`{key}` cannot be '{text}'"), help));
            cluster.set(key, text).map_err(refuse)?;
        }
        let options = ScriptOptions { functions, job: job_of(tree), ..cluster.for_script() };
        let mut parsed = ScenarioScript::parse_with(name, text, &cluster, options);
        if parsed.is_err() && runs_on_flink(tree) {
            // Leave it to Flink to reject what its release does not support.
            cluster = cluster.with_version(FlinkVersion::Any);
            parsed = ScenarioScript::parse(name, text, &cluster, Vec::new());
        }
        let mut script = match parsed {
            Err(problem) if runs_on_flink(tree) => {
                // The stub is added when Flink has planned the script.
                let Some(tables) = stub_text(tree) else { return Ok(None) };
                let tables = &format!("{tables}{}", project_marks(text));
                let Ok(mut script) = ScenarioScript::parse(name, tables, &cluster, Vec::new())
                else {
                    return Err(problem);
                };
                script.unplanned = Some(problem);
                script
            }
            parsed => parsed?,
        };
        script.is_hosted = runs_on_flink(tree);
        if script.script().outputs().is_empty() {
            let problem = Diagnostic::new(name, "the script has nothing to run");
            return Err(problem.help("add INSERT INTO ... SELECT ..., or a query"));
        }
        if let Some((job, key)) = job_of(tree).zip(tree.find("topology.job"))
            && script.script().job.inserts.iter().all(|insert| insert.job != job)
        {
            let help = "each INSERT or statement set is a job; they are numbered from 1";
            return Err(self.diagnostic(key.error(format!("the script has no job {job}"), help)));
        }
        Ok(Some(script))
    }

    /// Converts an error in the text or in an override to a located diagnostic.
    fn diagnostic(&self, error: SettingsError) -> Diagnostic {
        let SettingsError { span: range, message, help, suggested_key: meant } = error;
        let help = match help.is_empty() && !meant.is_empty() {
            true => format!("did you mean `{meant}`?"),
            false => help,
        };
        let problem = |source: &str| Diagnostic::new(source, message).help(help);
        if range.end == 0 || range == (0..self.text.len()) {
            // The error concerns the whole document: a top-level key is missing.
            return problem(&self.source);
        }
        if range.start <= self.text.len() {
            return problem(&self.source).at(SourceLocation::from_range(&self.text, range));
        }
        // The range is in an override. Name its fault line or its origin, or else `--set`.
        let number = self.overrides.iter().position(|tree| tree.span.contains(&range.start));
        if let Some(faults) = number.and_then(|index| self.overrides[index].find("fault"))
            && let SettingsTree::List(faults) = &faults.tree
            && let Some(line) =
                faults.iter().find(|fault| fault.span == range).and_then(TreeNode::as_text)
        {
            return problem(&format!("fault `{line}`"));
        }
        if let Some(origin) = number.and_then(|index| self.settings[index].origin.as_ref()) {
            return problem(origin);
        }
        let place =
            SourceLocation::from_range(&format!("{}{}", self.text, self.override_lines), range);
        let text_lines = self.text.matches('\n').count() + 1;
        problem("--set").at(SourceLocation { line: place.line - text_lines, ..place })
    }
}

/// Adds a script under `scripts`, without its secrets.
pub(super) fn add_script(scenario: &mut TreeNode, file: &str, script: &str) {
    *scenario.child("scripts").child(file) = redact_secrets(script).into();
}

/// Writes a table as TOML. `path` is empty, or ends with a dot.
pub fn to_toml(table: &TreeNode, path: &str) -> String {
    let is_section = |entry: &&TreeEntry| {
        !entry.value.entries().is_empty() && (path.is_empty() || entry.value.to_string().len() > 60)
    };
    // Write a multi-line string as a block if it needs no escapes.
    let is_block = |text: &&str| {
        let is_plain = |letter: char| !letter.is_control() || "\n\t".contains(letter);
        text.contains('\n')
            && text.chars().all(is_plain)
            && !text.contains("''")
            && !text.ends_with('\'')
    };
    let (sections, keys): (Vec<_>, Vec<_>) = table.entries().iter().partition(is_section);
    let mut text = match path.strip_suffix('.').filter(|_| !keys.is_empty()) {
        Some(path) => format!("\n[{path}]\n"),
        None => String::new(),
    };
    for TreeEntry { key, value, .. } in keys {
        text += &match value.as_text().filter(is_block) {
            Some(block) => format!("{} = '''\n{block}'''\n", TreeKey(key)),
            None => format!("{} = {value}\n", TreeKey(key)),
        };
    }
    for TreeEntry { key, value, .. } in sections {
        text += &to_toml(value, &format!("{path}{}.", TreeKey(key)));
    }
    text
}

/// Parses compiled-in TOML. Locations are cleared, because the keys are merged into other texts.
pub fn parse_shipped(text: &str) -> TreeNode {
    let mut document = parse(text, 0).expect("a test reads it");
    document.locate(&(0..0));
    document
}

/// Parses TOML. `start` is the byte offset of `text`, which is added to all locations.
pub(super) fn parse(text: &str, start: usize) -> Result<TreeNode, SettingsError> {
    let table = DeTable::parse(text).map_err(|error| {
        let range = error.span().unwrap_or(0..0);
        SettingsError::new(start + range.start..start + range.end, error.message(), "")
    })?;
    let (range, table) = (table.span(), table.into_inner());
    let place = start + range.start..start + range.end;
    Ok(TreeNode { span: place, tree: convert_table(table, start) })
}

fn convert_table(table: DeTable<'_>, start: usize) -> SettingsTree {
    let entry = |(key, value): (Spanned<_>, _)| {
        let key_span = start + key.span().start..start + key.span().end;
        TreeEntry {
            key: String::from(key.into_inner()),
            key_span,
            value: convert_value(value, start),
        }
    };
    SettingsTree::Table(table.into_iter().map(entry).collect())
}

fn convert_value(value: Spanned<DeValue<'_>>, start: usize) -> TreeNode {
    let place = start + value.span().start..start + value.span().end;
    let tree = match value.into_inner() {
        DeValue::String(text) => SettingsTree::Text(text.into()),
        DeValue::Integer(number) => {
            let digits = number.as_str();
            match i128::from_str_radix(digits, number.radix()) {
                Ok(number) => SettingsTree::Whole(number),
                Err(_) => SettingsTree::Text(digits.to_string()),
            }
        }
        DeValue::Float(number) => match number.as_str().parse() {
            Ok(number) => SettingsTree::Real(number),
            Err(_) => SettingsTree::Text(number.as_str().to_string()),
        },
        DeValue::Boolean(flag) => SettingsTree::Flag(flag),
        DeValue::Datetime(time) => SettingsTree::Text(time.to_string()),
        DeValue::Array(list) => {
            SettingsTree::List(list.into_iter().map(|value| convert_value(value, start)).collect())
        }
        DeValue::Table(table) => convert_table(table, start),
    };
    TreeNode { tree, span: place }
}

/// Groups of mutually exclusive keys. An override of one key removes the others of its group.
const EXCLUSIVE_KEYS: [&[&str]; 3] = [
    &["csv", "jsonl", "words", "generator", "topic", "rows"],
    &["at", "on"],
    RestartStrategy::NAMES,
];

/// Merges `overrides` into `base`. A numeric key selects a list element, counted from 1.
fn merge(base: &mut TreeNode, overrides: &TreeNode, path: &str) -> Result<(), SettingsError> {
    match (&mut base.tree, &overrides.tree) {
        (SettingsTree::Table(base_entries), SettingsTree::Table(entries)) => {
            for entry in entries {
                let exclusive =
                    EXCLUSIVE_KEYS.iter().find(|group| group.contains(&entry.key.as_str()));
                if let Some(group) = exclusive
                    && !base_entries.iter().any(|existing_entry| existing_entry.key == entry.key)
                {
                    base_entries.retain(|entry| !group.contains(&entry.key.as_str()));
                }
                match base_entries.iter_mut().find(|below| below.key == entry.key) {
                    Some(existing) => {
                        let path = format!("{path}{}.", entry.key);
                        if !matches!(
                            existing.value.tree,
                            SettingsTree::Table(_) | SettingsTree::List(_)
                        ) {
                            existing.key_span = entry.key_span.clone();
                        }
                        merge(&mut existing.value, &entry.value, &path)?;
                    }
                    None => base_entries.push(entry.clone()),
                }
            }
        }
        (SettingsTree::List(list), SettingsTree::Table(entries)) => {
            for entry in entries {
                let count = list.len();
                let index =
                    entry.key.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
                let Some(element) = index.and_then(|index| list.get_mut(index)) else {
                    let name = path.trim_end_matches('.');
                    let message = format!("`{name}.{}` does not exist", entry.key);
                    let help = match count {
                        0 => format!("the scenario has no `{name}`"),
                        1 => format!("there is one: `{name}.1`"),
                        _ => format!("write `{name}.1` to `{name}.{count}`"),
                    };
                    return Err(SettingsError::new(entry.key_span.clone(), message, help));
                };
                merge(element, &entry.value, &format!("{path}{}.", entry.key))?;
            }
        }
        // `--allow`, `--always` and `--fact` add to the lists of a scenario.
        (SettingsTree::List(list), SettingsTree::List(more))
            if ["allow-hazards.", "always.", "topology.facts."].contains(&path)
                && !more.is_empty() =>
        {
            list.extend(more.iter().cloned())
        }
        _ => *base = overrides.clone(),
    }
    Ok(())
}

/// Byte ranges of a key and its value. For a list element both are the same.
#[derive(Clone, Copy)]
struct EntryRanges<'a> {
    key: &'a Range<usize>,
    value: &'a Range<usize>,
}

/// Finds the entry at `path` or its nearest existing ancestor. Returns `None` if that is the root.
fn find<'a>(tree: &'a TreeNode, path: &str) -> Option<EntryRanges<'a>> {
    let (mut node, mut rest, mut found) = (tree, path, None);
    while !rest.is_empty() {
        let child = match &node.tree {
            // A key may contain dots.
            SettingsTree::Table(entries) => entries.iter().find_map(|entry| {
                let after = rest.strip_prefix(entry.key.as_str())?;
                let after = if after.is_empty() { after } else { after.strip_prefix('.')? };
                Some((&entry.key_span, &entry.value, after))
            }),
            SettingsTree::List(list) => {
                let (number, after) = rest.split_once('.').unwrap_or((rest, ""));
                let index = number.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
                index
                    .and_then(|index| list.get(index))
                    .map(|element| (&element.span, element, after))
            }
            _ => None,
        };
        let Some((key, value, after)) = child else { break };
        found = Some(EntryRanges { key, value: &value.span });
        (node, rest) = (value, after);
    }
    found
}

/// Returns the single entry in `found`, or an error. `if_none` is the message and help for no
/// entry. `if_several` is the plural noun and help for more than one.
pub(super) fn exactly_one<'n>(
    found: &[&'n TreeEntry],
    from: &TreeNode,
    if_none: [&str; 2],
    if_several: [&str; 2],
) -> Result<&'n TreeEntry, SettingsError> {
    match found {
        [entry] => Ok(entry),
        [] => Err(from.error(if_none[0], if_none[1])),
        [first, second, ..] => {
            let message = format!("`{}` and `{}` are two {}", first.key, second.key, if_several[0]);
            Err(SettingsError::new(second.key_span.clone(), message, if_several[1]))
        }
    }
}

/// Returns the schema of a table that has the keys of `Table`, and one variant of `Variants`.
pub(super) fn with_variants<Table: JsonSchema, Variants: JsonSchema>(
    generator: &mut SchemaGenerator,
) -> Schema {
    let mut schema = Table::json_schema(generator);
    let variants = Variants::json_schema(generator).remove("oneOf").expect("it is an enum");
    schema.insert("oneOf".into(), variants);
    schema
}
