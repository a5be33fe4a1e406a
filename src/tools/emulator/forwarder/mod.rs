//! A simulated packet forwarder that behaves like Semtech's. It has two UDP sockets, a 32-bit
//! microsecond counter, a downlink queue, and a radio that is configured by a
//! [`crate::GlobalConf`]. With a [`GpsConfig`] it also serves class B.
//!
//! Call [`Forwarder::start`] first. Then call [`Forwarder::handle_frame`] when an uplink
//! transmission *ends*, and [`Forwarder::handle_datagram`] for each datagram from the server. Call
//! [`Forwarder::handle_timeout`] at the time returned by [`Forwarder::poll_timeout`]. After calling
//! any of the forwarder's methods, drain its output with [`Forwarder::poll_effect`]. A forwarder is
//! inactive until [`Forwarder::start`] is called, and becomes inactive again after
//! [`Forwarder::stop`].
//!
//! Source: PROTOCOL.TXT §2-§6, and lora_pkt_fwd.c of Lora-net/packet_forwarder 4.0.1 and of
//! Lora-net/sx1302_hal 2.1.0.

mod beacon;
mod config;
mod gps;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use clock::{Duration, GpsTime, Instant};
use gateway::semtech::{
    Downstream, Header, PushData, Rxpk, Stat, TxReply, TxTiming, Txpk, Version, encode_pull_data,
    parse_downstream,
};
use lorawan::{CrcStatus, GatewayEui, TxStatus};

pub use self::beacon::BeaconConf;
pub use self::config::ForwarderConfig;
pub use self::gps::GpsConfig;
use self::gps::{BEACON_DELAY, Gps};
use crate::air::{OnAir, Signal, airtime};
use crate::faults::{FaultInjector, Faults};
use crate::global_conf::{Concentrator, RxChannel};
use crate::jit_queue::{BeaconSlots, JitQueue, Start};
use crate::rng::Rng;

/// Maximum number of frames in one PUSH_DATA.
const FRAMES_PER_PUSH_MAX: usize = 8;
/// Time between two reads of the concentrator's buffer, as in the reference forwarder.
const FETCH_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum number of received frames in the concentrator's buffer. The limit mimics the small
/// receive buffer of a real concentrator.
const RECEIVED_MAX: usize = 64;
/// Maximum number of TX_ACK messages that [`Faults::ack_delay`] can hold back at the same time.
const DELAYED_MAX: usize = 64;
/// Maximum number of uplinks that are waiting to be sent to the server a second time. Sending an
/// uplink twice simulates a duplicated datagram. While 4,096 duplicates are pending, the forwarder
/// ignores requests to duplicate more uplinks.
const DUPLICATES_MAX: usize = 4_096;

/// Identifies one of the forwarder's two UDP sockets. Each socket has its own source port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Socket {
    /// The socket for PUSH_DATA and PUSH_ACK.
    Up,
    /// The socket for PULL_DATA, PULL_ACK, PULL_RESP and TX_ACK.
    Down,
}

/// An output of the simulated forwarder: an action for the caller to perform, or an event to
/// report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForwarderEffect {
    /// Sends a datagram to the server.
    Send {
        /// The socket that sends the datagram.
        socket: Socket,
        /// The datagram to send.
        bytes: Vec<u8>,
    },
    /// Sends a frame over the air. [`OnAir::starts_at`] is the scheduled start of the transmission.
    /// The start time is in the past if [`Forwarder::handle_timeout`] was called late.
    Transmit(OnAir),
    /// Sends a class B beacon over the air, if [`crate::GatewayClient::handle_beacon`] agrees.
    Beacon(OnAir),
    /// The forwarder has accepted or refused a PULL_RESP.
    Scheduled {
        /// The token of the PULL_RESP.
        token: u16,
        /// The status for the TX_ACK. An injected fault can still cause the TX_ACK to be lost.
        status: TxStatus,
    },
    /// The forwarder has dropped either a previously accepted downlink or a datagram. The forwarder
    /// does not report the loss to the server.
    Dropped {
        /// The reason for dropping the datagram or downlink.
        why: &'static str,
    },
}

