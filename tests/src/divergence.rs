//! Finds where two runs diverge, for the failure message of a determinism test.

use std::fmt::Write as _;

use stormglass_scenarios::run::Run;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::world::divergence::first_divergence;

/// Virtual time up to which two runs are compared.
const HORIZON: Instant = Instant(600_000_000_000);

/// Describes when two runs diverge, at which event, and which processes differ then.
///
/// The instant is found by bisection, each step starting from clones of the last equal states.
pub fn describe_divergence(left: &Run, right: &Run) -> String {
    let (mut left, mut right) = (left.clone(), right.clone());
    let start = left.now().max(right.now());
    let advanced_to = |run: &Run, at: Instant| {
        let mut run = run.clone();
        run.advance(at.max(run.now()));
        run
    };
    left = advanced_to(&left, start);
    right = advanced_to(&right, start);
    let mut step = Span::secs(1);
    // Advance in steps of one second until the digests differ.
    loop {
        let at = left.now().max(right.now()) + step;
        let (l, r) = (advanced_to(&left, at), advanced_to(&right, at));
        if l.digest() != r.digest() {
            break;
        }
        if at > HORIZON || l.now() < at {
            return "the runs never diverge".to_string();
        }
        (left, right) = (l, r);
    }
    // Bisect the last step.
    while step > Span::nanos(1) {
        step = Span::nanos(step.as_nanos().div_ceil(2));
        let at = left.now() + step;
        let (l, r) = (advanced_to(&left, at), advanced_to(&right, at));
        if l.digest() == r.digest() {
            (left, right) = (l, r);
        }
    }
    let (same, at) = (left.now(), left.now() + Span::nanos(1));
    let (l, r) = (advanced_to(&left, at), advanced_to(&right, at));
    let mut text = format!("the runs are identical until {same}");
    let (before, events) = (left.world().events(), (l.world().events(), r.world().events()));
    write!(text, ", event {before}, and diverge at {at}, by event {} and {}", events.0, events.1)
        .expect("a string takes all");
    if let Some(found) = first_divergence(left.world().clone(), right.world().clone(), at) {
        let [one, two] = [found.left.text, found.right.text]
            .map(|text| text.unwrap_or_else(|| "none".to_string()));
        write!(text, "\nevent {} is\n    {one}\nand\n    {two}", found.event)
            .expect("a string takes all");
    }
    for node in l.world().nodes() {
        let state = |run: &Run| format!("{:?}", run.world().process(node));
        let (one, two) = (state(&l), state(&r));
        if let Some(first) = first_difference(&one, &two) {
            let cut = |text: &str| text.chars().skip(first.saturating_sub(60)).take(160).collect();
            let (one, two): (String, String) = (cut(&one), cut(&two));
            write!(text, "\n{node} is\n    {one}\nand\n    {two}").expect("a string takes all");
        }
    }
    text
}

fn first_difference(one: &str, two: &str) -> Option<usize> {
    let both = one.chars().zip(two.chars());
    let shorter = one.chars().count().min(two.chars().count());
    both.into_iter().position(|(a, b)| a != b).or((one.len() != two.len()).then_some(shorter))
}
