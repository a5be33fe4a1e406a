//! Matches each downlink to the uplink that it responds to.
//!
//! The simulator knows the keys of all devices, so it can decrypt all downlinks. The simulator
//! matches a downlink to its uplink by timing, and does not trust what nodes or devices report.
//!
//! A gateway sends a downlink in a receive window, a whole number of seconds after the uplink. A
//! downlink's `tmst` is the value of the gateway's microsecond counter at the moment when the
//! receive window opens. To find the uplink, the simulator tries each possible receive delay, from
//! 1 to 16 s. For each possible receive delay, the simulator checks whether an uplink arrived
//! exactly that long before the downlink's `tmst`.
//!
//! In two cases, a downlink's `tmst` can be consistent with more than one uplink:
//!
//! * Two gateways share an EUI, and the node sends the downlink through the gateway that did not
//!   receive the uplink.
//! * A gateway's timestamp counter has jumped, and the downlink's `tmst` is still based on the old
//!   counter.
//!
//! If several uplinks match, the simulator prefers an uplink that arrived at the same gateway that
//! sends the downlink. When several uplinks match a downlink equally well, the simulator tries the
//! most recent uplink first.

mod groups;
mod keys;
mod relay;
mod session;

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::GpsTime;
use gateway::semtech::{Downstream, TxTiming, Txpk, Upstream, parse_downstream, parse_upstream};
use lorawan::{
    DataFrame, DevAddr, DevEui, DevNonce, EncryptedJoinAccept, FCntKind, Frame, GatewayEui, Key,
    SessionKeys,
};

pub use self::keys::{AbpSession, RegisteredKeys};
use self::session::{Session, each_of};
use crate::oracle::{Fact, Reading, Rejoin, Transmission};

/// Longest possible delay from the end of an uplink to the opening of RX2, in seconds. RX1 opens at
/// most 15 s after the uplink, and RX2 opens 1 s later.
const WINDOW_MAX_S: u32 = 16;
/// How long the simulator remembers that a gateway has received a frame. A node might send a
/// downlink as late as three minutes after the uplink. A gateway can delay the uplink by two
/// minutes, and a paused node can add another minute. A gateway's microsecond counter wraps around
/// only every 71 minutes, so it cannot repeat a value within these five minutes.
const RETENTION: Duration = Duration::from_secs(5 * 60);
/// Maximum number of received frames that the simulator remembers. A run with 100 gateways and
/// 10,000 devices reaches this limit after about a minute.
const RECEPTIONS_MAX: usize = 1 << 20;

/// Maximum number of forwarded frames whose content the simulator remembers. The simulator
/// remembers frames so that it can recognise them when the attacker replays them.
const FRAMES_MAX: usize = 1_024;

/// The decrypted content of a device's frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FrameContent {
    /// A join-request.
    Join {
        /// The device that wants to join.
        dev_eui: DevEui,
        /// The DevNonce of the join-request.
        dev_nonce: DevNonce,
        /// Set for a rejoin-request. `dev_nonce` is then its RJcount.
        rejoin: Option<Rejoin>,
    },
    /// A data uplink.
    Data {
        /// The decrypted uplink.
        reading: Reading,
        /// True if the device asks for an acknowledgement.
        confirmed: bool,
    },
}

/// One reception of a frame by a gateway: which gateway received it, when, and what the frame
/// contained.
#[derive(Debug)]
struct Reception {
    by: IpAddr,
    at: Duration,
    carried: Arc<FrameContent>,
}

