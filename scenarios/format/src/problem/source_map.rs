//! The comments by which a script that was joined from several files names them, like `#line` in C.
//! They are part of its text, so they survive in cases, and when statements are edited.

use std::fmt;
use std::ops::Range;

use crate::problem::{Diagnostic, SourceLocation};

/// Precedes the number and the file of the next line.
pub const LINE_MARK: &str = "--#line ";
/// Precedes the name of a file of the project that is no part of the script.
pub const LEFT_OUT_MARK: &str = "--#left-out ";
/// Precedes the name of a file of the project that bears on the job, but is not understood. Its
/// line can follow after a colon.
pub const UNREAD_MARK: &str = "--#unread ";
/// Precedes the name of a manifest that starts each new version of the job without its state.
pub const STATELESS_MARK: &str = "--#stateless ";

/// A line of one of the user's files. Its text names the file unless the script has no other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScriptPlace {
    pub file: String,
    /// Counted from 1.
    pub line: usize,
    is_joined: bool,
}

impl ScriptPlace {
    /// Locates a byte of the script that is named `script`.
    pub fn new(script: &str, text: &str, offset: usize) -> ScriptPlace {
        let before = text[..text.floor_char_boundary(offset)].rsplit('\n').skip(1);
        let marked = before.clone().enumerate().find_map(|(distance, comment)| {
            let (first, file) = comment.strip_prefix(LINE_MARK)?.split_once(' ')?;
            let line = first.parse::<usize>().ok()?.checked_add(distance)?.max(1);
            Some(ScriptPlace { file: file.into(), line, is_joined: true })
        });
        let line = before.count() + 1;
        marked.unwrap_or(ScriptPlace { file: script.into(), line, is_joined: false })
    }

    /// Returns the file, unless the script is one file.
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
    /// Places the error at a range of the script that is its source.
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

/// Returns the sentence on the files that keep a joined script from being judged.
pub fn unread_reason(text: &str) -> Option<String> {
    let places = marked(text, UNREAD_MARK);
    let files = places.iter().map(|place| match place.rsplit_once(':') {
        Some((file, line)) if line.parse::<usize>().is_ok() => file,
        _ => place,
    });
    let (first, all) = (places.first()?, Vec::from_iter(files).join(","));
    let (subject, them) = match places.len() {
        1 => (format!("{first} has"), "it"),
        count => (format!("{count} files have"), "them"),
    };
    Some(format!(
        "{subject} SQL or settings of Flink that are not read; `--exclude {all}` judges the job \
         without {them}"
    ))
}

/// Returns the comments that concern the whole project, each after a line break.
pub(crate) fn project_marks(text: &str) -> String {
    let marks = [LEFT_OUT_MARK, UNREAD_MARK, STATELESS_MARK];
    let is_mark = |line: &&str| marks.iter().any(|mark| line.starts_with(mark));
    text.lines().filter(is_mark).flat_map(|line| ["\n", line]).collect()
}
