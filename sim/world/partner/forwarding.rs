//! The partner as the forwarding network: it runs a packet forwarder that hears the cluster's
//! devices. The checkers see its datagrams as if the node that has called had exchanged them.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::WallTime;
use futures_channel::mpsc::UnboundedReceiver;
use futures_channel::oneshot;
use futures_util::StreamExt as _;
use gateway::semtech::{Rxpk, Upstream, parse_upstream};
use lorawan::{Direction, Frame, GatewayEui, Modulation};
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::NodeId;
use openraft_rt::AsyncRuntime as _;
use serde_json::{Value, json};

use super::{NET_ID, Partner, bytes_of, is_success, result};
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::net::Sent;
use crate::oracle::PartnerFact;
use crate::runtime::{Runtime, locked, sleep_virtual};
use crate::world::fleet::Fleet;
use crate::world::machine::Machine;

const GATEWAY_ID: [u8; 4] = [0, 0, 0, 1];
/// So its copy comes now before, and now after the cluster's own window closes.
const DEDUPLICATION: Range<Duration> = Duration::ZERO..Duration::from_millis(250);
/// As long as one of Helium's.
const TOKEN_BYTES: usize = 96;
/// What its gateway needs before a window, and between two frames.
const LEAD: Duration = Duration::from_millis(60);
const POWER_DBM: i8 = 14;

/// What the partner knows of its gateway.
#[derive(Default)]
pub(super) struct Gateway {
    /// Its host, its address, its index in the fleet, and the true time at which the run begins.
    place: Option<(NodeId, IpAddr, usize, WallTime)>,
    /// The time and the counter of each uplink, by its token.
    uplinks: BTreeMap<Vec<u8>, (Duration, u32)>,
    /// When it sends.
    bookings: Vec<Range<Duration>>,
    /// Its air time in the whole run, by the lowest frequency of a sub-band.
    airtimes: BTreeMap<u32, Duration>,
    pull_resps: u16,
    tx_acks: BTreeMap<u16, oneshot::Sender<bool>>,
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is a frequency")]
pub(super) fn hertz(megahertz: &Value) -> Option<u32> {
    Some((megahertz.as_f64()? * 1e6).round() as u32)
}

impl Partner {
    /// The EUI that the cluster gives its gateway.
    pub(crate) fn gateway() -> GatewayEui {
        mac::partner_gateway(NET_ID, &GATEWAY_ID)
    }

    /// Takes the datagrams of its gateway from now on.
    pub(crate) fn start(
        &self,
        surroundings: (Vec<Machine>, Fleet),
        place: (NodeId, IpAddr, usize, WallTime),
        mut datagrams: UnboundedReceiver<Vec<u8>>,
    ) {
        self.0.surroundings.get_or_init(|| surroundings);
        locked(&self.0.state).gateway.place = Some(place);
        let partner = self.clone();
        madsim::task::spawn(async move {
            while let Some(datagram) = datagrams.next().await {
                partner.take_datagram(&datagram);
            }
        });
    }

    pub(super) fn host(&self) -> Option<NodeHandle> {
        Handle::current().get_node(locked(&self.0.state).gateway.place?.0)
    }