/// Decrypts downlinks, and matches each downlink to the uplink that it responds to.
#[derive(Debug, Default)]
pub struct Decoder {
    groups: BTreeMap<DevAddr, groups::Group>,
    /// For each gateway that has had a GPS fix, its counter minus its GPS time, in microseconds.
    gps_offsets: BTreeMap<IpAddr, u32>,
    roots: BTreeMap<DevEui, RegisteredKeys>,
    gateways: BTreeMap<IpAddr, GatewayEui>,
    /// All frames that gateways have received. The map's key consists of the gateway's EUI, the
    /// frame's reception timestamp (`tmst`) and a sequence number.
    heard: BTreeMap<(GatewayEui, u32, u64), Reception>,
    /// A queue of the keys in `self.heard`, oldest first.
    ages: VecDeque<(GatewayEui, u32, u64)>,
    /// Number of frames that gateways have received so far.
    receptions: u64,
    /// Maps the encrypted bytes of each forwarded frame to its decrypted content. The next field,
    /// `overheard`, lists this map's keys from oldest to newest.
    frames: BTreeMap<Bytes, Arc<FrameContent>>,
    overheard: VecDeque<Bytes>,
    sessions: BTreeMap<DevAddr, Vec<Session>>,
    /// The end device's frame in each payload that a relay has forwarded.
    relayed: BTreeMap<Bytes, Arc<FrameContent>>,
    /// The end device's downlink in the last one to a relay, until it is taken.
    unwrapped: Option<TracedFact>,
    /// New session keys that [`Decoder::take_new_keys`] has not returned yet.
    new_keys: Vec<Key>,
}

impl FrameContent {
    /// Returns a short description of the frame for the trace.
    pub fn describe(&self) -> String {
        match self {
            Self::Join { dev_eui, dev_nonce, rejoin: Some(one) } => {
                format!("{:?} {} of {dev_eui}", one.kind, dev_nonce.0)
            }
            Self::Join { dev_eui, dev_nonce, .. } => format!("join {} of {dev_eui}", dev_nonce.0),
            Self::Data { reading, .. } => format!("up {} of {}", reading.f_cnt, reading.device),
        }
    }
}

/// Describes something that happened in the simulation. The string goes into the trace, and the
/// `Fact` goes to the invariant checkers.
type TracedFact = (String, Fact);

impl Decoder {
    /// Registers the keys of a device. Registering the same keys again has no effect.
    pub fn introduce(&mut self, dev_eui: DevEui, root: RegisteredKeys) {
        if let Some(AbpSession { dev_addr, keys, .. }) = &root.personal {
            self.add_session(dev_eui, *dev_addr, keys.clone());
        }
        self.roots.insert(dev_eui, root);
    }

    /// Returns the keys of a device that has been introduced.
    pub fn root_keys(&self, dev_eui: DevEui) -> Option<&RegisteredKeys> {
        self.roots.get(&dev_eui)
    }

    /// Returns the session keys that have been registered or derived since the last call.
    pub fn take_new_keys(&mut self) -> Vec<Key> {
        std::mem::take(&mut self.new_keys)
    }

    /// Registers the IP address and the EUI of a gateway. Several gateways can have the same EUI.
    pub fn introduce_gateway(&mut self, address: IpAddr, gateway: GatewayEui) {
        self.gateways.insert(address, gateway);
    }

    /// Records what a gateway's counter shows at a time of its GPS receiver.
    pub fn set_gps(&mut self, address: IpAddr, time: GpsTime, tmst: u32) {
        self.gps_offsets.insert(address, tmst.wrapping_sub(low_micros(time)));
    }

    /// Returns whether a device has LoRaWAN 1.1.
    pub fn is_1_1(&self, dev_eui: DevEui) -> bool {
        self.roots.get(&dev_eui).is_some_and(|root| root.capabilities.lorawan_1_1)
    }

    /// Returns the EUI of the gateway with this IP address.
    pub fn gateway_at(&self, address: IpAddr) -> Option<GatewayEui> {
        self.gateways.get(&address).copied()
    }

    /// Returns whether a device is allowed to reset its uplink frame counter without joining again.
    pub fn may_reset(&self, dev_eui: DevEui) -> bool {
        let personal = self.roots.get(&dev_eui).and_then(|root| root.personal.as_ref());
        personal.is_some_and(|personal| personal.may_reset)
    }

    /// Returns the next unused downlink frame counter of an ABP device.
    pub fn next_down(&self, dev_eui: DevEui, counter: FCntKind) -> u32 {
        let personal = self.roots.get(&dev_eui).and_then(|root| root.personal.as_ref());
        let sessions = personal.and_then(|personal| self.sessions.get(&personal.dev_addr));
        let own = sessions.into_iter().flatten().filter(|session| session.device == dev_eui);
        own.filter_map(|session| session.highest.get(&counter))
            .max()
            .map_or(0, |highest| highest + 1)
    }

