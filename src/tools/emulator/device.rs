//! A simulated end device, which activates itself, sends uplinks, opens receive windows and answers
//! MAC commands.
//!
//! [`Device::join`] and [`Device::send`] each start an *exchange*, which is the complete process of
//! sending one frame and listening for a reply. Call [`Device::handle_frame`] when a downlink
//! transmission *begins*. Call [`Device::handle_timeout`] at the time returned by
//! [`Device::poll_timeout`]. After calling any of the device's methods, drain its output with
//! [`Device::poll_effect`]. If a downlink begins at the same instant as a timer expires, call
//! [`Device::handle_frame`] before `handle_timeout`.
//!
//! The device starts no exchange by itself. For LoRaWAN 1.1, class B and firmware updates, call
//! [`Device::send_own_uplink`] at the time returned by [`Device::own_uplink_due`].
//!
//! A device must finish sending one frame before it can start on the next. An exchange covers every
//! transmission of one frame, the receive windows after each transmission, and the delays between
//! retransmissions. Source: LoRaWAN 1.0.4 §3.3, §4, §6; 1.0.3 for older devices;
//! Lora-net/LoRaMac-node, `src/mac/LoRaMac.c` and `src/mac/LoRaMacAdr.c`.

use std::collections::VecDeque;

use bytes::Bytes;
use clock::{Duration, GpsTime, Instant};
use lorawan::{
    DataMessage, DevAddr, DevEui, Direction, FCtrl, JOIN_ACCEPT_DELAY1, JoinNonce, MicContext,
    RX2_AFTER_RX1, SessionKeys, UplinkMacCommand,
};

use crate::air::{OnAir, Signal, airtime};
use crate::app_layer::AppLayer;
use crate::beacon_timing::BeaconState;
use crate::channel_plan::{ChannelPlan, Tuning, TxChannel};
use crate::config::{AppUplink, DeviceConfig, MulticastGroup, SendError};
use crate::effect::{DeviceClass, DeviceEffect, DeviceStatus, Missed, Sent};
use crate::exchange::{Exchange, Message, PendingFrame, Phase, Reception, Window};
use crate::gps_clock::GpsClock;
use crate::multicast::Groups;
use crate::relay::{RXR_DELAY, RelayRole};
use crate::rng::Rng;
use crate::session::{BackOff, Session};

/// The overhead of a data frame's MACPayload in bytes: 7 for the FHDR (without FOpts) plus 1 for
/// FPort.
const MAC_HEADER_LEN: usize = 8;

/// A simulated end device. See the `device` module for usage.
#[derive(Clone, Debug)]
pub struct Device {
    pub(crate) config: DeviceConfig,
    pub(crate) rng: Rng,
    pub(crate) plan: ChannelPlan,
    pub(crate) session: Option<Session>,
    pub(crate) exchange: Option<Exchange>,
    pub(crate) last_join_nonce: Option<JoinNonce>,
    pub(crate) effects: VecDeque<DeviceEffect>,
    /// The class B or C downlink that the device is receiving.
    pub(crate) between_windows: Option<Reception>,
    /// The next DevNonce, for a device that uses a counter as its DevNonce. `None` if the counter
    /// is exhausted.
    pub(crate) next_dev_nonce: Option<u16>,
    /// The last RJcount1 that was sent; the first is 1.
    pub(crate) rj_count1: u16,
    /// The device must not transmit before this time, because of the duty cycle limit that the
    /// network has set.
    pub(crate) silent_until: Instant,
    pub(crate) clock: GpsClock,
    pub(crate) beacon: BeaconState,
    pub(crate) groups: Groups,
    pub(crate) app_layer: AppLayer,
    /// The class that the caller knows of.
    pub(crate) reported_class: DeviceClass,
    /// When an empty uplink is due, unless another uplink comes first.
    pub(crate) empty_uplink_at: Option<Instant>,
    /// [`Self::own_uplink_due`] is not before this time.
    pub(crate) own_uplinks_from: Instant,
    /// See [`Self::requests_heard`].
    pub(crate) requests_heard: u32,
}

