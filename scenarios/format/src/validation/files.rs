//! Checks the settings for input from growing files.

use stormglass_connectors::hdfs::name_node::GrowingFileSettings;

use super::queue::reject_offset_faults;
use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Medium, Scenario};

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { files, cluster, .. } = scenario;
    if scenario.broker_medium() != Medium::GrowingFiles {
        let help = "set input.medium = \"growing-files\", or remove it";
        return if *files != GrowingFileSettings::default() {
            invalid("files", "`files` has no effect: the input is not in growing files", help)
        } else if cluster.writers > 0 {
            invalid("cluster.writers", "the writers have nothing to write", help)
        } else {
            Ok(())
        };
    }
    if cluster.writers == 0 {
        let message = "nobody appends to the files";
        return invalid("input.medium", message, "set `cluster.writers`, such as 2");
    }
    if cluster.brokers > 1 {
        let message = "there is one name node, in the place of the broker";
        return invalid("cluster.brokers", message, "write 1, or remove `input.medium`");
    }
    reject_offset_faults(scenario, "a file system has no offsets", "input.medium")?;
    if files.lease < files.flush * 3 {
        let message = "a writer renews its leases when it flushes, and would lose them";
        let help = format!("write at least {}", files.flush * 3);
        return invalid("files.lease", message, help);
    }
    Ok(())
}