    /// Records that a gateway has received a frame.
    ///
    /// * `by`: the IP address of the gateway.
    /// * `tmst`: the value of the gateway's microsecond counter when the reception of the frame
    ///   ended.
    pub fn heard(&mut self, at: Duration, by: IpAddr, tmst: u32, carried: &Arc<FrameContent>) {
        let old = |hearing: &Reception| hearing.at + RETENTION < at;
        while let Some(key) = self.ages.front()
            && (self.ages.len() >= RECEPTIONS_MAX || self.heard.get(key).is_none_or(old))
        {
            self.heard.remove(key);
            self.ages.pop_front();
        }
        let Some(gateway) = self.gateway_at(by) else { return };
        self.take_down((gateway, tmst), Reception { by, at, carried: Arc::clone(carried) });
    }

    fn take_down(&mut self, (gateway, tmst): (GatewayEui, u32), hearing: Reception) {
        self.receptions += 1;
        let key = (gateway, tmst, self.receptions);
        self.heard.insert(key, hearing);
        self.ages.push_back(key);
    }

    /// Returns the frames that were received with the given gateway EUI and timestamp. Several
    /// gateways can share one EUI.
    fn at(&self, gateway: GatewayEui, tmst: u32) -> impl Iterator<Item = &Reception> {
        let all = (gateway, tmst, 0)..=(gateway, tmst, u64::MAX);
        self.heard.range(all).map(|(_, hearing)| hearing)
    }

    /// Remembers the raw PHYPayload when a gateway forwards a frame to a node.
    pub fn overheard(&mut self, gateway: GatewayEui, tmst: u32, phy_payload: &Bytes) {
        let mut heard = self.at(gateway, tmst);
        // The function identifies a frame by its gateway and timestamp. If several recorded frames
        // match the gateway and timestamp, the simulator cannot tell which one was forwarded, so it
        // stores nothing.
        let (Some(hearing), None) = (heard.next(), heard.next()) else { return };
        let carried = Arc::clone(&hearing.carried);
        drop(heard);
        if self.frames.insert(phy_payload.clone(), carried).is_none() {
            self.overheard.push_back(phy_payload.clone());
        }
        if self.overheard.len() > FRAMES_MAX
            && let Some(oldest) = self.overheard.pop_front()
        {
            self.frames.remove(&oldest);
        }
    }

    /// Looks up a frame that a gateway has recently forwarded, and returns the decrypted uplink.
    /// Returns `None` if the frame is a join-request or is unknown.
    pub fn reading_of(&self, phy_payload: &Bytes) -> Option<&Reading> {
        match self.frames.get(phy_payload)?.as_ref() {
            FrameContent::Data { reading, .. } => Some(reading),
            FrameContent::Join { .. } => None,
        }
    }

    /// Parses a forged or corrupted PUSH_DATA, and records its frames as if a gateway had really
    /// received them. A node cannot tell a forged PUSH_DATA from a real one. If a forged PUSH_DATA
    /// contains a genuine uplink, the node might respond with a downlink. The simulator must be
    /// able to trace such a downlink back to its uplink.
    pub fn forged(&mut self, at: Duration, datagram: &[u8]) {
        let Ok(Upstream::PushData(head, push)) = parse_upstream(datagram) else { return };
        for rxpk in push.rxpks {
            let carried = self.frames.get(&rxpk.phy_payload).cloned();
            let (Some(carried), Some(tmst)) = (carried, rxpk.tmst) else { continue };
            if !self.at(head.gateway, tmst).any(|known| known.carried == carried) {
                let by = IpAddr::V4(std::net::Ipv4Addr::UNSPECIFIED);
                self.take_down((head.gateway, tmst), Reception { by, at, carried });
            }
        }
    }

    /// Analyses a datagram that a node sends to a gateway.
    ///
    /// * `from`: the name of the node.
    /// * `to`: the IP address of the gateway.
    /// * Errors: the datagram contains a downlink that matches no uplink, or whose MIC cannot be
    ///   verified with any device's keys.
    pub fn datagram(
        &mut self,
        from: &str,
        to: IpAddr,
        datagram: &[u8],
    ) -> Result<Option<TracedFact>, String> {
        let Some(gateway) = self.gateway_at(to) else { return Ok(None) };
        match parse_downstream(datagram) {
            Ok(Downstream::PullResp { token, txpk }) => {
                self.downlink((gateway, to), (from, token), &txpk).map(Some)
            }
            Ok(Downstream::PushAck { .. } | Downstream::PullAck { .. }) => Ok(None),
            Err(error) => Err(format!("unreadable datagram for gateway {gateway}: {error}")),
        }
    }

