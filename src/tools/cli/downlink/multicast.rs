//! `tern multicast`: groups of devices that one downlink reaches.

use api::ops;
use api::wire::{ListQuery, MulticastGroup, MulticastQueueItem, MulticastStatus};
use clap::{Args, Subcommand, value_parser};
use client::{Call, CliError, Client};
use runtime::world::random_bytes;
use serde_json::json;

use crate::args::options::{ListArgs, set};
use crate::args::values::{Expiry, expiry};
use crate::delete::Confirmation;
use crate::device::fleet::post_devices;
use crate::device::parents::Parent;
use crate::downlink::queue::PayloadArgs;
use crate::downlink::radio::{self, RadioArgs};
use crate::lists::check_name_is_free;
use crate::print::{Printer, argument, cells, clean, counted};

pub(crate) const HELP: &str = "\
  tern multicast add lamps --dr 3                   generates address and keys
  tern multicast get lamps                          shows them
  tern multicast add-device lamps lamp-1 lamp-2
  tern multicast send lamps --fport 10 --hex 01
  tern multicast status lamps                       what was sent, and by whom
Each device needs the address and the keys of the group: adding it here does not send them to it.
The members decide which gateways send, unless the group has gateways of its own.";

#[derive(Debug, Subcommand)]
pub(crate) enum MulticastCommand {
    /// List multicast groups.
    List {
        #[command(flatten)]
        list: ListArgs,
        #[arg(long)]
        application: Option<String>,
        /// Only the groups of this device, by name or DevEUI.
        #[arg(long)]
        device: Option<String>,
    },
    /// Show a group with its address, keys and frame counter.
    Get { group: String },
    /// Show what a group has sent, which gateways send, and which members they miss.
    Status { group: String },
    /// Add a group.
    #[command(visible_alias = "create")]
    Add {
        name: String,
        /// Application of the members; can be left out unless several exist.
        #[arg(long)]
        application: Option<String>,
        #[command(flatten)]
        settings: GroupArgs,
    },
    /// Change a group.
    Update {
        group: String,
        #[arg(long)]
        rename: Option<String>,
        #[command(flatten)]
        settings: GroupArgs,
    },
    /// Delete a group. Its devices stay.
    Delete {
        group: String,
        #[command(flatten)]
        sure: Confirmation,
    },
    #[command(flatten)]
    Members(MemberCommand),
    /// Queue a downlink for all members.
    Send(SendArgs),
    /// Show the downlinks that are queued for a group.
    Queue { group: String },
    /// Discard the downlinks that are queued for a group.
    Flush { group: String },
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// List the members of a group.
    Devices {
        group: String,
        #[command(flatten)]
        list: ListArgs,
    },
    /// Add devices to a group.
    AddDevice {
        group: String,
        #[arg(required = true)]
        device: Vec<String>,
    },
    /// Remove devices from a group. They can read its downlinks as long as they have its keys.
    RemoveDevice {
        group: String,
        #[arg(required = true)]
        device: Vec<String>,
    },
    /// List the gateways that were added to a group.
    Gateways {
        group: String,
        #[command(flatten)]
        list: ListArgs,
    },
    /// Add gateways to a group. Only its own gateways then send.
    AddGateway {
        group: String,
        #[arg(required = true)]
        gateway: Vec<String>,
    },
    /// Remove gateways from a group. Without any, the server chooses them.
    RemoveGateway {
        group: String,
        #[arg(required = true)]
        gateway: Vec<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct GroupArgs {
    /// Region of the members; a new group defaults to the server's region.
    #[arg(long)]
    region: Option<String>,
    #[command(flatten)]
    radio: RadioArgs,
    /// McAddr, 8 hexadecimal digits; a new group defaults to a random one.
    #[arg(long, value_name = "ADDRESS")]
    mc_addr: Option<String>,
    /// McNwkSKey, 32 hexadecimal digits; a new group defaults to random keys.
    #[arg(long, value_name = "KEY", requires = "mc_app_s_key")]
    mc_nwk_s_key: Option<String>,
    /// McAppSKey, 32 hexadecimal digits.
    #[arg(long, value_name = "KEY", requires = "mc_nwk_s_key")]
    mc_app_s_key: Option<String>,
    /// First unused frame counter. It is never lowered for the same address and keys.
    #[arg(long, value_name = "N")]
    fcnt: Option<u32>,
}

impl GroupArgs {
    fn add_to(&self, group: &mut MulticastGroup) {
        set(&mut group.region, self.region.as_ref());
        set(&mut group.mc_addr, self.mc_addr.as_ref());
        set(&mut group.mc_nwk_s_key, self.mc_nwk_s_key.as_ref());
        set(&mut group.mc_app_s_key, self.mc_app_s_key.as_ref());
        set(&mut group.f_cnt, self.fcnt);
        self.radio.add_to_group(group);
    }

    /// Tells the user if the server has kept a higher counter than `--fcnt`.
    fn note_counter(&self, group: &str, client: &Client) {
        let Some(given) = self.fcnt else { return };
        // The change is made, so a failure to read it back must not fail the command.
        let Ok(read) = client.call(ops::GetMulticastGroup(group.into())) else { return };
        let stored = read.multicast_group.f_cnt;
        if stored > given {
            eprintln!("note: the frame counter stays at {stored}, because it is never lowered");
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    group: String,
    /// FPort, 1 to 223.
    #[arg(long, value_parser = value_parser!(u32).range(1..=223))]
    fport: u32,
    #[command(flatten)]
    payload: PayloadArgs,
    /// Discard the downlink if it has not been sent by this time, like 2026-11-20T18:00:00Z or 2h.
    #[arg(long, value_name = "TIME", value_parser = expiry)]
    expires_at: Option<Expiry>,
}

pub(crate) fn run(
    command: MulticastCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use MulticastCommand as C;
    match command {
        C::List { list, application, device } => {
            let query =
                ListQuery { application_id: application.unwrap_or_default(), ..list.query() };
            let page = client.call(ops::ListMulticastGroups(query, device.unwrap_or_default()))?;
            let heads = ["ID", "NAME", "APPLICATION", "TYPE", "ADDRESS", "DEVICES", "QUEUED"];
            out.page(&page, heads, |group| {
                cells![
                    group.id,
                    group.name,
                    group.application_name,
                    group.group_type,
                    group.mc_addr,
                    group.device_count,
                    group.queued
                ]
            })
        }
        C::Get { group } => out.object(&client.call(ops::GetMulticastGroup(group))?.json),
        C::Status { group } => status(&group, client, out),
        C::Add { name, application, settings } => {
            add(&name, application.as_ref(), &settings, client, out)
        }
        C::Update { group, rename, settings } => {
            let reply = client.update(ops::GetMulticastGroup(group.clone()), |mut read| {
                set(&mut read.multicast_group.name, rename.as_ref());
                settings.add_to(&mut read.multicast_group);
                Ok(ops::UpdateMulticastGroup(read.multicast_group, read.updated_at))
            })?;
            settings.note_counter(rename.as_ref().unwrap_or(&group), client);
            out.done(&format!("multicast group {group} changed"), &reply.json)
        }
        C::Delete { group, sure } => {
            let call = ops::DeleteMulticastGroup(group.clone());
            sure.delete(client, out, &format!("multicast group {group}"), call, || {
                let status = client.call(ops::GetMulticastStatus(group))?;
                let members = counted(status.device_count, "member");
                let queued = counted(status.queued, "waiting downlink");
                Ok(vec![format!("its keys, its list of {members}, and {queued}")])
            })
        }
        C::Members(command) => members(command, client, out),
        C::Send(args) => send(&args, client, out),
        C::Queue { group } => {
            let queue = client.call(ops::GetMulticastQueue(group))?;
            if out.json {
                return out.object(&queue.json);
            }
            out.table(&queue.items, ["FCNT", "PORT", "DATA", "EXPIRES"], |item| {
                cells![item.f_cnt, item.f_port, item.data, item.expires_at]
            })
        }
        C::Flush { group } => {
            let text = format!("all downlinks that waited for {group} are dropped");
            out.done(&text, &client.call(ops::FlushMulticastQueue(group))?.json)
        }
    }
}

fn add(
    name: &str,
    application: Option<&String>,
    settings: &GroupArgs,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let application = Parent::Application.existing(client, application)?;
    let groups = |query| ops::ListMulticastGroups(query, String::new());
    check_name_is_free(client, groups, |group| &group.name, &application, name)?;
    let region = radio::region(settings.region.as_deref(), client)?;
    let random = |bytes: usize| hex::encode(&random_bytes()[..bytes]);
    let mut group = MulticastGroup {
        name: name.into(),
        application_id: application,
        region: region.name.into(),
        dr: settings.radio.default_dr(region).into(),
        mc_addr: random(4),
        mc_nwk_s_key: random(16),
        mc_app_s_key: random(16),
        ..MulticastGroup::default()
    };
    settings.add_to(&mut group);
    let created = client.call(ops::CreateMulticastGroup(group))?;
    let id = &created.id;
    settings.note_counter(id, client);
    let mut text = format!("multicast group {name}: {id}");
    if settings.mc_addr.is_none() || settings.mc_app_s_key.is_none() {
        let group = argument(name, id);
        text += &format!("\nits devices need its address and keys: tern multicast get {group}");
    }
    out.done(&text, &created.json)
}

fn members(command: MemberCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use MemberCommand as C;
    let text = match command {
        C::Devices { group, list } => {
            let query = ListQuery { multicast_group_id: group, ..list.query() };
            let page = client.call(ops::ListDevices(query))?;
            return out.page(&page, ["DEVICE", "NAME", "LAST SEEN"], |device| {
                cells![device.dev_eui, device.name, device.last_seen_at]
            });
        }
        C::Gateways { group, list } => {
            let query = ListQuery { multicast_group_id: group, ..list.query() };
            let page = client.call(ops::ListGateways(query))?;
            return out.page(&page, ["GATEWAY", "NAME", "LAST SEEN"], |gateway| {
                cells![gateway.gateway_id, gateway.name, gateway.last_seen_at]
            });
        }
        C::AddDevice { group, device } => {
            post_devices(client, &device, |devices| ops::AddMulticastDevices {
                group: group.clone(),
                devices,
            })?;
            format!("{} now in {group}", counted(device.len(), "device"))
        }
        C::RemoveDevice { group, device } => {
            post_devices(client, &device, |devices| ops::RemoveMulticastDevices {
                group: group.clone(),
                devices,
            })?;
            format!("{} now outside {group}", counted(device.len(), "device"))
        }
        C::AddGateway { group, gateway } => {
            let call = |gateway| ops::AddMulticastGateway { group: group.clone(), gateway };
            each_gateway(client, &gateway, call)?;
            format!("{} now in {group}", counted(gateway.len(), "gateway"))
        }
        C::RemoveGateway { group, gateway } => {
            let call = |gateway| ops::RemoveMulticastGateway { group: group.clone(), gateway };
            each_gateway(client, &gateway, call)?;
            format!("{} now outside {group}", counted(gateway.len(), "gateway"))
        }
    };
    out.done(&text, &json!({}))
}

fn each_gateway<C: Call>(
    client: &Client,
    gateways: &[String],
    call: impl Fn(String) -> C,
) -> Result<(), CliError> {
    for (done, gateway) in gateways.iter().enumerate() {
        client.call(call(gateway.clone())).inspect_err(|_| {
            if done > 0 {
                eprintln!("note: done before this error: {}", gateways[..done].join(", "));
            }
        })?;
    }
    Ok(())
}

fn send(args: &SendArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let group = &args.group;
    let item = MulticastQueueItem {
        multicast_group_id: group.clone(),
        f_port: args.fport,
        data: args.payload.base64()?,
        expires_at: args.expires_at.map(|one| one.at),
        expires_in_seconds: args.expires_at.and_then(|one| one.in_seconds),
        ..MulticastQueueItem::default()
    };
    let status = client.call(ops::GetMulticastStatus(group.clone()))?;
    let queued = client.call(ops::EnqueueMulticast(item))?;
    if let Some(gap) = coverage_gap(&status) {
        eprintln!("note: {gap}");
    }
    out.done(&format!("queued for {group} with frame counter {}", queued.f_cnt), &queued.json)
}

/// Says whether a downlink would miss members.
fn coverage_gap(status: &MulticastStatus) -> Option<String> {
    if status.gateways.is_empty() {
        return Some("no gateway can send: the group has none, and none has heard a member".into());
    }
    let members = counted(status.uncovered_count, "member");
    (status.uncovered_count > 0).then(|| format!("the gateways may not reach {members}"))
}

fn status(group: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let status = client.call(ops::GetMulticastStatus(group.into()))?;
    if out.json {
        return out.object(&status.json);
    }
    let MulticastStatus { device_count, queued, sent, dropped, .. } = status.body;
    out.line(&format!("members     {device_count}"))?;
    out.line(&format!("downlinks   {queued} queued, {sent} sent, {dropped} dropped"))?;
    if status.partly_sent > 0 {
        out.line(&format!("            {} of those sent missed some members", status.partly_sent))?;
    }
    out.line(&format!("payload     up to {} bytes", status.max_payload_size))?;
    if let Some(time) = status.last_sent_at {
        out.line(&format!("last sent   {time}"))?;
    }
    if let Some(time) = status.last_error_at {
        out.line(&format!("last error  {time} {}", clean(&status.last_error)))?;
    }
    if !status.gateways.is_empty() {
        let whose = if status.has_own_gateways { "its own" } else { "chosen by the server" };
        out.line(&format!("gateways    {whose}\n"))?;
        out.table(&status.gateways, ["GATEWAY", "NAME", "MEMBERS HEARD"], |gateway| {
            cells![gateway.gateway_id, gateway.name, gateway.device_count]
        })?;
    }
    coverage_gap(&status).map_or(Ok(()), |gap| out.line(&format!("\n{gap}")))?;
    let mut uncovered = status.uncovered.iter().zip(&status.uncovered_reasons);
    uncovered.try_for_each(|(device, why)| out.line(&clean(&format!("  {device}: {why}"))))
}
