//! The protocol logic of one UDP listener for Semtech packet forwarders. The caller performs all
//! socket I/O.
//!
//! Call [`Server::handle_datagram`] for each datagram, [`Server::send`] for each downlink, and
//! [`Server::handle_timeout`] when [`Server::poll_timeout`] is due. After each of these calls,
//! drain [`Server::poll_output`]. The listener acknowledges datagrams even from unregistered
//! gateways, because an acknowledgement only confirms that the datagram arrived. The listener
//! discards the uplink frames of unregistered gateways, unless they are foreign ones.
//! Source: PROTOCOL.TXT §3-§6.
//!
//! Every downlink that [`Server::send`] accepted has exactly one outcome: [`Output::TxAck`], or
//! [`Output::TxAckTimeout`] after [`ACK_TIMEOUT`](crate::semtech::ACK_TIMEOUT). A TX_ACK that
//! arrives after the downlink's outcome has been reported produces an [`Output::StrayTxAck`].

use std::collections::VecDeque;
use std::net::SocketAddr;

use clock::{Duration, Instant};
use lorawan::{Downlink, DownlinkTiming, GatewayEui, Modulation, TxAck, TxStatus, Uplink};
use planted_bugs::Bug;

use super::context;
use super::datagram::{AckKind, Header, UpstreamKind, Version, encode_ack, split_upstream};
use super::in_flight::{InFlight, InFlightTable};
use super::push_data::PushData;
use super::radio::PHY_PAYLOAD_LEN_MAX;
use super::refusal::Refusal;
use super::return_address::AddressChange;
use super::rxpk::Rxpk;
use super::seen::{Path, SeenGateway, SeenList};
use super::stat::Stat;
use super::tx_ack::TxReply;
use super::txpk::{TxTiming, Txpk};
use crate::values::{Acknowledging, GatewayKind, GatewaySettings, PATH_AGE_MAX, SendError};

/// Maximum number of registered gateways that one listener remembers.
pub const REGISTERED_MAX: usize = 65_536;
/// Maximum number of foreign gateways that one listener remembers. One that is forgotten is still
/// heard, but gets no downlink until its next PULL_DATA.
pub const FOREIGN_MAX: usize = 65_536;
/// Maximum number of unregistered gateways that one listener remembers, so that an operator can see
/// them.
pub const UNREGISTERED_MAX: usize = 256;
/// The minimum lead time for retrying a PULL_RESP. If the server knows that the transmission is due
/// sooner, it skips the retry. Semtech's packet forwarders reject a PULL_RESP that arrives too
/// close to the transmission; the strictest require 42.5 ms of lead time. The 80 ms consist of 42.5
/// ms of lead time for the packet forwarder and 37.5 ms for network latency.
pub(crate) const RETRY_LEAD_MIN: Duration = Duration::from_millis(80);
/// Longest TX_ACK that is passed on to all other nodes, in bytes. A real one has fewer than 100.
const STRAY_TX_ACK_LEN_MAX: usize = 512;

