//! The `tern` executable that the integration tests run. It is built with the same Cargo profile as
//! the tests, so that its dependencies are compiled only once.

fn main() -> std::process::ExitCode {
    cli::main()
}
