//! Runs a single test case against a newly started node. Registers the test case's devices and
//! gateways, sends its uplink, and records the node's response.

use std::collections::BTreeMap;
use std::time::Duration;

use api::wire::{
    self, ActivationDetails, DeviceImport, DeviceKeys, DeviceProfile, ImportedItem,
    ImportedSession, QueueItem,
};
use api::{Operation, Outcome, ops};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::WallTime;
use gateway::semtech::{
    Downstream, Header, PushData, Rxpk, TxReply, Txpk, Version, encode_pull_data, parse_downstream,
};
use lorawan::{CodeRate, CrcStatus, GatewayEui, Modulation, NetId, TxStatus};
use mqtt::ClientConfig;
use runtime::SystemClock;
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout};

use super::super::embedded::DemoNode;
use super::super::mqtt_client::{Message, MqttClient};
use super::file::{Case, Device, Item, Profile, RxInfo, Session, Step, Trigger, TxInfo};
use super::file::{mac_version, revision, unhex};

/// The gateway's microsecond counter (`tmst`) at the end of the uplink.
pub(super) const UPLINK_TMST: u32 = 3_000_000;
/// How long the test runner collects events and downlinks after sending the uplink.
const SILENCE: Duration = Duration::from_secs(3);
/// How long to wait for the server to acknowledge a datagram.
const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// Records how the node responded to a test case's uplink.
#[derive(Debug, Default)]
pub(super) struct Observed {
    /// The events that the test runner received over MQTT.
    pub(super) events: Vec<Message>,
    /// The downlinks that the node sent (PULL_RESP), each paired with the id of the destination
    /// gateway.
    pub(super) downlinks: Vec<(String, Txpk)>,
    /// The session of each device, keyed by DevEUI. The test runner reads the sessions from the API
    /// after sending the uplink.
    pub(super) activations: BTreeMap<String, wire::DeviceActivation>,
    /// Each device's LoRaWAN class after the uplink, keyed by DevEUI.
    pub(super) classes: BTreeMap<String, String>,
}

/// Runs a test case on a new node.
///
/// * Errors: a message that explains why the test case could not be run.
pub(super) async fn run(case: &Case, net_id: &str) -> Result<Observed, String> {
    let net_id: NetId = net_id.parse().map_err(|error| format!("net_id: {error}"))?;
    let node = DemoNode::start(&case.region, net_id).await.map_err(text)?;
    let observed = run_on_node(case, &node).await;
    node.stop().await;
    observed
}

