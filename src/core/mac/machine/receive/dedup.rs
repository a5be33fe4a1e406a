//! Collects the copies of one frame, and lets the strongest decide channel and data rate.
//!
//! A gateway close to a device also reports a faint echo on a neighbouring channel, and often lists
//! it first (issues 159, 527 and 557 of brocaar/chirpstack-network-server). The device listens on
//! the channel on which it really sent.

use core::cmp::Reverse;
use core::ops::Range;
use std::collections::BTreeSet;

use clock::{Duration, Instant, Now};
use lorawan::{Direction, is_one_channel, same_rate};

use crate::machine::Mac;
use crate::machine::effect::FrameOutcome;
use crate::machine::error::WrongPlan;
use crate::machine::flow::{DataBody, Flow, RxInfo, Stage};
use crate::machine::views::{Devices, GatewayAccess};
use crate::{NodeId, RECEPTIONS_MAX, Reception};

/// Distance on a gateway's counter between two transmissions of one frame, in microseconds. Both
/// arrive together after the gateway's connection has stalled.
const RETRANSMISSION_US: Range<u32> = 1_000_000..60_000_000;

/// Returns a value that orders copies by the power of their signal; what is unknown comes last.
///
/// The SNR stops rising at about 10 dB, so it cannot tell a frame from its echo. Below the noise,
/// the RSSI is that of the noise, and the signal is weaker by the SNR (SX1276 datasheet §5.5.5).
pub(crate) fn strength(rssi_dbm: Option<i16>, snr_ddb: Option<i16>) -> (Option<i32>, Option<i16>) {
    let below_noise_ddb = i32::from(snr_ddb.unwrap_or(0).min(0));
    (rssi_dbm.map(|rssi| i32::from(rssi) * 10 + below_noise_ddb), snr_ddb)
}

impl RxInfo {
    fn strength(&self) -> (Option<i32>, Option<i16>) {
        strength(self.reception.known_rssi_dbm(), self.reception.known_snr_ddb())
    }

    pub(crate) fn is_on_channel_of(&self, other: &Self) -> bool {
        is_one_channel(self.frequency_hz, other.frequency_hz)
            && same_rate(self.modulation, other.modulation)
    }

    /// Returns whether both come from one concentrator, whose counter they then share.
    fn is_from_radio_of(&self, other: &Self) -> bool {
        self.reception.gateway == other.reception.gateway
            && (self.context == other.context || self.reception.partner().is_some())
    }

    pub(super) fn is_duplicate_of(&self, other: &Self) -> bool {
        let (one, two) = (&self.reception, &other.reception);
        // A partner that begins a session sends the frame twice, and may date each request anew.
        let apart_us = one.tmst.wrapping_sub(two.tmst).cast_signed().unsigned_abs();
        let is_same_time =
            apart_us == 0 || one.partner().is_some() && apart_us < RETRANSMISSION_US.start;
        self.is_from_radio_of(other)
            && self.is_on_channel_of(other)
            && one.antenna == two.antenna
            && is_same_time
    }

    /// Returns whether `other` is a later transmission, so that this one's windows have closed.
    fn is_superseded_by(&self, other: &Self) -> bool {
        let both = self.reception.known_tmst().zip(other.reception.known_tmst());
        self.is_from_radio_of(other)
            && both.is_some_and(|(own, later)| RETRANSMISSION_US.contains(&later.wrapping_sub(own)))
    }
}

/// How much longer a frame that wants an answer is collected while none of its gateways has a path.
/// Another node's copy is 200 ms late if TCP repeats a segment.
const PATH_WAIT: Duration = Duration::from_millis(300);
pub(crate) const PATH_POLL: Duration = Duration::from_millis(50);

/// Returns whether the deduplication window stays open for a copy that can be answered.
pub(crate) fn awaits_path(
    now: Instant,
    devices: &impl Devices,
    flow: &Flow,
    dedup: Duration,
) -> bool {
    let wants_answer = flow.body.data().is_none_or(|body| body.accept.confirmed);
    let has_path =
        |copy: &RxInfo| devices.gateway(copy.reception.gateway).is_some_and(|view| view.has_path);
    wants_answer && now < flow.opened_at + dedup + PATH_WAIT && !flow.copies.iter().any(has_path)
}