/// An output of the listener.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// A datagram to send.
    Send {
        /// The address of the receiver.
        to: SocketAddr,
        /// The datagram to send.
        bytes: Vec<u8>,
    },
    /// A registered or foreign gateway has received a frame.
    Uplink(Uplink),
    /// A registered gateway has sent statistics.
    Stat {
        /// The gateway that sent the statistics.
        gateway: GatewayEui,
        /// The gateway's statistics.
        stat: Stat,
    },
    /// A gateway has accepted or rejected a downlink.
    TxAck(TxAck),
    /// A gateway did not send a TX_ACK in time, so the downlink has failed.
    TxAckTimeout {
        /// The gateway that did not respond.
        gateway: GatewayEui,
        /// The identifier of the downlink.
        downlink_id: u32,
    },
    /// A gateway has sent a PULL_DATA, which confirms the address for its downlinks.
    Pulled {
        /// The gateway that sent the PULL_DATA.
        gateway: GatewayEui,
        /// The arrival time of the gateway's previous PULL_DATA, or `None` if this is its first
        /// PULL_DATA.
        before: Option<Instant>,
    },
    /// A gateway has sent a TX_ACK that matches no downlink in flight on this listener. The TX_ACK
    /// might belong to a downlink that another node sent.
    StrayTxAck {
        /// The gateway that sent the TX_ACK.
        gateway: GatewayEui,
        /// The complete datagram. The caller should forward this TX_ACK to the node that sent the
        /// downlink. That node must then call [`Server::handle_stray_tx_ack`] with the datagram.
        datagram: Vec<u8>,
    },
    /// A gateway's PULL_DATA came from a new address.
    PathChanged {
        /// The gateway whose address has changed.
        gateway: GatewayEui,
        /// The new address for the gateway's downlinks.
        path: Path,
    },
    /// Two packet forwarders are using the same gateway EUI. The listener reports a duplicate
    /// gateway EUI only once, not for every datagram. A downlink that responds to an uplink is sent
    /// to the packet forwarder that received that uplink.
    DuplicateEui {
        /// The gateway EUI that the two packet forwarders share.
        gateway: GatewayEui,
        /// The addresses from which the two packet forwarders send PULL_DATA. The most recently
        /// used address comes first.
        addresses: [SocketAddr; 2],
    },
    /// A datagram has arrived from an unregistered gateway that was not seen before. The listener
    /// emits this event only once per gateway, unless the gateway drops out of the list of recently
    /// seen gateways.
    UnregisteredGateway {
        /// Gateway EUI.
        gateway: GatewayEui,
        /// The source address of the datagram.
        from: SocketAddr,
    },
    /// All or part of a datagram was rejected.
    Refused {
        /// The source address of the datagram.
        from: SocketAddr,
        /// The gateway EUI in the datagram; `None` if the datagram contains none.
        gateway: Option<GatewayEui>,
        /// The reason for the rejection.
        refusal: Refusal,
    },
}

/// The number of received datagrams, broken down by how they were handled. Each datagram is counted
/// in exactly one category.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DatagramStats {
    /// Number of PUSH_DATA datagrams with a valid body, including datagrams whose frames were
    /// rejected.
    pub push_data: u64,
    /// Number of PULL_DATA datagrams, from both registered and unregistered gateways.
    pub pull_data: u64,
    /// Number of TX_ACK datagrams that matched a downlink in flight.
    pub tx_ack: u64,
    /// Number of TX_ACK datagrams that matched no downlink in flight, because they were late,
    /// duplicated, forged, or meant for another node.
    pub tx_ack_unknown: u64,
    /// Number of datagrams that could not be decoded (see [`Refusal::Datagram`]).
    pub unreadable: u64,
}

/// One UDP listener for packet forwarders. See the documentation of the `server` module for
/// usage.
#[derive(Debug)]
pub struct Server {
    acknowledging: Acknowledging,
    registered: SeenList,
    foreign: SeenList,
    unregistered: SeenList,
    flights: InFlightTable,
    stats: DatagramStats,
    outputs: VecDeque<Output>,
}

impl Server {
    /// Creates a listener that has received nothing yet. By default, the listener acknowledges
    /// datagrams.
    ///
    /// * `seed`: the initial value for the 16-bit tokens in PULL_RESP datagrams. The caller must
    ///   choose a new random value each time the node boots.
    pub fn new(seed: u16) -> Self {
        Self {
            acknowledging: Acknowledging::All,
            registered: SeenList::new(REGISTERED_MAX),
            foreign: SeenList::new(FOREIGN_MAX),
            unregistered: SeenList::new(UNREGISTERED_MAX),
            flights: InFlightTable::new(seed),
            stats: DatagramStats::default(),
            outputs: VecDeque::new(),
        }
    }

    /// Configures which datagrams the listener acknowledges. A node does not acknowledge gateway
    /// datagrams while it is starting up or forming its cluster. During shutdown, the node first
    /// stops acknowledging PULL_DATA, and later stops acknowledging PUSH_DATA too. A listener
    /// processes every datagram, even when acknowledgements are turned off.
    pub fn set_acknowledging(&mut self, acknowledging: Acknowledging) {
        self.acknowledging = acknowledging;
    }

    /// Handles one received datagram.
    ///
    /// * `from`: the source address of the datagram, to which the acknowledgement is sent.
    /// * `kind_of`: says how to treat the gateway that the datagram names.
    pub fn handle_datagram(
        &mut self,
        now: Instant,
        from: SocketAddr,
        datagram: &[u8],
        kind_of: impl FnOnce(GatewayEui) -> GatewayKind,
    ) {
        let (header, kind, body) = match split_upstream(datagram) {
            Ok(parts) => parts,
            Err(_) if planted_bugs::planted(Bug::SilentRefusal) => return,
            Err(error) => {
                self.stats.unreadable += 1;
                return self.refuse(from, None, error.into());
            }
        };
        let sender = kind_of(header.gateway);
        self.note(now, from, header.gateway, sender);
        match kind {
            UpstreamKind::PushData => self.handle_push(now, from, header, body, sender),
            UpstreamKind::PullData => self.handle_pull(now, from, header, sender),
            UpstreamKind::TxAck => self.handle_tx_ack(now, from, header, (body, datagram)),
        }
    }

