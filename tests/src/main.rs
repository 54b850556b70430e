//! The command line of `cargo xtask`.

use std::process::ExitCode;

use clap::Parser;
use stormglass_tests::corpus::{self, CorpusArgs};
use stormglass_tests::differential::command::{DiffFlinkArgs, diff_flink};
use stormglass_tests::mutants::{self, MutantsArgs};
use stormglass_tests::refresh::{self, RefreshArgs};
use stormglass_tests::self_test::{self, SelfTestArgs};

/// Tools for work on Stormglass.
#[derive(Parser)]
#[command(bin_name = "cargo xtask")]
enum Tool {
    Refresh(RefreshArgs),
    Corpus(CorpusArgs),
    SelfTest(SelfTestArgs),
    DiffFlink(DiffFlinkArgs),
    Mutants(MutantsArgs),
}

fn main() -> ExitCode {
    let result = match Tool::parse() {
        Tool::Refresh(args) => refresh::run(args),
        Tool::Corpus(args) => corpus::run(&args),
        Tool::SelfTest(args) => self_test::run(&args),
        Tool::DiffFlink(args) => diff_flink(&args),
        Tool::Mutants(args) => mutants::measure(args),
    };
    if let Err(error) = result {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
