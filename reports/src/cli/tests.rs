use stormglass_scenarios::outcome::Verdict;

use super::values::{jobs, seed, seeds, shard, wall};
use super::{ExitStatus, definition};

mod outputs;

#[test]
fn the_arguments_fit_together() {
    definition("stormglass").debug_assert();
}

#[test]
fn seeds_are_read_as_people_write_them() {
    assert_eq!(seed("7"), Ok(7));
    assert_eq!(seed("0x2a"), Ok(42));
    assert!(seed("seven").unwrap_err().contains("not a seed"));
    assert_eq!(seeds("0..20"), Ok(0..20));
    assert_eq!(seeds("20"), Ok(0..20));
    assert_eq!(seeds("5..=9"), Ok(5..10));
    assert_eq!(seeds("0x10..0x20"), Ok(16..32));
    assert!(seeds("5..5").unwrap_err().contains("the end is excluded"));
    assert!(seeds("0").unwrap_err().contains("at least 1"));
    assert!(seeds("many").unwrap_err().contains("5..10"));
    assert!(jobs("0").is_err() && jobs("many").is_err());
}

#[test]
fn a_day_has_seeds_of_its_own() {
    let today = seeds("day:2026-12-31+1048576").unwrap();
    assert!(today.end <= seed("day:2027-01-01").unwrap());
    assert!(today.start >= seeds("commit:fffffff+1048576").unwrap().end);
    assert!(seeds("day:31.12.2026+1").unwrap_err().contains("not a date"));
}

#[test]
fn a_commit_has_seeds_of_its_own() {
    let hash = "1a2b3c4d5e6f708192a3b4c5d6e7f80912345678";
    let first = 0x1a2b3c4 << 20;
    assert_eq!(seed(&format!("commit:{hash}")), Ok(first));
    assert_eq!(seeds(&format!("commit:{hash}+100")), Ok(first..first + 100));
    assert_eq!(seeds("commit:1A2B3C4+100"), seeds(&format!("commit:{hash}+100")));
    assert!(seeds("commit:1a2b3c5+1").unwrap().start >= first + (1 << 20), "no other has them");
    assert!(seed("commit:1a2b3c").unwrap_err().contains("seven hexadecimal digits"));
    assert!(seed("commit:v1.2.3-rc1").unwrap_err().contains("not a commit hash"));
    assert!(seeds("commit:1a2b3c4").unwrap_err().contains("commit:1a2b3c4+100"));
    for count in ["0", "x", "1048577"] {
        assert!(seeds(&format!("commit:{hash}+{count}")).unwrap_err().contains("1 to 1048576"));
    }
}

#[test]
fn shards_are_counted_from_one() {
    let read = |text| shard(text).map(|shard| (shard.number, shard.total));
    assert_eq!(read("2/5"), Ok((2, 5)));
    assert!(read("0/5").unwrap_err().contains("from 1/5 to 5/5"));
    assert!(read("6/5").unwrap_err().contains("5/5"));
    assert!(read("1").unwrap_err().contains("2/5"));
    assert!(read("1/0").unwrap_err().contains("2/5"));
}

#[test]
fn times_have_units() {
    let seconds = |text| wall(text).map(|time| time.as_secs());
    assert_eq!([seconds("90s"), seconds("10m"), seconds("2h")], [Ok(90), Ok(600), Ok(7200)]);
    assert_eq!([seconds("10min"), seconds("1.5d")], [Ok(600), Ok(129_600)]);
    assert!(seconds("10").is_err() && seconds("d").is_err());
}

#[test]
fn a_verdict_decides_the_exit_code() {
    let codes = [
        Verdict::Passed.into(),
        Verdict::Failed.into(),
        Verdict::Inconclusive.into(),
        ExitStatus::Usage,
        ExitStatus::Internal,
        ExitStatus::Unwritable,
        ExitStatus::Interrupted,
        ExitStatus::Terminated,
    ];
    assert_eq!(codes.map(ExitStatus::code), [0, 1, 2, 64, 70, 74, 130, 143]);
}

#[test]
fn recipes_use_options_that_exist() {
    const FOREIGN_OPTIONS: [&str; 3] = ["parsable", "dependency", "wrap"];
    let recipes = [
        include_str!("../../recipes/github.yml"),
        include_str!("../../recipes/gitlab.yml"),
        include_str!("../../recipes/kubernetes.yaml"),
        include_str!("../../recipes/slurm.sh"),
        include_str!("../../recipes/review.yml"),
    ];
    let cli = definition("stormglass");
    let commands = ["campaign", "merge", "review"].map(|name| cli.find_subcommand(name).unwrap());
    let known = |option: &str| {
        let mut arguments = commands.iter().flat_map(|command| command.get_arguments());
        FOREIGN_OPTIONS.contains(&option) || arguments.any(|arg| arg.get_long() == Some(option))
    };
    for recipe in recipes {
        let lines = recipe.lines().filter(|line| !line.starts_with("#SBATCH"));
        let words =
            lines.flat_map(|line| line.split(|c: char| c.is_whitespace() || "=`".contains(c)));
        let options: Vec<&str> = words.filter_map(|word| word.strip_prefix("--")).collect();
        assert!(options.len() > 4);
        assert!(options.iter().all(|option| known(option)), "{options:?}");
    }
}

#[test]
fn the_arguments_of_a_jar_stay_last_in_a_repeated_command() {
    let words = "stormglass --flink home campaign job.jar --class Main -- --seeds 3".split(' ');
    let kinds = crate::kinds::all(&Default::default(), &Default::default());
    let options = super::parse(&kinds, words).unwrap();
    let command = super::rerun::command(&options).unwrap();
    assert!(command.contains(" --flink home ") && command.ends_with(" -- --seeds 3"), "{command}");
}
