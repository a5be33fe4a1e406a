//! A relay's two lists: the filter rules for join-requests, and the trusted sessions.
//!
//! An entry of the trusted list has a key, which must not stand in the log. There, the request has
//! the DevEUI and the number of the session in its place. The node that sends it puts the key in.

use std::collections::BTreeMap;

use clock::WallTime;
use lorawan::{
    DevEui, DownlinkMacCommand as Down, FilterAction, FilterRule, Key, MacCommand as _,
    NewEndDevice, UplinkListEntry,
};
use planted_bugs::Bug;

use super::{CID_FILTER_LIST, CID_UPDATE_UPLINK_LIST, accepted, has_accepted};
use crate::{
    DeviceSession, ListedDevice, MacProfile, RELAY_DEVICES_MAX, RelayState, SessionEpoch,
    TrustedSession, UnknownEndDevice,
};

/// The reload rate of an entry that the relay does not limit.
const UNLIMITED: u8 = 63;
const UNKNOWN_MAX: usize = 8;

impl ListedDevice {
    /// A device's first uplink after a join needs the entry already, so the newest session counts.
    fn trusted(&self) -> Option<TrustedSession> {
        let is_kept = |one: &TrustedSession| self.sessions.contains(one);
        self.reported.filter(is_kept).or_else(|| self.sessions.first().copied())
    }

    fn entry(&self, index: u8) -> Option<Down> {
        let TrustedSession { epoch, dev_addr } = self.trusted()?;
        let name = u128::from(u64::from_be_bytes(self.dev_eui.to_be_bytes())) << 64;
        Some(Down::UpdateUplinkListReq(UplinkListEntry {
            index,
            reload_rate: if self.limit.reload_rate == 0 {
                UNLIMITED
            } else {
                self.limit.reload_rate
            },
            bucket_size: self.limit.bucket_size,
            dev_addr,
            wfcnt: 0,
            root_wor_s_key: Key::from_bytes((name | u128::from(epoch.0)).to_be_bytes()),
        }))
    }

    fn rule(&self, index: u8) -> Option<Down> {
        let euis = [self.join_eui?.to_be_bytes(), self.dev_eui.to_be_bytes()];
        Some(Down::FilterListReq(FilterRule::new(
            index,
            FilterAction::Forward,
            euis.as_flattened(),
        )))
    }
}

/// Puts the keys into the planned requests. An entry whose session has ended meanwhile is left out.
pub(crate) fn with_root_wor_s_keys(
    requests: &[u8],
    key_of: impl Fn(DevEui, SessionEpoch) -> Option<Key>,
) -> Vec<u8> {
    let complete = |request| {
        let Down::UpdateUplinkListReq(entry) = request else { return Some(request) };
        let name = entry.root_wor_s_key.expose();
        let dev_eui = DevEui::from_be_bytes(*name.first_chunk()?);
        let root_wor_s_key =
            key_of(dev_eui, SessionEpoch(u32::from_be_bytes(*name.last_chunk()?)))?;
        Some(Down::UpdateUplinkListReq(UplinkListEntry { root_wor_s_key, ..entry }))
    };
    let all: Vec<_> = Down::walk(requests).map_while(Result::ok).filter_map(complete).collect();
    Down::encode_all(&all)
}

/// Takes over a relay's devices, and the reports in its uplink. Call this for each accepted uplink.
pub fn follow_relay(
    session: &mut DeviceSession,
    mut devices: BTreeMap<u8, ListedDevice>,
    reports: &[NewEndDevice],
    now: WallTime,
) {
    let state = session.link.get_or_insert_default().relay.get_or_insert_default();
    for (index, new) in &mut devices {
        if planted_bugs::planted(Bug::RelayEntryKept)
            && let Some(old) = state.devices.get(index).filter(|old| !old.sessions.is_empty())
        {
            new.sessions.clone_from(&old.sessions);
        }
        let is_same = |old: &&ListedDevice| {
            (old.dev_eui, old.sessions.first()) == (new.dev_eui, new.sessions.first())
        };
        new.reported = state.devices.get(index).filter(is_same).and_then(|old| old.reported);
    }
    state.devices = devices;
    for report in reports {
        state.note_report(*report, now);
    }
    let sessions = state.devices.values().flat_map(|device| &device.sessions);
    state.unknown.retain(|one| sessions.clone().all(|listed| listed.dev_addr != one.dev_addr));
}