    fn downlink(
        &mut self,
        (gateway, to): (GatewayEui, IpAddr),
        by: (&str, u16),
        txpk: &Txpk,
    ) -> Result<TracedFact, String> {
        let mut how = how(gateway, by, txpk);
        let asked = how.tmst.map_or_else(Vec::new, |tmst| self.candidates(gateway, to, tmst));
        if let TxTiming::Gps(time) = txpk.timing {
            how.gps = Some(time);
            how.tmst = self.gps_offsets.get(&to).map(|by| by.wrapping_add(low_micros(time)));
        }
        if let Some(frame) = self.multicast(&txpk.phy_payload) {
            let text = format!(
                "multicast {} for {} through {gateway}{}",
                frame.f_cnt,
                frame.mc_addr,
                timing(&how)
            );
            return Ok((text, Fact::MulticastSent(how, frame)));
        }
        let frame = Frame::parse(&txpk.phy_payload);
        match frame.map_err(|error| format!("no frame for gateway {gateway}: {error}"))? {
            Frame::JoinAccept(accept) => self.join_accept(how, &asked, accept, &txpk.phy_payload),
            Frame::Data(data) if crate::world::partner::is_visitor(data.dev_addr) => {
                let text =
                    format!("down {} for visitor {} through {gateway}", data.fcnt, data.dev_addr);
                Ok((text, Fact::VisitorDownlinkSent(how, txpk.phy_payload.clone())))
            }
            Frame::Data(data) => self.data(how, &asked, &data, &txpk.phy_payload),
            other @ (Frame::JoinRequest(_) | Frame::Rejoin(_) | Frame::Proprietary(_)) => {
                Err(format!("a {:?} sent downwards to gateway {gateway}", other.mtype()))
            }
        }
    }

    /// Returns the uplinks that a downlink could be responding to, most likely first.
    ///
    /// * `tmst`: the value of the gateway's microsecond counter at which the downlink is to be
    ///   transmitted.
    fn candidates(&self, gateway: GatewayEui, to: IpAddr, tmst: u32) -> Vec<Arc<FrameContent>> {
        let begin = |seconds: u32| tmst.wrapping_sub(seconds * 1_000_000);
        let at = |tmst: u32| self.heard.range((gateway, tmst, 0)..=(gateway, tmst, u64::MAX));
        let mut receptions: Vec<&Reception> = (1..=WINDOW_MAX_S)
            .flat_map(|seconds| at(begin(seconds)).map(|(_, hearing)| hearing))
            .collect();
        receptions.sort_by_key(|hearing| (hearing.by != to, Reverse(hearing.at)));
        receptions.into_iter().map(|hearing| Arc::clone(&hearing.carried)).collect()
    }

    fn add_session(&mut self, device: DevEui, dev_addr: DevAddr, keys: SessionKeys) {
        let sessions = self.sessions.entry(dev_addr).or_default();
        if !sessions.iter().any(|session| session.keys == keys) {
            self.new_keys.extend(each_of(&keys));
            sessions.push(Session::new(device, keys));
        }
    }

    fn join_accept(
        &mut self,
        how: Transmission,
        asked: &[Arc<FrameContent>],
        accept: EncryptedJoinAccept<'_>,
        bytes: &Bytes,
    ) -> Result<TracedFact, String> {
        let gateway = how.gateway;
        let mut requests = asked.iter().filter_map(|carried| match carried.as_ref() {
            FrameContent::Join { dev_eui, dev_nonce, rejoin } => {
                Some((*dev_eui, *dev_nonce, *rejoin))
            }
            FrameContent::Data { .. } => None,
        });
        let answered = requests.find_map(|request| {
            let root = self.roots.get(&request.0)?;
            Some((request, root.join_eui, root.open(&accept, request)?))
        });
        let Some(((dev_eui, dev_nonce, rejoin), join_eui, (fields, keys))) = answered else {
            return Err(format!("a join-accept for gateway {gateway} that answers no request"));
        };

        self.add_session(dev_eui, fields.dev_addr, keys);
        let text = format!(
            "join-accept for {dev_eui} nonce {} through {gateway}: {}",
            dev_nonce.0, fields.dev_addr
        );
        let fact = Fact::JoinAcceptSent {
            how,
            join_eui,
            dev_eui,
            dev_nonce,
            rejoin,
            join_nonce: fields.join_nonce,
            bytes: bytes.clone(),
        };
        Ok((text, fact))
    }

