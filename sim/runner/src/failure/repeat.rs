//! Determinism check: runs a case twice, to find randomness that does not come from the seed.

use crate::case::ProtocolCase;
use crate::outcome::ProtocolOutcome;
use crate::run::{RunMode, Runner};
use crate::trace::{EntryKind, JOURNAL_EVENTS, JournalEntry};

/// The first difference between two runs of one case.
#[derive(Clone, Debug)]
pub struct RunDifference {
    /// The two traced runs.
    pub runs: [ProtocolOutcome; 2],
    /// Index of the first entry in which the journals differ, or their length.
    pub index: usize,
    /// A guess at the source of the nondeterminism.
    pub cause: LikelyCause,
}

/// The likely source of nondeterminism, guessed from the first difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LikelyCause {
    /// A handler does the same things in another order.
    Order,
    /// Timers differ, or one has an effect in one run only.
    Timeout,
    /// Any other difference.
    Value,
}

/// Returns the first difference, if there is one.
///
/// # Errors
/// As [`Runner::run`].
pub fn run_twice(runner: &Runner, case: &ProtocolCase) -> Result<Option<RunDifference>, String> {
    let run = || runner.run_as(case, RunMode { traced: 0..JOURNAL_EVENTS, branch: None });
    let runs = [run()?, run()?];
    let [first, second] = runs.each_ref().map(|run| &run.journal.entries);
    if first == second
        && runs[0].digest == runs[1].digest
        && runs[0].signature() == runs[1].signature()
    {
        return Ok(None);
    }
    let index = first.iter().zip(second).take_while(|(first, second)| first == second).count();
    let differing = || [first, second].into_iter().filter_map(|entries| entries.get(index));
    // Compare the entries of the first differing event in both runs, ignoring their order.
    let event = differing().map(|entry| entry.event).min();
    let [first_entries, second_entries] = [first, second].map(|entries| {
        let of_event = entries.iter().filter(|entry| Some(entry.event) == event);
        let mut sorted = Vec::from_iter(of_event.map(unordered));
        sorted.sort();
        sorted
    });
    let is_timeout = differing().all(|entry| entry.kind == EntryKind::SetsTimer)
        || first_entries.len() != second_entries.len()
            && first_entries.iter().any(|(kind, ..)| *kind == EntryKind::Timer);
    let cause = match event {
        Some(_) if first_entries == second_entries => LikelyCause::Order,
        Some(_) if is_timeout => LikelyCause::Timeout,
        _ => LikelyCause::Value,
    };
    Ok(Some(RunDifference { runs, index, cause }))
}

/// Returns an entry without its time, its number and the order of its words.
fn unordered(entry: &JournalEntry) -> (EntryKind, Option<usize>, Vec<&str>) {
    let mut words = Vec::from_iter(entry.text.split(|c: char| !c.is_alphanumeric()));
    words.sort_unstable();
    (entry.kind, entry.peer, words)
}
