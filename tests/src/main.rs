//! The command line of Stormglass with the topologies and inputs of generated jobs: it runs,
//! shrinks and explains the scenario that a failure of the generator prints.

fn main() -> std::process::ExitCode {
    stormglass::cli::main(&stormglass_tests::generated::registry())
}
