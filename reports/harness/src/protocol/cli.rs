//! The command line of a user's protocol.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::fault::ProtocolFault;
use stormglass_runner::outcome::ProtocolOutcome;

use super::help::HELP;
use super::{Harness, case, describe};
use crate::campaign::args::{CampaignOptions, MergeArgs};
use crate::campaign::command::CampaignCommand;
use crate::campaign::merge::merge;
use crate::case_file::{self, Reproduction};
use crate::exit::{CommandError, ExitStatus};
use crate::export::{Export, parse_export};
use crate::help::heading;
use crate::output::{self, STDOUT};
use crate::shrink::ShrinkArgs;
use crate::stderr::{self, note};
use crate::text::page::{self, Terminal};
use crate::{progress, shell, values};

/// Test a protocol under faults, in a deterministic simulation
#[derive(clap::Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Print the full report
    #[arg(short, long, global = true, help_heading = heading::GENERAL)]
    verbose: bool,
    /// Show no progress
    #[arg(short, long, global = true, help_heading = heading::GENERAL)]
    quiet: bool,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Run one seed
    Run {
        /// The seed from which faults, settings and latencies are drawn
        #[arg(long, default_value = "0", value_parser = values::seed)]
        #[arg(help_heading = heading::FAULTS)]
        seed: u64,
        #[command(flatten)]
        inputs: Inputs,
        #[command(flatten)]
        outputs: Outputs,
    },
    /// Run many seeds; shrink and save each kind of failure
    #[command(mut_args(campaign_defaults))]
    Campaign {
        /// A number, a range such as 500..900, commit:HASH+100 or day:2026-12-31+100
        #[arg(long, default_value = "1000", value_parser = values::seeds)]
        #[arg(help_heading = heading::FAULTS)]
        seeds: Range<u64>,
        #[command(flatten)]
        options: CampaignOptions,
        #[command(flatten)]
        inputs: Inputs,
    },
    /// Combine the run folders of a campaign's shards
    #[command(mut_args(campaign_defaults))]
    Merge(MergeArgs),
    /// Remove the faults and settings that a failure does not need
    #[command(mut_arg("runs", |runs| runs.default_value("3000")))]
    Shrink(ShrinkArgs),
    /// Run a case file again
    Replay {
        /// A case file
        file: PathBuf,
        #[command(flatten)]
        outputs: Outputs,
    },
    /// Show what led to the failure of a case, and its point of no return
    Explain {
        /// The case file of a failure
        file: PathBuf,
    },
    /// Keep a case as a regression test
    Pin {
        /// A case file
        file: PathBuf,
        /// Name of the new file, without its ending
        #[arg(long, help_heading = heading::OUTPUT)]
        name: String,
        /// The folder that a test passes to `assert_pinned`
        #[arg(long, value_name = "FOLDER", default_value = "tests/cases")]
        #[arg(help_heading = heading::OUTPUT)]
        dir: PathBuf,
    },
}

#[derive(clap::Args)]
struct Inputs {
    /// Fix a setting; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting, help_heading = "Protocol")]
    set: Vec<(String, String)>,
    /// Switch a planted bug on; may be repeated
    #[arg(long, value_name = "NAME", help_heading = "Protocol")]
    bug: Vec<String>,
    /// Inject only this fault, e.g. "crash server-1 at 2s down 500ms"; may be repeated
    #[arg(long, value_parser = ProtocolFault::parse, help_heading = heading::FAULTS)]
    fault: Vec<ProtocolFault>,
    /// Inject no fault
    #[arg(long, conflicts_with = "fault", help_heading = heading::FAULTS)]
    no_faults: bool,
}

#[derive(clap::Args)]
struct Outputs {
    /// Print all events
    #[arg(long, help_heading = heading::OUTPUT)]
    timeline: bool,
    /// Save the run as a case file
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    case: Option<PathBuf>,
    /// Write the run as a page for a browser
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    html: Option<PathBuf>,
    /// FORMAT is jsonl or perfetto; the file `-` is standard output
    #[arg(long, value_name = "FORMAT=FILE", value_parser = parse_export)]
    #[arg(help_heading = heading::OUTPUT)]
    export: Vec<Export>,
}

/// A campaign of a protocol stops at its first failure, demands a verdict on each run, and always
/// shows what was checked.
fn campaign_defaults(argument: clap::Arg) -> clap::Arg {
    match argument.get_id().as_str() {
        "max_fail" => argument.default_value("1"),
        "max_unjudged" => argument.default_value("0%"),
        "coverage" => argument.default_value("true").hide(true),
        _ => argument,
    }
}

fn parse_setting(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.into(), value.into())).ok_or("write NAME=VALUE")
}

fn print(text: &str) -> Result<(), CommandError> {
    Ok(output::write(STDOUT.as_ref(), text.as_bytes())?)
}