    /// Counts a PUSH_DATA that the caller keeps for [`Self::read_frames`].
    pub const fn count_waiting(&mut self) {
        self.stats.push_data += 1;
    }

    /// Returns the frames of a PUSH_DATA that has waited, and what is refused of it. Such a
    /// datagram gets no PUSH_ACK, and says nothing of how its gateway is now.
    pub fn read_frames(
        &mut self,
        now: Instant,
        from: SocketAddr,
        datagram: &[u8],
        kind_of: impl FnOnce(GatewayEui) -> GatewayKind,
    ) -> VecDeque<Output> {
        let earlier = self.outputs.len();
        if let Ok((header, UpstreamKind::PushData, body)) = split_upstream(datagram) {
            let push = PushData::parse(body).map(|push| PushData { stat: None, ..push });
            self.take_push(now, from, (header.gateway, kind_of(header.gateway)), push);
        }
        self.outputs.split_off(earlier)
    }

    /// Handles a TX_ACK that another node received from a gateway and forwarded to this node.
    ///
    /// * Returns whether the TX_ACK matches a downlink that is in flight on this listener.
    pub fn handle_stray_tx_ack(&mut self, now: Instant, datagram: &[u8]) -> bool {
        let Ok((header, UpstreamKind::TxAck, body)) = split_upstream(datagram) else {
            return false;
        };
        let Ok(reply) = TxReply::parse(body) else { return false };
        let Some(flight) = self.flights.remove(header.gateway, header.token) else { return false };
        self.complete(now, header.gateway, flight, &reply, None);
        true
    }

    /// Builds the PULL_RESP that asks a gateway to transmit `downlink`, and returns the datagram
    /// with its destination address. A later [`Output`] reports whether the gateway has accepted
    /// the downlink.
    ///
    /// * Errors: the downlink cannot be sent, for example because the gateway has sent no recent
    ///   PULL_DATA. If this function returns an error, [`Self::poll_output`] reports nothing about
    ///   the downlink.
    pub fn send(
        &mut self,
        now: Instant,
        downlink: &Downlink,
        settings: GatewaySettings,
    ) -> Result<(SocketAddr, Vec<u8>), SendError> {
        let len = downlink.phy_payload.len();
        if len == 0 || len > PHY_PAYLOAD_LEN_MAX {
            return Err(SendError::PayloadLength(len));
        }
        if matches!(downlink.modulation, Modulation::LrFhss { .. }) {
            return Err(SendError::Modulation);
        }
        let (source, _) = context::split(&downlink.context);
        let path = self
            .seen(downlink.gateway)
            .and_then(|entry| Some(entry.addresses.of_frame(now, entry.path?, source)));
        let path_age = path.map(|path| now.since(path.last_pull));
        let Some(path) = path.filter(|path| now.since(path.last_pull) <= PATH_AGE_MAX) else {
            return Err(SendError::NoPath { path_age });
        };
        let mut txpk = txpk_of(downlink, settings);
        if let Some(entry) = self.seen(downlink.gateway) {
            txpk.power_dbm = entry.powers.choose(txpk.power_dbm);
        }
        self.transmit(now, path, downlink.gateway, downlink.downlink_id, txpk)
            .ok_or(SendError::TooManyInFlight)
    }