impl Device {
    /// Creates a device. An ABP device has a session from the start.
    pub fn new(mut config: DeviceConfig) -> Self {
        config.data_rate = config.data_rate.max(config.region.min_dr(config.region.tx_param_setup));
        let mut device = Self {
            rng: Rng::new(config.seed),
            plan: ChannelPlan::new(config.region, config.channels.as_deref()),
            session: None,
            exchange: None,
            last_join_nonce: None,
            effects: VecDeque::new(),
            between_windows: None,
            next_dev_nonce: Some(0),
            silent_until: Instant::ZERO,
            rj_count1: 0,
            clock: GpsClock::default(),
            beacon: BeaconState::Idle,
            groups: Groups::default(),
            app_layer: AppLayer::default(),
            reported_class: if config.class_c { DeviceClass::C } else { DeviceClass::A },
            empty_uplink_at: None,
            own_uplinks_from: Instant::ZERO,
            requests_heard: 0,
            config,
        };
        device.personalise();
        for (id, group) in (0..).zip(&device.config.multicast) {
            device.groups.provision(id, Some(group.clone()));
        }
        device.update_class(Instant::ZERO);
        device
    }

    /// Provisions, replaces or removes a multicast group. Panics if `id` is above 3.
    pub fn set_multicast_group(&mut self, id: u8, group: Option<MulticastGroup>) {
        self.groups.provision(id, group);
        self.update_class(Instant::ZERO);
    }

    /// Starts sending an uplink.
    pub fn send(&mut self, now: Instant, uplink: AppUplink) -> Result<(), SendError> {
        self.check_free(now)?;
        let composed = self.compose(&uplink);
        // These MAC commands would take the payload's room until they are answered.
        if matches!(composed, Err(SendError::TooLong { .. })) && self.repeats_requests() {
            self.schedule_empty_uplink(now);
        }
        let message = composed?;
        self.empty_uplink_at = None;
        let session = self.session.as_mut().ok_or(SendError::Activation)?;
        let attempts_max = if uplink.confirmed {
            session.nb_trans.max(self.config.confirmed_tries)
        } else {
            session.nb_trans
        };
        session.next_fcnt_up = message.fcnt.checked_add(1);
        session.ack_due = None;
        session.answers.clear();
        session.rejoins.count_uplink(now);
        match self.config.adr.then(|| session.count_uplink()) {
            Some(BackOff::Power) => session.tx_power = 0,
            Some(BackOff::DataRate) => self.back_off(),
            Some(BackOff::None) | None => {}
        }
        self.begin(now, PendingFrame::Data(message), attempts_max)
    }

    /// Starts receiving a downlink. The frame's start time ([`OnAir::starts_at`]), not the time of
    /// this call, determines whether the frame hits a receive window. The device therefore receives
    /// the downlink even if this method is called slightly late. A beacon takes effect at once.
    ///
    /// * Errors: the reason why the device misses the frame. An error leaves the device unchanged.
    pub fn handle_frame(&mut self, frame: &OnAir, signal: Signal) -> Result<(), Missed> {
        if !frame.inverted_polarity && self.tracks_beacons() {
            return self.receive_beacon(frame);
        }
        let exchange = self.exchange.as_mut().ok_or(Missed::NotListening);
        match exchange.and_then(|exchange| exchange.begin_reception(frame, signal)) {
            Err(Missed::NotListening) => self.begin_reception_between_windows(frame, signal),
            other => other,
        }
    }

    /// Returns the device's next output event, or `None` if no event is pending.
    pub fn poll_effect(&mut self) -> Option<DeviceEffect> {
        self.effects.pop_front()
    }

