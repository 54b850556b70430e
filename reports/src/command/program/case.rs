//! The case of a program: its job with the input, its plan, and the run as it was judged.

use std::path::Path;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use stormglass_harness::case_file::BUILD;
use stormglass_harness::output;
use stormglass_programs::job::ProgramJob;
use stormglass_programs::judge::JudgedRun;
use stormglass_programs::plan::ProgramPlan;
use stormglass_runner::case_header::CaseHeader;

use crate::cli::program::PROGRAM_KEY;

pub(super) struct ProgramCase {
    pub(super) header: CaseHeader,
    pub(super) job: ProgramJob,
    pub(super) plan: ProgramPlan,
    /// Without the rows of its sinks.
    pub(super) run: JudgedRun,
}

fn take<T: DeserializeOwned>(keys: &mut Map<String, Value>, key: &str) -> Result<T, String> {
    let value = keys.remove(key).ok_or(format!("`{key}` is missing"))?;
    serde_json::from_value(value).map_err(|error| format!("`{key}`: {error}"))
}

impl ProgramCase {
    pub(super) fn header(run: &JudgedRun) -> CaseHeader {
        let invariant = run.signature().map(|signature| signature.invariant);
        let header =
            CaseHeader::new(run.outcome.digest.clone(), run.verdict().name(), invariant.as_deref());
        CaseHeader { program: BUILD.clone(), ..header }
    }

    /// The plan and the job are for people to edit. The run is one long line.
    pub(super) fn text(job: &ProgramJob, run: &JudgedRun) -> String {
        let indented = |value: Value| format!("{value:#}").replace('\n', "\n  ");
        let (plan, job) = (indented(json!(run.outcome.plan)), indented(json!(job)));
        let mut saved = run.clone();
        saved.outcome.sinks.clear();
        let input = format!(
            "{{\n  \"plan\": {plan},\n  \"{PROGRAM_KEY}\": {job},\n  \"run\": {}\n}}",
            json!(saved)
        );
        ProgramCase::header(run).to_json(&input)
    }

    pub(super) fn read(path: &Path) -> Result<ProgramCase, String> {
        let parse = |text: &str| {
            let (header, mut keys) = CaseHeader::from_json(text)?;
            let (job, plan) = (take(&mut keys, PROGRAM_KEY)?, take(&mut keys, "plan")?);
            let run: JudgedRun = take(&mut keys, "run")?;
            run.outcome.check_indexes()?;
            Ok(ProgramCase { header, job, plan, run })
        };
        parse(&output::read(path)?)
            .map_err(|problem: String| format!("{}: {problem}", path.display()))
    }
}
