//! Text layout for terminals: colours, tables and line wrapping. Unless a word is too long, no line
//! is wider than the terminal or than [`WIDTH`] columns.
//!
//! `comfy-table` cannot continue a row on the next line of a narrow terminal: it breaks the numbers
//! inside their cells instead.

use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, Ordering};

use stormglass_sim::time::Instant;
use unicode_width::UnicodeWidthStr;

#[cfg(test)]
mod tests;

/// Maximum page width, in columns.
pub const WIDTH: usize = 100;
/// Minimum page width, in columns.
const MIN_WIDTH: usize = 40;
/// Width of the labels of a short report, in columns.
pub const LABEL_WIDTH: usize = 9;

static IS_VERBOSE: AtomicBool = AtomicBool::new(false);

/// Makes reports on standard output include their details; called for `--verbose`.
pub fn set_verbose() {
    IS_VERBOSE.store(true, Ordering::Relaxed);
}

/// Output settings of a report: colour support, width in columns, and verbosity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terminal {
    colours: bool,
    width: usize,
    is_verbose: bool,
}

/// Text style on a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Style {
    /// Normal text.
    #[default]
    Plain,
    /// Headings.
    Bold,
    /// Secondary information.
    Dim,
    /// Success.
    Green,
    /// Failure.
    Red,
    /// Warning or inconclusive result.
    Yellow,
}

/// The escape code of each [`Style`], in their order.
const STYLE_CODES: [&str; 6] = ["0", "1", "2", "1;32", "1;31", "33"];

impl Terminal {
    /// Settings for output to a file: no colours, [`WIDTH`] columns, all details.
    pub const NONE: Terminal = Terminal { colours: false, width: WIDTH, is_verbose: true };

    /// Detects the capabilities of standard output. Pipes, `NO_COLOR` and `TERM=dumb` disable
    /// colours.
    #[cfg(feature = "cli")]
    pub fn of_stdout() -> Terminal {
        let no_color = anstyle_query::no_color();
        let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb")
            || anstyle_query::windows::enable_ansi_colors() == Some(false);
        let size = terminal_size::terminal_size_of(std::io::stdout());
        let width = size.map_or(WIDTH, |(terminal_size::Width(width), _)| width.into());
        Terminal {
            colours: std::io::stdout().is_terminal() && !no_color && !dumb,
            width: width.clamp(MIN_WIDTH, WIDTH),
            is_verbose: IS_VERBOSE.load(Ordering::Relaxed),
        }
    }

    /// Whether reports include all details.
    pub fn is_verbose(self) -> bool {
        self.is_verbose
    }

    /// Returns these settings with all details enabled.
    #[must_use]
    pub fn verbose(self) -> Terminal {
        Terminal { is_verbose: true, ..self }
    }

    /// Returns these settings with details disabled.
    #[must_use]
    pub fn short(self) -> Terminal {
        Terminal { is_verbose: false, ..self }
    }

    /// Renders an entry of a short report, wrapped behind its label.
    pub fn line(self, label: &str, text: &str) -> String {
        labelled(label, text, 0, LABEL_WIDTH.max(columns(label) + 1), self)
    }

    /// Renders a command behind its label. It is not wrapped, so that it can be copied.
    pub fn rerun(self, label: &str, command: &str) -> String {
        let label = format!("{label:<0$} ", LABEL_WIDTH - 1);
        self.styled(Style::Dim, &label) + command + "\n"
    }

    /// Returns the line width in columns.
    pub fn width(self) -> usize {
        self.width
    }

    /// Wraps a text as a paragraph, with each line indented by 2.
    pub fn paragraph(self, text: &str) -> String {
        wrap(text, self.width - 4).iter().map(|line| format!("  {line}\n")).collect()
    }

    /// Renders a heading in bold, on a line of its own.
    pub fn heading(self, text: &str) -> String {
        self.styled(Style::Bold, text) + "\n"
    }

    /// Renders a verdict and its sentence in at most two lines of the default width. Any remaining
    /// clauses follow on a line labelled `details`.
    pub fn headline(self, style: Style, verdict: &str, sentence: &str) -> String {
        let lines =
            |end: usize, width: usize| wrap(&format!("{verdict}: {}", &sentence[..end]), width - 2);
        // Cut the sentence at the last semicolon that makes it fit; failing that, at the last
        // colon, comma or space. A list in parentheses stays whole, or it would seem shorter.
        let breaks =
            ["; ", ": ", ", ", " "].into_iter().flat_map(|mark| sentence.rmatch_indices(mark));
        let whole = (sentence.len(), "");
        let count = |end: usize, bracket: char| sentence[..end].matches(bracket).count();
        let breaks = breaks.filter(|(end, _)| count(*end, '(') <= count(*end, ')'));
        let mut ends = [whole].into_iter().chain(breaks);
        let (end, mark) = ends.find(|(end, _)| lines(*end, WIDTH).len() <= 2).unwrap_or(whole);
        let text = lines(end, self.width).join("\n  ");
        let mut out = self.styled(style, verdict) + &text[verdict.len()..] + "\n";
        if end < sentence.len() {
            out += &self.line("details", &sentence[end + mark.len()..]);
        }
        out
    }

