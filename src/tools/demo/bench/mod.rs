//! Runs `tern bench`: simulated gateways send uplinks over UDP at a fixed rate, and an MQTT client
//! waits for their events. The server needs ChirpStack's topics and fields, and nothing else.
//!
//! The load is an open loop: latency counts from the moment at which a frame was due, so a slow
//! server cannot hide behind a waiting generator.

mod fleet;
mod load;
mod register;
mod report;

use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::PathBuf;
use std::time::Duration;

pub use register::{register, unregister};
pub use report::{Latency, Report};

use self::fleet::Fleet;
use self::report::Usage;
use crate::DemoError;

/// The most uplinks of one run. Each takes 24 bytes of memory.
const UPLINKS_MAX: f64 = 50e6;

/// The subcommands of `tern bench`.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum BenchCommand {
    /// Register simulated gateways and devices in a new tenant, and write them into a file.
    Setup(SetupArgs),
    /// Send uplinks, and print rate, loss and latency.
    Run(RunArgs),
    /// Delete the tenant of `setup` with all that it holds, and the file.
    Remove(FleetFile),
}

/// Where the fleet is kept between commands.
#[derive(Clone, Debug, clap::Args)]
pub struct FleetFile {
    /// The file with the fleet's keys and frame counter.
    #[arg(long = "fleet", value_name = "FILE", default_value = "tern-bench.json")]
    path: PathBuf,
}

/// Arguments of `tern bench setup`.
#[derive(Clone, Debug, clap::Args)]
pub struct SetupArgs {
    #[command(flatten)]
    file: FleetFile,
    /// Number of devices.
    #[arg(long, value_name = "N", default_value_t = 2_000,
          value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    devices: u32,
    /// Number of gateways; one sends about ten downlinks a second.
    #[arg(long, value_name = "N", default_value_t = 50,
          value_parser = clap::value_parser!(u32).range(1..=1_000))]
    gateways: u32,
}

/// Arguments of `tern bench run`.
#[derive(Clone, Debug, clap::Args)]
pub struct RunArgs {
    #[command(flatten)]
    file: FleetFile,
    /// Uplinks a second; several rates, separated by commas, are run in turn.
    #[arg(long, value_name = "N", default_value = "100", value_delimiter = ',',
          value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub rate: Vec<u32>,
    /// How long each rate is sent, like 30s or 5m.
    #[arg(long = "for", value_name = "TIME", default_value = "10s", value_parser = crate::duration)]
    duration: Duration,
    /// Percentage of confirmed uplinks.
    #[arg(long, value_name = "PERCENT", default_value_t = 0,
          value_parser = clap::value_parser!(u32).range(0..=100))]
    confirmed: u32,
    /// How many gateways hear each uplink.
    #[arg(long, value_name = "N", default_value_t = 1,
          value_parser = clap::value_parser!(u32).range(1..=16))]
    copies: u32,
    /// The server's port for gateways; the gateways are spread over several, separated by commas.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:1700", value_delimiter = ',',
          value_parser = address)]
    udp: Vec<SocketAddr>,
    /// The MQTT broker that has the events.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:1883", value_parser = address)]
    mqtt: SocketAddr,
    /// A process of the server on this machine, for CPU time, bytes written and memory; several,
    /// separated by commas or spaces, are added up.
    #[arg(long, value_name = "PID", value_delimiter = ',', num_args = 1..)]
    pid: Vec<u32>,
}

fn address(text: &str) -> Result<SocketAddr, String> {
    let all = text.to_socket_addrs().map_err(|error| format!("{error}; write it as HOST:PORT"))?;
    // Servers listen on IPv4 by default, and `localhost` often names IPv6 first.
    all.min_by_key(SocketAddr::is_ipv6).ok_or_else(|| "this name has no address".to_owned())
}

/// Sends one rate, and returns what became of it.
///
/// * Errors: the fleet's file is unusable, the server does not answer, or a process is not found.
pub fn run(args: &RunArgs, rate: u32) -> Result<Report, DemoError> {
    let mut counts = args.rate.iter().map(|rate| f64::from(*rate) * args.duration.as_secs_f64());
    if let Some(count) = counts.find(|count| !(1.0..=UPLINKS_MAX).contains(count)) {
        let text =
            format!("--rate and --for give {count:.0} uplinks; a run has 1 to {UPLINKS_MAX}");
        return Err(DemoError::Failed(text));
    }
    let uplinks = args.duration.as_micros() * u128::from(rate) / 1_000_000;
    let uplinks = u32::try_from(uplinks).unwrap_or(u32::MAX);
    let fleet = Fleet::read(&args.file.path)?;
    if args.copies > fleet.gateways {
        let text = format!("--copies needs as many gateways, and the fleet has {}", fleet.gateways);
        return Err(DemoError::Failed(text));
    }
    Usage::of(&args.pid)?;
    let load = load::Load::connect(args, &fleet, rate, uplinks)?;
    // Stored first, so that a run that is cut short uses no counter twice.
    let f_cnt = fleet.f_cnt.saturating_add(uplinks.div_ceil(fleet.devices));
    Fleet { f_cnt, ..fleet.clone() }.write(&args.file.path)?;
    let before = Usage::of(&args.pid)?;
    let tally = load.run()?;
    let after =
        Usage::of(&args.pid).inspect_err(|_| eprintln!("tern: a --pid has ended meanwhile"));
    Ok(Report::new(rate, &tally, before.zip(after.unwrap_or_default())))
}