/// Counts the frames and datagrams that a forwarder has handled since it was turned on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ForwarderCounts {
    /// Frames received from devices.
    pub received: u32,
    /// Frames forwarded to the server.
    pub forwarded: u32,
    /// PUSH_DATA sent.
    pub pushes: u32,
    /// PUSH_DATA acknowledged.
    pub push_acks: u32,
    /// PULL_DATA sent.
    pub pulls: u32,
    /// PULL_DATA acknowledged.
    pub pull_acks: u32,
    /// PULL_RESP received.
    pub downlinks: u32,
    /// Frames sent over the air.
    pub transmitted: u32,
}

/// A simulated packet forwarder. See the `forwarder` module for usage.
#[derive(Clone, Debug)]
pub struct Forwarder {
    config: ForwarderConfig,
    faults: FaultInjector,
    rng: Rng,
    counts: ForwarderCounts,
    /// The value of `counts` at the latest `stat` message.
    reported: ForwarderCounts,
    queue: JitQueue,
    gps: Gps,
    next_beacon: Option<OnAir>,
    /// The time at which the forwarder's latest transmission ends.
    sends_until: Instant,
    received: Vec<Rxpk>,
    delayed: VecDeque<(Instant, Vec<u8>)>,
    /// Uplinks that will be sent to the server a second time, to simulate duplicated datagrams. The
    /// map is keyed by pairs: the time at which to send the duplicate, and a unique sequence
    /// number.
    again: BTreeMap<(Instant, u64), Rxpk>,
    again_number: u64,
    /// The time at which the concentrator's counter started. The counter's initial value was
    /// `config.counter_at_zero`.
    counter_origin: Instant,
    push_token: Option<u16>,
    pull_token: Option<u16>,
    pull_acked_at: Option<Instant>,
    next_fetch: Option<Instant>,
    next_pull: Option<Instant>,
    next_stat: Option<Instant>,
    effects: VecDeque<ForwarderEffect>,
}

impl Forwarder {
    /// Creates a forwarder, which stays off until [`Self::start`] is called.
    pub fn new(config: ForwarderConfig) -> Self {
        let gps = config.gps.as_ref();
        let beacons = gps.filter(|_| !config.is_station()).and_then(|gps| gps.beacons.clone());
        Self {
            gps: Gps { at_zero: gps.map(|gps| gps.at_zero), beacons },
            next_beacon: None,
            rng: Rng::new(config.seed),
            faults: FaultInjector::new(config.seed),
            queue: JitQueue::new(config.conf.concentrator),
            sends_until: Instant::ZERO,
            config,
            counts: ForwarderCounts::default(),
            reported: ForwarderCounts::default(),
            received: Vec::new(),
            delayed: VecDeque::new(),
            again: BTreeMap::new(),
            again_number: 0,
            counter_origin: Instant::ZERO,
            push_token: None,
            pull_token: None,
            pull_acked_at: None,
            next_fetch: None,
            next_pull: None,
            next_stat: None,
            effects: VecDeque::new(),
        }
    }

    /// Turns the forwarder on. The forwarder sends its first PULL_DATA at once, before any
    /// PUSH_DATA.
    pub fn start(&mut self, now: Instant) {
        self.next_stat = Some(now + self.config.stat_interval);
        self.pull(now);
        self.plan_beacon(now);
    }

    /// Turns the forwarder off. All frames and datagrams that are queued in the forwarder are lost.
    pub fn stop(&mut self) {
        self.queue.clear();
        self.next_beacon = None;
        self.gps.beacons.take_if(|_| self.config.is_station());
        self.received.clear();
        self.delayed.clear();
        self.again.clear();
        self.effects.clear();
        self.counts = ForwarderCounts::default();
        self.reported = ForwarderCounts::default();
        (self.push_token, self.pull_token, self.pull_acked_at) = (None, None, None);
        (self.next_fetch, self.next_pull, self.next_stat) = (None, None, None);
    }

