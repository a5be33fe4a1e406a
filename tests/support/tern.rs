//! The `tern` executable that the integration tests run. It is built with the same Cargo profile as
//! the tests, so that its dependencies are compiled only once. It has no web page, so that a change
//! to the page does not compile these tests again.

fn main() -> std::process::ExitCode {
    cli::main(&[])
}
