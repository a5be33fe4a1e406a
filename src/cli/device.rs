//! `tern device`: registration, root keys and activation.

use clap::{Args, Subcommand, value_parser};
use client::{CliError, Client, part};
use serde_json::{Value, json};

use super::delete::Confirmation;
use super::examples;
use super::fleet;
use super::history::{self, Of};
use super::import;
use super::network::{TagArgs, VariableArgs, change, if_unchanged, set, text};
use super::parents::Parent;
use super::print::Printer;
use super::traffic;

#[derive(Debug, Subcommand)]
pub(super) enum DeviceCommand {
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
    Update {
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
    },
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
    Export(import::export::ExportArgs),
}

/// Options for the root keys of a device.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct KeyArgs {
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

    /// Returns the request that changes the `stored` keys, which are null if there are none.
    ///
    /// * `has_both`: whether the device uses a NwkKey and an AppKey. Otherwise an AppKey that is
    ///   given alone is its only root key.
    fn body(&self, mut stored: Value, has_both: bool) -> Result<Value, CliError> {
        let app_field = if has_both || self.nwk_key.is_some() { "appKey" } else { "nwkKey" };
        let fields = [
            ("nwkKey", text(self.nwk_key.as_ref())),
            (app_field, text(self.app_key.as_ref())),
            ("genAppKey", text(self.gen_app_key.as_ref())),
        ];
        set(&mut stored, &fields);
        if stored["nwkKey"].is_null() {
            return Err(CliError::Usage("the device has no root key yet: add --app-key".into()));
        }
        Ok(json!({"deviceKeys": stored}))
    }
}

