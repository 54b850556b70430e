//! Command groups and examples for the help of a protocol's binary.

use crate::help::{CliHelp, CommandExample, CommandGroup, CommandHelp};

pub(super) const HELP: CliHelp = CliHelp {
    everyday: &[TEST, UNDERSTAND],
    occasional: &[],
    examples: &[
        CommandExample { purpose: "Search for a failure", arguments: "campaign --seeds 100" },
        CommandExample {
            purpose: "Show the options and examples of a command",
            arguments: "run -h",
        },
    ],
};

const TEST: CommandGroup = CommandGroup {
    purpose: "Test the protocol",
    commands: &[
        CommandHelp {
            name: "run",
            examples: &[CommandExample {
                purpose: "Run one seed, and write an HTML report",
                arguments: "run --seed 7 --html run.html",
            }],
        },
        CommandHelp {
            name: "campaign",
            examples: &[CommandExample {
                purpose: "In CI: search for at most ten minutes",
                arguments: "campaign --seeds 200 --time-limit 10m --junit junit.xml",
            }],
        },
        CommandHelp {
            name: "merge",
            examples: &[
                CommandExample {
                    purpose: "On one machine",
                    arguments: "campaign --seeds 100 --shard 1/2 --out shard-1",
                },
                CommandExample {
                    purpose: "On another",
                    arguments: "campaign --seeds 100 --shard 2/2 --out shard-2",
                },
                CommandExample {
                    purpose: "Get one verdict",
                    arguments: "merge shard-1 shard-2 --out all",
                },
            ],
        },
    ],
};

const UNDERSTAND: CommandGroup = CommandGroup {
    purpose: "Understand a failure",
    commands: &[
        CommandHelp {
            name: "explain",
            examples: &[CommandExample {
                purpose: "Show the causes of a failure that `campaign` has saved",
                arguments: "explain failure.case.json",
            }],
        },
        CommandHelp {
            name: "replay",
            examples: &[CommandExample {
                purpose: "Print all events of a saved failure",
                arguments: "replay failure.case.json --timeline",
            }],
        },
        CommandHelp {
            name: "shrink",
            examples: &[CommandExample {
                purpose: "Write the smallest failing run to failure.min.case.json",
                arguments: "shrink failure.case.json",
            }],
        },
        CommandHelp {
            name: "pin",
            examples: &[CommandExample {
                purpose: "Keep a shrunk failure under a name",
                arguments: "pin failure.min.case.json --name stale-read",
            }],
        },
    ],
};
