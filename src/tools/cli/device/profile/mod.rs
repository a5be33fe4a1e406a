//! `tern profile`: the settings that devices of one kind share.

mod downlink;
mod features;
mod import;
mod measurement;
mod relay;

use api::ops;
use api::wire::{DeviceProfile, ListQuery};
use clap::{Args, Subcommand};
use client::{CliError, Client};

use crate::application::codec::Codec;
use crate::args::options::{ListArgs, TagArgs, set};
use crate::args::values::{data_rate, rx1_delay, seconds};
use crate::delete::{Confirmation, in_use, with_profile};
use crate::print::{Printer, cells};

/// Options for the LoRaWAN settings of a device profile.
#[derive(Clone, Debug, Args)]
pub(crate) struct ProfileArgs {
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
    /// How often a confirmed downlink is sent again in class A, up to 3.
    #[arg(long, value_name = "N")]
    confirmed_retries: Option<u8>,
    /// Whether the devices listen all the time, so that downlinks need no uplink.
    #[arg(long, value_name = "BOOL")]
    class_c: Option<bool>,
    /// The time that a class C device has to acknowledge a downlink; 8s by default.
    #[arg(long, value_name = "DURATION", value_parser = seconds::<u32>)]
    class_c_timeout: Option<u32>,
    /// The payload codec: a JavaScript file, cayenne-lpp or none.
    #[arg(long, value_name = "FILE")]
    codec: Option<std::path::PathBuf>,
    #[command(flatten)]
    adr: AdrArgs,
    /// Time from the end of an uplink to RX1 (RECEIVE_DELAY1), 1s to 15s.
    #[arg(long, value_name = "DURATION", value_parser = rx1_delay)]
    rx1_delay: Option<u8>,
    /// The RECEIVE_DELAY1 with which ABP devices start, if it differs from --rx1-delay.
    #[arg(long, value_name = "DURATION", value_parser = rx1_delay)]
    abp_rx1_delay: Option<u8>,
    /// The time between two uplinks of a device. Firmware updates are planned by it.
    #[arg(long, value_name = "DURATION", value_parser = seconds::<u32>)]
    uplink_interval: Option<u32>,
    /// How many times per day the server asks a device for its battery level and link margin.
    #[arg(long, value_name = "A_DAY")]
    status_requests: Option<u32>,
    /// Whether a node without a quorum takes and sends downlinks.
    #[arg(long, value_name = "BOOL")]
    local_downlinks: Option<bool>,
    /// Whether the devices may use the gateways of roaming partners [default: false].
    #[arg(long, value_name = "BOOL")]
    roaming: Option<bool>,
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
    #[command(flatten)]
    relay: relay::RelayArgs,
}

impl ProfileArgs {
    fn add_to(self, profile: &mut DeviceProfile, client: &Client) -> Result<(), CliError> {
        if let Some(path) = &self.codec {
            let codec = Codec::named(path)?;
            profile.payload_codec_runtime = codec.runtime.into();
            set(&mut profile.payload_codec_script, codec.script);
        }
        // The two delays change together, until somebody sets them apart.
        let together = self.rx1_delay.filter(|_| profile.abp_rx1_delay == profile.rx1_delay);
        set(&mut profile.region, self.region);
        set(&mut profile.mac_version, self.mac_version);
        set(&mut profile.channels, self.channels);
        set(&mut profile.channel_plan, self.channel_plan);
        set(&mut profile.reg_params_revision, self.revision);
        set(&mut profile.max_duty_cycle, self.max_duty_cycle);
        set(&mut profile.confirmed_retries, self.confirmed_retries);
        set(&mut profile.supports_class_c, self.class_c);
        set(&mut profile.class_c_timeout, self.class_c_timeout);
        set(&mut profile.rx1_delay, self.rx1_delay);
        set(&mut profile.abp_rx1_delay, self.abp_rx1_delay.or(together));
        set(&mut profile.uplink_interval, self.uplink_interval);
        set(&mut profile.device_status_req_interval, self.status_requests);
        set(&mut profile.description, self.description);
        profile.allow_roaming = self.roaming.unwrap_or(profile.allow_roaming);
        profile.local_downlinks = self.local_downlinks.or(profile.local_downlinks);
        profile.tags.extend(self.tags.to_map());
        self.adr.add_to(profile);
        self.packages.add_to(profile);
        self.rejoin.add_to(profile);
        self.relay.add_to(profile)?;
        if self.class_c_timeout.is_some() && !profile.supports_class_c {
            return Err(CliError::Usage("--class-c-timeout needs --class-c true".into()));
        }
        self.class_b.add_to(profile, client)
    }
}

