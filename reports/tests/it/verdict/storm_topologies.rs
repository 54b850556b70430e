//! Topologies on Storm's own workers. Their sources are in `tests/applications/storm`.

use super::kafka_applications::Project;
use crate::executable::CliOutput;

mod both_engines;

fn project(test: &str) -> Option<Project> {
    Project::of_sources(test, 40, "storm")
}

/// `topology` is a class and its argument.
fn storm(project: &Project, command: &str, topology: &str) -> CliOutput {
    let ((class, way), clients) = (topology.split_once(' ').unwrap(), &project.clients);
    let input = if class == "FromKafka" { "--input in=in.jsonl" } else { "" };
    let jars = format!("app.jar --class-path '{clients}/3.9.1' --storm '{clients}/storm'");
    project.stormglass(&format!("{command} {jars} --class {class} {input} -- {way}"))
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_lost_tuple_without_an_anchor_names_its_bolt() {
    let Some(project) = project("storm-anchor") else { return };
    let options = "--tuples 40 --quiet-time 8s --fault 'crash instance-1 at 1s for 15s'";
    let run = storm(&project, &format!("run {options} --case a.json"), "Words unanchored");
    assert_eq!(run.code, Some(1));
    let explained = project.stormglass("explain a.json").out;
    let lines = explained.lines().filter(|line| !line.contains("digest"));
    insta::assert_snapshot!(Vec::from_iter(lines).join("\n"));
}

#[test]
#[ignore = "slow: minutes"]
fn a_storm_jar_has_all_commands() {
    let Some(project) = project("kinds-storm") else { return };
    let [storm, libraries] = ["storm", "3.9.1"].map(|name| format!("{}/{name}", project.clients));
    let job = format!(
        "app.jar --storm '{storm}' --class-path '{libraries}' --class FromKafka \
         --input in=in.jsonl --quiet-time 8s -- unanchored"
    );
    let keys = format!(
        "job = 'app.jar'\nstorm = '{storm}'\nclass = 'FromKafka'\nquiet-time = '8s'\n\
         class-path = ['{libraries}']\ninput.in = 'in.jsonl'\narguments = ['unanchored']"
    );
    let table = "at = '1s'\ncrash-machine = { who = 'instance-1', down = '15s' }";
    let editable = job.replace("FromKafka", "Main").replace(" -- unanchored", "");
    let [bug, fix] = ["unanchored", "copy"].map(|argument| project.rebuild("FromKafka", argument));
    let fault = ["crash-machine instance-1 at 1s down 15s", table];
    project.check_row("storm-jar", [&job, &keys], fault, [&editable, &bug, &fix]);
}

#[test]
#[ignore = "slow: minutes"]
fn bugs_of_topologies_are_found_and_named() {
    let Some(project) = project("storm-bugs") else { return };
    let bugs = [
        ("Words unanchored", "`no-anchor` failed at `split`"),
        ("Words early-ack", "`ack-before-work` failed at `split`"),
        ("Words no-ack", "`no-ack` failed at `split`"),
        ("Words no-replay", "`no-replay` failed at `lines`"),
        ("Words field", "`state-in-field` failed at `count`"),
        ("Words memory", "`state-in-field` failed at `count`"),
        ("Words unregistered", "`split` has a value that cannot be serialized"),
        ("Words reused", "`changed-after-emit` failed at `split`"),
        ("Words long-window", "`window-outlasts-timeout` failed at `count`"),
        ("FromKafka memory", "state-in-field"),
        ("Batches non-transactional", "`batch-counted-twice` failed at `b-0`"),
    ];
    for (topology, finding) in bugs {
        let campaign = storm(&project, "campaign --max-fail 1", topology);
        assert!(campaign.code == Some(1) && campaign.out.contains(finding));
    }
}

#[test]
#[ignore = "slow: minutes"]
fn right_topologies_pass_and_repeat_in_a_cold_jvm() {
    let Some(project) = project("storm-right") else { return };
    let topologies =
        ["Words plain", "Words stateful", "Words window", "FromKafka copy", "Batches opaque"];
    for (number, topology) in topologies.into_iter().enumerate() {
        // The references warm up four JVMs at most.
        let digests = [1, 6].map(|jobs| {
            let command = format!("campaign --seeds 6 --jobs {jobs} --out {number}-{jobs}");
            assert_eq!(storm(&project, &command, topology).code, Some(0));
            project.digest_sum(&format!("{number}-{jobs}"))
        });
        assert_eq!(digests[0], digests[1]);
    }
}