impl Harness {
    /// Runs the command that the arguments of the program name.
    pub fn main(mut self) -> ExitCode {
        let matches = HELP.apply(Arguments::command(), &shell::program()).try_get_matches();
        let status = match matches.and_then(|matches| Arguments::from_arg_matches(&matches)) {
            Ok(Arguments { command, verbose, quiet }) => {
                verbose.then(page::set_verbose);
                self.terminal = Terminal::of_stdout();
                quiet.then(progress::set_quiet);
                self.execute(command).unwrap_or_else(|error| {
                    let (status, text) = (error.status, describe(&error));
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

    fn execute(&mut self, command: Command) -> Result<ExitStatus, CommandError> {
        if let Command::Run { inputs, .. } | Command::Campaign { inputs, .. } = &command {
            self.base.settings.extend(inputs.set.clone());
            self.base.bugs.extend(inputs.bug.clone());
            self.base.faults =
                (inputs.no_faults || !inputs.fault.is_empty()).then(|| inputs.fault.clone());
        }
        match command {
            Command::Run { seed, outputs, .. } => {
                self.show(&self.traced(&self.case(seed))?, None, &outputs)
            }
            Command::Replay { file, outputs } => {
                let saved = self.load(&file)?;
                self.show(&self.traced(&saved.case)?, Some(&saved.header), &outputs)
            }
            Command::Campaign { seeds, options, .. } => {
                self.check_first(&seeds)?;
                let (bugs, subject_arguments) =
                    (Vec::from_iter(self.base.bugs.clone()), self.arguments());
                let campaign =
                    CampaignCommand { options: &options, seeds, bugs, subject_arguments };
                Ok(campaign.run(vec![Box::new(self.clone())])?.print())
            }
            Command::Merge(args) => {
                Ok(merge(&args, &|saved, bugs| Ok(Box::new(self.restored(saved, bugs)?)))?.print())
            }
            Command::Shrink(args) => {
                let failed = self.failing(&args.case)?;
                Ok(args
                    .run(&|budget, on_progress| self.shrink_run(&failed, budget, on_progress))?
                    .print())
            }
            Command::Explain { file } => {
                let failed = self.failing(&file)?;
                print(&self.explain(&failed)).map(|()| failed.verdict().into())
            }
            Command::Pin { file, name, dir } => self.pin(&self.replay_file(&file)?, &name, &dir),
        }
    }

    fn replay_file(&self, file: &Path) -> Result<ProtocolOutcome, CommandError> {
        let saved = self.load(file)?;
        let outcome = self.traced(&saved.case)?;
        if outcome.digest.to_string() != saved.header.digest {
            note!("note: the run differs from the saved one: the code or the file has changed");
        }
        Ok(outcome)
    }

    fn failing(&self, file: &Path) -> Result<ProtocolOutcome, CommandError> {
        let outcome = Some(self.replay_file(file)?).filter(|outcome| outcome.failure.is_some());
        let help = "`replay --timeline` shows its events";
        Ok(outcome.ok_or(format!("{} does not fail; {help}", file.display()))?)
    }

    fn show(
        &self,
        outcome: &ProtocolOutcome,
        recorded: Option<&CaseHeader>,
        outputs: &Outputs,
    ) -> Result<ExitStatus, CommandError> {
        let report = self.report(outcome);
        let exports = outputs.export.iter().map(|export| &export.path);
        let mut paths = exports.chain(&outputs.html).chain(&outputs.case);
        let mut page = report.page();
        let mut text = match recorded {
            Some(recorded) => Reproduction::new(recorded, case::header(outcome))
                .conclude(&mut page, self.terminal),
            None => page.text(self.terminal),
        };
        text.extend(outputs.timeline.then(|| report.timeline()));
        match paths.any(|path| path == STDOUT) {
            true => stderr::write(format_args!("{text}")),
            false => print(&text)?,
        }
        if let Some(path) = &outputs.case {
            case_file::write(path, &case::to_json(&self.name, outcome))?;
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
        Ok(page.verdict.into())
    }

    fn pin(
        &self,
        outcome: &ProtocolOutcome,
        name: &str,
        folder: &Path,
    ) -> Result<ExitStatus, CommandError> {
        let path = case_file::pinned_path(folder, name)?;
        let demand = match (outcome.case.bugs.is_empty(), outcome.holds()) {
            (true, true) => "demands that it holds",
            (true, false) => "fails until the bug is fixed",
            (false, _) if outcome.failure.is_some() => {
                "demands that it fails only with its planted bugs"
            }
            (false, _) => return Err("the case does not catch its planted bugs".into()),
        };
        case_file::write(&path, &case::to_json(&self.name, outcome))?;
        print(&format!(
            "Pinned as {}.\n`assert_pinned(\"{}\")` {demand}.\n",
            path.display(),
            folder.display()
        ))?;
        Ok(ExitStatus::Holds)
    }
}