    /// Returns whether the forwarder is running.
    pub fn is_on(&self) -> bool {
        self.next_pull.is_some()
    }

    /// Returns the arrival time of the latest PULL_ACK, or `None` if no PULL_ACK has arrived since
    /// the forwarder was turned on.
    pub fn pull_acked_at(&self) -> Option<Instant> {
        self.pull_acked_at
    }

    /// Time between two PULL_DATA messages.
    pub fn keepalive(&self) -> Duration {
        self.config.keepalive
    }

    /// Sets the fault rates for all further downlinks.
    pub fn set_faults(&mut self, faults: Faults) {
        self.faults.faults = faults;
    }

    /// Sets what the GPS receiver says at [`Instant::ZERO`]. With `None`, it loses its fix.
    pub fn set_gps(&mut self, now: Instant, at_zero: Option<GpsTime>) {
        self.gps.at_zero = at_zero;
        self.plan_beacon(now);
    }

    /// Returns what the GPS receiver says; `None` without a fix.
    pub fn gps_time(&self, now: Instant) -> Option<GpsTime> {
        self.gps.time(now)
    }

    /// Sets the beacons that it sends while it has GPS time.
    pub fn set_beacons(&mut self, now: Instant, beacons: Option<BeaconConf>) {
        self.gps.beacons = beacons;
        self.plan_beacon(now);
    }

    fn plan_beacon(&mut self, now: Instant) {
        self.next_beacon = self.gps.next_beacon(now).filter(|_| self.is_on());
    }

    /// Sends the beacon if it is due.
    fn send_beacon(&mut self, now: Instant) {
        let Some(beacon) = self.next_beacon.take_if(|it| it.starts_at <= now) else { return };
        self.plan_beacon(now);
        // A frame can be in the way if it was queued before the receiver had its fix.
        if self.sends_until <= beacon.starts_at {
            self.sends_until = beacon.ends_at();
            self.effects.push_back(ForwarderEffect::Beacon(beacon));
        }
    }

    fn beacon_slots(&self) -> Option<BeaconSlots> {
        let beacon = self.next_beacon.as_ref()?;
        let next = self.counter(beacon.starts_at.saturating_sub(BEACON_DELAY));
        Some(if self.config.is_station() {
            BeaconSlots::unguarded(next, beacon)
        } else {
            BeaconSlots::guarded(next, self.config.conf.concentrator)
        })
    }

    /// Forgets the downlinks that have not begun.
    pub fn clear_queue(&mut self) {
        self.queue.clear();
    }

    /// Simulates a concentrator restart: sets the concentrator's counter to `counter`, and clears
    /// the downlink queue.
    pub fn reset_counter(&mut self, now: Instant, counter: u32) {
        self.counter_origin = now;
        self.config.counter_at_zero = counter;
        self.queue.clear();
    }

    /// Returns the value of the concentrator's microsecond counter. The counter wraps around every
    /// 71.6 minutes.
    pub fn counter(&self, now: Instant) -> u32 {
        let elapsed = now.since(self.counter_origin).as_micros() % (1 << 32);
        let elapsed = u32::try_from(elapsed).unwrap_or(u32::MAX);
        self.config.counter_at_zero.wrapping_add(elapsed)
    }

    /// Returns how many frames and datagrams the forwarder has handled since it was turned on.
    pub fn counts(&self) -> ForwarderCounts {
        self.counts
    }

    /// Gateway EUI.
    pub fn gateway(&self) -> GatewayEui {
        self.config.gateway
    }

    /// Handles a frame whose transmission has ended. The `tmst` reported to the server is the time
    /// at which the transmission ended ([`OnAir::ends_at`]), even if this function is called
    /// slightly late.
    ///
    /// * The forwarder ignores a frame that does not match any of its receive channels. A gateway
    ///   does not receive frames with inverted polarity, so it never overhears a downlink that
    ///   another gateway transmits.
    pub fn handle_frame(&mut self, now: Instant, frame: &OnAir, signal: Signal) {
        if !self.is_on() || self.received.len() >= RECEIVED_MAX {
            return;
        }
        let Some(rxpk) = self.rxpk(frame, signal) else { return };
        self.counts.received = self.counts.received.wrapping_add(1);
        self.received.push(rxpk);
        if self.next_fetch.is_none() {
            self.next_fetch = Some(now + FETCH_INTERVAL);
        }
    }

