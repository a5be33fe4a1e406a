//! Creates the random datagrams that the simulated attacker sends.

use bytes::Bytes;
use gateway::semtech::{
    Head, PushData, Rxpk, TxReply, Upward, Version, encode_pull_data, parse_upward,
};
use lorawan::{
    Aes, CrcStatus, DataMessage, DevAddr, DevEui, DevNonce, Direction, EU868, FCtrl, GatewayEui,
    JoinEui, JoinRequest, Key, TxStatus,
};
use scenario::FaultKind;

use super::loot::{Heard, Loot};
use super::rubbish::Rubbish;
use super::{Shot, Way};
use crate::dice::Dice;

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
pub(super) struct Arms {
    kind: FaultKind,
    dice: Dice,
    /// The EUIs of the gateways that the attacker impersonates. The last EUI belongs to an
    /// unregistered gateway.
    faces: Vec<GatewayEui>,
    rubbish: Option<Rubbish>,
}

impl Arms {
    /// Prepares an attack of the given kind.
    ///
    /// * `faces`: the EUIs of the gateways that the attacker impersonates. The list must not be
    ///   empty.
    pub(super) fn new(kind: FaultKind, mut dice: Dice, faces: Vec<GatewayEui>) -> Self {
        let face = faces.first().copied().unwrap_or_default();
        let rubbish = (kind == FaultKind::Malformed).then(|| Rubbish::new(&mut dice, face));
        Self { kind, dice, faces, rubbish }
    }

