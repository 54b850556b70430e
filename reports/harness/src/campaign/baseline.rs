//! The baseline: a committed file of known failures, which do not fail a campaign.
//!
//! After the version, each line is `JOB: SIGNATURE`, optionally followed by ` | rows: ` and an
//! [`Extent`], and by ` # ` and a comment. Lines that begin with `#` are comments. `JOB` is the
//! identity of a job, with paths from the folder of the baseline, or `**/NAME` for the only job of
//! that name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use stormglass_runner::stored::{self, Format};
use stormglass_runner::verdict::Verdict;

use self::text::{EXTENT, HEADER, entry, extent};
use super::args::ReportArgs;
use super::folder::CommandEnd;
use super::results::JobResults;
use super::tally::{Extent, Tally};
use crate::command::guard::{self, FileKind};
use crate::command::job_id::project_root;
use crate::command::job_reference::{JobReference, relative};
use crate::exit::CommandError;
use crate::output::{self, Unwritable, UpdateLock};
use crate::stderr::note;

#[cfg(test)]
mod tests;
pub(crate) mod text;

/// The prefix of a job that is known only by its name.
const BY_NAME: &str = "**/";

/// The lines of a baseline file.
#[derive(Default)]
pub(super) struct Baseline {
    /// The path without links. It is empty if the campaign has no baseline.
    path: PathBuf,
    is_updated: bool,
    text: String,
    /// For each job of the campaign, what its lines call it: first its identity.
    jobs: Vec<Vec<String>>,
}

/// Returns the signature in a line, if the line is about the job with these `names`.
fn signature<'a>(line: &'a str, names: &[String]) -> Option<&'a str> {
    names.iter().find_map(|name| entry(line).strip_prefix(name)?.strip_prefix(": "))
}

/// Failures by their signatures.
type Failures = BTreeMap<String, Option<Extent>>;

/// Returns the failures that a text has for the job with these `names`.
fn known_failures(text: &str, names: &[String]) -> Failures {
    let failure = |line| Some((signature(line, names)?.into(), extent(line).ok()?));
    text.lines().filter_map(failure).collect()
}

/// Returns the text of a baseline in today's version. A missing file has no failures.
fn read_text(path: &Path) -> Result<String, String> {
    if !path.exists() {
        return Ok(format!("{}{HEADER}\n", Format::Baseline.version_line()));
    }
    let text = output::read(path)?;
    let migrated = stored::migrate_baseline(&text);
    let migrated = migrated.map_err(|why| format!("{}: {why}", path.display()))?;
    for (number, line) in (1..).zip(text.lines()) {
        let place = format!("{}:{number}", path.display());
        let failure = entry(line);
        if !failure.is_empty() && !failure.contains(": ") {
            let help = "write JOB: SIGNATURE, as --update-baseline does";
            return Err(format!("{place}: `{failure}` is not a failure\nhelp: {help}"));
        }
        if let Err(why) = extent(line) {
            let help = "delete the line from its `|` on, and run --update-baseline";
            return Err(format!("{place}: {why}\nhelp: {help}"));
        }
    }
    Ok(migrated)
}

impl Baseline {
    /// Reads the file at `path`, which need not exist if it is to be updated.
    pub(super) fn read(path: Option<&Path>, is_updated: bool) -> Result<Baseline, CommandError> {
        let Some(path) = path else {
            if is_updated {
                return Err("--update-baseline needs a file\nhelp: add --baseline FILE".into());
            }
            return Ok(Baseline::default());
        };
        if is_updated {
            // The path that `merge` takes from a manifest has not passed the guard.
            guard::check_file("--baseline", path, FileKind::Baseline)?;
        } else if let Err(error) = path.metadata() {
            let problem = output::unreadable(path, &error);
            return Err(format!("{problem}\nhelp: --update-baseline creates the file").into());
        }
        let text = read_text(path)?;
        // A pipe or a device has no folder, and keeps nothing.
        if path.exists() && !path.is_file() {
            return Ok(Baseline { text, ..Baseline::default() });
        }
        let path = relative(&output::resolve_links(path), "".as_ref()).into();
        Ok(Baseline { path, is_updated, text, jobs: Vec::new() })
    }

    /// Marks the known failures of each job in its tally.
    pub(super) fn apply_to(&mut self, all_results: &mut [JobResults]) {
        let jobs = Vec::from_iter(all_results.iter().map(|results| &results.cases.reference));
        self.jobs = jobs.iter().map(|job| self.names_of(job, &jobs)).collect();
        for (results, names) in all_results.iter_mut().zip(&self.jobs) {
            results.tally.known = known_failures(&self.text, names);
        }
    }