    /// Makes the forwarder send a received uplink at the given instant, in a PUSH_DATA of its own
    /// and with the `tmst` of its reception. After [`Self::handle_frame`] that is a datagram which
    /// the network delivers twice. Without it, it is a frame from a backlog.
    ///
    /// * `is_stored`: whether the forwarder says so, as Kerlink's does.
    pub fn forward_again(&mut self, frame: &OnAir, signal: Signal, at: Instant, is_stored: bool) {
        if self.is_on()
            && self.again.len() < DUPLICATES_MAX
            && let Some(rxpk) = self.rxpk(frame, signal)
        {
            self.again_number += 1;
            self.again.insert((at, self.again_number), Rxpk { is_stored, ..rxpk });
        }
    }

    /// Whether one of the forwarder's channels can receive a frame.
    pub fn can_hear(&self, frame: &OnAir) -> bool {
        self.rx_channel(frame).is_some()
    }

    fn rx_channel(&self, frame: &OnAir) -> Option<RxChannel> {
        let received = self.config.conf.rx_channel(frame.frequency_hz, frame.modulation);
        received.filter(|_| !frame.inverted_polarity)
    }

    /// Receives a datagram from the server.
    pub fn handle_datagram(&mut self, now: Instant, socket: Socket, datagram: &[u8]) {
        if !self.is_on() {
            return;
        }
        if datagram.first() != Some(&Version::V2.to_byte()) {
            return self.drop("version");
        }
        match (parse_downstream(datagram), socket) {
            (Ok(Downstream::PushAck { token }), Socket::Up) if self.push_token == Some(token) => {
                self.push_token = None;
                self.counts.push_acks += 1;
            }
            (Ok(Downstream::PullAck { token }), Socket::Down) if self.pull_token == Some(token) => {
                self.pull_token = None;
                self.pull_acked_at = Some(now);
                self.counts.pull_acks += 1;
            }
            (Ok(Downstream::PullResp { token, txpk }), Socket::Down) => {
                self.counts.downlinks += 1;
                self.handle_txpk(now, token, &txpk);
            }
            (Ok(_), Socket::Up | Socket::Down) => self.drop("unexpected"),
            // If the JSON is invalid or a field is missing, the reference forwarder logs a message
            // and sends no TX_ACK.
            (Err(error), Socket::Up | Socket::Down) => self.drop(error.reason()),
        }
    }

    /// Returns the forwarder's next output, or `None` if no output is pending.
    pub fn poll_effect(&mut self) -> Option<ForwarderEffect> {
        self.effects.pop_front()
    }

    /// Returns the time at which to call [`Self::handle_timeout`] next, together with the name of
    /// that deadline.
    pub fn poll_timeout(&self, now: Instant) -> Option<(Instant, &'static str)> {
        let transmission = self
            .queue
            .next_in_us(self.counter(now))
            .map(|micros| now + Duration::from_micros(u64::from(micros)));
        let delayed = self.delayed.iter().map(|(at, _)| *at).min();
        let again = self.again.keys().next().map(|(at, _)| *at);
        [
            (transmission, "transmission"),
            (self.next_beacon.as_ref().map(|beacon| beacon.starts_at), "beacon"),
            (delayed, "tx_ack"),
            (self.next_fetch, "fetch"),
            (again, "second forwarding"),
            (self.next_pull, "keepalive"),
            (self.next_stat, "stat"),
        ]
        .into_iter()
        .filter_map(|(at, why)| at.map(|at| (at, why)))
        .min_by_key(|(at, _)| *at)
    }

