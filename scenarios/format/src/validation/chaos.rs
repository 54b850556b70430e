//! Checks the generators of random faults.

use stormglass_sim::settings::Ranges;
use stormglass_sim::settings::check_range;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{ChaosSpec, ClusterSettings, Generator};

pub(super) fn check(cluster: &ClusterSettings, spec: &ChaosSpec) -> Result<(), InvalidValue> {
    if spec.chance.0 == 0 {
        let help = "remove the generator, or write a share such as \"60%\"";
        return invalid("chance", "`chance` is 0%: this generator is never used", help);
    }
    spec.generator.check_ranges()?;
    check_generator(cluster, &spec.generator).map_err(|wrong| wrong.under(spec.generator.name()))
}

fn check_generator(cluster: &ClusterSettings, generator: &Generator) -> Result<(), InvalidValue> {
    match generator {
        Generator::Attrition { who, leave, .. } if cluster.machine_count(*who) <= *leave => {
            let members = cluster.machine_count(*who);
            let message = format!("{leave} of {members} machines stay up: none is left to fail");
            invalid("leave", message, "lower `leave`, or choose another role")
        }
        Generator::Attrition { who, .. } | Generator::Rolling { who, .. }
            if !who.is_in_cluster() =>
        {
            let message = format!("a {who} cannot be restarted: it is outside the cluster");
            invalid("who", message, "choose a role of the cluster, such as \"worker\"")
        }
        Generator::Steady(means) => {
            for (kind, mean) in means {
                check_range(kind.name(), *mean, ChaosSpec::MIN_MEAN_GAP..)?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}
