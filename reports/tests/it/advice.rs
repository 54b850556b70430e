//! Tests of the `advise` command: its report, its figure, and invalid arguments.

use crate::program::Folder;

/// Arguments of the example in the guide.
const QUESTION: [&str; 6] =
    ["advise", "--state=20GB", "--rate=50k/s", "--bandwidth=10Gbit/s", "--mtbf=2d", "--quiet"];

#[test]
fn advice_for_a_cluster() {
    let folder = Folder::new("advice");
    // The guide covers the full example. A small cluster is faster to simulate.
    let small = ["--state=2GB", "--workers=2", "--out=there"];
    let output = folder.run(&[&QUESTION[..1], &QUESTION[2..], &small].concat());
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    assert!(output.out.lines().all(|line| line.chars().count() <= 100), "{}", output.out);
    insta::assert_snapshot!(output.out);
    assert!(folder.read("there/figure.svg").contains("<svg "));
    assert!(folder.read("there/advice.json").contains("\"heartbeat_timeout\": 7.0"));
}

#[test]
fn a_question_that_makes_no_sense_is_answered_with_its_argument() {
    let folder = Folder::new("advice-refused");
    let wrong = [
        "--state=0B",
        "--state=20",
        "--state=20TB",
        "--rate=50k",
        "--bandwidth=10Gbit",
        "--mtbf=2min",
        "--mtbf=soon",
        "--standstill=0s",
        "--standstill=10h",
        "--workers=1",
        "--load=95%",
        "--pause=0s",
        "--pause=1h",
    ];
    let answer = |argument: &&str| {
        let name = argument.split('=').next().unwrap();
        let others = QUESTION.iter().copied().filter(|other| !other.starts_with(name));
        let output = folder.run(&others.chain([*argument]).collect::<Vec<_>>());
        assert_eq!(
            (output.code, output.out.as_str()),
            (Some(64), ""),
            "{argument}: {}",
            output.err
        );
        assert!(output.err.contains(name), "{argument}: {}", output.err);
        format!("{argument}\n{}", output.err)
    };
    insta::assert_snapshot!(wrong.iter().map(answer).collect::<Vec<_>>().join("\n"));
}
