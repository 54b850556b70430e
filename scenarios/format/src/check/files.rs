//! Checks what an input in growing files needs.

use stormglass_engine::connectors::hdfs::name_node::GrowingFileSettings;

use super::queue::no_offsets;
use crate::problem::{Wrong, positive, wrong};
use crate::scenario::{Medium, Scenario};

pub(super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    let Scenario { files, input, cluster, .. } = scenario;
    if input.medium != Medium::GrowingFiles {
        let help = "set input.medium = \"growing-files\", or remove it";
        return if *files != GrowingFileSettings::default() {
            wrong("files", "`files` has no effect: the input is not in growing files", help)
        } else if cluster.writers > 0 {
            wrong("cluster.writers", "the writers have nothing to write", help)
        } else {
            Ok(())
        };
    }
    if cluster.writers == 0 {
        let message = "nobody appends to the files";
        return wrong("input.medium", message, "set `cluster.writers`, such as 2");
    }
    if scenario.store.objects.is_some() {
        let message = "an object store cannot append to files";
        return wrong("input.medium", message, "remove it, or `store.objects`");
    }
    if scenario.recovery.acks() {
        let message = "the file system does not keep the offsets of its readers";
        return wrong("input.medium", message, "set recovery = \"checkpoints\"");
    }
    if cluster.brokers > 1 {
        let message = "there is one name node, in the place of the broker";
        return wrong("cluster.brokers", message, "write 1, or remove `input.medium`");
    }
    no_offsets(scenario, "a file system has no offsets")?;
    positive(&[("files.flush", files.flush), ("files.lease", files.lease)], "1s")?;
    if files.lease < files.flush * 3 {
        let message = "a writer renews its leases when it flushes, and would lose them";
        let help = format!("write at least {}", files.flush * 3);
        return wrong("files.lease", message, help);
    }
    if files.records == 0 {
        return wrong("files.records", "a file needs at least 1 record", "");
    }
    Ok(())
}
