//! The groups of commands, and their examples.
//!
//! Examples use the shipped scripts and scenarios, so that they work in an empty folder.

use clap::Command;
use stormglass_harness::help::{CliHelp, CommandExample, CommandGroup, CommandHelp};

/// The command groups and examples that `--help` and the manual pages show.
pub const HELP: CliHelp = CliHelp {
    everyday: &[TEST, UNDERSTAND],
    occasional: &[SETTINGS, SET_UP],
    examples: &[
        CommandExample {
            purpose: "Run a script that comes with Stormglass",
            arguments: "run example.sql",
        },
        CommandExample {
            purpose: "Show the options and examples of a command",
            arguments: "run -h",
        },
    ],
};

/// Returns the form of a command, e.g. `stormglass run [OPTIONS] <SCENARIO>`.
pub fn usage(command: &Command) -> String {
    command.clone().help_template("{usage}").render_help().to_string().trim().to_string()
}

const TEST: CommandGroup = CommandGroup {
    purpose: "Test a job",
    commands: &[
        CommandHelp {
            name: "run",
            examples: &[
                CommandExample {
                    purpose: "Run a script on generated rows, with crashes",
                    arguments: "run example.sql",
                },
                CommandExample {
                    purpose: "Run it on rows from a file, and print the result",
                    arguments: "run example.sql --input orders=example-orders.jsonl \
                                --rows - --final",
                },
                CommandExample {
                    purpose: "Show the faults of a seed without running it",
                    arguments: "run example.sql --seed 7 --dry-run",
                },
            ],
        },
        CommandHelp {
            name: "check",
            examples: &[
                CommandExample {
                    purpose: "Find the rows that a time to live makes wrong",
                    arguments: "check example-ttl.sql",
                },
                CommandExample {
                    purpose: "In CI: accept that hazard, and fail on any other",
                    arguments: "check example-ttl.sql --allow ttl --junit check.xml",
                },
            ],
        },
        CommandHelp {
            name: "review",
            examples: &[
                CommandExample {
                    purpose: "Review a change, and write a comment for its pull request",
                    arguments: "review sales.sql sales-filtered.sql --markdown review.md",
                },
                CommandExample {
                    purpose: "Check only that it starts from a savepoint of the deployed script",
                    arguments: "review sales.sql sales-filtered.sql --savepoint-only",
                },
            ],
        },
        CommandHelp {
            name: "campaign",
            examples: &[CommandExample {
                purpose: "Run a script under 20 different sets of faults",
                arguments: "campaign example.sql --seeds 20",
            }],
        },
        CommandHelp {
            name: "new",
            examples: &[
                CommandExample {
                    purpose: "Start a SQL script with tests for pytest",
                    arguments: "new shop --sql",
                },
                CommandExample {
                    purpose: "Start a topology in Python",
                    arguments: "new words --python",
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
            examples: &[
                CommandExample {
                    purpose: "Show the causes of a failure that `run` or `campaign` has saved",
                    arguments: "explain failure.case.json",
                },
                CommandExample {
                    purpose: "Follow the third record of the table orders",
                    arguments: "explain example.sql --record orders:0:2",
                },
                CommandExample {
                    purpose: "Query the state after ten seconds",
                    arguments: "explain word-count --query \"SELECT * FROM count LIMIT 5\" --at \
                                10s",
                },
            ],
        },
        CommandHelp {
            name: "replay",
            examples: &[CommandExample {
                purpose: "Write a saved failure as a page for a browser",
                arguments: "replay failure.case.json --html run.html",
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
                arguments: "pin failure.min.case.json --name lost-order",
            }],
        },
    ],
};

const SETTINGS: CommandGroup = CommandGroup {
    purpose: "Choose settings",
    commands: &[
        CommandHelp {
            name: "import",
            examples: &[
                CommandExample {
                    purpose: "Write orders/scenario.toml for the job on a cluster",
                    arguments: "import flink http://localhost:8081 --out orders",
                },
                CommandExample {
                    purpose: "Write job.toml, with stubs and sample records",
                    arguments: "import jar job.jar",
                },
                CommandExample {
                    purpose: "Fit costs, which other commands then read with --set costs.toml",
                    arguments: "import failures flink --measured failures.csv --out costs.toml",
                },
            ],
        },
        CommandHelp {
            name: "plot",
            examples: &[CommandExample {
                purpose: "Draw the trade-off for one failure a day",
                arguments: "plot example.sql --mtbf 1d",
            }],
        },
        CommandHelp {
            name: "advise",
            examples: &[
                CommandExample {
                    purpose: "Get settings for a job of a known size",
                    arguments: "advise --state 20GB --rate 50k/s --bandwidth 10Gbit/s --mtbf 2d",
                },
                CommandExample {
                    purpose: "Limit the recovery time of an imported job",
                    arguments: "advise orders/scenario.toml --mtbf 2d --max-recovery 5min",
                },
            ],
        },
        CommandHelp {
            name: "sweep",
            examples: &[
                CommandExample {
                    purpose: "Vary the checkpoint interval of the shipped scenario `recovery`",
                    arguments: "sweep recovery --vary checkpoint.interval=1s,4s,8s --seeds 3",
                },
                CommandExample {
                    purpose: "Measure the effect of one setting",
                    arguments: "sweep example.sql --against checkpoint.interval=10s --seeds 10",
                },
                CommandExample {
                    purpose: "Compare all recovery mechanisms",
                    arguments: "sweep word-count --recovery all --seeds 3",
                },
            ],
        },
    ],
};

const SET_UP: CommandGroup = CommandGroup {
    purpose: "Set up CI and tools",
    commands: &[
        CommandHelp {
            name: "list",
            examples: &[
                CommandExample { purpose: "List the shipped scenarios", arguments: "list" },
                CommandExample {
                    purpose: "List the faults that a scenario can inject",
                    arguments: "list --faults",
                },
                CommandExample {
                    purpose: "Show which faults each service must tolerate",
                    arguments: "list --fault-budget",
                },
            ],
        },
        CommandHelp {
            name: "merge",
            examples: &[
                CommandExample {
                    purpose: "On one machine",
                    arguments: "campaign example.sql --seeds 10 --shard 1/2 --out shard-1",
                },
                CommandExample {
                    purpose: "On another",
                    arguments: "campaign example.sql --seeds 10 --shard 2/2 --out shard-2",
                },
                CommandExample {
                    purpose: "Get one verdict",
                    arguments: "merge shard-1 shard-2 --out all --junit junit.xml",
                },
            ],
        },
        CommandHelp {
            name: "generate",
            examples: &[
                CommandExample {
                    purpose: "Save the schema for an editor",
                    arguments: "generate schema > scenario.schema.json",
                },
                CommandExample {
                    purpose: "Save completions, to load them with `source`",
                    arguments: "generate complete-bash > completions.bash",
                },
                CommandExample {
                    purpose: "Write all pages, to read them with `man -M ./man`",
                    arguments: "generate man --out man/man1",
                },
            ],
        },
    ],
};
