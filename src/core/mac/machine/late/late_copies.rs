//! Recognises copies of a frame that arrive seconds after the frame was accepted.
//!
//! By its bytes, such a copy looks like a retransmission, a replayed join-request, or the restart
//! of an ABP device. But a gateway reports each transmission once. Bytes from a gateway that has
//! not reported them yet, or with the `tmst` that it has reported or an earlier one, are no new
//! transmission. Every node remembers the frames that the log accepts, because a copy can reach
//! any.

use std::collections::VecDeque;

use clock::{Duration, Instant, Now, WallTime};
use lorawan::{DataFrame, DevEui, DevNonce, GatewayEui, RX2_AFTER_RX1, RxExtras, Uplink};

use crate::machine::error::UplinkError;
use crate::machine::flow::{Flow, FlowKey, JoinRequest};
use crate::machine::lookup_table::{LookupTable, Salt};
use crate::machine::receive::verify::VerifiedUplink;
use crate::mesh::MeshPath;
use crate::{DeviceSession, Digest, FrameId, Reception};

/// How late a copy can be and still be recognised.
pub(crate) const LATE_MAX: Duration = Duration::from_secs(30);
/// Maximum number of remembered frames. A new frame evicts the oldest.
const FRAMES_MAX: usize = 32_768;
/// Maximum number of remembered reports of one frame. The newest are kept.
const REPORTS_MAX: usize = 2 * crate::RECEPTIONS_MAX;

/// Identifies a frame without its session, which changes when the device restarts its counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Key {
    Data(DevEui, u32, Digest),
    Join(DevEui, DevNonce),
}

impl From<&FlowKey> for Key {
    fn from(key: &FlowKey) -> Self {
        match *key {
            FlowKey::Data(FrameId { dev_eui, f_cnt, digest, .. }) => {
                Self::Data(dev_eui, f_cnt, digest)
            }
            FlowKey::Join(JoinRequest { dev_eui, dev_nonce, .. }) => Self::Join(dev_eui, dev_nonce),
        }
    }
}

/// Who has heard a frame: a gateway, or a relay gateway that reports through it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Receiver {
    gateway: GatewayEui,
    relay_id: Option<lorawan::RelayId>,
}

impl Receiver {
    fn new(gateway: GatewayEui, extras: Option<&RxExtras>) -> Self {
        Self { gateway, relay_id: MeshPath::of(extras).map(|path| path.relay_id) }
    }
}

/// The receiver of a frame, and the `tmst` of its report.
type CopyOrigin = (Receiver, Option<u32>);

fn origin_of(reception: &Reception) -> CopyOrigin {
    (Receiver::new(reception.gateway, reception.extras.as_deref()), reception.known_tmst())
}

fn origin_of_report(rx: &Uplink) -> CopyOrigin {
    (Receiver::new(rx.gateway, rx.extras.as_deref()), rx.tmst)
}

/// An accepted frame, with the reports of all its transmissions.
#[derive(Debug)]
struct Known {
    first_at: Instant,
    /// When the first copy of its latest transmission came.
    last_at: Instant,
    reports: Box<[CopyOrigin]>,
}

/// The frames that were accepted lately.
#[derive(Debug)]
pub(crate) struct RecentFrames {
    frames: LookupTable<Key, Known>,
    by_age: VecDeque<(Instant, Key)>,
}

impl RecentFrames {
    pub(crate) const fn new(salt: Salt) -> Self {
        Self { frames: LookupTable::new(salt), by_age: VecDeque::new() }
    }

    /// Remembers an accepted frame that this node has collected.
    pub(crate) fn note_flow(&mut self, flow: &Flow) {
        let reports = flow.copies.iter().map(|copy| origin_of(&copy.reception));
        self.insert(flow.opened_at, Key::from(&flow.key), reports.collect());
    }

    /// Remembers a retransmission, because it can have late copies, too.
    pub(crate) fn note_repeat(&mut self, flow: &Flow) {
        let Some(known) = self.frames.get_mut(&Key::from(&flow.key)) else {
            // A device repeats its frame for longer than it is remembered, and across a restart.
            return self.note_flow(flow);
        };
        let reports = flow.copies.iter().map(|copy| origin_of(&copy.reception));
        known.reports = reports.chain(known.reports.iter().copied()).take(REPORTS_MAX).collect();
        known.last_at = flow.opened_at;
    }

    /// Remembers an accepted frame from the log, unless it is old, as when a node catches up.
    pub(crate) fn note_logged(
        &mut self,
        now: Now,
        key: &FlowKey,
        received_at: WallTime,
        receptions: &[Reception],
    ) {
        let age = now.wall.since(received_at);
        if age < LATE_MAX {
            let reports = receptions.iter().map(origin_of).collect();
            self.insert(now.instant.saturating_sub(age), key.into(), reports);
        }
    }