#[derive(Clone, Debug, Args)]
pub(super) struct AddArgs {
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
pub(super) struct ActivateArgs {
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
pub(super) struct RejoinArgs {
    device: String,
    /// Type 2 keeps the device's radio settings, and type 0 resets them.
    #[arg(long = "type", value_name = "0|2", default_value_t = 2)]
    rejoin_type: u8,
    /// Data rate of the rejoin-requests; by default that of the last uplink.
    #[arg(long)]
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

fn one(device: &str) -> String {
    format!("/api/devices/{}", part(device))
}

pub(super) fn device(
    command: DeviceCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use DeviceCommand as C;
    match command {
        C::List(args) => fleet::list(args, client, out),
        C::Unknown { tenant } => traffic::unknown_devices(tenant, client, out),
        C::State { device } => {
            out.object(&client.get(&format!("/api/v1/devices/{}/state", part(&device)))?)
        }
        C::Get { device } => out.object(&client.get(&one(&device))?),
        C::History { device, args } => history::show(Of::Device(&device), &args, client, out),
        C::Note { device, args } => history::note(Of::Device(&device), &args, client, out),
        C::Add(args) => add(&args, client, out),
        C::Update {
            device,
            rename,
            description,
            application,
            profile,
            join_eui,
            disabled,
            skip_fcnt_check,
            tags,
            variables,
        } => {
            let response = change(client, &one(&device), "device", |object| {
                let fields = [
                    ("name", text(rename.as_ref())),
                    ("description", text(description.as_ref())),
                    ("applicationId", text(application.as_ref())),
                    ("deviceProfileId", text(profile.as_ref())),
                    ("joinEui", text(join_eui.as_ref())),
                    ("isDisabled", disabled.map(|yes| json!(yes))),
                    ("skipFcntCheck", skip_fcnt_check.map(|yes| json!(yes))),
                ];
                set(object, &fields);
                tags.add_to(object);
                variables.add_to(object);
            })?;
            out.done(&format!("device {device} changed"), &response)
        }
        C::Move(args) => fleet::move_devices(args, client, out),
        C::Delete { devices, dry_run, sure } => match devices.as_slice() {
            [device] if !dry_run => {
                sure.confirm_device(out, device)?;
                out.done(&format!("device {device} deleted"), &client.delete(&one(device))?)
            }
            _ => fleet::delete_devices(&devices, dry_run, sure, client, out),
        },
        C::Keys { device, keys } => self::keys(&device, &keys, client, out),
        C::Activation { device } => activation(&device, client, out),
        C::Activate(args) => activate(&args, client, out),
        C::Rejoin(args) => rejoin(&args, client, out),
        C::Deactivate { device } => {
            let response = client.delete(&format!("{}/activation", one(&device)))?;
            out.done(&format!("device {device} is no longer activated"), &response)
        }
        C::FlushNonces { device } => {
            let response = client.delete(&format!("{}/dev-nonces", one(&device)))?;
            out.done(&format!("device {device} may use any DevNonce again"), &response)
        }
        C::Import(args) => import::run(&args, client, out),
        C::Export(args) => import::export::run(&args, client, out),
    }
}

fn activation(device: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let response = client.get(&format!("{}/activation", one(device)))?;
    if response["deviceActivation"].is_null() {
        return out.done(&format!("device {device} is not activated"), &response);
    }
    out.object(&response)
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

fn add(args: &AddArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    args.keys.check()?;
    let keys = (!args.keys.is_empty()).then(|| args.keys.body(Value::Null, false)).transpose()?;
    let (application, profile) = parents(args, client)?;
    let mut object = json!({"devEui": args.dev_eui, "name": args.name,
        "applicationId": application, "deviceProfileId": profile, "joinEui": args.join_eui,
        "description": args.description, "skipFcntCheck": args.skip_fcnt_check});
    args.tags.add_to(&mut object);
    args.variables.add_to(&mut object);
    let Some(keys) = keys else {
        // Fetch the profile before creating the device. If the device were created first and
        // fetching its profile then failed, the command would report an error although the device
        // exists.
        let profile = client.get(&format!("/api/device-profiles/{}", part(&profile)))?;
        let response = client.post("/api/devices", &json!({"device": object}))?;
        let eui = &args.dev_eui;
        let is_1_1 = profile["deviceProfile"]["macVersion"] == "LORAWAN_1_1_0";
        let next = if profile["deviceProfile"]["supportsOtaa"] == json!(true) {
            let nwk_key = if is_1_1 { " --nwk-key KEY" } else { "" };
            format!("it cannot join yet: tern device keys {eui}{nwk_key} --app-key KEY")
        } else {
            let network = match is_1_1 {
                true => "--f-nwk-s-int-key KEY --s-nwk-s-int-key KEY --nwk-s-enc-key KEY",
                false => "--nwk-s-key KEY",
            };
            let keys = format!("--dev-addr ADDRESS {network} --app-s-key KEY");
            format!("it is not activated yet: tern device activate {eui} {keys}")
        };
        return out.done(&format!("device {eui} registered; {next}"), &response);
    };
    let response = client.post("/api/devices", &json!({"device": object}))?;
    if let Err(error) = client.post(&format!("{}/keys", one(&args.dev_eui)), &keys) {
        let text = format!("device {} is registered, but without keys: {error}", args.dev_eui);
        return Err(CliError::Usage(text));
    }
    out.done(&format!("device {} registered; it may join", args.dev_eui), &response)
}

fn keys(device: &str, keys: &KeyArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let path = format!("{}/keys", one(device));
    if keys.is_empty() {
        return out.object(&client.get(&path)?);
    }
    keys.check()?;
    let is_1_1 = is_1_1(device, client)?;
    // Released versions take a lone --app-key for the only root key, whatever the profile says.
    let note_single_key = || {
        if is_1_1 && keys.nwk_key.is_none() && keys.app_key.is_some() {
            eprintln!("note: a single root key sets the NwkKey; for 1.1 give both in one command");
        }
    };
    let response = match client.get(&path) {
        Err(CliError::Refused { status: 404, .. }) => {
            note_single_key();
            client.post(&path, &keys.body(Value::Null, false)?)?
        }
        stored => {
            let mut read = stored?;
            let (path, stored) = (path + &if_unchanged(&read), read["deviceKeys"].take());
            let has_app_key =
                stored["appKey"].as_str().is_some_and(|key| key.contains(|it| it != '0'));
            if !has_app_key {
                note_single_key();
            }
            client.put(&path, &keys.body(stored, is_1_1 && has_app_key)?)?
        }
    };
    out.done(&format!("keys of device {device} set; it may join"), &response)
}

/// Returns whether the profile of a device says LoRaWAN 1.1.
fn is_1_1(device: &str, client: &Client) -> Result<bool, CliError> {
    let device = client.get(&one(device))?;
    let profile = device["device"]["deviceProfileId"].as_str().unwrap_or_default();
    let profile = client.get(&format!("/api/device-profiles/{}", part(profile)))?;
    Ok(profile["deviceProfile"]["macVersion"] == "LORAWAN_1_1_0")
}

fn rejoin(args: &RejoinArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let RejoinArgs { device, rejoin_type, dr, period, retries } = args;
    let body =
        json!({"rejoinType": rejoin_type, "dr": dr, "period": period, "maxRetries": retries});
    let response = client.post(&format!("/api/v1/devices/{}/rejoin", part(device)), &body)?;
    out.done(&format!("device {device} is asked to rejoin after its next uplink"), &response)
}

fn activate(args: &ActivateArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    if args.nwk_s_key.is_none() && !is_1_1(&args.device, client)? {
        let why = "the device's profile is not of LoRaWAN 1.1: change that, or give --nwk-s-key";
        return Err(CliError::Usage(why.into()));
    }
    let v1_1 = &args.v1_1;
    let [forwarding, serving, encryption] =
        [&v1_1.f_nwk_s_int_key, &v1_1.s_nwk_s_int_key, &v1_1.nwk_s_enc_key]
            .map(|key| key.as_deref().or(args.nwk_s_key.as_deref()));
    let before =
        client.get(&format!("{}/activation", one(&args.device)))?["deviceActivation"].take();
    let bytes = |key: &str| key.parse::<lorawan::Key>().ok().map(|key| *key.expose());
    let has_same_key = before["nwkSEncKey"].as_str().and_then(bytes) == encryption.and_then(bytes);
    let dev_addr = match (&args.dev_addr, before["devAddr"].as_str()) {
        (Some(given), _) => given.clone(),
        // The command is repeated, and the device has been set up with the first address.
        (None, Some(present)) if has_same_key => present.to_owned(),
        (None, _) => {
            let path = format!("{}/get-random-dev-addr", one(&args.device));
            let drawn = client.post(&path, &json!({}))?;
            drawn["devAddr"].as_str().unwrap_or_default().to_owned()
        }
    };
    let a_fcnt_down = v1_1.a_fcnt_down.unwrap_or(args.fcnt_down);
    let body = json!({"deviceActivation": {"devAddr": dev_addr, "nwkSEncKey": encryption,
        "sNwkSIntKey": serving, "fNwkSIntKey": forwarding, "appSKey": args.app_s_key,
        "fCntUp": args.fcnt_up, "nFCntDown": args.fcnt_down, "aFCntDown": a_fcnt_down}});
    let response = client.post(&format!("{}/activate", one(&args.device)), &body)?;
    if let Some(address) = before["devAddr"].as_str() {
        eprintln!(
            "note: this ends its session as {address}, at uplink counter {}",
            before["fCntUp"]
        );
    }
    out.done(&format!("device {} is activated as {dev_addr}", args.device), &response)
}
