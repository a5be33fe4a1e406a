//! Runs `tern demo radio`: simulated gateways and devices that another program controls, such as
//! the tests of the web page. The first line of standard input is a [`Setup`] in JSON, and each
//! further line an [`Order`]. What the devices experience is printed, one JSON object a line. The
//! command ends with its input.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::time::Duration;

use emulator::{
    Activation, AppUplink, DeviceConfig, DeviceEffect, ForwarderConfig, GlobalConf, Signal,
};
use lorawan::{DevAddr, DevEui, GatewayEui, JoinEui, Key, Region, SessionKeys};
use runtime::world::random_bytes;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::DemoError;
use super::processes::io_at;
use crate::fleet::{Fleet, FleetConfig, FleetDevice, FleetEvent};

/// Interval of PULL_DATA and `stat` messages. A restarted node soon knows the gateways again.
const KEEPALIVE: Duration = Duration::from_secs(1);
/// SF7 at 125 kHz in EU868, which has the shortest frames on the air.
const DATA_RATE: u8 = 5;

/// The gateways and devices, all in the region EU868. Every gateway hears every device.
#[derive(Deserialize)]
struct Setup {
    gateways: Vec<GatewaySetup>,
    devices: Vec<DeviceSetup>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GatewaySetup {
    gateway_id: GatewayEui,
    server: SocketAddr,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeviceSetup {
    dev_eui: DevEui,
    join_eui: JoinEui,
    app_key: String,
    /// With a session, the device is activated by personalisation.
    session: Option<SessionSetup>,
    battery: Option<u8>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SessionSetup {
    dev_addr: DevAddr,
    nwk_s_key: String,
    app_s_key: String,
}

#[derive(Deserialize)]
#[serde(tag = "order", rename_all = "camelCase", rename_all_fields = "camelCase")]
enum Order {
    Join { dev_eui: DevEui },
    Send { dev_eui: DevEui, f_port: u8, hex: String, confirmed: bool },
}

/// Runs the gateways and devices until standard input ends.
pub(super) fn run() -> Result<(), DemoError> {
    let mut lines = io::stdin().lines().map(|line| io_at("standard input", line));
    let Some(first) = lines.next() else { return Ok(()) };
    let fleet = Fleet::start(config(parse(&first?)?)?, |event| {
        if let Some(line) = describe(event) {
            // If the reader has gone, standard input ends, too.
            let _ = writeln!(io::stdout(), "{line}");
        }
    });
    let fleet = io_at("gateways", fleet)?;
    for line in lines {
        let given = match parse::<Order>(&line?)? {
            Order::Join { dev_eui } => fleet.join(dev_eui),
            Order::Send { dev_eui, f_port, hex, confirmed } => {
                let uplink = AppUplink::unconfirmed(f_port, hex::decode(hex).map_err(failed)?);
                fleet.send(dev_eui, AppUplink { confirmed, ..uplink })
            }
        };
        given.map_err(failed)?;
    }
    Ok(())
}

fn failed(error: impl std::fmt::Display) -> DemoError {
    DemoError::Failed(error.to_string())
}

fn parse<T: DeserializeOwned>(line: &str) -> Result<T, DemoError> {
    serde_json::from_str(line).map_err(failed)
}

fn config(Setup { gateways, devices }: Setup) -> Result<FleetConfig, DemoError> {
    let region = Region::from_name("EU868")?;
    let forwarder = |(number, one): (usize, &GatewaySetup)| ForwarderConfig {
        keepalive: KEEPALIVE,
        stat_interval: KEEPALIVE,
        ..ForwarderConfig::new(one.gateway_id, GlobalConf::mixed(region, number), random_bytes())
    };
    // Each gateway hears the devices less well than the one before it.
    let signal = |step: i16| Some(Signal { rssi_dbm: -71 - 12 * step, snr_ddb: 95 - 40 * step });
    let signals: Vec<_> = (0..4).cycle().take(gateways.len()).map(signal).collect();
    let key = |text: &str| text.parse::<Key>().map_err(failed);
    let mut fleet = Vec::new();
    for DeviceSetup { dev_eui, join_eui, app_key, session, battery } in devices {
        let app_key = key(&app_key)?;
        let mut config = DeviceConfig::otaa(region, dev_eui, join_eui, app_key, random_bytes());
        if let Some(SessionSetup { dev_addr, nwk_s_key, app_s_key }) = session {
            let (nwk_s_key, app_s_key) = (key(&nwk_s_key)?, key(&app_s_key)?);
            let keys = SessionKeys::V1_0 { nwk_s_key, app_s_key };
            config.activation = Activation::Abp { dev_addr, keys };
        }
        config.data_rate = DATA_RATE;
        config.battery = battery.unwrap_or(config.battery);
        fleet.push(FleetDevice { config, signals: signals.clone() });
    }
    Ok(FleetConfig {
        servers: gateways.iter().map(|one| one.server).collect(),
        gateways: gateways.iter().enumerate().map(forwarder).collect(),
        devices: fleet,
    })
}

fn describe(event: FleetEvent) -> Option<Value> {
    let (dev_eui, effect) = match event {
        FleetEvent::Device { dev_eui, effect } => (dev_eui, effect),
        FleetEvent::Refused { dev_eui, why } => {
            return Some(json!({"devEui": dev_eui, "event": "refused", "why": why.to_string()}));
        }
        FleetEvent::Transmitted { .. }
        | FleetEvent::Decided { .. }
        | FleetEvent::Accepted { .. }
        | FleetEvent::Dropped { .. } => return None,
    };
    let mut line = match effect {
        DeviceEffect::Transmit { frame, .. } => {
            json!({"event": "transmitted", "hex": hex::encode(&frame.phy_payload)})
        }
        DeviceEffect::Joined { dev_addr, .. } => json!({"event": "joined", "devAddr": dev_addr}),
        DeviceEffect::JoinFailed => json!({"event": "joinFailed"}),
        DeviceEffect::Delivered(down) => {
            json!({"event": "delivered", "fPort": down.f_port, "hex": hex::encode(&down.payload)})
        }
        DeviceEffect::Done { fcnt, acked, .. } => {
            json!({"event": "done", "fCnt": fcnt, "acked": acked})
        }
        DeviceEffect::Judged(_)
        | DeviceEffect::LinkCheck { .. }
        | DeviceEffect::Time { .. }
        | DeviceEffect::Multicast { .. }
        | DeviceEffect::Image { .. }
        | DeviceEffect::Status(_) => {
            return None;
        }
    };
    line["devEui"] = json!(dev_eui);
    Some(line)
}
