//! State of a process at a given time: its `Debug` output, shortened to a readable size. Long
//! values that have not changed since the process first ran are omitted, and so are most elements
//! of long collections.

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Role;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::node::NodeId;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::{Instant, Span};

/// Maximum number of elements shown of a list, map or set.
const MAX_ELEMENTS: usize = 8;
/// The same limit for a deeply nested collection.
const MAX_DEEP_ELEMENTS: usize = 3;
/// Line width in columns. Values that are nested too deeply are cut off at half of it.
const WIDTH: usize = 100;
/// Indentation from which a value counts as deeply nested. Beyond twice this, a value is cut to one
/// line.
const DEEP_INDENT: usize = 8;
/// Values of at most this many characters are shown even if unchanged.
const SHORT_VALUE_LEN: usize = 40;

/// Returns the state of process `name` after all events up to and including `until`; `None` if the
/// process is down at that time.
///
/// # Errors
/// If there is no process of that name.
pub fn state(setup: &Setup, until: Instant, name: &str) -> Result<Option<String>, Diagnostic> {
    let mut run = super::unrecorded(setup.clone());
    let node = find_process(&run, name)?;
    let text = |run: &Run| run.world().process(node).map(|process| format!("{process:?}"));
    // Capture the state in which the process first runs, to omit what has not changed since.
    let mut first = None;
    while first.is_none() && run.now() < until {
        let next = run.now() + Span::millis(1);
        run.advance(next.min(until));
        first = text(&run);
    }
    run.advance(until);
    let Some(now) = text(&run) else { return Ok(None) };
    let first = first.as_deref().map(DebugTree::parse);
    Ok(Some(DebugTree::parse(&now).render(first.as_ref(), 0)))
}

fn find_process(run: &Run, name: &str) -> Result<NodeId, Diagnostic> {
    let nodes: Vec<NodeId> = Role::ALL.iter().flat_map(|role| run.layout().nodes(*role)).collect();
    let names: Vec<String> = nodes.iter().map(|node| run.layout().name(*node)).collect();
    match names.iter().position(|known| known == name) {
        Some(index) => Ok(nodes[index]),
        None => {
            let problem = Diagnostic::new("--state", format!("there is no process `{name}`"));
            Err(problem.help(suggest(name, names.iter().map(String::as_str), "processes")))
        }
    }
}

/// Parsed `Debug` output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DebugTree {
    /// A scalar value, or the type or variant name before the bracket.
    head: String,
    /// Opening bracket; `None` for a leaf.
    open: Option<char>,
    /// Children, each with an optional field name or map key.
    children: Vec<(Option<DebugTree>, DebugTree)>,
}

impl DebugTree {
    /// Parses `Debug` output. Never fails, even on malformed text.
    pub(super) fn parse(mut text: &str) -> DebugTree {
        take_value(&mut text)
    }

    fn to_line(&self) -> String {
        let mut out = self.head.clone();
        let Some(open) = self.open else { return out };
        let spaced = if open == '{' && !self.children.is_empty() { " " } else { "" };
        let before = if open == '{' && !out.is_empty() { " " } else { "" };
        let part = |(key, value): &(Option<DebugTree>, DebugTree)| match key {
            Some(key) => format!("{}: {}", key.to_line(), value.to_line()),
            None => value.to_line(),
        };
        let parts: Vec<String> = self.children.iter().map(part).collect();
        out.push_str(&format!("{before}{open}{spaced}{}{spaced}", parts.join(", ")));
        out.push(closing_bracket(open));
        out
    }

    /// Formats the value without the syntax of Rust: `metadata (last checkpoint 2)`.
    pub(super) fn to_words(&self) -> String {
        if let ("SinkRecord", [_id, (_, values)]) = (self.head.as_str(), &self.children[..]) {
            return values.to_words();
        }
        let shown = self.children.iter().take(MAX_ELEMENTS);
        let mut parts = Vec::from_iter(shown.map(|(key, value)| match key {
            Some(key) => format!("{} {}", key.to_words(), value.to_words()),
            None => value.to_words(),
        }));
        if self.children.len() > MAX_ELEMENTS {
            parts.push("...".to_string());
        }
        let name = name_in_words(&self.head);
        match (self.open, &parts[..]) {
            (None, _) => name,
            (Some('('), [inner]) if self.head == "Some" => inner.clone(),
            (Some('('), [inner]) => format!("{name} {inner}"),
            _ => format!("{name} ({})", parts.join(", ")).trim_start().to_string(),
        }
    }

