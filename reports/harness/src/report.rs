//! The report of any command: a verdict line, findings, tables, and the command that reproduces it.
//!
//! A command fills a [`Page`], which sorts failures before warnings. This module renders it as text
//! and Markdown, `ci` as JUnit XML and SARIF, `json` as JSON, and `html::document` as HTML.

use stormglass_runner::verdict::{Verdict, decide};

use crate::text::page::{Style, Table, Terminal, labelled, printable};

#[cfg(feature = "cli")]
pub mod ci;
#[cfg(feature = "cli")]
pub mod json;
pub mod obligation;
#[cfg(test)]
mod tests;

/// Indentation and width of the labels below a title, in columns.
const INDENT: usize = 2;
const LABEL_WIDTH: usize = 14;

/// Severity of a part of a report. More severe parts are printed first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Information.
    #[default]
    Note,
    /// A possible problem that does not affect the verdict.
    Warning,
    /// An effect that the user has allowed, or may intend.
    Accepted,
    /// A reason why a check could not decide.
    Inconclusive,
    /// Results are missing.
    Error,
    /// A failed check.
    Failure,
}

/// A piece of the content of a `PagePart`.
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

/// A finding as CI systems see it: a JUnit test case or a SARIF result.
#[derive(Clone, Debug, Default)]
pub struct CiFinding {
    /// Test case name. Stable across runs, so that CI can track its history.
    pub name: String,
    /// The SARIF rule id and JUnit failure type, such as the name of an invariant.
    pub rule: Option<String>,
    /// One-sentence description.
    pub message: String,
    /// File and line.
    pub place: Option<(String, usize)>,
}

/// A finding or a section of a report. A part with a title is indented and set apart. An empty part
/// is not shown.
#[derive(Clone, Debug, Default)]
pub struct PagePart {
    /// Heading; may be empty.
    pub title: String,
    /// Severity, which determines the position in the report.
    pub urgency: Urgency,
    /// Set if the part also appears in JUnit and SARIF output.
    pub finding: Option<CiFinding>,
    pub(crate) blocks: Vec<Block>,
}

/// The report of a command, independent of the output format.
#[derive(Clone, Debug)]
pub struct Page {
    /// The verdict, which determines the exit code.
    pub verdict: Verdict,
    /// The first word of the report, such as `passed`. Empty if the report answers a question
    /// instead.
    pub label: &'static str,
    /// Colour of the label.
    pub style: Style,
    /// The text after the label on the first line.
    pub sentence: String,
    /// The lines below the verdict, which say what was checked.
    pub lead: PagePart,
    pub(crate) parts: Vec<PagePart>,
    /// A label such as `replay`, and the command that reproduces the report.
    pub rerun: Option<(&'static str, String)>,
}

impl PagePart {
    /// Creates an empty part without a title.
    pub fn new(urgency: Urgency) -> PagePart {
        PagePart { urgency, ..PagePart::default() }
    }

    /// Creates an empty section with a title.
    pub fn titled(title: impl Into<String>) -> PagePart {
        PagePart { title: title.into(), ..PagePart::default() }
    }

    /// Creates a section that contains a table.
    pub fn of_table(title: impl Into<String>, table: Table) -> PagePart {
        let mut part = PagePart::titled(title);
        part.table(table);
        part
    }

