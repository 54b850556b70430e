//! The versions of the files that users store, and the migrations between them.
//!
//! A reader passes its file through this module first, and knows only today's format. A file
//! without a version has version 1, and one with a newer version is refused.
//!
//! To change a format, raise its [`Format::version`], add a step to its migration here, and add
//! files of the former version to `tests/stored`.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;
use stormglass_sim::settings::{SettingsError, SettingsTree, TreeNode};

use crate::case_header::{NAME_AND_VERSION, with_key};

/// The key of the version, in JSON and in TOML.
pub const VERSION_KEY: &str = "version";
/// The start of the first line of a text file with a version.
pub const VERSION_LINE: &str = "# version ";

/// A kind of file that a later release must still read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A saved run or finding.
    Case,
    /// The faults of one run.
    FaultPlan,
    /// A scenario, or a file of its settings.
    Scenario,
    /// `stormglass.toml`.
    Project,
    /// The folder of a campaign or a sweep, whose manifest has the version of all its files.
    RunFolder,
    /// The rows or the history of a run.
    Snapshot,
    /// The known failures of campaigns.
    Baseline,
    /// The replies of a Flink cluster.
    FlinkAnswers,
}

impl Format {
    /// Returns the version that this build writes.
    pub const fn version(self) -> u32 {
        match self {
            Format::Case | Format::Baseline => 3,
            Format::Scenario | Format::Project | Format::Snapshot => 2,
            Format::FaultPlan | Format::RunFolder | Format::FlinkAnswers => 1,
        }
    }

    /// Returns the version of a file, given the text of the one that it states.
    ///
    /// # Errors
    /// If that is no version, or a newer one than this build reads.
    pub fn read_version(self, stated: Option<&str>) -> Result<u32, String> {
        let stated = stated.unwrap_or("1").trim();
        let latest = self.version();
        match stated.parse() {
            Ok(0) | Err(_) => Err(format!(
                "`{VERSION_KEY}` is {stated}, but must be a whole number from 1 to {latest}\n\
                 help: it is the version of the file's format; remove it if you are not sure"
            )),
            Ok(version) if version > latest => Err(format!(
                "this file was written by a newer Stormglass: it has version {version}, and \
                 {NAME_AND_VERSION} reads up to version {latest}\nhelp: upgrade Stormglass"
            )),
            Ok(version) => Ok(version),
        }
    }

    /// Returns the version of a JSON object. Any other text is left to its reader to refuse.
    ///
    /// # Errors
    /// As [`Format::read_version`].
    pub fn version_of_json(self, text: &str) -> Result<u32, String> {
        self.read_version(keys_of(text).get(VERSION_KEY).map(|version| version.get()))
    }

    /// Returns the version of a text file, and its lines after the one with the version.
    ///
    /// # Errors
    /// As [`Format::read_version`].
    pub fn split_version_line(self, text: &str) -> Result<(u32, &str), String> {
        let Some(rest) = text.strip_prefix(VERSION_LINE) else { return Ok((1, text)) };
        let (version, lines) = rest.split_once('\n').unwrap_or((rest, ""));
        Ok((self.read_version(Some(version))?, lines))
    }

    /// Returns the first line of a text file, with its line end.
    pub fn version_line(self) -> String {
        format!("{VERSION_LINE}{}\n", self.version())
    }
}

/// Returns the keys of a JSON object with their unparsed values; none for any other text.
pub(crate) fn keys_of(text: &str) -> BTreeMap<String, &RawValue> {
    serde_json::from_str(text).unwrap_or_default()
}

