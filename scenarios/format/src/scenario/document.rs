//! The text of a scenario as a tree of keys that know their places, and the settings laid over it.
//!
//! The text is parsed once. What a seed draws and what a person sets are laid over copies of the
//! tree, and types are read from there. Settings are parsed as lines below the text
//! (`key.path=value`), so that one kind of place serves both.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use stormglass_engine::coordinator::restart::RestartStrategy;
use stormglass_sim::settings::{Mistake, SettingsTree, TreeEntry, TreeNode};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::problem::{Place, Problem, Wrong};

/// The text that a scenario was read from, so that mistakes can be shown at their place. Any two
/// are equal: scenarios are compared by what they say.
#[derive(Clone, Default)]
pub struct SourceText(Option<Arc<Written>>);

struct Written {
    file: Arc<File>,
    /// As `key=value`; those that a seed drew come first.
    settings: Vec<String>,
    /// The text's tree with all settings laid over it.
    tree: TreeNode,
}

/// A text with the settings that a person laid over it, each parsed once.
struct File {
    source: String,
    text: String,
    tree: TreeNode,
    settings: Vec<String>,
    /// The settings as lines below the text, each after a line break.
    lines: String,
    over: Vec<TreeNode>,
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
    /// Parses a text and lays settings over it.
    pub(crate) fn read(
        text: &str,
        source: &str,
        settings: &[impl AsRef<str>],
    ) -> Result<SourceText, Problem> {
        let settings = settings.iter().map(|setting| setting.as_ref().to_string()).collect();
        let file = Arc::new(File::read(text, source, settings)?);
        let tree = file.laid_over(&[]).map_err(|mistake| file.problem(mistake))?;
        let settings = file.settings.clone();
        Ok(SourceText(Some(Arc::new(Written { file, settings, tree }))))
    }

    /// The same text with what a seed drew laid over it, below the settings of a person.
    pub(crate) fn with_drawn(
        &self,
        drawn: &[&TreeNode],
        settings: Vec<String>,
    ) -> Result<SourceText, Problem> {
        let written = self.0.as_ref().expect("alternatives are written in a text");
        let file = Arc::clone(&written.file);
        let tree = file.laid_over(drawn).map_err(|mistake| file.problem(mistake))?;
        let settings = settings.into_iter().chain(file.settings.iter().cloned()).collect();
        Ok(SourceText(Some(Arc::new(Written { file, settings, tree }))))
    }

    /// The name of the source; empty if the scenario was built in Rust.
    pub fn source(&self) -> &str {
        self.0.as_ref().map_or("", |written| &written.file.source)
    }
    /// The text and the settings, unless the scenario was built in Rust. Parsed again with
    /// [`Scenario::parse_with`](super::Scenario::parse_with), they give the same scenario.
    pub fn written(&self) -> Option<(&str, &[String])> {
        self.0.as_ref().map(|written| (written.file.text.as_str(), written.settings.as_slice()))
    }
    /// The document with the settings laid over it; none if the scenario was built in Rust.
    pub fn document(&self) -> Option<&TreeNode> {
        self.0.as_ref().map(|written| &written.tree)
    }
    /// Whether the text or a setting has the key at a path (`flow.batch`).
    pub fn states(&self, path: &str) -> bool {
        let mut node = self.document();
        for key in path.split('.') {
            let entry = node.and_then(|node| node.entries().iter().find(|entry| entry.key == key));
            node = entry.map(|entry| &entry.value);
        }
        node.is_some()
    }
    /// A mistake in the value at a path (`fault.2.at`), or in what is nearest above it.
    pub fn problem(&self, path: &str, message: impl Into<String>) -> Problem {
        self.place(path, |found| found.value, message.into())
    }
    /// A mistake in the key at a path.
    pub fn key_problem(&self, path: &str, message: impl Into<String>) -> Problem {
        self.place(path, |found| found.key, message.into())
    }
    /// A mistake with its path, at its place.
    pub(crate) fn wrong(&self, Wrong { path, message, help }: Wrong) -> Problem {
        self.problem(&path, message).help(help)
    }
    /// A mistake with its place in the text.
    pub(crate) fn mistake(&self, mistake: Mistake) -> Problem {
        match &self.0 {
            Some(written) => written.file.problem(mistake),
            None => Problem::new("", mistake.message).help(mistake.help),
        }
    }
    /// A mistake in a text that is the value at a path.
    pub(crate) fn within(&self, path: &str, text: &str, mistake: Mistake) -> Problem {
        let written = self.0.as_ref().and_then(|written| {
            let value = find(&written.tree, path)?.value.clone();
            let start = value.start + written.file.text.get(value)?.find(text)?;
            Some((&written.file, start))
        });
        let place = mistake.place.clone();
        match written {
            Some((file, start)) => {
                file.problem(Mistake { place: start + place.start..start + place.end, ..mistake })
            }
            // It was written with escapes, or not in the file.
            None => {
                Problem::new(path, mistake.message).help(mistake.help).at(Place::of(text, place))
            }
        }
    }

