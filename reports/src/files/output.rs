//! Files that are written beside their place and renamed: they are there as a whole or not at all.

use std::fs::{self, File};
use std::io::{BufWriter, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};

use stormglass_format::problem::Problem;

use super::unwritable;
use crate::stderr::note;
use crate::words;

#[cfg(test)]
mod tests;

/// The name that stands for standard output.
pub(crate) const STDOUT: &str = "-";

/// A file that is being written. The first error is kept until [`Output::finish`] reports it.
pub(crate) struct Output {
    path: PathBuf,
    /// Where it is written until it is complete; none for standard output, devices and pipes, which
    /// cannot be renamed.
    part: Option<PathBuf>,
    to: Option<BufWriter<Box<dyn Write>>>,
    bytes: u64,
    failed: Option<std::io::Error>,
}

impl Output {
    /// Opens the file at a path; `-` is standard output.
    pub(crate) fn new(path: &Path) -> Output {
        let (part, to, failed) = match open(path) {
            Ok((part, to)) => (part, Some(BufWriter::new(to)), None),
            Err(error) => (None, None, Some(error)),
        };
        Output { path: path.to_path_buf(), part, to, bytes: 0, failed }
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        if let (Some(to), None) = (&mut self.to, &self.failed) {
            self.failed = to.write_all(bytes).err();
            self.bytes += bytes.len() as u64;
        }
    }

    /// Puts the file in its place, and returns its size in bytes.
    ///
    /// # Errors
    /// The first error since it was opened. Nothing is left behind then.
    pub(crate) fn finish(mut self) -> Result<u64, Problem> {
        let flushed = self.to.take().map_or(Ok(()), |mut to| to.flush());
        let written = self.failed.take().map_or(flushed, Err);
        let placed = written.and_then(|()| match &self.part {
            Some(part) => fs::rename(part, resolved(&self.path)),
            None => Ok(()),
        });
        match placed {
            // `| head` has read enough.
            Err(error) if self.part.is_none() && error.kind() == ErrorKind::BrokenPipe => Ok(()),
            placed => placed.map_err(|error| unwritable(&self.path, &error)),
        }?;
        self.part = None;
        Ok(self.bytes)
    }

    /// The same, and says so on a terminal.
    ///
    /// # Errors
    /// As [`Output::finish`].
    pub(crate) fn finish_and_tell(self) -> Result<(), Problem> {
        let path = self.path.clone();
        let bytes = self.finish()?;
        if std::io::stderr().is_terminal() && path != Path::new(STDOUT) {
            note!("wrote {}, {}", path.display(), words::bytes(bytes));
        }
        Ok(())
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if let Some(part) = &self.part {
            // What is incomplete has no use, and an error here has no remedy.
            let _ = fs::remove_file(part);
        }
    }
}

/// Writes a whole file.
///
/// # Errors
/// If it cannot be written; a file that was there before is left as it was.
pub(crate) fn write(path: &Path, bytes: &[u8]) -> Result<(), Problem> {
    let mut output = Output::new(path);
    output.write(bytes);
    output.finish().map(|_| ())
}

/// The file that a path leads to: a link stays a link.
fn resolved(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.to_path_buf())
}

fn open(path: &Path) -> std::io::Result<(Option<PathBuf>, Box<dyn Write>)> {
    if path == Path::new(STDOUT) {
        return Ok((None, Box::new(std::io::stdout())));
    }
    let place = resolved(path);
    match fs::metadata(&place) {
        Ok(there) if there.is_dir() => return Err(ErrorKind::IsADirectory.into()),
        Ok(there) if !there.is_file() => {
            return Ok((None, Box::new(fs::OpenOptions::new().write(true).open(place)?)));
        }
        _ => {}
    }
    // Two processes that write the same file do not write into the same part.
    let part = place.with_added_extension(format!("{}.part", std::process::id()));
    let file = File::create(&part)?;
    Ok((Some(part), Box::new(file)))
}
