//! End-to-end tests of the command line: its output and exit codes.

mod api;
mod bad_input;
mod campaigns;
mod explain;
mod exports;
mod flink;
mod help;
mod kinds;
mod pages;
mod panics;
mod program;
mod programs;
mod readme;
mod replay;
mod rows;
mod run_folders;
mod shrinking;
mod signals;
#[path = "../../../engine/tests/it/stored.rs"]
mod stored;
mod studies;
mod verdict;
