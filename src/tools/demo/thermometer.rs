//! A simulated thermometer and its gateway, for trying a real server without hardware. They are
//! registered through the API and send to the node's UDP port, like any others.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::wire::SimulatedDevice;
use client::{CliError, Client, Endpoint};
use emulator::{AppUplink, DeviceConfig, DeviceEffect, ForwarderConfig, GlobalConf, Signal};
use lorawan::{DevEui, GatewayEui, JoinEui, Key, Region};
use runtime::world::random_bytes;
use serde_json::{Value, json};

use crate::fleet::{Fleet, FleetConfig, FleetDevice, FleetEvent};
use crate::provision::{id, random_key};

/// Locally administered, so no real device or gateway has them.
const DEV_EUI: DevEui = DevEui::from_be_bytes(*b"\x02simdev1");
const GATEWAY: GatewayEui = GatewayEui::from_be_bytes(*b"\x02simgat1");
/// Only objects with this tag are deleted.
const TAG: &str = "simulated";
const STEP: Duration = Duration::from_secs(1);
const UPLINK_EVERY_S: u32 = 10;
/// A device waits 6 s for its join-accept.
const JOIN_EVERY_S: u32 = 8;
/// The readings in tenths of a degree, again and again.
const DECI_CELSIUS: [i16; 8] = [215, 216, 218, 219, 218, 216, 214, 213];

/// Dropping the sender ends the device's thread.
type Running = Option<mpsc::Sender<()>>;

/// The simulated device of one node. Its methods block.
#[derive(Debug)]
pub struct Simulation {
    socket: PathBuf,
    server: Option<SocketAddr>,
    running: Mutex<Running>,
    is_running: AtomicBool,
}

impl Simulation {
    /// * `socket`: the node's Unix socket. `listeners`: its UDP addresses.
    pub fn new(socket: PathBuf, listeners: &[SocketAddr]) -> Self {
        let server = listeners.first().map(|listener| match listener {
            SocketAddr::V4(one) if one.ip().is_unspecified() => {
                (Ipv4Addr::LOCALHOST, one.port()).into()
            }
            SocketAddr::V6(one) if one.ip().is_unspecified() => {
                (Ipv6Addr::LOCALHOST, one.port()).into()
            }
            SocketAddr::V4(_) | SocketAddr::V6(_) => *listener,
        });
        Self { socket, server, running: Mutex::default(), is_running: AtomicBool::new(false) }
    }

    /// Describes the device.
    pub fn status(&self) -> SimulatedDevice {
        let is_running = self.is_running.load(Ordering::Relaxed);
        SimulatedDevice {
            is_running,
            dev_eui: DEV_EUI.to_string(),
            gateway_id: GATEWAY.to_string(),
        }
    }