impl Flow {
    /// Adds a copy, if the frame still collects them. The strongest [`RECEPTIONS_MAX`] are kept.
    ///
    /// * Returns the node responsible for the device, if the caller must forward the copy to it.
    pub(super) fn add_copy(&mut self, copy: RxInfo) -> Option<NodeId> {
        let owner = self.stage.owner();
        if owner.is_none() && !matches!(self.stage, Stage::Collecting) {
            return None;
        }
        let owner = owner.filter(|_| copy.via.is_none());
        let rival = match self.copies.iter().position(|known| known.is_duplicate_of(&copy)) {
            None if self.copies.len() < RECEPTIONS_MAX => {
                self.copies.push(copy);
                return owner;
            }
            None => self.copies.iter_mut().min_by_key(|known| known.strength())?,
            Some(duplicate) => &mut self.copies[duplicate],
        };
        if copy.strength() <= rival.strength() {
            return None;
        }
        *rival = copy;
        owner
    }

    /// Drops what cannot be answered, sorts the rest with the best gateway first, and returns the
    /// copy that decides.
    fn rank(&mut self) -> Option<RxInfo> {
        let (region, all) = (self.region, self.copies.clone());
        self.copies.retain(|one| !all.iter().any(|other| one.is_superseded_by(other)));
        let strongest = self.copies.iter().min_by_key(|one| {
            let has_rate = region.dr_of(one.modulation, Direction::Up).is_some();
            let is_in_plan = region.is_uplink_frequency(one.frequency_hz);
            Reverse((has_rate, is_in_plan, one.strength()))
        });
        let strongest = strongest?.clone();
        let on_channel = self.copies.iter().filter(|one| one.is_on_channel_of(&strongest));
        let on_channel: BTreeSet<_> = on_channel.map(|one| one.reception.gateway).collect();
        self.copies.retain_mut(|one| {
            one.other_channel = !one.is_on_channel_of(&strongest);
            one.out_of_band = !region.is_in_band(one.frequency_hz);
            let is_echo = one.other_channel && on_channel.contains(&one.reception.gateway);
            !is_echo
        });
        self.copies.sort_by_key(|one| {
            let Reception { gateway, antenna, .. } = one.reception;
            // A missing signal value counts as the weakest signal.
            let signal = (one.reception.known_snr_ddb(), one.reception.known_rssi_dbm());
            (one.other_channel, Reverse(signal), gateway, antenna)
        });
        Some(strongest)
    }
}

impl Mac {
    /// Ranks the copies of a frame, and gives the frame the channel and data rate of the strongest.
    /// Reports each gateway whose frequency is foreign to the device's region.
    pub(super) fn rank_copies(&mut self, now: Now, devices: &impl Devices, flow: &mut Flow) {
        flow.keep_one_way(devices);
        let Some(strongest) = flow.rank() else { return };
        let (region, dev_eui) = (flow.region, flow.key.dev_eui());
        let dr = region.dr_of(strongest.modulation, Direction::Up);
        flow.modulation = strongest.modulation;
        for one in &mut flow.copies {
            one.is_barred = devices.access(one.reception.gateway, dev_eui) != GatewayAccess::Both;
        }
        if let Some(DataBody { accept, .. }) = flow.body.data_mut() {
            let view = devices.session(dev_eui, accept.session_epoch);
            let extra = view.into_iter().flat_map(|view| &view.session.extra_channels);
            let extra = extra.map(|(index, channel)| (*index, channel.frequency_hz));
            flow.frequency_hz = region.channel_centre(strongest.frequency_hz, extra);
            (accept.frequency_hz, accept.modulation) = (flow.frequency_hz, flow.modulation);
            accept.dr = dr.unwrap_or(accept.dr);
        } else if let Some(body) = flow.body.join_mut() {
            flow.frequency_hz = region.channel_centre(strongest.frequency_hz, []);
            body.dr = dr.unwrap_or(body.dr);
        }
        for one in flow.copies.iter().filter(|one| !region.is_uplink_frequency(one.frequency_hz)) {
            let (gateway, frequency_hz) = (one.reception.gateway, one.frequency_hz);
            let report = WrongPlan { gateway, frequency_hz, region: region.name };
            self.report_frame(now, dev_eui, Some(gateway), FrameOutcome::WrongPlan(report));
        }
    }
}
