//! `tern multicast`: groups of devices that one downlink reaches.

use api::wire::MulticastStatus;
use clap::{Args, Subcommand, value_parser};
use client::{CliError, Client, part};
use runtime::world::random_bytes;
use serde_json::{Value, json};

use super::delete::Confirmation;
use super::fleet::post_devices;
use super::lists::check_name_is_free;
use super::network::{ListArgs, change, id, set, text};
use super::parents::Parent;
use super::print::{Printer, argument, clean, counted, typed};
use super::queue::PayloadArgs;
use super::radio::{self, RadioArgs};

const GROUPS: &str = "/api/multicast-groups";

pub(super) const HELP: &str = "\
  tern multicast add lamps --dr 3                   draws an address and keys
  tern multicast get lamps                          shows them
  tern multicast add-device lamps lamp-1 lamp-2
  tern multicast send lamps --fport 10 --hex 01
  tern multicast status lamps                       what was sent, and by whom
Each device needs the address and the keys of the group: adding it here does not send them to it.
The members decide which gateways send, unless the group has gateways of its own.";

#[derive(Debug, Subcommand)]
pub(super) enum MulticastCommand {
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
pub(super) enum MemberCommand {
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
pub(super) struct GroupArgs {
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
    fn add_to(&self, group: &mut Value) {
        let fields = [
            ("region", text(self.region.as_ref())),
            ("mcAddr", text(self.mc_addr.as_ref())),
            ("mcNwkSKey", text(self.mc_nwk_s_key.as_ref())),
            ("mcAppSKey", text(self.mc_app_s_key.as_ref())),
            ("fCnt", self.fcnt.map(Value::from)),
        ];
        set(group, &fields);
        let names =
            ["groupType", "dr", "frequency", "classBPingSlotPeriodicity", "classCSchedulingType"];
        set(group, &self.radio.fields(names));
    }

