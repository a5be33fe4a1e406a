//! Builds the proposal of a data uplink, live or late, and gives the reading its time.

use clock::{Duration, Now, WallTime};
use lorawan::{CrcStatus, DataFrame, Uplink};
use rand_chacha::rand_core::Rng as _;

use super::decoding::await_codec;
use super::entrance::Received;
use super::verdict::{Dated, Place, skipped_in};
use super::verify::VerifiedUplink;
use crate::clock_reading::told_times;
use crate::machine::Mac;
use crate::machine::buffer::uplink_buffer::FrameId;
use crate::machine::flow::{DataBody, FlowKey, RxInfo};
use crate::machine::views::Devices;
use crate::transition::{is_past_repeats, is_past_repeats_at, repeats_for};
use crate::{AcceptUplink, Digest, MissingMetadata, NodeId, Reception};

impl Mac {
    /// Returns what the flow of a live uplink holds. The receptions join its proposal at the end of
    /// the deduplication window.
    pub(super) fn live_body(
        &mut self,
        devices: &impl Devices,
        (received, frame): (&Received<'_>, &DataFrame<'_>),
        uplink: VerifiedUplink,
        dated: Dated,
    ) -> DataBody {
        let VerifiedUplink { repeat, resets, digest, .. } = uplink;
        let seems_new = self.is_f_cnt_reset(received.then, devices, &uplink, frame.confirmed);
        let reuses_f_cnt = resets && skipped_in(devices, &uplink).is_none();
        let mut accept = self.proposal(devices, (received, frame), uplink, dated);
        let is_new_reading = seems_new || repeat && accept.digest != digest;
        accept.f_cnt_reset = is_new_reading || reuses_f_cnt;
        // A frame that this node's buffer has is a retransmission, too.
        let is_buffered = self.buffer.get(&FrameId::of(&accept)).is_some();
        DataBody {
            repeat: repeat && !is_new_reading || is_buffered,
            resets,
            follows_pause: self.follows_pause(received.then, devices, &accept),
            accept,
            may_be_answered: false,
            leaves_rx1: false,
            accepted_at: None,
            withheld: None,
        }
    }

    /// Buffers a late uplink, which is proposed from there, and returns its proposal.
    pub(super) fn buffer_late(
        &mut self,
        devices: &impl Devices,
        (received, frame): (&Received<'_>, &DataFrame<'_>),
        uplink: VerifiedUplink,
        (dated, place): (Dated, Place),
    ) -> AcceptUplink {
        let VerifiedUplink { dev_eui, epoch, f_cnt, digest, may_reset, .. } = uplink;
        let key = |digest| FlowKey::Data(FrameId { dev_eui, session_epoch: epoch, f_cnt, digest });
        let mut accept = self.proposal(devices, (received, frame), uplink, dated);
        accept.f_cnt_reset = place == Place::Restart;
        accept.receptions = vec![self.rx_info(received.then, received.rx, None).reception];
        // A live frame with the same bytes is then no copy, and needs an identifier of its own.
        let is_told_by_time = may_reset && matches!(dated, Dated::Gateway(_));
        while is_told_by_time && self.flows.of_key(key(accept.digest)).is_some() {
            accept.digest = accept.digest.next_occurrence();
        }
        // An older uplink says nothing of the device's windows, or of the items that it has taken.
        if place != Place::Behind {
            let then = Now { wall: accept.received_at, ..received.then };
            self.note_local_uplink(then, devices, &mut accept);
            self.last_uplinks.note(&accept);
        }
        let since = if is_told_by_time { accept.received_at } else { received.then.wall };
        self.recent.note_logged(received.then, &key(digest), since, &accept.receptions);
        self.keep_late(received.then, &accept);
        accept
    }

    fn proposal(
        &mut self,
        devices: &impl Devices,
        (received, frame): (&Received<'_>, &DataFrame<'_>),
        uplink: VerifiedUplink,
        dated: Dated,
    ) -> AcceptUplink {
        let Received { rx, then, arrived, .. } = *received;
        let heard = match dated {
            Dated::Arrival => None,
            Dated::Gateway(heard) => Some(heard.min(arrived)),
            Dated::Claim => {
                let told = told_times(rx.gps_time, rx.gateway_time);
                let claimed = self.clocks.claimed(then, devices, rx.gateway, told);
                claimed.or_else(|| Some(time_by_counter(devices, &uplink)?.min(arrived)))
            }
        };
        let received_at = match heard {
            Some(heard) => self.gateway_times.next(heard, uplink.dev_eui),
            None => self.arrival_times.next(arrived, uplink.dev_eui),
        };
        let digest = self.occurrence(devices, &uplink, frame.confirmed, received_at);
        let mut accept = AcceptUplink {
            dev_eui: uplink.dev_eui,
            session_epoch: uplink.epoch,
            f_cnt: uplink.f_cnt,
            digest,
            owner: self.config.owner,
            next_f_cnt: None,
            confirmed: frame.confirmed,
            adr: frame.fctrl.adr,
            adr_ack_req: frame.fctrl.adr_ack_req,
            ack: uplink.ack,
            class_b: frame.fctrl.class_b,
            f_port: frame.f_port.filter(|port| *port != 0),
            data: uplink.data,
            mac_commands: uplink.mac_commands,
            dr: uplink.dr,
            frequency_hz: uplink.frequency_hz,
            modulation: received.rx.modulation,
            receptions: Vec::new(),
            received_at,
            received_by: None,
            f_cnt_reset: false,
            late: heard.is_some(),
            repeats: None,
            decoded: None,
            awaits_codec: false,
            acked_item: None,
            dev_addr: Some(frame.dev_addr),
            join_server: uplink.join_server,
        };
        await_codec(devices, &mut accept);
        accept
    }