    /// Returns the next output; `None` if there is none now.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Returns the next deadline for calling [`Self::handle_timeout`], and the name of that
    /// deadline.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.flights.next_deadline().map(|deadline| (deadline, "tx_ack"))
    }

    /// Reports every downlink whose TX_ACK did not arrive in time.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some((gateway, flight)) = self.flights.expire(now) {
            let InFlight { downlink_id, has_collided, .. } = flight;
            self.outputs.push_back(if has_collided {
                Output::TxAck(TxAck { gateway, downlink_id, status: TxStatus::CollisionPacket })
            } else {
                Output::TxAckTimeout { gateway, downlink_id }
            });
        }
    }

    /// Returns the address to which a gateway's downlinks are sent, even if the gateway's last
    /// PULL_DATA arrived long ago.
    pub fn path(&self, gateway: GatewayEui) -> Option<Path> {
        self.seen(gateway).and_then(|entry| entry.path)
    }

    /// Returns the information that this listener keeps about a gateway, whether or not the gateway
    /// is registered.
    pub fn seen(&self, gateway: GatewayEui) -> Option<&SeenGateway> {
        let lists = [&self.registered, &self.foreign, &self.unregistered];
        lists.into_iter().find_map(|list| list.entry(gateway))
    }

    /// Returns the registered gateways that have sent a datagram since this node booted, sorted by
    /// EUI. At most [`REGISTERED_MAX`] gateways are remembered.
    pub fn registered(&self) -> impl Iterator<Item = (GatewayEui, &SeenGateway)> {
        self.registered.iter()
    }

    /// Returns the foreign gateways that have sent a datagram most recently, sorted by EUI.
    pub fn foreign(&self) -> impl Iterator<Item = (GatewayEui, &SeenGateway)> {
        self.foreign.iter()
    }

    /// Returns the unregistered gateways that have recently sent a datagram, sorted by EUI. At most
    /// [`UNREGISTERED_MAX`] gateways are remembered.
    ///
    /// A newly registered gateway stays in this list until its next datagram arrives.
    pub fn unregistered(&self) -> impl Iterator<Item = (GatewayEui, &SeenGateway)> {
        self.unregistered.iter()
    }

    /// Returns the number of received datagrams, broken down by how they were handled.
    pub const fn stats(&self) -> DatagramStats {
        self.stats
    }

    /// Returns the number of downlinks that are awaiting a TX_ACK.
    pub fn in_flight(&self) -> usize {
        self.flights.len()
    }

    fn refuse(&mut self, from: SocketAddr, gateway: Option<GatewayEui>, refusal: Refusal) {
        self.outputs.push_back(Output::Refused { from, gateway, refusal });
    }

    /// Updates the entry of a gateway that has sent a datagram.
    fn note(&mut self, now: Instant, from: SocketAddr, gateway: GatewayEui, kind: GatewayKind) {
        let Self { registered, foreign, unregistered, .. } = self;
        let (list, others) = match kind {
            GatewayKind::Registered => (registered, [foreign, unregistered]),
            GatewayKind::Foreign => (foreign, [registered, unregistered]),
            GatewayKind::Unregistered => (unregistered, [registered, foreign]),
        };
        // The gateway might have been registered or deleted since its last datagram.
        let earlier = others.into_iter().find_map(|other| other.remove(gateway));
        let moved = earlier.map(|entry| list.insert(gateway, entry)).is_some();
        let is_new = list.touch(now, gateway, from);
        if (is_new || moved) && kind == GatewayKind::Unregistered {
            self.outputs.push_back(Output::UnregisteredGateway { gateway, from });
        }
    }

    fn seen_mut(&mut self, gateway: GatewayEui) -> Option<&mut SeenGateway> {
        let lists = [&mut self.registered, &mut self.foreign, &mut self.unregistered];
        lists.into_iter().find_map(|list| list.entry_mut(gateway))
    }

    fn acknowledge(&mut self, to: SocketAddr, kind: AckKind, header: Header) {
        let is_due = match self.acknowledging {
            Acknowledging::All | Acknowledging::Registered => true,
            Acknowledging::Frames => kind == AckKind::Push,
            Acknowledging::Nothing => false,
        };
        if is_due {
            let bytes = encode_ack(kind, header.version, header.token).to_vec();
            self.outputs.push_back(Output::Send { to, bytes });
        }
    }

    fn handle_push(
        &mut self,
        now: Instant,
        from: SocketAddr,
        header: Header,
        body: &[u8],
        sender: GatewayKind,
    ) {
        let (gateway, is_heard) = (header.gateway, sender != GatewayKind::Unregistered);
        // The listener acknowledges a datagram before it decodes the body. An acknowledgement means
        // that a datagram has arrived, not that it is valid.
        if is_heard || self.acknowledging != Acknowledging::Registered {
            self.acknowledge(from, AckKind::Push, header);
        }
        let push = PushData::parse(body);
        if let Some(entry) = self.seen_mut(gateway) {
            entry.pushes += 1;
            if let Ok(push) = &push {
                entry.frames += push.rxpks.len() as u64;
                if let Some(tmst) = push.rxpks.last().and_then(|last| last.tmst) {
                    entry.observe_counter(now, tmst);
                }
            }
        }
        self.stats.push_data += u64::from(push.is_ok());
        self.stats.unreadable += u64::from(push.is_err());
        self.take_push(now, from, (gateway, sender), push);
    }

    fn take_push(
        &mut self,
        now: Instant,
        from: SocketAddr,
        (gateway, sender): (GatewayEui, GatewayKind),
        push: Result<PushData, impl Into<Refusal>>,
    ) {
        let push = match push {
            Ok(push) => push,
            Err(error) => return self.refuse(from, Some(gateway), error.into()),
        };
        for error in push.refused {
            self.refuse(from, Some(gateway), error.into());
        }
        if let Some(error) = push.stat_refused {
            self.refuse(from, Some(gateway), Refusal::Stat(error));
        }
        if sender == GatewayKind::Unregistered {
            if !push.rxpks.is_empty() {
                let frames = push.rxpks.len();
                self.refuse(from, Some(gateway), Refusal::Unregistered { frames });
            }
            return;
        }
        if let Some(stat) = push.stat.filter(|_| sender == GatewayKind::Registered) {
            self.outputs.push_back(Output::Stat { gateway, stat });
        }
        let context =
            self.seen(gateway).map(|entry| entry.addresses.context(from)).unwrap_or_default();
        let uplink = |rxpk: Rxpk| rxpk.into_uplink(gateway, now, context.clone());
        self.outputs.extend(push.rxpks.into_iter().map(uplink).map(Output::Uplink));
    }

    fn handle_pull(&mut self, now: Instant, from: SocketAddr, header: Header, sender: GatewayKind) {
        let gateway = header.gateway;
        self.stats.pull_data += 1;
        self.acknowledge(from, AckKind::Pull, header);
        let path = Path { address: from, last_pull: now, version: header.version };
        let Some(entry) = self.seen_mut(gateway) else { return };
        entry.pulls += 1;
        let before = entry.path.replace(path);
        if before.is_some_and(|before| before.address == from) {
            entry.addresses.stay(now);
        }
        let moved = match before {
            Some(before) if before.address != from => entry.addresses.turn(before, path),
            Some(before) if before.version == header.version => AddressChange::Alternation,
            Some(_) | None => AddressChange::New,
        };
        let last_pull = before.map(|path| path.last_pull);
        self.outputs.push_back(Output::Pulled { gateway, before: last_pull });
        match moved {
            AddressChange::New => self.outputs.push_back(Output::PathChanged { gateway, path }),
            // A hotspot of Helium that moves to another router is polled by both for a while.
            AddressChange::DuplicateEui { .. } if sender == GatewayKind::Foreign => {}
            AddressChange::DuplicateEui { other } => {
                self.outputs.push_back(Output::DuplicateEui { gateway, addresses: [from, other] });
            }
            AddressChange::Alternation => {}
        }
    }

    fn handle_tx_ack(
        &mut self,
        now: Instant,
        from: SocketAddr,
        header: Header,
        (body, datagram): (&[u8], &[u8]),
    ) {
        let Header { gateway, token, .. } = header;
        let reply = match TxReply::parse(body) {
            Ok(reply) => reply,
            // If a TX_ACK cannot be decoded, the listener keeps waiting for a valid TX_ACK.
            Err(error) => {
                self.stats.unreadable += 1;
                return self.refuse(from, Some(gateway), error.into());
            }
        };
        let Some(flight) = self.flights.remove(gateway, token) else {
            self.stats.tx_ack_unknown += 1;
            self.refuse(from, Some(gateway), Refusal::UnknownToken { token });
            if datagram.len() <= STRAY_TX_ACK_LEN_MAX {
                let datagram = datagram.to_vec();
                self.outputs.push_back(Output::StrayTxAck { gateway, datagram });
            }
            return;
        };
        self.stats.tx_ack += 1;
        self.complete(now, gateway, flight, &reply, Some(from));
    }

    /// Handles a gateway's TX_ACK for a downlink that this listener sent.
    ///
    /// * `from`: the source address of the TX_ACK, or `None` if another node received the TX_ACK.
    fn complete(
        &mut self,
        now: Instant,
        gateway: GatewayEui,
        flight: InFlight,
        reply: &TxReply,
        from: Option<SocketAddr>,
    ) {
        let InFlight { downlink_id, .. } = flight;
        let (status, power_dbm) = (reply.status, flight.txpk.power_dbm);
        if let Some(entry) = self.seen_mut(gateway) {
            if status == TxStatus::Ok {
                entry.powers.accept(power_dbm);
            } else if status == TxStatus::TxPower {
                entry.powers.refuse(power_dbm);
            }
        }
        // An item whose ping slot is refused gets a new counter, so the device would take it twice.
        let is_ping_slot = matches!(flight.txpk.timing, TxTiming::Gps(_));
        if status == TxStatus::CollisionPacket && is_ping_slot && !flight.has_collided {
            return self.flights.await_second_ack(now, gateway, flight);
        }
        if status == TxStatus::TxPower && self.retry(now, gateway, flight, from) {
            return;
        }
        self.outputs.push_back(Output::TxAck(TxAck { gateway, downlink_id, status }));
    }

    /// Retries a downlink at a lower transmit power, after the gateway has rejected the requested
    /// power.
    ///
    /// * Returns `false` without retrying if time is too short, or if the gateway has rejected
    ///   every lower transmit power.
    fn retry(
        &mut self,
        now: Instant,
        gateway: GatewayEui,
        flight: InFlight,
        from: Option<SocketAddr>,
    ) -> bool {
        let InFlight { downlink_id, mut txpk, .. } = flight;
        let Some(entry) = self.seen(gateway) else { return false };
        let Some(latest) = entry.path else { return false };
        let path = from.map_or(latest, |from| entry.addresses.of_address(now, latest, from));
        let left = match txpk.timing {
            TxTiming::Counter(tmst) => entry.time_until(now, tmst),
            TxTiming::Immediately | TxTiming::Gps(_) => None,
        };
        if left.is_some_and(|left| left < RETRY_LEAD_MIN) {
            return false;
        }
        let once = left.is_some_and(|left| left < 2 * RETRY_LEAD_MIN);
        let Some(power_dbm) = entry.powers.next(txpk.power_dbm, once) else { return false };
        txpk.power_dbm = power_dbm;
        let Some((to, bytes)) = self.transmit(now, path, gateway, downlink_id, txpk) else {
            return false;
        };
        self.outputs.push_back(Output::Send { to, bytes });
        true
    }

    /// Assigns a token to a downlink and encodes the PULL_RESP. Returns `None` if too many
    /// downlinks are awaiting a TX_ACK.
    fn transmit(
        &mut self,
        now: Instant,
        path: Path,
        gateway: GatewayEui,
        downlink_id: u32,
        txpk: Txpk,
    ) -> Option<(SocketAddr, Vec<u8>)> {
        let token = self.flights.insert(now, gateway, downlink_id, txpk.clone())?;
        let bytes = txpk.encode(path.version, token);
        if path.version == Version::V1 {
            // Version 1 of the protocol has no TX_ACK, so immediately report the downlink as
            // successful.
            self.flights.remove(gateway, token);
            let status = TxStatus::Ok;
            self.outputs.push_back(Output::TxAck(TxAck { gateway, downlink_id, status }));
        }
        Some((path.address, bytes))
    }
}

