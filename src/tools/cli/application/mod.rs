//! Runs the commands `tern application`.

pub(crate) mod codec;
pub(crate) mod integration;
pub(crate) mod threshold;

use api::ops;
use api::wire::{Application, ApplicationDetails, ListQuery};
use clap::Subcommand;
use client::{CliError, Client};

use crate::args::options::{ListArgs, TagArgs, set};
use crate::delete::{Confirmation, with_application};
use crate::print::{Printer, cells};

#[derive(Debug, Subcommand)]
pub(crate) enum ApplicationCommand {
    /// List applications.
    List {
        #[command(flatten)]
        list: ListArgs,
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Show an application.
    Get { name: String },
    /// Add an application.
    #[command(visible_alias = "create")]
    Add {
        name: String,
        /// Tenant that owns the application; optional if only one tenant exists.
        #[arg(long)]
        tenant: Option<String>,
        #[arg(long)]
        description: Option<String>,
        #[command(flatten)]
        tags: TagArgs,
    },
    /// Change an application.
    Update {
        name: String,
        #[arg(long)]
        rename: Option<String>,
        #[arg(long)]
        description: Option<String>,
        #[command(flatten)]
        tags: TagArgs,
    },
    /// Delete an application, its devices, and the MQTT accounts that are restricted to this
    /// application.
    Delete {
        name: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(crate) fn run(
    command: ApplicationCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use ApplicationCommand as C;
    match command {
        C::List { list, tenant } => {
            let query = ListQuery { tenant_id: tenant.unwrap_or_default(), ..list.query() };
            let page = client.call(ops::ListApplications(query))?;
            out.page(&page, ["ID", "NAME", "DESCRIPTION"], |application| {
                cells![application.id, application.name, application.description]
            })
        }
        C::Get { name } => out.object(&client.call(ops::GetApplication(name))?.json),
        C::Add { name, tenant, description, tags } => {
            let created = client.call(ops::CreateApplication(Application {
                name: name.clone(),
                description: description.unwrap_or_default(),
                tenant_id: tenant.unwrap_or_default(),
                tags: tags.to_map(),
                ..Application::default()
            }))?;
            out.done(&format!("application {name}: {}", created.id), &created.json)
        }
        C::Update { name, rename, description, tags } => {
            let reply = client.update(ops::GetApplication(name.clone()), |read| {
                let ApplicationDetails { mut application, updated_at, .. } = read;
                set(&mut application.name, rename);
                set(&mut application.description, description);
                application.tags.extend(tags.to_map());
                Ok(ops::UpdateApplication(application, updated_at))
            })?;
            out.done(&format!("application {name} changed"), &reply.json)
        }
        C::Delete { name, sure } => {
            let call = ops::DeleteApplication(name.clone());
            let lost = || with_application(client, &name);
            sure.delete(client, out, &format!("application {name}"), call, lost)
        }
    }
}
