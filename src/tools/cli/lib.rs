//! Defines the arguments of the `tern` command, and calls the module that runs each subcommand.

#[macro_use]
extern crate user_text;

mod account;
mod application;
mod args;
mod cluster;
mod delete;
mod device;
mod downlink;
mod files;
pub mod frame;
mod gateway;
mod lists;
mod migrate;
mod monitor;
mod mqtt;
mod node;
mod print;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::builder::FalseyValueParser;
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use client::{CliError, Client};
pub use rest::PageFile;

use crate::account::{login, tenant};
use crate::application::{codec, integration, threshold};
use crate::args::{erl_flags, examples, help, switches};
use crate::cluster::{backup, cookie, db, discovery};
use crate::device::{fleet, profile, simulated};
use crate::downlink::{fuota, multicast, queue};
use crate::gateway::channel_plan;
use crate::monitor::{alert, audit, events, history, problems, traffic};
use crate::node::{bench, doctor, install, names, reset, serve};
use crate::print::Printer;

/// The parsed arguments of the `tern` command. This wrapper adds default argument descriptions to
/// the `--help` output and wraps long lines.
#[derive(Debug)]
struct Cli(CommandLine);

/// A LoRaWAN network server that runs on a single node or as a cluster.
#[derive(Debug, Parser)]
#[command(name = "tern", version, after_help = examples::TERN, max_term_width = 100)]
struct CommandLine {
    #[command(flatten)]
    common: Common,
    #[command(subcommand)]
    command: Command,
}

impl Parser for Cli {}

impl CommandFactory for Cli {
    fn command() -> clap::Command {
        help::complete(CommandLine::command())
    }

    fn command_for_update() -> clap::Command {
        help::complete(CommandLine::command_for_update())
    }
}

impl FromArgMatches for Cli {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        CommandLine::from_arg_matches(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.update_from_arg_matches(matches)
    }
}