    /// Formats the value on as many lines as needed. Omits long values that are the same in
    /// `baseline`.
    pub(super) fn render(&self, baseline: Option<&DebugTree>, indent: usize) -> String {
        let line = self.to_line();
        let long = line.chars().count() > WIDTH.saturating_sub(indent).max(WIDTH / 2);
        let (Some(open), true) = (self.open, long) else { return line + "\n" };
        let old_tree =
            baseline.filter(|old_tree| old_tree.head == self.head && old_tree.open == self.open);
        if let ('(', [(None, inner)]) = (open, &self.children[..]) {
            let old = old_tree.and_then(|old_tree| old_tree.child(None, 0));
            return format!("{}({})\n", self.head, inner.render(old, indent).trim_end());
        }
        if indent > 2 * DEEP_INDENT {
            let start: String = line.chars().take(WIDTH / 2).collect();
            return format!("{start} ...\n");
        }
        let margin = " ".repeat(indent + 2);
        let before = if open == '{' && !self.head.is_empty() { " " } else { "" };
        let mut out = format!("{}{before}{open}\n", self.head);
        let is_struct = self.children.iter().all(|(key, _)| key.is_some()) && !self.head.is_empty();
        let limit = if indent < DEEP_INDENT { MAX_ELEMENTS } else { MAX_DEEP_ELEMENTS };
        let shown = if is_struct { self.children.len() } else { limit.min(self.children.len()) };
        for (index, (key, value)) in self.children[..shown].iter().enumerate() {
            let label = key.as_ref().map_or(String::new(), |key| format!("{}: ", key.to_line()));
            let old = old_tree.and_then(|old_tree| old_tree.child(key.as_ref(), index));
            let is_unchanged = old == Some(value);
            let text = match is_unchanged && value.to_line().chars().count() > SHORT_VALUE_LEN {
                true => "(unchanged)\n".to_string(),
                false => value.render(old, indent + 2),
            };
            out.push_str(&format!("{margin}{label}{text}"));
        }
        match self.children.len() - shown {
            0 => {}
            left => out.push_str(&format!("{margin}({left} more)\n")),
        }
        out.push_str(&format!("{}{}\n", " ".repeat(indent), closing_bracket(open)));
        out
    }

    /// Returns the child with `key`, or the child at `index` if there is no key.
    fn child(&self, key: Option<&DebugTree>, index: usize) -> Option<&DebugTree> {
        let found = match key {
            Some(key) => self.children.iter().find(|(known, _)| known.as_ref() == Some(key)),
            None => self.children.get(index),
        };
        found.map(|(_, value)| value)
    }
}

/// Splits an identifier into lowercase words. Numbers and strings stay as they are.
fn name_in_words(name: &str) -> String {
    if !name.starts_with(char::is_alphabetic) {
        return name.to_string();
    }
    let spaced = name.chars().map(|letter| match letter {
        '_' => " ".to_string(),
        'A'..='Z' => format!(" {}", letter.to_ascii_lowercase()),
        _ => letter.to_string(),
    });
    String::from_iter(spaced).trim_start().to_string()
}

const fn closing_bracket(open: char) -> char {
    match open {
        '{' => '}',
        '(' => ')',
        _ => ']',
    }
}

/// Parses the value at the start of `rest`, and removes it from there.
fn take_value(rest: &mut &str) -> DebugTree {
    let (head, tail) = rest.split_at(head_length(rest));
    let open = tail.chars().next().filter(|letter| matches!(letter, '{' | '(' | '['));
    *rest = if open.is_some() { &tail[1..] } else { tail };
    let children = if open.is_some() { take_children(rest) } else { Vec::new() };
    DebugTree { head: head.trim().to_string(), open, children }
}

/// Parses values, each with an optional key, up to and including a closing bracket.
fn take_children(rest: &mut &str) -> Vec<(Option<DebugTree>, DebugTree)> {
    let mut children = Vec::new();
    loop {
        *rest = rest.trim_start_matches(|letter: char| letter == ',' || letter.is_whitespace());
        if rest.is_empty() || rest.starts_with(['}', ')', ']']) {
            *rest = rest.get(1..).unwrap_or("");
            return children;
        }
        let first = take_value(rest);
        if let Some(value) = rest.strip_prefix(": ") {
            *rest = value;
            children.push((Some(first), take_value(rest)));
        } else {
            children.push((None, first));
        }
    }
}

/// Number of bytes before the first bracket or separator outside of a string.
fn head_length(text: &str) -> usize {
    let (mut is_in_string, mut is_escaped) = (false, false);
    for (at, letter) in text.char_indices() {
        match letter {
            _ if is_escaped => is_escaped = false,
            '"' => is_in_string = !is_in_string,
            _ if is_in_string => is_escaped = letter == '\\',
            '{' | '(' | '[' | '}' | ')' | ']' | ',' => return at,
            ':' if text[at..].starts_with(": ") => return at,
            _ => {}
        }
    }
    text.len()
}
