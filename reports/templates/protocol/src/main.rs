fn main() -> std::process::ExitCode {
    replicas::harness().main()
}
