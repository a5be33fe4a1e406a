//! Creates the random datagrams that the simulated attacker sends.

use bytes::Bytes;
use gateway::semtech::{
    Header, PushData, Rxpk, TxReply, Upstream, Version, encode_pull_data, parse_upstream,
};
use lorawan::{
    Aes, CrcStatus, DataMessage, DevAddr, DevEui, DevNonce, Direction, EU868, FCtrl, GatewayEui,
    JoinEui, JoinRequest, Key, TxStatus,
};
use scenario::FaultKind;

use super::capture::{Capture, CapturedFrame};
use super::malformed::MalformedPool;
use super::{Channel, Datagram};
use crate::rng::Rng;

/// Probability that the attacker picks a recently intercepted frame to replay. Replaying a recent
/// frame is more likely to disturb the device, because the device might still be waiting for a
/// response.
const FRESH: f64 = 0.5;
/// An intercepted frame is considered recent until this many newer frames have been intercepted.
const FRESH_MAX: usize = 8;
/// Probability that the attacker replays an entire intercepted datagram, instead of putting its
/// frame into a new datagram.
const WHOLE: f64 = 0.3;
/// Probability that the attacker poses as an unregistered gateway when forging a datagram.
const STRANGE: f64 = 0.2;
/// Maximum number of bits that the attacker flips in one datagram.
const BITS_MAX: u64 = 3;

/// Creates the random datagrams of one attack.
pub(super) struct Generator {
    kind: FaultKind,
    rng: Rng,
    /// The EUIs of the gateways that the attacker impersonates. The last EUI belongs to an
    /// unregistered gateway.
    spoofed_euis: Vec<GatewayEui>,
    malformed: Option<MalformedPool>,
}

impl Generator {
    /// Prepares an attack of the given kind.
    ///
    /// * `spoofed_euis`: the EUIs of the gateways that the attacker impersonates. The list must not
    ///   be empty.
    pub(super) fn new(kind: FaultKind, mut rng: Rng, spoofed_euis: Vec<GatewayEui>) -> Self {
        let spoofed_eui = spoofed_euis.first().copied().unwrap_or_default();
        let malformed =
            (kind == FaultKind::Malformed).then(|| MalformedPool::new(&mut rng, spoofed_eui));
        Self { kind, rng, spoofed_euis, malformed }
    }

