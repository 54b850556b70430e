//! The command line of a user's protocol.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use stormglass_runner::fault::ProtocolFault;
use stormglass_runner::outcome::ProtocolOutcome;

use crate::case_file::{self, SUFFIX};
use crate::exit::ExitStatus;
use crate::export::{Export, parse_export};
use crate::output::{self, STDOUT};
use crate::progress::{self, Progress, StatusLine};
use crate::protocol::report::facts;
use crate::protocol::{Harness, HarnessError, RUNS_FOLDER};
use crate::stderr::{self, note};
use crate::text::page::Terminal;
use crate::{shell, values};

/// Runs a protocol under faults, in a deterministic simulation
#[derive(clap::Parser)]
#[command(
    after_help = "Exit codes: 0 holds, 1 broken, 2 not judged, 64 usage, 74 output not written"
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Number of parallel runs [default: all cores]
    #[arg(long, global = true, value_parser = values::jobs)]
    jobs: Option<usize>,
    /// Show no progress
    #[arg(short, long, global = true)]
    quiet: bool,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Run one seed
    Run {
        /// The seed from which faults, settings and latencies are drawn
        #[arg(long, default_value = "0", value_parser = values::seed)]
        seed: u64,
        #[command(flatten)]
        inputs: Inputs,
        #[command(flatten)]
        outputs: Outputs,
    },
    /// Run many seeds; shrink and save each kind of failure
    Campaign {
        /// A number, a range such as 500..900, commit:HASH+100 or day:2026-12-31+100
        #[arg(long, default_value = "1000", value_parser = values::seeds)]
        seeds: Range<u64>,
        /// Stop after this number of broken runs
        #[arg(long, value_name = "N", default_value = "1")]
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        max_fail: u64,
        /// Folder for the cases
        #[arg(long, value_name = "FOLDER", default_value = RUNS_FOLDER)]
        out: PathBuf,
        #[command(flatten)]
        inputs: Inputs,
    },
    /// Remove the faults and settings that a failure does not need
    Shrink { file: PathBuf },
    /// Run a case file again
    Replay {
        file: PathBuf,
        #[command(flatten)]
        outputs: Outputs,
    },
    /// Show what led to the failure of a case, and its point of no return
    Explain { file: PathBuf },
    /// Keep a case as a regression test
    Pin {
        file: PathBuf,
        /// Name of the new file, without its ending
        #[arg(long)]
        name: String,
        /// The folder that a test passes to `assert_pinned`
        #[arg(long, value_name = "FOLDER", default_value = "tests/cases")]
        dir: PathBuf,
    },
}

#[derive(clap::Args)]
struct Inputs {
    /// Fix a setting; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    set: Vec<(String, String)>,
    /// Switch a planted bug on; may be repeated
    #[arg(long, value_name = "NAME")]
    bug: Vec<String>,
    /// Inject only this fault, e.g. "crash server-1 at 2s for 500ms"; may be repeated
    #[arg(long, value_parser = ProtocolFault::parse)]
    fault: Vec<ProtocolFault>,
    /// Inject no fault
    #[arg(long, conflicts_with = "fault")]
    no_faults: bool,
}

#[derive(clap::Args)]
struct Outputs {
    /// Print all events
    #[arg(long)]
    timeline: bool,
    /// Save the run as a case file
    #[arg(long, value_name = "FILE")]
    case: Option<PathBuf>,
    /// Write the run as a page for a browser
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// FORMAT is jsonl, perfetto, prometheus or shiviz; the file `-` is standard output
    #[arg(long, value_name = "FORMAT=FILE", value_parser = parse_export)]
    export: Vec<Export>,
}

fn parse_setting(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.into(), value.into())).ok_or("write NAME=VALUE")
}

fn print(text: &str) -> Result<(), HarnessError> {
    Ok(output::write(STDOUT.as_ref(), text.as_bytes())?)
}

impl Harness {
    /// Runs the command that the arguments of the program name.
    pub fn main(mut self) -> ExitCode {
        let status = match Arguments::try_parse() {
            Ok(Arguments { command, jobs, quiet }) => {
                (self.jobs, self.terminal) = (jobs.unwrap_or(self.jobs), Terminal::of_stdout());
                quiet.then(progress::set_quiet);
                self.execute(command).unwrap_or_else(|HarnessError { status, text }| {
                    if status != ExitStatus::CouldNotJudge || print(&text).is_err() {
                        stderr::write(format_args!("{text}"));
                    }
                    status
                })
            }
            Err(error) => {
                let _ = error.print();
                if error.use_stderr() { ExitStatus::Usage } else { ExitStatus::Holds }
            }
        };
        status.code().into()
    }

