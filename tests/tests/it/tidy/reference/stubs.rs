//! Renders the tables that describe the connector stubs.

use stormglass_flink_rules::stubs::{ConnectorStub, STUBS, StubEvidence};
use stormglass_sql_plan::create_table::CONNECTORS;

use super::markdown::{code_list, escaped, table};

fn connectors(stub: &ConnectorStub) -> String {
    let mut own = Vec::new();
    for (family, names) in CONNECTORS {
        let find = |name| ConnectorStub::find(family, name).expect("each has a description");
        own.extend(names.iter().copied().filter(|name| std::ptr::eq(find(*name), stub)));
    }
    if own.is_empty() { "any other".into() } else { code_list(own) }
}

pub(super) fn recovery() -> String {
    let row = |stub: &ConnectorStub| {
        let release = match stub.evidence {
            StubEvidence::Tested(release) => release.into(),
            StubEvidence::Modelled(release) => format!("nothing; modelled on {release}"),
            StubEvidence::Untested => "nothing".into(),
        };
        let options = code_list(stub.recovery_options.split_whitespace());
        [connectors(stub), release, stub.resumes.into(), options]
    };
    let header = ["connector", "tested against", "after a failure", "recovery options"];
    table(header, STUBS.iter().map(row))
}

pub(super) fn defects() -> String {
    let rows = STUBS.iter().flat_map(|stub| {
        let names = code_list(stub.defects.iter().map(|kind| kind.name));
        let warned = (!names.is_empty()).then(|| format!("[warnings](flink-defects.md): {names}"));
        let others = stub.unchecked_defects.iter().copied().map(escaped);
        warned.into_iter().chain(others).map(move |text| [connectors(stub), text])
    });
    table(["connector", "defect"], rows)
}
