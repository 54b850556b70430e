//! `self-test`: checks that the checkers catch every planted bug.
//!
//! `general` searches the general catalog, which is not tailored to any bug. `folder` saves the
//! results, `prove` turns each detection into a case, and `page` formats the results. `directed`
//! runs the scenario that is designed to reach each bug.

use crate::command::result::{CommandResult, Error};

mod args;
mod directed;
mod folder;
mod general;
mod page;
mod prove;

pub use args::BugsArgs;

/// # Errors
/// If a bug does not exist, or the folder cannot be read or written.
pub fn bugs(args: &BugsArgs) -> Result<CommandResult, Error> {
    match args.directed {
        true => Ok(directed::directed(args)?),
        false => general::general(args),
    }
}
