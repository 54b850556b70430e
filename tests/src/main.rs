//! The Stormglass command line with the topologies and inputs of generated jobs. Use it to run,
//! shrink and explain the scenario that a failed generated job prints.

fn main() -> std::process::ExitCode {
    stormglass::cli::main(&stormglass_tests::generated::registry())
}
