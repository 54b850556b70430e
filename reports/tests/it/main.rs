//! End-to-end tests of the command line: its output and exit codes.

mod advice;
mod bad_input;
mod campaigns;
mod comparisons;
mod explain;
mod exports;
mod html;
mod mistakes;
mod new;
mod own_lookup;
mod own_sink;
mod own_source;
mod pages;
mod panics;
mod program;
mod readme;
mod replay;
mod rows;
mod run_folders;
mod shop;
mod shrinking;
mod signals;
mod sweeps;
mod traces;
mod verdict;
mod wording;