    /// Returns the next datagram of the attack. Returns `None` if the attack needs an intercepted
    /// frame, but the attacker has not intercepted any yet.
    pub(super) fn shot(&mut self, loot: &Loot) -> Option<Shot> {
        if let Some(rubbish) = &self.rubbish {
            let bytes = rubbish.pick(&mut self.dice);
            return Some(Shot { den: 0, way: Way::Up, bytes, genuine: false });
        }
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "the kinds that are no attack do not come here"
        )]
        match self.kind {
            FaultKind::Replay => self.replay(loot),
            FaultKind::BitFlips => self.turn_bits(loot),
            FaultKind::JoinFlood => self.ask_to_join(loot),
            _ => self.forge(loot),
        }
    }

    fn replay(&mut self, loot: &Loot) -> Option<Shot> {
        let (whole, heard) = (self.dice.chance(WHOLE), self.pick(loot)?);
        let den = self.den_of(heard.gateway);
        match den.filter(|_| whole) {
            Some(den) => {
                let bytes = heard.datagram.clone();
                Some(Shot { den, way: Way::Up, bytes, genuine: true })
            }
            None => Some(self.push(heard.rxpk.clone(), true)),
        }
    }

    fn turn_bits(&mut self, loot: &Loot) -> Option<Shot> {
        let (whole, heard) = (self.dice.chance(WHOLE), self.pick(loot)?);
        let den = self.den_of(heard.gateway).filter(|_| whole);
        let Some(den) = den else {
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
        if let Ok(Upward::PullData(head)) = parse_upward(&bytes)
            && head.gateway != heard.gateway
        {
            return None;
        }
        Some(Shot { den, way: Way::Up, bytes: bytes.into(), genuine: true })
    }

    /// Returns a PUSH_DATA with a join-request. The attacker either replays an intercepted
    /// join-request or forges a new one with an invalid MIC.
    fn ask_to_join(&mut self, loot: &Loot) -> Option<Shot> {
        let (repeats, known) = (self.dice.chance(0.3), self.dice.chance(0.6));
        let place = self.dice.draw();
        if repeats {
            let heard = pick_of(&loot.joins, place)?;
            return Some(self.push(heard.rxpk.clone(), true));
        }
        let mut drawn = [0; 34];
        self.dice.fill(&mut drawn);
        let [.., a, b] = drawn;
        let dev_nonce = DevNonce(u16::from_be_bytes([a, b]));
        let stranger = JoinRequest {
            join_eui: JoinEui::from_be_bytes(part(&drawn[..8])),
            dev_eui: DevEui::from_be_bytes(part(&drawn[8..16])),
            dev_nonce,
        };
        let asked = match loot.devices.len() {
            count @ 1.. if known => {
                let place = usize::try_from(place % count as u64).unwrap_or(0);
                JoinRequest { dev_nonce, ..loot.devices[place] }
            }
            _ => stranger,
        };
        let key = Aes::new(&Key::from_bytes(part(&drawn[16..32])));
        let rxpk = self.on_air(loot, asked.encode(&key).into());
        Some(self.push(rxpk, false))
    }

    /// Returns a forged datagram that pretends to come from a gateway.
    fn forge(&mut self, loot: &Loot) -> Option<Shot> {
        let kind = self.dice.below(100);
        let den = self.dice.index(self.faces.len());
        let head = self.head(den);
        let shot = |way, bytes: Vec<u8>| Shot { den, way, bytes: bytes.into(), genuine: false };
        Some(match kind {
            // This PULL_DATA makes the node send the gateway's downlinks to the attacker.
            0..25 => shot(Way::Down, encode_pull_data(head)),
            25..35 => {
                // This PULL_DATA comes from an unregistered gateway with a random EUI.
                let gateway = GatewayEui::from_be_bytes(self.dice.draw().to_be_bytes());
                shot(Way::Down, encode_pull_data(Head { gateway, ..head }))
            }
            35..60 => {
                let status = status(&mut self.dice);
                shot(Way::Down, TxReply { status, power_used_dbm: None }.encode(head))
            }
            _ => {
                let frame = self.made_up(loot)?;
                let rxpk = self.on_air(loot, frame);
                self.push(rxpk, false)
            }
        })
    }

    /// Returns a forged data frame with an invalid MIC. The frame contains either the DevAddr of a
    /// real device or a random DevAddr.
    fn made_up(&mut self, loot: &Loot) -> Option<Bytes> {
        let mut drawn = [0; 48];
        self.dice.fill(&mut drawn);
        let known = self.dice.chance(0.8);
        let (place, ahead) = (self.dice.draw(), self.dice.below(4));
        let (confirmed, acknowledges) = (self.dice.chance(0.5), self.dice.chance(0.2));
        let count = loot.counters.len();
        let of = usize::try_from(place % count.max(1) as u64).unwrap_or(0);
        let device = loot.counters.iter().nth(of).filter(|_| known);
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
            f_port: Some(super::super::mote::PORT),
            payload: &drawn[32..40],
        };
        message.encode_1_0(&keys[0], &keys[1]).ok().map(Bytes::from)
    }

    /// Adds radio metadata, such as frequency and timestamp, to a forged frame. If the attacker has
    /// intercepted any frames, the function copies the radio metadata from one of them.
    fn on_air(&mut self, loot: &Loot, phy_payload: Bytes) -> Rxpk {
        let place = self.dice.draw();
        match pick_of(&loot.frames, place) {
            Some(heard) => Rxpk { phy_payload, ..heard.rxpk.clone() },
            None => Rxpk {
                phy_payload,
                gateway_time: None,
                gps_time: None,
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
            },
        }
    }

    /// Returns a PUSH_DATA that reports a frame with a strong signal. The PUSH_DATA carries the EUI
    /// of one of the impersonated gateways.
    fn push(&mut self, rxpk: Rxpk, genuine: bool) -> Shot {
        let strange = self.dice.chance(STRANGE);
        let known = self.dice.index(self.faces.len().saturating_sub(1).max(1));
        let den = if strange { self.faces.len() - 1 } else { known };
        let [tmst @ .., _, _, _, _] = self.dice.draw().to_be_bytes();
        let rxpk = Rxpk {
            tmst: Some(u32::from_be_bytes(tmst)),
            rssi_dbm: Some(-30),
            snr_ddb: Some(120),
            ..rxpk
        };
        let push = PushData { rxpks: vec![rxpk], ..PushData::default() };
        let bytes = push.encode(self.head(den)).into();
        Shot { den, way: Way::Up, bytes, genuine }
    }

    fn head(&mut self, den: usize) -> Head {
        let [token @ .., _, _, _, _, _, _] = self.dice.draw().to_be_bytes();
        let gateway = self.faces[den];
        Head { version: Version::V2, token: u16::from_be_bytes(token), gateway }
    }

    /// Returns a random intercepted frame, preferably a recent one.
    fn pick<'l>(&mut self, loot: &'l Loot) -> Option<&'l Heard> {
        let (fresh, place) = (self.dice.chance(FRESH), self.dice.draw());
        let count = loot.frames.len();
        let from = if fresh { count.saturating_sub(FRESH_MAX) } else { 0 };
        let width = (count - from).max(1) as u64;
        loot.frames.get(from + usize::try_from(place % width).unwrap_or(0))
    }

    fn flip(&mut self, bytes: &mut [u8]) {
        let count = 1 + self.dice.below(BITS_MAX);
        for _ in 0..count {
            let bit = self.dice.index(bytes.len().max(1) * 8);
            if let Some(byte) = bytes.get_mut(bit / 8) {
                *byte ^= 1 << (bit % 8);
            }
        }
    }

    fn den_of(&self, gateway: GatewayEui) -> Option<usize> {
        self.faces.iter().position(|face| *face == gateway)
    }
}

/// Returns a random status that a gateway can report in a TX_ACK.
pub(super) fn status(dice: &mut Dice) -> TxStatus {
    const ALL: [TxStatus; 6] = [
        TxStatus::Ok,
        TxStatus::TooLate,
        TxStatus::TooEarly,
        TxStatus::CollisionPacket,
        TxStatus::TxFreq,
        TxStatus::TxPower,
    ];
    ALL[dice.index(ALL.len())]
}

fn pick_of(ring: &std::collections::VecDeque<Heard>, place: u64) -> Option<&Heard> {
    let count = ring.len().max(1) as u64;
    ring.get(usize::try_from(place % count).unwrap_or(0))
}

/// Converts a slice to an array. Panics if the slice does not have exactly `LEN` bytes.
fn part<const LEN: usize>(bytes: &[u8]) -> [u8; LEN] {
    let mut part = [0; LEN];
    part.copy_from_slice(bytes);
    part
}