/// Options shared by all commands: which server to use, and the output format.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Options of every command")]
pub(crate) struct Common {
    /// Data folder of a server on this machine.
    #[arg(long, global = true, env = "TERN_DATA", hide_env_values = true, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Remote server, like http://10.0.0.5:8080
    #[arg(long, global = true, env = "TERN_URL", hide_env_values = true, value_name = "URL")]
    url: Option<String>,
    /// CA file (PEM) to trust for HTTPS.
    #[arg(long = "ca", global = true, env = "TERN_CA_FILE", hide_env_values = true)]
    #[arg(value_name = "FILE")]
    ca_file: Option<String>,
    /// Print JSON instead of tables.
    #[arg(long, global = true, env = "TERN_JSON", hide_env_values = true,
          value_parser = FalseyValueParser::new())]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node.
    #[command(after_help = examples::serve())]
    Serve(serve::ServeArgs),
    /// Run a demo of one or more nodes, with simulated gateways and devices that use real sockets.
    #[command(after_help = examples::DEMO)]
    Demo(demo::DemoArgs),
    /// Measure a server with simulated gateways and devices: rate, loss, latency and cost.
    #[command(subcommand, after_help = bench::HELP)]
    Bench(demo::bench::BenchCommand),
    /// Diagnose problems on this machine and between nodes, and suggest fixes.
    #[command(after_help = doctor::HELP)]
    Doctor(serve::ServeArgs),
    /// Print the version of this program, and the server's version if a server is reachable.
    Version,
    /// Watch gateway traffic in real time. The output shows what happened to each frame, and
    /// suggests how to fix problems.
    #[command(after_help = examples::WATCH)]
    Watch(events::WatchArgs),
    /// Log in to a server on another machine; later commands use this login.
    #[command(after_help = examples::LOGIN)]
    Login(login::LoginArgs),
    /// Log out.
    Logout,
    /// Change your own password.
    Password,
    /// Add or remove a second factor: the codes of an authenticator app.
    #[command(subcommand)]
    SecondFactor(account::own::SecondFactorCommand),
    /// Set up single sign-on, and demand a second factor.
    #[command(subcommand)]
    LoginSettings(account::settings::SettingsCommand),
    /// Show who has done what.
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// List what is wrong now, as the overview of the web page does.
    Problems {
        /// Only this tenant.
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Count devices and gateways by their state.
    Summary(fleet::SummaryArgs),
    /// Count the frames of the whole cluster by minute.
    Traffic(traffic::TrafficArgs),
    /// Show the traffic of the past, as sums or frame by frame.
    #[command(after_help = history::HELP)]
    History {
        /// Only this tenant.
        #[arg(long)]
        tenant: Option<String>,
        #[command(flatten)]
        args: history::HistoryArgs,
    },
    /// List and acknowledge alerts, and test e-mail and webhook.
    #[command(subcommand)]
    Alert(alert::AlertCommand),
    /// Manage tenants and their users.
    #[command(subcommand)]
    Tenant(tenant::TenantCommand),
    /// Manage applications: groups of devices whose events belong together.
    #[command(subcommand)]
    Application(application::ApplicationCommand),
    /// Manage device profiles: settings that devices of one kind share.
    #[command(subcommand)]
    Profile(profile::ProfileCommand),
    /// Manage channel plans: channels, receive windows and dwell times within a region.
    #[command(subcommand)]
    ChannelPlan(channel_plan::PlanCommand),
    /// Choose the end devices whose frames a relay forwards.
    #[command(subcommand)]
    Relay(device::relay::RelayCommand),
    /// Manage outside join servers, which have the root keys of some devices.
    #[command(subcommand)]
    JoinServer(device::join_server::JoinServerCommand),
    /// Manage roaming partners: networks that lend you their gateways, or use yours.
    #[command(subcommand)]
    Roaming(device::roaming::RoamingCommand),
    /// Deliver the events of an application to a webhook, a database or a broker.
    #[command(subcommand)]
    Integration(integration::IntegrationCommand),
    /// Get an alert when a decoded value is too high or too low.
    #[command(subcommand)]
    Threshold(threshold::ThresholdCommand),
    /// Try a payload codec.
    #[command(subcommand, after_help = codec::HELP)]
    Codec(codec::CodecCommand),
    /// Manage devices: registration, keys, activation, import.
    #[command(subcommand)]
    Device(device::DeviceCommand),
    /// Try a running server without hardware.
    #[command(subcommand)]
    SimulatedDevice(simulated::SimulatedCommand),
    /// Manage gateways.
    #[command(subcommand)]
    Gateway(gateway::GatewayCommand),
    /// Manage the downlink queue of a device.
    #[command(subcommand)]
    Queue(queue::QueueCommand),
    /// Manage multicast groups, and send one downlink to all their devices.
    #[command(subcommand, after_help = multicast::HELP)]
    Multicast(multicast::MulticastCommand),
    /// Update the firmware of devices over the air.
    #[command(subcommand, after_help = fuota::HELP)]
    Fuota(fuota::FuotaCommand),
    /// Manage the users that can log in.
    #[command(subcommand)]
    User(account::UserCommand),
    /// Manage API keys for programs.
    #[command(subcommand)]
    ApiKey(account::ApiKeyCommand),
    /// Manage accounts of the MQTT broker.
    #[command(subcommand)]
    MqttUser(account::MqttUserCommand),
    /// Show or disconnect the clients of the MQTT broker.
    #[command(subcommand)]
    Mqtt(mqtt::MqttCommand),
    /// Show which MQTT topics have subscribers on which nodes.
    Routes {
        #[command(subcommand)]
        command: Option<mqtt::RoutesCommand>,
    },
    /// Show the event log.
    #[command(after_help = examples::EVENTS)]
    Events(events::EventsArgs),
    /// Decode a LoRaWAN frame, or check a file of frames.
    #[command(subcommand)]
    Frame(frame::command::FrameCommand),
    /// Show the state of a node, take it out of service, or reset it.
    #[command(subcommand)]
    Node(account::NodeCommand),
    /// Show the members of the cluster, and add or remove nodes.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// List the nodes that you run on this machine, with their addresses and data folders.
    Names {
        /// Accepted only to tell users of `net_adm:names(Host)` what to type instead.
        #[arg(hide = true)]
        host: Option<String>,
    },
    /// Show the tables, and change which member keeps which copy.
    #[command(subcommand, after_help = db::HELP)]
    Db(db::DbCommand),
    /// Show the status of automatic node discovery, or re-enable discovery.
    #[command(subcommand, after_help = discovery::HELP)]
    Discovery(discovery::DiscoveryCommand),
    /// Back up all of the cluster's committed data to a file, without stopping the cluster.
    #[command(after_help = examples::BACKUP)]
    Backup(backup::BackupArgs),
    /// Restore a backup into an empty data folder; `tern serve` then starts a new cluster from that
    /// folder.
    #[command(after_help = examples::RESTORE)]
    Restore(backup::RestoreArgs),
    /// Take over tenants, devices and sessions from another server, or from its backup.
    #[command(subcommand)]
    Migrate(migrate::MigrateCommand),
    /// Prepare this node for shutdown: hand over gateways, clients and leadership to other nodes.
    Drain(account::DrainArgs),
    /// Check whether the node is ready; containers and scripts can use the exit status.
    Health(install::HealthArgs),
    /// Print a shell completion script for `tern`.
    Completions(install::CompletionsArgs),
    /// Print a man page, or write all man pages into a folder.
    Man(install::ManArgs),
}

