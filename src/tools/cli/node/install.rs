//! Implements `tern completions`, `tern man` and `tern health`, which are needed for packaging Tern
//! and for running it in a container. The shell completions and the man pages are generated from
//! the same clap definitions as `--help`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use api::ops;
use clap::{Args, Command, CommandFactory as _};
use clap_complete::Shell;
use clap_mangen::Man;
use client::{CliError, Client};
use serde_json::json;

use crate::print::{Printer, clean};
use crate::{Cli, Common};

const COMPLETIONS: &str = "\
  tern completions bash > ~/.local/share/bash-completion/completions/tern
  tern completions zsh > ~/.zfunc/_tern
  tern completions fish > ~/.config/fish/completions/tern.fish
The folder must exist, and zsh must have it in its fpath. New shells then complete commands and
options.";

const MAN: &str = "\
  tern man --dir ~/.local/share/man/man1    installs all pages
  tern man > tern.1                         the main page
  tern man device add > add.1               the page of a command
`man ./tern.1` shows such a file.";

const HEALTH: &str = "\
  tern health            status 0 if the node is ready, else 1
  tern health --live     status 0 if the node answers at all
Use --live for checks that restart the node: a restart does not help a node that waits for other
nodes. No login is needed.";

/// Arguments of `tern completions`.
#[derive(Clone, Debug, Args)]
#[command(after_help = COMPLETIONS)]
pub(crate) struct CompletionsArgs {
    /// The shell to generate the completion script for.
    #[arg(ignore_case = true)]
    shell: Shell,
}

/// Arguments of `tern man`.
#[derive(Clone, Debug, Args)]
#[command(after_help = MAN)]
pub(crate) struct ManArgs {
    /// Print the man page for this command, such as `device add`.
    #[arg(value_name = "COMMAND")]
    words: Vec<String>,
    /// Write the man pages of all commands into this folder.
    #[arg(long, value_name = "DIR", conflicts_with = "words")]
    dir: Option<PathBuf>,
}

/// Arguments of `tern health`.
#[derive(Clone, Debug, Args)]
#[command(after_help = HEALTH)]
pub(crate) struct HealthArgs {
    /// Succeed if the node responds at all, even if it is not ready.
    #[arg(long)]
    live: bool,
}

/// Prints the script that lets a shell complete the commands of `tern`.
pub(crate) fn completions(args: &CompletionsArgs, out: &Printer) -> Result<(), CliError> {
    // Generate the script into a buffer first, because `clap_complete` would panic if writing to
    // standard output failed.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "tern", &mut script);
    out.line(String::from_utf8_lossy(&script).trim_end())
}

/// Prints one man page, or writes all of them into a folder.
pub(crate) fn man(args: &ManArgs, out: &Printer) -> Result<(), CliError> {
    let mut root = Cli::command().disable_help_subcommand(true);
    root.build();
    if let Some(folder) = &args.dir {
        let written = std::fs::create_dir_all(folder).and_then(|()| write_pages(&root, folder));
        let count =
            written.map_err(|why| CliError::File { path: folder.clone(), why: why.to_string() })?;
        let text = format!("{count} pages written to {}", folder.display());
        return out.done(&text, &json!({"pages": count}));
    }
    let command = args.words.iter().try_fold(&root, |command, word| {
        command.find_subcommand(word).ok_or_else(|| {
            let above = command.get_bin_name().unwrap_or("tern");
            CliError::Usage(format!("`{above}` has no command `{word}`: see `{above} --help`"))
        })
    })?;
    out.line(page(command).1.trim_end())
}

/// Returns the file name and the roff source of a command's man page.
fn page(command: &Command) -> (String, String) {
    let source = concat!("Tern ", env!("CARGO_PKG_VERSION"));
    // Use a single space as the man page's date, so that the date appears blank. If the date were
    // an empty string, `clap_mangen` would omit it from the `.TH` title line. `man` would then
    // mistake the next field for the date, and show Tern's name and version there.
    let man = Man::new(command.clone()).date(" ").source(source).manual("Tern manual");
    let mut roff = Vec::new();
    // Writing into memory does not fail.
    let _ = man.render(&mut roff);
    // Insert `.nf` so that roff preserves the line breaks in the examples and tables, which are
    // already formatted.
    let text = String::from_utf8_lossy(&roff).replace("\n.SH EXTRA\n", "\n.SH NOTES\n.nf\n");
    (man.get_filename(), text)
}

/// Writes the man pages of a command and all its subcommands. Returns the number of pages.
fn write_pages(command: &Command, folder: &Path) -> std::io::Result<usize> {
    let (name, text) = page(command);
    std::fs::write(folder.join(name), text)?;
    let mut below = command.get_subcommands().filter(|below| !below.is_hide_set());
    below.try_fold(1, |count, below| Ok(count + write_pages(below, folder)?))
}

/// Prints the state of a node. The exit status is 1 if the node is not healthy, as Docker expects.
pub(crate) fn health(
    args: &HealthArgs,
    common: &Common,
    out: &Printer,
) -> Result<ExitCode, CliError> {
    let not_tern = || CliError::Usage("the server that answers is not Tern: check --url".into());
    let health = match Client::new(common.own_server()?)?.call(ops::GetHealth) {
        Err(CliError::Unreadable(_)) => return Err(not_tern()),
        reply => reply?,
    };
    // Any JSON object can be read as a `Health`, because its fields have defaults.
    let state = health.json["state"].as_str().ok_or_else(not_tern)?;
    let text = match health.reason.as_str() {
        "" => state.to_owned(),
        reason => format!("{state}: {reason}"),
    };
    if !health.alerts.is_empty() && !out.json {
        let kinds: Vec<_> = health.alerts.keys().map(String::as_str).collect();
        eprintln!("note: alerts are open: {}; see `tern problems`", clean(&kinds.join(", ")));
    }
    // Ignore output errors, so that a failed health check still exits with a failure status if
    // standard output is closed.
    let _ = out.done(&clean(&text), &health.json);
    Ok(if args.live || health.ready { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
