//! The report of any command: a verdict with its sentence, findings, tables, and the command that
//! repeats the work.
//!
//! A command fills a [`Page`], which keeps failures before warnings. This module renders it as text
//! and Markdown, `ci` as JUnit XML and SARIF, `json` for programs, and `html::document` for a
//! browser.

use stormglass_runner::verdict::{Verdict, decide};

use crate::text::page::{Style, Table, Terminal, labelled, printable};

#[cfg(feature = "cli")]
pub mod ci;
#[cfg(feature = "cli")]
pub mod json;
#[cfg(test)]
mod tests;

/// Indentation and width of the labels below a title, in columns.
const INDENT: usize = 2;
const LABEL_WIDTH: usize = 14;

/// The rank of a part of a page. The highest comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    #[default]
    Note,
    Warning,
    /// An effect that the user has allowed, or may intend.
    Accepted,
    Unjudged,
    /// Results are missing.
    Error,
    Failure,
}

#[derive(Clone, Debug)]
pub(crate) enum Block {
    Line {
        label: &'static str,
        text: String,
    },
    Paragraph(String),
    Table(Table),
    /// Whole lines that are not wrapped: a figure, or records that can be copied.
    Verbatim(String),
}

/// A finding as a test case of JUnit, and as a result of SARIF.
#[derive(Clone, Debug, Default)]
pub struct CiFinding {
    /// The same in each run, so that CI can track its history.
    pub name: String,
    pub rule: Option<String>,
    pub message: String,
    /// File and line.
    pub place: Option<(String, usize)>,
}

/// A finding, or a section. One with a title is indented and set apart. An empty one is not shown.
#[derive(Clone, Debug, Default)]
pub struct PagePart {
    pub title: String,
    pub urgency: Urgency,
    pub finding: Option<CiFinding>,
    pub(crate) blocks: Vec<Block>,
}

#[derive(Clone, Debug)]
pub struct Page {
    pub verdict: Verdict,
    /// The command's word for the verdict. Empty if the sentence is the answer of a study.
    pub label: &'static str,
    pub style: Style,
    pub sentence: String,
    /// The subject and the scope of the verdict.
    pub lead: PagePart,
    pub(crate) parts: Vec<PagePart>,
    /// A label, and the command that repeats the work.
    pub rerun: Option<(&'static str, String)>,
}

impl PagePart {
    pub fn new(urgency: Urgency) -> PagePart {
        PagePart { urgency, ..PagePart::default() }
    }

    pub fn titled(title: impl Into<String>) -> PagePart {
        PagePart { title: title.into(), ..PagePart::default() }
    }

    pub fn of_table(title: impl Into<String>, table: Table) -> PagePart {
        let mut part = PagePart::titled(title);
        part.table(table);
        part
    }