    fn place(
        &self,
        path: &str,
        part: impl Fn(Found<'_>) -> &Range<usize>,
        message: String,
    ) -> Problem {
        let Some(written) = &self.0 else {
            return Problem::new("", format!("{path}: {message}"));
        };
        match find(&written.tree, path) {
            Some(found) => written.file.problem(Mistake::new(part(found).clone(), message, "")),
            None => Problem::new(&written.file.source, message),
        }
    }
}

impl File {
    fn read(text: &str, source: &str, settings: Vec<String>) -> Result<File, Problem> {
        if text.trim_start().starts_with('{') {
            let problem = Problem::new(source, "this is JSON, not a scenario");
            return Err(problem.help("use `replay` for a case, `run --plan` for a plan"));
        }
        let (source, text) = (source.to_string(), text.to_string());
        let (tree, lines, over) = (TreeNode::table(Vec::new()), String::new(), Vec::new());
        let mut file = File { source, text, tree, settings, lines, over };
        let lines: Vec<String> =
            file.settings.iter().map(|setting| normal(setting)).collect::<Result<_, _>>()?;
        file.tree = parse(&file.text, 0).map_err(|mistake| file.problem(mistake))?;
        for line in &lines {
            file.lines.push('\n');
            let start = file.text.len() + file.lines.len();
            file.lines.push_str(line);
            let over = parse(line, start).map_err(|mistake| file.problem(mistake))?;
            file.over.push(over);
        }
        Ok(file)
    }

    /// The tree of the text with what was drawn and all settings laid over it.
    fn laid_over(&self, drawn: &[&TreeNode]) -> Result<TreeNode, Mistake> {
        let mut tree = self.tree.clone();
        for over in drawn.iter().copied().chain(&self.over) {
            lay(&mut tree, over, "")?;
        }
        Ok(tree)
    }

    /// A mistake in the text or in a setting, at its place.
    fn problem(&self, mistake: Mistake) -> Problem {
        let Mistake { place: range, message, help, meant } = mistake;
        let help = match help.is_empty() && !meant.is_empty() {
            true => format!("did you mean `{meant}`?"),
            false => help,
        };
        let problem = |source: &str| Problem::new(source, message).help(help);
        if range.end == 0 || range == (0..self.text.len()) {
            // The document as a whole: a key is missing at its top.
            return problem(&self.source);
        }
        if range.start <= self.text.len() {
            return problem(&self.source).at(Place::of(&self.text, range));
        }
        let place = Place::of(&format!("{}{}", self.text, self.lines), range);
        let above = self.text.matches('\n').count() + 1;
        problem("--set").at(Place { line: place.line - above, ..place })
    }
}

/// `key = value` with a value that is TOML: one that is not is put in quotes.
fn normal(setting: &str) -> Result<String, Problem> {
    let Some((key, value)) = setting.split_once('=') else {
        let message = format!("`{setting}` has no value");
        return Err(Problem::new("--set", message).help("write key=value, such as input.rate=5k/s"));
    };
    let (key, value) = (key.trim(), value.trim());
    let is_toml = DeTable::parse(&format!("value={value}")).is_ok_and(|t| t.get_ref().len() == 1);
    Ok(match is_toml {
        true => format!("{key}={value}"),
        false => format!("{key}={}", TreeNode::from(value)),
    })
}

/// Gives keys that were renamed their new names: `store.nodes` is `cluster.stores`.
pub(super) fn rename(document: &mut TreeNode) {
    let SettingsTree::Table(tables) = &mut document.tree else { return };
    let Some(store) = tables.iter_mut().find(|entry| entry.key == "store") else { return };
    let SettingsTree::Table(keys) = &mut store.value.tree else { return };
    let Some(nodes) = keys.iter().position(|entry| entry.key == "nodes") else { return };
    let nodes = TreeEntry { key: "stores".to_string(), ..keys.remove(nodes) };
    let place = store.value.place.clone();
    match tables.iter_mut().find(|entry| entry.key == "cluster") {
        Some(TreeEntry { value: TreeNode { tree: SettingsTree::Table(keys), .. }, .. }) => {
            keys.push(nodes)
        }
        Some(_) => {}
        None => {
            let value =
                TreeNode { tree: SettingsTree::Table(Vec::from([nodes])), place: place.clone() };
            tables.push(TreeEntry { key: "cluster".to_string(), at: place, value });
        }
    }
}

/// Parses TOML that is compiled in. Its keys have no places: they are laid over other texts.
pub(super) fn parse_shipped(text: &str) -> TreeNode {
    fn unplace(node: &mut TreeNode) {
        node.place = 0..0;
        match &mut node.tree {
            SettingsTree::List(list) => list.iter_mut().for_each(unplace),
            SettingsTree::Table(entries) => entries.iter_mut().for_each(|entry| {
                entry.at = 0..0;
                unplace(&mut entry.value);
            }),
            _ => {}
        }
    }
    let mut document = parse(text, 0).expect("a test reads it");
    unplace(&mut document);
    document
}

/// Parses TOML. `start` is the offset of `text` in bytes, for the places of mistakes.
fn parse(text: &str, start: usize) -> Result<TreeNode, Mistake> {
    let table = DeTable::parse(text).map_err(|error| {
        let range = error.span().unwrap_or(0..0);
        Mistake::new(start + range.start..start + range.end, error.message(), "")
    })?;
    let (range, table) = (table.span(), table.into_inner());
    let place = start + range.start..start + range.end;
    let mut document = TreeNode { place, tree: entries(table, start) };
    rename(&mut document);
    Ok(document)
}

fn entries(table: DeTable<'_>, start: usize) -> SettingsTree {
    let entry = |(key, value): (Spanned<_>, _)| {
        let at = start + key.span().start..start + key.span().end;
        TreeEntry { key: String::from(key.into_inner()), at, value: node(value, start) }
    };
    SettingsTree::Table(table.into_iter().map(entry).collect())
}

fn node(value: Spanned<DeValue<'_>>, start: usize) -> TreeNode {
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
            SettingsTree::List(list.into_iter().map(|value| node(value, start)).collect())
        }
        DeValue::Table(table) => entries(table, start),
    };
    TreeNode { tree, place }
}