impl RelayState {
    /// A report of a listed device shows that its entry is missing, or is that of another session.
    fn note_report(&mut self, report: NewEndDevice, at: WallTime) {
        let NewEndDevice { dev_addr, wor_snr_db: snr_db, wor_rssi_dbm: rssi_dbm } = report;
        for (index, device) in &mut self.devices {
            if let Some(used) = device.sessions.iter().find(|one| one.dev_addr == dev_addr) {
                device.reported = Some(*used);
                self.accepted.remove(&(CID_UPDATE_UPLINK_LIST, *index));
            }
        }
        self.unknown.retain(|one| one.dev_addr != dev_addr);
        if self.unknown.len() >= UNKNOWN_MAX {
            self.unknown.remove(0);
        }
        self.unknown.push(UnknownEndDevice { dev_addr, snr_db, rssi_dbm, at });
    }
}

/// Returns whether a relay has accepted the entry for the present session of one of its devices.
#[must_use]
pub fn is_trusted(relay: &DeviceSession, index: u8, present: &ListedDevice) -> bool {
    let known = relay.relay().and_then(|state| state.devices.get(&index));
    let known = known.filter(|known| known.sessions.first() == present.sessions.first());
    let entry =
        known.filter(|known| known.dev_eui == present.dev_eui).and_then(|it| it.entry(index));
    entry.is_some_and(|entry| has_accepted(relay, &entry))
}

fn devices_of<'a>(
    session: &'a DeviceSession,
    profile: &MacProfile,
) -> Option<&'a BTreeMap<u8, ListedDevice>> {
    session.relay().filter(|_| profile.is_relay()).map(|state| &state.devices)
}

pub(in crate::transition) fn update_uplink_list(
    session: &DeviceSession,
    profile: &MacProfile,
) -> Option<Down> {
    let devices = devices_of(session, profile)?.iter();
    let entries = devices.filter_map(|(index, one)| Some((one, one.entry(*index)?)));
    let lacking = entries.filter(|(_, entry)| !has_accepted(session, entry));
    // A device that the relay has reported is trying to send.
    lacking.min_by_key(|(device, _)| device.reported.is_none()).map(|(_, entry)| entry)
}

pub(in crate::transition) fn ctrl_uplink_list(
    session: &DeviceSession,
    profile: &MacProfile,
) -> Option<Down> {
    let devices = devices_of(session, profile)?;
    let is_surplus = |index: &u8| {
        accepted(session, (CID_UPDATE_UPLINK_LIST, *index)).is_some()
            && devices.get(index).and_then(ListedDevice::trusted).is_none()
    };
    let index = (1..=RELAY_DEVICES_MAX).find(is_surplus)?;
    Some(Down::CtrlUplinkListReq { index, remove: true })
}

/// Rule 0 drops the join-requests of other devices only when each listed device has its own rule.
pub(in crate::transition) fn filter_list(
    session: &DeviceSession,
    profile: &MacProfile,
) -> Option<Down> {
    let devices = devices_of(session, profile)?;
    let empty = |index, action| Down::FilterListReq(FilterRule::new(index, action, &[]));
    let has_rule = |index| accepted(session, (CID_FILTER_LIST, index)).is_some();
    let is_complete = devices.values().all(|one| one.join_eui.is_some() || !one.supports_otaa);
    let mut own = (1..=RELAY_DEVICES_MAX).filter_map(|index| {
        let wanted = devices.get(&index).and_then(|device| device.rule(index));
        wanted.or_else(|| has_rule(index).then(|| empty(index, FilterAction::NoRule)))
    });
    let opens = (!is_complete && has_rule(0)).then(|| empty(0, FilterAction::Forward));
    let closes = is_complete.then(|| empty(0, FilterAction::Filter));
    let is_lacking = |request: &Down| !has_accepted(session, request);
    opens.filter(is_lacking).or_else(|| own.find(is_lacking)).or(closes.filter(is_lacking))
}