    /// Returns what the lines call a job of the `campaign`. A name that another job has too
    /// excuses the failures of neither.
    fn names_of(&self, job: &JobReference, campaign: &[&JobReference]) -> Vec<String> {
        let folder = self.path.parent().unwrap_or("".as_ref());
        let identity = job.id.in_folder(folder);
        // These would end the job, or begin a comment or another line.
        let identity = identity.replace(": ", "%3A ").replace('#', "%23").replace('\n', "%0A");
        let by_name = format!("{BY_NAME}{}", job.name);
        if !self.text.contains(&format!("{by_name}: ")) {
            return vec![identity];
        }
        let other = campaign.iter().find(|other| other.name == job.name && other.id != job.id);
        // A baseline far outside the job's folders belongs to the project of the working directory.
        let project = match identity.split('/').take_while(|part| *part == "..").count() {
            levels @ ..=2 => folder.join("../".repeat(levels)),
            _ => project_root(),
        };
        let other = other.map(|other| other.id.in_folder("".as_ref()));
        let Some(other) = other.or_else(|| job.id.namesake_below(&project)) else {
            return vec![identity, by_name];
        };
        note!(
            "note: {}: `{}` is also the name of {other}, so its lines do not apply to {identity}; \
             --update-baseline lists each job's failures, after which you can delete them",
            self.path.display(),
            job.name
        );
        vec![identity]
    }

    /// Finds the resolved failures of the finished jobs. If an update was requested, removes them,
    /// adds the new ones, and writes the file. The lines of other jobs stay as they are.
    pub(super) fn conclude(
        &self,
        all_results: &mut [JobResults],
        args: &ReportArgs,
        end: Option<CommandEnd>,
    ) -> Result<(), Unwritable> {
        let is_complete = matches!(end, Some(CommandEnd::Complete | CommandEnd::TimeLimit));
        for JobResults { tally, .. } in all_results.iter_mut() {
            if is_complete && is_conclusive(tally, args) {
                let seen = seen_failures(tally);
                let is_resolved = |id: &&String| {
                    !seen.contains_key(*id)
                        && tally.obligations.has_checked(id, tally.disturbed > 0)
                };
                tally.resolved = tally.known.keys().filter(is_resolved).cloned().collect();
            }
        }
        if !self.is_updated {
            return Ok(());
        }
        let _lock =
            UpdateLock::acquire(&self.path).map_err(|error| Unwritable::new(&self.path, &error))?;
        // Another campaign can have updated the file since this one began.
        let mut text = read_text(&self.path).map_err(|problem| Unwritable {
            path: self.path.display().to_string(),
            message: format!("is not updated: {problem}"),
        })?;
        for (JobResults { tally, .. }, names) in all_results.iter_mut().zip(&self.jobs) {
            text = updated(&text, names, &seen_failures(tally), &tally.resolved);
            tally.known = known_failures(&text, names);
        }
        output::write(&self.path, text.as_bytes())
    }
}

/// Returns the failures of a job's seeds and pinned cases, as an update stores them.
fn seen_failures(tally: &Tally) -> Failures {
    let known = |id: &String| tally.known.get(id).cloned().flatten();
    let pinned = tally.pinned.values().flat_map(|run| &run.signatures);
    let mut seen = Failures::from_iter(pinned.map(|id| (id.clone(), known(id))));
    for group in &tally.failures {
        let id = group.signature.id();
        let extent = match known(&id) {
            Some(known) => Some(known.updated(group, tally.decided())),
            None => Extent::of(group, tally.decided()),
        };
        seen.insert(id, extent);
    }
    seen
}

/// Returns `text` with the `seen` failures of the job with these `names`, and without its
/// `resolved` ones. All its lines then have its identity.
fn updated(text: &str, names: &[String], seen: &Failures, resolved: &[String]) -> String {
    let mut failures = known_failures(text, names);
    failures.extend(seen.clone());
    let line_of = |id: &str| match failures.get(id) {
        Some(Some(extent)) => format!("{}: {id}{EXTENT}{extent}", names[0]),
        _ => format!("{}: {id}", names[0]),
    };
    let mut lines = Vec::new();
    for line in text.lines() {
        match signature(line, names) {
            Some(id) if resolved.iter().any(|resolved| resolved == id) => {}
            Some(id) => lines.push(line_of(id) + line.find(" # ").map_or("", |at| &line[at..])),
            None => lines.push(line.to_string()),
        }
    }
    for id in seen.keys() {
        if lines.iter().all(|line| signature(line, names) != Some(id)) {
            lines.push(line_of(id));
        }
    }
    lines.join("\n") + "\n"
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
