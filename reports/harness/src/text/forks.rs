//! Renders the point of no return of a failure: the time from which all reseeded forks of the run
//! fail.
//!
//! A fork repeats the run up to an instant, and continues from there with different random choices.
//! Each point of a curve counts the forks from one instant that end in the same failure, or in
//! another one.

use stormglass_runner::failure::likelihood::{self, ForkResults};
use stormglass_sim::time::Instant;

use crate::report::PagePart;
use crate::text::page::Table;
use crate::text::words::{self, join_with_and};

/// Width of a bar in the failure curve, in columns.
const BAR_WIDTH: usize = 24;

/// Renders the probability of a failure over time. `fault_times` lists the time and number of each
/// fault.
pub fn section(curve: &[ForkResults], fault_times: &[(Instant, usize)]) -> PagePart {
    if curve.iter().all(|point| point.same + point.other == point.forks) {
        let text = "The run also fails with every other random choice that was tried.";
        return PagePart::of_paragraph("Point of no return", text);
    }
    let forks = curve.first().map_or(0, |first_point| first_point.forks);
    let title = format!("Point of no return: {forks} reseeded continuations from each instant");
    let mut table =
        Table::default().numbers(&["at", "same failure", "other failure"]).texts(&["", ""]);
    let mut previous = Instant::ZERO;
    for point in curve {
        let injected = fault_times.iter().filter(|(at, _)| *at >= previous && *at < point.at);
        let fault_numbers: Vec<String> = injected.map(|(_, fault)| fault.to_string()).collect();
        let note = match &fault_numbers[..] {
            [] => String::new(),
            [only] => format!("after fault {only}"),
            many => format!("after faults {}", join_with_and(many)),
        };
        let bar = (point.same + point.other) as usize * BAR_WIDTH / forks.max(1) as usize;
        table.row([
            words::instant(point.at),
            point.same.to_string(),
            point.other.to_string(),
            format!("{}{}", "█".repeat(bar), "·".repeat(BAR_WIDTH - bar)),
            note,
        ]);
        previous = point.at;
    }
    let mut part = PagePart::of_table(title, table);
    part.paragraph(&conclusion(curve));
    part
}

fn conclusion(curve: &[ForkResults]) -> String {
    match likelihood::inevitable_from(curve) {
        Some(at) => {
            format!("All continuations fail from {} on.", words::instant(at))
        }
        None => {
            "Some continuations pass even from the last instant: the failure depends on chance."
                .to_string()
        }
    }
}
