//! Runs the commands `tern tenant`.

use api::ops;
use api::wire::{Invitation, ListQuery, Roles, Tenant, TenantDetails, TenantUser};
use clap::Subcommand;
use client::{CliError, Client};

use super::roles::{RoleArgs, reach};
use super::{link_text, remaining_keys};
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
        /// The blocks from which its devices get their DevAddr, like 48000800/29. With "", those
        /// of the cluster apply again.
        #[arg(long, value_delimiter = ',', value_name = "PREFIXES")]
        dev_addr_prefixes: Option<Vec<String>>,
        #[command(flatten)]
        quotas: QuotaArgs,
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
        #[command(flatten)]
        roles: RoleArgs,
    },
    /// Replace the rights of a user in a tenant.
    SetUser {
        name: String,
        user: String,
        #[command(flatten)]
        roles: RoleArgs,
    },
    /// Invite somebody by a link, which works once and for a week.
    Invite {
        name: String,
        /// The login name of a new user, usually an e-mail address.
        email: String,
        /// Mail the link to that address.
        #[arg(long)]
        mail: bool,
        #[command(flatten)]
        roles: RoleArgs,
    },
    /// List the open invitations of a tenant.
    Invitations { name: String },
    /// Take an invitation back.
    Uninvite { name: String, email: String },
    /// Show uplinks, downlinks and air time by month.
    Usage { name: String },
    /// Remove a user from a tenant.
    RemoveUser { name: String, user: String },
}

/// What a tenant may use; 0 means no limit.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct QuotaArgs {
    /// Calls of the API in a minute, on each node; 0 for no limit.
    #[arg(long, value_name = "COUNT")]
    calls_per_minute: Option<u32>,
    /// Downlinks in an hour; 0 for no limit.
    #[arg(long, value_name = "COUNT")]
    downlinks_per_hour: Option<u32>,
    /// Milliseconds that its codecs run in a minute, on each node; 0 for no limit.
    #[arg(long, value_name = "MS")]
    codec_ms_per_minute: Option<u32>,
    /// Integrations of all its applications; 0 for no limit.
    #[arg(long, value_name = "COUNT")]
    max_integrations: Option<u32>,
    /// Devices that it can own; 0 for no limit.
    #[arg(long, value_name = "COUNT")]
    max_devices: Option<u32>,
    /// Gateways that it can own; 0 for no limit.
    #[arg(long, value_name = "COUNT")]
    max_gateways: Option<u32>,
}

impl QuotaArgs {
    fn change(self, tenant: &mut Tenant) {
        set(&mut tenant.max_device_count, self.max_devices);
        set(&mut tenant.max_gateway_count, self.max_gateways);
        let quotas = tenant.quotas.get_or_insert_default();
        set(&mut quotas.integrations, self.max_integrations);
        set(&mut quotas.calls_per_minute, self.calls_per_minute);
        set(&mut quotas.downlinks_per_hour, self.downlinks_per_hour);
        set(&mut quotas.codec_ms_per_minute, self.codec_ms_per_minute);
    }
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
            dev_addr_prefixes,
            quotas,
            tags,
        } => {
            let reply = client.update(ops::GetTenant(name.clone()), |read| {
                let TenantDetails { mut tenant, updated_at, .. } = read;
                set(&mut tenant.name, rename);
                set(&mut tenant.description, description);
                set(&mut tenant.private_gateways_up, private_gateways_up);
                set(&mut tenant.private_gateways_down, private_gateways_down);
                set(&mut tenant.dev_addr_prefixes, dev_addr_prefixes.map(Some));
                quotas.change(&mut tenant);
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
        C::AddUser { name, user, roles } => add_user(&name, &user, roles, client, out),
        C::SetUser { name, user, roles } => {
            let row = TenantUser { user_id: user.clone(), ..row_of(&name, roles) };
            let text = format!("the rights of {user} in tenant {name} are replaced");
            out.done(&text, &client.call(ops::UpdateTenantUser(row))?.json)
        }
        C::RemoveUser { name, user } => {
            let text = format!("{user} is no longer a user of tenant {name}");
            let reply = client.call(ops::DeleteTenantUser { tenant: name, user })?;
            out.done(&(text + &remaining_keys(&reply)), &reply.json)
        }
        C::Invite { name, email, mail: by_mail, roles } => {
            let given = Invitation {
                email: email.clone(),
                roles: roles.roles(),
                by_mail,
                ..Default::default()
            };
            let reply = client.call(ops::CreateInvitation(name, given))?;
            out.done(&link_text(&reply, &email, client), &reply.json)
        }
        C::Invitations { name } => {
            let page = client.call(ops::ListInvitations(name))?;
            out.page(&page, ["FOR", "MAILED", "MADE BY", "EXPIRES"], |one| {
                cells![one.email, one.by_mail, one.created_by, one.expires_at]
            })
        }
        C::Uninvite { name, email } => {
            let text = format!("the invitation for {email} is taken back");
            out.done(&text, &client.call(ops::DeleteInvitation(name, email))?.json)
        }
        C::Usage { name } => usage(name, client, out),
    }
}

fn row_of(tenant: &str, roles: RoleArgs) -> TenantUser {
    let Roles { is_admin, is_device_admin, is_gateway_admin, grants } = roles.roles();
    let tenant_id = tenant.to_owned();
    TenantUser {
        tenant_id,
        is_admin,
        is_device_admin,
        is_gateway_admin,
        grants,
        ..Default::default()
    }
}

fn add_user(
    tenant: &str,
    user: &str,
    roles: RoleArgs,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let row = TenantUser { email: user.to_owned(), ..row_of(tenant, roles) };
    let reply = client.call(ops::AddTenantUser(row))?;
    let text = match client.call(ops::GetTenantUser { tenant: tenant.into(), user: user.into() }) {
        Err(CliError::Refused { status: 404, .. }) => {
            format!("{user} is only invited; `tern tenant invite` gives a link for it")
        }
        Ok(_) | Err(_) => format!("{user} is a user of tenant {tenant}"),
    };
    out.done(&text, &reply.json)
}

fn usage(tenant: String, client: &Client, out: &Printer) -> Result<(), CliError> {
    let usage = client.call(ops::GetUsage(tenant))?;
    if out.json {
        return out.object(&usage.json);
    }
    if !usage.warning.is_empty() {
        eprintln!("note: {}", usage.warning);
    }
    let seconds = |ms: u64| format!("{}.{} s", ms / 1_000, ms % 1_000 / 100);
    let heads = ["MONTH", "UPLINKS", "DOWNLINKS", "AIR TIME UP", "AIR TIME DOWN"];
    out.table(&usage.months, heads, |one| {
        let (up, down) = (seconds(one.uplink_airtime_ms), seconds(one.downlink_airtime_ms));
        cells![one.month, one.uplinks, one.downlinks, up, down]
    })
}

fn list_users(tenant_id: String, client: &Client, out: &Printer) -> Result<(), CliError> {
    let query = ListQuery { tenant_id, limit: 1_000, ..ListQuery::default() };
    let page = client.call(ops::ListTenantUsers(query))?;
    out.page(&page, ["USER", "ADMIN", "DEVICES", "GATEWAYS", "APPLICATIONS"], |user| {
        cells![
            user.email,
            user.is_admin,
            user.is_device_admin,
            user.is_gateway_admin,
            reach(&user.grants)
        ]
    })
}