    /// Handles all deadlines that have passed.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some(queued) = self.queue.due(self.counter(now)) {
            // The transmission begins at its scheduled time, even if this function is called late.
            let late_us = self.counter(now).wrapping_sub(queued.tmst);
            let starts_at = now.saturating_sub(Duration::from_micros(u64::from(late_us)));
            self.send_beacon(starts_at);
            let silent_us = self.config.conf.concentrator.silent_before_us();
            if starts_at < self.sends_until + Duration::from_micros(silent_us.into()) {
                // The reference forwarder drops a frame if the radio is still transmitting the
                // previous frame, and logs "concentrator is currently emitting".
                self.drop("emitting");
                continue;
            }
            self.counts.transmitted = self.counts.transmitted.wrapping_add(1);
            let frame = OnAir { starts_at, ..queued.frame };
            self.sends_until = frame.ends_at();
            self.effects.push_back(ForwarderEffect::Transmit(frame));
        }
        self.send_beacon(now);
        while let Some(position) = self.delayed.iter().position(|(at, _)| *at <= now) {
            let bytes = self.delayed.remove(position).map(|(_, bytes)| bytes).unwrap_or_default();
            self.send(Socket::Down, bytes);
        }
        if self.next_pull.is_some_and(|at| at <= now) {
            self.pull(now);
        }
        let stat_due = self.next_stat.is_some_and(|at| at <= now);
        if stat_due {
            self.next_stat = Some(now + self.config.stat_interval);
        }
        if self.next_fetch.is_some_and(|at| at <= now) {
            self.next_fetch = None;
            let received = core::mem::take(&mut self.received);
            for frames in received.chunks(FRAMES_PER_PUSH_MAX) {
                self.counts.forwarded =
                    self.counts.forwarded.wrapping_add(u32::try_from(frames.len()).unwrap_or(0));
                self.push(frames.to_vec(), None);
            }
        }
        while let Some(first) = self.again.first_entry().filter(|first| first.key().0 <= now) {
            let rxpk = first.remove();
            self.push(vec![rxpk], None);
        }
        if stat_due {
            let stat = self.stat();
            self.push(Vec::new(), Some(stat));
        }
    }

    /// Builds the `rxpk` object that reports a received frame to the server. Returns `None` if none
    /// of the gateway's channels can receive the frame.
    fn rxpk(&self, frame: &OnAir, signal: Signal) -> Option<Rxpk> {
        let RxChannel { channel, rf_chain } = self.rx_channel(frame)?;
        let gps_time = self.gps.time(frame.ends_at());
        Some(Rxpk {
            phy_payload: frame.phy_payload.clone(),
            gateway_time: gps_time.map(GpsTime::to_wall),
            gps_time,
            is_stored: false,
            frequency_hz: frame.frequency_hz,
            modulation: frame.modulation,
            rssi_dbm: Some(signal.rssi_dbm),
            snr_ddb: Some(signal.snr_ddb),
            channel,
            rf_chain,
            antenna: 0,
            board: None,
            tmst: Some(self.counter(frame.ends_at())),
            crc: CrcStatus::Ok,
            extras: None,
        })
    }

    fn drop(&mut self, why: &'static str) {
        self.effects.push_back(ForwarderEffect::Dropped { why });
    }

    fn send(&mut self, socket: Socket, bytes: Vec<u8>) {
        self.effects.push_back(ForwarderEffect::Send { socket, bytes });
    }

    fn header(&self, token: u16) -> Header {
        Header { version: Version::V2, token, gateway: self.config.gateway }
    }

    fn pull(&mut self, now: Instant) {
        let token = self.rng.u16();
        self.pull_token = Some(token);
        self.next_pull = Some(now + self.config.keepalive);
        self.counts.pulls += 1;
        self.send(Socket::Down, encode_pull_data(self.header(token)));
    }

    fn push(&mut self, rxpks: Vec<Rxpk>, stat: Option<Stat>) {
        let token = self.rng.u16();
        self.push_token = Some(token);
        self.counts.pushes += 1;
        let push = PushData { rxpks, stat, ..PushData::default() };
        self.send(Socket::Up, push.encode(self.header(token)));
    }

    /// Reports what has happened since the previous report. lora_pkt_fwd.c resets its counters
    /// each time it reads them.
    fn stat(&mut self) -> Stat {
        let counts = self.counts;
        let before = core::mem::replace(&mut self.reported, counts);
        let received = counts.received.wrapping_sub(before.received);
        let pushes = u64::from(counts.pushes - before.pushes);
        let push_acks = u64::from(counts.push_acks - before.push_acks);
        let permille = (push_acks * 1_000).checked_div(pushes).unwrap_or(0);
        Stat {
            rx_received: Some(received),
            rx_ok: Some(received),
            rx_forwarded: Some(counts.forwarded.wrapping_sub(before.forwarded)),
            acknowledged_permille: u16::try_from(permille).ok(),
            downlinks_received: Some(counts.downlinks - before.downlinks),
            tx_sent: Some(counts.transmitted.wrapping_sub(before.transmitted)),
            ..Stat::default()
        }
    }

    fn handle_txpk(&mut self, now: Instant, token: u16, txpk: &Txpk) {
        let injected = self.faults.draw();
        let conf = &self.config.conf;
        if conf.concentrator == Concentrator::Sx1302 && conf.sender(txpk.rf_chain).is_none() {
            return self.drop("rf_chain");
        }
        let outcome = match injected.refused {
            Some(status) => Err(status),
            None => self.schedule(now, txpk),
        };
        let status = outcome.err().unwrap_or(TxStatus::Ok);
        self.effects.push_back(ForwarderEffect::Scheduled { token, status });
        if injected.ack_lost {
            return;
        }
        let reply = TxReply { status, power_used_dbm: outcome.ok().flatten() };
        let bytes = reply.encode(self.header(token));
        if injected.ack_delay.is_zero() {
            self.send(Socket::Down, bytes);
        } else if self.delayed.len() < DELAYED_MAX {
            self.delayed.push_back((now + injected.ack_delay, bytes));
        }
    }

    /// Checks a downlink and adds it to the concentrator's queue. The checks run in the same order
    /// as in the reference forwarder: timing, frequency, power, and finally a free time slot in the
    /// queue.
    ///
    /// * Returns the transmit power in dBm, if it differs from the requested power.
    fn schedule(&mut self, now: Instant, txpk: &Txpk) -> Result<Option<i8>, TxStatus> {
        let start = match txpk.timing {
            TxTiming::Immediately => Start::Immediately,
            TxTiming::Counter(tmst) => Start::Counter(tmst),
            TxTiming::Gps(time) => {
                let lead_us = self.gps.lead_us(now, time).ok_or(TxStatus::GpsUnlocked)?;
                Start::PingSlot(self.counter(now).wrapping_add(lead_us))
            }
        };
        let conf = &self.config.conf;
        // If the RF chain cannot send, the status is TX_FREQ.
        let radio = conf.sender(txpk.rf_chain).ok_or(TxStatus::TxFreq)?;
        if !(radio.tx_freq_min..=radio.tx_freq_max).contains(&txpk.frequency_hz) {
            return Err(TxStatus::TxFreq);
        }
        let wanted_dbm = txpk.power_dbm.saturating_sub(conf.antenna_gain);
        let power_dbm = conf.power(wanted_dbm).ok_or(TxStatus::TxPower)?;
        let len = u8::try_from(txpk.phy_payload.len()).unwrap_or(u8::MAX);
        let frame = OnAir {
            phy_payload: Bytes::clone(&txpk.phy_payload),
            frequency_hz: txpk.frequency_hz,
            modulation: txpk.modulation,
            inverted_polarity: txpk.inverted_polarity,
            eirp_dbm: power_dbm.saturating_add(conf.antenna_gain),
            starts_at: now,
            airtime: airtime(txpk.modulation, len, !txpk.no_crc),
        };
        self.queue.enqueue(self.counter(now), start, frame, self.beacon_slots())?;
        Ok((power_dbm != wanted_dbm).then_some(power_dbm))
    }
}
