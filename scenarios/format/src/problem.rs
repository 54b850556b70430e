//! Diagnostics for user input: a one-sentence message, a location and a remedy.
//!
//! They are printed in the style of compiler errors:
//!
//! ```text
//! scenario.toml:12:1: unknown key `intervall`
//!    |
//! 12 | intervall = "2s"
//!    | ^^^^^^^^^
//! help: did you mean `interval`?
//! ```
//!
//! [`source_map`] finds the file and line in a script that joins several files.

use std::fmt;
use std::ops::Range;

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};
pub use stormglass_sim::settings::{InvalidValue, invalid};

pub mod source_map;
#[cfg(test)]
mod tests;

/// Number of columns to which a long source line is shortened, around the marked range.
const SNIPPET_WIDTH: usize = 100;

/// An error in a scenario, a plan or an input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diagnostic {
    /// Name of the source: a file name, `--set`, or empty for values built in Rust.
    pub source: String,
    /// Position in the source; `None` if the error concerns the source as a whole.
    pub location: Option<Box<SourceLocation>>,
    /// The problem, in one sentence.
    pub message: String,
    /// The fix, printed after `help:`.
    pub help: Option<String>,
    /// Further errors in the same source.
    pub others: Vec<Diagnostic>,
    /// Whether the input may be valid, but its job was stopped before it could be checked.
    pub is_inconclusive: bool,
}

/// A range of a source text, with the lines that contain it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceLocation {
    /// First line of the range, counted from 1.
    pub line: usize,
    /// Column of the start in characters, counted from 1.
    pub column: usize,
    /// All lines that the range touches.
    pub text: String,
    /// Byte range within `text`.
    pub range: Range<usize>,
}

impl SourceLocation {
    /// Locates a byte range in a text. The range is clamped to the text.
    pub fn from_range(text: &str, range: Range<usize>) -> SourceLocation {
        let start = text.floor_char_boundary(range.start);
        let marked = &text[start..text.floor_char_boundary(range.end.max(start))];
        let end = start + marked.trim_end_matches(['\r', '\n']).len();
        let first = text[..start].rfind('\n').map_or(0, |at| at + 1);
        let last = end + text[end..].lines().next().map_or(0, str::len);
        SourceLocation {
            line: text[..first].matches('\n').count() + 1,
            column: text[first..start].chars().count() + 1,
            text: text[first..last].to_string(),
            range: start - first..end - first,
        }
    }

    /// Renders the numbered lines, with carets below the range.
    fn snippet(&self) -> String {
        let marked = AnnotationKind::Primary.span(self.range.clone());
        let snippet = Snippet::source(&self.text).line_start(self.line).annotation(marked);
        let group = Group::with_level(Level::ERROR).element(snippet);
        Renderer::plain().term_width(SNIPPET_WIDTH).render(&[group])
    }
}

impl Diagnostic {
    /// Creates a diagnostic without a location or a remedy.
    pub fn new(source: &str, message: impl Into<String>) -> Diagnostic {
        Diagnostic { source: source.to_string(), message: message.into(), ..Default::default() }
    }
    /// Sets the location.
    pub fn at(mut self, location: SourceLocation) -> Diagnostic {
        self.location = Some(Box::new(location));
        self
    }
    /// Sets the remedy. An empty string clears it.
    pub fn help(mut self, help: impl Into<String>) -> Diagnostic {
        self.help = Some(help.into()).filter(|help| !help.is_empty());
        self
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_inconclusive {
            f.write_str("inconclusive: ")?;
        }
        match (&self.location, self.source.as_str()) {
            (Some(place), source) => {
                let SourceLocation { line, column, .. } = &**place;
                write!(f, "{source}:{line}:{column}: {}\n{}", self.message, place.snippet())?;
            }
            (None, "") => f.write_str(&self.message)?,
            (None, source) => write!(f, "{source}: {}", self.message)?,
        }
        if let Some(help) = &self.help {
            write!(f, "\nhelp: {help}")?;
        }
        self.others.iter().try_for_each(|other| write!(f, "\n\n{other}"))
    }
}

impl std::error::Error for Diagnostic {}
