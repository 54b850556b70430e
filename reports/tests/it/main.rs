//! The program as a person meets it: what it prints and how it ends.

mod advice;
mod bad_input;
mod campaigns;
mod comparisons;
mod explain;
mod exports;
mod html;
mod mistakes;
mod new;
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