    /// Registers and starts the device and its gateway, in place of earlier ones.
    pub fn start(&self, tenant: &str, region: &str) -> Result<(), CliError> {
        let failed = |error: &dyn std::fmt::Display| CliError::Serve(error.to_string());
        let region = Region::from_name(region).map_err(|error| failed(&error))?;
        let server = self.server.ok_or_else(|| failed(&"this node has no listen.gateways"))?;
        let (mut running, node) = self.clear()?;
        let key = random_key();
        register(&node, tenant, region, key).inspect_err(|_| drop(delete(&node)))?;
        let joined = Arc::new(AtomicBool::new(false));
        let told = Arc::clone(&joined);
        let fleet = Fleet::start(config(region, server, key), move |event| {
            if let FleetEvent::Device { effect: DeviceEffect::Joined { .. }, .. } = event {
                told.store(true, Ordering::Relaxed);
            }
        });
        let fleet = fleet.map_err(|error| failed(&error))?;
        let (sender, stopped) = mpsc::channel();
        let thread = std::thread::Builder::new().name("thermometer".to_owned());
        thread.spawn(move || send(&fleet, &joined, &stopped)).map_err(|error| failed(&error))?;
        *running = Some(sender);
        self.is_running.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Stops the device and its gateway, and deletes them, also after a restart of the node.
    pub fn stop(&self) -> Result<(), CliError> {
        self.clear().map(drop)
    }

    fn clear(&self) -> Result<(MutexGuard<'_, Running>, Client), CliError> {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        *running = None;
        self.is_running.store(false, Ordering::Relaxed);
        let node = Client::new(Endpoint::Socket(self.socket.clone()))?;
        delete(&node)?;
        Ok((running, node))
    }
}

fn delete(node: &Client) -> Result<(), CliError> {
    for (kind, eui) in [("device", DEV_EUI.to_string()), ("gateway", GATEWAY.to_string())] {
        let path = format!("/api/{kind}s/{eui}");
        match node.get(&path) {
            Ok(read) if read[kind]["tags"].get(TAG).is_some() => drop(node.delete(&path)?),
            Ok(_) | Err(CliError::Refused { status: 404, .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Returns the ID of the tenant's object with this name, and creates it if there is none.
fn ensure(
    node: &Client,
    collection: &str,
    field: &str,
    object: &Value,
) -> Result<String, CliError> {
    let [tenant, name] =
        ["tenantId", "name"].map(|it| http_client::part(object[it].as_str().unwrap_or("")));
    let found =
        node.get(&format!("/api/{collection}?tenantId={tenant}&search={name}&limit=100"))?;
    let mut all = found["result"].as_array().into_iter().flatten();
    match all.find(|one| one["name"] == object["name"]) {
        Some(one) => Ok(id(one)),
        None => Ok(id(&node.post(&format!("/api/{collection}"), &json!({field: object}))?)),
    }
}

fn register(node: &Client, tenant: &str, region: &Region, key: [u8; 16]) -> Result<(), CliError> {
    let application = json!({"name": "Simulation", "tenantId": tenant});
    let profile = json!({
        "name": format!("Simulated thermometer {}", region.name),
        "tenantId": tenant,
        "region": region.name,
        "channels": if region.is_fixed_plan() { "8-15+65" } else { "" },
        "supportsOtaa": true,
        "uplinkInterval": 60,
        "payloadCodecRuntime": "CAYENNE_LPP",
        "measurements": {"temperatureSensor_1": {"name": "Temperature", "kind": "GAUGE"}},
    });
    let tags = json!({TAG: "yes"});
    let gateway = json!({
        "gatewayId": GATEWAY, "name": "Simulated gateway", "tenantId": tenant, "tags": tags,
    });
    node.post("/api/gateways", &json!({"gateway": gateway}))?;
    let device = json!({
        "devEui": DEV_EUI,
        "name": "Simulated thermometer",
        "applicationId": ensure(node, "applications", "application", &application)?,
        "deviceProfileId": ensure(node, "device-profiles", "deviceProfile", &profile)?,
        "tags": tags,
    });
    node.post("/api/devices", &json!({"device": device}))?;
    let keys = json!({"deviceKeys": {"nwkKey": hex::encode(key)}});
    node.post(&format!("/api/devices/{DEV_EUI}/keys"), &keys).map(drop)
}

fn config(region: &'static Region, server: SocketAddr, key: [u8; 16]) -> FleetConfig {
    let (join_eui, key) = (JoinEui::from_be_bytes([0; 8]), Key::from_bytes(key));
    let mut config = DeviceConfig::otaa(region, DEV_EUI, join_eui, key, random_bytes());
    config.data_rate = region.adr_max_dr.min(5);
    config.channels = region.is_fixed_plan().then(|| (8..16).chain([65]).collect());
    let signals = vec![Some(Signal { rssi_dbm: -71, snr_ddb: 95 })];
    FleetConfig {
        servers: vec![server],
        gateways: vec![ForwarderConfig::new(GATEWAY, GlobalConf::mixed(region, 1), random_bytes())],
        devices: vec![FleetDevice { config, signals }],
    }
}

/// Joins, and then sends readings in Cayenne LPP until the sender of `stopped` is dropped.
fn send(fleet: &Fleet, joined: &AtomicBool, stopped: &mpsc::Receiver<()>) {
    let (mut readings, mut unjoined_s, mut joined_s) = (DECI_CELSIUS.iter().cycle(), 0_u32, 0_u32);
    while stopped.recv_timeout(STEP) == Err(RecvTimeoutError::Timeout) {
        // A request that the fleet does not take is made again with the next reading.
        if !joined.load(Ordering::Relaxed) {
            if unjoined_s.is_multiple_of(JOIN_EVERY_S) {
                let _ = fleet.join(DEV_EUI);
            }
            unjoined_s += 1;
            continue;
        }
        if joined_s.is_multiple_of(UPLINK_EVERY_S)
            && let Some([high, low]) = readings.next().map(|it| it.to_be_bytes())
        {
            let _ = fleet.send(DEV_EUI, AppUplink::unconfirmed(1, vec![1, 0x67, high, low]));
        }
        joined_s += 1;
    }
}
