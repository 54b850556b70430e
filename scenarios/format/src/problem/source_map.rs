//! Marker comments in a SQL script that was concatenated from several files. Like `#line` in C,
//! they map each line back to its file. They are part of the script's text, so they survive in
//! saved cases and when statements are edited.

use std::fmt;
use std::ops::Range;

use crate::problem::{Diagnostic, SourceLocation};

/// Marker followed by the line number and the file name of the next line.
pub const LINE_MARK: &str = "--#line ";
/// Marker followed by the name of a project file that is not part of the script.
pub const LEFT_OUT_MARK: &str = "--#left-out ";
/// Marker followed by the name of a project file that affects the job but could not be parsed. A
/// line number can follow after a colon.
pub const UNREAD_MARK: &str = "--#unread ";
/// Marker followed by the name of a manifest that deploys each new version of the job without
/// state.
pub const STATELESS_MARK: &str = "--#stateless ";

/// A line in one of the user's files. It displays the file name only if the script consists of
/// several files.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScriptPlace {
    /// Name of the file.
    pub file: String,
    /// Line number, counted from 1.
    pub line: usize,
    is_joined: bool,
}

impl ScriptPlace {
    /// Locates the byte at `offset` in `text`. `script` is the file name to use if no marker names
    /// another.
    pub fn new(script: &str, text: &str, offset: usize) -> ScriptPlace {
        // Search the preceding lines backwards for the nearest marker.
        let before = text[..text.floor_char_boundary(offset)].rsplit('\n').skip(1);
        let marked = before.clone().enumerate().find_map(|(distance, comment)| {
            let (first, file) = comment.strip_prefix(LINE_MARK)?.split_once(' ')?;
            let line = first.parse::<usize>().ok()?.checked_add(distance)?.max(1);
            Some(ScriptPlace { file: file.into(), line, is_joined: true })
        });
        let line = before.count() + 1;
        marked.unwrap_or(ScriptPlace { file: script.into(), line, is_joined: false })
    }

    /// Returns the file name if the script was concatenated from several files.
    pub fn joined_file(self) -> Option<String> {
        self.is_joined.then_some(self.file)
    }

    /// Returns ` of a.sql`, or nothing if the script is one file.
    pub fn of_file(&self) -> String {
        if self.is_joined { format!(" of {}", self.file) } else { String::new() }
    }
}

impl fmt::Display for ScriptPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}{}", self.line, self.of_file())
    }
}

impl Diagnostic {
    /// Sets the location to a range of the script, mapped back to the original file and line.
    pub fn in_script(self, text: &str, range: Range<usize>) -> Diagnostic {
        let ScriptPlace { file, line, .. } = ScriptPlace::new(&self.source, text, range.start);
        let location = SourceLocation { line, ..SourceLocation::from_range(text, range) };
        Diagnostic { source: file, ..self }.at(location)
    }
}

/// Returns the rest of each line that begins with a mark.
pub fn marked<'a>(text: &'a str, mark: &str) -> Vec<&'a str> {
    text.lines().filter_map(|line| line.strip_prefix(mark)).collect()
}

/// Returns the reason why a script is inconclusive if some of its project's files could not be
/// parsed.
pub fn unread_reason(text: &str) -> Option<String> {
    let places = marked(text, UNREAD_MARK);
    let files = places.iter().map(|place| match place.rsplit_once(':') {
        Some((file, line)) if line.parse::<usize>().is_ok() => file,
        _ => place,
    });
    let (first, file_list) = (places.first()?, Vec::from_iter(files).join(","));
    let (subject, them) = match places.len() {
        1 => (format!("{first} has"), "it"),
        count => (format!("{count} files have"), "them"),
    };
    Some(format!(
        "{subject} SQL or Flink settings that could not be read; `--exclude {file_list}` checks \
         the job without {them}"
    ))
}

/// Returns the markers that concern the whole project, each preceded by a line break.
pub(crate) fn project_marks(text: &str) -> String {
    let marks = [LEFT_OUT_MARK, UNREAD_MARK, STATELESS_MARK];
    let is_mark = |line: &&str| marks.iter().any(|mark| line.starts_with(mark));
    text.lines().filter(is_mark).flat_map(|line| ["\n", line]).collect()
}
