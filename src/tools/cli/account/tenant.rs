//! Runs the commands `tern tenant`.

use api::ops;
use api::wire::{ListQuery, Tenant, TenantDetails, TenantUser};
use clap::Subcommand;
use client::{CliError, Client};

use crate::args::options::{ListArgs, TagArgs, set};
use crate::delete::{Confirmation, with_tenant};
use crate::print::{Printer, cells};

#[derive(Debug, Subcommand)]
pub(crate) enum TenantCommand {
    /// List tenants.
    List(ListArgs),
    /// Show a tenant.
    Get { name: String },
    /// Add a tenant.
    #[command(visible_alias = "create")]
    Add {
        name: String,
        #[arg(long)]
        description: Option<String>,
        /// Do not allow the tenant to own gateways.
        #[arg(long)]
        no_gateways: bool,
        /// Maximum number of devices that the tenant can own; 0 means unlimited.
        #[arg(long, default_value_t = 0)]
        max_devices: u32,
        #[command(flatten)]
        tags: TagArgs,
    },
    /// Change a tenant.
    Update {
        name: String,
        #[arg(long)]
        rename: Option<String>,
        #[arg(long)]
        description: Option<String>,
        /// Whether its gateways take uplinks only from its own devices.
        #[arg(long, value_name = "BOOL")]
        private_gateways_up: Option<bool>,
        /// Whether its gateways send downlinks only to its own devices.
        #[arg(long, value_name = "BOOL")]
        private_gateways_down: Option<bool>,
        #[command(flatten)]
        tags: TagArgs,
    },
    /// Delete a tenant and everything it owns: applications, devices, gateways and accounts.
    Delete {
        name: String,
        #[command(flatten)]
        sure: Confirmation,
    },
    /// List the users of a tenant.
    Users { name: String },
    /// Give a user access to a tenant; access is read-only unless you pass one of the admin
    /// options.
    AddUser {
        name: String,
        user: String,
        #[arg(long)]
        admin: bool,
        #[arg(long)]
        device_admin: bool,
        #[arg(long)]
        gateway_admin: bool,
    },
    /// Remove a user from a tenant.
    RemoveUser { name: String, user: String },
}

pub(crate) fn run(command: TenantCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use TenantCommand as C;
    match command {
        C::List(list) => {
            let page = client.call(ops::ListTenants(list.query()))?;
            out.page(&page, ["ID", "NAME", "GATEWAYS"], |tenant| {
                cells![tenant.id, tenant.name, tenant.can_have_gateways]
            })
        }
        C::Get { name } => out.object(&client.call(ops::GetTenant(name))?.json),
        C::Add { name, description, no_gateways, max_devices, tags } => {
            let created = client.call(ops::CreateTenant(Tenant {
                name: name.clone(),
                description: description.unwrap_or_default(),
                can_have_gateways: !no_gateways,
                max_device_count: max_devices,
                tags: tags.to_map(),
                ..Tenant::default()
            }))?;
            out.done(&format!("tenant {name}: {}", created.id), &created.json)
        }
        C::Update {
            name,
            rename,
            description,
            private_gateways_up,
            private_gateways_down,
            tags,
        } => {
            let reply = client.update(ops::GetTenant(name.clone()), |read| {
                let TenantDetails { mut tenant, updated_at, .. } = read;
                set(&mut tenant.name, rename);
                set(&mut tenant.description, description);
                set(&mut tenant.private_gateways_up, private_gateways_up);
                set(&mut tenant.private_gateways_down, private_gateways_down);
                tenant.tags.extend(tags.to_map());
                Ok(ops::UpdateTenant(tenant, updated_at))
            })?;
            out.done(&format!("tenant {name} changed"), &reply.json)
        }
        C::Delete { name, sure } => {
            let call = ops::DeleteTenant(name.clone());
            sure.delete(client, out, &format!("tenant {name}"), call, || with_tenant(client, &name))
        }
        C::Users { name } => list_users(name, client, out),
        C::AddUser { name, user, admin, device_admin, gateway_admin } => {
            let reply = client.call(ops::AddTenantUser(TenantUser {
                tenant_id: name.clone(),
                email: user.clone(),
                is_admin: admin,
                is_device_admin: device_admin,
                is_gateway_admin: gateway_admin,
                ..TenantUser::default()
            }))?;
            out.done(&format!("{user} is a user of tenant {name}"), &reply.json)
        }
        C::RemoveUser { name, user } => {
            let text = format!("{user} is no longer a user of tenant {name}");
            out.done(&text, &client.call(ops::DeleteTenantUser { tenant: name, user })?.json)
        }
    }
}

fn list_users(tenant_id: String, client: &Client, out: &Printer) -> Result<(), CliError> {
    let query = ListQuery { tenant_id, limit: 1_000, ..ListQuery::default() };
    let page = client.call(ops::ListTenantUsers(query))?;
    out.page(&page, ["USER", "ADMIN", "DEVICES", "GATEWAYS"], |user| {
        cells![user.email, user.is_admin, user.is_device_admin, user.is_gateway_admin]
    })
}
