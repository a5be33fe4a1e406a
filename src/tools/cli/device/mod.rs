//! `tern device`: registration, root keys and activation.

mod export;
pub(crate) mod fleet;
mod import;
pub(crate) mod join_server;
pub(crate) mod parents;
pub(crate) mod profile;
pub(crate) mod relay;
pub(crate) mod roaming;
pub(crate) mod simulated;
mod values;

use api::ops;
use api::wire::{
    Device, DeviceActivation, DeviceDetails, DeviceKeys, DeviceProfile, RejoinRequest,
};
use clap::{Args, Subcommand, value_parser};
use client::{CliError, Client};

use self::parents::Parent;
use crate::args::examples;
use crate::args::options::{TagArgs, set};
use crate::args::values::{data_rate, pair};
use crate::delete::Confirmation;
use crate::monitor::history::{self, Of};
use crate::monitor::traffic;
use crate::print::Printer;

#[derive(Debug, Subcommand)]
pub(crate) enum DeviceCommand {
    /// List devices.
    List(fleet::DeviceListArgs),
    /// List devices that are heard but not registered, and devices whose joins are refused.
    Unknown {
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Show a device, and the class in which it listens now.
    #[command(visible_alias = "show")]
    Get { device: String },
    /// Show what a device is doing: its state, MAC state and counters, without keys.
    State { device: String },
    /// Show the latest decoded values of a device, or of many.
    Values(values::ValuesArgs),
    /// Show the history of a device: frames, loss, signal and battery.
    #[command(after_help = history::HELP)]
    History {
        device: String,
        #[command(flatten)]
        args: history::HistoryArgs,
    },
    /// Show, write or delete the note on a device.
    Note {
        device: String,
        #[command(flatten)]
        args: history::NoteArgs,
    },
    /// Register a device.
    #[command(visible_alias = "create", after_help = examples::DEVICE_ADD)]
    Add(AddArgs),
    /// Change a device.
    Update(UpdateArgs),
    /// Give devices another application or profile. They keep their activations and queues.
    Move(fleet::MoveArgs),
    /// Delete devices.
    Delete {
        /// Devices, by name or DevEUI.
        #[arg(value_name = "DEVICE", required = true)]
        devices: Vec<String>,
        /// Show what would be done, and delete nothing.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        sure: Confirmation,
    },
    /// Show the root keys of a device, or set them. A key that is not named stays.
    Keys {
        device: String,
        #[command(flatten)]
        keys: KeyArgs,
    },
    /// Show the current activation of a device.
    Activation { device: String },
    /// Activate a device by personalisation (ABP).
    #[command(after_help = examples::DEVICE_ACTIVATE)]
    Activate(ActivateArgs),
    /// Ask a LoRaWAN 1.1 device to rejoin, which gives it new session keys.
    #[command(after_help = examples::DEVICE_REJOIN)]
    Rejoin(RejoinArgs),
    /// End the activation of a device.
    Deactivate { device: String },
    /// Clear a device's DevNonce history, so that the device can join again after it has been
    /// reset.
    FlushNonces { device: String },
    /// Register many devices from a CSV, xlsx or JSON file, which can include active sessions
    /// exported from another network server.
    #[command(after_help = examples::DEVICE_IMPORT)]
    Import(import::ImportArgs),
    /// Write the devices to a CSV or JSON file that can be imported again.
    #[command(after_help = examples::DEVICE_EXPORT)]
    Export(export::ExportArgs),
}

/// Options for the root keys of a device.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct KeyArgs {
    /// AppKey, 32 hexadecimal digits. In LoRaWAN 1.0.x, the AppKey is the only root key. The REST
    /// API uses the LoRaWAN 1.1 names, so it stores this key in the field nwkKey. That also holds
    /// for a 1.1 device without an AppKey, unless --nwk-key is given with it.
    #[arg(long, value_name = "KEY")]
    app_key: Option<String>,
    /// NwkKey of LoRaWAN 1.1.
    #[arg(long, value_name = "KEY")]
    nwk_key: Option<String>,
    /// GenAppKey, which a LoRaWAN 1.0.x device needs for firmware updates; zeros remove it.
    #[arg(long, value_name = "KEY")]
    gen_app_key: Option<String>,
}

