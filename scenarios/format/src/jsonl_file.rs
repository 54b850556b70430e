//! Files of JSON lines: each line that is not empty is a record.

use stormglass_engine::api::component::{Record, Spout};
use stormglass_sim::time::Instant;

use crate::problem::{Diagnostic, SourceLocation};

/// Returns at most `limit` records of the file `name`.
///
/// # Errors
/// If one of the `readers` refuses a record.
pub(crate) fn records<'a>(
    name: &str,
    text: &'a str,
    readers: &[&dyn Spout],
    limit: usize,
) -> Result<Vec<&'a str>, Diagnostic> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let check = |(index, line): (usize, &'a str)| {
        let record = Record::new(Instant::ZERO, line);
        let Some(why) = readers.iter().find_map(|spout| spout.check_record(&record).err()) else {
            return Ok(line);
        };
        let start: usize = text.split_inclusive('\n').take(index).map(str::len).sum();
        let place = SourceLocation::from_range(text, start..start + line.len());
        let help = "write one JSON object per line, whose fields fit the declared columns";
        Err(Diagnostic::new(name, why.0).at(place).help(help))
    };
    lines.take(limit).map(check).collect()
}