    /// Returns the digest for an uplink that was heard at this time. A device that restarts can
    /// send the bytes of a buffered uplink again, as a new reading.
    fn occurrence(
        &self,
        devices: &impl Devices,
        uplink: &VerifiedUplink,
        confirmed: bool,
        heard: WallTime,
    ) -> Digest {
        let VerifiedUplink { dev_eui, epoch, f_cnt, digest, may_reset, .. } = *uplink;
        let id = FrameId { dev_eui, session_epoch: epoch, f_cnt, digest };
        if !may_reset {
            return digest;
        }
        let Some(view) = devices.session(dev_eui, epoch).filter(|view| view.session.abp) else {
            return digest;
        };
        if let Some((last, at)) = self.buffer.last_occurrence(id) {
            let (from, to) = (at.min(heard), at.max(heard));
            let is_repeat = to.since(from) < repeats_for(view.session, confirmed)
                && !self.buffer.has_between(dev_eui, from, to);
            return if is_repeat { last } else { last.next_occurrence() };
        }
        // The session does not know the uplinks that have followed its last one into the buffer.
        let committed_at = view.session.uplink.at.filter(|_| uplink.repeat);
        let is_new = committed_at.is_some_and(|at| self.buffer.has_between(dev_eui, at, heard));
        if is_new { digest.next_occurrence() } else { digest }
    }

    /// Returns whether the device seems to have restarted. If an identical frame arrives too late
    /// to be a retransmission, the device has probably restarted. The result is only a prediction:
    /// the replicated state machine makes the final decision when it applies the uplink.
    fn is_f_cnt_reset(
        &self,
        now: Now,
        devices: &impl Devices,
        verified: &VerifiedUplink,
        confirmed: bool,
    ) -> bool {
        if !verified.repeat || !verified.may_reset {
            return false;
        }
        let Some(view) = devices.session(verified.dev_eui, verified.epoch) else { return false };
        let by_ticks = |ticks| is_past_repeats(view.session, true, confirmed, now.wall, ticks);
        self.log_time.ticks(now.instant).is_some_and(by_ticks)
            || is_past_repeats_at(view.session, confirmed, now.wall)
    }

    pub(crate) fn rx_info(&mut self, now: Now, rx: &Uplink, via: Option<NodeId>) -> RxInfo {
        let reception = Reception {
            gateway: rx.gateway,
            uplink_id: self.rng.next_u32(),
            ns_time: now.wall,
            gw_time: rx.gateway_time,
            gps_micros: rx.gps_time.map(clock::GpsTime::as_micros),
            rssi_dbm: rx.rssi_dbm.unwrap_or(0),
            snr_ddb: rx.snr_ddb.unwrap_or(0),
            channel: rx.channel,
            rf_chain: rx.rf_chain,
            antenna: rx.antenna,
            tmst: rx.tmst.unwrap_or(0),
            crc_ok: rx.crc == CrcStatus::Ok,
            missing: MissingMetadata::of(rx),
            extras: rx.extras.clone(),
        };
        RxInfo {
            reception,
            received_at: rx.received_at,
            context: rx.context.clone(),
            via,
            frequency_hz: rx.frequency_hz,
            modulation: rx.modulation,
            other_channel: false,
            out_of_band: false,
            is_barred: false,
        }
    }
}

/// Returns the latest time that keeps an overtaken uplink in the order of the counters. With its
/// arrival, an old reading would pass for the newest.
fn time_by_counter(devices: &impl Devices, uplink: &VerifiedUplink) -> Option<WallTime> {
    // The cluster tells the uplinks of a device that may restart apart by their arrivals.
    let view = devices.current_session(uplink.dev_eui).filter(|_| !uplink.may_reset)?;
    if let Some(time) = skipped_in(devices, uplink).and_then(|gap| gap.time_of(uplink.f_cnt)) {
        return Some(time);
    }
    let last = view.session.uplink.at.and(view.session.uplink.last)?;
    let behind_ms = match view.session.epoch == uplink.epoch {
        true => last.checked_sub(uplink.f_cnt)?,
        // Those of an ended session get the milliseconds from there on, in the order of arrival.
        false => 1_000,
    };
    let newest = devices.last_seen_at(uplink.dev_eui)?;
    Some(newest.saturating_sub(Duration::from_millis(behind_ms.into())))
}