    /// Wraps a text to the full width.
    pub fn wrapped(self, style: Style, text: &str) -> String {
        wrap(text, self.width).iter().map(|line| self.styled(style, line) + "\n").collect()
    }

    /// Applies a style to a text, if the terminal has colours.
    pub fn styled(self, style: Style, text: &str) -> String {
        if !self.colours || style == Style::Plain {
            return text.to_string();
        }
        format!("\x1b[{}m{text}\x1b[0m", STYLE_CODES[style as usize])
    }
}

/// Alignment of a table column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Align {
    /// For text.
    Left,
    /// For numbers.
    Right,
}

/// A text table with a header row and aligned columns.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// Heading and alignment of each column.
    pub columns: Vec<(String, Align)>,
    /// The rows, each with one styled cell per column.
    pub rows: Vec<Vec<(String, Style)>>,
    /// The virtual time range of each row, if known. In an HTML report, a click on the row zooms to
    /// it.
    pub times: Vec<Option<[Instant; 2]>>,
}

impl Table {
    /// Creates an empty table with these columns.
    pub fn new(columns: &[(&str, Align)]) -> Table {
        let columns = columns.iter().map(|(name, side)| (name.to_string(), *side)).collect();
        Table { columns, ..Table::default() }
    }

    /// Adds columns of text, which is aligned left.
    #[must_use]
    pub fn texts(mut self, names: &[&str]) -> Table {
        self.columns.extend(names.iter().map(|name| (name.to_string(), Align::Left)));
        self
    }

    /// Adds columns of numbers, which are aligned right.
    #[must_use]
    pub fn numbers(mut self, names: &[&str]) -> Table {
        self.columns.extend(names.iter().map(|name| (name.to_string(), Align::Right)));
        self
    }

    /// Adds a row of unstyled cells.
    ///
    /// # Panics
    /// If the number of cells differs from the number of columns.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.styled_row(cells.into_iter().map(|cell| (cell, Style::Plain)));
    }

    /// Adds a row of styled cells.
    ///
    /// # Panics
    /// If the number of cells differs from the number of columns.
    pub fn styled_row(&mut self, cells: impl IntoIterator<Item = (String, Style)>) {
        let row: Vec<(String, Style)> = cells.into_iter().collect();
        assert_eq!(row.len(), self.columns.len(), "a cell for each column");
        self.rows.push(row);
    }

    /// Wraps the cells of a column onto further rows, so that the table fits into `width` columns.
    #[must_use]
    pub fn wrapping(mut self, column: usize, width: usize) -> Table {
        let others = (0..self.columns.len())
            .filter(|index| *index != column)
            .map(|index| self.width(index) + 2);
        let column_width = width.saturating_sub(others.sum()).max(MIN_WIDTH * 3 / 4);
        for mut row in std::mem::take(&mut self.rows) {
            for line in wrap(&row[column].0, column_width) {
                row[column].0 = line;
                self.rows.push(row.clone());
                row.iter_mut().for_each(|(text, _)| text.clear());
            }
        }
        self
    }

    fn width(&self, column: usize) -> usize {
        let cells = self.rows.iter().map(|row| columns(&row[column].0));
        cells.chain([columns(&self.columns[column].0)]).max().unwrap_or(0)
    }

    /// Renders the table, indented and with a dim header. On a narrow terminal, the last columns
    /// wrap onto further lines.
    pub fn render(&self, indent: usize, terminal: Terminal) -> String {
        let widths: Vec<usize> = (0..self.columns.len()).map(|index| self.width(index)).collect();
        let wrap_indent = indent + 4;
        let limit = if terminal.width < WIDTH { terminal.width } else { usize::MAX };
        // Decide for each column whether it starts a continuation line.
        let mut line_breaks = Vec::new();
        let mut end = indent;
        for (column, width) in widths.iter().enumerate() {
            let breaks = column > 0 && *width > 0 && end + width > limit;
            line_breaks.push(breaks);
            end = if breaks { wrap_indent } else { end } + width + 2;
        }
        let heading = self.columns.iter().map(|(name, _)| (name.clone(), Style::Dim)).collect();
        let mut out = String::new();
        for row in std::iter::once(&heading).chain(&self.rows) {
            let mut line = " ".repeat(indent);
            let mut pending_spaces = 0; // Written only before a text: no line ends in spaces.
            let cells = row.iter().zip(&self.columns).zip(&widths).zip(&line_breaks);
            for ((((text, style), (_, side)), width), starts_line) in cells {
                if *starts_line {
                    out.push_str(&std::mem::replace(&mut line, " ".repeat(wrap_indent)));
                    out.push('\n');
                    pending_spaces = 0;
                }
                let pad = width - columns(text);
                let (before, after) = if *side == Align::Left { (0, pad) } else { (pad, 0) };
                if !text.is_empty() {
                    line.push_str(&" ".repeat(pending_spaces + before));
                    line.push_str(&terminal.styled(*style, text));
                    pending_spaces = after + 2;
                } else {
                    pending_spaces += width + 2;
                }
            }
            if !line.trim().is_empty() {
                out.push_str(&line);
                out.push('\n');
            }
        }
        out
    }
}

