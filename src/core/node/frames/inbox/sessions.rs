//! Tells the inbox of the sessions that the node learns.
//!
//! A follower applies a session after the leader. Across a partition a device can join on one side
//! and be heard only on the other. Either way its uplinks arrive before its session does.

use clock::{Instant, Now, WallTime};
use lorawan::{DevAddr, DevEui, Uplink};
use mac::{DeviceSession, Devices, SessionEpoch};
use store::{Change, Command};

use crate::context::{Advance, Context};

/// Allows for a follower's clock that is behind the leader's.
const CLOCK_ERROR_US: i64 = 1_000_000;

/// A session that may verify frames which it did not verify before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct News {
    pub(super) dev_addr: DevAddr,
    pub(super) dev_eui: DevEui,
    pub(super) epoch: SessionEpoch,
    /// Set if its keys may have been used before this time. A frame from then could have a counter
    /// that locks the device out.
    pub(super) since: Option<WallTime>,
}

/// What some [`News`] means for a frame that waits for its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// It is of none of these sessions.
    Nothing,
    MayVerify,
    /// It has the keys of a session that did not exist when it came.
    Outdated,
}

/// * `news`: `None` stands for all sessions.
pub(crate) fn meaning(
    devices: &impl Devices,
    news: Option<&[News]>,
    (arrived, dev_addr, rx): (WallTime, DevAddr, &Uplink),
) -> Meaning {
    let Some(news) = news else { return Meaning::MayVerify };
    let is_meant = |one: &&News| {
        one.dev_addr == dev_addr && mac::may_be_of(devices, (one.dev_eui, one.epoch), rx)
    };
    match news.iter().find(is_meant) {
        None => Meaning::Nothing,
        Some(one) if one.since.is_some_and(|since| arrived < since) => Meaning::Outdated,
        Some(_) => Meaning::MayVerify,
    }
}

pub(crate) fn follow(cx: &mut Context, now: Now, advance: Advance<'_>) {
    if !cx.inbox.awaits_sessions() {
        return;
    }
    let Advance::Entry { entry, applied } = advance else { return cx.inbox.wake_all(now.instant) };
    let error_us = if cx.is_leader() { 0 } else { CLOCK_ERROR_US };
    let since = WallTime::from_unix_micros(entry.wall.unix_micros().saturating_sub(error_us));
    for change in &applied.changes {
        if let Change::Device(dev_eui) = change {
            wake(cx, now.instant, *dev_eui, Some(since));
        }
    }
    // The MIC of a LoRaWAN 1.1 uplink covers the counter of the downlink that it acknowledges.
    for proposal in &entry.proposals {
        if let Command::AcceptLocalQueue(queue) = &proposal.command {
            wake(cx, now.instant, queue.dev_eui, None);
        }
    }
}

/// Call this when another member has shared a join that the log does not have.
pub(crate) fn handle_local_join(cx: &mut Context, now: Now, id: (DevEui, SessionEpoch)) {
    let (_, devices) = cx.mac_with_view(now);
    let news = devices.session(id.0, id.1).map(|view| news_of(id.0, view.session, None));
    news.into_iter().for_each(|news| cx.inbox.wake(now.instant, news));
}

fn wake(cx: &mut Context, now: Instant, dev_eui: DevEui, since: Option<WallTime>) {
    for session in cx.state.device(dev_eui).into_iter().flat_map(|device| device.sessions.iter()) {
        cx.inbox.wake(now, news_of(dev_eui, session, since));
    }
}

/// The keys of a join are new, so only a manual activation needs `since`.
fn news_of(dev_eui: DevEui, session: &DeviceSession, since: Option<WallTime>) -> News {
    let DeviceSession { dev_addr, epoch, abp, .. } = *session;
    News { dev_addr, dev_eui, epoch, since: since.filter(|_| abp) }
}
