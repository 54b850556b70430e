//! Checks the generators of random faults.

use stormglass_sim::time::Span;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{ChaosSpec, ClusterSettings, Generator};

pub(super) fn check(cluster: &ClusterSettings, spec: &ChaosSpec) -> Result<(), InvalidValue> {
    if spec.chance.0 == 0 {
        let help = "remove the generator, or write a share such as \"60%\"";
        return invalid("chance", "`chance` is 0%: this generator is never used", help);
    }
    check_generator(cluster, &spec.generator).map_err(|wrong| wrong.under(spec.generator.name()))
}

fn check_generator(cluster: &ClusterSettings, generator: &Generator) -> Result<(), InvalidValue> {
    let (means, other_duration) = durations(generator);
    let min_gap = ChaosSpec::MIN_MEAN_GAP;
    if let Some((key, _)) = means.iter().find(|(_, mean)| *mean < min_gap) {
        let message = format!("the time between two faults must be at least {min_gap}");
        return invalid(*key, message, "");
    }
    if let Some((key, _)) = other_duration.filter(|(_, span)| span.is_zero()) {
        return invalid(key, format!("`{key}` must be greater than 0"), "");
    }
    match generator {
        Generator::Attrition { who, leave, .. } if cluster.machine_count(*who) <= *leave => {
            let members = cluster.machine_count(*who);
            let message = format!("{leave} of {members} machines stay up: none is left to fail");
            invalid("leave", message, "lower `leave`, or choose another role")
        }
        Generator::Attrition { who, .. } | Generator::Rolling { who, .. }
            if !who.is_in_cluster() =>
        {
            let message = format!("a {who} cannot be restarted: it only uses the cluster");
            invalid("who", message, "choose a role of the cluster, such as \"worker\"")
        }
        Generator::Burst { faults: count, .. }
        | Generator::Handover { times: count }
        | Generator::Swarm { each: count, .. }
            if count.min == 0 || count.max > ChaosSpec::MAX_FAULTS =>
        {
            let key = match generator {
                Generator::Burst { .. } => "faults",
                Generator::Handover { .. } => "times",
                _ => "each",
            };
            invalid(key, format!("write 1 to {}", ChaosSpec::MAX_FAULTS), "")
        }
        _ => Ok(()),
    }
}

/// A duration with the key that sets it.
type KeyedSpan = (&'static str, Span);

/// Returns the generator's mean times between faults, and the lower bound of its other duration, if
/// any.
fn durations(generator: &Generator) -> (Vec<KeyedSpan>, Option<KeyedSpan>) {
    match generator {
        Generator::Steady(mean) => {
            (mean.iter().map(|(kind, mean)| (kind.name(), *mean)).collect(), None)
        }
        Generator::Attrition { live, down, .. } => {
            (vec![("live", *live)], Some(("down", down.min)))
        }
        Generator::Burst { mean, within, .. } | Generator::Cascade { mean, within, .. } => {
            (vec![("mean", *mean)], Some(("within", *within)))
        }
        Generator::Rolling { every, down, .. } => {
            (vec![("every", every.min)], Some(("down", down.min)))
        }
        Generator::Swizzle { window, .. } => (Vec::new(), Some(("window", window.min))),
        Generator::Handover { .. }
        | Generator::Swarm { .. }
        | Generator::Aimed {}
        | Generator::Systems { .. } => (Vec::new(), None),
    }
}