impl KeyArgs {
    /// Validates the format of the keys before the command sends anything to the server.
    ///
    /// * Errors: a malformed key.
    fn check(&self) -> Result<(), CliError> {
        for (name, key) in [
            ("--app-key", &self.app_key),
            ("--nwk-key", &self.nwk_key),
            ("--gen-app-key", &self.gen_app_key),
        ] {
            if let Some(Err(error)) = key.as_ref().map(|key| key.parse::<lorawan::Key>()) {
                return Err(CliError::Usage(format!("{name}: {error}")));
            }
        }
        Ok(())
    }

    const fn is_empty(&self) -> bool {
        self.app_key.is_none() && self.nwk_key.is_none() && self.gen_app_key.is_none()
    }

    /// Returns the keys of a device that has none yet.
    fn first_keys(&self, device: &str) -> Result<DeviceKeys, CliError> {
        self.applied_to(DeviceKeys { dev_eui: device.into(), ..DeviceKeys::default() }, false)
    }

    /// Replaces those of the `keys` that are given.
    ///
    /// * `has_both`: whether the device uses a NwkKey and an AppKey. Otherwise an AppKey that is
    ///   given alone is its only root key.
    fn applied_to(&self, mut keys: DeviceKeys, has_both: bool) -> Result<DeviceKeys, CliError> {
        if has_both || self.nwk_key.is_some() {
            set(&mut keys.nwk_key, self.nwk_key.as_ref());
            set(&mut keys.app_key, self.app_key.as_ref());
        } else {
            set(&mut keys.nwk_key, self.app_key.as_ref());
        }
        set(&mut keys.gen_app_key, self.gen_app_key.as_ref());
        if keys.nwk_key.is_empty() {
            return Err(CliError::Usage("the device has no root key yet: add --app-key".into()));
        }
        Ok(keys)
    }
}

