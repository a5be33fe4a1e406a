//! `tern fuota`: firmware updates over the air. Nothing is sent before `tern fuota start`.

mod report;
mod settings;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use client::{CliError, Client, part};
use serde_json::{Value, json};

use self::report::Deployment;
use self::settings::{SettingsArgs, read_image};
use crate::delete::Confirmation;
use crate::fleet::{devices_of, post_devices};
use crate::lists::check_name_is_free;
use crate::network::{ListArgs, change, id, set, text};
use crate::parents::Parent;
use crate::print::{Printer, argument, counted};
use crate::radio;

const DEPLOYMENTS: &str = "/api/fuota-deployments";

pub(crate) const HELP: &str = "\
  tern profile update lamp --ts003 1 --ts004 1 --ts005 1 --uplink-interval 600
  tern fuota add v2 lamp-2.0.bin --profile lamp --all-devices --dr 5
  tern fuota update v2 --redundancy 40
  tern fuota start v2
  tern fuota status v2 --wait
`add` and `update` say how long the update will take, and send nothing. The devices must be
activated, and need a GenAppKey, or in LoRaWAN 1.1 an AppKey. The timetable follows the uplink
interval of their profile.";

#[derive(Debug, Subcommand)]
pub(crate) enum FuotaCommand {
    /// List deployments.
    List {
        #[command(flatten)]
        list: ListArgs,
        #[arg(long)]
        application: Option<String>,
    },
    /// Show the settings of a deployment.
    Get { deployment: String },
    /// Prepare a deployment of a firmware file, and say how long it will take.
    #[command(visible_alias = "create")]
    Add(AddArgs),
    /// Change a deployment that has not been started.
    Update {
        deployment: String,
        #[arg(long)]
        rename: Option<String>,
        /// Another firmware file.
        #[arg(long)]
        file: Option<PathBuf>,
        #[command(flatten)]
        settings: SettingsArgs,
    },
    #[command(flatten)]
    Members(MemberCommand),
    /// Say how long a deployment takes within the duty cycle.
    Estimate { deployment: String },
    /// Start a deployment. It runs on the server.
    Start(WaitArgs),
    /// Show the progress of a deployment and of each device.
    Status(WaitArgs),
    /// Delete a deployment, which also stops it.
    Delete {
        deployment: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// List the devices of a deployment.
    Devices { deployment: String },
    /// Add devices before the start.
    AddDevice {
        deployment: String,
        #[arg(required = true)]
        device: Vec<String>,
    },
    /// Remove devices before the start.
    RemoveDevice {
        deployment: String,
        #[arg(required = true)]
        device: Vec<String>,
    },
    /// List the gateways that were added to a deployment.
    Gateways { deployment: String },
    /// Add gateways before the start. Only these then send the fragments.
    AddGateway {
        deployment: String,
        #[arg(required = true)]
        gateway: Vec<String>,
    },
    /// Remove gateways before the start. Without any, the server chooses them.
    RemoveGateway {
        deployment: String,
        #[arg(required = true)]
        gateway: Vec<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    name: String,
    /// The firmware file. The devices get its bytes unchanged.
    file: PathBuf,
    /// Application of the devices; by default that of the first device, or the only one.
    #[arg(long)]
    application: Option<String>,
    /// Profile of the devices; by default that of the first device, or the only one.
    #[arg(long)]
    profile: Option<String>,
    /// The devices to update, by name or DevEUI.
    #[arg(long, num_args = 1..)]
    device: Vec<String>,
    /// Update all devices that have the application and the profile.
    #[arg(long, conflicts_with = "device")]
    all_devices: bool,
    #[command(flatten)]
    settings: SettingsArgs,
}

#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    deployment: String,
    /// Follow the deployment to its end, and fail unless every device has completed it.
    #[arg(long)]
    wait: bool,
}

fn one<'a>(deployment: &str, client: &'a Client, out: &'a Printer) -> Deployment<'a> {
    Deployment { path: format!("{DEPLOYMENTS}/{}", part(deployment)), client, out }
}

pub(crate) fn run(command: FuotaCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use FuotaCommand as C;
    let one = |deployment: &str| one(deployment, client, out);
    match command {
        C::List { list, application } => {
            let params = list.query(&[("applicationId", application)]);
            let columns = [
                ("ID", "/id"),
                ("NAME", "/name"),
                ("APPLICATION", "/applicationName"),
                ("STATE", "/progress/state"),
                ("DEVICES", "/progress/deviceCount"),
                ("COMPLETED", "/progress/devicesCompleted"),
                ("FAILED", "/progress/devicesFailed"),
            ];
            out.list(&client.get(&format!("{DEPLOYMENTS}{params}"))?, &columns)
        }
        C::Get { deployment } => out.object(&one(&deployment).details()?),
        C::Add(args) => add(&args, client, out),
        C::Update { deployment, rename, file, settings } => {
            let image = file.as_deref().map(read_image).transpose()?;
            let mut stored_id = String::new();
            let response = change(client, &one(&deployment).path, "deployment", |object| {
                id(object).clone_into(&mut stored_id);
                set(object, &[("name", text(rename.as_ref())), ("payload", text(image.as_ref()))]);
                settings.add_to(object);
            })?;
            one(&stored_id).done(&format!("deployment {deployment} changed"), response)
        }
        C::Members(command) => members(command, client, out),
        C::Estimate { deployment } => one(&deployment).print_estimate(),
        C::Start(WaitArgs { deployment, wait }) => {
            let one = one(&deployment);
            let response = client.post(&format!("{}/start", one.path), &json!({}))?;
            // With --json, a command prints one object.
            if !(wait && out.json) {
                one.done(&format!("deployment {deployment} started"), response)?;
            }
            if wait { one.wait() } else { Ok(()) }
        }
        C::Status(WaitArgs { deployment, wait: true }) => one(&deployment).wait(),
        C::Status(WaitArgs { deployment, wait: false }) => one(&deployment).print_status(),
        C::Delete { deployment, sure } => {
            let one = one(&deployment);
            sure.confirm(out, &format!("deployment {deployment}"), || one.lost_by_deletion())?;
            out.done(&format!("deployment {deployment} deleted"), &client.delete(&one.path)?)
        }
    }
}

/// Returns the application and the profile of a new deployment.
fn parents(args: &AddArgs, client: &Client) -> Result<(String, String), CliError> {
    let first = match args.device.first() {
        Some(device) => client.get(&format!("/api/devices/{}", part(device)))?,
        None => Value::Null,
    };
    let choose = |parent: Parent, given: Option<&String>, field: &str| {
        let of_device = first["device"][field].as_str().map(str::to_owned);
        parent.existing(client, given.or(of_device.as_ref()))
    };
    Ok((
        choose(Parent::Application, args.application.as_ref(), "applicationId")?,
        choose(Parent::Profile, args.profile.as_ref(), "deviceProfileId")?,
    ))
}

fn add(args: &AddArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let image = read_image(&args.file)?;
    let (application, profile) = parents(args, client)?;
    check_name_is_free(client, DEPLOYMENTS, &application, &args.name)?;
    let devices = match args.all_devices {
        true => devices_of(&application, Some(&profile), client)?,
        false => args.device.clone(),
    };
    let stored = client.get(&format!("/api/device-profiles/{}", part(&profile)))?;
    let region = radio::region(stored["deviceProfile"]["region"].as_str(), client)?;
    let mut object = json!({"name": args.name, "applicationId": application,
        "deviceProfileId": profile, "payload": image});
    args.settings.add_with_defaults(&mut object, region);
    let response = client.post(DEPLOYMENTS, &json!({"deployment": object}))?;
    let (name, id) = (&args.name, id(&response));
    let one = one(id, client, out);
    post_devices(client, &format!("{}/devices", one.path), &devices).inspect_err(|_| {
        // The corrected command must not find its name taken.
        match client.delete(&one.path) {
            Ok(_) => eprintln!("note: no deployment was made"),
            Err(_) => eprintln!("note: deployment {id} was made, but lacks devices"),
        }
    })?;
    let text = format!("deployment {name} for {}: {id}", counted(devices.len(), "device"));
    one.done(&text, response.clone())?;
    let name = argument(name, id);
    match (out.json, devices.is_empty()) {
        (true, _) => Ok(()),
        (false, true) => out.line(&format!("add devices: tern fuota add-device {name} DEVICE")),
        (false, false) => out.line(&format!("nothing is sent until: tern fuota start {name}")),
    }
}

fn members(command: MemberCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use MemberCommand as C;
    let one = |deployment: &str| one(deployment, client, out);
    let path = |deployment: &str, end: &str| format!("{}/{end}", one(deployment).path);
    let text = match command {
        C::Devices { deployment } => {
            return out.list(&one(&deployment).list("devices")?, &report::DEVICE_COLUMNS);
        }
        C::Gateways { deployment } => {
            return out.list(&one(&deployment).list("gateways")?, &[("GATEWAY", "/gatewayId")]);
        }
        C::AddDevice { deployment, device } => {
            post_devices(client, &path(&deployment, "devices"), &device)?;
            format!("{} now in {deployment}", counted(device.len(), "device"))
        }
        C::RemoveDevice { deployment, device } => {
            post_devices(client, &path(&deployment, "devices/remove"), &device)?;
            format!("{} now outside {deployment}", counted(device.len(), "device"))
        }
        C::AddGateway { deployment, gateway } => {
            client.post(&path(&deployment, "gateways"), &json!({"gatewayIds": gateway}))?;
            format!("{} now in {deployment}", counted(gateway.len(), "gateway"))
        }
        C::RemoveGateway { deployment, gateway } => {
            client.post(&path(&deployment, "gateways/remove"), &json!({"gatewayIds": gateway}))?;
            format!("{} now outside {deployment}", counted(gateway.len(), "gateway"))
        }
    };
    out.done(&text, &json!({}))
}