/// Keys that exclude each other: the one that is laid over a table replaces the other.
const EITHER: [&[&str]; 3] =
    [&["csv", "words", "generator", "topic"], &["at", "on"], RestartStrategy::NAMES];

/// Lays the keys of `over` over `base`; a number names an element of a list, counted from 1.
fn lay(base: &mut TreeNode, over: &TreeNode, path: &str) -> Result<(), Mistake> {
    match (&mut base.tree, &over.tree) {
        (SettingsTree::Table(below), SettingsTree::Table(entries)) => {
            for entry in entries {
                let other = EITHER.iter().find(|pair| pair.contains(&entry.key.as_str()));
                if let Some(pair) = other.filter(|_| !below.iter().any(|e| e.key == entry.key)) {
                    below.retain(|entry| !pair.contains(&entry.key.as_str()));
                }
                match below.iter_mut().find(|below| below.key == entry.key) {
                    Some(known) => {
                        let path = format!("{path}{}.", entry.key);
                        if !matches!(
                            known.value.tree,
                            SettingsTree::Table(_) | SettingsTree::List(_)
                        ) {
                            known.at = entry.at.clone();
                        }
                        lay(&mut known.value, &entry.value, &path)?;
                    }
                    None => below.push(entry.clone()),
                }
            }
        }
        (SettingsTree::List(list), SettingsTree::Table(entries)) => {
            for entry in entries {
                let count = list.len();
                let at = entry.key.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
                let Some(element) = at.and_then(|at| list.get_mut(at)) else {
                    let name = path.trim_end_matches('.');
                    let message = format!("`{name}.{}` does not exist", entry.key);
                    let help = match count {
                        0 => format!("the scenario has no `{name}`"),
                        1 => format!("there is one: `{name}.1`"),
                        _ => format!("write `{name}.1` to `{name}.{count}`"),
                    };
                    return Err(Mistake::new(entry.at.clone(), message, help));
                };
                lay(element, &entry.value, &format!("{path}{}.", entry.key))?;
            }
        }
        _ => *base = over.clone(),
    }
    Ok(())
}

/// The places of a key and its value. An element of a list has one place.
#[derive(Clone, Copy)]
struct Found<'a> {
    key: &'a Range<usize>,
    value: &'a Range<usize>,
}

/// The value at a path, or what is nearest above it; none if that is the document.
fn find<'a>(tree: &'a TreeNode, path: &str) -> Option<Found<'a>> {
    let (mut node, mut rest, mut found) = (tree, path, None);
    while !rest.is_empty() {
        let below = match &node.tree {
            // A key may contain dots.
            SettingsTree::Table(entries) => entries.iter().find_map(|entry| {
                let after = rest.strip_prefix(entry.key.as_str())?;
                let after = if after.is_empty() { after } else { after.strip_prefix('.')? };
                Some((&entry.at, &entry.value, after))
            }),
            SettingsTree::List(list) => {
                let (number, after) = rest.split_once('.').unwrap_or((rest, ""));
                let at = number.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
                at.and_then(|at| list.get(at)).map(|element| (&element.place, element, after))
            }
            _ => None,
        };
        let Some((key, value, after)) = below else { break };
        found = Some(Found { key, value: &value.place });
        (node, rest) = (value, after);
    }
    found
}

/// The only entry among `found`. `none` and `two` are the texts for mistakes, each with its remedy:
/// what is wrong if there is no entry, and what two entries are called.
pub(super) fn only<'n>(
    found: &[&'n TreeEntry],
    from: &TreeNode,
    none: [&str; 2],
    two: [&str; 2],
) -> Result<&'n TreeEntry, Mistake> {
    match found {
        [entry] => Ok(entry),
        [] => Err(from.mistake(none[0], none[1])),
        [first, second, ..] => {
            let message = format!("`{}` and `{}` are two {}", first.key, second.key, two[0]);
            Err(Mistake::new(second.at.clone(), message, two[1]))
        }
    }
}
