//! Atomic file output: data goes to a temporary file, which is renamed into place when complete.

use std::fs::{self, File};
use std::io::{BufWriter, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};

use crate::stderr::note;
use crate::text::page::for_terminal;
use crate::text::words;

/// Path that denotes standard output.
pub const STDOUT: &str = "-";

/// A file that could not be written.
#[derive(Clone, Debug)]
pub struct Unwritable {
    /// Path of the file, for display.
    pub path: String,
    /// The problem, such as "cannot be written: permission denied".
    pub message: String,
}

impl Unwritable {
    /// Describes an I/O error that occurred while writing `path`.
    pub fn new(path: &Path, error: &std::io::Error) -> Unwritable {
        let reason = match error.kind() {
            ErrorKind::NotFound => "its folder does not exist".to_string(),
            _ => describe_io_error(error),
        };
        Unwritable {
            path: path.display().to_string(),
            message: format!("cannot be written: {reason}"),
        }
    }
}

impl std::fmt::Display for Unwritable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.path, self.message)
    }
}

/// Describes an I/O error in plain words, without the OS error number.
pub fn describe_io_error(error: &std::io::Error) -> String {
    let reason = match error.kind() {
        ErrorKind::NotFound => "no such file",
        ErrorKind::IsADirectory => "it is a folder",
        ErrorKind::NotADirectory => "a part of its path is a file, not a folder",
        ErrorKind::PermissionDenied => "permission denied",
        ErrorKind::StorageFull => "no space left on the disk",
        _ => {
            let text = error.to_string();
            return text.split(" (os error").next().unwrap_or_default().to_lowercase();
        }
    };
    reason.to_string()
}

/// A file that is being written. The first error is stored until [`Output::finish`] reports it.
pub struct Output {
    path: PathBuf,
    /// Temporary file; `None` for standard output, devices and pipes, which cannot be renamed.
    temp_path: Option<PathBuf>,
    writer: Option<BufWriter<Box<dyn Write>>>,
    bytes_written: u64,
    error: Option<std::io::Error>,
}

impl Output {
    /// Opens the file at a path; `-` is standard output.
    pub fn new(path: &Path) -> Output {
        let (temp_path, writer, error) = match open(path) {
            Ok((temporary, target)) => (temporary, Some(BufWriter::new(target)), None),
            Err(error) => (None, None, Some(error)),
        };
        Output { path: path.to_path_buf(), temp_path, writer, bytes_written: 0, error }
    }

    /// Appends bytes. Does nothing after an error.
    pub fn write(&mut self, bytes: &[u8]) {
        if let (Some(writer), None) = (&mut self.writer, &self.error) {
            let is_shown = self.path == *STDOUT && std::io::stdout().is_terminal();
            self.error = if is_shown && let Ok(text) = str::from_utf8(bytes) {
                writer.write_all(for_terminal(text).as_bytes()).err()
            } else {
                writer.write_all(bytes).err()
            };
            self.bytes_written += bytes.len() as u64;
        }
    }

    /// Renames the file into place, and returns its size in bytes.
    ///
    /// # Errors
    /// Returns the first error since the file was opened. The temporary file is then removed.
    pub fn finish(mut self) -> Result<u64, Unwritable> {
        let flushed = self.writer.take().map_or(Ok(()), |mut writer| writer.flush());
        let written = self.error.take().map_or(flushed, Err);
        let renamed = written.and_then(|()| match &self.temp_path {
            Some(temp_path) => fs::rename(temp_path, resolve_links(&self.path)),
            None => Ok(()),
        });
        match renamed {
            // The reader, e.g. `head`, closed the pipe early.
            Err(error) if self.temp_path.is_none() && error.kind() == ErrorKind::BrokenPipe => {
                Ok(())
            }
            result => result.map_err(|error| Unwritable::new(&self.path, &error)),
        }?;
        self.temp_path = None;
        Ok(self.bytes_written)
    }

    /// Calls [`Output::finish`], and reports the written file if standard error is a terminal.
    ///
    /// # Errors
    /// As [`Output::finish`].
    pub fn finish_and_report(self) -> Result<(), Unwritable> {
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
        if let Some(temp_path) = &self.temp_path {
            // The incomplete file is useless, and an error here cannot be handled.
            let _ = fs::remove_file(temp_path);
        }
    }
}

/// Writes a whole file atomically.
///
/// # Errors
/// If the file cannot be written. An existing file is then left unchanged.
pub fn write(path: &Path, bytes: &[u8]) -> Result<(), Unwritable> {
    let mut output = Output::new(path);
    output.write(bytes);
    output.finish().map(|_| ())
}

/// Formats a value as indented JSON with a trailing newline.
#[cfg(feature = "cli")]
pub fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string_pretty(value).expect("reports are plain data") + "\n"
}

