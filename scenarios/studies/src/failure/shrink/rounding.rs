//! Shrink pass that makes times, quantities and triggers easier to read: `1s` instead of `1.3746s`,
//! the first occurrence of an event instead of the seventeenth.

use stormglass_format::plan::Trigger;
use stormglass_format::scenario::{EventTrigger, PlannedEventTrigger};
use stormglass_format::units::{Drawn, Pick, Quantum};
use stormglass_sim::time::{Instant, Span};

use super::{Candidate, Shrinker};

/// Granularities to which times are rounded, coarsest first.
const TIME_STEPS: [Span; 6] = [
    Span::secs(1),
    Span::millis(500),
    Span::millis(100),
    Span::millis(10),
    Span::millis(1),
    Span::micros(1),
];
/// Upper limits to try for durations.
const DURATION_LIMITS: [Span; 4] = [Span::secs(1), Span::secs(2), Span::secs(5), Span::secs(10)];
const NO_LIMIT: Span = Span::nanos(u64::MAX);
/// Numbers of significant digits to try for quantities.
const DIGITS: [u32; 3] = [1, 2, 3];

impl Shrinker<'_> {
    /// Simplifies triggers, then rounds quantities and times: first for all faults at once, then
    /// for each fault separately.
    pub(super) fn simplify(&mut self) {
        let faults = 0..self.search.best.plan.faults.len();
        for fault in faults.clone() {
            self.simplify_trigger(fault);
        }
        self.round_quantities(&|_| true);
        faults.clone().for_each(|fault| self.round_quantities(&|other| other == fault));
        self.round_times(&|_| true);
        let count = faults.len() + self.search.best.plan.operations.len();
        (0..count).for_each(|index| self.round_times(&|other| other == index));
        self.sort_faults();
    }

    /// Sorts the faults by time, with event-triggered faults last.
    fn sort_faults(&mut self) {
        let mut next = self.search.best.clone();
        next.plan.faults.sort_by_key(|fault| fault.at().unwrap_or(Instant::FAR));
        self.search.accept_first(vec![next]);
    }

    /// Shortens and rounds the quantities of the selected faults.
    fn round_quantities(&mut self, is_selected: &dyn Fn(usize) -> bool) {
        let rounded_with = |mut rounding: Rounding| {
            let mut next = self.search.best.clone();
            let chosen =
                next.plan.faults.iter_mut().enumerate().filter(|(index, _)| is_selected(*index));
            for (_, fault) in chosen {
                if !fault.action.is_permanent() || rounding.max_duration != NO_LIMIT {
                    fault.action = fault.action.map(None, &mut rounding);
                }
            }
            next
        };
        let shorter = DURATION_LIMITS.map(|max_duration| Rounding { digits: 1, max_duration });
        let rounder = DIGITS.map(|digits| Rounding { digits, max_duration: NO_LIMIT });
        self.search.accept_first(shorter.into_iter().chain(rounder).map(rounded_with).collect());
    }

    /// Rounds the times of the selected faults and operations. The indices of operations follow
    /// those of faults.
    fn round_times(&mut self, is_selected: &dyn Fn(usize) -> bool) {
        let candidates = TIME_STEPS.iter().map(|step| {
            let mut next = self.search.best.clone();
            let count = next.plan.faults.len();
            let faults = next.plan.faults.iter_mut().enumerate();
            for (_, fault) in faults.filter(|(index, _)| is_selected(*index)) {
                if let Trigger::At(at) = &mut fault.trigger {
                    *at = round_to_step(*at, *step);
                }
            }
            let operations = next.plan.operations.iter_mut().enumerate();
            for (_, operation) in operations.filter(|(index, _)| is_selected(count + index)) {
                operation.at = round_to_step(operation.at, *step);
            }
            next.plan.operations.sort_by_key(|operation| operation.at);
            next
        });
        self.search.accept_first(candidates.collect());
    }

    /// Removes conditions from a fault's trigger and lowers its numbers. If several conditions
    /// remain, tries to replace the trigger with a round time.
    fn simplify_trigger(&mut self, fault: usize) {
        loop {
            let Trigger::On(on) = &self.search.best.plan.faults[fault].trigger else { return };
            let simpler = simpler_triggers(on).into_iter().map(Trigger::On);
            let simpler = simpler.map(|trigger| self.with_trigger(fault, trigger));
            if self.search.accept_first(simpler.collect()).is_none() {
                break;
            }
        }
        let Trigger::On(on) = &self.search.best.plan.faults[fault].trigger else { return };
        if count_conditions(on) < 2 {
            return;
        }
        let Some(outcome) = self.search.failure.run(&self.search.best) else { return };
        let Some(resolved) = &outcome.plan.faults[fault].resolved else { return };
        let times = TIME_STEPS[..3].iter().map(|step| round_to_step(resolved.at, *step));
        let candidates = times.map(|at| self.with_trigger(fault, Trigger::At(at)));
        self.search.accept_first(candidates.collect());
    }

    fn with_trigger(&self, fault: usize, trigger: Trigger) -> Candidate {
        let mut next = self.search.best.clone();
        next.plan.faults[fault].trigger = trigger;
        next
    }
}

