//! Runs a single test case against a newly started node. Registers the test case's devices and
//! gateways, sends its uplink, and records the node's response.

use std::collections::BTreeMap;
use std::time::Duration;

use api::wire::{self, ActivationDetails};
use api::{Operation, Outcome, ops};
use gateway::semtech::Txpk;
use lorawan::{NetId, TxStatus};
use mqtt::ClientConfig;
use tokio::time::Instant;

use super::super::embedded::DemoNode;
use super::super::mqtt_client::{Message, MqttClient};
use super::file::{Case, Queue, Trigger, text, unhex};
use super::gateways::{Gateways, modulation};
use super::multicast;
use super::provision::{add_devices, add_gateways};

/// The gateway's microsecond counter (`tmst`) at the end of the uplink.
pub(super) const UPLINK_TMST: u32 = 3_000_000;
/// How long the test runner collects events and downlinks after sending the uplink.
const SILENCE: Duration = Duration::from_secs(3);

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
    let application = node.application("cases").await.map_err(text)?;
    add_gateways(case, node).await?;
    let radio = Gateways::open(node, case).await?;
    add_devices(case, node, &radio, &application).await?;
    let account = node.account("cases").await.map_err(text)?;
    let client = ClientConfig::new(mqtt::Version::V5, "cases");
    let client = client.account(&account.name, &account.password);
    let mut link = MqttClient::open(node.mqtt(), client, &["application/+/device/+/event/+"])
        .await
        .map_err(text)?;
    let mut observed = Observed::default();
    multicast::provision(case, node, &application).await?;
    let first_reply = match &case.trigger {
        Trigger::Uplink { phy_payload, tx_info, rx_info, .. } => {
            let modulation = modulation(tx_info)?;
            let frame = unhex(phy_payload)?;
            radio.push(&frame, tx_info.freq_hz, modulation, Some(UPLINK_TMST), rx_info).await?;
            // Reject the RX1 downlink, so that the server also sends the RX2 downlink.
            let mut wanted = case.expect.downlink.iter().flatten();
            wanted.any(|one| one.alternatives.len() > 1).then_some(TxStatus::CollisionPacket)
        }
        // The node sends what is queued without being asked.
        Trigger::ServerSchedulerTick { queue: Queue::Multicast } => Some(TxStatus::Ok),
    };
    listen(&radio, &mut link, first_reply, &mut observed).await?;
    read_sessions(case, node, &mut observed).await?;
    Ok(observed)
}

/// Collects the node's events and downlinks until the [`SILENCE`] period has elapsed.
async fn listen(
    radio: &Gateways,
    link: &mut MqttClient,
    first_reply: Option<TxStatus>,
    observed: &mut Observed,
) -> Result<(), String> {
    let until = Instant::now() + SILENCE;
    loop {
        let reply = first_reply.filter(|_| observed.downlinks.is_empty());
        tokio::select! {
            message = link.message() => match message {
                Some(message) => observed.events.push(message),
                None => return Err("the MQTT connection ended".into()),
            },
            downlink = radio.downlink(reply) => observed.downlinks.push(downlink?),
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
        if let Outcome::Activation(ActivationDetails {
            device_activation: Some(activation), ..
        }) = outcome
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