    /// Returns the time at which to call [`Self::handle_timeout`] next, together with the name of
    /// that deadline. With a beacon or a multicast session, a device that is not busy has one, too.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let deadlines = [
            self.between_windows.as_ref().map(|one| (one.frame.ends_at(), "reception")),
            self.exchange.as_ref().map(Exchange::due),
            self.beacon_deadline().map(|at| (at, "beacon")),
            self.groups.poll_timeout().map(|at| (at, "multicast session")),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Advances the device's state if its timer has expired, for example by closing a receive
    /// window or retransmitting a frame.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.end_reception_between_windows(now);
        self.advance_exchange(now);
        self.groups.handle_timeout(now, &mut self.effects);
        self.update_beacon(now);
        self.update_class(now);
    }

    fn advance_exchange(&mut self, now: Instant) {
        let Some(exchange) = self.exchange.as_mut().filter(|exchange| exchange.due().0 <= now)
        else {
            return;
        };
        match &mut exchange.phase {
            Phase::Pausing { .. } => {
                // If the network has disabled every channel, the retransmission fails and the
                // device gives up on the frame.
                if self.transmit(now).is_err() {
                    self.finish(now, false);
                }
            }
            Phase::Listening { reception, .. } => match reception.take() {
                Some(reception) => {
                    let received = self.receive(&reception);
                    let over =
                        self.exchange.as_ref().is_none_or(|exchange| exchange.due().0 <= now);
                    // RX2 still opens if the frame received in RX1 was meant for another device.
                    if received || over {
                        self.finish(now, received);
                    }
                }
                None => self.finish(now, false),
            },
        }
    }

    /// Whether the device has a session.
    pub fn is_activated(&self) -> bool {
        self.session.is_some()
    }

    /// Whether the device is still transmitting a frame, waiting for a reply, or waiting to
    /// retransmit.
    pub fn is_busy(&self) -> bool {
        self.exchange.is_some()
    }

    /// Returns the opening times of the two receive windows that follow the latest transmission.
    /// These times can be in the past. The device receives a frame only if the frame begins at most
    /// [`WINDOW_TOLERANCE`](crate::WINDOW_TOLERANCE) before or after a window opens. If the device
    /// expects no downlink, the function returns `None` for both windows.
    pub fn windows_open_at(&self) -> [Option<Instant>; 2] {
        self.exchange.as_ref().map_or([None; 2], Exchange::windows_open_at)
    }

    /// The region whose parameters it follows.
    pub const fn region(&self) -> &'static lorawan::Region {
        self.config.region
    }

    /// DevEUI.
    pub fn dev_eui(&self) -> DevEui {
        self.config.dev_eui
    }

    /// The device's DevAddr; `None` without a session.
    pub fn dev_addr(&self) -> Option<DevAddr> {
        self.session.as_ref().map(|session| session.dev_addr)
    }

    /// The keys of the device's session, for checks in the simulator and in tests.
    pub fn session_keys(&self) -> Option<&SessionKeys> {
        self.session.as_ref().map(|session| &session.keys)
    }

    /// The frame counter of the next uplink.
    pub fn next_fcnt_up(&self) -> Option<u32> {
        self.session.as_ref().and_then(|session| session.next_fcnt_up)
    }

    /// The highest frame counter of a downlink that the device has accepted; NFCntDown in 1.1.
    pub fn last_fcnt_down(&self) -> Option<u32> {
        self.session.as_ref().and_then(|session| session.last_fcnt_down)
    }

    /// The highest AFCntDown that the device has accepted in a LoRaWAN 1.1 session.
    pub fn last_a_fcnt_down(&self) -> Option<u32> {
        self.session.as_ref().and_then(|session| session.last_a_fcnt_down)
    }

    /// What the device's clock shows: a time in 1980 until the network sets it.
    pub fn gps_time(&self, now: Instant) -> GpsTime {
        self.clock.time(now)
    }

    /// Data rate index, TXPower index and NbTrans of the device's uplinks.
    pub fn link_settings(&self) -> Option<(u8, u8, u8)> {
        self.session.as_ref().map(|session| (session.data_rate, session.tx_power, session.nb_trans))
    }

    /// The uplink channels that are enabled.
    pub fn enabled_channels(&self) -> Vec<u8> {
        self.plan.enabled().collect()
    }

    /// Whether the next uplink will contain an acknowledgement or answers to MAC commands.
    pub fn has_answers(&self) -> bool {
        self.session.as_ref().is_some_and(|session| {
            session.ack_due.is_some() || !session.answers.is_empty() || !session.sticky.is_empty()
        })
    }

    /// Whether the device repeats an answer in each uplink, until it hears a downlink.
    pub fn repeats_answers(&self) -> bool {
        self.session.as_ref().is_some_and(|session| !session.sticky.is_empty())
    }

    /// How many MAC requests of the network the device has heard, known to it or not.
    pub const fn requests_heard(&self) -> u32 {
        self.requests_heard
    }

    pub(crate) fn report(&mut self, status: DeviceStatus) {
        self.effects.push_back(DeviceEffect::Status(status));
    }

    pub(crate) fn reset_channels(&mut self) {
        self.plan = ChannelPlan::new(self.config.region, self.config.channels.as_deref());
    }

    pub(crate) fn check_free(&self, now: Instant) -> Result<(), SendError> {
        if self.exchange.is_some() {
            return Err(SendError::Busy);
        }
        if now < self.silent_until {
            return Err(SendError::DutyCycle { until: self.silent_until });
        }
        Ok(())
    }

    /// The room for FOpts and the payload at the session's data rate, in bytes.
    pub(crate) fn payload_len_max(&self) -> usize {
        let Some(session) = &self.session else { return 0 };
        let room = self.config.region.max_payload(session.data_rate, self.uplink_dwell_time());
        room.map_or(0, |room| usize::from(room.frm_payload))
    }

    fn repeats_requests(&self) -> bool {
        self.needs_time()
            || self.ping_slot_info_req().is_some()
            || self.session.as_ref().is_some_and(|session| !session.indications.is_empty())
    }

    /// Builds the data frame for `uplink`, without changing the device.
    fn compose(&self, uplink: &AppUplink) -> Result<Message, SendError> {
        let session = self.session.as_ref().ok_or(SendError::Activation)?;
        if uplink.f_port == Some(0) || uplink.f_port.is_none() && !uplink.payload.is_empty() {
            return Err(SendError::Port);
        }
        let requests: Vec<UplinkMacCommand> = [
            (uplink.link_check, UplinkMacCommand::LinkCheckReq),
            (uplink.device_time || self.needs_time(), UplinkMacCommand::DeviceTimeReq),
        ]
        .into_iter()
        .filter_map(|(wanted, request)| wanted.then_some(request))
        .chain(self.ping_slot_info_req())
        .collect();
        let f_opts = session.f_opts(&requests);
        let len = uplink.payload.len();
        let max = self.payload_len_max().saturating_sub(f_opts.len());
        if len > max {
            return Err(SendError::TooLong { len, max });
        }
        Ok(Message {
            confirmed: uplink.confirmed,
            fctrl: FCtrl {
                adr: self.config.adr,
                adr_ack_req: self.config.adr && session.adr_ack_req(),
                ack: session.ack_due.is_some(),
                class_b: self.class_b_bit(),
                ..FCtrl::default()
            },
            fcnt: session.next_fcnt_up.ok_or(SendError::FCntExhausted)?,
            f_opts,
            f_port: uplink.f_port,
            payload: uplink.payload.to_vec(),
            conf_fcnt: session.ack_due.unwrap_or(0),
        })
    }

    /// Sets up the state for sending a new join-request or data frame, then transmits the frame for
    /// the first time.
    pub(crate) fn begin(
        &mut self,
        now: Instant,
        pending: PendingFrame,
        attempts_max: u8,
    ) -> Result<(), SendError> {
        self.exchange = Some(Exchange {
            pending,
            phase: Phase::Pausing { until: now },
            attempts: 0,
            attempts_max,
            sent_at: now,
            acked: false,
            got_downlink: false,
        });
        self.transmit(now).inspect_err(|_| self.exchange = None)
    }

    /// Transmits the pending frame on a random channel, and schedules the receive windows.
    fn transmit(&mut self, now: Instant) -> Result<(), SendError> {
        let Some(exchange) = &self.exchange else { return Err(SendError::NoChannel) };
        let joining = matches!(exchange.pending, PendingFrame::Join { .. });
        let attempt = exchange.attempts.saturating_add(1);
        let session = self.session.as_ref().filter(|_| !joining);
        let data_rate = match (&exchange.pending, session) {
            (PendingFrame::Rejoin { data_rate, .. }, _) => *data_rate,
            (_, Some(session)) => session.data_rate,
            (_, None) => self.config.data_rate,
        };
        let tx_power = session.map_or(0, |session| session.tx_power);
        let (region, params) = (self.config.region, session.and_then(|one| one.tx_params));
        let max_eirp_dbm = params.map_or(region.max_eirp_dbm, |one| one.max_eirp_dbm);
        let choice = self.plan.choose(data_rate, &mut self.rng).ok_or(SendError::NoChannel)?;
        let (sent, phy_payload) = match &exchange.pending {
            PendingFrame::Join { dev_nonce } => {
                (Sent::Join { dev_nonce: *dev_nonce }, self.join_request(*dev_nonce))
            }
            PendingFrame::Rejoin { rejoin_type, rj_count, phy_payload, .. } => {
                let sent = Sent::Rejoin { rejoin_type: *rejoin_type, rj_count: *rj_count };
                (sent, phy_payload.clone())
            }
            PendingFrame::Data(message) => {
                (Sent::Data { fcnt: message.fcnt, attempt }, self.seal(message, choice)?)
            }
        };
        let len = u8::try_from(phy_payload.len()).unwrap_or(u8::MAX);
        let frame = OnAir {
            phy_payload,
            frequency_hz: choice.uplink_hz,
            modulation: choice.modulation,
            inverted_polarity: false,
            eirp_dbm: region.uplink_eirp_dbm(tx_power).unwrap_or(0)
                + (max_eirp_dbm - region.max_eirp_dbm),
            starts_at: now,
            airtime: airtime(choice.modulation, len, true),
        };
        self.between_windows = None;
        let ended = frame.ends_at();
        self.keep_duty_cycle(ended, frame.airtime);
        let windows = self.windows(ended, choice, sent);
        if let Some(exchange) = self.exchange.as_mut() {
            exchange.attempts = attempt;
            exchange.sent_at = ended;
            exchange.phase = Phase::Listening { windows, reception: None };
        }
        self.effects.push_back(DeviceEffect::Transmit { frame, sent });
        Ok(())
    }

    fn seal(&self, message: &Message, choice: TxChannel) -> Result<Bytes, SendError> {
        let session = self.session.as_ref().ok_or(SendError::Activation)?;
        let data = DataMessage {
            direction: Direction::Up,
            confirmed: message.confirmed,
            dev_addr: session.dev_addr,
            fctrl: message.fctrl,
            fcnt: message.fcnt,
            f_opts: &message.f_opts,
            f_port: message.f_port,
            payload: &message.payload,
        };
        let context = MicContext {
            conf_fcnt: message.conf_fcnt,
            tx_dr: choice.data_rate,
            tx_ch: choice.index,
        };
        let max = usize::from(u8::MAX) - MAC_HEADER_LEN;
        let too_long = SendError::TooLong { len: message.payload.len(), max };
        let of_relay = self.relay_ciphers(message.f_port);
        of_relay
            .as_ref()
            .unwrap_or(&session.ciphers)
            .seal(&data, context)
            .map(Bytes::from)
            .map_err(|_| too_long)
    }

    /// Computes the two receive windows that follow a transmission. The `ended` argument is the
    /// time at which the transmission ends. After a rejoin-request, the windows have the delay of a
    /// join and the session's other settings.
    fn windows(&self, ended: Instant, choice: TxChannel, sent: Sent) -> [Option<Window>; 2] {
        let joining = matches!(sent, Sent::Join { .. });
        let region = self.config.region;
        let (delay, offset, rx2_hz, rx2_dr) = match self.session.as_ref().filter(|_| !joining) {
            Some(session) => (
                Duration::from_secs(u64::from(session.rx_delay)),
                session.rx1_dr_offset,
                session.rx2_hz,
                session.rx2_dr,
            ),
            None => (JOIN_ACCEPT_DELAY1, 0, region.rx2_frequency_hz, region.rx2_dr),
        };
        let delay = if matches!(sent, Sent::Rejoin { .. }) { JOIN_ACCEPT_DELAY1 } else { delay };
        let params = self.session.as_ref().filter(|_| !joining).and_then(|one| one.tx_params);
        let rx1 = self.plan.rx1(choice, offset, params.is_some_and(|one| one.downlink_dwell_time));
        if self.config.relay == Some(RelayRole::EndDevice) {
            // The wake-on-radio channel is taken to be that of the uplink.
            let rxr = self.plan.rx1(choice, 0, false);
            let rxr = rxr.map(|tuning| Tuning { frequency_hz: choice.uplink_hz, ..tuning });
            return [rxr.map(|tuning| Window { opens: ended + RXR_DELAY, tuning }), None];
        }
        let rx2 = self.plan.rx2(rx2_hz, rx2_dr);
        [
            rx1.map(|tuning| Window { opens: ended + delay, tuning }),
            rx2.map(|tuning| Window { opens: ended + delay + RX2_AFTER_RX1, tuning }),
        ]
    }

    fn keep_duty_cycle(&mut self, ended: Instant, airtime: Duration) {
        let exponent = self.session.as_ref().map_or(0, |session| session.max_duty_cycle);
        let share = 1_u32.checked_shl(u32::from(exponent)).unwrap_or(u32::MAX);
        self.silent_until = ended + airtime.saturating_mul(share - 1);
    }

    /// Schedules a retransmission of the current frame, or completes the exchange if no
    /// retransmission is due. This function is called when the device has stopped listening for a
    /// reply to a transmission.
    fn finish(&mut self, now: Instant, received: bool) {
        let Some(mut exchange) = self.exchange.take() else { return };
        let PendingFrame::Data(message) = &exchange.pending else {
            // A successful join needs no event here, because the device emitted `Joined` when it
            // processed the join-accept.
            match (received, exchange.pending) {
                (true, _) => {}
                (false, PendingFrame::Rejoin { .. }) => self.report(DeviceStatus::RejoinUnanswered),
                (false, _) => self.effects.push_back(DeviceEffect::JoinFailed),
            }
            return;
        };
        exchange.got_downlink |= received;
        let satisfied = if message.confirmed { exchange.acked } else { received };
        if !satisfied && message.confirmed && self.config.slows_retransmissions {
            let len = message.f_opts.len() + message.payload.len();
            self.slow_retransmission(exchange.attempts, exchange.attempts_max, len);
        }
        if satisfied || exchange.attempts >= exchange.attempts_max {
            let (fcnt, acked, received) = (message.fcnt, exchange.acked, exchange.got_downlink);
            self.effects.push_back(DeviceEffect::Done { fcnt, acked, got_downlink: received });
            if self.session.take_if(Session::count_unanswered_rekey).is_some() {
                self.report(DeviceStatus::SessionAbandoned);
            }
            return;
        }
        // RETRANSMIT_TIMEOUT is 1 to 3 s. An unconfirmed frame can be retransmitted without any
        // delay.
        let least = if message.confirmed { 1_000_000 } else { 0 };
        let pause = least + u64::from(self.rng.below(2_000_000));
        let until = (now + Duration::from_micros(pause)).max(self.silent_until);
        exchange.phase = Phase::Pausing { until };
        self.exchange = Some(exchange);
    }

    pub(crate) fn uplink_dwell_time(&self) -> bool {
        let params = self.session.as_ref().and_then(|session| session.tx_params);
        params.map_or(self.config.region.tx_param_setup, |params| params.uplink_dwell_time)
    }

    pub(crate) fn min_dr(&self) -> u8 {
        self.config.region.min_dr(self.uplink_dwell_time())
    }
}
