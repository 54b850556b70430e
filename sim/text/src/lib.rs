//! Turns the bytes of a user's file into text. Every reader of such files uses this crate.
//!
//! A file is UTF-8, unless its byte order mark says UTF-16. No other encoding is guessed, and no
//! byte is replaced. Lines end with LF, CRLF or CR. [`decode`] takes a whole file, and a
//! [`LineDecoder`] a stream.

#![warn(missing_docs)]

use std::fmt;

use encoding_rs::{Decoder, DecoderResult, Encoding};

#[cfg(test)]
mod tests;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The error for bytes that are not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotText {
    /// The line of the first such byte, from 1.
    pub line: usize,
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} is not UTF-8 text; save the file as UTF-8", self.line)
    }
}

impl std::error::Error for NotText {}

/// Returns the text of a whole file, with `\n` as its line end.
///
/// # Errors
/// If the file is not text.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let mut lines = Vec::new();
    LineDecoder::default().push(bytes, true, &mut lines)?;
    Ok(as_text(&lines, 1)?.replace("\r\n", "\n"))
}

/// Returns what is legible of a file or of its start. This serves only to recognise its kind.
pub fn preview(bytes: &[u8]) -> String {
    let mut lines = Vec::new();
    _ = LineDecoder::default().push(bytes, true, &mut lines);
    String::from_utf8_lossy(&lines).into_owned()
}

/// Returns lines from a [`LineDecoder`] as text. `first_line` is the number of the first.
///
/// # Errors
/// If they are not UTF-8.
pub fn as_text(lines: &[u8], first_line: usize) -> Result<&str, NotText> {
    // UTF-16 without a mark would pass as UTF-8 with a NUL beside each letter.
    if first_line == 1 && lines.iter().take(2).any(|byte| *byte == 0) {
        return Err(NotText { line: 1 });
    }
    str::from_utf8(lines)
        .map_err(|error| NotText { line: first_line + count_lines(&lines[..error.valid_up_to()]) })
}

/// Counts the line ends.
pub fn count_lines(lines: &[u8]) -> usize {
    memchr::memchr_iter(b'\n', lines).count()
}

/// Turns the parts of a file into whole lines in UTF-8, each of which ends with LF or CRLF.
///
/// Without a byte order mark, bytes pass unchecked, because a dump of a topic can have binary
/// values. CRLF stays, because it is data within a quoted cell. So is a CR alone, unless the first
/// line ends with one.
#[derive(Default)]
pub struct LineDecoder {
    has_begun: bool,
    transcoder: Option<Decoder>,
    /// `None` before the first line end.
    line_end: Option<LineEnd>,
    /// The incomplete last line.
    rest: Vec<u8>,
    /// Number of lines before `rest`.
    lines: usize,
}

impl LineDecoder {
    /// Returns the length of the incomplete line that is held back.
    pub fn pending(&self) -> usize {
        self.rest.len()
    }

    /// Takes the next bytes, and appends the lines that they complete. The first call needs at
    /// least three bytes, unless it is the last.
    ///
    /// # Errors
    /// If the bytes contradict the file's byte order mark.
    pub fn push(&mut self, bytes: &[u8], is_last: bool, out: &mut Vec<u8>) -> Result<(), NotText> {
        let is_valid = self.transcode(bytes, is_last);
        let is_last = is_last || !is_valid;
        self.convert_line_ends(is_last);
        let last_end = self.line_end.and(memchr::memrchr(b'\n', &self.rest));
        let complete = last_end.map_or(0, |at| at + 1);
        let lines = if is_last { &self.rest[..] } else { &self.rest[..complete] };
        let mut start = 0;
        // Files that were joined with `cat` keep their marks.
        for at in memchr::memmem::find_iter(lines, BYTE_ORDER_MARK) {
            if at == 0 || lines[at - 1] == b'\n' {
                out.extend_from_slice(&lines[start..at]);
                start = at + BYTE_ORDER_MARK.len();
            }
        }
        out.extend_from_slice(&lines[start..]);
        self.lines += count_lines(lines);
        self.rest.drain(..lines.len());
        if is_valid { Ok(()) } else { Err(NotText { line: self.lines + 1 }) }
    }

    /// Appends the bytes to `rest`. Returns false, and stops, if one is invalid.
    fn transcode(&mut self, bytes: &[u8], is_last: bool) -> bool {
        if !self.has_begun {
            self.has_begun = true;
            self.transcoder = Encoding::for_bom(bytes).map(|(encoding, _)| encoding.new_decoder());
        }
        let Some(decoder) = &mut self.transcoder else {
            self.rest.extend_from_slice(bytes);
            return true;
        };
        let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text = String::with_capacity(capacity.unwrap_or_default());
        let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);
        self.rest.extend_from_slice(text.as_bytes());
        result == DecoderResult::InputEmpty
    }

    fn convert_line_ends(&mut self, is_last: bool) {
        // The last two bytes can be the start of a line end.
        let known = self.rest.len().saturating_sub(if is_last { 0 } else { 2 });
        if self.line_end.is_none() {
            let first_end = memchr::memchr2(b'\r', b'\n', &self.rest[..known]);
            self.line_end = first_end.map(|at| LineEnd::at_start_of(&self.rest[at..]));
        }
        match self.line_end {
            Some(LineEnd::Cr) => {
                for at in 0..known {
                    if self.rest[at] == b'\r' && self.rest.get(at + 1) != Some(&b'\n') {
                        self.rest[at] = b'\n';
                    }
                }
            }
            Some(LineEnd::CrCrLf) => {
                let is_kept = |at: &usize| !self.rest[*at..].starts_with(b"\r\r\n");
                self.rest = (0..self.rest.len()).filter(is_kept).map(|at| self.rest[at]).collect();
            }
            Some(LineEnd::LfOrCrLf) | None => {}
        }
    }
}

/// The bytes that end the lines of a file.
#[derive(Clone, Copy, Debug)]
enum LineEnd {
    LfOrCrLf,
    Cr,
    /// Windows adds a CR to the CRLF of a program that writes in text mode, as Python's `csv` does.
    CrCrLf,
}

impl LineEnd {
    fn at_start_of(bytes: &[u8]) -> LineEnd {
        match bytes {
            [b'\n', ..] | [b'\r', b'\n', ..] => LineEnd::LfOrCrLf,
            [b'\r', b'\r', b'\n', ..] => LineEnd::CrCrLf,
            _ => LineEnd::Cr,
        }
    }
}
