//! `tern gateway config`, `credentials` and `revoke`.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use api::ops;
use api::wire::{CredentialRequest, GatewayConfig, GatewayCredential, GatewayProtocol};
use clap::Args;
use client::{CliError, Client, Reply};

use crate::delete::Confirmation;
use crate::print::{Printer, clean};

#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    gateway: String,
    /// Only this kind of gateway.
    #[arg(long, value_parser = ["udp", "station", "mqtt"], ignore_case = true)]
    protocol: Option<String>,
    /// The name or IP address at which the gateway reaches the server.
    #[arg(long)]
    host: Option<String>,
    /// Write the files into this folder, which must be new or empty.
    #[arg(long, value_name = "FOLDER")]
    out: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct CredentialArgs {
    #[command(flatten)]
    config: ConfigArgs,
    /// Make a client certificate for a Basics Station, instead of a token.
    #[arg(long)]
    certificate: bool,
    /// End the credentials that the gateway has, at once.
    #[arg(long)]
    replace: bool,
    /// Let the station fetch them by CUPS. The old ones count until it uses the new ones.
    #[arg(long, conflicts_with_all = ["replace", "out", "protocol"])]
    by_cups: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    gateway: String,
    /// Ask for no credentials from now on, so that UDP works again.
    #[arg(long)]
    open: bool,
    #[command(flatten)]
    sure: Confirmation,
}

const fn title(protocol: GatewayProtocol) -> &'static str {
    match protocol {
        GatewayProtocol::Udp => "Packet forwarder (UDP)",
        GatewayProtocol::Station => "Basics Station",
        GatewayProtocol::Mqtt => "ChirpStack MQTT Forwarder",
    }
}

fn file_error(path: &Path, error: &dyn std::fmt::Display) -> CliError {
    CliError::Usage(format!("{}: {error}", path.display()))
}

pub(crate) fn config(args: &ConfigArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let host = args.host.clone().unwrap_or_default();
    let config = client.call(ops::GetGatewayConfig(args.gateway.clone(), host))?;
    args.prepare_folder()?;
    args.show(&config, out)
}

pub(crate) fn credentials(
    args: &CredentialArgs,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let config = &args.config;
    if args.certificate && !config.wants(GatewayProtocol::Station) {
        return Err(CliError::Usage("only a Basics Station takes a certificate".to_owned()));
    } else if config.wants_only(GatewayProtocol::Udp) {
        return Err(CliError::Usage("the UDP protocol has no credentials".to_owned()));
    }
    if config.wants_only(GatewayProtocol::Station) {
        let call = ops::GetGatewayConfig(config.gateway.clone(), String::new());
        check_station(&client.call(call)?.body)?;
    }
    // The secret comes only once, so the folder is checked first.
    config.prepare_folder()?;
    let wanted = CredentialRequest {
        certificate: args.certificate,
        replace: args.replace,
        by_cups: args.by_cups,
        host: config.host.clone().unwrap_or_default(),
    };
    let made = client.call(ops::CreateGatewayCredentials(config.gateway.clone(), wanted))?;
    if args.by_cups {
        return out.done(
            "the station gets them at its next CUPS request: at its start, or within a day",
            &made.json,
        );
    }
    config.show(&made, out)?;
    eprintln!("note: the secret is shown only now, and UDP can no longer speak for this gateway");
    Ok(())
}

/// Refuses credentials that would only shut a station out.
fn check_station(config: &GatewayConfig) -> Result<(), CliError> {
    let station = config.setups.iter().find(|setup| setup.protocol == GatewayProtocol::Station);
    let Some(setup) = station else { return Ok(()) };
    let obstacle = if setup.values.iter().any(|item| item.value.starts_with("ws:")) {
        "a station shows its credentials only over TLS: set listen.station_tls"
    } else {
        &setup.obstacle
    };
    if obstacle.is_empty() || config.credential == GatewayCredential::Revoked {
        return Ok(());
    }
    Err(CliError::Usage(clean(obstacle)))
}

pub(crate) fn revoke(args: &RevokeArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let RevokeArgs { gateway, open, sure } = args;
    sure.confirm(out, &format!("the credentials of gateway {gateway}"), || Ok(Vec::new()))?;
    let reply = client.call(ops::RevokeGatewayCredentials(gateway.clone(), *open))?;
    let state = if *open {
        "needs no credentials; over MQTT it needs an account"
    } else {
        "is shut out until it gets new credentials"
    };
    out.done(&format!("gateway {gateway} {state}"), &reply.json)
}

impl ConfigArgs {
    fn prepare_folder(&self) -> Result<(), CliError> {
        let Some(folder) = &self.out else { return Ok(()) };
        let listed = fs::create_dir_all(folder).and_then(|()| fs::read_dir(folder));
        match listed.map_err(|error| file_error(folder, &error))?.next() {
            Some(_) => Err(file_error(folder, &"it is not empty: name a new folder")),
            None => Ok(()),
        }
    }

    fn wants(&self, protocol: GatewayProtocol) -> bool {
        self.protocol.is_none() || self.wants_only(protocol)
    }

    fn wants_only(&self, protocol: GatewayProtocol) -> bool {
        let name = match protocol {
            GatewayProtocol::Udp => "udp",
            GatewayProtocol::Station => "station",
            GatewayProtocol::Mqtt => "mqtt",
        };
        self.protocol.as_ref().is_some_and(|given| given.eq_ignore_ascii_case(name))
    }

    fn show(&self, config: &Reply<GatewayConfig>, out: &Printer) -> Result<(), CliError> {
        let mut lines = Vec::new();
        if !config.token.is_empty() {
            lines.push(format!("token: {}\n", clean(&config.token)));
        }
        for setup in config.setups.iter().filter(|setup| self.wants(setup.protocol)) {
            lines.push(format!("# {}", title(setup.protocol)));
            if !setup.obstacle.is_empty() {
                lines.push(format!("not possible: {}", clean(&setup.obstacle)));
            }
            for item in &setup.values {
                lines.push(clean(&format!("{}: {}", item.name, item.value)));
            }
            for file in &setup.files {
                lines.extend(self.write(&file.name, &file.value)?);
            }
            lines.push(String::new());
        }
        if config.waits_for_cups {
            lines.push("New credentials wait for its next CUPS request.".to_owned());
        }
        if out.json {
            out.line(&config.json.to_string())
        } else {
            lines.iter().try_for_each(|line| out.line(line))
        }
    }

    /// Writes a file, and returns the lines to print for it.
    fn write(&self, name: &str, content: &str) -> Result<Vec<String>, CliError> {
        let Some(folder) = &self.out else {
            if name.starts_with("cups.") && name != "cups.uri" {
                return Ok(vec![format!(
                    "--- {}: the same as {}",
                    clean(name),
                    clean(&name.replace("cups.", "tc."))
                )]);
            }
            let note =
                if content.ends_with("\r\n") { " (its line must end with CR LF)" } else { "" };
            let head = format!("--- {}{note}", clean(name));
            return Ok([head].into_iter().chain(content.lines().map(clean)).collect());
        };
        let path = folder.join(Path::new(name).file_name().unwrap_or_default());
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(content.as_bytes()))
            .map_err(|error| file_error(&path, &error))?;
        Ok(vec![format!("written: {}", path.display())])
    }
}