/// Builds the `txpk` object for a downlink, applying the settings of the transmitting gateway.
fn txpk_of(downlink: &Downlink, settings: GatewaySettings) -> Txpk {
    let timing = match downlink.timing {
        DownlinkTiming::Immediately => TxTiming::Immediately,
        DownlinkTiming::Delay { tmst, delay } => {
            // The concentrator's counter has 32 bits and wraps, so the transmission time must wrap
            // too.
            let wrapped = delay.as_micros() % (1 << 32);
            let delay_us = u32::try_from(wrapped).unwrap_or(u32::MAX);
            TxTiming::Counter(tmst.wrapping_add(delay_us))
        }
        DownlinkTiming::Gps(at) => TxTiming::Gps(at),
    };
    let wanted_dbm = downlink.eirp_dbm.saturating_sub(settings.antenna_gain_db);
    Txpk {
        timing,
        frequency_hz: downlink.frequency_hz,
        rf_chain: settings.rf_chain.unwrap_or(downlink.rf_chain),
        antenna: downlink.antenna,
        board: context::split(&downlink.context).1,
        power_dbm: settings.power_max_dbm.map_or(wanted_dbm, |max| wanted_dbm.min(max)),
        modulation: downlink.modulation,
        inverted_polarity: true,
        no_crc: true,
        phy_payload: downlink.phy_payload.clone(),
    }
}
