//! Runs the command `tern demo`. The demo starts nodes on the loopback interface, along with
//! simulated gateways and devices that use real sockets. If there are several nodes, the demo kills
//! one node and restarts it. With `--split`, the demo instead isolates one of three nodes with a
//! network partition. The command `tern demo cases` runs the LoRaWAN server test cases in a file,
//! and starts a new node for each test case.
//!
//! The demo talks to its nodes like any other client: through the API, UDP datagrams and MQTT. On
//! exit, the demo deletes all files that it has created.

pub mod bench;
pub mod cases;
mod connection;
pub mod control;
pub mod embedded;
mod farm;
mod firmware;
pub mod fleet;
mod fleet_gateway;
pub mod gateway_socket;
mod lamps;
mod main_loop;
pub mod mqtt_client;
mod outage;
mod output;
mod processes;
mod provision;
mod radio;
mod sensor;
mod split;
mod stats;
pub mod thermometer;
mod webhook;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use api::{ApiError, Outcome};
use rest::PageFile;
use runtime::ServeError;

/// Arguments of `tern demo`.
#[derive(Clone, Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct DemoArgs {
    /// How long the demo runs, like 30s or 5m; by default it runs until Ctrl-C.
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    pub duration: Option<Duration>,
    /// Region of the devices, such as EU868 or AS923.
    #[arg(long, default_value = "EU868")]
    pub region: String,
    /// Number of simulated devices.
    #[arg(long, value_name = "N", default_value_t = 9,
          value_parser = clap::value_parser!(u8).range(1..=100))]
    pub devices: u8,
    /// Number of nodes in the cluster; if there are several, one node is killed and restarted.
    #[arg(long, value_name = "N", default_value_t = 1,
          value_parser = clap::value_parser!(u8).range(1..=5))]
    pub nodes: u8,
    /// Isolate one of three nodes from the others for 20 seconds, and report what happens to the
    /// sensor readings on each side of the partition.
    #[arg(long, conflicts_with_all = ["nodes", "duration", "devices"])]
    pub split: bool,
    /// The subcommand; `None` runs the normal demo.
    #[command(subcommand)]
    pub command: Option<DemoCommand>,
}

/// The subcommands of `tern demo`.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum DemoCommand {
    /// Test the server against the LoRaWAN test cases in a file. Each case sends a frame to a fresh
    /// node and checks the result.
    Cases {
        /// File of test cases, in the format used in tests/data/cases.
        file: PathBuf,
    },
    /// Run simulated gateways and devices that take orders in JSON from standard input.
    #[command(hide = true)]
    Radio,
}

/// The reason why the demo failed.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// The node failed to start.
    #[error(transparent)]
    Serve(#[from] ServeError),
    /// The node has exited.
    #[error("the node ended: {0}")]
    Node(String),
    /// The node rejected an API call.
    #[error("{what}: {source}")]
    Refused {
        /// A short description of the rejected call, for the error message.
        what: String,
        /// The error that the node returned.
        source: ApiError,
    },
    /// The node returned an unexpected response to an API call.
    #[error("{what}: unexpected answer {outcome:?}")]
    Unexpected {
        /// A short description of the call, for the error message.
        what: String,
        /// The outcome that the node returned instead of the expected one.
        outcome: Box<Outcome>,
    },
    /// An operation on a socket, a file or a process failed.
    #[error("{what}: {source}")]
    Io {
        /// A short name for the socket, file or process, for the error message.
        what: &'static str,
        /// The underlying operating system error.
        source: io::Error,
    },
    /// The requested LoRaWAN region is unknown.
    #[error(transparent)]
    Region(#[from] lorawan::UnknownRegion),
    /// The demo ran to completion, but the result was wrong.
    #[error("{0}")]
    Failed(String),
    /// The test case file cannot be loaded.
    #[error(transparent)]
    Cases(#[from] cases::CaseFileError),
}

impl DemoError {
    fn unexpected(what: &str, outcome: Outcome) -> Self {
        Self::Unexpected { what: what.to_owned(), outcome: Box::new(outcome) }
    }
}

/// Runs the demo until the requested duration has elapsed or the user presses Ctrl-C.
///
/// * `json`: whether to print each line as a JSON object.
/// * `page`: the files of the web page, for the nodes that run in this process.
/// * Errors: [`DemoError`]. By the time this function returns, the demo's files have been deleted
///   and its child processes have exited.
pub async fn run(args: DemoArgs, json: bool, page: &'static [PageFile]) -> Result<(), DemoError> {
    match args.command {
        Some(DemoCommand::Cases { file }) => cases::run_file(&file).await,
        Some(DemoCommand::Radio) => tokio::task::block_in_place(radio::run),
        None if args.split => split::run(&args, page, output::Output::new(json)).await,
        None => main_loop::run(&args, output::Output::new(json)).await,
    }
}

/// Parses a duration with a unit, such as `30s` or `5m`, or a plain number of seconds.
fn duration(text: &str) -> Result<Duration, String> {
    match text.parse::<u32>() {
        Ok(seconds) => Ok(Duration::from_secs(seconds.into())),
        Err(_) => user_text::duration(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units() {
        assert_eq!(duration("30s"), Ok(Duration::from_secs(30)));
        assert_eq!(duration("5m"), Ok(Duration::from_secs(300)));
        assert_eq!(duration("2h"), Ok(Duration::from_secs(7_200)));
        assert_eq!(duration("7"), Ok(Duration::from_secs(7)));
        assert_eq!(duration("1500ms"), Ok(Duration::from_millis(1_500)));
        for wrong in ["", "s", "5w", "-1s", "1.5s", "99999999999", "99999999999999999999s"] {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
    }
}
