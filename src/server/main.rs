//! The entry point of the `tern` binary. All the work is done in `cli::main`.

/// The files of the web page, as `build.rs` has listed them.
const PAGE: &[cli::PageFile] = include!(concat!(env!("OUT_DIR"), "/page.rs"));

fn main() -> std::process::ExitCode {
    cli::main(PAGE)
}
