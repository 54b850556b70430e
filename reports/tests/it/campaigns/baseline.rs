//! Tests that a campaign tells new failures from known ones, and runs pinned cases first.

use super::payments;
use crate::subprocesses::assert_says;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_only_a_new_failure_fails_and_counts() {
    let folder = payments("baseline");
    let script = folder.read("balances.sql");
    let campaign = |more: &str| {
        let options = "--seeds 3 --fault none --baseline known.txt --no-shrink";
        folder.shell(&format!("stormglass campaign balances.sql {options} {more}"))
    };
    assert_says(&campaign(""), 64, "--update-baseline creates the file");
    assert_says(&campaign("--update-baseline"), 0, "new balances: hazard at balances (ttl)");
    let known = format!("{} # issue 7\nother: no-loss\n", folder.read("known.txt").trim_end());
    folder.write("known.txt", &known);
    let ongoing = campaign("--max-fail 1 --junit a.xml");
    assert_says(&ongoing, 0, "3 runs of balances, without faults; 3 with a known failure");
    assert_says(&ongoing, 0, "ongoing balances: hazard at balances (ttl), in 3 of 3 runs");
    assert!(!folder.read("a.xml").contains("<failure"));

    // The same bug in a second sink shows in the same runs.
    let (sink, insert) = (script.lines().nth(4).unwrap(), script.lines().nth(5).unwrap());
    let second = |line: &str| line.replace("balances", "copy").replace("'b'", "'c'");
    let both =
        format!("{}\nEXECUTE STATEMENT SET BEGIN {insert} {} END;", second(sink), second(insert));
    folder.write("balances.sql", &script.replace(insert, &both));
    let new = campaign("--max-fail 1 -o out");
    assert_says(&new, 1, "1 run of balances, with a new failure");
    assert_says(&new, 1, "new in balances: hazard at `copy (ttl)`");
    let replay = folder.shell("stormglass replay out/balances-0-failure-2.case.json");
    assert_says(&replay, 1, "reproduced: same digest");

    folder.write("balances.sql", &script.replace("'2 s'", "'0 s'"));
    assert_says(&campaign(""), 0, "resolved balances: hazard at balances (ttl), in none of 3");
    assert_eq!(folder.read("known.txt"), known);
    assert_says(&campaign("--update-baseline"), 0, "passed");
    assert_eq!(Vec::from_iter(folder.read("known.txt").lines().skip(2)), ["other: no-loss"]);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_pinned_case_fails_a_campaign_whose_seeds_pass() {
    let folder = payments("baseline-pinned");
    let shell = |line: &str| folder.shell(&format!("stormglass {line}"));
    assert_says(&shell("shrink balances.sql --seed 1 --case a.case.json"), 1, "shrunk");
    assert_says(&shell("pin a.case.json"), 0, "today's balances.sql");
    // No account occurs twice in this input.
    folder.write("once.csv", "id,account,cents\n1,a,1\n2,b,2\n");
    let campaign = "campaign balances.sql --seeds 2 --input pay=once.csv --fault none";
    assert_says(&shell(campaign), 1, "the pinned case regressions/a.case.json does not pass");
    assert_says(&shell("campaign pay.toml --seeds 1"), 0, "passed");
    folder.write("known.txt", "balances: hazard at balances (ttl)\n");
    let ongoing = shell(&format!("{campaign} --baseline known.txt"));
    assert_says(&ongoing, 0, "ongoing regressions/a.case.json");
    assert!(!ongoing.out.contains("resolved"), "{}", ongoing.out);
    folder.write("balances.sql", &folder.read("balances.sql").replace("'2 s'", "'0 s'"));
    assert_says(&shell(campaign), 0, "pinned 1 of 1 case of balances passed");
}

#[test]
fn a_merge_does_not_depend_on_the_order_of_its_folders() {
    let folder = payments("baseline-order");
    let shard = "stormglass campaign pay.toml --seeds 2 --shard";
    folder.shell(&format!("{shard} 1/2 -o 1; {shard} 2/2 -o 2 --require sink:none"));
    for order in ["1 2 -o a", "2 1 -o b", "a -o c"] {
        assert_says(&folder.shell(&format!("stormglass merge {order}")), 2, "--require sink:none");
    }
}

#[test]
fn an_inconclusive_campaign_resolves_nothing() {
    let folder = payments("baseline-inconclusive");
    let known = "# version 3\npay.toml: no-loss at publish # issue 7\n";
    folder.write("known.txt", known);
    let campaign = "stormglass campaign pay.toml --seeds 2 --baseline known.txt --update-baseline";
    let output = folder.shell(&format!("{campaign} --fault 'crash worker on published nth 99999'"));
    assert_eq!((output.code, &*folder.read("known.txt")), (Some(2), known), "{}", output.out);
}