/// The options for adaptive data rate.
#[derive(Clone, Debug, Default, PartialEq, Args)]
struct AdrArgs {
    /// Whether the server steers data rate and power. It does in a new profile.
    #[arg(long, value_name = "BOOL")]
    adr: Option<bool>,
    /// The SNR that ADR keeps in reserve [default: 10].
    #[arg(long, value_name = "DB")]
    adr_margin: Option<u8>,
    /// The slowest data rate of ADR.
    #[arg(long, value_name = "DR", value_parser = data_rate)]
    adr_min_dr: Option<u8>,
    /// The fastest data rate of ADR.
    #[arg(long, value_name = "DR", value_parser = data_rate)]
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
    fn add_to(&self, profile: &mut DeviceProfile) {
        if *self == Self::default() {
            return;
        }
        let adr = profile.adr.get_or_insert_default();
        set(&mut adr.enabled, self.adr);
        set(&mut adr.margin, self.adr_margin);
        set(&mut adr.min_dr, self.adr_min_dr);
        set(&mut adr.max_dr, self.adr_max_dr);
        set(&mut adr.min_nb_trans, self.adr_min_nb_trans);
        set(&mut adr.max_nb_trans, self.adr_max_nb_trans);
        set(&mut adr.min_history, self.adr_min_history);
        set(&mut adr.ack_limit, self.adr_ack_limit);
        set(&mut adr.ack_delay, self.adr_ack_delay);
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum ProfileCommand {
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
    /// Give a decoded value a name, a unit and a kind.
    Measurement(measurement::MeasurementArgs),
    /// Save a downlink as a button of the profile's devices.
    Downlink(downlink::DownlinkArgs),
    /// Delete a device profile that no device uses.
    Delete {
        name: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(crate) fn profile(
    command: ProfileCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use ProfileCommand as C;
    match command {
        C::List { list, tenant } => {
            let query = ListQuery { tenant_id: tenant.unwrap_or_default(), ..list.query() };
            let page = client.call(ops::ListDeviceProfiles(query, String::new()))?;
            out.page(&page, ["ID", "NAME", "REGION", "VERSION", "OTAA"], |row| {
                cells![row.id, row.name, row.region, row.mac_version, row.supports_otaa]
            })
        }
        C::Get { name } => out.object(&client.call(ops::GetDeviceProfile(name))?.json),
        C::Add { name, tenant, abp, mac } => {
            let mut profile = DeviceProfile {
                name: name.clone(),
                tenant_id: tenant.unwrap_or_default(),
                supports_otaa: !abp,
                ..DeviceProfile::default()
            };
            mac.add_to(&mut profile, client)?;
            let created = client.call(ops::CreateDeviceProfile(Box::new(profile)))?;
            out.done(&format!("device profile {name}: {}", created.id), &created.json)
        }
        C::Import(args) => import::run(&args, client, out),
        C::Measurement(args) => measurement::run(args, client, out),
        C::Downlink(args) => downlink::run(args, client, out),
        C::Update { name, rename, mac } => {
            let reply = client.update(ops::GetDeviceProfile(name.clone()), |read| {
                let mut profile = read.device_profile;
                set(&mut profile.name, rename);
                mac.add_to(&mut profile, client)?;
                Ok(ops::UpdateDeviceProfile(Box::new(profile), read.updated_at))
            })?;
            out.done(&format!("device profile {name} changed"), &reply.json)
        }
        C::Delete { name, sure } => {
            let what = format!("device profile {name}");
            let call = ops::DeleteDeviceProfile(name.clone());
            match sure.delete(client, out, &what, call, || with_profile(client, &name)) {
                Err(CliError::Refused { status: 409, message }) => Err(in_use(&message, &name)),
                outcome => outcome,
            }
        }
    }
}