#[derive(Clone, Debug, Args)]
pub(crate) struct AddArgs {
    /// DevEUI, as printed on the device's label.
    dev_eui: String,
    #[arg(long)]
    name: Option<String>,
    /// Application that the device belongs to; can be left out unless several exist.
    #[arg(long)]
    application: Option<String>,
    /// Device profile to use; can be left out unless several exist.
    #[arg(long)]
    profile: Option<String>,
    #[command(flatten)]
    keys: KeyArgs,
    /// Only accept join-requests that carry this JoinEUI (AppEUI); by default, any JoinEUI is
    /// accepted.
    #[arg(long)]
    join_eui: Option<String>,
    #[arg(long)]
    description: Option<String>,
    /// An ABP device is allowed to restart its frame counter at 0.
    #[arg(long)]
    skip_fcnt_check: bool,
    #[command(flatten)]
    tags: TagArgs,
    #[command(flatten)]
    variables: VariableArgs,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct UpdateArgs {
    device: String,
    #[arg(long)]
    rename: Option<String>,
    #[arg(long)]
    description: Option<String>,
    #[arg(long)]
    application: Option<String>,
    #[arg(long)]
    profile: Option<String>,
    /// The device's JoinEUI (AppEUI). Join-requests with any other JoinEUI are rejected.
    #[arg(long)]
    join_eui: Option<String>,
    /// Whether the server ignores all frames from the device.
    #[arg(long)]
    disabled: Option<bool>,
    /// Whether an ABP device is allowed to restart its frame counter at 0.
    #[arg(long)]
    skip_fcnt_check: Option<bool>,
    #[command(flatten)]
    tags: TagArgs,
    #[command(flatten)]
    variables: VariableArgs,
}

/// The `--variable` option of a device.
#[derive(Clone, Debug, Args)]
struct VariableArgs {
    /// A value for the codec or an integration, which no event shows; this option can be repeated.
    #[arg(long = "variable", value_name = "NAME=VALUE", value_parser = pair)]
    variables: Vec<(String, String)>,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct ActivateArgs {
    device: String,
    /// DevAddr; by default a random one, or the present one if the NwkSKey stays the same.
    #[arg(long)]
    dev_addr: Option<String>,
    #[arg(long, value_name = "KEY", required_unless_present = "Session11Args")]
    #[arg(conflicts_with = "Session11Args")]
    nwk_s_key: Option<String>,
    #[arg(long, value_name = "KEY")]
    app_s_key: String,
    /// Next uplink frame counter that the server expects.
    #[arg(long, default_value_t = 0)]
    fcnt_up: u32,
    /// First unused downlink frame counter; in LoRaWAN 1.1 the NFCntDown.
    #[arg(long, default_value_t = 0)]
    fcnt_down: u32,
    #[command(flatten)]
    v1_1: Session11Args,
}

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "LoRaWAN 1.1, instead of --nwk-s-key")]
#[group(requires_all = ["f_nwk_s_int_key", "s_nwk_s_int_key", "nwk_s_enc_key"])]
struct Session11Args {
    /// FNwkSIntKey.
    #[arg(long, value_name = "KEY")]
    f_nwk_s_int_key: Option<String>,
    /// SNwkSIntKey.
    #[arg(long, value_name = "KEY")]
    s_nwk_s_int_key: Option<String>,
    /// NwkSEncKey.
    #[arg(long, value_name = "KEY")]
    nwk_s_enc_key: Option<String>,
    /// First unused AFCntDown; by default the same as --fcnt-down.
    #[arg(long, value_name = "N")]
    a_fcnt_down: Option<u32>,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct RejoinArgs {
    device: String,
    /// Type 2 keeps the device's radio settings, and type 0 resets them.
    #[arg(long = "type", value_name = "0|2", default_value_t = 2)]
    rejoin_type: u8,
    /// Data rate of the rejoin-requests; by default that of the last uplink.
    #[arg(long, value_parser = data_rate)]
    dr: Option<u8>,
    /// The device waits 32 * 2^N seconds between its attempts.
    #[arg(long, value_name = "N", default_value_t = 0)]
    #[arg(value_parser = value_parser!(u8).range(..=7))]
    period: u8,
    /// How often the device repeats a request that is not answered.
    #[arg(long, value_name = "N", default_value_t = 2)]
    #[arg(value_parser = value_parser!(u8).range(..=7))]
    retries: u8,
}

pub(crate) fn device(
    command: DeviceCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use DeviceCommand as C;
    match command {
        C::List(args) => fleet::list(args, client, out),
        C::Unknown { tenant } => traffic::unknown_devices(tenant, client, out),
        C::State { device } => out.object(&client.call(ops::GetDeviceState(device))?.json),
        C::Values(args) => values::show(args, client, out),
        C::Get { device } => out.object(&client.call(ops::GetDevice(device))?.json),
        C::History { device, args } => history::show(Of::Device(&device), &args, client, out),
        C::Note { device, args } => history::note(Of::Device(&device), &args, client, out),
        C::Add(args) => add(args, client, out),
        C::Update(args) => update(args, client, out),
        C::Move(args) => fleet::move_devices(args, client, out),
        C::Delete { devices, dry_run, sure } => match devices.as_slice() {
            [device] if !dry_run => {
                sure.confirm_device(out, device)?;
                let reply = client.call(ops::DeleteDevice(device.clone()))?;
                out.done(&format!("device {device} deleted"), &reply.json)
            }
            _ => fleet::delete_devices(&devices, dry_run, sure, client, out),
        },
        C::Keys { device, keys } => self::keys(&device, &keys, client, out),
        C::Activation { device } => activation(&device, client, out),
        C::Activate(args) => activate(args, client, out),
        C::Rejoin(args) => rejoin(args, client, out),
        C::Deactivate { device } => {
            let reply = client.call(ops::DeactivateDevice(device.clone()))?;
            out.done(&format!("device {device} is no longer activated"), &reply.json)
        }
        C::FlushNonces { device } => {
            let reply = client.call(ops::FlushDevNonces(device.clone()))?;
            out.done(&format!("device {device} may use any DevNonce again"), &reply.json)
        }
        C::Import(args) => import::run(&args, client, out),
        C::Export(args) => export::run(&args, client, out),
    }
}

fn activation(device: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let reply = client.call(ops::GetActivation(device.into()))?;
    if reply.device_activation.is_none() {
        return out.done(&format!("device {device} is not activated"), &reply.json);
    }
    out.object(&reply.json)
}

/// Returns the application and the profile of a new device, and makes them if there are none.
fn parents(args: &AddArgs, client: &Client) -> Result<(String, String), CliError> {
    let application = Parent::Application.choose(client, args.application.as_ref())?;
    let profile = Parent::Profile.choose(client, args.profile.as_ref())?;
    for (parent, (name, is_missing)) in
        [(Parent::Profile, &profile), (Parent::Application, &application)]
    {
        if *is_missing {
            // A mistyped EUI leaves nothing behind.
            for (field, eui) in
                [("devEui", Some(&args.dev_eui)), ("joinEui", args.join_eui.as_ref())]
            {
                if let Some(Err(error)) = eui.map(|eui| eui.parse::<lorawan::DevEui>()) {
                    return Err(CliError::Usage(format!("{field}: {error}")));
                }
            }
            parent.make(client, name)?;
        }
    }
    Ok((application.0, profile.0))
}

fn add(args: AddArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    args.keys.check()?;
    let eui = &args.dev_eui;
    let keys = (!args.keys.is_empty()).then(|| args.keys.first_keys(eui)).transpose()?;
    let (application_id, device_profile_id) = parents(&args, client)?;
    // The profile is read first, so that a failure to read it leaves no device behind.
    let step = match keys {
        Some(_) => None,
        None => Some(step_without_keys(eui, &profile(&device_profile_id, client)?)),
    };
    let reply = client.call(ops::CreateDevice(Device {
        dev_eui: eui.clone(),
        name: args.name.unwrap_or_default(),
        description: args.description.unwrap_or_default(),
        application_id,
        device_profile_id,
        skip_fcnt_check: args.skip_fcnt_check,
        is_disabled: false,
        variables: args.variables.variables.into_iter().collect(),
        tags: args.tags.to_map(),
        join_eui: args.join_eui.unwrap_or_default(),
    }))?;
    if let Some(keys) = keys {
        client.call(ops::CreateDeviceKeys(keys)).map_err(|error| {
            CliError::Usage(format!("device {eui} is registered, but without keys: {error}"))
        })?;
    }
    let state = || client.call(ops::GetDeviceState(eui.clone()));
    let next = match &step {
        None => "it may join",
        Some(_) if state().is_ok_and(|state| state.has_join_server) => {
            "it may join through a join server"
        }
        Some(step) => step,
    };
    out.done(&format!("device {eui} registered; {next}"), &reply.json)
}

/// Says what a new device without keys needs next.
fn step_without_keys(eui: &str, profile: &DeviceProfile) -> String {
    if profile.supports_otaa {
        let nwk_key = if is_1_1(profile) { " --nwk-key KEY" } else { "" };
        return format!("it cannot join yet: tern device keys {eui}{nwk_key} --app-key KEY");
    }
    let network = match is_1_1(profile) {
        true => "--f-nwk-s-int-key KEY --s-nwk-s-int-key KEY --nwk-s-enc-key KEY",
        false => "--nwk-s-key KEY",
    };
    let keys = format!("--dev-addr ADDRESS {network} --app-s-key KEY");
    format!("it is not activated yet: tern device activate {eui} {keys}")
}

fn update(args: UpdateArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let reply = client.update(ops::GetDevice(args.device.clone()), |read| {
        let DeviceDetails { mut device, updated_at, .. } = read;
        set(&mut device.name, args.rename);
        set(&mut device.description, args.description);
        set(&mut device.application_id, args.application);
        set(&mut device.device_profile_id, args.profile);
        set(&mut device.join_eui, args.join_eui);
        set(&mut device.is_disabled, args.disabled);
        set(&mut device.skip_fcnt_check, args.skip_fcnt_check);
        device.tags.extend(args.tags.to_map());
        device.variables.extend(args.variables.variables);
        Ok(ops::UpdateDevice(device, updated_at))
    })?;
    out.done(&format!("device {} changed", args.device), &reply.json)
}

fn keys(device: &str, keys: &KeyArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let get = ops::GetDeviceKeys(device.into());
    if keys.is_empty() {
        return out.object(&client.call(get)?.json);
    }
    keys.check()?;
    let is_1_1 = is_1_1(&profile_of(device, client)?);
    let is_single_key = is_1_1 && keys.nwk_key.is_none() && keys.app_key.is_some();
    let updated = client.update(get, |read| {
        let has_app_key = read.device_keys.app_key.contains(|digit| digit != '0');
        if is_single_key && !has_app_key {
            let why = "this LoRaWAN 1.1 device has only a NwkKey: give --nwk-key to replace it, or \
                       both keys to add the AppKey";
            return Err(CliError::Usage(why.into()));
        }
        let changed = keys.applied_to(read.device_keys, is_1_1 && has_app_key)?;
        Ok(ops::UpdateDeviceKeys(changed, read.updated_at))
    });
    let reply = match updated {
        Err(CliError::Refused { status: 404, .. }) => {
            if is_single_key {
                eprintln!("note: a single root key sets the NwkKey; for 1.1 give both at once");
            }
            client.call(ops::CreateDeviceKeys(keys.first_keys(device)?))?
        }
        updated => updated?,
    };
    out.done(&format!("keys of device {device} set; it may join"), &reply.json)
}

fn profile(name: &str, client: &Client) -> Result<DeviceProfile, CliError> {
    Ok(client.call(ops::GetDeviceProfile(name.into()))?.body.device_profile)
}

fn profile_of(device: &str, client: &Client) -> Result<DeviceProfile, CliError> {
    profile(&client.call(ops::GetDevice(device.into()))?.device.device_profile_id, client)
}

fn is_1_1(profile: &DeviceProfile) -> bool {
    profile.mac_version == "LORAWAN_1_1_0"
}

fn rejoin(args: RejoinArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let RejoinArgs { device, rejoin_type, dr, period, retries } = args;
    let request = RejoinRequest { rejoin_type, dr, period, max_retries: retries };
    let reply = client.call(ops::ForceRejoin { device: device.clone(), request })?;
    out.done(&format!("device {device} is asked to rejoin after its next uplink"), &reply.json)
}

fn activate(args: ActivateArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    if args.nwk_s_key.is_none() && !is_1_1(&profile_of(&args.device, client)?) {
        let why = "the device's profile is not of LoRaWAN 1.1: change that, or give --nwk-s-key";
        return Err(CliError::Usage(why.into()));
    }
    let or_nwk_s_key = |key: Option<String>| key.or(args.nwk_s_key.clone()).unwrap_or_default();
    let nwk_s_enc_key = or_nwk_s_key(args.v1_1.nwk_s_enc_key);
    let before = client.call(ops::GetActivation(args.device.clone()))?.body.device_activation;
    let bytes = |key: &str| key.parse::<lorawan::Key>().ok().map(|key| *key.expose());
    let dev_addr = match (args.dev_addr, &before) {
        (Some(given), _) => given,
        // The command is repeated, and the device has been set up with the first address.
        (None, Some(present)) if bytes(&present.nwk_s_enc_key) == bytes(&nwk_s_enc_key) => {
            present.dev_addr.clone()
        }
        (None, _) => client.call(ops::GetRandomDevAddr(args.device.clone()))?.body.dev_addr,
    };
    let reply = client.call(ops::ActivateDevice(DeviceActivation {
        dev_eui: args.device.clone(),
        dev_addr: dev_addr.clone(),
        app_s_key: args.app_s_key,
        nwk_s_enc_key,
        s_nwk_s_int_key: or_nwk_s_key(args.v1_1.s_nwk_s_int_key),
        f_nwk_s_int_key: or_nwk_s_key(args.v1_1.f_nwk_s_int_key),
        f_cnt_up: args.fcnt_up,
        n_f_cnt_down: args.fcnt_down,
        a_f_cnt_down: args.v1_1.a_fcnt_down.unwrap_or(args.fcnt_down),
    }))?;
    if let Some(DeviceActivation { dev_addr, f_cnt_up, .. }) = before {
        eprintln!("note: this ends its session as {dev_addr}, at uplink counter {f_cnt_up}");
    }
    out.done(&format!("device {} is activated as {dev_addr}", args.device), &reply.json)
}
