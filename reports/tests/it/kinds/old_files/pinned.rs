//! Pinned cases of another build, whose faults may no longer strike where they did.

use serde_json::Value;

use super::{copy_of, run};
use crate::executable::Folder;
use crate::subprocesses::assert_says;

fn edit(folder: &Folder, name: &str, change: impl Fn(&mut Value)) {
    let mut case: Value = serde_json::from_str(&folder.read(name)).unwrap();
    change(&mut case);
    folder.write(name, &case.to_string());
}

#[test]
fn a_case_whose_recorded_job_no_longer_fails_has_tested_nothing() {
    let folder = &copy_of("sql", "vacuous");
    let output = run(folder, &[0], "replay regressions");
    assert_says(&output, 0, "1 case of another build, each in up to 8 nearby runs");
    let listed = folder.shell("ls regressions/*").out;
    let case = listed.trim();
    folder.write(case, &folder.read(case).replace("MAX(grams)", "SUM(grams)"));
    for command in ["replay regressions", &format!("replay {case}")] {
        assert_says(&run(folder, &[2], command), 2, "it tested nothing");
    }
}

/// Only a crash late in the checkpoint interval delays rows for long.
#[test]
fn a_failure_that_has_moved_is_found_in_a_nearby_run() {
    let folder = &Folder::new("old-files-nearby");
    folder.write(
        "job.toml",
        "name = 'job'
         topology.name = 'word-count'
         input = { rate = '20/s', words = { count = 200, vocabulary = 8 } }
         checkpoint.interval = '4s'
         thresholds = ['latency.max < 7s']
         fault = ['crash worker at 7500ms']",
    );
    run(folder, &[1], "run job.toml --case a.case.json");
    run(folder, &[0], "pin a.case.json --name a");
    let case = "regressions/a.case.json";
    edit(folder, case, |case| case["plan"]["faults"][0]["trigger"]["at"] = "4500ms".into());
    edit(folder, case, |case| _ = case.as_object_mut().unwrap().remove("job"));
    run(folder, &[0], "replay regressions");
    edit(folder, case, |case| case["program"] = "stormglass 0.0.1".into());
    assert_says(&run(folder, &[1], "replay regressions"), 1, "with slightly different timing");
}
