//! Decides what a data frame is: live, late, a repeat or refused. The decision changes nothing.
//!
//! A frame that newer ones have overtaken looks like a replay, or like the restart of an ABP
//! device. But its counter was skipped, so no event has it. A frame that nothing has overtaken is
//! late if its gateway proves that, or if it has waited in this node. Late frames get no answer.

use clock::{Duration, WallTime};
use lorawan::{DataFrame, NetId};

use super::entrance::{Arrival, Received};
use super::verify::{FCntPolicy, VerifiedUplink, authenticate, authenticate_among};
use crate::Gap;
use crate::machine::error::UplinkError;
use crate::machine::late::gateway_clocks::Heard;
use crate::machine::late::late_copies::RecentFrames;
use crate::machine::views::{Devices, SessionView};
use crate::transition::gap_of;

/// How far behind the device's newest uplink a frame can be, in frames and in time, if nothing else
/// tells it from a recording of an earlier session, or from a restart.
const FRAMES_BEHIND_MAX: u32 = 16;
const TIME_BEHIND_MAX: Duration = Duration::from_secs(30);

/// What a frame is that is not refused.
#[derive(Debug)]
pub(super) enum Verdict {
    /// Its receive windows may be open. It is new, or a retransmission.
    Live(VerifiedUplink, Dated),
    /// Its windows are over, and the log may lack it.
    Late(VerifiedUplink, Dated, Place),
    /// Its windows are over, and the log has it.
    Repeat,
}

/// Which time a reading gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dated {
    Arrival,
    Gateway(WallTime),
    /// Its counter shows that it is old, so any plausible time of its gateway is the better one.
    /// Without one, it gets a time just before the uplink that has overtaken it.
    Claim,
}

/// Where a late uplink stands among those of its device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Newest,
    /// It is the first since the device has restarted its counter.
    Restart,
    Behind,
}

/// All that the decision about one frame reads.
pub(super) struct Case<'a, D> {
    pub(super) devices: &'a D,
    pub(super) recent: &'a RecentFrames,
    pub(super) net_id: NetId,
    pub(super) received: &'a Received<'a>,
    pub(super) frame: &'a DataFrame<'a>,
}

