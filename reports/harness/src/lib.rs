//! The parts of the user interface that know no stream.
//!
//! - Text: [`words`], the layout of a [`page`], events as [`lines`], the results of [`forks`].
//! - Files: atomic [`output`], `html` pages, and `export` formats.
//! - Programs: the `values` of arguments, [`shell`] commands, [`stderr`], `progress`, [`exit`].

pub mod exit;
#[cfg(feature = "cli")]
pub mod export;
pub mod forks;
#[cfg(feature = "cli")]
pub mod html;
pub mod lines;
pub mod output;
pub mod page;
#[cfg(feature = "cli")]
pub mod progress;
pub mod shell;
pub mod stderr;
#[cfg(feature = "cli")]
pub mod values;
pub mod words;