    pub fn of_lines(title: impl Into<String>, lines: Vec<(&'static str, String)>) -> PagePart {
        let mut part = PagePart::titled(title);
        part.lines(lines);
        part
    }

    pub fn of_text(title: impl Into<String>, text: String) -> PagePart {
        let mut part = PagePart::titled(title);
        part.verbatim(text);
        part
    }

    pub fn of_paragraph(title: impl Into<String>, text: &str) -> PagePart {
        let mut part = PagePart::titled(title);
        part.paragraph(text);
        part
    }

    /// Creates a part that shows the lines of a text as they are.
    pub fn quoting(title: impl Into<String>, text: &str) -> PagePart {
        let indented = |line: &str| printable(format!("  {line}").trim_end()) + "\n";
        PagePart::of_text(title, text.lines().map(indented).collect())
    }

    pub fn line(&mut self, label: &'static str, text: impl AsRef<str>) {
        if !text.as_ref().is_empty() {
            self.blocks.push(Block::Line { label, text: printable(text.as_ref()) });
        }
    }

    pub fn lines(&mut self, lines: impl IntoIterator<Item = (&'static str, String)>) {
        lines.into_iter().for_each(|(label, text)| self.line(label, text));
    }

    /// Adds a line for each text.
    pub fn each(&mut self, label: &'static str, texts: impl IntoIterator<Item: AsRef<str>>) {
        texts.into_iter().for_each(|text| self.line(label, text));
    }

    pub fn paragraph(&mut self, text: &str) {
        self.blocks.push(Block::Paragraph(printable(text)));
    }

    pub fn table(&mut self, table: Table) {
        if !table.rows.is_empty() {
            self.blocks.push(Block::Table(table));
        }
    }

    /// Adds a table between empty lines.
    pub fn table_apart(&mut self, table: Table) {
        self.gap();
        self.table(table);
        self.gap();
    }

    pub fn verbatim(&mut self, text: String) {
        if !text.is_empty() {
            self.blocks.push(Block::Verbatim(text));
        }
    }

    /// Adds a command below a title. It is not wrapped, so that it can be copied.
    pub fn command(&mut self, label: &str, command: &str) {
        self.verbatim(format!("{:INDENT$}{label:LABEL_WIDTH$}{command}\n", ""));
    }

    pub fn gap(&mut self) {
        self.verbatim("\n".into());
    }

    pub fn text(&self, terminal: Terminal) -> String {
        let (mut out, mut indent, mut previous) = (String::new(), 0, "");
        if !self.title.is_empty() && !self.blocks.is_empty() {
            let style = if self.urgency == Urgency::Failure { Style::Red } else { Style::Bold };
            out = terminal.styled(style, &printable(&self.title)) + "\n";
            indent = INDENT;
        }
        for block in &self.blocks {
            out += &match block {
                Block::Line { label, text } if indent == 0 => terminal.line(label, text),
                Block::Line { label, text } => {
                    let shown = if previous == *label { "" } else { *label };
                    previous = label;
                    labelled(shown, text, indent, LABEL_WIDTH, terminal)
                }
                Block::Paragraph(text) => terminal.paragraph(text),
                Block::Table(table) => table.render(indent, terminal),
                Block::Verbatim(text) => text.clone(),
            };
        }
        out
    }
}

impl Extend<PagePart> for Page {
    fn extend<T: IntoIterator<Item = PagePart>>(&mut self, parts: T) {
        parts.into_iter().for_each(|part| self.add(part));
    }
}

fn style_of(verdict: Verdict) -> Style {
    match verdict {
        Verdict::Holds => Style::Green,
        Verdict::CouldNotJudge => Style::Yellow,
        Verdict::Hazard | Verdict::Broken => Style::Red,
    }
}

impl Page {
    pub fn new(verdict: Verdict, label: &'static str, sentence: impl Into<String>) -> Page {
        let (style, sentence, lead) = (style_of(verdict), sentence.into(), PagePart::default());
        Page { verdict, label, style, sentence, lead, parts: Vec::new(), rerun: None }
    }

    /// Creates a page that starts with the answer to a question.
    pub fn answer(sentence: impl Into<String>) -> Page {
        Page::new(Verdict::Holds, "", sentence)
    }

    /// Adds a finding of the command itself. If it decides, it takes the first line.
    pub fn weigh(&mut self, verdict: Verdict, label: &'static str, sentence: String) {
        let (verdict, decides) = decide(false, [(self.verdict, false), (verdict, true)]);
        if decides {
            let former = std::mem::replace(&mut self.sentence, sentence);
            let former_label = if self.label.is_empty() { "result" } else { self.label };
            self.line(Urgency::Unjudged, former_label, former);
            (self.verdict, self.label, self.style) = (verdict, label, style_of(verdict));
        }
    }

    /// Adds a part after those that are at least as urgent.
    pub fn add(&mut self, part: PagePart) {
        let at = self.parts.partition_point(|other| other.urgency >= part.urgency);
        self.parts.insert(at, part);
    }

    pub fn line(&mut self, urgency: Urgency, label: &'static str, text: impl AsRef<str>) {
        let mut part = PagePart::new(urgency);
        part.line(label, text);
        self.add(part);
    }

    /// Returns the texts of the warnings, each after its label if that says more.
    pub fn warnings(&self) -> Vec<String> {
        let parts = self.parts.iter().filter(|part| part.urgency == Urgency::Warning);
        let texts = parts.flat_map(|part| &part.blocks).filter_map(|block| match block {
            Block::Line { label: "warning", text } => Some(text.clone()),
            Block::Line { label, text } => Some(format!("{label}: {text}")),
            _ => None,
        });
        texts.collect()
    }

    pub fn text(&self, terminal: Terminal) -> String {
        let sentence = printable(&self.sentence);
        let headline = match self.label {
            "" => terminal.wrapped(Style::Bold, &sentence),
            label => terminal.headline(self.style, label, &sentence),
        };
        headline + &self.body(terminal)
    }

    fn body(&self, terminal: Terminal) -> String {
        let rerun = self.rerun.iter().map(|(label, command)| terminal.rerun(label, command));
        let last = PagePart::of_text("", rerun.collect());
        let (mut out, mut follows_title) = (self.lead.text(terminal), false);
        for part in self.parts.iter().chain([&last]).filter(|part| !part.blocks.is_empty()) {
            if (follows_title || !part.title.is_empty()) && !out.ends_with("\n\n") {
                out.push('\n');
            }
            out += &part.text(terminal);
            follows_title = !part.title.is_empty();
        }
        if out.ends_with("\n\n") {
            out.pop();
        }
        out
    }

    /// Puts the findings into a code block, where names and values cannot become links or mentions.
    pub fn markdown(&self) -> String {
        let heading = format!("**Stormglass: {}**: {}\n", self.label, self.sentence);
        let body = self.body(Terminal::NONE);
        let longest = body.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
        let fence = "`".repeat(longest.max(2) + 1);
        if body.is_empty() { heading } else { format!("{heading}\n{fence}text\n{body}{fence}\n") }
    }
}
