//! The uplinks that a device's stack wants to send without its application: rejoin-requests,
//! messages of the application layer packages, and empty frames that carry an ACK, the ClassB bit
//! or MAC commands. The caller starts them, so that it knows of every exchange.
//!
//! Source: Lora-net/LoRaMac-node, `LmHandler.c`.

use core::ops::Range;

use clock::{Duration, Instant};

use crate::config::{AppUplink, DeviceVersion, PackageVersion, SendError};
use crate::device::Device;

/// Spreads the uplinks of devices that have heard the same beacon. An ACK must leave within
/// CLASS_B_RESP_TIMEOUT, 8 s.
const EMPTY_UPLINK_DELAY: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(4);
/// The pause after an uplink that could not be sent.
const RETRY_DELAY: Duration = Duration::from_secs(10);

impl Device {
    /// When to call [`Self::send_own_uplink`]; the time can be in the past. `None` while the device
    /// is busy, receives a frame or has no session.
    pub fn own_uplink_due(&self) -> Option<Instant> {
        let is_idle = self.exchange.is_none() && self.between_windows.is_none();
        let session = self.session.as_ref().filter(|_| is_idle)?;
        let due = [session.rejoins.due(), self.app_layer.due(), self.empty_uplink_at];
        Some(due.into_iter().flatten().min()?.max(self.silent_until).max(self.own_uplinks_from))
    }

    /// Starts the uplink that is due, and returns its content; `None` for a rejoin-request. If
    /// nothing is due, the uplink is empty. An error postpones [`Self::own_uplink_due`].
    pub fn send_own_uplink(&mut self, now: Instant) -> Result<Option<AppUplink>, SendError> {
        self.check_free(now)?;
        self.begin_own_uplink(now).inspect_err(|_| self.own_uplinks_from = now + RETRY_DELAY)
    }

    /// Makes an AppTimeReq due, if the device has the application layer packages.
    pub fn request_app_time(&mut self, now: Instant) {
        if self.config.app_layer.is_some() {
            self.app_layer.clock_sync.request(now, 1);
        }
    }

    pub(crate) fn schedule_empty_uplink(&mut self, now: Instant) {
        self.empty_uplink_at.get_or_insert(now + self.rng.between(&EMPTY_UPLINK_DELAY));
    }

    fn begin_own_uplink(&mut self, now: Instant) -> Result<Option<AppUplink>, SendError> {
        let session = self.session.as_mut().ok_or(SendError::Activation)?;
        if let Some((rejoin_type, data_rate)) = session.rejoins.take_due(now) {
            return self.begin_rejoin(now, rejoin_type, data_rate).map(|()| None);
        }
        let sent = if let Some(answer) = self.app_layer.answers.first_due(now) {
            self.send_answer(now, answer)
        } else if self.app_layer.clock_sync.due().is_some_and(|at| at <= now) {
            self.send_app_time_req(now)
        } else {
            self.send_empty(now)
        };
        match sent {
            // MAC commands take the room, so they go first.
            Err(SendError::TooLong { len, .. }) if len <= self.payload_len_max() => {
                self.own_uplinks_from = now + RETRY_DELAY;
                self.send_empty(now).map(Some)
            }
            other => other.map(Some),
        }
    }

    fn send_empty(&mut self, now: Instant) -> Result<AppUplink, SendError> {
        self.send(now, AppUplink::default()).map(|()| AppUplink::default())
    }

    /// An answer that is too long for the data rate is dropped with an error.
    fn send_answer(&mut self, now: Instant, answer: AppUplink) -> Result<AppUplink, SendError> {
        let sent = self.send(now, answer.clone());
        if sent.is_ok() || answer.payload.len() > self.payload_len_max() {
            self.app_layer.answers.remove_first();
        }
        sent.map(|()| answer)
    }

    fn send_app_time_req(&mut self, now: Instant) -> Result<AppUplink, SendError> {
        let mut uplink = self.app_layer.clock_sync.app_time_req(self.clock.seconds(now));
        // LoRaMac-node asks in both ways at once.
        uplink.device_time = self.config.version >= DeviceVersion::V1_0_3
            && self.config.app_layer.as_ref().is_some_and(|one| one.version == PackageVersion::V1);
        self.send(now, uplink.clone())?;
        self.app_layer.clock_sync.count_request(now);
        // A retransmission would carry an old time.
        if let Some(exchange) = self.exchange.as_mut() {
            exchange.attempts_max = 1;
        }
        Ok(uplink)
    }
}
