//! Pages for a browser: single files that need no server and no network.
//!
//! [`document`] is the frame of every page, [`player`] that of a run, and [`causes`] has the events
//! that led to each observation. Templates, scripts and the style sheet are in the folder `web`.

pub mod causes;
pub mod document;
pub mod player;
mod protocol;