/// Returns simpler versions of a trigger, the simplest first.
fn simpler_triggers(on: &PlannedEventTrigger) -> Vec<PlannedEventTrigger> {
    let plain = |nth| EventTrigger::new(on.event, nth);
    let mut variants = vec![plain(1), plain(on.nth)];
    let mut add_variant = |change: &dyn Fn(&mut PlannedEventTrigger)| {
        let mut next = on.clone();
        change(&mut next);
        variants.push(next);
    };
    add_variant(&|on| on.after = None);
    add_variant(&|on| on.since = None);
    add_variant(&|on| on.during.clear());
    add_variant(&|on| on.tasks = None);
    add_variant(&|on| on.reporter = None);
    add_variant(&|on| on.component = None);
    add_variant(&|on| on.generation = None);
    add_variant(&|on| on.checkpoint = None);
    for n in 1..=3 {
        add_variant(&|on| on.checkpoint = on.checkpoint.map(|id| id.min(n)));
        add_variant(&|on| on.generation = on.generation.map(|id| id.min(n)));
    }
    for n in super::numbers::round_numbers_between(0, on.nth.into()) {
        add_variant(&|on| on.nth = n as u32);
    }
    for step in TIME_STEPS {
        add_variant(&|on| {
            let at = on.since.map(|since| round_to_step(Instant::ZERO + since, step));
            on.since = at.map(|at| at.since(Instant::ZERO));
        });
    }
    variants.retain(|next| next != on);
    variants.dedup();
    variants
}

/// Counts the conditions of a trigger and of the triggers it follows, other than event and
/// occurrence number.
fn count_conditions(on: &PlannedEventTrigger) -> usize {
    let count = |on: &PlannedEventTrigger| {
        usize::from(on.tasks.is_some())
            + usize::from(on.checkpoint.is_some())
            + usize::from(on.generation.is_some())
            + usize::from(on.component.is_some())
            + usize::from(on.reporter.is_some())
            + usize::from(on.since.is_some())
            + on.during.len()
            + usize::from(on.after.is_some())
    };
    on.chain().map(count).sum()
}

/// Rounds `at` to the nearest nonzero multiple of `step`.
pub(super) fn round_to_step(at: Instant, step: Span) -> Instant {
    let step = step.as_nanos();
    Instant(((at.nanos() + step / 2) / step).max(1) * step)
}

/// Mapping that caps durations and rounds quantities to `digits` significant digits.
#[derive(Clone, Copy)]
struct Rounding {
    digits: u32,
    max_duration: Span,
}

impl Pick<Drawn, Drawn> for Rounding {
    fn pick<T: Quantum>(&mut self, _: &'static str, from: &T) -> T {
        from.at_most(self.max_duration).rounded(self.digits)
    }
}
