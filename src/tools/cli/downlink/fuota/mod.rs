//! `tern fuota`: firmware updates over the air. Nothing is sent before `tern fuota start`.

mod report;
mod settings;

use std::path::PathBuf;

use api::ops;
use api::wire::{FuotaDeployment, ListQuery};
use clap::{Args, Subcommand};
use client::{CliError, Client};
use serde_json::json;

use self::report::{Deployment, print_devices};
use self::settings::{SettingsArgs, read_image};
use crate::args::options::{ListArgs, set};
use crate::delete::Confirmation;
use crate::device::fleet::{devices_of, post_devices};
use crate::device::parents::Parent;
use crate::downlink::radio;
use crate::lists::check_name_is_free;
use crate::print::{Printer, argument, cells, counted};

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

pub(crate) fn run(command: FuotaCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use FuotaCommand as C;
    let open = |id: &str| Deployment { id: id.to_owned(), client, out };
    match command {
        C::List { list, application } => {
            let query =
                ListQuery { application_id: application.unwrap_or_default(), ..list.query() };
            let heads = ["ID", "NAME", "APPLICATION", "STATE", "DEVICES", "COMPLETED", "FAILED"];
            out.page(&client.call(ops::ListFuotaDeployments(query))?, heads, |deployment| {
                cells![
                    deployment.id,
                    deployment.name,
                    deployment.application_name,
                    deployment.progress.state,
                    deployment.progress.device_count,
                    deployment.progress.devices_completed,
                    deployment.progress.devices_failed
                ]
            })
        }
        C::Get { deployment } => out.object(&open(&deployment).details()?.json),
        C::Add(args) => add(&args, client, out),
        C::Update { deployment, rename, file, settings } => {
            let image = file.as_deref().map(read_image).transpose()?;
            let mut stored_id = String::new();
            let get = ops::GetFuotaDeployment { id: deployment.clone(), without_payload: false };
            let reply = client.update(get, |mut read| {
                stored_id.clone_from(&read.deployment.id);
                set(&mut read.deployment.name, rename);
                set(&mut read.deployment.payload, image);
                settings.add_to(&mut read.deployment);
                Ok(ops::UpdateFuotaDeployment(Box::new(read.deployment), read.updated_at))
            })?;
            open(&stored_id).done(&format!("deployment {deployment} changed"), reply.json)
        }
        C::Members(command) => members(command, client, out),
        C::Estimate { deployment } => open(&deployment).print_estimate(),
        C::Start(WaitArgs { deployment, wait }) => {
            let reply = client.call(ops::StartFuotaDeployment(deployment.clone()))?;
            let started = open(&deployment);
            // With --json, a command prints one object.
            if !(wait && out.json) {
                started.done(&format!("deployment {deployment} started"), reply.json)?;
            }
            if wait { started.wait() } else { Ok(()) }
        }
        C::Status(WaitArgs { deployment, wait: true }) => open(&deployment).wait(),
        C::Status(WaitArgs { deployment, wait: false }) => open(&deployment).print_status(),
        C::Delete { deployment, sure } => {
            let call = ops::DeleteFuotaDeployment(deployment.clone());
            let lost = || open(&deployment).lost_by_deletion();
            sure.delete(client, out, &format!("deployment {deployment}"), call, lost)
        }
    }
}

/// Returns the application and the profile of a new deployment.
fn parents(args: &AddArgs, client: &Client) -> Result<(String, String), CliError> {
    let mut application = args.application.clone();
    let mut profile = args.profile.clone();
    if let Some(first) = args.device.first() {
        let device = client.call(ops::GetDevice(first.clone()))?.body.device;
        application.get_or_insert(device.application_id);
        profile.get_or_insert(device.device_profile_id);
    }
    Ok((
        Parent::Application.existing(client, application.as_ref())?,
        Parent::Profile.existing(client, profile.as_ref())?,
    ))
}

fn add(args: &AddArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let image = read_image(&args.file)?;
    let (application, profile) = parents(args, client)?;
    let name = &args.name;
    check_name_is_free(client, ops::ListFuotaDeployments, |row| &row.name, &application, name)?;
    let devices = match args.all_devices {
        true => devices_of(&application, Some(&profile), client)?,
        false => args.device.clone(),
    };
    let stored = client.call(ops::GetDeviceProfile(profile.clone()))?;
    let region = radio::region(Some(&stored.device_profile.region), client)?;
    let mut deployment = FuotaDeployment {
        name: name.clone(),
        application_id: application,
        device_profile_id: profile,
        payload: image,
        ..FuotaDeployment::default()
    };
    args.settings.add_with_defaults(&mut deployment, region);
    let created = client.call(ops::CreateFuotaDeployment(Box::new(deployment)))?;
    let id = &created.body.id;
    add_devices(id, &devices, client).inspect_err(|_| {
        // The corrected command must not find its name taken.
        match client.call(ops::DeleteFuotaDeployment(id.clone())) {
            Ok(_) => eprintln!("note: no deployment was made"),
            Err(_) => eprintln!("note: deployment {id} was made, but lacks devices"),
        }
    })?;
    let text = format!("deployment {name} for {}: {id}", counted(devices.len(), "device"));
    Deployment { id: id.clone(), client, out }.done(&text, created.json)?;
    let name = argument(name, id);
    match (out.json, devices.is_empty()) {
        (true, _) => Ok(()),
        (false, true) => out.line(&format!("add devices: tern fuota add-device {name} DEVICE")),
        (false, false) => out.line(&format!("nothing is sent until: tern fuota start {name}")),
    }
}

fn add_devices(deployment: &str, devices: &[String], client: &Client) -> Result<(), CliError> {
    post_devices(client, devices, |devices| ops::AddFuotaDevices {
        deployment: deployment.into(),
        devices,
    })
}

fn members(command: MemberCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use MemberCommand as C;
    let text = match command {
        C::Devices { deployment } => {
            return print_devices(&Deployment { id: deployment, client, out }.devices()?, out);
        }
        C::Gateways { deployment } => {
            let list = |query| ops::ListFuotaGateways(deployment.clone(), query);
            let gateways = client.as_one_page(list)?;
            return out.page(&gateways, ["GATEWAY"], |gateway| cells![gateway.gateway_id]);
        }
        C::AddDevice { deployment, device } => {
            add_devices(&deployment, &device, client)?;
            format!("{} now in {deployment}", counted(device.len(), "device"))
        }
        C::RemoveDevice { deployment, device } => {
            post_devices(client, &device, |devices| ops::RemoveFuotaDevices {
                deployment: deployment.clone(),
                devices,
            })?;
            format!("{} now outside {deployment}", counted(device.len(), "device"))
        }
        C::AddGateway { deployment, gateway } => {
            let text = format!("{} now in {deployment}", counted(gateway.len(), "gateway"));
            client.call(ops::AddFuotaGateways { deployment, gateways: gateway })?;
            text
        }
        C::RemoveGateway { deployment, gateway } => {
            let text = format!("{} now outside {deployment}", counted(gateway.len(), "gateway"));
            client.call(ops::RemoveFuotaGateways { deployment, gateways: gateway })?;
            text
        }
    };
    out.done(&text, &json!({}))
}
