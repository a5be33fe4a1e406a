//! Registers the demo's gateways, devices, application and MQTT account through one node's HTTP
//! API.

use api::wire::{
    AppLayerParams, Application, ChannelPlan, Device, DeviceKeys, DeviceProfile, Gateway, Location,
    MqttUser,
};
use clock::Instant;
use emulator::{
    Activation, AppLayerConfig, ClassBConfig, DeviceConfig, DeviceVersion, PackageVersion,
    Protocol, Signal,
};
use lorawan::{DevEui, GatewayEui, JoinEui, Key, Region};
use runtime::world::random_bytes;
use serde_json::{Value, json};

use super::DemoError;
use super::farm;
use super::processes::Admin;
use super::sensor::{Quantity, Sensor};
use crate::fleet::FleetDevice;

/// EUIs and names of the simulated gateways. In a multi-node demo, each node is assigned one
/// gateway. A single-node demo uses only the first two gateways.
pub(super) const GATEWAYS: [(u64, &str); 5] = [
    (0x0016_C001_F153_A14C, "roof"),
    (0x0016_C001_F153_A14D, "cellar"),
    (0x0016_C001_F153_A14E, "garage"),
    (0x0016_C001_F153_A14F, "tower"),
    (0x0016_C001_F153_A150, "barn"),
];
/// Latitude and longitude of these gateways, a few kilometres apart, for the map of the web page.
const PLACES: [(f64, f64); 5] =
    [(53.551, 9.993), (53.542, 9.951), (53.574, 10.031), (53.528, 10.024), (53.583, 9.962)];
/// A Basics Station and an MQTT Forwarder, which hear every device from afar.
const CONNECTED: [(u64, &str, (f64, f64)); 2] = [
    (0x0016_C001_F153_A151, "station", (53.596, 10.012)),
    (0x0016_C001_F153_A152, "mqtt-forwarder", (53.519, 9.971)),
];
const FAINT: Signal = Signal { rssi_dbm: -117, snr_ddb: -45 };
/// The DevEUI of the first device. The other devices have consecutive DevEUIs.
const FIRST_DEVICE: u64 = 0x70B3_D57E_D000_0001;
/// Name of the tenant that every new cluster has.
const TENANT: &str = "tern";
/// The data rate of RX2 in regions without fixed channels.
pub(super) const FAST_RX2_DR: u8 = 5;
/// A valve has a ping slot about every 2 s.
const PING_SLOT_PERIODICITY: u8 = 1;

/// The IDs of the device profiles.
struct Profiles {
    sensor: String,
    sensor_1_1: String,
    thermometer: String,
    lamp: String,
    valve: String,
}

impl Profiles {
    fn of(&self, quantity: Quantity) -> &str {
        match quantity {
            Quantity::Temperature => &self.thermometer,
            Quantity::Door | Quantity::Meter => &self.sensor_1_1,
            Quantity::Moisture => &self.sensor,
            Quantity::Lamp => &self.lamp,
            Quantity::Valve => &self.valve,
        }
    }
}

/// Everything that the demo has registered: an application, an MQTT account, devices and gateways.
pub(super) struct Provisioned {
    /// Id of the application.
    pub(super) application: String,
    /// Password of the MQTT account `demo`.
    pub(super) password: String,
    /// The simulated devices and their current state.
    pub(super) sensors: Vec<Sensor>,
    /// The configuration of the simulated devices.
    pub(super) devices: Vec<FleetDevice>,
    /// EUIs of the simulated gateways.
    pub(super) gateways: Vec<GatewayEui>,
}

/// Registers everything that the demo needs: an application, device profiles, gateways, devices
/// and an MQTT account.
///
/// * `nodes`: the number of nodes in the cluster.
/// * Errors: the node rejects an API call.
pub(super) fn provision(
    node: &Admin,
    nodes: usize,
    region: &'static Region,
    count: u8,
    local_valves: bool,
) -> Result<Provisioned, DemoError> {
    let tenant_id = TENANT.to_owned();
    let one = Application { name: "demo".to_owned(), tenant_id, ..Application::default() };
    let application = id(&node.create("/api/applications", &json!({"application": one}))?);
    let channels = region.is_fixed_plan().then(|| (8..16).chain([65]).collect::<Vec<u8>>());
    let profiles = profiles(node, region, count, local_valves)?;
    let mut gateways = Vec::new();
    let placed = GATEWAYS.into_iter().zip(PLACES);
    for ((eui, name), (latitude, longitude)) in placed.take(nodes.max(2)) {
        let one = Gateway {
            gateway_id: format!("{eui:016x}"),
            name: name.to_owned(),
            tenant_id: TENANT.to_owned(),
            location: Location { latitude, longitude, altitude: 30.0 },
            // The devices report so often that only the 10 % of EU868's RX2 last for hours.
            enforce_duty_cycle: Some(*region == lorawan::EU868),
            ..Gateway::default()
        };
        node.create("/api/gateways", &json!({"gateway": one}))?;
        gateways.push(GatewayEui::from_be_bytes(eui.to_be_bytes()));
    }

    let user =
        MqttUser { name: "demo".into(), all: true, can_publish: true, ..MqttUser::default() };
    let account = node.create("/api/v1/mqtt-users", &json!({"mqttUser": user}))?;
    let password = account["password"].as_str().unwrap_or_default().to_owned();
    let (mut sensors, mut devices) = (Vec::new(), Vec::new());
    for number in 0..count {
        let (sensor, mut config) = register(node, region, number, &application, &profiles)?;
        config.channels.clone_from(&channels);
        sensors.push(sensor);
        devices.push(FleetDevice { config, signals: signals(number, nodes, gateways.len()) });
    }
    Ok(Provisioned { application, password, sensors, devices, gateways })
}

