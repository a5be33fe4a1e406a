//! Implements `tern doctor`, which loads the settings in the same way as `tern serve`, runs
//! diagnostic checks and prints the results.

use std::path::Path;
use std::process::ExitCode;

use api::wire::{DoctorCheck, DoctorReport, DoctorVerdict as Verdict};
use client::{CliError, Endpoint};
use serde_json::json;
use settings::Config;

use crate::Common;
use crate::node::serve::ServeArgs;
use crate::print::{Colour, Printer, clean};

/// The text after the options in `tern doctor --help`.
pub(crate) const HELP: &str = "\
  tern doctor                        beside a running node
  tern doctor --config tern.toml     before the first start
  tern doctor --json                 one JSON object
Run it on the node's machine, with the options and variables that `tern serve` gets; its help lists
the settings. It checks file rights, disk space and speed, certificates, limits of the kernel,
ports, and the names, cookies and clocks of the other nodes. It changes nothing. The exit status is
1 if a check has failed.";

pub(crate) fn run(args: &ServeArgs, common: &Common, out: &Printer) -> Result<ExitCode, CliError> {
    if let Some(url) = &common.url {
        eprintln!("note: this command examines this machine, not {url}");
    }
    let findings = match settings(args, common) {
        Ok(config) => {
            doctor::examine(&config).map_err(|error| CliError::Serve(error.to_string()))?
        }
        Err(why) => {
            let advice = "correct this, and run the command again for the other checks";
            vec![Verdict::Failure.of("settings", why, advice)]
        }
    };
    let report = DoctorReport::from(findings);
    let DoctorReport { checks: findings, failures, warnings } = &report;
    let summary = format!("failures: {failures}, warnings: {warnings}");
    // Printing fails if standard output is a closed pipe. Ignore printing errors, because the exit
    // status must report the result of the checks.
    if !out.json {
        let _ = findings.iter().try_for_each(|finding| show(finding, out));
    }
    let _ = out.done(&summary, &json!(report));
    Ok(if *failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn settings(args: &ServeArgs, common: &Common) -> Result<Config, String> {
    let mut source = args.source(common.data.as_deref()).map_err(|error| error.to_string())?;
    let config = source.finish().and_then(|config| runtime::placement::recall(&mut source, config));
    let mut config = config.map_err(|error| error.to_string())?;
    // Under systemd, a node gets the path of its data folder from systemd instead of from the
    // settings. Locate the data folder by searching for the server's Unix socket, as the other
    // commands do.
    let data = &mut config.serve.data;
    if data == Path::new("./tern-data")
        && !data.exists()
        && let Ok(Endpoint::Socket(socket)) = (Common { url: None, ..common.clone() }).server()
        && let Some(folder) = socket.parent()
    {
        folder.clone_into(data);
    }
    Ok(config)
}

/// Prints the result of one check, followed by any advice.
fn show(finding: &DoctorCheck, out: &Printer) -> Result<(), CliError> {
    let (colour, word) = match finding.verdict {
        Verdict::Ok => (Colour::Green, "ok  "),
        Verdict::Skipped => (Colour::Dim, "skip"),
        Verdict::Warning => (Colour::Plain, "warn"),
        Verdict::Failure => (Colour::Red, "FAIL"),
    };
    let mut text = finding.text.lines().map(clean);
    let first = format!("  {:<11}  {}", finding.check, text.next().unwrap_or_default());
    out.coloured(&[(colour, word), (Colour::Plain, &first)])?;
    let advice = finding.advice.iter().flat_map(|advice| advice.lines());
    let mut below = text.chain(advice.map(|line| format!("-> {}", clean(line))));
    below.try_for_each(|line| out.line(&format!("{:19}{line}", "")))
}
