//! The command line of Stormglass, with the topologies of this crate.

fn main() -> std::process::ExitCode {
    stormglass::cli::main(&parcels::registry())
}
