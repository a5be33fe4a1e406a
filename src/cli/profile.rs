//! `tern profile`: the settings that devices of one kind share.

mod features;
mod import;

use clap::{Args, Subcommand};
use client::{CliError, Client, part};
use serde_json::{Value, json};

use super::delete::{Confirmation, in_use, with_profile};
use super::network::{ListArgs, TagArgs, id, set, text, try_change};
use super::print::Printer;

/// Options for the LoRaWAN settings of a device profile.
#[derive(Clone, Debug, Args)]
pub(super) struct ProfileArgs {
    /// Region, such as AS923; a new profile defaults to the server's region.
    #[arg(long)]
    region: Option<String>,
    /// LoRaWAN version, 1.0.0 to 1.0.4, or 1.1.0.
    #[arg(long, value_name = "VERSION")]
    mac_version: Option<String>,
    /// The uplink channels to use in a region with a fixed channel plan. For example, 8-15+65
    /// selects channels 8 to 15 and channel 65.
    #[arg(long)]
    channels: Option<String>,
    /// The channel plan to follow, from `tern channel-plan list`; "" for none.
    #[arg(long, value_name = "PLAN")]
    channel_plan: Option<String>,
    /// Revision of the regional parameters: A, B, or RP002_1_0_0 to RP002_1_0_5.
    #[arg(long)]
    revision: Option<String>,
    /// Let a device send for at most 1 / 2^N of the time; 0 sets no limit.
    #[arg(long, value_name = "N")]
    max_duty_cycle: Option<u8>,
    /// Whether the devices listen all the time, so that downlinks need no uplink.
    #[arg(long, value_name = "BOOL")]
    class_c: Option<bool>,
    /// Seconds that a class C device has to acknowledge a downlink; 8 by default.
    #[arg(long, value_name = "SECONDS")]
    class_c_timeout: Option<u32>,
    /// The payload codec: a JavaScript file, cayenne-lpp or none.
    #[arg(long, value_name = "FILE")]
    codec: Option<std::path::PathBuf>,
    #[command(flatten)]
    adr: AdrArgs,
    /// RECEIVE_DELAY1 in seconds.
    #[arg(long, value_name = "SECONDS")]
    rx1_delay: Option<u32>,
    /// The RECEIVE_DELAY1 with which ABP devices start, if it differs from --rx1-delay.
    #[arg(long, value_name = "SECONDS")]
    abp_rx1_delay: Option<u32>,
    /// The time between two uplinks of a device. Firmware updates are planned by it.
    #[arg(long, value_name = "SECONDS")]
    uplink_interval: Option<u32>,
    /// How many times per day the server asks a device for its battery level and link margin.
    #[arg(long, value_name = "A_DAY")]
    status_requests: Option<u32>,
    #[arg(long)]
    description: Option<String>,
    #[command(flatten)]
    tags: TagArgs,
    #[command(flatten)]
    class_b: features::ClassBArgs,
    #[command(flatten)]
    packages: features::PackageArgs,
    #[command(flatten)]
    rejoin: features::RejoinArgs,
}

impl ProfileArgs {
    fn codec_fields(&self) -> Result<Vec<(&'static str, Option<Value>)>, CliError> {
        self.codec.as_deref().map_or(Ok(Vec::new()), super::codec::fields)
    }

    fn add_to(&self, object: &mut Value, client: &Client) -> Result<(), CliError> {
        // The two delays change together, until somebody sets them apart.
        let together = self.rx1_delay.filter(|_| object["abpRx1Delay"] == object["rx1Delay"]);
        set(
            object,
            &[
                ("region", text(self.region.as_ref())),
                ("macVersion", text(self.mac_version.as_ref())),
                ("channels", text(self.channels.as_ref())),
                ("channelPlan", text(self.channel_plan.as_ref())),
                ("regParamsRevision", text(self.revision.as_ref())),
                ("maxDutyCycle", self.max_duty_cycle.map(Value::from)),
                ("supportsClassC", self.class_c.map(Value::from)),
                ("classCTimeout", self.class_c_timeout.map(Value::from)),
                ("rx1Delay", self.rx1_delay.map(|delay| json!(delay))),
                ("abpRx1Delay", self.abp_rx1_delay.or(together).map(|delay| json!(delay))),
                ("uplinkInterval", self.uplink_interval.map(Value::from)),
                ("deviceStatusReqInterval", self.status_requests.map(|count| json!(count))),
                ("description", text(self.description.as_ref())),
            ],
        );
        self.adr.add_to(object);
        self.tags.add_to(object);
        self.packages.add_to(object);
        self.rejoin.add_to(object);
        if self.class_c_timeout.is_some() && object["supportsClassC"] != true {
            return Err(CliError::Usage("--class-c-timeout needs --class-c true".into()));
        }
        self.class_b.add_to(object, client)
    }
}