/// Returns a case in today's format. Its lines keep their numbers, for errors.
///
/// # Errors
/// As [`Format::read_version`].
pub fn migrate_case(text: &str) -> Result<String, String> {
    let version = Format::Case.version_of_json(text)?;
    let keys = keys_of(text);
    let mut case = text.to_string();
    if version < 2 && keys.contains_key("verdict") {
        // The template of a protocol had a case without `kind`.
        if !keys.contains_key("kind") {
            let kind = ["protocol", "finding"].into_iter().find(|kind| keys.contains_key(*kind));
            case = with_key(&case, "kind", &kind.unwrap_or("scenario").into());
        }
        if keys.contains_key("scenario") {
            case = with_key(&case, "defaults", &Value::from(DEFAULTS_OF_VERSION_1));
        }
    }
    if version < 3 && keys.contains_key("verdict") {
        if keys.contains_key("scenario") {
            let mut sample_keys = vec!["csv.lenient", "jsonl.lenient"];
            // In version 2, this key marks a case that version 1 has written.
            if version < 2 || keys.contains_key("matches-by-position") {
                sample_keys.extend(["csv.by-position", "jsonl.unread-headers"]);
                case = case.replace(r#""matches-by-position""#, r#""sample-keys""#);
            }
            case = with_key(&case, "sample-keys", &sample_keys.into());
        }
        case = with_key(&case, VERSION_KEY, &3.into());
    }
    Ok(case)
}

/// The defaults of the profile `catalog`, on which cases of version 1 rely without storing them.
const DEFAULTS_OF_VERSION_1: &str = include_str!("stored/defaults-1.txt");

/// Brings a scenario into today's format, and removes its version.
///
/// # Errors
/// As [`Format::read_version`].
pub fn migrate_scenario(scenario: &mut TreeNode) -> Result<(), SettingsError> {
    let stated = scenario.find(VERSION_KEY).cloned();
    let version =
        Format::Scenario.read_version(stated.as_ref().map(TreeNode::to_string).as_deref());
    let version = version.map_err(|why| stated.unwrap_or_default().error(why, ""))?;
    if let SettingsTree::Table(entries) = &mut scenario.tree {
        entries.retain(|entry| entry.key != VERSION_KEY);
    }
    if version < 2
        && scenario.find("topology.name").and_then(TreeNode::as_text) == Some("generated")
    {
        replace_former_operators(scenario);
    }
    Ok(())
}

/// Replaces four operators of the topology `generated` by the general ones that cover them.
fn replace_former_operators(node: &mut TreeNode) {
    let replacement: &[(&str, &str)] = match node.find("kind").and_then(TreeNode::as_text) {
        Some("quarters") => &[("kind", "shape"), ("shape.values", "floats")],
        Some("any-key") => &[("kind", "shape"), ("shape.keys", "any-type")],
        Some("event-sourced") => &[("kind", "ledger")],
        Some("absence") => {
            let mut negation = TreeNode::default();
            negation.set("after", "not-between");
            node.set("stages", SettingsTree::List(vec![TreeNode::default(), negation]));
            &[("kind", "pattern"), ("pattern.within", "1s")]
        }
        _ => &[],
    };
    for (key, value) in replacement {
        node.set(key, *value);
    }
    match &mut node.tree {
        SettingsTree::List(items) => items.iter_mut().for_each(replace_former_operators),
        SettingsTree::Table(entries) => {
            entries.iter_mut().for_each(|entry| replace_former_operators(&mut entry.value));
        }
        _ => {}
    }
}

/// Returns today's name of a key in a project file of this version. Since version 2, each key has
/// only the name of its option.
pub fn migrate_project_key(version: u32, key: &str) -> &str {
    match (version, key) {
        (1, "vars") => "var",
        (1, "config") => "flink-config",
        (1, "samples") => "input",
        (1, "expected") => "expect",
        (1, "facts") => "fact",
        _ => key,
    }
}

/// Returns a baseline in today's format. Version 1 knows a job only by its name.
///
/// # Errors
/// As [`Format::read_version`].
pub fn migrate_baseline(text: &str) -> Result<String, String> {
    let (version, lines) = Format::Baseline.split_version_line(text)?;
    let mut baseline = Format::Baseline.version_line();
    for line in lines.lines() {
        let entry = line.trim();
        if version < 2 && !entry.is_empty() && !entry.starts_with('#') {
            baseline += &format!("**/{entry}\n");
        } else {
            baseline += &format!("{line}\n");
        }
    }
    Ok(baseline)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use stormglass_sim::settings::TreeEntry;

    use super::*;

    #[test]
    fn the_version_is_read_before_anything_else() {
        let version = |text: &str| Format::FaultPlan.version_of_json(text);
        assert_eq!(version(r#"{"faults": []}"#), Ok(1));
        assert_eq!(version(r#"{"faults": {"version": 9}, "version": 1}"#), Ok(1));
        let newer = version(r#"{"a new key": [], "version": 2}"#).unwrap_err();
        assert!(newer.contains("written by a newer Stormglass: it has version 2"), "{newer}");
        for invalid in ["0", "-1", "1.5", "\"1\"", "null"] {
            let error = version(&format!(r#"{{"version": {invalid}}}"#)).unwrap_err();
            assert!(error.starts_with(&format!("`version` is {invalid}, but must be")), "{error}");
        }
    }

    #[test]
    fn a_text_file_has_its_version_in_its_first_line() {
        let format = Format::Snapshot;
        assert_eq!(format.split_version_line("a\n# version 7\n"), Ok((1, "a\n# version 7\n")));
        let written = format.version_line() + "a\n";
        assert_eq!(format.split_version_line(&written), Ok((format.version(), "a\n")));
        assert!(format.split_version_line("# version 99").unwrap_err().contains("newer"));
    }

    #[test]
    fn a_case_of_version_1_gets_its_kind_and_its_defaults_and_keeps_its_lines() {
        for (key, kind) in
            [("protocol", "protocol"), ("finding", "finding"), ("scenario", "scenario")]
        {
            let old =
                format!("{{\n  \"version\": 1,\n  \"verdict\": \"failed\",\n  \"{key}\": 7\n}}\n");
            let migrated = migrate_case(&old).unwrap();
            let case: Value = serde_json::from_str(&migrated).unwrap();
            assert_eq!((&case["version"], &case["kind"]), (&json!(3), &json!(kind)));
            assert_eq!(case["defaults"].is_string(), kind == "scenario");
            assert!(migrated.lines().nth(3).unwrap().contains(key), "{migrated}");
            assert_eq!(migrate_case(&migrated).unwrap(), migrated);
        }
    }

    #[test]
    fn only_a_scenario_of_version_1_has_the_former_operators() {
        let migrated = |version: u64| {
            let component = TreeNode::table(vec![TreeEntry::new("kind", "any-key")]);
            let mut scenario = TreeNode::default();
            scenario.set("version", version);
            scenario.set("topology.name", "generated");
            scenario.set("topology.settings.components", SettingsTree::List(vec![component]));
            migrate_scenario(&mut scenario).map(|()| scenario.to_string())
        };
        let first = migrated(1).unwrap();
        assert!(
            first.contains("any-type") && !first.contains("any-key") && !first.contains("version")
        );
        assert!(migrated(2).unwrap().contains("any-key"));
        assert!(migrated(3).unwrap_err().message.contains("newer"));
    }

    #[test]
    fn a_baseline_of_version_1_keeps_its_names_and_comments() {
        let old = "# Ours\nwrong: expected-rows at totals # since May\n\n  pay: no-loss\n";
        let new = "# version 3\n# Ours\n**/wrong: expected-rows at totals # since May\n\n\
                   **/pay: no-loss\n";
        assert_eq!(migrate_baseline(old).as_deref(), Ok(new));
        assert_eq!(migrate_baseline(new).as_deref(), Ok(new));
    }
}