impl<D: Devices> Case<'_, D> {
    /// * `verified`: the result of verifying the frame as a new one.
    /// * Errors: why the frame is refused.
    pub(super) fn verdict(
        &self,
        verified: Result<VerifiedUplink, UplinkError>,
    ) -> Result<Verdict, UplinkError> {
        let uplink = match verified {
            Ok(uplink) => uplink,
            Err(error) => return self.overtaken(&error).map(|one| self.behind(one)).ok_or(error),
        };
        if let Some(heard) = self.heard_long_ago(&uplink) {
            // With `may_reset`, the cluster tells by content and time whether it has this frame.
            if uplink.repeat && !uplink.may_reset {
                return Err(self.received.late_copy(uplink.dev_eui, heard));
            }
            let place = if uplink.resets { Place::Behind } else { Place::Newest };
            return Ok(Verdict::Late(uplink, Dated::Gateway(heard), place));
        }
        if uplink.resets && self.is_no_restart(&uplink) {
            return Ok(self.behind(uplink));
        }
        let dated = match self.received.heard {
            // If the cluster orders a device's uplinks by time, a wrong time costs the answer.
            Heard::InDoubt(doubt) if doubt.catches_up || !uplink.may_reset => {
                Dated::Gateway(doubt.heard)
            }
            Heard::Slow(heard) if !uplink.may_reset => Dated::Gateway(heard),
            Heard::JustNow
            | Heard::Unknown
            | Heard::Slow(_)
            | Heard::InDoubt(_)
            | Heard::LongAgo(_) => Dated::Arrival,
        };
        Ok(match self.received.arrival {
            Arrival::Live | Arrival::Forwarded(_) => Verdict::Live(uplink, dated),
            Arrival::Waited(_) if uplink.repeat && !uplink.may_reset => Verdict::Repeat,
            Arrival::Waited(arrived) => {
                let place = self.place_of_waited(&uplink, arrived);
                Verdict::Late(uplink, dated, place)
            }
        })
    }

    /// Returns the time of a frame that its gateway's clock makes late. A device that may restart
    /// can send the same bytes as several readings, which a deduplication window would merge.
    fn heard_long_ago(&self, uplink: &VerifiedUplink) -> Option<WallTime> {
        let confirmed = self.frame.confirmed;
        match self.received.heard {
            Heard::LongAgo(heard) => Some(heard),
            Heard::InDoubt(doubt) if uplink.may_reset => {
                let wants_answer = confirmed || !uplink.mac_commands.is_empty();
                let is_of_backlog =
                    uplink.resets || uplink.repeat && doubt.catches_up && !doubt.has_live_pace();
                (is_of_backlog || !wants_answer).then_some(doubt.heard)
            }
            Heard::Slow(heard) if uplink.may_reset && uplink.repeat && !confirmed => Some(heard),
            Heard::JustNow | Heard::Unknown | Heard::Slow(_) | Heard::InDoubt(_) => None,
        }
    }

    /// Returns the uplink in a refused frame, if the log awaits it.
    fn overtaken(&self, error: &UplinkError) -> Option<VerifiedUplink> {
        let Self { devices, net_id, frame, .. } = *self;
        let rx = self.received.rx;
        if let UplinkError::FCntTooLow { .. } = error {
            let uplink = authenticate(devices, net_id, frame, rx, FCntPolicy::Any).ok()?;
            let gap = skipped_in(devices, &uplink)?;
            let is_awaited = devices.gap_horizon().awaits_backlog(gap.at_s);
            let is_due = is_awaited && !self.in_ended_sessions().any(|one| self.was_had(&one))
                || self.is_just_behind(&uplink)
                || self.has_opened_while_waiting(gap);
            is_due.then_some(uplink)
        } else if let UplinkError::UnknownDevAddr { .. } | UplinkError::Mic { .. } = error {
            let mut all: Vec<_> = self.in_ended_sessions().collect();
            if all.iter().any(|one| self.was_had(one)) {
                return None;
            }
            all.retain(|one| self.is_lacking(&one.1) && self.is_from_before_the_end(one));
            all.pop().map(|(_, uplink)| uplink)
        } else {
            None
        }
    }

    /// Returns the frame as an uplink of each ended session that verifies it, oldest first. An
    /// operator can give a device the same keys several times.
    fn in_ended_sessions(&self) -> impl Iterator<Item = (SessionView<'_>, VerifiedUplink)> {
        let (devices, reception) = (self.devices, (self.frame, self.received.rx));
        devices.ended_sessions(self.frame.dev_addr).into_iter().filter_map(move |view| {
            let uplink = authenticate_among(devices, &[view], reception, FCntPolicy::Any).ok()?;
            Some((view, uplink))
        })
    }

    fn is_lacking(&self, uplink: &VerifiedUplink) -> bool {
        self.devices.lacks_uplink(uplink.dev_eui, uplink.epoch, uplink.f_cnt)
    }

    /// Returns whether the log has had the frame in an ended session. One that was heard after that
    /// session's last uplink only shares a counter with it.
    fn was_had(&self, (view, uplink): &(SessionView<'_>, VerifiedUplink)) -> bool {
        let is_newer = matches!(self.received.heard, Heard::LongAgo(heard)
            if view.session.abp && view.session.uplink.at < Some(heard));
        !self.is_lacking(uplink) && !is_newer
    }

    /// A new activation, or a rejoin of LoRaWAN 1.1, is there to retire keys. So they only verify
    /// what is known to be old.
    fn is_from_before_the_end(&self, (view, uplink): &(SessionView<'_>, VerifiedUplink)) -> bool {
        let is_retired = view.session.abp || view.session.mac_version.is_1_1();
        !is_retired
            || Some(uplink.f_cnt) < view.session.uplink.last
            || matches!(self.received.heard, Heard::LongAgo(_))
            || matches!(self.received.arrival, Arrival::Waited(_))
    }

    fn behind(&self, uplink: VerifiedUplink) -> Verdict {
        let gap = skipped_in(self.devices, &uplink);
        let dated = match self.received.heard {
            // A stored frame without a plausible time has that of its arrival here.
            Heard::LongAgo(heard) if heard < self.received.then.wall => Dated::Gateway(heard),
            Heard::LongAgo(_) => Dated::Claim,
            _ if gap.is_some_and(|gap| self.has_opened_while_waiting(gap)) => Dated::Arrival,
            Heard::JustNow | Heard::Unknown | Heard::Slow(_) | Heard::InDoubt(_) => Dated::Claim,
        };
        Verdict::Late(uplink, dated, Place::Behind)
    }

    /// Returns whether a frame with a low counter is an old one of the same session.
    fn is_no_restart(&self, uplink: &VerifiedUplink) -> bool {
        let confirmed = self.frame.confirmed;
        if confirmed && matches!(self.received.heard, Heard::JustNow) {
            return false;
        }
        let Some(gap) = skipped_in(self.devices, uplink) else { return false };
        // A device that has restarted would have shown a lower counter first.
        let is_midway =
            gap.from > FRAMES_BEHIND_MAX && self.devices.gap_horizon().awaits_backlog(gap.at_s);
        // It would also repeat a confirmed frame that gets no answer.
        is_midway || !confirmed && self.is_just_behind(uplink) && self.is_from_slow_gateway(uplink)
    }

    /// A low counter shows no restart if other nodes have accepted newer frames meanwhile.
    fn place_of_waited(&self, uplink: &VerifiedUplink, arrived: WallTime) -> Place {
        let view = self.devices.session(uplink.dev_eui, uplink.epoch);
        let is_newest = view.and_then(|view| view.session.uplink.at) < Some(arrived);
        if !uplink.resets {
            Place::Newest
        } else if is_newest && skipped_in(self.devices, uplink).is_none() {
            Place::Restart
        } else {
            Place::Behind
        }
    }

    /// Returns whether the frame was in time, and was overtaken only in this node.
    fn has_opened_while_waiting(&self, gap: Gap) -> bool {
        let Received { arrival, waited, .. } = *self.received;
        let age_s = |at_s| u64::from(self.devices.gap_horizon().clock_s.saturating_sub(at_s));
        matches!(arrival, Arrival::Waited(_))
            && gap.at_s.is_none_or(|at_s| age_s(at_s) <= waited.as_secs() + 1)
    }

    /// A gateway that has brought the newest frame is not behind.
    fn is_from_slow_gateway(&self, uplink: &VerifiedUplink) -> bool {
        let gateway = self.received.rx.gateway;
        let view = self.devices.session(uplink.dev_eui, uplink.epoch);
        view.is_some_and(|view| self.recent.lacks_gateway(uplink.dev_eui, view.session, gateway))
    }

    fn is_just_behind(&self, uplink: &VerifiedUplink) -> bool {
        self.devices.session(uplink.dev_eui, uplink.epoch).is_some_and(|view| {
            let newest = view.session.uplink;
            newest.last.is_some_and(|last| last.saturating_sub(uplink.f_cnt) <= FRAMES_BEHIND_MAX)
                && newest.at.is_some_and(|at| self.received.then.wall.since(at) <= TIME_BEHIND_MAX)
        })
    }
}

/// Returns the gap in which the session has skipped this counter. Such an uplink fills its gap if
/// it is committed late. As a reset, it would make those with lower counters look like duplicates.
pub(super) fn skipped_in(devices: &impl Devices, uplink: &VerifiedUplink) -> Option<Gap> {
    let view = devices.session(uplink.dev_eui, uplink.epoch)?;
    gap_of(view.session.gaps.as_deref(), uplink.f_cnt).copied()
}
