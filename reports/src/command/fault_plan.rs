//! `fault-plan`: the faults that a seed injects.

use std::sync::Arc;

use clap::Args;
use stormglass_api::planted::RareEvent;
use stormglass_format::plan::{Plan, Trigger};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_harness::help::heading;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Instant;
use stormglass_sim::units::Text;
use stormglass_topologies::Registry;

use crate::cli::script::ScriptArgs;
use crate::cli::values;
use crate::command::result::CommandResult;
use crate::files;
use crate::page::{Table, Terminal};
use crate::text::words::plural;

#[derive(Clone, Debug, Args)]
pub struct FaultPlanArgs {
    /// A .sql script, a .jar, a .toml scenario, a Flux .yaml file, or a name from `list`
    pub scenario: String,
    /// Seed of all random choices
    ///
    /// It is decimal, or hexadecimal after 0x. The same seed gives the same run on any machine.
    #[arg(short, long, value_name = "N", default_value = "0", value_parser = values::seed)]
    #[arg(allow_negative_numbers = true, help_heading = heading::FAULTS)]
    pub seed: u64,
    /// Change a key of the scenario, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    pub settings: Vec<Override>,
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Print the plan as JSON, to edit it and give it to `run --fault-plan`
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
}

/// # Errors
/// If the arguments, or a file that they name, are invalid.
pub fn fault_plan(args: &FaultPlanArgs, registry: &Registry) -> Result<CommandResult, Diagnostic> {
    let (scenario, files) = files::load_job(&args.scenario, &args.settings, registry)?;
    let scenario = Arc::new(scenario);
    let setup = Setup::new(&scenario, registry, &|name: &str| files.load(name), args.seed)?;
    let text = match args.json {
        true => setup.plan.to_json(),
        false if scenario.generate.is_some() => {
            let (job, _) = setup.scenario.origin.text_and_settings().unwrap_or_default();
            let faults = page(&setup.scenario, &setup.plan, Terminal::of_stdout());
            // Print the generated scenario, with its faults as comments.
            let comment = |line: &str| format!("# {line}").trim_end().to_string() + "\n";
            format!("{job}\n{}", String::from_iter(faults.lines().map(comment)))
        }
        false => page(&setup.scenario, &setup.plan, Terminal::of_stdout()),
    };
    Ok(CommandResult::plain(text))
}

fn page(scenario: &Scenario, plan: &Plan, terminal: Terminal) -> String {
    let coordinators = plural(scenario.cluster.coordinators.min.into(), "coordinator");
    let mut out = format!("{} with seed {}: {coordinators}", scenario.name, plan.seed);
    out.extend(scenario.drew.iter().map(|(name, label)| format!(", {name} {label}")));
    out.push_str("\n\n");
    let mut table = Table::default().numbers(&["#"]).texts(&["when", "target", "fault"]);
    for (number, fault) in (1..).zip(&plan.faults) {
        let when = match &fault.trigger {
            Trigger::At(at) => at.since(Instant::ZERO).to_string(),
            Trigger::On(on) => on.to_string(),
        };
        let target = fault.target.to_string();
        table.row([number.to_string(), when, target, fault.action.words()]);
    }
    if plan.faults.is_empty() {
        out.push_str("  no faults\n");
    } else {
        out.push_str(&table.render(2, terminal));
    }
    if !plan.rare_events.is_empty() {
        let names: Vec<String> = plan.rare_events.iter().map(RareEvent::print).collect();
        out.push_str(&format!("\n  rare events: {}\n", names.join(", ")));
    }
    for operation in &plan.operations {
        let at = operation.at.since(Instant::ZERO);
        out.push_str(&format!("\n  {at}: operator requests {}", operation.operation.name()));
        out.extend(operation.step.iter().map(|step| format!(" at {step}")));
        out.push('\n');
    }
    out
}