async fn run_on_node(case: &Case, node: &DemoNode) -> Result<Observed, String> {
    provision(case, node).await?;
    let account = node.account("cases").await.map_err(text)?;
    let client = ClientConfig::new(mqtt::Version::V5, "cases");
    let client = client.account(&account.name, &account.password);
    let mut link = MqttClient::open(node.mqtt(), client, &["application/+/device/+/event/+"])
        .await
        .map_err(text)?;
    let mut observed = Observed::default();
    let Trigger::Uplink { phy_payload, tx_info, rx_info, .. } = &case.trigger;
    let radio = Gateways::open(node, case).await?;
    radio.push(&unhex(phy_payload)?, tx_info, rx_info).await?;
    let second = case.expect.downlink.iter().flatten().any(|wanted| wanted.alternatives.len() > 1);
    listen(&radio, &mut link, second, &mut observed).await?;
    read_sessions(case, node, &mut observed).await?;
    Ok(observed)
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

async fn provision(case: &Case, node: &DemoNode) -> Result<(), String> {
    let application = node.application("cases").await.map_err(text)?;
    let [profile] = case.provision.device_profiles.as_slice() else {
        return Err("only one device profile is understood".into());
    };
    let supports_class_c = case.pre.iter().any(|step| {
matches!(step, Step::DevicePartialUpdate(one) if one.enabled_class.as_deref() == Some("C"))
});
    let profile = DeviceProfile { supports_class_c, ..profile_of(profile) };
    let profile_id = node.profile(profile).await.map_err(text)?;
    add_gateways(case, node).await?;
    let mut devices = case.provision.devices.clone();
    let mut queued: Vec<&Item> = Vec::new();
    for step in &case.pre {
        match step {
            Step::DevicePartialUpdate(update) => {
                let mut devices = devices.iter_mut();
                let Some(device) = devices.find(|device| device.dev_eui == update.dev_eui) else {
                    return Err(format!("no device {} to update", update.dev_eui));
                };
                device.device_session =
                    update.device_session.clone().or(device.device_session.take());
                device.enabled_class = update.enabled_class.clone().or(device.enabled_class.take());
                device.f_cnt_up = update.f_cnt_up.unwrap_or(device.f_cnt_up);
            }
            Step::DeviceProfileUpdate(update) => {
                let mut one = profile_of(update);
                one.id.clone_from(&profile_id);
                node.call("profile", ops::UpdateDeviceProfile(Box::new(one), None).into())
                    .await
                    .map_err(text)?;
            }
            Step::Enqueue(item) => queued.push(item),
        }
    }
    for device in &devices {
        let mut import = import_of(case, device, &application, &profile_id)?;
        let mine = || queued.iter().filter(|item| item.dev_eui == device.dev_eui);
        for item in mine().filter(|item| item.is_pending) {
            import.queue.push(ImportedItem { item: item_of(item)?, sent_at: None });
        }
        node.call("import", ops::ImportDevice(Box::new(import)).into()).await.map_err(text)?;
        for item in mine().filter(|item| !item.is_pending) {
            let enqueue = Operation::from(ops::Enqueue { item: item_of(item)?, flush: false });
            node.call("enqueue", enqueue).await.map_err(text)?;
        }
    }
    Ok(())
}

/// Registers the gateways. The node's first tenant stands for that of the devices.
async fn add_gateways(case: &Case, node: &DemoNode) -> Result<(), String> {
    let own = case.provision.devices.iter().find_map(|device| device.tenant.as_ref());
    let others = || case.provision.tenants.iter().filter(|tenant| Some(&tenant.name) != own);
    for other in others() {
        let tenant = wire::Tenant {
            name: other.name.clone(),
            can_have_gateways: true,
            private_gateways_up: other.private_gateways_up,
            private_gateways_down: other.private_gateways_down,
            ..wire::Tenant::default()
        };
        node.call("tenant", ops::CreateTenant(tenant).into()).await.map_err(text)?;
    }
    for gateway in &case.provision.gateways {
        let id = &gateway.gateway_id;
        let Some(other) = others().find(|other| gateway.tenant.as_ref() == Some(&other.name))
        else {
            node.gateway(id, id).await.map_err(text)?;
            continue;
        };
        let (gateway_id, name, tenant_id) = (id.clone(), id.clone(), other.name.clone());
        let one = wire::Gateway { gateway_id, name, tenant_id, ..wire::Gateway::default() };
        node.call("gateway", ops::CreateGateway(one).into()).await.map_err(text)?;
    }
    Ok(())
}

fn profile_of(profile: &Profile) -> DeviceProfile {
    DeviceProfile {
        name: profile.name.clone(),
        region: profile.region.clone(),
        mac_version: mac_version(&profile.mac_version),
        reg_params_revision: revision(&profile.reg_params_revision),
        adr_algorithm_id: profile.adr_algorithm_id.clone(),
        supports_otaa: profile.supports_otaa,
        // The server of the cases has the default channels alone, and steers from the first uplink.
        channel_plan: Some(String::new()),
        adr: Some(wire::AdrSettings { min_history: 1, ..wire::AdrSettings::default() }),
        device_status_req_interval: profile.device_status_req_interval,
        ..DeviceProfile::default()
    }
}

fn import_of(
    case: &Case,
    device: &Device,
    application: &str,
    profile: &str,
) -> Result<DeviceImport, String> {
    // The case of private gateways has a device of class B, but expects nothing of its class.
    let class = device.enabled_class.as_deref().filter(|_| case.provision.tenants.is_empty());
    if let Some(class) = class.filter(|class| *class == "B") {
        return Err(format!("class {class} is not listed as a feature"));
    }
    let session = device.device_session.as_ref();
    let keys = case.provision.keys.iter().find(|keys| keys.dev_eui == device.dev_eui);
    let skips = session.is_some_and(|session| session.skip_f_cnt_check);
    Ok(DeviceImport {
        device: wire::GivenDevice {
            dev_eui: device.dev_eui.clone(),
            application_id: Some(application.to_owned()),
            device_profile_id: Some(profile.to_owned()),
            is_disabled: Some(device.is_disabled),
            skip_fcnt_check: Some(device.skip_fcnt_check || skips),
            join_eui: Some(device.join_eui.clone()),
            ..wire::GivenDevice::default()
        },
        device_keys: keys.map(|keys| DeviceKeys {
            dev_eui: keys.dev_eui.clone(),
            nwk_key: keys.nwk_key.clone(),
            app_key: keys.app_key.clone(),
            ..DeviceKeys::default()
        }),
        session: session.map(|session| session_of(device, session)).transpose()?,
        ..DeviceImport::default()
    })
}

fn session_of(device: &Device, session: &Session) -> Result<ImportedSession, String> {
    let app_s_key = match &session.app_s_key {
        Some(key) if key.kek_label.is_empty() => key.aes_key.clone(),
        Some(key) => return Err(format!("a key wrapped by {}", key.kek_label)),
        // If the session has no AppSKey, the test case expects the event to contain the payload in
        // encrypted form.
        None => String::new(),
    };
    let requested_at = device.last_device_status_request_age_s.map(|age| {
        let now = SystemClock::start().now().wall;
        WallTime::from_unix_micros(now.unix_micros() - age * 1_000_000)
    });
    let channels: Vec<_> =
        session.enabled_uplink_channel_indices.iter().map(ToString::to_string).collect();
    Ok(ImportedSession {
        dev_addr: session.dev_addr.clone(),
        mac_version: mac_version(&session.mac_version),
        app_s_key,
        nwk_s_enc_key: session.nwk_s_enc_key.clone(),
        s_nwk_s_int_key: session.s_nwk_s_int_key.clone(),
        f_nwk_s_int_key: session.f_nwk_s_int_key.clone(),
        f_cnt_up: device.f_cnt_up,
        n_f_cnt_down: session.n_f_cnt_down,
        a_f_cnt_down: session.a_f_cnt_down,
        rx1_delay: session.rx1_delay,
        rx2_frequency: session.rx2_frequency,
        channels: channels.join("+"),
        status_requested_at: requested_at,
        ..ImportedSession::default()
    })
}

fn item_of(item: &Item) -> Result<QueueItem, String> {
    let expires_at = item.expires_in_s.map(|seconds| {
        let now = SystemClock::start().now().wall;
        WallTime::from_unix_micros(now.unix_micros() + seconds * 1_000_000)
    });
    Ok(QueueItem {
        id: item.id.clone(),
        dev_eui: item.dev_eui.clone(),
        confirmed: item.confirmed,
        f_port: item.f_port,
        data: STANDARD.encode(unhex(&item.data)?),
        is_pending: item.is_pending,
        f_cnt_down: item.f_cnt_down.unwrap_or(0),
        is_encrypted: item.is_encrypted,
        expires_at,
        ..QueueItem::default()
    })
}

/// The simulated gateways of a test case. Each gateway has one socket for uplinks and one for
/// downlinks.
struct Gateways {
    gateways: Vec<(String, GatewayEui, UdpSocket, UdpSocket)>,
}

impl Gateways {
    async fn open(node: &DemoNode, case: &Case) -> Result<Self, String> {
        let mut gateways = Vec::new();
        for gateway in &case.provision.gateways {
            let id: GatewayEui = gateway.gateway_id.parse().map_err(text)?;
            let mut sockets = Vec::new();
            for _ in 0..2 {
                let socket = UdpSocket::bind(("127.0.0.1", 0)).await.map_err(text)?;
                socket.connect(node.udp()).await.map_err(text)?;
                sockets.push(socket);
            }
            let (Some(down), Some(up)) = (sockets.pop(), sockets.pop()) else {
                return Err("no sockets".into());
            };
            down.send(&encode_pull_data(head(1, id))).await.map_err(text)?;
            acknowledged(&down, &Downstream::PullAck { token: 1 }).await?;
            gateways.push((gateway.gateway_id.clone(), id, up, down));
        }
        Ok(Self { gateways })
    }

    async fn push(&self, frame: &[u8], tx: &TxInfo, receptions: &[RxInfo]) -> Result<(), String> {
        for rx in receptions {
            let known = self.gateways.iter().find(|(name, ..)| *name == rx.gateway_id);
            let (_, id, up, _) = known.ok_or_else(|| format!("no gateway {}", rx.gateway_id))?;
            let rxpk = Rxpk {
                phy_payload: bytes::Bytes::copy_from_slice(frame),
                gateway_time: None,
                gps_time: None,
                frequency_hz: tx.freq_hz,
                modulation: modulation(tx)?,
                rssi_dbm: Some(rx.rssi),
                #[allow(clippy::cast_possible_truncation, reason = "tenths of a decibel")]
                snr_ddb: Some((rx.snr * 10.0).round() as i16),
                channel: 0,
                rf_chain: 0,
                antenna: 0,
                board: None,
                tmst: Some(UPLINK_TMST),
                crc: CrcStatus::Ok,
            };
            let push = PushData { rxpks: vec![rxpk], ..PushData::default() };
            up.send(&push.encode(head(2, *id))).await.map_err(text)?;
            acknowledged(up, &Downstream::PushAck { token: 2 }).await?;
        }
        Ok(())
    }

    /// Waits until any of the simulated gateways receives a PULL_RESP. To test the RX2 window, pass
    /// `true` for `second`. The gateway then rejects the RX1 downlink, which makes the node retry
    /// in RX2.
    async fn downlink(&self, second: bool) -> Result<(String, Txpk), String> {
        let mut buffers = vec![[0; 4096]; self.gateways.len()];
        let waits = self.gateways.iter().zip(&mut buffers).map(|((name, id, _, down), buffer)| {
            Box::pin(async move {
                let length = down.recv(buffer).await.map_err(text)?;
                let downward = parse_downstream(&buffer[..length]).map_err(text)?;
                let Downstream::PullResp { token, txpk } = downward else {
                    return Err(format!("unexpected {downward:?}"));
                };
                // Reject the RX1 downlink, so that the server also sends the RX2 downlink.
                if second {
                    let reply = TxReply { status: TxStatus::CollisionPacket, power_used_dbm: None };
                    down.send(&reply.encode(head(token, *id))).await.map_err(text)?;
                }
                Ok((name.clone(), txpk))
            })
        });
        futures_util::future::select_all(waits).await.0
    }
}

const fn head(token: u16, gateway: GatewayEui) -> Header {
    Header { version: Version::V2, token, gateway }
}

async fn acknowledged(socket: &UdpSocket, wanted: &Downstream) -> Result<(), String> {
    let mut buffer = [0; 4096];
    let length = timeout(ACK_TIMEOUT, socket.recv(&mut buffer)).await;
    let length = length.map_err(|_| "no answer over UDP".to_owned())?.map_err(text)?;
    let seen = parse_downstream(&buffer[..length]).map_err(text)?;
    if seen == *wanted { Ok(()) } else { Err(format!("{seen:?} instead of {wanted:?}")) }
}

/// Converts a test case's LoRa modulation parameters to the gateway protocol's `Modulation` type.
pub(super) fn modulation(tx: &TxInfo) -> Result<Modulation, String> {
    let code_rate = match (tx.modu.as_str(), tx.cr.as_str()) {
        ("LORA", "4/5") => CodeRate::Cr45,
        ("LORA", "4/6") => CodeRate::Cr46,
        ("LORA", "4/7") => CodeRate::Cr47,
        ("LORA", "4/8") => CodeRate::Cr48,
        (modulation, rate) => return Err(format!("modulation {modulation} {rate}")),
    };
    Ok(Modulation::Lora { spreading_factor: tx.sf, bandwidth_hz: tx.bw_hz, code_rate })
}

/// Collects the node's events and downlinks until the [`SILENCE`] period has elapsed.
async fn listen(
    radio: &Gateways,
    link: &mut MqttClient,
    second: bool,
    observed: &mut Observed,
) -> Result<(), String> {
    let until = Instant::now() + SILENCE;
    loop {
        let first = observed.downlinks.is_empty();
        tokio::select! {
            message = link.message() => match message {
                Some(message) => observed.events.push(message),
                None => return Err("the MQTT connection ended".into()),
            },
            downlink = radio.downlink(second && first) => observed.downlinks.push(downlink?),
            () = tokio::time::sleep_until(until) => return Ok(()),
        }
    }
}

/// Reads each device's session state and LoRaWAN class through the API.
async fn read_sessions(
    case: &Case,
    node: &DemoNode,
    observed: &mut Observed,
) -> Result<(), String> {
    for device in &case.provision.devices {
        let dev_eui = device.dev_eui.clone();
        let activation = Operation::from(ops::GetActivation(dev_eui.clone()));
        let outcome = node.call("activation", activation).await.map_err(text)?;
        if let Outcome::Activation(ActivationDetails { device_activation: Some(activation) }) =
            outcome
        {
            observed.activations.insert(dev_eui.clone(), activation);
        }
        let found = node.call("device", ops::GetDevice(dev_eui.clone()).into()).await;
        if let Outcome::Device(found) = found.map_err(text)? {
            observed.classes.insert(dev_eui, found.class_enabled);
        }
    }
    Ok(())
}