    fn insert(&mut self, at: Instant, key: Key, reports: Box<[CopyOrigin]>) {
        while let Some((since, oldest)) = self.by_age.front().copied()
            && (at.since(since) >= LATE_MAX || self.by_age.len() >= FRAMES_MAX)
        {
            self.by_age.pop_front();
            if self.frames.get(&oldest).is_some_and(|known| known.first_at == since) {
                self.frames.remove(&oldest);
            }
        }
        self.frames.insert(key, Known { first_at: at, last_at: at, reports });
        self.by_age.push_back((at, key));
    }

    /// Returns whether the session's newest frame is remembered, and came without this gateway.
    pub(crate) fn lacks_gateway(
        &self,
        dev_eui: DevEui,
        session: &DeviceSession,
        gateway: GatewayEui,
    ) -> bool {
        let newest = session.uplink.last.zip(session.uplink.digest);
        let known =
            newest.and_then(|(f_cnt, digest)| self.frames.get(&Key::Data(dev_eui, f_cnt, digest)));
        known.is_some_and(|known| known.reports.iter().all(|(one, _)| one.gateway != gateway))
    }

    /// Returns the refusal for a report, if it is a copy and less than `within` late.
    fn late_copy(
        &self,
        now: Instant,
        key: Key,
        (receiver, tmst): CopyOrigin,
        within: Duration,
    ) -> Option<UplinkError> {
        let Known { last_at, reports, .. } = self.frames.get(&key)?;
        // A forwarder without a counter might always report 0.
        let before_report = |&(known, then): &CopyOrigin| {
            let micros = then?.wrapping_sub(tmst.filter(|tmst| *tmst != 0 && known == receiver)?);
            Some(Duration::from_micros(micros.into()))
        };
        let is_no_newer = reports.iter().filter_map(before_report).any(|before| before < LATE_MAX);
        let is_copy = is_no_newer || reports.iter().all(|(known, _)| *known != receiver);
        let late = now.since(*last_at);
        let late_ms = u64::try_from(late.as_millis()).unwrap_or(u64::MAX);
        let (Key::Data(dev_eui, ..) | Key::Join(dev_eui, _)) = key;
        let gateway = receiver.gateway;
        (is_copy && late < within).then_some(UplinkError::LateCopy { dev_eui, gateway, late_ms })
    }

    /// Replaces the result of a data frame's verification, if the frame is a late copy of one that
    /// newer frames have followed.
    pub(crate) fn check_data(
        &self,
        now: Instant,
        frame: &DataFrame<'_>,
        rx: &Uplink,
        verified: Result<VerifiedUplink, UplinkError>,
    ) -> Result<VerifiedUplink, UplinkError> {
        let key = match verified {
            Ok(VerifiedUplink {
                dev_eui, f_cnt, digest, may_reset: true, repeat: false, ..
            }) => Key::Data(dev_eui, f_cnt, digest),
            Err(UplinkError::FCntTooLow { dev_eui, f_cnt, .. }) => {
                let digest = Digest::of(frame.mtype(), frame.f_port, frame.frm_payload);
                Key::Data(dev_eui, f_cnt, digest)
            }
            Ok(_) | Err(_) => return verified,
        };
        self.late_copy(now, key, origin_of_report(rx), LATE_MAX).map_or(verified, Err)
    }

    /// Replaces the refusal of a join-request, if the request is a late copy and no replay.
    pub(crate) fn explain_join(
        &self,
        now: Instant,
        rx: &Uplink,
        error: UplinkError,
    ) -> UplinkError {
        let (UplinkError::DevNonceUsed { dev_eui, dev_nonce: DevNonce(nonce) }
        | UplinkError::RejoinReplayed { dev_eui, rj_count: nonce }) = error
        else {
            return error;
        };
        let key = Key::Join(dev_eui, DevNonce(nonce));
        self.late_copy(now, key, origin_of_report(rx), LATE_MAX).unwrap_or(error)
    }

    /// Returns the refusal for a repeat of the device's last frame, if it cannot be a
    /// retransmission. A device sends nothing before RX2 is over (LoRaWAN 1.0.4 §3.3.6).
    pub(crate) fn check_repeat(&self, flow: &Flow, session: &DeviceSession) -> Option<UplinkError> {
        let within = Duration::from_secs(session.rx1_delay_s.max(1).into()) + RX2_AFTER_RX1;
        let reports = flow.copies.iter().map(|copy| origin_of(&copy.reception));
        let late = |report| self.late_copy(flow.opened_at, Key::from(&flow.key), report, within);
        reports.map(late).collect::<Option<Vec<_>>>()?.into_iter().next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_is_bounded_and_brief() {
        let mut recent = RecentFrames::new(Salt::default());
        let key = |nonce| Key::Join(DevEui::from_be_bytes([1; 8]), DevNonce(nonce));
        for nonce in 0..40_000 {
            recent.insert(Instant::ZERO, key(nonce), Box::default());
        }
        assert_eq!((recent.frames.len(), recent.by_age.len()), (FRAMES_MAX, FRAMES_MAX));
        recent.insert(Instant::ZERO + LATE_MAX, key(0), Box::default());
        assert_eq!(recent.frames.len(), 1);
    }
}
