//! Registers the fleet of a benchmark, and removes it again. Only the MQTT account needs a path
//! that ChirpStack's REST API does not have.

use client::{CliError, Client};
use lorawan::DevEui;
use runtime::world::random_bytes;
use serde_json::{Value, json};

use super::fleet::Fleet;
use super::{FleetFile, SetupArgs};
use crate::DemoError;

/// How many devices are registered at a time.
const CLIENTS: u32 = 8;
/// The most devices that a server takes in one import.
const IMPORTED_MAX: usize = 256;
const BY_HAND: &str = "Delete the file, and the tenant bench-… with `tern tenant delete`";

fn failed(error: CliError) -> DemoError {
    DemoError::Failed(error.to_string())
}

/// Runs `tern bench setup`, and returns what to tell the user.
///
/// * Errors: the file exists, or the server refuses a request.
pub fn register(args: &SetupArgs, client: &Client) -> Result<String, DemoError> {
    let SetupArgs { file: FleetFile { path }, devices, gateways } = args;
    if path.exists() {
        let advice = "run `tern bench remove` first, or name another file with --fleet";
        return Err(DemoError::Failed(format!("{} exists: {advice}", path.display())));
    }
    let create = |path: &str, body: Value| {
        let answer = client.post(path, &body).map_err(failed)?;
        Ok::<_, DemoError>(answer["id"].as_str().unwrap_or_default().to_owned())
    };
    let secret = random_bytes().as_chunks().0[0];
    let mut fleet = Fleet { devices: *devices, gateways: *gateways, secret, ..Fleet::default() };
    let name = format!("bench-{}", hex::encode(&fleet.eui(0)[..4]));
    let tenant = json!({"name": name, "canHaveGateways": true});
    fleet.tenant_id = create("/api/tenants", json!({"tenant": tenant}))?;
    // From here on, `tern bench remove` cleans up after any failure.
    fleet.write(path).inspect_err(|_| drop(delete_tenant(&fleet, client)))?;
    let application = json!({"name": name, "tenantId": fleet.tenant_id});
    fleet.application_id = create("/api/applications", json!({"application": application}))?;
    // The devices answer no MAC command, so the profile asks for nothing that needs one.
    let profile = json!({
        "name": name, "tenantId": fleet.tenant_id, "region": "EU868", "adrAlgorithmId": "default",
        "macVersion": "LORAWAN_1_0_4", "regParamsRevision": "RP002_1_0_3", "uplinkInterval": 86_400,
        "abpRx1Delay": 1, "abpRx2Freq": 869_525_000, "channelPlan": "",
    });
    let profile = create("/api/device-profiles", json!({"deviceProfile": profile}))?;
    for number in 0..*gateways {
        let id = fleet.gateway(number).to_string();
        let gateway = json!({"gatewayId": id, "name": id, "tenantId": fleet.tenant_id});
        create("/api/gateways", json!({"gateway": gateway}))?;
    }
    // ChirpStack has no import.
    match import_devices(client, &fleet, &profile) {
        Err(CliError::Refused { status: 404, .. }) => add_devices(client, &fleet, &profile),
        imported => imported,
    }
    .map_err(failed)?;
    let mut text = format!("tenant {name} has {gateways} gateways and {devices} devices");
    let user = json!({"name": name, "applicationId": fleet.application_id});
    match client.post("/api/v1/mqtt-users", &json!({"mqttUser": user})) {
        Ok(account) => {
            account["password"].as_str().unwrap_or_default().clone_into(&mut fleet.mqtt_password);
            fleet.mqtt_user = name;
        }
        Err(error) => {
            text += &format!(
                ", but no MQTT account ({error}); if the broker wants one, put mqttUser and \
                 mqttPassword into {}",
                path.display()
            );
        }
    }
    fleet.write(path)?;
    Ok(text)
}

fn import_devices(client: &Client, fleet: &Fleet, profile: &str) -> Result<(), CliError> {
    for first in (0..fleet.devices).step_by(IMPORTED_MAX) {
        let devices = (first..fleet.devices).take(IMPORTED_MAX).map(|number| {
            json!({"device": device(fleet, profile, number), "session": session(fleet, number)})
        });
        let import = json!({
            "applicationId": fleet.application_id, "deviceProfileId": profile,
            "devices": devices.collect::<Vec<_>>(),
        });
        client.post("/api/v1/devices/import-many", &import)?;
    }
    Ok(())
}

fn add_devices(client: &Client, fleet: &Fleet, profile: &str) -> Result<(), CliError> {
    let endpoint = client.endpoint();
    let add_part = |first| {
        let client = Client::new(endpoint.clone())?;
        for number in (first..fleet.devices).step_by(CLIENTS as usize) {
            client.post("/api/devices", &json!({"device": device(fleet, profile, number)}))?;
            let path =
                format!("/api/devices/{}/activate", DevEui::from_be_bytes(fleet.eui(number)));
            client.post(&path, &json!({"deviceActivation": session(fleet, number)}))?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let parts: Vec<_> =
            (0..CLIENTS).map(|first| scope.spawn(move || add_part(first))).collect();
        parts.into_iter().try_for_each(|part| part.join().unwrap_or(Err(CliError::Closed)))
    })
}

fn device(fleet: &Fleet, profile: &str, number: u32) -> Value {
    let eui = DevEui::from_be_bytes(fleet.eui(number)).to_string();
    json!({
        "devEui": eui, "name": eui, "applicationId": fleet.application_id,
        "deviceProfileId": profile,
    })
}

fn session(fleet: &Fleet, number: u32) -> Value {
    let [network, application] = fleet.keys(number).map(hex::encode);
    json!({
        "devAddr": Fleet::dev_addr(number).to_string(), "appSKey": application,
        "nwkSEncKey": network, "sNwkSIntKey": network, "fNwkSIntKey": network,
    })
}

/// Runs `tern bench remove`, and returns what to tell the user.
///
/// * Errors: the file is unusable, or the server refuses. The file then stays.
pub fn unregister(file: &FleetFile, client: &Client) -> Result<String, DemoError> {
    let fleet = Fleet::read(&file.path).map_err(|error| match file.path.exists() {
        true => DemoError::Failed(format!("{error}. {BY_HAND}")),
        false => error,
    })?;
    delete_tenant(&fleet, client).map_err(|error| {
        if matches!(error, CliError::Refused { status: 404, .. }) {
            let advice = "If this is the fleet's server, delete the file";
            return DemoError::Failed(format!("{error}. {advice} {}", file.path.display()));
        }
        failed(error)
    })?;
    std::fs::remove_file(&file.path).map_err(|source| DemoError::Io { what: "--fleet", source })?;
    Ok(format!("the benchmark's tenant and {} are deleted", file.path.display()))
}

fn delete_tenant(fleet: &Fleet, client: &Client) -> Result<Value, CliError> {
    client.delete(&format!("/api/tenants/{}", http_client::part(&fleet.tenant_id)))
}
