//! Human-readable output: number formats in [`words`], terminal layout in [`page`], event timelines
//! in [`lines`], and the point of no return of a failure in [`forks`].

pub mod forks;
pub mod lines;
pub mod page;
pub mod words;
