//! End-to-end tests of the command line: its output and exit codes.

mod api;
mod bad_input;
mod campaigns;
mod executable;
mod explain;
mod exports;
mod flink;
mod help;
mod kinds;
mod pages;
mod readme;
mod replay;
mod rows;
mod shrinking;
#[path = "../../../engine/tests/it/stored.rs"]
mod stored;
mod studies;
mod subprocesses;
mod verdict;
