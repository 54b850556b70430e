//! The baseline: a committed file of known failures, which do not fail a campaign.
//!
//! Each line is `JOB: SIGNATURE`, optionally followed by ` # ` and a comment. Lines that begin with
//! `#` are comments.

use std::path::{Path, PathBuf};

use stormglass_runner::verdict::Verdict;

use super::args::ReportArgs;
use super::folder::CommandEnd;
use super::tally::Tally;
use crate::case_file;
use crate::exit::CommandError;
use crate::output::{self, Unwritable};

const HEADER: &str = "# Known failures, as JOB: SIGNATURE. Only other failures fail a campaign.\n";

/// The lines of a baseline file.
#[derive(Default)]
pub(super) struct Baseline {
    /// The path of the file, if the campaign rewrites it.
    update: Option<PathBuf>,
    text: String,
}

/// Returns a line without its comment.
fn entry(line: &str) -> &str {
    if line.starts_with('#') { "" } else { line.split(" # ").next().unwrap_or(line).trim() }
}

/// Returns the signature in a line, if the line is about this job.
fn signature<'a>(line: &'a str, tally: &Tally) -> Option<&'a str> {
    entry(line).strip_prefix(&tally.scenario)?.strip_prefix(": ")
}

impl Baseline {
    /// Reads the file at `path`, which need not exist if it is to be updated.
    pub(super) fn read(path: Option<&Path>, is_updated: bool) -> Result<Baseline, CommandError> {
        let text = match path {
            Some(path) if path.exists() || !is_updated => output::read(path)
                .map_err(|error| format!("{error}\nhelp: --update-baseline creates the file"))?,
            None if is_updated => {
                return Err("--update-baseline needs a file\nhelp: add --baseline FILE".into());
            }
            _ => HEADER.into(),
        };
        for (number, line) in (1..).zip(text.lines().map(entry)) {
            if let Some(path) = path.filter(|_| !line.is_empty() && !line.contains(": ")) {
                let help = "write JOB: SIGNATURE, as --update-baseline does";
                let place = format!("{}:{number}", path.display());
                return Err(format!("{place}: `{line}` is not a failure\nhelp: {help}").into());
            }
        }
        Ok(Baseline { update: path.filter(|_| is_updated).map(Path::to_path_buf), text })
    }

    /// Marks the known failures of a job in its tally.
    pub(super) fn apply_to(&self, tally: &mut Tally) {
        let known = self.text.lines().filter_map(|line| signature(line, tally));
        tally.known = known.map(String::from).collect();
    }

    /// Finds the resolved failures of a finished job. If an update was requested, removes them,
    /// adds the new ones, and writes the file. Other lines stay as they are.
    pub(super) fn conclude(
        &mut self,
        tally: &mut Tally,
        args: &ReportArgs,
        end: Option<CommandEnd>,
    ) -> Result<(), Unwritable> {
        let mut seen = Vec::from_iter(tally.failures.iter().map(|group| group.signature.id()));
        seen.extend(tally.pinned.values().flat_map(|run| run.signatures.clone()));
        if matches!(end, Some(CommandEnd::Complete | CommandEnd::TimeLimit))
            && is_conclusive(tally, args)
        {
            tally.resolved = tally.known.iter().filter(|id| !seen.contains(id)).cloned().collect();
        }
        let Some(path) = &self.update else { return Ok(()) };
        let is_resolved = |id| tally.resolved.iter().any(|resolved| resolved == id);
        let kept =
            self.text.lines().filter(|line| !signature(line, tally).is_some_and(is_resolved));
        let mut text = String::from_iter(kept.map(|line| format!("{line}\n")));
        for id in seen {
            if tally.known.insert(id.clone()) {
                text += &format!("{}: {id}\n", tally.scenario);
            }
        }
        tally.known.retain(|id| !tally.resolved.contains(id));
        self.text = text;
        case_file::write(path, &self.text)
    }
}

/// Whether the absence of a failure means something. In a shard it does not, because another may
/// show the failure.
fn is_conclusive(tally: &Tally, args: &ReportArgs) -> bool {
    let share = Verdict::of_inconclusive(tally.inconclusive, tally.runs, args.max_inconclusive);
    let mut policy = args.policy.clone();
    policy.require.clear();
    !tally.is_shard
        && tally.missing.is_empty()
        && tally.inconclusive < tally.runs
        && share == Verdict::Passed
        && tally.pinned.values().all(|run| run.verdict != Verdict::Inconclusive)
        && tally.obligations.untested(Some(tally.runs), &policy).gaps.is_empty()
}