    /// Describes a datagram from or to its gateway.
    fn sent<'a>(&self, payload: &'a [u8]) -> Sent<'a> {
        let (node, address, ..) = locked(&self.0.state).gateway.place.expect("it has been started");
        let own = SocketAddr::new(address, 0);
        Sent { at: virtual_now(), node, from: own, to: own, payload }
    }

    fn take_datagram(&self, datagram: &[u8]) {
        match (parse_upstream(datagram), datagram) {
            (Ok(Upstream::PushData(_, push)), &[version, high, low, ..]) => {
                self.0.record.pushed(&self.sent(datagram));
                for rxpk in push.rxpks {
                    madsim::task::spawn(self.clone().forward(rxpk, [version, high, low, 1]));
                }
            }
            (_, &[_, high, low, 5, ref rest @ ..]) => {
                let text = String::from_utf8_lossy(rest.get(8..).unwrap_or_default());
                let is_ok = !text.contains("\"error\"") || text.contains("NONE");
                let token = u16::from_be_bytes([high, low]);
                if let Some(waiting) = locked(&self.0.state).gateway.tx_acks.remove(&token) {
                    waiting.send(is_ok).ok();
                }
            }
            _ => {}
        }
    }

    fn uplink_request(&self, rxpk: &Rxpk) -> Option<Value> {
        let (at, mut token) = (virtual_now(), vec![0; TOKEN_BYTES]);
        self.draw(|rng| rng.fill(&mut token));
        let gateway = &mut locked(&self.0.state).gateway;
        gateway.uplinks.insert(token.clone(), (at, rxpk.tmst?));
        let info = json!({"ID": hex::encode(GATEWAY_ID), "RSSI": rxpk.rssi_dbm,
            "SNR": rxpk.snr_ddb.map(|snr| f64::from(snr) / 10.0),
            "ULToken": hex::encode(&token), "DLAllowed": true});
        Some(json!({"PHYPayload": hex::encode_upper(&rxpk.phy_payload), "ULMetaData": {
            "DataRate": self.0.region.dr_of(rxpk.modulation, Direction::Up)?,
            "ULFreq": f64::from(rxpk.frequency_hz) / 1e6,
            "RecvTime": gateway.place?.3.saturating_add(at),
            "RFRegion": self.0.region.name,
            "FNSULToken": hex::encode(&token),
            "GWInfo": [info],
        }}))
    }

    /// A node that takes the request has acknowledged the frame, as with `push_ack`.
    async fn forward(self, rxpk: Rxpk, push_ack: [u8; 4]) {
        let Some(message) = self.uplink_request(&rxpk) else { return };
        sleep_virtual(self.draw(|rng| rng.between(&DEDUPLICATION))).await;
        let taken = |node: &str| self.0.record.datagram(node, &self.sent(&push_ack), None);
        let Some((node, answer)) = self.request(("PRStartReq", message.clone()), taken).await
        else {
            return;
        };
        if !is_success(&answer) {
            return;
        }
        if !answer["DLMetaData"].is_null() {
            if is_success(&self.take_downlink(&node, &answer, virtual_now()).await) {
                self.0.record.hit(Mark::JoinedAbroad);
            }
        } else if answer["Lifetime"].as_u64() > Some(0)
            && matches!(Frame::parse(&rxpk.phy_payload), Ok(Frame::Data(_)))
        {
            self.request(("XmitDataReq", message), |_| {}).await;
        }
    }

    /// Tries both windows, and answers with the one that its gateway has taken.
    ///
    /// * `asked_at`: when the node has sent the message.
    pub(super) async fn take_downlink(
        &self,
        node: &str,
        message: &Value,
        asked_at: Duration,
    ) -> Value {
        let meta = &message["DLMetaData"];
        let token = bytes_of(&meta["FNSULToken"]);
        let uplink = locked(&self.0.state).gateway.uplinks.get(&token).copied();
        let uplink = uplink.filter(|_| bytes_of(&meta["GWInfo"][0]["ULToken"]) == token);
        let wrong = uplink.is_none().then(|| format!("{node} returns other tokens: {meta}"));
        self.observe(PartnerFact::Checked(wrong));
        let Some(uplink) = uplink else { return result("XmitFailed") };
        for window in [1, 2] {
            let Some((token, pull_resp)) = self.pull_resp(message, uplink, window) else {
                continue;
            };
            let (sender, tx_ack) = oneshot::channel();
            let place = {
                let gateway = &mut locked(&self.0.state).gateway;
                gateway.tx_acks.insert(token, sender);
                gateway.place.map_or(0, |place| place.2)
            };
            self.0.record.datagram(node, &self.sent(&pull_resp), Some(asked_at));
            self.fleet().instruct(place, node, &pull_resp);
            if matches!(Runtime::timeout(LEAD, tx_ack).await, Ok(Ok(true))) {
                let (mut answer, field) = (result("Success"), format!("DLFreq{window}"));
                answer[&field] = meta[&field].clone();
                return answer;
            }
        }
        result("XmitFailed")
    }

    /// Books a window. Returns `None` if it is not offered, over, taken, or beyond the duty cycle.
    fn pull_resp(
        &self,
        message: &Value,
        (heard_at, tmst): (Duration, u32),
        window: u64,
    ) -> Option<(u16, Vec<u8>)> {
        let (meta, bytes) = (&message["DLMetaData"], bytes_of(&message["PHYPayload"]));
        let frequency_hz = hertz(&meta[format!("DLFreq{window}")])?;
        let dr = u8::try_from(meta[format!("DataRate{window}")].as_u64()?).ok()?;
        let modulation = self.0.region.modulation(dr)?;
        let Modulation::Lora { spreading_factor, bandwidth_hz, .. } = modulation else {
            return None;
        };
        let delay = Duration::from_secs(meta["RXDelay1"].as_u64()? + window - 1);
        let airtime = emulator::airtime(modulation, u8::try_from(bytes.len()).ok()?, false);
        let span = (heard_at + delay).saturating_sub(LEAD)..heard_at + delay + airtime;
        let gateway = &mut locked(&self.0.state).gateway;
        gateway.bookings.retain(|other| other.end > virtual_now());
        let is_taken = gateway.bookings.iter().any(|it| it.start < span.end && span.start < it.end);
        if is_taken || span.start < virtual_now() {
            return None;
        }
        if let Some(limit) = self.0.region.duty_cycle(frequency_hz) {
            let used =
                gateway.airtimes.entry(self.0.region.sub_band(frequency_hz)?.from_hz).or_default();
            *used = Some(*used + airtime).filter(|sum| *sum <= limit.allowed())?;
        }
        gateway.bookings.push(span);
        gateway.pull_resps += 1;
        let txpk = json!({"txpk": {
            "tmst": tmst.wrapping_add(u32::try_from(delay.as_micros()).ok()?),
            "freq": f64::from(frequency_hz) / 1e6, "rfch": 0, "powe": POWER_DBM, "modu": "LORA",
            "datr": format!("SF{spreading_factor}BW{}", bandwidth_hz / 1_000), "codr": "4/5",
            "ipol": true, "ncrc": true, "size": bytes.len(), "data": STANDARD.encode(&bytes),
        }});
        let [high, low] = gateway.pull_resps.to_be_bytes();
        Some((gateway.pull_resps, [&[2, high, low, 3], txpk.to_string().as_bytes()].concat()))
    }
}