/// Parses the process's command-line arguments, and runs the requested command.
///
/// * `page`: the files of the web page, which `tern serve` and `tern demo` offer.
pub fn main(page: &'static [PageFile]) -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|first| first == javascript::WORKER_ARGUMENT) {
        return javascript::serve().map_or(ExitCode::FAILURE, |()| ok());
    }
    let cli = match parse(&Vec::from_iter(std::env::args_os())) {
        Ok(cli) => cli,
        Err(error) => {
            match help::explained(&error) {
                Some(text) => eprint!("{text}"),
                // Nothing can be done about a closed terminal, so ignore the error.
                None => drop(error.print()),
            }
            return ExitCode::from(if error.use_stderr() { 2 } else { 0 });
        }
    };
    match run(cli, page) {
        Ok(code) => code,
        Err(CliError::Closed) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("tern: {error}");
            ExitCode::FAILURE
        }
    }
}

fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(arguments).or_else(|error| {
        let arguments = erl_flags::as_options(arguments)?;
        Cli::try_parse_from(switches::as_declared(&Cli::command(), &arguments)).or(Err(error))
    })
}

fn run(cli: Cli, page: &'static [PageFile]) -> Result<ExitCode, CliError> {
    let Cli(CommandLine { common, command }) = cli;
    let out = Printer::new(common.json);
    if !matches!(command, Command::Serve(_) | Command::Demo(_)) {
        ::serve::end_if_process_1()
            .map_err(|error| CliError::Serve(format!("signals: {error}")))?;
    }
    match command {
        Command::Serve(args) => return serve::run(&args, common.data.as_deref(), page),
        Command::Demo(args) => return serve::demo(args, out.json, page),
        Command::Bench(command) => return bench::run(&command, &common, &out).map(|()| ok()),
        Command::Doctor(args) => return doctor::run(&args, &common, &out),
        Command::Names { host } => {
            return names::run(host.as_deref(), &common, &out).map(|()| ok());
        }
        Command::Frame(command) => return frame::command::run(command, &out),
        Command::Version => return login::version(&common, &out),
        Command::Login(args) => return login::login(&args, &common, &out).map(|()| ok()),
        Command::Logout => return login::logout(&common, &out).map(|()| ok()),
        Command::Health(args) => return install::health(&args, &common, &out),
        Command::Completions(args) => return install::completions(&args, &out).map(|()| ok()),
        Command::Man(args) => return install::man(&args, &out).map(|()| ok()),
        Command::Restore(args) => return backup::restore(&args, &common, &out).map(|()| ok()),
        Command::Backup(backup::BackupArgs {
            command: Some(backup::BackupCommand::Verify { from, passphrase }),
            ..
        }) => {
            return backup::verify(&from, &passphrase, &out).map(|()| ok());
        }
        Command::Cluster(cluster::ClusterCommand::Cookie { command }) => {
            return cookie::cookie(command.as_ref(), &common, &out).map(|()| ok());
        }
        Command::Node(account::NodeCommand::Reset(args)) => {
            return reset::run(args, &common, &out).map(|()| ok());
        }
        Command::Watch(_)
        | Command::Password
        | Command::SecondFactor(_)
        | Command::LoginSettings(_)
        | Command::Audit(_)
        | Command::Problems { .. }
        | Command::SimulatedDevice(_)
        | Command::Summary(_)
        | Command::Traffic(_)
        | Command::History { .. }
        | Command::Alert(_)
        | Command::Tenant(_)
        | Command::Application(_)
        | Command::Profile(_)
        | Command::ChannelPlan(_)
        | Command::JoinServer(_)
        | Command::Roaming(_)
        | Command::Relay(_)
        | Command::Codec(_)
        | Command::Threshold(_)
        | Command::Integration(_)
        | Command::Migrate(_)
        | Command::Device(_)
        | Command::Gateway(_)
        | Command::Queue(_)
        | Command::Multicast(_)
        | Command::Fuota(_)
        | Command::User(_)
        | Command::ApiKey(_)
        | Command::MqttUser(_)
        | Command::Mqtt(_)
        | Command::Routes { .. }
        | Command::Events(_)
        | Command::Node(_)
        | Command::Cluster(_)
        | Command::Db(_)
        | Command::Discovery(_)
        | Command::Backup(_)
        | Command::Drain(_) => {}
    }
    let is_about_one_node = matches!(
        command,
        Command::Drain(_)
            | Command::Node(account::NodeCommand::Drain(_))
            | Command::Discovery(_)
            | Command::Cluster(
                cluster::ClusterCommand::Join { .. }
                    | cluster::ClusterCommand::Leave { .. }
                    | cluster::ClusterCommand::Standalone
                    | cluster::ClusterCommand::Recover { .. }
            )
    );
    let endpoint = if is_about_one_node { common.own_server() } else { common.server() };
    run_at_server(command, Client::new(endpoint?)?, out)
}

