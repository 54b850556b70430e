//! Prints and writes the report of one run, in the formats that [`OutputOptions`] selects.

use serde_json::json;
use stormglass_runner::verdict::Verdict;

use super::options::OutputOptions;
use super::snapshot;
use crate::case_file::Reproduction;
use crate::exit::CommandResult;
use crate::job::{Result, Run};
use crate::report::json::ResultJson;
use crate::report::{PagePart, Urgency};
use crate::stderr::note;
use crate::text::page::Terminal;

/// A finished run, with the context that its report needs.
pub(super) struct RunReport<'a> {
    /// The name of the job or the case, for JUnit.
    pub(super) name: &'a str,
    pub(super) run: Box<dyn Run>,
    /// The command that repeats the run.
    pub(super) command: String,
    /// For a replay, the comparison with the recorded result.
    pub(super) reproduction: Option<Reproduction<'a>>,
}

impl RunReport<'_> {
    /// Compares or stores the snapshots, writes the files, and returns the text to print.
    pub(super) fn finish(self, outputs: &OutputOptions) -> Result<CommandResult> {
        let (run, terminal) = (&*self.run, Terminal::of_stdout());
        let mut page = run.page(&self.command, terminal);
        let (mut changes, mut store_result) = (PagePart::new(Urgency::Error), Ok(()));
        match &outputs.snapshot {
            Some(_) if outputs.accept && page.verdict != Verdict::Passed => {
                note!("note: --accept stores nothing, because the run does not pass");
            }
            Some(folder) if outputs.accept => {
                snapshot::check_versions(folder)?;
                store_result = snapshot::store(run, folder);
            }
            Some(folder) => snapshot::compare(run, folder, &mut changes)?,
            None => {}
        }
        let diff = changes.text(Terminal::NONE);
        if !diff.is_empty() {
            // Use the mildest failing verdict, so that a failure of the run itself, which would
            // explain the change, stays on the first line.
            let sentence = "if the following is intended, add --accept";
            page.escalate(Verdict::Hazard, "changed", sentence.into());
            page.add(changes);
        }
        let comparison = self.reproduction.as_ref().map(|replay| replay.report_to(&mut page));
        let text = if outputs.json {
            self.json(&diff, page.verdict)
        } else if outputs.history {
            diff + &run.history()
        } else {
            let timeline = if outputs.timeline { run.timeline() } else { String::new() };
            page.text(terminal) + &comparison.unwrap_or_default() + &timeline
        };
        let mut result = CommandResult::new(text, page.verdict);
        result.record_write_error(store_result);
        if let Some(path) = &outputs.junit {
            let test = run.seed().map_or(self.name.into(), |seed| format!("seed {seed}"));
            result.write_file(path, &page.junit(self.name, &test));
        }
        self.run.write_files(outputs, &self.command, &mut result)?;
        Ok(result)
    }

    /// Renders the `--json` output. `verdict` is the command's verdict, which a snapshot or replay
    /// mismatch can make worse than the run's.
    fn json(&self, snapshot_diff: &str, verdict: Verdict) -> String {
        let page = self.run.contents(Terminal::NONE.short());
        let mut result = ResultJson::new(&page, self.run.seed());
        (result.snapshot_diff, result.passed) = (snapshot_diff, verdict == Verdict::Passed);
        self.run.describe(&mut result);
        match &self.reproduction {
            None => result.document(&self.run.details()),
            Some(reproduction) => result.document(&json!({
                "reproduced": reproduction.is_exact(),
                "still_fails": reproduction.still_fails,
                "recorded_program": reproduction.recorded.program,
                "recorded_digest": reproduction.recorded.digest,
                "recorded_verdict": reproduction.recorded.verdict,
                "outcome": self.run.details(),
            })),
        }
    }
}