/// Escapes a text for SVG content and attributes. Drops characters that XML cannot
/// represent.
pub fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            c if c.is_control() && c != '\n' || "\u{fffe}\u{ffff}".contains(c) => {}
            c => out.push(c),
        }
    }
    out
}

/// Whether a character acts on a terminal or is invisible, as a bidirectional override is. `std`
/// does not tell Unicode's format characters from the combining marks that many scripts need.
fn is_hidden(letter: char) -> bool {
    letter.is_control() && !matches!(letter, '\n' | '\t')
        || matches!(
            u32::from(letter),
            0xad | 0x34f | 0x61c | 0x115f | 0x1160 | 0x180e | 0x3164 | 0xfeff | 0xffa0
                | 0x200b..=0x200f | 0x2028..=0x202e | 0x2060..=0x206f | 0xfff9..=0xfffb
                | 0x13430..=0x1343f | 0x1bca0..=0x1bca3 | 0x1d173..=0x1d17a | 0xe0000..=0xe0fff
        )
}

/// Escapes control and format characters in a part of a report, so that its width is known.
#[inline]
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        if is_hidden(letter) {
            shown.extend(letter.escape_unicode());
        } else {
            shown.push(letter);
        }
    }
    shown
}

/// Escapes the control and format characters that are left in a text for standard output or
/// standard error, apart from our colours. The escapes are those of JSON, which keeps its value.
pub(crate) fn for_terminal(text: &str) -> String {
    let has_colours = std::io::stdout().is_terminal();
    let mut shown = String::with_capacity(text.len());
    for (at, letter) in text.char_indices() {
        let is_style = || {
            let codes = text[at..].strip_prefix("\x1b[").and_then(|rest| rest.split_once('m'));
            has_colours && codes.is_some_and(|(code, _)| STYLE_CODES.contains(&code))
        };
        if is_hidden(letter) && !is_style() {
            shown.extend(
                letter.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")),
            );
        } else {
            shown.push(letter);
        }
    }
    shown
}

/// Returns the width of a text in terminal columns.
pub fn columns(text: &str) -> usize {
    text.width()
}

/// Wraps a text at spaces into lines of at most `width` columns.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let line = lines.last_mut().expect("there is always a line");
        if line.is_empty() {
            line.push_str(word);
        } else if columns(line) + 1 + columns(word) <= width {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(word.to_string());
        }
    }
    lines
}

/// Renders `label` followed by `text`, which is wrapped with a hanging indent.
pub fn labelled(
    label: &str,
    text: &str,
    indent: usize,
    label_width: usize,
    terminal: Terminal,
) -> String {
    let left = indent + label_width;
    let mut out = String::new();
    for (number, line) in wrap(text, terminal.width - left).into_iter().enumerate() {
        let label = if number == 0 { label } else { "" };
        let pad = " ".repeat(label_width.saturating_sub(columns(label)));
        let label =
            if label.is_empty() { String::new() } else { terminal.styled(Style::Dim, label) };
        out.push_str(&format!("{}{label}{pad}{line}\n", " ".repeat(indent)));
    }
    out
}

/// Renders each entry as [`labelled`] does.
pub fn labelled_list(
    entries: &[(&str, String)],
    indent: usize,
    label_width: usize,
    terminal: Terminal,
) -> String {
    entries
        .iter()
        .map(|(label, text)| labelled(label, text, indent, label_width, terminal))
        .collect()
}
