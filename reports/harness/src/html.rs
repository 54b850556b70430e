//! HTML reports: self-contained files that need no server and no network.
//!
//! [`document`] renders the layout common to all reports, [`player`] adds the interactive timeline
//! of a run, and [`causes`] collects the events that led to each observation. Templates, scripts
//! and the style sheet are in the `web` folder.

pub mod causes;
pub mod document;
pub mod player;
mod protocol;