/// The options for adaptive data rate.
#[derive(Clone, Debug, Args)]
struct AdrArgs {
    /// Whether the server steers data rate and power. It does in a new profile.
    #[arg(long, value_name = "BOOL")]
    adr: Option<bool>,
    /// The SNR that ADR keeps in reserve [default: 10].
    #[arg(long, value_name = "DB")]
    adr_margin: Option<u8>,
    /// The slowest data rate of ADR.
    #[arg(long, value_name = "DR")]
    adr_min_dr: Option<u8>,
    /// The fastest data rate of ADR.
    #[arg(long, value_name = "DR")]
    adr_max_dr: Option<u8>,
    /// The fewest transmissions of an uplink [default: 1].
    #[arg(long, value_name = "N")]
    adr_min_nb_trans: Option<u8>,
    /// The most transmissions of an uplink [default: 3].
    #[arg(long, value_name = "N")]
    adr_max_nb_trans: Option<u8>,
    /// Uplinks that ADR collects before a step [default: 6].
    #[arg(long, value_name = "N")]
    adr_min_history: Option<u8>,
    /// Uplinks without a downlink until a LoRaWAN 1.1 device asks for one [default: 64].
    #[arg(long, value_name = "N")]
    adr_ack_limit: Option<u16>,
    /// Further uplinks until it steps back [default: 32].
    #[arg(long, value_name = "N")]
    adr_ack_delay: Option<u16>,
}

impl AdrArgs {
    fn add_to(&self, profile: &mut Value) {
        let fields = [
            ("enabled", self.adr.map(Value::from)),
            ("margin", self.adr_margin.map(Value::from)),
            ("minDr", self.adr_min_dr.map(Value::from)),
            ("maxDr", self.adr_max_dr.map(Value::from)),
            ("minNbTrans", self.adr_min_nb_trans.map(Value::from)),
            ("maxNbTrans", self.adr_max_nb_trans.map(Value::from)),
            ("minHistory", self.adr_min_history.map(Value::from)),
            ("ackLimit", self.adr_ack_limit.map(Value::from)),
            ("ackDelay", self.adr_ack_delay.map(Value::from)),
        ];
        if fields.iter().any(|(_, value)| value.is_some()) {
            set(&mut profile["adr"], &fields);
        }
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum ProfileCommand {
    /// List device profiles.
    List {
        #[command(flatten)]
        list: ListArgs,
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Show a device profile.
    Get { name: String },
    /// Add a device profile; without --tenant, the profile is available to all tenants.
    #[command(visible_alias = "create")]
    Add {
        name: String,
        #[arg(long)]
        tenant: Option<String>,
        /// Devices use activation by personalisation (ABP) instead of over-the-air activation
        /// (OTAA).
        #[arg(long)]
        abp: bool,
        #[command(flatten)]
        mac: ProfileArgs,
    },
    /// Add profiles with their codecs from a checkout of chirpstack-device-profiles.
    Import(import::ImportArgs),
    /// Change a device profile.
    Update {
        name: String,
        #[arg(long)]
        rename: Option<String>,
        #[command(flatten)]
        mac: ProfileArgs,
    },
    /// Delete a device profile that no device uses.
    Delete {
        name: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(super) fn profile(
    command: ProfileCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use ProfileCommand as C;
    let one = |name: &str| format!("/api/device-profiles/{}", part(name));
    match command {
        C::List { list, tenant } => out.list(
            &client.get(&format!("/api/device-profiles{}", list.query(&[("tenantId", tenant)])))?,
            &[
                ("ID", "/id"),
                ("NAME", "/name"),
                ("REGION", "/region"),
                ("VERSION", "/macVersion"),
                ("OTAA", "/supportsOtaa"),
            ],
        ),
        C::Get { name } => out.object(&client.get(&one(&name))?),
        C::Add { name, tenant, abp, mac } => {
            let codec = mac.codec_fields()?;
            let mut object = json!({"name": name, "tenantId": tenant, "supportsOtaa": !abp});
            mac.add_to(&mut object, client)?;
            set(&mut object, &codec);
            let response =
                client.post("/api/device-profiles", &json!({"deviceProfile": object}))?;
            out.done(&format!("device profile {name}: {}", id(&response)), &response)
        }
        C::Import(args) => import::run(&args, client, out),
        C::Update { name, rename, mac } => {
            let codec = mac.codec_fields()?;
            let response = try_change(client, &one(&name), "deviceProfile", |object| {
                set(object, &[("name", text(rename.as_ref()))]);
                set(object, &codec);
                mac.add_to(object, client)
            })?;
            out.done(&format!("device profile {name} changed"), &response)
        }
        C::Delete { name, sure } => {
            sure.confirm(out, &format!("device profile {name}"), || with_profile(client, &name))?;
            let response = client.delete(&one(&name));
            if let Err(CliError::Refused { status: 409, message }) = &response {
                return Err(in_use(message, &name));
            }
            let response = response?;
            out.done(&format!("device profile {name} deleted"), &response)
        }
    }
}
