//! `tern migrate chirpstack`: copies what a running ChirpStack has, over its gRPC API. It only
//! reads there. A repeated run brings what has changed, and leaves what has changed here.
//! `lorawan_server` imports a backup folder, with the same report.

mod devices;
pub(crate) mod job;
mod lorawan_server;
mod multicast;
mod objects;
mod plans;
mod relays;
mod remarks;
mod report;
mod source;
mod users;

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal as _;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use client::grpc::GrpcClient;
use client::{Call, CliError, Client, Remote, Reply};
use secrets::Secret;
use serde_json::{Value, json};

use self::report::Report;
use self::source::Source;
use crate::account::login::read_line;
use crate::args::values;
use crate::print::Printer;

#[derive(Debug, Subcommand)]
pub(crate) enum MigrateCommand {
    /// Copy tenants, applications, profiles, gateways, devices, sessions, queues, multicast groups,
    /// integrations and users from a ChirpStack 4. Repeat it until the gateways move.
    Chirpstack(ChirpStackArgs),
    /// Import gateways, profiles, devices and sessions from the folder that lorawan-server's
    /// `dbexport` writes. What exists here stays as it is.
    LorawanServer(lorawan_server::BackupArgs),
}

#[derive(Debug, Default, Args)]
pub(crate) struct ChirpStackArgs {
    /// The address of its web page and gRPC API, like http://10.0.0.5:8080.
    source: String,
    /// Log in there as this user. The password is asked for, or read from standard input.
    #[arg(long, value_name = "EMAIL")]
    user: Option<String>,
    /// An API key of that server. ChirpStack tells its receive windows only to a user.
    #[arg(long, env = "CHIRPSTACK_API_KEY", hide_env_values = true, value_name = "KEY")]
    api_key: Option<String>,
    /// Only this tenant, by its id or name there. A tenant's API key needs the id.
    #[arg(long)]
    tenant: Option<String>,
    /// CA file (PEM) for the other server's certificate.
    #[arg(long, value_name = "FILE")]
    source_ca: Option<String>,
    /// `rx1_delay` of its region file.
    #[arg(long, value_name = "DURATION", value_parser = values::rx1_delay)]
    rx1_delay: Option<u8>,
    /// `rx1_dr_offset` of its region file.
    #[arg(long, value_name = "OFFSET")]
    rx1_dr_offset: Option<u8>,
    /// `rx2_dr` of its region file.
    #[arg(long, value_name = "DR", value_parser = values::data_rate)]
    rx2_dr: Option<u8>,
    /// `rx2_frequency` of its region file.
    #[arg(long, value_name = "MHZ", value_parser = values::hertz)]
    rx2_frequency: Option<u32>,
    /// Also replace settings that were changed here. A device that was heard here stays.
    #[arg(long)]
    overwrite: bool,
    /// Mail each new user the link for a password, in place of printing it.
    #[arg(long)]
    mail_invitations: bool,
    /// Whether the report may have those links. A node's own run is also shown to read-only keys.
    #[arg(skip = true)]
    shows_links: bool,
    /// Show what would be done, and write nothing.
    #[arg(long)]
    dry_run: bool,
}

/// One run.
struct Migration<'a> {
    args: &'a ChirpStackArgs,
    source: Source,
    here: &'a Client,
    report: Report,
    /// The receive windows of each profile that was looked at, by its id; `None` if it is refused.
    profiles: BTreeMap<String, Option<Value>>,
    /// The names of the channel plans that were looked at.
    plans: BTreeSet<String>,
}

pub(crate) fn run(
    command: MigrateCommand,
    here: &Client,
    out: &Printer,
) -> Result<ExitCode, CliError> {
    let args = match &command {
        MigrateCommand::Chirpstack(args) => args,
        MigrateCommand::LorawanServer(args) => return lorawan_server::run(args, here, out),
    };
    let secret = match (&args.user, &args.api_key) {
        (Some(email), _) => {
            let prompt = format!("password of {email}: ");
            read_line(std::io::stdin().is_terminal().then_some(&*prompt))?
        }
        (None, Some(key)) => key.clone(),
        (None, None) => {
            return Err(CliError::Usage("give --user, or an API key in CHIRPSTACK_API_KEY".into()));
        }
    };
    let mut migration = Migration::log_in(args, &Secret::new(secret), here, Report::default())?;
    let ended = migration.copy_all();
    let is_whole = migration.report.print(out, args.dry_run)?;
    ended.map(|()| if is_whole { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

impl<'a> Migration<'a> {
    /// * `secret`: the password of `args.user`, or else an API key.
    fn log_in(
        args: &'a ChirpStackArgs,
        secret: &Secret,
        here: &'a Client,
        report: Report,
    ) -> Result<Self, CliError> {
        let mut grpc = GrpcClient::new(&Remote::parse(&args.source)?, args.source_ca.as_deref())?;
        grpc.token = match &args.user {
            Some(email) => {
                let request = json!({"email": email, "password": secret.expose()});
                let login = grpc.call("InternalService/Login", &request);
                let login = login.map_err(|status| source::failure(&args.source, &status))?;
                text(&login["jwt"]).to_owned()
            }
            None => secret.expose().trim().to_owned(),
        };
        let source = Source::new(grpc, args.source.clone());
        Ok(Self { args, source, here, report, profiles: BTreeMap::new(), plans: BTreeSet::new() })
    }

    fn copy_all(&mut self) -> Result<(), CliError> {
        let tenants = self.source.tenants(self.args.tenant.as_deref())?;
        let lacks_windows = !self.source.read_regions() && self.args.rx1_delay.is_none();
        if lacks_windows {
            let advice = if self.args.user.is_none() { "--user, or " } else { "" };
            self.report.note(&format!(
                "the other server does not tell its receive windows, so those of the profiles \
                 count: if its region file has others, use {advice}--rx1-delay and the like"
            ));
        }
        for tenant in &tenants {
            self.copy_tenant(tenant)?;
        }
        self.copy_users(&tenants)?;
        self.report.note(
            "of integrations, only URLs, headers and tokens of HTTP, InfluxDB and ThingsBoard come \
             along: set filters, signing secrets and other targets here",
        );
        self.report.note("API keys and MQTT accounts do not come along: make them here");
        Ok(())
    }

    /// Returns an object of this server, if it exists.
    fn find_here<C: Call>(&self, get: C) -> Result<Option<Reply<C::Response>>, CliError> {
        found(self.here.call(get))
    }

    /// The same as JSON or null, to be compared or merged with what the other server has.
    fn json_here(&self, get: impl Call) -> Result<Value, CliError> {
        Ok(self.find_here(get)?.map(|reply| reply.json).unwrap_or_default())
    }
}

fn found<T>(result: Result<T, CliError>) -> Result<Option<T>, CliError> {
    match result {
        Err(CliError::Refused { status: 404, .. }) => Ok(None),
        other => other.map(Some),
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Separates the refusal of one object from what ends the run.
fn refusal<T>(result: Result<T, CliError>) -> Result<Result<T, String>, CliError> {
    match result {
        Err(CliError::Refused { status: 400 | 404 | 409 | 413 | 429, message }) => Ok(Err(message)),
        other => other.map(Ok),
    }
}