/// Runs a command that only sends requests to a server.
fn run_at_server(command: Command, client: Client, out: Printer) -> Result<ExitCode, CliError> {
    match command {
        Command::Watch(args) => events::watch(&args, &client, &out),
        Command::Password => account::own::password(&client, &out),
        Command::SecondFactor(command) => account::own::second_factor(command, &client, &out),
        Command::LoginSettings(command) => account::settings::run(command, &client, &out),
        Command::Audit(command) => audit::run(command, &client, &out),
        Command::Problems { tenant } => problems::run(tenant, &client, &out),
        Command::SimulatedDevice(command) => simulated::run(command, &client, &out),
        Command::Summary(args) => fleet::summary(args, &client, &out),
        Command::Traffic(args) => traffic::minutes(args, &client, &out),
        Command::History { tenant, args } => {
            history::show(history::Of::Traffic(tenant.as_deref()), &args, &client, &out)
        }
        Command::Alert(command) => alert::run(command, &client, &out),
        Command::Tenant(command) => tenant::run(command, &client, &out),
        Command::Application(command) => application::run(command, &client, &out),
        Command::Profile(command) => profile::profile(command, &client, &out),
        Command::Relay(command) => device::relay::run(command, &client, &out),
        Command::Roaming(command) => device::roaming::run(command, &client, &out),
        Command::JoinServer(command) => device::join_server::run(command, &client, &out),
        Command::ChannelPlan(command) => channel_plan::run(command, &client, &out),
        Command::Threshold(command) => threshold::run(command, &client, &out),
        Command::Integration(command) => integration::run(command, &client, &out),
        Command::Migrate(command) => return migrate::run(command, &client, &out),
        Command::Codec(command) => return codec::run(command, &client, &out),
        Command::Device(command) => device::device(command, &client, &out),
        Command::Gateway(command) => gateway::run(command, &client, &out),
        Command::Queue(command) => queue::run(command, &client, &out),
        Command::Multicast(command) => multicast::run(command, &client, &out),
        Command::Fuota(command) => fuota::run(command, &client, &out),
        Command::User(command) => account::user(command, &client, &out),
        Command::ApiKey(command) => account::api_key(command, &client, &out),
        Command::MqttUser(command) => account::mqtt_user(command, &client, &out),
        Command::Mqtt(command) => mqtt::mqtt(command, &client, &out),
        Command::Routes { command } => mqtt::routes(command.as_ref(), &client, &out),
        Command::Events(args) => events::events(&args, &client, &out),
        Command::Node(command) => account::node(command, &client, &out),
        Command::Cluster(command) => cluster::cluster(command, &client, &out),
        Command::Db(command) => db::run(command, &client, &out),
        Command::Discovery(command) => discovery::run(&command, &client, &out),
        Command::Backup(args) => backup::backup(&args, &client, &out),
        Command::Drain(args) => account::node(account::NodeCommand::Drain(args), &client, &out),
        Command::Serve(_)
        | Command::Demo(_)
        | Command::Bench(_)
        | Command::Doctor(_)
        | Command::Names { .. }
        | Command::Frame(_)
        | Command::Version
        | Command::Login(_)
        | Command::Restore(_)
        | Command::Health(_)
        | Command::Completions(_)
        | Command::Man(_)
        | Command::Logout => Ok(()),
    }
    .map(|()| ok())
}

fn ok() -> ExitCode {
    ExitCode::SUCCESS
}

#[cfg(test)]
mod advice_tests;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod tests;
