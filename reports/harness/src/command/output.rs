//! The report of one run, in each form that [`OutputOptions`] can ask for.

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
        let (mut changes, mut stored) = (PagePart::new(Urgency::Error), Ok(()));
        match &outputs.snapshot {
            Some(_) if outputs.accept && page.verdict != Verdict::Holds => {
                note!("note: --accept stores nothing, because the run does not hold");
            }
            Some(folder) if outputs.accept => stored = snapshot::store(run, folder),
            Some(folder) => snapshot::compare(run, folder, &mut changes)?,
            None => {}
        }
        let diff = changes.text(Terminal::NONE);
        if !diff.is_empty() {
            // The mildest failure: any failure of the run explains the change.
            let sentence = "if the following is intended, add --accept";
            page.weigh(Verdict::Hazard, "changed", sentence.into());
            page.add(changes);
        }
        let comparison = self.reproduction.as_ref().map(|replay| replay.weigh(&mut page));
        let text = if outputs.json {
            self.json(&diff, page.verdict)
        } else if outputs.story {
            diff + &run.story()
        } else {
            let timeline = if outputs.timeline { run.timeline() } else { String::new() };
            page.text(terminal) + &comparison.unwrap_or_default() + &timeline
        };
        let mut result = CommandResult::new(text, page.verdict);
        result.record_write_error(stored);
        if let Some(path) = &outputs.junit {
            let test = run.seed().map_or(self.name.into(), |seed| format!("seed {seed}"));
            result.write_file(path, &page.junit(self.name, &test));
        }
        self.run.write_files(outputs, &self.command, &mut result)?;
        Ok(result)
    }

    /// `verdict` is that of the command, which snapshots and a recorded result can make worse.
    fn json(&self, snapshot_diff: &str, verdict: Verdict) -> String {
        let page = self.run.contents(Terminal::NONE.short());
        let mut result = ResultJson::new(&page, self.run.seed());
        (result.snapshot_diff, result.passed) = (snapshot_diff, verdict == Verdict::Holds);
        self.run.describe(&mut result);
        match &self.reproduction {
            None => result.document(&self.run.details()),
            Some(reproduction) => result.document(&json!({
                "reproduced": reproduction.is_exact(),
                "still_broken": reproduction.still_broken,
                "recorded_program": reproduction.recorded.program,
                "recorded_digest": reproduction.recorded.digest,
                "recorded_verdict": reproduction.recorded.verdict,
                "outcome": self.run.details(),
            })),
        }
    }
}
