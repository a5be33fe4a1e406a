//! The arguments of `tern migrate`, and how it prints its report.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use client::{CliError, Client};
use migration::lorawan_server::{self, BackupOptions, Import};
use migration::{ChirpStackOptions, Migration, Report};
use secrets::Secret;
use serde_json::json;

use crate::account::login::read_line;
use crate::args::values;
use crate::print::{Printer, cells, clean};

/// So many objects are named for each remark. JSON names all.
const NAMED_MAX: usize = 5;

#[derive(Debug, Subcommand)]
pub(crate) enum MigrateCommand {
    /// Copy tenants, applications, profiles, gateways, devices, sessions, queues, multicast groups,
    /// integrations and users from a ChirpStack 4. Repeat it until the gateways move.
    Chirpstack(ChirpStackArgs),
    /// Import gateways, profiles, devices and sessions from the folder that lorawan-server's
    /// `dbexport` writes. What exists here stays as it is.
    LorawanServer(BackupArgs),
}

#[derive(Debug, Args)]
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
    /// Show what would be done, and write nothing.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// The folder with devices.json, nodes.json and the other files.
    folder: PathBuf,
    /// The tenant that gets everything, if this server has several.
    #[arg(long)]
    tenant: Option<String>,
    /// Downlink counters to skip in each session, for what was sent after the export.
    // A device accepts a gap below MAX_FCNT_GAP, 16,384 (LoRaWAN 1.0.3 §4.3.1.5).
    #[arg(long, value_name = "COUNT", default_value_t = 4_096)]
    #[arg(value_parser = clap::value_parser!(u16).range(..=16_000))]
    skip_downlinks: u16,
    /// Also take the sessions of devices that exist here, unless this server has heard them last.
    #[arg(long)]
    replace_session: bool,
    /// Show what would be done, and write nothing.
    #[arg(long)]
    dry_run: bool,
}

pub(crate) fn run(
    command: MigrateCommand,
    here: &Client,
    out: &Printer,
) -> Result<ExitCode, CliError> {
    match command {
        MigrateCommand::Chirpstack(args) => copy_chirpstack(args, here, out),
        MigrateCommand::LorawanServer(args) => import_backup(args, here, out),
    }
}

fn copy_chirpstack(
    args: ChirpStackArgs,
    here: &Client,
    out: &Printer,
) -> Result<ExitCode, CliError> {
    let secret = match (&args.user, args.api_key) {
        (Some(email), _) => {
            let prompt = format!("password of {email}: ");
            read_line(std::io::stdin().is_terminal().then_some(&*prompt))?
        }
        (None, Some(key)) => key,
        (None, None) => {
            return Err(CliError::Usage("give --user, or an API key in CHIRPSTACK_API_KEY".into()));
        }
    };
    let options = ChirpStackOptions {
        source: args.source,
        user: args.user,
        tenant: args.tenant,
        source_ca: args.source_ca,
        rx1_delay: args.rx1_delay,
        rx1_dr_offset: args.rx1_dr_offset,
        rx2_dr: args.rx2_dr,
        rx2_frequency: args.rx2_frequency,
        overwrite: args.overwrite,
        mail_invitations: args.mail_invitations,
        shows_links: true,
        dry_run: args.dry_run,
    };
    let report = Report::default();
    let ended = Migration::log_in(&options, &Secret::new(secret), here, report.clone())?.copy_all();
    print_report(&report, options.dry_run, out)?;
    ended.map(|()| exit_code(&report))
}

fn import_backup(args: BackupArgs, here: &Client, out: &Printer) -> Result<ExitCode, CliError> {
    let BackupArgs { folder, tenant, skip_downlinks, replace_session, dry_run } = args;
    let backup = lorawan_server::read(&folder, skip_downlinks)?;
    let options = BackupOptions { tenant, skip_downlinks, replace_session, dry_run };
    let report = Report::default();
    let ended = Import::new(&options, here, report.clone())?.add_all(backup);
    print_report(&report, dry_run, out)?;
    ended.map(|()| exit_code(&report))
}

fn exit_code(report: &Report) -> ExitCode {
    if report.is_whole() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn print_report(report: &Report, is_dry_run: bool, out: &Printer) -> Result<(), CliError> {
    let (rows, remarks) = (report.rows(), report.remarks());
    if out.json {
        return out
            .line(&json!({"result": rows, "remarks": remarks, "dryRun": is_dry_run}).to_string());
    }
    if report.has_counts() {
        let heads = ["KIND", "CREATED", "CHANGED", "UNCHANGED", "KEPT", "REFUSED"];
        out.table(&rows, heads, |row| {
            cells![row.kind, row.created, row.changed, row.unchanged, row.kept, row.refused]
        })?;
    }
    for (text, objects) in remarks {
        let more = objects.len().checked_sub(NAMED_MAX).filter(|more| *more > 0);
        let more = more.map(|more| format!(" and {more} more")).unwrap_or_default();
        let named = objects[..objects.len().min(NAMED_MAX)].join(", ");
        out.line(&clean(&if named.is_empty() { text } else { format!("{text} ({named}{more})") }))?;
    }
    if is_dry_run {
        out.line("This was a dry run: nothing was written.")?;
    }
    Ok(())
}
