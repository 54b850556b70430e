//! Entry point of the `stormglass` binary.

use std::process::ExitCode;

use stormglass_topologies::Registry;

/// A run creates and drops many small values: the system allocator takes a tenth of its time.
#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    stormglass::cli::main(&Registry::default())
}
