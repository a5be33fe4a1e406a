//! `tern bench`: prints what the load generator of the crate `demo` has found.

use client::{CliError, Client};
use demo::bench::{self, BenchCommand};
use serde_json::json;

use crate::Common;
use crate::print::Printer;

pub(crate) const HELP: &str = "\
  tern bench setup                                  2,000 devices and 50 gateways, in EU868
  tern bench run --rate 100,1000 --pid $(pidof tern)
  tern bench run --confirmed 10 --copies 3 --udp 10.0.0.11:1700 --mqtt 10.0.0.11:1883
  tern bench remove
The uplinks are real ones: they fill the event log and the history, and push older events out. Do
not run this against a server that is in use. Latencies include the server's deduplication window.";

pub(crate) fn run(command: &BenchCommand, common: &Common, out: &Printer) -> Result<(), CliError> {
    let failed = |error: demo::DemoError| CliError::Serve(error.to_string());
    let done = match command {
        BenchCommand::Setup(args) => bench::register(args, &Client::new(common.server()?)?),
        BenchCommand::Remove(file) => bench::unregister(file, &Client::new(common.server()?)?),
        BenchCommand::Run(args) => {
            for rate in &args.rate {
                let report = bench::run(args, *rate).map_err(failed)?;
                let text = if out.json { json!(report).to_string() } else { report.to_string() };
                text.lines().try_for_each(|line| out.line(line))?;
                if report.is_empty() {
                    let why = "no event has come. Either --udp and --mqtt are not those of the \
                               fleet's server, or it refuses the uplinks: `tern watch` and `tern \
                               doctor` tell why";
                    return Err(CliError::Serve(why.to_owned()));
                }
            }
            return Ok(());
        }
    };
    let message = done.map_err(failed)?;
    out.done(&message, &json!({"message": message}))
}