/// Creates the profiles for a number of devices.
fn profiles(
    node: &Admin,
    region: &Region,
    count: u8,
    local_valves: bool,
) -> Result<Profiles, DemoError> {
    let mut profile = DeviceProfile {
        tenant_id: TENANT.to_owned(),
        region: region.name.to_owned(),
        supports_otaa: true,
        ..DeviceProfile::default()
    };
    if region.is_fixed_plan() {
        profile.channels = "8-15+65".to_owned();
    } else {
        let extra = (0..5).map(|step| 867_100_000 + step * 200_000);
        let plan = ChannelPlan {
            name: "demo".to_owned(),
            description: "with a fast RX2, which saves air time".to_owned(),
            region: region.name.to_owned(),
            extra_channels: extra.filter(|_| *region == lorawan::EU868).collect(),
            rx2_dr: Some(FAST_RX2_DR),
            ..ChannelPlan::default()
        };
        node.create("/api/v1/channel-plans", &json!({"channelPlan": plan}))?;
        profile.channel_plan = Some(plan.name);
    }
    let create = |name: &str, change: &dyn Fn(&mut DeviceProfile)| {
        let mut one = DeviceProfile { name: format!("demo {name}"), ..profile.clone() };
        change(&mut one);
        farm::describe(name, &mut one);
        node.create("/api/device-profiles", &json!({"deviceProfile": one})).map(|made| id(&made))
    };
    Ok(Profiles {
        sensor: create("sensor", &|_| {})?,
        sensor_1_1: create("sensor 1.1", &|one| {
            one.mac_version = "LORAWAN_1_1_0".into();
            one.device_status_req_interval = 1;
        })?,
        thermometer: create("thermometer", &|one| {
            // An update is planned with it. The last device reports least often.
            one.uplink_interval = 6 + u32::from(count) / 2;
            one.app_layer_params = Some(AppLayerParams {
                ts003_version: "TS003_V100".into(),
                ts004_version: "TS004_V100".into(),
                ts005_version: "TS005_V100".into(),
                ..AppLayerParams::default()
            });
        })?,
        lamp: create("lamp", &|one| one.supports_class_c = true)?,
        valve: create("valve", &|one| {
            one.supports_class_b = true;
            one.local_downlinks = local_valves.then_some(true);
            one.class_b_ping_slot_periodicity = PING_SLOT_PERIODICITY.into();
            one.class_b_ping_slot_dr = region.class_b.data_rate.into();
        })?,
    })
}

pub(super) fn random_key() -> [u8; 16] {
    random_bytes().first_chunk().copied().unwrap_or_default()
}

/// Returns the ID of what a call has created.
pub(super) fn id(response: &Value) -> String {
    response["id"].as_str().unwrap_or_default().to_owned()
}