    /// Tells the user if the server has kept a higher counter than `--fcnt`.
    fn note_counter(&self, group: &str, client: &Client) {
        let Some(given) = self.fcnt else { return };
        // The change is made, so a failure to read it back must not fail the command.
        let stored = client.get(&one(group)).unwrap_or_default()["multicastGroup"]["fCnt"].as_u64();
        if let Some(stored) = stored.filter(|stored| *stored > given.into()) {
            eprintln!("note: the frame counter stays at {stored}, because it is never lowered");
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct SendArgs {
    group: String,
    /// FPort, 1 to 223.
    #[arg(long, value_parser = value_parser!(u32).range(1..=223))]
    fport: u32,
    #[command(flatten)]
    payload: PayloadArgs,
    /// Discard the downlink if it has not been sent by this time, such as 2026-11-20T18:00:00Z.
    #[arg(long, value_name = "TIME")]
    expires_at: Option<String>,
}

fn one(group: &str) -> String {
    format!("{GROUPS}/{}", part(group))
}

/// Returns one of the paths that ChirpStack does not have.
fn v1(group: &str, end: &str) -> String {
    format!("/api/v1/multicast-groups/{}/{end}", part(group))
}

pub(super) fn run(
    command: MulticastCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use MulticastCommand as C;
    match command {
        C::List { list, application, device } => {
            let params = list.query(&[("applicationId", application), ("devEui", device)]);
            let columns = [
                ("ID", "/id"),
                ("NAME", "/name"),
                ("APPLICATION", "/applicationName"),
                ("TYPE", "/groupType"),
                ("ADDRESS", "/mcAddr"),
                ("DEVICES", "/deviceCount"),
                ("QUEUED", "/queued"),
            ];
            out.list(&client.get(&format!("{GROUPS}{params}"))?, &columns)
        }
        C::Get { group } => out.object(&client.get(&one(&group))?),
        C::Status { group } => status(&group, client, out),
        C::Add { name, application, settings } => {
            add(&name, application.as_ref(), &settings, client, out)
        }
        C::Update { group, rename, settings } => {
            let response = change(client, &one(&group), "multicastGroup", |object| {
                set(object, &[("name", text(rename.as_ref()))]);
                settings.add_to(object);
            })?;
            settings.note_counter(rename.as_ref().unwrap_or(&group), client);
            out.done(&format!("multicast group {group} changed"), &response)
        }
        C::Delete { group, sure } => {
            sure.confirm(out, &format!("multicast group {group}"), || {
                let status: MulticastStatus = typed(&client.get(&v1(&group, "status"))?)?;
                let members = counted(status.device_count, "member");
                let queued = counted(status.queued, "waiting downlink");
                Ok(vec![format!("its keys, its list of {members}, and {queued}")])
            })?;
            out.done(&format!("multicast group {group} deleted"), &client.delete(&one(&group))?)
        }
        C::Members(command) => members(command, client, out),
        C::Send(args) => send(&args, client, out),
        C::Queue { group } => {
            let queue = client.get(&format!("{}/queue", one(&group)))?;
            let columns = [
                ("FCNT", "/fCnt"),
                ("PORT", "/fPort"),
                ("DATA", "/data"),
                ("EXPIRES", "/expiresAt"),
            ];
            if out.json { out.object(&queue) } else { out.rows(&queue["items"], &columns) }
        }
        C::Flush { group } => {
            let response = client.delete(&format!("{}/queue", one(&group)))?;
            out.done(&format!("all downlinks that waited for {group} are dropped"), &response)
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
    check_name_is_free(client, GROUPS, &application, name)?;
    let region = radio::region(settings.region.as_deref(), client)?;
    let random = |bytes: usize| hex::encode(&random_bytes()[..bytes]);
    let mut group = json!({"name": name, "applicationId": application, "region": region.name,
        "dr": settings.radio.default_dr(region), "mcAddr": random(4),
        "mcNwkSKey": random(16), "mcAppSKey": random(16)});
    settings.add_to(&mut group);
    let response = client.post(GROUPS, &json!({"multicastGroup": group}))?;
    let id = id(&response);
    settings.note_counter(id, client);
    let mut text = format!("multicast group {name}: {id}");
    if settings.mc_addr.is_none() || settings.mc_app_s_key.is_none() {
        let group = argument(name, id);
        text += &format!("\nits devices need its address and keys: tern multicast get {group}");
    }
    out.done(&text, &response)
}

fn members(command: MemberCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use MemberCommand as C;
    let list_of = |path: &str, group, list: ListArgs, eui| {
        let params = list.query(&[("multicastGroupId", Some(group))]);
        let columns = [eui, ("NAME", "/name"), ("LAST SEEN", "/lastSeenAt")];
        out.list(&client.get(&format!("{path}{params}"))?, &columns)
    };
    let text = match command {
        C::Devices { group, list } => {
            return list_of("/api/devices", group, list, ("DEVICE", "/devEui"));
        }
        C::Gateways { group, list } => {
            return list_of("/api/gateways", group, list, ("GATEWAY", "/gatewayId"));
        }
        C::AddDevice { group, device } => {
            post_devices(client, &v1(&group, "devices"), &device)?;
            format!("{} now in {group}", counted(device.len(), "device"))
        }
        C::RemoveDevice { group, device } => {
            post_devices(client, &v1(&group, "devices/remove"), &device)?;
            format!("{} now outside {group}", counted(device.len(), "device"))
        }
        C::AddGateway { group, gateway } => {
            let path = format!("{}/gateways", one(&group));
            each_gateway(&gateway, |it| client.post(&path, &json!({"gatewayId": it})))?;
            format!("{} now in {group}", counted(gateway.len(), "gateway"))
        }
        C::RemoveGateway { group, gateway } => {
            let path = format!("{}/gateways", one(&group));
            each_gateway(&gateway, |it| client.delete(&format!("{path}/{}", part(it))))?;
            format!("{} now outside {group}", counted(gateway.len(), "gateway"))
        }
    };
    out.done(&text, &json!({}))
}

fn each_gateway(
    gateways: &[String],
    request: impl Fn(&str) -> Result<Value, CliError>,
) -> Result<(), CliError> {
    for (done, gateway) in gateways.iter().enumerate() {
        request(gateway).inspect_err(|_| {
            if done > 0 {
                eprintln!("note: done before this error: {}", gateways[..done].join(", "));
            }
        })?;
    }
    Ok(())
}

fn send(args: &SendArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let group = &args.group;
    let body = json!({"queueItem":
        {"fPort": args.fport, "data": args.payload.base64()?, "expiresAt": args.expires_at}});
    let status: MulticastStatus = typed(&client.get(&v1(group, "status"))?)?;
    let response = client.post(&format!("{}/queue", one(group)), &body)?;
    if let Some(gap) = coverage_gap(&status) {
        eprintln!("note: {gap}");
    }
    out.done(&format!("queued for {group} with frame counter {}", response["fCnt"]), &response)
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
    let response = client.get(&v1(group, "status"))?;
    if out.json {
        return out.object(&response);
    }
    let status: MulticastStatus = typed(&response)?;
    let MulticastStatus { device_count, queued, sent, dropped, .. } = status;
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
        let columns =
            [("GATEWAY", "/gatewayId"), ("NAME", "/name"), ("MEMBERS HEARD", "/deviceCount")];
        out.rows(&response["gateways"], &columns)?;
    }
    coverage_gap(&status).map_or(Ok(()), |gap| out.line(&format!("\n{gap}")))?;
    let mut uncovered = status.uncovered.iter().zip(&status.uncovered_reasons);
    uncovered.try_for_each(|(device, why)| out.line(&clean(&format!("  {device}: {why}"))))
}
