//! Entry point of the `stormglass` binary.

use std::process::ExitCode;

use stormglass_topologies::Registry;

/// A run creates and drops many small values: the system allocator takes a tenth of its time.
#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Replaces the process by one whose allocator keeps freed memory for a second. Returns if the
/// delay is already set, or if the program cannot be started again.
///
/// By default mimalloc returns memory after 10 ms, so the kernel maps and clears the buffers of
/// each checkpoint anew. Safe code can set options only by variables, which are read before `main`.
#[cfg(all(feature = "mimalloc", target_os = "linux"))]
fn restart_with_purge_delay() {
    use std::env;
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    const DELAY: &str = "MIMALLOC_PURGE_DELAY";
    let mut arguments = env::args_os();
    if env::var_os(DELAY).is_none()
        && let (Ok(program), Some(name)) = (env::current_exe(), arguments.next())
        // After `ld.so stormglass`, the executable is the loader.
        && program.file_name().is_some_and(|file| !file.as_encoded_bytes().starts_with(b"ld-"))
    {
        // A failure only costs speed.
        _ = Command::new(program).arg0(name).args(arguments).env(DELAY, "1000").exec();
    }
}

fn main() -> ExitCode {
    #[cfg(all(feature = "mimalloc", target_os = "linux"))]
    restart_with_purge_delay();
    stormglass::cli::main(&Registry::default())
}
