//! The entry point of the `tern` binary. All the work is done in `cli::main`.

fn main() -> std::process::ExitCode {
    cli::main()
}
