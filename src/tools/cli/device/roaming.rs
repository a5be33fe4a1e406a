//! `tern roaming`.

use api::ops;
use api::wire::{RoamingPartner, RoamingRole, RoamingTraffic, RoamingUsage};
use clap::{Args, Subcommand, ValueEnum};
use client::{CliError, Client};

use crate::account::login::ask;
use crate::args::connection::ConnectionArgs;
use crate::args::options::{ListArgs, set};
use crate::delete::Confirmation;
use crate::print::{Printer, cells};

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Role {
    /// Both of the others.
    Both,
    /// Your devices use its gateways.
    Serving,
    /// Its devices use your gateways.
    Forwarding,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PartnerArgs {
    /// Its name [default: its NetID].
    #[arg(long)]
    name: Option<String>,
    /// What your network is to it [default: both].
    #[arg(long, ignore_case = true)]
    role: Option<Role>,
    /// The addresses of its devices, like 26000000/7, with commas between them; "" for those of
    /// its NetID.
    #[arg(long, value_name = "PREFIXES")]
    dev_addrs: Option<String>,
    /// The JoinEUIs whose join-requests it gets, like 70b3d57ed0000000/36, with commas between
    /// them.
    #[arg(long, value_name = "PREFIXES")]
    join_euis: Option<String>,
    /// How long its roaming sessions for your devices last; 0 for stateless roaming [default: 0].
    #[arg(long, value_name = "SECONDS")]
    lifetime: Option<u32>,
    /// Answer its requests by a later POST, and not in the response.
    #[arg(long, value_name = "BOOL")]
    asynchronous: Option<bool>,
    /// Add /fns or /sns to its URL.
    #[arg(long, value_name = "BOOL")]
    role_suffix: Option<bool>,
    /// The NSID of this network, for version 1.1 of the Backend Interfaces; "" for version 1.0.
    #[arg(long, value_name = "EUI")]
    ns_id: Option<String>,
    /// How many frames each node may forward to it in a second [default: 100].
    #[arg(long, value_name = "N")]
    calls_per_second: Option<u32>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl PartnerArgs {
    fn change(self, partner: &mut RoamingPartner) -> Result<(), CliError> {
        let role = self.role.map(|role| match role {
            Role::Both => RoamingRole::Both,
            Role::Serving => RoamingRole::Serving,
            Role::Forwarding => RoamingRole::Forwarding,
        });
        set(&mut partner.name, self.name);
        set(&mut partner.role, role);
        set(&mut partner.dev_addr_prefixes, self.dev_addrs.map(|text| vec![text]));
        set(&mut partner.join_eui_prefixes, self.join_euis.map(|text| vec![text]));
        set(&mut partner.lifetime, self.lifetime);
        set(&mut partner.is_asynchronous, self.asynchronous);
        set(&mut partner.has_role_suffix, self.role_suffix);
        set(&mut partner.ns_id, self.ns_id);
        set(&mut partner.calls_per_second, self.calls_per_second);
        let RoamingPartner { headers, ca_certificate, client_certificate, client_key, .. } =
            partner;
        self.connection.change(headers, [ca_certificate, client_certificate, client_key])
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum RoamingCommand {
    /// List roaming partners.
    List(ListArgs),
    /// Show one partner, without its secrets.
    Get {
        /// Its NetID or its name.
        partner: String,
    },
    /// Add a partner, and print the token with which it must call.
    #[command(visible_alias = "create")]
    Add {
        /// Its NetID, like 00003c.
        net_id: String,
        /// Where the messages to it are posted, like https://roaming.example.org
        #[arg(value_name = "URL")]
        address: String,
        #[command(flatten)]
        settings: PartnerArgs,
    },
    /// Change a partner.
    Update {
        /// Its NetID or its name.
        partner: String,
        /// Where the messages to it are posted.
        #[arg(long, value_name = "URL")]
        address: Option<String>,
        #[command(flatten)]
        settings: PartnerArgs,
    },
    /// Replace the token with which a partner must call. The command asks for it, or reads it from
    /// standard input.
    SetToken {
        /// Its NetID or its name.
        partner: String,
    },
    /// Show the frames and the air time of a partner, by month.
    Usage {
        /// Its NetID or its name.
        partner: String,
    },
    /// Delete a partner, with its usage.
    Delete {
        /// Its NetID or its name.
        partner: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(crate) fn run(command: RoamingCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use RoamingCommand as C;
    match command {
        C::List(list) => {
            let partners = client.call(ops::ListRoamingPartners(list.query()))?;
            out.page(&partners, ["NETID", "NAME", "ROLE", "URL", "ERROR"], |one| {
                let RoamingPartner { net_id, name, role, url, .. } = &one.roaming_partner;
                cells![net_id, name, format!("{role:?}").to_lowercase(), url, one.error]
            })
        }
        C::Get { partner } => out.object(&client.call(ops::GetRoamingPartner(partner))?.json),
        C::Add { net_id, address, settings } => {
            let mut partner = RoamingPartner { net_id, url: address, ..Default::default() };
            settings.change(&mut partner)?;
            let made = client.call(ops::CreateRoamingPartner(Box::new(partner)))?;
            let text = format!(
                "roaming partner {} added. It must post to /api/v1/roaming with this header, which \
                 is not shown again: Authorization: Bearer {}",
                made.net_id, made.token
            );
            out.done(&text, &made.json)
        }
        C::Update { partner, address, settings } => update(client, out, &partner, |partner| {
            set(&mut partner.url, address);
            settings.change(partner)
        }),
        C::SetToken { partner } => update(client, out, &partner, |partner| {
            partner.token = ask("token: ")?.trim().to_owned();
            match partner.token.is_empty() {
                true => Err(CliError::Usage("no token was given".into())),
                false => Ok(()),
            }
        }),
        C::Usage { partner } => {
            let details = client.call(ops::GetRoamingPartner(partner))?;
            let titles = ["MONTH", "SERVED UP", "SERVED DOWN", "FORWARDED UP", "FORWARDED DOWN"];
            match out.json {
                true => out.object(&details.json["usage"]),
                false => out.table(&details.usage, titles, usage_row),
            }
        }
        C::Delete { partner, sure } => {
            let what = format!("roaming partner {partner}");
            sure.delete(client, out, &what, ops::DeleteRoamingPartner(partner), || Ok(vec![]))
        }
    }
}

fn usage_row(usage: &RoamingUsage) -> [serde_json::Value; 5] {
    let text = |RoamingTraffic { frames, airtime_ms }| {
        format!("{frames} in {}.{:03} s", airtime_ms / 1_000, airtime_ms % 1_000)
    };
    cells![
        usage.month,
        text(usage.served_uplinks),
        text(usage.served_downlinks),
        text(usage.forwarded_uplinks),
        text(usage.forwarded_downlinks)
    ]
}

fn update(
    client: &Client,
    out: &Printer,
    id: &str,
    change: impl FnOnce(&mut RoamingPartner) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let reply = client.update(ops::GetRoamingPartner(id.to_owned()), |mut read| {
        change(&mut read.roaming_partner)?;
        Ok(ops::UpdateRoamingPartner(Box::new(read.roaming_partner), read.updated_at))
    })?;
    out.done(&format!("roaming partner {id} changed"), &reply.json)
}
