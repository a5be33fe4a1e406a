//! Copies what another server has into this one, through this one's API. `tern migrate` and a
//! node's [`MigrationJob`] do the same run.
//!
//! A running ChirpStack is only read, over its gRPC API. A repeated run brings what has changed,
//! and leaves what has changed here. [`lorawan_server`] imports a backup folder.

mod devices;
mod job;
pub mod lorawan_server;
mod multicast;
mod objects;
mod plans;
mod relays;
mod remarks;
mod report;
mod source;
mod users;

use std::collections::{BTreeMap, BTreeSet};

use client::grpc::GrpcClient;
use client::{Call, CliError, Client, Remote, Reply};
use secrets::Secret;
use serde_json::{Value, json};

pub use self::job::MigrationJob;
pub use self::report::Report;
use self::source::Source;

/// What to copy from a ChirpStack, and how.
#[derive(Debug, Default)]
pub struct ChirpStackOptions {
    /// The address of its web page and gRPC API, like http://10.0.0.5:8080.
    pub source: String,
    /// Log in there as this user. Without one, the secret is an API key.
    pub user: Option<String>,
    /// Only this tenant, by its id or name there. A tenant's API key needs the id.
    pub tenant: Option<String>,
    /// CA file (PEM) for the other server's certificate.
    pub source_ca: Option<String>,
    /// `rx1_delay` of its region file, in seconds.
    pub rx1_delay: Option<u8>,
    /// `rx1_dr_offset` of its region file.
    pub rx1_dr_offset: Option<u8>,
    /// `rx2_dr` of its region file.
    pub rx2_dr: Option<u8>,
    /// `rx2_frequency` of its region file, in Hz.
    pub rx2_frequency: Option<u32>,
    /// Also replace settings that were changed here. A device that was heard here stays.
    pub overwrite: bool,
    /// Mail each new user the link for a password, in place of printing it.
    pub mail_invitations: bool,
    /// Whether the report may have those links. A node's own run is also shown to read-only keys.
    pub shows_links: bool,
    /// Report what would be done, and write nothing.
    pub dry_run: bool,
}

/// One run against a ChirpStack.
pub struct Migration<'a> {
    options: &'a ChirpStackOptions,
    source: Source,
    here: &'a Client,
    report: Report,
    /// The receive windows of each profile that was looked at, by its id; `None` if it is refused.
    profiles: BTreeMap<String, Option<Value>>,
    /// The names of the channel plans that were looked at.
    plans: BTreeSet<String>,
}

impl<'a> Migration<'a> {
    /// Logs in at the other server.
    ///
    /// * `secret`: the password of `options.user`, or else an API key.
    pub fn log_in(
        options: &'a ChirpStackOptions,
        secret: &Secret,
        here: &'a Client,
        report: Report,
    ) -> Result<Self, CliError> {
        let mut grpc =
            GrpcClient::new(&Remote::parse(&options.source)?, options.source_ca.as_deref())?;
        grpc.token = match &options.user {
            Some(email) => {
                let request = json!({"email": email, "password": secret.expose()});
                let login = grpc.call("InternalService/Login", &request);
                let login = login.map_err(|status| source::failure(&options.source, &status))?;
                text(&login["jwt"]).to_owned()
            }
            None => secret.expose().trim().to_owned(),
        };
        let source = Source::new(grpc, options.source.clone());
        Ok(Self {
            options,
            source,
            here,
            report,
            profiles: BTreeMap::new(),
            plans: BTreeSet::new(),
        })
    }

    /// Copies everything. The report has what was done before an error, too.
    pub fn copy_all(&mut self) -> Result<(), CliError> {
        let tenants = self.source.tenants(self.options.tenant.as_deref())?;
        let lacks_windows = !self.source.read_regions() && self.options.rx1_delay.is_none();
        if lacks_windows {
            let advice = if self.options.user.is_none() { "--user, or " } else { "" };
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
