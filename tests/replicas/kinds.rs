//! Runs the command tests that all job kinds share on the protocol kind and on the `toy` kind.

use table::Row;

#[path = "../../reports/tests/it/kinds/table.rs"]
mod table;

#[test]
fn a_protocol_has_all_commands() {
    let folder = tempfile::tempdir().unwrap();
    let row = Row {
        kind: "protocol",
        executable: env!("CARGO_BIN_EXE_replicas"),
        folder: folder.path(),
        variables: &[],
        job: "--bug no-sync",
        project_file: "bug = ['no-sync']",
        fault: "crash-machine primary at 620ms down 1ms",
        fault_table: "at = '620ms'\ncrash-machine = { who = 'primary', down = '1ms' }",
        allow: "missing-rows",
        starts_programs: false,
    };
    row.check_commands();
    row.check_studies("");
}

#[test]
fn a_kind_in_one_short_file_has_all_commands() {
    assert!(include_str!("toy.rs").lines().count() <= 150);
    let folder = tempfile::tempdir().unwrap();
    let row = Row {
        kind: "toy",
        executable: env!("CARGO_BIN_EXE_toy"),
        folder: folder.path(),
        variables: &[],
        job: "counter",
        project_file: "job = 'counter'",
        fault: "crash counter at 17s down 1s",
        fault_table: "at = '17s'\ncrash = { who = 'counter', down = '1s' }",
        allow: "missing-rows",
        starts_programs: false,
    };
    row.check_commands();
    row.check_studies("counter");
}
