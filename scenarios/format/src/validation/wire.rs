//! Checks the wire encoding of messages between workers, and the faults that tamper with them.

use stormglass_cluster::cluster::wire::Compression;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Action, Role, Scenario, Target};

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let wire = &scenario.wire;
    let features = [
        ("wire.compression", "compressed", wire.compression != Compression::None),
        ("wire.encryption", "encrypted", wire.encryption),
    ];
    let is_serialized = wire.thrift.is_some();
    let help = "set wire.thrift = \"compact\" or \"binary\"";
    if let Some((key, done, _)) = features.iter().find(|(_, _, set)| *set && !is_serialized) {
        let message = format!("messages that are not serialized cannot be {done}");
        return invalid(*key, message, help);
    }
    for (number, fault) in (1..).zip(&scenario.faults) {
        let Action::Tamper { to, .. } = &fault.action else { continue };
        let path = format!("fault.{number}.tamper");
        if !is_serialized {
            let message = "messages that are not serialized cannot be tampered with";
            return invalid(path, message, help);
        }
        let is_non_worker = |end: &Target| end.role().is_some_and(|role| role != Role::Worker);
        if is_non_worker(&fault.target) || is_non_worker(to) {
            let message = "only messages between workers can be tampered with";
            return invalid(path, message, "write from = \"worker\" and to = \"worker\"");
        }
    }
    Ok(())
}