    /// Returns the next datagram of the attack. Returns `None` if the attack needs an intercepted
    /// frame, but the attacker has not intercepted any yet.
    pub(super) fn datagram(&mut self, capture: &Capture) -> Option<Datagram> {
        if let Some(malformed) = &self.malformed {
            let bytes = malformed.pick(&mut self.rng);
            return Some(Datagram { host: 0, channel: Channel::Up, bytes, genuine: false });
        }
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "the kinds that are no attack do not come here"
        )]
        match self.kind {
            FaultKind::Replay => self.replay(capture),
            FaultKind::BitFlips => self.turn_bits(capture),
            FaultKind::JoinFlood => self.join_request(capture),
            _ => self.forge(capture),
        }
    }

    fn replay(&mut self, capture: &Capture) -> Option<Datagram> {
        let (whole, heard) = (self.rng.chance(WHOLE), self.pick(capture)?);
        let host = self.host_of(heard.gateway);
        match host.filter(|_| whole) {
            Some(host) => {
                let bytes = heard.datagram.clone();
                Some(Datagram { host, channel: Channel::Up, bytes, genuine: true })
            }
            None => Some(self.push(heard.rxpk.clone(), true)),
        }
    }

    fn turn_bits(&mut self, capture: &Capture) -> Option<Datagram> {
        let (whole, heard) = (self.rng.chance(WHOLE), self.pick(capture)?);
        let host = self.host_of(heard.gateway).filter(|_| whole);
        let Some(host) = host else {
            let mut phy_payload = heard.rxpk.phy_payload.to_vec();
            self.flip(&mut phy_payload);
            let rxpk = Rxpk { phy_payload: phy_payload.into(), ..heard.rxpk.clone() };
            return Some(self.push(rxpk, true));
        };
        let mut bytes = heard.datagram.to_vec();
        self.flip(&mut bytes);
        // A flipped bit can turn the datagram into a PULL_DATA that carries a different gateway's
        // EUI. Discard a PULL_DATA with an altered EUI, because the bit-flip attack is not meant to
        // hijack another gateway's downlinks.
        if let Ok(Upstream::PullData(head)) = parse_upstream(&bytes)
            && head.gateway != heard.gateway
        {
            return None;
        }
        Some(Datagram { host, channel: Channel::Up, bytes: bytes.into(), genuine: true })
    }

    /// Returns a PUSH_DATA with a join-request. The attacker either replays an intercepted
    /// join-request or forges a new one with an invalid MIC.
    fn join_request(&mut self, capture: &Capture) -> Option<Datagram> {
        let (repeats, known) = (self.rng.chance(0.3), self.rng.chance(0.6));
        let place = self.rng.draw();
        if repeats {
            let heard = pick_of(&capture.joins, place)?;
            return Some(self.push(heard.rxpk.clone(), true));
        }
        let mut drawn = [0; 34];
        self.rng.fill(&mut drawn);
        let [.., a, b] = drawn;
        let dev_nonce = DevNonce(u16::from_be_bytes([a, b]));
        let stranger = JoinRequest {
            join_eui: JoinEui::from_be_bytes(part(&drawn[..8])),
            dev_eui: DevEui::from_be_bytes(part(&drawn[8..16])),
            dev_nonce,
        };
        let asked = match capture.devices.len() {
            count @ 1.. if known => {
                let place = usize::try_from(place % count as u64).unwrap_or(0);
                JoinRequest { dev_nonce, ..capture.devices[place] }
            }
            _ => stranger,
        };
        let key = Aes::new(&Key::from_bytes(part(&drawn[16..32])));
        let rxpk = self.on_air(capture, asked.encode(&key).into());
        Some(self.push(rxpk, false))
    }

    /// Returns a forged datagram that pretends to come from a gateway.
    fn forge(&mut self, capture: &Capture) -> Option<Datagram> {
        let kind = self.rng.below(100);
        let host = self.rng.index(self.spoofed_euis.len());
        let head = self.head(host);
        let datagram = |channel, bytes: Vec<u8>| Datagram {
            host,
            channel,
            bytes: bytes.into(),
            genuine: false,
        };
        Some(match kind {
            // This PULL_DATA makes the node send the gateway's downlinks to the attacker.
            0..25 => datagram(Channel::Down, encode_pull_data(head)),
            25..35 => {
                // This PULL_DATA comes from an unregistered gateway with a random EUI.
                let gateway = GatewayEui::from_be_bytes(self.rng.draw().to_be_bytes());
                datagram(Channel::Down, encode_pull_data(Header { gateway, ..head }))
            }
            35..60 => {
                let status = status(&mut self.rng);
                datagram(Channel::Down, TxReply { status, power_used_dbm: None }.encode(head))
            }
            _ => {
                let frame = self.made_up(capture)?;
                let rxpk = self.on_air(capture, frame);
                self.push(rxpk, false)
            }
        })
    }

    /// Returns a forged data frame with an invalid MIC. The frame contains either the DevAddr of a
    /// real device or a random DevAddr.
    fn made_up(&mut self, capture: &Capture) -> Option<Bytes> {
        let mut drawn = [0; 48];
        self.rng.fill(&mut drawn);
        let known = self.rng.chance(0.8);
        let (place, ahead) = (self.rng.draw(), self.rng.below(4));
        let (confirmed, acknowledges) = (self.rng.chance(0.5), self.rng.chance(0.2));
        let count = capture.counters.len();
        let of = usize::try_from(place % count.max(1) as u64).unwrap_or(0);
        let device = capture.counters.iter().nth(of).filter(|_| known);
        let device = device.map(|(dev_addr, fcnt)| (*dev_addr, *fcnt));
        let stranger = (DevAddr::from_u32(u32::from_be_bytes(part(&drawn[40..44]))), 0);
        let (dev_addr, fcnt) = device.unwrap_or(stranger);
        let keys = [&drawn[..16], &drawn[16..32]].map(|key| Aes::new(&Key::from_bytes(part(key))));
        let message = DataMessage {
            direction: Direction::Up,
            confirmed,
            dev_addr,
            fctrl: FCtrl { ack: acknowledges, ..FCtrl::default() },
            fcnt: u32::from(fcnt).wrapping_add(u32::try_from(ahead).unwrap_or(0)),
            f_opts: &[],
            f_port: Some(crate::world::fleet::device::PORT),
            payload: &drawn[32..40],
        };
        message.encode_1_0(&keys[0], &keys[1]).ok().map(Bytes::from)
    }

    /// Adds radio metadata, such as frequency and timestamp, to a forged frame. If the attacker has
    /// intercepted any frames, the function copies the radio metadata from one of them.
    fn on_air(&mut self, capture: &Capture, phy_payload: Bytes) -> Rxpk {
        let place = self.rng.draw();
        match pick_of(&capture.frames, place) {
            Some(heard) => Rxpk { phy_payload, ..heard.rxpk.clone() },
            None => Rxpk {
                phy_payload,
                gateway_time: None,
                gps_time: None,
                is_stored: false,
                frequency_hz: 868_100_000,
                modulation: EU868.modulation(5).expect("it is one of its data rates"),
                rssi_dbm: Some(-60),
                snr_ddb: Some(80),
                channel: 0,
                rf_chain: 0,
                antenna: 0,
                board: None,
                tmst: Some(0),
                crc: CrcStatus::Ok,
                extras: None,
            },
        }
    }

    /// Returns a PUSH_DATA that reports a frame with a strong signal. The PUSH_DATA carries the EUI
    /// of one of the impersonated gateways.
    fn push(&mut self, rxpk: Rxpk, genuine: bool) -> Datagram {
        let strange = self.rng.chance(STRANGE);
        let known = self.rng.index(self.spoofed_euis.len().saturating_sub(1).max(1));
        let host = if strange { self.spoofed_euis.len() - 1 } else { known };
        let [tmst @ .., _, _, _, _] = self.rng.draw().to_be_bytes();
        let rxpk = Rxpk {
            tmst: Some(u32::from_be_bytes(tmst)),
            rssi_dbm: Some(-30),
            snr_ddb: Some(120),
            ..rxpk
        };
        let push = PushData { rxpks: vec![rxpk], ..PushData::default() };
        let bytes = push.encode(self.head(host)).into();
        Datagram { host, channel: Channel::Up, bytes, genuine }
    }

    fn head(&mut self, host: usize) -> Header {
        let [token @ .., _, _, _, _, _, _] = self.rng.draw().to_be_bytes();
        let gateway = self.spoofed_euis[host];
        Header { version: Version::V2, token: u16::from_be_bytes(token), gateway }
    }

    /// Returns a random intercepted frame, preferably a recent one.
    fn pick<'l>(&mut self, capture: &'l Capture) -> Option<&'l CapturedFrame> {
        let (fresh, place) = (self.rng.chance(FRESH), self.rng.draw());
        let count = capture.frames.len();
        let from = if fresh { count.saturating_sub(FRESH_MAX) } else { 0 };
        let width = (count - from).max(1) as u64;
        capture.frames.get(from + usize::try_from(place % width).unwrap_or(0))
    }

    fn flip(&mut self, bytes: &mut [u8]) {
        let count = 1 + self.rng.below(BITS_MAX);
        for _ in 0..count {
            let bit = self.rng.index(bytes.len().max(1) * 8);
            if let Some(byte) = bytes.get_mut(bit / 8) {
                *byte ^= 1 << (bit % 8);
            }
        }
    }

    fn host_of(&self, gateway: GatewayEui) -> Option<usize> {
        self.spoofed_euis.iter().position(|spoofed_eui| *spoofed_eui == gateway)
    }
}

/// Returns a random status that a gateway can report in a TX_ACK.
pub(super) fn status(rng: &mut Rng) -> TxStatus {
    const ALL: [TxStatus; 6] = [
        TxStatus::Ok,
        TxStatus::TooLate,
        TxStatus::TooEarly,
        TxStatus::CollisionPacket,
        TxStatus::TxFreq,
        TxStatus::TxPower,
    ];
    ALL[rng.index(ALL.len())]
}

fn pick_of(ring: &std::collections::VecDeque<CapturedFrame>, place: u64) -> Option<&CapturedFrame> {
    let count = ring.len().max(1) as u64;
    ring.get(usize::try_from(place % count).unwrap_or(0))
}

/// Converts a slice to an array. Panics if the slice does not have exactly `LEN` bytes.
fn part<const LEN: usize>(bytes: &[u8]) -> [u8; LEN] {
    let mut part = [0; LEN];
    part.copy_from_slice(bytes);
    part
}