    fn data(
        &mut self,
        how: Transmission,
        asked: &[Arc<FrameContent>],
        data: &DataFrame<'_>,
        bytes: &Bytes,
    ) -> Result<TracedFact, String> {
        let (dev_addr, gateway) = (data.dev_addr, how.gateway);
        let sessions = self.sessions.get_mut(&dev_addr).into_iter().flatten();
        let Some(((counter, f_cnt), session)) = sessions.into_iter().find_map(|session| {
            let uplink = acknowledged(asked, session.device).filter(|_| data.fctrl.ack);
            Some((session.verify(data, uplink.map_or(0, |one| one.f_cnt))?, session))
        }) else {
            return Err(format!("a downlink for {dev_addr} that no device's keys verify"));
        };

        let device = session.device;
        let ciphertexts = session.ciphertexts(data, bytes);
        let payload = session.payload(data, f_cnt);
        if let Some(inner) = session.wrapped_frame(data, f_cnt) {
            self.unwrapped = Some(self.unwrap(how.clone(), asked, &inner)?);
        }
        if let Some(payload) = &payload {
            self.learn_group(device, payload);
        }
        let acknowledges = if data.fctrl.ack {
            Some(acknowledged(asked, device).ok_or_else(|| {
                format!("an ACK for {device} through {gateway} that fits no confirmed uplink")
            })?)
        } else {
            None
        };
        let about = acknowledges.as_ref().map_or_else(String::new, |reading: &Reading| {
            format!(", acknowledges up {}", reading.f_cnt)
        });
        let port = data.f_port.map_or_else(|| "-".to_owned(), |port| port.to_string());

        let text = format!(
            "down {f_cnt} for {device} port {port} through {gateway}{about}{}",
            timing(&how)
        );
        let fact = Fact::DownlinkSent {
            how,
            device,
            dev_addr,
            f_cnt,
            counter,
            ciphertexts,
            payload,
            acknowledges,
        };
        Ok((text, fact))
    }
}

const fn timing(how: &Transmission) -> &str {
    match (how.gps, how.tmst) {
        (Some(_), _) => " in a ping slot",
        (None, None) => " at once",
        (None, Some(_)) => "",
    }
}

fn low_micros(time: GpsTime) -> u32 {
    u32::try_from(time.as_micros() % (1 << 32)).unwrap_or(0)
}

fn acknowledged(asked: &[Arc<FrameContent>], device: DevEui) -> Option<Reading> {
    asked.iter().find_map(|carried| match carried.as_ref() {
        FrameContent::Data { reading, confirmed: true } if reading.device == device => {
            Some(reading.clone())
        }
        FrameContent::Data { .. } | FrameContent::Join { .. } => None,
    })
}

/// Extracts a downlink's transmission time and radio parameters from a node's PULL_RESP.
fn how(gateway: GatewayEui, (node, token): (&str, u16), txpk: &Txpk) -> Transmission {
    let len = u8::try_from(txpk.phy_payload.len()).unwrap_or(u8::MAX);
    Transmission {
        node: node.to_owned(),
        gateway,
        token,
        tmst: match txpk.timing {
            TxTiming::Counter(tmst) => Some(tmst),
            TxTiming::Immediately | TxTiming::Gps(_) => None,
        },
        gps: None,
        frequency_hz: txpk.frequency_hz,
        power_dbm: txpk.power_dbm,
        modulation: txpk.modulation,
        len,
        airtime: emulator::airtime(txpk.modulation, len, !txpk.no_crc),
        written_at: None,
    }
}
