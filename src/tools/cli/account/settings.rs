//! Runs the commands `tern login-settings`.

use std::path::PathBuf;

use api::ops;
use api::wire::{GroupRule, ListQuery, LoginSettings, Provider, Roles};
use clap::{Args, Subcommand};
use client::{CliError, Client};
use serde_json::Value;

use super::login::ask;
use super::roles::{RoleArgs, reach};
use crate::args::options::set;
use crate::print::{Printer, cells};

#[derive(Debug, Subcommand)]
pub(crate) enum SettingsCommand {
    /// Show the settings.
    #[command(visible_alias = "show")]
    Get,
    /// Set the public URL, or demand a second factor.
    Set {
        /// The address at which people open the web page, like https://lora.example.org
        #[arg(long, value_name = "URL")]
        public_url: Option<String>,
        /// Who must have a second factor.
        #[arg(long, value_name = "WHO", value_parser = ["nobody", "administrators", "everybody"])]
        second_factor: Option<String>,
    },
    /// Set or change the OpenID provider for single sign-on.
    Provider(ProviderArgs),
    /// End single sign-on. Its users stay, but cannot log in.
    RemoveProvider,
    /// Give rights to the members of a group at the provider.
    AddRule {
        /// A group, a verified e-mail address, or '*' for all users of the provider.
        group: String,
        /// The tenant; without one, --admin makes global administrators.
        #[arg(long)]
        tenant: Option<String>,
        #[command(flatten)]
        roles: RoleArgs,
    },
    /// Remove the rules of a group. Its members lose their rights at their next login.
    RemoveRule {
        /// The group.
        group: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ProviderArgs {
    /// Its issuer, like https://id.example.org/realms/farm
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// The client id that it has given this server.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Ask for the client secret, or read it from standard input.
    #[arg(long)]
    client_secret: bool,
    /// What the login page calls it.
    #[arg(long)]
    name: Option<String>,
    /// The scopes beside openid [default: email,profile].
    #[arg(long, value_delimiter = ',')]
    scopes: Option<Vec<String>>,
    /// The claims that list groups [default: groups,roles].
    #[arg(long, value_delimiter = ',', value_name = "CLAIMS")]
    group_claims: Option<Vec<String>>,
    /// The domains of Google Workspace that may log in.
    #[arg(long, value_delimiter = ',', value_name = "DOMAINS")]
    hosted_domains: Option<Vec<String>>,
    /// CA file (PEM) for its certificate.
    #[arg(long, value_name = "FILE")]
    provider_ca: Option<PathBuf>,
}

/// Reads a file of certificates.
pub(crate) fn read_pem(path: PathBuf) -> Result<String, CliError> {
    std::fs::read_to_string(&path).map_err(|error| CliError::File { path, why: error.to_string() })
}

impl ProviderArgs {
    fn change(self, provider: &mut Provider) -> Result<(), CliError> {
        set(&mut provider.issuer, self.issuer);
        set(&mut provider.client_id, self.client_id);
        set(&mut provider.name, self.name);
        set(&mut provider.scopes, self.scopes);
        set(&mut provider.group_claims, self.group_claims);
        set(&mut provider.hosted_domains, self.hosted_domains);
        set(&mut provider.ca_certificate, self.provider_ca.map(read_pem).transpose()?);
        provider.client_secret = self.client_secret.then(|| ask("client secret: ")).transpose()?;
        Ok(())
    }
}

fn rules_of(settings: &mut LoginSettings) -> Result<&mut Vec<GroupRule>, CliError> {
    let none = || {
        CliError::Usage("there is no provider: set one with `tern login-settings provider`".into())
    };
    Ok(&mut settings.provider.as_mut().ok_or_else(none)?.rules)
}

/// Prints the settings, and below them the rules as a table.
fn show(
    mut json: Value,
    settings: &LoginSettings,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let Some(provider) = &settings.provider else { return out.object(&json) };
    json["provider"].as_object_mut().map(|fields| fields.remove("rules"));
    out.object(&json)?;
    out.line("")?;
    let tenants = client.all(ops::ListTenants, ListQuery::default())?;
    out.table(&provider.rules, ["GROUP", "TENANT", "ROLE", "APPLICATIONS"], |rule| {
        let tenant = tenants.iter().find(|one| one.id == rule.tenant_id);
        let tenant = tenant.map_or(&rule.tenant_id, |one| &one.name);
        let Roles { is_admin, is_device_admin, is_gateway_admin, grants } = &rule.roles;
        let role = match (is_admin, is_device_admin, is_gateway_admin) {
            _ if tenant.is_empty() => "global admin",
            (true, ..) => "admin",
            (false, true, true) => "device and gateway admin",
            (false, true, false) => "device admin",
            (false, false, true) => "gateway admin",
            (false, false, false) => "member",
        };
        cells![rule.group, tenant, role, reach(grants)]
    })
}

impl SettingsCommand {
    /// Says what the command has done.
    const fn outcome(&self) -> &'static str {
        match self {
            Self::Get | Self::Set { .. } => "the settings of logins are changed",
            Self::Provider(_) => "the provider is set",
            Self::RemoveProvider => "single sign-on has ended",
            Self::AddRule { .. } => "the rule is added, and counts from each user's next login",
            Self::RemoveRule { .. } => "the rules are removed, from each user's next login on",
        }
    }
}

pub(crate) fn run(
    command: SettingsCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use SettingsCommand as C;
    let read = client.call(ops::GetLoginSettings)?;
    let (mut settings, mut text) = (read.body, command.outcome().to_owned());
    let shows_uri = matches!(command, C::Provider(_) | C::Set { public_url: Some(_), .. });
    match command {
        C::Get if out.json => return out.object(&read.json),
        C::Get => return show(read.json, &settings, client, out),
        C::Set { public_url, second_factor } => {
            set(&mut settings.public_url, public_url);
            set(&mut settings.second_factor, second_factor);
        }
        C::Provider(args) => {
            let first = || Provider { name: "single sign-on".to_owned(), ..Provider::default() };
            args.change(settings.provider.get_or_insert_with(first))?;
        }
        C::RemoveProvider => settings.provider = None,
        C::AddRule { group, tenant, roles } => {
            let rule =
                GroupRule { group, tenant_id: tenant.unwrap_or_default(), roles: roles.roles() };
            rules_of(&mut settings)?.push(rule);
        }
        C::RemoveRule { group } => {
            if rules_of(&mut settings)?.extract_if(.., |rule| rule.group == group).count() == 0 {
                return Err(CliError::Usage(format!("no rule has the group `{group}`")));
            }
        }
    }
    client.call(ops::SetLoginSettings(Box::new(settings)))?;
    let now = client.call(ops::GetLoginSettings)?;
    if !now.redirect_uri.is_empty() && shows_uri {
        text += &format!("\nthe redirect URI for an identity provider: {}", now.redirect_uri);
    }
    out.done(&text, &now.json)
}