    fn execute(&mut self, command: Command) -> Result<ExitStatus, HarnessError> {
        if let Command::Run { inputs, .. } | Command::Campaign { inputs, .. } = &command {
            self.base.settings.extend(inputs.set.clone());
            self.base.bugs.extend(inputs.bug.clone());
            self.base.faults =
                (inputs.no_faults || !inputs.fault.is_empty()).then(|| inputs.fault.clone());
        }
        match command {
            Command::Run { seed, outputs, .. } => {
                self.show(&self.traced(&self.case(seed))?, &outputs)
            }
            Command::Replay { file, outputs } => self.show(&self.rerun(&file)?, &outputs),
            Command::Campaign { seeds, max_fail, out, .. } => {
                let mut progress = Progress::new(&self.name, seeds.end - seeds.start);
                let tally = self.campaign(seeds, max_fail, &mut |outcome| {
                    progress.record_run(outcome.case.seed, false, outcome.reason())
                })?;
                progress.finish();
                let (status, text) = tally.verdict(&self.name, self.terminal);
                print(&text)?;
                for (failed, _) in tally.failures.values() {
                    print("\n")?;
                    self.shrink_to(failed, &self.case_path(&out, failed))?;
                }
                Ok(status)
            }
            Command::Shrink { file } => {
                let name = file.to_string_lossy();
                let stem = name
                    .trim_end_matches(SUFFIX)
                    .trim_end_matches(".json")
                    .trim_end_matches(".min");
                self.shrink_to(&self.failing(&file)?, format!("{stem}.min{SUFFIX}").as_ref())
            }
            Command::Explain { file } => {
                print(&self.explain(&self.failing(&file)?)).map(|()| ExitStatus::Broken)
            }
            Command::Pin { file, name, dir } => self.pin(&self.rerun(&file)?, &name, &dir),
        }
    }

    fn rerun(&self, file: &Path) -> Result<ProtocolOutcome, HarnessError> {
        let saved = self.load(file)?;
        let outcome = self.traced(&saved.case)?;
        if outcome.digest.to_string() != saved.digest {
            note!("note: the run differs from the saved one: the code or the file has changed");
        }
        Ok(outcome)
    }

    fn failing(&self, file: &Path) -> Result<ProtocolOutcome, HarnessError> {
        let outcome = Some(self.rerun(file)?).filter(|outcome| outcome.failure.is_some());
        Ok(outcome.ok_or(format!(
            "{} does not fail; `replay --timeline` shows its events",
            file.display()
        ))?)
    }

    fn show(
        &self,
        outcome: &ProtocolOutcome,
        outputs: &Outputs,
    ) -> Result<ExitStatus, HarnessError> {
        let report = self.report(outcome);
        let mut paths = outputs
            .export
            .iter()
            .map(|export| &export.path)
            .chain(&outputs.html)
            .chain(&outputs.case);
        let text =
            report.summary() + &if outputs.timeline { report.timeline() } else { String::new() };
        match paths.any(|path| path == STDOUT) {
            true => stderr::write(format_args!("{text}")),
            false => print(&text)?,
        }
        if let Some(path) = &outputs.case {
            case_file::write(path, &self.name, outcome)?;
        }
        if let Some(path) = &outputs.html {
            let command = shell::command(&Vec::from_iter(
                std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into()),
            ));
            output::write(path, report.html(&command).as_bytes())?;
        }
        for Export { format, path } in &outputs.export {
            report.omission().into_iter().for_each(|text| note!("{}: {text}", path.display()));
            output::write(path, &report.export(*format))?;
        }
        Ok(report.verdict().0)
    }

    fn shrink_to(&self, failed: &ProtocolOutcome, path: &Path) -> Result<ExitStatus, HarnessError> {
        let status = StatusLine::start();
        let (shrunk, line) = self.shrink(failed, &mut |runs, faults| {
            status.show(&format!("shrinking: {faults} faults after {runs} runs"))
        })?;
        drop(status);
        print(&(self.report(&shrunk).summary() + &facts(&[("shrunk", line)], self.terminal)))?;
        case_file::write(path, &self.name, &shrunk)?;
        print(&format!("\n{}\n", shell::command(&["explain".into(), path.display().to_string()])))?;
        Ok(ExitStatus::Broken)
    }

    fn pin(
        &self,
        outcome: &ProtocolOutcome,
        name: &str,
        folder: &Path,
    ) -> Result<ExitStatus, HarnessError> {
        let path = folder.join(format!("{name}{SUFFIX}"));
        if name.is_empty() || name.contains(std::path::is_separator) || path.exists() {
            return Err(format!(
                "{} exists, or is not in the folder; choose another name",
                path.display()
            )
            .into());
        }
        let demand = match (outcome.case.bugs.is_empty(), outcome.holds()) {
            (true, true) => "demands that it holds",
            (true, false) => "fails until the bug is fixed",
            (false, _) if outcome.failure.is_some() => {
                "demands that it fails only with its planted bugs"
            }
            (false, _) => {
                return Err("the case does not catch its planted bugs".to_string().into());
            }
        };
        case_file::write(&path, &self.name, outcome)?;
        print(&format!(
            "Pinned as {}.\n`assert_pinned(\"{}\")` {demand}.\n",
            path.display(),
            folder.display()
        ))?;
        Ok(ExitStatus::Holds)
    }
}