    /// Creates a section of labelled lines.
    pub fn of_lines(title: impl Into<String>, lines: Vec<(&'static str, String)>) -> PagePart {
        let mut part = PagePart::titled(title);
        part.lines(lines);
        part
    }

    /// Creates a section of preformatted text.
    pub fn of_text(title: impl Into<String>, text: String) -> PagePart {
        let mut part = PagePart::titled(title);
        part.verbatim(text);
        part
    }

    /// Creates a section that contains one paragraph.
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

    /// Adds a labelled line, unless its text is empty.
    pub fn line(&mut self, label: &'static str, text: impl AsRef<str>) {
        if !text.as_ref().is_empty() {
            self.blocks.push(Block::Line { label, text: printable(text.as_ref()) });
        }
    }

    /// Adds several labelled lines, skipping those with an empty text.
    pub fn lines(&mut self, lines: impl IntoIterator<Item = (&'static str, String)>) {
        lines.into_iter().for_each(|(label, text)| self.line(label, text));
    }

    /// Adds a line for each text.
    pub fn each(&mut self, label: &'static str, texts: impl IntoIterator<Item: AsRef<str>>) {
        texts.into_iter().for_each(|text| self.line(label, text));
    }

    fn labelled(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.blocks.iter().filter_map(|block| match block {
            Block::Line { label, text } => Some((*label, text.clone())),
            _ => None,
        })
    }

    /// Adds a paragraph, which is wrapped on output.
    pub fn paragraph(&mut self, text: &str) {
        self.blocks.push(Block::Paragraph(printable(text)));
    }

    /// Adds a table, unless it has no rows.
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

    /// Adds preformatted text, which must end with a newline. It is neither wrapped nor escaped.
    pub fn verbatim(&mut self, text: String) {
        if !text.is_empty() {
            self.blocks.push(Block::Verbatim(text));
        }
    }

    /// Adds a command below a title. It is not wrapped, so that it can be copied.
    pub fn command(&mut self, label: &str, command: &str) {
        self.verbatim(format!("{:INDENT$}{label:LABEL_WIDTH$}{command}\n", ""));
    }

    /// Adds an empty line.
    pub fn gap(&mut self) {
        self.verbatim("\n".into());
    }

    /// Renders the part for a terminal.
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
                    // A repeated label is shown only once.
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
        Verdict::Passed => Style::Green,
        Verdict::Inconclusive => Style::Yellow,
        Verdict::Hazard | Verdict::Failed => Style::Red,
    }
}

impl Page {
    /// Creates a report whose first line is `label: sentence`.
    pub fn new(verdict: Verdict, label: &'static str, sentence: impl Into<String>) -> Page {
        let (style, sentence, lead) = (style_of(verdict), sentence.into(), PagePart::default());
        Page { verdict, label, style, sentence, lead, parts: Vec::new(), rerun: None }
    }

    /// Creates a report that starts with the answer to a question instead of a verdict.
    pub fn answer(sentence: impl Into<String>) -> Page {
        Page::new(Verdict::Passed, "", sentence)
    }

    /// Adds a finding of the command itself, such as a snapshot mismatch. If its verdict is worse
    /// than the current one, it becomes the first line and the previous first line moves down.
    /// Otherwise it is dropped.
    pub fn escalate(&mut self, verdict: Verdict, label: &'static str, sentence: String) {
        let (verdict, is_worse) = decide(false, [(self.verdict, false), (verdict, true)]);
        if is_worse {
            let former = std::mem::replace(&mut self.sentence, sentence);
            let former_label = if self.label.is_empty() { "result" } else { self.label };
            self.line(Urgency::Inconclusive, former_label, former);
            (self.verdict, self.label, self.style) = (verdict, label, style_of(verdict));
        }
    }

    /// Adds a part after those that are at least as urgent.
    pub fn add(&mut self, part: PagePart) {
        let index = self.parts.partition_point(|other| other.urgency >= part.urgency);
        self.parts.insert(index, part);
    }

    /// Adds a part that consists of one labelled line.
    pub fn line(&mut self, urgency: Urgency, label: &'static str, text: impl AsRef<str>) {
        let mut part = PagePart::new(urgency);
        part.line(label, text);
        self.add(part);
    }

    /// Returns the texts of the warnings, each prefixed with its label unless that is `warning`.
    pub fn warnings(&self) -> Vec<String> {
        let parts = self.parts.iter().filter(|part| part.urgency == Urgency::Warning);
        let texts = parts.flat_map(PagePart::labelled).map(|(label, text)| match label {
            "warning" => text,
            label => format!("{label}: {text}"),
        });
        texts.collect()
    }

    /// Returns all labelled lines below the verdict.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        [&self.lead].into_iter().chain(&self.parts).flat_map(PagePart::labelled).collect()
    }

    /// Renders the report for a terminal.
    pub fn text(&self, terminal: Terminal) -> String {
        let sentence = printable(&self.sentence);
        let headline = match self.label {
            "" => terminal.wrapped(Style::Bold, &sentence),
            label => terminal.headline(self.style, label, &sentence),
        };
        headline + &self.body(terminal)
    }

    /// Renders everything below the first line, with an empty line around each part that has a
    /// title.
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

    /// Renders the report as Markdown. The findings go into a code block, where names and values
    /// cannot become links or mentions.
    pub fn markdown(&self) -> String {
        let heading = format!("**Stormglass: {}**: {}\n", self.label, self.sentence);
        let body = self.body(Terminal::NONE);
        // The fence must be longer than any run of backticks in the body.
        let longest = body.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
        let fence = "`".repeat(longest.max(2) + 1);
        if body.is_empty() { heading } else { format!("{heading}\n{fence}text\n{body}{fence}\n") }
    }
}
