//! Generator with steady rates: each kind of fault is an independent Poisson process.

use std::collections::BTreeMap;

use stormglass_format::plan::PlannedFault;
use stormglass_format::scenario::ActionKind;
use stormglass_sim::time::Span;

use super::fault_window::FaultWindow;
use super::repertoire::templates;
use crate::faults::keyed_rng::KeyedRng;

pub(super) fn faults(
    window: &FaultWindow<'_>,
    rng: &KeyedRng,
    mean: &BTreeMap<ActionKind, Span>,
) -> Vec<PlannedFault> {
    let mut faults = Vec::new();
    for (kind, mean) in mean {
        let templates = templates(*kind, window);
        for (at, keyed) in window.poisson(*mean, &rng.named(kind.name())) {
            let template = keyed.choose("strain", &templates);
            faults.extend(template.and_then(|template| window.fault_at(template, at, &keyed)));
        }
    }
    faults
}