fn register(
    node: &Admin,
    region: &'static Region,
    number: u8,
    application: &str,
    profiles: &Profiles,
) -> Result<(Sensor, DeviceConfig), DemoError> {
    let eui = FIRST_DEVICE + u64::from(number);
    let dev_eui = DevEui::from_be_bytes(eui.to_be_bytes());
    let (quantity, name) = Quantity::ALL[usize::from(number) % Quantity::ALL.len()];
    let earlier = Quantity::ALL.iter().cycle().take(number.into());
    let name = format!("{name}-{}", earlier.filter(|(one, _)| *one == quantity).count() + 1);
    let (key, second_key) = (random_key(), random_key());
    let device = Device {
        dev_eui: dev_eui.to_string(),
        name: name.clone(),
        application_id: application.to_owned(),
        device_profile_id: profiles.of(quantity).to_owned(),
        tags: farm::position_tags(number),
        ..Device::default()
    };
    node.create("/api/devices", &json!({"device": device}))?;
    let nwk_key = hex::encode(key);
    let mut keys = DeviceKeys { dev_eui: dev_eui.to_string(), nwk_key, ..DeviceKeys::default() };
    let join_eui = JoinEui::from_be_bytes([0; 8]);
    let seed = random_bytes();
    let mut config = DeviceConfig::otaa(region, dev_eui, join_eui, Key::from_bytes(key), seed);
    // The soil sensors begin slower, so that ADR has a step to take.
    config.data_rate = region.adr_max_dr.min(5) - u8::from(quantity == Quantity::Moisture);
    match quantity {
        Quantity::Temperature => {
            keys.gen_app_key = hex::encode(second_key);
            config.app_layer =
                Some(AppLayerConfig::new(PackageVersion::V1, Key::from_bytes(second_key)));
        }
        Quantity::Door | Quantity::Meter => {
            keys.app_key = hex::encode(second_key);
            let [nwk_key, app_key] = [key, second_key].map(Key::from_bytes);
            config.version = DeviceVersion::V1_1;
            if name == farm::WEAK_DEVICE {
                config.battery = farm::WEAK_BATTERY;
            }
            config.activation = Activation::Otaa1_1 { nwk_key, app_key };
        }
        Quantity::Moisture => {}
        Quantity::Lamp => config.class_c = true,
        Quantity::Valve => config.class_b = Some(ClassBConfig::new(PING_SLOT_PERIODICITY)),
    }
    node.create(&format!("/api/devices/{dev_eui}/keys"), &json!({"deviceKeys": keys}))?;
    let sensor = Sensor {
        dev_eui,
        name,
        quantity,
        profile: device.device_profile_id,
        is_in_class_b: false,
        is_updating: false,
        joined: false,
        uplinks: 0,
        next: Instant::ZERO,
    };
    Ok((sensor, config))
}

/// Registers the gateways that have connections, and returns the protocol of each gateway. The MQTT
/// Forwarder logs in with a token.
pub(super) fn add_connected(
    node: &Admin,
    region: &Region,
    provisioned: &mut Provisioned,
) -> Result<Vec<Protocol>, DemoError> {
    let [station, forwarder] =
        CONNECTED.map(|(eui, ..)| GatewayEui::from_be_bytes(eui.to_be_bytes()));
    let plan = region.name.to_lowercase() + if region.is_fixed_plan() { "_1" } else { "" };
    for (eui, name, (latitude, longitude)) in CONNECTED {
        let one = Gateway {
            gateway_id: format!("{eui:016x}"),
            name: name.to_owned(),
            tenant_id: TENANT.to_owned(),
            location: Location { latitude, longitude, altitude: 30.0 },
            channel_plan: Some(plan.clone()),
            ..Gateway::default()
        };
        node.create("/api/gateways", &json!({"gateway": one}))?;
    }
    let made = node.create(&format!("/api/v1/gateways/{forwarder}/credentials"), &json!({}))?;
    let (user, password) =
        (forwarder.to_string(), made["token"].as_str().unwrap_or_default().to_owned());
    let mqtt = Protocol::Mqtt { user, password, encoding: gateway::mqtt::Encoding::Protobuf };
    let mut protocols = vec![Protocol::Udp; provisioned.gateways.len()];
    protocols.extend([Protocol::Station { token: None }, mqtt]);
    provisioned.gateways.extend([station, forwarder]);
    provisioned.devices.iter_mut().for_each(|device| device.signals.extend([Some(FAINT); 2]));
    Ok(protocols)
}

/// Returns the strength of a device's radio signal at each gateway. A single-node demo has two
/// gateways: the first is in range of every device, and the second is in range of half of the
/// devices. In a multi-node demo, each device is in range of at least two gateways, which are
/// assigned to different nodes. The signal strength varies slightly from device to device.
fn signals(number: u8, nodes: usize, gateways: usize) -> Vec<Option<Signal>> {
    let step = i16::from(number % 8);
    let near = Signal { rssi_dbm: -71 - 4 * step, snr_ddb: 95 - 10 * step };
    let far = Signal { rssi_dbm: -98 - 2 * step, snr_ddb: 20 - 5 * step };
    let signal = |gateway: usize| match (gateway + usize::from(number)) % 3 {
        _ if nodes == 1 && gateway == 0 => Some(near),
        _ if nodes == 1 => number.is_multiple_of(2).then_some(far),
        0 => Some(near),
        2 if nodes > 2 => None,
        _ => Some(far),
    };
    (0..gateways).map(signal).collect()
}