/// Reads a text file.
///
/// # Errors
/// If the file cannot be read or is not text. The message includes the path.
pub fn read(path: &Path) -> Result<String, String> {
    let bytes = fs::read(path).map_err(|error| unreadable(path, &error))?;
    stormglass_text::decode(&bytes).map_err(|error| format!("{}: {error}", path.display()))
}

pub(crate) fn unreadable(path: &Path, error: &std::io::Error) -> String {
    format!("{}: cannot be read: {}", path.display(), describe_io_error(error))
}

/// Resolves symlinks, so that the rename replaces the target and not the link.
pub(crate) fn resolve_links(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.to_path_buf())
}

/// Whether two paths lead to one file, which need not exist yet.
#[cfg(feature = "cli")]
pub(crate) fn is_same_file(first: &Path, second: &Path) -> bool {
    #[cfg(unix)]
    if let (Ok(first), Ok(second)) = (first.metadata(), second.metadata()) {
        use std::os::unix::fs::MetadataExt;
        return first.dev() == second.dev() && first.ino() == second.ino();
    }
    let real = |path: &Path| {
        let path = Path::new(".").join(path);
        path.ancestors().find_map(|known| {
            let rest = path.strip_prefix(known).ok()?;
            Some(fs::canonicalize(known).ok()?.join(rest))
        })
    };
    real(first) == real(second)
}

/// Excludes other processes from updating a shared file, until it is dropped. The lock has a file
/// of its own, because an update replaces the shared one.
#[cfg(feature = "cli")]
pub(crate) struct UpdateLock {
    path: PathBuf,
    file: File,
}

#[cfg(feature = "cli")]
impl UpdateLock {
    /// Waits for the lock of the file `shared`, and creates its folder if necessary.
    pub(crate) fn acquire(shared: &Path) -> std::io::Result<UpdateLock> {
        shared.parent().map_or(Ok(()), fs::create_dir_all)?;
        let path = resolve_links(shared).with_added_extension("lock.part");
        loop {
            let file = File::create(&path)?;
            file.lock()?;
            if file.metadata()?.len() == 0 {
                return Ok(UpdateLock { path, file });
            }
        }
    }
}

#[cfg(feature = "cli")]
impl Drop for UpdateLock {
    fn drop(&mut self) {
        // The length tells those who wait for this file that it is gone, so they open the next.
        let _ = fs::remove_file(&self.path).and_then(|()| self.file.set_len(1));
    }
}

/// Returns the path of the temporary file, if there is one, and the writer.
fn open(path: &Path) -> std::io::Result<(Option<PathBuf>, Box<dyn Write>)> {
    if path == Path::new(STDOUT) {
        return Ok((None, Box::new(std::io::stdout())));
    }
    let target = resolve_links(path);
    match fs::metadata(&target) {
        Ok(metadata) if metadata.is_dir() => return Err(ErrorKind::IsADirectory.into()),
        Ok(metadata) if !metadata.is_file() => {
            return Ok((None, Box::new(fs::OpenOptions::new().write(true).open(target)?)));
        }
        _ => {}
    }
    // The process ID keeps concurrent writers of the same file apart.
    let temp_path = target.with_added_extension(format!("{}.part", std::process::id()));
    let file = File::create(&temp_path)?;
    Ok((Some(temp_path), Box::new(file)))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Output, write};

    #[test]
    fn a_file_is_there_as_a_whole_or_not_at_all() {
        let folder = std::env::temp_dir().join(format!("stormglass-output-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let path = folder.join("a.txt");
        let names = || std::fs::read_dir(&folder).unwrap().count();
        write(&path, b"old").unwrap();
        let mut output = Output::new(&path);
        output.write(b"new");
        assert_eq!(std::fs::read(&path).unwrap(), b"old", "not yet");
        drop(output);
        assert_eq!((std::fs::read(&path).unwrap().as_slice(), names()), (&b"old"[..], 1));
        write(&path, b"new").unwrap();
        assert_eq!((std::fs::read(&path).unwrap().as_slice(), names()), (&b"new"[..], 1));
        let text = |path: &Path| write(path, b"x").unwrap_err().to_string();
        assert!(text(&folder).ends_with("cannot be written: it is a folder"));
        assert!(text(&folder.join("no/a.txt")).ends_with("its folder does not exist"));
        std::fs::remove_dir_all(&folder).unwrap();
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn devices_are_not_replaced() {
        write(Path::new("/dev/null"), b"x").unwrap();
        let full = write(Path::new("/dev/full"), b"x").unwrap_err().to_string();
        assert_eq!(full, "/dev/full: cannot be written: no space left on the disk");
    }
}
