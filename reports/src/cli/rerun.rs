//! The last line of a report on many runs: the command that repeats it.

use stormglass_harness::command::options::Options;

use crate::shell;

/// Options that do not change a result. Some refuse to write their files a second time.
const LEFT_OUT: [&str; 10] =
    ["out", "markdown", "sarif", "resume", "case", "junit", "html", "jobs", "quiet", "verbose"];

/// Returns the command line of the `options`, or `None` if that prints JSON.
pub(super) fn command(options: &Options) -> Option<String> {
    let mut words = Vec::from_iter(options.command.split(' ').map(String::from));
    for given in &options.given {
        match given.definition.get_long() {
            Some("json") => return None,
            Some(option) if LEFT_OUT.contains(&option) => {}
            _ => words.extend(given.words()),
        }
    }
    Some(shell::command(&words))
}
