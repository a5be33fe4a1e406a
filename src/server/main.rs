//! The entry point of the `tern` binary. All the work is done in `server::main`.

fn main() -> std::process::ExitCode {
    server::main()
}
